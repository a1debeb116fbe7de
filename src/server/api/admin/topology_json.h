/* What answers have about the cluster's map and its changes (docs/topology.md). Thread of all functions: control's.
 * Blocks: no. */
#ifndef RF_SERVER_API_ADMIN_TOPOLOGY_JSON_H
#define RF_SERVER_API_ADMIN_TOPOLOGY_JSON_H

#include "base/buf.h"

struct rf_control_host;

/* Appends an object: the map, what is planned, and how far the step under way is. */
void rf_topology_json(struct rf_control_host *host, struct rf_buf *body);
/* Appends the member "topology" of the status. */
void rf_topology_put_status(struct rf_control_host *host, struct rf_buf *body);
void rf_topology_put_metrics(struct rf_control_host *host, struct rf_buf *body);

#endif
