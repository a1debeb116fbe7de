/* Changes of the map that no operator asks for: it gets the features that all members have and the tables of their files, dead
 * voters are replaced, and owners become unfilled or filled. */
#ifndef RF_CORE_CONTROL_TOPOLOGY_UPKEEP_H
#define RF_CORE_CONTROL_TOPOLOGY_UPKEEP_H

#include "core/control/topology/unfilled.h"

struct rf_control;

struct rf_upkeep {
    uint64_t                  epoch;     /* of the map that was looked at last */
    uint64_t                  files_at;  /* of a map that needs nothing of this node's files */
    uint64_t                  next_us;   /* the next look at the same map */
    uint64_t                  voters_us; /* voters stay until then */
    struct rf_unfilled_wishes wishes;
};

/* At the end of every step. It needs no time of its own: each round of gossip is a step. */
void rf_upkeep_run(struct rf_control *control);

#endif
