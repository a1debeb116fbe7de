/* Who wants another map of the cluster, and messages about maps. */
#ifndef RF_CORE_CONTROL_TOPOLOGY_PROPOSALS_H
#define RF_CORE_CONTROL_TOPOLOGY_PROPOSALS_H

#include "core/event.h"
#include "ring/map.h"

#define RF_COMMANDS_MAX 64u

struct rf_control;

/* Operators' commands that came during another proposal, oldest first. */
struct rf_commands {
    struct rf_waiting_command {
        struct rf_map_command command;
        uint64_t              until_us;
    }       *list; /* RF_COMMANDS_MAX; NULL until one has to wait */
    uint32_t n;
};

/* RF_MSG_MAP and RF_MSG_MAP_ACK. */
void rf_proposals_message(struct rf_control *control, const struct rf_message *message);
/* Proposes a successor of the present map. Takes over `next`. The proposal is dropped when another one of this node is
 * under way, or wins: who proposes for the cluster itself looks again later. */
void rf_proposals_make(struct rf_control *control, struct rf_map *next);
/* An operator's command. Its end is RF_FX_TOPOLOGY: this node uses the changed map, or why not. */
void rf_proposals_command(struct rf_control *control, const struct rf_map_command *command);
/* A node has the name of the dead member `lost`, and another id: it gets that member's tokens, if it had any, and the
 * former id never returns. */
void rf_proposals_return(struct rf_control *control, const struct rf_member *member, uint64_t lost);
void rf_proposals_run(struct rf_control *control); /* at the end of every step */
uint64_t rf_proposals_wake_us(const struct rf_control *control);
void     rf_proposals_fini(struct rf_control *control);

#endif
