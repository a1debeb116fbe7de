/* Chooses the source replicas for streaming some token ranges: the order in which they are asked, and how many of each replica set (one per
 * region, see ../topology/regions.md) must send their rows.
 * Thread: the control thread. Blocks: no. */
#ifndef RF_CORE_CONTROL_STREAMING_SOURCES_H
#define RF_CORE_CONTROL_STREAMING_SOURCES_H

#include "core/control/gossip/members.h"
#include "ring/ranges.h"

enum rf_source_outcome {
    RF_SOURCE_UNASKED,
    RF_SOURCE_FAILED,
    RF_SOURCE_ANSWERED, /* it has supplied the chunk, or has reported that it has lost rows there */
};

struct rf_sources {
    uint64_t nodes[RF_REPLICAS_MAX]; /* the sources, starting with those in this node's region */
    /* For each source, the index of its region; 0 if the table has a single replica set. */
    uint8_t sets[RF_REPLICAS_MAX];
    uint8_t n;
    uint8_t n_near;       /* the number of nearby sources, which take turns at sending the rows */
    uint8_t sender;       /* the source that is asked first for this chunk */
    bool    is_partial;   /* sources in other regions were skipped */
    bool    has_unfilled; /* an owner of the ranges has missed a restore */
    /* For each source, whether it alone can supply a chunk. That is so for a replica that has all rows of a restore that this node has missed. */
    bool suffices[RF_REPLICAS_MAX];
    /* The number of sources in other regions that have supplied this chunk. Only those that were needed count. */
    uint8_t n_far_given;
    /* For each replica set, how many sources must supply a chunk, and how many are still missing. One extra element is for nodes outside all
     * sets. */
    uint8_t needed[RF_REGIONS_MAX + 1], lacking[RF_REGIONS_MAX + 1];
    uint8_t outcomes[RF_REPLICAS_MAX]; /* enum rf_source_outcome, for this chunk */
};

/* The purpose of the stream. The flags are those of rf_copy_work:
 * - owns: this node owned the ranges before the topology change
 * - moves: the owners or quorums of the ranges are changing
 * - records: the stream carries the records of idempotency keys, and not the table's rows
 * - fills: this node has lost nothing, but has missed the rows of a restore */
struct rf_sources_for {
    bool owns, moves, records, fills;
    /* The member table to pass to rf_sources_can_skip, which decides which unreachable sources are left out. If NULL, none is left out. */
    struct rf_members *skips_among;
};

/* Returns whether the rebuild of a volatile (in-memory) engine may skip this peer, because it is unreachable and in another replica set than
 * this node. Waiting for it would make the table unavailable after a few crashes (../topology/regions.md). */
bool rf_sources_can_skip(struct rf_members *members, const struct rf_view *view,
                         const struct rf_table *table, uint64_t partner);
void rf_sources_init(struct rf_sources *sources, const struct rf_view *view,
                     const struct rf_table *table, const struct rf_range *range,
                     struct rf_sources_for work);
/* Resets the counts for a new chunk.
 * @param turn selects the chunk's sender among the live nodes, round robin */
void rf_sources_begin(struct rf_sources *sources, struct rf_members *members, uint32_t turn);
/* Returns the source to ask for the current chunk in position `turn`. Position 0 is the chunk's sender. */
uint64_t rf_sources_at(const struct rf_sources *sources, uint32_t turn);
bool     rf_sources_have(const struct rf_sources *sources, uint64_t node);
/* Returns whether the node's replica set still needs another source for this chunk. */
bool rf_sources_want(const struct rf_sources *sources, uint64_t node);
/* Records that the node has supplied the chunk. A node that is not a source is ignored. */
void     rf_sources_note_given(struct rf_sources *sources, uint64_t node);
uint32_t rf_sources_lacking(const struct rf_sources *sources);
/* Records how asking the node has ended. A node that is not a source is ignored. */
void rf_sources_note_outcome(struct rf_sources *sources, uint64_t node,
                             enum rf_source_outcome outcome);
/* A zombie row may be removed only if no source has its key (rules L2 and M11). Returns a source that has yet to confirm that for this chunk, or
 * 0 if there is none. A source that is leaving the cluster is not waited for if it is down or its disk has failed.
 * @param ret_can_ask false: the source is down or has just failed, so the stream must wait for it */
uint64_t rf_sources_unconfirmed(const struct rf_sources *sources, struct rf_members *members,
                                const struct rf_ring *ring, bool *ret_can_ask);
/* Call when a chunk had too few intact sources although all peers responded. Returns whether another region is intact, so that this node's
 * region can be rebuilt from it. */
bool rf_sources_have_whole_region(const struct rf_sources *sources);

#endif
