/* The data blocks of an open SSTable: look-ups, checks and walks. */
#include "storage/file/sst_reader.h"

#include "base/assert.h"
#include "storage/file/bloom.h"
#include "storage/file/sst_codec.h"
#include "storage/file/sst_private.h"

#define AHEAD_MAX (64u * 1024) /* bytes that a walk reads with one call */
#define AHEAD_STEP 2048u       /* they grow by so many with each block */
#define SKIPPED_MAX 2u /* blocks; a walk that skips more starts again without reading ahead */
#define KEPT_MAX (256u * 1024) /* a walk frees larger buffers when it comes to a small block */

/* ---- Blocks ------------------------------------------------------------------------------- */

/* Decompresses at least the first `size` bytes of the block's body, unless that is done. */
static struct rf_result need_body(struct rf_sst_block *block, size_t size)
{
    if (size <= block->body.size) {
        return rf_result(RF_OK);
    }
    if (block->codec == RF_SST_NONE || size > block->rows.body_size) {
        return rf_result(RF_CORRUPT);
    }
    rf_buf_clear(&block->raw);
    uint8_t *to = rf_buf_reserve(&block->raw, block->rows.body_size);
    if (to == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    RF_TRY(rf_sst_decompress(block->codec, block->packed, to, block->rows.body_size, size,
                             &block->raw.size));
    block->body = rf_buf_slice(&block->raw);
    return rf_result(RF_OK);
}

/* All compressed blocks of a file have the same codec, so the cache need not keep it. */
static enum rf_sst_codec codec_of(const struct rf_sst *sst)
{
    return sst->info.codec == RF_SST_ZSTD ? RF_SST_ZSTD : RF_SST_LZ4;
}

/* Opens the row directory of a block that was read and checked. Decompresses nothing. */
static struct rf_result take_rows(const struct rf_sst *sst, struct rf_sst_block *block,
                                  struct rf_slice payload, size_t raw_size)
{
    bool is_packed = payload.size != raw_size;
    RF_TRY(rf_sst_rows_open(payload, raw_size, block->at.first_token, sst->info.token_seed,
                            &block->rows));
    size_t directory = block->rows.directory_size;
    block->rows.key_max = sst->has_long_keys ? RF_SST_KEY_MAX : RF_ROW_KEY_MAX;
    block->packed = rf_slice(payload.data + directory, payload.size - directory);
    block->codec = is_packed ? codec_of(sst) : RF_SST_NONE;
    block->body = is_packed ? rf_slice(NULL, 0) : block->packed;
    rf_assert(is_packed || block->body.size == block->rows.body_size);
    return rf_result(RF_OK);
}

static struct rf_result read_stored(const struct rf_sst *sst, struct rf_sst_block *block,
                                    uint64_t size)
{
    rf_buf_clear(&block->stored);
    block->stored_at = block->at.offset - (block->reverse ? size - block->at.size : 0);
    return rf_sst_read(sst, block->stored_at, size, block->cached_only, &block->stored);
}

/* Finds the bytes of the block in block->stored, or reads them. A walk reads the following blocks with them. If that fails,
 * the block is read alone, so that a fault of another block is not blamed on it. */
static struct rf_result find_bytes(const struct rf_sst *sst, struct rf_sst_block *block,
                                   struct rf_slice *ret_bytes)
{
    struct rf_buf *stored = &block->stored;
    uint64_t       offset = block->at.offset;
    uint64_t       size = block->at.size;
    bool is_there = block->ahead != 0 && stored->size != 0 && offset >= block->stored_at &&
                    size <= stored->size && offset - block->stored_at <= stored->size - size;
    if (!is_there) {
        uint64_t left = offset < sst->info.index_offset ? sst->info.index_offset - offset : 0;
        left = block->reverse ? offset + size : left;
        uint64_t wanted = block->ahead < left ? block->ahead : left;
        if (wanted <= size || !rf_ok(read_stored(sst, block, wanted))) {
            RF_TRY(read_stored(sst, block, size));
        }
    }
    rf_assert(offset - block->stored_at + size <= stored->size);
    *ret_bytes = rf_slice(stored->data + (offset - block->stored_at), size);
    return rf_result(RF_OK);
}

static void note_fresh(const struct rf_sst *sst, struct rf_sst_block *block,
                       struct rf_slice payload, size_t raw_size)
{
    uint32_t section = block->at.section;
    uint32_t slot = block->at.number - sst->sections[section].first_block;
    block->fresh = (struct rf_sst_fresh){sst, section, slot, payload, raw_size};
}

/* Reads and checks the data block block->at; its body is unpacked when rows are taken out. @param place in the cache */
static struct rf_result read_block(const struct rf_sst *sst, struct rf_sst_block *block,
                                   uint64_t place)
{
    struct rf_sst_block_head head;
    struct rf_slice          payload;
    size_t                   raw_size = 0;
    bool                     old = false;
    block->rows.n = 0;
    if (rf_sst_given_up(sst, &block->at)) {
        return rf_result(RF_CORRUPT);
    }
    if (block->cache != NULL &&
        rf_block_cache_get(block->cache, place, &payload, &raw_size, &old)) {
        block->hits++;
        if (old) {
            note_fresh(sst, block, rf_slice(NULL, 0), 0);
        }
        return take_rows(sst, block, payload, raw_size);
    }
    block->fresh.sst = NULL; /* its bytes are written over */
    struct rf_slice  bytes;
    struct rf_result loaded = find_bytes(sst, block, &bytes);
    block->reads += loaded.rc != RF_PENDING;
    RF_TRY(loaded);
    RF_TRY(
        rf_sst_block_check(bytes, RF_SST_DATA, sst->info.file, block->at.offset, &head, &payload));
    if (head.codec != RF_SST_NONE && head.codec != codec_of(sst)) {
        return rf_result(RF_CORRUPT);
    }
    RF_TRY(take_rows(sst, block, payload, head.raw_size));
    note_fresh(sst, block, payload, head.raw_size);
    return rf_result(RF_OK);
}

/* Makes block->at the data block with this number, and reads only its index. ret_place: of the block in the cache. */
static struct rf_result locate(const struct rf_sst *sst, uint64_t number,
                               struct rf_sst_block *block, uint64_t *ret_place)
{
    const struct rf_sst_index *index = NULL;
    uint32_t                   section = rf_sst_section_of(sst, number);
    uint32_t                   slot = (uint32_t)number - sst->sections[section].first_block;
    RF_TRY(rf_sst_load_index(sst, section, block, &index));
    block->at = rf_sst_extent_of(sst, section, index, slot);
    *ret_place = block->cache == NULL ? 0 : index->fences[slot].place;
    return rf_result(RF_OK);
}

void rf_sst_block_fini(struct rf_sst_block *block)
{
    rf_buf_fini(&block->stored);
    rf_buf_fini(&block->raw);
    rf_buf_fini(&block->index.bytes);
    rf_buf_fini(&block->filter.bytes);
    rf_buf_fini(&block->offers);
    *block = (struct rf_sst_block){0};
}

/* ---- Look-ups ----------------------------------------------------------------------------- */

/* Returns row `number`, and decompresses the body up to it if necessary. */
static struct rf_result row_at(struct rf_sst_block *block, uint32_t number, uint64_t *ret_token,
                               struct rf_row *ret_row)
{
    RF_TRY(need_body(block, rf_sst_rows_end(&block->rows, number)));
    return rf_sst_rows_get(&block->rows, block->body, number, ret_token, ret_row);
}

static int compare_places(uint64_t a_token, struct rf_slice a_key, uint64_t b_token,
                          struct rf_slice b_key)
{
    return a_token != b_token ? (a_token < b_token ? -1 : 1) : rf_slice_cmp(a_key, b_key);
}

/* Finds the first row of the block with (token, key) >= the given; rows.n when there is none. If it has exactly this
 * token and key, sets *ret_is_it and *ret_row. */
static struct rf_result find_row(struct rf_sst_block *block, uint64_t token, struct rf_slice key,
                                 uint32_t *ret_number, struct rf_row *ret_row, bool *ret_is_it)
{
    uint32_t      low = 0;
    uint32_t      high = 0;
    uint64_t      row_token = 0;
    struct rf_row row;
    *ret_is_it = false;
    rf_sst_rows_find(&block->rows, token, &low, &high);
    if (low < high) { /* the body is unpacked once, for the last of them */
        RF_TRY(need_body(block, rf_sst_rows_end(&block->rows, high - 1)));
    }
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        RF_TRY(row_at(block, middle, &row_token, &row));
        int order = compare_places(row_token, row.key, token, key);
        if (order == 0) {
            *ret_is_it = true;
            *ret_row = row;
            low = middle;
            break;
        }
        low = order < 0 ? middle + 1 : low;
        high = order < 0 ? high : middle;
    }
    rf_assert(low <= block->rows.n);
    *ret_number = low;
    return rf_result(RF_OK);
}

