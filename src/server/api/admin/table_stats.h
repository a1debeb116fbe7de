/* What a table has on this node: its size, its largest key groups and its hottest keys. Thread: the exchange's. Blocks: no. */
#ifndef RF_SERVER_API_ADMIN_TABLE_STATS_H
#define RF_SERVER_API_ADMIN_TABLE_STATS_H

#include "server/api/admin/admin.h"

/* Answers when every shard thread has added its part. */
void rf_table_stats_answer(struct rf_exchange *exchange, const struct rf_server_table *table);

#endif
