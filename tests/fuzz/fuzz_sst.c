/* Reads an SSTable. Checksums, numbers and sizes are corrected first, so that the fuzzer reaches the code
 * behind them with hostile blocks. */
#include "fuzz.h"
#include "one_file.h"

#include "base/crc.h"
#include "format/codec.h"
#include "storage/file/sst_reader.h"

#define ROWS_MAX 100000u /* a hostile index may name the same blocks many times */
#define LOOKED_FOR 30u

static void repair_block(struct rf_buf *bytes, uint64_t offset, uint64_t size, uint8_t kind)
{
    if (size <= RF_SST_BLOCK_HEADER || size > bytes->size || offset > bytes->size - size) {
        return;
    }
    uint8_t *at = bytes->data + offset;
    uint64_t raw_size = rf_load_le(at + 4, 4) & ((1u << 28) - 1);
    bool     packed = kind == RF_SST_DATA && raw_size > size - RF_SST_BLOCK_HEADER;
    bool     zstd = rf_load_le(bytes->data + bytes->size - RF_SST_FOOTER + 36, 4) == RF_SST_ZSTD;
    uint64_t codec = zstd ? RF_SST_ZSTD : RF_SST_LZ4;
    rf_store_le(at + 4, (packed ? raw_size | codec << 28 : 0) | (uint64_t)kind << 30, 4);
    uint8_t place[16];
    rf_store_le(place, 1, 8);
    rf_store_le(place + 8, offset, 8);
    uint32_t crc = rf_crc32c(0, rf_slice(place, sizeof(place)));
    rf_store_le(at, rf_crc32c(crc, rf_slice(at + 4, size - 4)), 4);
}

static bool has(const struct rf_buf *bytes, uint64_t offset, uint64_t size)
{
    return size <= bytes->size && offset <= bytes->size - size;
}

/* Format 6. */
static void repair_old(struct rf_buf *bytes, uint8_t *footer, uint64_t index, uint64_t index_size)
{
    const uint8_t *entries = bytes->data + index + RF_SST_BLOCK_HEADER;
    uint64_t       n = (index_size - RF_SST_BLOCK_HEADER) * RF_SST_GROUP /
                       (RF_SST_GROUP * RF_SST_OLD_ENTRY + 8); /* a group has 8 bytes besides */
    rf_store_le(footer + 152, n, 8);
    for (uint64_t i = 0; i < n; i++) {
        uint64_t offset = rf_sst_old_entry_get(entries + i * RF_SST_OLD_ENTRY).offset;
        uint64_t end =
            i + 1 < n ? rf_sst_old_entry_get(entries + (i + 1) * RF_SST_OLD_ENTRY).offset : index;
        repair_block(bytes, offset, end - offset, RF_SST_DATA);
    }
    repair_block(bytes, index, index_size, RF_SST_INDEX);
    repair_block(bytes, rf_load_le(footer + 128, 8), rf_load_le(footer + 136, 8), RF_SST_BLOOM);
}

static void repair_sections(struct rf_buf *bytes, uint64_t top, uint64_t top_size)
{
    uint64_t n = rf_load_le(bytes->data + top + RF_SST_BLOCK_HEADER, 4);
    uint64_t at = top + RF_SST_BLOCK_HEADER + 8, offset = 0;
    for (; n != 0 && has(bytes, at, RF_SST_SECTION_ENTRY); n--, at += RF_SST_SECTION_ENTRY) {
        struct rf_sst_section_entry section = rf_sst_section_get(bytes->data + at);
        uint64_t                    index = offset + section.data_size;
        uint64_t                    entry = index + RF_SST_BLOCK_HEADER;
        for (uint32_t i = 0; i < section.n_blocks && has(bytes, entry, RF_SST_INDEX_ENTRY); i++) {
            uint32_t size = rf_sst_index_get(bytes->data + entry).size;
            repair_block(bytes, offset, size, RF_SST_DATA);
            offset += size;
            entry += RF_SST_INDEX_ENTRY;
        }
        repair_block(bytes, index, section.index_size, RF_SST_INDEX);
        repair_block(bytes, index + section.index_size, section.filter_size, RF_SST_BLOOM);
        offset = index + section.index_size + section.filter_size;
    }
    repair_block(bytes, top, top_size, RF_SST_TOP_INDEX);
}

