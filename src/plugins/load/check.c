#include "plugins/load/check.h"

#include <stdio.h>
#include <string.h>

#include "base/hash.h"
#include "base/mem.h"
#include "config/fixed.h"
#include "config/storage_config.h"
#include "plugins/load/loader.h"

/* The value of an option as one line. */
static void option_text(const struct rf_option *option, const void *options, char ret_text[128])
{
    const char *value = (const char *)options + option->offset;
    int64_t     number = 0;
    if (option->type == RF_OPTION_TEXT) {
        snprintf(ret_text, 128, "%016llx", (unsigned long long)rf_hash64(rf_slice_str(value), 0));
        return;
    }
    memcpy(&number, value, sizeof(number));
    if (option->type == RF_OPTION_CHOICE) {
        struct rf_slice word = rf_plugin_choice(option, number);
        snprintf(ret_text, 128, "%.*s", (int)word.size, (const char *)word.data);
        return;
    }
    snprintf(ret_text, 128, "%lld", (long long)number);
}

void rf_plugins_fix(const struct rf_table_config *config, const struct rf_plugin_notes *notes,
                    const void *options, struct rf_buf *fixed)
{
    bool merges = (notes->capabilities & RF_MERGES) != 0;
    rf_fixed_put_conflict(fixed, config, merges);
    for (uint32_t i = 0; merges && i < notes->n_options; i++) {
        const struct rf_option *option = &notes->options[i];
        char                    text[128];
        if (option->type != RF_OPTION_SIZE && option->type != RF_OPTION_TIME) {
            option_text(option, options, text);
            rf_fixed_put_option(fixed, config, option->name, text);
        }
    }
}

bool rf_plugins_allow_indexes(const struct rf_table_file *file, uint64_t capabilities,
                              struct rf_problems *problems)
{
    const struct rf_tree *place = file->config->indexes;
    if (file->config->n_indexes == 0 ||
        (capabilities & (RF_LATEST_WINS | RF_MERGES)) == RF_LATEST_WINS) {
        return true;
    }
    rf_problem_at(problems, file->document, place->key_line, place->key_column,
                  "indexes: a table with %s cannot have indexes, because %s. Indexes need a "
                  "conflict plugin with which the last write wins, such as conflict-lww",
                  file->config->conflict.plugin,
                  (capabilities & RF_MERGES) != 0
                      ? "a merged value can match a query although no replica's value does"
                      : "an item with siblings has no single value to index");
    return false;
}

/* What one check needs; too large for the stack. */
struct inspected {
    struct rf_plugin_notes notes;
    uint8_t                options[RF_OPTIONS_SIZE];
};

/* @param fixed NULL: nothing of this plugin is fixed. */
static void check_policy(const char *dir, enum rf_kind kind, const struct rf_policy_config *policy,
                         const struct rf_table_file *file, struct rf_buf *fixed,
                         struct rf_problems *problems)
{
    static const char *const sections[] = {
        [RF_KIND_COMPACTION] = "compaction", [RF_KIND_CONFLICT] = "conflict",
        [RF_KIND_PLACEMENT] = "placement",   [RF_KIND_HOOK] = "hooks",
        [RF_KIND_STORAGE] = "storage",       [RF_KIND_INDEX] = "indexes"};
    char                  why[512];
    const struct rf_tree *place = rf_tree_get(&file->document->root, sections[kind]);
    struct inspected     *found = RF_NEW(struct inspected);
    if (found == NULL) {
        rf_problem(problems, "out of memory");
    } else if (rf_ok(rf_plugin_inspect(dir, kind, policy->plugin, &found->notes, why))) {
        rf_plugin_options_take(&found->notes, policy->options, file->document, found->options,
                               problems);
        if (fixed != NULL) {
            rf_plugins_fix(file->config, &found->notes, found->options, fixed);
        }
        if (kind == RF_KIND_CONFLICT) {
            (void)rf_plugins_allow_indexes(file, found->notes.capabilities, problems);
        }
    } else {
        rf_problem_at(problems, file->document, place == NULL ? 1 : place->line,
                      place == NULL ? 1 : place->column, "%s.plugin: %s", sections[kind], why);
    }
    rf_mem_free(found);
}

static void check_hook(const char *dir, const struct rf_hook_config *hook,
                       const struct rf_table_file *file, struct rf_problems *problems)
{
    struct rf_policy_config policy = {.options = hook->options};
    memcpy(policy.plugin, hook->plugin, sizeof(policy.plugin));
    check_policy(dir, RF_KIND_HOOK, &policy, file, NULL, problems);
}

void rf_plugins_check(const char *dir, const struct rf_table_file *file, struct rf_buf *fixed,
                      struct rf_problems *problems)
{
    const struct rf_table_config *table = file->config;
    check_policy(dir, RF_KIND_PLACEMENT, &table->placement, file, NULL, problems);
    check_policy(dir, RF_KIND_CONFLICT, &table->conflict, file, fixed, problems);
    check_policy(dir, RF_KIND_COMPACTION, &table->compaction, file, NULL, problems);
    if (!rf_storage_is_built_in(table)) {
        check_policy(dir, RF_KIND_STORAGE, &table->storage, file, NULL, problems);
    }
    for (uint32_t i = 0; i < table->n_indexes; i++) {
        check_policy(dir, RF_KIND_INDEX, &table->index_list[i].policy, file, NULL, problems);
    }
    for (uint32_t i = 0; i < table->n_hooks; i++) {
        check_hook(dir, &table->hook_list[i], file, problems);
    }
}
