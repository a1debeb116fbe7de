/* The entries of one index for one memtable, sorted by token and position. It is a skip list (Pugh, 1990), because scans must be able to remove
 * the stale entries that they meet. The memory of a removed entry is freed only with the list. Thread: owner. Blocks: no. */
#ifndef RF_STORAGE_INDEX_ENTRY_LIST_H
#define RF_STORAGE_INDEX_ENTRY_LIST_H

#include "base/arena.h"
#include "base/rng.h"
#include "storage/index/entries.h"

#define RF_ENTRY_LIST_LEVELS 12u

struct rf_entry_node;

struct rf_entry_list {
    struct rf_arena arena;
    struct rf_rng   rng;
    uint64_t        n, n_skipped; /* all entries, and those of the class RF_POSITION_SKIPPED */
    uint32_t        height;
    struct rf_entry_node *heads[RF_ENTRY_LIST_LEVELS];
};

void rf_entry_list_init(struct rf_entry_list *list);
void rf_entry_list_fini(struct rf_entry_list *list);
/* Adds the entry, or replaces the one with its token and position. Returns false if out of memory. */
RF_CHECKED bool rf_entry_list_put(struct rf_entry_list *list, const struct rf_index_entry *entry);
/* The node stays readable, and rf_entry_list_next still works on it. */
void rf_entry_list_remove(struct rf_entry_list *list, struct rf_entry_node *node);
/* Returns the first entry at or above the token's cut, or with `reverse` the last one below it. It may have another token. NULL: there is none. */
struct rf_entry_node *rf_entry_list_seek(struct rf_entry_list *list, uint64_t token,
                                         struct rf_slice cut, bool reverse);
struct rf_entry_node *rf_entry_list_next(struct rf_entry_list *list, struct rf_entry_node *node,
                                         bool reverse);
/* The result borrows the list. */
struct rf_index_entry rf_entry_of(const struct rf_entry_node *node);

#endif
