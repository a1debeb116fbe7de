/* A store's part in the snapshot that is being taken; and the first store's jobs: manifest, failure, removal. */
#include "base/log.h"
#include "base/mem.h"
#include "storage/job/job.h"

/* ---- The parts ---------------------------------------------------------------------------- */

/* The next of the store's parts that belong to the snapshot, as rf_tables_next. */
static struct rf_part *next_part(const struct rf_jobs *jobs, const struct rf_part *part)
{
    const struct rf_snapshot_run *run = jobs->snapshot.run;
    struct rf_part               *next = rf_tables_next(jobs->tables, part);
    while (next != NULL && next->table->id != run->table && !next->table->traits->in_snapshots) {
        next = rf_tables_next(jobs->tables, next);
    }
    return next;
}

static void fail(struct rf_snapshot_run *run, struct rf_result why)
{
    uint32_t none = RF_OK;
    /* RF_CONFLICT: a job was given up, since the node stops. */
    atomic_compare_exchange_strong(&run->rc, &none,
                                   why.rc == RF_CONFLICT ? RF_DRAINING : (uint32_t)why.rc);
}

/* The store is done with its part. */
static void leave(struct rf_jobs *jobs)
{
    struct rf_snapshot_part *self = &jobs->snapshot;
    rf_assert(!self->linking && self->n_left == 0);
    self->number = self->run->number;
    uint32_t left = atomic_fetch_sub(&self->run->stores_left, 1);
    rf_assert(left != 0);
    self->run = NULL;
    self->left = true;
    jobs->flush.due = true; /* flushes and merges may have waited */
    jobs->engines.due = true;
    jobs->merge.due = true;
}

/* From now on every part is held. */
static void join(struct rf_jobs *jobs)
{
    struct rf_snapshot_part *self = &jobs->snapshot;
    rf_assert(self->run == NULL && self->n_left == 0);
    self->run = self->all->run;
    self->frozen = false;
    if (rf_tables_get(jobs->tables, self->run->table) == NULL) {
        fail(self->run, rf_result(RF_NO_MEMORY));
        return;
    }
    for (struct rf_part *part = NULL; (part = next_part(jobs, part)) != NULL;) {
        rf_assert(part->work.hold == RF_HOLD_NONE);
        part->work.hold = RF_HOLD_FREEZE;
        self->n_left++;
    }
}

/* The snapshot has failed: no part is held any more, but for one whose job is under way. */
static void let_go(struct rf_jobs *jobs)
{
    if (jobs->snapshot.linking) {
        return;
    }
    for (struct rf_part *part = NULL; (part = next_part(jobs, part)) != NULL;) {
        part->work.hold = RF_HOLD_NONE;
    }
    jobs->snapshot.n_left = 0;
    leave(jobs);
}

/* All memtables are frozen at one sequence of the log: possible when none is frozen from before. */
static void freeze(struct rf_jobs *jobs)
{
    struct rf_snapshot_part *self = &jobs->snapshot;
    rf_assert(!self->frozen && !self->linking);
    for (const struct rf_part *part = NULL; (part = next_part(jobs, part)) != NULL;) {
        if (part->frozen != NULL) {
            jobs->flush.due = true;
            return;
        }
    }
    for (struct rf_part *part = NULL; (part = next_part(jobs, part)) != NULL;) {
        part->work.hold = part->active == NULL ? RF_HOLD_LINK : RF_HOLD_FLUSH;
        if (part->active != NULL) {
            rf_part_freeze(part);
            jobs->flush.due = true;
        }
    }
    self->run->shares[jobs->place->shard].lsn = rf_wal_next_seq(jobs->log->wal) - 1;
    self->frozen = true;
    jobs->engines.due = true;
}

void rf_snapshot_advance(struct rf_jobs *jobs)
{
    struct rf_snapshot_part *self = &jobs->snapshot;
    if (atomic_load(&self->all->number) == self->number) {
        return;
    }
    if (self->run == NULL) {
        join(jobs);
    }
    if (atomic_load(&self->run->rc) != RF_OK) {
        let_go(jobs);
        return;
    }
    if (!self->frozen) {
        freeze(jobs);
    }
    if (self->frozen && self->n_left == 0) { /* the store has no partition */
        leave(jobs);
    }
}

