/* The secondary indexes of a table, with their plugins. A set is immutable and reference counted, so that table definitions, views, stores and
 * background jobs can share it. Thread: any. */
#ifndef RF_PLUGINS_CALL_INDEX_SET_H
#define RF_PLUGINS_CALL_INDEX_SET_H

#include "base/name.h"
#include "base/slice.h"
#include "plugins/call/guard.h"

#define RF_INDEXES_MAX 8u

struct rf_table_index {
    char name[RF_NAME_MAX + 1];
    /* A hash of all that decides the index's entries: the plugin's name and `format`, its options, and the scope. Index files, messages and
     * cursors carry it. It does not depend on the index's name. It is 0 exactly if `plugin` is NULL. */
    uint64_t              signature;
    bool                  by_group; /* scope: group */
    struct rf_plugin_use *plugin;   /* one reference; NULL: this node cannot load it */
};

struct rf_index_set {
    _Atomic uint32_t      extra_refs; /* beyond the creator's */
    uint32_t              n;
    struct rf_table_index list[RF_INDEXES_MAX];
};

/* Adds a reference, and returns `set`. NULL is allowed. */
static inline struct rf_index_set *rf_index_set_take(struct rf_index_set *set)
{
    if (set != NULL) {
        atomic_fetch_add_explicit(&set->extra_refs, 1, memory_order_relaxed);
    }
    return set;
}

/* Drops a reference; the last one frees the set, which must come from RF_NEW. NULL is allowed. */
static inline void rf_index_set_drop(struct rf_index_set *set)
{
    if (set != NULL && atomic_fetch_sub_explicit(&set->extra_refs, 1, memory_order_acq_rel) == 0) {
        for (uint32_t i = 0; i < set->n; i++) {
            rf_plugin_use_drop(set->list[i].plugin);
        }
        rf_mem_free(set);
    }
}

/* Returns the index with this name, or NULL. `set` may be NULL. */
static inline const struct rf_table_index *rf_index_set_named(const struct rf_index_set *set,
                                                              struct rf_slice            name)
{
    for (uint32_t i = 0; set != NULL && i < set->n; i++) {
        if (rf_slice_is(name, set->list[i].name)) {
            return &set->list[i];
        }
    }
    return NULL;
}

/* Returns the first usable index with this signature, or NULL. `set` may be NULL. */
static inline const struct rf_table_index *rf_index_set_find(const struct rf_index_set *set,
                                                             uint64_t                   signature)
{
    for (uint32_t i = 0; set != NULL && signature != 0 && i < set->n; i++) {
        if (set->list[i].signature == signature) {
            return &set->list[i];
        }
    }
    return NULL;
}

/* Has the set an index whose plugin this node cannot load? `set` may be NULL. */
static inline bool rf_index_set_lacks_plugin(const struct rf_index_set *set)
{
    bool lacks = false;
    for (uint32_t i = 0; set != NULL && i < set->n; i++) {
        lacks = lacks || set->list[i].plugin == NULL;
    }
    return lacks;
}

#endif
