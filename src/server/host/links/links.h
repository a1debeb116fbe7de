/* The links of a shard's thread to its peers (../README.md). Thread: that of the host. */
#ifndef RF_SERVER_HOST_LINKS_LINKS_H
#define RF_SERVER_HOST_LINKS_LINKS_H

#include "server/host/shard_host.h"

RF_CHECKED struct rf_result rf_links_init(struct rf_shard_host *host, char ret_why[256]);
/* Closes links that have sent no hello in time, that use the node id of another member, or whose certificate has expired or
 * is revoked. Called about once a second, after a new view, and after a reload. */
void rf_links_sweep(struct rf_shard_host *host);
/* Dials the members after a new view, unless there are more than 64. They then notice that this node is back, and dial
 * it before a request needs the link. A member that has moved is dialed at its new address. */
void rf_links_greet(struct rf_shard_host *host);
/* The node has dialed this one, or gossip reports it as alive: dials an idle link to it at once, without the pause that
 * follows a failure. */
void rf_link_seen(struct rf_shard_host *host, uint64_t node);
/* Appends this node's hello. @param node the id under which this node speaks */
void rf_link_put_hello(struct rf_conn *conn, const struct rf_node_config *config, uint64_t node);
void rf_links_close(struct rf_shard_host *host);
void rf_links_fini(struct rf_shard_host *host);
void rf_link_send(struct rf_shard_host *host, uint64_t node, const struct rf_bundle *bundle);
void rf_link_send_frame(struct rf_shard_host *host, uint64_t node, struct rf_slice frame,
                        bool is_optional, enum rf_dial_lane lane);
/* @param node the member that had this address; 0: it is that of a seed */
void rf_link_send_addr(struct rf_shard_host *host, uint64_t node, const char *address,
                       struct rf_slice frame);
void rf_link_answer(struct rf_shard_host *host, uint64_t link, const struct rf_bundle *bundle);
void rf_link_answer_frame(struct rf_shard_host *host, uint64_t link, struct rf_slice frame);
/* Sends messages over a link of another thread, as an encoded frame. They may be lost. */
void rf_link_mail(struct rf_shard_host *host, uint32_t to, enum rf_mail_kind kind, uint64_t node,
                  const struct rf_bundle *bundle);
/* Another thread's main link to the node has come up or broken: dials or closes this thread's side link. */
void rf_link_follow_main(struct rf_shard_host *host, uint64_t node, bool up);
/* The thread that sends this one's requests to the node: itself while its side link is up. Dials one that has broken. */
uint32_t rf_link_choose_thread(struct rf_shard_host *host, uint64_t node);
/* The thread that owns the main link to a node, and the thread that owns a link handle. */
uint32_t rf_link_thread(const struct rf_server *server, uint64_t node);
uint32_t rf_link_handle_thread(uint64_t link);

#endif
