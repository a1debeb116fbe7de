#include "core/control/streaming/sources.h"

#include "base/assert.h"

static uint8_t set_of(const struct rf_table *table, uint64_t region)
{
    return rf_regions_are_apart(&table->side[0].regions)
               ? (uint8_t)rf_regions_find(&table->side[0].regions, region)
               : 0;
}

/* How many owners of a set must give their rows, so that one of them has each write that was acknowledged, or shown by a strong read, and
 * so that all quorums of the former owners contain one that has the map of the step? */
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
    uint32_t needed = rf_meeting(owners, work.records ? owners / 2 + 1 : quorum);
    needed -= work.moves && work.owns; /* the node itself has lost nothing */
    return (uint8_t)(needed < n_partners ? needed : n_partners);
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
            uint16_t member = rf_ring_by_node(ring, range->partners[i]);
            uint64_t region = member == RF_NO_MEMBER ? ring->own_region : ring->regions[member];
            if ((region != ring->own_region) == far) {
                sources->nodes[sources->n] = range->partners[i];
                in_set[sources->sets[sources->n++] = set_of(table, region)]++;
            }
        }
        sources->n_near = sources->n_near == 0 ? sources->n : sources->n_near;
    }
    for (uint32_t set = 0; set <= RF_REGIONS_MAX; set++) {
        struct rf_sources_for there = work;
        there.owns = work.owns && set == set_of(table, ring->own_region);
        sources->needed[set] = count_needed(table, set, in_set[set], there);
    }
}

/* A turn of a dead node would always fall to the same neighbour. */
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
    memcpy(sources->lacking, sources->needed, sizeof(sources->lacking));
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
        sources->lacking[sources->sets[find(sources, node)]]--;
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
