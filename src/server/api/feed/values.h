/* Decodes JSON values that http/scan.h has cut out. A page of a log has too many keys for a tree of objects. Each function returns
 * false for a value of another kind, and without memory. Thread: any. Blocks: no. */
#ifndef RF_SERVER_API_FEED_VALUES_H
#define RF_SERVER_API_FEED_VALUES_H

#include "base/buf.h"

/* The text of a string as it is written; empty if the value is no string. */
struct rf_slice rf_feed_unquoted(struct rf_slice value);
/* Appends the bytes of a string. */
RF_CHECKED bool rf_feed_take_text(struct rf_slice value, struct rf_buf *to);
/* A text of 16 hex digits; 0 if it is none. */
uint64_t rf_feed_id(struct rf_slice text);

#endif
