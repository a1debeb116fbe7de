/* The command `backup prune`, a mark-and-sweep garbage collector. It takes no lock, so only the order of its steps protects a concurrent backup. A
 * backup writes its checkpoint before any object, and its manifest before it deletes the checkpoint. Prune lists objects, then checkpoints, then
 * manifests, so it sees a checkpoint or a manifest for the writer of every listed object. Objects written later are not touched. */
#include "base/hash.h"
#include "base/hex.h"
#include "cli/backup/pool.h"
#include "cli/backup/index.h"
#include "cli/backup/log/upkeep.h"
#include "cli/backup/manifest.h"
#include "cli/backup/operations.h"
#include "cli/backup/retention.h"
#include "io/clock.h"

#define OWNER_FOLDER (sizeof(RF_DATA) + 2 * RF_OWNER) /* length of "data/OWNER/" */

struct pruning {
    struct rf_worker    *worker;
    struct rf_id_set     present;        /* the objects that existed when the prune started */
    struct rf_id_set     unfinished;     /* unfinished backups, which may still write objects */
    struct rf_id_set     needed;         /* the objects that must be kept */
    struct rf_refs       indexes;        /* the needed objects that are indexes */
    json_t              *kept, *removed; /* names of backups */
    json_t              *reasons;        /* why each kept backup stays (retention.h) */
    json_t              *doomed;         /* names of the documents to delete */
    json_t              *staying;        /* the manifests and checkpoints that are kept */
    json_t              *held; /* has a member for each backup that a restore is reading */
    struct rf_log_pruned log;
    /* Names of the objects to delete, RF_OBJECT_NAME bytes each. */
    struct rf_buf garbage;
    uint64_t      n_objects, bytes;
};

/* Extracts the owning backup from an object's name. Returns false if the object does not belong to a backup, in which case it is kept. */
static bool owner_of(const char *name, uint64_t *ret_owner)
{
    uint8_t owner[RF_OWNER], hash[RF_SHA256];
    bool    ours = strlen(name) >= OWNER_FOLDER + 2 * RF_SHA256 && name[OWNER_FOLDER - 1] == '/' &&
                   rf_hex_read(name + strlen(RF_DATA), RF_OWNER, owner) &&
                   rf_hex_read(name + OWNER_FOLDER, RF_SHA256, hash);
    *ret_owner = ours ? rf_hash64(rf_slice(owner, RF_OWNER), 0) : 0;
    return ours;
}

static bool note_object(void *user, const char *name, uint64_t size, struct rf_err *error)
{
    struct pruning *pruning = user;
    uint64_t        owner = 0;
    (void)size;
    return !owner_of(name, &owner) || rf_id_set_add(&pruning->present, rf_object_id(name, 0)) ||
           RF_FAIL_NO_MEMORY(error);
}

/* ---- Marking -------------------------------------------------------------------------------- */

/* Returns an object's id, computed from its name without its size. A needed object with a wrong size is thus kept too, since it may
 * still be repaired. */
static uint64_t id_of(const struct rf_ref *ref)
{
    char name[RF_OBJECT_NAME];
    rf_ref_name(ref, name);
    return rf_object_id(name, 0);
}

static bool need_index(struct pruning *pruning, const struct rf_ref *ref)
{
    if (rf_ref_size(ref) == 0 || rf_id_set_has(&pruning->needed, id_of(ref))) {
        return true;
    }
    rf_buf_append(&pruning->indexes.bytes, ref, sizeof(*ref));
    return (rf_id_set_add(&pruning->needed, id_of(ref)) && !pruning->indexes.bytes.failed) ||
           RF_FAIL_NO_MEMORY(&pruning->worker->error);
}

