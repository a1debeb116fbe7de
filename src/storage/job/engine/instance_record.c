/* The jobs that record an engine instance in the manifest. An instance is added before its first batch, and is removed in the commit that
 * adds its exported rows as SSTables or records their loss. A final job deletes its directory. None of these jobs calls the engine. */
#include "base/mem.h"
#include "base/log.h"
#include "storage/job/engine/engine_job.h"

/* The most times that the delay before a new instance doubles after lost rows. */
#define LOST_MAX 6u

static struct rf_result commit(struct rf_job *job)
{
    const struct rf_instance_job *self = &job->as.instance;
    struct rf_manifest           *manifest = &job->part->partition->manifest;
    struct rf_fs                  fs = job->home->config.fs;
    job->done = true;
    RF_TRY(fs.ops->sync_dir(fs.context, manifest->dir));
    return rf_manifest_commit(fs, manifest, self->edits, self->n_edits);
}

static void fini(struct rf_job *job)
{
    rf_instance_drop(job->as.instance.instance);
    rf_mem_free(job->as.instance.edits);
}

/* Creates a job, which takes over the caller's reference to the instance. On failure it drops that reference and returns NULL. */
static struct rf_job *new_job(struct rf_jobs *jobs, const struct rf_job_ops *ops,
                              struct rf_part *part, struct rf_instance *instance)
{
    struct rf_edit *edits =
        RF_NEW_ARRAY(struct rf_edit, 2 + (part == NULL ? 0 : part->engine.n_export));
    struct rf_job *job = instance == NULL || edits == NULL ? NULL : rf_job_new(jobs, ops, part);
    if (job == NULL) {
        rf_instance_drop(instance);
        rf_mem_free(edits);
        return NULL;
    }
    edits[0] = rf_instance_edit(instance);
    job->as.instance = (struct rf_instance_job){.instance = instance, .edits = edits, .n_edits = 1};
    return job;
}

/* Ends the part's manifest update, and schedules a retry if it failed. Returns whether it succeeded. */
static bool end_job(struct rf_jobs *jobs, struct rf_part *part, struct rf_result result)
{
    part->engine.recording = false;
    if (!rf_ok(result)) {
        /* The manifest may hold the old or the new state until its next commit. */
        part->engine.note_due = true;
        part->engine.retry_at_ms = jobs->place->mono_ms + RF_ENGINE_RETRY_MS;
    }
    return rf_ok(result);
}

/* ---- A new instance ----------------------------------------------------------------------- */

static struct rf_result step_create(struct rf_job *job)
{
    RF_TRY(rf_instance_prepare(job->as.instance.instance));
    return commit(job);
}

static void end_create(struct rf_jobs *jobs, struct rf_job *job, struct rf_result result)
{
    struct rf_instance *instance = rf_instance_take(job->as.instance.instance);
    job->part->table->engine.n_instances++;
    if (end_job(jobs, job->part, result)) {
        job->part->instance = instance;
    } else {
        rf_jobs_retire(jobs, instance);
    }
}

static struct rf_job *begin_create(struct rf_jobs *jobs, struct rf_part *part)
{
    static const struct rf_job_ops ops = {
        .name = "new instance", .step = step_create, .end = end_create, .fini = fini};
    struct rf_engine *engine = part->table->policy.storage;
    uint32_t          max_key = rf_engine_ops(engine)->max_key;
    struct rf_edit    edit = {.file = part->partition->manifest.next_file++,
                              .table = part->table->id,
                              .level = max_key < RF_ENTRY_KEY_MAX ? max_key : RF_ENTRY_KEY_MAX};
    return new_job(jobs, &ops, part,
                   rf_instance_new(jobs->place->home, part->partition->number, &edit, engine));
}

/* ---- Recording the last batch, and reserving file numbers for an export -------------------- */

static void end_note(struct rf_jobs *jobs, struct rf_job *job, struct rf_result result)
{
    if (!end_job(jobs, job->part, result)) {
        rf_snapshot_copy_failed(jobs, job->part, result);
    } else if (job->part->engine.spare_file == 0) {
        job->part->engine.spare_file = job->as.instance.spare_file;
    }
}

