/* Merge: several runs become one, or a few. Files without a needed row are deleted unread. This file begins and ends
 * the job; pick.c chooses the files, and rewrite.c does the work. */
#include "base/mem.h"
#include "plugins/call/guard.h"
#include "storage/job/garbage.h"
#include "storage/job/job.h"
#include "storage/part/former.h"
#include "storage/part/find.h"

#define MAJOR_ATTEMPTS 3u /* of a major compaction that finds no space */
#define LARGE_BYTES                                                                                \
    (64u                                                                                           \
     << 20) /* of inputs, or storage.file_max if that is less: a store runs one such merge at a time */
#define NESTED_SHARE                                                                               \
    4u /* while a compaction is unfinished, a large one begins only if it has at most this share of its inputs */
#define ROW_COPIES                                                                                 \
    4u /* a merge holds a row so often: as stored and as raw bytes, in an input and in the output */
#define MEMORY_FREE (8u << 20) /* bytes for rows that a merge may take without a claim */
#define MEMORY_RETRY_MS 100u
#define AGES_MS 5000u     /* how often files are looked at for what has expired */
#define LEVELS 16u        /* more than strategies have */
#define COPY_BYTES 65536u /* so many bytes of a partner at once are part of a large copy */
#define COPY_SCORE 700u   /* from this score on merges wait for no copy */
#define COPIED_MS 600000u /* so long after a large copy, merges mostly have its rows */
#define COPIED_SCORE 950u /* up to this score the files of a copy count less in the backlog */
#define ASK_MS 60000u     /* how often a strategy is asked about files that have not changed */

static void set_score(struct rf_jobs *jobs, struct rf_part *part, uint32_t score)
{
    uint32_t old = part->work.score;
    part->work.score = score;
    if (part->work.score >= jobs->merge.score) {
        jobs->merge.score = part->work.score;
        return;
    }
    if (old < jobs->merge.score) {
        return;
    }
    jobs->merge.score = 0; /* it was the highest: look for the next one */
    for (const struct rf_part *other = NULL;
         (other = rf_tables_next(jobs->tables, other)) != NULL;) {
        jobs->merge.score =
            other->work.score > jobs->merge.score ? other->work.score : jobs->merge.score;
    }
}

void rf_merge_update_score(struct rf_jobs *jobs, struct rf_part *part)
{
    set_score(jobs, part, rf_pick_score(part, jobs->place, rf_space_for_merges(jobs->disk->space)));
}

void rf_jobs_files_changed(struct rf_jobs *jobs, struct rf_part *part)
{
    const struct rf_part_work *work = &part->work;
    jobs->index.due = jobs->index.due || part->table->has_had_indexes;
    if (part->n_files == 0 && work->score == 0 && !work->major && work->unfinished_bytes == 0) {
        return; /* there is nothing to merge, and the search for a merge passes all parts */
    }
    part->work.look = true;
    jobs->merge.due = true;
}

/* ---- End ---------------------------------------------------------------------------------- */

/* Returns the bytes of the inputs that have gone. */
static uint64_t drop_inputs(struct rf_jobs *jobs, struct rf_job *job)
{
    struct rf_rewrite *self = &job->as.rewrite;
    uint64_t           bytes = 0;
    for (uint32_t i = 0; i < self->pick.n; i++) {
        struct rf_data_file *file = self->pick.inputs[i];
        file->busy = false;
        if (!rf_rewrite_has_passed(self, i)) {
            continue;
        }
        if (self->pick.drop && rf_former_whole(job->part, file)) {
            jobs->counters.former_rows += rf_sst_info(file->sst)->rows;
            job->part->former.purged_ms = jobs->place->wall_ms;
        }
        bytes += rf_sst_info(file->sst)->file_size;
        rf_part_remove(job->part, file);
        rf_losses_forget_file(&job->part->losses, file->number);
        rf_trim_retire(jobs, file);
    }
    return bytes;
}

/* Counts compactions in a row that removed no row, and blames the plugin if there are too many. A correct strategy needs at most
 * one such compaction for each run and level. */
