/* Compares compaction and purging with a simple map with time, for each of the shipped strategies (S55, S59,
 * S60, S61, S62, S63, S113, S114, D2, D13).
 *
 * Method: puts, deletes and TTLs (some arrive late), clock steps, flushes, single steps of merges, kills and
 * power failures between any two calls of a simulated disk, in an order that derives from a seed. The map
 * remembers every written version of a key and which ones were acknowledged. A read must return the newest of
 * them, unless it may be purged. may_be_gone decides this independently of the engine:
 *
 * - A plain table never purges here, because there are no comparisons that prove that all replicas have the row (D13);
 *   test_store_marks.c has them. An expired value may become a marker (D2).
 * - A table with max_ttl purges a dead row once version + max_ttl (for a tombstone also its grace period) +
 *   max_ahead has passed. Then all older versions have expired too.
 * - The node's own hints: any dead row, since no other node has an older version.
 *
 * An older version may never become visible again. RINGFORT_SEED=n runs one seed, RINGFORT_SEEDS=n runs
 * many. */
#include "store_util.h"

#include "base/log.h"
#include "base/mem.h"
#include "base/rng.h"
#include "plugin_util.h"
#include "sim/disk.h"
#include "storage/part/purge.h"

#define N_KEYS 20u
#define VERSIONS_MAX 200u
#define MAX_TTL 20000u
#define GRACE 30000u
#define MAX_AHEAD 500u
#define BOUNDED_TABLE (TEST_TABLE + 1)

enum kind { PLAIN, BOUNDED, OWN, N_KINDS };
static const uint64_t ids[N_KINDS] = {TEST_TABLE, BOUNDED_TABLE, RF_TABLE_HINTS};

struct version {
    uint64_t hlc, expiry_ms;
    bool     tombstone, acked;
};

struct cell {
    struct version list[VERSIONS_MAX];
    uint32_t       n;
};

struct strategy {
    const char           *name;
    uint64_t              options[5]; /* the fields of its options struct */
    struct rf_plugin_use *plugin;
};

struct world {
    uint64_t            seed;
    struct rf_rng       rng;
    struct strategy    *strategy;
    struct rf_disk     *disk;
    struct rf_fs        inner;
    struct rf_fs_ops    outer; /* checks that table files are only written from front to back */
    uint64_t            sizes[1024];
    bool                tables[1024]; /* indexed by handle: a table file that is being written */
    struct rf_db_config config;
    struct rf_db       *db;
    struct rf_job      *jobs[4];
    uint64_t            wall_ms, clock;
    struct cell         cells[N_KINDS][N_KEYS];
    uint64_t            crashes, flushes, merges, purged, dropped_files;
};

#define demand(world, condition)                                                                   \
    do {                                                                                           \
        if (!(condition)) {                                                                        \
            fail_msg("seed %llu, %s: %s (line %d)", (unsigned long long)(world)->seed,             \
                     (world)->strategy->name, #condition, __LINE__);                               \
        }                                                                                          \
    } while (0)

static uint64_t below(struct world *world, uint64_t n)
{
    return rf_rng_below(&world->rng, n);
}

/* ---- The map ------------------------------------------------------------------------------ */

static bool is_dead(const struct version *version, uint64_t wall_ms)
{
    return version->tombstone || (version->expiry_ms != 0 && version->expiry_ms <= wall_ms);
}

static bool may_be_gone(const struct version *version, enum kind kind, uint64_t wall_ms)
{
    uint64_t life_ms = version->tombstone && GRACE > MAX_TTL ? GRACE : MAX_TTL;
    bool     old = (version->hlc >> 16) + life_ms + MAX_AHEAD < wall_ms;
    return is_dead(version, wall_ms) && (kind == OWN || (kind == BOUNDED && old));
}

static struct version *newest_acked(struct cell *cell)
{
    struct version *newest = NULL;
    for (uint32_t i = 0; i < cell->n; i++) {
        struct version *version = &cell->list[i];
        if (version->acked && (newest == NULL || version->hlc > newest->hlc)) {
            newest = version;
        }
    }
    return newest;
}

static struct version *find_version(struct cell *cell, uint64_t hlc)
{
    for (uint32_t i = 0; i < cell->n; i++) {
        if (cell->list[i].hlc == hlc) {
            return &cell->list[i];
        }
    }
    return NULL;
}

static size_t make_value(uint64_t hlc, char value[256])
{
    size_t n = (hlc >> 3) % 200;
    memset(value, (int)('a' + hlc % 26), n);
    return n;
}

/* ---- The disk: table files never change in place (S63) ------------------------------------ */

static struct rf_result watch_open(void *context, const char *path, unsigned flags,
                                   struct rf_file *ret_file)
{
    struct world *world = context;
    size_t        n = strlen(path);
    bool          table = n > 4 && strcmp(path + n - 4, ".sst") == 0;
    demand(world, !table || (flags & RF_OPEN_WRITE) == 0 || (flags & RF_OPEN_CREATE) != 0);
    struct rf_result opened = world->inner.ops->open(world->inner.context, path, flags, ret_file);
    if (rf_ok(opened)) {
        demand(world, ret_file->handle < 1024);
        world->tables[ret_file->handle] = table;
        world->sizes[ret_file->handle] = 0;
    }
    return opened;
}

static struct rf_result watch_pwrite(void *context, struct rf_file file, struct rf_slice bytes,
                                     uint64_t offset)
{
    struct world *world = context;
    demand(world, !world->tables[file.handle] || world->sizes[file.handle] == offset);
    world->sizes[file.handle] = offset + bytes.size;
    return world->inner.ops->pwrite(world->inner.context, file, bytes, offset);
}

static struct rf_result watch_sync(void *context, struct rf_file file)
{
    struct world *world = context;
    if (world->tables[file.handle]) {
        world->sizes[file.handle] = UINT64_MAX; /* the file is complete, and no write may follow */
    }
    return world->inner.ops->sync(world->inner.context, file);
}

/* The other calls go directly to the disk. */
#define PASS(name, args, ...)                                                                      \
    static struct rf_result watch_##name args {                                                    \
        struct rf_fs fs = ((struct world *)context)->inner;                                        \
        return fs.ops->name(fs.context, __VA_ARGS__);                                              \
    }
