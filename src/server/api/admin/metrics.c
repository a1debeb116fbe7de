/* /metrics in the Prometheus text format, and the counters of all threads for other routes. */
#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "io/clock.h"
#include "io/headroom.h"
#include "server/host/control_host.h"
#include "server/host/control/reload.h"
#include "server/api/admin/engines.h"
#include "server/api/admin/indexes.h"
#include "server/api/admin/latency_metrics.h"
#include "server/api/admin/plugins.h"
#include "server/api/admin/verdict_report.h"
#include "server/host/shard/stats.h"
#include "storage/wal/change_log.h"

static void family(struct rf_buf *body, const char *name, const char *type, const char *help)
{
    rf_buf_printf(body, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, type);
}

static void sample(struct rf_buf *body, const char *name, const char *labels, uint64_t value)
{
    rf_buf_append_str(body, name);
    rf_buf_append_str(body, labels);
    rf_buf_append_str(body, " ");
    rf_buf_append_u64(body, value);
    rf_buf_append_str(body, "\n");
}

void rf_api_metric_family(struct rf_buf *body, const char *name, const char *help)
{
    size_t size = strlen(name);
    bool   counts = size > 6 && strcmp(name + size - 6, "_total") == 0;
    family(body, name, counts ? "counter" : "gauge", help);
}

void rf_api_metric(struct rf_buf *body, const char *name, const char *help, uint64_t value)
{
    rf_api_metric_family(body, name, help);
    sample(body, name, "", value);
}

