/* Backs up one slice: reads its rows from the cluster, unit by unit, and stores those that the last backup lacks. */
#ifndef RF_CLI_BACKUP_SLICE_H
#define RF_CLI_BACKUP_SLICE_H

#include "cli/backup/pool.h"

#define RF_SLICE_STEPS (1u << 16) /* what a slice adds to pool->done */

/* How far a slice is. */
struct rf_backup_slice {
    struct rf_ref index; /* its units from `next` on are those of an earlier backup */
    uint64_t      next;  /* token */
    uint64_t      age;   /* how many backups it builds on */
    bool          done;
    bool          is_degraded; /* some of its rows are from too few replicas */
};

struct rf_backup_task {
    json_t                 *inventory;
    json_t                 *table; /* of an inventory */
    uint32_t                partition;
    uint64_t                copies;  /* nodes that read each row, at most */
    uint64_t                base_ms; /* when the backup began that this one builds on; 0: unknown */
    const struct rf_id_set *objects; /* of the repository, when the run began */
    struct rf_backup_slice  state;
    /* Called now and then with a new state, and at the end. False: it has failed. */
    bool (*save)(struct rf_worker *worker, const struct rf_backup_task *task);
    void *user;
};

/* True also when the table was dropped; the state is not `done` then. */
bool rf_back_up_slice(struct rf_worker *worker, struct rf_backup_task *task);

#endif
