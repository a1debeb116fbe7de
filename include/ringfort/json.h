/* A reader and a writer of JSON (RFC 8259) for plugins. C11 and C++17. All of it is in this header: it allocates no memory, and
 * works with every 2.x server. Here is a complete plugin, which keeps the value with the highest "score":
 *
 *     #include <ringfort/json.h>
 *
 *     static int64_t score_of(const struct rf_value *value)
 *     {
 *         struct rf_json        json = rf_json_begin(value->bytes);
 *         struct rf_json_quoted name;
 *         int64_t               score = INT64_MIN;
 *         rf_json_read_object(&json);
 *         while (rf_json_next_member(&json, &name)) {
 *             if (rf_json_equals(name, "score")) {
 *                 rf_json_read_integer(&json, &score);
 *             }
 *         }
 *         return rf_json_end(&json) ? score : INT64_MIN;
 *     }
 *
 *     static int32_t merge(const struct rf_conflict_in *in, struct rf_conflict_out *out)
 *     {
 *         uint32_t best = 0;
 *         int64_t  highest = INT64_MIN;
 *         for (uint32_t i = 0; i < in->n_values; i++) {
 *             int64_t score = score_of(rf_value(in, i));
 *             if (score >= highest) {
 *                 highest = score;
 *                 best = i;
 *             }
 *         }
 *         return rf_keep(out, best);
 *     }
 *
 *     RF_CONFLICT_PLUGIN("conflict-score", "1.0.0", .merge = merge);
 *     RF_EXAMPLE(low, "{\"score\": 3}");
 *     RF_EXAMPLE(high, "{\"by\": [\"Ann\"], \"score\": 12}");
 *
 * The reader goes through the text once, in linear time. It is strict: it rejects comments, trailing commas, a byte order mark,
 * invalid UTF-8 and unpaired surrogates. A name that occurs twice is reported twice.
 *
 * After the first error all functions return false, so it is enough to check rf_json_end(). Names that end with `_` are
 * private to this header. */
#ifndef RINGFORT_JSON_H
#define RINGFORT_JSON_H

#include <stdbool.h>

#include "plugin.h"

/* ---- Reading -------------------------------------------------------------------------------------- */

/* The maximum number of nested arrays and objects around a value. */
#define RF_JSON_NESTING_MAX 64u

/* A reader. It borrows the text, and so does all that it returns. A copy of the reader continues from the same offset. */
struct rf_json {
    struct rf_bytes text;
    uint64_t        at;          /* bytes that have been read; after an error, its offset */
    const char     *error;       /* such as "expected a string"; NULL: none so far */
    uint32_t        max_nesting; /* RF_JSON_NESTING_MAX; you may lower it */
    uint32_t        depth_;      /* arrays and objects that are open */
    bool            is_first_;   /* the innermost one has had no value yet */
    bool            is_due_;     /* a value comes next */
    bool takes_halves;           /* set it to accept unpaired surrogates; they decode as in WTF-8 */
};

enum rf_json_type {
    RF_JSON_NONE, /* no value begins here */
    RF_JSON_NULL,
    RF_JSON_BOOL,
    RF_JSON_NUMBER,
    RF_JSON_STRING,
    RF_JSON_ARRAY,
    RF_JSON_OBJECT
};

/* A string or a name that the reader has checked. If both sizes are equal it has no escapes, and `raw` is its content. */
struct rf_json_quoted {
    struct rf_bytes raw;  /* the text between the quotes */
    uint64_t        size; /* bytes of its content */
};

static inline bool rf_json_stop_(struct rf_json *json, const char *error)
{
    json->error = json->error != NULL ? json->error : error;
    return false;
}

/* Returns the byte at an offset, or -1 past the end. */
static inline int rf_json_byte_(struct rf_bytes text, uint64_t at)
{
    return at < text.size ? text.data[at] : -1;
}

