/* Jobs that call a storage engine. An engine may hang, so they hold no partition and change no manifest: they only read memtables
 * and files, to which they hold references. Ordinary jobs then record what they have done (../../engine/README.md). */
#ifndef RF_STORAGE_JOB_ENGINE_ENGINE_JOB_H
#define RF_STORAGE_JOB_ENGINE_ENGINE_JOB_H

#include "storage/engine/batch.h"
#include "storage/job/job.h"

#define RF_ENGINE_STEP_BYTES (32u * 1024) /* of rows in one step */
#define RF_ENGINE_RETRY_MS 1000u

/* The first member of each kind's own struct. */
struct rf_engine_job {
    struct rf_store_table *table;
    struct rf_part        *part;     /* only the owner reads it, but for its partition's name */
    struct rf_instance    *instance; /* one reference; it may have left the part by the job's end */
    struct rf_data_file  **files;    /* one reference each */
    uint32_t               n_files;
    uint64_t               bytes; /* of rows handled so far */
    _Atomic bool           stop;  /* the next step gives up */
    _Atomic uint64_t       steps;
    /* The owner watches its progress. */
    uint64_t began_ms, stepped_ms, seen_steps;
    bool     overdue;
};

/* ---- schedule.c. Thread: owner, unless stated otherwise. */
/* Takes note of what has changed for the store's instances. Cheap when nothing has. */
void rf_engines_advance(struct rf_jobs *jobs);
/* The next part of the store whose table has or had an engine, as rf_tables_next. */
struct rf_part *rf_engines_next(const struct rf_jobs *jobs, const struct rf_part *part);
/* A job with zeroed memory of this size as `engine`, and room for references to the part's files. NULL without memory. */
struct rf_job *rf_engine_job_new(struct rf_jobs *jobs, const struct rf_job_ops *ops,
                                 struct rf_part *part, struct rf_instance *instance, size_t size);
void           rf_engine_job_hold(struct rf_engine_job *job, struct rf_data_file *file);
/* Frees a job that has not begun. */
void rf_engine_job_cancel(struct rf_job *job);
/* RF_CONFLICT if the job is to give up. Thread: the job's. */
RF_CHECKED struct rf_result rf_engine_job_go_on(const struct rf_engine_job *job);
/* The job has failed: notes its error with the engine, or else logs the result. */
void rf_engine_job_failed(struct rf_jobs *jobs, const struct rf_job *job,
                          const struct rf_engine_error *error, struct rf_result result);
/* May the part's instance get a batch now? */
bool rf_engine_takes_batches(const struct rf_jobs *jobs, const struct rf_part *part);
/* Must the instance be copied into a file, or must that copy be kept? */
bool rf_engine_needs_export(const struct rf_jobs *jobs, const struct rf_part *part);

/* ---- One function per kind that begins a job if the part needs one; NULL: it does not, or there is no memory */
struct rf_job *rf_engine_close_begin(struct rf_jobs *jobs, struct rf_part *part);
struct rf_job *rf_engine_open_begin(struct rf_jobs *jobs, struct rf_part *part);
struct rf_job *rf_transfer_memtable_begin(struct rf_jobs *jobs, struct rf_part *part);
struct rf_job *rf_transfer_files_begin(struct rf_jobs *jobs, struct rf_part *part);
struct rf_job *rf_export_begin(struct rf_jobs *jobs, struct rf_part *part);
struct rf_job *rf_sweep_begin(struct rf_jobs *jobs, struct rf_part *part);
extern const struct rf_job_ops rf_sweep_ops;

/* ---- export.c */
/* Deletes the copy of the part's instance, if there is one. */
void rf_export_discard(struct rf_jobs *jobs, struct rf_part *part);

#endif
