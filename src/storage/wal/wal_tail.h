/* Reads one segment of a log from its front to its end while the log may still write it, also from another process.
 * Unlike recovery (wal_read.c) it stops at the first group that is not whole: whoever reads the next segment then finds
 * that sequence numbers are missing. Thread: one at a time. Blocks: yes. */
#ifndef RF_STORAGE_WAL_WAL_TAIL_H
#define RF_STORAGE_WAL_WAL_TAIL_H

#include "storage/wal/wal.h"

struct rf_wal_tail {
    struct rf_fs   fs;
    struct rf_file file;
    uint64_t       secret, segment;
    uint64_t       offset; /* all groups before it were read */
};

/* Opens a segment. As rf_fs; RF_NOT_FOUND: it was deleted. To be closed with rf_wal_tail_close. */
RF_CHECKED struct rf_result rf_wal_tail_open(struct rf_fs fs, const char *path, uint64_t secret,
                                             uint64_t segment, struct rf_wal_tail *ret_tail);
void                        rf_wal_tail_close(struct rf_wal_tail *tail);

/* Reads the next whole groups, about 1 MiB of them, and calls `each` for their records with a sequence number of at least
 * `from_seq`. Syncs the segment before: no record is given that a power cut can take back.
 * @param buf holds what the records borrow, until the next call; the caller's.
 * RF_OK: all was read that is there by now. RF_MORE: a part of it. RF_NOT_FOUND: there is no whole group, yet. As
 * rf_fs, RF_NO_MEMORY: nothing was given. */
RF_CHECKED struct rf_result rf_wal_tail_read(struct rf_wal_tail *tail, uint64_t from_seq,
                                             struct rf_buf *buf, rf_wal_each each, void *argument);

#endif
