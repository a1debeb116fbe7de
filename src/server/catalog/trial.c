#include "server/catalog/trial.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/assert.h"
#include "config/fixed.h"
#include "config/storage_config.h"
#include "plugins/call/quarantine.h"
#include "plugins/load/check.h"
#include "server/catalog/indexes.h"
#include "server/catalog/placements.h"
#include "server/catalog/tables.h"
#include "server/catalog/versions.h"

/* Failures of a new plugin version that is being checked are recorded under this table id. No user table has it, so they do not count against the
 * version in use. */
#define TRIAL_TABLE 1u

static enum rf_rc refuse(struct rf_plugin_trial *trial, enum rf_rc rc, const char *format, ...)
    __attribute__((format(printf, 3, 4)));

static enum rf_rc refuse(struct rf_plugin_trial *trial, enum rf_rc rc, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    vsnprintf(trial->why, sizeof(trial->why), format, args);
    va_end(args);
    return rc;
}

static const struct rf_policy_config *config_of(const struct rf_table_config *config, uint32_t kind)
{
    return kind == RF_KIND_COMPACTION  ? &config->compaction
           : kind == RF_KIND_CONFLICT  ? &config->conflict
           : kind == RF_KIND_PLACEMENT ? &config->placement
                                       : &config->storage;
}

/* ---- The file ----------------------------------------------------------------------------- */

/* Returns the kind of the plugin `name` if the table uses it, and otherwise 0.
 * @param table may be NULL */
static uint32_t kind_in(const struct rf_server_table *table, const char *name)
{
    for (uint32_t kind = RF_KIND_COMPACTION; table != NULL && kind <= RF_KIND_STORAGE; kind++) {
        if (kind != RF_KIND_HOOK && strcmp(config_of(&table->config, kind)->plugin, name) == 0) {
            return kind;
        }
    }
    for (uint32_t i = 0; table != NULL && i < table->config.n_indexes; i++) {
        if (strcmp(table->config.index_list[i].policy.plugin, name) == 0) {
            return RF_KIND_INDEX;
        }
    }
    return 0;
}

/* Finds the plugin's kind from the tables that use it, or else from its file. No code of a hook or an engine may run for this. */
static enum rf_rc find_kind(struct rf_plugin_trial *trial, const char *name, uint32_t *ret_kind)
{
    const struct rf_catalog *catalog = trial->catalog;
    char                     path[RF_PATH_MAX + RF_NAME_MAX + 8];
    uint32_t                 kind = strcmp(name, RF_BUILT_IN_ENGINE) == 0 ? RF_KIND_STORAGE : 0;
    for (uint32_t t = 0; t < catalog->tables.n && kind == 0; t++) {
        kind = kind_in(atomic_load(&catalog->tables.list[t].table), name);
    }
    if (kind != 0) {
        *ret_kind = kind;
        return RF_OK;
    }
    snprintf(path, sizeof(path), "%s/%s.so", catalog->config->plugins.dir, name);
    if (access(path, F_OK) != 0) {
        return refuse(
            trial, RF_NOT_FOUND,
            "no table uses a policy '%s', and there is no file %s; `ringfort plugin ls` shows the names",
            name, path);
    }
    struct rf_plugin_notes *notes = RF_NEW(struct rf_plugin_notes);
    if (notes == NULL) {
        return refuse(trial, RF_NO_MEMORY, "out of memory");
    }
    bool valid = rf_ok(
        /* NOLINTNEXTLINE(clang-analyzer-optin.core.EnumCastOutOfRange): 0 means any kind */
        rf_plugin_inspect(catalog->config->plugins.dir, (enum rf_kind)0, name, notes, trial->why));
    if (valid) {
        *ret_kind = notes->note.kind;
    }
    rf_mem_free(notes);
    return valid ? RF_OK : RF_INVALID_VALUE;
}

static enum rf_rc load_file(struct rf_plugin_trial *trial, const char *name)
{
    uint32_t   kind = 0;
    enum rf_rc rc = find_kind(trial, name, &kind);
    if (rc != RF_OK) {
        return rc;
    }
    if (kind == RF_KIND_STORAGE || kind == RF_KIND_HOOK) {
        return refuse(
            trial, RF_CONFLICT,
            "'%s' is a %s, and a new version of that needs a restart: install the file, and restart one node after the other",
            name, kind == RF_KIND_HOOK ? "hook" : "storage engine");
    }
    if (!rf_ok(rf_tables_may_load(name, trial->why))) {
        return RF_CONFLICT;
    }
    rf_assert(kind != 0);
    rf_versions_sweep(trial->catalog);
    return rf_ok(rf_registry_load(trial->catalog->registry, (enum rf_kind)kind, name, NULL,
                                  &trial->plugin, trial->why))
               ? RF_OK
               : RF_INVALID_VALUE;
}

