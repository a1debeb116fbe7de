#include "server/host/control/figures.h"

#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/log.h"
#include "base/mem.h"
#include "format/codec.h"
#include "config/token_expiry.h"
#include "io/clock.h"
#include "server/catalog/audited.h"
#include "server/catalog/degraded.h"
#include "server/host/control_host.h"
#include "server/host/shard/engine_states.h"
#include "server/host/shard/index_states.h"
#include "server/host/shard/missing_data.h"
#include "server/host/control/reload.h"
#include "server/host/shard/stats.h"
#include "server/host/shard_host.h"

#define HOOK_LAG_MAX_S 60u
/* The alarm outlasts the client's last request by so long, so that a short job also raises an alert. */
#define CLIENT_CERTIFICATE_MS 3600000u

/* ---- Alarms ------------------------------------------------------------------------------- */

static bool has_late_hook(const struct rf_server *server)
{
    for (uint32_t i = 0; i < rf_hooks_count(server->catalog.hooks); i++) {
        struct rf_hook_status hook = rf_hooks_status(server->catalog.hooks, i);
        if (!hook.ended && hook.lag_seconds > HOOK_LAG_MAX_S) {
            return true;
        }
    }
    return false;
}

static bool keeps_tombstones(const struct rf_control_host *host)
{
    struct rf_repair_partner *partners = NULL;
    uint32_t                  n = rf_repairs_partners(host, &partners);
    bool                      keeps = false;
    for (uint32_t i = 0; i < n; i++) {
        keeps = keeps || partners[i].tables_blocked != 0;
    }
    rf_mem_free(partners);
    return keeps;
}

static bool has_expiring_token(const struct rf_server *server)
{
    const struct rf_auth *auth = server->catalog.rights.auth;
    return auth != NULL && rf_tokens_expiring(auth, rf_clock_now().wall_ms, NULL, 0) != 0;
}

static bool has_expiring_client(const struct rf_server *server)
{
    uint64_t used_ms = atomic_load(&server->expiring_certificate_ms);
    return used_ms != 0 && rf_clock_now().wall_ms - used_ms < CLIENT_CERTIFICATE_MS;
}

static uint64_t find_alarms(const struct rf_control_host     *host,
                            const struct rf_shard_host_stats *stats)
{
    struct rf_server    *server = host->base.server;
    struct rf_disk_space disk = rf_db_disk(server->db);
    bool                 merging = false;
    return (disk.low && !disk.full ? RF_ALARM_DISK_LOW : 0) |
           (atomic_load(&server->clock) == RF_CLOCK_OFF ? RF_ALARM_CLOCK : 0) |
           (atomic_load(&server->clock_is_tied) ? RF_ALARM_CLOCK_TIE : 0) |
           (atomic_load(&server->cut_off) ? RF_ALARM_CUT_OFF : 0) |
           (rf_tls_left_s(server) < RF_TLS_WARN_S ? RF_ALARM_CERTIFICATE : 0) |
           (has_expiring_token(server) ? RF_ALARM_TOKEN : 0) |
           (has_expiring_client(server) ? RF_ALARM_CLIENT_CERTIFICATE : 0) |
           (stats->merges_off != 0 ? RF_ALARM_COMPACTION_OFF : 0) |
           (host->repairs.paused || host->repairs.interval_ms == 0 ? RF_ALARM_REPAIR_OFF : 0) |
           (stats->store.damages + stats->store.lost_partitions != 0 ? RF_ALARM_DAMAGED : 0) |
           (rf_control_split(host->control) != NULL ? RF_ALARM_SPLIT : 0) |
           (keeps_tombstones(host) ? RF_ALARM_TOMBSTONES : 0) |
           (rf_audit_logs_are_behind(server) ? RF_ALARM_AUDIT_BEHIND : 0) |
           (atomic_load(&server->audit_file.is_diverted) ? RF_ALARM_AUDIT_DIVERTED : 0) |
           (host->view != NULL && host->view->abstains ? RF_ALARM_ABSTAINS : 0) |
           (has_late_hook(server) ? RF_ALARM_HOOK_BEHIND : 0) |
           (rf_catalog_count_degraded(&server->catalog, &merging) != 0 ? RF_ALARM_PLUGIN : 0) |
           (host->stopping ? RF_ALARM_STOPPING : 0);
}

