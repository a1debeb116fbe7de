#include "server/catalog/defined.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/file.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/mem.h"
#include "config/fixed.h"
#include "config/hook_config.h"
#include "io/fs_posix.h"
#include "plugins/load/check.h"
#include "plugins/call/conflict.h"
#include "ring/features.h"
#include "server/catalog/engines.h"
#include "server/catalog/placements.h"
#include "server/catalog/tables.h"
#include "storage/file/whole_file.h"

/* ---- A definition ------------------------------------------------------------------------- */

/* A definition as if it were a table file. */
struct parsed {
    struct rf_document     document;
    struct rf_table_config config;
    struct rf_table_file   file;
    struct rf_problems     problems;
};

/* False: it is wrong; see the problems. */
static bool parse(struct rf_slice text, struct parsed *ret_parsed)
{
    *ret_parsed = (struct parsed){.file = {.path = "definition"}};
    ret_parsed->file.config = &ret_parsed->config;
    ret_parsed->file.document = &ret_parsed->document;
    return rf_ok(rf_table_config_parse("definition", text, &ret_parsed->config,
                                       &ret_parsed->document, &ret_parsed->problems));
}

static void forget(struct parsed *parsed)
{
    rf_document_free(&parsed->document);
    rf_problems_fini(&parsed->problems);
}

/* Makes a table of a definition. One that this node cannot use gets a `problem`. NULL without memory. */
static struct rf_server_table *make_table(struct rf_catalog *catalog, const char *name,
                                          uint32_t incarnation, uint64_t places,
                                          struct rf_slice text)
{
    struct parsed           parsed;
    struct rf_server_table *table = rf_server_table_new();
    if (table == NULL) {
        return NULL;
    }
    table->incarnation = incarnation;
    if (parse(text, &parsed)) {
        rf_tables_fill(catalog, table, &parsed.file, incarnation, places, &parsed.problems);
    }
    if (name[0] != 0) {
        snprintf(table->config.table, sizeof(table->config.table), "%s", name);
        table->policy.id = rf_table_id(name, incarnation);
    }
    if (parsed.problems.count != 0 && table->problem[0] == 0) {
        snprintf(table->problem, sizeof(table->problem), "%.500s",
                 parsed.problems.n_list == 0 ? "its definition is wrong"
                                             : parsed.problems.list[0].message);
    }
    forget(&parsed);
    return table;
}

static struct rf_slice text_of(const struct rf_blob *text)
{
    return rf_slice(text->data, text->size);
}

struct rf_slice rf_defined_text(const struct rf_server_table *table)
{
    const struct rf_blob *text = table->definition != NULL ? table->definition : table->file;
    return text == NULL ? rf_slice_str("") : text_of(text);
}

bool rf_defined_agrees(struct rf_catalog *catalog, const struct rf_map_table *definition,
                       struct rf_slice fixed)
{
    struct rf_server_table *defined = make_table(catalog, definition->name, definition->incarnation,
                                                 definition->places, text_of(definition->text));
    bool agrees = defined != NULL && rf_fixed_agree(rf_buf_slice(&defined->fixed), fixed);
    rf_server_table_drop(defined);
    return agrees;
}

/* Hooks whose plugin is refused on this node do not run here; the table works. Those of a table that this node cannot use are
 * added, too: else the changes that wait for them would be deleted. */
static void add_hooks(struct rf_catalog *catalog, const struct rf_server_table *table)
{
    struct parsed   parsed;
    struct rf_slice text = rf_defined_text(table);
    if (table->config.n_hooks == 0) {
        return;
    }
    if (!catalog->config->plugins.allow_io) {
        rf_log(RF_LOG_ERROR, "hooks_not_allowed",
               "table=%s text=\"its hooks do not run on this node: plugins.allow_io is off\"",
               table->config.table);
        return;
    }
    if (parse(text, &parsed)) {
        rf_tables_add_hooks(catalog, table, &parsed.file, &parsed.problems);
    }
    forget(&parsed);
}

