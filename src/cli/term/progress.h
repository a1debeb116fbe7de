/* A progress bar on standard error. Other output erases it. Thread: that of main. */
#ifndef RF_CLI_TERM_PROGRESS_H
#define RF_CLI_TERM_PROGRESS_H

#include <jansson.h>

#include "base/fs.h"

/* Draws the bar, with a text behind it. False: standard error is no terminal, and the caller may print a line instead. */
bool rf_progress_draw(uint64_t done, uint64_t total, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
/* The same for a node's job, from its members `progress` and `eta_seconds`. */
bool rf_progress_of_job(const char *name, json_t *job);
/* The real file system, with a bar for the bytes that are read from it. @param passes how often each file under `dirs` will be read */
struct rf_fs rf_progress_fs(char *const *dirs, int n, uint64_t passes);

#endif
