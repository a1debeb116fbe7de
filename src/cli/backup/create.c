/* The command backup create. */
#include "base/hash.h"
#include "base/mem.h"
#include "cli/backup/ask.h"
#include "cli/backup/checkpoint.h"
#include "cli/backup/index.h"
#include "cli/backup/metrics_file.h"
#include "cli/backup/operations.h"
#include "cli/backup/selection.h"
#include "ring/member.h"

#define PASSES_MAX 3 /* limit of extra passes for tables created during the backup */

/* The totals of a finished slice, or of several. */
struct totals {
    uint64_t units, items, bytes, stored;
    uint64_t n_degraded; /* slices that were read from too few replicas */
};

struct creation {
    json_t          *first;     /* the inventory at the start */
    json_t          *inventory; /* the latest inventory */
    json_t          *tables;    /* the tables that the current pass backs up */
    size_t           n_slices;  /* slices per table */
    bool             only_share;
    json_t          *checkpoint; /* protected by the pool's lock while workers run */
    struct rf_id_set objects;
    struct totals   *totals; /* one entry for each slice of `tables` */
    json_t *unreadable; /* names of selected tables that are left out because of their plugins */
};

static bool list_objects(struct rf_worker *worker, struct creation *creation)
{
    rf_id_set_fini(&creation->objects);
    return rf_objects_list(&worker->repository, &creation->objects, &worker->error);
}

static bool is_finished(const struct creation *creation, json_t *table)
{
    bool done = true;
    for (size_t s = 0; s < creation->n_slices && done; s++) {
        done = rf_checkpoint_get(creation->checkpoint, table, s).done;
    }
    return done;
}

enum choice { ALL_TABLES, UNFINISHED_TABLES, FINISHED_TABLES };

/* Sets creation->tables. Tables that are being restored are skipped, because no client has written to them yet. Tables that
 * lack a working plugin are not read, so that one of them does not leave all others without a backup. */
static bool choose_tables(struct rf_worker *worker, struct creation *creation, enum choice choice)
{
    json_t *all = json_object_get(creation->inventory, "tables");
    json_decref(creation->tables);
    creation->tables = json_array();
    for (size_t t = 0; t < json_array_size(all); t++) {
        json_t *table = json_array_get(all, t);
        bool    chosen =
            !json_is_true(json_object_get(table, "restoring")) &&
            rf_selection_has(worker->pool->options, table) &&
            (choice == FINISHED_TABLES ||
             !rf_selection_is_unreadable(worker->pool->options, table)) &&
            (choice == ALL_TABLES || is_finished(creation, table) == (choice == FINISHED_TABLES));
        if (chosen && json_array_append(creation->tables, table) != 0) {
            return RF_FAIL_NO_MEMORY(&worker->error);
        }
    }
    return true;
}

/* ---- Reading -------------------------------------------------------------------------------- */

static void count_upload(struct rf_worker *worker, json_t *checkpoint)
{
    uint64_t sum = rf_member_u64(checkpoint, "uploaded_bytes") + worker->repository.written;
    worker->repository.written = 0;
    json_object_set_new(checkpoint, "uploaded_bytes", json_integer((json_int_t)sum));
}

static bool save_slice(struct rf_worker *worker, const struct rf_backup_task *task)
{
    json_t *checkpoint = ((const struct creation *)task->user)->checkpoint;
    bool    due = rf_pool_time_to_save(worker->pool);
    pthread_mutex_lock(&worker->pool->lock);
    count_upload(worker, checkpoint);
    bool good = (rf_checkpoint_set(checkpoint, task->table, task->partition, &task->state) ||
                 RF_FAIL_NO_MEMORY(&worker->error)) &&
                (!due || rf_checkpoint_save(worker, checkpoint));
    pthread_mutex_unlock(&worker->pool->lock);
    return good;
}

/* True if this process (--share) backs up this storage partition of the table. The choice depends on the table's name and not on its index, because the
 * processes may see different lists of tables. */
static bool is_own(const struct rf_backup_options *options, json_t *table, size_t partition)
{
    uint64_t first = rf_hash64(rf_slice_str(rf_cli_text(table, "name")), 0) >> 32;
    return (first + partition) % (uint64_t)options->shares == (uint64_t)options->share - 1;
}

