/* The scenarios: what goes wrong, and when. */
#include "base/mem.h"
#include "sim/sim_private.h"

#define CALM_US 3000000u /* the cluster forms undisturbed */

/* Nodes that are part of the cluster, and those of them that are up. */
static uint32_t count_nodes(const struct rf_sim *sim, uint32_t *ret_up)
{
    uint32_t n = 0;
    *ret_up = 0;
    for (uint32_t i = 0; i < sim->n_nodes; i++) {
        n += !sim->nodes[i].idle;
        *ret_up += sim->nodes[i].up;
    }
    return n;
}

static struct rf_sim_node *random_node(struct rf_sim *sim)
{
    return &sim->nodes[rf_sim_random(sim, sim->n_nodes)];
}

/* Mostly a minority is down, now and then nearly all. */
static void crash_one(struct rf_sim *sim)
{
    struct rf_sim_node *node = random_node(sim);
    uint32_t            n_up = 0;
    uint32_t            keep = count_nodes(sim, &n_up) / 2 + 1;
    keep = rf_sim_chance(sim, 100000) ? 1 : keep;
    if (node->up && n_up > keep) {
        rf_sim_node_crash(sim, node);
        sim->result.crashes++;
    }
}

static void start_one(struct rf_sim *sim)
{
    struct rf_sim_node *node = random_node(sim);
    for (uint32_t i = 0; i < sim->n_nodes && (node->up || node->idle); i++) {
        node = &sim->nodes[(node->index + 1) % sim->n_nodes];
    }
    if (!node->up && !node->idle) {
        rf_sim_node_start(sim, node);
    }
}

/* Splits the nodes in two; with `one_way` only frames from the first half are lost. */
static void partition(struct rf_sim *sim, bool one_way)
{
    uint64_t sides = rf_rng_next(&sim->rng);
    for (uint32_t a = 0; a < sim->n_nodes; a++) {
        for (uint32_t b = 0; b < sim->n_nodes; b++) {
            bool from = (sides >> (a % 64) & 1) != 0;
            bool to = (sides >> (b % 64) & 1) != 0;
            sim->blocked[a * sim->n_nodes + b] = one_way ? from && !to : from != to;
        }
    }
    sim->result.partitions++;
}

static void unblock(struct rf_sim *sim)
{
    if (sim->blocked != NULL) {
        memset(sim->blocked, 0, (size_t)sim->n_nodes * sim->n_nodes);
    }
}

#define SKEW_MAX_MS 4000 /* above it a clock is wrong for the others */

/* Are most clocks right, apart from this node's? Nobody could say which ones are wrong otherwise (D7). */
static bool are_most_right(const struct rf_sim *sim, const struct rf_sim_node *except)
{
    uint32_t n_wrong = 1;
    for (uint32_t i = 0; i < sim->n_nodes; i++) {
        const struct rf_sim_node *node = &sim->nodes[i];
        bool wrong = node->skew_ms > SKEW_MAX_MS || node->skew_ms < -SKEW_MAX_MS;
        n_wrong += wrong && node != except;
    }
    return 2 * n_wrong < sim->n_nodes;
}

/* Mostly within what clocks may differ; now and then one jumps by seconds, or by a day. */
static void disturb_clock(struct rf_sim *sim)
{
    int64_t range = rf_sim_chance(sim, 200000) ? SKEW_MAX_MS : 300; /* ms */
    range = rf_sim_chance(sim, 100000) ? 86400000 : range;
    int64_t             skew_ms = (int64_t)rf_sim_random(sim, (uint64_t)range * 2) - range;
    struct rf_sim_node *node = random_node(sim);
    bool                usual = range <= SKEW_MAX_MS || are_most_right(sim, node);
    node->skew_ms = usual ? skew_ms : skew_ms % SKEW_MAX_MS;
}

static void chaos(struct rf_sim *sim)
{
    switch (rf_sim_random(sim, 14)) {
    case 0:
    case 1:
        crash_one(sim);
        break;
    case 2:
    case 3:
    case 4:
        start_one(sim);
        break;
    case 5:
        partition(sim, rf_sim_chance(sim, 400000));
        break;
    case 6:
    case 7:
        unblock(sim);
        break;
    case 8:
        sim->loss_ppm = (uint32_t)rf_sim_random(sim, rf_sim_chance(sim, 300000) ? 200000 : 20000);
        sim->double_ppm = (uint32_t)rf_sim_random(sim, 100000);
        break;
    case 9:
        random_node(sim)->slow_us = rf_sim_chance(sim, 500000) ? 0 : rf_sim_random(sim, 400000);
        break;
    case 10:
        random_node(sim)->sync_us = rf_sim_chance(sim, 500000) ? 0 : rf_sim_random(sim, 100000);
        break;
    case 11:
        random_node(sim)->paused_until_us = sim->now_us + rf_sim_random(sim, 3000000);
        break;
    case 12:
        disturb_clock(sim);
        break;
    default: {
        struct rf_sim_node *node = random_node(sim);
        bool                full = rf_sim_chance(sim, 300000);
        rf_sim_node_set_full(sim, node, full);
        sim->delay_us = rf_sim_random(sim, rf_sim_chance(sim, 200000) ? 50000 : 2000);
        break;
    }
    }
    rf_sim_schedule(sim, RF_SIM_FAULT, 20000 + rf_sim_random(sim, 1500000));
}

