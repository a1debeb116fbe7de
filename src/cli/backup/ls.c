/* The command backup ls. */
#include "cli/backup/pool.h"
#include "cli/backup/log/intervals.h"
#include "cli/backup/manifest.h"
#include "cli/backup/operations.h"
#include "cli/term/output.h"

#define ROW "%-23s %-12s %-21s %10s %10s %10s  %s\n"
#define TABLES_SHOWN 5u

/* Returns the summary of a backup, with the names of the tables in its catalog, and its recoverable intervals if the log is archived. */
static json_t *describe(struct rf_worker *worker, struct rf_archive *archive, json_t *manifest,
                        json_t *problems)
{
    json_t *summary = rf_manifest_summary(manifest);
    if (worker->repository.locked) {
        return summary;
    }
    json_t *catalog = rf_catalog_load(&worker->repository, manifest, &worker->error);
    json_t *tables = json_object_get(catalog, "tables");
    json_t *names = json_array();
    if (catalog == NULL) {
        json_array_append_new(problems, json_string_nocheck(worker->error.text));
    }
    for (size_t t = 0; t < json_array_size(tables); t++) {
        json_array_append(names, json_object_get(json_array_get(tables, t), "name"));
    }
    json_object_set_new(summary, "table_names", names);
    rf_summary_add_warnings(summary, catalog);
    if (catalog != NULL && archive->n != 0 &&
        json_object_set_new(summary, "recoverable",
                            rf_intervals_of_backup(worker, archive, manifest, catalog)) != 0) {
        json_array_append_new(problems, json_string_nocheck(worker->error.text));
    }
    json_decref(catalog);
    return summary;
}

static void print_backup(json_t *backup)
{
    char    items[24], size[32], uploaded[32], tables[TABLES_SHOWN * 66 + 32] = "";
    json_t *names = json_object_get(backup, "table_names");
    size_t  n = 0;
    int     at = 0;
    for (; n < json_array_size(names) && n < TABLES_SHOWN; n++) {
        at += snprintf(tables + at, sizeof(tables) - (size_t)at, "%s%.63s", n == 0 ? "" : ", ",
                       json_string_value(json_array_get(names, n)));
    }
    if (n == 0 || n < rf_member_u64(backup, "tables")) {
        snprintf(tables + at, sizeof(tables) - (size_t)at, "%s%llu%s", n == 0 ? "" : " and ",
                 (unsigned long long)(rf_member_u64(backup, "tables") - n), n == 0 ? "" : " more");
    }
    snprintf(items, sizeof(items), "%llu", (unsigned long long)rf_member_u64(backup, "items"));
    printf(ROW, rf_cli_text(backup, "name"), rf_cli_text(backup, "cluster"),
           rf_cli_text(backup, "ended"), items,
           rf_output_size(size, rf_member_u64(backup, "bytes")),
           rf_output_size(uploaded, rf_member_u64(backup, "uploaded_bytes")), tables);
    rf_summary_print_warnings(backup);
    rf_intervals_print(json_object_get(backup, "recoverable"));
}

static void print(json_t *backups, json_t *unfinished)
{
    printf(ROW, "BACKUP", "CLUSTER", "ENDED", "ITEMS", "SIZE", "UPLOADED", "TABLES");
    for (size_t i = 0; i < json_array_size(backups); i++) {
        print_backup(json_array_get(backups, i));
    }
    for (size_t i = 0; i < json_array_size(unfinished); i++) {
        json_t *one = json_array_get(unfinished, i);
        printf("%-23s %-12s unfinished, begun at %s\n", rf_cli_text(one, "name"),
               rf_cli_text(one, "cluster"), rf_cli_text(one, "started"));
    }
}

/* True if the same cluster has finished a complete backup since this checkpoint last made progress. Such a checkpoint is obsolete,
 * and a prune will delete it. */
static bool is_superseded(const json_t *checkpoint, const json_t *manifests)
{
    bool found = false;
    for (size_t i = 0; i < json_array_size(manifests) && !found; i++) {
        const json_t *manifest = json_array_get(manifests, i);
        found = rf_same_member(manifest, checkpoint, "cluster_id") && !rf_is_degraded(manifest) &&
                rf_document_sequence(manifest) > rf_document_sequence(checkpoint) &&
                rf_member_u64(manifest, "started_ms") > rf_member_u64(checkpoint, "saved_ms");
    }
    return found;
}

static bool show(struct rf_worker *worker, struct rf_archive *archive,
                 const struct rf_documents *manifests, const json_t *checkpoints)
{
    json_t *backups = json_array(), *unfinished = json_array();
    json_t *problems = manifests->damaged;
    for (size_t i = 0; i < json_array_size(manifests->list); i++) {
        json_array_append_new(
            backups, describe(worker, archive, json_array_get(manifests->list, i), problems));
    }
    for (size_t i = 0; i < json_array_size(checkpoints); i++) {
        const char *name = rf_cli_text(json_array_get(checkpoints, i), "name");
        if (rf_find_named(backups, name) == NULL && rf_find_named(unfinished, name) == NULL &&
            !is_superseded(json_array_get(checkpoints, i), manifests->list)) {
            json_array_append_new(unfinished, rf_manifest_summary(json_array_get(checkpoints, i)));
        }
    }
    if (worker->pool->cli->json) {
        (void)rf_cli_print_json(json_pack("{sOsOsO}", "backups", backups, "unfinished", unfinished,
                                          "problems", problems));
    } else {
        print(backups, unfinished);
    }
    if (worker->repository.locked && archive->n != 0) {
        rf_notice("the recoverable intervals are shown only with --encryption-key");
    }
    json_decref(backups);
    json_decref(unfinished);
    for (size_t i = 0; i < json_array_size(problems); i++) {
        rf_notice("%s", json_string_value(json_array_get(problems, i)));
    }
    return json_array_size(problems) == 0 ||
           RF_FAIL(&worker->error, RF_CORRUPT, "not all backups can be read");
}

bool rf_backup_list(struct rf_worker *worker)
{
    struct rf_documents manifests = {0}, checkpoints = {0};
    struct rf_archive   archive = {0};
    bool                good =
        rf_documents_load(&worker->repository, RF_CHECKPOINTS, &checkpoints, &worker->error) &&
        rf_documents_load(&worker->repository, RF_MANIFESTS, &manifests, &worker->error) &&
        rf_archive_list(&worker->repository, &archive, &worker->error) &&
        show(worker, &archive, &manifests, checkpoints.list);
    rf_archive_fini(&archive);
    rf_documents_fini(&manifests);
    rf_documents_fini(&checkpoints);
    return good;
}
