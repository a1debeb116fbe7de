#include "cli/import/batch.h"

#include "base/hash.h"
#include "cli/command/request.h"
#include "cli/term/output.h"
#include "http/base64.h"
#include "http/json.h"
#include "http/scan.h"

#define WINDOW_S 900 /* the default of limits.idempotency_window */
#define FAILURES_SHOWN 10u

void rf_import_write_cursor(const struct rf_import_cursor *cursor, char ret_text[64])
{
    snprintf(ret_text, 64, "%llu-%016llx-%lld-%llu", cursor->line, cursor->random, cursor->time_s,
             cursor->n_lines);
}

int rf_import_take_cursor(const char *text, struct rf_import *import)
{
    struct rf_import_cursor *cursor = &import->cursor;
    char                     rest = 0;
    if (text == NULL) {
        uint64_t random = 0;
        bool     got = rf_cli_random(&random);
        *cursor = (struct rf_import_cursor){.line = 1, .random = random};
        return got ? RF_EXIT_OK : RF_EXIT_FAILED;
    }
    /* NOLINTNEXTLINE(bugprone-unchecked-string-to-number-conversion,cert-err34-c): the field widths rule out an overflow */
    if (sscanf(text, "%18llu-%16llx-%12lld-%12llu%c", &cursor->line, &cursor->random,
               &cursor->time_s, &cursor->n_lines, &rest) != 4 ||
        text[0] < '1' || text[0] > '9' || strstr(text, "--") != NULL) {
        rf_notice("'%s' is not a cursor that an import has printed", text);
        return RF_EXIT_USAGE;
    }
    /* The old time prolongs the life of items, so it stays only when a node may know the batch. */
    if (cursor->n_lines == 0 || (long long)time(NULL) - cursor->time_s > WINDOW_S) {
        import->forgotten = *cursor;
        *cursor = (struct rf_import_cursor){.line = cursor->line, .random = cursor->random};
    }
    return RF_EXIT_OK;
}

/* ---- Sending a batch ------------------------------------------------------------------------ */

/* Makes a request of operations that are not done. Returns their number. A node recognizes a repeated operation by the idempotency key
 * and its place in the batch, so an empty operation, which the node refuses, keeps the place of one that is done. */
