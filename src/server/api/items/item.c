/* Requests for items: from HTTP to a client operation. The reply becomes a response in item_answer.c. */
#include <stdio.h>

#include "base/assert.h"
#include "base/mem.h"
#include "format/set.h"
#include "http/json.h"
#include "io/clock.h"
#include "plugins/call/conflict.h"
#include "server/api/item_request.h"
#include "server/api/items/context.h"
#include "server/api/items/idempotency.h"
#include "server/api/items/items.h"
#include "server/api/table_lookup.h"
#include "server/http/access.h"
#include "server/http/audit_lines.h"
#include "server/http/quota.h"
#include "server/http/relay.h"

/* ---- Table and replicas ------------------------------------------------------------------- */

/* Names of the replicas for Ringfort-Replicas, so that clients can go straight to one (D21). */
static void name_replicas(struct rf_exchange *exchange, const struct rf_table *table,
                          struct rf_slice key)
{
    const struct rf_view *view = rf_shard_view(exchange->host->shard);
    size_t                at = 0;
    if (table->side[0].serving == NULL) {
        return;
    }
    size_t          position = rf_ring_find(view->ring, rf_view_token(view, table, key));
    const uint16_t *members = table->near + position * table->n_near;
    for (uint32_t i = 0; i < table->n_near && at < sizeof(exchange->replicas); i++) {
        rf_assert(members[i] < view->ring->n_members);
        const char *name = view->ring->members[members[i]].name;
        size_t      n = strlen(name);
        if (at + n + 2 > sizeof(exchange->replicas)) {
            break;
        }
        if (i != 0) {
            exchange->replicas[at++] = ',';
        }
        memcpy(exchange->replicas + at, name, n);
        at += n;
    }
    rf_assert(at < sizeof(exchange->replicas));
    exchange->replicas[at] = 0;
}

/* ---- Checks that need table and clock ----------------------------------------------------- */

/* A client's timestamp must not be older than half of tombstone_grace: the tombstone of a newer delete could be purged
 * already, and the deleted item would come back. Nor may it be more than clock.max_ahead in the future (D17). */
static void check_timestamp(const struct rf_server *server, const struct rf_table *table,
                            struct rf_item_request *item)
{
    uint64_t now_ms = rf_clock_now().wall_ms;
    uint64_t grace_ms = table->tombstone_grace_ms;
    char     text[160];
    if (item->timestamp_ms > now_ms + (uint64_t)server->config.clock.max_ahead_ms) {
        snprintf(text, sizeof(text), "is %llu ms in the future; clock.max_ahead is %lld ms",
                 (unsigned long long)(item->timestamp_ms - now_ms),
                 (long long)server->config.clock.max_ahead_ms);
        rf_item_error(item, "timestamp", text);
    } else if (item->timestamp_ms + grace_ms / 2 < now_ms) {
        item->rc = RF_TIMESTAMP_TOO_OLD; /* replicas answer the same for a write that comes late */
        snprintf(item->detail, sizeof(item->detail),
                 "it is %llu ms old; half of tombstone_grace is %llu ms",
                 (unsigned long long)(now_ms - item->timestamp_ms),
                 (unsigned long long)(grace_ms / 2));
    }
}

/* In a table with siblings a client's timestamp would give two writes one name. Takes the context apart. */
static void check_siblings(const struct rf_exchange *exchange, const struct rf_table *table,
                           struct rf_item_request *item)
{
    const struct rf_context_scope scope = {
        .secret = rf_shard_view(exchange->host->shard)->ring->seed,
        .table = table->id,
        .key = rf_buf_slice(&item->key),
    };
    struct rf_buf entries = {0};
    if (item->timestamp_ms != 0) {
        rf_item_error(item, "timestamp",
                      "the server timestamps all writes to a table with siblings");
    }
    if (item->value_size > RF_SET_WRITE_MAX) {
        item->rc = RF_TOO_LARGE;
        snprintf(item->detail, sizeof(item->detail),
                 "the value has %llu bytes; in a table with siblings all values of a key may have "
                 "%u together",
                 (unsigned long long)item->value_size, RF_SET_WRITE_MAX);
        return;
    }
    if (item->context.size != 0 && item->key.size != 0) {
        item->rc = rf_context_take(rf_buf_slice(&item->context), &scope, &entries).rc;
        rf_buf_fini(&item->context);
        item->context = entries;
    }
    if (rf_conflict_merges(table->conflict)) {
        rf_buf_clear(
            &item->context); /* each write contains all that there is; a delete removes all */
    }
}