/* One node, which no client uses, goes and comes back again and again. */
static void hints(struct rf_sim *sim)
{
    struct rf_sim_node *node = &sim->nodes[sim->spared];
    if (node->up) {
        rf_sim_node_crash(sim, node);
        sim->result.crashes++;
    } else {
        rf_sim_node_start(sim, node);
    }
    rf_sim_schedule(sim, RF_SIM_FAULT, 500000 + rf_sim_random(sim, 25000000));
}

/* Only the first node loses rows, and only where its files rot, too: the others must have what was acknowledged. */
static void disturb_engines(struct rf_sim *sim)
{
    enum rf_sim_scenario scenario = sim->options.scenario;
    bool faulty = scenario == RF_SIM_CHAOS || scenario == RF_SIM_PURGE || scenario == RF_SIM_ROT ||
                  scenario == RF_SIM_TOPOLOGY;
    struct rf_sim_node *node =
        scenario == RF_SIM_ROT && rf_sim_chance(sim, 500000) ? sim->nodes : random_node(sim);
    struct rf_sim_engines *engines = rf_sim_store_engines(node->store);
    if (faulty && sim->options.neighbours) {
        rf_sim_disturb_neighbours(sim);
    }
    if (engines != NULL) {
        rf_sim_engines_disturb(engines, scenario == RF_SIM_ROT && node->index == 0 ? RF_SIM_LOSING
                                        : faulty                                   ? RF_SIM_MOODY
                                                                                   : RF_SIM_STEADY);
    }
}

void rf_sim_fault(struct rf_sim *sim)
{
    if (!sim->load || sim->options.scenario == RF_SIM_PARTIAL || sim->options.fleet) {
        return;
    }
    if (sim->now_us < CALM_US) {
        rf_sim_schedule(sim, RF_SIM_FAULT, CALM_US - sim->now_us);
        return;
    }
    if (sim->restore.stops_faults) {
        rf_sim_schedule(sim, RF_SIM_FAULT, 500000);
        return;
    }
    if (sim->options.storage) {
        disturb_engines(sim);
    }
    if (sim->options.scenario != RF_SIM_OPERATED) {
        rf_sim_maybe_cut(sim);
    }
    switch (sim->options.scenario) {
    case RF_SIM_CHAOS:
    case RF_SIM_PURGE:
        chaos(sim);
        break;
    case RF_SIM_ROT:
        for (uint32_t i = 0; i < 4 && sim->nodes[0].store != NULL; i++) {
            rf_sim_store_rot(sim->nodes[0].store);
        }
        chaos(sim);
        break;
    case RF_SIM_HINTS:
    case RF_SIM_REPAIR:
        hints(sim);
        break;
    case RF_SIM_CALM:
        if (sim->options.storage || sim->options.regions) {
            rf_sim_schedule(sim, RF_SIM_FAULT, 500000);
        }
        break;
    case RF_SIM_OPERATED:
        rf_sim_operate(sim);
        rf_sim_schedule(sim, RF_SIM_FAULT, 500000);
        break;
    case RF_SIM_RACK:
        rf_sim_rack(sim);
        rf_sim_schedule(sim, RF_SIM_FAULT, 500000);
        break;
    case RF_SIM_TOPOLOGY:
        rf_sim_operate(sim);
        if (sim->renews && rf_sim_chance(sim, 800000)) { /* copies need some time without faults */
            rf_sim_schedule(sim, RF_SIM_FAULT, 1000000);
        } else {
            chaos(sim);
        }
        break;
    case RF_SIM_PARTIAL:
    case RF_SIM_SCHEDULE:
    default:
        rf_unreachable();
    }
    rf_sim_keep_absent(sim);
}

void rf_sim_heal(struct rf_sim *sim)
{
    unblock(sim);
    rf_sim_end_region_loss(sim);
    sim->regions.cut_until_us = 0;
    sim->loss_ppm = 0;
    sim->double_ppm = 0;
    sim->delay_us = 500;
    for (uint32_t i = 0; i < sim->n_nodes; i++) {
        struct rf_sim_node *node = &sim->nodes[i];
        node->slow_us = 0;
        node->sync_us = 0;
        node->skew_ms = 0;
        rf_sim_node_set_full(sim, node, false);
        if (rf_sim_store_engines(node->store) != NULL) {
            rf_sim_engines_heal(rf_sim_store_engines(node->store));
        }
        if (!node->up && !node->idle) {
            rf_sim_node_start(sim, node);
        }
    }
    rf_sim_keep_absent(sim);
}
