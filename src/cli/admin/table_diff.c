#include "cli/admin/table_diff.h"

#include "config/table_config.h"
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
        struct rf_buf before = {0}, after = {0};
        write_value(&rf_table_settings[i], &configs[0], &before);
        write_value(&rf_table_settings[i], &configs[1], &after);
        if (!before.failed && !after.failed && before.data != NULL && after.data != NULL &&
            !rf_slice_eq(rf_buf_slice(&before), rf_buf_slice(&after))) {
            add_difference(list, rf_table_settings[i].path, (const char *)before.data,
                           (const char *)after.data);
        }
        rf_buf_fini(&before);
        rf_buf_fini(&after);
    }
    rf_document_free(&documents[0]);
    rf_document_free(&documents[1]);
    rf_problems_fini(&problems);
    return list;
}