/* What threads count themselves. A name that ends in _total is a counter, the others are gauges. */
#define AT(member) offsetof(struct rf_shard_host_stats, member)
static const struct metric {
    const char *name, *help;
    size_t      offset; /* of a uint64_t in struct rf_shard_host_stats */
} metrics[] = {
    /* Requests */
    {"ringfort_requests_in_flight", "Item requests in progress.", AT(shard.in_flight)},
    {"ringfort_quorum_failures_total", "Requests rejected because too few replicas were alive.",
     AT(shard.quorum_failures)},
    {"ringfort_full_refusals_total",
     "Writes rejected before sending because too few replicas have disk space.",
     AT(shard.full_refusals)},
    {"ringfort_request_timeouts_total",
     "Requests that timed out because too few replicas responded.", AT(shard.timeouts)},
    {"ringfort_late_replicas_given_up_total",
     "Completed requests that stopped waiting for late replicas because the table of pending requests was full.",
     AT(shard.given_up)},
    {"ringfort_late_peer_requests_total",
     "Requests from peers that were dropped because their deadline had passed.",
     AT(shard.late_requests)},
    {"ringfort_restamps_total",
     "Writes that got a new timestamp because a replica had a newer version.", AT(shard.restamps)},
    {"ringfort_restamps_unsure_total",
     "Rejected writes that ended with an unknown outcome, because a read may have returned their first timestamp.",
     AT(shard.restamps_unsure)},
    {"ringfort_versions_ahead_total",
     "Writes to keys whose version was in the future because of a wrong clock.",
     AT(shard.versions_ahead)},
    {"ringfort_layout_refusals_total",
     "Requests that this replica rejected because the coordinator had a different replica placement for the table.",
     AT(shard.layout_refusals)},
    {"ringfort_started_again_total",
     "Requests that were restarted because of a topology change, or because replicas had a different cluster map.",
     AT(shard.started_again)},
    {"ringfort_stamps_refused_total",
     "Writes that this replica rejected because their versions, or their coordinator's clock, were too far from its clock.",
     AT(shard.stamps_refused)},
    {"ringfort_rows_too_old_total",
     "Writes and read repairs that this replica rejected "
     "because their versions were older than tombstone_grace.",
     AT(shard.rows_too_old)},
    {"ringfort_hints_too_old_total",
     "Hints that this replica dropped because their versions were older than tombstone_grace.",
     AT(shard.hints_too_old)},
    {"ringfort_stamped_writes_total", "Attempts of client-timestamped writes (Ringfort-Stamp).",
     AT(shard.stamped)},
    {"ringfort_stamped_passed_total",
     "Client-timestamped attempts that met a newer version, so that the client falls back to its idempotency key.",
     AT(shard.stamped_passed)},
    {"ringfort_stamped_unsure_total",
     "Client-timestamped attempts that met a newer version and ended with an unknown outcome.",
     AT(shard.stamped_unsure)},
    {"ringfort_idempotent_replays_total",
     "Writes completed with the version of an earlier request that had the same Idempotency-Key.",
     AT(shard.idempotency_replays)},
    {"ringfort_idempotent_conflicts_total",
     "Writes rejected because their Idempotency-Key had been used for a different request.",
     AT(shard.idempotency_conflicts)},
    {"ringfort_idempotent_retries_total",
     "Paxos rounds of writes with an Idempotency-Key that were restarted because of a competing coordinator or a lost replica.",
     AT(shard.idempotency_retries)},
    {"ringfort_read_repairs_total", "Read repairs: stale replicas updated by strong reads.",
     AT(shard.read_repairs)},
    {"ringfort_hedged_reads_total",
     "Hedged reads: eventual reads that asked a second replica because the first was slow.",
     AT(shard.hedges)},
    {"ringfort_circuits_opened_total",
     "Times that a request thread opened its circuit breaker "
     "for a node that had not responded to most requests.",
     AT(shard.circuits_opened)},
    {"ringfort_fetched_reads_total",
     "Strong reads that fetched the full row because the newest response was only a digest.",
     AT(shard.fetches)},
    {"ringfort_fetched_listings_total",
     "Times that a listing or a backup fetched full items from all replicas, because digests differed or the items were late.",
     AT(shard.list_fetches)},
    {"ringfort_hints_sent_total",
     "Hints sent to a node that stores them for a replica that missed the write.",
     AT(shard.hints_sent)},
    {"ringfort_hints_stored_total", "Hints stored by this node for unreachable replicas.",
     AT(shard.hints_stored)},
    {"ringfort_hints_dropped_total",
     "Hints dropped because the hints for their target node had reached the size limit.",
     AT(shard.hints_dropped)},
    /* Storage */
    {"ringfort_storage_applies_total", "Row writes submitted to storage.", AT(store.applies)},
    {"ringfort_storage_reads_total", "Keys read from storage.", AT(store.reads)},
    {"ringfort_storage_scans_total",
     "Range scans of storage partitions, not counting the periodic scan for hints.",
     AT(store.scans)},
    {"ringfort_storage_memtable_hits_total", "Reads served by a memtable.",
     AT(store.memtable_hits)},
    {"ringfort_storage_cold_reads_total",
     "Operations that read blocks from disk on a separate thread.", AT(store.cold_reads)},
    {"ringfort_storage_cold_waits_total",
     "Operations that waited for a read of their key from the disk.", AT(store.cold_waits)},
    {"ringfort_storage_refused_newer_total", "Writes rejected because a newer version was stored.",
     AT(store.newer)},
    {"ringfort_wal_groups_total", "Group commits to the write-ahead log.", AT(store.wal_groups)},
    {"ringfort_wal_recycled_segments_total",
     "Write-ahead log segments that reused the file of an earlier segment.",
     AT(store.wal_recycled)},
    {"ringfort_wal_records_total", "Records written to the write-ahead log.",
     AT(store.wal_records)},
    {"ringfort_wal_bytes_total", "Bytes written to the write-ahead log.", AT(store.wal_bytes)},
    {"ringfort_memtable_bytes", "Memory of all memtables.", AT(store.memtable_bytes)},
    {"ringfort_memtable_rows", "Rows in all memtables.", AT(store.memtable_rows)},
    {"ringfort_wal_live_bytes", "Size of the write-ahead log segments that are still needed.",
     AT(store.wal_live_bytes)},
    {"ringfort_snapshots", "Snapshots of tables.", AT(store.snapshots)},
    {"ringfort_snapshot_bytes",
     "Size of the snapshots' files; files that the tables still use take no extra space.",
     AT(store.snapshot_bytes)},
    /* Files and merges */
    {"ringfort_sstable_files", "SSTables.", AT(store.files)},
    {"ringfort_large_groups", "Key groups with more than a million rows or 1 GiB.",
     AT(large_groups)},
    {"ringfort_sstable_bytes", "Bytes of all SSTables.", AT(store.file_bytes)},
    {"ringfort_former_bytes",
     "Estimated size of the data that other nodes now own, and that compaction has yet to delete here.",
     AT(store.former_bytes)},
    {"ringfort_former_rows_total", "Rows that compaction deleted because other nodes now own them.",
     AT(store.former_rows)},
    {"ringfort_sstable_memory_bytes", "Memory that SSTables use outside the block cache.",
     AT(store.file_memory)},
    {"ringfort_sstable_index_bytes",
     "Block cache space that all SSTable indexes and filters would need.", AT(store.index_bytes)},
    {"ringfort_sstable_reopens_total",
     "Times that an SSTable had to be opened again: see storage.open_files.",
     AT(store.reopened_files)},
    {"ringfort_sstable_reads_total", "Look-ups that read an SSTable.", AT(store.files_asked)},
    {"ringfort_bloom_negatives_total", "SSTable look-ups that a Bloom filter avoided.",
     AT(store.bloom_negatives)},
    {"ringfort_sstable_skipped_total",
     "SSTable look-ups that were skipped because the SSTable has only older versions.",
     AT(store.files_skipped)},
    {"ringfort_flushes_total", "Memtables flushed.", AT(store.flushes)},
    {"ringfort_flushed_rows_total", "Rows written by flushes.", AT(store.flushed_rows)},
    {"ringfort_flushed_bytes_total", "Bytes written by flushes.", AT(store.flushed_bytes)},
    {"ringfort_compactions_total", "Compactions completed.", AT(store.compactions)},
    {"ringfort_compaction_read_bytes_total", "Bytes read by compactions.",
     AT(store.compacted_in_bytes)},
    {"ringfort_compaction_written_bytes_total", "Bytes written by compactions.",
     AT(store.compacted_out_bytes)},
    {"ringfort_sstables_dropped_total",
     "SSTables deleted without compaction because all their rows had expired.",
     AT(store.dropped_files)},
    {"ringfort_expired_values_total", "Expired values replaced by an expiry marker.",
     AT(store.expired_values)},
    {"ringfort_purged_rows_total",
     "Tombstones and expired rows that flushes and compactions purged.", AT(store.dropped_rows)},
    {"ringfort_background_failures_total",
     "Flushes, compactions and deletions that failed and are retried.", AT(store.failed_jobs)},
    {"ringfort_damaged_blocks_total",
     "Corrupt blocks: the checksum was wrong, or compaction could not read them for a long time. They are never served.",
     AT(store.damaged_blocks)},
    {"ringfort_scrubbed_bytes_total", "Bytes of SSTables that the scrub has checked.",
     AT(store.scrubbed_bytes)},
    {"ringfort_unreadable_blocks_total",
     "Block reads that failed with a disk error; other replicas serve those requests.",
     AT(store.unread_blocks)},
    {"ringfort_damaged_ranges",
     "Token ranges that have lost rows because of a corrupt block or file.", AT(store.damages)},
    {"ringfort_rebuilt_ranges_total",
     "Token ranges with lost rows that were rebuilt from the other replicas.",
     AT(store.rebuilt_losses)},
    {"ringfort_healed_keys_total",
     "Rows in corrupt token ranges that rebuilds and read repair have recovered.",
     AT(store.healed)},
    {"ringfort_cannot_say_total",
     "Reads that this replica did not serve because it may have lost data.", AT(store.cannot_say)},
    {"ringfort_lost_partitions",
     "Storage partitions in which all rows of a table may be missing, until they are rebuilt.",
     AT(store.lost_partitions)},
    {"ringfort_quarantined_partitions", "The same as ringfort_lost_partitions.",
     AT(store.lost_partitions)},
    /* Block cache */
    {"ringfort_block_cache_hits_total", "Block reads served by the block cache.",
     AT(store.block_cache_hits)},
    {"ringfort_block_cache_misses_total", "Block reads that missed the block cache.",
     AT(store.block_cache_misses)},
    {"ringfort_block_cache_index_misses_total",
     "Index and filter reads that missed the block cache.", AT(store.block_cache_index_misses)},
    {"ringfort_block_cache_admitted_total", "Blocks admitted to the block cache.",
     AT(store.block_cache_admitted)},
    {"ringfort_block_cache_refused_total",
     "Blocks not admitted to the block cache, because they were not read again recently or are too large.",
     AT(store.block_cache_refused)},
    {"ringfort_block_cache_evictions_total", "Blocks evicted from the block cache.",
     AT(store.block_cache_evicted)},
    {"ringfort_block_cache_bytes", "Memory used by the block cache.", AT(store.block_cache_bytes)},
    {"ringfort_block_cache_blocks", "Blocks in the block cache.", AT(store.block_cache_blocks)},
    /* Row caches */
    {"ringfort_row_cache_hits_total", "Reads served by a row cache.", AT(store.cache_hits)},
    {"ringfort_row_cache_misses_total", "Reads that missed the table's row cache.",
     AT(store.cache_misses)},
    {"ringfort_row_cache_admitted_total", "Rows admitted to a row cache.",
     AT(store.cache_admitted)},
    {"ringfort_row_cache_refused_total",
     "Rows not admitted to a row cache, because they are read less often than the cached rows.",
     AT(store.cache_refused)},
    {"ringfort_row_cache_evictions_total", "Rows evicted from a row cache.",
     AT(store.cache_evicted)},
    {"ringfort_row_cache_removed_total",
     "Rows removed from a row cache because they were overwritten, expired or may be corrupt.",
     AT(store.cache_removed)},
    {"ringfort_row_cache_bytes", "Memory of the row caches.", AT(store.cache_bytes)},
    {"ringfort_row_cache_rows", "Rows in the row caches.", AT(store.cache_rows)},
    {"ringfort_write_delays_total",
     "Group commits delayed because flushes or compactions were behind.", AT(log_rests)},
    {"ringfort_background_rests_total",
     "Pauses of flushes and compactions to leave disk bandwidth to clients.", AT(job_rests)},
    {"ringfort_requests_refused_total",
     "Item requests rejected by load shedding, because the node was overloaded.", AT(refused)},
    {"ringfort_requests_limited_total",
     "Item requests rejected by the rate limit of their role or table.", AT(limited)},
    {"ringfort_updates_total",
     "PATCH requests that this node has coordinated, and writes with both a condition and an Idempotency-Key.",
     AT(updates)},
    {"ringfort_update_writes_total",
     "Conditional writes attempted for updates. One write serves all updates that are queued for an item.",
     AT(update_writes)},
};
#undef AT
_Static_assert(sizeof(struct rf_shard_host_stats) % sizeof(uint64_t) == 0,
               "counters of threads are added up as an array of numbers");

