/* Free space of the disk: what is kept for merges, when new values are refused, and the alarm before that.
 * Any thread measures; the result holds for the whole node. */
#ifndef RF_STORAGE_FILE_SPACE_H
#define RF_STORAGE_FILE_SPACE_H

#include "store_api/store_op.h"
#include "storage/file/home.h"

enum rf_space_level {
    RF_SPACE_OK,
    RF_SPACE_LOW,      /* twice the reserve is left: the alarm */
    RF_SPACE_FULL,     /* the reserve is left: no new values */
    RF_SPACE_CRITICAL, /* a quarter of the reserve is left: no hints and repairs either */
};

/* Who must get space, or no write is acknowledged any more in the end. */
enum rf_space_writer { RF_SPACE_LOG = 1, RF_SPACE_FLUSH = 2 };

/* The node's disk, as measured last. */
struct rf_space {
    const struct rf_home *home;
    _Atomic uint64_t      free_bytes, total_bytes, needed_bytes, reserve_bytes;
    _Atomic uint64_t      step_bytes;  /* a log measures again after so many bytes */
    _Atomic uint64_t      unflushed;   /* bytes of all memtables: they will become files */
    _Atomic uint64_t      reserved;    /* bytes that jobs under way still need */
    _Atomic uint32_t      level;       /* enum rf_space_level */
    _Atomic uint32_t      n_without;   /* stores whose log or flush found no space */
    _Atomic uint32_t      n_read_only; /* stores whose log has failed */
    _Atomic bool          has_spare;   /* the spare file exists */
};

/* What one store has to do with it. Thread: the store's owner. */
struct rf_space_user {
    struct rf_space *space;
    uint32_t         shard;
    uint64_t         unflushed;   /* this store's part of space->unflushed */
    unsigned         lacking;     /* set of enum rf_space_writer: found no space, and try again */
    uint64_t         measured_at; /* bytes of the log at the last measurement */
};

/* Measures the free space. Thread: any. Blocks: as statvfs. */
void rf_space_measure(struct rf_space *space);
/* Are new values refused? Thread: any. */
bool rf_space_is_full(const struct rf_space *space);
/* Is there more free space than the alarm asks for? Thread: any. */
bool rf_space_is_ample(const struct rf_space *space);
/* Could writes bring the disk below the alarm within a second? Thread: any. */
bool rf_space_is_tight(const struct rf_space *space);
/* Measures. Is only the part of the reserve left that deletes need? Thread: any. Blocks: as statvfs. */
bool rf_space_is_critical(struct rf_space *space);
/* Is this row refused for want of space? @param unwritten bytes that the store's log and flushes have yet to write.
 * Thread: the store's owner. */
bool rf_space_refuses(const struct rf_space_user *user, uint64_t unwritten, uint64_t table,
                      const struct rf_row *row, enum rf_apply_mode mode);

/* Takes space for the output of a merge before it writes, so that merges at the same time do not count on the
 * same bytes. It may use the disk's reserve. RF_OK, or RF_DISK_RESERVE: there is less. The bytes count as taken
 * in both cases, until `release`. Thread: any. Blocks: as statvfs. */
RF_CHECKED struct rf_result rf_space_reserve(struct rf_space *space, uint64_t bytes);
void                        rf_space_release(struct rf_space *space, uint64_t bytes);
/* Have writes taken space that merges had reserved, as measured last? Thread: any. */
bool rf_space_is_overcommitted(const struct rf_space *space);
/* Bytes that the output of another merge could take, as measured last. Thread: any. */
uint64_t rf_space_for_merges(const struct rf_space *space);

/* A small file that only takes space. It is deleted when the disk has no byte left, so that a node can still start and
 * log deletes. `keep` makes it when it is missing and the disk is not nearly full. Thread: any one. Blocks. */
void rf_space_keep_spare(struct rf_space *space);
void rf_space_free_spare(struct rf_space *space);

/* The store's memtables take so many bytes now. */
void rf_space_set_unflushed(struct rf_space_user *user, uint64_t bytes);
/* Is it time to measure, after so many bytes of the store's log? Then the caller does. */
bool rf_space_is_due(struct rf_space_user *user, uint64_t log_bytes);
/* Bytes that a log may allocate ahead of its writes: a small share of the reserve. Thread: any. */
uint64_t rf_space_ahead_max(const struct rf_space *space);
/* The writer found no space, or (none false) got what it needed. Logged once. */
void rf_space_found_none(struct rf_space_user *user, enum rf_space_writer writer, bool none);
/* The store's log has failed: it acknowledges nothing until the next start. */
void rf_space_set_read_only(struct rf_space_user *user);

#endif
