#include "server/catalog/tables.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/mem.h"
#include "config/fixed.h"
#include "plugins/load/check.h"
#include "plugins/call/conflict.h"
#include "plugins/call/quarantine.h"
#include "ring/ring.h"
#include "server/catalog/defined.h"
#include "server/catalog/engines.h"
#include "server/catalog/indexes.h"
#include "server/catalog/placements.h"
#include "server/catalog/table_offer.h"
#include "server/catalog/versions.h"

/* Plugins of this repository. After starts that failed, no others are loaded. */
bool rf_tables_is_shipped(const char *plugin)
{
    static const char *const names[] = {
        "compaction-leveled",  "compaction-stl", "compaction-time-window", "conflict-crdt",
        "conflict-json-merge", "conflict-lww",   "conflict-siblings",      "index-json",
        "placement-copysets",  "placement-rack", "placement-simple"};
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        if (strcmp(names[i], plugin) == 0) {
            return true;
        }
    }
    return false;
}

struct rf_result rf_tables_may_load(const char *plugin, char ret_why[512])
{
    if (rf_tables_is_shipped(plugin)) {
        return rf_result(RF_OK);
    }
    if (rf_quarantine_starts_failed()) {
        snprintf(ret_why, 512,
                 "the server exited early in its last two starts, so this time it "
                 "loads only its own plugins; see the log, then restart the node");
        return rf_result(RF_PLUGIN_REFUSED);
    }
    rf_quarantine_note_start();
    return rf_result(RF_OK);
}

static struct rf_result load_plugin(struct rf_catalog *catalog, struct rf_server_table *table,
                                    enum rf_kind kind, const char *name,
                                    const struct rf_plugin **ret_plugin, char why[512])
{
    RF_TRY(rf_tables_may_load(name, why));
    if (kind == RF_KIND_PLACEMENT && rf_placements_load(catalog, table, ret_plugin)) {
        table->is_kept = true;
        return rf_result(RF_OK);
    }
    return rf_registry_get(catalog->registry, kind, name, ret_plugin, why);
}

/* Loads one plugin with the table's options. A refused plugin is the table's problem, except that another strategy can compact
 * it; wrong options are a problem of the configuration. NULL: there is none. */
static struct rf_plugin_use *take_plugin(struct rf_catalog *catalog, struct rf_server_table *table,
                                         enum rf_kind kind, const struct rf_policy_config *policy,
                                         const struct rf_document *document, struct rf_buf *fixed,
                                         struct rf_problems *problems)
{
    const struct rf_plugin *plugin = NULL;
    struct rf_plugin_use   *use = NULL;
    char                    why[512];
    bool  replaced = kind == RF_KIND_COMPACTION && catalog->compaction_default != NULL;
    char *problem = replaced ? table->lacks : table->problem;
    if (!rf_ok(load_plugin(catalog, table, kind, policy->plugin, &plugin, why))) {
        if (problem[0] == 0) { /* the first problem is kept; the log has all of them */
            snprintf(problem, sizeof(table->problem), "plugin '%s' is rejected: %.390s%s",
                     policy->plugin, why, replaced ? "; compaction-stl compacts the table" : "");
        }
        rf_log(RF_LOG_ERROR, "plugin_refused", "table=%s plugin=%s text=\"%s\"",
               table->config.table, policy->plugin, why);
        return NULL;
    }
    if (!rf_ok(rf_plugin_use_new(plugin, table->config.table, table->view.id, policy->options,
                                 document, &use, problems))) {
        return NULL;
    }
    rf_versions_track(catalog, use);
    if (kind == RF_KIND_CONFLICT) {
        size_t from = fixed->size;
        rf_plugins_fix(&table->config, &plugin->notes, use->options, fixed);
        if (!fixed
                 ->failed) { /* only these options decide how values are stored: limits may change */
            table->conflict_options =
                rf_hash64(rf_slice(fixed->data + from, fixed->size - from), 2);
        }
    }
    return use;
}

