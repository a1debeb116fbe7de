/* The tables of a store. */
#include "base/assert.h"
#include "base/mem.h"
#include "storage/part/find.h"
#include "storage/part/memtable_index.h"

#define CACHE_MIN (64u * 1024) /* bytes of a row cache: less is not worth its bookkeeping */
#define OWN_BLOOM_BITS 10u     /* of the node's own tables */

/* @param ret_at where the table is, or belongs. */
static bool find(const struct rf_tables *tables, uint64_t id, uint32_t *ret_at)
{
    uint32_t low = 0;
    uint32_t high = tables->n;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (tables->list[middle]->id < id) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    *ret_at = low;
    return low < tables->n && tables->list[low]->id == id;
}

struct rf_store_table *rf_tables_find(const struct rf_tables *tables, uint64_t id)
{
    uint32_t at = 0;
    return find(tables, id, &at) ? tables->list[at] : NULL;
}

static struct rf_store_table *new_table(struct rf_tables *tables, uint64_t id)
{
    uint32_t               n = tables->place->home->identity.n_partitions;
    struct rf_store_table *table = RF_NEW(struct rf_store_table);
    if (table == NULL || (table->parts = RF_NEW_ARRAY(struct rf_part, n)) == NULL) {
        rf_mem_free(table);
        return NULL;
    }
    table->id = id;
    table->traits = rf_table_traits(id);
    table->policy.id = id;
    for (uint32_t p = 0; p < n; p++) {
        struct rf_partition *partition = &tables->partitions[p];
        table->parts[p].table = table;
        table->parts[p].partition = partition;
        table->parts[p].recent.max =
            rf_recent_max(tables->place->home->config.memtable_total_max / 8 / n);
        table->parts[p].losses = (struct rf_losses){.table = id,
                                                    .traits = table->traits,
                                                    .partition = p,
                                                    .last_id = &partition->last_loss,
                                                    .log = &tables->losses};
        /* A directory that comes from a backup, or is damaged, may not know a table that the cluster has: all rows are lost then.
         * When the table is really new, that ends after one look at the other owners. */
        if (partition->lost && rf_shard_of(tables->place->home, p) == tables->place->shard) {
            (void)rf_losses_add_all(&table->parts[p].losses);
        } else if (partition->restored &&
                   rf_shard_of(tables->place->home, p) == tables->place->shard) {
            rf_losses_add_restored(&table->parts[p].losses);
        }
    }
    return table;
}

struct rf_store_table *rf_tables_get(struct rf_tables *tables, uint64_t id)
{
    uint32_t at = 0;
    rf_assert(id != 0);
    if (find(tables, id, &at)) {
        return tables->list[at];
    }
    if (tables->n == tables->cap) {
        uint32_t                cap = tables->cap == 0 ? 8 : tables->cap * 2;
        struct rf_store_table **grown =
            rf_mem_realloc(tables->list, sizeof(struct rf_store_table *) * cap);
        if (grown == NULL) {
            return NULL;
        }
        tables->list = grown;
        tables->cap = cap;
    }
    struct rf_store_table *table = new_table(tables, id);
    if (table == NULL) {
        return NULL;
    }
    memmove(&tables->list[at + 1], &tables->list[at],
            sizeof(struct rf_store_table *) * (tables->n - at));
    tables->list[at] = table;
    tables->n++;
    table->next = at + 1 == tables->n ? NULL : tables->list[at + 1];
    if (at != 0) {
        tables->list[at - 1]->next = table;
    }
    return table;
}

struct rf_part *rf_tables_next(const struct rf_tables *tables, const struct rf_part *part)
{
    const struct rf_home  *home = tables->place->home;
    uint32_t               p = tables->place->shard;
    struct rf_store_table *table = tables->list[0];
    if (part != NULL) {
        table = part->table;
        p = part->partition->number + home->config.n_shards;
        if (p >= home->identity.n_partitions) {
            table = table->next;
            p = tables->place->shard;
        }
    }
    /* A shard may have no partition: there may be more shards. */
    return table == NULL || p >= home->identity.n_partitions ? NULL : &table->parts[p];
}