static void put_metrics(struct rf_buf *body, const struct rf_shard_host_stats *stats)
{
    for (size_t i = 0; i < sizeof(metrics) / sizeof(metrics[0]); i++) {
        uint64_t value = 0;
        rf_assert(metrics[i].offset + sizeof(value) <= sizeof(*stats));
        memcpy(&value, (const uint8_t *)stats + metrics[i].offset, sizeof(value));
        rf_api_metric(body, metrics[i].name, metrics[i].help, value);
    }
    rf_api_metric(
        body, "ringfort_stamp_memo_reach_seconds",
        "How far back this replica remembers all client-timestamped writes, averaged over its threads.",
        stats->store.memo_reach_ms / 1000);
}

static void put_requests(struct rf_buf *body, const struct rf_shard_host_stats *stats)
{
    static const char *const classes[] = {"{class=\"2xx\"}", "{class=\"3xx\"}", "{class=\"4xx\"}",
                                          "{class=\"5xx\"}"};
    const struct rf_shard_stats *shard = &stats->shard;
    family(body, "ringfort_http_requests_total", "counter", "HTTP responses, by status class.");
    for (int c = 2; c <= 5; c++) {
        sample(body, "ringfort_http_requests_total", classes[c - 2], stats->http_by_class[c]);
    }
    family(body, "ringfort_coordinated_requests_total", "counter",
           "Item requests coordinated by this node, by operation.");
    sample(body, "ringfort_coordinated_requests_total", "{op=\"get\"}", shard->reads);
    sample(body, "ringfort_coordinated_requests_total", "{op=\"put\"}", shard->writes);
    sample(body, "ringfort_coordinated_requests_total", "{op=\"delete\"}", shard->deletes);
    family(body, "ringfort_replica_operations_total", "counter",
           "Operations served as a replica for peers, by kind.");
    sample(body, "ringfort_replica_operations_total", "{op=\"write\"}", shard->replica_writes);
    sample(body, "ringfort_replica_operations_total", "{op=\"read\"}", shard->replica_reads);
}

