/* Restores the roles and tokens of a backup. Some may have been revoked since, so a restore gives nobody access: the backup's own cluster
 * keeps what it has, and another cluster gets them as inactive ones. */
#ifndef RF_CLI_BACKUP_RIGHTS_H
#define RF_CLI_BACKUP_RIGHTS_H

#include "cli/backup/pool.h"

/* What a restore tells the operator to run. */
#define RF_ACTIVATE_COMMANDS "  ringfort token activate NAME...\n  ringfort token activate --all\n"

/* Adds lists of names to the report: "roles" and "tokens" with the saved ones that the cluster has already, and "inactive_roles" and
 * "inactive_tokens" with those that it has just got. @param is_own the backup is of this cluster */
bool rf_rights_restore(struct rf_worker *worker, const json_t *catalog, bool is_own,
                       json_t *report);

#endif
