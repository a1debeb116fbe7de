/* The rules that plugins must keep, as tests of random cases. */
#ifndef RF_CLI_PLUGIN_CHECK_PROPERTIES_H
#define RF_CLI_PLUGIN_CHECK_PROPERTIES_H

#include "base/histogram.h"
#include "cli/plugin_check/case.h"
#include "plugins/load/loader.h"

/* The plugin that is checked, and what was measured. */
struct rf_checked {
    const struct rf_plugin_notes *notes;
    struct rf_plugin_use         *use;
    struct rf_plugin_use         *against; /* an older build of an index plugin; may be NULL */
    struct rf_histogram           call_ns;
    uint64_t                      began_ns, began_processor_ns; /* of the running call */
    uint64_t                      n_calls;                      /* of the running case */
    uint64_t                      slow_calls;   /* a bit for the number of each, modulo 64 */
    char                          figures[512]; /* more that an author may want to know */
};

struct rf_property {
    const char *rule;
    uint32_t    cases;
    bool (*holds)(struct rf_checked *checked, struct rf_case *one);
};

/* The rules for the plugin. NULL: there is not enough memory. */
const struct rf_property *rf_check_conflict(const struct rf_checked *checked, uint32_t *ret_n);
const struct rf_property *rf_check_index(const struct rf_checked *checked, uint32_t *ret_n);
const struct rf_property *rf_check_compaction(uint32_t *ret_n);
const struct rf_property *rf_check_placement(uint32_t *ret_n);

/* The time for `call_ns`. */
uint64_t rf_check_now_ns(void);
/* The CPU time of this thread. */
uint64_t rf_check_cpu_ns(void);
/* Around a call that would delay requests. The guard only samples calls, and misses some that take little more than RF_SLOW_MS. */
void rf_check_call_begin(struct rf_checked *checked);
void rf_check_call_end(struct rf_checked *checked);
/* The plugin has failed or broken a rule: returns false, with the guard's reason. */
bool rf_check_failed(struct rf_checked *checked, struct rf_case *one, const char *operation);

#endif
