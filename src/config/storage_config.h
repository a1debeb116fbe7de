/* The section `storage` of a table's definition. */
#ifndef RF_CONFIG_STORAGE_CONFIG_H
#define RF_CONFIG_STORAGE_CONFIG_H

#include "config/table_config.h"

#define RF_BUILT_IN_ENGINE "storage-lsm" /* no plugin: memtables are flushed to table files */
#define RF_ENGINE_TABLES_MAX 64u         /* tables that have another engine */
#define RF_STORAGE_NOT_ALLOWED                                                                      \
    "an engine runs inside the server, and can do all that the server can; allow it in the node's " \
    "file with plugins.allow_io: true"

bool rf_storage_is_built_in(const struct rf_table_config *config);
/* The shipped engines need no setting; others need plugins.allow_io. */
bool rf_storage_is_allowed(const struct rf_node_config *node, const char *plugin);
/* Adds a problem if the built-in engine has options. */
void rf_storage_config_check(const struct rf_table_config *config,
                             const struct rf_document *document, struct rf_problems *problems);
/* May the node have this file among its tables? False: a problem was added. @param n_before earlier files with an engine */
bool rf_storage_config_allowed(const struct rf_node_config *node, const struct rf_table_file *file,
                               uint32_t n_before, struct rf_problems *problems);

#endif
