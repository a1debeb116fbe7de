#define _GNU_SOURCE /* for memmem */
#include "cli/import/document.h"

#include <stdlib.h>
#include <time.h>

#include "base/hash.h"
#include "cli/import/cells.h"
#include "cli/import/typed.h"
#include "cli/items/plain.h"
#include "cli/items/reader.h"
#include "format/row.h"
#include "http/json.h"

/* Expiry times outside this range are not seconds since 1970: it lasts from 1973 to the year 5138. */
#define SECONDS_MIN 1e8
#define SECONDS_MAX 1e11

/* One --key-field of the object that is being converted. */
struct field {
    const char *name;
    int         index;
    bool        is_binary; /* its source database has it as bytes, and exports it as base64 */
    struct rf_slice
        typed; /* its value in MongoDB Extended JSON, or empty if the type does not matter */
    /* A MongoDB field may be a document, whose members each become a part of the key. --pad applies only to the last one. */
    bool is_member, has_more;
};

static bool has_only(struct rf_slice text, const char *bytes)
{
    for (size_t at = 0; at < text.size; at++) {
        if (text.data[at] == 0 || strchr(bytes, text.data[at]) == NULL) {
            return false;
        }
    }
    return text.size != 0;
}

static void begin_part(struct rf_document *document)
{
    struct rf_buf  *key = &document->key;
    struct rf_slice delimiter = document->delimiter;
    if (document->n_parts++ != 0) {
        size_t size = key->size - document->last_part;
        if (size != 0 &&
            memmem(key->data + document->last_part, size, delimiter.data, delimiter.size) != NULL) {
            document->is_split = true;
        }
        rf_buf_append_slice(key, delimiter);
    }
    document->last_part = key->size;
}

/* ---- The order of keys ---- */

static void describe_misorder(struct rf_document *document, struct field field,
                              enum rf_key_type type)
{
    static const struct {
        const char *values, *type;
    } remedies[] = {
        [RF_KEY_INT64] = {"numbers of different lengths", "int64"},
        [RF_KEY_DOUBLE] = {"negative or fractional numbers", "double (int64 if all are integers)"},
        [RF_KEY_TIMESTAMP] = {"times with different zones or lengths", "timestamp"},
        [RF_KEY_TIMEUUID] = {"time-based UUIDs", "timeuuid"},
        [RF_KEY_BINARY] = {"binary values in base64", "binary"},
    };
    char name[41], pad[58] = "", split[94] = "Add";
    snprintf(name, sizeof(name), field.is_member ? "%s%.30s/MEMBER" : "%s%.40s",
             field.is_member && field.name[0] != '/' ? "/" : "", field.name);
    if (field.is_member) {
        snprintf(split, sizeof(split), "Name each of its members with --key-field %s, and add",
                 name);
    }
    if (type == RF_KEY_INT64) {
        snprintf(pad, sizeof(pad), "--pad %s=DIGITS or ", name);
    }
    snprintf(
        document->misorder, sizeof(document->misorder),
        "the key field '%.40s' has %s, which sort wrongly as text. %s %s--key-type %s=%s to keep their order, or --key-type %s=text if the order does not matter",
        field.name, remedies[type].values, split, pad, name, remedies[type].type, name);
}

/* Checks that a part of the key sorts as it did in the source database. The first part, or the parts that select the key group, are the partition key,
 * which has no order. Returns false if the import must stop. Without --from no order is known to be lost, and a table without key groups has none, so
 * those cases are only warnings. A field of UUIDs or binaries stops the import in any table, because it is recognised at the first record, and key groups
 * are the only reason to list a sort key. */
