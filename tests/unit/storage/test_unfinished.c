/* Compactions that cannot go on as planned: their files are deleted, or the disk has no room for the next piece. */
#include "store_util.h"

#include "base/log.h"
#include "base/mem.h"
#include "sim/disk.h"
#include "storage/db_private.h"
#include "storage/job/job.h"

#define FILE_MAX (16u * 1024)
#define VALUE 120u

struct node {
    struct rf_disk  *disk;
    struct rf_db    *db;
    struct rf_store *store;
    uint64_t         now_ms, counter;
};

static int open_node(void **state)
{
    struct node           *node = *state = RF_NEW(struct node);
    struct rf_err          error;
    struct rf_table_policy policy = {.id = TEST_TABLE, .bloom_bits_per_key = 10};
    node->disk = rf_disk_new(1);
    node->now_ms = 1000000;
    struct rf_db_config config = small_config(rf_disk_fs(node->disk), "/node");
    config.n_partitions = 1;
    config.file_max = FILE_MAX;
    assert_rc_ok(rf_db_open(&config, &node->db, &error));
    assert_rc_ok(rf_db_add_table(node->db, &policy));
    node->store = rf_db_store(node->db, 0);
    set_store_time(node->store, node->now_ms);
    return 0;
}

static int close_node(void **state)
{
    struct node *node = *state;
    rf_db_close(node->db);
    rf_disk_free(node->disk);
    rf_mem_free(node);
    return 0;
}

static struct rf_part *part_of(const struct node *node)
{
    return &rf_tables_find(&node->store->tables, TEST_TABLE)->parts[0];
}

static void run_job(struct node *node, struct rf_job *job)
{
    assert_non_null(job);
    while (!rf_job_step(job)) {
    }
    assert_rc_ok(rf_store_job_end(node->store, job));
}

/* Flushes these keys into one run, and begins no compaction. */
static void write_run(struct node *node, unsigned first, unsigned end)
{
    static char value[VALUE];
    for (unsigned number = first; number < end; number++) {
        char key[16];
        snprintf(key, sizeof(key), "key%05u", number);
        struct rf_row row = row_of(key, rf_hlc_make(node->now_ms, 0) + ++node->counter, "");
        row.value = rf_slice(value, VALUE);
        assert_int_equal(RF_STORE_STORED, apply_row(node->store, TEST_TABLE, &row, RF_APPLY_MERGE));
    }
    rf_store_set_compaction(node->store, false);
    rf_store_request_flush(node->store);
    assert_int_equal(0, run_store_jobs(node->store, node->now_ms));
    rf_store_set_compaction(node->store, true);
}

/* Commits the first piece of a compaction of all runs, which then counts as an ordinary one. */
static void begin_compaction(struct node *node)
{
    rf_store_request_compaction(node->store);
    while (part_of(node)->work.unfinished_bytes == 0) {
        run_job(node, rf_store_job_begin(node->store));
    }
    rf_store_cancel_compaction(node->store);
}

/* Returns how many jobs have failed. */
static unsigned wait_seconds(struct node *node, unsigned seconds)
{
    unsigned failed = 0;
    for (unsigned i = 0; i < seconds; i++) {
        node->now_ms += 1000;
        failed += run_store_jobs(node->store, node->now_ms);
    }
    return failed;
}

static void drop_table(struct node *node)
{
    struct rf_table_policy dropped = {.id = TEST_TABLE, .dropped = true};
    assert_rc_ok(rf_store_set_policy(node->store, &dropped));
}

static void leave_free(struct node *node, uint64_t bytes)
{
    rf_disk_set_capacity(node->disk, rf_disk_used(node->disk) + bytes);
    rf_space_measure(node->store->jobs.disk->space);
}

