/* The trace of an operation in its completion (D20): memtables, row cache, files skipped by version, range
 * and Bloom filter, blocks in memory and on disk, and the log. */
#include "store_util.h"

#include "io/fs_posix.h"
#include "storage/db_private.h"

struct traced {
    struct store_fixture base;
    struct rf_fs_ops     ops;
    bool                 cold; /* no block is in memory */
};

static struct rf_result pread_cached(void *context, struct rf_file file, void *to, size_t size,
                                     uint64_t offset)
{
    struct traced *traced = context;
    return traced->cold ? rf_result(RF_PENDING)
                        : rf_fs_posix().ops->pread(NULL, file, to, size, offset);
}

static struct rf_store *store_of(struct traced *traced)
{
    return rf_db_store(traced->base.db, 0);
}

/* One partition, so that every look-up considers every file. */
static void set_up(struct traced *traced, size_t row_cache_bytes)
{
    struct rf_table_policy policy = {
        .id = TEST_TABLE, .bloom_bits_per_key = 16, .row_cache_bytes = row_cache_bytes};
    *traced = (struct traced){0};
    make_temp_dir(traced->base.dir);
    traced->ops = *rf_fs_posix().ops;
    traced->ops.pread_cached = pread_cached;
    traced->base.config = small_config((struct rf_fs){&traced->ops, traced}, traced->base.dir);
    traced->base.config.n_partitions = 1;
    assert_rc_ok(rf_db_open(&traced->base.config, &traced->base.db, &traced->base.error));
    assert_rc_ok(rf_db_add_table(traced->base.db, &policy));
    set_store_time(store_of(traced), 1000);
}

static void tear_down(struct traced *traced)
{
    rf_db_close(traced->base.db);
}

static void flush(struct traced *traced)
{
    struct rf_store *store = store_of(traced);
    rf_store_request_flush(store);
    while (rf_store_flush_wanted(store)) {
        struct rf_job *job = rf_store_job_begin(store);
        assert_non_null(job);
        while (!rf_job_step(job)) {
        }
        assert_rc_ok(rf_store_job_end(store, job));
    }
}

static struct rf_result submit(struct traced *traced, enum rf_store_kind kind, struct rf_row row,
                               struct rf_store_done *done)
{
    struct rf_store_op op = {.kind = kind, .table = TEST_TABLE, .token = rf_hash64(row.key, 0)};
    if (kind == RF_STORE_APPLY) {
        op.as.apply = (struct rf_apply_op){.mode = RF_APPLY_REFUSE_IF_NEWER, .trace = RF_TRACE_ON};
    } else {
        op.as.read.trace = RF_TRACE_ON;
    }
    set_row(&op, &row);
    return rf_lsm_ops.submit(store_of(traced), &op, done);
}

static bool read_disk(struct traced *traced)
{
    struct rf_cold_read *read = rf_store_cold_begin(store_of(traced));
    if (read != NULL) {
        rf_cold_read_run(read, 0);
        rf_store_cold_end(store_of(traced), read);
    }
    return read != NULL;
}

static struct rf_trace trace_of(const struct rf_store_done *done)
{
    struct rf_trace trace;
    assert_rc_ok(rf_trace_decode(rf_store_done_trace(done), &trace));
    return trace;
}

/* Completes the operation and drops its row. */
static struct rf_trace run(struct traced *traced, enum rf_store_kind kind, struct rf_row row,
                           enum rf_store_status status)
{
    struct rf_store_done done;
    if (submit(traced, kind, row, &done).rc == RF_PENDING) {
        while (read_disk(traced)) {
        }
        done = finish_one(store_of(traced));
    }
    assert_int_equal(status, done.status);
    struct rf_trace trace = trace_of(&done);
    if (status == RF_STORE_FOUND) { /* the bytes behind the row do not belong to it */
        assert_slice(done.as.read.row.value, "value");
        assert_true(rf_slice_eq(done.as.read.row.key, row.key));
    }
    rf_blob_drop(rf_store_done_blob(&done));
    return trace;
}

static struct rf_trace get(struct traced *traced, const char *key, enum rf_store_status status)
{
    return run(traced, RF_STORE_READ, (struct rf_row){.key = rf_slice_str(key)}, status);
}

