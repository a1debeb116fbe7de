#include "storage/db.h"

#include <stdio.h>

#include "base/hash.h"
#include "base/log.h"
#include "base/mem.h"
#include "storage/db_private.h"
#include "storage/file/whole_file.h"
#include "storage/wal/change_log.h"

#define START_BYTES                                                                                \
    (64u                                                                                           \
     << 10) /* with less free the spare file (file/space.h) is deleted before anything is written */

/* ---- Directory and identity --------------------------------------------------------------- */

static struct rf_result lock_directory(struct rf_db *db, struct rf_err *error)
{
    const struct rf_db_config *config = &db->home.config;
    char                       path[RF_PATH_SIZE];
    struct rf_fs               fs = config->fs;
    struct rf_result           made = fs.ops->mkdir(fs.context, config->dir);
    if (!rf_ok(made)) {
        return rf_err_set(error, made.rc, "cannot make the data directory %s: %s", config->dir,
                          rf_rc_text(made.rc));
    }
    rf_sync_parent(fs, config->dir);
    snprintf(path, sizeof(path), "%s/LOCK", config->dir);
    struct rf_result opened = fs.ops->open(fs.context, path, RF_OPEN_WRITE, &db->lock);
    if (opened.rc == RF_NOT_FOUND) {
        opened = fs.ops->open(fs.context, path, RF_OPEN_WRITE | RF_OPEN_CREATE, &db->lock);
    }
    if (!rf_ok(opened)) {
        return rf_err_set(error, opened.rc, "cannot open %s: %s", path, rf_rc_text(opened.rc));
    }
    db->locked = true;
    struct rf_result locked = fs.ops->lock(fs.context, db->lock);
    if (!rf_ok(locked)) {
        return rf_err_set(
            error, locked.rc,
            "another process uses the data directory %s; stop it, or give this node a "
            "directory of its own",
            config->dir);
    }
    return rf_result(RF_OK);
}

/* What the directory of the log has. */
struct log_dir {
    char path[RF_PATH_SIZE];
    bool has_readme, has_segments;
};

static void see_log_file(void *argument, const char *name)
{
    struct log_dir *log = argument;
    uint32_t        shard = 0;
    uint64_t        segment = 0;
    log->has_readme = log->has_readme || strcmp(name, RF_WAL_README) == 0;
    log->has_segments = log->has_segments || rf_wal_segment_parse(name, &shard, &segment);
}

/* The first start makes the directories of log and partitions before the identity. So it can be repeated after a crash, and later
 * starts know that a missing one was lost. */
static struct rf_result create_layout(struct rf_db *db, const struct log_dir *log,
                                      struct rf_err *error)
{
    const struct rf_db_config *config = &db->home.config;
    struct rf_fs               fs = config->fs;
    struct rf_result made = log->has_segments ? rf_result(RF_CONFLICT) : rf_partitions_create(db);
    if (made.rc == RF_CONFLICT) {
        return rf_err_set(
            error, made.rc,
            "%s has data, but the file identity is missing. Put it back, or empty the directory: "
            "the node then gets its data from the other replicas",
            config->dir);
    }
    made = rf_ok(made) ? rf_wal_make_dir(fs, log->path) : made;
    made = rf_ok(made) ? fs.ops->sync_dir(fs.context, config->dir) : made;
    return rf_ok(made) ? made
                       : rf_err_set(error, made.rc, "cannot write to %s: %s", config->dir,
                                    rf_rc_text(made.rc));
}

