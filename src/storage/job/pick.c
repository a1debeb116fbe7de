/* What to merge. The table's strategy decides most of it, and its plan is checked before anything acts on it. */
#include "storage/job/pick.h"

#include "base/assert.h"
#include "base/mem.h"
#include "plugins/call/compaction.h"
#include "storage/job/garbage.h"
#include "storage/job/needless.h"
#include "storage/part/former.h"
#include "storage/part/purge.h"
#include "storage/part/volatile.h"

#define UNMERGED_MAX 256u /* a table without a strategy slows writers down from so many runs on */
#define UNREAD_MS                                                                                  \
    600000u /* a file is not merged for so long after the disk did not give a block of it */
#define FORMER_MIN                                                                                 \
    50u /* thousandths of a file that the node must have given up, so that it is written anew */
#define OWN_RUNS_MAX 4u /* runs of one of the node's own tables are merged when there are so many */
#define DROPS_MAX 512u  /* files that one job deletes */
#define SMALL_FILE                                                                                 \
    (1u << 20) /* bytes; a plan splits its output into at most RF_RUNS_MAX smaller files */

struct picker {
    const struct rf_part        *part;
    const struct rf_place       *place;
    const struct rf_pick_limits *limits;
    struct rf_runs  runs; /* a reserved one belongs to an unfinished or a postponed compaction */
    struct rf_pick *pick;
};

bool rf_pick_may_merge(const struct rf_data_file *file, const struct rf_place *place)
{
    bool unread = file->unread_ms != 0 && place->mono_ms - file->unread_ms < UNREAD_MS;
    rf_assert(place->mono_ms >= file->unread_ms);
    return !file->busy && !file->damaged && !unread && file->moved != RF_MOVED_UNDER_WAY;
}

bool rf_pick_ages(const struct rf_part *part)
{
    for (uint32_t i = 0; i < part->n_files; i++) {
        const struct rf_sst_info *info = rf_sst_info(part->files[i]->sst);
        if (part->files[i]->unread_ms != 0 || info->expiring != 0 ||
            (info->tombstones != 0 && part->table->policy.max_ttl_ms != 0)) {
            return true;
        }
    }
    return false;
}

static uint64_t room_for(const struct picker *self, const struct rf_data_file *file)
{
    return rf_merge_room(rf_sst_info(file->sst), self->part->table->policy.codec);
}

static bool may_merge_run(const struct picker *self, const struct rf_file_run *run)
{
    bool may = true;
    for (uint32_t i = 0; may && i < run->n; i++) {
        may = rf_pick_may_merge(run->files[i], self->place);
    }
    return may;
}

static bool is_free(const struct picker *self, const struct rf_file_run *run)
{
    return !run->is_reserved && may_merge_run(self, run);
}

static uint64_t max_hlc_of(const struct rf_file_run *run)
{
    uint64_t hlc = 0;
    for (uint32_t i = 0; i < run->n; i++) {
        hlc = rf_sst_max_hlc(run->files[i]->sst) > hlc ? rf_sst_max_hlc(run->files[i]->sst) : hlc;
    }
    return hlc;
}

/* ---- The pick ----------------------------------------------------------------------------- */

static void add_file(struct rf_pick *pick, struct rf_data_file *file)
{
    pick->inputs[pick->n++] = file;
    pick->bytes += rf_sst_info(file->sst)->file_size;
}

static void add_run(struct picker *self, const struct rf_file_run *run)
{
    for (uint32_t i = 0; i < run->n; i++) {
        add_file(self->pick, run->files[i]);
    }
    /* Rows move between files and an instance without the commits that would end an unfinished compaction. */
    self->pick->in_pieces = self->part->instance == NULL;
}

/* Takes the inputs back. Returns false. */
static bool take_back(struct rf_pick *pick)
{
    *pick = (struct rf_pick){.inputs = pick->inputs,
                             .score = pick->score,
                             .n_runs = pick->n_runs,
                             .postponed = pick->postponed,
                             .unfinished_bytes = pick->unfinished_bytes};
    return false;
}

