/* How a store votes on a stamped row T, mostly after a newer row X has come. */
#include "io/fs_posix.h"
#include "storage/db_private.h"
#include "store_util.h"

#define NOW_MS UINT64_C(1000000)
#define T_US (NOW_MS * 1000)
#define X_US (T_US + 1000)

static struct store_fixture fixture;

static struct rf_store *store(void)
{
    return rf_db_store(fixture.db, 0);
}

static struct rf_row row_at(uint64_t time_us)
{
    struct rf_row row = row_of("key", 0, "value");
    row.version = rf_version_of_stamp(time_us, rf_hash64(rf_slice(&time_us, sizeof(time_us)), 0));
    return row;
}

static enum rf_store_status offer(uint64_t time_us, enum rf_apply_mode mode)
{
    struct rf_row row = row_at(time_us);
    row.value.size = mode == RF_APPLY_COMPARE ? 0 : row.value.size;
    return apply_row(store(), TEST_TABLE, &row, mode);
}

static enum rf_store_status vote(uint64_t time_us)
{
    return offer(time_us, RF_APPLY_REFUSE_IF_NEWER);
}

static void write_at(uint64_t time_us)
{
    assert_int_equal(RF_STORE_STORED, vote(time_us));
}

static void read_eventually(void)
{
    struct rf_store_op   op = {.kind = RF_STORE_READ,
                               .table = TEST_TABLE,
                               .token = token_of("key"),
                               .as.read = {.key = rf_slice_str("key"), .eventual = true}};
    struct rf_store_done done;
    assert_rc_ok(rf_lsm_ops.submit(store(), &op, &done));
    assert_int_equal(RF_STORE_FOUND, done.status);
    rf_blob_drop(rf_store_done_blob(&done));
}

static int set_up(void **state)
{
    (void)state;
    make_temp_dir(fixture.dir);
    fixture.config = small_config(rf_fs_posix(), fixture.dir);
    fixture.config.segment_max = 1 << 22;
    open_db(&fixture);
    assert_rc_ok(rf_db_add_table(
        fixture.db, &(struct rf_table_policy){.id = TEST_TABLE, .row_cache_bytes = 1 << 20}));
    set_store_time(store(), NOW_MS);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    rf_db_close(fixture.db);
    return 0;
}

static void strong_reads_and_repairs_mark(void **state)
{
    (void)state;
    write_at(T_US);
    assert_int_equal(RF_STORE_ABSENT, offer(T_US, RF_APPLY_COMPARE));
    read_eventually();
    write_at(T_US + 1);
    assert_value(store(), "key", "value");
    write_at(T_US + 2);
    read_eventually();
    read_eventually();
    uint64_t hits = store()->memtable_hits;
    assert_value(store(), "key", "value");
    assert_int_equal(hits, store()->memtable_hits); /* it came from the row cache */
    assert_int_equal(RF_STORE_STORED, offer(T_US + 3, RF_APPLY_REPAIR));
    write_at(X_US);
    assert_int_equal(RF_STORE_STORED, offer(T_US + 4, RF_APPLY_REPAIR));
    assert_int_equal(RF_STORE_UNREAD, vote(T_US));
    assert_int_equal(RF_STORE_HELD, vote(T_US + 1));
    assert_int_equal(RF_STORE_HELD, vote(T_US + 2));
    assert_int_equal(RF_STORE_HELD, vote(T_US + 3));
    assert_int_equal(RF_STORE_NEWER, vote(T_US + 4));
}

static void a_vote_waits_for_the_newer_row(void **state)
{
    struct rf_row        t = row_at(T_US), x = row_at(X_US);
    struct rf_store_done done;
    (void)state;
    assert_int_equal(RF_PENDING, start_apply(store(), TEST_TABLE, &x, RF_APPLY_MERGE, &done).rc);
    assert_int_equal(RF_PENDING, start_apply(store(), TEST_TABLE, &t, RF_APPLY_COMPARE, &done).rc);
    assert_int_equal(RF_STORE_STORED, finish_one(store()).status);
    assert_int_equal(RF_STORE_NEWER, finish_one(store()).status);
}

