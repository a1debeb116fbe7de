/* The store of one shard with real files (S28, S30, S33, S36, D5, D7). */
#include "store_util.h"

#include "io/fs_posix.h"
#include "storage/db_private.h"
#include "storage/file/identity.h"

#include <unistd.h>

#include "base/crc.h"
#include "format/codec.h"

static int make_store(void **state)
{
    struct store_fixture *fixture = calloc(1, sizeof(*fixture));
    make_temp_dir(fixture->dir);
    fixture->config = small_config(rf_fs_posix(), fixture->dir);
    open_db(fixture);
    *state = fixture;
    return 0;
}

static int drop_store(void **state)
{
    struct store_fixture *fixture = *state;
    rf_db_close(fixture->db);
    free(fixture);
    return 0;
}

/* Writes, and reads of rows that are not durable yet, are answered only after the sync (D5). */
static void answers_wait_for_the_sync(void **state)
{
    struct store_fixture *fixture = *state;
    struct rf_store      *store = rf_db_store(fixture->db, 0);
    struct rf_store_done  done;
    struct rf_row         row = row_of("k", 10, "v");
    struct rf_store_op    op = {.kind = RF_STORE_READ, .tag = 9, .table = TEST_TABLE};
    assert_int_equal(RF_PENDING, start_apply(store, TEST_TABLE, &row, RF_APPLY_MERGE, &done).rc);
    set_row(&op, &row);
    op.token = token_of("k");
    assert_int_equal(RF_PENDING, rf_lsm_ops.submit(store, &op, &done).rc);
    assert_int_equal(0, rf_lsm_ops.poll(store, &done, 1));
    assert_true(rf_store_log_begin(store));
    assert_int_equal(0, rf_lsm_ops.poll(store, &done, 1));
    rf_store_log_run(store);
    rf_store_log_end(store);
    assert_int_equal(1, rf_lsm_ops.poll(store, &done, 1));
    assert_int_equal(RF_STORE_STORED, done.status);
    assert_int_equal(1, rf_lsm_ops.poll(store, &done, 1));
    assert_int_equal(9, done.tag);
    assert_int_equal(RF_STORE_FOUND, done.status);
    rf_blob_drop(rf_store_done_blob(&done));
    assert_int_equal(2, rf_store_stats(store).applies + rf_store_stats(store).reads);
}

static void set_mode(struct store_fixture *fixture, enum rf_sync_mode mode, uint32_t interval_ms)
{
    struct rf_table_policy policy = {
        .id = TEST_TABLE, .sync = mode, .sync_interval_ms = interval_ms};
    assert_rc_ok(rf_db_add_table(fixture->db, &policy));
}

/* Runs a turn of the host at this time. Returns whether the log had work. */
static bool turn(struct rf_store *store, uint64_t mono_us)
{
    rf_store_set_log_time(store, mono_us);
    bool begun = rf_store_log_begin(store);
    if (begun) {
        rf_store_log_run(store);
        rf_store_log_end(store);
    }
    return begun;
}

static bool all_durable(const struct rf_store *store)
{
    return rf_wal_durable_seq(store->log.wal) + 1 == rf_wal_next_seq(store->log.wal);
}

/* In a table with `interval`, a write is acknowledged when it is in the file. One sync within the interval
 * covers all earlier writes. Reads do not wait for the sync (D5). */
static void interval_acknowledges_the_write(void **state)
{
    struct store_fixture *fixture = *state;
    struct rf_store      *store = rf_db_store(fixture->db, 0);
    struct rf_store_done  done;
    set_mode(fixture, RF_SYNC_INTERVAL, 10);
    rf_store_set_log_time(store, 1000000);
    assert_true(rf_store_log_wake_us(store) == UINT64_MAX);
    struct rf_row row = row_of("k", 10, "v");
    assert_int_equal(RF_PENDING, start_apply(store, TEST_TABLE, &row, RF_APPLY_MERGE, &done).rc);
    /* not while only the process has the row */
    assert_int_equal(0, rf_lsm_ops.poll(store, &done, 1));
    assert_true(turn(store, 1001000));
    assert_int_equal(1, rf_lsm_ops.poll(store, &done, 1));
    assert_int_equal(RF_STORE_STORED, done.status);
    assert_false(all_durable(store));
    done = read_key(store, TEST_TABLE, rf_slice_str("k"));
    assert_int_equal(RF_STORE_FOUND, done.status);
    assert_false(all_durable(store));
    rf_blob_drop(rf_store_done_blob(&done));
    assert_int_equal(RF_STORE_STORED, put(store, "other", 10, "v"));
    assert_false(all_durable(store));
    assert_true(rf_store_log_wake_us(store) == 1010000);
    assert_false(turn(store, 1009999));
    assert_true(turn(store, 1010000));
    assert_true(all_durable(store));
    assert_false(turn(store, 1100000));
}

