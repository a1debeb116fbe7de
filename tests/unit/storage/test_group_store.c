/* A store whose table has key groups, against a sorted model. Keys are written in descending order. */
#include "engine_util.h"

#include "storage/engine_private.h"

#define N_GROUPS 3u
#define N_KEYS 3000u
#define KEY_ROOM 96u

static const uint64_t tokens[N_GROUPS] = {0, 77, UINT64_MAX};
static uint64_t       model[N_GROUPS][N_KEYS]; /* the version of each key; 0: it has none */
static uint64_t       last_hlc;

/* Keys ascend with their numbers. Each eight begin with each other, and lie on both sides of the fake engine's limit. */
static struct rf_slice key_of(uint32_t group, uint32_t number, char room[KEY_ROOM])
{
    static const size_t sizes[8] = {7, 8, 9, 54, 55, 56, 57, 80};
    static const int    fillers[3] = {'x', 0, 0xff};
    snprintf(room, KEY_ROOM, "%c/%05u", 'a' + (int)group, number / 8);
    memset(room + 7, fillers[number / 8 % 3], KEY_ROOM - 7);
    return rf_slice(room, sizes[number % 8]);
}

static struct rig *new_rig(bool on_engine)
{
    struct rig *rig = rig_new(1, 1);
    rig->policy.groups = (struct rf_key_groups){.parts = 1, .delimiter_size = 1, .delimiter = "/"};
    rig_name(rig, on_engine ? rig->durable : NULL);
    rig_settle(rig);
    rig->config.segment_max = 1u << 20;
    rig->config.block_cache = 256u * 1024;
    rig_cut_power(rig);
    rig_settle(rig);
    memset(model, 0, sizeof(model));
    last_hlc = rf_hlc_make(START_MS, 0);
    return rig;
}

/* Writes the version that the model has. */
static void store_key(struct rig *rig, uint32_t group, uint32_t number, size_t value_size)
{
    static const uint8_t value[70000];
    char                 room[KEY_ROOM];
    const struct rf_row  row = {.version = {model[group][number], 1},
                                .key = key_of(group, number, room),
                                .value = rf_slice(value, value_size)};
    struct rf_store_done done = rig_apply(rig, tokens[group], &row, RF_APPLY_REPAIR);
    assert_int_equal(RF_STORE_STORED, done.status);
    rf_blob_drop(rf_store_done_blob(&done));
}

static void write_every(struct rig *rig, uint32_t group, uint32_t step)
{
    for (uint32_t i = N_KEYS; i >= step; i -= step) {
        model[group][i - 1] = ++last_hlc;
        store_key(rig, group, i - 1, 100);
    }
}

struct query {
    uint32_t group, low, high; /* the numbers of after_key and end_key; N_KEYS: none */
    bool     with_key, reverse;
    uint32_t max_bytes;
};

/* @param place the last key of the page before; empty: this is the first */
static struct rf_store_done list_page(struct rig *rig, const struct query *query,
                                      struct rf_slice place)
{
    char            low[KEY_ROOM], high[KEY_ROOM];
    struct rf_slice keys[2] = {key_of(query->group, query->low, low),
                               key_of(query->group, query->high, high)};
    struct rf_buf   all = {0};
    keys[0].size *= query->low != N_KEYS;
    keys[1].size *= query->high != N_KEYS;
    keys[query->reverse] = place.size != 0 ? place : keys[query->reverse];
    rf_buf_append(&all, low, 2);
    rf_buf_append_slice(&all, keys[0]);
    rf_buf_append_slice(&all, keys[1]);
    struct rf_blob *blob = rf_blob_copy(rf_buf_slice(&all));
    rf_buf_fini(&all);
    struct rf_store_op op = {.kind = RF_STORE_SCAN, .table = TEST_TABLE};
    op.as.scan =
        (struct rf_scan_op){.tokens = {tokens[query->group], tokens[query->group]},
                            .prefix = rf_slice(blob->data, 2),
                            .after_key = rf_slice(blob->data + 2, keys[0].size),
                            .end_key = rf_slice(blob->data + 2 + keys[0].size, keys[1].size),
                            .with_key = query->with_key && (query->reverse || place.size == 0),
                            .reverse = query->reverse,
                            .blob = blob,
                            .gather = RF_GATHER_ITEMS,
                            .max_bytes = query->max_bytes};
    return rig_run(rig, &op);
}

static void check_listing(struct rig *rig, struct query query)
{
    uint32_t            expected[N_KEYS], n = 0, seen = 0;
    struct rf_scan_done page = {.more = true};
    for (uint32_t i = query.low == N_KEYS ? 0 : query.low + !query.with_key; i < query.high; i++) {
        expected[n] = i;
        n += model[query.group][i] != 0;
    }
    while (page.more) {
        struct rf_store_done done = list_page(rig, &query, page.last_key);
        assert_true(done.status == RF_STORE_FOUND || done.status == RF_STORE_ABSENT);
        rf_blob_drop(page.blob);
        for (page = done.as.scan; page.gathered.size != 0; seen++) {
            char          room[KEY_ROOM];
            struct rf_row row;
            assert_rc_ok(rf_row_decode(&page.gathered, &row));
            assert_true(seen < n);
            uint32_t number = expected[query.reverse ? n - 1 - seen : seen];
            assert_true(rf_slice_eq(row.key, key_of(query.group, number, room)));
            assert_int_equal(model[query.group][number], row.version.hlc);
        }
    }
    rf_blob_drop(page.blob);
    assert_int_equal(n, seen);
}

static void check_listings(struct rig *rig)
{
    struct rf_rng rng = {last_hlc};
    for (uint32_t i = 0; i < 2 * N_GROUPS; i++) {
        check_listing(rig, (struct query){i / 2, N_KEYS, N_KEYS, false, i % 2 != 0, 100000});
    }
    for (uint32_t i = 0; i < 240; i++) {
        uint32_t low = 2 + (uint32_t)rf_rng_below(&rng, N_KEYS - 50);
        uint32_t high = low - 2 + (uint32_t)rf_rng_below(&rng, 50);
        check_listing(rig, (struct query){i % N_GROUPS, low, high, (i & 1) != 0, (i & 2) != 0,
                                          (i & 4) != 0 ? 1 : 1500});
    }
}

static void check_all_sources(bool on_engine)
{
    static const uint32_t steps[3] = {3, 1, 7};
    struct rig           *rig = new_rig(on_engine);
    for (uint32_t round = 0; round < 3; round++) {
        rig_flush(rig);
        for (uint32_t group = 0; group < N_GROUPS; group++) {
            write_every(rig, group, steps[round] * (group == 1 ? 1 : 11));
        }
        model[1][800 + round] = ++last_hlc;
        store_key(rig, 1, 800 + round, 70000); /* more than one call of an engine gives */
        check_listings(rig);
    }
    rig_cut_power(rig);
    check_listings(rig);
    rig_free(rig);
}

static void lists_ranges_of_memtables_and_files(void **state)
{
    (void)state;
    check_all_sources(false);
}

static void lists_ranges_of_an_engine(void **state)
{
    (void)state;
    check_all_sources(true);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(lists_ranges_of_memtables_and_files),
        cmocka_unit_test(lists_ranges_of_an_engine),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
