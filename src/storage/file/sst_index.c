/* Loads and searches the index and the Bloom filter of an SSTable section. They come from the block cache, or else from the file. */
#include "base/assert.h"
#include "base/hash.h"
#include "base/log.h"
#include "format/codec.h"
#include "storage/file/bloom.h"
#include "storage/file/sst_private.h"

/* The most Bloom filters probed for a token whose rows span several sections. */
#define PROBES_MAX 8u
#define OFFERS_MAX (256u * 1024) /* the most bytes queued for insertion into the block cache */
/* The usual maximum error, in blocks, of a position interpolated from the token. */
#define GUESS_OFF 4u

/* ---- The block cache ---------------------------------------------------------------------- */

/* A queued insertion into the block cache. It is stored in block->offers, followed by `size` bytes. */
struct offer {
    uint64_t *place;
    size_t    size; /* 0 means refresh: the block is cached, but about to be evicted */
};

/* Defers an insertion into the block cache until the lookup is over, because it may overwrite a row that the lookup has found in the cache. */
static void plan_offer(struct rf_sst_block *block, uint64_t *place, struct rf_slice bytes)
{
    struct offer offer = {place, bytes.size};
    if ((block->cache != NULL || block->for_cache) && block->offers.size < OFFERS_MAX &&
        rf_buf_reserve(&block->offers, sizeof(offer) + bytes.size) != NULL) {
        rf_buf_append(&block->offers, &offer, sizeof(offer));
        rf_buf_append_slice(&block->offers, bytes);
    }
}

/* Returns the cached bytes at `place`, or NULL on a cache miss. An entry that is close to eviction is queued for a refresh. */
static const void *find_cached(struct rf_sst_block *block, uint64_t *place)
{
    const void *bytes = block->cache == NULL ? NULL : rf_block_cache_at(block->cache, *place);
    if (bytes != NULL && rf_block_cache_is_old(block->cache, *place)) {
        plan_offer(block, place, rf_slice(NULL, 0));
    }
    return bytes;
}

/* Returns the index field that holds the data block's location in the cache, or NULL if the index is not in memory. */
static uint64_t *place_of(const struct rf_sst_fresh *fresh, struct rf_block_cache *cache)
{
    const struct rf_sst *sst = fresh->sst;
    struct rf_sst_index *index =
        sst->old_indexes != NULL
            ? rf_sst_old_index(sst, fresh->section)
            : rf_block_cache_at(cache, sst->sections[fresh->section].index_place);
    return index == NULL ? NULL : &index->fences[fresh->slot].place;
}

static void offer_data(const struct rf_sst_fresh *fresh, struct rf_block_cache *cache)
{
    uint64_t *kept = place_of(fresh, cache);
    if (kept == NULL) {
        return;
    }
    uint64_t place = *kept;
    rf_block_cache_offer(cache, &place, fresh->payload, fresh->raw_size);
    /* Look it up again, because the insertion may have evicted the index. */
    kept = place_of(fresh, cache);
    if (kept != NULL) {
        *kept = place;
    }
}

void rf_sst_block_offer(struct rf_sst_block *block, struct rf_block_cache *cache)
{
    struct offer offer;
    for (size_t at = 0; cache != NULL && at < block->offers.size; at += offer.size) {
        memcpy(&offer, block->offers.data + at, sizeof(offer));
        at += sizeof(offer);
        rf_block_cache_offer_index(cache, offer.place,
                                   rf_slice(block->offers.data + at, offer.size));
    }
    if (cache != NULL && block->fresh.sst != NULL) {
        offer_data(&block->fresh, cache);
    }
    if (block->offers.size != 0) {
        rf_buf_clear(&block->offers);
    }
    block->fresh.sst = NULL;
    block->index.offered = false;
}

static bool holds(const struct rf_sst_piece *piece, const struct rf_sst *sst, uint32_t section)
{
    return piece->valid && piece->file == sst->info.file && piece->section == section;
}

/* Clears a buffer for an index or Bloom filter, and assigns it to this SSTable section. It is not valid until it has been loaded. */
static void reuse(struct rf_sst_piece *piece, const struct rf_sst *sst, uint32_t section)
{
    rf_buf_clear(&piece->bytes);
    piece->file = sst->info.file;
    piece->section = section;
    piece->valid = piece->offered = false;
}

