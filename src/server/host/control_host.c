#include "server/host/control_host.h"

#include <signal.h>
#include <stdio.h>

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "config/fixed.h"
#include "core/own_rows.h"
#include "io/clock.h"
#include "io/headroom.h"
#include "plugins/call/blame.h"
#include "plugins/call/quarantine.h"
#include "plugins/call/saved_calls.h"
#include "io/resolver.h"
#include "server/host/control/apply_map.h"
#include "server/host/control/deactivation.h"
#include "server/host/control/directory_check.h"
#include "server/host/control/peers.h"
#include "server/host/control/views.h"
#include "server/host/shard/stats.h"
#include "server/host/shard_host.h"
#include "server/host/control/rates.h"
#include "server/host/control/region_change.h"
#include "server/host/control/releases.h"
#include "server/host/control/reload.h"
#include "server/host/control/stop.h"
#include "server/host/threads/events.h"

#define EFFECTS_MAX 512u

/* ---- Effects ------------------------------------------------------------------------------ */

static void do_store(struct rf_control_host *host, struct rf_store_op *op)
{
    struct rf_mail mail = {.kind = RF_MAIL_STORE, .as.store = *op};
    uint32_t       owner = rf_db_op_shard(host->base.server->db, op);
    if (!rf_thread_mail(&host->base, owner, &mail)) {
        rf_blob_drop(rf_store_op_blob(op));
    }
}

/* To the machines of all shards. */
static void send_for_others(struct rf_control_host *host, const struct rf_effect *effect)
{
    struct rf_event event = rf_event_for_others(effect);
    for (uint32_t s = 0; s < host->base.server->n_shards; s++) {
        rf_thread_send_event(&host->base, s, &event);
    }
}

static void log_alive(const struct rf_control_host *host, const struct rf_effect *effect)
{
    if (effect->as.is_unreachable) {
        rf_log(
            RF_LOG_WARN, "node_unreachable",
            "peer=%s text=\"it does not respond to this node, although other nodes still reach it\"",
            rf_control_host_name(host, effect->node));
        return;
    }
    rf_log(effect->as.up ? RF_LOG_INFO : RF_LOG_WARN, effect->as.up ? "node_alive" : "node_dead",
           "peer=%s", rf_control_host_name(host, effect->node));
}

static void log_storage(const struct rf_control_host *host, const struct rf_effect *effect)
{
    enum rf_storage_state storage = effect->as.storage;
    rf_log(storage == RF_STORAGE_OK ? RF_LOG_INFO : RF_LOG_WARN, "node_storage",
           "peer=%s storage=%s", rf_control_host_name(host, effect->node),
           rf_storage_state_name(storage));
}

static void note_clock(struct rf_server *server, const struct rf_clock_verdict *clock)
{
    uint8_t before = atomic_exchange(&server->clock, clock->state);
    atomic_store(&server->clock_ahead_ms, clock->ahead_ms);
    atomic_store(&server->clock_is_tied, clock->is_tied);
    if (clock->state == RF_CLOCK_OFF && before != RF_CLOCK_OFF) {
        rf_log(RF_LOG_ERROR, "clock_offset",
               "ahead_ms=%lld text=\"the clock of this node differs from the other members' "
               "by more than clock.max_ahead; the node rejects writes until its clock is right. "
               "If this clock is right and the others are wrong: `ringfort clock accept`\"",
               (long long)clock->ahead_ms);
    } else if (clock->state == RF_CLOCK_RIGHT && before == RF_CLOCK_OFF) {
        rf_log(RF_LOG_INFO, "clock_right", "text=\"the node accepts writes again\"");
    }
}

static void log_twin(struct rf_control_host *host, const struct rf_effect *effect)
{
    if (effect->kind == RF_FX_TWIN) {
        rf_log(RF_LOG_ERROR, "twin_refused",
               "remote=\"%s\" text=\"another process runs with this node's id: its data "
               "directory is a copy of this one. It was started later and has to exit\"",
               effect->text);
        return;
    }
    rf_log(
        RF_LOG_ERROR, "twin",
        "remote=\"%s\" text=\"another process runs with this node's id and was started first; two "
        "would give different writes the same version, so this one exits. Its data directory is a "
        "copy: give the node an empty one and a node.name of its own, or stop the other process\"",
        effect->text);
    host->base.server->end = RF_END_REFUSED;
    if (!host->stopping) {
        rf_stop_begin(host, 0);
    }
}

