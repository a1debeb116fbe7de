#include "core/fold.h"

#include "base/assert.h"

/* The limits of one fold (a batch of updates to one item), so that a hot item does not stall its thread. */
#define FOLD_PATCHES RF_COMPLETION_KEYS_MAX
/* The total size of the values and request bodies that one batch of updates processes. */
#define FOLD_BYTES (1u << 20)

static bool has_key(const struct rf_patch *patch)
{
    return patch->request.versioning == RF_BY_KEY;
}

void rf_patch_answer(struct rf_patch *patch, struct rf_completion answer, struct rf_blob *blob)
{
    rf_blob_take(blob);
    rf_blob_drop(patch->blob);
    patch->blob = blob;
    patch->answer = answer;
}

/* ---- The queue ---- */

bool rf_fold_add(struct rf_fold_queue *queue, struct rf_patch *patch, struct rf_time now)
{
    patch->since_us = now.mono_us;
    patch->next = NULL;
    *(queue->first == NULL ? &queue->first : &queue->last->next) = patch;
    queue->last = patch;
    return queue->n++ == 0;
}

/* Completes the patch after `before`, or the first patch if `before` is NULL. */
static void end_patch(struct rf_fold_queue *queue, struct rf_patch *before, struct rf_reply reply)
{
    struct rf_patch **link = before == NULL ? &queue->first : &before->next;
    struct rf_patch  *patch = *link;
    rf_assert(patch != NULL);
    *link = patch->next;
    queue->last = queue->last == patch ? before : queue->last;
    queue->n--;
    patch->reply = reply;
    queue->on_end(queue->user, patch);
}

static void fail_patch(struct rf_fold_queue *queue, struct rf_patch *before,
                       const struct rf_reply *reply)
{
    const struct rf_patch *patch = before == NULL ? queue->first : before->next;
    bool       is_unknown = patch->is_in_doubt || (reply->outcome_unknown && patch->has_changed);
    enum rf_rc rc = is_unknown               ? RF_REPLICA_TIMEOUT
                    : reply->outcome_unknown ? RF_QUORUM_UNAVAILABLE
                                             : reply->rc;
    end_patch(queue, before,
              (struct rf_reply){.rc = rc,
                                .outcome_unknown = is_unknown,
                                .acked = reply->acked,
                                .needed = reply->needed});
}

void rf_fold_cancel(struct rf_fold_queue *queue)
{
    while (queue->first != NULL) {
        end_patch(queue, NULL,
                  (struct rf_reply){.rc = RF_REPLICA_TIMEOUT, .outcome_unknown = true});
    }
}

/* ---- The end of a fold ---- */

static void fail_fold(struct rf_fold_queue *queue, const struct rf_reply *reply)
{
    for (; queue->n_folded != 0; queue->n_folded--) {
        fail_patch(queue, NULL, reply);
    }
}

/* After a write with an unknown outcome, fails the updates (patches) without an idempotency key. A later Paxos round may still complete the write, so
 * running them again could apply them twice. The patches with a key run again. */
static void fail_keyless(struct rf_fold_queue *queue, const struct rf_reply *reply)
{
    struct rf_patch *before = NULL;
    for (; queue->n_folded != 0; queue->n_folded--) {
        struct rf_patch *patch = before == NULL ? queue->first : before->next;
        if (has_key(patch)) {
            patch->is_in_doubt = patch->is_in_doubt || patch->has_changed;
            before = patch;
        } else {
            fail_patch(queue, before, reply);
        }
    }
}

static void end_fold(struct rf_fold_queue *queue, const struct rf_reply *reply)
{
    struct rf_reply written = {
        .rc = RF_OK,
        .superseded = reply->superseded,
        .row = {.version = reply->row.version, .expiry_ms = reply->row.expiry_ms}};
    for (; queue->n_folded != 0; queue->n_folded--) {
        if (queue->first->is_in_doubt && !rf_completion_keeps(queue->first->answer.rc)) {
            fail_patch(queue, NULL, &written);
        } else {
            end_patch(queue, NULL, written);
        }
    }
}

static bool find_completion(struct rf_patch *patch, struct rf_slice list,
                            struct rf_completion *ret_answer, struct rf_row *ret_row)
{
    struct rf_idem key = patch->request.idem;
    if (!has_key(patch) || !rf_completions_find(list, &key, ret_answer, ret_row)) {
        return false;
    }
    if (ret_answer->rc == RF_IDEMPOTENCY_CONFLICT && patch->has_alias) {
        memcpy(key.body, patch->alias_body, RF_IDEM_HASH);
        patch->is_answer_of_alias = rf_completions_find(list, &key, ret_answer, ret_row);
    }
    return true;
}

