#include "server/host/shard/engine_states.h"

struct published {
    uint64_t                table;
    struct rf_engine_status status;
};

void rf_engine_states_publish(struct rf_shard_host *host)
{
    const struct rf_table_slots  *slots = &host->base.server->catalog.tables;
    const struct rf_server_table *table = NULL;
    if (!rf_store_has_engines(host->store)) {
        return;
    }
    uv_mutex_lock(&host->published_lock);
    rf_buf_clear(&host->published_engines);
    for (uint32_t at = 0; (table = rf_table_slots_next(slots, &at)) != NULL;) {
        struct published one = {.table = table->policy.id};
        rf_store_add_engine_status(host->store, one.table, &one.status);
        if (table->policy.storage != NULL || one.status.leaving != 0) {
            rf_buf_append(&host->published_engines, &one, sizeof(one));
        }
    }
    uv_mutex_unlock(&host->published_lock);
}

bool rf_engine_states_find(struct rf_server *server, uint64_t table,
                           struct rf_engine_status *ret_status)
{
    bool found = false;
    *ret_status = (struct rf_engine_status){0};
    for (uint32_t s = 0; s < server->n_shards; s++) {
        struct rf_shard_host *host = &server->shard_hosts[s];
        uv_mutex_lock(&host->published_lock);
        const struct published *list = (const void *)host->published_engines.data;
        for (size_t i = 0; i < host->published_engines.size / sizeof(*list); i++) {
            if (list[i].table == table) {
                rf_engine_status_add(ret_status, &list[i].status);
                found = true;
            }
        }
        uv_mutex_unlock(&host->published_lock);
    }
    ret_status->parts = rf_db_n_partitions(server->db);
    return found;
}
