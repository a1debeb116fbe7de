/* Tables that this node cannot serve in full. Thread: any. Blocks: no. */
#ifndef RF_SERVER_CATALOG_DEGRADED_H
#define RF_SERVER_CATALOG_DEGRADED_H

#include "server/catalog/catalog.h"

/* Counts the tables with a plugin that is missing, differs from that of the other nodes, or is switched off.
 * @param ret_merging a plugin that merges values is among those that are switched off */
uint32_t rf_catalog_count_degraded(const struct rf_catalog *catalog, bool *ret_merging);

#endif
