#include "format/sst.h"

#include "base/assert.h"
#include "base/crc.h"
#include "format/codec.h"

#define FOOTER_MAGIC 0x53544652u /* "RFTS" */

/* Behind the checksum: raw size, codec, kind. */
#define RAW_BITS 28u
#define CODEC_BITS 2u
_Static_assert(RF_SST_BLOCK_MAX < 1u << RAW_BITS, "the raw size of a block fits");

#define CONTINUES (UINT32_C(1) << 31)     /* in the size of an index entry */
#define OLD_CONTINUES (UINT64_C(1) << 63) /* in the offset of one of formats 5 and 6 */

/* Checksum of the block's place and of all its bytes, apart from the checksum itself. */
static uint32_t block_crc(struct rf_slice block, uint64_t file, uint64_t offset)
{
    uint8_t place[16];
    rf_store_le(place, file, 8);
    rf_store_le(place + 8, offset, 8);
    return rf_crc32c(rf_crc32c(0, rf_slice(place, sizeof(place))),
                     rf_slice(block.data + 4, block.size - 4));
}

void rf_sst_block_seal(uint8_t *block, const struct rf_sst_block_head *head)
{
    rf_assert(head->stored_size >= 1);
    rf_assert(head->stored_size <= head->raw_size);
    uint32_t raw_size = head->codec == RF_SST_NONE ? 0 : head->raw_size;
    rf_assert(raw_size <= RF_SST_BLOCK_MAX);
    rf_store_le(block + 4,
                raw_size | (uint32_t)head->codec << RAW_BITS |
                    (uint32_t)head->kind << (RAW_BITS + CODEC_BITS),
                4);
    struct rf_slice all = rf_slice(block, RF_SST_BLOCK_HEADER + head->stored_size);
    rf_store_le(block, block_crc(all, head->file, head->offset), 4);
}

struct rf_result rf_sst_block_check(struct rf_slice block, enum rf_sst_kind kind, uint64_t file,
                                    uint64_t offset, struct rf_sst_block_head *ret_head,
                                    struct rf_slice *ret_payload)
{
    if (block.size <= RF_SST_BLOCK_HEADER) {
        return rf_result(RF_CORRUPT);
    }
    uint32_t                 what = (uint32_t)rf_load_le(block.data + 4, 4);
    uint32_t                 raw_size = what & ((1u << RAW_BITS) - 1);
    uint32_t                 stored_size = (uint32_t)(block.size - RF_SST_BLOCK_HEADER);
    struct rf_sst_block_head head = {
        .stored_size = stored_size,
        .kind = (enum rf_sst_kind)(what >> (RAW_BITS + CODEC_BITS)),
        .codec = (enum rf_sst_codec)(what >> RAW_BITS & ((1u << CODEC_BITS) - 1)),
        .file = file,
        .offset = offset,
    };
    if (rf_load_le(block.data, 4) != block_crc(block, file, offset) || head.kind != kind) {
        return rf_result(RF_CORRUPT);
    }
    head.raw_size = head.codec == RF_SST_NONE ? stored_size : raw_size;
    bool fits = head.codec == RF_SST_NONE
                    ? raw_size == 0
                    : kind == RF_SST_DATA && head.codec <= RF_SST_ZSTD && raw_size > stored_size &&
                          raw_size <= RF_SST_BLOCK_MAX;
    if (!fits) {
        return rf_result(RF_CORRUPT);
    }
    *ret_head = head;
    *ret_payload = rf_slice(block.data + RF_SST_BLOCK_HEADER, stored_size);
    return rf_result(RF_OK);
}

uint8_t rf_sst_age_encode(uint64_t ms)
{
    uint32_t shift = ms < 8 ? 0 : 61 - (uint32_t)__builtin_clzll(ms);
    return (uint8_t)(4 * shift + (ms >> shift));
}

uint64_t rf_sst_age_decode(uint8_t age)
{
    return age < 8 ? age : (UINT64_C(4) + age % 4) << (age / 4 - 1);
}

void rf_sst_index_put(uint8_t to[RF_SST_INDEX_ENTRY], const struct rf_sst_index_entry *entry)
{
    rf_assert(entry->size < CONTINUES);
    rf_store_le(to, entry->first_token, 8);
    rf_store_le(to + 8, entry->size | (entry->continues ? CONTINUES : 0), 4);
}

struct rf_sst_index_entry rf_sst_index_get(const uint8_t *from)
{
    uint32_t size = (uint32_t)rf_load_le(from + 8, 4);
    return (struct rf_sst_index_entry){
        .first_token = rf_load_le(from, 8),
        .size = size & ~CONTINUES,
        .continues = (size & CONTINUES) != 0,
    };
}

