#include "cli/backup/log/upkeep.h"

#include <stdlib.h>

#include "base/hash.h"
#include "cli/backup/log/coverage.h"
#include "cli/backup/log/replay.h"
#include "cli/backup/manifest.h"
#include "io/clock.h"

#define OWNER_FOLDER (sizeof(RF_LOG_OBJECTS) + 2 * RF_OWNER) /* length of "log/objects/OWNER/" */
#define GARBAGE_MAX 10000u /* names that are collected before they are deleted */

/* ---- Verifying ------------------------------------------------------------------------------ */

struct verification {
    struct rf_archive    archive;
    struct rf_log_replay all; /* collects the objects of all tables */
    json_t              *problems;
};

/* Records worker->error as a problem. Returns false if the server was unavailable, because the archive may then be intact. */
static bool note_problem(struct rf_worker *worker, struct verification *verification)
{
    if (worker->repository.bucket->unavailable) {
        return false;
    }
    pthread_mutex_lock(&worker->pool->lock);
    json_array_append_new(verification->problems, json_string_nocheck(worker->error.text));
    pthread_mutex_unlock(&worker->pool->lock);
    return true;
}

static bool verify_batch(struct rf_worker *worker, void *user, size_t i)
{
    struct verification        *verification = user;
    const struct rf_batch_name *name = &verification->archive.names[i];
    const struct rf_batch_name *before = rf_archive_before(&verification->archive, name);
    struct rf_archive           own = {0}; /* the shared one must not cache for several threads */
    json_t *batch = rf_batch_load(&worker->repository, &own, name, &worker->error), *objects = NULL;
    const char *id = NULL;
    char        path[RF_OBJECT_NAME];
    bool        good = true;
    pthread_mutex_lock(&worker->pool->lock);
    json_object_foreach (json_object_get(batch, "rows"), id, objects) {
        good = good && (rf_log_replay_add(&verification->all, objects) ||
                        RF_FAIL_NO_MEMORY(&worker->error));
    }
    pthread_mutex_unlock(&worker->pool->lock);
    good = good && (batch != NULL || note_problem(worker, verification));
    json_decref(batch);
    rf_archive_fini(&own);
    /* A prune deletes the oldest batches, so a predecessor that is missing after an older batch was lost. */
    while (before != NULL && before->id > name->previous) {
        before = rf_archive_before(&verification->archive, before);
    }
    if (good && before != NULL && before->id != name->previous) {
        rf_batch_path(name, path);
        rf_err_set(&worker->error, RF_CORRUPT, "the batch before %s/%s is missing",
                   worker->repository.bucket->place, path);
        good = note_problem(worker, verification);
    }
    return good;
}

static bool verify_object(struct rf_worker *worker, void *user, size_t i)
{
    struct verification *verification = user;
    return rf_log_replay_verify(worker, &verification->all, i) ||
           note_problem(worker, verification);
}

bool rf_log_verify(struct rf_worker *worker, json_t *problems, size_t *ret_n_batches)
{
    struct verification verification = {.all.until_ms = UINT64_MAX, .problems = problems};
    bool good = rf_archive_list(&worker->repository, &verification.archive, &worker->error) &&
                rf_pool_run(worker, "verifying the log", verification.archive.n, verify_batch,
                            &verification);
    good =
        good && rf_pool_run(worker, "verifying the log", rf_refs_count(&verification.all.objects),
                            verify_object, &verification);
    *ret_n_batches = verification.archive.n;
    rf_archive_fini(&verification.archive);
    rf_log_replay_fini(&verification.all);
    return good;
}

/* ---- Pruning -------------------------------------------------------------------------------- */

struct pruning {
    struct rf_worker     *worker;
    struct rf_id_set      kept, deleted; /* hashes of the ids of batches */
    uint64_t              oldest_kept;   /* of all clusters; 0: none is kept */
    struct rf_buf         garbage;       /* names, RF_OBJECT_NAME bytes each */
    struct rf_log_pruned *pruned;
};

