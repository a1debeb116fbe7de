#include "config/index_config.h"

#include <stddef.h>
#include <stdio.h>
#include <string.h>

#include "base/mem.h"
#include "config/storage_config.h"

#define EXAMPLE "by_status: /status /placed"
/* Above this many nodes, queries that ask every node become expensive. */
#define OWNERS_MAX 64u
#define NO_BREAK_SPACE "\xc2\xa0"
#define SPACES " \t\r\n"

/* The long form of one index. */
struct entry {
    struct rf_policy_config policy;
    int64_t                 scope; /* 0 table, 1 group */
};

#define AT(field) (uint32_t)offsetof(struct entry, field)
#define START RF_EFFECT_AT_START

/* path, type, offset, min, max, default, choices, effect, doc */
static const struct rf_setting index_settings[] = {
    {"plugin", RF_SET_NAME, AT(policy.plugin), 1, 63, RF_DEFAULT_INDEX_PLUGIN, NULL, START,
     "index plugin, which decides what is indexed"},
    {"options", RF_SET_SUBTREE, AT(policy.options), 0, 0, "", NULL, START, "options of the plugin"},
    {"scope", RF_SET_CHOICE, AT(scope), 0, 0, "table", "table|group", START,
     "whether a query covers the whole table or one key group"},
};
#define N_SETTINGS (sizeof(index_settings) / sizeof(index_settings[0]))

struct reading {
    const struct rf_document *document;
    struct rf_problems       *problems;
    const char               *name; /* of the index */
};

/* ---- Short forms -------------------------------------------------------------------------- */

static struct rf_tree *find_child(const struct rf_tree *map, const char *key)
{
    const struct rf_tree *child = rf_tree_get(map, key);
    return child == NULL ? NULL : &map->children[child - map->children];
}

/* Adds `value` to the map under `key`. The map then owns it. Returns NULL if out of memory, and frees the value then. */
static struct rf_tree *add_child(struct rf_tree *map, const char *key, struct rf_tree value)
{
    rf_mem_free(value.key);
    value.key = rf_mem_strndup(key, strlen(key));
    struct rf_tree *child = value.key == NULL ? NULL : rf_tree_add(map);
    if (child == NULL) {
        rf_tree_fini(&value);
        return NULL;
    }
    *child = value;
    return child;
}

static struct rf_tree empty_map_at(const struct rf_tree *place)
{
    return (struct rf_tree){.kind = RF_TREE_MAP,
                            .line = place->line,
                            .column = place->column,
                            .key_line = place->key_line,
                            .key_column = place->key_column};
}

/* Only a value without nesting may move to a deeper level, because the functions that walk a tree rely on the parser's depth limit. */
static bool check_flat(const struct reading *reading, const struct rf_tree *value)
{
    bool is_flat = value->kind != RF_TREE_MAP;
    for (uint32_t i = 0; i < value->n_children; i++) {
        is_flat = is_flat && value->children[i].n_children == 0;
    }
    if (!is_flat) {
        rf_problem_at(
            reading->problems, reading->document, value->line, value->column,
            "indexes.%s: expected no nested maps or lists here; write for example `" EXAMPLE "`",
            reading->name);
    }
    return is_flat;
}

/* Turns `name: FIELDS` into `name: {fields: FIELDS}`. Returns false if out of memory. */
static bool wrap_fields(struct rf_tree *entry)
{
    struct rf_tree fields = *entry;
    *entry = empty_map_at(&fields);
    entry->key = fields.key;
    fields.key = NULL;
    return add_child(entry, "fields", fields) != NULL;
}

/* Moves an option that stands next to `scope` into `options`. Returns false if it has reported a problem. */
static bool move_option(const struct reading *reading, struct rf_tree *entry, const char *key)
{
    struct rf_tree *option = find_child(entry, key);
    if (option == NULL) {
        return true;
    }
    if (!check_flat(reading, option)) {
        return false;
    }
    const struct rf_tree *given = rf_tree_get(entry, "options");
    if (given != NULL && (given->kind != RF_TREE_MAP || rf_tree_get(given, key) != NULL)) {
        rf_problem_at(
            reading->problems, reading->document, option->key_line, option->key_column,
            "indexes.%s: `%s` conflicts with `options`; write it once, as in options: {%s: ...}",
            reading->name, key, key);
        return false;
    }
    struct rf_tree value = *option;
    *option = (struct rf_tree){0};
    rf_tree_remove(entry, (uint32_t)(option - entry->children));
    struct rf_tree *options = given != NULL ? find_child(entry, "options")
                                            : add_child(entry, "options", empty_map_at(&value));
    if (options == NULL) {
        rf_tree_fini(&value);
    }
    if (options == NULL || add_child(options, key, value) == NULL) {
        rf_problem(reading->problems, "out of memory");
        return false;
    }
    return true;
}

