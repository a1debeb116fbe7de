/* `replication.regions` and `replication.quorum` of a table's definition. Thread: any. Blocks: no. */
#ifndef RF_CONFIG_REGIONS_CONFIG_H
#define RF_CONFIG_REGIONS_CONFIG_H

#include "config/table_config.h"

#define RF_REGIONS_COPIES_MAX 9 /* of a table, in all regions together */

/* The words of `quorum`, in any case, cannot name a region. */
bool rf_is_quorum_word(const char *name);

/* Fills config->regions and the names. With regions, n is the number of all copies, and the quorums are those of the home, of all
 * copies, or in a `local` table of the smallest region. */
void rf_regions_config_take(struct rf_table_config *config, const struct rf_document *document,
                            struct rf_problems *problems);

/* `local`, `global`, or the name of the home. The table must have regions. */
const char *rf_regions_config_quorum(const struct rf_table_config *config);

#endif
