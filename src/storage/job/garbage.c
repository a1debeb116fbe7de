#include "storage/job/garbage.h"

#include "base/mem.h"
#include "format/codec.h"
#include "format/set.h"
#include "storage/job/job.h"

/* The share of garbage, in thousandths of a part's bytes, that triggers a compaction. Under write load, a lower limit would cause much write
 * amplification. */
#define BUSY_LIMIT 300u
#define IDLE_LIMIT 80u
#define URGENT_SHARE 450u /* from this share of garbage on, compactions run without pauses */
#define SCORE_AT_LIMIT 250u
#define SCORE_URGENT 750u

#define IDLE_MS 15000u /* a part is idle after this long without a write */
/* For this long after a flush, no compaction starts for less garbage than FLUSHES flushes would write. */
#define FLUSHED_MS 60000u
#define FLUSHES 4u
#define PART_MIN (256u * 1024) /* bytes; smaller parts are left to their compaction strategy */

#define SAMPLES 256u      /* the standard error is then 3 % of the part at most */
#define CLEAN_SAMPLES 64u /* the job ends early if this many samples show no garbage */
/* The minimum number of samples, even if large rows make them exceed READ_SHARE. */
#define SAMPLES_MIN 16u
#define READ_SHARE 8u /* the job reads at most 1/READ_SHARE of the part, or READ_MIN bytes */
#define READ_MIN (16u << 20)
#define STEP_SAMPLES 4u

/* An estimate is outdated once 1/CHANGE_SHARE of the part was added or freed. */
#define CHANGE_SHARE 16u
#define PAUSE_MS 100u /* the pause between two sampling jobs of a store */
#define LOOK_MS 5000u
#define REPEAT_MAX_MS 600000u
#define REPEAT_BYTES_PER_MS 16384u /* the larger the part, the less often it is sampled */

/* ---- Decisions ---------------------------------------------------------------------------- */

static bool is_idle(const struct rf_part *part, const struct rf_place *place)
{
    return place->mono_ms - part->garbage.written_ms >= IDLE_MS;
}

static bool has_just_flushed(const struct rf_part *part, const struct rf_place *place)
{
    return part->garbage.flushed_ms != 0 &&
           place->mono_ms - part->garbage.flushed_ms < FLUSHED_MS && !is_idle(part, place);
}

/* Returns the bytes of garbage at which a part of this size is compacted. The limit has a minimum just after a flush, or a small table with many
 * overwrites would be rewritten after each flush. */
static uint64_t limit_of(const struct rf_part *part, const struct rf_place *place, uint64_t bytes)
{
    const struct rf_home *home = place->home;
    uint64_t limit = bytes * (is_idle(part, place) ? IDLE_LIMIT : BUSY_LIMIT) / 1000 + 1;
    uint64_t least = FLUSHES * home->config.memtable_max / home->identity.n_partitions;
    return has_just_flushed(part, place) && least > limit ? least : limit;
}

/* Returns the garbage limit if the estimate is current and has reached it, or else 0. */
static uint64_t reached_limit(const struct rf_part *part, const struct rf_place *place)
{
    const struct rf_part_garbage *garbage = &part->garbage;
    uint64_t                      limit = limit_of(part, place, garbage->bytes);
    return garbage->is_current && !garbage->is_sampling &&
                   garbage->hidden_bytes + garbage->dead_bytes >= limit
               ? limit
               : 0;
}

bool rf_garbage_wants_merge(const struct rf_part *part, const struct rf_place *place,
                            uint64_t *ret_hlc)
{
    uint64_t limit = reached_limit(part, place);
    *ret_hlc = part->garbage.oldest_hlc;
    return limit != 0 && part->garbage.hidden_bytes > limit / 2;
}

uint32_t rf_garbage_of_run(const struct rf_part *part, const struct rf_place *place,
                           const struct rf_file_run *run)
{
    uint64_t limit = reached_limit(part, place), dead = 0, expiring = 0;
    for (uint32_t i = 0; limit != 0 && i < run->n; i++) {
        dead += run->files[i]->dead_bytes;
        expiring += run->files[i]->expiring_bytes;
    }
    /* Wait if most of the remaining data expires soon: one later compaction then does the work of several, or the files are deleted unread. */
    if (dead == 0 || (expiring != 0 && dead + 2 * expiring > run->bytes)) {
        return 0;
    }
    uint32_t share = (uint32_t)(dead * 1000 / run->bytes);
    return share >= limit * 500 / part->garbage.bytes ? share : 0;
}

