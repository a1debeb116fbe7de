#include "cli/import/sort_key.h"

#include <errno.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/hex.h"
#include "cli/import/cells.h"
#include "http/base64.h"

#define SIGN_BIT (UINT64_C(1) << 63)
#define NUMBER_SIZE 400u
/* A version 1 UUID counts 100 ns ticks since 15 October 1582 (RFC 9562, section 5.1). */
#define UUID_TICKS_PER_S 10000000u
#define UUID_EPOCH_S INT64_C(-12219292800)

enum rf_key_type rf_sort_key_type(const char *name)
{
    static const char *const names[] = {
        [RF_KEY_TEXT] = "text",         [RF_KEY_INT64] = "int64",
        [RF_KEY_DOUBLE] = "double",     [RF_KEY_TIMESTAMP] = "timestamp",
        [RF_KEY_TIMEUUID] = "timeuuid", [RF_KEY_BINARY] = "binary"};
    for (enum rf_key_type type = RF_KEY_TEXT; type <= RF_KEY_BINARY; type++) {
        if (strcmp(name, names[type]) == 0) {
            return type;
        }
    }
    return RF_KEY_UNTYPED;
}

/* ---- Numbers ---- */

/* Copies a decimal number for the C library's parsers, which also accept other forms. Returns false for any other text. */
static bool copy_number(struct rf_slice text, char ret_text[NUMBER_SIZE])
{
    if (text.size >= NUMBER_SIZE || !rf_cell_is_number(text)) {
        return false;
    }
    memcpy(ret_text, text.data, text.size);
    ret_text[text.size] = 0;
    return true;
}

static bool put_int64(struct rf_slice text, struct rf_buf *to)
{
    char number[NUMBER_SIZE], *end = NULL;
    if (!copy_number(text, number)) {
        return false;
    }
    errno = 0;
    long long value = strtoll(number, &end, 10);
    bool      good = errno == 0 && *end == 0;
    rf_buf_printf(to, "%016llx", (unsigned long long)value ^ SIGN_BIT);
    return good;
}

/* Extracts the digits of a number, without its exponent and without leading and trailing zeros. Returns their number. */
static int find_digits(const char *number, char ret_digits[NUMBER_SIZE])
{
    int n = 0;
    for (; *number != 0 && *number != 'e' && *number != 'E'; number++) {
        if (*number >= (n == 0 ? '1' : '0') && *number <= '9') {
            ret_digits[n++] = *number;
        }
    }
    while (n != 0 && ret_digits[n - 1] == '0') {
        n--;
    }
    ret_digits[n] = 0;
    return n;
}

/* Fails if a double does not preserve the number's digits, because two keys could then become one. */
static bool put_double(struct rf_slice text, struct rf_buf *to)
{
    char   number[NUMBER_SIZE], given[NUMBER_SIZE], kept[NUMBER_SIZE];
    double value = rf_slice_is(text, "-Infinity") ? -INFINITY : INFINITY;
    if (!rf_slice_is(text, "Infinity") && !rf_slice_is(text, "-Infinity")) {
        if (!copy_number(text, number)) {
            return false;
        }
        int n = find_digits(number, given);
        value = n == 0 ? 0 : strtod(number, NULL); /* -0 is the same key as 0 */
        snprintf(number, sizeof(number), "%.*e", n == 0 ? 0 : n - 1, value);
        if (!isfinite(value) || find_digits(number, kept) != n || strcmp(given, kept) != 0) {
            return false;
        }
    }
    uint64_t bits = 0;
    memcpy(&bits, &value, sizeof(bits));
    rf_buf_printf(to, "%016llx", (unsigned long long)(value < 0 ? ~bits : bits | SIGN_BIT));
    return true;
}

/* ---- Times and binaries ---- */

static bool put_timestamp(struct rf_slice text, struct rf_buf *to)
{
    struct rf_cell_time time;
    return rf_cell_time(text, &time) && time.ns % 1000 == 0 &&
           rf_cell_put_time(time.seconds, time.ns / 1000, 6, to);
}

/* Parses a version 1 UUID. Returns false for any other text. */
static bool read_timeuuid(struct rf_slice text, uint64_t *ret_ticks)
{
    uint64_t high = 0;
    if (text.size != 36 || text.data[14] != '1') {
        return false;
    }
    for (size_t i = 0; i < text.size; i++) {
        int  digit = rf_hex_digit_any_case(text.data[i]);
        bool is_dash = i == 8 || i == 13 || i == 18 || i == 23;
        if (is_dash ? text.data[i] != '-' : digit < 0) {
            return false;
        }
        high = is_dash || i > 18 ? high : high << 4 | (uint64_t)digit;
    }
    *ret_ticks = (high & 0xfff) << 48 | (high >> 16 & 0xffff) << 32 | high >> 32;
    return true;
}

