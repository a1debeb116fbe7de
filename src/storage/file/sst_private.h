/* Inside of an open SSTable: sst_open.c reads what stays in memory, sst_index.c the index and the filter of a section, and
 * sst_reader.c the data blocks. */
#ifndef RF_STORAGE_FILE_SST_PRIVATE_H
#define RF_STORAGE_FILE_SST_PRIVATE_H

#include "storage/file/sst_reader.h"

#define RF_SST_MAGIC 0x53535400u

#define RF_SST_OFFSET_MAX ((UINT64_C(1) << 55) - 1)

/* A data block: its entry in the index, and its place in the cache of the partition's owner. */
struct rf_sst_fence {
    uint64_t first_token;
    uint64_t place; /* only the owner thread uses it */
    uint64_t offset : 55;
    uint64_t age : 8;       /* rf_sst_age_encode */
    uint64_t continues : 1; /* its first token is the last token of the block before */
};

/* The index of a section, as it lies in memory and in the block cache. The cache loses the section's data blocks with it.
 * In a file with separating keys there follow, for each block, where its key lies from the index's start (u32; 0: it has none),
 * and then the keys as they are stored. */
struct rf_sst_index {
    uint64_t newest[RF_SST_SECTION_BLOCKS / RF_SST_GROUP]; /* highest clock value of each group */
    struct rf_sst_fence fences[];                          /* one more for the end */
};

static inline size_t rf_sst_index_memory(uint32_t n_blocks)
{
    return sizeof(struct rf_sst_index) + (n_blocks + 1) * sizeof(struct rf_sst_fence);
}

/* What stays in memory of a section. */
struct rf_sst_section {
    uint64_t first_token;
    uint64_t filter_place, index_place; /* in the block cache; only the owner thread uses them */
    uint64_t newest;                    /* highest clock value */
    uint64_t index_offset; /* its data blocks end here, and its filter follows the index */
    uint32_t index_size, filter_size; /* with their headers; 0: it has no filter */
    uint32_t first_block;
    bool     continues; /* its first token is the last token of the section before */
    /* The filter could not be read: so many look-ups do without it, since a bad sector may cost each of them seconds. */
    _Atomic uint8_t filter_rests;
};

/* Blocks that are not to be read any more. */
struct rf_sst_given_up {
    struct rf_sst_blocks    blocks;
    struct rf_sst_given_up *next;
};

struct rf_sst {
    /* What every look-up asks of every file of its part, side by side in one cache line. */
    uint32_t               magic;
    uint32_t               radix_shift;
    uint64_t               max_hlc, first_token, last_token;
    uint64_t               bloom_seed;
    uint32_t              *radix; /* per bucket of tokens: its first section; one more at the end */
    struct rf_sst_section *sections; /* one more for the end */
    /* Formats 5 and 6 have one index and one filter, which stay in memory. The index is cut into those of sections with
     * RF_SST_OLD_BLOCKS blocks, which lie one behind the other. NULL: the present format. */
    uint8_t        *old_indexes;
    struct rf_slice old_filter;
    struct rf_buf   old_filter_block;

    struct rf_slice *
        separators; /* one for each section, empty unless it continues a token; NULL: the file has none */
    struct rf_largest_groups *largest; /* may be NULL */
    uint32_t                  n_sections, n_samples;
    uint64_t                 *samples;
    size_t                    memory;
    uint64_t                  index_bytes, largest_block; /* computed once, when it is opened */
    struct rf_cached_file     file;
    struct rf_sst_info        info;
    atomic_bool               filter_damaged;
    _Atomic(struct rf_sst_given_up *) given_up; /* the owner adds to the list */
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
/* Appends bytes of the file to `buf`, with RF_SST_ROWS_SLACK readable bytes behind them. RF_CORRUPT: the file does not have them. */
RF_CHECKED struct rf_result rf_sst_read(const struct rf_sst *sst, uint64_t offset, uint64_t size,
                                        bool cached_only, struct rf_buf *buf);
/* Appends a block that is never compressed to `buf`, and checks it; ret_payload borrows `buf`. */
RF_CHECKED struct rf_result rf_sst_read_plain(const struct rf_sst *sst, enum rf_sst_kind kind,
                                              uint64_t offset, uint64_t size, bool cached_only,
                                              struct rf_buf *buf, struct rf_slice *ret_payload);
/* The first section in which a row of this token may be; the token is not above the file's last. */
uint32_t rf_sst_find_section(const struct rf_sst *sst, uint64_t token);
/* The same, or with separating keys the only one in which this key may be. */
uint32_t rf_sst_section_for(const struct rf_sst *sst, uint64_t token, struct rf_slice key);
/* The section of a data block. */
uint32_t rf_sst_section_of(const struct rf_sst *sst, uint64_t number);

/* ---- sst_index.c */
/* Gets a section's index from the cache or the file. It lasts until the block gets another index, or the cache an offer. After a
 * failure block->at is the section. */
RF_CHECKED struct rf_result rf_sst_load_index(const struct rf_sst *sst, uint32_t section,
                                              struct rf_sst_block        *block,
                                              const struct rf_sst_index **ret_index);
/* The first block of the section in which a row of this token may be, counted from the section's first; with separating keys
 * the only one in which this key may be. */
uint32_t             rf_sst_find_slot(const struct rf_sst *sst, uint32_t section,
                                      const struct rf_sst_index *index, uint64_t token, struct rf_slice key);
struct rf_sst_extent rf_sst_extent_of(const struct rf_sst *sst, uint32_t section,
                                      const struct rf_sst_index *index, uint32_t slot);
/* Is this the only block that may have the key, given that rf_sst_find_slot has found it? */
bool rf_sst_is_only_block(const struct rf_sst *sst, const struct rf_sst_extent *extent,
                          uint64_t token);
/* Asks the filter whether the file has any row of the token. */
enum rf_sst_probe rf_sst_probe_token(const struct rf_sst *sst, struct rf_sst_block *block,
                                     uint64_t token);
/* The section's filter, for a check of its blocks. One that cannot be read is empty, and noted in block->bad_filter. */
struct rf_slice rf_sst_filter_to_check(const struct rf_sst *sst, uint32_t section,
                                       struct rf_sst_block *block);

#endif
