#include "server/api/item_request.h"

#include <jansson.h>
#include <stdio.h>

#include "base/assert.h"
#include "config/spelling.h"
#include "config/tree.h"
#include "http/base64.h"
#include "http/request.h"
#include "http/json.h"

#define WAIT_MAX_MS 999000
#define KEY_TEXT_MAX (RF_KEY_MAX * 3 / 2) /* characters of a key as base64, with line breaks */

/* A value as it was written: JSON keeps "1" and 1 apart, a query cannot. */
struct written {
    bool            is_text, is_number;
    struct rf_slice text;
    uint64_t        number;
};

enum {
    GET = 1u << RF_CLIENT_GET,
    PUT = 1u << RF_CLIENT_PUT,
    DELETE = 1u << RF_CLIENT_DELETE,
    PATCH = 0x80
};

struct field {
    const char *name;
    uint8_t     name_size;
    uint8_t     in_query, in_body; /* of which kinds of request */
    void (*take)(struct rf_item_request *item, const struct written *value);
};

/* ---- Problems ----------------------------------------------------------------------------- */

/* A JSON pointer (RFC 6901): '~' and '/' in a name are escaped. */
static void append_pointer(struct rf_buf *errors, const char *name)
{
    char   pointer[128] = "/";
    size_t at = 1;
    for (; *name != 0 && at < sizeof(pointer) - 3; name++) {
        if (*name == '~' || *name == '/') {
            pointer[at++] = '~';
            pointer[at++] = *name == '~' ? '0' : '1';
        } else {
            pointer[at++] = *name;
        }
    }
    rf_json_string(errors, rf_slice(pointer, at));
}

void rf_item_error(struct rf_item_request *item, const char *field, const char *text)
{
    if (item->n_errors == RF_ITEM_ERRORS_MAX) {
        return;
    }
    item->n_errors++;
    rf_buf_append_str(&item->errors, item->errors.size == 0 ? "{\"pointer\":" : ",{\"pointer\":");
    append_pointer(&item->errors, field);
    rf_buf_append_str(&item->errors, ",\"detail\":");
    rf_json_string(&item->errors, rf_slice_str(text));
    rf_buf_append_str(&item->errors, "}");
}

static void fail(struct rf_item_request *item, enum rf_rc rc, const char *detail)
{
    if (item->rc == RF_OK) {
        item->rc = rc;
        snprintf(item->detail, sizeof(item->detail), "%s", detail);
    }
}

/* ---- Single fields ------------------------------------------------------------------------ */

static void take_key_bytes(struct rf_item_request *item, const char *field, struct rf_slice key)
{
    if (item->key.size != 0) {
        rf_item_error(item, field, "key and key_b64 are mutually exclusive");
    } else if (key.size == 0 || key.size > RF_KEY_MAX) {
        rf_item_error(item, field, "a key has 1 to 2048 bytes");
    } else {
        rf_buf_append_slice(&item->key, key);
        rf_assert(item->key.failed || item->key.size == key.size);
    }
}

static void take_key(struct rf_item_request *item, const struct written *value)
{
    if (!value->is_text) {
        rf_item_error(item, "key", "must be a string");
        return;
    }
    take_key_bytes(item, "key", value->text);
}

static void take_key_b64(struct rf_item_request *item, const struct written *value)
{
    uint8_t bytes[KEY_TEXT_MAX * 3 / 4];
    size_t  size = 0;
    if (!value->is_text || value->text.size > KEY_TEXT_MAX ||
        !rf_ok(rf_base64_read(value->text, bytes, &size))) {
        rf_item_error(item, "key_b64", "must be the base64 of 1 to 2048 bytes");
        return;
    }
    take_key_bytes(item, "key_b64", rf_slice(bytes, size));
}

static void take_table(struct rf_item_request *item, const struct written *value)
{
    struct rf_slice name = value->text;
    if (!value->is_text || name.size == 0 || name.size >= sizeof(item->table) ||
        memchr(name.data, 0, name.size) != NULL) {
        rf_item_error(item, "table", "a table name is a string of 1 to 63 bytes");
        return;
    }
    memcpy(item->table, name.data, name.size);
    item->table[name.size] = 0;
}