static uint32_t make_request(struct rf_import *import)
{
    struct rf_buf *body = &import->body;
    const char    *table = import->options->table;
    uint32_t       n = 0, places = 0;
    size_t         bytes = 0;
    rf_buf_clear(body);
    rf_json_open(body, NULL, "{");
    rf_json_text(body, "table", table == NULL ? "default" : table);
    rf_json_open(body, "operations", "[");
    for (uint32_t i = 0; i < import->n; i++) {
        struct rf_import_op *op = &import->ops[i];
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

void rf_import_name_place(const struct rf_import *import, uint64_t number, uint64_t line,
                          char ret_place[RF_IMPORT_PLACE_SIZE])
{
    char item[32] = "";
    if (import->records.format == RF_RECORDS_ARRAY) {
        snprintf(item, sizeof(item), " (item %llu)",
                 (unsigned long long)(number - import->n_before));
    }
    snprintf(ret_place, RF_IMPORT_PLACE_SIZE, "line %llu%s%s%.300s", (unsigned long long)line, item,
             import->files.n > 1 ? " of " : "", import->files.n > 1 ? import->input.name : "");
}

static void print_failure(const struct rf_import *import, const struct rf_import_op *op,
                          struct rf_slice problem)
{
    json_t *root = json_loadb((const char *)problem.data, problem.size, 0, NULL), *error = NULL;
    size_t  i = 0;
    char    place[RF_IMPORT_PLACE_SIZE];
    rf_import_name_place(import, op->number, op->line, place);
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

static void refuse(struct rf_import *import, struct rf_import_op *op, struct rf_slice problem)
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
static int take_results(struct rf_import *import, struct rf_retries *retries)
{
    static const char *const outer[] = {"results", "siblings"}, *const inner[] = {"status", "body"};
    struct rf_transfer        *transfer = &import->transfer;
    struct rf_slice            answer[2] = {0}, result, problem = rf_slice(NULL, 0);
    const struct rf_import_op *again = NULL;
    bool                       limited = true;
    bool good = rf_scan_members(rf_buf_slice(&transfer->client.result.body), outer, 2, answer);
    struct rf_scan results = rf_scan_of(answer[0]);
    for (struct rf_import_op *op = import->ops; op < import->ops + import->n; op++) {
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
static void take_too_large(struct rf_import *import, uint32_t n_sent)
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

int rf_import_batch_send(struct rf_import *import, uint64_t line)
{
    struct rf_transfer *transfer = &import->transfer;
    struct rf_retries   retries = {0};
    char                key[64];
    int                 code = RF_EXIT_OK;
    uint32_t            n = 0;
    if (import->cursor.n_lines == 0) {
        import->cursor.n_lines = line - import->cursor.line;
    }
    rf_import_write_cursor(&import->cursor, key);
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
        transfer->client.keeps_credential = transfer->idempotency_key != NULL;
        rf_transfer_show(transfer);
    }
    transfer->client.keeps_credential = false;
    transfer->idempotency_key = NULL;
    if (import->text.failed || import->body.failed) {
        rf_notice("there is not enough memory");
        code = RF_EXIT_FAILED;
    }
    if (code == RF_EXIT_OK) {
        import->cursor = (struct rf_import_cursor){.line = line, .random = import->cursor.random};
        import->n = 0;
        memset(import->keys, 0, sizeof(import->keys));
        rf_buf_clear(&import->text);
    }
    return code;
}

/* ---- Filling a batch ------------------------------------------------------------------------ */

uint64_t rf_import_key_hash(const struct rf_import *import)
{
    return rf_hash64(rf_buf_slice(&import->key), 0) | UINT64_C(1) << 63;
}

/* Returns the place in import.keys that has the hash, or the free one where it belongs. */
static uint32_t place_of(const struct rf_import *import, uint64_t hash)
{
    uint32_t at = (uint32_t)(hash % RF_IMPORT_KEY_PLACES);
    while (import->keys[at] != 0 && import->keys[at] != hash) {
        at = (at + 1) % RF_IMPORT_KEY_PLACES;
    }
    return at;
}

bool rf_import_may_be_set(struct rf_slice value)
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
static void put_value(struct rf_import *import, const struct rf_import_item *item,
                      struct rf_import_value one, long long ttl_s)
{
    struct rf_buf *text = &import->text;
    rf_json_name(text, "value");
    (import->target.is_crdt && item->siblings.size == 0 && rf_import_may_be_set(one.value)
         ? put_set
         : rf_buf_append_slice)(text, one.value);
    if (one.expires_ms != 0) {
        rf_json_u64(text, "ttl", (uint64_t)ttl_s);
    } else if (one.ttl.size != 0) {
        rf_json_name(text, "ttl");
        rf_buf_append_slice(text, one.ttl);
    }
}

/* Adds one value of an item, unless it has expired. In a change feed or an incremental export, an expired value has replaced
 * an earlier one, so the item is deleted. */
static void add_value(struct rf_import *import, const struct rf_import_item *item,
                      struct rf_import_value one)
{
    struct rf_buf *text = &import->text;
    size_t         start = text->size;
    long long      ttl_s = one.expires_ms / 1000 - import->cursor.time_s;
    bool           is_change = import->copy.is_feed || import->document.written_us != 0;
    bool           has_expired = one.expires_ms != 0 && ttl_s < 1;
    bool           deletes =
        item->kind == RF_IMPORT_DELETE || (has_expired && is_change && item->siblings.size == 0);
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
    import->ops[import->n++] = (struct rf_import_op){.start = start,
                                                     .size = text->size - start,
                                                     .number = import->records.number,
                                                     .line = import->records.line};
}

void rf_import_batch_add(struct rf_import *import, const struct rf_import_item *item)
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
        uint64_t hash = rf_import_key_hash(import);
        import->keys[place_of(import, hash)] = hash;
    }
}

bool rf_import_batch_has_room(const struct rf_import *import, const struct rf_import_item *item)
{
    const struct rf_import_cursor *cursor = &import->cursor;
    return import->keys[place_of(import, rf_import_key_hash(import))] == 0 &&
           import->n + item->n_values <= RF_IMPORT_BATCH_OPS &&
           (cursor->n_lines == 0 || import->records.number < cursor->line + cursor->n_lines);
}