static void assert_knows_only_later_stamps(void)
{
    assert_int_equal(RF_STORE_UNSURE, vote(T_US));
    write_at(X_US + 2);
    assert_int_equal(RF_STORE_NEWER, vote(X_US + 1));
}

static void a_restart_raises_the_floor(void **state)
{
    (void)state;
    write_at(T_US);
    write_at(X_US);
    reopen_db(&fixture);
    assert_knows_only_later_stamps();
    rf_store_request_flush(store());
    assert_int_equal(0, run_store_jobs(store(), NOW_MS));
    reopen_db(&fixture);
    assert_int_equal(RF_STORE_UNSURE, vote(T_US));
}

/* A new owner may have taken T only because it had not copied X yet. */
static void the_end_of_a_move_raises_the_floor(void **state)
{
    (void)state;
    write_at(T_US);
    write_at(X_US);
    rf_store_set_layout(store(), TEST_TABLE, 1, true);
    assert_int_equal(RF_STORE_UNREAD, vote(T_US));
    rf_store_set_layout(store(), TEST_TABLE, 2, false);
    assert_knows_only_later_stamps();
}

static void a_loss_voids_the_votes_up_to_its_time(void **state)
{
    struct rf_tables *tables = &store()->tables;
    struct rf_losses *losses =
        &rf_table_part(tables, rf_tables_find(tables, TEST_TABLE), token_of("key"))->losses;
    uint64_t later_us = T_US + 5000000;
    (void)state;
    assert_true(rf_losses_add_all(losses));
    assert_int_equal(RF_STORE_CANNOT_SAY, vote(later_us));
    set_store_time(store(), NOW_MS);
    assert_int_equal(RF_STORE_CANNOT_SAY, vote(T_US));
    assert_int_equal(RF_STORE_STORED, offer(T_US, RF_APPLY_REPAIR));
    write_at(later_us);
    rf_losses_end(losses, losses->damages[0].id);
    assert_int_equal(RF_STORE_UNSURE, vote(T_US));
    assert_int_equal(RF_STORE_UNSURE, vote(X_US));
    assert_int_equal(RF_STORE_NEWER, vote(later_us - 1));
}

static void a_version_from_the_future_holds_the_floor_for_minutes(void **state)
{
    (void)state;
    write_at(T_US + UINT64_C(86400000000));
    reopen_db(&fixture);
    set_store_time(store(), NOW_MS);
    assert_int_equal(RF_STORE_UNSURE, vote(T_US));
    assert_int_equal(NOW_MS + 300000, rf_hlc_ms(rf_store_stamp_horizon(store())));
    set_store_time(store(), NOW_MS + 301000);
    assert_int_equal(RF_STORE_NEWER, vote(T_US + 301000000));
}

static void a_full_memo_denies_nothing(void **state)
{
    const uint64_t         n = 20000;
    struct rf_table_policy unsynced = {.id = TEST_TABLE, .sync = RF_SYNC_NONE};
    (void)state;
    assert_rc_ok(rf_store_tune(store(), &unsynced));
    for (uint64_t i = 0; i <= n; i++) {
        write_at(T_US + i);
    }
    assert_int_equal(RF_STORE_UNSURE, vote(T_US));
    assert_true(rf_store_stamp_horizon(store()) < row_at(T_US + n - 100).version.hlc);
    for (uint64_t i = 0; i < n; i++) {
        enum rf_store_status status = vote(T_US + i);
        bool reached = row_at(T_US + i).version.hlc > rf_store_stamp_horizon(store());
        assert_true(status == RF_STORE_UNREAD || (status == RF_STORE_UNSURE && !reached));
    }
}

#define CASE(test) cmocka_unit_test_setup_teardown(test, set_up, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        CASE(strong_reads_and_repairs_mark),
        CASE(a_vote_waits_for_the_newer_row),
        CASE(a_restart_raises_the_floor),
        CASE(the_end_of_a_move_raises_the_floor),
        CASE(a_loss_voids_the_votes_up_to_its_time),
        CASE(a_version_from_the_future_holds_the_floor_for_minutes),
        CASE(a_full_memo_denies_nothing),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
