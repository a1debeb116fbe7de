/* Keeps a table a copy of the one whose feed or export is imported. All functions that return the exit code print why they fail.
 * Thread: the main one. Blocks: yes. */
#ifndef RF_CLI_IMPORT_COPY_H
#define RF_CLI_IMPORT_COPY_H

#include "cli/import/import_item.h"
#include "cli/import/key_set.h"
#include "cli/import/target.h"

struct rf_import_copy {
    struct rf_transfer *transfer;
    const char         *table;
    const char         *cursor_file; /* or NULL */
    bool                is_exact;    /* a listing deletes the items that it lacks */
    bool                goes_on;     /* an earlier run has imported the beginning of this input */
    uint64_t            seed;        /* of the hashes of keys */
    /* The rest begins as all zero. */
    bool     is_feed;
    bool     is_refused; /* the same input would fail again */
    uint64_t n_deleted;
    /* What follows is private. */
    struct rf_import_target target;
    enum { RF_STAGE_FOLLOWS, RF_STAGE_LISTS, RF_STAGE_HAS_LISTED } stage;
    bool              has_mark, has_item, has_seen_counters;
    struct rf_key_set listed;
    struct rf_key_set counters; /* keys that the table has or had */
    struct rf_key_set
         copied; /* keys with the value that this run gave them, or with none after a delete */
    bool lacks_memory;
};

/* Takes a line that is no item. Returns the exit code. */
int rf_import_copy_mark(struct rf_import_copy *copy, const struct rf_import_item *mark);
/* Takes a cursor once more, when all items before it are stored. Returns the exit code. */
int rf_import_copy_settle(struct rf_import_copy *copy, const struct rf_import_item *mark);
/* Takes an item before it is written. Returns the exit code.
 * @param key its bytes. @param ret_is_there it is a counter that has this value already, and must not be written */
int rf_import_copy_item(struct rf_import_copy *copy, const struct rf_import_item *item,
                        struct rf_slice key, bool *ret_is_there);
/* The input has ended. Returns the exit code. */
int  rf_import_copy_end(struct rf_import_copy *copy);
void rf_import_copy_fini(struct rf_import_copy *copy);

#endif
