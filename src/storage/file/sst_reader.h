/* Reads SSTables. Every block is checked after every read from the file (S71); nothing that fails
 * its check is ever served.
 *
 * Thread safety: an open table never changes and may be read by any number of threads, each with buffers of its own;
 * only the owner of its partition reads with a cache. Blocks: probe, get, seek and next may read from the file. */
#ifndef RF_STORAGE_FILE_SST_READER_H
#define RF_STORAGE_FILE_SST_READER_H

#include "base/fs.h"
#include "format/largest.h"
#include "format/row.h"
#include "format/sst.h"
#include "storage/file/block_cache.h"
#include "storage/file/open_files.h"
#include "storage/file/sst_rows.h"

struct rf_sst;

/* Opens, and reads the footer and the top index into memory; of formats 5 and 6 the whole index and filter. @param file its number.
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
size_t   rf_sst_memory(const struct rf_sst *sst); /* bytes that it holds while it is open */
/* Bytes that all its indexes and filters would take in the block cache. */
uint64_t rf_sst_index_bytes(const struct rf_sst *sst);
/* It is an index file, whose keys may have RF_SST_KEY_MAX bytes. Call it before the first read. */
void rf_sst_allow_long_keys(struct rf_sst *sst);
/* Lets the cache close the file's descriptor between reads. The file must keep its name until rf_sst_close. */
void rf_sst_share_descriptor(struct rf_sst *sst, struct rf_open_files *cache);
/* Estimates the raw size of the largest data block, from the largest section and the file's compression ratio. */
uint64_t rf_sst_largest_block(const struct rf_sst *sst);
/* The first tokens of some data blocks, at least one, spread evenly over the file. */
const uint64_t *rf_sst_samples(const struct rf_sst *sst, uint32_t *ret_n);
/* NULL: the file does not list its largest groups. */
const struct rf_largest_groups *rf_sst_largest(const struct rf_sst *sst);
/* Has opening or a probe found a damaged filter? It is left out: the file is complete without it. */
bool rf_sst_filter_damaged(const struct rf_sst *sst);

/* Returns the key's hash for filters, which a look-up computes once for all files. The token is the seed, so the hash
 * depends on the cluster's secret. Keys with the same token, such as hints, get different hashes. */
uint64_t rf_sst_key_hash(uint64_t token, struct rf_slice key);
/* Is the token between the file's first and last? rf_sst_probe includes this test; traces need it alone. */
bool rf_sst_covers(const struct rf_sst *sst, uint64_t token);
/* Prefetches the line of the filter that a look-up reads first, so that the cache misses of several files overlap.
 * @param cache may be NULL */
void rf_sst_prefetch(const struct rf_sst *sst, struct rf_block_cache *cache, uint64_t token,
                     uint64_t key_hash);
/* The key's hash for the filter of one file. */
static inline uint64_t rf_sst_filter_hash(uint64_t key_hash, uint64_t bloom_seed)
{
    uint64_t mixed = (key_hash ^ bloom_seed) * UINT64_C(0x9e3779b97f4a7c15);
    return mixed ^ mixed >> 32;
}

/* A data block, or all those of a section whose index cannot be read. */
struct rf_sst_extent {
    uint64_t first_token, last_token; /* that may have rows in it, both inclusive */
    uint64_t offset;                  /* of the block, or of the index */
    uint32_t size;
    uint32_t section;
    uint32_t number, end; /* of its first data block, and of the one behind its last */
    bool     is_index;
};

/* The data block that was read last, until rf_sst_block_offer offers it to the cache. */
struct rf_sst_fresh {
    const struct rf_sst *sst; /* borrowed; NULL: nothing */
    uint32_t             section, slot;
    struct rf_slice      payload; /* empty: the cache has it, but is about to lose it */
    size_t               raw_size;
};

/* The index or the filter that was read last. */
struct rf_sst_piece {
    struct rf_buf bytes;
    uint64_t      file;
    uint32_t      section;
    bool          valid;
    bool          offered; /* it is among the block's offers */
};

