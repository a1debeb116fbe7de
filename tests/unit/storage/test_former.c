/* A node deletes the rows of ranges that other nodes own now (rule M13 of core/control/topology/README.md). The store keeps the lower half of
 * all tokens, and gives up the upper half. */
#include "space_util.h"
#include "store_util.h"

#include "format/codec.h"

#define KEYS 200u
#define BEFORE 7u /* layouts of the table */
#define AFTER 8u
#define LATER 9u
#define HALF (UINT64_C(1) << 63)

static struct rf_disk *disk;

static struct rf_store *store_of(struct store_fixture *fixture)
{
    return rf_db_store(fixture->db, 0);
}

static int set_up(void **state)
{
    static struct store_fixture fixture;
    char                        key[16];
    fixture = (struct store_fixture){0};
    disk = rf_disk_new(1);
    fixture.config = small_config(rf_disk_fs(disk), "/node");
    open_db(&fixture);
    /* What the cache has of a range must go with the range. */
    const struct rf_table_policy cached = {
        .id = TEST_TABLE, .sync = RF_SYNC_GROUP, .row_cache_bytes = 1 << 20};
    assert_rc_ok(rf_store_tune(store_of(&fixture), &cached));
    rf_store_set_layout(store_of(&fixture), TEST_TABLE, BEFORE, false);
    for (uint32_t i = 0; i < KEYS; i++) {
        snprintf(key, sizeof(key), "key%u", i);
        assert_int_equal(RF_STORE_STORED, put(store_of(&fixture), key, 100 + i, "value"));
    }
    rf_store_request_flush(store_of(&fixture));
    assert_int_equal(0, run_store_jobs(store_of(&fixture), 1000));
    *state = &fixture;
    return 0;
}

static int tear_down(void **state)
{
    struct store_fixture *fixture = *state;
    rf_db_close(fixture->db);
    rf_disk_free(disk);
    return 0;
}

/* All partitions get the ranges that the node keeps under the layout. */
static void give_spans(struct rf_store *store, uint64_t layout, const struct rf_span *spans,
                       uint32_t n)
{
    struct rf_buf buf = {0};
    for (uint32_t i = 0; i < n; i++) {
        rf_put_u64(&buf, spans[i].first);
        rf_put_u64(&buf, spans[i].last);
        rf_put_u64(&buf, 1);
        rf_put_u64(&buf, 0x100);
    }
    for (uint32_t p = 0; p < 4; p++) {
        struct rf_store_done done;
        struct rf_store_op   op = {.kind = RF_STORE_SET_RANGES,
                                   .table = TEST_TABLE,
                                   .partition = p,
                                   .as.set_ranges.cleanup_layout = layout};
        op.as.set_ranges.blob = rf_blob_copy(rf_buf_slice(&buf));
        op.as.set_ranges.ranges =
            rf_slice(op.as.set_ranges.blob->data, op.as.set_ranges.blob->size);
        done = rf_lsm_ops.submit(store, &op, &done).rc == RF_PENDING ? finish_one(store) : done;
        assert_int_equal(RF_STORE_STORED, done.status);
    }
    rf_buf_fini(&buf);
}

/* The node keeps all tokens up to `last`. */
static void give_ranges(struct rf_store *store, uint64_t layout, uint64_t last)
{
    give_spans(store, layout, &(struct rf_span){0, last}, 1);
}

/* Counts the keys that the store has, of one half of the tokens. */
static uint32_t count(struct rf_store *store, bool upper)
{
    char     key[16];
    uint32_t n = 0;
    for (uint32_t i = 0; i < KEYS; i++) {
        snprintf(key, sizeof(key), "key%u", i);
        if ((token_of(key) >= HALF) == upper) {
            struct rf_store_done done = read_key(store, TEST_TABLE, rf_slice_str(key));
            n += done.status == RF_STORE_FOUND;
            rf_blob_drop(rf_store_done_blob(&done));
        }
    }
    return n;
}

/* The rows of the upper half leave the disk, all others stay. */
static void given_up_rows_go(void **state)
{
    struct rf_store *store = store_of(*state);
    uint32_t         kept = count(store, false);
    assert_int_equal(KEYS, kept + count(store, true));
    rf_store_set_layout(store, TEST_TABLE, AFTER, false);
    give_ranges(store, AFTER, HALF - 1);
    rf_store_request_compaction(store);
    assert_int_equal(0, run_store_jobs(store, 2000));
    assert_int_equal(0, count(store, true));
    assert_int_equal(kept, count(store, false));
    assert_int_equal(KEYS - kept, rf_store_stats(store).former_rows);
    assert_int_equal(0, rf_store_stats(store).former_bytes);
}

