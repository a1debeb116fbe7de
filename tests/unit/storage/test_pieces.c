/* Large compactions: files of bounded size, commits in pieces beside other jobs, restarts, and the return of disk space.
 * The size thresholds are scaled down, so that one partition of 4 MiB has as many files as one of a node with 4 TB. */
#include "store_util.h"

#include "base/log.h"
#include "base/mem.h"
#include "base/rng.h"
#include "plugin_util.h"
#include "sim/disk.h"
#include "storage/db_private.h"
#include "storage/job/job.h"

#define FILE_MAX (16u * 1024)
#define KEYS_MAX 30000u
#define VALUE 120u
#define MANIFEST "/node/p000/manifest"
#define YEAR_MS UINT64_C(31536000000)

/* The shipped defaults, with the sizes of compaction-leveled in proportion to FILE_MAX as far as a file can be that small. */
static struct {
    const char           *name;
    uint64_t              options[5];
    struct rf_plugin_use *plugin;
} strategies[] = {
    {.name = "compaction-stl", .options = {8, 32, 200, 20, 100}},
    {.name = "compaction-leveled", .options = {10, 4096, 16384, 4, 20}},
    {.name = "compaction-time-window", .options = {86400000, 4}},
};
#define N_STRATEGIES (sizeof(strategies) / sizeof(strategies[0]))

static struct rf_registry *registry;

struct node {
    struct rf_disk       *disk;
    struct rf_db_config   config;
    struct rf_db         *db;
    struct rf_store      *store;
    struct rf_plugin_use *strategy;
    struct rf_job        *jobs[4];
    struct rf_rng         rng;
    uint64_t              table, now_ms, counter;
    uint64_t              versions[KEYS_MAX]; /* of each key's value; 0: it has none */
};

static struct rf_part *part_of(const struct node *node)
{
    return &rf_tables_find(&node->store->tables, node->table)->parts[0];
}

static void start(struct node *node)
{
    struct rf_err          error;
    struct rf_table_policy policy = {.id = TEST_TABLE,
                                     .bloom_bits_per_key = 10,
                                     .compaction = node->strategy,
                                     .compaction_default =
                                         node->strategy == NULL ? NULL : strategies[0].plugin};
    assert_rc_ok(rf_db_open(&node->config, &node->db, &error));
    assert_rc_ok(rf_db_add_table(node->db, &policy));
    node->store = rf_db_store(node->db, 0);
    set_store_time(node->store, node->now_ms);
}

static struct node *new_node(struct rf_plugin_use *strategy, uint64_t table)
{
    struct node *node = RF_NEW(struct node);
    node->disk = rf_disk_new(1);
    node->config = small_config(rf_disk_fs(node->disk), "/node");
    node->config.n_partitions = 1;
    node->config.segment_max = 1 << 20;
    node->config.file_max = FILE_MAX;
    node->strategy = strategy;
    node->table = table;
    node->now_ms = 1000000;
    node->rng = (struct rf_rng){1};
    start(node);
    return node;
}

static void stop(struct node *node)
{
    for (unsigned i = 0; i < 4; i++) {
        if (node->jobs[i] != NULL) {
            (void)rf_store_job_end(node->store, node->jobs[i]).rc;
            node->jobs[i] = NULL;
        }
    }
    rf_db_close(node->db);
}

static void restart(struct node *node, void (*fault)(struct rf_disk *disk))
{
    stop(node);
    fault(node->disk);
    start(node);
}

static void free_node(struct node *node)
{
    stop(node);
    rf_disk_free(node->disk);
    rf_mem_free(node);
}

