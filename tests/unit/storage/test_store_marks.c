/* Marks in the storage engine (core/control/repair/README.md): the operations of comparisons, that no crash leaves a mark on the disk that
 * claims too much (A1, A2), and that what merges purge never returns (P1 to P4, D13, S113, S114).
 *
 * Method: this store, A, compares itself with two partners that are maps with marks of their own. Values, deletes and values that
 * expire reach A, or a partner, or both, also late. Files are merged. The disk stops or loses power between any two calls.
 * It must always hold:
 * - Whatever two replicas count as equal is equal, but for dead rows that A has purged.
 * - A never shows an older row than before. It may lack a row only when that is dead, and the partners have had it.
 * RINGFORT_SEED=n runs one seed, RINGFORT_SEEDS=n runs many. */
#include "store_util.h"

#include "base/log.h"
#include "base/rng.h"
#include "format/codec.h"
#include "store_api/marks.h"
#include "format/set.h"
#include "sim/disk.h"
#include "storage/db_private.h"

#define N_KEYS 24u
#define N_RANGES 4u /* quarters of all tokens */
#define N_PARTITIONS 4u
#define INTERVAL_MS 100u
#define GRACE_MS 400u
#define HINTS_MS 5000u
#define LOOK_MS 60000u /* files are looked at so often */

/* A version of a key. */
struct item {
    uint64_t hlc;     /* 0: none */
    uint64_t dead_ms; /* from when on it is dead; 0: a delete */
};

struct partner {
    struct item rows[N_KEYS];
    uint64_t    marks[N_PARTITIONS][N_RANGES];
};

struct world {
    uint64_t            seed;
    struct rf_rng       rng;
    struct rf_disk     *disk;
    struct rf_db_config config;
    struct rf_db       *db;
    struct rf_store    *store;
    uint64_t            now_ms, n_rows;
    struct item         known[N_KEYS]; /* the newest that A has acknowledged or shown */
    struct partner      partners[2];
    uint64_t            raised, purged;
};

static const uint64_t nodes[2] = {0x100, 0x200};

#define demand(world, condition)                                                                   \
    do {                                                                                           \
        if (!(condition)) {                                                                        \
            fail_msg("seed %llu: %s (line %d)", (unsigned long long)(world)->seed, #condition,     \
                     __LINE__);                                                                    \
        }                                                                                          \
    } while (0)

static void name_of(uint32_t key, char name[8])
{
    snprintf(name, 8, "k%u", key);
}

static uint64_t key_token(uint32_t key)
{
    char name[8];
    name_of(key, name);
    return token_of(name);
}

static uint32_t range_of(uint32_t key)
{
    return (uint32_t)(key_token(key) >> 62);
}

static uint32_t partition_of(uint32_t key)
{
    return (uint32_t)key_token(key) % N_PARTITIONS;
}

/* ---- The store ---------------------------------------------------------------------------- */

static bool worked(const struct rf_store_done *done)
{
    return done->status != RF_STORE_FAILED && done->status != RF_STORE_CANNOT_SAY;
}

/* Runs an operation to its end. False: it has failed, since the disk has. The caller drops the blob. */
static bool run(struct world *world, struct rf_store_op *op, struct rf_store_done *done)
{
    op->table = TEST_TABLE;
    if (rf_lsm_ops.submit(world->store, op, done).rc != RF_PENDING) {
        return worked(done);
    }
    for (uint32_t i = 0; i < 10; i++) {
        struct rf_cold_read *read = rf_store_cold_begin(world->store);
        if (read != NULL) {
            rf_cold_read_run(read, 0);
            rf_store_cold_end(world->store, read);
        }
        rf_store_set_log_time(world->store, world->now_ms * 1000);
        if (rf_store_log_begin(world->store)) {
            rf_store_log_run(world->store);
            rf_store_log_end(world->store);
        }
        if (rf_lsm_ops.poll(world->store, done, 1) == 1) {
            return worked(done);
        }
    }
    return false;
}

static bool is_dead(const struct world *world, struct item item)
{
    return item.dead_ms <= world->now_ms;
}

static bool store_row(struct world *world, uint32_t key, struct item item)
{
    char                 name[8];
    struct rf_store_done done;
    struct rf_store_op   op = {.kind = RF_STORE_APPLY, .token = key_token(key)};
    name_of(key, name);
    struct rf_row row = row_of(name, item.hlc, item.dead_ms == 0 ? "" : "value");
    row.flags = item.dead_ms == 0 ? RF_ROW_TOMBSTONE : 0;
    row.expiry_ms = item.dead_ms == UINT64_MAX ? 0 : item.dead_ms;
    assert_rc_ok(rf_row_copy(&row, &op.as.apply.row));
    if (!run(world, &op, &done)) {
        return false;
    }
    if (item.hlc > world->known[key].hlc) {
        world->known[key] = item;
    }
    return true;
}

/* Had the partners the row before A purged it? Then it is dead, and older than the grace period. */
static bool may_be_gone(const struct world *world, uint32_t key)
{
    struct item known = world->known[key];
    return is_dead(world, known) && rf_hlc_ms(known.hlc) + GRACE_MS <= world->now_ms &&
           world->partners[0].rows[key].hlc >= known.hlc &&
           world->partners[1].rows[key].hlc >= known.hlc;
}

