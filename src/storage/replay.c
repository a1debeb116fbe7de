#include "storage/replay.h"

#include "base/log.h"
#include "base/mem.h"
#include "storage/db_private.h"

#define GATHERED_MAX 32768u /* records */
#define FAILURES_MAX 3u

/* Records gathered for one partition. The work on them touches only the lane, the partition's parts of all
 * tables, and atomic values. */
struct lane {
    struct rf_replay     *replay;
    uint32_t              partition;
    struct rf_wal_record *records;
    uint32_t              n, cap;
    uint32_t              at; /* the records before it are in the memtables */
    struct rf_result      result;
};

struct rf_replay {
    struct rf_db     *db;
    struct lane      *lanes; /* by partition */
    uint32_t          gathered;
    _Atomic uint64_t *memory;       /* by store: bytes of its memtables */
    uint32_t          failures;     /* number of flushes that failed */
    bool              cannot_flush; /* too many have failed (a full disk): it is not tried again */
    struct rf_job   **flushes;      /* flushes of one round, one for each partition */
    struct rf_store **owners;       /* the store of each of these flushes */
    uint32_t          n_flushes;
};

struct rf_replay *rf_replay_new(struct rf_db *db)
{
    struct rf_replay *replay = RF_NEW(struct rf_replay);
    if (replay == NULL) {
        return NULL;
    }
    replay->db = db;
    replay->lanes = RF_NEW_ARRAY(struct lane, db->home.identity.n_partitions);
    replay->flushes = RF_NEW_ARRAY(struct rf_job *, db->home.identity.n_partitions);
    replay->owners = RF_NEW_ARRAY(struct rf_store *, db->home.identity.n_partitions);
    replay->memory = RF_NEW_ARRAY(_Atomic uint64_t, db->home.config.n_shards);
    if (replay->lanes == NULL || replay->flushes == NULL || replay->owners == NULL ||
        replay->memory == NULL) {
        rf_replay_free(replay);
        return NULL;
    }
    for (uint32_t p = 0; p < db->home.identity.n_partitions; p++) {
        replay->lanes[p].replay = replay;
        replay->lanes[p].partition = p;
    }
    return replay;
}

void rf_replay_free(struct rf_replay *replay)
{
    if (replay == NULL) {
        return;
    }
    for (uint32_t p = 0; replay->lanes != NULL && p < replay->db->home.identity.n_partitions; p++) {
        rf_mem_free(replay->lanes[p].records);
    }
    rf_mem_free(replay->lanes);
    rf_mem_free(replay->flushes);
    rf_mem_free(replay->owners);
    rf_mem_free(replay->memory);
    rf_mem_free(replay);
}

static void run_all(const struct rf_replay *replay, void (*work)(void *argument, uint32_t index),
                    void *argument, uint32_t n)
{
    const struct rf_db_config *config = &replay->db->home.config;
    if (config->run_all != NULL) {
        config->run_all(config->run_context, work, argument, n);
        return;
    }
    for (uint32_t i = 0; i < n; i++) {
        work(argument, i);
    }
}

/* ---- Rows --------------------------------------------------------------------------------- */

static struct rf_result put_record(struct lane *lane, struct rf_store *store,
                                   const struct rf_wal_record *record)
{
    /* rf_replay_add has made the table. */
    const struct rf_store_table *table = rf_tables_find(&store->tables, record->table);
    rf_assert(table != NULL && lane->n != 0);
    struct rf_part *part = &table->parts[lane->partition];
    rf_assert(part->partition->number == lane->partition && !part->partition->busy);
    size_t           before = rf_part_memory(part);
    struct rf_result put =
        rf_part_recover(part, &lane->replay->db->old_log, record->token, &record->row);
    atomic_fetch_add_explicit(&lane->replay->memory[store->place.shard],
                              rf_part_memory(part) - before, memory_order_relaxed);
    return put;
}

/* Returns four fifths of the memory limit, because a memtable grows by up to a quarter at a time. */
static uint64_t memory_max(const struct rf_store *store)
{
    return rf_jobs_memory_max(&store->jobs) / 5 * 4;
}

/* Puts the partition's records into memtables. It stops early when memory nears its bound; rf_replay_run then flushes and
 * calls it again. */
static void run_lane(void *argument, uint32_t partition)
{
    struct rf_replay *replay = argument;
    struct lane      *lane = &replay->lanes[partition];
    struct rf_store  *store = rf_store_of_partition(replay->db, partition);
    rf_assert(lane->partition == partition && lane->at <= lane->n);
    _Atomic uint64_t *memory = &replay->memory[store->place.shard];
    uint64_t          max = replay->cannot_flush ? UINT64_MAX : memory_max(store);
    lane->result = rf_result(RF_OK);
    while (lane->at < lane->n && rf_ok(lane->result) &&
           atomic_load_explicit(memory, memory_order_relaxed) <= max) {
        lane->result = put_record(lane, store, &lane->records[lane->at++]);
    }
}

/* ---- Memory ------------------------------------------------------------------------------- */

static bool is_near_bound(const struct rf_store *store)
{
    return store->tables.memory > memory_max(store);
}

static void run_flush(void *argument, uint32_t index)
{
    struct rf_replay *replay = argument;
    while (!rf_job_step(replay->flushes[index])) {
    }
}

