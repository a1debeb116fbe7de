/* Settings that change while a store is in use: durability (D5), compression, filters and row cache (S88) of
 * a table, and the switch for merges (S131). On the simulated disk, where a power failure loses all unsynced
 * data. */
#include "store_util.h"

#include "base/log.h"
#include "sim/disk.h"
#include "storage/db_private.h"
#include "storage/job/job.h"

struct fixture {
    struct store_fixture   base;
    struct rf_disk        *disk;
    struct rf_table_policy policy;
    struct rf_plugin_use   strategy;
};

static struct rf_store *store_of(struct fixture *fixture)
{
    return rf_db_store(fixture->base.db, 0);
}

static void open_it(struct fixture *fixture)
{
    assert_rc_ok(rf_db_open(&fixture->base.config, &fixture->base.db, &fixture->base.error));
    assert_rc_ok(rf_db_add_table(fixture->base.db, &fixture->policy));
}

static void make(struct fixture *fixture, enum rf_sync_mode sync)
{
    *fixture = (struct fixture){.disk = rf_disk_new(3)};
    rf_log_setup((enum rf_log_level)(RF_LOG_ERROR + 1), NULL);
    fixture->base.config = small_config(rf_disk_fs(fixture->disk), "/node");
    fixture->base.config.n_partitions = 1;
    fixture->policy = (struct rf_table_policy){
        .id = TEST_TABLE, .bloom_bits_per_key = 10, .sync = sync, .sync_interval_ms = 10};
    open_it(fixture);
}

static void drop(struct fixture *fixture)
{
    rf_db_close(fixture->base.db);
    rf_disk_free(fixture->disk);
}

static void tune(struct fixture *fixture)
{
    assert_rc_ok(rf_store_tune(store_of(fixture), &fixture->policy));
}

static void change_sync(struct fixture *fixture, enum rf_sync_mode sync)
{
    fixture->policy.sync = sync;
    tune(fixture);
    assert_int_equal(sync, rf_store_policy(store_of(fixture), TEST_TABLE)->sync);
}

static void cut_power(struct fixture *fixture)
{
    rf_db_close(fixture->base.db);
    rf_disk_crash(fixture->disk);
    open_it(fixture);
}

static uint64_t durable(struct fixture *fixture)
{
    return rf_wal_durable_seq(store_of(fixture)->log.wal);
}

/* D5: when a table's durability changes, an operation that waits for a sync is still answered after that
 * sync, and a sync that is due for acknowledged writes stays due. Reads under the stricter mode return only
 * durable rows. */
static void acknowledgements_keep_their_promise(void **state)
{
    (void)state;
    struct fixture       fixture;
    struct rf_store_done done;
    struct rf_row        row = row_of("a", 1, "promised on disk");
    make(&fixture, RF_SYNC_GROUP);
    assert_int_equal(RF_PENDING,
                     start_apply(store_of(&fixture), TEST_TABLE, &row, RF_APPLY_MERGE, &done).rc);
    change_sync(&fixture, RF_SYNC_NONE);
    done = finish_one(store_of(&fixture));
    assert_int_equal(RF_STORE_STORED, done.status);
    assert_int_equal(1, durable(&fixture));
    cut_power(&fixture);
    assert_value(store_of(&fixture), "a", "promised on disk");

    change_sync(&fixture, RF_SYNC_INTERVAL);
    rf_store_set_log_time(store_of(&fixture), 1000);
    assert_int_equal(RF_STORE_STORED, put(store_of(&fixture), "b", 2, "within 10 ms"));
    uint64_t before = durable(&fixture);
    change_sync(&fixture, RF_SYNC_NONE);
    rf_store_set_log_time(store_of(&fixture), 11000);
    assert_true(rf_store_log_begin(store_of(&fixture)));
    rf_store_log_run(store_of(&fixture));
    rf_store_log_end(store_of(&fixture));
    assert_int_equal(before + 1, durable(&fixture));

    assert_int_equal(RF_STORE_STORED, put(store_of(&fixture), "c", 3, "nothing promised"));
    assert_int_equal(before + 1, durable(&fixture));
    assert_value(store_of(&fixture), "c", "nothing promised");
    change_sync(&fixture, RF_SYNC_GROUP);
    assert_value(store_of(&fixture), "c", "nothing promised");
    assert_int_equal(before + 2, durable(&fixture)); /* the read has waited for the sync */
    cut_power(&fixture);
    assert_value(store_of(&fixture), "b", "within 10 ms");
    assert_value(store_of(&fixture), "c", "nothing promised");
    drop(&fixture);
}

