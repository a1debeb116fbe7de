/* What this node has in common with its partners: the ranges of each table, how far they are equal, and the rows that were
 * exchanged. */
#ifndef RF_CORE_CONTROL_REPAIR_PAIRS_H
#define RF_CORE_CONTROL_REPAIR_PAIRS_H

#include "core/control/control.h"
#include "store_api/marks.h"

struct rf_compare;
struct rf_repair;

#define RF_BEHIND_MS 180000u /* a range that was equal longer ago is behind */

/* Where a range is in the list of its table. */
struct rf_range_at {
    uint32_t number;
    uint32_t offset; /* bytes */
};

/* A table as this node stores it. */
struct rf_repair_table {
    uint64_t        id;
    struct rf_blob *ranges;        /* rf_ranges_of; one reference */
    uint64_t        layout;        /* rows of other ranges may go under this one; 0: none may */
    bool            given;         /* all partitions have them */
    bool            has_forgotten; /* its marks, after maps that this node has skipped */
    bool            paired;        /* its pairs and `shared` fit the ranges */
    bool held; /* they got them without the layout, so that they keep all rows (keeps_unowned) */
    /* For each range: the highest mark with any partner that was seen since the start, + 1; 0: none was seen. */
    uint64_t *newest;
    bool      restored; /* a restore fills it or has just done so, and leaves no replica behind */
    uint32_t  n_ranges;
    struct rf_range_at *shared; /* the ranges of each pair, one pair after another */
};

/* The ranges that a pair shares, ascending. Both sides have the same list, and name a range by its *place* in it. In a cluster of 1,200
 * nodes these are about two of a node's 768. Valid until the next view. */
struct rf_shared {
    const struct rf_repair_table *table;
    const struct rf_range_at     *list;
    uint32_t                      n;
};

/* Shared ranges that are compared together. */
struct rf_band {
    uint64_t from, to; /* of their marks */
    uint32_t first;    /* place in the list of shared ranges */
    uint32_t max;      /* number */
};

/* One table and one partner. Both sides have it; the node with the smaller id asks. */
struct rf_repair_pair {
    struct rf_repair_status status;
    uint64_t                due_us; /* of the next comparison */
    uint64_t                timeout_us;
    uint32_t                failures; /* in a row, as far as they matter */
    uint32_t                group;    /* ranges that are compared at a time when they are old */
    uint32_t                turn;
    struct rf_band          old;        /* where the pass over the old ranges goes on */
    uint64_t                old_end;    /* the pass ends at this mark */
    uint64_t                old_due_us; /* the pass rests until then, after lost ranges */
    bool
        wanted; /* the first comparison, or one that an operator wants: now, whichever side begins otherwise … */
    bool     full;         /* … of all rows, whatever marks exist */
    uint32_t full_next;    /* shared ranges that the full one has behind it */
    uint32_t first_shared; /* where its ranges begin in the table's `shared` */
    uint64_t width;        /* of its ranges together, in tokens */
    bool     knows_marks;  /* status.oldest_equal_ms is about these ranges */
    uint64_t
        wanted_ms; /* an operator waits until the pair is equal up to this time; 0: none does */
};

/* NULL: the view has no such table. */
struct rf_repair_table *rf_repair_find(const struct rf_repair *repair, uint64_t table);
/* A table whose ranges all partitions have; NULL: there is none. */
const struct rf_repair_table *rf_repair_table(const struct rf_control *control, uint64_t table);
static inline struct rf_slice rf_repair_ranges(const struct rf_repair_table *table)
{
    return rf_slice(table->ranges->data, table->ranges->size);
}
/* Questions carry the table's layout. 0: no such table. */
uint64_t rf_repair_layout(const struct rf_control *control, uint64_t table);
/* NULL: they share no ranges. */
struct rf_repair_pair *rf_repair_pair(const struct rf_repair *repair, uint64_t table,
                                      uint64_t partner);
/* All partitions must have the table's ranges. The list is empty when there is no such pair. */
struct rf_shared rf_repair_shared(const struct rf_control *control, uint64_t table,
                                  uint64_t partner);
/* @param place below shared.n */
struct rf_span rf_shared_span(struct rf_shared shared, uint32_t place);
/* Both sides have the same digest when they agree on all of the ranges. */
uint64_t rf_shared_digest(struct rf_shared shared);
/* With how many partners does this node share ranges of the table? */
uint32_t rf_repair_partners(const struct rf_repair *repair, uint64_t table);
/* The pairs with those follow each other from here on. */
const struct rf_repair_pair *rf_repair_first_pair(const struct rf_repair *repair, uint64_t table);
/* The ranges in question are equal: that counts when they are all that the pair shares. */
void rf_repair_note_equal(struct rf_control *control, struct rf_repair_pair *pair,
                          const struct rf_compare *compare);
/* Notes how far both sides are. @param marks u64 for each shared range. */
struct rf_repair_extent {
    uint64_t lowest, highest; /* marks of shared ranges */
};
struct rf_repair_extent rf_repair_note_marks(struct rf_control *control, uint64_t table,
                                             uint64_t partner, struct rf_slice marks);

/* A partner's question whether ranges are equal was answered; `places` has those that are. */
void rf_repair_note_answer(struct rf_control *control, const struct rf_compare *compare);

/* Counts rows that were exchanged. @param sent false: received. */
void rf_repair_count(struct rf_control *control, const struct rf_compare *compare,
                     struct rf_slice rows, bool sent);
/* Counts bytes against the bandwidth: repair.pace_us moves on. rf_repair_count does this for its rows. */
void rf_repair_charge(struct rf_control *control, uint64_t bytes);
/* After a new view: adds the pairs that share ranges now, and removes the others.
 * @param was_away this node may have missed writes: it compares new pairs at once, also those that the partner asks for otherwise */
void rf_pairs_update(struct rf_control *control, bool was_away);
void rf_pairs_check(const struct rf_control *control);
/* Is this node or the partner an unfilled owner? They are not compared then, so that no delete is purged during its copy. */
bool rf_repair_awaits_fill(const struct rf_control *control, uint64_t table, uint64_t partner);
/* Keeps `was_away` and `contact_us` up to date. @param is_equal a range has just been proven equal */
void rf_repair_note_contact(struct rf_control *control, bool is_equal);

#endif
