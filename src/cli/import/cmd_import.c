/* The command import: writes the records of its input in batches. */
#include <limits.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "base/hash.h"
#include "base/mem.h"
#include "cli/command/command.h"
#include "cli/command/request.h"
#include "cli/import/copy.h"
#include "cli/import/document.h"
#include "cli/import/folder.h"
#include "cli/import/input.h"
#include "cli/import/records.h"
#include "cli/items/transfer.h"
#include "cli/term/output.h"
#include "http/base64.h"
#include "http/json.h"
#include "http/scan.h"
#include "io/clock.h"

#define BATCH_OPS 1000u            /* the most that a node takes */
#define BATCH_BYTES (1024u * 1024) /* one more operation may follow */
#define WINDOW_S 900               /* the default of limits.idempotency_window */
#define OPEN_MS 1000u              /* a batch waits so long for more input */
#define KEYS_COMPARED 12000000u    /* they take 128 MiB */
#define PLACE_SIZE 400u
#define KEY_PLACES 2048u /* more than BATCH_OPS */
#define FAILURES_SHOWN 10u

static struct {
    const char        *table, *cursor, *save_cursor;
    struct rf_form     form;
    struct rf_cli_list pads;
    bool               exact;
} options;

static bool take_origin(const char *name)
{
    options.form.from = strcmp(name, "dynamodb") == 0    ? RF_FROM_DYNAMODB
                        : strcmp(name, "mongodb") == 0   ? RF_FROM_MONGODB
                        : strcmp(name, "cassandra") == 0 ? RF_FROM_CASSANDRA
                                                         : RF_FROM_ANY;
    return options.form.from != RF_FROM_ANY;
}

static const struct rf_cli_option option_table[] = {
    {"table", "NAME", "name of the table; default 'default'", .text = &options.table},
    {"from", "dynamodb|mongodb|cassandra", "read an export from this database", .take = take_origin,
     .hint = "it takes dynamodb, mongodb or cassandra", .stands_apart = true},
    {"key-field", "NAME",
     "store each object or row as JSON, with this member, JSON Pointer or column as its key",
     .list = &options.form.key_fields, .max = RF_KEY_PARTS_MAX,
     .hint = "a key has at most 16 parts", .stands_apart = true},
    {"pad", "NAME=DIGITS", "pad this key field with leading zeros, so that numbers sort correctly",
     .list = &options.pads, .max = RF_KEY_PARTS_MAX, .stands_apart = true},
    {"columns", "A,B", "column names, for a CSV file without a header",
     .text = &options.form.columns, .stands_apart = true},
    {"numbers", "A,B", "CSV columns that contain numbers", .list = &options.form.numbers,
     .max = RF_CLI_LIST_MAX, .stands_apart = true},
    {"literals", "A,B", "CSV columns that contain JSON, booleans or CQL collections",
     .list = &options.form.literals, .max = RF_CLI_LIST_MAX, .stands_apart = true},
    {"backslashes", NULL, "the CSV file uses backslash escapes", .flag = &options.form.backslashes,
     .stands_apart = true},
    {"exact", NULL, "delete the items that are missing from a full listing by `changes`",
     .flag = &options.exact, .stands_apart = true},
    {"cursor", "TEXT", "resume an earlier import at this cursor", .ascii = &options.cursor},
    {"save-cursor", "FILE",
     "checkpoint each cursor of `changes` to this file, once the items before it are stored",
     .text = &options.save_cursor, .stands_apart = true},
    {0},
};

/* Where a batch begins and ends. The same cursor and input give the same operations, and the cursor is their idempotency key. */
struct cursor {
    unsigned long long line;   /* the `number` of a record (records.h), from 1 on */
    unsigned long long random; /* of the import */
    long long time_s; /* from which the times to live are counted; 0: the batch has no line yet */
    unsigned long long n_lines; /* 0: the batch is open, and no node has got it */
};

struct op {
    size_t   start, size;  /* in import.text */
    uint64_t number, line; /* of its record */
    bool     done;         /* stored, or refused for good */
    bool     sent;         /* in the last request */
};

struct import {
    struct rf_transfer transfer;
    struct cursor      cursor;
    struct cursor      forgotten; /* a batch of an earlier run whose idempotency key has expired */
    uint64_t           opened_us; /* when the batch got its first line, by the monotonic clock */
    struct rf_buf      paths;     /* of all files, with a NUL behind each */
    bool               has_files; /* several */
    uint64_t           n_before;  /* records of the files before this one */
    struct rf_input    input;
    struct rf_records  records;
    bool               names_tables; /* a record has named its own table */
    bool               has_wrong_record;
    struct rf_document document;
    struct rf_import_copy copy;
    struct op             ops[BATCH_OPS];
    uint64_t      keys[KEY_PLACES]; /* a hash table: hashes of the keys of the ops; 0: free */
    uint32_t      n;
    struct rf_buf text, body;
    struct rf_buf key, value; /* of the last record: the bytes of its key, and room for its value */
    size_t request_bytes; /* of operations in one request; it shrinks when a node refuses so many */
    bool   latest_wins;   /* in the table, as the last answer has shown */
    struct rf_import_target target;        /* the last table that was asked for */
    struct rf_key_set       seen;          /* the keys of all records, with their tables */
    bool                    has_forgotten; /* but for some */
    uint64_t                repeated;      /* records whose key an earlier one had */
    char                    first_repeat[PLACE_SIZE];
    uint64_t                expired;
    uint64_t                failed;
};