static uint64_t find_failure_alarms(struct rf_meter *meter, const struct rf_outcomes *counters)
{
    struct rf_failures_alarm alarm = rf_failures_tick(&meter->failures, counters);
    return (rf_outcome_of(alarm.code) == RF_OUTCOME_FAILED ? RF_ALARM_REQUESTS_FAIL : 0) |
           (alarm.is_outage ? RF_ALARM_REQUESTS_OUTAGE : 0) |
           (uint64_t)alarm.code << RF_FACT_CODE_SHIFT;
}

/* Returns the alarm about an audit setting that names no table, and logs the name once. Without a view, the node may not know all tables yet. */
static uint64_t find_audit_alarm(struct rf_meter *meter, const struct rf_control_host *host)
{
    struct rf_server *server = host->base.server;
    const char       *name =
        host->view == NULL
            ? NULL
            : rf_audit_find_unmatched(&rf_server_config(server)->audit, &server->catalog);
    if (name != NULL && strcmp(name, meter->unmatched) != 0) {
        rf_log(
            RF_LOG_WARN, "audit_no_table",
            "name=\"%s\" text=\"this name in audit.read or audit.write matches no table, so it audits nothing\"",
            name);
    }
    snprintf(meter->unmatched, sizeof(meter->unmatched), "%s", name == NULL ? "" : name);
    return name != NULL ? RF_ALARM_AUDIT_NO_TABLE : 0;
}

static uint32_t engine_alarms(bool closed, bool full)
{
    return (closed ? RF_ALARM_ENGINE_CLOSED : 0) | (full ? RF_ALARM_ENGINE_FULL : 0);
}

/* Returns true if there is enough disk space, apart from the reserve, to save the rows of all volatile engines at shutdown. */
static bool can_save_volatile(struct rf_server *server)
{
    const struct rf_server_table *table = NULL;
    struct rf_engine_status       status;
    struct rf_disk_space          disk = rf_db_disk(server->db);
    uint64_t                      bytes = disk.needed_bytes;
    for (uint32_t at = 0; (table = rf_table_slots_next(&server->catalog.tables, &at)) != NULL;) {
        bytes += table->view.is_volatile && rf_engine_states_find(server, table->policy.id, &status)
                     ? status.bytes
                     : 0;
    }
    return disk.total_bytes == 0 || bytes <= disk.free_bytes;
}

/* A missing or disabled index plugin is not among these, because it raises RF_ALARM_PLUGIN. */
static uint32_t index_alarms(struct rf_server *server, const struct rf_server_table *table)
{
    struct rf_index_report reports[RF_INDEXES_MAX];
    uint32_t               alarms = 0;
    rf_index_states_find(server, table, reports);
    for (uint32_t i = 0; i < table->config.n_indexes; i++) {
        alarms |= (reports[i].state == RF_INDEX_IS_BUILDING ? RF_ALARM_INDEX_BUILDING : 0) |
                  (reports[i].state == RF_INDEX_IS_STALLED ? RF_ALARM_INDEX_STALLED : 0) |
                  (reports[i].state == RF_INDEX_SKIPS_TOO_MANY ? RF_ALARM_INDEX_SKIPS : 0) |
                  (reports[i].status.changed_files != 0 ? RF_ALARM_INDEX_CHANGED : 0);
    }
    return alarms;
}

