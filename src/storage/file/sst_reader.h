/* Reads SSTables. Every block is checked after every read from the file (S71); nothing that fails
 * its check is ever served.
 *
 * Thread safety: an open table never changes and may be read by any number of threads, each with buffers of its own;
 * only the owner of its partition reads with a cache. Blocks: get, seek and next may read from the file. */
#ifndef RF_STORAGE_FILE_SST_READER_H
#define RF_STORAGE_FILE_SST_READER_H

#include "base/fs.h"
#include "format/row.h"
#include "format/sst.h"
#include "storage/file/block_cache.h"
#include "storage/file/sst_rows.h"

struct rf_sst;

/* Opens, and reads footer, index and filter into memory. A damaged filter is left out: the file is
 * complete without it. @param file its number.
 * RF_OK, RF_CORRUPT, RF_WRONG_VERSION, RF_NO_MEMORY, or as rf_fs. */
RF_CHECKED struct rf_result rf_sst_open(struct rf_fs fs, const char *path, uint64_t file,
                                        struct rf_sst **ret_sst);
/* What rf_sst_open_or_why found damaged: a part ("footer", "index") and its offset. Apart from that it is rf_sst_open. */
struct rf_sst_fault {
    const char *part;
    uint64_t    offset;
};
RF_CHECKED struct rf_result rf_sst_open_or_why(struct rf_fs fs, const char *path, uint64_t file,
                                               struct rf_sst      **ret_sst,
                                               struct rf_sst_fault *ret_why);
void                        rf_sst_close(struct rf_sst *sst); /* NULL is allowed */
const struct rf_sst_info   *rf_sst_info(const struct rf_sst *sst);
/* The highest clock value of a version, as in rf_sst_info, which is on another cache line. */
uint64_t rf_sst_max_hlc(const struct rf_sst *sst);
size_t   rf_sst_memory(const struct rf_sst *sst); /* bytes of index and filter */

bool rf_sst_filter_damaged(const struct rf_sst *sst);
/* The tokens that may have rows in data block `number` (which may be damaged), both inclusive. */
void rf_sst_block_tokens(const struct rf_sst *sst, uint64_t number, uint64_t *ret_first,
                         uint64_t *ret_last);

/* Returns the key's hash for filters, which a look-up computes once for all files. The token is the seed, so the hash
 * depends on the cluster's secret. Keys with the same token, such as hints, get different hashes. */
uint64_t rf_sst_key_hash(uint64_t token, struct rf_slice key);
/* False: the table certainly has no row of that key (S69). Does not read. */
bool rf_sst_may_hold(const struct rf_sst *sst, uint64_t token, uint64_t key_hash);
/* Is the token between the file's first and last? rf_sst_may_hold includes this test; traces need it alone. */
bool rf_sst_covers(const struct rf_sst *sst, uint64_t token);
/* Prefetches the filter and index memory that a look-up reads first, so that the cache misses of several files
 * overlap. */
void rf_sst_prefetch(const struct rf_sst *sst, uint64_t token, uint64_t key_hash);
/* The key's hash for the filter of one file. */
static inline uint64_t rf_sst_filter_hash(uint64_t key_hash, uint64_t bloom_seed)
{
    uint64_t mixed = (key_hash ^ bloom_seed) * UINT64_C(0x9e3779b97f4a7c15);
    return mixed ^ mixed >> 32;
}

/* The block that was read last, until rf_sst_block_offer offers it to the cache. It borrows the open file. */
struct rf_sst_fresh {
    uint64_t       *place; /* NULL: nothing */
    struct rf_slice payload;
    size_t          raw_size;
};

