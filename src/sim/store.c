#include "sim/store.h"

#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "base/hash.h"
#include "base/mem.h"
#include "format/sst.h"
#include "sim/disk.h"
#include "sim/model/model_store.h"
#include "storage/db.h"
#include "storage/job/snapshot.h"

#define SHARDS_MAX 8u
/* Small, so that a short simulation rotates logs, flushes and merges. */
#define SEGMENT_BYTES (32u * 1024)
#define MEMTABLE_BYTES (64u * 1024)
#define FILE_BYTES 2048u
#define WAL_BYTES (256u * 1024)
#define SMALL_CHANGE_LOG 2u            /* segments */
#define COLD_ONE_IN 3u                 /* reads of files that must wait for the disk */
#define ROW_CACHE_BYTES (128u * 1024)  /* on every second node */
#define BLOCK_CACHE_BYTES (64u * 1024) /* per shard, on two of three nodes */
#define OPEN_FILES 2u                  /* on two of five nodes */
#define READS_MAX 8u                   /* that a shard has under way */
#define DISK_RESERVE 500u              /* ten-thousandths of the disk */
#define MARK_INTERVAL_MS 5000u         /* more than two request timeouts */
#define SNAPSHOT_EVERY 150u /* turns of the first shard's jobs; then the other one goes */

struct rf_sim_store {
    struct rf_sim_store_config config;
    uint64_t                   lives;
    struct rf_model_store     *models[SHARDS_MAX]; /* without database */
    struct rf_disk            *disk;
    struct rf_fs_ops           fs_ops;  /* of the disk, for the database: see rf_sim_store_get */
    struct rf_db              *db;      /* NULL while the node is down */
    struct rf_sim_engines     *engines; /* NULL: the table has no storage engine */
    struct rf_sim_feed        *feed;    /* NULL: the node has no change log */
    bool                       was_refused; /* a start */
    bool                       syncing[SHARDS_MAX];
    struct rf_job             *jobs[SHARDS_MAX];
    struct rf_cold_read       *reads[SHARDS_MAX][READS_MAX];
    uint32_t                   n_reads[SHARDS_MAX];
    uint32_t unindexed_turns[SHARDS_MAX]; /* of its jobs, until it gets its indexes back */
    uint64_t turns;                       /* of the first shard's jobs */
    uint64_t flushes, cold_reads, damages, rebuilt_losses; /* of former lives */
};

/* ---- Life --------------------------------------------------------------------------------- */

static uint32_t segment_bytes(const struct rf_sim_store_config *config)
{
    return config->short_segments ? SEGMENT_BYTES / 64 : SEGMENT_BYTES;
}

/* Of seven nodes, two have no change log and so reuse their segments, and two have one that soon drops segments. Short segments would
 * make thousands of files in a log without a limit. */
static struct rf_sim_feed *choose_feed(const struct rf_sim_store_config *config)
{
    bool     is_small = config->seed % 7 < 4 || config->short_segments;
    uint64_t max_bytes = is_small ? (uint64_t)SMALL_CHANGE_LOG * segment_bytes(config) : UINT64_MAX;
    return config->seed % 7 < 2 ? NULL : rf_sim_feed_new(config->seed, config->table, max_bytes);
}

struct rf_sim_store *rf_sim_store_new(const struct rf_sim_store_config *config)
{
    struct rf_sim_store *store = RF_NEW(struct rf_sim_store);
    rf_assert(store != NULL);
    rf_assert(config->n_shards <= SHARDS_MAX);
    store->config = *config;
    if (config->engine) {
        store->disk = rf_disk_new(config->seed);
        rf_assert(store->disk != NULL);
        rf_disk_cold_one_in(store->disk, COLD_ONE_IN);
        store->engines = config->storage ? rf_sim_engines_new(config->seed, config->table) : NULL;
        store->feed = choose_feed(config);
        return store;
    }
    /* Runs with faults fill the memo. In a calm one, a write that it has forgotten would fail. */
    uint64_t memo_bytes = config->ample_memory ? 256u << 10 : 8u << 10;
    for (uint32_t s = 0; s < config->n_shards; s++) {
        store->models[s] =
            rf_model_new(&(struct rf_model_config){.partition_mask = config->n_partitions - 1,
                                                   .table = config->table,
                                                   .groups = config->groups,
                                                   .grace_ms = config->grace_ms,
                                                   .memo_bytes = memo_bytes,
                                                   .mark_interval_ms = MARK_INTERVAL_MS,
                                                   .checking = config->checking,
                                                   .conflict = config->conflict});
        rf_assert(store->models[s] != NULL);
    }
    return store;
}