static void write_cursor(const struct cursor *cursor, char ret_text[64])
{
    snprintf(ret_text, 64, "%llu-%016llx-%lld-%llu", cursor->line, cursor->random, cursor->time_s,
             cursor->n_lines);
}

/* Returns the exit code. */
static int take_cursor(const char *text, struct import *import)
{
    struct cursor *cursor = &import->cursor;
    char           rest = 0;
    if (text == NULL) {
        uint64_t random = 0;
        bool     got = rf_cli_random(&random);
        *cursor = (struct cursor){.line = 1, .random = random};
        return got ? RF_EXIT_OK : RF_EXIT_FAILED;
    }
    if (sscanf(text, "%18llu-%16llx-%12lld-%12llu%c", &cursor->line, &cursor->random,
               &cursor->time_s, &cursor->n_lines, &rest) != 4 ||
        text[0] < '1' || text[0] > '9' || strstr(text, "--") != NULL) {
        rf_notice("'%s' is not a cursor that an import has printed", text);
        return RF_EXIT_USAGE;
    }
    /* The old time prolongs the life of items, so it stays only when a node may know the batch. */
    if (cursor->n_lines == 0 || (long long)time(NULL) - cursor->time_s > WINDOW_S) {
        import->forgotten = *cursor;
        *cursor = (struct cursor){.line = cursor->line, .random = cursor->random};
    }
    return RF_EXIT_OK;
}

/* ---- Sending a batch ------------------------------------------------------------------------ */

/* Makes a request of operations that are not done. Returns their number. A node recognizes a repeated operation by the idempotency key
 * and its place in the batch, so an empty operation, which the node refuses, keeps the place of one that is done. */
static uint32_t make_request(struct import *import)
{
    struct rf_buf *body = &import->body;
    const char    *table = options.table;
    uint32_t       n = 0, places = 0;
    size_t         bytes = 0;
    rf_buf_clear(body);
    rf_json_open(body, NULL, "{");
    rf_json_text(body, "table", table == NULL ? "default" : table);
    rf_json_open(body, "operations", "[");
    for (uint32_t i = 0; i < import->n; i++) {
        struct op *op = &import->ops[i];
        bytes += op->done ? 0 : op->size;
        op->sent = !op->done && (n == 0 || bytes <= import->request_bytes);
        for (; op->sent && places <= i; places++) {
            rf_buf_append_str(body, places == 0 ? "" : ",");
            rf_buf_append_slice(body, places == i
                                          ? rf_slice(import->text.data + op->start, op->size)
                                          : rf_slice_str("{}"));
        }
        n += op->sent;
    }
    rf_json_close(body, "]");
    rf_json_close(body, "}");
    return n;
}

/* One line may hold a whole array, so there the number of the item is named, too. A batch has records of one file. */
static void name_place(const struct import *import, uint64_t number, uint64_t line,
                       char ret_place[PLACE_SIZE])
{
    char item[32] = "";
    if (import->records.format == RF_RECORDS_ARRAY) {
        snprintf(item, sizeof(item), " (item %llu)",
                 (unsigned long long)(number - import->n_before));
    }
    snprintf(ret_place, PLACE_SIZE, "line %llu%s%s%.300s", (unsigned long long)line, item,
             import->has_files ? " of " : "", import->has_files ? import->input.name : "");
}

static void print_failure(const struct import *import, const struct op *op, struct rf_slice problem)
{
    json_t *root = json_loadb((const char *)problem.data, problem.size, 0, NULL), *error = NULL;
    size_t  i = 0;
    char    place[PLACE_SIZE];
    name_place(import, op->number, op->line, place);
    rf_notice("the item of %s was not stored: %s (%s)", place, rf_cli_text(root, "detail"),
              rf_cli_text(root, "code"));
    json_array_foreach (json_object_get(root, "errors"), i, error) {
        const char *field = rf_cli_text(error, "pointer"), *detail = rf_cli_text(error, "detail");
        bool may_be_text = strcmp(field, "/value") == 0 && import->records.format != RF_RECORDS_CSV;
        fprintf(stderr, "  %s%s %s%s\n", field + (field[0] == '/'),
                strncmp(detail, "must ", 5) == 0 ? "" : ":", detail,
                may_be_text ? "; for text, use the member \"text\"" : "");
    }
    json_decref(root);
}