static void add_table_alarms(struct rf_figures *figures, const struct rf_control_host *host)
{
    struct rf_server             *server = host->base.server;
    bool                          can_save = can_save_volatile(server);
    const struct rf_server_table *table = NULL;
    struct rf_engine_status       status;
    figures->n_tables = 0;
    for (uint32_t at = 0; (table = rf_table_slots_next(&server->catalog.tables, &at)) != NULL;) {
        (void)rf_engine_states_find(server, table->policy.id, &status);
        struct rf_table_alarm alarm = {
            .table = table->policy.id,
            .alarms = engine_alarms(rf_engine_status_is_closed(&status) || status.damaged != 0,
                                    status.full != 0),
            .severe =
                engine_alarms(2 * status.closed > status.parts, 2 * status.full > status.parts)};
        alarm.alarms |=
            !can_save && table->view.is_volatile && status.bytes != 0 ? RF_ALARM_ENGINE_UNSAVED : 0;
        alarm.alarms |=
            rf_repairs_has_given_up(&host->repairs, alarm.table) ? RF_ALARM_ENGINE_LOST : 0;
        alarm.alarms |= index_alarms(server, table);
        if (rf_catalog_is_unusable(table, host->view)) {
            alarm.alarms |= RF_ALARM_TABLE_UNUSABLE;
            alarm.severe |= table->problem[0] != 0 ? RF_ALARM_TABLE_UNUSABLE : 0;
        }
        figures->of[RF_FIGURE_ALARMS] |= alarm.alarms;
        if (alarm.alarms != 0 && figures->n_tables < RF_TABLE_ALARMS_MAX) {
            figures->tables[figures->n_tables++] = alarm;
        }
    }
}

/* ---- Load --------------------------------------------------------------------------------- */

static struct rf_meter_reading take_reading(const struct rf_shard_host_stats *stats,
                                            uint32_t                          n_shards)
{
    struct timespec cpu = {0};
    (void)clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &cpu);
    return (struct rf_meter_reading){
        .reads = stats->shard.reads,
        .writes = stats->shard.writes + stats->shard.deletes,
        .failures = rf_outcomes_unserved(&stats->outcomes),
        /* Use the time at which the counters were published. They are up to a second old, which would distort the rates over a five-second window. */
        .counted_us = stats->published_us / n_shards,
        .cpu_us = (uint64_t)cpu.tv_sec * 1000000 + (uint64_t)cpu.tv_nsec / 1000,
        .mono_us = rf_clock_now().mono_us,
    };
}

static uint64_t per_1000_s(uint64_t n, uint64_t us)
{
    return us == 0 ? 0 : (uint64_t)((double)n * 1e9 / (double)us);
}

/* Returns a percentile of at least 1 µs. A request that finishes within one loop turn measures as 0, but 0 means that there were no requests. */
static uint64_t latency_at(const struct rf_histogram *latencies, uint32_t share)
{
    uint64_t us = rf_histogram_value_at(latencies, share);
    return us == 0 && latencies->count != 0 ? 1 : us;
}

static void end_window(struct rf_meter *meter, struct rf_meter_reading now)
{
    const struct rf_meter_reading *began = &meter->began;
    uint64_t                      *of = meter->figures.of;
    uint64_t                       us = now.counted_us - began->counted_us;
    of[RF_FIGURE_READS] = per_1000_s(now.reads - began->reads, us);
    of[RF_FIGURE_WRITES] = per_1000_s(now.writes - began->writes, us);
    of[RF_FIGURE_FAILURES] = per_1000_s(now.failures - began->failures, us);
    of[RF_FIGURE_P50_US] = latency_at(&meter->latencies, 50000);
    of[RF_FIGURE_P99_US] = latency_at(&meter->latencies, 99000);
    of[RF_FIGURE_CPU] = (now.cpu_us - began->cpu_us) * 1000 / (now.mono_us - began->mono_us + 1);
    memset(&meter->latencies, 0, sizeof(meter->latencies));
    meter->began = now;
}

