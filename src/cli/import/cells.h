/* Cells of CSV that are more than text. Thread: any. Blocks: no. */
#ifndef RF_CLI_IMPORT_CELLS_H
#define RF_CLI_IMPORT_CELLS_H

#include "base/buf.h"

/* Appends a decimal number as JSON, which has no +5, 007, .5 or 5. False: it is none, and nothing is appended. */
bool rf_cell_number(struct rf_slice text, struct rf_buf *to);
/* Is it NaN or an infinity, as cqlsh and MongoDB spell them? JSON has no such numbers, so they stay text. */
bool rf_cell_is_not_finite(struct rf_slice text);
/* Appends JSON as it is, or a literal of CQL as JSON: lists, sets and tuples become arrays, maps and user types objects. False: it is neither. */
bool rf_cell_literal(struct rf_slice text, struct rf_buf *to);
/* Appends the control character of an escape of cqlsh: n, r, t or xHH, without its backslash. Returns the bytes taken; 0: there is none. */
size_t rf_cell_control(struct rf_slice text, struct rf_buf *to);
/* Undoes the escapes that cqlsh gives a text. False: cqlsh cannot have made this of any text, and it stays. */
bool rf_cell_unescape(struct rf_buf *cell);

#endif
