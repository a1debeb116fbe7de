/* A store whose table has key groups, against a sorted model. Keys are written in descending order. */
#include "engine_util.h"

#include "server/host/shard/large_writes.h"
#include "storage/db_private.h"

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

/* The groups 0 and 2 have 30 rows, and the group 1 has all. They are not flushed. */
static struct rig *new_filled_rig(bool on_engine)
{
    struct rig *rig = new_rig(on_engine);
    for (uint32_t group = 0; group < N_GROUPS; group++) {
        write_every(rig, group, group == 1 ? 1 : 100);
    }
    return rig;
}

static struct rf_part *part_of(const struct rig *rig)
{
    return &rf_tables_find(&rig->store->tables, TEST_TABLE)->parts[0];
}

/* Of the group 1. */
static enum rf_store_status read_number(struct rig *rig, uint32_t number)
{
    char                 room[KEY_ROOM];
    struct rf_store_op   op = rig_read_op(tokens[1], key_of(1, number, room));
    struct rf_store_done done = rig_run(rig, &op);
    assert_true(done.status != RF_STORE_FOUND || done.as.read.row.version.hlc == model[1][number]);
    rf_blob_drop(rf_store_done_blob(&done));
    return done.status;
}

static uint32_t count_reads(struct rig *rig, enum rf_store_status status)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < N_KEYS; i++) {
        n += read_number(rig, i) == status;
    }
    return n;
}

/* The rows of the memtable are copied for another thread, and pages end where the copies do. */
static void lists_ranges_from_the_disk(void **state)
{
    struct rig *rig = new_filled_rig(false);
    (void)state;
    rig_flush(rig);
    write_every(rig, 1, 2);
    rf_disk_cold_one_in(rig->disk, 1);
    check_listings(rig);
    assert_true(rf_store_stats(rig->store).cold_reads > 240);
    rig_free(rig);
}

static void a_page_costs_what_it_returns(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < 4; i++) {
        struct rig *rig = new_filled_rig(i >= 2);
        rig_flush(rig);
        const struct query   query = {1, 700, 2100, true, i % 2 != 0, 3000}; /* about 20 rows */
        uint64_t             calls = rf_disk_calls(rig->disk), entries = rig->fake.entries_read;
        struct rf_store_done done = list_page(rig, &query, rf_slice(NULL, 0));
        assert_true(done.as.scan.more && done.as.scan.gathered.size > 2500);
        assert_in_range(rf_disk_calls(rig->disk) - calls, 1, 5);
        assert_in_range(rig->fake.entries_read - entries, 0, 40);
        rf_blob_drop(done.as.scan.blob);
        rig_free(rig);
    }
}

static void a_memtable_holds_a_large_group(void **state)
{
    enum { N = 120000 }; /* four levels */
    struct rf_memtable     *table = rf_memtable_new();
    struct rf_memtable_iter forward, backward;
    struct rf_row           row;
    char                    room[KEY_ROOM];
    uint64_t                token = 0;
    (void)state;
    for (uint32_t i = N; i > 0; i--) {
        row = (struct rf_row){.version = {i, 1}, .key = key_of(1, i, room)};
        rf_memtable_expect(table, 7);
        assert_rc_ok(rf_memtable_put(table, 7, &row, i));
    }
    rf_memtable_seek(table, 7, rf_slice_str("a"), &forward);
    rf_memtable_seek_back(table, 7, rf_slice_str("c"), &backward);
    for (uint32_t i = 1; i <= N; i++) {
        assert_int_equal(i, rf_memtable_iter_seq(&forward));
        assert_int_equal(N + 1 - i, rf_memtable_iter_seq(&backward));
        rf_memtable_iter_next(&forward);
        rf_memtable_iter_previous(table, &backward);
    }
    assert_false(rf_memtable_iter_row(&forward, &token, &row));
    assert_false(rf_memtable_iter_row(&backward, &token, &row));
    rf_memtable_free(table);
}

/* ---- Damage ------------------------------------------------------------------------------- */