/* Is the header's media type this one (lower case), with or without parameters? */
static bool is_media(struct rf_slice type, const char *media)
{
    size_t n = strlen(media);
    for (size_t i = 0; i < n && type.size >= n; i++) {
        uint8_t c = type.data[i];
        if ((c >= 'A' && c <= 'Z' ? c + 32 : c) != media[i]) {
            return false;
        }
    }
    return type.size == n ||
           (type.size > n && (type.data[n] == ';' || type.data[n] == ' ' || type.data[n] == '\t'));
}

static bool is_merge_patch(const struct rf_exchange *exchange)
{
    struct rf_slice type = rf_http_header(exchange->request, "content-type");
    return type.data != NULL && is_media(type, "application/merge-patch+json");
}

static bool check_item(struct rf_item_op *op, struct rf_item_request *item,
                       const struct rf_table **ret_table)
{
    static const enum rf_audit_op verbs[] = {[RF_CLIENT_GET] = RF_AUDIT_GET,
                                             [RF_CLIENT_PUT] = RF_AUDIT_PUT,
                                             [RF_CLIENT_DELETE] = RF_AUDIT_DELETE};
    struct rf_exchange           *exchange = op->exchange;
    if (item->rc == RF_OK) {
        item->rc = rf_audit_access(exchange, item->update ? RF_AUDIT_UPDATE : verbs[item->kind],
                                   rf_item_table(item), rf_buf_slice(&item->key), &op->audit_note,
                                   item->detail);
    }
    if (item->rc != RF_OK) {
        exchange->batch.lacks_line = exchange->batch.lacks_line || item->rc == RF_AUDIT_BEHIND;
        return false;
    }
    const struct rf_table *table = rf_api_table(exchange->host, item);
    if (table == NULL) {
        return false;
    }
    if (!exchange->batch.is) { /* a batch is admitted as a whole */
        item->rc = rf_quota_table(exchange, table, item->detail);
        if (item->rc != RF_OK) {
            return false;
        }
        if (item->key.size != 0) {
            name_replicas(exchange, table, rf_buf_slice(&item->key));
        }
    }
    if (item->quorum > table->side[0].copies) {
        rf_item_error(
            item, item->kind == RF_CLIENT_GET ? "r" : "w",
            rf_regions_are_apart(&table->side[0].regions)
                ? "is above the table's replication factor in the region that serves the request"
                : "is above the table's n");
    }
    *ret_table = table;
    if (item->update && rf_table_is_local(table)) {
        item->rc = RF_QUORUM_IS_LOCAL;
        return false;
    }
    if (item->update) {
        return item->errors.size == 0 &&
               rf_api_check_update(exchange, table, item, is_merge_patch(exchange));
    }
    if (table->keeps_siblings) {
        check_siblings(exchange, table, item);
    } else if (item->context.size != 0) {
        rf_item_error(item, "context",
                      "is for tables with siblings; this table uses last write wins");
    }
    if (item->timestamp_ms != 0 && !table->keeps_siblings) {
        check_timestamp(exchange->host->base.server, table, item);
    }
    return item->rc == RF_OK && item->errors.size == 0;
}

/* A body is JSON, also without a Content-Type, and with that of a form, which is what `curl -d` sends. */
static bool media_ok(const struct rf_exchange *exchange)
{
    struct rf_slice type = rf_http_header(exchange->request, "content-type");
    return type.data == NULL || is_media(type, "application/json") ||
           is_media(type, "application/x-www-form-urlencoded");
}

