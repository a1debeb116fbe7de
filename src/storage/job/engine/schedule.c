/* Which job that calls a storage engine is next, and what must be noted before that choice. */
#include "base/log.h"
#include "storage/job/engine/engine_job.h"
#include "storage/part/volatile.h"

#define LOOK_MS 100u
#define HUNG_MS 60000u         /* a job without progress for so long closes the table's instances */
#define HUNG_STOPPING_MS 5000u /* a node that stops waits less */
#define SPILL_MS 10000u        /* memtables wait so long for a busy engine, and then go to files */
#define SPILL_BACKLOG 750u /* thousandths of the memory for memtables from which they do not wait */
#define FULL_FLUSH_MS 5000u /* only deletes that reach a full engine make room in it */

/* ---- Parts -------------------------------------------------------------------------------- */

static bool has_engine(const struct rf_store_table *table)
{
    return table->policy.storage != NULL || table->engine.n_instances != 0 ||
           table->engine.job != NULL;
}

struct rf_part *rf_engines_next(const struct rf_jobs *jobs, const struct rf_part *part)
{
    struct rf_part *next = rf_tables_next(jobs->tables, part);
    while (next != NULL && !has_engine(next->table)) {
        struct rf_store_table *table = next->table->next;
        next = table == NULL ? NULL : &table->parts[jobs->place->shard];
    }
    return next;
}

void rf_jobs_engine_changed(struct rf_jobs *jobs, const struct rf_store_table *table)
{
    jobs->engines.used = jobs->engines.used || has_engine(table);
    jobs->engines.due = true;
}

void rf_jobs_retire(struct rf_jobs *jobs, struct rf_instance *instance)
{
    instance->next_retired = jobs->engines.retired;
    jobs->engines.retired = instance;
    jobs->engines.used = jobs->engines.due = true;
}

/* Does the table name the instance's engine? One whose name is lost is tried with the table's. */
static bool is_named(const struct rf_part *part)
{
    const struct rf_engine *wanted = part->table->policy.storage;
    const char             *plugin = part->instance->engine->plugin;
    return wanted != NULL && (plugin[0] == 0 || strcmp(plugin, wanted->plugin) == 0);
}

/* Is the instance open with other options than the table has now? */
static bool is_outdated(const struct rf_part *part)
{
    const struct rf_engine *wanted = part->table->policy.storage;
    const struct rf_engine *present = part->instance->engine;
    return wanted != present && part->instance->has_handle && wanted->use != NULL &&
           !rf_engine_equal(wanted, present);
}

/* A volatile instance cannot be closed and opened again, so its rows pass through a file instead. */
bool rf_jobs_is_leaving(const struct rf_jobs *jobs, const struct rf_part *part)
{
    return !is_named(part) || part->engine.sweep == RF_SWEEP_RENEWING ||
           (rf_instance_is_volatile(part->instance) &&
            (jobs->engines.stopping || is_outdated(part)));
}

bool rf_engine_needs_export(const struct rf_jobs *jobs, const struct rf_part *part)
{
    const struct rf_instance *instance = part->instance;
    if (part->table->policy.dropped || part->engine.discards) {
        return false;
    }
    return instance->status == RF_INSTANCE_DAMAGED || part->work.hold == RF_HOLD_COPY ||
           (rf_jobs_is_leaving(jobs, part) &&
            (!jobs->engines.stopping || rf_instance_is_volatile(instance)));
}

bool rf_engine_takes_batches(const struct rf_jobs *jobs, const struct rf_part *part)
{
    return part->instance != NULL && part->instance->status == RF_INSTANCE_OPEN &&
           part->table->engine.overdue == 0 && !part->table->policy.dropped &&
           !jobs->engines.stopping && !part->engine.has_export && !part->engine.discards &&
           part->work.hold != RF_HOLD_LINK && part->work.hold != RF_HOLD_COPY &&
           !rf_jobs_is_leaving(jobs, part);
}

/* ---- Taking note -------------------------------------------------------------------------- */

static void explain_closed(const struct rf_engine *engine, struct rf_engine_error *ret_error)
{
    if (engine->use != NULL) {
        (void)rf_engine_error_set(ret_error, RF_IO_ERROR, "the plugin is switched off").rc;
    } else if (engine->plugin[0] == 0) {
        (void)rf_engine_error_set(ret_error, RF_IO_ERROR, "the file that names its plugin is lost")
            .rc;
    } else {
        (void)rf_engine_error_set(ret_error, RF_IO_ERROR, "%s",
                                  engine->why[0] != 0 ? engine->why : "its plugin is not loaded")
            .rc;
    }
}