/* Flips a bit in the block of this key in the oldest file, or makes it a bad sector. */
static void spoil_block(struct rig *rig, uint32_t number, bool flips)
{
    char                       path[RF_MANIFEST_PATH], room[KEY_ROOM];
    const struct rf_part      *part = part_of(rig);
    const struct rf_data_file *file = part->files[part->n_files - 1];
    struct rf_sst_block        block = {0};
    struct rf_row              row;
    assert_rc_ok(rf_sst_get(file->sst, &block, tokens[1], key_of(1, number, room), &row));
    rf_manifest_sst_path(&part->partition->manifest, file->number, path);
    uint64_t at = block.at.offset + 50;
    assert_true(flips ? rf_disk_flip(rig->disk, path, at, 1)
                      : rf_disk_spoil(rig->disk, path, at, at + 1));
    rf_sst_block_fini(&block);
}

static void end_losses(struct rig *rig)
{
    struct rf_losses *losses = &part_of(rig)->losses;
    assert_int_equal(1, rf_losses_n_open(losses));
    for (uint32_t i = 0; i < losses->n_damages; i++) {
        rf_losses_end(losses, losses->damages[i].id);
    }
    rig_settle(rig);
}

/* Ends the loss, and writes the rows that are missing then. Returns how many these were. */
static uint32_t rebuild(struct rig *rig)
{
    uint32_t n = 0;
    end_losses(rig);
    for (uint32_t i = 0; i < N_KEYS; i++) {
        if (read_number(rig, i) != RF_STORE_FOUND) {
            store_key(rig, 1, i, 100);
            n++;
        }
    }
    return n;
}

/* No merge takes a file that the disk has just failed to read. */
static void hold_oldest_file(struct rig *rig, bool held)
{
    const struct rf_part *part = part_of(rig);
    part->files[part->n_files - 1]->unread_ms = held ? rig->store->place.mono_ms : 0;
}

/* The damage may be in the Bloom filter, and would then keep every tombstone of the group. */
static void a_file_with_a_rebuilt_block_is_rewritten(void **state)
{
    struct rig *rig = new_filled_rig(false);
    (void)state;
    rig_flush(rig);
    spoil_block(rig, 500, true);
    assert_int_equal(RF_STORE_CANNOT_SAY, read_number(rig, 500));
    rig_settle(rig);
    assert_in_range(rebuild(rig), 1, 20);
    assert_int_equal(0, part_of(rig)->losses.n_damages);
    check_listings(rig);
    rig_free(rig);
}

/* Each is a loss of its own, and takes only its own rows: also after the others were rebuilt, after a restart, and in a merge. */
static void damaged_blocks_of_a_group_are_told_apart(void **state)
{
    struct rig *rig = new_filled_rig(false);
    (void)state;
    rig->config.block_cache = 0;
    rig_flush(rig);
    for (uint32_t round = 0; round < 3; round++) {
        if (round != 1) {
            rig_cut_power(rig);
        }
        spoil_block(rig, 500 + 1000 * round, true);
        assert_int_equal(RF_STORE_CANNOT_SAY, read_number(rig, 500 + 1000 * round));
        hold_oldest_file(rig, true);
        assert_in_range(rebuild(rig), 1, 20);
        assert_int_equal(round + 1, part_of(rig)->losses.n_damages);
        check_listings(rig);
    }
    rig_flush(rig);
    spoil_block(rig, 1000, true);
    hold_oldest_file(rig, false);
    rf_store_request_compaction(rig->store);
    assert_int_equal(1, run_store_jobs(rig->store, rig->now_ms));
    rig_pass(rig, 5000);
    assert_in_range(rebuild(rig), 1, 20);
    rf_store_request_compaction(rig->store);
    rig_settle(rig);
    assert_int_equal(0, part_of(rig)->losses.n_damages);
    assert_int_equal(N_KEYS, count_reads(rig, RF_STORE_FOUND));
    rig_free(rig);
}