static void put_outcomes(struct rf_buf *body, const struct rf_outcomes *outcomes)
{
    rf_api_metric(body, "ringfort_client_requests_total",
                  "Item requests from this node's clients; each operation of a batch counts.",
                  outcomes->total);
    rf_api_metric_family(
        body, "ringfort_client_errors_total",
        "Valid item requests that got this error. The kind is failed if the cluster could not serve them, and "
        "rejected for configured limits and for nodes that start or stop.");
    /* All series exist from the start, because rate() misses the increase with which a series first appears. */
    for (enum rf_rc rc = RF_OK; rc < RF_RC_COUNT; rc++) {
        if (rf_outcome_of(rc) != RF_OUTCOME_SERVED) {
            rf_buf_printf(body, "ringfort_client_errors_total{code=\"%s\",kind=\"%s\"} %llu\n",
                          rf_rc_code(rc),
                          rf_outcome_of(rc) == RF_OUTCOME_FAILED ? "failed" : "rejected",
                          (unsigned long long)outcomes->by_code[rc]);
        }
    }
}

static void put_limits(struct rf_buf *body, const struct rf_limits *limits)
{
    rf_api_metric_family(body, "ringfort_limit_used_ratio",
                         "Share of a fixed limit that is in use.");
    for (enum rf_limit l = 0; l < RF_LIMITS; l++) {
        rf_buf_printf(body, "ringfort_limit_used_ratio{limit=\"%s\"} %.6g\n",
                      rf_limit_infos[l].name,
                      (double)atomic_load(&limits->used[l]) / rf_limit_infos[l].max);
    }
}

