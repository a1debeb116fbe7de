/* Snapshots and their restoring: a crash leaves a complete snapshot or none (D15); files never change in
 * place, so links keep them (S63); checksums cover every byte (S172, S137); a restored replica does not
 * answer "not found" (S31, D10). */
#include "store_util.h"

#include "base/mem.h"
#include "server/api/admin/snapshot_list.h"
#include "sim/disk.h"
#include "storage/db_private.h"
#include "storage/restore.h"

#define STORES 2u
#define WRITES_MAX 4096u

/* A write as it is in the log. */
struct write {
    char     key[16], value[16];
    uint32_t shard;
    uint64_t seq;
};

struct fixture {
    struct rf_disk     *disk;
    struct rf_db_config config;
    struct rf_db       *db;
    struct write        writes[WRITES_MAX];
    uint32_t            n_writes;
    uint64_t            hlc, wall_ms;
};

static struct rf_db *open_at(struct rf_db_config config, const char *dir, uint32_t n_shards)
{
    struct rf_err          error;
    struct rf_db          *db = NULL;
    struct rf_table_policy policy = {.id = TEST_TABLE};
    config.dir = dir;
    config.n_shards = n_shards;
    if (!rf_ok(rf_db_open(&config, &db, &error))) {
        return NULL;
    }
    assert_rc_ok(rf_db_add_table(db, &policy));
    return db;
}

static void setup(struct fixture *self, uint64_t seed)
{
    *self = (struct fixture){.disk = rf_disk_new(seed), .hlc = 10, .wall_ms = 1};
    self->config = small_config(rf_disk_fs(self->disk), "/d");
    self->config.n_shards = STORES;
    self->db = open_at(self->config, "/d", STORES);
    assert_non_null(self->db);
}

static void teardown(struct fixture *self)
{
    rf_db_close(self->db);
    rf_disk_free(self->disk);
}

static struct rf_store *store_of_key(struct rf_db *db, const char *key)
{
    return rf_db_store(db, rf_db_shard_of(db, token_of(key)));
}

static void write_key(struct fixture *self, const char *key, const char *value)
{
    struct write    *write = &self->writes[self->n_writes++];
    struct rf_store *store = store_of_key(self->db, key);
    assert_true(self->n_writes <= WRITES_MAX);
    assert_int_equal(RF_STORE_STORED, put(store, key, self->hlc++, value));
    *write =
        (struct write){.shard = store->place.shard, .seq = rf_wal_next_seq(store->log.wal) - 1};
    snprintf(write->key, sizeof(write->key), "%s", key);
    snprintf(write->value, sizeof(write->value), "%s", value);
}

static void write_many(struct fixture *self, unsigned n, const char *value)
{
    for (unsigned i = 0; i < n; i++) {
        char key[16];
        snprintf(key, sizeof(key), "k%u", i);
        write_key(self, key, value);
    }
}

/* Runs one step of the next job of some store. Returns false if there is no job. `between` runs before each
 * step. */
static bool run_one(struct fixture *self, uint32_t shard, void (*between)(struct fixture *self))
{
    struct rf_store *store = rf_db_store(self->db, shard);
    set_store_time(store, self->wall_ms);
    struct rf_job *job = rf_store_job_begin(store);
    if (job == NULL) {
        return false;
    }
    do {
        if (between != NULL) {
            between(self);
        }
    } while (!rf_job_step(job));
    (void)rf_store_job_end(store, job).rc;
    return true;
}

static void run_all(struct fixture *self, void (*between)(struct fixture *self))
{
    unsigned idle = 0;
    for (unsigned turn = 0; idle < 2 * STORES;
         turn++) { /* the last store leaves work to the first one */
        assert_true(turn < 100000);
        idle = run_one(self, turn % STORES, between) ? 0 : idle + 1;
    }
}

static enum rf_rc ask(struct fixture *self, const char *name)
{
    struct rf_snapshot_request request = {
        .name = name, .table_name = "users", .table = TEST_TABLE, .definition = 5, .cluster = 99};
    set_store_time(rf_db_store(self->db, 0), self->wall_ms);
    return rf_snapshot_create(rf_db_snapshots(self->db), &request).rc;
}

static enum rf_snapshot_state state_of(struct fixture *self, const char *name)
{
    const struct rf_snapshot_info *info = rf_snapshot_find(rf_db_snapshots(self->db), name);
    assert_non_null(info);
    return info->state;
}

static void take(struct fixture *self, const char *name)
{
    assert_int_equal(RF_OK, ask(self, name));
    run_all(self, NULL);
    assert_int_equal(RF_SNAPSHOT_DONE, state_of(self, name));
}

