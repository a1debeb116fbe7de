/* Repair and rebuilds while a table is being restored from a backup (core/shard/README.md). */
#include "repair_util.h"

#include "core/control/streaming/sources.h"

#define OLD_MS (10 * (uint64_t)GRACE_MS)
#define LONG_S (RF_BEHIND_MS / 1000 + 20) /* no node counts as new after that */

static void set_restoring(struct bench *bench, bool restoring)
{
    bench->restoring = restoring;
    publish_view(bench);
}

static struct bench *start_restoring(bool siblings)
{
    struct bench *bench = start_table(3, siblings);
    set_restoring(bench, true);
    return bench;
}

static void lose_all_of(struct store *store, uint32_t partition)
{
    store->loss_partition = partition;
    store->loss =
        (struct rf_loss){.table = TABLE, .id = 3, .span = {0, UINT64_MAX}, .max_hlc = UINT64_MAX};
}

/* B6: an old row has reached only one node, which then repairs a loss. */
static void no_restored_row_counts_as_forgotten(void **state)
{
    (void)state;
    for (uint32_t siblings = 0; siblings < 2; siblings++) {
        struct bench *bench = start_restoring(siblings != 0);
        write_row(bench, 1, 2, aged_row(bench, OLD_MS, 0, 10));
        lose_all_of(&bench->stores[1],
                    (uint32_t)(token_of(bench, rf_slice_str("k1")) % CONTROL_PARTITIONS));
        seconds(bench, 30);
        assert_int_equal(0, bench->stores[1].loss.id);
        assert_int_equal(1, count_values(find(bench, 1, "k1")));
        stop(bench);
    }
}

static void a_table_is_compared_only_when_it_is_open(void **state)
{
    (void)state;
    struct bench *bench = start_restoring(false);
    write_row(bench, 1, 2, aged_row(bench, OLD_MS, 0, 10));
    step(&bench->cluster, 0,
         &(struct rf_event){.kind = RF_EV_REPAIR, .as.repair.command = RF_REPAIR_FULL});
    seconds(bench, 30);
    assert_false(
        rf_control_repair_progress(bench->cluster.controls[0]).full); /* it could never end */
    assert_null(find(bench, 0, "k1"));
    assert_int_equal(0, oldest_equal_ms(bench, 0));
    assert_true(rf_control_repair(bench->cluster.controls[0], 0).restoring);
    set_restoring(bench, false);
    seconds(bench, 20);
    assert_int_equal(0, count_differences(bench));
    assert_int_not_equal(0, oldest_equal_ms(bench, 0));
    assert_false(rf_control_repair(bench->cluster.controls[0], 0).restoring);
    stop(bench);
}

/* Opens the table, and returns what the others think of node 1 a while later. The first comparison of a large table takes
 * long: here the store of node 1 cannot be read. */
static enum rf_storage_state open_slowly(struct bench *bench)
{
    bench->stores[1].unreadable = true;
    set_restoring(bench, false);
    seconds(bench, 30);
    assert_int_equal(0, oldest_equal_ms(bench, 1));
    return rf_control_storage(bench->cluster.controls[0], 1);
}

static void a_restore_leaves_no_node_behind(void **state)
{
    (void)state;
    struct bench *bench = start_restoring(false);
    seconds(bench, LONG_S);
    assert_int_equal(RF_STORAGE_OK, rf_control_storage(bench->cluster.controls[0], 1));
    assert_int_equal(RF_STORAGE_OK, open_slowly(bench));
    stop(bench);
}

/* It starts with its old map, and may have missed any number of writes. */
static void a_node_that_was_off_at_the_opening_is_behind(void **state)
{
    (void)state;
    struct bench *bench = start_restoring(false);
    seconds(bench, LONG_S);
    start_from(&bench->cluster, 1, 1, 2, bench->cluster.now.mono_us);
    seconds(bench, 3);
    set_restoring(bench, true);
    assert_int_equal(RF_STORAGE_BEHIND, open_slowly(bench));
    stop(bench);
}

/* ---- Unfilled owners (core/control/streaming/README.md) ------------------------------------- */

