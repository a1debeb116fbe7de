/* The top of the storage: the node's database, and the store of one shard, made of parts that know nothing of it. */
#ifndef RF_STORAGE_DB_PRIVATE_H
#define RF_STORAGE_DB_PRIVATE_H

#include "base/assert.h"
#include "base/rng.h"
#include "store_api/repair_memo.h"
#include "store_api/stamp_memo.h"
#include "storage/db.h"
#include "storage/job/jobs.h"
#include "storage/wal/follower.h"
#include "storage/part/find.h"
#include "storage/part/index_scan.h"
#include "storage/part/scan.h"

#define RF_STORE_MAGIC 0x53544f52u

/* Operations that wait for the disk (cold.c). */
#define RF_COLD_BUCKETS 1024u
/* The limit per store. It is high because each index query starts up to 256 reads at once. */
#define RF_COLD_MAX 4096u
/* Those of a table with a storage engine count apart, so that an engine that hangs takes no room from other tables. All of its reads
 * may wait, so it gets more. */
#define RF_ENGINE_WAITS_MAX 8192u

struct rf_cold_queue {
    struct rf_cold_read *buckets[RF_COLD_BUCKETS]; /* by token: the keys that are being read */
    struct rf_cold_read *first, **end;             /* not begun */
    uint32_t             n;                        /* operations, with those that wait for a key */
    uint32_t             n_of_engines;             /* those of them whose tables have an engine */
    struct rf_cold_read *engine_first, **engine_end; /* not begun, and they call an engine */
    struct rf_cold_read *engine_begun;
    uint64_t             reads, waits; /* since the start */
};

/* This run may promise up to `hlc` when the log is durable up to `seq`. */
struct rf_ballot_ceiling {
    uint64_t hlc, seq;
};

/* What a partition promised to coordinators of writes with an idempotency key (keyed.c): hybrid clock values. */
struct rf_promised {
    uint64_t floor;   /* earlier runs may have promised up to this */
    uint64_t highest; /* the floor, or the highest promise of this run above it */
    uint64_t
        doubt; /* after damage: anything up to this may have been promised; UINT64_MAX: set by the first
                         request, from its time */
    struct rf_ballot_ceiling ceiling, previous;
};

/* When a store raises the ceilings of its partitions (keyed.c). Microseconds are by the clock of the log. */
struct rf_renewal {
    uint64_t
        ballot_ms; /* the time of the last promise that had to be durable; 0: that was long ago */
    uint64_t ballot_us; /* when it was given; 0: just now */
    uint64_t renewed_us;
};

/* How the store names its writes to tables with siblings (update.c). */
struct rf_dots {
    struct rf_rng ids;
    uint64_t      id;     /* 0: none yet */
    uint64_t      losses; /* number of losses that the store knew when it took the id */
    uint64_t      last;   /* stamp of the last write */
};

/* When all marks are saved, and how their rows are numbered (marks.c). */
struct rf_marks_log {
    uint64_t save_us;  /* by the clock of the log; 0: there was no save yet */
    uint64_t hints_us; /* when hints that exist now are over, for RF_SETTLING_HINTS */
    uint64_t seq;      /* of the last row that was written, in the log */
    uint64_t version;  /* of the row that was written last */
};

/* stamps.c */
struct rf_stamps {
    struct rf_stamp_memo memo;
    _Atomic uint64_t    *horizon; /* of the node */
    uint64_t n_losses, losses_ms; /* so many losses were known at this time; 0: no time is known */
};

/* What the PREPARE that is being performed has found under the names in its value. */
struct rf_recalled {
    struct rf_buf records;
    bool          cannot_say;
};

struct rf_store {
    uint32_t              magic;
    struct rf_place       place;
    struct rf_space_user  disk;
    struct rf_log_queue   log;
    struct rf_tables      tables;
    struct rf_jobs        jobs;
    struct rf_cold_queue  cold;
    struct rf_repair_memo repairs;
    struct rf_stamps      stamps;

    struct rf_promises  promises;
    struct rf_promised *promised; /* of the node, by partition */
    struct rf_renewal   renewal;
    struct rf_recalled  recalled;
    struct rf_dots      dots;
    struct rf_marks_log marks;
    uint64_t applies, reads, scans, newer, memtable_hits, cannot_say, healed; /* since the start */
};