static void refuse(struct import *import, struct op *op, struct rf_slice problem)
{
    op->done = true;
    if (import->failed++ < FAILURES_SHOWN) {
        print_failure(import, op, problem);
    }
}

static struct rf_slice member_of(struct rf_slice object, const char *name)
{
    struct rf_slice value = rf_slice(NULL, 0);
    return rf_scan_members(object, &name, 1, &value) ? value : rf_slice(NULL, 0);
}

/* Marks the operations that the answer has ended, and pauses when others must be repeated. Returns the exit code. */
static int take_results(struct import *import, struct rf_retries *retries)
{
    static const char *const outer[] = {"results", "siblings"}, *const inner[] = {"status", "body"};
    struct rf_transfer *transfer = &import->transfer;
    struct rf_slice     answer[2] = {0}, result, problem = rf_slice(NULL, 0);
    const struct op    *again = NULL;
    bool                limited = true;
    bool good = rf_scan_members(rf_buf_slice(&transfer->client.result.body), outer, 2, answer);
    struct rf_scan results = rf_scan_of(answer[0]);
    for (struct op *op = import->ops; op < import->ops + import->n; op++) {
        struct rf_slice one[2] = {0};
        good = good && rf_scan_element(&results, &result) && rf_scan_members(result, inner, 2, one);
        if (!op->sent) {
            continue;
        }
        if (!good) {
            rf_notice("the response is not a batch response");
            return RF_EXIT_FAILED;
        }
        if (rf_slice_is(one[0], "201") || rf_slice_is(one[0], "200")) {
            op->done = true;
            transfer->items++;
            transfer->bytes += op->size;
            *retries = (struct rf_retries){0};
            import->latest_wins = rf_slice_is(answer[1], "false");
        } else if (rf_slice_is(member_of(one[1], "retryable"), "true")) {
            again = op;
            problem = one[1];
            limited = limited && rf_slice_is(one[0], "429");
        } else {
            refuse(import, op, one[1]);
        }
    }
    if (again != NULL && !rf_node_client_pause(&transfer->client, retries, limited) &&
        !rf_is_interrupted()) {
        print_failure(import, again, problem);
        return RF_EXIT_FAILED;
    }
    return RF_EXIT_OK;
}

/* The node takes no body of this size: limits.max_value is low, or one value is too large. */
static void take_too_large(struct import *import, uint32_t n_sent)
{
    if (n_sent > 1) {
        size_t size = import->body.size;
        import->request_bytes = (size < import->request_bytes ? size : import->request_bytes) / 2;
        return;
    }
    for (uint32_t i = 0; i < import->n; i++) {
        if (import->ops[i].sent) {
            refuse(import, &import->ops[i], rf_buf_slice(&import->transfer.client.result.body));
        }
    }
}

/* Sends the batch until all of its operations are done. The next one then begins at `line`. Returns the exit code. */
static int send_batch(struct import *import, uint64_t line)
{
    struct rf_transfer *transfer = &import->transfer;
    struct rf_retries   retries = {0};
    char                key[64];
    int                 code = RF_EXIT_OK;
    uint32_t            n = 0;
    if (import->cursor.n_lines == 0) {
        import->cursor.n_lines = line - import->cursor.line;
    }
    write_cursor(&import->cursor, key);
    transfer->idempotency_key = import->latest_wins && !import->names_tables ? NULL : key;
    while (code == RF_EXIT_OK && !import->text.failed && (n = make_request(import)) != 0 &&
           !import->body.failed) {
        code = rf_transfer_send(transfer, "POST", "/api/v1/batch", rf_buf_slice(&import->body));
        if (code == RF_EXIT_OK && transfer->client.result.status == 413) {
            take_too_large(import, n);
        } else if (code == RF_EXIT_OK) {
            code = transfer->client.result.status == 200
                       ? take_results(import, &retries)
                       : rf_cli_problem(transfer->cli, &transfer->client.result);
        }
        rf_transfer_show(transfer);
    }
    transfer->idempotency_key = NULL;
    if (import->text.failed || import->body.failed) {
        rf_notice("there is not enough memory");
        code = RF_EXIT_FAILED;
    }
    if (code == RF_EXIT_OK) {
        import->cursor = (struct cursor){.line = line, .random = import->cursor.random};
        import->n = 0;
        memset(import->keys, 0, sizeof(import->keys));
        rf_buf_clear(&import->text);
    }
    return code;
}

/* ---- Records -------------------------------------------------------------------------------- */

