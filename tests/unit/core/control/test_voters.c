/* Who votes on the map of a cluster with more owners than voters (core/control/topology/README.md): twelve control machines in three racks. */
#define NODES 12u
#include "control_util.h"

#include "ring/map_voters.h"

#define PER_RACK 4u
#define REPLACED_S 40u /* a death is noticed, and the pause between changes of the voters is over */

static struct rf_control_config config_in_rack(uint32_t node, uint64_t generation)
{
    struct rf_control_config config = config_of(node, generation);
    snprintf(config.self.rack, sizeof(config.self.rack), "r%u", node / PER_RACK);
    return config;
}

static int set_up_racks(void **state)
{
    static struct cluster cluster;
    cluster = (struct cluster){.now = {.mono_us = 5000000, .wall_ms = 1750000000000}};
    for (uint32_t i = 0; i < NODES; i++) {
        struct rf_control_config config = config_in_rack(i, 1);
        assert_rc_ok(rf_control_new(&config, &cluster.controls[i]));
    }
    rounds(&cluster, 10);
    *state = &cluster;
    return 0;
}

/* A bit for each voter. All running nodes must have the same ones. */
static uint32_t voters_of(const struct cluster *cluster)
{
    uint32_t agreed = 0;
    for (uint32_t node = 0; node < NODES; node++) {
        if (cluster->controls[node] == NULL) {
            continue;
        }
        uint64_t voters[RF_VOTERS_MAX];
        uint32_t bits = 0;
        for (uint32_t i = rf_map_voters(rf_control_map(cluster->controls[node]), voters);
             i-- > 0;) {
            bits |= 1u << ((voters[i] >> 12) - 1);
        }
        assert_true(agreed == 0 || agreed == bits);
        agreed = bits;
    }
    return agreed;
}

static void stop_machines(struct cluster *cluster, uint32_t bits)
{
    for (uint32_t i = 0; i < NODES; i++) {
        if ((bits >> i & 1) != 0) {
            stop_machine(cluster, i);
        }
    }
}

/* Asks the last node to plan its own leave. Returns the reason for a refusal; NULL: the map has changed. */
static const char *change_map(struct cluster *cluster)
{
    struct rf_event event = {
        .kind = RF_EV_TOPOLOGY,
        .as.topology = {.command = RF_TOPOLOGY_LEAVE, .ticket = 1, .node = node_id(NODES - 1)}};
    step(cluster, NODES - 1, &event);
    for (uint32_t i = 0; i < 60 && cluster->commands[NODES - 1].ticket == 0; i++) {
        rounds(cluster, 1);
    }
    assert_int_equal(1, cluster->commands[NODES - 1].ticket);
    return cluster->commands[NODES - 1].why;
}

/* Each rack has three of the nine voters. So the map changes without the rack of the oldest nodes and one more voter. */
static void voters_are_spread_over_racks(void **state)
{
    struct cluster *cluster = *state;
    assert_int_equal(0x777, voters_of(cluster));
    stop_machines(cluster, 0x01f);
    assert_null(change_map(cluster));
}

/* Three voters die, among them the one that would propose their replacement, and later four more. Then seven of the first nine are dead,
 * and the map still changes. */
static void dead_voters_are_replaced(void **state)
{
    struct cluster *cluster = *state;
    stop_machines(cluster, 0x111);
    rounds(cluster, REPLACED_S);
    assert_int_equal(0xeee, voters_of(cluster));
    stop_machines(cluster, 0x226);
    rounds(cluster, REPLACED_S);
    assert_int_equal(0xeee, voters_of(cluster));
    assert_null(change_map(cluster));
}

static void a_replaced_voter_returns(void **state)
{
    struct cluster *cluster = *state;
    stop_machine(cluster, 5);
    rounds(cluster, REPLACED_S);
    assert_int_equal(0x7d7, voters_of(cluster));
    struct rf_control_config config = config_in_rack(5, 2);
    config.state = rf_slice(cluster->stored[5]->data, cluster->stored[5]->size);
    assert_rc_ok(rf_control_new(&config, &cluster->controls[5]));
    rounds(cluster, REPLACED_S);
    assert_int_equal(0x777, voters_of(cluster));
}

/* Five voters may only be cut off, and decide among themselves. So the seven other nodes must not replace them. */
static void a_minority_replaces_nobody(void **state)
{
    struct cluster *cluster = *state;
    stop_machines(cluster, 0x037);
    rounds(cluster, REPLACED_S);
    const char *why = change_map(cluster);
    assert_true(why != NULL && strstr(why, "no majority") != NULL);
    assert_int_equal(0x777, voters_of(cluster));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(voters_are_spread_over_racks, set_up_racks, tear_down),
        cmocka_unit_test_setup_teardown(dead_voters_are_replaced, set_up_racks, tear_down),
        cmocka_unit_test_setup_teardown(a_replaced_voter_returns, set_up_racks, tear_down),
        cmocka_unit_test_setup_teardown(a_minority_replaces_nobody, set_up_racks, tear_down),
    };
    return cmocka_run_group_tests_name("voters", tests, NULL, NULL);
}
