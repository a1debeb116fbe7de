/* The owner's thread never reads from the disk, and operations on a key keep their order while the key is
 * read (S82, D1, D7). The test's file system answers "not in memory" to reads that must not wait, and fails
 * if the owner's calls read a table file in any other way. */
#include "store_util.h"

#include "base/log.h"
#include "format/set.h"
#include "io/fs_posix.h"
#include "storage/db_private.h"

struct cold {
    struct store_fixture base;
    struct rf_fs_ops     ops;
    /* calls of the owner are running, which must not read from the disk */
    bool     owner;
    bool     warm;
    bool     flip; /* the next read succeeds from memory, with wrong bytes */
    unsigned refused;
    uint64_t disk_reads;
    uint64_t layout; /* of writes */
};

static struct rf_result watched_pread(void *context, struct rf_file file, void *to, size_t size,
                                      uint64_t offset)
{
    struct cold *cold = context;
    assert_false(cold->owner);
    cold->disk_reads++;
    return rf_fs_posix().ops->pread(NULL, file, to, size, offset);
}

static struct rf_result cold_pread(void *context, struct rf_file file, void *to, size_t size,
                                   uint64_t offset)
{
    struct cold *cold = context;
    cold->refused++;
    if (cold->flip) {
        cold->flip = false;
        memset(to, 0, size);
        return rf_result(RF_OK);
    }
    return cold->warm ? rf_fs_posix().ops->pread(NULL, file, to, size, offset)
                      : rf_result(RF_PENDING);
}

static struct rf_store *store_of(struct cold *cold)
{
    return rf_db_store(cold->base.db, 0);
}

static void flush_all(struct rf_store *store)
{
    set_store_time(store, 1000);
    rf_store_request_flush(store);
    while (rf_store_flush_wanted(store)) {
        struct rf_job *job = rf_store_job_begin(store);
        assert_non_null(job);
        while (!rf_job_step(job)) {
        }
        assert_rc_ok(rf_store_job_end(store, job));
    }
}

static int set_up(void **state)
{
    struct cold *cold = calloc(1, sizeof(*cold));
    make_temp_dir(cold->base.dir);
    cold->ops = *rf_fs_posix().ops;
    cold->ops.pread = watched_pread;
    cold->ops.pread_cached = cold_pread;
    cold->base.config = small_config((struct rf_fs){&cold->ops, cold}, cold->base.dir);
    open_db(&cold->base);
    *state = cold;
    return 0;
}

static int tear_down(void **state)
{
    struct cold *cold = *state;
    rf_db_close(cold->base.db);
    free(cold);
    return 0;
}

/* ---- The owner's calls -------------------------------------------------------------------- */

static struct rf_result submit(struct cold *cold, struct rf_store_op *op,
                               struct rf_store_done *done)
{
    cold->owner = true;
    struct rf_result result = rf_lsm_ops.submit(store_of(cold), op, done);
    cold->owner = false;
    return result;
}

static struct rf_result submit_read(struct cold *cold, const char *key, uint64_t tag,
                                    struct rf_store_done *done)
{
    struct rf_row      row = {.key = rf_slice_str(key)};
    struct rf_store_op op = {
        .kind = RF_STORE_READ, .tag = tag, .table = TEST_TABLE, .token = token_of(key)};
    set_row(&op, &row);
    return submit(cold, &op, done);
}

static struct rf_result submit_apply(struct cold *cold, const char *key, uint64_t hlc,
                                     const char *value, uint64_t tag, struct rf_store_done *done)
{
    struct rf_row      row = row_of(key, hlc, value);
    struct rf_store_op op = {.kind = RF_STORE_APPLY,
                             .as.apply.mode = RF_APPLY_REFUSE_IF_NEWER,
                             .tag = tag,
                             .table = TEST_TABLE,
                             .layout = cold->layout,
                             .token = token_of(key)};
    assert_rc_ok(rf_row_copy(&row, &op.as.apply.row));
    return submit(cold, &op, done);
}

/* Performs the next read from disk. Returns false if there is none. */
static bool run_read_at(struct cold *cold, uint64_t now_us)
{
    struct rf_cold_read *read = rf_store_cold_begin(store_of(cold));
    if (read == NULL) {
        return false;
    }
    rf_cold_read_run(read, now_us);
    cold->owner = true;
    rf_store_cold_end(store_of(cold), read);
    cold->owner = false;
    return true;
}

