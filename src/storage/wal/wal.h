/* The write-ahead log of one shard: groups of records in numbered segments (src/format/doc/wal.md).
 *
 * The owner thread appends to the open group; at most one group is being written. `begin` freezes
 * the open group, `run` writes it and, when it was asked to, syncs the log, on any one thread, `end`
 * takes the result back on the owner thread. Records appended while a group is on its way gather in
 * the next one: one sync serves all of them. A group that finds no space or no file descriptor is tried
 * again. After any other failed write, and after any failed sync, the log refuses everything. */
#ifndef RF_STORAGE_WAL_WAL_H
#define RF_STORAGE_WAL_WAL_H

#include "base/fs.h"
#include "format/wal_record.h"

struct rf_wal;

struct rf_wal_config {
    struct rf_fs fs;
    const char  *dir; /* of all segments ("<data>/wal"); must exist; copied */
    uint32_t     shard, n_shards;
    uint32_t     n_partitions; /* 1 … 256, of the node */
    uint64_t     secret;       /* of the node's logs: no client may know it */
    uint64_t     segment;      /* first number to use, above every number in use */
    uint64_t     next_seq;     /* above every sequence in use; >= 1 */
    uint64_t     segment_max;  /* bytes after which a new segment begins */
    uint64_t allocate; /* space is taken in steps of so many bytes, ahead of the writes; 0: not */
    const uint64_t *part_seq; /* per partition its last sequence in this log; NULL: none */
};

/* Returns RF_OK or RF_NO_MEMORY; the first segment is made by the first write. */
RF_CHECKED struct rf_result rf_wal_new(const struct rf_wal_config *config, struct rf_wal **ret_wal);
void                        rf_wal_free(struct rf_wal *wal);
/* Lowers `allocate` of its settings. Thread: owner, while no group is on its way. */
void rf_wal_limit_allocation(struct rf_wal *wal, uint64_t bytes);

/* Will the open group take two records? @param first, second their bytes. Thread: owner. */
bool rf_wal_has_room(struct rf_wal *wal, size_t first, size_t second);
/* Frees the large buffers that hold no group. */
void rf_wal_release_idle(struct rf_wal *wal);
/* Adds a record to the open group. Returns RF_OK with its sequence, RF_IO_ERROR after a failed
 * write or a closing mark, RF_LIMIT when the open group is full (32 MiB wait already), RF_NO_MEMORY. Thread: owner. */
RF_CHECKED struct rf_result rf_wal_append(struct rf_wal *wal, const struct rf_wal_record *record,
                                          uint64_t *ret_seq);
/* Freezes the open group for writing; false when there is nothing to do or another is on its way. A
 * group that found no space is taken again, before any other. @param sync the run also makes
 * everything durable that was written so far, if need be without a group. Owner. */
bool rf_wal_begin(struct rf_wal *wal, bool sync);
/* Begins a log mark instead of a group. The mark records what is durable, so that later damage of the last group is not
 * taken for a torn tail. It is not synced itself. False: no mark is needed, or a group waits or is being written. @param
 * close ends the log: everything is synced, also the mark, and no more records are accepted. Thread: owner. */
bool rf_wal_begin_mark(struct rf_wal *wal, bool close);
/* After `begin`: the run will only write a small group into space that its segment has already. Owner. */
bool rf_wal_only_copies(const struct rf_wal *wal);
/* Does what `begin` has frozen. Thread: any one. Blocks: yes. */
void rf_wal_run(struct rf_wal *wal);
/* Takes the result: RF_OK; RF_DISK_RESERVE (no space) or RF_LIMIT (no descriptor for the next segment): the group
 * stays and can be tried again (nothing was synced); anything else: the log is broken from now on. Thread: owner. */
RF_CHECKED struct rf_result rf_wal_end(struct rf_wal *wal);

/* Does the group on its way end with a sync? Owner. */
bool     rf_wal_syncing(const struct rf_wal *wal);
uint64_t rf_wal_written_seq(
    const struct rf_wal *wal); /* up to it, a killed process loses nothing */
uint64_t rf_wal_durable_seq(const struct rf_wal *wal); /* everything up to it is on disk */
uint64_t rf_wal_writing_seq(
    const struct rf_wal *wal); /* last of the group on its way, or written */
uint64_t rf_wal_next_seq(const struct rf_wal *wal);
uint64_t rf_wal_first_segment(const struct rf_wal *wal);
bool     rf_wal_waits(const struct rf_wal *wal); /* for space or a descriptor */
bool     rf_wal_broken(const struct rf_wal *wal);
/* Groups, bytes and records written, for metrics. */
struct rf_wal_stats {
    uint64_t groups, bytes, records;
    uint64_t recycled; /* segments that were written over a spare segment */
};
struct rf_wal_stats rf_wal_stats(const struct rf_wal *wal);

/* Bytes of the open group and of the one on its way. Owner. */
uint64_t rf_wal_unwritten_bytes(const struct rf_wal *wal);
/* Bytes of the segments of this run that were not forgotten. Owner. */
uint64_t rf_wal_live_bytes(const struct rf_wal *wal);
/* Last sequence of the oldest segment of this run; 0 when there is none. Owner. */
uint64_t rf_wal_oldest_seq(const struct rf_wal *wal);
/* Returns true, and the segment's number, if the segment at `index` (0: the oldest) is complete and all its records are below
 * `seq`. The caller may then delete it. Owner. */
