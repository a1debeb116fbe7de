/* How the core carries out merges: side by side in different partitions, split into files, limited by disk
 * space, written back in steps, and with slower writers when merges are behind (S53, S56, S63, S132,
 * S141). */
#include "space_util.h"
#include "store_util.h"

#include "base/log.h"
#include "sim/disk.h"
#include "storage/db_private.h"
#include "storage/job/job.h"

#define MIB (1024u * 1024)

/* The options of the test's strategy. */
enum {
    LEAST,    /* files that it merges */
    PRESSURE, /* 0: the number of files */
    SPLIT,    /* the output, at so many bytes */
    BROKEN,   /* the plan names a file twice */
    FROM_MS,  /* it merges nothing before this time */
};

static int32_t pick(const struct rf_compaction_in *in, struct rf_compaction_out *out)
{
    const uint64_t *options = in->options;
    for (uint32_t i = 0; i < in->n_runs; i++) {
        if (rf_run(in, i)->busy == 0 && rf_run(in, i)->level == 0) {
            out->inputs[out->n_inputs++] = i;
        }
    }
    bool ready = out->n_inputs >= options[LEAST] && in->now_ms >= options[FROM_MS];
    out->n_inputs = ready ? out->n_inputs : 0;
    if (options[BROKEN] != 0) {
        out->inputs[0] = out->inputs[1] = 0;
        out->n_inputs = 2;
    }
    out->output_level = 1;
    out->output_max_bytes = options[SPLIT];
    out->pressure = options[PRESSURE] != 0 ? (uint32_t)options[PRESSURE] : in->n_runs;
    return RF_OK;
}

static struct rf_plugin_use  strategy = {.ops = &(const struct rf_compaction_ops){.pick = pick}};
static struct rf_plugin_use *fallback; /* the default strategy */

struct place {
    struct rf_disk  *disk;
    struct rf_db    *db;
    struct rf_store *store;
    uint64_t         hlc;
};

static void open_place(struct place *place, uint32_t n_partitions, uint64_t memory_max)
{
    struct rf_err          error;
    struct rf_db_config    config;
    struct rf_table_policy policy = {
        .id = TEST_TABLE, .compaction = &strategy, .compaction_default = fallback};
    strategy.options[LEAST] = 2;
    strategy.options[SPLIT] = 0;
    strategy.options[PRESSURE] = 0;
    *place = (struct place){.disk = rf_disk_new(1), .hlc = 100};
    config = small_config(rf_disk_fs(place->disk), "/node");
    config.n_partitions = n_partitions;
    config.segment_max = 64 * MIB;
    config.memtable_total_max = memory_max;
    assert_rc_ok(rf_db_open(&config, &place->db, &error));
    assert_rc_ok(rf_db_add_table(place->db, &policy));
    place->store = rf_db_store(place->db, 0);
    set_store_time(place->store, 1000000);
}

static void close_place(struct place *place)
{
    rf_db_close(place->db);
    rf_disk_free(place->disk);
}

static void run_log(struct place *place)
{
    struct rf_store_done done;
    if (rf_store_log_begin(place->store)) {
        rf_store_log_run(place->store);
        rf_store_log_end(place->store);
    }
    while (rf_lsm_ops.poll(place->store, &done, 1) != 0) {
        rf_blob_drop(rf_store_done_blob(&done));
    }
}

/* Writes n keys from `first` on, with values of `bytes`; the log has them later. Returns the status of the last write. */
static enum rf_store_status write_keys(struct place *place, unsigned first, unsigned n,
                                       size_t bytes)
{
    static char          value[65536];
    struct rf_store_done done = {.status = RF_STORE_STORED};
    assert_true(bytes <= sizeof(value));
    for (unsigned i = first; i < first + n && done.status == RF_STORE_STORED; i++) {
        char key[16];
        snprintf(key, sizeof(key), "key%05u", i);
        memset(value, (int)('a' + i % 26), bytes);
        struct rf_row row = row_of(key, place->hlc++, "");
        row.value = rf_slice(value, bytes);
        (void)start_apply(place->store, TEST_TABLE, &row, RF_APPLY_MERGE, &done).rc;
    }
    return done.status;
}