/* Skips white space, and returns the byte after it. */
static inline int rf_json_look_(struct rf_json *json)
{
    for (; json->error == NULL && json->at < json->text.size; json->at++) {
        uint8_t byte = json->text.data[json->at];
        if (byte != ' ' && byte != '\n' && byte != '\t' && byte != '\r') {
            return byte;
        }
    }
    return -1;
}

static inline bool rf_json_take_(struct rf_json *json, char mark)
{
    bool found = rf_json_look_(json) == mark;
    json->at += found;
    return found;
}

/* The size of the character beyond ASCII that begins here. 0: it is not UTF-8 (RFC 3629). */
static inline uint32_t rf_json_utf8_(struct rf_bytes text, uint64_t at)
{
    uint8_t  first = text.data[at];
    uint32_t size = first >= 0xf0 ? 4 : first >= 0xe0 ? 3 : 2;
    int      second = rf_json_byte_(text, at + 1);
    int      low = first == 0xe0 ? 0xa0 : first == 0xf0 ? 0x90 : 0x80;
    int      high = first == 0xed ? 0x9f : first == 0xf4 ? 0x8f : 0xbf;
    bool     valid = first >= 0xc2 && first <= 0xf4 && second >= low && second <= high;
    for (uint32_t i = 2; i < size; i++) {
        valid = valid && (rf_json_byte_(text, at + i) & 0xc0) == 0x80;
    }
    return valid ? size : 0;
}

/* Parses a backslash, a `u` and four hex digits into a UTF-16 code unit. Returns UINT32_MAX for anything else. */
static inline uint32_t rf_json_unit_(struct rf_bytes text, uint64_t at)
{
    uint32_t unit = 0;
    if (at + 6 > text.size || text.data[at] != '\\' || text.data[at + 1] != 'u') {
        return UINT32_MAX;
    }
    for (uint32_t i = 2; i < 6; i++) {
        uint32_t byte = text.data[at + i], digit = byte - '0', letter = (byte | 0x20) - 'a';
        if (digit > 9 && letter > 5) {
            return UINT32_MAX;
        }
        unit = unit << 4 | (digit <= 9 ? digit : letter + 10);
    }
    return unit;
}

/* Decodes the escape at *at, and advances past it. Returns how many bytes it has written, 1 to 4. 0: it is invalid. */
static inline uint32_t rf_json_escape_(struct rf_bytes text, uint64_t *at, uint8_t *to)
{
    static const char letters[] = "\"\\n/trbf", meanings[] = "\"\\\n/\t\r\b\f";
    int               letter = rf_json_byte_(text, *at + 1);
    for (uint32_t i = 0; letter != 'u' && letters[i] != 0; i++) {
        if (letters[i] == letter) {
            to[0] = (uint8_t)meanings[i];
            *at += 2;
            return 1;
        }
    }
    uint32_t code = rf_json_unit_(text, *at);
    uint32_t low = code >= 0xd800 && code < 0xdc00 ? rf_json_unit_(text, *at + 6) : 0;
    if (low >= 0xdc00 && low < 0xe000) {
        code = 0x10000 + ((code - 0xd800) << 10) + (low - 0xdc00);
    } else if (code == UINT32_MAX) {
        return 0;
    }
    uint32_t size = code < 0x80 ? 1 : code < 0x800 ? 2 : code < 0x10000 ? 3 : 4;
    for (uint32_t i = size - 1; i > 0; i--, code >>= 6) {
        to[i] = (uint8_t)(0x80 | (code & 0x3f));
    }
    to[0] = (uint8_t)(size == 1 ? code : 0xff00u >> size | code); /* `size` leading ones */
    *at += size == 4 ? 12 : 6;
    return size;
}

/* Do these three bytes encode a surrogate? */
static inline bool rf_json_is_half_(const uint8_t *bytes)
{
    return bytes[0] == 0xed && (bytes[1] & 0xe0) == 0xa0 && (bytes[2] & 0xc0) == 0x80;
}

