/* What to merge: the table's strategy decides, its plan is checked before anything acts on it. */
#include "base/mem.h"
#include "plugins/call/compaction.h"
#include "storage/job/job.h"
#include "storage/part/former.h"
#include "storage/part/purge.h"
#include "storage/part/volatile.h"

#define UNMERGED_MAX 256u /* a table without a strategy slows writers down from so many files on */
#define UNREAD_MS                                                                                  \
    600000u /* a file is not merged for so long after the disk did not give a block of it */
#define FORMER_MIN                                                                                 \
    50u /* thousandths of a file that the node must have given up, so that it is written anew */
#define OWN_FILES_MAX                                                                              \
    4u /* files of one of the node's own tables are merged when there are so many */

bool rf_pick_may_merge(const struct rf_data_file *file, const struct rf_place *place)
{
    bool unread = file->unread_ms != 0 && place->mono_ms - file->unread_ms < UNREAD_MS;
    rf_assert(place->mono_ms >= file->unread_ms);
    return !file->busy && !file->damaged && !unread && file->moved != RF_MOVED_UNDER_WAY;
}

static uint64_t room_for(const struct rf_part *part, const struct rf_data_file *file)
{
    return rf_merge_room(rf_sst_info(file->sst), part->table->policy.codec);
}

/* Does a loss overlap the file's tokens? Then the file's dead rows must stay. The rule is that of the merge itself: a strategy would pick
 * a file without end if its rows counted as purgeable and stayed. */
static bool has_losses(const struct rf_part *part, const struct rf_sst_info *info)
{
    return rf_losses_keep_dead(&part->losses, info->first_token, info->last_token);
}

/* May a memtable, another file or the instance have a row that one of this file hides? @param below the newest version of these rows
 * @param immortal only files with values that never expire count. */
static bool hides_older(const struct rf_part *part, const struct rf_sst_info *info, uint64_t below,
                        bool immortal)
{
    if (rf_part_memory_min_hlc(part, true) <= below) {
        return true;
    }
    for (uint32_t i = 0; i < part->n_files; i++) {
        const struct rf_sst_info *other = rf_sst_info(part->files[i]->sst);
        if (other == info && part->instance != NULL && part->files[i]->moved != RF_MOVED_NEVER) {
            return true;
        }
        if (other != info && (!immortal || rf_purge_immortal_rows(other) != 0) &&
            other->min_hlc <= below && other->first_token <= info->last_token &&
            other->last_token >= info->first_token) {
            return true;
        }
    }
    return false;
}

/* Returns the version up to which all owners have the file's dead rows, so that they may go; 0: none. With siblings it
 * is always 0: another file may hold an old value beside a newer one, so merges decide row by row.
 * A file may have rows with siblings although `siblings` is false, if the table kept siblings earlier.
 * So this function always uses the longer wait that such rows need (RF_SETTLING_HINTS). */
static uint64_t floor_of(const struct rf_part *part, const struct rf_sst_info *info)
{
    struct rf_span span = {info->first_token, info->last_token};
    uint64_t       floor = rf_purge_floor(&part->table->policy,
                                          rf_marks_settled(part->marks, RF_SETTLING_HINTS, span));
    uint64_t       below = floor < info->max_hlc ? floor : info->max_hlc;
    bool           siblings = rf_policy_may_have_siblings(&part->table->policy);
    return floor != 0 && !siblings && !hides_older(part, info, below, false) ? floor : 0;
}

/* Is no row of the file needed any more (D2)? */
static bool is_needless(const struct rf_part *part, const struct rf_sst_info *info,
                        uint64_t wall_ms)
{
    if (part->table->policy.dropped || has_losses(part, info)) {
        return part->table->policy.dropped;
    }
    return (rf_purge_file(&part->table->policy, info, wall_ms) &&
            !hides_older(part, info, info->max_hlc, true)) ||
           rf_purge_settled_file(info, floor_of(part, info), wall_ms);
}

/* Estimates how many tombstones and markers of the file may go. */
static uint64_t purgeable_rows(const struct rf_part *part, const struct rf_sst_info *info,
                               uint64_t wall_ms)
{
    if (info->tombstones == 0 || has_losses(part, info)) {
        return 0;
    }
    uint64_t settled = rf_purge_settled_rows(info, floor_of(part, info));
    uint64_t expired = hides_older(part, info, info->max_hlc, true)
                           ? 0
                           : rf_purge_purgeable_rows(&part->table->policy, info, wall_ms);
    return settled > expired ? settled : expired;
}