/* As write_keys, and the log has them. */
static enum rf_store_status fill(struct place *place, unsigned first, unsigned n, size_t bytes)
{
    enum rf_store_status status = write_keys(place, first, n, bytes);
    run_log(place);
    return status;
}

/* Also commits a merge, unless its partition is in use. */
static void finish(struct place *place, struct rf_job *job)
{
    for (; job != NULL; job = rf_merge_commit_begin(&place->store->jobs)) {
        while (!rf_job_step(job)) {
        }
        assert_rc_ok(rf_store_job_end(place->store, job));
    }
}

static void flush(struct place *place)
{
    rf_store_request_flush(place->store);
    while (rf_store_flush_wanted(place->store)) {
        struct rf_job *job = rf_store_job_begin(place->store);
        assert_non_null(job);
        finish(place, job);
    }
}

static void work(struct place *place)
{
    for (struct rf_job *job; (job = rf_store_job_begin(place->store)) != NULL;) {
        finish(place, job);
    }
}

/* A strategy may plan by the clock: it is asked every minute, although no file has changed and nothing expires. */
static void strategies_are_asked_every_minute(void **state)
{
    (void)state;
    struct place place;
    open_place(&place, 1, 0);
    strategy.options[FROM_MS] = 1000000 + 30000;
    for (unsigned i = 0; i < 2; i++) {
        (void)fill(&place, 0, 100, 100);
        flush(&place);
    }
    work(&place);
    assert_int_equal(0, rf_store_stats(place.store).compactions);
    set_store_time(place.store, 1000000 + 60000);
    work(&place);
    assert_int_equal(1, rf_store_stats(place.store).compactions);
    strategy.options[FROM_MS] = 0;
    close_place(&place);
}

/* Takes 100 KB of a partner, and flushes them. */
static void copy_file(struct place *place)
{
    static char          value[100000];
    struct rf_buf        rows = {0};
    struct rf_store_done done;
    struct rf_row        row = row_of("copied", place->hlc++, "");
    row.value = rf_slice(value, sizeof(value));
    rf_row_encode(&rows, &row);
    struct rf_store_op op = {
        .kind = RF_STORE_INGEST, .table = TEST_TABLE, .as.ingest.rows = rf_buf_slice(&rows)};
    (void)rf_lsm_ops.submit(place->store, &op, &done).rc;
    run_log(place);
    flush(place);
    work(place);
    rf_buf_fini(&rows);
}

/* Merges wait while a copy fills the partition, until it is over or they are far behind. */
static void merges_wait_for_a_copy(void **state)
{
    (void)state;
    struct place place;
    open_place(&place, 1, 0);
    for (unsigned i = 0; i < 4; i++) {
        copy_file(&place);
    }
    assert_int_equal(4, rf_store_stats(place.store).files);
    set_store_time(place.store, 1000000 + 5000);
    work(&place);
    assert_int_equal(1, rf_store_stats(place.store).compactions);
    strategy.options[PRESSURE] = 700;
    copy_file(&place);
    copy_file(&place);
    assert_int_equal(2, rf_store_stats(place.store).compactions);
    close_place(&place);
}

/* The files that a copy has piled up are no backlog, unless writers would have to wait soon, or the copy is long over. */
static void files_of_a_copy_are_no_backlog(void **state)
{
    (void)state;
    struct place place;
    open_place(&place, 1, 0);
    strategy.options[PRESSURE] = 600;
    copy_file(&place);
    assert_in_range(rf_store_backlog(place.store), 0, 100);
    set_store_time(place.store, 1000000 + 300000);
    assert_int_equal(300, rf_store_backlog(place.store));
    set_store_time(place.store, 1000000 + 600000);
    assert_int_equal(600, rf_store_backlog(place.store));
    strategy.options[PRESSURE] = 950;
    copy_file(&place);
    assert_int_equal(950, rf_store_backlog(place.store));
    close_place(&place);
}

/* Two merges, a flush and a deletion run at the same time, and all rows stay
 * readable (S53, S56). Method: start all possible jobs and run their steps in turn. */