static void count_idle_merges(struct rf_part *part, const struct rf_rewrite *self)
{
    struct rf_plugin_use *strategy = part->table->policy.compaction;
    bool                  counts =
        self->pick.planned || part->table->traits->own; /* own: for is_mostly_dead in pick.c */
    bool idle = !self->pick.drop && !self->has_removed;
    if (idle && self->pick.output.token != 0) {
        return; /* its first piece has counted */
    }
    part->work.idle_merges = counts && idle ? part->work.idle_merges + 1 : 0;
    if (strategy != NULL && part->work.idle_merges > LEVELS * (part->work.n_runs + 1)) {
        part->work.idle_merges = 0;
        rf_guard_blame(strategy, RF_OP_PICK, "it compacts repeatedly without changing any row");
    }
}

static void wake_postponed(struct rf_jobs *jobs)
{
    for (struct rf_part *part = NULL; (part = rf_tables_next(jobs->tables, part)) != NULL;) {
        if (part->work.postponed) {
            rf_jobs_files_changed(jobs, part);
        }
    }
}

static void set_unfinished(struct rf_jobs *jobs, struct rf_part *part, uint64_t bytes)
{
    uint64_t before = jobs->merge.unfinished_bytes, least = 0;
    if (bytes == part->work.unfinished_bytes) {
        return;
    }
    part->work.unfinished_bytes = bytes;
    for (const struct rf_part *other = NULL;
         (other = rf_tables_next(jobs->tables, other)) != NULL;) {
        uint64_t left = other->work.unfinished_bytes;
        least = left != 0 && (least == 0 || left < least) ? left : least;
    }
    jobs->merge.unfinished_bytes = least;
    if (before != 0 && (least == 0 || least > before)) {
        wake_postponed(jobs);
    }
}

/* Space may be free soon: other merges return theirs when they end, and their files are deleted a moment later. */
static bool may_find_space_later(const struct rf_job *job)
{
    return job->result.rc == RF_DISK_RESERVE &&
           (job->as.rewrite.shared_space || job->part->work.major_failures + 1 < MAJOR_ATTEMPTS);
}

/* A major compaction also waits for the pieces of an unfinished one. */
bool rf_merge_decides_major(const struct rf_job *job)
{
    const struct rf_rewrite *self = &job->as.rewrite;
    return job->part->work.major && (self->is_requested || self->pick.output.token != 0) &&
           !may_find_space_later(job);
}

/* A merge that was given up is repeated. A failure ends the major compaction, and the operator gets the reason. */
static void note_failure(const struct rf_job *job, struct rf_result result)
{
    struct rf_part_work *work = &job->part->work;
    if (result.rc != RF_CONFLICT && rf_merge_decides_major(job)) {
        work->major = false;
    }
    work->major_failures += result.rc == RF_DISK_RESERVE && !job->as.rewrite.shared_space;
}

static void advance_major(struct rf_part_work *work, const struct rf_rewrite *self)
{
    if (self->filter.has_kept_for_piece && work->major_pass == RF_PASS_FIRST) {
        work->major_pass = RF_PASS_INCOMPLETE;
    }
    work->major_run = self->outputs.run;
    if (self->next_token == 0) {
        work->major = work->major && work->major_pass == RF_PASS_INCOMPLETE;
        work->major_pass = RF_PASS_SECOND;
    }
}