/* The data directory is older than what the cluster knows of this node: it was restored from a
 * backup, or a copy of it was used meanwhile. */
static void raise_generation(struct rf_control_host *host, uint64_t generation)
{
    struct rf_server *server = host->base.server;
    struct rf_result  raised = rf_db_raise(server->db, generation);
    rf_log(RF_LOG_ERROR, "data_from_the_past",
           "own=%llu known=%llu text=\"the cluster knows this node in a later generation "
           "than its data directory records: the directory was restored from a "
           "backup, or a copy of it was used. Writes that this node acknowledged since "
           "then are missing here, and hints for it may be delivered already. %s\"",
           (unsigned long long)rf_db_generation(server->db), (unsigned long long)generation,
           rf_ok(raised) ? "It continues with a higher generation, accepts writes, and serves "
                           "reads when it has streamed what it missed from the other nodes"
                         : "Its identity file cannot be written, so it exits; check the disk");
    server->end = rf_ok(raised) ? RF_END_AGAIN : RF_END_REFUSED;
    if (!host->stopping) {
        rf_stop_begin(host, 0);
    } else if (rf_ok(raised)) {
        server->end = RF_END_STOPPED; /* a signal has asked for a stop meanwhile */
    }
}

static void keep_generation(struct rf_control_host *host, uint64_t generation)
{
    struct rf_result kept = rf_db_keep_generation(host->base.server->db, generation);
    rf_log(
        RF_LOG_ERROR, "generation_made_up",
        "generation=%llu durable=%s text=\"a member has announced a generation of this node that "
        "never existed; this node continues with a higher one. Look for a broken or foreign member\"",
        (unsigned long long)generation, rf_ok(kept) ? "yes" : rf_rc_text(kept.rc));
}

static void do_effect(struct rf_control_host *host, struct rf_effect *effect)
{
    switch (effect->kind) {
    case RF_FX_SEND:
        rf_control_host_send(host, effect->node, &effect->as.message);
        rf_blob_drop(effect->as.message.row.blob);
        break;
    case RF_FX_SEND_ADDR:
        rf_control_host_send_to_address(host, effect);
        break;
    case RF_FX_ANSWER:
        rf_control_host_answer(host, &effect->as.message);
        break;
    case RF_FX_STORE:
        do_store(host, &effect->as.store);
        break;
    case RF_FX_PUBLISH:
        rf_views_publish(host);
        break;
    case RF_FX_ALIVE:
        log_alive(host, effect);
        send_for_others(host, effect);
        break;
    case RF_FX_STORAGE:
        log_storage(host, effect);
        send_for_others(host, effect);
        break;
    case RF_FX_CLOCK:
        note_clock(host->base.server, &effect->as.clock);
        send_for_others(host, effect);
        break;
    case RF_FX_CHANGES:
        send_for_others(host, effect);
        break;
    case RF_FX_REFUSED:
        rf_views_log_refusal(host, effect->text);
        break;
    case RF_FX_TOPOLOGY:
        rf_topology_done(host, effect->as.ticket, effect->text);
        break;
    case RF_FX_MOVED:
        rf_log(
            RF_LOG_WARN, "node_moved",
            "peer=%s address=%s text=\"the node was started at another address; if it still runs at "
            "the former one, its data directory was copied\"",
            rf_control_host_name(host, effect->node),
            rf_control_host_member(host, effect->node)->peer_addr);
        break;
    case RF_FX_TWIN:
    case RF_FX_TWIN_FIRST:
        log_twin(host, effect);
        break;
    case RF_FX_RAISE:
        raise_generation(host, effect->as.generation);
        break;
    case RF_FX_GENERATION:
        keep_generation(host, effect->as.generation);
        break;
    case RF_FX_REPLY:
    case RF_FX_CHANGED:
    case RF_FX_DIFFERS:
    case RF_FX_ABSENT:
    default:
        rf_unreachable();
    }
}

