/* Gossip: entries and heartbeats of all members. */
#ifndef RF_CORE_CONTROL_GOSSIP_GOSSIP_H
#define RF_CORE_CONTROL_GOSSIP_GOSSIP_H

#include "core/control/gossip/members.h"
#include "format/codec.h"

struct rf_control;

void rf_gossip_round(struct rf_control *control);
void rf_gossip_message(struct rf_control *control, const struct rf_message *message);
void rf_gossip_put_all(struct rf_control *control, struct rf_buf *body);
/* Reads n entries and merges them. False when they are damaged. */
bool rf_gossip_take_entries(struct rf_control *control, struct rf_reader *reader, uint32_t n);

#endif