static void end_read(struct rf_sim_store *store, uint32_t shard, uint32_t number)
{
    struct rf_cold_read *read = store->reads[shard][number];
    store->reads[shard][number] = store->reads[shard][--store->n_reads[shard]];
    rf_cold_read_run(read, 0);
    rf_store_cold_end(rf_db_store(store->db, shard), read);
}

static void end_reads(struct rf_sim_store *store, uint32_t shard)
{
    while (store->n_reads[shard] != 0) {
        end_read(store, shard, 0);
    }
}

/* Closes the database, after jobs and reads under way are finished or given up. */
static void close_db(struct rf_sim_store *store)
{
    struct rf_store_done done[16];
    if (store->engines != NULL) {
        rf_sim_engines_stop(store->engines);
    }
    for (uint32_t s = 0; s < store->config.n_shards && store->db != NULL; s++) {
        struct rf_store *one = rf_db_store(store->db, s);
        uint32_t         n = 0;
        store->flushes += rf_store_stats(one).flushes;
        store->cold_reads += rf_store_stats(one).cold_reads;
        store->damages += rf_store_stats(one).damaged_blocks;
        store->rebuilt_losses += rf_store_stats(one).rebuilt_losses;
        end_reads(store, s);
        if (store->jobs[s] != NULL) {
            (void)rf_store_job_end(one, store->jobs[s]).rc;
            store->jobs[s] = NULL;
        }
        if (store->syncing[s]) {
            rf_store_log_run(one);
            rf_store_log_end(one);
            store->syncing[s] = false;
        }
        while ((n = rf_lsm_ops.poll(one, done, 16)) != 0) {
            for (uint32_t i = 0; i < n; i++) {
                rf_blob_drop(rf_store_done_blob(&done[i]));
            }
        }
    }
    rf_db_close(store->db);
    store->db = NULL;
    if (store->feed != NULL) {
        rf_sim_feed_close(store->feed);
    }
}

void rf_sim_store_free(struct rf_sim_store *store)
{
    if (store == NULL) {
        return;
    }
    close_db(store);
    rf_sim_engines_free(store->engines);
    rf_sim_feed_free(store->feed);
    rf_disk_free(store->disk);
    for (uint32_t s = 0; s < store->config.n_shards; s++) {
        rf_model_free(store->models[s]);
    }
    rf_mem_free(store);
}

/* Now and then takes a snapshot and removes the last one. It keeps memtables and files from being removed, which must
 * not change any answer. */
static void take_snapshot(struct rf_sim_store *store)
{
    static const char *const   names[2] = {"even", "odd"};
    uint64_t                   round = ++store->turns / SNAPSHOT_EVERY;
    struct rf_snapshot_request request = {
        .name = names[round % 2], .table_name = "sim", .table = store->config.table};
    if (store->turns % SNAPSHOT_EVERY == 0) { /* one that is under way, or a full disk, refuses */
        (void)rf_snapshot_create(rf_db_snapshots(store->db), &request).rc;
        (void)rf_snapshot_remove(rf_db_snapshots(store->db), names[(round + 1) % 2]).rc;
    }
}

/* Snapshots that a crash has left must be complete. */
static bool snapshots_are_whole(const struct rf_sim_store *store)
{
    const struct rf_snapshot_info *list = NULL;
    uint32_t                       n = rf_snapshot_list(rf_db_snapshots(store->db), &list);
    bool                           whole = true;
    for (uint32_t i = 0; i < n; i++) {
        whole = whole && list[i].state == RF_SNAPSHOT_DONE;
    }
    return whole;
}

/* A crash can tear the manifest's record of a file that has a bad sector. The node then refuses to start, since the file may be the only
 * one with acknowledged writes, and the operator mends the disk. That is rare: a second refusal of one node counts as a fault. */