static void end_merge(struct rf_jobs *jobs, struct rf_job *job, struct rf_result result)
{
    struct rf_rewrite *self = &job->as.rewrite;
    rf_assert(jobs->merge.running != 0 && self->pick.n != 0);
    jobs->merge.running--;
    if (self->filter.drops_former) {
        rf_former_end(job->part);
    }
    if (!rf_ok(result)) {
        note_failure(job, result);
        rf_rewrite_undo(jobs, job);
    } else {
        if (self->pick.major) {
            advance_major(&job->part->work, self);
        }
        count_idle_merges(job->part, self);
        uint64_t gone = drop_inputs(jobs, job), written = self->outputs.bytes;
        rf_rewrite_take_outputs(jobs, job);
        rf_garbage_note_merge(jobs, job->part, gone > written ? gone - written : 0,
                              self->pick.reclaims);
        if (self->next_token != 0 || self->pick.output.token != 0) { /* until the next look */
            set_unfinished(jobs, job->part, self->pick.bytes - gone);
        }
        jobs->counters.dropped_files += self->pick.drop ? self->pick.n : 0;
        jobs->counters.merges += !self->pick.drop && self->next_token == 0;
        jobs->counters.merged_in_bytes += self->pick.drop ? 0 : gone;
        jobs->counters.merged_out_bytes += written;
    }
    if (self->is_large) {
        jobs->merge.n_large--;
        wake_postponed(jobs);
    }
    rf_merge_update_score(jobs, job->part);
}

const struct rf_job_ops rf_merge_ops = {
    .name = "compaction", .step = rf_rewrite_step, .end = end_merge, .fini = rf_rewrite_fini};

/* ---- Commit ------------------------------------------------------------------------------- */

bool rf_merge_keep_written(struct rf_jobs *jobs, struct rf_job *job)
{
    uint32_t at = 0;
    if (job->ops != &rf_merge_ops || job->as.rewrite.phase != RF_REWRITE_WRITTEN) {
        return false;
    }
    while (jobs->merge.written[at] != NULL) {
        at++;
        rf_assert(at < RF_MERGES_MAX);
    }
    jobs->merge.written[at] = job;
    return true;
}

/* A snapshot needs the list of files to stay as it is. */
static bool may_commit(const struct rf_part *part)
{
    return !part->partition->busy &&
           (part->work.hold == RF_HOLD_NONE || part->work.hold == RF_HOLD_COPY);
}

/* Has the table got an index since the job began? Its outputs would make a built index incomplete again. */
static bool lacks_index(const struct rf_job *job)
{
    const struct rf_index_set *set = job->part->table->policy.indexes;
    bool                       lacks = false;
    for (uint32_t i = 0; set != NULL && i < set->n; i++) {
        lacks = lacks ||
                (set->list[i].signature != 0 && rf_index_set_find(job->as.rewrite.outputs.indexes,
                                                                  set->list[i].signature) == NULL);
    }
    return lacks;
}

/* Has a loss or another commit made the job's decisions unsafe while it wrote? A new loss needs the dead rows that it has left out. */
static bool is_outdated(const struct rf_job *job)
{
    const struct rf_rewrite *self = &job->as.rewrite;
    uint64_t instance = job->part->instance == NULL ? 0 : job->part->instance->number;
    return job->part->partition->last_loss != self->last_loss ||
           ((self->filter.drops_moved || self->is_drained) && instance != self->instance.file) ||
           job->part->losses.all != self->filter.keeps_all ||
           (self->pick.output.token != 0 &&
            self->pick.inputs[0]->resume.token != self->pick.output.token);
}

struct rf_job *rf_merge_commit_begin(struct rf_jobs *jobs)
{
    for (uint32_t i = 0; i < RF_MERGES_MAX; i++) {
        struct rf_job *job = jobs->merge.written[i];
        if (job == NULL || !may_commit(job->part)) {
            continue;
        }
        jobs->merge.written[i] = NULL;
        job->done = false;
        job->as.rewrite.phase = RF_REWRITE_COMMIT;
        rf_job_hold(job);
        if (!is_outdated(job) && !lacks_index(job) && rf_rewrite_prepare_commit(job)) {
            return job;
        }
        (void)rf_jobs_end(jobs, job).rc; /* it is given up */
    }
    return NULL;
}

/* ---- Begin -------------------------------------------------------------------------------- */

static bool was_copied(const struct rf_jobs *jobs, const struct rf_part *part, uint64_t within_ms)
{
    return part->work.copied_ms != 0 && jobs->place->mono_ms - part->work.copied_ms < within_ms;
}

