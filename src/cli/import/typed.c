#include "cli/import/typed.h"

#include <stdio.h>

#include "cli/import/cells.h"
#include "cli/items/plain.h"
#include "cli/items/reader.h"
#include "http/base64.h"
#include "http/json.h"

/* Returns the text between the quotes of a JSON string, or an empty slice for any other type. */
static struct rf_slice content_of(struct rf_slice value)
{
    return value.size >= 2 && value.data[0] == '"' ? rf_slice(value.data + 1, value.size - 2)
                                                   : rf_slice(NULL, 0);
}

/* Returns the value of an object's only member, or an empty slice unless it has exactly one member. */
static struct rf_slice only_member(struct rf_json json, struct rf_json_quoted *name)
{
    struct rf_json_quoted second;
    if (!rf_json_read_object(&json) || !rf_json_next_member(&json, name)) {
        return rf_slice(NULL, 0);
    }
    struct rf_slice value = rf_reader_value(&json);
    return rf_json_next_member(&json, &second) ? rf_slice(NULL, 0) : value;
}

/* Converts the next value and appends it. Returns false if it is malformed. */
typedef bool put_fn(struct rf_json *json, struct rf_buf *to);

static bool put_members(struct rf_json *json, put_fn *put, struct rf_buf *to)
{
    struct rf_json_quoted name = {0};
    bool                  good = rf_json_read_object(json);
    rf_buf_append_str(to, "{");
    for (const char *before = "\""; good && rf_json_next_member(json, &name); before = ",\"") {
        rf_buf_append_str(to, before);
        rf_buf_append(to, name.raw.data, name.raw.size);
        rf_buf_append_str(to, "\":");
        good = put(json, to);
    }
    rf_buf_append_str(to, "}");
    return good;
}

static bool put_elements(struct rf_json *json, put_fn *put, struct rf_buf *to)
{
    bool good = rf_json_read_array(json);
    rf_buf_append_str(to, "[");
    for (const char *before = ""; good && rf_json_next_element(json); before = ",") {
        rf_buf_append_str(to, before);
        good = put(json, to);
    }
    rf_buf_append_str(to, "]");
    return good;
}

static bool put_same(struct rf_json *json, struct rf_buf *to)
{
    rf_buf_append_slice(to, rf_reader_value(json));
    return true;
}

/* ---- DynamoDB ---- */

static bool put_string(struct rf_json *json, struct rf_buf *to)
{
    return rf_json_peek(json) == RF_JSON_STRING && put_same(json, to);
}

static bool put_number(struct rf_json *json, struct rf_buf *to)
{
    return rf_cell_number(content_of(rf_reader_value(json)), to);
}

static bool put_attribute(struct rf_json *json, struct rf_buf *to)
{
    struct rf_json_quoted type = {0};
    bool                  good = false;
    if (!rf_json_read_object(json) || !rf_json_next_member(json, &type)) {
        return false;
    }
    if (rf_json_equals(type, "S") || rf_json_equals(type, "B")) {
        good = put_string(json, to);
    } else if (rf_json_equals(type, "N")) {
        good = put_number(json, to);
    } else if (rf_json_equals(type, "BOOL")) {
        good = rf_json_peek(json) == RF_JSON_BOOL && put_same(json, to);
    } else if (rf_json_equals(type, "NULL")) {
        good = rf_json_peek(json) == RF_JSON_BOOL;
        rf_buf_append_str(to, "null");
    } else if (rf_json_equals(type, "M")) {
        good = put_members(json, put_attribute, to);
    } else if (rf_json_equals(type, "L")) {
        good = put_elements(json, put_attribute, to);
    } else if (rf_json_equals(type, "SS") || rf_json_equals(type, "BS")) {
        good = put_elements(json, put_string, to);
    } else if (rf_json_equals(type, "NS")) {
        good = put_elements(json, put_number, to);
    }
    return good && !rf_json_next_member(json, &type);
}

/* Parses WriteTimestampMicros, which exports write as {"N":"5"}, and Amazon's guide also shows as "5". */
static bool take_write_time(struct rf_slice value, uint64_t *ret_us)
{
    value = value.data[0] == '{' ? rf_plain_member(value, "N", NULL) : value;
    return rf_slice_number(content_of(value).size != 0 ? content_of(value) : value, ret_us) &&
           *ret_us != 0;
}

bool rf_typed_dynamodb(struct rf_slice record, struct rf_buf *to,
                       struct rf_dynamodb_record *ret_record, char ret_why[RF_IMPORT_WHY])
{
    struct rf_json_quoted name = {0};
    struct rf_slice       item = only_member(rf_reader_of(record), &name);
    struct rf_slice       keys = {0};
    uint64_t              written_us = 0;
    bool                  is_deleted = false;
    if (item.size == 0 || !rf_json_equals(name, "Item")) {
        struct rf_slice written = rf_plain_find(record, "/Metadata/WriteTimestampMicros", NULL);
        if (written.size != 0 && !take_write_time(written, &written_us)) {
            snprintf(ret_why, RF_IMPORT_WHY, "WriteTimestampMicros must be a positive integer");
            return false;
        }
        item = record;
        if (written.size != 0) {
            struct rf_slice image = rf_plain_member(record, "NewImage", NULL);
            keys = rf_plain_member(record, "Keys", NULL);
            is_deleted = image.size == 0;
            item = is_deleted ? keys : image;
        }
    }
    struct rf_json json = rf_reader_of(item);
    if (put_members(&json, put_attribute, to)) {
        *ret_record = (struct rf_dynamodb_record){item, keys, written_us, is_deleted};
        return true;
    }
    size_t shown = json.at < 60 ? json.at : 60;
    snprintf(
        ret_why, RF_IMPORT_WHY,
        "expected an attribute of DynamoDB, such as {\"S\":\"text\"} or {\"N\":\"5\"}, at the end of '%.*s'%s",
        (int)shown, shown == 0 ? "" : (const char *)item.data + json.at - shown,
        rf_plain_member(record, "Items", NULL).size != 0
            ? "; pass the response of a scan through jq '.Items[]'"
            : "");
    return false;
}