static bool back_up_slice(struct rf_worker *worker, void *user, size_t i)
{
    struct creation *creation = user;
    size_t           n_owners = json_array_size(json_object_get(creation->inventory, "owners"));
    struct rf_backup_task task = {.table = json_array_get(creation->tables, i / creation->n_slices),
                                  .partition = (uint32_t)(i % creation->n_slices),
                                  .inventory = creation->first,
                                  .objects = &creation->objects,
                                  .save = save_slice,
                                  .user = creation};
    if (creation->only_share && !is_own(worker->pool->options, task.table, task.partition)) {
        return true;
    }
    task.copies = rf_member_u64(
        task.table, json_object_get(task.table, "serving") != NULL ? "serving" : "copies");
    task.copies = task.copies < n_owners ? task.copies : n_owners;
    pthread_mutex_lock(&worker->pool->lock);
    task.base_ms = rf_member_u64(creation->checkpoint, "base_ms");
    task.state = rf_checkpoint_get(creation->checkpoint, task.table, task.partition);
    pthread_mutex_unlock(&worker->pool->lock);
    return rf_back_up_slice(worker, &task);
}

static bool read_tables(struct rf_worker *worker, struct creation *creation)
{
    size_t   n = json_array_size(creation->tables) * creation->n_slices;
    uint64_t shares = creation->only_share ? (uint64_t)worker->pool->options->shares : 1;
    atomic_store(&worker->pool->total, n * RF_SLICE_STEPS / shares);
    return list_objects(worker, creation) &&
           rf_pool_run(worker, "backing up", n, back_up_slice, creation);
}

/* Finishes what the first pass missed. It rereads the table definitions after the rows, because an earlier definition might have a shorter max_ttl than
 * some rows. It then backs up tables that are new or that another process (--share) did not see, and any part of another process's work that has lost an
 * object. */
static bool catch_up(struct rf_worker *worker, struct creation *creation)
{
    creation->only_share = false;
    if (worker->pool->options->shares != 1 && !read_tables(worker, creation)) {
        return false;
    }
    for (int pass = 0;; pass++) {
        json_decref(creation->inventory);
        creation->inventory = rf_ask_inventory(worker);
        if (creation->inventory == NULL || !choose_tables(worker, creation, UNFINISHED_TABLES)) {
            return false;
        }
        if (!rf_same_member(creation->inventory, creation->first, "cluster_id")) {
            return RF_FAIL(&worker->error, RF_CONFLICT,
                           "the URLs lead to nodes of different clusters");
        }
        if (json_array_size(creation->tables) == 0 || pass == PASSES_MAX) {
            return choose_tables(worker, creation, FINISHED_TABLES);
        }
        if (!read_tables(worker, creation)) {
            return false;
        }
    }
}

/* Checks that every table that existed at the start is in the backup, has been dropped, or is known to be unreadable. */
static bool check_tables(struct rf_worker *worker, struct creation *creation)
{
    json_t *tables = json_object_get(creation->first, "tables");
    creation->unreadable = json_array();
    for (size_t t = 0; t < json_array_size(tables); t++) {
        json_t     *table = json_array_get(tables, t);
        const char *name = rf_cli_text(table, "name");
        json_t     *now = rf_find_named(json_object_get(creation->inventory, "tables"), name);
        if (rf_find_named(creation->tables, name) != NULL ||
            !rf_selection_has(worker->pool->options, table)) {
            continue;
        }
        if (json_is_true(json_object_get(now, "restoring"))) {
            rf_notice("the table %s is being restored, and is not in this backup", name);
        } else if (!rf_same_member(now, table, "id")) {
            rf_notice("the table %s was dropped meanwhile, and is not in this backup", name);
        } else if (rf_selection_is_unreadable(worker->pool->options, now)) {
            rf_notice(
                "the table %s cannot be read, because its plugin is missing or disabled; see `ringfort health`",
                name);
            if (json_array_append(creation->unreadable, json_object_get(table, "name")) != 0) {
                return RF_FAIL_NO_MEMORY(&worker->error);
            }
        } else {
            return RF_FAIL(&worker->error, RF_CONFLICT,
                           "table %s: some nodes have it, and others say that it does not exist",
                           name);
        }
    }
    return json_array_size(creation->unreadable) == 0 || json_array_size(creation->tables) != 0 ||
           RF_FAIL(&worker->error, RF_PLUGIN_OFF, "no table can be read");
}

/* ---- The manifest --------------------------------------------------------------------------- */

