/* Inside of background jobs: what all kinds have in common, and the table of operations of each kind. */
#ifndef RF_STORAGE_JOB_JOB_H
#define RF_STORAGE_JOB_JOB_H

#include "base/assert.h"
#include "storage/job/compaction_filter.h"
#include "storage/job/outputs.h"
#include "storage/job/pick.h"

#define RF_RECORD_MAX 16u    /* damages recorded by one job */
#define RF_TRIM_MAX 64u      /* files deleted by one job */
#define RF_OUTPUTS_MAX 8192u /* files written by one job */

/* A kind of job. */
struct rf_job_ops {
    const char *name; /* in the log */
    /* A bounded piece of work; sets job->done with the last one. Thread: any one. Blocks. */
    struct rf_result (*step)(struct rf_job *job);
    /* Takes over what the job has made. Its partition is free again. @param result of its steps; RF_CONFLICT: the
     * job was given up. Thread: owner. Blocks: no. */
    void (*end)(struct rf_jobs *jobs, struct rf_job *job, struct rf_result result);
    void (*fini)(struct rf_job *job); /* frees what the job holds; NULL: nothing */
    bool is_independent;              /* no flush or compaction needs this job to succeed */
};

/* Flush and merge: rows are written into new files, which take the place of a memtable or of other files. */
struct rf_rewrite {
    /* A merge is WRITTEN while it waits for its partition. */
    enum { RF_REWRITE_START, RF_REWRITE_ROWS, RF_REWRITE_WRITTEN, RF_REWRITE_COMMIT } phase;
    struct rf_pick              pick; /* without inputs: a flush */
    struct rf_compaction_filter filter;
    struct rf_outputs           outputs;
    uint64_t next_token; /* the next piece begins here; 0: this is the last one */
    uint64_t last_loss;  /* of the partition, when the job began */
    uint64_t layout;     /* of the table, likewise */
    struct rf_edit
        instance; /* of the part, if it has one; with filter.drops_moved: the state in which it has those rows */
    struct rf_log_point
         flushed;      /* the part's records before it are in files once the job has committed */
    bool is_large;     /* as in struct rf_pick_limits */
    bool is_requested; /* it began while the part's major compaction was wanted */
    bool
        is_drained; /* the inputs have only rows that the instance does not take, and it has no older ones of their keys */
    bool drops_former_file; /* it deletes a file of ranges that the node has given up */
    /* Such a merge of dead rows goes on without room for all its inputs, while the disk lasts: nothing else could empty a full one. */
    bool unreserved;
    bool shared_space; /* other jobs had reserved space at its last step */
    /* The job has called rf_manifest_commit. If that failed, the manifest may or may not name the outputs. */
    bool                 commit_tried;
    struct rf_merge_rows merge;
    uint64_t             reserved;    /* bytes of the disk */
    uint64_t             memory;      /* bytes claimed from rf_home.merge_memory */
    uint64_t             bytes;       /* of rows handled so far */
    uint64_t             rows;        /* written */
    bool                 has_removed; /* it has left out a row */
    uint64_t             room;        /* bytes that the outputs may take */
};

/* Of one file, in samples. */
struct rf_file_estimate {
    double dead, expiring;
};

/* Rows are sampled to estimate the garbage (garbage.h). */
struct rf_estimate {
    struct rf_compaction_filter filter; /* with all files of the part */
    struct rf_file_estimate    *files;
    uint64_t                    bytes, read_bytes;
    uint32_t                    n_samples;
    double                      hidden, dead; /* in samples */
    uint64_t                    oldest_hlc;   /* of hidden rows */
    struct rf_buf               live;         /* token and key of each other row */
};

/* Deletion: files that no manifest names, then segments of the log, oldest first. */
struct rf_trim {
    bool              only_looks; /* measures the disk */
    struct rf_garbage garbage[RF_TRIM_MAX];
    uint32_t          n_garbage;
    bool              old_log; /* all segments of earlier runs */
    bool              spare;   /* the first of `segments` becomes a spare segment of the log */
    uint64_t          unspared[RF_WAL_SPARES_MAX]; /* spare segments that an idle log gives back */
    uint32_t          n_unspared;
    uint64_t          segments[RF_TRIM_MAX];
    uint32_t          n_segments;
    uint32_t          n_done;
};

/* Damages are put into the manifest. */
struct rf_record {
    struct rf_damage damages[RF_RECORD_MAX];
    uint32_t         n;
};

