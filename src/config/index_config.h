/* The map `indexes` of a table definition. */
#ifndef RF_CONFIG_INDEX_CONFIG_H
#define RF_CONFIG_INDEX_CONFIG_H

#include "config/table_config.h"

/* The plugin of an index that names none. */
#define RF_DEFAULT_INDEX_PLUGIN "index-json"

/* Fills index_list from config->indexes, and reports every mistake. It rewrites the short forms in the document's tree to the long form,
 * {options: {fields: ...}}, because a plugin gets its options as a map. */
void rf_indexes_config_take(struct rf_table_config *config, struct rf_document *document,
                            struct rf_problems *problems);

/* Writes a warning to ret_notice if an index lacks `scope: group` although the cluster is large. Returns whether it has.
 * @param n_owners the number of nodes that own data */
bool rf_indexes_config_warn(const struct rf_table_config *config, uint32_t n_owners,
                            char ret_notice[320]);

/* Returns the index with this name, or NULL. */
const struct rf_index_config *rf_index_config_find(const struct rf_table_config *config,
                                                   const char                   *name);

#endif
