/* Reads a node's logs from a position that a client has brought, so the node keeps nothing about its readers. Unlike a hook's stream
 * (stream.h) it begins in the middle of a segment, and gives the records in no order. Thread: any. Blocks: yes. */
#ifndef RF_STORAGE_WAL_CHANGE_READER_H
#define RF_STORAGE_WAL_CHANGE_READER_H

#include "storage/wal/change_log.h"

/* All zeros: the oldest records that there are. */
struct rf_change_position {
    uint64_t run_id;    /* of the run that gave it out */
    bool     seeks_end; /* no record is given until each log has been read to its end */
    struct rf_change_place {
        uint64_t segment, offset; /* of the next group; that segment may not exist */
        uint64_t next_seq;        /* 0: not known */
    } logs[RF_LOGS_MAX];
};

struct rf_change_read {
    struct rf_change_position position;  /* the read moves it */
    uint64_t                  max_bytes; /* of log; about 1 MiB more may be read */
    /* False: it has enough. The records that were read with this one follow. */
    bool (*each)(void *argument, const struct rf_wal_record *record);
    void *argument;
    bool  at_end; /* all was read that had been written before the call */
    bool  gap;    /* records behind the given position are lost */
};

/* As rf_fs, RF_NO_MEMORY; then the position is of no use. */
RF_CHECKED struct rf_result rf_change_log_read(struct rf_change_log  *log,
                                               struct rf_change_read *read);

void rf_change_position_encode(const struct rf_change_position *position, struct rf_buf *bytes);
/* False: the bytes are no position. */
RF_CHECKED bool rf_change_position_decode(struct rf_slice            bytes,
                                          struct rf_change_position *ret_position);
/* Moves the position back in each log in which it lies behind `end`. Returns whether it has moved. Blocks: no. */
bool rf_change_position_clip(struct rf_change_position       *position,
                             const struct rf_change_position *end);

#endif
