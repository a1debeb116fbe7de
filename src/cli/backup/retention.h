/* Which finished backups a prune keeps. */
#ifndef RF_CLI_BACKUP_RETENTION_H
#define RF_CLI_BACKUP_RETENTION_H

#include "cli/backup/pool.h"

/* Adds a member to `kept` for each backup that stays: its name, and the reason if the options do not explain it, or else "". It may add
 * names that no backup has. @param manifests the oldest first */
bool rf_retention_choose(struct rf_worker *worker, const json_t *manifests, json_t *kept);
/* Adds the backup that a restore is reading. False: no memory. */
bool rf_retention_hold(json_t *kept, const char *backup);

#endif
