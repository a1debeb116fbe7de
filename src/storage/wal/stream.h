/* The records of a node's logs, read from outside while the node runs: from the log's directory, and from the links that
 * storage leaves for a follower (follower.h). Each log is read in its order. Segments of earlier runs come before those of
 * this run, so the records of a key are in order also when its log has changed. Thread: one at a time. Blocks: yes. */
#ifndef RF_STORAGE_WAL_STREAM_H
#define RF_STORAGE_WAL_STREAM_H

#include "storage/wal/follower.h"

struct rf_log_stream_config {
    struct rf_fs      fs;
    const char       *wal_dir; /* "<data>/wal"; copied */
    const char       *own_dir; /* of the follower; copied */
    struct rf_log_run run;     /* rf_db_log_run */
};

/* For each log the sequence number of the next record, 0: the oldest that there is; and the segment with the one before it. After
 * damage, later segments may have the numbers of lost records again. */
struct rf_log_position {
    uint64_t next_seq[RF_LOGS_MAX];
    uint64_t segment[RF_LOGS_MAX];
};

struct rf_log_entry {
    const struct rf_wal_record *record; /* valid until the next read */
    uint32_t                    log;
    uint64_t                    seq;
    bool                        gap; /* records before this one may be missing */
};

struct rf_log_stream;

/* Makes a stream that continues at the position. NULL: no memory. */
struct rf_log_stream *rf_log_stream_new(const struct rf_log_stream_config *config,
                                        const struct rf_log_position      *position);
void                  rf_log_stream_free(struct rf_log_stream *stream);

/* Calls `each` for the next records of one log, about 1 MiB of them. Each of them is on the disk.
 * RF_OK: go on. RF_NOT_FOUND: each log was read as far as it had got; wait a little. RF_NO_MEMORY, RF_IO_ERROR and the like:
 * can be repeated. */
RF_CHECKED struct rf_result rf_log_stream_read(struct rf_log_stream *stream,
                                               void (*each)(void                      *argument,
                                                            const struct rf_log_entry *entry),
                                               void *argument);
/* Returns the position behind the last record that was read. */
void rf_log_stream_position(const struct rf_log_stream *stream,
                            struct rf_log_position     *ret_position);
/* Deletes the follower's links to segments that were read to their end. To be called when the position is durable. */
void rf_log_stream_forget(struct rf_log_stream *stream);
/* Bytes of the segments that were not read yet; up to 1 MiB more for each log that is being written. */
uint64_t rf_log_stream_backlog(struct rf_log_stream *stream);

#endif
