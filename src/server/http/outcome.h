/* Counts each response to a client's request for items in the thread's outcomes (host/shard/outcomes.h). Thread: the exchange's. Blocks: no. */
#ifndef RF_SERVER_HTTP_OUTCOME_H
#define RF_SERVER_HTTP_OUTCOME_H

#include "server/http/exchange.h"

/* Call it once, when the response is sent. A forwarded request counts only on the node that has the client's connection. */
void rf_outcome_count(const struct rf_exchange *exchange, uint16_t status, struct rf_slice body);
/* Returns the code under which an RF_OVERLOADED on this connection is counted. A client that exceeds limits.max_connections_per_address harms only
 * itself, so that counts as the rejection RF_LIMIT, and not as a failure of the node.
 * @param http NULL if the client has disconnected */
enum rf_rc rf_outcome_of_overload(const struct rf_http_conn *http);

#endif
