#include "server/host/shard/stats.h"

#include "base/log.h"
#include "io/clock.h"
#include "server/catalog/tables.h"
#include "server/host/shard/engine_states.h"
#include "server/host/shard/index_states.h"
#include "server/host/shard/missing_data.h"

static void log_counters(struct rf_shard_host *host, const struct rf_shard_stats *stats)
{
    if (rf_log_has_doubled(stats->hints_dropped, &host->drops_logged)) {
        rf_log(RF_LOG_WARN, "hints_dropped",
               "shard=%u rows=%llu text=\"hints for a node have reached their "
               "limit; anti-entropy repair delivers the writes that it misses\"",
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
            "shard=%u requests=%llu text=\"requests from nodes with a different replica placement "
            "for a table were rejected, and are retried. That is normal while nodes join or leave. "
            "If it persists, give all nodes the same table definition files and hash secret\"",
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
    rf_index_states_publish(host);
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
        &stats.shard); /* after publishing, so that the status already has the logged numbers */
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