static bool mark_index(struct rf_worker *worker, void *user, size_t i)
{
    struct pruning *pruning = user;
    struct rf_index index;
    bool good = rf_index_load(&worker->repository, rf_refs_at(&pruning->indexes, i), &index,
                              &worker->error);
    pthread_mutex_lock(&worker->pool->lock);
    for (size_t u = 0; good && u < index.n; u++) {
        const struct rf_ref *ref = NULL;
        for (size_t o = 0; good && (ref = rf_unit_object(&index.units[u], o)) != NULL; o++) {
            good = rf_id_set_add(&pruning->needed, id_of(ref)) || RF_FAIL_NO_MEMORY(&worker->error);
        }
    }
    pthread_mutex_unlock(&worker->pool->lock);
    rf_index_fini(&index);
    return good;
}

/* Adds to the manifest what rf_log_prune needs to know of its catalog. */
static bool name_tables(json_t *manifest, const json_t *catalog)
{
    json_t *names = json_array(), *left_out = json_object(), *table = NULL;
    size_t  t = 0;
    bool    good = json_object_update_new(
                       manifest, json_pack("{soso}", "table_names", names, "left_out", left_out)) == 0;
    json_array_foreach (json_object_get(catalog, "tables"), t, table) {
        good = good && json_array_append(names, json_object_get(table, "name")) == 0;
    }
    json_array_foreach (json_object_get(catalog, "left_out"), t, table) {
        good = good && json_object_set_new(left_out, rf_cli_text(table, "name"), json_true()) == 0;
    }
    return good;
}

static bool keep_finished(struct pruning *pruning, json_t *manifest)
{
    struct rf_worker *worker = pruning->worker;
    struct rf_ref     ref;
    json_t           *catalog = rf_catalog_load(&worker->repository, manifest, &worker->error);
    json_t           *tables = json_object_get(catalog, "tables");
    bool good = catalog != NULL && rf_ref_of_json(json_object_get(manifest, "catalog"), &ref) &&
                ((rf_id_set_add(&pruning->needed, id_of(&ref)) && name_tables(manifest, catalog)) ||
                 RF_FAIL_NO_MEMORY(&worker->error));
    for (size_t t = 0; good && t < json_array_size(tables); t++) {
        for (size_t s = 0; good && s < rf_catalog_n_slices(json_array_get(tables, t)); s++) {
            ref = rf_catalog_index(json_array_get(tables, t), s);
            good = need_index(pruning, &ref);
        }
    }
    json_decref(catalog);
    return good;
}

static bool keep_unfinished(struct pruning *pruning, json_t *checkpoint)
{
    const char *key = NULL;
    json_t     *slice = NULL;
    uint8_t     owner[RF_OWNER];
    rf_owner_of(rf_cli_text(checkpoint, "name"), owner);
    bool good = rf_id_set_add(&pruning->unfinished, rf_hash64(rf_slice(owner, RF_OWNER), 0)) ||
                RF_FAIL_NO_MEMORY(&pruning->worker->error);
    json_object_foreach (json_object_get(checkpoint, "slices"), key, slice) {
        struct rf_ref ref;
        good = good && (!rf_ref_of_json(json_object_get(slice, "index"), &ref) ||
                        need_index(pruning, &ref));
    }
    return good;
}

static bool doom(struct pruning *pruning, const char *document)
{
    return json_array_append_new(pruning->doomed, json_string(document)) == 0 ||
           RF_FAIL_NO_MEMORY(&pruning->worker->error);
}

static bool note_staying(struct pruning *pruning, json_t *document)
{
    return json_array_append(pruning->staying, document) == 0 ||
           RF_FAIL_NO_MEMORY(&pruning->worker->error);
}

static bool note_holds(struct pruning *pruning, const json_t *holds)
{
    char name[RF_OBJECT_NAME];
    bool good = true;
    for (size_t i = 0; good && i < json_array_size(holds); i++) {
        json_t *hold = json_array_get(holds, i);
        rf_document_name(RF_HOLDS, hold, name);
        good = rf_member_u64(hold, "saved_ms") + RF_ABANDONED_MS <= rf_clock_now().wall_ms
                   ? doom(pruning, name)
                   : (rf_retention_hold(pruning->reasons, rf_cli_text(hold, "name")) &&
                      rf_retention_hold(pruning->held, rf_cli_text(hold, "name"))) ||
                         RF_FAIL_NO_MEMORY(&pruning->worker->error);
    }
    return good;
}

