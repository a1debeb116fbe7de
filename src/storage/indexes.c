/* The secondary indexes of a store's tables (index/README.md): their definitions, their files at the start, and queries. */
#include <stdio.h>

#include "storage/db_private.h"
#include "storage/part/former.h"
#include "storage/part/memtable_index.h"

/* Returns the store's next part of the table, or its first one after NULL. */
static struct rf_part *next_part(const struct rf_store *store, const struct rf_store_table *table,
                                 const struct rf_part *part)
{
    const struct rf_home *home = store->place.home;
    uint32_t              p =
        part == NULL ? store->place.shard : part->partition->number + home->config.n_shards;
    return p < home->identity.n_partitions ? &table->parts[p] : NULL;
}

void rf_store_set_indexes(struct rf_store *store, struct rf_store_table *table,
                          struct rf_index_set *indexes)
{
    if (indexes == NULL && !table->has_had_indexes) {
        return;
    }
    rf_index_set_take(indexes);
    rf_index_set_drop(table->policy.indexes);
    table->policy.indexes = indexes;
    rf_jobs_indexes_changed(&store->jobs, table);
    for (struct rf_part *part = NULL; (part = next_part(store, table, part)) != NULL;) {
        rf_part_indexes_changed(&store->tables, part);
        for (uint32_t i = 0; i < part->n_files; i++) { /* a new plugin may succeed */
            part->files[i]->index_retry_at_ms = part->files[i]->index_failures = 0;
        }
    }
}

bool rf_store_index_rows(struct rf_store *store)
{
    return rf_tables_index_rows(&store->tables);
}

void rf_store_add_index_status(const struct rf_store *store, uint64_t id, uint64_t signature,
                               struct rf_index_status *sum)
{
    const struct rf_store_table *table = rf_tables_find(&store->tables, id);
    if (table == NULL || rf_index_set_find(table->policy.indexes, signature) == NULL) {
        sum->is_unknown = true;
        return;
    }
    for (struct rf_part *part = NULL; (part = next_part(store, table, part)) != NULL;) {
        rf_part_add_index_status(part, signature, sum);
    }
    for (uint32_t i = 0; i < RF_INDEXES_MAX; i++) {
        if (table->index_counters[i].signature == signature) {
            sum->corrupt_files += table->index_counters[i].corrupt_files;
            sum->changed_files += table->index_counters[i].changed_files;
        }
    }
}

/* ---- Queries ------------------------------------------------------------------------------ */

void rf_store_finish_query(struct rf_store *store, struct rf_part_query *query,
                           struct rf_store_done *done)
{
    if (rf_part_query_answer(&store->tables, query, done)) {
        store->jobs.index.due = true;
    }
}

struct rf_result rf_store_query(struct rf_store *store, const struct rf_store_table *table,
                                const struct rf_store_op *op, struct rf_store_done *done)
{
    struct rf_part_query *query = NULL;
    for (struct rf_part *part = NULL; (part = next_part(store, table, part)) != NULL;) {
        if (op->layout != 0 && rf_former_blocks(part)) {
            done->status = RF_STORE_DIFFERS;
            return rf_result(RF_OK);
        }
    }
    struct rf_result result = rf_part_query_begin(&store->tables, op, &query);
    if (rf_ok(result)) {
        rf_store_finish_query(store, query, done);
    } else if (result.rc == RF_PENDING) {
        result = rf_cold_start_query(store, op, query);
    }
    if (result.rc != RF_PENDING) {
        rf_part_query_free(query);
    }
    return result;
}

/* ---- The start ---------------------------------------------------------------------------- */

/* Collects the names of index files and of their temporary files, each with a NUL. */
static void see_name(void *names, const char *text)
{
    struct rf_index_name name;
    if (rf_index_file_parse_name(text, &name)) {
        rf_buf_append(names, text, strlen(text) + 1);
    }
}

static struct rf_data_file *find_data_file(const struct rf_tables *tables, uint32_t partition,
                                           uint64_t number, struct rf_part **ret_part)
{
    for (uint32_t t = 0; t < tables->n; t++) {
        struct rf_part *part = &tables->list[t]->parts[partition];
        for (uint32_t i = 0; i < part->n_files; i++) {
            if (part->files[i]->number == number) {
                *ret_part = part;
                return part->files[i];
            }
        }
    }
    return NULL;
}

static struct rf_result open_or_remove(struct rf_db *db, uint32_t partition, const char *text)
{
    const struct rf_manifest *manifest = &db->partitions[partition].manifest;
    struct rf_store          *store = rf_store_of_partition(db, partition);
    struct rf_index_name      name = {0};
    struct rf_part           *part = NULL;
    struct rf_index_file     *file = NULL;
    char                      path[RF_MANIFEST_PATH + 256];
    (void)rf_index_file_parse_name(text, &name);
    struct rf_data_file *data =
        name.signature == 0 ? NULL : find_data_file(&store->tables, partition, name.file, &part);
    struct rf_result opened = data == NULL
                                  ? rf_result(RF_NOT_FOUND)
                                  : rf_index_file_open(&db->home, manifest, name, data->sst, &file);
    if (rf_ok(opened)) {
        rf_data_file_add_index(data, file);
        rf_jobs_indexes_changed(&store->jobs, part->table);
    } else if (opened.rc != RF_NO_MEMORY) {
        if (data != NULL) {
            rf_index_note_corrupt(part, name);
        }
        snprintf(path, sizeof(path), "%s/%.255s", manifest->dir, text);
        (void)db->home.config.fs.ops->unlink(db->home.config.fs.context, path).rc;
    }
    return opened.rc == RF_NO_MEMORY ? opened : rf_result(RF_OK);
}

struct rf_result rf_partition_open_indexes(struct rf_db *db, uint32_t partition)
{
    struct rf_fs  fs = db->home.config.fs;
    struct rf_buf names = {0};
    /* Files that cannot be listed are built again. */
    (void)fs.ops->list(fs.context, db->partitions[partition].manifest.dir, see_name, &names).rc;
    struct rf_result result = rf_result(names.failed ? RF_NO_MEMORY : RF_OK);
    for (size_t at = 0; rf_ok(result) && at < names.size;) {
        const char *text = (const char *)names.data + at;
        result = open_or_remove(db, partition, text);
        at += strlen(text) + 1;
    }
    rf_buf_fini(&names);
    return result;
}