/* Is the first row of block->at above (token, key)? Leaves the block loaded. */
static struct rf_result starts_after(const struct rf_sst *sst, struct rf_sst_block *block,
                                     uint64_t place, uint64_t token, struct rf_slice key,
                                     bool *ret_after)
{
    struct rf_row row;
    uint64_t      row_token = 0;
    RF_TRY(read_block(sst, block, place));
    RF_TRY(row_at(block, 0, &row_token, &row));
    *ret_after = compare_places(row_token, row.key, token, key) > 0;
    return rf_result(RF_OK);
}

/* Loads the block of (token, key) when the token may go on behind block->at. Many blocks may share one token (all hints for a node
 * do): then the tokens in the indexes are equal, and without separating keys the first keys of the blocks are compared. */
static struct rf_result load_by_key(const struct rf_sst *sst, struct rf_sst_block *block,
                                    uint64_t token, struct rf_slice key)
{
    uint32_t last =
        token == sst->last_token ? sst->n_sections - 1 : rf_sst_find_section(sst, token + 1);
    uint64_t low = block->at.number;
    uint64_t high = sst->sections[last + 1]
                        .first_block; /* becomes the first block that starts above the place */
    uint64_t place = 0;
    bool     has_low = false;
    while (high - low > 1) {
        /* The section is found first, so that no index is read again and again. */
        uint32_t from = rf_sst_section_of(sst, low), to = rf_sst_section_of(sst, high - 1);
        uint64_t middle =
            from == to ? low + (high - low) / 2 : sst->sections[(from + to + 1) / 2].first_block;
        RF_TRY(locate(sst, middle, block, &place));
        bool after = block->at.first_token > token;
        if (!after) {
            RF_TRY(starts_after(sst, block, place, token, key, &after));
        }
        low = after ? low : middle;
        high = after ? middle : high;
        has_low = !after;
    }
    if (has_low) {
        return rf_result(RF_OK);
    }
    RF_TRY(locate(sst, low, block, &place));
    return read_block(sst, block, place);
}

