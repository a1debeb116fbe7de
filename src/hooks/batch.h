/* The changes of a table among the records of a log, in the form in which a plugin gets them. Thread: one. */
#ifndef RF_HOOKS_BATCH_H
#define RF_HOOKS_BATCH_H

#include "plugins/call/conflict.h"
#include "storage/wal/stream.h"

struct rf_batch {
    uint64_t          table;
    struct rf_change *changes;
    struct rf_value  *values; /* of all changes, one after the other */
    uint32_t          n, cap, n_values, cap_values;
    uint64_t          gaps;
    struct rf_plugin_use *
        merging; /* the table's conflict plugin, if that merges values: it makes what clients get */
    struct rf_blob **made; /* the values that it has made */
    uint32_t         n_made, cap_made;
    bool             failed; /* no memory */
};

void rf_batch_fini(struct rf_batch *batch);
/* Empties it. */
void rf_batch_begin(struct rf_batch *batch);
/* Adds a record, if it belongs to the table; and a gap before it, whichever table it belongs to. Borrows its bytes. A change
 * whose values the conflict plugin cannot make becomes a gap.
 * @param argument the struct rf_batch; for rf_log_stream_read. */
void rf_batch_add(void *argument, const struct rf_log_entry *entry);
/* Completes the changes. They are valid until the batch changes. */
struct rf_changes rf_batch_end(struct rf_batch *batch);
/* Changes of this log before the position may be missing. */
void rf_batch_add_gap(struct rf_batch *batch, uint32_t log, uint64_t position);

#endif