/* The text of a label. Names of tokens may have any character. */
static void put_label(struct rf_buf *body, const char *name, const char *value)
{
    rf_buf_append_str(body, name);
    rf_buf_append_str(body, "=\"");
    for (const char *at = value; *at != 0; at++) {
        const char *escape = *at == '"'    ? "\\\""
                             : *at == '\\' ? "\\\\"
                             : *at == '\n' ? "\\n"
                                           : NULL;
        rf_buf_append(body, escape == NULL ? at : escape, escape == NULL ? 1 : 2);
    }
    rf_buf_append_str(body, "\"");
}

/* Returns the refusals of a client on all threads. */
static uint64_t sum_refusals(const struct rf_server *server, const char *principal, uint32_t kind)
{
    uint64_t sum = 0;
    for (uint32_t s = 0; s < server->n_shards; s++) {
        const struct rf_usage *usage = &server->shard_hosts[s].clients->usage;
        uint32_t               n = atomic_load(&usage->n_clients);
        for (uint32_t c = 0; c < n; c++) {
            bool same = strcmp(usage->clients[c].principal, principal) == 0;
            sum += same ? atomic_load(&usage->clients[c].by[kind]) : 0;
        }
    }
    return sum;
}

/* Returns whether an earlier thread has the client, too. */
static bool is_listed(const struct rf_server *server, uint32_t thread, const char *principal)
{
    for (uint32_t s = 0; s < thread; s++) {
        const struct rf_usage *usage = &server->shard_hosts[s].clients->usage;
        uint32_t               n = atomic_load(&usage->n_clients);
        for (uint32_t c = 0; c < n; c++) {
            if (strcmp(usage->clients[c].principal, principal) == 0) {
                return true;
            }
        }
    }
    return false;
}

static void put_refusals(struct rf_buf *body, const struct rf_server *server)
{
    static const char name[] = "ringfort_client_refusals_total";
    family(
        body, name, "counter",
        "Requests rejected with this status, by the id of the client's access token; \"\" if the token is unknown.");
    for (uint32_t s = 0; s < server->n_shards; s++) {
        const struct rf_usage *usage = &server->shard_hosts[s].clients->usage;
        uint32_t               n = atomic_load(&usage->n_clients);
        for (uint32_t i = 0; i < n * RF_REFUSAL_KINDS; i++) {
            const char *principal = usage->clients[i / RF_REFUSAL_KINDS].principal;
            uint32_t    kind = i % RF_REFUSAL_KINDS;
            uint64_t    sum = sum_refusals(server, principal, kind);
            if (sum == 0 || is_listed(server, s, principal)) {
                continue;
            }
            rf_buf_append_str(body, name);
            rf_buf_append_str(body, "{");
            put_label(body, "principal", principal);
            rf_buf_append_str(body, ",status=\"");
            rf_buf_append_u64(body, rf_refusal_status[kind]);
            rf_buf_append_str(body, "\"} ");
            rf_buf_append_u64(body, sum);
            rf_buf_append_str(body, "\n");
        }
    }
}