/* With `none`, only the end of a segment and an orderly stop sync the log (D5). */
static void none_asks_for_no_sync(void **state)
{
    struct store_fixture *fixture = *state;
    struct rf_store      *store = rf_db_store(fixture->db, 0);
    char                  key[16];
    set_mode(fixture, RF_SYNC_NONE, 0);
    rf_store_set_log_time(store, 1000000);
    assert_int_equal(RF_STORE_STORED, put(store, "k", 10, "v"));
    assert_false(turn(store, 1999999));
    assert_true(turn(store, 2000000)); /* the mark of an idle log, which is not a sync */
    assert_false(turn(store, 90000000));
    assert_true(rf_store_log_wake_us(store) == UINT64_MAX);
    assert_int_equal(0, rf_wal_durable_seq(store->log.wal));
    for (unsigned i = 0; i < 100; i++) { /* segments of 4 KiB */
        snprintf(key, sizeof(key), "k%u", i);
        assert_int_equal(RF_STORE_STORED, put(store, key, 10, "v"));
    }
    assert_true(rf_wal_durable_seq(store->log.wal) > 10);
    assert_false(all_durable(store));
    rf_store_log_close(store);
    assert_true(all_durable(store));
    assert_int_equal(RF_STORE_FAILED, put(store, "late", 10, "v"));
    reopen_db(fixture);
    assert_int_equal(0, rf_db_recovery(fixture->db).unclean_logs);
    reopen_db(fixture); /* nothing was written in between */
    assert_int_equal(0, rf_db_recovery(fixture->db).unclean_logs);
    store = rf_db_store(fixture->db, 0);
    assert_value(store, "k99", "v");
    assert_int_equal(RF_STORE_STORED, put(store, "more", 10, "v"));
    reopen_db(fixture);
    assert_int_equal(1, rf_db_recovery(fixture->db).unclean_logs);
}

/* Tables with different durability share the log. A `group` write is durable before its acknowledgement, and
 * so is a row that was written without a sync before its table became `group` (D5). */
static void modes_share_the_log(void **state)
{
    struct store_fixture  *fixture = *state;
    struct rf_store       *store = rf_db_store(fixture->db, 0);
    struct rf_store_done   done;
    struct rf_table_policy strict = {.id = TEST_TABLE + 1};
    assert_rc_ok(rf_db_add_table(fixture->db, &strict));
    set_mode(fixture, RF_SYNC_INTERVAL, 10);
    rf_store_set_log_time(store, 1000000);
    struct rf_row row = row_of("k", 10, "v");
    assert_int_equal(RF_PENDING, start_apply(store, TEST_TABLE, &row, RF_APPLY_MERGE, &done).rc);
    /* The group with this row is being written without a sync when the `group` write arrives. */
    assert_true(rf_store_log_begin(store));
    assert_int_equal(RF_PENDING,
                     start_apply(store, TEST_TABLE + 1, &row, RF_APPLY_MERGE, &done).rc);
    rf_store_log_run(store);
    rf_store_log_end(store);
    assert_int_equal(1, rf_lsm_ops.poll(store, &done, 1));
    assert_false(all_durable(store));
    assert_true(turn(store, 1000001));
    assert_int_equal(1, rf_lsm_ops.poll(store, &done, 1));
    assert_true(all_durable(store));
    assert_true(rf_store_log_wake_us(store) > 1010000); /* that sync covered both */
    assert_int_equal(RF_STORE_STORED, put(store, "k", 11, "w"));
    assert_false(all_durable(store));
    set_mode(fixture, RF_SYNC_GROUP, 0);
    assert_value(store, "k", "w"); /* waits and causes a sync */
    assert_true(all_durable(store));
}

