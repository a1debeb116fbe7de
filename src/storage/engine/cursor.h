/* Walks the rows of an instance in (token, key) order. It reads them in chunks, and holds nothing of the engine in between.
 * Thread: any one. Blocks: calls the engine. Results as of rf_instance_scan. */
#ifndef RF_STORAGE_ENGINE_CURSOR_H
#define RF_STORAGE_ENGINE_CURSOR_H

#include "storage/engine/journal.h"

struct rf_cursor {
    const struct rf_instance *instance;
    struct rf_engine_error    error;
    uint64_t                  last_token;
    bool                      salvages; /* it passes what is damaged; set it after `init` */
    bool                      grouped;  /* likewise: a salvage must not pass whole tokens */
    /* The present row, unless `end` is set. It stays until the next call. */
    bool                end;
    struct rf_row_entry entry;
    /* Private: */
    uint8_t           from[RF_ENTRY_KEY_MAX + 1]; /* no row that is still to come lies before it */
    size_t            from_size;
    bool              reverse; /* then none lies behind `from` */
    struct rf_buf     chunk;
    struct rf_slice   rest;      /* of the chunk */
    bool              exhausted; /* there is nothing behind the chunk */
    uint32_t          chunk_entries;
    uint64_t          leap; /* tokens that a salvage passes at the next damage */
    struct rf_journal journal;
};

/* @param above rows up to this version may be left out. Thread: owner. Blocks: no. */
void rf_cursor_init(struct rf_cursor *cursor, const struct rf_instance *instance,
                    uint64_t last_token, uint64_t above);
void rf_cursor_fini(struct rf_cursor *cursor);
/* Moves forward to the first row at or behind (token, key). */
RF_CHECKED struct rf_result rf_cursor_seek(struct rf_cursor *cursor, uint64_t token,
                                           struct rf_slice key);
/* Moves a new cursor to the last row of its last token that lies before the key, which may have any size. From there it walks
 * backward, and ends with that token. */
RF_CHECKED struct rf_result rf_cursor_seek_back(struct rf_cursor *cursor, struct rf_slice key);
RF_CHECKED struct rf_result rf_cursor_next(struct rf_cursor *cursor);

#endif
