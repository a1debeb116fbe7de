/* Inside of background jobs: what all kinds have in common, and the table of operations of each kind. */
#ifndef RF_STORAGE_JOB_JOB_H
#define RF_STORAGE_JOB_JOB_H

#include "base/assert.h"
#include "storage/file/sst_writer.h"
#include "storage/job/compaction_filter.h"
#include "storage/part/merge_rows.h"

#define RF_RECORD_MAX 16u /* damages recorded by one job */
#define RF_TRIM_MAX 64u   /* files deleted by one job */

/* A kind of job. */
struct rf_job_ops {
    const char *name; /* in the log */
    /* A bounded piece of work; sets job->done with the last one. Thread: any one. Blocks. */
    struct rf_result (*step)(struct rf_job *job);
    /* Takes over what the job has made. Its partition is free again. @param result of its steps; RF_CONFLICT: the
     * job was given up. Thread: owner. Blocks: no. */
    void (*end)(struct rf_jobs *jobs, struct rf_job *job, struct rf_result result);
    void (*fini)(struct rf_job *job); /* frees what the job holds; NULL: nothing */
};

/* Flush and merge: rows are written into new files, which take the place of a memtable or of other files. */
struct rf_rewrite {
    enum { RF_REWRITE_START, RF_REWRITE_ROWS, RF_REWRITE_COMMIT } phase;
    struct rf_compaction_filter filter;
    struct rf_data_file       **inputs; /* none: a flush */
    uint32_t                    n_inputs;
    struct rf_data_file       **outputs;
    uint32_t                    n_outputs, max_outputs;
    uint32_t                    output_level;
    uint64_t                    output_max_bytes; /* 0: one file */
    struct rf_edit instance; /* with filter.drops_moved: the state in which it has those rows */
    struct rf_log_point
         flushed; /* the part's records before it are in files once the job has committed */
    bool drop;    /* the inputs are not needed any more: there is no output */
    bool major;   /* it is the merge that an operator has asked for */
    /* Such a merge of dead rows goes on without room for all its inputs, while the disk lasts: nothing else could empty a full one. */
    bool unreserved;
    bool planned;  /* the table's plugin planned the merge */
    bool uncached; /* the rows came by a copy: the output does not stay in the page cache */
    /* The job has called rf_manifest_commit. If that failed, the manifest may or may not name the outputs. */
    bool                  commit_tried;
    struct rf_merge_rows  merge;
    struct rf_sst_writer *writer;
    uint64_t              last_token; /* that it has got */
    bool                  separates;  /* a table of the node gets separating keys */
    uint64_t              writing;    /* number of its file */
    uint64_t              reserved;   /* bytes of the disk */
    uint64_t              bytes;      /* of rows handled so far */
    uint64_t              rows, in_bytes, out_bytes;
    uint64_t              room; /* bytes that the outputs may take */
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
    struct rf_edit      edits[3];
    uint32_t            n_edits;
    uint64_t            spare_file;
    struct rf_damage    loss; /* id 0: none */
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
    struct rf_part          *part;    /* whose partition it holds; NULL: none */
    struct rf_engine_job    *engine;  /* NULL: it calls no storage engine (engine_job.h) */
    union {
        struct rf_rewrite      rewrite;
        struct rf_trim         trim;
        struct rf_record       record;
        struct rf_retry        retry;
        struct rf_scrub        scrub;
        struct rf_snapshot_job snapshot;
        struct rf_instance_job instance;
    } as;
};

/* A new job; with a part it holds the partition, which is free. NULL without memory. */
struct rf_job *rf_job_new(struct rf_jobs *jobs, const struct rf_job_ops *ops, struct rf_part *part);
/* Frees a job that has not begun. */
void rf_job_cancel(struct rf_job *job);

/* ---- One function per kind that begins a job when one is due; NULL: none */
struct rf_job *rf_flush_begin(struct rf_jobs *jobs);
struct rf_job *rf_merge_begin(struct rf_jobs *jobs);
struct rf_job *rf_trim_begin(struct rf_jobs *jobs);
struct rf_job *rf_record_begin(struct rf_jobs *jobs);
struct rf_job *rf_retry_begin(struct rf_jobs *jobs);
struct rf_job *rf_scrub_begin(struct rf_jobs *jobs);
struct rf_job *rf_snapshot_begin(struct rf_jobs *jobs);
struct rf_job *rf_instance_record_begin(struct rf_jobs *jobs);