static void join_plugins(struct rf_catalog *catalog, struct rf_server_table *table,
                         const struct rf_document *document, struct rf_buf *fixed,
                         struct rf_problems *problems)
{
    const struct rf_table_config *config = &table->config;
    table->view.side[0].placement = take_plugin(catalog, table, RF_KIND_PLACEMENT,
                                                &config->placement, document, fixed, problems);
    table->places = table->view.side[0].placement == NULL
                        ? 0
                        : rf_ring_fingerprint(table->view.side[0].placement);
    table->fingerprint = table->places;
    if (table->places != 0) {
        rf_fixed_put_places(fixed, config, table->places);
    }
    table->policy = (struct rf_table_policy){
        .id = table->view.id,
        .groups = config->groups,
        .conflict = take_plugin(catalog, table, RF_KIND_CONFLICT, &config->conflict, document,
                                fixed, problems),
        .compaction = take_plugin(catalog, table, RF_KIND_COMPACTION, &config->compaction, document,
                                  fixed, problems),
        .compaction_default = catalog->compaction_default,
        .max_ttl_ms = (uint64_t)config->max_ttl_ms,
        .tombstone_grace_ms = table->view.tombstone_grace_ms,
        .max_ahead_ms = (uint64_t)catalog->config->clock.max_ahead_ms,
    };
    table->policy.lacks_conflict = table->policy.conflict == NULL;
    table->view.conflict = table->policy.conflict;
    const struct rf_conflict_ops *conflict =
        table->policy.conflict == NULL ? NULL : table->policy.conflict->ops;
    if (conflict != NULL) {
        table->view.keeps_siblings = (conflict->capabilities & RF_LATEST_WINS) == 0;
        table->view.performs_once = rf_conflict_merges(table->policy.conflict);
    }
}

/* Fills in what may change while the table is used. Durability comes from the table, or else
 * from the node (D5). */
static void fill_live(struct rf_table_policy *policy, const struct rf_table_config *config,
                      const struct rf_node_config *node)
{
    bool    own = config->durability != 0 || config->interval_ms != 0;
    int64_t interval_ms = own ? config->interval_ms : node->storage.interval_ms;
    int64_t mode = own ? config->durability - 1 : node->storage.durability;
    bool    interval = interval_ms != 0 || mode == RF_DURABLE_INTERVAL;
    policy->sync = interval                  ? RF_SYNC_INTERVAL
                   : mode == RF_DURABLE_NONE ? RF_SYNC_NONE
                                             : RF_SYNC_GROUP;
    policy->sync_interval_ms = (uint32_t)(!interval          ? 0
                                          : interval_ms == 0 ? RF_SYNC_INTERVAL_MS
                                                             : interval_ms);
    if (rf_is_restoring(
            &config->restoring)) { /* a restore does not send again what it has noted as done */
        policy->restoring = true;
        policy->sync = RF_SYNC_GROUP;
        policy->sync_interval_ms = 0;
    }
    policy->bloom_bits_per_key = (uint32_t)config->bloom_bits_per_key;
    policy->codec = (enum rf_sst_codec)config->compression;
    policy->row_cache_bytes = (uint64_t)config->row_cache_bytes;
}

uint64_t rf_idempotency_window_ms(const struct rf_node_config *config)
{
    int64_t least_ms = 2 * config->limits.request_timeout_ms;
    int64_t window_ms = config->limits.idempotency_window_ms;
    return (uint64_t)(window_ms > least_ms ? window_ms : least_ms);
}

static uint64_t tombstone_grace_ms(const struct rf_catalog      *catalog,
                                   const struct rf_table_config *config)
{
    int64_t least_ms = 4 * catalog->config->limits.request_timeout_ms;
    return (uint64_t)(config->tombstone_grace_ms > least_ms ? config->tombstone_grace_ms
                                                            : least_ms);
}

