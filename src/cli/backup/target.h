/* A table that a restore fills. It is made with `restoring` in its definition (config/restoring.h), which keeps clients out and holds
 * the progress of all shares. It opens when that is complete. */
#ifndef RF_CLI_BACKUP_TARGET_H
#define RF_CLI_BACKUP_TARGET_H

#include "cli/backup/pool.h"
#include "cli/backup/definition.h"

enum rf_target_state {
    RF_TARGET_ABSENT,
    RF_TARGET_OURS,     /* being restored from this backup */
    RF_TARGET_STRANGER, /* being restored from another one */
    RF_TARGET_OPEN,
};

struct rf_target {
    json_t              *table; /* of the catalog */
    char                 name[64];
    struct rf_definition definition;
    int64_t              copies;
    bool                 keeps_regions;
    struct rf_addresses  origins;   /* for its `restored_from` */
    struct rf_restoring  restoring; /* during a run, `done` is under the pool's lock */
    bool                 unsaved;   /* the cluster does not know all of `done` */
    /* As rf_target_look has found it: */
    enum rf_target_state state;
    uint64_t             incarnation;
    int64_t              present_copies;
    bool                 present_has_regions, present_has_origins;
    uint64_t             present_text; /* a hash of its definition */
    struct rf_restoring  present;
};

/* Asks the cluster for the table of that name. */
bool rf_target_look(struct rf_worker *worker, struct rf_target *target);
/* Has the table, which is RF_TARGET_OURS, the definition that this run would give it? */
bool rf_target_continues(const struct rf_target *target);
/* Would the cluster take the definition? Changes nothing. @param takes_origins all nodes know `restored_from` */
bool rf_target_check(struct rf_worker *worker, const struct rf_target *target, bool takes_origins);
/* Sets *ret_empty if the open table of that name has no item, or if another share has just replaced it; the state then says so. */
bool rf_target_is_empty(struct rf_worker *worker, struct rf_target *target, bool *ret_empty);
/* Makes the table, or goes on with the one that an earlier run or another share has made.
 * Drops any other one that rf_target_look has found. */
bool rf_target_begin(struct rf_worker *worker, struct rf_target *target);
/* Joins the progress of this run with that in the cluster, in both places. */
bool rf_target_save(struct rf_worker *worker, struct rf_target *target);
bool rf_target_open(struct rf_worker *worker, struct rf_target *target);

#endif
