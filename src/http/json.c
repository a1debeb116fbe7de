#include "http/json.h"

#include <endian.h>
#ifdef __SSE2__
#include <emmintrin.h>
#endif

#include "base/assert.h"
#include "base/text.h"
#include "http/base64.h"
#include "http/eight.h"

/* ---- Strings ------------------------------------------------------------------------------ */

/* Returns how many of 16 characters are plain before the first other one. Compilers use vector instructions for this type. */
static size_t plain_of_sixteen(const uint8_t *at)
{
    int8_t __attribute__((vector_size(16))) text, odd;
    memcpy(&text, at, sizeof(text));
    odd = (text < 0x20) | (text == 0x7f) | (text == '"') |
          (text == '\\'); /* from 0x80 on: negative */
#ifdef __SSE2__
    return (size_t)__builtin_ctz((unsigned)_mm_movemask_epi8((__m128i)odd) | 1u << 16);
#else
    uint64_t halves[2];
    memcpy(halves, &odd, sizeof(halves));
    if ((halves[0] | halves[1]) == 0) {
        return 16;
    }
    size_t half = halves[0] == 0;
    return 8 * half + (size_t)__builtin_ctzll(le64toh(halves[half])) / 8;
#endif
}

static bool is_plain(uint8_t c)
{
    return c >= 0x20 && c < 0x7f && c != '"' && c != '\\';
}

size_t rf_json_plain(const uint8_t *at, size_t left)
{
    size_t n = 0;
    for (; left - n >= 16; n += 16) {
        size_t plain = plain_of_sixteen(at + n);
        if (plain != 16) {
            return n + plain;
        }
    }
    if (n != 0) { /* the last 16 overlap some that are plain */
        return left - 16 + plain_of_sixteen(at + left - 16);
    }
    while (n < left && is_plain(at[n])) {
        n++;
    }
    rf_assert(n <= left);
    return n;
}

bool rf_utf8_valid(struct rf_slice text)
{
    size_t at = rf_json_plain(text.data, text.size);
    while (at < text.size) {
        size_t n = rf_utf8_length(text.data + at, text.size - at);
        if (n == 0) {
            return false;
        }
        at += n;
    }
    return true;
}

static void escape(struct rf_buf *buf, uint32_t c)
{
    static const char hex[] = "0123456789abcdef";
    char text[6] = {'\\', 'u', hex[c >> 12], hex[c >> 8 & 15], hex[c >> 4 & 15], hex[c & 15]};
    rf_assert(c <= 0xffff);
    rf_buf_append(buf, text, 6);
}

/* Valid characters that readers of JSON or YAML may refuse or change when they are written as they are: U+0080-9F, the line ends U+2028
 * and U+2029, U+FEFF, U+FFFE and U+FFFF. Returns the character; 0: it is none of them. @param n of its bytes */
static uint32_t odd_character(const uint8_t *at, size_t n)
{
    uint32_t c = n == 2   ? (at[0] & 0x1fu) << 6 | (at[1] & 0x3fu)
                 : n == 3 ? (at[0] & 0x0fu) << 12 | (at[1] & 0x3fu) << 6 | (at[2] & 0x3fu)
                          : 0;
    bool odd = (c >= 0x80 && c < 0xa0) || c == 0x2028 || c == 0x2029 || c == 0xfeff || c >= 0xfffe;
    return odd ? c : 0;
}