/* Gives the instance the plugin and the options that its table names now. */
static void follow_policy(struct rf_jobs *jobs, struct rf_part *part)
{
    struct rf_instance *instance = part->instance;
    struct rf_engine   *wanted = part->table->policy.storage;
    bool                idle = !instance->has_handle && instance->calls == 0;
    if (is_named(part) && idle && wanted != instance->engine && !part->engine.recording) {
        rf_engine_drop(instance->engine);
        instance->engine = rf_engine_take(wanted);
        instance->retry_at_ms = 0;
    } else if (is_named(part) && is_outdated(part) && instance->status == RF_INSTANCE_OPEN &&
               !rf_instance_is_volatile(instance) && !jobs->engines.stopping) {
        instance->status = RF_INSTANCE_OPENING; /* it is closed first */
    }
    if (idle && instance->status == RF_INSTANCE_OPENING && !part->table->policy.dropped &&
        !rf_engine_is_usable(instance->engine)) {
        struct rf_engine_error error;
        explain_closed(instance->engine, &error);
        rf_instance_note(instance, &error, jobs->place->mono_ms);
    }
}

static bool has_waiting_rows(const struct rf_part *part)
{
    bool waits = part->frozen != NULL;
    for (uint32_t i = 0; i < part->n_files; i++) {
        waits = waits || part->files[i]->moved <= RF_MOVED_SOME;
    }
    return waits;
}

static void relieve_full(struct rf_jobs *jobs, struct rf_part *part)
{
    struct rf_instance *instance = part->instance;
    uint64_t            now_ms = jobs->place->mono_ms;
    if (instance->error.rc == RF_DISK_RESERVE && instance->status == RF_INSTANCE_OPEN &&
        now_ms >= instance->retry_at_ms && !has_waiting_rows(part)) {
        instance->error.rc = RF_OK; /* no transfer is left that could show that there is space */
    }
    if (rf_instance_is_full(instance) && now_ms >= part->engine.flush_at_ms &&
        rf_part_want_flush(part)) {
        part->engine.flush_at_ms = now_ms + FULL_FLUSH_MS;
        jobs->flush.due = true;
    }
}

/* The marks may have passed files that were kept beside a volatile engine. */
static void release_files(struct rf_jobs *jobs, struct rf_part *part)
{
    struct rf_pick pick;
    if (!part->engine.drained && rf_instance_is_volatile(part->instance) &&
        rf_pick_moved(part, jobs->place, &pick)) {
        part->engine.drained = true;
        rf_jobs_files_changed(jobs, part);
    }
}

/* The log is shared, so memtables that wait for one table's engine would in the end hold up all tables. */
static bool must_spill(const struct rf_jobs *jobs, const struct rf_store_table *table)
{
    const struct rf_job *job = table->engine.job;
    return job != NULL && (jobs->place->mono_ms - job->engine->began_ms >= SPILL_MS ||
                           jobs->tables->memory > rf_jobs_memory_max(jobs) / 1000 * SPILL_BACKLOG);
}

static void look_at_part(struct rf_jobs *jobs, struct rf_part *part)
{
    struct rf_instance    *instance = part->instance;
    struct rf_part_engine *self = &part->engine;
    if (instance != NULL) {
        follow_policy(jobs, part);
        relieve_full(jobs, part);
        release_files(jobs, part);
        /* After a failed commit the manifest may name the copy. */
        if (self->has_export && !self->recording && !self->note_due && !jobs->snapshot.linking &&
            !rf_engine_needs_export(jobs, part)) {
            rf_export_discard(jobs, part);
        }
        if (jobs->engines.stopping) {
            rf_snapshot_copy_failed(jobs, part, rf_result(RF_CONFLICT));
        }
        if (!rf_part_engine_answers(part) ||
            (self->sweep != RF_SWEEP_RENEWING && rf_jobs_is_leaving(jobs, part))) {
            self->sweep = RF_SWEEP_NONE;
        }
    }
    bool takes = rf_engine_takes_batches(jobs, part) && !rf_instance_is_full(instance) &&
                 jobs->place->mono_ms >= instance->retry_at_ms && !must_spill(jobs, part->table) &&
                 !rf_volatile_needs_file(part, jobs->place);
    jobs->flush.due = jobs->flush.due || takes != self->takes_memtables;
    self->takes_memtables = takes;
}

static void watch_job(const struct rf_jobs *jobs, struct rf_engine_job *job)
{
    uint64_t now_ms = jobs->place->mono_ms;
    uint64_t steps = atomic_load_explicit(&job->steps, memory_order_relaxed);
    if (steps != job->seen_steps) {
        job->seen_steps = steps;
        job->stepped_ms = now_ms;
    }
    bool overdue =
        now_ms - job->stepped_ms >= (jobs->engines.stopping ? HUNG_STOPPING_MS : HUNG_MS);
    if (overdue && !job->overdue) {
        rf_log(RF_LOG_ERROR, "engine_hangs",
               "table=%s plugin=%s text=\"a call has not returned for %llu s; the engine counts as "
               "closed until it does\"",
               job->instance->engine->table, job->instance->engine->plugin,
               (unsigned long long)(now_ms - job->stepped_ms) / 1000);
    }
    job->table->engine.overdue += (uint32_t)overdue - (uint32_t)job->overdue;
    job->overdue = overdue;
}