/* Keeps the inputs if they have at most so many bytes. Otherwise the compaction is postponed. */
static bool admit(struct rf_pick *pick, uint64_t max_bytes)
{
    pick->postponed = pick->postponed || pick->bytes > max_bytes;
    return (pick->n != 0 && pick->bytes <= max_bytes) || take_back(pick);
}

uint64_t rf_pick_room(const struct rf_pick *pick, enum rf_sst_codec codec)
{
    uint64_t bytes = 0, token = pick->output.token;
    for (uint32_t i = 0; i < pick->n; i++) {
        const struct rf_sst_info *info = rf_sst_info(pick->inputs[i]->sst);
        double                    share = token <= info->first_token ? 1
                                          : token >= info->last_token
                                              ? 0
                                              : (double)(info->last_token - token) /
                                                    (double)(info->last_token - info->first_token);
        bytes += (uint64_t)(share * (double)rf_merge_room(info, codec));
    }
    return bytes;
}

/* The output that pieces write before input files go: up to one file of each run, without its garbage. */
static uint64_t room_ahead(const struct picker *self)
{
    const struct rf_pick         *pick = self->pick;
    const struct rf_part_garbage *garbage = &self->part->garbage;
    uint64_t                      bytes = 0, of_run = 0;
    for (uint32_t i = 0; i < pick->n; i++) {
        uint64_t room = room_for(self, pick->inputs[i]);
        of_run = i != 0 && rf_run_continues(pick->inputs[i - 1], pick->inputs[i]) ? of_run : 0;
        bytes += room > of_run ? room - of_run : 0;
        of_run = room > of_run ? room : of_run;
    }
    uint64_t share =
        pick->reclaims ? (garbage->hidden_bytes + garbage->dead_bytes) * 1000 / (garbage->bytes + 1)
                       : 0;
    return share < 1000 ? bytes * (1000 - share) / 1000 : 0;
}

/* A compaction that stops halfway for lack of space keeps both its inputs and its output. So a new one needs room to finish. */
static bool fits(const struct picker *self)
{
    const struct rf_pick *pick = self->pick;
    uint64_t              free_bytes = self->limits->free_bytes;
    uint64_t              ahead = pick->output.token == 0 ? room_ahead(self) : 0;
    return rf_pick_room(pick, self->part->table->policy.codec) <= free_bytes ||
           (pick->in_pieces && ahead <= free_bytes &&
            rf_part_file_max(self->part, self->place->home) <= (free_bytes - ahead) / 2);
}

/* ---- Single files ------------------------------------------------------------------------- */

/* Picks the files in which no row is needed any more. */
static bool pick_dropped(struct picker *self)
{
    const struct rf_part *part = self->part;
    for (uint32_t i = 0; i < part->n_files && self->pick->n < DROPS_MAX; i++) {
        struct rf_data_file *file = part->files[i];
        if (rf_pick_may_merge(file, self->place) &&
            (rf_former_whole(part, file) ||
             rf_needless_file(part, rf_sst_info(file->sst), self->place->confirmed_ms))) {
            add_file(self->pick, file);
            self->pick->drop = true;
        }
    }
    return self->pick->drop;
}

static bool has_moved(const struct rf_part *part, const struct rf_place *place,
                      const struct rf_data_file *file)
{
    return rf_moved_is_done(file->moved) && rf_pick_may_merge(file, place) &&
           !rf_volatile_keeps_file(part, place, file);
}

bool rf_pick_has_moved(const struct rf_part *part, const struct rf_place *place)
{
    bool found = false;
    for (uint32_t i = 0; part->instance != NULL && i < part->n_files && !found; i++) {
        found = has_moved(part, place, part->files[i]);
    }
    return found;
}

