#include "server/http/patch_queue.h"

#include "base/assert.h"
#include "base/hash.h"
#include "base/mem.h"
#include "plugins/call/conflict.h"

/* A fold ends here, so that a hot item does not stall its thread. */
#define FOLD_UPDATES 256u
#define FOLD_BYTES (1u << 20) /* of the values and bodies that its updates get */

/* It exists while it has updates, and then a read or a write is under way. */
struct rf_patch_queue {
    struct rf_exchange exchange; /* of those operations. No client has it, so none can cancel it */
    struct rf_patch_queue *next; /* in its bucket */
    struct rf_patch       *first, **end;
    uint32_t               n;
    uint32_t n_folded; /* from the first one on: those that the operation under way is for */
};

static void begin_fold(struct rf_patch_queue *queue);

/* ---- The queue ---- */

static struct rf_patch_queue **bucket_of(struct rf_shard_host *host, struct rf_slice key)
{
    return &host->clients->updates
                .queues[rf_hash64(key, host->base.server->run) % RF_UPDATE_BUCKETS];
}

static void end_first(struct rf_patch_queue *queue)
{
    struct rf_patch *update = queue->first;
    queue->first = update->next;
    queue->end = --queue->n == 0 ? &queue->first : queue->end;
    rf_task_end(&queue->exchange.host->base, &update->task);
}

static void fail_first(struct rf_patch_queue *queue, struct rf_reply failure)
{
    queue->first->outcome = failure;
    queue->first->has_run = false;
    end_first(queue);
}

static void free_queue(struct rf_patch_queue *queue)
{
    struct rf_patch_queue **link =
        bucket_of(queue->exchange.host, queue->exchange.one.client.row.key);
    while (*link != queue) {
        link = &(*link)->next;
    }
    *link = queue->next;
    rf_exchange_drop_ops(&queue->exchange);
    rf_mem_free(queue);
}

/* ---- Folds ---- */

static const struct rf_table *table_of(const struct rf_patch_queue *queue)
{
    const struct rf_view *view = rf_shard_view(queue->exchange.host->shard);
    return view == NULL ? NULL : rf_view_table_by_id(view, queue->exchange.one.client.table);
}

/* After a write with an unknown outcome nothing is repeated: the next agreement may complete it, and the updates would count twice. */
static void fail_fold(struct rf_patch_queue *queue, const struct rf_reply *reply)
{
    for (; queue->n_folded != 0; queue->n_folded--) {
        struct rf_reply failure = {.rc = reply->rc, .acked = reply->acked, .needed = reply->needed};
        if (reply->outcome_unknown) {
            failure.outcome_unknown = queue->first->has_changed;
            failure.rc = failure.outcome_unknown ? RF_REPLICA_TIMEOUT : RF_QUORUM_UNAVAILABLE;
        }
        fail_first(queue, failure);
    }
    begin_fold(queue);
}

static void end_fold(struct rf_patch_queue *queue)
{
    for (; queue->n_folded != 0; queue->n_folded--) {
        end_first(queue);
    }
    begin_fold(queue);
}

/* All answers of a fold wait for its write, also the refusals: they may rest on a change that is never stored. */
static void on_written(struct rf_item_op *op, const struct rf_reply *reply)
{
    struct rf_patch_queue *queue = (struct rf_patch_queue *)op->exchange;
    if (reply->rc == RF_OK) {
        end_fold(queue);
    } else if (reply->rc == RF_PRECONDITION_FAILED && !reply->outcome_unknown) {
        begin_fold(queue);
    } else {
        fail_fold(queue, reply);
    }
}

static void write_folded(struct rf_patch_queue *queue, const struct rf_folded *item, bool existed)
{
    struct rf_item_op *op = &queue->exchange.one;
    struct rf_slice    key = op->client.row.key;
    struct rf_slice    value = item->exists ? item->value : rf_slice(NULL, 0);
    struct rf_blob    *blob = rf_blob_new(key.size + value.size);
    if (blob == NULL) {
        fail_fold(queue, &(struct rf_reply){.rc = RF_NO_MEMORY});
        return;
    }
    memcpy(blob->data, key.data, key.size);
    if (value.size != 0) {
        memcpy(blob->data + key.size, value.data, value.size);
    }
    struct rf_client_op write = {
        .kind = item->exists ? RF_CLIENT_PUT : RF_CLIENT_DELETE,
        .quorum = rf_majority_for(table_of(queue), false),
        .table = op->client.table,
        .row = {.key = rf_slice(blob->data, key.size),
                .value = rf_slice(blob->data + key.size, value.size),
                .blob = blob},
        .expiry_ms = item->expiry_ms == 0 ? RF_NEVER_EXPIRES : item->expiry_ms,
    };
    rf_op_follow(&write, item->read, existed);
    rf_exchange_replace(op, &write);
    rf_blob_drop(blob);
    op->on_reply = on_written;
    queue->exchange.host->clients->updates.writes++;
    rf_exchange_repeat(op);
}

/* A table in which the latest write wins may have siblings of an earlier time. */
static enum rf_rc take_sibling(struct rf_plugin_use *conflict, struct rf_folded *item)
{
    struct rf_shown_values shown = {0};
    enum rf_store_status   status = rf_conflict_show(conflict, item->read, item->now_ms, &shown);
    item->exists = status == RF_STORE_FOUND;
    if (!item->exists) {
        return status == RF_STORE_ABSENT ? RF_OK : rf_conflict_rc(status);
    }
    enum rf_rc rc = shown.n == 1 ? RF_OK : RF_PLUGIN_OFF;
    item->value = shown.list[0].value.bytes;
    item->expiry_ms = shown.list[0].value.expiry_ms;
    if (shown.list[0].blob != NULL) {
        rf_blob_drop(item->blob);
        item->blob = rf_blob_take(shown.list[0].blob);
    }
    rf_shown_values_fini(&shown);
    return rc;
}

