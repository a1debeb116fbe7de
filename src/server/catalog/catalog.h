/* The catalog: this node's tables with their plugins and hooks, the schema that the cluster has agreed on, and the roles. It knows no
 * threads. The control thread changes it, and host/control/apply_map.c tells the shards. */
#ifndef RF_SERVER_CATALOG_CATALOG_H
#define RF_SERVER_CATALOG_CATALOG_H

#include "config/node_config.h"
#include "config/tokens.h"
#include "hooks/hooks.h"
#include "plugins/load/loader.h"
#include "server/catalog/table_slots.h"

/* Roles and tokens from both sources, and what the shards use. Control's. */
struct rf_rights {
    struct rf_tokens file;                /* of this node: auth.tokens_file */
    struct rf_tokens cluster;             /* of the cluster's map */
    int64_t          requests_per_second; /* of roles without a limit of their own: limits.… */
    uint64_t         digest;              /* of what the map has, when all shards got it */
    struct rf_auth  *auth;                /* both together; one reference */
};

struct rf_catalog {
    const struct rf_node_config *config; /* of the start; borrowed */
    uint64_t                     hash_secret;
    struct rf_registry          *registry;           /* NULL: no plugin directory is configured */
    struct rf_plugin_use        *compaction_default; /* for tables whose own plugin has failed */
    struct rf_hooks             *hooks;              /* of all tables */
    struct rf_buf
         former_engines;        /* a pointer to each engine that a slot has had as its former one */
    bool suspects_engines;      /* while it loads the tables of a start that is to open none */
    struct rf_buf         uses; /* a reference to each use of a policy: versions.h. Control's */
    struct rf_table_slots tables;
    struct rf_map         defined; /* the last applied map; only its tables are set. Control's */
    struct rf_rights      rights;
    /* The settings that stored data depends on (config/fixed.h), and whether the data directory has other ones. Control's */
    struct rf_buf fixed;
    bool          fixed_changed;
};

/* ---- Before there are threads, and after they have ended. */
/* Makes an empty catalog; rf_tables_load and rf_rights_join fill it. False without memory. Call rf_catalog_fini in both cases. */
RF_CHECKED bool rf_catalog_init(struct rf_catalog *catalog, const struct rf_node_config *config,
                                uint64_t hash_secret);
/* Unloads the plugins, so views and stores must be gone, and the hooks stopped. A zeroed catalog is allowed. */
void rf_catalog_fini(struct rf_catalog *catalog);

/* ---- Thread: control's. */
/* Removes a table's lines from `fixed`. Its file on this node counts no longer, so it may be corrected. */
void rf_catalog_forget_fixed(struct rf_catalog *catalog, const char *table);

/* ---- Thread: any. */
/* A table by its name or id, borrowed for this turn of the thread's loop. NULL: there is none. */
struct rf_server_table *rf_catalog_find(const struct rf_catalog *catalog, const char *name);
struct rf_server_table *rf_catalog_by_id(const struct rf_catalog *catalog, uint64_t id);
/* Number of tables, without the dropped ones. */
uint32_t rf_catalog_count(const struct rf_catalog *catalog);

#endif
