/* Limits the memory that clients can occupy. One budget, limits.client_memory, covers incoming bodies, values that
 * are being stored, and answers that clients have not read yet, over all threads. In addition, the server stops
 * reading from a connection that holds much until it holds less. Thread: that of the host. Blocks: no. */
#ifndef RF_SERVER_HTTP_ADMIT_H
#define RF_SERVER_HTTP_ADMIT_H

#include "server/http/router.h"
#include "server/host/shard_host.h"

/* A connection that holds at most so many bytes does not count. So most requests never touch the shared counter. */
#define RF_HOLD_FREE (32u * 1024)
/* Above this, the server reads no further request from the connection and starts no further read of an item for it.
 * So a connection holds at most about this, one body and one answer. */
#define RF_HOLD_MAX (1024u * 1024)
#define RF_ANSWER_MIN (RF_HOLD_MAX / 16) /* so at most 16 reads of a connection run at a time */
/* Bytes per second. A body gets one more second for each so many bytes received, so that a slow client can store
 * every allowed value within the default time-outs. */
#define RF_SLOWEST_RATE (32u * 1024)

/* Bytes that the body of a request may have. */
uint64_t rf_admit_body_max(const struct rf_shard_host *host, const struct rf_route *route);
/* Returns whether the budget and the process have room for `more` bytes. */
bool rf_admit_has_room(const struct rf_shard_host *host, uint64_t more);
/* Returns what a client is told after that has said no. */
const char *rf_admit_refusal(const struct rf_shard_host *host);
/* Returns whether more than half of the budget is used. The server then disconnects slow readers sooner. */
bool rf_admit_is_tight(const struct rf_shard_host *host);
/* Updates the share of one connection in the budget. @param counted its share so far; is set to the new one. */
void rf_admit_count(struct rf_shard_host *host, uint64_t held, uint64_t *counted);

#endif