static bool check_order(struct rf_document *document, struct field field, struct rf_slice text,
                        bool is_string)
{
    const struct rf_form *form = document->form;
    bool is_typed = form->from == RF_FROM_DYNAMODB || form->from == RF_FROM_MONGODB;
    bool has_groups = document->group_parts != 0;
    bool is_padded = form->digits[field.index] != 0 && !field.has_more;
    if (document->n_parts <= (has_groups ? document->group_parts : 1) ||
        document->n_parts > RF_KEY_PARTS_MAX || is_padded ||
        form->key_types[field.index] != RF_KEY_UNTYPED ||
        (is_typed && is_string && !field.is_binary) || (form->from == RF_FROM_ANY && !has_groups)) {
        return true;
    }
    bool             is_last = field.index == form->key_fields.n - 1 && !field.has_more;
    enum rf_key_type needed =
        field.is_binary
            ? RF_KEY_BINARY
            : rf_sort_key_check(&document->shapes[document->n_parts - 1], text, is_last);
    document->needs_other_key =
        needed != RF_KEY_UNTYPED && form->from != RF_FROM_ANY &&
        (has_groups || needed == RF_KEY_TIMEUUID || (needed == RF_KEY_BINARY && !field.is_member));
    if (document->needs_other_key || (needed != RF_KEY_UNTYPED && document->misorder[0] == 0)) {
        describe_misorder(document, field, needed);
    }
    return !document->needs_other_key;
}

/* ---- The key. These functions return NULL on success, or a description of what is wrong with the key field. ---- */

static const char *add_part(struct rf_document *document, struct field field,
                            struct rf_slice value);

/* Appends each member of a MongoDB document, such as a compound _id, as a part of the key.
 * NOLINTNEXTLINE(misc-no-recursion): the reader limits the nesting. */
static const char *add_members(struct rf_document *document, struct field field,
                               struct rf_slice value)
{
    /* The conversion to plain JSON keeps the members and their order, so the two readers stay in step. */
    struct rf_json        json = rf_reader_of(value), typed = rf_reader_of(field.typed);
    struct rf_json_quoted name = {0}, typed_name = {0};
    struct field          member = {.name = field.name, .index = field.index, .is_member = true};
    const char           *fault = NULL;
    bool                  has_next = rf_json_read_object(&json) && rf_json_read_object(&typed) &&
                                     rf_json_next_member(&json, &name);
    while (fault == NULL && has_next && rf_json_next_member(&typed, &typed_name)) {
        if (rf_json_equals(name, "$date") &&
            document->form->key_types[field.index] != RF_KEY_TEXT) {
            return "has a date outside the years 0 to 9999, which would not sort; if the order does not matter, give it the --key-type text";
        }
        value = rf_reader_value(&json);
        member.typed = rf_reader_value(&typed);
        has_next = rf_json_next_member(&json, &name);
        member.has_more = field.has_more || has_next;
        fault = add_part(document, member, value);
    }
    return fault;
}

/* Appends a field's value to the key. With --from, any value that was a key in the source database is accepted. Otherwise a number with a fraction is
 * rejected, because it suggests the wrong field.
 * NOLINTNEXTLINE(misc-no-recursion): the reader limits the nesting. */
static const char *add_part(struct rf_document *document, struct field field, struct rf_slice value)
{
    struct rf_json    json = rf_reader_of(value);
    enum rf_json_type type = rf_json_peek(&json);
    enum rf_origin    from = document->form->from;
    enum rf_key_type  key_type = document->form->key_types[field.index];
    if (type == RF_JSON_OBJECT && from == RF_FROM_MONGODB) {
        return add_members(document, field, value);
    }
    if (field.typed.size != 0) { /* a UUID is not binary here, because it has become hexadecimal */
        field.is_binary = rf_slice_eq(value, rf_plain_find(field.typed, "/$binary/base64", NULL));
    }
    begin_part(document);
    if (type == RF_JSON_STRING) {
        rf_buf_clear(&document->part);
        if (rf_plain_text(value, &document->part) != NULL) {
            return "has half of a surrogate pair";
        }
        value = rf_buf_slice(&document->part);
    } else if (value.size > 2 && memcmp(value.data + value.size - 2, ".0", 2) == 0) {
        value.size -= 2; /* drop ".0", which pandas adds to whole numbers in a column with gaps */
    }
    if (!check_order(document, field, value, type == RF_JSON_STRING)) {
        return document->misorder;
    }
    const char *fault = rf_sort_key_encode(key_type, value, &document->key);
    if (fault != NULL || type == RF_JSON_STRING ||
        (type == RF_JSON_NUMBER && key_type != RF_KEY_UNTYPED)) {
        return fault;
    }
    if (has_only(value, "-0123456789") || from == RF_FROM_MONGODB || from == RF_FROM_CASSANDRA ||
        (from == RF_FROM_DYNAMODB && type == RF_JSON_NUMBER)) {
        return NULL;
    }
    return type == RF_JSON_OBJECT
               ? "must be a string or a whole number; name a part of it, as in /user/id, or its database with --from"
               : "must be a string or a whole number";
}