static bool read_item(struct world *world, uint32_t key, struct item *ret_item)
{
    char                 name[8];
    struct rf_store_done done;
    struct rf_store_op   op = {.kind = RF_STORE_READ, .token = key_token(key)};
    name_of(key, name);
    struct rf_row row = {.key = rf_slice_str(name)};
    set_row(&op, &row);
    if (!run(world, &op, &done)) {
        return false;
    }
    rf_blob_drop(rf_store_done_blob(&done));
    demand(world, done.status == RF_STORE_FOUND || done.status == RF_STORE_ABSENT);
    *ret_item = (struct item){0};
    if (done.status == RF_STORE_FOUND) {
        bool is_delete = (done.as.read.row.flags & RF_ROW_TOMBSTONE) != 0;
        *ret_item = (struct item){done.as.read.row.version.hlc, is_delete ? 0
                                                                : done.as.read.row.expiry_ms == 0
                                                                    ? UINT64_MAX
                                                                    : done.as.read.row.expiry_ms};
    }
    if (ret_item->hlc == 0 && world->known[key].hlc != 0) {
        demand(world, may_be_gone(world, key));
        world->purged++;
        return true;
    }
    demand(world, ret_item->hlc >= world->known[key].hlc);
    world->known[key] = *ret_item;
    return true;
}

static struct rf_span range_at(uint64_t r)
{
    return (struct rf_span){r << 62, (r << 62) + (UINT64_MAX >> 2)};
}

static bool set_ranges(struct world *world)
{
    bool          done_all = true;
    struct rf_buf buf = {0};
    for (uint64_t r = 0; r < N_RANGES; r++) {
        rf_span_encode(&buf, range_at(r));
        rf_put_u64(&buf, 2);
        rf_put_u64(&buf, nodes[0]);
        rf_put_u64(&buf, nodes[1]);
    }
    for (uint32_t p = 0; p < N_PARTITIONS && done_all; p++) {
        struct rf_store_done done;
        struct rf_store_op   op = {.kind = RF_STORE_SET_RANGES, .partition = p};
        op.as.set_ranges.blob = rf_blob_copy(rf_buf_slice(&buf));
        op.as.set_ranges.ranges =
            rf_slice(op.as.set_ranges.blob->data, op.as.set_ranges.blob->size);
        done_all = run(world, &op, &done);
    }
    rf_buf_fini(&buf);
    return done_all;
}

/* The marks of the partition with a partner, and a ticket. */
static bool begin(struct world *world, uint32_t partner, uint32_t partition, uint64_t top,
                  uint64_t *ret_ticket, uint64_t ret_marks[N_RANGES])
{
    struct rf_store_done done;
    struct rf_store_op   op = {.kind = RF_STORE_GET_MARKS,
                               .partition = partition,
                               .as.get_marks.peer = nodes[partner],
                               .as.get_marks.up_to = top};
    struct rf_buf        spans = {0};
    for (uint32_t r = 0; r < N_RANGES; r++) {
        rf_span_encode(&spans, range_at(r));
    }
    op.as.get_marks.blob = rf_blob_copy(rf_buf_slice(&spans));
    op.as.get_marks.spans = rf_slice(op.as.get_marks.blob->data, op.as.get_marks.blob->size);
    rf_buf_fini(&spans);
    if (!run(world, &op, &done)) {
        return false;
    }
    struct rf_reader reader = rf_reader(done.as.get_marks.marks);
    *ret_ticket = done.as.get_marks.ticket;
    for (uint32_t r = 0; r < N_RANGES; r++) {
        ret_marks[r] = rf_get_u64(&reader);
    }
    demand(world, !reader.bad && reader.rest.size == 0);
    rf_blob_drop(rf_store_done_blob(&done));
    return true;
}

static bool raise_range(struct world *world, uint32_t partner, uint32_t partition, uint32_t range,
                        uint64_t top, uint64_t ticket)
{
    struct rf_store_done done;
    struct rf_buf        buf = {0};
    struct rf_store_op   op = {
        .kind = RF_STORE_RAISE_MARKS,
        .partition = partition,
        .as.raise_marks = {.peer = nodes[partner], .up_to = top, .ticket = ticket}};
    rf_span_encode(&buf, range_at(range));
    op.as.raise_marks.blob = rf_blob_copy(rf_buf_slice(&buf));
    op.as.raise_marks.spans = rf_slice(op.as.raise_marks.blob->data, op.as.raise_marks.blob->size);
    rf_buf_fini(&buf);
    return run(world, &op, &done);
}

/* ---- Partners ----------------------------------------------------------------------------- */

static void give(struct world *world, uint32_t partner, uint32_t key, struct item item)
{
    struct partner *self = &world->partners[partner];
    uint64_t       *mark = &self->marks[partition_of(key)][range_of(key)];
    if (item.hlc > self->rows[key].hlc) {
        self->rows[key] = item;
        *mark = *mark >= item.hlc ? item.hlc - 1 : *mark;
    }
}

/* A row reaches some replicas. */
static bool write_somewhere(struct world *world)
{
    uint32_t    key = (uint32_t)rf_rng_below(&world->rng, N_KEYS);
    uint64_t    to = 1 + rf_rng_below(&world->rng, 7);
    uint64_t    kind = rf_rng_below(&world->rng, 4);
    bool        late = rf_rng_below(&world->rng, 3) == 0;
    uint64_t    age_ms = late ? rf_rng_below(&world->rng, GRACE_MS) : 0; /* A4 */
    uint64_t    hlc = rf_hlc_make(world->now_ms - age_ms, (uint16_t)++world->n_rows);
    struct item item = {hlc, kind == 0   ? 0
                             : kind == 1 ? world->now_ms + rf_rng_below(&world->rng, GRACE_MS)
                                         : UINT64_MAX};
    for (uint32_t i = 0; i < 2; i++) {
        if ((to >> i & 1) != 0) {
            give(world, i, key, item);
        }
    }
    return (to & 4) == 0 || store_row(world, key, item);
}