static void check_size(struct rf_item_request *item)
{
    if (item->value_size > item->max_value_bytes) {
        char text[128];
        snprintf(text, sizeof(text), "the value has %zu bytes; limits.max_value is %llu",
                 item->value_size, (unsigned long long)item->max_value_bytes);
        fail(item, RF_TOO_LARGE, text);
    }
}

static void take_value(struct rf_item_request *item, const struct written *value)
{
    if (!value->is_text) {
        rf_item_error(item, "value", "must be a string: the base64 of the bytes");
        return;
    }
    size_t size = 0;
    size_t key_size = item->key.size; /* its bytes come later */
    item->blob = rf_blob_new(key_size + value->text.size * 3 / 4);
    if (item->blob == NULL) {
        fail(item, RF_NO_MEMORY, "");
        return;
    }
    if (!rf_ok(rf_base64_read(value->text, item->blob->data + key_size, &size))) {
        rf_item_error(item, "value", "must be base64");
    }
    rf_assert(size <= item->blob->size - key_size);
    item->value_size = size;
    check_size(item);
}

void rf_item_take_raw(struct rf_item_request *item, struct rf_slice value)
{
    rf_assert(item->kind == RF_CLIENT_PUT && item->blob == NULL);
    item->raw = true;
    item->blob = rf_blob_new(item->key.size + value.size);
    if (item->blob == NULL) {
        fail(item, RF_NO_MEMORY, "");
        return;
    }
    if (value.size != 0) {
        memcpy(item->blob->data + item->key.size, value.data, value.size);
    }
    item->value_size = value.size;
    check_size(item);
}

/* In JSON a number in quotes is a mistake, so a text needs a unit. */
static void take_seconds(struct rf_item_request *item, const char *field,
                         const struct written *value, uint64_t *ret_seconds)
{
    uint64_t seconds = value->number;
    bool     good = value->is_number || (!rf_slice_number(value->text, &seconds) &&
                                         rf_spelling_seconds(value->text, &seconds));
    if (!good || seconds < 1 || seconds > RF_TTL_MAX_S) {
        rf_item_error(item, field,
                      "must be a number of seconds from 1 to 315360000, or a time such as 1h");
        return;
    }
    *ret_seconds = seconds;
}

static void take_ttl(struct rf_item_request *item, const struct written *value)
{
    take_seconds(item, "ttl", value, &item->ttl_s);
}

static void take_new_ttl(struct rf_item_request *item, const struct written *value)
{
    take_seconds(item, "new_ttl", value, &item->new_ttl_s);
}

static void take_return(struct rf_item_request *item, const struct written *value)
{
    item->returns = rf_slice_is(value->text, "old")      ? RF_RETURN_OLD
                    : rf_slice_is(value->text, "none")   ? RF_RETURN_NONE
                    : rf_slice_is(value->text, "number") ? RF_RETURN_NUMBER
                                                         : RF_RETURN_NEW;
    if (item->returns == RF_RETURN_NEW && !rf_slice_is(value->text, "new")) {
        rf_item_error(item, "return", "must be 'new', 'old', 'none' or 'number'");
    }
}

static void take_quorum(struct rf_item_request *item, const char *field,
                        const struct written *value)
{
    if (!value->is_number || value->number < 1 || value->number > RF_COPIES_MAX) {
        rf_item_error(item, field, "must be a number from 1 to the table's n");
        return;
    }
    item->quorum = (uint8_t)value->number;
}

static void take_w(struct rf_item_request *item, const struct written *value)
{
    take_quorum(item, "w", value);
}

static void take_r(struct rf_item_request *item, const struct written *value)
{
    take_quorum(item, "r", value);
}

static void take_consistency(struct rf_item_request *item, const struct written *value)
{
    item->strong = rf_slice_is(value->text, "strong");
    if (!item->strong && !rf_slice_is(value->text, "eventual")) {
        rf_item_error(item, "consistency", "must be 'eventual' or 'strong'");
    }
}

