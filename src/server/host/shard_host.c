#include "server/host/shard_host.h"

#include <stdio.h>

#include "plugins/call/blame.h"
#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "core/own_rows.h"
#include "server/host/links/links.h"
#include "server/host/shard/missing_data.h"
#include "server/catalog/tables.h"
#include "server/host/control/reload.h"
#include "server/host/shard/stats.h"
#include "server/host/shard/store.h"
#include "server/host/threads/events.h"

#define HINTS_MAX_BYTES (UINT64_C(1) << 30) /* hints that a node keeps for one other node */
#define ROUNDS_MAX 4000u                    /* steps of the machine in one turn of the loop */
/* Step once this many events are queued. A longer queue falls out of the CPU cache before it is processed. */
#define CATCH_UP_EVENTS 32u
#define EFFECTS_MAX 160u
#define LARGE_TURN_BYTES (UINT64_C(4) << 20) /* of large writes that share a group of the log */
#define BUNDLE_GAP 24u /* effects that are searched for the next message of a bundle */

/* A slow sync appears in the slow-request log, because it explains the slow writes that other nodes coordinate. */
static void check_sync_time(struct rf_shard_host *host)
{
    uint64_t took_us = atomic_exchange(&host->log.took_us, 0);
    if (rf_live_is_slow(&host->live, took_us)) {
        rf_slow_log_add(&host->base.server->slow_log,
                        &(struct rf_slow_entry){.at_ms = rf_loop_now(&host->base.loop).wall_ms,
                                                .operation = "syncLog",
                                                .duration_us = took_us,
                                                .disk_us = took_us});
    }
}

static void on_log_written(void *user)
{
    struct rf_shard_host *host = user;
    check_sync_time(host);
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
        rf_link_mail(host, owner, asks ? RF_MAIL_SEND : RF_MAIL_ANSWER, first->node, &bundle);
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
        rf_shard_store_route(host, &effect->as.store);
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
        rf_thread_send_event(&host->base, server->n_shards, &event);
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

/* Steps the machine before the end of the turn, if many events wait. Output is still sent at the end of the turn. */
static void catch_up(struct rf_shard_host *host)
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
        rf_shard_store_submit_large(host, LARGE_TURN_BYTES);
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
    rf_shard_store_watch_memory(host);
    for (uint32_t round = 0; round < ROUNDS_MAX; round++) {
        if (host->queue.n == 0) {
            kick_log(host);
        }
        if (host->queue.n == 0) {
            break;
        }
        step_machine(host);
    }
    if (rf_store_index_rows(host->store) || host->queue.n != 0) {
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

/* ---- Mail and timer ----------------------------------------------------------------------- */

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
        rf_shard_store_submit(host, &mail->as.store);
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

/* An event from another thread. */
static void on_event(struct rf_thread *thread, struct rf_event *event)
{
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
}

static void on_timer(struct rf_thread *thread)
{
    struct rf_event tick = {.kind = RF_EV_TICK};
    rf_shard_host_event((struct rf_shard_host *)thread, &tick);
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
        .n_shards = server->n_shards,
        .max_replica_ops = (uint32_t)server->config.limits.max_requests,
        .request_timeout_us = (uint64_t)server->config.limits.request_timeout_ms * 1000,
        .max_ahead_ms = (uint64_t)server->config.clock.max_ahead_ms,
        .hint_window_ms = (uint64_t)server->config.repair.hint_window_ms,
        .idempotency_window_ms = rf_idempotency_window_ms(&server->config),
        .hints_max_bytes = HINTS_MAX_BYTES / server->n_shards,
        .hlc_ceiling = rf_highest_ceiling(own_version, &rows),
        .round_trips = &host->round_trips,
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
    host->base.on_event = on_event;
    host->base.on_timer = on_timer;
    host->peers.catch_up = catch_up;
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
    rf_shard_store_submit_large(host, UINT64_MAX);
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
    rf_buf_fini(&host->published_indexes);
    rf_hot_keys_fini(&host->hot_keys);
    rf_blob_drop(host->releases);
    SSL_CTX_free(host->https);
    SSL_CTX_free(host->peers.server_tls);
    SSL_CTX_free(host->peers.client_tls);
    rf_auth_drop(host->live.auth);
    uv_mutex_destroy(&host->published_lock);
}