struct rf_db {
    struct rf_home home;
    struct rf_file lock;
    bool           locked;
    uint64_t       raised;              /* the generation of rf_db_raise; 0: it was not called */
    char unread[RF_MANIFEST_PATH];      /* a file that the start needs, and the disk did not give */
    _Atomic uint64_t     stamp_horizon; /* the highest one of a memo that lay in the future */
    struct rf_recovery   recovery;
    struct rf_partition *partitions; /* n_partitions */
    struct rf_promised  *promised;   /* n_partitions */
    struct rf_store     *stores;     /* n_shards */
    struct rf_old_log    old_log;
    struct rf_space      space;
    struct rf_open_files open_files;
    _Atomic uint64_t     merge_memory;
    struct rf_snapshots  snapshots;
    struct rf_blob     **meta; /* rows that rf_db_meta has returned */
    uint32_t             n_meta, cap_meta;
    struct rf_log_run    log_run;
};

static inline struct rf_store *rf_store_of_partition(struct rf_db *db, uint32_t partition)
{
    return &db->stores[rf_shard_of(&db->home, partition)];
}

/* ---- completions.c */
/* The further look-ups that an operation may need: for each name its completion, and then the large value of that. */
uint32_t               rf_recall_count(const struct rf_store_op *op);
static inline uint32_t rf_recall_next(uint32_t index, const struct rf_lookup *lookup)
{
    return index + (index % 2 == 0 && lookup->found == RF_FIND_ABSENT ? 2 : 1);
}
/* One of them, as far as it goes without the disk. It borrows ret_name and the room for rows. */
void rf_recall_search(struct rf_store *store, const struct rf_store_op *op, uint32_t index,
                      uint8_t ret_name[RF_IDEM_HASH], struct rf_lookup *ret_lookup);
/* Adds the result of one to store->recalled, which rf_recall_end empties. */
void rf_recall_note(struct rf_store *store, const struct rf_store_op *op,
                    const struct rf_lookup *lookup);
void rf_recall_end(struct rf_store *store);
/* Searches and notes all. False: one needs the disk. */
bool rf_recall_all(struct rf_store *store, const struct rf_store_op *op);
/* As rf_store_put, for each record of a list. */
enum rf_store_status rf_store_put_completions(struct rf_store *store, uint64_t token,
                                              struct rf_slice list, uint64_t *ret_seq);

/* ---- recovery.c */
/* Reads the directory: manifests, files, logs. Blocks. */
RF_CHECKED struct rf_result rf_db_recover(struct rf_db *db, struct rf_err *error);

/* ---- partition.c */
/* RF_OK, RF_NO_MEMORY. */
RF_CHECKED struct rf_result rf_partitions_new(struct rf_db *db);
/* At the first start: gives each partition a directory and an empty manifest, so that a missing one means damage later. The caller
 * syncs the data directory. RF_CONFLICT: a partition has table files; or as rf_fs. Blocks. */
RF_CHECKED struct rf_result rf_partitions_create(struct rf_db *db);
/* Deletes the directories of all partitions, also those that the identity no longer counts. */
RF_CHECKED struct rf_result rf_partitions_remove(struct rf_db *db);
/* Reads all manifests and opens all files; deletes files that no manifest names. Blocks. */
RF_CHECKED struct rf_result rf_partitions_open(struct rf_db *db);
void                        rf_partitions_close(struct rf_db *db);
/* Acknowledged rows of the partition may be missing, in any table that has copies elsewhere: records that. Blocks. */
RF_CHECKED struct rf_result rf_partition_lose(struct rf_db *db, uint32_t partition);

/* ---- instances.c: instances of storage engines at the start */
/* The directories of instances that lie in a partition's directory. */
struct rf_seen_instances {
    const uint64_t *numbers;
    uint32_t        n;
};
/* A part of the manifest is lost. Appends the edits that name what it may have named: the instances from `adopt_from` on, and
 * bounds that are not known. `edits` has room for one for each directory and each instance of the manifest. Blocks. */
