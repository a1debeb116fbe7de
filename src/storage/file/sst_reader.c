#include "storage/file/sst_reader.h"

#include <lz4.h>
#include <stdatomic.h>

#include "base/assert.h"
#include "base/hash.h"
#include "base/mem.h"
#include "format/codec.h"
#include "storage/file/bloom.h"

#define SST_MAGIC 0x53535400u
#define AHEAD_MAX (64u * 1024) /* bytes that a walk reads with one call */
#define AHEAD_STEP 2048u       /* they grow by so many with each block */

/* A data block: its entry in the index, and its place in the cache of the partition's owner. */
struct fence {
    uint64_t first_token;
    uint64_t place; /* in the block cache; only the owner thread uses it */
    uint64_t offset : 63;
    uint64_t continues : 1; /* its first token is the last token of the block before */
};

struct rf_sst {
    /* What every look-up asks of every file of its part, side by side in one cache line. */
    uint32_t        magic;
    uint32_t        radix_shift;
    uint64_t        max_hlc, first_token, last_token;
    uint64_t        bloom_seed;
    struct rf_slice bloom;
    /* Only needed when a block is read. */
    uint32_t          *radix; /* per bucket of tokens: its first block; one more at the end */
    uint64_t           n_buckets;
    struct fence      *fences; /* n_blocks, and one for the end */
    uint64_t          *newest; /* for each group of blocks: the highest clock value of a version */
    struct rf_fs       fs;
    struct rf_file     file;
    struct rf_sst_info info;
    struct rf_buf      bloom_block;
    bool               bloom_damaged;
    /* A byte for each block that is not to be read any more; NULL: there is none. Written by the owner. */
    _Atomic(_Atomic uint8_t *) given_up;
};

/* ---- Opening ------------------------------------------------------------------------------ */

