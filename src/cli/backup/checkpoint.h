/* The checkpoint of one share of an unfinished backup. It has the state of each slice, and so also tells `prune` which objects of
 * earlier backups the backup builds on. */
#ifndef RF_CLI_BACKUP_CHECKPOINT_H
#define RF_CLI_BACKUP_CHECKPOINT_H

#include "cli/backup/manifest.h"
#include "cli/backup/slice.h"

/* Continues the checkpoint of --name and --share, or makes one that builds on the cluster's last backup, finished or not. Saves it.
 * The caller releases it. NULL: it fails. */
json_t *rf_checkpoint_begin(struct rf_worker *worker, json_t *inventory);
bool    rf_checkpoint_save(struct rf_worker *worker, json_t *checkpoint);

/* @param table of an inventory or a catalog */
struct rf_backup_slice rf_checkpoint_get(const json_t *checkpoint, json_t *table, size_t partition);
/* False: no memory. */
bool rf_checkpoint_set(json_t *checkpoint, json_t *table, size_t partition,
                       const struct rf_backup_slice *state);

/* Looks at the other shares. If all have ended, takes over their slices, and sets *ret_last. */
bool rf_checkpoint_gather(struct rf_worker *worker, json_t *checkpoint, bool *ret_last);
/* Deletes the checkpoints of all shares. Those of other backups stay: they may be running, and a prune must spare their objects. */
bool rf_checkpoint_remove(struct rf_worker *worker, json_t *checkpoint);

#endif