RF_CHECKED struct rf_result rf_instances_mend(struct rf_db *db, uint32_t partition,
                                              struct rf_seen_instances seen, uint64_t adopt_from,
                                              struct rf_edit *edits, uint32_t *n_edits);
/* Puts the instances that the manifest names into their parts, closed, and has the other directories deleted. Blocks. */
RF_CHECKED struct rf_result rf_instances_load(struct rf_db *db, uint32_t partition,
                                              struct rf_seen_instances seen);

/* ---- store.c */
RF_CHECKED struct rf_result rf_store_init(struct rf_store *store, struct rf_db *db, uint32_t shard);
void                        rf_store_fini(struct rf_store *store);
/* Runs an operation to its end, or until it waits. Does not take over its blob: a read of the disk that begins takes a
 * reference of its own. RF_OK with done, RF_PENDING. */
RF_CHECKED struct rf_result rf_store_start(struct rf_store *store, const struct rf_store_op *op,
                                           struct rf_store_done *done);
/* The second half of an operation on a key, after its look-ups: of the row, and, when the operation
 * has an idempotency key, of its record (else NULL). @param done has kind, tag, and the status FAILED. */
RF_CHECKED struct rf_result rf_store_finish(struct rf_store *store, const struct rf_store_op *op,
                                            const struct rf_lookup *row,
                                            const struct rf_lookup *record,
                                            struct rf_store_done   *done);
/* The answer to a scan that is over. */
RF_CHECKED struct rf_result rf_store_finish_scan(struct rf_store *store, struct rf_part_scan *scan,
                                                 struct rf_store_done *done);

/* ---- apply.c */
/* APPLY, after the look-ups. As rf_store_finish. @param search has looked for the key's newest row */
RF_CHECKED struct rf_result rf_store_finish_apply(
    struct rf_store *store, struct rf_store_table *table, const struct rf_store_op *op,
    const struct rf_search *search, const struct rf_lookup *record, struct rf_store_done *done);
/* The same without the wait, for rows with or without siblings. True: the answer must wait until that is durable up to *seq. */
bool rf_store_apply(struct rf_store *store, struct rf_store_table *table,
                    const struct rf_store_op *op, const struct rf_search *search,
                    const struct rf_lookup *record, struct rf_store_done *done, uint64_t *seq);
/* May the set contain an old value that this replica lacks? A set that was joined from several replicas can; one that a
 * single owner has made has older values only beside its newest one. The store must then search all files for the key, and
 * lower the marks below the oldest value that it lacked (rule A2 of core/control/repair/README.md). */
bool rf_store_may_bring_old(const struct rf_part *part, const struct rf_store_op *op);
/* Is the row refused because the disk or the table's engine is full? */
bool rf_store_is_full(const struct rf_store *store, const struct rf_store_op *op,
                      const struct rf_row *row, enum rf_apply_mode mode);
/* Logs the row of an APPLY and puts it into its memtable. STORED, FULL, BUSY or FAILED; its sequence in *ret_seq. */
enum rf_store_status rf_store_put(struct rf_store *store, struct rf_store_table *table,
                                  const struct rf_store_op *op, uint64_t *ret_seq);

/* Stores the row of an APPLY that is newer than the key's, or joined with it; with an idempotency key first its record, in the same group
 * of the log, so that a crash leaves both or neither. @param newer false: only the record. As rf_store_put; *seq: of the key's row before, then of what was stored. */
enum rf_store_status rf_store_put_new(struct rf_store *store, struct rf_store_table *table,
                                      const struct rf_store_op *op, const struct rf_lookup *record,
                                      bool newer, uint64_t *seq);

/* ---- lost.c: losses of a partition. Thread: owner. */
/* LIST_LOSSES and END_LOSS. As rf_store_finish. */
RF_CHECKED struct rf_result rf_store_list_losses(struct rf_store          *store,
                                                 const struct rf_store_op *op,
                                                 struct rf_store_done     *done);
RF_CHECKED struct rf_result rf_store_end_loss(struct rf_store *store, const struct rf_store_op *op,
                                              struct rf_store_done *done);

