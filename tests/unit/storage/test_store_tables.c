/* Tables that are made and dropped while a store is in use. */
#include "io/fs_posix.h"
#include "store_util.h"

#define NEW_TABLE 200u

static void make(struct store_fixture *fixture)
{
    *fixture = (struct store_fixture){0};
    make_temp_dir(fixture->dir);
    fixture->config = small_config(rf_fs_posix(), fixture->dir);
    open_db(fixture);
}

static void drop(struct store_fixture *fixture)
{
    rf_db_close(fixture->db);
}

/* Writes with the layout that the coordinator has. */
static enum rf_store_status put_with(struct rf_store *store, uint64_t layout)
{
    struct rf_store_done done;
    struct rf_row        row = row_of("key", 5, "value");
    struct rf_store_op   op = {.kind = RF_STORE_APPLY,
                               .as.apply.mode = RF_APPLY_MERGE,
                               .table = NEW_TABLE,
                               .layout = layout,
                               .token = token_of("key")};
    assert_rc_ok(rf_row_copy(&row, &op.as.apply.row));
    return rf_lsm_ops.submit(store, &op, &done).rc == RF_PENDING ? finish_one(store).status
                                                                 : done.status;
}

/* A request for a table that this node has not got yet is answered like one with another layout: its coordinator starts it
 * again. */
static void a_new_table_serves_when_it_has_a_layout(void **state)
{
    (void)state;
    struct store_fixture   fixture;
    struct rf_table_policy policy = {.id = NEW_TABLE, .sync = RF_SYNC_GROUP, .codec = RF_SST_LZ4};
    make(&fixture);
    struct rf_store *store = rf_db_store(fixture.db, 0);
    assert_int_equal(RF_STORE_STORED, put(store, "other", 1, "in use"));
    assert_int_equal(RF_STORE_DIFFERS, put_with(store, 7));
    assert_rc_ok(rf_store_set_policy(store, &policy));
    rf_store_set_layout(store, NEW_TABLE, 7, false);
    assert_int_equal(RF_STORE_STORED, put_with(store, 7));
    assert_int_equal(RF_SST_LZ4, rf_store_policy(store, NEW_TABLE)->codec);
    drop(&fixture);
}

static void a_dropped_table_leaves_the_disk(void **state)
{
    (void)state;
    struct store_fixture   fixture;
    struct rf_table_policy dropped = {.id = TEST_TABLE, .dropped = true};
    make(&fixture);
    struct rf_store *store = rf_db_store(fixture.db, 0);
    assert_int_equal(RF_STORE_STORED, put(store, "in a file", 1, "value"));
    rf_store_request_flush(store);
    assert_int_equal(0, run_store_jobs(store, 1));
    assert_int_equal(1, rf_store_stats(store).files);
    assert_int_equal(RF_STORE_STORED, put(store, "in memory", 2, "value"));
    assert_rc_ok(rf_store_set_policy(store, &dropped));
    assert_int_equal(RF_STORE_DIFFERS, put(store, "late", 3, "value"));
    assert_int_equal(0, run_store_jobs(store, 2));
    assert_int_equal(0, rf_store_table_bytes(store, TEST_TABLE));
    assert_int_equal(0, rf_store_stats(store).files);
    drop(&fixture);
}

/* The log still has rows of the table when the node starts again. */
static void a_dropped_table_stays_dropped(void **state)
{
    (void)state;
    struct store_fixture   fixture;
    struct rf_table_policy dropped = {.id = TEST_TABLE, .dropped = true};
    make(&fixture);
    assert_int_equal(RF_STORE_STORED, put(rf_db_store(fixture.db, 0), "a", 1, "value"));
    rf_db_close(fixture.db);
    assert_rc_ok(rf_db_open(&fixture.config, &fixture.db, &fixture.error));
    struct rf_store *store = rf_db_store(fixture.db, 0);
    assert_true(rf_store_table_bytes(store, TEST_TABLE) != 0);
    assert_rc_ok(rf_db_add_table(fixture.db, &dropped));
    assert_int_equal(0, run_store_jobs(store, 2));
    assert_int_equal(0, rf_store_table_bytes(store, TEST_TABLE));
    assert_int_equal(0, rf_store_stats(store).files);
    drop(&fixture);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_new_table_serves_when_it_has_a_layout),
        cmocka_unit_test(a_dropped_table_leaves_the_disk),
        cmocka_unit_test(a_dropped_table_stays_dropped),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
