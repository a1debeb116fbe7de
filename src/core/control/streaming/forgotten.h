/* Finds own rows whose deletes the other replicas have forgotten, while a chunk is copied (copy.h; core/control/streaming/README.md, rule L2).
 *
 * A row that is older than tombstone_grace, and of whose key no partner has anything, was deleted: a tombstone of the same version
 * takes its place. Where a partner has an older version, no delete can be forgotten, and a tombstone would hide that version, which
 * may be an acknowledged one. Younger rows stay: a hint may be their only other copy.
 *
 * All lists of ids ascend. `siblings` is true for a table that keeps siblings. Thread: that of control. Blocks: no. */
#ifndef RF_CORE_CONTROL_STREAMING_FORGOTTEN_H
#define RF_CORE_CONTROL_STREAMING_FORGOTTEN_H

#include "core/control/repair/compare_body.h"

struct rf_forgotten {
    struct rf_key_groups groups;
    uint64_t             seed;  /* of tokens */
    uint64_t             up_to; /* deletes up to this version may be forgotten; 0: none */
    /* Ids of own rows of whose keys the present partner has nothing, or other siblings. */
    struct rf_buf unknown;
    struct rf_buf left;  /* ids that were unknown to all partners so far */
    struct rf_buf given; /* with siblings: rows of partners whose keys have other own rows */
    /* Where each given row begins: ids with its item hash, and with the place as their clock. */
    struct rf_buf given_at;
    uint64_t      n_replaced; /* since the start */
};

/* Must be called before the first partner is asked for the chunk. A row that is younger than `up_to` then may still reach that
 * partner after its answer, and be acknowledged. */
void rf_forgotten_begin(struct rf_forgotten *self, const struct rf_key_groups *groups,
                        uint64_t seed, uint64_t up_to);
/* A partner has given rows of a table with siblings. @param own ids of own rows that are still in question */
void rf_forgotten_note_given(struct rf_forgotten *self, struct rf_slice own, struct rf_slice rows);
/* The present partner has given all its rows. @param first no other one has yet. False: no memory; `left` has not changed. */
bool rf_forgotten_end_partner(struct rf_forgotten *self, bool first);
/* After the last partner: only rows that are old enough stay in `left`. */
void rf_forgotten_keep_old(struct rf_forgotten *self, bool siblings);
/* Appends the rows that would replace own ones to ret_made. False: no memory. @param rows own rows with keys of `left` */
bool rf_forgotten_replace(const struct rf_forgotten *self, bool siblings, struct rf_slice rows,
                          struct rf_buf *ret_made);
/* Removes the ids of these rows from `left`. @param more further rows with keys of `left` follow */
void rf_forgotten_pass(struct rf_forgotten *self, struct rf_slice rows, bool more);
void rf_forgotten_fini(struct rf_forgotten *self);

#endif