static void jobs_run_side_by_side(void **state)
{
    (void)state;
    struct place   place;
    struct rf_job *jobs[5] = {NULL};
    unsigned       n = 0;
    open_place(&place, 4, 0);
    strategy.options[LEAST] = 99;
    for (unsigned i = 0; i < 3; i++) {
        (void)fill(&place, 0, 400, 100);
        flush(&place);
    }
    work(&place);
    strategy.options[LEAST] = 2;
    rf_store_request_compaction(place.store);
    (void)fill(&place, 0, 400, 50);
    rf_store_request_flush(place.store);
    while (n < 5 && (jobs[n] = rf_store_job_begin(place.store)) != NULL) {
        n++;
    }
    assert_int_equal(3, n); /* a flush and two merges; no file has to be deleted yet */
    for (unsigned left = n; left != 0;) {
        for (unsigned i = 0; i < n; i++) {
            if (jobs[i] != NULL && rf_job_step(jobs[i])) {
                assert_rc_ok(rf_store_job_end(place.store, jobs[i]));
                jobs[i] = rf_merge_commit_begin(&place.store->jobs);
                left -= jobs[i] == NULL;
            }
        }
        struct rf_store_done done = read_key(place.store, TEST_TABLE, rf_slice_str("key00007"));
        assert_int_equal(50, done.as.read.row.value.size);
        rf_blob_drop(rf_store_done_blob(&done));
    }
    /* Deleting merged files does not wait for merges either. */
    n = 0;
    while (n < 5 && (jobs[n] = rf_store_job_begin(place.store)) != NULL) {
        n++;
    }
    assert_int_equal(4, n);
    for (unsigned i = 0; i < n; i++) {
        finish(&place, jobs[i]);
    }
    work(&place);
    assert_false(rf_store_compaction_wanted(place.store) || rf_store_flush_wanted(place.store));
    close_place(&place);
}

/* The partition with the highest score is merged first. Method: partitions with 2, 4 and 3 files, and the
 * number of files as the score. */
static void furthest_behind_goes_first(void **state)
{
    (void)state;
    struct place          place;
    static const unsigned files[3] = {2, 4, 3};
    open_place(&place, 4, 0);
    strategy.options[LEAST] = 99;
    for (unsigned round = 0; round < 4; round++) {
        unsigned done = 0;
        for (unsigned i = 0; done != 7; i++) {
            char key[16];
            snprintf(key, sizeof(key), "key%05u", i);
            unsigned p = (unsigned)token_of(key) & 3;
            if (p < 3 && (done & 1u << p) == 0) {
                done |= 1u << p;
                (void)fill(&place, i, round < files[p] ? 1 : 0, 10);
            }
        }
        flush(&place);
    }
    work(&place);
    assert_int_equal(9, rf_store_stats(place.store).files);
    strategy.options[LEAST] = 2;
    set_store_time(place.store, 3600000); /* the store checks all partitions again */
    finish(&place, rf_store_job_begin(place.store));
    assert_int_equal(6, rf_store_stats(place.store).files);
    close_place(&place);
}

/* The store's score is the highest of its partitions, and falls with it. */
static void score_follows_the_files(void **state)
{
    (void)state;
    struct place place;
    open_place(&place, 1, 0);
    strategy.options[PRESSURE] = 700;
    (void)fill(&place, 0, 10, 10);
    flush(&place);
    assert_int_equal(0, rf_store_delay_us(place.store));
    strategy.options[PRESSURE] = 1700;
    (void)fill(&place, 0, 10, 10);
    flush(&place);
    assert_true(rf_store_delay_us(place.store) > 0);
    strategy.options[PRESSURE] = 10;
    work(&place);
    assert_int_equal(0, rf_store_delay_us(place.store));
    close_place(&place);
}