static bool run_read(struct cold *cold)
{
    return run_read_at(cold, 0);
}

static void sync_log(struct cold *cold)
{
    if (rf_store_log_begin(store_of(cold))) {
        rf_store_log_run(store_of(cold));
        rf_store_log_end(store_of(cold));
    }
}

static struct rf_store_done take_done(struct cold *cold)
{
    struct rf_store_done done = {0};
    assert_int_equal(1, rf_lsm_ops.poll(store_of(cold), &done, 1));
    return done;
}

static void expect(struct cold *cold, uint64_t tag, enum rf_store_status status, const char *value)
{
    struct rf_store_done done = take_done(cold);
    assert_int_equal(tag, done.tag);
    assert_int_equal(status, done.status);
    if (value != NULL) {
        assert_slice(done.as.read.row.value, value);
    }
    rf_blob_drop(rf_store_done_blob(&done));
}

static void store_flushed(struct cold *cold, const char *key, uint64_t hlc, const char *value)
{
    cold->warm = true;
    assert_int_equal(RF_STORE_STORED, put(store_of(cold), key, hlc, value));
    cold->warm = false;
    flush_all(store_of(cold));
}

/* ---- Tests -------------------------------------------------------------------------------- */

/* The newest version in several files is found, and a missing key is absent. Only `run` reads from the
 * disk. */
static void reads_of_files(void **state)
{
    struct cold         *cold = *state;
    struct rf_store_done done;
    store_flushed(cold, "k", 10, "old");
    store_flushed(cold, "k", 30, "new");
    store_flushed(cold, "k", 20, "late");
    assert_int_equal(RF_PENDING, submit_read(cold, "k", 1, &done).rc);
    assert_int_equal(0, rf_lsm_ops.poll(store_of(cold), &done, 1));
    assert_true(run_read(cold));
    assert_false(run_read(cold));
    expect(cold, 1, RF_STORE_FOUND, "new");
    /* A row in a memtable needs no disk. Bounds and filters exclude keys that no file has. */
    assert_int_equal(RF_PENDING, submit_apply(cold, "m", 99, "memory", 2, &done).rc);
    sync_log(cold);
    expect(cold, 2, RF_STORE_STORED, NULL);
    assert_rc_ok(submit_read(cold, "m", 3, &done));
    assert_int_equal(RF_STORE_FOUND, done.status);
    rf_blob_drop(rf_store_done_blob(&done));
    assert_int_equal(1, rf_store_stats(store_of(cold)).cold_reads);
}

/* While a key is read, its later operations wait and then run in order. Other keys do not wait. An older
 * write is refused with the newer version (D7). */
static void operations_keep_their_order(void **state)
{
    struct cold         *cold = *state;
    struct rf_store_done done;
    store_flushed(cold, "k", 20, "first");
    assert_int_equal(RF_PENDING, submit_read(cold, "k", 1, &done).rc);
    assert_int_equal(RF_PENDING, submit_apply(cold, "k", 30, "second", 2, &done).rc);
    assert_int_equal(RF_PENDING, submit_apply(cold, "k", 25, "late", 3, &done).rc);
    assert_int_equal(RF_PENDING, submit_read(cold, "k", 4, &done).rc);
    assert_int_equal(RF_PENDING, submit_apply(cold, "other", 5, "v", 5, &done).rc);
    sync_log(cold);
    expect(cold, 5, RF_STORE_STORED, NULL);
    assert_true(run_read(cold));
    assert_false(run_read(cold)); /* the other operations found the row in the memtable */
    expect(cold, 1, RF_STORE_FOUND, "first");
    sync_log(cold); /* a refusal waits as well, until the newer row is durable */
    expect(cold, 2, RF_STORE_STORED, NULL);
    expect(cold, 3, RF_STORE_NEWER, NULL);
    expect(cold, 4, RF_STORE_FOUND, "second");
    assert_int_equal(3, rf_store_stats(store_of(cold)).cold_waits);
}