PASS(pread, (void *context, struct rf_file file, void *to, size_t size, uint64_t offset), file, to,
     size, offset)
PASS(push_out, (void *context, struct rf_file file, uint64_t offset, uint64_t size), file, offset,
     size)
PASS(size, (void *context, struct rf_file file, uint64_t *ret), file, ret)
PASS(truncate, (void *context, struct rf_file file, uint64_t size), file, size)
PASS(rename, (void *context, const char *from, const char *to), from, to)
PASS(unlink, (void *context, const char *path), path)
PASS(mkdir, (void *context, const char *path), path)
PASS(sync_dir, (void *context, const char *path), path)
PASS(list,
     (void *context, const char *path, void (*each)(void *argument, const char *name),
      void *argument),
     path, each, argument)
PASS(lock, (void *context, struct rf_file file), file)
PASS(free_space, (void *context, const char *path, uint64_t *ret_free, uint64_t *ret_total), path,
     ret_free, ret_total)

static void watch_close(void *context, struct rf_file file)
{
    struct rf_fs fs = ((struct world *)context)->inner;
    fs.ops->close(fs.context, file);
}

static struct rf_fs watched_fs(struct world *world)
{
    world->inner = rf_disk_fs(world->disk);
    world->outer = (struct rf_fs_ops){
        .open = watch_open,
        .close = watch_close,
        .pread = watch_pread,
        .pwrite = watch_pwrite,
        .sync = watch_sync,
        .push_out = watch_push_out,
        .size = watch_size,
        .truncate = watch_truncate,
        .rename = watch_rename,
        .unlink = watch_unlink,
        .mkdir = watch_mkdir,
        .sync_dir = watch_sync_dir,
        .list = watch_list,
        .lock = watch_lock,
        .free_space = watch_free_space,
    };
    return (struct rf_fs){&world->outer, world};
}

/* ---- One run ------------------------------------------------------------------------------- */

static void open_world(struct world *world)
{
    struct rf_err          error;
    struct rf_table_policy policy = {.compaction = world->strategy->plugin,
                                     .bloom_bits_per_key = (uint32_t)(world->seed % 2) * 10,
                                     .codec = world->seed % 3 == 0 ? RF_SST_LZ4 : RF_SST_NONE,
                                     .tombstone_grace_ms = GRACE,
                                     .max_ahead_ms = MAX_AHEAD};
    struct rf_result       opened = rf_db_open(&world->config, &world->db, &error);
    demand(world, rf_ok(opened));
    demand(world, rf_db_recovery(world->db).damaged_files == 0);
    policy.id = TEST_TABLE;
    assert_rc_ok(rf_db_add_table(world->db, &policy));
    policy.id = BOUNDED_TABLE;
    policy.max_ttl_ms = MAX_TTL;
    assert_rc_ok(rf_db_add_table(world->db, &policy));
}

static struct rf_store *store_of(struct world *world)
{
    return rf_db_store(world->db, 0);
}

static void close_world(struct world *world)
{
    struct rf_store_stats stats = rf_store_stats(store_of(world));
    for (int j = 0; j < 4; j++) {
        if (world->jobs[j] != NULL) {
            (void)rf_store_job_end(store_of(world), world->jobs[j]).rc;
            world->jobs[j] = NULL;
        }
    }
    world->flushes += stats.flushes;
    world->merges += stats.compactions;
    world->purged += stats.dropped_rows;
    world->dropped_files += stats.dropped_files;
    rf_db_close(world->db);
}

static void crash_world(struct world *world)
{
    close_world(world);
    world->crashes++;
    if (below(world, 2) == 0) {
        rf_disk_crash(world->disk);
    } else {
        rf_disk_kill(world->disk);
    }
    open_world(world);
}

