/* Background jobs of one store: flush, merge, deletion, recording of damages, snapshots.
 *
 * `begin` and `end` run on the owner thread, steps on any one thread. Only the job that holds a partition changes
 * its manifest and its lists of files. A merge holds it only to commit. Thread: owner, unless stated otherwise. */
#ifndef RF_STORAGE_JOB_JOBS_H
#define RF_STORAGE_JOB_JOBS_H

#include "storage/job/snapshot.h"
#include "storage/job/steps.h"
#include "storage/part/part.h"

#define RF_MERGES_MAX 2u /* of a store at a time */
#define RF_DOUBTFUL_MAX 16u
#define RF_GARBAGE_MAX                                                                             \
    4096u /* files that wait for their deletion; the next start deletes the others */

/* A file that is not needed any more. */
struct rf_garbage {
    const struct rf_partition *partition;
    uint64_t                   file;
    uint64_t signature, build; /* of an index file of `file`; signature 0: the data file itself */
};

struct rf_jobs {
    const struct rf_place *place;
    struct rf_tables      *tables;
    struct rf_log_queue   *log;
    struct rf_old_log     *old_log;
    struct rf_space_user  *disk;
    uint64_t               retry_at_ms; /* after a failed flush or record */
    uint64_t               memory_cap;  /* rf_jobs_set_headroom; 0: none */
    struct {
        bool     due;      /* one may be possible */
        uint32_t running;  /* one; during recovery one per partition */
        bool     waits;    /* for the log: no merge begins meanwhile */
        bool     was_full; /* the memtables were flushed when the disk became full */
        uint64_t
            frees_before; /* flushes were requested for all records of the log before this one */
        /* Of the flush that follows the running one: no merge takes it meanwhile. */
        const struct rf_partition *next;
    } flush;
    struct {
        bool     due; /* a part may want one */
        bool     off; /* merges begin only in parts with a major merge */
        uint32_t running;
        uint64_t retry_at_ms; /* after a failed one */
        uint64_t ages_at_ms;  /* when to look again for rows that have expired */
        uint64_t ask_at_ms;   /* when to ask all strategies again */
        uint64_t copied_ms;   /* the latest of all parts */
        uint32_t score;       /* highest of all parts; above 1000 writers are slowed down */
        uint32_t n_large;     /* of those that run */
        uint64_t
            unfinished_bytes; /* the lowest of all parts that have an unfinished compaction; 0: none has */
        struct rf_job
            *written[RF_MERGES_MAX]; /* they count as running, and wait to commit; or NULL */
    } merge;
    struct {
        bool     running;
        uint64_t at_ms, pause_until_ms;
    } garbage;
    struct {
        bool                 due, running;
        bool                 old_log;     /* the segments of earlier runs can go */
        uint64_t             retry_at_ms; /* after a failed one */
        uint64_t             look_at_ms;  /* when to measure the disk again */
        struct rf_data_file *retired; /* files that become garbage when their readers are done */
        struct rf_garbage   *garbage;
        uint32_t             n_garbage, cap_garbage;
        /* Outputs of rewrites whose commit has failed: the manifest may name them until its next commit. */
        struct rf_garbage doubtful[RF_DOUBTFUL_MAX];
        uint32_t          n_doubtful;
    } trim;
    struct {
        bool     due, running;
        uint64_t seen; /* of rf_loss_log.noted */
    } record;
    struct {
        uint64_t at_ms;
    } retry; /* what the disk did not give */
    struct {
        uint64_t interval_ms; /* 0: off */
        uint64_t at_ms;
        bool     running;
    } scrub;
    struct {
        bool     used; /* a table of the store has, or had, secondary indexes */
        bool     due, running;
        uint64_t look_at_ms; /* for work that had to wait */
    } index;
    struct rf_snapshot_part snapshot;
    struct {
        bool     used;       /* a table of the store has, or had, a storage engine */
        bool     due;        /* something has happened that concerns instances */
        uint64_t look_at_ms; /* they are looked at now and then anyway */
        bool     calls_due,
            records_due; /* a job may be due that calls an engine, or one that does not */
        bool                stopping;     /* the node stops */
        bool                removing;     /* a job deletes the directory of a retired instance */
        uint64_t            remove_at_ms; /* after a failed one */
        struct rf_instance *retired;      /* they have left their parts */
    } engines;
    struct {
        uint64_t flushes, flushed_rows, flushed_bytes;
        uint64_t merges, merged_in_bytes, merged_out_bytes;
        uint64_t former_rows, dropped_rows, expired_hints, expired_values, dropped_files;
        uint64_t scrubbed_bytes, failed;
    } counters;
};

void rf_jobs_init(struct rf_jobs *jobs, const struct rf_place *place, struct rf_tables *tables,
                  struct rf_log_queue *log, struct rf_old_log *old_log, struct rf_space_user *disk,
                  struct rf_snapshots *snapshots);
void rf_jobs_fini(struct rf_jobs *jobs);
void rf_jobs_check(const struct rf_jobs *jobs);

/* As rf_store_job_begin and rf_store_job_end in db.h. */
struct rf_job   *rf_jobs_begin(struct rf_jobs *jobs);
struct rf_result rf_jobs_end(struct rf_jobs *jobs, struct rf_job *job);