/* Returns the offset after the run of ASCII characters that need no escape. */
static inline uint64_t rf_json_plain_(struct rf_bytes text, uint64_t at)
{
#if defined(__BYTE_ORDER__) && __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__
    /* Eight bytes at a time. Each subtraction sets the top bit of a byte that ends the run, and its borrow affects only later bytes. */
    for (const uint64_t ones = 0x0101010101010101u; at + 8 <= text.size; at += 8) {
        uint64_t word;
        memcpy(&word, text.data + at, 8);
        uint64_t ends = word | (word - ones * 0x20) | ((word ^ ones * '"') - ones) |
                        ((word ^ ones * '\\') - ones);
        if ((ends & ones * 0x80) != 0) {
            return at + (uint64_t)__builtin_ctzll(ends & ones * 0x80) / 8;
        }
    }
#endif
    while (at < text.size && text.data[at] >= 0x20 && text.data[at] < 0x80 &&
           text.data[at] != '"' && text.data[at] != '\\') {
        at++;
    }
    return at;
}

/* The reader is at the opening quote. */
static inline bool rf_json_quoted_(struct rf_json *json, struct rf_json_quoted *ret_string)
{
    struct rf_bytes text = json->text;
    uint64_t        start = json->at + 1, at = start, saved = 0;
    for (;;) {
        json->at = at = rf_json_plain_(text, at);
        int      byte = rf_json_byte_(text, at);
        uint32_t size = 0;
        if (byte == '"') {
            struct rf_json_quoted string = {{text.data + start, at - start}, at - start - saved};
            *ret_string = string;
            json->at++;
            return true;
        }
        if (byte == '\\') {
            uint8_t decoded[4];
            size = rf_json_escape_(text, &at, decoded);
            size = size == 3 && !json->takes_halves && rf_json_is_half_(decoded) ? 0 : size;
            saved += at - json->at - size;
        } else if (byte >= 0x80) {
            size = rf_json_utf8_(text, at);
            at += size;
        }
        if (size == 0) {
            return rf_json_stop_(json, byte < 0       ? "the string has no end"
                                       : byte < 0x20  ? "a control character must be escaped"
                                       : byte == '\\' ? "invalid escape"
                                                      : "invalid UTF-8");
        }
    }
}

/* Skips one byte if it is one of the two. */
static inline bool rf_json_either_(struct rf_json *json, char one, char other)
{
    int  byte = rf_json_byte_(json->text, json->at);
    bool found = byte == one || byte == other;
    json->at += found;
    return found;
}

static inline bool rf_json_digits_(struct rf_json *json)
{
    uint64_t start = json->at, at = start;
    while (at < json->text.size && json->text.data[at] >= '0' && json->text.data[at] <= '9') {
        at++;
    }
    json->at = at;
    return at != start || rf_json_stop_(json, "expected a digit");
}

static inline bool rf_json_number_(struct rf_json *json)
{
    rf_json_either_(json, '-', '-');
    bool valid = rf_json_either_(json, '0', '0') || rf_json_digits_(json);
    if (valid && rf_json_either_(json, '.', '.')) {
        valid = rf_json_digits_(json);
    }
    if (valid && rf_json_either_(json, 'e', 'E')) {
        rf_json_either_(json, '+', '-');
        valid = rf_json_digits_(json);
    }
    return valid;
}

/* The reader is at the first letter of true, false or null. */
static inline bool rf_json_word_(struct rf_json *json)
{
    uint8_t     first = json->text.data[json->at];
    const char *word = first == 't' ? "true" : first == 'f' ? "false" : "null";
    uint32_t    size = 0;
    for (; word[size] != 0; size++) {
        if (rf_json_byte_(json->text, json->at + size) != word[size]) {
            return rf_json_stop_(json, "expected a value");
        }
    }
    json->at += size;
    return true;
}

