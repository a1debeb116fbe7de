/* Copies, marks and the lag of a table with a quorum in each region. Nodes 0 to 2 are in `main`, 3 to 5 in `us`, and node 6 only
 * votes. */
#define NODES 7u
#define RACK_OF(node) ((node) < 3 ? "r" : (node) < 6 ? "us/r" : "site/r")

#include "repair_util.h"

static bool changed[NODES]; /* the node has a new map, and no view of it yet */

static void note_maps(struct cluster *cluster, uint32_t node, const struct rf_effect *effect)
{
    changed[node] = changed[node] || effect->kind == RF_FX_PUBLISH;
    host(cluster, node, effect);
}

static void pass(struct bench *bench, uint32_t n_seconds)
{
    for (uint32_t i = 0; i < n_seconds * NODES; i++) {
        uint32_t node = i % NODES;
        if (node == 0) {
            seconds(bench, 1);
        }
        if (changed[node] && bench->cluster.controls[node] != NULL &&
            rf_control_map(bench->cluster.controls[node])->epoch != 0) {
            changed[node] = false;
            build_view(bench, bench->cluster.controls[node]);
            step(&bench->cluster, node,
                 &(struct rf_event){.kind = RF_EV_VIEW, .as.view = bench->view});
        }
    }
}

static struct bench *begin(uint32_t n_tables)
{
    static const struct rf_placement_ops ops = {.place = place_next};
    struct bench                        *bench = RF_NEW(struct bench);
    bench->plugin.ops = &ops;
    bench->n_tables = n_tables;
    bench->regions = (struct rf_regions){.ids = {0, rf_region_id(rf_slice_str("us"))},
                                         .copies = {3, 3},
                                         .n = 2,
                                         .scope = RF_QUORUM_LOCAL};
    bench->cluster.now = (struct rf_time){.mono_us = 5000000, .wall_ms = 1750000000000};
    bench->cluster.host = note_maps;
    for (uint32_t i = 0; i < NODES; i++) {
        struct rf_control_config config = config_of(i, 1);
        assert_rc_ok(rf_control_new(&config, &bench->cluster.controls[i]));
    }
    pass(bench, 30);
    return bench;
}

/* Seconds by which node 3 is behind `main`. */
static uint64_t lag_of(const struct bench *bench, uint64_t table)
{
    uint64_t equal_ms = 0;
    assert_true(rf_control_region_equal(bench->cluster.controls[3], table, 0, &equal_ms));
    return (bench->cluster.now.wall_ms - equal_ms) / 1000;
}

/* Any two nodes of `main` may be the only ones with a row. Comparisons are paused, so only the copy can bring it. */
static void a_rebuild_needs_sources_in_each_region(void **state)
{
    (void)state;
    for (uint32_t misses = 0; misses < 3; misses++) {
        struct bench *bench = begin(1);
        uint32_t      n = 0;
        for (uint32_t i = 0; i < NODES; i++) {
            step(&bench->cluster, i,
                 &(struct rf_event){.kind = RF_EV_REPAIR, .as.repair.command = RF_REPAIR_PAUSE});
        }
        build_view(bench, bench->cluster.controls[0]);
        for (uint32_t i = 0; i < 200; i++) {
            write_item(bench, i, 7u & ~(1u << misses), 10);
        }
        const struct store *full = &bench->stores[(misses + 1) % 3];
        for (uint32_t i = 0; i < full->n; i++) {
            n += full->tokens[i] % CONTROL_PARTITIONS == 1;
        }
        lose_partition(bench, 3, 1);
        pass(bench, 60);
        assert_int_equal(0, bench->stores[3].loss.id);
        assert_true(n != 0 && bench->stores[3].n == n);
        stop(bench);
    }
}

/* A write of `main` is on two of its three owners, so being equal with one of them says nothing. */
static void the_lag_follows_the_second_newest_owner(void **state)
{
    struct bench *bench = begin(4);
    uint64_t      equal_ms = 0;
    (void)state;
    assert_false(rf_control_region_equal(bench->cluster.controls[3], TABLE, 1, &equal_ms));
    assert_false(rf_control_region_equal(bench->cluster.controls[6], TABLE, 0, &equal_ms));
    crash(bench, 0);
    pass(bench, 60);
    assert_in_range(lag_of(bench, TABLE), 0, 15);
    crash(bench, 1);
    pass(bench, 60);
    assert_in_range(lag_of(bench, TABLE), 60, 75);
    restart(&bench->cluster, 3,
            2); /* now only its store knows the marks with those that are down */
    changed[3] = true;
    pass(bench, 30);
    assert_in_range(lag_of(bench, TABLE + 3), 90, 105);
    lose_partition(bench, 3, 1);
    pass(bench, 15);
    assert_true(rf_control_region_equal(bench->cluster.controls[3], TABLE, 0, &equal_ms));
    assert_int_equal(0, equal_ms);
    stop(bench);
}

static void command(struct bench *bench, enum rf_topology_command what, uint64_t node)
{
    step(&bench->cluster, 1,
         &(struct rf_event){.kind = RF_EV_TOPOLOGY,
                            .as.topology = {.command = what, .ticket = 1, .node = node}});
    pass(bench, 10);
    assert_null(bench->cluster.commands[1].why);
}

/* In the maps that it has not seen, a partner may have given up a range and got it back. */
static void a_node_that_skips_maps_forgets_its_marks(void **state)
{
    struct bench      *bench = begin(1);
    struct rf_control *frozen = bench->cluster.controls[0];
    (void)state;
    bench->cluster.controls[0] = NULL;
    pass(bench, 20);
    command(bench, RF_TOPOLOGY_LEAVE, node_id(6));
    command(bench, RF_TOPOLOGY_COMMIT, 0);
    assert_false(rf_map_is_moving(rf_control_map(bench->cluster.controls[1])));
    uint32_t before = bench->stores[0].n_forgets;
    bench->cluster.controls[0] = frozen;
    pass(bench, 20);
    assert_int_equal(before + CONTROL_PARTITIONS, bench->stores[0].n_forgets);
    assert_int_equal(0, bench->stores[1].n_forgets);
    assert_true(frozen->maps.skipped_to == 0);
    stop(bench);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_rebuild_needs_sources_in_each_region),
        cmocka_unit_test(the_lag_follows_the_second_newest_owner),
        cmocka_unit_test(a_node_that_skips_maps_forgets_its_marks),
    };
    return cmocka_run_group_tests_name("far_copies", tests, NULL, NULL);
}
