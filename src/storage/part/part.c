/* Memtables and files of one table in one partition. */
#include "storage/part/part.h"

#include "base/assert.h"
#include "base/mem.h"
#include "storage/part/memtable_index.h"
#include "storage/part/volatile.h"

/* ---- Memtables ---------------------------------------------------------------------------- */

static struct rf_result make_active(struct rf_part *part)
{
    part->active = part->active == NULL ? rf_memtable_new() : part->active;
    return rf_result(part->active == NULL ? RF_NO_MEMORY : RF_OK);
}

/* Notes the row's version for comparisons of replicas. Call it before the row is put: a put overwrites the memtable's
 * row of the key, which this reads for a row with siblings. */
static void note_recent(struct rf_part *part, uint64_t token, const struct rf_row *row,
                        uint64_t seq)
{
    struct rf_row before = {0};
    uint64_t      before_seq = 0;
    if ((row->flags & RF_ROW_SET) != 0) {
        (void)rf_memtable_get(part->active, token, row->key, &before, &before_seq);
    }
    rf_recent_add(&part->recent, token, rf_item_hash(&part->table->policy.groups, token, row->key),
                  row, &before, seq);
}

/* The part's memtable has grown since it took `before` bytes. */
static void count_growth(struct rf_tables *tables, struct rf_part *part, size_t before)
{
    size_t now = part->active == NULL ? 0 : rf_memtable_bytes(part->active);
    rf_assert(now >= before);
    part->table->growing_bytes += part->work.flush ? 0 : now - before;
    tables->memory += now - before;
}

void rf_part_charge(struct rf_tables *tables, struct rf_part *part, struct rf_memtable *memtable,
                    size_t bytes)
{
    rf_assert(memtable == part->active || memtable == part->frozen);
    rf_memtable_charge(memtable, bytes);
    part->table->growing_bytes += memtable == part->active && !part->work.flush ? bytes : 0;
    tables->memory += bytes;
}

bool rf_part_make_room(struct rf_tables *tables, struct rf_part *part, const struct rf_row *row)
{
    size_t before = part->active == NULL ? 0 : rf_memtable_bytes(part->active);
    rf_assert(rf_row_exists(row));
    bool found = rf_ok(make_active(part)) && rf_memtable_reserve(part->active, row);
    count_growth(tables, part, before);
    return found;
}

struct rf_result rf_part_put(struct rf_tables *tables, struct rf_part *part, uint64_t token,
                             const struct rf_row *row, uint64_t seq)
{
    struct rf_store_table *table = part->table;
    size_t                 before = part->active == NULL ? 0 : rf_memtable_bytes(part->active);
    rf_assert(rf_row_exists(row));
    if (table->cache != NULL) {
        /* Every write passes here, so the cache is never stale. */
        rf_row_cache_remove(table->cache, rf_item_hash(&table->policy.groups, token, row->key),
                            row->key);
    }
    if (tables->prefixes.n != 0) {
        struct rf_prefix_name key = {table->id, part->partition->number, row->key};
        rf_prefix_index_note(&tables->prefixes, key, token, tables->place->mono_ms);
    }
    RF_TRY(make_active(part));
    if (table->traits->replicated) {
        note_recent(part, token, row, seq);
    }
    if (table->policy.indexes != NULL) {
        rf_part_note_unindexed(tables, part, token, row);
    }
    struct rf_result put = rf_memtable_put(part->active, token, row, seq);
    count_growth(tables, part, before);
    if (!rf_ok(put)) {
        rf_recent_miss(&part->recent,
                       row->version.hlc); /* `recent` lists a row that is not stored */
    }
    return put;
}

struct rf_result rf_part_put_marker(struct rf_tables *tables, struct rf_part *part, uint64_t token,
                                    const struct rf_row *row, uint64_t seq)
{
    size_t before = part->active == NULL ? 0 : rf_memtable_bytes(part->active);
    RF_TRY(make_active(part));
    struct rf_result put = rf_memtable_put_if_newer(part->active, token, row, seq);
    count_growth(tables, part, before);
    return put;
}

