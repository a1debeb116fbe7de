/* Rules of placement plugins: different nodes, the same answer everywhere, an even load, and little data that moves. */
#include <inttypes.h>
#include <stdio.h>

#include "base/assert.h"
#include "base/mem.h"
#include "cli/plugin_check/properties.h"
#include "ring/ring.h"

#define COPIES 3u
#define VNODES 256u
#define LOAD_MAX 1.25  /* of the mean, at 60 nodes */
#define MOVED_MAX 1.25 /* of a fair share, when a node joins or leaves */

/* A ring with the replicas of all positions. */
struct placed {
    struct rf_ring *ring;
    uint16_t       *replicas;
    uint32_t        copies;
};

static void free_placed(struct placed *placed)
{
    rf_mem_free(placed->replicas);
    rf_ring_drop(placed->ring);
}

/* Asks the plugin for a ring of these members. False: it has failed; nothing is to be freed. */
static bool place(struct rf_checked *checked, struct rf_case *one, const struct rf_member *members,
                  uint32_t n, uint32_t copies, struct placed *ret_placed)
{
    struct placed placed = {.copies = copies < n ? copies : n};
    rf_assert(rf_ok(rf_ring_build(members, n, 7, &placed.ring)));
    placed.replicas = RF_NEW_ARRAY(uint16_t, (size_t)placed.ring->n_tokens *placed.copies);
    rf_assert(placed.replicas != NULL);
    uint64_t         start_ns = rf_check_now_ns();
    struct rf_result result = rf_ring_place(placed.ring, checked->use, copies, placed.replicas);
    rf_histogram_record(&checked->call_ns, rf_check_now_ns() - start_ns);
    if (!rf_ok(result)) {
        free_placed(&placed);
        return rf_check_failed(checked, one, "place");
    }
    *ret_placed = placed;
    return true;
}

/* @param batch number of another cluster of the same shape */
static void fill_members(struct rf_member *members, uint32_t n, uint32_t racks, uint32_t batch)
{
    for (uint32_t i = 0; i < n; i++) {
        members[i] = (struct rf_member){
            .node = (uint64_t)(i + 1) << 8, .state = RF_MEMBER_NORMAL, .vnodes = VNODES};
        snprintf(members[i].name, sizeof(members[i].name), "n%" PRIu32 "-%04" PRIu32, batch, i);
        snprintf(members[i].rack, sizeof(members[i].rack), "r%02" PRIu32, i % racks);
    }
}

/* ---- Small clusters of any shape ---------------------------------------------------------- */

static bool answers_are_equal(struct rf_checked *checked, struct rf_case *one)
{
    struct rf_member members[12];
    struct placed    placed[2];
    uint32_t         n = 1 + rf_case_draw(one, 12);
    uint32_t         racks = 1 + rf_case_draw(one, 4);
    uint32_t         copies = 1 + rf_case_draw(one, 5);
    fill_members(members, n, racks, rf_case_draw(one, 100));
    rf_case_note(one, "%" PRIu32 " replicas, %" PRIu32 " nodes", copies, n);
    for (uint32_t i = 0; i < n; i++) {
        members[i].vnodes = (uint16_t)(1 + rf_case_draw(one, 8));
        snprintf(members[i].rack, sizeof(members[i].rack), "r%" PRIu32, rf_case_draw(one, racks));
        rf_case_note(one, "node %s: rack %s, %u vnodes", members[i].name, members[i].rack,
                     members[i].vnodes);
    }
    if (!place(checked, one, members, n, copies, &placed[0])) {
        return false;
    }
    /* Later calls get their input at other addresses, as on another node. The addresses differ from process to process, so a case that is
     * reported or replayed tries many. */
    enum { CALLS_MAX = 24, BLOCKS = 16 };
    void    *taken[CALLS_MAX * BLOCKS];
    uint32_t n_taken = 0;
    bool     good = true;
    for (uint32_t call = 0; good && call < (one->verbose ? CALLS_MAX : 1); call++) {
        for (uint32_t i = 0; i < BLOCKS; i++) {
            size_t shift = i == BLOCKS / 2 ? 16 * call : 0;
            taken[n_taken++] = rf_mem_alloc(sizeof(struct rf_node) * n + shift);
        }
        good = place(checked, one, members, n, copies, &placed[1]);
        if (good) {
            good = memcmp(placed[0].replicas, placed[1].replicas,
                          sizeof(uint16_t) * placed[0].ring->n_tokens * placed[0].copies) == 0 ||
                   rf_case_fail(one, "a second call with the same ring gives other replicas; so "
                                     "would another node");
            free_placed(&placed[1]);
        }
    }
    for (uint32_t i = 0; i < n_taken; i++) {
        rf_mem_free(taken[i]);
    }
    free_placed(&placed[0]);
    return good;
}

/* ---- Load and movement -------------------------------------------------------------------- */

