/* How a command describes itself and its options. Parsing, help, completion and the reference pages come from that. */
#ifndef RF_CLI_COMMAND_COMMAND_H
#define RF_CLI_COMMAND_COMMAND_H

#include "cli/command/cli.h"

#define RF_CLI_LIST_MAX 256

struct rf_cli_list {
    const char *items[RF_CLI_LIST_MAX];
    int         n;
};

/* A table of these ends with {0}. */
struct rf_cli_option {
    const char *name;  /* without its dashes */
    const char *value; /* the placeholder in help; NULL: a flag */
    const char *help;

    /* One of these gets the value. Without the option it keeps its initial value. */
    bool               *flag;
    const char        **text;
    const char        **ascii;   /* text that may stand in a header as it is */
    long               *count;   /* 1 to `max` */
    long               *number;  /* 0 to `max` */
    long               *seconds; /* 1 to `max`, also with units */
    struct rf_cli_list *list;    /* the option may be given `max` times, at most RF_CLI_LIST_MAX */
    bool (*take)(const char *value); /* false: it is not valid */

    long        max;
    const char *hint;    /* for a value that `take` or `list` refuses: "it takes …" */
    bool        repeats; /* `take` adds to the values before */
    bool        is_word; /* it stands for one of the command's words */
    /* Other commands do not know it, so that it makes none of their released abbreviations ambiguous. */
    bool        stands_apart;
    const char *id; /* for `takes`, if an earlier row has the same name */
};

enum rf_command_asks {
    RF_NO_NODE,
    RF_ONE_NODE, /* it concerns the node that it asks, so it takes one URL */
    RF_ANY_NODE, /* it takes several URLs */
};

struct rf_command {
    const char *name; /* "put", or "dev kill" */
    struct {
        const char *usage; /* "KEY VALUE"; NULL: it takes none */
        int         min, max;
    } words;
    enum rf_command_asks asks; /* one that asks a node takes --url and the like, and --output */

    const struct rf_cli_option *options; /* the table of its file; may be NULL */
    /* Its options, separated by blanks: rows of that table, or shared ones such as "output" and "yes". May be NULL. */
    const char *takes;
    /* It does not know the options of other commands, nor they its own, so neither makes the other's abbreviations ambiguous. */
    bool stands_apart;
    /* Its arguments are for another program. cli->words then begins with the command's name, as argv does. */
    bool passes_on;

    int (*run)(struct rf_cli *cli); /* returns the exit code */
    const char *help;
    const char *details; /* further lines of its own help; may be NULL */
    const char *example; /* without the program's name */
};

/* Defines a command. A line with the same id in commands.def makes it part of the program. */
#define RF_COMMAND(id, ...) const struct rf_command rf_cmd_##id = {__VA_ARGS__}

#endif