/* The output of a merge is split at the size in the plan, and contains all rows (S59). */
static void merges_are_split(void **state)
{
    (void)state;
    struct place place;
    open_place(&place, 1, 0);
    strategy.options[SPLIT] = 20000;
    strategy.options[LEAST] = 1;
    (void)fill(&place, 0, 1000, 200);
    flush(&place);
    work(&place);
    struct rf_store_stats stats = rf_store_stats(place.store);
    assert_int_equal(1, stats.compactions);
    assert_in_range(stats.files, 10, 13);
    for (unsigned i = 0; i < 1000; i += 37) {
        char key[16];
        snprintf(key, sizeof(key), "key%05u", i);
        struct rf_store_done done = read_key(place.store, TEST_TABLE, rf_slice_str(key));
        assert_int_equal(200, done.as.read.row.value.size);
        rf_blob_drop(rf_store_done_blob(&done));
    }
    close_place(&place);
}

/* A strategy that splits files as often as it can does not use up the files that the process may open: other tables
 * need them, too (C6). */
static void files_are_not_split_for_ever(void **state)
{
    (void)state;
    struct place place;
    open_place(&place, 1, 0);
    strategy.options[SPLIT] = 1;
    strategy.options[LEAST] = 1;
    for (unsigned i = 0; i < 4; i++) {
        (void)fill(&place, i * 300, 300, 10);
        flush(&place);
        work(&place);
    }
    assert_in_range(rf_store_stats(place.store).files, 300, 520);
    assert_int_equal(4, rf_store_stats(place.store).compactions);
    close_place(&place);
}

/* A merge that does not fit on the disk does not begin, and a running one reserves its space. When it has
 * ended, the next one begins (S141). Method: two merges, and space for one output. */
static void space_is_reserved(void **state)
{
    (void)state;
    struct place place;
    open_place(&place, 2, 0);
    rf_log_setup((enum rf_log_level)(RF_LOG_ERROR + 1), NULL); /* the refusal is expected */
    rf_store_set_compaction(place.store, false);
    for (unsigned i = 0; i < 2; i++) {
        (void)fill(&place, 0, 400, 5000);
        flush(&place);
    }
    work(&place);
    uint64_t bytes = rf_store_stats(place.store).file_bytes;
    rf_disk_set_capacity(place.disk, rf_disk_used(place.disk) + bytes * 7 / 10);
    rf_store_set_compaction(place.store, true);
    strategy.options[LEAST] = 2;
    rf_store_request_compaction(place.store);
    struct rf_job *first = rf_store_job_begin(place.store);
    struct rf_job *second = rf_store_job_begin(place.store);
    assert_non_null(first);
    assert_non_null(second);
    assert_false(rf_job_step(first)); /* each merge takes half of `bytes` */
    assert_true(rf_job_step(second));
    assert_int_equal(0, rf_job_goals(second)); /* the operator's compaction goes on */
    assert_rc(RF_DISK_RESERVE, rf_store_job_end(place.store, second));
    finish(&place, first);
    assert_true(rf_store_compaction_wanted(place.store));
    set_store_time(place.store, 1010000);
    work(&place);
    assert_int_equal(2, rf_store_stats(place.store).files);
    assert_true(rf_store_stats(place.store).file_bytes < bytes * 6 / 10);
    rf_log_setup(RF_LOG_INFO, NULL);
    close_place(&place);
}

static void set_codec(struct place *place, enum rf_sst_codec codec)
{
    struct rf_table_policy policy = *rf_store_policy(place->store, TEST_TABLE);
    policy.codec = codec;
    assert_rc_ok(rf_store_set_policy(place->store, &policy));
}

/* One file of 2 MB that compresses well, in a table that has another compression by now. The disk has room for twice the file. */
static void change_codec(struct place *place, enum rf_sst_codec from, enum rf_sst_codec to)
{
    open_place(place, 1, 0);
    set_codec(place, from);
    (void)fill(place, 0, 400, 5000);
    flush(place);
    work(place);
    set_codec(place, to);
    uint64_t bytes = rf_store_stats(place->store).file_bytes;
    assert_true(bytes < MIB / 4);
    rf_log_setup((enum rf_log_level)(RF_LOG_ERROR + 1), NULL);
    leave_free(place->db, place->disk, 2 * bytes);
}

