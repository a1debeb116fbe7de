/* Programs that follow the log of a node from outside, such as hooks (src/hooks). Before storage deletes a segment, each
 * follower gets a hard link to it in a directory of its own, and deletes the link when it has read the segment. So a slow
 * or dead follower never holds the log up. */
#ifndef RF_STORAGE_WAL_FOLLOWER_H
#define RF_STORAGE_WAL_FOLLOWER_H

#include <stdatomic.h>

#include "storage/wal/wal.h"

#define RF_LOGS_MAX 256u

/* What a reader must know about the logs of the node's present run. */
struct rf_log_run {
    uint64_t secret;        /* seeds their checks; never to be sent */
    uint64_t first_segment; /* number; segments of earlier runs have lower ones */
    /* Sequence number of each log's first record; 0: the run has no such log. */
    uint64_t first_seq[RF_LOGS_MAX];
};

struct rf_log_follower {
    const char *name; /* for the log; borrowed */
    const char *dir;  /* on the file system of the log; must exist; borrowed */
    /* Of the segments in it; above it the next ones are lost to the follower. */
    _Atomic uint64_t max_bytes;
    _Atomic uint64_t lost; /* segments */
    _Atomic bool     gone; /* it gets no more segments */
    /* Calls of rf_log_follower_keep under way. Once it is gone and has none, storage uses neither name nor dir. */
    _Atomic uint32_t n_calls;
};

/* Links the segment into the follower's directory, durably. When that is full, the disk is short of space, or the link
 * fails, the segment is counted as lost, and logged: the log must go on.
 * @param segment path of the file; name: its name; has_space: the disk is not nearly full. Thread: any. Blocks: yes. */
void rf_log_follower_keep(struct rf_log_follower *follower, struct rf_fs fs, const char *segment,
                          const char *name, bool has_space);

#endif
