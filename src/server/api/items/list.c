/* GET /api/v1/tables/{table}/items: pages of a table's items. A page consists of answers to several questions (core/shard/list.c), one
 * partition after another. Whatever a client asks for, a page has at most PAGE_BYTES and one more item.
 *
 * The cursor is only a place: partition, token and key. Nodes keep no state for it, so it is valid for ever and on every node. */
#include <stdio.h>

#include "base/assert.h"
#include "base/hash.h"
#include "base/hex.h"
#include "base/mem.h"
#include "config/spelling.h"
#include "format/codec.h"
#include "http/json.h"
#include "server/api/item_request.h"
#include "server/api/items/items.h"
#include "server/api/table_lookup.h"
#include "server/host/watches.h"
#include "server/http/access.h"
#include "server/http/admit.h"
#include "server/http/connection.h"
#include "server/http/quota.h"
#include "server/http/relay.h"
#include "server/http/watch.h"

#define LIMIT_DEFAULT 100u
#define LIMIT_MAX 1000u
#define PAGE_BYTES (1024u * 1024)
#define PAGE_US 500000u         /* after that, a page ends with what it has */
#define STEP_BYTES (64u * 1024) /* of rows that are asked for at a time */
#define CURSOR_FIXED 10u /* bytes before the key: log2 of the partitions, partition, token (8) */
#define CURSOR_MAX (CURSOR_FIXED + RF_KEY_MAX)
#define NDJSON "application/x-ndjson"

struct list {
    uint32_t limit, n;
    bool     values, lines;
    /* When the client waits for a change: of all rows that were read. */
    bool           too_many; /* for a page */
    uint64_t       tag;
    uint64_t       expiry_ms; /* of the one that expires first; 0: none does */
    size_t         n_prefix;
    uint8_t        prefix[RF_KEY_MAX];
    struct rf_role role; /* of the client: it gets no other keys */
    /* Where the listing goes on: in this partition, at this token behind this key. */
    uint32_t n_partitions, partition;
    uint64_t token;
    size_t   n_key;
    uint8_t  key[RF_KEY_MAX];
};

_Static_assert(sizeof(struct list) <= RF_LIST_BYTES, "all of it counts in the budget");

/* ---- Cursors -------------------------------------------------------------------------------- */

static void go_to(struct list *list, uint64_t token, struct rf_slice key)
{
    rf_assert(key.size <= RF_KEY_MAX);
    list->token = token;
    list->n_key = key.size;
    if (key.size != 0) {
        memcpy(list->key, key.data, key.size);
    }
}

static void put_cursor(struct rf_buf *body, const struct list *list)
{
    uint8_t bytes[CURSOR_MAX] = {0};
    char    digits[2 * CURSOR_MAX + 1];
    bool    hidden = !rf_role_has_key(&list->role, rf_slice(list->key, list->n_key)) &&
                  list->token != UINT64_MAX; /* the client must not learn of the key */
    size_t   n_key = hidden ? 0 : list->n_key;
    uint64_t token = list->token + (hidden && list->n_key != 0);
    while (1u << bytes[0] < list->n_partitions) {
        bytes[0]++;
    }
    bytes[1] = (uint8_t)list->partition;
    rf_store_le(bytes + 2, token, 8);
    memcpy(bytes + CURSOR_FIXED, list->key, n_key);
    rf_json_name(body, "cursor");
    rf_buf_append_str(body, "\"");
    rf_hex_write(bytes, CURSOR_FIXED + n_key, digits);
    rf_buf_append_str(body, digits);
    rf_buf_append_str(body, "\"");
}

static bool take_cursor(struct list *list, struct rf_slice text)
{
    uint8_t bytes[CURSOR_MAX];
    size_t  n = text.size / 2;
    if (text.size % 2 != 0 || n < CURSOR_FIXED || n > CURSOR_MAX ||
        !rf_hex_read((const char *)text.data, n, bytes)) {
        return false;
    }
    list->partition = bytes[1];
    go_to(list, rf_load_le(bytes + 2, 8), rf_slice(bytes + CURSOR_FIXED, n - CURSOR_FIXED));
    return bytes[0] <= 8 && 1u << bytes[0] == list->n_partitions && bytes[1] < list->n_partitions;
}

/* ---- The request ---------------------------------------------------------------------------- */

static bool take_limit(struct list *list, struct rf_slice text)
{
    uint64_t limit = 0;
    bool     good = rf_slice_number(text, &limit) && limit >= 1 && limit <= LIMIT_MAX;
    list->limit = good ? (uint32_t)limit : 0;
    return good;
}