/* ---- Operations --------------------------------------------------------------------------- */

static void run_log(struct world *world)
{
    struct rf_store     *store = store_of(world);
    struct rf_store_done done;
    set_store_time(store, world->wall_ms);
    if (rf_store_log_begin(store)) {
        rf_store_log_run(store);
        rf_store_log_end(store);
    }
    while (rf_lsm_ops.poll(store, &done, 1) != 0) {
        if (done.kind == RF_STORE_APPLY && done.status == RF_STORE_STORED) {
            world->cells[done.tag >> 16][done.tag >> 8 & 0xff].list[done.tag & 0xff].acked = true;
        }
        rf_blob_drop(rf_store_done_blob(&done));
    }
}

/* A new version, mostly of the current time. On users' tables it is sometimes older. */
static struct version make_version(struct world *world, enum kind kind)
{
    struct version version = {.tombstone = below(world, 4) == 0};
    uint64_t       now = world->wall_ms << 16;
    world->clock = world->clock >= now ? world->clock + 1 : now;
    version.hlc = world->clock;
    if (kind != OWN && below(world, 5) == 0) {
        version.hlc =
            (world->wall_ms - below(world, 2 * MAX_TTL)) << 16 | (1 + below(world, 0xfff));
    }
    bool expires = kind == BOUNDED || below(world, 2) == 0;
    if (!version.tombstone && expires) {
        version.expiry_ms = (version.hlc >> 16) + 1 + below(world, MAX_TTL);
    }
    return version;
}

static void do_apply(struct world *world)
{
    enum kind    kind = (enum kind)below(world, N_KINDS);
    unsigned     k = (unsigned)below(world, N_KEYS);
    struct cell *cell = &world->cells[kind][k];
    char         key[16], value[256];
    snprintf(key, sizeof(key), "key%u", k);
    struct version version = make_version(world, kind);
    if (cell->n == VERSIONS_MAX || find_version(cell, version.hlc) != NULL) {
        return;
    }
    struct rf_row row = row_of(key, version.hlc, "");
    row.expiry_ms = version.expiry_ms;
    row.flags = version.tombstone ? RF_ROW_TOMBSTONE : 0;
    row.value = rf_slice(value, version.tombstone ? 0 : make_value(version.hlc, value));
    struct rf_store_done done;
    struct rf_store_op   op = {.kind = RF_STORE_APPLY,
                               .as.apply.mode = RF_APPLY_MERGE,
                               .tag = (uint64_t)kind << 16 | k << 8 | cell->n,
                               .table = ids[kind],
                               .token = token_of(key)};
    assert_rc_ok(rf_row_copy(&row, &op.as.apply.row));
    cell->list[cell->n++] = version;
    struct rf_result result = rf_lsm_ops.submit(store_of(world), &op, &done);
    if (rf_ok(result) && done.status == RF_STORE_STORED) {
        cell->list[cell->n - 1].acked = true;
    }
    if (below(world, 3) != 0) {
        run_log(world);
    }
}

static void check_content(struct world *world, const struct version *version,
                          const struct rf_row *row)
{
    char   value[256];
    size_t n = make_value(version->hlc, value);
    if (row->flags == RF_ROW_MARKER) {
        demand(world, !version->tombstone && is_dead(version, world->wall_ms));
        demand(world, row->value.size == 0 && row->expiry_ms == version->expiry_ms);
        return;
    }
    demand(world, row->flags == (version->tombstone ? RF_ROW_TOMBSTONE : 0));
    demand(world, rf_slice_eq(row->value, rf_slice(value, version->tombstone ? 0 : n)));
}

static void check_key(struct world *world, enum kind kind, unsigned k)
{
    struct cell *cell = &world->cells[kind][k];
    char         key[16];
    snprintf(key, sizeof(key), "key%u", k);
    run_log(world);
    struct rf_store_done done = read_key(store_of(world), ids[kind], rf_slice_str(key));
    struct version      *newest = newest_acked(cell);
    if (rf_disk_stopped(world->disk)) {
        rf_blob_drop(rf_store_done_blob(&done));
        return;
    }
    if (done.status == RF_STORE_ABSENT) {
        demand(world, newest == NULL || may_be_gone(newest, kind, world->wall_ms));
        return;
    }
    demand(world, done.status == RF_STORE_FOUND);
    struct version *found = find_version(cell, done.as.read.row.version.hlc);
    demand(world, found != NULL);
    check_content(world, found, &done.as.read.row);
    if (newest == NULL || found->hlc >= newest->hlc) {
        found->acked = true; /* a read has returned it */
    } else {
        demand(world, may_be_gone(newest, kind, world->wall_ms));
        demand(world, is_dead(found, world->wall_ms));
    }
    rf_blob_drop(rf_store_done_blob(&done));
}