static void fill_view(const struct rf_catalog *catalog, struct rf_server_table *table,
                      uint32_t incarnation)
{
    const struct rf_table_config *config = &table->config;
    table->view = (struct rf_table){
        .id = rf_table_id(config->table, incarnation),
        .groups = config->groups,
        .side[0].regions = config->regions,
        .side[0].copies = (uint8_t)config->n,
        .side[0].write_quorum = (uint8_t)config->write_quorum,
        .side[0].read_quorum = (uint8_t)config->read_quorum,
        .default_strong = config->default_consistency == 1,
        .read_repair_confirm = config->read_repair == 0,
        .restoring = rf_is_restoring(&config->restoring),
        .default_ttl_ms = (uint64_t)config->ttl_ms,
        .max_ttl_ms = (uint64_t)config->max_ttl_ms,
        .tombstone_grace_ms = tombstone_grace_ms(catalog, config),
    };
    snprintf(table->view.name, sizeof(table->view.name), "%s", config->table);
}

/* compaction-stl with its default options, for tables whose plugin has failed. NULL: there is none. */
static struct rf_plugin_use *load_default(struct rf_catalog *catalog)
{
    const struct rf_plugin *plugin = NULL;
    struct rf_plugin_use   *use = NULL;
    struct rf_problems      problems = {0};
    char                    why[512];
    if (catalog->registry != NULL && rf_ok(rf_registry_get(catalog->registry, RF_KIND_COMPACTION,
                                                           "compaction-stl", &plugin, why))) {
        (void)rf_plugin_use_new(plugin, "", 0, NULL, NULL, &use, &problems).rc;
    }
    rf_versions_track(catalog, use);
    rf_problems_fini(&problems);
    return use;
}

/* Fills in what the hook's process needs. False: it cannot run; see `why`. */
static bool fill_task(const struct rf_catalog *catalog, const struct rf_server_table *table,
                      const struct rf_hook_config *config, const struct rf_document *document,
                      struct rf_hook_task *task, struct rf_problems *problems, char why[512])
{
    const struct rf_plugin_use *conflict = table->policy.conflict;
    struct rf_plugin_notes     *notes = RF_NEW(struct rf_plugin_notes);
    uint32_t                    before = problems->count;
    snprintf(task->node, sizeof(task->node), "%s", catalog->config->node.name);
    snprintf(task->plugin_dir, sizeof(task->plugin_dir), "%s", catalog->config->plugins.dir);
    task->table_id = table->view.id;
    task->timeout_ms = (uint64_t)config->timeout_ms;
    if (rf_conflict_merges(conflict)) {
        snprintf(task->merging, sizeof(task->merging), "%s", conflict->plugin);
        memcpy(task->merging_options, conflict->options, sizeof(task->merging_options));
        task->merging_hash = conflict->content_hash;
    }
    if (conflict == NULL) {
        snprintf(why, 512,
                 "the table's conflict plugin is missing, and may be needed to produce its values");
    } else if (notes == NULL) {
        snprintf(why, 512, "out of memory");
    } else if (rf_ok(rf_plugin_inspect(catalog->config->plugins.dir, RF_KIND_HOOK, config->plugin,
                                       notes, why))) {
        snprintf(task->version, sizeof(task->version), "%s", notes->note.version);
        rf_plugin_options_take(notes, config->options, document, (uint8_t *)task->options,
                               problems);
        snprintf(why, 512, "it rejects its options: %.400s",
                 problems->n_list == 0 ? "see the problems of the configuration"
                                       : problems->list[problems->n_list - 1].message);
        task->content_hash = problems->count == before ? notes->content_hash : 0;
    }
    rf_mem_free(notes);
    return task->content_hash != 0;
}

/* A hook with the options of the table file. One whose plugin is refused does not run until the next start; its table
 * works, and the log is kept for it. */
static void add_hook(struct rf_catalog *catalog, const struct rf_server_table *table,
                     const struct rf_hook_config *config, const struct rf_document *document,
                     struct rf_problems *problems)
{
    struct rf_hook_task *task = NULL;
    char                 why[512] = "too many hooks on this node, or no memory";
    bool added = catalog->hooks != NULL &&
                 rf_ok(rf_hooks_add(catalog->hooks, table->config.table, config->plugin,
                                    (uint64_t)config->backlog_bytes, &task));
    if (!added || !fill_task(catalog, table, config, document, task, problems, why)) {
        rf_log(RF_LOG_ERROR, "plugin_refused",
               "table=%s plugin=%s text=\"%s; its hook does not run until the node is restarted\"",
               table->config.table, config->plugin, why);
    }
}

