/* Look-ups: a key in memtables and files, joined to one row (S68, S69, D1, D10). */
#ifndef RF_STORAGE_PART_FIND_H
#define RF_STORAGE_PART_FIND_H

#include "storage/part/part.h"

enum rf_find { RF_FIND_ABSENT, RF_FIND_FOUND, RF_FIND_CANNOT_SAY, RF_FIND_COLD };

enum rf_fault_kind {
    RF_FAULT_DAMAGED, /* failed its check */
    RF_FAULT_UNREAD,  /* reading it failed with an I/O error */
    RF_FAULT_RESTS,   /* it had an I/O error a moment ago, and was not read */
};

/* A block that a look-up could not read. */
struct rf_fault {
    struct rf_data_file *file;
    struct rf_sst_extent block;
    enum rf_fault_kind   kind;
};

/* A look-up on its way. Files may be asked on any thread. */
struct rf_search {
    struct rf_find_room *room;
    uint64_t             token;
    struct rf_slice      key;
    uint64_t             key_hash;  /* for the files' filters */
    uint64_t             floor_hlc; /* older rows do not matter */
    bool          joins; /* the floor is a row with siblings: it needs older rows of memtables */
    struct rf_row best;  /* version 0: none yet; borrows the room or a memtable */
    uint64_t      seq;   /* of best, in the log; 0: durable */
    uint32_t      asked, skipped, negatives; /* files: read, too old, refused by the filter */
    bool          unreadable;                /* a block of a file could not be read */
    bool          engine_closed;  /* or the instance, which may have a row that matters */
    uint64_t      unreadable_hlc; /* highest version that may be in it; UINT64_MAX: not known */
    /* For the trace. */
    bool     traced;
    uint8_t  memtables;
    uint8_t  from;      /* of best: enum rf_trace_from */
    uint64_t from_file; /* the file's number */
    uint32_t n_faults, out_of_range;
    uint32_t reads_before, hits_before, blocks_memory, blocks_cache;
};

/* A look-up and its result. */
struct rf_lookup {
    struct rf_search search;
    enum rf_find     found;
    uint32_t         from; /* COLD: the first file that was not asked */
};

void rf_find_room_fini(struct rf_find_room *room);
/* Copies the faults of `from` into `room`; false without memory. */
bool rf_find_room_take(struct rf_find_room *room, const struct rf_find_room *from);

/* Prepares the look-up of a key. @param floor rows older than it do not matter, so that files and
 * memtables without newer ones are not asked (D1, D7); NULL: all matter. @param room not in use by another look-up. */
void rf_search_init(struct rf_search *search, struct rf_find_room *room, uint64_t token,
                    struct rf_slice key, const struct rf_row *floor);
/* The first file of the part from position `at` on that the look-up visits; n_files: there is none. A part may have hundreds of files,
 * of which only a few cover the token. A traced look-up visits all, because it reports why each was left out. Thread: owner. */
static inline uint32_t rf_search_next_file(const struct rf_search *search,
                                           const struct rf_part *part, uint32_t at)
{
    return search->traced ? at : rf_part_next_covering(part, at, search->token);
}
/* Asks one file, unless its versions or its filter make that needless. False: the block is not in memory, and the
 * look-up may not wait for the disk. Thread: any. Blocks: reads a block.
 * @param lead what the cache knew of the key in this file; NULL: nothing */
bool rf_search_file(struct rf_search *search, struct rf_data_file *file,
                    const struct rf_sst_lead *lead);

/* May an instance with this bound have a row that matters to the look-up? Thread: any. */
bool rf_search_needs_instance(const struct rf_search *search, const struct rf_instance *instance,
                              uint64_t bound);
/* Asks the instance. If it gives no answer, its rows up to the bound count as unreadable. False: it would wait, which it must not
 * with `at_once`. Thread: any. Blocks: calls the engine. */
bool rf_search_instance(struct rf_search *search, const struct rf_instance *instance,
                        uint64_t bound, bool at_once, struct rf_engine_error *error);
/* The instance cannot be asked, or its answer does not count. Thread: any. */
void rf_search_miss_instance(struct rf_search *search, uint64_t bound);

/* The key's newest row in memtables, files and instance, as search->best, which borrows the tables until the room is used
 * again. CANNOT_SAY may come with a row: the newest that can be read. @param cached_only never waits for the
 * disk: COLD, with the first file that was not asked in *ret_file, which is n_files if only the instance is left. Thread: owner. */
enum rf_find rf_tables_search(struct rf_tables *tables, const struct rf_store_table *table,
                              struct rf_search *search, bool cached_only, uint32_t *ret_file);
/* Asks only the memtable that takes new rows. Thread: owner. */
void rf_tables_search_memtable(const struct rf_tables *tables, const struct rf_store_table *table,
                               struct rf_search *search);
/* The result of a look-up that has asked all files; notes its faults and counts it. Thread: owner. */
enum rf_find rf_tables_judge(struct rf_tables *tables, const struct rf_store_table *table,
                             struct rf_search *search);
/* Offers the block cache what the last look-up has read: before the next look-up, and before files are closed.
 * Thread: owner. */
void rf_tables_offer_blocks(struct rf_tables *tables);
/* After a look-up: may a version of its key at or above `hlc` be lost or unreadable? Thread: owner. */
bool rf_tables_may_hide(const struct rf_tables *tables, const struct rf_store_table *table,
                        const struct rf_search *search, uint64_t hlc);
/* After a look-up: returns the highest version of its key, at or above `hlc`, that may be lost or unreadable; 0: none.
 * Thread: owner. */
uint64_t rf_tables_lost_hlc(const struct rf_tables *tables, const struct rf_store_table *table,
                            const struct rf_search *search, uint64_t hlc);

/* ---- trace.c: what a look-up touched, for operations that ask (docs/explain.md) */
/* Puts the trace of a look-up that is over, or of a hit of the row cache (search NULL), behind the row of the
 * completion, which then has a blob of its own. Without memory there is no trace. */
void rf_trace_attach(struct rf_store_done *done, const struct rf_store_op *op,
                     const struct rf_part *part, const struct rf_search *search);
/* Around the part of a look-up that does not wait for the disk: counts its blocks. */
void rf_trace_begin(struct rf_search *search);
void rf_trace_end(struct rf_search *search);

#endif
