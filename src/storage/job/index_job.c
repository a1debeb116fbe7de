/* The job that keeps the index files of data files in line with their table's indexes. It builds an index file that is missing, corrupt, or from
 * another build of the plugin, and deletes those of dropped indexes. Flushes and compactions build the index files of their outputs themselves.
 * A store runs one such job at a time, so an old file is always deleted before one with its name is written. The job holds no partition. */
#include "base/log.h"
#include "base/mem.h"
#include "storage/job/job.h"

#define STEP_BYTES (32u * 1024)
#define RETRY_MS 1000u /* after the first failure; the pause doubles with each further one */
#define RETRY_SHIFT_MAX 6u

/* ---- Steps -------------------------------------------------------------------------------- */

static bool is_recorded_loss(void *argument, uint32_t source, const struct rf_sst_extent *block,
                             enum rf_rc why)
{
    const struct rf_index_job *self = argument;
    (void)source;
    (void)why;
    return rf_damages_record(self->lost, self->n_lost, self->file->sst, block);
}

static struct rf_result start(struct rf_job *job)
{
    struct rf_index_job *self = &job->as.index;
    self->builder =
        rf_index_builder_new(&(struct rf_index_task){.home = job->home,
                                                     .space = job->space,
                                                     .manifest = &job->part->partition->manifest,
                                                     .table = rf_sst_info(self->file->sst)->table,
                                                     .file = self->file->number,
                                                     .index = self->index,
                                                     .groups = self->groups,
                                                     .n_builders = 1});
    RF_TRY(rf_result(self->builder == NULL ? RF_NO_MEMORY : RF_OK));
    RF_TRY(rf_merge_rows_init(&self->merge, 1));
    self->merge.may_skip = is_recorded_loss;
    self->merge.skip_argument = self;
    rf_merge_rows_add_whole_sst(&self->merge, self->file->sst);
    return rf_merge_rows_start(&self->merge);
}

static struct rf_result build_some(struct rf_job *job)
{
    struct rf_index_job *self = &job->as.index;
    bool                 goes_on = true;
    RF_TRY(self->builder == NULL ? start(job) : rf_result(RF_OK));
    for (uint64_t end = self->bytes + STEP_BYTES; goes_on && !self->merge.end;) {
        if (self->bytes >= end) {
            return rf_result(RF_OK);
        }
        self->bytes += rf_row_size(self->merge.row);
        goes_on = rf_index_builder_add(self->builder, self->merge.token, self->merge.row);
        RF_TRY(rf_merge_rows_next(&self->merge));
    }
    job->done = true;
    return rf_index_builder_finish(self->builder, self->file->sst, &self->built);
}

static struct rf_result step_build(struct rf_job *job)
{
    struct rf_result result = build_some(job);
    if (job->done || !rf_ok(result)) {
        rf_index_builder_discard(job->as.index.builder);
        job->as.index.builder = NULL;
    }
    return result;
}

static struct rf_result step_remove(struct rf_job *job)
{
    char         path[RF_MANIFEST_PATH];
    struct rf_fs fs = job->home->config.fs;
    rf_index_file_path(&job->part->partition->manifest, job->as.index.removed, 0, path);
    job->done = true;
    (void)fs.ops->unlink(fs.context, path)
        .rc; /* after a failure, a build or the next start deletes it */
    return rf_result(RF_OK);
}

/* ---- End ---------------------------------------------------------------------------------- */

static void compare_builds(struct rf_part *part, const struct rf_index_job *self)
{
    const struct rf_index_file *old =
        rf_index_files_find(self->file->indexes, self->index->signature);
    if (old != NULL && (old->sum != self->built->sum || old->n_entries != self->built->n_entries) &&
        old->n_skipped == self->built->n_skipped) {
        rf_index_counters_of(part->table, self->index->signature)->changed_files++;
        rf_log(
            RF_LOG_ERROR, "index_terms_changed",
            "table=%s index=%s plugin=%s file=%016llx text=\"the new build of the plugin gives "
            "items other terms, but has the same `format`; queries may miss items until all index "
            "files are rebuilt on all nodes. Raise `format` with such a change\"",
            self->index->plugin->table, self->index->name, self->index->plugin->plugin,
            (unsigned long long)self->file->number);
    }
}

