/* Keeps the secondary indexes of memtables up to date. A write only notes its key as *pending*, and the owner thread indexes the pending rows
 * in batches at the end of its turn. A memtable that had rows before it got an index, as after a restart, is *walked* a little at a time. The
 * entries count as the memtable's memory. Thread: owner. Blocks: for the CPU time of the plugins. */
#ifndef RF_STORAGE_PART_MEMTABLE_INDEX_H
#define RF_STORAGE_PART_MEMTABLE_INDEX_H

#include "storage/index/entry_list.h"
#include "storage/part/part.h"

/* One index of one memtable. */
struct rf_memtable_index {
    struct rf_memtable_index *next;
    uint64_t                  signature;
    struct rf_entry_list      entries;
    /* The rows from this token and key on may lack their entries. */
    bool          is_walking;
    uint64_t      walk_token;
    struct rf_buf walk_key;
    uint64_t      walked_rows;
};

struct rf_memtable_indexes {
    struct rf_memtable_index *first;
    struct rf_buf             pending; /* each is a u64 token, a u16 size and a key */
};

/* NULL is allowed. */
void rf_memtable_indexes_free(struct rf_memtable_indexes *indexes);
/* Returns the index with this signature, or NULL. `indexes` may be NULL. */
struct rf_memtable_index *rf_memtable_index_find(const struct rf_memtable_indexes *indexes,
                                                 uint64_t                          signature);
/* Call it before a row is put into the active memtable of a table that has indexes. */
void rf_part_note_unindexed(struct rf_tables *tables, struct rf_part *part, uint64_t token,
                            const struct rf_row *row);
/* The table has got other indexes or plugins. */
void rf_part_indexes_changed(struct rf_tables *tables, struct rf_part *part);
/* Indexes all pending rows of the part, and walks about `max_bytes` of rows. */
void rf_part_index_rows(struct rf_tables *tables, struct rf_part *part, size_t max_bytes);
/* As rf_store_index_rows in db.h. */
bool rf_tables_index_rows(struct rf_tables *tables);

#endif
