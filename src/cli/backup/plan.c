#include "cli/backup/plan.h"

#include "base/hash.h"
#include "base/mem.h"
#include "cli/backup/ask.h"
#include "cli/backup/choice.h"
#include "cli/backup/index.h"
#include "cli/backup/log/recovery.h"
#include "cli/backup/verify.h"
#include "config/spelling.h"
#include "config/tree_text.h"

/* ---- The backup ----------------------------------------------------------------------------- */

static const char *name_in_cluster(const struct rf_backup_options *options, const char *table)
{
    return options->as != NULL ? options->as : table;
}

/* Finds the progress of an interrupted restore, so that the command resumes with its backup even if a newer one has appeared since. Leaves the result
 * empty if there is no such restore. */
static void find_interrupted(const struct rf_backup_options *options, const json_t *inventory,
                             struct rf_restoring *ret_restoring)
{
    json_t       *tables = json_object_get(inventory, "tables");
    struct rf_err ignored;
    for (size_t t = 0; t < json_array_size(tables) && !rf_is_restoring(ret_restoring); t++) {
        json_t              *table = json_array_get(tables, t);
        struct rf_definition definition = {0};
        bool                 meant =
            options->table == NULL ||
            strcmp(rf_cli_text(table, "name"), name_in_cluster(options, options->table)) == 0;
        if (meant && json_is_true(json_object_get(table, "restoring")) &&
            rf_definition_parse(rf_cli_text(table, "definition"), &definition, &ignored) &&
            rf_restoring_is_of_all(&definition.config.restoring) == (options->table == NULL)) {
            *ret_restoring = definition.config.restoring;
        }
        rf_definition_fini(&definition);
    }
}

json_t *rf_restore_tables(const struct rf_backup_options *options, const json_t *catalog)
{
    json_t *tables = json_object_get(catalog, "tables");
    return options->table == NULL ? json_incref(tables)
                                  : json_pack("[O*]", rf_find_named(tables, options->table));
}

bool rf_restore_plan_use(struct rf_worker *worker, struct rf_restore_plan *plan, json_t *manifest)
{
    const struct rf_backup_options *options = worker->pool->options;
    json_decref(plan->manifest);
    json_decref(plan->catalog);
    json_decref(plan->tables);
    plan->manifest = manifest;
    plan->catalog =
        manifest == NULL ? NULL : rf_catalog_load(&worker->repository, manifest, &worker->error);
    plan->tables = rf_restore_tables(options, plan->catalog);
    return plan->catalog != NULL &&
           (plan->whole || json_array_size(plan->tables) != 0 ||
            RF_FAIL(&worker->error, RF_NOT_FOUND, "the backup %s has no table '%s'",
                    rf_cli_text(manifest, "name"), options->table));
}

static json_t *choose_manifest(struct rf_worker *worker, const struct rf_restore_plan *plan,
                               const struct rf_restoring *interrupted)
{
    const struct rf_backup_options *options = worker->pool->options;
    json_t                         *manifest =
        options->name == NULL && options->at_ms == RF_NOT_GIVEN && rf_is_restoring(interrupted)
            ? rf_manifest_named(&worker->repository, interrupted->backup, &worker->error)
            : NULL;
    if (manifest == NULL || rf_is_degraded(manifest)) {
        json_decref(manifest);
        manifest =
            rf_backup_choose(&worker->repository, options, plan->inventory, 0, &worker->error);
    }
    return manifest;
}

static bool choose_backup(struct rf_worker *worker, struct rf_restore_plan *plan)
{
    const struct rf_backup_options *options = worker->pool->options;
    struct rf_restoring             interrupted = {0};
    find_interrupted(options, plan->inventory, &interrupted);
    if (!(options->until.kind == RF_UNTIL_NONE
              ? rf_restore_plan_use(worker, plan, choose_manifest(worker, plan, &interrupted))
              : rf_recovery_choose(worker, plan, &interrupted))) {
        return false;
    }
    json_t *left_out = plan->whole ? json_object_get(plan->catalog, "left_out") : NULL;
    for (size_t t = 0; t < json_array_size(left_out); t++) {
        const char *name = rf_cli_text(json_array_get(left_out, t), "name");
        rf_notice("the table %s was left out of this backup; --table %s looks for it in the others",
                  name, name);
    }
    return true;
}

/* Counts the nodes that own data in a region.
 * @param region NULL for the default region of tables that name no regions */
