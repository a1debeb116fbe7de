#include "cli/backup/checkpoint.h"

#include <stdlib.h>
#include <time.h>

#include "cli/backup/selection.h"
#include "io/clock.h"

#define KEY_SIZE 48

static void key_of(json_t *table, size_t partition, char ret_key[KEY_SIZE])
{
    snprintf(ret_key, KEY_SIZE, "%.16s/%zu", rf_cli_text(table, "id"), partition);
}

struct rf_backup_slice rf_checkpoint_get(const json_t *checkpoint, json_t *table, size_t partition)
{
    char                   key[KEY_SIZE];
    struct rf_backup_slice state = {0};
    key_of(table, partition, key);
    json_t *slice = json_object_get(json_object_get(checkpoint, "slices"), key);
    if (!rf_ref_of_json(json_object_get(slice, "index"), &state.index)) {
        return (struct rf_backup_slice){0};
    }
    state.done = json_is_true(json_object_get(slice, "done"));
    state.next = strtoull(rf_cli_text(slice, "next"), NULL, 16);
    state.age = rf_member_u64(slice, "age");
    state.is_degraded = rf_is_degraded(slice);
    return state;
}

bool rf_checkpoint_set(json_t *checkpoint, json_t *table, size_t partition,
                       const struct rf_backup_slice *state)
{
    char key[KEY_SIZE], next[17];
    key_of(table, partition, key);
    snprintf(next, sizeof(next), "%016llx", (unsigned long long)state->next);
    json_t *slice = json_pack("{sosssbsIso*}", "index", rf_ref_to_json(&state->index), "next", next,
                              "done", state->done, "age", (json_int_t)state->age, "degraded",
                              state->is_degraded ? json_true() : NULL);
    return json_object_set_new(json_object_get(checkpoint, "slices"), key, slice) == 0;
}

bool rf_checkpoint_save(struct rf_worker *worker, json_t *checkpoint)
{
    char        name[RF_OBJECT_NAME];
    const char *key = NULL;
    json_t     *slice = NULL;
    bool        is_degraded = false;
    json_object_foreach (json_object_get(checkpoint, "slices"), key, slice) {
        is_degraded = is_degraded || rf_is_degraded(slice);
    }
    json_object_del(checkpoint, "format");
    json_object_del(checkpoint, "degraded");
    if (is_degraded &&
        json_object_update_new(checkpoint, json_pack("{sisb}", "format", RF_BACKUP_FORMAT_DEGRADED,
                                                     "degraded", true)) != 0) {
        return RF_FAIL_NO_MEMORY(&worker->error);
    }
    rf_document_name(RF_CHECKPOINTS, checkpoint, name);
    json_object_set_new(checkpoint, "saved_ms", json_integer((json_int_t)rf_clock_now().wall_ms));
    return rf_document_put(&worker->repository, name, checkpoint, &worker->error);
}

bool rf_checkpoint_remove(struct rf_worker *worker, json_t *checkpoint)
{
    struct rf_bucket *bucket = worker->repository.bucket;
    bool              good = true;
    for (uint64_t share = 1; good && share <= rf_member_u64(checkpoint, "shares"); share++) {
        char    name[RF_OBJECT_NAME];
        json_t *one = json_pack("{sOsI}", "name", json_object_get(checkpoint, "name"), "share",
                                (json_int_t)share);
        rf_document_name(RF_CHECKPOINTS, one, name);
        json_decref(one);
        good = bucket->ops->remove(bucket, name, &worker->error);
    }
    return good;
}

/* ---- Starting a backup ---------------------------------------------------------------------- */

/* The default name of a backup: the time, plus random digits that distinguish two backups started in the same second. */
static json_t *default_name(struct rf_worker *worker, uint64_t now_ms)
{
    char      text[32];
    time_t    seconds = (time_t)(now_ms / 1000);
    struct tm parts;
    gmtime_r(&seconds, &parts);
    strftime(text, sizeof(text), "%Y%m%dT%H%M%SZ", &parts);
    return json_sprintf("%s-%04x", text, (unsigned)rf_rng_below(&worker->rng, 0x10000));
}

static json_t *make(struct rf_worker *worker, json_t *inventory)
{
    const struct rf_backup_options *options = worker->pool->options;
    uint64_t                        now_ms = rf_member_u64(inventory, "time_ms");
    return json_pack(
        "{sOsosssssIsIsIsbsis{}}", "partitions", json_object_get(inventory, "partitions"), "name",
        options->name != NULL ? json_string(options->name) : default_name(worker, now_ms),
        "cluster", rf_cli_text(inventory, "cluster"), "cluster_id",
        rf_cli_text(inventory, "cluster_id"), "started_ms", (json_int_t)now_ms, "share",
        (json_int_t)options->share, "shares", (json_int_t)options->shares, "ended", false,
        "uploaded_bytes", 0, "slices");
}

/* Returns the newest manifest or checkpoint that is from the same cluster as `checkpoint` and is not split over several processes (--share), or NULL if
 * there is none. */
