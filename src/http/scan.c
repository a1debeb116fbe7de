#include "http/scan.h"

#include "base/assert.h"
#include "http/json.h"

#define DEPTH_MAX 16u

static bool is_blank(uint8_t c)
{
    return c <= ' ' && (c == ' ' || c == '\t' || c == '\n' || c == '\r');
}

/* Does the character end a number, or a word such as true? */
static bool ends_word(uint8_t c)
{
    return c == ',' || c == ']' || c == '}' || c == 0 || is_blank(c);
}

void rf_scan_blanks(struct rf_scan *scan)
{
    while (scan->at < scan->end && is_blank(*scan->at)) {
        scan->at++;
    }
}

bool rf_scan_take(struct rf_scan *scan, uint8_t wanted)
{
    if (scan->at < scan->end && is_blank(*scan->at)) {
        rf_scan_blanks(scan);
    }
    bool found = scan->at < scan->end && *scan->at == wanted;
    if (found) { /* an empty text may be NULL, to which C lets nobody add even 0 */
        scan->at++;
    }
    return found;
}

bool rf_scan_string(struct rf_scan *scan, struct rf_slice *ret_text)
{
    if (!rf_scan_take(scan, '"')) {
        return false;
    }
    const uint8_t *start = scan->at;
    scan->at += rf_json_plain(start, (size_t)(scan->end - start));
    while (scan->at < scan->end && *scan->at != '"') {
        scan->at += *scan->at == '\\' ? 2 : 1;
    }
    if (scan->at >= scan->end) {
        return false;
    }
    *ret_text = rf_slice(start, (size_t)(scan->at - start));
    scan->at++;
    return true;
}

/* Passes an object or a list with all that is in it. */
static bool skip_nested(struct rf_scan *scan)
{
    uint32_t        depth = 0;
    struct rf_slice text;
    do {
        if (scan->at == scan->end) {
            return false;
        }
        uint8_t c = *scan->at;
        if (c == '"') {
            if (!rf_scan_string(scan, &text)) {
                return false;
            }
            continue;
        }
        if ((c == '{' || c == '[') && ++depth > DEPTH_MAX) {
            return false;
        }
        depth -= c == '}' || c == ']';
        scan->at++;
    } while (depth != 0);
    return true;
}

bool rf_scan_value(struct rf_scan *scan)
{
    struct rf_slice text;
    rf_scan_blanks(scan);
    if (scan->at == scan->end) {
        return false;
    }
    if (*scan->at == '"') {
        return rf_scan_string(scan, &text);
    }
    if (*scan->at == '{' || *scan->at == '[') {
        return skip_nested(scan);
    }
    const uint8_t *start = scan->at;
    while (scan->at < scan->end && !ends_word(*scan->at)) {
        scan->at++;
    }
    return scan->at != start;
}

bool rf_scan_members(struct rf_slice object, const char *const *names, uint32_t n,
                     struct rf_slice *values)
{
    struct rf_scan  scan = rf_scan_of(object);
    struct rf_slice name;
    rf_assert(n >= 1 && values != NULL);
    if (!rf_scan_take(&scan, '{')) {
        return false;
    }
    do {
        if (!rf_scan_string(&scan, &name) || !rf_scan_take(&scan, ':')) {
            return false;
        }
        rf_scan_blanks(&scan);
        const uint8_t *start = scan.at;
        if (!rf_scan_value(&scan)) {
            return false;
        }
        for (uint32_t i = 0; i < n; i++) {
            if (name.data[0] == (uint8_t)names[i][0] && rf_slice_is(name, names[i])) {
                values[i] = rf_slice(start, (size_t)(scan.at - start));
            }
        }
    } while (rf_scan_take(&scan, ','));
    bool closed = rf_scan_take(&scan, '}');
    rf_scan_blanks(&scan);
    return closed && scan.at == scan.end;
}

bool rf_scan_element(struct rf_scan *list, struct rf_slice *ret_element)
{
    rf_assert(list->start <= list->at);
    if (!rf_scan_take(list, list->at == list->start ? '[' : ',')) {
        return false;
    }
    rf_scan_blanks(list);
    const uint8_t *start = list->at;
    if (!rf_scan_value(list)) {
        return false;
    }
    rf_assert(start < list->at && list->at <= list->end);
    *ret_element = rf_slice(start, (size_t)(list->at - start));
    return true;
}
