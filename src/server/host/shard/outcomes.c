#include "server/host/shard/outcomes.h"

enum rf_outcome rf_outcome_of(enum rf_rc rc)
{
    static const enum rf_rc rejections[] = {
        RF_RATE_LIMITED,      RF_CHANGE_LOG_OFF, RF_LOG_TOO_SHORT,
        RF_TOO_MANY_SIBLINGS, RF_STAMP_AHEAD,    RF_STARTING,
        RF_DRAINING,          RF_NODE_LEFT,      RF_LIMIT};
    for (unsigned i = 0; i < sizeof(rejections) / sizeof(rejections[0]); i++) {
        if (rc == rejections[i]) {
            return RF_OUTCOME_REJECTED;
        }
    }
    /* These two have a 5xx status, but mean that the client does not speak the protocol. */
    bool is_invalid = rc == RF_NOT_IMPLEMENTED || rc == RF_HTTP_VERSION;
    return rf_rc_http(rc) >= 500 && !is_invalid ? RF_OUTCOME_FAILED : RF_OUTCOME_SERVED;
}

void rf_outcomes_add(struct rf_outcomes *outcomes, enum rf_rc rc)
{
    outcomes->total++;
    if (rc != RF_OK && rf_outcome_of(rc) != RF_OUTCOME_SERVED) {
        outcomes->by_code[rc]++;
    }
}

uint64_t rf_outcomes_unserved(const struct rf_outcomes *outcomes)
{
    uint64_t sum = 0;
    for (enum rf_rc rc = RF_OK; rc < RF_RC_COUNT; rc++) {
        sum += outcomes->by_code[rc];
    }
    return sum;
}