static void do_job(struct world *world)
{
    struct rf_store *store = store_of(world);
    unsigned         j = (unsigned)below(world, 4);
    set_store_time(store, world->wall_ms);
    if (world->jobs[j] == NULL) {
        world->jobs[j] = rf_store_job_begin(store);
    } else if (rf_job_step(world->jobs[j])) {
        struct rf_result ended = rf_store_job_end(store, world->jobs[j]);
        world->jobs[j] = NULL;
        demand(world, rf_ok(ended) || rf_disk_stopped(world->disk));
    }
}

static void do_something(struct world *world)
{
    uint64_t what = below(world, 40);
    if (what == 0) {
        rf_store_request_flush(store_of(world));
    } else if (what == 1) {
        rf_store_request_compaction(store_of(world));
    } else if (what == 2) {
        world->wall_ms += below(world, 8000);
    } else if (what < 8) {
        world->wall_ms += below(world, 200);
    } else if (what < 10) {
        check_key(world, (enum kind)below(world, N_KINDS), (unsigned)below(world, N_KEYS));
    } else if (what < 24) {
        do_job(world);
    } else {
        do_apply(world);
    }
}

/* ---- At the end only the necessary rows are left ------------------------------------------- */

/* Runs all due jobs, and those that become due by them. */
static void finish_jobs(struct world *world)
{
    struct rf_store *store = store_of(world);
    for (unsigned idle = 0; idle < 3;) {
        world->wall_ms += 6000;
        run_log(world);
        set_store_time(store, world->wall_ms);
        struct rf_job *job = world->jobs[0] != NULL ? world->jobs[0] : rf_store_job_begin(store);
        for (int j = 1; world->jobs[0] == NULL && job == NULL && j < 4; j++) {
            job = world->jobs[j];
            world->jobs[j] = NULL;
        }
        world->jobs[0] = NULL;
        idle = job == NULL ? idle + 1 : 0;
        while (job != NULL && !rf_job_step(job)) {
        }
        demand(world, job == NULL || rf_ok(rf_store_job_end(store, job)));
    }
}

struct census {
    struct world *world;
    uint64_t      table_files;
};

static void count_file(void *argument, const char *name)
{
    struct census *census = argument;
    size_t         n = strlen(name);
    census->table_files += n > 4 && strcmp(name + n - 4, ".sst") == 0;
}

/* Scans a table and counts its rows by kind. */
static void count_rows(struct world *world, enum kind kind, uint64_t *ret_live, uint64_t *ret_dead)
{
    for (uint32_t p = 0; p < 4; p++) {
        struct rf_store_done done;
        struct rf_store_op   op = {.kind = RF_STORE_SCAN,
                                   .table = ids[kind],
                                   .partition = p,
                                   .as.scan.tokens.last = UINT64_MAX,
                                   .as.scan.max_bytes = 1 << 20};
        if (rf_lsm_ops.submit(store_of(world), &op, &done).rc == RF_PENDING) {
            done = finish_one(store_of(world)); /* hints are read outside the owner thread */
        }
        demand(world, done.status == RF_STORE_FOUND || done.status == RF_STORE_ABSENT);
        struct rf_slice rows = done.as.scan.gathered;
        struct rf_row   row;
        while (done.status == RF_STORE_FOUND && rows.size != 0) {
            demand(world, rf_ok(rf_row_decode(&rows, &row)));
            bool live = rf_row_live(&row, world->wall_ms);
            *ret_live += live;
            *ret_dead += !live;
            demand(world, live || row.value.size == 0); /* S60: the value is removed */
        }
        rf_blob_drop(rf_store_done_blob(&done));
    }
}

static void check_end(struct world *world)
{
    uint64_t live[N_KINDS] = {0}, dead[N_KINDS] = {0}, expect[N_KINDS] = {0};
    world->wall_ms += MAX_TTL + GRACE + MAX_AHEAD;
    rf_store_request_flush(store_of(world));
    finish_jobs(world);
    rf_store_request_compaction(store_of(world));
    finish_jobs(world);
    for (unsigned kind = 0; kind < N_KINDS; kind++) {
        count_rows(world, (enum kind)kind, &live[kind], &dead[kind]);
        for (unsigned k = 0; k < N_KEYS; k++) {
            struct version *newest = NULL;
            check_key(world, (enum kind)kind, k);
            newest = newest_acked(&world->cells[kind][k]);
            expect[kind] += newest != NULL && !is_dead(newest, world->wall_ms);
        }
        demand(world, live[kind] == expect[kind]); /* S59: one row per key */
    }
    demand(world, dead[BOUNDED] == 0 && live[BOUNDED] == 0); /* S60, S61: all rows are removed */
    demand(world, dead[OWN] == 0);
    /* S62: rows that are not needed take no space on the disk. */
    struct census census = {.world = world};
    for (uint32_t p = 0; p < 4; p++) {
        char dir[64];
        snprintf(dir, sizeof(dir), "/node/p%03u", p);
        (void)world->inner.ops->list(world->inner.context, dir, count_file, &census).rc;
    }
    demand(world, census.table_files == rf_store_stats(store_of(world)).files);
}

