#include "cli/backup/log/contents.h"

#include "base/mem.h"
#include "cli/backup/log/coverage.h"
#include "cli/backup/log/history.h"
#include "cli/backup/manifest.h"

struct finding {
    struct rf_worker       *worker;
    struct rf_restore_plan *plan;
    struct rf_coverage      coverage; /* of the last batch */
};

static bool has_id(const json_t *tables, const char *id)
{
    bool has = false;
    for (size_t t = 0; !has && t < json_array_size(tables); t++) {
        has = rf_cli_is(json_array_get(tables, t), "id", id);
    }
    return has;
}

/* @param last the table's most recent settings */
static bool was_dropped_by(const json_t *last, uint64_t time_ms)
{
    return json_object_get(last, "to_ms") != NULL && rf_member_u64(last, "to_ms") <= time_ms;
}

/* ---- The backup's tables -------------------------------------------------------------------- */

/* Returns false if the table is to be left out. */
static bool tell_of_drop(const struct finding *finding, const json_t *table)
{
    const json_t *last = rf_history_table(finding->coverage.batch, rf_cli_text(table, "id"));
    struct rf_replacement replaced = rf_coverage_replacement(&finding->coverage, table);
    uint64_t              until_ms = finding->plan->recovery.until_ms;
    if (finding->plan->whole &&
        (was_dropped_by(last, until_ms) || (replaced.is_certain && replaced.since_ms < until_ms))) {
        rf_notice("the backup's table %s had been dropped by that time, and is not restored",
                  rf_cli_text(table, "name"));
        return false;
    }
    if (last == NULL || was_dropped_by(last, UINT64_MAX)) {
        rf_notice(
            "the table %s was dropped after the backup, and is recovered at most until its drop%s",
            rf_cli_text(table, "name"),
            replaced.since_ms == UINT64_MAX
                ? ""
                : ". A new table has its name, and none of that table's items is restored");
    }
    return true;
}

/* Only a restore of all tables gets here with one that the archive excludes, or that may have been replaced. That table must not hold the others back. */
static struct rf_log_replay make_replay(const struct finding *finding, const json_t *table)
{
    const struct rf_recovery *recovery = &finding->plan->recovery;
    const json_t   *last = rf_history_table(finding->coverage.batch, rf_cli_text(table, "id"));
    bool            is_local = rf_cli_is_true(table, "local") || rf_cli_is_true(last, "local");
    struct rf_limit limit = {.until_ms = recovery->until_ms};
    char            time[32];
    rf_coverage_limit(&finding->coverage, table, RF_DEGRADED, &limit);
    bool has_log = limit.until_ms >= rf_member_u64(finding->plan->manifest, "ended_ms");
    if (limit.until_ms != recovery->until_ms) {
        rf_notice("warning: the table %s is restored as it was %s%s: %s",
                  rf_cli_text(table, "name"), has_log ? "at " : "in the backup",
                  has_log ? rf_until_write(limit.until_ms, time) : "", limit.reason);
    }
    return (struct rf_log_replay){.floor_ms = recovery->is_degraded && is_local
                                                  ? 0
                                                  : rf_backup_floor_ms(finding->plan->manifest),
                                  .until_ms = has_log ? limit.until_ms : 0,
                                  .takes_backdated = recovery->is_degraded};
}

static bool make_replays(const struct finding *finding)
{
    struct rf_restore_plan *plan = finding->plan;
    json_t                 *kept = json_array(), *table = NULL;
    size_t                  t = 0;
    plan->recovery.replays = RF_NEW_ARRAY(struct rf_log_replay, json_array_size(plan->tables) + 1);
    bool good = plan->recovery.replays != NULL;
    json_array_foreach (plan->tables, t, table) {
        if (good && tell_of_drop(finding, table)) {
            plan->recovery.replays[json_array_size(kept)] = make_replay(finding, table);
            good = json_array_append(kept, table) == 0;
        }
    }
    json_decref(plan->tables);
    plan->tables = kept;
    return (good || RF_FAIL_NO_MEMORY(&finding->worker->error)) &&
           (json_array_size(kept) != 0 ||
            RF_FAIL(&finding->worker->error, RF_NOT_FOUND,
                    "no table of the backup existed at that time. Nothing was changed"));
}