/* Loads the block in which (token, key) is or would be. The token is not above the file's last. */
static struct rf_result load_place(const struct rf_sst *sst, struct rf_sst_block *block,
                                   uint64_t token, struct rf_slice key)
{
    const struct rf_sst_index *index = NULL;
    uint32_t                   section = rf_sst_section_for(sst, token, key);
    RF_TRY(rf_sst_load_index(sst, section, block, &index));
    uint32_t slot = rf_sst_find_slot(sst, section, index, token, key);
    block->at = rf_sst_extent_of(sst, section, index, slot);
    return rf_sst_is_only_block(sst, &block->at, token)
               ? read_block(sst, block, block->cache == NULL ? 0 : index->fences[slot].place)
               : load_by_key(sst, block, token, key);
}

static struct rf_result get_row(struct rf_sst_block *block, uint64_t token, struct rf_slice key,
                                struct rf_row *ret_row)
{
    uint32_t number = 0;
    bool     found = false;
    RF_TRY(find_row(block, token, key, &number, ret_row, &found));
    return rf_result(found ? RF_OK : RF_NOT_FOUND);
}

struct rf_result rf_sst_get(const struct rf_sst *sst, struct rf_sst_block *block, uint64_t token,
                            struct rf_slice key, struct rf_row *ret_row)
{
    rf_assert(sst->magic == RF_SST_MAGIC);
    if (!rf_sst_covers(sst, token)) {
        return rf_result(RF_NOT_FOUND);
    }
    RF_TRY(load_place(sst, block, token, key));
    return get_row(block, token, key, ret_row);
}

