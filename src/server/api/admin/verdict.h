/* The verdict about the whole cluster, for `ringfort status`, `ringfort health`, the console and the metrics. It asks no other
 * node: gossip and the members' reports (server/host/control/reports.h) have brought all it needs. Thread: the host's. Blocks: no. */
#ifndef RF_SERVER_API_ADMIN_VERDICT_H
#define RF_SERVER_API_ADMIN_VERDICT_H

#include "server/api/admin/admin.h"
#include "server/host/shard_host.h"

/* Appends it as a JSON object. Lack of memory shows in body->failed. @param name of the member; NULL: the object stands alone */
void rf_verdict_put_json(struct rf_buf *body, const char *name, struct rf_shard_host *host);
/* Appends it as metrics, with the state of each member and table. */
void rf_verdict_put_metrics(struct rf_buf *body, struct rf_shard_host *host);
/* Why this node cannot speak for the cluster; no word: it can, and has a view. */
struct rf_not_ready rf_verdict_cut_off(struct rf_shard_host *host);

#endif