static uint64_t distance(uint64_t token)
{
    return token < HALF ? HALF - token : token - HALF;
}

/* The token of a key in the middle of a file. */
static uint64_t middle_token(void)
{
    uint64_t token = 0;
    char     key[16];
    for (uint32_t i = 0; i < KEYS; i++) {
        snprintf(key, sizeof(key), "key%u", i);
        token = distance(token_of(key)) < distance(token) ? token_of(key) : token;
    }
    return token;
}

/* Between the first tokens of blocks, the store does not see what it has given up. A merge that an operator asks for leaves it out,
 * also where there is only one file. Where nothing is given up, one file is not written anew. */
static void few_rows_go_on_demand(void **state)
{
    struct rf_store     *store = store_of(*state);
    uint64_t             token = middle_token();
    const struct rf_span all[] = {{0, token - 1}, {token, UINT64_MAX}};
    const struct rf_span others[] = {{0, token - 1}, {token + 1, UINT64_MAX}};
    rf_store_set_layout(store, TEST_TABLE, AFTER, false);
    give_spans(store, AFTER, all, 2);
    rf_store_request_compaction(store);
    assert_int_equal(0, run_store_jobs(store, 2000));
    assert_int_equal(0, rf_store_stats(store).compactions);
    rf_store_set_layout(store, TEST_TABLE, LATER, false);
    give_spans(store, LATER, others, 2);
    assert_int_equal(0, rf_store_stats(store).former_bytes);
    rf_store_request_compaction(store);
    assert_int_equal(0, run_store_jobs(store, 3000));
    assert_int_equal(1, rf_store_stats(store).former_rows);
    assert_int_equal(KEYS - 1, count(store, false) + count(store, true));
}

static int32_t pick_pairs(const struct rf_compaction_in *in, struct rf_compaction_out *out)
{
    out->n_inputs = in->n_runs >= 2 ? in->n_runs : 0;
    for (uint32_t i = 0; i < out->n_inputs; i++) {
        out->inputs[i] = i;
    }
    return RF_OK;
}

static struct rf_plugin_use strategy = {.ops =
                                            &(const struct rf_compaction_ops){.pick = pick_pairs}};

/* A merge that the strategy wants leaves out what the node has given up, also a single row that the estimate does not see. */
static void few_rows_go_with_any_merge(void **state)
{
    const struct rf_table_policy policy = {.id = TEST_TABLE, .compaction = &strategy};
    struct rf_store             *store = store_of(*state);
    uint64_t                     token = middle_token();
    const struct rf_span         kept[] = {{0, token - 1}, {token + 1, UINT64_MAX}};
    rf_store_set_layout(store, TEST_TABLE, AFTER, false);
    give_spans(store, AFTER, kept, 2);
    for (uint32_t i = 0; i < KEYS; i++) {
        char key[16];
        snprintf(key, sizeof(key), "more%u", i);
        assert_int_equal(RF_STORE_STORED, put(store, key, 1000 + i, "value"));
    }
    rf_store_request_flush(store);
    assert_int_equal(0, run_store_jobs(store, 2000));
    assert_int_equal(0, rf_store_stats(store).former_bytes);
    assert_int_equal(0, rf_store_stats(store).compactions);
    assert_rc_ok(rf_store_set_policy(store, &policy));
    assert_int_equal(0, run_store_jobs(store, 100000));
    assert_int_equal(4, rf_store_stats(store).compactions);
    assert_int_equal(1, rf_store_stats(store).former_rows);
    assert_int_equal(KEYS - 1, count(store, false) + count(store, true));
}

/* Nothing goes when the ranges are those of another layout, or when the core says that it does not know them all. */
static void unknown_ranges_stay(void **state)
{
    struct rf_store *store = store_of(*state);
    rf_store_set_layout(store, TEST_TABLE, AFTER, false);
    give_ranges(store, BEFORE, HALF - 1);
    rf_store_request_compaction(store);
    assert_int_equal(0, run_store_jobs(store, 2000));
    give_ranges(store, 0, HALF - 1);
    rf_store_request_compaction(store);
    assert_int_equal(0, run_store_jobs(store, 3000));
    assert_int_equal(KEYS, count(store, false) + count(store, true));
}

