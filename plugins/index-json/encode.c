#include "encode.h"

#define EXPONENT_MAX 1000000000 /* an exponent from here on is clamped, and is not exact */
#define SHORT_EXPONENT_MAX 100  /* up to here it takes one byte */

static void put(struct scalar *scalar, uint32_t byte)
{
    scalar->bytes[scalar->size++] = (uint8_t)byte;
}

/* Truncates the content that begins at `start`, and ends it with a zero, which sorts before any content. */
static void end_content(struct scalar *scalar, uint32_t start)
{
    if (scalar->size > start + CONTENT_MAX) {
        scalar->size = start + CONTENT_MAX + 1;
        scalar->is_exact = false;
    }
    put(scalar, 0);
}

/* ---- Strings: their UTF-8, with the bytes 0 and 1 escaped as 1 1 and 1 2 ------------------- */

static void put_character(struct scalar *scalar, uint32_t code)
{
    if (code <= 1) {
        put(scalar, 1);
        put(scalar, code + 1);
    } else if (code < 0x80) {
        put(scalar, code);
    } else {
        uint32_t n_more = code < 0x800 ? 1 : code < 0x10000 ? 2 : 3;
        put(scalar, 0xff80u >> n_more | code >> 6 * n_more);
        while (n_more-- != 0) {
            put(scalar, 0x80 | (code >> 6 * n_more & 0x3f));
        }
    }
}

/* Returns the character at *at of a string that the reader has checked, and advances past it. */
static uint32_t take_character(struct rf_bytes raw, uint64_t *at)
{
    uint8_t        unescaped[4] = {0};
    const uint8_t *bytes = raw.data + *at;
    uint32_t       size = bytes[0] < 0x80 ? 1 : bytes[0] < 0xe0 ? 2 : bytes[0] < 0xf0 ? 3 : 4;
    if (bytes[0] == '\\') {
        size = rf_json_escape_(raw, at, unescaped);
        bytes = unescaped;
    } else {
        *at += size;
    }
    uint32_t code = size == 1 ? bytes[0] : bytes[0] & 0x7fu >> size;
    for (uint32_t i = 1; i < size; i++) {
        code = code << 6 | (bytes[i] & 0x3fu);
    }
    return code;
}

static void encode_string(struct rf_json_quoted string, bool fold_case, struct scalar *scalar)
{
    put(scalar, TAG_STRING);
    if (!fold_case && string.size == string.raw.size) { /* without escapes it has no 0 or 1 */
        uint32_t size = string.size <= CONTENT_MAX ? (uint32_t)string.size : CONTENT_MAX + 1;
        memcpy(scalar->bytes + 1, string.raw.data, size);
        scalar->size += size;
    } else {
        for (uint64_t at = 0; at < string.raw.size && scalar->size <= 1 + CONTENT_MAX;) {
            uint32_t code = take_character(string.raw, &at);
            put_character(scalar, fold_case ? fold_character(code) : code);
        }
    }
    end_content(scalar, 1);
}

/* ---- Numbers: 0.DIGITS * 10^EXPONENT, as the exponent and then two digits per byte --------- */

/* Parses what follows the `e`. The result saturates far beyond EXPONENT_MAX. */
static int64_t parse_exponent(const uint8_t *at, const uint8_t *end)
{
    bool    is_negative = *at == '-';
    int64_t exponent = 0;
    for (at += *at == '-' || *at == '+'; at < end && exponent < INT64_MAX / 100; at++) {
        exponent = exponent * 10 + *at - '0';
    }
    return is_negative ? -exponent : exponent;
}

static void put_exponent(struct scalar *scalar, int64_t exponent)
{
    if (exponent >= -SHORT_EXPONENT_MAX && exponent <= SHORT_EXPONENT_MAX) {
        put(scalar, (uint32_t)(0x80 + exponent));
        return;
    }
    if (exponent <= -EXPONENT_MAX || exponent >= EXPONENT_MAX) {
        exponent = exponent < 0 ? -EXPONENT_MAX : EXPONENT_MAX;
        scalar->is_exact = false;
    }
    put(scalar, exponent < 0 ? 0x00 : 0xff);
    for (int shift = 24; shift >= 0; shift -= 8) {
        put(scalar, (uint32_t)(exponent + EXPONENT_MAX) >> shift);
    }
}

/* Writes the digits from `at` up to `end`, without the decimal point. */
static void put_digits(struct scalar *scalar, const uint8_t *at, const uint8_t *end)
{
    uint32_t start = scalar->size;
    while (at < end && scalar->size <= start + CONTENT_MAX) {
        uint32_t pair = 0;
        for (uint32_t i = 0; i < 2; i++) {
            at += at < end && *at == '.';
            pair = pair * 10 + (at < end ? *at++ - (uint32_t)'0' : 0);
        }
        put(scalar, 1 + pair);
    }
    end_content(scalar, start);
}

/* @param text a number that the reader has checked */
static void encode_number(struct rf_bytes text, struct scalar *scalar)
{
    const uint8_t *at = text.data, *end = text.data + text.size;
    const uint8_t *first = NULL, *last = NULL,
                  *point = NULL; /* first and last digit other than 0 */
    bool is_negative = *at == '-';
    for (at += is_negative; at < end && *at != 'e' && *at != 'E'; at++) {
        if (*at == '.') {
            point = at;
        } else if (*at != '0') {
            first = first == NULL ? at : first;
            last = at;
        }
    }
    if (first == NULL) {
        put(scalar, TAG_ZERO);
        return;
    }
    point = point == NULL ? at : point;
    put(scalar, is_negative ? TAG_NEGATIVE : TAG_POSITIVE);
    put_exponent(scalar,
                 point - first + (first > point) + (at < end ? parse_exponent(at + 1, end) : 0));
    put_digits(scalar, first, last + 1);
    for (uint32_t i = 1; is_negative && i < scalar->size; i++) {
        scalar->bytes[i] = (uint8_t)~scalar->bytes[i]; /* a larger magnitude sorts first */
    }
}

bool encode_scalar(struct rf_json *json, bool fold_case, struct scalar *ret_scalar)
{
    enum rf_json_type     type = rf_json_peek(json);
    struct rf_json_quoted string;
    struct rf_bytes       text;
    ret_scalar->size = 0;
    ret_scalar->is_exact = true;
    if (type == RF_JSON_STRING) {
        if (!rf_json_read_string(json, &string)) {
            return false;
        }
        encode_string(string, fold_case, ret_scalar);
    } else if (type == RF_JSON_ARRAY || type == RF_JSON_OBJECT ||
               !rf_json_read_value(json, &text)) {
        return false;
    } else if (type == RF_JSON_NUMBER) {
        encode_number(text, ret_scalar);
    } else {
        put(ret_scalar, type == RF_JSON_NULL  ? TAG_NULL
                        : text.data[0] == 't' ? TAG_TRUE
                                              : TAG_FALSE);
    }
    return true;
}
