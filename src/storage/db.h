/* The database of a node: its directory, identity and recovery, and one store per shard.
 *
 * Directory: src/format/doc/README.md. Data is cut into partitions (a power of two, fixed at the first start) by the low
 * bits of the token; partition p belongs to shard p mod n_shards. */
#ifndef RF_STORAGE_DB_H
#define RF_STORAGE_DB_H

#include "base/error.h"
#include "base/time.h"
#include "format/largest.h"
#include "store_api/store_op.h"
#include "storage/engine/status.h"
#include "storage/file/home.h"
#include "storage/index/status.h"
#include "storage/job/steps.h"
#include "storage/part/policy.h"

struct rf_db;
struct rf_marks;
struct rf_store;

/* Opens, locks and recovers. Every start raises the generation, durably.
 * Returns RF_OK; RF_CONFLICT (another process holds the directory, or the directory has data but
 * no identity); RF_WRONG_VERSION; RF_CORRUPT; RF_IO_ERROR; RF_NO_MEMORY.
 * Thread: the starting one. Blocks: yes. */
RF_CHECKED struct rf_result rf_db_open(const struct rf_db_config *config, struct rf_db **ret_db,
                                       struct rf_err *error);
/* Closes. No store may have a group or an operation under way. */
void rf_db_close(struct rf_db *db);

uint64_t rf_db_node(const struct rf_db *db); /* random id, low 8 bits 0 */
uint64_t rf_db_generation(const struct rf_db *db);
/* The cluster that the directory belongs to; 0: none yet, or not known. Thread: that of
 * rf_db_keep_cluster. */
uint64_t rf_db_cluster(const struct rf_db *db);
/* No cluster is known, but that may be because of damage, or of an identity of format 1: the node must
 * not form a new one over its old data. Thread: as above. */
bool rf_db_cluster_unsure(const struct rf_db *db);
/* Makes the cluster (not 0) part of the identity, unless it is already. Called when the cluster's state is
 * durable: after a crash between the two the state names the cluster.
 * RF_OK, RF_CONFLICT (the directory belongs to another one), RF_IO_ERROR, RF_DISK_RESERVE. Thread:
 * one and the same. Blocks: yes, once in a directory's life. */
RF_CHECKED struct rf_result rf_db_keep_cluster(struct rf_db *db, uint64_t cluster);
/* The node goes on in a higher generation; durable on return. Thread: control. Blocks. */
RF_CHECKED struct rf_result rf_db_keep_generation(struct rf_db *db, uint64_t generation);
/* A random number that only this data directory has. Thread: any. */
uint64_t rf_db_secret(const struct rf_db *db);
/* The cluster knows this node in a generation that is not below ours: the directory was put back from a
 * backup, or was used elsewhere. The next start goes above it and declares all rows lost, since
 * acknowledged writes may be missing (D10). Later writes of the identity keep both. The process
 * begins anew. RF_OK, RF_IO_ERROR, RF_DISK_RESERVE. Thread: that of rf_db_keep_cluster. Blocks: yes. */
RF_CHECKED struct rf_result rf_db_raise(struct rf_db *db, uint64_t generation);
/* Has the next start delete all partitions, and make so many empty ones. Only for a directory that has never belonged to a
 * cluster, and so has no items. The node keeps its id. RF_OK, RF_IO_ERROR, RF_DISK_RESERVE. Thread: that of rf_db_keep_cluster,
 * which must not follow. Blocks: yes. */
