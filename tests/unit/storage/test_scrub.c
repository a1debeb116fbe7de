/* The scrub, with a simulated disk and clock: its pace, its place after a restart, and files that would not open again. */
#include "store_util.h"

#include "base/log.h"
#include "sim/disk.h"

#define FILE_1 "/node/p000/0000000000000001.sst"
#define VALUE_BYTES 65536u /* one block each */
#define STEP_BYTES (4u << 20)
#define FIVE_STEPS (5 * STEP_BYTES / VALUE_BYTES) /* keys */
#define TICK_MS 50u
#define INTERVAL_MS 100000u

struct scrub {
    struct store_fixture base;
    struct rf_disk      *disk;
    uint64_t             now_ms;
    uint64_t             file_bytes;
};

static struct rf_store *store_of(const struct scrub *scrub)
{
    return rf_db_store(scrub->base.db, 0);
}

static struct rf_store_stats stats_of(const struct scrub *scrub)
{
    return rf_store_stats(store_of(scrub));
}

static const char *value_of(unsigned i)
{
    static char value[VALUE_BYTES + 1];
    memset(value, 'a' + (int)(i % 26), VALUE_BYTES);
    return value;
}

/* One table file that is old enough for its first pass. */
static void make(struct scrub *scrub, unsigned n_keys)
{
    char key[16];
    *scrub = (struct scrub){.disk = rf_disk_new(3), .now_ms = UINT64_C(10) * INTERVAL_MS};
    rf_log_setup((enum rf_log_level)(RF_LOG_ERROR + 1), NULL);
    scrub->base.config = small_config(rf_disk_fs(scrub->disk), "/node");
    scrub->base.config.n_partitions = 1;
    scrub->base.config.segment_max = 1u << 20;
    open_db(&scrub->base);
    for (unsigned i = 0; i < n_keys; i++) {
        snprintf(key, sizeof(key), "key%u", i);
        assert_int_equal(RF_STORE_STORED, put(store_of(scrub), key, 100, value_of(i)));
    }
    rf_store_request_flush(store_of(scrub));
    assert_int_equal(0, run_store_jobs(store_of(scrub), scrub->now_ms));
    assert_int_equal(1, stats_of(scrub).files);
    scrub->file_bytes = stats_of(scrub).file_bytes;
    rf_store_set_scrub(store_of(scrub), INTERVAL_MS);
}

static void drop(struct scrub *scrub)
{
    rf_db_close(scrub->base.db);
    rf_disk_free(scrub->disk);
}

/* Returns the bytes that the scrub has read meanwhile. */
static uint64_t pass_time(struct scrub *scrub, uint64_t ms)
{
    uint64_t before = stats_of(scrub).scrubbed_bytes;
    for (uint64_t end_ms = scrub->now_ms + ms; scrub->now_ms < end_ms; scrub->now_ms += TICK_MS) {
        assert_int_equal(0, run_store_jobs(store_of(scrub), scrub->now_ms));
    }
    return stats_of(scrub).scrubbed_bytes - before;
}

static void restart(struct scrub *scrub)
{
    rf_db_close(scrub->base.db);
    rf_disk_crash(scrub->disk);
    open_db(&scrub->base);
    rf_store_set_scrub(store_of(scrub), INTERVAL_MS);
}

/* The count of bytes is rounded for each block. */
static void assert_about(uint64_t expected, uint64_t bytes)
{
    assert_in_range(bytes, expected - VALUE_BYTES / 2, expected + VALUE_BYTES / 2);
}

