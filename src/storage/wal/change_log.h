/* The change log: segments of the write-ahead log that storage no longer needs, kept as hard links in DATA/changes for clients that
 * follow a table (docs/changes.md). Unlike a hook's follower (follower.h) it knows no readers, and so it gives up its oldest links when
 * it is full. The directory is described in src/format/doc/wal.md. Thread: any. Blocks: yes, unless stated otherwise. */
#ifndef RF_STORAGE_WAL_CHANGE_LOG_H
#define RF_STORAGE_WAL_CHANGE_LOG_H

#include "storage/wal/follower.h"

struct rf_change_log;

struct rf_change_log_config {
    struct rf_fs fs;
    const char  *data_dir; /* borrowed */
    uint64_t     max_bytes;
    uint64_t     secret, first_segment; /* of struct rf_log_run */
    uint64_t     run_id;                /* random */
    uint64_t (*wall_ms)(void);
};

/* To be called before the run deletes a segment. NULL: no memory. A disk without space only makes earlier positions unknown. */
struct rf_change_log *rf_change_log_open(const struct rf_change_log_config *config);
void                  rf_change_log_close(struct rf_change_log *log);
/* Deletes what a run with a change log has left. */
void rf_change_log_remove(struct rf_fs fs, const char *data_dir);

/* The segments in DATA/wal are lost: all earlier positions get a gap. To be called before the log is opened. */
void rf_change_log_forget_runs(struct rf_fs fs, const char *data_dir);

/* Items are gone that no record has deleted: all earlier positions get a gap, also that of the oldest record. */
void rf_change_log_end_history(struct rf_change_log *log);

/* Links a segment that is about to be deleted. If that fails, or it is damaged, its readers get a gap: the log must go on.
 * @param name of the file in DATA/wal */
void rf_change_log_keep(struct rf_change_log *log, const char *name, bool is_damaged);
/* Gives up the oldest link. False: there is none. */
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
#define RF_CHANGE_LOG_ENDED                                                                        \
    1u /* counts as a known run when the oldest record is not the node's first */
uint64_t rf_change_log_run_id(struct rf_change_log *log);
/* Was every segment since that run linked, or noted as lost? */
bool rf_change_log_knows_run(struct rf_change_log *log, uint64_t run_id);
/* For each log the newest segment that is lost; 0: none is. */
void rf_change_log_lost(struct rf_change_log *log, uint64_t ret_segments[RF_LOGS_MAX]);
/* Appends a struct rf_segment_id for each segment of both directories, from the given ones on, in the order of logs and numbers. */
RF_CHECKED struct rf_result rf_change_log_list(struct rf_change_log *log,
                                               const uint64_t        from[RF_LOGS_MAX],
                                               struct rf_buf        *ids);
/* As rf_wal_tail_open. */
struct rf_wal_tail;
RF_CHECKED struct rf_result rf_change_log_open_segment(struct rf_change_log *log,
                                                       struct rf_segment_id  id,
                                                       struct rf_wal_tail   *ret_tail);

#endif
