/* Opens an SSTable, and implements the queries that need no disk read. The footer and the list of sections stay in memory. */
#include "base/assert.h"
#include "base/mem.h"
#include "format/codec.h"
#include "storage/file/bloom.h"
#include "storage/file/sst_private.h"

struct rf_result rf_sst_read(const struct rf_sst *sst, uint64_t offset, uint64_t size,
                             bool cached_only, struct rf_buf *buf)
{
    if (size > sst->info.file_size || offset > sst->info.file_size - size) {
        return rf_result(RF_CORRUPT);
    }
    uint8_t *to = rf_buf_reserve(buf, size + RF_SST_ROWS_SLACK);
    if (to == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    /* Casting const away is safe, because the cached file is thread-safe. */
    struct rf_cached_file *file = (struct rf_cached_file *)&sst->file;
    struct rf_result       read = rf_cached_file_read(file, to, size, offset, cached_only);
    buf->size += rf_ok(read) ? size : 0;
    return read.rc == RF_TRUNCATED ? rf_result(RF_CORRUPT) : read;
}

struct rf_result rf_sst_read_plain(const struct rf_sst *sst, enum rf_sst_kind kind, uint64_t offset,
                                   uint64_t size, bool cached_only, struct rf_buf *buf,
                                   struct rf_slice *ret_payload)
{
    struct rf_sst_block_head head;
    RF_TRY(rf_sst_read(sst, offset, size, cached_only, buf));
    return rf_sst_block_check(rf_slice(buf->data + buf->size - size, size), kind, sst->info.file,
                              offset, &head, ret_payload);
}

/* Allocates zeroed memory, and adds it to the SSTable's memory usage. Returns NULL if out of memory. */
static void *keep(struct rf_sst *sst, size_t size)
{
    sst->memory += size;
    return rf_mem_alloc(size);
}

static struct rf_result make_sections(struct rf_sst *sst, uint32_t n_sections, uint32_t n_samples)
{
    sst->n_sections = n_sections;
    sst->n_samples = n_samples;
    sst->sections = keep(sst, sizeof(*sst->sections) * ((size_t)n_sections + 1));
    sst->samples = keep(sst, sizeof(*sst->samples) * n_samples);
    if (sst->sections == NULL || sst->samples == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    sst->sections[n_sections].first_token = sst->info.last_token;
    sst->sections[n_sections].first_block = (uint32_t)sst->info.n_blocks;
    return rf_result(RF_OK);
}

/* ---- The current format ------------------------------------------------------------------- */

static bool is_filter_size(uint64_t size)
{
    return size > RF_SST_BLOCK_HEADER && (size - RF_SST_BLOCK_HEADER) % RF_BLOOM_LINE == 0;
}

/* Decodes the separator keys and the list of the largest key groups.
 * @param rest the part of the top index after the samples */
static struct rf_result take_optional_parts(struct rf_sst *sst, struct rf_slice rest)
{
    struct rf_reader reader = rf_reader(rest);
    bool             has_largest = (sst->info.parts & RF_SST_LARGEST) != 0;
    sst->separators = keep(sst, sizeof(*sst->separators) * sst->n_sections + rest.size);
    sst->largest = has_largest ? keep(sst, sizeof(*sst->largest)) : NULL;
    if (sst->separators == NULL || (has_largest && sst->largest == NULL)) {
        return rf_result(RF_NO_MEMORY);
    }
    reader.rest.data = memcpy(sst->separators + sst->n_sections, rest.data, rest.size);
    for (uint32_t i = 0; i < sst->n_sections; i++) {
        if (sst->sections[i].continues) {
            sst->separators[i] = rf_get_slice16(&reader);
        }
    }
    if (has_largest) {
        rf_largest_decode(&reader, sst->largest);
    }
    return rf_result(reader.bad ? RF_CORRUPT : RF_OK);
}

static struct rf_result take_top_index(struct rf_sst *sst, struct rf_slice payload)
{
    struct rf_reader reader = rf_reader(payload);
    uint32_t         n_sections = rf_get_u32(&reader);
    uint32_t         n_samples = rf_get_u32(&reader);
    struct rf_slice  entries = rf_get_bytes(&reader, (size_t)n_sections * RF_SST_SECTION_ENTRY);
    struct rf_slice  samples = rf_get_bytes(&reader, (size_t)n_samples * 8);
    if (reader.bad || n_sections == 0 || n_samples == 0 || n_samples > RF_SST_SAMPLES_MAX ||
        (reader.rest.size != 0 && (sst->info.parts & RF_SST_SEPARATORS) == 0)) {
        return rf_result(RF_CORRUPT);
    }
    RF_TRY(make_sections(sst, n_sections, n_samples));
    uint64_t offset = 0, n_blocks = 0;
    for (uint32_t i = 0; i < n_sections; i++) {
        struct rf_sst_section_entry entry =
            rf_sst_section_get(entries.data + (size_t)i * RF_SST_SECTION_ENTRY);
        if (entry.n_blocks == 0 || entry.n_blocks > RF_SST_SECTION_BLOCKS ||
            (entry.filter_size != 0 && !is_filter_size(entry.filter_size))) {
            return rf_result(RF_CORRUPT);
        }
        sst->sections[i] = (struct rf_sst_section){.first_token = entry.first_token,
                                                   .newest = entry.newest,
                                                   .index_offset = offset + entry.data_size,
                                                   .index_size = entry.index_size,
                                                   .filter_size = entry.filter_size,
                                                   .first_block = (uint32_t)n_blocks,
                                                   .continues = entry.continues};
        offset += (uint64_t)entry.data_size + entry.index_size + entry.filter_size;
        n_blocks += entry.n_blocks;
    }
    for (uint32_t i = 0; i < n_samples; i++) {
        sst->samples[i] = rf_load_le(samples.data + (size_t)i * 8, 8);
    }
    if ((sst->info.parts & RF_SST_SEPARATORS) != 0) {
        RF_TRY(take_optional_parts(sst, reader.rest));
    }
    bool fits = offset == sst->info.index_offset && n_blocks == sst->info.n_blocks;
    return rf_result(fits ? RF_OK : RF_CORRUPT);
}

/* ---- Formats 5 and 6 ---------------------------------------------------------------------- */

/* Returns the index entry of a data block from an old-format index.
 * @param number the block's number, or n_blocks for the end of the last block */
static struct rf_sst_fence old_fence(const struct rf_sst *sst, struct rf_slice index,
                                     uint64_t number)
{
    if (number == sst->info.n_blocks) {
        return (struct rf_sst_fence){.first_token = sst->info.last_token,
                                     .offset = sst->info.index_offset & RF_SST_OFFSET_MAX};
    }
    struct rf_sst_old_entry entry = rf_sst_old_entry_get(index.data + number * RF_SST_OLD_ENTRY);
    return (struct rf_sst_fence){.first_token = entry.first_token,
                                 .offset = entry.offset & RF_SST_OFFSET_MAX,
                                 .continues = entry.continues};
}

/* Builds one section and its index from an old-format index. Returns false if the blocks are out of order. */
static bool cut_old_section(struct rf_sst *sst, struct rf_slice index, uint32_t number)
{
    struct rf_sst_section *section = &sst->sections[number];
    struct rf_sst_index   *to = rf_sst_old_index(sst, number);
    uint64_t               first = (uint64_t)number * RF_SST_OLD_BLOCKS;
    uint64_t               left = sst->info.n_blocks - first;
    uint64_t               n = left < RF_SST_OLD_BLOCKS ? left : RF_SST_OLD_BLOCKS;
    const uint8_t         *newest = index.data + sst->info.n_blocks * RF_SST_OLD_ENTRY;
    to->fences[0] = old_fence(sst, index, first);
    for (uint64_t i = 1; i <= n; i++) {
        to->fences[i] = old_fence(sst, index, first + i);
        uint64_t from = to->fences[i - 1].offset, end = to->fences[i].offset;
        if (to->fences[i].first_token < to->fences[i - 1].first_token || end < from ||
            end - from > UINT32_MAX) {
            return false;
        }
    }
    for (uint64_t i = 0; i < rf_sst_n_groups(n); i++) {
        to->newest[i] = sst->info.old_format == RF_SST_FORMAT_OLDEST
                            ? sst->info.max_hlc
                            : rf_load_le(newest + (first / RF_SST_GROUP + i) * 8, 8);
        section->newest = to->newest[i] > section->newest ? to->newest[i] : section->newest;
    }
    section->first_token = to->fences[0].first_token;
    section->continues = to->fences[0].continues;
    section->first_block = (uint32_t)first;
    return true;
}

static struct rf_result take_old_index(struct rf_sst *sst, struct rf_slice index)
{
    uint64_t n = sst->info.n_blocks;
    uint64_t n_groups = sst->info.old_format == RF_SST_FORMAT_OLDEST ? 0 : rf_sst_n_groups(n);
    uint32_t n_full = (uint32_t)((n - 1) / RF_SST_OLD_BLOCKS);
    if (index.size != n * RF_SST_OLD_ENTRY + n_groups * 8) {
        return rf_result(RF_CORRUPT);
    }
    RF_TRY(
        make_sections(sst, n_full + 1, n < RF_SST_SAMPLES_MAX ? (uint32_t)n : RF_SST_SAMPLES_MAX));
    sst->old_indexes = keep(sst, n_full * rf_sst_index_memory(RF_SST_OLD_BLOCKS) +
                                     rf_sst_index_memory((uint32_t)n - n_full * RF_SST_OLD_BLOCKS));
    if (sst->old_indexes == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    for (uint32_t i = 0; i < sst->n_sections; i++) {
        if (!cut_old_section(sst, index, i)) {
            return rf_result(RF_CORRUPT);
        }
    }
    for (uint32_t i = 0; i < sst->n_samples; i++) {
        sst->samples[i] = old_fence(sst, index, n * i / sst->n_samples).first_token;
    }
    return rf_result(RF_OK);
}

static struct rf_result load_old_filter(struct rf_sst *sst)
{
    struct rf_result loaded =
        is_filter_size(sst->info.bloom_size)
            ? rf_sst_read_plain(sst, RF_SST_BLOOM, sst->info.bloom_offset, sst->info.bloom_size,
                                false, &sst->old_filter_block, &sst->old_filter)
            : rf_result(RF_CORRUPT);
    sst->memory += sst->old_filter_block.cap;
    atomic_store(&sst->filter_damaged, loaded.rc == RF_CORRUPT);
    return loaded.rc == RF_CORRUPT ? rf_result(RF_OK)
                                   : loaded; /* an empty filter passes every key */
}

/* ---- Finding a section -------------------------------------------------------------------- */

/* Returns the radix bucket of a token, which must be within the file's token range. */
static uint64_t bucket_of(const struct rf_sst *sst, uint64_t token)
{
    rf_slow_assert(token >= sst->first_token && token <= sst->last_token);
    return (token - sst->first_token) >> sst->radix_shift;
}

/* Builds a radix table over the high bits of the tokens, which narrows a search to a few sections. A bucket has about one section if the tokens are
 * uniform, and the sections of one token range if they are clustered. */
static struct rf_result make_radix(struct rf_sst *sst)
{
    uint32_t n = sst->n_sections;
    uint64_t span = sst->last_token - sst->first_token;
    while (span >> sst->radix_shift > n) {
        sst->radix_shift++;
    }
    uint64_t n_buckets = (span >> sst->radix_shift) + 1;
    sst->radix = keep(sst, sizeof(*sst->radix) * (n_buckets + 1));
    if (sst->radix == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    uint64_t bucket = 0;
    uint64_t last = sst->first_token;
    for (uint32_t i = 0; i < n; i++) {
        uint64_t token = sst->sections[i].first_token;
        if (token < last || token > sst->last_token) {
            return rf_result(RF_CORRUPT);
        }
        last = token;
        for (; bucket <= bucket_of(sst, token); bucket++) {
            sst->radix[bucket] = i;
        }
    }
    for (; bucket <= n_buckets; bucket++) {
        sst->radix[bucket] = n;
    }
    return rf_result(RF_OK);
}

uint32_t rf_sst_find_section(const struct rf_sst *sst, uint64_t token)
{
    uint64_t bucket = token < sst->first_token ? 0 : bucket_of(sst, token);
    /* `low` ends as the first section that begins above the token, or continues it. */
    uint32_t low = sst->radix[bucket];
    uint32_t high = sst->radix[bucket + 1];
    while (low < high) {
        uint32_t                     middle = low + (high - low) / 2;
        const struct rf_sst_section *section = &sst->sections[middle];
        bool                         before =
            section->first_token < token || (section->first_token == token && !section->continues);
        low = before ? middle + 1 : low;
        high = before ? high : middle;
    }
    return low == 0 ? 0 : low - 1;
}

uint32_t rf_sst_section_for(const struct rf_sst *sst, uint64_t token, struct rf_slice key)
{
    uint32_t low = rf_sst_find_section(sst, token);
    if (sst->sections[low + 1].first_token != token || sst->separators == NULL) {
        return low;
    }
    for (uint32_t high = sst->n_sections; high - low > 1;) {
        uint32_t middle = low + (high - low) / 2;
        bool     before = sst->sections[middle].first_token == token &&
                          rf_slice_cmp(sst->separators[middle], key) <= 0;
        low = before ? middle : low;
        high = before ? high : middle;
    }
    return low;
}

uint32_t rf_sst_section_of(const struct rf_sst *sst, uint64_t number)
{
    uint32_t low = 0, high = sst->n_sections;
    rf_assert(number < sst->info.n_blocks);
    while (high - low > 1) {
        uint32_t middle = low + (high - low) / 2;
        bool     before = sst->sections[middle].first_block <= number;
        low = before ? middle : low;
        high = before ? high : middle;
    }
    return low;
}

/* ---- Opening ------------------------------------------------------------------------------ */

static struct rf_result load_footer(struct rf_sst *sst, uint64_t file, uint64_t size)
{
    const struct rf_sst_info *info = &sst->info;
    uint8_t                   footer[RF_SST_FOOTER];
    if (size < RF_SST_FOOTER) {
        return rf_result(RF_CORRUPT);
    }
    RF_TRY(rf_cached_file_read(&sst->file, footer, sizeof(footer), size - sizeof(footer), false));
    RF_TRY(rf_sst_footer_decode(footer, &sst->info));
    sst->max_hlc = info->max_hlc;
    sst->first_token = info->first_token;
    sst->last_token = info->last_token;
    sst->bloom_seed = info->bloom_seed;
    bool fits = info->file == file && info->file_size == size && info->rows != 0 &&
                info->n_blocks != 0 && info->n_blocks < UINT32_MAX &&
                info->first_token <= info->last_token;
    return rf_result(fits ? RF_OK : RF_CORRUPT);
}

static struct rf_result load_parts(struct rf_sst *sst)
{
    bool             old = sst->info.old_format != 0;
    struct rf_buf    block = {0};
    struct rf_slice  payload;
    struct rf_result result =
        rf_sst_read_plain(sst, old ? RF_SST_INDEX : RF_SST_TOP_INDEX, sst->info.index_offset,
                          sst->info.index_size, false, &block, &payload);
    if (rf_ok(result)) {
        result = old ? take_old_index(sst, payload) : take_top_index(sst, payload);
    }
    rf_buf_fini(&block);
    RF_TRY(result);
    RF_TRY(make_radix(sst));
    return old && sst->info.bloom_size != 0 ? load_old_filter(sst) : rf_result(RF_OK);
}

static uint64_t count_index_bytes(const struct rf_sst *sst)
{
    uint64_t indexes =
        sst->n_sections * rf_sst_index_memory(0) + sst->info.n_blocks * sizeof(struct rf_sst_fence);
    for (uint32_t i = 0; sst->separators != NULL && i < sst->n_sections; i++) {
        /* An estimate: the separator keys, plus a 4-byte offset for each. */
        indexes += sst->sections[i].index_size -
                   (uint64_t)rf_sst_section_blocks(sst, i) * (RF_SST_INDEX_ENTRY - 4);
    }
    return sst->old_indexes != NULL ? 0 : indexes + sst->info.bloom_size;
}

static uint64_t estimate_largest_block(const struct rf_sst *sst)
{
    uint64_t largest = 0, begin = 0;
    for (uint32_t i = 0; sst->old_indexes == NULL && i < sst->n_sections; i++) {
        const struct rf_sst_section *section = &sst->sections[i];
        largest = section->index_offset - begin > largest ? section->index_offset - begin : largest;
        begin = section->index_offset + section->index_size + section->filter_size;
    }
    uint64_t ratio = sst->info.raw_bytes / sst->info.file_size;
    uint64_t mean = sst->info.raw_bytes / sst->info.n_blocks;
    largest *= ratio > 1 ? ratio : 1;
    largest = largest > mean ? largest : mean;
    return largest < RF_SST_BLOCK_MAX ? largest : RF_SST_BLOCK_MAX;
}

struct rf_result rf_sst_open_or_why(struct rf_fs fs, const char *path, uint64_t file,
                                    struct rf_sst **ret_sst, struct rf_sst_fault *ret_why)
{
    struct rf_sst *sst = RF_NEW(struct rf_sst);
    if (sst == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    struct rf_result result = rf_cached_file_open(&sst->file, fs, path);
    if (!rf_ok(result)) {
        rf_mem_free(sst);
        return result;
    }
    sst->magic = RF_SST_MAGIC;
    sst->memory = sizeof(*sst) + strlen(path) + 1;
    uint64_t size = 0;
    result = fs.ops->size(fs.context, sst->file.file, &size);
    *ret_why = (struct rf_sst_fault){"footer", size < RF_SST_FOOTER ? 0 : size - RF_SST_FOOTER};
    if (rf_ok(result)) {
        result = load_footer(sst, file, size);
    }
    if (rf_ok(result)) {
        *ret_why = (struct rf_sst_fault){"index", sst->info.index_offset};
        result = load_parts(sst);
    }
    if (!rf_ok(result)) {
        rf_sst_close(sst);
        return result;
    }
    sst->index_bytes = count_index_bytes(sst);
    sst->largest_block = estimate_largest_block(sst);
    *ret_sst = sst;
    return rf_result(RF_OK);
}

struct rf_result rf_sst_open(struct rf_fs fs, const char *path, uint64_t file,
                             struct rf_sst **ret_sst)
{
    struct rf_sst_fault why;
    return rf_sst_open_or_why(fs, path, file, ret_sst, &why);
}

void rf_sst_share_descriptor(struct rf_sst *sst, struct rf_open_files *cache)
{
    rf_cached_file_join(&sst->file, cache);
}

void rf_sst_close(struct rf_sst *sst)
{
    if (sst == NULL) {
        return;
    }
    rf_assert(sst->magic == RF_SST_MAGIC);
    rf_cached_file_close(&sst->file);
    rf_mem_free(sst->sections);
    rf_mem_free(sst->samples);
    rf_mem_free(sst->radix);
    rf_mem_free(sst->separators);
    rf_mem_free(sst->largest);
    rf_mem_free(sst->old_indexes);
    rf_buf_fini(&sst->old_filter_block);
    for (struct rf_sst_given_up *one = atomic_load(&sst->given_up), *next; one != NULL;
         one = next) {
        next = one->next;
        rf_mem_free(one);
    }
    sst->magic = 0;
    rf_mem_free(sst);
}

/* ---- What is in memory -------------------------------------------------------------------- */

const struct rf_sst_info *rf_sst_info(const struct rf_sst *sst)
{
    rf_assert(sst->magic == RF_SST_MAGIC);
    return &sst->info;
}

uint64_t rf_sst_max_hlc(const struct rf_sst *sst)
{
    rf_assert(sst->magic == RF_SST_MAGIC);
    return sst->max_hlc;
}

size_t rf_sst_memory(const struct rf_sst *sst)
{
    return sst->memory;
}

uint64_t rf_sst_index_bytes(const struct rf_sst *sst)
{
    return sst->index_bytes;
}

void rf_sst_allow_long_keys(struct rf_sst *sst)
{
    sst->has_long_keys = true;
}

uint64_t rf_sst_largest_block(const struct rf_sst *sst)
{
    return sst->largest_block;
}

const uint64_t *rf_sst_samples(const struct rf_sst *sst, uint32_t *ret_n)
{
    *ret_n = sst->n_samples;
    return sst->samples;
}

const struct rf_largest_groups *rf_sst_largest(const struct rf_sst *sst)
{
    return sst->largest;
}

bool rf_sst_filter_damaged(const struct rf_sst *sst)
{
    return atomic_load(&sst->filter_damaged);
}

bool rf_sst_covers(const struct rf_sst *sst, uint64_t token)
{
    return token >= sst->first_token && token <= sst->last_token;
}

/* ---- Lost blocks -------------------------------------------------------------------------- */

struct rf_sst_blocks rf_sst_blocks_of(const struct rf_sst *sst, const struct rf_sst_extent *extent)
{
    struct rf_sst_blocks blocks = {.first_token = extent->first_token,
                                   .last_token = extent->last_token};
    if (sst->separators != NULL && extent->end - extent->number != sst->info.n_blocks) {
        blocks.first = extent->number;
        blocks.n = extent->end - extent->number;
    }
    return blocks;
}

bool rf_sst_blocks_contain(struct rf_sst_blocks all, struct rf_sst_blocks some)
{
    return all.first_token <= some.first_token && all.last_token >= some.last_token &&
           (all.n == 0 ||
            (some.n != 0 && all.first <= some.first && all.first + all.n >= some.first + some.n));
}

static bool is_listed(const struct rf_sst_given_up *one, struct rf_sst_blocks blocks)
{
    while (one != NULL && !rf_sst_blocks_contain(one->blocks, blocks)) {
        one = one->next;
    }
    return one != NULL;
}

bool rf_sst_given_up(const struct rf_sst *sst, const struct rf_sst_extent *extent)
{
    const struct rf_sst_given_up *list = atomic_load_explicit(&sst->given_up, memory_order_acquire);
    return list != NULL && is_listed(list, rf_sst_blocks_of(sst, extent));
}

void rf_sst_give_up(struct rf_sst *sst, struct rf_sst_blocks blocks)
{
    struct rf_sst_given_up *list = atomic_load(&sst->given_up);
    struct rf_sst_given_up *one = is_listed(list, blocks) ? NULL : RF_NEW(struct rf_sst_given_up);
    if (one != NULL) { /* if out of memory, the blocks just stay readable */
        *one = (struct rf_sst_given_up){blocks, list};
        atomic_store(&sst->given_up, one);
    }
}
