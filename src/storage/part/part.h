/* The data of one shard: its tables, and each table's part in every partition: memtables and files.
 *
 * A part's files change only at the end of a job that holds the partition, on the owner thread. Other jobs take references to them. A frozen memtable
 * and an open file never change, so any thread may read them. Thread: owner, unless stated otherwise. */
#ifndef RF_STORAGE_PART_PART_H
#define RF_STORAGE_PART_PART_H

#include "store_api/marks.h"
#include "storage/engine/instance.h"
#include "storage/index/index_file.h"
#include "storage/wal/log_queue.h"
#include "storage/wal/old_log.h"
#include "storage/loss/losses.h"
#include "storage/part/memtable.h"
#include "storage/part/policy.h"
#include "storage/part/prefix_index.h"
#include "storage/part/recent.h"
#include "storage/part/row_cache.h"

/* Which rows of a frozen memtable or of a file the part's instance has got. */
enum rf_moved {
    RF_MOVED_NONE,
    RF_MOVED_UNDER_WAY, /* a transfer reads it */
    RF_MOVED_SOME,      /* the engine was full, and took only what made room */
    RF_MOVED_ALL,
    RF_MOVED_SHORT_KEYS, /* all but those that stay in files: rows with long keys, and the dead rows of a volatile instance */
    RF_MOVED_NEVER,      /* the file has only such rows */
};

static inline bool rf_moved_is_done(enum rf_moved moved)
{
    return moved == RF_MOVED_ALL || moved == RF_MOVED_SHORT_KEYS;
}

/* One SSTable of a part. */
struct rf_data_file {
    struct rf_sst *sst;
    uint64_t       number;
    uint32_t       level;
    uint32_t       refs; /* the part's, and those of reads of the disk under way */
    bool damaged;        /* not merged: what it has lost is not recorded, or no other node has it */
    /* Written by background jobs only: */
    bool          busy;      /* input of a merge */
    bool          unsound;   /* the scrub could not open it again, so a start would lose it */
    uint64_t      unread_ms; /* when a merge did not get a block of it; 0: never */
    enum rf_moved moved;
    uint64_t      dead_bytes,
        expiring_bytes; /* estimates of job/garbage.c: a rewrite would free them now, or soon */
    struct rf_resume
        resume; /* the manifest's; token 0: no unfinished compaction has passed any of its rows */
    /* Written by former.c only: the part of the file that the node has given up, in thousandths, under this layout. */
    uint32_t              former_share;
    uint64_t              former_layout;
    struct rf_index_file *indexes; /* a list, the newest first; it has a reference to each */
    uint64_t index_retry_at_ms;    /* after index_failures in a row of job/index_job.c; else 0 */
    uint32_t index_failures;
    struct rf_data_file *next_retired; /* job/trim.c: it was merged away, and is still being read */
};

/* The token range and newest version of a file. A part keeps them in one array, so that a look-up can rule out a file without visiting it. */
struct rf_file_bounds {
    uint64_t first_token;
    uint64_t width; /* the last token minus the first */
    uint64_t max_hlc;
};

/* What the tables of a partition share. */
struct rf_partition {
    uint32_t              number;
    bool                  busy;        /* a job holds it */
    struct rf_manifest    manifest;    /* of the job that holds the partition */
    struct rf_scrub_place scrub;       /* the owner thread's copy of the manifest's */
    uint64_t              scrub_at_ms; /* its next step, by the monotonic clock */
    uint64_t              last_loss;   /* highest number of a loss, in all tables */
    uint64_t              file_bytes;  /* of all tables */
    bool lost; /* rows of all tables are lost, also of those that are not known yet */
    bool
        restored; /* rows are being gathered after a restore: also those of tables that are not known yet */
};

/* How far a part is in a snapshot that is being taken. */
enum rf_hold {
    RF_HOLD_NONE,
    RF_HOLD_FREEZE, /* its memtable is to be frozen, together with those of the other parts */
    RF_HOLD_FLUSH,  /* its memtable is frozen and must be flushed */
    RF_HOLD_LINK,   /* its files are complete: none may come or go until they are linked */
    RF_HOLD_COPY,   /* they are linked, and its instance takes no batch until its rows are, too */
};