void rf_tables_add_hooks(struct rf_catalog *catalog, const struct rf_server_table *table,
                         const struct rf_table_file *file, struct rf_problems *problems)
{
    for (uint32_t i = 0; i < file->config->n_hooks; i++) {
        add_hook(catalog, table, &file->config->hook_list[i], file->document, problems);
    }
}

static void note_missing_hook(const struct rf_catalog *catalog, struct rf_server_table *table)
{
    struct rf_plugin_notes *notes =
        table->config.n_hooks == 0 ? NULL : RF_NEW(struct rf_plugin_notes);
    for (uint32_t i = 0; notes != NULL && i < table->config.n_hooks && table->lacks[0] == 0; i++) {
        const char *plugin = table->config.hook_list[i].plugin;
        char        why[512] = "plugins.allow_io is off";
        if (!catalog->config->plugins.allow_io ||
            !rf_ok(rf_plugin_inspect(catalog->config->plugins.dir, RF_KIND_HOOK, plugin, notes,
                                     why))) {
            snprintf(table->lacks, sizeof(table->lacks),
                     "the hook '%.63s' does not run on this node: %.390s", plugin, why);
        }
    }
    rf_mem_free(notes);
}

struct loading {
    struct rf_catalog  *catalog;
    struct rf_problems *problems;
};

void rf_tables_fill(struct rf_catalog *catalog, struct rf_server_table *ret_table,
                    const struct rf_table_file *file, uint32_t incarnation, uint64_t places,
                    struct rf_problems *problems)
{
    struct rf_buf                *fixed = &ret_table->fixed;
    const struct rf_table_config *config = file->config;
    rf_assert(atomic_load(&ret_table->refs) == 1);
    *ret_table = (struct rf_server_table){
        .refs = 1,
        .config = *config,
        .options = rf_table_options_digest(config),
        .placement_options = rf_tree_digest(config->placement.options, 1),
        .conflict_options = rf_tree_digest(config->conflict.options, 2),
        .hooks = rf_tree_digest(config->hooks, 3),
        .places = places,
        .incarnation = incarnation,
    };
    rf_assert(incarnation != 0);
    fill_view(catalog, ret_table, incarnation);
    rf_fixed_put_table(fixed, config);
    if (catalog->registry != NULL) {
        join_plugins(catalog, ret_table, file->document, fixed, problems);
    }
    note_missing_hook(catalog, ret_table);
    rf_engines_fill(catalog, ret_table, file, problems);
    ret_table->view.layout = rf_fixed_layout(config, catalog->hash_secret) ^ ret_table->places;
    fill_live(&ret_table->policy, &ret_table->config, catalog->config); /* completes the policy */
}

void rf_tables_set_places(struct rf_server_table *table, uint64_t places)
{
    const struct rf_plugin_use *use = table->view.side[0].placement;
    if (use != NULL &&
        !rf_places_fit(places, table->fingerprint, use->content_hash, use->replaced_hash) &&
        table->problem[0] == 0) {
        snprintf(table->problem, sizeof(table->problem),
                 "plugin '%s' chooses different replicas than the version that placed the table. "
                 "Install the file that the other nodes use, and run `ringfort plugin reload %s`%s",
                 table->config.placement.plugin, table->config.placement.plugin,
                 rf_placements_tie_advice(places).text);
    }
    if (places != 0) {
        table->view.layout ^= table->places ^ places;
        table->places = places;
    }
}

void rf_tables_log_ignored(const struct rf_map_table *definition)
{
    rf_log(
        RF_LOG_WARN, "table_file_ignored", "table=%s text=\"%s\"", definition->name,
        definition->text == NULL ? "the table was dropped; `ringfort table apply` creates it again"
        : definition->file_ms == 0
            ? "the cluster has a different definition of the table, which "
              "takes precedence: `ringfort table diff` compares them"
            : "the cluster has the table from a file with a different n, placement, key_groups, "
              "conflict plugin or max_ttl, which takes precedence: `ringfort table diff` compares them");
}

