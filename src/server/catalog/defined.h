/* Tables in the map of the cluster (ring/map_tables.h); each node applies their definitions when it gets a new map. One that was given to
 * `table apply` goes before a table file of the same name. One that came from a file counts where a node has no such file, or one that
 * would place or read the rows in another way. */
#ifndef RF_SERVER_CATALOG_DEFINED_H
#define RF_SERVER_CATALOG_DEFINED_H

#include "core/control/control.h"
#include "server/catalog/catalog.h"

/* ---- At the start, before there are threads. */
/* Reads the definitions with which the last run has ended into catalog->defined. A file that cannot be read is the same
 * as none: the map has them, too. Blocks. */
void rf_defined_load(struct rf_catalog *catalog);
/* Does the table of a file place and read rows as the definition does, which came from a file, too? Blocks: loads plugins.
 * @param fixed the file's lines (config/fixed.h) */
bool rf_defined_agrees(struct rf_catalog *catalog, const struct rf_map_table *definition,
                       struct rf_slice fixed);
/* Adds the tables of catalog->defined for which no file counts. Blocks: loads plugins. */
void rf_defined_add(struct rf_catalog *catalog);

/* ---- While the server runs. Thread: control's. */
/* Called when a slot has got another definition. Both are borrowed. `before` NULL: the table is new; `after` NULL: it was dropped. */
typedef void rf_table_replaced_fn(void *user, struct rf_server_table *before,
                                  const struct rf_server_table *after);

struct rf_followed {
    bool changed;  /* a definition differed from the last map's */
    bool complete; /* false: memory ran out; a later call does the rest */
};

/* Applies the table definitions of a map. Blocks: loads plugins, writes a file. */
struct rf_followed rf_defined_follow(struct rf_catalog *catalog, const struct rf_map *map,
                                     rf_table_replaced_fn *replaced, void *user);
/* Makes the slot's definitions anew, with the versions of plugins that count now. False without memory: nothing has changed. Blocks:
 * loads plugins. */
bool rf_defined_renew(struct rf_catalog *catalog, struct rf_table_slot *slot,
                      rf_table_replaced_fn *replaced, void *user);
/* The text from which the table was made; borrowed. */
struct rf_slice rf_defined_text(const struct rf_server_table *table);
/* Makes a table. One that this node cannot use gets a `problem`. NULL without memory or `def`. Blocks: loads plugins.
 * @param name "": that in the definition */
struct rf_server_table *rf_defined_make(struct rf_catalog *catalog, const char *name,
                                        uint32_t incarnation, uint64_t places,
                                        struct rf_table_def *def);
/* The first of the problems becomes the table's, unless that has one. */
void rf_defined_note_problem(struct rf_server_table *table, const struct rf_problems *problems);

#endif
