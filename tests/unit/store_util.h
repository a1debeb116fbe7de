/* An engine with one store, driven from the test, for tests of the storage engine. */
#ifndef RF_STORE_UTIL_H
#define RF_STORE_UTIL_H

#include <stdio.h>
#include <stdlib.h>

#include "base/hash.h"
#include "storage/db.h"
#include "test_util.h"

#define TEST_TABLE 100u

struct store_fixture {
    struct rf_db_config config;
    struct rf_db       *db;
    struct rf_err       error;
    char                dir[64];
};

/* One shard, four partitions, small limits. */
static inline struct rf_db_config small_config(struct rf_fs fs, const char *dir)
{
    static const uint64_t tables[1] = {TEST_TABLE};
    return (struct rf_db_config){.fs = fs,
                                 .dir = dir,
                                 .n_partitions = 4,
                                 .n_shards = 1,
                                 .segment_max = 4096,
                                 .tables = tables,
                                 .n_tables = 1,
                                 .random = 77};
}

static inline void remove_temp_dir(const char *dir)
{
    char command[128];
    snprintf(command, sizeof(command), "rm -rf '%s'", dir);
    assert_int_equal(0, system(command));
}

static inline void remove_if_passed(int status, void *dir)
{
    if (status == 0) {
        remove_temp_dir(dir);
    }
}

/* Makes a folder and prints its name. It is deleted when the program has passed, and kept otherwise. A child process must
 * therefore end with _exit. */
static inline void make_temp_dir(char dir[64])
{
    static char parent[32];
    if (parent[0] == 0) {
        snprintf(parent, sizeof(parent), "/tmp/ringfort-test-XXXXXX");
        assert_non_null(mkdtemp(parent));
        assert_int_equal(0, on_exit(remove_if_passed, parent));
    }
    snprintf(dir, 64, "%s/XXXXXX", parent);
    assert_non_null(mkdtemp(dir));
    print_message("Its files are in %s\n", dir);
}

static inline uint64_t token_of(const char *key)
{
    return rf_hash64(rf_slice_str(key), 0);
}

static inline struct rf_row row_of(const char *key, uint64_t hlc, const char *value)
{
    return (struct rf_row){
        .version = {hlc, 1}, .key = rf_slice_str(key), .value = rf_slice_str(value)};
}

/* Gives the operation a copy of the row; a READ, and a SCAN that resumes, only of its key. */
static inline void set_row(struct rf_store_op *op, const struct rf_row *row)
{
    struct rf_row copy;
    assert_rc_ok(rf_row_copy(row, &copy));
    switch ((int)op->kind) {
    case RF_STORE_APPLY:
        op->as.apply.row = copy;
        break;
    case RF_STORE_READ:
        op->as.read.key = copy.key;
        op->as.read.blob = copy.blob;
        break;
    case RF_STORE_PREPARE:
    case RF_STORE_ACCEPT:
    case RF_STORE_RECALL:
        op->as.paxos.row = copy;
        break;
    case RF_STORE_SCAN:
        op->as.scan.after_key = copy.key;
        op->as.scan.blob = copy.blob;
        break;
    default:
        assert_int_equal(RF_STORE_UPDATE, op->kind);
        op->as.update.row = copy;
    }
}

/* Starts an apply. The row is copied. */
static inline struct rf_result start_apply(struct rf_store *store, uint64_t table,
                                           const struct rf_row *row, enum rf_apply_mode mode,
                                           struct rf_store_done *done)
{
    struct rf_store_op op = {.kind = RF_STORE_APPLY,
                             .as.apply.mode = mode,
                             .tag = 1,
                             .table = table,
                             .token = rf_hash64(row->key, 0)};
    assert_rc_ok(rf_row_copy(row, &op.as.apply.row));
    return rf_lsm_ops.submit(store, &op, done);
}

