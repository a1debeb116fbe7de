/* POST /admin/v1/tables/{name}/rows: stores rows from a backup in a table that is being restored. Each row is a write that keeps its original version. */
#include <stdio.h>

#include "base/mem.h"
#include "core/message_check.h"
#include "format/row_page.h"
#include "http/json.h"
#include "server/api/admin/admin.h"
#include "server/api/admin/rows.h"

static void answer_stored(struct rf_exchange *exchange)
{
    struct rf_buf body = {0};
    rf_json_open(&body, NULL, "{");
    rf_json_u64(&body, "stored", exchange->n_ops);
    rf_json_close(&body, "}");
    rf_audit_set_count(exchange, exchange->n_ops);
    rf_exchange_json(exchange, 200, &body);
}

/* Handles the reply for one row. The request fails with the first failed row, whose error text is kept in batch.results. */
static void on_stored(struct rf_item_op *op, const struct rf_reply *reply)
{
    struct rf_exchange *exchange = op->exchange;
    struct rf_buf      *detail = &exchange->batch.results;
    if (reply->rc != RF_OK && exchange->batch.failure == RF_OK) {
        struct rf_err error;
        rf_api_rows_failure(exchange, reply, &error);
        exchange->batch.failure = error.rc;
        rf_buf_append(detail, error.text, strlen(error.text) + 1);
    }
    if (++exchange->batch.n_over != exchange->n_ops) {
        rf_exchange_run_more(exchange);
    } else if (exchange->batch.failure != RF_OK) {
        rf_exchange_problem(exchange, exchange->batch.failure, (const char *)detail->data, NULL);
    } else {
        answer_stored(exchange);
    }
}

/* Returns true if the row would live longer than max_ttl. Compaction purges a tombstone after max_ttl, so such a row could reappear
 * after a delete. */
static bool outlives_table(const struct rf_server_table *table, const struct rf_row *row)
{
    uint64_t life_ms = table->policy.max_ttl_ms + table->policy.max_ahead_ms;
    return table->policy.max_ttl_ms != 0 &&
           (row->expiry_ms == 0 || row->expiry_ms > rf_hlc_ms(row->version.hlc) + life_ms);
}

/* A point-in-time recovery sends several versions of a key in any order, so its tombstones and expired rows must be stored to hide the older ones. */
static bool takes_history(const struct rf_server_table *table)
{
    return table->config.restoring.until_ms != 0;
}

static bool is_stored(const struct rf_server_table *table, const struct rf_row *row,
                      uint64_t wall_ms)
{
    return takes_history(table) || rf_row_live(row, wall_ms);
}

/* Validates the rows, and counts those that will be stored. Returns NULL, or an error message. */
static const char *check_rows(const struct rf_server_table *table, struct rf_slice rows,
                              uint64_t wall_ms, uint32_t *ret_n_stored)
{
    struct rf_row row;
    for (uint32_t n = 0; rows.size != 0; n++) {
        if (n == RF_RESTORE_ROWS_MAX) {
            return "a request has at most 2000 rows";
        }
        if (!rf_ok(rf_row_decode(&rows, &row)) || !rf_item_check(&row) ||
            ((row.flags & (RF_ROW_TOMBSTONE | RF_ROW_MARKER)) != 0 && !takes_history(table))) {
            return "the body does not consist of the encoded rows of items";
        }
        if (rf_row_live(&row, wall_ms) && outlives_table(table, &row)) {
            return "an item lives longer than the table's max_ttl allows";
        }
        *ret_n_stored += is_stored(table, &row, wall_ms);
    }
    return NULL;
}

/* Creates a write operation for each row that is to be stored. Returns false if out of memory. */
static bool make_ops(struct rf_exchange *exchange, const struct rf_server_table *table,
                     uint64_t wall_ms, uint32_t n_stored)
{
    struct rf_slice rows = exchange->body;
    struct rf_row   row;
    exchange->ops = RF_NEW_ARRAY(struct rf_item_op, n_stored);
    exchange->batch.is = exchange->ops != NULL;
    while (exchange->ops != NULL && rows.size != 0 && rf_ok(rf_row_decode(&rows, &row))) {
        if (!is_stored(table, &row, wall_ms)) {
            continue;
        }
        struct rf_item_op *op = &exchange->ops[exchange->n_ops];
        op->client = (struct rf_client_op){.kind = RF_CLIENT_RESTORE, .table = table->view.id};
        op->on_reply = on_stored;
        if (!rf_ok(rf_row_copy(&row, &op->client.row))) {
            break;
        }
        exchange->n_ops++;
    }
    return exchange->n_ops == n_stored;
}

/* Returns true if the query has the id of the table's current restore. A table of the same name from another restore must not receive the rows. */
static bool names_restore(struct rf_slice query, const struct rf_restoring *restoring)
{
    char expected[32];
    snprintf(expected, sizeof(expected), "restore=%s", restoring->id);
    return rf_is_restoring(restoring) && rf_slice_is(query, expected);
}

void rf_api_rows_write(struct rf_exchange *exchange)
{
    const struct rf_table *viewed = rf_api_rows_table(exchange, RF_AUDIT_RESTORE);
    if (viewed == NULL) {
        return;
    }
    const struct rf_server_table *table =
        rf_catalog_find(&exchange->host->base.server->catalog, viewed->name);
    if (table == NULL || !names_restore(exchange->request->query, &table->config.restoring)) {
        rf_exchange_problem(exchange, RF_CONFLICT,
                            "the table is not being filled by the restore that the request names",
                            NULL);
        return;
    }
    struct rf_shard_host *host = exchange->host;
    /* Use the time that the cluster has confirmed. If this node's clock were ahead, live items would be skipped as expired. */
    uint64_t    wall_ms = rf_shard_confirmed_ms(host->shard, rf_loop_now(&host->base.loop));
    uint32_t    n_stored = 0;
    const char *why = check_rows(table, exchange->body, wall_ms, &n_stored);
    if (why != NULL) {
        rf_exchange_problem(exchange, RF_INVALID_VALUE, why, NULL);
    } else if (n_stored == 0) {
        answer_stored(exchange);
    } else if (!make_ops(exchange, table, wall_ms, n_stored)) {
        rf_exchange_drop_ops(exchange);
        rf_exchange_problem(exchange, RF_NO_MEMORY, NULL, NULL);
    } else {
        rf_exchange_run(exchange);
    }
}