static json_t *newest_of(const json_t *documents, const json_t *checkpoint)
{
    for (size_t i = json_array_size(documents); i-- > 0;) {
        json_t *one = json_array_get(documents, i);
        if (rf_same_member(one, checkpoint, "cluster_id") && rf_member_u64(one, "shares") <= 1) {
            return one;
        }
    }
    return NULL;
}

/* Makes a finished backup the incremental base of the slices (one table in one storage partition) that have no base yet. If it cannot be read, those
 * slices are stored in full. Returns true if that backup left out a table that is wanted now. */
static bool build_on_finished(struct rf_worker *worker, json_t *checkpoint, const json_t *manifest)
{
    json_t *catalog = rf_catalog_load(&worker->repository, manifest, &worker->error), *table = NULL,
           *slice = NULL;
    size_t t = 0, s = 0;
    bool   lacks = false;
    if (catalog == NULL) {
        rf_notice("%s; all rows are stored again", worker->error.text);
    }
    json_object_set(checkpoint, "base_ms", json_object_get(manifest, "started_ms"));
    json_array_foreach (json_object_get(catalog, "tables"), t, table) {
        json_array_foreach (json_object_get(table, "slices"), s, slice) {
            struct rf_backup_slice state = {rf_catalog_index(table, s),
                                            .age = rf_member_u64(slice, "age") + 1};
            char                   key[KEY_SIZE];
            key_of(table, s, key);
            if (json_object_get(json_object_get(checkpoint, "slices"), key) == NULL) {
                (void)rf_checkpoint_set(checkpoint, table, s, &state);
            }
        }
    }
    json_array_foreach (json_object_get(catalog, "left_out"), t, table) {
        lacks = lacks || rf_selection_has(worker->pool->options, table);
    }
    json_decref(catalog);
    return lacks;
}

/* Makes an unfinished backup the base of the new one. Its objects are reused, but its rows are read
 * again, because the new backup must contain all writes up to its own start. */
static void build_on_unfinished(json_t *checkpoint, json_t *unfinished)
{
    const char *key = NULL;
    json_t     *slice = NULL;
    json_object_foreach (json_object_get(unfinished, "slices"), key, slice) {
        json_object_set_new(json_object_get(checkpoint, "slices"), key,
                            json_pack("{sOsO*}", "index", json_object_get(slice, "index"), "age",
                                      json_object_get(slice, "age")));
    }
    rf_notice("resuming from the unfinished backup %s", rf_cli_text(unfinished, "name"));
}

/* Gives the new backup a sequence number above those of all `documents`, so that it sorts last even if a clock is or was wrong. */
static void follow(json_t *checkpoint, const json_t *documents)
{
    uint64_t own = rf_document_sequence(checkpoint);
    uint64_t last = rf_document_sequence(json_array_get(documents, json_array_size(documents) - 1));
    json_object_set_new(checkpoint, "sequence",
                        json_integer((json_int_t)(own > last ? own : last + 1)));
}

static bool begin_new(struct rf_worker *worker, json_t *checkpoint, const json_t *manifests,
                      const json_t *checkpoints)
{
    const struct rf_backup_options *options = worker->pool->options;
    json_t *finished = options->full ? NULL : newest_of(manifests, checkpoint);
    json_t *unfinished =
        options->full || options->shares != 1 ? NULL : newest_of(checkpoints, checkpoint);
    follow(checkpoint, manifests);
    follow(checkpoint, checkpoints);
    if (rf_document_sequence(unfinished) > rf_document_sequence(finished)) {
        build_on_unfinished(checkpoint, unfinished);
    }
    bool lacks = !options->full;
    for (size_t i = json_array_size(manifests); lacks && i-- > 0;) {
        const json_t *manifest = json_array_get(manifests, i);
        lacks = !rf_same_member(manifest, checkpoint, "cluster_id") ||
                build_on_finished(worker, checkpoint, manifest);
    }
    return rf_checkpoint_save(worker, checkpoint);
}

/* Replaces *checkpoint with the saved checkpoint of this process's part of the backup (--share), if there is one. Returns false if the name belongs to
 * another backup. */
static bool find_own(struct rf_worker *worker, json_t **checkpoint, const json_t *checkpoints)
{
    for (size_t i = 0; i < json_array_size(checkpoints); i++) {
        json_t *one = json_array_get(checkpoints, i);
        if (!rf_same_member(one, *checkpoint, "name")) {
            continue;
        }
        if (!rf_same_member(one, *checkpoint, "cluster_id") ||
            !rf_same_member(one, *checkpoint, "partitions")) {
            return RF_FAIL(
                &worker->error, RF_CONFLICT,
                "the unfinished backup %s belongs to another cluster: give another --name",
                rf_cli_text(one, "name"));
        }
        if (!rf_same_member(one, *checkpoint, "shares")) {
            return RF_FAIL(
                &worker->error, RF_CONFLICT,
                "the unfinished backup %s has %llu shares: continue with that number, or give another --name",
                rf_cli_text(one, "name"), (unsigned long long)rf_member_u64(one, "shares"));
        }
        if (rf_same_member(one, *checkpoint, "share")) {
            json_decref(*checkpoint);
            *checkpoint = json_incref(one);
            rf_notice("continuing the backup %s", rf_cli_text(one, "name"));
        }
    }
    return true;
}

