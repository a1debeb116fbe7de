/* Can this node reach a member that is alive? Heartbeats travel through any third node, so only an answer shows that a link works.
 * A member that answers no probe for dead_after, while its heartbeat goes on, is *unreachable*. Requests and comparisons treat it as dead.
 * Changes of the map do not: the member still serves others. */
#ifndef RF_CORE_CONTROL_GOSSIP_REACH_H
#define RF_CORE_CONTROL_GOSSIP_REACH_H

#include "core/control/gossip/members.h"

struct rf_control;

struct rf_reach {
    uint32_t turn;       /* the member whose link is tested next */
    uint32_t next;       /* the member with which the next round of probes begins */
    bool     has_doubts; /* some entry may have `doubted` */
};

/* The link to the node may not work, so the node is probed until it answers. */
void rf_reach_doubt(struct rf_control *control, uint64_t node);
/* A PROBE or PROBE_ACK. Only the answer counts, since a link may work in one direction. */
void rf_reach_message(struct rf_control *control, const struct rf_message *message);
/* At each round of gossip. */
void rf_reach_round(struct rf_control *control);

#endif
