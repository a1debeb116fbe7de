/* Why something has failed: a code for the program, and a sentence for the user. A function that can explain its failure takes
 * `struct rf_error *error` as its last parameter, and writes it only when it fails. Thread: any. Blocks: no. */
#ifndef RF_BASE_ERROR_H
#define RF_BASE_ERROR_H

#include "base/rc.h"

#define RF_ERROR_TEXT_SIZE 2048u /* a sentence may name two paths */

struct rf_error {
    enum rf_rc rc;
    char       text[RF_ERROR_TEXT_SIZE];
};

/* Returns `rc`. A text that is too long is cut between two characters. An argument may be the error's present text. */
struct rf_result rf_error_set(struct rf_error *error, enum rf_rc rc, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Puts what the caller was doing, and ": ", before the text. Returns the error's code. */
struct rf_result rf_error_wrap(struct rf_error *error, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

#endif