static int64_t count_owners(const struct rf_restore_plan *plan, const char *region)
{
    size_t  i = 0;
    json_t *owner = NULL;
    int64_t n = 0;
    json_array_foreach (json_object_get(plan->inventory, "owners"), i, owner) {
        n += region != NULL ? rf_cli_is(owner, "region", region)
                            : !json_is_false(json_object_get(owner, "in_first_region"));
    }
    return n;
}

static bool check_regions(struct rf_worker *worker, const struct rf_restore_plan *plan,
                          const struct rf_target *target)
{
    const struct rf_table_config *config = &target->definition.config;
    for (uint32_t r = 0; r < config->regions.n; r++) {
        int64_t n = count_owners(plan, config->region_names[r]);
        if (n < config->regions.copies[r]) {
            return RF_FAIL(
                &worker->error, RF_CONFLICT,
                "the table %s has %u replicas in the region %s, and the cluster has %lld "
                "nodes there: give --copies for one region, or another --definition",
                target->name, config->regions.copies[r], config->region_names[r], (long long)n);
        }
    }
    return true;
}

static bool check_cluster(struct rf_worker *worker, const struct rf_restore_plan *plan)
{
    uint64_t now_ms = rf_member_u64(plan->inventory, "time_ms");
    uint64_t ended_ms = rf_member_u64(plan->manifest, "ended_ms");
    char     now[32], ended[32];
    if (worker->pool->options->copies > count_owners(plan, NULL)) {
        return RF_FAIL(&worker->error, RF_CONFLICT,
                       "--copies %ld needs that many nodes with data, and the cluster has %lld",
                       worker->pool->options->copies, (long long)count_owners(plan, NULL));
    }
    rf_spelling_write_instant((int64_t)now_ms, now);
    rf_spelling_write_instant((int64_t)ended_ms, ended);
    return !rf_manifest_is_ahead(plan->manifest, now_ms) ||
           RF_FAIL(
               &worker->error, RF_CLOCK_OFFSET,
               "the backup is from %s, and the clocks of the cluster say %s: correct the clocks",
               ended, now);
}

/* ---- The tables ----------------------------------------------------------------------------- */

/* Initialises the target's restore progress. Its `source` distinguishes this restore from those of other backups, times, tables and repositories. */
static bool begin_restoring(struct rf_worker *worker, const struct rf_restore_plan *plan,
                            struct rf_target *target)
{
    struct rf_restoring *restoring = &target->restoring;
    json_t              *slices = json_object_get(target->table, "slices");
    uint64_t             id = 0, seed = 0;
    if (target->replay != NULL) {
        restoring->until_ms = (int64_t)plan->recovery.until_ms;
        snprintf(restoring->batch, sizeof(restoring->batch), "%016llx",
                 (unsigned long long)plan->recovery.last->id);
        restoring->units = (int64_t)rf_refs_count(&target->replay->objects);
        seed = rf_hash64(rf_buf_slice(&target->replay->objects.bytes),
                         2 * plan->recovery.until_ms + plan->recovery.is_degraded);
    }
    snprintf(restoring->backup, sizeof(restoring->backup), "%s",
             rf_cli_text(plan->manifest, "name"));
    snprintf(
        restoring->source, sizeof(restoring->source), "%s.%.63s.%016llx",
        plan->whole ? "all" : "one", rf_cli_text(target->table, "name"),
        (unsigned long long)rf_hash64(rf_slice_str(rf_cli_text(plan->manifest, "catalog")), seed));
    restoring->n_slices = (uint32_t)json_array_size(slices);
    for (size_t s = 0; s < restoring->n_slices; s++) {
        restoring->units += (int64_t)rf_member_u64(json_array_get(slices, s), "units");
    }
    bool drawn = rf_cli_random(&id);
    snprintf(restoring->id, sizeof(restoring->id), "%016llx", (unsigned long long)id);
    return drawn || RF_FAIL(&worker->error, RF_IO_ERROR, "the restore has no id");
}

/* Sets the target's definition: the one from --definition, which is then removed from `given`, or else the saved one. */
static bool take_definition(struct rf_worker *worker, struct rf_target *target, json_t *given,
                            bool only)
{
    struct rf_definition saved;
    const char          *key = only && json_object_size(given) == 1
                                   ? json_object_iter_key(json_object_iter(given))
                                   : target->name;
    const char          *text = json_string_value(json_object_get(given, key));
    if (text == NULL) {
        return rf_definition_parse(rf_cli_text(target->table, "definition"), &target->definition,
                                   &worker->error);
    }
    bool good =
        rf_definition_parse(rf_cli_text(target->table, "definition"), &saved, &worker->error) &&
        rf_definition_parse(text, &target->definition, &worker->error) &&
        rf_definition_fits(&saved, &target->definition, &worker->error);
    rf_definition_fini(&saved);
    json_object_del(given, key);
    return good;
}

