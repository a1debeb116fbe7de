/* Table files: loaded, checked, joined with their plugins. */
#ifndef RF_SERVER_CATALOG_TABLES_H
#define RF_SERVER_CATALOG_TABLES_H

#include "server/catalog/catalog.h"

/* Fills catalog->tables (sorted by name) with the tables that the cluster had when the last run ended (defined.h), and
 * with every *.yaml of config.tables_dir. Wrong files are problems. A table whose plugin is missing or refused is kept with its
 * `problem` and degraded: the other tables work. RF_OK, RF_CONFIG_INVALID, RF_NO_MEMORY. Blocks. */
RF_CHECKED struct rf_result rf_tables_load(struct rf_catalog  *catalog,
                                           struct rf_problems *problems);
/* After catalog->fixed was compared with the data directory's: checks the placement plugins of files against the fingerprints that the
 * tables were made with, and removes the lines of files that do not count. */
void rf_tables_settle_files(struct rf_catalog *catalog);
/* Makes a table of a checked file. @param ret_table from rf_server_table_new
 * @param places of the map, by which the kept version of its placement plugin is found; 0: the table is new */
void rf_tables_fill(struct rf_catalog *catalog, struct rf_server_table *ret_table,
                    const struct rf_table_file *file, uint32_t incarnation, uint64_t places,
                    struct rf_problems *problems);
/* Compares how this node's plugin places the table with how it was placed when it was made. One that differs gives the table a
 * `problem`: its rows would be looked for on other nodes. @param places then; 0: not known */
void rf_tables_set_places(struct rf_server_table *table, uint64_t places);
/* Adds the hooks of a checked file to the catalog's; rf_hooks_start_added starts them. Blocks: reads the plugins' files. */
void rf_tables_add_hooks(struct rf_catalog *catalog, const struct rf_server_table *table,
                         const struct rf_table_file *file, struct rf_problems *problems);
/* Does the plugin come with the server? */
bool rf_tables_is_shipped(const char *plugin);
/* May this run load the policy? RF_OK, or RF_PLUGIN_REFUSED with a sentence. */
RF_CHECKED struct rf_result rf_tables_may_load(const char *plugin, char ret_why[512]);
/* Logs that this node's file of the table does not count, and why. */
void rf_tables_log_ignored(const struct rf_map_table *definition);

/* Reads the table files again and calls `changed` for each difference, for example with "table carts: replication.n"; `live` is false
 * when the change needs a restart. Wrong files are added to the problems. Blocks.
 * @param ret_tuned gets a struct rf_table_policy for each file that counts, with the settings that rf_store_tune takes */
void rf_tables_reload(struct rf_catalog *catalog, const struct rf_node_config        *config,
                      void (*changed)(const char *what, bool live, void *user), void *user,
                      struct rf_buf *ret_tuned, struct rf_problems *problems);

/* Replicas must not forget a Paxos decision while a request still takes part in it. So limits.idempotency_window counts as at least
 * two request timeouts, and a table's tombstone_grace, half of which bounds the window, as at least four. */
uint64_t rf_idempotency_window_ms(const struct rf_node_config *config);

#endif
