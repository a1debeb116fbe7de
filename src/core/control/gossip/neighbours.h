/* The members that a node talks to of its own accord. In a large cluster they are few and stay the same, since each further one
 * costs a link (README.md, "Large clusters"). */
#ifndef RF_CORE_CONTROL_GOSSIP_NEIGHBOURS_H
#define RF_CORE_CONTROL_GOSSIP_NEIGHBOURS_H

#include "core/control/gossip/members.h"

struct rf_control;

/* Whether it is another member, within reach and not suspect. @param entry may be NULL */
bool rf_neighbours_answers(const struct rf_control *control, const struct rf_node_entry *entry);
/* One at random. In a small cluster, or if few members answer, it may be any entry, also that of this node or of a dead one. */
struct rf_node_entry *rf_neighbours_draw(struct rf_control *control);

#endif