/* Adds the name to the list unless it is already there. Returns false if the list is full. */
static bool add_origin(struct rf_addresses *origins, const char *name)
{
    uint32_t at = 0;
    while (at < origins->n && strcmp(origins->list[at], name) != 0) {
        at++;
    }
    if (at == origins->n && at < RF_ADDRESSES_MAX) {
        snprintf(origins->list[origins->n++], sizeof(origins->list[0]), "%s", name);
    }
    return at < RF_ADDRESSES_MAX;
}

/* Computes the target's `restored_from`, the tables that it is a copy of, so that the audit log covers it as it covers them. A resumed restore sets this
 * only if the interrupted one did. */
static bool find_origins(struct rf_worker *worker, const struct rf_restore_plan *plan,
                         struct rf_target *target)
{
    struct rf_definition saved;
    const char          *source = rf_cli_text(target->table, "name");
    if (target->state == RF_TARGET_OURS ? !target->present_has_origins
                                        : !rf_cli_is_true(plan->inventory, "takes_restored_from")) {
        return true;
    }
    bool parsed =
        rf_definition_parse(rf_cli_text(target->table, "definition"), &saved, &worker->error);
    target->origins = target->definition.config.restored_from;
    bool fits = strcmp(source, target->name) == 0 || add_origin(&target->origins, source);
    for (uint32_t i = 0; i < saved.config.restored_from.n && fits; i++) {
        fits = add_origin(&target->origins, saved.config.restored_from.list[i]);
    }
    rf_definition_fini(&saved);
    return parsed &&
           (fits ||
            RF_FAIL(
                &worker->error, RF_CONFLICT,
                "its `restored_from` would have more than %u names: restore it under one of its former names",
                RF_ADDRESSES_MAX));
}

/* The nodes would reject such a row in the middle of the restore. */
static bool check_lives(struct rf_worker *worker, const struct rf_restore_plan *plan,
                        const struct rf_target *target)
{
    uint64_t max_ttl_ms = (uint64_t)target->definition.config.max_ttl_ms;
    return target->replay == NULL || max_ttl_ms == 0 ||
           rf_log_replay_check_lives(worker, target->replay,
                                     max_ttl_ms + rf_member_u64(plan->inventory, "max_ahead_ms"));
}

static bool add_target(struct rf_worker *worker, struct rf_restore_plan *plan, json_t *table,
                       json_t *given)
{
    const struct rf_backup_options *options = worker->pool->options;
    struct rf_target               *target = &plan->targets[plan->n_targets++];
    int64_t                         n_owners = count_owners(plan, NULL);
    target->table = table;
    target->replay =
        plan->recovery.replays == NULL ? NULL : &plan->recovery.replays[plan->n_targets - 1];
    snprintf(target->name, sizeof(target->name), "%s",
             name_in_cluster(options, rf_cli_text(table, "name")));
    if (!begin_restoring(worker, plan, target) ||
        !take_definition(worker, target, given, !plan->whole) ||
        !check_lives(worker, plan, target) || !rf_target_look(worker, target) ||
        !find_origins(worker, plan, target)) {
        return rf_fail_for_table(worker, target->name);
    }
    int64_t saved = target->definition.config.n;
    target->keeps_regions = target->definition.config.regions.n != 0 && options->copies == 0 &&
                            (target->state != RF_TARGET_OURS || target->present_has_regions);
    if (target->keeps_regions && !check_regions(worker, plan, target)) {
        return false;
    }
    target->copies = options->copies != 0              ? options->copies
                     : target->keeps_regions           ? saved
                     : target->state == RF_TARGET_OURS ? target->present_copies
                     : saved < n_owners                ? saved
                                                       : n_owners;
    return target->state != RF_TARGET_OURS || rf_target_continues(target) ||
           RF_FAIL(
               &worker->error, RF_CONFLICT,
               "the restore of the table %s has begun with another --definition or --copies: give the same again, or drop the table",
               target->name);
}

