/* Brings back the roles and tokens of a backup. Those that the cluster has under the same names stay as they are. */
#ifndef RF_CLI_BACKUP_RIGHTS_H
#define RF_CLI_BACKUP_RIGHTS_H

#include "cli/backup/pool.h"

/* Adds the members "roles" and "tokens" to the report: lists of the restored ones. */
bool rf_rights_restore(struct rf_worker *worker, const json_t *catalog, json_t *report);

#endif