/* Makes a table for a slot. NULL without memory. @param text, places the definition's present ones, or those after the step under way */
static struct rf_server_table *make_used(struct rf_catalog         *catalog,
                                         const struct rf_map_table *definition,
                                         struct rf_blob *text, uint64_t places)
{
    struct rf_server_table *table =
        make_table(catalog, definition->name, definition->incarnation, places, text_of(text));
    if (table == NULL) {
        return NULL;
    }
    rf_table_slot_share_plugins(rf_table_slot_find(&catalog->tables, definition->name), table);
    rf_tables_set_places(table, places);
    table->definition = rf_blob_take(text);
    table->is_applied = definition->file_ms == 0;
    if (table->problem[0] != 0) {
        rf_log(RF_LOG_ERROR, "table_unusable", "table=%s text=\"%s\"", definition->name,
               table->problem);
    }
    return table;
}

static bool same_placement(const struct rf_server_table *before,
                           const struct rf_server_table *after)
{
    return strcmp(before->config.placement.plugin, after->config.placement.plugin) == 0 &&
           before->placement_options == after->placement_options;
}

/* Does the definition need other owners, or other quorums? */
static bool moves_rows(const struct rf_server_table *before, const struct rf_server_table *after)
{
    const struct rf_table_config *was = &before->config, *is = &after->config;
    return was->n != is->n || was->write_quorum != is->write_quorum ||
           was->read_quorum != is->read_quorum || !same_placement(before, after);
}

/* Compaction forgets what is older than max_ttl, since all older values have expired as well: that must stay true for items
 * that were written before. */
static bool shortens_lives(const struct rf_table_config *before,
                           const struct rf_table_config *after)
{
    return after->max_ttl_ms != 0 &&
           (before->max_ttl_ms == 0 || after->max_ttl_ms < before->max_ttl_ms);
}

/* What a definition may not change, or have. @param before the table in use; NULL: there is none */
static enum rf_rc check_table(const struct rf_server_table *before,
                              const struct rf_server_table *table, char ret_why[320])
{
    const char *problem = table->problem[0] != 0 ? table->problem : table->lacks;
    if (problem[0] != 0) {
        snprintf(ret_why, 320, "%.310s", problem);
        return RF_INVALID_VALUE;
    }
    const char *refusal = rf_restoring_refusal(before == NULL ? NULL : &before->config.restoring,
                                               &table->config.restoring);
    if (refusal != NULL) {
        snprintf(ret_why, 320, "%s", refusal);
        return RF_CONFLICT;
    }
    if (before != NULL && before->config.n != 0 &&
        (strcmp(before->config.conflict.plugin, table->config.conflict.plugin) != 0 ||
         before->conflict_options != table->conflict_options)) {
        snprintf(
            ret_why, 320,
            "the conflict plugin, and of a merging one all options but sizes and times, decide how values are stored, so they stay as "
            "they are: make a table with another name, copy the items, then drop this table");
        return RF_CONFLICT;
    }
    if (before != NULL && before->config.n != 0 &&
        memcmp(&before->config.groups, &table->config.groups, sizeof(table->config.groups)) != 0) {
        snprintf(ret_why, 320, "%s", RF_GROUPS_STAY);
        return RF_CONFLICT;
    }
    if (before != NULL && before->config.n != 0 &&
        shortens_lives(&before->config, &table->config)) {
        snprintf(
            ret_why, 320,
            "max_ttl can only grow: items that were written before may live longer. Lower `ttl` "
            "instead: it holds for new items that name none");
        return RF_CONFLICT;
    }
    return RF_OK;
}

/* The node that is asked must be able to run the hooks. @param before the table in use; NULL: there is none */
static void check_hooks(const struct rf_catalog *catalog, const struct rf_server_table *before,
                        struct rf_slice text, struct rf_server_table *made)
{
    struct parsed parsed;
    bool          same = before != NULL && before->hooks == made->hooks;
    if (made->problem[0] != 0 || made->config.n_hooks == 0) {
        return;
    }
    if (!same && catalog->hooks != NULL &&
        rf_hooks_room(catalog->hooks, made->config.table) < made->config.n_hooks) {
        snprintf(made->problem, sizeof(made->problem),
                 "all tables together have at most %u hooks: remove one from another table first",
                 RF_HOOKS_MAX);
        return;
    }
    if (parse(text, &parsed) &&
        rf_hooks_config_allowed(catalog->config, &parsed.file, &parsed.problems)) {
        rf_plugins_check(catalog->config->plugins.dir, &parsed.file, NULL, &parsed.problems);
    }
    if (parsed.problems.count != 0 && parsed.problems.n_list != 0) {
        snprintf(made->problem, sizeof(made->problem), "%.500s", parsed.problems.list[0].message);
    }
    forget(&parsed);
}

