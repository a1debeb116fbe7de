#include "server/host/shard_host.h"

#include <stdio.h>

#include "io/headroom.h"
#include "plugins/call/blame.h"
#include "base/assert.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/mem.h"
#include "core/own_rows.h"
#include "io/clock.h"
#include "server/host/engine_states.h"
#include "server/catalog/tables.h"
#include "server/host/control_host.h"
#include "server/host/missing_data.h"
#include "server/host/reload.h"

#define HINTS_MAX_BYTES (UINT64_C(1) << 30) /* hints that a node keeps for one other node */
#define ROUNDS_MAX 4000u                    /* steps of the machine in one turn of the loop */
/* Step once this many events are queued. A longer queue falls out of the CPU cache before it is processed. */
#define CATCH_UP_EVENTS 32u
#define EFFECTS_MAX 160u
#define WATCHED_BYTES 4096u /* for smaller values, one look at the memory in each turn is enough */
#define LARGE_TURN_BYTES (UINT64_C(4) << 20) /* of large writes that share a group of the log */
#define BUNDLE_GAP 24u /* effects that are searched for the next message of a bundle */

struct rf_shard_host *rf_shard_host_of(struct rf_thread *thread)
{
    rf_assert(thread->number < thread->server->n_shards);
    return (struct rf_shard_host *)thread;
}

struct rf_thread *rf_server_thread(struct rf_server *server, uint32_t number)
{
    rf_assert(number <= server->n_shards);
    return number < server->n_shards ? &server->shard_hosts[number].base : &server->control->base;
}

/* ---- The store -------------------------------------------------------------------------- */

/* A message for a link of another thread goes as an encoded frame. */
static void mail_frame(struct rf_shard_host *host, uint32_t to, enum rf_mail_kind kind,
                       uint64_t node, const struct rf_bundle *bundle)
{
    struct rf_buf frame = {0};
    rf_blob_begin(&frame);
    rf_bundle_encode(&frame, bundle);
    struct rf_blob *blob = rf_blob_end(&frame);
    struct rf_mail  mail = {
         .kind = kind,
         .as.frame = {.node = node,
                      .link = bundle->messages[0]->link,
                      .blob = blob,
                      .is_optional = bundle->messages[0]->is_optional},
    };
    if (blob == NULL || !rf_thread_mail(&host->base, to, &mail)) {
        rf_blob_drop(blob);
    }
}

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
            mail_frame(host, to, watcher.link == 0 ? RF_MAIL_FRAME : RF_MAIL_ANSWER,
                       rf_db_node(host->base.server->db), &alone);
        } else if (watcher.link == 0) {
            host->base.server->client_ops->changed(host, token, false);
        } else {
            rf_link_answer(host, watcher.link, &alone);
        }
    }
}