/* ---- MongoDB. A function that returns false has appended nothing. ---- */

static bool put_text(struct rf_slice value, struct rf_buf *to)
{
    struct rf_json json = rf_reader_of(value);
    return put_string(&json, to);
}

/* Parses the milliseconds of a $date. Even the relaxed format uses them for dates before 1970, and old versions write them as a bare number. */
static bool take_milliseconds(struct rf_slice value, int64_t *ret_ms)
{
    struct rf_json json = rf_reader_of(
        value.data[0] == '{' ? content_of(rf_plain_member(value, "$numberLong", NULL)) : value);
    return rf_json_read_integer(&json, ret_ms) && rf_json_end(&json);
}

static bool put_date(struct rf_slice value, bool is_key, struct rf_buf *to)
{
    struct rf_cell_time time;
    int64_t             ms = 0;
    if (is_key && rf_cell_time(content_of(value), &time) && time.ns % 1000000 == 0) {
        ms = time.seconds * 1000 + time.ns / 1000000;
    } else if (!take_milliseconds(value, &ms)) {
        return put_text(value, to);
    }
    size_t   start = to->size;
    uint32_t fraction = (uint32_t)((ms % 1000 + 1000) % 1000);
    rf_buf_append_str(to, "\"");
    bool good = rf_cell_put_time(ms / 1000 - (ms % 1000 < 0), fraction,
                                 is_key || fraction != 0 ? 3 : 0, to);
    rf_buf_append_str(to, "\"");
    to->size = good ? to->size : start;
    return good;
}

/* Converts a MongoDB $binary. Subtype 4 is a UUID, which is written in its usual hexadecimal form. */
static bool put_binary(struct rf_slice value, struct rf_buf *to)
{
    struct rf_slice base64 = rf_plain_member(value, "base64", NULL);
    struct rf_slice subtype = content_of(rf_plain_member(value, "subType", NULL));
    uint8_t         bytes[18];
    size_t          size = 0;
    if (!(rf_slice_is(subtype, "04") || rf_slice_is(subtype, "4")) ||
        content_of(base64).size != 24 ||
        !rf_ok(rf_base64_decode(content_of(base64), bytes, &size)) || size != 16) {
        return put_text(base64, to);
    }
    rf_buf_append_str(to, "\"");
    for (size_t i = 0; i < size; i++) {
        rf_buf_printf(to, "%s%02x", i == 4 || i == 6 || i == 8 || i == 10 ? "-" : "", bytes[i]);
    }
    rf_buf_append_str(to, "\"");
    return true;
}

static bool put_wrapped(struct rf_json_quoted type, struct rf_slice value, bool is_key,
                        struct rf_buf *to)
{
    if (rf_json_equals(type, "$oid") || rf_json_equals(type, "$symbol") ||
        rf_json_equals(type, "$uuid")) {
        return put_text(value, to);
    }
    if (rf_json_equals(type, "$numberInt") || rf_json_equals(type, "$numberLong") ||
        rf_json_equals(type, "$numberDouble") || rf_json_equals(type, "$numberDecimal")) {
        return rf_cell_is_not_finite(content_of(value)) ? put_text(value, to)
                                                        : rf_cell_number(content_of(value), to);
    }
    if (rf_json_equals(type, "$undefined")) {
        rf_buf_append_str(to, "null");
        return true;
    }
    return rf_json_equals(type, "$date") ? put_date(value, is_key, to)
                                         : rf_json_equals(type, "$binary") && put_binary(value, to);
}

/* @param put converts the members and elements of the value */
static bool put_mongodb(struct rf_json *json, bool is_key, put_fn *put, struct rf_buf *to)
{
    struct rf_json_quoted type = {0};
    if (rf_json_peek(json) != RF_JSON_OBJECT) {
        return rf_json_peek(json) == RF_JSON_ARRAY ? put_elements(json, put, to)
                                                   : put_same(json, to);
    }
    /* only_member gets a copy of the reader. The original reader later skips whatever stays unread. */
    struct rf_slice value = only_member(*json, &type);
    return (value.size != 0 && put_wrapped(type, value, is_key, to)) || put_members(json, put, to);
}

static bool put_extended(struct rf_json *json, struct rf_buf *to)
{
    return put_mongodb(json, false, put_extended, to);
}

static bool put_extended_key(struct rf_json *json, struct rf_buf *to)
{
    return put_mongodb(json, true, put_extended_key, to);
}

void rf_typed_mongodb(struct rf_slice document, struct rf_buf *to)
{
    struct rf_json json = rf_reader_of(document);
    (void)put_members(&json, put_extended, to);
}

void rf_typed_mongodb_key(struct rf_slice value, struct rf_buf *to)
{
    struct rf_json json = rf_reader_of(value);
    (void)put_extended_key(&json, to);
}
