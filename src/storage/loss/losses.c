#include "storage/loss/losses.h"

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"

#define BLOCKS_MAX 256u /* damaged blocks of one file; with more the whole file counts as damaged */

/* In `size` of a loss's edit, beside the number of blocks (from bit 32) and the first one. Without it, that is the file's size or 0. */
#define NAMES_BLOCKS (UINT64_C(1) << 63)

void rf_losses_fini(struct rf_losses *losses)
{
    rf_mem_free(losses->damages);
    rf_mem_free(losses->unread);
    losses->damages = NULL;
    losses->unread = NULL;
    losses->n_damages = losses->n_unread = 0;
}

void rf_losses_check(const struct rf_losses *losses)
{
    rf_assert(losses->n_damages <= losses->cap_damages);
    rf_assert(losses->n_unread == 0 || losses->unread != NULL);
    for (uint32_t i = 0; i < losses->n_damages; i++) {
        const struct rf_damage *one = &losses->damages[i];
        rf_assert(one->id != 0 && one->id <= *losses->last_id);
        rf_assert(one->first_token <= one->last_token);
        rf_assert(!one->closed || one->recorded); /* no job is to record it */
        for (uint32_t j = 0; j < i; j++) {
            rf_assert(losses->damages[j].id != one->id);
        }
    }
    for (uint32_t i = 0; i < losses->n_unread; i++) {
        rf_assert(losses->unread[i].block.first_token <= losses->unread[i].block.last_token);
    }
}

bool rf_losses_add(struct rf_losses *losses, const struct rf_damage *damage)
{
    rf_assert(damage->first_token <= damage->last_token);
    losses->log->known++;
    if (losses->n_damages == losses->cap_damages) {
        uint32_t          cap = losses->cap_damages == 0 ? 4 : losses->cap_damages * 2;
        struct rf_damage *grown = rf_mem_realloc(losses->damages, sizeof(*grown) * cap);
        if (grown == NULL) {
            losses->all = true;
            losses->log->noted++;
            return false;
        }
        losses->damages = grown;
        losses->cap_damages = cap;
    }
    losses->damages[losses->n_damages++] = *damage;
    losses->log->noted += !damage->recorded;
    losses->log->closed += damage->closed;
    return true;
}

bool rf_losses_add_all(struct rf_losses *losses)
{
    struct rf_damage damage = {
        .id = *losses->last_id + 1, .last_token = UINT64_MAX, .max_hlc = UINT64_MAX};
    if (losses->traits->replicated) {
        if (!rf_losses_add(losses, &damage)) {
            return false;
        }
        *losses->last_id = damage.id;
    }
    losses->all = false;
    return true;
}

const struct rf_damage *rf_losses_restored(const struct rf_losses *losses)
{
    for (uint32_t i = 0; i < losses->n_damages; i++) {
        if (losses->damages[i].max_hlc == RF_LOSS_RESTORED && !losses->damages[i].whole) {
            return &losses->damages[i];
        }
    }
    return NULL;
}

void rf_losses_add_restored(struct rf_losses *losses)
{
    if (!losses->traits->own && rf_losses_restored(losses) == NULL) {
        struct rf_damage damage = {
            .id = ++*losses->last_id, .last_token = UINT64_MAX, .max_hlc = RF_LOSS_RESTORED};
        (void)rf_losses_add(losses, &damage); /* without memory all keys are hidden */
    }
}

struct rf_sst_blocks rf_damage_blocks(const struct rf_damage *damage)
{
    return (struct rf_sst_blocks){damage->first_token, damage->last_token, damage->first_block,
                                  damage->n_blocks};
}

static bool covers(const struct rf_damage *one, uint64_t file, struct rf_sst_blocks blocks)
{
    return one->file == file && rf_sst_blocks_contain(rf_damage_blocks(one), blocks);
}

