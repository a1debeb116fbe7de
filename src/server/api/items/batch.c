/* POST /api/v1/batch: up to 1,000 operations on items, each with its own result. All of them are given to the machine as if they had
 * come in requests of their own (item.c). */
#include <stdio.h>

#include "base/assert.h"
#include "base/mem.h"
#include "http/json.h"
#include "server/api/item_request.h"
#include "server/api/items/batch_request.h"
#include "server/api/items/items.h"
#include "server/http/admit.h"
#include "server/http/audit_lines.h"
#include "server/http/connection.h"
#include "server/http/quota.h"
#include "server/http/relay.h"

#define ANSWER_MAX (16u * 1024 * 1024) /* bytes; more than one value of the largest size */
#define PLACES 2048u                   /* a power of two above RF_BATCH_MAX */

/* ---- Results -------------------------------------------------------------------------------- */

/* Clients may stamp the next batch if all tables of this one allow that. */
static void offer_time(struct rf_exchange *exchange)
{
    uint64_t last = 0;
    for (uint32_t i = 0; i < exchange->n_ops && (last == 0 || exchange->time_us != 0); i++) {
        uint64_t table = exchange->ops[i].client.table; /* 0: the operation was refused */
        if (table != 0 && table != last) {
            rf_api_offer_time(exchange, table);
            last = table;
        }
    }
}

static void finish(struct rf_exchange *exchange)
{
    struct rf_buf body = {0};
    bool          siblings = false;
    rf_assert(exchange->batch.n_over == exchange->n_ops && exchange->batch.n_running == 0);
    const struct rf_buf *results = &exchange->batch.results;
    bool                 wanted = exchange->conn != NULL;
    (void)rf_buf_reserve(&body, wanted ? results->size + exchange->n_ops + 64 : 0);
    body.failed = body.failed || results->failed;
    rf_json_open(&body, NULL, "{");
    rf_json_open(&body, "results", "[");
    for (uint32_t i = 0; wanted && !body.failed && i < exchange->n_ops; i++) {
        const struct rf_item_op *op = &exchange->ops[i];
        rf_buf_append_str(&body, i == 0 ? "" : ",");
        rf_buf_append_slice(&body, rf_slice(results->data + op->result_at, op->result_size));
        siblings = siblings || op->siblings;
    }
    rf_json_close(&body, "]");
    /* Where the latest write wins, an import can repeat a batch without an idempotency key, which saves a Paxos round for each item. */
    rf_json_bool(&body, "siblings", siblings);
    rf_json_close(&body, "}");
    if (body.failed) { /* the operations have been carried out */
        rf_buf_fini(&body);
        rf_exchange_problem(exchange, RF_NO_MEMORY, NULL, RF_OUTCOME_UNKNOWN);
    } else {
        offer_time(exchange);
        rf_exchange_json(exchange, 200, &body);
    }
}

static void put_result(struct rf_item_op *op, uint16_t status, struct rf_slice body)
{
    struct rf_buf *results = &op->exchange->batch.results;
    rf_audit_set_status(op->exchange, op->audit_note, status);
    op->result_at = results->size;
    rf_buf_append_str(results, "{\"status\":");
    rf_buf_append_u64(results, status);
    rf_buf_append_str(results, ",\"body\":");
    rf_buf_append_slice(results, body);
    rf_buf_append_str(results, "}");
    op->result_size = results->size - op->result_at;
}

static void end_op(struct rf_item_op *op)
{
    struct rf_exchange *exchange = op->exchange;
    rf_assert(exchange->batch.is && op->magic == RF_ITEM_OP_MAGIC);
    op->state = RF_OP_DONE;
    exchange->batch.n_over++;
    if (exchange->n_ops == 0) { /* the batch is still being made */
        return;
    }
    rf_exchange_hold(exchange, exchange->held + op->result_size);
    if (exchange->conn != NULL) {
        rf_exchange_count(exchange->conn);
    }
    if (exchange->batch.n_over == exchange->n_ops) {
        finish(exchange);
    } else {
        rf_exchange_run_more(exchange);
    }
}

