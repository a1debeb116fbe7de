#include "cli/backup/log/status.h"

#include "cli/backup/log/intervals.h"
#include "cli/backup/manifest.h"
#include "cli/backup/metrics_file.h"
#include "cli/backup/selection.h"

struct status {
    struct rf_archive archive;
    /* The tables that should be recoverable, by id. Each has the best limit of the backups seen so far, or null. */
    json_t  *tables;
    uint64_t now_ms;
};

/* A table with `quorum: local` is never recoverable without --degraded, so it must not make every run fail. */
static bool find_tables(struct rf_worker *worker, const struct rf_log_run *run,
                        struct status *status)
{
    json_t *table = NULL;
    size_t  t = 0;
    bool    good = true;
    json_array_foreach (json_object_get(run->inventory, "tables"), t, table) {
        if (rf_selection_has(worker->pool->options, table) && !rf_cli_is_true(table, "restoring") &&
            !rf_cli_is_true(table, "local")) {
            good = good &&
                   json_object_set_new(status->tables, rf_cli_text(table, "id"),
                                       json_pack("{ss}", "name", rf_cli_text(table, "name"))) == 0;
        }
    }
    return good || RF_FAIL_NO_MEMORY(&worker->error);
}

static bool take_limit(void *user, const json_t *table, const struct rf_limit *limit)
{
    const struct status *status = user;
    json_t              *best = json_object_get(status->tables, rf_cli_text(table, "id"));
    return best == NULL ||
           (json_object_get(best, "until_ms") != NULL &&
            rf_member_u64(best, "until_ms") >= limit->until_ms) ||
           (rf_member_set(best, "until_ms", limit->until_ms) &&
            json_object_set_new(best, "reason", json_string(limit->reason)) == 0);
}

/* True if an older backup might recover one of the tables further.
 * @param catalog of the backup that was just examined */
static bool wants_older(const struct status *status, const json_t *catalog)
{
    const char *id = NULL;
    json_t     *best = NULL;
    json_object_foreach (status->tables, id, best) {
        if (json_object_get(best, "until_ms") != NULL
                ? rf_member_u64(best, "until_ms") < status->now_ms
                : rf_find_named(json_object_get(catalog, "left_out"), rf_cli_text(best, "name")) !=
                      NULL) {
            return true;
        }
    }
    return false;
}

static bool examine_backups(struct rf_worker *worker, const struct rf_log_run *run,
                            struct status *status)
{
    bool good = true, goes_on = true;
    for (size_t i = json_array_size(run->manifests); good && goes_on && i-- > 0;) {
        const json_t *manifest = json_array_get(run->manifests, i);
        if (rf_same_member(manifest, run->inventory, "cluster_id") && !rf_is_degraded(manifest)) {
            json_t *catalog = rf_catalog_load(&worker->repository, manifest, &worker->error);
            good = catalog != NULL && rf_intervals_each_limit(worker, &status->archive, manifest,
                                                              json_object_get(catalog, "tables"),
                                                              NULL, RF_STRICT, take_limit, status);
            goes_on = wants_older(status, catalog);
            json_decref(catalog);
        }
    }
    return good;
}

/* Returns the table with the lowest limit, or NULL if none has a backup. Adds the names of those without one to `unsaved`. */
static const json_t *find_worst(const struct status *status, json_t *unsaved)
{
    const json_t *worst = NULL;
    const char   *id = NULL;
    json_t       *best = NULL;
    json_object_foreach (status->tables, id, best) {
        if (json_object_get(best, "until_ms") == NULL) {
            json_array_append(unsaved, json_object_get(best, "name"));
        } else if (worst == NULL ||
                   rf_member_u64(best, "until_ms") < rf_member_u64(worst, "until_ms")) {
            worst = best;
        }
    }
    return worst;
}

static void print(const struct rf_worker *worker, const struct rf_log_run *run, uint64_t until_ms,
                  json_t *unsaved)
{
    const char *name = NULL;
    json_t     *reason = NULL;
    char        size[32], until[32];
    uint64_t    uploaded = 0;
    for (uint32_t i = 0; i < worker->pool->n_workers; i++) {
        uploaded += worker->pool->workers[i].repository.written;
    }
    json_object_foreach (run->unread, name, reason) {
        rf_notice("warning: the change log of %s was not read: %s", name,
                  json_string_value(reason));
    }
    if (worker->pool->cli->json) {
        (void)rf_cli_print_json(
            json_pack("{sIsIss?sOsO}", "rows", (json_int_t)run->n_rows, "uploaded_bytes",
                      (json_int_t)uploaded, "recoverable_until",
                      until_ms == 0 ? NULL : rf_until_write(until_ms, until), "unread_nodes",
                      run->unread, "tables_without_backup", unsaved));
        return;
    }
    printf("%llu change%s archived, %s uploaded%s%s\n", (unsigned long long)run->n_rows,
           run->n_rows == 1 ? "" : "s", rf_output_size(size, uploaded),
           until_ms == 0 ? "" : "; recoverable until ",
           until_ms == 0 ? "" : rf_until_write(until_ms, until));
    rf_print_names("not recoverable before their first backup: ", unsaved, "\n");
}

static bool write_metrics(struct rf_worker *worker, const struct rf_log_run *run, uint64_t until_ms)
{
    const struct rf_gauge gauge = {"recoverable_until_timestamp_seconds",
                                   "The latest time to which the tables can be recovered.",
                                   until_ms / 1000};
    const char           *path = worker->pool->options->metrics_file;
    if (path != NULL && !rf_metrics_file_write(path, rf_cli_text(run->inventory, "cluster"), &gauge,
                                               1, &worker->error)) {
        rf_err_set(&worker->error, RF_IO_ERROR, "the changes are archived, but %s",
                   worker->error.text);
        return false;
    }
    return true;
}

static bool conclude(struct rf_worker *worker, const struct rf_log_run *run,
                     const struct status *status)
{
    json_t       *unsaved = json_array();
    const json_t *worst = find_worst(status, unsaved);
    uint64_t      until_ms =
        json_object_size(status->tables) == 0 ? status->now_ms : rf_member_u64(worst, "until_ms");
    print(worker, run, until_ms, unsaved);
    json_decref(unsaved);
    if (!write_metrics(worker, run, until_ms)) {
        return false;
    }
    if (until_ms >= status->now_ms) {
        return true;
    }
    worker->pool->exit_code = RF_EXIT_DEGRADED;
    return worst == NULL
               ? RF_FAIL(&worker->error, RF_NOT_FOUND,
                         "nothing can be recovered without a backup: run `ringfort backup create`")
               : RF_FAIL(
                     &worker->error, RF_CONFLICT,
                     "the table %s cannot be recovered to the present: %s. %s a new backup in %llu minutes or later, so that the times after it are recoverable",
                     rf_cli_text(worst, "name"), rf_cli_text(worst, "reason"),
                     json_object_size(run->unread) != 0
                         ? "Bring the nodes back and run this again. Or replace them, run this again, and take"
                         : "Take",
                     (unsigned long long)(rf_member_u64(run->inventory, "margin_ms") / 60000 + 1));
}

bool rf_log_report(struct rf_worker *worker, const struct rf_log_run *run)
{
    struct status status = {.tables = json_object(),
                            .now_ms = rf_member_u64(run->inventory, "time_ms")};
    bool good = rf_archive_list(&worker->repository, &status.archive, &worker->error) &&
                find_tables(worker, run, &status) && examine_backups(worker, run, &status) &&
                conclude(worker, run, &status);
    rf_archive_fini(&status.archive);
    json_decref(status.tables);
    return good;
}
