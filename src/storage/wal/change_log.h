/* The change log, from which the change feed is served (docs/changes.md). It consists of write-ahead log segments that storage no longer
 * needs, kept as hard links in DATA/changes. Unlike a hook's follower (follower.h) it does not track its readers, so it deletes its oldest
 * links when it is full. src/format/doc/wal.md describes the directory. A *run* is the life of one server process.
 * Thread: any. Blocks: yes, unless stated otherwise. */
#ifndef RF_STORAGE_WAL_CHANGE_LOG_H
#define RF_STORAGE_WAL_CHANGE_LOG_H

#include "storage/wal/follower.h"

struct rf_change_log;

struct rf_change_log_config {
    struct rf_fs fs;
    const char  *data_dir; /* borrowed */
    uint64_t     max_bytes;
    /* The seed of the write-ahead log's checksums, and the number of this server process's first segment (see rf_log_run). */
    uint64_t secret, first_segment;
    uint64_t run_id; /* a random id of this server process */
    uint64_t (*wall_ms)(void);
};

/* Opens the change log. Call it before this process deletes any WAL segment. Returns NULL if out of memory. A full disk is not an error, but invalidates
 * the readers' positions from before the restart. */
struct rf_change_log *rf_change_log_open(const struct rf_change_log_config *config);
void                  rf_change_log_close(struct rf_change_log *log);
/* Deletes the change log that an earlier server process has left. */
void rf_change_log_remove(struct rf_fs fs, const char *data_dir);

/* Extends the history to the run that is starting, so that positions stay valid if this process ends before rf_change_log_open, for example during a
 * long recovery. Call it before the number of the run is used up. Does nothing if there is no change log. */
void rf_change_log_begin_run(struct rf_fs fs, const char *data_dir, uint64_t secret, uint64_t run);

/* Invalidates all earlier positions, so that their readers get a gap. Call it when the data directory has lost records, before rf_change_log_open. */
void rf_change_log_forget_runs(struct rf_fs fs, const char *data_dir);

/* Marks the history as incomplete, so that readers at any earlier position get a gap, even those that start from the oldest record. Call it when items
 * have disappeared without a delete record. */
void rf_change_log_end_history(struct rf_change_log *log);

/* Hard-links a segment that is about to be deleted. If that fails, or the segment is corrupt, its readers get a gap, because the write-ahead
 * log must not wait.
 * @param name the file's name in DATA/wal */
void rf_change_log_keep(struct rf_change_log *log, const char *name, bool is_damaged);
/* Deletes the oldest hard link to a WAL segment. Returns false if there is none. */
bool rf_change_log_shrink(struct rf_change_log *log);

struct rf_change_log_stats {
    uint64_t bytes;
    uint64_t oldest_ms; /* when the oldest link was made; 0: there is none */
};
/* Blocks: no. */
struct rf_change_log_stats rf_change_log_stats(const struct rf_change_log *log);

/* ---- For change_reader.c -------------------------------------------------------------------- */

struct rf_segment_id {
    uint32_t log;
    uint64_t number;
};

const struct rf_change_log_config *rf_change_log_config(const struct rf_change_log *log);
/* A reserved value for the id of a server process (`run_id`), which marks an incomplete history. If rf_change_log_knows_run is true for it, the node has
 * changes that the log does not contain, so a reader that starts at the oldest record gets a gap. */
#define RF_CHANGE_LOG_ENDED 1u
uint64_t rf_change_log_run_id(struct rf_change_log *log);
/* Returns whether the change log is continuous since the server process with this id: every later segment was either linked or recorded as lost. Positions
 * from any other process are invalid. */
bool rf_change_log_knows_run(struct rf_change_log *log, uint64_t run_id);
/* Finds the newest lost segment of each write-ahead log, or 0 for a log that has lost none. Returns a time since which the change log is complete:
 * those segments, and the changes that RF_CHANGE_LOG_ENDED stands for, are all older. */
uint64_t rf_change_log_lost(struct rf_change_log *log, uint64_t ret_segments[RF_LOGS_MAX]);
/* Appends an rf_segment_id for each segment in DATA/wal and DATA/changes, starting at the numbers in `from`, sorted by log and number. */
RF_CHECKED struct rf_result rf_change_log_list(struct rf_change_log *log,
                                               const uint64_t        from[RF_LOGS_MAX],
                                               struct rf_buf        *ids);
/* Opens a segment for reading, like rf_wal_tail_open. */
struct rf_wal_tail;
RF_CHECKED struct rf_result rf_change_log_open_segment(struct rf_change_log *log,
                                                       struct rf_segment_id  id,
                                                       struct rf_wal_tail   *ret_tail);

#endif
