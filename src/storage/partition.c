/* Partitions at the start: manifests, files, and what a crash left behind. */
#include <stdio.h>
#include <stdlib.h>

#include "base/log.h"
#include "base/mem.h"
#include "storage/db_private.h"
#include "storage/file/whole_file.h"

#define FILES_SEEN_MAX (RF_MANIFEST_EDITS_MAX / 2) /* one record must hold them, and the losses */

/* The loss of all rows of a table in the partition. */
static struct rf_edit whole_table(uint64_t table, uint64_t loss)
{
    return (struct rf_edit){.kind = RF_EDIT_LOSS,
                            .table = table,
                            .last_token = UINT64_MAX,
                            .max_hlc = UINT64_MAX,
                            .loss = loss};
}

/* Commits the first `n` edits, and with `lose` the loss of all rows of every table that has copies elsewhere. One commit has all of
 * them: it replaces a damaged manifest, after which no later start would know of the damage.
 * @param edits has room for one more for each table. */
static struct rf_result commit(struct rf_db *db, uint32_t partition, struct rf_edit *edits,
                               uint32_t n, bool lose)
{
    struct rf_partition *self = &db->partitions[partition];
    struct rf_tables    *tables = &rf_store_of_partition(db, partition)->tables;
    rf_assert(!self->busy && self->number == partition);
    self->lost = self->lost || lose;
    for (uint32_t t = 0; lose && t < tables->n; t++) {
        struct rf_part *part = &tables->list[t]->parts[partition];
        if (!part->table->traits->replicated || rf_losses_has_all(&part->losses)) {
            continue;
        }
        edits[n++] = whole_table(part->table->id, ++self->last_loss);
        struct rf_damage damage = {.id = self->last_loss,
                                   .last_token = UINT64_MAX,
                                   .max_hlc = UINT64_MAX,
                                   .recorded = true};
        RF_TRY(rf_result(rf_losses_add(&part->losses, &damage) ? RF_OK : RF_NO_MEMORY));
    }
    return n == 0 ? rf_result(RF_OK)
                  : rf_manifest_commit(db->home.config.fs, &self->manifest, edits, n);
}

/* Room for `n` edits and one for each table. NULL: no memory. */
static struct rf_edit *new_edits(struct rf_db *db, uint32_t partition, uint32_t n)
{
    return RF_NEW_ARRAY(struct rf_edit, n + rf_store_of_partition(db, partition)->tables.n + 1);
}

struct rf_result rf_partition_lose(struct rf_db *db, uint32_t partition)
{
    struct rf_edit  *edits = new_edits(db, partition, 0);
    struct rf_result result =
        edits == NULL ? rf_result(RF_NO_MEMORY) : commit(db, partition, edits, 0, true);
    rf_mem_free(edits);
    return result;
}

/* ---- Opening one partition ---------------------------------------------------------------- */

/* The SSTables that lie in a partition's directory. */
struct seen_files {
    struct rf_buf instances; /* u64 each: the directories of storage engines beside them */
    uint64_t     *numbers;
    uint32_t      n, cap;
    bool          failed;
};

static void see_file(void *argument, const char *name)
{
    struct seen_files *seen = argument;
    char              *end = NULL;
    uint64_t           number = strtoull(name, &end, 16);
    if (rf_instance_parse_name(name, &number)) {
        rf_buf_append(&seen->instances, &number, sizeof(number));
        seen->failed = seen->failed || seen->instances.failed;
        return;
    }
    if (end == name || strcmp(end, ".sst") != 0) {
        return;
    }
    if (seen->n == seen->cap) {
        uint32_t  cap = seen->cap == 0 ? 16 : seen->cap * 2;
        uint64_t *grown =
            cap > FILES_SEEN_MAX ? NULL : rf_mem_realloc(seen->numbers, sizeof(*grown) * cap);
        if (grown == NULL) {
            seen->failed = true;
            return;
        }
        seen->numbers = grown;
        seen->cap = cap;
    }
    seen->numbers[seen->n++] = number;
}

