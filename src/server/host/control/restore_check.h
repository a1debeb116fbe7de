/* Could a restore fill a new table beside the members that are down? The command asks before it drops anything.
 * Thread: control's. Blocks: loads plugins, and places the table. */
#ifndef RF_SERVER_HOST_CONTROL_RESTORE_CHECK_H
#define RF_SERVER_HOST_CONTROL_RESTORE_CHECK_H

#include "server/catalog/table_def.h"

struct rf_control_host;

/* True, with a sentence: some keys would have no majority of live replicas, or the map cannot record the absent ones. */
bool rf_restore_lacks_nodes(struct rf_control_host *host, struct rf_table_def *def,
                            char ret_why[320]);

#endif