bool rf_damage_covers(const struct rf_damage *damage, const struct rf_sst *sst,
                      const struct rf_sst_extent *block)
{
    return covers(damage, rf_sst_info(sst)->file, rf_sst_blocks_of(sst, block));
}

bool rf_damages_record(const struct rf_damage *damages, uint32_t n, const struct rf_sst *sst,
                       const struct rf_sst_extent *block)
{
    bool known = false;
    for (uint32_t i = 0; i < n && !known; i++) {
        known = damages[i].recorded && rf_damage_covers(&damages[i], sst, block);
    }
    return known;
}

static bool overlaps(const struct rf_damage *damage, uint64_t first_token, uint64_t last_token)
{
    rf_assert(first_token <= last_token);
    return damage->first_token <= last_token && damage->last_token >= first_token;
}

bool rf_damage_keeps_dead(const struct rf_damage *damage, uint64_t first_token, uint64_t last_token)
{
    return (!damage->whole || !damage->recorded) && overlaps(damage, first_token, last_token);
}

bool rf_losses_has_block(const struct rf_losses *losses, const struct rf_sst *sst,
                         const struct rf_sst_extent *block)
{
    bool has = false;
    for (uint32_t i = 0; i < losses->n_damages && !has; i++) {
        has = rf_damage_covers(&losses->damages[i], sst, block);
    }
    return has;
}

/* Is the interval of this file noted? @param over losses count whose rows other nodes have given  @param ret_n damages of
 * the file. */
static bool is_noted(const struct rf_losses *losses, const struct rf_damage *damage, bool over,
                     uint32_t *ret_n)
{
    bool noted = false;
    *ret_n = 0;
    for (uint32_t i = 0; i < losses->n_damages; i++) {
        const struct rf_damage *one = &losses->damages[i];
        *ret_n += one->file == damage->file;
        noted =
            noted || ((over || !one->whole) && covers(one, damage->file, rf_damage_blocks(damage)));
    }
    return noted;
}

bool rf_losses_note_block(struct rf_losses *losses, const struct rf_sst *sst,
                          const struct rf_sst_extent *block)
{
    const struct rf_sst_info  *info = rf_sst_info(sst);
    const struct rf_sst_blocks blocks = rf_sst_blocks_of(sst, block);
    struct rf_damage           damage = {.file = info->file,
                                         .first_token = block->first_token,
                                         .last_token = block->last_token,
                                         .first_block = blocks.first,
                                         .n_blocks = blocks.n,
                                         .max_hlc = info->max_hlc};
    uint32_t                   n = 0;
    if (is_noted(losses, &damage, true, &n)) {
        return false;
    }
    if (n >= BLOCKS_MAX) {
        damage.first_token = info->first_token;
        damage.last_token = info->last_token;
        damage.first_block = damage.n_blocks = 0;
    }
    damage.id = ++(*losses->last_id);
    (void)rf_losses_add(losses, &damage);
    losses->log->blocks++;
    rf_log(
        RF_LOG_ERROR, "block_damaged",
        "file=%016llx partition=%u table=%016llx block=%llu first_token=%016llx last_token=%016llx "
        "text=\"a block of an SSTable failed its checksum, or was unreadable for too long, and is "
        "never served; this replica is unavailable for the keys in this token range until it has "
        "streamed them from the other replicas\"",
        (unsigned long long)info->file, losses->partition, (unsigned long long)losses->table,
        (unsigned long long)block->number, (unsigned long long)damage.first_token,
        (unsigned long long)damage.last_token);
    return true;
}