static bool take_prefix(struct list *list, struct rf_slice text)
{
    list->n_prefix = text.size;
    if (text.size > RF_KEY_MAX) {
        return false;
    }
    if (text.size != 0) {
        memcpy(list->prefix, text.data, text.size);
    }
    return true;
}

/* NULL, or what is wrong with the parameter. */
static const char *take_parameter(struct list *list, struct rf_item_request *item,
                                  struct rf_slice name, struct rf_slice value)
{
    if (rf_slice_is(name, "wait") || rf_slice_is(name, "after")) {
        rf_item_take(item, rf_slice_is(name, "wait") ? RF_FIELD_WAIT : RF_FIELD_AFTER, value);
        return item->errors.size == 0
                   ? NULL
                   : "wait is a time from 1ms to 999s, and after the version of a listing";
    }
    if (rf_slice_is(name, "limit")) {
        return take_limit(list, value) ? NULL : "limit is a number from 1 to 1000";
    }
    if (rf_slice_is(name, "cursor")) {
        return take_cursor(list, value) ? NULL : "cursor is the text that the page before had";
    }
    if (rf_slice_is(name, "prefix")) {
        return take_prefix(list, value) ? NULL : "prefix has at most 2048 bytes";
    }
    if (rf_slice_is(name, "values")) {
        return rf_spelling_bool(value, &list->values) ? NULL : "values is true or false";
    }
    return "the parameters of a listing are limit, cursor, prefix, values, wait and after";
}

static const char *take_query(struct list *list, struct rf_item_request *item,
                              struct rf_slice query)
{
    struct rf_buf name = {0};
    struct rf_buf value = {0};
    const char   *why = NULL;
    enum rf_rc    rc = RF_OK;
    while (why == NULL && (rc = rf_http_query_next(&query, &name, &value).rc) == RF_OK) {
        why = take_parameter(list, item, rf_buf_slice(&name), rf_buf_slice(&value));
    }
    rf_buf_fini(&name);
    rf_buf_fini(&value);
    if (why == NULL && item->wait_ms != 0 && list->token + list->partition != 0) {
        why = "a listing that waits for changes has all items: it takes no cursor";
    }
    return why != NULL || rc == RF_NOT_FOUND ? why : rf_rc_text(RF_BAD_QUERY);
}

/* The question for the next rows. False: no memory. */
static bool next_question(const struct list *list, uint64_t table, bool watched,
                          struct rf_client_op *ret_op)
{
    rf_assert(list->partition < list->n_partitions);
    size_t          n_prefix = watched ? list->n_prefix : 0;
    struct rf_blob *blob =
        rf_blob_new(list->n_key + n_prefix + 1); /* also without a key there is one */
    if (blob == NULL) {
        return false;
    }
    memcpy(blob->data, list->key, list->n_key);
    memcpy(blob->data + list->n_key, list->prefix, n_prefix);
    *ret_op = (struct rf_client_op){
        .kind = RF_CLIENT_GET,
        .strong = true,
        .watched = watched,
        .table = table,
        .page = {.n_partitions = list->n_partitions,
                 .partition = list->partition,
                 .token = list->token,
                 .max_bytes = STEP_BYTES},
        .row = {.key = rf_slice(blob->data, list->n_key), .blob = blob},
        .context = rf_slice(blob->data + list->n_key, n_prefix),
    };
    return true;
}

/* Goes on with the next question. False: no memory. */
static bool prepare_next(struct rf_item_op *op)
{
    struct rf_client_op next;
    if (!next_question(op->list, op->client.table, op->watch != NULL, &next)) {
        return false;
    }
    rf_exchange_replace(op, &next);
    rf_blob_drop(next.row.blob);
    return true;
}

/* ---- The page ------------------------------------------------------------------------------- */

static bool is_wanted(const struct list *list, struct rf_slice key)
{
    return key.size >= list->n_prefix && memcmp(key.data, list->prefix, list->n_prefix) == 0 &&
           rf_role_has_key(&list->role, key);
}

/* What the client can notice of a row. */
static void note_row(struct list *list, const struct rf_row *row)
{
    bool     set = (row->flags & RF_ROW_SET) != 0;
    uint64_t state[4] = {list->tag, row->version.hlc, row->version.writer,
                         set ? rf_hash64(row->value, 0) : row->expiry_ms};
    if (row->version.writer == 0) { /* writes with one client timestamp have one version */
        state[2] = rf_hash64(row->value, 0);
    }
    list->tag = rf_hash64(row->key, rf_hash64(rf_slice(state, sizeof(state)), 0));
    if (row->expiry_ms != 0 && (list->expiry_ms == 0 || row->expiry_ms < list->expiry_ms)) {
        list->expiry_ms = row->expiry_ms;
    }
}

