/* A data directory from snapshots, for a node that does not run.
 *
 * The directory is that of the node on which they were taken: its id, its cluster, its member table and
 * the tables of the snapshots, without a log. Unless the whole cluster is restored, acknowledged writes
 * are missing that the other members have: every partition cannot say until it is repaired (D10). Otherwise the node serves
 * the rows that it has at once, and cannot say of other keys until it has asked all members (RF_LOSS_RESTORED).
 *
 * Thread: one. Blocks: reads and writes every file. */
#ifndef RF_STORAGE_RESTORE_H
#define RF_STORAGE_RESTORE_H

#include "format/snapshot_manifest.h"
#include "storage/verify.h"

#define RF_RESTORE_WHY 512u

struct rf_restore_source {
    const char                 *dir;
    struct rf_buf               buf;
    struct rf_snapshot_manifest manifest; /* borrows the buffer */
};

/* What follows from the cluster's map, which the storage cannot read. The slices live until the restore ends. */
struct rf_restore_plan {
    struct rf_slice tables;      /* for the file `restored` (format/restored.h) */
    struct rf_slice definitions; /* the file of that name; empty: none */
    bool gathers; /* there are other members, whose snapshots may have rows of this node's ranges */
};

/* Is called when the snapshots are checked and nothing is written yet. A failure, with its reason, ends the restore. */
typedef struct rf_result rf_restore_planner(void *argument, const struct rf_restore_source *sources,
                                            uint32_t n, struct rf_restore_plan *ret_plan,
                                            char ret_why[RF_RESTORE_WHY]);

struct rf_restore {
    struct rf_fs        fs;
    const char *const  *snapshots;     /* directories, of one node; each of another table */
    uint32_t            n;             /* at least 1 */
    const char         *dir;           /* empty, or not there (its parent is) */
    bool                whole_cluster; /* all members are restored: what is missing is nowhere */
    rf_verify_each      each;          /* is called for each damage, with `argument` */
    rf_restore_planner *plan; /* is called with `argument`; NULL: the node has no cluster */
    void               *argument;
};

struct rf_restored {
    uint64_t node, cluster, generation;
    uint64_t files, bytes, rows;  /* of the tables of users */
    char     why[RF_RESTORE_WHY]; /* a sentence after a failure; "" : none but the result's */
};

/* Checks every byte of the snapshots, then copies them. Until the last step no server starts with the
 * directory; after a failure it is to be deleted.
 * RF_OK; RF_NOT_FOUND (no snapshot); RF_CORRUPT (damage in one); RF_WRONG_VERSION; RF_INVALID_VALUE (they
 * do not belong together); RF_CONFLICT (the directory is not empty); or as rf_fs. */
RF_CHECKED struct rf_result rf_restore_run(const struct rf_restore *restore,
                                           struct rf_restored      *ret_restored);
/* Appends the value of a row of the node's own table, as the snapshot has it; nothing if it has none. As rf_fs, RF_CORRUPT, RF_NO_MEMORY. */
RF_CHECKED struct rf_result rf_restore_own_row(struct rf_fs                    fs,
                                               const struct rf_restore_source *source,
                                               const char *key, struct rf_buf *ret_value);

#endif