/* The reader is at the opening bracket. */
static inline bool rf_json_enter_(struct rf_json *json)
{
    json->at++;
    json->depth_++;
    json->is_first_ = true;
    return true;
}

/* Goes to the next value of an object, or of an array if ret_name is NULL. False: it has ended. */
static inline bool rf_json_step_(struct rf_json *json, struct rf_json_quoted *ret_name)
{
    bool is_first = json->is_first_;
    json->is_first_ = false;
    if (rf_json_take_(json, ret_name != NULL ? '}' : ']')) {
        json->depth_--;
        return false;
    }
    if (!is_first && !rf_json_take_(json, ',')) {
        return rf_json_stop_(json,
                             ret_name != NULL ? "expected ',' or '}'" : "expected ',' or ']'");
    }
    if (json->depth_ > json->max_nesting || json->depth_ > RF_JSON_NESTING_MAX) {
        return rf_json_stop_(json, "arrays and objects are nested too deeply");
    }
    if (ret_name != NULL && rf_json_look_(json) != '"') {
        return rf_json_stop_(json, "expected a name in double quotes");
    }
    if (ret_name != NULL && !(rf_json_quoted_(json, ret_name) && rf_json_take_(json, ':'))) {
        return rf_json_stop_(json, "expected ':'");
    }
    json->is_due_ = true;
    return json->error == NULL;
}

/* Returns a reader for a text that contains one JSON value. The text need not be NUL-terminated. */
static inline struct rf_json rf_json_begin(struct rf_bytes text)
{
    struct rf_json json = {text, 0, NULL, RF_JSON_NESTING_MAX, 0, false, true, false};
    return json;
}

/* The type of the next value, judged by its first character. Reading it as another type is an error. */
static inline enum rf_json_type rf_json_peek(struct rf_json *json)
{
    int byte = json->is_due_ ? rf_json_look_(json) : -1;
    return (byte >= '0' && byte <= '9') || byte == '-' ? RF_JSON_NUMBER
           : byte == '"'                               ? RF_JSON_STRING
           : byte == '{'                               ? RF_JSON_OBJECT
           : byte == '['                               ? RF_JSON_ARRAY
           : byte == 't' || byte == 'f'                ? RF_JSON_BOOL
           : byte == 'n'                               ? RF_JSON_NULL
                                                       : RF_JSON_NONE;
}

static inline bool rf_json_expect_(struct rf_json *json, enum rf_json_type type, const char *error)
{
    bool found = rf_json_peek(json) == type;
    json->is_due_ = false;
    return found || rf_json_stop_(json, error);
}

/* Checks a value of any type with all that is in it, and returns it as it appears in the text. */
static inline bool rf_json_read_value(struct rf_json *json, struct rf_bytes *ret_text)
{
    bool                  is_object[RF_JSON_NESTING_MAX + 1]; /* the innermost may be empty */
    uint32_t              n_open = 0;
    struct rf_json_quoted string;
    rf_json_look_(json);
    uint64_t start = json->at;
    do {
        enum rf_json_type type = rf_json_peek(json);
        json->is_due_ = false;
        if (type == RF_JSON_NUMBER) {
            rf_json_number_(json);
        } else if (type == RF_JSON_STRING) {
            rf_json_quoted_(json, &string);
        } else if (type == RF_JSON_OBJECT || type == RF_JSON_ARRAY) {
            is_object[n_open++] = type == RF_JSON_OBJECT;
            rf_json_enter_(json);
        } else if (type != RF_JSON_NONE) {
            rf_json_word_(json);
        } else {
            return rf_json_stop_(json, "expected a value");
        }
        while (n_open != 0 && !rf_json_step_(json, is_object[n_open - 1] ? &string : NULL)) {
            n_open--;
        }
    } while (n_open != 0);
    if (json->error != NULL) {
        return false;
    }
    ret_text->data = json->text.data + start;
    ret_text->size = json->at - start;
    return true;
}