void rf_meter_gauge(struct rf_meter *meter, struct rf_server *server)
{
    struct rf_shard_host_stats stats = rf_shard_host_sum_stats(server);
    struct rf_disk_space       disk = rf_db_disk(server->db);
    uint64_t                  *of = meter->figures.of;
    size_t                     resident = 0;
    (void)uv_resident_set_memory(&resident);
    of[RF_FIGURE_ALARMS] |= rf_server_config(server)->audit.file[0] != 0 ? RF_FACT_AUDITS : 0;
    of[RF_FIGURE_ALARMS] |=
        rf_missing_data_state(server) == RF_DATA_MISSING ? RF_FACT_DATA_MISSING : 0;
    of[RF_FIGURE_MEMORY_BYTES] = resident;
    of[RF_FIGURE_DATA_BYTES] =
        stats.store.file_bytes + stats.store.engine_bytes + stats.store.wal_live_bytes;
    of[RF_FIGURE_DISK_FREE_BYTES] = disk.free_bytes;
    of[RF_FIGURE_DISK_TOTAL_BYTES] = disk.total_bytes;
    of[RF_FIGURE_UPTIME_S] = (rf_clock_now().mono_us / 1000 - server->started_ms) / 1000;
}

bool rf_meter_tick(struct rf_meter *meter, const struct rf_control_host *host,
                   const struct rf_histogram *latencies, uint64_t alarms)
{
    struct rf_server          *server = host->base.server;
    struct rf_shard_host_stats stats = rf_shard_host_sum_stats(server);
    uint64_t near = rf_limits_measure(&meter->limits, host, (uint32_t)stats.store.snapshots_most);
    meter->figures.of[RF_FIGURE_ALARMS] =
        alarms | find_alarms(host, &stats) | find_failure_alarms(meter, &stats.outcomes) |
        find_audit_alarm(meter, host) | near << RF_FACT_LIMITS_SHIFT;
    rf_meter_gauge(meter, server);
    add_table_alarms(&meter->figures, host);
    rf_histogram_merge(&meter->latencies, latencies);
    if (meter->ticks == 0) { /* the first window begins with the node, when all counters were 0 */
        meter->began.counted_us = meter->began.mono_us = server->started_ms * 1000;
    }
    if (++meter->ticks % RF_FIGURES_WINDOW_S != 0) {
        return false;
    }
    end_window(meter, take_reading(&stats, server->n_shards));
    return true;
}

/* ---- Encoding for reports to other nodes -------------------------------------------------- */

void rf_figures_encode(struct rf_buf *body, const struct rf_figures *figures)
{
    for (uint32_t f = 0; f < RF_FIGURES; f++) {
        rf_put_varint(body, figures->of[f]);
    }
    rf_put_varint(body, figures->n_tables);
    for (uint32_t t = 0; t < figures->n_tables; t++) {
        rf_put_varint(body, figures->tables[t].table);
        rf_put_varint(body, figures->tables[t].alarms);
        rf_put_varint(body, figures->tables[t].severe);
    }
}

bool rf_figures_decode(struct rf_slice *body, struct rf_figures *ret_figures)
{
    struct rf_reader  reader = rf_reader(*body);
    struct rf_figures figures = {0};
    for (uint32_t f = 0; f < RF_FIGURES; f++) {
        figures.of[f] = rf_get_varint(&reader);
        /* Reject values above INT64_MAX, because they are served as JSON, and JSON parsers reject them. */
        reader.bad = reader.bad || figures.of[f] > (uint64_t)INT64_MAX;
    }
    uint64_t n_tables = rf_get_varint(&reader);
    reader.bad = reader.bad || n_tables > RF_TABLE_ALARMS_MAX;
    while (!reader.bad && figures.n_tables < n_tables) {
        struct rf_table_alarm *alarm = &figures.tables[figures.n_tables++];
        alarm->table = rf_get_varint(&reader);
        alarm->alarms = (uint32_t)rf_get_varint(&reader);
        alarm->severe = (uint32_t)rf_get_varint(&reader);
    }
    if (!reader.bad) {
        *ret_figures = figures;
        *body = reader.rest;
    }
    return !reader.bad;
}
