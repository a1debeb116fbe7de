/* Calls a table's index plugins (ringfort/index_plugin.h). Thread: any. Blocks: for the CPU time of the calls. */
#ifndef RF_PLUGINS_CALL_INDEX_H
#define RF_PLUGINS_CALL_INDEX_H

#include "base/buf.h"
#include "plugins/call/guard.h"

/* An item is not indexed if its entries would take more memory than this. Each counts as its term, the key, and RF_TERM_OVERHEAD. */
#define RF_TERMS_BYTES_MAX (1u << 20)
#define RF_TERM_OVERHEAD 32u

struct rf_index_item {
    struct rf_slice key, value;
};

/* The terms from `low` up to but excluding `high`. An empty `high` is no bound. A range without terms has low >= high. */
struct rf_term_range {
    struct rf_slice low, high;
};

enum rf_terms_status {
    RF_TERMS_OK,
    RF_TERMS_TOO_LARGE, /* beyond RF_TERMS_BYTES_MAX */
    RF_TERMS_FAILED, /* the plugin failed on this item; that is logged with the key, and counted */
};

/* The terms of one item, each cut to RF_TERM_SORTED bytes. They are in the plugin's order, and may repeat. */
struct rf_terms {
    enum rf_terms_status status;
    struct rf_slice
        encoded; /* each term is a little-endian u16 size and its bytes; empty unless the status is OK */
};

/* Takes the next term. Returns false after the last one. */
static inline bool rf_terms_next(struct rf_terms *terms, struct rf_slice *ret_term)
{
    const uint8_t *at = terms->encoded.data;
    if (terms->encoded.size == 0) {
        return false;
    }
    *ret_term = rf_slice(at + 2, (size_t)(at[0] | at[1] << 8));
    terms->encoded = rf_slice(at + 2 + ret_term->size, terms->encoded.size - 2 - ret_term->size);
    return true;
}

struct rf_terms_call {
    struct rf_plugin_use       *plugin;
    const struct rf_index_item *items;
    uint32_t                    n_items;
    bool in_background; /* no request waits for this thread, so the call never counts as slow */
    /* If set, an item gets at most one term: its lowest one in this range, or its highest one with `reverse`. It is never TOO_LARGE. */
    const struct rf_term_range *first_in;
    bool                        reverse;
    /* Receives the terms of each item, in the order of the items. They are valid only during the call, in which no plugin may be called. */
    void (*take)(void *user, uint32_t item, struct rf_terms terms);
    void *user;
};

/* Calls `terms` for all items, with few calls of the guard. Returns false if the plugin is disabled or backing off, or without memory. `take` has
 * then been called for only some of the items. */
RF_CHECKED bool rf_index_call_terms(const struct rf_terms_call *call);

/* Calls `query`. Returns RF_OK with a range that borrows `bounds`, RF_BAD_INDEX_QUERY with the plugin's text in ret_why, RF_INDEX_PLUGIN_FAILED with
 * the reason in ret_why, or RF_NO_MEMORY. A range of the single term T has `high` = T and a zero byte.
 * @param where JSON text */
RF_CHECKED struct rf_result rf_index_call_query(struct rf_plugin_use *plugin, struct rf_slice where,
                                                struct rf_buf        *bounds,
                                                struct rf_term_range *ret_range,
                                                char                  ret_why[RF_REASON_SIZE]);

#endif
