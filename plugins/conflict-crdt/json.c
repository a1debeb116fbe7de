#include "json.h"

#define INTEGER_MAX ((INT64_C(1) << 53) - 1)

static void skip_space(struct json *json)
{
    while (json->at != json->end &&
           (*json->at == ' ' || *json->at == '\t' || *json->at == '\n' || *json->at == '\r')) {
        json->at++;
    }
}

/* The next byte; -1 at the end. */
static int peek(const struct json *json)
{
    return json->at == json->end ? -1 : *json->at;
}

int json_take(struct json *json, char character)
{
    skip_space(json);
    int found = peek(json) == character;
    json->at += found;
    return found;
}

int json_at_end(struct json *json)
{
    skip_space(json);
    return json->at == json->end;
}

/* ---- Numbers ------------------------------------------------------------------------------------ */

static int is_digit(int byte)
{
    return byte >= '0' && byte <= '9';
}

static int skip_digits(struct json *json)
{
    const uint8_t *start = json->at;
    while (is_digit(peek(json))) {
        json->at++;
    }
    return json->at != start;
}

/* -?(0|[1-9][0-9]*) */
static int skip_integer(struct json *json)
{
    json->at += peek(json) == '-';
    if (peek(json) == '0') {
        json->at++;
        return !is_digit(peek(json));
    }
    return skip_digits(json);
}

static int skip_number(struct json *json)
{
    int good = skip_integer(json);
    if (good && peek(json) == '.') {
        json->at++;
        good = skip_digits(json);
    }
    if (good && (peek(json) == 'e' || peek(json) == 'E')) {
        json->at++;
        json->at += peek(json) == '+' || peek(json) == '-';
        good = skip_digits(json);
    }
    return good;
}

int json_read_integer(struct json *json, int64_t *ret_number)
{
    skip_space(json);
    const uint8_t *digit = json->at;
    int64_t        number = 0;
    int            negative = peek(json) == '-';
    if (!skip_integer(json) || json->at - digit > 17) {
        return 0;
    }
    for (digit += negative; digit != json->at; digit++) {
        number = number * 10 + (*digit - '0');
    }
    *ret_number = negative ? -number : number;
    return number <= INTEGER_MAX;
}

/* ---- Strings ------------------------------------------------------------------------------------ */

/* Nothing is ever put where there is no room at all: the string is only skipped. */
static int is_full(const struct json_room *room)
{
    return room->at == room->end && room->at != NULL;
}

static void put_byte(struct json_room *room, uint32_t byte)
{
    if (room->at != room->end) {
        *room->at++ = (uint8_t)byte;
    }
}

static void put_code_point(struct json_room *room, uint32_t code)
{
    if (code < 0x80) {
        put_byte(room, code);
        return;
    }
    if (code < 0x800) {
        put_byte(room, 0xc0 | code >> 6);
    } else if (code < 0x10000) {
        put_byte(room, 0xe0 | code >> 12);
        put_byte(room, 0x80 | (code >> 6 & 0x3f));
    } else {
        put_byte(room, 0xf0 | code >> 18);
        put_byte(room, 0x80 | (code >> 12 & 0x3f));
        put_byte(room, 0x80 | (code >> 6 & 0x3f));
    }
    put_byte(room, 0x80 | (code & 0x3f));
}

/* Four hexadecimal digits; UINT32_MAX: something else. */
static uint32_t take_hex(struct json *json)
{
    uint32_t code = 0;
    for (int i = 0; i < 4; i++, json->at++) {
        int byte = peek(json);
        int letter = byte | 0x20; /* as a small one */
        if (is_digit(byte)) {
            code = code << 4 | (uint32_t)(byte - '0');
        } else if (letter >= 'a' && letter <= 'f') {
            code = code << 4 | (uint32_t)(letter - 'a' + 10);
        } else {
            return UINT32_MAX;
        }
    }
    return code;
}

/* What follows a backslash. */
static int take_escape(struct json *json, struct json_room *room)
{
    static const char names[] = "\"\\/bfnrt", bytes[] = "\"\\/\b\f\n\r\t";
    const char       *name = peek(json) <= 0 ? NULL : strchr(names, *json->at);
    if (name != NULL) {
        json->at++;
        put_byte(room, (uint8_t)bytes[name - names]);
        return 1;
    }
    if (peek(json) != 'u') {
        return 0;
    }
    json->at++;
    uint32_t code = take_hex(json);
    if (code >= 0xd800 && code < 0xdc00) { /* the first half of a code point */
        if (json->end - json->at < 6 || json->at[0] != '\\' || json->at[1] != 'u') {
            return 0;
        }
        json->at += 2;
        uint32_t low = take_hex(json);
        code = low >= 0xdc00 && low < 0xe000 ? 0x10000 + ((code - 0xd800) << 10) + (low - 0xdc00)
                                             : UINT32_MAX;
    } else if (code >= 0xdc00 && code < 0xe000) {
        return 0;
    }
    if (code == UINT32_MAX) {
        return 0;
    }
    put_code_point(room, code);
    return 1;
}

