/* On which thread the log of a shard is written (server/host/shard/shard_log.h). */
#include "store_util.h"

#include "io/fs_posix.h"
#include "server/host/shard/shard_log.h"

static bool disk_is_slow;

static struct rf_result write_slowly(void *context, struct rf_file file, struct rf_slice bytes,
                                     uint64_t offset)
{
    if (disk_is_slow) {
        uv_sleep(5);
    }
    return rf_fs_posix().ops->pwrite(context, file, bytes, offset);
}

static void ignore(void *user)
{
    (void)user;
}

/* Writes a row. Returns whether the log thread had to do it. */
static bool needs_log_thread(struct rf_shard_log *log, uv_loop_t *loop, uint64_t now_us)
{
    static uint64_t      hlc;
    struct rf_row        row = row_of("k", ++hlc, "v");
    struct rf_store_done done;
    assert_int_equal(RF_PENDING,
                     start_apply(log->store, TEST_TABLE, &row, RF_APPLY_MERGE, &done).rc);
    (void)rf_shard_log_kick(log, now_us);
    bool needed = log->busy;
    rf_shard_log_drain(log, loop);
    assert_int_equal(1, rf_lsm_ops.poll(log->store, &done, 1));
    assert_int_equal(RF_STORE_STORED, done.status);
    return needed;
}

/* The shard's thread writes groups that need no sync. After a write that waited for the disk, the log thread writes them for a while. */
static void slow_disk_is_avoided(void **state)
{
    struct store_fixture   fixture = {0};
    struct rf_fs_ops       ops = *rf_fs_posix().ops;
    struct rf_table_policy policy = {.id = TEST_TABLE, .sync = RF_SYNC_NONE};
    struct rf_shard_log    log = {0};
    uv_loop_t              loop;
    (void)state;
    ops.pwrite = write_slowly;
    make_temp_dir(fixture.dir);
    fixture.config = small_config((struct rf_fs){&ops, rf_fs_posix().context}, fixture.dir);
    fixture.config.wal_allocate = 4096;
    assert_rc_ok(rf_db_open(&fixture.config, &fixture.db, &fixture.error));
    assert_rc_ok(rf_db_add_table(fixture.db, &policy));
    assert_int_equal(0, uv_loop_init(&loop));
    assert_rc_ok(rf_shard_log_init(&log, &loop, rf_db_store(fixture.db, 0), ignore, NULL));
    assert_rc_ok(rf_shard_log_start(&log));
    (void)needs_log_thread(&log, &loop, 1); /* creates the segment */

    disk_is_slow = true;
    assert_false(needs_log_thread(&log, &loop, log.ended_us + 2000000));
    uint64_t slow_us = log.ended_us;
    assert_true(needs_log_thread(&log, &loop, slow_us + 500000));
    assert_false(needs_log_thread(&log, &loop, slow_us + 2000000));

    rf_shard_log_finish(&log, &loop);
    rf_shard_log_stop(&log);
    rf_shard_log_close(&log);
    uv_run(&loop, UV_RUN_DEFAULT);
    assert_int_equal(0, uv_loop_close(&loop));
    rf_db_close(fixture.db);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(slow_disk_is_avoided)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
