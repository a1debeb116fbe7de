/* The command `backup verify`. It continues after a problem, so that it can report all of them. */
#include "cli/backup/verify.h"

#include "cli/backup/choice.h"
#include "cli/backup/log/upkeep.h"
#include "cli/backup/names.h"
#include "cli/backup/operations.h"

struct verification {
    json_t          *tables;
    struct rf_id_set sound;    /* objects that were read and found intact */
    json_t          *problems; /* error messages, without duplicates */
    bool             damaged;  /* the backup being verified is corrupt */
};

/* Records worker->error as a problem of the backup. Returns false if the server was unavailable, because the backup may then be intact. */
static bool note_problem(struct rf_worker *worker, struct verification *verification)
{
    bool known = false;
    if (worker->repository.bucket->unavailable) {
        return false;
    }
    pthread_mutex_lock(&worker->pool->lock);
    for (size_t i = 0; i < json_array_size(verification->problems) && !known; i++) {
        known = strcmp(json_string_value(json_array_get(verification->problems, i)),
                       worker->error.text) == 0;
    }
    if (!known) {
        json_array_append_new(verification->problems, json_string_nocheck(worker->error.text));
    }
    verification->damaged = true;
    pthread_mutex_unlock(&worker->pool->lock);
    return true;
}

static bool count_row(void *user, struct rf_slice row, struct rf_err *error)
{
    struct rf_worker *worker = user;
    (void)error; /* `error` is worker->error, which is set directly */
    atomic_fetch_add(&worker->pool->items, 1);
    atomic_fetch_add(&worker->pool->bytes, row.size);
    atomic_fetch_add(&worker->pool->done, row.size);
    return rf_pool_goes_on(worker);
}

/* Backups share most of their objects, so a unit (token range) is read only if it has an object that was not read yet. */
static bool verify_unit(struct rf_worker *worker, struct verification *verification,
                        const struct rf_unit *unit)
{
    const struct rf_ref *ref = NULL;
    pthread_mutex_lock(&worker->pool->lock);
    bool known = rf_unit_missing(unit, &verification->sound) == NULL;
    pthread_mutex_unlock(&worker->pool->lock);
    if (known) {
        atomic_fetch_add(&worker->pool->done, unit->tally.bytes);
        return true;
    }
    if (!rf_unit_read(&worker->repository, unit, count_row, worker, &worker->error)) {
        return false;
    }
    pthread_mutex_lock(&worker->pool->lock);
    for (size_t i = 0; (ref = rf_unit_object(unit, i)) != NULL; i++) {
        /* If this fails, the object is merely read again. */
        (void)rf_id_set_add(&verification->sound, rf_ref_id(ref));
    }
    pthread_mutex_unlock(&worker->pool->lock);
    return true;
}

static bool verify_slice(struct rf_worker *worker, void *user, size_t i)
{
    struct verification *verification = user;
    size_t               n_slices = rf_catalog_n_slices(json_array_get(verification->tables, 0));
    struct rf_ref        ref =
        rf_catalog_index(json_array_get(verification->tables, i / n_slices), i % n_slices);
    struct rf_index index;
    bool loaded = rf_index_load_whole(&worker->repository, &ref, NULL, &index, &worker->error);
    bool good = loaded || note_problem(worker, verification);
    for (size_t u = 0; loaded && good && u < index.n && rf_pool_goes_on(worker); u++) {
        good = verify_unit(worker, verification, &index.units[u]) ||
               note_problem(worker, verification);
    }
    rf_index_fini(&index);
    return good && rf_pool_goes_on(worker);
}

/* Verifies all slices of the tables. Returns false if it was interrupted, or if the bucket is unavailable. */
static bool verify_tables(struct rf_worker *worker, struct verification *verification,
                          json_t *tables)
{
    size_t n = json_array_size(tables) * rf_catalog_n_slices(json_array_get(tables, 0));
    verification->tables = tables;
    for (size_t t = 0; t < json_array_size(tables); t++) {
        atomic_fetch_add(&worker->pool->total, rf_member_u64(json_array_get(tables, t), "bytes"));
    }
    return rf_pool_run(worker, "verifying", n, verify_slice, verification);
}

bool rf_verify_tables(struct rf_worker *worker, json_t *tables)
{
    struct verification verification = {.problems = json_array()};
    bool                good = verify_tables(worker, &verification, tables);
    if (good && verification.damaged) {
        const char *first = json_string_value(json_array_get(verification.problems, 0));
        good = RF_FAIL(&worker->error, RF_CORRUPT, "%s", first == NULL ? RF_NO_MEMORY_TEXT : first);
    }
    json_decref(verification.problems);
    rf_id_set_fini(&verification.sound);
    return good;
}