/* When the disk is slow, a read that nobody waits for any more does not use it. The next operation on its key goes on. */
static void late_reads_do_not_use_the_disk(void **state)
{
    struct cold         *cold = *state;
    struct rf_store_done done;
    struct rf_row        key = {.key = rf_slice_str("key")};
    store_flushed(cold, "key", 100, "value");
    for (uint64_t tag = 1; tag <= 2; tag++) {
        struct rf_store_op op = {.kind = RF_STORE_READ,
                                 .tag = tag,
                                 .table = TEST_TABLE,
                                 .token = token_of("key"),
                                 .as.read.deadline_us = tag * 1000};
        set_row(&op, &key);
        assert_rc(RF_PENDING, submit(cold, &op, &done));
    }
    uint64_t before = cold->disk_reads;
    assert_true(run_read_at(cold, 1000));
    assert_int_equal(before, cold->disk_reads);
    expect(cold, 1, RF_STORE_BUSY, "");
    assert_true(run_read_at(cold, 1999));
    assert_true(cold->disk_reads > before);
    expect(cold, 2, RF_STORE_FOUND, "value");
}

/* A write that needs the old version waits for the disk, and is then refused (D7). */
static void old_writes_ask_the_disk(void **state)
{
    struct cold         *cold = *state;
    struct rf_store_done done;
    store_flushed(cold, "k", 20, "v");
    assert_int_equal(RF_PENDING, submit_apply(cold, "k", 10, "old", 1, &done).rc);
    assert_true(run_read(cold));
    done = take_done(cold);
    assert_int_equal(RF_STORE_NEWER, done.status);
    assert_int_equal(20, done.as.apply.version.hlc);
    /* A write that is newer than all files does not wait. */
    assert_int_equal(RF_PENDING, submit_apply(cold, "k", 21, "new", 2, &done).rc);
    assert_false(run_read(cold));
    sync_log(cold);
    expect(cold, 2, RF_STORE_STORED, NULL);
}

/* Rows of a partner are stored with one operation. Those that need an old version are not, and come back. */
static void rows_of_a_partner(void **state)
{
    struct cold         *cold = *state;
    struct rf_store_done done;
    struct rf_buf        rows = {0};
    char                 other[16] = "0";
    for (int i = 0; token_of(other) % 4 != token_of("k") % 4; i++) {
        snprintf(other, sizeof(other), "%d", i);
    }
    store_flushed(cold, "k", 20, "v");
    struct rf_row old = row_of("k", 10, "old");
    struct rf_row new = row_of(other, 5, "new");
    rf_row_encode(&rows, &old);
    rf_row_encode(&rows, &new);
    struct rf_store_op op = {.kind = RF_STORE_INGEST,
                             .tag = 1,
                             .table = TEST_TABLE,
                             .partition = (uint32_t)(token_of("k") % 4),
                             .as.ingest.blob = rf_blob_copy(rf_buf_slice(&rows))};
    op.as.ingest.rows = rf_slice(op.as.ingest.blob->data, op.as.ingest.blob->size);
    assert_rc(RF_PENDING, submit(cold, &op, &done));
    assert_false(run_read(cold));
    sync_log(cold);
    done = take_done(cold);
    assert_int_equal(RF_STORE_STORED, done.status);
    assert_true(rf_slice_eq(done.as.ingest.deferred, rf_slice(rows.data, rf_row_size(&old))));
    rf_blob_drop(rf_store_done_blob(&done));
    assert_rc_ok(submit_read(cold, other, 2, &done));
    assert_slice(done.as.read.row.value, "new");
    rf_blob_drop(rf_store_done_blob(&done));
    rf_buf_fini(&rows);
}

/* M1, M7 of core/control/topology/README.md: operations with another layout than the table's are refused, also a write that has waited for
 * the disk while the owners changed: a node that copies this one's rows may have passed the key. */
