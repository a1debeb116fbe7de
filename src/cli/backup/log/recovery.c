#include "cli/backup/log/recovery.h"

#include <stdlib.h>

#include "base/mem.h"
#include "cli/backup/choice.h"
#include "cli/backup/log/contents.h"
#include "cli/backup/log/intervals.h"

#define INTERVALS_SHOWN 8u

struct search {
    struct rf_worker               *worker;
    const struct rf_backup_options *options;
    struct rf_restore_plan         *plan;
    struct rf_recovery             *recovery;
    uint64_t                        until_ms; /* UINT64_MAX while --until latest is not resolved */
};

static json_t *load_batch(const struct search *search, const struct rf_batch_name *name)
{
    return rf_batch_load(&search->worker->repository, &search->recovery->archive, name,
                         &search->worker->error);
}

static bool find_limit(const struct search *search, const json_t *manifest, const json_t *tables,
                       const struct rf_batch_name *batch, struct rf_limit *ret_limit)
{
    return rf_intervals_limit(search->worker, &search->recovery->archive, manifest, tables, batch,
                              ret_limit);
}

/* ---- Other backups -------------------------------------------------------------------------- */

/* True if the lists have the same tables, and not just tables of the same names. */
static bool have_same_ids(const json_t *tables, const json_t *others)
{
    bool same = json_array_size(tables) == json_array_size(others);
    for (size_t t = 0; same && t < json_array_size(tables); t++) {
        const json_t *table = json_array_get(tables, t);
        same = rf_same_member(table, rf_find_named(others, rf_cli_text(table, "name")), "id");
    }
    return same;
}

struct interval {
    const json_t *manifest;
    uint64_t      from_ms, until_ms;
    bool          can_stand_in; /* it has the tables of the plan's backup */
};

/* Finds the interval in which a backup recovers the selected tables. It is empty if that backup cannot be used. */
static bool find_interval(const struct search *search, const json_t *manifest,
                          struct interval *ret_interval)
{
    struct rf_limit limit = {.until_ms = UINT64_MAX};
    *ret_interval =
        (struct interval){.manifest = manifest, .from_ms = rf_member_u64(manifest, "ended_ms")};
    if (rf_is_degraded(manifest) || (search->plan->whole && rf_cli_is_true(manifest, "selected")) ||
        rf_intervals_last_batch(&search->recovery->archive, manifest, &limit) == NULL) {
        return true;
    }
    json_t *catalog =
        rf_catalog_load(&search->worker->repository, manifest, &search->worker->error);
    json_t *tables = rf_restore_tables(search->options, catalog);
    bool    good = catalog != NULL && find_limit(search, manifest, tables, NULL, &limit);
    ret_interval->until_ms = json_array_size(tables) == 0 ? 0 : limit.until_ms;
    ret_interval->can_stand_in = rf_same_member(manifest, search->plan->manifest, "cluster_id") &&
                                 have_same_ids(tables, search->plan->tables);
    json_decref(tables);
    json_decref(catalog);
    return good;
}

/* Adds the intervals to the error message, newest first, and joins those that overlap. */
static void tell_intervals(const struct search *search, const struct interval *intervals, size_t n)
{
    struct rf_buf text = {0};
    for (size_t n_shown = 0; n != 0 && n_shown < INTERVALS_SHOWN; n_shown++) {
        struct interval joined = intervals[--n];
        for (; n != 0 && intervals[n - 1].until_ms >= joined.from_ms &&
               rf_same_member(intervals[n - 1].manifest, joined.manifest, "cluster_id");
             n--) {
            joined.from_ms = intervals[n - 1].from_ms < joined.from_ms ? intervals[n - 1].from_ms
                                                                       : joined.from_ms;
            joined.until_ms = intervals[n - 1].until_ms > joined.until_ms
                                  ? intervals[n - 1].until_ms
                                  : joined.until_ms;
        }
        rf_buf_append_str(&text, n_shown == 0 ? "Recoverable intervals: " : "; ");
        rf_interval_write(joined.from_ms, joined.until_ms, &text);
    }
    rf_buf_append_str(&text, text.size == 0 ? "There is no recoverable interval"
                             : n != 0       ? "; `ringfort backup ls` has the others"
                                            : "");
    struct rf_err *error = &search->worker->error;
    rf_err_set(error, error->rc, "%s. Nothing was changed. %.*s", error->text, (int)text.size,
               text.size == 0 ? "" : (const char *)text.data);
    rf_buf_fini(&text);
}