/* Without this check, a compressed body would be reported as invalid JSON. */
static bool encoding_ok(const struct rf_exchange *exchange)
{
    struct rf_slice encoding = rf_http_header(exchange->request, "content-encoding");
    return encoding.data == NULL || (is_media(encoding, "identity") &&
                                     !rf_http_repeats(exchange->request, "content-encoding"));
}

/* ---- Starting ----------------------------------------------------------------------------- */

static void refuse_item(struct rf_item_op *op, struct rf_item_request *item)
{
    struct rf_buf extra = {0};
    if (item->elsewhere && op->exchange->batch.is) {
        op->exchange->batch.elsewhere = true;
    } else if (item->elsewhere && rf_relay(op->exchange, item->detail)) {
        return;
    }
    if (item->rc == RF_OK) {
        item->rc = RF_INVALID_VALUE;
        rf_json_open(&extra, "errors", "[");
        rf_buf_append_slice(&extra, rf_buf_slice(&item->errors));
        rf_json_close(&extra, "]");
    }
    if (item->kind != RF_CLIENT_GET) {
        rf_json_text(&extra, "write_outcome", "not_applied");
    }
    rf_api_item_problem(op, item->rc, item->detail[0] == 0 ? NULL : item->detail,
                        rf_api_extra(&extra, item->kind == RF_CLIENT_GET ? "" : RF_NOT_APPLIED));
    rf_buf_fini(&extra);
}

/* Key and value in one blob: what the operation's row points into. */
static bool make_row(struct rf_item_request *item, struct rf_row *ret_row)
{
    size_t key_size = item->key.size;
    bool   key_only = item->blob == NULL;
    if (key_only) {
        item->blob = rf_blob_copy(rf_buf_slice(&item->key));
    }
    if (item->blob == NULL) {
        item->rc = RF_NO_MEMORY;
        return false;
    }
    rf_assert(key_size >= 1 && key_size <= RF_KEY_MAX);
    rf_assert(key_size + item->value_size <= item->blob->size);
    uint8_t *key = item->blob->data;
    memcpy(key, item->key.data, key_size);
    *ret_row = (struct rf_row){
        .key = rf_slice(key, key_size),
        .value = rf_slice(key + key_size, key_only ? 0 : item->value_size),
        .blob = item->blob,
    };
    return true;
}

/* Moves key, value and context into one blob, as the operation wants them. */
static bool add_context(struct rf_item_request *item, struct rf_row *row,
                        struct rf_slice *ret_context)
{
    const struct rf_slice parts[3] = {row->key, row->value, rf_buf_slice(&item->context)};
    struct rf_blob       *blob = rf_blob_new(parts[0].size + parts[1].size + parts[2].size);
    uint8_t              *to = blob == NULL ? NULL : blob->data;
    if (blob == NULL) {
        item->rc = RF_NO_MEMORY;
        return false;
    }
    for (uint32_t i = 0; i < 3; i++) {
        if (parts[i].size != 0) {
            memcpy(to, parts[i].data, parts[i].size);
        }
        to += parts[i].size;
    }
    row->key = rf_slice(blob->data, parts[0].size);
    row->value = rf_slice(blob->data + parts[0].size, parts[1].size);
    *ret_context = rf_slice(to - parts[2].size, parts[2].size);
    rf_blob_drop(item->blob);
    row->blob = item->blob = blob;
    return true;
}

/* What a request has besides its fields. */
struct extras {
    struct rf_slice         context; /* entries, in the row's blob */
    struct rf_retry_headers retry;
    uint32_t number; /* in its batch, from 1 on: each operation has a key of its own */
    bool     raw;    /* the value travels as it is */
};

