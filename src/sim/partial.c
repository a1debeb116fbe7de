/* The scenario `partial`: faults that heartbeats do not reveal, namely clock errors and lost routes. A *domain* is a region, or a rack if
 * there are no regions.
 *
 * Only one fault is active at a time, for long enough that every node must have detected it. So the checks are stricter than in the scenario
 * `chaos`. */
#include "sim/sim_private.h"

#define EPISODES 3u
#define SECOND_US 1000000u
#define NOTICED_S 30u /* long enough for every node to detect the fault */
#define FAULT_S 40u
#define HEALED_S 15u

static uint32_t domain_of(const struct rf_sim *sim, uint32_t node)
{
    return sim->options.regions ? rf_sim_region(sim, node) : node % rf_sim_racks(sim);
}

static uint32_t count_in_domain(const struct rf_sim *sim, uint32_t domain)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < sim->n_nodes; i++) {
        n += domain_of(sim, i) == domain;
    }
    return n;
}

static bool is_blocked(const struct rf_sim *sim, uint32_t a, uint32_t b)
{
    return sim->blocked[a * sim->n_nodes + b] != 0 || sim->blocked[b * sim->n_nodes + a] != 0;
}

/* ---- Faults --------------------------------------------------------------------------------- */

/* Gives all clocks in the domain of node `one` the same error, with or without a restart. The node `other`, of another domain, may be down meanwhile. */
static void shift_clocks(struct rf_sim *sim, uint32_t one, uint32_t other)
{
    static const int64_t errors_ms[] = {2000, 8000, 7200000, -2000, -8000, -7200000};
    int64_t error_ms = errors_ms[rf_sim_random(sim, sizeof(errors_ms) / sizeof(errors_ms[0]))];
    bool    restarts = rf_sim_chance(sim, 500000);
    if (count_in_domain(sim, domain_of(sim, other)) > 1 && rf_sim_chance(sim, 500000)) {
        rf_sim_node_crash(sim, &sim->nodes[other]);
    }
    for (uint32_t i = 0; i < sim->n_nodes; i++) {
        if (domain_of(sim, i) != domain_of(sim, one)) {
            continue;
        }
        sim->nodes[i].skew_ms = error_ms;
        if (restarts) {
            rf_sim_node_crash(sim, &sim->nodes[i]);
            rf_sim_node_start(sim, &sim->nodes[i]);
            sim->result.crashes++;
        }
    }
}

/* Blocks the route from node `one`, or its whole domain, to the domain of `other`, in one or both directions. The third domain is unaffected. All
 * clients use node `one`, so that no other coordinator carries their writes across. */
static void cut_route(struct rf_sim *sim, uint32_t one, uint32_t other)
{
    bool     is_whole = rf_sim_chance(sim, 400000);
    uint64_t ways = 1 + rf_sim_random(sim, 3);
    for (uint32_t a = 0; a < sim->n_nodes; a++) {
        for (uint32_t b = 0; b < sim->n_nodes; b++) {
            if ((a == one || (is_whole && domain_of(sim, a) == domain_of(sim, one))) &&
                domain_of(sim, b) == domain_of(sim, other)) {
                sim->blocked[a * sim->n_nodes + b] = ways & 1;
                sim->blocked[b * sim->n_nodes + a] = ways & 2;
            }
        }
    }
    sim->only_coordinator = &sim->nodes[one];
    sim->result.partitions++;
}

/* ---- Checks --------------------------------------------------------------------------------- */

/* Checks that the node has judged its own clock correctly, which is possible because two of the three domains have correct clocks. */
static void check_clock(struct rf_sim *sim, const struct rf_sim_node *node, bool is_noticed)
{
    struct rf_time now = rf_sim_clock_of(sim, node);
    if (rf_clock_confirmed_ms(&node->clock, now) >
        RF_SIM_EPOCH_MS + sim->now_us / 1000 + RF_SIM_MAX_AHEAD_MS) {
        rf_sim_violation(sim, "node %u would remove values that still live", node->index);
    }
    if (is_noticed && node->clock.state != (node->skew_ms == 0 ? RF_CLOCK_RIGHT : RF_CLOCK_OFF)) {
        rf_sim_violation(sim, "node %u has a clock error of %lld ms, and %s writes", node->index,
                         (long long)node->skew_ms, node->skew_ms == 0 ? "refuses" : "takes");
    }
}

