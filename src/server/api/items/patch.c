/* PATCH: changes an item with the `update` function of its table's plugin, or without a body changes only its expiry. The operation is sent as a
 * task to the item's queue (server/http/patch_queue.h), and the response is built when the task returns.
 * A conditional write with an idempotency key takes the same path, because even its rejection needs a Paxos round, which the item's queued requests
 * can share. */
#include <stdio.h>

#include "base/assert.h"
#include "base/hash.h"
#include "base/mem.h"
#include "format/codec.h"
#include "plugins/call/conflict.h"
#include "server/api/items/idempotency.h"
#include "server/api/items/incr_number.h"
#include "server/api/items/items.h"
#include "server/http/access.h"
#include "server/http/patch_queue.h"

#define REASON_MAX 255u /* bytes */

struct call {
    struct rf_patch_task    queued;
    struct rf_item_op      *op; /* may be used only on the request's thread */
    struct rf_plugin_use   *conflict;
    struct rf_precondition *precondition;
    uint64_t                ttl_s, new_ttl_s, max_value_bytes;
    enum rf_item_return     returns;
    bool                    may_remove, is_merge_patch;
};

/* ---- On the item's thread ---- */

/* Rejects the update, and returns false to say that the item is unchanged. @param blob the error text, whose reference is dropped; may be NULL */
static bool refuse_with(struct call *call, enum rf_rc rc, struct rf_blob *blob)
{
    struct rf_completion refusal = {.rc = rc, .has_value = blob != NULL};
    if (blob != NULL) {
        refusal.value = rf_slice(blob->data, blob->size);
    }
    rf_patch_answer(&call->queued.patch, refusal, blob);
    rf_blob_drop(blob);
    return false;
}

/* Rejects the update. @param reason may be NULL. For a failed condition it is the item's entity tag, if there is one */
static bool refuse(struct call *call, enum rf_rc rc, const char *reason)
{
    return refuse_with(call, rc, reason == NULL ? NULL : rf_blob_copy(rf_slice_str(reason)));
}

/* Rejects the update with the plugin's error. The error is encoded as its text, a NUL and its enum rf_reason, so that a retry gets
 * the same reason from the completion record. */
static bool pass_refusal(struct call *call, const struct rf_conflict_reply *reply)
{
    uint8_t bytes[REASON_MAX] = {0};
    size_t  size = reply->value->size;
    rf_assert(size + 2 <= sizeof(bytes));
    memcpy(bytes, reply->value->data, size);
    bytes[size + 1] = reply->reason;
    return refuse_with(call, reply->is_refused ? RF_UPDATE_REFUSED : RF_VALUE_REFUSED,
                       rf_blob_copy(rf_slice(bytes, size + 2)));
}

static void keep_value(struct rf_patch *patch, const struct rf_folded *item)
{
    rf_patch_answer(
        patch, (struct rf_completion){.rc = RF_OK, .has_value = item->exists, .value = item->value},
        item->blob);
}

/* Checks If-Match and If-None-Match, and returns false if the update is rejected. A value that an earlier update in the same fold (batch of updates)
 * has produced has no version yet, so no entity tag matches it. */
static bool meets_condition(struct rf_patch *patch, struct rf_folded *item)
{
    struct call *call = (struct call *)rf_patch_task_of(patch);
    char         tag[RF_TAG_SIZE] = "";
    if (call->precondition != NULL && item->exists && !item->has_changed) {
        rf_api_tag(item->read, tag);
    }
    /* If the item has no tag, compare with a lone quote character, which matches no client's tag. An empty tag could match one. */
    struct rf_slice present = rf_slice_str(tag[0] != 0 ? tag : "\"");
    rf_patch_answer(patch, (struct rf_completion){.rc = RF_OK}, NULL);
    return rf_precondition_evaluate(call->precondition, item->exists, present) ==
               RF_PRECONDITION_HOLDS ||
           refuse(call, RF_PRECONDITION_FAILED, item->exists ? tag : NULL);
}