/* ---- One definition ----------------------------------------------------------------------- */

static enum rf_rc add_swap(struct rf_plugin_trial *trial, const struct rf_server_table *table)
{
    rf_buf_append(&trial->swaps, (const void *)&table, sizeof(struct rf_server_table *));
    return trial->swaps.failed ? refuse(trial, RF_NO_MEMORY, "out of memory") : RF_OK;
}

/* Creates an instance of the new version with options from the table's definition. Returns NULL with the reason in trial->why. */
static struct rf_plugin_use *make_use(struct rf_plugin_trial       *trial,
                                      const struct rf_server_table *table,
                                      const struct rf_tree         *options)
{
    struct rf_problems    problems = {0};
    struct rf_plugin_use *use = NULL;
    if (!rf_ok(rf_plugin_use_new(trial->plugin, table->config.table, TRIAL_TABLE, options,
                                 &table->def->document, &use, &problems))) {
        (void)refuse(trial, RF_INVALID_VALUE, "the table '%s' does not fit the new version: %s",
                     table->config.table,
                     problems.n_list == 0 ? "out of memory" : problems.list[0].message);
    }
    rf_problems_fini(&problems);
    rf_versions_track(trial->catalog, use);
    return use;
}

static enum rf_rc try_conflict(struct rf_plugin_trial *trial, const struct rf_server_table *table,
                               const struct rf_plugin_use *use)
{
    const struct rf_conflict_ops *after = use->ops;
    const struct rf_conflict_ops *before =
        table->policy.conflict == NULL ? after : table->policy.conflict->ops;
    struct rf_buf fixed = {0};
    rf_plugins_fix(&table->config, &trial->plugin->notes, use->options, &fixed);
    bool same_options =
        !fixed.failed && rf_fixed_agree(rf_buf_slice(&fixed), rf_buf_slice(&table->fixed)) &&
        (table->definition != NULL ||
         rf_fixed_agree(rf_buf_slice(&fixed), rf_buf_slice(&trial->catalog->fixed)));
    bool same_rows =
        ((before->capabilities ^ after->capabilities) & (RF_LATEST_WINS | RF_MERGES)) == 0;
    rf_buf_fini(&fixed);
    if (!same_rows || !same_options) {
        return refuse(
            trial, RF_CONFLICT,
            "the new version has %s, so it would misread the values of the table '%s': give it another name, and copy the items to a new table",
            same_rows ? "another default for an option" : "other capabilities",
            table->config.table);
    }
    return add_swap(trial, table);
}

static bool has_same_rows(const struct rf_view *view, const uint16_t *a, const uint16_t *b,
                          uint32_t copies)
{
    return a == NULL || b == NULL || memcmp(a, b, sizeof(*a) * view->ring->n_tokens * copies) == 0;
}

/* Checks whether the new version chooses the same replicas on the real ring, since it may differ only for this cluster's racks or this replication
 * factor.
 * @param placed the table in the current view. If it has no replicas there, any placement matches. If NULL, the token ranges on disk are compared */
static enum rf_rc place_anew(struct rf_plugin_trial *trial, const struct rf_table_slot *slot,
                             const struct rf_server_table *table, const struct rf_table *placed,
                             struct rf_plugin_use *use, bool *ret_alike)
{
    struct rf_table wanted = table->view;
    struct rf_view *view = NULL;
    wanted.side[0].placement = use;
    if (!rf_ok(rf_view_build(trial->view->ring, trial->view->epoch, &wanted, 1, NULL, &view))) {
        return refuse(trial, RF_NO_MEMORY, "out of memory");
    }
    const struct rf_table *anew = &view->tables[0];
    *ret_alike = placed == NULL ? rf_placements_fit_disk(slot, view, anew, trial->node)
                                : (has_same_rows(view, placed->side[0].all.rows,
                                                 anew->side[0].all.rows, anew->side[0].all.n) &&
                                   has_same_rows(view, placed->side[1].all.rows,
                                                 anew->side[1].all.rows, anew->side[1].all.n));
    rf_view_drop(view);
    return RF_OK;
}

