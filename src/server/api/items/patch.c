/* PATCH: changes an item by the `update` of its table's plugin, or without a body only its expiry. The request's operation is a
 * task for the item's queue (server/http/patch_queue.h), and its answer is made when that comes back. */
#include <stdio.h>

#include "base/assert.h"
#include "base/mem.h"
#include "plugins/call/conflict.h"
#include "server/api/items/items.h"
#include "server/http/access.h"
#include "server/http/patch_queue.h"

struct call {
    struct rf_patch update;
    /* The request. */
    struct rf_item_op      *op; /* for its own thread only */
    struct rf_precondition *precondition;
    uint64_t                ttl_s, new_ttl_s, max_value_bytes;
    enum rf_item_return     returns;
    bool                    may_remove;
    /* What `apply` has found last. */
    bool            has_value;
    struct rf_slice value; /* lies in `blob` */
    struct rf_blob *blob;
    uint64_t        expiry_ms;
    char            detail[256];
    char tag[RF_TAG_SIZE]; /* of an item whose condition does not hold; "": it has none */
};

/* ---- On the item's thread ---- */

/* Returns that the item has not changed. */
static bool refuse(struct call *call, enum rf_rc rc, const char *detail)
{
    call->update.outcome.rc = rc;
    snprintf(call->detail, sizeof(call->detail), "%s", detail);
    return false;
}

static void keep_value(struct call *call, const struct rf_folded *item)
{
    rf_blob_drop(call->blob);
    call->has_value = item->exists;
    call->value = item->value;
    call->blob = rf_blob_take(item->blob);
}

/* What an earlier update of the fold has made has no version yet, so no tag matches it. */
static bool meets_condition(struct call *call, const struct rf_folded *item)
{
    call->tag[0] = 0;
    if (item->exists && !item->has_changed) {
        rf_api_tag(item->read, call->tag);
    }
    const char *tag =
        call->tag[0] != 0 ? call->tag : "\""; /* a client's tag may be empty, but has no quote */
    return rf_precondition_evaluate(call->precondition, item->exists, rf_slice_str(tag)) ==
           RF_PRECONDITION_HOLDS;
}

/* False: the call is refused. */
static bool ask_plugin(struct call *call, const struct rf_folded *item,
                       struct rf_conflict_reply *reply)
{
    struct rf_set_value present = {.bytes = item->value, .expiry_ms = item->expiry_ms};
    if (item->exists && item->value.size > RF_UPDATE_MAX) {
        return refuse(call, RF_TOO_LARGE,
                      "the item has more than 128 KiB; read it, and write it with If-Match");
    }
    enum rf_store_status status =
        rf_conflict_patch(call->update.conflict, &call->update.sent, item->exists ? &present : NULL,
                          item->now_ms, reply);
    if (status == RF_STORE_BAD_VALUE) {
        call->update.outcome.rc = reply->is_refused ? RF_UPDATE_REFUSED : RF_VALUE_REFUSED;
        snprintf(call->detail, sizeof(call->detail), "%.*s", (int)reply->value->size,
                 (const char *)reply->value->data);
        return false;
    }
    if (status != RF_STORE_FOUND) {
        return refuse(call, rf_conflict_rc(status), "");
    }
    if (reply->removes && !call->may_remove) {
        return refuse(call, RF_FORBIDDEN,
                      "the update would delete the item, and the role may not delete");
    }
    if (reply->value != NULL && reply->value->size > call->max_value_bytes) {
        return refuse(call, RF_TOO_LARGE,
                      call->max_value_bytes < RF_UPDATE_MAX
                          ? "the new value would be larger than limits.max_value"
                          : "the new value would have more than 128 KiB");
    }
    return true;
}

/* An item keeps its expiry to the millisecond: with seconds rounded up, a busy one would never expire. */
static bool change_item(const struct call *call, struct rf_folded *item,
                        const struct rf_conflict_reply *reply)
{
    bool     existed = item->exists;
    uint64_t ttl_ms = 1000 * (reply->ttl_s != 0 ? reply->ttl_s : call->ttl_s);
    item->exists = reply->value != NULL || (existed && !reply->removes);
    if (reply->value != NULL) {
        rf_blob_drop(item->blob);
        item->blob = rf_blob_take(reply->value);
        item->value = rf_slice(item->blob->data, item->blob->size);
    }
    if (!existed && ttl_ms == 0) {
        ttl_ms = call->new_ttl_s != 0 ? 1000 * call->new_ttl_s : item->default_ttl_ms;
    }
    if (!item->exists) {
        item->expiry_ms = 0;
        return existed;
    }
    if (ttl_ms != 0) {
        item->expiry_ms = item->now_ms + ttl_ms;
    }
    if (item->max_ttl_ms != 0 && item->expiry_ms - 1 >= item->now_ms + item->max_ttl_ms) {
        item->expiry_ms = item->now_ms + item->max_ttl_ms; /* as the write will, for Ringfort-TTL */
    }
    return reply->value != NULL || ttl_ms != 0;
}