/* Resolves siblings that a last-write-wins table may still hold from an earlier configuration. Returns false if the update is rejected. */
static bool take_sibling(struct call *call, struct rf_folded *item)
{
    struct rf_shown_values shown = {0};
    enum rf_store_status   status =
        rf_conflict_show(call->conflict, item->read, item->now_ms, &shown);
    if (status == RF_STORE_ABSENT) {
        item->exists = item->is_set = false;
        return true;
    }
    if (status != RF_STORE_FOUND) {
        return refuse(call, rf_conflict_rc(status), NULL);
    }
    item->is_set = shown.n != 1;
    item->value = shown.list[0].value.bytes;
    item->expiry_ms = shown.list[0].value.expiry_ms;
    if (shown.list[0].blob != NULL) {
        rf_blob_drop(item->blob);
        item->blob = rf_blob_take(shown.list[0].blob);
    }
    rf_shown_values_fini(&shown);
    return !item->is_set || refuse(call, RF_PLUGIN_OFF, NULL);
}

/* Calls the plugin's `update`, and checks its result. Returns false if the update is rejected. */
static bool ask_plugin(struct call *call, const struct rf_folded *item,
                       struct rf_conflict_reply *reply)
{
    struct rf_set_value present = {.bytes = item->value, .expiry_ms = item->expiry_ms};
    if (item->exists && item->value.size > RF_UPDATE_MAX) {
        return refuse(call, RF_TOO_LARGE,
                      "the item has more than 128 KiB; read it, and write it with If-Match");
    }
    enum rf_store_status status =
        rf_conflict_patch(call->conflict, &call->queued.patch.request.row, call->is_merge_patch,
                          item->exists ? &present : NULL, item->now_ms, reply);
    if (status == RF_STORE_BAD_VALUE) {
        return pass_refusal(call, reply);
    }
    if (status != RF_STORE_FOUND) {
        return refuse(call, rf_conflict_rc(status), NULL);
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

/* Records the result for `return=number`. It runs before the item changes, so that an update without a number can still be rejected. Returns false
 * if it is. */
static bool keep_number(struct call *call, const struct rf_folded *item,
                        const struct rf_conflict_reply *reply)
{
    struct rf_patch *patch = &call->queued.patch;
    struct rf_slice  number = rf_slice(NULL, 0);
    struct rf_slice  value = reply->value != NULL ? rf_slice(reply->value->data, reply->value->size)
                             : item->exists && !reply->removes ? item->value
                                                               : rf_slice(NULL, 0);
    enum rf_rc       rc = rf_incr_find_number(patch->request.row.value, value, &number).rc;
    if (rc == RF_NOT_FOUND) {
        return refuse(
            call, RF_VALUE_REFUSED,
            "the table's plugin leaves no number at the path of the incr; send the patch without return=number");
    }
    /* Copy the number, so that the queued updates do not each keep a whole version of the item in memory. */
    struct rf_blob *blob = rc == RF_OK ? rf_blob_copy(number) : NULL;
    if (blob == NULL) {
        return refuse(call, RF_NO_MEMORY, NULL);
    }
    rf_patch_answer(patch,
                    (struct rf_completion){
                        .rc = RF_OK, .has_value = true, .value = rf_slice(blob->data, blob->size)},
                    blob);
    rf_blob_drop(blob);
    return true;
}

/* Applies the plugin's result, and returns whether the item changed. The expiry is kept in milliseconds, because a frequently updated item would
 * never expire if each update rounded it up to seconds. */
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
        /* Cap the expiry at the table's max_ttl. The write does that too, but doing it here makes the response's Ringfort-TTL correct. */
        item->expiry_ms = item->now_ms + item->max_ttl_ms;
    }
    return reply->value != NULL || ttl_ms != 0;
}

static bool apply(struct rf_patch *patch, struct rf_folded *item)
{
    struct call             *call = (struct call *)rf_patch_task_of(patch);
    struct rf_conflict_reply reply = {0};
    bool                     touches = patch->request.row.value.size == 0;
    if ((item->is_set && !take_sibling(call, item)) || !meets_condition(patch, item)) {
        return false;
    }
    if (touches && !item->exists) {
        return refuse(call, RF_ITEM_NOT_FOUND, NULL);
    }
    if (touches && item->value.size > RF_IDEM_VALUE_MAX) {
        return refuse(call, RF_TOO_LARGE,
                      "the item has more than 8 MiB; write it again with a ttl");
    }
    if (call->returns == RF_RETURN_OLD) {
        keep_value(patch, item);
    }
    bool has_changed = (touches || ask_plugin(call, item, &reply)) &&
                       (call->returns != RF_RETURN_NUMBER || keep_number(call, item, &reply)) &&
                       change_item(call, item, &reply);
    if (call->returns == RF_RETURN_NEW && patch->answer.rc == RF_OK) {
        keep_value(patch, item);
    }
    patch->answer.expiry_ms = item->expiry_ms;
    rf_conflict_reply_fini(&reply);
    return has_changed;
}

