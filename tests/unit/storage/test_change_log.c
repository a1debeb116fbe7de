/* The change log on a simulated disk whose power fails between any two calls, also during a start. */
#include "store_util.h"

#include "base/log.h"
#include "base/rng.h"
#include "sim/disk.h"
#include "storage/wal/change_reader.h"

#define SEEDS 60u
#define ROUNDS 4u
#define ROUND_WRITES 300u
#define WRITES (ROUNDS * ROUND_WRITES)
#define SMALL_BYTES 12000u /* about three segments */

/* Write number i has the key i and the version i + 1, which is also the time of the write. */
struct fixture {
    struct store_fixture      base;
    struct rf_disk           *disk;
    struct rf_rng             rng;
    uint64_t                  max_bytes;
    struct rf_change_log     *log;
    struct rf_change_position position;
    unsigned                  n_sent;
    bool                      is_owed[WRITES], was_given[WRITES];
    bool                      has_gap;           /* since the last check */
    uint64_t                  complete_since_ms; /* likewise */
};

struct totals {
    unsigned gaps, rounds_with_links;
};

static struct rf_store *store_of(struct fixture *fixture)
{
    return rf_db_store(fixture->base.db, 0);
}

static uint64_t now_ms;

static uint64_t wall_ms(void)
{
    return now_ms;
}

static void open_log(struct fixture *fixture)
{
    const struct rf_log_run *run = rf_db_log_run(fixture->base.db);
    fixture->log = rf_change_log_open(&(struct rf_change_log_config){
        .fs = fixture->base.config.fs,
        .data_dir = fixture->base.config.dir,
        .max_bytes = fixture->max_bytes,
        .secret = run->secret,
        .first_segment = run->first_segment,
        .run_id = rf_rng_next(&fixture->rng) | 1,
        .wall_ms = wall_ms,
    });
    assert_non_null(fixture->log);
    rf_db_set_change_log(fixture->base.db, fixture->log);
}

static void cut_power(struct fixture *fixture)
{
    rf_disk_stop_after(fixture->disk, 1);
    rf_db_close(fixture->base.db);
    rf_change_log_close(fixture->log);
    rf_disk_crash(fixture->disk);
}

static void write_one(struct fixture *fixture)
{
    char                 key[16], value[128];
    struct rf_store_done done = {0};
    unsigned             number = fixture->n_sent++;
    now_ms = number + 1;
    snprintf(key, sizeof(key), "%u", number);
    snprintf(value, sizeof(value), "%0*u", 1 + (int)rf_rng_below(&fixture->rng, 120), number);
    struct rf_row row = row_of(key, number + 1, value);
    if (start_apply(store_of(fixture), TEST_TABLE, &row, RF_APPLY_MERGE, &done).rc == RF_PENDING) {
        done = finish_one(store_of(fixture));
    }
    fixture->is_owed[number] = done.status == RF_STORE_STORED;
}

/* Flushes, so that segments are retired. */
static void run_jobs(struct fixture *fixture)
{
    struct rf_job *job = NULL;
    bool           is_fine = true;
    rf_store_request_flush(store_of(fixture));
    while (is_fine && (job = rf_store_job_begin(store_of(fixture))) != NULL) {
        while (!rf_job_step(job)) {
        }
        is_fine = rf_ok(rf_store_job_end(store_of(fixture), job));
    }
}

static bool take_record(void *argument, const struct rf_wal_record *record)
{
    struct fixture *fixture = argument;
    if (record->table == TEST_TABLE) {
        assert_in_range(record->row.version.hlc, 1, fixture->n_sent);
        fixture->was_given[record->row.version.hlc - 1] = true;
    }
    return true;
}

/* Returns whether the page has reached the end. A read that fails leaves the position as it was. */
static bool read_page(struct fixture *fixture, uint64_t max_bytes)
{
    struct rf_change_read read = {.position = fixture->position,
                                  .max_bytes = max_bytes,
                                  .each = take_record,
                                  .argument = fixture};
    if (!rf_ok(rf_change_log_read(fixture->log, &read)) || rf_disk_stopped(fixture->disk)) {
        return false;
    }
    fixture->position = read.position;
    fixture->has_gap = fixture->has_gap || read.gap;
    assert_true(read.gap == (read.complete_since_ms != 0));
    if (read.complete_since_ms > fixture->complete_since_ms) {
        fixture->complete_since_ms = read.complete_since_ms;
    }
    return read.at_end;
}

/* Half of the rounds end while segments are retired, which takes few of all calls. */
static void write_until_the_disk_stops(struct fixture *fixture)
{
    unsigned last = (unsigned)rf_rng_below(&fixture->rng, ROUND_WRITES);
    for (unsigned i = 0; i < ROUND_WRITES && !rf_disk_stopped(fixture->disk); i++) {
        if (i == last) {
            rf_disk_stop_after(fixture->disk, 1 + rf_rng_below(&fixture->rng, 60));
        }
        if (i % 100 == 99 || (i == last && i % 2 == 0)) {
            run_jobs(fixture);
        }
        write_one(fixture);
        if (rf_rng_below(&fixture->rng, 400) == 0) {
            (void)read_page(fixture, 1);
        }
    }
}