struct rf_result rf_tables_init(struct rf_tables *tables, const struct rf_place *place,
                                struct rf_partition *partitions, struct rf_old_log *old_log)
{
    const struct rf_db_config *config = &place->home->config;
    uint64_t                   cache = rf_place_share(place, config->block_cache);
    *tables = (struct rf_tables){
        .place = place, .partitions = partitions, .old_log = old_log, .losses = {.place = place}};
    if (cache >= RF_BLOCK_CACHE_MIN) {
        tables->block_cache = rf_block_cache_new((size_t)cache);
        RF_TRY(rf_result(tables->block_cache == NULL ? RF_NO_MEMORY : RF_OK));
    }
    for (uint64_t id = 1; id < RF_TABLES_OWN; id++) {
        struct rf_store_table *table = rf_tables_get(tables, id);
        if (table == NULL) {
            return rf_result(RF_NO_MEMORY);
        }
        table->policy.bloom_bits_per_key = OWN_BLOOM_BITS;
        table->policy.max_ttl_ms = table->traits->forgets ? config->idempotency_window_ms : 0;
    }
    return rf_result(RF_OK);
}

static void fini_part(struct rf_part *part)
{
    rf_memtable_free(part->active);
    rf_memtable_free(part->frozen);
    rf_memtable_indexes_free(part->indexing.active);
    rf_memtable_indexes_free(part->indexing.frozen);
    for (uint32_t i = 0; i < part->n_files; i++) {
        rf_data_file_drop(part->files[i]);
    }
    rf_mem_free(part->files);
    rf_mem_free(part->bounds);
    for (uint32_t i = 0; i < part->engine.n_export; i++) {
        rf_data_file_drop(part->engine.export[i]); /* the next start deletes it */
    }
    rf_mem_free((void *)part->engine.export);
    rf_instance_drop(part->instance);
    rf_losses_fini(&part->losses);
    rf_marks_free(part->marks);
    rf_recent_fini(&part->recent);
}

void rf_tables_fini(struct rf_tables *tables)
{
    for (uint32_t t = 0; t < tables->n; t++) {
        struct rf_store_table *table = tables->list[t];
        for (uint32_t p = 0; p < tables->place->home->identity.n_partitions; p++) {
            fini_part(&table->parts[p]);
        }
        rf_row_cache_free(table->cache);
        rf_engine_drop(table->policy.storage);
        rf_index_set_drop(table->policy.indexes);
        rf_mem_free(table->parts);
        rf_mem_free(table);
    }
    rf_mem_free(tables->list);
    rf_find_room_fini(&tables->room);
    rf_prefix_indexes_fini(&tables->prefixes);
    rf_block_cache_free(tables->block_cache);
}

struct rf_index_counters *rf_index_counters_of(struct rf_store_table *table, uint64_t signature)
{
    struct rf_index_counters *spare = &table->index_counters[0];
    for (uint32_t i = 0; i < RF_INDEXES_MAX; i++) {
        struct rf_index_counters *one = &table->index_counters[i];
        if (one->signature == signature) {
            return one;
        }
        if (spare->signature != 0 &&
            rf_index_set_find(table->policy.indexes, one->signature) == NULL) {
            spare = one;
        }
    }
    *spare = (struct rf_index_counters){.signature = signature};
    return spare;
}

/* ---- Row caches --------------------------------------------------------------------------- */

/* Frees the table's row cache, and keeps its counters in `former_caches`. */
static void drop_cache(struct rf_tables *tables, struct rf_store_table *table)
{
    struct rf_row_cache_stats *sum = &tables->former_caches;
    rf_assert(table->cache != NULL);
    rf_row_cache_clear(table->cache);
    struct rf_row_cache_stats one = rf_row_cache_stats(table->cache);
    sum->hits += one.hits;
    sum->misses += one.misses;
    sum->admitted += one.admitted;
    sum->refused += one.refused;
    sum->evicted += one.evicted;
    sum->removed += one.removed;
    rf_row_cache_free(table->cache);
    table->cache = NULL;
}

