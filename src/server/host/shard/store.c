#include "server/host/shard/store.h"

#include "io/headroom.h"
#include "server/host/links/links.h"

/* Storing a value of at least this size checks the memory headroom first. For smaller values, one check per event loop iteration is enough. */
#define WATCHED_BYTES 4096u

/* A row was stored: notifies the coordinators, on this node or another, that have read its key with `watched`. */
static void notify_watchers(struct rf_shard_host *host, uint64_t token)
{
    struct rf_watcher watcher;
    uint64_t          now_us = rf_loop_now(&host->base.loop).mono_us;
    while (rf_watches_take(&host->watches, token, now_us, &watcher)) {
        struct rf_message notice = {
            .kind = RF_MSG_CHANGED, .link = watcher.link, .request_id = watcher.id, .token = token};
        struct rf_bundle alone = {.n = 1, .messages = {&notice}};
        uint32_t to = watcher.link == 0 ? rf_id_waiter(watcher.id, host->base.server->n_shards)
                                        : rf_link_handle_thread(watcher.link);
        if (to != host->base.number) {
            rf_link_mail(host, to, watcher.link == 0 ? RF_MAIL_FRAME : RF_MAIL_ANSWER,
                         rf_db_node(host->base.server->db), &alone);
        } else if (watcher.link == 0) {
            host->base.server->client_ops->changed(host, token, false);
        } else {
            rf_link_answer(host, watcher.link, &alone);
        }
    }
}

/* Routes a completion to the thread that waits for it, which takes over the reference to the row. */
static void route_stored(struct rf_shard_host *host, const struct rf_store_done *done)
{
    if (done->kind == RF_STORE_APPLY && done->status == RF_STORE_STORED) {
        notify_watchers(host, done->as.apply.token);
        /* In a key group, the token belongs to the group, so the item's own watchers are notified separately. */
        if (done->as.apply.item != done->as.apply.token) {
            notify_watchers(host, done->as.apply.item);
        }
        uint64_t others = done->as.apply.other_prefixes;
        uint64_t token = 0;
        while (rf_watches_next_prefix(&host->watches, &others, &token)) {
            notify_watchers(host, token);
        }
    }
    uint32_t to = rf_id_waiter(done->tag, host->base.server->n_shards);
    rf_assert(to <= host->base.server->n_shards);
    if (to == host->base.number) {
        struct rf_event *event =
            rf_queue_add(&host->queue, RF_EV_STORED, rf_loop_now(&host->base.loop));
        if (event == NULL) {
            rf_blob_drop(rf_store_done_blob(done));
        } else {
            event->as.stored = *done;
        }
        return;
    }
    struct rf_mail mail = {.kind = RF_MAIL_STORED, .as.stored = *done};
    if (!rf_thread_mail(&host->base, to, &mail)) {
        rf_blob_drop(rf_store_done_blob(done)); /* without its completion the request times out */
    }
}

static uint64_t item_hash_of(const struct rf_shard_host *host, const struct rf_store_op *op)
{
    const struct rf_view  *view = rf_shard_view(host->shard);
    const struct rf_table *table = view == NULL ? NULL : rf_view_table_by_id(view, op->table);
    return table == NULL ? op->token : rf_item_hash(&table->groups, op->token, rf_store_op_key(op));
}

/* Registers the watcher before the store reads, so that it is notified of every change that the read misses. */
static void note_watcher(struct rf_shard_host *host, const struct rf_store_op *op)
{
    const struct rf_store_watch *watch =
        op->kind == RF_STORE_SCAN ? &op->as.scan.watch : &op->as.read.watch;
    if (!watch->wanted) {
        return;
    }
    struct rf_watcher watcher = {watch->link, watch->id};
    uint64_t          now_us = rf_loop_now(&host->base.loop).mono_us;
    if (op->kind == RF_STORE_SCAN && op->as.scan.watches_group) {
        rf_watches_add(&host->watches, op->as.scan.tokens.first, watcher, now_us);
    } else if (op->kind == RF_STORE_SCAN) {
        rf_watches_add_prefix(&host->watches, op->table, op->as.scan.prefix, watcher, now_us);
    } else {
        rf_watches_add(&host->watches, item_hash_of(host, op), watcher, now_us);
    }
}

