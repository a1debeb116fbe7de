/* Deletion: files that no manifest names, and segments of the log whose rows are all in files. */
#include <stdio.h>

#include "base/log.h"
#include "base/mem.h"
#include "storage/job/job.h"
#include "storage/part/find.h"
#include "storage/wal/change_log.h"

/* A deletion that found no file descriptor is tried again after this time. Shard 0 also measures the disk so often. */
#define RETRY_MS 1000u
#define SHRINK_MS 20u /* it measures so often while the change log may have to make room */
#define FAILED_MS                                                                                  \
    60000u /* a deletion that failed for another reason is tried again after so long */
#define WAL_PATH (RF_PATH_SIZE + RF_WAL_NAME_SIZE + 8u)

static bool is_retired(const struct rf_jobs *jobs, uint64_t number)
{
    const struct rf_data_file *file = jobs->trim.retired;
    while (file != NULL && file->number != number) {
        file = file->next_retired;
    }
    return file != NULL;
}

static void add_garbage(struct rf_jobs *jobs, struct rf_garbage garbage)
{
    if (jobs->trim.n_garbage == jobs->trim.cap_garbage) {
        uint32_t           cap = jobs->trim.cap_garbage == 0 ? 64 : jobs->trim.cap_garbage * 2;
        struct rf_garbage *grown =
            cap > RF_GARBAGE_MAX ? NULL : rf_mem_realloc(jobs->trim.garbage, sizeof(*grown) * cap);
        if (grown == NULL) {
            return; /* the next start deletes it */
        }
        jobs->trim.garbage = grown;
        jobs->trim.cap_garbage = cap;
    }
    jobs->trim.garbage[jobs->trim.n_garbage++] = garbage;
    jobs->trim.due = true;
}

void rf_trim_add(struct rf_jobs *jobs, const struct rf_partition *partition, uint64_t file)
{
    /* A reader may have to open a retired file again; release_retired adds it later. */
    if (!is_retired(jobs, file)) {
        add_garbage(jobs, (struct rf_garbage){.partition = partition, .file = file});
    }
}

void rf_trim_add_indexes(struct rf_jobs *jobs, const struct rf_partition *partition,
                         const struct rf_data_file *file)
{
    for (const struct rf_index_file *index = file->indexes; index != NULL; index = index->next) {
        add_garbage(jobs, (struct rf_garbage){partition, file->number, index->name.signature,
                                              index->name.build});
    }
}

static void release_retired(struct rf_jobs *jobs)
{
    for (struct rf_data_file **at = &jobs->trim.retired, *file; (file = *at) != NULL;) {
        if (file->refs > 1) {
            at = &file->next_retired;
            continue;
        }
        *at = file->next_retired;
        rf_tables_offer_blocks(jobs->tables); /* the last look-up's blocks may refer to it */
        const struct rf_partition *partition =
            &jobs->tables->partitions[rf_sst_info(file->sst)->partition];
        rf_trim_add(jobs, partition, file->number);
        rf_trim_add_indexes(jobs, partition, file);
        rf_data_file_drop(file);
    }
}

void rf_trim_retire(struct rf_jobs *jobs, struct rf_data_file *file)
{
    file->next_retired = jobs->trim.retired;
    jobs->trim.retired = file;
    release_retired(jobs);
}

void rf_jobs_want_trim(struct rf_jobs *jobs, bool old_log)
{
    jobs->trim.due = true;
    jobs->trim.old_log = jobs->trim.old_log || old_log;
}

void rf_jobs_keep_old_log(struct rf_jobs *jobs)
{
    rf_assert(!jobs->trim.running);
    jobs->trim.old_log = false;
}

_Static_assert(RF_WAL_SPARES_MAX <= RF_TRIM_MAX, "one job gives back all spare segments");

/* ---- Steps -------------------------------------------------------------------------------- */

static void wal_path(const struct rf_job *job, const char *name, char ret_path[WAL_PATH])
{
    snprintf(ret_path, WAL_PATH, "%s/wal%s%s", job->home->config.dir, name == NULL ? "" : "/",
             name == NULL ? "" : name);
}

static struct rf_result sync_wal_dir(const struct rf_job *job)
{
    char         dir[WAL_PATH];
    struct rf_fs fs = job->home->config.fs;
    wal_path(job, NULL, dir);
    return fs.ops->sync_dir(fs.context, dir);
}