struct rf_result rf_losses_note_file(struct rf_losses *losses, struct rf_manifest *manifest,
                                     const struct rf_edit *edit, bool lasting)
{
    rf_assert(edit->kind == RF_EDIT_ADD && edit->table == losses->table);
    struct rf_damage damage = {.id = *losses->last_id + 1,
                               .file = edit->file,
                               .first_token = edit->first_token,
                               .last_token = edit->last_token,
                               .max_hlc = edit->max_hlc,
                               .recorded = true,
                               .closed = !lasting};
    uint32_t         n = 0;
    /* A file that had a damaged block before is lost anew, and goes when its rows have been copied: merges cannot remove it. */
    if (is_noted(losses, &damage, false, &n)) {
        return rf_result(RF_OK);
    }
    if (lasting) {
        struct rf_edit record = *edit;
        record.kind = RF_EDIT_LOSS;
        record.loss = damage.id;
        RF_TRY(rf_manifest_commit(losses->log->place->home->config.fs, manifest, &record, 1));
    }
    *losses->last_id = damage.id;
    return rf_result(rf_losses_add(losses, &damage) ? RF_OK : RF_NO_MEMORY);
}

struct rf_edit rf_edit_of_damage(const struct rf_damage *damage, uint64_t table)
{
    uint64_t blocks = NAMES_BLOCKS | (uint64_t)damage->n_blocks << 32 | damage->first_block;
    return (struct rf_edit){.kind = damage->whole ? RF_EDIT_WHOLE : RF_EDIT_LOSS,
                            .level = damage->of_volatile ? RF_LOSS_OF_VOLATILE : 0,
                            .file = damage->file,
                            .table = table,
                            .size = damage->n_blocks == 0 ? 0 : blocks,
                            .first_token = damage->first_token,
                            .last_token = damage->last_token,
                            .max_hlc = damage->max_hlc,
                            .loss = damage->id};
}

struct rf_damage rf_damage_of_edit(const struct rf_edit *edit)
{
    uint64_t blocks = (edit->size & NAMES_BLOCKS) != 0 ? edit->size - NAMES_BLOCKS : 0;
    /* The loss of a whole file has that file's level. */
    bool of_volatile = edit->file == 0 && edit->level == RF_LOSS_OF_VOLATILE;
    return (struct rf_damage){.id = edit->loss,
                              .file = edit->file,
                              .first_token = edit->first_token,
                              .last_token = edit->last_token,
                              .first_block = (uint32_t)blocks,
                              .n_blocks = (uint32_t)(blocks >> 32),
                              .max_hlc = edit->max_hlc,
                              .recorded = true,
                              .whole = edit->kind == RF_EDIT_WHOLE,
                              .of_volatile = of_volatile};
}

void rf_losses_recorded(struct rf_losses *losses, const struct rf_damage *damage)
{
    for (uint32_t i = 0; i < losses->n_damages; i++) {
        struct rf_damage *one = &losses->damages[i];
        one->recorded = one->recorded || (one->id == damage->id && one->whole == damage->whole);
    }
}

void rf_losses_end(struct rf_losses *losses, uint64_t id)
{
    for (uint32_t i = 0; i < losses->n_damages; i++) {
        struct rf_damage *one = &losses->damages[i];
        if (one->id == id && !one->whole && !one->closed) {
            one->whole = true;
            one->recorded = false;
            losses->log->noted++;
            losses->log->ended++;
            losses->log->over++;
        }
    }
}

void rf_losses_age(struct rf_losses *losses, uint64_t newest, uint64_t forgotten)
{
    rf_assert(losses->traits->forgets && newest >= forgotten);
    for (uint32_t i = 0; i < losses->n_damages; i++) {
        struct rf_damage *one = &losses->damages[i];
        if (one->max_hlc == UINT64_MAX) {
            one->max_hlc = newest;
            one->recorded = false;
            losses->log->noted++;
        } else if (one->max_hlc < forgotten) {
            rf_losses_end(losses, one->id);
        }
    }
}

void rf_losses_forget_file(struct rf_losses *losses, uint64_t file)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < losses->n_damages; i++) {
        const struct rf_damage *one = &losses->damages[i];
        bool                    gone = one->file == file && one->whole && one->recorded;
        losses->damages[n] = *one;
        n += !gone;
    }
    losses->n_damages = n;
}

