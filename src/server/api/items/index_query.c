/* POST /api/v1/tables/{table}/indexes/{index}/query: one page of an index query. core/query.c decides what is asked and read, and this file runs
 * those operations. The first round is the exchange's own operation, so it waits for earlier requests of the connection. */
#include <stdio.h>

#include "base/mem.h"
#include "base/text.h"
#include "config/tree.h"
#include "core/query.h"
#include "format/summary.h"
#include "http/base64.h"
#include "http/json.h"
#include "server/api/items/index_request.h"
#include "server/api/items/items.h"
#include "server/api/pager.h"
#include "server/api/table_lookup.h"
#include "server/http/admit.h"
#include "server/http/audit_lines.h"
#include "server/http/connection.h"
#include "server/http/quota.h"

#define PAGE_BYTES (1024u * 1024)
#define PAGE_US 500000u /* time limit for filling one page */

struct page {
    struct rf_work        work;
    struct rf_exchange   *exchange;
    struct rf_shard_host *host;
    struct rf_exchange    own; /* runs all operations but the first */
    uint32_t              n_running;
    uint64_t              ends_us;
    uint64_t              counted; /* bytes in the budget of all clients */
    bool                  values;
    char                  role[RF_NAME_MAX + 1], index[RF_NAME_MAX + 1];
    enum rf_rc            rc;
    char                  detail[400];
    struct rf_index_query query;
};

static void proceed(struct page *page);

static struct page *page_of(const struct rf_item_op *op)
{
    return (struct page *)op->exchange->work;
}

static void drop_ops(struct page *page)
{
    struct rf_item_op *ops = page->own.ops;
    rf_exchange_drop_ops(&page->own);
    rf_mem_free(ops);
}

static void hurry(struct rf_work *work)
{
    ((struct page *)work)->ends_us = 0;
}

static void free_page(struct rf_work *work)
{
    struct page *page = (struct page *)work;
    drop_ops(page);
    rf_index_query_fini(&page->query);
    rf_admit_count(page->host, 0, &page->counted);
    rf_mem_free(page);
}

/* ---- The response --------------------------------------------------------------------------- */

static void explain_round(struct page *page, const struct rf_reply *reply)
{
    const char *why =
        reply->rc == RF_INDEX_BUILDING
            ? "is still being built on too many replicas; `ringfort table indexes` shows the progress"
        : reply->rc == RF_QUORUM_UNAVAILABLE
            ? "needs a quorum of replicas for every key; `ringfort status` names the nodes that are down"
        : reply->rc != RF_INDEX_PLUGIN_FAILED ? NULL
        : (reply->gap_causes & RF_GAP_SKIPPED) != 0
            ? "has too many items that cannot be indexed, because they have too many terms or the plugin fails on them; see `ringfort health`"
            : "cannot be updated on too many replicas, where its plugin is disabled or missing; see `ringfort health`";
    if (why != NULL) {
        snprintf(page->detail, sizeof(page->detail), "the index '%s' %s", page->index, why);
    }
}

static void explain_read(struct page *page, struct rf_slice key)
{
    struct rf_buf quoted = {0};
    (void)rf_text_quote(&quoted, rf_slice(key.data, key.size < 80 ? key.size : 80));
    snprintf(page->detail, sizeof(page->detail), "cannot check the item %.*s: %s", (int)quoted.size,
             quoted.size == 0 ? "" : (const char *)quoted.data, rf_rc_text(page->rc));
    rf_buf_fini(&quoted);
}

static void put_page(struct rf_buf *body, const struct rf_index_query *query)
{
    struct rf_buf cursor = {0};
    (void)rf_buf_reserve(body, query->found_bytes.size + 64);
    rf_buf_append_str(body, "{\"items\":[");
    for (uint32_t i = 0; i < rf_index_query_count(query); i++) {
        rf_buf_append_str(body, i == 0 ? "" : ",");
        rf_buf_append_slice(body, rf_index_query_text(query, i));
    }
    rf_buf_append_str(body, "]");
    if (rf_index_query_put_cursor(query, &cursor)) {
        rf_buf_append_str(body, ",\"cursor\":\"");
        rf_base64_encode_url(body, rf_buf_slice(&cursor));
        rf_buf_append_str(body, "\"");
    }
    rf_buf_append_str(body, "}");
    body->failed = body->failed || cursor.failed;
    rf_buf_fini(&cursor);
}