/* A character of more than one byte: no longer than needed, no half of a code point, not above U+10FFFF. */
static int take_utf8(struct json *json, struct json_room *room)
{
    static const uint32_t least[5] = {0, 0, 0x80, 0x800, 0x10000};
    uint8_t               first = *json->at;
    uint32_t              size = first >= 0xf0 ? 4 : first >= 0xe0 ? 3 : 2;
    uint32_t              code = first & (0x7fu >> size);
    if (first < 0xc0 || first >= 0xf8 || (size_t)(json->end - json->at) < size) {
        return 0;
    }
    for (uint32_t i = 1; i < size; i++) {
        if ((json->at[i] & 0xc0) != 0x80) {
            return 0;
        }
        code = code << 6 | (json->at[i] & 0x3f);
    }
    if (code < least[size] || (code >= 0xd800 && code < 0xe000) || code > 0x10ffff) {
        return 0;
    }
    json->at += size;
    put_code_point(room, code);
    return 1;
}

/* Takes the ASCII characters up to the next quote or escape at once: an imported set may have megabytes of them, and a call of the
 * plugin should take less than 5 ms. */
static void take_plain(struct json *json, struct json_room *room)
{
    const uint8_t *at = json->at, *end = json->end;
    while (at != end && *at >= 0x20 && *at < 0x80 && *at != '"' && *at != '\\') {
        at++;
    }
    if (room->at != NULL) {
        size_t size = (size_t)(at - json->at), left = (size_t)(room->end - room->at);
        size = size < left ? size : left;
        memcpy(room->at, json->at, size);
        room->at += size;
    }
    json->at = at;
}

int json_read_string(struct json *json, struct json_room *room, struct rf_bytes *ret_string)
{
    uint8_t *start = room->at;
    if (!json_take(json, '"')) {
        return 0;
    }
    while (peek(json) != '"') {
        int byte = peek(json);
        int good = 1;
        if (byte < 0x20 || is_full(room)) { /* the end, too */
            return 0;
        }
        if (byte >= 0x80) {
            good = take_utf8(json, room);
        } else if (byte == '\\') {
            json->at++;
            good = take_escape(json, room);
        } else {
            take_plain(json, room);
        }
        if (!good) {
            return 0;
        }
    }
    json->at++;
    *ret_string = (struct rf_bytes){start, (uint64_t)(room->at - start)};
    return !is_full(room);
}

void json_put_string(struct rf_conflict_out *out, struct rf_bytes string)
{
    static const char hex[] = "0123456789abcdef";
    uint64_t          done = 0;
    rf_put(out, "\"", 1);
    for (uint64_t i = 0; i < string.size; i++) {
        uint8_t byte = string.data[i];
        char    escape[6] = {'\\', 'u', '0', '0', hex[byte >> 4], hex[byte & 15]};
        if (byte == '"' || byte == '\\') {
            escape[1] = (char)byte;
        } else if (byte >= 0x20) {
            continue;
        }
        rf_put(out, string.data + done, i - done);
        rf_put(out, escape, byte >= 0x20 ? 2 : 6);
        done = i + 1;
    }
    rf_put(out, string.data + done, string.size - done);
    rf_put(out, "\"", 1);
}

/* ---- Values ------------------------------------------------------------------------------------- */

static int skip_word(struct json *json, const char *word)
{
    size_t size = strlen(word);
    if ((size_t)(json->end - json->at) < size || memcmp(json->at, word, size) != 0) {
        return 0;
    }
    json->at += size;
    return 1;
}

static int skip_string(struct json *json)
{
    struct json_room none = {NULL, NULL};
    struct rf_bytes  string;
    return json_read_string(json, &none, &string);
}

/* A value that is no array or object. */
static int skip_scalar(struct json *json)
{
    switch (peek(json)) {
    case '"':
        return skip_string(json);
    case 't':
        return skip_word(json, "true");
    case 'f':
        return skip_word(json, "false");
    case 'n':
        return skip_word(json, "null");
    default:
        return skip_number(json);
    }
}

int json_read_value(struct json *json, struct rf_bytes *ret_text)
{
    char     ends[JSON_DEPTH_MAX]; /* of the arrays and objects around `at` */
    uint32_t depth = 0;
    skip_space(json);
    const uint8_t *start = json->at;
    for (;;) {
        skip_space(json);
        int  first = peek(json);
        int  opens = first == '[' || first == '{';
        char end = first == '[' ? ']' : '}';
        json->at += opens;
        if (opens && !json_take(json, end)) {
            if (depth == JSON_DEPTH_MAX) {
                return 0;
            }
            ends[depth++] = end;
        } else {
            if (!opens && !skip_scalar(json)) {
                return 0;
            }
            while (depth != 0 && json_take(json, ends[depth - 1])) {
                depth--;
            }
            if (depth == 0) {
                *ret_text = (struct rf_bytes){start, (uint64_t)(json->at - start)};
                return 1;
            }
            if (!json_take(json, ',')) {
                return 0;
            }
        }
        if (ends[depth - 1] == '}' && (!skip_string(json) || !json_take(json, ':'))) {
            return 0;
        }
    }
}