static bool add_targets(struct rf_worker *worker, struct rf_restore_plan *plan)
{
    const struct rf_backup_options *options = worker->pool->options;
    const json_t                   *tables = plan->tables;
    json_t *given = options->definition == NULL
                        ? json_object()
                        : rf_definitions_load(options->definition, &worker->error);
    plan->targets = RF_NEW_ARRAY(struct rf_target, json_array_size(tables) + 1);
    bool good = given != NULL && (plan->targets != NULL || RF_FAIL_NO_MEMORY(&worker->error));
    for (size_t t = 0; good && t < json_array_size(tables); t++) {
        good = add_target(worker, plan, json_array_get(tables, t), given);
    }
    if (good && json_object_size(given) != 0) {
        good = RF_FAIL(&worker->error, RF_CONFLICT,
                       "%s defines a table '%s', which is not being restored", options->definition,
                       json_object_iter_key(json_object_iter(given)));
    }
    json_decref(given);
    return good;
}

void rf_restore_plan_name_tables(const struct rf_restore_plan *plan, char ret_name[17])
{
    uint64_t hash = 0;
    for (size_t t = 0; t < plan->n_targets; t++) {
        hash = rf_hash64(rf_slice_str(plan->targets[t].name), hash + plan->targets[t].incarnation);
    }
    snprintf(ret_name, 17, "%016llx", (unsigned long long)hash);
}

/* True if an earlier run of this restore filled all tables and was interrupted while opening them to clients. The recorded hash of the tables ensures
 * that an open table is the one that was filled, and not a later table of the same name. */
static bool is_opening(const struct rf_restore_plan *plan)
{
    bool any = false;
    char tables[17];
    rf_restore_plan_name_tables(plan, tables);
    for (size_t t = 0; t < plan->n_targets; t++) {
        const struct rf_target *target = &plan->targets[t];
        bool filled = target->state == RF_TARGET_OURS && rf_restoring_is_complete(&target->present);
        if (!filled && target->state != RF_TARGET_OPEN) {
            return false;
        }
        any = any || (filled && strcmp(target->present.tables, tables) == 0);
    }
    return any;
}

/* ---- Checks --------------------------------------------------------------------------------- */

/* Checks whether the target's name is free, or may be taken over. A full restore takes over empty tables, because a new cluster already has some.
 * @param ret_loses set if dropping the existing table destroys data */
static bool check_name(struct rf_worker *worker, const struct rf_restore_plan *plan,
                       struct rf_target *target, bool *ret_loses)
{
    bool empty = false;
    if (target->state == RF_TARGET_ABSENT || target->state == RF_TARGET_OURS) {
        return true;
    }
    if (target->state == RF_TARGET_OPEN && plan->whole &&
        !rf_target_is_empty(worker, target, &empty)) {
        return rf_fail_for_table(worker, target->name);
    }
    *ret_loses = *ret_loses || !empty;
    if (empty || worker->pool->options->replace) {
        return true;
    }
    if (target->state == RF_TARGET_STRANGER && target->present.until_ms != 0) {
        char until[32];
        return RF_FAIL(
            &worker->error, RF_CONFLICT,
            "the table %s is being filled by another restore: finish that with --until %s, or give --replace to drop it",
            target->name, rf_until_write((uint64_t)target->present.until_ms, until));
    }
    return target->state == RF_TARGET_STRANGER
               ? RF_FAIL(
                     &worker->error, RF_CONFLICT,
                     "the table %s is being filled by another restore, from the backup %s: finish that, or give --replace to drop it",
                     target->name, target->present.backup)
               : RF_FAIL(
                     &worker->error, RF_CONFLICT,
                     "the cluster has a table %s already: restore under another name with --table %s --as NAME, or give "
                     "--replace to drop it",
                     target->name, rf_cli_text(target->table, "name"));
}

struct presence {
    const json_t    *tables;
    struct rf_id_set objects;
};

static bool check_slice(struct rf_worker *worker, void *user, size_t i)
{
    const struct presence *presence = user;
    size_t                 n_slices = rf_catalog_n_slices(json_array_get(presence->tables, 0));
    struct rf_ref          ref =
        rf_catalog_index(json_array_get(presence->tables, i / n_slices), i % n_slices);
    struct rf_index index;
    bool            good =
        rf_index_load_whole(&worker->repository, &ref, &presence->objects, &index, &worker->error);
    rf_index_fini(&index);
    return good;
}

