/* Requests for a table that this node cannot use, because it lacks a plugin, and those that are meant for another member: another member performs them, and its answer goes
 * to the client. They travel as HTTP to its port for peers, one hop at most. Thread: that of the host. */
#ifndef RF_SERVER_HTTP_RELAY_H
#define RF_SERVER_HTTP_RELAY_H

#include "server/http/exchange.h"

/* Hands the request to another member; the exchange is finished later. To be called by its handler, which has begun nothing.
 * False: there is no member for it, or a member has sent the request: the caller answers it.
 * @param why this node cannot perform it: for the answer when no member takes it */
bool rf_relay(struct rf_exchange *exchange, const char *why);
/* As rf_relay, for a request that members answer at once. One that has not answered after limits.request_timeout hangs: then the client gets
 * the refusal, and no other member is asked. */
bool rf_relay_probe(struct rf_exchange *exchange, const char *why);
/* As rf_relay_probe, for a request that only this member can perform. */
bool rf_relay_to(struct rf_exchange *exchange, uint64_t node, const char *why);
/* Passes a request whose path names another member (rf_router_member) on to that one, or responds with the reason why not. */
void rf_relay_proxy(struct rf_exchange *exchange, struct rf_slice name);

/* Who gets the body of an answer in place of a client, later and once. The body is empty if no answer has come. */
struct rf_relay_caller {
    void (*on_answer)(void *user, uint64_t node, struct rf_slice body);
    void *user;
};
/* Appends the header fields by which another member knows the client. To be called by its handler. */
void rf_relay_put_credentials(const struct rf_exchange *exchange, struct rf_buf *to);
/* Sends a GET that the member answers at once. False: it cannot be asked. */
bool rf_relay_get(struct rf_shard_host *host, uint64_t node, struct rf_slice target,
                  struct rf_slice credentials, struct rf_relay_caller caller);
/* This caller gets no further answer. */
void rf_relay_forget(struct rf_shard_host *host, const void *user);
/* Does the member still owe an answer for which its caller has stopped waiting? */
bool rf_relay_is_overdue(const struct rf_shard_host *host, uint64_t node);

/* Ends what takes too long, and connections that are not used any more. Call it every second or so. */
void rf_relay_sweep(struct rf_shard_host *host);
/* The node stops: ends connections that are idle, and waits for a change; when its threads have ended, all. */
void rf_relay_close(struct rf_shard_host *host);

#endif