static void take_timestamp(struct rf_item_request *item, const struct written *value)
{
    if (!value->is_number || value->number == 0 || value->number >= UINT64_C(1) << 48) {
        rf_item_error(item, "timestamp", "must be a number of milliseconds since the epoch");
        return;
    }
    item->timestamp_ms = value->number;
}

static void take_explain(struct rf_item_request *item, const struct written *value)
{
    if (!rf_spelling_bool(value->text, &item->explain)) {
        rf_item_error(item, "explain", "must be true or false");
    }
}

static void take_wait(struct rf_item_request *item, const struct written *value)
{
    int64_t ms = 0;
    if (rf_spelling_duration(value->text, &ms) != RF_SPELLING_OK || ms < 1 || ms > WAIT_MAX_MS) {
        rf_item_error(item, "wait", "must be a time from 1ms to 999s, such as 30s");
        return;
    }
    item->wait_ms = (uint64_t)ms;
}

static void take_after(struct rf_item_request *item, const struct written *value)
{
    struct rf_slice tag = value->text;
    if (tag.size > 2 &&
        memcmp(tag.data, "W/", 2) == 0) { /* a proxy that compresses makes tags weak */
        tag = rf_slice(tag.data + 2, tag.size - 2);
    }
    if (tag.size >= 2 && tag.data[0] == '"' && tag.data[tag.size - 1] == '"') {
        tag = rf_slice(tag.data + 1, tag.size - 2); /* as an ETag has it */
    }
    if (tag.size == 0 || tag.size >= sizeof(item->after)) {
        rf_item_error(item, "after", "must be the version of an earlier response, or none");
        return;
    }
    memcpy(item->after, tag.data, tag.size);
}

/* An empty context has seen nothing. A write with it replaces nothing, as one without a context. */
static void take_context(struct rf_item_request *item, const struct written *value)
{
    if (!value->is_text) {
        rf_item_error(item, "context", "must be the context from a response for this key");
    } else if (value->text.size == 0 && item->kind == RF_CLIENT_DELETE) {
        rf_item_error(item, "context",
                      "is empty, so there is nothing to remove; without a context a delete removes "
                      "all values");
    }
    rf_buf_append_slice(&item->context, value->text);
}

/* api/items/batch_request.h has read it. */
static void take_op(struct rf_item_request *item, const struct written *value)
{
    (void)item;
    (void)value;
}

#define NAME(text) text, sizeof(text) - 1
static const struct field fields[] = {
    [RF_FIELD_KEY] = {NAME("key"), GET | DELETE | PATCH, PUT | DELETE, take_key},
    [RF_FIELD_KEY_B64] = {NAME("key_b64"), GET | DELETE | PATCH, PUT | DELETE, take_key_b64},
    [RF_FIELD_TABLE] = {NAME("table"), GET | PUT | DELETE | PATCH, PUT | DELETE, take_table},
    [RF_FIELD_VALUE] = {NAME("value"), 0, PUT, take_value},
    [RF_FIELD_TTL] = {NAME("ttl"), PUT | PATCH, PUT, take_ttl},
    [RF_FIELD_W] = {NAME("w"), PUT | DELETE, PUT | DELETE, take_w},
    [RF_FIELD_R] = {NAME("r"), GET, 0, take_r},
    [RF_FIELD_CONSISTENCY] = {NAME("consistency"), GET, 0, take_consistency},
    [RF_FIELD_TIMESTAMP] = {NAME("timestamp"), DELETE, PUT | DELETE, take_timestamp},
    [RF_FIELD_CONTEXT] = {NAME("context"), PUT | DELETE, PUT | DELETE, take_context},
    [RF_FIELD_EXPLAIN] = {NAME("explain"), GET | PUT | DELETE, 0, take_explain},
    [RF_FIELD_WAIT] = {NAME("wait"), GET, 0, take_wait},
    [RF_FIELD_AFTER] = {NAME("after"), GET, 0, take_after},
    [RF_FIELD_OP] = {NAME("op"), 0, 0, take_op},
    [RF_FIELD_NEW_TTL] = {NAME("new_ttl"), PATCH, 0, take_new_ttl},
    [RF_FIELD_RETURN] = {NAME("return"), PATCH, 0, take_return},
};
#define N_FIELDS (sizeof(fields) / sizeof(fields[0]))