/* Checks the backup's objects before the restore.
 * @param every_byte true: read and verify them; false: only check that they exist */
static bool check_objects(struct rf_worker *worker, const struct rf_restore_plan *plan,
                          bool every_byte)
{
    struct presence presence = {.tables = plan->tables};
    size_t          n = plan->n_targets * rf_member_u64(plan->manifest, "partitions");
    bool            good =
        (every_byte ? rf_verify_tables(worker, plan->tables)
                    : rf_objects_list(&worker->repository, &presence.objects, &worker->error) &&
                          rf_pool_run(worker, "checking", n, check_slice, &presence));
    rf_id_set_fini(&presence.objects);
    return good &&
           (plan->recovery.replays == NULL ||
            rf_log_replay_check(worker, plan->recovery.replays, plan->n_targets, every_byte));
}

static void tell_of_changes(const struct rf_backup_options *options, const struct rf_target *target)
{
    const struct rf_table_config *config = &target->definition.config;
    struct rf_buf                 hooks = {0};
    if (options->copies == 0 && target->copies < config->n) {
        rf_notice("the table %s gets %lld %s of each item instead of %lld, one on each node",
                  target->name, (long long)target->copies,
                  target->copies == 1 ? "replica" : "replicas", (long long)config->n);
    }
    if (config->n_hooks != 0) {
        rf_tree_write(config->hooks, false, &hooks);
        rf_notice("the table %s is restored without its hooks; `table apply` adds them again: %.*s",
                  target->name, (int)hooks.size, hooks.size == 0 ? "" : (const char *)hooks.data);
    }
    rf_buf_fini(&hooks);
}

static bool check_targets(struct rf_worker *worker, const struct rf_restore_plan *plan)
{
    const struct rf_backup_options *options = worker->pool->options;
    bool                            loses = false;
    char                            until[32];
    for (size_t t = 0; t < plan->n_targets; t++) {
        struct rf_target *target = &plan->targets[t];
        if (!(rf_target_check(worker, target,
                              rf_cli_is_true(plan->inventory, "takes_restored_from")) ||
              rf_fail_for_table(worker, target->name)) ||
            !check_name(worker, plan, target, &loses)) {
            return false;
        }
    }
    if (loses && !rf_cli_confirm(
                     worker->pool->cli, "Drop %s%s and replace the data with that of %s%s",
                     plan->whole ? "the tables of the same names" : "the table ",
                     plan->whole ? "" : plan->targets[0].name,
                     plan->recovery.until_ms != 0 ? "" : "the backup ",
                     plan->recovery.until_ms != 0 ? rf_until_write(plan->recovery.until_ms, until)
                                                  : rf_cli_text(plan->manifest, "name"))) {
        return RF_FAIL(&worker->error, RF_CONFLICT, "the restore was not confirmed");
    }
    for (size_t t = 0; t < plan->n_targets; t++) {
        tell_of_changes(options, &plan->targets[t]);
    }
    bool good = check_objects(worker, plan, loses);
    for (size_t t = 0; good && plan->recovery.replays != NULL && t < plan->n_targets; t++) {
        good = rf_log_replay_prepare(worker, plan->targets[t].replay, plan->targets[t].table);
    }
    return good;
}

bool rf_restore_plan(struct rf_worker *worker, struct rf_restore_plan *ret_plan)
{
    *ret_plan = (struct rf_restore_plan){.inventory = rf_ask_connect(worker),
                                         .whole = worker->pool->options->table == NULL};
    if (ret_plan->inventory == NULL || !choose_backup(worker, ret_plan) ||
        !check_cluster(worker, ret_plan) || !add_targets(worker, ret_plan)) {
        return false;
    }
    ret_plan->opening = is_opening(ret_plan);
    return ret_plan->opening || check_targets(worker, ret_plan);
}

void rf_restore_plan_fini(struct rf_restore_plan *plan)
{
    for (size_t t = 0; t < plan->n_targets; t++) {
        rf_definition_fini(&plan->targets[t].definition);
    }
    for (size_t t = 0; plan->recovery.replays != NULL && t < json_array_size(plan->tables); t++) {
        rf_log_replay_fini(&plan->recovery.replays[t]);
    }
    rf_mem_free(plan->recovery.replays);
    rf_archive_fini(&plan->recovery.archive);
    rf_mem_free(plan->targets);
    json_decref(plan->tables);
    json_decref(plan->inventory);
    json_decref(plan->manifest);
    json_decref(plan->catalog);
}