/* Of the last record's key; never 0. */
static uint64_t hash_of(const struct import *import)
{
    return rf_hash64(rf_buf_slice(&import->key), 0) | UINT64_C(1) << 63;
}

static void name_table(const struct rf_import_item *item, char ret_table[64])
{
    const char *given = options.table;
    if (item->table.size != 0) {
        snprintf(ret_table, 64, "%.*s", (int)item->table.size - 2,
                 (const char *)item->table.data + 1);
    } else {
        snprintf(ret_table, 64, "%s", given == NULL ? "default" : given);
    }
}

/* Returns the place in import.keys that has the hash, or the free one where it belongs. */
static uint32_t place_of(const struct import *import, uint64_t hash)
{
    uint32_t at = (uint32_t)(hash % KEY_PLACES);
    while (import->keys[at] != 0 && import->keys[at] != hash) {
        at = (at + 1) % KEY_PLACES;
    }
    return at;
}

/* Is the value a JSON list, as a set of conflict-crdt is when it is read? @param value base64, with its quotes */
static bool may_be_set(struct rf_slice value)
{
    uint8_t start[3];
    size_t  size = 0;
    return value.size >= 6 && rf_ok(rf_base64_decode(rf_slice(value.data + 1, 4), start, &size)) &&
           size >= 2 && start[0] == '[' && (start[1] == '"' || start[1] == ']');
}

/* Appends a set as the change that adds its elements: a table of sets takes only changes. */
static void put_set(struct rf_buf *text, struct rf_slice value)
{
    struct rf_buf change = {0};
    size_t        size = 0;
    rf_buf_append_str(&change, "{\"add\":");
    uint8_t *list = rf_buf_reserve(&change, value.size);
    if (list != NULL &&
        rf_ok(rf_base64_read(rf_slice(value.data + 1, value.size - 2), list, &size))) {
        change.size += size;
        rf_buf_append_str(&change, "}");
        rf_buf_append_str(text, "\"");
        rf_base64_encode(text, rf_buf_slice(&change));
        rf_buf_append_str(text, "\"");
    } else { /* the node says what is wrong with it */
        rf_buf_append_slice(text, value);
    }
    text->failed = text->failed || change.failed;
    rf_buf_fini(&change);
}

/* Appends the value, and how long it lives. */
static void put_value(struct import *import, const struct rf_import_item *item,
                      struct rf_import_value one, long long ttl_s)
{
    struct rf_buf *text = &import->text;
    rf_json_name(text, "value");
    (import->target.is_crdt && item->siblings.size == 0 && may_be_set(one.value)
         ? put_set
         : rf_buf_append_slice)(text, one.value);
    if (one.expires_ms != 0) {
        rf_json_u64(text, "ttl", (uint64_t)ttl_s);
    } else if (one.ttl.size != 0) {
        rf_json_name(text, "ttl");
        rf_buf_append_slice(text, one.ttl);
    }
}

/* Adds one value of an item, unless it has expired. In a feed it has then replaced the value before, which must not stay. */
static void add_value(struct import *import, const struct rf_import_item *item,
                      struct rf_import_value one)
{
    struct rf_buf *text = &import->text;
    size_t         start = text->size;
    long long      ttl_s = one.expires_ms / 1000 - import->cursor.time_s;
    bool           has_expired = one.expires_ms != 0 && ttl_s < 1;
    bool           deletes = item->kind == RF_IMPORT_DELETE ||
                             (has_expired && import->copy.is_feed && item->siblings.size == 0);
    if (has_expired && !deletes) {
        import->expired++;
        return;
    }
    rf_buf_append_str(text, deletes ? "{\"op\":\"delete\"" : "{\"op\":\"put\"");
    rf_json_name(text, item->key_name);
    rf_buf_append_slice(text, item->key);
    if (!deletes) {
        put_value(import, item, one, ttl_s);
    }
    if (item->table.size != 0) {
        rf_json_name(text, "table");
        rf_buf_append_slice(text, item->table);
        import->names_tables = true;
    }
    rf_json_close(text, "}");
    import->ops[import->n++] = (struct op){.start = start,
                                           .size = text->size - start,
                                           .number = import->records.number,
                                           .line = import->records.line};
}

static void add_item(struct import *import, const struct rf_import_item *item)
{
    struct rf_scan  siblings = rf_scan_of(item->siblings);
    struct rf_slice sibling;
    uint32_t        before = import->n;
    if (item->siblings.size == 0) {
        add_value(import, item, item->one);
    }
    while (rf_scan_element(&siblings, &sibling)) {
        add_value(import, item, rf_import_item_sibling(sibling, &import->value));
    }
    if (import->n != before) {
        uint64_t hash = hash_of(import);
        import->keys[place_of(import, hash)] = hash;
    }
}

/* Two records with one key are never in one batch: a repeated first one would replace the second. A batch that an earlier run has cut
 * keeps its end. */