/* A merge to a weaker compression reserves the raw size of its rows, so it is refused before it fills the disk. */
static void weaker_compression_needs_more_room(void **state)
{
    static const struct {
        enum rf_sst_codec from, to;
        bool              fits;
    } cases[] = {{RF_SST_ZSTD, RF_SST_NONE, false},
                 {RF_SST_ZSTD, RF_SST_LZ4, false},
                 {RF_SST_LZ4, RF_SST_NONE, false},
                 {RF_SST_LZ4, RF_SST_ZSTD, true}};
    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
        struct place place;
        change_codec(&place, cases[i].from, cases[i].to);
        rf_store_request_compaction(place.store);
        if (!cases[i].fits) {
            struct rf_job *job = rf_store_job_begin(place.store);
            assert_true(rf_job_step(job));
            assert_rc(RF_DISK_RESERVE, rf_store_job_end(place.store, job));
            leave_free(place.db, place.disk, 3 * MIB);
            rf_store_request_compaction(place.store);
        }
        assert_int_equal(0, run_store_jobs(place.store, 1010000));
        assert_int_equal(1, rf_store_stats(place.store).compactions);
        rf_log_setup(RF_LOG_INFO, NULL);
        close_place(&place);
    }
}

/* A file that the engine wants to write anew waits for that room, too. No job fails. */
static void unsound_file_waits_for_its_raw_size(void **state)
{
    struct place place;
    (void)state;
    change_codec(&place, RF_SST_ZSTD, RF_SST_NONE);
    rf_tables_find(&place.store->tables, TEST_TABLE)->parts[0].files[0]->unsound = true;
    assert_int_equal(0, run_store_jobs(place.store, 1100000));
    assert_int_equal(0, rf_store_stats(place.store).compactions);
    leave_free(place.db, place.disk, 100 * MIB);
    assert_int_equal(0, run_store_jobs(place.store, 1200000));
    assert_int_equal(1, rf_store_stats(place.store).compactions);
    rf_log_setup(RF_LOG_INFO, NULL);
    close_place(&place);
}

/* The delay of writers grows smoothly with the score, from 0 at 1000 to its limit (S132). */
static void delay_is_smooth(void **state)
{
    (void)state;
    struct place place;
    uint64_t     last = 0;
    open_place(&place, 1, 0);
    strategy.options[LEAST] = 1000;
    for (unsigned i = 0; i <= 60; i++) {
        strategy.options[PRESSURE] = 900 + i * 40;
        (void)fill(&place, i, 1, 10);
        flush(&place);
        uint64_t delay_us = rf_store_delay_us(place.store);
        assert_true(strategy.options[PRESSURE] > 1000 || delay_us == 0);
        assert_true(strategy.options[PRESSURE] <= 1040 || delay_us > 0);
        assert_true(delay_us >= last && delay_us - last < 12000);
        last = delay_us;
    }
    assert_int_equal(200000, last);
    strategy.options[PRESSURE] = UINT32_MAX;
    (void)fill(&place, 0, 1, 10);
    flush(&place);
    assert_int_equal(200000, rf_store_delay_us(place.store));
    close_place(&place);
}

/* A table whose strategy returns a wrong plan is not merged any more. When its files pile up, writers still
 * slow down (C6). */
static void broken_strategy_slows_in_the_end(void **state)
{
    (void)state;
    struct place place;
    open_place(&place, 1, 0);
    rf_log_setup((enum rf_log_level)(RF_LOG_ERROR + 1), NULL);
    strategy.options[BROKEN] = true;
    for (unsigned i = 0; i < 300; i++) {
        (void)fill(&place, i, 1, 10);
        flush(&place);
        work(&place);
        uint64_t delay_us = rf_store_delay_us(place.store);
        assert_true(i < 256 ? delay_us == 0 : i < 270 || delay_us > 0);
    }
    assert_int_equal(300, rf_store_stats(place.store).files);
    strategy.options[BROKEN] = false;
    rf_log_setup(RF_LOG_INFO, NULL);
    close_place(&place);
}

/* A strategy that never merges does not use up the files that the process may open: from 512 files on the default one
 * decides. */