static void ignore_finding(void *argument, const struct rf_finding *finding)
{
    (void)argument;
    (void)finding;
}

static uint64_t damages_of(struct fixture *self, const char *dir)
{
    struct rf_verify_counts counts;
    assert_rc_ok(rf_verify_dir(rf_disk_fs(self->disk), dir, ignore_finding, NULL, &counts));
    return counts.damages;
}

static struct rf_result restore(struct fixture *self, const char *snapshot, const char *dir,
                                bool whole_cluster)
{
    struct rf_restored restored;
    struct rf_restore  order = {.fs = rf_disk_fs(self->disk),
                                .snapshots = &snapshot,
                                .n = 1,
                                .dir = dir,
                                .whole_cluster = whole_cluster,
                                .each = ignore_finding};
    return rf_restore_run(&order, &restored);
}

/* Fails unless the restored directory has exactly the rows up to each shard's sequence. */
static void assert_state(struct fixture *self, const char *dir, const uint64_t lsns[STORES])
{
    struct rf_db *db = open_at(self->config, dir, 1);
    assert_non_null(db);
    struct rf_store *store = rf_db_store(db, 0);
    for (uint32_t i = 0; i < self->n_writes; i++) {
        const char *expected = NULL;
        for (uint32_t j = 0; j < self->n_writes; j++) {
            const struct write *write = &self->writes[j];
            if (strcmp(write->key, self->writes[i].key) == 0 && write->seq <= lsns[write->shard]) {
                expected = write->value;
            }
        }
        assert_value(store, self->writes[i].key, expected);
    }
    rf_db_close(db);
}

static void read_lsns(struct fixture *self, const char *path, uint64_t ret_lsns[STORES])
{
    struct rf_snapshot_manifest manifest;
    struct rf_buf               buf = {0};
    assert_rc_ok(rf_snapshot_read(rf_disk_fs(self->disk), path, &buf, &manifest));
    assert_int_equal(STORES, manifest.n_shards);
    assert_true(manifest.cluster == 99 && manifest.table == TEST_TABLE && manifest.definition == 5);
    assert_slice(manifest.name, "users");
    for (uint32_t s = 0; s < STORES; s++) {
        ret_lsns[s] = rf_snapshot_lsn(&manifest, s);
    }
    rf_buf_fini(&buf);
}

/* ---- Consistency -------------------------------------------------------------------------- */

/* Writes new keys and new values of old ones within the limits. Small memtables are flushed and merged
 * constantly. */
static void write_between(struct fixture *self)
{
    char key[16], value[16];
    if (self->n_writes + 2 >= WRITES_MAX || self->n_writes > 1200) {
        return;
    }
    snprintf(value, sizeof(value), "v%u", self->n_writes);
    snprintf(key, sizeof(key), "k%u", self->n_writes % 40);
    write_key(self, key, value);
    snprintf(key, sizeof(key), "n%u", self->n_writes);
    write_key(self, key, value);
    if (self->n_writes % 3 == 0) {
        rf_store_request_flush(rf_db_store(self->db, 0));
        rf_store_request_flush(rf_db_store(self->db, 1));
    }
}

/* A snapshot contains all writes acknowledged before it and, per shard, exactly the rows up to its sequence
 * (D15), while writes, flushes and merges continue. Method: writes between all steps. The restored state is
 * compared with the history up to the sequences in the manifest, for several starting points. */
static void consistent_with_sequences(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 12; seed++) {
        struct fixture *self = test_malloc(sizeof(*self));
        uint64_t        before[STORES], lsns[STORES];
        setup(self, seed);
        write_many(self, 40, "old");
        for (uint64_t i = 0; i < seed; i++) { /* a flush may be running, and a merge may be due */
            write_between(self);
            (void)run_one(self, (uint32_t)i % STORES, write_between);
        }
        for (uint32_t s = 0; s < STORES; s++) {
            before[s] = rf_wal_next_seq(rf_db_store(self->db, s)->log.wal) - 1;
        }
        assert_int_equal(RF_OK, ask(self, "one"));
        run_all(self, write_between);
        assert_int_equal(RF_SNAPSHOT_DONE, state_of(self, "one"));
        read_lsns(self, "/d/snapshots/one/snapshot", lsns);
        for (uint32_t s = 0; s < STORES; s++) {
            assert_true(lsns[s] >= before[s]);
            assert_true(lsns[s] < rf_wal_next_seq(rf_db_store(self->db, s)->log.wal) - 1);
        }
        assert_rc_ok(restore(self, "/d/snapshots/one", "/r", true));
        assert_int_equal(0, damages_of(self, "/r"));
        assert_state(self, "/r", lsns);
        teardown(self);
        test_free(self);
    }
}