/* ---- marks.c: comparisons of replicas. Thread: owner. */
/* SET_RANGES, GET_MARKS, RAISE_MARKS and FORGET_MARKS. As rf_store_finish; or RF_NO_MEMORY, RF_CORRUPT for ranges. */
RF_CHECKED struct rf_result rf_store_set_ranges(struct rf_store             *store,
                                                const struct rf_store_table *table,
                                                const struct rf_store_op    *op,
                                                struct rf_store_done        *done);
RF_CHECKED struct rf_result rf_store_get_marks(struct rf_store             *store,
                                               const struct rf_store_table *table,
                                               const struct rf_store_op    *op,
                                               struct rf_store_done        *done);
RF_CHECKED struct rf_result rf_store_raise_marks(struct rf_store             *store,
                                                 const struct rf_store_table *table,
                                                 const struct rf_store_op    *op,
                                                 struct rf_store_done        *done);
RF_CHECKED struct rf_result rf_store_forget_marks(struct rf_store             *store,
                                                  const struct rf_store_table *table,
                                                  const struct rf_store_op    *op,
                                                  struct rf_store_done        *done);
/* All owners of the token have had every row up to this version, and coordinators bring nothing so old. When such a row comes
 * again from a partner, it was purged here. */
uint64_t rf_store_common_floor(const struct rf_part *part, uint64_t token);
/* A row with this version is about to be logged. When marks fall below it, that is logged first (A2). STORED, or FULL or
 * FAILED: the row must not be stored. */
enum rf_store_status rf_store_note_late(struct rf_store *store, struct rf_part *part,
                                        uint64_t token, uint64_t hlc);
/* Saves the marks that have risen, when it is time. Cheap when it is not. */
void rf_store_save_marks(struct rf_store *store);
/* The marks of earlier runs; the last step of recovery. Blocks: may read files. RF_OK, RF_NO_MEMORY. */
RF_CHECKED struct rf_result rf_marks_recover(struct rf_db *db);

/* ---- update.c: writes to tables with siblings. Thread: owner. */
void rf_dots_init(struct rf_dots *dots, uint64_t random, uint64_t generation, uint32_t shard);
/* UPDATE, after the look-ups of the row and of the idempotency key's record (NULL: there is none). Answers at once, or with
 * an idempotency key when the set is durable. As rf_store_finish. */
RF_CHECKED struct rf_result rf_store_update(struct rf_store *store, struct rf_store_table *table,
                                            const struct rf_store_op *op,
                                            const struct rf_lookup   *row,
                                            const struct rf_lookup   *record,
                                            struct rf_store_done     *done);

/* ---- volatile_loss.c: up to which version a volatile storage engine has lost rows. Thread: owner. */
/* Reads what earlier runs have noted, when the logs are replayed. Blocks: may read files. */
void rf_volatile_loss_recover(struct rf_store *store);
/* Notes the part's losses that are being refilled. */
void rf_volatile_loss_update(struct rf_store *store, struct rf_part *part);
/* Notes a loss up to `hlc`, which holds for later runs when the log is durable up to *seq. False: the log does not take the row. */
bool rf_volatile_loss_raise(struct rf_store *store, struct rf_part *part, uint64_t hlc,
                            uint64_t *seq);
/* Returns the highest version that may have been lost; 0: none that a Paxos record or a retry could still refer to. */
uint64_t rf_volatile_loss_hlc(const struct rf_store *store, const struct rf_part *part);

/* ---- keyed.c: operations with an idempotency key (D17). Thread: owner. */
/* Finds out what earlier runs may have promised, when the logs are replayed. Blocks: may read files. */
void rf_promises_recover(struct rf_db *db);
/* Before a group of the log begins: while promises are being given, raises the ceilings that will soon be reached. */
void rf_promises_renew(struct rf_store *store);
/* When that is due although no group begins, by the clock of the log; UINT64_MAX: never. */
uint64_t rf_promises_due_us(const struct rf_store *store);
/* PREPARE: promises to follow the ballot, and answers what is known. As rf_store_finish. */
RF_CHECKED struct rf_result rf_store_prepare(struct rf_store *store, const struct rf_store_op *op,
                                             const struct rf_lookup *row,
                                             const struct rf_lookup *record,
                                             struct rf_store_done   *done);
