/* Asks a table's compaction plugin what to merge. */
#ifndef RF_PLUGINS_CALL_COMPACTION_H
#define RF_PLUGINS_CALL_COMPACTION_H

#include "plugins/call/guard.h"

/* What `in` of a call points to. The adapter of ABI 1.0 reads what today's ABI does not show. */
struct rf_compaction_call {
    struct rf_compaction_in in;
    const uint64_t         *tombstones; /* of each run; NULL: none */
};

/* Asks for the next merge, and checks the plan: runs that exist, each once, none busy, together no larger than the
 * free space.
 * @param call of its `in`: runs, n_runs, now_ms and free_bytes; the other fields are filled in.
 * @param ret_plan its inputs are valid until the next call into a plugin on this thread.
 * False: there is no plan, because the plugin is off, has failed, or broke a rule. */
RF_CHECKED bool rf_compaction_pick(struct rf_plugin_use *use, struct rf_compaction_call *call,
                                   struct rf_compaction_out *ret_plan);

#endif