/* ---- What the other parts of the store ask for */
/* Makes the part due for a look by the merge job: its files have changed, or time has passed. */
void rf_jobs_files_changed(struct rf_jobs *jobs, struct rf_part *part);
/* The part has taken rows of a partner. During a large copy its merges wait. */
void rf_jobs_rows_copied(struct rf_jobs *jobs, struct rf_part *part, size_t bytes);
/* How far the merges are behind: the highest score of a part, or less during and after a large copy. */
uint32_t rf_jobs_merge_backlog(const struct rf_jobs *jobs);
/* As rf_store_set_scrub in db.h. */
void rf_jobs_set_scrub(struct rf_jobs *jobs, uint64_t interval_ms);
/* As scrub_ended_ms in struct rf_store_stats. */
uint64_t rf_jobs_scrubbed_ms(const struct rf_jobs *jobs);
/* There may be something to delete. @param old_log the segments of earlier runs. */
void rf_jobs_want_trim(struct rf_jobs *jobs, bool old_log);
/* At the end of recovery: the segments of earlier runs stay. A flush during recovery may have asked to delete them before all
 * memtables that need them existed. */
void rf_jobs_keep_old_log(struct rf_jobs *jobs);
/* During recovery: flushes the partition's largest memtable. The settings of tables are not known
 * yet, so the file gets the usual filter and compression.
 * NULL: there is none that is worth it, or no memory. */
struct rf_job *rf_jobs_flush_largest(struct rf_jobs *jobs, const struct rf_partition *partition);

/* ---- index_job.c: secondary indexes */
/* The table has indexes, in its policy or on the disk, and they may need work. */
void rf_jobs_indexes_changed(struct rf_jobs *jobs, struct rf_store_table *table);
/* Counts and logs an index file that cannot be used. */
void rf_index_note_corrupt(struct rf_part *part, struct rf_index_name name);

/* ---- engine/: storage engines */
/* The table has a new policy, or its parts have got instances at the start. */
void rf_jobs_engine_changed(struct rf_jobs *jobs, const struct rf_store_table *table);
/* Are the rows of the part's instance to move out of it? */
bool rf_jobs_is_leaving(const struct rf_jobs *jobs, const struct rf_part *part);
/* Takes over a reference to an instance that no manifest names, to close it and delete its directory. */
void rf_jobs_retire(struct rf_jobs *jobs, struct rf_instance *instance);
/* As rf_store_engine_job_begin, _engine_job_end, _stop_engines and _engines_stopped in db.h. */
struct rf_job *rf_jobs_engine_begin(struct rf_jobs *jobs, bool may_sweep);
void           rf_jobs_engine_end(struct rf_jobs *jobs, struct rf_job *job);
void           rf_jobs_stop_engines(struct rf_jobs *jobs);
bool           rf_jobs_engines_stopped(const struct rf_jobs *jobs);
/* May the instance have rows of ranges that the node has given up? */
bool rf_sweep_cleans_up(const struct rf_part *part);

/* ---- limits.c: memory and log. The node's limits are shared by its stores. */
/* After a row went into a memtable of the table: are limits reached? Marks what must be flushed. */
void rf_jobs_check_limits(struct rf_jobs *jobs, struct rf_store_table *table);
/* Asks for the flushes that keep the log within its limit. */
void rf_jobs_check_log(struct rf_jobs *jobs);
/* The size of the log's segments: smaller than the configured one if the log or the disk is small. */
uint64_t rf_jobs_segment_max(const struct rf_jobs *jobs);
/* As rf_jobs_check_limits, for all memtables together. True: a flush is due. */
bool rf_jobs_check_total(struct rf_jobs *jobs);
/* Bytes that the store's memtables may take; UINT64_MAX: no bound. */
uint64_t rf_jobs_memory_max(const struct rf_jobs *jobs);
/* As rf_store_set_headroom in db.h. */
void rf_jobs_set_headroom(struct rf_jobs *jobs, uint64_t bytes);
/* May another row be taken in? */
bool rf_jobs_have_room(const struct rf_jobs *jobs);
/* May a row of a copy or a comparison? These leave the last eighth of the room to clients. */
bool rf_jobs_have_room_for_copy(const struct rf_jobs *jobs);
/* The table was dropped: its memtables and files are looked at again. */
void rf_jobs_drop_table(struct rf_jobs *jobs, struct rf_store_table *table);

/* These implement, in this order, rf_store_request_flush, _request_compaction, _set_compaction, _flush_wanted, _compaction_wanted,
 * _cancel_compaction, _n_compacted, _backlog and _delay_us of db.h. */
void     rf_jobs_request_flush(struct rf_jobs *jobs);
void     rf_jobs_request_merge(struct rf_jobs *jobs);
void     rf_jobs_set_merging(struct rf_jobs *jobs, bool on);
bool     rf_jobs_flush_wanted(const struct rf_jobs *jobs);
bool     rf_jobs_merge_wanted(const struct rf_jobs *jobs);
void     rf_jobs_cancel_merge(struct rf_jobs *jobs);
uint32_t rf_jobs_n_merged(const struct rf_jobs *jobs);
uint64_t rf_jobs_backlog(const struct rf_jobs *jobs);
uint64_t rf_jobs_delay_us(const struct rf_jobs *jobs);

#endif