static const char *pad_part(struct rf_document *document, size_t digits)
{
    struct rf_buf *key = &document->key;
    size_t         size = key->size - document->last_part;
    if (digits == 0 || rf_buf_reserve(key, digits) == NULL) {
        return NULL;
    }
    uint8_t *part = key->data + document->last_part;
    if (size > digits || !has_only(rf_slice(part, size), "0123456789")) {
        return "must have only digits, and no more than --pad gives it; else its key would not sort. For negative or fractional numbers, use --key-type";
    }
    memmove(part + digits - size, part, size);
    memset(part, '0', digits - size);
    key->size += digits - size;
    return NULL;
}

static struct rf_slice find_field(struct rf_slice object, const char *name, bool *is_twice)
{
    struct rf_slice value = rf_plain_member(object, name, is_twice);
    return value.size == 0 && name[0] == '/' ? rf_plain_find(object, name, is_twice) : value;
}

/* True if a plain value may have been a date or contain one, or may have been a binary sort key. Other values need no second conversion. */
static bool needs_type(struct rf_slice value, struct field field)
{
    return value.size != 0 &&
           (value.data[0] == '"' ? field.index != 0 || (value.size > 5 && value.data[5] == '-')
                                 : value.data[0] == '{' || value.data[0] == '[');
}

/* @param typed the object before its conversion to plain JSON */
static const char *add_field(struct rf_document *document, struct rf_slice object,
                             struct rf_slice typed, struct field one)
{
    const char     *field = one.name;
    enum rf_origin  from = document->form->from;
    bool            is_twice = false;
    struct rf_slice value = find_field(object, field, &is_twice);
    if (from == RF_FROM_MONGODB && needs_type(value, one)) {
        one.typed = find_field(typed, field, NULL);
        rf_buf_clear(&document->field);
        rf_typed_mongodb_key(one.typed, &document->field);
        value = rf_buf_slice(&document->field);
    } else if (from == RF_FROM_DYNAMODB && !document->has_taken) {
        /* A key attribute has the same type in all items, so the first item suffices. */
        one.is_binary = rf_plain_member(find_field(typed, field, NULL), "B", NULL).size != 0;
    }
    if (value.size != 0) {
        return is_twice ? "occurs twice" : add_part(document, one, value);
    }
    return strchr(field, ',') != NULL   ? "is missing; repeat the option for each part of a key"
           : strchr(field, '.') != NULL ? "is missing; a nested one is named as in /user/id"
           : rf_plain_member(object, "Item", NULL).size != 0
               ? "is missing; an export of DynamoDB needs --from dynamodb"
               : "is missing";
}

static bool make_key(struct rf_document *document, struct rf_slice object, struct rf_slice typed,
                     const char *const *fields, char ret_why[RF_IMPORT_WHY])
{
    rf_buf_clear(&document->key);
    document->n_parts = document->last_part = 0;
    document->is_split = false;
    for (int i = 0; i < document->form->key_fields.n; i++) {
        const char *fault =
            add_field(document, object, typed, (struct field){.name = fields[i], .index = i});
        fault = fault != NULL ? fault : pad_part(document, document->form->digits[i]);
        if (fault == document->misorder) {
            snprintf(ret_why, RF_IMPORT_WHY, "%s", fault);
            return false;
        }
        if (fault != NULL) {
            snprintf(ret_why, RF_IMPORT_WHY, "the member '%.60s' of --key-field %s", fields[i],
                     fault);
            return false;
        }
    }
    document->n_split += document->is_split;
    document->has_taken = true;
    return true;
}