/* Rows merge by version in any order. REFUSE_IF_NEWER returns the newer version (D7). */
static void newest_wins(void **state)
{
    struct store_fixture *fixture = *state;
    struct rf_store      *store = rf_db_store(fixture->db, 0);
    struct rf_store_done  done;
    assert_int_equal(RF_STORE_STORED, put(store, "k", 20, "new"));
    assert_int_equal(RF_STORE_STORED, put(store, "k", 10, "old"));
    assert_value(store, "k", "new");
    assert_value(store, "other", NULL);
    struct rf_row row = row_of("k", 15, "late");
    assert_rc_ok(start_apply(store, TEST_TABLE, &row, RF_APPLY_REFUSE_IF_NEWER, &done));
    assert_int_equal(RF_STORE_NEWER, done.status);
    assert_int_equal(20, done.as.apply.version.hlc);
    row = row_of("k", 20, "");
    row.flags = RF_ROW_TOMBSTONE;
    assert_int_equal(RF_STORE_STORED, apply_row(store, TEST_TABLE, &row, RF_APPLY_MERGE));
    /* A write with the memtable's highest clock value must still be compared with its rows. */
    assert_int_equal(RF_STORE_STORED, put(store, "k", 20, "loses"));
    done = read_key(store, TEST_TABLE, rf_slice_str("k"));
    assert_int_equal(RF_ROW_TOMBSTONE, done.as.read.row.flags);
    rf_blob_drop(rf_store_done_blob(&done));
}

/* When a version arrived by repair and was replaced since, its own late write is answered as stored. After
 * more repairs than the store remembers, it is not (D7). */
static void repaired_version_was_stored(void **state)
{
    struct store_fixture *fixture = *state;
    struct rf_store      *store = rf_db_store(fixture->db, 0);
    struct rf_store_done  done;
    struct rf_row         row = row_of("k", 10, "first");
    assert_int_equal(RF_STORE_STORED, apply_row(store, TEST_TABLE, &row, RF_APPLY_REPAIR));
    assert_int_equal(RF_STORE_STORED, put(store, "k", 9000, "second"));
    assert_int_equal(RF_STORE_STORED, apply_row(store, TEST_TABLE, &row, RF_APPLY_REFUSE_IF_NEWER));
    row = row_of("k", 11, "never seen");
    assert_rc_ok(start_apply(store, TEST_TABLE, &row, RF_APPLY_REFUSE_IF_NEWER, &done));
    assert_int_equal(RF_STORE_NEWER, done.status);
    for (uint64_t i = 0; i < RF_REPAIRS_KEPT; i++) {
        row = row_of("other", 100 + i, "v");
        assert_int_equal(RF_STORE_STORED, apply_row(store, TEST_TABLE, &row, RF_APPLY_REPAIR));
    }
    row = row_of("k", 10, "first");
    assert_rc_ok(start_apply(store, TEST_TABLE, &row, RF_APPLY_REFUSE_IF_NEWER, &done));
    assert_int_equal(RF_STORE_FAILED, done.status);
    row = row_of("k", 8000, "later than those");
    assert_rc_ok(start_apply(store, TEST_TABLE, &row, RF_APPLY_REFUSE_IF_NEWER, &done));
    assert_int_equal(RF_STORE_NEWER, done.status);
    assert_value(store, "k", "second");
}

/* All acknowledged rows exist after any number of restarts (S30). */
static void reopen_keeps_everything(void **state)
{
    struct store_fixture *fixture = *state;
    char                  key[32];
    for (uint64_t i = 0; i < 200; i++) {
        snprintf(key, sizeof(key), "key/%u", (unsigned)i % 150);
        assert_int_equal(RF_STORE_STORED, put(rf_db_store(fixture->db, 0), key, 10 + i, key));
    }
    uint64_t node = rf_db_node(fixture->db);
    for (unsigned round = 0; round < 3; round++) {
        uint64_t generation = rf_db_generation(fixture->db);
        reopen_db(fixture);
        assert_int_equal(node, rf_db_node(fixture->db));
        assert_int_equal(generation + 1, rf_db_generation(fixture->db));
        for (unsigned i = 0; i < 150; i++) {
            snprintf(key, sizeof(key), "key/%u", i);
            assert_value(rf_db_store(fixture->db, 0), key, key);
        }
    }
}