/* Picks the files in which no row is needed any more. */
static bool pick_dropped(const struct rf_part *part, const struct rf_place *place,
                         struct rf_pick *pick)
{
    *pick = (struct rf_pick){.drop = true};
    for (uint32_t i = 0; i < part->n_files && pick->n < RF_FILES_MAX; i++) {
        const struct rf_sst_info *info = rf_sst_info(part->files[i]->sst);
        if (rf_pick_may_merge(part->files[i], place) &&
            (rf_former_whole(part, part->files[i]) ||
             is_needless(part, info, place->confirmed_ms))) {
            pick->inputs[pick->n++] = i;
        }
    }
    return pick->n != 0;
}

bool rf_pick_moved(const struct rf_part *part, const struct rf_place *place,
                   struct rf_pick *ret_pick)
{
    *ret_pick = (struct rf_pick){0};
    for (uint32_t i = 0; part->instance != NULL && i < part->n_files && ret_pick->n < RF_FILES_MAX;
         i++) {
        const struct rf_data_file *file = part->files[i];
        if (rf_moved_is_done(file->moved) && rf_pick_may_merge(file, place) &&
            (ret_pick->n == 0 || ret_pick->moved == file->moved) &&
            !rf_volatile_keeps_file(part, place, file)) {
            ret_pick->inputs[ret_pick->n++] = i;
            ret_pick->moved = file->moved;
        }
    }
    return ret_pick->n != 0;
}

/* Picks the file with the largest share of former rows, to rewrite it alone. The strategy might not merge that file for a
 * long time. */
static bool pick_former(const struct rf_part *part, const struct rf_place *place,
                        uint64_t free_bytes, struct rf_pick *pick)
{
    uint32_t most = FORMER_MIN - 1;
    uint32_t score = pick->score;
    for (uint32_t i = 0; i < part->n_files && rf_former_known(part); i++) {
        uint32_t share = rf_former_share(part, part->files[i]);
        if (share > most && rf_pick_may_merge(part->files[i], place) &&
            room_for(part, part->files[i]) <= free_bytes) {
            most = share;
            *pick = (struct rf_pick){
                .inputs = {i}, .n = 1, .score = score, .output_level = part->files[i]->level};
        }
    }
    return most >= FORMER_MIN;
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

/* Picks all files that can be merged among the part's newest RF_FILES_MAX. False: merging them would gain nothing. */
static bool pick_all(const struct rf_part *part, const struct rf_place *place, struct rf_pick *pick)
{
    *pick = (struct rf_pick){0};
    for (uint32_t i = 0; i < part->n_files && i < RF_FILES_MAX; i++) {
        if (rf_pick_may_merge(part->files[i], place)) {
            uint32_t level = part->files[i]->level;
            pick->inputs[pick->n++] = i;
            pick->output_level = level > pick->output_level ? level : pick->output_level;
        }
    }
    rf_assert(pick->n <= part->n_files);
    const struct rf_sst_info *first =
        pick->n == 0 ? NULL : rf_sst_info(part->files[pick->inputs[0]]->sst);
    return pick->n >= 2 ||
           (first != NULL && (first->expiring + first->tombstones != 0 || first->old_format != 0 ||
                              first->codec != part->table->policy.codec ||
                              rf_former_possible(part, part->files[pick->inputs[0]])));
}

static bool fits(const struct rf_part *part, const struct rf_pick *pick, uint64_t free_bytes)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < pick->n; i++) {
        rf_assert(pick->inputs[i] < part->n_files);
        bytes += room_for(part, part->files[pick->inputs[i]]);
    }
    return bytes <= free_bytes;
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

