#include "server/catalog/catalog.h"

#include "config/fixed.h"
#include "server/catalog/engines.h"
#include "server/catalog/versions.h"

bool rf_catalog_init(struct rf_catalog *catalog, const struct rf_node_config *config,
                     uint64_t hash_secret)
{
    *catalog = (struct rf_catalog){
        .config = config,
        .hash_secret = hash_secret,
        .registry = config->plugins.dir[0] == 0 ? NULL : rf_registry_new(config->plugins.dir),
        .hooks = rf_hooks_new(config->node.data_dir),
        .rights.requests_per_second = config->limits.requests_per_second,
    };
    if (catalog->registry != NULL) {
        rf_registry_use_helpers(catalog->registry, &config->plugins.trusted);
    }
    rf_fixed_put_node(&catalog->fixed, config, hash_secret);
    return rf_table_slots_init(&catalog->tables) && catalog->hooks != NULL;
}

void rf_catalog_fini(struct rf_catalog *catalog)
{
    rf_table_slots_fini(&catalog->tables);
    rf_engines_fini(catalog);
    rf_map_fini(&catalog->defined);
    rf_plugin_use_drop(catalog->compaction_default);
    rf_versions_fini(catalog);
    rf_hooks_free(catalog->hooks);
    rf_registry_free(catalog->registry);
    rf_auth_drop(catalog->rights.auth);
    rf_buf_fini(&catalog->fixed);
}

void rf_catalog_forget_fixed(struct rf_catalog *catalog, const char *table)
{
    catalog->fixed_changed = rf_fixed_forget(&catalog->fixed, table) || catalog->fixed_changed;
}

struct rf_server_table *rf_catalog_find(const struct rf_catalog *catalog, const char *name)
{
    struct rf_table_slot *slot = rf_table_slot_find(&catalog->tables, name);
    return slot == NULL ? NULL : atomic_load(&slot->table);
}

struct rf_server_table *rf_catalog_by_id(const struct rf_catalog *catalog, uint64_t id)
{
    struct rf_server_table *table = NULL;
    for (uint32_t at = 0; (table = rf_table_slots_next(&catalog->tables, &at)) != NULL;) {
        if (table->policy.id == id) {
            break;
        }
    }
    return table;
}

uint32_t rf_catalog_count(const struct rf_catalog *catalog)
{
    uint32_t n = 0;
    for (uint32_t at = 0; rf_table_slots_next(&catalog->tables, &at) != NULL;) {
        n++;
    }
    return n;
}