/* A snapshot keeps its content when the table is overwritten, deleted and merged, and its files are removed.
 * It also keeps the node's own rows. */
static void survives_compaction(void **state)
{
    (void)state;
    struct fixture *self = test_malloc(sizeof(*self));
    uint64_t        lsns[STORES];
    struct rf_row   meta = row_of("cluster", 7, "members");
    struct rf_db   *db = NULL;
    setup(self, 5);
    struct rf_store *owner = store_of_key(self->db, "cluster");
    assert_int_equal(RF_STORE_STORED, apply_row(owner, RF_TABLE_META, &meta, RF_APPLY_MERGE));
    write_many(self, 60, "old");
    take(self, "one");
    assert_int_equal(60, rf_snapshot_find(rf_db_snapshots(self->db), "one")->rows);
    assert_int_equal(0, rf_snapshot_find(rf_db_snapshots(self->db), "one")->incomplete);
    read_lsns(self, "/d/snapshots/one/snapshot", lsns);
    write_many(self, 60, "new");
    rf_db_close(self->db);
    self->db = open_at(self->config, "/d", STORES);
    for (uint32_t s = 0; s < STORES; s++) {
        rf_store_request_flush(rf_db_store(self->db, s));
        run_all(self, NULL);
        rf_store_request_compaction(rf_db_store(self->db, s));
        run_all(self, NULL);
    }
    assert_int_equal(RF_SNAPSHOT_DONE, state_of(self, "one"));
    assert_int_equal(60, rf_snapshot_find(rf_db_snapshots(self->db), "one")->rows);
    assert_string_equal("users", rf_snapshot_find(rf_db_snapshots(self->db), "one")->table);
    assert_int_equal(0, damages_of(self, "/d/snapshots/one"));
    assert_rc_ok(restore(self, "/d/snapshots/one", "/r", true));
    assert_state(self, "/r", lsns);
    db = open_at(self->config, "/r", 1);
    assert_true(rf_db_cluster(db) == 99);
    assert_true(rf_db_node(db) == rf_db_node(self->db));
    assert_slice(meta_of(db, "cluster").value, "members");
    rf_db_close(db);
    teardown(self);
    test_free(self);
}

/* ---- Crashes ------------------------------------------------------------------------------ */

static void count_one(void *argument, const char *name)
{
    (void)name;
    ++*(uint32_t *)argument;
}

static uint32_t count_dirs(struct fixture *self)
{
    uint32_t     n = 0;
    struct rf_fs fs = rf_disk_fs(self->disk);
    (void)fs.ops->list(fs.context, "/d/snapshots", count_one, &n).rc;
    return n;
}

static void crash_and_open(struct fixture *self)
{
    rf_db_close(self->db);
    rf_disk_crash(self->disk);
    self->db = open_at(self->config, "/d", STORES);
    assert_non_null(self->db);
}

/* Runs jobs until none is left, even when the disk has stopped. */
static void run_until_stuck(struct fixture *self)
{
    for (unsigned turn = 0; turn < 400; turn++) {
        (void)run_one(self, turn % STORES, NULL);
    }
}

/* A power failure at any call leaves a complete snapshot or none, and never harms the data (D15). Method: the
 * disk stops at call 1, 2, 3 … while a snapshot is taken, and then while it is removed. */
static void power_cut_while_taken(void **state)
{
    (void)state;
    unsigned whole = 0, none = 0;
    bool     stopped = true;
    for (uint64_t n = 1; stopped; n++) {
        struct fixture *self = test_malloc(sizeof(*self));
        uint64_t        lsns[STORES] = {UINT64_MAX, UINT64_MAX};
        setup(self, n);
        write_many(self, 12, "old");
        assert_int_equal(RF_OK, ask(self, "one"));
        rf_disk_stop_after(self->disk, n);
        run_until_stuck(self);
        stopped = rf_disk_stopped(self->disk);
        bool done = state_of(self, "one") == RF_SNAPSHOT_DONE;
        assert_true(done || stopped);
        crash_and_open(self);
        const struct rf_snapshot_info *info = rf_snapshot_find(rf_db_snapshots(self->db), "one");
        assert_true(info != NULL || !done);
        assert_int_equal(info != NULL, count_dirs(self));
        whole += info != NULL;
        none += info == NULL;
        if (info != NULL) {
            assert_int_equal(RF_SNAPSHOT_DONE, info->state);
            assert_int_equal(0, damages_of(self, "/d/snapshots/one"));
            assert_rc_ok(restore(self, "/d/snapshots/one", "/r", true));
            assert_state(self, "/r", lsns);
        }
        for (uint32_t i = 0; i < self->n_writes; i++) {
            assert_value(store_of_key(self->db, self->writes[i].key), self->writes[i].key, "old");
        }
        if (info == NULL) {
            take(self, "one");
        }
        teardown(self);
        test_free(self);
    }
    assert_true(whole > 1 && none > 20);
}