static void add_key(const struct rf_exchange *exchange, struct rf_client_op *op,
                    const struct extras *extras)
{
    struct rf_slice principal = rf_slice_str(rf_access_writer(exchange));
    rf_idem_fill(op, principal, extras->retry.key,
                 rf_shard_view(exchange->host->shard)->ring->seed);
    for (uint32_t i = 0; i < 4; i++) {
        op->idem.hash[i] ^= (uint8_t)(extras->number >> (8 * i));
    }
    if (extras->retry.stamp_us != 0) {
        rf_idem_stamp(op, extras->retry.stamp_us);
    }
}

static bool fill_op(struct rf_exchange *exchange, struct rf_item_op *op,
                    const struct rf_item_request *item, const struct rf_table *table,
                    const struct rf_row *row, const struct extras *extras)
{
    bool    read = item->kind == RF_CLIENT_GET;
    bool    strong = item->strong;
    uint8_t quorum = read ? table->side[0].read_quorum : table->side[0].write_quorum;
    rf_assert(exchange->n_ops == 0 && item->quorum <= table->side[0].copies);
    if (read && !rf_item_given(item, RF_FIELD_CONSISTENCY)) {
        strong = table->default_strong;
    }
    rf_blob_take(row->blob);
    *op = (struct rf_item_op){
        .exchange = exchange,
        .on_reply = rf_api_item_answer,
        .token = rf_view_token(rf_shard_view(exchange->host->shard), table, row->key),
        .conflict = rf_plugin_use_take(table->conflict),
        .siblings = table->keeps_siblings,
        .weak = item->quorum != 0 && item->quorum < quorum,
        .raw = extras->raw,
        .audit_note = op->audit_note,
        .client = {.kind = item->kind,
                   .strong = strong,
                   .explain = item->explain,
                   .quorum = item->quorum,
                   .table = table->id,
                   .ttl_s = item->ttl_s,
                   .timestamp_ms = item->timestamp_ms,
                   .row = *row,
                   .context = extras->context},
    };
    op->item = rf_item_hash(&table->groups, op->token, row->key);
    if (extras->retry.key.data != NULL) {
        add_key(exchange, &op->client, extras);
    }
    if (item->update || (exchange->precondition != NULL && op->client.versioning == RF_BY_KEY)) {
        return rf_api_make_patch(op, item, is_merge_patch(exchange));
    }
    return (read || exchange->precondition == NULL || rf_api_make_conditional(op)) &&
           (item->wait_ms == 0 || rf_api_make_watch(op, item));
}

/* A condition needs versions that follow each other, and a record that contains the value. */
static bool check_condition(const struct rf_table *table, struct rf_item_request *item,
                            const struct rf_precondition *precondition)
{
    if (precondition == NULL || item->kind == RF_CLIENT_GET) {
        return true;
    }
    if (table->keeps_siblings) {
        item->rc = RF_BAD_REQUEST;
        snprintf(
            item->detail, sizeof(item->detail), "%s",
            rf_conflict_merges(table->conflict)
                ? "this table's plugin merges all writes, so it takes no condition; send the change without one, and with an Idempotency-Key if it must count once"
                : "a table with siblings takes no condition for writes; send the context of what you have read");
    } else if (rf_table_is_local(table)) {
        item->rc = RF_QUORUM_IS_LOCAL;
    } else if (item->timestamp_ms != 0) {
        rf_item_error(item, "timestamp", "the server timestamps all writes with a condition");
    } else if (item->value_size > RF_IDEM_VALUE_MAX) {
        item->rc = RF_TOO_LARGE;
        snprintf(item->detail, sizeof(item->detail),
                 "the value has %llu bytes; with a condition it may have %u",
                 (unsigned long long)item->value_size, RF_IDEM_VALUE_MAX);
    }
    return item->rc == RF_OK && item->errors.size == 0;
}

/* The shard machine checks the table and the time. */
static bool check_stamp(struct rf_item_request *item)
{
    if (item->timestamp_ms != 0) {
        item->rc = RF_BAD_REQUEST;
        snprintf(item->detail, sizeof(item->detail),
                 "a write has a timestamp or Ringfort-Stamp, not both");
    }
    return item->rc == RF_OK;
}