/* Do A and the partner have the same rows between `from` and `top`? Gives each the newer ones of the other if not. */
static bool exchange(struct world *world, uint32_t partner, uint32_t partition, uint32_t range,
                     uint64_t from, uint64_t top, bool *ret_equal)
{
    *ret_equal = true;
    for (uint32_t key = 0; key < N_KEYS; key++) {
        if (partition_of(key) != partition || range_of(key) != range) {
            continue;
        }
        struct item mine;
        struct item other = world->partners[partner].rows[key];
        if (!read_item(world, key, &mine)) {
            return false;
        }
        bool counts =
            (mine.hlc > from && mine.hlc <= top) || (other.hlc > from && other.hlc <= top);
        if (mine.hlc == other.hlc || !counts) {
            continue;
        }
        *ret_equal = false;
        give(world, partner, key, mine);
        if (other.hlc > mine.hlc && !store_row(world, key, other)) {
            return false;
        }
    }
    return true;
}

static bool compare(struct world *world)
{
    uint32_t partner = (uint32_t)rf_rng_below(&world->rng, 2);
    uint32_t partition = (uint32_t)rf_rng_below(&world->rng, N_PARTITIONS);
    uint64_t top = rf_hlc_make(world->now_ms - rf_rng_below(&world->rng, 3), 0);
    uint64_t ticket = 0;
    uint64_t marks[N_RANGES];
    if (!begin(world, partner, partition, top, &ticket, marks)) {
        return false;
    }
    for (uint32_t r = 0; r < N_RANGES; r++) {
        uint64_t *other = &world->partners[partner].marks[partition][r];
        uint64_t  from = marks[r] < *other ? marks[r] : *other; /* A1 */
        uint64_t  n_rows = world->n_rows;
        bool      equal = false;
        if (!exchange(world, partner, partition, r, from, top, &equal) ||
            (rf_rng_below(&world->rng, 3) == 0 && !write_somewhere(world))) {
            return false;
        }
        /* The partner has no tickets: it raises its mark only when nothing was written meanwhile. */
        if (equal && !raise_range(world, partner, partition, r, top, ticket)) {
            return false;
        }
        if (equal && n_rows == world->n_rows) {
            *other = *other < top ? top : *other;
            world->raised++;
        }
    }
    return true;
}

/* ---- What must hold ----------------------------------------------------------------------- */

static void check(struct world *world)
{
    for (uint32_t partner = 0; partner < 2; partner++) {
        for (uint32_t p = 0; p < N_PARTITIONS; p++) {
            uint64_t ticket;
            uint64_t marks[N_RANGES];
            demand(world, begin(world, partner, p, 0, &ticket, marks));
            for (uint32_t key = 0; key < N_KEYS; key++) {
                uint64_t    other = world->partners[partner].marks[p][range_of(key)];
                uint64_t    equal = marks[range_of(key)] < other ? marks[range_of(key)] : other;
                struct item mine;
                struct item his = world->partners[partner].rows[key];
                demand(world, read_item(world, key, &mine));
                bool gone = mine.hlc == 0 && his.hlc == world->known[key].hlc;
                demand(world, partition_of(key) != p || mine.hlc == his.hlc || gone ||
                                  mine.hlc > equal || his.hlc > equal);
            }
        }
    }
}

static void start(struct world *world)
{
    struct rf_err          error;
    struct rf_table_policy policy = {.id = TEST_TABLE, .tombstone_grace_ms = GRACE_MS};
    assert_rc_ok(rf_db_open(&world->config, &world->db, &error));
    assert_rc_ok(rf_db_add_table(world->db, &policy));
    world->store = rf_db_store(world->db, 0);
    demand(world, set_ranges(world));
}

static bool run_step(struct world *world)
{
    uint64_t kind = rf_rng_below(&world->rng, 100);
    world->now_ms += rf_rng_below(&world->rng, 30);
    if (kind < 30) {
        return write_somewhere(world);
    }
    if (kind < 90) {
        return compare(world);
    }
    if (kind < 93) {
        rf_store_request_flush(world->store);
    } else if (kind < 98) {
        rf_store_request_compaction(world->store);
    }
    return run_store_jobs(world->store, world->now_ms) == 0;
}

static void run_seed(uint64_t seed, uint64_t *raised, uint64_t *purged)
{
    static struct world world;
    world = (struct world){.seed = seed, .rng = {.state = seed}, .now_ms = 1000000};
    world.disk = rf_disk_new(seed);
    world.config = small_config(rf_disk_fs(world.disk), "/a");
    world.config.mark_interval_ms = INTERVAL_MS;
    world.config.memtable_max =
        seed % 2 == 0 ? 0 : 8000; /* flushes this table, while others keep the log */
    for (uint32_t life = 0; life < 12; life++) {
        start(&world);
        check(&world);
        rf_disk_stop_after(world.disk, 1 + rf_rng_below(&world.rng, 2000));
        while (run_step(&world) && !rf_disk_stopped(world.disk)) {
            rf_store_check(world.store);
        }
        rf_db_close(world.db);
        if (rf_rng_below(&world.rng, 2) == 0) {
            rf_disk_crash(world.disk);
        } else {
            rf_disk_kill(world.disk);
        }
    }
    *raised += world.raised;
    *purged += world.purged;
    rf_disk_free(world.disk);
}