/* A power failure during a removal leaves a complete snapshot or none (D15). */
static void power_cut_while_removed(void **state)
{
    (void)state;
    unsigned whole = 0, none = 0;
    bool     stopped = true;
    for (uint64_t n = 1; stopped; n++) {
        struct fixture *self = test_malloc(sizeof(*self));
        setup(self, n);
        write_many(self, 12, "old");
        take(self, "one");
        assert_rc_ok(rf_snapshot_remove(rf_db_snapshots(self->db), "one"));
        rf_disk_stop_after(self->disk, n);
        run_until_stuck(self);
        stopped = rf_disk_stopped(self->disk);
        bool gone = rf_snapshot_find(rf_db_snapshots(self->db), "one") == NULL;
        assert_true(gone || stopped);
        crash_and_open(self);
        const struct rf_snapshot_info *info = rf_snapshot_find(rf_db_snapshots(self->db), "one");
        assert_true(info == NULL || !gone);
        whole += info != NULL;
        none += info == NULL;
        if (info != NULL) {
            assert_int_equal(RF_SNAPSHOT_DONE, info->state);
            assert_int_equal(0, damages_of(self, "/d/snapshots/one"));
        }
        assert_int_equal(info != NULL, count_dirs(self));
        teardown(self);
        test_free(self);
    }
    assert_true(whole >= 1 && none > 5);
}

/* A partly restored directory does not count as a node's directory (S31). Method: a power failure at every
 * call of the restore. Then the directory opens with all data, or not at all. */
static void power_cut_while_restored(void **state)
{
    (void)state;
    unsigned refused = 0;
    bool     stopped = true;
    for (uint64_t n = 1; stopped; n++) {
        struct fixture  *self = test_malloc(sizeof(*self));
        uint64_t         lsns[STORES] = {UINT64_MAX, UINT64_MAX};
        struct rf_result made;
        setup(self, n);
        write_many(self, 12, "old");
        take(self, "one");
        rf_db_close(self->db);
        rf_disk_stop_after(self->disk, n);
        made = restore(self, "/d/snapshots/one", "/r", true);
        stopped = rf_disk_stopped(self->disk);
        assert_true(stopped || rf_ok(made));
        rf_disk_crash(self->disk);
        struct rf_file file;
        struct rf_fs   fs = rf_disk_fs(self->disk);
        bool           named = rf_ok(fs.ops->open(fs.context, "/r/identity", RF_OPEN_READ, &file));
        if (named) { /* otherwise the directory is empty or missing */
            fs.ops->close(fs.context, file);
            self->db = open_at(self->config, "/r", 1);
            refused += self->db == NULL;
            assert_true(self->db != NULL || !rf_ok(made));
            rf_db_close(self->db);
        }
        if (named && self->db != NULL) {
            assert_state(self, "/r", lsns);
        }
        assert_true(named || !rf_ok(made));
        rf_disk_free(self->disk);
        test_free(self);
    }
    assert_true(refused > 10);
}

/* A failed call makes the snapshot fail and leaves nothing of it. The node continues, and the next snapshot
 * works. Method: one call in twelve fails. */
static void faults_while_taken(void **state)
{
    (void)state;
    unsigned failed = 0;
    for (uint64_t seed = 1; seed <= 40; seed++) {
        struct fixture *self = test_malloc(sizeof(*self));
        setup(self, seed);
        write_many(self, 12, "old");
        assert_int_equal(RF_OK, ask(self, "one"));
        rf_disk_fail_one_in(self->disk, 12);
        run_until_stuck(self);
        rf_disk_fail_one_in(self->disk, 0);
        self->wall_ms += 10000;
        run_all(self, NULL);
        const struct rf_snapshot_info *info = rf_snapshot_find(rf_db_snapshots(self->db), "one");
        assert_true(info->state == RF_SNAPSHOT_DONE || info->state == RF_SNAPSHOT_FAILED);
        if (info->state == RF_SNAPSHOT_FAILED) {
            failed++;
            assert_int_equal(RF_IO_ERROR, info->rc);
            assert_true(count_dirs(self) == 0 || info->leftover);
            assert_rc_ok(rf_snapshot_remove(rf_db_snapshots(self->db), "one"));
            run_all(self, NULL);
            assert_null(rf_snapshot_find(rf_db_snapshots(self->db), "one"));
            take(self, "one");
        }
        assert_int_equal(0, damages_of(self, "/d/snapshots/one"));
        teardown(self);
        test_free(self);
    }
    assert_true(failed > 10);
}