/* Skips a value that the caller has not read. */
static inline bool rf_json_skip_(struct rf_json *json)
{
    struct rf_bytes unread;
    return !json->is_due_ || rf_json_read_value(json, &unread);
}

/* Enters an object. Then call rf_json_next_member() until it returns false. */
static inline bool rf_json_read_object(struct rf_json *json)
{
    return rf_json_expect_(json, RF_JSON_OBJECT, "expected an object") && rf_json_enter_(json);
}

/* Reads the next name. Its value follows; one that you do not read is checked and skipped. False: the object has ended. */
static inline bool rf_json_next_member(struct rf_json *json, struct rf_json_quoted *ret_name)
{
    return rf_json_skip_(json) && rf_json_step_(json, ret_name);
}

/* Enters an array. Then call rf_json_next_element() until it returns false. */
static inline bool rf_json_read_array(struct rf_json *json)
{
    return rf_json_expect_(json, RF_JSON_ARRAY, "expected an array") && rf_json_enter_(json);
}

/* True: a value follows; one that you do not read is checked and skipped. False: the array has ended. */
static inline bool rf_json_next_element(struct rf_json *json)
{
    return rf_json_skip_(json) && rf_json_step_(json, NULL);
}

/* Reads a string. For its content, see rf_json_decode() and rf_json_equals(). */
static inline bool rf_json_read_string(struct rf_json *json, struct rf_json_quoted *ret_string)
{
    return rf_json_expect_(json, RF_JSON_STRING, "expected a string") &&
           rf_json_quoted_(json, ret_string);
}

static inline bool rf_json_read_bool(struct rf_json *json, bool *ret_value)
{
    bool value = rf_json_look_(json) == 't';
    if (!rf_json_expect_(json, RF_JSON_BOOL, "expected true or false") || !rf_json_word_(json)) {
        return false;
    }
    *ret_value = value;
    return true;
}

/* Reads a number without a fraction or an exponent. A number that does not fit into an int64_t is an error. */
static inline bool rf_json_read_integer(struct rf_json *json, int64_t *ret_number)
{
    bool     negative = rf_json_look_(json) == '-';
    uint64_t start = json->at, number = 0, most = (uint64_t)INT64_MAX + negative;
    if (!rf_json_expect_(json, RF_JSON_NUMBER, "expected a number") || !rf_json_number_(json)) {
        return false;
    }
    for (uint64_t at = start + negative; at < json->at; at++) {
        uint64_t digit = (uint64_t)json->text.data[at] - '0';
        if (digit > 9 || number > (most - digit) / 10) {
            json->at = start;
            return rf_json_stop_(json,
                                 digit > 9 ? "expected a whole number" : "the number is too large");
        }
        number = number * 10 + digit;
    }
    *ret_number = negative && number != 0 ? -(int64_t)(number - 1) - 1 : (int64_t)number;
    return true;
}

/* number * 10^power, in steps of at most 10^22, the largest power of ten that a double holds exactly. */
static inline double rf_json_scale_(double number, int64_t power)
{
    int64_t left = power < 0 ? -power : power;
    for (left = left < 400 ? left : 400; left > 0; left -= 22) {
        double step = 1;
        for (int64_t i = 0; i < left && i < 22; i++) {
            step *= 10;
        }
        number = power < 0 ? number / step : number * step;
    }
    return number;
}

/* Reads any number; one that is too large becomes infinite. With at most 15 digits and no exponent, the result is the nearest double.
 * Otherwise its last few bits may be off, in the same way on all nodes. */
