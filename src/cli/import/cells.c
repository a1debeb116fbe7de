#include "cli/import/cells.h"

#include <stdio.h>
#include <time.h>

#include "base/hex.h"
#include "cli/items/plain.h"
#include "cli/items/reader.h"
#include "config/spelling.h"
#include "http/json.h"

/* ---- Numbers ---- */

static bool take_byte(struct rf_scan *scan, uint8_t byte)
{
    bool is_next = scan->at < scan->end && *scan->at == byte;
    if (is_next) {
        scan->at++;
    }
    return is_next;
}

static struct rf_slice take_digits(struct rf_scan *scan)
{
    struct rf_slice digits = rf_slice(scan->at, 0);
    for (; scan->at < scan->end && *scan->at >= '0' && *scan->at <= '9'; scan->at++) {
        digits.size++;
    }
    return digits;
}

struct number {
    bool            is_negative;
    struct rf_slice whole, fraction, exponent; /* the exponent includes its letter */
};

static bool split_number(struct rf_slice text, struct number *number)
{
    struct rf_scan scan = rf_scan_of(text);
    number->is_negative = !take_byte(&scan, '+') && take_byte(&scan, '-');
    number->whole = take_digits(&scan);
    number->fraction = take_byte(&scan, '.') ? take_digits(&scan) : rf_slice(NULL, 0);
    number->exponent = rf_slice(scan.at, (size_t)(scan.end - scan.at));
    bool good = number->whole.size + number->fraction.size != 0;
    if (take_byte(&scan, 'e') || take_byte(&scan, 'E')) {
        (void)(take_byte(&scan, '+') || take_byte(&scan, '-'));
        good = good && take_digits(&scan).size != 0;
    }
    return good && scan.at == scan.end;
}

bool rf_cell_is_number(struct rf_slice text)
{
    return split_number(text, &(struct number){0});
}

bool rf_cell_looks_rounded(struct rf_slice text)
{
    struct number number;
    return text.size >= 10 && text.data[text.size - 4] == 'e' && split_number(text, &number) &&
           number.whole.size == 1 && (number.fraction.size == 4 || number.fraction.size == 11);
}

bool rf_cell_number(struct rf_slice text, struct rf_buf *to)
{
    struct number number;
    if (!split_number(text, &number)) {
        return false;
    }
    struct rf_slice whole = number.whole;
    while (whole.size != 0 && whole.data[0] == '0') {
        whole = rf_slice(whole.data + 1, whole.size - 1);
    }
    rf_buf_append_str(to, number.is_negative ? "-" : "");
    rf_buf_append_slice(to, whole.size != 0 ? whole : rf_slice_str("0"));
    rf_buf_append_str(to, number.fraction.size != 0 ? "." : "");
    rf_buf_append_slice(to, number.fraction);
    rf_buf_append_slice(to, number.exponent);
    return true;
}

bool rf_cell_is_not_finite(struct rf_slice text)
{
    return rf_slice_is(text, "NaN") || rf_slice_is(text, "Infinity") ||
           rf_slice_is(text, "-Infinity");
}

/* ---- Times ---- */

#define SECONDS_SIZE 19u /* of 2027-01-01T09:00:00 */

bool rf_cell_time(struct rf_slice text, struct rf_cell_time *ret_time)
{
    char     whole[SECONDS_SIZE + 16];
    int64_t  ms = 0;
    uint32_t ns = 0;
    if (text.size <= SECONDS_SIZE || text.data[4] != '-' || text.data[16] != ':') {
        return false;
    }
    struct rf_scan  scan = rf_scan_of(rf_slice(text.data + SECONDS_SIZE, text.size - SECONDS_SIZE));
    struct rf_slice fraction = take_byte(&scan, '.') ? take_digits(&scan) : rf_slice(NULL, 0);
    struct rf_slice zone = rf_slice(scan.at, (size_t)(scan.end - scan.at));
    if (fraction.size > 9 || zone.size > 6) {
        return false;
    }
    memcpy(whole, text.data, SECONDS_SIZE);
    memcpy(whole + SECONDS_SIZE, zone.data, zone.size);
    memset(whole + SECONDS_SIZE + zone.size, '0', 2);
    if (!rf_spelling_instant(rf_slice(whole, SECONDS_SIZE + (zone.size == 3 ? 5 : zone.size)),
                             &ms)) {
        return false;
    }
    for (size_t i = 0; i < 9; i++) {
        ns = ns * 10 + (i < fraction.size ? (uint32_t)(fraction.data[i] - '0') : 0);
    }
    *ret_time = (struct rf_cell_time){ms / 1000, ns, zone};
    return true;
}

