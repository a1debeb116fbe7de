/* Has the members agree that the roles and tokens of restored snapshots are inactive (restored_rights.h). Thread: control's. */
#ifndef RF_SERVER_HOST_CONTROL_DEACTIVATION_H
#define RF_SERVER_HOST_CONTROL_DEACTIVATION_H

#include "server/host/control_host.h"

/* Returns true if the caller must drop the message. An empty node that asks to be admitted must wait, because it would accept the
 * tokens in the map that it gets. It asks again by itself. */
bool rf_deactivation_defer_admission(struct rf_control_host  *host,
                                     const struct rf_message *message);
/* Looks for a confirmation of the map's deactivation. To be called when a report has come. */
void rf_deactivation_hear(struct rf_control_host *host);
/* Proposes the deactivation when it is due. To be called about every second, once the node has a view. */
void rf_deactivation_tick(struct rf_control_host *host);

#endif