static bool mark(struct pruning *pruning, const json_t *manifests, const json_t *checkpoints)
{
    uint64_t now_ms = rf_clock_now().wall_ms;
    char     name[RF_OBJECT_NAME];
    bool     good = rf_retention_choose(pruning->worker, manifests, pruning->reasons);
    for (size_t i = 0; good && i < json_array_size(manifests); i++) {
        json_t *manifest = json_array_get(manifests, i);
        json_t *reason = json_object_get(pruning->reasons, rf_cli_text(manifest, "name"));
        bool    stays = reason != NULL;
        if (json_string_length(reason) != 0) {
            rf_notice("the backup %s stays: %s", rf_cli_text(manifest, "name"),
                      json_string_value(reason));
        }
        json_array_append(stays ? pruning->kept : pruning->removed,
                          json_object_get(manifest, "name"));
        rf_document_name(RF_MANIFESTS, manifest, name);
        good = stays ? note_staying(pruning, manifest) && keep_finished(pruning, manifest)
                     : doom(pruning, name);
    }
    for (size_t i = 0; good && i < json_array_size(checkpoints); i++) {
        json_t *checkpoint = json_array_get(checkpoints, i);
        bool    stays = rf_member_u64(checkpoint, "saved_ms") + RF_ABANDONED_MS > now_ms &&
                        rf_find_named(manifests, rf_cli_text(checkpoint, "name")) == NULL;
        rf_document_name(RF_CHECKPOINTS, checkpoint, name);
        good = stays ? note_staying(pruning, checkpoint) && keep_unfinished(pruning, checkpoint)
                     : doom(pruning, name);
    }
    return good && rf_pool_run(pruning->worker, "reading indexes", rf_refs_count(&pruning->indexes),
                               mark_index, pruning);
}

/* The mark phase. It fails if any backup cannot be read, because the objects that this backup needs are then unknown. */
static bool mark_all(struct pruning *pruning)
{
    struct rf_worker   *worker = pruning->worker;
    struct rf_bucket   *bucket = worker->repository.bucket;
    struct rf_documents manifests = {0}, checkpoints = {0}, holds = {0};
    bool                good =
        bucket->ops->list(bucket, RF_DATA, 1, note_object, pruning, &worker->error) &&
        rf_documents_load(&worker->repository, RF_CHECKPOINTS, &checkpoints, &worker->error) &&
        rf_documents_load(&worker->repository, RF_MANIFESTS, &manifests, &worker->error) &&
        rf_documents_load(&worker->repository, RF_HOLDS, &holds, &worker->error);
    json_array_extend(manifests.damaged, holds.damaged);
    json_array_extend(manifests.damaged, checkpoints.damaged);
    if (good && json_array_size(manifests.damaged) != 0) {
        good = RF_FAIL(&worker->error, RF_CONFLICT, "%s",
                       json_string_value(json_array_get(manifests.damaged, 0)));
    }
    bool none = json_array_size(manifests.list) + json_array_size(checkpoints.list) == 0;
    if (good && (manifests.vanished || (none && pruning->present.n != 0))) {
        good = RF_FAIL(
            &worker->error, RF_CONFLICT,
            "%s/" RF_MANIFESTS
            " lacks a manifest: another prune may be running, or the repository is being copied",
            bucket->place);
    }
    good =
        good && note_holds(pruning, holds.list) && mark(pruning, manifests.list, checkpoints.list);
    if (!good) {
        rf_err_set(
            &worker->error, worker->error.rc,
            "%s. Nothing was deleted. To discard a corrupt backup, delete its file in " RF_MANIFESTS
            " or " RF_CHECKPOINTS,
            worker->error.text);
    }
    rf_documents_fini(&manifests);
    rf_documents_fini(&checkpoints);
    rf_documents_fini(&holds);
    return good;
}

/* ---- Sweeping ------------------------------------------------------------------------------- */