/* RECALL: answers whether the idempotency key is known. As rf_store_finish. */
RF_CHECKED struct rf_result rf_store_recall(const struct rf_store_op *op,
                                            const struct rf_lookup   *record,
                                            struct rf_store_done     *done);
/* ACCEPT: keeps a record of the version, if the promise stands. As rf_store_finish. */
RF_CHECKED struct rf_result rf_store_accept(struct rf_store *store, const struct rf_store_op *op,
                                            const struct rf_lookup *record,
                                            struct rf_store_done   *done);
/* FENCE_BALLOTS. As rf_store_finish. */
RF_CHECKED struct rf_result rf_store_fence_ballots(struct rf_store          *store,
                                                   struct rf_store_table    *table,
                                                   const struct rf_store_op *op,
                                                   struct rf_store_done     *done);
/* Stores the record of an APPLY, unless one with a higher ballot is known. As rf_store_put. */
enum rf_store_status rf_store_put_record(struct rf_store *store, const struct rf_store_op *op,
                                         const struct rf_lookup *record, uint64_t *ret_seq);

/* ---- cold.c: operations whose blocks are not in memory. Thread: owner. */
/* Is the key being read from the disk? Then its later operations wait. Cheap when nothing is. */
bool rf_cold_has(const struct rf_store *store, const struct rf_store_op *op);
/* True if RF_COLD_MAX operations are waiting for the disk. */
bool rf_cold_is_full(const struct rf_store *store);
/* The operation waits for its key, or its look-ups, of which at least one is COLD, go on in a thread
 * that may block. Both take their own reference to the row. RF_PENDING, or RF_LIMIT, RF_NO_MEMORY
 * (nothing was taken). @param record of the idempotency key; NULL: there is none. */
RF_CHECKED struct rf_result rf_cold_wait(struct rf_store *store, const struct rf_store_op *op);
RF_CHECKED struct rf_result rf_cold_start(struct rf_store *store, const struct rf_store_op *op,
                                          const struct rf_lookup *row,
                                          const struct rf_lookup *record);
/* As rf_cold_start, for a scan, which belongs to the queue after RF_PENDING. */
RF_CHECKED struct rf_result rf_cold_start_scan(struct rf_store *store, const struct rf_store_op *op,
                                               struct rf_part_scan *scan);
/* The same for the scan of an index. */
RF_CHECKED struct rf_result rf_cold_start_query(struct rf_store          *store,
                                                const struct rf_store_op *op,
                                                struct rf_part_query     *query);
void                        rf_cold_fini(struct rf_store *store);

/* ---- indexes.c */
/* Gives the table other indexes, and takes a reference to them. NULL: none. */
void rf_store_set_indexes(struct rf_store *store, struct rf_store_table *table,
                          struct rf_index_set *indexes);
/* Performs RF_STORE_QUERY, as rf_store_start. */
RF_CHECKED struct rf_result rf_store_query(struct rf_store             *store,
                                           const struct rf_store_table *table,
                                           const struct rf_store_op    *op,
                                           struct rf_store_done        *done);
/* Fills in the completion of a scan that is over. */
void rf_store_finish_query(struct rf_store *store, struct rf_part_query *query,
                           struct rf_store_done *done);
/* At the start: opens the index files of the partition's data files, and deletes all others. Only a lack of memory is a failure. */
RF_CHECKED struct rf_result rf_partition_open_indexes(struct rf_db *db, uint32_t partition);

/* ---- stamps.c */
void rf_stamps_init(struct rf_store *store, struct rf_db *db);
/* The store's time has been set. */
void rf_stamps_set_time(struct rf_store *store);
/* As rf_stamp_memo_forget. */
void rf_stamps_forget(struct rf_store *store, struct rf_part *part, uint64_t hlc);
/* As rf_stamp_memo_vote and rf_stamp_memo_note. @param search has looked for the key's newest row */
enum rf_store_status rf_stamps_vote(struct rf_store *store, struct rf_part *part,
                                    const struct rf_row *row, const struct rf_search *search);
void rf_stamps_note(struct rf_store *store, struct rf_part *part, const struct rf_row *row,
                    const struct rf_search *search);

#endif
