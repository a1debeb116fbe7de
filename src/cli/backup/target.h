/* The target table of a restore. It is created with `restoring` in its definition (config/restoring.h), which keeps clients out and records the progress
 * of all processes of the restore (--share). The table is opened to clients when the restore is complete. */
#ifndef RF_CLI_BACKUP_TARGET_H
#define RF_CLI_BACKUP_TARGET_H

#include "cli/backup/pool.h"
#include "cli/backup/definition.h"
#include "cli/backup/log/replay.h"

enum rf_target_state {
    RF_TARGET_ABSENT,
    RF_TARGET_OURS,     /* being restored from this backup */
    RF_TARGET_STRANGER, /* being restored from another backup */
    RF_TARGET_OPEN,
};

struct rf_target {
    json_t               *table; /* the table's entry in the backup's catalog */
    char                  name[64];
    struct rf_definition  definition;
    int64_t               copies;
    bool                  keeps_regions;
    struct rf_addresses   origins;   /* the value for its `restored_from` */
    struct rf_log_replay *replay;    /* the rows from the log archive; NULL without --until */
    struct rf_restoring   restoring; /* while workers run, the pool's lock protects its `done` */
    bool                  unsaved;   /* some progress in `done` is not saved in the cluster yet */
    /* The following members are what rf_target_look last found in the cluster. */
    enum rf_target_state state;
    uint64_t             incarnation;
    int64_t              present_copies;
    bool                 present_has_regions, present_has_origins;
    uint64_t             present_text; /* a hash of the existing table's definition */
    struct rf_restoring  present;
};

/* Looks the target table up in the cluster, and updates the target's state. */
bool rf_target_look(struct rf_worker *worker, struct rf_target *target);
/* True if the existing table, which is being restored from this backup, has the definition that this command would give it. */
bool rf_target_continues(const struct rf_target *target);
/* Asks whether the cluster would accept the definition, without changing anything.
 * @param takes_origins all nodes support `restored_from` */
bool rf_target_check(struct rf_worker *worker, const struct rf_target *target, bool takes_origins);
/* Checks whether the existing table, which is open to clients, has no items. It also counts as empty if another process of the same restore
 * (--share) has just dropped or replaced it. In that case target->state is updated. */
bool rf_target_is_empty(struct rf_worker *worker, struct rf_target *target, bool *ret_empty);
/* Creates the table, or continues with the one that an interrupted or parallel (--share) process of this restore created. Drops any other table of that
 * name that rf_target_look found. */
bool rf_target_begin(struct rf_worker *worker, struct rf_target *target);
/* Merges this process's restore progress with the progress stored in the cluster, and updates both. */
bool rf_target_save(struct rf_worker *worker, struct rf_target *target);
bool rf_target_open(struct rf_worker *worker, struct rf_target *target);

#endif