static struct rf_seen_instances instances_of(const struct seen_files *seen)
{
    return (struct rf_seen_instances){(const void *)seen->instances.data,
                                      (uint32_t)(seen->instances.size / sizeof(uint64_t))};
}

static void forget_seen(struct seen_files *seen)
{
    rf_mem_free(seen->numbers);
    rf_buf_fini(&seen->instances);
}

/* The losses that the manifest has recorded. */
static struct rf_result load_losses(struct rf_db *db, uint32_t partition)
{
    struct rf_partition *self = &db->partitions[partition];
    struct rf_tables    *tables = &rf_store_of_partition(db, partition)->tables;
    /* Above all numbers of earlier runs, also of those that no record names any more. */
    self->last_loss = db->home.identity.generation << RF_DAMAGE_BITS;
    for (uint32_t i = 0; i < self->manifest.n_losses; i++) {
        const struct rf_edit  *edit = &self->manifest.losses[i];
        struct rf_store_table *table = rf_tables_get(tables, edit->table);
        struct rf_damage       damage = rf_damage_of_edit(edit);
        if (table == NULL || !rf_losses_add(&table->parts[partition].losses, &damage)) {
            return rf_result(RF_NO_MEMORY);
        }
        self->last_loss = edit->loss > self->last_loss ? edit->loss : self->last_loss;
    }
    rf_assert(self->last_loss != 0);
    return rf_result(RF_OK);
}

static void warn_of_damage(const char *path, bool filter_only)
{
    if (filter_only) {
        rf_log(RF_LOG_WARN, "filter_damaged",
               "path=\"%s\" text=\"the SSTable's Bloom filter is unusable; no rows are lost, but "
               "lookups of absent keys cost a read\"",
               path);
        return;
    }
    rf_log(RF_LOG_ERROR, "file_damaged",
           "path=\"%s\" text=\"the file cannot be used; this replica is unavailable for keys whose "
           "newest version may be in it until they are repaired\"",
           path);
}

/* Notes a table file that could not be opened. A damaged or missing file is recorded as lost. After EIO it is not, because
 * the error may pass (job/retry.c). */
static struct rf_result note_closed(struct rf_db *db, struct rf_part *part,
                                    const struct rf_edit *edit, const char *path, bool io_error)
{
    warn_of_damage(path, false);
    db->recovery.damaged_files++;
    return rf_losses_note_file(&part->losses, &part->partition->manifest, edit, !io_error);
}