/* Submits an operation to this thread's store. One that waits for the write-ahead log or the disk completes later, in rf_shard_host_take_done. */
static void submit_now(struct rf_shard_host *host, struct rf_store_op *op)
{
    struct rf_store_done done;
    if (rf_id_unpack(op->tag).machine != RF_CONTROL_SHARD) {
        host->background.used_until_us = rf_loop_now(&host->base.loop).mono_us + RF_USED_US;
    }
    if (!atomic_load_explicit(&host->has_writes, memory_order_relaxed) && rf_control_is_write(op)) {
        atomic_store_explicit(&host->has_writes, true, memory_order_relaxed);
    }
    if (op->kind == RF_STORE_APPLY) {
        op->as.apply.item = item_hash_of(host, op);
    }
    if (op->kind == RF_STORE_READ || op->kind == RF_STORE_SCAN) {
        note_watcher(host, op);
    } else if (op->kind == RF_STORE_APPLY && host->watches.n_prefixes != 0) {
        op->as.apply.other_prefixes = rf_watches_others(
            &host->watches, op->table, op->as.apply.row.key, rf_loop_now(&host->base.loop).mono_us);
    }
    if (rf_ok(rf_lsm_ops.submit(host->store, op, &done))) {
        route_stored(host, &done);
    } else {
        host->log_has_more = true;
    }
}

void rf_shard_store_submit_large(struct rf_shard_host *host, uint64_t max_bytes)
{
    for (uint64_t bytes = 0; bytes < max_bytes && host->large_writes.n != 0;) {
        struct rf_store_op op = rf_large_writes_take(&host->large_writes);
        bytes += rf_store_op_value_size(&op);
        submit_now(host, &op);
    }
}

void rf_shard_store_watch_memory(struct rf_shard_host *host)
{
    uint64_t headroom = rf_headroom_for_buffers();
    rf_store_set_headroom(host->store, headroom);
    if (headroom == 0) {
        rf_shard_store_submit_large(host, UINT64_MAX);
    }
}

void rf_shard_store_submit(struct rf_shard_host *host, struct rf_store_op *op)
{
    if (rf_store_op_value_size(op) >= WATCHED_BYTES) {
        rf_shard_store_watch_memory(host);
    }
    if (!rf_large_writes_wants(&host->large_writes, op) || host->base.loop.on_turn == NULL) {
        rf_large_writes_note_other(&host->large_writes, op);
        submit_now(host, op);
        return;
    }
    while (!rf_large_writes_add(&host->large_writes, op)) {
        rf_shard_store_submit_large(host, 1);
    }
}

void rf_shard_host_take_done(struct rf_shard_host *host)
{
    struct rf_store_done done[64];
    uint32_t             n = 0;
    while ((n = rf_lsm_ops.poll(host->store, done, 64)) != 0) {
        for (uint32_t i = 0; i < n; i++) {
            route_stored(host, &done[i]);
        }
    }
}

static void route(struct rf_shard_host *host, struct rf_store_op *op)
{
    uint32_t owner = rf_db_op_shard(host->base.server->db, op);
    if (owner == host->base.number) {
        rf_shard_store_submit(host, op);
        return;
    }
    struct rf_mail mail = {.kind = RF_MAIL_STORE, .as.store = *op};
    if (!rf_thread_mail(&host->base, owner, &mail)) {
        struct rf_store_done done = {.kind = op->kind, .status = RF_STORE_FAILED, .tag = op->tag};
        rf_store_op_drop(op);
        route_stored(host, &done);
    }
}

void rf_shard_store_route(struct rf_shard_host *host, struct rf_store_op *op)
{
    for (struct rf_store_op copy; rf_store_op_copies(op, &copy);) {
        route(host, &copy);
    }
    route(host, op);
}