/* Whether this node's storage takes writes is part of its heartbeat: the machine gets an event
 * at every change. */
static void watch_storage(struct rf_control_host *host)
{
    enum rf_storage_state now = rf_db_storage_state(host->base.server->db);
    if (now != host->storage) {
        struct rf_event event = {
            .kind = RF_EV_STORAGE, .now = rf_clock_now(), .as.peer = {.storage = now}};
        host->storage = now;
        rf_queue_push(&host->queue, &event);
    }
}

static void log_damaged_hints(struct rf_control_host *host, uint64_t times)
{
    if (rf_log_has_doubled(times, &host->damages_logged)) {
        rf_log(RF_LOG_WARN, "hints_damaged",
               "times=%llu text=\"stored hints cannot be read; anti-entropy "
               "repair delivers the writes that their targets missed\"",
               (unsigned long long)times);
    }
}

static void watch_rival(struct rf_control_host *host)
{
    const char *rival = rf_control_rival(host->control);
    if (rival != NULL && !atomic_exchange(&host->base.server->second_cluster, true)) {
        rf_log(RF_LOG_ERROR, "second_cluster",
               "peer=%s text=\"" RF_SECOND_CLUSTER
               ". If that peer is left over from a cluster that you "
               "have abandoned, stop it, and restart this node\"",
               rival);
    }
}

static void watch_split(struct rf_control_host *host)
{
    const char *peer = rf_control_split(host->control);
    if (peer != NULL && !host->is_split) {
        rf_log(RF_LOG_ERROR, "cluster_split",
               "peer=%s text=\"that node is on another side of this cluster, which "
               "continued by itself (split brain); `ringfort health` says what to do\"",
               peer);
    }
    host->is_split = peer != NULL;
}

static void watch_partitions(struct rf_control_host *host)
{
    struct rf_server *server = host->base.server;
    uint32_t          needed = rf_control_needed_partitions(host->control);
    if (needed == 0 || host->stopping) {
        return;
    }
    struct rf_result written = rf_db_repartition(server->db, needed);
    if (rf_ok(written)) {
        rf_log(
            RF_LOG_INFO, "partitions_taken",
            "partitions=%u text=\"this new node restarts with its cluster's number of storage partitions\"",
            needed);
    } else {
        rf_log(
            RF_LOG_ERROR, "identity_not_written",
            "why=\"%s\" text=\"the node cannot adopt its cluster's number of storage partitions, so it exits; check the disk\"",
            rf_rc_text(written.rc));
    }
    server->end = rf_ok(written) ? RF_END_AGAIN : RF_END_REFUSED;
    rf_stop_begin(host, 0);
}

static void log_forgotten(struct rf_control_host *host)
{
    uint64_t rows = rf_control_stats(host->control).rows_forgotten;
    if (rows != host->forgotten_logged) {
        rf_log(RF_LOG_WARN, "rows_removed",
               "rows=%llu text=\"they are older than tombstone_grace, and no other owner "
               "has them: they were deleted while this replica was down or corrupt\"",
               (unsigned long long)(rows - host->forgotten_logged));
        host->forgotten_logged = rows;
    }
}

