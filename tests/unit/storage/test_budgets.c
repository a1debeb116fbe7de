/* How the stores divide the node's memory, and what they keep beside memtables and caches. */
#include "store_util.h"

#include "sim/disk.h"
#include "storage/db_private.h"

/* The stores with partitions get all of a limit, each as much as it has of the data. */
static void shares_follow_partitions(void **state)
{
    (void)state;
    for (uint32_t n_shards = 1; n_shards <= 64; n_shards++) {
        struct rf_home home = {.config.n_shards = n_shards, .identity.n_partitions = 16};
        uint64_t       expected[16] = {0};
        for (uint32_t p = 0; p < 16; p++) {
            expected[rf_shard_of(&home, p)] += 100;
        }
        for (uint32_t s = 0; s < n_shards && s < 16; s++) {
            assert_int_equal(expected[s],
                             rf_place_share(&(struct rf_place){.home = &home, .shard = s}, 1600));
        }
    }
}

/* The list of recent versions stays within an eighth of the memtables' memory, and goes when the table rests. It then claims none of
 * the versions that it had. */
static void recent_versions_are_bounded(void **state)
{
    (void)state;
    struct rf_disk      *disk = rf_disk_new(1);
    struct store_fixture fixture = {.config = small_config(rf_disk_fs(disk), "/node")};
    fixture.config.n_partitions = 1;
    fixture.config.memtable_total_max = sizeof(struct rf_recent_version) * 2048 * 8;
    open_db(&fixture);
    struct rf_store *store = rf_db_store(fixture.db, 0);
    for (uint64_t ms = 1; ms <= 3000; ms++) {
        assert_int_equal(RF_STORE_STORED, put(store, "k", rf_hlc_make(ms, 0), "v"));
    }
    assert_int_equal(RF_STORE_STORED, put(store, "late", rf_hlc_make(2500, 1), "v"));
    const struct rf_recent *recent = &rf_tables_find(&store->tables, TEST_TABLE)->parts[0].recent;
    set_store_time(store, 30000);
    rf_store_release_idle(store);
    assert_int_equal(2048, recent->cap);
    set_store_time(store, 70000);
    rf_store_release_idle(store);
    assert_null(recent->ring);
    assert_int_equal(rf_hlc_make(3000, 0), recent->since);
    assert_int_equal(RF_STORE_STORED, put(store, "k", rf_hlc_make(70000, 0), "v"));
    assert_int_equal(rf_hlc_make(70000, 0), rf_recent_at(recent, recent->first)->hlc);
    rf_db_close(fixture.db);
    rf_disk_free(disk);
}

/* Writes new rows until one is refused. Returns the size of the memtables then. */
static uint64_t fill_memtables(struct rf_store *store, unsigned *number)
{
    char                 key[16], value[1000] = "";
    enum rf_store_status status = RF_STORE_STORED;
    memset(value, 'v', sizeof(value) - 1);
    while (status == RF_STORE_STORED) {
        snprintf(key, sizeof(key), "k%u", (*number)++);
        status = put(store, key, 1, value);
    }
    assert_int_equal(RF_STORE_BUSY, status);
    return rf_store_stats(store).memtable_bytes;
}

/* Memtables grow only by the process's headroom. Without any they keep a little room, so writes go on. Method: no job runs. */
static void memtables_stay_within_the_headroom(void **state)
{
    (void)state;
    const uint64_t       mib = 1 << 20;
    struct rf_disk      *disk = rf_disk_new(1);
    struct store_fixture fixture = {.config = small_config(rf_disk_fs(disk), "/node")};
    unsigned             number = 0;
    fixture.config.memtable_max = fixture.config.wal_max = 0;
    fixture.config.memtable_total_max = 4 * mib;
    open_db(&fixture);
    struct rf_store *store = rf_db_store(fixture.db, 0);
    rf_store_set_headroom(store, 0);
    assert_in_range(fill_memtables(store, &number), mib, mib + mib / 4);
    assert_true(rf_store_flush_wanted(store));
    rf_store_set_headroom(store, 2 * mib);
    assert_in_range(fill_memtables(store, &number), 3 * mib, 4 * mib);
    rf_store_set_headroom(store, 1024 * mib);
    assert_in_range(fill_memtables(store, &number), 8 * mib, 9 * mib);
    rf_db_close(fixture.db);
    rf_disk_free(disk);
}

/* A burst takes all the room between two looks for a job, while another flush is due. No later row is stored, to notice that. */
static void full_memtables_are_flushed_without_a_write(void **state)
{
    (void)state;
    struct rf_disk      *disk = rf_disk_new(1);
    struct store_fixture fixture = {.config = small_config(rf_disk_fs(disk), "/node")};
    unsigned             number = 0;
    fixture.config.memtable_max = fixture.config.wal_max = 0;
    fixture.config.memtable_total_max = 1 << 20;
    open_db(&fixture);
    struct rf_store *store = rf_db_store(fixture.db, 0);
    rf_store_request_flush(store);
    (void)fill_memtables(store, &number);
    assert_int_equal(0, run_store_jobs(store, 1));
    assert_int_equal(RF_STORE_STORED, put(store, "next", 1, "v"));
    rf_db_close(fixture.db);
    rf_disk_free(disk);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(shares_follow_partitions), cmocka_unit_test(recent_versions_are_bounded),
        cmocka_unit_test(memtables_stay_within_the_headroom),
        cmocka_unit_test(full_memtables_are_flushed_without_a_write)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
