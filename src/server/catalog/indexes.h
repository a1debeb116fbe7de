/* Loads the plugins of a table's secondary indexes, and builds its struct rf_index_set. Thread: control, or any before the threads start. Blocks: reads
 * plugin files. */
#ifndef RF_SERVER_CATALOG_INDEXES_H
#define RF_SERVER_CATALOG_INDEXES_H

#include "server/catalog/catalog.h"

/* Sets `indexes` in the view and the policy of a table that rf_tables_fill has filled. The set has the order of config.index_list. An index that this
 * node cannot load gets no plugin, and `lacks` says why; the table can still be served.
 * @param problems receives mistakes of the definition, such as invalid options. A missing plugin is not one. */
void rf_indexes_fill(struct rf_catalog *catalog, struct rf_server_table *table,
                     const struct rf_table_file *file, struct rf_problems *problems);

/* Returns the signature of an index (struct rf_table_index), which is never 0.
 * @param use an instance of `plugin` */
uint64_t rf_indexes_signature(const struct rf_plugin *plugin, const struct rf_plugin_use *use,
                              bool by_group);

/* Returns the plugin of the table's index number i. Returns NULL if there is no such index, or if this node lacks its plugin. Thread: any. */
static inline struct rf_plugin_use *rf_indexes_plugin(const struct rf_server_table *table,
                                                      uint32_t                      i)
{
    const struct rf_index_set *set = table->policy.indexes;
    return set != NULL && i < set->n ? set->list[i].plugin : NULL;
}

#endif