/* Called with the reason why the preferred backup does not reach the time. Switches the plan to an older backup that does, which happens if a row has a
 * client timestamp between their floors. Otherwise it adds the recoverable intervals to the error, and returns false. */
static bool fall_back(const struct search *search)
{
    struct rf_worker   *worker = search->worker;
    struct rf_err       cause = worker->error;
    struct rf_documents manifests;
    const json_t       *found = NULL;
    size_t              n = 0;
    bool good = rf_documents_load(&worker->repository, RF_MANIFESTS, &manifests, &worker->error);
    struct interval *intervals = RF_NEW_ARRAY(struct interval, json_array_size(manifests.list) + 1);
    good = good && (intervals != NULL || RF_FAIL_NO_MEMORY(&worker->error));
    for (size_t i = 0; good && i < json_array_size(manifests.list); i++) {
        struct interval *one = &intervals[n];
        good = find_interval(search, json_array_get(manifests.list, i), one);
        n += one->from_ms <= one->until_ms;
        if (one->can_stand_in && search->options->name == NULL &&
            one->from_ms <= search->until_ms && search->until_ms <= one->until_ms) {
            found = one->manifest;
        }
    }
    if (good && found == NULL) {
        worker->error = cause;
        tell_intervals(search, intervals, n);
    }
    good = good && found != NULL &&
           rf_restore_plan_use(worker, search->plan, json_incref((json_t *)found));
    rf_mem_free(intervals);
    rf_documents_fini(&manifests);
    return good;
}

/* ---- The backup ----------------------------------------------------------------------------- */

static void explain(const struct search *search, const struct rf_limit *limit)
{
    char time[32];
    rf_until_write(search->until_ms, time);
    if (limit->reason[0] == 0) {
        rf_err_set(
            &search->worker->error, RF_CONFLICT,
            "the log archive ends before %s. If the cluster is still there, run `ringfort backup log` first",
            time);
    } else {
        rf_err_set(&search->worker->error, RF_CONFLICT,
                   "the table %s cannot be recovered to %s: %s", limit->table, time, limit->reason);
    }
}

static bool choose_backup(struct search *search, const struct rf_restoring *interrupted)
{
    struct rf_worker *worker = search->worker;
    bool              is_latest = search->until_ms == UINT64_MAX;
    json_t           *manifest =
        interrupted != NULL
            ? rf_manifest_named(&worker->repository, interrupted->backup, &worker->error)
            : rf_backup_choose(&worker->repository, search->options, search->plan->inventory,
                               is_latest ? 0 : search->until_ms, &worker->error);
    if (manifest == NULL) {
        return worker->error.rc == RF_NOT_FOUND && search->options->name == NULL &&
               fall_back(search);
    }
    if (!rf_restore_plan_use(worker, search->plan, manifest)) {
        return false;
    }
    if (json_array_size(search->plan->tables) == 0) {
        return RF_FAIL(&worker->error, RF_NOT_FOUND, "the backup %s has no table",
                       rf_cli_text(manifest, "name"));
    }
    if (rf_member_u64(manifest, "ended_ms") > search->until_ms) {
        rf_err_set(&worker->error, RF_CONFLICT, "the backup %s ended after that time",
                   rf_cli_text(manifest, "name"));
        return fall_back(search);
    }
    return true;
}

/* ---- The last batch ------------------------------------------------------------------------- */