static void run_seed(uint64_t seed, struct strategy *strategy, struct world *sum)
{
    struct world *world = calloc(1, sizeof(*world));
    world->seed = seed;
    world->strategy = strategy;
    world->rng.state = seed * 131;
    world->wall_ms = 1000000;
    world->disk = rf_disk_new(seed);
    world->config = small_config(watched_fs(world), "/node");
    world->config.segment_max = 2048;
    world->config.memtable_max = 3000;
    world->config.memtable_total_max = 20000;
    world->config.wal_max = 16000;
    world->config.file_max = seed % 2 == 0 ? 1200 : 0;
    open_world(world);
    for (unsigned life = 0; life < 5; life++) {
        rf_disk_stop_after(world->disk, 1 + below(world, 700));
        for (unsigned i = 0; i < 300 && !rf_disk_stopped(world->disk); i++) {
            do_something(world);
        }
        rf_disk_stop_after(world->disk, 0);
        crash_world(world);
        for (unsigned i = 0; i < N_KINDS * N_KEYS; i++) {
            check_key(world, (enum kind)(i % N_KINDS), i / N_KINDS);
        }
    }
    check_end(world);
    close_world(world);
    sum->crashes += world->crashes;
    sum->flushes += world->flushes;
    sum->merges += world->merges;
    sum->purged += world->purged;
    sum->dropped_files += world->dropped_files;
    rf_disk_free(world->disk);
    free(world);
}

/* ---- The tests ---------------------------------------------------------------------------- */

/* min_merge, max_merge, ratio, purge_percent, space_percent; then fanout, table_size, level1_size,
 * level0_files, purge_percent. Small values, so that small tables have tiers and levels. */
static struct strategy strategies[] = {
    {.name = "compaction-stl", .options = {2, 6, 200, 20, 100}},
    {.name = "compaction-leveled", .options = {3, 2000, 1500, 2, 20}},
    {.name = "compaction-time-window", .options = {5000, 2}},
};
#define N_STRATEGIES (sizeof(strategies) / sizeof(strategies[0]))

static struct rf_registry *registry;

static int load(void **state)
{
    (void)state;
    registry = rf_registry_new(RF_SHIPPED_PLUGINS);
    rf_log_setup((enum rf_log_level)(RF_LOG_ERROR + 1), NULL); /* jobs fail when the disk stops */
    for (unsigned i = 0; i < N_STRATEGIES; i++) {
        struct strategy *strategy = &strategies[i];
        strategy->plugin = test_plugin(registry, RF_KIND_COMPACTION, strategy->name);
        memcpy(strategy->plugin->options, strategy->options, sizeof(strategy->options));
    }
    return 0;
}

static int unload(void **state)
{
    (void)state;
    for (unsigned i = 0; i < N_STRATEGIES; i++) {
        rf_mem_free(strategies[i].plugin);
    }
    rf_registry_free(registry);
    return 0;
}

/* Runs all seeds with each strategy, and checks that every kind of event occurred. */
static void random_runs(void **state)
{
    (void)state;
    const char *one = getenv("RINGFORT_SEED");
    const char *many = getenv("RINGFORT_SEEDS");
    uint64_t    first = one == NULL ? 1 : strtoull(one, NULL, 10);
    uint64_t    n = one != NULL ? 1 : many == NULL ? 200 : strtoull(many, NULL, 10);
    for (unsigned i = 0; i < N_STRATEGIES; i++) {
        struct world sum = {0};
        for (uint64_t seed = first; seed < first + n; seed++) {
            run_seed(seed, &strategies[i], &sum);
        }
        printf("%s, %llu seeds: %llu crashes, %llu flushes, %llu merges, %llu rows purged, %llu "
               "files dropped whole\n",
               strategies[i].name, (unsigned long long)n, (unsigned long long)sum.crashes,
               (unsigned long long)sum.flushes, (unsigned long long)sum.merges,
               (unsigned long long)sum.purged, (unsigned long long)sum.dropped_files);
        assert_true(n < 100 || (sum.flushes > n && sum.merges > n && sum.purged > n));
        assert_true(n < 100 || sum.dropped_files > n / 4);
    }
}

/* ---- The rule for purging, and each of its uses -------------------------------------------- */

/* A dead row is purged exactly when every older version has expired, and a tombstone not before the end of
 * its grace period. Without max_ttl nothing is purged (D2, D13, S112). */
static void rule_has_exact_bounds(void **state)
{
    (void)state;
    struct rf_table_policy policy = {
        .max_ttl_ms = 1000, .tombstone_grace_ms = 5000, .max_ahead_ms = 10};
    struct rf_row row = row_of("k", rf_hlc_make(100000, 7), "v");
    assert_false(rf_purge_row(&policy, &row, UINT64_MAX)); /* never expires */
    row.expiry_ms = 100900;
    assert_false(rf_purge_row(&policy, &row, 101010));
    assert_true(rf_purge_row(&policy, &row, 101011));
    row.flags = RF_ROW_MARKER;
    assert_false(rf_purge_row(&policy, &row, 101010));
    assert_true(rf_purge_row(&policy, &row, 101011));
    row.flags = RF_ROW_TOMBSTONE;
    assert_false(rf_purge_row(&policy, &row, 105010));
    assert_true(rf_purge_row(&policy, &row, 105011));
    policy.max_ttl_ms = 0;
    assert_false(rf_purge_row(&policy, &row, UINT64_MAX));
    assert_false(rf_purge_row(&policy, &row, 0));
}

