/* The tables that a new backup has, by --table and --exclude. */
#ifndef RF_CLI_BACKUP_SELECTION_H
#define RF_CLI_BACKUP_SELECTION_H

#include "cli/backup/manifest.h"

/* @param table has a "name" */
bool rf_selection_has(const struct rf_backup_options *options, json_t *table);
/* Fails for a --table that the cluster lacks, and warns of such an --exclude. */
bool rf_selection_check(const struct rf_backup_options *options, const json_t *inventory,
                        struct rf_err *error);
/* The catalog's "left_out": the tables of the inventory that are not among `saved`. NULL: no memory. */
json_t *rf_selection_left_out(const json_t *inventory, const json_t *saved);

#endif
