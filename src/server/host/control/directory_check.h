/* The host's part of rollback detection (core/control/gossip/rollback.h): what it knows about the data directory, and the log lines
 * that tell an operator why the node abstains. Thread: control. */
#ifndef RF_SERVER_HOST_CONTROL_DIRECTORY_CHECK_H
#define RF_SERVER_HOST_CONTROL_DIRECTORY_CHECK_H

#include "server/host/control_host.h"

/* Fills in what the machine needs to know of the directory. RF_OK or RF_NO_MEMORY. Blocks: reads files. */
RF_CHECKED struct rf_result rf_directory_check_init(struct rf_control_host   *host,
                                                    struct rf_control_config *config);
/* Call it before each step of the machine, which must know whether the stores have taken writes. */
void rf_directory_check_writes(struct rf_control_host *host);
/* Call it after the machine has run. Blocks: writes a small file once in a run, without a sync. */
void rf_directory_check_watch(struct rf_control_host *host);

#endif