/* A file or a block that the disk did not give is read again. */
struct rf_retry {
    uint64_t             damage; /* of a file that is not open; 0: it is a block */
    uint64_t             number;
    struct rf_sst_extent block;  /* as it was noted */
    struct rf_sst_extent failed; /* what the disk did not give this time */
    struct rf_data_file *file;   /* that has the block; or that could be opened */
    bool last; /* it is lost if the disk does not give it this time either, but works */
    bool given, lost;
};

/* Some blocks of one file are checked. */
struct rf_scrub {
    struct rf_scrub_place place;
    struct rf_data_file  *file;       /* NULL: the pass is over */
    uint64_t              left_bytes; /* of the pass, before this step */
    uint64_t              bytes;
    enum rf_rc            fault; /* of `failed` */
    struct rf_sst_extent  failed;
    bool must_rewrite; /* the next start could not open the file, or a filter is damaged */
};

/* A part's files are linked, a snapshot gets its manifest, or is removed. */
struct rf_snapshot_job {
    const struct rf_snapshot_run *run; /* NULL: it removes one that was taken before */
    char                          name[RF_SNAPSHOT_NAME_SIZE];
    uint64_t                     *files; /* numbers */
    uint32_t                      n_files, n_linked;
};

/* What the manifest says of a part's instance is changed. */
struct rf_instance_job {
    struct rf_instance *instance; /* one reference */
    struct rf_edit     *edits;
    uint32_t            n_edits;
    uint64_t            spare_file;
    struct rf_damage    loss; /* id 0: none */
};

/* An index file of a data file is built or deleted. */
struct rf_index_job {
    struct rf_data_file         *file; /* one reference */
    struct rf_index_name         removed;
    struct rf_index_set         *set; /* one reference */
    const struct rf_table_index *index;
    struct rf_key_groups         groups;
    struct rf_damage            *lost; /* a copy of the part's */
    uint32_t                     n_lost;
    struct rf_merge_rows         merge;
    struct rf_index_builder     *builder;
    struct rf_index_file        *built;
    uint64_t                     bytes; /* of rows handled so far */
};

struct rf_job {
    const struct rf_job_ops *ops;
    bool                     done;
    struct rf_result         result; /* of its steps: RF_OK so far, or why it failed */
    struct rf_jobs          *jobs;   /* of the owner thread; steps read only its old_log */
    const struct rf_home    *home;
    struct rf_space         *space;
    uint32_t                 shard;
    uint64_t                 wall_ms; /* when it began */
    struct rf_part          *part;    /* may be NULL */
    bool                     holds;   /* the part's partition */
    struct rf_engine_job    *engine;  /* NULL: it calls no storage engine (engine_job.h) */
    union {
        struct rf_rewrite      rewrite;
        struct rf_estimate     estimate;
        struct rf_trim         trim;
        struct rf_record       record;
        struct rf_retry        retry;
        struct rf_scrub        scrub;
        struct rf_snapshot_job snapshot;
        struct rf_instance_job instance;
        struct rf_index_job    index;
    } as;
};

/* A new job; with a part it holds the partition, which is free. NULL without memory. */
struct rf_job *rf_job_new(struct rf_jobs *jobs, const struct rf_job_ops *ops, struct rf_part *part);
/* A new job that works on the part beside other jobs. NULL without memory. */
struct rf_job *rf_job_new_beside(struct rf_jobs *jobs, const struct rf_job_ops *ops,
                                 struct rf_part *part);
/* From now on the job holds its part's partition, which is free. */
void rf_job_hold(struct rf_job *job);
/* Frees a job that has not begun. */
void rf_job_cancel(struct rf_job *job);

/* ---- One function per kind that begins a job when one is due; NULL: none */
struct rf_job *rf_flush_begin(struct rf_jobs *jobs);
struct rf_job *rf_merge_begin(struct rf_jobs *jobs);
struct rf_job *rf_merge_commit_begin(struct rf_jobs *jobs);
struct rf_job *rf_garbage_begin(struct rf_jobs *jobs);
struct rf_job *rf_trim_begin(struct rf_jobs *jobs);
struct rf_job *rf_record_begin(struct rf_jobs *jobs);
struct rf_job *rf_retry_begin(struct rf_jobs *jobs);
struct rf_job *rf_scrub_begin(struct rf_jobs *jobs);
struct rf_job *rf_snapshot_begin(struct rf_jobs *jobs);
struct rf_job *rf_instance_record_begin(struct rf_jobs *jobs);
struct rf_job *rf_index_job_begin(struct rf_jobs *jobs);