static bool put_timeuuid(struct rf_slice text, struct rf_buf *to)
{
    uint64_t ticks = 0;
    if (!read_timeuuid(text, &ticks) ||
        !rf_cell_put_time((int64_t)(ticks / UUID_TICKS_PER_S) + UUID_EPOCH_S,
                          (uint32_t)(ticks % UUID_TICKS_PER_S), 7, to)) {
        return false;
    }
    rf_buf_append_str(to, "_");
    for (size_t i = 0; i < text.size; i++) {
        rf_buf_append(to, &(uint8_t){text.data[i] | 0x20}, 1); /* lower case */
    }
    return true;
}

static bool put_binary(struct rf_slice text, struct rf_buf *to)
{
    struct rf_buf bytes = {0};
    bool          good = text.size == 0 || rf_base64_append(text, &bytes);
    char         *hex = good ? (char *)rf_buf_reserve(to, 2 * bytes.size + 1) : NULL;
    if (hex != NULL) {
        rf_hex_write(bytes.data, bytes.size, hex);
        to->size += 2 * bytes.size;
    }
    rf_buf_fini(&bytes);
    return good;
}

const char *rf_sort_key_encode(enum rf_key_type type, struct rf_slice text, struct rf_buf *to)
{
    switch (type) {
    case RF_KEY_INT64:
        return put_int64(text, to) ? NULL : "must be an integer of 64 bits, as --key-type says";
    case RF_KEY_DOUBLE:
        return put_double(text, to)
                   ? NULL
                   : "must be a number whose digits a double preserves, as --key-type says; for integers, use int64 or --pad";
    case RF_KEY_TIMESTAMP:
        return put_timestamp(text, to)
                   ? NULL
                   : "must be a time such as 2027-01-01T09:00:00.123456Z, with a time zone and at most microseconds, as --key-type says";
    case RF_KEY_TIMEUUID:
        return put_timeuuid(text, to) ? NULL : "must be a version 1 UUID, as --key-type says";
    case RF_KEY_BINARY:
        return put_binary(text, to) ? NULL : "must be base64, as --key-type says";
    case RF_KEY_UNTYPED:
    case RF_KEY_TEXT:
        break;
    }
    rf_buf_append_slice(to, text);
    return NULL;
}

/* ---- Recognising values that do not sort ---- */

static enum rf_key_type check_number(struct rf_key_shape *shape, struct rf_slice text, bool is_last)
{
    size_t digits = 0;
    while (digits < text.size && text.data[digits] >= '0' && text.data[digits] <= '9') {
        digits++;
    }
    bool is_natural = digits == text.size;
    bool has_exponent =
        memchr(text.data, 'e', text.size) != NULL || memchr(text.data, 'E', text.size) != NULL;
    shape->digits = shape->digits == 0 ? digits : shape->digits;
    /* Within a key, the delimiter after 1.5 or 1 would be compared with a digit or the point of 1.55. */
    if (digits != 0 && digits == shape->digits && !has_exponent && (is_natural || is_last)) {
        return RF_KEY_UNTYPED;
    }
    return is_natural ? RF_KEY_INT64 : RF_KEY_DOUBLE;
}

/* Times in one zone sort as text, even with fractions of different lengths, because + and - sort before the point and the digits. Z does not. */
static enum rf_key_type check_time(struct rf_key_shape *shape, struct rf_slice text)
{
    struct rf_cell_time time;
    if (!rf_cell_time(text, &time)) {
        return RF_KEY_UNTYPED;
    }
    if (shape->time_size == 0) {
        shape->time_size = text.size;
        snprintf(shape->zone, sizeof(shape->zone), "%.*s", (int)time.zone.size,
                 (const char *)time.zone.data);
    }
    return rf_slice_is(time.zone, shape->zone) &&
                   (time.zone.size > 1 || text.size == shape->time_size)
               ? RF_KEY_UNTYPED
               : RF_KEY_TIMESTAMP;
}

enum rf_key_type rf_sort_key_check(struct rf_key_shape *shape, struct rf_slice text, bool is_last)
{
    uint64_t ticks = 0;
    return rf_cell_is_number(text)       ? check_number(shape, text, is_last)
           : read_timeuuid(text, &ticks) ? RF_KEY_TIMEUUID
                                         : check_time(shape, text);
}