static bool is_full(const struct rf_item_op *op)
{
    const struct list *list = op->list;
    return list->n == list->limit || op->result.size >= PAGE_BYTES;
}

/* Appends the rows until the page is full, and goes on behind the last one. Returns RF_OK, or why a row cannot be shown: a
 * listing without it would look complete. */
static enum rf_rc add_rows(struct rf_item_op *op, const struct rf_reply *reply)
{
    struct list    *list = op->list;
    struct rf_slice rows = reply->row.value;
    struct rf_row   row;
    const uint64_t  seed = rf_shard_view(op->exchange->host->shard)->ring->seed;
    while (rows.size != 0 && rf_ok(rf_row_decode(&rows, &row))) {
        if (!is_wanted(list, row.key)) {
            continue;
        }
        if (is_full(op)) {
            list->too_many = true;
            return RF_OK;
        }
        size_t size = op->result.size;
        rf_buf_append_str(&op->result, list->n == 0 ? "" : list->lines ? "\n" : ",");
        enum rf_rc rc = rf_api_put_listed(&op->result, op, &row, list->values);
        if (rc == RF_OK) {
            list->n++;
            note_row(list, &row);
        } else if (rc == RF_ITEM_NOT_FOUND) {
            op->result.size = size;
        } else {
            return rc;
        }
        go_to(list, rf_ring_token(seed, row.key), row.key);
    }
    go_to(list, reply->next, reply->row.key);
    if (reply->over) {
        list->partition++;
        go_to(list, 0, rf_slice(NULL, 0));
    }
    return RF_OK;
}

static void finish(struct rf_item_op *op)
{
    const struct list   *list = op->list;
    struct rf_buf        body = {0};
    char                 tag[20];
    struct rf_http_field etag = {"ETag", tag};
    snprintf(tag, sizeof(tag), "\"%016llx\"", (unsigned long long)list->tag);
    bool more = list->partition < list->n_partitions;
    rf_buf_append_str(&body, list->lines ? "" : "{\"items\":[");
    rf_buf_append_slice(&body, rf_buf_slice(&op->result));
    if (list->lines) {
        rf_buf_append_str(&body, list->n == 0 ? "" : "\n");
        rf_buf_append_str(&body, more ? "{" : "");
    } else {
        rf_json_close(&body, "]");
    }
    if (more) {
        put_cursor(&body, list);
    } else if (op->watch != NULL && !list->lines) {
        rf_json_hex(&body, "version", list->tag);
    }
    if (!list->lines || more) {
        rf_json_close(&body, "}");
        rf_buf_append_str(&body, list->lines ? "\n" : "");
    }
    if (body.failed || op->result.failed) {
        rf_exchange_problem(op->exchange, RF_NO_MEMORY, NULL, NULL);
    } else {
        rf_exchange_answer(op->exchange, 200, list->lines ? NDJSON : "application/json",
                           rf_buf_slice(&body), op->watch != NULL ? &etag : NULL);
    }
    rf_buf_fini(&body);
}

/* The client waits for a change, and there is none, or the listing has failed: it begins again later. False: the client gets what
 * there is. */
static bool rests(struct rf_item_op *op, enum rf_rc rc)
{
    struct list *list = op->list;
    char         tag[20];
    uint64_t     expiry_ms = list->expiry_ms;
    snprintf(tag, sizeof(tag), "%016llx", (unsigned long long)list->tag);
    if (op->watch == NULL || (rc == RF_OK && strcmp(tag, op->watch->after) != 0)) {
        return false;
    }
    list->n = 0;
    list->tag = 0;
    list->expiry_ms = 0;
    list->partition = 0;
    go_to(list, 0, rf_slice(NULL, 0));
    rf_buf_fini(&op->result);
    rf_exchange_hold(op->exchange, RF_LIST_BYTES);
    if (!prepare_next(op)) {
        rf_exchange_problem(op->exchange, RF_NO_MEMORY, NULL, NULL);
        return true;
    }
    return rf_api_watch_rests(op, rc, tag, expiry_ms);
}

/* Is the listing over? One that waits for changes has all items on one page. */
static bool is_over(const struct rf_item_op *op)
{
    const struct list *list = op->list;
    uint64_t           now_us = rf_loop_now(&op->exchange->host->base.loop).mono_us;
    return list->partition == list->n_partitions || list->too_many ||
           (op->watch == NULL && (is_full(op) || now_us - op->started_us > PAGE_US));
}

