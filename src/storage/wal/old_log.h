/* Segments that earlier runs have left. Recovery reads them; they are deleted when all of their rows are in
 * files. Until then no segment of this run may be deleted, since segments go in the order of runs. */
#ifndef RF_STORAGE_WAL_OLD_LOG_H
#define RF_STORAGE_WAL_OLD_LOG_H

#include <stdatomic.h>

#include "storage/wal/wal.h"

struct rf_old_segment {
    char name[RF_WAL_NAME_SIZE];
    bool damaged; /* is renamed instead of deleted: it may be all that is left of some writes */
};

struct rf_old_log {
    struct rf_old_segment *list; /* in the order of their numbers, which is the order of runs */
    uint32_t               n, cap;
    _Atomic uint64_t       bytes; /* of all; 0 when they are deleted */
    _Atomic bool           gone;  /* they are deleted, durably */
    _Atomic uint32_t       pins;  /* memtables that hold rows of them */
};

void rf_old_log_fini(struct rf_old_log *log);
/* Notes a segment that was read. RF_OK, RF_NO_MEMORY. Thread: the starting one. */
RF_CHECKED struct rf_result rf_old_log_add(struct rf_old_log *log, const char *name, bool damaged);
/* The last segment of the shard that was noted ends too early: it is damaged. */
void rf_old_log_mark_last(struct rf_old_log *log, uint32_t shard);

/* A memtable takes its first row of an old segment. Thread: any. */
void rf_old_log_pin(struct rf_old_log *log);
/* A memtable with rows of old segments is in a file now. True: it was the last one, and the segments can be deleted.
 * Thread: any. */
bool rf_old_log_unpin(struct rf_old_log *log);
/* All segments are deleted, durably. Thread: any. */
void rf_old_log_forget(struct rf_old_log *log);

#endif