static inline bool rf_json_read_double(struct rf_json *json, double *ret_number)
{
    const uint8_t *text = json->text.data;
    bool           negative = rf_json_look_(json) == '-', in_fraction = false, downward = false;
    uint64_t       at = json->at + negative, digits = 0;
    int64_t        power = 0, exponent = 0;
    if (!rf_json_expect_(json, RF_JSON_NUMBER, "expected a number") || !rf_json_number_(json)) {
        return false;
    }
    for (; at < json->at && text[at] != 'e' && text[at] != 'E'; at++) {
        if (text[at] == '.') {
            in_fraction = true;
        } else if (digits < UINT64_MAX / 10) {
            digits = digits * 10 + text[at] - '0';
            power -= in_fraction;
        } else {
            power += !in_fraction;
        }
    }
    for (at++; at < json->at && exponent < INT64_MAX / 100; at++) {
        downward = downward || text[at] == '-';
        exponent = text[at] >= '0' ? exponent * 10 + text[at] - '0' : 0;
    }
    double number = rf_json_scale_((double)digits, power + (downward ? -exponent : exponent));
    *ret_number = negative ? -number : number;
    return true;
}

/* True: there was no error, and only white space follows the value. Right after rf_json_begin(), it checks a whole text. */
static inline bool rf_json_end(struct rf_json *json)
{
    if (rf_json_skip_(json) && (rf_json_look_(json) != -1 || json->depth_ != 0)) {
        rf_json_stop_(json, json->depth_ != 0 ? "an array or object was not read to its end"
                                              : "expected the end of the text");
    }
    return json->error == NULL;
}

/* Writes the content, in UTF-8, to `string.size` bytes at `to`, and returns those. It may contain NULs, and none is added. */
static inline struct rf_bytes rf_json_decode(struct rf_json_quoted string, void *to)
{
    uint8_t        *bytes = (uint8_t *)to;
    struct rf_bytes content = {bytes, string.size};
    if (string.size == string.raw.size && string.size != 0) {
        memcpy(to, string.raw.data, string.size);
        return content;
    }
    for (uint64_t at = 0; at < string.raw.size;) {
        if (string.raw.data[at] == '\\') {
            bytes += rf_json_escape_(string.raw, &at, bytes);
        } else {
            *bytes++ = string.raw.data[at++];
        }
    }
    return content;
}

/* Returns true if the decoded content of the string equals `text`. */
static inline bool rf_json_equals(struct rf_json_quoted string, const char *text)
{
    bool equal = strlen(text) == string.size;
    for (uint64_t at = 0; equal && at < string.raw.size;) {
        uint8_t  bytes[4] = {string.raw.data[at]};
        uint32_t size = 1;
        if (bytes[0] == '\\') {
            size = rf_json_escape_(string.raw, &at, bytes);
        } else {
            at++;
        }
        for (uint32_t i = 0; equal && i < size; i++) {
            equal = *text != 0 && bytes[i] == (uint8_t)*text++;
        }
    }
    return equal;
}

/* Rejects a write after a parse error. It returns RF_BAD_VALUE, and the client reads "ADVICE: expected ':' at offset 7". */
static inline int32_t rf_json_refuse(const struct rf_json *json, struct rf_error *error,
                                     const char *advice)
{
    struct rf_conflict_out text;
    memset(&text, 0, sizeof(text));
    memset(error, 0, sizeof(*error));
    text.buffer = (uint8_t *)error->text;
    text.capacity = sizeof(error->text) - 1;
    rf_fail(error, RF_BAD_VALUE, advice);
    text.put = strlen(error->text);
    if (json->error != NULL) {
        rf_put(&text, ": ", 2);
        rf_put(&text, json->error, strlen(json->error));
        rf_put(&text, " at offset ", 11);
        rf_put_number(&text, (int64_t)json->at);
    }
    return RF_BAD_VALUE;
}

/* ---- Writing --------------------------------------------------------------------------------------
 * A writer appends to the result of a conflict plugin. It adds quotes, colons and commas, and no white space:
 *
 *     struct rf_json_writer writer = rf_json_write_to(out);
 *     rf_json_put_open(&writer, '{');
 *     rf_json_put_name(&writer, rf_json_bytes("score"));
 *     rf_json_put_integer(&writer, 12);
 *     rf_json_put_close(&writer, '}'); */