static bool delete_name(struct rf_worker *worker, const char *name)
{
    struct rf_bucket *bucket = worker->repository.bucket;
    return worker->pool->options->dry_run || bucket->ops->remove(bucket, name, &worker->error);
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

static bool sweep_object(void *user, const char *name, uint64_t size, struct rf_err *error)
{
    struct pruning *pruning = user;
    uint64_t        owner = 0;
    char            padded[RF_OBJECT_NAME] = "";
    (void)error; /* `error` is worker->error, which is set directly */
    if (!owner_of(name, &owner) || !rf_id_set_has(&pruning->present, rf_object_id(name, 0)) ||
        rf_id_set_has(&pruning->unfinished, owner) ||
        rf_id_set_has(&pruning->needed, rf_object_id(name, 0))) {
        return true;
    }
    snprintf(padded, sizeof(padded), "%s", name);
    rf_buf_append(&pruning->garbage, padded, sizeof(padded));
    pruning->n_objects++;
    pruning->bytes += size;
    return pruning->garbage.size < 10000 * RF_OBJECT_NAME || delete_garbage(pruning);
}

/* The sweep phase. Manifests are deleted first, so that an interruption leaves no manifest without its objects. */
static bool sweep(struct pruning *pruning)
{
    struct rf_worker *worker = pruning->worker;
    struct rf_bucket *bucket = worker->repository.bucket;
    for (size_t i = 0; i < json_array_size(pruning->doomed); i++) {
        if (!delete_name(worker, json_string_value(json_array_get(pruning->doomed, i)))) {
            return false;
        }
    }
    return bucket->ops->list(bucket, RF_DATA, 1, sweep_object, pruning, &worker->error) &&
           delete_garbage(pruning) &&
           rf_log_prune(worker, pruning->staying, pruning->held, &pruning->log);
}

static void report(const struct pruning *pruning)
{
    const struct rf_backup_options *options = pruning->worker->pool->options;
    char                            size[32];
    uint64_t                        bytes = pruning->bytes + pruning->log.bytes;
    uint64_t                        n_objects = pruning->n_objects + pruning->log.n_objects;
    if (pruning->worker->pool->cli->json) {
        (void)rf_cli_print_json(json_pack(
            "{sOsOsIsIsIsb}", "removed", pruning->removed, "kept", pruning->kept, "log_batches",
            (json_int_t)pruning->log.n_batches, "objects", (json_int_t)n_objects, "freed_bytes",
            (json_int_t)bytes, "dry_run", options->dry_run));
        return;
    }
    for (size_t i = 0; i < json_array_size(pruning->removed); i++) {
        printf("backup %s %s\n", json_string_value(json_array_get(pruning->removed, i)),
               options->dry_run ? "would be deleted" : "is deleted");
    }
    if (pruning->log.n_batches != 0) {
        printf("batches of the log archive %s: %llu\n", options->dry_run ? "to delete" : "deleted",
               (unsigned long long)pruning->log.n_batches);
    }
    printf("%s %s; %zu backup%s\n", rf_output_size(size, bytes),
           options->dry_run ? "would be freed" : "freed", json_array_size(pruning->kept),
           json_array_size(pruning->kept) == 1 ? " stays" : "s stay");
}

bool rf_backup_prune(struct rf_worker *worker)
{
    struct pruning pruning = {.worker = worker,
                              .kept = json_array(),
                              .removed = json_array(),
                              .doomed = json_array(),
                              .staying = json_array(),
                              .held = json_object(),
                              .reasons = json_object()};
    bool           good = mark_all(&pruning) && sweep(&pruning);
    if (good) {
        report(&pruning);
    }
    rf_id_set_fini(&pruning.present);
    rf_id_set_fini(&pruning.unfinished);
    rf_id_set_fini(&pruning.needed);
    rf_buf_fini(&pruning.indexes.bytes);
    rf_buf_fini(&pruning.garbage);
    json_decref(pruning.kept);
    json_decref(pruning.removed);
    json_decref(pruning.doomed);
    json_decref(pruning.staying);
    json_decref(pruning.held);
    json_decref(pruning.reasons);
    return good;
}