/* Renames a damaged segment, so that recovery does not read it again. The new name contains the node's generation. */
static struct rf_result put_aside(const struct rf_job *job, const char *name, const char *path)
{
    char               aside[WAL_PATH + 64];
    struct rf_fs       fs = job->home->config.fs;
    unsigned long long generation = job->home->identity.generation;
    snprintf(aside, sizeof(aside), "%s.%llu.damaged", path, generation);
    struct rf_result moved = fs.ops->rename(fs.context, path, aside);
    if (!rf_ok(moved) && moved.rc != RF_NOT_FOUND) {
        return moved;
    }
    rf_log(
        RF_LOG_WARN, "wal_put_aside",
        "file=%s.%llu.damaged dir=%s/wal text=\"a corrupt segment of the write-ahead log is kept "
        "and not read again; delete it when the replica is repaired from its peers\"",
        name, generation, job->home->config.dir);
    return sync_wal_dir(job);
}

/* The change log takes no space that values need. */
static void shrink_change_log(const struct rf_job *job)
{
    struct rf_change_log *change_log = job->home->config.change_log;
    while (change_log != NULL && !rf_space_is_ample(job->space) &&
           rf_change_log_shrink(change_log)) {
        rf_space_measure(job->space);
    }
}

/* Each removal is durable before the next one: after a crash no older segment is left without a newer one. */
static struct rf_result remove_segment(const struct rf_job *job, const char *name, bool damaged)
{
    char         path[WAL_PATH];
    struct rf_fs fs = job->home->config.fs;
    wal_path(job, name, path);
    if (job->home->config.change_log != NULL) {
        rf_change_log_keep(job->home->config.change_log, name, damaged);
    }
    if (damaged) {
        return put_aside(job, name, path);
    }
    for (uint32_t i = 0; i < rf_count_followers(&job->home->config) && !rf_wal_is_spare(name);
         i++) {
        rf_log_follower_keep(&job->home->config.followers[i], fs, path, name,
                             rf_space_is_ample(job->space));
    }
    struct rf_result gone = fs.ops->unlink(fs.context, path);
    return !rf_ok(gone) && gone.rc != RF_NOT_FOUND ? gone : sync_wal_dir(job);
}

/* The log will write over the segment. Before that its former name is gone, durably. */
static struct rf_result spare_segment(const struct rf_job *job, uint64_t segment)
{
    char         name[RF_WAL_NAME_SIZE];
    char         from[WAL_PATH];
    char         to[WAL_PATH];
    struct rf_fs fs = job->home->config.fs;
    rf_assert(segment != 0);
    rf_wal_segment_name(job->shard, segment, name);
    wal_path(job, name, from);
    rf_wal_spare_name(job->shard, segment, name);
    wal_path(job, name, to);
    struct rf_result renamed = fs.ops->rename(fs.context, from, to);
    /* Not found: an earlier try got so far. */
    return !rf_ok(renamed) && renamed.rc != RF_NOT_FOUND ? renamed : sync_wal_dir(job);
}

static void remove_file(const struct rf_job *job, const struct rf_garbage *garbage)
{
    char         path[RF_MANIFEST_PATH];
    struct rf_fs fs = job->home->config.fs;
    if (garbage->signature == 0) {
        rf_manifest_sst_path(&garbage->partition->manifest, garbage->file, path);
    } else {
        rf_index_file_path(
            &garbage->partition->manifest,
            (struct rf_index_name){garbage->file, garbage->signature, garbage->build}, 0, path);
    }
    rf_assert(garbage->file >> 48 == garbage->partition->number);
    (void)fs.ops->unlink(fs.context, path).rc; /* after a failure the next start deletes it */
}

/* One after the other: garbage, segments of earlier runs, segments of this run, spare segments. */
static struct rf_result step_trim(struct rf_job *job)
{
    struct rf_trim          *self = &job->as.trim;
    const struct rf_old_log *old_log = job->jobs->old_log; /* does not change any more */
    char                     name[RF_WAL_NAME_SIZE];
    uint32_t                 at = self->n_done++;
    uint32_t                 n_old = self->old_log ? old_log->n : 0;
    uint32_t                 n = self->n_garbage + n_old + self->n_segments + self->n_unspared;
    rf_assert(self->n_garbage <= RF_TRIM_MAX && self->n_segments <= RF_TRIM_MAX);
    job->done = self->n_done >= n;
    shrink_change_log(job);
    if (at < self->n_garbage) {
        remove_file(job, &self->garbage[at]);
        return rf_result(RF_OK);
    }
    at -= self->n_garbage;
    if (at < n_old) {
        return remove_segment(job, old_log->list[at].name, old_log->list[at].damaged);
    }
    at -= n_old;
    if (at < self->n_segments) {
        if (at == 0 && self->spare) {
            return spare_segment(job, self->segments[0]);
        }
        rf_wal_segment_name(job->shard, self->segments[at], name);
        return remove_segment(job, name, false);
    }
    at -= self->n_segments;
    if (at < self->n_unspared) {
        rf_wal_spare_name(job->shard, self->unspared[at], name);
        return remove_segment(job, name, false);
    }
    /* A job without work: it makes the spare file if that is missing (file/space.h).
     * rf_job_step then measures the disk. */
    rf_space_keep_spare(job->space);
    return rf_result(RF_OK);
}

