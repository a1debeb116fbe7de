/* A table file as the cluster's map gets it, so that nodes without the file have the table, too. */
#ifndef RF_SERVER_CATALOG_TABLE_OFFER_H
#define RF_SERVER_CATALOG_TABLE_OFFER_H

#include "config/table_config.h"
#include "ring/map_tables.h"

/* Returns name, text and file_ms; the caller drops the text, which is NULL without memory. Blocks: asks for the file's time. */
struct rf_map_table rf_table_offer(const struct rf_table_file *file);

#endif
