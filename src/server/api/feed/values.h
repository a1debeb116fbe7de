/* Decodes single JSON values that http/scan.h has located, because a page of a change log has too many keys to build a JSON tree. Each function
 * fails for a value of the wrong type, or if out of memory. Thread: any. Blocks: no. */
#ifndef RF_SERVER_API_FEED_VALUES_H
#define RF_SERVER_API_FEED_VALUES_H

#include "base/buf.h"

/* Returns a JSON string without its quotes and without decoding escapes. The result is empty if the value is not a string. */
struct rf_slice rf_feed_unquoted(struct rf_slice value);
/* Parses an id of 16 hex digits. Returns 0 if the text is invalid. */
uint64_t rf_feed_id(struct rf_slice text);

#endif
