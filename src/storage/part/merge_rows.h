/* Merges memtables, SSTables and an instance into one sequence of rows in (token, key) order, one row per key: the newest, or, when
 * the key has siblings, all of them joined. It reads an SSTable only between that file's first and last token, so its cost and
 * memory follow the number of runs, not of files. Thread: one at a time. Blocks: reads blocks. */
#ifndef RF_STORAGE_PART_MERGE_ROWS_H
#define RF_STORAGE_PART_MERGE_ROWS_H

#include "storage/engine/cursor.h"
#include "storage/part/memtable.h"
#include "storage/file/sst_reader.h"

struct rf_merge_rows_source {
    bool is_sst;
    bool end;
    bool is_waiting; /* an SSTable whose first token the merge has not reached */
    bool current;    /* its row has the merge's current key; not set when the merge has `only` */
    const struct rf_memtable *table; /* that `memtable` walks */
    struct rf_memtable_iter   memtable;
    struct rf_sst_iter        sst;
    struct rf_cursor         *cursor; /* of an instance; borrowed */
    struct rf_row             memtable_row;
    uint64_t                  token; /* UINT64_MAX at the end */
    const struct rf_row      *row;   /* memtable_row, or that of `sst` */
    uint64_t                  seq;   /* WAL sequence; 0: durable already */
};

struct rf_merge_rows {
    struct rf_merge_rows_source *sources;
    uint32_t                     n, cap;
    struct rf_merge_rows_source     *
        *open; /* those that neither wait nor have ended, in the order of adding */
    uint32_t n_open, n_waiting;
    uint64_t wake_token; /* the lowest first token of those that wait */
    bool     end;
    uint32_t failed; /* the source that could not be read; cap: none */
    /* Returns whether the merge may skip this block of a source. `why` is RF_CORRUPT or RF_IO_ERROR. NULL: the merge
     * fails at such a block. */
    bool (*may_skip)(void *argument, uint32_t source, const struct rf_sst_extent *block,
                     enum rf_rc why);
    void    *skip_argument;
    uint64_t above; /* versions up to this one may be left out; set before sources are added */
    /* These are set before sources are added, too. */
    bool one_token; /* only the rows of the token at which the sources begin are wanted */
    bool reverse;   /* with one_token: sources begin before their key, and go backward */
    struct rf_block_cache *cache; /* with one_token; `fini` offers it what was read. May be NULL */
    struct rf_merge_rows_source *only; /* no other source has the current token; or NULL */
    struct rf_row joined; /* the current row if that was joined from several; owns its blob */
    /* The current row, unless `end` is set. It borrows its source until the next step. */
    uint64_t             token;
    const struct rf_row *row;
    uint64_t             seq;
};

/* @param max_sources how many will be added. RF_OK, RF_NO_MEMORY. */
RF_CHECKED struct rf_result rf_merge_rows_init(struct rf_merge_rows *merge, uint32_t max_sources);
void                        rf_merge_rows_fini(struct rf_merge_rows *merge);
/* Adds a source from its first row with (token, key) >= the given; after may_skip is set. As rf_sst_seek. */
RF_CHECKED struct rf_result rf_merge_rows_add_sst(struct rf_merge_rows *merge,
                                                  const struct rf_sst *sst, uint64_t token,
                                                  struct rf_slice key, bool cached_only);
/* Adds all rows of a table file. */
void rf_merge_rows_add_whole_sst(struct rf_merge_rows *merge, const struct rf_sst *sst);
void rf_merge_rows_add_memtable(struct rf_merge_rows *merge, const struct rf_memtable *memtable,
                                uint64_t token, struct rf_slice key);
/* Adds an instance, as the last source. As rf_cursor_seek. */
RF_CHECKED struct rf_result rf_merge_rows_add_cursor(struct rf_merge_rows *merge,
                                                     struct rf_cursor *cursor, uint64_t token,
                                                     struct rf_slice key);
/* Moves to the first row; after all sources were added. As rf_row_join. */
RF_CHECKED struct rf_result rf_merge_rows_start(struct rf_merge_rows *merge);
/* Moves to the next key. Results as of rf_sst_next and rf_row_join. */
RF_CHECKED struct rf_result rf_merge_rows_next(struct rf_merge_rows *merge);
/* Moves on to the first key with a token >= the given; stays when the merge is there or behind. As rf_merge_rows_next. */
RF_CHECKED struct rf_result rf_merge_rows_seek(struct rf_merge_rows *merge, uint64_t token);
/* Have several sources a row of the current key? */
bool rf_merge_rows_is_shared(const struct rf_merge_rows *merge);
/* After a failure: the source (in order of adding) and the block that could not be read. False: it was
 * not a source. */
bool rf_merge_rows_failed(const struct rf_merge_rows *merge, uint32_t *ret_source,
                          struct rf_sst_extent *ret_block);

#endif