/* A change of the number of shards loses no row. */
static void shards_change(void **state)
{
    struct store_fixture *fixture = *state;
    char                  key[32];
    for (unsigned shards = 3; shards >= 1; shards--) {
        fixture->config.n_shards = shards;
        reopen_db(fixture);
        for (unsigned i = 0; i < 40; i++) {
            snprintf(key, sizeof(key), "%u/%u", shards, i);
            uint32_t shard = rf_db_shard_of(fixture->db, token_of(key));
            put(rf_db_store(fixture->db, shard), key, 5, key);
        }
    }
    reopen_db(fixture);
    for (unsigned i = 0; i < 120; i++) {
        snprintf(key, sizeof(key), "%u/%u", 1 + i % 3, i / 3);
        assert_value(rf_db_store(fixture->db, 0), key, key);
    }
}

/* Rows of the meta table are found after a restart. A second process on the same directory is refused. */
static void meta_and_lock(void **state)
{
    struct store_fixture *fixture = *state;
    struct rf_row         row = row_of("ceiling/000", 99, "");
    struct rf_db         *second = NULL;
    apply_row(rf_db_store(fixture->db, 0), RF_TABLE_META, &row, RF_APPLY_MERGE);
    assert_rc(RF_CONFLICT, rf_db_open(&fixture->config, &second, &fixture->error));
    assert_non_null(strstr(fixture->error.text, "another process"));
    reopen_db(fixture);
    assert_int_equal(99, meta_of(fixture->db, "ceiling/000").hlc);
    assert_int_equal(0, meta_of(fixture->db, "ceiling/001").hlc);
}

/* A damaged identity file is refused and not replaced. */
static void identity_is_checked(void **state)
{
    struct store_fixture *fixture = *state;
    struct rf_identity    identity;
    struct rf_db         *db = NULL;
    char                  path[128];
    uint8_t               bytes[56];
    rf_db_close(fixture->db);
    snprintf(path, sizeof(path), "%s/identity", fixture->dir);
    FILE *file = fopen(path, "r+b");
    assert_int_equal(56, fread(bytes, 1, 56, file));
    for (int i = 0; i < 56; i++) {
        bytes[i] ^= 1;
        rewind(file);
        fwrite(bytes, 1, 56, file);
        fflush(file);
        assert_rc(RF_CORRUPT, rf_identity_read(fixture->config.fs, fixture->dir, &identity));
        bytes[i] ^= 1;
    }
    assert_rc(RF_CORRUPT, rf_db_open(&fixture->config, &db, &fixture->error));
    assert_non_null(strstr(fixture->error.text, "identity"));
    rewind(file);
    fwrite(bytes, 1, 56, file);
    fclose(file);
    open_db(fixture);
}

/* The cluster's id becomes part of the identity and never changes. An identity of format 1 can be read, and
 * leaves open whether the directory was part of a cluster. */
static void identity_keeps_the_cluster(void **state)
{
    struct store_fixture *fixture = *state;
    char                  path[128];
    uint8_t               bytes[56];
    assert_true(rf_db_cluster(fixture->db) == 0);
    assert_false(rf_db_cluster_unsure(fixture->db));
    assert_rc_ok(rf_db_keep_cluster(fixture->db, 77));
    assert_rc_ok(rf_db_keep_cluster(fixture->db, 77));
    reopen_db(fixture);
    assert_true(rf_db_cluster(fixture->db) == 77);
    assert_rc(RF_CONFLICT, rf_db_keep_cluster(fixture->db, 78));
    uint64_t node = rf_db_node(fixture->db);
    uint64_t generation = rf_db_generation(fixture->db);
    rf_db_close(fixture->db);
    snprintf(path, sizeof(path), "%s/identity", fixture->dir);
    FILE *file = fopen(path, "r+b");
    assert_int_equal(56, fread(bytes, 1, 56, file));
    rf_store_le(bytes + 8, 1, 4);
    rf_store_le(bytes + 4, rf_crc32c(0, rf_slice(bytes + 8, 24)), 4);
    rewind(file);
    fwrite(bytes, 1, 32, file);
    fclose(file);
    assert_int_equal(0, truncate(path, 32));
    for (int i = 0; i < 2; i++) { /* also at later starts */
        open_db(fixture);
        assert_true(rf_db_node(fixture->db) == node);
        assert_true(rf_db_generation(fixture->db) == generation + 1 + (uint64_t)i);
        assert_true(rf_db_cluster_unsure(fixture->db));
        rf_db_close(fixture->db);
    }
    open_db(fixture);
    assert_rc_ok(rf_db_keep_cluster(fixture->db, 77));
    assert_false(rf_db_cluster_unsure(fixture->db));
}