static bool open_db(struct rf_sim_store *store, const struct rf_db_config *config,
                    struct rf_err *error)
{
    struct rf_result result = rf_db_open(config, &store->db, error);
    if (result.rc == RF_IO_ERROR && !store->was_refused &&
        strstr(error->text, ".sst, and acknowledged writes may be nowhere else") != NULL) {
        store->was_refused = true;
        rf_disk_mend(store->disk);
        result = rf_db_open(config, &store->db, error);
    }
    return rf_ok(result);
}

static bool open_store(struct rf_sim_store *store, char why[512])
{
    struct rf_err error = {0};
    store->lives++;
    for (uint32_t s = 0; s < store->config.n_shards && !store->config.engine; s++) {
        uint64_t life[3] = {store->config.seed, store->lives, s};
        rf_model_begin(store->models[s], rf_hash64(rf_slice(life, sizeof(life)), 0) | 1);
    }
    if (!store->config.engine) {
        return true;
    }
    rf_assert(store->db == NULL);
    struct rf_fs fs = rf_disk_fs(store->disk);
    store->fs_ops = *fs.ops;
    fs.ops = &store->fs_ops;
    uint64_t            memory = (uint64_t)MEMTABLE_BYTES * (store->config.ample_memory ? 32 : 2);
    struct rf_db_config config = {
        .fs = fs,
        .dir = "/data",
        .n_partitions = store->config.n_partitions,
        .n_shards = store->config.n_shards,
        .segment_max = segment_bytes(&store->config),
        .wal_allocate = store->config.short_segments ? 0 : SEGMENT_BYTES / 4,
        .random = store->config.node,
        .secret = store->config.seed,
        .memtable_max = MEMTABLE_BYTES,
        .memtable_total_max = store->config.seed % 2 == 0 ? 0 : memory * store->config.n_shards,
        .file_max = store->config.seed % 7 < 5 ? FILE_BYTES << store->config.seed % 7 : 0,
        .wal_max = WAL_BYTES,
        .disk_reserve = DISK_RESERVE,
        .block_cache = store->config.seed % 3 == 0 ? 0 : BLOCK_CACHE_BYTES * store->config.n_shards,
        .open_files = store->config.seed % 5 < 2 ? OPEN_FILES : 0,
        .idempotency_window_ms = RF_SIM_IDEM_WINDOW_MS,
        .mark_interval_ms = MARK_INTERVAL_MS,
        .hint_window_ms = store->config.hint_window_ms,
    };
    struct rf_table_policy policy = {
        .id = store->config.table,
        .groups = store->config.groups,
        .bloom_bits_per_key = 10,
        .codec = RF_SST_LZ4,
        .row_cache_bytes = store->config.seed % 2 == 0 ? 0 : ROW_CACHE_BYTES,
        .tombstone_grace_ms = store->config.grace_ms,
        .max_ttl_ms = store->config.max_ttl_ms,
        .max_ahead_ms = store->config.max_ttl_ms == 0 ? 0 : RF_SIM_MAX_AHEAD_MS,
        .conflict = store->config.conflict,
        .indexes = store->config.indexes,
        .compaction = store->config.compaction};
    if (!open_db(store, &config, &error) || !rf_ok(rf_db_add_table(store->db, &policy))) {
        snprintf(why, 512, "the database does not open: %.480s", error.text);
        return false;
    }
    if (store->feed != NULL) {
        rf_sim_feed_open(store->feed, store->db, &config);
    }
    if (rf_db_node(store->db) != store->config.node) {
        snprintf(why, 512, "the database has lost its identity");
        return false;
    }
    for (uint32_t s = 0; s < store->config.n_shards && store->config.waits_for_orders; s++) {
        rf_store_set_compaction(rf_db_store(store->db, s), false);
    }
    if (!snapshots_are_whole(store)) {
        snprintf(why, 512, "a snapshot is damaged");
        return false;
    }
    return true;
}