/* ---- The fields of index-json ------------------------------------------------------------- */

/* Appends the fields of one scalar to `text`, with a space between them. A comma before a space, a slash or the end also separates fields, because
 * as part of a name it would silently leave the index empty. */
static bool append_fields(const struct reading *reading, const struct rf_tree *item,
                          struct rf_buf *text)
{
    if (item->kind != RF_TREE_SCALAR) {
        rf_problem_at(reading->problems, reading->document, item->line, item->column,
                      "indexes.%s: expected JSON pointers, as in `" EXAMPLE "`", reading->name);
        return false;
    }
    if (strstr(item->text, NO_BREAK_SPACE "/") != NULL) {
        rf_problem_at(
            reading->problems, reading->document, item->line, item->column,
            "indexes.%s: a no-break space (U+00A0) stands between the fields; replace it with a space",
            reading->name);
        return false;
    }
    for (const char *at = item->text; *(at += strspn(at, SPACES ",")) != 0;) {
        int size = 0;
        while (strchr(SPACES, at[size]) == NULL &&
               !(at[size] == ',' && strchr(SPACES "/", at[size + 1]) != NULL)) {
            size++;
        }
        if (at[0] != '/') {
            rf_problem_at(
                reading->problems, reading->document, item->line, item->column,
                "indexes.%s: '%.*s' is not a JSON pointer. Each field begins with a slash, "
                "such as /email or /address/city, and spaces separate the fields",
                reading->name, size > 60 ? 60 : size, at);
            return false;
        }
        rf_buf_printf(text, "%s%.*s", text->size == 0 ? "" : " ", size, at);
        at += size;
    }
    return true;
}

/* Rewrites the option `fields` as one text, so that all ways to write the same fields give the same index. */
static bool join_fields(const struct reading *reading, const struct rf_tree *entry,
                        const struct rf_tree *options)
{
    struct rf_tree *fields = options == NULL ? NULL : find_child(options, "fields");
    struct rf_buf   text = {0};
    bool            is_list = fields != NULL && fields->kind == RF_TREE_LIST;
    bool            good = fields == NULL || !fields->refused;
    uint32_t        n_items = is_list ? fields->n_children : fields != NULL;
    for (uint32_t i = 0; good && i < n_items; i++) {
        good = append_fields(reading, is_list ? &fields->children[i] : fields, &text);
    }
    char *joined = good && text.size != 0 ? rf_mem_strndup(text.data, text.size) : NULL;
    if (good && text.size == 0 && !text.failed) {
        rf_problem_at(reading->problems, reading->document, entry->key_line, entry->key_column,
                      "indexes.%s: the index has no fields; write for example `%s: /email`, or "
                      "`%s: {fields: /total, scope: group}`",
                      reading->name, reading->name, reading->name);
    } else if (good && (joined == NULL || text.failed)) {
        rf_problem(reading->problems, "out of memory");
    }
    rf_buf_fini(&text);
    if (joined != NULL) {
        while (fields->n_children != 0) {
            rf_tree_remove(fields, fields->n_children - 1);
        }
        rf_mem_free(fields->text);
        fields->text = joined;
        fields->kind = RF_TREE_SCALAR;
    }
    return joined != NULL;
}

/* ---- The map ------------------------------------------------------------------------------ */

/* Inside braces, YAML ends a value at a comma, so the second field of {fields: /a, /b} arrives as a key. */
static bool is_stray_field(const struct reading *reading, const struct rf_tree *entry)
{
    if (entry->key[0] == '/') {
        rf_problem_at(reading->problems, reading->document, entry->key_line, entry->key_column,
                      "indexes: the field %s stands where a name is expected; separate fields with "
                      "spaces, as in `" EXAMPLE "`",
                      entry->key);
    }
    return entry->key[0] == '/';
}

static bool has_stray_field(const struct reading *reading, const struct rf_tree *map)
{
    bool found = false;
    for (uint32_t i = 0; map != NULL && map->kind == RF_TREE_MAP && i < map->n_children; i++) {
        found = found || is_stray_field(reading, &map->children[i]);
    }
    return found;
}