/* ---- Damage ------------------------------------------------------------------------------- */

struct walk {
    struct fixture *fixture;
    unsigned        files, bytes;
};

static void flip_through(void *argument, const char *name)
{
    struct walk   *walk = argument;
    char           path[128];
    struct rf_file file;
    uint64_t       size = 0;
    struct rf_fs   fs = rf_disk_fs(walk->fixture->disk);
    snprintf(path, sizeof(path), "/d/snapshots/one/%s", name);
    assert_rc_ok(fs.ops->open(fs.context, path, RF_OPEN_READ, &file));
    assert_rc_ok(fs.ops->size(fs.context, file, &size));
    fs.ops->close(fs.context, file);
    walk->files++;
    for (uint64_t at = 0; at < size; at += size < 1000 ? 1 : 3) {
        assert_true(rf_disk_flip(walk->fixture->disk, path, at, (unsigned)at));
        assert_true(damages_of(walk->fixture, "/d/snapshots/one") >= 1);
        if (at % 64 == 0) {
            struct rf_result made = restore(walk->fixture, "/d/snapshots/one", "/r", true);
            assert_true(made.rc == RF_CORRUPT || made.rc == RF_WRONG_VERSION);
            assert_rc(RF_NOT_FOUND, fs.ops->list(fs.context, "/r", count_one, &walk->files));
        }
        assert_true(rf_disk_flip(walk->fixture->disk, path, at, (unsigned)at));
        walk->bytes++;
    }
}

/* `verify` finds a damaged byte anywhere in a snapshot, and so does a restore before it writes anything
 * (S172, S137). A file of another snapshot is refused. */
static void every_byte_is_checked(void **state)
{
    (void)state;
    struct fixture *self = test_malloc(sizeof(*self));
    struct walk     walk = {.fixture = self};
    setup(self, 9);
    struct rf_fs fs = rf_disk_fs(self->disk);
    write_many(self, 24, "value");
    take(self, "one");
    assert_int_equal(0, damages_of(self, "/d/snapshots/one"));
    assert_rc_ok(fs.ops->list(fs.context, "/d/snapshots/one", flip_through, &walk));
    assert_true(walk.files > 3 && walk.bytes > 1000);
    assert_int_equal(0, damages_of(self, "/d/snapshots/one"));
    teardown(self);
    test_free(self);
}

/* ---- Rules -------------------------------------------------------------------------------- */

