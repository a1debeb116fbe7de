/* A first stamp that reaches a replica after tombstone_grace goes to the store in mode RF_APPLY_REFUSE. The answer tells the coordinator
 * whether it may stamp the write again. */
#include "store_util.h"

#include "io/fs_posix.h"

static int set_up(void **state)
{
    static struct store_fixture fixture;
    make_temp_dir(fixture.dir);
    fixture.config = small_config(rf_fs_posix(), fixture.dir);
    open_db(&fixture);
    *state = &fixture;
    return 0;
}

static int tear_down(void **state)
{
    struct store_fixture *fixture = *state;
    rf_db_close(fixture->db);
    return 0;
}

/* The row is never stored, because a later delete of its key may have been purged. */
static void an_old_stamp_is_not_stored(void **state)
{
    struct store_fixture *fixture = *state;
    struct rf_store      *store = rf_db_store(fixture->db, 0);
    struct rf_row         row = row_of("k", 10, "old");
    assert_int_equal(RF_STORE_ABSENT, apply_row(store, TEST_TABLE, &row, RF_APPLY_REFUSE));
    assert_value(store, "k", NULL);
    assert_int_equal(RF_STORE_STORED, put(store, "k", 20, "new"));
    assert_int_equal(RF_STORE_NEWER, apply_row(store, TEST_TABLE, &row, RF_APPLY_REFUSE));
    assert_value(store, "k", "new");
}

/* A strong read has brought the row, and may have shown it. It counts as stored, also after another write has replaced it: under a
 * second stamp it would take effect twice. */
static void a_repaired_stamp_counts_as_stored(void **state)
{
    struct store_fixture *fixture = *state;
    struct rf_store      *store = rf_db_store(fixture->db, 0);
    struct rf_row         row = row_of("k", 10, "old");
    assert_int_equal(RF_STORE_STORED, apply_row(store, TEST_TABLE, &row, RF_APPLY_REPAIR));
    assert_int_equal(RF_STORE_STORED, apply_row(store, TEST_TABLE, &row, RF_APPLY_REFUSE));
    assert_int_equal(RF_STORE_STORED, put(store, "k", 20, "new"));
    assert_int_equal(RF_STORE_STORED, apply_row(store, TEST_TABLE, &row, RF_APPLY_REFUSE));
    assert_value(store, "k", "new");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(an_old_stamp_is_not_stored, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_repaired_stamp_counts_as_stored, set_up, tear_down),
    };
    return cmocka_run_group_tests_name("old_stamps", tests, NULL, NULL);
}
