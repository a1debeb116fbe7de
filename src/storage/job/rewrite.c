/* Flush and merge: rows go into new files, which the manifest then names in place of the old ones. Steps run on any
 * thread; the partition belongs to the job until its end. A job without inputs is a flush: it reads the part's frozen memtable. */
#include <stdio.h>

#include "base/mem.h"
#include "storage/file/whole_file.h"
#include "storage/job/job.h"

#define STEP_BYTES (32u * 1024) /* of rows in one step; a request may wait for its processor */
#define RETRY_MS 1000u          /* a failed job is tried again after this */

/* ---- Life --------------------------------------------------------------------------------- */

/* The position of the part's first record that stays in a memtable. There is none while rows of earlier runs stay: recovery reads
 * those shard by shard, not in the order of time. @param frozen the frozen memtable stays, too. */
static struct rf_log_point first_unflushed(const struct rf_jobs *jobs, const struct rf_part *part,
                                           bool frozen)
{
    const struct rf_wal *wal = jobs->log->wal;
    if (wal == NULL || part->active_pins || (frozen && part->frozen_pins)) {
        return (struct rf_log_point){0};
    }
    uint64_t first = rf_part_first_seq(part, frozen);
    uint64_t next = rf_wal_next_seq(wal);
    return (struct rf_log_point){rf_wal_run_of(rf_wal_first_segment(wal)),
                                 first < next ? first : next};
}

struct rf_job *rf_rewrite_new(struct rf_jobs *jobs, const struct rf_job_ops *ops,
                              struct rf_part *part, uint32_t n_inputs, uint32_t max_outputs)
{
    struct rf_job *job = rf_job_new(jobs, ops, part);
    if (job == NULL) {
        return NULL;
    }
    struct rf_rewrite *self = &job->as.rewrite;
    self->merge.end = true; /* a drop goes to `commit` without reading a row */
    self->flushed = first_unflushed(jobs, part, n_inputs != 0);
    self->n_inputs = n_inputs;
    self->max_outputs = max_outputs;
    /* The record of an idempotency key has the token of its item, so those of a busy item or group fill many blocks. */
    self->separates = part->table->id == RF_TABLE_IDEMPOTENCY;
    self->inputs = RF_NEW_ARRAY(struct rf_data_file *, n_inputs + 1);
    self->outputs = RF_NEW_ARRAY(struct rf_data_file *, max_outputs);
    if (self->inputs == NULL || self->outputs == NULL ||
        !rf_ok(rf_part_reserve(part, max_outputs)) ||
        !rf_compaction_filter_init(&self->filter, jobs, part, part->files, n_inputs != 0)) {
        rf_job_cancel(job);
        return NULL;
    }
    self->filter.inputs = self->inputs;
    self->filter.n_inputs = n_inputs;
    self->filter.instance = part->instance;
    /* A restart would replay all rows of a flush without a position, so that flush purges nothing. */
    if (n_inputs == 0 && self->flushed.seq == 0) {
        self->filter.memory_min_hlc = 0;
        self->filter.forgets_seen = false;
    }
    return job;
}

void rf_rewrite_leave_moved(struct rf_job *job, enum rf_moved moved)
{
    struct rf_rewrite *self = &job->as.rewrite;
    rf_assert(rf_moved_is_done(moved) && job->part->instance != NULL);
    self->drop = moved == RF_MOVED_ALL;
    self->filter.drops_moved = true;
    self->instance = rf_instance_edit(job->part->instance);
}

/* Gives back what is reserved beyond `keep` bytes. */
static void release_space(struct rf_job *job, uint64_t keep)
{
    struct rf_rewrite *self = &job->as.rewrite;
    if (self->reserved > keep) {
        rf_space_release(job->space, self->reserved - keep);
        self->reserved = keep;
    }
}

void rf_rewrite_fini(struct rf_job *job)
{
    struct rf_rewrite *self = &job->as.rewrite;
    release_space(job, 0);
    rf_merge_rows_fini(&self->merge);
    rf_sst_writer_free(self->writer);
    rf_compaction_filter_fini(&self->filter);
    rf_mem_free(self->inputs);
    rf_mem_free(self->outputs);
}

/* ---- Start -------------------------------------------------------------------------------- */