static void answer(struct page *page)
{
    struct rf_exchange *exchange = page->exchange;
    struct rf_buf       body = {0};
    rf_timing_add(exchange, page->query.table, &page->own.timing.waits);
    if (page->rc == RF_OK) {
        put_page(&body, &page->query);
        rf_audit_set_count(exchange, rf_index_query_count(&page->query));
        rf_api_offer_time(exchange, page->query.table);
        rf_buf_fini(&page->query.found_bytes);
        rf_admit_count(page->host, 0, &page->counted);
        rf_exchange_json(exchange, 200, &body);
    } else if (page->detail[0] != 0) {
        rf_exchange_problem(exchange, page->rc, page->detail, NULL);
    } else {
        rf_pager_problem(exchange, page->rc);
    }
}

/* ---- Operations ----------------------------------------------------------------------------- */

static void on_round(struct rf_item_op *op, const struct rf_reply *reply)
{
    struct page *page = page_of(op);
    page->rc = rf_index_query_take_round(&page->query, reply);
    explain_round(page, reply);
    rf_exchange_drop_ops(page->exchange); /* without operations, it outlives its client */
    drop_ops(page);
    proceed(page);
}

static enum rf_rc format_item(void *user, const struct rf_row *row, struct rf_buf *text)
{
    const struct rf_item_op *op = user;
    uint8_t                  room[RF_SUMMARY_ROOM];
    bool                     values = page_of(op)->values;
    struct rf_row            shown = values ? *row : rf_row_summary(row, room);
    return rf_api_put_listed(text, op, &shown, values);
}

static void on_read(struct rf_item_op *op, const struct rf_reply *reply)
{
    struct page *page = page_of(op);
    if (page->rc == RF_OK) {
        uint64_t now_ms = (reply->row.flags & RF_ROW_SET) != 0 ? rf_api_expiry_time_ms(op) : 0;
        page->rc = rf_index_query_take_read(&page->query, op->client.row.key, reply, now_ms,
                                            format_item, op);
        if (page->rc != RF_OK) {
            explain_read(page, op->client.row.key);
        }
    }
    if (--page->n_running == 0) {
        drop_ops(page);
        proceed(page);
    }
}

/* Each read counts against the rate limits of the role and the table. Returns how many of them may run now. */
static uint32_t admit_reads(struct page *page, uint32_t wanted, uint32_t required)
{
    const struct rf_table *table =
        rf_view_table_by_id(rf_shard_view(page->host->shard), page->query.table);
    uint32_t n = 0;
    while (n < wanted && table != NULL && rf_quota_take(page->host, page->role, table)) {
        n++;
    }
    return n < required ? required : n;
}

/* Starts a round, or n reads. */
static bool run(struct page *page, enum rf_query_step step, uint32_t n)
{
    struct rf_item_op *ops = RF_NEW_ARRAY(struct rf_item_op, n);
    for (uint32_t i = 0; ops != NULL && i < n; i++) {
        bool reads = step == RF_QUERY_READS;
        ops[i].client = reads
                            ? rf_index_query_read(&page->query)
                            : rf_index_query_round(&page->query, rf_shard_view(page->host->shard));
        ops[i].conflict = rf_plugin_use_take(page->query.conflict);
        ops[i].on_reply = reads ? on_read : on_round;
    }
    page->n_running = n;
    if (ops == NULL || !rf_exchange_run_own(&page->own, ops, n)) {
        drop_ops(page);
        return false;
    }
    return true;
}

/* Takes the next step. No operation is under way. */
static void proceed(struct page *page)
{
    size_t held = page->query.found_bytes.size + page->query.candidates.size;
    rf_admit_count(page->host, held, &page->counted);
    if (page->rc == RF_OK && !rf_admit_has_room(page->host, held)) { /* the response copies them */
        page->rc = RF_OVERLOADED;
    }
    while (page->rc == RF_OK) {
        bool               is_late = rf_loop_now(&page->host->base.loop).mono_us >= page->ends_us;
        uint32_t           wanted = 0, required = 0;
        enum rf_query_step step = rf_index_query_next(&page->query, is_late, &wanted, &required);
        if (step == RF_QUERY_DONE) {
            break;
        }
        uint32_t n = step == RF_QUERY_READS ? admit_reads(page, wanted, required) : 1;
        page->ends_us = n < wanted ? 0 : page->ends_us; /* a rate limit is reached */
        if (n != 0 && run(page, step, n)) {
            return;
        }
        page->rc = n == 0 ? RF_OK : RF_NO_MEMORY;
    }
    answer(page);
}

