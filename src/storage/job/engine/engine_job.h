/* Jobs that call a storage engine. An engine may hang, so they hold no partition and change no manifest: they only read memtables
 * and files, to which they hold references. Ordinary jobs then record what they have done (README.md). */
#ifndef RF_STORAGE_JOB_ENGINE_ENGINE_JOB_H
#define RF_STORAGE_JOB_ENGINE_ENGINE_JOB_H

#include "storage/engine/batch.h"
#include "storage/job/job.h"

#define RF_ENGINE_STEP_BYTES (32u * 1024) /* of rows in one step */
#define RF_ENGINE_RETRY_MS 1000u

/* What is to happen with a part's instance (README.md). A part is in one state; they are bits so that a job can name several. */
enum rf_engine_state {
    RF_ENGINE_ABSENT = 1 << 0,
    RF_ENGINE_RECORDING = 1 << 1,
    RF_ENGINE_DISCARDED = 1 << 2,
    RF_ENGINE_DAMAGED = 1 << 3,
    RF_ENGINE_EXPORTING = 1 << 4,
    RF_ENGINE_LEAVING = 1 << 5,
    RF_ENGINE_CLOSED = 1 << 6,
    RF_ENGINE_PAUSED = 1 << 7,
    RF_ENGINE_FULL = 1 << 8,
    RF_ENGINE_SERVING = 1 << 9,
};

/* The first member of each kind's own struct. */
struct rf_engine_job {
    struct rf_store_table *table;
    struct rf_part        *part;     /* only the owner reads it, but for its partition's name */
    struct rf_instance    *instance; /* one reference; it may have left the part by the job's end */
    struct rf_data_file  **files;    /* one reference each */
    uint32_t               n_files;
    uint64_t               bytes; /* of rows handled so far */
    _Atomic bool           stop;  /* the next step gives up */
    _Atomic uint64_t       steps; /* that have ended */

    /* The owner watches its progress. */
    uint64_t began_ms, stepped_ms, seen_steps;
    bool     overdue;
};

/* ---- schedule.c. Thread: owner, unless stated otherwise. */
/* Takes note of what has changed for the store's instances. Cheap when nothing has. */
void rf_engines_advance(struct rf_jobs *jobs);

/* ---- state.c */
/* Does the table name an engine, or is something left of a former one? */
bool rf_table_has_engine(const struct rf_store_table *table);
/* The next part of the store whose table has or had an engine, as rf_tables_next. */
struct rf_part      *rf_engines_next(const struct rf_jobs *jobs, const struct rf_part *part);
enum rf_engine_state rf_engine_state_of(const struct rf_jobs *jobs, const struct rf_part *part);
/* Must the instance be copied into a file, or must that copy be kept? */
bool rf_engine_needs_export(const struct rf_jobs *jobs, const struct rf_part *part);
/* Gives the instance the plugin and the options that its table names now. */
void rf_engine_follow_policy(const struct rf_jobs *jobs, struct rf_part *part);

/* ---- engine_job.c */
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

/* ---- These begin a job, in the states that schedule.c names for its kind. NULL: the part needs none, or there is no memory. */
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