/* May a request of this kind have the field in this place? */
static bool is_known(const struct rf_item_request *item, const struct field *field, bool in_query)
{
    uint8_t kinds = in_query ? field->in_query : field->in_body;
    if (item->batch) {
        kinds =
            field->take == take_op ? GET | PUT | DELETE
            : field->take == take_explain || field->take == take_wait || field->take == take_after
                ? 0
                : field->in_query | field->in_body;
    }
    return (kinds & (item->update ? PATCH : 1u << item->kind)) != 0;
}

/* Names are too short for a call of the library. */
static bool is_name(const struct field *field, struct rf_slice name)
{
    if (field->name_size != name.size) {
        return false;
    }
    size_t same = 0;
    while (same < name.size && name.data[same] == (uint8_t)field->name[same]) {
        same++;
    }
    return same == name.size;
}

/* The field of that name in this place; NULL when there is none. */
static const struct field *find_field(const struct rf_item_request *item, struct rf_slice name,
                                      bool in_query)
{
    for (size_t i = 0; i < N_FIELDS; i++) {
        if (is_name(&fields[i], name) && is_known(item, &fields[i], in_query)) {
            return &fields[i];
        }
    }
    return NULL;
}

/* "unknown parameter 'y'; did you mean 'x'?" or, when nothing is near, which are known. A member is named by
 * its pointer. */
static void describe_unknown(const struct rf_item_request *item, const char *name, bool in_query,
                             char ret_text[200])
{
    const char *known[N_FIELDS];
    uint32_t    n = 0;
    for (size_t i = 0; i < N_FIELDS; i++) {
        if (is_known(item, &fields[i], in_query)) {
            known[n++] = fields[i].name;
        }
    }
    const char *meant = rf_did_you_mean(name, known, n);
    size_t      at = in_query ? (size_t)snprintf(ret_text, 200, "unknown parameter '%s'; ", name)
                              : (size_t)snprintf(ret_text, 200, "unknown member; ");
    if (in_query && find_field(item, rf_slice_str(name), false) != NULL) {
        snprintf(ret_text + at, 200 - at, "it belongs in the body");
        return;
    }
    at += (size_t)snprintf(ret_text + at, 200 - at,
                           meant != NULL ? "did you mean '%s'?" : "known are %s",
                           meant != NULL ? meant : known[0]);
    for (uint32_t i = 1; meant == NULL && i < n && at < 200; i++) {
        at += (size_t)snprintf(ret_text + at, 200 - at, ", %s", known[i]);
    }
}

/* A field of the body that is in the query, too: refused when the values differ, since either could be meant. */
static void take_again(struct rf_item_request *item, const struct field *field,
                       const struct written *value)
{
    struct rf_item_request other = {.kind = item->kind, .max_value_bytes = item->max_value_bytes};
    field->take(&other, value);
    if (other.errors.size != 0 && item->n_errors < RF_ITEM_ERRORS_MAX) {
        item->n_errors++;
        rf_buf_append_str(&item->errors, item->errors.size == 0 ? "" : ",");
        rf_buf_append_slice(&item->errors, rf_buf_slice(&other.errors));
    } else if (!rf_slice_eq(rf_buf_slice(&other.key), rf_buf_slice(&item->key)) &&
               other.key.size != 0) {
        fail(item, RF_BAD_REQUEST, "the key in the body differs from the key in the query");
    } else if (strcmp(other.table, item->table) != 0 && other.table[0] != 0) {
        fail(item, RF_BAD_REQUEST, "the table in the body differs from the table in the query");
    } else if (other.ttl_s != item->ttl_s && other.ttl_s != 0) {
        fail(item, RF_BAD_REQUEST, "the request has two different TTLs");
    } else if (other.quorum != item->quorum && other.quorum != 0) {
        fail(item, RF_BAD_REQUEST, "w in the body differs from w in the query");
    } else if (!rf_slice_eq(rf_buf_slice(&other.context), rf_buf_slice(&item->context)) &&
               other.context.size != 0) {
        fail(item, RF_BAD_REQUEST, "the request has two different contexts");
    } else if (other.timestamp_ms != item->timestamp_ms && other.timestamp_ms != 0) {
        fail(item, RF_BAD_REQUEST,
             "the timestamp in the body differs from the timestamp in the query");
    }
    rf_item_fini(&other);
}