/* Reads bytes of the file into `buf`, which is empty after a failure. */
static struct rf_result read_bytes(const struct rf_sst *sst, uint64_t offset, uint64_t size,
                                   bool cached_only, struct rf_buf *buf)
{
    const struct rf_fs_ops *ops = sst->fs.ops;
    rf_buf_clear(buf);
    if (size > sst->info.file_size || offset > sst->info.file_size - size) {
        return rf_result(RF_CORRUPT);
    }
    uint8_t *to = rf_buf_reserve(buf, size + RF_SST_ROWS_SLACK);
    if (to == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    struct rf_result read = cached_only && ops->pread_cached != NULL
                                ? ops->pread_cached(sst->fs.context, sst->file, to, size, offset)
                                : ops->pread(sst->fs.context, sst->file, to, size, offset);
    buf->size = rf_ok(read) ? size : 0;
    return read.rc == RF_TRUNCATED ? rf_result(RF_CORRUPT) : read;
}

/* Reads the index or the filter, and checks it; ret_payload points into buf. */
static struct rf_result load_block(const struct rf_sst *sst, enum rf_sst_kind kind, uint64_t offset,
                                   uint64_t size, struct rf_buf *buf, struct rf_slice *ret_payload)
{
    struct rf_sst_block_head head;
    RF_TRY(read_bytes(sst, offset, size, false, buf));
    return rf_sst_block_check(rf_buf_slice(buf), kind, sst->info.file, offset, &head, ret_payload);
}

static struct rf_result load_footer(struct rf_sst *sst, uint64_t file)
{
    uint8_t  footer[RF_SST_FOOTER];
    uint64_t size = 0;
    RF_TRY(sst->fs.ops->size(sst->fs.context, sst->file, &size));
    if (size < RF_SST_FOOTER) {
        return rf_result(RF_CORRUPT);
    }
    RF_TRY(sst->fs.ops->pread(sst->fs.context, sst->file, footer, sizeof(footer),
                              size - sizeof(footer)));
    RF_TRY(rf_sst_footer_decode(footer, &sst->info));
    sst->max_hlc = sst->info.max_hlc;
    sst->first_token = sst->info.first_token;
    sst->last_token = sst->info.last_token;
    sst->bloom_seed = sst->info.bloom_seed;
    bool fits = sst->info.file == file && sst->info.file_size == size && sst->info.rows != 0;
    return rf_result(fits ? RF_OK : RF_CORRUPT);
}

/* The bucket of a token between the file's first and last. */
static uint64_t bucket_of(const struct rf_sst *sst, uint64_t token)
{
    rf_slow_assert(token >= sst->first_token);
    return (token - sst->first_token) >> sst->radix_shift;
}

/* A table over the high bits of the tokens, so that a search begins among a few blocks: about one per
 * bucket when tokens are uniform, those of one range when they lie in ranges; never more than all. */
static struct rf_result make_radix(struct rf_sst *sst)
{
    uint64_t n = sst->info.n_blocks;
    uint64_t span = sst->info.last_token - sst->info.first_token;
    if (sst->info.last_token < sst->info.first_token || n > UINT32_MAX) {
        return rf_result(RF_CORRUPT);
    }
    while (span >> sst->radix_shift > n) {
        sst->radix_shift++;
    }
    sst->n_buckets = (span >> sst->radix_shift) + 1;
    rf_assert(sst->n_buckets <= n + 1);
    sst->radix = RF_NEW_ARRAY(uint32_t, sst->n_buckets + 1);
    if (sst->radix == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    uint64_t bucket = 0;
    uint64_t last = sst->info.first_token;
    for (uint64_t i = 0; i < n; i++) {
        uint64_t token = sst->fences[i].first_token;
        if (token < last || token > sst->info.last_token) {
            return rf_result(RF_CORRUPT);
        }
        last = token;
        for (; bucket <= bucket_of(sst, token); bucket++) {
            sst->radix[bucket] = (uint32_t)i;
        }
    }
    for (; bucket <= sst->n_buckets; bucket++) {
        sst->radix[bucket] = (uint32_t)n;
    }
    return rf_result(RF_OK);
}

static struct rf_result load_filter(struct rf_sst *sst)
{
    struct rf_result loaded = load_block(sst, RF_SST_BLOOM, sst->info.bloom_offset,
                                         sst->info.bloom_size, &sst->bloom_block, &sst->bloom);
    sst->bloom_damaged =
        loaded.rc == RF_CORRUPT || (rf_ok(loaded) && sst->bloom.size % RF_BLOOM_LINE != 0);
    if (sst->bloom_damaged) {
        sst->bloom = rf_slice(NULL, 0); /* "may hold" every key */
        return rf_result(RF_OK);
    }
    return loaded;
}

static struct rf_result make_fences(struct rf_sst *sst, struct rf_slice index)
{
    uint64_t n = sst->info.n_blocks;
    uint64_t n_groups = rf_sst_n_groups(n);
    if (n == 0 || index.size / RF_SST_INDEX_ENTRY < n ||
        index.size != n * RF_SST_INDEX_ENTRY + (sst->info.ungrouped ? 0 : n_groups * 8)) {
        return rf_result(RF_CORRUPT);
    }
    sst->fences = RF_NEW_ARRAY(struct fence, n + 1);
    sst->newest = RF_NEW_ARRAY(uint64_t, n_groups);
    if (sst->fences == NULL || sst->newest == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    for (uint64_t i = 0; i < n_groups; i++) {
        sst->newest[i] = sst->info.ungrouped
                             ? sst->info.max_hlc
                             : rf_load_le(index.data + n * RF_SST_INDEX_ENTRY + i * 8, 8);
    }
    for (uint64_t i = 0; i < n; i++) {
        struct rf_sst_index_entry entry = rf_sst_index_get(index.data + i * RF_SST_INDEX_ENTRY);
        sst->fences[i] = (struct fence){.first_token = entry.first_token,
                                        .offset = entry.offset & INT64_MAX,
                                        .continues = entry.continues};
    }
    sst->fences[n] = (struct fence){.first_token = sst->info.last_token,
                                    .offset = sst->info.index_offset & INT64_MAX};
    return rf_result(RF_OK);
}

static struct rf_result load_index(struct rf_sst *sst)
{
    struct rf_slice  index;
    struct rf_buf    block = {0};
    struct rf_result result =
        load_block(sst, RF_SST_INDEX, sst->info.index_offset, sst->info.index_size, &block, &index);
    if (rf_ok(result)) {
        result = make_fences(sst, index);
    }
    rf_buf_fini(&block);
    return result;
}

static struct rf_result load_parts(struct rf_sst *sst)
{
    RF_TRY(load_index(sst));
    RF_TRY(make_radix(sst));
    return sst->info.bloom_size == 0 ? rf_result(RF_OK) : load_filter(sst);
}

struct rf_result rf_sst_open_or_why(struct rf_fs fs, const char *path, uint64_t file,
                                    struct rf_sst **ret_sst, struct rf_sst_fault *ret_why)
{
    struct rf_sst *sst = RF_NEW(struct rf_sst);
    if (sst == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    sst->fs = fs;
    struct rf_result result = fs.ops->open(fs.context, path, RF_OPEN_READ, &sst->file);
    if (!rf_ok(result)) {
        rf_mem_free(sst);
        return result;
    }
    sst->magic = SST_MAGIC;
    uint64_t size = 0;
    result = fs.ops->size(fs.context, sst->file, &size);
    *ret_why = (struct rf_sst_fault){"footer", size < RF_SST_FOOTER ? 0 : size - RF_SST_FOOTER};
    if (rf_ok(result)) {
        result = load_footer(sst, file);
    }
    if (rf_ok(result)) {
        *ret_why = (struct rf_sst_fault){"index", sst->info.index_offset};
        result = load_parts(sst);
    }
    if (!rf_ok(result)) {
        rf_sst_close(sst);
        return result;
    }
    *ret_sst = sst;
    return rf_result(RF_OK);
}

struct rf_result rf_sst_open(struct rf_fs fs, const char *path, uint64_t file,
                             struct rf_sst **ret_sst)
{
    struct rf_sst_fault why;
    return rf_sst_open_or_why(fs, path, file, ret_sst, &why);
}

void rf_sst_close(struct rf_sst *sst)
{
    if (sst == NULL) {
        return;
    }
    rf_assert(sst->magic == SST_MAGIC);
    sst->fs.ops->close(sst->fs.context, sst->file);
    rf_mem_free(sst->fences);
    rf_mem_free(sst->newest);
    rf_mem_free(sst->radix);
    rf_buf_fini(&sst->bloom_block);
    rf_mem_free((void *)atomic_load(&sst->given_up));
    sst->magic = 0;
    rf_mem_free(sst);
}

const struct rf_sst_info *rf_sst_info(const struct rf_sst *sst)
{
    rf_assert(sst->magic == SST_MAGIC);
    return &sst->info;
}

uint64_t rf_sst_max_hlc(const struct rf_sst *sst)
{
    rf_assert(sst->magic == SST_MAGIC);
    return sst->max_hlc;
}

size_t rf_sst_memory(const struct rf_sst *sst)
{
    return sizeof(*sst) + (sst->info.n_blocks + 1) * sizeof(*sst->fences) +
           rf_sst_n_groups(sst->info.n_blocks) * sizeof(*sst->newest) + sst->bloom_block.cap +
           (sst->n_buckets + 1) * sizeof(*sst->radix);
}

bool rf_sst_filter_damaged(const struct rf_sst *sst)
{
    return sst->bloom_damaged;
}

bool rf_sst_covers(const struct rf_sst *sst, uint64_t token)
{
    return token >= sst->first_token && token <= sst->last_token;
}

uint64_t rf_sst_key_hash(uint64_t token, struct rf_slice key)
{
    return rf_hash64(key, token);
}

bool rf_sst_may_hold(const struct rf_sst *sst, uint64_t token, uint64_t key_hash)
{
    rf_assert(sst->magic == SST_MAGIC);
    return rf_sst_covers(sst, token) &&
           rf_bloom_may_hold(sst->bloom, rf_sst_filter_hash(key_hash, sst->bloom_seed));
}

void rf_sst_prefetch(const struct rf_sst *sst, uint64_t token, uint64_t key_hash)
{
    if (rf_sst_covers(sst, token)) {
        rf_bloom_prefetch(sst->bloom, rf_sst_filter_hash(key_hash, sst->bloom_seed));
        __builtin_prefetch(&sst->radix[bucket_of(sst, token)]);
    }
}

/* ---- Blocks ------------------------------------------------------------------------------- */

static struct fence *fence_at(const struct rf_sst *sst, uint64_t number)
{
    rf_assert(number < sst->info.n_blocks);
    return &sst->fences[number];
}

/* Returns the size of a data block, which ends at the next block or at the index. A damaged index may give UINT64_MAX,
 * which read_bytes refuses. */
static uint64_t size_of_block(const struct rf_sst *sst, uint64_t number)
{
    const struct fence *fence = fence_at(sst, number);
    return fence[1].offset < fence->offset ? UINT64_MAX : fence[1].offset - fence->offset;
}

void rf_sst_block_tokens(const struct rf_sst *sst, uint64_t number, uint64_t *ret_first,
                         uint64_t *ret_last)
{
    /* Rows of the next block's first token may be in both blocks. */
    *ret_first = fence_at(sst, number)->first_token;
    *ret_last = fence_at(sst, number)[1].first_token;
}

/* The first block in which a row of this token may be; the token is one between first and last. */
static uint64_t find_block(const struct rf_sst *sst, uint64_t token)
{
    uint64_t bucket = token < sst->first_token ? 0 : bucket_of(sst, token);
    uint64_t low = sst->radix[bucket]; /* becomes the first block with first_token >= token */
    uint64_t high = sst->radix[bucket + 1];
    rf_slow_assert(bucket < sst->n_buckets && low <= high && high <= sst->info.n_blocks);
    while (low < high) {
        uint64_t middle = low + (high - low) / 2;
        if (fence_at(sst, middle)->first_token < token) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    bool starts = low < sst->info.n_blocks && fence_at(sst, low)->first_token == token &&
                  !fence_at(sst, low)->continues;
    return low == 0 || starts ? low : low - 1;
}

/* Decompresses the first `size` bytes of the block's body, unless that is done. The rest stays compressed. */
static struct rf_result need_body(struct rf_sst_block *block, size_t size)
{
    if (size <= block->body.size) {
        return rf_result(RF_OK);
    }
    if (!block->is_packed || size > block->rows.body_size) {
        return rf_result(RF_CORRUPT);
    }
    rf_buf_clear(&block->raw);
    uint8_t *to = rf_buf_reserve(&block->raw, block->rows.body_size);
    if (to == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    int raw = (int)block->rows.body_size;
    int n = size == block->rows.body_size
                ? LZ4_decompress_safe((const char *)block->packed.data, (char *)to,
                                      (int)block->packed.size, raw)
                : LZ4_decompress_safe_partial((const char *)block->packed.data, (char *)to,
                                              (int)block->packed.size, (int)size, raw);
    if (n < 0 || (size_t)n < size) {
        return rf_result(RF_CORRUPT);
    }
    rf_assert((size_t)n <= block->rows.body_size);
    block->raw.size = (size_t)n;
    block->body = rf_buf_slice(&block->raw);
    return rf_result(RF_OK);
}

/* Opens the row directory of a block that was read and checked. Decompresses nothing. */
static struct rf_result take_rows(const struct rf_sst *sst, struct rf_sst_block *block,
                                  struct rf_slice payload, size_t raw_size)
{
    bool is_packed = payload.size != raw_size;
    RF_TRY(rf_sst_rows_open(payload, raw_size, fence_at(sst, block->number)->first_token,
                            sst->info.token_seed, &block->rows));
    size_t directory = block->rows.directory_size;
    block->packed = rf_slice(payload.data + directory, payload.size - directory);
    block->is_packed = is_packed;
    block->body = is_packed ? rf_slice(NULL, 0) : block->packed;
    rf_assert(is_packed || block->body.size == block->rows.body_size);
    return rf_result(RF_OK);
}

void rf_sst_give_up_block(struct rf_sst *sst, uint64_t number)
{
    _Atomic uint8_t *given_up = atomic_load(&sst->given_up);
    rf_assert(number < sst->info.n_blocks);
    if (given_up == NULL) {
        given_up = RF_NEW_ARRAY(_Atomic uint8_t, sst->info.n_blocks);
        if (given_up == NULL) {
            return; /* without memory the block stays readable */
        }
        atomic_store(&sst->given_up, given_up);
    }
    atomic_store(&given_up[number], 1);
}

bool rf_sst_block_given_up(const struct rf_sst *sst, uint64_t number)
{
    const _Atomic uint8_t *given_up = atomic_load_explicit(&sst->given_up, memory_order_acquire);
    return given_up != NULL && atomic_load(&given_up[number]) != 0;
}

/* Finds the bytes of a data block in block->stored, or reads them. A walk reads the following blocks with them. If that fails,
 * the block is read alone, so that a fault of another block is not blamed on it. */
static struct rf_result find_bytes(const struct rf_sst *sst, uint64_t number,
                                   struct rf_sst_block *block, struct rf_slice *ret_bytes)
{
    struct rf_buf *stored = &block->stored;
    uint64_t       offset = fence_at(sst, number)->offset;
    uint64_t       size = size_of_block(sst, number);
    bool is_there = block->ahead != 0 && stored->size != 0 && offset >= block->stored_at &&
                    size <= stored->size && offset - block->stored_at <= stored->size - size;
    if (!is_there) {
        uint64_t left = offset < sst->info.index_offset ? sst->info.index_offset - offset : 0;
        uint64_t wanted = block->ahead < left ? block->ahead : left;
        block->stored_at = offset;
        if (wanted <= size || !rf_ok(read_bytes(sst, offset, wanted, block->cached_only, stored))) {
            RF_TRY(read_bytes(sst, offset, size, block->cached_only, stored));
        }
    }
    rf_assert(offset - block->stored_at + size <= stored->size);
    *ret_bytes = rf_slice(stored->data + (offset - block->stored_at), size);
    return rf_result(RF_OK);
}

/* Reads and checks a data block; its body is unpacked when rows are taken out. */
static struct rf_result read_block(const struct rf_sst *sst, uint64_t number,
                                   struct rf_sst_block *block)
{
    struct rf_sst_block_head head;
    struct rf_slice          payload;
    size_t                   raw_size = 0;
    block->rows.n = 0;
    block->number = number;
    if (rf_sst_block_given_up(sst, number)) {
        return rf_result(RF_CORRUPT);
    }
    uint64_t *place = &fence_at(sst, number)->place;
    bool      old = false;
    if (block->cache != NULL &&
        rf_block_cache_get(block->cache, *place, &payload, &raw_size, &old)) {
        block->hits++;
        if (old) {
            block->fresh = (struct rf_sst_fresh){place, payload, raw_size};
        }
        return take_rows(sst, block, payload, raw_size);
    }
    block->fresh.place = NULL; /* its bytes are written over */
    struct rf_slice  bytes;
    struct rf_result loaded = find_bytes(sst, number, block, &bytes);
    block->reads += loaded.rc != RF_PENDING;
    RF_TRY(loaded);
    RF_TRY(rf_sst_block_check(bytes, RF_SST_DATA, sst->info.file, fence_at(sst, number)->offset,
                              &head, &payload));
    RF_TRY(take_rows(sst, block, payload, head.raw_size));
    block->fresh = (struct rf_sst_fresh){place, payload, head.raw_size};
    return rf_result(RF_OK);
}

void rf_sst_block_offer(struct rf_sst_block *block, struct rf_block_cache *cache)
{
    if (block->fresh.place != NULL && cache != NULL) {
        rf_block_cache_offer(cache, block->fresh.place, block->fresh.payload,
                             block->fresh.raw_size);
        block->fresh.place = NULL;
    }
}

void rf_sst_block_fini(struct rf_sst_block *block)
{
    rf_buf_fini(&block->stored);
    rf_buf_fini(&block->raw);
    *block = (struct rf_sst_block){0};
}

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

/* Is the block's first row above (token, key)? Leaves the block loaded. */
static struct rf_result starts_after(const struct rf_sst *sst, uint64_t number,
                                     struct rf_sst_block *block, uint64_t token,
                                     struct rf_slice key, bool *ret_after)
{
    struct rf_row row;
    uint64_t      row_token = 0;
    RF_TRY(read_block(sst, number, block));
    RF_TRY(row_at(block, 0, &row_token, &row));
    *ret_after = compare_places(row_token, row.key, token, key) > 0;
    return rf_result(RF_OK);
}

/* Loads the block in which (token, key) is or would be. Many blocks may share one token (all hints
 * for a node do): then the tokens in the index are equal, and the first keys of the blocks are compared. */
static struct rf_result load_place(const struct rf_sst *sst, struct rf_sst_block *block,
                                   uint64_t token, struct rf_slice key, uint64_t *ret_number)
{
    uint64_t low = find_block(sst, token);
    uint64_t high = low + 1; /* becomes the first block that starts above the place */
    uint64_t loaded = UINT64_MAX;
    rf_assert(low < sst->info.n_blocks);
    while (high < sst->info.n_blocks && fence_at(sst, high)->first_token <= token) {
        uint64_t step = high - low;
        high = high + step < sst->info.n_blocks ? high + step : sst->info.n_blocks;
    }
    while (high - low > 1) {
        uint64_t middle = low + (high - low) / 2;
        bool     after = fence_at(sst, middle)->first_token > token;
        if (!after) {
            RF_TRY(starts_after(sst, middle, block, token, key, &after));
            loaded = middle;
        }
        if (after) {
            high = middle;
        } else {
            low = middle;
        }
    }
    rf_assert(low < sst->info.n_blocks);
    *ret_number = low;
    return loaded == low ? rf_result(RF_OK) : read_block(sst, low, block);
}

struct rf_result rf_sst_get(const struct rf_sst *sst, struct rf_sst_block *block, uint64_t token,
                            struct rf_slice key, struct rf_row *ret_row)
{
    rf_assert(sst->magic == SST_MAGIC);
    uint64_t at = 0;
    uint32_t number = 0;
    bool     found = false;
    if (!rf_sst_covers(sst, token)) {
        return rf_result(RF_NOT_FOUND);
    }
    RF_TRY(load_place(sst, block, token, key, &at));
    RF_TRY(find_row(block, token, key, &number, ret_row, &found));
    return rf_result(found ? RF_OK : RF_NOT_FOUND);
}

/* ---- Checking ----------------------------------------------------------------------------- */

struct rf_result rf_sst_check_block(const struct rf_sst *sst, uint64_t number,
                                    struct rf_sst_block *block, uint64_t *ret_offset,
                                    uint64_t *ret_rows)
{
    uint64_t      first = 0;
    uint64_t      last = 0;
    uint64_t      before_token = 0;
    struct rf_row before = {0};
    struct rf_row row;
    rf_sst_block_tokens(sst, number, &first, &last);
    *ret_offset = fence_at(sst, number)->offset;
    RF_TRY(read_block(sst, number, block));
    *ret_rows = block->rows.n;
    RF_TRY(need_body(block, block->rows.body_size)); /* whole at once: rows borrow it */
    for (uint32_t i = 0; i < block->rows.n; i++) {
        uint64_t token = 0;
        RF_TRY(row_at(block, i, &token, &row));
        bool ordered =
            i == 0 ? token == first : compare_places(token, row.key, before_token, before.key) > 0;
        if (!ordered || token > last ||
            !rf_sst_may_hold(sst, token, rf_sst_key_hash(token, row.key))) {
            return rf_result(RF_CORRUPT);
        }
        before_token = token;
        before = row;
    }
    return rf_result(RF_OK);
}

/* ---- Iterator ----------------------------------------------------------------------------- */

/* The first block from `number` on that may have a version above iter->above. */
static uint64_t skip_old(const struct rf_sst_iter *iter, uint64_t number)
{
    const struct rf_sst *sst = iter->sst;
    while (number < sst->info.n_blocks && sst->newest[number / RF_SST_GROUP] <= iter->above) {
        number = (number / RF_SST_GROUP + 1) * RF_SST_GROUP;
    }
    return number;
}

/* Loads the row under the iterator, from the next block when this one is used up. */
static struct rf_result settle(struct rf_sst_iter *iter)
{
    if (iter->at_row == iter->block.rows.n) {
        iter->at_block = skip_old(iter, iter->at_block + 1);
        if (iter->at_block >= iter->sst->info.n_blocks) {
            iter->end = true;
            return rf_result(RF_OK);
        }
        /* The further a walk has come since its last seek, the more it reads ahead. */
        uint32_t ahead = iter->block.ahead + AHEAD_STEP;
        iter->block.ahead = ahead < AHEAD_MAX ? ahead : AHEAD_MAX;
        RF_TRY(read_block(iter->sst, iter->at_block, &iter->block));
        iter->at_row = 0;
    }
    rf_assert(iter->at_row < iter->block.rows.n);
    /* A walk takes all of the block: it is unpacked once. */
    RF_TRY(need_body(&iter->block, iter->block.rows.body_size));
    uint64_t token = 0;
    RF_TRY(row_at(&iter->block, iter->at_row, &token, &iter->row));
    if (token < iter->token || token > fence_at(iter->sst, iter->at_block)[1].first_token) {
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
    bool is_here =
        iter->at_block < sst->info.n_blocks && token < fence_at(sst, iter->at_block)[1].first_token;
    if (!is_here) {
        iter->block.ahead = iter->block.ahead == 0 ? 0 : AHEAD_STEP;
        struct rf_result loaded = load_place(sst, &iter->block, token, key, &iter->at_block);
        if (!rf_ok(loaded)) {
            iter->at_block = iter->block.number;
            return loaded;
        }
    }
    RF_TRY(find_row(&iter->block, token, key, &iter->at_row, &iter->row, &found));
    return settle(iter);
}

struct rf_result rf_sst_seek(const struct rf_sst *sst, uint64_t token, struct rf_slice key,
                             bool cached_only, struct rf_sst_iter *ret_iter)
{
    rf_assert(sst->magic == SST_MAGIC);
    *ret_iter =
        (struct rf_sst_iter){.sst = sst, .block.cached_only = cached_only, .at_block = UINT64_MAX};
    return rf_sst_seek_on(ret_iter, token, key);
}

struct rf_result rf_sst_next(struct rf_sst_iter *iter)
{
    rf_assert(!iter->end);
    rf_assert(iter->at_row < iter->block.rows.n);
    iter->at_row++;
    return settle(iter);
}

struct rf_result rf_sst_next_block(struct rf_sst_iter *iter)
{
    rf_assert(!iter->end);
    iter->at_row = iter->block.rows.n;
    return settle(iter);
}

void rf_sst_iter_fini(struct rf_sst_iter *iter)
{
    rf_sst_block_fini(&iter->block);
    iter->end = true;
}
