/* Changes of rows on their way into an instance, with the state and the journal that belong to them.
 * Thread: the one writer of the instance. Blocks: calls the engine. Results as of rf_instance_scan. */
#ifndef RF_STORAGE_ENGINE_BATCH_H
#define RF_STORAGE_ENGINE_BATCH_H

#include "storage/engine/instance.h"

struct rf_engine_batch {
    struct rf_instance     *instance;
    struct rf_engine_error  error;
    struct rf_instance_meta written; /* what the engine has */
    struct rf_instance_meta next;    /* and what it will have after the next write */
    struct rf_buf           rows;    /* entries: see rf_entries_add */
    uint64_t                max_hlc; /* of those */
    bool                    grouped; /* the table has key groups */
    /* The last group that was counted for the state, and for the pass (rf_largest_count). */
    struct rf_group_size group, passed_group;
};

/* Thread: owner. Blocks: no. */
void rf_engine_batch_init(struct rf_engine_batch *batch, struct rf_instance *instance,
                          bool grouped);
void rf_engine_batch_fini(struct rf_engine_batch *batch);
/* Replaces the row of a key that lies behind all others of the batch. RF_OK, RF_NO_MEMORY.
 * @param present what the engine has; version 0: nothing. @param entry token and row; version 0: erases the row. Gets its checksum. */
RF_CHECKED struct rf_result rf_engine_batch_replace(struct rf_engine_batch    *batch,
                                                    const struct rf_row_entry *present,
                                                    struct rf_row_entry       *entry);
/* Counts a row that a sweep leaves behind it. */
void rf_engine_batch_pass(struct rf_engine_batch *batch, const struct rf_row_entry *entry);
/* Brings the largest groups in `next` up to date. A write does that itself. */
void rf_engine_batch_end_groups(struct rf_engine_batch *batch);
/* Should it be written before it takes more? */
bool rf_engine_batch_is_full(const struct rf_engine_batch *batch);

enum rf_batch_purpose {
    RF_BATCH_OF_MEMTABLE,
    RF_BATCH_OF_FILES, /* it is read back, because its rows are in no log */
    RF_BATCH_OF_SWEEP, /* it brings no new versions, so the journal does not name its rows */
};
/* Writes the batch, which is empty afterwards. */
RF_CHECKED struct rf_result rf_engine_batch_write(struct rf_engine_batch *batch,
                                                  enum rf_batch_purpose   purpose);

#endif
