/* Asks a table's compaction plugin what to merge. */
#ifndef RF_PLUGINS_CALL_COMPACTION_H
#define RF_PLUGINS_CALL_COMPACTION_H

#include "plugins/call/guard.h"

/* Asks for the next merge, and checks the plan: runs that exist, each once, none busy, together no larger than the
 * free space.
 * @param in runs, n_runs, now_ms and free_bytes; the other fields are filled in.
 * @param ret_plan its inputs are valid until the next call into a plugin on this thread.
 * False: there is no plan, because the plugin is off, has failed, or broke a rule. */
RF_CHECKED bool rf_compaction_pick(struct rf_plugin_use *use, struct rf_compaction_in *in,
                                   struct rf_compaction_out *ret_plan);

#endif
