/* Selects the tables of a new backup, according to --table and --exclude. */
#ifndef RF_CLI_BACKUP_SELECTION_H
#define RF_CLI_BACKUP_SELECTION_H

#include "cli/backup/manifest.h"

/* True if the backup includes the table.
 * @param table a JSON object with a "name" */
bool rf_selection_has(const struct rf_backup_options *options, json_t *table);
/* True if the inventory says that missing or disabled plugins keep this backup from reading the table. */
bool rf_selection_is_unreadable(const struct rf_backup_options *options, json_t *table);
/* Fails if --table names a table that the cluster lacks, and warns if --exclude does. */
bool rf_selection_check(const struct rf_backup_options *options, const json_t *inventory,
                        struct rf_err *error);
/* Returns the catalog's "left_out" list: the tables of the inventory that are not in `saved`. Returns NULL if memory runs out. */
json_t *rf_selection_left_out(const json_t *inventory, const json_t *saved);

#endif