static void put_change_log(struct rf_buf *body, const struct rf_change_log *change_log)
{
    struct rf_change_log_stats stats = {0};
    uint64_t                   now_ms = rf_clock_now().wall_ms;
    if (change_log != NULL) {
        stats = rf_change_log_stats(change_log);
    }
    rf_api_metric(body, "ringfort_change_log_bytes",
                  "Size of the write-ahead log that is kept only as the change log.", stats.bytes);
    rf_api_metric(
        body, "ringfort_change_log_age_seconds",
        "Age of the oldest data in the change log. A consumer that lags less than this needs no full listing.",
        stats.oldest_ms == 0 || stats.oldest_ms > now_ms ? 0 : (now_ms - stats.oldest_ms) / 1000);
}

static void put_disk(struct rf_buf *body, const struct rf_db *db)
{
    struct rf_disk_space disk = rf_db_disk(db);
    rf_api_metric(body, "ringfort_disk_free_bytes",
                  "Free space on the data disk at the last measurement.", disk.free_bytes);
    rf_api_metric(body, "ringfort_disk_total_bytes", "Size of the data disk.", disk.total_bytes);
    rf_api_metric(
        body, "ringfort_disk_needed_bytes",
        "Free space below which new values are rejected: the reserve plus room for the memtables.",
        disk.needed_bytes);
    rf_api_metric(
        body, "ringfort_storage_disk_low",
        "1 when the disk is nearly full. This warning comes before new values are rejected.",
        disk.low);
    rf_api_metric(body, "ringfort_storage_disk_full",
                  "1 when the disk's reserve is reached and new values are rejected.", disk.full);
}

static void put_cluster(struct rf_buf *body, struct rf_shard_host *host, uint64_t expired_hints)
{
    const struct rf_view *view = rf_shard_view(host->shard);
    uint64_t              alive = 0;
    uint64_t              members = view == NULL ? 0 : view->ring->n_members;
    for (uint32_t m = 0; m < members; m++) {
        alive += rf_shard_alive(host->shard, (uint16_t)m);
    }
    rf_api_metric(body, "ringfort_cluster_members", "Known members.", members);
    rf_api_metric(body, "ringfort_cluster_members_alive", "Members believed alive.", alive);
    const struct rf_control_host *control = host->base.server->control;
    rf_api_metric(body, "ringfort_hints_replayed_total",
                  "Hints delivered to their targets and removed.",
                  atomic_load(&control->hints_replayed));
    rf_api_metric(body, "ringfort_hints_expired_total", "Hints that outlived the hint window.",
                  atomic_load(&control->hints_expired) + expired_hints);
    rf_api_metric(body, "ringfort_hints_failed_total",
                  "Hint deliveries that the target node did not acknowledge; they are retried.",
                  atomic_load(&control->hints_failed));
    rf_api_metric(body, "ringfort_hints_damaged_total",
                  "Times that a stored hint could not be read.",
                  atomic_load(&control->hints_damaged));
    rf_api_metric(
        body, "ringfort_clock_off",
        "1 when this node's clock is skewed against its peers, so that it does not timestamp writes.",
        atomic_load(&host->base.server->clock) == RF_CLOCK_OFF);
    rf_api_metric(body, "ringfort_certificate_expires_seconds",
                  "Seconds until the first of the node's certificates or its "
                  "revocation list expires; after that no new connection succeeds.",
                  (uint64_t)rf_tls_left_s(host->base.server));
    rf_api_metric(body, "ringfort_client_connections", "Client connections.",
                  atomic_load(&host->base.server->n_clients));
    rf_api_metric(
        body, "ringfort_client_memory_bytes",
        "Memory held for clients, apart from small allocations. limits.client_memory limits it.",
        atomic_load(&host->base.server->client_bytes));
    rf_api_metric(
        body, "ringfort_memory_headroom_bytes",
        "Memory that the process may still allocate for requests. Near 0, it rejects writes and large requests.",
        rf_headroom_for_requests());
    rf_api_metric(body, "ringfort_uptime_seconds", "Seconds since the start.",
                  (rf_clock_now().mono_us / 1000 - host->base.server->started_ms) / 1000);
}

