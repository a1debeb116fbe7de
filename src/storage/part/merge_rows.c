#include "storage/part/merge_rows.h"

#include "base/assert.h"
#include "base/mem.h"
#include "format/set.h"

struct rf_result rf_merge_rows_init(struct rf_merge_rows *merge, uint32_t max_sources)
{
    *merge = (struct rf_merge_rows){.cap = max_sources, .failed = max_sources, .end = true};
    merge->sources = RF_NEW_ARRAY(struct rf_merge_rows_source, max_sources + 1);
    return rf_result(merge->sources == NULL ? RF_NO_MEMORY : RF_OK);
}

void rf_merge_rows_fini(struct rf_merge_rows *merge)
{
    for (uint32_t i = 0; i < merge->n; i++) {
        if (merge->sources[i].is_sst) {
            rf_sst_block_offer(&merge->sources[i].sst.block, merge->cache);
            rf_sst_iter_fini(&merge->sources[i].sst);
        }
    }
    rf_mem_free(merge->sources);
    rf_blob_drop(merge->joined.blob);
    *merge = (struct rf_merge_rows){.end = true};
}

bool rf_merge_rows_failed(const struct rf_merge_rows *merge, uint32_t *ret_source,
                          struct rf_sst_extent *ret_block)
{
    if (merge->failed >= merge->n) {
        return false;
    }
    *ret_source = merge->failed;
    *ret_block = merge->sources[merge->failed].sst.block.at;
    return true;
}

/* Takes the row under the source's iterator. */
static void load_row(struct rf_merge_rows_source *source)
{
    if (source->is_sst) {
        source->end = source->sst.end;
        source->token = source->sst.token;
        source->row = &source->sst.row;
    } else if (source->cursor != NULL) {
        source->end = source->cursor->end;
        source->token = source->cursor->entry.token;
        source->row = &source->cursor->entry.row;
    } else {
        source->end =
            !rf_memtable_iter_row(&source->memtable, &source->token, &source->memtable_row);
        source->seq = source->end ? 0 : rf_memtable_iter_seq(&source->memtable);
        source->row = &source->memtable_row;
    }
    source->token = source->end ? UINT64_MAX : source->token;
}

/* As load_row, for a memtable that is walked backward: it ends with the token. */
static void load_row_of(struct rf_merge_rows_source *source, uint64_t token)
{
    load_row(source);
    if (source->token != token) {
        source->end = true;
        source->token = UINT64_MAX;
    }
}

/* Takes the result of reading a source. Skips damaged or unreadable blocks as long as `may_skip` allows it, and returns
 * the result of the last read. */
static struct rf_result pass_damage(struct rf_merge_rows *merge, uint32_t number,
                                    struct rf_result read)
{
    struct rf_sst_iter *iter = &merge->sources[number].sst;
    while ((read.rc == RF_CORRUPT || read.rc == RF_IO_ERROR) && merge->may_skip != NULL &&
           merge->may_skip(merge->skip_argument, number, &iter->block.at, read.rc)) {
        read = rf_sst_next_block(iter);
    }
    merge->failed = rf_ok(read) ? merge->cap : number;
    return read;
}

struct rf_result rf_merge_rows_add_sst(struct rf_merge_rows *merge, const struct rf_sst *sst,
                                       uint64_t token, struct rf_slice key, bool cached_only)
{
    rf_assert(merge->n < merge->cap);
    uint32_t                     number = merge->n++;
    struct rf_merge_rows_source *source = &merge->sources[number];
    *source = (struct rf_merge_rows_source){.is_sst = true, .end = true, .token = UINT64_MAX};
    const struct rf_sst_walk walk = {token, key, merge->reverse, cached_only, merge->cache};
    struct rf_result         sought = merge->one_token
                                          ? rf_sst_seek_group(sst, &walk, &source->sst)
                                          : rf_sst_seek(sst, token, key, cached_only, &source->sst);
    source->sst.above = merge->above;
    RF_TRY(pass_damage(merge, number, sought));
    load_row(source);
    return rf_result(RF_OK);
}

struct rf_result rf_merge_rows_add_whole_sst(struct rf_merge_rows *merge, const struct rf_sst *sst)
{
    rf_assert(merge->n < merge->cap);
    uint32_t                     number = merge->n++;
    struct rf_merge_rows_source *source = &merge->sources[number];
    *source = (struct rf_merge_rows_source){.is_sst = true,
                                            .end = true,
                                            .token = UINT64_MAX,
                                            .sst = {.sst = sst, .at_block = UINT64_MAX}};
    RF_TRY(pass_damage(merge, number, rf_sst_next_block(&source->sst)));
    load_row(source);
    return rf_result(RF_OK);
}

void rf_merge_rows_add_memtable(struct rf_merge_rows *merge, const struct rf_memtable *memtable,
                                uint64_t token, struct rf_slice key)
{
    rf_assert(merge->n < merge->cap);
    rf_assert(merge->end);
    struct rf_merge_rows_source *source = &merge->sources[merge->n++];
    *source = (struct rf_merge_rows_source){.table = memtable};
    if (merge->reverse) {
        rf_memtable_seek_back(memtable, token, key, &source->memtable);
        load_row_of(source, token);
    } else {
        rf_memtable_seek(memtable, token, key, &source->memtable);
        load_row(source);
    }
}

struct rf_result rf_merge_rows_add_cursor(struct rf_merge_rows *merge, struct rf_cursor *cursor,
                                          uint64_t token, struct rf_slice key)
{
    rf_assert(merge->n < merge->cap);
    RF_TRY(merge->reverse ? rf_cursor_seek_back(cursor, key) : rf_cursor_seek(cursor, token, key));
    struct rf_merge_rows_source *source = &merge->sources[merge->n++];
    *source = (struct rf_merge_rows_source){.cursor = cursor};
    load_row(source);
    return rf_result(RF_OK);
}