static void check_reach(struct rf_sim *sim, const struct rf_sim_node *node)
{
    const struct rf_ring *ring = rf_shard_view(node->shards[0])->ring;
    for (uint16_t m = 0; m < (uint16_t)ring->n_members; m++) {
        uint32_t peer = rf_sim_node_by_id(sim, ring->members[m].node);
        bool     is_reached = sim->nodes[peer].up && !is_blocked(sim, node->index, peer);
        if (rf_shard_alive(node->shards[0], m) != is_reached) {
            rf_sim_violation(sim, "node %u %s node %u, and believes the opposite", node->index,
                             is_reached ? "reaches" : "does not reach", peer);
        }
    }
}

/* Checks that the node's row of key k has at least version `hlc`. A missing row is allowed, because it may have been purged or belong to other nodes. */
static void check_arrived(struct rf_sim *sim, const struct rf_sim_node *node, uint32_t k,
                          uint64_t hlc)
{
    char            space[16];
    struct rf_slice key = rf_sim_key(sim, k, space);
    struct rf_row   row = {0};
    uint64_t        token = rf_view_token(rf_shard_view(node->shards[0]), &sim->table, key);
    if (rf_sim_store_get(node->store, RF_SIM_TABLE, key, token, &row) == RF_STORE_FOUND &&
        row.version.hlc < hlc) {
        rf_sim_violation(sim, "key %u is older on node %u than its lag says", k, node->index);
    }
    rf_blob_drop(row.blob);
}

/* Checks the reported replication lag: the node must have every write that a region acknowledged before that time. It runs only with model stores,
 * because only those can be read while clients use them.
 * @param first_op the first write that no wrong clock has affected */
static void check_lag(struct rf_sim *sim, const struct rf_sim_node *node, uint64_t first_op)
{
    const struct rf_regions *regions = &sim->table.side[0].regions;
    for (uint32_t r = 0; r < regions->n && !sim->options.engine; r++) {
        uint64_t newest[RF_SIM_KEYS_MAX] = {0};
        uint64_t equal_ms = 0;
        if (!rf_control_region_equal(node->control, RF_SIM_TABLE, r, &equal_ms)) {
            continue;
        }
        for (const struct rf_sim_op *op = sim->ops + first_op; op < sim->ops + sim->n_ops; op++) {
            bool is_there = regions->scope == RF_QUORUM_HOME ||
                            regions->ids[r] == rf_sim_region_id(sim, rf_sim_region(sim, op->node));
            if (is_there && op->acked_ms + RF_SIM_MAX_AHEAD_MS < equal_ms &&
                op->acked_hlc > newest[op->key]) {
                newest[op->key] = op->acked_hlc;
            }
        }
        for (uint32_t k = 0; k < sim->n_keys; k++) {
            check_arrived(sim, node, k, newest[k]);
        }
    }
}

/* ---- Episodes ------------------------------------------------------------------------------- */

static void watch_nodes(struct rf_sim *sim, uint32_t seconds, uint32_t noticed_s)
{
    uint64_t first_op = sim->n_ops;
    for (uint32_t second = 1; second <= seconds && !sim->result.violated; second++) {
        rf_sim_until(sim, sim->now_us + SECOND_US);
        for (const struct rf_sim_node *node = sim->nodes; node < sim->nodes + sim->n_nodes;
             node++) {
            if (!node->up) {
                continue;
            }
            check_clock(sim, node, second >= noticed_s);
            if (sim->only_coordinator != NULL) {
                check_lag(sim, node, first_op);
            }
            if (second >= noticed_s) {
                check_reach(sim, node);
            }
        }
    }
}

void rf_sim_play_partial(struct rf_sim *sim)
{
    watch_nodes(sim, HEALED_S, HEALED_S);
    for (uint32_t episode = 0; episode < EPISODES && !sim->result.violated; episode++) {
        uint32_t one = (uint32_t)rf_sim_random(sim, sim->n_nodes), other = one;
        while (domain_of(sim, other) == domain_of(sim, one)) {
            other = (uint32_t)rf_sim_random(sim, sim->n_nodes);
        }
        if (rf_sim_chance(sim, 500000)) {
            shift_clocks(sim, one, other);
        } else {
            cut_route(sim, one, other);
        }
        watch_nodes(sim, FAULT_S, NOTICED_S);
        sim->only_coordinator = NULL;
        rf_sim_heal(sim);
        watch_nodes(sim, HEALED_S, HEALED_S);
    }
}