/* Finds the first batch that reaches the time. Later ones would add only late copies of the same rows.
 * @param newest reaches it */
static bool find_last_batch(const struct search *search, const struct rf_batch_name *newest)
{
    struct rf_recovery         *recovery = search->recovery;
    json_t                     *batch = load_batch(search, newest);
    uint64_t                    trusted = rf_member_hex(batch, "first_trusted");
    const struct rf_batch_name *name = newest, *before = NULL;
    json_decref(batch);
    while ((before = rf_archive_before(&recovery->archive, name)) != NULL &&
           rf_batch_ms(before->id) >= search->until_ms && before->id >= trusted) {
        name = before;
    }
    for (; batch != NULL && name != newest; name++) {
        struct rf_limit limit;
        if (name->reach_ms > rf_backup_log_start_ms(search->plan->manifest)) {
            continue;
        }
        bool is_loaded =
            find_limit(search, search->plan->manifest, search->plan->tables, name, &limit);
        if (!is_loaded && search->worker->error.rc !=
                              RF_CORRUPT) { /* a later run may have bypassed a corrupt one */
            return false;
        }
        if (is_loaded && limit.until_ms >= search->until_ms) {
            break;
        }
    }
    recovery->last = name;
    return batch != NULL;
}

/* Accepts the last batch although it does not reach the time, unless the result would be unusable. */
static bool degrade(const struct search *search, const struct rf_limit *strict)
{
    struct rf_coverage coverage;
    struct rf_limit    limit = {.until_ms = UINT64_MAX};
    json_t            *batch = load_batch(search, search->recovery->last);
    bool good = batch != NULL && (rf_coverage_init(&coverage, search->plan->manifest, batch) ||
                                  RF_FAIL_NO_MEMORY(&search->worker->error));
    for (size_t t = 0; good && !search->plan->whole && t < json_array_size(search->plan->tables);
         t++) {
        const json_t *table = json_array_get(search->plan->tables, t);
        rf_coverage_limit(&coverage, table, RF_DEGRADED, &limit);
        limit.table = rf_cli_text(table, "name");
        good = limit.until_ms >= search->until_ms;
        if (!good) {
            explain(search, &limit);
            rf_err_set(&search->worker->error, RF_CONFLICT, "%s. --degraded does not override that",
                       search->worker->error.text);
        }
    }
    json_decref(batch);
    if (good) {
        search->recovery->is_degraded = true;
        rf_notice("warning: writes may be missing, and deleted items may return: %s",
                  strict->reason[0] == 0 ? "the log archive ends before that time"
                                         : strict->reason);
    }
    return good;
}

/* Resolves --until latest. If nothing is recoverable, the time is the backup's end, so that the usual error explains why. */
static void take_latest(struct search *search, const struct rf_limit *limit,
                        const struct rf_batch_name *newest)
{
    uint64_t until_ms =
        search->options->degraded && newest != NULL ? rf_batch_ms(newest->id) : limit->until_ms;
    uint64_t ended_ms = rf_member_u64(search->plan->manifest, "ended_ms");
    search->until_ms = until_ms > ended_ms ? until_ms : ended_ms;
    if (limit->reason[0] != 0 && search->until_ms == limit->until_ms) {
        rf_notice("no later time is recoverable for the table %s: %s", limit->table, limit->reason);
    }
}

/* Sets the last batch, which stays NULL if the backup itself is the latest state.
 * @param resumed the last batch of an interrupted restore, or NULL */
