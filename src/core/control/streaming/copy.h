/* Copying rows from the other owners: those that a disk has lost (rebuild.h), and those of ranges that this node gets.
 * See core/control/streaming/README.md, rules L2 and L3, and core/control/topology/README.md, rules M6 and M11. */
#ifndef RF_CORE_CONTROL_STREAMING_COPY_H
#define RF_CORE_CONTROL_STREAMING_COPY_H

#include "core/control/repair/compare.h"
#include "core/control/streaming/forgotten.h"
#include "core/control/streaming/sources.h"

struct rf_copy;

/* What is copied: tokens of the ranges that lie in the span and in the share. */
struct rf_copy_work {
    uint64_t        table;
    struct rf_slice ranges; /* encoded as by rf_ranges_of; they live as long as the copy */
    struct rf_span  span;
    struct rf_share share;   /* of 0: all tokens */
    bool            in_team; /* each other share of the ranges has a copy, too */
    uint64_t        max_hlc; /* own rows above it are no forgotten deletes */
    bool            moves;   /* owners or quorums of the ranges change */
    bool            owns; /* the node is one of the owners before; else all of them are partners */
    bool            records; /* not the table's rows, but the records of idempotency keys there */
    bool
        only_promises; /* with `records`: the copy for another table brings them, so this one only asks for the partners' promises */
    bool lost_too;     /* partners give what they have, also where they have lost rows */
    bool fills;        /* the node has lost nothing, but has missed rows of a restore */
    /* Partners beyond the needed ones are asked too, while they answer: only a counter's performer may know that it has counted. */
    bool asks_spares;
    bool of_volatile; /* if all partners answer and too few are whole, the rest is given up */
    /* When the disk was found to have lost rows of a volatile table; else 0. Partners that crash forget deletes before
     * tombstone_grace is over, so all own rows from before then count as old. */
    uint64_t outdated_us;
};

/* The copy is over. @param why NULL: this node has all rows; else the reason why not, and copy->waits_for is the partner
 * without which it could not go on (0: none). */
typedef void rf_copy_end(struct rf_control *control, struct rf_copy *copy, const char *why);

struct rf_copy {
    struct rf_compare    talk;    /* its context is this copy */
    void                *context; /* its owner, for `end` */
    bool                 busy;
    bool                 accepted; /* an operator accepts that rows of missing partners are lost */
    struct rf_copy_work  work;
    struct rf_key_groups groups; /* of the rows that are copied; records have none */
    rf_copy_end         *end;
    uint64_t             due_us;     /* the own store must have answered by then */
    uint64_t             timeout_us; /* for one answer of a partner or of the store */
    struct rf_share      share;      /* tokens that are copied now */
    uint32_t             share_step; /* from one share of a split group to the next */
    uint32_t             range;      /* behind the first one of the ranges that are copied now */
    struct rf_buf        group;      /* their spans; all of them have the same partners */
    uint32_t             n_chunks;   /* that are done */
    uint32_t             partner;    /* the turn of the next one to ask */
    uint32_t             other;      /* then the next other member, by its place in the view */
    struct rf_sources    sources;
    bool                 again; /* a partner could give its rows later: it is to be asked again */
    bool     asks_all;          /* one of those that gave may lack rows which a further one has */
    bool     salvages;     /* too few were whole for this chunk, so all give what is left to them */
    uint32_t gave;         /* partners that have given all that they have of the chunk */
    uint32_t outdated;     /* partners whose disks have lost rows: a salvage gets none */
    uint64_t bytes_before; /* `bytes` when the chunk began */
    struct rf_buf rest;    /* spans of the group that are still to be copied */
    struct rf_buf chunk;   /* the first of them, which are copied now … */
    uint64_t      last;    /* … up to this token */
    uint64_t      reach;   /* a chunk ends at most so many tokens behind its first one */
    struct rf_buf own;     /* ids of own rows there, ascending */
    bool          has_many;   /* the chunk ends where their number reached its limit */
    struct rf_buf asked, ids; /* the part of both that the partner has not answered yet */
    bool          summed;     /* it was asked whether it has the same rows */
    bool          more;       /* it has more rows behind `through` */
    uint64_t      through;
    /* Where a token has many rows, the rest begins, the chunk ends and the answer ends behind these keys; else they are empty. */
    struct rf_buf after_key, last_key, through_key;
    /* With key groups: */
    struct rf_buf
        own_keys; /* the keys of `own` and some more (rf_keyed_id_next), since ids do not say where rows lie */
    struct rf_buf       answered;   /* with `more`: ids of those up to `through_key`, ascending */
    uint32_t            max_own;    /* about so many own rows are listed for a chunk */
    bool                was_behind; /* partners gave rows of the last chunk */
    struct rf_forgotten forgotten;
    uint64_t    waits_for; /* the partner without which the last try could not end; 0: none */
    const char *why;
    uint64_t    bytes;  /* of rows that have come, since the copy began */
    uint64_t    copied; /* tokens that are done since then, in units of 2^20 */
};

void rf_copy_init(struct rf_control *control, struct rf_copy *copy, void *context);
void rf_copy_fini(struct rf_copy *copy);
/* Begins; steps and answers follow. */
void rf_copy_begin(struct rf_control *control, struct rf_copy *copy,
                   const struct rf_copy_work *work, rf_copy_end *end);
/* After an end with a reason: goes on with the chunk that was copied then. */
void rf_copy_again(struct rf_control *control, struct rf_copy *copy);
/* Forgets the copy; the end is not called. */
void     rf_copy_stop(struct rf_control *control, struct rf_copy *copy);
void     rf_copy_run(struct rf_control *control, struct rf_copy *copy); /* in every step */
uint64_t rf_copy_wake_us(const struct rf_copy *copy);
void     rf_copy_check(const struct rf_copy *copy);
/* Estimates the bytes or the time of a whole copy from those of its first part. Returns `so_far` while nothing is copied.
 * @param copied, width tokens that are done, and all of them, in one unit */
uint64_t rf_copy_estimate(uint64_t so_far, uint64_t copied, uint64_t width);
/* No replica has kept some rows of a volatile table. The host raises an alarm. */
void rf_copy_note_given_up(struct rf_control *control, uint64_t table);

#endif