static void run_machine(struct rf_control_host *host)
{
    watch_storage(host);
    rf_directory_check_writes(host);
    struct rf_effects effects = {.list = host->effects, .max = EFFECTS_MAX};
    do {
        enum rf_rc rc =
            rf_control_step(host->control, host->queue.list, host->queue.n, &effects).rc;
        rf_assert(rc == RF_OK || rc == RF_MORE);
        /* Before the effects, which may store such rows. */
        atomic_store(&host->base.server->old_rows_until_ms,
                     rf_control_old_rows_until_ms(host->control));
        atomic_store(&host->base.server->loss_accepted_ms,
                     rf_control_loss_accepted_ms(host->control));
        for (uint32_t i = 0; i < effects.n; i++) {
            do_effect(host, &effects.list[i]);
        }
        rf_queue_consume(&host->queue, effects.consumed);
    } while (host->queue.n != 0);
    struct rf_control_stats stats = rf_control_stats(host->control);
    atomic_store(&host->hints_replayed, stats.hints_replayed);
    atomic_store(&host->hints_expired, stats.hints_expired);
    atomic_store(&host->hints_failed, stats.hints_failed);
    atomic_store(&host->hints_damaged, stats.hints_damaged);
    log_damaged_hints(host, stats.hints_damaged);
    if (host->view != NULL && !host->has_had_view) {
        host->has_had_view = true;
        rf_plugin_reload_begin(host);
    }
    rf_directory_check_watch(host);
    watch_rival(host);
    watch_split(host);
    watch_partitions(host);
    rf_repairs_watch_volatile(host);
    rf_releases_publish(host);
    rf_topology_watch(host);
    rf_thread_wake_at(&host->base, effects.wake_at_us);
}

/* ---- Mail, timer, signals ----------------------------------------------------------------- */

/* Writes the cluster's id into the node's identity file, if it is not there yet. on_mail calls this after every completion with
 * RF_STORE_STORED, such as that of the cluster's state. */
static void keep_cluster(struct rf_control_host *host)
{
    struct rf_db *db = host->base.server->db;
    uint64_t      cluster = rf_control_cluster(host->control);
    if (cluster == 0 || cluster == rf_db_cluster(db)) {
        return;
    }
    rf_server_keep_fixed(host->base.server);
    struct rf_result kept = rf_db_keep_cluster(db, cluster);
    if (!rf_ok(kept)) {
        rf_log(RF_LOG_ERROR, "identity_not_written",
               "why=\"%s\" text=\"the node serves, but its identity file does not name its "
               "cluster yet; it is retried when the member set changes and at the next start\"",
               rf_rc_text(kept.rc));
    }
}

static void on_mail(struct rf_thread *thread, struct rf_mail *mail)
{
    struct rf_control_host *host = (struct rf_control_host *)thread;
    struct rf_event         event = {.kind = RF_EV_STORED};
    if (mail->kind == RF_MAIL_STORED) {
        event.as.stored = mail->as.stored;
        if (mail->as.stored.status == RF_STORE_STORED) {
            keep_cluster(host);
        }
    } else if (mail->kind != RF_MAIL_FRAME) {
        rf_unreachable();
    } else if (!rf_event_from_frame(mail->as.frame.blob, mail->as.frame.node, mail->as.frame.name,
                                    mail->as.frame.link, &event)) {
        return;
    } else if (event.as.message.kind == RF_MSG_RELOAD) {
        rf_plugin_reload_take(host, &event.as.message);
        rf_blob_drop(event.as.message.row.blob);
        return;
    } else if (event.as.message.kind == RF_MSG_REPORT || event.as.message.kind == RF_MSG_COLLECT ||
               event.as.message.kind == RF_MSG_COLLECT_ACK) {
        rf_reports_take(host, &event.as.message);
        rf_deactivation_check_reports(host);
        rf_blob_drop(event.as.message.row.blob);
        return;
    } else if (rf_deactivation_defer_admission(host, &event.as.message)) {
        rf_blob_drop(event.as.message.row.blob);
        return;
    }
    rf_control_host_event(host, &event);
}

static void on_event(struct rf_thread *thread, struct rf_event *event)
{
    struct rf_control_host *host = (struct rf_control_host *)thread;
    event->now = rf_clock_now();
    rf_queue_push(&host->queue, event);
    run_machine(host);
}

static void on_timer(struct rf_thread *thread)
{
    struct rf_control_host *host = (struct rf_control_host *)thread;
    struct rf_event         tick = {.kind = RF_EV_TICK};
    rf_control_host_event(host, &tick);
}