/* One data block in memory, with what was needed to find it. Starts as zeros; rf_sst_block_fini frees. */
struct rf_sst_block {
    bool cached_only;             /* reads never wait for the disk: RF_PENDING instead */
    bool for_cache;               /* it has no cache, but what it reads will be offered to one */
    struct rf_block_cache *cache; /* asked before the file; NULL: none */
    struct rf_sst_extent   at;    /* what was read last, or could not be */
    /* Totals of data blocks read from files (not those that ended with RF_PENDING), and of hits of the cache. */
    uint32_t      reads, hits;
    struct rf_buf stored; /* bytes of the file: the block, and those that a walk has read ahead */
    uint64_t      stored_at; /* their offset */
    uint32_t      ahead;     /* bytes to read with one call; 0: `stored` serves one block only */
    bool reverse; /* the walk goes backward, and so reads the bytes before the block with it */
    struct rf_buf       raw; /* the body, when it was compressed */
    struct rf_sst_rows  rows;
    struct rf_slice     packed; /* the body as stored */
    struct rf_slice     body;   /* the raw body as far as it was needed */
    enum rf_sst_codec   codec;  /* of `packed` */
    struct rf_sst_fresh fresh;
    struct rf_sst_piece index, filter;
    struct rf_buf       offers; /* indexes and filters for rf_sst_block_offer */
    uint64_t
        bad_filter; /* offset of the last one that rf_sst_check_block could not read; 0: none */
};

void rf_sst_block_fini(struct rf_sst_block *block);
/* Offers the cache the last data block, and all indexes and filters, that were read into this block; after that no row
 * borrows the cache any more. Their tables must still be open. Thread: the cache's owner. Blocks: no. */
void rf_sst_block_offer(struct rf_sst_block *block, struct rf_block_cache *cache);

enum rf_sst_probe {
    RF_SST_UNKNOWN, /* the filter is not in memory, and may not be waited for */
    RF_SST_ABSENT,  /* the table certainly has no row of that key (S69) */
    RF_SST_MAYBE,   /* also when the filter cannot be read */
};
/* Asks the filter. Rows that borrow `block` stay valid. */
enum rf_sst_probe rf_sst_probe(const struct rf_sst *sst, struct rf_sst_block *block, uint64_t token,
                               struct rf_slice key, uint64_t key_hash);

/* What the cache knows of a key. Other threads cannot ask the cache, and would read filter and index from the disk again. */
struct rf_sst_lead {
    enum rf_sst_probe probe;
    bool              has_block;
    /* The only one that may have the key. Without `has_block`, only `number` and `end` are set, and enclose all that may. */
    struct rf_sst_extent block;
};
/* Reads nothing. Rows that borrow `block` stay valid. Thread: the cache's owner. */
struct rf_sst_lead rf_sst_lead(const struct rf_sst *sst, struct rf_sst_block *block, uint64_t token,
                               struct rf_slice key, uint64_t key_hash);

/* The key's row. ret_row borrows `block`. RF_OK, RF_NOT_FOUND, RF_CORRUPT, RF_NO_MEMORY, RF_PENDING
 * (only when block->cached_only), RF_IO_ERROR, RF_LIMIT (no descriptor). After a failure block->at is what failed. */
RF_CHECKED struct rf_result rf_sst_get(const struct rf_sst *sst, struct rf_sst_block *block,
                                       uint64_t token, struct rf_slice key, struct rf_row *ret_row);
/* The same, in the block that a lead names. */
RF_CHECKED struct rf_result rf_sst_get_from(const struct rf_sst *sst, struct rf_sst_block *block,
                                            const struct rf_sst_extent *extent, uint64_t token,
                                            struct rf_slice key, struct rf_row *ret_row);

/* Data blocks that a loss names: those that lie within its tokens. In a file with separating keys, thousands may have the same
 * token, so there it names their numbers, too. */
struct rf_sst_blocks {
    uint64_t first_token, last_token;
    uint32_t first, n; /* n 0: whatever their numbers */
};
struct rf_sst_blocks rf_sst_blocks_of(const struct rf_sst *sst, const struct rf_sst_extent *extent);
bool                 rf_sst_blocks_contain(struct rf_sst_blocks all, struct rf_sst_blocks some);
/* The rows of these blocks count as lost: from now on each read of one is RF_CORRUPT, whatever the disk gives or a cache has.
 * Thread: owner, while others may read. */
