/* The command `backup restore`. It creates all tables, fills them, and only then opens them to clients. */
#include "base/hash.h"
#include "cli/backup/ask.h"
#include "cli/backup/fill.h"
#include "cli/backup/manifest.h"
#include "cli/backup/operations.h"
#include "cli/backup/plan.h"
#include "cli/backup/rights.h"
#include "io/clock.h"
#include "ring/member.h"

#define LOOK_US 500000u

static bool for_each_target(struct rf_worker *worker, const struct rf_restore_plan *plan,
                            bool (*step)(struct rf_worker *worker, struct rf_target *target))
{
    for (size_t t = 0; t < plan->n_targets; t++) {
        if (!step(worker, &plan->targets[t])) {
            return rf_fail_for_table(worker, plan->targets[t].name);
        }
    }
    return true;
}

static bool save_if_changed(struct rf_worker *worker, struct rf_target *target)
{
    return !target->unsaved || rf_target_save(worker, target);
}

/* After a failure, makes one attempt to save the progress in the cluster, and adds to the error message how to resume. */
static void suspend(struct rf_worker *worker, const struct rf_restore_plan *plan)
{
    struct rf_err cause = worker->error;
    worker->client.policy = (struct rf_retry_policy){.is_quiet = true};
    worker->client.http.is_cancelled = NULL;
    (void)for_each_target(worker, plan, save_if_changed);
    char until[32];
    bool is_relative = worker->pool->options->until.kind == RF_UNTIL_AGO;
    rf_err_set(
        &worker->error, cause.rc,
        "%s. The restore is unfinished, and its tables stay closed: run the same command again%s%s to "
        "continue it, or drop them",
        cause.text, is_relative ? " with --until " : "",
        is_relative ? rf_until_write(plan->recovery.until_ms, until) : "");
}

/* Creates and fills the tables. Each process of the restore (--share) saves all its progress before it reads that of the others, so the last one to
 * finish sees everything. */
static bool fill(struct rf_worker *worker, const struct rf_restore_plan *plan,
                 uint64_t *ret_expired, bool *ret_complete)
{
    if (!for_each_target(worker, plan, rf_target_begin)) {
        return false;
    }
    char tables[17];
    rf_restore_plan_name_tables(plan, tables);
    for (size_t t = 0; t < plan->n_targets; t++) {
        memcpy(plan->targets[t].restoring.tables, tables, sizeof(tables));
    }
    if (!rf_fill(worker, plan->targets, plan->n_targets, ret_expired) ||
        !for_each_target(worker, plan, rf_target_save) ||
        (worker->pool->options->shares != 1 && !for_each_target(worker, plan, rf_target_save))) {
        return false;
    }
    for (size_t t = 0; t < plan->n_targets; t++) {
        const struct rf_target *target = &plan->targets[t];
        *ret_complete = *ret_complete && (target->state == RF_TARGET_OPEN ||
                                          rf_restoring_is_complete(&target->restoring));
    }
    return *ret_complete || worker->pool->options->shares != 1 ||
           RF_FAIL(&worker->error, RF_CORRUPT,
                   "the catalog of the backup has a different number of units than its indexes");
}

/* Adds the names of the nodes that have missed rows of the restore. Returns true if one of them is up. */
static bool find_unfilled(const struct rf_restore_plan *plan, const json_t *inventory,
                          json_t *names)
{
    json_t *all = json_object(), *one = NULL;
    size_t  i = 0;
    bool    is_up = false;
    for (size_t t = 0; t < plan->n_targets; t++) {
        json_t *table = rf_find_named(json_object_get(inventory, "tables"), plan->targets[t].name);
        json_array_foreach (json_object_get(table, "unfilled"), i, one) {
            json_object_set(all, json_string_value(one), one);
        }
    }
    json_array_foreach (json_object_get(inventory, "owners"), i, one) {
        if (json_object_del(all, rf_cli_text(one, "name")) == 0) {
            json_array_append(names, json_object_get(one, "name"));
            is_up = is_up || json_is_true(json_object_get(one, "alive"));
        }
    }
    json_decref(all);
    return is_up;
}

/* Waits, for at most --retry-for, until nodes that were down have copied the tables, because reads
 * may lack a quorum until then. The restore has succeeded either way. */
static void await_fills(struct rf_worker *worker, const struct rf_restore_plan *plan,
                        json_t *report)
{
    uint64_t until_us = rf_clock_now().mono_us + (uint64_t)worker->pool->options->retry_s * 1000000;
    json_t  *names = json_array();
    worker->client.policy.patience_s = 0;
    for (uint32_t looks = 0;; looks++) {
        json_t *inventory = rf_ask_inventory(worker);
        json_array_clear(names);
        bool waits = find_unfilled(plan, inventory, names);
        json_decref(inventory);
        if (!waits || rf_clock_now().mono_us >= until_us || !rf_pool_sleep(worker, LOOK_US)) {
            break;
        }
        if (looks == 0) {
            rf_notice("the tables are open; waiting for nodes that were down to copy them");
        }
    }
    json_object_set_new(report, "unfilled", names);
}