static void files_of_a_lazy_strategy_are_merged(void **state)
{
    struct rf_plugin_use merging = {.ops = strategy.ops, .options = {[LEAST] = 2}};
    struct place         place;
    (void)state;
    fallback = &merging;
    open_place(&place, 1, 0);
    strategy.options[LEAST] = UINT64_MAX;
    strategy.options[PRESSURE] = 1;
    for (unsigned i = 0; i < 520; i++) {
        (void)fill(&place, i, 1, 10);
        flush(&place);
        work(&place);
        assert_int_equal(i < 511 ? i + 1 : i - 510, rf_store_stats(place.store).files);
    }
    fallback = NULL;
    close_place(&place);
}

/* A strategy is asked once after a flush, for the score, and once about the next merge. Method: it fails, and its
 * failures are counted. */
static void strategies_are_asked_once(void **state)
{
    struct place place;
    (void)state;
    rf_log_setup((enum rf_log_level)(RF_LOG_ERROR + 1), NULL);
    open_place(&place, 1, 0);
    strategy.options[BROKEN] = true;
    uint64_t before = atomic_load(&strategy.failures[RF_OP_PICK]);
    (void)fill(&place, 0, 1, 10);
    flush(&place);
    assert_int_equal(before + 1, atomic_load(&strategy.failures[RF_OP_PICK]));
    assert_null(rf_store_job_begin(place.store));
    assert_int_equal(before + 2, atomic_load(&strategy.failures[RF_OP_PICK]));
    strategy.options[BROKEN] = false;
    rf_log_setup(RF_LOG_INFO, NULL);
    close_place(&place);
}

/* When flushes are too slow, writers slow down long before writes are refused. */
static void memory_slows_before_it_refuses(void **state)
{
    (void)state;
    struct place place;
    uint64_t     last = 0;
    unsigned     delayed = 0;
    open_place(&place, 16, 4 * MIB);
    unsigned i = 0;
    for (; fill(&place, i, 1, 2000) == RF_STORE_STORED; i++) {
        assert_true(i < 10000);
        uint64_t delay_us = rf_store_delay_us(place.store);
        assert_true(delay_us >= last && delay_us - last < 40000);
        delayed += delay_us != 0;
        last = delay_us;
    }
    assert_true(delayed > i / 4 && last > 50000);
    flush(&place);
    assert_int_equal(0, rf_store_delay_us(place.store));
    assert_int_equal(RF_STORE_STORED, fill(&place, i, 1, 2000));
    close_place(&place);
}

static size_t frozen_bytes(const struct place *place)
{
    size_t                  bytes = 0;
    const struct rf_tables *tables = &place->store->tables;
    for (const struct rf_part *part = NULL; (part = rf_tables_next(tables, part)) != NULL;) {
        bytes += part->frozen == NULL ? 0 : rf_memtable_bytes(part->frozen);
    }
    return bytes;
}

/* While memtables are flushed, new rows come in, and the log has none of them yet. At most two partitions of 16 have a second
 * memtable then: the one that is flushed and the next one. Counted in bytes that the engine holds. */
static void flushes_freeze_little(void **state)
{
    (void)state;
    struct place place;
    open_place(&place, 16, 4 * MIB);
    assert_int_equal(RF_STORE_STORED, fill(&place, 0, 2200, 2000));
    assert_true(rf_store_flush_wanted(place.store));
    unsigned flushes = 0;
    for (unsigned i = 2200; rf_store_flush_wanted(place.store); i += 100) {
        assert_true(i < 20000);
        assert_int_equal(RF_STORE_STORED, write_keys(&place, i, 100, 10)); /* in all partitions */
        struct rf_job *job = rf_store_job_begin(place.store);
        assert_true(frozen_bytes(&place) <= 4 * MIB / 4);
        run_log(&place);
        if (job != NULL) {
            finish(&place, job);
            flushes++;
        }
    }
    assert_true(flushes >= 16);
    close_place(&place);
}

/* During a long merge, memtables are flushed as often as without it, into files that are not
 * much smaller, so that memory stays bounded and no write is refused. Method: a merge that does not end while the limit of one
 * table, then of all, is reached many times. */
