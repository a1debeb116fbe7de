/* An order-preserving encoding of JSON scalars: memcmp sorts null, false, true, numbers, strings. No encoding is a prefix of another, so
 * the term of several fields is their concatenation. Stored indexes contain it, so any change needs a new `format`. */
#ifndef INDEX_JSON_ENCODE_H
#define INDEX_JSON_ENCODE_H

#include <ringfort/json.h>

/* The first byte of an encoding. */
enum tag {
    TAG_NULL = 1,
    TAG_FALSE,
    TAG_TRUE,
    TAG_NEGATIVE,
    TAG_ZERO,
    TAG_POSITIVE,
    TAG_STRING,
    TAG_END
};

/* A string or the digits of a number are truncated after CONTENT_MAX + 1 bytes. Queries may not contain such values, and every other value
 * compares with the truncated one as with the whole one. */
#define CONTENT_MAX 2048u
#define SCALAR_SIZE_MAX (CONTENT_MAX + 16u)

struct scalar {
    uint32_t size;
    bool     is_exact; /* nothing was truncated */
    uint8_t  bytes[SCALAR_SIZE_MAX];
};

/* Reads and encodes the next value. Returns false if it is invalid, or is an array or object, which is then left unread. */
bool encode_scalar(struct rf_json *json, bool fold_case, struct scalar *ret_scalar);

/* Unicode simple case folding. */
uint32_t fold_character(uint32_t code);

#endif
