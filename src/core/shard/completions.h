/* What keyed.c sends and learns when a conditional write carries completions (completions.md). In the round of promises,
 * slot->joined.row is the record with the highest ballot. The functions that make a message put it there. */
#ifndef RF_CORE_SHARD_COMPLETIONS_H
#define RF_CORE_SHARD_COMPLETIONS_H

#include "core/shard/slots.h"
#include "format/completion.h"

/* Makes the PREPARE, which names the completions of the write's requests. False: no memory. */
bool rf_completions_ask(struct rf_slot *slot);
/* After a majority of promises: the decided completions of the write's requests, as the value of a row. False: no memory. */
bool rf_completions_gather(const struct rf_slot *slot, struct rf_row *ret_found);
/* Must the completions of the last proposal be decided before this write can be proposed? */
bool rf_completions_must_decide(const struct rf_slot *slot);
/* Makes the ACCEPT of a new proposal, which carries the last one's completions on. False: no memory.
 * @param with_own it also has the write's row and completions */
bool rf_completions_propose(struct rf_slot *slot, bool with_own);
/* Makes the ACCEPT of the proposal that the promises have shown. False: no memory, or it is malformed. */
bool rf_completions_adopt(struct rf_slot *slot);
/* A majority has accepted: the proposal's row becomes the one to store. False: it has none. */
bool rf_completions_decided(struct rf_slot *slot);

#endif