struct rf_json_writer {
    struct rf_conflict_out *out;
    bool                    needs_comma_;
    bool                    keeps_halves; /* set it to escape decoded surrogates again */
};

static inline struct rf_json_writer rf_json_write_to(struct rf_conflict_out *out)
{
    struct rf_json_writer writer = {out, false, false};
    return writer;
}

/* The bytes of a C string, without its NUL. */
static inline struct rf_bytes rf_json_bytes(const char *text)
{
    struct rf_bytes bytes = {(const uint8_t *)text, strlen(text)};
    return bytes;
}

static inline void rf_json_comma_(struct rf_json_writer *writer)
{
    if (writer->needs_comma_) {
        rf_put(writer->out, ",", 1);
    }
    writer->needs_comma_ = true;
}

/* Begins an object with '{', or an array with '['. */
static inline void rf_json_put_open(struct rf_json_writer *writer, char bracket)
{
    rf_json_comma_(writer);
    rf_put(writer->out, &bracket, 1);
    writer->needs_comma_ = false;
}

/* Ends the open object or array with '}' or ']'. */
static inline void rf_json_put_close(struct rf_json_writer *writer, char bracket)
{
    rf_put(writer->out, &bracket, 1);
    writer->needs_comma_ = true;
}

/* Escapes quotes, backslashes and control characters. A byte that is not UTF-8 becomes U+FFFD. */
static inline void rf_json_put_string(struct rf_json_writer *writer, struct rf_bytes content)
{
    static const char hex[] = "0123456789abcdef";
    uint64_t          done = 0;
    rf_json_comma_(writer);
    rf_put(writer->out, "\"", 1);
    for (uint64_t at = 0; (at = rf_json_plain_(content, at)) < content.size;) {
        uint8_t  byte = content.data[at];
        uint32_t size = byte >= 0x80 ? rf_json_utf8_(content, at) : 0;
        if (size != 0) {
            at += size;
            continue;
        }
        rf_put(writer->out, content.data + done, at - done);
        if (byte < 0x20) {
            char escape[6] = {'\\', 'u', '0', '0', hex[byte >> 4], hex[byte & 15]};
            rf_put(writer->out, escape, 6);
        } else if (byte < 0x80) {
            rf_put(writer->out, byte == '"' ? "\\\"" : "\\\\", 2);
        } else if (writer->keeps_halves && at + 2 < content.size &&
                   rf_json_is_half_(content.data + at)) {
            uint32_t bits = (content.data[at + 1] & 63u) << 6 | (content.data[at + 2] & 63u);
            char escape[6] = {'\\', 'u', 'd', hex[bits >> 8], hex[bits >> 4 & 15], hex[bits & 15]};
            rf_put(writer->out, escape, 6);
            at += 2;
        } else {
            rf_put(writer->out, "\xef\xbf\xbd", 3);
        }
        done = ++at;
    }
    if (done != content.size) {
        rf_put(writer->out, content.data + done, content.size - done);
    }
    rf_put(writer->out, "\"", 1);
}

/* Writes a member's name; call it before each value in an object. The name is escaped like a string. */
static inline void rf_json_put_name(struct rf_json_writer *writer, struct rf_bytes name)
{
    rf_json_put_string(writer, name);
    rf_put(writer->out, ":", 1);
    writer->needs_comma_ = false;
}

static inline void rf_json_put_integer(struct rf_json_writer *writer, int64_t number)
{
    rf_json_comma_(writer);
    rf_put_number(writer->out, number);
}

/* Copies what is JSON already: the result of rf_json_read_value(), or rf_json_bytes("true"). */
static inline void rf_json_put_value(struct rf_json_writer *writer, struct rf_bytes text)
{
    rf_json_comma_(writer);
    rf_put(writer->out, text.data, text.size);
}

#endif
