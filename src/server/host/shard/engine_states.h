/* The state of each table's storage engine on this node. Every shard thread publishes that of its partitions once a second.
 * Blocks: no. */
#ifndef RF_SERVER_HOST_SHARD_ENGINE_STATES_H
#define RF_SERVER_HOST_SHARD_ENGINE_STATES_H

#include "server/host/shard_host.h"

/* Thread: the host's. */
void rf_engine_states_publish(struct rf_shard_host *host);
/* Adds up what the threads have published. False: the table names no engine, and has no rows in one. Thread: any. */
bool rf_engine_states_find(struct rf_server *server, uint64_t table,
                           struct rf_engine_status *ret_status);

#endif
