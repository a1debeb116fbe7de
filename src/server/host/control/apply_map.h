/* Applies a new map, or changed table files, to the catalog, and sends the shards what has changed for them.
 * Thread: control's, unless noted. */
#ifndef RF_SERVER_HOST_CONTROL_APPLY_MAP_H
#define RF_SERVER_HOST_CONTROL_APPLY_MAP_H

#include "server/host/server.h"

/* Makes the tables unusable whose placement plugin contradicts the token ranges on disk (catalog/placements.h). Call it once, before
 * there are threads. RF_OK or RF_NO_MEMORY. */
RF_CHECKED struct rf_result rf_verify_placements(struct rf_control_host *host);
/* Applies the table definitions of the control machine's map. Call it before each new view is built. Blocks: loads plugins, writes a
 * file. False: there was no memory for all of them. */
bool rf_apply_tables(struct rf_control_host *host);
/* Lets the tables use a version of a plugin that has passed its trial. A new view must follow. As rf_plugin_trial_take. */
struct rf_plugin_trial;
enum rf_rc rf_apply_plugin(struct rf_control_host *host, struct rf_plugin_trial *trial);
/* Sets the tables that views are built from, and the table files that this node offers to the map. */
void rf_list_tables(struct rf_control_host *host);

/* Gives all shards the roles and tokens of the control machine's map, if they are new. Without memory, the next call tries again. */
void rf_apply_rights(struct rf_control_host *host);
/* Gives the shard other rights; *auth becomes the former ones. Clients that wait for a change get an answer if somebody has lost rights.
 * Thread: the shard's. */
void rf_rights_swap(struct rf_shard_host *host, struct rf_auth **auth);

/* Sends all stores the settings that can change while the node runs. @param tuned from rf_tables_reload */
void rf_apply_tuning(struct rf_thread *control, const struct rf_node_config *config,
                     const struct rf_buf *tuned, struct rf_problems *problems);

#endif
