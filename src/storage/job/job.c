/* Which job is next, and what the beginning and the end of all kinds have in common. */
#include "base/log.h"
#include "base/mem.h"
#include "storage/job/engine/engine_job.h"

void rf_jobs_init(struct rf_jobs *jobs, const struct rf_place *place, struct rf_tables *tables,
                  struct rf_log_queue *log, struct rf_old_log *old_log, struct rf_space_user *disk,
                  struct rf_snapshots *snapshots)
{
    *jobs = (struct rf_jobs){.place = place,
                             .tables = tables,
                             .log = log,
                             .old_log = old_log,
                             .disk = disk,
                             .snapshot = {.all = snapshots}};
}

void rf_jobs_fini(struct rf_jobs *jobs)
{
    for (uint32_t i = 0; i < RF_MERGES_MAX; i++) {
        if (jobs->merge.written[i] != NULL) { /* the next start deletes its files */
            rf_job_cancel(jobs->merge.written[i]);
            jobs->merge.running--;
        }
    }
    rf_assert(jobs->flush.running == 0 && jobs->merge.running == 0);
    rf_assert(!jobs->trim.running && !jobs->record.running);
    rf_assert(!jobs->snapshot.linking && !jobs->snapshot.managing);
    for (struct rf_data_file *file; (file = jobs->trim.retired) != NULL;) {
        jobs->trim.retired = file->next_retired;
        rf_data_file_drop(file); /* the next start deletes it */
    }
    rf_mem_free(jobs->trim.garbage);
    for (struct rf_instance *instance; (instance = jobs->engines.retired) != NULL;) {
        jobs->engines.retired = instance->next_retired;
        rf_instance_drop(instance); /* the next start deletes its directory */
    }
}

void rf_jobs_check(const struct rf_jobs *jobs)
{
    uint32_t score = 0;
    uint32_t held = 0;
    rf_assert(jobs->merge.running <= RF_MERGES_MAX && jobs->flush.running <= 1);
    rf_assert(jobs->trim.n_garbage <= jobs->trim.cap_garbage);
    rf_assert(jobs->trim.cap_garbage <= RF_GARBAGE_MAX);
    for (const struct rf_part *part = NULL; (part = rf_tables_next(jobs->tables, part)) != NULL;) {
        score = part->work.score > score ? part->work.score : score;
        held += part->work.hold != RF_HOLD_NONE;
        rf_assert(part->work.hold != RF_HOLD_FLUSH || part->frozen != NULL);
        /* A flush that is possible is also due, or would be forgotten. */
        rf_assert(!rf_flush_possible(part) || jobs->flush.due);
    }
    rf_assert(score == jobs->merge.score);
    rf_assert(jobs->snapshot.run != NULL || held == 0);
    rf_assert(jobs->snapshot.run == NULL || held == jobs->snapshot.n_left);
}

/* ---- One job ------------------------------------------------------------------------------ */

struct rf_job *rf_job_new_beside(struct rf_jobs *jobs, const struct rf_job_ops *ops,
                                 struct rf_part *part)
{
    struct rf_job *job = RF_NEW(struct rf_job);
    rf_assert(ops->step != NULL && ops->end != NULL);
    if (job != NULL) {
        job->ops = ops;
        job->jobs = jobs;
        job->home = jobs->place->home;
        job->space = jobs->disk->space;
        job->shard = jobs->place->shard;
        job->wall_ms = jobs->place->wall_ms;
        job->part = part;
    }
    return job;
}

void rf_job_hold(struct rf_job *job)
{
    rf_assert(!job->part->partition->busy);
    job->holds = job->part->partition->busy = true;
}

struct rf_job *rf_job_new(struct rf_jobs *jobs, const struct rf_job_ops *ops, struct rf_part *part)
{
    struct rf_job *job = rf_job_new_beside(jobs, ops, part);
    if (job != NULL && part != NULL) {
        rf_job_hold(job);
    }
    return job;
}

void rf_job_cancel(struct rf_job *job)
{
    if (job->holds) {
        rf_assert(job->part->partition->busy);
        job->part->partition->busy = false;
    }
    if (job->ops->fini != NULL) {
        job->ops->fini(job);
    }
    rf_mem_free(job);
}

bool rf_job_step(struct rf_job *job)
{
    rf_assert(!job->done);
    rf_assert(rf_ok(job->result));
    job->result = job->ops->step(job);
    job->done = job->done || !rf_ok(job->result);
    if (job->engine != NULL) {
        atomic_fetch_add_explicit(&job->engine->steps, 1, memory_order_relaxed);
    }
    rf_space_measure(job->space); /* it may have written or deleted much */
    return job->done;
}

