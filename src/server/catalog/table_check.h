/* May a table get a definition? Thread: control's. Blocks: loads plugins. */
#ifndef RF_SERVER_CATALOG_TABLE_CHECK_H
#define RF_SERVER_CATALOG_TABLE_CHECK_H

#include "core/control/control.h"
#include "server/catalog/catalog.h"

/* RF_OK; RF_INVALID_VALUE, RF_CONFLICT or RF_NO_MEMORY with a sentence.
 * @param def of table->definition
 * @param n_owners nodes with data
 * @param ret_command RF_TOPOLOGY_DEFINE, or RESHAPE when rows have to move for it; with RF_OK, the caller owns a reference to its entry */
enum rf_rc rf_table_check(struct rf_catalog *catalog, const struct rf_map_entry *table,
                          struct rf_table_def *def, uint32_t n_owners,
                          struct rf_map_command *ret_command, char ret_why[320]);
/* Does the definition name other plugins or options than the table has? Only then can members differ about it. */
bool rf_table_changes_plugins(const struct rf_catalog *catalog, const struct rf_table_def *def);
/* Has this node all plugins of a definition that another member has checked, and may it run them? */
bool rf_table_can_serve(struct rf_catalog *catalog, struct rf_table_def *def, char ret_why[320]);

#endif