static void former_layouts_are_refused(void **state)
{
    struct cold         *cold = *state;
    struct rf_store_done done;
    store_flushed(cold, "k", 20, "v");
    rf_store_set_layout(store_of(cold), TEST_TABLE, 7, false);
    cold->layout = 7;
    assert_int_equal(RF_PENDING, submit_apply(cold, "k", 10, "old", 1, &done).rc);
    rf_store_set_layout(store_of(cold), TEST_TABLE, 8, false);
    assert_true(run_read(cold));
    expect(cold, 1, RF_STORE_DIFFERS, NULL);
    assert_rc_ok(submit_apply(cold, "k", 21, "new", 2, &done));
    assert_int_equal(RF_STORE_DIFFERS, done.status);
    cold->layout = 8;
    assert_int_equal(RF_PENDING, submit_apply(cold, "k", 21, "new", 3, &done).rc);
    sync_log(cold);
    expect(cold, 3, RF_STORE_STORED, NULL);
}

/* The files of a read stay open while a merge replaces and deletes them, and a row from a memtable stays
 * valid after its flush. */
static void files_stay_open(void **state)
{
    struct cold         *cold = *state;
    struct rf_store_done done;
    store_flushed(cold, "k", 10, "one");
    store_flushed(cold, "k", 30, "three");
    cold->warm = true;
    assert_int_equal(RF_STORE_STORED, put(store_of(cold), "k", 20, "two"));
    cold->warm = false;
    assert_int_equal(RF_PENDING, submit_read(cold, "k", 1, &done).rc);
    struct rf_cold_read *read = rf_store_cold_begin(store_of(cold));
    assert_non_null(read);
    flush_all(store_of(cold));
    rf_store_request_compaction(store_of(cold));
    struct rf_job *job = NULL;
    while ((job = rf_store_job_begin(store_of(cold))) != NULL) {
        while (!rf_job_step(job)) {
        }
        assert_rc_ok(rf_store_job_end(store_of(cold), job));
    }
    assert_int_equal(1, rf_store_stats(store_of(cold)).files);
    rf_cold_read_run(read, 0);
    rf_store_cold_end(store_of(cold), read);
    expect(cold, 1, RF_STORE_FOUND, "three");
}

/* A damaged block that a read found before it had to wait for the disk is recorded, even if a merge has
 * deleted its file meanwhile (D10). Method: the newest file is in memory and damaged, the older one is not in
 * memory. */
static void damage_before_the_disk(void **state)
{
    struct cold         *cold = *state;
    struct rf_store_done done;
    store_flushed(cold, "k", 10, "old");
    store_flushed(cold, "k", 30, "new");
    cold->flip = true;
    rf_log_setup((enum rf_log_level)(RF_LOG_ERROR + 1), NULL);
    assert_int_equal(RF_PENDING, submit_read(cold, "k", 1, &done).rc);
    struct rf_cold_read *read = rf_store_cold_begin(store_of(cold));
    assert_non_null(read);
    rf_store_request_compaction(store_of(cold));
    assert_int_equal(0, run_store_jobs(store_of(cold), 2000));
    assert_int_equal(1, rf_store_stats(store_of(cold)).files);
    rf_cold_read_run(read, 0);
    rf_store_cold_end(store_of(cold), read);
    done = take_done(cold);
    assert_int_equal(RF_STORE_CANNOT_SAY, done.status);
    assert_int_equal(1, rf_store_stats(store_of(cold)).damaged_blocks);
    rf_blob_drop(rf_store_done_blob(&done));
}

/* Two writes to a key with siblings that is on the disk: the second one waits for the first, and includes it. */
static void updates_keep_their_order(void **state)
{
    struct cold         *cold = *state;
    struct rf_store_done done;
    struct rf_set        set;
    store_flushed(cold, "k", 20, "old");
    for (uint64_t tag = 1; tag <= 2; tag++) {
        struct rf_row      row = row_of("k", 30, tag == 1 ? "first" : "second");
        struct rf_store_op op = {
            .kind = RF_STORE_UPDATE, .tag = tag, .table = TEST_TABLE, .token = token_of("k")};
        assert_rc_ok(rf_row_copy(&row, &op.as.update.row));
        assert_int_equal(RF_PENDING, submit(cold, &op, &done).rc);
    }
    assert_true(run_read(cold));
    cold->warm = true; /* the second one asks the file again, which is in memory now */
    (void)run_read(cold);
    expect(cold, 1, RF_STORE_UPDATED, NULL);
    expect(cold, 2, RF_STORE_UPDATED, NULL);
    sync_log(cold);
    assert_rc_ok(submit_read(cold, "k", 3, &done));
    assert_rc_ok(rf_set_open(&done.as.update.row, &set));
    assert_int_equal(3, set.n_values);
    assert_slice(rf_set_value_at(&set, 1).bytes, "first");
    assert_slice(rf_set_value_at(&set, 2).bytes, "second");
    rf_blob_drop(rf_store_done_blob(&done));
}