uint32_t rf_defined_new_form(const struct rf_catalog *catalog, struct rf_slice text)
{
    struct parsed parsed;
    if (parse(text, &parsed)) { /* only its plugin knows whether an option is a size or a text */
        rf_plugins_check(catalog->config->plugins.dir, &parsed.file, NULL, &parsed.problems);
    }
    uint32_t line = parsed.problems.new_form_line;
    forget(&parsed);
    return line;
}

uint32_t rf_defined_features(struct rf_slice text)
{
    struct parsed parsed;
    uint32_t      features = 0;
    if (parse(text, &parsed)) {
        features |= parsed.config.compression == RF_SST_ZSTD ? RF_FEATURE_ZSTD : 0;
        features |= rf_tree_get(&parsed.document.root, "storage") != NULL ? RF_FEATURE_ENGINES : 0;
        features |=
            rf_tree_get(&parsed.document.root, "key_groups") != NULL ? RF_FEATURE_KEY_GROUPS : 0;
        features |= rf_is_restoring(&parsed.config.restoring) ? RF_FEATURE_BACKUP : 0;
    }
    forget(&parsed);
    return features;
}

/* The entry for RF_TOPOLOGY_RESHAPE, which also has the definition in use. All zero without memory. */
static struct rf_map_entry with_previous(const struct rf_map_entry    *table,
                                         const struct rf_server_table *before)
{
    const struct rf_blob *previous = before->definition != NULL ? before->definition : before->file;
    if (previous == NULL) {
        return (struct rf_map_entry){0};
    }
    return rf_map_entry_make(table->name, table->definition,
                             rf_slice(previous->data, previous->size));
}

enum rf_rc rf_defined_check(struct rf_catalog *catalog, const struct rf_map_entry *table,
                            uint32_t n_owners, struct rf_map_command *ret_command,
                            char ret_why[320])
{
    const char                   *name = table->name;
    const struct rf_server_table *before = rf_catalog_find(catalog, name);
    struct rf_server_table       *made =
        make_table(catalog, "", before == NULL ? 1 : before->incarnation,
                   before == NULL ? 0 : before->places, table->definition);
    enum rf_rc rc = made == NULL ? RF_NO_MEMORY : RF_INVALID_VALUE;
    snprintf(ret_why, 320, "out of memory");
    if (made == NULL) {
        return rc;
    }
    if (before != NULL && before->config.n != 0 && same_placement(before, made)) {
        rf_tables_set_places(made, before->places);
    }
    check_hooks(catalog, before, table->definition, made);
    if (made->problem[0] == 0 && made->view.name[0] != 0 && strcmp(made->view.name, name) != 0) {
        snprintf(ret_why, 320, "the definition is that of a table '%s'", made->view.name);
    } else {
        rc = check_table(before, made, ret_why);
    }
    if (rc == RF_OK && rf_engines_refuse(catalog, before, made, ret_why)) {
        rc = RF_INVALID_VALUE;
    }
    if (rc == RF_OK && before == NULL && rf_catalog_count(catalog) >= RF_TABLES_MAX) {
        snprintf(ret_why, 320, "a cluster has at most %u tables at a time: drop one first",
                 RF_TABLES_MAX);
        rc = RF_CONFLICT;
    }
    bool moves = rc == RF_OK && before != NULL && before->config.n != 0 && moves_rows(before, made);
    if (moves && made->config.n > before->config.n && made->config.n > n_owners) {
        snprintf(
            ret_why, 320,
            "the table would have %u copies of each key, and only %u nodes have data; let other "
            "nodes join first",
            (unsigned)made->config.n, n_owners);
        rc = RF_CONFLICT;
    }
    if (rc == RF_OK) {
        ret_command->entry = moves ? with_previous(table, before) : rf_map_entry_take(table);
        rc = ret_command->entry.blob == NULL ? RF_NO_MEMORY : RF_OK;
    }
    ret_command->command = moves ? RF_TOPOLOGY_RESHAPE : RF_TOPOLOGY_DEFINE;
    ret_command->places = moves ? before->places : made->places;
    ret_command->next_places = moves ? made->places : 0;
    rf_server_table_drop(made);
    return rc;
}

/* ---- The file ----------------------------------------------------------------------------- */