void rf_api_item_problem(struct rf_item_op *op, enum rf_rc rc, const char *detail,
                         const char *extra)
{
    struct rf_buf body = {0};
    char          id[40];
    if (!op->exchange->batch.is) {
        rf_exchange_problem(op->exchange, rc, detail, extra);
        return;
    }
    op->problem = rc;
    rf_exchange_note_problem(op->exchange, rc);
    rf_exchange_id(op->exchange, id);
    rf_exchange_log_problem(op->exchange, rc, detail, id);
    rf_usage_refusal(&op->exchange->host->clients->usage, op->exchange->principal, rf_rc_http(rc));
    rf_problem_json(&body, rc, detail, id, rf_slice_str(extra == NULL ? "" : extra));
    put_result(op, rf_rc_http(rc), rf_buf_slice(&body));
    rf_buf_fini(&body);
    end_op(op);
}

void rf_api_item_result(struct rf_item_op *op, uint16_t status, struct rf_slice body,
                        const struct rf_http_field *etag)
{
    const struct rf_exchange *exchange = op->exchange;
    if (!exchange->batch.is) {
        rf_exchange_answer(op->exchange, status, "application/json", body, etag);
        return;
    }
    bool full = exchange->batch.results.size + body.size > ANSWER_MAX;
    if (exchange->conn != NULL && op->client.kind == RF_CLIENT_GET &&
        (full || !rf_admit_has_room(exchange->host, exchange->held + body.size))) {
        rf_api_item_problem(op, full ? RF_TOO_LARGE : RF_OVERLOADED,
                            full ? "the responses of a batch are limited to 16 MiB "
                                   "in total; read this item in another request"
                                 : rf_admit_refusal(exchange->host),
                            NULL);
        return;
    }
    put_result(op, status, body);
    end_op(op);
}

/* ---- The request ---------------------------------------------------------------------------- */

/* Operations on one item run one after another: notes for each the last one before it on the same item. */
static void chain(struct rf_item_op *ops, uint32_t n)
{
    uint16_t last[PLACES] = {0}; /* index + 1 */
    rf_assert(n < PLACES);
    for (uint32_t i = 0; i < n; i++) {
        uint32_t at = (uint32_t)ops[i].item & (PLACES - 1);
        while (last[at] != 0 && ops[last[at] - 1].item != ops[i].item) {
            at = (at + 1) & (PLACES - 1);
        }
        ops[i].after = last[at] == 0 ? NULL : &ops[last[at] - 1];
        last[at] = (uint16_t)(i + 1);
    }
}

/* With one stamp, two writes of an item would have no order. A read would miss a write before it that is passed. */
static bool has_item_twice(const struct rf_item_op *ops, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++) {
        for (const struct rf_item_op *other = ops[i].after;
             other != NULL && ops[i].client.table != 0; other = other->after) {
            if (other->client.table == ops[i].client.table &&
                rf_slice_eq(other->client.row.key, ops[i].client.row.key)) {
                return true;
            }
        }
    }
    return false;
}

static bool take_kind(struct rf_slice verb, enum rf_client_kind *ret_kind)
{
    *ret_kind = rf_slice_is(verb, "put")   ? RF_CLIENT_PUT
                : rf_slice_is(verb, "get") ? RF_CLIENT_GET
                                           : RF_CLIENT_DELETE;
    return *ret_kind != RF_CLIENT_DELETE || rf_slice_is(verb, "delete");
}

static void make_op(struct rf_exchange *exchange, struct rf_item_op *op, uint32_t number,
                    const struct rf_batch_request *batch, struct rf_retry_headers retry)
{
    struct rf_item_request item = {
        .batch = true, .max_value_bytes = (uint64_t)exchange->host->live.max_value_bytes};
    op->exchange = exchange;
    op->magic = RF_ITEM_OP_MAGIC;
    struct rf_slice verb = rf_batch_verb(batch->operations[number]);
    if (rf_slice_is(verb, "patch")) {
        rf_api_item_problem(op, RF_BAD_REQUEST,
                            "a batch cannot contain updates: send each PATCH alone",
                            RF_NOT_APPLIED);
        return;
    }
    if (!take_kind(verb, &item.kind)) {
        rf_api_item_problem(op, RF_INVALID_VALUE, "\"op\" must be \"put\", \"get\" or \"delete\"",
                            RF_NOT_APPLIED);
        return;
    }
    rf_item_parse(&item, rf_slice(NULL, 0), batch->operations[number]);
    if (batch->table.data != NULL && !rf_item_given(&item, RF_FIELD_TABLE)) {
        rf_item_take(&item, RF_FIELD_TABLE, batch->table);
    }
    if (batch->consistency.data != NULL && item.kind == RF_CLIENT_GET &&
        !rf_item_given(&item, RF_FIELD_CONSISTENCY)) {
        rf_item_take(&item, RF_FIELD_CONSISTENCY, batch->consistency);
    }
    rf_api_make_op(exchange, op, &item, retry, number);
    rf_item_fini(&item);
}

