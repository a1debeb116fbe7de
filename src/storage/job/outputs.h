/* Writes the output SSTables of a flush, compaction or export. Rows must arrive in token order, and a file only ends between two tokens.
 * Thread: the job's, unless stated otherwise. */
#ifndef RF_STORAGE_JOB_OUTPUTS_H
#define RF_STORAGE_JOB_OUTPUTS_H

#include "storage/file/sst_writer.h"
#include "storage/job/index_builder.h"
#include "storage/job/jobs.h"

struct rf_outputs {
    /* The job sets these before `init`: */
    const struct rf_table_policy *policy; /* borrowed */
    /* Each file gets its index files, or else job/index_job.c builds them later. One reference, which `fini` drops; may be NULL. */
    struct rf_index_set *indexes;
    struct rf_space     *space; /* with `indexes` */
    /* The maximum size of a file. It is exceeded only if the rows of a single token need more. */
    uint64_t file_max;
    uint64_t split; /* the target size of a file, or 0 for none */
    /* If `split` is set, a new run (a sequence of non-overlapping files) starts after this many bytes. */
    uint64_t run_max;
    uint64_t run;       /* the id of the sorted run being written, or 0 */
    uint64_t run_bytes; /* the size of the current sorted run's finished files */
    /* The number of the next file; if 0, the manifest assigns the numbers. */
    uint64_t number;
    uint32_t level;
    bool     uncached; /* the files need not stay in the page cache */

    const struct rf_home *home;
    struct rf_partition  *partition;
    struct rf_data_file **files; /* the finished files */
    uint32_t              n, cap;
    uint64_t              bytes; /* the size of the finished files */
    struct rf_sst_writer *writer;
    struct rf_index_builder
            *builders[RF_INDEXES_MAX]; /* of the file being written; some may be NULL */
    uint64_t writing;                  /* the number of the file being written */
    uint64_t last_token;
};

/* Returns false if out of memory.
 * @param bytes an upper bound on the size of all rows to be written
 * Thread: owner. */
bool rf_outputs_init(struct rf_outputs *outputs, const struct rf_home *home,
                     struct rf_partition *partition, uint64_t bytes, uint32_t files_max);
/* Closes the files that are still in `files`. Thread: owner. */
void rf_outputs_fini(struct rf_outputs *outputs);
/* Returns whether the job must call rf_outputs_finish before it adds this row. */
bool rf_outputs_is_full(const struct rf_outputs *outputs, uint64_t token, const struct rf_row *row);
/* Adds a row, like rf_sst_writer_add. */
RF_CHECKED struct rf_result rf_outputs_add(struct rf_outputs *outputs, uint64_t token,
                                           const struct rf_row *row);
/* Finishes the file that is being written, if any, and opens it for reading. That checks its footer and top index. */
RF_CHECKED struct rf_result rf_outputs_finish(struct rf_outputs *outputs);
uint64_t                    rf_outputs_written(const struct rf_outputs *outputs); /* bytes so far */
/* After a failure: deletes the temporary files of the indexes of the file that is being written. */
void rf_outputs_give_up_indexes(struct rf_outputs *outputs);
/* Schedules all output files for deletion.
 * Thread: owner. */
void rf_outputs_discard(struct rf_outputs *outputs, struct rf_jobs *jobs);

#endif