static void test_crashes(void **state)
{
    const char *one = getenv("RINGFORT_SEED");
    const char *many = getenv("RINGFORT_SEEDS");
    uint64_t    first = one == NULL ? 1 : strtoull(one, NULL, 10);
    uint64_t    n = many != NULL ? strtoull(many, NULL, 10) : one == NULL ? 40 : 1;
    uint64_t    raised = 0;
    uint64_t    purged = 0;
    (void)state;
    rf_log_setup((enum rf_log_level)(RF_LOG_ERROR + 1), NULL);
    for (uint64_t seed = first; seed < first + n; seed++) {
        run_seed(seed, &raised, &purged);
    }
    assert_true(one != NULL || many != NULL || (raised > 1000 && purged > 100));
}

/* ---- Purging, step by step ---------------------------------------------------------------- */

static void open_world(struct world *world)
{
    *world = (struct world){.seed = 1, .rng = {.state = 1}, .now_ms = 1000000};
    world->disk = rf_disk_new(1);
    world->config = small_config(rf_disk_fs(world->disk), "/a");
    world->config.mark_interval_ms = INTERVAL_MS;
    world->config.hint_window_ms = HINTS_MS;
    start(world);
}

static void close_world(struct world *world)
{
    rf_db_close(world->db);
    rf_disk_free(world->disk);
}

/* Compares all ranges with the partner, up to now. They are equal. */
static void compare_all(struct world *world, uint32_t partner)
{
    uint64_t top = rf_hlc_make(world->now_ms, UINT16_MAX);
    for (uint32_t p = 0; p < N_PARTITIONS; p++) {
        uint64_t ticket = 0;
        uint64_t marks[N_RANGES];
        assert_true(begin(world, partner, p, top, &ticket, marks));
        for (uint32_t r = 0; r < N_RANGES; r++) {
            assert_true(raise_range(world, partner, p, r, top, ticket));
        }
    }
}

/* Time passes, and marks are saved twice. */
static void wait_ms(struct world *world, uint64_t ms)
{
    for (uint32_t i = 0; i < 3; i++) {
        world->now_ms += ms / 3;
        rf_store_set_log_time(world->store, world->now_ms * 1000);
        while (rf_store_log_begin(world->store)) {
            rf_store_log_run(world->store);
            rf_store_log_end(world->store);
        }
    }
    assert_int_equal(0, run_store_jobs(world->store, world->now_ms));
}

/* Writes rows with this end to all keys from `first` on, and flushes them. */
static void write_file(struct world *world, uint32_t first, uint64_t dead_ms)
{
    for (uint32_t key = first; key < N_KEYS; key++) {
        uint64_t hlc = rf_hlc_make(world->now_ms, (uint16_t)++world->n_rows);
        assert_true(store_row(world, key, (struct item){hlc, dead_ms}));
    }
    rf_store_request_flush(world->store);
    assert_int_equal(0, run_store_jobs(world->store, world->now_ms));
}

/* Files of the table that a merge of everything leaves. */
static uint64_t files_after_merge(struct world *world)
{
    uint64_t n = 0;
    rf_store_request_compaction(world->store);
    assert_int_equal(0, run_store_jobs(world->store, world->now_ms));
    for (const struct rf_part *part = NULL;
         (part = rf_tables_next(&world->store->tables, part)) != NULL;) {
        n += part->table->id == TEST_TABLE ? part->n_files : 0;
    }
    return n;
}

/* Deletes and expired items, with what they hide, leave all files after the grace period, a comparison with each partner, and a
 * merge. A partner that is away keeps them there (P1). */
static void test_all_dead_rows_go(void **state)
{
    struct world world;
    (void)state;
    open_world(&world);
    write_file(&world, 0, UINT64_MAX);
    write_file(&world, 0, world.now_ms + 50);
    write_file(&world, N_KEYS / 2, 0);
    wait_ms(&world, 2 * GRACE_MS);
    compare_all(&world, 0);
    wait_ms(&world, 2 * GRACE_MS);
    assert_int_equal(N_PARTITIONS, files_after_merge(&world));
    compare_all(&world, 1);
    assert_int_equal(N_PARTITIONS, files_after_merge(&world)); /* not at once (P2) */
    wait_ms(&world, 3 * INTERVAL_MS);
    assert_int_equal(0, files_after_merge(&world));
    close_world(&world);
}

/* All partners have a delete, but the grace period is not over: a late write may still bring an older version. */
static void test_grace_period(void **state)
{
    struct world world;
    (void)state;
    open_world(&world);
    write_file(&world, 0, 0);
    wait_ms(&world, GRACE_MS - 10);
    compare_all(&world, 0);
    compare_all(&world, 1);
    wait_ms(&world, 3 * INTERVAL_MS);
    assert_int_equal(N_PARTITIONS, files_after_merge(&world));
    compare_all(&world, 0);
    compare_all(&world, 1);
    wait_ms(&world, 2 * LOOK_MS);
    /* Nothing else is in these files: they go without a merge. */
    struct rf_store_stats stats = rf_store_stats(world.store);
    assert_int_equal(N_PARTITIONS, stats.dropped_files);
    assert_int_equal(0, files_after_merge(&world));
    close_world(&world);
}