/* ---- On the request's thread ---- */

/* Returns the additional JSON fields of the error response, or NULL if there are none. */
static const char *members_of(const struct rf_completion *refusal)
{
    static const char *const reasons[] = {
        [RF_REASON_BOUND] = RF_NOT_APPLIED ",\"reason\":\"bound\"",
        [RF_REASON_TEST] = RF_NOT_APPLIED ",\"reason\":\"test\"",
        [RF_REASON_MISSING] = RF_NOT_APPLIED ",\"reason\":\"missing\"",
        [RF_REASON_DATA] = RF_NOT_APPLIED ",\"reason\":\"data\""};
    struct rf_slice text = refusal->value;
    if (refusal->rc == RF_UPDATE_REFUSED && refusal->has_value && text.size >= 2 &&
        text.data[text.size - 2] == 0 && text.data[text.size - 1] <= RF_REASON_DATA) {
        return reasons[text.data[text.size - 1]];
    }
    return refusal->rc == RF_ANSWER_FORGOTTEN ? "\"write_outcome\":\"applied\"" : NULL;
}

static void answer_refusal(struct rf_item_op *op, const struct rf_completion *refusal)
{
    char reason[REASON_MAX + 1] = "";
    if (refusal->has_value) {
        snprintf(reason, sizeof(reason), "%.*s", (int)refusal->value.size,
                 (const char *)refusal->value.data);
    }
    if (refusal->rc == RF_PRECONDITION_FAILED && (reason[0] != 0 || !refusal->has_value)) {
        rf_api_item_unmet(op, reason);
    } else {
        rf_api_item_problem(op, refusal->rc, reason[0] == 0 ? NULL : reason, members_of(refusal));
    }
}

/* Responds to a `return=number` request whose update an earlier attempt with `return=new` has already applied. The number is
 * extracted from the whole value in that attempt's completion record. */
static void answer_recorded_number(struct rf_item_op *op, const struct rf_patch *patch)
{
    struct rf_slice value = patch->answer.has_value ? patch->answer.value : rf_slice(NULL, 0);
    struct rf_slice number;
    if (rf_ok(rf_incr_find_number(patch->request.row.value, value, &number))) {
        rf_api_answer_value(op, &number, patch->answer.expiry_ms, NULL);
    } else {
        answer_refusal(op, &(struct rf_completion){.rc = RF_ANSWER_FORGOTTEN});
    }
}

/* Sends the response to an update. The response has no version, because one write stores the whole fold (batch of updates). Its
 * version may include later updates, which a client could then undo with If-Match. */
static void answer(struct rf_task *task, struct rf_thread *thread)
{
    struct call                *call = (struct call *)task;
    struct rf_item_op          *op = call->op;
    const struct rf_patch      *patch = &call->queued.patch;
    const struct rf_completion *outcome = &patch->answer;
    (void)thread;
    rf_timing_add(op->exchange, op->client.table, &patch->waits);
    rf_exchange_take_back(op, outcome->has_value ? outcome->value.size : 0);
    /* Always send Ringfort-Time if the table allows it, because a client takes a missing header to mean that the table no longer
     * accepts client timestamps. */
    rf_api_offer_time(op->exchange, op->client.table);
    if (patch->reply.rc == RF_OVERLOADED) {
        rf_api_item_problem(
            op, RF_OVERLOADED,
            "the update has waited too long for other updates of this item, or for the node", NULL);
    } else if (patch->reply.rc != RF_OK || (patch->is_write && outcome->rc == RF_OK)) {
        rf_api_item_answer(op, &patch->reply);
    } else if (outcome->rc == RF_OK && patch->is_answer_of_alias) {
        answer_recorded_number(op, patch);
    } else if (outcome->rc == RF_OK) {
        rf_api_answer_value(op, outcome->has_value ? &outcome->value : NULL, outcome->expiry_ms,
                            NULL);
    } else {
        answer_refusal(op, outcome);
    }
}