static void run_updates(struct rf_patch_queue *queue, struct rf_folded *item)
{
    struct rf_patch *update = queue->first;
    uint32_t         n = 0;
    for (uint64_t bytes = 0; n < queue->n_folded && bytes < FOLD_BYTES;
         n++, update = update->next) {
        bytes += item->value.size + update->sent.value.size;
        update->has_run = true;
        update->has_changed = update->apply(update, item);
        item->has_changed = item->has_changed || update->has_changed;
    }
    queue->n_folded = n;
}

static void on_read(struct rf_item_op *op, const struct rf_reply *reply)
{
    struct rf_patch_queue *queue = (struct rf_patch_queue *)op->exchange;
    const struct rf_table *table = table_of(queue);
    bool                   exists = reply->rc == RF_OK;
    if (!exists && reply->rc != RF_ITEM_NOT_FOUND) {
        fail_fold(queue, &(struct rf_reply){
                             .rc = reply->rc, .acked = reply->acked, .needed = reply->needed});
        return;
    }
    rf_assert(!exists || reply->row.blob != NULL); /* answers keep the value */
    struct rf_folded item = {
        .read = &reply->row,
        .now_ms = rf_loop_now(&queue->exchange.host->base.loop).wall_ms,
        .default_ttl_ms = table == NULL ? 0 : table->default_ttl_ms,
        .max_ttl_ms = table == NULL ? 0 : table->max_ttl_ms,
        .exists = exists,
        .value = exists ? reply->row.value : rf_slice(NULL, 0),
        .blob = rf_blob_take(reply->row.blob),
        .expiry_ms = exists ? reply->row.expiry_ms : 0,
    };
    enum rf_rc rc = exists && (reply->row.flags & RF_ROW_SET) != 0
                        ? take_sibling(queue->first->conflict, &item)
                        : RF_OK;
    if (rc == RF_OK) {
        run_updates(queue, &item);
    }
    if (rc != RF_OK) {
        fail_fold(queue, &(struct rf_reply){.rc = rc});
    } else if (item.has_changed) {
        write_folded(queue, &item, exists);
    } else {
        end_fold(queue);
    }
    rf_blob_drop(item.blob);
}

/* A fold takes only the updates that have come before its read begins. A later one may follow a write that the read misses. */
static void begin_fold(struct rf_patch_queue *queue)
{
    struct rf_shard_host *host = queue->exchange.host;
    struct rf_item_op    *op = &queue->exchange.one;
    uint64_t              now_us = rf_loop_now(&host->base.loop).mono_us;
    uint64_t limit_us = (uint64_t)host->base.server->config.limits.request_timeout_ms * 1000;
    while (queue->first != NULL && now_us - queue->first->since_us > limit_us) {
        fail_first(queue, (struct rf_reply){.rc = RF_OVERLOADED});
    }
    if (queue->first == NULL) {
        free_queue(queue);
        return;
    }
    queue->n_folded = queue->n < FOLD_UPDATES ? queue->n : FOLD_UPDATES;
    struct rf_client_op read = {
        .kind = RF_CLIENT_GET,
        .strong = true,
        .quorum = rf_majority_for(table_of(queue), true),
        .table = op->client.table,
        .row = {.key = op->client.row.key, .blob = op->client.row.blob},
    };
    rf_exchange_replace(op, &read);
    op->on_reply = on_read;
    rf_exchange_repeat(op);
}

/* ---- Life ---- */

static struct rf_patch_queue *new_queue(struct rf_shard_host *host, const struct rf_patch *update)
{
    struct rf_patch_queue *queue = RF_NEW(struct rf_patch_queue);
    struct rf_client_op    item = {.table = update->table, .row = update->sent};
    if (queue == NULL || !rf_exchange_init_own(&queue->exchange, host, &item)) {
        rf_mem_free(queue);
        return NULL;
    }
    struct rf_patch_queue **bucket = bucket_of(host, update->sent.key);
    queue->end = &queue->first;
    queue->next = *bucket;
    *bucket = queue;
    return queue;
}

static bool is_for(const struct rf_patch_queue *queue, const struct rf_patch *update)
{
    const struct rf_client_op *item = &queue->exchange.one.client;
    return item->table == update->table && rf_slice_eq(item->row.key, update->sent.key);
}

bool rf_patch_enqueue(struct rf_task *task, struct rf_thread *thread)
{
    struct rf_patch       *update = (struct rf_patch *)task;
    struct rf_shard_host  *host = rf_shard_host_of(thread);
    struct rf_patch_queue *queue = *bucket_of(host, update->sent.key);
    while (queue != NULL && !is_for(queue, update)) {
        queue = queue->next;
    }
    queue = queue != NULL ? queue : new_queue(host, update);
    if (queue == NULL) {
        update->outcome.rc = RF_NO_MEMORY;
        return true;
    }
    host->clients->updates.count++;
    update->since_us = rf_loop_now(&thread->loop).mono_us;
    *queue->end = update;
    queue->end = &update->next;
    if (queue->n++ == 0) {
        begin_fold(queue);
    }
    return false;
}

void rf_patch_queues_free(struct rf_shard_host *host)
{
    rf_assert(host->base.server->ended);
    for (uint32_t i = 0; i < RF_UPDATE_BUCKETS; i++) {
        for (struct rf_patch_queue *queue; (queue = host->clients->updates.queues[i]) != NULL;) {
            while (queue->first != NULL) {
                end_first(queue);
            }
            free_queue(queue);
        }
    }
}