/* ---- flush.c */
/* Does the part want a flush that nothing holds up? */
bool rf_flush_possible(const struct rf_part *part);
/* Freezes the memtable that is to be flushed next. False: it waits for a sync of the log, which this asks for. */
bool rf_flush_prepare(struct rf_jobs *jobs, struct rf_part *part);
/* Does the part want its next memtable out of memory, and does no snapshot forbid that? */
bool rf_flush_wanted(const struct rf_part *part);

/* ---- merge.c */
extern const struct rf_job_ops rf_merge_ops;
/* After the part's files have changed: asks the strategy how far it is behind now. */
void rf_merge_update_score(struct rf_jobs *jobs, struct rf_part *part);

/* ---- trim.c */
/* The file is to be deleted. */
void rf_trim_add(struct rf_jobs *jobs, const struct rf_partition *partition, uint64_t file);
/* The same for a file that has left its part, once nobody reads it: a reader may have to open it again. Takes the part's reference. */
void rf_trim_retire(struct rf_jobs *jobs, struct rf_data_file *file);

/* ---- rewrite.c */
/* A flush or merge of the part; NULL without memory. */
struct rf_job   *rf_rewrite_new(struct rf_jobs *jobs, const struct rf_job_ops *ops,
                                struct rf_part *part, uint32_t n_inputs, uint32_t max_outputs);
struct rf_result rf_rewrite_step(struct rf_job *job);
/* The part's instance has got rows of the job's sources, so the job leaves them out. Before the first step. */
void rf_rewrite_leave_moved(struct rf_job *job, enum rf_moved moved);
/* Makes a table file of the partition. Of the options, only file, level and uncached are given. */
RF_CHECKED struct rf_result rf_output_open(const struct rf_job          *job,
                                           const struct rf_partition    *partition,
                                           const struct rf_table_policy *policy,
                                           struct rf_sst_options         options,
                                           struct rf_sst_writer        **ret_writer);
/* Finishes that file and opens it for reading. That checks its footer and top index, but not its sections. */
RF_CHECKED struct rf_result rf_output_close(const struct rf_job       *job,
                                            const struct rf_partition *partition,
                                            struct rf_sst_writer      *writer,
                                            struct rf_data_file      **ret_file);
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

/* ---- pick.c: what to merge */
#define RF_FILES_MAX 512u /* a strategy sees the newest so many files of a part */

struct rf_pick {
    uint32_t      inputs[RF_FILES_MAX]; /* indices into the part's files */
    uint32_t      n;
    uint32_t      score; /* as rf_pick_score; set also when there is nothing to merge */
    uint32_t      output_level;
    uint64_t      output_max_bytes; /* 0: one file */
    bool          drop;    /* nothing in the inputs is needed any more: there is no output */
    bool          bad;     /* the only input is a bad file */
    bool          planned; /* the table's plugin planned the merge */
    enum rf_moved moved;   /* which rows of the inputs the part's instance has got */
};
/* May a job take the file as an input? */
bool rf_pick_may_merge(const struct rf_data_file *file, const struct rf_place *place);
/* Chooses the next merge of the part. Files whose rows the instance has got come first, then those without a needed row, then a bad file, which is rewritten alone.
 * It takes all files, up to RF_FILES_MAX, for a major merge, or when one of the node's own tables has too many files or mostly
 * dead rows. Otherwise it takes the plan of the table's strategy, or else one file with many former rows.
 * False: there is nothing to merge.
 * @param free_bytes of the disk, for merges. Only a major merge may need more: it fails, and the operator gets the reason. */
bool rf_pick(const struct rf_part *part, const struct rf_place *place, uint64_t free_bytes,
             struct rf_pick *ret_pick);
/* Picks files whose rows the part's instance has got. False: there are none. */
bool rf_pick_moved(const struct rf_part *part, const struct rf_place *place,
                   struct rf_pick *ret_pick);
/* How far behind the part's merges are, in thousandths, by its strategy. */
uint32_t rf_pick_score(const struct rf_part *part, const struct rf_place *place,
                       uint64_t free_bytes);
/* Can time alone make work in the part: does something in its files expire, or wait to be purged? */
bool rf_pick_ages(const struct rf_part *part);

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

/* The disk space that a merge needs for the rows of this file. A weaker compression makes them grow, at most to their raw size. */
static inline uint64_t rf_merge_room(const struct rf_sst_info *info, enum rf_sst_codec codec)
{
    bool grows = info->codec != codec && info->codec != RF_SST_NONE && codec != RF_SST_ZSTD;
    return grows && info->raw_bytes > info->file_size ? info->raw_bytes : info->file_size;
}

#endif
