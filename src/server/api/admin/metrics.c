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
#include "server/api/admin/plugins.h"
#include "server/api/admin/verdict.h"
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
    {"ringfort_requests_in_flight", "Item requests under way.", AT(shard.in_flight)},
    {"ringfort_quorum_failures_total", "Requests refused for too few live replicas.",
     AT(shard.quorum_failures)},
    {"ringfort_full_refusals_total",
     "Writes refused before sending: too few replicas have disk space.", AT(shard.full_refusals)},
    {"ringfort_request_timeouts_total", "Requests that got too few answers in time.",
     AT(shard.timeouts)},
    {"ringfort_late_replicas_given_up_total",
     "Answered requests that stopped waiting for late replicas because the table was full.",
     AT(shard.given_up)},
    {"ringfort_late_peer_requests_total",
     "Requests of peers that were dropped: their time was over, nobody waited for the answer.",
     AT(shard.late_requests)},
    {"ringfort_restamps_total", "Writes stamped again because a replica knew a newer version.",
     AT(shard.restamps)},
    {"ringfort_restamps_unsure_total",
     "Refused writes that ended as unknown: a read may have shown their first stamp.",
     AT(shard.restamps_unsure)},
    {"ringfort_versions_ahead_total",
     "Writes of keys that had a version from the future, made by a wrong clock.",
     AT(shard.versions_ahead)},
    {"ringfort_layout_refusals_total",
     "Requests that this replica refused: they came from a node that has other owners for the table.",
     AT(shard.layout_refusals)},
    {"ringfort_started_again_total",
     "Requests that started again because owners have changed, or replicas had another map.",
     AT(shard.started_again)},
    {"ringfort_stamps_refused_total",
     "Writes that this replica refused: their versions were too far ahead of its clock.",
     AT(shard.stamps_refused)},
    {"ringfort_rows_too_old_total",
     "Writes and read repairs that this replica refused: they came later than tombstone_grace after "
     "their version.",
     AT(shard.rows_too_old)},
    {"ringfort_hints_too_old_total",
     "Hints that this replica dropped: they came later than tombstone_grace after their version.",
     AT(shard.hints_too_old)},
    {"ringfort_stamped_writes_total", "Tries of writes with a Ringfort-Stamp.", AT(shard.stamped)},
    {"ringfort_stamped_passed_total",
     "Such tries that met a newer version, so that the client falls back to its key.",
     AT(shard.stamped_passed)},
    {"ringfort_stamped_unsure_total", "Such tries that met a newer version, and ended as unknown.",
     AT(shard.stamped_unsure)},
    {"ringfort_idempotent_replays_total",
     "Writes completed under the version of a former request with their Idempotency-Key.",
     AT(shard.idempotency_replays)},
    {"ringfort_idempotent_conflicts_total",
     "Writes refused because their Idempotency-Key had come with another content.",
     AT(shard.idempotency_conflicts)},
    {"ringfort_idempotent_retries_total",
     "Agreements on such a write begun again: another coordinator, or a lost replica.",
     AT(shard.idempotency_retries)},
    {"ringfort_read_repairs_total", "Stale replicas written to by strong reads.",
     AT(shard.read_repairs)},
    {"ringfort_hedged_reads_total",
     "Eventual reads that asked a second replica because the first was slow.", AT(shard.hedges)},
    {"ringfort_circuits_opened_total",
     "Times that a request thread stopped asking another node, which had left most requests "
     "unanswered.",
     AT(shard.circuits_opened)},
    {"ringfort_fetched_reads_total",
     "Strong reads that asked for a row because the newest answer was a digest.",
     AT(shard.fetches)},
    {"ringfort_fetched_listings_total",
     "Times that a page or a backup asked all replicas for whole items, because digests differed or their items were late.",
     AT(shard.list_fetches)},
    {"ringfort_hints_sent_total", "Rows that replicas missed, given to a node that keeps them.",
     AT(shard.hints_sent)},
    {"ringfort_hints_stored_total", "Rows kept by this node for unreachable replicas.",
     AT(shard.hints_stored)},
    {"ringfort_hints_dropped_total",
     "Rows not kept, because those for their target had reached the limit.",
     AT(shard.hints_dropped)},
    /* Storage */
    {"ringfort_storage_applies_total", "Rows offered to storage.", AT(store.applies)},
    {"ringfort_storage_reads_total", "Keys read from storage.", AT(store.reads)},
    {"ringfort_storage_scans_total",
     "Pieces of partitions read in order, without the regular look for hints.", AT(store.scans)},
    {"ringfort_storage_memtable_hits_total", "Reads answered by a memtable.",
     AT(store.memtable_hits)},
    {"ringfort_storage_cold_reads_total",
     "Operations that read blocks from the disk, in a thread of their own.", AT(store.cold_reads)},
    {"ringfort_storage_cold_waits_total",
     "Operations that waited for a read of their key from the disk.", AT(store.cold_waits)},
    {"ringfort_storage_refused_newer_total", "Writes refused because a newer version was stored.",
     AT(store.newer)},
    {"ringfort_wal_groups_total", "Groups written to the log.", AT(store.wal_groups)},
    {"ringfort_wal_recycled_segments_total",
     "Segments of the log that were written over a file of an earlier one.",
     AT(store.wal_recycled)},
    {"ringfort_wal_records_total", "Records written to the log.", AT(store.wal_records)},
    {"ringfort_wal_bytes_total", "Bytes written to the log.", AT(store.wal_bytes)},
    {"ringfort_memtable_bytes", "Memory of all memtables.", AT(store.memtable_bytes)},
    {"ringfort_memtable_rows", "Rows in all memtables.", AT(store.memtable_rows)},
    {"ringfort_wal_live_bytes", "Log segments that are still needed.", AT(store.wal_live_bytes)},
    {"ringfort_snapshots", "Snapshots of tables.", AT(store.snapshots)},
    {"ringfort_snapshot_bytes",
     "Bytes of their files; those that the tables still use take no space of their own.",
     AT(store.snapshot_bytes)},
    /* Files and merges */
    {"ringfort_sstable_files", "SSTables.", AT(store.files)},
    {"ringfort_large_groups", "Key groups with more than a million rows or 1 GiB.",
     AT(large_groups)},
    {"ringfort_sstable_bytes", "Bytes of all SSTables.", AT(store.file_bytes)},
    {"ringfort_former_bytes",
     "Estimate of the bytes that other nodes own now, and that merges are still to delete here.",
     AT(store.former_bytes)},
    {"ringfort_former_rows_total", "Rows that merges deleted because other nodes own them now.",
     AT(store.former_rows)},
    {"ringfort_sstable_memory_bytes", "Memory that they hold outside the block cache.",
     AT(store.file_memory)},
    {"ringfort_sstable_index_bytes",
     "What all their indexes and filters would take in the block cache.", AT(store.index_bytes)},
    {"ringfort_sstable_reopens_total",
     "Times that an SSTable had to be opened again: see storage.open_files.",
     AT(store.reopened_files)},
    {"ringfort_sstable_reads_total", "Look-ups that read an SSTable.", AT(store.files_asked)},
    {"ringfort_bloom_negatives_total", "Look-ups that a Bloom filter kept away from an SSTable.",
     AT(store.bloom_negatives)},
    {"ringfort_sstable_skipped_total",
     "Look-ups that left out an SSTable with older versions only.", AT(store.files_skipped)},
    {"ringfort_flushes_total", "Memtables written out.", AT(store.flushes)},
    {"ringfort_flushed_rows_total", "Rows written by flushes.", AT(store.flushed_rows)},
    {"ringfort_flushed_bytes_total", "Bytes written by flushes.", AT(store.flushed_bytes)},
    {"ringfort_compactions_total", "Merges done.", AT(store.compactions)},
    {"ringfort_compaction_read_bytes_total", "Bytes read by merges.", AT(store.compacted_in_bytes)},
    {"ringfort_compaction_written_bytes_total", "Bytes written by merges.",
     AT(store.compacted_out_bytes)},
    {"ringfort_sstables_dropped_total",
     "Files deleted whole because everything in them had expired.", AT(store.dropped_files)},
    {"ringfort_expired_values_total", "Expired values replaced by their marker.",
     AT(store.expired_values)},
    {"ringfort_purged_rows_total",
     "Tombstones and expired rows that flushes and merges left out for good.",
     AT(store.dropped_rows)},
    {"ringfort_background_failures_total",
     "Flushes, merges and deletions that failed and are tried again.", AT(store.failed_jobs)},
    {"ringfort_damaged_blocks_total",
     "Blocks whose checksum was wrong, or that merges could not read for long; they are never served.",
     AT(store.damaged_blocks)},
    {"ringfort_scrubbed_bytes_total", "Bytes of table files that the scrub has checked.",
     AT(store.scrubbed_bytes)},
    {"ringfort_unreadable_blocks_total",
     "Times that the disk did not give a block to a read; other replicas answer then.",
     AT(store.unread_blocks)},
    {"ringfort_damaged_ranges", "Token ranges in which rows of a damaged block or file are lost.",
     AT(store.damages)},
    {"ringfort_rebuilt_ranges_total", "Such ranges that were copied from the other replicas.",
     AT(store.rebuilt_losses)},
    {"ringfort_healed_keys_total",
     "Rows in such ranges that rebuilds and read repair have brought back.", AT(store.healed)},
    {"ringfort_cannot_say_total",
     "Reads that this replica did not answer because it may have lost data.", AT(store.cannot_say)},
    {"ringfort_lost_partitions",
     "Partitions in which all rows of a table may be missing, until they are rebuilt.",
     AT(store.lost_partitions)},
    {"ringfort_quarantined_partitions", "The same as ringfort_lost_partitions.",
     AT(store.lost_partitions)},
    /* Block cache */
    {"ringfort_block_cache_hits_total", "Blocks of files that the block cache had.",
     AT(store.block_cache_hits)},
    {"ringfort_block_cache_misses_total", "Blocks of files that had to be read.",
     AT(store.block_cache_misses)},
    {"ringfort_block_cache_index_misses_total", "Indexes and filters that had to be read.",
     AT(store.block_cache_index_misses)},
    {"ringfort_block_cache_admitted_total", "Blocks taken into the block cache.",
     AT(store.block_cache_admitted)},
    {"ringfort_block_cache_refused_total",
     "Blocks not taken in: not asked for again lately, or too large.",
     AT(store.block_cache_refused)},
    {"ringfort_block_cache_evictions_total", "Blocks that made room for others.",
     AT(store.block_cache_evicted)},
    {"ringfort_block_cache_bytes", "Memory that the block cache has filled.",
     AT(store.block_cache_bytes)},
    {"ringfort_block_cache_blocks", "Blocks in the block cache.", AT(store.block_cache_blocks)},
    /* Row caches */
    {"ringfort_row_cache_hits_total", "Reads answered by a row cache.", AT(store.cache_hits)},
    {"ringfort_row_cache_misses_total", "Reads of tables with a row cache that it did not answer.",
     AT(store.cache_misses)},
    {"ringfort_row_cache_admitted_total", "Rows taken into a row cache.", AT(store.cache_admitted)},
    {"ringfort_row_cache_refused_total",
     "Rows not taken in: they are asked for less often than those that are there.",
     AT(store.cache_refused)},
    {"ringfort_row_cache_evictions_total", "Rows that made room for others.",
     AT(store.cache_evicted)},
    {"ringfort_row_cache_removed_total",
     "Rows removed because they were written, expired or may be damaged.", AT(store.cache_removed)},
    {"ringfort_row_cache_bytes", "Memory of the row caches.", AT(store.cache_bytes)},
    {"ringfort_row_cache_rows", "Rows in the row caches.", AT(store.cache_rows)},
    {"ringfort_write_delays_total", "Log groups held back because flushes or merges were behind.",
     AT(log_rests)},
    {"ringfort_background_rests_total",
     "Pauses of flushes and merges that left the disk to clients.", AT(job_rests)},
    {"ringfort_requests_refused_total",
     "Requests for items that were refused, because the node had more than it could serve.",
     AT(refused)},
    {"ringfort_requests_limited_total",
     "Requests for items that were refused, because their role or table had its rate.",
     AT(limited)},
    {"ringfort_updates_total",
     "PATCH requests that this node has coordinated, and writes with both a condition and an Idempotency-Key.",
     AT(updates)},
    {"ringfort_update_writes_total",
     "Conditional writes that were tried for them. One serves all updates that wait for an item.",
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
        "How far back this replica remembers all stamped writes, as the mean of its threads.",
        stats->store.memo_reach_ms / 1000);
}

