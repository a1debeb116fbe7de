/* Reports on secondary indexes, for their route and the metrics. Thread: any shard thread. */
#ifndef RF_SERVER_API_ADMIN_INDEXES_H
#define RF_SERVER_API_ADMIN_INDEXES_H

#include "server/api/admin/admin.h"

/* Responds to GET /admin/v1/tables/{name}/indexes. */
void rf_api_answer_indexes(struct rf_exchange *exchange, const struct rf_server_table *table);
void rf_api_put_index_metrics(struct rf_buf *body, struct rf_server *server);

#endif
