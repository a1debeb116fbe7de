/* Switches, sizes and times as people write them. Files, flags and requests all use these functions, so that a spelling means the same
 * everywhere. Pure functions. Thread: any. Blocks: no. */
#ifndef RF_CONFIG_SPELLING_H
#define RF_CONFIG_SPELLING_H

#include "base/slice.h"

enum rf_spelling {
    RF_SPELLING_OK,
    RF_SPELLING_NO_NUMBER,
    RF_SPELLING_NO_UNIT, /* only 0 needs none */
    RF_SPELLING_UNKNOWN_UNIT,
    RF_SPELLING_COMMA, /* 1,500 has two meanings */
    RF_SPELLING_TOO_LARGE,
    RF_SPELLING_TOO_FINE, /* a fraction of a millisecond */
};

/* Is the text this word, in capitals or not? */
bool rf_spelling_is(struct rf_slice text, const char *word);

/* true, yes, on, y or 1, and false, no, off, n or 0, in capitals or not. False: it is none of them. */
bool rf_spelling_bool(struct rf_slice text, bool *ret_value);

/* 64MiB and 64Mi count in powers of 1024, 64MB and 64M in powers of 1000. Fractions (1.5GiB) are rounded down to bytes. */
enum rf_spelling rf_spelling_size(struct rf_slice text, int64_t *ret_bytes);

/* A size with /s behind it. */
enum rf_spelling rf_spelling_rate(struct rf_slice text, int64_t *ret_bytes);

/* 90m, 1.5h, 1h30m, 90 min, 2 weeks. Months and years have no fixed length, and are refused. */
enum rf_spelling rf_spelling_duration(struct rf_slice text, int64_t *ret_ms);

/* Those three refuse a sign. This reads with one of them and allows a minus, for a caller that checks the range. */
typedef enum rf_spelling rf_spelling_fn(struct rf_slice text, int64_t *ret_value);
enum rf_spelling rf_spelling_signed(rf_spelling_fn *read, struct rf_slice text, int64_t *ret_value);

/* Whole seconds, as a bare number or as a duration. False: it is neither. */
bool rf_spelling_seconds(struct rf_slice text, uint64_t *ret_s);

/* A date-time of RFC 3339, section 5.6, also with a blank for the T, or an offset without its colon. False: it is none, or there is no such day.
 * @param ret_ms since the epoch */
bool rf_spelling_instant(struct rf_slice text, int64_t *ret_ms);

/* Writes 2027-01-01T00:00:00Z, rounded down to seconds, and kept within the years 1000 to 9999. */
void rf_spelling_write_instant(int64_t ms, char ret_text[32]);

#endif
