/* The scrub job reads all SSTables of a storage partition once per interval, so that corruption is repaired while the other replicas are
 * still intact.
 *
 * A pass covers the files that exist when it starts, in the order of their numbers. A file that is compacted meanwhile counts as read. The
 * steps are spread over the interval, and the manifest records where the next one starts. */
#include "base/log.h"
#include "storage/job/job.h"

#define STEP_BYTES (UINT64_C(4) << 20)
/* The minimum pause between two steps of a store's scrub (background checksum verification), even if it is behind schedule. */
#define PAUSE_MS 250u
#define FAILED_MS 60000u     /* the pause after a step that could not be recorded */
#define FIRST_AGE_MS 600000u /* a partition's first pass waits until one of its files is this old */

static bool is_running(const struct rf_scrub_place *place)
{
    return place->limit != 0;
}

/* Reopens the SSTable to verify its footer and top index on disk, because reads use the copies loaded at startup. Returns false if it is corrupt. */
static bool opens_whole(const struct rf_job *job, uint64_t number)
{
    char           path[RF_MANIFEST_PATH];
    struct rf_sst *sst = NULL;
    rf_manifest_sst_path(&job->part->partition->manifest, number, path);
    enum rf_rc rc = rf_sst_open(job->home->config.fs, path, number, &sst).rc;
    bool damaged = rc == RF_OK ? rf_sst_filter_damaged(sst)
                               : rc == RF_CORRUPT || rc == RF_TRUNCATED || rc == RF_NOT_FOUND ||
                                     rc == RF_IO_ERROR;
    rf_sst_close(sst);
    return !damaged;
}

/* Checks blocks until the step has read enough, or one fails. */
static void check_blocks(struct rf_scrub *self)
{
    const struct rf_sst_info *info = rf_sst_info(self->file->sst);
    struct rf_sst_block       block = {0};
    while (self->place.block < info->n_blocks && self->bytes < STEP_BYTES && self->fault == RF_OK) {
        self->fault = rf_sst_check_block(self->file->sst, self->place.block, &block).rc;
        self->failed = block.at;
        /* If out of file descriptors, the next step retries this block. */
        if (self->fault != RF_LIMIT) {
            self->place.block = block.at.end;
        }
        self->bytes += info->file_size / info->n_blocks;
    }
    self->must_rewrite = self->must_rewrite || block.bad_filter != 0;
    rf_sst_block_fini(&block);
}

static struct rf_result step_scrub(struct rf_job *job)
{
    struct rf_scrub *self = &job->as.scrub;
    struct rf_edit   edit = {.kind = RF_EDIT_SCRUB};
    job->done = true;
    if (self->file == NULL) {
        self->place.limit = 0;
        self->place.ended_ms = job->wall_ms;
    } else {
        self->must_rewrite = self->place.block == 0 && !opens_whole(job, self->file->number);
        check_blocks(self);
    }
    edit.scrub = self->place;
    return rf_manifest_commit(job->home->config.fs, &job->part->partition->manifest, &edit, 1);
}

static void note_faults(struct rf_jobs *jobs, struct rf_part *part, const struct rf_scrub *self)
{
    if (self->fault == RF_CORRUPT || self->fault == RF_TRUNCATED) {
        rf_part_note_damage(part, self->file, &self->failed);
    } else if (self->fault == RF_IO_ERROR) {
        rf_unread_note(&part->losses, self->file->sst, &self->failed, true);
    }
    if (self->must_rewrite) {
        rf_log(RF_LOG_ERROR, "file_damaged",
               "file=%016llx partition=%u text=\"the scrub cannot open an SSTable that is in use, "
               "or read one of its Bloom filters; a compaction rewrites the rows that are still "
               "readable. Check the disk\"",
               (unsigned long long)self->file->number, part->partition->number);
        self->file->unsound = true;
        part->work.look = true;
        /* If automatic compaction is disabled, request a major compaction, because no other kind would start. */
        part->work.major = part->work.major || jobs->merge.off;
        jobs->merge.due = true;
    }
}

static void end_scrub(struct rf_jobs *jobs, struct rf_job *job, struct rf_result result)
{
    const struct rf_scrub *self = &job->as.scrub;
    struct rf_partition   *partition = job->part->partition;
    uint64_t               now_ms = jobs->place->wall_ms;
    uint64_t               due_ms = self->place.began_ms + jobs->scrub.interval_ms / 10 * 9;
    uint64_t               n_steps = self->left_bytes / (self->bytes + 1);
    jobs->scrub.running = false;
    jobs->scrub.at_ms = jobs->place->mono_ms + (rf_ok(result) ? PAUSE_MS : FAILED_MS);
    jobs->counters.scrubbed_bytes += self->bytes;
    note_faults(jobs, job->part, self);
    if (job->done) {
        partition->scrub = self->place;
        /* Spread the remaining steps evenly over the time until this pass over all SSTables must end. After a short step, as for a small file, do not
         * wait. */
        bool waits = self->bytes >= STEP_BYTES && n_steps != 0 && due_ms > now_ms;
        partition->scrub_at_ms =
            jobs->place->mono_ms + (waits ? (due_ms - now_ms) / (n_steps + 1) : 0);
    }
}

