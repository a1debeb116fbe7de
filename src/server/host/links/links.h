/* A shard thread's TLS connections ("links") to other nodes (../README.md). Thread: the shard thread of `host`. */
#ifndef RF_SERVER_HOST_LINKS_LINKS_H
#define RF_SERVER_HOST_LINKS_LINKS_H

#include "server/host/shard_host.h"

RF_CHECKED struct rf_result rf_links_init(struct rf_shard_host *host, char ret_why[256]);
/* Closes links that have sent no hello in time, that use the node id of another member, or whose certificate has expired or
 * is revoked. Called about once a second, after a new view, and after a reload. */
void rf_links_sweep(struct rf_shard_host *host);
/* Call it after a new view. It connects to all nodes, unless the cluster has more than 64. Those nodes then notice that this node is back, and
 * connect to it before a request needs the link. A node that has moved is dialed at its new address. */
void rf_links_greet(struct rf_shard_host *host);
/* Call it when a node has connected to this one, or gossip reports it as alive. An idle link to it is dialed immediately, without the backoff after
 * a failure. */
void rf_link_seen(struct rf_shard_host *host, uint64_t node);
/* Writes this node's hello message to the connection. @param node the node id to announce */
void rf_link_put_hello(struct rf_conn *conn, const struct rf_node_config *config, uint64_t node);
/* Calls `visit` with the TLS connection of each link that is up. */
void rf_links_visit(const struct rf_shard_host *host, void (*visit)(void *user, const SSL *ssl),
                    void                       *user);
void rf_links_close(struct rf_shard_host *host);
void rf_links_fini(struct rf_shard_host *host);
void rf_link_send(struct rf_shard_host *host, uint64_t node, const struct rf_bundle *bundle);
void rf_link_send_frame(struct rf_shard_host *host, uint64_t node, struct rf_slice frame,
                        bool is_optional, enum rf_dial_lane lane);
/* Sends a frame to an address. @param node the node that had this address; 0 for a seed */
void rf_link_send_addr(struct rf_shard_host *host, uint64_t node, const char *address,
                       struct rf_slice frame);
void rf_link_answer(struct rf_shard_host *host, uint64_t link, const struct rf_bundle *bundle);
void rf_link_answer_frame(struct rf_shard_host *host, uint64_t link, struct rf_slice frame);
/* Encodes the messages as a frame, and mails it to the thread that owns the link. Delivery is not guaranteed. */
void rf_link_mail(struct rf_shard_host *host, uint32_t to, enum rf_mail_kind kind, uint64_t node,
                  const struct rf_bundle *bundle);
/* Call it when the *main link* to the node, which another thread owns, has come up or broken. It dials or closes this thread's *side link*: an
 * additional connection to the same node, which spreads the traffic over more threads. */
void rf_link_follow_main(struct rf_shard_host *host, uint64_t node, bool up);
/* Returns the thread that sends this thread's requests to the node: this thread itself while its own additional connection (side link) is up,
 * and otherwise the owner of the main link. Redials a broken side link. */
uint32_t rf_link_choose_thread(struct rf_shard_host *host, uint64_t node);
/* These return the thread that owns the main link to a node, and the thread that owns a link handle. */
uint32_t rf_link_thread(const struct rf_server *server, uint64_t node);
uint32_t rf_link_handle_thread(uint64_t link);

#endif