/* Handles a write whose condition failed. Requests that an earlier attempt has completed get the recorded outcome, and the others run again. */
static void end_completed(struct rf_fold_queue *queue, const struct rf_row *completions)
{
    struct rf_patch *before = NULL;
    for (; queue->n_folded != 0; queue->n_folded--) {
        struct rf_patch     *patch = before == NULL ? queue->first : before->next;
        struct rf_reply      reply = {.rc = RF_OK, .replayed = true};
        struct rf_completion answer;
        if (find_completion(patch, completions->value, &answer, &reply.row)) {
            rf_patch_answer(patch, answer, completions->blob);
            end_patch(queue, before, reply);
        } else {
            patch->is_in_doubt = patch->is_in_doubt || (has_key(patch) && patch->has_changed);
            before = patch;
        }
    }
}

/* Handles the result of the fold's write. All responses wait for that write, even rejections, because they may depend on a change that is never stored. */
static void on_written(struct rf_fold_queue *queue, struct rf_time now,
                       const struct rf_reply *reply)
{
    bool has_time = now.mono_us - queue->first->since_us < queue->patience_us;
    if (reply->rc == RF_OK) {
        end_fold(queue, reply);
    } else if (reply->rc == RF_PRECONDITION_FAILED) {
        end_completed(queue, &reply->row);
    } else if (reply->outcome_unknown && !queue->is_repeatable && has_time) {
        /* Only a write with an update that lacks an idempotency key gets here. If all had keys, losing to a concurrent write would give
         * RF_PRECONDITION_FAILED. */
        fail_keyless(queue, reply);
    } else {
        fail_fold(queue, reply);
    }
}

/* ---- From the read to the write ---- */

struct fold {
    struct rf_folded           item;
    struct rf_buf              drafts; /* the encoded draft completions */
    const struct rf_client_op *write;  /* the PUT or DELETE that ends the fold, or NULL */
    bool                       is_repeatable;
};

/* Returns whether another attempt of the same request is ahead of this patch in the queue. */
static bool is_repeat(const struct rf_fold_queue *queue, const struct rf_patch *patch)
{
    for (const struct rf_patch *other = queue->first; has_key(patch) && other != patch;
         other = other->next) {
        if (rf_completion_is_same_request(other->request.idem.hash, patch->request.idem.hash)) {
            return true;
        }
    }
    return false;
}

static void run_patches(struct rf_fold_queue *queue, struct fold *fold)
{
    struct rf_folded *item = &fold->item;
    struct rf_patch  *patch = queue->first;
    uint32_t          n = 0;
    for (uint64_t bytes = 0; n < queue->n_folded && bytes < FOLD_BYTES && fold->write == NULL;
         n++, patch = patch->next) {
        if (is_repeat(queue, patch) || (patch->is_write && item->has_changed)) {
            break;
        }
        bytes += patch->is_write ? 0 : item->value.size + patch->request.row.value.size;
        patch->has_changed = patch->apply(patch, item);
        item->has_changed = item->has_changed || patch->has_changed;
        fold->write = patch->is_write && patch->has_changed ? &patch->request : NULL;
        fold->is_repeatable = fold->is_repeatable && (has_key(patch) || !patch->has_changed);
        if (has_key(patch) && rf_completion_keeps(patch->answer.rc)) {
            rf_completion_draft(&fold->drafts, &patch->request.idem, &patch->answer);
        }
    }
    queue->n_folded = n;
}

/* Builds the fold's conditional write. One that changes nothing is sent as a delete, which full disks still accept. Returns false if out of
 * memory. */
static bool make_write(const struct rf_client_op *first, const struct fold *fold,
                       struct rf_client_op *ret_op)
{
    const struct rf_folded *item = &fold->item;
    struct rf_client_op     op = {
        .kind = item->exists && item->has_changed ? RF_CLIENT_PUT : RF_CLIENT_DELETE,
        .table = first->table,
        .row.value = item->exists && item->has_changed ? item->value : rf_slice(NULL, 0),
        .expiry_ms = item->expiry_ms == 0 ? RF_NEVER_EXPIRES : item->expiry_ms};
    struct rf_buf bytes = {.failed = fold->drafts.failed};
    op = fold->write != NULL ? *fold->write : op;
    rf_blob_begin(&bytes);
    rf_buf_append_slice(&bytes, first->row.key);
    rf_buf_append_slice(&bytes, op.row.value);
    rf_buf_append_slice(&bytes, rf_buf_slice(&fold->drafts));
    op.row.blob = rf_blob_end(&bytes);
    if (op.row.blob == NULL) {
        return false;
    }
    op.row.key = rf_slice(op.row.blob->data, first->row.key.size);
    op.row.value.data = op.row.key.data + op.row.key.size;
    op.completions = rf_slice(op.row.value.data + op.row.value.size, fold->drafts.size);
    op.changes_nothing = !item->has_changed;
    op.is_repeatable = fold->is_repeatable;
    *ret_op = op;
    return true;
}