/* Picks a bad or unsound file, to rewrite it alone. */
static bool pick_bad(const struct rf_part *part, const struct rf_place *place, uint64_t free_bytes,
                     struct rf_pick *pick)
{
    for (uint32_t i = 0; i < part->n_files; i++) {
        const struct rf_data_file *file = part->files[i];
        if ((file->unsound || is_bad(part, rf_sst_info(file->sst))) &&
            rf_pick_may_merge(file, place) && room_for(part, file) <= free_bytes) {
            *pick =
                (struct rf_pick){.inputs = {i}, .n = 1, .bad = true, .output_level = file->level};
            return true;
        }
    }
    return false;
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

/* ---- Strategies --------------------------------------------------------------------------- */

static struct rf_run run_of(const struct rf_part *part, const struct rf_data_file *file,
                            const struct rf_place *place)
{
    const struct rf_sst_info *info = rf_sst_info(file->sst);
    rf_assert(info->rows >= info->tombstones + info->expiring);
    return (struct rf_run){
        .id = file->number,
        .size_bytes = info->file_size,
        .rows = info->rows,
        .first_token = info->first_token,
        .last_token = info->last_token,
        .min_stamp = info->min_hlc,
        .max_stamp = info->max_hlc,
        .max_expiry_ms = rf_purge_immortal_rows(info) != 0 ? UINT64_MAX : info->max_expiry_ms,
        .level = file->level,
        .busy = rf_pick_may_merge(file, place) ? 0 : 1,
        .expired_rows = rf_purge_expired_rows(info, place->confirmed_ms),
        .purgeable_rows = purgeable_rows(part, info, place->confirmed_ms),
    };
}

/* Asks the strategy about the newest files of the part. The default one is asked when that fails, or plans nothing
 * although there are RF_FILES_MAX files: reads look into all of them. False: there is no
 * plan. @param ret_by_plugin the plan is that of the table's plugin */
static bool ask_strategy(const struct rf_part *part, const struct rf_place *place,
                         uint64_t free_bytes, struct rf_compaction_out *ret_plan,
                         bool *ret_by_plugin)
{
    uint32_t       n = part->n_files < RF_FILES_MAX ? part->n_files : RF_FILES_MAX;
    uint64_t       tombstones[RF_FILES_MAX];
    struct rf_run *runs = RF_NEW_ARRAY(struct rf_run, n);
    if (runs == NULL) {
        return false;
    }
    for (uint32_t i = 0; i < n; i++) {
        runs[i] = run_of(part, part->files[i], place);
        tombstones[i] = rf_sst_info(part->files[i]->sst)->tombstones;
    }
    struct rf_compaction_call call = {
        .in = {.runs = runs, .n_runs = n, .now_ms = place->wall_ms, .free_bytes = free_bytes},
        .tombstones = tombstones};
    const struct rf_table_policy *policy = &part->table->policy;
    bool                          planned =
        policy->compaction != NULL && rf_compaction_pick(policy->compaction, &call, ret_plan);
    bool enough = planned && (ret_plan->n_inputs != 0 || n < RF_FILES_MAX);
    if (!enough && policy->compaction_default != NULL) {
        planned = rf_compaction_pick(policy->compaction_default, &call, ret_plan) || planned;
    }
    rf_mem_free(runs);
    *ret_by_plugin = enough;
    return planned;
}

static bool has_strategy(const struct rf_part *part)
{
    const struct rf_table_policy *policy = &part->table->policy;
    return (policy->compaction != NULL || policy->compaction_default != NULL) && part->n_files != 0;
}

uint32_t rf_pick_score(const struct rf_part *part, const struct rf_place *place,
                       uint64_t free_bytes)
{
    struct rf_compaction_out plan;
    bool                     by_plugin = false;
    if (has_strategy(part) && ask_strategy(part, place, free_bytes, &plan, &by_plugin)) {
        return plan.pressure;
    }
    return part->n_files * 1000 / UNMERGED_MAX;
}

static bool pick_by_strategy(const struct rf_part *part, const struct rf_place *place,
                             uint64_t free_bytes, struct rf_pick *pick)
{
    struct rf_compaction_out plan;
    bool                     by_plugin = false;
    if (!has_strategy(part) || !ask_strategy(part, place, free_bytes, &plan, &by_plugin)) {
        pick->score = part->n_files * 1000 / UNMERGED_MAX;
        return false;
    }
    *pick = (struct rf_pick){.n = plan.n_inputs,
                             .score = plan.pressure,
                             .output_level = plan.output_level,
                             .output_max_bytes = plan.output_max_bytes,
                             .planned = by_plugin};
    memcpy(pick->inputs, plan.inputs, sizeof(*plan.inputs) * plan.n_inputs);
    return pick->n != 0;
}

bool rf_pick(const struct rf_part *part, const struct rf_place *place, uint64_t free_bytes,
             struct rf_pick *ret_pick)
{
    /* Files that can be deleted unread come first, and then a bad file. A major merge, and one of the node's own tables, take all
     * files. Otherwise the strategy decides; when it plans nothing, a file with former rows is rewritten. */
    bool own = part->table->traits->own;
    rf_assert(!part->partition->busy &&
              (part->work.hold == RF_HOLD_NONE || part->work.hold == RF_HOLD_COPY));
    bool found = rf_pick_moved(part, place, ret_pick) || pick_dropped(part, place, ret_pick) ||
                 pick_bad(part, place, free_bytes, ret_pick);
    if (!found && !part->work.major && !own) {
        return pick_by_strategy(part, place, free_bytes, ret_pick) ||
               pick_former(part, place, free_bytes, ret_pick);
    }
    if (!found && pick_all(part, place, ret_pick)) {
        bool due = ret_pick->n >= OWN_FILES_MAX || is_mostly_dead(part);
        found = part->work.major || (due && fits(part, ret_pick, free_bytes));
    }
    ret_pick->score = part->work.score;
    return found;
}