static void add_neighbours(struct rf_sim_store *store)
{
    struct rf_table_policy policy = {.id = RF_SIM_DURABLE,
                                     .bloom_bits_per_key = 10,
                                     .tombstone_grace_ms = RF_SIM_NEIGHBOUR_GRACE_MS};
    rf_assert(rf_ok(rf_db_add_table(store->db, &policy)));
    policy.id = RF_SIM_VOLATILE;
    policy.storage = rf_sim_engines_of_neighbour(store->engines, policy.id);
    policy.compaction = store->config.compaction;
    rf_assert(rf_ok(rf_db_add_table(store->db, &policy)));
    policy.id = RF_SIM_CACHE;
    policy.storage = rf_sim_engines_of_neighbour(store->engines, policy.id);
    policy.tombstone_grace_ms = RF_SIM_LONG_GRACE_MS;
    rf_assert(rf_ok(rf_db_add_table(store->db, &policy)));
    policy.id = RF_SIM_EXPIRING;
    policy.storage = NULL;
    policy.max_ttl_ms = RF_SIM_EXPIRING_TTL_MS;
    policy.max_ahead_ms = RF_SIM_MAX_AHEAD_MS;
    rf_assert(rf_ok(rf_db_add_table(store->db, &policy)));
}

bool rf_sim_store_open(struct rf_sim_store *store, char why[512])
{
    bool opened = open_store(store, why);
    if (opened && store->config.folds) {
        struct rf_table_policy policy = {
            .id = RF_SIM_FOLDED, .bloom_bits_per_key = 10, .compaction = store->config.compaction};
        rf_assert(rf_ok(rf_db_add_table(store->db, &policy)));
    }
    if (opened && store->config.neighbours) {
        add_neighbours(store);
    }
    if (opened && store->engines != NULL) {
        rf_sim_engines_start(store->engines, store->db, store->config.n_shards);
    }
    return opened;
}

struct rf_sim_feed *rf_sim_store_feed(const struct rf_sim_store *store)
{
    return store == NULL ? NULL : store->feed;
}

struct rf_sim_engines *rf_sim_store_engines(const struct rf_sim_store *store)
{
    return store == NULL ? NULL : store->engines;
}

void rf_sim_store_crash(struct rf_sim_store *store, struct rf_rng *rng, bool power_cut)
{
    for (uint32_t s = 0; s < store->config.n_shards && !store->config.engine; s++) {
        rf_model_crash(store->models[s], rng);
    }
    if (!store->config.engine) {
        return;
    }
    /* Jobs under way make a few more calls of the disk, then all calls fail. */
    rf_disk_stop_after(store->disk, 1 + rf_rng_below(rng, 12));
    for (uint32_t s = 0; s < store->config.n_shards; s++) {
        if (store->jobs[s] != NULL) {
            (void)rf_job_step(store->jobs[s]);
        }
        if (store->syncing[s]) {
            rf_store_log_run(rf_db_store(store->db, s));
            rf_store_log_end(rf_db_store(store->db, s));
            store->syncing[s] = false;
        }
    }
    rf_disk_stop_after(store->disk, 1);
    close_db(store);
    if (power_cut) {
        rf_disk_crash(store->disk);
    } else {
        rf_disk_kill(store->disk);
    }
    if (power_cut && store->feed != NULL) {
        rf_sim_feed_note_power_cut(store->feed);
    }
}

/* ---- Operations --------------------------------------------------------------------------- */

struct rf_result rf_sim_store_submit(struct rf_sim_store *store, uint32_t shard,
                                     struct rf_store_op *op, struct rf_store_done *ret_done)
{
    if (!store->config.engine) {
        return rf_model_ops.submit(store->models[shard], op, ret_done);
    }
    if (store->feed != NULL) {
        rf_sim_feed_note_op(store->feed, op);
    }
    struct rf_result result = rf_lsm_ops.submit(rf_db_store(store->db, shard), op, ret_done);
    if (rf_ok(result) && store->feed != NULL) {
        rf_sim_feed_note_done(store->feed, ret_done);
    }
    return result;
}

void rf_sim_store_set_outage(struct rf_sim_store *store, uint32_t shard, bool lasts,
                             uint64_t wall_ms)
{
    rf_store_set_outage(rf_db_store(store->db, shard), lasts, wall_ms);
}

void rf_sim_store_set_layout(struct rf_sim_store *store, uint32_t shard, uint64_t table,
                             uint64_t layout, bool moves)
{
    if (store->config.engine) {
        rf_store_set_layout(rf_db_store(store->db, shard), table, layout, moves);
    } else {
        rf_model_set_layout(store->models[shard], layout, moves);
    }
}

