/* Digests in the answers to a listing. One owner of each range, its *sender*, answers with whole rows. The others replace each run of
 * live rows by a digest, which the coordinator looks for among the rows that it has got. Dead rows always travel, because replicas purge
 * them at different times. src/format/doc/frame.md has the bytes. */
#ifndef RF_CORE_SHARD_LIST_DIGEST_H
#define RF_CORE_SHARD_LIST_DIGEST_H

#include "core/shard/machine.h"
#include "format/compare.h"

#define RF_LIST_DIGEST_SIZE 28u

/* A node's bit in rf_message.shunned. Nodes may share one, which only changes who sends. */
uint64_t rf_list_node_bit(uint64_t node);
/* The member that sends a range: the coordinator if it is an owner, else the first one that is not shunned, else the first one. */
uint16_t rf_list_sender(const struct rf_ring *ring, const struct rf_owners *owners,
                        uint16_t coordinator, uint64_t shunned);

/* Puts digests into a replica's LIST_ACK, as far as the request allows. Without memory, the answer stays whole. */
void rf_list_digests_make(const struct rf_shard *shard, const struct rf_service *service,
                          struct rf_message *answer);

/* Are they in order, and none of them empty? */
bool rf_list_digests_check(struct rf_slice digests);
/* Finds those that have a token of the span. False: one also has tokens outside it. */
bool rf_list_digests_find(struct rf_slice digests, struct rf_span span, struct rf_slice *ret_found);

enum rf_list_match {
    RF_LIST_EQUAL,
    RF_LIST_SHORT, /* the rows end before the digests do, and no difference has shown */
    RF_LIST_DIFFERENT,
};

/* Compares digests with the first live ones of these valid rows.
 * @param ret_key of the last row that has proved equal, borrowed from `rows`; empty: none has */
enum rf_list_match rf_list_digests_match(const struct rf_shard *shard, struct rf_slice digests,
                                         struct rf_slice rows, struct rf_slice *ret_key);

#endif
