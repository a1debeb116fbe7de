/* Which backup a command means. */
#ifndef RF_CLI_BACKUP_CHOICE_H
#define RF_CLI_BACKUP_CHOICE_H

#include "cli/backup/manifest.h"

/* The manifest of --name, or else the newest one that fits --at and --table. The caller releases it. NULL: there is none, or it is not
 * certain which. @param inventory of the cluster that is to get the rows, whose own backups come first; NULL: no cluster is concerned */
json_t *rf_backup_choose(struct rf_repository *repository, const struct rf_backup_options *options,
                         const json_t *inventory, struct rf_err *error);

#endif
