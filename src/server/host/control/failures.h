/* Decides from the outcomes of recent requests whether a node raises an alarm. It knows no causes, so it also notices the outages that no other
 * alarm predicts. Pure functions. Thread: any. */
#ifndef RF_SERVER_HOST_CONTROL_FAILURES_H
#define RF_SERVER_HOST_CONTROL_FAILURES_H

#include "server/host/shard/outcomes.h"

#define RF_FAILURES_WINDOW_S 10u

/* A sliding window of outcomes. Initialize it to zero. */
struct rf_failures {
    struct rf_outcomes counters[RF_FAILURES_WINDOW_S + 1]; /* once a second, the oldest first */
};

struct rf_failures_alarm {
    /* The most frequent of the most severe errors in the window; RF_OK if there is no alarm. */
    enum rf_rc code;
    bool       is_outage; /* more than 1% of the requests have failed, and not just in one burst */
};

/* Advances the window. Call it once a second. @param counters the node's totals since its start */
struct rf_failures_alarm rf_failures_tick(struct rf_failures       *failures,
                                          const struct rf_outcomes *counters);

#endif