/* @param life_ms 0: the value never expires. @param is_delete it writes a tombstone */
static void write_key(struct node *node, unsigned number, bool is_delete, uint64_t life_ms)
{
    static char value[VALUE];
    char        key[16];
    snprintf(key, sizeof(key), "key%05u", number);
    struct rf_row row = row_of(key, rf_hlc_make(node->now_ms, 0) + ++node->counter, "");
    row.value = rf_slice(value, is_delete ? 0 : VALUE);
    row.flags = is_delete ? RF_ROW_TOMBSTONE : 0;
    row.expiry_ms = life_ms == 0 ? 0 : node->now_ms + life_ms;
    assert_int_equal(RF_STORE_STORED, apply_row(node->store, node->table, &row, RF_APPLY_MERGE));
    node->versions[number] = is_delete ? 0 : row.version.hlc;
}

static void write_keys(struct node *node, unsigned first, unsigned end, bool is_delete)
{
    for (unsigned number = first; number < end; number++) {
        write_key(node, number, is_delete, 0);
    }
}

static void check_keys(struct node *node, unsigned first, unsigned end)
{
    for (unsigned number = first; number < end; number++) {
        char key[16];
        snprintf(key, sizeof(key), "key%05u", number);
        struct rf_store_done done = read_key(node->store, node->table, rf_slice_str(key));
        bool                 is_live =
            done.status == RF_STORE_FOUND && rf_row_live(&done.as.read.row, node->now_ms);
        assert_true(done.status == RF_STORE_FOUND || done.status == RF_STORE_ABSENT);
        assert_int_equal(node->versions[number], is_live ? done.as.read.row.version.hlc : 0);
        rf_blob_drop(rf_store_done_blob(&done));
    }
}

static void check_file_sizes(const struct node *node)
{
    for (uint32_t i = 0; i < part_of(node)->n_files; i++) {
        assert_in_range(rf_sst_info(part_of(node)->files[i]->sst)->file_size, 1, FILE_MAX);
    }
}

static uint32_t count_runs(const struct node *node)
{
    struct rf_runs runs;
    assert_true(rf_runs_init(&runs, part_of(node)));
    rf_runs_fini(&runs);
    return runs.n;
}

static void run_job(struct node *node, struct rf_job *job)
{
    assert_non_null(job);
    while (!rf_job_step(job)) {
    }
    assert_rc_ok(rf_store_job_end(node->store, job));
    rf_store_check(node->store);
}

static void work(struct node *node)
{
    assert_int_equal(0, run_store_jobs(node->store, node->now_ms));
}

static void flush(struct node *node)
{
    rf_store_request_flush(node->store);
    while (rf_store_flush_wanted(node->store)) {
        run_job(node, rf_store_job_begin(node->store));
    }
}

/* Lets the store work for so many seconds without a write. */
static void wait_seconds(struct node *node, unsigned seconds)
{
    for (unsigned i = 0; i < seconds; i++) {
        node->now_ms += 1000;
        work(node);
    }
}

/* Begins the next merge, and runs the jobs that come before it. */
static struct rf_job *next_merge(struct node *node)
{
    struct rf_job *job = rf_store_job_begin(node->store);
    for (; job != NULL && !rf_job_is_merge(job); job = rf_store_job_begin(node->store)) {
        run_job(node, job);
    }
    return job;
}

/* Writes and commits one piece. False: there is none. */
static bool run_piece(struct node *node)
{
    struct rf_job *job = next_merge(node);
    if (job != NULL) {
        run_job(node, job);
        run_job(node, rf_store_job_begin(node->store));
    }
    return job != NULL;
}

/* Three runs of about 20 files each, without a strategy. */
static struct node *node_with_three_runs(void)
{
    struct node *node = new_node(NULL, TEST_TABLE);
    for (unsigned run = 0; run < 3; run++) {
        write_keys(node, run * 2000, run * 2000 + 2000, false);
        flush(node);
    }
    work(node);
    assert_int_equal(3, count_runs(node));
    check_file_sizes(node);
    return node;
}

static uint64_t count_visits(const struct node *node)
{
    struct rf_store_stats stats = rf_store_stats(node->store);
    return stats.files_asked + stats.files_skipped + stats.bloom_negatives;
}

