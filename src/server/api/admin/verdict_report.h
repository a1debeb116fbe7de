/* Reports the health of the cluster (verdict.h) as JSON and as metrics.
 * Thread: the shard thread of `host`. Blocks: no. */
#ifndef RF_SERVER_API_ADMIN_VERDICT_REPORT_H
#define RF_SERVER_API_ADMIN_VERDICT_REPORT_H

#include "server/host/shard_host.h"

/* Appends the verdict as a JSON object. Sets body->failed if out of memory. @param name the JSON field's name; NULL for a top-level object */
void rf_verdict_put_json(struct rf_buf *body, const char *name, struct rf_shard_host *host);
/* Appends the verdict as metrics, with the state of each node and table. */
void rf_verdict_put_metrics(struct rf_buf *body, struct rf_shard_host *host);

#endif
