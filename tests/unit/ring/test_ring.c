/* The ring (S19, S21, S22, S25, S27, S162, S163), and wrong placement plugins (C6). */
#include "test_util.h"

#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "base/rng.h"
#include "plugins/call/guard.h"
#include "ring/view.h"

static struct rf_ring *make_ring(uint32_t n, uint16_t vnodes)
{
    struct rf_member *members = RF_NEW_ARRAY(struct rf_member, n);
    struct rf_ring   *ring = NULL;
    struct rf_rng     rng = {n};
    for (uint32_t i = 0; i < n; i++) {
        members[i] = (struct rf_member){
            .node = rf_rng_next(&rng) << 8, .state = RF_MEMBER_NORMAL, .vnodes = vnodes};
        snprintf(members[i].name, sizeof(members[i].name), "n%u", i);
    }
    assert_rc_ok(rf_ring_build(members, n, 42, &ring));
    rf_mem_free(members);
    return ring;
}

/* The start table finds the same vnode as a linear search. Method: random tokens, every vnode's own token and
 * its neighbours, and rings of many sizes. */
static void find_is_exact(void **state)
{
    (void)state;
    static const uint32_t sizes[] = {1, 2, 3, 7, 40};
    for (size_t s = 0; s < sizeof(sizes) / sizeof(sizes[0]); s++) {
        struct rf_ring *ring = make_ring(sizes[s], (uint16_t)(s == 0 ? 1 : 16));
        struct rf_rng   rng = {sizes[s]};
        for (uint32_t i = 0; i < 3000; i++) {
            uint64_t token = rf_rng_next(&rng);
            if (i < 3 * ring->n_tokens) {
                token = ring->tokens[i / 3] + i % 3 - 1;
            }
            uint32_t expected = 0;
            while (expected < ring->n_tokens && ring->tokens[expected] <= token) {
                expected++;
            }
            assert_int_equal(expected == ring->n_tokens ? 0 : expected, rf_ring_find(ring, token));
        }
        rf_ring_drop(ring);
    }
}

/* Each member's share of the ring, in units of 1/2^32. */
static void count_shares(const struct rf_ring *ring, uint64_t *ret_shares)
{
    memset(ret_shares, 0, sizeof(*ret_shares) * ring->n_members);
    for (uint32_t p = 0; p < ring->n_tokens; p++) {
        uint64_t before = ring->tokens[p == 0 ? ring->n_tokens - 1 : p - 1];
        ret_shares[ring->owners[p]] += (ring->tokens[p] - before) >> 32;
    }
}

/* With 256 vnodes the load is even: no node owns more than 1.15 times the mean of 60 nodes, or 1.30 times
 * that of 1,200 (S22, S25, S27). */
static void shares_are_even(void **state)
{
    (void)state;
    static const uint32_t sizes[] = {60, 1200};
    static const uint64_t most_percent[] = {115, 130};
    for (int s = 0; s < 2; s++) {
        struct rf_ring *ring = make_ring(sizes[s], 256);
        uint64_t       *shares = RF_NEW_ARRAY(uint64_t, sizes[s]);
        uint64_t        most = 0;
        count_shares(ring, shares);
        for (uint32_t m = 0; m < sizes[s]; m++) {
            most = shares[m] > most ? shares[m] : most;
        }
        assert_true(most * sizes[s] * 100 <= most_percent[s] << 32);
        rf_mem_free(shares);
        rf_ring_drop(ring);
    }
}

/* A new node takes its share in small parts from nearly all others, and no other range moves (S162). So the
 * load of a dead node goes to nearly all others (S163). Method: rings of 40 and 41 nodes. */
static void a_node_takes_little_from_many(void **state)
{
    (void)state;
    struct rf_ring *before = make_ring(40, 256);
    struct rf_ring *after = make_ring(41, 256);
    struct rf_rng   rng = {1};
    uint32_t        moved = 0;
    uint32_t        givers = 0;
    bool            gave[40] = {false};
    for (uint32_t i = 0; i < 41000; i++) {
        uint64_t    token = rf_rng_next(&rng);
        uint16_t    was = before->owners[rf_ring_find(before, token)];
        uint16_t    is = after->owners[rf_ring_find(after, token)];
        const char *new_owner = after->members[is].name;
        if (strcmp(before->members[was].name, new_owner) != 0) {
            assert_string_equal("n40", new_owner);
            moved++;
            givers += !gave[was];
            gave[was] = true;
        }
    }
    assert_true(moved > 800 && moved < 1200);
    assert_true(givers >= 38);
    rf_ring_drop(before);
    rf_ring_drop(after);
}