/* Estimates are 0 before the first expiry, everything after the last one, and grow in between. */
static void estimates_grow(void **state)
{
    (void)state;
    struct rf_table_policy policy = {
        .max_ttl_ms = 1000, .tombstone_grace_ms = 10, .max_ahead_ms = 10};
    struct rf_sst_info info = {.rows = 3000,
                               .expiring = 1000,
                               .tombstones = 500,
                               .min_expiry_ms = 2000,
                               .max_expiry_ms = 3000,
                               .min_dead_hlc = rf_hlc_make(5000, 0),
                               .max_dead_hlc = rf_hlc_make(6000, 0)};
    assert_int_equal(1500, rf_purge_immortal_rows(&info));
    assert_int_equal(0, rf_purge_expired_rows(&info, 1999));
    assert_int_equal(250, rf_purge_expired_rows(&info, 2250));
    assert_int_equal(1000, rf_purge_expired_rows(&info, 3000));
    assert_int_equal(0, rf_purge_purgeable_rows(&policy, &info, 0));
    assert_int_equal(0, rf_purge_purgeable_rows(&policy, &info, 6010));
    assert_int_equal(250, rf_purge_purgeable_rows(&policy, &info, 6511));
    assert_int_equal(500, rf_purge_purgeable_rows(&policy, &info, 7011));
    policy.max_ttl_ms = 0;
    assert_int_equal(0, rf_purge_purgeable_rows(&policy, &info, 7011));
    assert_int_equal(0, rf_purge_settled_rows(&info, 0));
    assert_int_equal(0, rf_purge_settled_rows(&info, rf_hlc_make(5000, 1)));
    assert_int_equal(250, rf_purge_settled_rows(&info, rf_hlc_make(5501, 0)));
    assert_int_equal(500, rf_purge_settled_rows(&info, rf_hlc_make(6001, 0)));
}

/* An engine with one partition and one table of max_ttl 1000. */
struct small {
    struct rf_disk        *disk;
    struct rf_db          *db;
    struct rf_store       *store;
    struct rf_table_policy policy;
    struct rf_plugin_use   plugin;
};

static void open_small(struct small *small, uint64_t max_ttl_ms)
{
    struct rf_err       error;
    struct rf_db_config config = small_config(rf_disk_fs(small->disk), "/node");
    config.n_partitions = 1;
    assert_rc_ok(rf_db_open(&config, &small->db, &error));
    small->policy.id = TEST_TABLE;
    small->policy.max_ttl_ms = max_ttl_ms;
    assert_rc_ok(rf_db_add_table(small->db, &small->policy));
    small->store = rf_db_store(small->db, 0);
}

static void use_strategy(struct small *small, unsigned strategy, const uint64_t options[5])
{
    small->plugin.ops = strategies[strategy].plugin->ops;
    memcpy(small->plugin.options, options, sizeof(*options) * 5);
    small->policy.compaction = &small->plugin;
}

static void use_stl(struct small *small, uint64_t min_merge)
{
    use_strategy(small, 0, (const uint64_t[]){min_merge, 64, 200, 20, 10000});
}

/* Runs the jobs that are due at this time. Returns the number of those that merged or deleted files. */
static uint64_t work(struct small *small, uint64_t wall_ms)
{
    struct rf_store_stats before = rf_store_stats(small->store);
    struct rf_job        *job = NULL;
    set_store_time(small->store, wall_ms);
    while ((job = rf_store_job_begin(small->store)) != NULL) {
        while (!rf_job_step(job)) {
        }
        assert_rc_ok(rf_store_job_end(small->store, job));
    }
    struct rf_store_stats after = rf_store_stats(small->store);
    return after.compactions + after.dropped_files - before.compactions - before.dropped_files;
}

static void put_at(struct small *small, const char *key, uint64_t ms, uint64_t expiry_ms,
                   uint8_t flags)
{
    struct rf_row row = row_of(key, rf_hlc_make(ms, 0), flags != 0 ? "" : "a value of some length");
    row.expiry_ms = expiry_ms;
    row.flags = flags;
    assert_int_equal(RF_STORE_STORED, apply_row(small->store, TEST_TABLE, &row, RF_APPLY_MERGE));
}

static void flush(struct small *small, uint64_t wall_ms)
{
    rf_store_request_flush(small->store);
    (void)work(small, wall_ms);
}

static void close_small(struct small *small)
{
    rf_db_close(small->db);
    rf_disk_free(small->disk);
}