static void take_field(struct rf_item_request *item, const struct field *field,
                       const struct written *value)
{
    uint32_t bit = 1u << (field - fields);
    rf_assert(field >= fields && field < fields + N_FIELDS);
    if ((item->from_query & bit) != 0) {
        take_again(item, field, value);
        return;
    }
    if ((item->given & bit) != 0) {
        rf_item_error(item, field->name, "is given twice");
        return;
    }
    item->given |= bit;
    field->take(item, value);
}

bool rf_item_given(const struct rf_item_request *item, enum rf_item_field field)
{
    return (item->given >> field & 1) != 0;
}

/* ---- The query ---------------------------------------------------------------------------- */

void rf_item_take(struct rf_item_request *item, enum rf_item_field field, struct rf_slice text)
{
    struct written      value = {.is_text = true, .text = text};
    const struct field *known = &fields[field];
    if (is_known(item, known, true) ||
        is_known(item, known, false)) { /* a read ignores what is for writes */
        value.is_number = rf_slice_number(text, &value.number);
        take_field(item, known, &value);
        item->from_query = item->given;
    }
}

static void take_parameter(struct rf_item_request *item, const struct rf_buf *name,
                           const struct rf_buf *text)
{
    char           label[64];
    struct written value = {.is_text = true, .text = rf_buf_slice(text)};
    size_t         n = name->size < sizeof(label) ? name->size : sizeof(label) - 1;
    if (n != 0) {
        memcpy(label, name->data, n);
    }
    label[n] = 0;
    const struct field *field = find_field(item, rf_buf_slice(name), true);
    if (field == NULL) {
        char detail[200];
        describe_unknown(item, label, true, detail);
        fail(item, RF_BAD_QUERY, detail);
        return;
    }
    value.is_number = rf_slice_number(value.text, &value.number);
    take_field(item, field, &value);
}

static void parse_query(struct rf_item_request *item, struct rf_slice query)
{
    struct rf_buf name = {0};
    struct rf_buf value = {0};
    enum rf_rc    rc = RF_OK;
    while (item->rc == RF_OK && (rc = rf_http_query_next(&query, &name, &value).rc) == RF_OK) {
        take_parameter(item, &name, &value);
    }
    if (rc != RF_OK && rc != RF_NOT_FOUND) {
        fail(item, rc, "");
    }
    rf_buf_fini(&name);
    rf_buf_fini(&value);
}

/* ---- The body ----------------------------------------------------------------------------- */

/* Checks depth and number of members before the JSON library parses the body, because the library recurses and needs
 * more than a hundred bytes per member. Ignores the content of strings. Returns NULL or the problem. */
static const char *bad_shape(struct rf_slice body)
{
    uint32_t depth = 0;
    uint32_t commas = 0;
    bool     text = false;
    for (size_t i = 0; i < body.size; i++) {
        uint8_t c = body.data[i];
        if (text) {
            i += c == '\\';
            text = c != '"';
        } else if (c == '"') {
            text = true;
        } else if ((c == '{' || c == '[') && ++depth > RF_JSON_DEPTH_MAX) {
            return "nested deeper than 16 levels";
        } else if (c == ',' && ++commas > RF_JSON_COMMAS_MAX) {
            return "more than 100 members or items";
        } else if ((c == '}' || c == ']') && depth > 0) {
            depth--;
        }
    }
    return NULL;
}