void rf_defined_load(struct rf_catalog *catalog)
{
    char          path[RF_PATH_MAX + 16], why[RF_FILE_WHY];
    struct rf_buf text = {0};
    snprintf(path, sizeof(path), "%s/" RF_DEFINED_FILE, catalog->config->node.data_dir);
    FILE    *file = rf_file_open(path, RF_FILE_PUBLIC, why);
    uint8_t *start = file == NULL ? NULL : rf_buf_reserve(&text, RF_DEFINED_MAX);
    text.size = start == NULL ? 0 : fread(start, 1, RF_DEFINED_MAX, file);
    if (file != NULL) {
        fclose(file);
    }
    (void)rf_map_tables_read(rf_buf_slice(&text), &catalog->defined);
    rf_buf_fini(&text);
}

static void save(struct rf_catalog *catalog)
{
    struct rf_buf text = {0};
    rf_map_tables_write(&text, &catalog->defined);
    struct rf_result saved =
        text.failed ? rf_result(RF_NO_MEMORY)
                    : rf_whole_file_write(rf_fs_posix(), catalog->config->node.data_dir,
                                          RF_DEFINED_FILE, rf_buf_slice(&text));
    if (!rf_ok(saved)) {
        rf_log(RF_LOG_WARN, "definitions_not_written",
               "why=\"%s\" text=\"the next start takes the tables from the cluster's map\"",
               rf_rc_text(saved.rc));
    }
    rf_buf_fini(&text);
}

void rf_defined_add(struct rf_catalog *catalog)
{
    for (uint32_t t = 0; t < catalog->defined.n_tables; t++) {
        const struct rf_map_table *definition = &catalog->defined.tables[t];
        struct rf_table_slot      *slot = rf_table_slot_get(&catalog->tables, definition->name);
        rf_assert(slot != NULL);
        if (definition->text != NULL && atomic_load(&slot->table) == NULL) {
            struct rf_server_table *table =
                make_used(catalog, definition, definition->text, definition->places);
            if (table == NULL) {
                continue; /* the first map brings it */
            }
            atomic_store(&table->other_file, slot->has_other_file);
            atomic_store(&slot->table, table);
            add_hooks(catalog, table);
        }
        slot->followed = definition->next != NULL ? 0 : rf_map_definition_digest(definition);
    }
}

/* ---- A new map ---------------------------------------------------------------------------- */

/* Hooks show values with the table's conflict plugin if that merges, and do not run without one. */
static bool shows_alike(const struct rf_plugin_use *before, const struct rf_plugin_use *after)
{
    return after == NULL || (before != NULL && (!rf_conflict_merges(after) ||
                                                before->content_hash == after->content_hash));
}

/* The hooks of a table run on until it has others, or another id. @param before, after NULL: the table is new, or dropped */
static void follow_hooks(struct rf_catalog *catalog, const struct rf_server_table *before,
                         const struct rf_server_table *after)
{
    if (before != NULL && after != NULL && before->hooks == after->hooks &&
        before->view.id == after->view.id &&
        shows_alike(before->policy.conflict, after->policy.conflict)) {
        return;
    }
    if (after != NULL) {
        add_hooks(catalog, after);
    }
    if (before != NULL) {
        rf_hooks_end(catalog->hooks, before->config.table);
    }
    struct rf_result started = rf_hooks_start_added(catalog->hooks);
    if (after != NULL && !rf_ok(started)) {
        rf_log(RF_LOG_ERROR, "hooks_not_started", "table=%s why=\"%s\"", after->config.table,
               rf_rc_text(started.rc));
    }
}

/* Does this node's file of the table go on counting? */
static bool keeps_file(struct rf_catalog *catalog, const struct rf_server_table *table,
                       const struct rf_map_table *definition)
{
    if (table == NULL || table->definition != NULL || definition->file_ms == 0) {
        return false;
    }
    bool places_alike =
        table->places == 0 || definition->places == 0 || table->places == definition->places;
    if (places_alike && rf_defined_agrees(catalog, definition, rf_buf_slice(&table->fixed))) {
        return true;
    }
    rf_tables_log_ignored(definition);
    rf_catalog_forget_fixed(catalog, definition->name);
    return false;
}