static void put_hints(struct small *small, uint8_t flags)
{
    char key[16];
    for (uint32_t k = 0; k < 100; k++) {
        snprintf(key, sizeof(key), "hint%u", k);
        struct rf_row row = row_of(key, rf_hlc_make(100000, 0), flags != 0 ? "" : "a row");
        row.flags = flags;
        row.expiry_ms = 10000000;
        assert_int_equal(RF_STORE_STORED,
                         apply_row(small->store, RF_TABLE_HINTS, &row, RF_APPLY_MERGE));
    }
}

/* Delivered hints leave memory and disk within a minute, although nothing else is written (S43). Hints that wait stay as they are. */
static void delivered_hints_go(void **state)
{
    (void)state;
    struct small small = {.disk = rf_disk_new(1)};
    open_small(&small, 0);
    put_hints(&small, 0);
    flush(&small, 100000);
    assert_int_equal(0, work(&small, 200000));
    assert_int_equal(1, rf_store_stats(small.store).files);
    put_hints(&small, RF_ROW_TOMBSTONE);
    assert_int_equal(0, work(&small, 260000)); /* asks for the flush */
    assert_int_equal(1, work(&small, 260001));
    assert_int_equal(0, rf_store_table_bytes(small.store, RF_TABLE_HINTS));
    close_small(&small);
}

/* A file whose rows have all expired is deleted without being read or rewritten (D2, S60, S62, S171). */
static void whole_file_goes(void **state)
{
    (void)state;
    struct small small = {.disk = rf_disk_new(1)};
    use_stl(&small, 4);
    open_small(&small, 1000);
    put_at(&small, "a", 100000, 100500, 0);
    put_at(&small, "b", 100100, 101100, 0);
    flush(&small, 100200);
    put_at(&small, "c", 200000, 200500, 0);
    flush(&small, 100200);
    assert_int_equal(2, rf_store_stats(small.store).files);
    assert_int_equal(0, work(&small, 101100)); /* expired, but older versions may not have */
    assert_int_equal(1, work(&small, 108000));
    struct rf_store_stats stats = rf_store_stats(small.store);
    assert_int_equal(1, stats.dropped_files);
    assert_int_equal(1, stats.files);
    assert_int_equal(0, stats.compacted_in_bytes + stats.compacted_out_bytes);
    assert_value(small.store, "a", NULL);
    assert_value(small.store, "c", "a value of some length");
    close_small(&small);
}

static void assert_tombstone(struct small *small, bool there)
{
    struct rf_store_done done = read_key(small->store, TEST_TABLE, rf_slice_str("a"));
    assert_int_equal(there ? RF_STORE_FOUND : RF_STORE_ABSENT, done.status);
    assert_true(!there || done.as.read.row.flags == RF_ROW_TOMBSTONE);
    rf_blob_drop(rf_store_done_blob(&done));
}

/* Merges keep a tombstone during its grace period and remove it afterwards (S112, S113). Method: a value and
 * its delete in two files, which are merged at once. */
static void tombstones_go_after_their_grace(void **state)
{
    (void)state;
    struct small small = {.disk = rf_disk_new(1)};
    use_stl(&small, 2);
    small.policy.tombstone_grace_ms = 5000;
    open_small(&small, 1000);
    put_at(&small, "a", 100000, 100500, 0);
    flush(&small, 100200);
    put_at(&small, "a", 100100, 0, RF_ROW_TOMBSTONE);
    flush(&small, 100200);
    (void)work(&small, 100200);
    assert_int_equal(1, rf_store_stats(small.store).files);
    assert_tombstone(&small, true);
    assert_int_equal(0, work(&small, 105100));
    assert_tombstone(&small, true);
    assert_int_equal(1, work(&small, 106200));
    assert_tombstone(&small, false);
    assert_int_equal(0, rf_store_stats(small.store).files);
    close_small(&small);
}

static int32_t pick_newest(const struct rf_compaction_in *in, struct rf_compaction_out *out)
{
    out->n_inputs = in->n_runs >= 2 && rf_run(in, 0)->busy == 0 && rf_run(in, 0)->level == 0;
    out->inputs[0] = 0;
    out->output_level = 1;
    return RF_OK;
}

/* A tombstone stays as long as another file has an older value without an expiry, written when the table had
 * no max_ttl. Neither whole files nor rows are removed (S114). */
static void immortal_values_keep_tombstones(void **state)
{
    (void)state;
    static const struct rf_compaction_ops newest = {.pick = pick_newest};
    struct small                          small = {.disk = rf_disk_new(1)};
    use_stl(&small, 64);
    open_small(&small, 0);
    put_at(&small, "a", 100000, 0, 0);
    flush(&small, 100200);
    rf_db_close(small.db);
    open_small(&small, 1000);
    put_at(&small, "a", 100001, 0, RF_ROW_TOMBSTONE);
    flush(&small, 100200);
    assert_int_equal(0, work(&small, 900000)); /* neither deleted nor rewritten without need */
    assert_int_equal(2, rf_store_stats(small.store).files);
    rf_db_close(small.db);
    small.plugin.ops = &newest;
    open_small(&small, 1000);
    assert_int_equal(1, work(&small, 950000));
    struct rf_store_done done = read_key(small.store, TEST_TABLE, rf_slice_str("a"));
    assert_int_equal(RF_STORE_FOUND, done.status);
    assert_int_equal(RF_ROW_TOMBSTONE, done.as.read.row.flags);
    rf_blob_drop(rf_store_done_blob(&done));
    close_small(&small);
}

