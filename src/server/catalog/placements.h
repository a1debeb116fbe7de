/* A table's rows can be found only with the version of the plugin that has placed them, and operators overwrite its file. So the data
 * directory keeps a copy for each table, which goes before the file in plugins.dir.
 *
 * `places` of the map names that version. An odd number is its rf_ring_fingerprint, which a rebuilt plugin has, too. An even one stands
 * for the bytes of its file, and is used when the fingerprint does not tell it from the version before. A file for ABI 1.0
 * cannot be loaded any more, so its port may name that number in its version.
 * Thread: control's, or before there are threads. Blocks: on the disk. */
#ifndef RF_SERVER_CATALOG_PLACEMENTS_H
#define RF_SERVER_CATALOG_PLACEMENTS_H

#include "ring/map_tables.h"
#include "server/catalog/catalog.h"

#define RF_PLACEMENTS_DIR "placements" /* in node.data_dir */

/* Has this node the placement plugin that the table needs? */
bool rf_placements_has_right_one(const struct rf_server_table *table);
/* The end of a message that refuses a plugin: how a port can replace the file that `places` names. Empty for a fingerprint. */
struct rf_tie_advice {
    char text[160];
};
struct rf_tie_advice rf_placements_tie_advice(uint64_t places);
/* Loads the table's copy. False: it has none, or one that is refused, which is logged. */
bool rf_placements_load(struct rf_catalog *catalog, const struct rf_server_table *table,
                        const struct rf_plugin **ret_plugin);
/* Makes this version the table's copy, durably. False with a sentence. */
RF_CHECKED bool rf_placements_keep(const struct rf_catalog      *catalog,
                                   const struct rf_server_table *table,
                                   const struct rf_plugin *plugin, char ret_why[512]);
/* Writes the copies that are missing, and logs failures. Shipped plugins need none, because no release changes their answers. */
void rf_placements_keep_all(struct rf_catalog *catalog);
void rf_placements_remove_unused(const struct rf_catalog *catalog);

#endif
