/* The catalog: this node's tables with their plugins and hooks, the schema that the cluster has agreed on, and the roles. It contains no code for
 * threads. The control thread changes it, and host/control/apply_map.c notifies the shard threads. */
#ifndef RF_SERVER_CATALOG_CATALOG_H
#define RF_SERVER_CATALOG_CATALOG_H

#include "config/node_config.h"
#include "config/tokens.h"
#include "hooks/hooks.h"
#include "plugins/load/loader.h"
#include "server/catalog/table_slots.h"

/* The roles and access tokens from the tokens file and from the cluster map. Used by the control thread only. */
struct rf_rights {
    struct rf_tokens file;    /* from this node's auth.tokens_file */
    struct rf_tokens cluster; /* from the cluster map */
    /* limits.requests_per_second, for roles without their own limit. */
    int64_t requests_per_second;
    /* Digest of the map's roles and tokens that all shards last received. */
    uint64_t digest;
    /* The wall time that a majority had confirmed when the map was last applied, or 0. */
    uint64_t confirmed_ms;
    /* Both sources merged, for the shards; holds a reference. */
    struct rf_auth *auth;
};

struct rf_catalog {
    const struct rf_node_config *config; /* the configuration at startup; borrowed */
    uint64_t                     hash_secret;
    struct rf_registry          *registry; /* NULL if no plugin directory is configured */
    /* The fallback for tables whose own compaction plugin has failed. */
    struct rf_plugin_use *compaction_default;
    struct rf_hooks      *hooks; /* the hooks of all tables */
    /* An array of pointers to every storage engine that a table has switched away from (rf_table_slot.former_engine). */
    struct rf_buf former_engines;
    /* Set while the tables are loaded at startup, if all storage engines must stay disabled because one of them may have crashed the previous server
     * processes. */
    bool suspects_engines;
    /* A reference to each instance of a policy plugin (versions.h). Control thread only. */
    struct rf_buf         uses;
    struct rf_table_slots tables;
    /* The last applied cluster map; only its tables are set. Control thread only. */
    struct rf_map    defined;
    struct rf_rights rights;
    /* The settings that stored data depends on (config/fixed.h), and whether they differ from those in the data directory. Control thread only. */
    struct rf_buf fixed;
    bool          fixed_changed;
};

/* ---- Call these before the threads start, or after they have ended. */
/* Creates an empty catalog, which rf_tables_load and rf_rights_join fill. Returns false if out of memory. Call rf_catalog_fini in both cases. */
RF_CHECKED bool rf_catalog_init(struct rf_catalog *catalog, const struct rf_node_config *config,
                                uint64_t hash_secret);
/* Frees the catalog and unloads the plugins, so all views and stores must be freed and the hooks stopped. A zeroed catalog is allowed. */
void rf_catalog_fini(struct rf_catalog *catalog);

/* ---- Thread: control. */
/* Stops tracking a table's settings in catalog->fixed, the settings that must not change while there is stored data. This node's definition
 * file for the table is no longer in effect, so the operator may edit it. */
void rf_catalog_forget_fixed(struct rf_catalog *catalog, const char *table);

/* ---- Thread: any. */
/* These return the table with this name or id, or NULL. The pointer is valid until the end of the current turn of the thread's event loop. */
struct rf_server_table *rf_catalog_find(const struct rf_catalog *catalog, const char *name);
struct rf_server_table *rf_catalog_by_id(const struct rf_catalog *catalog, uint64_t id);
/* Number of tables, without the dropped ones. */
uint32_t rf_catalog_count(const struct rf_catalog *catalog);

#endif
