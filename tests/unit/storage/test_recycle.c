/* Log segments written over the files of earlier ones (D15, S31, S55). A power failure of the simulated disk
 * leaves any mixture of old and new sectors, and of old and new names. */
#include "store_util.h"

#include "base/log.h"
#include "base/rng.h"
#include "sim/disk.h"

#define KEYS 40u
#define SEEDS 150u

struct fixture {
    struct store_fixture base;
    struct rf_disk      *disk;
    struct rf_rng        rng;
    uint64_t             acked[KEYS], sent[KEYS]; /* versions */
    uint64_t             recycled;
};

static struct rf_store *store_of(struct fixture *fixture)
{
    return rf_db_store(fixture->base.db, 0);
}

static void open_node(struct fixture *fixture, uint64_t seed)
{
    *fixture = (struct fixture){.disk = rf_disk_new(seed), .rng = {.state = seed}};
    rf_log_setup((enum rf_log_level)(RF_LOG_ERROR + 1), NULL);
    fixture->base.config = small_config(rf_disk_fs(fixture->disk), "/node");
    fixture->base.config.n_partitions = 2;
    fixture->base.config.wal_allocate = seed % 2 == 0 ? 0 : 2048;
    fixture->base.config.secret = seed;
    open_db(&fixture->base);
}

static void close_node(struct fixture *fixture)
{
    fixture->recycled += rf_store_stats(store_of(fixture)).wal_recycled;
    rf_db_close(fixture->base.db);
}

/* Writes one row. Returns whether it was acknowledged. A stopped disk acknowledges nothing. */
static bool write_one(struct fixture *fixture)
{
    char                 key[16], value[256];
    struct rf_store_done done = {0};
    unsigned             at = (unsigned)rf_rng_below(&fixture->rng, KEYS);
    uint64_t             version = ++fixture->sent[at];
    snprintf(key, sizeof(key), "key%u", at);
    snprintf(value, sizeof(value), "%0*llu", 1 + (int)rf_rng_below(&fixture->rng, 200),
             (unsigned long long)version);
    struct rf_row row = row_of(key, version, value);
    if (start_apply(store_of(fixture), TEST_TABLE, &row, RF_APPLY_MERGE, &done).rc == RF_PENDING) {
        done = finish_one(store_of(fixture));
    }
    if (done.status == RF_STORE_STORED) {
        fixture->acked[at] = version;
    }
    return done.status == RF_STORE_STORED;
}

/* Flushes sometimes, so that segments become free. */
static void run_jobs(struct fixture *fixture)
{
    struct rf_job *job = NULL;
    bool           fine = true;
    rf_store_request_flush(store_of(fixture));
    while (fine && (job = rf_store_job_begin(store_of(fixture))) != NULL) {
        while (!rf_job_step(job)) {
        }
        fine = rf_ok(rf_store_job_end(store_of(fixture), job));
    }
}

static void check_all(struct fixture *fixture)
{
    char key[16];
    for (unsigned i = 0; i < KEYS; i++) {
        snprintf(key, sizeof(key), "key%u", i);
        struct rf_store_done done = read_key(store_of(fixture), TEST_TABLE, rf_slice_str(key));
        assert_true(done.status != RF_STORE_CANNOT_SAY);
        uint64_t found = done.status == RF_STORE_FOUND ? done.as.read.row.version.hlc : 0;
        assert_true(found >= fixture->acked[i] && found <= fixture->sent[i]);
        fixture->acked[i] = found;
        rf_blob_drop(rf_store_done_blob(&done));
    }
}

static void write_many(struct fixture *fixture, unsigned n)
{
    for (unsigned i = 0; i < n && !rf_store_read_only(store_of(fixture)); i++) {
        (void)write_one(fixture);
        if (i % 60 == 59) {
            run_jobs(fixture);
        }
    }
}

struct seen {
    unsigned spares;
};

static void see(void *argument, const char *name)
{
    struct seen *seen = argument;
    seen->spares += strstr(name, ".spare") != NULL;
}

static unsigned spares_of(struct fixture *fixture)
{
    struct seen  seen = {0};
    struct rf_fs fs = fixture->base.config.fs;
    assert_rc_ok(fs.ops->list(fs.context, "/node/wal", see, &seen));
    return seen.spares;
}

/* Whenever the power fails, and whatever old groups the files contain, no acknowledged write is missing and
 * no old one returns. Method: each seed writes until the disk stops at a random call, three times. Then the
 * log ends in order. */
static void power_cuts(void **state)
{
    (void)state;
    uint64_t recycled = 0;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct fixture fixture;
        open_node(&fixture, seed);
        for (unsigned round = 0; round < 3; round++) {
            rf_disk_stop_after(fixture.disk, 1000 + rf_rng_below(&fixture.rng, 4000));
            write_many(&fixture, 1500);
            close_node(&fixture);
            rf_disk_crash(fixture.disk);
            open_db(&fixture.base);
            assert_int_equal(0, spares_of(&fixture));
            assert_int_equal(0, rf_db_recovery(fixture.base.db).damaged_segments);
            check_all(&fixture);
        }
        recycled += fixture.recycled;
        close_node(&fixture);
        rf_disk_free(fixture.disk);
    }
    assert_true(recycled > 5 * SEEDS);
}