/* Does the manifest record this block as lost? Then the merge may skip it and rewrite the rest of the file. */
static bool is_known_damage(void *argument, uint32_t input, const struct rf_sst_extent *block,
                            enum rf_rc why)
{
    const struct rf_rewrite *self = argument;
    bool                     known = false;
    (void)why; /* a damaged block may also fail with EIO */
    rf_assert(input < self->n_inputs);
    for (uint32_t i = 0; i < self->filter.n_lost; i++) {
        const struct rf_damage *lost = &self->filter.lost[i];
        known =
            known || (lost->recorded && rf_damage_covers(lost, self->inputs[input]->sst, block));
    }
    return known;
}

static struct rf_result start(struct rf_job *job)
{
    struct rf_rewrite *self = &job->as.rewrite;
    rf_assert(job->part->partition->busy);
    if (self->drop) {
        self->phase = RF_REWRITE_COMMIT;
        return rf_result(RF_OK);
    }
    RF_TRY(rf_merge_rows_init(&self->merge, self->n_inputs + 1));
    self->merge.may_skip = is_known_damage;
    self->merge.skip_argument = self;
    if (self->n_inputs == 0) {
        rf_merge_rows_add_memtable(&self->merge, job->part->frozen, 0, rf_slice(NULL, 0));
    }
    bool may_shrink = false;
    for (uint32_t i = 0; i < self->n_inputs; i++) {
        const struct rf_sst_info *info = rf_sst_info(self->inputs[i]->sst);
        may_shrink = may_shrink || info->tombstones != 0 || info->min_expiry_ms <= job->wall_ms;
        self->in_bytes += info->file_size;
        self->room += rf_merge_room(info, self->filter.policy.codec);
        RF_TRY(rf_merge_rows_add_whole_sst(&self->merge, self->inputs[i]->sst));
    }
    if (self->room != 0) { /* a merge that would find no space does not begin */
        self->reserved = self->room;
        struct rf_result reserved = rf_space_reserve(job->space, self->room);
        self->unreserved = !rf_ok(reserved) && self->major && may_shrink;
        if (!self->unreserved) {
            RF_TRY(reserved);
        }
        release_space(job, self->unreserved ? 0 : self->room);
    }
    RF_TRY(rf_merge_rows_start(&self->merge));
    self->phase = RF_REWRITE_ROWS;
    return rf_result(RF_OK);
}

/* ---- Rows --------------------------------------------------------------------------------- */

struct rf_result rf_output_open(const struct rf_job *job, const struct rf_partition *partition,
                                const struct rf_table_policy *policy, struct rf_sst_options options,
                                struct rf_sst_writer **ret_writer)
{
    char path[RF_MANIFEST_PATH];
    rf_assert(options.file >> 48 == partition->number);
    options.table = policy->id;
    options.partition = partition->number;
    options.codec = policy->codec;
    /* Also without groups, where it changes nothing: recovery does not know the policy. */
    options.separates = options.separates || !rf_table_traits(policy->id)->own;
    options.grouped = rf_has_groups(&policy->groups);
    options.bloom_bits_per_key = policy->bloom_bits_per_key;
    options.bloom_seed = job->home->identity.node ^ options.file;
    options.token_seed = atomic_load(&job->home->token_seed);
    rf_manifest_sst_path(&partition->manifest, options.file, path);
    return rf_sst_writer_new(job->home->config.fs, path, &options, ret_writer);
}

struct rf_result rf_output_close(const struct rf_job *job, const struct rf_partition *partition,
                                 struct rf_sst_writer *writer, struct rf_data_file **ret_file)
{
    char               path[RF_MANIFEST_PATH];
    struct rf_sst     *sst = NULL;
    struct rf_sst_info info;
    RF_TRY(rf_sst_writer_finish(writer, &info));
    rf_manifest_sst_path(&partition->manifest, info.file, path);
    RF_TRY(rf_sst_open(job->home->config.fs, path, info.file, &sst));
    struct rf_data_file *file = rf_data_file_new(sst);
    if (file == NULL) {
        rf_sst_close(sst);
        return rf_result(RF_NO_MEMORY);
    }
    rf_sst_share_descriptor(sst, job->home->open_files);
    *ret_file = file;
    return rf_result(RF_OK);
}

static struct rf_result open_output(struct rf_job *job)
{
    struct rf_rewrite *self = &job->as.rewrite;
    rf_assert(self->writer == NULL);
    self->writing = job->part->partition->manifest.next_file++;
    struct rf_sst_options options = {.file = self->writing,
                                     .level = self->output_level,
                                     .separates = self->separates,
                                     .uncached = self->uncached};
    return rf_output_open(job, job->part->partition, &self->filter.policy, options, &self->writer);
}

