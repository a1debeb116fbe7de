/* Merge: several files become one, or a few. Files without a needed row are deleted unread. This file begins and ends
 * the job; pick.c chooses the files, and rewrite.c does the work. */
#include "plugins/call/guard.h"
#include "storage/job/job.h"
#include "storage/part/former.h"
#include "storage/part/find.h"

#define OUTPUTS_MAX 4096u     /* files that one merge is split into */
#define SMALL_FILE (1u << 20) /* bytes; a part with RF_FILES_MAX files gets no more smaller ones */
#define AGES_MS 5000u         /* how often files are looked at for what has expired */
#define LEVELS 16u            /* more than strategies have */
#define COPY_BYTES 65536u     /* so many bytes of a partner at once are part of a large copy */
#define COPY_SCORE 700u       /* from this score on merges wait for no copy */
#define COPIED_MS 600000u     /* so long after a large copy, merges mostly have its rows */
#define COPIED_SCORE 950u     /* up to this score the files of a copy count less in the backlog */
#define ASK_MS 60000u         /* how often a strategy is asked about files that have not changed */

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
    if (part->n_files == 0 && part->work.score == 0) {
        return; /* there is nothing to merge, and the search for a merge passes all parts */
    }
    part->work.look = true;
    jobs->merge.due = true;
}

/* ---- End ---------------------------------------------------------------------------------- */

static void drop_inputs(struct rf_jobs *jobs, struct rf_job *job)
{
    struct rf_rewrite *self = &job->as.rewrite;
    for (uint32_t i = 0; i < self->n_inputs; i++) {
        if (self->drop && rf_former_whole(job->part, self->inputs[i])) {
            jobs->counters.former_rows += rf_sst_info(self->inputs[i]->sst)->rows;
            job->part->former.purged_ms = jobs->place->wall_ms;
        }
        rf_part_remove(job->part, self->inputs[i]);
        rf_losses_forget_file(&job->part->losses, self->inputs[i]->number);
    }
    rf_merge_rows_fini(&self->merge); /* it reads the inputs */
    for (uint32_t i = 0; i < self->n_inputs; i++) {
        rf_trim_retire(jobs, self->inputs[i]);
    }
}

/* Counts merges in a row that removed no row, and blames the plugin if there are too many. A correct strategy needs at most
 * one such merge for each file and level. */
static void count_idle_merges(struct rf_part *part, const struct rf_rewrite *self)
{
    struct rf_plugin_use *strategy = part->table->policy.compaction;
    uint64_t              rows = 0;
    for (uint32_t i = 0; i < self->n_inputs; i++) {
        rows += rf_sst_info(self->inputs[i]->sst)->rows;
    }
    rf_assert(self->drop || self->rows <= rows);
    bool counts = self->planned || part->table->traits->own; /* own: for is_mostly_dead in pick.c */
    bool idle = counts && !self->drop && self->rows == rows;
    part->work.idle_merges = idle ? part->work.idle_merges + 1 : 0;
    if (strategy != NULL && part->work.idle_merges > LEVELS * (part->n_files + 1)) {
        part->work.idle_merges = 0;
        rf_guard_blame(strategy, RF_OP_PICK, "it merges again and again, and no row changes");
    }
}

static void end_merge(struct rf_jobs *jobs, struct rf_job *job, struct rf_result result)
{
    struct rf_rewrite *self = &job->as.rewrite;
    rf_assert(jobs->merge.running != 0 && self->n_inputs != 0);
    jobs->merge.running--;
    if (self->filter.drops_former) {
        rf_former_end(job->part);
    }
    if (self->major && result.rc != RF_CONFLICT) {
        /* A merge that was given up is repeated; a failure is reported. */
        job->part->work.major = false;
    }
    if (!rf_ok(result)) {
        rf_rewrite_undo(jobs, job);
    } else {
        count_idle_merges(job->part, self);
        drop_inputs(jobs, job);
        rf_rewrite_take_outputs(jobs, job);
        jobs->counters.dropped_files += self->drop ? self->n_inputs : 0;
        jobs->counters.merges += !self->drop;
        jobs->counters.merged_in_bytes += self->in_bytes;
        jobs->counters.merged_out_bytes += self->out_bytes;
    }
    rf_merge_update_score(jobs, job->part);
}

