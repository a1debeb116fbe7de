/* Structured logging in logfmt: one line per event, written by a sink of the host.
 * Call it where an error is handled, once. The line contains what happened, why, and what to do.
 * Thread: any. Blocks: no. When nobody reads the log, lines are dropped, and their number is logged later. */
#ifndef RF_BASE_LOG_H
#define RF_BASE_LOG_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum rf_log_level { RF_LOG_DEBUG, RF_LOG_INFO, RF_LOG_WARN, RF_LOG_ERROR };

/* @param event short name in snake_case; @param format the remaining fields, logfmt: key=value. Of
 * printf it knows %s with a precision, and %d, %u, %x with l, ll, z and a width. A string that is all
 * of a value is quoted when it needs to be; within quotes of the format, quotes, backslashes and
 * newlines are escaped. Other control characters are replaced. A long line is cut. */
void rf_log(enum rf_log_level level, const char *event, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

/* A line of the level info that is printed whatever the level is. */
void rf_log_always(const char *event, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Sets what is printed and the node name that every line carries (copied; NULL: none). Only one thread may run. */
void rf_log_setup(enum rf_log_level level, const char *node);

/* May be called while other threads log. */
void              rf_log_set_level(enum rf_log_level level);
enum rf_log_level rf_log_level(void);
/* "debug", "info", "warn" or "error". */
const char *rf_log_level_name(enum rf_log_level level);

/* Lines of one kind that follow each other within a minute. All zero is a new one; any thread may use it. */
struct rf_log_series {
    _Atomic uint64_t n, last_s;
};

/* As rf_log, for what may happen many times a second. All lines are printed, but only the 1st, 2nd, 4th and so on of a series are
 * kept as recent lines, so that they do not push out the line with their cause. From the 2nd on, these end with `repeated=N`. */
void rf_log_repeated(struct rf_log_series *series, enum rf_log_level level, const char *event,
                     const char *format, ...) __attribute__((format(printf, 4, 5)));

/* ---- Recent lines, for GET /admin/v1/events. No function takes a lock or waits. */

#define RF_LOG_LINE_MAX 2048u /* bytes */
#define RF_LOG_KEPT 256u      /* lines */

/* From now on the newest lines of level info and above are also kept in memory, whatever level is printed. Lines have consecutive
 * numbers, which are above those of earlier processes. Only one thread may run. */
void rf_log_keep(void);
/* The number of the oldest line that may still be kept, and the number that the next line gets. */
uint64_t rf_log_oldest(void);
uint64_t rf_log_next(void);

enum rf_log_found { RF_LOG_FOUND, RF_LOG_NOT_YET, RF_LOG_GONE };
/* Copies the line with that number, without a newline or a NUL. ret_text is undefined unless the line is found. */
enum rf_log_found rf_log_read(uint64_t number, char ret_text[RF_LOG_LINE_MAX], size_t *ret_size);

/* For events that are counted and may come often: the first one is logged, and again whenever their number has doubled.
 * Returns whether a line is due, and then keeps the number in `logged`, which begins with 0. */
static inline bool rf_log_has_doubled(uint64_t number, uint64_t *logged)
{
    bool due = number != 0 && number >= 2 * *logged;
    *logged = due ? number : *logged;
    return due;
}

#endif