static void a_long_merge_delays_no_flush(void **state)
{
    (void)state;
    for (unsigned all = 0; all < 2; all++) {
        struct place place;
        open_place(&place, 16, all != 0 ? MIB : 0);
        place.db->home.config.memtable_max = all != 0 ? 0 : MIB;
        strategy.options[LEAST] = 99;
        for (unsigned i = 0; i < 2; i++) {
            (void)fill(&place, 0, 400, 100);
            flush(&place);
        }
        work(&place);
        strategy.options[LEAST] = 2;
        rf_store_request_compaction(place.store);
        struct rf_job *merge = rf_store_job_begin(place.store);
        assert_true(merge != NULL && rf_job_is_merge(merge));
        work(&place);
        struct rf_store_stats before = rf_store_stats(place.store);
        for (unsigned i = 0; i < 200; i++) { /* 8 MB */
            assert_int_equal(RF_STORE_STORED, fill(&place, i * 20, 20, 2000));
            work(&place);
            rf_store_check(place.store);
            assert_true(rf_store_stats(place.store).memtable_bytes < 2 * MIB);
        }
        struct rf_store_stats after = rf_store_stats(place.store);
        assert_in_range(after.flushes - before.flushes, 6 * 16, 16 * 16);
        assert_false(rf_store_flush_wanted(place.store));
        finish(&place, merge);
        close_place(&place);
    }
}

/* ---- Writing back -------------------------------------------------------------------------- */

static const struct rf_fs_ops *disk_ops;
static uint64_t                pushed_to, written_to, n_pushes, most_left;

static struct rf_result count_push(void *context, struct rf_file file, uint64_t offset,
                                   uint64_t size)
{
    n_pushes++;
    assert_int_equal(pushed_to, offset);
    pushed_to = offset + size;
    return disk_ops->push_out(context, file, offset, size);
}

static struct rf_result count_write(void *context, struct rf_file file, struct rf_slice bytes,
                                    uint64_t offset)
{
    written_to = offset + bytes.size;
    uint64_t left = written_to - pushed_to;
    most_left = left > most_left ? left : most_left;
    return disk_ops->pwrite(context, file, bytes, offset);
}

/* A table file is written back every 256 KiB, so its last sync has little to write (S132). */
static void output_is_pushed_out(void **state)
{
    (void)state;
    struct rf_disk       *disk = rf_disk_new(1);
    struct rf_fs          fs = rf_disk_fs(disk);
    struct rf_fs_ops      ops = *fs.ops;
    struct rf_sst_options options = {.file = 1, .table = TEST_TABLE};
    struct rf_sst_writer *writer = NULL;
    struct rf_sst_info    info;
    char                  value[4000];
    disk_ops = fs.ops;
    ops.push_out = count_push;
    ops.pwrite = count_write;
    fs.ops = &ops;
    memset(value, 'v', sizeof(value));
    assert_rc_ok(rf_sst_writer_new(fs, "/t.sst", &options, &writer));
    for (unsigned i = 0; i < 2000; i++) {
        struct rf_row row = row_of("key", 100, "");
        row.value = rf_slice(value, sizeof(value));
        assert_rc_ok(rf_sst_writer_add(writer, i, &row));
    }
    assert_rc_ok(rf_sst_writer_finish(writer, &info));
    rf_sst_writer_free(writer);
    assert_in_range(n_pushes, 29, 32);
    assert_true(most_left < MIB / 2);
    rf_disk_free(disk);
}

