/* Base64 (RFC 4648). It is written in the standard alphabet, with padding. Thread: any. Blocks: no. */
#ifndef RF_HTTP_BASE64_H
#define RF_HTTP_BASE64_H

#include "base/buf.h"

/* The length of n bytes as base64. */
static inline size_t rf_base64_size(size_t n)
{
    return (n + 2) / 3 * 4;
}

void rf_base64_encode(struct rf_buf *buf, struct rf_slice bytes);
/* In the alphabet for URLs, and without padding. */
void rf_base64_encode_url(struct rf_buf *buf, struct rf_slice bytes);
/* Strict: no blanks, no bits left over. Writes at most text.size / 4 * 3 bytes to `to`. RF_OK, RF_INVALID_VALUE. */
RF_CHECKED struct rf_result rf_base64_decode(struct rf_slice text, uint8_t *to, size_t *ret_size);
/* Also takes what tools print: line breaks, no padding, and the alphabet for URLs. Blanks and leftover bits are still refused, because they
 * give away a text that was never encoded. Writes at most text.size * 3 / 4 bytes to `to`. RF_OK, RF_INVALID_VALUE. */
RF_CHECKED struct rf_result rf_base64_read(struct rf_slice text, uint8_t *to, size_t *ret_size);

/* The same, appended to a buffer. False: the text is no base64, or there is no memory. */
RF_CHECKED bool rf_base64_append(struct rf_slice text, struct rf_buf *to);

#endif
