/* compaction-time-window merges files of one window only, so that whole files expire (C2, C5, D2). */
#include "test_util.h"

#include <stdlib.h>
#include <string.h>

#include "base/rng.h"
#include "plugins/call/abi.h"

#include "../../plugins/compaction-time-window/compaction_time_window.c"

#define WINDOW_MS 1000u
#define TTL_MS (30u * WINDOW_MS)
#define RUNS_MAX 512u

static const struct options options = {.window = WINDOW_MS, .min_merge = 4};

/* The files of one partition, newest first. */
struct files {
    struct rf_run runs[RUNS_MAX];
    uint32_t      n;
    uint64_t      now_ms, written_bytes, free_bytes;
};

static struct rf_run flushed(uint64_t written_ms, uint64_t size_bytes)
{
    return (struct rf_run){.size_bytes = size_bytes,
                           .min_stamp = written_ms << 16,
                           .max_stamp = written_ms << 16,
                           .max_expiry_ms = written_ms + TTL_MS};
}

static void add(struct files *files, struct rf_run run)
{
    assert_true(files->n < RUNS_MAX);
    memmove(files->runs + 1, files->runs, sizeof(run) * files->n++);
    files->runs[0] = run;
    files->written_bytes += run.size_bytes;
}

static uint32_t pick_files(const struct files *files, uint32_t inputs[RUNS_MAX],
                           struct rf_compaction_out *ret_out)
{
    struct rf_compaction_in in = {.size = sizeof(in),
                                  .run_size = sizeof(struct rf_run),
                                  .options = &options,
                                  .runs = files->runs,
                                  .n_runs = files->n,
                                  .now_ms = files->now_ms,
                                  .free_bytes = files->free_bytes};
    *ret_out = (struct rf_compaction_out){.size = sizeof(*ret_out), .inputs = inputs};
    assert_int_equal(RF_OK, pick(&in, ret_out));
    return ret_out->n_inputs;
}

/* Carries a plan out, and checks it: free files that fit, all of one window. */
static void merge_files(struct files *files, const struct rf_compaction_out *plan)
{
    struct rf_run merged = files->runs[plan->inputs[0]];
    bool          taken[RUNS_MAX] = {false};
    uint32_t      n = 0;
    merged.size_bytes = 0;
    merged.level = plan->output_level;
    for (uint32_t i = 0; i < plan->n_inputs; i++) {
        const struct rf_run *run = &files->runs[plan->inputs[i]];
        assert_true(!taken[plan->inputs[i]] && run->busy == 0);
        taken[plan->inputs[i]] = true;
        assert_int_equal((merged.max_stamp >> 16) / WINDOW_MS, (run->max_stamp >> 16) / WINDOW_MS);
        merged.size_bytes += run->size_bytes;
        merged.max_stamp = run->max_stamp > merged.max_stamp ? run->max_stamp : merged.max_stamp;
        merged.max_expiry_ms =
            run->max_expiry_ms > merged.max_expiry_ms ? run->max_expiry_ms : merged.max_expiry_ms;
    }
    assert_true(merged.size_bytes <= files->free_bytes);
    for (uint32_t i = 0; i < files->n; i++) {
        if (!taken[i]) {
            files->runs[n++] = files->runs[i];
        }
    }
    files->n = n;
    add(files, merged);
}

static uint32_t settle(struct files *files)
{
    uint32_t                 inputs[RUNS_MAX], merges = 0;
    struct rf_compaction_out plan;
    while (pick_files(files, inputs, &plan) != 0) {
        assert_true(++merges < 1000);
        merge_files(files, &plan);
    }
    return merges;
}

/* Deletes expired files, as the core does. */
static void expire(struct files *files)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < files->n; i++) {
        if (files->runs[i].max_expiry_ms > files->now_ms) {
            files->runs[n++] = files->runs[i];
        }
    }
    files->n = n;
}

/* Files expire as a whole, one for each window. Rows are written a few times only, and there are never many files.
 * Method: 100 windows of 20 flushes each. */
static void windows_expire_as_a_whole(void **state)
{
    static struct files files = {.free_bytes = UINT64_MAX};
    struct rf_rng       rng = {5};
    uint64_t            flushed_bytes = 0;
    (void)state;
    for (uint64_t flush = 0; flush < 2000; flush++) {
        files.now_ms = 100 * WINDOW_MS + flush * WINDOW_MS / 20;
        expire(&files);
        uint64_t size = 1000 + rf_rng_below(&rng, 9000);
        flushed_bytes += size;
        add(&files, flushed(files.now_ms, size));
        (void)settle(&files);
        assert_true(files.n <= 31 + 3 * 3); /* one for each past window, and three of each level */
    }
    assert_true(files.written_bytes < flushed_bytes * 4);
}