void rf_snapshot_flushed(struct rf_jobs *jobs, struct rf_part *part, struct rf_result result)
{
    if (part->work.hold == RF_HOLD_NONE) {
        return;
    }
    rf_assert(jobs->snapshot.run != NULL);
    if (!rf_ok(result)) {
        fail(jobs->snapshot.run, result);
    } else if (part->work.hold == RF_HOLD_FLUSH) {
        part->work.hold = RF_HOLD_LINK;
    }
}

/* ---- Linking ------------------------------------------------------------------------------ */

/* The files that are to be linked next: those of the part, and then the copy of its instance. */
static uint32_t files_of(const struct rf_part *part, struct rf_data_file *const **ret_files)
{
    if (part->work.hold == RF_HOLD_COPY) {
        *ret_files = part->engine.export;
        return part->engine.n_export;
    }
    *ret_files = part->files;
    return part->n_files;
}

static struct rf_result note_files(struct rf_jobs *jobs, const struct rf_part *part)
{
    struct rf_snapshot_share   *share = &jobs->snapshot.run->shares[jobs->place->shard];
    struct rf_data_file *const *files = NULL;
    uint32_t                    n_files = files_of(part, &files);
    uint32_t                    needed = share->n_files + n_files;
    if (needed > share->cap_files) {
        uint32_t            cap = needed + needed / 2;
        struct rf_sst_info *grown = rf_mem_realloc(share->files, sizeof(*grown) * cap);
        if (grown == NULL) {
            return rf_result(RF_NO_MEMORY);
        }
        share->files = grown;
        share->cap_files = cap;
    }
    for (uint32_t i = 0; i < n_files; i++) {
        share->files[share->n_files++] = *rf_sst_info(files[i]->sst);
    }
    return rf_result(RF_OK);
}

/* The part's files are in the snapshot. */
static void end_part(struct rf_jobs *jobs, struct rf_part *part)
{
    struct rf_snapshot_run *run = jobs->snapshot.run;
    const struct rf_losses *losses = &part->losses;
    uint32_t                p = part->partition->number;
    bool                    lost = losses->all || rf_losses_n_open(losses) != 0;
    bool                    copies = part->work.hold == RF_HOLD_COPY;
    rf_assert(part->work.hold == RF_HOLD_LINK || copies);
    lost = lost ||
           (copies && (!part->engine.has_export || part->instance->status == RF_INSTANCE_DAMAGED));
    run->incomplete[p] = run->incomplete[p] || lost;
    struct rf_result noted = note_files(jobs, part);
    if (!rf_ok(noted)) {
        fail(run, noted);
    }
    part->work.hold = RF_HOLD_NONE;
    part->work.look = true; /* merges and flushes had to wait */
    jobs->flush.due = jobs->engines.due = true;
    if (!copies && part->instance != NULL && part->instance->meta.state.bound != 0) {
        part->work.hold = RF_HOLD_COPY;
        return;
    }
    rf_assert(jobs->snapshot.n_left != 0);
    jobs->snapshot.n_left--;
    if (part->table->id == run->table) {
        uint64_t *purged_ms = &run->shares[jobs->place->shard].purged_ms;
        *purged_ms = part->former.purged_ms > *purged_ms ? part->former.purged_ms : *purged_ms;
        atomic_fetch_add(&run->done, 1);
    }
}

static void end_link(struct rf_jobs *jobs, struct rf_job *job, struct rf_result result)
{
    rf_assert(jobs->snapshot.linking);
    jobs->snapshot.linking = false;
    if (!rf_ok(result)) {
        fail(jobs->snapshot.run, result);
        let_go(jobs);
        return;
    }
    end_part(jobs, job->part);
    if (jobs->snapshot.n_left == 0) {
        leave(jobs);
    }
}

static void fini_link(struct rf_job *job)
{
    rf_mem_free(job->as.snapshot.files);
}

static const struct rf_job_ops link_ops = {.name = "snapshot",
                                           .step = rf_snapshot_step_link,
                                           .end = end_link,
                                           .fini = fini_link,
                                           .is_independent = true};