static enum rf_rc add_move(struct rf_plugin_trial *trial, const struct rf_server_table *table,
                           struct rf_plugin_use *use, uint64_t fingerprint)
{
    struct rf_plugin_trial_move move = {
        table, use,
        fingerprint != table->fingerprint ? fingerprint : rf_places_of_file(use->content_hash)};
    rf_buf_append(&trial->moves, &move, sizeof(move));
    if (trial->moves.failed) {
        return refuse(trial, RF_NO_MEMORY, "out of memory");
    }
    rf_plugin_use_take(use);
    return RF_OK;
}

static enum rf_rc try_placement(struct rf_plugin_trial *trial, const struct rf_table_slot *slot,
                                const struct rf_server_table *table, struct rf_plugin_use *use)
{
    const struct rf_table *placed = rf_view_table_by_id(trial->view, table->view.id);
    uint64_t               fingerprint = rf_ring_fingerprint(use);
    bool fits = rf_places_fit(table->places, fingerprint, use->content_hash, use->replaced_hash);
    bool alike = false;
    bool lacks = !rf_placements_has_right_one(table);
    if (slot->next != NULL && !(lacks && fits)) {
        /* During a topology change the table has two definitions, and the plugin file may be meant for the other one. */
        return RF_OK;
    }
    /* Skip the comparison of replicas for the next definition, because the token ranges on disk belong to the current one. */
    if (table == slot->next) {
        return add_swap(trial, table);
    }
    enum rf_rc rc = place_anew(trial, slot, table, placed, use, &alike);
    if (rc != RF_OK) {
        return rc;
    }
    if (lacks && fits && !alike) {
        return refuse(trial, RF_CONFLICT, "for the table '%s', this version " RF_OTHER_RANGES,
                      slot->name);
    }
    if (lacks) {
        return fits
                   ? add_swap(trial, table)
                   : refuse(
                         trial, RF_CONFLICT,
                         "this is not the version that has placed the table '%s': install that one here first, and reload it with --this-node%s",
                         slot->name, rf_placements_tie_advice(table->places).text);
    }
    if (placed == NULL) {
        return refuse(trial, RF_CONFLICT, "fix the table '%s' first: %s", slot->name,
                      table->problem);
    }
    if (fits && alike) {
        return add_swap(trial, table);
    }
    if (placed->misplaced || table->fingerprint == 0 ||
        rf_guard_is_off(table->view.side[0].placement)) {
        return refuse(
            trial, RF_CONFLICT,
            "the rows of the table '%s' would have to move, and the version that finds them has failed: "
            "run `ringfort plugin enable`, or first reload a version that chooses the same nodes",
            slot->name);
    }
    return add_move(trial, table, use, fingerprint);
}

/* Checks that the new version keeps the signature of index number i. Otherwise all nodes would discard the index at the same time. */
static enum rf_rc try_index(struct rf_plugin_trial *trial, const struct rf_server_table *table,
                            uint32_t i, const struct rf_plugin_use *use)
{
    const struct rf_plugin_use   *present = rf_indexes_plugin(table, i);
    const struct rf_index_config *index = &table->config.index_list[i];
    if (present == NULL || table->policy.indexes->list[i].signature ==
                               rf_indexes_signature(trial->plugin, use, index->by_group)) {
        return add_swap(trial, table);
    }
    const struct rf_index_ops *before = present->ops, *after = use->ops;
    return refuse(
        trial, RF_CONFLICT,
        "the new version has %s, so the index '%s' of the table '%s' would be unavailable until it is rebuilt: "
        "give the plugin another name, add a new index with it, and then drop the old index",
        before->format != after->format ? "another `format`" : "another default for an option",
        index->name, table->config.table);
}

/* Returns true if the table's index number i names the plugin, but does not use the new version yet. */
static bool index_needs_version(const struct rf_plugin_trial *trial,
                                const struct rf_server_table *table, uint32_t i)
{
    const struct rf_plugin_use *use = rf_indexes_plugin(table, i);
    return strcmp(table->config.index_list[i].policy.plugin, trial->plugin->notes.note.name) == 0 &&
           (use == NULL || use->ops != &trial->plugin->ops);
}

static bool has_version(const struct rf_plugin_trial *trial, const struct rf_server_table *table)
{
    uint32_t kind = trial->plugin->notes.note.kind;
    if (kind == RF_KIND_INDEX) {
        bool has = true;
        for (uint32_t i = 0; i < table->config.n_indexes && has; i++) {
            has = !index_needs_version(trial, table, i);
        }
        return has;
    }
    const struct rf_plugin_use *use = kind == RF_KIND_COMPACTION ? table->policy.compaction
                                      : kind == RF_KIND_CONFLICT ? table->policy.conflict
                                      : rf_placements_has_right_one(table)
                                          ? table->view.side[0].placement
                                          : NULL;
    return use != NULL && use->ops == &trial->plugin->ops;
}