/* A whole number, not below zero. 60.0 and 6e1 are 60 (RFC 8259 has one kind of number); above 2^53 a number with a
 * point is not exact, and refused. */
static bool take_whole(const json_t *json, uint64_t *ret_number)
{
    if (json_is_integer(json) && json_integer_value(json) >= 0) {
        *ret_number = (uint64_t)json_integer_value(json);
        return true;
    }
    double number = json_is_real(json) ? json_real_value(json) : -1;
    if (!(number >= 0 && number <= 9007199254740992.0) || number != (double)(uint64_t)number) {
        return false;
    }
    *ret_number = (uint64_t)number;
    return true;
}

static void take_member(struct rf_item_request *item, const char *name, const json_t *json)
{
    struct written      value = {.is_text = json_is_string(json)};
    const struct field *field = find_field(item, rf_slice_str(name), false);
    if (field == NULL) {
        char text[200];
        describe_unknown(item, name, false, text);
        rf_item_error(item, name, text);
        return;
    }
    if (json_is_null(json) && field->take != take_value) {
        return; /* the same as absent */
    }
    if (value.is_text) {
        value.text = rf_slice(json_string_value(json), json_string_length(json));
    }
    value.is_number = take_whole(json, &value.number);
    take_field(item, field, &value);
}

/* What nearly every client sends: one flat object of known members, plain ASCII strings without
 * escapes, small whole numbers. Such a body is read here in 0.2 µs where the library takes 2 µs.
 * Everything else goes to the library, which alone decides what is an error (fuzz_item.c proves
 * that both come to the same result). */
struct scan {
    const uint8_t      *at, *end;
    uint32_t            n;
    const struct field *fields[N_FIELDS];
    struct written      values[N_FIELDS];
};

static inline bool scan_char(struct scan *scan, uint8_t wanted)
{
    if (scan->at < scan->end && *scan->at == wanted) {
        scan->at++;
        return true;
    }
    while (scan->at < scan->end &&
           (*scan->at == ' ' || *scan->at == '\t' || *scan->at == '\n' || *scan->at == '\r')) {
        scan->at++;
    }
    bool found = scan->at < scan->end && *scan->at == wanted;
    scan->at += found;
    return found;
}

static bool scan_string(struct scan *scan, struct rf_slice *ret_text)
{
    if (!scan_char(scan, '"')) {
        return false;
    }
    const uint8_t *start = scan->at;
    scan->at += rf_json_plain(start, (size_t)(scan->end - start));
    *ret_text = rf_slice(start, (size_t)(scan->at - start));
    bool ends = scan->at < scan->end && *scan->at == '"';
    scan->at += ends;
    return ends;
}

/* Up to 15 digits, none of them a leading zero. */
static bool scan_number(struct scan *scan, uint64_t *ret_number)
{
    const uint8_t *start = scan->at;
    uint64_t       number = 0;
    for (; scan->at < scan->end && *scan->at >= '0' && *scan->at <= '9'; scan->at++) {
        number = number * 10 + (uint64_t)(*scan->at - '0');
        if (scan->at - start == 15) {
            return false;
        }
    }
    *ret_number = number;
    size_t size = (size_t)(scan->at - start);
    bool   ends = scan->at < scan->end && *scan->at != '.' && *scan->at != 'e' && *scan->at != 'E';
    return size != 0 && (size == 1 || *start != '0') && ends;
}

static bool scan_member(struct scan *scan, const struct rf_item_request *item)
{
    struct rf_slice name;
    if (!scan_string(scan, &name) || !scan_char(scan, ':') || scan->n == N_FIELDS) {
        return false;
    }
    const struct field *field = find_field(item, name, false);
    struct written     *value = &scan->values[scan->n];
    *value = (struct written){0};
    for (uint32_t i = 0; i < scan->n; i++) {
        if (scan->fields[i] == field) {
            return false;
        }
    }
    value->is_text = scan_string(scan, &value->text);
    value->is_number = !value->is_text && scan_number(scan, &value->number);
    scan->fields[scan->n++] = field;
    return field != NULL && (value->is_text || value->is_number);
}