static struct rf_result close_output(struct rf_job *job)
{
    struct rf_rewrite *self = &job->as.rewrite;
    if (self->writer == NULL) {
        return rf_result(RF_OK);
    }
    rf_assert(self->writing != 0);
    rf_assert(self->n_outputs < self->max_outputs);
    RF_TRY(
        rf_output_close(job, job->part->partition, self->writer, &self->outputs[self->n_outputs]));
    self->out_bytes += rf_sst_info(self->outputs[self->n_outputs++]->sst)->file_size;
    rf_sst_writer_free(self->writer);
    self->writer = NULL;
    self->writing = 0;
    return rf_result(RF_OK);
}

/* Writes what the compaction filter leaves of the merge's current row. */
static struct rf_result write_row(struct rf_job *job)
{
    struct rf_rewrite   *self = &job->as.rewrite;
    const struct rf_row *row = self->merge.row;
    rf_slow_assert(rf_partition_of(job->home, self->merge.token) == job->part->partition->number);
    RF_TRY(rf_compaction_filter_row(&self->filter, self->merge.token, &row));
    if (row == NULL) {
        return rf_result(RF_OK);
    }
    /* Strategies see only tokens, and would take files that share one for overlapping. */
    bool full = self->writer != NULL && self->merge.token != self->last_token &&
                self->output_max_bytes != 0 && self->n_outputs + 1 < self->max_outputs &&
                rf_sst_writer_bytes(self->writer) >= self->output_max_bytes;
    if (full) {
        RF_TRY(close_output(job));
    }
    if (self->writer == NULL) {
        RF_TRY(open_output(job));
    }
    self->rows++;
    self->last_token = self->merge.token;
    return rf_sst_writer_add(self->writer, self->merge.token, row);
}

/* Releases the reserved space for the bytes written so far: the file system now counts them as used. */
static void release_written(struct rf_job *job)
{
    const struct rf_rewrite *self = &job->as.rewrite;
    uint64_t                 written =
        self->out_bytes + (self->writer == NULL ? 0 : rf_sst_writer_bytes(self->writer));
    release_space(job, self->room > written ? self->room - written : 0);
}

static struct rf_result write_some(struct rf_job *job)
{
    struct rf_rewrite *self = &job->as.rewrite;
    size_t             bytes = 0;
    while (!self->merge.end && bytes < STEP_BYTES) {
        bytes += rf_row_size(self->merge.row);
        RF_TRY(write_row(job));
        RF_TRY(rf_merge_rows_next(&self->merge));
    }
    release_written(job);
    self->bytes += bytes;
    if (self->unreserved && !self->merge.end && rf_space_is_critical(job->space)) {
        return rf_result(RF_DISK_RESERVE);
    }
    if (self->merge.end) {
        RF_TRY(close_output(job));
        self->phase = RF_REWRITE_COMMIT;
    }
    return rf_result(RF_OK);
}

/* ---- Commit ------------------------------------------------------------------------------- */