/* Members are found by their node id, and unknown ids are not. */
static void by_node_is_exact(void **state)
{
    (void)state;
    struct rf_ring *ring = make_ring(100, 2);
    for (uint32_t m = 0; m < ring->n_members; m++) {
        assert_int_equal(m, rf_ring_by_node(ring, ring->members[m].node));
        assert_int_equal(RF_NO_MEMBER, rf_ring_by_node(ring, ring->members[m].node + 1));
    }
    assert_int_equal(RF_NO_MEMBER, rf_ring_by_node(ring, 0));
    assert_int_equal(RF_NO_MEMBER, rf_ring_by_node(ring, UINT64_MAX));
    rf_ring_drop(ring);
}

/* S21: the walk returns distinct members, and all of them when more are asked for. */
static void walk_is_distinct(void **state)
{
    (void)state;
    struct rf_ring *ring = make_ring(9, 8);
    for (uint32_t p = 0; p < ring->n_tokens; p++) {
        uint16_t members[16];
        uint32_t n = rf_ring_walk(ring, p, members, 16);
        assert_int_equal(9, n);
        assert_int_equal(ring->owners[p], members[0]);
        for (uint32_t i = 0; i < n; i++) {
            for (uint32_t j = 0; j < i; j++) {
                assert_int_not_equal(members[i], members[j]);
            }
        }
    }
    rf_ring_drop(ring);
}

/* The digest depends on everything that placement depends on, and on nothing else. */
static void digest_follows_ownership(void **state)
{
    (void)state;
    struct rf_member a = {.node = 256, .state = RF_MEMBER_NORMAL, .vnodes = 8, .name = "a"};
    struct rf_member b = a;
    struct rf_ring  *rings[4] = {0};
    b.generation = 9;
    b.version = 7;
    assert_rc_ok(rf_ring_build(&a, 1, 1, &rings[0]));
    assert_rc_ok(rf_ring_build(&b, 1, 1, &rings[1]));
    b.state = RF_MEMBER_JOINING;
    assert_rc_ok(rf_ring_build(&b, 1, 1, &rings[2]));
    assert_true(rings[0]->digest == rings[1]->digest);
    b = a;
    b.rack[0] = 'r';
    assert_rc_ok(rf_ring_build(&b, 1, 1, &rings[3]));
    assert_true(rings[0]->digest != rings[2]->digest);
    assert_true(rings[0]->digest != rings[3]->digest);
    assert_int_equal(0, rings[2]->n_tokens);
    for (int i = 0; i < 4; i++) {
        rf_ring_drop(rings[i]);
    }
    assert_rc(RF_LIMIT, rf_ring_build(&a, 0, 1, &rings[0]));
}

/* The next nodes on the ring; nobody has two positions in a row. Option 1: one node twice. */
static int32_t place_next(const struct rf_placement_in *in, struct rf_placement_out *out)
{
    bool lies = *(const uint64_t *)in->options != 0;
    for (uint32_t p = 0; p < in->n_positions; p++) {
        for (uint32_t i = 0; i < in->copies; i++) {
            out->replicas[p * in->copies + i] =
                (uint16_t)(lies ? 0 : (in->owners[p] + i) % in->n_nodes);
        }
    }
    return RF_OK;
}

static struct rf_view *view_of(const struct rf_member *members, uint32_t n,
                               const struct rf_table *table, const struct rf_view *before)
{
    struct rf_ring *ring = NULL;
    struct rf_view *view = NULL;
    assert_rc_ok(rf_ring_build(members, n, 42, &ring));
    assert_rc_ok(rf_view_build(ring, 0, table, 1, before, &view));
    rf_ring_drop(ring);
    return view;
}