/* Takes the value last: its blob has room for the key, whose size must be known. False, with the item untouched, when the body is
 * not as simple as that. */
static bool scan_body(struct rf_item_request *item, struct rf_slice body)
{
    struct scan scan; /* to clear its lists would cost every request */
    scan.at = body.data;
    scan.end = body.data + body.size;
    scan.n = 0;
    if (body.size == 0 || item->library_only || !scan_char(&scan, '{')) {
        return false;
    }
    do {
        if (!scan_member(&scan, item)) {
            return false;
        }
    } while (scan_char(&scan, ','));
    bool closed = scan_char(&scan, '}');
    bool more = scan_char(&scan, 0); /* passes over what blanks follow */
    if (!closed || more || scan.at != scan.end) {
        return false;
    }
    const struct written *bytes = NULL;
    for (uint32_t i = 0; i < scan.n; i++) {
        if (scan.fields[i]->take == take_value) {
            bytes = &scan.values[i];
        } else {
            take_field(item, scan.fields[i], &scan.values[i]);
        }
    }
    if (bytes != NULL) {
        take_field(item, &fields[RF_FIELD_VALUE], bytes);
    }
    return true;
}

static void need_value(struct rf_item_request *item)
{
    if (item->kind == RF_CLIENT_PUT && !rf_item_given(item, RF_FIELD_VALUE)) {
        rf_item_error(item, "value", "is missing (base64 of the bytes; \"\" for none)");
    }
}

static void parse_body(struct rf_item_request *item, struct rf_slice body)
{
    json_error_t error;
    if (scan_body(item, body)) {
        need_value(item);
        return;
    }
    const char *shape = bad_shape(body);
    if (shape != NULL) {
        fail(item, RF_BAD_JSON, shape);
        return;
    }
    json_t *root = json_loadb(body.size == 0 ? "" : (const char *)body.data, body.size,
                              JSON_REJECT_DUPLICATES | JSON_ALLOW_NUL, &error);
    if (root == NULL) {
        char detail[256];
        snprintf(detail, sizeof(detail), "%.160s at byte %d", error.text, error.position);
        fail(item, RF_BAD_JSON, detail);
        return;
    }
    if (!json_is_object(root)) {
        fail(item, RF_BAD_JSON, "the body must be a JSON object");
    } else {
        const char   *name = NULL;
        const json_t *member = NULL;
        const json_t *value = json_object_get(root, "value");
        json_object_foreach (root, name, member) {
            if (member != value) {
                take_member(item, name, member);
            }
        }
        if (value != NULL) {
            take_member(item, "value", value);
        }
        need_value(item);
    }
    json_decref(root);
}

/* ---- The whole request -------------------------------------------------------------------- */

void rf_item_parse(struct rf_item_request *item, struct rf_slice query, struct rf_slice body)
{
    if (query.size != 0) {
        parse_query(item, query);
    }
    item->from_query = item->given;
    bool has_body = item->batch || item->kind == RF_CLIENT_PUT ||
                    (item->kind == RF_CLIENT_DELETE && body.size != 0);
    if (has_body && !item->raw && item->rc == RF_OK) {
        parse_body(item, body);
    }
    if (item->rc == RF_OK && !rf_item_given(item, RF_FIELD_KEY) &&
        !rf_item_given(item, RF_FIELD_KEY_B64)) {
        rf_item_error(item, "key", "is missing");
    }
    rf_assert((item->from_query & ~item->given) == 0);
    if (item->key.failed || item->errors.failed || item->context.failed) {
        fail(item, RF_NO_MEMORY, "");
    }
}

void rf_item_fini(struct rf_item_request *item)
{
    rf_buf_fini(&item->key);
    rf_buf_fini(&item->errors);
    rf_buf_fini(&item->context);
    rf_blob_drop(item->blob);
    item->blob = NULL;
}
