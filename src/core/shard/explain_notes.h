/* Notes for clients who sent `explain=true` (core/explain.h). They change nothing that a request does. For requests
 * without a record, and after the client's answer, all functions on slots do nothing. */
#ifndef RF_CORE_SHARD_EXPLAIN_NOTES_H
#define RF_CORE_SHARD_EXPLAIN_NOTES_H

#include "core/event.h"

struct rf_shard;
struct rf_slot;
struct rf_slots;
struct rf_replica;
struct rf_answer;

struct rf_explains {
    struct rf_explain *list;
    uint32_t           max;
    struct rf_explain *free;
    struct rf_explain *replied; /* of the last step's replies: free again in the next step */
};

bool rf_explains_init(struct rf_explains *explains, uint32_t max);
void rf_explains_fini(struct rf_explains *explains);
void rf_explains_check(const struct rf_explains *explains, const struct rf_slots *slots);
void rf_explains_reclaim(struct rf_explains *explains);

/* A record for the request; NULL when all are in use. */
struct rf_explain *rf_explain_new(struct rf_shard *shard, const struct rf_table *table,
                                  uint64_t token, struct rf_slot *slot);
/* The request has got its replicas, for the first time or after a change of the owners. */
void rf_explain_placed(struct rf_shard *shard, struct rf_slot *slot);
/* For a request that gets no slot: what its replicas would have been. NULL as above. */
const struct rf_explain *rf_explain_refusal(struct rf_shard *shard, const struct rf_table *table,
                                            uint64_t token);
/* Does the request still take notes? */
bool rf_explains(const struct rf_slot *slot);
void rf_explain_clock_waited(struct rf_slot *slot);
void rf_explain_asked_read(struct rf_shard *shard, struct rf_slot *slot,
                           const struct rf_replica *replica, bool digest);
/* @param version what is written: the client's row, or the winner that a read repairs with. */
void rf_explain_asked_write(struct rf_shard *shard, struct rf_slot *slot,
                            const struct rf_replica *replica, const struct rf_version *version);
/* PREPARE or ACCEPT. */
void rf_explain_asked_agreement(struct rf_shard *shard, struct rf_slot *slot,
                                const struct rf_replica *replica, enum rf_store_kind kind);
void rf_explain_answered(struct rf_shard *shard, struct rf_slot *slot,
                         const struct rf_replica *replica, const struct rf_answer *answer);
/* Notes a hint. May be called after the client's reply: hints follow it in the same step. */
void rf_explain_hinted(struct rf_slot *slot, uint64_t target, uint64_t holder, bool refused);
/* The record as the reply takes it along; the slot must have one. */
const struct rf_explain *rf_explain_reply(struct rf_shard *shard, struct rf_slot *slot,
                                          enum rf_rc rc);
/* The request ends. */
void rf_explain_detach(struct rf_slot *slot);

#endif
