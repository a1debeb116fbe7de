/* Is this node's wall clock right? Compares it with the physical time in messages of other members (D7).
 *
 * With four of them or more the majority decides; with fewer all have to agree against us, and at least
 * two. Of two clocks that differ, and no third one to ask, the one that was set since they agreed is
 * wrong. If they never agreed (both nodes have just started), the one that is ahead stops: versions from
 * the past do less harm than versions from the future. */
#ifndef RF_CORE_CONTROL_GOSSIP_CLOCK_WATCH_H
#define RF_CORE_CONTROL_GOSSIP_CLOCK_WATCH_H

#include "core/clock.h"

#define RF_CLOCK_PEERS 16u /* that sent something last; enough for a majority */

struct rf_clock_peer {
    uint64_t node;
    int64_t  base_ms; /* of its wall clock, against our monotonic clock: highest of two periods */
    int64_t  highest_ms; /* of the current period */
    uint64_t period_us;  /* when that began */
    uint64_t last_message_us;
    bool     is_far; /* in another region */
};

struct rf_clock_watch {
    uint64_t max_ahead_ms;
    struct rf_clock_verdict
         verdict;  /* the last one; RIGHT until go_on in control.c judges, before the first view */
    bool accepted; /* by an operator, whatever the others say: this base */
    int64_t              accepted_base_ms;
    uint64_t             first_message_us;
    uint32_t             n;
    struct rf_clock_peer peers[RF_CLOCK_PEERS];
};

/* @param max_ahead_ms clock.max_ahead. */
void rf_clock_watch_init(struct rf_clock_watch *watch, uint64_t max_ahead_ms);

/* Notes a member's clock. @param wall_ms its physical time when it sent a message that came in now. */
void rf_clock_watch_note(struct rf_clock_watch *watch, uint64_t node, bool is_far, uint64_t wall_ms,
                         struct rf_time now);

/* Renews the verdict. @param n_others members besides this node; @param n_alive those of them that are alive.
 * Returns true when the shards need the new one. */
bool rf_clock_watch_judge(struct rf_clock_watch *watch, uint32_t n_others, uint32_t n_alive,
                          struct rf_time now);

/* An operator says that the clock is right as it is. Holds until the clock is set again. */
void rf_clock_watch_accept(struct rf_clock_watch *watch, struct rf_time now);

#endif