RF_CHECKED struct rf_result rf_db_repartition(struct rf_db *db, uint32_t n_partitions);
/* For who reads the logs from outside (storage/wal/stream.h). Valid until the database is closed. Thread: any. */
const struct rf_log_run *rf_db_log_run(const struct rf_db *db);
/* Gives it the segments that are deleted from now on. Before any store runs a job; borrowed until the database is closed. */
void     rf_db_set_change_log(struct rf_db *db, struct rf_change_log *change_log);
uint32_t rf_db_n_partitions(const struct rf_db *db);
/* Frees memory that the log and the tables need only while they are written. Call it now and then. Thread: owner. */
void rf_store_release_idle(struct rf_store *store);
/* The process may take so many more bytes. If that is little, the memtables get less than their budget. Thread: owner. */
void rf_store_set_headroom(struct rf_store *store, uint64_t bytes);
/* The store's part of a limit of the node, in proportion to its partitions. Thread: any. */
uint64_t rf_store_share(const struct rf_store *store, uint64_t limit);
/* The shard that owns a token's partition. Thread: any. */
uint32_t rf_db_shard_of(const struct rf_db *db, uint64_t token);

/* Sets the seed with which the cluster makes tokens of keys: new files need not store tokens that follow from it
 * (src/format/doc/sstable.md). They are right with any seed, also with none. Thread: any. Blocks: no. */
void rf_db_set_token_seed(struct rf_db *db, uint64_t seed);

/* The shard that runs the operation: a scan names its partition, the others a token. Thread: any. */
uint32_t rf_db_op_shard(const struct rf_db *db, const struct rf_store_op *op);

/* The disk, as it was measured last: with every few MiB written, at the end of every job, and once a
 * second. Thread: any. Blocks: no. */
struct rf_disk_space {
    uint64_t free_bytes, total_bytes;
    uint64_t needed_bytes; /* with less free it is full: the reserve, and room for the memtables */
    bool     low;          /* nearly full: the alarm before */
    bool     full;         /* new values are refused */
};
struct rf_disk_space rf_db_disk(const struct rf_db *db);
/* Which operations this node's storage takes. Thread: any. Blocks: no. */
enum rf_storage_state rf_db_storage_state(const struct rf_db *db);

/* Makes a table known to every store; before the stores are used. */
RF_CHECKED struct rf_result rf_db_add_table(struct rf_db *db, const struct rf_table_policy *policy);

struct rf_store *rf_db_store(struct rf_db *db, uint32_t shard);
/* The snapshots of its tables: job/snapshot.h. */
struct rf_snapshots;
struct rf_snapshots *rf_db_snapshots(struct rf_db *db);

/* Makes the table known to the store, or gives it other settings, also while it is used. With policy.dropped all of its
 * rows leave the disk in the next jobs, unless merges are off. The policy's plugins are used until the database is closed. RF_OK; RF_CONFLICT:
 * the table was dropped; RF_NO_MEMORY: the table may be known, but has no row cache. Thread: owner. Blocks: no. */
RF_CHECKED struct rf_result rf_store_set_policy(struct rf_store              *store,
                                                const struct rf_table_policy *policy);
/* Takes over those settings of a table that may change while it is used: sync and its interval, codec,
 * bloom_bits_per_key, row_cache_bytes. Operations that wait for a sync go on waiting for it, and a sync that is due
 * stays due; files get compression and filters when they are written; a cache of another size begins empty. RF_OK,
 * RF_NO_MEMORY (then the table has no row cache). Thread: owner. Blocks: no. */
RF_CHECKED struct rf_result rf_store_tune(struct rf_store              *store,
                                          const struct rf_table_policy *policy);
#define RF_PREFETCH_MAX 16u
/* Brings the memory that n <= RF_PREFETCH_MAX reads or writes of keys will need into the processor's caches. The caller submits them
 * next; it keeps them meanwhile. Changes nothing. Thread: owner. Blocks: no. */
void rf_store_prefetch(struct rf_store *store, const struct rf_store_op *const *ops, uint32_t n);
/* The owners of the table have changed: from now on operations with another layout are refused, also those that wait for the
 * disk. Thread: owner. Blocks: no. @param moves under this layout, owners or quorums are changing */
void rf_store_set_layout(struct rf_store *store, uint64_t table, uint64_t layout, bool moves);
/* This store, or another one of the node, may be unsure about stamped writes up to this version. Thread: owner. Blocks: no. */
uint64_t rf_store_stamp_horizon(const struct rf_store *store);
/* All tables begin anew as after a restore (RF_LOSS_RESTORED), also those that come until that is over. Thread: owner. */
void rf_store_gather_again(struct rf_store *store);
/* The table's settings; NULL: the store does not know the table. Thread: owner. */
const struct rf_table_policy *rf_store_policy(const struct rf_store *store, uint64_t table);