static void put_requests(struct rf_buf *body, const struct rf_shard_host_stats *stats)
{
    static const char *const classes[] = {"{class=\"2xx\"}", "{class=\"3xx\"}", "{class=\"4xx\"}",
                                          "{class=\"5xx\"}"};
    const struct rf_shard_stats *shard = &stats->shard;
    family(body, "ringfort_http_requests_total", "counter", "HTTP requests answered, by class.");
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

/* Microseconds as seconds. */
static void put_seconds(struct rf_buf *body, uint64_t us)
{
    rf_buf_printf(body, "%llu.%06llu", (unsigned long long)(us / 1000000),
                  (unsigned long long)(us % 1000000));
}

/* One histogram: the times of one table, operation and consistency, on all threads. */
static void put_times(struct rf_buf *body, const char *labels, const struct rf_server *server,
                      uint64_t table, uint32_t kind, uint32_t strong)
{
#define NAME "ringfort_operation_duration_seconds"
    uint64_t buckets[RF_TIME_BUCKETS + 1] = {0};
    uint64_t sum_us = 0;
    uint64_t count = 0;
    for (uint32_t s = 0; s < server->n_shards; s++) {
        const struct rf_usage *usage = &server->shard_hosts[s].clients->usage;
        for (uint32_t t = 0; t <= RF_USAGE_TABLES; t++) {
            const struct rf_times *times = &usage->tables[t].by[kind][strong];
            if (atomic_load(&usage->tables[t].table) != table) {
                continue;
            }
            sum_us += atomic_load(&times->sum_us);
            for (uint32_t b = 0; b <= RF_TIME_BUCKETS; b++) {
                buckets[b] += atomic_load(&times->buckets[b]);
            }
        }
    }
    for (uint32_t b = 0; b <= RF_TIME_BUCKETS; b++) {
        count += buckets[b];
    }
    uint64_t below = 0;
    rf_assert(kind < 3 && strong < 2);
    for (uint32_t b = 0; b <= RF_TIME_BUCKETS && count != 0; b++) {
        below += buckets[b];
        rf_buf_append_str(body, NAME "_bucket{");
        rf_buf_append_str(body, labels);
        rf_buf_append_str(body, ",le=\"");
        if (b == RF_TIME_BUCKETS) {
            rf_buf_append_str(body, "+Inf");
        } else {
            put_seconds(body, rf_time_ends[b]);
        }
        rf_buf_append_str(body, "\"} ");
        rf_buf_append_u64(body, below);
        rf_buf_append_str(body, "\n");
    }
    if (count != 0) {
        rf_buf_append_str(body, NAME "_sum{");
        rf_buf_append_str(body, labels);
        rf_buf_append_str(body, "} ");
        put_seconds(body, sum_us);
        rf_buf_append_str(body, "\n" NAME "_count{");
        rf_buf_append_str(body, labels);
        rf_buf_append_str(body, "} ");
        rf_buf_append_u64(body, count);
        rf_buf_append_str(body, "\n");
    }
}

static void put_table_times(struct rf_buf *body, const struct rf_server *server, const char *name,
                            uint64_t table)
{
    rf_assert(strlen(name) <= RF_NAME_MAX);
    static const char *const kinds[] = {"get", "put", "delete"};
    for (uint32_t i = 0; i < 6; i++) {
        char labels[RF_NAME_MAX + 64];
        snprintf(labels, sizeof(labels), "table=\"%s\",op=\"%s\",consistency=\"%s\"", name,
                 kinds[i / 2], i % 2 == 0 ? "eventual" : "strong");
        put_times(body, labels, server, table, i / 2, i % 2);
    }
}

static void put_usage(struct rf_buf *body, const struct rf_server *server)
{
    const struct rf_server_table *table = NULL;
    family(
        body, NAME, "histogram",
        "How long operations on items took, in batches as well. Of tables above the first 32, together: table=\"(others)\".");
    for (uint32_t at = 0; (table = rf_table_slots_next(&server->catalog.tables, &at)) != NULL;) {
        put_table_times(body, server, table->config.table, table->policy.id);
    }
    put_table_times(body, server, "(others)", 0);
}
#undef NAME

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
        "Requests refused with this status, by the id of the client's token; \"\" when it is not known.");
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
                  "Parts of the log that are kept only for readers of changes.", stats.bytes);
    rf_api_metric(
        body, "ringfort_change_log_age_seconds",
        "Age of the oldest of those parts. A reader that is not further behind needs no listing.",
        stats.oldest_ms == 0 || stats.oldest_ms > now_ms ? 0 : (now_ms - stats.oldest_ms) / 1000);
}

