/* What all commands share: their words, the way to the cluster, the form of the output, and the exit codes. */
#ifndef RF_CLI_COMMAND_CLI_H
#define RF_CLI_COMMAND_CLI_H

#include <stdio.h>

#include "cli/client/node_client.h"

#define RF_EXIT_OK 0
#define RF_EXIT_FAILED 1
#define RF_EXIT_NOT_FOUND 2
#define RF_EXIT_INVALID 2  /* of `config check`; ringfortd ends with the same code */
#define RF_EXIT_SIBLINGS 3 /* of `get`: the key has several values */
#define RF_EXIT_DEGRADED 4 /* of `health`: the cluster serves, and needs attention */
#define RF_EXIT_OUTAGE 5   /* of `health`: requests fail */
#define RF_EXIT_USAGE 64
#define RF_EXIT_UNAVAILABLE 69

struct rf_cli {
    char **words; /* behind the command's name */
    int    n_words;

    char     urls[RF_URLS_MAX][RF_URL_SIZE];
    uint32_t n_urls, url_at; /* url_at: the node that is asked first */
    uint32_t n_spare_urls; /* behind those: the other nodes of RINGFORT_URLS, which only stand in */
    const char *node, *ca, *token, *token_file, *client_cert, *client_key;
    bool        is_proxied; /* the URLs lead to other nodes, which pass requests on to `node` */
    const char *profile; /* its name as given; after rf_profile_apply the file in force, or NULL */
    char        token_kept[RF_CLI_TOKEN_SIZE]; /* what `token` points to */
    const char *token_fault;                   /* why the token cannot be sent; NULL: it can */
    bool        has_token_option;              /* even an empty one overrules the environment */
    uint32_t    timeout_ms;                    /* response timeout; 0: the default */
    long        tries;                         /* 0: not given */
    uint32_t    late_ms;                       /* 0: not given */
    uint64_t    deadline_us;                   /* by the monotonic clock; 0: none */

    bool help, version, confirm, yes, json;
    bool
        prints_lines; /* the command's JSON is one object for each item or event, so perhaps none */
};

/* Adds the URLs of a list, separated by commas or blanks. False: it has none, too many, or one that is too long. */
bool rf_cli_add_urls(struct rf_cli *cli, const char *list);
/* Keeps a token, without the white space and the byte order mark that files and variables may have around it. */
void rf_cli_set_token(struct rf_cli *cli, struct rf_slice text);
/* Reads the token from a file. False: it cannot; a message is printed. */
bool rf_cli_take_token_file(struct rf_cli *cli, const char *path);
/* With a profile that says so, asks on the terminal whether the command shall do what the text says. False: it shall not. */
RF_CHECKED bool rf_cli_confirm(const struct rf_cli *cli, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Draws a number that no other run of the program has. False: a message was printed. */
RF_CHECKED bool rf_cli_random(uint64_t *ret_number);
/* Writes the rest of the standard output. Returns `code`, or RF_EXIT_FAILED with a message when the output could not be
 * written. */
int rf_cli_end_output(int code);

#endif