/* A row of RF_TABLE_META as recovery left it. No other node has these rows, so after damage the node goes on with
 * what it can read, above the versions that may be hidden. */
struct rf_meta {
    struct rf_slice
        value; /* of the newest row that can be read; empty: there is none. Borrows the database's memory */
    uint64_t hlc; /* of that row, or the highest that a damaged or unread block may hide; 0: none */
};
/* For the start only, before the stores are used. RF_OK, RF_NO_MEMORY. Blocks: may read a file. */
RF_CHECKED struct rf_result rf_db_meta(struct rf_db *db, const char *key, struct rf_meta *ret_meta);

/* What recovery found, for the log. */
struct rf_recovery {
    uint64_t segments, records, torn_tails, damaged_segments;
    uint64_t files;           /* SSTables opened */
    uint64_t damaged_files;   /* named by a manifest, but damaged or not given by the disk */
    uint64_t deleted_files;   /* left by a crash */
    uint64_t adopted_files;   /* valid ones behind a manifest's bad tail */
    uint64_t lost_partitions; /* all rows of a table may be missing there (S31, D10) */
    uint64_t unclean_logs;    /* of shards: did not end in order (a crash) */
    uint64_t torn_ends;       /* those of them that end in an unreadable group */
    bool
        has_lost_all; /* the directory is from a backup or lacks its log, so all rows were recorded as lost */
    uint64_t memtable_peak; /* most bytes that all memtables took at a time */
};
struct rf_recovery rf_db_recovery(const struct rf_db *db);

/* ---- The store of one shard: implements rf_store_ops; `store` is the argument ------------- */
extern const struct rf_store_ops rf_lsm_ops;

/* The log: as rf_wal_begin/run/end; `end` turns waiting operations into completions for `poll`. */
bool rf_store_log_begin(struct rf_store *store);
/* Sets the time of a clock that never jumps, before log_begin: for syncs of tables with `interval`,
 * for marks when the log is idle, and for renewals of promises. Without it there are none. Thread: owner. */
void rf_store_set_log_time(struct rf_store *store, uint64_t mono_us);
/* When log_begin must be called although no operation has come; UINT64_MAX: never. Thread: owner. */
uint64_t rf_store_log_wake_us(const struct rf_store *store);
/* Ends the log in order: everything is synced, and the next start recognizes that. Nothing may be under way
 * or wait, and nothing may be submitted any more. Thread: owner. Blocks: yes. */
void rf_store_log_close(struct rf_store *store);
void rf_store_log_run(struct rf_store *store); /* the log thread; blocks */
void rf_store_log_end(struct rf_store *store);
/* Between log_begin and log_run: the run only copies a small group into the page cache. It syncs nothing,
 * opens no file and takes no space, so the owner can do it without another thread. */
bool rf_store_log_only_copies(const struct rf_store *store);
/* Has the log failed? Then nothing is acknowledged any more. Thread: owner. Blocks: no. */
bool rf_store_read_only(const struct rf_store *store);

/* How long the log should rest before its next group, in microseconds; 0: not at all. This slows writers
 * down while flushes or merges are behind: acknowledgements come later, and with them the next requests. The delay
 * grows smoothly, with the square of the part of the highest score (of the strategies, and of memory) that is above
 * 1000, up to 200 ms. Thread: owner. Blocks: no. */
uint64_t rf_store_delay_us(const struct rf_store *store);
/* That highest score: how far flushes and merges are behind, in thousandths of where writers begin to wait. The files of a large
 * copy count less for some minutes. Thread: owner. Blocks: no. */
uint64_t rf_store_backlog(const struct rf_store *store);

/* ---- Cold reads --------------------------------------------------------------------------- */

