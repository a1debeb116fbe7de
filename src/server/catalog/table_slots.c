#include "server/catalog/table_slots.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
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

static uint32_t count_uses(const struct rf_table_slots *slots)
{
    return (uint32_t)(slots->uses.size / sizeof(void *));
}

static struct rf_plugin_use *use_at(const struct rf_table_slots *slots, uint32_t index)
{
    return ((struct rf_plugin_use **)(void *)slots->uses.data)[index];
}

static void keep(struct rf_table_slots *slots, struct rf_plugin_use **use)
{
    for (uint32_t i = 0; *use != NULL && i < count_uses(slots); i++) {
        struct rf_plugin_use *kept = use_at(slots, i);
        if (kept->table_id == (*use)->table_id && kept->ops == (*use)->ops &&
            memcmp(kept->options, (*use)->options, sizeof(kept->options)) == 0) {
            rf_mem_free(*use);
            *use = kept;
            return;
        }
    }
    if (*use != NULL) {
        rf_buf_append(&slots->uses, use, sizeof(void *)); /* without memory it is never freed */
    }
}

void rf_table_slots_keep_plugins(struct rf_table_slots *slots, struct rf_server_table *table)
{
    keep(slots, &table->view.placement);
    keep(slots, &table->policy.conflict);
    keep(slots, &table->policy.compaction);
    table->view.conflict = table->policy.conflict;
}

/* ---- Life ----------------------------------------------------------------------------------- */

static void free_table(struct rf_server_table *table)
{
    if (table != NULL) {
        rf_buf_fini(&table->fixed);
        rf_blob_drop(table->definition);
        rf_blob_drop(table->file);
        rf_blob_drop(table->offer.text);
        rf_mem_free(table);
    }
}

void rf_server_table_discard(struct rf_server_table *table)
{
    if (table != NULL) {
        rf_mem_free(table->view.placement);
        rf_mem_free(table->policy.conflict);
        rf_mem_free(table->policy.compaction);
        free_table(table);
    }
}

/* A shard runs it between two of its handlers, and returns it. */
struct visit {
    struct rf_task          task; /* first */
    struct rf_server_table *table;
};

static bool pass(struct rf_task *task, struct rf_thread *thread)
{
    (void)task;
    (void)thread;
    return true;
}

static void come_back(struct rf_task *task, struct rf_thread *thread)
{
    (void)task; /* so that `release` runs on the control thread, and not during its present turn */
    (void)thread;
}

static void release(struct rf_task *task)
{
    struct rf_server_table *table = ((struct visit *)task)->table;
    if (--table->n_readers == 0) {
        free_table(table);
    }
}

void rf_server_table_retire(struct rf_server_table *table, struct rf_thread *control)
{
    uint32_t n_shards = table == NULL ? 0 : control->number;
    for (uint32_t s = 0; s < n_shards; s++) {
        struct visit *visit = RF_NEW(struct visit);
        table->n_readers++; /* without memory it is never freed */
        if (visit != NULL) {
            *visit = (struct visit){{.run = pass, .done = come_back, .release = release}, table};
            rf_task_send(control, s, &visit->task);
        }
    }
}

bool rf_table_slots_init(struct rf_table_slots *slots)
{
    slots->list = RF_NEW_ARRAY(struct rf_table_slot, RF_TABLE_SLOTS);
    return slots->list != NULL;
}

void rf_table_slots_fini(struct rf_table_slots *slots)
{
    for (uint32_t i = 0; i < atomic_load(&slots->n); i++) {
        free_table(atomic_load(&slots->list[i].table));
        free_table(slots->list[i].next);
    }
    for (uint32_t i = 0; i < count_uses(slots); i++) {
        rf_mem_free(use_at(slots, i));
    }
    rf_buf_fini(&slots->uses);
    rf_mem_free(slots->list);
}