static int compare_places(const struct rf_merge_rows *merge, const struct rf_merge_rows_source *a,
                          const struct rf_merge_rows_source *b)
{
    if (a->token != b->token) {
        return a->token < b->token ? -1 : 1;
    }
    return merge->reverse ? rf_slice_cmp(b->row->key, a->row->key)
                          : rf_slice_cmp(a->row->key, b->row->key);
}

/* The key has siblings: joins its rows in all sources. */
static struct rf_result join_current(struct rf_merge_rows *merge)
{
    for (uint32_t i = 0; i < merge->n; i++) {
        const struct rf_merge_rows_source *source = &merge->sources[i];
        struct rf_row                      sum;
        if (!source->current) {
            continue;
        }
        rf_assert(source->token == merge->token && rf_row_exists(source->row));
        RF_TRY(rf_row_join(merge->row, source->row, &sum));
        rf_blob_drop(merge->joined.blob);
        merge->joined = sum;
        merge->row = &merge->joined;
        merge->seq = source->seq > merge->seq ? source->seq : merge->seq;
    }
    return rf_result(RF_OK);
}

/* Finds the smallest key, and the newest of its rows. */
static struct rf_result choose_by_key(struct rf_merge_rows *merge)
{
    struct rf_merge_rows_source *best = NULL;
    uint8_t                      flags = 0; /* of all rows of the key, when there are several */
    for (uint32_t i = 0; i < merge->n; i++) {
        struct rf_merge_rows_source *source = &merge->sources[i];
        int order = source->end ? 1 : best == NULL ? -1 : compare_places(merge, source, best);
        source->current = order <= 0;
        if (order < 0) {
            for (uint32_t j = 0; j < i; j++) {
                merge->sources[j].current = false;
            }
            best = source;
            flags = 0;
        } else if (order == 0) {
            flags |= source->row->flags | best->row->flags;
            best = rf_row_replaces(source->row, best->row) ? source : best;
        }
    }
    merge->end = best == NULL;
    rf_assert(best == NULL || best->current);
    rf_assert(best == NULL || !best->end);
    if (best != NULL) {
        merge->token = best->token;
        merge->row = best->row;
        merge->seq = best->seq;
    }
    return (flags & RF_ROW_SET) != 0 ? join_current(merge) : rf_result(RF_OK);
}

/* As choose_by_key. Usually one source alone has the lowest token. Which one is random, so the search for it has no branches. */
static struct rf_result choose(struct rf_merge_rows *merge)
{
    uint64_t lowest = UINT64_MAX;
    uint64_t second = UINT64_MAX;
    uint32_t best = 0;
    for (uint32_t i = 0; i < merge->n; i++) {
        uint64_t token = merge->sources[i].token;
        uint64_t higher = token < lowest ? lowest : token;
        best ^= (best ^ i) & -(uint32_t)(token < lowest);
        second = higher < second ? higher : second;
        lowest = token < lowest ? token : lowest;
    }
    merge->only = lowest == second ? NULL : &merge->sources[best];
    if (merge->only == NULL) {
        return choose_by_key(merge);
    }
    rf_assert(!merge->only->end);
    merge->end = false;
    merge->token = lowest;
    merge->row = merge->only->row;
    merge->seq = merge->only->seq;
    return rf_result(RF_OK);
}

struct rf_result rf_merge_rows_start(struct rf_merge_rows *merge)
{
    return choose(merge);
}

static struct rf_result advance(struct rf_merge_rows *merge, struct rf_merge_rows_source *source)
{
    if (source->is_sst) {
        struct rf_result read = rf_sst_next(&source->sst);
        RF_TRY(rf_ok(read) ? read : pass_damage(merge, (uint32_t)(source - merge->sources), read));
    } else if (source->cursor != NULL) {
        RF_TRY(rf_cursor_next(source->cursor));
    } else if (merge->reverse) {
        rf_memtable_iter_previous(source->table, &source->memtable);
        load_row_of(source, merge->token);
        return rf_result(RF_OK);
    } else {
        rf_memtable_iter_next(&source->memtable);
    }
    load_row(source);
    rf_slow_assert(source->token >= merge->token);
    return rf_result(RF_OK);
}

struct rf_result rf_merge_rows_next(struct rf_merge_rows *merge)
{
    rf_assert(!merge->end);
    if (merge->only != NULL) {
        RF_TRY(advance(merge, merge->only));
        return choose(merge);
    }
    for (uint32_t i = 0; i < merge->n; i++) {
        if (merge->sources[i].current) {
            RF_TRY(advance(merge, &merge->sources[i]));
        }
    }
    return choose(merge);
}

struct rf_result rf_merge_rows_seek(struct rf_merge_rows *merge, uint64_t token)
{
    const struct rf_slice no_key = {0};
    for (uint32_t i = 0; i < merge->n; i++) {
        struct rf_merge_rows_source *source = &merge->sources[i];
        if (source->end || source->token >= token) {
            continue;
        }
        if (source->is_sst) {
            RF_TRY(pass_damage(merge, i, rf_sst_seek_on(&source->sst, token, no_key)));
        } else if (source->cursor != NULL) {
            RF_TRY(rf_cursor_seek(source->cursor, token, no_key));
        } else {
            rf_memtable_seek(source->table, token, no_key, &source->memtable);
        }
        load_row(source);
        rf_slow_assert(source->end || source->token >= token);
    }
    return choose(merge);
}
