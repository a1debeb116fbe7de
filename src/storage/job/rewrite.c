/* Flush and merge: rows go into new files, which the manifest then names in place of the old ones. Steps run on any
 * thread. A job without inputs is a flush: it reads the part's frozen memtable. A merge whose inputs exceed storage.file_max is
 * one piece of a compaction: it stops after about that many bytes of output, and the manifest records where the next one begins. */
#include <stdio.h>

#include "base/mem.h"
#include "storage/file/whole_file.h"
#include "storage/job/job.h"

#define STEP_BYTES (32u * 1024) /* of rows in one step; a request may wait for its processor */
#define RETRY_MS 1000u          /* a failed job is tried again after this */
#define RUN_SHARE                                                                                  \
    128u /* a plan's output_max_bytes ends no run that has less of its part, so that runs stay below RF_RUNS_MAX */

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

/* A file cannot end within a key group, so it ends early enough for the largest group that the inputs are known to have. */
static uint64_t group_margin(const struct rf_pick *pick, uint64_t file_max)
{
    uint64_t margin = 0, of_run = 0;
    for (uint32_t i = 0; i < pick->n; i++) {
        const struct rf_largest_groups *largest = rf_sst_largest(pick->inputs[i]->sst);
        if (i != 0 && !rf_run_continues(pick->inputs[i - 1], pick->inputs[i])) {
            of_run = 0;
        }
        for (uint32_t g = 0; largest != NULL && g < largest->n; g++) {
            uint64_t bytes = largest->groups[g].bytes + largest->groups[g].rows * RF_ROW_HEADER;
            margin += bytes > of_run ? bytes - of_run : 0;
            of_run = bytes > of_run ? bytes : of_run;
        }
    }
    return margin < file_max / 2 ? margin : file_max / 2;
}

static bool init_outputs(struct rf_job *job)
{
    struct rf_rewrite    *self = &job->as.rewrite;
    const struct rf_part *part = job->part;
    const struct rf_pick *pick = &self->pick;
    uint64_t              file_max = rf_part_file_max(part, job->home);
    uint64_t              run_min = rf_part_file_bytes(part) / RUN_SHARE;
    uint64_t              bytes = pick->n == 0 ? rf_memtable_bytes(part->frozen) : 0;
    for (uint32_t i = 0; i < pick->n; i++) {
        bytes += rf_merge_room(rf_sst_info(pick->inputs[i]->sst), self->filter.policy.codec);
    }
    bool has_groups = pick->n == 0 && rf_has_groups(&self->filter.policy.groups);
    self->outputs = (struct rf_outputs){
        .policy = &self->filter.policy,
        .indexes = rf_index_set_take(self->filter.policy.indexes),
        .space = job->space,
        .file_max = file_max - (has_groups ? file_max / 2 : group_margin(pick, file_max)),
        .split = rf_part_bound_size(part, pick->output.max_bytes),
        .run_max = pick->output.max_bytes > run_min ? pick->output.max_bytes : run_min,
        .run = pick->output.run,
        .level = pick->output.level};
    for (uint32_t i = 0; i < part->n_files; i++) {
        bool is_output = rf_run_id(part->files[i]) == pick->output.run;
        self->outputs.run_bytes += is_output ? rf_sst_info(part->files[i]->sst)->file_size : 0;
    }
    self->filter.piece = pick->in_pieces && bytes > file_max ? &self->merge : NULL;
    self->room = pick->drop ? 0 : rf_pick_room(pick, self->filter.policy.codec);
    self->room = self->filter.piece != NULL && file_max < self->room ? file_max : self->room;
    return rf_outputs_init(&self->outputs, job->home, job->part->partition,
                           self->filter.piece != NULL ? file_max : bytes, RF_OUTPUTS_MAX);
}

bool rf_rewrite_prepare_commit(struct rf_job *job)
{
    struct rf_rewrite *self = &job->as.rewrite;
    rf_assert(job->holds);
    if (job->part->instance != NULL) {
        self->instance = rf_instance_edit(job->part->instance);
    }
    /* An earlier position could undo that of a flush that has committed meanwhile. */
    self->flushed = first_unflushed(job->jobs, job->part, self->pick.n != 0);
    return rf_ok(rf_part_reserve(job->part, self->phase == RF_REWRITE_START ? self->outputs.cap
                                                                            : self->outputs.n));
}

bool rf_rewrite_init(struct rf_job *job)
{
    struct rf_rewrite    *self = &job->as.rewrite;
    const struct rf_part *part = job->part;
    self->last_loss = part->partition->last_loss;
    self->layout = part->table->layout;
    if (!rf_compaction_filter_init(&self->filter, job->jobs, part, self->pick.inputs, self->pick.n,
                                   self->pick.n != 0) ||
        !init_outputs(job) || (job->holds && !rf_rewrite_prepare_commit(job))) {
        return false;
    }
    self->instance.file = part->instance == NULL ? 0 : part->instance->number;
    self->is_drained = self->pick.n != 0;
    for (uint32_t i = 0; i < self->pick.n; i++) {
        self->is_drained = self->is_drained && self->pick.inputs[i]->moved == RF_MOVED_NEVER;
    }
    if (part->instance != NULL && !self->is_drained) {
        self->filter.instance_key_max = part->instance->max_key - RF_ENTRY_KEY_HEAD;
    }
    /* A restart would replay all rows of a flush without a position, so that flush purges nothing. */
    if (self->pick.n == 0 && self->flushed.seq == 0) {
        self->filter.memory_min_hlc = 0;
        self->filter.forgets_seen = false;
    }
    return true;
}