/* P4: while rows may be missing, the deletes around them stay, since an older value may come back from the file that has them.
 * Method: rows of the table are lost, the owners are equal, and the grace period is over. */
static void test_losses_keep_deletes(void **state)
{
    struct world world;
    (void)state;
    open_world(&world);
    write_file(&world, 0, 0);
    struct rf_store_table *table = rf_tables_find(&world.store->tables, TEST_TABLE);
    for (uint32_t p = 0; p < N_PARTITIONS; p++) {
        struct rf_damage damage = {
            .id = 1, .last_token = UINT64_MAX, .max_hlc = 1, .recorded = true};
        assert_true(rf_losses_add(&table->parts[p].losses, &damage));
    }
    wait_ms(&world, 2 * GRACE_MS);
    compare_all(&world, 0);
    compare_all(&world, 1);
    wait_ms(&world, 2 * LOOK_MS);
    assert_int_equal(N_PARTITIONS, files_after_merge(&world));
    for (uint32_t p = 0; p < N_PARTITIONS; p++) {
        rf_losses_end(&table->parts[p].losses, 1);
    }
    assert_int_equal(0, files_after_merge(&world));
    close_world(&world);
}

static void test_the_same_ranges_are_saved_once(void **state)
{
    struct world world;
    (void)state;
    open_world(&world);
    assert_true(set_ranges(&world));
    uint64_t before = rf_store_stats(world.store).wal_records;
    assert_true(before >= N_PARTITIONS && set_ranges(&world));
    assert_int_equal(before, rf_store_stats(world.store).wal_records);
    close_world(&world);
}

static void assert_no_value(struct world *world)
{
    for (uint32_t key = 0; key < N_KEYS; key++) {
        char name[16];
        snprintf(name, sizeof(name), "k%u", key);
        struct rf_store_done done = read_key(world->store, TEST_TABLE, rf_slice_str(name));
        assert_true(done.status == RF_STORE_ABSENT ||
                    (done.as.read.row.flags & RF_ROW_TOMBSTONE) != 0);
        rf_blob_drop(rf_store_done_blob(&done));
    }
}

/* Flushes all memtables but those of one table. */
static void flush_all_but(struct world *world, uint64_t table)
{
    for (struct rf_part *part = NULL;
         (part = rf_tables_next(&world->store->tables, part)) != NULL;) {
        if (part->table->id != table) {
            (void)rf_part_want_flush(part);
        }
    }
    world->store->jobs.flush.due = true;
    assert_int_equal(0, run_store_jobs(world->store, world->now_ms));
}

/* P3: values lie in the log of an earlier run, which an idle table keeps on the disk. Their deletes are flushed and purged, and then
 * the power fails. The next start reads the values from the old log, so the log of the deletes must still be there. */
static void test_old_log_brings_nothing_back(void **state)
{
    static const uint64_t  tables[2] = {TEST_TABLE, TEST_TABLE + 1};
    struct rf_table_policy idle = {.id = tables[1]};
    struct rf_row          row = row_of("idle", 1, "value");
    struct world           world;
    (void)state;
    open_world(&world);
    world.config.tables = tables;
    world.config.n_tables = 2;
    assert_rc_ok(rf_db_add_table(world.db, &idle));
    assert_int_equal(RF_STORE_STORED, apply_row(world.store, idle.id, &row, RF_APPLY_MERGE));
    for (uint32_t key = 0; key < N_KEYS; key++) {
        assert_true(
            store_row(&world, key, (struct item){rf_hlc_make(world.now_ms, 1), UINT64_MAX}));
    }
    rf_db_close(world.db);
    rf_disk_crash(world.disk);
    start(&world);
    for (uint32_t i = 0; i < 4 * N_KEYS; i++) { /* they fill several segments */
        uint64_t hlc = rf_hlc_make(world.now_ms, (uint16_t)(2 + i));
        assert_true(store_row(&world, i % N_KEYS, (struct item){hlc, 0}));
    }
    for (uint32_t i = 0; i < 100; i++) { /* no delete is in the last segment */
        compare_all(&world, i % 2);
        wait_ms(&world, 3 * INTERVAL_MS);
    }
    flush_all_but(&world, idle.id);
    wait_ms(&world, 2 * LOOK_MS);
    for (const struct rf_part *part = NULL;
         (part = rf_tables_next(&world.store->tables, part)) != NULL;) {
        assert_true(part->table->id != TEST_TABLE || (part->n_files == 0 && part->active == NULL));
    }
    assert_false(atomic_load(&world.store->tables.old_log->gone));
    rf_db_close(world.db);
    rf_disk_crash(world.disk);
    start(&world);
    assert_no_value(&world);
    close_world(&world);
}

/* The disk does not give the table's files. */
static void spoil_files(struct world *world)
{
    char path[RF_MANIFEST_PATH];
    for (const struct rf_part *part = NULL;
         (part = rf_tables_next(&world->store->tables, part)) != NULL;) {
        for (uint32_t i = 0; part->table->id == TEST_TABLE && i < part->n_files; i++) {
            rf_manifest_sst_path(&part->partition->manifest, part->files[i]->number, path);
            assert_true(rf_disk_spoil(world->disk, path, 0, UINT64_MAX));
        }
    }
}

