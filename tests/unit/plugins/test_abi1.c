/* The adapter of ABI 1.0 on rings that are too large for a test with processes. tests/cluster/plugins/test_abi1.py has the rest. */
#include "plugin_util.h"

#include <stdio.h>

#include "ring/ring.h"

#define NODES 40u
#define FAR 17u /* the only node of its rack */

/* Stored rows lie where the plugin put them, so it must see what ABI 1.0 showed: the names of racks, and the distinct
 * nodes in the order of the ring, more of them when it asks. */
static void test_a_placement_chooses_as_it_did(void **state)
{
    struct rf_member members[NODES];
    struct rf_ring  *ring = NULL;
    (void)state;
    for (uint32_t i = 0; i < NODES; i++) {
        members[i] = (struct rf_member){.node = i + 1, .state = RF_MEMBER_NORMAL, .vnodes = 8};
        snprintf(members[i].name, sizeof(members[i].name), "n%02u", i);
        snprintf(members[i].rack, sizeof(members[i].rack), "%s",
                 i == FAR ? "far"
                 : i % 2  ? "a"
                          : "z");
    }
    assert_rc_ok(rf_ring_build(members, NODES, 7, &ring));
    struct rf_registry   *registry = rf_registry_new(RF_TEST_PLUGINS);
    struct rf_plugin_use *use = test_plugin(registry, RF_KIND_PLACEMENT, "placement-far");
    uint16_t              replicas[NODES * 8][3];
    assert_rc_ok(rf_ring_place(ring, use, 3, &replicas[0][0]));
    for (uint32_t position = 0; position < ring->n_tokens; position++) {
        uint16_t next[3];
        assert_int_equal(3, rf_ring_walk(ring, position, next, 3));
        assert_int_equal(FAR, replicas[position][0]);
        assert_int_equal(next[0] == FAR ? next[1] : next[0], replicas[position][1]);
        assert_int_equal(next[0] == FAR || next[1] == FAR ? next[2] : next[1],
                         replicas[position][2]);
    }
    rf_mem_free(use);
    rf_registry_free(registry);
    rf_ring_drop(ring);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_a_placement_chooses_as_it_did)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