static bool is_key_field(const struct rf_form *form, struct rf_json_quoted name)
{
    for (int i = 0; i < form->key_fields.n; i++) {
        const char *field = form->key_fields.items[i];
        if (rf_json_equals(name, field) || (field[0] == '/' && rf_json_equals(name, field + 1))) {
            return true;
        }
    }
    return false;
}

/* A key may repeat among the changes of incremental exports, so a repeat alone does not show that the key lacks a part. But each change lists the
 * attributes of its primary key. Returns false if an earlier change has the same key and belongs to another item. */
static bool check_primary_key(struct rf_document *document, struct rf_slice keys,
                              char ret_why[RF_IMPORT_WHY])
{
    struct rf_json        json = rf_reader_of(keys);
    struct rf_json_quoted name = {0};
    uint64_t              unused = 0;
    for (bool is_object = rf_json_read_object(&json);
         is_object && rf_json_next_member(&json, &name);) {
        if (!is_key_field(document->form, name)) {
            unused += rf_hash64(rf_reader_value(&json),
                                rf_hash64(rf_slice(name.raw.data, name.raw.size), 0));
            snprintf(document->unused_attribute, sizeof(document->unused_attribute), "%.*s",
                     (int)name.raw.size, (const char *)name.raw.data);
        }
    }
    if (unused == 0) {
        return true;
    }
    uint64_t key = rf_hash64(rf_buf_slice(&document->key), 0),
             earlier = rf_key_set_get(&document->origins, key);
    if (earlier == 0 && document->origins.n < RF_KEYS_COMPARED) {
        (void)rf_key_set_put(&document->origins, key,
                             unused); /* without memory, the final warning remains */
    }
    document->needs_other_key = earlier != 0 && earlier != unused;
    snprintf(
        ret_why, RF_IMPORT_WHY,
        "two items would get the same key, because it lacks a part of their primary key. Add --key-field %s",
        document->unused_attribute);
    return !document->needs_other_key;
}

/* ---- The expiry time ---- */

/* MongoDB and DynamoDB name a nested field as a.b, which is no JSON Pointer. Returns true if the object has the field in that sense. */
static bool is_dotted_path(struct rf_slice object, const char *field, char ret_pointer[128])
{
    snprintf(ret_pointer, 128, "/%s", field);
    for (char *dot = ret_pointer; (dot = strchr(dot, '.')) != NULL;) {
        *dot = '/';
    }
    return strchr(field, '.') != NULL && rf_plain_find(object, ret_pointer, NULL).size != 0;
}

/* Parses the value of --expires-field. Returns NULL, or a description of what is wrong with it.
 * @param ret_ms stays unchanged if the item does not expire */
static const char *take_expiry(struct rf_slice value, bool is_dynamodb, double *ret_ms)
{
    struct rf_cell_time time;
    char                number[64];
    bool                is_string = value.size != 0 && value.data[0] == '"';
    struct rf_slice     text = is_string ? rf_slice(value.data + 1, value.size - 2) : value;
    bool                is_number = text.size < sizeof(number) && rf_cell_is_number(text);
    if (text.size == 0 || rf_slice_is(value, "null") ||
        (is_dynamodb && (is_string || !is_number))) {
        return NULL; /* DynamoDB ignores a TTL attribute that is not a number */
    }
    if (rf_cell_time(text, &time)) {
        *ret_ms = time.seconds < 1 ? 1 : (double)time.seconds * 1000 + time.ns / 1e6;
        return NULL;
    }
    if (!is_number) {
        return "must be seconds or milliseconds since 1970, or a time with a zone, such as 2027-01-01T00:00:00Z";
    }
    snprintf(number, sizeof(number), "%.*s", (int)text.size, (const char *)text.data);
    double given = strtod(number, NULL);
    if (given >= SECONDS_MIN) {
        *ret_ms = given < SECONDS_MAX || is_dynamodb ? given * 1000 : given;
    }
    /* Applications write 0 or -1 for "never", and DynamoDB ignores times that are long past. */
    return given >= SECONDS_MIN || given <= 0 || is_dynamodb
               ? NULL
               : "looks like a duration, but must be a point in time, such as seconds since 1970";
}

