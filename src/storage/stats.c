/* What a store has counted, for metrics: each of its parts counts for itself. */
#include "storage/db_private.h"
#include "storage/part/former.h"

static void add_row_cache(struct rf_store_stats *stats, const struct rf_row_cache_stats *one)
{
    stats->cache_hits += one->hits;
    stats->cache_misses += one->misses;
    stats->cache_admitted += one->admitted;
    stats->cache_refused += one->refused;
    stats->cache_evicted += one->evicted;
    stats->cache_removed += one->removed;
    stats->cache_bytes += one->bytes;
    stats->cache_rows += one->rows;
}

static void add_caches(struct rf_store_stats *stats, const struct rf_tables *tables)
{
    add_row_cache(stats, &tables->former_caches);
    for (uint32_t t = 0; t < tables->n; t++) {
        if (tables->list[t]->cache != NULL) {
            struct rf_row_cache_stats one = rf_row_cache_stats(tables->list[t]->cache);
            add_row_cache(stats, &one);
        }
    }
    if (tables->block_cache != NULL) {
        struct rf_block_cache_stats one = rf_block_cache_stats(tables->block_cache);
        stats->block_cache_hits = one.hits;
        stats->block_cache_misses = one.misses;
        stats->block_cache_admitted = one.admitted;
        stats->block_cache_refused = one.refused;
        stats->block_cache_evicted = one.evicted;
        stats->block_cache_index_misses = one.index_misses;
        stats->block_cache_bytes = one.bytes;
        stats->block_cache_blocks = one.blocks;
    }
}

static uint64_t count_memtable_rows(const struct rf_part *part)
{
    return (part->active == NULL ? 0 : rf_memtable_rows(part->active)) +
           (part->frozen == NULL ? 0 : rf_memtable_rows(part->frozen));
}

static uint64_t count_engine_bytes(const struct rf_part *part)
{
    return part->instance == NULL ? 0 : part->instance->meta.state.stats.bytes;
}

/* A volatile engine's part keeps some files after the instance has got their rows (part/volatile.h). */
static bool is_in_instance(const struct rf_data_file *file)
{
    return rf_moved_is_done(file->moved);
}

static void add_tables(struct rf_store_stats *stats, const struct rf_tables *tables)
{
    const struct rf_home *home = tables->place->home;
    stats->reopened_files =
        tables->place->shard == 0 ? atomic_load(&home->open_files->reopened) : 0;
    stats->bloom_negatives = tables->bloom_negatives;
    stats->files_asked = tables->files_asked;
    stats->files_skipped = tables->files_skipped;
    stats->damaged_blocks = tables->losses.blocks;
    stats->rebuilt_losses = tables->losses.ended;
    stats->unread_blocks = tables->losses.unread;
    for (const struct rf_part *part = NULL; (part = rf_tables_next(tables, part)) != NULL;) {
        stats->memtable_rows += count_memtable_rows(part);
        stats->memtable_bytes += rf_part_memory(part);
        stats->damages += rf_losses_n_open(&part->losses);
        if (part->instance != NULL) {
            stats->engine_bytes +=
                rf_instance_is_volatile(part->instance) ? 0 : count_engine_bytes(part);
            /* An instance has no samples to estimate the share. */
            stats->former_bytes += rf_sweep_cleans_up(part) ? count_engine_bytes(part) : 0;
        }
        stats->files += part->n_files;
        for (uint32_t i = 0; i < part->n_files; i++) {
            uint64_t size = rf_sst_info(part->files[i]->sst)->file_size;
            stats->file_bytes += size;
            stats->former_bytes += size / 1000 * rf_former_share(part, part->files[i]);
            stats->index_bytes += rf_sst_index_bytes(part->files[i]->sst);
            stats->file_memory += rf_sst_memory(part->files[i]->sst);
        }
    }
    for (uint32_t p = tables->place->shard; p < home->identity.n_partitions;
         p += home->config.n_shards) {
        stats->lost_partitions += rf_tables_lost(tables, p);
    }
}

static void add_jobs(struct rf_store_stats *stats, const struct rf_jobs *jobs)
{
    stats->flushes = jobs->counters.flushes;
    stats->flushed_rows = jobs->counters.flushed_rows;
    stats->flushed_bytes = jobs->counters.flushed_bytes;
    stats->compactions = jobs->counters.merges;
    stats->compacted_in_bytes = jobs->counters.merged_in_bytes;
    stats->compacted_out_bytes = jobs->counters.merged_out_bytes;
    stats->dropped_rows = jobs->counters.dropped_rows;
    stats->former_rows = jobs->counters.former_rows;
    stats->expired_hints = jobs->counters.expired_hints;
    stats->expired_values = jobs->counters.expired_values;
    stats->dropped_files = jobs->counters.dropped_files;
    stats->scrubbed_bytes = jobs->counters.scrubbed_bytes;
    stats->scrub_ended_ms = rf_jobs_scrubbed_ms(jobs);
    stats->failed_jobs = jobs->counters.failed;
    const struct rf_snapshots *all = jobs->snapshot.all;
    for (uint32_t i = 0; jobs->place->shard == 0 && i < all->n; i++) {
        stats->snapshots += all->list[i].state == RF_SNAPSHOT_DONE;
        stats->snapshot_bytes += all->list[i].bytes;
    }
    stats->snapshots_most = jobs->place->shard == 0 ? rf_snapshots_most(all) : 0;
}