/* Operations whose blocks are not in memory wait (RF_PENDING) until a thread that may block has read
 * them: `begin` and `end` on the owner thread, `run` on any one thread in between; any number may be
 * under way. They hold the files that they read open. Later operations on the same key wait too. */
struct rf_cold_read;

/* The next one that is due; NULL: none. Cheap when there is none. Thread: owner. Blocks: no. */
struct rf_cold_read *rf_store_cold_begin(struct rf_store *store);
/* Thread: any one. Blocks: reads blocks, unless the operation's deadline is over: then it ends as BUSY.
 * @param now_us the monotonic clock of that deadline */
void rf_cold_read_run(struct rf_cold_read *read, uint64_t now_us);
/* Takes the result over and frees the read; completions come out of `poll`. One that was begun must be
 * run and ended before the database closes. Thread: owner. Blocks: no. */
void rf_store_cold_end(struct rf_store *store, struct rf_cold_read *read);

/* ---- Background jobs ---------------------------------------------------------------------- */

/* Flush, compaction and deletion run as jobs: `begin` and `end` on the owner thread, `step` on any one thread. A store runs
 * at most one flush, two merges and one deletion at a time. Each flush and merge holds its partition. A failed job changes
 * nothing. A flush or merge is tried again after a second, a deletion usually after a minute. */

/* Sets the time, before job_begin. Thread: owner. @param now its wall_ms is what another member agrees with (rf_shard_agreed_time); 0: not known.
 * @param confirmed_ms what a majority confirms: expired rows leave the disk by it. 0: not known, none do. */
void rf_store_set_time(struct rf_store *store, struct rf_time now, uint64_t confirmed_ms);
/* The next job that is due; NULL when there is none that can begin now. Cheap when nothing is
 * due. Thread: owner. Blocks: no. */
struct rf_job *rf_store_job_begin(struct rf_store *store);
/* Takes the result over and frees the job; one that is not finished is given up. RF_OK, or why it
 * failed. Thread: owner. Blocks: no. */
struct rf_result rf_store_job_end(struct rf_store *store, struct rf_job *job);

/* ---- Storage engines ---------------------------------------------------------------------- */

/* An engine may hang, so reads and jobs that call one come out of functions of their own, for threads that serve only its table.
 * They hold no partition. Thread of all functions, unless stated otherwise: owner. Blocks: no. */

/* Does a table of the store have an engine, or had it one? Else none of the following has work. */
bool rf_store_has_engines(const struct rf_store *store);
/* As rf_store_cold_begin. The read is run and ended like the others. @param ret_table whose engine it calls */
struct rf_cold_read *rf_store_engine_read_begin(struct rf_store *store, uint64_t *ret_table);
/* Is it a scan, which takes far longer than a look-up? Thread: any. */
bool rf_cold_read_is_scan(const struct rf_cold_read *read);
/* Call it about twice a second, after rf_store_set_time. It ends the operations whose reads have taken so long, as if the engine
 * were closed; completions come out of `poll`. The table's engine counts as closed until those reads have been ended, too. */
void rf_store_expire_reads(struct rf_store *store, uint64_t timeout_ms);
/* As rf_store_job_begin and _end; a table has one such job at a time. The store deals with its failure.
 * @param may_sweep the bandwidth for merges allows more */
struct rf_job *rf_store_engine_job_begin(struct rf_store *store, bool may_sweep);
void           rf_store_engine_job_end(struct rf_store *store, struct rf_job *job);
/* Is an owner down? Rows of such times are not left to a volatile engine alone (part/volatile.h). Thread: owner. */
void rf_store_set_outage(struct rf_store *store, bool lasts, uint64_t wall_ms);
/* Has a volatile engine begun empty, and are its rows not back yet? Thread: owner. */
bool rf_store_awaits_refill(const struct rf_store *store);
/* When the engines have stopped: logs the rows that volatile ones have taken with them. False: there are none. Thread: owner. */
bool rf_store_report_unsaved(const struct rf_store *store);
/* Logs the repair watermarks that have changed, which otherwise happens once a minute. False: the store has no room, or has failed. */
bool rf_store_save_all_marks(struct rf_store *store);
/* The node stops. From now on memtables go to files, and so do the rows of volatile engines; then all instances are closed. That
 * takes jobs of both kinds. */
