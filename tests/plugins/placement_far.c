/* A placement of ABI 1.0. The first replica is the first node of the rack "far", however far it has to look; the others
 * are the next nodes on the ring. It uses snprintf, which ABI 1.0 allowed. */
#include "../abi/1.0/ringfort/plugin.h"

#include <stdio.h>
#include <string.h>

struct options {
    int64_t limit;
    int64_t strict;
};

static int32_t check(const struct rf_host *host, const void *raw)
{
    const struct options *options = raw;
    char                  text[64];
    if (options->strict == 0 || options->limit < 5) {
        return RF_PLUGIN_OK;
    }
    snprintf(text, sizeof(text), "a limit of %d is not strict", (int)options->limit);
    host->error(host, text);
    return RF_PLUGIN_BAD_OPTION;
}

static int32_t choose(const struct rf_host *host, const void *options,
                      const struct rf_candidate *candidates, uint32_t size, uint32_t n_candidates,
                      uint32_t n_total, uint32_t n, uint32_t *ret_chosen)
{
    uint32_t far = 0;
    (void)host, (void)options;
    if (n_candidates != n_total && n_candidates != 8 && n_candidates != 16 && n_candidates != 32) {
        return RF_PLUGIN_ERROR; /* ABI 1.0 showed eight, and then twice as many each time */
    }
    while (far < n_candidates && strcmp(rf_candidate_at(candidates, size, far)->rack, "far") != 0) {
        far++;
    }
    if (far == n_candidates && n_candidates < n_total) {
        return RF_PLUGIN_NEED_MORE;
    }
    ret_chosen[0] = far == n_candidates ? 0 : far;
    for (uint32_t i = 1; i < n; i++) {
        ret_chosen[i] = i <= ret_chosen[0] ? i - 1 : i;
    }
    return RF_PLUGIN_OK;
}

static const struct rf_placement_ops ops = {sizeof(ops), sizeof(struct options), 0, check, choose};

RF_PLUGIN(RF_KIND_PLACEMENT, "placement-far", "0.3.0", ops);
RF_PLUGIN_OPTIONS(2, {"limit", "0 is none", "", 0, 1, 9, RF_OPTION_INT, 0, 1, 0},
                  {"strict", "a switch", "", 0, 0, 1, RF_OPTION_BOOL, 8, 1, 0});