static void a_lookup_visits_one_file_of_each_run(void **state)
{
    (void)state;
    struct node *node = node_with_three_runs();
    uint64_t     before = count_visits(node);
    check_keys(node, 0, 100);
    write_keys(node, 0, 100, false);
    assert_in_range(count_visits(node) - before, 100, 200 * 3);
    free_node(node);
}

/* ---- Pieces ------------------------------------------------------------------------------- */

static void a_restart_repeats_one_piece_at_most(void **state)
{
    (void)state;
    struct node *node = node_with_three_runs();
    uint64_t     bytes = rf_part_file_bytes(part_of(node)), written = 0;
    rf_store_request_compaction(node->store);
    while (run_piece(node)) {
        written += rf_store_stats(node->store).compacted_out_bytes;
        assert_in_range(rf_part_file_bytes(part_of(node)), 0, bytes + 4 * FILE_MAX);
        restart(node, rf_disk_crash);
    }
    assert_int_equal(1, count_runs(node));
    assert_int_equal(rf_part_file_bytes(part_of(node)), written);
    check_keys(node, 0, 6000);
    check_file_sizes(node);
    free_node(node);
}

/* Hints are purged as soon as no other file has their keys. The file with the deletes ends at other tokens than those with the values. */
static void no_commit_brings_a_deleted_row_back(void **state)
{
    (void)state;
    struct node *node = new_node(NULL, RF_TABLE_HINTS);
    rf_store_set_compaction(node->store, false);
    write_keys(node, 0, 4000, false);
    flush(node);
    write_keys(node, 0, 3000, true);
    flush(node);
    work(node);
    rf_store_request_compaction(node->store);
    while (run_piece(node)) {
        check_keys(node, 0, 4000);
    }
    assert_int_equal(1, count_runs(node));
    for (uint32_t i = 0; i < part_of(node)->n_files; i++) {
        assert_int_equal(0, rf_sst_info(part_of(node)->files[i]->sst)->tombstones);
    }
    free_node(node);
}

static void flushes_and_small_compactions_do_not_wait(void **state)
{
    (void)state;
    struct node *node = node_with_three_runs();
    node->strategy = strategies[0].plugin;
    restart(node, rf_disk_kill);
    rf_store_request_compaction(node->store);
    struct rf_job *large = next_merge(node);
    assert_false(rf_job_step(large));
    for (unsigned i = 0; i < 100; i++) {
        write_keys(node, 6000 + i, 6001 + i, false);
        flush(node);
        work(node);
        assert_in_range(count_runs(node), 4, 3 + 8);
    }
    run_job(node, large);
    work(node);
    assert_false(rf_store_compaction_wanted(node->store));
    restart(node, rf_disk_crash);
    check_keys(node, 0, 6100);
    free_node(node);
}

/* A flush commits while a piece is being written, so the manifest's next file number passes the piece's. */
static void a_corrupt_record_loses_no_output(void **state)
{
    (void)state;
    for (unsigned is_last = 0; is_last < 2; is_last++) {
        struct node *node = node_with_three_runs();
        rf_store_request_compaction(node->store);
        struct rf_job *piece = next_merge(node);
        while (!rf_job_step(piece)) {
        }
        uint64_t output = piece->as.rewrite.outputs.files[0]->number;
        write_keys(node, 6000, 6001, false);
        flush(node);
        uint64_t before = part_of(node)->partition->manifest.size;
        assert_rc_ok(rf_store_job_end(node->store, piece));
        run_job(node, rf_store_job_begin(node->store));
        uint64_t after = part_of(node)->partition->manifest.size;
        stop(node);
        assert_true(rf_disk_flip(node->disk, MANIFEST, is_last ? after - 1 : before + 20, 1));
        start(node);
        assert_true(rf_manifest_holds(&part_of(node)->partition->manifest, output));
        free_node(node);
    }
}

