/* Failure detection: frozen heartbeats, probes, death. */
#ifndef RF_CORE_CONTROL_GOSSIP_DETECTOR_H
#define RF_CORE_CONTROL_GOSSIP_DETECTOR_H

#include "core/control/gossip/members.h"

struct rf_control;

#define RF_PROBE_HELPERS 2u /* indirect probes before a death (SWIM, Das et al. 2002) */

void rf_detector_round(struct rf_control *control);
/* The round continues where the effects were full: with half of a large cluster silent it takes many
 * steps, which follow each other at once. */
void rf_detector_go_on(struct rf_control *control);
void rf_detector_message(struct rf_control *control, const struct rf_message *message);
/* Has this step room for another probe? */
bool rf_detector_has_room(const struct rf_control *control);
/* Asks a member for an answer. */
void rf_detector_probe(struct rf_control *control, uint64_t node);
/* How long the answer to such a probe has taken. RF_NO_ROUND_TRIP: the message is another. */
uint32_t rf_detector_round_trip_ms(const struct rf_control *control,
                                   const struct rf_message *message);

#endif