static bool names_plugin(const struct rf_plugin_trial *trial, const struct rf_server_table *table)
{
    return kind_in(table, trial->plugin->notes.note.name) == trial->plugin->notes.note.kind;
}

/* Tries one instance of the new version. @param index the number of the index, for an index plugin */
static enum rf_rc try_instance(struct rf_plugin_trial *trial, const struct rf_table_slot *slot,
                               const struct rf_server_table *table, uint32_t index)
{
    uint32_t                      kind = trial->plugin->notes.note.kind;
    const struct rf_table_config *config = &table->def->config;
    struct rf_plugin_use         *use =
        make_use(trial, table,
                 kind == RF_KIND_INDEX ? config->index_list[index].policy.options
                                       : config_of(config, kind)->options);
    if (use == NULL) {
        return RF_INVALID_VALUE;
    }
    if (atomic_load(&use->off) != 0) {
        rf_plugin_use_drop(use);
        return refuse(trial, RF_INVALID_VALUE,
                      "this file has crashed the node in an earlier reload");
    }
    enum rf_rc rc = kind == RF_KIND_PLACEMENT  ? try_placement(trial, slot, table, use)
                    : kind == RF_KIND_CONFLICT ? try_conflict(trial, table, use)
                    : kind == RF_KIND_INDEX    ? try_index(trial, table, index, use)
                                               : add_swap(trial, table);
    if (atomic_load(&use->failures[RF_OP_CHECK]) + atomic_load(&use->failures[RF_OP_PLACE]) != 0) {
        rc = refuse(trial, RF_INVALID_VALUE, "the new version fails for the table '%s': %s",
                    slot->name, rf_guard_reason());
    }
    (void)rf_quarantine_end(use);
    rf_plugin_use_drop(use);
    return rc;
}

static enum rf_rc try_table(struct rf_plugin_trial *trial, const struct rf_table_slot *slot,
                            const struct rf_server_table *table)
{
    if (!names_plugin(trial, table) || has_version(trial, table)) {
        return RF_OK;
    }
    if (trial->plugin->notes.note.kind != RF_KIND_INDEX) {
        return try_instance(trial, slot, table, 0);
    }
    enum rf_rc rc = RF_OK;
    for (uint32_t i = 0; i < table->config.n_indexes && rc == RF_OK; i++) {
        rc = index_needs_version(trial, table, i) ? try_instance(trial, slot, table, i) : RF_OK;
    }
    return rc;
}

/* ---- All tables --------------------------------------------------------------------------- */

static enum rf_rc try_slot(struct rf_plugin_trial *trial, const struct rf_table_slot *slot)
{
    const struct rf_server_table *table = atomic_load(&slot->table);
    size_t                        swaps = trial->swaps.size;
    enum rf_rc                    rc = try_table(trial, slot, table);
    if (rc != RF_OK || table == NULL || slot->next == NULL) {
        return rc;
    }
    rc = try_table(trial, slot, slot->next);
    if (rc != RF_OK || trial->swaps.size != swaps ||
        (!names_plugin(trial, table) && !names_plugin(trial, slot->next))) {
        return rc;
    }
    if (!has_version(trial, slot->next) && names_plugin(trial, slot->next)) {
        return refuse(
            trial, RF_CONFLICT,
            "the table '%s' is moving to other nodes; try again when that is done, or cancel it",
            slot->name);
    }
    if (!has_version(trial, table) && trial->plugin->notes.note.kind == RF_KIND_PLACEMENT) {
        trial->moving = slot->name;
    }
    return RF_OK;
}

static int by_table(const void *a, const void *b)
{
    return strcmp(((const struct rf_plugin_trial_move *)a)->table->view.name,
                  ((const struct rf_plugin_trial_move *)b)->table->view.name);
}

/* Records for the status which tables keep using an older placement plugin than the file in plugins.dir. */
static void note_other_placement(const struct rf_plugin_trial *trial, const char *name)
{
    for (uint32_t t = 0; t < trial->catalog->tables.n; t++) {
        struct rf_table_slot         *slot = &trial->catalog->tables.list[t];
        const struct rf_server_table *table = atomic_load(&slot->table);
        if (kind_in(table, name) == RF_KIND_PLACEMENT && slot->next == NULL) {
            atomic_store(&slot->other_placement,
                         rf_placements_has_right_one(table) &&
                             (trial->plugin == NULL || !has_version(trial, table)));
        }
    }
}

