/* The storage engines of the catalog's tables. Thread: control's, or before there are threads; unless stated otherwise. */
#ifndef RF_SERVER_CATALOG_ENGINES_H
#define RF_SERVER_CATALOG_ENGINES_H

#include "server/catalog/catalog.h"

/* Gives the table the engine that its definition names. If this node cannot load the plugin, the engine says why, and the table
 * still works. Wrong options are a problem. */
void rf_engines_fill(struct rf_catalog *catalog, struct rf_server_table *table,
                     const struct rf_table_file *file, struct rf_problems *problems);
/* For rf_db_load_former; the context is the catalog. */
struct rf_engine *rf_engines_load_former(void *context, uint64_t table,
                                         const struct rf_engine *described);
/* The table gets another definition. Its rows may still lie in the former engine, which `plugin enable` must then reach. */
void rf_engines_note_replaced(struct rf_catalog *catalog, struct rf_table_slot *slot,
                              const struct rf_server_table *before,
                              const struct rf_server_table *after);
/* Why `table apply` refuses the engine of a definition; false: it does not. @param before the table in use, or NULL */
bool rf_engines_refuse(const struct rf_catalog *catalog, const struct rf_server_table *before,
                       const struct rf_server_table *table, char ret_why[320]);
void rf_engines_fini(struct rf_catalog *catalog);

#endif