/* Names, the number of snapshots, and refusals: during another snapshot, and with a full or failed disk. */
static void refusals(void **state)
{
    (void)state;
    struct fixture *self = test_malloc(sizeof(*self));
    char            name[80];
    setup(self, 3);
    write_many(self, 8, "value");
    static const char *const wrong[] = {"", ".hidden", "-x", "a/b", "..", "a b", "\xc3\xa4"};
    for (unsigned i = 0; i < sizeof(wrong) / sizeof(wrong[0]); i++) {
        assert_int_equal(RF_INVALID_VALUE, ask(self, wrong[i]));
    }
    memset(name, 'n', sizeof(name));
    name[64] = 0;
    assert_int_equal(RF_INVALID_VALUE, ask(self, name));
    name[63] = 0;
    assert_int_equal(RF_OK, ask(self, name));
    assert_int_equal(RF_CONFLICT, ask(self, "other")); /* one at a time */
    assert_rc(RF_CONFLICT, rf_snapshot_remove(rf_db_snapshots(self->db), name));
    run_all(self, NULL);
    assert_int_equal(RF_SNAPSHOT_DONE, state_of(self, name));
    assert_int_equal(4, rf_snapshot_find(rf_db_snapshots(self->db), name)->done);
    assert_int_equal(RF_CONFLICT, ask(self, name)); /* exists already */
    assert_rc(RF_NOT_FOUND, rf_snapshot_remove(rf_db_snapshots(self->db), "other"));
    for (unsigned i = 1; i < RF_SNAPSHOTS_MAX; i++) {
        snprintf(name, sizeof(name), "s%u", i);
        take(self, name);
    }
    assert_int_equal(RF_LIMIT, ask(self, "more"));
    assert_rc_ok(rf_snapshot_remove(rf_db_snapshots(self->db), "s7"));
    assert_int_equal(RF_CONFLICT, ask(self, "s7")); /* is being removed */
    assert_rc(RF_CONFLICT, rf_snapshot_remove(rf_db_snapshots(self->db), "s7"));
    run_all(self, NULL);
    assert_null(rf_snapshot_find(rf_db_snapshots(self->db), "s7"));
    take(self, "s7");
    crash_and_open(self);
    const struct rf_snapshot_info *list = NULL;
    assert_int_equal(RF_SNAPSHOTS_MAX, rf_snapshot_list(rf_db_snapshots(self->db), &list));
    assert_rc_ok(rf_snapshot_remove(rf_db_snapshots(self->db), "s1"));
    run_all(self, NULL);
    atomic_store(&self->db->space.level, RF_SPACE_FULL);
    assert_int_equal(RF_DISK_RESERVE, ask(self, "full"));
    atomic_store(&self->db->space.level, RF_SPACE_OK);
    /* Then the log fails. The snapshot and the removal of another one end as failed. */
    assert_int_equal(RF_OK, ask(self, "late"));
    assert_rc_ok(rf_snapshot_remove(rf_db_snapshots(self->db), "s2"));
    rf_disk_fail_syncs(self->disk, 1);
    for (unsigned i = 0; i < 40 && rf_store_read_only(rf_db_store(self->db, 0)) == false; i++) {
        struct rf_row row;
        snprintf(name, sizeof(name), "w%u", i);
        row = row_of(name, 1000 + i, "v");
        if (store_of_key(self->db, name)->place.shard == 0) {
            assert_int_equal(RF_STORE_FAILED,
                             apply_row(rf_db_store(self->db, 0), TEST_TABLE, &row, RF_APPLY_MERGE));
        }
    }
    run_all(self, NULL);
    assert_int_equal(RF_SNAPSHOT_FAILED, state_of(self, "late"));
    assert_int_equal(RF_SNAPSHOT_FAILED, state_of(self, "s2"));
    assert_int_equal(RF_IO_ERROR, ask(self, "read-only"));
    assert_rc(RF_IO_ERROR, rf_snapshot_remove(rf_db_snapshots(self->db), "s3"));
    assert_int_equal(RF_SNAPSHOT_DONE, state_of(self, "s3"));
    teardown(self);
    test_free(self);
}

/* Without space for the flush the snapshot fails and is removed. The next one works when there is space
 * again, and no data is lost. */
static void no_space(void **state)
{
    (void)state;
    struct fixture *self = test_malloc(sizeof(*self));
    setup(self, 8);
    write_many(self, 30, "value");
    assert_int_equal(RF_OK, ask(self, "one"));
    rf_disk_set_capacity(self->disk, rf_disk_used(self->disk) + 100);
    run_until_stuck(self);
    assert_int_equal(RF_SNAPSHOT_FAILED, state_of(self, "one"));
    assert_int_equal(RF_DISK_RESERVE, rf_snapshot_find(rf_db_snapshots(self->db), "one")->rc);
    assert_int_equal(0, count_dirs(self));
    rf_disk_set_capacity(self->disk, UINT64_MAX);
    self->wall_ms += 5000;
    assert_int_equal(RF_DISK_RESERVE, ask(self, "one"));
    run_all(self, NULL); /* the flush is tried again */
    take(self, "one");   /* the failed snapshot does not keep its name */
    assert_int_equal(0, damages_of(self, "/d/snapshots/one"));
    assert_int_equal(30, rf_snapshot_find(rf_db_snapshots(self->db), "one")->rows);
    teardown(self);
    test_free(self);
}

/* A snapshot with a damaged manifest stays until it is removed, and does not count as a snapshot. */
static void damaged_manifest(void **state)
{
    (void)state;
    struct fixture *self = test_malloc(sizeof(*self));
    setup(self, 3);
    write_many(self, 8, "value");
    take(self, "one");
    assert_true(rf_disk_flip(self->disk, "/d/snapshots/one/snapshot", 70, 1));
    crash_and_open(self);
    assert_int_equal(RF_SNAPSHOT_FAILED, state_of(self, "one"));
    assert_int_equal(RF_CORRUPT, rf_snapshot_find(rf_db_snapshots(self->db), "one")->rc);
    assert_int_equal(1, count_dirs(self));
    assert_int_equal(RF_CONFLICT, ask(self, "one"));
    assert_rc_ok(rf_snapshot_remove(rf_db_snapshots(self->db), "one"));
    run_all(self, NULL);
    assert_int_equal(0, count_dirs(self));
    teardown(self);
    test_free(self);
}

/* ---- Restoring ---------------------------------------------------------------------------- */

static enum rf_store_status status_of(struct rf_db *db, const char *key)
{
    struct rf_store_done done = read_key(rf_db_store(db, 0), TEST_TABLE, rf_slice_str(key));
    rf_blob_drop(rf_store_done_blob(&done));
    return done.status;
}

