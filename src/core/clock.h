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
    uint8_t state;    /* enum rf_clock_state */
    bool    compared; /* another member has agreed with this base */
    int64_t base_ms;  /* with `compared` */
    int64_t ahead_ms; /* OFF: this clock minus the member's clock that was measured last; else 0 */
    bool    alone;    /* the cluster has no other member */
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

/* The time that another member has confirmed, in milliseconds since the epoch; 0: none has since the start. What is deleted
 * because it has expired is judged by it: this node's clock alone may be a day ahead. */
static inline uint64_t rf_clock_confirmed_ms(const struct rf_clock_verdict *verdict,
                                             struct rf_time                 now)
{
    int64_t confirmed_ms = (int64_t)(now.mono_us / 1000) + verdict->base_ms;
    if (!verdict->compared) {
        return verdict->alone ? now.wall_ms : 0;
    }
    return confirmed_ms > 0 ? (uint64_t)confirmed_ms : 0;
}

#endif
