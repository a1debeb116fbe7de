/* What a placement means for a table's data: balance, racks, and what fails with nodes. */
#ifndef RF_CLI_ADMIN_PLACEMENT_REPORT_H
#define RF_CLI_ADMIN_PLACEMENT_REPORT_H

#include "ring/ring.h"

#define RF_REPORT_NODES_MAX 3u /* nodes that fail at the same time */

/* How much data has no quorum when some nodes fail together. */
struct rf_outage {
    double data;   /* share of the data, on average; for racks: when the worst one fails */
    double chance; /* that any data is without a quorum */
    double struck; /* for nodes: `data`, on average over only the failures that strike any */
};

struct rf_placement_report {
    double   fullest; /* what the fullest node holds, of the share that its vnodes stand for */
    double   emptiest;
    double   partners; /* other nodes with which a node shares keys, on average */
    uint32_t most_partners;
    double   in_racks[RF_COPIES_MAX + 1]; /* share of the data that has copies in so many racks */
    struct rf_outage nodes[RF_REPORT_NODES_MAX + 1]; /* when so many nodes fail */
    struct rf_outage rack;                           /* when a rack fails */
};

/* All figures are exact, but for the chance with three failed nodes in a large cluster. That is sampled with a fixed seed.
 * @param replicas `copies` members for each position. @param quorum 1 … copies, which must be left. Returns RF_OK or
 * RF_NO_MEMORY. */
RF_CHECKED struct rf_result rf_placement_report(const struct rf_ring *ring,
                                                const uint16_t *replicas, uint32_t copies,
                                                uint32_t                    quorum,
                                                struct rf_placement_report *ret_report);

/* The share of the copies `after` that are on nodes without a copy `before`. */
double rf_placement_moved(const struct rf_ring *ring, const uint16_t *before, uint32_t n_before,
                          const uint16_t *after, uint32_t n_after);

#endif