/* After an orderly end in a reused file, the next start finds the end, reports no torn tail, and deletes the
 * spare files. */
static void orderly_end(void **state)
{
    (void)state;
    struct fixture fixture;
    open_node(&fixture, 7);
    write_many(&fixture, 1000);
    assert_true(rf_store_stats(store_of(&fixture)).wal_recycled > 5);
    run_jobs(&fixture);
    assert_true(spares_of(&fixture) >= 1 && spares_of(&fixture) <= 2);
    /* An idle log deletes its spare files. */
    rf_store_set_log_time(store_of(&fixture), 1000000);
    assert_true(write_one(&fixture));
    rf_store_set_log_time(store_of(&fixture), 2000000);
    assert_true(rf_store_log_begin(store_of(&fixture)));
    run_jobs(&fixture); /* the owner checks for work while the mark is being written */
    rf_store_log_run(store_of(&fixture));
    rf_store_log_end(store_of(&fixture));
    run_jobs(&fixture);
    assert_int_equal(0, spares_of(&fixture));
    uint64_t recycled = rf_store_stats(store_of(&fixture)).wal_recycled;
    write_many(&fixture, 400);
    assert_true(rf_store_stats(store_of(&fixture)).wal_recycled > recycled);
    (void)write_one(&fixture);
    rf_store_log_close(store_of(&fixture));
    close_node(&fixture);
    open_db(&fixture.base);
    struct rf_recovery found = rf_db_recovery(fixture.base.db);
    assert_int_equal(0, found.unclean_logs + found.torn_tails + found.damaged_segments);
    assert_int_equal(0, spares_of(&fixture));
    check_all(&fixture);
    close_node(&fixture);
    rf_disk_free(fixture.disk);
}

/* S31: after a kill no torn tail is reported, although old groups lie behind the last one. A group that is
 * really torn is reported. */
static void old_groups_are_not_torn(void **state)
{
    (void)state;
    unsigned recycled = 0;
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct fixture fixture;
        open_node(&fixture, seed);
        write_many(&fixture, 1000 + (unsigned)seed);
        recycled += rf_store_stats(store_of(&fixture)).wal_recycled > 5;
        close_node(&fixture);
        rf_disk_kill(fixture.disk);
        open_db(&fixture.base);
        struct rf_recovery found = rf_db_recovery(fixture.base.db);
        assert_int_equal(1, found.unclean_logs);
        assert_int_equal(0, found.torn_tails + found.damaged_segments);
        check_all(&fixture);
        close_node(&fixture);
        rf_disk_free(fixture.disk);
    }
    assert_int_equal(20, recycled);
}

/* Fails when spare files are opened or renamed. */
struct broken_spares {
    struct rf_fs     inner;
    struct rf_fs_ops ops;
    bool             rename;
    unsigned         failed;
};

static struct broken_spares broken;

static struct rf_result open_no_spare(void *context, const char *path, unsigned flags,
                                      struct rf_file *ret_file)
{
    if (!broken.rename && strstr(path, ".spare") != NULL) {
        broken.failed++;
        return rf_result(RF_IO_ERROR);
    }
    return broken.inner.ops->open(context, path, flags, ret_file);
}

static struct rf_result rename_no_spare(void *context, const char *from, const char *to)
{
    if (broken.rename && strstr(from, ".spare") != NULL) {
        broken.failed++;
        return rf_result(RF_IO_ERROR);
    }
    return broken.inner.ops->rename(context, from, to);
}

/* S36: when a spare file cannot be used, the log takes a new file and continues to acknowledge. */
static void broken_spares_do_not_matter(void **state)
{
    (void)state;
    for (unsigned i = 0; i < 2; i++) {
        struct fixture fixture;
        open_node(&fixture, 7);
        rf_db_close(fixture.base.db);
        broken = (struct broken_spares){.inner = rf_disk_fs(fixture.disk), .rename = i == 1};
        broken.ops = *broken.inner.ops;
        broken.ops.open = open_no_spare;
        broken.ops.rename = rename_no_spare;
        fixture.base.config.fs = (struct rf_fs){&broken.ops, broken.inner.context};
        open_db(&fixture.base);
        write_many(&fixture, 1000);
        assert_true(broken.failed != 0);
        assert_false(rf_store_read_only(store_of(&fixture)));
        assert_int_equal(0, rf_store_stats(store_of(&fixture)).wal_recycled);
        close_node(&fixture);
        rf_disk_crash(fixture.disk);
        open_db(&fixture.base);
        check_all(&fixture);
        close_node(&fixture);
        rf_disk_free(fixture.disk);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(power_cuts),
        cmocka_unit_test(orderly_end),
        cmocka_unit_test(old_groups_are_not_torn),
        cmocka_unit_test(broken_spares_do_not_matter),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
