/* Plans the part of a restore that --until adds: which backup and which batches of the log archive recover the tables to that time.
 * Thread: the main one. Blocks: yes. */
#ifndef RF_CLI_BACKUP_LOG_RECOVERY_H
#define RF_CLI_BACKUP_LOG_RECOVERY_H

#include "cli/backup/plan.h"

/* Sets the plan's manifest, catalog and `recovery`. If the time is not recoverable, the error says why, and lists the intervals that are.
 * @param interrupted the progress of an unfinished restore of the same tables, which is continued if it has the same time */
bool rf_recovery_choose(struct rf_worker *worker, struct rf_restore_plan *plan,
                        const struct rf_restoring *interrupted);

#endif
