#include "server/host/control/failures.h"

#include <string.h>

/* Errors in this many different seconds of the window are persistent, and not a burst such as a node's crash causes. */
#define PERSISTENT_S 3u

/* Returns whether there were errors of this kind in more than 1% of the requests.
 * @param ret_is_persistent whether they occurred in PERSISTENT_S different seconds */
static bool are_frequent(const struct rf_failures *failures, enum rf_outcome kind,
                         bool *ret_is_persistent)
{
    const struct rf_outcomes *at = failures->counters;
    uint64_t                  n_errors = 0;
    uint32_t                  n_seconds = 0;
    for (uint32_t s = 0; s < RF_FAILURES_WINDOW_S; s++) {
        uint64_t before = n_errors;
        for (enum rf_rc rc = RF_OK; rc < RF_RC_COUNT; rc++) {
            n_errors += rf_outcome_of(rc) == kind ? at[s + 1].by_code[rc] - at[s].by_code[rc] : 0;
        }
        n_seconds += n_errors != before;
    }
    *ret_is_persistent = n_seconds >= PERSISTENT_S;
    return n_errors * 100 > at[RF_FAILURES_WINDOW_S].total - at[0].total;
}

static enum rf_rc find_most_frequent(const struct rf_failures *failures, enum rf_outcome kind)
{
    enum rf_rc found = RF_OK;
    uint64_t   most = 0;
    for (enum rf_rc rc = RF_OK; rc < RF_RC_COUNT; rc++) {
        uint64_t n = failures->counters[RF_FAILURES_WINDOW_S].by_code[rc] -
                     failures->counters[0].by_code[rc];
        if (n > most && rf_outcome_of(rc) == kind) {
            found = rc;
            most = n;
        }
    }
    return found;
}

struct rf_failures_alarm rf_failures_tick(struct rf_failures       *failures,
                                          const struct rf_outcomes *counters)
{
    memmove(failures->counters, failures->counters + 1, RF_FAILURES_WINDOW_S * sizeof(*counters));
    failures->counters[RF_FAILURES_WINDOW_S] = *counters;
    for (enum rf_outcome kind = RF_OUTCOME_FAILED; kind != RF_OUTCOME_SERVED; kind--) {
        bool is_persistent = false;
        bool is_frequent = are_frequent(failures, kind, &is_persistent);
        if (is_frequent || is_persistent) {
            return (struct rf_failures_alarm){.code = find_most_frequent(failures, kind),
                                              .is_outage = kind == RF_OUTCOME_FAILED &&
                                                           is_frequent && is_persistent};
        }
    }
    return (struct rf_failures_alarm){.code = RF_OK};
}
