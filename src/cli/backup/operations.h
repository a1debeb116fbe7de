/* The bodies of the `backup` commands. rf_pool_command calls each one after opening the repository. */
#ifndef RF_CLI_BACKUP_OPERATIONS_H
#define RF_CLI_BACKUP_OPERATIONS_H

#include "cli/backup/pool.h"

bool rf_backup_create(struct rf_worker *worker);
bool rf_backup_log(struct rf_worker *worker);
bool rf_backup_list(struct rf_worker *worker);
bool rf_backup_verify(struct rf_worker *worker);
bool rf_backup_restore(struct rf_worker *worker);
bool rf_backup_prune(struct rf_worker *worker);

#endif