/* With compaction-time-window, rows of one window become one file, which is deleted as a whole when the window has
 * expired. It is not read again (D2, S60, S62, S171). Method: 10 windows with three flushes each. */
static void whole_windows_go(void **state)
{
    (void)state;
    struct small          small = {.disk = rf_disk_new(1)};
    struct rf_store_stats stats;
    use_strategy(&small, 2, (const uint64_t[5]){1000, 4});
    open_small(&small, 10000);
    for (uint64_t i = 0; i < 30; i++) {
        char     key[16];
        uint64_t now_ms = 100000 + i / 3 * 1000 + i % 3;
        snprintf(key, sizeof(key), "key%u", (unsigned)i);
        put_at(&small, key, now_ms, now_ms + 10000, 0);
        flush(&small, now_ms);
    }
    (void)work(&small, 110000); /* looks at the files after each five seconds */
    stats = rf_store_stats(small.store);
    assert_int_equal(10, stats.files);
    assert_int_equal(10, stats.compactions);
    for (uint64_t now_ms = 111000; now_ms <= 130000; now_ms += 1000) {
        (void)work(&small, now_ms);
    }
    struct rf_store_stats last = rf_store_stats(small.store);
    assert_int_equal(0, last.files);
    assert_int_equal(10, last.dropped_files);
    assert_int_equal(stats.compacted_in_bytes, last.compacted_in_bytes);
    close_small(&small);
}

/* Without max_ttl an item that lives for ever keeps later files from being deleted as a whole. Their expired values go all the
 * same, and their files are rewritten only once (D2, S60). */
static void windows_shrink_beside_a_long_life(void **state)
{
    (void)state;
    struct small small = {.disk = rf_disk_new(1)};
    use_strategy(&small, 2, (const uint64_t[5]){1000, 4});
    open_small(&small, 0);
    for (uint64_t i = 0; i < 200; i++) {
        char     key[16];
        uint64_t now_ms = 100000 + i / 20 * 1000;
        snprintf(key, sizeof(key), "key%u", (unsigned)i);
        put_at(&small, key, now_ms, i == 0 ? 0 : now_ms + 10000, 0);
        if (i % 20 == 19) {
            flush(&small, now_ms);
        }
    }
    struct rf_store_stats first = rf_store_stats(small.store);
    for (uint64_t now_ms = 111000; now_ms <= 130000; now_ms += 1000) {
        (void)work(&small, now_ms);
    }
    struct rf_store_stats last = rf_store_stats(small.store);
    assert_in_range(last.expired_values, 9 * 20, 200);
    assert_true(last.file_bytes < first.file_bytes - 9 * 20 * 20);
    assert_value(small.store, "key0", "a value of some length");
    assert_int_equal(0, work(&small, 200000));
    close_small(&small);
}

/* With strategies for all tables, a file is rewritten alone, once, when a fifth of it has expired, and becomes smaller.
 * Earlier it is left alone. Method: no writes, only the clock advances (S60, S62, D2). */
static void expired_values_go_alone(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 2; i++) {
        struct small small = {.disk = rf_disk_new(1)};
        use_stl(&small, 4);
        if (i == 1) {
            use_strategy(&small, 1, (const uint64_t[]){10, 64 << 20, 16 << 20, 4, 20});
        }
        open_small(&small, 0);
        for (unsigned k = 0; k < 100; k++) {
            char key[16];
            snprintf(key, sizeof(key), "key%u", k);
            put_at(&small, key, 100000, 200000 + 1000 * k, 0);
        }
        flush(&small, 100200);
        uint64_t bytes = rf_store_stats(small.store).file_bytes;
        assert_int_equal(0, work(&small, 215000));
        assert_int_equal(1, work(&small, 225000));
        assert_int_equal(0, work(&small, 235000));
        struct rf_store_stats stats = rf_store_stats(small.store);
        assert_int_equal(1, stats.files);
        assert_in_range(stats.expired_values, 20, 30);
        assert_true(stats.file_bytes < bytes - 20 * 20);
        assert_value(small.store, "key99", "a value of some length");
        close_small(&small);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(rule_has_exact_bounds),
                                       cmocka_unit_test(estimates_grow),
                                       cmocka_unit_test(whole_file_goes),
                                       cmocka_unit_test(delivered_hints_go),
                                       cmocka_unit_test(tombstones_go_after_their_grace),
                                       cmocka_unit_test(immortal_values_keep_tombstones),
                                       cmocka_unit_test(expired_values_go_alone),
                                       cmocka_unit_test(whole_windows_go),
                                       cmocka_unit_test(windows_shrink_beside_a_long_life),
                                       cmocka_unit_test(random_runs)};
    return cmocka_run_group_tests(tests, load, unload);
}
