/* The second half of planning a point-in-time recovery: what became of each table, and which archived objects it gets. Thread: the main one. Blocks: yes. */
#ifndef RF_CLI_BACKUP_LOG_CONTENTS_H
#define RF_CLI_BACKUP_LOG_CONTENTS_H

#include "cli/backup/plan.h"

/* Makes the replays of a plan that has its backup, time and last batch. A restore of all tables loses those that no longer existed at that time. */
bool rf_recovery_find_contents(struct rf_worker *worker, struct rf_restore_plan *plan);

#endif
