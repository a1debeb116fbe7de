/* Reads a node's write-ahead logs for the change feed, from a position that the client supplies, so the node keeps no state per reader.
 * Unlike a hook's stream (stream.h), it can start in the middle of a segment, and returns the records in no particular order.
 * Thread: any. Blocks: yes. */
#ifndef RF_STORAGE_WAL_CHANGE_READER_H
#define RF_STORAGE_WAL_CHANGE_READER_H

#include "storage/wal/change_log.h"

/* A reader's position in each of the node's logs. All zeros stands for the oldest available records. */
struct rf_change_position {
    uint64_t run_id;    /* the server process that issued the position */
    bool     seeks_end; /* skip all records until the end of each log is reached */
    struct rf_change_place {
        /* The location of the next group of records; the segment may not exist. */
        uint64_t segment, offset;
        uint64_t next_seq; /* the next sequence number; 0 if unknown */
    } logs[RF_LOGS_MAX];
};

struct rf_change_read {
    struct rf_change_position position; /* the read advances it */
    /* How much of the log to read; it may be exceeded by about 1 MiB. */
    uint64_t max_bytes;
    /* Called for each record. It returns false to end the read, but is then still called for the rest of the records that were already read
     * from disk. */
    bool (*each)(void *argument, const struct rf_wal_record *record);
    void *argument;
    bool  at_end; /* everything written before the call has been read */
    bool  gap;    /* records after the given position are lost */
    uint64_t
        complete_since_ms; /* with `gap`: no lost record was logged after this time; otherwise 0 */
};

/* Reads records from read->position on. Returns the result codes of rf_fs, or RF_NO_MEMORY. After a failure the position is invalid. */
RF_CHECKED struct rf_result rf_change_log_read(struct rf_change_log  *log,
                                               struct rf_change_read *read);

void rf_change_position_encode(const struct rf_change_position *position, struct rf_buf *bytes);
/* Returns false if the bytes are not a valid position. */
RF_CHECKED bool rf_change_position_decode(struct rf_slice            bytes,
                                          struct rf_change_position *ret_position);
/* Moves the position back to `end` in each log in which it is past `end`. Returns whether it has moved. Blocks: no. */
bool rf_change_position_clip(struct rf_change_position       *position,
                             const struct rf_change_position *end);

#endif
