#include "server/catalog/table_slots.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/hash.h"
#include "base/mem.h"
#include "plugins/call/guard.h"

#define BUCKETS (2u * RF_TABLE_SLOTS)
_Static_assert(RF_TABLE_SLOTS < UINT16_MAX, "a bucket holds an index + 1");

/* Returns the slot with this name, or NULL. @param ret_bucket the hash bucket at which the search ended */
static struct rf_table_slot *probe(const struct rf_table_slots *slots, const char *name,
                                   uint32_t *ret_bucket)
{
    for (uint64_t at = rf_hash64(rf_slice_str(name), 0) % BUCKETS;; at = (at + 1) % BUCKETS) {
        uint16_t entry = atomic_load(&slots->by_name[at]);
        if (entry == 0 || strcmp(slots->list[entry - 1].name, name) == 0) {
            *ret_bucket = (uint32_t)at;
            return entry == 0 ? NULL : &slots->list[entry - 1];
        }
    }
}

struct rf_table_slot *rf_table_slot_find(const struct rf_table_slots *slots, const char *name)
{
    uint32_t bucket = 0;
    return probe(slots, name, &bucket);
}

struct rf_server_table *rf_table_slots_next(const struct rf_table_slots *slots, uint32_t *at)
{
    struct rf_server_table *table = NULL;
    while (table == NULL && *at < atomic_load(&slots->n)) {
        table = atomic_load(&slots->list[(*at)++].table);
    }
    return table;
}

struct rf_table_slot *rf_table_slot_get(struct rf_table_slots *slots, const char *name)
{
    uint32_t              bucket = 0;
    struct rf_table_slot *slot = probe(slots, name, &bucket);
    uint32_t              n = atomic_load(&slots->n);
    if (slot == NULL && n < RF_TABLE_SLOTS) {
        slot = &slots->list[n];
        snprintf(slot->name, sizeof(slot->name), "%s", name);
        atomic_store(&slots->n, n + 1);
        atomic_store(&slots->by_name[bucket], (uint16_t)(n + 1));
    }
    return slot;
}

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct rf_table_slot *)a)->name, ((const struct rf_table_slot *)b)->name);
}

void rf_table_slots_sort(struct rf_table_slots *slots)
{
    uint32_t n = atomic_load(&slots->n);
    qsort(slots->list, n, sizeof(*slots->list), by_name);
    for (uint32_t bucket = 0; bucket < BUCKETS; bucket++) {
        atomic_store(&slots->by_name[bucket], 0);
    }
    for (uint32_t i = 0, bucket = 0; i < n; i++) {
        (void)probe(slots, slots->list[i].name, &bucket);
        atomic_store(&slots->by_name[bucket], (uint16_t)(i + 1));
    }
}

/* ---- Plugins -------------------------------------------------------------------------------- */

static void share(struct rf_plugin_use *present, struct rf_plugin_use **use)
{
    if (present != NULL && *use != NULL && present->table_id == (*use)->table_id &&
        present->ops == (*use)->ops &&
        memcmp(present->options, (*use)->options, sizeof(present->options)) == 0) {
        rf_plugin_use_take(present);
        rf_plugin_use_drop(*use);
        *use = present;
    }
}

/* @param set not yet visible to other threads */
static void share_indexes(const struct rf_index_set *present, struct rf_index_set *set)
{
    for (uint32_t i = 0; present != NULL && set != NULL && i < set->n; i++) {
        const struct rf_table_index *same = rf_index_set_find(present, set->list[i].signature);
        share(same == NULL ? NULL : same->plugin, &set->list[i].plugin);
    }
}

static void share_plugins(const struct rf_server_table *present, struct rf_server_table *table)
{
    if (present != NULL) {
        share(present->view.side[0].placement, &table->view.side[0].placement);
        share(present->policy.conflict, &table->policy.conflict);
        share(present->policy.compaction, &table->policy.compaction);
        share_indexes(present->policy.indexes, table->policy.indexes);
        table->view.conflict = table->policy.conflict;
        struct rf_engine *engine = present->policy.storage;
        if (engine != NULL && table->policy.storage != NULL &&
            rf_engine_equal(engine, table->policy.storage)) {
            rf_engine_take(engine);
            rf_engine_drop(table->policy.storage);
            table->policy.storage = engine;
        }
    }
}

void rf_table_slot_share_plugins(const struct rf_table_slot *slot, struct rf_server_table *table)
{
    share_plugins(slot->next, table);
    share_plugins(atomic_load(&slot->table), table);
}

/* ---- Lifecycle ------------------------------------------------------------------------------ */

struct rf_server_table *rf_server_table_new(void)
{
    struct rf_server_table *table = RF_NEW(struct rf_server_table);
    if (table != NULL) {
        atomic_init(&table->refs, 1);
    }
    return table;
}

struct rf_server_table *rf_server_table_take(struct rf_server_table *table)
{
    if (table != NULL) {
        atomic_fetch_add_explicit(&table->refs, 1, memory_order_relaxed);
    }
    return table;
}

void rf_server_table_drop(struct rf_server_table *table)
{
    if (table == NULL || atomic_fetch_sub_explicit(&table->refs, 1, memory_order_acq_rel) != 1) {
        return;
    }
    rf_plugin_use_drop(table->view.side[0].placement);
    rf_plugin_use_drop(table->policy.conflict);
    rf_plugin_use_drop(table->policy.compaction);
    rf_index_set_drop(table->policy.indexes);
    rf_engine_drop(table->policy.storage);
    rf_table_def_drop(table->def);
    rf_buf_fini(&table->fixed);
    rf_blob_drop(table->definition);
    rf_blob_drop(table->file);
    rf_blob_drop(table->offer.text);
    rf_mem_free(table);
}

bool rf_table_slots_init(struct rf_table_slots *slots)
{
    slots->list = RF_NEW_ARRAY(struct rf_table_slot, RF_TABLE_SLOTS);
    slots->by_name = RF_NEW_ARRAY(_Atomic uint16_t, BUCKETS);
    return slots->list != NULL && slots->by_name != NULL;
}

void rf_table_slots_fini(struct rf_table_slots *slots)
{
    for (uint32_t i = 0; i < atomic_load(&slots->n); i++) {
        rf_server_table_drop(atomic_load(&slots->list[i].table));
        rf_server_table_drop(slots->list[i].next);
        rf_marks_free(slots->list[i].stored_ranges);
    }
    rf_mem_free(slots->list);
    rf_mem_free((void *)slots->by_name);
}