/* The node still runs for a moment after rf_db_raise. No later write of the identity takes the raise back. */
static void identity_keeps_a_raise(void **state)
{
    struct store_fixture *fixture = *state;
    for (uint64_t raised = 100; raised <= 200; raised += 100) {
        uint64_t own = rf_db_generation(fixture->db);
        assert_rc_ok(rf_db_raise(fixture->db, raised));
        assert_rc_ok(raised == 100 ? rf_db_keep_cluster(fixture->db, 77)
                                   : rf_db_keep_generation(fixture->db, own + 1));
        reopen_db(fixture);
        assert_int_equal(raised + 1, rf_db_generation(fixture->db));
        assert_int_equal(4, rf_db_recovery(fixture->db).lost_partitions);
    }
    assert_int_equal(77, rf_db_cluster(fixture->db));
}

/* ---- Scans -------------------------------------------------------------------------------- */

/* The parts of a scan contain together exactly the rows of the partition, in order. */
static void scan_in_pieces(void **state)
{
    struct store_fixture *fixture = *state;
    struct rf_store      *store = rf_db_store(fixture->db, 0);
    char                  key[32];
    unsigned              seen = 0;
    for (unsigned i = 0; i < 200; i++) {
        snprintf(key, sizeof(key), "key/%u", i);
        put(store, key, 10, key);
    }
    for (uint32_t p = 0; p < 4; p++) {
        struct rf_store_op   op = {.kind = RF_STORE_SCAN,
                                   .table = TEST_TABLE,
                                   .partition = p,
                                   .as.scan.tokens.last = UINT64_MAX,
                                   .as.scan.max_bytes = 100};
        struct rf_store_done done = {.as.scan.more = true};
        uint64_t             last = 0;
        while (done.as.scan.more) {
            assert_int_equal(p, rf_db_op_shard(fixture->db, &op) + p);
            assert_rc_ok(rf_lsm_ops.submit(store, &op, &done));
            assert_int_equal(RF_STORE_FOUND, done.status);
            struct rf_slice rows = done.as.scan.gathered;
            struct rf_row   row = {0};
            while (rows.size != 0) {
                assert_rc_ok(rf_row_decode(&rows, &row));
                uint64_t token = rf_hash64(row.key, 0);
                assert_int_equal(p, token & 3);
                assert_true(token > last);
                last = token;
                seen++;
            }
            assert_int_equal(done.as.scan.last_token, last);
            op.as.scan.tokens.first = last;
            set_row(&op, &(struct rf_row){.key = row.key});
            rf_blob_drop(rf_store_done_blob(&done));
        }
        rf_blob_drop(rf_store_op_blob(&op));
    }
    assert_int_equal(200, seen);
}

/* ---- A failing disk ----------------------------------------------------------------------- */

/* Real files, with a sync that fails once and is counted. */
struct failing_fs {
    struct rf_fs_ops ops;
    unsigned         syncs;
    bool             fail;
};

static struct rf_result failing_sync(void *context, struct rf_file file)
{
    struct failing_fs *failing = context;
    failing->syncs++;
    bool fail = failing->fail;
    failing->fail = false;
    return fail ? rf_result(RF_IO_ERROR) : rf_fs_posix().ops->sync(NULL, file);
}

/* A failed sync is final: waiting writes fail, and nothing more is acknowledged or tried again. */
static void failed_sync_is_final(void **state)
{
    struct store_fixture *fixture = *state;
    struct failing_fs     failing = {.ops = *rf_fs_posix().ops};
    failing.ops.sync = failing_sync;
    fixture->config.fs = (struct rf_fs){&failing.ops, &failing};
    reopen_db(fixture);
    struct rf_store *store = rf_db_store(fixture->db, 0);
    assert_int_equal(RF_STORE_STORED, put(store, "before", 1, "v"));
    failing.fail = true;
    assert_int_equal(RF_STORE_FAILED, put(store, "lost", 1, "v"));
    unsigned syncs = failing.syncs;
    assert_int_equal(RF_STORE_FAILED, put(store, "refused", 1, "v"));
    assert_int_equal(syncs, failing.syncs);
    assert_int_equal(1, rf_store_stats(store).read_only);
    assert_value(store, "before", "v");
    struct rf_store_done done = read_key(store, TEST_TABLE, rf_slice_str("lost"));
    /* a row that may disappear must not be visible */
    assert_int_equal(RF_STORE_FAILED, done.status);
    rf_db_close(fixture->db);
    fixture->config.fs = rf_fs_posix();
    open_db(fixture);
    assert_value(rf_db_store(fixture->db, 0), "before", "v");
}

