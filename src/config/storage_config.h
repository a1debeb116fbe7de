/* The section `storage` of a table's definition. */
#ifndef RF_CONFIG_STORAGE_CONFIG_H
#define RF_CONFIG_STORAGE_CONFIG_H

#include "config/table_config.h"

#define RF_BUILT_IN_ENGINE "storage-lsm" /* no plugin: memtables are flushed to table files */
#define RF_ENGINE_TABLES_MAX 64u         /* tables that have another engine */
#define RF_STORAGE_NOT_ALLOWED                                                                     \
    "it is not storage-lsm, storage-lmdb or storage-memory. Another engine needs "                 \
    "plugins.allow_io: true in the node's file, since it can do all that the server can"

bool rf_storage_is_built_in(const struct rf_table_config *config);
/* The table's engine; the built-in one also for a table whose definition cannot be read. */
const char *rf_storage_name(const struct rf_table_config *config);
bool        rf_storage_is_shipped(const char *plugin);
/* The shipped engines need no setting; others need plugins.allow_io. */
bool rf_storage_is_allowed(const struct rf_node_config *node, const char *plugin);
/* Adds a problem if the built-in engine has options. */
void rf_storage_config_check(const struct rf_table_config *config,
                             const struct rf_document *document, struct rf_problems *problems);
/* May the node have this file among its tables? False: a problem was added. @param n_before earlier files with an engine */
bool rf_storage_config_allowed(const struct rf_node_config *node, const struct rf_table_file *file,
                               uint32_t n_before, struct rf_problems *problems);

#endif
