/* Which release each member runs, and which features it has (ring/features.h). Each member is asked once in each of its runs:
 * in a large cluster by the voters, which tell the others. */
#ifndef RF_CORE_CONTROL_TOPOLOGY_RELEASES_H
#define RF_CORE_CONTROL_TOPOLOGY_RELEASES_H

#include "core/event.h"

struct rf_control;

struct rf_releases {
    uint32_t next;     /* the member with which the next round begins */
    uint32_t turn;     /* of the collectors */
    bool     wanted;   /* a member may not have answered in its present run */
    uint64_t set_hash; /* of the members when that was looked at */
};

/* At each round of gossip: asks some members. */
void rf_releases_round(struct rf_control *control);
/* RF_MSG_RELEASE and RF_MSG_RELEASE_ACK. */
void rf_releases_message(struct rf_control *control, const struct rf_message *message);

#endif
