#include "config/hook_config.h"

#include <stddef.h>
#include <string.h>

#define AT(field) (uint32_t)offsetof(struct rf_hook_config, field)
#define START RF_EFFECT_AT_START

/* path, type, offset, min, max, default, choices, effect, doc */
static const struct rf_setting hook_settings[] = {
    {"plugin", RF_SET_NAME, AT(plugin), 1, 63, NULL, NULL, START,
     "hook plugin that receives the changes of the table"},
    {"options", RF_SET_SUBTREE, AT(options), 0, 0, "", NULL, START, "options of the plugin"},
    {"backlog", RF_SET_SIZE, AT(backlog_bytes), 16 << 20, INT64_C(1) << 40, "1GiB", NULL, START,
     "how much of the write-ahead log is kept for a hook that has fallen behind"},
    {"timeout", RF_SET_TIME, AT(timeout_ms), 100, 3600000, "60s", NULL, START,
     "timeout for one call; a hook that exceeds it is restarted"},
};
#define N_SETTINGS (sizeof(hook_settings) / sizeof(hook_settings[0]))

static bool is_repeated(const struct rf_table_config *config, const char *plugin)
{
    for (uint32_t i = 0; i < config->n_hooks; i++) {
        if (strcmp(config->hook_list[i].plugin, plugin) == 0) {
            return true;
        }
    }
    return false;
}

void rf_hooks_config_take(struct rf_table_config *config, const struct rf_document *document,
                          struct rf_problems *problems)
{
    const struct rf_tree *list = config->hooks;
    if (list != NULL && (list->kind != RF_TREE_LIST || list->n_children > RF_TABLE_HOOKS_MAX)) {
        rf_problem_at(problems, document, list->line, list->column,
                      "hooks: expected a list of at most %u, such as [{plugin: hook-changelog}]",
                      RF_TABLE_HOOKS_MAX);
        return;
    }
    for (uint32_t i = 0; list != NULL && i < list->n_children; i++) {
        const struct rf_tree *entry = &list->children[i];
        struct rf_hook_config hook = {0};
        if (entry->kind != RF_TREE_MAP) {
            rf_problem_at(problems, document, entry->line, entry->column,
                          "hooks: expected a map, such as {plugin: hook-changelog}");
        } else if (!rf_ok(rf_schema_apply(hook_settings, N_SETTINGS, document, entry, &hook,
                                          problems))) {
            continue; /* it was reported */
        } else if (is_repeated(config, hook.plugin)) {
            rf_problem_at(problems, document, entry->line, entry->column,
                          "hooks: '%s' is listed twice", hook.plugin);
        } else {
            config->hook_list[config->n_hooks++] = hook;
        }
    }
}

bool rf_hooks_config_allowed(const struct rf_node_config *node, const struct rf_table_file *file,
                             struct rf_problems *problems)
{
    const struct rf_tree *list = file->config->hooks;
    if (file->config->n_hooks == 0 || node->plugins.allow_io) {
        return true;
    }
    rf_problem_at(
        problems, file->document, list->line, list->column,
        "hooks: their plugins may use files and sockets; allow it in the node's file with "
        "plugins.allow_io: true");
    return false;
}
