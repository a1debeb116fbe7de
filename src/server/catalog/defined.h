/* Tables in the map of the cluster (ring/map_tables.h); each node applies their definitions when it gets a new map. One that was given to
 * `table apply` goes before a table file of the same name. One that came from a file counts where a node has no such file, or one that
 * would place or read the rows in another way. */
#ifndef RF_SERVER_CATALOG_DEFINED_H
#define RF_SERVER_CATALOG_DEFINED_H

#include "server/host/server.h"

struct rf_control_host;

/* ---- At the start, before there are threads. */
/* Reads the definitions with which the last run has ended into server->defined. A file that cannot be read is the same
 * as none: the map has them, too. Blocks. */
void rf_defined_load(struct rf_server *server);
/* Does the table of a file place and read rows as the definition does, which came from a file, too? Blocks: loads plugins.
 * @param fixed the file's lines (config/fixed.h) */
bool rf_defined_agrees(struct rf_server *server, const struct rf_map_table *definition,
                       struct rf_slice fixed);
/* Adds the tables of server->defined for which no file counts. Blocks: loads plugins. */
void rf_defined_add(struct rf_server *server);
/* Lets the stores delete what they still have of dropped tables. RF_OK, RF_NO_MEMORY. */
RF_CHECKED struct rf_result rf_defined_drop(struct rf_server *server);

/* ---- While the server runs. Thread: control's. */
/* Applies the definitions of the control machine's map: to be called before each new view is built. Blocks: loads
 * plugins, writes a file. False: there was no memory for all of them. */
bool rf_defined_follow(struct rf_control_host *host);
/* Sets the tables of which views are made, and the files that this node offers to the map. */
void rf_defined_list(struct rf_control_host *host);
/* Can the table get this definition? RF_OK; RF_INVALID_VALUE, RF_CONFLICT or RF_NO_MEMORY with a sentence.
 * @param table the name, a NUL, and the definition  @param n_owners nodes with data
 * @param ret_command RF_TOPOLOGY_DEFINE, or RESHAPE when rows have to move for it; the caller drops the reference to its table
 * Blocks: loads plugins. */
enum rf_rc rf_defined_check(struct rf_server *server, struct rf_blob *table, uint32_t n_owners,
                            struct rf_map_command *ret_command, char ret_why[320]);

/* ---- Thread: any. */
/* A table in use, by its name; valid in this turn of the thread's loop. NULL: there is none. */
struct rf_server_table *rf_defined_find(const struct rf_server *server, const char *name);
/* The same by its id. */
struct rf_server_table *rf_defined_by_id(const struct rf_server *server, uint64_t id);
/* Number of the tables in use. */
uint32_t rf_defined_count(const struct rf_server *server);

#endif