static bool choose_batches(struct search *search, const struct rf_batch_name *resumed)
{
    struct rf_recovery     *recovery = search->recovery;
    struct rf_restore_plan *plan = search->plan;
    struct rf_limit         limit;
    if (!find_limit(search, plan->manifest, plan->tables, resumed, &limit)) {
        return false;
    }
    recovery->last =
        resumed != NULL
            ? resumed
            : rf_archive_newest(&recovery->archive, rf_member_hex(plan->manifest, "cluster_id"),
                                UINT64_MAX);
    if (search->until_ms == UINT64_MAX && limit.reason[0] == 0 &&
        limit.until_ms < rf_member_u64(plan->manifest, "ended_ms")) {
        rf_notice("the backup is newer than the log archive, so it is restored as it is");
        recovery->last = NULL;
        return true;
    }
    if (search->until_ms == UINT64_MAX) {
        take_latest(search, &limit, recovery->last);
    }
    if (limit.until_ms < search->until_ms) {
        struct rf_limit cause = limit;
        if (search->options->degraded && recovery->last != NULL &&
            rf_backup_has_floor(plan->manifest)) {
            return degrade(search, &cause);
        }
        explain(search, &cause);
        if (resumed != NULL) {
            return RF_FAIL(
                &search->worker->error, RF_CONFLICT,
                "the restore has begun with --degraded: give it again, or drop its tables");
        }
        if (!fall_back(search)) {
            return false;
        }
    }
    return resumed != NULL ||
           find_last_batch(search,
                           rf_intervals_last_batch(&recovery->archive, plan->manifest, &limit));
}

/* ---- The time ------------------------------------------------------------------------------- */

static bool check_time(const struct search *search)
{
    uint64_t now_ms = rf_member_u64(search->plan->inventory, "time_ms");
    char     time[32], now[32], age[32];
    rf_until_write(search->until_ms, time);
    if (search->until_ms > now_ms) {
        return RF_FAIL(&search->worker->error, RF_CONFLICT,
                       "--until means %s, which is in the future: the cluster's clocks say %s",
                       time, rf_until_write(now_ms / 1000 * 1000, now));
    }
    rf_cli_age(age, (long long)search->until_ms);
    rf_notice("--until means %s (UTC), %s", time, age);
    return true;
}

bool rf_recovery_choose(struct rf_worker *worker, struct rf_restore_plan *plan,
                        const struct rf_restoring *interrupted)
{
    const struct rf_until *until = &worker->pool->options->until;
    uint64_t               now_ms = rf_member_u64(plan->inventory, "time_ms");
    struct search          search = {worker, worker->pool->options, plan, &plan->recovery,
                                     .until_ms = until->kind == RF_UNTIL_TIME     ? until->ms
                                                 : until->kind == RF_UNTIL_LATEST ? UINT64_MAX
                                                 : until->ms < now_ms ? now_ms - until->ms
                                                                      : 1};
    bool                   resumes =
        interrupted->until_ms != 0 &&
        (until->kind == RF_UNTIL_LATEST || search.until_ms == (uint64_t)interrupted->until_ms) &&
        (search.options->name == NULL || strcmp(search.options->name, interrupted->backup) == 0);
    search.until_ms = resumes ? (uint64_t)interrupted->until_ms : search.until_ms;
    bool is_known = search.until_ms != UINT64_MAX;
    if (!rf_cli_is_true(plan->inventory, "takes_until")) {
        return RF_FAIL(&worker->error, RF_WRONG_VERSION,
                       "--until needs release 0.5.0 on all nodes: finish the upgrade first");
    }
    if ((is_known && !check_time(&search)) ||
        !rf_archive_list(&worker->repository, &plan->recovery.archive, &worker->error) ||
        !choose_backup(&search, resumes ? interrupted : NULL)) {
        return false;
    }
    const struct rf_batch_name *resumed =
        resumes
            ? rf_archive_find(&plan->recovery.archive, rf_member_hex(plan->manifest, "cluster_id"),
                              strtoull(interrupted->batch, NULL, 16))
            : NULL;
    if (!choose_batches(&search, resumed)) {
        return false;
    }
    if (plan->recovery.last == NULL) {
        return true;
    }
    plan->recovery.until_ms = search.until_ms;
    return (is_known || check_time(&search)) && rf_recovery_find_contents(worker, plan);
}