void rf_store_stop_engines(struct rf_store *store);
/* Is that done, but for engines that hang? */
bool rf_store_engines_stopped(const struct rf_store *store);
/* Gives up the table's closed instances: their rows become losses, which other replicas refill. Returns their number. */
uint32_t rf_store_discard_engine(struct rf_store *store, uint64_t table);
/* Gives each instance its engine. For those whose table names another one now, and whose rows must move out, `load` gets a
 * description without a plugin, and returns an engine that it keeps, or NULL. Call it before the stores are used, after the tables
 * were added. */
void rf_db_load_former(struct rf_db *db,
                       struct rf_engine *(*load)(void *context, uint64_t table,
                                                 const struct rf_engine *described),
                       void *context);

/* The token ranges of a table that this node stored when it last ran (store_api/marks.h); borrowed. NULL if none are recorded.
 * Call it before the stores are used. */
const struct rf_marks *rf_db_stored_ranges(struct rf_db *db, uint64_t table);

/* Adds the parts of this store to `sum`, which begins as zeros. */
void rf_store_add_engine_status(const struct rf_store *store, uint64_t table,
                                struct rf_engine_status *sum);

/* ---- Secondary indexes -------------------------------------------------------------------- */

/* Indexes the rows that were written since the last call, and some others. Call it at the end of each turn; it is cheap when there are none.
 * Returns true if it should be called again at once. Thread: owner. Blocks: for the CPU time of the plugins. */
bool rf_store_index_rows(struct rf_store *store);
/* Adds the state of an index in this store to `sum`, which begins as zeros. Thread: owner. Blocks: no. */
void rf_store_add_index_status(const struct rf_store *store, uint64_t table, uint64_t signature,
                               struct rf_index_status *sum);

/* ---- Requests ----------------------------------------------------------------------------- */

/* Asks for a flush of all memtables, or for a merge of all files of each table and partition. The
 * work comes out of job_begin. Thread: owner. */
void rf_store_request_flush(struct rf_store *store);
void rf_store_request_compaction(struct rf_store *store);
/* Takes that request back. Merges that have begun go on. Thread: owner. */
void rf_store_cancel_compaction(struct rf_store *store);
/* Partitions of the store in which no such merge is to come, and no merge runs. Thread: owner. */
uint32_t rf_store_n_compacted(const struct rf_store *store);
/* When it is off (at first it is on), merges begin only on request, and files that
 * pile up do not slow writers down (S131). Thread: owner. */
void rf_store_set_compaction(struct rf_store *store, bool on);
/* All table files are read once in so many milliseconds; 0, as at first: never. Thread: owner. */
void rf_store_set_scrub(struct rf_store *store, uint64_t interval_ms);
/* Does a memtable wait for its flush, or is one being flushed? */
bool rf_store_flush_wanted(const struct rf_store *store);
/* Does a part wait for its major merge, or does one run? */
bool rf_store_compaction_wanted(const struct rf_store *store);

/* After job_begin and job_end: is the store done with its part of a snapshot? Then the thread of the first store must
 * be woken, which may have the rest to do. True once for each snapshot. Thread: owner. */
bool rf_snapshot_wakes_first(struct rf_store *store);
/* Reads a key's row at once, waiting for disk and engine, but not for the log: FOUND with a row whose blob the caller drops, ABSENT,
 * CANNOT_SAY or FAILED. For the simulator's checks. Thread: owner. Blocks: yes. */
enum rf_store_status rf_store_peek(struct rf_store *store, uint64_t table, uint64_t token,
                                   struct rf_slice key, struct rf_row *ret_row);
/* Checks every invariant of the store's parts. For tests and the simulator. Thread: owner. Blocks: no. */
void rf_store_check(const struct rf_store *store);