static uint32_t index_of(const struct rf_losses *losses, uint64_t id)
{
    uint32_t at = 0;
    while (at < losses->n_damages && losses->damages[at].id != id) {
        at++;
    }
    rf_assert(at < losses->n_damages);
    return at;
}

void rf_losses_close(struct rf_losses *losses, uint64_t id)
{
    struct rf_damage *damage = &losses->damages[index_of(losses, id)];
    rf_assert(damage->closed);
    damage->closed = false;
    damage->recorded = false;
    losses->log->noted++;
}

void rf_losses_remove(struct rf_losses *losses, uint64_t id)
{
    uint32_t at = index_of(losses, id);
    losses->log->over++;
    losses->damages[at] = losses->damages[--losses->n_damages];
}

bool rf_losses_unrecorded(const struct rf_losses *losses, uint64_t file)
{
    bool found = false;
    for (uint32_t i = 0; i < losses->n_damages; i++) {
        const struct rf_damage *one = &losses->damages[i];
        found = found || (!one->recorded && (file == 0 || one->file == file));
    }
    return found;
}

static bool hides(const struct rf_damage *damage, uint64_t token, uint64_t hlc)
{
    return !damage->whole && overlaps(damage, token, token) && damage->max_hlc >= hlc;
}

bool rf_losses_hide(const struct rf_losses *losses, uint64_t token, uint64_t hlc)
{
    bool found = losses->all;
    for (uint32_t i = 0; i < losses->n_damages; i++) {
        found = found || hides(&losses->damages[i], token, hlc);
    }
    return found;
}

bool rf_losses_in_file(const struct rf_losses *losses, uint64_t token, uint64_t hlc)
{
    bool found = false;
    for (uint32_t i = 0; i < losses->n_damages; i++) {
        const struct rf_damage *one = &losses->damages[i];
        found = found || (one->file != 0 && !one->closed && hides(one, token, hlc));
    }
    return found;
}

uint64_t rf_losses_lost_hlc(const struct rf_losses *losses, uint64_t token, uint64_t hlc)
{
    uint64_t highest = 0;
    for (uint32_t i = 0; i < losses->n_damages; i++) {
        const struct rf_damage *one = &losses->damages[i];
        if (hides(one, token, hlc) && one->max_hlc != UINT64_MAX && one->max_hlc > highest) {
            highest = one->max_hlc;
        }
    }
    return highest;
}

bool rf_losses_are_volatile(const struct rf_losses *losses)
{
    bool are = !losses->all;
    for (uint32_t i = 0; i < losses->n_damages; i++) {
        are = are && (losses->damages[i].whole || losses->damages[i].of_volatile);
    }
    return are;
}

bool rf_losses_in_range(const struct rf_losses *losses, uint64_t first_token, uint64_t last_token)
{
    bool found = losses->all;
    rf_assert(first_token <= last_token);
    for (uint32_t i = 0; i < losses->n_damages; i++) {
        const struct rf_damage *one = &losses->damages[i];
        found = found || (!one->whole && overlaps(one, first_token, last_token));
    }
    return found;
}

bool rf_losses_keep_dead(const struct rf_losses *losses, uint64_t first_token, uint64_t last_token)
{
    bool found = losses->all;
    for (uint32_t i = 0; i < losses->n_damages; i++) {
        found = found || rf_damage_keeps_dead(&losses->damages[i], first_token, last_token);
    }
    return found;
}

bool rf_losses_has_all(const struct rf_losses *losses)
{
    bool found = losses->all;
    for (uint32_t i = 0; i < losses->n_damages; i++) {
        const struct rf_damage *one = &losses->damages[i];
        found = found || (!one->whole && one->file == 0 && one->last_token == UINT64_MAX &&
                          one->max_hlc != RF_LOSS_RESTORED &&
                          (one->max_hlc == UINT64_MAX || losses->traits->forgets));
    }
    return found;
}

uint32_t rf_losses_n_open(const struct rf_losses *losses)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < losses->n_damages; i++) {
        n += !losses->damages[i].whole;
    }
    return n;
}