static struct rf_job *begin_note(struct rf_jobs *jobs, struct rf_part *part)
{
    static const struct rf_job_ops ops = {
        .name = "note of an instance", .step = commit, .end = end_note, .fini = fini};
    struct rf_job *job = new_job(jobs, &ops, part, rf_instance_take(part->instance));
    if (job != NULL) {
        job->as.instance.spare_file =
            atomic_fetch_add(&part->partition->manifest.next_file, RF_OUTPUTS_MAX);
        part->engine.note_due = false;
        /* After a failed commit, the manifest may list the exported SSTables until this commit succeeds. */
        part->engine.recording = part->engine.has_export;
    }
    return job;
}

/* ---- Retiring an instance ----------------------------------------------------------------- */

static void take_loss(struct rf_jobs *jobs, struct rf_part *part, const struct rf_damage *loss)
{
    (void)rf_losses_add(&part->losses, loss); /* if out of memory, all keys are treated as lost */
    /* The list of recent versions may name lost rows. */
    rf_recent_miss(&part->recent, loss->max_hlc == UINT64_MAX ? 0 : loss->max_hlc);
    if (part->table->cache != NULL) {
        rf_row_cache_clear(part->table->cache);
    }
    /* Back off exponentially before the next instance, so that an engine that loses everything does not keep the part rebuilding forever. */
    part->engine.retry_at_ms =
        jobs->place->mono_ms + ((UINT64_C(1) << part->engine.lost) - 1) * 1000;
    part->engine.lost += part->engine.lost < LOST_MAX;
}

static void end_retire(struct rf_jobs *jobs, struct rf_job *job, struct rf_result result)
{
    struct rf_part         *part = job->part;
    struct rf_instance     *instance = part->instance;
    const struct rf_damage *loss = &job->as.instance.loss;
    if (!end_job(jobs, part, result)) {
        return;
    }
    for (uint32_t i = 0; i < part->engine.n_export; i++) {
        rf_part_insert(part, part->engine.export[i]);
        rf_recent_cut(&part->recent, rf_sst_max_hlc(part->engine.export[i]->sst));
    }
    rf_mem_free((void *)part->engine.export);
    for (uint32_t i = 0; i < part->n_files; i++) {
        part->files[i]->moved = RF_MOVED_NONE;
    }
    const struct rf_job *running = part->table->engine.job;
    if (running != NULL && running->engine->instance == instance) {
        atomic_store(&running->engine->stop, true);
    }
    part->engine = (struct rf_part_engine){.lost = part->engine.lost};
    part->instance = NULL;
    if (loss->id != 0) {
        take_loss(jobs, part, loss);
        instance->outlasts_losses = !loss->of_volatile;
    }
    rf_jobs_retire(jobs, instance);
    rf_jobs_files_changed(jobs, part);
    rf_merge_update_score(jobs, part);
}

static struct rf_job *begin_retire(struct rf_jobs *jobs, struct rf_part *part)
{
    static const struct rf_job_ops ops = {
        .name = "end of an instance", .step = commit, .end = end_retire, .fini = fini};
    struct rf_instance *instance = part->instance;
    uint64_t            bound = instance->meta.state.bound;
    struct rf_job      *job = rf_ok(rf_part_reserve(part, part->engine.n_export))
                                  ? new_job(jobs, &ops, part, rf_instance_take(instance))
                                  : NULL;
    if (job == NULL) {
        return NULL;
    }
    struct rf_instance_job *self = &job->as.instance;
    self->edits[0] = (struct rf_edit){.kind = RF_EDIT_INSTANCE, .table = part->table->id};
    for (uint32_t i = 0; i < part->engine.n_export; i++) {
        self->edits[self->n_edits++] = rf_edit_of(rf_sst_info(part->engine.export[i]->sst));
    }
    /* Record the loss only in this commit, with the salvaged rows. The rebuild must see them, to remove those whose tombstones the other replicas have
     * purged. */
    if ((instance->status == RF_INSTANCE_DAMAGED || part->engine.discards) && bound != 0 &&
        !part->table->policy.dropped) {
        self->loss =
            (struct rf_damage){.id = ++part->partition->last_loss,
                               .last_token = UINT64_MAX,
                               .max_hlc = bound > RF_LOSS_RESTORED ? bound : RF_LOSS_RESTORED + 1,
                               .recorded = true,
                               .of_volatile = rf_instance_is_volatile(instance)};
        self->edits[self->n_edits++] = rf_edit_of_damage(&self->loss, part->table->id);
    }
    part->engine.recording = true;
    return job;
}

