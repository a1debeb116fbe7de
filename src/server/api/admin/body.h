/* JSON bodies of administrative requests. Thread: any. Blocks: no. */
#ifndef RF_SERVER_API_ADMIN_BODY_H
#define RF_SERVER_API_ADMIN_BODY_H

#include <jansson.h>

#include "base/buf.h"

/* Parses a body, and leaves out the members of its object that are null. The caller releases the result. NULL: the body is no JSON, or has
 * more than `max` bytes. */
json_t *rf_api_body_parse(struct rf_slice body, size_t max);

/* For bodies that are read as YAML. JSON writes a character above U+FFFF as two escapes, which libyaml refuses, so such a body is written
 * again without them, and without members that are null. Returns the body, or the contents of `space`. */
struct rf_slice rf_api_body_as_yaml(struct rf_slice body, struct rf_buf *space);

#endif
