#include "server/api/admin/latency_metrics.h"

#include <stdio.h>

#include "io/fs_posix.h"
#include "server/catalog/tables.h"
#include "server/http/exchange.h"

#define OPERATIONS "ringfort_operation_duration_seconds"
#define REQUESTS "ringfort_request_duration_seconds"
#define ROUND_TRIPS "ringfort_peer_round_trip_seconds"
#define SYNCS "ringfort_fsync_duration_seconds"
#define SLOW "ringfort_slow_requests_total"
#define FAMILY(name, type, help) "# HELP " name " " help "\n# TYPE " name " " type "\n"
#define LABELS_SIZE (RF_NAME_MAX + 64)

static void put_seconds(struct rf_buf *body, uint64_t us)
{
    rf_buf_printf(body, "%llu.%06llu", (unsigned long long)(us / 1000000),
                  (unsigned long long)(us % 1000000));
}

/* Appends the series of one histogram, unless it is empty. No other thread may be writing it. */
static void put_histogram(struct rf_buf *body, const char *name, const char *labels,
                          const struct rf_latency *latency)
{
    unsigned long long count = 0, below = 0;
    for (uint32_t b = 0; b <= RF_LATENCY_BOUNDS; b++) {
        count += latency->buckets[b];
    }
    if (count == 0) {
        return;
    }
    for (uint32_t b = 0; b < RF_LATENCY_BOUNDS; b++) {
        below += latency->buckets[b];
        rf_buf_printf(body, "%s_bucket{%s,le=\"", name, labels);
        put_seconds(body, rf_latency_bounds_us[b]);
        rf_buf_printf(body, "\"} %llu\n", below);
    }
    rf_buf_printf(body, "%s_bucket{%s,le=\"+Inf\"} %llu\n", name, labels, count);
    rf_buf_printf(body, "%s_sum{%s} ", name, labels);
    put_seconds(body, latency->sum_us);
    rf_buf_printf(body, "\n%s_count{%s} %llu\n", name, labels, count);
}

static const struct rf_usage *usage_of(const struct rf_server *server, uint32_t shard)
{
    return &server->shard_hosts[shard].clients->usage;
}

static void put_table(struct rf_buf *body, const struct rf_server *server, const char *name,
                      uint64_t table)
{
    static const char *const kinds[] = {"get", "put", "delete"};
    for (uint32_t i = 0; i < 6; i++) {
        struct rf_latency sum = {0};
        char              labels[LABELS_SIZE];
        for (uint32_t s = 0; s < server->n_shards; s++) {
            for (uint32_t t = 0; t <= RF_USAGE_TABLES; t++) {
                if (usage_of(server, s)->tables[t].table == table) {
                    rf_latency_merge(&sum, &usage_of(server, s)->tables[t].by[i / 2][i % 2]);
                }
            }
        }
        snprintf(labels, sizeof(labels), "table=\"%s\",op=\"%s\",consistency=\"%s\"", name,
                 kinds[i / 2], i % 2 == 0 ? "eventual" : "strong");
        put_histogram(body, OPERATIONS, labels, &sum);
    }
}

static void put_operations(struct rf_buf *body, const struct rf_server *server)
{
    const struct rf_server_table *table = NULL;
    rf_buf_append_str(body, FAMILY(OPERATIONS, "histogram",
                                   "Latency of item operations, including those in batches. Tables "
                                   "beyond the first 32 are combined as table=\"(others)\"."));
    for (uint32_t at = 0; (table = rf_table_slots_next(&server->catalog.tables, &at)) != NULL;) {
        put_table(body, server, table->config.table, table->policy.id);
    }
    put_table(body, server, "(others)", 0);
}

static void put_requests(struct rf_buf *body, const struct rf_server *server)
{
    unsigned long long n_slow = 0;
    rf_buf_append_str(body, FAMILY(REQUESTS, "histogram",
                                   "Latency of HTTP requests, by the operationId of their route. "
                                   "The time that a long poll waits for a change does not count."));
    for (uint32_t r = 0; r < server->routes->n; r++) {
        struct rf_latency sum = {0};
        char              labels[LABELS_SIZE];
        for (uint32_t s = 0; s < server->n_shards; s++) {
            rf_latency_merge(&sum, &usage_of(server, s)->routes[r]);
        }
        snprintf(labels, sizeof(labels), "operation=\"%s\"", server->routes->list[r].id);
        put_histogram(body, REQUESTS, labels, &sum);
    }
    for (uint32_t s = 0; s < server->n_shards; s++) {
        n_slow += usage_of(server, s)->n_slow;
    }
    rf_buf_append_str(body, FAMILY(SLOW, "counter",
                                   "Requests for items that took longer than log.slow_request."));
    rf_buf_printf(body, SLOW " %llu\n", n_slow);
}

/* @param node 0 for the histograms that peers share */
static void put_peer(struct rf_buf *body, const struct rf_server *server, const char *name,
                     uint64_t node)
{
    static const char *const kinds[RF_TRIP_KINDS] = {"read", "write", "list"};
    for (uint32_t k = 0; k < RF_TRIP_KINDS; k++) {
        struct rf_latency sum = {0};
        char              labels[LABELS_SIZE];
        for (uint32_t s = 0; s < server->n_shards; s++) {
            const struct rf_round_trips *trips = &server->shard_hosts[s].round_trips;
            for (size_t p = 0; p < sizeof(trips->peers) / sizeof(trips->peers[0]); p++) {
                if (trips->peers[p].node == node) {
                    rf_latency_merge(&sum, &trips->peers[p].by_kind[k]);
                }
            }
        }
        snprintf(labels, sizeof(labels), "peer=\"%s\",kind=\"%s\"", name, kinds[k]);
        put_histogram(body, ROUND_TRIPS, labels, &sum);
    }
}

static void put_round_trips(struct rf_buf *body, const struct rf_shard_host *host)
{
    const struct rf_view *view = rf_shard_view(host->shard);
    uint32_t              n = view == NULL ? 0 : view->ring->n_members;
    rf_buf_append_str(body,
                      FAMILY(ROUND_TRIPS, "histogram",
                             "Time until a replica on another node responds; for writes this "
                             "includes its sync. With more than 16 nodes, all are combined as "
                             "peer=\"(others)\"."));
    for (uint32_t m = 0; n <= RF_ROUND_TRIP_PEERS && m < n; m++) {
        if (!rf_ring_is_former_id(view->ring, m)) {
            put_peer(body, host->base.server, view->ring->members[m].name,
                     view->ring->members[m].node);
        }
    }
    put_peer(body, host->base.server, "(others)", 0);
}

static void put_syncs(struct rf_buf *body)
{
    static const char *const labels[RF_SYNC_KINDS] = {[RF_SYNC_OTHER] = "file=\"other\"",
                                                      [RF_SYNC_LOG] = "file=\"wal\""};
    rf_buf_append_str(body, FAMILY(SYNCS, "histogram",
                                   "Duration of syncs to disk: of the write-ahead log, for which "
                                   "writes wait, and of other files, such as SSTables."));
    for (enum rf_sync_kind kind = 0; kind < RF_SYNC_KINDS; kind++) {
        struct rf_latency copy = {0};
        rf_latency_merge(&copy, rf_fs_posix_syncs(kind));
        put_histogram(body, SYNCS, labels[kind], &copy);
    }
}

void rf_api_put_latency_metrics(struct rf_buf *body, const struct rf_shard_host *host)
{
    put_operations(body, host->base.server);
    put_requests(body, host->base.server);
    put_round_trips(body, host);
    put_syncs(body);
}
