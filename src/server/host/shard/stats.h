/* The counters of a shard's thread, and the copy of them that other threads read. */
#ifndef RF_SERVER_HOST_SHARD_STATS_H
#define RF_SERVER_HOST_SHARD_STATS_H

#include "server/host/shard_host.h"

/* Renews the copy of this thread's counters, and logs those that are events. Called every second. Thread: the host's. */
void rf_shard_host_publish_stats(struct rf_shard_host *host);
/* Adds the latencies of clients that all shards have published since the last call. Thread: control's. */
void rf_shard_host_take_latencies(struct rf_server *server, struct rf_histogram *latencies);
/* Adds up the copies of all threads. Thread: any. */
struct rf_shard_host_stats rf_shard_host_sum_stats(struct rf_server *server);

#endif