static void note_other_file(struct rf_catalog *catalog, const struct rf_map_table *definition,
                            bool differs)
{
    struct rf_table_slot   *slot = rf_table_slot_get(&catalog->tables, definition->name);
    struct rf_server_table *table = atomic_load(&slot->table);
    slot->has_other_file = differs;
    if (table != NULL) {
        atomic_store(&table->other_file, differs);
    }
    if (differs) {
        rf_tables_log_ignored(definition);
    }
}

/* The table was given to `table apply`, or dropped: then its file counts for nothing. */
static bool is_ignored(struct rf_catalog *catalog, const struct rf_table_file *file)
{
    const struct rf_map_table *defined = rf_map_table(&catalog->defined, file->config->table);
    if (defined == NULL || defined->file_ms != 0) {
        return false;
    }
    bool equal =
        defined->text != NULL && rf_slice_eq(rf_document_text(file->document),
                                             rf_slice(defined->text->data, defined->text->size));
    note_other_file(catalog, defined, !equal);
    return true;
}

/* The cluster has the table from a file that places or reads rows in another way. @param fixed the lines of this file */
static bool is_overruled(struct rf_catalog *catalog, const struct rf_table_file *file,
                         struct rf_slice fixed)
{
    const struct rf_map_table *defined = rf_map_table(&catalog->defined, file->config->table);
    bool overruled = defined != NULL && !rf_defined_agrees(catalog, defined, fixed);
    if (defined != NULL) {
        note_other_file(catalog, defined, overruled);
    }
    return overruled;
}

static void take_table(void *user, const struct rf_table_file *file)
{
    struct loading    *loading = user;
    struct rf_catalog *catalog = loading->catalog;
    if (is_ignored(catalog, file)) {
        return;
    }
    struct rf_table_def    *def = rf_table_def_parse(rf_document_text(file->document));
    struct rf_server_table *table = def == NULL ? NULL : rf_server_table_new();
    if (table == NULL) {
        rf_table_def_drop(def);
        rf_problem(loading->problems, "out of memory");
        return;
    }
    const struct rf_map_table *defined = rf_map_table(&catalog->defined, file->config->table);
    rf_tables_fill(catalog, table, file, 1, defined == NULL ? 0 : defined->places,
                   loading->problems);
    rf_indexes_fill(catalog, table, file, loading->problems);
    table->def = def;
    /* Also those of a file that is overruled: an edit of what decides where rows lie is refused. */
    rf_buf_append_slice(&catalog->fixed, rf_buf_slice(&table->fixed));
    if (is_overruled(catalog, file, rf_buf_slice(&table->fixed))) {
        rf_server_table_drop(table);
        return;
    }
    table->file = rf_blob_copy(rf_document_text(file->document));
    table->offer = rf_table_offer(file);
    table->offer.needs = def->features;
    atomic_store(&rf_table_slot_get(&catalog->tables, file->config->table)->table, table);
    rf_tables_add_hooks(catalog, table, file, loading->problems);
}

struct rf_result rf_tables_load(struct rf_catalog *catalog, struct rf_problems *problems)
{
    struct loading   loading = {catalog, problems};
    uint32_t         before = problems->count;
    struct rf_result loaded = rf_result(RF_OK);
    catalog->compaction_default = load_default(catalog);
    rf_defined_load(catalog);
    if (catalog->config->tables_dir[0] != 0) {
        loaded = rf_table_dir_load(catalog->config, take_table, &loading, problems);
    }
    rf_defined_add(catalog);
    rf_table_slots_sort(&catalog->tables);
    RF_TRY(loaded);
    return rf_result(problems->count == before ? RF_OK : RF_CONFIG_INVALID);
}

void rf_tables_settle_files(struct rf_catalog *catalog)
{
    struct rf_server_table *table = NULL;
    for (uint32_t at = 0; (table = rf_table_slots_next(&catalog->tables, &at)) != NULL;) {
        const char                *name = table->config.table;
        const struct rf_map_table *defined = rf_map_table(&catalog->defined, name);
        if (table->definition == NULL) {
            rf_tables_set_places(table, defined != NULL && defined->places != 0
                                            ? defined->places
                                            : rf_fixed_places(&catalog->fixed, name));
        } else if (!table->is_applied) {
            rf_catalog_forget_fixed(catalog, name);
        }
    }
}

