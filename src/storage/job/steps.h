/* What threads that do not own a store may do with its background jobs. */
#ifndef RF_STORAGE_JOB_STEPS_H
#define RF_STORAGE_JOB_STEPS_H

#include <stdbool.h>
#include <stdint.h>

struct rf_job;

/* Does a bounded piece of work (about 32 KiB). True when the job is finished. Thread: any one.
 * Blocks: yes. */
bool rf_job_step(struct rf_job *job);
/* Is it a merge, a sweep or the build of an index, for which the limit of bandwidth holds? Thread: the one that steps. */
bool rf_job_is_merge(const struct rf_job *job);
/* What an operator can wait for. */
enum rf_job_goal { RF_GOAL_FLUSH = 1, RF_GOAL_COMPACTION = 2 };
/* The set of enum rf_job_goal that fail if this job fails. Thread: the store's owner, before the job ends. */
unsigned rf_job_goals(const struct rf_job *job);
/* Bytes of rows that a flush, a merge, the build of an index or a job of an engine has handled; 0 for other jobs. Thread: the one that steps. */
uint64_t rf_job_bytes(const struct rf_job *job);
/* The table whose storage engine the job calls. Thread: any. */
uint64_t rf_job_engine_table(const struct rf_job *job);

#endif
