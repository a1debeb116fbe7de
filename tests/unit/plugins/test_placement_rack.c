/* placement-rack spreads copies over racks and data over nodes (C5, S25, S162, S174). */
#include "test_util.h"

#include <stdlib.h>
#include <string.h>

#include "base/rng.h"
#include "plugins/call/abi.h"

#include "../../plugins/placement-rack/placement_rack.c"

#define NODES_MAX 1201u

/* A cluster and the replicas of its ring. Each node has a number of its own, which makes its tokens. */
struct cluster {
    struct rf_placement_in  in;
    struct rf_placement_out out;
    struct rf_node          nodes[NODES_MAX];
};

struct vnode {
    uint64_t token;
    uint16_t owner;
};

static int compare_vnodes(const void *a_, const void *b_)
{
    const struct vnode *a = a_, *b = b_;
    return a->token != b->token ? (a->token < b->token ? -1 : 1) : a->owner - b->owner;
}

static void make_ring(struct cluster *cluster)
{
    struct rf_placement_in *in = &cluster->in;
    for (uint32_t i = 0; i < in->n_nodes; i++) {
        in->n_positions += cluster->nodes[i].weight;
    }
    struct vnode *vnodes = calloc(in->n_positions, sizeof(*vnodes));
    uint64_t     *tokens = calloc(in->n_positions, sizeof(*tokens));
    uint16_t     *owners = calloc(in->n_positions, sizeof(*owners));
    for (uint32_t i = 0, p = 0; i < in->n_nodes; i++) {
        struct rf_rng rng = {cluster->nodes[i].id * 1000003};
        for (uint32_t v = 0; v < cluster->nodes[i].weight; v++) {
            vnodes[p++] = (struct vnode){rf_rng_next(&rng) & ~UINT64_C(0xffffffff), (uint16_t)i};
        }
    }
    qsort(vnodes, in->n_positions, sizeof(*vnodes), compare_vnodes);
    for (uint32_t p = 0; p < in->n_positions; p++) {
        tokens[p] = vnodes[p].token;
        owners[p] = vnodes[p].owner;
    }
    free(vnodes);
    in->tokens = tokens;
    in->owners = owners;
}

/* Node i is in rack i % n_racks, unless `racks` names another one. */
static struct cluster *new_cluster(uint32_t n_nodes, uint32_t n_racks, uint32_t copies,
                                   const uint32_t *racks, const uint32_t *weights)
{
    static const struct options options = {.slack = 10};
    struct cluster             *cluster = calloc(1, sizeof(*cluster));
    cluster->in = (struct rf_placement_in){.size = sizeof(cluster->in),
                                           .node_size = sizeof(struct rf_node),
                                           .options = &options,
                                           .nodes = cluster->nodes,
                                           .n_nodes = n_nodes,
                                           .n_racks = n_racks,
                                           .copies = copies < n_nodes ? copies : n_nodes};
    for (uint32_t i = 0; i < n_nodes; i++) {
        cluster->nodes[i] = (struct rf_node){.id = i + 1,
                                             .name = "node",
                                             .rack = racks == NULL ? i % n_racks : racks[i],
                                             .weight = weights == NULL ? 256 : weights[i]};
    }
    make_ring(cluster);
    cluster->in.scratch = calloc(n_nodes, 64);
    cluster->out.replicas =
        calloc((size_t)cluster->in.n_positions * cluster->in.copies, sizeof(uint16_t));
    assert_int_equal(RF_OK, place(&cluster->in, &cluster->out));
    return cluster;
}

static void free_cluster(struct cluster *cluster)
{
    free((void *)(uintptr_t)cluster->in.tokens);
    free((void *)(uintptr_t)cluster->in.owners);
    free(cluster->in.scratch);
    free(cluster->out.replicas);
    free(cluster);
}

static const uint16_t *replicas_of(const struct cluster *cluster, uint32_t position)
{
    return cluster->out.replicas + (size_t)position * cluster->in.copies;
}

/* The nodes of a position differ, and no rack has two copies more than another one that has a free node. */
static void check_position(const struct cluster *cluster, const uint32_t *sizes, uint32_t position)
{
    uint32_t        copies[NODES_MAX] = {0};
    const uint16_t *replicas = replicas_of(cluster, position);
    uint32_t        most = 0;
    for (uint32_t i = 0; i < cluster->in.copies; i++) {
        uint32_t rack = cluster->nodes[replicas[i]].rack;
        for (uint32_t j = 0; j < i; j++) {
            assert_int_not_equal(replicas[i], replicas[j]);
        }
        copies[rack]++;
        most = copies[rack] > most ? copies[rack] : most;
    }
    for (uint32_t r = 0; r < cluster->in.n_racks; r++) {
        assert_true(copies[r] + 1 >= most || copies[r] == sizes[r]);
    }
}