/* ---- Begin and end ------------------------------------------------------------------------ */

static void end_trim(struct rf_jobs *jobs, struct rf_job *job, struct rf_result result)
{
    const struct rf_trim *self = &job->as.trim;
    rf_assert(jobs->trim.running);
    jobs->trim.running = false;
    if (self->only_looks) {
        return;
    }
    if (!rf_ok(result)) {
        /* The next try begins with the same segment. Spare segments that this job has taken or made may stay until the next start. */
        jobs->trim.due = true;
        jobs->trim.retry_at_ms =
            jobs->place->mono_ms + (result.rc == RF_LIMIT ? RETRY_MS : FAILED_MS);
        return;
    }
    rf_assert(!self->spare || self->n_segments != 0);
    if (self->old_log) {
        jobs->trim.old_log = false;
        rf_old_log_forget(jobs->old_log);
    }
    if (self->spare) {
        rf_wal_give_spare(jobs->log->wal, self->segments[0]);
    }
    rf_wal_forget(jobs->log->wal, self->n_segments);
    bool may_be_more = jobs->trim.n_garbage != 0 || self->old_log || self->n_segments != 0;
    jobs->trim.due = jobs->trim.due || may_be_more;
}

static const struct rf_job_ops trim_ops = {
    .name = "deletion", .step = step_trim, .end = end_trim, .is_independent = true};

/* Lowest sequence that only memtables hold; UINT64_MAX: none. */
static uint64_t pinned_seq(const struct rf_jobs *jobs)
{
    uint64_t lowest = UINT64_MAX;
    for (const struct rf_part *part = NULL; (part = rf_tables_next(jobs->tables, part)) != NULL;) {
        uint64_t seq = rf_part_first_seq(part, true);
        lowest = seq < lowest ? seq : lowest;
    }
    return lowest;
}

/* Segments go in order, those of earlier runs first. */
static void take_segments(const struct rf_jobs *jobs, struct rf_trim *self)
{
    const struct rf_wal *wal = jobs->log->wal;
    uint64_t             pinned = pinned_seq(jobs);
    rf_assert(!jobs->trim.old_log || atomic_load(&jobs->old_log->pins) == 0);
    self->old_log = jobs->trim.old_log;
    while (atomic_load(&jobs->old_log->gone) && self->n_segments < RF_TRIM_MAX &&
           rf_wal_unneeded(wal, pinned, self->n_segments, &self->segments[self->n_segments])) {
        self->n_segments++;
    }
    const struct rf_db_config *config = &jobs->place->home->config;
    self->spare = self->n_segments != 0 && rf_count_followers(config) == 0 &&
                  config->change_log == NULL && !jobs->log->resting && rf_wal_wants_spare(wal) &&
                  rf_space_is_ample(jobs->disk->space);
}

struct rf_job *rf_trim_begin(struct rf_jobs *jobs)
{
    release_retired(jobs);
    /* Once a second a job without work measures the disk: others fill it and make room, too. */
    uint64_t                   now_ms = jobs->place->mono_ms;
    const struct rf_db_config *config = &jobs->place->home->config;
    bool                       look = jobs->place->shard == 0 &&
                                      (config->disk_reserve != 0 || config->change_log != NULL) &&
                                      now_ms >= jobs->trim.look_at_ms;
    bool                       due = jobs->trim.due && now_ms >= jobs->trim.retry_at_ms;
    if ((!due && !look) || jobs->trim.running) {
        return NULL;
    }
    bool has_change_log =
        config->change_log != NULL && rf_change_log_stats(config->change_log).bytes != 0;
    jobs->trim.look_at_ms =
        now_ms + (has_change_log && rf_space_is_tight(jobs->disk->space) ? SHRINK_MS : RETRY_MS);
    struct rf_job *job = rf_job_new(jobs, &trim_ops, NULL);
    if (job == NULL) {
        return NULL;
    }
    struct rf_trim *self = &job->as.trim;
    self->only_looks = !due;
    if (due) {
        jobs->trim.due = false;
        while (jobs->trim.n_garbage != 0 && self->n_garbage < RF_TRIM_MAX) {
            self->garbage[self->n_garbage++] = jobs->trim.garbage[--jobs->trim.n_garbage];
        }
        take_segments(jobs, self);
    }
    while (jobs->log->resting && self->n_unspared < RF_WAL_SPARES_MAX &&
           rf_wal_take_spare(jobs->log->wal, &self->unspared[self->n_unspared])) {
        self->n_unspared++;
    }
    uint32_t n = self->n_garbage + self->n_unspared + self->n_segments;
    if (n == 0 && !self->old_log && !look) {
        rf_job_cancel(job);
        return NULL;
    }
    jobs->trim.running = true;
    return job;
}