/* Hands a completion to the thread that waits for it; the row's reference passes over. */
static void route_stored(struct rf_shard_host *host, const struct rf_store_done *done)
{
    if (done->kind == RF_STORE_APPLY && done->status == RF_STORE_STORED) {
        notify_watchers(host, done->as.apply.token);
        if (done->as.apply.item !=
            done->as.apply.token) { /* those were the watchers of its group */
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

/* Gives an operation to this thread's store. One that waits for the log or the disk completes later: rf_shard_host_take_done. */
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

/* Submits the oldest large writes, until their values have so many bytes. */
static void submit_large(struct rf_shard_host *host, uint64_t max_bytes)
{
    for (uint64_t bytes = 0; bytes < max_bytes && host->large_writes.n != 0;) {
        struct rf_store_op op = rf_large_writes_take(&host->large_writes);
        bytes += rf_large_writes_size(&op);
        submit_now(host, &op);
    }
}

/* Without headroom, large writes wait no longer: the store takes them or refuses them. */
static void watch_memory(struct rf_shard_host *host)
{
    uint64_t headroom = rf_headroom_for_buffers();
    rf_store_set_headroom(host->store, headroom);
    if (headroom == 0) {
        submit_large(host, UINT64_MAX);
    }
}

/* A large write waits for kick_log, unless the thread is ending. */
static void submit(struct rf_shard_host *host, struct rf_store_op *op)
{
    if (rf_large_writes_size(op) >= WATCHED_BYTES) {
        watch_memory(host);
    }
    if (!rf_large_writes_wants(&host->large_writes, op) || host->base.loop.on_turn == NULL) {
        rf_large_writes_note_other(&host->large_writes, op);
        submit_now(host, op);
        return;
    }
    while (!rf_large_writes_add(&host->large_writes, op)) {
        submit_large(host, 1);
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

static void on_log_written(void *user)
{
    struct rf_shard_host *host = user;
    if (!host->read_only && rf_store_read_only(host->store)) {
        host->read_only = true;
        rf_log(RF_LOG_ERROR, "wal_failed",
               "shard=%u text=\"the write-ahead log cannot be written; this shard acknowledges "
               "nothing any more. Check the disk, then restart the node\"",
               host->base.number);
    }
    rf_shard_host_take_done(host);
}

/* ---- Effects ------------------------------------------------------------------------------ */

static void do_store(struct rf_shard_host *host, struct rf_store_op *op)
{
    uint32_t owner = rf_db_op_shard(host->base.server->db, op);
    if (owner == host->base.number) {
        submit(host, op);
        return;
    }
    struct rf_mail mail = {.kind = RF_MAIL_STORE, .as.store = *op};
    if (!rf_thread_mail(&host->base, owner, &mail)) {
        struct rf_store_done done = {.kind = op->kind, .status = RF_STORE_FAILED, .tag = op->tag};
        rf_store_op_drop(op);
        route_stored(host, &done);
    }
}

/* Sends the message of effect `at`, together with later ones that take the same way and fit into its frame. Notes these in `sent`. */
static void send_bundle(struct rf_shard_host *host, const struct rf_effects *effects, uint32_t at,
                        bool sent[EFFECTS_MAX])
{
    const struct rf_effect  *first = &effects->list[at];
    const struct rf_message *message = &first->as.message;
    struct rf_bundle         bundle;
    /* The control thread takes one message from a frame. */
    bool grows = rf_bundle_begin(&bundle, message) &&
                 rf_id_unpack(message->request_id).machine != RF_CONTROL_SHARD;
    for (uint32_t i = at + 1; grows && i < effects->n && i <= at + BUNDLE_GAP; i++) {
        const struct rf_effect *next = &effects->list[i];
        if (next->kind == first->kind && next->node == first->node &&
            next->as.message.link == message->link) {
            grows = sent[i] = rf_bundle_add(&bundle, &next->as.message);
            at = i;
        }
    }
    bool     asks = first->kind == RF_FX_SEND;
    uint32_t owner =
        asks ? rf_link_choose_thread(host, first->node) : rf_link_handle_thread(message->link);
    if (owner != host->base.number) {
        mail_frame(host, owner, asks ? RF_MAIL_SEND : RF_MAIL_ANSWER, first->node, &bundle);
    } else if (asks) {
        rf_link_send(host, first->node, &bundle);
    } else {
        rf_link_answer(host, message->link, &bundle);
    }
}

static void do_effect(struct rf_shard_host *host, struct rf_effect *effect)
{
    struct rf_server *server = host->base.server;
    struct rf_event   event;
    switch (effect->kind) {
    case RF_FX_SEND:
    case RF_FX_ANSWER:
        rf_blob_drop(effect->as.message.row.blob); /* send_bundle has encoded it */
        break;
    case RF_FX_STORE:
        do_store(host, &effect->as.store);
        break;
    case RF_FX_REPLY:
        host->base.server->client_ops->reply(host, &effect->as.reply);
        rf_blob_drop(effect->as.reply.row.blob);
        break;
    case RF_FX_CHANGED:
        server->client_ops->changed(host, effect->as.changed.token, effect->as.changed.any);
        break;
    case RF_FX_DIFFERS:
    case RF_FX_ABSENT:
        event = rf_event_for_others(effect);
        rf_shard_host_send_event(&host->base, server->n_shards, &event);
        break;
    case RF_FX_SEND_ADDR:
    case RF_FX_PUBLISH:
    case RF_FX_ALIVE:
    case RF_FX_STORAGE:
    case RF_FX_CLOCK:
    case RF_FX_REFUSED:
    case RF_FX_MOVED:
    case RF_FX_CHANGES:
    case RF_FX_TOPOLOGY:
    case RF_FX_TWIN:
    case RF_FX_TWIN_FIRST:
    case RF_FX_RAISE:
    case RF_FX_GENERATION:
    default:
        rf_unreachable();
    }
}

/* Announces the next operations on keys among the effects to this thread's store. Returns the first effect that it has not seen. */
static uint32_t prefetch(struct rf_shard_host *host, const struct rf_effects *effects, uint32_t at)
{
    const struct rf_store_op *ops[RF_PREFETCH_MAX];
    uint32_t                  n = 0;
    for (; at < effects->n && n < RF_PREFETCH_MAX; at++) {
        const struct rf_store_op *op = &effects->list[at].as.store;
        if (effects->list[at].kind == RF_FX_STORE && !rf_store_op_of_partition(op) &&
            rf_db_op_shard(host->base.server->db, op) == host->base.number) {
            ops[n++] = op;
        }
    }
    if (n > 1) {
        rf_store_prefetch(host->store, ops, n);
    }
    return at;
}

static void step_machine(struct rf_shard_host *host)
{
    struct rf_effects effects = {.list = host->effects, .max = EFFECTS_MAX};
    /* The step lets go of the keys, so they are sampled before it. It may leave events in the queue. */
    for (; host->n_sampled < host->queue.n; host->n_sampled++) {
        rf_hot_keys_note(&host->hot_keys, rf_shard_view(host->shard),
                         &host->queue.list[host->n_sampled]);
    }
    enum rf_rc rc = rf_shard_step(host->shard, host->queue.list, host->queue.n, &effects).rc;
    rf_assert(rc == RF_OK || rc == RF_MORE);
    rf_queue_consume(&host->queue, effects.consumed);
    host->n_sampled = host->queue.n;
    host->turn_events += effects.consumed;
    bool sent[EFFECTS_MAX] = {0};
    for (uint32_t i = 0, seen = 0; i < effects.n; i++) {
        enum rf_effect_kind kind = effects.list[i].kind;
        seen = i < seen ? seen : prefetch(host, &effects, i);
        if ((kind == RF_FX_SEND || kind == RF_FX_ANSWER) && !sent[i]) {
            send_bundle(host, &effects, i, sent);
        }
        do_effect(host, &effects.list[i]);
    }
    rf_thread_wake_at(&host->base, effects.wake_at_us);
}

void rf_shard_host_catch_up(struct rf_shard_host *host)
{
    if (host->queue.n < CATCH_UP_EVENTS || host->base.loop.on_turn == NULL) {
        return;
    }
    for (uint32_t round = 0; round < ROUNDS_MAX && host->queue.n != 0; round++) {
        step_machine(host);
    }
}

/* Begins the next group of the log. While input keeps coming, the group waits for further turns of
 * the loop, so that more writes share its sync. */
static void kick_log(struct rf_shard_host *host)
{
    struct rf_large_writes *large = &host->large_writes;
    bool                    has_more = host->log_has_more || (large->n != 0 && !host->log.busy);
    if (has_more && rf_loop_gathers(&host->base.loop)) {
        return;
    }
    host->log_has_more = false;
    if (host->log.busy) {
        return;
    }
    uint64_t         now_us = rf_loop_now(&host->base.loop).mono_us;
    enum rf_log_turn turn = rf_large_writes_next_turn(large, now_us);
    if (turn == RF_TURN_LARGE) {
        submit_large(host, LARGE_TURN_BYTES);
    }
    if (turn != RF_TURN_NOBODY) {
        rf_thread_wake_at(&host->base, rf_shard_log_kick(&host->log, now_us));
    }
    if (large->n != 0 && !host->log.busy) {
        rf_thread_wake_at(&host->base, large->due_us);
    }
}

/* At the end of a loop turn: steps the machine with the events that wait, until its queue is empty. Effects
 * may add events, and so may the log. So one step handles many events, messages to one peer share a TLS record,
 * and writes of one turn share a log group. */
static void end_turn(void *user)
{
    struct rf_shard_host *host = user;
    watch_memory(host);
    for (uint32_t round = 0; round < ROUNDS_MAX; round++) {
        if (host->queue.n == 0) {
            kick_log(host);
        }
        if (host->queue.n == 0) {
            break;
        }
        step_machine(host);
    }
    if (host->queue.n != 0) {
        rf_thread_wake_at(&host->base, 0); /* sockets must have their turn, too */
    }
    if (host->peers.greeted != rf_shard_view(host->shard)) {
        host->peers.greeted = rf_shard_view(host->shard);
        rf_links_sweep(host);
        rf_links_greet(host);
    }
    rf_background_kick(host);
    if (atomic_load_explicit(&host->data_state, memory_order_relaxed) == RF_DATA_UNCHECKED) {
        rf_missing_data_check(host);
    }
    rf_scheduling_note_turn(&host->scheduling, rf_loop_now(&host->base.loop).mono_us,
                            host->turn_events);
    host->turn_events = 0;
    rf_thread_wake_others(&host->base);
}

void rf_shard_host_event(struct rf_shard_host *host, struct rf_event *event)
{
    event->now = rf_loop_now(&host->base.loop);
    rf_queue_push(&host->queue, event);
}

enum rf_rc rf_shard_host_messages(struct rf_shard_host *host, struct rf_message *message,
                                  struct rf_blob *frame)
{
    struct rf_time now = rf_loop_now(&host->base.loop);
    enum rf_rc     rc = RF_OK;
    for (; rc == RF_OK; rc = rf_bundle_next(message).rc) {
        struct rf_event *event = rf_queue_add(&host->queue, RF_EV_MESSAGE, now);
        /* An acknowledgement without a row or trace borrows nothing. */
        bool borrows =
            message->row.key.size != 0 || message->trace.size != 0 || message->context.size != 0;
        if (event != NULL) { /* else the message is lost */
            event->as.message = *message;
            event->as.message.body = rf_slice(NULL, 0);
            event->as.message.row.blob = borrows ? rf_blob_take(frame) : NULL;
        }
    }
    return rc == RF_NOT_FOUND ? RF_OK : rc;
}

struct event_task {
    struct rf_task  task;
    struct rf_event event;
};

static bool run_event(struct rf_task *task, struct rf_thread *thread)
{
    struct rf_event *event = &((struct event_task *)task)->event;
    if (thread->number == thread->server->n_shards) {
        rf_control_host_event((struct rf_control_host *)thread, event);
        return true;
    }
    struct rf_shard_host *host = rf_shard_host_of(thread);
    for (uint32_t t = 0; event->kind == RF_EV_VIEW && t < event->as.view->n_tables; t++) {
        const struct rf_table *table = &event->as.view->tables[t];
        rf_store_set_layout(host->store, table->id, table->layout, table->side[1].serving != NULL);
    }
    if (event->kind == RF_EV_ALIVE && event->as.peer.up) {
        rf_link_seen(host, event->as.peer.node);
    } else if (event->kind == RF_EV_LINK) {
        rf_link_follow_main(host, event->as.peer.node, event->as.peer.up);
    }
    rf_shard_host_event(host, event);
    event->kind = RF_EV_TICK; /* the queue has its references now */
    return true;
}

static void release_event(struct rf_task *task)
{
    rf_event_drop(&((struct event_task *)task)->event);
}

bool rf_shard_host_send_event(struct rf_thread *from, uint32_t to, const struct rf_event *event)
{
    rf_assert(to <= from->server->n_shards);
    struct event_task *task = RF_NEW(struct event_task);
    if (task == NULL) {
        rf_event_drop(event);
        return false;
    }
    *task =
        (struct event_task){.task = {.run = run_event, .release = release_event}, .event = *event};
    rf_task_send(from, to, &task->task);
    return true;
}

/* ---- Mail and timer ----------------------------------------------------------------------- */

void rf_shard_host_drain(struct rf_shard_host *host)
{
    if (!host->drained) {
        host->drained = true;
        rf_background_drain(host);
        rf_assert(host->background.waits == NULL);
        host->base.server->client_ops->close(host);
    }
}

static void send_frame(struct rf_shard_host *host, const struct rf_mail *mail)
{
    struct rf_slice frame = rf_slice(mail->as.frame.blob->data, mail->as.frame.blob->size);
    if (mail->kind == RF_MAIL_SEND) {
        rf_link_send_frame(host, mail->as.frame.node, frame, mail->as.frame.is_optional,
                           mail->as.frame.lane);
    } else if (mail->kind == RF_MAIL_SEND_ADDR) {
        rf_link_send_addr(host, mail->as.frame.node, mail->as.frame.text, frame);
    } else {
        rf_link_answer_frame(host, mail->as.frame.link, frame);
    }
    rf_blob_drop(mail->as.frame.blob);
}

static void on_mail(struct rf_thread *thread, struct rf_mail *mail)
{
    struct rf_shard_host *host = rf_shard_host_of(thread);
    struct rf_event       event = {.kind = RF_EV_STORED};
    host->turn_events++;
    switch (mail->kind) {
    case RF_MAIL_STORE:
        submit(host, &mail->as.store);
        break;
    case RF_MAIL_STORED:
        event.as.stored = mail->as.stored;
        rf_shard_host_event(host, &event);
        break;
    case RF_MAIL_SEND:
    case RF_MAIL_SEND_ADDR:
    case RF_MAIL_ANSWER:
        send_frame(host, mail);
        break;
    case RF_MAIL_FRAME:
        if (rf_event_from_frame(mail->as.frame.blob, mail->as.frame.node, 0, mail->as.frame.link,
                                &event)) {
            (void)rf_shard_host_messages(host, &event.as.message, mail->as.frame.blob);
            rf_blob_drop(mail->as.frame.blob);
        }
        break;
    default:
        rf_unreachable();
    }
}

static void on_timer(struct rf_thread *thread)
{
    struct rf_event tick = {.kind = RF_EV_TICK};
    rf_shard_host_event((struct rf_shard_host *)thread, &tick);
}

/* ---- Counters ----------------------------------------------------------------------------- */

static void log_counters(struct rf_shard_host *host, const struct rf_shard_stats *stats)
{
    if (rf_log_has_doubled(stats->hints_dropped, &host->drops_logged)) {
        rf_log(
            RF_LOG_WARN, "hints_dropped",
            "shard=%u rows=%llu text=\"hints for a node have reached their limit; comparisons find what it "
            "misses\"",
            host->base.number, (unsigned long long)stats->hints_dropped);
    }
    if (rf_log_has_doubled(stats->versions_ahead, &host->ahead_logged)) {
        rf_log(
            RF_LOG_WARN, "version_ahead",
            "shard=%u writes=%llu text=\"keys hold versions from the future: they were written while a "
            "clock was wrong. New writes go just above them\"",
            host->base.number, (unsigned long long)stats->versions_ahead);
    }
    if (rf_log_has_doubled(stats->layout_refusals, &host->layouts_logged)) {
        rf_log(
            RF_LOG_WARN, "owners_differ",
            "shard=%u requests=%llu text=\"requests of nodes that have other owners for a table were "
            "refused, and start again. That is normal while nodes join or leave. If it goes on, give all "
            "nodes the same table files and hash secret\"",
            host->base.number, (unsigned long long)stats->layout_refusals);
    }
}

static void publish_sizes(struct rf_shard_host *host)
{
    struct rf_server *server = host->base.server;
    for (uint32_t t = 0; t < server->catalog.tables.n; t++) {
        const struct rf_server_table *table = atomic_load(&server->catalog.tables.list[t].table);
        uint64_t bytes = table == NULL ? 0 : rf_store_table_bytes(host->store, table->policy.id);
        atomic_fetch_add(&server->catalog.tables.list[t].bytes, bytes - host->table_bytes[t]);
        host->table_bytes[t] = bytes;
    }
}

static void move_latencies(struct rf_histogram *to, struct rf_histogram *from)
{
    if (from->count != 0) {
        rf_histogram_merge(to, from);
        *from = (struct rf_histogram){0};
    }
}

void rf_shard_host_take_latencies(struct rf_server *server, struct rf_histogram *latencies)
{
    for (uint32_t s = 0; s < server->n_shards; s++) {
        struct rf_shard_host *host = &server->shard_hosts[s];
        uv_mutex_lock(&host->published_lock);
        move_latencies(latencies, &host->published_latencies);
        uv_mutex_unlock(&host->published_lock);
    }
}

void rf_shard_host_publish_stats(struct rf_shard_host *host)
{
    publish_sizes(host);
    rf_engine_states_publish(host);
    rf_missing_data_check(host);
    rf_large_groups_look(&host->large_groups, host->store, &host->base.server->catalog.tables,
                         rf_clock_now().mono_us);
    struct rf_shard_host_stats stats = {
        .shard = rf_shard_stats(host->shard),
        .store = rf_store_stats(host->store),
        .log_rests = host->log.rests,
        .job_rests = atomic_load(&host->background.rests),
        .merges_off = host->background.merges_off,
        .hint_bytes = rf_store_table_bytes(host->store, RF_TABLE_HINTS),
        .large_groups = host->large_groups.n,
        .published_us = rf_clock_now().mono_us,
    };
    host->base.server->client_ops->count(host, &stats);
    uv_mutex_lock(&host->published_lock);
    host->published = stats;
    move_latencies(&host->published_latencies, &host->latencies);
    uv_mutex_unlock(&host->published_lock);
    log_counters(
        host,
        &stats.shard); /* after publishing: whoever reads the log finds the number in the status */
}

/* The structures consist of uint64_t counters only, so they can be added up as arrays. */
static void add_counters(void *sum, const void *part, size_t size)
{
    uint64_t       *to = sum;
    const uint64_t *from = part;
    for (size_t i = 0; i < size / sizeof(uint64_t); i++) {
        to[i] += from[i];
    }
}

struct rf_shard_host_stats rf_shard_host_sum_stats(struct rf_server *server)
{
    struct rf_shard_host_stats sum = {0};
    uint64_t                   scrubbed_ms = UINT64_MAX;
    for (uint32_t s = 0; s < server->n_shards; s++) {
        struct rf_shard_host *host = &server->shard_hosts[s];
        uv_mutex_lock(&host->published_lock);
        add_counters(&sum, &host->published, sizeof(sum));
        uint64_t ended_ms = host->published.store.scrub_ended_ms;
        scrubbed_ms = ended_ms < scrubbed_ms ? ended_ms : scrubbed_ms;
        uv_mutex_unlock(&host->published_lock);
    }
    sum.store.scrub_ended_ms = scrubbed_ms == UINT64_MAX ? 0 : scrubbed_ms;
    return sum;
}

/* ---- Life --------------------------------------------------------------------------------- */

struct own_rows {
    struct rf_db *db;
    bool          failed; /* there was no memory to read one */
};

static struct rf_version own_version(void *context, const char *key)
{
    struct own_rows *rows = context;
    struct rf_meta   meta = {0};
    rows->failed = rows->failed || !rf_ok(rf_db_meta(rows->db, key, &meta));
    return (struct rf_version){.hlc = meta.hlc};
}

static struct rf_result make_machine(struct rf_shard_host *host)
{
    struct rf_server      *server = host->base.server;
    struct own_rows        rows = {.db = server->db};
    struct rf_shard_config config = {
        .node = rf_db_node(server->db),
        .shard = (uint8_t)host->base.number,
        .max_requests = (uint32_t)server->config.limits.max_requests,
        .n_partitions = rf_db_n_partitions(server->db),
        .max_replica_ops = (uint32_t)server->config.limits.max_requests,
        .request_timeout_us = (uint64_t)server->config.limits.request_timeout_ms * 1000,
        .max_ahead_ms = (uint64_t)server->config.clock.max_ahead_ms,
        .hint_window_ms = (uint64_t)server->config.repair.hint_window_ms,
        .idempotency_window_ms = rf_idempotency_window_ms(&server->config),
        .hints_max_bytes = HINTS_MAX_BYTES / server->n_shards,
        .hlc_ceiling = rf_highest_ceiling(own_version, &rows),
        .rng_seed = server->run + host->base.number, /* ids that no former run has made */
    };
    host->effects = RF_NEW_ARRAY(struct rf_effect, EFFECTS_MAX);
    host->table_bytes = RF_NEW_ARRAY(uint64_t, RF_TABLE_SLOTS);
    if (rows.failed || host->effects == NULL || host->table_bytes == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    return rf_shard_new(&config, &host->shard);
}

static struct rf_result make_contexts(struct rf_shard_host *host, char why[256])
{
    struct rf_reload contexts = {0};
    RF_TRY(rf_contexts_make(&host->base.server->config, &contexts, why));
    host->https = contexts.https;
    host->peers.server_tls = contexts.peer_server;
    host->peers.client_tls = contexts.peer_client;
    rf_live_init(&host->live, &host->base.server->config, host->base.server->catalog.rights.auth);
    return rf_result(RF_OK);
}

struct rf_result rf_shard_host_init(struct rf_shard_host *host, struct rf_server *server,
                                    uint32_t number, char ret_why[256])
{
    rf_assert(number < server->n_shards);
    snprintf(ret_why, 256, "out of memory");
    RF_TRY(rf_thread_init(&host->base, server, number));
    host->base.on_mail = on_mail;
    host->base.on_timer = on_timer;
    host->base.loop.on_turn = end_turn;
    host->base.loop.turn_user = host;
    host->store = rf_db_store(server->db, number);
    RF_TRY(make_machine(host));
    RF_TRY(make_contexts(host, ret_why));
    uv_mutex_init(&host->published_lock);
    RF_TRY(rf_shard_log_init(&host->log, &host->base.loop.uv, host->store, on_log_written, host));
    rf_background_open(host);
    rf_audit_log_open(&host->audit, &host->base);
    RF_TRY(rf_links_init(host, ret_why));
    return server->client_ops->open(host, ret_why);
}

static void thread_main(void *argument)
{
    struct rf_shard_host *host = argument;
    struct rf_event       tick = {.kind = RF_EV_TICK};
    rf_blame_own_thread();
    rf_background_start(host);
    rf_shard_host_publish_stats(host); /* losses must show before the node is ready */
    rf_shard_host_event(host, &tick);
    uv_run(&host->base.loop.uv, UV_RUN_DEFAULT);
    /* The machine has run for the last time. What the store has taken in goes to disk before the
     * thread ends; turns of the loop from here on only carry that out. */
    host->base.loop.on_turn = NULL;
    submit_large(host, UINT64_MAX);
    rf_thread_wake_others(&host->base);
    rf_background_finish(host);
    rf_shard_log_finish(&host->log, &host->base.loop.uv);
    rf_assert(host->log.closed && !host->log.busy);
}

struct rf_result rf_shard_host_start(struct rf_shard_host *host)
{
    RF_TRY(rf_shard_log_start(&host->log));
    if (uv_thread_create(&host->base.thread, thread_main, host) != 0) {
        return rf_result(RF_NO_MEMORY);
    }
    return rf_result(RF_OK);
}

void rf_shard_host_fini(struct rf_shard_host *host)
{
    host->base.server->client_ops->close(host);
    rf_links_close(host);
    rf_shard_log_close(&host->log);
    rf_background_close(host);
    while (host->base.loop.n_conns != 0) {
        uv_run(&host->base.loop.uv, UV_RUN_ONCE);
    }
    host->base.server->client_ops->fini(host);
    rf_audit_log_close(&host->audit);
    rf_links_fini(host);
    rf_queue_fini(&host->queue);
    rf_watches_fini(&host->watches);
    rf_thread_fini(&host->base);
    host->base.server->client_ops->release(host);
    rf_shard_free(host->shard);
    rf_mem_free(host->effects);
    rf_mem_free(host->table_bytes);
    rf_buf_fini(&host->published_engines);
    rf_hot_keys_fini(&host->hot_keys);
    rf_blob_drop(host->releases);
    SSL_CTX_free(host->https);
    SSL_CTX_free(host->peers.server_tls);
    SSL_CTX_free(host->peers.client_tls);
    rf_auth_drop(host->live.auth);
    uv_mutex_destroy(&host->published_lock);
}