static void release(struct rf_task *task)
{
    struct call *call = (struct call *)task;
    rf_blob_drop(call->queued.patch.request.row.blob);
    rf_blob_drop(call->queued.patch.blob);
    rf_plugin_use_drop(call->conflict);
    rf_mem_free(call->precondition);
}

static bool fail(struct rf_item_request *item, enum rf_rc rc, const char *detail)
{
    item->rc = rc;
    snprintf(item->detail, sizeof(item->detail), "%s", detail);
    return false;
}

/* Checks that the body is a JSON Patch that ends with its only `incr`, as `return=number` requires. The body starts key.size bytes into the blob. */
static bool check_number(struct rf_item_request *item, bool is_merge_patch)
{
    if (item->value_size != 0 && !is_merge_patch &&
        rf_incr_ends_patch(rf_slice(item->blob->data + item->key.size, item->value_size))) {
        return true;
    }
    rf_item_error(item, "return",
                  "'number' needs a valid JSON Patch with exactly one incr, as its last operation");
    return false;
}

/* An update also needs the read permission, because the tests in a patch reveal the value. */
bool rf_api_check_update(const struct rf_exchange *exchange, const struct rf_table *table,
                         struct rf_item_request *item, bool is_merge_patch)
{
    item->rc = rf_access_item(exchange->role, RF_MAY_READ, table->name, rf_buf_slice(&item->key),
                              item->detail);
    if (item->rc != RF_OK) {
        return false;
    }
    if (table->keeps_siblings) {
        return fail(
            item, RF_BAD_REQUEST,
            "PATCH is for last-write-wins tables; this one keeps siblings or merges values, so use PUT");
    }
    if (item->value_size > RF_UPDATE_MAX) {
        return fail(item, RF_TOO_LARGE, "the body of a PATCH may have at most 128 KiB");
    }
    if (item->returns == RF_RETURN_NUMBER && !check_number(item, is_merge_patch)) {
        return false;
    }
    if (item->value_size == 0) {
        return item->ttl_s != 0 ||
               fail(item, RF_BAD_REQUEST, "PATCH needs a body, or a ttl to change only the expiry");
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

static uint64_t hash_options(const struct call *call, enum rf_item_return returns)
{
    uint8_t options[2 + 8] = {(uint8_t)(call->queued.patch.is_write | call->is_merge_patch << 1),
                              (uint8_t)returns};
    rf_store_le(options + 2, call->new_ttl_s, 8);
    return rf_hash64(rf_slice(options, sizeof(options)), rf_precondition_hash(call->precondition));
}

/* Hashes the request for its idempotency key. Clients of release 0.4.0 send `incr` with `return=new`, and an application may retry
 * that call with the same key after upgrading its client. So a `return=number` request also accepts the completion record of a
 * `return=new` attempt. The reverse is a conflict, because a recorded number does not contain the item. */
static void hash_request(struct call *call)
{
    struct rf_patch *patch = &call->queued.patch;
    if (call->returns == RF_RETURN_NUMBER) {
        struct rf_client_op alias = patch->request;
        rf_idem_complete(&alias, hash_options(call, RF_RETURN_NEW));
        memcpy(patch->alias_body, alias.idem.body, RF_IDEM_HASH);
        patch->has_alias = true;
    }
    rf_idem_complete(&patch->request, hash_options(call, call->returns));
}

bool rf_api_make_patch(struct rf_item_op *op, const struct rf_item_request *item,
                       bool is_merge_patch)
{
    struct rf_exchange *exchange = op->exchange;
    struct call        *call = RF_NEW(struct call);
    char                unused[256];
    if (call == NULL) {
        return false;
    }
    bool touches = item->value_size == 0;
    *call = (struct call){
        .queued.task = {.run = rf_patch_enqueue, .done = answer, .release = release},
        .queued.patch = {.request = op->client,
                         .is_write = !item->update,
                         .apply = item->update ? apply : meets_condition},
        .conflict = rf_plugin_use_take(op->conflict),
        .op = op,
        .is_merge_patch = is_merge_patch,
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
    if (op->client.versioning == RF_BY_KEY) {
        hash_request(call);
    }
    rf_blob_take(op->client.row.blob);
    exchange->precondition = NULL;
    op->is_update = true;
    op->task = &call->queued.task;
    return true;
}