/* The files of one of the node's own tables stay as they are while the disk has no room for their merge. No job fails. */
static void own_tables_wait_for_space(void **state)
{
    struct place place;
    (void)state;
    open_place(&place, 1, 0);
    rf_store_set_compaction(place.store, false);
    for (unsigned i = 0; i < 4; i++) {
        struct rf_row row = row_of("name", place.hlc++, "value");
        assert_int_equal(RF_STORE_STORED,
                         apply_row(place.store, RF_TABLE_META, &row, RF_APPLY_MERGE));
        flush(&place);
    }
    work(&place);
    rf_log_setup((enum rf_log_level)(RF_LOG_ERROR + 1), NULL);
    leave_free(place.db, place.disk, 100);
    rf_store_set_compaction(place.store, true);
    assert_int_equal(0, run_store_jobs(place.store, 1100000));
    assert_int_equal(0, rf_store_stats(place.store).compactions);
    leave_free(place.db, place.disk, 100u << 20);
    assert_int_equal(0, run_store_jobs(place.store, 1200000));
    assert_int_equal(1, rf_store_stats(place.store).compactions);
    rf_log_setup(RF_LOG_INFO, NULL);
    close_place(&place);
}

/* Rewrites the first file without end, if the first option is set. */
static int32_t pick_again(const struct rf_compaction_in *in, struct rf_compaction_out *out)
{
    out->inputs[0] = 0;
    out->n_inputs = *(const uint64_t *)in->options != 0;
    return RF_OK;
}

/* A plugin is blamed for merges that remove no row only if it has planned them. Method: one file with a tombstone that must
 * stay is merged 40 times for an operator, for the default strategy in place of a plugin that is off, and for the plugin. */
static void plugins_are_blamed_for_their_own_merges(void **state)
{
    static const struct rf_compaction_ops ops = {.pick = pick_again};
    struct rf_plugin_use                  plugin = {.plugin = "again", .ops = &ops};
    struct rf_plugin_use                  other = {.plugin = "other", .ops = &ops, .options = {1}};
    struct rf_table_policy                policy = {
        .id = TEST_TABLE, .compaction = &plugin, .compaction_default = &other};
    struct rf_row dead = row_of("key", 100, "");
    struct place  place;
    (void)state;
    open_place(&place, 1, 0);
    assert_rc_ok(rf_store_set_policy(place.store, &policy));
    dead.flags = RF_ROW_TOMBSTONE;
    assert_int_equal(RF_STORE_STORED, apply_row(place.store, TEST_TABLE, &dead, RF_APPLY_MERGE));
    flush(&place);
    rf_log_setup((enum rf_log_level)(RF_LOG_ERROR + 1), NULL);
    for (unsigned planner = 0; planner < 3; planner++) {
        plugin.off = planner == 1;
        plugin.options[0] = planner == 2;
        while (rf_store_stats(place.store).compactions < 40 * (planner + 1)) {
            if (planner == 0) {
                rf_store_request_compaction(place.store);
            }
            struct rf_job *job = rf_store_job_begin(place.store);
            assert_non_null(job);
            finish(&place, job);
        }
        assert_int_equal(planner == 2, atomic_load(&plugin.failures[RF_OP_PICK]));
    }
    rf_log_setup(RF_LOG_INFO, NULL);
    close_place(&place);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(strategies_are_asked_every_minute),
        cmocka_unit_test(merges_wait_for_a_copy),
        cmocka_unit_test(files_of_a_copy_are_no_backlog),
        cmocka_unit_test(jobs_run_side_by_side),
        cmocka_unit_test(furthest_behind_goes_first),
        cmocka_unit_test(score_follows_the_files),
        cmocka_unit_test(merges_are_split),
        cmocka_unit_test(files_are_not_split_for_ever),
        cmocka_unit_test(space_is_reserved),
        cmocka_unit_test(weaker_compression_needs_more_room),
        cmocka_unit_test(unsound_file_waits_for_its_raw_size),
        cmocka_unit_test(delay_is_smooth),
        cmocka_unit_test(files_of_a_lazy_strategy_are_merged),
        cmocka_unit_test(strategies_are_asked_once),
        cmocka_unit_test(broken_strategy_slows_in_the_end),
        cmocka_unit_test(memory_slows_before_it_refuses),
        cmocka_unit_test(flushes_freeze_little),
        cmocka_unit_test(a_long_merge_delays_no_flush),
        cmocka_unit_test(output_is_pushed_out),
        cmocka_unit_test(own_tables_wait_for_space),
        cmocka_unit_test(plugins_are_blamed_for_their_own_merges),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