/* Reads what waits for the disk, writes all waiting groups, and returns the single completion. On a busy machine
 * a look-up may have to wait for the disk although its file was just written. */
static inline struct rf_store_done finish_one(struct rf_store *store)
{
    struct rf_store_done done = {0};
    struct rf_cold_read *read = rf_store_cold_begin(store);
    for (; read != NULL; read = rf_store_cold_begin(store)) {
        rf_cold_read_run(read, 0);
        rf_store_cold_end(store, read);
    }
    if (rf_store_log_begin(store)) {
        rf_store_log_run(store);
        rf_store_log_end(store);
    }
    assert_int_equal(1, rf_lsm_ops.poll(store, &done, 1));
    return done;
}

static inline enum rf_store_status apply_row(struct rf_store *store, uint64_t table,
                                             const struct rf_row *row, enum rf_apply_mode mode)
{
    struct rf_store_done done;
    struct rf_result     result = start_apply(store, table, row, mode, &done);
    if (result.rc == RF_PENDING) {
        done = finish_one(store);
    }
    assert_int_equal(RF_STORE_APPLY, done.kind);
    return done.status;
}

static inline enum rf_store_status put(struct rf_store *store, const char *key, uint64_t hlc,
                                       const char *value)
{
    struct rf_row row = row_of(key, hlc, value);
    return apply_row(store, TEST_TABLE, &row, RF_APPLY_MERGE);
}

/* The caller drops rf_store_done_blob(&done). */
static inline struct rf_store_done read_key(struct rf_store *store, uint64_t table,
                                            struct rf_slice key)
{
    struct rf_store_done done;
    struct rf_row        row = {.key = key};
    struct rf_store_op   op = {
        .kind = RF_STORE_READ, .tag = 2, .table = table, .token = rf_hash64(key, 0)};
    set_row(&op, &row);
    if (rf_lsm_ops.submit(store, &op, &done).rc == RF_PENDING) {
        done = finish_one(store);
    }
    assert_int_equal(RF_STORE_READ, done.kind);
    return done;
}

/* Fails unless the key has exactly this value; NULL means absent. */
static inline void assert_value(struct rf_store *store, const char *key, const char *value)
{
    struct rf_store_done done = read_key(store, TEST_TABLE, rf_slice_str(key));
    if (value == NULL) {
        assert_int_equal(RF_STORE_ABSENT, done.status);
    } else {
        assert_int_equal(RF_STORE_FOUND, done.status);
        assert_slice(done.as.read.row.value, value);
    }
    rf_blob_drop(rf_store_done_blob(&done));
}

static inline struct rf_meta meta_of(struct rf_db *db, const char *key)
{
    struct rf_meta meta = {0};
    assert_rc_ok(rf_db_meta(db, key, &meta));
    return meta;
}

static inline void open_db(struct store_fixture *fixture)
{
    struct rf_table_policy policy = {.id = TEST_TABLE};
    assert_rc_ok(rf_db_open(&fixture->config, &fixture->db, &fixture->error));
    assert_rc_ok(rf_db_add_table(fixture->db, &policy));
}

static inline void reopen_db(struct store_fixture *fixture)
{
    rf_db_close(fixture->db);
    open_db(fixture);
}

static inline void set_store_time(struct rf_store *store, uint64_t ms)
{
    rf_store_set_time(store, (struct rf_time){.mono_us = ms * 1000, .wall_ms = ms}, ms);
}

/* Runs jobs until none is due. Returns the number of failed jobs. */
static inline unsigned run_store_jobs(struct rf_store *store, uint64_t wall_ms)
{
    unsigned       failed = 0;
    struct rf_job *job = NULL;
    set_store_time(store, wall_ms);
    while (failed == 0 && (job = rf_store_job_begin(store)) != NULL) {
        while (!rf_job_step(job)) {
        }
        failed += !rf_ok(rf_store_job_end(store, job));
        rf_store_check(store);
    }
    return failed;
}

#endif