/* ---- index_job.c */
extern const struct rf_job_ops rf_index_build_ops;

/* ---- flush.c */
/* Does the part want a flush that nothing holds up? */
bool rf_flush_possible(const struct rf_part *part);
/* Freezes the memtable that is to be flushed next. False: it waits for a sync of the log, which this asks for. */
bool rf_flush_prepare(struct rf_jobs *jobs, struct rf_part *part);
/* Does the part want its next memtable out of memory, and does no snapshot forbid that? */
bool rf_flush_wanted(const struct rf_part *part);

/* ---- merge.c */
extern const struct rf_job_ops rf_merge_ops;
/* Does the operator's major compaction fail if this merge has failed? */
bool rf_merge_decides_major(const struct rf_job *job);
/* If the job is a merge that has written its files, keeps it until it can commit, and returns true. */
bool rf_merge_keep_written(struct rf_jobs *jobs, struct rf_job *job);
/* After the part's files have changed: asks the strategy how far it is behind now. */
void rf_merge_update_score(struct rf_jobs *jobs, struct rf_part *part);

/* ---- trim.c */
/* The file is to be deleted. */
void rf_trim_add(struct rf_jobs *jobs, const struct rf_partition *partition, uint64_t file);
/* The same for the index files of a data file. */
void rf_trim_add_indexes(struct rf_jobs *jobs, const struct rf_partition *partition,
                         const struct rf_data_file *file);
/* The same for a file that has left its part, once nobody reads it: a reader may have to open it again. Takes the part's reference. */
void rf_trim_retire(struct rf_jobs *jobs, struct rf_data_file *file);

/* ---- rewrite.c */
/* Prepares a new flush or merge, whose `pick` is set. False without memory. */
bool rf_rewrite_init(struct rf_job *job);
/* The job holds its partition, and so knows what it commits. False without memory. Owner. */
bool rf_rewrite_prepare_commit(struct rf_job *job);
/* Does this input go with the job's commit? */
bool             rf_rewrite_has_passed(const struct rf_rewrite *self, uint32_t input);
struct rf_result rf_rewrite_step(struct rf_job *job);
/* The part's instance has got rows of the job's sources, so the job leaves them out. Before the first step. */
void rf_rewrite_leave_moved(struct rf_job *job, enum rf_moved moved);
/* Notes the block at which a merge of these files has failed. A later one skips a damaged block. After EIO, rf_pick_may_merge leaves
 * the file out for a while, so that the other files can be merged. retry.c ends that wait when it can read the block. Owner. */
void rf_note_unreadable(struct rf_jobs *jobs, struct rf_part *part,
                        const struct rf_merge_rows *merge, struct rf_data_file *const *inputs,
                        uint32_t n_inputs, enum rf_rc why);
/* Puts the new files into the part. The caller removes the inputs or the frozen memtable that they replace. Owner. */
void rf_rewrite_take_outputs(struct rf_jobs *jobs, struct rf_job *job);
/* Takes back what a failed job has made. Owner. */
void rf_rewrite_undo(struct rf_jobs *jobs, struct rf_job *job);
void rf_rewrite_fini(struct rf_job *job);

/* ---- snapshot_files.c: steps of a part's files, of the manifest, and of a removal */
struct rf_result rf_snapshot_step_link(struct rf_job *job);
struct rf_result rf_snapshot_step_seal(struct rf_job *job);
struct rf_result rf_snapshot_step_unmake(struct rf_job *job);

/* ---- snapshot.c */
/* Takes part in a snapshot: notices that one was asked for, freezes memtables, gives up. Cheap when there is
 * none. */
void rf_snapshot_advance(struct rf_jobs *jobs);
/* The store does no more jobs: its log has failed. */
void rf_snapshot_give_up(struct rf_jobs *jobs);
/* The copy of a part's instance has failed. */
void rf_snapshot_copy_failed(struct rf_jobs *jobs, const struct rf_part *part,
                             struct rf_result why);
/* A flush of the part is over. */
void rf_snapshot_flushed(struct rf_jobs *jobs, struct rf_part *part, struct rf_result result);

#endif
