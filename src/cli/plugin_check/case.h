/* One test case as the numbers that made it: whatever a case needs, it draws. So a failing case can be made smaller by
 * leaving numbers out and lowering others, whatever it is about (the idea of Hypothesis, MacIver 2019), and a file with
 * the numbers repeats it. Thread: one. */
#ifndef RF_CLI_PLUGIN_CHECK_CASE_H
#define RF_CLI_PLUGIN_CHECK_CASE_H

#include <stdbool.h>
#include <stddef.h>

#include "base/rng.h"

#define RF_CASE_DRAWS 16384u

struct rf_case {
    uint32_t      property; /* its number */
    uint32_t      n, at;    /* draws, and the next one */
    bool          fresh;    /* behind the draws come new random ones; else 0 */
    bool          verbose;  /* `text` is wanted */
    struct rf_rng rng;
    uint32_t      text_size;
    char          text[8192]; /* what happened, line by line */
    char          why[512];   /* which rule was broken */
    uint32_t      draws[RF_CASE_DRAWS];
};

/* A number below `n`. Lower ones are simpler. */
uint32_t rf_case_draw(struct rf_case *one, uint32_t n);
/* Adds a line to the description, if it is wanted. */
void rf_case_note(struct rf_case *one, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* Keeps the reason, and returns false. */
bool rf_case_fail(struct rf_case *one, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Writes bytes as printable ASCII, with \xNN for the others, and a NUL. @param ret_text RF_ESCAPED_SIZE(size) bytes */
void rf_case_escape(const void *data, size_t size, char *ret_text);
#define RF_ESCAPED_SIZE(size) (4 * (size) + 1)

/* Does the property hold for the case? */
typedef bool rf_case_test(void *context, struct rf_case *one);

/* Runs the case with its draws. */
bool rf_case_run(struct rf_case *one, rf_case_test *test, void *context);
/* Makes a failing case smaller as long as it fails, for a few seconds at most. */
void rf_case_shrink(struct rf_case *one, rf_case_test *test, void *context);

/* Writes the case into a file, or reads it. False: a message was printed. */
bool rf_case_save(const struct rf_case *one, const char *path, const char *plugin);
bool rf_case_load(struct rf_case *one, const char *path, const char *plugin);

#endif