/* ---- Indexes ------------------------------------------------------------------------------ */

static size_t size_without_keys(const struct rf_sst *sst, uint32_t n_blocks)
{
    return (size_t)n_blocks * RF_SST_INDEX_ENTRY + rf_sst_n_groups(n_blocks) * 8 +
           (sst->info.lacks_ages ? 0 : n_blocks);
}

/* Decodes the index of a section. Returns false if it is inconsistent with the top index. */
static bool decode_index(const struct rf_sst *sst, uint32_t number, struct rf_slice payload,
                         struct rf_sst_index *ret_index)
{
    const struct rf_sst_section *section = &sst->sections[number];
    uint32_t                     n = rf_sst_section_blocks(sst, number);
    size_t                       size = size_without_keys(sst, n);
    if (payload.size < size ||
        (payload.size > size && (sst->info.parts & RF_SST_SEPARATORS) == 0)) {
        return false;
    }
    uint64_t offset =
        number == 0 ? 0
                    : section[-1].index_offset + section[-1].index_size + section[-1].filter_size;
    uint64_t token = section->first_token;
    bool     ordered = true;
    for (uint32_t i = 0; i < n; i++) {
        struct rf_sst_index_entry entry =
            rf_sst_index_get(payload.data + (size_t)i * RF_SST_INDEX_ENTRY);
        ret_index->fences[i] =
            (struct rf_sst_fence){.first_token = entry.first_token,
                                  .offset = offset & RF_SST_OFFSET_MAX,
                                  .age = sst->info.lacks_ages ? 0 : payload.data[size - n + i],
                                  .continues = entry.continues};
        ordered = ordered && entry.first_token >= token;
        token = entry.first_token;
        offset += entry.size;
    }
    ret_index->fences[n] = (struct rf_sst_fence){.first_token = section[1].first_token,
                                                 .offset = offset & RF_SST_OFFSET_MAX};
    memset(ret_index->newest, 0, sizeof(ret_index->newest));
    for (uint32_t i = 0; i < rf_sst_n_groups(n); i++) {
        ret_index->newest[i] =
            rf_load_le(payload.data + (size_t)n * RF_SST_INDEX_ENTRY + (size_t)i * 8, 8);
    }
    return ordered && ret_index->fences[0].first_token == section->first_token &&
           token <= section[1].first_token && offset == section->index_offset;
}

/* Appends the separator keys to a decoded index of n blocks, which has room for their offsets. Returns false if keys are missing.
 * @param payload is in the same buffer, beyond its current size */
static bool take_separators(const struct rf_sst *sst, struct rf_buf *bytes, uint32_t n,
                            struct rf_slice payload)
{
    const struct rf_sst_index *index = (const void *)bytes->data;
    size_t                     size = payload.size - size_without_keys(sst, n);
    struct rf_reader           keys = rf_reader(rf_slice(bytes->data + bytes->size, size));
    memmove(bytes->data + bytes->size, payload.data + size_without_keys(sst, n), size);
    bytes->size += size;
    for (size_t i = 0; i < n; i++) {
        size_t at = 0;
        if (index->fences[i].continues) {
            at = bytes->size - keys.rest.size;
            (void)rf_get_slice16(&keys);
        }
        rf_store_le(bytes->data + rf_sst_index_memory(n) + 4 * i, at, 4);
    }
    return !keys.bad;
}

static struct rf_slice separator_of(const struct rf_sst_index *index, uint32_t n, size_t slot)
{
    const uint8_t *bytes = (const uint8_t *)index;
    size_t         at = rf_load_le(bytes + rf_sst_index_memory(n) + 4 * slot, 4);
    return rf_slice(bytes + at + 2, at == 0 ? 0 : rf_load_le(bytes + at, 2));
}

static struct rf_sst_extent extent_of_section(const struct rf_sst *sst, uint32_t number)
{
    const struct rf_sst_section *section = &sst->sections[number];
    return (struct rf_sst_extent){.first_token = section->first_token,
                                  .last_token = section[1].first_token,
                                  .offset = section->index_offset,
                                  .size = section->index_size,
                                  .section = number,
                                  .number = section->first_block,
                                  .end = section[1].first_block,
                                  .is_index = true};
}