static struct rf_trace write(struct traced *traced, const char *key, uint64_t hlc,
                             enum rf_store_status status)
{
    return run(traced, RF_STORE_APPLY, row_of(key, hlc, "value"), status);
}

/* ---- Tests -------------------------------------------------------------------------------- */

/* A write reports its sequence and that it waited for the sync. A read reports the memtable, and whether it
 * waited for that sync. Operations without a request for a trace have none (D20, D5). */
static void memtables_and_log(void **state)
{
    (void)state;
    struct traced traced;
    set_up(&traced, 0);
    struct rf_trace wrote = write(&traced, "a", 10, RF_STORE_STORED);
    assert_true(wrote.sequence != 0);
    assert_int_equal(RF_TRACE_LOG_SYNC, wrote.log);
    assert_int_equal(RF_TRACE_NOWHERE, wrote.from);
    assert_int_equal(0, wrote.memtables);
    struct rf_trace found = get(&traced, "a", RF_STORE_FOUND);
    assert_int_equal(RF_TRACE_MEMTABLE, found.from);
    assert_int_equal(1, found.memtables);
    assert_int_equal(0, found.files);
    assert_int_equal(RF_TRACE_CACHE_UNASKED, found.cache);
    assert_int_equal(RF_TRACE_LOG_NONE, found.log);
    assert_true(found.sequence == wrote.sequence);
    struct rf_trace again = write(&traced, "a", 11, RF_STORE_STORED);
    assert_true(again.sequence > wrote.sequence);
    assert_int_equal(RF_TRACE_MEMTABLE, again.from);
    struct rf_trace refused = write(&traced, "a", 5, RF_STORE_NEWER);
    assert_int_equal(RF_TRACE_LOG_NONE, refused.log);
    struct rf_store_done done = read_key(store_of(&traced), TEST_TABLE, rf_slice_str("a"));
    assert_int_equal(0, rf_store_done_trace(&done).size);
    rf_blob_drop(rf_store_done_blob(&done));
    tear_down(&traced);
}

/* The trace counts every file as skipped by version, range or filter, or as read, and names the row's file.
 * Method: three files in one partition, whose keys have chosen tokens. */
static void files_are_accounted_for(void **state)
{
    (void)state;
    struct traced traced;
    char          keys[64][8];
    uint32_t      least = 0;
    uint32_t      most = 0;
    set_up(&traced, 0);
    for (uint32_t i = 0; i < 64; i++) {
        snprintf(keys[i], sizeof(keys[i]), "key%u", i);
        least = token_of(keys[i]) < token_of(keys[least]) ? i : least;
        most = token_of(keys[i]) > token_of(keys[most]) ? i : most;
    }
    uint32_t middle = 0;
    while (middle == least || middle == most) {
        middle++;
    }
    (void)write(&traced, keys[middle], 20, RF_STORE_STORED); /* file 1: only this key */
    flush(&traced);
    (void)write(&traced, keys[least], 30, RF_STORE_STORED); /* file 2: keys around it, without it */
    (void)write(&traced, keys[most], 30, RF_STORE_STORED);
    flush(&traced);
    /* file 3: a range that does not include it */
    (void)write(&traced, keys[least], 40, RF_STORE_STORED);
    flush(&traced);
    struct rf_trace found = get(&traced, keys[middle], RF_STORE_FOUND);
    assert_int_equal(RF_TRACE_FILE, found.from);
    assert_int_equal(0, found.memtables);
    assert_int_equal(3, found.files);
    assert_int_equal(1, found.skipped_bloom);
    assert_int_equal(1, found.skipped_range);
    assert_int_equal(0, found.skipped_versions);
    assert_int_equal(1, found.read);
    assert_int_equal(1, found.blocks_memory);
    assert_int_equal(0, found.blocks_disk);
    assert_true(found.file != 0 && found.sequence == 0);
    struct rf_trace newest = get(&traced, keys[least], RF_STORE_FOUND);
    assert_int_equal(2,
                     newest.skipped_versions); /* the row found is newer than all their rows (D1) */
    assert_int_equal(1, newest.read);
    assert_true(newest.file > found.file);
    struct rf_trace wrote = write(&traced, keys[most], 50, RF_STORE_STORED);
    /* the stamp is above them, so there is no look-up (D7) */
    assert_int_equal(3, wrote.skipped_versions);
    assert_int_equal(0, wrote.read);
    tear_down(&traced);
}