static bool apply(struct rf_patch *update, struct rf_folded *item)
{
    struct call             *call = (struct call *)update;
    struct rf_conflict_reply reply = {0};
    bool                     touches = update->sent.value.size == 0;
    update->outcome.rc = RF_OK;
    if (call->precondition != NULL && !meets_condition(call, item)) {
        return refuse(call, RF_PRECONDITION_FAILED, item->exists ? "" : "there is no item");
    }
    if (touches && !item->exists) {
        return refuse(call, RF_ITEM_NOT_FOUND, "");
    }
    if (touches && item->value.size > RF_IDEM_VALUE_MAX) {
        return refuse(call, RF_TOO_LARGE,
                      "the item has more than 8 MiB; write it again with a ttl");
    }
    if (call->returns == RF_RETURN_OLD) {
        keep_value(call, item);
    }
    bool has_changed =
        (touches || ask_plugin(call, item, &reply)) && change_item(call, item, &reply);
    if (call->returns == RF_RETURN_NEW) {
        keep_value(call, item);
    }
    call->expiry_ms = item->expiry_ms;
    rf_conflict_reply_fini(&reply);
    return has_changed;
}

/* ---- On the request's thread ---- */

/* The answer has no version. That of the fold's write may contain later updates, which a write with If-Match would then undo. */
static void answer(struct rf_task *task, struct rf_thread *thread)
{
    struct call       *call = (struct call *)task;
    struct rf_item_op *op = call->op;
    enum rf_rc         rc = call->update.outcome.rc;
    (void)thread;
    rf_exchange_take_back(op, rc == RF_OK && call->has_value ? call->value.size : 0);
    rf_api_offer_time(op->exchange,
                      op->client.table); /* a client takes its lack for the end of stamps */
    if (rc == RF_OK) {
        rf_api_answer_value(op, call->has_value ? &call->value : NULL, call->expiry_ms, NULL);
    } else if (rc == RF_OVERLOADED && !call->update.has_run) {
        rf_api_item_problem(
            op, rc, "the update has waited too long, behind others of this item or for the node",
            NULL);
    } else if (!call->update.has_run) {
        rf_api_item_answer(op, &call->update.outcome);
    } else if (rc == RF_PRECONDITION_FAILED && call->tag[0] != 0) {
        rf_api_item_unmet(op, call->tag);
    } else {
        rf_api_item_problem(op, rc, call->detail[0] == 0 ? NULL : call->detail, NULL);
    }
}

static void release(struct rf_task *task)
{
    struct call *call = (struct call *)task;
    rf_blob_drop(call->update.sent.blob);
    rf_plugin_use_drop(call->update.conflict);
    rf_mem_free(call->precondition);
    rf_blob_drop(call->blob);
}

static bool fail(struct rf_item_request *item, enum rf_rc rc, const char *detail)
{
    item->rc = rc;
    snprintf(item->detail, sizeof(item->detail), "%s", detail);
    return false;
}

/* The tests of a patch reveal the value, so an update also needs the right to read. */
bool rf_api_check_update(const struct rf_exchange *exchange, const struct rf_table *table,
                         struct rf_item_request *item)
{
    item->rc = rf_access_item(exchange->role, RF_MAY_READ, table->name, rf_buf_slice(&item->key),
                              item->detail);
    if (item->rc != RF_OK) {
        return false;
    }
    if (table->keeps_siblings) {
        return fail(
            item, RF_BAD_REQUEST,
            "PATCH is for tables in which the latest write wins; this one keeps siblings or merges values, so use PUT");
    }
    if (item->value_size == 0) {
        return item->ttl_s != 0 ||
               fail(item, RF_BAD_REQUEST, "PATCH needs a body, or a ttl to change only the expiry");
    }
    if (item->value_size > RF_UPDATE_MAX) {
        return fail(item, RF_TOO_LARGE, "the body of a PATCH may have 128 KiB");
    }
    if (!rf_conflict_has_update(table->conflict)) {
        return fail(
            item, RF_BAD_REQUEST,
            "the table's conflict plugin has no `update`; conflict-lww has one since its version 2.1.0");
    }
    item->elsewhere = rf_guard_is_off(table->conflict);
    return !item->elsewhere ||
           fail(item, RF_PLUGIN_OFF,
                "the table's conflict plugin has failed on this node, and is not called now");
}

bool rf_api_make_update(struct rf_item_op *op, const struct rf_item_request *item)
{
    struct rf_exchange *exchange = op->exchange;
    struct call        *call = RF_NEW(struct call);
    char                unused[256];
    if (call == NULL) {
        return false;
    }
    bool touches = item->value_size == 0;
    *call = (struct call){
        .update = {.task = {.run = rf_patch_enqueue, .done = answer, .release = release},
                   .table = op->client.table,
                   .sent = op->client.row,
                   .conflict = rf_plugin_use_take(op->conflict),
                   .apply = apply},
        .op = op,
        .precondition = exchange->precondition,
        .ttl_s = item->ttl_s,
        .new_ttl_s = item->new_ttl_s,
        .max_value_bytes =
            item->max_value_bytes < RF_UPDATE_MAX ? item->max_value_bytes : RF_UPDATE_MAX,
        .returns =
            touches && !rf_item_given(item, RF_FIELD_RETURN) ? RF_RETURN_NONE : item->returns,
        .may_remove = rf_access_item(exchange->role, RF_MAY_DELETE, rf_item_table(item),
                                     op->client.row.key, unused) == RF_OK,
    };
    rf_blob_take(call->update.sent.blob);
    exchange->precondition = NULL;
    op->is_update = true;
    op->task = &call->update.task;
    return true;
}