/* A new view shares the replicas of a table with the one before, unless something has changed that decides them. */
static void unchanged_tables_are_not_placed_again(void **state)
{
    (void)state;
    const struct rf_placement_ops ops = {.place = place_next};
    for (uint32_t change = 0; change < 7; change++) {
        struct rf_plugin_use plugins[2] = {{.ops = &ops}, {.ops = &ops}};
        struct rf_table      table = {
            .id = 99, .layout = 1, .name = "t", .side[0].copies = 2, .side[0].placement = plugins};
        struct rf_member members[2] = {
            {.node = 0x100, .state = RF_MEMBER_NORMAL, .vnodes = 16, .name = "n1"},
            {.node = 0x200, .state = RF_MEMBER_NORMAL, .vnodes = 16, .name = "n2"},
        };
        struct rf_view *before = view_of(members, 2, &table, NULL);
        table.side[0].copies = change == 1 ? 1 : 2;
        table.layout = change == 2 ? 2 : 1;
        table.side[0].placement = &plugins[change == 3];
        table.is_reshaped = change == 4;
        table.side[1] = (struct rf_side){.placement = &plugins[1], .copies = 1};
        members[1].vnodes = change == 5 ? 17 : 16;
        plugins[0].off = change == 6;
        struct rf_view *view = view_of(members, 2, &table, before);
        struct rf_view *fresh = view_of(members, 2, &table, NULL);
        assert_int_equal(change == 0,
                         view->tables[0].side[0].serving == before->tables[0].side[0].serving);
        assert_int_equal(change == 6, view->tables[0].misplaced);
        rf_view_drop(before);
        if (change != 6) {
            assert_int_equal(fresh->tables[0].layout, view->tables[0].layout);
            assert_memory_equal(fresh->tables[0].side[0].serving, view->tables[0].side[0].serving,
                                sizeof(uint16_t) * view->ring->n_tokens * table.side[0].copies);
        }
        rf_view_drop(view);
        rf_view_drop(fresh);
    }
}

/* When a table's placement plugin begins to return wrong results, the table keeps its last replicas as long
 * as no range changes. Then it has none, and the plugin is not called again. Method: a new member without
 * tokens sorts first, so that all positions in the list of members change. Then it gets tokens. */
static void wrong_placement_keeps_replicas(void **state)
{
    (void)state;
    struct rf_plugin_use plugin = {.ops = &(const struct rf_placement_ops){.place = place_next}};
    struct rf_table      table = {
        .id = 99, .name = "t", .side[0].copies = 2, .side[0].placement = &plugin};
    struct rf_member members[3] = {
        {.node = 0x100, .state = RF_MEMBER_NORMAL, .vnodes = 16, .name = "n1"},
        {.node = 0x200, .state = RF_MEMBER_NORMAL, .vnodes = 16, .name = "n2"},
        {.node = 0x300, .state = RF_MEMBER_JOINING, .vnodes = 16, .name = "a"},
    };
    struct rf_view *agreed = view_of(members, 2, &table, NULL);
    assert_false(agreed->tables[0].misplaced);
    plugin.options[0] = 1;
    struct rf_view *kept = view_of(members, 3, &table, agreed);
    assert_true(kept->tables[0].misplaced);
    for (uint64_t i = 0; i < 1000; i++) {
        uint64_t        token = i << 54;
        const uint16_t *was = rf_view_replicas(agreed, &agreed->tables[0], token);
        const uint16_t *is = rf_view_replicas(kept, &kept->tables[0], token);
        for (uint32_t r = 0; r < 2; r++) {
            assert_true(agreed->ring->members[was[r]].node == kept->ring->members[is[r]].node);
        }
    }
    members[2].state = RF_MEMBER_NORMAL;
    plugin.options[0] = 0;
    table.misplaced = true; /* as the host remembers it */
    struct rf_view *changed = view_of(members, 3, &table, kept);
    assert_null(changed->tables[0].side[0].serving);
    rf_view_drop(agreed);
    rf_view_drop(kept);
    rf_view_drop(changed);
}

/* Do two views agree on the owners of each token? One of them may be in the middle of a change. */
static void assert_same_owners(const struct rf_view *a, const uint16_t *rows_a, uint8_t n_a,
                               const struct rf_view *b)
{
    const struct rf_table *table = &b->tables[0];
    struct rf_rng          rng = {1};
    assert_int_equal(table->side[0].n_serving, n_a);
    for (uint32_t i = 0; i < 2000; i++) {
        uint64_t        token = i == 0 ? 0 : i == 1 ? UINT64_MAX : rf_rng_next(&rng);
        const uint16_t *one = rows_a + (size_t)rf_ring_find(a->ring, token) * n_a;
        const uint16_t *other = rf_view_replicas(b, table, token);
        for (uint32_t r = 0; r < n_a; r++) {
            assert_true(a->ring->members[one[r]].node == b->ring->members[other[r]].node);
        }
    }
}

/* While owners change, a view has the owners before and those after, exactly as the views without the change have them.
 * Method: n4 takes the place of n3, with its tokens, while n5 joins and n1 leaves. */