static void put_disk(struct rf_buf *body, const struct rf_db *db)
{
    struct rf_disk_space disk = rf_db_disk(db);
    rf_api_metric(body, "ringfort_disk_free_bytes",
                  "Free space of the disk that holds the data, as measured last.", disk.free_bytes);
    rf_api_metric(body, "ringfort_disk_total_bytes", "Size of that disk.", disk.total_bytes);
    rf_api_metric(
        body, "ringfort_disk_needed_bytes",
        "With less free, new values are refused: the reserve, and room for the memtables.",
        disk.needed_bytes);
    rf_api_metric(body, "ringfort_storage_disk_low",
                  "1 when the disk is nearly full: the alarm before new values are refused.",
                  disk.low);
    rf_api_metric(body, "ringfort_storage_disk_full",
                  "1 when the disk's reserve is reached and new values are refused.", disk.full);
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
                  "Deliveries of hints that their node did not acknowledge; they are tried again.",
                  atomic_load(&control->hints_failed));
    rf_api_metric(body, "ringfort_hints_damaged_total",
                  "Times that a stored hint could not be read.",
                  atomic_load(&control->hints_damaged));
    rf_api_metric(body, "ringfort_clock_off",
                  "1 when this node's clock is off its peers' and it stamps no writes.",
                  atomic_load(&host->base.server->clock) == RF_CLOCK_OFF);
    rf_api_metric(body, "ringfort_certificate_expires_seconds",
                  "Seconds until the first of the node's certificates ends, or its list of revoked "
                  "ones; then no new connection succeeds.",
                  (uint64_t)rf_tls_left_s(host->base.server));
    rf_api_metric(body, "ringfort_client_connections", "Client connections.",
                  atomic_load(&host->base.server->n_clients));
    rf_api_metric(
        body, "ringfort_client_memory_bytes",
        "What clients make the node hold, but for small amounts: limits.client_memory bounds it.",
        atomic_load(&host->base.server->client_bytes));
    rf_api_metric(
        body, "ringfort_memory_headroom_bytes",
        "Memory that the process may still take for requests. Near 0, it refuses writes and large requests.",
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
    put_requests(&body, &stats);
    put_usage(&body, exchange->host->base.server);
    put_refusals(&body, exchange->host->base.server);
    put_metrics(&body, &stats);
    rf_api_metric(&body, "ringfort_storage_read_only",
                  "1 when the log has failed and nothing is acknowledged.",
                  stats.store.read_only != 0);
    rf_api_metric(&body, "ringfort_scrub_ended_timestamp_seconds",
                  "When the last scrub of all table files ended; 0: none has yet.",
                  stats.store.scrub_ended_ms / 1000);
    rf_api_metric(&body, "ringfort_compaction_on",
                  "0 when storage.compaction is off: files are merged only when that is asked for.",
                  stats.merges_off == 0);
    put_disk(&body, exchange->host->base.server->db);
    put_change_log(&body, exchange->host->base.server->change_log);
    rf_api_put_plugin_metrics(&body, exchange->host->base.server);
    rf_api_put_engine_metrics(&body, exchange->host->base.server);
    rf_api_put_hook_metrics(&body, exchange->host->base.server);
    rf_api_add_repairs(exchange, &body, true, finish_metrics);
}

void rf_api_metrics(struct rf_exchange *exchange)
{
    rf_api_with_counters(exchange, answer_metrics);
}
