#include "core/control/streaming/sources.h"

#include "base/assert.h"

static uint8_t set_of(const struct rf_table *table, uint64_t region)
{
    return rf_regions_are_apart(&table->side[0].regions)
               ? (uint8_t)rf_regions_find(&table->side[0].regions, region)
               : 0;
}

/* Returns how many replicas of one replica set must stream their rows to this node. These sources must include one that has each write that was
 * acknowledged or returned by a strong read, and every quorum of the former owners must include a source that has the cluster map of the topology
 * change. */
static uint8_t count_needed(const struct rf_table *table, uint32_t set, uint32_t n_partners,
                            struct rf_sources_for work)
{
    uint32_t owners = n_partners + work.owns;
    uint32_t quorum = table->side[0].read_quorum < table->side[0].write_quorum
                          ? table->side[0].read_quorum
                          : table->side[0].write_quorum;
    if (rf_regions_are_apart(&table->side[0].regions) && set < table->side[0].regions.n) {
        quorum = table->side[0].regions.copies[set] / 2u + 1;
    }
    if ((table->restoring || table->unfilled != NULL) && quorum > owners / 2 + 1 &&
        table->side[0].regions.n == 0) {
        quorum = owners / 2 + 1; /* a restored row may be on only a majority */
    }
    /* If a table with a global quorum has lost most of its replicas with a region, any remaining replica may hold the only copy of a write. */
    bool     is_remnant = table->side[0].regions.n != 0 &&
                          table->side[0].regions.scope == RF_QUORUM_GLOBAL && owners < quorum;
    uint32_t needed = rf_meeting(owners, is_remnant ? 1 : work.records ? owners / 2 + 1 : quorum);
    needed -= work.moves && work.owns; /* this node has lost no data, so it counts as one source */
    return (uint8_t)(needed < n_partners ? needed : n_partners);
}

static uint64_t region_of(const struct rf_ring *ring, uint64_t node)
{
    uint16_t member = rf_ring_by_node(ring, node);
    return member == RF_NO_MEMBER ? ring->own_region : ring->regions[member];
}

bool rf_sources_can_skip(struct rf_members *members, const struct rf_view *view,
                         const struct rf_table *table, uint64_t partner)
{
    const struct rf_side *side = &table->side[0];
    uint32_t              own = rf_regions_find(&side->regions, view->ring->own_region);
    return rf_regions_are_apart(&side->regions) && own != side->regions.n &&
           side->all.in_region[own] > 1 &&
           region_of(view->ring, partner) != view->ring->own_region &&
           !rf_members_is_reachable(members, partner);
}

/* Sets how many replicas must stream to one that missed a restore. A single replica that has all restored rows is enough. Otherwise each row is on a
 * majority of all owners, this node included, unless a region was removed as lost. */
static void need_for_fill(struct rf_sources *sources, const struct rf_table *table)
{
    const struct rf_side *side = &table->side[0];
    bool                  is_remnant = false;
    for (uint32_t r = 0; r < side->regions.n; r++) {
        is_remnant = is_remnant || side->all.in_region[r] < side->regions.copies[r];
    }
    for (uint32_t i = 0; i < sources->n; i++) {
        sources->sets[i] = 0;
        sources->suffices[i] = !rf_table_is_unfilled(table, sources->nodes[i]);
    }
    sources->needed[0] = is_remnant || sources->n == 1 ? sources->n : sources->n / 2;
}

void rf_sources_init(struct rf_sources *sources, const struct rf_view *view,
                     const struct rf_table *table, const struct rf_range *range,
                     struct rf_sources_for work)
{
    const struct rf_ring *ring = view->ring;
    uint8_t               in_set[RF_REGIONS_MAX + 1] = {0};
    *sources = (struct rf_sources){0};
    for (uint32_t far = 0; far < 2; far++) {
        for (uint32_t i = 0; i < range->n_partners; i++) {
            uint64_t region = region_of(ring, range->partners[i]);
            sources->has_unfilled |= rf_table_is_unfilled(table, range->partners[i]);
            if (work.skips_among != NULL &&
                rf_sources_can_skip(work.skips_among, view, table, range->partners[i])) {
                sources->is_partial = true;
            } else if ((region != ring->own_region) == far) {
                sources->nodes[sources->n] = range->partners[i];
                in_set[sources->sets[sources->n++] = set_of(table, region)]++;
            }
        }
        sources->n_near = sources->n_near == 0 ? sources->n : sources->n_near;
    }
    if (work.fills) {
        need_for_fill(sources, table);
        return;
    }
    for (uint32_t set = 0; set <= RF_REGIONS_MAX; set++) {
        struct rf_sources_for there = work;
        there.owns = work.owns && set == set_of(table, ring->own_region);
        sources->needed[set] = count_needed(table, set, in_set[set], there);
    }
}

