/* What `backup verify` and `backup prune` do with the log archive. Thread: the main one. Blocks: yes. */
#ifndef RF_CLI_BACKUP_LOG_UPKEEP_H
#define RF_CLI_BACKUP_LOG_UPKEEP_H

#include "cli/backup/pool.h"

/* Reads every byte of the archive. Returns false if it was interrupted, or if the bucket is unavailable.
 * @param problems gets a message for each missing or corrupt batch or object */
bool rf_log_verify(struct rf_worker *worker, json_t *problems, size_t *ret_n_batches);

struct rf_log_pruned {
    uint64_t n_batches, n_objects, bytes;
};

/* Deletes the batches that no retained backup needs, and the objects of runs that have failed.
 * @param backups the manifests and checkpoints that stay, oldest first. A manifest also has the list "table_names", and the object "left_out" with a member
 * for each other table
 * @param held has a member for each backup that an unfinished restore is reading */
bool rf_log_prune(struct rf_worker *worker, const json_t *backups, const json_t *held,
                  struct rf_log_pruned *ret_pruned);

#endif