static bool begin(struct rf_worker *worker, json_t **checkpoint,
                  const struct rf_documents *manifests, const struct rf_documents *checkpoints)
{
    const char *name = rf_cli_text(*checkpoint, "name");
    for (size_t i = 0; i < json_array_size(manifests->damaged); i++) {
        rf_notice("%s", json_string_value(json_array_get(manifests->damaged, i)));
    }
    if (manifests->later) {
        return RF_FAIL(&worker->error, RF_WRONG_VERSION,
                       "a later release writes to this repository");
    }
    if (rf_find_named(manifests->list, name) != NULL) {
        return RF_FAIL(&worker->error, RF_CONFLICT,
                       "there is a finished backup %s already: give another --name", name);
    }
    char manifest[RF_OBJECT_NAME];
    rf_document_name(RF_MANIFESTS, *checkpoint, manifest);
    if (rf_repository_begins_at(&worker->repository, manifest)) {
        return RF_FAIL(&worker->error, RF_CONFLICT,
                       "%s belongs to another repository: give another --name", manifest);
    }
    if (!find_own(worker, checkpoint, checkpoints->list)) {
        return false;
    }
    return json_object_get(*checkpoint, "saved_ms") != NULL
               ? rf_checkpoint_save(worker, *checkpoint)
               : begin_new(worker, *checkpoint, manifests->list, checkpoints->list);
}

json_t *rf_checkpoint_begin(struct rf_worker *worker, json_t *inventory)
{
    struct rf_documents manifests = {0}, checkpoints = {0};
    json_t             *checkpoint = make(worker, inventory);
    bool                good =
        (rf_copy_start(checkpoint, inventory) || RF_FAIL_NO_MEMORY(&worker->error)) &&
        rf_documents_load(&worker->repository, RF_CHECKPOINTS, &checkpoints, &worker->error) &&
        rf_documents_load(&worker->repository, RF_MANIFESTS, &manifests, &worker->error) &&
        begin(worker, &checkpoint, &manifests, &checkpoints);
    rf_documents_fini(&manifests);
    rf_documents_fini(&checkpoints);
    if (!good) {
        json_decref(checkpoint);
    }
    return good ? checkpoint : NULL;
}

/* ---- Shares --------------------------------------------------------------------------------- */

static bool is_other_share(json_t *one, json_t *checkpoint)
{
    return rf_same_member(one, checkpoint, "name") &&
           rf_same_member(one, checkpoint, "cluster_id") &&
           rf_same_member(one, checkpoint, "shares") && !rf_same_member(one, checkpoint, "share");
}

static void take_over(json_t *checkpoint, json_t *other)
{
    const char *key = NULL;
    json_t     *slice = NULL;
    json_object_foreach (json_object_get(other, "slices"), key, slice) {
        if (json_is_true(json_object_get(slice, "done"))) {
            json_object_set(json_object_get(checkpoint, "slices"), key, slice);
        }
    }
    if (rf_member_u64(other, "started_ms") < rf_member_u64(checkpoint, "started_ms")) {
        json_object_set(checkpoint, "started_ms", json_object_get(other, "started_ms"));
        json_object_del(checkpoint,
                        "margin_ms"); /* the other share may be from an earlier release */
        (void)rf_copy_start(checkpoint, other);
    }
    if (rf_document_sequence(other) < rf_document_sequence(checkpoint)) {
        json_object_set(checkpoint, "sequence", json_object_get(other, "sequence"));
    }
    uint64_t uploaded =
        rf_member_u64(checkpoint, "uploaded_by_others") + rf_member_u64(other, "uploaded_bytes");
    json_object_set_new(checkpoint, "uploaded_by_others", json_integer((json_int_t)uploaded));
}

bool rf_checkpoint_gather(struct rf_worker *worker, json_t *checkpoint, bool *ret_last)
{
    struct rf_documents all;
    uint64_t            n_ended = 1;
    bool good = rf_documents_load(&worker->repository, RF_CHECKPOINTS, &all, &worker->error);
    json_object_del(checkpoint, "uploaded_by_others");
    for (size_t i = 0; i < json_array_size(all.list); i++) {
        json_t *one = json_array_get(all.list, i);
        if (is_other_share(one, checkpoint) && json_is_true(json_object_get(one, "ended"))) {
            take_over(checkpoint, one);
            n_ended++;
        }
    }
    *ret_last = n_ended == rf_member_u64(checkpoint, "shares");
    rf_documents_fini(&all);
    return good;
}