static const struct rf_job_ops scrub_ops = {
    .name = "scrub", .step = step_scrub, .end = end_scrub, .is_independent = true};

static bool is_pass_due(const struct rf_jobs *jobs, const struct rf_partition *partition)
{
    uint64_t now_ms = jobs->place->wall_ms;
    uint64_t interval_ms = jobs->scrub.interval_ms;
    uint64_t age_ms = interval_ms < FIRST_AGE_MS ? interval_ms : FIRST_AGE_MS;
    /* A start time far in the future came from a wrong clock, and also makes a pass due. */
    if (partition->scrub.began_ms != 0) {
        return now_ms >= partition->scrub.began_ms + interval_ms ||
               now_ms + interval_ms < partition->scrub.began_ms;
    }
    for (uint32_t t = 0; t < jobs->tables->n; t++) {
        const struct rf_part *part = &jobs->tables->list[t]->parts[partition->number];
        for (uint32_t i = 0; i < part->n_files; i++) {
            if (rf_hlc_ms(rf_sst_max_hlc(part->files[i]->sst)) + age_ms <= now_ms) {
                return true;
            }
        }
    }
    return false;
}

/* Finds the next file of the pass, and counts the bytes that are left. Returns the file's part, or any part when the pass is over. */
static struct rf_part *find_next(const struct rf_jobs *jobs, uint32_t partition,
                                 struct rf_scrub *self)
{
    struct rf_part *found = &jobs->tables->list[0]->parts[partition];
    for (uint32_t t = 0; t < jobs->tables->n; t++) {
        struct rf_part *part = &jobs->tables->list[t]->parts[partition];
        for (uint32_t i = 0; i < part->n_files; i++) {
            struct rf_data_file      *file = part->files[i];
            const struct rf_sst_info *info = rf_sst_info(file->sst);
            uint64_t done = file->number == self->place.file ? self->place.block : 0;
            if (file->number < self->place.file || file->number >= self->place.limit ||
                done >= info->n_blocks) {
                continue;
            }
            self->left_bytes += info->file_size / info->n_blocks * (info->n_blocks - done);
            if (self->file == NULL || file->number < self->file->number) {
                self->file = file;
                found = part;
            }
        }
    }
    if (self->file != NULL && self->file->number != self->place.file) {
        self->place.file = self->file->number;
        self->place.block = 0;
    }
    return found;
}

static struct rf_job *begin_of(struct rf_jobs *jobs, const struct rf_partition *partition)
{
    struct rf_scrub self = {.place = partition->scrub};
    if (!is_running(&self.place)) {
        self.place = (struct rf_scrub_place){.began_ms = jobs->place->wall_ms,
                                             .ended_ms = partition->scrub.ended_ms,
                                             .limit = partition->manifest.next_file};
    }
    struct rf_job *job = rf_job_new(jobs, &scrub_ops, find_next(jobs, partition->number, &self));
    if (job != NULL) {
        job->as.scrub = self;
        jobs->scrub.running = true;
    }
    return job;
}

struct rf_job *rf_scrub_begin(struct rf_jobs *jobs)
{
    const struct rf_place *place = jobs->place;
    if (jobs->scrub.interval_ms == 0 || jobs->scrub.running || place->mono_ms < jobs->scrub.at_ms) {
        return NULL;
    }
    /* The partition that has waited longest goes first. */
    const struct rf_partition *next = NULL;
    for (uint32_t p = place->shard; p < place->home->identity.n_partitions;
         p += place->home->config.n_shards) {
        const struct rf_partition *one = &jobs->tables->partitions[p];
        bool due = !one->busy && (is_running(&one->scrub) ? place->mono_ms >= one->scrub_at_ms
                                                          : is_pass_due(jobs, one));
        next = due && (next == NULL || one->scrub_at_ms < next->scrub_at_ms) ? one : next;
    }
    jobs->scrub.at_ms = place->mono_ms + PAUSE_MS;
    return next == NULL ? NULL : begin_of(jobs, next);
}

void rf_jobs_set_scrub(struct rf_jobs *jobs, uint64_t interval_ms)
{
    const struct rf_home *home = jobs->place->home;
    /* If the interval changes, cancel the waits that were computed from the old one. */
    for (uint32_t p = jobs->place->shard;
         interval_ms != jobs->scrub.interval_ms && p < home->identity.n_partitions;
         p += home->config.n_shards) {
        jobs->tables->partitions[p].scrub_at_ms = 0;
    }
    jobs->scrub.interval_ms = interval_ms;
}

uint64_t rf_jobs_scrubbed_ms(const struct rf_jobs *jobs)
{
    const struct rf_home *home = jobs->place->home;
    uint64_t              oldest = UINT64_MAX;
    for (uint32_t p = jobs->place->shard; p < home->identity.n_partitions;
         p += home->config.n_shards) {
        const struct rf_partition *one = &jobs->tables->partitions[p];
        bool                       counts = one->scrub.began_ms != 0 || is_pass_due(jobs, one);
        oldest = counts && one->scrub.ended_ms < oldest ? one->scrub.ended_ms : oldest;
    }
    return oldest;
}
