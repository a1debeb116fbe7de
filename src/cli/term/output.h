/* Standard output and standard error of all commands. Keys, values, names and a server's messages may contain anything, so both streams
 * write control characters as \u001b, which keeps JSON valid and equal, and other bytes than UTF-8 as \xff. Standard error also hides
 * secrets. Thread: that of main. */
#ifndef RF_CLI_TERM_OUTPUT_H
#define RF_CLI_TERM_OUTPUT_H

#include "base/buf.h"

/* Replaces stdout and stderr. False: no memory. */
bool rf_output_init(void);
/* Standard error hides this text too from now on, whatever it looks like. It is copied. Thread: any. */
void rf_output_hide(const char *secret);
/* What follows on standard output is data, and is written as it is. @param to_terminal also when that is a terminal */
void rf_output_exact(bool to_terminal);
/* Is standard error a terminal that can show a status line? */
bool rf_output_has_status(void);
/* Shows the line there until the next output. False: there is no such terminal. */
bool rf_output_status(const char *line);
/* Has nothing gone to standard output? */
bool rf_output_is_empty(void);
/* The last message on standard error, without its "ringfort: ". */
const char *rf_output_last_message(void);
/* Collects standard output from now on, also that of forked processes. False: it cannot; errno says why. */
bool rf_output_capture(void);
/* Ends that, and fills the empty buffer. */
void rf_output_captured(struct rf_buf *text);
/* Writes the rest of standard output. False: some of it could not be written; errno says why. */
bool rf_output_finish(void);

/* Prints a sentence to standard error, behind the program's name and with a newline. Thread: any. */
void rf_notice(const char *format, ...) __attribute__((format(printf, 1, 2)));
/* Writes "512 bytes", "1.5 KiB" …, and returns the text. Thread: any. */
const char *rf_output_size(char ret_text[32], uint64_t bytes);

#endif