static bool check_key(const struct rf_exchange *exchange, struct rf_item_request *item)
{
    if (item->explain && (item->update || exchange->precondition != NULL)) {
        item->rc = RF_BAD_REQUEST;
        snprintf(item->detail, sizeof(item->detail),
                 "a write with a condition and explain=true takes no Idempotency-Key");
    }
    return item->rc == RF_OK;
}

/* Makes the operation of a request that has been taken apart. False: it is refused, and has its answer. */
static bool make_op(struct rf_exchange *exchange, struct rf_item_op *op,
                    struct rf_item_request *item, struct extras *extras)
{
    const struct rf_table *table = NULL;
    struct rf_row          row = {0};
    op->exchange = exchange;
    if (!check_item(op, item, &table) || (extras->retry.stamp_us != 0 && !check_stamp(item)) ||
        !check_condition(table, item, exchange->precondition) ||
        (extras->retry.key.data != NULL && !check_key(exchange, item)) || !make_row(item, &row) ||
        (item->context.size != 0 && !add_context(item, &row, &extras->context))) {
        refuse_item(op, item);
        return false;
    }
    if (!fill_op(exchange, op, item, table, &row, extras)) {
        rf_assert(!exchange->batch.is);
        exchange->ops = op; /* freed with the answer */
        exchange->n_ops = 1;
        item->rc = RF_NO_MEMORY;
        refuse_item(op, item);
        return false;
    }
    return true;
}

void rf_api_make_op(struct rf_exchange *exchange, struct rf_item_op *op,
                    struct rf_item_request *item, struct rf_retry_headers retry, uint32_t number)
{
    struct extras extras = {
        .retry = item->kind == RF_CLIENT_GET ? (struct rf_retry_headers){.stamp_us = 0} : retry,
        .number = number + 1};
    (void)make_op(exchange, op, item, &extras);
}

enum rf_rc rf_api_check_json(const struct rf_exchange *exchange, const char **ret_why)
{
    bool media = media_ok(exchange);
    *ret_why =
        media ? "the body must not have a Content-Encoding" : "the body must be application/json";
    return media && encoding_ok(exchange) ? RF_OK : RF_UNSUPPORTED_MEDIA;
}

enum rf_rc rf_api_take_retry(const struct rf_exchange *exchange, struct rf_retry_headers *ret_retry,
                             const char **ret_why)
{
    enum rf_rc rc = rf_idem_header(exchange->request, &ret_retry->key, ret_why).rc;
    return rc != RF_OK ? rc
                       : rf_idem_stamp_header(exchange->request, ret_retry->key,
                                              &ret_retry->stamp_us, ret_why)
                             .rc;
}

/* Takes what the headers have. RF_OK, or the problem with its detail, a constant. */
static enum rf_rc take_headers(const struct rf_exchange *exchange, struct rf_item_request *item,
                               struct extras *extras, const char **ret_why)
{
    const struct rf_http_request *request = exchange->request;
    struct rf_slice               context = rf_http_header(request, "ringfort-context");
    bool                          write = item->kind != RF_CLIENT_GET;
    bool has_body = item->kind == RF_CLIENT_PUT || (write && exchange->body.size != 0);
    /* Reads are idempotent as they are. */
    if (write && rf_api_take_retry(exchange, &extras->retry, ret_why) != RF_OK) {
        return RF_BAD_REQUEST;
    }
    if (extras->retry.stamp_us != 0 && (item->update || exchange->precondition != NULL)) {
        *ret_why = "an update or a write with a condition cannot have a Ringfort-Stamp";
        return RF_BAD_REQUEST;
    }
    if (has_body && !extras->raw && !item->update &&
        rf_api_check_json(exchange, ret_why) != RF_OK) {
        return RF_UNSUPPORTED_MEDIA;
    }
    if (has_body && !encoding_ok(exchange)) {
        *ret_why = "the body must not have a Content-Encoding";
        return RF_UNSUPPORTED_MEDIA;
    }
    if (context.data != NULL && rf_http_repeats(request, "ringfort-context")) {
        *ret_why = "a request has one Ringfort-Context at most";
        return RF_BAD_REQUEST;
    }
    if (context.data != NULL) {
        rf_item_take(item, RF_FIELD_CONTEXT, context);
    }
    return RF_OK;
}

