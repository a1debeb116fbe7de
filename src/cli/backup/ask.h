/* Requests of a worker to the cluster. All of them may be repeated. Blocks: yes. */
#ifndef RF_CLI_BACKUP_ASK_H
#define RF_CLI_BACKUP_ASK_H

#include "cli/backup/pool.h"

#define RF_TABLES_PATH "/admin/v1/tables/"

/* Gives each worker a client, spread over the URLs, and asks for the inventory. NULL: it fails. Thread: the main one. */
json_t *rf_ask_connect(struct rf_worker *main_worker);
/* The caller releases it. NULL: it fails. */
json_t *rf_ask_inventory(struct rf_worker *worker);

/* Sends the request until a node performs or refuses it, for as long as --retry-for allows. True: worker->client.result has a status of
 * 2xx. Else the sentence says why not. */
bool rf_ask(struct rf_worker *worker, struct rf_node_request request);
bool rf_ask_get(struct rf_worker *worker, const char *target);
/* The body of the last answer, which the caller releases. NULL: it is no JSON object, and the sentence says so. */
json_t *rf_ask_answer(struct rf_worker *worker);
/* Puts "table NAME: " before the sentence. Returns false. */
bool rf_fail_for_table(struct rf_worker *worker, const char *table);

#endif