bool rf_job_is_merge(const struct rf_job *job)
{
    return job->ops == &rf_sweep_ops || job->ops == &rf_index_build_ops ||
           (job->ops == &rf_merge_ops && !job->as.rewrite.pick.drop &&
            job->as.rewrite.phase != RF_REWRITE_COMMIT);
}

unsigned rf_job_goals(const struct rf_job *job)
{
    if (job->ops == &rf_merge_ops) {
        return rf_merge_decides_major(job) ? RF_GOAL_COMPACTION : 0;
    }
    if (job->ops->step == rf_rewrite_step) {
        return RF_GOAL_FLUSH; /* a compaction may make room for a flush that has failed */
    }
    return job->ops->is_independent ? 0 : RF_GOAL_FLUSH | RF_GOAL_COMPACTION;
}

uint64_t rf_job_bytes(const struct rf_job *job)
{
    return job->engine != NULL                 ? job->engine->bytes
           : job->ops == &rf_index_build_ops   ? job->as.index.bytes
           : job->ops->step == rf_rewrite_step ? job->as.rewrite.bytes
                                               : 0;
}

/* ---- Begin and end ------------------------------------------------------------------------ */

/* When the disk becomes full, memtables are flushed: then the log can be deleted, which may be most of what is on a
 * small disk. */
static void flush_when_full(struct rf_jobs *jobs)
{
    bool full = rf_space_is_full(jobs->disk->space);
    rf_space_set_unflushed(jobs->disk, jobs->tables->memory);
    if (full && !jobs->flush.was_full) {
        rf_jobs_request_flush(jobs);
    }
    jobs->flush.was_full = full;
}

struct rf_job *rf_jobs_begin(struct rf_jobs *jobs)
{
    /* By priority: the first kind that has work gets the job. */
    static struct rf_job *(*const kinds[])(struct rf_jobs *jobs) = {
        rf_record_begin,       rf_retry_begin, rf_instance_record_begin,
        rf_merge_commit_begin, rf_flush_begin, rf_snapshot_begin,
        rf_trim_begin,         rf_merge_begin, rf_index_job_begin,
        rf_garbage_begin,      rf_scrub_begin,
    };
    struct rf_job *job = NULL;
    rf_assert(jobs->tables->place == jobs->place);
    if (jobs->log->failed) {
        rf_snapshot_give_up(jobs);
        return NULL; /* nothing is acknowledged any more, so nothing may change */
    }
    flush_when_full(jobs);
    rf_jobs_check_log(jobs);
    rf_snapshot_advance(jobs);
    do { /* a snapshot may ask for the copy of an instance without a job of its own */
        rf_engines_advance(jobs);
        for (uint32_t i = 0; job == NULL && i < sizeof(kinds) / sizeof(kinds[0]); i++) {
            job = kinds[i](jobs);
        }
    } while (job == NULL && jobs->engines.used && jobs->engines.due);
    return job;
}

static void free_partition(struct rf_jobs *jobs, struct rf_job *job)
{
    if (job->holds) {
        rf_assert(job->part->partition->busy);
        job->part->partition->busy = false;
        rf_part_copy_resumes(job->part);
        jobs->flush.due = true; /* one may have waited for the partition */
        jobs->merge.due = true;
    }
}

struct rf_result rf_jobs_end(struct rf_jobs *jobs, struct rf_job *job)
{
    struct rf_result result = job->done ? job->result : rf_result(RF_CONFLICT);
    bool             failed = job->done && !rf_ok(result) && result.rc != RF_CONFLICT;
    /* rf_space_found_none has already reported that flushes find no space. */
    bool reported = (jobs->disk->lacking & RF_SPACE_FLUSH) != 0 && result.rc == RF_DISK_RESERVE;
    rf_assert(job->jobs == jobs);
    if (rf_ok(result) && rf_merge_keep_written(jobs, job)) {
        return result;
    }
    jobs->counters.failed += failed;
    if (failed && !reported) {
        rf_log(RF_LOG_ERROR, "job_failed", "shard=%u kind=%s partition=%u text=\"%s\"", job->shard,
               job->ops->name, job->part == NULL ? 0 : job->part->partition->number,
               rf_rc_text(result.rc));
    }
    free_partition(jobs, job);
    jobs->engines.due = true;
    job->ops->end(jobs, job, result);
    if (job->ops->fini != NULL) {
        job->ops->fini(job);
    }
    rf_mem_free(job);
    return result;
}