/* Opens a file of the manifest and puts it into its part. Damage hides keys, but does not stop the start. */
static struct rf_result open_file(struct rf_db *db, uint32_t partition, const struct rf_edit *edit)
{
    char                   path[RF_MANIFEST_PATH];
    struct rf_sst         *sst = NULL;
    struct rf_store       *store = rf_store_of_partition(db, partition);
    struct rf_store_table *table = rf_tables_get(&store->tables, edit->table);
    if (table == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    struct rf_part *part = &table->parts[partition];
    rf_manifest_sst_path(&part->partition->manifest, edit->file, path);
    struct rf_result opened = rf_sst_open(db->home.config.fs, path, edit->file, &sst);
    bool             fits = rf_ok(opened) && rf_sst_info(sst)->table == edit->table &&
                            rf_sst_info(sst)->partition == partition;
    if (opened.rc == RF_CORRUPT || opened.rc == RF_TRUNCATED || opened.rc == RF_NOT_FOUND ||
        opened.rc == RF_IO_ERROR || (rf_ok(opened) && !fits)) {
        rf_sst_close(sst);
        return note_closed(db, part, edit, path, opened.rc == RF_IO_ERROR);
    }
    RF_TRY(opened);
    if (rf_sst_filter_damaged(sst)) {
        warn_of_damage(path, true);
    }
    db->recovery.files++;
    struct rf_data_file *file = rf_data_file_new(sst);
    if (file == NULL || !rf_ok(rf_part_reserve(part, 1))) {
        rf_mem_free(file);
        rf_sst_close(sst);
        return rf_result(RF_NO_MEMORY);
    }
    rf_assert(file->number < part->partition->manifest.next_file);
    rf_sst_share_descriptor(sst, db->home.open_files);
    rf_part_insert(part, file);
    rf_recent_miss(&part->recent, rf_sst_max_hlc(sst));
    for (uint32_t i = 0; i < part->losses.n_damages && !table->traits->replicated; i++) {
        file->damaged = file->damaged || part->losses.damages[i].file == file->number;
    }
    rf_jobs_files_changed(&store->jobs, part);
    return rf_result(RF_OK);
}

/* Appends the edit that adds the file, if it is valid and belongs to the partition. An error that may pass is returned, because a
 * file without an edit is deleted. */
static struct rf_result adopt_file(struct rf_db *db, uint32_t partition, uint64_t number,
                                   struct rf_edit *edits, uint32_t *n_edits)
{
    char           path[RF_MANIFEST_PATH];
    struct rf_sst *sst = NULL;
    rf_assert(*n_edits < FILES_SEEN_MAX);
    rf_manifest_sst_path(&db->partitions[partition].manifest, number, path);
    struct rf_result opened = rf_sst_open(db->home.config.fs, path, number, &sst);
    if (opened.rc == RF_CORRUPT || opened.rc == RF_TRUNCATED) {
        return rf_result(RF_OK);
    }
    if (opened.rc == RF_IO_ERROR) {
        snprintf(db->unread, sizeof(db->unread), "%s", path);
    }
    RF_TRY(opened);
    if (rf_sst_info(sst)->partition == partition) {
        edits[(*n_edits)++] = rf_edit_of(rf_sst_info(sst));
        db->recovery.adopted_files++;
    }
    rf_sst_close(sst);
    return rf_result(RF_OK);
}

/* Repairs a manifest that is missing or has unreadable bytes. These may have named files, and the instances from `adopt_from` on, so the
 * valid ones are added. Of rows that exist twice, the newer version counts. @param lose the bytes may also have named losses. */
static struct rf_result mend_manifest(struct rf_db *db, uint32_t partition,
                                      const struct seen_files *seen, uint64_t adopt_from, bool lose)
{
    rf_assert(lose || adopt_from >> 48 == partition);
    struct rf_edit *edits =
        new_edits(db, partition,
                  seen->n + instances_of(seen).n + db->partitions[partition].manifest.n_instances);
    uint32_t         n = 0;
    struct rf_result result = rf_result(edits == NULL ? RF_NO_MEMORY : RF_OK);
    for (uint32_t i = 0; rf_ok(result) && i < seen->n; i++) {
        uint64_t                  number = seen->numbers[i];
        const struct rf_manifest *manifest = &db->partitions[partition].manifest;
        if (rf_manifest_may_have_added(manifest, number) && !rf_manifest_holds(manifest, number)) {
            result = adopt_file(db, partition, number, edits, &n);
        }
    }
    if (rf_ok(result)) {
        result = rf_instances_mend(db, partition, instances_of(seen), adopt_from, edits, &n);
    }
    if (rf_ok(result)) {
        result = commit(db, partition, edits, n, lose);
    }
    rf_mem_free(edits);
    return result;
}

/* Lists the partition's table files. */
static struct rf_result list_files(struct rf_db *db, const char *dir, struct seen_files *seen)
{
    struct rf_fs fs = db->home.config.fs;
    /* Names may have been made just before a crash and not be durable. */
    RF_TRY(fs.ops->sync_dir(fs.context, dir));
    RF_TRY(fs.ops->list(fs.context, dir, see_file, seen));
    return rf_result(seen->failed ? RF_NO_MEMORY : RF_OK);
}

/* The manifest gives none of these numbers again. */
static void pass_numbers(struct rf_manifest *manifest, const uint64_t *numbers, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++) {
        if (numbers[i] >= manifest->next_file && numbers[i] >> 48 == manifest->partition) {
            manifest->next_file = numbers[i] + 1;
        }
    }
}

