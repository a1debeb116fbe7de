/* The stop of a node: it says that it is not ready, accepts no further client, and waits for the requests under way. Thread: control. */
#ifndef RF_SERVER_HOST_CONTROL_STOP_H
#define RF_SERVER_HOST_CONTROL_STOP_H

#include "server/host/control_host.h"

/* From now on SIGTERM and SIGINT stop the node. */
void rf_stop_open(struct rf_control_host *host);
/* @param delay_us for so long the node still accepts clients */
void rf_stop_begin(struct rf_control_host *host, uint64_t delay_us);
/* After the control thread's loop has ended. */
void rf_stop_close(struct rf_control_host *host);
/* Begins to stop the node as SIGTERM does, unless it stops already. Thread: control. */
void rf_control_host_drain(struct rf_control_host *host);

#endif
