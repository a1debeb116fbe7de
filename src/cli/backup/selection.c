#include "cli/backup/selection.h"

#include "cli/backup/definition.h"
#include "cli/term/output.h"

static bool is_listed(const struct rf_table_names *names, const char *table)
{
    bool found = false;
    for (int i = 0; i < names->n && !found; i++) {
        found = rf_slice_is(names->list[i], table);
    }
    return found;
}

bool rf_selection_has(const struct rf_backup_options *options, json_t *table)
{
    const char *name = rf_cli_text(table, "name");
    return (options->tables.n == 0 || is_listed(&options->tables, name)) &&
           !is_listed(&options->excluded, name);
}

bool rf_selection_is_unreadable(const struct rf_backup_options *options, json_t *table)
{
    const char *level = json_string_value(json_object_get(table, "unreadable"));
    return level != NULL && !(options->degraded && strcmp(level, "quorum") == 0);
}

/* Finds a named table that the cluster does not have. Returns false if all of them exist. */
static bool find_unknown(const struct rf_table_names *names, const json_t *inventory,
                         char ret_name[128])
{
    for (int i = 0; i < names->n; i++) {
        snprintf(ret_name, 128, "%.*s", (int)names->list[i].size,
                 (const char *)names->list[i].data);
        if (rf_find_named(json_object_get(inventory, "tables"), ret_name) == NULL) {
            return true;
        }
    }
    return false;
}

bool rf_selection_check(const struct rf_backup_options *options, const json_t *inventory,
                        struct rf_err *error)
{
    char name[128];
    if (find_unknown(&options->excluded, inventory, name)) {
        rf_notice("warning: --exclude names '%s', and the cluster has no such table", name);
    }
    return !find_unknown(&options->tables, inventory, name) ||
           RF_FAIL(error, RF_NOT_FOUND, "the cluster has no table '%s'; see `ringfort table ls`",
                   name);
}

static json_t *describe(json_t *table)
{
    struct rf_definition definition = {0};
    struct rf_err        ignored;
    bool                 is_restoring =
        json_is_true(json_object_get(table, "restoring")) &&
        rf_definition_parse(rf_cli_text(table, "definition"), &definition, &ignored);
    json_t *made = json_pack("{ssss*}", "name", rf_cli_text(table, "name"), "restoring_from",
                             is_restoring ? definition.config.restoring.backup : NULL);
    rf_definition_fini(&definition);
    return made;
}

json_t *rf_selection_left_out(const json_t *inventory, const json_t *saved)
{
    json_t *left_out = json_array(), *table = NULL;
    size_t  t = 0;
    json_array_foreach (json_object_get(inventory, "tables"), t, table) {
        if (rf_find_named(saved, rf_cli_text(table, "name")) == NULL &&
            json_array_append_new(left_out, describe(table)) != 0) {
            json_decref(left_out);
            return NULL;
        }
    }
    return left_out;
}