/* Reads the manifest, repairs it if need be, and deletes the table files that it does not name. */
static struct rf_result load_manifest(struct rf_db *db, uint32_t partition,
                                      const struct seen_files *seen)
{
    struct rf_manifest      *manifest = &db->partitions[partition].manifest;
    struct rf_fs             fs = db->home.config.fs;
    struct rf_manifest_state state;
    char                     path[RF_MANIFEST_PATH];
    struct rf_result         loaded = rf_manifest_load(fs, manifest, &state);
    bool                     lost = loaded.rc == RF_CORRUPT || loaded.rc == RF_NOT_FOUND;
    if (!rf_ok(loaded) && !lost) {
        snprintf(db->unread, sizeof(db->unread), "%.4100s/manifest", manifest->dir);
        return loaded;
    }
    if (lost) {
        rf_log(RF_LOG_ERROR, "manifest_lost",
               "path=\"%s/manifest\" text=\"the file is missing or corrupt; this replica is "
               "unavailable for the partition's keys until they are repaired\"",
               manifest->dir);
    }
    /* Unnamed files below the last good record's `next_file` were merged away. Adopting them could bring back rows
     * that the merge left out. */
    uint64_t adopt_from = lost ? 0 : manifest->next_file;
    pass_numbers(manifest, seen->numbers, seen->n);
    pass_numbers(manifest, instances_of(seen).numbers, instances_of(seen).n);
    RF_TRY(load_losses(db, partition));
    if (lost || state.bad_tail) {
        RF_TRY(mend_manifest(db, partition, seen, adopt_from, lost || state.gap));
    }
    for (uint32_t i = 0; i < seen->n; i++) {
        if (!rf_manifest_holds(manifest, seen->numbers[i])) {
            rf_manifest_sst_path(manifest, seen->numbers[i], path);
            RF_TRY(fs.ops->unlink(fs.context, path));
            db->recovery.deleted_files++;
        }
    }
    return rf_result(RF_OK);
}

/* A table that had no snapshot on this node may have rows in those of other nodes. So while a restored partition gathers rows, it does
 * so for all tables. The loss of a table that is not in use never ends, and counts at the first start only. */
static void spread_restored(struct rf_db *db, uint32_t partition)
{
    const struct rf_db_config *config = &db->home.config;
    struct rf_tables          *tables = &rf_store_of_partition(db, partition)->tables;
    bool                       restored = false;
    for (uint32_t t = 0; t < tables->n; t++) {
        const struct rf_damage *loss =
            rf_losses_restored(&tables->list[t]->parts[partition].losses);
        restored = restored || (loss != NULL &&
                                (loss->id >> RF_DAMAGE_BITS) + 1 == db->home.identity.generation);
    }
    for (uint32_t t = 0; t < config->n_tables; t++) {
        struct rf_part *part = &rf_tables_find(tables, config->tables[t])->parts[partition];
        restored = restored || rf_losses_restored(&part->losses) != NULL;
    }
    for (uint32_t t = 0; restored && t < config->n_tables; t++) {
        rf_losses_add_restored(&rf_tables_find(tables, config->tables[t])->parts[partition].losses);
    }
    db->partitions[partition].restored = restored;
}

static struct rf_result open_partition(struct rf_db *db, uint32_t partition)
{
    const struct rf_manifest *manifest = &db->partitions[partition].manifest;
    struct seen_files         seen = {0};
    struct rf_result          result = list_files(db, manifest->dir, &seen);
    if (rf_ok(result)) {
        result = load_manifest(db, partition, &seen);
    }
    if (rf_ok(result)) {
        result = rf_instances_load(db, partition, instances_of(&seen));
    }
    forget_seen(&seen);
    db->partitions[partition].scrub = manifest->scrub;
    for (uint32_t i = 0; rf_ok(result) && i < manifest->n_files; i++) {
        struct rf_edit edit = manifest->files[i];
        result = open_file(db, partition, &edit);
    }
    result = rf_ok(result) ? rf_partition_open_indexes(db, partition) : result;
    if (rf_ok(result)) {
        spread_restored(db, partition);
        const struct rf_tables *tables = &rf_store_of_partition(db, partition)->tables;
        for (uint32_t t = 0; t < tables->n; t++) {
            rf_part_copy_resumes(&tables->list[t]->parts[partition]);
        }
    }
    return result;
}