static void end_job(struct rf_jobs *jobs, struct rf_job *job, struct rf_result result)
{
    struct rf_index_job *self = &job->as.index;
    struct rf_data_file *file = self->file;
    jobs->index.running = false;
    jobs->index.due = true;
    if (self->built != NULL) {
        compare_builds(job->part, self);
        rf_data_file_add_index(file, self->built);
        file->index_retry_at_ms = file->index_failures = 0;
    } else if (!rf_ok(result) && result.rc != RF_CONFLICT) {
        uint32_t shift = file->index_failures++;
        file->index_retry_at_ms =
            jobs->place->mono_ms +
            ((uint64_t)RETRY_MS << (shift < RETRY_SHIFT_MAX ? shift : RETRY_SHIFT_MAX));
        if (rf_part_has(job->part, file)) {
            rf_note_unreadable(jobs, job->part, &self->merge, &file, 1, result.rc);
        }
    }
}

static void fini_job(struct rf_job *job)
{
    struct rf_index_job *self = &job->as.index;
    rf_merge_rows_fini(&self->merge);
    rf_index_builder_free(self->builder);
    rf_mem_free(self->lost);
    rf_index_set_drop(self->set);
    rf_data_file_drop(self->file);
}

const struct rf_job_ops rf_index_build_ops = {
    .name = "index", .step = step_build, .end = end_job, .fini = fini_job, .is_independent = true};
static const struct rf_job_ops remove_ops = {
    .name = "index", .step = step_remove, .end = end_job, .fini = fini_job, .is_independent = true};

/* ---- Begin -------------------------------------------------------------------------------- */

/* The files of an index whose plugin is missing have an unknown signature, so all files stay while the table has such an index. */
static bool is_dropped(const struct rf_store_table *table, uint64_t signature)
{
    const struct rf_index_set *set = table->policy.indexes;
    return table->has_policy && !rf_index_set_lacks_plugin(set) &&
           rf_index_set_find(set, signature) == NULL;
}

/* Returns the link to an index file that is to be deleted, or NULL. */
static struct rf_index_file **find_obsolete(const struct rf_part *part, struct rf_data_file *data)
{
    for (struct rf_index_file **at = &data->indexes, *file; (file = *at) != NULL;
         at = &file->next) {
        /* A rebuilt file comes before the one that it replaces. A scan that has the file may have to open it again. */
        if ((rf_index_files_find(data->indexes, file->name.signature) != file ||
             is_dropped(part->table, file->name.signature)) &&
            (file->refs == 1 || file->is_corrupt)) {
            return at;
        }
    }
    return NULL;
}

/* Returns an index for which the data file needs a new index file, or NULL. @param outdated files of other builds count, too */
static const struct rf_table_index *find_unbuilt(const struct rf_part      *part,
                                                 const struct rf_data_file *data, bool outdated)
{
    const struct rf_index_set *set = part->table->policy.indexes;
    for (uint32_t i = 0; set != NULL && i < set->n; i++) {
        const struct rf_table_index *index = &set->list[i];
        const struct rf_index_file  *file = rf_index_files_find(data->indexes, index->signature);
        if (index->plugin != NULL &&
            (file == NULL || (outdated && file->name.build != rf_index_build(index)))) {
            return index;
        }
    }
    return NULL;
}

static struct rf_job *new_job(struct rf_jobs *jobs, const struct rf_job_ops *ops,
                              struct rf_part *part, struct rf_data_file *file)
{
    struct rf_job *job = rf_job_new_beside(jobs, ops, part);
    if (job != NULL) {
        job->as.index.file = file;
        file->refs++;
        jobs->index.running = true;
    }
    return job;
}