/* An old value reaches a node while the disk does not give the delete that replaced it, and stays in memory for long. The delete
 * must stay, too, or the value would return. */
static void test_old_value_in_memory(void **state)
{
    struct world world;
    uint64_t     old = rf_hlc_make(1000000 - 1, 1);
    uint32_t     n = 0;
    (void)state;
    open_world(&world);
    write_file(&world, 0, 0);
    spoil_files(&world);
    for (uint32_t key = 0; key < N_KEYS; key++) {
        (void)store_row(&world, key, (struct item){old, UINT64_MAX});
    }
    rf_disk_mend(world.disk);
    for (const struct rf_part *part = NULL;
         (part = rf_tables_next(&world.store->tables, part)) != NULL;) {
        n += part->table->id == TEST_TABLE && part->active != NULL;
    }
    assert_int_equal(N_PARTITIONS, n);
    wait_ms(&world, 2 * GRACE_MS);
    compare_all(&world, 0);
    compare_all(&world, 1);
    wait_ms(&world, 3 * INTERVAL_MS);
    (void)files_after_merge(&world);
    assert_no_value(&world);
    close_world(&world);
}

/* ---- Siblings ----------------------------------------------------------------------------- */

/* The table keeps siblings. @param compaction its strategy; NULL: files are merged only on request */
static void keep_siblings(struct world *world, struct rf_plugin_use *compaction)
{
    static struct rf_plugin_use plugin; /* no storage operation of these tests asks it */
    struct rf_table_policy      policy = {.id = TEST_TABLE,
                                          .tombstone_grace_ms = GRACE_MS,
                                          .conflict = &plugin,
                                          .compaction = compaction};
    assert_rc_ok(rf_db_add_table(world->db, &policy));
}

static void open_siblings(struct world *world)
{
    open_world(world);
    keep_siblings(world, NULL);
}

/* A set with one write of a store: a value, or a delete. */
static struct rf_row set_of(uint64_t store, uint64_t hlc, bool is_delete)
{
    struct rf_row       row = {.key = rf_slice_str("k0")}, after;
    struct rf_set_write write = {
        .dot = {hlc, store}, .is_delete = is_delete, .value = rf_slice_str(is_delete ? "" : "v")};
    assert_rc_ok(rf_set_write(&row, &write, &after));
    return after;
}

/* The set after the store of its only value has deleted that value. */
static struct rf_row delete_of(const struct rf_row *value)
{
    struct rf_row deleted;
    struct rf_buf context = {0};
    rf_set_context(value, &context);
    struct rf_set_write write = {.dot = {value->version.hlc + 1, value->version.writer},
                                 .is_delete = true,
                                 .context = rf_buf_slice(&context)};
    assert_rc_ok(rf_set_write(value, &write, &deleted));
    rf_buf_fini(&context);
    return deleted;
}

static void apply_set(struct world *world, struct rf_row *row, enum rf_apply_mode mode)
{
    struct rf_store_done done;
    struct rf_store_op   op = {
        .kind = RF_STORE_APPLY, .as.apply.mode = mode, .token = key_token(0), .as.apply.row = *row};
    assert_true(run(world, &op, &done));
    *row = (struct rf_row){0};
}

static uint64_t mark_of_key(struct world *world, uint32_t key)
{
    uint64_t ticket;
    uint64_t marks[N_RANGES];
    assert_true(begin(world, 0, partition_of(key), 0, &ticket, marks));
    return marks[range_of(key)];
}

/* A strong read joins {v20} of B with {v5} of C, and repairs A, which has v20 in a file. B has v20, too, and would never get v5 if
 * A's mark with B stayed above it. */
static void test_repair_brings_an_old_sibling(void **state)
{
    struct world  world;
    struct rf_row both;
    uint64_t      old = rf_hlc_make(999999, 5), new = rf_hlc_make(1000010, 20);
    (void)state;
    open_siblings(&world);
    struct rf_row a = set_of(1, new, false), c = set_of(2, old, false);
    assert_rc_ok(rf_row_join(&a, &c, &both));
    rf_blob_drop(c.blob);
    compare_all(&world, 0);
    assert_true(mark_of_key(&world, 0) > old);
    apply_set(&world, &a, RF_APPLY_MERGE);
    assert_true(mark_of_key(&world, 0) > old);
    rf_store_request_flush(world.store);
    assert_int_equal(0, run_store_jobs(world.store, world.now_ms));
    apply_set(&world, &both, RF_APPLY_REPAIR);
    assert_true(mark_of_key(&world, 0) == old - 1);
    close_world(&world);
}

/* The history of a deleted key with siblings leaves the files, too, but only when hints that were made before the owners agreed are
 * over. */
static void test_deleted_siblings_go(void **state)
{
    struct world world;
    (void)state;
    open_siblings(&world);
    struct rf_row deleted = set_of(1, rf_hlc_make(world.now_ms, 1), true);
    apply_set(&world, &deleted, RF_APPLY_MERGE);
    rf_store_request_flush(world.store);
    wait_ms(&world, 2 * GRACE_MS);
    compare_all(&world, 0);
    compare_all(&world, 1);
    wait_ms(&world, 3 * INTERVAL_MS);
    assert_int_equal(1, files_after_merge(&world));
    wait_ms(&world, 3 * HINTS_MS);
    assert_int_equal(0, files_after_merge(&world));
    close_world(&world);
}

/* A value reaches A late, when the file already has the delete that replaced it, and stays in memory for long. The delete must stay,
 * too, or the value would return. */