/* The view is of no map, so they stay unfilled. @param nodes a bit for each */
static void set_unfilled(struct bench *bench, uint32_t nodes, bool restoring)
{
    struct rf_buf list = {0};
    for (uint32_t i = 0; i < NODES; i++) {
        if ((nodes >> i & 1) != 0) {
            rf_put_u64(&list, node_id(i));
        }
    }
    bench->restoring = restoring;
    build_view(bench, bench->cluster.controls[0]);
    bench->view->map_epoch = 0;
    bench->view->tables[0].unfilled = rf_blob_copy(rf_buf_slice(&list));
    rf_buf_fini(&list);
    for (uint32_t i = 0; i < NODES; i++) {
        step(&bench->cluster, i, &(struct rf_event){.kind = RF_EV_VIEW, .as.view = bench->view});
    }
}

/* U1, U3 and U5. Node 1 has missed the row, node 0 other ones, and node 2 is dead. */
static void an_open_table_is_filled_beside_a_dead_partner(void **state)
{
    (void)state;
    struct bench *bench = start_restoring(false);
    write_row(bench, 1, 5, aged_row(bench, OLD_MS, 0, 10));
    set_unfilled(bench, 3, true);
    seconds(bench, 30);
    assert_null(find(bench, 1, "k1"));
    set_unfilled(bench, 3, false);
    crash(bench, 2);
    seconds(bench, 60);
    assert_int_equal(1, count_values(find(bench, 1, "k1")));
    assert_int_equal(1, rf_control_rebuild(bench->cluster.controls[1]).rebuilt);
    for (uint32_t i = 0; i < rf_control_n_repairs(bench->cluster.controls[1]); i++) {
        assert_int_equal(0, rf_control_repair(bench->cluster.controls[1], i).oldest_equal_ms);
    }
    stop(bench);
}

/* U5 */
static void no_row_is_forgotten_beside_an_unfilled_owner(void **state)
{
    (void)state;
    struct bench *bench = start_restoring(false);
    step(&bench->cluster, 1,
         &(struct rf_event){.kind = RF_EV_REPAIR, .as.repair.command = RF_REPAIR_PAUSE});
    set_unfilled(bench, 4, false);
    seconds(bench, 30);
    write_row(bench, 1, 2, aged_row(bench, OLD_MS, 0, 10));
    lose_all_of(&bench->stores[1],
                (uint32_t)(token_of(bench, rf_slice_str("k1")) % CONTROL_PARTITIONS));
    seconds(bench, 30);
    assert_int_equal(0, bench->stores[1].loss.id);
    assert_int_equal(1, count_values(find(bench, 1, "k1")));
    stop(bench);
}

/* How many of five owners a copy asks, in the order of their ids. The first three are unfilled. */
static uint32_t count_sources(const struct rf_view *view, uint32_t first,
                              struct rf_sources_for work)
{
    struct rf_table   table = view->tables[0];
    struct rf_range   range = {.n_partners = 5u - work.owns};
    struct rf_sources sources;
    uint32_t          n = 0;
    table.side[0].read_quorum = table.side[0].write_quorum = 5;
    for (uint32_t i = 0; i < range.n_partners; i++) {
        range.partners[i] = node_id(0) * (i + 1);
    }
    rf_sources_init(&sources, view, &table, &range, work);
    memcpy(sources.lacking, sources.needed, sizeof(sources.lacking));
    for (; rf_sources_lacking(&sources) != 0; n++) {
        rf_sources_note_given(&sources, range.partners[(first + n) % range.n_partners]);
    }
    return n;
}

/* U3 and U4 */
static void copies_meet_each_majority(void **state)
{
    (void)state;
    struct bench         *bench = start_restoring(false);
    struct rf_sources_for fill = {.owns = true, .moves = true, .fills = true};
    set_unfilled(bench, 7, false);
    assert_int_equal(2, count_sources(bench->view, 0, fill));
    assert_int_equal(1, count_sources(bench->view, 3, fill));
    assert_int_equal(3, count_sources(bench->view, 0, (struct rf_sources_for){.moves = true}));
    stop(bench);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(no_restored_row_counts_as_forgotten),
        cmocka_unit_test(a_table_is_compared_only_when_it_is_open),
        cmocka_unit_test(an_open_table_is_filled_beside_a_dead_partner),
        cmocka_unit_test(no_row_is_forgotten_beside_an_unfilled_owner),
        cmocka_unit_test(copies_meet_each_majority),
        cmocka_unit_test(a_restore_leaves_no_node_behind),
        cmocka_unit_test(a_node_that_was_off_at_the_opening_is_behind),
    };
    return cmocka_run_group_tests_name("restoring_table", tests, NULL, NULL);
}