struct rf_store_stats {
    uint64_t applies, reads, scans, newer, memtable_hits;
    uint64_t bloom_negatives, files_asked, files_skipped; /* look-ups in files */
    uint64_t cache_hits, cache_misses, cache_admitted, cache_refused, cache_evicted, cache_removed;
    uint64_t cache_bytes, cache_rows; /* gauges */
    uint64_t block_cache_hits, block_cache_misses, block_cache_admitted, block_cache_refused;
    uint64_t block_cache_evicted, block_cache_index_misses;
    uint64_t block_cache_bytes, block_cache_blocks; /* gauges */
    uint64_t cold_reads, cold_waits; /* read from the disk; waited for such a read of their key */
    uint64_t cannot_say, damaged_blocks;
    uint64_t healed; /* rows that repairs have brought into token ranges with a loss */
    uint64_t
        memo_reach_ms; /* age of rf_store_stamp_horizon, divided so that the sum of all stores is their mean */
    uint64_t rebuilt_losses; /* that other nodes' rows have ended */
    uint64_t unread_blocks;  /* times that the disk did not give a block to a look-up */
    uint64_t damages;        /* gauge: token intervals in which rows are lost */
    uint64_t flushes, flushed_rows, flushed_bytes;
    uint64_t compactions, compacted_in_bytes, compacted_out_bytes;
    uint64_t dropped_rows;   /* left out by flush and compaction */
    uint64_t former_rows;    /* left out because other nodes own their ranges now */
    uint64_t expired_hints;  /* hints that expired in this store; dropped_rows includes them */
    uint64_t expired_values; /* values that became markers (D2) */
    uint64_t dropped_files;  /* deleted whole: nothing in them was needed any more (D2) */
    uint64_t scrubbed_bytes;
    /* The earliest of the last ends of the scrub in all partitions. 0: one has none yet; UINT64_MAX: none has needed a pass. */
    uint64_t scrub_ended_ms;
    uint64_t failed_jobs;
    uint64_t files, file_bytes, file_memory; /* gauges; memory that open files hold */
    uint64_t index_bytes; /* gauge: what all indexes and filters would take in the block cache */
    uint64_t reopened_files;
    uint64_t engine_bytes;    /* gauge: of the rows in storage engines that use the disk */
    uint64_t former_bytes;    /* gauge: of files, of ranges that the node has given up; estimated */
    uint64_t wal_live_bytes;  /* gauge: segments that are still needed */
    uint64_t lost_partitions; /* gauge */
    uint64_t wal_groups, wal_bytes, wal_records, wal_recycled;
    uint64_t memtable_bytes, memtable_rows; /* gauges */
    uint64_t snapshots_most;            /* gauge: the snapshots of the table that has the most */
    uint64_t snapshots, snapshot_bytes; /* gauges; their files may be in use by the table as well */
    uint64_t read_only; /* gauge, 1: the log failed; nothing is acknowledged any more */
};
/* Walks all files: once a second, not per request. Thread: owner. Blocks: no. */
struct rf_store_stats rf_store_stats(const struct rf_store *store);
/* What a table has in stores. A key counts once in each file and memtable that has it. */
struct rf_table_size {
    uint64_t files, file_bytes, file_rows;
    uint64_t file_tombstones; /* those of file_rows that are deleted, or markers of expired items */
    uint64_t moved_bytes;     /* those of file_bytes whose rows are in an instance too */
    uint64_t memtable_bytes, memtable_rows;
    uint64_t engine_bytes; /* in instances that are or were open */
    /* Of a table with key groups. An estimate: the sum of the largest ones of each file, memtable and instance. */
    struct rf_largest_groups largest;
};
/* Adds what the table has in this store to `sum`. Thread: owner. Blocks: no. */
void rf_store_add_size(const struct rf_store *store, uint64_t table, struct rf_table_size *sum);
/* Bytes of a table's rows in this store: files, memtables and instances. A file whose rows an instance has does not count.
 * Thread: owner. Blocks: no. */
uint64_t rf_store_table_bytes(const struct rf_store *store, uint64_t table);

#endif