static void print(const struct rf_backup_options *options, json_t *report, bool complete)
{
    json_t *tables = json_object_get(report, "tables");
    if (!complete) {
        printf("share %ld/%ld of the restore is done; the last share to end opens the tables\n",
               options->share, options->shares);
        return;
    }
    for (size_t t = 0; t < json_array_size(tables); t++) {
        json_t  *table = json_array_get(tables, t);
        uint64_t n = rf_member_u64(table, "items");
        if (json_object_get(report, "until") != NULL) {
            printf("table %s is restored as it was at %s\n", rf_cli_text(table, "name"),
                   rf_cli_text(report, "until"));
        } else {
            printf("table %s is restored: %llu item%s\n", rf_cli_text(table, "name"),
                   (unsigned long long)n, n == 1 ? "" : "s");
        }
    }
    if (rf_member_u64(report, "expired") != 0) {
        printf("%llu of the items have expired since, and were left out\n",
               (unsigned long long)rf_member_u64(report, "expired"));
    }
    rf_print_names(
        "still to be filled: ", json_object_get(report, "unfilled"),
        "\n"
        "These nodes were down. They copy the tables automatically, and serve no reads of them until then.\n");
    json_t *roles = json_object_get(report, "inactive_roles");
    json_t *tokens = json_object_get(report, "inactive_tokens");
    rf_print_names("inactive roles: ", roles, "\n");
    rf_print_names("inactive tokens: ", tokens, "\n");
    if (json_array_size(roles) + json_array_size(tokens) != 0) {
        printf(
            "They give no access yet, because some may have been revoked after the backup. Activate some or all:\n" RF_ACTIVATE_COMMANDS);
    }
}

/* The number of items after a replay is not known. */
static json_t *describe(const struct rf_restore_plan *plan)
{
    char    until[32];
    bool    has_until = plan->recovery.until_ms != 0;
    json_t *tables = json_array();
    for (size_t t = 0; t < plan->n_targets; t++) {
        const struct rf_target *target = &plan->targets[t];
        json_array_append_new(tables,
                              json_pack("{sssssO*sI}", "name", target->name, "from",
                                        rf_cli_text(target->table, "name"), "items",
                                        has_until ? NULL : json_object_get(target->table, "items"),
                                        "copies", (json_int_t)target->copies));
    }
    return json_pack("{sososs*so*}", "backup", rf_manifest_summary(plan->manifest), "tables",
                     tables, "until",
                     has_until ? rf_until_write(plan->recovery.until_ms, until) : NULL, "degraded",
                     has_until ? json_boolean(plan->recovery.is_degraded) : NULL);
}

/* Places or removes a hold, a marker document that stops prunes from deleting the backup. Failures are ignored, because the repository may be read-only. */
static void hold_backup(struct rf_worker *worker, const struct rf_restore_plan *plan, bool holds)
{
    struct rf_bucket *bucket = worker->repository.bucket;
    char              name[RF_OBJECT_NAME];
    struct rf_err     ignored;
    uint64_t cluster = rf_hash64(rf_slice_str(rf_cli_text(plan->inventory, "cluster_id")), 0);
    uint64_t target =
        rf_hash64(rf_slice_str(plan->whole ? "" : plan->targets[0].name), cluster) >> 32;
    json_t *hold = json_pack("{sssIsI}", "name", rf_cli_text(plan->manifest, "name"), "target",
                             (json_int_t)target, "saved_ms", (json_int_t)rf_clock_now().wall_ms);
    rf_document_name(RF_HOLDS, hold, name);
    (void)(holds ? rf_document_put(&worker->repository, name, hold, &ignored)
                 : bucket->ops->remove(bucket, name, &ignored));
    json_decref(hold);
}

static bool carry_out(struct rf_worker *worker, const struct rf_restore_plan *plan)
{
    const struct rf_backup_options *options = worker->pool->options;
    json_t                         *report = describe(plan);
    json_t                         *backup = json_object_get(report, "backup");
    uint64_t                        expired = 0;
    bool                            complete = true;
    bool is_own = rf_same_member(plan->manifest, plan->inventory, "cluster_id");
    rf_notice("restoring from the backup %s of the cluster %s, which ended at %s",
              rf_cli_text(backup, "name"), rf_cli_text(backup, "cluster"),
              rf_cli_text(backup, "ended"));
    if (rf_is_degraded(backup)) {
        rf_notice("it is degraded: writes may be missing, and deleted items may return");
    }
    hold_backup(worker, plan, true);
    bool good =
        (plan->opening || fill(worker, plan, &expired, &complete)) &&
        (!complete || !plan->whole || rf_rights_restore(worker, plan->catalog, is_own, report)) &&
        (!complete || for_each_target(worker, plan, rf_target_open));
    if (good && complete) {
        hold_backup(worker, plan, false);
        await_fills(worker, plan, report);
    }
    json_object_set_new(report, "expired", json_integer((json_int_t)expired));
    json_object_set_new(report, "state", json_string(complete ? "finished" : "unfinished"));
    if (!good) {
        suspend(worker, plan);
    } else if (worker->pool->cli->json) {
        (void)rf_cli_print_json(json_incref(report));
    } else {
        print(options, report, complete);
    }
    json_decref(report);
    return good;
}

/* Fails if all tables were to be restored, but the backup lacks some that its creator wanted. */
static bool check_complete(struct rf_worker *worker, const struct rf_restore_plan *plan)
{
    return !plan->whole || rf_count_unreadable(plan->manifest) == 0 ||
           RF_FAIL(
               &worker->error, RF_NOT_FOUND,
               "the backup %s is incomplete, because a plugin was missing or disabled. Restore each "
               "table that it lacks from an earlier backup, with --table",
               rf_cli_text(plan->manifest, "name"));
}

bool rf_backup_restore(struct rf_worker *worker)
{
    struct rf_restore_plan plan;
    bool                   good =
        rf_restore_plan(worker, &plan) && carry_out(worker, &plan) && check_complete(worker, &plan);
    rf_restore_plan_fini(&plan);
    return good;
}
