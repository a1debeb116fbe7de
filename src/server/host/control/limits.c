#include "server/host/control/limits.h"

#include "ring/map_rights.h"
#include "server/catalog/rights.h"
#include "server/host/control_host.h"
#include "storage/job/snapshot.h"

const struct rf_limit_info rf_limit_infos[RF_LIMITS] = {
    [RF_LIMIT_TABLES] = {"tables", "tables", "Drop the tables that nobody uses.", RF_TABLES_MAX,
                         false},
    [RF_LIMIT_TABLE_NAMES] =
        {"table_names", "table names",
         "Dropped tables count forever. Give new tables the names of dropped ones.",
         RF_MAP_TABLES_MAX, false},
    [RF_LIMIT_TABLE_INCARNATIONS] =
        {"table_incarnations", "times that one table name can be created",
         "Use another name for the table that is dropped and created most often.",
         RF_INCARNATIONS_MAX, false},
    [RF_LIMIT_DEFINITION_BYTES] =
        {"definition_bytes", "bytes for applied table definitions",
         "Apply the definitions again without comments and default values, or drop tables.",
         RF_TABLE_TEXTS_MAX, false},
    [RF_LIMIT_DEFINITION_FILE_BYTES] = {"definition_file_bytes", "bytes for table definition files",
                                        "Remove default values from the files, or drop tables.",
                                        RF_TABLE_FILES_MAX, false},
    [RF_LIMIT_ENGINE_TABLES] = {"engine_tables", "tables with a storage engine plugin",
                                "Drop such tables, or remove `storage` from their definitions.",
                                RF_ENGINE_TABLES_MAX, false},
    [RF_LIMIT_HOOKS] = {"hooks", "hooks", "Remove hooks from table definitions.", RF_HOOKS_MAX,
                        false},
    [RF_LIMIT_ROLES] = {"roles", "roles",
                        "Remove the roles that nobody uses; `ringfort role ls` lists them.",
                        RF_RIGHTS_ROLES_MAX, false},
    [RF_LIMIT_TOKENS] = {"tokens", "access tokens",
                         "Revoke the tokens that nobody uses; `ringfort token ls` lists them.",
                         RF_RIGHTS_TOKENS_MAX, false},
    [RF_LIMIT_RIGHTS_BYTES] =
        {"role_and_token_bytes", "bytes for roles and access tokens",
         "Remove the roles and tokens that nobody uses, including inactive ones.",
         RF_RIGHTS_BYTES_MAX, false},
    [RF_LIMIT_NODES] = {"nodes", "nodes", "Use larger nodes, or a second cluster.", RF_MEMBERS_MAX,
                        false},
    [RF_LIMIT_MEMBERS] =
        {"members", "present and former members",
         "Former members count forever. Plan to restore a backup into a new cluster.", RF_MAP_MAX,
         false},
    [RF_LIMIT_PLUGINS] = {"plugins", "loaded plugin versions",
                          "A restart unloads the plugins that no table uses.",
                          RF_REGISTRY_PLUGINS_MAX, true},
    [RF_LIMIT_SNAPSHOTS] = {"snapshots", "snapshots of one table",
                            "Delete old snapshots; `ringfort snapshot ls` lists them.",
                            RF_SNAPSHOTS_MAX, true},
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