uint32_t rf_garbage_score(const struct rf_part *part, const struct rf_place *place)
{
    const struct rf_part_garbage *garbage = &part->garbage;
    uint64_t                      bytes = garbage->hidden_bytes + garbage->dead_bytes;
    uint64_t                      share = bytes * 1000 / (garbage->bytes + 1);
    if (share < BUSY_LIMIT || bytes < limit_of(part, place, garbage->bytes)) {
        return 0;
    }
    share = share < URGENT_SHARE ? share : URGENT_SHARE;
    return SCORE_AT_LIMIT + (uint32_t)(share - BUSY_LIMIT) * (SCORE_URGENT - SCORE_AT_LIMIT) /
                                (URGENT_SHARE - BUSY_LIMIT);
}

/* ---- Sampling ----------------------------------------------------------------------------- */

/* Returns the offset of sample `number` within `bytes`. Steps of the golden ratio spread any number of samples evenly. */
static uint64_t offset_of(uint64_t number, uint64_t bytes)
{
    return (uint64_t)((double)(number * UINT64_C(0x9e3779b97f4a7c15)) / 0x1p64 *
                      (double)(bytes - 1));
}

/* Moves to a random row of the iterator's block, with a probability proportional to the row's size. */
static struct rf_result choose_row(struct rf_sst_iter *iter, uint64_t random)
{
    const struct rf_sst_rows *rows = &iter->block.rows;
    size_t                    at = random % rows->body_size;
    while (iter->at_row + 1 < rows->n && rf_sst_rows_end(rows, iter->at_row) <= at) {
        RF_TRY(rf_sst_next(iter));
    }
    return rf_result(RF_OK);
}

/* The share of the row that a merge with a newer row of its key would remove. */
static double share_hidden_by(const struct rf_row *row, const struct rf_row *newer)
{
    struct rf_row sum;
    if (!rf_ok(rf_row_join(newer, row, &sum))) {
        return 0;
    }
    double added = (double)rf_row_size(&sum) - (double)rf_row_size(newer);
    rf_blob_drop(sum.blob);
    return added <= 0                          ? 1
           : added >= (double)rf_row_size(row) ? 0
                                               : 1 - added / (double)rf_row_size(row);
}

static double hidden_share(struct rf_estimate *self, uint32_t own, uint64_t token,
                           const struct rf_row *row)
{
    double most = 0;
    for (uint32_t i = 0; i < self->filter.n_files && most < 1; i++) {
        struct rf_row other;
        if (i == own || !rf_ok(rf_compaction_filter_find(&self->filter, i, token, row, &other))) {
            continue;
        }
        self->read_bytes += rf_row_size(&other);
        if (other.version.hlc > row->version.hlc ||
            (other.version.hlc == row->version.hlc && i < own)) {
            double share = share_hidden_by(row, &other);
            most = share > most ? share : most;
        }
    }
    return most;
}

static void judge_row(struct rf_estimate *self, uint32_t file, uint64_t token,
                      const struct rf_row *row)
{
    const struct rf_row *left = row;
    double               hidden = hidden_share(self, file, token, row);
    uint64_t             now_ms = self->filter.wall_ms, written_ms = rf_hlc_ms(row->version.hlc);
    self->read_bytes += rf_row_size(row);
    if (hidden > 0) {
        self->hidden += hidden;
        self->oldest_hlc =
            row->version.hlc < self->oldest_hlc ? row->version.hlc : self->oldest_hlc;
        return;
    }
    self->filter.sampled = self->filter.files[file];
    if (rf_ok(rf_compaction_filter_row(&self->filter, token, &left)) && left != row) {
        double dead = left == NULL ? 1 : 1 - (double)rf_row_size(left) / (double)rf_row_size(row);
        self->dead += dead;
        self->files[file].dead += dead;
        return;
    }
    /* Count the row as expiring soon if its remaining lifetime is less than a quarter of its age. */
    self->files[file].expiring += row->expiry_ms > now_ms && now_ms > written_ms &&
                                  row->expiry_ms - now_ms < (now_ms - written_ms) / 4;
    rf_put_u64(&self->live, token);
    rf_put_slice16(&self->live, row->key);
}