/* The rebuild finds the rows of the corrupt block in the inputs, and copies nothing. So the inputs must be read again. */
static void a_loss_in_the_output_ends_the_compaction(void **state)
{
    (void)state;
    struct node *node = node_with_three_runs();
    char         path[RF_MANIFEST_PATH];
    rf_store_request_compaction(node->store);
    assert_true(run_piece(node));
    rf_store_cancel_compaction(node->store);
    rf_manifest_sst_path(&part_of(node)->partition->manifest, part_of(node)->files[0]->number,
                         path);
    assert_true(rf_disk_flip(node->disk, path, 100, 1));
    for (unsigned number = 0; number < 6000; number++) {
        char key[16];
        snprintf(key, sizeof(key), "key%05u", number);
        struct rf_store_done done = read_key(node->store, TEST_TABLE, rf_slice_str(key));
        rf_blob_drop(rf_store_done_blob(&done));
    }
    assert_int_equal(1, rf_store_stats(node->store).damages);
    assert_null(next_merge(node));
    restart(node, rf_disk_crash);
    assert_null(next_merge(node));
    assert_true(count_runs(node) > 3);
    free_node(node);
}

/* ---- Space -------------------------------------------------------------------------------- */

static uint64_t fill(struct node *node, unsigned n_keys, uint64_t (*life_ms)(unsigned number))
{
    for (unsigned number = 0; number < n_keys; number++) {
        write_key(node, number, false, life_ms == NULL ? 0 : life_ms(number));
        if (number % 500 == 499) {
            flush(node);
            work(node);
        }
    }
    return rf_part_file_bytes(part_of(node));
}

/* The deletes are few bytes, and the last of them stay in the memtable. */
static void deletes_free_space_with_every_strategy(void **state)
{
    (void)state;
    for (unsigned s = 0; s < N_STRATEGIES; s++) {
        struct node *node = new_node(strategies[s].plugin, TEST_TABLE);
        uint64_t     bytes = fill(node, 10000, NULL);
        uint64_t     rewritten = rf_store_stats(node->store).compacted_out_bytes;
        wait_seconds(node, 60);
        assert_int_equal(rewritten, rf_store_stats(node->store).compacted_out_bytes);
        write_keys(node, 0, 1000, true);
        flush(node);
        write_keys(node, 1000, 9000, true);
        wait_seconds(node, 60);
        assert_in_range(rf_part_file_bytes(part_of(node)), bytes / 10,
                        bytes / 3); /* with the tombstones */
        check_keys(node, 0, 10000);
        check_file_sizes(node);
        free_node(node);
    }
}

static uint64_t mostly_short(unsigned number)
{
    return number % 100 == 0 ? YEAR_MS : 30000;
}

static void expiry_frees_space_although_a_few_rows_live_long(void **state)
{
    (void)state;
    for (unsigned s = 0; s < N_STRATEGIES; s++) {
        struct node *node = new_node(strategies[s].plugin, TEST_TABLE);
        uint64_t     bytes = fill(node, 10000, mostly_short);
        wait_seconds(node, 60);
        assert_in_range(rf_part_file_bytes(part_of(node)), bytes / 100,
                        bytes / 3); /* with the markers */
        uint64_t rewritten = rf_store_stats(node->store).compacted_out_bytes;
        wait_seconds(node, 3600);
        assert_int_equal(rewritten, rf_store_stats(node->store).compacted_out_bytes);
        free_node(node);
    }
}

/* ---- A whole life ------------------------------------------------------------------------- */

/* Takes steps of up to four jobs in a random order. */
static void work_a_little(struct node *node, unsigned steps)
{
    for (unsigned i = 0; i < steps; i++) {
        struct rf_job **job = &node->jobs[rf_rng_below(&node->rng, 4)];
        if (*job == NULL) {
            *job = rf_store_job_begin(node->store);
        } else if (rf_job_step(*job)) {
            struct rf_result ended = rf_store_job_end(node->store, *job);
            assert_true(rf_ok(ended) || rf_disk_stopped(node->disk));
            *job = NULL;
        }
    }
}