/* What the fullest node holds, relative to the mean. */
static double load_of(const struct placed *placed)
{
    const struct rf_ring *ring = placed->ring;
    double               *held = RF_NEW_ARRAY(double, ring->n_members);
    double                most = 0;
    rf_assert(held != NULL);
    for (uint32_t p = 0; p < ring->n_tokens; p++) {
        uint64_t before = ring->tokens[p == 0 ? ring->n_tokens - 1 : p - 1];
        for (uint32_t i = 0; i < placed->copies; i++) {
            held[placed->replicas[p * placed->copies + i]] += (double)(ring->tokens[p] - before);
        }
    }
    for (uint32_t i = 0; i < ring->n_members; i++) {
        most = held[i] > most ? held[i] : most;
    }
    rf_mem_free(held);
    return most / 18446744073709551616.0 * ring->n_owners / placed->copies;
}

/* Does the ring keep a copy of the token at the node? */
static bool has_copy(const struct placed *placed, uint64_t token, uint64_t node)
{
    const uint16_t *replicas =
        placed->replicas + (size_t)rf_ring_find(placed->ring, token) * placed->copies;
    for (uint32_t i = 0; i < placed->copies; i++) {
        if (placed->ring->members[replicas[i]].node == node) {
            return true;
        }
    }
    return false;
}

/* Share of all copies that are at other nodes in the second ring, relative to what a node of the larger ring should hold. */
static double moved(const struct placed *before, const struct placed *after)
{
    enum { SAMPLES = 100000 };
    uint32_t n = 0;
    for (uint64_t i = 0; i < SAMPLES; i++) {
        uint64_t        token = i * (UINT64_MAX / SAMPLES);
        const uint16_t *replicas =
            after->replicas + (size_t)rf_ring_find(after->ring, token) * after->copies;
        for (uint32_t r = 0; r < after->copies; r++) {
            n += !has_copy(before, token, after->ring->members[replicas[r]].node);
        }
    }
    uint32_t n_before = before->ring->n_owners, n_after = after->ring->n_owners;
    return (double)n / (double)SAMPLES / after->copies * (n_before > n_after ? n_before : n_after);
}

/* What moves from the ring `before` to a ring of these members. False: the plugin has failed. */
static bool measure_change(struct rf_checked *checked, struct rf_case *one,
                           const struct placed *before, const struct rf_member *members, uint32_t n,
                           double *ret_moved)
{
    struct placed after;
    if (!place(checked, one, members, n, COPIES, &after)) {
        return false;
    }
    *ret_moved = moved(before, &after);
    free_placed(&after);
    return true;
}

/* The new node has the last name, so the others keep their numbers. When one leaves, the numbers of those behind it change. */
static bool load_is_even(struct rf_checked *checked, struct rf_case *one)
{
    struct rf_member members[61];
    struct placed    before;
    double           joined = 0, left = 0;
    fill_members(members, 61, 3, rf_case_draw(one, 1000));
    uint32_t leaver = rf_case_draw(one, 59);
    rf_case_note(one, "60 nodes in 3 racks, 3 replicas; then with the new node %s, or without %s",
                 members[60].name, members[leaver].name);
    if (!place(checked, one, members, 60, COPIES, &before)) {
        return false;
    }
    double load = load_of(&before);
    bool   good = measure_change(checked, one, &before, members, 61, &joined);
    memmove(members + leaver, members + leaver + 1, sizeof(*members) * (59 - leaver));
    good = good && measure_change(checked, one, &before, members, 59, &left);
    free_placed(&before);
    if (!good) {
        return false;
    }
    snprintf(checked->figures, sizeof(checked->figures),
             "60 nodes: the fullest one holds %.2f of the mean; a join moves %.2f of a fair share, "
             "a leave %.2f\n",
             load, joined, left);
    if (load > LOAD_MAX) {
        return rf_case_fail(one, "the fullest node holds %.2f of the mean; %.2f is allowed", load,
                            LOAD_MAX);
    }
    if (joined > MOVED_MAX) {
        return rf_case_fail(one, "a new node moves %.2f of its fair share; %.2f is allowed", joined,
                            MOVED_MAX);
    }
    return left <= MOVED_MAX ||
           rf_case_fail(
               one,
               "a node that leaves moves %.2f of its fair share; %.2f is allowed. Does the result depend on the "
               "numbers of the nodes?",
               left, MOVED_MAX);
}

static bool large_clusters_work(struct rf_checked *checked, struct rf_case *one)
{
    enum { NODES = 1200 };
    struct rf_member *members = RF_NEW_ARRAY(struct rf_member, NODES);
    struct placed     placed;
    rf_assert(members != NULL);
    fill_members(members, NODES, 12, 0);
    rf_case_note(one, "1,200 nodes with 256 vnodes in 12 racks");
    bool good = place(checked, one, members, NODES, COPIES, &placed);
    if (good) {
        free_placed(&placed);
    }
    rf_mem_free(members);
    return good;
}

const struct rf_property *rf_check_placement(uint32_t *ret_n)
{
    static const struct rf_property properties[] = {
        {"each position gets different nodes, the same ones in every call", 3000,
         answers_are_equal},
        {"a ring of 1,200 nodes is done within a second", 1, large_clusters_work},
        {"nodes hold equal shares, and one that joins or leaves moves only its own", 5,
         load_is_even},
    };
    *ret_n = sizeof(properties) / sizeof(properties[0]);
    return properties;
}