static bool has_room(const struct import *import, const struct rf_import_item *item)
{
    const struct cursor *cursor = &import->cursor;
    return import->keys[place_of(import, hash_of(import))] == 0 &&
           import->n + item->n_values <= BATCH_OPS &&
           (cursor->n_lines == 0 || import->records.number < cursor->line + cursor->n_lines);
}

/* Stores what came before the record, so that the cursor points to it. Returns the exit code. */
static int refuse_record(struct import *import, const char *why)
{
    const struct rf_records *records = &import->records;
    char                     place[PLACE_SIZE];
    int                      code =
        records->number < import->cursor.line ? RF_EXIT_OK : send_batch(import, records->number);
    name_place(import, records->number, records->line, place);
    rf_notice("%s is not a valid item: %s", place, why);
    import->has_wrong_record = code == RF_EXIT_OK;
    return code == RF_EXIT_OK ? RF_EXIT_FAILED : code;
}

/* A cursor behind an item that was refused is not saved, so that the next run brings that item again. Returns the exit code. */
static int take_mark(struct import *import, const struct rf_import_item *mark)
{
    int code = rf_import_copy_mark(&import->copy, mark);
    if (code != RF_EXIT_OK || mark->kind != RF_IMPORT_CURSOR ||
        (options.save_cursor == NULL && !options.exact)) {
        return code;
    }
    code = send_batch(import, import->records.number + 1);
    return code != RF_EXIT_OK    ? code
           : import->failed != 0 ? RF_EXIT_FAILED
                                 : rf_import_copy_settle(&import->copy, mark);
}

/* Also sets import->key. False: the record is wrong. */
static bool parse_record(struct import *import, struct rf_slice record, struct rf_import_item *item,
                         char ret_why[RF_IMPORT_WHY])
{
    const struct rf_records *records = &import->records;
    if (options.form.key_fields.n != 0) {
        const char *const *fields = records->format == RF_RECORDS_CSV
                                        ? records->csv.key_fields
                                        : options.form.key_fields.items;
        if (!rf_document_take(&import->document, record, fields, ret_why)) {
            return false;
        }
        record = rf_buf_slice(&import->document.record);
    }
    if (!rf_import_item_parse(record, &import->value, item, ret_why)) {
        return false;
    }
    if (item->kind < RF_IMPORT_BEGIN) {
        rf_import_item_key(item, &import->key);
    }
    snprintf(ret_why, RF_IMPORT_WHY, "there is not enough memory");
    return !import->key.failed;
}

/* Remembers the key. True: an earlier record had it, which in a feed is no news. */
static bool note_key(struct import *import, const struct rf_import_item *item)
{
    char table[64];
    if (import->copy.is_feed || item->kind != RF_IMPORT_PUT || import->key.size == 0) {
        return false;
    }
    name_table(item, table);
    uint64_t hash = rf_hash64(rf_slice_str(table), hash_of(import));
    if (rf_key_set_has(&import->seen, hash)) {
        return true;
    }
    import->has_forgotten = import->has_forgotten || import->seen.n == KEYS_COMPARED ||
                            !rf_key_set_add(&import->seen, hash);
    return false;
}

/* An earlier run has stored the record, but its key or its listing still counts. Returns the exit code. */
static int pass_record(struct import *import, struct rf_slice record)
{
    struct rf_import_item item;
    char                  why[RF_IMPORT_WHY];
    if (!parse_record(import, record, &item, why)) {
        return RF_EXIT_OK;
    }
    (void)note_key(import, &item);
    return item.kind >= RF_IMPORT_BEGIN ? rf_import_copy_mark(&import->copy, &item) : RF_EXIT_OK;
}

/* Counters of a batch that may have been stored must not be sent again once the nodes have forgotten it. Returns the exit code. */
static int check_forgotten(struct import *import, const struct rf_import_item *item)
{
    const struct cursor *batch = &import->forgotten;
    char                 table[64], repeats[64], skips[64];
    if (import->records.number >= batch->line + batch->n_lines) {
        return RF_EXIT_OK;
    }
    name_table(item, table);
    int code = rf_import_target_learn(&import->target, &import->transfer, table);
    if (code != RF_EXIT_OK || !import->target.has_counters) {
        return code;
    }
    write_cursor(&(struct cursor){.line = batch->line, .random = batch->random}, repeats);
    write_cursor(&(struct cursor){.line = batch->line + batch->n_lines, .random = batch->random},
                 skips);
    rf_notice(
        "records %llu to %llu may have been stored before the import stopped. The cluster no longer "
        "remembers their idempotency keys, so their counters could count twice. Check those counters, and "
        "pass --cursor %s to send the records again, or --cursor %s to skip them",
        batch->line, batch->line + batch->n_lines - 1, repeats, skips);
    import->cursor = *batch;
    return RF_EXIT_FAILED;
}