/* Checks that all objects of a slice still exist, because a prune or a lifecycle rule may have deleted some that the backup builds on. */
static bool check_slice(struct rf_worker *worker, void *user, size_t i)
{
    struct creation *creation = user;
    struct totals   *totals = &creation->totals[i];
    struct rf_index  index;
    json_t          *table = json_array_get(creation->tables, i / creation->n_slices);
    struct rf_ref    ref =
        rf_checkpoint_get(creation->checkpoint, table, i % creation->n_slices).index;
    bool good =
        rf_index_load_whole(&worker->repository, &ref, &creation->objects, &index, &worker->error);
    *totals = (struct totals){.units = index.n, .stored = rf_ref_size(&ref)};
    for (size_t u = 0; u < index.n; u++) {
        const struct rf_ref *object = NULL;
        totals->items += index.units[u].tally.rows;
        totals->bytes += index.units[u].tally.bytes;
        for (size_t o = 0; (object = rf_unit_object(&index.units[u], o)) != NULL; o++) {
            totals->stored += rf_ref_size(object);
        }
    }
    rf_index_fini(&index);
    return good;
}

/* Builds the catalog entry of a table, and adds its totals to `all`. Returns NULL if memory runs out. */
static json_t *describe_table(const struct creation *creation, size_t t, struct totals *all)
{
    json_t       *table = json_array_get(creation->tables, t);
    json_t       *slices = json_array();
    struct totals before = *all;
    for (size_t s = 0; s < creation->n_slices; s++) {
        const struct totals   *totals = &creation->totals[t * creation->n_slices + s];
        struct rf_backup_slice state = rf_checkpoint_get(creation->checkpoint, table, s);
        json_t *slice = json_pack("{sosIsI}", "index", rf_ref_to_json(&state.index), "units",
                                  (json_int_t)totals->units, "age", (json_int_t)state.age);
        if (json_array_append_new(slices, slice) != 0) {
            json_decref(slices);
            return NULL;
        }
        all->items += totals->items;
        all->bytes += totals->bytes;
        all->stored += totals->stored;
        all->n_degraded += state.is_degraded;
    }
    return json_pack("{sssssssIsIsosO*sO*so*}", "name", rf_cli_text(table, "name"), "id",
                     rf_cli_text(table, "id"), "definition", rf_cli_text(table, "definition"),
                     "items", (json_int_t)(all->items - before.items), "bytes",
                     (json_int_t)(all->bytes - before.bytes), "slices", slices, "write_quorum",
                     json_object_get(table, "write_quorum"), "local",
                     json_object_get(table, "local"), "degraded",
                     all->n_degraded != before.n_degraded ? json_true() : NULL);
}

static bool store_catalog(struct rf_worker *worker, const struct creation *creation,
                          struct totals *ret_all, struct rf_ref *ret_ref)
{
    json_t *catalog = json_pack(
        "{s[]sOsOsosO*}", "tables", "roles", json_object_get(creation->inventory, "roles"),
        "tokens", json_object_get(creation->inventory, "tokens"), "left_out",
        rf_selection_left_out(creation->inventory, creation->tables), "unreadable",
        json_array_size(creation->unreadable) == 0 ? NULL : creation->unreadable);
    bool made = catalog != NULL;
    for (size_t t = 0; made && t < json_array_size(creation->tables); t++) {
        made = json_array_append_new(json_object_get(catalog, "tables"),
                                     describe_table(creation, t, ret_all)) == 0;
    }
    bool good = (made || RF_FAIL_NO_MEMORY(&worker->error)) &&
                rf_object_put_json(&worker->repository, RF_DATA, catalog,
                                   "the catalog " RF_JSON_TOO_LARGE
                                   ": back up fewer tables at a time, with --table",
                                   ret_ref, &worker->error);
    json_decref(catalog);
    return good;
}

/* Records in the manifest whether the backup is partial or degraded, and raises its format if so. A reader of
 * format 1 would mistake a partial backup for a complete one, and prune earlier backups. */
static bool add_scope(struct rf_worker *worker, const struct creation *creation, bool is_degraded,
                      json_t *manifest)
{
    const struct rf_backup_options *options = worker->pool->options;
    size_t                          n_unreadable = json_array_size(creation->unreadable);
    bool    is_partial = options->tables.n + options->excluded.n != 0 || n_unreadable != 0;
    int     format = is_degraded  ? RF_BACKUP_FORMAT_DEGRADED
                     : is_partial ? RF_BACKUP_FORMAT
                                  : worker->repository.format;
    json_t *scope = json_pack("{sisIsbso*so*}", "format", format, "sequence",
                              (json_int_t)rf_document_sequence(creation->checkpoint), "selected",
                              options->tables.n != 0, "degraded", is_degraded ? json_true() : NULL,
                              "unreadable_tables",
                              n_unreadable == 0 ? NULL : json_integer((json_int_t)n_unreadable));
    return (json_object_update_new(manifest, scope) == 0 &&
            rf_copy_start(manifest, creation->checkpoint)) ||
           RF_FAIL_NO_MEMORY(&worker->error);
}

