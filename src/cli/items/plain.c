#include "cli/items/plain.h"

#include <stdio.h>

#include "cli/items/reader.h"
#include "http/base64.h"
#include "http/json.h"

/* Nesting limit of a value printed as JSON. It is low enough that rf_scan_value can still parse a list of siblings with such values. */
#define READABLE_NESTING 12u

bool rf_plain_pass(struct rf_scan *scan)
{
    struct rf_bytes value;
    rf_scan_blanks(scan);
    if (scan->at == scan->end || *scan->at == '"') {
        return rf_scan_value(scan);
    }
    struct rf_json json = rf_reader_of(rf_slice(scan->at, (size_t)(scan->end - scan->at)));
    bool           is_valid = rf_json_read_value(&json, &value);
    scan->at += is_valid ? value.size : 0;
    return is_valid;
}

const char *rf_plain_text(struct rf_slice string, struct rf_buf *content)
{
    struct rf_json        json = rf_reader_of(string);
    struct rf_json_quoted quoted;
    json.takes_halves = false; /* UTF-8 cannot encode unpaired surrogates */
    if (!rf_json_read_string(&json, &quoted)) {
        return json.error;
    }
    uint8_t *to = rf_buf_reserve(content, quoted.size);
    content->size += to != NULL ? rf_json_decode(quoted, to).size : 0;
    return NULL;
}

static bool has_line_end(struct rf_slice text)
{
    return memchr(text.data, '\n', text.size) != NULL || memchr(text.data, '\r', text.size) != NULL;
}

void rf_plain_append(struct rf_slice value, struct rf_buf *to)
{
    struct rf_scan  scan = rf_scan_of(value);
    struct rf_slice string;
    if (!has_line_end(value)) {
        rf_buf_append_slice(to, value);
        return;
    }
    for (rf_scan_blanks(&scan); scan.at < scan.end; rf_scan_blanks(&scan)) {
        const uint8_t *start = scan.at;
        if (!rf_scan_string(&scan, &string)) {
            scan.at = start + 1;
        }
        rf_buf_append(to, start, (size_t)(scan.at - start));
    }
}

/* ---- Parts of a document ---- */

struct rf_slice rf_plain_member(struct rf_slice object, const char *name, bool *is_twice)
{
    struct rf_json        json = rf_reader_of(object);
    struct rf_json_quoted member = {0};
    struct rf_slice       found = rf_slice(NULL, 0);
    for (rf_json_read_object(&json); rf_json_next_member(&json, &member);) {
        if (rf_json_equals(member, name)) {
            if (found.size != 0 && is_twice != NULL) {
                *is_twice = true;
            }
            found = rf_reader_value(&json);
        }
    }
    return found;
}

static struct rf_slice child_of(struct rf_slice parent, const char *name, bool *is_twice)
{
    struct rf_json  json = rf_reader_of(parent);
    struct rf_slice found = rf_slice(NULL, 0);
    uint64_t        index = 0;
    if (!rf_json_read_array(&json)) {
        return rf_plain_member(parent, name, is_twice);
    }
    bool is_index = rf_slice_number(rf_slice_str(name), &index);
    for (uint64_t i = 0; rf_json_next_element(&json); i++) {
        if (is_index ? i == index : strcmp(name, "-") == 0) {
            found = rf_reader_value(&json);
        }
    }
    return found;
}

struct rf_slice rf_plain_find(struct rf_slice document, const char *pointer, bool *is_twice)
{
    struct rf_buf name = {0};
    while (*pointer == '/' && document.size != 0) {
        rf_buf_clear(&name);
        for (pointer++; *pointer != 0 && *pointer != '/'; pointer++) {
            bool is_escape = pointer[0] == '~' && pointer[1] != 0;
            rf_buf_append(&name, !is_escape ? pointer : *++pointer == '0' ? "~" : "/", 1);
        }
        rf_buf_append(&name, "", 1);
        document =
            name.failed ? rf_slice(NULL, 0) : child_of(document, (const char *)name.data, is_twice);
    }
    rf_buf_fini(&name);
    return document;
}

/* ---- Export ---- */

/* True if the bytes can be exported as plain JSON in the member `value`, and imported unchanged. A string there would mean
 * base64, and null would mean no value. An import also drops line ends and surrounding white space. */
static bool can_stand_as_json(struct rf_slice value)
{
    struct rf_json    json = rf_reader_of(value);
    struct rf_bytes   whole = {0};
    enum rf_json_type type = rf_json_peek(&json);
    json.max_nesting = READABLE_NESTING;
    json.takes_halves = false; /* other parsers would reject a line with an unpaired surrogate */
    return type != RF_JSON_STRING && type != RF_JSON_NULL && rf_json_read_value(&json, &whole) &&
           whole.size == value.size && !has_line_end(value);
}

/* True for valid UTF-8 without unusual control characters. Validity alone is not enough, because binary data such as 00 01 is UTF-8 too. */
static bool is_text(struct rf_slice value)
{
    for (size_t at = 0; at < value.size; at++) {
        uint8_t c = value.data[at];
        if (c < ' ' && c != '\t' && c != '\n' && c != '\r') {
            return false;
        }
    }
    return rf_utf8_valid(value);
}

/* Appends a value in its most readable form: JSON, text or base64.
 * @param string the value's base64, with its quotes */
static void put_value(struct rf_slice string, struct rf_buf *to)
{
    struct rf_buf bytes = {0};
    uint8_t      *room = rf_buf_reserve(&bytes, string.size);
    bool          is_decoded =
        room != NULL && string.size >= 2 &&
        rf_ok(rf_base64_decode(rf_slice(string.data + 1, string.size - 2), room, &bytes.size));
    struct rf_slice value = rf_buf_slice(&bytes);
    if (is_decoded && can_stand_as_json(value)) {
        rf_buf_append_str(to, "\"value\":");
        rf_buf_append_slice(to, value);
    } else if (is_decoded && is_text(value)) {
        rf_buf_append_str(to, "\"text\":");
        rf_json_string(to, value);
    } else {
        rf_buf_append_str(to, "\"value\":");
        rf_buf_append_slice(to, string);
    }
    rf_buf_fini(&bytes);
}

/* Copies an item, and makes its values readable. In a node's output, "value" followed by a
 * colon occurs only for the values of an item and its siblings. */
static bool make_readable(struct rf_slice item, struct rf_buf *to)
{
    struct rf_scan  scan = rf_scan_of(item);
    struct rf_slice string;
    while (scan.at < scan.end) {
        const uint8_t *start = scan.at;
        if (*start != '"') {
            rf_buf_append(to, scan.at++, 1);
        } else if (!rf_scan_string(&scan, &string)) {
            return false;
        } else if (rf_slice_is(string, "value") && rf_scan_take(&scan, ':') &&
                   rf_scan_string(&scan, &string)) {
            put_value(rf_slice(string.data - 1, string.size + 2), to);
        } else {
            rf_buf_append(to, start, (size_t)(scan.at - start));
        }
    }
    return !to->failed;
}

size_t rf_plain_print(struct rf_slice item, bool readable)
{
    struct rf_buf made = {0};
    if (readable && make_readable(item, &made) && made.data != NULL) {
        item = rf_buf_slice(&made);
    }
    fwrite(item.data, 1, item.size, stdout);
    putchar('\n');
    rf_buf_fini(&made);
    return item.size + 1;
}
