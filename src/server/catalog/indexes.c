#include "server/catalog/indexes.h"

#include <stdio.h>

#include "base/hash.h"
#include "base/log.h"
#include "base/mem.h"
#include "plugins/load/check.h"
#include "server/catalog/tables.h"
#include "server/catalog/versions.h"

static_assert(RF_TABLE_INDEXES_MAX == RF_INDEXES_MAX);

/* Hashes an option by its name and value, so that the layout of the plugin's struct does not matter. An option that is 0 or empty counts as absent.
 * A new version of a plugin can therefore add one with such a default, and its indexes need no rebuild. */
static uint64_t hash_option(const struct rf_option *option, const void *options)
{
    const char *value = (const char *)options + option->offset;
    uint64_t    number = 0;
    if (option->type != RF_OPTION_TEXT) {
        memcpy(&number, value, sizeof(number));
    } else if (value[0] != 0) {
        number = rf_hash64(rf_slice_str(value), 0);
    }
    return number == 0 ? 0 : rf_hash64(rf_slice_str(option->name), number);
}

uint64_t rf_indexes_signature(const struct rf_plugin *plugin, const struct rf_plugin_use *use,
                              bool by_group)
{
    const struct rf_index_ops *ops = use->ops;
    uint64_t                   signature =
        rf_hash64(rf_slice_str(use->plugin), (uint64_t)ops->format << 1 | by_group);
    /* A sum, because the order of the options in the plugin's file depends on the compiler. */
    for (uint32_t i = 0; i < plugin->notes.n_options; i++) {
        signature += hash_option(&plugin->notes.options[i], use->options);
    }
    return signature == 0 ? 1 : signature;
}

/* Records why the table is served without an index. `lacks` keeps the first reason. */
static void note_lack(struct rf_server_table *table, const char *index, const char *why)
{
    if (table->lacks[0] == 0) {
        snprintf(table->lacks, sizeof(table->lacks), "index '%.63s' is unavailable: %.400s", index,
                 why);
    }
}

static const char *last_problem(const struct rf_problems *problems)
{
    return problems->n_list == 0 ? "out of memory" : problems->list[problems->n_list - 1].message;
}

static void load_index(struct rf_catalog *catalog, struct rf_server_table *table,
                       const struct rf_index_config *config, const struct rf_document *document,
                       struct rf_table_index *index, struct rf_problems *problems)
{
    const char             *name = config->policy.plugin;
    const struct rf_plugin *plugin = NULL;
    char                    why[512] = "plugins.dir is not set";
    if (catalog->registry == NULL || !rf_ok(rf_tables_may_load(name, why)) ||
        !rf_ok(rf_registry_get(catalog->registry, RF_KIND_INDEX, name, &plugin, why))) {
        char text[400];
        snprintf(text, sizeof(text), "plugin '%s' is rejected: %.300s", name, why);
        note_lack(table, config->name, text);
        rf_log(RF_LOG_ERROR, "plugin_refused", "table=%s plugin=%s text=\"%s\"",
               table->config.table, name, why);
    } else if (!rf_ok(rf_plugin_use_new(plugin, table->config.table, table->view.id,
                                        config->policy.options, document, &index->plugin,
                                        problems))) {
        note_lack(table, config->name, last_problem(problems));
    } else {
        rf_versions_track(catalog, index->plugin);
        index->signature = rf_indexes_signature(plugin, index->plugin, config->by_group);
    }
}

void rf_indexes_fill(struct rf_catalog *catalog, struct rf_server_table *table,
                     const struct rf_table_file *file, struct rf_problems *problems)
{
    const struct rf_table_config *config = file->config;
    if (config->n_indexes == 0) {
        return;
    }
    struct rf_index_set *set = RF_NEW(struct rf_index_set);
    if (set == NULL) {
        note_lack(table, config->index_list[0].name, "out of memory");
        return;
    }
    const struct rf_conflict_ops *conflict =
        table->policy.conflict == NULL ? NULL : table->policy.conflict->ops;
    bool allowed =
        conflict == NULL || rf_plugins_allow_indexes(file, conflict->capabilities, problems);
    if (!allowed) {
        snprintf(table->lacks, sizeof(table->lacks), "%s", last_problem(problems));
    }
    for (; set->n < config->n_indexes; set->n++) {
        const struct rf_index_config *wanted = &config->index_list[set->n];
        struct rf_table_index        *index = &set->list[set->n];
        memcpy(index->name, wanted->name, sizeof(index->name));
        index->by_group = wanted->by_group;
        if (allowed) {
            load_index(catalog, table, wanted, file->document, index, problems);
        }
    }
    table->policy.indexes = set;
    table->view.indexes = set;
}
