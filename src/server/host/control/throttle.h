/* The rate at which repairs and copies may move rows now: repair.bandwidth, or less while that would delay this node's clients.
 * Pure and without allocation. Thread: one. Blocks: no. */
#ifndef RF_SERVER_HOST_CONTROL_THROTTLE_H
#define RF_SERVER_HOST_CONTROL_THROTTLE_H

#include <stdbool.h>

#include "base/histogram.h"

#define RF_THROTTLE_WINDOWS 5u

/* Latencies of several seconds, until there are enough for a p99. */
struct rf_throttle_window {
    struct rf_histogram latencies;
    uint32_t            seconds;
};

/* Begin with all zero and rf_throttle_configure. Rates are in bytes per second. */
struct rf_throttle {
    uint64_t bandwidth; /* repair.bandwidth; 0: no limit */
    uint64_t least;     /* the rate falls no further: replicas must become whole */
    uint64_t rate;      /* what is allowed now: from `least` to `bandwidth` */
    uint32_t settling;  /* calm seconds that must pass until their latencies count */
    struct rf_throttle_window calm, busy; /* of such seconds, and of the others */
    uint64_t
        p99_us[RF_THROTTLE_WINDOWS]; /* of the last windows, at n_windows % RF_THROTTLE_WINDOWS */
    uint64_t n_windows;
};

/* Takes the settings. If they have changed, the whole bandwidth is allowed at first.
 * @param bandwidth 0: no limit, and no regard for clients
 * @param yields false: the rate is always the bandwidth. */
void rf_throttle_configure(struct rf_throttle *throttle, uint64_t bandwidth, bool yields);

/* Adjusts throttle->rate; call it once a second.
 * @param latencies of the operations of clients that ended in that second, in microseconds
 * @param bytes of rows that counted against the rate in that second. */
void rf_throttle_update(struct rf_throttle *throttle, const struct rf_histogram *latencies,
                        uint64_t bytes);

#endif
