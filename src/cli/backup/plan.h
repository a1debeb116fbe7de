/* The plan of a restore. Planning checks everything that can be checked in advance, and changes nothing in the cluster. */
#ifndef RF_CLI_BACKUP_PLAN_H
#define RF_CLI_BACKUP_PLAN_H

#include "cli/backup/log/archive.h"
#include "cli/backup/target.h"

/* What --until adds to a plan. It is all zeros without that option. */
struct rf_recovery {
    uint64_t                    until_ms;
    struct rf_archive           archive;
    const struct rf_batch_name *last;  /* the last batch that is replayed */
    bool                  is_degraded; /* it does not reach the time, which --degraded allows */
    struct rf_log_replay *replays;     /* one for each of the plan's tables */
};

struct rf_restore_plan {
    json_t            *inventory, *manifest, *catalog;
    json_t            *tables; /* those of the catalog that are restored */
    struct rf_recovery recovery;
    struct rf_target  *targets;
    size_t             n_targets;
    bool               whole; /* a full restore: all tables, with roles and tokens */
    /* An earlier run of the restore has filled all tables, and may have opened some to clients. Only opening the rest remains. */
    bool opening;
};

/* Builds the plan. Unless plan->opening is set, a successful plan allows the restore to drop an existing target table that is in use
 * (RF_TARGET_OPEN), or is being restored from another backup (RF_TARGET_STRANGER). The caller must free the plan even after a failure.
 * Thread: the main one. */
bool rf_restore_plan(struct rf_worker *worker, struct rf_restore_plan *ret_plan);
/* Returns a new list with the tables of a catalog that --table selects. */
json_t *rf_restore_tables(const struct rf_backup_options *options, const json_t *catalog);
/* Makes this the plan's backup, and loads its catalog. It takes over the reference to the manifest, and fails without a message if that is NULL. */
bool rf_restore_plan_use(struct rf_worker *worker, struct rf_restore_plan *plan, json_t *manifest);
/* Writes a hash that identifies the set of target tables, as they were last seen in the cluster. */
void rf_restore_plan_name_tables(const struct rf_restore_plan *plan, char ret_name[17]);
void rf_restore_plan_fini(struct rf_restore_plan *plan);

#endif