struct rf_result rf_sst_get_from(const struct rf_sst *sst, struct rf_sst_block *block,
                                 const struct rf_sst_extent *extent, uint64_t token,
                                 struct rf_slice key, struct rf_row *ret_row)
{
    rf_assert(sst->magic == RF_SST_MAGIC && !extent->is_index);
    block->at = *extent;
    RF_TRY(read_block(sst, block, 0));
    return get_row(block, token, key, ret_row);
}

/* ---- Checking ----------------------------------------------------------------------------- */

static bool passes(const struct rf_sst *sst, struct rf_slice filter, uint64_t token,
                   struct rf_slice key)
{
    return rf_bloom_may_hold(filter,
                             rf_sst_filter_hash(rf_sst_key_hash(token, key), sst->bloom_seed));
}

/* Do the separating keys lead a look-up of this row to the block, and does the filter let a listing that begins with it pass? */
static struct rf_result check_group(const struct rf_sst *sst, struct rf_sst_block *block,
                                    struct rf_slice filter, uint64_t token, struct rf_slice key)
{
    const struct rf_sst_index *index = NULL;
    uint32_t                   section = block->at.section;
    uint32_t                   slot = block->at.number - sst->sections[section].first_block;
    RF_TRY(rf_sst_load_index(sst, section, block, &index));
    bool began_before = token == block->at.first_token && index->fences[slot].continues;
    bool sound = rf_sst_section_for(sst, token, key) == section &&
                 rf_sst_find_slot(sst, section, index, token, key) == slot &&
                 (began_before || !rf_sst_filters_tokens(sst) ||
                  passes(sst, filter, token, rf_slice(NULL, 0)));
    return rf_result(sound ? RF_OK : RF_CORRUPT);
}

struct rf_result rf_sst_check_block(const struct rf_sst *sst, uint64_t number,
                                    struct rf_sst_block *block)
{
    uint64_t      place = 0;
    uint64_t      before_token = 0;
    struct rf_row before = {0};
    struct rf_row row;
    RF_TRY(locate(sst, number, block, &place));
    RF_TRY(read_block(sst, block, place));
    RF_TRY(need_body(block, block->rows.body_size)); /* whole at once: rows borrow it */
    struct rf_slice filter = rf_sst_filter_to_check(sst, block->at.section, block);
    for (uint32_t i = 0; i < block->rows.n; i++) {
        uint64_t token = 0;
        RF_TRY(row_at(block, i, &token, &row));
        bool ordered = i == 0 ? token == block->at.first_token
                              : compare_places(token, row.key, before_token, before.key) > 0;
        if (!ordered || token > block->at.last_token || !passes(sst, filter, token, row.key)) {
            return rf_result(RF_CORRUPT);
        }
        if (sst->separators != NULL &&
            (i == 0 || token != before_token || i + 1 == block->rows.n)) {
            RF_TRY(check_group(sst, block, filter, token, row.key));
        }
        before_token = token;
        before = row;
    }
    return rf_result(RF_OK);
}

/* ---- Iterator ----------------------------------------------------------------------------- */

/* Has the block only versions up to `above`? */
static bool is_too_old(const struct rf_sst_index *index, uint64_t slot, uint64_t above)
{
    uint64_t newest = index->newest[slot / RF_SST_GROUP];
    return newest <= above ||
           rf_hlc_ms(newest) - rf_hlc_ms(above) < rf_sst_age_decode(index->fences[slot].age);
}

/* Makes iter->block.at the first block behind the iterator's that may have a version above iter->above, or ends the walk. */
static struct rf_result locate_next(struct rf_sst_iter *iter, uint64_t *ret_place)
{
    const struct rf_sst *sst = iter->sst;
    uint64_t             number = iter->at_block + 1;
    for (uint32_t section = iter->block.at.section; section < sst->n_sections; section++) {
        const struct rf_sst_index *index = NULL;
        uint32_t                   first = sst->sections[section].first_block;
        uint32_t                   n = rf_sst_section_blocks(sst, section);
        uint64_t                   slot = number > first ? number - first : 0;
        if (slot >= n || sst->sections[section].newest <= iter->above) {
            continue;
        }
        RF_TRY(rf_sst_load_index(sst, section, &iter->block, &index));
        while (slot < n && is_too_old(index, slot, iter->above)) {
            slot++;
        }
        if (slot < n) {
            /* Reading ahead is of no use between blocks that lie far apart. */
            iter->block.ahead = first + slot > number + SKIPPED_MAX ? 0 : iter->block.ahead;
            iter->block.at = rf_sst_extent_of(sst, section, index, (uint32_t)slot);
            *ret_place = iter->block.cache == NULL ? 0 : index->fences[slot].place;
            return rf_result(RF_OK);
        }
    }
    iter->end = true;
    return rf_result(RF_OK);
}

