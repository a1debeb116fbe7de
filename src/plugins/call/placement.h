/* Asks a table's placement plugin which nodes hold the copies. */
#ifndef RF_PLUGINS_CALL_PLACEMENT_H
#define RF_PLUGINS_CALL_PLACEMENT_H

#include "plugins/call/guard.h"

/* Fills the table of replicas of a whole ring, and checks it: nodes that exist, different ones for each position.
 * @param in all fields but size, node_size, options, scratch and arena, which are filled in.
 * @param ret_replicas in->copies nodes for each position.
 * RF_OK, RF_NO_MEMORY, RF_PLUGIN_REFUSED: the plugin is off, has failed, or broke a rule. */
RF_CHECKED struct rf_result rf_placement_place(struct rf_plugin_use   *use,
                                               struct rf_placement_in *in, uint16_t *ret_replicas);

#endif