/* Fills, overwrites and deletes. Kills and power cuts come at any call of the disk. */
static void live(struct rf_plugin_use *strategy)
{
    struct node *node = new_node(strategy, TEST_TABLE);
    uint64_t     full = 0;
    uint32_t     most_files = 0;
    for (unsigned round = 0; round < 3 * KEYS_MAX / 50; round++) {
        unsigned phase = round * 50 / KEYS_MAX;
        for (unsigned i = 0; i < 50; i++) {
            unsigned number = phase == 1 ? (unsigned)rf_rng_below(&node->rng, KEYS_MAX)
                                         : (round * 50 + i) % KEYS_MAX;
            write_key(node, number, phase == 2 && number % 10 != 0, 0);
        }
        node->now_ms += 1000;
        set_store_time(node->store, node->now_ms);
        rf_store_request_flush(node->store);
        work_a_little(node, 150);
        if (round % 20 == 19) {
            rf_disk_stop_after(node->disk, rf_rng_below(&node->rng, 30));
            work_a_little(node, 100);
            restart(node, rf_rng_below(&node->rng, 2) == 0 ? rf_disk_crash : rf_disk_kill);
            unsigned first = (unsigned)rf_rng_below(&node->rng, KEYS_MAX - 1000);
            check_keys(node, first, first + 1000);
            check_file_sizes(node);
        }
        most_files = part_of(node)->n_files > most_files ? part_of(node)->n_files : most_files;
        full = phase == 0 ? rf_part_file_bytes(part_of(node)) : full;
        assert_in_range(rf_part_file_bytes(part_of(node)), 0, 2 * full);
        assert_in_range(count_runs(node), 0, RF_RUNS_MAX / 2);
    }
    restart(node, rf_disk_crash);
    wait_seconds(node, 60);
    check_keys(node, 0, KEYS_MAX);
    assert_in_range(most_files, 256, 4096);
    assert_in_range(rf_part_file_bytes(part_of(node)), 0, full * 2 / 5);
    free_node(node);
}

static void a_node_with_many_files_survives_crashes(void **state)
{
    (void)state;
    for (unsigned s = 0; s < N_STRATEGIES; s++) {
        live(strategies[s].plugin);
    }
}

static int load(void **state)
{
    (void)state;
    registry = rf_registry_new(RF_SHIPPED_PLUGINS);
    rf_log_setup((enum rf_log_level)(RF_LOG_ERROR + 1), NULL); /* jobs fail when the disk stops */
    for (unsigned s = 0; s < N_STRATEGIES; s++) {
        strategies[s].plugin = test_plugin(registry, RF_KIND_COMPACTION, strategies[s].name);
        memcpy(strategies[s].plugin->options, strategies[s].options, sizeof(strategies[s].options));
    }
    return 0;
}

static int unload(void **state)
{
    (void)state;
    for (unsigned s = 0; s < N_STRATEGIES; s++) {
        rf_mem_free(strategies[s].plugin);
    }
    rf_registry_free(registry);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_lookup_visits_one_file_of_each_run),
        cmocka_unit_test(a_restart_repeats_one_piece_at_most),
        cmocka_unit_test(no_commit_brings_a_deleted_row_back),
        cmocka_unit_test(flushes_and_small_compactions_do_not_wait),
        cmocka_unit_test(a_corrupt_record_loses_no_output),
        cmocka_unit_test(a_loss_in_the_output_ends_the_compaction),
        cmocka_unit_test(deletes_free_space_with_every_strategy),
        cmocka_unit_test(expiry_frees_space_although_a_few_rows_live_long),
        cmocka_unit_test(a_node_with_many_files_survives_crashes),
    };
    return cmocka_run_group_tests(tests, load, unload);
}
