/* Computes the health of the whole cluster (the "verdict") for `ringfort status`, `ringfort health`, the console and the metrics. It contacts no
 * other node, because gossip and the nodes' reports (server/host/control/reports.h) provide all it needs.
 * Thread: the shard thread of `host`. Blocks: no. */
#ifndef RF_SERVER_API_ADMIN_VERDICT_H
#define RF_SERVER_API_ADMIN_VERDICT_H

#include "server/api/admin/admin.h"
#include "server/api/admin/availability.h"
#include "server/host/shard_host.h"

/* A table that some nodes cannot use because of a plugin, and the outages that this alone causes. */
struct rf_unusable {
    uint64_t               table;
    struct rf_availability availability;
};

/* Appends the verdict as a JSON object. Sets body->failed if out of memory. @param name the JSON field's name; NULL for a top-level object */
void rf_verdict_put_json(struct rf_buf *body, const char *name, struct rf_shard_host *host);
/* Appends the verdict as metrics, with the state of each node and table. */
void rf_verdict_put_metrics(struct rf_buf *body, struct rf_shard_host *host);
/* Appends a struct rf_unusable for each such table. Returns false if out of memory. */
bool rf_verdict_find_unusable(struct rf_shard_host *host, struct rf_buf *unusable);
/* Returns the reason why this node cannot assess the cluster's health. If the result's `word` is NULL, there is no such reason, and the node
 * has a view. */
struct rf_not_ready rf_verdict_cut_off(struct rf_shard_host *host);

#endif