void rf_rewrite_leave_moved(struct rf_job *job, enum rf_moved moved)
{
    struct rf_rewrite *self = &job->as.rewrite;
    rf_assert(rf_moved_is_done(moved) && job->part->instance != NULL);
    self->pick.drop = moved == RF_MOVED_ALL;
    self->filter.drops_moved = true;
    self->filter.keeps_dead_rows = rf_instance_is_volatile(job->part->instance);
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
    rf_outputs_fini(&self->outputs);
    rf_compaction_filter_fini(&self->filter);
    rf_mem_free((void *)self->pick.inputs);
    atomic_fetch_sub(job->home->merge_memory, self->memory);
}

/* ---- Start -------------------------------------------------------------------------------- */

/* Does the manifest record this block as lost? Then the merge may skip it and rewrite the rest of the file. */
static bool is_known_damage(void *argument, uint32_t input, const struct rf_sst_extent *block,
                            enum rf_rc why)
{
    const struct rf_rewrite *self = argument;
    (void)why; /* a damaged block may also fail with EIO */
    rf_assert(input < self->pick.n);
    return rf_damages_record(self->filter.lost, self->filter.n_lost, self->pick.inputs[input]->sst,
                             block);
}

static struct rf_result start(struct rf_job *job)
{
    struct rf_rewrite *self = &job->as.rewrite;
    if (self->pick.drop) {
        self->phase = RF_REWRITE_COMMIT;
        return rf_result(RF_OK);
    }
    RF_TRY(rf_merge_rows_init(&self->merge, self->pick.n + 1));
    self->merge.may_skip = is_known_damage;
    self->merge.skip_argument = self;
    if (self->pick.n == 0) {
        rf_merge_rows_add_memtable(&self->merge, job->part->frozen, 0, rf_slice(NULL, 0));
    }
    bool may_shrink = false;
    for (uint32_t i = 0; i < self->pick.n; i++) {
        const struct rf_sst      *sst = self->pick.inputs[i]->sst;
        const struct rf_sst_info *info = rf_sst_info(sst);
        may_shrink = may_shrink || info->tombstones != 0 || info->min_expiry_ms <= job->wall_ms;
        if (info->first_token >= self->pick.output.token) {
            rf_merge_rows_add_whole_sst(&self->merge, sst);
        } else {
            RF_TRY(rf_merge_rows_add_sst(&self->merge, sst, self->pick.output.token,
                                         rf_slice(NULL, 0), false));
        }
    }
    if (self->room != 0) { /* a merge that would find no space does not begin */
        self->reserved = self->room;
        struct rf_result reserved = rf_space_reserve(job->space, self->room);
        self->unreserved = !rf_ok(reserved) && self->pick.major && may_shrink;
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

/* Writes what the compaction filter leaves of the merge's current row, or ends the piece before its token. */
static struct rf_result write_row(struct rf_job *job)
{
    struct rf_rewrite   *self = &job->as.rewrite;
    struct rf_outputs   *outputs = &self->outputs;
    const struct rf_row *row = self->merge.row;
    rf_slow_assert(rf_partition_of(job->home, self->merge.token) == job->part->partition->number);
    RF_TRY(rf_compaction_filter_row(&self->filter, self->merge.token, &row));
    self->has_removed = self->has_removed || row == NULL ||
                        (self->merge.only == NULL && rf_merge_rows_is_shared(&self->merge));
    if (row == NULL) {
        return rf_result(RF_OK);
    }
    if (rf_outputs_is_full(outputs, self->merge.token, row)) {
        RF_TRY(rf_outputs_finish(outputs));
        if (self->filter.piece != NULL &&
            (outputs->split == 0 || outputs->bytes + outputs->split > outputs->file_max / 2)) {
            self->next_token = self->merge.token;
            return rf_result(RF_OK);
        }
    }
    self->rows++;
    return rf_outputs_add(outputs, self->merge.token, row);
}

/* Releases the reserved space for the bytes written so far: the file system now counts them as used. */
static void release_written(struct rf_job *job)
{
    const struct rf_rewrite *self = &job->as.rewrite;
    uint64_t                 written = rf_outputs_written(&self->outputs);
    release_space(job, self->room > written ? self->room - written : 0);
}

static struct rf_result write_some(struct rf_job *job)
{
    struct rf_rewrite *self = &job->as.rewrite;
    size_t             bytes = 0;
    while (!self->merge.end && self->next_token == 0 && bytes < STEP_BYTES) {
        bytes += rf_row_size(self->merge.row);
        RF_TRY(write_row(job));
        RF_TRY(self->next_token == 0 ? rf_merge_rows_next(&self->merge) : rf_result(RF_OK));
    }
    release_written(job);
    self->bytes += bytes;
    if (!self->merge.end && self->next_token == 0) {
        /* A merge that is not sure of its space stops before the log and flushes run out of theirs. */
        bool is_unsure =
            self->unreserved || (self->reserved != 0 && rf_space_is_overcommitted(job->space));
        return rf_result(is_unsure && rf_space_is_critical(job->space) ? RF_DISK_RESERVE : RF_OK);
    }
    RF_TRY(rf_outputs_finish(&self->outputs));
    rf_merge_rows_fini(&self->merge);
    self->phase = job->holds ? RF_REWRITE_COMMIT : RF_REWRITE_WRITTEN;
    job->done = !job->holds;
    return rf_result(RF_OK);
}

/* ---- Commit ------------------------------------------------------------------------------- */

bool rf_rewrite_has_passed(const struct rf_rewrite *self, uint32_t input)
{
    return self->next_token == 0 ||
           rf_sst_info(self->pick.inputs[input]->sst)->last_token < self->next_token;
}

/* Appends the edits that remove the inputs which the job has passed, and that tell the next piece where to begin. */
static uint32_t put_inputs(const struct rf_rewrite *self, struct rf_edit *edits, uint32_t n)
{
    struct rf_edit resume = {
        .kind = RF_EDIT_RESUME, .table = self->filter.policy.id, .resume = self->pick.output};
    /* Another unfinished compaction may have passed the rows that this job drops. If their range returned, streaming would find them
     * in that compaction's inputs and copy none. So that compaction ends now, and this one ends with the layout. */
    if (self->filter.former != 0 || self->drops_former_file) {
        resume.resume.layout = self->layout;
        edits[n++] = resume;
    }
    resume.resume.token = self->next_token;
    resume.resume.run = self->outputs.run;
    for (uint32_t i = 0; i < self->pick.n; i++) {
        resume.file = self->pick.inputs[i]->number;
        if (rf_rewrite_has_passed(self, i)) {
            edits[n++] = (struct rf_edit){.kind = RF_EDIT_REMOVE, .file = resume.file};
        } else if (i == 0 || rf_rewrite_has_passed(self, i - 1) ||
                   !rf_run_continues(self->pick.inputs[i - 1], self->pick.inputs[i])) {
            edits[n++] = resume; /* it stands for the rest of its run */
        }
    }
    return n;
}

/* The files are durable, then their names, then the manifest; only then may what they replace go (D15, S55). */
static struct rf_result commit(struct rf_job *job)
{
    struct rf_rewrite  *self = &job->as.rewrite;
    struct rf_manifest *manifest = &job->part->partition->manifest;
    struct rf_fs        fs = job->home->config.fs;
    uint32_t            n = 0;
    rf_assert(job->holds && self->outputs.writer == NULL);
    job->done = true;
    struct rf_edit *edits = RF_NEW_ARRAY(struct rf_edit, self->outputs.n + self->pick.n + 3);
    if (edits == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    for (; n < self->outputs.n; n++) {
        edits[n] = rf_edit_of(rf_sst_info(self->outputs.files[n]->sst));
    }
    n = put_inputs(self, edits, n);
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
    bool             must_stop = self->filter.drops_former && atomic_load(&job->part->former.stop);
    struct rf_result result = must_stop                         ? rf_result(RF_CONFLICT)
                              : self->phase == RF_REWRITE_START ? start(job)
                              : self->phase == RF_REWRITE_ROWS  ? write_some(job)
                                                                : commit(job);
    if (!rf_ok(result)) {
        rf_outputs_give_up_indexes(&self->outputs);
    }
    self->shared_space = atomic_load(&job->space->reserved) > self->reserved;
    return result;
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
    while (self->outputs.n != 0) {
        struct rf_data_file *file = self->outputs.files[--self->outputs.n];
        file->moved = self->is_drained ? RF_MOVED_NEVER : RF_MOVED_NONE;
        rf_part_insert(job->part, file);
    }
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
    rf_note_unreadable(jobs, job->part, &self->merge, self->pick.inputs, self->pick.n,
                       job->result.rc);
    rf_merge_rows_fini(&self->merge);
    while (self->commit_tried && self->outputs.n != 0) {
        struct rf_data_file *file = self->outputs.files[--self->outputs.n];
        if (jobs->trim.n_doubtful < RF_DOUBTFUL_MAX) { /* else the next start deletes it */
            jobs->trim.doubtful[jobs->trim.n_doubtful++] =
                (struct rf_garbage){.partition = partition, .file = file->number};
        }
        rf_trim_add_indexes(jobs, partition, file);
        rf_data_file_drop(file);
    }
    rf_outputs_discard(&self->outputs, jobs);
    for (uint32_t i = 0; i < self->pick.n; i++) {
        self->pick.inputs[i]->busy = false;
    }
    if (self->pick.n == 0) {
        jobs->retry_at_ms = jobs->place->mono_ms + RETRY_MS;
    } else {
        jobs->merge.retry_at_ms = jobs->place->mono_ms + RETRY_MS; /* flushes are not delayed */
    }
    rf_jobs_files_changed(jobs, job->part);
}
