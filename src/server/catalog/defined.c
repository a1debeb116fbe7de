#include "server/catalog/defined.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/file.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/mem.h"
#include "config/fixed.h"
#include "io/fs_posix.h"
#include "plugins/call/conflict.h"
#include "server/catalog/engines.h"
#include "server/catalog/indexes.h"
#include "server/catalog/placements.h"
#include "server/catalog/tables.h"
#include "storage/file/whole_file.h"

/* ---- A definition ------------------------------------------------------------------------- */

void rf_defined_note_problem(struct rf_server_table *table, const struct rf_problems *problems)
{
    if (problems->count != 0 && table->problem[0] == 0) {
        snprintf(table->problem, sizeof(table->problem), "%.500s",
                 problems->n_list == 0 ? "its definition is invalid" : problems->list[0].message);
    }
}

struct rf_server_table *rf_defined_make(struct rf_catalog *catalog, const char *name,
                                        uint32_t incarnation, uint64_t places,
                                        struct rf_table_def *def)
{
    struct rf_problems      problems = {0};
    struct rf_server_table *table = def == NULL ? NULL : rf_server_table_new();
    if (table == NULL) {
        return NULL;
    }
    table->incarnation = incarnation;
    if (def->problems.count == 0) {
        rf_tables_fill(catalog, table, &def->file, incarnation, places, &problems);
        /* A mistake in an index must not make the table unusable, so it is only recorded in `lacks`. */
        struct rf_problems of_indexes = {0};
        rf_indexes_fill(catalog, table, &def->file, &of_indexes);
        rf_problems_fini(&of_indexes);
    }
    table->def = rf_table_def_take(def);
    if (name[0] != 0) {
        snprintf(table->config.table, sizeof(table->config.table), "%s", name);
        table->policy.id = rf_table_id(name, incarnation);
    }
    rf_defined_note_problem(table, def->problems.count != 0 ? &def->problems : &problems);
    rf_problems_fini(&problems);
    return table;
}

static struct rf_server_table *make_table(struct rf_catalog *catalog, const char *name,
                                          uint32_t incarnation, uint64_t places,
                                          struct rf_slice text)
{
    struct rf_table_def    *def = rf_table_def_parse(text);
    struct rf_server_table *table = rf_defined_make(catalog, name, incarnation, places, def);
    rf_table_def_drop(def);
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
    struct rf_problems problems = {0};
    if (table->config.n_hooks == 0) {
        return;
    }
    if (!catalog->config->plugins.allow_io) {
        rf_log(RF_LOG_ERROR, "hooks_not_allowed",
               "table=%s text=\"its hooks do not run on this node: plugins.allow_io is off\"",
               table->config.table);
        return;
    }
    rf_tables_add_hooks(catalog, table, &table->def->file, &problems);
    rf_problems_fini(&problems);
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
    const struct rf_table_slot *slot = rf_table_slot_find(&catalog->tables, definition->name);
    rf_table_slot_share_plugins(slot, table);
    rf_tables_set_places(table, places);
    rf_placements_refuse_unproven(slot, table);
    table->definition = rf_blob_take(text);
    table->is_applied = definition->file_ms == 0;
    if (table->problem[0] != 0) {
        rf_log(RF_LOG_ERROR, "table_unusable", "table=%s text=\"%s\"", definition->name,
               table->problem);
    }
    return table;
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
               "why=\"%s\" text=\"the next start takes the tables from the cluster map\"",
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
    const struct rf_server_table *before = atomic_load(&slot->table);
    if (before != NULL &&
        (definition->text == NULL || definition->incarnation != before->incarnation)) {
        rf_placements_forget_ranges(slot); /* they belong to a table that was dropped */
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
    struct rf_server_table *table =
        rf_defined_make(catalog, slot->name, before->incarnation, before->places, before->def);
    if (table == NULL) {
        return NULL;
    }
    rf_table_slot_share_plugins(slot, table);
    rf_tables_set_places(table, before->places);
    rf_placements_refuse_unproven(slot, table);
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