/* ---- The request ---------------------------------------------------------------------------- */

static enum rf_rc refuse(struct rf_item_request *item, enum rf_rc rc, const char *why)
{
    snprintf(item->detail, sizeof(item->detail), "%.255s", why);
    return rc;
}

static enum rf_rc name_indexes(const struct rf_table *table, struct rf_item_request *item)
{
    const struct rf_index_set *set = table->indexes;
    struct rf_buf              text = {0};
    rf_buf_printf(&text, "the table '%s' has no %s", table->name,
                  set == NULL ? "indexes: add `indexes` to its definition" : "such index, only ");
    for (uint32_t i = 0; set != NULL && i < set->n; i++) {
        rf_buf_printf(&text, "%s%s", i == 0 ? "" : ", ", set->list[i].name);
    }
    (void)refuse(item, RF_INDEX_NOT_FOUND, text.failed ? "" : (const char *)text.data);
    rf_buf_fini(&text);
    return RF_INDEX_NOT_FOUND;
}

/* Completes a group that lacks its last delimiter, and checks that it fits the index. */
static enum rf_rc take_group(const struct rf_table *table, const struct rf_table_index *index,
                             struct rf_buf *group, struct rf_item_request *item)
{
    const struct rf_key_groups *groups = &table->groups;
    if (index->by_group != (group->size != 0)) {
        return refuse(
            item, RF_BAD_INDEX_QUERY,
            index->by_group
                ? "this index has `scope: group`, so the query must name a key group, such as \"group\":\"ann/\""
                : "this index covers the whole table, so the query takes no group; that needs an index with `scope: group`");
    }
    if (index->by_group && !rf_prefix_has_group(groups, rf_buf_slice(group))) {
        rf_buf_append(group, groups->delimiter, groups->delimiter_size);
    }
    struct rf_slice prefix = rf_buf_slice(group);
    if (index->by_group &&
        rf_key_group(groups, prefix).size + groups->delimiter_size != prefix.size) {
        snprintf(item->detail, sizeof(item->detail),
                 "group must be a whole key group and no more: the beginning of its keys, up to "
                 "occurrence %u of the delimiter \"%.*s\"",
                 groups->parts, groups->delimiter_size, (const char *)groups->delimiter);
        return RF_BAD_INDEX_QUERY;
    }
    return group->failed ? RF_NO_MEMORY : RF_OK;
}

/* Cursors contain the terms and keys of items that are not on the page, so the role must be able to read all that the query covers. */
static enum rf_rc check_role(const struct rf_role *role, struct rf_slice group,
                             struct rf_item_request *item)
{
    if (rf_role_has_key(role, group)) {
        return RF_OK;
    }
    snprintf(
        item->detail, sizeof(item->detail),
        "the role '%s' is limited to key prefixes, so it may only query a key group that it can "
        "read entirely, in an index with `scope: group`",
        role->name);
    return RF_FORBIDDEN;
}

static const struct rf_table *take_table(struct rf_exchange            *exchange,
                                         const struct rf_index_request *request, const char *index,
                                         struct rf_item_request *item)
{
    rf_item_take(item, RF_FIELD_TABLE, exchange->captured[0]);
    if (item->errors.size != 0) {
        item->rc = RF_TABLE_NOT_FOUND;
        return NULL;
    }
    item->rc = rf_audit_access(exchange, RF_AUDIT_QUERY, item->table, rf_slice(NULL, 0), NULL,
                               item->detail);
    rf_audit_name(exchange, "index", index);
    rf_audit_field(exchange, "group", rf_buf_slice(&request->group));
    const struct rf_table *table = item->rc == RF_OK ? rf_api_table(exchange->host, item) : NULL;
    return item->rc == RF_OK ? table : NULL;
}

