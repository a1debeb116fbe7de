/* What the status, a table's sizes and the metrics say about storage engines. Thread: any shard's. */
#ifndef RF_SERVER_API_ADMIN_ENGINES_H
#define RF_SERVER_API_ADMIN_ENGINES_H

#include "server/host/shard/engine_states.h"

/* Appends the member "storage", and "engine" unless the table has only the built-in one. */
void rf_api_put_engine(struct rf_buf *body, const char *plugin,
                       const struct rf_engine_status *status);
/* Says what is wrong with the engine, and what to do. False: nothing is. */
bool rf_api_engine_problem(const char *plugin, const struct rf_engine_status *status,
                           char ret_text[512]);
void rf_api_put_engine_metrics(struct rf_buf *body, struct rf_server *server);

#endif