/* What jobs are to do with a part. Only they write it. */
struct rf_part_work {
    bool flush; /* the active memtable is to be flushed */
    bool look;  /* the strategy is to be asked: files changed, or time passed */
    bool major; /* an operator wants all runs merged into one; until that has ended */
    /* Pieces keep the tombstones that hide a row of another input, so a major compaction may need a second pass. */
    enum { RF_PASS_FIRST, RF_PASS_INCOMPLETE, RF_PASS_SECOND } major_pass;
    uint32_t major_failures;   /* its jobs that found no space */
    uint64_t major_run;        /* the output of its last piece */
    bool     postponed;        /* as in struct rf_pick, from the last `look` */
    uint64_t unfinished_bytes; /* likewise */
    uint32_t n_runs;           /* likewise */
    uint32_t score;       /* rf_pick_score (job/pick.h), as of the last flush, merge or `look` */
    uint32_t idle_merges; /* merges in a row that removed no row (job/merge.c); a flush resets it */
    enum rf_hold hold;
    uint64_t copied_ms; /* when rows of a large copy came last, by the monotonic clock; 0: never */
};

/* The last estimate of the part's garbage. Only job/garbage.c writes it. Times are by the monotonic clock. */
struct rf_part_garbage {
    bool     is_current, is_sampling;
    uint64_t bytes;        /* of the files that were sampled */
    uint64_t hidden_bytes; /* of rows that a newer one in another file replaces */
    uint64_t oldest_hlc;   /* of those */
    uint64_t dead_bytes;   /* that have expired, or may be purged */
    uint64_t sampled_ms;
    uint64_t flushed_rows, freed_bytes; /* since then */
    uint64_t seq, written_ms;           /* of the last write, up to a few seconds late */
    uint64_t flushed_ms;
};

/* Ranges that the node has given up. Only former.c writes it. */
struct rf_part_former {
    uint64_t
        layout; /* the marks name all ranges that the node keeps under this one; 0: not known */
    uint64_t
        merging; /* a merge leaves out the rows of other ranges, by this layout; 0: none does */
    uint32_t n_merging; /* that merge, and a sweep of the instance */
    uint64_t
        purged_ms; /* when a merge of this run deleted such rows last; 0: never. Written by merges */
    atomic_bool stop; /* that merge must stop */
};

/* What jobs note about a part's instance. Only they write it; rf_engine_state_of says what follows from it. */
struct rf_part_engine {
    bool          takes_memtables; /* they wait for a transfer instead of a flush */
    enum rf_moved frozen;
    bool          drained;   /* files can go, because the instance has their rows */
    bool          recording; /* a commit decides between the instance and its copy */
    bool          note_due;  /* the manifest is to be written, even if nothing else needs that */
    bool          discards;  /* an operator has given the instance up */
    bool          has_only_copy; /* a volatile instance has a marker that no memtable or file has */
    /* That of an operator. RENEWING: it is over, and the rows now pass through a file into a new instance. */
    enum { RF_SWEEP_NONE, RF_SWEEP_WANTED, RF_SWEEP_RUNNING, RF_SWEEP_RENEWING } sweep;
    bool has_export;              /* the instance was copied, and has taken no batch since */
    struct rf_data_file **export; /* the files of that copy, which no manifest names */
    uint32_t n_export;
    uint64_t
        spare_file; /* the first of the numbers that the manifest has given for them; 0: none */
    uint64_t retry_at_ms; /* of a copy or a change of the manifest */
    uint64_t sweep_at_ms; /* no sweep begins by itself before */
    uint64_t flush_at_ms; /* while the engine is full */
    uint32_t idle_sweeps; /* in a row that removed little */
    uint32_t lost;        /* instances of this run that have lost rows */
};

/* The secondary indexes of a part's memtables (memtable_index.h). */
struct rf_part_indexing {
    struct rf_memtable_indexes *active, *frozen; /* NULL: none */
    bool                        is_due; /* it is in the store's list of parts with rows to index */
    struct rf_part             *next_due;
};

/* As in struct rf_index_status. */
struct rf_index_counters {
    uint64_t signature; /* 0: unused */
    uint64_t corrupt_files, changed_files;
};

/* The calls of a table's engine that a store has under way. */
struct rf_table_engine {
    struct rf_job *job; /* at most one at a time */
    uint32_t
        overdue; /* calls that take too long. While there is one, all instances count as closed */
    uint32_t n_waiting; /* operations that wait for the engine */
    uint32_t n_instances;
};