/* One block in memory. Starts as zeros; rf_sst_block_fini frees. */
struct rf_sst_block {
    bool                   cached_only; /* reads never wait for the disk: RF_PENDING instead */
    struct rf_block_cache *cache;       /* asked before the file; NULL: none. For rf_sst_get */
    uint64_t               number;      /* of the block that was read last, or could not be */
    /* Totals of blocks read from files (not those that ended with RF_PENDING), and of hits of the cache. */
    uint32_t      reads, hits;
    struct rf_buf stored; /* bytes of the file: the block, and those that a walk has read ahead */
    uint64_t      stored_at; /* their offset */
    uint32_t      ahead;     /* bytes to read with one call; 0: `stored` serves one block only */
    struct rf_buf raw;       /* the body, when it was compressed */
    struct rf_sst_rows  rows;
    struct rf_slice     packed; /* the body as stored */
    struct rf_slice     body;   /* the raw body as far as it was needed */
    bool                is_packed;
    struct rf_sst_fresh fresh;
};

void rf_sst_block_fini(struct rf_sst_block *block);
/* Offers the cache what was last read from a file into this block; after that no row borrows the cache
 * any more. The table must still be open. Thread: the cache's owner. Blocks: no. */
void rf_sst_block_offer(struct rf_sst_block *block, struct rf_block_cache *cache);

/* The key's row. ret_row borrows `block`. RF_OK, RF_NOT_FOUND, RF_CORRUPT, RF_NO_MEMORY, RF_PENDING
 * (only when block->cached_only), rf_fs. */
RF_CHECKED struct rf_result rf_sst_get(const struct rf_sst *sst, struct rf_sst_block *block,
                                       uint64_t token, struct rf_slice key, struct rf_row *ret_row);

/* The rows of a data block count as lost: from now on each read of it is RF_CORRUPT, whatever the disk gives or a cache has.
 * Thread: owner, while others may read. */
void rf_sst_give_up_block(struct rf_sst *sst, uint64_t number);
/* Thread: any. */
bool rf_sst_block_given_up(const struct rf_sst *sst, uint64_t number);

/* Reads data block `number` and checks all that can be checked: checksum, structure, every row decodes,
 * order, tokens within the block's bounds, keys in the filter. ret_offset: of the block in the file;
 * ret_rows: how many it has. RF_OK, RF_CORRUPT, RF_NO_MEMORY, rf_fs. */
RF_CHECKED struct rf_result rf_sst_check_block(const struct rf_sst *sst, uint64_t number,
                                               struct rf_sst_block *block, uint64_t *ret_offset,
                                               uint64_t *ret_rows);

/* Walks the rows in (token, key) order. */
struct rf_sst_iter {
    const struct rf_sst *sst;
    struct rf_sst_block  block;
    uint64_t             at_block;
    uint32_t             at_row;
    uint64_t             token; /* of the row under the iterator, valid unless at the end */
    struct rf_row        row;   /* borrows the block */
    bool                 end;
    uint64_t
        above; /* a walk may leave out versions up to this one; set by the caller after a seek */
};

/* At the first row with (token, key) >= the given. @param cached_only never waits for the disk.
 * As rf_sst_get, without RF_NOT_FOUND. After a failure iter->block.number is the block that failed; fini frees. */
RF_CHECKED struct rf_result rf_sst_seek(const struct rf_sst *sst, uint64_t token,
                                        struct rf_slice key, bool cached_only,
                                        struct rf_sst_iter *ret_iter);
/* Moves an iterator that is not at its end on to the first row with (token, key) >= the given, which is behind its own
 * row. As rf_sst_seek. */
RF_CHECKED struct rf_result rf_sst_seek_on(struct rf_sst_iter *iter, uint64_t token,
                                           struct rf_slice key);
RF_CHECKED struct rf_result rf_sst_next(struct rf_sst_iter *iter);
/* Moves to the first row of the next block, also after a failure, which skips the block that failed. Begins with the
 * first block when only iter->sst is set and at_block is UINT64_MAX. Results as of rf_sst_next. */
RF_CHECKED struct rf_result rf_sst_next_block(struct rf_sst_iter *iter);
void                        rf_sst_iter_fini(struct rf_sst_iter *iter);

#endif
