#include "server/host/shard/index_states.h"

#include "format/index.h"
#include "server/catalog/indexes.h"

/* The indexes of one table in one store. They are identified by signature, because the table's definition may change before they are read. */
struct published {
    uint64_t               table;
    uint64_t               signatures[RF_INDEXES_MAX];
    struct rf_index_status statuses[RF_INDEXES_MAX];
};

void rf_index_states_publish(struct rf_shard_host *host)
{
    const struct rf_table_slots  *slots = &host->base.server->catalog.tables;
    const struct rf_server_table *table = NULL;
    uv_mutex_lock(&host->published_lock);
    rf_buf_clear(&host->published_indexes);
    for (uint32_t at = 0; (table = rf_table_slots_next(slots, &at)) != NULL;) {
        const struct rf_index_set *set = table->policy.indexes;
        if (set == NULL) {
            continue;
        }
        struct published one = {.table = table->policy.id};
        for (uint32_t i = 0; i < set->n; i++) {
            one.signatures[i] = set->list[i].signature;
            if (one.signatures[i] != 0) {
                rf_store_add_index_status(host->store, one.table, one.signatures[i],
                                          &one.statuses[i]);
            }
        }
        rf_buf_append(&host->published_indexes, &one, sizeof(one));
    }
    uv_mutex_unlock(&host->published_lock);
}

/* Returns NULL if the shard has not published the table. The caller holds its lock. */
static const struct published *find_published(const struct rf_shard_host *host, uint64_t table)
{
    const struct published *list = (const void *)host->published_indexes.data;
    for (size_t i = 0; i < host->published_indexes.size / sizeof(*list); i++) {
        if (list[i].table == table) {
            return &list[i];
        }
    }
    return NULL;
}

/* @param published may be NULL */
static void add_store(struct rf_index_status *sum, const struct published *published,
                      uint64_t signature)
{
    const struct rf_index_status *more = &(struct rf_index_status){.is_unknown = true};
    for (uint32_t i = 0; published != NULL && i < RF_INDEXES_MAX; i++) {
        more = published->signatures[i] == signature ? &published->statuses[i] : more;
    }
    sum->rows += more->rows;
    sum->unindexed_rows += more->unindexed_rows;
    sum->entries += more->entries;
    sum->file_bytes += more->file_bytes;
    sum->skipped_items += more->skipped_items;
    sum->corrupt_files += more->corrupt_files;
    sum->changed_files += more->changed_files;
    sum->is_unknown = sum->is_unknown || more->is_unknown;
    sum->is_stalled = sum->is_stalled || more->is_stalled;
}

static enum rf_index_state state_of(const struct rf_plugin_use   *plugin,
                                    const struct rf_index_status *status)
{
    if (plugin == NULL) {
        return RF_INDEX_PLUGIN_IS_MISSING;
    }
    if (atomic_load(&plugin->off) != 0) {
        return RF_INDEX_PLUGIN_IS_DISABLED;
    }
    if (status->skipped_items > RF_SKIPPED_MAX) {
        return RF_INDEX_SKIPS_TOO_MANY;
    }
    if (rf_index_is_ready(status)) {
        return RF_INDEX_IS_READY;
    }
    return status->is_stalled   ? RF_INDEX_IS_STALLED
           : status->is_unknown ? RF_INDEX_IS_STARTING
                                : RF_INDEX_IS_BUILDING;
}

void rf_index_states_find(struct rf_server *server, const struct rf_server_table *table,
                          struct rf_index_report ret_reports[RF_INDEXES_MAX])
{
    const struct rf_index_set *set = table->policy.indexes;
    memset(ret_reports, 0, table->config.n_indexes * sizeof(*ret_reports));
    for (uint32_t s = 0; set != NULL && s < server->n_shards; s++) {
        struct rf_shard_host *host = &server->shard_hosts[s];
        uv_mutex_lock(&host->published_lock);
        const struct published *published = find_published(host, table->policy.id);
        for (uint32_t i = 0; i < set->n; i++) {
            add_store(&ret_reports[i].status, published, set->list[i].signature);
        }
        uv_mutex_unlock(&host->published_lock);
    }
    for (uint32_t i = 0; i < table->config.n_indexes; i++) {
        ret_reports[i].state = state_of(rf_indexes_plugin(table, i), &ret_reports[i].status);
    }
}