/* Beside other members, a restored replica answers "cannot say" for every key (D10). When the whole cluster
 * is restored, it answers for all rows, except in a partition that had lost rows before. */
static void answers_of_a_restored_replica(void **state)
{
    (void)state;
    struct fixture *self = test_malloc(sizeof(*self));
    struct rf_db   *db = NULL;
    unsigned        unsure = 0;
    setup(self, 4);
    write_many(self, 20, "value");
    take(self, "sound");
    assert_rc_ok(rf_partition_lose(self->db, 2));
    take(self, "torn");
    assert_int_equal(1, rf_snapshot_find(rf_db_snapshots(self->db), "torn")->incomplete);
    assert_rc_ok(restore(self, "/d/snapshots/sound", "/beside", false));
    assert_non_null(db = open_at(self->config, "/beside", 1));
    assert_int_equal(RF_STORE_CANNOT_SAY, status_of(db, "k1"));
    assert_int_equal(RF_STORE_CANNOT_SAY, status_of(db, "absent"));
    rf_db_close(db);
    assert_rc_ok(restore(self, "/d/snapshots/torn", "/whole", true));
    assert_non_null(db = open_at(self->config, "/whole", 1));
    for (uint32_t i = 0; i < self->n_writes; i++) {
        bool lost = rf_partition_of(&db->home, token_of(self->writes[i].key)) == 2;
        assert_int_equal(lost ? RF_STORE_CANNOT_SAY : RF_STORE_FOUND,
                         status_of(db, self->writes[i].key));
        unsure += lost;
    }
    assert_true(unsure > 0 && unsure < 20);
    rf_db_close(db);
    teardown(self);
    test_free(self);
}

/* Several tables of one node are restored into one directory. Snapshots that do not belong together, and
 * existing data in the target, are refused without any change. */
static void replicas_restored_together(void **state)
{
    (void)state;
    struct fixture *self = test_malloc(sizeof(*self));
    struct rf_fs    fs;
    struct rf_row   row = row_of("other", 50, "of table two");
    setup(self, 6);
    fs = rf_disk_fs(self->disk);
    write_many(self, 20, "value");
    take(self, "one");
    assert_int_equal(RF_STORE_STORED, apply_row(store_of_key(self->db, "other"), TEST_TABLE + 1,
                                                &row, RF_APPLY_MERGE));
    struct rf_snapshot_request request = {
        .name = "two", .table_name = "more", .table = TEST_TABLE + 1, .cluster = 99};
    assert_rc_ok(rf_snapshot_create(rf_db_snapshots(self->db), &request));
    run_all(self, NULL);
    take(self, "again");
    const char        *both[] = {"/d/snapshots/one", "/d/snapshots/two"};
    struct rf_restored restored;
    struct rf_restore  order = {.fs = fs,
                                .snapshots = both,
                                .n = 2,
                                .dir = "/r",
                                .whole_cluster = true,
                                .each = ignore_finding};
    assert_rc_ok(rf_restore_run(&order, &restored));
    assert_int_equal(21, restored.rows);
    struct rf_db *db = open_at(self->config, "/r", 1);
    assert_non_null(db);
    assert_value(rf_db_store(db, 0), "k7", "value");
    struct rf_store_done done = read_key(rf_db_store(db, 0), TEST_TABLE + 1, rf_slice_str("other"));
    assert_int_equal(RF_STORE_FOUND, done.status);
    rf_blob_drop(rf_store_done_blob(&done));
    rf_db_close(db);
    assert_rc(RF_CONFLICT, rf_restore_run(&order, &restored)); /* the directory is not empty */
    assert_non_null(strstr(restored.why, "not empty"));
    both[1] = "/d/snapshots/again";
    order.dir = "/r2";
    assert_rc(RF_INVALID_VALUE, rf_restore_run(&order, &restored)); /* the same table again */
    both[1] = "/d/snapshots/none";
    assert_rc(RF_NOT_FOUND, rf_restore_run(&order, &restored));
    self->config.random = 4711;
    db = open_at(self->config, "/elsewhere", STORES);
    struct rf_db *own = self->db;
    self->db = db;
    request.name = "foreign";
    assert_rc_ok(rf_snapshot_create(rf_db_snapshots(db), &request));
    run_all(self, NULL);
    both[1] = "/elsewhere/snapshots/foreign";
    assert_rc(RF_INVALID_VALUE, rf_restore_run(&order, &restored));
    assert_non_null(strstr(restored.why, "another node"));
    uint32_t n = 0;
    assert_rc(RF_NOT_FOUND, fs.ops->list(fs.context, "/r2", count_one, &n));
    rf_db_close(db);
    self->db = own;
    teardown(self);
    test_free(self);
}