/* Flushes one memtable of each partition of the stores that are near their bound, all at once: the
 * largest one each. False: there was nothing to flush, or it has failed. */
static bool flush_round(struct rf_replay *replay)
{
    struct rf_db *db = replay->db;
    replay->n_flushes = 0;
    for (uint32_t p = 0; p < db->home.identity.n_partitions; p++) {
        struct rf_store *store = rf_store_of_partition(db, p);
        struct rf_job   *job = NULL;
        if (is_near_bound(store)) {
            job = rf_jobs_flush_largest(&store->jobs, &db->partitions[p]);
        }
        if (job != NULL) {
            replay->flushes[replay->n_flushes] = job;
            replay->owners[replay->n_flushes++] = store;
        }
    }
    rf_assert(replay->n_flushes <= db->home.identity.n_partitions);
    run_all(replay, run_flush, replay, replay->n_flushes);
    bool done = replay->n_flushes != 0;
    for (uint32_t i = 0; i < replay->n_flushes; i++) {
        done = rf_ok(rf_store_job_end(replay->owners[i], replay->flushes[i])) && done;
    }
    return done;
}

/* Flushes until no store is near its bound of memory. After FAILURES_MAX failed rounds, as on a full disk, recovery ignores
 * the bound. */
static void bound_memory(struct rf_replay *replay)
{
    bool above = true;
    while (above && !replay->cannot_flush) {
        above = false;
        for (uint32_t s = 0; s < replay->db->home.config.n_shards; s++) {
            above = above || is_near_bound(&replay->db->stores[s]);
        }
        replay->failures += above && !flush_round(replay);
        replay->cannot_flush = replay->failures >= FAILURES_MAX;
    }
}

/* ---- Gathering ---------------------------------------------------------------------------- */

static struct rf_result end_lane(struct lane *lane)
{
    rf_assert(lane->at <= lane->n);
    if (lane->at == lane->n) {
        lane->at = 0;
        lane->n = 0;
    }
    return lane->result;
}

/* @param ret_more lanes have stopped at the bound of memory. */
static struct rf_result run_lanes(struct rf_replay *replay, bool *ret_more)
{
    struct rf_db    *db = replay->db;
    struct rf_result result = rf_result(RF_OK);
    uint64_t         memory = 0;
    for (uint32_t s = 0; s < db->home.config.n_shards; s++) {
        atomic_store(&replay->memory[s], db->stores[s].tables.memory);
    }
    run_all(replay, run_lane, replay, db->home.identity.n_partitions);
    *ret_more = false;
    for (uint32_t p = 0; p < db->home.identity.n_partitions; p++) {
        struct rf_result ended = end_lane(&replay->lanes[p]);
        result = rf_ok(result) ? ended : result;
        *ret_more = *ret_more || replay->lanes[p].n != 0;
    }
    for (uint32_t s = 0; s < db->home.config.n_shards; s++) {
        rf_tables_count_memory(&db->stores[s].tables);
        memory += db->stores[s].tables.memory;
    }
    if (memory > db->recovery.memtable_peak) {
        db->recovery.memtable_peak = memory;
    }
    return result;
}

struct rf_result rf_replay_run(struct rf_replay *replay)
{
    struct rf_result result = rf_result(RF_OK);
    bool             more = replay->gathered != 0;
    while (more && rf_ok(result)) {
        result = run_lanes(replay, &more);
        if (rf_ok(result)) {
            bound_memory(replay);
        }
    }
    replay->gathered = 0;
    return result;
}

/* A flushed row must not be replayed: a merge may have purged it since, with the tombstone that hid it. The exception is a row
 * whose file is lost, because the log may have its last copy. */
static bool is_flushed(const struct rf_part *part, const struct rf_wal_record *record,
                       struct rf_log_point at)
{
    return rf_log_point_before(at,
                               rf_manifest_flushed(&part->partition->manifest, record->table)) &&
           !rf_losses_in_file(&part->losses, record->token, record->row.version.hlc);
}

struct rf_result rf_replay_add(struct rf_replay *replay, const struct rf_wal_record *record,
                               struct rf_log_point at)
{
    struct rf_db                *db = replay->db;
    uint32_t                     partition = rf_partition_of(&db->home, record->token);
    struct lane                 *lane = &replay->lanes[partition];
    struct rf_store             *store = rf_store_of_partition(db, partition);
    const struct rf_store_table *table = rf_tables_get(&store->tables, record->table);
    if (table == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    if (is_flushed(&table->parts[partition], record, at)) {
        return rf_result(RF_OK);
    }
    if (lane->n == lane->cap) {
        uint32_t              cap = lane->cap == 0 ? 256 : lane->cap * 2;
        struct rf_wal_record *grown = rf_mem_realloc(lane->records, sizeof(*grown) * cap);
        if (grown == NULL) {
            return rf_result(RF_NO_MEMORY);
        }
        lane->records = grown;
        lane->cap = cap;
    }
    rf_assert(lane->at == 0 && lane->n < lane->cap);
    lane->records[lane->n++] = *record;
    return ++replay->gathered < GATHERED_MAX ? rf_result(RF_OK) : rf_replay_run(replay);
}
