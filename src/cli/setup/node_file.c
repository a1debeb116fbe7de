#include "cli/setup/node_file.h"

#include <stdio.h>

#include "config/tree_edit.h"
#include "config/tree_text.h"

bool rf_node_file_open(struct rf_node_file *file, struct rf_path path, const char *form)
{
    struct rf_problems problems = {0};
    file->failed = !rf_ok(
        form == NULL ? rf_tree_load(path.text, &file->document, &problems)
                     : rf_tree_parse(path.text, rf_slice_str(form), &file->document, &problems));
    if (problems.text.size != 0) {
        fwrite(problems.text.data, 1, problems.text.size, stderr);
    }
    rf_problems_fini(&problems);
    return !file->failed;
}

static struct rf_tree *clear_setting(struct rf_node_file *file, const char *setting, uint32_t line)
{
    struct rf_tree *entry = rf_tree_clear(&file->document, setting, line);
    file->failed = file->failed || entry == NULL;
    return entry;
}

static void put_text(struct rf_node_file *file, struct rf_tree *entry, const char *text, bool plain,
                     uint32_t line)
{
    file->failed = !rf_tree_set_text(entry, text, plain, line) || file->failed;
}

void rf_node_file_put(struct rf_node_file *file, const char *setting, const struct rf_tree *value,
                      uint32_t line)
{
    struct rf_tree *entry = clear_setting(file, setting, line);
    if (entry == NULL || value->kind == RF_TREE_SCALAR) {
        put_text(file, entry, value->text, value->plain, line);
        return;
    }
    entry->kind = RF_TREE_LIST;
    for (uint32_t i = 0; i < value->n_children; i++) {
        put_text(file, rf_tree_add(entry), value->children[i].text, value->children[i].plain, line);
    }
}

void rf_node_file_set(struct rf_node_file *file, const char *setting, const char *text)
{
    const struct rf_tree *before = rf_tree_find(&file->document, setting);
    bool                  plain = before != NULL && before->kind == RF_TREE_SCALAR && before->plain;
    if (text[0] != 0) {
        put_text(file, clear_setting(file, setting, 0), text, plain, 0);
    } else {
        rf_tree_unset(&file->document, setting);
    }
}

void rf_node_file_set_seeds(struct rf_node_file *file, const struct rf_addresses *seeds)
{
    struct rf_tree *list = clear_setting(file, "cluster.seeds", 0);
    for (uint32_t i = 0; list != NULL && i < seeds->n; i++) {
        list->kind = RF_TREE_LIST;
        put_text(file, rf_tree_add(list), seeds->list[i], false, 0);
    }
}

bool rf_node_file_save(const struct rf_node_file *file, struct rf_path path, const char *head)
{
    struct rf_buf text = {0};
    rf_buf_append_str(&text, head);
    if (!file->failed) {
        rf_tree_write_file(&file->document.root, &text);
    }
    text.failed = text.failed || file->failed;
    return rf_save_text(path, &text, RF_MODE_PUBLIC);
}
