/* Recovery with several threads and bounded memory: no acknowledged write is missing (S31, S28), and the log
 * stays until its rows are in files (D15). */
#include "store_util.h"

#include "base/log.h"
#include "base/rng.h"
#include "io/fs_posix.h"
#include "io/parallel.h"

#define KEYS 3000u
#define WRITES 12000u
#define MEMORY (256u * 1024)
#define PARTITIONS 16u

struct fixture {
    struct store_fixture base;
    uint64_t             versions[KEYS]; /* acknowledged version; 0: none */
    uint64_t             rounds;         /* calls of run_all with more than one task */
};

static void run_counted(void *context, void (*work)(void *argument, uint32_t index), void *argument,
                        uint32_t n)
{
    struct fixture *fixture = context;
    fixture->rounds += n > 1;
    rf_parallel_run(NULL, work, argument, n);
}

static int make(void **state)
{
    struct fixture *fixture = calloc(1, sizeof(*fixture));
    rf_log_setup((enum rf_log_level)(RF_LOG_ERROR + 1), NULL);
    make_temp_dir(fixture->base.dir);
    fixture->base.config = small_config(rf_fs_posix(), fixture->base.dir);
    fixture->base.config.n_partitions = PARTITIONS;
    fixture->base.config.segment_max = 128 * 1024;
    *state = fixture;
    return 0;
}

static int drop(void **state)
{
    struct fixture *fixture = *state;
    free(fixture);
    return 0;
}

static void key_of(unsigned i, char key[16])
{
    snprintf(key, 16, "key%u", i);
}

static void value_of(unsigned i, uint64_t version, char value[96])
{
    snprintf(value, 96,
             "value %u of version %llu, with some more bytes behind it, so that it counts", i,
             (unsigned long long)version);
}

/* Writes groups of some hundred rows, so that the log has many segments. Some rows have older versions. */
static void write_some(struct fixture *fixture, unsigned n, uint64_t seed)
{
    struct rf_store *store = NULL;
    struct rf_rng    rng = {.state = seed};
    char             key[16], value[96];
    for (unsigned i = 0; i < n; i++) {
        unsigned             at = (unsigned)rf_rng_below(&rng, KEYS);
        uint64_t             version = 1 + rf_rng_below(&rng, 1000) + 1000 * seed;
        struct rf_store_done done;
        key_of(at, key);
        value_of(at, version, value);
        struct rf_row row = row_of(key, version, value);
        store =
            rf_db_store(fixture->base.db, rf_db_shard_of(fixture->base.db, rf_hash64(row.key, 0)));
        (void)start_apply(store, TEST_TABLE, &row, RF_APPLY_MERGE, &done).rc;
        if (version > fixture->versions[at]) {
            fixture->versions[at] = version;
        }
        for (uint32_t s = 0; i % 200 == 0 && s < fixture->base.config.n_shards; s++) {
            store = rf_db_store(fixture->base.db, s);
            if (rf_store_log_begin(store)) {
                rf_store_log_run(store);
                rf_store_log_end(store);
            }
        }
    }
    for (uint32_t s = 0; s < fixture->base.config.n_shards; s++) {
        store = rf_db_store(fixture->base.db, s);
        if (rf_store_log_begin(store)) {
            rf_store_log_run(store);
            rf_store_log_end(store);
        }
        while (rf_lsm_ops.poll(store, &(struct rf_store_done){0}, 1) != 0) {
        }
    }
}

static void check_all(struct fixture *fixture)
{
    char key[16], value[96];
    for (unsigned i = 0; i < KEYS; i++) {
        key_of(i, key);
        value_of(i, fixture->versions[i], value);
        struct rf_store *store = rf_db_store(
            fixture->base.db, rf_db_shard_of(fixture->base.db, rf_hash64(rf_slice_str(key), 0)));
        assert_value(store, key, fixture->versions[i] == 0 ? NULL : value);
    }
}

static uint64_t sum_of(struct fixture *fixture, size_t offset)
{
    uint64_t sum = 0;
    for (uint32_t s = 0; s < fixture->base.config.n_shards; s++) {
        struct rf_store_stats stats = rf_store_stats(rf_db_store(fixture->base.db, s));
        sum += *(const uint64_t *)(const void *)((const uint8_t *)&stats + offset);
    }
    return sum;
}

/* The newest acknowledged version of each key exists after recovery, whichever threads did the work and
 * whatever the number of shards. Method: random versions of random keys, and three starts with different
 * numbers of shards. */