void rf_json_string(struct rf_buf *buf, struct rf_slice text)
{
    rf_buf_append_str(buf, "\"");
    size_t plain = 0; /* start of the run that needs no escape */
    for (size_t i = rf_json_plain(text.data, text.size); i < text.size;) {
        uint8_t  c = text.data[i];
        size_t   n = rf_utf8_length(text.data + i, text.size - i);
        uint32_t odd = odd_character(text.data + i, n);
        if (n != 0 && odd == 0 && c >= 0x20 && c != '"' && c != '\\' && c != 0x7f) {
            i += n;
            continue;
        }
        rf_buf_append(buf, text.data + plain, i - plain);
        if (n == 0) {
            rf_buf_append_str(buf, "\\ufffd");
        } else if (c == '"' || c == '\\') {
            rf_buf_append(buf, (char[]){'\\', (char)c}, 2);
        } else {
            escape(buf, odd != 0 ? odd : c);
        }
        i += n == 0 ? 1 : n;
        plain = i;
        i += rf_json_plain(text.data + i, text.size - i);
    }
    rf_buf_append(buf, text.data + plain, text.size - plain);
    rf_buf_append_str(buf, "\"");
}

/* ---- Objects and lists -------------------------------------------------------------------- */

static void put_comma(struct rf_buf *buf)
{
    uint8_t last = buf->size == 0 ? '{' : buf->data[buf->size - 1];
    if (last != '{' && last != '[') {
        rf_buf_append_str(buf, ",");
    }
}

void rf_json_name(struct rf_buf *buf, const char *name)
{
    put_comma(buf);
    rf_buf_append_str(buf, "\"");
    rf_buf_append_str(buf, name);
    rf_buf_append_str(buf, "\":");
}

void rf_json_text(struct rf_buf *buf, const char *name, const char *text)
{
    rf_json_name(buf, name);
    rf_json_string(buf, rf_slice_str(text));
}

void rf_json_base64(struct rf_buf *buf, const char *name, struct rf_slice bytes)
{
    rf_json_name(buf, name);
    rf_buf_append_str(buf, "\"");
    rf_base64_encode(buf, bytes);
    rf_buf_append_str(buf, "\"");
}

void rf_json_key(struct rf_buf *buf, struct rf_slice key)
{
    if (rf_utf8_valid(key)) {
        rf_json_name(buf, "key");
        rf_json_string(buf, key);
    } else {
        rf_json_base64(buf, "key_b64", key);
    }
}

void rf_json_u64(struct rf_buf *buf, const char *name, uint64_t value)
{
    rf_json_name(buf, name);
    rf_buf_append_u64(buf, value);
}

void rf_json_bool(struct rf_buf *buf, const char *name, bool value)
{
    rf_json_name(buf, name);
    rf_buf_append_str(buf, value ? "true" : "false");
}

void rf_hex16(char text[16], uint64_t value)
{
    for (size_t half = 0; half < 2; half++, value <<= 32) {
        uint64_t digits = value >> 32; /* each digit gets a byte of its own */
        digits = (digits | digits << 16) & UINT64_C(0x0000ffff0000ffff);
        digits = (digits | digits << 8) & UINT64_C(0x00ff00ff00ff00ff);
        digits = (digits | digits << 4) & RF_EIGHT(15);
        uint64_t letters = (digits + RF_EIGHT(6)) >> 4 & RF_EIGHT(1);
        uint64_t eight = htobe64(digits + RF_EIGHT('0') + letters * ('a' - '0' - 10));
        memcpy(text + 8 * half, &eight, sizeof(eight));
    }
}

void rf_json_hex(struct rf_buf *buf, const char *name, uint64_t value)
{
    char text[17] = {0};
    rf_hex16(text, value);
    rf_json_text(buf, name, text);
}

void rf_json_open(struct rf_buf *buf, const char *name, const char *bracket)
{
    rf_assert(bracket[0] == '{' || bracket[0] == '[');
    if (name == NULL) {
        put_comma(buf);
    } else {
        rf_json_name(buf, name);
    }
    rf_buf_append_str(buf, bracket);
}

void rf_json_close(struct rf_buf *buf, const char *bracket)
{
    rf_assert(bracket[0] == '}' || bracket[0] == ']');
    rf_buf_append_str(buf, bracket);
}

void rf_json_item(struct rf_buf *buf, const char *json)
{
    put_comma(buf);
    rf_buf_append_str(buf, json);
}
