/* Requests from a backup or restore worker to the cluster. All of them are safe to retry. Blocks: yes. */
#ifndef RF_CLI_BACKUP_ASK_H
#define RF_CLI_BACKUP_ASK_H

#include "cli/backup/pool.h"

#define RF_TABLES_PATH "/admin/v1/tables/"
/* A cheap request also goes to a second node after this long without a response. */
#define RF_HEDGE_MS 1000u

/* Gives each worker a client, spread over the URLs, and fetches the cluster's inventory (tables, roles, nodes). Returns NULL on failure.
 * Thread: the main one. */
json_t *rf_ask_connect(struct rf_worker *main_worker);
/* Fetches the cluster's inventory, which the caller releases. Returns NULL on failure. */
json_t *rf_ask_inventory(struct rf_worker *worker);

/* Sends the request until a node performs or rejects it, for as long as --retry-for allows. Returns true if
 * worker->client.result has a 2xx status. Otherwise worker->error has the reason. */
bool rf_ask(struct rf_worker *worker, struct rf_node_request request);
bool rf_ask_get(struct rf_worker *worker, const char *target);
/* Parses the body of the last response, which the caller releases. If it is not a JSON object, sets worker->error and returns NULL. */
json_t *rf_ask_answer(struct rf_worker *worker);
/* Prefixes the message in worker->error with "table NAME: ". Returns false. */
bool rf_fail_for_table(struct rf_worker *worker, const char *table);

#endif
