#include "storage/part/merge_rows.h"

#include "base/assert.h"
#include "base/mem.h"
#include "format/set.h"

/* Sources keep large values in memory up to this total. The others are read again if they win. */
#define HELD_MAX (8u << 20)
#define LARGE_VALUE (64u * 1024)

struct rf_result rf_merge_rows_init(struct rf_merge_rows *merge, uint32_t max_sources)
{
    *merge = (struct rf_merge_rows){.cap = max_sources, .failed = max_sources, .end = true};
    merge->sources = RF_NEW_ARRAY(struct rf_merge_rows_source, max_sources + 1);
    merge->open = RF_NEW_ARRAY(struct rf_merge_rows_source *, max_sources + 1);
    merge->wake_token = UINT64_MAX;
    return rf_result(merge->sources == NULL || merge->open == NULL ? RF_NO_MEMORY : RF_OK);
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
    rf_mem_free((void *)merge->open);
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

static void limit_memory(const struct rf_merge_rows *merge, struct rf_merge_rows_source *source)
{
    if (source->end || source->row->value.size < LARGE_VALUE || merge->cache != NULL ||
        merge->reverse) {
        return;
    }
    size_t held = 0;
    for (uint32_t i = 0; i < merge->n; i++) {
        held += merge->sources[i].sst.block.stored.cap + merge->sources[i].sst.block.raw.cap;
    }
    if (held > HELD_MAX && merge->n > 1) {
        rf_sst_iter_unload(&source->sst);
    }
}

/* Takes the result of moving the iterator of an SSTable. */
static struct rf_result take_read(struct rf_merge_rows *merge, struct rf_merge_rows_source *source,
                                  struct rf_result read)
{
    RF_TRY(rf_ok(read) ? read : pass_damage(merge, (uint32_t)(source - merge->sources), read));
    load_row(source);
    limit_memory(merge, source);
    return rf_result(RF_OK);
}

static struct rf_result need_value(struct rf_merge_rows *merge, struct rf_merge_rows_source *source)
{
    struct rf_result read =
        source->sst.is_unloaded ? rf_sst_iter_reload(&source->sst) : rf_result(RF_OK);
    merge->failed = rf_ok(read) ? merge->failed : (uint32_t)(source - merge->sources);
    return read;
}

static void add_waiting(struct rf_merge_rows *merge, const struct rf_sst *sst, bool cached_only)
{
    rf_assert(merge->n < merge->cap);
    merge->sources[merge->n++] =
        (struct rf_merge_rows_source){.is_sst = true,
                                      .is_waiting = true,
                                      .token = rf_sst_info(sst)->first_token,
                                      .sst = {.sst = sst,
                                              .block.cached_only = cached_only,
                                              .at_block = UINT64_MAX,
                                              .above = merge->above}};
}

struct rf_result rf_merge_rows_add_sst(struct rf_merge_rows *merge, const struct rf_sst *sst,
                                       uint64_t token, struct rf_slice key, bool cached_only)
{
    if (!merge->one_token && rf_sst_info(sst)->first_token > token) {
        add_waiting(merge, sst, cached_only);
        return rf_result(RF_OK);
    }
    rf_assert(merge->n < merge->cap);
    struct rf_merge_rows_source *source = &merge->sources[merge->n++];
    *source = (struct rf_merge_rows_source){.is_sst = true, .end = true, .token = UINT64_MAX};
    const struct rf_sst_walk walk = {token, key, merge->reverse, cached_only, merge->cache};
    struct rf_result         sought = merge->one_token
                                          ? rf_sst_seek_group(sst, &walk, &source->sst)
                                          : rf_sst_seek(sst, token, key, cached_only, &source->sst);
    source->sst.above = merge->above;
    return take_read(merge, source, sought);
}

void rf_merge_rows_add_whole_sst(struct rf_merge_rows *merge, const struct rf_sst *sst)
{
    add_waiting(merge, sst, false);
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

/* Lists the open sources anew, and frees the blocks of those that have ended. */
static void list_open(struct rf_merge_rows *merge)
{
    merge->n_open = merge->n_waiting = 0;
    merge->wake_token = UINT64_MAX;
    for (struct rf_merge_rows_source *source = merge->sources; source < merge->sources + merge->n;
         source++) {
        if (source->is_waiting) {
            merge->n_waiting++;
            merge->wake_token =
                source->token < merge->wake_token ? source->token : merge->wake_token;
        } else if (!source->end) {
            merge->open[merge->n_open++] = source;
        } else if (source->is_sst && merge->cache == NULL) {
            rf_sst_iter_fini(&source->sst);
        }
    }
}

/* Opens the waiting files that begin at or before the token, at their first row from that token on. */
static struct rf_result wake(struct rf_merge_rows *merge, uint64_t token)
{
    for (struct rf_merge_rows_source *source = merge->sources; source < merge->sources + merge->n;
         source++) {
        if (source->is_waiting && source->token <= token) {
            source->is_waiting = false;
            RF_TRY(take_read(merge, source,
                             source->token == token
                                 ? rf_sst_next_block(&source->sst)
                                 : rf_sst_seek_on(&source->sst, token, rf_slice(NULL, 0))));
        }
    }
    list_open(merge);
    return rf_result(RF_OK);
}

/* The key has siblings: joins its rows in all sources. */
static struct rf_result join_current(struct rf_merge_rows *merge)
{
    for (uint32_t i = 0; i < merge->n_open; i++) {
        struct rf_merge_rows_source *source = merge->open[i];
        struct rf_row                sum;
        if (!source->current) {
            continue;
        }
        rf_assert(source->token == merge->token && rf_row_exists(source->row));
        RF_TRY(need_value(merge, source));
        RF_TRY(rf_row_join(merge->row, source->row, &sum));
        rf_blob_drop(merge->joined.blob);
        merge->joined = sum;
        merge->row = &merge->joined;
        merge->seq = source->seq > merge->seq ? source->seq : merge->seq;
        if (sum.blob != NULL && source->is_sst) { /* else the sum may borrow the source */
            limit_memory(merge, source);
        }
    }
    return rf_result(RF_OK);
}

static struct rf_result take_source(struct rf_merge_rows        *merge,
                                    struct rf_merge_rows_source *source)
{
    rf_assert(!source->end);
    merge->end = false;
    merge->token = source->token;
    merge->row = source->row;
    merge->seq = source->seq;
    return need_value(merge, source);
}

/* Finds the smallest key, and the newest of its rows. */
static struct rf_result choose_by_key(struct rf_merge_rows *merge)
{
    struct rf_merge_rows_source *best = NULL;
    uint8_t                      flags = 0; /* of all rows of the key, when there are several */
    for (uint32_t i = 0; i < merge->n_open; i++) {
        struct rf_merge_rows_source *source = merge->open[i];
        int order = best == NULL ? -1 : compare_places(merge, source, best);
        source->current = order <= 0;
        if (order < 0) {
            for (uint32_t j = 0; j < i; j++) {
                merge->open[j]->current = false;
            }
            best = source;
            flags = 0;
        } else if (order == 0) {
            if (source->row->version.hlc == best->row->version.hlc) { /* the values may decide */
                RF_TRY(need_value(merge, source));
                RF_TRY(need_value(merge, best));
            }
            flags |= source->row->flags | best->row->flags;
            best = rf_row_replaces(source->row, best->row) ? source : best;
        }
    }
    merge->end = best == NULL;
    if (best == NULL) {
        return rf_result(RF_OK);
    }
    RF_TRY(take_source(merge, best));
    return (flags & RF_ROW_SET) != 0 ? join_current(merge) : rf_result(RF_OK);
}

/* As choose_by_key. Usually one source alone has the lowest token. Which one is random, so the search for it has no branches. */
static struct rf_result choose(struct rf_merge_rows *merge)
{
    for (;;) {
        uint64_t lowest = UINT64_MAX;
        uint64_t second = UINT64_MAX;
        uint32_t best = 0;
        for (uint32_t i = 0; i < merge->n_open; i++) {
            uint64_t token = merge->open[i]->token;
            uint64_t higher = token < lowest ? lowest : token;
            best ^= (best ^ i) & -(uint32_t)(token < lowest);
            second = higher < second ? higher : second;
            lowest = token < lowest ? token : lowest;
        }
        if (merge->n_waiting == 0 || lowest < merge->wake_token) {
            merge->only = lowest == second ? NULL : merge->open[best];
            return merge->only == NULL ? choose_by_key(merge) : take_source(merge, merge->only);
        }
        RF_TRY(wake(merge, merge->wake_token));
    }
}

bool rf_merge_rows_is_shared(const struct rf_merge_rows *merge)
{
    uint32_t n = 0;
    for (uint32_t i = 0; merge->only == NULL && i < merge->n_open; i++) {
        n += merge->open[i]->current;
    }
    return n > 1;
}

struct rf_result rf_merge_rows_start(struct rf_merge_rows *merge)
{
    list_open(merge);
    return choose(merge);
}

static struct rf_result advance(struct rf_merge_rows *merge, struct rf_merge_rows_source *source)
{
    if (source->is_sst) {
        return take_read(merge, source, rf_sst_next(&source->sst));
    }
    if (source->cursor != NULL) {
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
    bool has_ended = false;
    rf_assert(!merge->end);
    if (merge->only != NULL) {
        RF_TRY(advance(merge, merge->only));
        has_ended = merge->only->end;
    }
    for (uint32_t i = 0; merge->only == NULL && i < merge->n_open; i++) {
        if (merge->open[i]->current) {
            RF_TRY(advance(merge, merge->open[i]));
            has_ended = has_ended || merge->open[i]->end;
        }
    }
    if (has_ended) {
        list_open(merge);
    }
    return choose(merge);
}

struct rf_result rf_merge_rows_seek(struct rf_merge_rows *merge, uint64_t token)
{
    const struct rf_slice no_key = {0};
    bool                  has_ended = false;
    for (uint32_t i = 0; i < merge->n_open; i++) {
        struct rf_merge_rows_source *source = merge->open[i];
        if (source->token >= token) {
            continue;
        }
        if (source->is_sst) {
            RF_TRY(take_read(merge, source, rf_sst_seek_on(&source->sst, token, no_key)));
        } else if (source->cursor != NULL) {
            RF_TRY(rf_cursor_seek(source->cursor, token, no_key));
            load_row(source);
        } else {
            rf_memtable_seek(source->table, token, no_key, &source->memtable);
            load_row(source);
        }
        rf_slow_assert(source->end || source->token >= token);
        has_ended = has_ended || source->end;
    }
    if (has_ended || merge->wake_token <= token) {
        RF_TRY(wake(merge, token));
    }
    return choose(merge);
}