bool rf_control_host_accept_clock(struct rf_task *task, struct rf_thread *thread)
{
    struct rf_control_host *host = (struct rf_control_host *)thread;
    struct rf_event         event = {.kind = RF_EV_CLOCK};
    (void)task;
    rf_log(RF_LOG_WARN, "clock_accepted",
           "text=\"an operator says that this node's clock is right\"");
    rf_control_host_event(host, &event);
    return true;
}

static void on_reload(uv_timer_t *timer)
{
    struct rf_control_host *host = timer->data;
    struct rf_buf           report = {0};
    (void)rf_server_reload(host->base.server, &host->base, &report);
    rf_buf_fini(&report);
}

/* All signals that came during a reload are followed by one more reload, so that SIGTERM never waits for many. */
static void on_hangup(uv_signal_t *handle, int number)
{
    struct rf_control_host *host = handle->data;
    (void)number;
    uv_timer_start(&host->reload_timer, on_reload, 0, 0);
}

/* Without a limit, nothing has to wake up for it. */
static void on_rates(uv_timer_t *timer)
{
    if (!rf_rates_renew(timer->data)) {
        uv_timer_stop(timer);
    }
}

static void log_name(const char *address, const struct rf_resolved *resolved)
{
    if (resolved->failure == 0) {
        rf_log(RF_LOG_INFO, "name_resolved", "address=%s", address);
    } else if (strcmp(address, RF_NO_ADDR) != 0) {
        rf_log(RF_LOG_WARN, "name_unresolved", "address=%s why=\"%s\" text=\"%s\"", address,
               rf_resolver_why(resolved->failure),
               resolved->n != 0 ? "this node keeps using the last known addresses"
                                : "this node cannot reach that one, and keeps looking the name up");
    }
}

static uint64_t find_topology_alarms(const struct rf_control_host *host)
{
    char why[320];
    bool stuck = rf_map_is_moving(rf_control_map(host->control)) && rf_topology_is_stuck(host, why);
    return (stuck ? RF_ALARM_CHANGE_STUCK : 0) |
           (rf_region_needs_rebuild(host) ? RF_ALARM_REGION_DAMAGED : 0);
}

/* Adds an entry to the slow-request log if this tick is late. That shows a paused process, which cannot see how long requests have
 * waited in its sockets. */
static void check_for_stall(struct rf_control_host *host)
{
    struct rf_server *server = host->base.server;
    struct rf_time    now = rf_clock_now();
    uint64_t          limit_us = (uint64_t)rf_server_config(server)->log.slow_request_ms * 1000;
    if (limit_us != 0 && host->watch_due_us != 0 && now.mono_us >= host->watch_due_us + limit_us) {
        rf_slow_log_add(&server->slow_log,
                        &(struct rf_slow_entry){.at_ms = now.wall_ms,
                                                .operation = "stall",
                                                .duration_us = now.mono_us - host->watch_due_us});
    }
    host->watch_due_us = now.mono_us + RF_WATCH_MS * UINT64_C(1000);
}

static void on_watch(uv_timer_t *timer)
{
    struct rf_control_host *host = timer->data;
    check_for_stall(host);
    if (!uv_is_active((uv_handle_t *)&host->rates_timer) && rf_rates_renew(host)) {
        uv_timer_start(&host->rates_timer, on_rates, RF_RATES_MS, RF_RATES_MS);
    }
    rf_server_watch(host->base.server, &host->base);
    rf_quarantine_ready();
    rf_quarantine_save();
    rf_blame_tick();
    rf_saved_calls_write();
    rf_headroom_follow_limit();
    rf_heap_trim_if_idle(&host->heap, rf_clock_now().mono_us);
    rf_hooks_pause(host->base.server->catalog.hooks, rf_db_disk(host->base.server->db).low);
    struct rf_histogram latencies = {0};
    rf_shard_host_take_latencies(host->base.server, &latencies);
    rf_repairs_tick(host, &latencies);
    rf_plugin_reload_tick(host);
    rf_reports_tick(host, &latencies, find_topology_alarms(host));
    rf_resolver_report(log_name);
    log_forgotten(host);
    rf_topology_watch(host);
    if (host->view_missing) {
        rf_views_publish(host);
    }
    /* Repeats the call in rf_views_publish, which may have found no memory. Not before the first view: the map from the disk may still
     * have bearer tokens that were revoked since. */
    if (host->view != NULL) {
        rf_apply_rights(host);
        rf_deactivation_tick(host);
        rf_expired_tokens_tick(host);
    }
}

