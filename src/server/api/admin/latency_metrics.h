/* The latency histograms of /metrics. Thread: any shard thread. Blocks: no. */
#ifndef RF_SERVER_API_ADMIN_LATENCY_METRICS_H
#define RF_SERVER_API_ADMIN_LATENCY_METRICS_H

#include "server/host/shard_host.h"

/* Appends the histograms of item operations, routes, round trips to replicas and disk syncs, and the count of slow requests. */
void rf_api_put_latency_metrics(struct rf_buf *body, const struct rf_shard_host *host);

#endif