/* ---- Objects -------------------------------------------------------------------------------- */

static bool add_batch(const struct finding *finding, const json_t *batch)
{
    const struct rf_restore_plan *plan = finding->plan;
    const json_t                 *rows = json_object_get(batch, "rows");
    bool                          good = true;
    for (size_t t = 0; good && t < json_array_size(plan->tables); t++) {
        good = rf_log_replay_add(
            &plan->recovery.replays[t],
            json_object_get(rows, rf_cli_text(json_array_get(plan->tables, t), "id")));
    }
    return good || RF_FAIL_NO_MEMORY(&finding->worker->error);
}

/* Follows the predecessors back to the backup's floor. Only a degraded restore gets past a missing or corrupt batch. */
static bool collect_objects(const struct finding *finding)
{
    struct rf_worker   *worker = finding->worker;
    struct rf_recovery *recovery = &finding->plan->recovery;
    uint64_t            start_ms = rf_backup_log_start_ms(finding->plan->manifest);
    bool                good = true;
    for (const struct rf_batch_name *name = recovery->last; good && name != NULL;) {
        json_t *batch =
            rf_batch_load(&worker->repository, &recovery->archive, name, &worker->error);
        if (batch == NULL && worker->error.rc == RF_CORRUPT && worker->pool->options->degraded) {
            rf_notice("warning: writes may be missing, and deleted items may return: %s",
                      worker->error.text);
            recovery->is_degraded = true;
        } else {
            good = batch != NULL && add_batch(finding, batch);
        }
        json_decref(batch);
        const struct rf_batch_name *previous =
            rf_archive_find(&recovery->archive, name->cluster, name->previous);
        if (rf_batch_ms(name->id) <= start_ms || name->previous == 0) {
            break;
        }
        good = good &&
               (previous != NULL || recovery->is_degraded ||
                RF_FAIL(&worker->error, RF_NOT_FOUND, "a batch of the log archive has vanished"));
        name = previous != NULL ? previous : rf_archive_before(&recovery->archive, name);
    }
    return good;
}

/* ---- Tables that the backup lacks ----------------------------------------------------------- */

/* A restore of all tables is incomplete if a table that is younger than the backup existed at the time. */
static bool check_new_tables(const struct finding *finding)
{
    const struct rf_restore_plan *plan = finding->plan;
    const char                   *id = NULL;
    json_t                       *periods = NULL;
    json_object_foreach (json_object_get(finding->coverage.batch, "tables"), id, periods) {
        const json_t *last = rf_history_table(finding->coverage.batch, id);
        const char   *name = rf_cli_text_or_empty(last, "name");
        bool          existed =
            rf_member_u64(json_array_get(periods, 0), "first_seen_ms") <= plan->recovery.until_ms &&
            !was_dropped_by(last, plan->recovery.until_ms) &&
            rf_member_u64(last, "seen_ms") > rf_member_u64(plan->manifest, "ended_ms");
        if (!existed || has_id(json_object_get(plan->catalog, "tables"), id) ||
            rf_find_named(json_object_get(plan->catalog, "left_out"), name) != NULL) {
            continue;
        }
        const char *which = name[0] == 0 ? "a table that no longer exists" : "the table ";
        if (!finding->worker->pool->options->degraded) {
            return RF_FAIL(
                &finding->worker->error, RF_CONFLICT,
                "%s%s was created after the backup, and cannot be recovered. Nothing was "
                "changed. --degraded restores the other tables without it",
                which, name);
        }
        rf_notice("warning: %s%s was created after the backup, and is not restored", which, name);
    }
    return true;
}

bool rf_recovery_find_contents(struct rf_worker *worker, struct rf_restore_plan *plan)
{
    struct finding finding = {.worker = worker, .plan = plan};
    json_t *batch = rf_batch_load(&worker->repository, &plan->recovery.archive, plan->recovery.last,
                                  &worker->error);
    bool    good = batch != NULL &&
                   (rf_coverage_init(&finding.coverage, plan->manifest, batch) ||
                    RF_FAIL_NO_MEMORY(&worker->error)) &&
                   make_replays(&finding) && collect_objects(&finding) &&
                   (!plan->whole || check_new_tables(&finding));
    json_decref(batch);
    return good;
}