/* Reads the identity, or makes that of a new node, and prepares the partitions. */
static struct rf_result find_identity(struct rf_db *db, struct log_dir *log, struct rf_err *error)
{
    const struct rf_db_config *config = &db->home.config;
    struct rf_result           read = rf_identity_read(config->fs, config->dir, &db->home.identity);
    if (read.rc == RF_NOT_FOUND) {
        db->home.identity = (struct rf_identity){
            .node = (config->random | (UINT64_C(1) << 63)) & ~UINT64_C(0xff),
            .n_partitions = config->n_partitions,
        };
    } else if (!rf_ok(read)) {
        return rf_err_set(error, read.rc, "the file %s/identity cannot be used: %s", config->dir,
                          rf_rc_text(read.rc));
    }
    RF_TRY(rf_partitions_new(db));
    snprintf(log->path, sizeof(log->path), "%s/wal", config->dir);
    struct rf_result listed =
        config->fs.ops->list(config->fs.context, log->path, see_log_file, log);
    if (!rf_ok(listed) && listed.rc != RF_NOT_FOUND) {
        return rf_err_set(error, listed.rc, "cannot read %s: %s", log->path, rf_rc_text(listed.rc));
    }
    if (read.rc == RF_NOT_FOUND) {
        return create_layout(db, log, error);
    }
    if (!log->has_readme) {
        db->home.identity.doubt = true;
        rf_log(
            RF_LOG_ERROR, "wal_missing",
            "path=\"%s\" text=\"the write-ahead log is missing; this replica is unavailable for its keys until they are repaired\"",
            log->path);
    }
    if (db->home.identity.doubt) { /* the rows that it lacks are missing from its change log too */
        rf_change_log_forget_runs(config->fs, config->dir);
    }
    return rf_result(RF_OK);
}

/* Carries out rf_db_repartition. The flag stays on the disk until begin_generation, so a crash only repeats this. The log stays, too:
 * its records find their partitions by their tokens. */
static struct rf_result renew_partitions(struct rf_db *db, struct rf_err *error)
{
    const struct rf_db_config *config = &db->home.config;
    struct rf_result           made = rf_partitions_remove(db);
    made = rf_ok(made) ? rf_partitions_create(db) : made;
    made = rf_ok(made) ? config->fs.ops->sync_dir(config->fs.context, config->dir) : made;
    if (!rf_ok(made)) {
        return rf_err_set(error, made.rc, "cannot make the partitions in %s: %s", config->dir,
                          rf_rc_text(made.rc));
    }
    db->home.identity.blank = false;
    return made;
}

/* Records that the node starts once more. */
static struct rf_result begin_generation(struct rf_db *db, struct rf_err *error)
{
    const struct rf_db_config *config = &db->home.config;
    if (db->home.identity.log_secret == 0) {
        db->home.identity.log_secret = config->secret | 1; /* 0 means none */
    }
    rf_change_log_begin_run(config->fs, config->dir, db->home.identity.log_secret,
                            db->home.identity.generation);
    db->home.identity.generation++;
    uint64_t         free_bytes = 0;
    uint64_t         total = 0;
    struct rf_result known =
        config->fs.ops->free_space(config->fs.context, config->dir, &free_bytes, &total);
    if (rf_ok(known) && free_bytes < START_BYTES) {
        rf_space_free_spare(&db->space);
    }
    struct rf_result written = rf_identity_write(config->fs, config->dir, &db->home.identity);
    if (!rf_ok(written)) {
        return rf_err_set(error, written.rc, "cannot write %s/identity: %s", config->dir,
                          rf_rc_text(written.rc));
    }
    return rf_result(RF_OK);
}

/* ---- Life --------------------------------------------------------------------------------- */

/* Creates the configured tables in every store, so that recovery can record their losses. */
static struct rf_result make_tables(struct rf_db *db)
{
    const struct rf_db_config *config = &db->home.config;
    for (uint32_t s = 0; s < config->n_shards; s++) {
        for (uint32_t t = 0; t < config->n_tables; t++) {
            if (rf_tables_get(&db->stores[s].tables, config->tables[t]) == NULL) {
                return rf_result(RF_NO_MEMORY);
            }
        }
    }
    return rf_result(RF_OK);
}