/* Large compactions of all tables wait for a smaller unfinished one. */
static void a_dropped_table_holds_up_no_compaction(void **state)
{
    struct node *node = *state;
    write_run(node, 0, 1000);
    write_run(node, 1000, 2000);
    begin_compaction(node);
    drop_table(node);
    part_of(node)->work.score = node->store->jobs.merge.score = 0; /* as most strategies give */
    assert_int_equal(0, wait_seconds(node, 120));
    assert_int_equal(0, part_of(node)->n_files);
    assert_int_equal(0, node->store->jobs.merge.unfinished_bytes);
}

static void a_major_compaction_ends_when_all_files_are_deleted(void **state)
{
    struct node *node = *state;
    write_run(node, 0, 10);
    drop_table(node);
    part_of(node)->work.score = node->store->jobs.merge.score = 0; /* as most strategies give */
    rf_store_request_compaction(node->store);
    assert_int_equal(0, wait_seconds(node, 120));
    assert_int_equal(0, part_of(node)->n_files);
    assert_false(rf_store_compaction_wanted(node->store));
}

/* The inputs stay whole until the last piece, but that needs room only for their rest. */
static void a_compaction_that_fitted_at_first_is_finished(void **state)
{
    struct node *node = *state;
    for (unsigned run = 0; run < 8; run++) {
        write_run(node, run * 90, run * 90 + 90);
    }
    leave_free(node, rf_part_file_bytes(part_of(node)) + FILE_MAX / 2);
    begin_compaction(node);
    assert_int_equal(0, wait_seconds(node, 60));
    assert_int_equal(0, node->store->jobs.merge.unfinished_bytes);
}

/* Each run is one file that spans all tokens, so no input goes before the last piece. */
static void a_compaction_does_not_fill_the_disk_and_stop(void **state)
{
    struct node *node = *state;
    for (unsigned run = 0; run < 24; run++) {
        write_run(node, run % 16 * 90, run % 16 * 90 + 90);
    }
    assert_int_equal(24, part_of(node)->n_files);
    uint64_t bytes = rf_part_file_bytes(part_of(node));
    leave_free(node, 8 * FILE_MAX);
    assert_int_equal(0, wait_seconds(node, 600));
    assert_in_range(rf_part_file_bytes(part_of(node)), 0, bytes);
    assert_int_equal(0, node->store->jobs.merge.unfinished_bytes);
}

/* The operator gets the failure of the third attempt. The compaction would otherwise wait until somebody frees space. */
static void a_major_compaction_fails_behind_one_without_room(void **state)
{
    struct node *node = *state;
    write_run(node, 0, 1000);
    write_run(node, 1000, 2000);
    begin_compaction(node);
    leave_free(node, FILE_MAX / 4);
    rf_store_request_compaction(node->store);
    assert_int_equal(3, wait_seconds(node, 60));
    assert_false(rf_store_compaction_wanted(node->store));
}

/* All tables of a partition share one manifest, which can list only so many files. */
static void files_grow_before_a_partition_has_too_many(void **state)
{
    struct node   *node = *state;
    struct rf_part other = {.partition = part_of(node)->partition};
    write_run(node, 0, 2000);
    node->db->home.config.file_max = 16;
    assert_int_equal(rf_part_file_bytes(part_of(node)) / 4096,
                     rf_part_file_max(&other, &node->db->home));
}

int main(void)
{
    rf_log_setup((enum rf_log_level)(RF_LOG_ERROR + 1), NULL); /* jobs fail on a full disk */
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_dropped_table_holds_up_no_compaction, open_node,
                                        close_node),
        cmocka_unit_test_setup_teardown(a_major_compaction_ends_when_all_files_are_deleted,
                                        open_node, close_node),
        cmocka_unit_test_setup_teardown(a_compaction_that_fitted_at_first_is_finished, open_node,
                                        close_node),
        cmocka_unit_test_setup_teardown(a_compaction_does_not_fill_the_disk_and_stop, open_node,
                                        close_node),
        cmocka_unit_test_setup_teardown(a_major_compaction_fails_behind_one_without_room, open_node,
                                        close_node),
        cmocka_unit_test_setup_teardown(files_grow_before_a_partition_has_too_many, open_node,
                                        close_node),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
