#include "cli/setup/node_file.h"

#include <stdio.h>

#include "base/mem.h"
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

static char *copy_text(struct rf_node_file *file, const char *text, size_t size)
{
    char *copy = rf_mem_alloc(size + 1);
    file->failed = file->failed || copy == NULL;
    return copy == NULL ? NULL : memcpy(copy, text, size);
}

static void clear_entry(struct rf_tree *entry, enum rf_tree_kind kind, uint32_t line)
{
    char *key = entry->key;
    entry->key = NULL;
    rf_tree_fini(entry);
    *entry = (struct rf_tree){.kind = kind, .key = key, .line = line, .key_line = line};
}

/* Finds or adds the entry of a map. NULL: failed. */
static struct rf_tree *need_entry(struct rf_node_file *file, struct rf_tree *map,
                                  struct rf_slice key)
{
    for (uint32_t i = 0; i < map->n_children; i++) {
        if (rf_slice_is(key, map->children[i].key)) {
            return &map->children[i];
        }
    }
    char           *copy = copy_text(file, (const char *)key.data, key.size);
    struct rf_tree *entry = copy == NULL ? NULL : rf_tree_add(map);
    if (entry == NULL) {
        rf_mem_free(copy);
        return NULL;
    }
    entry->key = copy;
    return entry;
}

/* Empties the entry of a setting, or adds it. NULL: there is no memory, or the name has more levels than a tree. */
static struct rf_tree *clear_setting(struct rf_node_file *file, const char *setting, uint32_t line)
{
    struct rf_tree *entry = &file->document.root;
    for (uint32_t depth = 1; depth < RF_TREE_DEPTH_MAX; depth++) {
        size_t size = strcspn(setting, ".");
        entry = need_entry(file, entry, rf_slice(setting, size));
        if (entry == NULL) {
            break;
        }
        if (setting[size] == 0) {
            clear_entry(entry, RF_TREE_EMPTY, line);
            return entry;
        }
        if (entry->kind != RF_TREE_MAP) {
            clear_entry(entry, RF_TREE_MAP, line);
        }
        setting += size + 1;
    }
    file->failed = true;
    return NULL;
}

static void put_text(struct rf_node_file *file, struct rf_tree *entry, const char *text, bool plain,
                     uint32_t line)
{
    file->failed = file->failed || entry == NULL;
    if (entry != NULL) {
        entry->kind = RF_TREE_SCALAR;
        entry->text = copy_text(file, text, strlen(text));
        entry->plain = plain;
        entry->line = line;
    }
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
    } else if (before != NULL) {
        struct rf_tree *section =
            need_entry(file, &file->document.root, rf_slice(setting, strcspn(setting, ".")));
        rf_tree_remove(section, (uint32_t)(before - section->children));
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