/* D5: a log mark that begins a new segment syncs the full one. An operation that waits for this sync needs no further group. */
static void a_mark_ends_the_wait_for_a_sync(void **state)
{
    (void)state;
    struct fixture       fixture;
    struct rf_store_done done;
    char                 value[5000] = "";
    memset(value, 'x', sizeof(value) - 1);
    struct rf_row row = row_of("a", 1, value);
    make(&fixture, RF_SYNC_NONE);
    struct rf_store *store = store_of(&fixture);
    rf_store_set_log_time(store, 1000);
    assert_int_equal(RF_STORE_STORED, put(store, "a", 1, value)); /* fills the segment */
    rf_store_set_log_time(store, 5000000);
    assert_true(rf_store_log_begin(store));
    change_sync(&fixture, RF_SYNC_GROUP);
    assert_int_equal(RF_PENDING, start_apply(store, TEST_TABLE, &row, RF_APPLY_MERGE, &done).rc);
    rf_store_log_run(store);
    rf_store_log_end(store);
    assert_false(rf_store_log_begin(store));
    assert_int_equal(1, rf_lsm_ops.poll(store, &done, 1));
    assert_int_equal(RF_STORE_STORED, done.status);
    rf_blob_drop(rf_store_done_blob(&done));
    drop(&fixture);
}

/* Returns the calls of the disk that a put causes. */
static uint64_t calls_of_put(struct fixture *fixture, uint64_t hlc, const char *value)
{
    uint64_t before = rf_disk_calls(fixture->disk);
    assert_int_equal(RF_STORE_STORED, put(store_of(fixture), "a", hlc, value));
    return rf_disk_calls(fixture->disk) - before;
}

/* The log writes zeros ahead of small groups that are synced, once in 64 KiB. Other groups cause none. */
static void zeros_precede_small_synced_groups(void **state)
{
    (void)state;
    struct fixture fixture;
    static char    large[70000];
    uint64_t       hlc = 1;
    memset(large, 'x', sizeof(large) - 1);
    make(&fixture, RF_SYNC_GROUP);
    fixture.base.config.segment_max = fixture.base.config.wal_allocate = 1 << 20;
    cut_power(&fixture);
    (void)calls_of_put(&fixture, hlc++, "opens the segment");
    assert_int_equal(2, calls_of_put(&fixture, hlc++, "a write and a sync"));
    assert_int_equal(2, calls_of_put(&fixture, hlc++, large));
    change_sync(&fixture, RF_SYNC_NONE);
    assert_int_equal(1, calls_of_put(&fixture, hlc++, "only a write"));
    change_sync(&fixture, RF_SYNC_GROUP);
    assert_int_equal(3, calls_of_put(&fixture, hlc++, "with zeros"));
    assert_int_equal(2, calls_of_put(&fixture, hlc++, "over the zeros"));
    cut_power(&fixture);
    assert_value(store_of(&fixture), "a", "over the zeros");
    drop(&fixture);
}

static uint64_t flush_some(struct fixture *fixture, uint64_t hlc)
{
    char value[900], key[16];
    memset(value, 'x', sizeof(value));
    value[sizeof(value) - 1] = 0;
    for (unsigned i = 0; i < 20; i++) {
        snprintf(key, sizeof(key), "key%u", i);
        assert_int_equal(RF_STORE_STORED, put(store_of(fixture), key, hlc + i, value));
    }
    uint64_t before = rf_store_stats(store_of(fixture)).file_bytes;
    rf_store_request_flush(store_of(fixture));
    assert_int_equal(0, run_store_jobs(store_of(fixture), 1));
    return rf_store_stats(store_of(fixture)).file_bytes - before;
}

/* New files have the table's current compression and filters. */
static void files_follow(void **state)
{
    (void)state;
    struct fixture fixture;
    make(&fixture, RF_SYNC_GROUP);
    uint64_t plain = flush_some(&fixture, 100);
    fixture.policy.codec = RF_SST_LZ4;
    fixture.policy.bloom_bits_per_key = 0;
    tune(&fixture);
    uint64_t              packed = flush_some(&fixture, 200);
    const struct rf_part *part = rf_tables_find(&store_of(&fixture)->tables, TEST_TABLE)->parts;
    assert_true(packed * 5 < plain);
    assert_int_equal(2, part->n_files);
    assert_int_equal(0, rf_sst_info(part->files[0]->sst)->bloom_size);
    assert_true(rf_sst_info(part->files[1]->sst)->bloom_size != 0);
    drop(&fixture);
}