uint32_t rf_sim_store_poll(struct rf_sim_store *store, uint32_t shard,
                           struct rf_store_done *ret_done, uint32_t max)
{
    uint32_t n = store->config.engine
                     ? rf_lsm_ops.poll(rf_db_store(store->db, shard), ret_done, max)
                     : rf_model_ops.poll(store->models[shard], ret_done, max);
    for (uint32_t i = 0; i < n && store->feed != NULL; i++) {
        rf_sim_feed_note_done(store->feed, &ret_done[i]);
    }
    return n;
}

bool rf_sim_store_sync_begin(struct rf_sim_store *store, uint32_t shard, uint64_t mono_us)
{
    if (!store->config.engine) {
        return rf_model_sync_begin(store->models[shard]);
    }
    rf_store_set_log_time(rf_db_store(store->db, shard), mono_us);
    store->syncing[shard] = rf_store_log_begin(rf_db_store(store->db, shard));
    return store->syncing[shard];
}

void rf_sim_store_sync_end(struct rf_sim_store *store, uint32_t shard)
{
    if (!store->config.engine) {
        rf_model_sync_end(store->models[shard]);
        return;
    }
    rf_store_log_run(rf_db_store(store->db, shard));
    rf_store_log_end(rf_db_store(store->db, shard));
    store->syncing[shard] = false;
}

bool rf_sim_store_read_begin(struct rf_sim_store *store, uint32_t shard)
{
    if (!store->config.engine || store->n_reads[shard] == READS_MAX) {
        return false;
    }
    struct rf_cold_read *read = rf_store_cold_begin(rf_db_store(store->db, shard));
    if (read == NULL && store->engines != NULL) {
        read = rf_sim_engines_read(store->engines, shard);
    }
    if (read != NULL) {
        store->reads[shard][store->n_reads[shard]++] = read;
    }
    return read != NULL;
}

void rf_sim_store_read_end(struct rf_sim_store *store, uint32_t shard, struct rf_rng *rng)
{
    rf_assert(store->n_reads[shard] != 0);
    end_read(store, shard, (uint32_t)rf_rng_below(rng, store->n_reads[shard]));
}

static void set_indexes(struct rf_sim_store *store, uint32_t shard, struct rf_index_set *indexes)
{
    struct rf_store       *one = rf_db_store(store->db, shard);
    struct rf_table_policy policy = *rf_store_policy(one, store->config.table);
    policy.indexes = indexes;
    rf_assert(rf_ok(rf_store_set_policy(one, &policy)));
}

void rf_sim_store_work(struct rf_sim_store *store, uint32_t shard, struct rf_time now,
                       uint64_t confirmed_ms)
{
    if (!store->config.engine) {
        rf_model_work(store->models[shard], now);
        return;
    }
    struct rf_store *one = rf_db_store(store->db, shard);
    rf_store_set_time(one, now, confirmed_ms);
    if (shard == 0 && !store->config.waits_for_orders) {
        take_snapshot(store);
    }
    if (store->unindexed_turns[shard] != 0 && --store->unindexed_turns[shard] == 0) {
        set_indexes(store, shard, store->config.indexes);
    }
    (void)rf_store_index_rows(one);
    if (store->jobs[shard] == NULL) {
        store->jobs[shard] = rf_store_job_begin(one);
    } else if (rf_job_step(store->jobs[shard])) {
        (void)rf_store_job_end(one, store->jobs[shard]).rc; /* a failed one is tried again */
        store->jobs[shard] = NULL;
        rf_store_check(one);
    }
    if (store->engines != NULL) {
        rf_sim_engines_work(store->engines, shard, now.mono_us);
    }
}

void rf_sim_store_flush(struct rf_sim_store *store)
{
    for (uint32_t s = 0; s < store->config.n_shards && store->db != NULL; s++) {
        rf_store_request_flush(rf_db_store(store->db, s));
    }
}

void rf_sim_store_compact(struct rf_sim_store *store)
{
    for (uint32_t s = 0; s < store->config.n_shards && store->db != NULL; s++) {
        rf_store_request_compaction(rf_db_store(store->db, s));
    }
}

