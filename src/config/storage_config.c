#include "config/storage_config.h"

#include <string.h>

bool rf_storage_is_built_in(const struct rf_table_config *config)
{
    return config->storage.plugin[0] == 0 ||
           strcmp(config->storage.plugin, RF_BUILT_IN_ENGINE) == 0;
}

const char *rf_storage_name(const struct rf_table_config *config)
{
    return rf_storage_is_built_in(config) ? RF_BUILT_IN_ENGINE : config->storage.plugin;
}

bool rf_storage_is_shipped(const char *plugin)
{
    return strcmp(plugin, "storage-lmdb") == 0 || strcmp(plugin, "storage-memory") == 0;
}

bool rf_storage_is_allowed(const struct rf_node_config *node, const char *plugin)
{
    return node->plugins.allow_io || rf_storage_is_shipped(plugin);
}

void rf_storage_config_check(const struct rf_table_config *config,
                             const struct rf_document *document, struct rf_problems *problems)
{
    const struct rf_tree *options = config->storage.options;
    if (rf_storage_is_built_in(config) && options != NULL &&
        (options->kind != RF_TREE_MAP || options->n_children != 0)) {
        rf_problem_at(problems, document, options->line, options->column,
                      "storage.options: " RF_BUILT_IN_ENGINE " has none; its settings are "
                      "`compaction`, `compression` and `bloom_bits_per_key`");
    }
}

bool rf_storage_config_allowed(const struct rf_node_config *node, const struct rf_table_file *file,
                               uint32_t n_before, struct rf_problems *problems)
{
    const struct rf_tree *place = rf_tree_find(file->document, "storage.plugin");
    if (rf_storage_is_built_in(file->config)) {
        return true;
    }
    if (!rf_storage_is_allowed(node, file->config->storage.plugin)) {
        rf_problem_at(problems, file->document, place->line, place->column,
                      "storage.plugin: '%s' is refused: %s", file->config->storage.plugin,
                      RF_STORAGE_NOT_ALLOWED);
        return false;
    }
    if (n_before >= RF_ENGINE_TABLES_MAX) {
        rf_problem_at(problems, file->document, place->line, place->column,
                      "too many tables with another engine than " RF_BUILT_IN_ENGINE
                      " (at most %u)",
                      RF_ENGINE_TABLES_MAX);
        return false;
    }
    return true;
}