static struct rf_job *begin_link_of(struct rf_jobs *jobs, struct rf_part *part)
{
    struct rf_data_file *const *linked = NULL;
    uint32_t                    n_files = files_of(part, &linked);
    struct rf_job              *job = rf_job_new(jobs, &link_ops, part);
    uint64_t                   *files = RF_NEW_ARRAY(uint64_t, n_files);
    if (job == NULL || files == NULL) {
        if (job != NULL) {
            rf_job_cancel(job);
        }
        rf_mem_free(files);
        fail(jobs->snapshot.run, rf_result(RF_NO_MEMORY));
        return NULL;
    }
    struct rf_snapshot_job *self = &job->as.snapshot;
    self->run = jobs->snapshot.run;
    self->files = files;
    for (; self->n_files < n_files; self->n_files++) {
        files[self->n_files] = linked[self->n_files]->number;
    }
    memcpy(self->name, self->run->name, sizeof(self->name));
    jobs->snapshot.linking = true;
    return job;
}

/* Can the part's next files be linked? An instance that cannot be read leaves its partition incomplete, as a loss does. */
static bool is_ready(const struct rf_part *part)
{
    if (part->work.hold == RF_HOLD_COPY) {
        return part->engine.has_export || !rf_part_engine_answers(part) ||
               part->table->policy.dropped;
    }
    return part->work.hold == RF_HOLD_LINK;
}

void rf_snapshot_copy_failed(struct rf_jobs *jobs, const struct rf_part *part, struct rf_result why)
{
    if (part->work.hold == RF_HOLD_COPY) {
        fail(jobs->snapshot.run, why);
    }
}

/* Links the files of a part that is ready; parts without files need no job. */
static struct rf_job *begin_link(struct rf_jobs *jobs)
{
    const struct rf_snapshot_part *self = &jobs->snapshot;
    if (self->linking || !self->frozen || atomic_load(&self->run->rc) != RF_OK) {
        return NULL;
    }
    for (struct rf_part *part = NULL; (part = next_part(jobs, part)) != NULL;) {
        struct rf_data_file *const *files = NULL;
        if (!is_ready(part) || part->partition->busy) {
            continue;
        }
        if (files_of(part, &files) != 0) {
            return begin_link_of(jobs, part);
        }
        end_part(jobs, part);
    }
    if (self->n_left == 0) {
        leave(jobs);
    }
    return NULL;
}

/* ---- The first store: manifest, failure, removal ------------------------------------------ */

static void count_files(const struct rf_snapshots *all, struct rf_snapshot_info *info)
{
    const struct rf_snapshot_run *run = all->run;
    for (uint32_t s = 0; s < all->home->config.n_shards; s++) {
        for (uint32_t i = 0; i < run->shares[s].n_files; i++) {
            const struct rf_sst_info *file = &run->shares[s].files[i];
            info->files++;
            info->bytes += file->file_size;
            info->rows += file->table == run->table ? file->rows : 0;
        }
    }
    for (uint32_t p = 0; p < all->home->identity.n_partitions; p++) {
        info->incomplete += run->incomplete[p];
    }
}

static void end_failed(struct rf_snapshots *all, bool leftover)
{
    struct rf_snapshot_info *info = rf_snapshots_refresh(all, all->run->name);
    rf_assert(info != NULL);
    info->state = RF_SNAPSHOT_FAILED;
    info->rc = (enum rf_rc)atomic_load(&all->run->rc);
    info->leftover = leftover;
    rf_log(RF_LOG_ERROR, "snapshot_failed", "snapshot=%s table=%s text=\"%s\"", info->name,
           info->table, rf_rc_text(info->rc));
    rf_snapshots_end_run(all);
}

static void end_seal(struct rf_jobs *jobs, struct rf_job *job, struct rf_result result)
{
    struct rf_snapshots *all = jobs->snapshot.all;
    rf_assert(jobs->place->shard == 0 && jobs->snapshot.managing);
    jobs->snapshot.managing = false;
    if (!rf_ok(result)) {
        fail(all->run, result); /* its removal follows */
        return;
    }
    struct rf_snapshot_info *info = rf_snapshots_refresh(all, job->as.snapshot.name);
    rf_assert(info != NULL);
    count_files(all, info);
    info->state = RF_SNAPSHOT_DONE;
    rf_log(info->incomplete == 0 ? RF_LOG_INFO : RF_LOG_WARN, "snapshot",
           "snapshot=%s table=%s files=%llu bytes=%llu rows=%llu incomplete_partitions=%u",
           info->name, info->table, (unsigned long long)info->files,
           (unsigned long long)info->bytes, (unsigned long long)info->rows, info->incomplete);
    rf_snapshots_end_run(all);
}

