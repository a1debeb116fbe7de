/* The state of one secondary index on a node, for operators. */
#ifndef RF_STORAGE_INDEX_STATUS_H
#define RF_STORAGE_INDEX_STATUS_H

#include <stdbool.h>
#include <stdint.h>

struct rf_index_status {
    /* Rows in SSTables and memtables, and those of them that are still to be indexed. A key counts once for each place that has it. */
    uint64_t rows, unindexed_rows;
    uint64_t entries;
    uint64_t file_bytes;
    /* Items that have no entries, because they have too many terms or the plugin failed on them. Each query reads them. */
    uint64_t skipped_items;
    /* Counters since the node started: index files that were found corrupt or missing, and those that got other entries from a new build of
     * the plugin with the same `format`. */
    uint64_t corrupt_files, changed_files;
    bool     is_unknown; /* a store has not got the index yet */
    bool     is_stalled; /* the last attempt to build an index file failed; the log says why */
};

/* Can the node answer queries for all its rows? */
static inline bool rf_index_is_ready(const struct rf_index_status *status)
{
    return !status->is_unknown && status->unindexed_rows == 0;
}

#endif
