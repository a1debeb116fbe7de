/* Converts CSV cells that are more than plain text: numbers, times, CQL literals and escapes. Thread: any. Blocks: no. */
#ifndef RF_CLI_IMPORT_CELLS_H
#define RF_CLI_IMPORT_CELLS_H

#include "base/buf.h"

/* Appends a decimal number as JSON, normalising forms such as +5, 007, .5 and 5. that JSON
 * forbids. Returns false, and appends nothing, if the text is not a number. */
bool rf_cell_number(struct rf_slice text, struct rf_buf *to);
/* True if rf_cell_number accepts the text. */
bool rf_cell_is_number(struct rf_slice text);
/* True for a number such as 1.2346e+05, which has exactly as many digits as cqlsh rounds a float or a double to by default. */
bool rf_cell_looks_rounded(struct rf_slice text);
/* True for NaN or an infinity, as cqlsh and MongoDB spell them. JSON has no such numbers, so they stay text. */
bool rf_cell_is_not_finite(struct rf_slice text);

struct rf_cell_time {
    int64_t         seconds; /* since 1970 */
    uint32_t        ns;
    struct rf_slice zone; /* as written */
};

/* Parses a time as rf_spelling_instant does, but keeps nanoseconds, and accepts PostgreSQL's zones such as +01. Returns false for any other text. */
bool rf_cell_time(struct rf_slice text, struct rf_cell_time *ret_time);
/* Appends a time in UTC, such as 2027-01-01T09:00:00.200Z. Returns false, and appends nothing, outside the years 0 to 9999.
 * @param digits the width of the fraction; with 0 there is none */
bool rf_cell_put_time(int64_t seconds, uint32_t fraction, int digits, struct rf_buf *to);

/* Appends JSON unchanged, or converts a CQL literal to JSON: lists, sets and tuples become arrays, and
 * maps and user types become objects. Returns false if the text is neither.
 * @param is_cql the text is known to come from Cassandra; otherwise, text that looks like a PostgreSQL array is rejected
 * @param null another spelling of null, or NULL */
bool rf_cell_literal(struct rf_slice text, bool is_cql, const char *null, struct rf_buf *to);
/* Decodes one cqlsh escape (n, r, t or xHH, given without its backslash), and appends the control
 * character. Returns the bytes consumed, or 0 if there is no such escape. */
size_t rf_cell_control(struct rf_slice text, struct rf_buf *to);
/* Undoes cqlsh's escaping of a text, in place. Returns false, and leaves the cell unchanged, if cqlsh cannot have produced it. */
bool rf_cell_unescape(struct rf_buf *cell);

#endif