/* S174: as many racks as possible have a copy, whatever the sizes of racks, the weights and the number of
 * copies. So three copies are in three racks if there are three, and never all in one if there is another.
 * Method: 500 random clusters, from one node in one rack to 40 nodes in 12 racks. */
static void copies_are_in_different_racks(void **state)
{
    struct rf_rng rng = {1};
    (void)state;
    for (uint32_t round = 0; round < 500; round++) {
        uint32_t n = 1 + (uint32_t)rf_rng_below(&rng, 40);
        uint32_t n_racks = 1 + (uint32_t)rf_rng_below(&rng, n < 12 ? n : 12);
        uint32_t racks[40], weights[40], sizes[12] = {0};
        for (uint32_t i = 0; i < n; i++) {
            racks[i] =
                i < n_racks ? i : (uint32_t)rf_rng_below(&rng, 1 + rf_rng_below(&rng, n_racks));
            weights[i] = 1 + (uint32_t)rf_rng_below(&rng, 32);
            sizes[racks[i]]++;
        }
        struct cluster *cluster =
            new_cluster(n, n_racks, 1 + (uint32_t)rf_rng_below(&rng, 7), racks, weights);
        for (uint32_t p = 0; p < cluster->in.n_positions; p++) {
            check_position(cluster, sizes, p);
        }
        free_cluster(cluster);
    }
}

/* The most that a node holds, in percent of its share. Shares follow the weights. */
static uint64_t fullest_percent(const struct cluster *cluster)
{
    uint64_t held[NODES_MAX] = {0}, weights = 0, most = 0;
    for (uint32_t p = 0; p < cluster->in.n_positions; p++) {
        for (uint32_t i = 0; i < cluster->in.copies; i++) {
            held[replicas_of(cluster, p)[i]] += rf_width(&cluster->in, p) >> 16;
        }
    }
    for (uint32_t i = 0; i < cluster->in.n_nodes; i++) {
        weights += cluster->nodes[i].weight;
    }
    for (uint32_t i = 0; i < cluster->in.n_nodes; i++) {
        uint64_t share = WHOLE * cluster->in.copies / weights * cluster->nodes[i].weight;
        uint64_t percent = held[i] * 100 / share;
        most = percent > most ? percent : most;
    }
    return most;
}

/* S25: no node holds more than 1.15 times its share of 60 nodes, or 1.30 times that of 1,200, with few racks, many
 * racks, or different weights. */
static void data_is_balanced(void **state)
{
    static const struct {
        uint32_t n, racks, most_percent;
    } cases[] = {{60, 1, 115},  {60, 3, 115},   {60, 12, 115},
                 {60, 60, 115}, {1200, 3, 130}, {1200, 40, 130}};
    uint32_t weights[60];
    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct cluster *cluster = new_cluster(cases[i].n, cases[i].racks, 3, NULL, NULL);
        assert_true(fullest_percent(cluster) <= cases[i].most_percent);
        free_cluster(cluster);
    }
    for (uint32_t i = 0; i < 60; i++) {
        weights[i] = i < 30 ? 128 : 512;
    }
    struct cluster *cluster = new_cluster(60, 5, 3, NULL, weights);
    assert_true(fullest_percent(cluster) <= 115);
    free_cluster(cluster);
}

/* Three copies on up to 25 nodes. In each rack every second node has `heavy` vnodes, the others 256. */
static struct cluster *new_small_cluster(uint32_t n_nodes, uint32_t n_racks, uint32_t heavy)
{
    uint32_t weights[25];
    for (uint32_t i = 0; i < n_nodes; i++) {
        weights[i] = i / n_racks % 2 == 0 ? 256 : heavy;
    }
    return new_cluster(n_nodes, n_racks, 3, NULL, weights);
}

/* S25: the limit of 1.15 also holds for 3 to 24 nodes in one to four equal racks, with equal and with different weights. Two heavy nodes of
 * four would each have to hold everything; there the limit is 1.35. */
