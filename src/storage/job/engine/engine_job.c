#include "storage/job/engine/engine_job.h"

#include "base/log.h"
#include "base/mem.h"

struct rf_job *rf_engine_job_new(struct rf_jobs *jobs, const struct rf_job_ops *ops,
                                 struct rf_part *part, struct rf_instance *instance, size_t size)
{
    struct rf_job        *job = rf_job_new(jobs, ops, NULL);
    struct rf_engine_job *self = rf_mem_alloc(size);
    struct rf_data_file **files = RF_NEW_ARRAY(struct rf_data_file *, part->n_files + 1);
    rf_assert(size >= sizeof(*self) && part->table->engine.job == NULL);
    if (job == NULL || self == NULL || files == NULL) {
        rf_mem_free(job);
        rf_mem_free(self);
        rf_mem_free((void *)files);
        return NULL;
    }
    self->table = part->table;
    self->part = part;
    self->instance = rf_instance_take(instance);
    self->files = files;
    self->began_ms = self->stepped_ms = jobs->place->mono_ms;
    instance->calls++;
    job->engine = self;
    part->table->engine.job = job;
    return job;
}

void rf_engine_job_hold(struct rf_engine_job *job, struct rf_data_file *file)
{
    file->refs++;
    job->files[job->n_files++] = file;
}

void rf_engine_job_cancel(struct rf_job *job)
{
    struct rf_engine_job *self = job->engine;
    rf_job_cancel(job);
    for (uint32_t i = 0; i < self->n_files; i++) {
        rf_data_file_drop(self->files[i]);
    }
    self->table->engine.overdue -= self->overdue;
    self->table->engine.job = NULL;
    self->instance->calls--;
    rf_instance_drop(self->instance);
    rf_mem_free((void *)self->files);
    rf_mem_free(self);
}

uint64_t rf_job_engine_table(const struct rf_job *job)
{
    return job->engine->instance->table;
}

struct rf_result rf_engine_job_go_on(const struct rf_engine_job *job)
{
    return rf_result(atomic_load(&job->stop) ? RF_CONFLICT : RF_OK);
}

void rf_engine_job_failed(struct rf_jobs *jobs, const struct rf_job *job,
                          const struct rf_engine_error *error, struct rf_result result)
{
    struct rf_instance *instance = job->engine->instance;
    if (error->rc != RF_OK) {
        rf_instance_note(instance, error, jobs->place->mono_ms);
    } else if (result.rc != RF_CONFLICT) {
        jobs->counters.failed++;
        rf_log(RF_LOG_ERROR, "job_failed", "shard=%u kind=%s partition=%u text=\"%s\"", job->shard,
               job->ops->name, instance->partition, rf_rc_text(result.rc));
    }
}
