/* Comparisons and copies of rows that share a token (core/control/repair/README.md, "Key groups"). */
#include "repair_util.h"

static struct bench *start_groups(uint32_t n_groups, bool siblings)
{
    struct bench *bench = start_table(3, siblings);
    bench->n_groups = n_groups;
    publish_view(bench);
    return bench;
}

static void pause_comparisons(struct bench *bench)
{
    for (uint32_t i = 0; i < NODES; i++) {
        struct rf_event event = {.kind = RF_EV_REPAIR, .as.repair.command = RF_REPAIR_PAUSE};
        step(&bench->cluster, i, &event);
    }
}

static uint64_t count_bytes(const struct bench *bench)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < NODES; i++) {
        bytes += rf_control_stats(bench->cluster.controls[i]).compare_bytes_sent;
    }
    return bytes;
}

static void groups_of_keys(void **state)
{
    static const struct {
        struct rf_key_groups rule;
        const char          *key, *group;
    } cases[] = {{{1, 1, "/"}, "ann/1/2", "ann"}, {{2, 1, "/"}, "ann/1/2", "ann/1"},
                 {{2, 1, "/"}, "ann/1", "ann/1"}, {{1, 1, "/"}, "/1", ""},
                 {{1, 1, "/"}, "ann/", "ann"},    {{2, 2, "::"}, "a:::b::c", "a:::b"},
                 {{1, 2, "::"}, "a:", "a:"},      {{0}, "ann/1", "ann/1"}};
    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        assert_true(
            rf_slice_is(rf_key_group(&cases[i].rule, rf_slice_str(cases[i].key)), cases[i].group));
    }
}

static void a_newer_neighbour_hides_no_row(void **state)
{
    (void)state;
    struct bench *bench = start_groups(1, false);
    write_item(bench, 1, 1, 10);
    write_item(bench, 2, 4, 10);
    write_item(bench, 3, 7, 10);
    seconds(bench, 30);
    assert_int_equal(0, count_differences(bench));
    stop(bench);
}

static void deletes_with_one_timestamp_differ(void **state)
{
    (void)state;
    struct bench *bench = start_groups(1, false);
    struct rf_row dead = {.version.hlc = aged_row(bench, 0, 0, 0).version.hlc,
                          .flags = RF_ROW_TOMBSTONE};
    for (uint32_t i = 0; i < NODES; i++) {
        write_row(bench, i, 1u << i, dead);
    }
    seconds(bench, 30);
    assert_int_equal(0, count_differences(bench));
    stop(bench);
}

/* One node has all rows, one none, and one every third; each in turn, since only one of two partners asks. */
static void large_groups_become_equal(void **state)
{
    (void)state;
    for (uint32_t full = 0; full < NODES; full++) {
        struct bench *bench = start_groups(full == 2 ? 2 : 1, full == 1);
        for (uint32_t i = full == 0 ? 15000 : 5000; i-- > 0;) {
            write_item(bench, i, 1u << full | (i % 3 == 0 ? 1u << (full + 1) % NODES : 0),
                       i % 500 == 7 ? 150000 : 100);
        }
        seconds(bench, 15);
        assert_int_equal(0, count_differences(bench));
        stop(bench);
    }
}

/* Only the ids of one slice travel, and the group is not read once for each cut. */
static void one_missed_row_costs_one_slice(void **state)
{
    (void)state;
    struct bench *bench = start_groups(1, false);
    for (uint32_t i = ROWS_MAX; i-- > 0;) {
        write_item(bench, i, i == ROWS_MAX / 2 ? 3 : 7, 10);
    }
    seconds(bench, 20);
    assert_int_equal(0, count_differences(bench));
    assert_in_range(count_bytes(bench), 1, ROWS_MAX * RF_ROW_ID_SIZE / 3 * 2);
    assert_in_range(bench->stores[2].n_rows_scanned, 1, 12 * ROWS_MAX);
    stop(bench);
}

/* The rows are old, and take many messages. Node 1 keeps a third of them. Some of those only it has, so they were deleted and purged; and
 * each partner lacks some others. */
static void a_rebuild_copies_all_and_forgets_by_key(void **state)
{
    (void)state;
    for (int siblings = 0; siblings < 2; siblings++) {
        struct bench       *bench = start_groups(1, siblings != 0);
        const struct store *store = &bench->stores[1];
        pause_comparisons(bench);
        for (uint32_t at = 0; at < 3000; at++) {
            uint32_t nodes = at % 300 == 0                   ? 2
                             : at % 7 == 1 || at / 1000 == 1 ? 3
                             : at % 7 == 2                   ? 6
                                                             : 7;
            write_row(bench, 2999 - at, nodes,
                      aged_row(bench, 2 * (uint64_t)GRACE_MS, 2999 - at, 3000));
        }
        lose_partition(bench, 1, (uint32_t)(store->tokens[0] % CONTROL_PARTITIONS));
        seconds(bench, 30);
        assert_int_equal(0, store->loss.id);
        assert_int_equal(3000, store->n);
        for (uint32_t at = 0; at < 3000; at++) {
            assert_int_equal(at % 300 != 0, count_values(&store->rows[at]));
        }
        stop(bench);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(groups_of_keys),
        cmocka_unit_test(a_newer_neighbour_hides_no_row),
        cmocka_unit_test(deletes_with_one_timestamp_differ),
        cmocka_unit_test(large_groups_become_equal),
        cmocka_unit_test(one_missed_row_costs_one_slice),
        cmocka_unit_test(a_rebuild_copies_all_and_forgets_by_key),
    };
    return cmocka_run_group_tests_name("key groups", tests, NULL, NULL);
}