static void end_unmake(struct rf_jobs *jobs, struct rf_job *job, struct rf_result result)
{
    struct rf_snapshots          *all = jobs->snapshot.all;
    const struct rf_snapshot_job *self = &job->as.snapshot;
    rf_assert(jobs->place->shard == 0 && jobs->snapshot.managing);
    jobs->snapshot.managing = false;
    if (self->run != NULL) {
        end_failed(all, !rf_ok(result));
    } else if (rf_ok(result)) {
        rf_snapshots_forget(all, self->name);
    } else {
        struct rf_snapshot_info *info = rf_snapshots_refresh(all, self->name);
        rf_assert(info != NULL);
        info->state = RF_SNAPSHOT_FAILED;
        info->rc = result.rc;
        info->leftover = true;
    }
}

static struct rf_job *begin_managing(struct rf_jobs *jobs, const struct rf_snapshot_run *run,
                                     const char *name)
{
    static const struct rf_job_ops seal_ops = {
        .name = "snapshot", .step = rf_snapshot_step_seal, .end = end_seal, .is_independent = true};
    static const struct rf_job_ops unmake_ops = {.name = "removal of a snapshot",
                                                 .step = rf_snapshot_step_unmake,
                                                 .end = end_unmake,
                                                 .is_independent = true};
    bool                           seal = run != NULL && atomic_load(&run->rc) == RF_OK;
    struct rf_job                 *job = rf_job_new(jobs, seal ? &seal_ops : &unmake_ops, NULL);
    if (job != NULL) {
        job->as.snapshot.run = run;
        memcpy(job->as.snapshot.name, name, sizeof(job->as.snapshot.name));
        jobs->snapshot.managing = true;
    }
    return job;
}

static struct rf_job *begin_first(struct rf_jobs *jobs)
{
    const struct rf_snapshots *all = jobs->snapshot.all;
    if (jobs->snapshot.managing) {
        return NULL;
    }
    if (all->run != NULL && atomic_load(&all->run->stores_left) == 0) {
        return begin_managing(jobs, all->run, all->run->name);
    }
    for (uint32_t i = 0; i < all->n; i++) {
        if (all->list[i].state == RF_SNAPSHOT_REMOVING) {
            return begin_managing(jobs, NULL, all->list[i].name);
        }
    }
    return NULL;
}

struct rf_job *rf_snapshot_begin(struct rf_jobs *jobs)
{
    struct rf_job *job = jobs->snapshot.run == NULL ? NULL : begin_link(jobs);
    return job == NULL && jobs->place->shard == 0 ? begin_first(jobs) : job;
}

/* ---- After a failure of the log ----------------------------------------------------------- */

/* Removals that have not begun never will. */
static void give_up_removals(struct rf_snapshots *all)
{
    for (uint32_t i = 0; i < all->n; i++) {
        struct rf_snapshot_info *info = &all->list[i];
        if (info->state == RF_SNAPSHOT_REMOVING) {
            info->state = RF_SNAPSHOT_FAILED;
            info->rc = RF_IO_ERROR;
            info->leftover = true;
        }
    }
}

void rf_snapshot_give_up(struct rf_jobs *jobs)
{
    struct rf_snapshot_part *self = &jobs->snapshot;
    struct rf_snapshots     *all = self->all;
    if (atomic_load(&all->number) != self->number) {
        if (self->run == NULL) {
            join(jobs);
        }
        fail(self->run, rf_result(RF_IO_ERROR));
        let_go(jobs);
    }
    if (jobs->place->shard != 0 || self->managing) {
        return;
    }
    /* The next start removes what is on the disk. */
    if (all->run != NULL && atomic_load(&all->run->stores_left) == 0) {
        fail(all->run, rf_result(RF_IO_ERROR));
        end_failed(all, true);
    }
    give_up_removals(all);
}

bool rf_snapshot_take_left(struct rf_snapshot_part *self)
{
    bool left = self->left;
    self->left = false;
    return left;
}