/* Takes table and key from the path. */
static void take_path(const struct rf_exchange *exchange, struct rf_item_request *item)
{
    static const char *const        names[RF_CAPTURES_MAX] = {"table", "key"};
    static const enum rf_item_field fields[RF_CAPTURES_MAX] = {RF_FIELD_TABLE, RF_FIELD_KEY};
    for (uint32_t i = 0; i < RF_CAPTURES_MAX; i++) {
        struct rf_buf text = {0};
        if (rf_ok(rf_http_decode(exchange->captured[i], false, &text))) {
            rf_item_take(item, fields[i], rf_buf_slice(&text));
        } else {
            rf_item_error(item, names[i], "has an invalid escape: use % and two hex digits");
        }
        rf_buf_fini(&text);
    }
}

/* Takes the query, and a body that is the value as it is. */
static void take_raw(const struct rf_exchange *exchange, struct rf_item_request *item)
{
    struct rf_slice ttl = rf_http_header(exchange->request, "ringfort-ttl");
    if (ttl.data != NULL && rf_http_repeats(exchange->request, "ringfort-ttl")) {
        rf_item_error(item, "ttl", "is given in several Ringfort-TTL headers");
    } else if (ttl.data != NULL) {
        rf_item_take(item, RF_FIELD_TTL, ttl);
    }
    item->raw = item->kind == RF_CLIENT_PUT;
    rf_item_parse(item, exchange->request->query, exchange->body);
    if (item->raw) { /* last: its blob has room for the key, which may be in the query */
        rf_item_take_raw(item, exchange->body);
    }
}

static void start_item(struct rf_exchange *exchange, enum rf_client_kind kind, bool raw)
{
    const char            *why = NULL;
    struct extras          extras = {.raw = raw};
    struct rf_item_request item = {
        .kind = kind,
        .update = exchange->method == RF_HTTP_PATCH,
        .max_value_bytes = (uint64_t)exchange->host->live.max_value_bytes,
    };
    item.rc = take_headers(exchange, &item, &extras, &why);
    if (item.rc != RF_OK) {
        snprintf(item.detail, sizeof(item.detail), "%s", why);
    } else if (raw || item.update) {
        if (raw) {
            take_path(exchange, &item);
        }
        take_raw(exchange, &item);
    } else {
        rf_item_parse(&item, exchange->request->query, exchange->body);
    }
    if (make_op(exchange, &exchange->one, &item, &extras)) {
        exchange->ops = &exchange->one;
        exchange->n_ops = 1;
        rf_exchange_run(exchange);
    }
    rf_item_fini(&item);
}

void rf_api_item_get(struct rf_exchange *exchange)
{
    start_item(exchange, RF_CLIENT_GET, false);
}

void rf_api_item_put(struct rf_exchange *exchange)
{
    start_item(exchange, RF_CLIENT_PUT, false);
}

void rf_api_item_delete(struct rf_exchange *exchange)
{
    start_item(exchange, RF_CLIENT_DELETE, false);
}

void rf_api_raw_get(struct rf_exchange *exchange)
{
    start_item(exchange, RF_CLIENT_GET, true);
}

void rf_api_raw_put(struct rf_exchange *exchange)
{
    start_item(exchange, RF_CLIENT_PUT, true);
}

void rf_api_raw_delete(struct rf_exchange *exchange)
{
    start_item(exchange, RF_CLIENT_DELETE, true);
}