static void test_old_sibling_in_memory(void **state)
{
    struct world world;
    (void)state;
    open_siblings(&world);
    struct rf_row value = set_of(1, rf_hlc_make(world.now_ms, 1), false);
    struct rf_row deleted = delete_of(&value);
    apply_set(&world, &deleted, RF_APPLY_MERGE);
    rf_store_request_flush(world.store);
    assert_int_equal(0, run_store_jobs(world.store, world.now_ms));
    apply_set(&world, &value, RF_APPLY_MERGE);
    wait_ms(&world, 2 * GRACE_MS);
    compare_all(&world, 0);
    compare_all(&world, 1);
    for (uint32_t i = 0; i < 3; i++) {
        wait_ms(&world, 3 * HINTS_MS);
        assert_int_equal(1, files_after_merge(&world));
    }
    rf_store_request_flush(world.store);
    wait_ms(&world, 3 * HINTS_MS);
    assert_int_equal(0, files_after_merge(&world));
    struct rf_store_done done = read_key(world.store, TEST_TABLE, rf_slice_str("k0"));
    assert_int_equal(RF_STORE_ABSENT, done.status);
    close_world(&world);
}

/* One file has a delete. Another one has the deleted value beside a newer sibling, so its versions show nothing older. The first file
 * must stay also when the node has started without the table's conflict plugin. */
static void test_old_sibling_without_the_plugin(void **state)
{
    const struct rf_table_policy policy = {
        .id = TEST_TABLE, .tombstone_grace_ms = GRACE_MS, .lacks_conflict = true};
    struct world  world;
    struct rf_row both;
    struct rf_set set;
    (void)state;
    open_siblings(&world);
    struct rf_row value = set_of(1, rf_hlc_make(world.now_ms - 9, 1), false);
    struct rf_row deleted = delete_of(&value),
                  newer = set_of(2, rf_hlc_make(world.now_ms, 2), false);
    assert_rc_ok(rf_row_join(&value, &newer, &both));
    rf_blob_drop(value.blob);
    rf_blob_drop(newer.blob);
    apply_set(&world, &deleted, RF_APPLY_MERGE);
    rf_store_request_flush(world.store);
    assert_int_equal(0, run_store_jobs(world.store, world.now_ms));
    apply_set(&world, &both, RF_APPLY_MERGE);
    rf_store_request_flush(world.store);
    wait_ms(&world, 2 * GRACE_MS);
    compare_all(&world, 0);
    compare_all(&world, 1);
    assert_rc_ok(rf_db_add_table(world.db, &policy));
    for (uint32_t i = 0; i < 3; i++) {
        wait_ms(&world, 3 * HINTS_MS + 60000);
    }
    struct rf_store_done done = read_key(world.store, TEST_TABLE, rf_slice_str("k0"));
    assert_int_equal(RF_STORE_FOUND, done.status);
    assert_rc_ok(rf_set_open(&done.as.read.row, &set));
    assert_int_equal(1, set.n_values);
    rf_blob_drop(rf_store_done_blob(&done));
    close_world(&world);
}

/* ---- Late rows in a log that outlives their delete ---------------------------------------- */

#define IDLE_TABLE (TEST_TABLE + 1)

/* Lets the segments so far go, then writes a row to another table that keeps all later ones. */
static void pin_log_from_here(struct world *world)
{
    static const uint64_t  tables[2] = {TEST_TABLE, IDLE_TABLE};
    struct rf_table_policy idle = {.id = IDLE_TABLE};
    world->config.tables = tables;
    world->config.n_tables = 2;
    assert_rc_ok(rf_db_add_table(world->db, &idle));
    for (uint32_t i = 0; i <= 400; i++) {
        struct rf_row row =
            row_of("filler", 1 + i,
                   "0123456789012345678901234567890123456789012345678901234567890123456789");
        assert_int_equal(RF_STORE_STORED,
                         apply_row(world->store, IDLE_TABLE, &row, RF_APPLY_MERGE));
        if (i % 50 == 49) {
            flush_all_but(world, 0);
        }
    }
}

static void crash_and_start(struct world *world)
{
    rf_db_close(world->db);
    rf_disk_crash(world->disk);
    start(world);
}

static void purge_then_crash(struct world *world)
{
    wait_ms(world, 2 * GRACE_MS);
    compare_all(world, 0);
    compare_all(world, 1);
    for (uint32_t i = 0; i < 3; i++) {
        wait_ms(world, 3 * HINTS_MS);
        (void)files_after_merge(world);
    }
    assert_int_equal(0, files_after_merge(world));
    crash_and_start(world);
    assert_no_value(world);
}

/* The disk did not give the deletes, so older values were logged unchecked. They are flushed, or a crash comes first. */
static void test_late_value_in_the_log(void **state)
{
    (void)state;
    for (int crashes_first = 0; crashes_first < 2; crashes_first++) {
        struct world world;
        open_world(&world);
        uint64_t old = rf_hlc_make(world.now_ms - 1, 1);
        write_file(&world, 0, 0);
        pin_log_from_here(&world);
        spoil_files(&world);
        for (uint32_t key = 0; key < N_KEYS; key++) {
            (void)store_row(&world, key, (struct item){old, UINT64_MAX});
        }
        rf_disk_mend(world.disk);
        if (crashes_first) {
            wait_ms(&world, INTERVAL_MS);
            crash_and_start(&world);
        }
        flush_all_but(&world, IDLE_TABLE);
        purge_then_crash(&world);
        close_world(&world);
    }
}

