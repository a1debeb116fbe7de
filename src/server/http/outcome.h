/* Counts each response to a client's request for items in the thread's outcomes (host/shard/outcomes.h). Thread: the exchange's. Blocks: no. */
#ifndef RF_SERVER_HTTP_OUTCOME_H
#define RF_SERVER_HTTP_OUTCOME_H

#include "server/http/exchange.h"

/* Call it once, when the response is sent. A forwarded request counts only on the node that has the client's connection. */
void rf_outcome_count(const struct rf_exchange *exchange, uint16_t status, struct rf_slice body);

#endif
