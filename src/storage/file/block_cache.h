/* Blocks of files, read and checked, for one shard: data blocks, packed as in the file, and indexes and filters.
 *
 * A ring of bytes: blocks lie in it one behind the other, a hand goes round and writes over the oldest.
 * There is no table of places: the owner of a block keeps its place, 8 bytes that the cache gives out. They
 * are enough to know whether the hand has been there since. A block that is asked for when
 * its end is near comes in anew, at the hand. When the ring has been full once, a block comes in only if it was
 * missed twice within the last misses, so that keys which are read once push nothing out; merges, and scans
 * of more than one group, never come here.
 *
 * Thread: owner. Blocks: no. */
#ifndef RF_STORAGE_FILE_BLOCK_CACHE_H
#define RF_STORAGE_FILE_BLOCK_CACHE_H

#include <stdbool.h>

#include "base/slice.h"

#define RF_BLOCK_CACHE_MIN (64u * 1024) /* bytes: less is not worth its bookkeeping */
#define RF_BLOCK_CACHE_SLACK 8u         /* readable bytes behind a block */

struct rf_block_cache;

/* @param max_bytes of blocks, at least RF_BLOCK_CACHE_MIN. Memory is taken from the system as it fills.
 * NULL without memory. */
struct rf_block_cache *rf_block_cache_new(size_t max_bytes);
void                   rf_block_cache_free(struct rf_block_cache *cache); /* NULL is allowed */

/* The block as it was kept; false when it is not there. @param place of the block: 0 at first, then what
 * `offer` made of it. ret_bytes borrows the cache until the next `offer`. ret_old: the block will go soon
 * unless it is offered again. */
bool rf_block_cache_get(struct rf_block_cache *cache, uint64_t place, struct rf_slice *ret_bytes,
                        size_t *ret_raw_size, bool *ret_old);
/* Offers a block that was missed and read, or is old; when it is taken in it is copied and others go.
 * @param place of the block, is changed. @param bytes of the caller; of an old block the cache takes its own, so they may be empty.
 * @param raw_size comes back with the bytes. */
void rf_block_cache_offer(struct rf_block_cache *cache, uint64_t *place, struct rf_slice bytes,
                          size_t raw_size);

/* The same for indexes and filters, whose sizes their owners know. They do not count as hits and misses. */
/* The bytes at this place, aligned to 8, which the owner may change; NULL: they are not there. They last until the next offer. */
void *rf_block_cache_at(struct rf_block_cache *cache, uint64_t place);
/* Will the block at this place, which is in the cache, go soon unless it is offered again? */
bool rf_block_cache_is_old(const struct rf_block_cache *cache, uint64_t place);
void rf_block_cache_offer_index(struct rf_block_cache *cache, uint64_t *place,
                                struct rf_slice bytes);

struct rf_block_cache_stats {
    uint64_t hits, misses, admitted, refused, evicted;
    uint64_t index_misses;  /* indexes and filters that had to be read */
    uint64_t bytes, blocks; /* gauges; bytes that the ring uses, at most max_bytes */
};
struct rf_block_cache_stats rf_block_cache_stats(const struct rf_block_cache *cache);

#endif
