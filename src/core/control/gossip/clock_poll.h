/* Feeds the clock watch: with the time in each message, with the voters of the map, and in doubt with round trips to them. */
#ifndef RF_CORE_CONTROL_GOSSIP_CLOCK_POLL_H
#define RF_CORE_CONTROL_GOSSIP_CLOCK_POLL_H

#include "ring/map.h"

struct rf_control;
struct rf_message;

void rf_clock_poll_note(struct rf_control *control, const struct rf_message *message);
/* A new map is in use. @param nodes its n voters */
void rf_clock_poll_set_voters(struct rf_control *control, const struct rf_map *map,
                              const uint64_t *nodes, uint32_t n);
/* In every step: gives the shards a verdict that has changed. */
void rf_clock_poll_judge(struct rf_control *control);
/* At each round of gossip. */
void rf_clock_poll_round(struct rf_control *control);

#endif