/* Runs the patches on the item that was read, and returns whether a write follows. A rejection with an idempotency key needs a write too, or
 * a late attempt could still succeed. */
static bool on_read(struct rf_fold_queue *queue, const struct rf_table *table, struct rf_time now,
                    const struct rf_reply *reply, struct rf_client_op *ret_op)
{
    bool exists = reply->rc == RF_OK;
    if (!exists && reply->rc != RF_ITEM_NOT_FOUND) {
        fail_fold(queue, reply);
        return false;
    }
    rf_assert(!exists || reply->row.blob != NULL); /* responses keep a reference to the value */
    struct fold fold = {.is_repeatable = true};
    fold.item = (struct rf_folded){
        .read = &reply->row,
        .now_ms = now.wall_ms,
        .default_ttl_ms = table == NULL ? 0 : table->default_ttl_ms,
        .max_ttl_ms = table == NULL ? 0 : table->max_ttl_ms,
        .exists = exists,
        .is_set = exists && (reply->row.flags & RF_ROW_SET) != 0,
        .value = exists ? reply->row.value : rf_slice(NULL, 0),
        .blob = rf_blob_take(reply->row.blob),
        .expiry_ms = exists ? reply->row.expiry_ms : 0,
    };
    run_patches(queue, &fold);
    if (!fold.item.has_changed && fold.drafts.size == 0 && !fold.drafts.failed) {
        end_fold(queue, reply);
    } else if (make_write(&queue->first->request, &fold, ret_op)) {
        rf_op_follow(ret_op, &reply->row);
        queue->is_writing = true;
        queue->is_repeatable = fold.is_repeatable;
    } else {
        fail_fold(queue, &(struct rf_reply){.rc = RF_NO_MEMORY});
    }
    rf_blob_drop(fold.item.blob);
    rf_buf_fini(&fold.drafts);
    return queue->is_writing;
}

/* Starts the next fold (batch of updates) with a read, or returns false if no patch is left. A fold takes only the patches that arrived before its read
 * starts, because a later patch may follow a write that the read misses. */
static bool begin_fold(struct rf_fold_queue *queue, struct rf_time now, struct rf_client_op *ret_op)
{
    queue->is_writing = false;
    while (queue->first != NULL && now.mono_us - queue->first->since_us > queue->patience_us) {
        fail_patch(queue, NULL, &(struct rf_reply){.rc = RF_OVERLOADED});
    }
    if (queue->first == NULL) {
        return false;
    }
    queue->n_folded = queue->n < FOLD_PATCHES ? queue->n : FOLD_PATCHES;
    *ret_op = rf_op_read_for(&queue->first->request);
    rf_blob_take(ret_op->row.blob);
    return true;
}

/* Adds the waits of a finished read or write to each patch that it was for. */
static void note_waits(struct rf_fold_queue *queue, const struct rf_waits *waits)
{
    struct rf_patch *patch = queue->first;
    for (uint32_t i = 0; i < queue->n_folded; i++, patch = patch->next) {
        patch->waits.began_us =
            patch->waits.began_us == 0 ? waits->began_us : patch->waits.began_us;
        rf_waits_add(&patch->waits, waits);
    }
}

bool rf_fold_next(struct rf_fold_queue *queue, const struct rf_table *table, struct rf_time now,
                  const struct rf_reply *reply, struct rf_client_op *ret_op)
{
    if (reply != NULL) {
        note_waits(queue, &reply->waits);
    }
    /* A queue is stale if its first update has waited far beyond the timeout, as happens only on a suspended node. The idempotency keys of its updates
     * may have expired, so they must not run. */
    bool is_stale = now.mono_us - queue->first->since_us > 3 * queue->patience_us;
    if (reply != NULL && queue->is_writing) {
        on_written(queue, now, reply);
    } else if (reply != NULL && !is_stale && on_read(queue, table, now, reply, ret_op)) {
        return true;
    }
    return begin_fold(queue, now, ret_op);
}
