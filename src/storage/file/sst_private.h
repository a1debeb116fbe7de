/* The internals of an open SSTable. A file consists of sections, each with its own data blocks, index and Bloom filter. sst_open.c reads
 * what stays in memory, sst_index.c the index and filter of a section, and sst_reader.c the data blocks. */
#ifndef RF_STORAGE_FILE_SST_PRIVATE_H
#define RF_STORAGE_FILE_SST_PRIVATE_H

#include "storage/file/sst_reader.h"

#define RF_SST_MAGIC 0x53535400u

#define RF_SST_OFFSET_MAX ((UINT64_C(1) << 55) - 1)

/* The index entry of a data block, with the block's location in the block cache of the partition's owning thread. */
struct rf_sst_fence {
    uint64_t first_token;
    uint64_t place; /* its location in the cache; only the owning thread uses it */
    uint64_t offset : 55;
    uint64_t age : 8;       /* encoded by rf_sst_age_encode */
    uint64_t continues : 1; /* its first token is the last token of the block before */
};

/* The index of a section, as stored in memory and in the block cache. When the cache evicts it, the section's cached data blocks can no longer
 * be found.
 *
 * The rows of one token can span several blocks. A file may therefore store a *separating key* for each block that starts in the middle of a
 * token: the shortest prefix of the block's first key that sorts after the previous block's last key. In such a file, this struct is followed
 * by a u32 per block (the offset of its separating key from the start of the index, or 0 for none), and then by those keys in their stored
 * form. */
struct rf_sst_index {
    /* The highest version in each group of blocks. */
    uint64_t            newest[RF_SST_SECTION_BLOCKS / RF_SST_GROUP];
    struct rf_sst_fence fences[]; /* one per block, plus an end marker */
};

static inline size_t rf_sst_index_memory(uint32_t n_blocks)
{
    return sizeof(struct rf_sst_index) + (n_blocks + 1) * sizeof(struct rf_sst_fence);
}

/* The metadata of a section that always stays in memory. */
struct rf_sst_section {
    uint64_t first_token;
    /* Where the section's Bloom filter and index are in the block cache. Only the owning thread uses these fields. */
    uint64_t filter_place, index_place;
    uint64_t newest; /* the highest version in the section */
    /* The file offset of the section's index. The section's data blocks end there, and its Bloom filter follows the index. */
    uint64_t index_offset;
    /* Sizes in the file, in bytes, including the block headers. filter_size is 0 if the section has no Bloom filter. */
    uint32_t index_size, filter_size;
    uint32_t first_block;
    bool     continues; /* its first token is the last token of the section before */
    /* How many further lookups skip the Bloom filter after a failure to read it, because each attempt on a bad sector could take seconds. */
    _Atomic uint8_t filter_skips;
};

/* A list of blocks that were recorded as lost, and are not read any more. */
struct rf_sst_given_up {
    struct rf_sst_blocks    blocks;
    struct rf_sst_given_up *next;
};

struct rf_sst {
    /* The fields that every lookup checks in every SSTable of its table and partition, packed into one cache line. */
    uint32_t magic;
    uint32_t radix_shift;
    uint64_t max_hlc, first_token, last_token;
    uint64_t bloom_seed;
    /* A lookup table that speeds up the search for a token's section. Tokens are divided into buckets of equal width, and this array has the
     * first section of each bucket, plus an end marker. */
    uint32_t              *radix;
    struct rf_sst_section *sections; /* one per section, plus an end marker */
    /* Formats 5 and 6 have a single index and Bloom filter, which stay in memory. That index is split into consecutive section indexes of
     * RF_SST_OLD_BLOCKS blocks each. NULL for the current format. */
    uint8_t        *old_indexes;
    struct rf_slice old_filter;
    struct rf_buf   old_filter_block;