/* The sender rotates among the reachable nodes only. Otherwise a dead node's share would always fall to the same neighbour. */
void rf_sources_begin(struct rf_sources *sources, struct rf_members *members, uint32_t turn)
{
    uint8_t  live[RF_REPLICAS_MAX];
    uint32_t n_live = 0;
    for (uint8_t i = 0; i < sources->n_near; i++) {
        if (rf_members_is_reachable(members, sources->nodes[i])) {
            live[n_live++] = i;
        }
    }
    sources->sender = n_live == 0 ? 0 : live[turn % n_live];
    sources->n_far_given = 0;
    memcpy(sources->lacking, sources->needed, sizeof(sources->lacking));
    memset(sources->outcomes, RF_SOURCE_UNASKED, sizeof(sources->outcomes));
}

uint64_t rf_sources_at(const struct rf_sources *sources, uint32_t turn)
{
    rf_assert(turn < sources->n);
    return sources
        ->nodes[turn < sources->n_near ? (sources->sender + turn) % sources->n_near : turn];
}

static uint32_t find(const struct rf_sources *sources, uint64_t node)
{
    uint32_t at = 0;
    while (at < sources->n && sources->nodes[at] != node) {
        at++;
    }
    return at;
}

bool rf_sources_have(const struct rf_sources *sources, uint64_t node)
{
    return find(sources, node) != sources->n;
}

bool rf_sources_want(const struct rf_sources *sources, uint64_t node)
{
    uint32_t at = find(sources, node);
    return at != sources->n && sources->lacking[sources->sets[at]] != 0;
}

void rf_sources_note_given(struct rf_sources *sources, uint64_t node)
{
    if (rf_sources_want(sources, node)) {
        uint32_t at = find(sources, node);
        uint8_t *lacking = &sources->lacking[sources->sets[at]];
        *lacking = sources->suffices[at] ? 0 : (uint8_t)(*lacking - 1);
        sources->n_far_given = (uint8_t)(sources->n_far_given + (at >= sources->n_near));
    }
}

uint32_t rf_sources_lacking(const struct rf_sources *sources)
{
    uint32_t n = 0;
    for (uint32_t set = 0; set <= RF_REGIONS_MAX; set++) {
        n += sources->lacking[set];
    }
    return n;
}

void rf_sources_note_outcome(struct rf_sources *sources, uint64_t node,
                             enum rf_source_outcome outcome)
{
    uint32_t at = find(sources, node);
    if (at != sources->n) {
        sources->outcomes[at] = (uint8_t)outcome;
    }
}

/* A node whose disk has failed sends no rows under a new cluster map (M9). */
static bool can_supply(struct rf_members *members, uint64_t node)
{
    const struct rf_node_entry *entry = rf_members_by_node(members, node);
    return entry != NULL && entry->alive &&
           rf_members_storage(members, (uint32_t)(entry - members->entries)) !=
               RF_STORAGE_READ_ONLY;
}

uint64_t rf_sources_unconfirmed(const struct rf_sources *sources, struct rf_members *members,
                                const struct rf_ring *ring, bool *ret_can_ask)
{
    uint64_t awaited = 0;
    for (uint32_t i = 0; i < sources->n; i++) {
        uint64_t node = sources->nodes[i];
        uint16_t member = rf_ring_by_node(ring, node);
        bool     stays = member != RF_NO_MEMBER && ring->members[member].state != RF_MEMBER_LEAVING;
        if (sources->outcomes[i] == RF_SOURCE_UNASKED && rf_members_can_answer(members, node)) {
            *ret_can_ask = true;
            return node;
        }
        if (sources->outcomes[i] != RF_SOURCE_ANSWERED && (stays || can_supply(members, node))) {
            awaited = node;
        }
    }
    *ret_can_ask = false;
    return awaited;
}

/* With a global quorum all peer replicas form one replica set, so every peer in the other regions must have sent its rows. */
bool rf_sources_have_whole_region(const struct rf_sources *sources)
{
    uint8_t own = sources->sets[0];
    bool    has_whole = false;
    for (uint32_t i = sources->n_near; i < sources->n; i++) {
        has_whole = has_whole ||
                    (sources->sets[i] == own ? sources->n_far_given == sources->n - sources->n_near
                                             : sources->lacking[sources->sets[i]] == 0);
    }
    return has_whole && sources->lacking[own] != 0;
}