static bool pick_moved(struct picker *self)
{
    const struct rf_part *part = self->part;
    struct rf_pick       *pick = self->pick;
    for (uint32_t i = 0; part->instance != NULL && i < part->n_files && pick->n < DROPS_MAX; i++) {
        struct rf_data_file *file = part->files[i];
        if ((pick->n == 0 || pick->moved == file->moved) && has_moved(part, self->place, file)) {
            add_file(pick, file);
            pick->moved = file->moved;
        }
    }
    return pick->n != 0;
}

/* Picks one file, to rewrite it alone. The result stays in its run. */
static void add_alone(struct picker *self, const struct rf_file_run *run, struct rf_data_file *file)
{
    self->pick->output.level = file->level;
    if (run->n == 1) {
        add_run(self, run);
    } else {
        add_file(self->pick, file);
        self->pick->output.run = rf_run_id(file);
    }
}

/* Picks the file with the largest share of former rows. The strategy might not merge that file for a long time. */
static bool pick_former(struct picker *self)
{
    uint32_t most = FORMER_MIN - 1;
    for (uint32_t r = 0; r < self->runs.n && rf_former_known(self->part); r++) {
        const struct rf_file_run *run = &self->runs.list[r];
        for (uint32_t i = 0; i < run->n && !run->is_reserved; i++) {
            uint32_t share = rf_former_share(self->part, run->files[i]);
            if (share > most && rf_pick_may_merge(run->files[i], self->place) &&
                room_for(self, run->files[i]) <= self->limits->free_bytes) {
                most = share;
                (void)take_back(self->pick);
                add_alone(self, run, run->files[i]);
            }
        }
    }
    return admit(self->pick, self->limits->new_bytes);
}

/* A file is bad when a repaired loss covers all of its tokens, or the token of a key group. The damage may be in its Bloom filter,
 * and then no merge drops a dead row of these tokens (has_older in compaction_filter.c). */
static bool is_bad(const struct rf_part *part, const struct rf_sst_info *info)
{
    for (uint32_t i = 0; i < part->losses.n_damages; i++) {
        const struct rf_damage *damage = &part->losses.damages[i];
        bool                    all =
            damage->first_token == info->first_token && damage->last_token == info->last_token;
        if (damage->whole && damage->recorded && damage->file == info->file &&
            (all || rf_has_groups(&part->table->policy.groups))) {
            return true;
        }
    }
    return false;
}

/* Picks a bad or unsound file. It waits for no other compaction, and ends in one commit. */
static bool pick_bad(struct picker *self)
{
    for (const struct rf_file_run *run = self->runs.list; run < self->runs.list + self->runs.n;
         run++) {
        for (uint32_t i = 0; i < run->n; i++) {
            struct rf_data_file *file = run->files[i];
            if ((file->unsound || is_bad(self->part, rf_sst_info(file->sst))) &&
                rf_pick_may_merge(file, self->place) &&
                room_for(self, file) <= self->limits->free_bytes) {
                add_alone(self, run, file);
                self->pick->in_pieces = false;
                return true;
            }
        }
    }
    return false;
}

/* ---- Unfinished compactions --------------------------------------------------------------- */

/* The unfinished compaction of which the run is an input; NULL: none that may continue. A loss that is not recorded yet, and another
 * layout, end it for the reasons given in file/manifest.c and rewrite.c. */
static const struct rf_resume *resume_of(const struct picker *self, const struct rf_file_run *run)
{
    const struct rf_part   *part = self->part;
    const struct rf_resume *resume = &run->files[0]->resume;
    if (resume->token == 0 || part->losses.all || rf_losses_unrecorded(&part->losses, 0) ||
        part->instance != NULL) {
        return NULL;
    }
    return resume->layout == 0 || (resume->layout == part->table->layout && rf_former_known(part))
               ? resume
               : NULL;
}

