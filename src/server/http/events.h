/* Sends the lines of the log to clients as server-sent events. The log keeps its recent lines, and a reader is
 * a position in them, so a thread that logs never waits for a client. Thread: the host's. */
#ifndef RF_SERVER_HTTP_EVENTS_H
#define RF_SERVER_HTTP_EVENTS_H

#include "server/http/exchange.h"

#define RF_EVENTS_MEDIA "text/event-stream"

/* The handler of the route. The answer lasts until the client leaves or may have lost its right, or the node stops. */
void rf_events_begin(struct rf_exchange *exchange);
/* Ends such answers of the connection. */
void rf_events_hurry(struct rf_http_conn *http);
/* The exchange, which `flows`, gets no further event. */
void rf_events_forget(struct rf_exchange *exchange);

void rf_events_init(struct rf_shard_host *host);
void rf_events_fini(struct rf_shard_host *host);

#endif