    /* For each section that starts in the middle of a token's rows, a key that sorts after the previous section's last key, and not after this
     * section's first key. Empty for other sections. NULL if the file stores no such separating keys. */
    struct rf_slice          *separators;
    struct rf_largest_groups *largest; /* may be NULL */
    uint32_t                  n_sections, n_samples;
    uint64_t                 *samples;
    size_t                    memory;
    uint64_t                  index_bytes, largest_block; /* computed once, when it is opened */
    struct rf_cached_file     file;
    struct rf_sst_info        info;
    bool                      has_long_keys;
    atomic_bool               filter_damaged;
    _Atomic(struct rf_sst_given_up *) given_up; /* only the owning thread adds to the list */
};

#define RF_SST_OLD_BLOCKS 128u

static inline struct rf_sst_index *rf_sst_old_index(const struct rf_sst *sst, uint32_t section)
{
    return (void *)(sst->old_indexes + section * rf_sst_index_memory(RF_SST_OLD_BLOCKS));
}

static inline uint32_t rf_sst_section_blocks(const struct rf_sst *sst, uint32_t section)
{
    return sst->sections[section + 1].first_block - sst->sections[section].first_block;
}

static inline bool rf_sst_filters_tokens(const struct rf_sst *sst)
{
    return sst->separators != NULL && (sst->info.parts & RF_SST_TOKENS_IN_FILTER) != 0;
}

/* ---- sst_open.c */
/* Appends bytes of the file to `buf`, followed by RF_SST_ROWS_SLACK readable bytes of padding. Returns RF_CORRUPT if the file is too short. */
RF_CHECKED struct rf_result rf_sst_read(const struct rf_sst *sst, uint64_t offset, uint64_t size,
                                        bool cached_only, struct rf_buf *buf);
/* Appends a block that is never compressed to `buf`, and checks it; ret_payload borrows `buf`. */
RF_CHECKED struct rf_result rf_sst_read_plain(const struct rf_sst *sst, enum rf_sst_kind kind,
                                              uint64_t offset, uint64_t size, bool cached_only,
                                              struct rf_buf *buf, struct rf_slice *ret_payload);
/* Returns the first section that may contain a row of this token. The token must not be above the file's last token. */
uint32_t rf_sst_find_section(const struct rf_sst *sst, uint64_t token);
/* Like rf_sst_find_section, but also uses the key. If the file records the keys at which a token's rows are split between sections
 * (sst->separators), the result is the only section that may contain the key. */
uint32_t rf_sst_section_for(const struct rf_sst *sst, uint64_t token, struct rf_slice key);
/* Returns the section that contains the data block with this number. */
uint32_t rf_sst_section_of(const struct rf_sst *sst, uint64_t number);

/* ---- sst_index.c */
/* Loads a section's index from the cache or the file. The result is valid until `block` loads another index, or something is inserted into
 * the cache. After a failure, block->at identifies the section. */
RF_CHECKED struct rf_result rf_sst_load_index(const struct rf_sst *sst, uint32_t section,
                                              struct rf_sst_block        *block,
                                              const struct rf_sst_index **ret_index);
/* Returns the first block that may contain a row of this token, as an index within the section. If the file records the keys at which a
 * token's rows are split between blocks (see rf_sst_index), the result is the only block that may contain `key`. */
uint32_t rf_sst_find_slot(const struct rf_sst *sst, uint32_t section,
                          const struct rf_sst_index *index, uint64_t token, struct rf_slice key);
struct rf_sst_extent rf_sst_extent_of(const struct rf_sst *sst, uint32_t section,
                                      const struct rf_sst_index *index, uint32_t slot);
/* Returns whether the block that rf_sst_find_slot found is the only one that may contain the key. */
bool rf_sst_is_only_block(const struct rf_sst *sst, const struct rf_sst_extent *extent,
                          uint64_t token);
/* Asks the Bloom filter whether the file may have any row with this token. */
enum rf_sst_probe rf_sst_probe_token(const struct rf_sst *sst, struct rf_sst_block *block,
                                     uint64_t token);
/* Returns the section's Bloom filter, for verification against its blocks. An unreadable filter is returned as empty, and recorded in
 * block->bad_filter. */
struct rf_slice rf_sst_filter_to_check(const struct rf_sst *sst, uint32_t section,
                                       struct rf_sst_block *block);

#endif