/* A start with little memory flushes such values while newer rows of that log stay in memory. No manifest can count them as flushed
 * then, so the next start replays them, and merges must keep their deletes. */
static void test_late_value_flushed_by_a_start(void **state)
{
    struct world world;
    char         key[16], value[2000] = {0};
    (void)state;
    open_world(&world);
    uint64_t old = rf_hlc_make(world.now_ms - 1, 1);
    write_file(&world, 0, 0);
    pin_log_from_here(&world);
    spoil_files(&world);
    for (uint32_t i = 0; i < N_KEYS; i++) {
        assert_true(store_row(&world, i, (struct item){old, UINT64_MAX}));
    }
    rf_disk_mend(world.disk);
    wait_ms(&world, 2 * GRACE_MS);
    memset(value, 'v', sizeof(value) - 1);
    for (uint16_t i = 0; i < 200; i++) { /* in order: memory has nothing older than the files */
        snprintf(key, sizeof(key), "new%u", i);
        assert_int_equal(RF_STORE_STORED,
                         put(world.store, key, rf_hlc_make(world.now_ms, i), value));
    }
    world.config.memtable_total_max = 500000;
    crash_and_start(&world);
    const struct rf_part *part = rf_tables_find(&world.store->tables, TEST_TABLE)->parts;
    assert_true(part->flushed_early && part->active_pins);
    compare_all(&world, 0);
    compare_all(&world, 1);
    wait_ms(&world, 9 * HINTS_MS);
    (void)files_after_merge(&world);
    crash_and_start(&world);
    assert_no_value(&world);
    close_world(&world);
}

/* A sibling is logged without a look at the files, so no fault is needed. */
static void test_late_sibling_in_the_log(void **state)
{
    struct world world;
    (void)state;
    open_siblings(&world);
    struct rf_row value = set_of(1, rf_hlc_make(world.now_ms, 1), false);
    struct rf_row deleted = delete_of(&value);
    apply_set(&world, &deleted, RF_APPLY_MERGE);
    pin_log_from_here(&world);
    apply_set(&world, &value, RF_APPLY_MERGE);
    flush_all_but(&world, IDLE_TABLE);
    purge_then_crash(&world);
    close_world(&world);
}

/* Rewrites the newest file alone, once. */
static int32_t pick_newest(const struct rf_compaction_in *in, struct rf_compaction_out *out)
{
    out->n_inputs = in->n_runs >= 2 && rf_run(in, 0)->busy == 0 && rf_run(in, 0)->level == 0;
    out->inputs[0] = 0;
    out->output_level = 1;
    return RF_OK;
}

/* S114: a value is in an old file, and its delete, which all owners have had for long, in a newer one. A merge without the old file
 * must keep the delete, or the value would return. A merge of both files leaves nothing. */
static void test_old_sibling_in_another_file(void **state)
{
    static const struct rf_compaction_ops ops = {.pick = pick_newest};
    static struct rf_plugin_use           newest = {.ops = &ops};
    struct world                          world;
    struct rf_row                         rows[2];
    (void)state;
    open_siblings(&world);
    rows[0] = set_of(1, rf_hlc_make(world.now_ms, 1), false);
    rows[1] = delete_of(&rows[0]);
    for (uint32_t i = 0; i < 2; i++) {
        apply_set(&world, &rows[i], RF_APPLY_MERGE);
        rf_store_request_flush(world.store);
        assert_int_equal(0, run_store_jobs(world.store, world.now_ms));
    }
    wait_ms(&world, 2 * GRACE_MS);
    compare_all(&world, 0);
    compare_all(&world, 1);
    wait_ms(&world, 6 * HINTS_MS);
    assert_int_equal(0, rf_store_stats(world.store).compactions);
    keep_siblings(&world, &newest);
    wait_ms(&world, 2 * LOOK_MS);
    assert_int_equal(1, rf_store_stats(world.store).compactions);
    struct rf_store_done done = read_key(world.store, TEST_TABLE, rf_slice_str("k0"));
    assert_int_equal(RF_STORE_FOUND, done.status);
    assert_int_equal(RF_ROW_SET | RF_ROW_TOMBSTONE, done.as.read.row.flags);
    rf_blob_drop(rf_store_done_blob(&done));
    assert_int_equal(0, files_after_merge(&world));
    close_world(&world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_all_dead_rows_go),
                                       cmocka_unit_test(test_grace_period),
                                       cmocka_unit_test(test_losses_keep_deletes),
                                       cmocka_unit_test(test_the_same_ranges_are_saved_once),
                                       cmocka_unit_test(test_old_log_brings_nothing_back),
                                       cmocka_unit_test(test_old_value_in_memory),
                                       cmocka_unit_test(test_repair_brings_an_old_sibling),
                                       cmocka_unit_test(test_deleted_siblings_go),
                                       cmocka_unit_test(test_old_sibling_in_memory),
                                       cmocka_unit_test(test_old_sibling_without_the_plugin),
                                       cmocka_unit_test(test_old_sibling_in_another_file),
                                       cmocka_unit_test(test_late_value_in_the_log),
                                       cmocka_unit_test(test_late_value_flushed_by_a_start),
                                       cmocka_unit_test(test_late_sibling_in_the_log),
                                       cmocka_unit_test(test_crashes)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
