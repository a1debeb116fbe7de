/* Snapshots: the rows of one table at one moment, as hard links to table files beside the data
 * (src/format/doc/snapshot.md).
 *
 * All stores take a snapshot together. Each notices it when it looks for a job, freezes the table's memtables at one
 * sequence of its log, flushes them, and links the files; the first store writes the manifest. One snapshot is
 * taken at a time. The list belongs to the thread that owns the first store ("owner 0"). */
#ifndef RF_STORAGE_JOB_SNAPSHOT_H
#define RF_STORAGE_JOB_SNAPSHOT_H

#include <stdatomic.h>

#include "base/buf.h"
#include "format/snapshot_manifest.h"
#include "storage/file/home.h"

#define RF_SNAPSHOTS_MAX 64u      /* of each table on a node */
#define RF_SNAPSHOT_NAME_SIZE 64u /* bytes of a name, its end included */

enum rf_snapshot_state {
    RF_SNAPSHOT_TAKING,
    RF_SNAPSHOT_DONE,
    RF_SNAPSHOT_FAILED,
    RF_SNAPSHOT_REMOVING,
};

struct rf_snapshot_info {
    char                   name[RF_SNAPSHOT_NAME_SIZE];
    char                   table[RF_SNAPSHOT_NAME_SIZE];
    enum rf_snapshot_state state;
    enum rf_rc             rc;   /* FAILED: why; RF_CORRUPT: its manifest is damaged */
    bool     leftover;           /* FAILED: its files are still on the disk and must be removed */
    uint64_t wall_ms;            /* when it was asked for */
    uint32_t done, total;        /* partitions */
    uint32_t incomplete;         /* partitions that had lost rows before */
    uint64_t files, bytes, rows; /* DONE; rows of all files, versions counted each */
};

struct rf_snapshot_request {
    const char *name;       /* letters, digits, '.', '_', '-'; not beginning with '.' or '-' */
    const char *table_name; /* at most 63 bytes */
    uint64_t    table;
    uint64_t    definition; /* digest of the table's options */
    uint64_t    cluster;
    uint64_t    wall_ms; /* the time, for the list of snapshots */
    uint64_t started_ms; /* of the node, by the same clock: what it deleted earlier is not known */
};

/* A snapshot that is being taken: shared by the stores, freed by the first one when all are done. */
struct rf_snapshot_share {
    uint64_t            lsn;       /* of the store's log: the snapshot has the rows up to it */
    uint64_t            purged_ms; /* latest of the table's parts (struct rf_part_former) */
    struct rf_sst_info *files;
    uint32_t            n_files, cap_files;
};

struct rf_snapshot_run {
    uint64_t                  number;
    char                      name[RF_SNAPSHOT_NAME_SIZE];
    char                      table_name[RF_SNAPSHOT_NAME_SIZE];
    uint64_t                  table;
    uint64_t                  definition, cluster, wall_ms, started_ms;
    _Atomic uint32_t          done; /* partitions */
    _Atomic uint32_t          rc;   /* enum rf_rc: the first failure */
    _Atomic uint32_t          stores_left;
    bool                      incomplete[RF_SNAPSHOT_PARTITIONS_MAX]; /* each its owner's */
    struct rf_snapshot_share *shares;                                 /* by store, each its own */
};

/* Of a node. */
struct rf_jobs;
struct rf_snapshots {
    const struct rf_home    *home;
    const struct rf_space   *space;
    const struct rf_jobs    *first; /* jobs of the first store */
    struct rf_snapshot_info *list;  /* owner 0 */
    uint32_t                 n, cap;
    struct rf_snapshot_run  *run; /* for stores that have not seen `number` yet, and for owner 0 */
    _Atomic uint64_t         number; /* of the last run; published after `run` */
};

