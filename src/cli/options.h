/* The options that commands share, and which options a command has. Thread: that of main. */
#ifndef RF_CLI_OPTIONS_H
#define RF_CLI_OPTIONS_H

#include "cli/commands.h"

#define RF_OPTION_SET_MAX 256

struct rf_option_set {
    const struct rf_cli_option *rows[RF_OPTION_SET_MAX];
    int                         n;
};

/* What the shared options are written to, and every command gets. */
extern struct rf_cli rf_cli;

/* Those that the command takes, in the order of the help. */
struct rf_option_set rf_options_of(const struct rf_command *command);
/* Those that any command of the group takes. */
struct rf_option_set rf_options_of_group(const char *group);
/* Those that are recognized beside the command, one for each name: its own, and those of other commands, so that a misplaced option is
 * neither called unknown nor taken for an abbreviation. @param command may be NULL */
struct rf_option_set rf_options_known(const struct rf_command *command);
/* The row of this name; -1: there is none. */
int rf_options_find(const struct rf_option_set *set, const char *name);

#endif