/* Rows that come late, such as repaired ones, do not make the large file of their window be written again. */
static void late_rows_are_merged_alone(void **state)
{
    static struct files files = {.free_bytes = UINT64_MAX, .now_ms = 110 * WINDOW_MS};
    (void)state;
    add(&files, flushed(105 * WINDOW_MS, 500000));
    add(&files, flushed(105 * WINDOW_MS + 1, 500000));
    assert_int_equal(1, settle(&files));
    assert_int_equal(1, files.n);
    files.written_bytes = 0;
    for (uint32_t i = 0; i < 64; i++) {
        add(&files, flushed(105 * WINDOW_MS + 2, 100));
        (void)settle(&files);
    }
    assert_true(files.n <= 1 + 3 * 3);
    assert_true(files.written_bytes < 64 * 100 * 5);
}

/* Busy files and files that do not fit on the disk are not taken. */
static void takes_only_what_it_may(void **state)
{
    static struct files      files = {.free_bytes = 250, .now_ms = 110 * WINDOW_MS};
    uint32_t                 inputs[RUNS_MAX];
    struct rf_compaction_out plan;
    (void)state;
    for (uint32_t i = 0; i < 3; i++) {
        add(&files, flushed(105 * WINDOW_MS, 100));
    }
    assert_int_equal(2, pick_files(&files, inputs, &plan));
    files.runs[inputs[0]].busy = 1;
    files.runs[inputs[1]].busy = 1;
    assert_int_equal(0, pick_files(&files, inputs, &plan));
}

/* Rows that never expire do not gather in a file for each window: their files are merged by levels. */
static void immortal_rows_are_one_window(void **state)
{
    static struct files files = {.free_bytes = UINT64_MAX};
    (void)state;
    for (uint64_t i = 0; i < 1000; i++) {
        struct rf_run run = flushed(100 * WINDOW_MS + 1, 100);
        files.now_ms = (100 + i) * WINDOW_MS;
        run.max_expiry_ms = UINT64_MAX;
        add(&files, run);
        (void)settle(&files);
        assert_true(files.n <= 3 * 5);
    }
}

/* Windows with a single file have nothing to merge, and so do not slow writers down, however many they are. */
static void lone_files_make_no_pressure(void **state)
{
    static struct files      files = {.free_bytes = UINT64_MAX};
    uint32_t                 inputs[RUNS_MAX];
    struct rf_compaction_out plan;
    (void)state;
    for (uint64_t i = 0; i < 40; i++) {
        files.now_ms = (100 + i) * WINDOW_MS;
        add(&files, flushed(files.now_ms, 100));
        assert_int_equal(0, pick_files(&files, inputs, &plan));
        assert_int_equal(0, plan.pressure);
    }
}

/* Expired values go although the core cannot delete their file: it is rewritten alone, once. */
static void expired_rows_do_not_stay(void **state)
{
    static struct files      files = {.free_bytes = UINT64_MAX, .now_ms = 100 * WINDOW_MS};
    uint32_t                 inputs[RUNS_MAX];
    struct rf_compaction_out plan;
    (void)state;
    add(&files, flushed(files.now_ms, 100));
    files.runs[0].level = LEVEL_WHOLE;
    files.runs[0].expired_rows = 1;
    files.now_ms += TTL_MS + WINDOW_MS - 1;
    assert_int_equal(0, pick_files(&files, inputs, &plan)); /* the whole file may go soon */
    files.now_ms++;
    assert_int_equal(1, pick_files(&files, inputs, &plan));
    assert_int_equal(LEVEL_WHOLE, plan.output_level);
    files.free_bytes = 99;
    assert_int_equal(0, pick_files(&files, inputs, &plan));
    files.free_bytes = UINT64_MAX;
    files.runs[0].max_expiry_ms = UINT64_MAX;
    assert_int_equal(0, pick_files(&files, inputs, &plan));
}

/* The pressure grows with the new files that wait for a merge. */
static void waiting_files_make_pressure(void **state)
{
    static struct files      files = {.free_bytes = 0, .now_ms = 100 * WINDOW_MS};
    uint32_t                 inputs[RUNS_MAX];
    struct rf_compaction_out plan;
    (void)state;
    for (uint32_t i = 0; i < 16; i++) {
        assert_int_equal(0, pick_files(&files, inputs, &plan));
        assert_true(plan.pressure < 1000);
        add(&files, flushed(files.now_ms, 100));
    }
    assert_int_equal(0, pick_files(&files, inputs, &plan));
    assert_int_equal(1000, plan.pressure);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(windows_expire_as_a_whole),
        cmocka_unit_test(late_rows_are_merged_alone),
        cmocka_unit_test(takes_only_what_it_may),
        cmocka_unit_test(immortal_rows_are_one_window),
        cmocka_unit_test(lone_files_make_no_pressure),
        cmocka_unit_test(expired_rows_do_not_stay),
        cmocka_unit_test(waiting_files_make_pressure),
    };
    return cmocka_run_group_tests_name("compaction_time_window", tests, NULL, NULL);
}
