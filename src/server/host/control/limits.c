#include "server/host/control/limits.h"

#include "ring/map_rights.h"
#include "server/catalog/rights.h"
#include "server/host/control_host.h"
#include "storage/job/snapshot.h"

const struct rf_limit_info rf_limit_infos[RF_LIMITS] = {
    [RF_LIMIT_TABLES] = {"tables", RF_TABLES_MAX, "tables", "Drop the tables that nobody uses.",
                         false},
    [RF_LIMIT_TABLE_NAMES] =
        {"table_names", RF_MAP_TABLES_MAX, "table names",
         "Dropped tables count forever. Give new tables the names of dropped ones.", false},
    [RF_LIMIT_TABLE_INCARNATIONS] =
        {"table_incarnations", RF_INCARNATIONS_MAX, "times that one table name can be created",
         "Use another name for the table that is dropped and created most often.", false},
    [RF_LIMIT_DEFINITION_BYTES] =
        {"definition_bytes", RF_TABLE_TEXTS_MAX, "bytes for applied table definitions",
         "Apply the definitions again without comments and default values, or drop tables.", false},
    [RF_LIMIT_DEFINITION_FILE_BYTES] = {"definition_file_bytes", RF_TABLE_FILES_MAX,
                                        "bytes for table definition files",
                                        "Remove default values from the files, or drop tables.",
                                        false},
    [RF_LIMIT_ENGINE_TABLES] = {"engine_tables", RF_ENGINE_TABLES_MAX,
                                "tables with a storage engine plugin",
                                "Drop such tables, or remove `storage` from their definitions.",
                                false},
    [RF_LIMIT_HOOKS] = {"hooks", RF_HOOKS_MAX, "hooks", "Remove hooks from table definitions.",
                        false},
    [RF_LIMIT_ROLES] = {"roles", RF_RIGHTS_ROLES_MAX, "roles",
                        "Remove the roles that nobody uses; `ringfort role ls` lists them.", false},
    [RF_LIMIT_TOKENS] = {"tokens", RF_RIGHTS_TOKENS_MAX, "access tokens",
                         "Revoke the tokens that nobody uses; `ringfort token ls` lists them.",
                         false},
    [RF_LIMIT_RIGHTS_BYTES] =
        {"role_and_token_bytes", RF_RIGHTS_BYTES_MAX, "bytes for roles and access tokens",
         "Remove the roles and tokens that nobody uses, including inactive ones.", false},
    [RF_LIMIT_NODES] = {"nodes", RF_MEMBERS_MAX, "nodes", "Use larger nodes, or a second cluster.",
                        false},
    [RF_LIMIT_MEMBERS] =
        {"members", RF_MAP_MAX, "present and former members",
         "Former members count forever. Plan to restore a backup into a new cluster.", false},
    [RF_LIMIT_PLUGINS] = {"plugins", RF_REGISTRY_PLUGINS_MAX, "loaded plugin versions",
                          "A restart unloads the plugins that no table uses.", .is_per_node = true},
    [RF_LIMIT_SNAPSHOTS] = {"snapshots", RF_SNAPSHOTS_MAX, "snapshots of one table",
                            "Delete old snapshots; `ringfort snapshot ls` lists them.",
                            .is_per_node = true},
};

static void measure_map(const struct rf_map *map, uint32_t used[RF_LIMITS])
{
    used[RF_LIMIT_TABLE_NAMES] = map->n_tables;
    used[RF_LIMIT_DEFINITION_BYTES] = (uint32_t)rf_map_text_bytes(map, false);
    used[RF_LIMIT_DEFINITION_FILE_BYTES] = (uint32_t)rf_map_text_bytes(map, true);
    used[RF_LIMIT_RIGHTS_BYTES] = (uint32_t)rf_map_rights_size(map);
    used[RF_LIMIT_MEMBERS] = map->n;
    for (uint32_t t = 0; t < map->n_tables; t++) {
        if (map->tables[t].incarnation > used[RF_LIMIT_TABLE_INCARNATIONS]) {
            used[RF_LIMIT_TABLE_INCARNATIONS] = map->tables[t].incarnation;
        }
    }
}

static void measure_catalog(const struct rf_catalog *catalog, uint32_t used[RF_LIMITS])
{
    const struct rf_server_table *table = NULL;
    for (uint32_t at = 0; (table = rf_table_slots_next(&catalog->tables, &at)) != NULL;) {
        used[RF_LIMIT_TABLES]++;
        used[RF_LIMIT_ENGINE_TABLES] += table->policy.storage != NULL;
    }
    used[RF_LIMIT_HOOKS] = RF_HOOKS_MAX - rf_hooks_room(catalog->hooks, "");
    used[RF_LIMIT_ROLES] = catalog->rights.cluster.n_roles;
    used[RF_LIMIT_TOKENS] = catalog->rights.cluster.n;
    used[RF_LIMIT_PLUGINS] = catalog->registry == NULL ? 0 : rf_registry_count(catalog->registry);
}

uint32_t rf_limits_measure(struct rf_limits *limits, const struct rf_control_host *host,
                           uint32_t n_snapshots)
{
    uint32_t used[RF_LIMITS] = {[RF_LIMIT_NODES] = rf_control_n_members(host->control),
                                [RF_LIMIT_SNAPSHOTS] = n_snapshots};
    uint32_t near = 0;
    measure_map(rf_control_map(host->control), used);
    measure_catalog(&host->base.server->catalog, used);
    for (enum rf_limit l = 0; l < RF_LIMITS; l++) {
        atomic_store(&limits->used[l], used[l]);
        near |= used[l] * 100 >= rf_limit_infos[l].max * RF_LIMIT_WARN_PERCENT ? 1U << l : 0;
    }
    return near;
}