static void replace(struct rf_catalog *catalog, struct rf_table_slot *slot,
                    const struct rf_map_table *definition, struct rf_server_table *after,
                    rf_table_replaced_fn *replaced, void *user)
{
    struct rf_server_table *before = atomic_load(&slot->table);
    if (before == NULL && after == NULL) {
        return;
    }
    if (after != NULL) {
        bool ignores =
            before != NULL && (before->definition == NULL || atomic_load(&before->other_file));
        atomic_store(&after->other_file, ignores && !after->is_applied);
    }
    atomic_store(&slot->table, after);
    rf_engines_note_replaced(catalog, slot, before, after);
    replaced(user, before, after);
    follow_hooks(catalog, before, after);
    rf_server_table_drop(before);
    rf_log(RF_LOG_INFO, after == NULL ? "table_dropped" : "table_defined",
           "table=%s incarnation=%u", definition->name, definition->incarnation);
}

/* False without memory: nothing has changed. */
static bool follow(struct rf_catalog *catalog, struct rf_table_slot *slot,
                   const struct rf_map_table *definition, rf_table_replaced_fn *replaced,
                   void *user)
{
    struct rf_server_table *after = NULL, *next = NULL;
    if (keeps_file(catalog, atomic_load(&slot->table), definition)) {
        return true;
    }
    if (definition->text != NULL) {
        after = make_used(catalog, definition, definition->text, definition->places);
    }
    if (definition->next != NULL) {
        next = make_used(catalog, definition, definition->next, definition->next_places);
    }
    if ((after == NULL) != (definition->text == NULL) ||
        (next == NULL) != (definition->next == NULL)) {
        rf_server_table_drop(after);
        rf_server_table_drop(next);
        return false;
    }
    rf_server_table_drop(slot->next);
    slot->next = next;
    if (next != NULL || after == NULL) {
        atomic_store(&slot->other_placement, false);
    }
    replace(catalog, slot, definition, after, replaced, user);
    return true;
}

struct rf_followed rf_defined_follow(struct rf_catalog *catalog, const struct rf_map *map,
                                     rf_table_replaced_fn *replaced, void *user)
{
    struct rf_followed followed = {.complete = true};
    for (uint32_t t = 0; t < map->n_tables; t++) {
        struct rf_table_slot *slot = rf_table_slot_get(&catalog->tables, map->tables[t].name);
        uint64_t              digest = rf_map_definition_digest(&map->tables[t]);
        if (slot != NULL && slot->followed == digest) {
            continue;
        }
        if (slot != NULL && follow(catalog, slot, &map->tables[t], replaced, user)) {
            slot->followed = digest;
            followed.changed = true;
        } else {
            followed.complete = false;
        }
    }
    if (followed.changed) {
        rf_map_tables_fini(&catalog->defined);
        if (rf_ok(rf_map_tables_copy(map, &catalog->defined))) {
            save(catalog);
        }
    }
    rf_placements_keep_all(catalog);
    if (followed.changed && followed.complete) {
        rf_placements_remove_unused(catalog);
    }
    return followed;
}

/* ---- New versions of plugins -------------------------------------------------------------- */

/* NULL without memory. */
static struct rf_server_table *make_again(struct rf_catalog            *catalog,
                                          const struct rf_table_slot   *slot,
                                          const struct rf_server_table *before)
{
    struct rf_server_table *table = make_table(catalog, slot->name, before->incarnation,
                                               before->places, rf_defined_text(before));
    if (table == NULL) {
        return NULL;
    }
    rf_table_slot_share_plugins(slot, table);
    rf_tables_set_places(table, before->places);
    table->definition = before->definition == NULL ? NULL : rf_blob_take(before->definition);
    table->file = before->file == NULL ? NULL : rf_blob_take(before->file);
    table->offer = before->offer;
    table->offer.text = before->offer.text == NULL ? NULL : rf_blob_take(before->offer.text);
    table->is_applied = before->is_applied;
    atomic_store(&table->other_file, atomic_load(&before->other_file));
    return table;
}

bool rf_defined_renew(struct rf_catalog *catalog, struct rf_table_slot *slot,
                      rf_table_replaced_fn *replaced, void *user)
{
    struct rf_server_table *before = atomic_load(&slot->table);
    struct rf_server_table *after = make_again(catalog, slot, before);
    struct rf_server_table *next =
        slot->next == NULL ? NULL : make_again(catalog, slot, slot->next);
    if (after == NULL || (next == NULL) != (slot->next == NULL)) {
        rf_server_table_drop(after);
        rf_server_table_drop(next);
        return false;
    }
    rf_server_table_drop(slot->next);
    slot->next = next;
    atomic_store(&slot->table, after);
    replaced(user, before, after);
    follow_hooks(catalog, before, after);
    rf_server_table_drop(before);
    return true;
}
