/* The outcomes of clients' requests for items. These counters are the only source of the failure counts in `ringfort health`, the console and the
 * metrics, so that the three agree with each other and with what clients see. Thread: any. Blocks: no. */
#ifndef RF_SERVER_HOST_SHARD_OUTCOMES_H
#define RF_SERVER_HOST_SHARD_OUTCOMES_H

#include "base/rc.h"

/* What a result code means to an operator, in order of severity. */
enum rf_outcome {
    RF_OUTCOME_SERVED, /* success, or an error in the request itself */
    /* A valid request was rejected because of a configured limit, or by a node that clients are expected to avoid. Any client can cause this in a
     * healthy cluster, so it does not change the verdict of `ringfort health`. */
    RF_OUTCOME_REJECTED,
    RF_OUTCOME_FAILED, /* the cluster could not serve a valid request */
};

/* Each operation of a batch counts as a request. */
struct rf_outcomes {
    uint64_t total;
    uint64_t by_code[RF_RC_COUNT]; /* 0 for the codes of RF_OUTCOME_SERVED */
};

/* Classifies a result code. A new code with a 5xx status is a failure unless it is listed as an exception. */
enum rf_outcome rf_outcome_of(enum rf_rc rc);
/* Counts one request that has ended with this code. */
void rf_outcomes_add(struct rf_outcomes *outcomes, enum rf_rc rc);
/* Returns the number of valid requests that were rejected or have failed. */
uint64_t rf_outcomes_unserved(const struct rf_outcomes *outcomes);

#endif