enum rf_rc rf_plugin_trial_init(struct rf_plugin_trial *trial, struct rf_catalog *catalog,
                                const struct rf_view *view, uint64_t node, const char *name)
{
    *trial = (struct rf_plugin_trial){.catalog = catalog, .view = view, .node = node};
    enum rf_rc rc = load_file(trial, name);
    for (uint32_t t = 0; t < catalog->tables.n && rc == RF_OK; t++) {
        rc = try_slot(trial, &catalog->tables.list[t]);
    }
    if (rf_plugin_trial_n_moves(trial) != 0) {
        qsort(trial->moves.data, rf_plugin_trial_n_moves(trial),
              sizeof(struct rf_plugin_trial_move), by_table);
    }
    note_other_placement(trial, name);
    return rc;
}

void rf_plugin_trial_fini(struct rf_plugin_trial *trial)
{
    for (uint32_t i = 0; i < rf_plugin_trial_n_moves(trial); i++) {
        rf_plugin_use_drop(rf_plugin_trial_moves(trial)[i].use);
    }
    rf_buf_fini(&trial->moves);
    rf_buf_fini(&trial->swaps);
}

struct rf_view *rf_plugin_trial_plan(const struct rf_plugin_trial *trial)
{
    uint32_t         n = rf_plugin_trial_n_moves(trial);
    struct rf_table *tables = RF_NEW_ARRAY(struct rf_table, n);
    struct rf_view  *view = NULL;
    if (tables == NULL) {
        return NULL;
    }
    for (uint32_t i = 0; i < n; i++) {
        tables[i] = rf_plugin_trial_moves(trial)[i].table->view;
        tables[i].is_reshaped = true;
        tables[i].side[1] = tables[i].side[0];
        tables[i].side[1].placement = rf_plugin_trial_moves(trial)[i].use;
    }
    (void)rf_view_build(trial->view->ring, trial->view->epoch, tables, n, NULL, &view).rc;
    rf_mem_free(tables);
    return view;
}

/* ---- Switching to the new version --------------------------------------------------------- */

static bool is_swapped(const struct rf_plugin_trial *trial, const struct rf_server_table *table)
{
    const struct rf_server_table *const *swaps = (const void *)trial->swaps.data;
    bool                                 found = false;
    for (size_t i = 0; i < trial->swaps.size / sizeof(struct rf_server_table *) && !found; i++) {
        found = swaps[i] == table;
    }
    return found;
}

/* Saves copies of the placement plugin in the data directory. A table loads its copy if it has one, and otherwise uses the current
 * version. So the tables whose rows must move get a copy of the old version, and the others a copy of the new version. Returns false
 * on failure. */
static bool write_copies(struct rf_plugin_trial *trial)
{
    const struct rf_server_table *const *swaps = (const void *)trial->swaps.data;
    bool                                 written = true;
    for (uint32_t i = 0; i < rf_plugin_trial_n_moves(trial) && written; i++) {
        const struct rf_server_table *table = rf_plugin_trial_moves(trial)[i].table;
        written = rf_placements_keep(
            trial->catalog, table, rf_versions_find(trial->catalog, table->view.side[0].placement),
            trial->why);
    }
    for (size_t i = 0; i < trial->swaps.size / sizeof(struct rf_server_table *) && written; i++) {
        written = rf_placements_keep(trial->catalog, swaps[i], trial->plugin, trial->why);
    }
    return written;
}

enum rf_rc rf_plugin_trial_take(struct rf_plugin_trial *trial, rf_table_replaced_fn *replaced,
                                void *user)
{
    struct rf_catalog *catalog = trial->catalog;
    if (trial->plugin->notes.note.kind == RF_KIND_PLACEMENT && !write_copies(trial)) {
        return RF_CONFLICT;
    }
    rf_registry_make_current(catalog->registry, trial->plugin);
    for (uint32_t t = 0; t < catalog->tables.n; t++) {
        struct rf_table_slot *slot = &catalog->tables.list[t];
        if (!is_swapped(trial, atomic_load(&slot->table)) && !is_swapped(trial, slot->next)) {
            continue;
        }
        if (trial->plugin->notes.note.kind == RF_KIND_PLACEMENT &&
            is_swapped(trial, atomic_load(&slot->table))) {
            rf_placements_forget_ranges(slot);
        }
        if (!rf_defined_renew(catalog, slot, replaced, user)) {
            return refuse(trial, RF_NO_MEMORY, "out of memory");
        }
    }
    note_other_placement(trial, trial->plugin->notes.note.name);
    return RF_OK;
}