/* ---- All partitions ----------------------------------------------------------------------- */

struct rf_result rf_partitions_new(struct rf_db *db)
{
    char dir[RF_PATH_SIZE + 8];
    db->partitions = RF_NEW_ARRAY(struct rf_partition, db->home.identity.n_partitions);
    if (db->partitions == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    for (uint32_t p = 0; p < db->home.identity.n_partitions; p++) {
        snprintf(dir, sizeof(dir), "%s/p%03u", db->home.config.dir, p);
        db->partitions[p].number = p;
        rf_manifest_init(&db->partitions[p].manifest, dir, p);
    }
    return rf_result(RF_OK);
}

struct rf_result rf_partitions_create(struct rf_db *db)
{
    struct rf_fs fs = db->home.config.fs;
    rf_assert(db->home.identity.generation == 0 || db->home.identity.blank);
    for (uint32_t p = 0; p < db->home.identity.n_partitions; p++) {
        struct seen_files seen = {0};
        struct rf_result  listed =
            fs.ops->list(fs.context, db->partitions[p].manifest.dir, see_file, &seen);
        bool is_used = seen.n != 0 || seen.instances.size != 0 || seen.failed;
        forget_seen(&seen);
        RF_TRY(listed.rc == RF_NOT_FOUND ? rf_result(RF_OK) : listed);
        RF_TRY(rf_result(is_used ? RF_CONFLICT : RF_OK));
    }
    for (uint32_t p = 0; p < db->home.identity.n_partitions; p++) {
        /* A copy, because recovery reads the file into the partition's own manifest. */
        struct rf_manifest empty = db->partitions[p].manifest;
        rf_assert(empty.files == NULL && empty.losses == NULL);
        RF_TRY(fs.ops->mkdir(fs.context, empty.dir));
        struct rf_result written = rf_manifest_commit(fs, &empty, NULL, 0);
        rf_manifest_fini(&empty);
        RF_TRY(written);
    }
    return rf_result(RF_OK);
}

struct rf_result rf_partitions_remove(struct rf_db *db)
{
    char dir[RF_PATH_SIZE + 8];
    rf_assert(db->home.identity.blank && db->home.identity.cluster == 0);
    for (uint32_t p = 0; p < RF_WAL_PARTS_MAX; p++) {
        snprintf(dir, sizeof(dir), "%s/p%03u", db->home.config.dir, p);
        RF_TRY(rf_remove_dir_tree(db->home.config.fs, dir));
    }
    return db->home.config.fs.ops->sync_dir(db->home.config.fs.context, db->home.config.dir);
}

struct rf_result rf_partitions_open(struct rf_db *db)
{
    /* A directory that is missing is made again. The names of all are durable before a partition is used. */
    struct rf_fs fs = db->home.config.fs;
    for (uint32_t p = 0; p < db->home.identity.n_partitions; p++) {
        RF_TRY(fs.ops->mkdir(fs.context, db->partitions[p].manifest.dir));
    }
    RF_TRY(fs.ops->sync_dir(fs.context, db->home.config.dir));
    for (uint32_t p = 0; p < db->home.identity.n_partitions; p++) {
        RF_TRY(open_partition(db, p));
    }
    return rf_result(RF_OK);
}

void rf_partitions_close(struct rf_db *db)
{
    for (uint32_t p = 0; db->partitions != NULL && p < db->home.identity.n_partitions; p++) {
        rf_manifest_fini(&db->partitions[p].manifest);
    }
    rf_mem_free(db->partitions);
    db->partitions = NULL;
}
