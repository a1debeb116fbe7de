/* Recovery: puts what the logs hold into memtables, many partitions at once if the host has threads for
 * that (rf_db_config.run_all), and flushes while memory is above its bound.
 *
 * Records are gathered up to a bound and then given to the memtables partition by partition: what one
 * partition's work touches belongs to nothing else. Thread: the starting one. */
#ifndef RF_STORAGE_REPLAY_H
#define RF_STORAGE_REPLAY_H

#include "format/manifest_record.h"
#include "format/wal_record.h"

struct rf_db;
struct rf_replay;

/* NULL without memory. */
struct rf_replay *rf_replay_new(struct rf_db *db);
void              rf_replay_free(struct rf_replay *replay);
/* Takes a record, unless it was flushed; in the order of the log. It borrows its bytes until the next `run`. When many have been
 * gathered they are put in at once. RF_OK, RF_NO_MEMORY. Blocks: may. */
RF_CHECKED struct rf_result rf_replay_add(struct rf_replay           *replay,
                                          const struct rf_wal_record *record,
                                          struct rf_log_point         at);
/* Puts in what was gathered. RF_OK, RF_NO_MEMORY. Blocks: flushes. */
RF_CHECKED struct rf_result rf_replay_run(struct rf_replay *replay);

#endif