/* Samples and classifies one row. An unreadable block counts as live data; reads and the scrub report it. */
static void take_sample(struct rf_estimate *self, uint64_t number)
{
    uint64_t           offset = offset_of(number, self->bytes);
    uint32_t           file = 0;
    struct rf_sst_iter iter;
    for (; offset >= rf_sst_info(self->filter.files[file]->sst)->file_size; file++) {
        offset -= rf_sst_info(self->filter.files[file]->sst)->file_size;
    }
    if (rf_ok(rf_sst_seek_offset(self->filter.files[file]->sst, offset, &iter)) &&
        rf_ok(choose_row(&iter, offset))) {
        judge_row(self, file, iter.token, &iter.row);
    }
    rf_sst_iter_fini(&iter);
}

static struct rf_result step(struct rf_job *job)
{
    struct rf_estimate *self = &job->as.estimate;
    for (uint32_t i = 0; i < STEP_SAMPLES; i++) {
        take_sample(self, job->wall_ms + self->n_samples++);
    }
    bool has_read_enough =
        self->read_bytes > READ_MIN && self->read_bytes > self->bytes / READ_SHARE;
    job->done = self->n_samples >= SAMPLES || (self->n_samples >= SAMPLES_MIN && has_read_enough) ||
                (self->n_samples >= CLEAN_SAMPLES && self->hidden + self->dead == 0);
    return rf_result(RF_OK);
}

/* ---- End ---------------------------------------------------------------------------------- */

/* Requests a flush if the memtable hides enough of the sampled live rows. Deletes and overwrites free no space until they are flushed, and the last
 * writes to a table would otherwise stay in the memtable. */
static void flush_if_hiding(struct rf_jobs *jobs, struct rf_part *part,
                            const struct rf_estimate *self)
{
    const struct rf_part_garbage *garbage = &part->garbage;
    struct rf_reader              reader = rf_reader(rf_buf_slice(&self->live));
    uint64_t                      bytes = 0;
    while (part->active != NULL && reader.rest.size != 0 && !self->live.failed) {
        struct rf_row row;
        uint64_t      token = rf_get_u64(&reader), seq = 0;
        bool found = rf_memtable_get(part->active, token, rf_get_slice16(&reader), &row, &seq);
        bytes += found ? self->bytes / self->n_samples : 0;
    }
    uint64_t limit = limit_of(part, jobs->place, self->bytes);
    if (bytes >= limit / 4 && bytes + garbage->hidden_bytes + garbage->dead_bytes >= limit &&
        !has_just_flushed(part, jobs->place) && rf_part_want_flush(part)) {
        jobs->flush.due = true;
    }
}

static void end(struct rf_jobs *jobs, struct rf_job *job, struct rf_result result)
{
    const struct rf_estimate *self = &job->as.estimate;
    struct rf_part           *part = job->part;
    struct rf_part_garbage   *garbage = &part->garbage;
    jobs->garbage.running = false;
    jobs->garbage.at_ms = jobs->garbage.pause_until_ms = jobs->place->mono_ms + PAUSE_MS;
    garbage->is_sampling = false;
    if (!rf_ok(result) || !garbage->is_current) {
        garbage->is_current = false;
        return;
    }
    double bytes_per_sample = (double)self->bytes / self->n_samples;
    garbage->hidden_bytes = (uint64_t)(self->hidden * bytes_per_sample);
    garbage->dead_bytes = (uint64_t)(self->dead * bytes_per_sample);
    garbage->oldest_hlc = self->oldest_hlc;
    garbage->bytes = self->bytes;
    for (uint32_t i = 0; i < self->filter.n_files; i++) {
        self->filter.files[i]->dead_bytes = (uint64_t)(self->files[i].dead * bytes_per_sample);
        self->filter.files[i]->expiring_bytes =
            (uint64_t)(self->files[i].expiring * bytes_per_sample);
    }
    flush_if_hiding(jobs, part, self);
    rf_jobs_files_changed(jobs, part);
}

static void fini(struct rf_job *job)
{
    struct rf_estimate *self = &job->as.estimate;
    rf_compaction_filter_fini(&self->filter);
    rf_buf_fini(&self->live);
    rf_mem_free(self->files);
}

/* ---- Begin -------------------------------------------------------------------------------- */

static void note_writes(struct rf_part *part, const struct rf_place *place,
                        const struct rf_memtable *memtable)
{
    if (memtable != NULL && rf_memtable_last_seq(memtable) > part->garbage.seq) {
        part->garbage.seq = rf_memtable_last_seq(memtable);
        part->garbage.written_ms = place->mono_ms;
    }
}

void rf_garbage_note_flush(struct rf_jobs *jobs, struct rf_part *part, uint64_t rows)
{
    note_writes(part, jobs->place, part->frozen);
    part->garbage.flushed_ms = jobs->place->mono_ms;
    part->garbage.flushed_rows += rows;
    jobs->garbage.at_ms = jobs->garbage.pause_until_ms;
}