/* Returns the exit code. */
static int take_record(struct import *import, struct rf_slice record)
{
    struct rf_import_item item;
    uint64_t              number = import->records.number;
    const char           *given = options.table;
    char                  why[RF_IMPORT_WHY], table[64];
    bool                  is_there = false;
    if (!parse_record(import, record, &item, why)) {
        return refuse_record(import, why);
    }
    if (item.kind >= RF_IMPORT_BEGIN) {
        return take_mark(import, &item);
    }
    if (given != NULL && item.table.size != 0 &&
        !rf_slice_is(rf_slice(item.table.data + 1, item.table.size - 2), given)) {
        return refuse_record(
            import, "its member 'table' names another table than --table; leave one of them out");
    }
    int code = check_forgotten(import, &item);
    if (code == RF_EXIT_OK) {
        code = rf_import_copy_item(&import->copy, &item, rf_buf_slice(&import->key), &is_there);
    }
    if (code != RF_EXIT_OK || is_there) {
        return code;
    }
    code = has_room(import, &item) ? RF_EXIT_OK : send_batch(import, number);
    if (code == RF_EXIT_OK && may_be_set(item.one.value)) {
        name_table(&item, table);
        code = rf_import_target_learn(&import->target, &import->transfer, table);
    }
    if (code != RF_EXIT_OK) {
        return code;
    }
    if (import->cursor.time_s == 0) {
        import->cursor.time_s = (long long)time(NULL);
        import->opened_us = rf_clock_now().mono_us;
    }
    uint32_t n_ops = import->n;
    add_item(import, &item);
    if (import->n != n_ops && note_key(import, &item) && import->repeated++ == 0) {
        name_place(import, number, import->records.line, import->first_repeat);
    }
    bool cut = number + 1 == import->cursor.line + import->cursor.n_lines; /* by an earlier run */
    return cut || import->n == BATCH_OPS || import->text.size >= BATCH_BYTES
               ? send_batch(import, number + 1)
               : RF_EXIT_OK;
}

/* Waits for input while a batch is open. True: that batch is OPEN_MS old and must be sent, because the times to live of its items
 * would grow with its age. */
static bool wait_for_input(const struct import *import)
{
    struct pollfd input = {.fd = import->input.fd, .events = POLLIN};
    uint64_t      age_ms = (rf_clock_now().mono_us - import->opened_us) / 1000;
    return import->cursor.time_s != 0 && import->cursor.n_lines == 0 &&
           (age_ms >= OPEN_MS ||
            (!import->input.has_more && poll(&input, 1, (int)(OPEN_MS - age_ms)) == 0));
}

/* Takes all whole records that have arrived. Returns the exit code. */
static int take_records(struct import *import)
{
    int code = RF_EXIT_OK;
    while (code == RF_EXIT_OK && !rf_is_interrupted()) {
        struct rf_slice        record;
        enum rf_records_result result = rf_records_next(&import->records, &record);
        if (result != RF_RECORDS_ONE) {
            return result == RF_RECORDS_NONE ? RF_EXIT_OK
                                             : refuse_record(import, import->records.why);
        }
        code = import->records.number < import->cursor.line ? pass_record(import, record)
                                                            : take_record(import, record);
    }
    return code;
}

/* Returns the exit code. */
static int take_input(struct import *import)
{
    int code = RF_EXIT_OK;
    while (code == RF_EXIT_OK && !import->records.ended && !rf_is_interrupted()) {
        if (wait_for_input(import)) {
            code = send_batch(import, import->records.number + 1);
        } else if (!rf_is_interrupted()) {
            code = rf_input_read(&import->input, &import->records.in) ? RF_EXIT_OK : RF_EXIT_FAILED;
            import->records.ended = import->input.ended;
            code = code != RF_EXIT_OK ? code : take_records(import);
        }
    }
    if (code != RF_EXIT_OK || rf_is_interrupted()) {
        return code != RF_EXIT_OK ? code : RF_EXIT_FAILED;
    }
    return import->records.number < import->cursor.line
               ? RF_EXIT_OK
               : send_batch(import, import->records.number + 1);
}

static void warn_of_rows(const struct import *import)
{
    const struct rf_records *records = &import->records;
    char                     place[PLACE_SIZE];
    if (records->n_left_out != 0) {
        name_place(import, 0, records->left_out_line, place);
        rf_notice("warning: %llu rows were left out. The first, %s, %s",
                  (unsigned long long)records->n_left_out, place, records->left_out_why);
    }
    if (records->csv.has_kept_escape) {
        rf_notice(
            "warning: %s has \\\", which was stored with its backslash; if that is an escape, add --backslashes or --from cassandra",
            import->input.name);
    }
    if (records->csv.had_two_layers && !records->csv.has_one_layer) {
        rf_notice(
            "in %s, \\\\n was read as a line break and \\\\\\\\ as one backslash, as cqlsh writes them; if \\\\ is one there, add --backslashes",
            import->input.name);
    } else if (records->csv.had_two_layers) {
        rf_notice(
            "warning: %s has its backslashes escaped only once, and some were misread before that showed; import it again with --backslashes",
            import->input.name);
    }
}