/* The reserve of a full disk is only for rows that the cluster has already acknowledged, and for the node's
 * own tables. A new value is refused, also one with a client's timestamp. */
static void reserve_is_for_repairs(void **state)
{
    struct store_fixture *fixture = *state;
    struct rf_store      *store = rf_db_store(fixture->db, 0);
    struct rf_row         row = row_of("key", 1, "v");
    store->disk.space->level = RF_SPACE_FULL;
    assert_int_equal(RF_STORE_FULL, apply_row(store, TEST_TABLE, &row, RF_APPLY_MERGE));
    assert_int_equal(RF_STORE_FULL, apply_row(store, TEST_TABLE, &row, RF_APPLY_REFUSE_IF_NEWER));
    assert_int_equal(RF_STORE_STORED, apply_row(store, RF_TABLE_HINTS, &row, RF_APPLY_MERGE));
    assert_int_equal(RF_STORE_STORED, apply_row(store, RF_TABLE_META, &row, RF_APPLY_MERGE));
    assert_int_equal(RF_STORE_STORED, apply_row(store, TEST_TABLE, &row, RF_APPLY_REPAIR));
    assert_value(store, "key", "v");
    store->disk.space->level = RF_SPACE_CRITICAL;
    row.version.hlc = 2;
    assert_int_equal(RF_STORE_FULL, apply_row(store, RF_TABLE_HINTS, &row, RF_APPLY_MERGE));
    assert_int_equal(RF_STORE_FULL, apply_row(store, TEST_TABLE, &row, RF_APPLY_REPAIR));
    assert_int_equal(RF_STORE_STORED, apply_row(store, RF_TABLE_META, &row, RF_APPLY_MERGE));
    row.flags = RF_ROW_TOMBSTONE;
    assert_int_equal(RF_STORE_STORED, apply_row(store, TEST_TABLE, &row, RF_APPLY_MERGE));
    store->disk.space->level = RF_SPACE_OK;
}

/* A write with an idempotency key may have more bytes than a group of the log normally gets, as a plain one may, also behind other
 * rows (D17). */
static void large_writes_with_a_key(void **state)
{
    struct store_fixture *fixture = *state;
    struct rf_store      *store = rf_db_store(fixture->db, 0);
    struct rf_row         small = row_of("small", 1, "v");
    struct rf_store_done  done[2];
    struct rf_buf         value = {0};
    assert_non_null(rf_buf_reserve(&value, 33u << 20));
    memset(value.data, 'x', 33u << 20);
    struct rf_row row = {
        .version = {2, 1}, .key = rf_slice_str("large"), .value = rf_slice(value.data, 33u << 20)};
    struct rf_store_op op = {.kind = RF_STORE_APPLY,
                             .table = TEST_TABLE,
                             .token = token_of("large"),
                             .as.apply.idem = {.hash = {1}, .ballot = {2, 1}, .until_ms = 1000}};
    assert_rc_ok(rf_row_copy(&row, &op.as.apply.row));
    rf_buf_fini(&value);
    assert_int_equal(RF_PENDING,
                     start_apply(store, TEST_TABLE, &small, RF_APPLY_MERGE, &done[0]).rc);
    assert_int_equal(RF_PENDING, rf_lsm_ops.submit(store, &op, &done[0]).rc);
    assert_true(rf_store_log_begin(store));
    rf_store_log_run(store);
    rf_store_log_end(store);
    assert_int_equal(2, rf_lsm_ops.poll(store, done, 2));
    assert_int_equal(RF_STORE_STORED, done[1].status);
}