static bool is_input_of(const struct picker *self, const struct rf_file_run *run,
                        const struct rf_resume *resume)
{
    const struct rf_resume *own = resume_of(self, run);
    return own != NULL && own->run == resume->run && own->token == resume->token;
}

/* Reserves the inputs and outputs of all unfinished compactions. Returns the smallest one that does not run now; NULL: none. */
static const struct rf_resume *reserve_unfinished(struct picker *self)
{
    const struct rf_resume *next = NULL;
    uint64_t                next_bytes = UINT64_MAX;
    for (uint32_t r = 0; r < self->runs.n; r++) {
        const struct rf_resume *resume = resume_of(self, &self->runs.list[r]);
        uint64_t                bytes = 0;
        bool                    may_continue = true;
        for (uint32_t i = 0; resume != NULL && i < self->runs.n; i++) {
            struct rf_file_run *run = &self->runs.list[i];
            bool                is_input = is_input_of(self, run, resume);
            run->is_reserved =
                run->is_reserved || is_input || rf_run_id(run->files[0]) == resume->run;
            bytes += is_input ? run->bytes : 0;
            may_continue = may_continue && (!is_input || may_merge_run(self, run));
        }
        if (bytes != 0 &&
            (self->pick->unfinished_bytes == 0 || bytes < self->pick->unfinished_bytes)) {
            self->pick->unfinished_bytes = bytes;
        }
        if (bytes != 0 && may_continue && bytes < next_bytes) {
            next = resume;
            next_bytes = bytes;
        }
    }
    return next;
}

static bool pick_next_piece(struct picker *self, const struct rf_resume *resume)
{
    const struct rf_part_work *work = &self->part->work;
    for (uint32_t r = 0; resume != NULL && r < self->runs.n; r++) {
        if (is_input_of(self, &self->runs.list[r], resume)) {
            add_run(self, &self->runs.list[r]);
            self->pick->output = *resume;
            self->pick->major = work->major && work->major_run == resume->run;
        }
    }
    return (work->major || fits(self) || take_back(self->pick)) &&
           admit(self->pick, self->limits->large_runs ? self->limits->small_bytes : UINT64_MAX);
}

/* ---- Many runs ---------------------------------------------------------------------------- */

/* Takes the free runs among the newest RF_RUNS_MAX that have at most so many bytes and a version from `hlc` on. The output gets their
 * highest level. If that level consists of disjoint runs, the strategy splits it, so the output is split likewise. Returns how many. */
static uint32_t add_runs(struct picker *self, uint64_t hlc, uint64_t max_bytes)
{
    struct rf_resume         *output = &self->pick->output;
    const struct rf_file_run *top = NULL;
    uint32_t                  n = 0;
    for (uint32_t r = 0; r < self->runs.n && r < RF_RUNS_MAX; r++) {
        const struct rf_file_run *run = &self->runs.list[r];
        if (!is_free(self, run) || run->bytes > max_bytes || max_hlc_of(run) < hlc) {
            continue;
        }
        add_run(self, run);
        n++;
        if (top == NULL || run->files[0]->level > output->level) {
            top = run;
            *output = (struct rf_resume){.level = run->files[0]->level};
        } else if (run->files[0]->level == output->level && output->level != 0 &&
                   !rf_runs_overlap(top, run)) {
            uint64_t bytes = rf_sst_info(run->files[0]->sst)->file_size;
            output->max_bytes = bytes > output->max_bytes ? bytes : output->max_bytes;
        }
    }
    if (output->max_bytes != 0 && output->max_bytes < SMALL_FILE) {
        output->max_bytes = SMALL_FILE;
    }
    return n;
}

static bool is_merging(const struct rf_part *part)
{
    bool found = false;
    for (uint32_t i = 0; i < part->n_files && !found; i++) {
        found = part->files[i]->busy;
    }
    return found;
}