/* Each file has a format and a header of its own. Returns the exit code. */
static int take_file(struct import *import, const char *path)
{
    struct rf_records *records = &import->records;
    int                code = RF_EXIT_FAILED;
    import->n_before = records->number;
    *records = (struct rf_records){.number = import->n_before, .csv.form = &options.form};
    if (options.form.columns != NULL && !rf_csv_take_columns(&records->csv, records->why)) {
        rf_notice("%s", records->why);
        code = RF_EXIT_USAGE;
    } else if (rf_input_open(&import->input, path)) {
        import->transfer.input = import->has_files ? -1 : import->input.fd;
        code = take_input(import);
        warn_of_rows(import);
        rf_input_close(&import->input);
    }
    rf_records_fini(records);
    return code;
}

/* Returns the exit code. */
static int take_files(struct import *import)
{
    const char *path = (const char *)import->paths.data, *end = path + import->paths.size;
    int         code = RF_EXIT_OK;
    if (options.form.key_fields.n > 1 || options.form.from == RF_FROM_MONGODB) {
        code = rf_import_target_require(&import->target, &import->transfer, import->copy.table);
        import->document.delimiter =
            rf_slice(import->target.delimiter, import->target.delimiter_size);
    }
    import->has_files = path + strlen(path) + 1 < end;
    for (; code == RF_EXIT_OK && path < end; path += strlen(path) + 1) {
        code = take_file(import, path);
    }
    if (code == RF_EXIT_OK && import->records.number + 1 < import->cursor.line) {
        rf_notice("the input ends before the line of the cursor");
        return RF_EXIT_FAILED;
    }
    return code != RF_EXIT_OK ? code : rf_import_copy_end(&import->copy);
}

/* ---- The command ---------------------------------------------------------------------------- */

static bool take_pad(const char *text, struct rf_form *form)
{
    const char *sign = strrchr(text, '=');
    uint64_t    digits = 0;
    if (sign == NULL || !rf_slice_number(rf_slice_str(sign + 1), &digits) || digits < 1 ||
        digits > 40) {
        return false;
    }
    for (int i = 0; i < form->key_fields.n; i++) {
        if (rf_slice_is(rf_slice(text, (size_t)(sign - text)), form->key_fields.items[i])) {
            form->digits[i] = digits;
            return true;
        }
    }
    return false;
}

/* Completes the form. Returns NULL, or why the options do not go together. */
static const char *check_options(void)
{
    struct rf_form *form = &options.form;
    if (form->from == RF_FROM_MONGODB && form->key_fields.n == 0) {
        form->key_fields.items[form->key_fields.n++] = "_id";
    }
    if (form->key_fields.n == 0 &&
        (form->from != RF_FROM_ANY || form->numbers.n + form->literals.n != 0)) {
        return "name the key with --key-field, once for each of its parts";
    }
    for (int i = 0; i < options.pads.n; i++) {
        if (!take_pad(options.pads.items[i], form)) {
            return "--pad takes a --key-field and 1 to 40 digits, as in --pad order=8";
        }
    }
    if ((form->from == RF_FROM_DYNAMODB || form->from == RF_FROM_MONGODB) &&
        (form->columns != NULL || form->backslashes)) {
        return "--columns and --backslashes are for CSV, and this --from is for JSON";
    }
    return options.exact && (options.cursor != NULL || form->key_fields.n != 0)
               ? "--exact is for the whole output of `ringfort changes`, so it takes no --cursor or --key-field"
               : NULL;
}

/* Returns the exit code. */
static int find_files(const struct rf_cli *cli, struct rf_buf *paths)
{
    bool good = cli->n_words != 0 || rf_folder_expand("-", false, paths);
    for (int i = 0; good && i < cli->n_words; i++) {
        good = rf_folder_expand(cli->words[i], options.form.from == RF_FROM_DYNAMODB, paths);
    }
    if (paths->failed) {
        rf_notice("there is not enough memory");
    }
    return good && !paths->failed ? RF_EXIT_OK : RF_EXIT_FAILED;
}

