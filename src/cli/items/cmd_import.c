/* The command import: writes the records of its input in batches. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/hash.h"
#include "base/mem.h"
#include "cli/command/command.h"
#include "cli/command/request.h"
#include "cli/items/plain.h"
#include "cli/items/import_item.h"
#include "cli/items/records.h"
#include "cli/items/transfer.h"
#include "cli/command/save.h"
#include "cli/term/output.h"
#include "http/base64.h"
#include "http/json.h"
#include "http/scan.h"
#include "io/clock.h"

#define BATCH_OPS 1000u            /* the most that a node takes */
#define BATCH_BYTES (1024u * 1024) /* one more operation may follow */
#define WINDOW_S 900               /* the default of limits.idempotency_window */
#define OPEN_MS 1000u              /* a batch waits so long for more input */
#define READ_BYTES (256u * 1024)
#define KEY_PLACES 2048u /* more than BATCH_OPS */
#define FAILURES_SHOWN 10u

static struct {
    const char *table, *cursor, *key_field, *save_cursor;
} options;

static const struct rf_cli_option option_table[] = {
    {"table", "NAME", "table; default 'default'", .text = &options.table},
    {"key-field", "NAME",
     "store each object or row of CSV as JSON, under its member or column of this name",
     .text = &options.key_field, .stands_apart = true},
    {"cursor", "TEXT", "go on where an earlier run has stopped", .ascii = &options.cursor},
    {"save-cursor", "FILE",
     "write each cursor of `changes` to this file, once the items before it are stored",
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
    uint64_t           opened_us; /* when the batch got its first line, by the monotonic clock */
    int                input;
    struct rf_records  records;
    bool               names_tables; /* a record has named its own table */
    bool               has_wrong_record;
    bool               is_feed; /* the input is that of `changes` */
    bool has_cursor; /* the feed has given one since its last listing, perhaps in an earlier run */
    struct op     ops[BATCH_OPS];
    uint64_t      keys[KEY_PLACES]; /* a hash table: hashes of the keys of the ops; 0: free */
    uint32_t      n;
    struct rf_buf text, body;
    struct rf_buf record, value; /* what was made of the last record, and of its value */
    size_t request_bytes; /* of operations in one request; it shrinks when a node refuses so many */
    bool   latest_wins;   /* in the table, as the last answer has shown */
    char   asked_table
        [64]; /* the last one whose conflict plugin was asked for, because a value may be a set */
    bool     is_crdt; /* that table has conflict-crdt */
    uint64_t expired;
    uint64_t failed;
};

static void write_cursor(const struct cursor *cursor, char ret_text[64])
{
    snprintf(ret_text, 64, "%llu-%016llx-%lld-%llu", cursor->line, cursor->random, cursor->time_s,
             cursor->n_lines);
}

/* Returns the exit code. */
static int take_cursor(const char *text, struct cursor *cursor)
{
    char rest = 0;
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

/* One line may hold a whole array, so there the number of the item is named, too. */
static void name_place(const struct import *import, uint64_t number, uint64_t line,
                       char ret_place[64])
{
    int size = snprintf(ret_place, 64, "line %llu", (unsigned long long)line);
    if (import->records.format == RF_RECORDS_ARRAY) {
        snprintf(ret_place + size, 64 - (size_t)size, " (item %llu)", (unsigned long long)number);
    }
}

static void print_failure(const struct import *import, const struct op *op, struct rf_slice problem)
{
    json_t *root = json_loadb((const char *)problem.data, problem.size, 0, NULL), *error = NULL;
    size_t  i = 0;
    char    place[64];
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
            rf_notice("the answer is not that of a batch");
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

/* Of the key; never 0. */
static uint64_t hash_of(const struct rf_import_item *item)
{
    return rf_hash64(item->key, 0) | UINT64_C(1) << 63;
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

/* Returns the exit code. A refusal is no error here: if it concerns the import, the batch gets it, too. */
static int ask_for_plugin(struct import *import, const char table[64])
{
    struct rf_transfer *transfer = &import->transfer;
    int                 code = rf_transfer_ask_ring(transfer, table);
    memcpy(import->asked_table, table, sizeof(import->asked_table));
    import->is_crdt =
        code == RF_EXIT_OK &&
        rf_slice_is(member_of(rf_buf_slice(&transfer->client.result.body), "conflict_plugin"),
                    "\"conflict-crdt\"");
    return code;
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
    (import->is_crdt && item->siblings.size == 0 && may_be_set(one.value)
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
                   (has_expired && import->is_feed && item->siblings.size == 0);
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
        uint64_t hash = hash_of(item);
        import->keys[place_of(import, hash)] = hash;
    }
}

/* Two records with one key are never in one batch: a repeated first one would replace the second. A batch that an earlier run has cut
 * keeps its end. */
static bool has_room(const struct import *import, const struct rf_import_item *item)
{
    const struct cursor *cursor = &import->cursor;
    return import->keys[place_of(import, hash_of(item))] == 0 &&
           import->n + item->n_values <= BATCH_OPS &&
           (cursor->n_lines == 0 || import->records.number < cursor->line + cursor->n_lines);
}

/* Stores what came before the record, so that the cursor points to it. Returns the exit code. */
static int refuse_record(struct import *import, const char *why)
{
    const struct rf_records *records = &import->records;
    char                     place[64];
    int                      code =
        records->number < import->cursor.line ? RF_EXIT_OK : send_batch(import, records->number);
    name_place(import, records->number, records->line, place);
    rf_notice("%s is no item: %s", place, why);
    import->has_wrong_record = code == RF_EXIT_OK;
    return code == RF_EXIT_OK ? RF_EXIT_FAILED : code;
}

/* A cursor behind an item that was refused is not saved, so that the next run brings that item again. Returns the exit code. */
static int take_mark(struct import *import, const struct rf_import_item *mark)
{
    struct rf_buf text = {0};
    import->is_feed = true;
    if (mark->kind == RF_IMPORT_LISTING && import->has_cursor) {
        rf_notice(
            "warning: the feed lists its table again; items that were deleted since its last cursor stay in the copy");
    }
    import->has_cursor = mark->kind == RF_IMPORT_CURSOR;
    if (mark->kind != RF_IMPORT_CURSOR || options.save_cursor == NULL) {
        return RF_EXIT_OK;
    }
    int code = send_batch(import, import->records.number + 1);
    if (code != RF_EXIT_OK || import->failed != 0) {
        return code != RF_EXIT_OK ? code : RF_EXIT_FAILED;
    }
    rf_buf_append(&text, mark->key.data + 1, mark->key.size - 2);
    rf_buf_append_str(&text, "\n");
    return rf_save_text(rf_path("%s", options.save_cursor), &text, RF_MODE_PUBLIC) ? RF_EXIT_OK
                                                                                   : RF_EXIT_FAILED;
}

/* Returns the exit code. */
static int take_record(struct import *import, struct rf_slice record)
{
    struct rf_import_item item;
    uint64_t              number = import->records.number;
    const char           *given = options.table;
    char                  why[RF_IMPORT_WHY], table[64];
    _Static_assert(RF_PLAIN_WHY == RF_IMPORT_WHY, "one buffer for both");
    if (options.key_field != NULL) {
        if (!rf_plain_record(record, import->records.csv.key_field, &import->record, why)) {
            return refuse_record(import, why);
        }
        record = rf_buf_slice(&import->record);
    }
    if (!rf_import_item_parse(record, &import->value, &item, why)) {
        return refuse_record(import, why);
    }
    if (item.kind >= RF_IMPORT_LISTING) {
        return take_mark(import, &item);
    }
    if (given != NULL && item.table.size != 0 &&
        !rf_slice_is(rf_slice(item.table.data + 1, item.table.size - 2), given)) {
        return refuse_record(
            import, "its member 'table' names another table than --table; leave one of them out");
    }
    int code = has_room(import, &item) ? RF_EXIT_OK : send_batch(import, number);
    if (code == RF_EXIT_OK && may_be_set(item.one.value)) {
        name_table(&item, table);
        code = strcmp(table, import->asked_table) == 0 ? RF_EXIT_OK : ask_for_plugin(import, table);
    }
    if (code != RF_EXIT_OK) {
        return code;
    }
    if (import->cursor.time_s == 0) {
        import->cursor.time_s = (long long)time(NULL);
        import->opened_us = rf_clock_now().mono_us;
    }
    add_item(import, &item);
    bool cut = number + 1 == import->cursor.line + import->cursor.n_lines; /* by an earlier run */
    return cut || import->n == BATCH_OPS || import->text.size >= BATCH_BYTES
               ? send_batch(import, number + 1)
               : RF_EXIT_OK;
}

/* Waits for input while a batch is open. True: that batch is OPEN_MS old and must be sent, because the times to live of its items
 * would grow with its age. */
static bool wait_for_input(const struct import *import)
{
    struct pollfd input = {.fd = import->input, .events = POLLIN};
    uint64_t      age_ms = (rf_clock_now().mono_us - import->opened_us) / 1000;
    return import->cursor.time_s != 0 && import->cursor.n_lines == 0 &&
           (age_ms >= OPEN_MS || poll(&input, 1, (int)(OPEN_MS - age_ms)) == 0);
}

/* Returns the exit code. */
static int read_input(struct import *import)
{
    struct rf_buf *in = &import->records.in;
    uint8_t       *to = rf_buf_reserve(in, READ_BYTES);
    ssize_t        got = to == NULL ? -1 : read(import->input, to, READ_BYTES);
    if (got < 0) {
        if (!rf_is_interrupted()) {
            rf_notice("cannot read %s: %s",
                      import->input == STDIN_FILENO ? "standard input"
                                                    : import->transfer.cli->words[0],
                      strerror(to == NULL ? ENOMEM : errno));
        }
        return RF_EXIT_FAILED;
    }
    in->size += (size_t)got;
    import->records.ended = got == 0;
    return RF_EXIT_OK;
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
        code =
            import->records.number < import->cursor.line ? RF_EXIT_OK : take_record(import, record);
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
            code = read_input(import);
            code = code != RF_EXIT_OK ? code : take_records(import);
        }
    }
    if (code != RF_EXIT_OK || rf_is_interrupted()) {
        return code != RF_EXIT_OK ? code : RF_EXIT_FAILED;
    }
    if (import->records.number + 1 < import->cursor.line) {
        rf_notice("the input ends before the line of the cursor");
        return RF_EXIT_FAILED;
    }
    return send_batch(import, import->records.number + 1);
}

/* Returns the exit code. */
static int open_input(const struct rf_cli *cli, struct import *import)
{
    bool named = cli->n_words == 1 && strcmp(cli->words[0], "-") != 0;
    import->input = named ? open(cli->words[0], O_RDONLY | O_CLOEXEC) : STDIN_FILENO;
    if (import->input < 0) {
        rf_notice("cannot open %s: %s", cli->words[0], strerror(errno));
    }
    return import->input < 0 ? RF_EXIT_FAILED : RF_EXIT_OK;
}

/* Says what became of the input that was not stored. */
static void print_rest(const struct import *import, int code)
{
    char cursor[64];
    if (import->expired != 0) {
        rf_notice("%llu items had expired, and were left out", (unsigned long long)import->expired);
    }
    if (import->failed != 0) {
        rf_notice("%llu items were refused", (unsigned long long)import->failed);
    }
    if (code == RF_EXIT_OK && import->transfer.items + import->failed + import->expired == 0 &&
        options.cursor == NULL && !import->is_feed) {
        rf_notice(
            "warning: the input was empty, or had no item; an export that fails leaves such a file");
    }
    write_cursor(&import->cursor, cursor);
    if (import->has_wrong_record && import->transfer.items + import->failed == 0 &&
        options.cursor == NULL) {
        rf_notice("nothing was imported");
    } else if (code != RF_EXIT_OK && options.save_cursor != NULL) {
        rf_notice("to go on: changes --cursor-file %s", options.save_cursor);
    } else if (code != RF_EXIT_OK) {
        rf_notice(
            "stopped at %s %llu%s; to go on, with the same input and with the same credential: import --cursor %s%s",
            import->records.format <= RF_RECORDS_LINES ? "line" : "item", import->cursor.line,
            import->has_wrong_record ? ", and all before it is done. Mend it" : "", cursor,
            options.key_field != NULL ? " and the same --key-field" : "");
    }
}

static int run_import(struct rf_cli *cli)
{
    struct import *import = RF_NEW(struct import);
    int code = import == NULL ? RF_EXIT_FAILED : take_cursor(options.cursor, &import->cursor);
    code = code != RF_EXIT_OK ? code : open_input(cli, import);
    code = code != RF_EXIT_OK ? code : rf_transfer_init(&import->transfer, cli, false);
    if (code != RF_EXIT_OK) {
        rf_mem_free(import);
        return code;
    }
    import->transfer.input = import->input;
    import->request_bytes = SIZE_MAX;
    import->is_feed = options.save_cursor != NULL;
    import->has_cursor = import->is_feed && access(options.save_cursor, F_OK) == 0;
    import->records.csv.key_field = options.key_field;
    code = take_input(import);
    rf_transfer_fini(&import->transfer);
    print_rest(import, code);
    if (import->input != STDIN_FILENO) {
        close(import->input);
    }
    rf_records_fini(&import->records);
    code = code == RF_EXIT_OK && import->failed != 0 ? RF_EXIT_FAILED : code;
    if (code == RF_EXIT_OK && cli->json) {
        code = rf_cli_print_json(json_pack("{ss,sI,sI}", "title", "Done", "items",
                                           (json_int_t)import->transfer.items, "expired",
                                           (json_int_t)import->expired));
    }
    rf_buf_fini(&import->text);
    rf_buf_fini(&import->body);
    rf_buf_fini(&import->record);
    rf_buf_fini(&import->value);
    rf_mem_free(import);
    return code;
}

RF_COMMAND(
    import, .name = "import", .words = {"[FILE]", 0, 1}, .asks = RF_ANY_NODE, .run = run_import,
    .options = option_table, .takes = "table key-field cursor save-cursor",
    .help =
        "write the items of an export, `changes`, a JSON array or CSV; without FILE, of standard input",
    .example = "import --table carts carts.ndjson");
