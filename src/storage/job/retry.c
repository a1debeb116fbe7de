/* What the disk did not give (EIO) is tried again: files that the start could not open, and blocks. It may have been a
 * cable. What the disk does not give for long, although it takes writes, is lost, and other nodes have it. */
#include <stdio.h>

#include "base/log.h"
#include "storage/file/whole_file.h"
#include "storage/job/job.h"

#define TRY_MS 10000u /* between two tries of the same file or block */
#define LOOK_MS 1000u
#define TRIES 3u

/* A read may be answered from memory, a sync cannot. */
static bool disk_works(const struct rf_job *job)
{
    char             path[RF_MANIFEST_PATH];
    const char      *dir = job->part->partition->manifest.dir;
    struct rf_fs     fs = job->home->config.fs;
    struct rf_result written =
        rf_whole_file_write(fs, dir, "probe", rf_slice_str("the disk takes writes"));
    snprintf(path, sizeof(path), "%s/probe", dir);
    return rf_ok(written) && rf_ok(fs.ops->unlink(fs.context, path));
}

static struct rf_data_file *open_file(const struct rf_job *job)
{
    char           path[RF_MANIFEST_PATH];
    struct rf_sst *sst = NULL;
    uint64_t       number = job->as.retry.number;
    rf_manifest_sst_path(&job->part->partition->manifest, number, path);
    if (!rf_ok(rf_sst_open(job->home->config.fs, path, number, &sst))) {
        return NULL;
    }
    bool                 fits = rf_sst_info(sst)->table == job->part->table->id &&
                                rf_sst_info(sst)->partition == job->part->partition->number;
    struct rf_data_file *file = fits ? rf_data_file_new(sst) : NULL;
    if (file == NULL) {
        rf_sst_close(sst);
    } else {
        rf_sst_share_descriptor(sst, job->home->open_files);
    }
    return file;
}

static bool is_deleted(const struct rf_job *job)
{
    char           path[RF_MANIFEST_PATH];
    struct rf_fs   fs = job->home->config.fs;
    struct rf_file file;
    rf_manifest_sst_path(&job->part->partition->manifest, job->as.retry.number, path);
    struct rf_result opened = fs.ops->open(fs.context, path, RF_OPEN_READ, &file);
    if (rf_ok(opened)) {
        fs.ops->close(fs.context, file);
    }
    return opened.rc == RF_NOT_FOUND;
}

/* The read takes an index and then a data block, and may fail at the one that was not noted. That one has not had its tries yet.
 * A deleted file is lost whole and at once, as at a start. Block by block that would take hours, and the look-ups of a large
 * file would displace each noted block before its last try. */
static void read_block(struct rf_job *job)
{
    struct rf_retry          *self = &job->as.retry;
    const struct rf_sst_info *info = rf_sst_info(self->file->sst);
    struct rf_sst_block       block = {0};
    struct rf_result read = rf_sst_check_block(self->file->sst, self->block.number, &block);
    self->given = read.rc != RF_IO_ERROR; /* a look-up finds out when it is damaged */
    self->failed = block.at;
    rf_sst_block_fini(&block);
    self->last = self->last && self->failed.offset == self->block.offset;
    if (!self->given && is_deleted(job)) {
        self->last = true;
        self->failed.first_token = info->first_token;
        self->failed.last_token = info->last_token;
        self->failed.number = 0;
        self->failed.end = (uint32_t)info->n_blocks;
    }
}

static struct rf_result step_retry(struct rf_job *job)
{
    struct rf_retry *self = &job->as.retry;
    job->done = true;
    if (self->damage != 0) {
        self->file = open_file(job);
        self->given = self->file != NULL;
    } else {
        read_block(job);
    }
    self->lost = !self->given && self->last && disk_works(job);
    return rf_result(RF_OK);
}

/* ---- End ---------------------------------------------------------------------------------- */

/* The file is open again, and what it may have lost is not lost. */
static void take_file(struct rf_jobs *jobs, struct rf_part *part, const struct rf_retry *self)
{
    if (part->table->cache != NULL) {
        rf_row_cache_clear(part->table->cache); /* the file may have newer rows */
    }
    rf_log(RF_LOG_INFO, "file_reopened",
           "file=%016llx partition=%u text=\"an SSTable that was unreadable at startup is readable "
           "again; this replica serves its keys again\"",
           (unsigned long long)self->number, part->partition->number);
    rf_losses_remove(&part->losses, self->damage); /* first: else its blocks would not be read */
    rf_part_insert(part, self->file);
    rf_recent_miss(&part->recent, rf_sst_max_hlc(self->file->sst));
    rf_jobs_files_changed(jobs, part);
    rf_merge_update_score(jobs, part);
}

