/* Rings and views are shared by digest: nodes that know the same members use the same object. */
#include "base/hash.h"
#include "base/mem.h"
#include "ring/map_tables.h"
#include "sim/sim_private.h"

#define VIEWS_MAX 64u

static uint64_t members_digest(const struct rf_control *control)
{
    uint64_t digest = rf_control_cluster(control) ^ rf_map_digest(rf_control_map(control));
    for (uint32_t i = 0; i < rf_control_n_members(control); i++) {
        const struct rf_member *member = rf_control_member(control, i);
        uint64_t                shape = (uint64_t)member->state << 16 | member->vnodes;
        digest = rf_sim_mix(rf_sim_mix(digest, member->node), shape); /* the id implies the name */
    }
    return digest;
}

/* A definition has three digits: n, write quorum, read quorum. With regions it has an `x`, the copies in each, and the quorum: `L`, `G`
 * or the number of the home. An `r` follows while the table is restoring. */
static struct rf_side side_of(const struct rf_sim *sim, const struct rf_blob *text)
{
    struct rf_side side = sim->table.side[0];
    side.regions = (struct rf_regions){0};
    if (text->data[0] == 'x') {
        rf_sim_take_regions(sim, (const char *)text->data, &side.regions);
        return side;
    }
    side.copies = (uint8_t)(text->data[0] - '0');
    side.write_quorum = (uint8_t)(text->data[1] - '0');
    side.read_quorum = (uint8_t)(text->data[2] - '0');
    return side;
}

struct rf_table rf_sim_table_in(const struct rf_sim *sim, const struct rf_map *map)
{
    const struct rf_map_table *defined = rf_map_table(map, sim->table.name);
    struct rf_table            table = sim->table;
    if (defined != NULL) {
        table.restoring = defined->text->data[defined->text->size - 1] == 'r';
        table.side[0] = side_of(sim, defined->text);
    }
    table.is_reshaped = defined != NULL && defined->next != NULL;
    table.side[1] = table.is_reshaped ? side_of(sim, defined->next) : table.side[0];
    return table;
}

static struct rf_table neighbour(const struct rf_sim *sim, uint64_t id)
{
    uint8_t quorum = (uint8_t)(sim->table.side[0].copies / 2 + 1);
    return (struct rf_table){.id = id,
                             .name = {(char)('u' + id - RF_SIM_VOLATILE)},
                             .layout = 1,
                             .side[0].copies = sim->table.side[0].copies,
                             .side[0].write_quorum = quorum,
                             .side[0].read_quorum = quorum,
                             .read_repair_confirm = true,
                             .is_volatile = id == RF_SIM_VOLATILE || id == RF_SIM_CACHE,
                             .max_ttl_ms = id == RF_SIM_EXPIRING ? RF_SIM_EXPIRING_TTL_MS : 0,
                             .tombstone_grace_ms = id <= RF_SIM_DURABLE ? RF_SIM_NEIGHBOUR_GRACE_MS
                                                   : id <= RF_SIM_CACHE ? RF_SIM_LONG_GRACE_MS
                                                                        : 0,
                             .side[0].placement = sim->table.side[0].placement};
}

static struct rf_view *build_view(const struct rf_sim *sim, const struct rf_control *control)
{
    struct rf_view *view = NULL;
    uint64_t        cluster = rf_control_cluster(control);
    uint64_t        seed = rf_hash64(rf_slice(&cluster, sizeof(cluster)), 0);
    struct rf_table tables[6] = {rf_sim_table_in(sim, rf_control_map(control))};
    uint32_t        n_tables = 1;
    for (uint64_t id = RF_SIM_VOLATILE; sim->options.neighbours && id <= RF_SIM_CACHE; id++) {
        tables[n_tables++] = neighbour(sim, id);
    }
    if (sim->options.folds) {
        tables[n_tables++] = neighbour(sim, RF_SIM_FOLDED);
    }
    rf_assert(rf_ok(rf_control_view(control, seed, tables, n_tables, NULL, &view)));
    return view;
}

/* The view that was asked for last by a node with the same entries and the same map; NULL: there is none. */
static struct rf_view *find_same(const struct rf_sim *sim, uint64_t entries)
{
    for (uint32_t i = 0; i < sim->n_views; i++) {
        if (sim->views[i].entries == entries) {
            return sim->views[i].view;
        }
    }
    return NULL;
}

/* Each region has views of its own. */
static uint32_t region_of(const struct rf_sim *sim, const struct rf_control *control)
{
    uint32_t node = 0;
    while (sim->options.regions && sim->nodes[node].control != control) {
        node++;
    }
    return rf_sim_region(sim, node);
}

struct rf_view *rf_sim_view_of(struct rf_sim *sim, const struct rf_control *control)
{
    uint64_t        region = region_of(sim, control);
    uint64_t        entries = region ^ rf_control_cluster(control) ^ rf_control_set_hash(control) ^
                              rf_map_digest(rf_control_map(control));
    struct rf_view *same = find_same(sim, entries);
    if (same != NULL) {
        return same;
    }
    uint64_t digest = region ^ members_digest(control);
    for (uint32_t i = 0; i < sim->n_views; i++) {
        if (sim->views[i].digest == digest) {
            sim->views[i].entries = entries;
            return sim->views[i].view;
        }
    }
    if (sim->n_views == VIEWS_MAX) { /* full: the oldest goes */
        rf_view_drop(sim->views[0].view);
        memmove(sim->views, sim->views + 1, sizeof(*sim->views) * --sim->n_views);
    }
    if (sim->views == NULL) {
        sim->views = RF_NEW_ARRAY(struct rf_sim_view, VIEWS_MAX);
        rf_assert(sim->views != NULL);
    }
    struct rf_sim_view *slot = &sim->views[sim->n_views++];
    *slot = (struct rf_sim_view){digest, entries, build_view(sim, control)};
    return slot->view;
}

void rf_sim_views_fini(struct rf_sim *sim)
{
    for (uint32_t i = 0; i < sim->n_views; i++) {
        rf_view_drop(sim->views[i].view);
    }
    rf_mem_free(sim->views);
}
