/* Flush: a part's memtable becomes a file, after which the log may go. */
#include "storage/job/garbage.h"
#include "storage/job/job.h"

#define RECOVERY_BLOOM_BITS 10u /* of files flushed during recovery, until a merge rewrites them */

/* @param result of the flush; after a failure the memtable stays, and is tried again. */
static void end_flush(struct rf_jobs *jobs, struct rf_job *job, struct rf_result result)
{
    struct rf_rewrite *self = &job->as.rewrite;
    rf_assert(jobs->flush.running != 0);
    rf_assert(job->part->frozen != NULL && self->pick.n == 0);
    jobs->flush.running--;
    if (job->done) {
        rf_space_found_none(jobs->disk, RF_SPACE_FLUSH, result.rc == RF_DISK_RESERVE);
    }
    if (!rf_ok(result)) {
        rf_rewrite_undo(jobs, job);
    } else {
        rf_rewrite_take_outputs(jobs, job);
        rf_garbage_note_flush(jobs, job->part, self->rows);
        bool last_old = rf_part_drop_frozen(jobs->tables, job->part, self->flushed.seq != 0);
        rf_jobs_want_trim(jobs, last_old);
        job->part->work.idle_merges = 0;
        jobs->counters.flushes++;
        jobs->counters.flushed_rows += self->rows;
        jobs->counters.flushed_bytes += self->outputs.bytes;
    }
    rf_snapshot_flushed(jobs, job->part, result);
    rf_merge_update_score(jobs, job->part);
}

static const struct rf_job_ops flush_ops = {
    .name = "flush", .step = rf_rewrite_step, .end = end_flush, .fini = rf_rewrite_fini};

static struct rf_job *begin_of(struct rf_jobs *jobs, struct rf_part *part)
{
    rf_assert(part->frozen != NULL || part->active != NULL);
    if (part->frozen == NULL) {
        rf_part_freeze(part);
    }
    struct rf_job *job = rf_job_new(jobs, &flush_ops, part);
    if (job == NULL) {
        return NULL;
    }
    if (!rf_rewrite_init(job)) {
        rf_job_cancel(job);
        return NULL;
    }
    if (rf_moved_is_done(part->engine.frozen)) {
        rf_rewrite_leave_moved(job, part->engine.frozen);
    }
    jobs->flush.running++;
    return job;
}

bool rf_flush_wanted(const struct rf_part *part)
{
    return part->work.hold != RF_HOLD_LINK &&
           (part->frozen != NULL || (part->work.flush && part->work.hold != RF_HOLD_FREEZE));
}

bool rf_flush_possible(const struct rf_part *part)
{
    return rf_flush_wanted(part) && !part->partition->busy &&
           (!part->engine.takes_memtables || rf_moved_is_done(part->engine.frozen));
}

/* May the memtable be flushed? Its rows must be durable in the log first. Rows that belong together share a group of the
 * log but go into files of different tables, so after a crash between two flushes only the log has both. A log without
 * space is an exception, because flushes free its space. */
static bool is_logged(const struct rf_jobs *jobs, const struct rf_part *part)
{
    const struct rf_memtable *next = part->frozen != NULL ? part->frozen : part->active;
    return rf_memtable_last_seq(next) <= rf_wal_durable_seq(jobs->log->wal) ||
           rf_wal_waits(jobs->log->wal) || rf_wal_broken(jobs->log->wal);
}

bool rf_flush_prepare(struct rf_jobs *jobs, struct rf_part *part)
{
    if (part->frozen == NULL) { /* so that no more rows come */
        rf_part_freeze(part);
    }
    bool logged = is_logged(jobs, part);
    if (!logged) {
        rf_log_queue_sync(jobs->log); /* it runs while other parts are flushed */
    }
    return logged;
}

/* One part is prepared at a time, and the others go on filling their memtables. If all were frozen at once, the new memtables would grow
 * beside them, and in the end between the holes that they leave: the process would take half as much memory again. */
static struct rf_job *begin_next(struct rf_jobs *jobs)
{
    struct rf_part *ready = NULL;
    struct rf_part *next = NULL;
    for (struct rf_part *part = NULL; (part = rf_tables_next(jobs->tables, part)) != NULL;) {
        if (!rf_flush_possible(part)) {
            continue;
        }
        struct rf_part **first = is_logged(jobs, part) ? &ready : &next;
        if (*first == NULL || ((*first)->frozen == NULL && part->frozen != NULL)) {
            *first = part;
        }
    }
    if (next != NULL) {
        (void)rf_flush_prepare(jobs, next);
    }
    jobs->flush.waits = ready == NULL && next != NULL;
    jobs->flush.next = next == NULL ? NULL : next->partition;
    if (ready != NULL) {
        return begin_of(jobs, ready);
    }
    /* The others wait for their partition, which may take long: meanwhile new flushes can be asked for. */
    jobs->flush.due = next != NULL;
    return NULL;
}

struct rf_job *rf_flush_begin(struct rf_jobs *jobs)
{
    if (!jobs->flush.due || jobs->flush.running != 0 || jobs->place->mono_ms < jobs->retry_at_ms) {
        return NULL;
    }
    struct rf_job *job = begin_next(jobs);
    /* Limits are not checked while flushes are due. If rows have taken all the room meanwhile, no further one is stored to check them. */
    return !jobs->flush.due && rf_jobs_check_total(jobs) ? begin_next(jobs) : job;
}

struct rf_job *rf_jobs_flush_largest(struct rf_jobs *jobs, const struct rf_partition *partition)
{
    struct rf_part *largest = NULL;
    size_t          most = 0;
    for (uint32_t t = 0; t < jobs->tables->n; t++) {
        struct rf_part *part = &jobs->tables->list[t]->parts[partition->number];
        size_t          bytes = rf_part_memory(part);
        largest = bytes > most ? part : largest;
        most = bytes > most ? bytes : most;
    }
    struct rf_job *job = largest == NULL ? NULL : begin_of(jobs, largest);
    if (job != NULL && !largest->table->traits->own) {
        job->as.rewrite.filter.policy.bloom_bits_per_key = RECOVERY_BLOOM_BITS;
        job->as.rewrite.filter.policy.codec = RF_SST_LZ4;
    }
    return job;
}