/* Does the store serve operations with this layout? Asks for a key of the partition. */
static bool serves(struct rf_store *store, uint32_t partition, uint64_t layout)
{
    struct rf_store_done done;
    char                 key[16];
    uint32_t             i = 0;
    do {
        snprintf(key, sizeof(key), "key%u", i++);
    } while (token_of(key) % 4 != partition);
    struct rf_row      row = {.key = rf_slice_str(key)};
    struct rf_store_op op = {
        .kind = RF_STORE_READ, .table = TEST_TABLE, .layout = layout, .token = token_of(key)};
    set_row(&op, &row);
    done = rf_lsm_ops.submit(store, &op, &done).rc == RF_PENDING ? finish_one(store) : done;
    rf_blob_drop(rf_store_done_blob(&done));
    return done.status != RF_STORE_DIFFERS;
}

/* M13: the node gets the upper half back while a merge leaves it out. Until that merge has ended, the partition serves nobody who
 * knows the new owners. Then all rows are there. */
static void ranges_come_back(void **state)
{
    struct rf_store *store = store_of(*state);
    uint32_t         n_refused = 0;
    rf_store_set_layout(store, TEST_TABLE, AFTER, false);
    give_ranges(store, AFTER, HALF - 1);
    set_store_time(store, 2000);
    struct rf_job *job = rf_store_job_begin(store);
    assert_non_null(job);
    assert_false(rf_job_step(job));
    rf_store_set_layout(store, TEST_TABLE, LATER, false);
    for (uint32_t p = 0; p < 4; p++) {
        n_refused += !serves(store, p, LATER);
    }
    assert_int_equal(1, n_refused);
    while (!rf_job_step(job)) {
    }
    assert_int_equal(RF_CONFLICT, rf_store_job_end(store, job).rc);
    for (uint32_t p = 0; p < 4; p++) {
        assert_true(serves(store, p, LATER));
    }
    give_ranges(store, LATER, UINT64_MAX);
    rf_store_request_compaction(store);
    assert_int_equal(0, run_store_jobs(store, 9000));
    assert_int_equal(KEYS, count(store, false) + count(store, true));
}

/* A change of owners stops an operator's merge. The merge is repeated, unless the operator has cancelled it meanwhile. */
static void stopped_merges_are_repeated(void **state)
{
    struct rf_store *store = store_of(*state);
    uint64_t         token = middle_token();
    for (uint64_t cancels = 0; cancels < 2; cancels++) {
        const struct rf_span kept[] = {{0, token - 1}, {token + 1, UINT64_MAX}};
        uint64_t             layout = LATER + 2 * cancels;
        struct rf_job       *job = NULL;
        rf_store_set_layout(store, TEST_TABLE, layout, false);
        give_spans(store, layout, kept, 2);
        assert_int_equal(0, run_store_jobs(store, 10000 * layout));
        rf_store_request_compaction(store);
        assert_non_null(job = rf_store_job_begin(store));
        assert_true(rf_job_is_merge(job));
        if (cancels != 0) {
            rf_store_cancel_compaction(store);
        }
        rf_store_set_layout(store, TEST_TABLE, layout + 1, false);
        give_spans(store, layout + 1, kept, 2);
        assert_true(rf_job_step(job));
        assert_rc(RF_CONFLICT, rf_store_job_end(store, job));
        assert_int_equal(0, run_store_jobs(store, 10000 * (layout + 1)));
        assert_int_equal(4, rf_store_stats(store).compactions);
        assert_false(rf_store_compaction_wanted(store));
    }
}

/* A file with former rows stays as it is while the disk has no room to write it anew. No job fails. */
static void former_rows_wait_for_space(void **state)
{
    struct store_fixture *fixture = *state;
    struct rf_store      *store = store_of(fixture);
    rf_store_set_layout(store, TEST_TABLE, AFTER, false);
    give_ranges(store, AFTER, HALF - 1);
    leave_free(fixture->db, disk, 100);
    assert_int_equal(0, run_store_jobs(store, 100000));
    assert_int_equal(0, rf_store_stats(store).former_rows);
    leave_free(fixture->db, disk, 100u << 20);
    assert_int_equal(0, run_store_jobs(store, 200000));
    assert_int_equal(0, count(store, true));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(given_up_rows_go, set_up, tear_down),
        cmocka_unit_test_setup_teardown(few_rows_go_on_demand, set_up, tear_down),
        cmocka_unit_test_setup_teardown(few_rows_go_with_any_merge, set_up, tear_down),
        cmocka_unit_test_setup_teardown(unknown_ranges_stay, set_up, tear_down),
        cmocka_unit_test_setup_teardown(ranges_come_back, set_up, tear_down),
        cmocka_unit_test_setup_teardown(stopped_merges_are_repeated, set_up, tear_down),
        cmocka_unit_test_setup_teardown(former_rows_wait_for_space, set_up, tear_down),
    };
    return cmocka_run_group_tests_name("former", tests, NULL, NULL);
}