/* Could a major compaction of this one run change anything? */
static bool is_worth_rewriting(const struct picker *self)
{
    const struct rf_part *part = self->part;
    bool                  found = false;
    for (uint32_t i = 0; i < self->pick->n && !found; i++) {
        const struct rf_sst_info *info = rf_sst_info(self->pick->inputs[i]->sst);
        found = info->expiring + info->tombstones != 0 || info->old_format != 0 ||
                info->lacks_ages || info->codec != part->table->policy.codec ||
                rf_former_possible(part, self->pick->inputs[i]) ||
                info->file_size > rf_part_file_max(part, self->place->home);
    }
    return found;
}

static bool pick_major(struct picker *self)
{
    uint32_t n = add_runs(self, 0, UINT64_MAX);
    /* One that cannot take all runs leaves the request for a later job. */
    self->pick->major = n < 2 || self->runs.n <= RF_RUNS_MAX;
    return (n >= 2 || is_worth_rewriting(self) || take_back(self->pick)) &&
           admit(self->pick, self->limits->large_runs ? self->limits->small_bytes : UINT64_MAX);
}

/* Merges the runs that have a version from `hlc` on, because newer rows hide much of them. */
static bool pick_hidden(struct picker *self, uint64_t hlc)
{
    self->pick->reclaims = true;
    return ((add_runs(self, hlc, UINT64_MAX) >= 2 && fits(self)) || take_back(self->pick)) &&
           admit(self->pick, self->limits->new_bytes);
}

/* Picks the run with the largest share of expired and purgeable rows, to rewrite it alone. */
static bool pick_dead(struct picker *self)
{
    uint32_t most = 0;
    for (uint32_t r = 0; r < self->runs.n; r++) {
        const struct rf_file_run *run = &self->runs.list[r];
        uint32_t                  share = rf_garbage_of_run(self->part, self->place, run);
        if (share > most && is_free(self, run)) {
            most = share;
            (void)take_back(self->pick);
            add_run(self, run);
            self->pick->output.level = run->files[0]->level;
            self->pick->reclaims = true;
        }
    }
    return (fits(self) || take_back(self->pick)) && admit(self->pick, self->limits->new_bytes);
}

/* Would a merge of all files drop two thirds of their rows? Each tombstone takes one other row with it. */
static bool is_mostly_dead(const struct rf_part *part)
{
    uint64_t rows = 0, tombstones = 0;
    if (!part->table->traits->drops_dead || part->work.idle_merges != 0) {
        return false;
    }
    for (uint32_t i = 0; i < part->n_files; i++) {
        rows += rf_sst_info(part->files[i]->sst)->rows;
        tombstones += rf_sst_info(part->files[i]->sst)->tombstones;
    }
    return tombstones * 3 >= rows;
}

/* The node's own tables have no strategy. A large run is left out until the smaller ones have half of its size. */
static bool pick_own(struct picker *self)
{
    uint64_t max_bytes = self->limits->small_bytes, before = 0;
    bool     is_dead = is_mostly_dead(self->part);
    while (!is_dead && max_bytes > before) {
        uint64_t bytes = 0;
        for (uint32_t r = 0; r < self->runs.n; r++) {
            bytes += self->runs.list[r].bytes <= max_bytes ? self->runs.list[r].bytes : 0;
        }
        before = max_bytes;
        max_bytes = 2 * bytes > max_bytes ? 2 * bytes : max_bytes;
    }
    uint32_t n = add_runs(self, 0, is_dead ? UINT64_MAX : max_bytes);
    bool     is_due = n >= OWN_RUNS_MAX || (is_dead && (n >= 2 || is_worth_rewriting(self)));
    return ((is_due && fits(self)) || take_back(self->pick)) &&
           admit(self->pick, self->limits->new_bytes);
}

/* ---- Strategies --------------------------------------------------------------------------- */