/* Each fifth of the interval gets a fifth of the file. The next pass begins one interval after the last one began. */
static void spread_over_the_interval(void **state)
{
    struct scrub scrub;
    (void)state;
    make(&scrub, FIVE_STEPS);
    for (unsigned pass = 0; pass < 2; pass++) {
        uint64_t began_ms = scrub.now_ms;
        for (unsigned fifth = 0; fifth < 5; fifth++) {
            assert_about(scrub.file_bytes / 5, pass_time(&scrub, INTERVAL_MS / 6));
        }
        assert_int_equal(0, pass_time(&scrub, began_ms + INTERVAL_MS - scrub.now_ms));
        assert_in_range(stats_of(&scrub).scrub_ended_ms, began_ms + INTERVAL_MS / 2, scrub.now_ms);
    }
    rf_store_set_scrub(store_of(&scrub), 0);
    assert_int_equal(0, pass_time(&scrub, UINT64_C(2) * INTERVAL_MS));
    drop(&scrub);
}

/* A shorter interval counts at once. When it is too short, the scrub still makes only four steps in a second. */
static void behind(void **state)
{
    struct scrub scrub;
    (void)state;
    make(&scrub, FIVE_STEPS);
    assert_about(scrub.file_bytes / 5, pass_time(&scrub, 1000));
    rf_store_set_scrub(store_of(&scrub), 100);
    for (unsigned step = 1; step < 5; step++) {
        assert_about(scrub.file_bytes / 5, pass_time(&scrub, 250));
    }
    drop(&scrub);
}

/* After a power cut the pass reads what it has not read yet, and ends in its time. Of two damaged blocks it finds the one ahead; the
 * next pass finds the other. */
static void goes_on_after_a_restart(void **state)
{
    struct scrub scrub;
    (void)state;
    make(&scrub, FIVE_STEPS);
    uint64_t began_ms = scrub.now_ms;
    uint64_t before = pass_time(&scrub, INTERVAL_MS / 3);
    assert_about(scrub.file_bytes / 5 * 2, before);
    assert_true(rf_disk_flip(scrub.disk, FILE_1, scrub.file_bytes / 10, 0));
    assert_true(rf_disk_flip(scrub.disk, FILE_1, scrub.file_bytes / 10 * 9, 0));
    restart(&scrub);
    rf_store_set_compaction(store_of(&scrub), false);
    assert_int_equal(0, stats_of(&scrub).scrub_ended_ms);
    assert_about(scrub.file_bytes - before,
                 pass_time(&scrub, began_ms + INTERVAL_MS - scrub.now_ms));
    assert_in_range(stats_of(&scrub).scrub_ended_ms, began_ms, scrub.now_ms);
    assert_int_equal(1, stats_of(&scrub).damaged_blocks);
    (void)pass_time(&scrub, INTERVAL_MS);
    assert_int_equal(2, stats_of(&scrub).damaged_blocks);
    drop(&scrub);
}

/* The footer is read only at the start, which would lose the whole file. The scrub has its rows written anew before that: also
 * when it is the table's only file, while compaction is off, and when the disk cannot read the footer. */
static void damaged_footer(void **state)
{
    char key[16];
    (void)state;
    for (unsigned variant = 0; variant < 3; variant++) {
        struct scrub scrub;
        make(&scrub, 8);
        rf_store_set_compaction(store_of(&scrub), variant != 1);
        (void)pass_time(&scrub, INTERVAL_MS);
        assert_int_equal(0, stats_of(&scrub).compactions); /* a sound file stays */
        uint64_t at = scrub.file_bytes - 100;
        assert_true(variant == 2 ? rf_disk_spoil(scrub.disk, FILE_1, at, at + 1)
                                 : rf_disk_flip(scrub.disk, FILE_1, at, 0));
        (void)pass_time(&scrub, UINT64_C(2) * INTERVAL_MS);
        assert_int_equal(1, stats_of(&scrub).compactions);
        restart(&scrub);
        assert_int_equal(0, rf_db_recovery(scrub.base.db).damaged_files);
        for (unsigned i = 0; i < 8; i++) {
            snprintf(key, sizeof(key), "key%u", i);
            assert_value(store_of(&scrub), key, value_of(i));
        }
        drop(&scrub);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(spread_over_the_interval),
        cmocka_unit_test(behind),
        cmocka_unit_test(goes_on_after_a_restart),
        cmocka_unit_test(damaged_footer),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
