/* Writing JSON text into a buffer. Commas come by themselves: a member or an item gets one unless it is the
 * first behind its bracket or in the buffer. What did not fit shows in buf->failed.
 * Thread: any. Blocks: no. */
#ifndef RF_HTTP_JSON_H
#define RF_HTTP_JSON_H

#include "base/buf.h"

/* Appends a string with its quotes, without a comma. Bytes that are not UTF-8 become U+FFFD. */
void rf_json_string(struct rf_buf *buf, struct rf_slice text);
/* Returns how many bytes at the front are printable ASCII other than the quote and the backslash: those that a JSON string has as
 * they are. Looks at eight of them at a time. */
size_t rf_json_plain(const uint8_t *at, size_t left);
/* Is the text UTF-8 (RFC 3629)? Then rf_json_string keeps it exactly. */
bool rf_utf8_valid(struct rf_slice text);

/* Members of an object. A name is a word of this code: it is written as it is, without escapes. */
void rf_json_name(struct rf_buf *buf, const char *name); /* the value is the caller's to append */
void rf_json_text(struct rf_buf *buf, const char *name, const char *text);
void rf_json_u64(struct rf_buf *buf, const char *name, uint64_t value);
void rf_json_bool(struct rf_buf *buf, const char *name, bool value);
void rf_json_hex(struct rf_buf *buf, const char *name, uint64_t value); /* a string of 16 digits */
void rf_json_base64(struct rf_buf *buf, const char *name, struct rf_slice bytes);
/* An item's key: "key" if it is UTF-8, else "key_b64". */
void rf_json_key(struct rf_buf *buf, struct rf_slice key);

/* Opens an object or a list, `bracket` "{" or "[", as a member; with NULL for the name, as an item of a list. */
void rf_json_open(struct rf_buf *buf, const char *name, const char *bracket);
void rf_json_close(struct rf_buf *buf, const char *bracket);
/* An item of a list, or several, that are JSON text already. */
void rf_json_item(struct rf_buf *buf, const char *json);

/* 16 hex digits, without a NUL. */
void rf_hex16(char text[16], uint64_t value);

#endif