/* Blocks that are not in memory count as read from disk, and a wait for an earlier operation on the key is
 * reported (S82). */
static void cold_blocks(void **state)
{
    (void)state;
    struct traced        traced;
    struct rf_store_done done;
    set_up(&traced, 0);
    (void)write(&traced, "a", 10, RF_STORE_STORED);
    flush(&traced);
    traced.cold = true;
    struct rf_trace found = get(&traced, "a", RF_STORE_FOUND);
    assert_int_equal(0, found.blocks_memory);
    assert_int_equal(1, found.blocks_disk);
    assert_int_equal(1, found.files);
    assert_int_equal(1, found.read);
    assert_int_equal(RF_TRACE_FILE, found.from);
    assert_false(found.queued);
    struct rf_row key = {.key = rf_slice_str("a")};
    assert_int_equal(RF_PENDING, submit(&traced, RF_STORE_READ, key, &done).rc);
    assert_int_equal(RF_PENDING, submit(&traced, RF_STORE_READ, key, &done).rc);
    traced.cold = false;
    assert_true(read_disk(&traced));
    for (uint32_t i = 0; i < 2; i++) {
        done = finish_one(store_of(&traced));
        assert_int_equal(i == 1, trace_of(&done).queued);
        assert_int_equal(i == 0 ? 1 : 0, trace_of(&done).blocks_disk);
        rf_blob_drop(rf_store_done_blob(&done));
    }
    tear_down(&traced);
}

/* A miss and a hit of the row cache are reported. A hit reads nothing else (S89). */
static void row_cache(void **state)
{
    (void)state;
    struct traced traced;
    set_up(&traced, 1 << 20);
    (void)write(&traced, "a", 10, RF_STORE_STORED);
    flush(&traced);
    struct rf_trace miss = get(&traced, "a", RF_STORE_FOUND);
    assert_int_equal(RF_TRACE_CACHE_MISS, miss.cache);
    assert_int_equal(RF_TRACE_FILE, miss.from);
    struct rf_trace hit = get(&traced, "a", RF_STORE_FOUND);
    assert_int_equal(RF_TRACE_CACHE_HIT, hit.cache);
    assert_int_equal(RF_TRACE_ROW_CACHE, hit.from);
    assert_int_equal(0, hit.memtables + hit.files + hit.blocks_memory);
    tear_down(&traced);
}

/* Damage is reported (D10). Method: a flipped bit in the only block. */
static void damage(void **state)
{
    (void)state;
    struct traced traced;
    char          path[256];
    set_up(&traced, 0);
    (void)write(&traced, "a", 10, RF_STORE_STORED);
    flush(&traced);
    snprintf(path, sizeof(path), "find '%s' -name '*.sst' | head -1", traced.base.dir);
    FILE *find = popen(path, "r");
    assert_non_null(fgets(path, sizeof(path), find));
    pclose(find);
    path[strcspn(path, "\n")] = 0;
    FILE *file = fopen(path, "r+b");
    assert_non_null(file);
    assert_int_equal(0, fseek(file, 20, SEEK_SET));
    int byte = fgetc(file);
    assert_int_equal(0, fseek(file, 20, SEEK_SET));
    assert_int_equal(byte ^ 1, fputc(byte ^ 1, file));
    fclose(file);
    struct rf_trace trace = get(&traced, "a", RF_STORE_CANNOT_SAY);
    assert_int_equal(1, trace.damaged);
    assert_int_equal(RF_TRACE_NOWHERE, trace.from);
    tear_down(&traced);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(memtables_and_log),
        cmocka_unit_test(files_are_accounted_for),
        cmocka_unit_test(cold_blocks),
        cmocka_unit_test(row_cache),
        cmocka_unit_test(damage),
    };
    return cmocka_run_group_tests_name("trace", tests, NULL, NULL);
}
