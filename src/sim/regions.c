/* `--regions`: the nodes are in three regions, whose slow links suffer long network partitions.
 *
 * In half of the runs the table always has one quorum across all regions, and all checks apply unchanged. In the others its quorum may be
 * local. A consistency guarantee then holds only within the region that served the request, until the end of the run, when all regions must
 * have every write. */
#include <stdio.h>

#include "ring/map_regions.h"
#include "sim/sim_private.h"

#define CUT_US 30000000u
/* The longest time for which a circuit breaker stays open after a network partition. */
#define RECOVERY_US 30000000u
#define CUT_WITH_LULLS_US 400000000u /* long enough to outlast the purge in a lull */

/* Returns a number below n that depends on the seed and `question`. The seed is hashed, because its remainders already select other options. */
static uint64_t dice_of(uint64_t seed, uint64_t question, uint64_t n)
{
    return rf_sim_mix(rf_sim_mix(seed, question), 39) % n;
}

/* Returns true if the run has three equal regions. Otherwise the third region is a single voting node. */
static bool has_three_alike(uint64_t seed)
{
    return dice_of(seed, 1, 4) == 0;
}

uint32_t rf_sim_nodes_in_regions(uint64_t seed)
{
    return has_three_alike(seed) ? 9 : 7 + (uint32_t)dice_of(seed, 2, 3);
}

uint32_t rf_sim_region(const struct rf_sim *sim, uint32_t node)
{
    return !sim->options.regions                                             ? 0
           : has_three_alike(sim->options.seed) && sim->options.n_nodes >= 9 ? node % 3
           : node == 6                                                       ? 2
                                                                             : node % 2;
}

const char *rf_sim_region_name(const struct rf_sim *sim, uint32_t region)
{
    static const char *const names[RF_SIM_REGIONS] = {"a", "b", "c"};
    bool is_main = region == 0 && (!sim->options.regions || dice_of(sim->options.seed, 3, 2) == 0);
    return is_main ? RF_MAIN_REGION : names[region];
}

uint64_t rf_sim_region_id(const struct rf_sim *sim, uint32_t region)
{
    return rf_region_id(rf_slice_str(rf_sim_region_name(sim, region)));
}

/* ---- Shapes of the table -------------------------------------------------------------------- */

void rf_sim_take_regions(const struct rf_sim *sim, const char *shape,
                         struct rf_regions *ret_regions)
{
    char quorum = shape[1 + RF_SIM_REGIONS];
    *ret_regions = (struct rf_regions){.scope = quorum == 'L'   ? RF_QUORUM_LOCAL
                                                : quorum == 'G' ? RF_QUORUM_GLOBAL
                                                                : RF_QUORUM_HOME};
    for (uint32_t r = 0; r < RF_SIM_REGIONS; r++) {
        ret_regions->home = quorum == (char)('0' + r) ? ret_regions->n : ret_regions->home;
        if (shape[1 + r] != '0') {
            ret_regions->ids[ret_regions->n] = rf_sim_region_id(sim, r);
            ret_regions->copies[ret_regions->n++] = (uint8_t)(shape[1 + r] - '0');
        }
    }
}

/* Chooses the table's replicas per region and its quorum. Runs without faults use only the first shapes of each list. Those have three replicas in each
 * set, so the outcome of a write is always known. */
void rf_sim_choose_shape(struct rf_sim *sim, char ret_shape[RF_SIM_SHAPE_SIZE])
{
    static const char *const shapes[] = {"x3300", "x3301", "x3000", "x0301", "x3332",
                                         "x0331", "x111G", "x330G", "x3200", "x2301",
                                         "x221G", "x331G", "x2222", "x333G", "x030G"};
    static const char *const locals[] = {"x330L", "x333L", "x330L", "x033L",
                                         "x320L", "x222L", "x230L"};
    bool                     is_calm = rf_sim_is_calm(sim);
    snprintf(ret_shape, RF_SIM_SHAPE_SIZE, "%s",
             sim->regions.may_be_local && rf_sim_chance(sim, 600000)
                 ? locals[rf_sim_random(sim, is_calm ? 4 : sizeof(locals) / sizeof(locals[0]))]
                 : shapes[rf_sim_random(sim, is_calm ? 7 : sizeof(shapes) / sizeof(shapes[0]))]);
}

