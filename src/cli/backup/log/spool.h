/* Collects the rows that `backup log` reads from all nodes, removes duplicates, and stores them as objects, separately for each table. */
#ifndef RF_CLI_BACKUP_LOG_SPOOL_H
#define RF_CLI_BACKUP_LOG_SPOOL_H

#include "cli/backup/pool.h"

struct rf_spool;

/* Returns NULL if memory runs out. */
struct rf_spool *rf_spool_new(uint64_t seed);
void             rf_spool_free(struct rf_spool *spool);

/* Adds the records of a page (format/log_page.h), except those of tables that the batch excludes. Thread: any, with the pool's lock.
 * @param unread_since_ms the earliest time at which they may have been logged */
bool rf_spool_add(struct rf_spool *spool, const json_t *batch, struct rf_slice records,
                  uint64_t unread_since_ms, struct rf_err *error);
/* Stores the objects that are full, if there are enough to keep all workers busy, and lists them in the batch. Thread: the main one. */
bool rf_spool_store(struct rf_worker *worker, struct rf_spool *spool, json_t *batch);
/* Stores all rows, and completes the batch's description. Thread: the main one. */
bool rf_spool_finish(struct rf_worker *worker, struct rf_spool *spool, json_t *batch,
                     uint64_t ended_ms);

#endif