static struct rf_result open_db(struct rf_db *db, struct rf_err *error)
{
    struct log_dir log = {0};
    RF_TRY(lock_directory(db, error));
    RF_TRY(find_identity(db, &log, error));
    if (db->home.identity.blank) {
        RF_TRY(renew_partitions(db, error));
    }
    RF_TRY(begin_generation(db, error));
    if (db->home.identity.doubt && !log.has_readme) { /* only now that the doubt is durable */
        RF_TRY(rf_wal_make_dir(db->home.config.fs, log.path));
    }
    db->promised = RF_NEW_ARRAY(struct rf_promised, db->home.identity.n_partitions);
    db->stores = RF_NEW_ARRAY(struct rf_store, db->home.config.n_shards);
    if (db->promised == NULL || db->stores == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    for (uint32_t s = 0; s < db->home.config.n_shards; s++) {
        RF_TRY(rf_store_init(&db->stores[s], db, s));
    }
    RF_TRY(make_tables(db));
    db->snapshots.first = &db->stores[0].jobs;
    RF_TRY(rf_db_recover(db, error));
    db->home.config.tables = NULL; /* the caller's list is not used any more */
    return rf_snapshots_open(&db->snapshots);
}

struct rf_result rf_db_open(const struct rf_db_config *config, struct rf_db **ret_db,
                            struct rf_err *error)
{
    rf_assert(config->n_partitions >= 1 && config->n_partitions <= 256);
    rf_assert((config->n_partitions & (config->n_partitions - 1)) == 0);
    rf_assert(config->n_shards >= 1 && config->n_shards <= 254);
    struct rf_db *db = RF_NEW(struct rf_db);
    if (db == NULL) {
        return rf_err_set(error, RF_NO_MEMORY, "%s", rf_rc_text(RF_NO_MEMORY));
    }
    error->text[0] = 0;
    db->home.config = *config;
    rf_assert(config->segment_max != 0 && config->disk_reserve <= 10000);
    rf_open_files_init(&db->open_files, config->open_files);
    db->home.open_files = &db->open_files;
    db->home.merge_memory = &db->merge_memory;
    db->space.home = &db->home;
    db->snapshots.home = &db->home;
    db->snapshots.space = &db->space;
    struct rf_result opened = open_db(db, error);
    if (!rf_ok(opened)) {
        if (error->text[0] == 0) {
            (void)rf_err_set(error, opened.rc, "%s", rf_rc_text(opened.rc)).rc;
        }
        rf_db_close(db);
        return opened;
    }
    for (uint32_t s = 0; s < config->n_shards; s++) {
        struct rf_store *store = &db->stores[s];
        rf_space_set_unflushed(&store->disk, store->tables.memory);
    }
    rf_space_measure(&db->space); /* a node may start on a full disk */
    for (uint32_t s = 0; s < config->n_shards; s++) {
        rf_wal_limit_allocation(db->stores[s].log.wal, rf_space_ahead_max(&db->space));
    }
    *ret_db = db;
    return rf_result(RF_OK);
}

void rf_db_close(struct rf_db *db)
{
    if (db == NULL) {
        return;
    }
    for (uint32_t s = 0; db->stores != NULL && s < db->home.config.n_shards; s++) {
        if (db->stores[s].magic == RF_STORE_MAGIC) {
            rf_store_fini(&db->stores[s]);
        }
    }
    rf_snapshots_close(&db->snapshots);
    rf_partitions_close(db);
    for (uint32_t i = 0; i < db->n_meta; i++) {
        rf_blob_drop(db->meta[i]);
    }
    rf_mem_free(db->meta);
    rf_old_log_fini(&db->old_log);
    rf_mem_free(db->promised);
    if (db->locked) {
        db->home.config.fs.ops->close(db->home.config.fs.context, db->lock);
    }
    rf_open_files_fini(&db->open_files);
    rf_mem_free(db->stores);
    rf_mem_free(db);
}

uint64_t rf_db_node(const struct rf_db *db)
{
    return db->home.identity.node;
}

uint64_t rf_db_generation(const struct rf_db *db)
{
    return __atomic_load_n(&db->home.identity.generation, __ATOMIC_RELAXED);
}

void rf_db_set_token_seed(struct rf_db *db, uint64_t seed)
{
    atomic_store(&db->home.token_seed, seed);
}

uint64_t rf_db_cluster(const struct rf_db *db)
{
    return db->home.identity.cluster;
}

bool rf_db_cluster_unsure(const struct rf_db *db)
{
    return db->home.identity.unsure;
}

/* Writes the identity while the node runs. A raise is not in home.identity, because it concerns only the next start. */
static struct rf_result rewrite_identity(const struct rf_db *db, struct rf_identity identity)
{
    if (db->raised != 0) {
        identity.generation = db->raised > identity.generation ? db->raised : identity.generation;
        identity.doubt = true;
    }
    return rf_identity_write(db->home.config.fs, db->home.config.dir, &identity);
}

struct rf_result rf_db_keep_cluster(struct rf_db *db, uint64_t cluster)
{
    struct rf_identity identity = db->home.identity;
    rf_assert(cluster != 0);
    if (identity.cluster == cluster) {
        return rf_result(RF_OK);
    }
    if (identity.cluster != 0) {
        return rf_result(RF_CONFLICT);
    }
    identity.cluster = cluster;
    identity.unsure = false;
    RF_TRY(rewrite_identity(db, identity));
    db->home.identity.cluster = cluster; /* other threads read the other fields */
    db->home.identity.unsure = false;
    return rf_result(RF_OK);
}

struct rf_result rf_db_keep_generation(struct rf_db *db, uint64_t generation)
{
    struct rf_identity identity = db->home.identity;
    rf_assert(generation >= identity.generation);
    identity.generation = generation;
    __atomic_store_n(&db->home.identity.generation, generation,
                     __ATOMIC_RELAXED); /* other threads read the generation */
    return rewrite_identity(db, identity);
}

uint64_t rf_db_secret(const struct rf_db *db)
{
    return db->home.identity.log_secret;
}

struct rf_result rf_db_raise(struct rf_db *db, uint64_t generation)
{
    rf_assert(generation >= db->home.identity.generation);
    db->raised = generation;
    return rewrite_identity(db, db->home.identity);
}

struct rf_result rf_db_repartition(struct rf_db *db, uint32_t n_partitions)
{
    struct rf_identity identity = db->home.identity;
    rf_assert(identity.cluster == 0 && !identity.unsure);
    identity.n_partitions = n_partitions;
    identity.blank = true;
    return rewrite_identity(db, identity);
}

const struct rf_log_run *rf_db_log_run(const struct rf_db *db)
{
    return &db->log_run;
}

void rf_db_set_change_log(struct rf_db *db, struct rf_change_log *change_log)
{
    db->home.config.change_log = change_log;
}

uint32_t rf_db_n_partitions(const struct rf_db *db)
{
    return db->home.identity.n_partitions;
}

void rf_store_release_idle(struct rf_store *store)
{
    rf_wal_release_idle(store->log.wal);
    /* Lists of recent versions reach back to the lowest mark, as long as all together have little memory. */
    uint64_t room = rf_place_share(&store->place, store->place.home->config.memtable_total_max / 8),
             bytes = 0;
    for (struct rf_part *part = NULL; (part = rf_tables_next(&store->tables, part)) != NULL;) {
        bytes += part->recent.cap * sizeof(struct rf_recent_version);
    }
    for (struct rf_part *part = NULL; (part = rf_tables_next(&store->tables, part)) != NULL;) {
        bool is_filling = 2 * (part->recent.end - part->recent.first) > part->recent.cap;
        part->recent.behind = is_filling && bytes <= room ? rf_marks_lowest_of_all(part->marks) : 0;
        rf_recent_rest(&part->recent, store->place.wall_ms);
    }
}

void rf_store_set_headroom(struct rf_store *store, uint64_t bytes)
{
    rf_jobs_set_headroom(&store->jobs, bytes);
    if (bytes == 0) {
        rf_wal_release_idle(store->log.wal);
    }
}

uint64_t rf_store_share(const struct rf_store *store, uint64_t limit)
{
    return rf_place_share(&store->place, limit);
}

uint32_t rf_db_shard_of(const struct rf_db *db, uint64_t token)
{
    return rf_shard_of(&db->home, rf_partition_of(&db->home, token));
}

uint32_t rf_db_op_shard(const struct rf_db *db, const struct rf_store_op *op)
{
    return rf_store_op_shard(op, db->home.identity.n_partitions, db->home.config.n_shards);
}

struct rf_result rf_db_add_table(struct rf_db *db, const struct rf_table_policy *policy)
{
    for (uint32_t s = 0; s < db->home.config.n_shards; s++) {
        RF_TRY(rf_store_set_policy(&db->stores[s], policy));
    }
    return rf_result(RF_OK);
}

struct rf_store *rf_db_store(struct rf_db *db, uint32_t shard)
{
    rf_assert(shard < db->home.config.n_shards);
    return &db->stores[shard];
}

/* Keeps the blob as long as the database. */
static bool keep_meta(struct rf_db *db, struct rf_blob *blob)
{
    if (db->n_meta == db->cap_meta) {
        uint32_t         cap = db->cap_meta == 0 ? 8 : db->cap_meta * 2;
        struct rf_blob **grown = rf_mem_realloc(db->meta, sizeof(struct rf_blob *) * cap);
        if (grown == NULL) {
            return false;
        }
        db->meta = grown;
        db->cap_meta = cap;
    }
    db->meta[db->n_meta++] = blob;
    return true;
}

struct rf_result rf_db_meta(struct rf_db *db, const char *key, struct rf_meta *ret_meta)
{
    struct rf_slice   name = rf_slice_str(key);
    uint64_t          token = rf_hash64(name, 0);
    uint32_t          partition = rf_partition_of(&db->home, token);
    struct rf_tables *tables = &rf_store_of_partition(db, partition)->tables;
    struct rf_search  search;
    struct rf_row     copy;

