/* Conditional writes: If-Match and If-None-Match on a PUT, POST or DELETE. Those with an idempotency key are in patch.c.
 *
 * A strong read finds the present version. When the condition holds, the write is given to the machine as the one that follows
 * this version. If another client's write has come first, the machine stores nothing, and all begins anew. */
#include "base/assert.h"
#include "base/mem.h"
#include "server/api/items/items.h"

static void on_written(struct rf_item_op *op, const struct rf_reply *reply);

/* Time for one more try? A request may take as long as any other. */
static bool is_over(const struct rf_item_op *op)
{
    uint64_t now_us = rf_loop_now(&op->exchange->host->base.loop).mono_us;
    uint64_t limit_ms = (uint64_t)op->exchange->host->base.server->config.limits.request_timeout_ms;
    return now_us - op->started_us > limit_ms * 1000;
}

static void on_present(struct rf_item_op *op, const struct rf_reply *reply)
{
    char tag[RF_TAG_SIZE] = "";
    rf_assert(op->then != NULL && op->client.kind == RF_CLIENT_GET);
    if (reply->rc == RF_OK) {
        rf_api_tag(&reply->row, tag);
    }
    rf_exchange_replace(op, op->then);
    if (reply->rc != RF_OK && reply->rc != RF_ITEM_NOT_FOUND) {
        rf_api_item_answer(op, reply);
    } else if (rf_precondition_evaluate(op->exchange->precondition, reply->rc == RF_OK,
                                        rf_slice_str(tag)) != RF_PRECONDITION_HOLDS) {
        rf_api_item_unmet(op, tag);
    } else {
        rf_op_follow(&op->client, &reply->row);
        op->on_reply = on_written;
        rf_exchange_repeat(op);
    }
}

static void read_present(struct rf_item_op *op)
{
    const struct rf_client_op *write = op->then;
    rf_assert(write != NULL && rf_op_is_conditional(write) && write->kind != RF_CLIENT_GET);
    struct rf_client_op read = rf_op_read_for(write);
    rf_exchange_replace(op, &read);
    op->on_reply = on_present;
}

static void on_written(struct rf_item_op *op, const struct rf_reply *reply)
{
    rf_assert(rf_op_is_conditional(&op->client) && op->exchange->precondition != NULL);
    if (reply->rc != RF_PRECONDITION_FAILED) {
        rf_api_item_answer(op, reply);
        return;
    }
    if (is_over(op)) { /* others have always been faster */
        struct rf_reply late = *reply;
        late.rc = RF_REPLICA_TIMEOUT;
        late.needed = 0;
        rf_api_item_answer(op, &late);
        return;
    }
    read_present(op);
    rf_exchange_repeat(op);
}

bool rf_api_make_conditional(struct rf_item_op *op)
{
    op->then = RF_NEW(struct rf_client_op);
    if (op->then == NULL) {
        return false;
    }
    op->client.versioning = RF_BY_CONDITION;
    *op->then = op->client;
    rf_blob_take(op->then->row.blob);
    read_present(op);
    return true;
}