static struct rf_result read_index(const struct rf_sst *sst, uint32_t number,
                                   struct rf_sst_block *block)
{
    const struct rf_sst_section *section = &sst->sections[number];
    struct rf_buf               *bytes = &block->index.bytes;
    const struct rf_sst_extent   extent = extent_of_section(sst, number);
    uint32_t                     n = rf_sst_section_blocks(sst, number);
    size_t          memory = rf_sst_index_memory(n) + (sst->separators != NULL ? 4 * n : 0);
    struct rf_slice payload;
    if (rf_sst_given_up(sst, &extent)) {
        /* All blocks of the section are already recorded as lost. Skip the read, which a bad disk may take long to fail. */
        return rf_result(RF_CORRUPT);
    }
    reuse(&block->index, sst, number);
    if (rf_buf_reserve(bytes, memory) == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    bytes->size = memory; /* the stored index is read in after the space for the decoded one */
    RF_TRY(rf_sst_read_plain(sst, RF_SST_INDEX, section->index_offset, section->index_size,
                             block->cached_only, bytes, &payload));
    block->index.valid = decode_index(sst, number, payload, (void *)bytes->data);
    bytes->size = memory;
    if (block->index.valid && sst->separators != NULL) {
        block->index.valid = take_separators(sst, bytes, n, payload);
    }
    return rf_result(block->index.valid ? RF_OK : RF_CORRUPT);
}

/* Returns the section's index if it is in memory, or else NULL. */
static const struct rf_sst_index *find_index(const struct rf_sst *sst, uint32_t section,
                                             struct rf_sst_block *block)
{
    return sst->old_indexes != NULL ? rf_sst_old_index(sst, section)
                                    : find_cached(block, &sst->sections[section].index_place);
}

struct rf_result rf_sst_load_index(const struct rf_sst *sst, uint32_t number,
                                   struct rf_sst_block        *block,
                                   const struct rf_sst_index **ret_index)
{
    struct rf_sst_section     *section = &sst->sections[number];
    const struct rf_sst_index *index = find_index(sst, number, block);
    if (index != NULL) {
        *ret_index = index;
        return rf_result(RF_OK);
    }
    struct rf_result read =
        holds(&block->index, sst, number) ? rf_result(RF_OK) : read_index(sst, number, block);
    if (!rf_ok(read)) {
        block->rows.n = 0;
        block->at = extent_of_section(sst, number);
        return read;
    }
    if (!block->index.offered) {
        plan_offer(block, &section->index_place, rf_buf_slice(&block->index.bytes));
        block->index.offered = true;
    }
    *ret_index = (const void *)block->index.bytes.data;
    return read;
}

static bool begins_before(const struct rf_sst_fence *fence, uint64_t token)
{
    return fence->first_token < token || (fence->first_token == token && !fence->continues);
}

static uint32_t find_first_slot(const struct rf_sst *sst, uint32_t number,
                                const struct rf_sst_index *index, uint64_t token)
{
    const struct rf_sst_section *section = &sst->sections[number];
    uint32_t low = 0, high = rf_sst_section_blocks(sst, number); /* the result is in [low, high) */
    /* Tokens are uniform hashes, so interpolation predicts their position. That saves most CPU cache misses of a binary search. */
    if (token > section->first_token && token < section[1].first_token) {
        double   share = (double)(token - section->first_token) /
                         (double)(section[1].first_token - section->first_token);
        uint32_t guess = (uint32_t)(share * high);
        __builtin_prefetch(&index->fences[guess]);
        if (guess > GUESS_OFF && begins_before(&index->fences[guess - GUESS_OFF], token)) {
            low = guess - GUESS_OFF;
        }
        if (guess + GUESS_OFF < high && !begins_before(&index->fences[guess + GUESS_OFF], token)) {
            high = guess + GUESS_OFF;
        }
    }
    while (high - low > 1) {
        uint32_t middle = low + (high - low) / 2;
        bool     before = begins_before(&index->fences[middle], token);
        low = before ? middle : low;
        high = before ? high : middle;
    }
    return low;
}

uint32_t rf_sst_find_slot(const struct rf_sst *sst, uint32_t section,
                          const struct rf_sst_index *index, uint64_t token, struct rf_slice key)
{
    uint32_t low = find_first_slot(sst, section, index, token);
    uint32_t n = rf_sst_section_blocks(sst, section);
    if (index->fences[low + 1].first_token != token || sst->separators == NULL) {
        return low;
    }
    for (uint32_t high = n; high - low > 1;) {
        uint32_t middle = low + (high - low) / 2;
        bool     before = index->fences[middle].first_token == token &&
                          rf_slice_cmp(separator_of(index, n, middle), key) <= 0;
        low = before ? middle : low;
        high = before ? high : middle;
    }
    return low;
}

struct rf_sst_extent rf_sst_extent_of(const struct rf_sst *sst, uint32_t section,
                                      const struct rf_sst_index *index, uint32_t slot)
{
    const struct rf_sst_fence *fence = &index->fences[slot];
    uint32_t                   number = sst->sections[section].first_block + slot;
    uint64_t                   offset = fence->offset, end = fence[1].offset;
    return (struct rf_sst_extent){.first_token = fence->first_token,
                                  .last_token = fence[1].first_token,
                                  .offset = offset,
                                  .size = (uint32_t)(end - offset),
                                  .section = section,
                                  .number = number,
                                  .end = number + 1};
}

bool rf_sst_is_only_block(const struct rf_sst *sst, const struct rf_sst_extent *extent,
                          uint64_t token)
{
    return token < extent->last_token || sst->separators != NULL ||
           extent->end == sst->info.n_blocks;
}

/* ---- Filters ------------------------------------------------------------------------------ */

uint64_t rf_sst_key_hash(uint64_t token, struct rf_slice key)
{
    return rf_hash64(key, token);
}

static size_t filter_bytes(const struct rf_sst_section *section)
{
    return section->filter_size - RF_SST_BLOCK_HEADER;
}

static struct rf_result read_filter(const struct rf_sst *sst, uint32_t number,
                                    struct rf_sst_block *block, struct rf_slice *ret_bits)
{
    const struct rf_sst_section *section = &sst->sections[number];
    if (holds(&block->filter, sst, number)) {
        *ret_bits = rf_slice(block->filter.bytes.data + RF_SST_BLOCK_HEADER, filter_bytes(section));
        return rf_result(RF_OK);
    }
    reuse(&block->filter, sst, number);
    RF_TRY(rf_sst_read_plain(sst, RF_SST_BLOOM, section->index_offset + section->index_size,
                             section->filter_size, block->cached_only, &block->filter.bytes,
                             ret_bits));
    block->filter.valid = true;
    return rf_result(RF_OK);
}

static void note_bad_filter(const struct rf_sst *sst, struct rf_sst_section *section,
                            enum rf_rc why)
{
    if (why == RF_CORRUPT || why == RF_IO_ERROR) {
        atomic_store(&section->filter_skips, UINT8_MAX);
    }
    if (why == RF_CORRUPT && !atomic_exchange((atomic_bool *)&sst->filter_damaged, true)) {
        rf_log(RF_LOG_WARN, "filter_damaged",
               "path=\"%s\" text=\"a part of the SSTable's Bloom filter is unusable; no rows are "
               "lost, but lookups of absent keys cost a read\"",
               sst->file.path);
    }
}

/* Loads the Bloom filter of a section. An unusable filter is returned as empty, which passes every key. Returns false if the filter is not in memory and
 * the caller may not wait for the disk.
 * @param may_read if false, only the block cache is searched */
static bool load_filter(const struct rf_sst *sst, uint32_t number, struct rf_sst_block *block,
                        bool may_read, struct rf_slice *ret_bits)
{
    struct rf_sst_section *section = &sst->sections[number];
    const void            *cached = find_cached(block, &section->filter_place);
    *ret_bits = rf_slice(cached, cached == NULL ? 0 : filter_bytes(section));
    if (cached != NULL || section->filter_size == 0) {
        return true;
    }
    uint8_t rests = atomic_load(&section->filter_skips);
    if (rests != 0) {
        atomic_store(&section->filter_skips, (uint8_t)(rests - 1));
        return true;
    }
    struct rf_result read =
        may_read ? read_filter(sst, number, block, ret_bits) : rf_result(RF_PENDING);
    if (rf_ok(read)) {
        plan_offer(block, &section->filter_place, *ret_bits);
    } else {
        note_bad_filter(sst, section, read.rc);
    }
    return read.rc != RF_PENDING;
}

static enum rf_sst_probe probe(const struct rf_sst *sst, struct rf_sst_block *block, uint64_t token,
                               struct rf_slice key, uint64_t key_hash, bool may_read)
{
    uint64_t hash = rf_sst_filter_hash(key_hash, sst->bloom_seed);
    rf_assert(sst->magic == RF_SST_MAGIC);
    if (!rf_sst_covers(sst, token)) {
        return RF_SST_ABSENT;
    }
    if (sst->old_indexes != NULL) {
        return rf_bloom_may_hold(sst->old_filter, hash) ? RF_SST_MAYBE : RF_SST_ABSENT;
    }
    uint32_t first = rf_sst_section_for(sst, token, key);
    for (uint32_t section = first; section - first < PROBES_MAX; section++) {
        struct rf_slice bits;
        if (!load_filter(sst, section, block, may_read, &bits)) {
            return RF_SST_UNKNOWN;
        }
        if (rf_bloom_may_hold(bits, hash)) {
            return RF_SST_MAYBE;
        }
        if (sst->sections[section + 1].first_token != token || section + 1 == sst->n_sections ||
            sst->separators != NULL) {
            return RF_SST_ABSENT;
        }
    }
    return RF_SST_MAYBE;
}

enum rf_sst_probe rf_sst_probe(const struct rf_sst *sst, struct rf_sst_block *block, uint64_t token,
                               struct rf_slice key, uint64_t key_hash)
{
    return probe(sst, block, token, key, key_hash, true);
}

/* A token is stored in the Bloom filter of the section where its rows begin, hashed as if it had an empty key. */
enum rf_sst_probe rf_sst_probe_token(const struct rf_sst *sst, struct rf_sst_block *block,
                                     uint64_t token)
{
    const struct rf_slice none = {0};
    if (!rf_sst_filters_tokens(sst)) {
        return rf_sst_covers(sst, token) ? RF_SST_MAYBE : RF_SST_ABSENT;
    }
    return probe(sst, block, token, none, rf_sst_key_hash(token, none), true);
}

struct rf_sst_lead rf_sst_lead(const struct rf_sst *sst, struct rf_sst_block *block, uint64_t token,
                               struct rf_slice key, uint64_t key_hash)
{
    struct rf_sst_lead lead = {.probe = probe(sst, block, token, key, key_hash, false)};
    if (lead.probe == RF_SST_ABSENT) {
        return lead;
    }
    uint32_t                   section = rf_sst_section_for(sst, token, key);
    const struct rf_sst_index *index = find_index(sst, section, block);
    if (index != NULL) {
        lead.block = rf_sst_extent_of(sst, section, index,
                                      rf_sst_find_slot(sst, section, index, token, key));
        lead.has_block = rf_sst_is_only_block(sst, &lead.block, token);
    }
    if (!lead.has_block) {
        lead.block.number = sst->sections[section].first_block;
        lead.block.end =
            sst->sections[sst->separators != NULL ? section + 1 : sst->n_sections].first_block;
    }
    return lead;
}

void rf_sst_prefetch(const struct rf_sst *sst, struct rf_block_cache *cache, uint64_t token,
                     uint64_t key_hash)
{
    if (!rf_sst_covers(sst, token)) {
        return;
    }
    struct rf_slice bits = sst->old_filter;
    if (sst->old_indexes == NULL && cache != NULL) {
        const struct rf_sst_section *section = &sst->sections[rf_sst_find_section(sst, token)];
        const void                  *cached = rf_block_cache_at(cache, section->filter_place);
        bits = rf_slice(cached, cached == NULL ? 0 : filter_bytes(section));
    }
    rf_bloom_prefetch(bits, rf_sst_filter_hash(key_hash, sst->bloom_seed));
}

struct rf_slice rf_sst_filter_to_check(const struct rf_sst *sst, uint32_t number,
                                       struct rf_sst_block *block)
{
    const struct rf_sst_section *section = &sst->sections[number];
    uint64_t                     offset = section->index_offset + section->index_size;
    struct rf_slice              bits = sst->old_filter;
    if (section->filter_size != 0 && block->bad_filter != offset) {
        enum rf_rc rc = read_filter(sst, number, block, &bits).rc;
        block->bad_filter = rc == RF_CORRUPT || rc == RF_IO_ERROR ? offset : block->bad_filter;
    }
    return bits;
}
