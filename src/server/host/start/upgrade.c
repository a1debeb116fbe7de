#include "server/host/start/upgrade.h"

#include <sys/random.h>

#include "base/log.h"
#include "base/mem.h"
#include "io/fs_posix.h"
#include "server/catalog/tables.h"
#include "storage/formats.h"
#include "upgrade/upgrade.h"

bool rf_server_can_read(const struct rf_node_config *config)
{
    char why[RF_FORMATS_WHY];
    if (config->node.data_dir[0] == 0 ||
        rf_ok(rf_formats_check(rf_fs_posix(), config->node.data_dir, why))) {
        return true;
    }
    rf_log(RF_LOG_ERROR, "storage_failed", "text=\"%s\"", why);
    return false;
}

bool rf_server_upgrade(struct rf_server *server)
{
    char                     why[RF_UPGRADE_WHY] = "out of memory";
    uint32_t                 n_tables = rf_catalog_count(&server->catalog);
    struct rf_upgrade_table *tables = RF_NEW_ARRAY(struct rf_upgrade_table, n_tables + 1);
    struct rf_upgrade        upgrade = {.fs = rf_fs_posix(),
                                        .dir = server->config.node.data_dir,
                                        .tables = tables,
                                        .n_tables = n_tables,
                                        .hash_secret = server->hash_secret};
    for (uint32_t t = 0, at = 0; tables != NULL && t < n_tables; t++) {
        const struct rf_server_table *table = rf_table_slots_next(&server->catalog.tables, &at);
        const struct rf_table_config *config = &table->config;
        tables[t] = (struct rf_upgrade_table){
            .id = table->policy.id,
            .copies = (uint32_t)config->n,
            .placed_anew = strcmp(config->placement.plugin, "placement-rack") == 0};
    }
    bool done = tables != NULL && getrandom(&upgrade.random, sizeof(upgrade.random), 0) > 0 &&
                rf_ok(rf_upgrade_run(&upgrade, why));
    rf_mem_free(tables);
    if (!done) {
        rf_log(RF_LOG_ERROR, "storage_failed", "text=\"%s\"", why);
    }
    return done;
}