/* ---- Counters of all threads -------------------------------------------------------------- */

/* An exchange that waits until every shard thread has renewed the copy of its counters. */
struct counters_wait {
    struct rf_exchange *exchange;
    void (*answer)(struct rf_exchange *exchange);
    uint32_t left; /* threads that have not done it yet */
};

struct counters_ask {
    struct rf_task        task;
    struct counters_wait *wait;
};

static bool run_publish(struct rf_task *task, struct rf_thread *thread)
{
    (void)task;
    rf_shard_host_publish_stats(rf_shard_host_of(thread));
    return true;
}

static void end_publish(struct counters_wait *wait)
{
    rf_assert(wait->left != 0);
    if (--wait->left == 0) {
        wait->answer(wait->exchange);
        rf_mem_free(wait);
    }
}

static void reply_publish(struct rf_task *task, struct rf_thread *thread)
{
    (void)thread;
    end_publish(((struct counters_ask *)task)->wait);
}

void rf_api_with_counters(struct rf_exchange *exchange,
                          void (*answer)(struct rf_exchange *exchange))
{
    struct rf_thread     *thread = &exchange->host->base;
    uint32_t              n = thread->server->n_shards;
    struct counters_wait *wait = RF_NEW(struct counters_wait);
    if (wait == NULL) {
        rf_exchange_problem(exchange, RF_NO_MEMORY, NULL, NULL);
        return;
    }
    *wait = (struct counters_wait){.exchange = exchange, .answer = answer, .left = n};
    for (uint32_t s = 0; s < n; s++) {
        struct counters_ask *ask = RF_NEW(struct counters_ask);
        if (ask == NULL) {
            end_publish(wait); /* an older copy is good enough */
            continue;
        }
        ask->task = (struct rf_task){.run = run_publish, .done = reply_publish};
        ask->wait = wait;
        rf_task_send(thread, s, &ask->task);
    }
}

/* ---- The route ---------------------------------------------------------------------------- */

static void finish_metrics(struct rf_exchange *exchange, struct rf_buf *body)
{
    rf_exchange_answer(exchange, 200, "text/plain; version=0.0.4; charset=utf-8",
                       rf_buf_slice(body), NULL);
    rf_buf_fini(body);
}

static void answer_metrics(struct rf_exchange *exchange)
{
    struct rf_buf              body = {0};
    struct rf_shard_host_stats stats = rf_shard_host_sum_stats(exchange->host->base.server);
    family(&body, "ringfort_build_info", "gauge", "Always 1; the label is this node's release.");
    rf_buf_append_str(&body, "ringfort_build_info{version=\"" RF_VERSION "\"} 1\n");
    put_cluster(&body, exchange->host, stats.store.expired_hints);
    rf_verdict_put_metrics(&body, exchange->host);
    put_outcomes(&body, &stats.outcomes);
    put_limits(&body, &exchange->host->base.server->control->reports.meter.limits);
    put_requests(&body, &stats);
    rf_api_put_latency_metrics(&body, exchange->host);
    put_refusals(&body, exchange->host->base.server);
    put_metrics(&body, &stats);
    rf_api_metric(&body, "ringfort_storage_read_only",
                  "1 when the write-ahead log has failed and no writes are acknowledged.",
                  stats.store.read_only != 0);
    rf_api_metric(&body, "ringfort_scrub_ended_timestamp_seconds",
                  "When the last scrub of all SSTables ended; 0 if none has ended yet.",
                  stats.store.scrub_ended_ms / 1000);
    rf_api_metric(
        &body, "ringfort_compaction_on",
        "0 when storage.compaction is off, so that SSTables are compacted only on request.",
        stats.merges_off == 0);
    put_disk(&body, exchange->host->base.server->db);
    put_change_log(&body, exchange->host->base.server->change_log);
    rf_api_put_plugin_metrics(&body, exchange->host->base.server);
    rf_api_put_engine_metrics(&body, exchange->host->base.server);
    rf_api_put_index_metrics(&body, exchange->host->base.server);
    rf_api_put_hook_metrics(&body, exchange->host->base.server);
    rf_api_add_repairs(exchange, &body, true, finish_metrics);
}

void rf_api_metrics(struct rf_exchange *exchange)
{
    rf_api_with_counters(exchange, answer_metrics);
}
