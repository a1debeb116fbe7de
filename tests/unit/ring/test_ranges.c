/* Ranges of a table, and those that two nodes share (src/ring/ranges.h). */
#include "test_util.h"

#include <stdio.h>

#include "base/buf.h"
#include "base/mem.h"
#include "base/rng.h"
#include "plugins/call/guard.h"
#include "ring/ranges.h"

static bool has_partner(const struct rf_range *range, uint64_t node)
{
    uint32_t i = 0;
    while (i < range->n_partners && range->partners[i] != node) {
        i++;
    }
    return i < range->n_partners;
}

#define NODES 5u

/* The owner of the position, and the next nodes in the order of their numbers. */
static int32_t place_next(const struct rf_placement_in *in, struct rf_placement_out *out)
{
    for (uint32_t p = 0; p < in->n_positions; p++) {
        for (uint32_t i = 0; i < in->copies; i++) {
            out->replicas[p * in->copies + i] = (uint16_t)((in->owners[p] + i) % in->n_nodes);
        }
    }
    return RF_OK;
}

/* @param arriving, leaving numbers of nodes that change; NODES: none */
static struct rf_view *make_view_moving(uint32_t n_nodes, uint8_t copies, uint32_t arriving,
                                        uint32_t leaving)
{
    static const struct rf_placement_ops ops = {.place = place_next};
    static struct rf_plugin_use plugin = {.ops = &ops}; /* the view holds a reference to it */
    struct rf_table             table = {
        .id = 99, .name = "t", .side[0].copies = copies, .side[0].placement = &plugin};
    struct rf_member members[NODES] = {0};
    struct rf_ring  *ring = NULL;
    struct rf_view  *view = NULL;
    for (uint32_t i = 0; i < n_nodes; i++) {
        members[i] = (struct rf_member){
            .node = (uint64_t)(i + 1) << 8, .state = RF_MEMBER_NORMAL, .vnodes = 16};
        members[i].state = i == arriving  ? RF_MEMBER_ARRIVING
                           : i == leaving ? RF_MEMBER_LEAVING
                                          : RF_MEMBER_NORMAL;
        snprintf(members[i].name, sizeof(members[i].name), "n%u", i);
    }
    assert_rc_ok(rf_ring_build(members, n_nodes, 42, &ring));
    assert_rc_ok(rf_view_build(ring, 0, &table, 1, NULL, &view));
    rf_ring_drop(ring);
    return view;
}

static struct rf_view *make_view(uint32_t n_nodes, uint8_t copies)
{
    return make_view_moving(n_nodes, copies, NODES, NODES);
}

/* Is the token in a range of the list, and are its partners the other replicas of the view? */
static bool covers(const struct rf_view *view, struct rf_slice ranges, uint64_t node,
                   uint64_t token)
{
    const struct rf_table *table = &view->tables[0];
    const uint16_t        *replicas = rf_view_replicas(view, table, token);
    struct rf_range        range;
    while (rf_ranges_next(&ranges, &range)) {
        if (token < range.first || token > range.last) {
            continue;
        }
        assert_int_equal(table->side[0].n_serving - 1, range.n_partners);
        for (uint32_t i = 0; i < table->side[0].n_serving; i++) {
            uint64_t owner = view->ring->members[replicas[i]].node;
            assert_true(owner == node || has_partner(&range, owner));
        }
        return true;
    }
    return false;
}

/* A node's ranges contain exactly the tokens of which it is a replica, ascending and without overlap. Method: random
 * tokens, both ends of the token space, and each vnode's token with its neighbours. */
static void ranges_are_those_of_the_view(void **state)
{
    (void)state;
    for (uint8_t copies = 1; copies <= NODES; copies++) {
        struct rf_view       *view = make_view(NODES, copies);
        const struct rf_ring *ring = view->ring;
        struct rf_rng         rng = {copies};
        for (uint32_t m = 0; m < NODES; m++) {
            struct rf_buf buf = {0};
            uint64_t      node = ring->members[m].node;
            rf_ranges_of(view, &view->tables[0], node, &buf);
            for (uint32_t i = 0; i < 3 * ring->n_tokens + 500; i++) {
                uint64_t        token = i < 3 * ring->n_tokens ? ring->tokens[i / 3] + i % 3 - 1
                                        : i % 100 == 0         ? 0 - (uint64_t)(i % 200 == 0)
                                                               : rf_rng_next(&rng);
                const uint16_t *replicas = rf_view_replicas(view, &view->tables[0], token);
                bool            owner = false;
                for (uint32_t r = 0; r < copies; r++) {
                    owner = owner || replicas[r] == m;
                }
                assert_int_equal(owner, covers(view, rf_buf_slice(&buf), node, token));
            }
            struct rf_slice rest = rf_buf_slice(&buf);
            struct rf_range range;
            uint64_t        above = 0;
            while (rf_ranges_next(&rest, &range)) {
                assert_true(range.first >= above && range.last >= range.first);
                above = range.last + 1;
            }
            assert_int_equal(0, rest.size);
            rf_buf_fini(&buf);
        }
        rf_view_drop(view);
    }
}

struct shared {
    uint32_t n;
    uint64_t digest;
};