/* RF_OK, or RF_BAD_REQUEST with a sentence. */
static enum rf_rc take_headers(const struct rf_exchange *exchange,
                               struct rf_retry_headers *ret_retry, const char **ret_why)
{
    if (exchange->precondition != NULL) {
        *ret_why =
            "a batch cannot contain conditions: send a write with If-Match or If-None-Match alone";
        return RF_BAD_REQUEST;
    }
    return rf_api_take_retry(exchange, ret_retry, ret_why);
}

/* Another member performs the whole batch, when it need not wait for earlier requests of the connection. */
static bool relay(struct rf_exchange *exchange)
{
    return (exchange->conn->first == exchange || !exchange->conn->protocol->in_order) &&
           rf_relay(
               exchange,
               "this node cannot use a table of the batch, and no other member has accepted the batch");
}

/* Runs the operations, unless the batch is rejected as a whole. */
static void run(struct rf_exchange *exchange, bool has_stamp)
{
    char       why[200] = "a batch with Ringfort-Stamp must not name an item twice";
    enum rf_rc rc = has_stamp && has_item_twice(exchange->ops, exchange->n_ops)
                        ? RF_BAD_REQUEST
                        : rf_quota_batch(exchange, why);
    if (rc != RF_OK) {
        rf_exchange_drop_ops(exchange);
        rf_exchange_problem(exchange, rc, why, RF_NOT_APPLIED);
    } else if (exchange->batch.n_over == exchange->n_ops) {
        finish(exchange);
    } else {
        rf_exchange_run(exchange);
    }
}

void rf_api_batch(struct rf_exchange *exchange)
{
    char                     text[128];
    const char              *why = NULL;
    struct rf_retry_headers  retry = {0};
    struct rf_batch_request *batch = RF_NEW(struct rf_batch_request);
    enum rf_rc               rc = rf_api_check_json(exchange, &why);
    if (rc == RF_OK && exchange->request->query.size != 0) {
        rc = RF_BAD_QUERY;
        why = "a batch has no parameters; \"table\" and \"consistency\" belong in the body";
    }
    if (rc == RF_OK) {
        rc = take_headers(exchange, &retry, &why);
    }
    if (rc == RF_OK && batch != NULL) {
        why = text;
        rc = rf_batch_parse(exchange->body, batch, text).rc;
    }
    if (rc == RF_OK && batch != NULL &&
        !rf_admit_has_room(exchange->host, batch->n * sizeof(struct rf_item_op))) {
        rc = RF_OVERLOADED; /* small operations take several times the bytes of their text */
        why = rf_admit_refusal(exchange->host);
    }
    uint32_t           n = rc == RF_OK && batch != NULL ? batch->n : 0;
    struct rf_item_op *ops = n == 0 ? NULL : RF_NEW_ARRAY(struct rf_item_op, n);
    if (ops == NULL) {
        rf_exchange_problem(exchange, rc == RF_OK ? RF_NO_MEMORY : rc, rc == RF_OK ? NULL : why,
                            NULL);
        rf_mem_free(batch);
        return;
    }
    exchange->batch.is = true;
    for (uint32_t i = 0; i < n; i++) {
        make_op(exchange, &ops[i], i, batch, retry);
    }
    rf_mem_free(batch);
    bool relayed = exchange->batch.elsewhere && !exchange->batch.lacks_line && relay(exchange);
    chain(ops, n);
    exchange->ops = ops;
    exchange->n_ops = n;
    if (relayed) {
        rf_exchange_drop_ops(exchange);
    } else {
        run(exchange, retry.stamp_us != 0);
    }
}
