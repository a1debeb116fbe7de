#include "cli/admin/table_diff.h"

#include <stdio.h>

#include "config/index_config.h"
#include "config/tree_text.h"
#include "http/json.h"

/* Appends the value of one setting as text, followed by a NUL. The trees of plugin options in `config` point into the parsed document. */
static void write_value(const struct rf_setting *row, const struct rf_table_config *config,
                        struct rf_buf *text)
{
    const void *value = (const char *)config + row->offset;
    char        word[32];
    if (row->type == RF_SET_SUBTREE && *(const struct rf_tree *const *)value != NULL) {
        rf_tree_write(*(const struct rf_tree *const *)value, false, text);
    } else if (row->type == RF_SET_NAME) {
        rf_buf_append_str(text, value);
    } else if (row->type == RF_SET_TEXT && *(const char *)value == 0) {
        rf_buf_append_str(text, "none");
    } else if (row->type == RF_SET_TEXT) {
        rf_json_string(text, rf_slice_str(value));
    } else if (row->type == RF_SET_BOOL) {
        rf_buf_append_str(text, *(const bool *)value ? "true" : "false");
    } else if (row->type == RF_SET_INT || row->type == RF_SET_VERSION) {
        rf_buf_append_u64(text, (uint64_t)*(const int64_t *)value);
    } else {
        bool set =
            row->type != RF_SET_SUBTREE && rf_setting_format(row, *(const int64_t *)value, word);
        rf_buf_append_str(text, set ? word : "none");
    }
    rf_buf_append(text, "", 1);
}

static void add_difference(json_t *list, const char *setting, const char *in_cluster,
                           const char *in_file)
{
    json_array_append_new(list, json_pack("{s:s,s:s,s:s}", "setting", setting, "cluster",
                                          in_cluster, "file", in_file));
}

/* Adds a difference if the two texts differ, and returns whether they do. Frees both. */
static bool add_if_different(json_t *list, const char *setting, struct rf_buf *before,
                             struct rf_buf *after)
{
    bool differs = !before->failed && !after->failed && before->data != NULL &&
                   after->data != NULL && !rf_slice_eq(rf_buf_slice(before), rf_buf_slice(after));
    if (differs) {
        add_difference(list, setting, (const char *)before->data, (const char *)after->data);
    }
    rf_buf_fini(before);
    rf_buf_fini(after);
    return differs;
}

/* Appends an index as a definition file would have it, in the short form if there is one, followed by a NUL. @param index NULL is written as "none" */
static void write_index(const struct rf_index_config *index, struct rf_buf *text)
{
    const struct rf_tree *options = index == NULL ? NULL : index->policy.options;
    if (index == NULL) {
        rf_buf_append_str(text, "none");
    } else if (strcmp(index->policy.plugin, RF_DEFAULT_INDEX_PLUGIN) == 0 && !index->by_group &&
               options != NULL && options->n_children == 1) {
        rf_buf_append_str(text, options->children[0].text);
    } else {
        rf_buf_printf(text, "{plugin: %s", index->policy.plugin);
        if (options != NULL) {
            rf_buf_append_str(text, ", options: ");
            rf_tree_write(options, false, text);
        }
        rf_buf_append_str(text, index->by_group ? ", scope: group}" : "}");
    }
    rf_buf_append(text, "", 1);
}

static void compare_index(json_t *list, const struct rf_table_config configs[2], const char *name)
{
    const struct rf_index_config *was = rf_index_config_find(&configs[0], name);
    const struct rf_index_config *is = rf_index_config_find(&configs[1], name);
    struct rf_buf                 before = {0}, after = {0};
    char                          setting[RF_NAME_MAX + 16];
    snprintf(setting, sizeof(setting), "indexes.%.63s", name);
    write_index(was, &before);
    write_index(is, &after);
    if (add_if_different(list, setting, &before, &after) && was != NULL && is != NULL) {
        json_object_set_new(json_array_get(list, json_array_size(list) - 1), "effect",
                            json_string("queries on a changed index fail until it is rebuilt"));
    }
}

/* Lists each index that is added, changed or dropped. Their order and spelling make no difference. */
static void compare_indexes(json_t *list, const struct rf_table_config configs[2])
{
    for (uint32_t i = 0; i < configs[1].n_indexes; i++) {
        compare_index(list, configs, configs[1].index_list[i].name);
    }
    for (uint32_t i = 0; i < configs[0].n_indexes; i++) {
        if (rf_index_config_find(&configs[1], configs[0].index_list[i].name) == NULL) {
            compare_index(list, configs, configs[0].index_list[i].name);
        }
    }
}

json_t *rf_table_diff(struct rf_slice in_cluster, struct rf_slice in_file)
{
    struct rf_problems     problems = {0};
    struct rf_document     documents[2] = {0};
    struct rf_table_config configs[2] = {0};
    json_t                *list = json_array();
    bool                   read =
        rf_ok(rf_table_config_parse("definition", in_cluster, &configs[0], &documents[0],
                                    &problems)) &&
        rf_ok(rf_table_config_parse("file", in_file, &configs[1], &documents[1], &problems));
    if (!read) { /* the definition may have been written by a later release */
        add_difference(list, "definition", "one that this program cannot read", "another one");
    }
    for (uint32_t i = 0; read && i < rf_n_table_settings; i++) {
        if (strcmp(rf_table_settings[i].path, "indexes") == 0) {
            compare_indexes(list, configs);
            continue;
        }
        struct rf_buf before = {0}, after = {0};
        write_value(&rf_table_settings[i], &configs[0], &before);
        write_value(&rf_table_settings[i], &configs[1], &after);
        (void)add_if_different(list, rf_table_settings[i].path, &before, &after);
    }
    rf_document_free(&documents[0]);
    rf_document_free(&documents[1]);
    rf_problems_fini(&problems);
    return list;
}