/* Too many waiting operations get an answer instead of more memory. All accepted ones are answered, and
 * operations that did not begin are released at the end. */
static void waiting_has_a_limit(void **state)
{
    struct cold         *cold = *state;
    struct rf_store_done done;
    store_flushed(cold, "k", 20, "v");
    for (unsigned i = 0; i < RF_COLD_MAX; i++) {
        assert_int_equal(RF_PENDING, submit_read(cold, "k", i, &done).rc);
    }
    assert_rc_ok(submit_read(cold, "k", 7777, &done));
    assert_int_equal(RF_STORE_BUSY, done.status);
    cold->warm = true;
    assert_true(run_read(cold));
    for (unsigned i = 0; i < RF_COLD_MAX; i++) {
        expect(cold, i, RF_STORE_FOUND, "v");
    }
    cold->warm = false;
    assert_int_equal(RF_PENDING, submit_read(cold, "k", 1, &done).rc);
    assert_int_equal(RF_PENDING, submit_read(cold, "k", 2, &done).rc);
}

/* A scan returns the same rows from disk as from memory, for every size of answer, while memtables are
 * flushed. */
static void scans(void **state)
{
    struct cold *cold = *state;
    char         key[16];
    for (unsigned i = 0; i < 300; i++) {
        snprintf(key, sizeof(key), "%u", i % 200);
        assert_int_equal(RF_STORE_STORED, put(store_of(cold), key, 10 + i, "some value"));
        if (i % 90 == 89) {
            flush_all(store_of(cold));
        }
    }
    for (uint32_t max = 1; max < 20000; max = max * 5 + 1) {
        unsigned seen = 0;
        for (uint32_t partition = 0; partition < 4; partition++) {
            struct rf_store_op   next = {.kind = RF_STORE_SCAN,
                                         .table = TEST_TABLE,
                                         .as.scan.tokens.last = UINT64_MAX,
                                         .partition = partition,
                                         .as.scan.max_bytes = max};
            struct rf_store_done done = {.as.scan.more = true};
            while (done.as.scan.more) {
                struct rf_store_op op = next;
                struct rf_blob    *start = next.as.scan.blob;
                rf_blob_take(rf_store_op_blob(&op));
                assert_int_equal(RF_PENDING, submit(cold, &op, &done).rc);
                assert_true(run_read(cold));
                done = take_done(cold);
                rf_blob_drop(start);
                assert_int_equal(RF_STORE_FOUND, done.status);
                struct rf_slice rows = done.as.scan.gathered;
                struct rf_row   row;
                while (rows.size != 0) {
                    assert_rc_ok(rf_row_decode(&rows, &row));
                    seen++;
                }
                next.as.scan.tokens.first = done.as.scan.last_token;
                set_row(&next, &(struct rf_row){.key = row.key});
                rf_blob_drop(rf_store_done_blob(&done));
            }
            rf_blob_drop(rf_store_op_blob(&next));
        }
        assert_int_equal(200, seen);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(reads_of_files, set_up, tear_down),
        cmocka_unit_test_setup_teardown(operations_keep_their_order, set_up, tear_down),
        cmocka_unit_test_setup_teardown(late_reads_do_not_use_the_disk, set_up, tear_down),
        cmocka_unit_test_setup_teardown(old_writes_ask_the_disk, set_up, tear_down),
        cmocka_unit_test_setup_teardown(rows_of_a_partner, set_up, tear_down),
        cmocka_unit_test_setup_teardown(former_layouts_are_refused, set_up, tear_down),
        cmocka_unit_test_setup_teardown(files_stay_open, set_up, tear_down),
        cmocka_unit_test_setup_teardown(damage_before_the_disk, set_up, tear_down),
        cmocka_unit_test_setup_teardown(updates_keep_their_order, set_up, tear_down),
        cmocka_unit_test_setup_teardown(waiting_has_a_limit, set_up, tear_down),
        cmocka_unit_test_setup_teardown(scans, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
