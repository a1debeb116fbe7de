/* A table's definition file (tables.d/NAME.yaml), checked and typed. Plugin options stay a tree:
 * the plugin declares them, so `plugins` checks them in a second pass into the same problem list. */
#ifndef RF_CONFIG_TABLE_CONFIG_H
#define RF_CONFIG_TABLE_CONFIG_H

#include "base/key_groups.h"
#include "base/regions.h"
#include "config/node_config.h"
#include "config/restoring.h"

struct rf_policy_config {
    char                  plugin[64];
    const struct rf_tree *options; /* borrowed from the document; NULL: defaults only */
};

#define RF_TABLE_HOOKS_MAX 4u

/* An entry of `hooks`. */
struct rf_hook_config {
    char                  plugin[64];
    const struct rf_tree *options; /* borrowed from the document; NULL: defaults only */
    int64_t               backlog_bytes;
    int64_t               timeout_ms;
};

#define RF_TABLE_INDEXES_MAX 8u

/* An entry of `indexes`. */
struct rf_index_config {
    char                    name[RF_NAME_MAX + 1];
    struct rf_policy_config policy;
    bool                    by_group; /* scope: group */
};

#define RF_SLOPPY_IS_GONE                                                                          \
    "replication.sloppy was removed, because it had no effect: delete it. A write with w=1 needs only one live replica"

struct rf_table_config {
    int64_t                 version;
    char                    table[64];
    int64_t                 n, write_quorum, read_quorum;
    bool                    names_sloppy; /* the text has the removed setting replication.sloppy */
    bool                    weak;         /* allows read_quorum + write_quorum <= n */
    int64_t                 read_repair;  /* 0 confirm, 1 background */
    struct rf_policy_config placement, conflict, compaction, storage;
    int64_t durability;  /* 0: storage.durability of the node, else 1 + enum rf_durability */
    int64_t interval_ms; /* from `durability: {interval: TIME}`; 0: `durability` has the mode */
    int64_t compression; /* 0 none, 1 lz4, 2 zstd: as enum rf_sst_codec */
    int64_t ttl_ms, max_ttl_ms;
    int64_t tombstone_grace_ms;
    int64_t requests_per_second; /* 0: no limit */
    int64_t row_cache_bytes;
    int64_t bloom_bits_per_key;
    int64_t default_consistency;  /* 0 eventual, 1 strong */
    const struct rf_tree  *hooks; /* borrowed from the document; NULL: none */
    struct rf_hook_config  hook_list[RF_TABLE_HOOKS_MAX];
    uint32_t               n_hooks;
    const struct rf_tree  *indexes; /* borrowed from the document; NULL: none */
    struct rf_index_config index_list[RF_TABLE_INDEXES_MAX];
    uint32_t               n_indexes;
    const struct rf_tree  *restoring_tree; /* borrowed from the document; NULL: the table is open */
    struct rf_restoring    restoring;
    struct rf_addresses    restored_from;    /* names of tables */
    char    delimiter[RF_DELIMITER_MAX + 1]; /* of key groups, as written; "": there are none */
    int64_t group_parts;
    struct rf_key_groups  groups;       /* made of these two */
    const struct rf_tree *regions_tree; /* borrowed from the document; NULL: it names none */
    char                  quorum[RF_NAME_MAX + 1]; /* as written */
    struct rf_regions     regions;                 /* made of these two */
    char                  region_names[RF_REGIONS_MAX][RF_NAME_MAX + 1];
};

extern const struct rf_setting rf_table_settings[];
extern const uint32_t          rf_n_table_settings;

/* Checks one definition in memory; its variables are not replaced. The document owns the option trees: free it after the last use of the
 * config, also after a failure. RF_OK, RF_CONFIG_INVALID. @param path for messages */
RF_CHECKED struct rf_result rf_table_config_parse(const char *path, struct rf_slice source,
                                                  struct rf_table_config *ret_config,
                                                  struct rf_document     *ret_document,
                                                  struct rf_problems     *problems);

/* Digest of the options of all plugins, and of the hooks and indexes, as written in the file, to compare them after the document is freed. */
uint64_t rf_table_options_digest(const struct rf_table_config *config);

/* Digest of one plugin's options; NULL: all defaults. */
uint64_t rf_tree_digest(const struct rf_tree *tree, uint64_t seed);

#define RF_TABLES_MAX 1024u

/* One table of a file. Its pointers are valid only during the call. */
struct rf_table_file {
    const char                   *path;
    const struct rf_table_config *config;
    const struct rf_document     *document;
};

/* Calls rf_tree_load_each for the table definition files in tables_dir, in the order of their names. Blocks. */
void rf_table_dir_each(const struct rf_node_config *config,
                       void (*take)(void *user, struct rf_document *document, uint32_t before),
                       void *user, struct rf_problems *problems);
/* Loads all files of the tables_dir in the order of their names and calls `take` for each table that is
 * valid. Two definitions of one table are a problem. RF_OK, RF_CONFIG_INVALID, RF_NO_MEMORY. Blocks. */
RF_CHECKED struct rf_result rf_table_dir_load(const struct rf_node_config *config,
                                              void (*take)(void                       *user,
                                                           const struct rf_table_file *file),
                                              void *user, struct rf_problems *problems);

/* The same for the files of `table apply`, whose variables are not replaced. RF_OK, RF_CONFIG_INVALID. Blocks. */
RF_CHECKED struct rf_result rf_table_files_load(char *const *paths, int n,
                                                void (*take)(void                       *user,
                                                             const struct rf_table_file *file),
                                                void *user, struct rf_problems *problems);

#endif
