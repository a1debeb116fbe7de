/* Finds the table that a request names, or says why it cannot be served. Thread: the host's. Blocks: no. */
#ifndef RF_SERVER_API_TABLE_LOOKUP_H
#define RF_SERVER_API_TABLE_LOOKUP_H

#include "server/api/item_request.h"
#include "server/host/shard_host.h"

/* The item's table in the current view; NULL with the problem in the item. */
const struct rf_table *rf_api_table(struct rf_shard_host *host, struct rf_item_request *item);
/* Why there is no such table, with the name that may be meant. */
enum rf_rc rf_api_no_table(const struct rf_server *server, const char *name, char ret_detail[256]);
/* Appends the member "source", which differs between tables and between clusters. */
void rf_api_put_source(struct rf_buf *body, const struct rf_server *server, uint64_t table);

#endif