struct rf_result rf_part_recover(struct rf_part *part, struct rf_old_log *old_log, uint64_t token,
                                 const struct rf_row *row)
{
    rf_assert(!part->partition->busy && part->table->cache == NULL);
    rf_recent_miss(&part->recent, row->version.hlc);
    RF_TRY(make_active(part));
    if (!part->active_pins) {
        part->active_pins = true;
        rf_old_log_pin(old_log);
    }
    return rf_memtable_put_if_newer(part->active, token, row, 0);
}

bool rf_part_want_flush(struct rf_part *part)
{
    if (part->active == NULL || part->work.flush) {
        return false;
    }
    rf_assert(part->table->growing_bytes >= rf_memtable_bytes(part->active));
    part->table->growing_bytes -= rf_memtable_bytes(part->active);
    part->work.flush = true;
    return true;
}

void rf_part_freeze(struct rf_part *part)
{
    rf_assert(part->active != NULL && part->frozen == NULL);
    (void)rf_part_want_flush(part);
    part->work.flush = false;
    part->frozen = part->active;
    part->frozen_pins = part->active_pins;
    part->indexing.frozen = part->indexing.active;
    part->indexing.active = NULL;
    part->active = NULL;
    part->active_pins = false;
}

bool rf_part_drop_frozen(struct rf_tables *tables, struct rf_part *part, bool recorded)
{
    bool pinned = part->frozen_pins;
    rf_assert(part->frozen != NULL);
    rf_assert(tables->memory >= rf_memtable_bytes(part->frozen));
    tables->memory -= rf_memtable_bytes(part->frozen);
    rf_memtable_free(part->frozen);
    rf_memtable_indexes_free(part->indexing.frozen);
    part->indexing.frozen = NULL;
    part->frozen = NULL;
    part->frozen_pins = false;
    part->engine.frozen = RF_MOVED_NONE;
    rf_instance_note_drop(part->instance);
    part->flushed_early = part->flushed_early || !recorded;
    return pinned && rf_old_log_unpin(tables->old_log);
}

uint64_t rf_part_memory_min_hlc(const struct rf_part *part, bool frozen)
{
    if (part->flushed_early && (part->active_pins || (frozen && part->frozen_pins))) {
        return 0;
    }
    uint64_t active = part->active == NULL ? UINT64_MAX : rf_memtable_min_hlc(part->active);
    uint64_t other =
        !frozen || part->frozen == NULL ? UINT64_MAX : rf_memtable_min_hlc(part->frozen);
    return active < other ? active : other;
}

uint64_t rf_part_first_seq(const struct rf_part *part, bool frozen)
{
    uint64_t active = part->active == NULL ? UINT64_MAX : rf_memtable_first_seq(part->active);
    uint64_t other =
        !frozen || part->frozen == NULL ? UINT64_MAX : rf_memtable_first_seq(part->frozen);
    return active < other ? active : other;
}

size_t rf_part_memory(const struct rf_part *part)
{
    return (part->active == NULL ? 0 : rf_memtable_bytes(part->active)) +
           (part->frozen == NULL ? 0 : rf_memtable_bytes(part->frozen));
}

/* ---- Files -------------------------------------------------------------------------------- */

struct rf_data_file *rf_data_file_new(struct rf_sst *sst)
{
    struct rf_data_file *file = RF_NEW(struct rf_data_file);
    if (file != NULL) {
        const struct rf_sst_info *info = rf_sst_info(sst);
        *file = (struct rf_data_file){
            .sst = sst, .number = info->file, .level = info->level, .refs = 1};
    }
    return file;
}

void rf_data_file_drop(struct rf_data_file *file)
{
    rf_assert(file->sst != NULL && file->refs != 0);
    if (--file->refs == 0) {
        for (struct rf_index_file *index; (index = file->indexes) != NULL;) {
            file->indexes = index->next;
            rf_index_file_drop(index);
        }
        rf_sst_close(file->sst);
        rf_mem_free(file);
    }
}

void rf_data_file_add_index(struct rf_data_file *file, struct rf_index_file *index)
{
    rf_assert(index->name.file == file->number);
    index->next = file->indexes;
    file->indexes = index;
}

bool rf_part_has(const struct rf_part *part, const struct rf_data_file *file)
{
    bool has = false;
    for (uint32_t i = 0; i < part->n_files && !has; i++) {
        has = part->files[i] == file;
    }
    return has;
}