static struct rf_pick_limits limits_of(const struct rf_jobs *jobs)
{
    uint64_t file_max = jobs->place->home->config.file_max;
    uint64_t small = file_max != 0 && file_max < LARGE_BYTES ? file_max : LARGE_BYTES;
    uint64_t nested = jobs->merge.unfinished_bytes == 0
                          ? UINT64_MAX
                          : jobs->merge.unfinished_bytes / NESTED_SHARE;
    return (struct rf_pick_limits){.free_bytes = rf_space_for_merges(jobs->disk->space),
                                   .small_bytes = small,
                                   .new_bytes =
                                       jobs->merge.n_large != 0 || nested < small ? small : nested,
                                   .large_runs = jobs->merge.n_large != 0,
                                   .only_major = jobs->merge.off};
}

/* Merges of large rows share a budget of the node, as large as that of its memtables. One of them can always run. */
static bool claim_memory(struct rf_job *job)
{
    struct rf_rewrite *self = &job->as.rewrite;
    uint64_t           budget = job->home->config.memtable_total_max, needed = 0;
    for (uint32_t i = 0; i < self->pick.n && !self->pick.drop; i++) {
        uint64_t bytes = ROW_COPIES * rf_sst_largest_block(self->pick.inputs[i]->sst);
        needed = bytes > needed ? bytes : needed;
    }
    self->memory = budget != 0 && needed > MEMORY_FREE ? needed : 0;
    uint64_t claimed = atomic_fetch_add(job->home->merge_memory, self->memory);
    return self->memory == 0 || claimed == 0 || claimed + needed <= budget;
}

/* Takes over the pick's inputs. NULL without memory. */
static struct rf_job *new_merge(struct rf_jobs *jobs, struct rf_part *part,
                                const struct rf_pick *pick)
{
    struct rf_job *job = rf_job_new_beside(jobs, &rf_merge_ops, part);
    if (job == NULL) {
        rf_mem_free((void *)pick->inputs);
        return NULL;
    }
    job->as.rewrite.pick = *pick;
    if (pick->drop || pick->moved == RF_MOVED_ALL) { /* there is nothing to write */
        rf_job_hold(job);
    }
    bool has_memory = claim_memory(job);
    if (!has_memory) {
        jobs->merge.retry_at_ms = jobs->place->mono_ms + MEMORY_RETRY_MS;
    }
    if (!has_memory || !rf_rewrite_init(job)) {
        rf_job_cancel(job);
        return NULL;
    }
    return job;
}

static void take_inputs(struct rf_job *job)
{
    struct rf_rewrite *self = &job->as.rewrite;
    struct rf_part    *part = job->part;
    bool               former = false;
    for (uint32_t i = 0; i < self->pick.n; i++) {
        struct rf_data_file *file = self->pick.inputs[i];
        rf_assert(!file->busy);
        file->busy = true;
        former = former || rf_former_possible(part, file);
        self->drops_former_file =
            self->drops_former_file || (self->pick.drop && rf_former_whole(part, file));
    }
    /* Without memory for a copy of the marks, only whole files can go. */
    self->filter.drops_former = rf_former_known(part) &&
                                (self->pick.drop || self->filter.marks != NULL) &&
                                (self->pick.drop || former || self->pick.output.layout != 0);
    if (self->filter.drops_former) {
        rf_former_begin(part);
    }
}

