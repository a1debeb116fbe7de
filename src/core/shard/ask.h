/* What a coordinator asks of replicas and stand-ins: of this node by a store operation, of others by a message with
 * the same meaning. The answer comes to the slot. */
#ifndef RF_CORE_SHARD_ASK_H
#define RF_CORE_SHARD_ASK_H

#include "core/shard/machine.h"

void rf_ask_write(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *replica,
                  const struct rf_row *row, enum rf_apply_mode mode);
/* Sends an acknowledged row to the live owners outside the serving set. Nobody waits for them: comparisons bring what they miss. */
void rf_forward_write(struct rf_shard *shard, struct rf_slot *slot);
/* To perform a write to a table with siblings: RF_STORE_UPDATE. */
void rf_ask_update(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *replica);
void rf_ask_read(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *replica,
                 bool digest);
/* Begins a round in which all replicas that are not down are read. */
void rf_ask_all_to_read(struct rf_shard *shard, struct rf_slot *slot, bool digest);
/* Sets the keys of a listing's scan, from the fields of a LIST. */
void rf_scan_set_keys(struct rf_scan_op *scan, struct rf_list_order order, struct rf_slice key,
                      struct rf_slice context);
/* For the rows of slot->op.list, up to slot->as.list.last. */
void rf_ask_list(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *replica,
                 enum rf_list_digests digests);
/* Makes an operation of this kind, whose table, layout and tag are set, scan an index in this node's stores. Takes a reference to the blob.
 * @param scan encoded, and valid */
void rf_query_op_set(const struct rf_shard *shard, const struct rf_table *table,
                     struct rf_slice scan, struct rf_blob *blob, struct rf_store_op *op);
/* For the entries of slot->op.list.index_scan. This node's replica answers once for each of its stores. */
void rf_ask_query(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *replica);
/* About the idempotency key: RF_STORE_PREPARE, RF_STORE_ACCEPT or RF_STORE_RECALL. */
void rf_ask_agreement(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *replica,
                      enum rf_store_kind kind);
/* Gives the row to a stand-in, to be kept for `target`; or keeps it on this node: then there is no answer. */
void rf_ask_hint(struct rf_shard *shard, struct rf_slot *slot, uint64_t holder, uint64_t target);

/* A completion in the form that answers have between nodes, so that a coordinator treats its own store as any other
 * replica. It borrows the completion's blob. */
struct rf_answer rf_answer_of_store(const struct rf_store_done *done);

/* Does this node's replica stay out of the table's quorums (`abstains` of struct rf_view)? The only replica of a key never does. */
static inline bool rf_ask_abstains_in(const struct rf_shard *shard, const struct rf_table *table)
{
    return shard->view->abstains && (table->side[0].n_serving > 1 || table->side[1].n_serving > 1);
}

/* Must it stay out of this request? It still serves eventual reads and listings, and writes for which one replica is enough. */
bool rf_ask_abstains(const struct rf_shard *shard, const struct rf_slot *slot);
/* Is every other replica of the request dead, or is the link to it broken? */
bool rf_ask_is_alone(const struct rf_shard *shard, const struct rf_slot *slot);

#endif