static void free_buffers(struct rf_sst_block *block)
{
    rf_buf_fini(&block->stored);
    rf_buf_fini(&block->raw);
    block->fresh.sst = NULL;
}

/* The further a walk has come since its last seek, the more it reads ahead. */
static struct rf_result read_on(struct rf_sst_iter *iter, uint64_t place)
{
    uint32_t ahead = iter->block.ahead + AHEAD_STEP;
    iter->block.ahead = ahead < AHEAD_MAX ? ahead : AHEAD_MAX;
    if (iter->block.stored.cap + iter->block.raw.cap > 4 * KEPT_MAX &&
        iter->block.at.size < KEPT_MAX) {
        free_buffers(&iter->block);
    }
    return read_block(iter->sst, &iter->block, place);
}

/* Loads the row before iter->at_row, if that has the iterator's token. */
static struct rf_result step_back(struct rf_sst_iter *iter)
{
    struct rf_sst_block *block = &iter->block;
    uint64_t             place = 0, token = 0;
    if (iter->at_row == 0) {
        iter->end = block->at.number == 0 || block->at.first_token < iter->token;
        if (iter->end) {
            return rf_result(RF_OK);
        }
        RF_TRY(locate(iter->sst, block->at.number - 1, block, &place));
        RF_TRY(read_on(iter, place));
        iter->at_row = block->rows.n;
    }
    iter->at_row--;
    RF_TRY(row_at(block, iter->at_row, &token, &iter->row));
    iter->end = token != iter->token;
    return rf_result(RF_OK);
}

/* Loads the row under the iterator, from the next block when this one is used up. */
static struct rf_result settle(struct rf_sst_iter *iter)
{
    iter->is_unloaded = false;
    if (iter->at_row == iter->block.rows.n) {
        uint64_t         place = 0;
        struct rf_result located = locate_next(iter, &place);
        iter->at_block = (uint64_t)iter->block.at.end - 1;
        if (!rf_ok(located) || iter->end) {
            return located;
        }
        RF_TRY(read_on(iter, place));
        iter->at_row = 0;
    }
    rf_assert(iter->at_row < iter->block.rows.n);
    /* A walk takes all of the block: it is unpacked once. */
    RF_TRY(need_body(&iter->block, iter->block.rows.body_size));
    uint64_t token = 0;
    RF_TRY(row_at(&iter->block, iter->at_row, &token, &iter->row));
    if (token < iter->token || token > iter->block.at.last_token) {
        return rf_result(RF_CORRUPT); /* a merge relies on the order */
    }
    iter->token = token;
    return rf_result(RF_OK);
}

struct rf_result rf_sst_seek_on(struct rf_sst_iter *iter, uint64_t token, struct rf_slice key)
{
    const struct rf_sst *sst = iter->sst;
    bool                 found = false;
    if (token > sst->info.last_token) {
        iter->end = true;
        return rf_result(RF_OK);
    }
    bool is_here = iter->at_block < sst->info.n_blocks && token < iter->block.at.last_token &&
                   !iter->is_unloaded;
    if (!is_here) {
        iter->block.ahead = iter->block.ahead == 0 ? 0 : AHEAD_STEP;
        struct rf_result loaded = load_place(sst, &iter->block, token, key);
        iter->at_block = (uint64_t)iter->block.at.end - 1;
        RF_TRY(loaded);
    }
    RF_TRY(find_row(&iter->block, token, key, &iter->at_row, &iter->row, &found));
    return settle(iter);
}