static void warn_of_keys(const struct import *import)
{
    if (import->repeated != 0 && import->transfer.items != 0 && !import->copy.is_feed) {
        rf_notice("warning: %llu records have %s an earlier one with the same key, first at %s%s",
                  (unsigned long long)import->repeated,
                  import->latest_wins ? "replaced" : "been added to", import->first_repeat,
                  options.form.key_fields.n != 0
                      ? "; if the key has more parts, repeat --key-field for each"
                      : "");
    }
    if (import->has_forgotten) {
        rf_notice("only the first %zu keys were checked for repeats", import->seen.n);
    }
    if (import->document.n_split != 0) {
        rf_notice(
            "warning: %llu keys have the delimiter '%.*s' within a part, so a prefix or key group may mix them with others; a table's key_groups can have another delimiter",
            (unsigned long long)import->document.n_split, (int)import->target.delimiter_size,
            import->target.delimiter);
    }
}

/* Says what became of the input that was not stored. */
static void print_rest(const struct import *import, int code)
{
    char cursor[64];
    if (import->expired != 0) {
        rf_notice("%llu items had expired, and were left out", (unsigned long long)import->expired);
    }
    if (import->failed != 0) {
        rf_notice("%llu items were rejected", (unsigned long long)import->failed);
    }
    if (code == RF_EXIT_OK && import->transfer.items + import->failed + import->expired == 0 &&
        options.cursor == NULL && !import->copy.is_feed) {
        rf_notice(
            "warning: the input was empty, or had no item; an export that fails leaves such a file");
    }
    if (import->copy.n_deleted != 0) {
        rf_notice("%llu items were deleted, since the listing lacks them",
                  (unsigned long long)import->copy.n_deleted);
    }
    if (import->copy.is_refused || code == RF_EXIT_USAGE) {
        return;
    }
    write_cursor(&import->cursor, cursor);
    if (import->has_wrong_record && import->transfer.items + import->failed == 0 &&
        options.cursor == NULL) {
        rf_notice("nothing was imported");
    } else if (code != RF_EXIT_OK && options.save_cursor != NULL) {
        rf_notice("to resume: changes --cursor-file %s", options.save_cursor);
    } else if (code != RF_EXIT_OK && !options.exact) {
        rf_notice(
            "stopped at %s %llu%s; to resume, with the same input and with the same credential: import --cursor %s%s",
            import->records.format <= RF_RECORDS_LINES && !import->has_files ? "line" : "item",
            import->cursor.line,
            import->has_wrong_record ? ", and all before it is done. Fix it" : "", cursor,
            options.form.key_fields.n != 0 ? " and the same --key-field and other options" : "");
    }
}

static void free_import(struct import *import)
{
    if (import != NULL) {
        rf_buf_fini(&import->paths);
        rf_buf_fini(&import->text);
        rf_buf_fini(&import->body);
        rf_buf_fini(&import->key);
        rf_buf_fini(&import->value);
        rf_document_fini(&import->document);
        rf_import_copy_fini(&import->copy);
        rf_key_set_fini(&import->seen);
        rf_mem_free(import);
    }
}

static int run_import(struct rf_cli *cli)
{
    const char *fault = check_options();
    if (fault != NULL) {
        rf_notice("%s", fault);
        return RF_EXIT_USAGE;
    }
    struct import *import = RF_NEW(struct import);
    int            code = import == NULL ? RF_EXIT_FAILED : take_cursor(options.cursor, import);
    code = code != RF_EXIT_OK ? code : find_files(cli, &import->paths);
    code = code != RF_EXIT_OK ? code : rf_transfer_init(&import->transfer, cli, false);
    if (code != RF_EXIT_OK) {
        free_import(import);
        return code;
    }
    import->request_bytes = SIZE_MAX;
    import->document.form = &options.form;
    import->copy =
        (struct rf_import_copy){.transfer = &import->transfer,
                                .table = options.table == NULL ? "default" : options.table,
                                .cursor_file = options.save_cursor,
                                .is_exact = options.exact,
                                .goes_on = options.cursor != NULL,
                                .seed = import->cursor.random,
                                .is_feed = options.save_cursor != NULL};
    code = take_files(import);
    rf_transfer_fini(&import->transfer);
    warn_of_keys(import);
    print_rest(import, code);
    code = code == RF_EXIT_OK && import->failed != 0 ? RF_EXIT_FAILED : code;
    if (code == RF_EXIT_OK && cli->json) {
        code = rf_cli_print_json(json_pack("{ss,sI,sI}", "title", "Done", "items",
                                           (json_int_t)import->transfer.items, "expired",
                                           (json_int_t)import->expired));
    }
    free_import(import);
    return code;
}

RF_COMMAND(
    import, .name = "import", .words = {"[FILE...]", 0, INT_MAX}, .asks = RF_ANY_NODE,
    .run = run_import, .options = option_table,
    .takes =
        "table from key-field pad columns numbers literals backslashes exact cursor save-cursor",
    .help =
        "bulk load items from an export, `changes`, a JSON array or CSV; without FILE, from standard input",
    .example = "import --table carts carts.ndjson");