/* What the reader has got is in the store, and it has got what was acknowledged, unless it was told of a gap that ends later. */
static void check_reader(struct fixture *fixture, struct totals *totals)
{
    char key[16];
    for (unsigned pages = 0; !read_page(fixture, 8000); pages++) {
        assert_true(pages < WRITES);
    }
    for (unsigned i = 0; i < fixture->n_sent; i++) {
        snprintf(key, sizeof(key), "%u", i);
        assert_true(fixture->was_given[i] || !fixture->is_owed[i] ||
                    i + 1 <= fixture->complete_since_ms);
        if (fixture->was_given[i]) {
            struct rf_store_done done = read_key(store_of(fixture), TEST_TABLE, rf_slice_str(key));
            assert_int_equal(RF_STORE_FOUND, done.status);
            rf_blob_drop(rf_store_done_blob(&done));
        }
        fixture->is_owed[i] = fixture->was_given[i] = false;
    }
    totals->gaps += fixture->has_gap;
    totals->rounds_with_links += rf_change_log_stats(fixture->log).bytes != 0;
    fixture->has_gap = false;
    fixture->complete_since_ms = 0;
}

/* The reader follows it from its first start. */
static void open_node(struct fixture *fixture, uint64_t seed, uint64_t max_bytes)
{
    *fixture =
        (struct fixture){.disk = rf_disk_new(seed), .rng = {.state = seed}, .max_bytes = max_bytes};
    now_ms = 1;
    fixture->base.config = small_config(rf_disk_fs(fixture->disk), "/node");
    fixture->base.config.n_partitions = 1;
    fixture->base.config.wal_allocate = seed % 2 == 0 ? 0 : 2048;
    fixture->base.config.secret = seed;
    open_db(&fixture->base);
    open_log(fixture);
    assert_true(read_page(fixture, UINT64_MAX));
}

/* A start that ends before it opens the change log, or even before it has recovered. */
static void interrupt_recovery(struct fixture *fixture)
{
    struct rf_err error;
    fixture->base.db = NULL;
    fixture->log = NULL;
    rf_disk_stop_after(fixture->disk, 1 + rf_rng_below(&fixture->rng, 60));
    (void)rf_db_open(&fixture->base.config, &fixture->base.db, &error).rc;
    cut_power(fixture);
}

static struct totals run_seeds(uint64_t max_bytes, bool cuts_starts)
{
    struct totals totals = {0};
    rf_log_setup((enum rf_log_level)(RF_LOG_ERROR + 1), NULL);
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct fixture fixture;
        open_node(&fixture, seed, max_bytes);
        for (unsigned round = 0; round < ROUNDS; round++) {
            write_until_the_disk_stops(&fixture);
            cut_power(&fixture);
            if (cuts_starts) {
                interrupt_recovery(&fixture);
                open_db(&fixture.base);
                rf_disk_stop_after(fixture.disk, 1 + rf_rng_below(&fixture.rng, 80));
                open_log(&fixture);
                run_jobs(&fixture);
                cut_power(&fixture);
            }
            open_db(&fixture.base);
            open_log(&fixture);
            if (round == ROUNDS - 1 || rf_rng_below(&fixture.rng, 2) == 0) {
                check_reader(&fixture, &totals);
            }
        }
        cut_power(&fixture);
        rf_disk_free(fixture.disk);
    }
    assert_true(totals.rounds_with_links > SEEDS);
    return totals;
}

/* A log with room enough gives every acknowledged write, and no power cut causes a gap. */
static void power_cuts_lose_no_change(void **state)
{
    (void)state;
    assert_int_equal(0, run_seeds(UINT64_MAX, false).gaps);
}

/* A log that drops segments says so, also when the power fails as it drops one. */
static void dropped_segments_are_a_gap(void **state)
{
    (void)state;
    assert_true(run_seeds(SMALL_BYTES, false).gaps > SEEDS / 2);
}

/* An interrupted start keeps the readers' positions valid. */
static void power_cuts_during_a_start(void **state)
{
    (void)state;
    assert_int_equal(0, run_seeds(UINT64_MAX, true).gaps);
    (void)run_seeds(SMALL_BYTES, true);
}

/* In a table that does not sync its writes, a power cut takes back nothing that a reader has got. */
static void what_was_read_stays(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct fixture fixture;
        struct totals  totals = {0};
        open_node(&fixture, seed, UINT64_MAX);
        struct rf_table_policy policy = {.id = TEST_TABLE, .sync = RF_SYNC_NONE};
        assert_rc_ok(rf_store_tune(store_of(&fixture), &policy));
        for (unsigned i = 0; i < 20; i++) {
            write_one(&fixture);
        }
        assert_true(read_page(&fixture, UINT64_MAX) && fixture.was_given[19]);
        cut_power(&fixture);
        open_db(&fixture.base);
        open_log(&fixture);
        check_reader(&fixture, &totals);
        assert_int_equal(0, totals.gaps);
        cut_power(&fixture);
        rf_disk_free(fixture.disk);
    }
}

static void remove_from_log(void *argument, const char *name)
{
    const struct rf_fs *fs = argument;
    char                path[128];
    snprintf(path, sizeof(path), "/node/wal/%s", name);
    assert_rc_ok(fs->ops->unlink(fs->context, path));
}

/* The reader stands before the first segment, so no missing file shows it that the directory was emptied. */
static void a_lost_log_is_a_gap(void **state)
{
    (void)state;
    struct fixture fixture;
    struct totals  totals = {0};
    open_node(&fixture, 1, UINT64_MAX);
    write_one(&fixture);
    cut_power(&fixture);
    struct rf_fs fs = fixture.base.config.fs;
    assert_rc_ok(fs.ops->list(fs.context, "/node/wal", remove_from_log, &fs));
    open_db(&fixture.base);
    open_log(&fixture);
    check_reader(&fixture, &totals);
    assert_int_equal(1, totals.gaps);
    cut_power(&fixture);
    rf_disk_free(fixture.disk);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(power_cuts_lose_no_change), cmocka_unit_test(dropped_segments_are_a_gap),
        cmocka_unit_test(power_cuts_during_a_start), cmocka_unit_test(what_was_read_stays),
        cmocka_unit_test(a_lost_log_is_a_gap),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
