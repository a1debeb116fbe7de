/* The scenario `rack` (S174, S176, S178): a whole rack fails at once. While it is away a new node joins, and copies its share from the
 * replicas that are left. The placement gives other ranges to nodes of the lost rack, too, so the step ends when that returns. One of
 * its nodes has lost its disk. Then the cluster makes all replicas equal again. Clients write and read all the time, and no request may fail
 * but the repeat of a stamped write whose votes are split (stamped.c). */
#include "sim/sim_private.h"

#define LOST_US 5000000u
#define JOINS_US 20000000u /* by then all know who is dead */
#define BACK_US 50000000u
#define RACK 1u

static bool is_in_rack(const struct rf_sim *sim, const struct rf_sim_node *node)
{
    return node->index < sim->n_first && node->index % rf_sim_racks(sim) == RACK;
}

static void lose_rack(struct rf_sim *sim)
{
    for (uint32_t i = 0; i < sim->n_first; i++) {
        if (is_in_rack(sim, &sim->nodes[i])) {
            rf_sim_node_crash(sim, &sim->nodes[i]);
            sim->result.crashes++;
        }
    }
    sim->is_rack_lost = true;
}

/* The first node of the rack has lost its disk. */
static void return_rack(struct rf_sim *sim)
{
    rf_sim_node_erase(sim, &sim->nodes[RACK]);
    sim->result.disks_lost++;
    for (uint32_t i = 0; i < sim->n_first; i++) {
        if (is_in_rack(sim, &sim->nodes[i])) {
            rf_sim_node_start(sim, &sim->nodes[i]);
        }
    }
    sim->is_rack_back = true;
}

/* The operator repeats what the cluster has not done yet. */
static void join(struct rf_sim *sim, const struct rf_sim_node *node)
{
    const struct rf_map_member *member = rf_map_find(&sim->map, node->id);
    if (member == NULL) {
        rf_sim_command(sim, RF_TOPOLOGY_JOIN, node->id, 0);
    } else if (member->plan == RF_PLAN_JOIN) {
        rf_sim_command(sim, RF_TOPOLOGY_COMMIT, 0, 0);
    }
}

void rf_sim_rack(struct rf_sim *sim)
{
    struct rf_sim_node *added = &sim->nodes[sim->n_first];
    if (!sim->is_rack_lost && sim->now_us >= LOST_US) {
        lose_rack(sim);
        added->idle = false;
        rf_sim_node_start(sim, added);
    } else if (sim->now_us >= BACK_US && !sim->is_rack_back) {
        return_rack(sim);
    } else if (sim->now_us >= JOINS_US && rf_sim_state_of(sim, added) != RF_MEMBER_NORMAL) {
        join(sim, added);
    }
}

bool rf_sim_is_rack_over(const struct rf_sim *sim)
{
    return sim->is_rack_back && rf_sim_state_of(sim, &sim->nodes[RACK]) == RF_MEMBER_NORMAL &&
           rf_sim_state_of(sim, &sim->nodes[sim->n_first]) == RF_MEMBER_NORMAL;
}
