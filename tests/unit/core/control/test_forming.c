/* The first start of a cluster, and how its nodes find each other again (S24, S160). The addresses behind a
 * name change. */
#include "control_util.h"

/* Each node has one seed: a name that is not resolved yet. */
static int set_up_named(void **state)
{
    static struct cluster cluster;
    cluster = (struct cluster){.now = {.mono_us = 5000000, .wall_ms = 1750000000000}};
    for (uint32_t i = 0; i < NODES; i++) {
        struct rf_control_config config = config_of(i, 1);
        config.n_seeds = 1;
        config.seeds[0] = NULL;
        assert_rc_ok(rf_control_new(&config, &cluster.controls[i]));
    }
    *state = &cluster;
    return 0;
}

/* The node's resolver finds this many addresses, starting with this one. */
static void resolve(struct cluster *cluster, uint32_t node, uint32_t first, uint32_t n)
{
    struct rf_event found = {.kind = RF_EV_SEED,
                             .as.seed = {.n = n, .addresses = &addresses[first]}};
    step(cluster, node, &found);
    deliver(cluster);
}

static uint32_t count_clusters(const struct cluster *cluster)
{
    uint64_t ids[NODES];
    uint32_t n = 0;
    for (uint32_t i = 0; i < NODES; i++) {
        uint64_t id = rf_control_cluster(cluster->controls[i]);
        uint32_t at = 0;
        while (at < n && ids[at] != id) {
            at++;
        }
        if (id != 0 && at == n) {
            ids[n++] = id;
        }
    }
    return n;
}

/* Three nodes with one name as their seed form one cluster, whatever the order in which the name gets its
 * addresses. Method: each node finds only itself, and waits. Then two of them find different pairs, and in
 * the end all find all. */
static void one_name_makes_one_cluster(void **state)
{
    struct cluster *cluster = *state;
    rounds(cluster, 3);
    for (uint32_t i = 0; i < NODES; i++) {
        resolve(cluster, i, i, 1);
    }
    rounds(cluster, 10);
    /* a node that found only itself has asked no other node */
    assert_int_equal(0, count_clusters(cluster));
    resolve(cluster, 0, 0, 2);
    resolve(cluster, 1, 1, 2);
    resolve(cluster, 2, 1, 2);
    rounds(cluster, 10);
    assert_true(count_clusters(cluster) <= 1);
    for (uint32_t i = 0; i < NODES; i++) {
        resolve(cluster, i, 0, NODES);
    }
    rounds(cluster, 10);
    assert_int_equal(1, count_clusters(cluster));
    assert_converged(cluster);
}

/* When all nodes start at new addresses at once, they find each other through their seeds (S24). The
 * addresses that they stored are all outdated. */
static void new_addresses_at_once(void **state)
{
    struct cluster    *cluster = *state;
    struct rf_control *before[NODES];
    for (uint32_t i = 0; i < NODES; i++) {
        struct rf_buf           buf = {0};
        struct rf_member        members[NODES];
        struct rf_cluster_state known = {rf_control_cluster(cluster->controls[i]), NODES, members,
                                         NULL};
        for (uint32_t m = 0; m < NODES; m++) {
            members[m] = *rf_control_member(cluster->controls[i], m);
            snprintf(members[m].peer_addr, sizeof(members[m].peer_addr), "%s", addresses[TWIN]);
        }
        rf_cluster_state_encode(&buf, &known);
        struct rf_control_config config = config_of(i, 2);
        snprintf(config.self.peer_addr, sizeof(config.self.peer_addr), "%s", addresses[i]);
        config.state = rf_buf_slice(&buf);
        before[i] = cluster->controls[i];
        assert_rc_ok(rf_control_new(&config, &cluster->controls[i]));
        rf_control_free(before[i]);
        rf_buf_fini(&buf);
    }
    rounds(cluster, 20);
    assert_converged(cluster);
    for (uint32_t i = 0; i < NODES; i++) {
        for (uint32_t m = 0; m < NODES; m++) {
            assert_string_equal(addresses[m],
                                rf_control_member(cluster->controls[i], m)->peer_addr);
            assert_true(rf_control_alive(cluster->controls[i], m));
        }
    }
}

/* A single node forms a cluster when its own address is configured (README), but not when a name resolves to
 * it. */
static void single_nodes_mean_it(void **state)
{
    (void)state;
    for (uint32_t named = 0; named < 2; named++) {
        struct cluster           cluster = {.now = {.mono_us = 5000000, .wall_ms = 1750000000000}};
        struct rf_control_config config = config_of(0, 1);
        config.n_seeds = 1;
        config.seeds[0] = named != 0 ? NULL : addresses[0];
        assert_rc_ok(rf_control_new(&config, &cluster.controls[0]));
        if (named != 0) {
            resolve(&cluster, 0, 0, 1);
        }
        rounds(&cluster, 10);
        assert_true((rf_control_cluster(cluster.controls[0]) != 0) == (named == 0));
        struct cluster *made = &cluster;
        assert_int_equal(0, tear_down((void **)&made));
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(one_name_makes_one_cluster, set_up_named, tear_down),
        cmocka_unit_test_setup_teardown(new_addresses_at_once, set_up, tear_down),
        cmocka_unit_test(single_nodes_mean_it),
    };
    return cmocka_run_group_tests_name("forming", tests, NULL, NULL);
}