/* Adds expires_at to the record. A time beyond the longest TTL, such as 9999999999, is a way to say "never". */
static bool put_expiry(struct rf_document *document, struct rf_slice object, const char *field,
                       char ret_why[RF_IMPORT_WHY])
{
    double          ms = 0;
    char            pointer[128];
    struct rf_slice value = find_field(object, field, NULL);
    if (value.size == 0 && is_dotted_path(object, field, pointer)) {
        snprintf(ret_why, RF_IMPORT_WHY,
                 "its expiry time is nested; name it with --expires-field %s", pointer);
        return false;
    }
    const char *fault = take_expiry(value, document->form->from == RF_FROM_DYNAMODB, &ms);
    if (fault != NULL) {
        snprintf(ret_why, RF_IMPORT_WHY, "the member '%.60s' of --expires-field %s", field, fault);
        return false;
    }
    if (ms != 0 && ms / 1000 < (double)time(NULL) + RF_TTL_MAX_S - 3600) {
        /* The record's parser takes smaller numbers for seconds. They are long past either way. */
        rf_json_u64(&document->record, "expires_at",
                    (uint64_t)(ms < SECONDS_MAX ? SECONDS_MAX : ms));
        document->n_expiring++;
    } else if (ms != 0) {
        document->n_distant++;
    }
    return true;
}

/* Adds the object to the record as base64, so that the record's parser need not validate it again. */
static void put_value(struct rf_document *document, struct rf_slice object)
{
    struct rf_scan scan = rf_scan_of(object);
    for (rf_scan_blanks(&scan); scan.end > scan.at && scan.end[-1] != '}';) {
        scan.end--; /* only white space can follow the object */
    }
    rf_buf_clear(&document->part);
    rf_plain_append(rf_slice(scan.at, (size_t)(scan.end - scan.at)), &document->part);
    rf_json_base64(&document->record, "value", rf_buf_slice(&document->part));
}

bool rf_document_take(struct rf_document *document, struct rf_slice object,
                      const char *const *fields, const char *expires_field,
                      char ret_why[RF_IMPORT_WHY])
{
    struct rf_buf            *record = &document->record, *plain = &document->plain;
    struct rf_json            json = rf_reader_of(object);
    struct rf_dynamodb_record source = {.attributes = object};
    document->needs_other_key = false;
    if (rf_json_peek(&json) != RF_JSON_OBJECT || !rf_json_end(&json)) {
        snprintf(ret_why, RF_IMPORT_WHY, "it is not a JSON object: %s at its byte %llu",
                 json.error != NULL ? json.error : "expected an object",
                 (unsigned long long)json.at + 1);
        return false;
    }
    rf_buf_clear(plain);
    if (document->form->from == RF_FROM_MONGODB) {
        rf_typed_mongodb(object, plain);
    } else if (document->form->from == RF_FROM_DYNAMODB &&
               !rf_typed_dynamodb(object, plain, &source, ret_why)) {
        return false;
    }
    object = plain->size != 0 ? rf_buf_slice(plain) : object;
    if (!plain->failed && !make_key(document, object, source.attributes, fields, ret_why)) {
        return false;
    }
    if (source.keys.size != 0 && !check_primary_key(document, source.keys, ret_why)) {
        return false;
    }
    rf_buf_set(record, rf_slice_str("{"));
    rf_json_key(record, rf_buf_slice(&document->key));
    if (expires_field != NULL && !plain->failed &&
        !put_expiry(document, object, expires_field, ret_why)) {
        return false;
    }
    document->written_us = source.written_us;
    if (source.is_deleted) {
        rf_buf_append_str(record, ",\"deleted\":true");
    } else {
        put_value(document, object);
    }
    rf_json_close(record, "}");
    snprintf(ret_why, RF_IMPORT_WHY, "there is not enough memory");
    return !record->failed && !plain->failed && !document->key.failed && !document->field.failed &&
           !document->part.failed;
}

void rf_document_fini(struct rf_document *document)
{
    rf_buf_fini(&document->record);
    rf_buf_fini(&document->plain);
    rf_buf_fini(&document->key);
    rf_buf_fini(&document->field);
    rf_buf_fini(&document->part);
    rf_key_set_fini(&document->origins);
}
