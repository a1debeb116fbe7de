/* Chooses which backup of a repository a command uses. */
#ifndef RF_CLI_BACKUP_CHOICE_H
#define RF_CLI_BACKUP_CHOICE_H

#include "cli/backup/manifest.h"

/* Returns the manifest named by --name, or else the newest one that matches --at and --table. The caller releases it. Returns NULL if there is
 * none, or if the choice is ambiguous.
 * @param inventory the inventory of the cluster to restore into, whose own backups are preferred; NULL if no cluster is involved
 * @param until_ms not 0: the backup must have ended by this time, which unlike --at is exact */
json_t *rf_backup_choose(struct rf_repository *repository, const struct rf_backup_options *options,
                         const json_t *inventory, uint64_t until_ms, struct rf_err *error);

#endif
