/* Text from outside, on its way to a terminal or a log. Pure functions. Thread: any. Blocks: no. */
#ifndef RF_BASE_TEXT_H
#define RF_BASE_TEXT_H

#include "base/buf.h"

#define RF_TOKEN_PREFIX "rft_" /* of bearer tokens, so that they can be found and hidden */

/* Length of the valid UTF-8 sequence at the front (RFC 3629); 0 when there is none. @param left at least 1 */
size_t rf_utf8_length(const uint8_t *at, size_t left);

/* Is this valid UTF-8 sequence of n bytes a character that a terminal obeys instead of showing it? These are the control characters
 * except tab and newline, and those that change the direction of text. */
bool rf_text_is_control(const uint8_t *at, size_t n, uint32_t *ret_character);

/* Overwrites what looks like a secret with '*': the digits of a token (rft_…), and the user and password of a URL. */
void rf_text_hide_secrets(void *text, size_t size);

/* Hides secrets, and overwrites control characters and bytes that are not UTF-8 with '?'. */
void rf_text_sanitize(void *text, size_t size);

/* Appends the text between double quotes, as the log shows it: with a backslash before a quote, a backslash and the n of a newline, and
 * with '?' for other control characters and for bytes that are not UTF-8. Returns whether no '?' was needed. */
bool rf_text_quote(struct rf_buf *to, struct rf_slice text);

#endif
