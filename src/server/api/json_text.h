/* Decodes a JSON string that http/scan.h has located. Thread: any. Blocks: no. */
#ifndef RF_SERVER_API_JSON_TEXT_H
#define RF_SERVER_API_JSON_TEXT_H

#include "base/buf.h"

/* Appends the string's bytes to `to`. Returns false if the value is no string, or if out of memory. */
RF_CHECKED bool rf_json_take_text(struct rf_slice value, struct rf_buf *to);

#endif
