/* Help and completion, from the tables of commands and options. */
#ifndef RF_CLI_HELP_H
#define RF_CLI_HELP_H

#include "cli/commands.h"

/* The completion scripts call the program with this first word. */
#define RF_COMPLETE_WORD "__complete"

/* How many commands the group has. */
int rf_help_count(const char *group);
/* Prints one line for each command of the group. */
void rf_help_commands(FILE *to, const char *group);
/* Prints the help for one command, or for all that begin with a word such as "dev". */
void rf_help_command(const char *group);
void rf_help_overview(FILE *to);
/* Prints to standard error which words the command takes. */
void rf_help_usage(const struct rf_command *command);
/* Returns the exit code. */
int rf_help_version(struct rf_cli *cli);

/* Prints what may stand in place of the last word, one candidate a line, with a tab and its description. No candidate: a file name may.
 * @param words the command line behind the program's name, up to the cursor */
void rf_complete(char **words, int n_words);

#endif