void rf_garbage_note_merge(struct rf_jobs *jobs, struct rf_part *part, uint64_t freed,
                           bool reclaims)
{
    struct rf_part_garbage *garbage = &part->garbage;
    garbage->freed_bytes += freed;
    if (reclaims || garbage->freed_bytes > garbage->bytes / CHANGE_SHARE / 2) {
        garbage->is_current = false;
        jobs->garbage.at_ms = jobs->garbage.pause_until_ms;
    }
}

static bool is_due(struct rf_part *part, const struct rf_place *place)
{
    struct rf_part_garbage *garbage = &part->garbage;
    uint64_t                bytes = 0, rows = 0, tombstones = 0, first_expiry_ms = UINT64_MAX;
    note_writes(part, place, part->active);
    for (uint32_t i = 0; i < part->n_files; i++) {
        const struct rf_sst_info *info = rf_sst_info(part->files[i]->sst);
        bytes += info->file_size;
        rows += info->rows;
        tombstones += info->tombstones;
        first_expiry_ms =
            info->min_expiry_ms < first_expiry_ms ? info->min_expiry_ms : first_expiry_ms;
    }
    /* Do not sample during an unfinished compaction, whose processed rows exist twice, or during streaming, when compactions are deferred on purpose. */
    if (part->work.unfinished_bytes != 0 ||
        (part->work.copied_ms != 0 && place->mono_ms - part->work.copied_ms < LOOK_MS)) {
        return false;
    }
    if (bytes < limit_of(part, place, bytes) || part->instance != NULL ||
        (bytes < PART_MIN && bytes < rf_part_file_max(part, place->home))) {
        garbage->is_current = false;
        garbage->hidden_bytes = garbage->dead_bytes = 0;
        return false;
    }
    bool     is_written = garbage->written_ms + IDLE_MS > garbage->sampled_ms;
    bool     has_aged = first_expiry_ms <= place->confirmed_ms || tombstones * CHANGE_SHARE > rows;
    bool     idle = is_idle(part, place);
    uint64_t repeat_ms = idle ? (place->mono_ms - garbage->written_ms) / 4
                              : FLUSHED_MS + bytes / REPEAT_BYTES_PER_MS;
    repeat_ms = repeat_ms < REPEAT_MAX_MS ? repeat_ms : REPEAT_MAX_MS;
    return !garbage->is_current || garbage->flushed_rows * CHANGE_SHARE > rows ||
           (idle && (is_written || garbage->flushed_rows != 0)) ||
           ((is_written || has_aged) && place->mono_ms - garbage->sampled_ms >= repeat_ms);
}

static struct rf_job *begin_of(struct rf_jobs *jobs, struct rf_part *part)
{
    static const struct rf_job_ops ops = {.name = "estimate of garbage",
                                          .step = step,
                                          .end = end,
                                          .fini = fini,
                                          .is_independent = true};
    struct rf_job                 *job = rf_job_new_beside(jobs, &ops, part);
    if (job == NULL) {
        return NULL;
    }
    struct rf_estimate *self = &job->as.estimate;
    self->bytes = rf_part_file_bytes(part);
    self->oldest_hlc = UINT64_MAX;
    self->files = RF_NEW_ARRAY(struct rf_file_estimate, part->n_files);
    if (self->files == NULL ||
        !rf_compaction_filter_init(&self->filter, jobs, part, NULL, 0, true)) {
        rf_job_cancel(job);
        return NULL;
    }
    part->garbage.is_current = part->garbage.is_sampling = true;
    part->garbage.sampled_ms = jobs->place->mono_ms;
    part->garbage.flushed_rows = part->garbage.freed_bytes = 0;
    jobs->garbage.running = true;
    return job;
}

struct rf_job *rf_garbage_begin(struct rf_jobs *jobs)
{
    struct rf_part *next = NULL;
    if (jobs->garbage.running || jobs->merge.off || jobs->place->mono_ms < jobs->garbage.at_ms) {
        return NULL;
    }
    jobs->garbage.at_ms = jobs->place->mono_ms + LOOK_MS;
    for (struct rf_part *part = NULL; (part = rf_tables_next(jobs->tables, part)) != NULL;) {
        if (is_due(part, jobs->place) &&
            (next == NULL || part->garbage.sampled_ms < next->garbage.sampled_ms)) {
            next = part;
        }
    }
    return next == NULL ? NULL : begin_of(jobs, next);
}
