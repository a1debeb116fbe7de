/* The part of an index plugin's call that runs inside the guard: the loop over a batch of items, and the functions behind rf_term() and
 * rf_match_range(). It has the plugin's memory permissions, so the caller (index.c) must validate all of its results.
 * Thread: any. Blocks: for the CPU time of the plugin. */
#ifndef RF_PLUGINS_CALL_INDEX_BATCH_H
#define RF_PLUGINS_CALL_INDEX_BATCH_H

#include "plugins/call/index.h"

/* The input of the operations RF_OP_TERMS and RF_OP_QUERY. A query is one item, whose value is `where`. */
struct rf_index_batch {
    const struct rf_plugin_use *use;
    const struct rf_index_item *items;
    uint32_t                    n_items;
    uint32_t                    capacity;   /* of rf_index_result.bytes */
    uint64_t                    size_bytes; /* of all keys and values */
    struct rf_term_range        first_in;
    /* As in struct rf_terms_call. They are not bools, because a saved call is read from a file. */
    uint8_t has_first_in, reverse, in_background;
    uint8_t reserved[5];
};

/* The header of an item with too many terms. */
#define RF_INDEX_TOO_LARGE UINT32_MAX

struct rf_index_result {
    uint32_t        n_done;         /* items that are complete; the next one did not fit */
    uint32_t        needed;         /* the bytes that the next item needs */
    uint32_t        n_matches, end; /* query: calls of rf_match_range(), and the last one's end */
    uint64_t        low_size, high_size; /* query */
    struct rf_error error;
    /* terms: for each item a u32 header, which is RF_INDEX_TOO_LARGE or the size of the rf_terms.encoded that follows. query: both bounds. */
    uint8_t bytes[];
};

/* The functions that the guard calls. They return the plugin's first result that is not RF_OK, with its text in result->error. */
int32_t rf_index_batch_terms(const struct rf_index_batch *batch, struct rf_index_result *result);
int32_t rf_index_batch_query(const struct rf_index_batch *batch, struct rf_index_result *result);

/* Returns the input of a guarded call if it is a batch, and otherwise NULL. */
static inline const struct rf_index_batch *rf_index_batch_of(enum rf_operation operation,
                                                             const void       *in)
{
    return operation == RF_OP_TERMS || operation == RF_OP_QUERY ? in : NULL;
}

/* The CPU time that a call gets for the size of its input, in addition to `budget_ms`: as much again for each MiB. `batch` may be NULL. */
static inline uint32_t rf_index_batch_extra_ms(const struct rf_index_batch *batch,
                                               uint32_t                     budget_ms)
{
    return batch == NULL ? 0 : (uint32_t)(batch->size_bytes * budget_ms >> 20);
}

#endif