void rf_sim_store_merge(struct rf_sim_store *store)
{
    for (uint32_t s = 0; s < store->config.n_shards && store->db != NULL; s++) {
        struct rf_store       *one = rf_db_store(store->db, s);
        struct rf_table_policy policy = *rf_store_policy(one, store->config.table);
        policy.row_cache_bytes = 0;
        rf_assert(rf_ok(rf_store_tune(one, &policy)));
        rf_store_request_flush(one);
        rf_store_request_compaction(one);
    }
}

/* ---- Looking inside ----------------------------------------------------------------------- */

static bool is_of_users(struct rf_slice bytes)
{
    struct rf_sst_info info;
    return bytes.size >= RF_SST_FOOTER &&
           rf_ok(rf_sst_footer_decode(bytes.data + bytes.size - RF_SST_FOOTER, &info)) &&
           (info.table >= RF_TABLE_FIRST_USER || info.table == RF_TABLE_IDEMPOTENCY);
}

void rf_sim_store_disturb_indexes(struct rf_sim_store *store, struct rf_rng *rng)
{
    uint32_t shard = (uint32_t)rf_rng_below(rng, store->config.n_shards);
    if (rf_rng_below(rng, 4) != 0) {
        (void)rf_disk_flip_some(store->disk, ".idx", is_of_users);
        return;
    }
    set_indexes(store, shard, NULL);
    store->unindexed_turns[shard] = 1 + (uint32_t)rf_rng_below(rng, 8);
}

void rf_sim_store_rot(struct rf_sim_store *store)
{
    if (store->disk != NULL) {
        if (rf_disk_calls(store->disk) % 8 == 0) {
            rf_disk_mend(store->disk);
        }
        (void)rf_disk_flip_some(store->disk, ".sst", is_of_users);
        (void)rf_disk_spoil_some(store->disk, ".sst", is_of_users);
    }
}

void rf_sim_store_merge_freely(struct rf_sim_store *store)
{
    for (uint32_t s = 0; s < store->config.n_shards && store->db != NULL; s++) {
        rf_store_set_compaction(rf_db_store(store->db, s), true);
    }
}

static bool lose_last(struct rf_sim_store *store, bool (*fits)(struct rf_slice bytes))
{
    rf_assert(store->disk != NULL && store->db == NULL);
    struct rf_fs fs = rf_disk_fs(store->disk);
    const char  *last = rf_disk_last_file(store->disk, ".sst", fits);
    char         path[256];
    snprintf(path, sizeof(path), "%s", last == NULL ? "" : last);
    return last != NULL && rf_ok(fs.ops->unlink(fs.context, path));
}

bool rf_sim_store_lose_file(struct rf_sim_store *store)
{
    return lose_last(store, is_of_users);
}

static bool has_durable_deletes(struct rf_slice bytes)
{
    struct rf_sst_info info;
    return bytes.size >= RF_SST_FOOTER &&
           rf_ok(rf_sst_footer_decode(bytes.data + bytes.size - RF_SST_FOOTER, &info)) &&
           info.table == RF_SIM_DURABLE && info.tombstones != 0;
}

void rf_sim_store_lose_deletes(struct rf_sim_store *store)
{
    while (lose_last(store, has_durable_deletes)) {
    }
}

static void remove_from_log(void *argument, const char *name)
{
    const struct rf_fs *fs = argument;
    char                path[256];
    snprintf(path, sizeof(path), "/data/wal/%s", name);
    rf_assert(rf_ok(fs->ops->unlink(fs->context, path)));
}

void rf_sim_store_lose_log(struct rf_sim_store *store)
{
    struct rf_fs fs = rf_disk_fs(store->disk);
    rf_assert(store->db == NULL);
    rf_assert(rf_ok(fs.ops->list(fs.context, "/data/wal", remove_from_log, &fs)));
    if (store->feed != NULL) {
        rf_sim_feed_allow_gaps(store->feed);
    }
}

void rf_sim_store_set_token_seed(struct rf_sim_store *store, uint64_t seed)
{
    if (store->db != NULL) {
        rf_db_set_token_seed(store->db, seed);
    }
}

