#include "server/catalog/table_slots.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "plugins/call/guard.h"

struct rf_table_slot *rf_table_slot_find(const struct rf_table_slots *slots, const char *name)
{
    uint32_t n = atomic_load(&slots->n);
    for (uint32_t i = 0; i < n; i++) {
        if (strcmp(slots->list[i].name, name) == 0) {
            return &slots->list[i];
        }
    }
    return NULL;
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
    struct rf_table_slot *slot = rf_table_slot_find(slots, name);
    uint32_t              n = atomic_load(&slots->n);
    if (slot == NULL && n < RF_TABLE_SLOTS) {
        slot = &slots->list[n];
        snprintf(slot->name, sizeof(slot->name), "%s", name);
        atomic_store(&slots->n, n + 1);
    }
    return slot;
}

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct rf_table_slot *)a)->name, ((const struct rf_table_slot *)b)->name);
}

void rf_table_slots_sort(struct rf_table_slots *slots)
{
    qsort(slots->list, atomic_load(&slots->n), sizeof(*slots->list), by_name);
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

static void share_plugins(const struct rf_server_table *present, struct rf_server_table *table)
{
    if (present != NULL) {
        share(present->view.placement, &table->view.placement);
        share(present->policy.conflict, &table->policy.conflict);
        share(present->policy.compaction, &table->policy.compaction);
        table->view.conflict = table->policy.conflict;
    }
}

void rf_table_slot_share_plugins(const struct rf_table_slot *slot, struct rf_server_table *table)
{
    share_plugins(slot->next, table);
    share_plugins(atomic_load(&slot->table), table);
}

/* ---- Life ----------------------------------------------------------------------------------- */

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
    rf_plugin_use_drop(table->view.placement);
    rf_plugin_use_drop(table->policy.conflict);
    rf_plugin_use_drop(table->policy.compaction);
    rf_buf_fini(&table->fixed);
    rf_blob_drop(table->definition);
    rf_blob_drop(table->file);
    rf_blob_drop(table->offer.text);
    rf_mem_free(table);
}

bool rf_table_slots_init(struct rf_table_slots *slots)
{
    slots->list = RF_NEW_ARRAY(struct rf_table_slot, RF_TABLE_SLOTS);
    return slots->list != NULL;
}

void rf_table_slots_fini(struct rf_table_slots *slots)
{
    for (uint32_t i = 0; i < atomic_load(&slots->n); i++) {
        rf_server_table_drop(atomic_load(&slots->list[i].table));
        rf_server_table_drop(slots->list[i].next);
    }
    rf_mem_free(slots->list);
}
