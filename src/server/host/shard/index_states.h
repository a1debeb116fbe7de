/* The state of each secondary index on this node. Every shard thread publishes the state of its store once a second. Blocks: no. */
#ifndef RF_SERVER_HOST_SHARD_INDEX_STATES_H
#define RF_SERVER_HOST_SHARD_INDEX_STATES_H

#include "server/host/shard_host.h"

/* In every state but READY, the node cannot answer queries for some or all of its rows. */
enum rf_index_state {
    RF_INDEX_IS_READY,
    RF_INDEX_IS_STARTING, /* a store has not published the index yet, which takes a second */
    RF_INDEX_IS_BUILDING,
    RF_INDEX_IS_STALLED,
    RF_INDEX_SKIPS_TOO_MANY,
    RF_INDEX_PLUGIN_IS_DISABLED,
    RF_INDEX_PLUGIN_IS_MISSING,
};

struct rf_index_report {
    enum rf_index_state    state;
    struct rf_index_status status; /* the sum over all stores */
};

/* Publishes the index states of this shard. Thread: the shard thread of `host`. */
void rf_index_states_publish(struct rf_shard_host *host);
/* Gets a report for each of the table's config.n_indexes indexes, in the order of its definition. Thread: any. */
void rf_index_states_find(struct rf_server *server, const struct rf_server_table *table,
                          struct rf_index_report ret_reports[RF_INDEXES_MAX]);

#endif