/* A row cache is added, resized and removed while the table is in use. Its counters continue. */
static void cache_follows(void **state)
{
    (void)state;
    struct fixture fixture;
    make(&fixture, RF_SYNC_GROUP);
    assert_int_equal(RF_STORE_STORED, put(store_of(&fixture), "a", 1, "v"));
    for (uint64_t size = 0; size <= 4; size++) {
        fixture.policy.row_cache_bytes = size % 4 * 100000; /* none, three sizes, none */
        tune(&fixture);
        tune(&fixture); /* no change: the cache is kept */
        uint64_t hits = rf_store_stats(store_of(&fixture)).cache_hits;
        for (unsigned i = 0; i < 4; i++) {
            assert_value(store_of(&fixture), "a", "v");
        }
        struct rf_store_stats stats = rf_store_stats(store_of(&fixture));
        assert_int_equal(hits + (size % 4 == 0 ? 0 : 3), stats.cache_hits);
        assert_int_equal(size % 4 == 0 ? 0 : 1, stats.cache_rows);
        assert_int_equal(size % 4 == 0, stats.cache_bytes == 0);
    }
    drop(&fixture);
}

/* ---- Merges ------------------------------------------------------------------------------- */

static int32_t pick_all_of_two(const struct rf_compaction_in *in, struct rf_compaction_out *out)
{
    for (uint32_t i = 0; in->n_runs >= 2 && i < in->n_runs; i++) {
        out->inputs[out->n_inputs++] = i;
    }
    out->pressure = in->n_runs * 1000;
    return RF_OK;
}

/* Makes a store whose strategy would merge any two files. */
static struct rf_store *make_with_merges_off(struct fixture *fixture)
{
    static const struct rf_compaction_ops ops = {.pick = pick_all_of_two};
    make(fixture, RF_SYNC_GROUP);
    fixture->strategy = (struct rf_plugin_use){.ops = &ops};
    fixture->policy.compaction = &fixture->strategy;
    assert_rc_ok(rf_db_add_table(fixture->base.db, &fixture->policy));
    rf_store_set_compaction(store_of(fixture), false);
    return store_of(fixture);
}

/* S131: when merges are switched off, none begins by itself, and writers are not slowed down for them. A
 * requested merge still runs, unless it is cancelled. After merges are switched on, the delayed ones run. */
static void merges_can_be_off(void **state)
{
    (void)state;
    struct fixture   fixture;
    struct rf_store *store = make_with_merges_off(&fixture);
    for (uint64_t i = 1; i <= 3; i++) {
        (void)flush_some(&fixture, i * 100);
    }
    assert_int_equal(3, rf_store_stats(store).files);
    assert_int_equal(0, rf_store_delay_us(store));
    uint32_t n_partitions = rf_store_n_compacted(store);
    rf_store_request_compaction(store);
    assert_int_equal(n_partitions - 1, rf_store_n_compacted(store));
    rf_store_cancel_compaction(store);
    assert_int_equal(0, run_store_jobs(store, 1));
    assert_int_equal(3, rf_store_stats(store).files);
    rf_store_request_compaction(store);
    assert_true(rf_store_compaction_wanted(store));
    assert_int_equal(0, run_store_jobs(store, 1));
    assert_false(rf_store_compaction_wanted(store));
    assert_int_equal(1, rf_store_stats(store).files);
    (void)flush_some(&fixture, 500);
    assert_int_equal(2, rf_store_stats(store).files);
    rf_store_set_compaction(store, true);
    assert_true(rf_store_delay_us(store) != 0);
    assert_int_equal(0, run_store_jobs(store, 1));
    assert_int_equal(1, rf_store_stats(store).files);
    drop(&fixture);
}

/* While merges are off, a part may get more files than one merge takes. A compaction leaves one file all the same. */
static void a_compaction_takes_any_number_of_files(void **state)
{
    (void)state;
    struct fixture fixture;
    make(&fixture, RF_SYNC_GROUP);
    struct rf_store *store = store_of(&fixture);
    rf_store_set_compaction(store, false);
    for (uint64_t i = 1; i <= RF_RUNS_MAX + 5; i++) {
        assert_int_equal(RF_STORE_STORED, put(store, "a", i, "v"));
        rf_store_request_flush(store);
        assert_int_equal(0, run_store_jobs(store, 1));
    }
    assert_int_equal(RF_RUNS_MAX + 5, rf_store_stats(store).files);
    rf_store_request_compaction(store);
    assert_int_equal(0, run_store_jobs(store, 1));
    assert_int_equal(1, rf_store_stats(store).files);
    drop(&fixture);
}