bool rf_cell_put_time(int64_t seconds, uint32_t fraction, int digits, struct rf_buf *to)
{
    struct tm day;
    if (gmtime_r(&(time_t){seconds}, &day) == NULL || day.tm_year < -1900 ||
        day.tm_year > 9999 - 1900) {
        return false;
    }
    rf_buf_printf(to, "%04d-%02d-%02dT%02d:%02d:%02d", day.tm_year + 1900, day.tm_mon + 1,
                  day.tm_mday, day.tm_hour, day.tm_min, day.tm_sec);
    if (digits != 0) {
        rf_buf_printf(to, ".%0*u", digits, fraction);
    }
    rf_buf_append_str(to, "Z");
    return true;
}

/* ---- Literals ---- */

struct dialect {
    bool        is_cql;
    const char *null;
};

/* Appends a quoted CQL string as JSON. The scan must be just after the opening quote. */
static bool put_quoted(struct rf_scan *scan, struct rf_buf *to)
{
    struct rf_buf text = {0};
    bool          is_closed = false;
    while (!is_closed && scan->at < scan->end) {
        uint8_t byte = *scan->at++;
        is_closed = byte == '\'' && !take_byte(scan, '\'');
        rf_buf_append(&text, &byte, !is_closed);
    }
    rf_json_string(to, rf_buf_slice(&text));
    to->failed = to->failed || text.failed;
    rf_buf_fini(&text);
    return is_closed;
}

/* True if an unquoted word is an element of a PostgreSQL array or row rather than CQL. PostgreSQL leaves most text unquoted, so its types cannot be
 * recovered: {01067,10115} may hold numbers or postcodes. cqlsh quotes all text, and writes a space after each comma.
 * @param rest the text after the word */
static bool is_of_postgresql(struct rf_slice word, struct rf_scan rest, uint8_t close)
{
    if (close == '}' && take_byte(&rest, ',') && !take_byte(&rest, ' ')) {
        return true;
    }
    if (word.size == 0 || rf_scan_take(&rest, ':')) { /* null, or the name of a field */
        return false;
    }
    struct number number;
    if (split_number(word,
                     &number)) { /* forms that cqlsh never prints, and that JSON would not keep */
        bool has_bare_point = number.whole.size == 0 || (number.fraction.size == 0 &&
                                                         memchr(word.data, '.', word.size) != NULL);
        return word.data[0] == '+' || (number.whole.size > 1 && number.whole.data[0] == '0') ||
               (close == '}' && has_bare_point);
    }
    bool has_digit = false; /* UUIDs, blobs, times and durations have one */
    for (size_t i = 0; i < word.size; i++) {
        has_digit = has_digit || (word.data[i] >= '0' && word.data[i] <= '9');
    }
    return !has_digit && !rf_slice_is(word, "null") && !rf_spelling_is(word, "true") &&
           !rf_spelling_is(word, "false") && !rf_cell_is_not_finite(word);
}

/* Appends an unquoted CQL literal as JSON. That includes a UUID, a blob, a field name, and a time
 * (whose colons are not followed by a space). COPY writes null as an empty word by default. */
static bool put_word(struct rf_scan *scan, struct dialect dialect, uint8_t close, struct rf_buf *to)
{
    struct rf_slice word = rf_slice(scan->at, 0);
    for (; scan->at < scan->end && strchr(",]}) '\"", *scan->at) == NULL &&
           !(*scan->at == ':' && scan->at + 1 < scan->end && scan->at[1] == ' ');
         scan->at++) {
        word.size++;
    }
    bool is_marker = dialect.null != NULL && rf_slice_is(word, dialect.null);
    /* In a tuple, cqlsh prints a null number as Python does. A field may have that name too. */
    bool is_none = rf_slice_is(word, "None") && (scan->at == scan->end || *scan->at != ':');
    if (word.size == 0 || is_marker || is_none || rf_spelling_is(word, "null")) {
        rf_buf_append_str(to, "null");
    } else if (rf_spelling_is(word, "true") || rf_spelling_is(word, "false")) {
        rf_buf_append_str(to, word.size == 4 ? "true" : "false");
    } else if (!rf_cell_number(word, to)) {
        rf_json_string(to, word);
    }
    return dialect.is_cql || !is_of_postgresql(is_marker ? rf_slice(NULL, 0) : word, *scan, close);
}

