/* The kinds of requests that a shard coordinates, and those that it serves for peers. */
#ifndef RF_CORE_SHARD_REQUESTS_H
#define RF_CORE_SHARD_REQUESTS_H

#include "core/shard/machine.h"

/* A client's request gets a slot and is started, or is refused; admit.c. */
void rf_admit(struct rf_shard *shard, const struct rf_client_op *op);
/* A request in WAIT_VIEW takes the newest view, and starts again. */
void rf_start_again(struct rf_shard *shard, struct rf_slot *slot);

extern const struct rf_slot_ops rf_write_ops;
extern const struct rf_slot_ops
    rf_keyed_ops; /* writes with an idempotency key, until they are agreed upon */
extern const struct rf_slot_ops
    rf_update_ops; /* writes to tables with siblings, until one owner has
                                                  performed them */
extern const struct rf_slot_ops rf_stamped_ops; /* stamped writes, until the replicas have voted */
/* Stamped writes to a table that does not support them. */
extern const struct rf_slot_ops rf_stamp_refusal_ops;
extern const struct rf_slot_ops rf_read_one_ops;    /* eventual */
extern const struct rf_slot_ops rf_read_quorum_ops; /* strong */
extern const struct rf_slot_ops rf_list_ops;        /* a page of a listing */

extern const struct rf_slot_ops rf_query_round_ops;

/* --- stamp.c */
/* This node's wall clock, as of now. */
enum rf_clock_state rf_shard_clock(const struct rf_shard *shard);
/* Is the stamp more than 4 x max_ahead + 1 s ahead of this node's wall clock? No right clock makes such a stamp: two right
 * clocks differ by at most 2 x max_ahead, and each stamps at most as far ahead of itself. The 1 s is a margin for a small
 * max_ahead. Returns false while this node's own clock may be wrong. */
bool rf_shard_is_ahead(const struct rf_shard *shard, uint64_t hlc);
/* Is the version older than this node's hybrid clock minus the table's tombstone_grace? Then a newer delete may have
 * been purged, and a row that a coordinator sends so late could bring the deleted item back (rule A4 of core/control/repair/README.md). */
bool rf_shard_is_too_old(const struct rf_shard *shard, const struct rf_table *table, uint64_t hlc);
/* Makes the next stamp of the hybrid clock. False: the slot waits for the clock, and is started again. */
bool rf_stamp_next(struct rf_shard *shard, struct rf_slot *slot, struct rf_version *ret_stamp);
/* The version for a new stamp: the stamp, or when the key has a version that the clock could not be raised to, one
 * just above that. */
struct rf_version rf_stamp_above(struct rf_shard *shard, struct rf_version stamp,
                                 uint64_t newest_hlc);
/* How long the record of an idempotency key is kept. */
uint64_t rf_idem_window_ms(const struct rf_shard *shard, const struct rf_table *table);

/* --- write.c, for keyed.c */
/* Gives a write its version, and what follows from it: expiry and flags. */
void rf_write_stamp(const struct rf_shard *shard, struct rf_slot *slot, struct rf_version version);
/* The row is decided: from now on it is a write like any other, which no replica refuses. */
void rf_write_decided(struct rf_shard *shard, struct rf_slot *slot);

/* --- write.c, for stamped.c */
/* Does the latest write win in the table, and are its strong reads in order, also after a change that is under way? */
bool rf_table_takes_stamps(const struct rf_table *table);
bool rf_write_may_store_at_once(const struct rf_shard *shard, const struct rf_slot *slot);
/* Begins a round: forgets all answers, and asks every replica that is not down. */
void rf_write_send(struct rf_shard *shard, struct rf_slot *slot, enum rf_apply_mode mode);
/* Counts an answer of that round in slot->acks or among the refusals, and sets the replica's state. */
void rf_write_note_answer(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *replica,
                          const struct rf_answer *answer);
/* Waits a little for answers that are useful but not needed. False: none is open, or the time is over. */
bool rf_write_waits(struct rf_shard *shard, struct rf_slot *slot);
/* These two answer the client, and see to hints and to the end of the slot. */
void rf_write_succeed(struct rf_shard *shard, struct rf_slot *slot);
void rf_write_fail(struct rf_shard *shard, struct rf_slot *slot);

/* --- update.c, for keyed.c */
/* The owners have agreed which of them performs the write: slot->performer. */
void rf_update_agreed(struct rf_shard *shard, struct rf_slot *slot);

/* --- read_one.c, for read_quorum.c */
void rf_read_reply(struct rf_shard *shard, struct rf_slot *slot, const struct rf_row *row);
/* Why a read gets too few answers. */
enum rf_rc rf_read_failure(const struct rf_slot *slot, struct rf_counts answers,
                           struct rf_counts needed);

/* --- replica.c */
/* @param member the sender is one: requests of others are refused. */
void rf_replica_message(struct rf_shard *shard, const struct rf_message *message, bool member);
void rf_replica_stored(struct rf_shard *shard, const struct rf_store_done *done);

/* Among so many of n replicas at least one knows each version that a strong read has shown: the next strong read asks R
 * (D9), and the next write compares its version with W or fewer. With 2W <= N writes promise no order. */
static inline uint32_t rf_informed(const struct rf_table *table, uint32_t group, uint32_t n)
{
    uint32_t read = table->side[group].read_quorum;
    uint32_t write = table->side[group].write_quorum;
    uint32_t least = write < read && 2 * write > n ? write : read;
    return least < n ? least : n;
}

/* The fewest of n replicas that hold a version when a strong read shows it, so that no later strong read misses it (D9), also
 * after one of them has lost its disk and has copied the rows of others. */
static inline uint32_t rf_shown_by(const struct rf_table *table, uint32_t group, uint32_t n)
{
    uint32_t read = table->side[group].read_quorum;
    uint32_t write = table->side[group].write_quorum;
    uint32_t copied = write < read ? write : read;
    uint32_t informing = n - rf_informed(table, group, n) + 1;
    copied = copied < n ? copied : n;
    return copied > informing ? copied : informing;
}

#endif