void rf_sst_section_put(uint8_t to[RF_SST_SECTION_ENTRY], const struct rf_sst_section_entry *entry)
{
    rf_store_le(to, entry->first_token, 8);
    rf_store_le(to + 8, entry->newest, 8);
    rf_store_le(to + 16, entry->data_size, 4);
    rf_store_le(to + 20, entry->index_size, 4);
    rf_store_le(to + 24, entry->filter_size, 4);
    rf_store_le(to + 28, entry->n_blocks, 2);
    rf_store_le(to + 30, entry->continues, 2);
}

struct rf_sst_section_entry rf_sst_section_get(const uint8_t *from)
{
    return (struct rf_sst_section_entry){
        .first_token = rf_load_le(from, 8),
        .newest = rf_load_le(from + 8, 8),
        .data_size = (uint32_t)rf_load_le(from + 16, 4),
        .index_size = (uint32_t)rf_load_le(from + 20, 4),
        .filter_size = (uint32_t)rf_load_le(from + 24, 4),
        .n_blocks = (uint16_t)rf_load_le(from + 28, 2),
        .continues = (from[30] & 1) != 0,
    };
}

struct rf_sst_old_entry rf_sst_old_entry_get(const uint8_t *from)
{
    uint64_t place = rf_load_le(from + 8, 8);
    return (struct rf_sst_old_entry){
        .first_token = rf_load_le(from, 8),
        .offset = place & ~OLD_CONTINUES,
        .continues = (place & OLD_CONTINUES) != 0,
    };
}

/* The 8-byte fields of the footer in the order of the file, from offset 40. */
/* clang-format off */
#define FOOTER_FIELDS(X) \
    X(rows) X(tombstones) X(expiring) X(min_hlc) X(max_hlc) X(max_expiry_ms) X(first_token) \
    X(last_token) X(raw_bytes) X(index_offset) X(index_size) X(parts) X(bloom_size) \
    X(bloom_seed) X(n_blocks) X(file_size) X(min_expiry_ms) X(min_dead_hlc) X(max_dead_hlc) \
    X(token_seed)
/* clang-format on */

void rf_sst_footer_encode(uint8_t to[RF_SST_FOOTER], const struct rf_sst_info *info)
{
    memset(to, 0, RF_SST_FOOTER);
    rf_store_le(to, FOOTER_MAGIC, 4);
    rf_store_le(to + 8,
                info->old_format != 0 ? info->old_format
                : info->lacks_ages    ? RF_SST_FORMAT_AGELESS
                                      : RF_SST_FORMAT,
                2);
    rf_store_le(to + 10, RF_SST_FOOTER, 2);
    rf_store_le(to + 12, info->partition, 4);
    rf_store_le(to + 16, info->file, 8);
    rf_store_le(to + 24, info->table, 8);
    rf_store_le(to + 32, info->level, 4);
    rf_store_le(to + 36, info->codec, 4);
    size_t at = 40;
#define X(field)                                                                                   \
    rf_store_le(to + at, info->field, 8);                                                          \
    at += 8;
    FOOTER_FIELDS(X)
#undef X
    rf_assert(at <= RF_SST_FOOTER);
    rf_store_le(to + 4, rf_crc32c(0, rf_slice(to + 8, RF_SST_FOOTER - 8)), 4);
}

struct rf_result rf_sst_footer_decode(const uint8_t       from[RF_SST_FOOTER],
                                      struct rf_sst_info *ret_info)
{
    if (rf_load_le(from, 4) != FOOTER_MAGIC ||
        rf_load_le(from + 4, 4) != rf_crc32c(0, rf_slice(from + 8, RF_SST_FOOTER - 8))) {
        return rf_result(RF_CORRUPT);
    }
    uint64_t format = rf_load_le(from + 8, 2);
    if (format < RF_SST_FORMAT_OLDEST || format > RF_SST_FORMAT ||
        rf_load_le(from + 10, 2) != RF_SST_FOOTER) {
        return rf_result(RF_WRONG_VERSION);
    }
    struct rf_sst_info info = {
        .partition = (uint32_t)rf_load_le(from + 12, 4),
        .file = rf_load_le(from + 16, 8),
        .table = rf_load_le(from + 24, 8),
        .level = (uint32_t)rf_load_le(from + 32, 4),
        .codec = (enum rf_sst_codec)rf_load_le(from + 36, 4),
        .old_format = format >= RF_SST_FORMAT_AGELESS ? 0 : (uint16_t)format,
        .lacks_ages = format == RF_SST_FORMAT_AGELESS,
    };
    size_t at = 40;
#define X(field)                                                                                   \
    info.field = rf_load_le(from + at, 8);                                                         \
    at += 8;
    FOOTER_FIELDS(X)
#undef X
    *ret_info = info;
    return rf_result(RF_OK);
}
