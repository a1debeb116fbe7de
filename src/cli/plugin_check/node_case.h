/* Replays a call that a node has saved after it failed (plugins/call/saved_calls.h). Thread: one. */
#ifndef RF_CLI_PLUGIN_CHECK_NODE_CASE_H
#define RF_CLI_PLUGIN_CHECK_NODE_CASE_H

#include "cli/plugin_check/properties.h"

/* Returns whether the file starts like a saved call. */
bool rf_node_case_is(const char *path);
/* Loads the file for the rest of the process, and returns the rule that the call must succeed. Returns NULL after printing a message.
 * @param keeps_options the plugin keeps its present options, instead of getting those that it had on the node */
const struct rf_property *rf_node_case_load(const char *path, struct rf_checked *checked,
                                            bool keeps_options);

#endif