const struct rf_job_ops rf_merge_ops = {
    .name = "compaction", .step = rf_rewrite_step, .end = end_merge, .fini = rf_rewrite_fini};

/* ---- Begin -------------------------------------------------------------------------------- */

/* Files that the merge may be split into. Each file costs memory and a name: a strategy must not split without end. */
static uint32_t max_outputs_of(const struct rf_part *part, const struct rf_pick *pick)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < pick->n; i++) {
        rf_assert(pick->inputs[i] < part->n_files);
        bytes += rf_sst_info(part->files[pick->inputs[i]]->sst)->file_size;
    }
    rf_assert(bytes != 0);
    uint64_t n = pick->output_max_bytes == 0 ? 1 : bytes / pick->output_max_bytes + 2;
    uint64_t room = part->n_files < RF_FILES_MAX ? RF_FILES_MAX - part->n_files : 1;
    uint64_t large = bytes / SMALL_FILE + 1;
    uint64_t most = room > large ? room : large;
    most = most < OUTPUTS_MAX ? most : OUTPUTS_MAX;
    return (uint32_t)(n < most ? n : most);
}

static bool was_copied(const struct rf_jobs *jobs, const struct rf_part *part, uint64_t within_ms)
{
    return part->work.copied_ms != 0 && jobs->place->mono_ms - part->work.copied_ms < within_ms;
}

static struct rf_job *begin_of(struct rf_jobs *jobs, struct rf_part *part)
{
    struct rf_pick pick;
    rf_assert(jobs->merge.running < RF_MERGES_MAX);
    part->engine.drained = part->engine.drained && rf_pick_moved(part, jobs->place, &pick);
    if (!part->engine.drained && jobs->merge.off && !part->work.major) {
        return NULL;
    }
    part->work.look = false;
    bool found = rf_pick(part, jobs->place, rf_space_for_merges(jobs->disk->space), &pick);
    set_score(jobs, part, pick.score);
    if (!found) {
        part->work.major = false;
        return NULL;
    }
    struct rf_job *job =
        rf_rewrite_new(jobs, &rf_merge_ops, part, pick.n, max_outputs_of(part, &pick));
    if (job == NULL) {
        part->work.look = true;
        return NULL;
    }
    struct rf_rewrite *self = &job->as.rewrite;
    bool               former = false;
    /* work.major stays set for a later job after a drop, the merge of a bad file, or a merge that could not take all files. */
    bool cut = pick.n >= 2 && part->n_files > RF_FILES_MAX;
    self->major =
        part->work.major && !pick.drop && !pick.bad && !cut && pick.moved == RF_MOVED_NONE;
    self->planned = pick.planned;
    self->drop = pick.drop;
    if (pick.moved != RF_MOVED_NONE) {
        rf_rewrite_leave_moved(job, pick.moved);
    }
    rf_assert(!self->planned || (!self->major && !self->drop));
    self->uncached = was_copied(jobs, part, COPIED_MS);
    self->output_level = pick.output_level;
    self->output_max_bytes = pick.output_max_bytes;
    for (uint32_t i = 0; i < pick.n; i++) {
        self->inputs[i] = part->files[pick.inputs[i]];
        rf_assert(!self->inputs[i]->busy);
        self->inputs[i]->busy = true;
        former = former || rf_former_possible(part, self->inputs[i]);
    }
    /* Without memory for a copy of the marks, only whole files can go. */
    self->filter.drops_former =
        rf_former_known(part) && (self->drop || (former && self->filter.marks != NULL));
    if (self->filter.drops_former) {
        rf_former_begin(part);
    }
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
    bool                       wanted = work->major || part->engine.drained ||
                  (work->look && !jobs->merge.off && !waits_for_copy(jobs, part));
    return wanted && (work->hold == RF_HOLD_NONE || work->hold == RF_HOLD_COPY) &&
           !part->partition->busy && part->partition != kept;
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
