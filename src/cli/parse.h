/* Reads the command line: first which command it names, and then its options. Thread: that of main. */
#ifndef RF_CLI_PARSE_H
#define RF_CLI_PARSE_H

#include "cli/options.h"

struct rf_command_line {
    const struct rf_command *command; /* NULL: the words name none */
    char                   **words;   /* what is no option, from the command's name on */
    int                      n_words, n_name_words;
    int                      n_word_options; /* that stand for words */
    const char              *misplaced;      /* an option that the command does not take, or NULL */
};

/* Stores the value of each option where its row says, and reorders argv. False: a message was printed. */
RF_CHECKED bool rf_command_line_parse(int argc, char **argv, struct rf_command_line *ret_line);

#endif