static void repair(struct rf_buf *bytes)
{
    uint8_t *footer = bytes->data + bytes->size - RF_SST_FOOTER;
    uint64_t index = rf_load_le(footer + 112, 8);
    uint64_t index_size = rf_load_le(footer + 120, 8);
    bool     old = footer[8] != RF_SST_FORMAT && footer[8] != RF_SST_FORMAT_AGELESS;
    rf_store_le(footer, 0x53544652u, 4);
    rf_store_le(footer + 8, old ? 6 : footer[8], 2);
    rf_store_le(footer + 10, RF_SST_FOOTER, 2);
    rf_store_le(footer + 16, 1, 8);
    rf_store_le(footer + 160, bytes->size, 8);
    bool has_index = index_size >= RF_SST_BLOCK_HEADER + 8 && has(bytes, index, index_size);
    if (has_index && old) {
        repair_old(bytes, footer, index, index_size);
    } else if (has_index) {
        repair_sections(bytes, index, index_size);
    }
    rf_store_le(footer + 4, rf_crc32c(0, rf_slice(footer + 8, RF_SST_FOOTER - 8)), 4);
}

/* Searches a key as the server does, with a cache that receives the blocks read. */
static void look_up(struct rf_sst *sst, struct rf_block_cache *cache, uint64_t token,
                    struct rf_slice key)
{
    struct rf_sst_block block = {.cache = cache};
    struct rf_row       row;
    for (int i = 0; i < 2 && rf_sst_probe(sst, &block, token, key, rf_sst_key_hash(token, key)) !=
                                 RF_SST_ABSENT;
         i++) {
        if (rf_ok(rf_sst_get(sst, &block, token, key, &row))) {
            require(rf_slice_eq(row.key, key));
        }
        rf_sst_block_offer(&block, cache);
    }
    rf_sst_block_fini(&block);
}

/* Lists the rows of a token before a key, also behind damaged blocks. */
static void walk_back(struct rf_sst *sst, struct rf_block_cache *cache, uint64_t token,
                      struct rf_slice key)
{
    const struct rf_sst_walk walk = {.token = token, .key = key, .reverse = true, .cache = cache};
    struct rf_sst_iter       iter;
    struct rf_result         result = rf_sst_seek_group(sst, &walk, &iter);
    for (uint32_t n = 0; n < LOOKED_FOR && !iter.end; n++) {
        require(!rf_ok(result) || (iter.token == token && rf_row_exists(&iter.row)));
        result = rf_ok(result) ? rf_sst_next(&iter) : rf_sst_next_block(&iter);
    }
    rf_sst_block_offer(&iter.block, cache);
    rf_sst_iter_fini(&iter);
}

/* Reads all rows, also behind damaged blocks, and searches some of them. */
static void walk(struct rf_sst *sst, struct rf_block_cache *cache)
{
    struct rf_sst_iter iter = {.sst = sst, .at_block = UINT64_MAX};
    struct rf_result   result = rf_sst_next_block(&iter);
    uint64_t           before = 0;
    for (uint32_t n = 0; n < ROWS_MAX && !iter.end; n++) {
        if (rf_ok(result)) {
            require(iter.token >= before && rf_row_exists(&iter.row)); /* merges assert this */
            before = iter.token;
            require(iter.row.key.size >= 1 && iter.row.key.size <= RF_ROW_KEY_MAX);
            require(iter.row.value.size <= RF_VALUE_MAX);
            if (n < LOOKED_FOR) {
                look_up(sst, cache, iter.token, iter.row.key);
                walk_back(sst, cache, iter.token, iter.row.key);
            }
        }
        result = rf_ok(result) ? rf_sst_next(&iter) : rf_sst_next_block(&iter);
    }
    rf_sst_iter_fini(&iter);
}

static void read_all(struct rf_sst *sst)
{
    struct rf_sst_iter        iter;
    struct rf_sst_block       block = {0};
    const struct rf_sst_info *info = rf_sst_info(sst);
    struct rf_block_cache    *cache = rf_block_cache_new(RF_BLOCK_CACHE_MIN);
    struct rf_slice           key = rf_slice("key00001", 8);
    require(cache != NULL);
    walk(sst, cache);
    (void)rf_sst_seek(sst, info->first_token + 1, key, false, &iter).rc;
    rf_sst_iter_fini(&iter);
    look_up(sst, cache, info->first_token / 2 + info->last_token / 2, key);
    for (uint64_t i = 0; i < info->n_blocks && i < LOOKED_FOR; i++) {
        (void)rf_sst_check_block(sst, i, &block).rc;
    }
    rf_sst_block_fini(&block);
    rf_block_cache_free(cache);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct rf_buf  copy = {0};
    struct rf_sst *sst = NULL;
    rf_buf_append(&copy, data, size);
    struct rf_fs fs = one_file(&copy);
    for (int fixed = 0; fixed < 2; fixed++) {
        if (fixed != 0 && size >= RF_SST_FOOTER) {
            repair(&copy);
        }
        if (rf_ok(rf_sst_open(fs, "/", 1, &sst))) {
            read_all(sst);
            rf_sst_close(sst);
        }
    }
    rf_buf_fini(&copy);
    return 0;
}
