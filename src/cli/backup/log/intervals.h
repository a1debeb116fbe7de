/* The recoverable intervals of a repository's backups. Thread: the main one. Blocks: yes. */
#ifndef RF_CLI_BACKUP_LOG_INTERVALS_H
#define RF_CLI_BACKUP_LOG_INTERVALS_H

#include "cli/backup/log/coverage.h"
#include "cli/backup/pool.h"

/* Returns the newest batch that continues the backup. Returns NULL if there is none, and then lowers the limit to 0. */
const struct rf_batch_name *rf_intervals_last_batch(const struct rf_archive *archive,
                                                    const json_t *manifest, struct rf_limit *limit);
/* Returns false if memory runs out. */
typedef bool rf_limit_fn(void *user, const json_t *table, const struct rf_limit *limit);
/* Calls `take` with the latest time to which a batch can recover each table of a backup.
 * @param tables from the backup's catalog
 * @param name the batch; NULL: the newest one that continues the backup */
bool rf_intervals_each_limit(struct rf_worker *worker, struct rf_archive *archive,
                             const json_t *manifest, const json_t *tables,
                             const struct rf_batch_name *name, enum rf_rules rules,
                             rf_limit_fn *take, void *user);
/* Finds the lowest of those limits, for a restore. */
bool rf_intervals_limit(struct rf_worker *worker, struct rf_archive *archive,
                        const json_t *manifest, const json_t *tables,
                        const struct rf_batch_name *batch, struct rf_limit *ret_limit);
/* Returns the backup's intervals for `backup ls`: an element for each group of tables with the same one. Returns NULL on failure. */
json_t *rf_intervals_of_backup(struct rf_worker *worker, struct rf_archive *archive,
                               const json_t *manifest, const json_t *catalog);
void    rf_intervals_print(const json_t *intervals);
/* Appends "FROM to UNTIL", in whole seconds unless the interval is shorter than one. */
void rf_interval_write(uint64_t from_ms, uint64_t until_ms, struct rf_buf *text);

#endif