static void end_block(struct rf_jobs *jobs, struct rf_part *part, const struct rf_retry *self)
{
    if (self->lost) {
        rf_part_note_damage(part, self->file, &self->failed);
    }
    if (self->given || self->lost) {
        rf_unread_remove(&part->losses, self->number, &self->block);
        self->file->unread_ms = 0; /* it can be merged */
        rf_jobs_files_changed(jobs, part);
    } else if (self->failed.offset != self->block.offset) {
        rf_unread_remove(&part->losses, self->number, &self->block);
        rf_unread_note(&part->losses, self->file->sst, &self->failed, true);
    }
    rf_data_file_drop(self->file);
}

static void end_retry(struct rf_jobs *jobs, struct rf_job *job, struct rf_result result)
{
    struct rf_part  *part = job->part;
    struct rf_retry *self = &job->as.retry;
    rf_assert(rf_ok(result) || !self->given);
    if (self->damage != 0 && self->given) {
        take_file(jobs, part, self);
    } else if (self->damage != 0 && self->lost) {
        rf_losses_close(&part->losses, self->damage);
    } else if (self->damage == 0) {
        end_block(jobs, part, self);
    }
}

static const struct rf_job_ops retry_ops = {
    .name = "reading again", .step = step_retry, .end = end_retry, .is_independent = true};

/* ---- Begin -------------------------------------------------------------------------------- */

static bool is_due(const struct rf_tries *tries, uint64_t now_ms)
{
    rf_assert(now_ms >= tries->at_ms);
    return now_ms - tries->at_ms >= TRY_MS;
}

static struct rf_data_file *file_of(const struct rf_part *part, uint64_t number)
{
    for (uint32_t i = 0; i < part->n_files; i++) {
        if (part->files[i]->number == number) {
            return part->files[i];
        }
    }
    return NULL;
}

/* The next file or block of the part to be tried. NULL: none. */
static struct rf_tries *next_of(struct rf_part *part, uint64_t now_ms, struct rf_retry *self)
{
    struct rf_losses *losses = &part->losses;
    for (uint32_t i = 0; i < losses->n_damages; i++) {
        struct rf_damage *one = &losses->damages[i];
        if (one->closed && is_due(&one->tries, now_ms)) {
            *self = (struct rf_retry){.damage = one->id, .number = one->file};
            return &one->tries;
        }
    }
    for (uint32_t i = 0; i < losses->n_unread && part->table->traits->replicated; i++) {
        struct rf_unread    *one = &losses->unread[i];
        struct rf_data_file *file = file_of(part, one->file);
        if (file != NULL && is_due(&one->tries, now_ms)) {
            *self = (struct rf_retry){.file = file, .number = one->file, .block = one->block};
            return &one->tries;
        }
    }
    return NULL;
}

static struct rf_job *begin_of(struct rf_jobs *jobs, struct rf_part *part, struct rf_tries *tries,
                               const struct rf_retry *self)
{
    struct rf_job *job =
        rf_ok(rf_part_reserve(part, 1)) ? rf_job_new(jobs, &retry_ops, part) : NULL;
    if (job != NULL) {
        tries->at_ms = jobs->place->mono_ms;
        tries->n++;
        job->as.retry = *self;
        job->as.retry.failed = self->block;
        job->as.retry.last = tries->n >= TRIES && part->table->traits->replicated;
        if (self->file != NULL) {
            self->file->refs++;
        }
    }
    return job;
}

struct rf_job *rf_retry_begin(struct rf_jobs *jobs)
{
    const struct rf_loss_log *log = &jobs->tables->losses;
    uint64_t                  now_ms = jobs->place->mono_ms;
    if (log->closed + log->known == 0 || now_ms < jobs->retry.at_ms) {
        return NULL;
    }
    for (struct rf_part *part = NULL; (part = rf_tables_next(jobs->tables, part)) != NULL;) {
        struct rf_retry  self;
        struct rf_tries *tries = part->partition->busy || part->work.hold != RF_HOLD_NONE
                                     ? NULL
                                     : next_of(part, now_ms, &self);
        if (tries != NULL) {
            return begin_of(jobs, part, tries, &self);
        }
    }
    jobs->retry.at_ms = now_ms + LOOK_MS;
    return NULL;
}