static struct rf_run describe(const struct picker *self, const struct rf_file_run *run)
{
    uint64_t      now_ms = self->place->confirmed_ms;
    struct rf_run sum = {.id = run->files[0]->number,
                         .size_bytes = run->bytes,
                         .first_token = rf_sst_info(run->files[0]->sst)->first_token,
                         .last_token = rf_sst_info(run->files[run->n - 1]->sst)->last_token,
                         .min_stamp = UINT64_MAX,
                         .max_stamp = max_hlc_of(run),
                         .level = run->files[0]->level,
                         .busy = is_free(self, run) ? 0 : 1};
    for (uint32_t i = 0; i < run->n; i++) {
        const struct rf_sst_info *info = rf_sst_info(run->files[i]->sst);
        uint64_t expiry_ms = rf_purge_immortal_rows(info) != 0 ? UINT64_MAX : info->max_expiry_ms;
        rf_assert(info->rows >= info->tombstones + info->expiring);
        sum.rows += info->rows;
        sum.min_stamp = info->min_hlc < sum.min_stamp ? info->min_hlc : sum.min_stamp;
        sum.max_expiry_ms = expiry_ms > sum.max_expiry_ms ? expiry_ms : sum.max_expiry_ms;
        sum.expired_rows += rf_purge_expired_rows(info, now_ms);
        sum.purgeable_rows += rf_needless_rows(self->part, info, now_ms);
    }
    return sum;
}

/* Asks the strategy about the newest runs of the part. The default one is asked when that fails, or plans nothing
 * although there are RF_RUNS_MAX runs: reads look into all of them. False: there is no
 * plan. @param ret_by_plugin the plan is that of the table's plugin */
static bool ask_strategy(const struct picker *self, struct rf_compaction_out *ret_plan,
                         bool *ret_by_plugin)
{
    const struct rf_table_policy *policy = &self->part->table->policy;
    uint32_t                      n = self->runs.n < RF_RUNS_MAX ? self->runs.n : RF_RUNS_MAX;
    bool           has_strategy = policy->compaction != NULL || policy->compaction_default != NULL;
    struct rf_run *runs = has_strategy && n != 0 ? RF_NEW_ARRAY(struct rf_run, n) : NULL;
    if (runs == NULL) {
        return false;
    }
    for (uint32_t i = 0; i < n; i++) {
        runs[i] = describe(self, &self->runs.list[i]);
    }
    struct rf_compaction_in in = {.runs = runs,
                                  .n_runs = n,
                                  .now_ms = self->place->wall_ms,
                                  .free_bytes = self->limits->free_bytes};
    bool                    planned =
        policy->compaction != NULL && rf_compaction_pick(policy->compaction, &in, ret_plan);
    bool enough = planned && (ret_plan->n_inputs != 0 || n < RF_RUNS_MAX);
    if (!enough && policy->compaction_default != NULL) {
        planned = rf_compaction_pick(policy->compaction_default, &in, ret_plan) || planned;
    }
    rf_mem_free(runs);
    *ret_by_plugin = enough;
    return planned;
}

/* @param plan NULL: there is none */
static uint32_t score_of(const struct picker *self, const struct rf_compaction_out *plan)
{
    uint32_t score = plan != NULL ? plan->pressure : self->runs.n * 1000 / UNMERGED_MAX;
    uint32_t of_garbage = rf_garbage_score(self->part, self->place);
    return score > of_garbage ? score : of_garbage;
}

/* Each file costs memory and a name, so a strategy must not split without end. */
static uint64_t bound_split(const struct picker *self, uint64_t max_bytes)
{
    uint32_t n_files = self->part->n_files;
    uint64_t least = self->pick->bytes / (n_files < RF_RUNS_MAX ? RF_RUNS_MAX - n_files : 1) + 1;
    least = least < SMALL_FILE ? least : SMALL_FILE;
    return max_bytes == 0 || max_bytes > least ? max_bytes : least;
}

/* If the plan must wait for a large compaction, the strategy is asked again with the largest of its runs shown as busy. So small
 * compactions go on meanwhile. */