static void threads_recover_all(void **state)
{
    struct fixture *fixture = *state;
    open_db(&fixture->base);
    write_some(fixture, WRITES, 1);
    fixture->base.config.run_all = run_counted;
    fixture->base.config.run_context = fixture;
    for (uint32_t shards = 1; shards <= 3; shards++) {
        rf_db_close(fixture->base.db);
        fixture->base.config.n_shards = shards;
        open_db(&fixture->base);
        check_all(fixture);
        write_some(fixture, 500, 10 + shards);
    }
    assert_true(fixture->rounds >= 3);
    assert_true(rf_db_recovery(fixture->base.db).records >= KEYS);
    rf_db_close(fixture->base.db);
}

static void run_jobs(struct rf_store *store)
{
    struct rf_job *job = NULL;
    while ((job = rf_store_job_begin(store)) != NULL) {
        while (!rf_job_step(job)) {
        }
        assert_rc_ok(rf_store_job_end(store, job));
    }
}

static uint64_t memory_of(struct fixture *fixture)
{
    return sum_of(fixture, offsetof(struct rf_store_stats, memtable_bytes));
}

/* A log many times larger than the memory limit is recovered within the limit. The log stays until the
 * remaining rows are in files (D15), and all rows exist before and after. Method: several limits, so that
 * with some of them recovery leaves rows in memory. */
static void memory_stays_bounded(void **state)
{
    struct fixture *fixture = *state;
    unsigned        left = 0;
    open_db(&fixture->base);
    for (uint64_t bound = MEMORY; bound < 2 * MEMORY; bound += MEMORY / 4) {
        write_some(fixture, WRITES, bound / MEMORY * 8 + bound % MEMORY * 8 / MEMORY);
        fixture->base.config.run_all = run_counted;
        fixture->base.config.run_context = fixture;
        fixture->base.config.memtable_total_max = bound;
        reopen_db(&fixture->base);
        struct rf_store *store = rf_db_store(fixture->base.db, 0);
        assert_true(memory_of(fixture) <= bound);
        assert_true(rf_store_stats(store).flushes != 0);
        check_all(fixture);
        uint64_t records = rf_db_recovery(fixture->base.db).records;
        bool     rest = memory_of(fixture) != 0;
        run_jobs(store); /* rows in memory exist only in the log, so it must not be deleted */
        reopen_db(&fixture->base);
        assert_int_equal(rest ? records : 0, rf_db_recovery(fixture->base.db).records);
        check_all(fixture);
        left += rest;
        store = rf_db_store(fixture->base.db, 0);
        rf_store_request_flush(store);
        run_jobs(store);
        reopen_db(&fixture->base);
        assert_int_equal(0, rf_db_recovery(fixture->base.db).records);
        check_all(fixture);
        fixture->base.config.memtable_total_max = 0;
        reopen_db(&fixture->base);
    }
    assert_true(left != 0);
    rf_db_close(fixture->base.db);
}

/* Memtables never exceed the limit during recovery, except by one row per thread. Method: one segment with
 * values of 100,000 bytes, twenty times the limit in total. The engine adds up its memtables after each
 * insertion, before it flushes. */
static void one_segment_stays_bounded(void **state)
{
    struct fixture *fixture = *state;
    static char     value[100001];
    uint64_t        bound = 1000000;
    char            key[16];
    fixture->base.config.segment_max = 64u << 20;
    open_db(&fixture->base);
    for (unsigned round = 1; round <= 2; round++) {
        struct rf_store *store = rf_db_store(fixture->base.db, 0);
        for (unsigned i = 0; i < 200; i++) {
            key_of(i, key);
            memset(value, (int)('a' + (i + round) % 26), sizeof(value) - 1);
            assert_int_equal(RF_STORE_STORED, put(store, key, round, value));
        }
        fixture->base.config.memtable_total_max = bound;
        fixture->base.config.run_all = round == 1 ? NULL : run_counted;
        fixture->base.config.run_context = fixture;
        reopen_db(&fixture->base);
        struct rf_recovery found = rf_db_recovery(fixture->base.db);
        unsigned           threads = round == 1 ? 1 : PARTITIONS;
        assert_int_equal(round, found.segments);
        assert_true(found.memtable_peak > bound / 2);
        assert_true(found.memtable_peak <= bound + threads * (sizeof(value) + 1000));
        for (unsigned i = 0; i < 200; i++) {
            key_of(i, key);
            memset(value, (int)('a' + (i + round) % 26), sizeof(value) - 1);
            assert_value(rf_db_store(fixture->base.db, 0), key, value);
        }
        fixture->base.config.memtable_total_max = 0;
        reopen_db(&fixture->base);
    }
    rf_db_close(fixture->base.db);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(threads_recover_all, make, drop),
        cmocka_unit_test_setup_teardown(memory_stays_bounded, make, drop),
        cmocka_unit_test_setup_teardown(one_segment_stays_bounded, make, drop),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