/* ---- The command ---------------------------------------------------------------------------- */

/* Verifies the newest backup first, because its units contain most of the older backups' objects.
 * @param results is filled from oldest to newest */
static bool verify_backups(struct rf_worker *worker, struct verification *verification,
                           const json_t *manifests, json_t *results)
{
    bool good = true;
    for (size_t i = json_array_size(manifests); good && i-- > 0;) {
        json_t *manifest = json_array_get(manifests, i);
        json_t *catalog = rf_catalog_load(&worker->repository, manifest, &worker->error);
        json_t *result = rf_manifest_summary(manifest);
        verification->damaged = false;
        if (catalog == NULL) {
            good = note_problem(worker, verification);
        } else {
            good = verify_tables(worker, verification, json_object_get(catalog, "tables"));
        }
        json_object_set_new(result, "intact", json_boolean(!verification->damaged));
        rf_summary_add_warnings(result, catalog);
        json_array_insert_new(results, 0, result);
        json_decref(catalog);
    }
    return good;
}

/* @param problems the first `n_of_backups` concern the backups, and the rest the log archive */
static bool report(struct rf_worker *worker, json_t *results, json_t *problems, size_t n_of_backups,
                   size_t n_batches)
{
    bool json = worker->pool->cli->json;
    bool is_log_intact = json_array_size(problems) == n_of_backups;
    if (json) {
        (void)rf_cli_print_json(json_pack(
            "{sOso*sO}", "backups", results, "log",
            n_batches == 0
                ? NULL
                : json_pack("{sIsb}", "batches", (json_int_t)n_batches, "intact", is_log_intact),
            "problems", problems));
    }
    for (size_t i = 0; !json && i < json_array_size(results); i++) {
        json_t *result = json_array_get(results, i);
        printf("backup %s is %s\n", rf_cli_text(result, "name"),
               json_is_true(json_object_get(result, "intact")) ? "intact" : "CORRUPT");
        rf_summary_print_warnings(result);
    }
    if (!json && n_batches != 0) {
        printf("the log archive is %s\n", is_log_intact ? "intact" : "CORRUPT");
    }
    for (size_t i = 0; i < json_array_size(problems); i++) {
        rf_notice("%s", json_string_value(json_array_get(problems, i)));
    }
    if (n_of_backups == 0 && !is_log_intact) {
        return RF_FAIL(
            &worker->error, RF_CORRUPT,
            "not all times can be recovered; take a new backup, so that later times do not depend on these batches");
    }
    return n_of_backups == 0 ||
           RF_FAIL(
               &worker->error, RF_CORRUPT,
               "not all backups can be restored; `ringfort backup create --full` creates one that does not depend on them");
}

static bool is_for_one(const struct rf_backup_options *options)
{
    return options->name != NULL || options->at_ms != RF_NOT_GIVEN;
}

static bool choose(struct rf_worker *worker, struct rf_documents *ret_manifests)
{
    const struct rf_backup_options *options = worker->pool->options;
    if (is_for_one(options)) {
        json_t *chosen = rf_backup_choose(&worker->repository, options, NULL, 0, &worker->error);
        *ret_manifests =
            (struct rf_documents){.list = json_pack("[o]", chosen), .damaged = json_array()};
        return chosen != NULL;
    }
    return rf_documents_load(&worker->repository, RF_MANIFESTS, ret_manifests, &worker->error) &&
           (json_array_size(ret_manifests->list) + json_array_size(ret_manifests->damaged) != 0 ||
            RF_FAIL(&worker->error, RF_NOT_FOUND, "%s has no finished backup",
                    worker->repository.bucket->place));
}

bool rf_backup_verify(struct rf_worker *worker)
{
    struct rf_documents manifests = {0};
    json_t             *results = json_array();
    bool                good = choose(worker, &manifests);
    struct verification verification = {.problems = manifests.damaged};
    good = good && verify_backups(worker, &verification, manifests.list, results);
    size_t n_of_backups = json_array_size(verification.problems), n_batches = 0;
    good = good &&
           (is_for_one(worker->pool->options) ||
            rf_log_verify(worker, verification.problems, &n_batches)) &&
           report(worker, results, verification.problems, n_of_backups, n_batches);
    rf_id_set_fini(&verification.sound);
    rf_documents_fini(&manifests);
    json_decref(results);
    return good;
}