static bool pick_by_strategy(struct picker *self)
{
    struct rf_pick          *pick = self->pick;
    struct rf_compaction_out plan;
    bool                     by_plugin = false;
    bool                     has_plan = ask_strategy(self, &plan, &by_plugin);
    pick->score = score_of(self, has_plan ? &plan : NULL);
    while (has_plan && plan.n_inputs != 0) {
        struct rf_file_run *largest = &self->runs.list[plan.inputs[0]];
        for (uint32_t i = 0; i < plan.n_inputs; i++) {
            struct rf_file_run *run = &self->runs.list[plan.inputs[i]];
            largest = run->bytes > largest->bytes ? run : largest;
            add_run(self, run);
        }
        pick->output = (struct rf_resume){.level = plan.output_level,
                                          .max_bytes = bound_split(self, plan.output_max_bytes)};
        pick->planned = by_plugin;
        if (admit(pick, self->limits->new_bytes)) {
            return true;
        }
        largest->is_reserved = true;
        has_plan = ask_strategy(self, &plan, &by_plugin);
    }
    return false;
}

uint32_t rf_pick_score(const struct rf_part *part, const struct rf_place *place,
                       uint64_t free_bytes)
{
    struct rf_pick        pick = {0};
    struct rf_pick_limits limits = {.free_bytes = free_bytes};
    struct picker         self = {.part = part, .place = place, .limits = &limits, .pick = &pick};
    struct rf_compaction_out plan;
    bool                     by_plugin = false;
    uint32_t                 score = part->work.score;
    if (rf_runs_init(&self.runs, part)) {
        (void)reserve_unfinished(&self);
        score = score_of(&self, ask_strategy(&self, &plan, &by_plugin) ? &plan : NULL);
    }
    rf_runs_fini(&self.runs);
    return score;
}

/* ---- All together ------------------------------------------------------------------------- */

static void choose(struct picker *self)
{
    const struct rf_part        *part = self->part;
    const struct rf_pick_limits *limits = self->limits;
    struct rf_pick              *pick = self->pick;
    const struct rf_resume      *unfinished = reserve_unfinished(self);
    uint64_t                     hlc = 0;
    if (pick_moved(self) || pick_dropped(self) || pick_bad(self)) {
        return;
    }
    if (part->work.major ||
        (!limits->only_major && rf_garbage_wants_merge(part, self->place, &hlc))) {
        /* These need all runs, so they wait for the part's other compactions. If nothing else holds them up, no more begin. */
        if (pick->unfinished_bytes != 0 || is_merging(part)) {
            pick->postponed = true;
            if (pick->unfinished_bytes == 0 && !limits->large_runs &&
                (part->work.major || limits->new_bytes == UINT64_MAX)) {
                return;
            }
        } else if (part->work.major ? pick_major(self) || !pick->postponed
                                    : pick_hidden(self, hlc)) {
            return;
        }
    }
    if (!limits->only_major &&
        ((part->table->traits->own ? pick_own(self) : pick_by_strategy(self)) || pick_dead(self) ||
         pick_former(self))) {
        return;
    }
    (void)pick_next_piece(self, unfinished);
}

bool rf_pick(const struct rf_part *part, const struct rf_place *place,
             const struct rf_pick_limits *limits, struct rf_pick *ret_pick)
{
    struct picker self = {.part = part, .place = place, .limits = limits, .pick = ret_pick};
    *ret_pick = (struct rf_pick){.inputs = RF_NEW_ARRAY(struct rf_data_file *, part->n_files + 1),
                                 .score = part->work.score};
    bool has_memory = rf_runs_init(&self.runs, part) && ret_pick->inputs != NULL;
    if (has_memory) {
        ret_pick->n_runs = self.runs.n;
        choose(&self);
    }
    rf_runs_fini(&self.runs);
    return has_memory;
}