/* ---- Files that have changed -------------------------------------------------------------- */

struct comparing {
    struct rf_catalog           *catalog;
    const struct rf_node_config *config;
    struct rf_problems          *problems;
    const char                  *table;
    void (*changed)(const char *what, bool live, void *user);
    void          *user;
    struct rf_buf *tuned;                /* struct rf_table_policy each */
    struct rf_buf  fixed;                /* config/fixed.h */
    bool           seen[RF_TABLE_SLOTS]; /* of the catalog's slots */
};

static void report_change(const struct comparing *comparing, const char *table, const char *what,
                          bool live)
{
    char text[160];
    snprintf(text, sizeof(text), "table %s: %s", table, what);
    comparing->changed(text, live, comparing->user);
}

static void on_row(const struct rf_setting *row, void *user)
{
    const struct comparing *comparing = user;
    report_change(comparing, comparing->table, row->path, row->effect == RF_EFFECT_LIVE);
}

static void compare_table(void *user, const struct rf_table_file *file)
{
    struct comparing  *comparing = user;
    struct rf_catalog *catalog = comparing->catalog;
    size_t             start = comparing->fixed.size;
    comparing->table = file->config->table;
    if (is_ignored(catalog, file)) {
        return;
    }
    rf_fixed_put_table(&comparing->fixed, file->config);
    rf_plugins_check(comparing->config->plugins.dir, file, &comparing->fixed, comparing->problems);
    struct rf_slice               fixed = rf_buf_slice(&comparing->fixed);
    const struct rf_table_slot   *slot = rf_table_slot_find(&catalog->tables, comparing->table);
    const struct rf_server_table *table = slot == NULL ? NULL : atomic_load(&slot->table);
    if (table == NULL) {
        report_change(comparing, comparing->table, "new", false);
        return;
    }
    comparing->seen[slot - catalog->tables.list] = true;
    if (comparing->fixed.failed ||
        is_overruled(catalog, file, rf_slice(fixed.data + start, fixed.size - start))) {
        return;
    }
    struct rf_table_policy tuned = {.id = table->view.id};
    fill_live(&tuned, file->config, comparing->config);
    rf_buf_append(comparing->tuned, &tuned, sizeof(tuned));
    rf_schema_diff(rf_table_settings, rf_n_table_settings, &table->config, file->config, on_row,
                   comparing);
    if (table->options != rf_table_options_digest(file->config)) {
        bool same_indexes = rf_tree_digest(table->def->config.indexes, 0) ==
                            rf_tree_digest(file->config->indexes, 0);
        report_change(comparing, comparing->table,
                      same_indexes ? "options of its plugins" : "indexes", false);
    }
}

void rf_tables_reload(struct rf_catalog *catalog, const struct rf_node_config        *config,
                      void (*changed)(const char *what, bool live, void *user), void *user,
                      struct rf_buf *ret_tuned, struct rf_problems *problems)
{
    uint32_t          before = problems->count;
    struct comparing *comparing = RF_NEW(struct comparing);
    if (comparing == NULL) {
        rf_problem(problems, "out of memory");
        return;
    }
    *comparing = (struct comparing){.catalog = catalog,
                                    .config = config,
                                    .problems = problems,
                                    .changed = changed,
                                    .user = user,
                                    .tuned = ret_tuned};
    rf_fixed_put_node(&comparing->fixed, config, rf_hash_secret_load(config, problems));
    (void)rf_table_dir_load(config, compare_table, comparing, problems).rc;
    (void)rf_fixed_compare(config, &comparing->fixed, problems);
    rf_buf_fini(&comparing->fixed);
    /* When a file is wrong, its table is not known to be removed. */
    for (uint32_t t = 0; t < catalog->tables.n && problems->count == before; t++) {
        const struct rf_server_table *table = atomic_load(&catalog->tables.list[t].table);
        if (!comparing->seen[t] && table != NULL && table->definition == NULL) {
            report_change(comparing, table->config.table, "removed", false);
        }
    }
    rf_mem_free(comparing);
}
