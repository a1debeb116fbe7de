/* The archived rows that a point-in-time recovery sends to one table, in addition to those of the backup. Blocks: yes. */
#ifndef RF_CLI_BACKUP_LOG_REPLAY_H
#define RF_CLI_BACKUP_LOG_REPLAY_H

#include "cli/backup/names.h"
#include "cli/backup/pool.h"

/* A zero-initialised struct replays nothing. */
struct rf_log_replay {
    uint64_t floor_ms, until_ms; /* the versions that are replayed */
    bool     takes_backdated;    /* also rows with a client timestamp below the floor */

    struct rf_refs objects;
    uint64_t       bytes;
    uint64_t       life_ms; /* the longest time from a value's version to its expiry */
    bool           has_sets;
    /* With `has_sets`: the hashes of the keys in the backup, once rf_log_replay_prepare has run. */
    struct rf_id_set keys;
};

/* Returns the time from a value's version to its expiry: 0 for a tombstone, and INT64_MAX if it never expires. */
uint64_t rf_log_life_ms(const struct rf_row *row);
/* Adds those objects of a batch that may have rows to replay. Returns false if memory runs out.
 * @param objects the table's list in the batch's "rows" */
bool rf_log_replay_add(struct rf_log_replay *replay, const json_t *objects);
/* Reads the backup's keys if the table has siblings or counters. Thread: the main one.
 * @param table from the backup's catalog */
bool rf_log_replay_prepare(struct rf_worker *worker, struct rf_log_replay *replay,
                           const json_t *table);
/* Calls `take` for each row of an object that is to be replayed. Thread: any. */
bool rf_log_replay_read(struct rf_worker *worker, const struct rf_log_replay *replay, size_t object,
                        rf_unit_row_fn *take, void *user);
/* Checks that the objects of these replays exist, and with `every_byte` that they are intact. Thread: the main one. */
bool rf_log_replay_check(struct rf_worker *worker, const struct rf_log_replay *replays, size_t n,
                         bool every_byte);
/* Checks that no replayed value lives longer than `max_ms`. Thread: the main one. */
bool rf_log_replay_check_lives(struct rf_worker *worker, const struct rf_log_replay *replay,
                               uint64_t max_ms);
/* Reads one object, and checks that it consists of rows. Thread: any. */
bool rf_log_replay_verify(struct rf_worker *worker, const struct rf_log_replay *replay,
                          size_t object);
void rf_log_replay_fini(struct rf_log_replay *replay);

#endif
