/* The table of options. Reading, help, completion and the reference pages all come from it. */
#ifndef RF_CLI_COMMAND_OPTIONS_H
#define RF_CLI_COMMAND_OPTIONS_H

#include "cli/command/cli.h"

struct rf_cli_option {
    /* The name without its dashes. "dir/init" is a variant: the option --dir with another line of help, for the commands that list it. */
    const char *id;
    const char *value; /* the placeholder in help; NULL: a flag */
    const char *help;
    /* Stores the value. False: it is not valid. NULL in a variant, unless that takes another kind of value. */
    bool (*take)(struct rf_cli *cli, const struct rf_cli_option *option, const char *value);
    size_t field; /* offset in struct rf_cli */
    long   max;
};

extern const struct rf_cli_option rf_cli_options[];
extern const size_t               rf_cli_n_options;

/* NULL: there is no such option. */
const struct rf_cli_option *rf_options_find(const char *name);
/* How many characters of the id are the name. */
int rf_cli_option_name_size(const struct rf_cli_option *option);
/* Does the command list this id among its options? */
bool rf_command_takes(const struct rf_command *command, const char *id);

/* Reads the options into `cli`; getopt's optind then shows the first word. -1 to go on, else the exit code. */
int rf_options_take(struct rf_cli *cli, int argc, char **argv);
/* Does the command take all options that were given? If not, prints which one it does not take. */
bool rf_options_fit(const struct rf_cli *cli, const struct rf_command *command);
/* Was the option on the command line? */
bool rf_options_given(const struct rf_cli *cli, const char *name);
/* Adds the URLs of a list, separated by commas or blanks. False: it has none, too many, or one that is too long. */
bool rf_options_add_urls(struct rf_cli *cli, const char *list);

#endif