/* The other nodes have given all rows. */
static void end_losses(struct rf_store *store)
{
    for (uint32_t t = 0; t < store->tables.n; t++) {
        const struct rf_store_table *table = store->tables.list[t];
        for (uint32_t p = 0; p < store->place.home->identity.n_partitions; p++) {
            for (uint32_t i = 0; i < table->parts[p].losses.n_damages; i++) {
                struct rf_store_done done;
                struct rf_store_op   op = {.kind = RF_STORE_END_LOSS,
                                           .table = table->id,
                                           .partition = p,
                                           .as.end_loss.id = table->parts[p].losses.damages[i].id};
                assert_rc_ok(rf_lsm_ops.submit(store, &op, &done));
            }
        }
    }
}

/* A restored node learns of a table that its snapshot did not have. Its rows are lost: "not found" would hide what the other owners
 * have. */
static void unknown_tables_are_lost(void **state)
{
    (void)state;
    struct fixture        *self = test_malloc(sizeof(*self));
    struct rf_table_policy policy = {.id = TEST_TABLE + 1};
    setup(self, 6);
    write_many(self, 20, "value");
    take(self, "one");
    for (unsigned whole = 0; whole < 2; whole++) {
        const char *dir = whole != 0 ? "/r1" : "/r0";
        assert_rc_ok(restore(self, "/d/snapshots/one", dir, whole != 0));
        struct rf_db *db = open_at(self->config, dir, 1);
        assert_non_null(db);
        assert_rc_ok(rf_db_add_table(db, &policy));
        struct rf_store_done done = read_key(rf_db_store(db, 0), policy.id, rf_slice_str("key"));
        assert_int_equal(whole != 0 ? RF_STORE_ABSENT : RF_STORE_CANNOT_SAY, done.status);
        end_losses(rf_db_store(db, 0));
        policy.id++; /* a table that is made later is new */
        assert_rc_ok(rf_db_add_table(db, &policy));
        done = read_key(rf_db_store(db, 0), policy.id--, rf_slice_str("key"));
        assert_int_equal(RF_STORE_ABSENT, done.status);
        rf_db_close(db);
    }
    teardown(self);
    test_free(self);
}

static uint32_t refused_waits;

static void count_refused(struct rf_task *task)
{
    refused_waits += ((struct rf_snapshot_ask *)task)->base.wait.rc == RF_DRAINING;
}

/* A node that stops answers the clients that wait for a snapshot, including one that arrives during the stop.
 * Method: the snapshot never finishes. */
static void waiting_on_a_node_that_stops(void **state)
{
    (void)state;
    struct fixture       *self = test_calloc(1, sizeof(*self));
    struct rf_server     *server = test_calloc(1, sizeof(*server));
    struct rf_shard_host *host = test_calloc(1, sizeof(*host));
    setup(self, 1);
    assert_int_equal(RF_OK, ask(self, "one"));
    server->db = self->db;
    server->n_shards = 1;
    host->base.server = server;
    refused_waits = 0;
    for (uint32_t i = 0; i < 2; i++) {
        struct rf_snapshot_ask *wait = RF_NEW(struct rf_snapshot_ask);
        wait->base.wait.task.release = count_refused;
        wait->verb = RF_ASK_GET;
        wait->waits = true;
        snprintf(wait->name, sizeof(wait->name), "one");
        host->drained = i == 1;
        if (rf_snapshots_ask(&wait->base.wait.task, &host->base)) {
            rf_task_end(&host->base, &wait->base.wait.task);
        }
        assert_int_equal(i, refused_waits);
    }
    rf_background_drain(host);
    assert_int_equal(2, refused_waits);
    teardown(self);
    test_free(host);
    test_free(server);
    test_free(self);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(consistent_with_sequences),
        cmocka_unit_test(survives_compaction),
        cmocka_unit_test(power_cut_while_taken),
        cmocka_unit_test(power_cut_while_removed),
        cmocka_unit_test(power_cut_while_restored),
        cmocka_unit_test(faults_while_taken),
        cmocka_unit_test(every_byte_is_checked),
        cmocka_unit_test(refusals),
        cmocka_unit_test(no_space),
        cmocka_unit_test(damaged_manifest),
        cmocka_unit_test(answers_of_a_restored_replica),
        cmocka_unit_test(replicas_restored_together),
        cmocka_unit_test(unknown_tables_are_lost),
        cmocka_unit_test(waiting_on_a_node_that_stops),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