static void on_rows(struct rf_item_op *op, const struct rf_reply *reply)
{
    struct list *list = op->list;
    rf_assert(list != NULL && list->n <= list->limit);
    if (reply->rc != RF_OK) {
        if (!rests(op, reply->rc)) {
            rf_api_item_answer(op, reply);
        }
        return;
    }
    enum rf_rc  rc = add_rows(op, reply);
    const char *why = NULL;
    if (rc == RF_OK && !rf_admit_has_room(op->exchange->host, op->result.size)) {
        rc = RF_OVERLOADED;
        why = "limits.client_memory is reached";
    } else if (rc == RF_OK && op->watch != NULL && list->too_many) {
        rc = RF_INVALID_VALUE;
        why =
            "too many items to wait for a change of them: they must fit on one page. Use a longer prefix";
    }
    if (rc != RF_OK) {
        rf_exchange_problem(op->exchange, rc, why, NULL);
        return;
    }
    rf_exchange_hold(op->exchange, RF_LIST_BYTES + op->result.size);
    if (op->exchange->conn != NULL) {
        rf_exchange_count(op->exchange->conn);
    }
    if (!is_over(op)) {
        if (prepare_next(op)) {
            rf_exchange_repeat(op);
        } else {
            rf_exchange_problem(op->exchange, RF_NO_MEMORY, NULL, NULL);
        }
    } else if (!rests(op, RF_OK)) {
        finish(op);
    }
}

/* RF_OK, or the problem with its detail in the item. */
static enum rf_rc prepare(struct rf_exchange *exchange, struct rf_item_request *item,
                          struct list *list)
{
    const struct rf_http_request *request = exchange->request;
    struct rf_item_op            *op = &exchange->one;
    list->role = *exchange->role;
    list->n_partitions = rf_engine_n_partitions(exchange->host->base.server->engine);
    list->lines = !rf_http_accepts(request, "application/json");
    if (list->lines && !rf_http_accepts(request, NDJSON)) {
        snprintf(item->detail, sizeof(item->detail), "use application/json or " NDJSON);
        return RF_NOT_ACCEPTABLE;
    }
    const char *why = take_query(list, item, request->query);
    if (why != NULL) {
        snprintf(item->detail, sizeof(item->detail), "%s", why);
        return RF_BAD_QUERY;
    }
    if (list->limit == 0) {
        list->limit = item->wait_ms != 0 ? LIMIT_MAX : LIMIT_DEFAULT;
    }
    rf_item_take(item, RF_FIELD_TABLE, exchange->captured[0]);
    if (item->errors.size == 0) {
        item->rc = rf_access_item(exchange->role, RF_MAY_READ, item->table, rf_slice(NULL, 0),
                                  item->detail);
    }
    const struct rf_table *table =
        item->errors.size == 0 && item->rc == RF_OK ? rf_api_table(exchange->host, item) : NULL;
    if (table != NULL) {
        item->rc = rf_quota_table(exchange, table, item->detail);
    }
    if (table == NULL || item->rc != RF_OK) {
        return item->rc == RF_OK ? RF_TABLE_NOT_FOUND : item->rc;
    }
    *op = (struct rf_item_op){
        .exchange = exchange,
        .on_reply = on_rows,
        .siblings = table->keeps_siblings,
    };
    if (!next_question(list, table->id, item->wait_ms != 0, &op->client)) {
        return RF_NO_MEMORY;
    }
    op->conflict = rf_plugin_use_take(table->conflict);
    op->list = list;
    op->token = rf_watch_prefix_token(table->id, rf_slice(list->prefix, list->n_prefix));
    exchange->ops = op;
    exchange->n_ops = 1;
    return item->wait_ms == 0 || rf_api_make_watch(op, item) ? RF_OK : RF_NO_MEMORY;
}

void rf_api_list(struct rf_exchange *exchange)
{
    if (!rf_receive_has_room(exchange, RF_LIST_BYTES)) {
        rf_exchange_problem(exchange, RF_OVERLOADED, "limits.client_memory is reached", NULL);
        return;
    }
    struct rf_item_request item = {.kind = RF_CLIENT_GET};
    struct list           *list = RF_NEW(struct list);
    enum rf_rc             rc = list == NULL ? RF_NO_MEMORY : prepare(exchange, &item, list);
    if (rc != RF_OK && exchange->n_ops == 0) {
        rf_mem_free(list); /* else it belongs to the operation */
    }
    if (rc == RF_OK) {
        rf_exchange_run(exchange);
    } else {
        if (!item.elsewhere || !rf_relay(exchange, item.detail)) {
            rf_exchange_problem(exchange, rc, item.detail[0] == 0 ? NULL : item.detail, NULL);
        }
    }
    rf_item_fini(&item);
}