/* Rewrites an index to the long form. Returns false if it has reported a problem. */
static bool expand(const struct reading *reading, struct rf_tree *entry)
{
    if (entry->kind == RF_TREE_LIST && !check_flat(reading, entry)) {
        return false;
    }
    if (entry->kind == RF_TREE_EMPTY) {
        entry->kind = RF_TREE_MAP; /* reported later as an index without fields */
    } else if (entry->kind != RF_TREE_MAP && !wrap_fields(entry)) {
        rf_problem(reading->problems, "out of memory");
        return false;
    }
    return !has_stray_field(reading, entry) &&
           !has_stray_field(reading, rf_tree_get(entry, "options")) &&
           move_option(reading, entry, "fields") && move_option(reading, entry, "fold_case");
}

static void take_index(struct rf_table_config *config, const struct reading *reading,
                       struct rf_tree *tree)
{
    struct entry entry = {0};
    if (tree->refused || is_stray_field(reading, tree)) {
        return;
    }
    if (!rf_is_name(reading->name)) {
        rf_problem_at(reading->problems, reading->document, tree->key_line, tree->key_column,
                      "indexes: the name of an index has up to %u letters, digits, '.', '_' and "
                      "'-', as in `" EXAMPLE "`",
                      RF_NAME_MAX);
        return;
    }
    if (!expand(reading, tree) ||
        !rf_ok(rf_schema_apply(index_settings, N_SETTINGS, reading->document, tree, &entry,
                               reading->problems)) ||
        (strcmp(entry.policy.plugin, RF_DEFAULT_INDEX_PLUGIN) == 0 &&
         !join_fields(reading, tree, entry.policy.options))) {
        return;
    }
    if (entry.scope == 1 && config->delimiter[0] == 0) {
        const struct rf_tree *scope = rf_tree_get(tree, "scope");
        rf_problem_at(
            reading->problems, reading->document, scope->line, scope->column,
            "indexes.%s: `scope: group` needs key groups, such as key_groups: {delimiter: \"/\"}, "
            "which only a new table can get",
            reading->name);
        return;
    }
    struct rf_index_config *index = &config->index_list[config->n_indexes++];
    *index = (struct rf_index_config){.policy = entry.policy, .by_group = entry.scope == 1};
    snprintf(index->name, sizeof(index->name), "%s", reading->name);
}

void rf_indexes_config_take(struct rf_table_config *config, struct rf_document *document,
                            struct rf_problems *problems)
{
    struct rf_tree *map = config->indexes == NULL ? NULL : find_child(&document->root, "indexes");
    if (map == NULL || (map->kind != RF_TREE_SCALAR && map->n_children == 0)) {
        return;
    }
    if (map->kind != RF_TREE_MAP) {
        rf_problem_at(problems, document, map->line, map->column,
                      "indexes: expected a map from names to fields, with a line such as `" EXAMPLE
                      "` for each index%s",
                      map->kind == RF_TREE_LIST ? ", and no dash before it" : "");
        return;
    }
    if (map->n_children > RF_TABLE_INDEXES_MAX) {
        const struct rf_tree *extra = &map->children[RF_TABLE_INDEXES_MAX];
        rf_problem_at(problems, document, extra->key_line, extra->key_column,
                      "indexes: a table has at most %u indexes", RF_TABLE_INDEXES_MAX);
        return;
    }
    if (!rf_storage_is_built_in(config)) {
        rf_problem_at(problems, document, map->key_line, map->key_column,
                      "indexes: a table with the storage engine %s cannot have indexes, because "
                      "they are built from the SSTables of " RF_BUILT_IN_ENGINE
                      "; remove either `indexes` or `storage`",
                      config->storage.plugin);
    }
    for (uint32_t i = 0; i < map->n_children; i++) {
        struct reading reading = {document, problems, map->children[i].key};
        take_index(config, &reading, &map->children[i]);
    }
}

bool rf_indexes_config_warn(const struct rf_table_config *config, uint32_t n_owners,
                            char ret_notice[320])
{
    for (uint32_t i = 0; i < config->n_indexes && n_owners > OWNERS_MAX; i++) {
        if (!config->index_list[i].by_group) {
            snprintf(
                ret_notice, 320,
                "each query on the index '%s' asks all %u nodes, and more nodes add no capacity "
                "for it; with key groups and `scope: group`, a query asks only the replicas of one group",
                config->index_list[i].name, n_owners);
            return true;
        }
    }
    return false;
}

const struct rf_index_config *rf_index_config_find(const struct rf_table_config *config,
                                                   const char                   *name)
{
    for (uint32_t i = 0; i < config->n_indexes; i++) {
        if (strcmp(config->index_list[i].name, name) == 0) {
            return &config->index_list[i];
        }
    }
    return NULL;
}