/* @param partner 0: the ranges without partners */
static struct shared shared_with(struct rf_slice ranges, uint64_t partner)
{
    struct shared   shared = {0};
    struct rf_range range;
    while (rf_ranges_next(&ranges, &range)) {
        bool has = range.n_partners == 0 && partner == 0;
        for (uint32_t i = 0; i < range.n_partners; i++) {
            has = has || range.partners[i] == partner;
        }
        shared.n += has;
        shared.digest = has ? (shared.digest * 31 + range.first) * 31 + range.last : shared.digest;
    }
    return shared;
}

/* Two nodes agree on the ranges that they share, also when their other ranges differ, and every pair shares others. */
static void both_sides_share_the_same(void **state)
{
    (void)state;
    struct rf_view *view = make_view(NODES, 3);
    struct rf_buf   bufs[NODES] = {0};
    struct shared   last = {0};
    for (uint32_t m = 0; m < NODES; m++) {
        rf_ranges_of(view, &view->tables[0], view->ring->members[m].node, &bufs[m]);
    }
    for (uint32_t a = 0; a < NODES; a++) {
        for (uint32_t b = 0; b < a; b++) {
            struct shared left = shared_with(rf_buf_slice(&bufs[a]), view->ring->members[b].node);
            struct shared right = shared_with(rf_buf_slice(&bufs[b]), view->ring->members[a].node);
            assert_true(left.n != 0);
            assert_int_equal(left.n, right.n);
            assert_true(left.digest == right.digest);
            assert_true(left.digest != last.digest);
            last = left;
        }
        assert_int_equal(0, shared_with(rf_buf_slice(&bufs[a]), 0).n);
    }
    for (uint32_t m = 0; m < NODES; m++) {
        rf_buf_fini(&bufs[m]);
    }
    rf_view_drop(view);
}

/* The range of an encoded list that has the token; false: there is none. */
static bool find_range(struct rf_slice ranges, uint64_t token, struct rf_range *ret_range)
{
    while (rf_ranges_next(&ranges, ret_range)) {
        if (token >= ret_range->first && token <= ret_range->last) {
            return true;
        }
    }
    return false;
}

/* While owners change, each owner before lists its ranges, with partners that are arriving marked as such. An arriving owner
 * lists the range separately, with all owners before. Method: node 4 arrives, node 0 leaves; all tokens of a sample, for
 * all nodes. */
static void ranges_while_owners_change(void **state)
{
    (void)state;
    struct rf_view        *view = make_view_moving(NODES, 3, 4, 0);
    const struct rf_table *table = &view->tables[0];
    struct rf_rng          rng = {1};
    uint32_t               n_arriving = 0;
    for (uint32_t m = 0; m < NODES; m++) {
        struct rf_buf owned = {0};
        struct rf_buf gets = {0};
        rf_ranges_of(view, table, view->ring->members[m].node, &owned);
        rf_ranges_arriving(view, table, view->ring->members[m].node, &gets);
        for (uint32_t i = 0; i < 500; i++) {
            uint64_t         token = rf_rng_next(&rng);
            struct rf_range  range;
            struct rf_owners owners;
            uint8_t          groups = 0;
            rf_view_owners(table, rf_ring_find(view->ring, token), &owners);
            for (uint32_t o = 0; o < owners.n; o++) {
                groups = owners.members[o] == m ? owners.groups[o] : groups;
            }
            bool before = (groups & RF_OWNER_BEFORE) != 0;
            n_arriving += groups == RF_OWNER_AFTER;
            assert_int_equal(groups == RF_OWNER_AFTER,
                             find_range(rf_buf_slice(&gets), token, &range));
            assert_true(groups != RF_OWNER_AFTER || range.n_partners == owners.n_before);
            assert_int_equal(before, find_range(rf_buf_slice(&owned), token, &range));
            assert_true(!before || range.n_partners + 1 == owners.n);
            for (uint32_t o = 0; before && o < owners.n; o++) {
                uint64_t flag = owners.groups[o] == RF_OWNER_AFTER ? RF_PARTNER_ARRIVING : 0;
                uint64_t node = view->ring->members[owners.members[o]].node | flag;
                assert_int_equal(owners.members[o] != m, has_partner(&range, node));
            }
        }
        rf_buf_fini(&owned);
        rf_buf_fini(&gets);
    }
    assert_true(n_arriving != 0);
    rf_view_drop(view);
}

/* A node that is alone has ranges without partners. A node that is no member has none. */
static void alone_and_unknown(void **state)
{
    (void)state;
    struct rf_view *view = make_view(1, 3);
    struct rf_buf   buf = {0};
    rf_ranges_of(view, &view->tables[0], 0x4200, &buf);
    assert_int_equal(0, buf.size);
    rf_ranges_of(view, &view->tables[0], 0x100, &buf);
    assert_int_equal(17, shared_with(rf_buf_slice(&buf), 0).n);
    rf_buf_fini(&buf);
    rf_view_drop(view);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(ranges_are_those_of_the_view),
        cmocka_unit_test(both_sides_share_the_same),
        cmocka_unit_test(ranges_while_owners_change),
        cmocka_unit_test(alone_and_unknown),
    };
    return cmocka_run_group_tests_name("ranges", tests, NULL, NULL);
}
