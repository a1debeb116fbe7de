/* What the files of an upgrade share. */
#ifndef RF_UPGRADE_UPGRADE_PRIVATE_H
#define RF_UPGRADE_UPGRADE_PRIVATE_H

#include "storage/file/identity.h"
#include "storage/file/manifest.h"
#include "storage/wal/wal.h"
#include "upgrade/upgrade.h"

#define RF_UPGRADE_PATH 4400u
#define RF_UPGRADE_STAGE                                                                           \
    "upgrade.staged" /* in the data directory: the new files, until they are in place */
#define RF_UPGRADE_STATE_KEY "cluster"
#define RF_UPGRADE_TABLE_HEALED                                                                    \
    3u /* keys that were repaired after damage; the number now means marks */

/* What a directory of 6b3692d has. */
struct rf_old_dir {
    const struct rf_upgrade *upgrade;
    struct rf_fs             fs; /* cannot write */
    struct rf_identity       identity;
    struct rf_manifest      *manifests;              /* by partition */
    bool                     lost[RF_WAL_PARTS_MAX]; /* any row of the partition may be missing */
    struct rf_buf            tables; /* u64 each: users' tables that have rows or a configuration */
    struct rf_buf            state;  /* the newest value of the row `cluster` */
    uint64_t                 state_hlc;
    uint64_t token_seed; /* as it follows from the cluster's id and the configured secret */
    bool seed_fits, seed_differs; /* some file or row was made with that seed; with another one */
    struct rf_wal   *log;         /* gets the converted rows; NULL: they are only read */
    struct rf_result result;      /* the first failure of a callback */
    char             path[RF_UPGRADE_PATH]; /* of the file that was used last, for messages */
};

/* ---- read.c */
/* Reads manifests, the node's own tables and the log. Set `upgrade`, `identity` and `log` before. As rf_fs, RF_NO_MEMORY. */
RF_CHECKED struct rf_result rf_old_dir_read(struct rf_old_dir *old);
/* Forgets what was read. */
void rf_old_dir_clear(struct rf_old_dir *old);

/* ---- stage.c */
/* Writes all new files below RF_UPGRADE_STAGE, durably. As rf_fs, RF_NO_MEMORY. */
RF_CHECKED struct rf_result rf_upgrade_stage(struct rf_old_dir *old);
/* Appends a record to the new log. As rf_fs, RF_NO_MEMORY. */
RF_CHECKED struct rf_result rf_upgrade_log(struct rf_wal *log, const struct rf_wal_record *record);

/* ---- state.c */
bool rf_upgrade_state_is_old(struct rf_slice state);
/* Appends the state of format 2 for one of format 1, and counts the owners. RF_OK, RF_CORRUPT, RF_NO_MEMORY. */
RF_CHECKED struct rf_result rf_upgrade_state(struct rf_slice state, struct rf_buf *ret_state,
                                             uint32_t *ret_owners);

#endif