static void add_log(struct rf_store_stats *stats, const struct rf_store *store)
{
    struct rf_wal_stats wal = rf_wal_stats(store->log.wal);
    bool                first = store->place.shard == 0;
    rf_assert(store->magic == RF_STORE_MAGIC);
    stats->wal_groups = wal.groups;
    stats->wal_bytes = wal.bytes;
    stats->wal_records = wal.records;
    stats->wal_recycled = wal.recycled;
    stats->wal_live_bytes =
        rf_wal_live_bytes(store->log.wal) + (first ? atomic_load(&store->jobs.old_log->bytes) : 0);
    stats->read_only = store->log.failed;
}

struct rf_store_stats rf_store_stats(const struct rf_store *store)
{
    uint64_t now_ms = store->place.wall_ms, horizon_ms = rf_hlc_ms(rf_store_stamp_horizon(store));
    struct rf_store_stats stats = {
        .applies = store->applies,
        .reads = store->reads,
        .scans = store->scans,
        .newer = store->newer,
        .memtable_hits = store->memtable_hits,
        .cold_reads = store->cold.reads,
        .cold_waits = store->cold.waits,
        .cannot_say = store->cannot_say,
        .healed = store->healed,
        .memo_reach_ms =
            now_ms < horizon_ms ? 0 : (now_ms - horizon_ms) / store->place.home->config.n_shards,
    };
    add_caches(&stats, &store->tables);
    add_tables(&stats, &store->tables);
    add_jobs(&stats, &store->jobs);
    add_log(&stats, store);
    return stats;
}

static void add_counts(const struct rf_store *store, uint64_t table, struct rf_table_size *sum)
{
    const struct rf_home *home = store->place.home;
    uint32_t              t = 0;
    rf_assert(store->magic == RF_STORE_MAGIC);
    while (t < store->tables.n && store->tables.list[t]->id != table) {
        t++;
    }
    for (uint32_t p = store->place.shard; t < store->tables.n && p < home->identity.n_partitions;
         p += home->config.n_shards) {
        const struct rf_part *part = &store->tables.list[t]->parts[p];
        sum->memtable_bytes += rf_part_memory(part);
        sum->memtable_rows += count_memtable_rows(part);
        sum->engine_bytes += count_engine_bytes(part);
        sum->files += part->n_files;
        for (uint32_t i = 0; i < part->n_files; i++) {
            const struct rf_sst_info *info = rf_sst_info(part->files[i]->sst);
            sum->file_bytes += info->file_size;
            sum->moved_bytes += is_in_instance(part->files[i]) ? info->file_size : 0;
            sum->file_rows += info->rows;
            sum->file_tombstones += info->tombstones;
        }
    }
}

/* @param some may be NULL */
static void add_groups(struct rf_largest_groups *sum, const struct rf_largest_groups *some)
{
    for (uint32_t i = 0; some != NULL && i < some->n; i++) {
        rf_largest_add(sum, &some->groups[i]);
    }
}

/* The largest sources come first, so that their groups are listed when the smaller ones add to them. */
static struct rf_largest_groups find_largest(const struct rf_part *part)
{
    struct rf_largest_groups largest = {0};
    if (part->instance != NULL) {
        largest = part->instance->meta.state.stats.largest;
    }
    for (uint32_t i = part->n_files; i-- > 0;) {
        if (!is_in_instance(part->files[i])) {
            add_groups(&largest, rf_sst_largest(part->files[i]->sst));
        }
    }
    if (part->frozen != NULL) {
        rf_memtable_add_groups(part->frozen, &largest);
    }
    if (part->active != NULL) {
        rf_memtable_add_groups(part->active, &largest);
    }
    for (uint32_t i = 0; i < largest.n; i++) {
        struct rf_group_size *group = &largest.groups[i];
        struct rf_slice       key = rf_slice(group->name, group->name_size);
        group->name_size = (uint32_t)rf_key_group(&part->table->policy.groups, key).size;
    }
    return largest;
}

void rf_store_add_size(const struct rf_store *store, uint64_t table, struct rf_table_size *sum)
{
    const struct rf_home        *home = store->place.home;
    const struct rf_store_table *found = rf_tables_find(&store->tables, table);
    add_counts(store, table, sum);
    if (found == NULL || !rf_has_groups(&found->policy.groups)) {
        return;
    }
    for (uint32_t p = store->place.shard; p < home->identity.n_partitions;
         p += home->config.n_shards) {
        struct rf_largest_groups largest = find_largest(&found->parts[p]);
        add_groups(&sum->largest, &largest);
    }
}

uint64_t rf_store_table_bytes(const struct rf_store *store, uint64_t table)
{
    struct rf_table_size size = {0};
    add_counts(store, table, &size);
    return size.memtable_bytes + size.file_bytes - size.moved_bytes + size.engine_bytes;
}
