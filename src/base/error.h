/* Why something has failed: a code for the program, and a sentence for the user. A function that can explain its failure takes
 * `struct rf_err *error` as its last parameter, and writes it only when it fails. The name `struct rf_error` belongs to the
 * plugin ABI. Thread: any. Blocks: no. */
#ifndef RF_BASE_ERROR_H
#define RF_BASE_ERROR_H

#include "base/rc.h"

#define RF_ERR_TEXT_SIZE 2048u /* a sentence may name two paths */
#define RF_NO_MEMORY_TEXT "there is not enough memory"

struct rf_err {
    enum rf_rc rc;
    char       text[RF_ERR_TEXT_SIZE];
};

/* Returns `rc`. A text that is too long is cut between two characters. An argument may be the error's present text. */
struct rf_result rf_err_set(struct rf_err *error, enum rf_rc rc, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* Puts what the caller was doing, and ": ", before the text. Returns the error's code. */
struct rf_result rf_err_wrap(struct rf_err *error, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* For functions that return whether they have succeeded: these set the error, and are false. */
#define RF_FAIL(error, ...) (rf_err_set(error, __VA_ARGS__), false)
#define RF_FAIL_NO_MEMORY(error) RF_FAIL(error, RF_NO_MEMORY, RF_NO_MEMORY_TEXT)

#endif