static bool must_retire(const struct rf_jobs *jobs, const struct rf_part *part)
{
    enum rf_engine_state state = rf_engine_state_of(jobs, part);
    bool is_saved = part->engine.has_export || part->instance->meta.state.bound == 0;
    if (part->work.hold == RF_HOLD_LINK || part->work.hold == RF_HOLD_COPY) {
        return false;
    }
    if (state == RF_ENGINE_DAMAGED) {
        /* A closed instance cannot be read to save its rows, so it is removed from its part, unless it was closed only because the node is stopping. */
        return is_saved || (!part->instance->has_handle && !jobs->engines.stopping);
    }
    return state == RF_ENGINE_DISCARDED || (state == RF_ENGINE_LEAVING && is_saved);
}

/* ---- Deleting an instance's directory ----------------------------------------------------- */

static struct rf_result step_remove(struct rf_job *job)
{
    job->done = true;
    return rf_instance_remove_dir(job->as.instance.instance);
}

static void end_remove(struct rf_jobs *jobs, struct rf_job *job, struct rf_result result)
{
    struct rf_instance    *instance = job->as.instance.instance;
    struct rf_instance   **at = &jobs->engines.retired;
    struct rf_store_table *table = rf_tables_find(jobs->tables, instance->table);
    jobs->engines.removing = false;
    if (!rf_ok(result)) {
        jobs->engines.remove_at_ms = jobs->place->mono_ms + 60 * (uint64_t)RF_ENGINE_RETRY_MS;
        return;
    }
    while (*at != instance) {
        at = &(*at)->next_retired;
    }
    *at = instance->next_retired;
    if (table != NULL) {
        table->engine.n_instances--;
    }
    rf_instance_drop(instance);
}

/* Returns true if a corrupt instance's directory must be kept. An operator may need it until its rows have been streamed from other nodes. */
static bool waits_for_rebuild(const struct rf_jobs *jobs, const struct rf_instance *instance)
{
    bool waits = false;
    for (uint32_t t = 0; instance->outlasts_losses && t < jobs->tables->n; t++) {
        const struct rf_store_table *table = jobs->tables->list[t];
        waits = waits || ((instance->table == 0 || instance->table == table->id) &&
                          table->id >= RF_TABLE_FIRST_USER && !table->policy.dropped &&
                          rf_losses_n_open(&table->parts[instance->partition].losses) != 0);
    }
    return waits;
}

static struct rf_job *begin_remove(struct rf_jobs *jobs)
{
    static const struct rf_job_ops ops = {
        .name = "removal of an instance", .step = step_remove, .end = end_remove, .fini = fini};
    struct rf_instance *instance = jobs->engines.retired;
    if (jobs->engines.removing || jobs->place->mono_ms < jobs->engines.remove_at_ms) {
        return NULL;
    }
    while (instance != NULL &&
           (instance->has_handle || instance->refs != 1 || waits_for_rebuild(jobs, instance))) {
        instance = instance->next_retired;
    }
    struct rf_job *job =
        instance == NULL ? NULL : new_job(jobs, &ops, NULL, rf_instance_take(instance));
    jobs->engines.removing = job != NULL;
    return job;
}

/* ---- Choosing the next job ---------------------------------------------------------------- */

static struct rf_job *begin_of(struct rf_jobs *jobs, struct rf_part *part)
{
    const struct rf_part_engine *engine = &part->engine;
    if (part->instance == NULL) {
        const struct rf_table_policy *policy = &part->table->policy;
        bool wanted = rf_engine_is_usable(policy->storage) && !jobs->engines.stopping &&
                      !policy->dropped &&
                      !(policy->restoring && rf_engine_is_volatile(policy->storage));
        return wanted ? begin_create(jobs, part) : NULL;
    }
    if (must_retire(jobs, part)) {
        return begin_retire(jobs, part);
    }
    const struct rf_job *running = part->table->engine.job;
    bool                 needs_number =
        engine->spare_file == 0 && !engine->has_export && part->instance->has_handle &&
        (running == NULL || running->engine->part != part) && rf_engine_needs_export(jobs, part);
    return engine->note_due || needs_number ? begin_note(jobs, part) : NULL;
}

struct rf_job *rf_instance_record_begin(struct rf_jobs *jobs)
{
    if (!jobs->engines.records_due) {
        return NULL;
    }
    struct rf_job *job = begin_remove(jobs);
    for (struct rf_part *part = NULL;
         job == NULL && (part = rf_engines_next(jobs, part)) != NULL;) {
        if (!part->partition->busy && jobs->place->mono_ms >= part->engine.retry_at_ms) {
            job = begin_of(jobs, part);
        }
    }
    jobs->engines.records_due = job != NULL;
    return job;
}