/* Writes the catalog and the manifest, which finishes the backup. Returns the manifest, or NULL on failure. */
static json_t *write_manifest(struct rf_worker *worker, struct creation *creation)
{
    json_t       *checkpoint = creation->checkpoint;
    size_t        n = json_array_size(creation->tables) * creation->n_slices;
    struct totals all = {0};
    struct rf_ref catalog;
    char          name[RF_OBJECT_NAME];
    creation->totals = RF_NEW_ARRAY(struct totals, n + 1);
    if (!(creation->totals != NULL || RF_FAIL_NO_MEMORY(&worker->error)) ||
        !list_objects(worker, creation) ||
        !rf_pool_run(worker, "checking", n, check_slice, creation) ||
        !store_catalog(worker, creation, &all, &catalog)) {
        return NULL;
    }
    count_upload(worker, checkpoint);
    uint64_t uploaded = rf_member_u64(checkpoint, "uploaded_bytes") +
                        rf_member_u64(checkpoint, "uploaded_by_others");
    json_t  *manifest = json_pack(
        "{sssssssIsIsIsIsIsIsIsIso}", "name", rf_cli_text(checkpoint, "name"), "cluster",
        rf_cli_text(checkpoint, "cluster"), "cluster_id", rf_cli_text(checkpoint, "cluster_id"),
        "started_ms", (json_int_t)rf_member_u64(checkpoint, "started_ms"), "ended_ms",
        (json_int_t)rf_member_u64(creation->inventory, "time_ms"), "partitions",
        (json_int_t)creation->n_slices, "tables", (json_int_t)json_array_size(creation->tables),
        "items", (json_int_t)all.items, "bytes", (json_int_t)all.bytes, "stored_bytes",
        (json_int_t)all.stored + rf_ref_size(&catalog), "uploaded_bytes", (json_int_t)uploaded,
        "catalog", rf_ref_to_json(&catalog));
    rf_document_name(RF_MANIFESTS, checkpoint, name);
    if (!add_scope(worker, creation, all.n_degraded != 0, manifest) ||
        !rf_repository_confirm(&worker->repository, &worker->error) ||
        !rf_document_put(&worker->repository, name, manifest, &worker->error)) {
        json_decref(manifest);
        return NULL;
    }
    return manifest;
}

/* ---- The command ---------------------------------------------------------------------------- */

static bool write_metrics(struct rf_worker *worker, json_t *manifest, const char *path)
{
    uint64_t              started_ms = rf_member_u64(manifest, "started_ms");
    uint64_t              ended_ms = rf_member_u64(manifest, "ended_ms");
    const struct rf_gauge gauges[] = {
        {"last_success_timestamp_seconds", "When the last backup ended.", ended_ms / 1000},
        {"duration_seconds", "Duration of the last backup.",
         ended_ms > started_ms ? (ended_ms - started_ms) / 1000 : 0},
        {"items", "Items in the last backup.", rf_member_u64(manifest, "items")},
        {"stored_bytes", "Size of the objects that the last backup needs.",
         rf_member_u64(manifest, "stored_bytes")},
        {"uploaded_bytes", "Size of the objects that the last backup added.",
         rf_member_u64(manifest, "uploaded_bytes")},
        {"degraded", "1 if some keys were read from too few replicas.", rf_is_degraded(manifest)},
        {"unreadable_tables",
         "Tables that the last backup lacks, because their plugins were missing or disabled.",
         rf_count_unreadable(manifest)},
    };
    return rf_metrics_file_write(path, rf_cli_text(manifest, "cluster"), gauges,
                                 sizeof(gauges) / sizeof(gauges[0]), &worker->error) ||
           RF_FAIL(&worker->error, RF_IO_ERROR, "the backup %s is finished, but %s",
                   rf_cli_text(manifest, "name"), worker->error.text);
}

/* Prints the result of the command.
 * @param document the manifest, or the checkpoint if other processes of this backup (--share) are still running */