bool rf_wal_unneeded(const struct rf_wal *wal, uint64_t seq, uint32_t index, uint64_t *ret_segment);
#define RF_WAL_SPARES_MAX 2u /* files kept for later segments */
/* Can the log use another spare segment? Owner. */
bool rf_wal_wants_spare(const struct rf_wal *wal);
/* The segment is not needed any more and was renamed, durably, to rf_wal_spare_name: the log writes one of
 * its next segments over it, whose blocks are on the disk already. Owner. */
void rf_wal_give_spare(struct rf_wal *wal, uint64_t segment);
/* Takes a spare segment from an idle log, for the caller to delete. False: there is none, or a group is on its way.
 * Owner. */
bool rf_wal_take_spare(struct rf_wal *wal, uint64_t *ret_segment);
/* The n oldest segments were deleted, or given as spares. Owner. */
void rf_wal_forget(struct rf_wal *wal, uint32_t n);

/* Each run numbers its segments from a multiple of 2^32, plus 1: the upper half of a number tells the run. */
#define RF_WAL_RUN_SHIFT 32u
static inline uint64_t rf_wal_run_of(uint64_t segment)
{
    return segment >> RF_WAL_RUN_SHIFT;
}

/* The name of a segment in its directory, "000-0000000000000001.wal". */
#define RF_WAL_NAME_SIZE 32u
void rf_wal_segment_name(uint32_t shard, uint64_t segment, char ret_name[RF_WAL_NAME_SIZE]);
/* The name of a spare segment, "000-0000000000000001.spare"; is it such a name? */
void rf_wal_spare_name(uint32_t shard, uint64_t segment, char ret_name[RF_WAL_NAME_SIZE]);
bool rf_wal_is_spare(const char *name);
/* Takes a segment's name apart; false for another name. */
bool rf_wal_segment_parse(const char *name, uint32_t *ret_shard, uint64_t *ret_segment);

/* ---- Reading back: wal_read.c ------------------------------------------------------------- */

/* What is known of a shard's log while its segments are read in order. Begins as zeros but for the
 * secret. */
struct rf_wal_history {
    uint64_t secret;
    bool     met;                        /* a group was read */
    bool     bad_start;                  /* no group was read yet, and a segment was torn */
    bool     closed;                     /* it ends in order */
    uint64_t next_seq;                   /* expected next */
    uint64_t floor;                      /* older sequences were deleted in order */
    uint8_t  shard, n_shards;            /* of the last group */
    uint64_t part_seq[RF_WAL_PARTS_MAX]; /* of each partition, the last record */
    bool     lost[RF_WAL_PARTS_MAX];     /* acknowledged records of the partition are lost (S31) */
    bool doubt[RF_WAL_PARTS_MAX]; /* perhaps: a group is lost, whose partitions are not known yet */
};

/* The directory of the log always has a file of this name, also while there is no segment. Without it the directory was emptied, or is
 * a mount point without its disk. */
#define RF_WAL_README "README"
/* Makes the directory and that file. The caller syncs the parent. As rf_fs. Blocks. */
RF_CHECKED struct rf_result rf_wal_make_dir(struct rf_fs fs, const char *dir);

/* What reading one segment has found. */
struct rf_wal_info {
    uint64_t size;        /* bytes up to the end of the last group */
    uint64_t first_seq;   /* of the first valid group with records; 0: none */
    uint64_t last_seq;    /* of the last one; 0: none */
    uint64_t durable_seq; /* highest durable mark seen */
    uint64_t torn_at;     /* offset of a torn tail, if `torn` */
    bool     torn;
    bool     gap;     /* sequences are missing before the first group: an earlier segment's end */
    uint64_t damages; /* places in this segment where durable groups are bad */
    uint64_t damaged_at; /* offset of the first of them */
};
typedef void (*rf_wal_each)(void *argument, const struct rf_wal_record *record, uint64_t seq);
/* Reads one segment. Calls `each` for every record of its valid groups in order.
 * Returns RF_OK (ends cleanly or in a torn tail, which is reported in ret_info), RF_CORRUPT for
 * damage: groups are bad or missing although a later one records that they had been durable (S31); the
 * valid groups before, between and after were given to `each` all the same, and `history` names
 * the partitions that lost records. RF_WRONG_VERSION: of an older format. The file is synced, so
 * that nothing that is served from it can vanish. */
RF_CHECKED struct rf_result rf_wal_read(struct rf_fs fs, const char *path, uint64_t segment,
                                        struct rf_wal_history *history, rf_wal_each each,
                                        void *argument, struct rf_wal_info *ret_info);
/* First half of rf_wal_read: syncs a segment and loads its bytes; the caller frees ret_bytes.data with rf_mem_free.
 * As rf_fs, RF_NO_MEMORY. Blocks. */
RF_CHECKED struct rf_result rf_wal_load(struct rf_fs fs, const char *path,
                                        struct rf_slice *ret_bytes);
/* Second half of rf_wal_read: reads the groups in the bytes, which the records borrow. */
RF_CHECKED struct rf_result rf_wal_read_bytes(struct rf_slice bytes, uint64_t segment,
                                              struct rf_wal_history *history, rf_wal_each each,
                                              void *argument, struct rf_wal_info *ret_info);
/* Can all records of a group be decoded, whose checksum is right? */
bool rf_wal_records_decode(const struct rf_wal_group *group);
/* Call it after the last segment: partitions that are still in `doubt` become `lost`. */
void rf_wal_history_end(struct rf_wal_history *history);
/* Empties a shard's last segment if it holds only a torn group (torn at 0). A later start would otherwise find these bytes
 * before newer segments, and take them for damage. Blocks. */
RF_CHECKED struct rf_result rf_wal_cut(struct rf_fs fs, const char *path);

#endif
