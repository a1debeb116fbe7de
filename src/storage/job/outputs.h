/* The SSTables that a flush, a compaction or an export writes. Rows come in token order, and a file ends between two tokens.
 * Thread: the job's, unless stated otherwise. */
#ifndef RF_STORAGE_JOB_OUTPUTS_H
#define RF_STORAGE_JOB_OUTPUTS_H

#include "storage/file/sst_writer.h"
#include "storage/job/jobs.h"

struct rf_outputs {
    /* The job sets these before `init`: */
    const struct rf_table_policy *policy;   /* borrowed */
    uint64_t                      file_max; /* no file is larger, unless one token needs more */
    uint64_t                      split; /* a file also ends once it has so many bytes; 0: never */
    uint64_t                      run_max; /* with `split`: a run ends once it has so many bytes */
    uint64_t                      run;     /* id of the run that is being written; 0: none yet */
    uint64_t                      run_bytes; /* of its finished files */
    uint64_t                      number; /* of the next file; 0: the manifest gives the numbers */
    uint32_t                      level;
    bool                          uncached; /* the files need not stay in the page cache */

    const struct rf_home *home;
    struct rf_partition  *partition;
    struct rf_data_file **files; /* the finished ones */
    uint32_t              n, cap;
    uint64_t              bytes; /* of those */
    struct rf_sst_writer *writer;
    uint64_t              writing; /* number of its file */
    uint64_t              last_token;
};

/* False without memory. Thread: owner. @param bytes an upper bound of the rows to come */
bool rf_outputs_init(struct rf_outputs *outputs, const struct rf_home *home,
                     struct rf_partition *partition, uint64_t bytes, uint32_t files_max);
/* Closes the files that are still listed. Thread: owner. */
void rf_outputs_fini(struct rf_outputs *outputs);
/* Must the job call rf_outputs_finish before it adds this row? */
bool rf_outputs_is_full(const struct rf_outputs *outputs, uint64_t token, const struct rf_row *row);
/* As rf_sst_writer_add. */
RF_CHECKED struct rf_result rf_outputs_add(struct rf_outputs *outputs, uint64_t token,
                                           const struct rf_row *row);
/* Finishes the file that is being written, if any, and opens it for reading. That checks its footer and top index. */
RF_CHECKED struct rf_result rf_outputs_finish(struct rf_outputs *outputs);
uint64_t                    rf_outputs_written(const struct rf_outputs *outputs); /* bytes so far */
/* Has all its files deleted. Thread: owner. */
void rf_outputs_discard(struct rf_outputs *outputs, struct rf_jobs *jobs);

#endif