/* The files are durable, then their names, then the manifest; only then may what they replace go (D15, S55). */
static struct rf_result commit(struct rf_job *job)
{
    struct rf_rewrite  *self = &job->as.rewrite;
    struct rf_manifest *manifest = &job->part->partition->manifest;
    struct rf_fs        fs = job->home->config.fs;
    uint32_t            n = self->n_outputs + self->n_inputs;
    rf_assert(self->writer == NULL);
    rf_assert(self->merge.end);
    job->done = true;
    struct rf_edit *edits = RF_NEW_ARRAY(struct rf_edit, n + 2);
    if (edits == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    for (uint32_t i = 0; i < self->n_outputs; i++) {
        edits[i] = rf_edit_of(rf_sst_info(self->outputs[i]->sst));
    }
    for (uint32_t i = 0; i < self->n_inputs; i++) {
        edits[self->n_outputs + i] =
            (struct rf_edit){.kind = RF_EDIT_REMOVE, .file = self->inputs[i]->number};
    }
    if (self->flushed.seq != 0) { /* a dropped table gives up its entry */
        edits[n++] = (struct rf_edit){
            .kind = RF_EDIT_FLUSHED,
            .table = self->filter.policy.id,
            .flushed = self->filter.policy.dropped ? (struct rf_log_point){0} : self->flushed};
    }
    /* With the old bound, a read after a restart would skip the instance, which alone has the rows by then. */
    if (self->filter.drops_moved) {
        edits[n++] = self->instance;
    }
    struct rf_result result =
        n == 0 ? rf_result(RF_OK) : fs.ops->sync_dir(fs.context, manifest->dir);
    if (rf_ok(result) && n != 0) {
        self->commit_tried = true;
        result = rf_manifest_commit(fs, manifest, edits, n);
    }
    rf_mem_free(edits);
    return result;
}

struct rf_result rf_rewrite_step(struct rf_job *job)
{
    struct rf_rewrite *self = &job->as.rewrite;
    if (self->filter.drops_former && atomic_load(&job->part->former.stop)) {
        return rf_result(RF_CONFLICT);
    }
    return self->phase == RF_REWRITE_START  ? start(job)
           : self->phase == RF_REWRITE_ROWS ? write_some(job)
                                            : commit(job);
}

/* ---- End ---------------------------------------------------------------------------------- */

/* The manifest was written: outputs of earlier failed commits that it does not name can go. */
static void settle_doubtful(struct rf_jobs *jobs, const struct rf_partition *partition)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < jobs->trim.n_doubtful; i++) {
        struct rf_garbage one = jobs->trim.doubtful[i];
        if (one.partition != partition) {
            jobs->trim.doubtful[kept++] = one;
        } else if (!rf_manifest_holds(&partition->manifest, one.file)) {
            rf_trim_add(jobs, partition, one.file);
        }
    }
    jobs->trim.n_doubtful = kept;
}

void rf_rewrite_take_outputs(struct rf_jobs *jobs, struct rf_job *job)
{
    struct rf_rewrite *self = &job->as.rewrite;
    if (self->commit_tried) {
        settle_doubtful(jobs, job->part->partition);
    }
    rf_assert(job->part->n_files + self->n_outputs <= job->part->cap_files);
    for (uint32_t i = 0; i < self->n_outputs; i++) {
        rf_part_insert(job->part, self->outputs[i]);
    }
    self->n_outputs = 0;
    rf_compaction_filter_count(&self->filter, jobs, job->part);
    rf_jobs_files_changed(jobs, job->part);
}

void rf_note_unreadable(struct rf_jobs *jobs, struct rf_part *part,
                        const struct rf_merge_rows *merge, struct rf_data_file *const *inputs,
                        uint32_t n_inputs, enum rf_rc why)
{
    uint32_t             input = 0;
    struct rf_sst_extent block;
    if (!rf_merge_rows_failed(merge, &input, &block) || input >= n_inputs) {
        return;
    }
    if (why == RF_CORRUPT) {
        rf_part_note_damage(part, inputs[input], &block);
    } else if (why == RF_IO_ERROR) {
        inputs[input]->unread_ms = jobs->place->mono_ms;
        rf_unread_note(&part->losses, inputs[input]->sst, &block, true);
    }
}

/* When a commit has failed it is not known whether the manifest names the outputs: they stay until its next commit. */
void rf_rewrite_undo(struct rf_jobs *jobs, struct rf_job *job)
{
    struct rf_rewrite         *self = &job->as.rewrite;
    const struct rf_partition *partition = job->part->partition;
    rf_note_unreadable(jobs, job->part, &self->merge, self->inputs, self->n_inputs, job->result.rc);
    rf_merge_rows_fini(&self->merge);
    for (uint32_t i = 0; i < self->n_outputs; i++) {
        uint64_t number = self->outputs[i]->number;
        if (!self->commit_tried) {
            rf_trim_add(jobs, partition, number);
        } else if (jobs->trim.n_doubtful < RF_DOUBTFUL_MAX) { /* else the next start deletes it */
            jobs->trim.doubtful[jobs->trim.n_doubtful++] = (struct rf_garbage){partition, number};
        }
        rf_data_file_drop(self->outputs[i]);
    }
    self->n_outputs = 0;
    if (self->writing != 0) {
        rf_trim_add(jobs, partition, self->writing);
    }
    for (uint32_t i = 0; i < self->n_inputs; i++) {
        self->inputs[i]->busy = false;
    }
    if (self->n_inputs == 0) {
        jobs->retry_at_ms = jobs->place->mono_ms + RETRY_MS;
    } else {
        jobs->merge.retry_at_ms = jobs->place->mono_ms + RETRY_MS; /* flushes are not delayed */
    }
    rf_jobs_files_changed(jobs, job->part);
}
