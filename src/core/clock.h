/* What is known about this node's own wall clock. The control machine compares it with the clocks of the
 * other members (core/control/gossip/clock_watch.h); the shards act on the verdict.
 *
 * A clock is described by its distance from the monotonic clock, its base. The base changes only when
 * somebody sets the clock. So a shard notices a jump at its next step, before it stamps a write, and
 * waits for a new verdict. */
#ifndef RF_CORE_CLOCK_H
#define RF_CORE_CLOCK_H

#include <stdbool.h>

#include "base/time.h"

enum rf_clock_state {
    RF_CLOCK_RIGHT,   /* writes are stamped */
    RF_CLOCK_UNKNOWN, /* just started or set, and not compared yet: writes wait */
    RF_CLOCK_OFF, /* differs from the others' by more than clock.max_ahead: writes are refused */
};

struct rf_clock_verdict {
    uint8_t state;       /* enum rf_clock_state */
    bool    compared;    /* another member has agreed with this base */
    int64_t base_ms;     /* with `compared` */
    int64_t ahead_ms;    /* OFF: this clock minus the most common of those that differ; else 0 */
    bool    alone;       /* the cluster has no other member */
    bool    is_outvoted; /* OFF, because most racks or regions agree on another time */
    bool is_tied; /* two groups of members have different times, and neither outvotes the other */
    bool is_confirmed; /* a majority has agreed with `confirmed_base_ms` */
    int64_t confirmed_base_ms;
};

static inline int64_t rf_clock_base_ms(struct rf_time now)
{
    return (int64_t)now.wall_ms - (int64_t)(now.mono_us / 1000);
}

/* Has the clock been set since another member agreed with it? */
static inline bool rf_clock_has_jumped(const struct rf_clock_verdict *verdict, struct rf_time now,
                                       uint64_t max_ahead_ms)
{
    int64_t by_ms = rf_clock_base_ms(now) - verdict->base_ms;
    return verdict->compared && (by_ms > (int64_t)max_ahead_ms || by_ms < -(int64_t)max_ahead_ms);
}

/* The time of a clock with this base, in milliseconds since the epoch. */
static inline uint64_t rf_clock_at_base_ms(int64_t base_ms, struct rf_time now)
{
    int64_t time_ms = (int64_t)(now.mono_us / 1000) + base_ms;
    return time_ms > 0 ? (uint64_t)time_ms : 0;
}

/* The time that another member has agreed with; 0: none has, or most contradict it. It serves where a side of a cut must go on, and
 * this node's clock alone is too little. */
static inline uint64_t rf_clock_agreed_ms(const struct rf_clock_verdict *verdict,
                                          struct rf_time                 now)
{
    return verdict->compared ? rf_clock_at_base_ms(verdict->base_ms, now)
           : verdict->alone  ? now.wall_ms
                             : 0;
}

/* The time that a majority has confirmed; 0: none has since the start, or most contradict it. What is deleted because it has expired is
 * judged by it: a whole rack or region may be a day ahead. */
static inline uint64_t rf_clock_confirmed_ms(const struct rf_clock_verdict *verdict,
                                             struct rf_time                 now)
{
    return verdict->alone          ? rf_clock_agreed_ms(verdict, now)
           : verdict->is_confirmed ? rf_clock_at_base_ms(verdict->confirmed_base_ms, now)
                                   : 0;
}

#endif