static void report(const struct rf_pool *pool, json_t *document, bool finished)
{
    char bytes[32], uploaded[32];
    if (pool->cli->json) {
        json_t *summary = rf_manifest_summary(document);
        json_object_set_new(summary, "state", json_string(finished ? "finished" : "unfinished"));
        (void)rf_cli_print_json(summary);
    } else if (!finished) {
        printf(
            "share %ld/%ld of the backup %s is done; the last share to end finishes the backup\n",
            pool->options->share, pool->options->shares, rf_cli_text(document, "name"));
    } else {
        unsigned long long items = rf_member_u64(document, "items"),
                           tables = rf_member_u64(document, "tables");
        printf("backup %s is finished: %llu item%s in %llu table%s, %s; %s uploaded\n",
               rf_cli_text(document, "name"), items, items == 1 ? "" : "s", tables,
               tables == 1 ? "" : "s", rf_output_size(bytes, rf_member_u64(document, "bytes")),
               rf_output_size(uploaded, rf_member_u64(document, "uploaded_bytes")));
        rf_summary_print_warnings(document);
    }
}

/* Runs the backup.
 * @param ret_manifest stays NULL if other processes of this backup (--share) have not finished yet */
static bool back_up(struct rf_worker *worker, struct creation *creation, json_t **ret_manifest)
{
    struct rf_pool *pool = worker->pool;
    bool            last = pool->options->shares == 1;
    for (uint32_t i = 0; i < pool->n_workers; i++) {
        rf_owner_of(rf_cli_text(creation->checkpoint, "name"), pool->workers[i].repository.owner);
    }
    if (!choose_tables(worker, creation, ALL_TABLES) || !read_tables(worker, creation)) {
        return false;
    }
    json_object_set_new(creation->checkpoint, "ended", json_true());
    if (!last && !(rf_checkpoint_save(worker, creation->checkpoint) &&
                   rf_checkpoint_gather(worker, creation->checkpoint, &last))) {
        return false;
    }
    return !last || (catch_up(worker, creation) && check_tables(worker, creation) &&
                     (*ret_manifest = write_manifest(worker, creation)) != NULL);
}

/* Saves the checkpoint after a failure, and adds to the error message how to resume. */
static void suspend(struct rf_worker *worker, json_t *checkpoint)
{
    struct rf_err cause = worker->error;
    /* If this fails, the previous checkpoint stays valid. */
    (void)rf_checkpoint_save(worker, checkpoint);
    rf_err_set(&worker->error, cause.rc, "%s. The backup is unfinished; `--name %s` continues it%s",
               cause.text, rf_cli_text(checkpoint, "name"),
               strstr(cause.text, rf_rc_code(RF_QUORUM_UNAVAILABLE)) != NULL
                   ? ", and --exclude leaves a table out"
                   : "");
}

static bool conclude(struct rf_worker *worker, json_t *checkpoint, json_t *manifest)
{
    const struct rf_backup_options *options = worker->pool->options;
    if (manifest != NULL && !rf_checkpoint_remove(worker, checkpoint)) {
        /* Not fatal: a later prune removes the leftover checkpoint. */
        rf_notice("%s", worker->error.text);
    }
    if (manifest != NULL && options->metrics_file != NULL &&
        !write_metrics(worker, manifest, options->metrics_file)) {
        return false;
    }
    report(worker->pool, manifest != NULL ? manifest : checkpoint, manifest != NULL);
    return rf_count_unreadable(manifest) == 0 ||
           RF_FAIL(
               &worker->error, RF_PLUGIN_OFF,
               "the backup %s has only the tables that could be read. Fix the plugins, and take another backup",
               rf_cli_text(checkpoint, "name"));
}

bool rf_backup_create(struct rf_worker *worker)
{
    struct creation creation = {.first = rf_ask_connect(worker), .only_share = true};
    json_t         *manifest = NULL;
    creation.inventory = json_incref(creation.first);
    creation.n_slices = rf_member_u64(creation.first, "partitions");
    if (creation.first != NULL &&
        rf_selection_check(worker->pool->options, creation.first, &worker->error)) {
        creation.checkpoint = rf_checkpoint_begin(worker, creation.first);
    }
    bool good = creation.checkpoint != NULL && back_up(worker, &creation, &manifest);
    if (!good && creation.checkpoint != NULL) {
        suspend(worker, creation.checkpoint);
    }
    good = good && conclude(worker, creation.checkpoint, manifest);
    json_decref(creation.unreadable);
    json_decref(manifest);
    json_decref(creation.first);
    json_decref(creation.inventory);
    json_decref(creation.tables);
    json_decref(creation.checkpoint);
    rf_id_set_fini(&creation.objects);
    rf_mem_free(creation.totals);
    return good;
}