/* One table in one partition. */
struct rf_part {
    struct rf_store_table *table;
    struct rf_partition   *partition;
    struct rf_memtable    *active; /* NULL when empty */
    struct rf_memtable    *frozen; /* being flushed, or waiting for the next try */
    bool                   active_pins, frozen_pins; /* they hold rows of earlier runs' logs */
    bool flushed_early; /* such rows were flushed while others stayed: a restart replays both */
    struct rf_data_file   **files;  /* newest first */
    struct rf_file_bounds  *bounds; /* one for each of `files` */
    uint32_t                n_files, cap_files;
    struct rf_losses        losses;
    struct rf_marks        *marks;  /* NULL: nothing is known to be equal on other nodes */
    struct rf_recent        recent; /* of a table that other nodes have, too */
    struct rf_part_work     work;
    struct rf_part_garbage  garbage;
    struct rf_part_former   former;
    struct rf_part_indexing indexing;
    struct rf_instance
        *instance; /* of a storage engine; NULL: all rows are in memtables and files */
    struct rf_part_engine engine;
    struct {
        uint64_t hlc;     /* no row that a volatile engine has lost is newer; 0: it has lost none */
        uint64_t last_id; /* of the latest loss that this includes */
    } volatile_loss;      /* storage/volatile_loss.c */
};

/* A table's data in one store. Stays where it is. */
struct rf_store_table {
    uint64_t                      id;
    uint64_t                      layout;          /* rf_store_set_layout */
    bool                          moves;           /* likewise */
    uint64_t                      layout_changes;  /* how often `layout` has changed */
    bool                          has_policy;      /* rf_store_set_policy was called */
    bool                          has_had_indexes; /* in its policy, or on the disk */
    struct rf_index_counters      index_counters[RF_INDEXES_MAX];
    const struct rf_table_traits *traits;
    struct rf_table_policy        policy;
    struct rf_part        *parts; /* by partition; only those of the store's shard are used */
    struct rf_row_cache   *cache; /* NULL: none */
    size_t                 growing_bytes; /* of the active memtables for which no flush was asked */
    struct rf_table_engine engine;
    struct rf_store_table *next; /* in the order of ids */
};

/* Memory that look-ups use again and again; one look-up at a time. */
struct rf_find_room {
    struct rf_sst_block blocks[2]; /* of the best row so far, and the one being read */
    struct rf_blob     *joined;    /* the best row so far, when it is joined of several */
    struct rf_fault    *faults;    /* blocks that the look-up could not read */
    uint32_t            n_faults, cap_faults;
    struct rf_buf       entry; /* what the instance has of the key */
};

struct rf_tables {
    const struct rf_place  *place;
    struct rf_partition    *partitions; /* of the node */
    struct rf_old_log      *old_log;
    struct rf_store_table **list; /* in the order of ids */
    uint32_t                n, cap;
    size_t                  memory;      /* bytes of all memtables */
    struct rf_block_cache  *block_cache; /* NULL: none */
    struct rf_find_room     room;
    struct rf_find_room
        record_room; /* for the record of an idempotency key, looked up after the row */
    struct rf_loss_log       losses;
    struct rf_prefix_indexes prefixes;
    struct {
        struct rf_part *due;         /* a list of the parts whose memtables have rows to index */
        uint64_t        retry_at_ms; /* when all parts are due again; 0: never */
    } indexing;
    uint64_t hints_seq; /* the log had this sequence when hints settled last (RF_SETTLING_HINTS) */
    /* Counters of look-ups, and of row caches that were replaced. */
    uint64_t                  bloom_negatives, files_asked, files_skipped;
    struct rf_row_cache_stats former_caches;
};

/* ---- tables.c */
/* With the node's own tables. RF_OK, RF_NO_MEMORY; `fini` frees in both cases. */
RF_CHECKED struct rf_result rf_tables_init(struct rf_tables *tables, const struct rf_place *place,
                                           struct rf_partition *partitions,
                                           struct rf_old_log   *old_log);
void                        rf_tables_fini(struct rf_tables *tables);
void                        rf_tables_check(const struct rf_tables *tables);
/* The table; NULL: the store does not know it. */
struct rf_store_table *rf_tables_find(const struct rf_tables *tables, uint64_t id);
/* The table, which is made when it is missing; NULL without memory. */
struct rf_store_table *rf_tables_get(struct rf_tables *tables, uint64_t id);
/* All parts of the store, one after the other: the one behind `part`, or the first one (NULL). NULL at the end. */
struct rf_part *rf_tables_next(const struct rf_tables *tables, const struct rf_part *part);
/* The part that has the token. */
static inline struct rf_part *rf_table_part(const struct rf_tables      *tables,
                                            const struct rf_store_table *table, uint64_t token)
{
    return &table->parts[rf_partition_of(tables->place->home, token)];
}
/* Gives the table's row cache another size, and empties it. RF_OK, RF_NO_MEMORY: the table has no cache. */
RF_CHECKED struct rf_result rf_tables_resize_cache(struct rf_tables      *tables,
                                                   struct rf_store_table *table,
                                                   uint64_t               node_bytes);