/* Turns the JSON value at offset `start` into a member name. Returns false if it is too
 * long, which happens when its escapes double at each nesting level. */
static bool make_name(struct rf_buf *to, size_t start)
{
    struct rf_buf name = {0};
    if (to->failed || to->size - start > 1u << 20) {
        return false;
    }
    if (to->data[start] != '"') {
        rf_json_string(&name, rf_slice(to->data + start, to->size - start));
        to->size = start;
        rf_buf_append_slice(to, rf_buf_slice(&name));
        to->failed = to->failed || name.failed;
        rf_buf_fini(&name);
    }
    rf_buf_append_str(to, ":");
    return true;
}

/* @param outer the byte that closes the enclosing collection
 * NOLINTNEXTLINE(misc-no-recursion): at most RF_JSON_NESTING_MAX deep. */
static bool put_literal(struct rf_scan *scan, struct dialect dialect, uint32_t depth, uint8_t outer,
                        struct rf_buf *to)
{
    if (rf_scan_take(scan, '\'')) {
        return put_quoted(scan, to);
    }
    uint8_t close = take_byte(scan, '[')   ? ']'
                    : take_byte(scan, '(') ? ')'
                    : take_byte(scan, '{') ? '}'
                                           : 0;
    if (close == 0) {
        return put_word(scan, dialect, outer, to);
    }
    size_t open = to->size;
    bool   is_map = close == '}', good = depth < RF_JSON_NESTING_MAX;
    rf_buf_append_str(to, "[");
    for (bool is_first = true; good && !rf_scan_take(scan, close); is_first = false) {
        rf_buf_append_str(to, is_first ? "" : ",");
        size_t start = to->size;
        good = (is_first || rf_scan_take(scan, ',')) &&
               put_literal(scan, dialect, depth + 1, close, to);
        bool has_value = rf_scan_take(scan, ':');
        is_map = is_map && (has_value || !is_first); /* braces without values are a set */
        good = good && has_value == is_map &&
               (!is_map || (make_name(to, start) && put_literal(scan, dialect, depth + 1, 0, to)));
    }
    rf_buf_append_str(to, is_map ? "}" : "]");
    if (is_map && !to->failed) {
        to->data[open] = '{';
    }
    return good;
}

bool rf_cell_literal(struct rf_slice text, bool is_cql, const char *null, struct rf_buf *to)
{
    struct rf_scan scan = rf_scan_of(text);
    if (rf_reader_type(text) != RF_JSON_NONE) {
        rf_plain_append(text, to);
        return true;
    }
    bool may_be = rf_spelling_is(text, "true") || rf_spelling_is(text, "false") ||
                  (text.size != 0 && strchr("[({", text.data[0]) != NULL);
    return may_be && put_literal(&scan, (struct dialect){is_cql, null}, 0, 0, to) &&
           scan.at == scan.end;
}

/* ---- Escapes ---- */

size_t rf_cell_control(struct rf_slice text, struct rf_buf *to)
{
    uint8_t letter = text.size == 0 ? 0 : text.data[0], code = 0;
    if (letter == 'n' || letter == 'r' || letter == 't') {
        rf_buf_append_str(to, letter == 'n' ? "\n" : letter == 'r' ? "\r" : "\t");
        return 1;
    }
    if (letter != 'x' || text.size < 3 || !rf_hex_read((const char *)text.data + 1, 1, &code) ||
        (code >= ' ' && code < 0x7f) || code > 0xa0) {
        return 0;
    }
    rf_buf_append_str(to, code >= 0x80 ? "\xc2" : "");
    rf_buf_append(to, &code, 1);
    return 3;
}

bool rf_cell_unescape(struct rf_buf *cell)
{
    struct rf_buf  text = {0};
    struct rf_scan scan = rf_scan_of(rf_buf_slice(cell));
    bool           good = true;
    while (good && scan.at < scan.end) {
        uint8_t byte = *scan.at++;
        if (byte != '\\' || take_byte(&scan, '\\')) {
            rf_buf_append(&text, &byte, 1);
        } else {
            size_t size = rf_cell_control(rf_slice(scan.at, (size_t)(scan.end - scan.at)), &text);
            scan.at += size;
            good = size != 0;
        }
    }
    text.failed = text.failed || cell->failed;
    rf_buf_fini(good ? cell : &text);
    if (good) {
        *cell = text;
    }
    return good;
}