void rf_engines_advance(struct rf_jobs *jobs)
{
    if (!jobs->engines.used ||
        (!jobs->engines.due && jobs->place->mono_ms < jobs->engines.look_at_ms)) {
        return;
    }
    jobs->engines.due = false;
    jobs->engines.look_at_ms = jobs->place->mono_ms + LOOK_MS;
    jobs->engines.calls_due = jobs->engines.records_due = true;
    for (struct rf_part *part = NULL; (part = rf_engines_next(jobs, part)) != NULL;) {
        if (part->partition->number == jobs->place->shard && part->table->engine.job != NULL) {
            watch_job(jobs, part->table->engine.job->engine);
        }
        look_at_part(jobs, part);
    }
}

/* ---- Begin and end ------------------------------------------------------------------------ */

static struct rf_job *begin_in_table(struct rf_jobs *jobs, struct rf_store_table *table,
                                     bool may_sweep)
{
    /* By priority: the first kind that has work in a part gets the job. */
    static struct rf_job *(*const kinds[])(struct rf_jobs * jobs, struct rf_part * part) = {
        rf_engine_close_begin, rf_engine_open_begin,    rf_transfer_memtable_begin,
        rf_export_begin,       rf_transfer_files_begin, rf_sweep_begin};
    const struct rf_home *home = jobs->place->home;
    struct rf_job        *job = NULL;
    for (size_t k = 0; job == NULL && k + !may_sweep < sizeof(kinds) / sizeof(kinds[0]); k++) {
        for (uint32_t p = jobs->place->shard; job == NULL && p < home->identity.n_partitions;
             p += home->config.n_shards) {
            job = table->parts[p].engine.recording ? NULL : kinds[k](jobs, &table->parts[p]);
            if (job == NULL && table->parts[p].frozen != NULL &&
                kinds[k] == rf_transfer_memtable_begin && table->parts[p].engine.takes_memtables &&
                table->parts[p].engine.frozen == RF_MOVED_NONE) {
                jobs->engines.calls_due =
                    true; /* it waits for the log, and nothing shall get before it */
                return NULL;
            }
        }
    }
    return job;
}

struct rf_job *rf_jobs_engine_begin(struct rf_jobs *jobs, bool may_sweep)
{
    rf_engines_advance(jobs);
    if (!jobs->engines.calls_due || jobs->log->failed) {
        return NULL;
    }
    jobs->engines.calls_due = false;
    for (struct rf_store_table *table = jobs->tables->list[0]; table != NULL; table = table->next) {
        struct rf_job *job =
            !has_engine(table) || table->engine.job != NULL || table->engine.overdue != 0
                ? NULL
                : begin_in_table(jobs, table, may_sweep);
        if (job != NULL) {
            jobs->engines.due =
                true; /* other tables may have work, and memtables may have to spill */
            return job;
        }
    }
    return NULL;
}

void rf_jobs_engine_end(struct rf_jobs *jobs, struct rf_job *job)
{
    rf_assert(job->jobs == jobs && job->engine != NULL);
    job->ops->end(jobs, job, job->done ? job->result : rf_result(RF_CONFLICT));
    rf_engine_job_cancel(job);
    jobs->engines.due = true;
}

/* ---- Stopping ----------------------------------------------------------------------------- */

void rf_jobs_stop_engines(struct rf_jobs *jobs)
{
    jobs->engines.stopping = jobs->engines.due = true;
    for (struct rf_part *part = NULL; (part = rf_engines_next(jobs, part)) != NULL;) {
        if (part->table->engine.job != NULL) {
            atomic_store(&part->table->engine.job->engine->stop, true);
        }
    }
}

bool rf_jobs_engines_stopped(const struct rf_jobs *jobs)
{
    bool stopped = true;
    for (const struct rf_part *part = NULL; (part = rf_engines_next(jobs, part)) != NULL;) {
        const struct rf_table_engine *self = &part->table->engine;
        bool                          is_open =
            part->instance != NULL &&
            (part->instance->calls != 0 || (part->instance->has_handle && !jobs->log->failed));
        stopped = stopped && (self->overdue != 0 || (self->job == NULL && !is_open));
    }
    for (const struct rf_instance *at = jobs->engines.retired; at != NULL; at = at->next_retired) {
        stopped = stopped && (!at->has_handle || jobs->log->failed ||
                              rf_tables_find(jobs->tables, at->table)->engine.overdue != 0);
    }
    return stopped;
}