struct rf_result rf_sst_seek(const struct rf_sst *sst, uint64_t token, struct rf_slice key,
                             bool cached_only, struct rf_sst_iter *ret_iter)
{
    rf_assert(sst->magic == RF_SST_MAGIC);
    *ret_iter =
        (struct rf_sst_iter){.sst = sst, .block.cached_only = cached_only, .at_block = UINT64_MAX};
    return rf_sst_seek_on(ret_iter, token, key);
}

struct rf_result rf_sst_seek_offset(const struct rf_sst *sst, uint64_t offset,
                                    struct rf_sst_iter *ret_iter)
{
    const struct rf_sst_index *index = NULL;
    uint32_t                   section = 0, slot = 0;
    *ret_iter = (struct rf_sst_iter){.sst = sst};
    if (sst->old_indexes != NULL) { /* their sections have no offsets */
        section = (uint32_t)(offset / (sst->info.file_size / sst->n_sections + 1));
    }
    while (sst->old_indexes == NULL && section + 1 < sst->n_sections &&
           sst->sections[section].index_offset <= offset) {
        section++;
    }
    RF_TRY(rf_sst_load_index(sst, section, &ret_iter->block, &index));
    while (slot + 1 < rf_sst_section_blocks(sst, section) &&
           index->fences[slot + 1].offset <= offset) {
        slot++;
    }
    ret_iter->block.at = rf_sst_extent_of(sst, section, index, slot);
    ret_iter->at_block = ret_iter->block.at.number;
    RF_TRY(read_block(sst, &ret_iter->block, 0));
    return settle(ret_iter);
}

struct rf_result rf_sst_seek_group(const struct rf_sst *sst, const struct rf_sst_walk *walk,
                                   struct rf_sst_iter *ret_iter)
{
    struct rf_sst_iter *iter = ret_iter;
    bool                found = false;
    rf_assert(sst->magic == RF_SST_MAGIC);
    *iter = (struct rf_sst_iter){
        .sst = sst,
        .block = {.cached_only = walk->cached_only, .cache = walk->cache, .reverse = walk->reverse},
        .at_block = UINT64_MAX};
    enum rf_sst_probe probe = rf_sst_probe_token(sst, &iter->block, walk->token);
    iter->end = probe != RF_SST_MAYBE;
    if (iter->end) {
        return rf_result(probe == RF_SST_ABSENT ? RF_OK : RF_PENDING);
    }
    if (!walk->reverse) {
        return rf_sst_seek_on(iter, walk->token, walk->key);
    }
    iter->token = walk->token;
    RF_TRY(load_place(sst, &iter->block, walk->token, walk->key));
    RF_TRY(find_row(&iter->block, walk->token, walk->key, &iter->at_row, &iter->row, &found));
    return step_back(iter);
}

struct rf_result rf_sst_next(struct rf_sst_iter *iter)
{
    rf_assert(!iter->end);
    rf_assert(iter->at_row < iter->block.rows.n);
    if (iter->block.reverse) {
        return step_back(iter);
    }
    iter->at_row++;
    return settle(iter);
}

struct rf_result rf_sst_next_block(struct rf_sst_iter *iter)
{
    rf_assert(!iter->end);
    iter->at_row = iter->block.reverse ? 0 : iter->block.rows.n;
    return iter->block.reverse ? step_back(iter) : settle(iter);
}

void rf_sst_iter_unload(struct rf_sst_iter *iter)
{
    rf_assert(!iter->end && iter->block.cache == NULL && !iter->block.reverse);
    if (iter->is_unloaded || iter->block.rows.n != 1) {
        return;
    }
    rf_buf_clear(&iter->key);
    rf_buf_append_slice(&iter->key, iter->row.key);
    if (!iter->key.failed) {
        iter->row.key = rf_buf_slice(&iter->key);
        iter->row.value.data = NULL;
        iter->is_unloaded = true;
        free_buffers(&iter->block);
    }
}

struct rf_result rf_sst_iter_reload(struct rf_sst_iter *iter)
{
    if (!iter->is_unloaded) {
        return rf_result(RF_OK);
    }
    RF_TRY(read_block(iter->sst, &iter->block, 0));
    return settle(iter);
}

void rf_sst_iter_fini(struct rf_sst_iter *iter)
{
    rf_buf_fini(&iter->key);
    rf_sst_block_fini(&iter->block);
    iter->end = true;
}