void rf_sim_regions_init(struct rf_sim *sim)
{
    struct rf_sim_regions *self = &sim->regions;
    uint32_t               nodes[RF_SIM_REGIONS] = {0};
    self->may_be_local = !sim->options.conditional && dice_of(sim->options.seed, 4, 2) == 0;
    self->delay_us = 2000 + rf_sim_random(sim, 40000);
    for (uint32_t i = 0; i < sim->n_first; i++) {
        nodes[rf_sim_region(sim, i)]++;
    }
    for (bool fits = false; !fits;) {
        rf_sim_choose_shape(sim, self->shape);
        rf_sim_take_regions(sim, self->shape, &sim->table.side[0].regions);
        fits = sim->table.side[0].regions.n > 1 &&
               (!self->may_be_local || sim->table.side[0].regions.scope == RF_QUORUM_LOCAL);
        for (uint32_t r = 0; r < RF_SIM_REGIONS; r++) {
            fits = fits && (uint32_t)(self->shape[1 + r] - '0') <= nodes[r];
        }
    }
    sim->table.side[0].write_quorum = sim->table.side[0].read_quorum =
        (uint8_t)(sim->table.side[0].copies / 2 + 1);
}

/* ---- Links ---------------------------------------------------------------------------------- */

void rf_sim_maybe_cut(struct rf_sim *sim)
{
    struct rf_sim_regions *self = &sim->regions;
    bool                   is_purge = sim->options.scenario == RF_SIM_PURGE;
    if (!sim->options.regions || sim->now_us < self->cut_until_us || !rf_sim_chance(sim, 80000)) {
        return;
    }
    self->cut_region = (uint32_t)rf_sim_random(sim, RF_SIM_REGIONS);
    self->cut_ways = rf_sim_chance(sim, 700000) ? 3 : 1 + (uint32_t)rf_sim_random(sim, 2);
    self->cut_until_us = sim->now_us + rf_sim_random(sim, is_purge ? CUT_WITH_LULLS_US : CUT_US);
    self->cut_spares = rf_sim_chance(sim, 500000) ? self->cut_region
                                                  : (uint32_t)rf_sim_random(sim, RF_SIM_REGIONS);
    for (uint32_t r = 0; r < RF_SIM_REGIONS; r++) {
        if (r != self->cut_region && r != self->cut_spares) {
            self->severed_until_us[r][self->cut_region] = self->cut_until_us;
            self->severed_until_us[self->cut_region][r] = self->cut_until_us;
        }
    }
    sim->result.cuts++;
}

uint64_t rf_sim_wan_delay_us(const struct rf_sim *sim, uint32_t from, uint32_t to)
{
    const struct rf_sim_regions *self = &sim->regions;
    uint32_t                     a = rf_sim_region(sim, from), b = rf_sim_region(sim, to);
    uint32_t way = (a == self->cut_region ? 1u : 0u) | (b == self->cut_region ? 2u : 0u);
    bool     is_cut = sim->now_us < self->cut_until_us && (way & self->cut_ways) != 0 &&
                      (a == self->cut_region ? b : a) != self->cut_spares;
    return a == b ? 0 : is_cut ? UINT64_MAX : self->delay_us;
}

static bool serves_itself(const struct rf_sim *sim, const struct rf_regions *named, uint32_t node)
{
    struct rf_regions regions = rf_regions_or(named, rf_map_first_region(&sim->map), 1);
    uint32_t place = rf_regions_find(&regions, rf_sim_region_id(sim, rf_sim_region(sim, node)));
    return place != regions.n && (regions.n == 1 || regions.scope == RF_QUORUM_LOCAL ||
                                  (regions.scope == RF_QUORUM_HOME && place == regions.home));
}

