/* What a start does about the formats of its data directory, before anything is written there. Thread: the starting one. Blocks. */
#ifndef RF_SERVER_HOST_START_UPGRADE_H
#define RF_SERVER_HOST_START_UPGRADE_H

#include "server/host/server.h"

/* Can this release read every file? If not, the log has the reason. */
bool rf_server_can_read(const struct rf_node_config *config);
/* Upgrades the directory if it is of an earlier release. The configuration is loaded. False: the log has the reason. */
bool rf_server_upgrade(struct rf_server *server);

#endif
