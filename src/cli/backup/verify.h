/* Reads the tables of backups as a restore would, without a cluster. */
#ifndef RF_CLI_BACKUP_VERIFY_H
#define RF_CLI_BACKUP_VERIFY_H

#include "cli/backup/pool.h"

/* Fails with the first object that is missing or damaged. @param tables of a catalog. Thread: the main one. */
bool rf_verify_tables(struct rf_worker *worker, json_t *tables);

#endif