/* What one store has to do with the snapshot that is being taken. */
struct rf_snapshot_part {
    struct rf_snapshots    *all;
    struct rf_snapshot_run *run;    /* NULL: none, or this store is done with its part */
    uint64_t                number; /* of the last run that it is done with */
    uint32_t                n_left; /* parts that are not linked */
    bool                    frozen; /* the memtables are */
    bool left;     /* it is done with its part, and the first store was not woken yet */
    bool linking;  /* such a job is under way */
    bool managing; /* first store: a job writes a manifest, or removes a snapshot */
};

/* Returns `left`, and clears it. Thread: the store's owner. */
bool rf_snapshot_take_left(struct rf_snapshot_part *self);

/* ---- snapshots.c: the list. Thread: owner 0. Blocks: no, but for `open`. */
/* Reads the directory of snapshots; removes those that a crash left half-made. Blocks. */
RF_CHECKED struct rf_result rf_snapshots_open(struct rf_snapshots *self);
void                        rf_snapshots_close(struct rf_snapshots *self);
/* Begins a snapshot; the work comes out of job_begin of every store, whose threads must be woken.
 * RF_OK; RF_INVALID_VALUE (the name); RF_CONFLICT (the name is taken, or one is being taken); RF_LIMIT
 * (RF_SNAPSHOTS_MAX); RF_DISK_RESERVE (the disk is full); RF_IO_ERROR (read-only); RF_NO_MEMORY. */
RF_CHECKED struct rf_result rf_snapshot_create(struct rf_snapshots              *self,
                                               const struct rf_snapshot_request *request);
/* The number of snapshots of the table that has the most. */
uint32_t rf_snapshots_most(const struct rf_snapshots *self);
/* Begins to remove one. RF_OK; RF_NOT_FOUND; RF_CONFLICT (it is being taken or removed); RF_IO_ERROR
 * (read-only: nothing is removed any more). */
RF_CHECKED struct rf_result rf_snapshot_remove(struct rf_snapshots *self, const char *name);
/* All of them, oldest first. ret_list borrows until the next call of anything here, or of job_begin or
 * job_end of the first store. */
uint32_t rf_snapshot_list(const struct rf_snapshots      *self,
                          const struct rf_snapshot_info **ret_list);
/* NULL: none of that name. As rf_snapshot_list. */
const struct rf_snapshot_info *rf_snapshot_find(struct rf_snapshots *self, const char *name);
bool                           rf_snapshot_valid_name(const char *name);
/* For the first store's jobs: what the run has done so far; the entry of the list goes; the run is over. */
struct rf_snapshot_info *rf_snapshots_refresh(struct rf_snapshots *self, const char *name);
void                     rf_snapshots_forget(struct rf_snapshots *self, const char *name);
void                     rf_snapshots_end_run(struct rf_snapshots *self);

/* ---- snapshot_files.c: what lies on the disk. Thread: any one. Blocks. */
/* Reads a snapshot's manifest; ret_manifest borrows the buffer, which the caller frees in any case.
 * RF_OK, RF_NOT_FOUND, RF_CORRUPT, RF_WRONG_VERSION, RF_NO_MEMORY, or as rf_fs. */
RF_CHECKED struct rf_result rf_snapshot_read(struct rf_fs fs, const char *path, struct rf_buf *buf,
                                             struct rf_snapshot_manifest *ret_manifest);
/* Removes a snapshot's directory: the manifest first, durably. One call does a bounded piece; ret_more: there is
 * more to do. */
RF_CHECKED struct rf_result rf_snapshot_unmake(const struct rf_home *home, const char *name,
                                               bool *ret_more);
/* Appends the lines of `text` that begin with `start`. */
void rf_snapshot_take_lines(struct rf_slice text, const char *start, struct rf_buf *lines);
#define RF_SNAPSHOT_PATH 4200u
/* Path of a file of a snapshot; name NULL: of its directory. */
void rf_snapshot_path(const struct rf_home *home, const char *snapshot, const char *name,
                      char ret_path[RF_SNAPSHOT_PATH]);

#endif