static void small_clusters_are_balanced(void **state)
{
    (void)state;
    for (uint32_t racks = 1; racks <= 4; racks++) {
        for (uint32_t n = racks < 3 ? racks + 2 : racks; n <= 24; n += racks) {
            for (uint32_t heavy = 256; heavy <= (n == 3 ? 256u : 512u); heavy *= 2) {
                struct cluster *cluster = new_small_cluster(n, racks, heavy);
                bool            at_limit = n == 4 && racks < 3 && heavy == 512;
                assert_in_range(fullest_percent(cluster), 99, at_limit ? 135 : 115);
                free_cluster(cluster);
            }
        }
    }
}

static bool holds(const struct cluster *cluster, uint32_t position, uint64_t id)
{
    for (uint32_t i = 0; i < cluster->in.copies; i++) {
        if (cluster->nodes[replicas_of(cluster, position)[i]].id == id) {
            return true;
        }
    }
    return false;
}

/* Compares the copies before and after a join. The tokens of `before` are among those of `after`. Returns what the new node gets.
 * @param most_percent so much of that may move */
static uint64_t check_join(const struct cluster *before, const struct cluster *after,
                           uint64_t most_percent)
{
    uint64_t joiner = after->in.n_nodes, joined = 0, moved = 0;
    uint32_t p = 0, givers = 0;
    bool     gave[NODES_MAX] = {false};
    for (uint32_t q = 0; q < after->in.n_positions; q++) {
        uint64_t width = rf_width(&after->in, q) >> 16;
        while (p < before->in.n_positions && before->in.tokens[p] < after->in.tokens[q]) {
            p++;
        }
        uint32_t was = p == before->in.n_positions ? 0 : p;
        joined += holds(after, q, joiner) ? width : 0;
        for (uint32_t i = 0; i < after->in.copies; i++) {
            uint64_t id = after->nodes[replicas_of(after, q)[i]].id;
            uint16_t last = replicas_of(before, was)[i];
            moved += holds(before, was, id) ? 0 : width;
            if (!holds(after, q, before->nodes[last].id) && !gave[last]) {
                gave[last] = true;
                givers++;
            }
        }
    }
    assert_true(joined != 0);
    assert_true(moved * 100 <= joined * most_percent);
    uint32_t peers =
        before->in.n_nodes / before->in.n_racks; /* those in the joiner's rack, about */
    assert_true(givers >= 100 || givers * 10 >= peers * 9);
    return joined;
}

/* S162: little more moves than what the new node gets, and it comes from many nodes. Method: a node joins clusters
 * of 6 to 1,200 nodes, in a rack that exists or in a new one. */
static void a_join_moves_little(void **state)
{
    static const uint32_t cases[][2] = {{6, 3},   {24, 3},   {60, 3},   {60, 12},
                                        {60, 60}, {1200, 3}, {1200, 20}};
    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        uint32_t        n = cases[i][0], racks = cases[i][1];
        struct cluster *before = new_cluster(n, racks, 3, NULL, NULL);
        struct cluster *after = new_cluster(n + 1, racks == n ? racks + 1 : racks, 3, NULL, NULL);
        (void)check_join(before, after, 115);
        free_cluster(before);
        free_cluster(after);
    }
}

/* S162: the same for 3 to 24 nodes in one to four racks, with equal and with different weights. A join changes all shares of such a
 * cluster much, so 1.20 may move. With fewer racks than copies, the new node gets about the share of its weight. */
static void a_join_moves_little_in_small_clusters(void **state)
{
    (void)state;
    for (uint32_t racks = 1; racks <= 4; racks++) {
        for (uint32_t n = racks < 3 ? 3 : racks; n <= 24; n += n < 9 ? 1 : 5) {
            for (uint32_t heavy = 256; heavy <= 512; heavy *= 2) {
                struct cluster *before = new_small_cluster(n, racks, heavy);
                struct cluster *after = new_small_cluster(n + 1, racks, heavy);
                uint64_t        share = 3 * WHOLE / after->in.n_positions * after->nodes[n].weight;
                uint64_t        joined = check_join(before, after, 120);
                if (racks < 3) {
                    assert_in_range(joined * 100 / share, 75, 115);
                }
                free_cluster(before);
                free_cluster(after);
            }
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(copies_are_in_different_racks),
        cmocka_unit_test(data_is_balanced),
        cmocka_unit_test(small_clusters_are_balanced),
        cmocka_unit_test(a_join_moves_little),
        cmocka_unit_test(a_join_moves_little_in_small_clusters),
    };
    return cmocka_run_group_tests_name("placement_rack", tests, NULL, NULL);
}