/* Returns RF_OK, or the problem with its detail in the item. */
static enum rf_rc prepare(struct page *page, struct rf_index_request *request,
                          struct rf_item_request *item)
{
    struct rf_exchange    *exchange = page->exchange;
    const struct rf_table *table = take_table(exchange, request, page->index, item);
    if (table == NULL) {
        return item->rc;
    }
    const struct rf_table_index *index = rf_index_set_named(table->indexes, exchange->captured[1]);
    enum rf_rc                   rc =
        index == NULL ? name_indexes(table, item) : take_group(table, index, &request->group, item);
    rc = rc == RF_OK ? check_role(exchange->role, rf_buf_slice(&request->group), item) : rc;
    if (rc == RF_OK && (index->plugin == NULL || rf_guard_is_off(index->plugin))) {
        item->elsewhere = true;
        return refuse(
            item, RF_INDEX_PLUGIN_FAILED,
            "the index's plugin is disabled or missing on this node; see `ringfort health`");
    }
    rc = rc == RF_OK ? rf_quota_table(exchange, table, item->detail) : rc;
    if (rc != RF_OK) {
        return rc;
    }
    rc = rf_index_query_init(&page->query, &(struct rf_query_request){
                                               .table = table,
                                               .index = index,
                                               .where = request->where,
                                               .group = rf_buf_slice(&request->group),
                                               .seed = rf_shard_view(page->host->shard)->ring->seed,
                                               .limit = request->limit,
                                               .max_bytes = PAGE_BYTES,
                                               .reverse = request->reverse,
                                               .is_eventual = request->is_eventual});
    if (rc != RF_OK) {
        return refuse(item, rc, page->query.why);
    }
    return request->cursor.size == 0 ||
                   rf_index_query_resume(&page->query, rf_buf_slice(&request->cursor))
               ? RF_OK
               : refuse(
                     item, RF_BAD_INDEX_QUERY,
                     "the cursor belongs to another query, or the index has changed since; send "
                     "the same where, group and reverse with every page, or start again without it");
}

static enum rf_rc take_request(struct page *page, struct rf_item_request *item)
{
    const struct rf_exchange *exchange = page->exchange;
    struct rf_index_request   request = {0};
    struct rf_slice           name = exchange->captured[1];
    const char               *why = NULL;
    enum rf_rc                rc = rf_api_check_json(exchange, &why);
    if (rc != RF_OK) {
        return refuse(item, rc, why);
    }
    if (exchange->request->query.size != 0) {
        return refuse(item, RF_BAD_QUERY,
                      "an index query has no parameters; they belong in the body");
    }
    if (exchange->precondition != NULL) {
        return refuse(item, RF_BAD_REQUEST,
                      "an index query takes neither If-Match nor If-None-Match");
    }
    memcpy(page->index, name.data, name.size < RF_NAME_MAX ? name.size : RF_NAME_MAX);
    snprintf(page->role, sizeof(page->role), "%s", exchange->role->name);
    rc = rf_index_request_parse(exchange->body, &request, item->detail);
    rc = rc == RF_OK ? prepare(page, &request, item) : rc;
    page->values = request.values;
    rf_index_request_fini(&request);
    return rc;
}

static void begin(struct page *page)
{
    struct rf_exchange *exchange = page->exchange;
    uint32_t            unused = 0;
    page->ends_us = rf_loop_now(&page->host->base.loop).mono_us + PAGE_US;
    if (rf_index_query_next(&page->query, false, &unused, &unused) == RF_QUERY_DONE) {
        answer(page);
        return;
    }
    exchange->one = (struct rf_item_op){
        .exchange = exchange,
        .client = rf_index_query_round(&page->query, rf_shard_view(page->host->shard)),
        .on_reply = on_round};
    if (exchange->one.client.row.blob == NULL) {
        rf_pager_problem(exchange, RF_NO_MEMORY);
        return;
    }
    exchange->ops = &exchange->one;
    exchange->n_ops = 1;
    rf_exchange_run(exchange);
}

void rf_api_index_query(struct rf_exchange *exchange)
{
    struct page *page =
        rf_receive_has_room(exchange, sizeof(struct page)) ? RF_NEW(struct page) : NULL;
    if (page == NULL) {
        rf_pager_problem(exchange, RF_OVERLOADED);
        return;
    }
    struct rf_item_request item = {.kind = RF_CLIENT_GET};
    page->work = (struct rf_work){.hurry = hurry, .free = free_page};
    page->exchange = exchange;
    page->host = page->own.host = exchange->host;
    exchange->work = page->own.work = &page->work;
    enum rf_rc rc = take_request(page, &item);
    if (rc == RF_OK) {
        begin(page);
    } else if (!item.elsewhere || !rf_relay(exchange, item.detail)) {
        rf_exchange_problem(exchange, rc, item.detail[0] == 0 ? NULL : item.detail, NULL);
    }
    rf_item_fini(&item);
}
