/* Asks a table's placement plugin which nodes hold the copies. */
#ifndef RF_PLUGINS_CALL_PLACEMENT_H
#define RF_PLUGINS_CALL_PLACEMENT_H

#include "plugins/call/guard.h"

/* What `in` of a call points to. The adapter of ABI 1.0 reads what today's ABI does not show. */
struct rf_placement_call {
    struct rf_placement_in in;
    const char *const     *racks; /* their names, by their numbers */
};

/* Fills the table of replicas of a whole ring, and checks it: nodes that exist, different ones for each position.
 * @param call of its `in`: all fields but size, node_size, options and scratch, which are filled in.
 * @param ret_replicas in->copies nodes for each position.
 * RF_OK, RF_NO_MEMORY, RF_PLUGIN_REFUSED: the plugin is off, has failed, or broke a rule. */
RF_CHECKED struct rf_result rf_placement_place(struct rf_plugin_use     *use,
                                               struct rf_placement_call *call,
                                               uint16_t                 *ret_replicas);

#endif