static struct rf_job *begin_of(struct rf_jobs *jobs, struct rf_part *part)
{
    struct rf_pick        pick;
    struct rf_pick_limits limits = limits_of(jobs);
    rf_assert(jobs->merge.running < RF_MERGES_MAX);
    part->engine.drained = part->engine.drained && rf_pick_has_moved(part, jobs->place);
    if (!part->engine.drained && jobs->merge.off && !part->work.major) {
        return NULL;
    }
    part->work.look = !rf_pick(part, jobs->place, &limits, &pick);
    if (!part->work.look) {
        part->work.postponed = pick.postponed;
        part->work.n_runs = pick.n_runs;
        part->work.major = part->work.major && (pick.n != 0 || pick.postponed);
        set_score(jobs, part, pick.score);
        set_unfinished(jobs, part, pick.unfinished_bytes);
    }
    if (pick.n == 0) {
        rf_mem_free((void *)pick.inputs);
        return NULL;
    }
    struct rf_job *job = new_merge(jobs, part, &pick);
    if (job == NULL) {
        part->work.look = true;
        return NULL;
    }
    struct rf_rewrite *self = &job->as.rewrite;
    if (pick.moved != RF_MOVED_NONE) {
        rf_rewrite_leave_moved(job, pick.moved);
    }
    rf_assert(!pick.planned || (!pick.major && !pick.drop));
    self->outputs.uncached = was_copied(jobs, part, COPIED_MS);
    self->is_requested = part->work.major;
    self->is_large = !self->pick.drop && pick.bytes > limits.small_bytes;
    take_inputs(job);
    jobs->merge.n_large += self->is_large;
    jobs->merge.running++;
    return job;
}

/* Deletes stay in files while memory has an older value, which came late (part/purge.h). In a table without further writes it would
 * stay there for ever. */
static void flush_late_values(struct rf_jobs *jobs, struct rf_part *part)
{
    uint64_t newest = 0;
    for (uint32_t i = 0; i < part->n_files; i++) {
        const struct rf_sst_info *info = rf_sst_info(part->files[i]->sst);
        newest = info->max_hlc > newest ? info->max_hlc : newest;
    }
    if (part->instance != NULL && part->instance->meta.state.bound > newest) {
        newest = part->instance->meta.state.bound;
    }
    uint64_t oldest = rf_part_memory_min_hlc(part, false);
    if (oldest <= newest && rf_hlc_ms(oldest) + part->table->policy.tombstone_grace_ms <=
                                jobs->place->wall_ms) { /* else no delete could go yet */
        jobs->flush.due = rf_part_want_flush(part) || jobs->flush.due;
    }
}

/* A delivered hint leaves a tombstone, which every walk over the hints passes again. A flush and a merge remove both (pick.c). */
static void flush_delivered(struct rf_jobs *jobs, struct rf_part *part)
{
    /* After a merge that had to keep the tombstones, is_mostly_dead (pick.c) asks for no other until this count is 0 again. */
    part->work.idle_merges = 0;
    if (part->active != NULL && rf_memtable_had_dead(part->active)) {
        jobs->flush.due = rf_part_want_flush(part) || jobs->flush.due;
    }
}

/* Marks parts for a new look although their files have not changed: every AGES_MS those in which rows expire or that have waited
 * for a copy, and every ASK_MS all parts, because a strategy may plan by the clock. */
static void check_ages(struct rf_jobs *jobs)
{
    uint64_t now_ms = jobs->place->mono_ms;
    if (now_ms < jobs->merge.ages_at_ms) {
        return;
    }
    jobs->merge.ages_at_ms = now_ms + AGES_MS;
    bool ask = now_ms >= jobs->merge.ask_at_ms;
    if (ask) {
        jobs->merge.ask_at_ms = now_ms + ASK_MS;
    }
    for (struct rf_part *part = NULL; (part = rf_tables_next(jobs->tables, part)) != NULL;) {
        if (ask) {
            flush_late_values(jobs, part);
        }
        if (ask && part->table->traits->drops_dead) {
            flush_delivered(jobs, part);
        }
        if (ask || part->work.look || rf_pick_ages(part)) {
            rf_jobs_files_changed(jobs, part);
        }
    }
}

/* Major merges come first, and then those that are furthest behind. As long as no writer is slowed
 * down, major merges go partition by partition, because the progress of an operator's compaction
 * counts partitions. */
static bool comes_before(const struct rf_part *a, const struct rf_part *b)
{
    if (a->work.major != b->work.major) {
        return a->work.major;
    }
    if (a->work.major && a->work.score <= 1000 && b->work.score <= 1000) {
        return a->partition->number < b->partition->number;
    }
    return a->work.score > b->work.score;
}

