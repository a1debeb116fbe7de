/* The partners from which a copy gets some ranges: in which order it asks them, and how many of each set must give their rows.
 * Thread: that of control. Blocks: no. */
#ifndef RF_CORE_CONTROL_STREAMING_SOURCES_H
#define RF_CORE_CONTROL_STREAMING_SOURCES_H

#include "core/control/gossip/members.h"
#include "ring/ranges.h"

struct rf_sources {
    uint64_t nodes[RF_REPLICAS_MAX]; /* those in this node's region first */
    uint8_t sets[RF_REPLICAS_MAX]; /* of each: the place of its region; 0 if the table is one set */
    uint8_t n;
    uint8_t n_near;                 /* that take turns at sending the rows */
    uint8_t sender;                 /* of this chunk */
    bool    is_partial;             /* partners in other regions are left out */
    bool    has_unfilled;           /* an owner of the ranges has missed a restore */
    bool suffices[RF_REPLICAS_MAX]; /* of each: no other one is needed once it has given its rows */
    /* Partners of other regions that have given this chunk, as far as they were needed. */
    uint8_t n_far_given;
    /* By set, with one more for nodes outside all of them: how many must give a chunk, and how many of these have not yet. */
    uint8_t needed[RF_REGIONS_MAX + 1], lacking[RF_REGIONS_MAX + 1];
};

/* As in struct rf_copy_work. */
struct rf_sources_for {
    bool owns, moves, records, fills;
    /* Not NULL: partners are left out for which rf_sources_can_skip holds among these members. */
    struct rf_members *skips_among;
};

/* May the rebuild of a volatile engine do without this partner? It is out of reach, in another set than this node. To wait for it would
 * stop the table after a few crashes (../topology/regions.md). */
bool rf_sources_can_skip(struct rf_members *members, const struct rf_view *view,
                         const struct rf_table *table, uint64_t partner);
void rf_sources_init(struct rf_sources *sources, const struct rf_view *view,
                     const struct rf_table *table, const struct rf_range *range,
                     struct rf_sources_for work);
/* A chunk begins. @param turn chooses its sender among the live nodes */
void rf_sources_begin(struct rf_sources *sources, struct rf_members *members, uint32_t turn);
/* The node that is asked at this turn of the chunk; the first one is its sender. */
uint64_t rf_sources_at(const struct rf_sources *sources, uint32_t turn);
bool     rf_sources_have(const struct rf_sources *sources, uint64_t node);
/* Does the node's set still lack one that gives the chunk? */
bool rf_sources_want(const struct rf_sources *sources, uint64_t node);
/* Other nodes than the sources do not count. */
void     rf_sources_note_given(struct rf_sources *sources, uint64_t node);
uint32_t rf_sources_lacking(const struct rf_sources *sources);
/* After a chunk that lacked sources although all partners answered: is another region whole, so that this one can be built again? */
bool rf_sources_have_whole_region(const struct rf_sources *sources);

#endif