/* A full disk of the real database has half of its reserve left. */
void rf_sim_store_set_full(struct rf_sim_store *store, bool full)
{
    if (store->config.engine) {
        uint64_t used = rf_disk_used(store->disk);
        rf_disk_set_capacity(store->disk, full ? used + used * DISK_RESERVE / 20000 : UINT64_MAX);
    }
    if (full && store->feed != NULL) {
        rf_sim_feed_allow_gaps(store->feed);
    }
    for (uint32_t s = 0; s < store->config.n_shards && !store->config.engine; s++) {
        rf_model_set_full(store->models[s], full);
    }
}

static uint32_t shard_of(const struct rf_sim_store *store, uint64_t token)
{
    return (uint32_t)((token & (store->config.n_partitions - 1)) % store->config.n_shards);
}

enum rf_store_status rf_sim_store_get(struct rf_sim_store *store, uint64_t table,
                                      struct rf_slice key, uint64_t token, struct rf_row *ret_row)
{
    if (!store->config.engine) {
        const struct rf_row *row =
            rf_model_find(store->models[shard_of(store, token)], table, token, key);
        if (row != NULL) {
            *ret_row = *row;
            rf_blob_take(row->blob);
        }
        return row != NULL ? RF_STORE_FOUND : RF_STORE_ABSENT;
    }
    struct rf_store_done done = {0};
    struct rf_store_op   op = {
        .kind = RF_STORE_READ, .table = table, .token = token, .as.read.key = key};
    struct rf_store *one = rf_db_store(store->db, shard_of(store, token));
    if (store->engines != NULL && table == store->config.table) {
        return rf_store_peek(one, table, token, key, ret_row);
    }
    /* Called between steps, when no operation is under way. Without pread_cached the database waits for the disk, also to open a
     * file again, and so answers at once. */
    store->fs_ops.pread_cached = NULL;
    bool answered = rf_ok(rf_lsm_ops.submit(one, &op, &done));
    store->fs_ops.pread_cached = rf_disk_fs(store->disk).ops->pread_cached;
    if (!answered) {
        return RF_STORE_FAILED;
    }
    if (done.status != RF_STORE_FOUND) {
        rf_blob_drop(done.as.read.row.blob);
    } else {
        *ret_row = done.as.read.row;
    }
    return done.status;
}

uint64_t rf_sim_store_digest(const struct rf_sim_store *store)
{
    uint64_t digest =
        store->disk == NULL ? 0 : rf_disk_calls(store->disk) ^ rf_disk_used(store->disk);
    for (uint32_t s = 0; s < store->config.n_shards && !store->config.engine; s++) {
        digest ^= rf_model_digest(store->models[s]);
    }
    return digest;
}

uint64_t rf_sim_store_flushes(const struct rf_sim_store *store)
{
    uint64_t flushes = store->flushes;
    for (uint32_t s = 0; s < store->config.n_shards && store->db != NULL; s++) {
        flushes += rf_store_stats(rf_db_store(store->db, s)).flushes;
    }
    return flushes;
}

uint64_t rf_sim_store_purged(const struct rf_sim_store *store)
{
    uint64_t purged = 0;
    for (uint32_t s = 0; s < store->config.n_shards && !store->config.engine; s++) {
        purged += rf_model_purged(store->models[s]);
    }
    return purged;
}

uint64_t rf_sim_store_given_up(const struct rf_sim_store *store)
{
    uint64_t rows = 0;
    for (uint32_t s = 0; s < store->config.n_shards; s++) {
        if (!store->config.engine) {
            rows += rf_model_given_up(store->models[s]);
        } else if (store->db != NULL) {
            rows += rf_store_stats(rf_db_store(store->db, s)).former_rows;
        }
    }
    return rows;
}

void rf_sim_store_sum(const struct rf_sim_store *store, uint64_t *cold_reads, uint64_t *damages,
                      uint64_t *rebuilt_losses)
{
    *cold_reads += store->cold_reads;
    *damages += store->damages;
    *rebuilt_losses += store->rebuilt_losses;
    for (uint32_t s = 0; s < store->config.n_shards && store->db != NULL; s++) {
        struct rf_store_stats stats = rf_store_stats(rf_db_store(store->db, s));
        *cold_reads += stats.cold_reads;
        *damages += stats.damaged_blocks;
        *rebuilt_losses += stats.rebuilt_losses;
    }
}