void rf_jobs_rows_copied(struct rf_jobs *jobs, struct rf_part *part, size_t bytes)
{
    if (bytes >= COPY_BYTES) {
        part->work.copied_ms = jobs->merge.copied_ms = jobs->place->mono_ms;
    }
}

/* A copy lets files pile up on purpose, so their score is no reason to hurry. Up to COPY_SCORE it counts as 0, and above that it rises
 * to meet the true score at COPIED_SCORE. This discount fades over COPIED_MS. */
uint32_t rf_jobs_merge_backlog(const struct rf_jobs *jobs)
{
    uint32_t score = jobs->merge.score;
    uint64_t age_ms = jobs->place->mono_ms - jobs->merge.copied_ms;
    if (jobs->merge.copied_ms == 0 || age_ms >= COPIED_MS || score >= COPIED_SCORE) {
        return score;
    }
    uint32_t least =
        score <= COPY_SCORE ? 0 : (score - COPY_SCORE) * COPIED_SCORE / (COPIED_SCORE - COPY_SCORE);
    rf_assert(least <= score);
    return least + (uint32_t)((score - least) * age_ms / COPIED_MS);
}

/* While a copy fills the part, its files pile up: one large merge afterwards rewrites fewer rows than many small ones now. */
static bool waits_for_copy(const struct rf_jobs *jobs, const struct rf_part *part)
{
    return was_copied(jobs, part, AGES_MS) && part->work.score < COPY_SCORE;
}

/* Does the part need a look, and could its merge begin? */
static bool is_wanted(const struct rf_jobs *jobs, const struct rf_part *part)
{
    const struct rf_partition *kept = jobs->flush.running == 0 ? NULL : jobs->flush.next;
    const struct rf_part_work *work = &part->work;
    bool                       wanted =
        part->engine.drained ||
        (work->look && (work->major || (!jobs->merge.off && !waits_for_copy(jobs, part))));
    return wanted && may_commit(part) && part->partition != kept;
}

/* The part that needs a merge most; the first of equal ones. NULL: none that could begin. */
static struct rf_part *most_wanted(const struct rf_jobs *jobs)
{
    struct rf_part *best = NULL;
    for (struct rf_part *part = NULL; (part = rf_tables_next(jobs->tables, part)) != NULL;) {
        if (is_wanted(jobs, part) && (best == NULL || comes_before(part, best))) {
            best = part;
        }
    }
    return best;
}

/* As most_wanted, after a look at `part`, which came first with this score. A look at all parts then takes a pass for each
 * score, not one for each part. */
static struct rf_part *next_wanted(const struct rf_jobs *jobs, struct rf_part *part, uint32_t score)
{
    while ((part = rf_tables_next(jobs->tables, part)) != NULL) {
        if (part->work.score == score && is_wanted(jobs, part)) {
            return part;
        }
    }
    return most_wanted(jobs);
}

struct rf_job *rf_merge_begin(struct rf_jobs *jobs)
{
    check_ages(jobs);
    if (!jobs->merge.due || jobs->flush.waits || jobs->merge.running == RF_MERGES_MAX ||
        jobs->place->mono_ms < jobs->merge.retry_at_ms) {
        return NULL;
    }
    for (struct rf_part *part = most_wanted(jobs); part != NULL;) {
        if (jobs->merge.running != 0 && !part->work.major &&
            rf_jobs_merge_backlog(jobs) < jobs->merge.score) {
            return NULL; /* the files of a copy are merged one part after the other */
        }
        bool           major = part->work.major;
        uint32_t       score = part->work.score;
        struct rf_job *job = begin_of(jobs, part);
        if (job != NULL || (part->work.look && is_wanted(jobs, part))) {
            return job; /* without memory there is none, and the part is looked at again */
        }
        part = major ? most_wanted(jobs) : next_wanted(jobs, part, score);
    }
    jobs->merge.due = false; /* until a job ends whose partition others wait for */
    return NULL;
}
