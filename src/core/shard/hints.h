/* The hints that a coordinator leaves for replicas that have missed its write. */
#ifndef RF_CORE_SHARD_HINTS_H
#define RF_CORE_SHARD_HINTS_H

#include "core/shard/requests.h"

/* The write is over: leaves hints for replicas that missed it, or refused it because of their map (S37, S40). A write
 * that no replica acknowledged leaves no hints, and neither does a restore, which tries again. The slot waits for the stand-ins until a new deadline. With `here`, this
 * node keeps all hints and frees the slot at once. */
void rf_hints_leave(struct rf_shard *shard, struct rf_slot *slot, bool here);
/* Stores on this node the hints that stand-ins have not acknowledged. False: there are none. */
bool rf_hints_keep_unacknowledged(struct rf_shard *shard, struct rf_slot *slot);
/* The `hinted` of struct rf_slot_ops. */
void rf_hints_on_answer(struct rf_shard *shard, struct rf_slot *slot, uint64_t holder, bool stored);

#endif