static void both_sides_of_a_change(void **state)
{
    (void)state;
    struct rf_plugin_use plugin = {.ops = &(const struct rf_placement_ops){.place = place_next}};
    struct rf_table      table = {
        .id = 99, .name = "t", .side[0].copies = 2, .side[0].placement = &plugin};
    struct rf_member members[5] = {
        {.node = 0x100, .state = RF_MEMBER_LEAVING, .vnodes = 16, .name = "n1"},
        {.node = 0x200, .state = RF_MEMBER_NORMAL, .vnodes = 16, .name = "n2"},
        {.node = 0x300, .state = RF_MEMBER_LEAVING, .vnodes = 16, .name = "n3"},
        {.node = 0x400, .state = RF_MEMBER_ARRIVING, .vnodes = 16, .name = "n4", .tokens_of = "n3"},
        {.node = 0x500, .state = RF_MEMBER_ARRIVING, .vnodes = 8, .name = "n5"},
    };
    struct rf_view *moving = view_of(members, 5, &table, NULL);
    members[0].state = members[2].state = RF_MEMBER_NORMAL;
    members[3].state = members[4].state = RF_MEMBER_JOINING;
    struct rf_view *before = view_of(members, 5, &table, NULL);
    members[0].state = members[2].state = RF_MEMBER_LEFT;
    members[3].state = members[4].state = RF_MEMBER_NORMAL;
    struct rf_view *after = view_of(members, 5, &table, NULL);
    assert_null(before->tables[0].side[1].serving);
    assert_non_null(moving->tables[0].side[1].serving);
    assert_same_owners(moving, moving->tables[0].side[0].serving,
                       moving->tables[0].side[0].n_serving, before);
    assert_same_owners(moving, moving->tables[0].side[1].serving,
                       moving->tables[0].side[1].n_serving, after);
    assert_int_equal(16 + 16 + 8, after->ring->n_tokens);
    rf_view_drop(moving);
    rf_view_drop(before);
    rf_view_drop(after);
}

/* Two nodes have one layout for a table when its owners, its configuration and the number of the map are equal, whatever
 * else they know of the members. Without a map and a configured layout it is 0, which nobody compares. */
static void layout_names_the_owners(void **state)
{
    (void)state;
    struct rf_plugin_use plugin = {.ops = &(const struct rf_placement_ops){.place = place_next}};
    struct rf_table      table = {
        .id = 99, .name = "t", .side[0].copies = 2, .layout = 1, .side[0].placement = &plugin};
    struct rf_member members[4] = {
        {.node = 0x100, .state = RF_MEMBER_NORMAL, .vnodes = 4, .name = "n1"},
        {.node = 0x200, .state = RF_MEMBER_NORMAL, .vnodes = 4, .name = "n2"},
        {.node = 0x300, .state = RF_MEMBER_NORMAL, .vnodes = 4, .name = "n3"},
        {.node = 0x400, .state = RF_MEMBER_JOINING, .vnodes = 4, .name = "a"},
    };
    uint64_t layouts[5];
    for (uint32_t i = 0; i < 5; i++) {
        struct rf_ring *ring = NULL;
        struct rf_view *view = NULL;
        table.layout = i == 2 ? 2 : 1;
        members[2].node = i == 3 ? 0x500 : 0x300;
        assert_rc_ok(rf_ring_build(members, i == 1 ? 3 : 4, 42, &ring));
        assert_rc_ok(rf_view_build(ring, i == 4 ? 8 : 7, &table, 1, NULL, &view));
        layouts[i] = view->tables[0].layout;
        rf_ring_drop(ring);
        rf_view_drop(view);
    }
    assert_true(layouts[0] == layouts[1]);
    assert_true(layouts[0] != layouts[2]);
    assert_true(layouts[0] != layouts[3]);
    assert_true(layouts[0] != layouts[4]);
    table.layout = 0;
    struct rf_view *view = view_of(members, 4, &table, NULL);
    assert_int_equal(0, view->tables[0].layout);
    rf_view_drop(view);
}

/* Checks what the plugin is shown, and returns the nodes from the last one on. */
static int32_t place_last(const struct rf_placement_in *in, struct rf_placement_out *out)
{
    uint32_t weights = 0;
    for (uint32_t i = 0; i < in->n_nodes; i++) {
        const struct rf_node *node = rf_node(in, i);
        weights += node->weight;
        if (node->id != (i + 1) * 256 || node->rack != i % in->n_racks) {
            return rf_fail(&out->error, RF_FAILED, "a node is not as it was configured");
        }
    }
    for (uint32_t p = 0; p < in->n_positions; p++) {
        if (in->owners[p] >= in->n_nodes || (p != 0 && in->tokens[p] < in->tokens[p - 1])) {
            return rf_fail(&out->error, RF_FAILED, "the positions are not in order");
        }
        for (uint32_t i = 0; i < in->copies; i++) {
            out->replicas[p * in->copies + i] = (uint16_t)(in->n_nodes - 1 - i);
        }
    }
    return weights == in->n_positions ? RF_OK : (int32_t)RF_FAILED;
}

