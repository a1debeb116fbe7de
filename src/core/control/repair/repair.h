/* Which replicas are compared when (core/control/repair/README.md). */
#ifndef RF_CORE_CONTROL_REPAIR_REPAIR_H
#define RF_CORE_CONTROL_REPAIR_REPAIR_H

#include "core/control/repair/compare.h"
#include "core/control/control.h"
#include "core/control/repair/pairs.h"

#define RF_SERVED_MAX 16u /* conversations in which questions are answered at a time */

#define RF_SECOND_US 1000000u
#define RF_COMPARE_TIMEOUT_US                                                                      \
    (10u * RF_SECOND_US) /* for one answer; doubled after a slow failure */
#define RF_COMPARE_TIMEOUT_MAX_US                                                                  \
    (40u * RF_SECOND_US)      /* unless a single range takes longer to read */
#define RF_RETRIES_DOUBLED 4u /* after a failure a pair waits for 1, 2, 4, then 8 seconds */

struct rf_repair {
    struct rf_survey *surveys[RF_SURVEYS_MAX]; /* all of this machine, by their handles */
    uint8_t           n_surveys;
    struct rf_compare
        *initiators; /* the list of all sessions in which this node asks, also for streaming */
    /* After a restore the store keeps rows of ranges that it has given up, until streaming knows that no member needs them. */
    bool                    keeps_unowned;
    struct rf_repair_table *tables; /* by ascending id */
    uint32_t                n_tables;
    uint32_t n_done; /* the first so many are given and not held: steps pass them over */
    struct rf_repair_pair *pairs; /* by table, then partner */
    uint32_t               n_pairs, cap_pairs;
    struct rf_survey       giving;
    uint64_t               giving_table;
    bool                   giving_held;    /* without its layout */
    bool                   giving_forgets; /* the survey has its marks forgotten first */
    uint64_t               give_at_us;     /* a survey has failed: the next one */
    struct rf_compare      own;
    uint32_t               pair;       /* of the last own comparison */
    uint64_t               next_us;    /* no pair is due before */
    struct rf_buf          equal;      /* u32 each: places of the ranges whose sums are equal */
    uint32_t               group_size; /* ranges in question at the beginning */
    uint32_t
        old_behind; /* they are old, and the pass goes on at this place after them; 0: they are not */
    uint64_t began_us;
    bool     is_full;  /* the comparison is a part of the full one that its pair wants */
    bool     differs;  /* the comparison has found ranges that do */
    bool     raised;   /* it has raised marks */
    uint32_t n_served; /* of `served` that are used: mostly none, and steps need not look */
    bool     paused;
    bool     absent_noted; /* the status of each pair shows whether its partner is dead */
    bool     behind;       /* this node has missed writes: eventual reads should not ask it */
    uint64_t judge_at_us;  /* … when that is looked at the next time */
    /* It has restarted, or no range was proven equal for RF_BEHIND_MS, and not all ranges have been equal since. */
    bool     was_away;
    uint64_t contact_us;   /* when a range was last proven equal, or the node had none to compare */
    uint64_t old_since_us; /* it has ranges that were not equal for long; 0: it has none */
    uint64_t bytes;        /* of rows that were exchanged since … */
    uint64_t since_us;     /* … this time */
    uint64_t rate;         /* bytes per second before that */
    uint64_t pace_us;      /* repair.bandwidth permits more rows from then on, in and out */
    uint64_t pass_left;    /* ranges that were left when the pass under way began, at … */
    uint64_t pass_since_us; /* … this time */
    bool     fell_behind;   /* a range has fallen behind since update_pass last counted */
    bool     pairs_missing; /* rf_pairs_update found no memory; it is repeated each second */
    /* Counters of former pairs, and of copies to arriving owners. */
    struct rf_repair_status unpaired;
    struct rf_compare       served[RF_SERVED_MAX];
};

void rf_repair_init(struct rf_control *control);
void rf_repair_fini(struct rf_control *control);
/* Makes the view the one in use. True: this node's ranges have changed, and all exchanges about the former ones have ended. */
bool rf_repair_view(struct rf_control *control, struct rf_view *view);
void rf_repair_command(struct rf_control *control, const struct rf_event *event);
/* @param misses_rows as for rf_compare_question */
void rf_repair_message(struct rf_control *control, const struct rf_message *message,
                       bool misses_rows);
/* The link to the node broke: its answers to questions of this one are lost, and these are asked again soon. */
void rf_repair_link_broke(struct rf_control *control, uint64_t node);
/* The node is dead, or answers again: then its comparisons are due at once. */
void     rf_repair_alive(struct rf_control *control, uint64_t node, bool alive);
void     rf_repair_check(const struct rf_control *control);
void     rf_repair_run(struct rf_control *control); /* at the end of every step */
uint64_t rf_repair_wake_us(const struct rf_control *control);

/* --- compare_ranges.c */
/* The least time between two comparisons with one partner, before the limits and repair.interval.
 * @param n_partners in the table @param n_pairs of partner and table, in all `n_tables` */
uint64_t rf_repair_round_us(uint32_t n_partners, uint32_t n_pairs, uint32_t n_tables);
/* Begins a comparison; its end sets when the next one of the pair is due. */
void rf_repair_begin(struct rf_control *control, struct rf_repair_pair *pair);
/* As rf_control_region_equal, by the marks alone. */
bool rf_repair_region_equal(const struct rf_control *control, uint64_t table_id, uint32_t place,
                            uint64_t *ret_equal_ms);

#endif