void rf_sst_give_up(struct rf_sst *sst, struct rf_sst_blocks blocks);
/* Does the extent lie within blocks that were given up? Thread: any. */
bool rf_sst_given_up(const struct rf_sst *sst, const struct rf_sst_extent *extent);

/* Reads data block `number` and checks all that can be checked: its index, checksum, structure, every row decodes, order, tokens
 * within the block's bounds, keys in the filter
 * and between the separating ones. block->at is then the block, or what failed, and block->rows.n its number of rows.
 * A filter that cannot be read is no failure: see block->bad_filter. Results as of rf_sst_get. @param block for one table only */
RF_CHECKED struct rf_result rf_sst_check_block(const struct rf_sst *sst, uint64_t number,
                                               struct rf_sst_block *block);

/* Walks the rows in (token, key) order. */
struct rf_sst_iter {
    const struct rf_sst *sst;
    struct rf_sst_block  block;
    uint64_t             at_block;
    uint32_t             at_row;
    uint64_t             token; /* of the row under the iterator, valid unless at the end */
    struct rf_row        row;   /* borrows the block */
    bool                 end;
    bool                 is_unloaded; /* `row` lacks the bytes of its value (rf_sst_iter_unload) */
    struct rf_buf        key;         /* of such a row */
    uint64_t
        above; /* a walk may leave out versions up to this one; set by the caller after a seek */
};

/* At the first row with (token, key) >= the given. @param cached_only never waits for the disk.
 * As rf_sst_get, without RF_NOT_FOUND. After a failure iter->block.at is what failed; fini frees. */
RF_CHECKED struct rf_result rf_sst_seek(const struct rf_sst *sst, uint64_t token,
                                        struct rf_slice key, bool cached_only,
                                        struct rf_sst_iter *ret_iter);
/* At the first row of the data block with this byte of the file, or of the last one before it. As rf_sst_seek. */
RF_CHECKED struct rf_result rf_sst_seek_offset(const struct rf_sst *sst, uint64_t offset,
                                               struct rf_sst_iter *ret_iter);
/* A walk through the rows of one token. */
struct rf_sst_walk {
    uint64_t token;
    struct rf_slice
        key; /* it begins with the first row at or behind it; in reverse, with the last one before it */
    bool                   reverse, cached_only;
    struct rf_block_cache *cache; /* NULL: none. It must get no offer until the walk is over */
};
/* As rf_sst_seek. The iterator may end where the token does, and in reverse it does. */
RF_CHECKED struct rf_result rf_sst_seek_group(const struct rf_sst      *sst,
                                              const struct rf_sst_walk *walk,
                                              struct rf_sst_iter       *ret_iter);
/* Moves an iterator that is not at its end on to the first row with (token, key) >= the given, which is behind its own
 * row. As rf_sst_seek. */
RF_CHECKED struct rf_result rf_sst_seek_on(struct rf_sst_iter *iter, uint64_t token,
                                           struct rf_slice key);
RF_CHECKED struct rf_result rf_sst_next(struct rf_sst_iter *iter);
/* Moves to the first row of the next block, also after a failure, which skips what failed. Begins with the
 * first block when only iter->sst is set and at_block is UINT64_MAX. Results as of rf_sst_next. */
RF_CHECKED struct rf_result rf_sst_next_block(struct rf_sst_iter *iter);
/* Frees the iterator's block if the row is its only one. The row then has all but the bytes of its value, until `reload`. Not for
 * walks with a cache, or in reverse. */
void rf_sst_iter_unload(struct rf_sst_iter *iter);
/* Reads that block again, if it was freed. Results as of rf_sst_next. */
RF_CHECKED struct rf_result rf_sst_iter_reload(struct rf_sst_iter *iter);
void                        rf_sst_iter_fini(struct rf_sst_iter *iter);

#endif