struct rf_result rf_part_reserve(struct rf_part *part, uint32_t n)
{
    uint32_t cap = part->cap_files == 0 ? 4 : part->cap_files;
    while (cap < part->n_files + n) {
        cap *= 2;
    }
    if (cap != part->cap_files) {
        struct rf_data_file **grown =
            rf_mem_realloc(part->files, sizeof(struct rf_data_file *) * cap);
        if (grown == NULL) {
            return rf_result(RF_NO_MEMORY);
        }
        part->files = grown;
        struct rf_file_bounds *bounds = rf_mem_realloc(part->bounds, sizeof(*bounds) * cap);
        if (bounds == NULL) {
            return rf_result(RF_NO_MEMORY);
        }
        part->bounds = bounds;
        part->cap_files = cap;
    }
    return rf_result(RF_OK);
}

/* Makes all reads of the file's lost blocks fail. If the disk or a cache returned such a block once more, the rebuild
 * would find its rows here and copy none, and the next merge would then drop them with the block. */
static void give_up_blocks(const struct rf_part *part, struct rf_data_file *file)
{
    if (part->losses.n_damages == 0 || !part->table->traits->replicated) {
        return;
    }
    for (uint32_t i = 0; i < part->losses.n_damages; i++) {
        const struct rf_damage *damage = &part->losses.damages[i];
        if (damage->file == file->number) {
            rf_sst_give_up(file->sst, rf_damage_blocks(damage));
        }
    }
}

void rf_part_insert(struct rf_part *part, struct rf_data_file *file)
{
    const struct rf_sst_info *info = rf_sst_info(file->sst);
    uint32_t                  at = 0;
    rf_assert(part->n_files < part->cap_files);
    rf_assert(info->table == part->table->id);
    while (at < part->n_files && part->files[at]->number > file->number) {
        at++;
    }
    rf_assert(at == part->n_files || part->files[at]->number != file->number);
    memmove(&part->files[at + 1], &part->files[at],
            sizeof(struct rf_data_file *) * (part->n_files - at));
    memmove(&part->bounds[at + 1], &part->bounds[at], sizeof(*part->bounds) * (part->n_files - at));
    part->files[at] = file;
    part->bounds[at] = (struct rf_file_bounds){info->first_token,
                                               info->last_token - info->first_token, info->max_hlc};
    part->n_files++;
    part->partition->file_bytes += info->file_size;
    give_up_blocks(part, file);
}

void rf_part_remove(struct rf_part *part, const struct rf_data_file *file)
{
    uint32_t at = 0;
    while (at < part->n_files && part->files[at] != file) {
        at++;
    }
    rf_assert(at < part->n_files);
    rf_instance_note_drop(part->instance);
    part->n_files--;
    part->partition->file_bytes -= rf_sst_info(file->sst)->file_size;
    memmove(&part->files[at], &part->files[at + 1],
            sizeof(struct rf_data_file *) * (part->n_files - at));
    memmove(&part->bounds[at], &part->bounds[at + 1], sizeof(*part->bounds) * (part->n_files - at));
}

void rf_part_copy_resumes(struct rf_part *part)
{
    const struct rf_manifest *manifest = &part->partition->manifest;
    for (uint32_t i = 0; i < part->n_files; i++) {
        struct rf_data_file *file = part->files[i];
        file->resume.token = 0;
        for (uint32_t r = 0; r < manifest->n_resumes; r++) {
            file->resume = manifest->resumes[r].file == file->number ? manifest->resumes[r].resume
                                                                     : file->resume;
        }
    }
}

bool rf_part_is_refilling(const struct rf_part *part)
{
    return rf_losses_restored(&part->losses) != NULL || rf_volatile_awaits_refill(part);
}

void rf_part_note_damage(struct rf_part *part, struct rf_data_file *file,
                         const struct rf_sst_extent *block)
{
    if (!rf_losses_note_block(&part->losses, file->sst, block)) {
        return;
    }
    file->damaged = true;
    give_up_blocks(part, file);
    rf_recent_miss(&part->recent, rf_sst_max_hlc(file->sst)); /* the list may name lost rows */
    if (part->table->cache != NULL) {
        rf_row_cache_clear(part->table->cache);
    }
}