static uint64_t hash_of(uint64_t id)
{
    return rf_hash64(rf_slice(&id, sizeof(id)), 0);
}

/* Removes the backup's tables from `lacking`. Returns true if it had one of them. */
static bool fills_lack(const json_t *backup, json_t *lacking)
{
    const json_t *tables = json_object_get(backup, "table_names");
    bool          fills = false;
    for (size_t t = 0; t < json_array_size(tables); t++) {
        fills =
            json_object_del(lacking, json_string_value(json_array_get(tables, t))) == 0 || fills;
    }
    return fills;
}

/* Returns the time from which a cluster's log is needed. With --keep-log, each table needs only its last backup before the period. Without any backup
 * it is a week ago, for a first backup that is still to come. */
static uint64_t needed_since_ms(const struct rf_backup_options *options, const json_t *backups,
                                const json_t *held, uint64_t cluster)
{
    uint64_t now_ms = rf_clock_now().wall_ms, since_ms = UINT64_MAX;
    json_t  *lacking = NULL; /* the tables that the last backup before the period has left out */
    for (size_t i = json_array_size(backups); i-- > 0;) {
        const json_t *backup = json_array_get(backups, i);
        uint64_t      ended_ms = rf_member_u64(backup, "ended_ms");
        if (rf_member_hex(backup, "cluster_id") != cluster || !rf_backup_has_floor(backup)) {
            continue;
        }
        bool is_old = options->keep_log_ms != RF_NOT_GIVEN && ended_ms != 0 &&
                      ended_ms + (uint64_t)options->keep_log_ms <= now_ms;
        bool is_needed = !is_old || lacking == NULL ||
                         (!rf_is_degraded(backup) && fills_lack(backup, lacking)) ||
                         json_object_get(held, rf_cli_text(backup, "name")) != NULL;
        if (is_old && lacking == NULL && !rf_is_degraded(backup)) {
            lacking = json_copy(json_object_get(backup, "left_out"));
        }
        if (is_needed && rf_backup_log_start_ms(backup) < since_ms) {
            since_ms = rf_backup_log_start_ms(backup);
        }
    }
    json_decref(lacking);
    return since_ms != UINT64_MAX ? since_ms : now_ms - RF_ABANDONED_MS;
}

/* Returns the id of the cluster's oldest batch that stays. The batch that was running at `since_ms` is needed too.
 * @param newest stays, because the next run continues from it, unless the cluster has had no backup and no run for a week */
static uint64_t find_oldest_kept(const struct rf_archive    *archive,
                                 const struct rf_batch_name *newest, uint64_t since_ms,
                                 bool has_backup)
{
    uint64_t oldest = has_backup ? newest->id : UINT64_MAX;
    for (const struct rf_batch_name *name = newest;
         name != NULL && rf_batch_ms(name->id) >= since_ms;
         name = rf_archive_before(archive, name)) {
        uint64_t first = name->previous != 0 ? name->previous : name->id;
        oldest = first < oldest ? first : oldest;
    }
    return oldest;
}

static bool has_backup(const json_t *backups, uint64_t cluster)
{
    bool has = false;
    for (size_t i = 0; !has && i < json_array_size(backups); i++) {
        has = rf_member_hex(json_array_get(backups, i), "cluster_id") == cluster;
    }
    return has;
}

static bool delete_name(struct rf_worker *worker, const char *name)
{
    struct rf_bucket *bucket = worker->repository.bucket;
    return worker->pool->options->dry_run || bucket->ops->remove(bucket, name, &worker->error);
}

