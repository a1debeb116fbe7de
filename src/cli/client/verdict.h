/* What the answer to one try means. Thread: any. Blocks: no. */
#ifndef RF_CLI_CLIENT_VERDICT_H
#define RF_CLI_CLIENT_VERDICT_H

#include "cli/client/node_client.h"

/* A later one in this list tells the user more. */
enum rf_try_ending {
    RF_TRY_NOT_SENT,
    RF_TRY_NO_ANSWER,
    RF_TRY_PROXY_FAILED,
    RF_TRY_NODE_IS_OUT, /* it says nothing about the cluster */
    RF_TRY_NODE_FAILED,
    RF_TRY_REFUSED, /* no further try helps, but one that is open may still succeed */
    RF_TRY_DECIDED, /* it holds for all tries */
};

struct rf_try_verdict {
    enum rf_try_ending ending;
    uint32_t           patience_s;  /* with this kind of failure */
    bool               is_in_doubt; /* a node may have performed it */
    bool               is_harmless; /* certainly none has */
    bool               is_astray;   /* the URL leads to something other than a node */
};

/* Sets `error` for an answer that is no success. A success that is not a node's gets the status 0.
 * @param address where the answer came from @param patience_s that of the policy */
struct rf_try_verdict rf_try_judge(const struct rf_node_request *request, const char *address,
                                   uint32_t patience_s, struct rf_http_result *result,
                                   struct rf_err *error);

enum rf_try_region { RF_TRY_NEAR, RF_TRY_FAR, RF_TRY_REGION_UNKNOWN };

/* Does a node serve a table from the same copies as the one at `home_url`? @param ring its answer to /api/v1/ring?table= */
enum rf_try_region rf_try_judge_region(const struct rf_http_result *ring, const char *home_url);

#endif
