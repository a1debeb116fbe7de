/* The control thread's messages to peers, which go by mail to the shards that own the links, and the peers' names. Thread: control's. */
#ifndef RF_SERVER_HOST_CONTROL_PEERS_H
#define RF_SERVER_HOST_CONTROL_PEERS_H

#include "server/host/control_host.h"

/* Sends a message, which is borrowed. It may be lost. */
void rf_control_host_send(struct rf_control_host *host, uint64_t node,
                          const struct rf_message *message);
/* The same on the link that the message names. */
void rf_control_host_answer(struct rf_control_host *host, const struct rf_message *message);
/* Name of a member; "?" when there is none with that id. Borrowed until the next event. */
const char *rf_control_host_name(const struct rf_control_host *host, uint64_t node);
/* Carries out an RF_FX_SEND_ADDR. */
void rf_control_host_send_to_address(struct rf_control_host *host, struct rf_effect *effect);
/* The member's entry in gossip; one with "?" as name and address when there is none. Borrowed until the next event. */
const struct rf_member *rf_control_host_member(const struct rf_control_host *host, uint64_t node);

#endif