    const struct rf_store_table *table = rf_tables_find(tables, RF_TABLE_META);
    rf_search_init(&search, &tables->room, token, name, NULL);
    enum rf_find found = rf_tables_search(tables, table, &search, false, NULL);
    if (found == RF_FIND_CANNOT_SAY && search.n_faults == 0) {
        return rf_result(RF_NO_MEMORY); /* no block is the cause */
    }
    uint64_t hlc = search.best.version.hlc;
    uint64_t lost = rf_tables_lost_hlc(tables, table, &search, hlc);
    *ret_meta = (struct rf_meta){.hlc = lost > hlc && lost < RF_HLC_END ? lost : hlc};
    if (!rf_row_exists(&search.best)) {
        return rf_result(RF_OK);
    }
    RF_TRY(rf_row_copy(&search.best, &copy));
    if (!keep_meta(db, copy.blob)) {
        rf_blob_drop(copy.blob);
        return rf_result(RF_NO_MEMORY);
    }
    ret_meta->value = copy.value;
    return rf_result(RF_OK);
}

struct rf_recovery rf_db_recovery(const struct rf_db *db)
{
    return db->recovery;
}

struct rf_snapshots *rf_db_snapshots(struct rf_db *db)
{
    return &db->snapshots;
}

struct rf_disk_space rf_db_disk(const struct rf_db *db)
{
    const struct rf_space *space = &db->space;
    return (struct rf_disk_space){
        .free_bytes = atomic_load_explicit(&space->free_bytes, memory_order_relaxed),
        .total_bytes = atomic_load_explicit(&space->total_bytes, memory_order_relaxed),
        .needed_bytes = atomic_load_explicit(&space->needed_bytes, memory_order_relaxed),
        .low = atomic_load_explicit(&space->level, memory_order_relaxed) >= RF_SPACE_LOW,
        .full = rf_space_is_full(space),
    };
}

enum rf_storage_state rf_db_storage_state(const struct rf_db *db)
{
    if (atomic_load_explicit(&db->space.n_read_only, memory_order_relaxed) != 0) {
        return RF_STORAGE_READ_ONLY;
    }
    return rf_space_is_full(&db->space) ? RF_STORAGE_FULL : RF_STORAGE_OK;
}
