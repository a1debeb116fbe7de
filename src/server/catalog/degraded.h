/* Counts the degraded tables, which this node cannot serve fully. Thread: any. Blocks: no. */
#ifndef RF_SERVER_CATALOG_DEGRADED_H
#define RF_SERVER_CATALOG_DEGRADED_H

#include "server/catalog/catalog.h"

/* Counts the tables with a plugin that is missing, disabled, or different from that of the other nodes.
 * @param ret_merging set if a disabled plugin is a conflict plugin that merges concurrent values */
uint32_t rf_catalog_count_degraded(const struct rf_catalog *catalog, bool *ret_merging);
/* Returns true if this node cannot coordinate requests for the table, because it lacks a plugin that the table depends on, or has disabled it.
 * @param view may be NULL */
bool rf_catalog_is_unusable(const struct rf_server_table *table, const struct rf_view *view);

#endif
