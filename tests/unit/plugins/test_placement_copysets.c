/* placement-copysets leaves a node few partners, spreads copies over racks and data over nodes, and never changes its answers. */
#include <stdio.h>

#include "base/rng.h"
#include "cli/admin/placement_report.h"
#include "plugin_util.h"

struct shape {
    uint32_t racks[12]; /* nodes of each; 0: no further one */
    uint16_t vnodes[2]; /* of the nodes in turn */
    uint32_t copies;
    int64_t  slices; /* 0: the default */
    uint64_t seed;
};

struct placed {
    struct rf_ring *ring;
    uint16_t       *replicas;
    uint32_t        copies;
};

static struct rf_registry *registry;
static struct rf_member    members[RF_MEMBERS_MAX];

/* Returns their number. */
static uint32_t fill_members(const struct shape *shape)
{
    uint32_t n = 0;
    for (uint32_t rack = 0; rack < 12; rack++) {
        for (uint32_t i = 0; i < shape->racks[rack]; i++, n++) {
            members[n] = (struct rf_member){.node = (uint64_t)(n + 1) << 8,
                                            .state = RF_MEMBER_NORMAL,
                                            .vnodes = shape->vnodes[n % 2]};
            snprintf(members[n].name, sizeof(members[n].name), "n%u", n);
            members[n].rack[0] = (char)('a' + rack);
        }
    }
    return n;
}

static struct placed place_members(const struct shape *shape, uint32_t n)
{
    struct rf_plugin_use *use = test_plugin(registry, RF_KIND_PLACEMENT, "placement-copysets");
    struct placed         placed = {.copies = shape->copies < n ? shape->copies : n};
    if (shape->slices != 0) {
        memcpy(use->options, &shape->slices, sizeof(shape->slices));
    }
    assert_rc_ok(rf_ring_build(members, n, shape->seed, &placed.ring));
    placed.replicas = RF_NEW_ARRAY(uint16_t, (size_t)placed.ring->n_tokens *placed.copies);
    assert_rc_ok(rf_ring_place(placed.ring, use, placed.copies, placed.replicas));
    rf_mem_free(use);
    return placed;
}

static struct placed place(const struct shape *shape)
{
    return place_members(shape, fill_members(shape));
}

static void free_placed(struct placed placed)
{
    rf_mem_free(placed.replicas);
    rf_ring_drop(placed.ring);
}

static const struct rf_member *replica_of(struct placed placed, uint32_t position, uint32_t copy)
{
    return &placed.ring->members[placed.replicas[(size_t)position * placed.copies + copy]];
}

static uint64_t add_to_digest(uint64_t digest, struct placed placed)
{
    for (size_t i = 0; i < (size_t)placed.ring->n_tokens * placed.copies; i++) {
        digest = rf_rng_next(&(struct rf_rng){digest + placed.replicas[i]});
    }
    return digest;
}

static uint32_t draw(struct rf_rng *rng, uint32_t most)
{
    return 1 + (uint32_t)rf_rng_below(rng, most);
}

/* Small and uneven, with slices in use nowhere, in part, or everywhere. */
static struct shape random_shape(uint64_t seed)
{
    struct rf_rng rng = {seed};
    struct shape  shape = {.seed = seed};
    shape.vnodes[0] = (uint16_t)draw(&rng, 32);
    shape.vnodes[1] = (uint16_t)draw(&rng, 32);
    shape.copies = draw(&rng, RF_COPIES_MAX);
    shape.slices = (int64_t)8 << draw(&rng, 8);
    for (uint32_t rack = draw(&rng, draw(&rng, 12)); rack-- != 0;) {
        shape.racks[rack] = draw(&rng, draw(&rng, 12));
    }
    return shape;
}

/* No rack has two copies more than another one that has a free node. The core checks that the nodes differ. */
static void copies_are_in_different_racks(void **state)
{
    (void)state;
    for (uint64_t seed = 0; seed < 300; seed++) {
        struct shape  shape = random_shape(seed);
        struct placed placed = place(&shape);
        for (uint32_t p = 0; p < placed.ring->n_tokens; p++) {
            uint32_t copies[12] = {0}, most = 0;
            for (uint32_t i = 0; i < placed.copies; i++) {
                uint32_t n = ++copies[replica_of(placed, p, i)->rack[0] - 'a'];
                most = n > most ? n : most;
            }
            for (uint32_t rack = 0; rack < 12; rack++) {
                assert_true(copies[rack] + 1 >= most || copies[rack] == shape.racks[rack]);
            }
        }
        free_placed(placed);
    }
}

