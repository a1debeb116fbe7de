/* Turns rows into the entries of a secondary index, by calling its plugin. Thread: any. Blocks: for the CPU time of the plugin. */
#ifndef RF_STORAGE_INDEX_ENTRIES_H
#define RF_STORAGE_INDEX_ENTRIES_H

#include "base/key_groups.h"
#include "format/index.h"
#include "plugins/call/index_set.h"

#define RF_ENTRY_ROWS_MAX 128u /* rows for one call of rf_index_derive */

struct rf_index_entry {
    uint64_t token; /* of the item's key group in an index with `scope: group`; otherwise 0 */
    struct rf_slice position;
    uint64_t        hlc, expiry_ms; /* of the row */
};

struct rf_index_row {
    uint64_t      token;
    struct rf_row row;
};

/* Deletes and the markers of expired items have no entries. */
static inline bool rf_row_may_have_entries(const struct rf_row *row)
{
    return (row->flags & (RF_ROW_TOMBSTONE | RF_ROW_MARKER)) == 0;
}

struct rf_derivation {
    const struct rf_table_index *index;
    const struct rf_key_groups  *groups;
    bool                         in_background; /* as in struct rf_terms_call */
    /* Receives each entry, which is valid only during the call. An item may have the same entry several times. */
    void (*take)(void *user, const struct rf_index_entry *entry);
    void    *user;
    uint32_t n_failed; /* counts the items on which the plugin has failed */
};

/* Derives the entries of the rows. An item with too many terms or with siblings, or on which the plugin fails, gets one entry of the class
 * RF_POSITION_SKIPPED, so that no query misses it. Returns false if entries are missing, because the plugin cannot be called now. */
RF_CHECKED bool rf_index_derive(struct rf_derivation *derivation, const struct rf_index_row *rows,
                                uint32_t n_rows);

#endif