bool rf_sim_needs_wan(const struct rf_sim *sim, uint32_t node)
{
    if (!sim->options.regions) {
        return false;
    }
    struct rf_table table = rf_sim_table_in(sim, &sim->map);
    return !serves_itself(sim, &table.side[0].regions, node) ||
           !serves_itself(sim, &table.side[1].regions, node);
}

bool rf_sim_may_be_cut_off(const struct rf_sim *sim, uint32_t node)
{
    const uint64_t          *until_us = sim->regions.severed_until_us[rf_sim_region(sim, node)];
    struct rf_table          table = rf_sim_table_in(sim, &sim->map);
    const struct rf_regions *regions = &table.side[0].regions;
    bool                     is_severed = false;
    for (uint32_t r = 0; r < RF_SIM_REGIONS; r++) {
        uint32_t place = rf_regions_find(regions, rf_sim_region_id(sim, r));
        bool     serves =
            regions->scope == RF_QUORUM_HOME ? place == regions->home : place != regions->n;
        is_severed =
            is_severed || (serves && until_us[r] != 0 && sim->now_us < until_us[r] + RECOVERY_US);
    }
    return is_severed && rf_sim_needs_wan(sim, node);
}

bool rf_sim_was_cut_lately(const struct rf_sim *sim)
{
    bool was_cut = false;
    for (uint32_t i = 0; i < RF_SIM_REGIONS * RF_SIM_REGIONS; i++) {
        uint64_t until_us = sim->regions.severed_until_us[i / RF_SIM_REGIONS][i % RF_SIM_REGIONS];
        was_cut = was_cut || (until_us != 0 && sim->now_us < until_us + RECOVERY_US);
    }
    return was_cut;
}

/* ---- Consistency guarantees ----------------------------------------------------------------- */

uint32_t rf_sim_scope(const struct rf_sim *sim, uint32_t node)
{
    return sim->regions.may_be_local && !sim->regions.are_equal ? rf_sim_region(sim, node) : 0;
}

bool rf_sim_bound(const struct rf_sim *sim, uint32_t giver, uint64_t at_us, uint32_t node)
{
    uint32_t region = rf_sim_region(sim, giver);
    return (!sim->regions.may_be_local || region == rf_sim_region(sim, node)) &&
           at_us >= sim->regions.void_us[region];
}

bool rf_sim_binds(const struct rf_sim *sim, uint32_t giver, uint64_t at_us, uint32_t node)
{
    return rf_sim_bound(sim, giver, at_us, sim->regions.are_equal ? giver : node);
}

void rf_sim_void_promises(struct rf_sim *sim, uint32_t region)
{
    rf_assert(sim->regions.may_be_local);
    sim->regions.void_us[region] = sim->now_us;
    memset(sim->floors[region], 0, sizeof(sim->floors[region]));
    memset(sim->listing.floors, 0, sizeof(sim->listing.floors));
    memset(sim->backup.listing.floors, 0, sizeof(sim->backup.listing.floors));
    for (uint32_t c = 0; c < sim->n_clients; c++) {
        if (sim->clients[c].op != 0) {
            sim->ops[sim->clients[c].op - 1].floor = (struct rf_row){0};
        }
    }
}

void rf_sim_join_promises(struct rf_sim *sim)
{
    for (uint32_t region = 1; region < RF_SIM_REGIONS; region++) {
        for (uint32_t k = 0; k < sim->n_keys; k++) {
            if (rf_row_compare(&sim->floors[region][k], &sim->floors[0][k]) > 0) {
                sim->floors[0][k] = sim->floors[region][k];
            }
        }
    }
    sim->regions.are_equal = true;
}