static const struct shape usual[] = {
    {{400, 400, 400}, {256, 256}, .copies = 3},
    {{240}, {256, 256}, .copies = 3, .slices = 1400},
    {{30, 30}, {128, 512}, .copies = 3, .slices = 350},
    {{30, 25, 25, 20, 15, 5}, {256, 256}, .copies = 3, .slices = 700},
    {{40, 20}, {256, 256}, .copies = 3, .slices = 350},
    {{60, 60, 60}, {256, 256}, .copies = 3, .slices = 16},
    {{40, 40, 40}, {256, 256}, .copies = 3},
    {{2, 2, 2}, {256, 256}, .copies = 3},
};

/* Each node holds 0.64 to 1.2 of its share, and has two partners for each of its slices. Among 1,200 nodes, two dead ones
 * have a key in common with a chance of at most 3 %. */
static void nodes_have_their_shares_and_few_partners(void **state)
{
    (void)state;
    for (size_t i = 0; i < sizeof(usual) / sizeof(usual[0]); i++) {
        struct placed              placed = place(&usual[i]);
        struct rf_placement_report report;
        assert_rc_ok(rf_placement_report(placed.ring, placed.replicas, 3, 2, &report));
        assert_true(report.fullest <= 1.2 && report.emptiest >= 0.64);
        assert_true(usual[i].slices == 0 || report.partners <= 36);
        assert_true(placed.ring->n_owners != 1200 || report.nodes[2].chance <= 0.03);
        free_placed(placed);
    }
}

/* The copies that are on other nodes in the second ring, in shares of one node. That ring has all tokens of the first. */
static double moved(struct placed before, struct placed after)
{
    double sum = 0;
    for (uint32_t p = 0; p < after.ring->n_tokens; p++) {
        uint32_t was = rf_ring_find(before.ring, after.ring->tokens[p] - 1), n = after.copies;
        for (uint32_t i = 0; i < after.copies; i++) {
            for (uint32_t j = 0; j < before.copies; j++) {
                n -= replica_of(after, p, i)->node == replica_of(before, was, j)->node;
            }
        }
        sum += n * rf_ring_width(after.ring, p);
    }
    return sum / after.copies * after.ring->n_owners;
}

/* A node that joins or leaves moves at most twice its share, also while slices come into use. */
static void a_join_moves_little(void **state)
{
    static const uint32_t sizes[] = {2, 8, 24, 40, 67, 400};
    (void)state;
    for (uint32_t i = 0; i < sizeof(sizes) / sizeof(sizes[0]); i++) {
        struct shape  shape = {{sizes[i], sizes[i], sizes[i] + 1}, {256, 256}, .copies = 3};
        struct placed after = place(&shape);
        struct placed before = place_members(&shape, 3 * sizes[i]);
        assert_in_range((uint64_t)(moved(before, after) * 100), 50, 200);
        free_placed(before);
        free_placed(after);
    }
}

/* A node that takes another one's place under a new name gets exactly its keys. */
static void a_replacement_moves_nothing_else(void **state)
{
    struct placed before = place(&usual[3]);
    (void)state;
    memcpy(members[7].tokens_of, members[7].name, sizeof(members[7].name));
    members[7].name[0] = 'a';
    struct placed after = place_members(&usual[3], before.ring->n_members);
    assert_true(moved(before, after) == 0);
    free_placed(before);
    free_placed(after);
}

/* Stored items lie where these answers have put them, so the digest must never be updated. */
static void answers_never_change(void **state)
{
    uint64_t digest = 0;
    (void)state;
    for (size_t i = 0; i < 300; i++) {
        struct shape  shape = i < sizeof(usual) / sizeof(usual[0]) ? usual[i] : random_shape(i);
        struct placed placed = place(&shape);
        digest = add_to_digest(digest, placed);
        free_placed(placed);
    }
    assert_int_equal(digest, UINT64_C(0xb53c2fb38f25f3ea));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(copies_are_in_different_racks),
        cmocka_unit_test(nodes_have_their_shares_and_few_partners),
        cmocka_unit_test(a_join_moves_little),
        cmocka_unit_test(a_replacement_moves_nothing_else),
        cmocka_unit_test(answers_never_change),
    };
    registry = rf_registry_new(RF_SHIPPED_PLUGINS);
    int failed = cmocka_run_group_tests_name("placement_copysets", tests, NULL, NULL);
    rf_registry_free(registry);
    return failed;
}
