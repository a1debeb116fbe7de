/* Turns each new map into a view for all threads. Thread: control's. */
#ifndef RF_SERVER_HOST_CONTROL_VIEWS_H
#define RF_SERVER_HOST_CONTROL_VIEWS_H

#include "server/host/control_host.h"

/* Builds a view of the map and the tables as they are now, and hands it to the shards and to the control machine's queue. */
void rf_views_publish(struct rf_control_host *host);
/* The same, and steps the machine. Not during a step. */
void rf_control_host_publish(struct rf_control_host *host);
/* The run function of a task: asks the placement plugins again that have failed. */
bool rf_control_host_place_again(struct rf_task *task, struct rf_thread *thread);
/* The node gets no view, because the cluster refuses it. Logs each reason once. */
void rf_views_log_refusal(struct rf_control_host *host, const char *why);
/* Writes the settings that the directory's data depends on (config/fixed.h), if the catalog has
 * new ones. Call it only when the node belongs to a cluster. Blocks. */
void rf_server_keep_fixed(struct rf_server *server);

#endif