/* ---- Life --------------------------------------------------------------------------------- */

/* The node had a cluster, but its member table is lost. Logs what the operator can do: the node
 * serves nothing until a member admits it again. */
static void log_lost_state(struct rf_server *server, const struct rf_control_config *control)
{
    if (control->cluster == 0 && !control->no_forming) {
        return;
    }
    atomic_store(&server->state_lost, true);
    rf_log(
        RF_LOG_ERROR, "cluster_state_lost",
        "cluster=%016llx text=\"the member table of this node's cluster is not in its data "
        "directory; the node asks its seeds to admit it again and never forms a new cluster over "
        "old data: name a live member in cluster.seeds, or restore the data directory from a backup "
        "(then it streams what it missed from the other nodes), or empty it to start afresh\"",
        (unsigned long long)control->cluster);
}

/* For a node without a stored cluster state. With two partitions for each thread, none has more than 1.5 times the mean. Further
 * ones would only make files smaller and listings longer. Seeds that disagree must not restart the node for ever. */
static uint32_t wish_partitions(const struct rf_server *server)
{
    uint32_t n = (uint32_t)server->config.storage.partitions;
    if (server->config.given.partitions || rf_db_cluster(server->db) != 0 ||
        rf_db_cluster_unsure(server->db) || server->process.n_restarts >= 2) {
        return 0;
    }
    while (n < 2 * server->n_shards) {
        n *= 2;
    }
    return n;
}

static struct rf_result make_machine(struct rf_control_host *host)
{
    struct rf_server            *server = host->base.server;
    const struct rf_node_config *config = &server->config;
    struct rf_meta               state = {0};
    struct rf_control_config     control = {
        .self = {.node = rf_db_node(server->db),
                 .generation = rf_db_generation(server->db),
                 .version = 1,
                 .state = RF_MEMBER_JOINING, /* after a restart the stored map replaces it */
                 .vnodes = (uint16_t)config->cluster.vnodes},
        .gossip_interval_us = (uint64_t)config->cluster.gossip_interval_ms * 1000,
        .dead_after_us = (uint64_t)config->cluster.dead_after_ms * 1000,
        .max_ahead_ms = (uint64_t)config->clock.max_ahead_ms,
        .n_partitions = rf_db_n_partitions(server->db),
        .hint_interval_us = (uint64_t)config->cluster.gossip_interval_ms * 2000,
        .repair_interval_us = (uint64_t)config->repair.interval_ms * 1000,
        .repair_bandwidth = (uint64_t)config->repair.bandwidth,
        .tables = host->tables,
        .n_tables = host->n_tables,
        .unusable = host->unusable,
        .files = host->files,
        .n_files = host->n_files,
        .release = rf_own_release(),
        .features = rf_features_announced(),
        .secret_check = rf_fixed_secret_check(server->hash_secret),
        .cluster = rf_db_cluster(server->db),
        .no_forming = rf_db_cluster_unsure(server->db),
        .restored = server->restored.is_restored,
        .restored_tables = server->restored.record.tables,
        .process = server->process.number,
        .secret = rf_db_secret(server->db),
        .began_us = server->process.began_us,
        .rng_seed = rf_db_node(server->db) ^ rf_clock_now().mono_us,
    };
    host->repairs.interval_ms = (uint64_t)config->repair.interval_ms;
    rf_throttle_configure(&host->repairs.throttle, (uint64_t)config->repair.bandwidth,
                          config->repair.yield == 0);
    snprintf(control.self.name, sizeof(control.self.name), "%s", config->node.name);
    snprintf(control.self.rack, sizeof(control.self.rack), "%s", config->node.place);
    snprintf(control.self.peer_addr, sizeof(control.self.peer_addr), "%s", config->advertise.peer);
    snprintf(control.self.client_addr, sizeof(control.self.client_addr), "%s",
             config->advertise.client);
    rf_seed_names_init(host, &control);
    RF_TRY(rf_directory_check_init(host, &control));
    RF_TRY(rf_db_meta(server->db, RF_KEY_CLUSTER, &state));
    control.state = state.value;
    control.state_hlc = state.hlc;
    if (state.value.size == 0) {
        log_lost_state(server, &control);
        control.preferred_partitions = wish_partitions(server);
    }
    return rf_control_new(&control, &host->control);
}

