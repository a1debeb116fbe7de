/* Gossip: entries and heartbeats of all members. */
#ifndef RF_CORE_CONTROL_GOSSIP_GOSSIP_H
#define RF_CORE_CONTROL_GOSSIP_GOSSIP_H

#include "core/control/gossip/members.h"
#include "format/codec.h"

struct rf_control;

/* What a SYN or an ACK says about its sender. A DELTA says nothing: both numbers are 0. */
struct rf_gossip_head {
    uint64_t         epoch;    /* of its map */
    uint64_t         set_hash; /* of its member table */
    struct rf_reader rest;     /* the body behind the head */
};

void rf_gossip_round(struct rf_control *control);
/* Reads the head of a message and merges the entries in it. False: it is damaged, or not of this node's cluster. */
bool rf_gossip_take_head(struct rf_control *control, const struct rf_message *message,
                         struct rf_gossip_head *ret_head);
/* Handles the rest of the message. The caller has noted the sender's epoch, so a node with an old map does not begin to serve. */
void rf_gossip_message(struct rf_control *control, const struct rf_message *message,
                       const struct rf_gossip_head *head);
void rf_gossip_put_all(struct rf_control *control, struct rf_buf *body);
/* Reads n entries and merges them. False when they are damaged. */
bool rf_gossip_take_entries(struct rf_control *control, struct rf_reader *reader, uint32_t n);

#endif
