/* Which keys of a table an outage affects. It follows the table's replicas range by range, so two dead nodes of one rack are less
 * of an outage than two of different racks. Thread: any. Blocks: no. */
#ifndef RF_SERVER_API_ADMIN_AVAILABILITY_H
#define RF_SERVER_API_ADMIN_AVAILABILITY_H

#include "ring/view.h"

/* What a member does as a replica. */
#define RF_ANSWERS_READS 1u
#define RF_TAKES_WRITES 2u
#define RF_ABLE (RF_ANSWERS_READS | RF_TAKES_WRITES)
#define RF_STOPS 4u /* alone, for rf_availability_cost */
#define RF_ABSTAINS                                                                                \
    8u /* with others, for rf_availability_of: they count only for eventual reads, or if there is no other replica */

enum rf_outage {
    RF_OUTAGE_READ,   /* eventual reads fail */
    RF_OUTAGE_STRONG, /* strong reads fail */
    RF_OUTAGE_WRITE,  /* writes fail */
    RF_OUTAGE_COPY,   /* a replica is missing, or takes no writes */
    RF_OUTAGES,
};

/* Shares of all keys, from 0 to 1. */
struct rf_availability {
    double lost[RF_OUTAGES];
};

/* All 0 for a table without replicas: this node cannot place it, and does not know.
 * @param abilities RF_ANSWERS_READS and RF_TAKES_WRITES, for each member of the view */
struct rf_availability rf_availability_of(const struct rf_view *view, const struct rf_table *table,
                                          const uint8_t *abilities);
/* The keys of the members with RF_STOPS for which strong reads and writes would fail, in any region.
 * @param missed by member: is set for the other replicas that those keys lack */
struct rf_availability rf_availability_cost(const struct rf_view  *view,
                                            const struct rf_table *table, const uint8_t *abilities,
                                            bool *missed);

#endif