struct rf_result rf_tables_resize_cache(struct rf_tables *tables, struct rf_store_table *table,
                                        uint64_t node_bytes)
{
    uint64_t bytes = rf_place_share(tables->place, node_bytes);
    if (table->cache != NULL) {
        drop_cache(tables, table);
    }
    if (bytes != 0) {
        table->cache = rf_row_cache_new(bytes < CACHE_MIN ? CACHE_MIN : (size_t)bytes);
    }
    table->policy.row_cache_bytes = table->cache == NULL ? 0 : node_bytes;
    return rf_result(bytes != 0 && table->cache == NULL ? RF_NO_MEMORY : RF_OK);
}

/* ---- Memory, and invariants --------------------------------------------------------------- */

bool rf_tables_lost(const struct rf_tables *tables, uint32_t partition)
{
    bool lost = false;
    for (uint32_t t = 0; t < tables->n && !lost; t++) {
        lost = rf_losses_has_all(&tables->list[t]->parts[partition].losses);
    }
    return lost;
}

static size_t growing_bytes(const struct rf_part *part)
{
    return part->active == NULL || part->work.flush ? 0 : rf_memtable_bytes(part->active);
}

void rf_tables_count_memory(struct rf_tables *tables)
{
    tables->memory = 0;
    for (uint32_t t = 0; t < tables->n; t++) {
        tables->list[t]->growing_bytes = 0;
    }
    for (struct rf_part *part = NULL; (part = rf_tables_next(tables, part)) != NULL;) {
        part->table->growing_bytes += growing_bytes(part);
        tables->memory += rf_part_memory(part);
    }
}

static void check_part(const struct rf_part *part)
{
    const struct rf_partition *partition = part->partition;
    rf_losses_check(&part->losses);
    rf_marks_check(part->marks);
    rf_assert(part->marks == NULL || !part->table->traits->own);
    rf_assert(part->active != NULL || (!part->active_pins && !part->work.flush));
    rf_assert(part->frozen != NULL || (!part->frozen_pins && part->indexing.frozen == NULL));
    rf_assert(part->active != NULL || part->indexing.active == NULL);
    rf_assert(part->n_files <= part->cap_files);
    rf_assert(part->frozen != NULL || part->engine.frozen == RF_MOVED_NONE);
    rf_assert(partition->busy || rf_manifest_instance(&partition->manifest, part->table->id) ==
                                     (part->instance == NULL ? 0 : part->instance->number));
    for (uint32_t i = 0; i < part->n_files; i++) {
        const struct rf_data_file *file = part->files[i];
        const struct rf_sst_info  *info = rf_sst_info(file->sst);
        rf_assert(part->instance != NULL || file->moved == RF_MOVED_NONE);
        rf_assert(file->refs != 0);
        rf_assert(info->table == part->table->id && info->partition == partition->number);
        rf_assert(info->file == file->number && info->first_token <= info->last_token);
        rf_assert(part->bounds[i].first_token == info->first_token &&
                  part->bounds[i].width == info->last_token - info->first_token);
        rf_assert(i == 0 || part->files[i - 1]->number > file->number);
        /* The manifest belongs to the job while there is one. */
        rf_assert(partition->busy || rf_manifest_holds(&partition->manifest, file->number));
    }
}

void rf_tables_check(const struct rf_tables *tables)
{
    size_t memory = 0;
    size_t growing = 0;
    for (uint32_t t = 0; t < tables->n; t++) {
        rf_assert(t == 0 || tables->list[t - 1]->id < tables->list[t]->id);
        rf_assert(tables->list[t]->next == (t + 1 == tables->n ? NULL : tables->list[t + 1]));
        growing += tables->list[t]->growing_bytes;
    }
    for (const struct rf_part *part = NULL; (part = rf_tables_next(tables, part)) != NULL;) {
        check_part(part);
        memory += rf_part_memory(part);
        growing -= growing_bytes(part);
    }
    rf_assert(memory == tables->memory);
    rf_assert(growing == 0);
}
