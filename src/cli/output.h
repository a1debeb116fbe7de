/* Standard output and standard error of all commands. Keys, values, names and a server's messages may contain anything, so both streams
 * write control characters as \u001b, which keeps JSON valid and equal, and other bytes than UTF-8 as \xff. Standard error also hides
 * secrets. Thread: that of main. */
#ifndef RF_CLI_OUTPUT_H
#define RF_CLI_OUTPUT_H

#include <stdbool.h>

/* Replaces stdout and stderr. False: no memory. */
bool rf_output_init(void);
/* Standard error hides this text from now on, whatever it looks like. It is copied. */
void rf_output_hide(const char *secret);
/* What follows on standard output is data, and is written as it is. @param to_terminal also when that is a terminal */
void rf_output_exact(bool to_terminal);
/* Writes the rest of standard output. False: some of it could not be written; errno says why. */
bool rf_output_finish(void);

#endif
