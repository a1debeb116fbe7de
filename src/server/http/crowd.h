/* Limits how many operations on items a thread works on at a time, by the time that they take. Without that limit a node
 * that gets more requests than it can serve answers all of them late, when nobody waits any more.
 *
 * Above the limit, connections rest in a queue and are not read, so their requests gather in the sockets. A connection has its turn
 * when there is room: then all that it has sent is served. If its rest ends without room, all of it is refused with a 503, before
 * bodies and credentials are looked at. Other routes, and other nodes, are never refused.
 * Thread: that of the host. Blocks: no. */
#ifndef RF_SERVER_HTTP_CROWD_H
#define RF_SERVER_HTTP_CROWD_H

#include "server/http/connection.h"

void rf_crowd_init(struct rf_shard_host *host);
void rf_crowd_fini(struct rf_shard_host *host);
/* Returns whether the thread works on as many operations as it may. */
bool rf_crowd_is_full(const struct rf_shard_host *host);
/* Returns whether an operation may start that could wait as well: half of the limit is kept for new requests. */
bool rf_crowd_has_spare(struct rf_shard_host *host);
/* An operation goes to the machine. Returns the time at which its request may have come in: while the thread was busy,
 * it waited in the socket. */
uint64_t rf_crowd_enter(struct rf_shard_host *host);
/* The operation is answered. @param since_us what rf_crowd_enter has returned */
void rf_crowd_leave(struct rf_shard_host *host, uint64_t since_us);

enum rf_verdict {
    RF_VERDICT_SERVE,
    RF_VERDICT_WAIT, /* the caller lets the connection rest, and keeps the request */
    RF_VERDICT_REFUSE,
};
/* Returns what happens to the connection's next request for items. */
enum rf_verdict rf_crowd_judge(const struct rf_http_conn *http);
/* Returns whether a request for items that cannot wait must be refused. */
bool rf_crowd_refuses(const struct rf_http_conn *http);
/* Returns whether the connection should rest again after its turn, because the thread was full a moment ago. A connection
 * whose last request was not for items is read at once. */
bool rf_crowd_lasts(const struct rf_http_conn *http);

/* The whole answer for who is turned away. Valid until the next call. */
struct rf_slice rf_crowd_refusal(struct rf_shard_host *host);
/* Puts the connection at the end of the queue; the caller stops reading from it. Reading goes on in its turn. */
void rf_crowd_rest(struct rf_http_conn *http);
/* The connection ends. */
void rf_crowd_forget(struct rf_http_conn *http);

#endif