static void finish_job(struct rf_store *store, struct rf_job *job)
{
    assert_non_null(job);
    for (; job != NULL; job = rf_merge_commit_begin(&store->jobs)) {
        while (!rf_job_step(job)) {
        }
        assert_rc_ok(rf_store_job_end(store, job));
    }
}

/* Under steady writes some merge always runs. An operator's compaction must end all the same. */
static void a_compaction_does_not_wait_for_other_merges(void **state)
{
    (void)state;
    struct fixture   fixture;
    struct rf_store *store = make_with_merges_off(&fixture);
    (void)flush_some(&fixture, 100);
    (void)flush_some(&fixture, 200);
    rf_store_set_compaction(store, true);
    struct rf_job *merge = rf_store_job_begin(store);
    assert_int_equal(1, store->jobs.merge.running);
    assert_false(rf_store_compaction_wanted(store));
    finish_job(store, merge);
    drop(&fixture);
}

/* D15: segments that a flush frees are deleted, also when the flush ends while the inputs of a merge are being deleted. */
static void a_flush_during_a_deletion_frees_its_segments(void **state)
{
    (void)state;
    struct fixture fixture;
    char           value[5000] = "";
    memset(value, 'x', sizeof(value) - 1);
    make(&fixture, RF_SYNC_GROUP);
    struct rf_store *store = store_of(&fixture);
    (void)flush_some(&fixture, 100);
    (void)flush_some(&fixture, 200);
    rf_store_request_compaction(store);
    finish_job(store, rf_store_job_begin(store));
    struct rf_job *deletion = rf_store_job_begin(store);
    assert_true(store->jobs.trim.running);
    for (uint64_t i = 0; i < 5; i++) {
        assert_int_equal(RF_STORE_STORED, put(store, "a", 300 + i, value));
    }
    rf_store_request_flush(store);
    finish_job(store, rf_store_job_begin(store));
    finish_job(store, deletion);
    assert_int_equal(0, run_store_jobs(store, 1));
    assert_true(rf_wal_live_bytes(store->log.wal) < 2 * sizeof(value));
    drop(&fixture);
}

/* A compaction merges all tables of one partition before it begins the next, so its progress rises from the start. */
static void compactions_go_by_partitions(void **state)
{
    (void)state;
    struct fixture fixture = {.disk = rf_disk_new(3), .policy = {.id = TEST_TABLE}};
    fixture.base.config = small_config(rf_disk_fs(fixture.disk), "/node");
    open_it(&fixture);
    fixture.policy.id = TEST_TABLE + 1;
    assert_rc_ok(rf_db_add_table(fixture.base.db, &fixture.policy));
    struct rf_store *store = store_of(&fixture);
    for (unsigned i = 1; i <= 200; i++) {
        char key[16];
        snprintf(key, sizeof(key), "key%u", i);
        struct rf_row row = row_of(key, 1, "value");
        assert_int_equal(RF_STORE_STORED,
                         apply_row(store, TEST_TABLE + i % 2, &row, RF_APPLY_REPAIR));
        if (i % 100 == 0) {
            rf_store_request_flush(store);
            assert_int_equal(0, run_store_jobs(store, 1));
        }
    }
    assert_int_equal(16, rf_store_stats(store).files);
    rf_store_request_compaction(store);
    for (uint32_t merges = 0; merges < 8;) {
        assert_int_equal(merges / 2, rf_store_n_compacted(store));
        struct rf_job *job = rf_store_job_begin(store);
        merges += job != NULL && rf_job_is_merge(job);
        finish_job(store, job);
    }
    assert_int_equal(4, rf_store_n_compacted(store));
    drop(&fixture);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(acknowledgements_keep_their_promise),
        cmocka_unit_test(a_mark_ends_the_wait_for_a_sync),
        cmocka_unit_test(zeros_precede_small_synced_groups),
        cmocka_unit_test(files_follow),
        cmocka_unit_test(cache_follows),
        cmocka_unit_test(merges_can_be_off),
        cmocka_unit_test(a_compaction_does_not_wait_for_other_merges),
        cmocka_unit_test(a_flush_during_a_deletion_frees_its_segments),
        cmocka_unit_test(a_compaction_takes_any_number_of_files),
        cmocka_unit_test(compactions_go_by_partitions),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