/* Deletes documents one by one from the oldest on, so that an interruption leaves no gap. */
static bool delete_batches(struct pruning *pruning, const struct rf_archive *archive,
                           const json_t *backups, const json_t *held)
{
    struct rf_worker *worker = pruning->worker;
    uint64_t          oldest_kept = 0;
    bool              good = true;
    for (size_t i = 0; good && i < archive->n; i++) {
        const struct rf_batch_name *name = &archive->names[i];
        char                        path[RF_OBJECT_NAME];
        if (rf_archive_before(archive, name) == NULL) {
            oldest_kept = find_oldest_kept(
                archive, rf_archive_newest(archive, name->cluster, UINT64_MAX),
                needed_since_ms(worker->pool->options, backups, held, name->cluster),
                has_backup(backups, name->cluster));
        }
        bool stays = name->id >= oldest_kept;
        if (stays && (pruning->oldest_kept == 0 || name->id < pruning->oldest_kept)) {
            pruning->oldest_kept = name->id;
        }
        rf_batch_path(name, path);
        pruning->pruned->n_batches += !stays;
        good = (rf_id_set_add(stays ? &pruning->kept : &pruning->deleted, hash_of(name->id)) ||
                RF_FAIL_NO_MEMORY(&worker->error)) &&
               (stays || (rf_pool_goes_on(worker) && delete_name(worker, path)));
    }
    return good;
}

static bool delete_object(struct rf_worker *worker, void *user, size_t i)
{
    const struct pruning *pruning = user;
    return delete_name(worker, (const char *)pruning->garbage.data + i * RF_OBJECT_NAME);
}

static bool delete_garbage(struct pruning *pruning)
{
    bool good = (!pruning->garbage.failed || RF_FAIL_NO_MEMORY(&pruning->worker->error)) &&
                rf_pool_run(pruning->worker, "deleting", pruning->garbage.size / RF_OBJECT_NAME,
                            delete_object, pruning);
    rf_buf_clear(&pruning->garbage);
    return good;
}

/* An object without a batch may belong to a run that is still working, so it stays until it is older than everything that is kept. */
static bool sweep_object(void *user, const char *name, uint64_t size, struct rf_err *error)
{
    struct pruning *pruning = user;
    char           *end = NULL, padded[RF_OBJECT_NAME] = "";
    uint64_t        id = strtoull(name + strlen(RF_LOG_OBJECTS), &end, 16);
    (void)error; /* `error` is worker->error, which is set directly */
    if (end != name + OWNER_FOLDER - 1 || *end != '/' ||
        strlen(name) < OWNER_FOLDER + 2 * RF_SHA256 || rf_id_set_has(&pruning->kept, hash_of(id)) ||
        !(rf_id_set_has(&pruning->deleted, hash_of(id)) || id < pruning->oldest_kept ||
          rf_batch_ms(id) + RF_ABANDONED_MS < rf_clock_now().wall_ms)) {
        return true;
    }
    snprintf(padded, sizeof(padded), "%s", name);
    rf_buf_append(&pruning->garbage, padded, sizeof(padded));
    pruning->pruned->n_objects++;
    pruning->pruned->bytes += size;
    return pruning->garbage.size < GARBAGE_MAX * RF_OBJECT_NAME || delete_garbage(pruning);
}

bool rf_log_prune(struct rf_worker *worker, const json_t *backups, const json_t *held,
                  struct rf_log_pruned *ret_pruned)
{
    struct rf_bucket *bucket = worker->repository.bucket;
    struct pruning    pruning = {worker, .pruned = ret_pruned};
    struct rf_archive archive;
    bool              good =
        rf_archive_list(&worker->repository, &archive, &worker->error) &&
        delete_batches(&pruning, &archive, backups, held) &&
        bucket->ops->list(bucket, RF_LOG_OBJECTS, 1, sweep_object, &pruning, &worker->error) &&
        delete_garbage(&pruning);
    rf_archive_fini(&archive);
    rf_id_set_fini(&pruning.kept);
    rf_id_set_fini(&pruning.deleted);
    rf_buf_fini(&pruning.garbage);
    return good;
}