/* SIGHUP is blocked since the start of the server: one that has come is delivered now. */
static void take_hangups(void)
{
    sigset_t hangup;
    sigemptyset(&hangup);
    sigaddset(&hangup, SIGHUP);
    (void)pthread_sigmask(SIG_UNBLOCK, &hangup, NULL);
}

struct rf_result rf_control_host_init(struct rf_control_host *host, struct rf_server *server,
                                      char ret_why[256])
{
    snprintf(ret_why, 256, "out of memory");
    RF_TRY(rf_thread_init(&host->base, server, server->n_shards));
    RF_TRY(rf_reports_init(&host->reports));
    host->base.on_mail = on_mail;
    host->base.on_event = on_event;
    host->base.on_timer = on_timer;
    host->effects = RF_NEW_ARRAY(struct rf_effect, EFFECTS_MAX);
    host->tables = RF_NEW_ARRAY(struct rf_table, RF_TABLE_SLOTS);
    host->files = RF_NEW_ARRAY(struct rf_map_table, RF_TABLES_MAX);
    if (host->effects == NULL || host->tables == NULL || host->files == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    rf_list_tables(host);
    struct rf_result made = make_machine(host);
    if (!rf_ok(made)) {
        snprintf(ret_why, 256, "the stored cluster state cannot be used: %s", rf_rc_text(made.rc));
        return made;
    }
    RF_TRY(rf_verify_placements(host));
    atomic_store(&server->features, rf_control_map(host->control)->features); /* before any link */
    rf_stop_open(host);
    uv_timer_init(&host->base.loop.uv, &host->watch_timer);
    host->watch_timer.data = host;
    uv_timer_start(&host->watch_timer, on_watch, RF_WATCH_MS, RF_WATCH_MS);
    uv_timer_init(&host->base.loop.uv, &host->reload_timer);
    uv_timer_init(&host->base.loop.uv, &host->rates_timer);
    host->rates_timer.data = host;
    host->reload_timer.data = host;
    uv_signal_init(&host->base.loop.uv, &host->sighup);
    host->sighup.data = host;
    uv_signal_start(&host->sighup, on_hangup, SIGHUP);
    take_hangups();
    rf_seed_names_open(host);
    return rf_result(RF_OK);
}

void rf_control_host_run(struct rf_control_host *host)
{
    on_timer(&host->base);
    uv_run(&host->base.loop.uv, UV_RUN_DEFAULT);
}

void rf_control_host_fini(struct rf_control_host *host)
{
    log_forgotten(host);
    rf_stop_close(host);
    uv_close((uv_handle_t *)&host->sighup, NULL);
    uv_close((uv_handle_t *)&host->watch_timer, NULL);
    uv_close((uv_handle_t *)&host->reload_timer, NULL);
    uv_close((uv_handle_t *)&host->rates_timer, NULL);
    rf_seed_names_close(host);
    rf_topology_fini(host);
    rf_view_drop(host->view);
    rf_queue_fini(&host->queue);
    rf_thread_fini(&host->base);
    rf_control_free(host->control);
    rf_seed_names_fini(host);
    rf_reports_fini(&host->reports);
    rf_mem_free(host->effects);
    rf_mem_free(host->tables);
    rf_mem_free(host->files);
    for (size_t i = 0; i < host->addresses.size / sizeof(char *); i++) {
        rf_mem_free(((char **)(void *)host->addresses.data)[i]);
    }
    rf_buf_fini(&host->addresses);
}
