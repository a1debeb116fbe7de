/* Rebuilding: this node's partitions have lost rows, and get them back from the other owners (core/control/streaming/README.md). */
#ifndef RF_CORE_CONTROL_STREAMING_REBUILD_H
#define RF_CORE_CONTROL_STREAMING_REBUILD_H

#include "core/control/streaming/gather.h"

/* The partition of a loss that the map records, and not the store: this node is an unfilled owner of the whole table. */
#define RF_UNFILLED_PART UINT32_MAX

struct rf_lost_part {
    uint32_t       partition;
    struct rf_loss loss;
    uint64_t
        ready_us; /* not before: what was under way when it was found may have to arrive at the partners */
    bool accepted; /* an operator accepts that rows may be lost for good */
    bool doubtful; /* its rows are gathered, but some may have been in no snapshot */
    /* Too many partners in this region have lost rows as well, and another region is whole. */
    bool needs_other_region;
    bool is_filled; /* RF_UNFILLED_PART: the copy is done, and the map does not say so yet */
};

struct rf_rebuild {
    struct rf_copy copy; /* its conversation and survey also serve what comes before and after it */
    struct rf_lost_part *losses; /* by partition */
    uint32_t             n_losses;
    uint64_t             next_us; /* when to look for losses, or for one that can be rebuilt */
    uint32_t             turn;    /* of the losses: the one that was tried last */
    bool                 busy;    /* with this one: */
    struct rf_lost_part  now;
    uint64_t             started_us; /* before any marks were forgotten */
    uint32_t             n_judged;   /* of `losses`: whether they end with it */
    uint64_t             width;      /* its tokens, in the unit of copy.copied */
    uint64_t             began_us;   /* of its copy */
    struct rf_buf        partners;   /* u64 each: owners of ranges in the loss */
    struct rf_buf arriving;   /* ranges of the table that this node gets by a change of owners */
    uint32_t      partner;    /* the next one that is to forget its marks */
    uint64_t      waits_for;  /* a partner without which the last try could not end; 0: none */
    const char   *why;        /* it could not; NULL: nothing waits */
    uint64_t      stalled_us; /* when `why` was last NULL */
    uint64_t      n_done;
    bool          has_looked; /* `losses` was read from the store at least once */
    struct rf_gathering gathering;
};

void rf_rebuild_init(struct rf_control *control);
void rf_rebuild_fini(struct rf_control *control);
void rf_rebuild_run(struct rf_control *control); /* at the end of every step */
/* Ranges have changed: a rebuild under way begins again. */
void rf_rebuild_reset(struct rf_control *control);
/* May this node, or one that is bootstrapping, still need unowned rows of other members? */
bool rf_rebuild_misses_rows(const struct rf_control *control);
/* Is this node an unfilled owner of a table that is open? */
bool rf_rebuild_is_unfilled(const struct rf_control *control);
/* An operator accepts that the losses known so far may not come back. False: at most volatile engines had any.
 * @param table 0: of all tables */
bool     rf_rebuild_accept(struct rf_control *control, uint64_t table);
uint64_t rf_rebuild_wake_us(const struct rf_control *control);
void     rf_rebuild_check(const struct rf_control *control);

#endif