/* May all rows of one of the tables be missing in the partition? */
bool rf_tables_lost(const struct rf_tables *tables, uint32_t partition);
/* Returns the counters of an index. A new one takes over those of an index that the table does not have. */
struct rf_index_counters *rf_index_counters_of(struct rf_store_table *table, uint64_t signature);
/* Recovery has changed memtables on many threads: adds up what they take. */
void rf_tables_count_memory(struct rf_tables *tables);

/* ---- part.c: memtables */
/* As rf_memtable_reserve, for the next rf_part_put. */
bool rf_part_make_room(struct rf_tables *tables, struct rf_part *part, const struct rf_row *row);
/* Puts a row into the part's memtable, also over a newer one. @param seq its sequence in the log.
 * As rf_memtable_put. */
RF_CHECKED struct rf_result rf_part_put(struct rf_tables *tables, struct rf_part *part,
                                        uint64_t token, const struct rf_row *row, uint64_t seq);
/* Puts a marker that the part's instance has, too, unless the memtable has a newer row. As rf_memtable_put. */
RF_CHECKED struct rf_result rf_part_put_marker(struct rf_tables *tables, struct rf_part *part,
                                               uint64_t token, const struct rf_row *row,
                                               uint64_t seq);
/* Puts a row of an earlier run's log in, unless the memtable has a newer one. Its bytes are counted later
 * (rf_tables_count_memory). Thread: the one that recovers the partition. */
RF_CHECKED struct rf_result rf_part_recover(struct rf_part *part, struct rf_old_log *old_log,
                                            uint64_t token, const struct rf_row *row);
/* Counts more memory for one of the part's two memtables. */
void rf_part_charge(struct rf_tables *tables, struct rf_part *part, struct rf_memtable *memtable,
                    size_t bytes);
/* Asks for a flush of the active memtable. False: there is none, or it was asked for. */
bool rf_part_want_flush(struct rf_part *part);
/* Freezes the active memtable for its flush. The part must have an active memtable and no frozen one. */
void rf_part_freeze(struct rf_part *part);
/* The frozen memtable is in a file. True: no memtable holds rows of earlier runs' logs any more.
 * @param recorded the manifest counts its rows as flushed */
bool   rf_part_drop_frozen(struct rf_tables *tables, struct rf_part *part, bool recorded);
size_t rf_part_memory(const struct rf_part *part);
/* Returns a lower bound of the versions of values in the active memtable, or 0 when a restart would replay flushed rows with it.
 * @param frozen include the frozen memtable */
uint64_t rf_part_memory_min_hlc(const struct rf_part *part, bool frozen);
/* Returns the sequence number of the first record of the log that the active memtable holds; UINT64_MAX: none.
 * @param frozen include the frozen memtable */
uint64_t rf_part_first_seq(const struct rf_part *part, bool frozen);

/* Can the part's instance be read now, or as soon as it is open? */
static inline bool rf_part_engine_answers(const struct rf_part *part)
{
    return part->instance->status <= RF_INSTANCE_OPEN && part->table->engine.overdue == 0;
}

/* ---- part.c: files */
/* An entry for an open table file; NULL without memory. */
struct rf_data_file *rf_data_file_new(struct rf_sst *sst);
/* One reference less; the last one closes the file. */
void rf_data_file_drop(struct rf_data_file *file);
/* Takes over the reference to an index file. */
void rf_data_file_add_index(struct rf_data_file *file, struct rf_index_file *index);
bool rf_part_has(const struct rf_part *part, const struct rf_data_file *file);
/* Room for n more files. RF_OK, RF_NO_MEMORY. */
RF_CHECKED struct rf_result rf_part_reserve(struct rf_part *part, uint32_t n);
/* Inserts the file, newest first. Call rf_part_reserve before. */
void rf_part_insert(struct rf_part *part, struct rf_data_file *file);
void rf_part_remove(struct rf_part *part, const struct rf_data_file *file);
/* The first file from position `at` on whose tokens include this one; n_files: there is none. Each run has at most one such file. */
static inline uint32_t rf_part_next_covering(const struct rf_part *part, uint32_t at,
                                             uint64_t token)
{
    while (at < part->n_files && token - part->bounds[at].first_token > part->bounds[at].width) {
        at++;
    }
    return at;
}
/* Gives the files their `resume` from the manifest, which no job may hold. */
void rf_part_copy_resumes(struct rf_part *part);
/* Do the rows that the part lacks come back without help? They do after a restore, and after the crash of a volatile engine. */
bool rf_part_is_refilling(const struct rf_part *part);
/* A block of the file is damaged: hides the keys that it may have, also from the row cache. */
void rf_part_note_damage(struct rf_part *part, struct rf_data_file *file,
                         const struct rf_sst_extent *block);

#endif