static void a_bad_sector_hides_only_its_rows(void **state)
{
    struct rig *rig = new_filled_rig(false);
    (void)state;
    rig_flush(rig);
    spoil_block(rig, 500, false);
    assert_in_range(count_reads(rig, RF_STORE_CANNOT_SAY), 1, 20);
    for (uint32_t i = 0; i < 2; i++) {
        const struct query query = {1, 400, 600, true, i != 0, 100000};
        assert_int_equal(RF_STORE_CANNOT_SAY, list_page(rig, &query, rf_slice(NULL, 0)).status);
    }
    rig_free(rig);
}

/* Without its index in the cache, a look-up cannot tell whether it needs the block that rests. */
static void a_rebuilt_bad_sector_hides_nothing(void **state)
{
    struct rig *rig = new_filled_rig(false);
    (void)state;
    rig->config.block_cache = 0;
    rig_flush(rig);
    rig_cut_power(rig);
    spoil_block(rig, 500, false);
    assert_int_equal(RF_STORE_CANNOT_SAY, read_number(rig, 500));
    struct rf_part *part = part_of(rig);
    rf_part_note_damage(part, part->files[0], &part->losses.unread[0].block);
    rf_losses_end(&part->losses, part->losses.damages[0].id);
    assert_int_equal(RF_STORE_FOUND, read_number(rig, 600));
    rig_free(rig);
}

/* The loss of a whole file is recorded with the file's level and size. Only that of a volatile engine is accepted without a command. */
static void a_lost_file_is_lost_whole_and_not_volatile(void **state)
{
    const struct rf_edit edit = {
        .kind = RF_EDIT_LOSS, .file = 9, .level = 1, .size = UINT64_C(5) << 32};
    (void)state;
    assert_false(rf_damage_of_edit(&edit).of_volatile);
    assert_int_equal(0, rf_damage_of_edit(&edit).n_blocks);
}

/* The engine cannot read the first row of the group, or one in its middle. */
static void a_salvage_keeps_the_rest_of_a_group(void **state)
{
    (void)state;
    for (uint32_t number = 0; number <= 800; number += 800) {
        struct rig *rig = new_filled_rig(true);
        rig_flush(rig);
        rig->fake.unreadable = number == 0 ? "b/00000" : "b/00100";
        assert_int_equal(RF_STORE_CANNOT_SAY, read_number(rig, number));
        rig_settle(rig);
        rig->fake.unreadable = NULL;
        assert_int_equal(1, rebuild(rig));
        check_listings(rig);
        rig_free(rig);
    }
}

/* ---- Files, caches and sizes -------------------------------------------------------------- */

static int32_t pick_all(const struct rf_compaction_in *in, struct rf_compaction_out *out)
{
    out->n_inputs = in->n_runs == 2 ? 2 : 0;
    out->inputs[0] = 0;
    out->inputs[1] = 1;
    out->output_level = 1;
    out->output_max_bytes = 2000;
    return RF_OK;
}

static void files_end_between_groups(void **state)
{
    static const struct rf_compaction_ops ops = {.pick = pick_all};
    static struct rf_plugin_use           strategy = {.ops = &ops};
    struct rig                           *rig = new_filled_rig(false);
    (void)state;
    rig->policy.compaction = &strategy;
    rig_name(rig, NULL);
    rig_flush(rig);
    write_every(rig, 1, 5);
    rig_flush(rig);
    const struct rf_part *part = part_of(rig);
    assert_int_equal(N_GROUPS, part->n_files);
    assert_int_equal(N_KEYS, rf_sst_info(part->files[1]->sst)->rows);
    rig_free(rig);
}

/* If all keys of a group counted as one, none would be asked for more often than those that fill the cache. */
static void the_row_cache_tells_keys_of_a_group_apart(void **state)
{
    struct rig *rig = new_filled_rig(false);
    (void)state;
    rig->policy.row_cache_bytes = 64u * 1024;
    rig_name(rig, NULL);
    rig_flush(rig);
    assert_int_equal(N_KEYS, count_reads(rig, RF_STORE_FOUND));
    for (uint32_t i = 0; i < 30; i++) {
        assert_int_equal(RF_STORE_FOUND, read_number(rig, 2000));
    }
    assert_true(rf_store_stats(rig->store).cache_hits >= 15);
    model[1][2000] = ++last_hlc;
    store_key(rig, 1, 2000, 100);
    assert_int_equal(RF_STORE_FOUND, read_number(rig, 2000));
    rig_free(rig);
}