static struct rf_job *begin_remove(struct rf_jobs *jobs, struct rf_part *part,
                                   struct rf_data_file *data, struct rf_index_file **link)
{
    struct rf_index_file *file = *link;
    struct rf_job        *job = new_job(jobs, &remove_ops, part, data);
    if (job == NULL) {
        return NULL;
    }
    if (file->is_corrupt) {
        rf_index_note_corrupt(part, file->name);
    }
    job->as.index.removed = file->name;
    *link = file->next;
    rf_index_file_drop(file);
    return job;
}

static struct rf_job *begin_build(struct rf_jobs *jobs, struct rf_part *part,
                                  struct rf_data_file *data, const struct rf_table_index *index)
{
    const struct rf_losses *losses = &part->losses;
    struct rf_damage       *lost = RF_NEW_ARRAY(struct rf_damage, losses->n_damages + 1);
    struct rf_job *job = lost == NULL ? NULL : new_job(jobs, &rf_index_build_ops, part, data);
    if (job == NULL) {
        rf_mem_free(lost);
        return NULL;
    }
    struct rf_index_job *self = &job->as.index;
    self->set = rf_index_set_take(part->table->policy.indexes);
    self->index = index;
    self->groups = part->table->policy.groups;
    self->lost = lost;
    for (; self->n_lost < losses->n_damages; self->n_lost++) {
        lost[self->n_lost] = losses->damages[self->n_lost];
    }
    return job;
}

/* Returns the next job of the part, or NULL. */
static struct rf_job *begin_in(struct rf_jobs *jobs, struct rf_part *part, bool outdated)
{
    uint64_t now_ms = jobs->place->mono_ms;
    for (uint32_t i = 0; i < part->n_files; i++) {
        struct rf_data_file   *data = part->files[i];
        struct rf_index_file **obsolete = find_obsolete(part, data);
        if (obsolete != NULL) {
            return begin_remove(jobs, part, data, obsolete);
        }
        const struct rf_table_index *index = find_unbuilt(part, data, outdated);
        if (index != NULL && now_ms >= data->index_retry_at_ms && !rf_guard_is_off(index->plugin)) {
            return begin_build(jobs, part, data, index);
        }
    }
    return NULL;
}

struct rf_job *rf_index_job_begin(struct rf_jobs *jobs)
{
    struct rf_job *job = NULL;
    if (!jobs->index.used || jobs->index.running || jobs->engines.stopping ||
        (!jobs->index.due && jobs->place->mono_ms < jobs->index.look_at_ms)) {
        return NULL;
    }
    /* Missing files come first, because queries wait for them. */
    for (int outdated = 0; outdated <= 1; outdated++) {
        for (struct rf_part *part = NULL;
             job == NULL && (part = rf_tables_next(jobs->tables, part)) != NULL;) {
            job = part->table->has_had_indexes && !part->table->policy.dropped
                      ? begin_in(jobs, part, outdated != 0)
                      : NULL;
        }
    }
    jobs->index.due = false;
    jobs->index.look_at_ms = jobs->place->mono_ms + RETRY_MS;
    return job;
}

void rf_jobs_indexes_changed(struct rf_jobs *jobs, struct rf_store_table *table)
{
    table->has_had_indexes = jobs->index.used = jobs->index.due = true;
}

void rf_index_note_corrupt(struct rf_part *part, struct rf_index_name name)
{
    char path[RF_MANIFEST_PATH];
    rf_index_file_path(&part->partition->manifest, name, 0, path);
    rf_index_counters_of(part->table, name.signature)->corrupt_files++;
    rf_log(RF_LOG_WARN, "index_file_corrupt",
           "path=\"%s\" text=\"the index file is corrupt or unreadable, and is rebuilt from its "
           "SSTable; no rows are lost, and other replicas answer queries meanwhile\"",
           path);
}