/* Who copies the records of agreements gets those that still matter. */
static void records_that_are_over_stay(void **state)
{
    struct store_fixture *fixture = *state;
    struct rf_store      *store = rf_db_store(fixture->db, 0);
    uint32_t              n = 0;
    for (uint8_t i = 0; i < 10; i++) {
        uint8_t        value[RF_IDEM_RECORD];
        struct rf_row  record;
        struct rf_row  row = {.version = {7, 7}};
        struct rf_idem idem = {.hash = {i + 1}, .ballot = {7, 7}, .until_ms = i < 7 ? 4000 : 6000};
        rf_idem_record_make(&idem, 1, &row, value, &record);
        assert_int_equal(RF_STORE_STORED,
                         apply_row(store, RF_TABLE_IDEMPOTENCY, &record, RF_APPLY_REPAIR));
    }
    set_store_time(store, 5000);
    for (uint32_t p = 0; p < 4; p++) {
        struct rf_store_done done = {0};
        struct rf_store_op   op = {.kind = RF_STORE_SCAN,
                                   .as.scan.gather = RF_GATHER_ROWS,
                                   .table = RF_TABLE_IDEMPOTENCY,
                                   .partition = p,
                                   .as.scan.tokens.last = UINT64_MAX,
                                   .as.scan.max_bytes = 1 << 20};
        assert_rc_ok(rf_lsm_ops.submit(store, &op, &done));
        struct rf_slice rows = done.as.scan.gathered;
        for (struct rf_row row; rows.size != 0; n++) {
            assert_rc_ok(rf_row_decode(&rows, &row));
            assert_int_equal(6000, row.expiry_ms);
        }
        rf_blob_drop(rf_store_done_blob(&done));
    }
    assert_int_equal(3, n);
}

/* A read for which a digest is enough gets the hash of a long value, and the key of the request: nothing is copied. A short value
 * comes whole. */
static void digests_need_no_copy(void **state)
{
    struct rf_store *store = rf_db_store(((struct store_fixture *)*state)->db, 0);
    char             value[RF_DIGEST_ABOVE + 2] = {0};
    for (size_t size = RF_DIGEST_ABOVE; size <= RF_DIGEST_ABOVE + 1; size++) {
        bool                 is_long = size > RF_DIGEST_ABOVE;
        struct rf_row        key = {.key = rf_slice_str("k")};
        struct rf_store_done done;
        struct rf_store_op   op = {.kind = RF_STORE_READ,
                                   .as.read.digest = true,
                                   .table = TEST_TABLE,
                                   .token = rf_hash64(key.key, 0)};
        memset(value, 'v', size);
        assert_int_equal(RF_STORE_STORED, put(store, "k", size, value));
        set_row(&op, &key);
        struct rf_blob *request = rf_blob_take(rf_store_op_blob(&op));
        assert_rc_ok(rf_lsm_ops.submit(store, &op, &done));
        assert_int_equal(RF_STORE_FOUND, done.status);
        assert_int_equal(size, done.as.read.row.version.hlc);
        assert_slice(done.as.read.row.key, "k");
        assert_slice(done.as.read.row.value, is_long ? "" : value);
        assert_true(done.as.read.digest == is_long &&
                    (done.as.read.row.blob == request) == is_long);
        assert_true(!is_long || done.as.read.value_hash == rf_hash64(rf_slice_str(value), 0));
        rf_blob_drop(rf_store_done_blob(&done));
        rf_blob_drop(request);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(answers_wait_for_the_sync, make_store, drop_store),
        cmocka_unit_test_setup_teardown(interval_acknowledges_the_write, make_store, drop_store),
        cmocka_unit_test_setup_teardown(none_asks_for_no_sync, make_store, drop_store),
        cmocka_unit_test_setup_teardown(modes_share_the_log, make_store, drop_store),
        cmocka_unit_test_setup_teardown(newest_wins, make_store, drop_store),
        cmocka_unit_test_setup_teardown(repaired_version_was_stored, make_store, drop_store),
        cmocka_unit_test_setup_teardown(reopen_keeps_everything, make_store, drop_store),
        cmocka_unit_test_setup_teardown(shards_change, make_store, drop_store),
        cmocka_unit_test_setup_teardown(meta_and_lock, make_store, drop_store),
        cmocka_unit_test_setup_teardown(identity_is_checked, make_store, drop_store),
        cmocka_unit_test_setup_teardown(identity_keeps_the_cluster, make_store, drop_store),
        cmocka_unit_test_setup_teardown(identity_keeps_a_raise, make_store, drop_store),
        cmocka_unit_test_setup_teardown(digests_need_no_copy, make_store, drop_store),
        cmocka_unit_test_setup_teardown(scan_in_pieces, make_store, drop_store),
        cmocka_unit_test_setup_teardown(reserve_is_for_repairs, make_store, drop_store),
        cmocka_unit_test_setup_teardown(large_writes_with_a_key, make_store, drop_store),
        cmocka_unit_test_setup_teardown(records_that_are_over_stay, make_store, drop_store),
        cmocka_unit_test_setup_teardown(failed_sync_is_final, make_store, drop_store),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