static void a_large_write_holds_up_only_its_key(void **state)
{
    struct rf_large_writes writes = {0};
    struct rf_store_op     op = {
        .kind = RF_STORE_APPLY, .token = 7, .as.apply.row = row_of("a/1", 1, "")};
    (void)state;
    assert_true(rf_large_writes_add(&writes, &op));
    assert_true(rf_large_writes_wants(&writes, &op));
    op.as.apply.row.key = rf_slice_str("a/2");
    assert_false(rf_large_writes_wants(&writes, &op));
}

static void check_largest(const struct rig *rig, uint64_t rows)
{
    struct rf_table_size        size = {0};
    const struct rf_group_size *first = &size.largest.groups[0];
    rf_store_add_size(rig->store, TEST_TABLE, &size);
    assert_int_equal(N_GROUPS, size.largest.n);
    assert_slice(rf_slice(first->name, first->name_size), "b");
    assert_int_equal(tokens[1], first->token);
    assert_int_equal(rows, first->rows);
    assert_in_range(first->bytes, rows * 130, rows * 150);
    assert_int_equal(30, size.largest.groups[2].rows);
}

static void names_the_largest_groups(void **state)
{
    (void)state;
    for (uint32_t on_engine = 0; on_engine < 2; on_engine++) {
        struct rig *rig = new_filled_rig(on_engine != 0);
        check_largest(rig, N_KEYS);
        rig_flush(rig);
        check_largest(rig, N_KEYS);
        write_every(rig, 1, 3);
        rig_cut_power(rig);
        rig_settle(rig);
        check_largest(rig, N_KEYS + N_KEYS / 3);
        rig_flush(rig);
        rf_store_request_compaction(rig->store);
        rig_settle(rig);
        check_largest(rig, N_KEYS);
        rig_free(rig);
    }
}

/* It flushes before it knows that the table has groups. */
static void recovery_writes_separating_keys(void **state)
{
    struct rig *rig = new_filled_rig(false);
    (void)state;
    rig->config.memtable_max = rig->config.memtable_total_max = 200000;
    rig_cut_power(rig);
    assert_int_not_equal(0, part_of(rig)->n_files);
    assert_int_equal(RF_SST_SEPARATORS | RF_SST_LARGEST,
                     rf_sst_info(part_of(rig)->files[0]->sst)->parts);
    check_largest(rig, N_KEYS);
    check_listings(rig);
    rig_free(rig);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(lists_ranges_of_memtables_and_files),
        cmocka_unit_test(lists_ranges_of_an_engine),
        cmocka_unit_test(lists_ranges_from_the_disk),
        cmocka_unit_test(a_page_costs_what_it_returns),
        cmocka_unit_test(a_memtable_holds_a_large_group),
        cmocka_unit_test(a_file_with_a_rebuilt_block_is_rewritten),
        cmocka_unit_test(damaged_blocks_of_a_group_are_told_apart),
        cmocka_unit_test(a_bad_sector_hides_only_its_rows),
        cmocka_unit_test(a_rebuilt_bad_sector_hides_nothing),
        cmocka_unit_test(a_lost_file_is_lost_whole_and_not_volatile),
        cmocka_unit_test(a_salvage_keeps_the_rest_of_a_group),
        cmocka_unit_test(files_end_between_groups),
        cmocka_unit_test(the_row_cache_tells_keys_of_a_group_apart),
        cmocka_unit_test(a_large_write_holds_up_only_its_key),
        cmocka_unit_test(names_the_largest_groups),
        cmocka_unit_test(recovery_writes_separating_keys),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
