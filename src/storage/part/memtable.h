/* Rows in memory, sorted by (token, key): one memtable per table and partition that has data.
 *
 * Invariants: one row per key. A frozen memtable never changes.
 * Thread safety: the owner thread inserts; a frozen one may be read by any thread. */
#ifndef RF_STORAGE_PART_MEMTABLE_H
#define RF_STORAGE_PART_MEMTABLE_H

#include "format/largest.h"
#include "format/row.h"

struct rf_memtable;

/* NULL without memory. Starts below 4 KiB. */
struct rf_memtable *rf_memtable_new(void);
void                rf_memtable_free(struct rf_memtable *table);
/* The table stays until one more rf_memtable_free. Thread: owner. */
struct rf_memtable *rf_memtable_take(struct rf_memtable *table);

/* Stores the row (copied) in place of what the key had; rows with siblings are joined instead (format/set.h).
 * @param seq WAL sequence that holds it. RF_OK; RF_NO_MEMORY, RF_CORRUPT, RF_TOO_LARGE (unchanged then). Thread: owner. */
RF_CHECKED struct rf_result rf_memtable_put(struct rf_memtable *table, uint64_t token,
                                            const struct rf_row *row, uint64_t seq);
/* Reserves memory for the next put of this row. For a row with siblings that suffices only if it contains all that the
 * memtable has of the key. False without memory. Thread: owner. */
bool rf_memtable_reserve(struct rf_memtable *table, const struct rf_row *row);
/* As rf_memtable_put, but a newer row stays. */
RF_CHECKED struct rf_result rf_memtable_put_if_newer(struct rf_memtable *table, uint64_t token,
                                                     const struct rf_row *row, uint64_t seq);

/* The key's row; false when it has none. ret_row borrows the table's memory (blob NULL). */
bool rf_memtable_get(const struct rf_memtable *table, uint64_t token, struct rf_slice key,
                     struct rf_row *ret_row, uint64_t *ret_seq);

/* A look-up that will follow soon. */
struct rf_memtable_probe {
    struct rf_memtable *table;
    uint64_t            token;
    /* For rf_memtable_prefetch: */
    void    *node;
    uint32_t group;
    bool     by_key; /* the leaf depends on the key */
};
/* Brings the memory that the look-ups will read into the processor's caches. It goes down all trees level by level, so the waits for
 * memory overlap. The tables note the leaves that it has found, so none may be frozen. Thread: owner. */
void rf_memtable_prefetch(struct rf_memtable_probe *probes, uint32_t n);
/* A put with this token will follow. Finds its leaf and begins to fetch it, without waiting for the memory. Thread: owner. */
void rf_memtable_expect(struct rf_memtable *table, uint64_t token);

/* Counts memory that is freed together with the table, such as its index entries. Thread: owner, also for a frozen one. */
void     rf_memtable_charge(struct rf_memtable *table, size_t bytes);
size_t   rf_memtable_bytes(const struct rf_memtable *table); /* memory held */
uint64_t rf_memtable_rows(const struct rf_memtable *table);
uint64_t rf_memtable_first_seq(const struct rf_memtable *table); /* lowest; UINT64_MAX when empty */
uint64_t rf_memtable_last_seq(const struct rf_memtable *table);  /* highest */
/* No value that the memtable has, or had, is older; UINT64_MAX: it has none. */
uint64_t rf_memtable_min_hlc(const struct rf_memtable *table);
bool     rf_memtable_had_dead(const struct rf_memtable *table); /* a tombstone or marker was put */
/* No row of the memtable is newer; 0: it has none. */
uint64_t rf_memtable_max_hlc(const struct rf_memtable *table);

/* Adds its groups to the list. It reads all tokens, but estimates the bytes from about a thousand rows. */
void rf_memtable_add_groups(const struct rf_memtable *table, struct rf_largest_groups *largest);

/* Walks the rows in (token, key) order. A put ends the life of all iterators of the table. */
struct rf_memtable_iter {
    const void *leaf; /* NULL at the end */
    uint32_t    at;
};
/* At the first row with (token, key) >= the given. */
void rf_memtable_seek(const struct rf_memtable *table, uint64_t token, struct rf_slice key,
                      struct rf_memtable_iter *ret_iter);
/* The row under the iterator; false at the end. */
bool rf_memtable_iter_row(const struct rf_memtable_iter *iter, uint64_t *ret_token,
                          struct rf_row *ret_row);
/* The WAL sequence of the row under the iterator, which is not at the end. */
uint64_t rf_memtable_iter_seq(const struct rf_memtable_iter *iter);
void     rf_memtable_iter_next(struct rf_memtable_iter *iter);
/* At the last row with (token, key) < the given; at the end if there is none. */
void rf_memtable_seek_back(const struct rf_memtable *table, uint64_t token, struct rf_slice key,
                           struct rf_memtable_iter *ret_iter);
void rf_memtable_iter_previous(const struct rf_memtable *table, struct rf_memtable_iter *iter);

#endif