/* A placement plugin gets the whole ring: nodes in the order of their names, with racks and weights, but no member
 * that does not own tokens. When a table wants more copies than there are nodes, all nodes get one. Method: clusters of
 * 1 to 40 nodes in 3 racks, with a joining member that sorts first. */
static void placement_sees_all(void **state)
{
    static const uint32_t sizes[] = {1, 2, 3, 8, 9, 40};
    struct rf_plugin_use  plugin = {.ops = &(const struct rf_placement_ops){.place = place_last}};
    const struct rf_table table = {
        .id = 99, .name = "t", .side[0].copies = 3, .side[0].placement = &plugin};
    (void)state;
    for (size_t s = 0; s < sizeof(sizes) / sizeof(sizes[0]); s++) {
        struct rf_member members[41] = {
            {.node = 1 << 20, .state = RF_MEMBER_JOINING, .vnodes = 4, .name = "a", .rack = "x"}};
        for (uint32_t i = 0; i < sizes[s]; i++) {
            struct rf_member *member = &members[i + 1];
            *member = (struct rf_member){
                .node = (i + 1) * 256, .state = RF_MEMBER_NORMAL, .vnodes = (uint16_t)(1 + i % 4)};
            snprintf(member->name, sizeof(member->name), "n%02u", i);
            snprintf(member->rack, sizeof(member->rack), "r%u", i % 3);
        }
        struct rf_view *view = view_of(members, sizes[s] + 1, &table, NULL);
        uint32_t        n = sizes[s] < 3 ? sizes[s] : 3;
        assert_false(view->tables[0].misplaced);
        assert_int_equal(n, view->tables[0].side[0].n_serving);
        for (uint32_t i = 0; i < view->ring->n_tokens * n; i++) {
            assert_int_equal(sizes[s] - i % n, view->tables[0].side[0].serving[i]);
        }
        rf_view_drop(view);
    }
}

/* A table is found by its name and by its id, whatever the order of the ids. */
static void tables_by_name_and_id(void **state)
{
    enum { TABLES = 7 };
    struct rf_member member = {
        .node = 256, .generation = 1, .state = RF_MEMBER_NORMAL, .vnodes = 4};
    struct rf_table tables[TABLES] = {0};
    struct rf_ring *ring = NULL;
    struct rf_view *view = NULL;
    (void)state;
    snprintf(member.name, sizeof(member.name), "n1");
    for (uint32_t t = 0; t < TABLES; t++) {
        tables[t].id = 100 + t * 5 % TABLES;
        snprintf(tables[t].name, sizeof(tables[t].name), "t%u", t);
    }
    assert_rc_ok(rf_ring_build(&member, 1, 1, &ring));
    assert_rc_ok(rf_view_build(ring, 0, tables, TABLES, NULL, &view));
    for (uint32_t t = 0; t < TABLES; t++) {
        assert_ptr_equal(&view->tables[t], rf_view_table(view, rf_slice_str(tables[t].name)));
        assert_ptr_equal(&view->tables[t], rf_view_table_by_id(view, tables[t].id));
    }
    assert_null(rf_view_table_by_id(view, 99));
    assert_null(rf_view_table_by_id(view, 107));
    rf_view_drop(view);
    rf_ring_drop(ring);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(find_is_exact),
        cmocka_unit_test(shares_are_even),
        cmocka_unit_test(a_node_takes_little_from_many),
        cmocka_unit_test(by_node_is_exact),
        cmocka_unit_test(walk_is_distinct),
        cmocka_unit_test(digest_follows_ownership),
        cmocka_unit_test(unchanged_tables_are_not_placed_again),
        cmocka_unit_test(wrong_placement_keeps_replicas),
        cmocka_unit_test(both_sides_of_a_change),
        cmocka_unit_test(layout_names_the_owners),
        cmocka_unit_test(placement_sees_all),
        cmocka_unit_test(tables_by_name_and_id),
    };
    return cmocka_run_group_tests_name("ring", tests, NULL, NULL);
}
