/* A split: after `cluster recover`, two sides of a cut each have a map, and one or both have removed the other.
 *
 * Removed members exchange no gossip, so a node tells them directly that they are gone (RF_MAP_GONE). If both sides have removed each
 * other, both report the split and keep serving, since each has acknowledged writes. If only one side has, it agrees on a map whose
 * epoch is above the other side's. The removed nodes then take that map, and stop serving. */
#ifndef RF_CORE_CONTROL_TOPOLOGY_SPLIT_H
#define RF_CORE_CONTROL_TOPOLOGY_SPLIT_H

#include "format/message.h"
#include "ring/member.h"

struct rf_control;

struct rf_split {
    uint64_t heard_us;              /* when the other side was heard last; 0: never */
    char     peer[RF_NAME_MAX + 1]; /* the node that was heard */
    uint64_t outbid_epoch;          /* of a side that this one has removed, and that goes on */
    uint64_t tell_us;               /* when the departed members are told next */
};

/* At each round of gossip. */
void rf_split_round(struct rf_control *control);
/* A node that is gone by this node's map has introduced itself. */
void rf_split_answer(struct rf_control *control, const struct rf_message *introduction);
/* RF_MAP_GONE, from a member or a node that has left. */
void rf_split_message(struct rf_control *control, const struct rf_message *message);

#endif
