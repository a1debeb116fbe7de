/* Computes the fraction of a table's keys that an outage affects. It examines the replicas of each token range, so two dead nodes in one rack count
 * as a smaller outage than two in different racks. Thread: any. Blocks: no. */
#ifndef RF_SERVER_API_ADMIN_AVAILABILITY_H
#define RF_SERVER_API_ADMIN_AVAILABILITY_H

#include "ring/view.h"

/* Ability flags: what a node can currently do as a replica. */
#define RF_ANSWERS_READS 1u
#define RF_TAKES_WRITES 2u
#define RF_ABLE (RF_ANSWERS_READS | RF_TAKES_WRITES)
/* For rf_availability_cost: the node is to be stopped. Not combined with other flags. */
#define RF_STOPS 4u
/* For rf_availability_of, combined with other flags: the node does not count towards the quorums of strong reads and writes, unless it is a
 * key's only replica. It still serves eventual reads. */
#define RF_ABSTAINS 8u

enum rf_outage {
    RF_OUTAGE_READ,   /* eventual reads fail */
    RF_OUTAGE_STRONG, /* strong reads fail */
    RF_OUTAGE_WRITE,  /* writes fail */
    RF_OUTAGE_COPY,   /* a replica is missing, or accepts no writes */
    RF_OUTAGES,
};

/* For each kind of outage, the affected fraction of all keys, from 0 to 1. */
struct rf_availability {
    double lost[RF_OUTAGES];
};

/* Returns the table's current outages. All fractions are 0 if this node cannot compute the table's placement.
 * @param abilities RF_ANSWERS_READS and RF_TAKES_WRITES, for each node of the view */
struct rf_availability rf_availability_of(const struct rf_view *view, const struct rf_table *table,
                                          const uint8_t *abilities);
/* Returns the fractions of keys for which strong reads and writes would fail, in any region, if the nodes with RF_STOPS stopped. Only the keys
 * of those nodes count. Writes need a majority of the replicas as well as the write quorum.
 * @param missed an output array, indexed by node. An element is set if that node is another replica of those keys, and is already unavailable. */
struct rf_availability rf_availability_cost(const struct rf_view  *view,
                                            const struct rf_table *table, const uint8_t *abilities,
                                            bool *missed);

#endif
