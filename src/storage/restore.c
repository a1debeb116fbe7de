#include "storage/restore.h"

#include <stdio.h>

#include "base/assert.h"
#include "base/hash.h"
#include "base/mem.h"
#include "format/restored.h"
#include "storage/file/whole_file.h"
#include "storage/job/snapshot.h"
#include "storage/wal/wal.h"
#include "storage/loss/losses.h"

#define COPY_BYTES (1024u * 1024)
#define PATH_SIZE 4400u

struct work {
    const struct rf_restore  *restore;
    struct rf_restored       *out;
    struct rf_restore_source *sources;
    struct rf_restore_plan    plan;
    uint64_t                  token_seed;   /* of the files; 0: none names one */
    uint8_t                  *copy;         /* room for COPY_BYTES */
    struct rf_edit           *edits;        /* of one partition */
    struct rf_sst_info       *infos;        /* of the same files */
    uint32_t                  n_edits, cap; /* cap: files of all snapshots, and one */
};

static struct rf_result explain(struct work *work, enum rf_rc rc, const char *what,
                                const char *path)
{
    snprintf(work->out->why, sizeof(work->out->why), "%.180s: %s", path, what);
    return rf_result(rc);
}

/* ---- The snapshots ------------------------------------------------------------------------ */

static struct rf_result read_source(struct work *work, uint32_t index)
{
    char                      path[PATH_SIZE];
    struct rf_restore_source *source = &work->sources[index];
    rf_assert(index < work->restore->n);
    source->dir = work->restore->snapshots[index];
    snprintf(path, sizeof(path), "%.4100s/snapshot", source->dir);
    struct rf_result read =
        rf_snapshot_read(work->restore->fs, path, &source->buf, &source->manifest);
    if (!rf_ok(read)) {
        return explain(work, read.rc,
                       read.rc == RF_NOT_FOUND ? "not a snapshot" : rf_rc_text(read.rc), path);
    }
    const struct rf_snapshot_manifest *first = &work->sources[0].manifest;
    if (source->manifest.node != first->node || source->manifest.cluster != first->cluster ||
        source->manifest.n_partitions != first->n_partitions) {
        return explain(work, RF_INVALID_VALUE, "a snapshot of another node than the first one",
                       source->dir);
    }
    for (uint32_t i = 0; i < index; i++) {
        if (work->sources[i].manifest.table == source->manifest.table) {
            return explain(work, RF_INVALID_VALUE, "a second snapshot of the same table",
                           source->dir);
        }
    }
    work->cap += source->manifest.n_files;
    return rf_result(RF_OK);
}

/* Every byte of them, before anything is written. */
static struct rf_result verify_source(struct work *work, const struct rf_restore_source *source)
{
    struct rf_verify_counts counts;
    RF_TRY(rf_verify_dir(work->restore->fs, source->dir, work->restore->each,
                         work->restore->argument, &counts));
    return counts.damages == 0 ? rf_result(RF_OK)
                               : explain(work, RF_CORRUPT, "the snapshot is corrupt", source->dir);
}

struct rf_result rf_restore_own_row(struct rf_fs fs, const struct rf_restore_source *source,
                                    const char *key, struct rf_buf *ret_value)
{
    char     path[PATH_SIZE];
    uint64_t token = rf_hash64(rf_slice_str(key), 0);
    uint64_t newest = 0;
    for (uint32_t i = 0; i < source->manifest.n_files; i++) {
        struct rf_sst_info  info;
        struct rf_sst      *sst = NULL;
        struct rf_sst_block block = {0};
        struct rf_row       row;
        RF_TRY(rf_snapshot_file(&source->manifest, i, &info));
        if (info.table != RF_TABLE_META || token < info.first_token || token > info.last_token) {
            continue;
        }
        snprintf(path, sizeof(path), "%.4100s/%016llx.sst", source->dir,
                 (unsigned long long)info.file);
        RF_TRY(rf_sst_open(fs, path, info.file, &sst));
        struct rf_result found = rf_sst_get(sst, &block, token, rf_slice_str(key), &row);
        if (rf_ok(found) && row.version.hlc >= newest) {
            newest = row.version.hlc;
            rf_buf_clear(ret_value);
            rf_buf_append_slice(ret_value, row.value);
        }
        rf_sst_block_fini(&block);
        rf_sst_close(sst);
        RF_TRY(found.rc == RF_NOT_FOUND ? rf_result(RF_OK) : found);
    }
    return rf_result(ret_value->failed ? RF_NO_MEMORY : RF_OK);
}

/* ---- The directory ------------------------------------------------------------------------ */

static void see(void *argument, const char *name)
{
    bool *empty = argument;
    *empty = *empty && strcmp(name, "lost+found") == 0;
}

/* The identity is no valid one until the end, so that no server starts with half of a directory. */
static struct rf_result begin_dir(struct work *work)
{
    char             path[PATH_SIZE];
    bool             empty = true;
    const char      *dir = work->restore->dir;
    struct rf_fs     fs = work->restore->fs;
    struct rf_result made = fs.ops->mkdir(fs.context, dir);
    if (!rf_ok(made)) {
        return explain(work, made.rc, "the directory cannot be made; is its parent there?", dir);
    }
    RF_TRY(fs.ops->list(fs.context, dir, see, &empty));
    if (!empty) {
        return explain(work, RF_CONFLICT,
                       "not empty; a snapshot is restored into an empty directory", dir);
    }
    snprintf(path, sizeof(path), "%.4100s/wal", dir); /* an empty log */
    RF_TRY(rf_wal_make_dir(fs, path));
    return rf_whole_file_write(
        fs, dir, "identity",
        rf_slice_str("this directory was not restored to the end: delete it\n"));
}

static struct rf_result copy_bytes(struct work *work, struct rf_file from, struct rf_file to,
                                   uint64_t size)
{
    struct rf_fs fs = work->restore->fs;
    for (uint64_t at = 0; at < size; at += COPY_BYTES) {
        size_t n = size - at < COPY_BYTES ? (size_t)(size - at) : COPY_BYTES;
        RF_TRY(fs.ops->pread(fs.context, from, work->copy, n, at));
        RF_TRY(fs.ops->pwrite(fs.context, to, rf_slice(work->copy, n), at));
    }
    return fs.ops->sync(fs.context, to);
}

/* A copy and not a link: a backup must not share its bytes with a node. */
static struct rf_result copy_file(struct work *work, const struct rf_restore_source *source,
                                  const struct rf_manifest *manifest,
                                  const struct rf_sst_info *info)
{
    char           path[PATH_SIZE];
    char           to_path[RF_MANIFEST_PATH];
    struct rf_file from, to;
    struct rf_fs   fs = work->restore->fs;
    snprintf(path, sizeof(path), "%.4100s/%016llx.sst", source->dir,
             (unsigned long long)info->file);
    rf_manifest_sst_path(manifest, info->file, to_path);
    RF_TRY(fs.ops->open(fs.context, path, RF_OPEN_READ, &from));
    struct rf_result result =
        fs.ops->open(fs.context, to_path, RF_OPEN_WRITE | RF_OPEN_CREATE, &to);
    if (rf_ok(result)) {
        result = copy_bytes(work, from, to, info->file_size);
        fs.ops->close(fs.context, to);
    }
    fs.ops->close(fs.context, from);
    return result;
}

/* Files of the node's own table are in several snapshots. */
static struct rf_result take_file(struct work *work, const struct rf_restore_source *source,
                                  struct rf_manifest *manifest, const struct rf_sst_info *info)
{
    for (uint32_t i = 0; i < work->n_edits; i++) {
        if (work->infos[i].file == info->file) {
            return rf_snapshot_same_file(&work->infos[i], info)
                       ? rf_result(RF_OK)
                       : explain(work, RF_INVALID_VALUE,
                                 "another file of the same number is in another snapshot",
                                 source->dir);
        }
    }
    RF_TRY(copy_file(work, source, manifest, info));
    rf_assert(work->n_edits < work->cap);
    work->infos[work->n_edits] = *info;
    work->edits[work->n_edits++] = rf_edit_of(info);
    manifest->next_file = info->file >= manifest->next_file ? info->file + 1 : manifest->next_file;
    work->token_seed = info->token_seed != 0 ? info->token_seed : work->token_seed;
    work->out->files++;
    work->out->bytes += info->file_size;
    work->out->rows += rf_table_traits(info->table)->own ? 0 : info->rows;
    return rf_result(RF_OK);
}

static struct rf_result take_source(struct work *work, const struct rf_restore_source *source,
                                    struct rf_manifest *manifest)
{
    for (uint32_t i = 0; i < source->manifest.n_files; i++) {
        struct rf_sst_info info;
        RF_TRY(rf_snapshot_file(&source->manifest, i, &info));
        if (info.partition == manifest->partition) {
            RF_TRY(take_file(work, source, manifest, &info));
        }
    }
    return rf_result(RF_OK);
}

/* What had been lost before a snapshot was taken is lost after it, too. Other rows may be in the snapshots of other nodes. */
static void note_losses(struct work *work, uint32_t partition)
{
    for (uint32_t i = 0; i < work->restore->n; i++) {
        const struct rf_snapshot_manifest *source = &work->sources[i].manifest;
        if (source->incomplete[partition] || (work->plan.gathers && work->restore->whole_cluster)) {
            rf_assert(work->n_edits < work->cap + work->restore->n);
            work->edits[work->n_edits++] = (struct rf_edit){
                .kind = RF_EDIT_LOSS,
                .table = source->table,
                .last_token = UINT64_MAX,
                .max_hlc = source->incomplete[partition] ? UINT64_MAX : RF_LOSS_RESTORED,
                .loss = (work->out->generation << RF_DAMAGE_BITS) + i + 1};
        }
    }
}

/* Files, their names, then the manifest (D15). */
static struct rf_result restore_partition(struct work *work, uint32_t partition)
{
    char               dir[PATH_SIZE];
    struct rf_manifest manifest;
    struct rf_fs       fs = work->restore->fs;
    snprintf(dir, sizeof(dir), "%.4090s/p%03u", work->restore->dir, partition);
    RF_TRY(fs.ops->mkdir(fs.context, dir));
    rf_manifest_init(&manifest, dir, partition);
    work->n_edits = 0;
    struct rf_result result = rf_result(RF_OK);
    for (uint32_t i = 0; rf_ok(result) && i < work->restore->n; i++) {
        result = take_source(work, &work->sources[i], &manifest);
    }
    if (rf_ok(result)) {
        result = fs.ops->sync_dir(fs.context, dir);
    }
    note_losses(work, partition);
    if (rf_ok(result)) {
        result = rf_manifest_commit(fs, &manifest, work->edits, work->n_edits);
    }
    rf_manifest_fini(&manifest);
    return result;
}

/* Writes the file, unless it would be empty. */
static struct rf_result write_file(const struct work *work, const char *name, struct rf_slice bytes)
{
    return bytes.size == 0
               ? rf_result(RF_OK)
               : rf_whole_file_write(work->restore->fs, work->restore->dir, name, bytes);
}

/* The settings under which the snapshots were taken, so that a start with other ones is refused. */
static struct rf_result write_settings(const struct work *work)
{
    struct rf_buf             fixed = {0};
    struct rf_buf             restored = {0};
    struct rf_restored_record record = {
        .cluster = work->out->cluster, .token_seed = work->token_seed, .tables = work->plan.tables};
    for (uint32_t i = 0; i < work->restore->n && fixed.size == 0; i++) {
        rf_snapshot_take_lines(work->sources[i].manifest.fixed, "node ", &fixed);
    }
    for (uint32_t i = 0; i < work->restore->n; i++) {
        rf_snapshot_take_lines(work->sources[i].manifest.fixed, "table:", &fixed);
    }
    rf_restored_encode(&restored, &record);
    struct rf_result result = rf_result(fixed.failed || restored.failed ? RF_NO_MEMORY : RF_OK);
    result = rf_ok(result) ? write_file(work, "fixed", rf_buf_slice(&fixed)) : result;
    result = rf_ok(result) ? write_file(work, "definitions", work->plan.definitions) : result;
    result = rf_ok(result) ? write_file(work, RF_RESTORED_FILE, rf_buf_slice(&restored)) : result;
    rf_buf_fini(&fixed);
    rf_buf_fini(&restored);
    return result;
}

static struct rf_result end_dir(struct work *work)
{
    const struct rf_snapshot_manifest *manifest = &work->sources[0].manifest;
    struct rf_fs                       fs = work->restore->fs;
    struct rf_identity                 identity = {
        .node = manifest->node,
        .generation = work->out->generation,
        .cluster = manifest->cluster,
        .log_secret = manifest->secret,
        .n_partitions = manifest->n_partitions,
        .doubt = !work->restore->whole_cluster,
    };
    RF_TRY(write_settings(work));
    RF_TRY(fs.ops->sync_dir(fs.context, work->restore->dir)); /* the partitions' names */
    rf_sync_parent(fs, work->restore->dir);
    return rf_identity_write(fs, work->restore->dir, &identity);
}

static struct rf_result run(struct work *work)
{
    uint32_t n = work->restore->n;
    for (uint32_t i = 0; i < n; i++) {
        RF_TRY(read_source(work, i));
    }
    for (uint32_t i = 0; i < n; i++) {
        RF_TRY(verify_source(work, &work->sources[i]));
        uint64_t generation = work->sources[i].manifest.generation;
        work->out->generation =
            generation > work->out->generation ? generation : work->out->generation;
    }
    if (work->restore->plan != NULL) {
        RF_TRY(work->restore->plan(work->restore->argument, work->sources, n, &work->plan,
                                   work->out->why));
    }
    /* After a restore of the whole cluster this data is the newest: the node goes on above all runs that others know. */
    work->out->generation += work->restore->whole_cluster ? RF_RESTORED_GENERATIONS : 0;
    work->out->node = work->sources[0].manifest.node;
    work->out->cluster = work->sources[0].manifest.cluster;
    work->copy = rf_mem_alloc(COPY_BYTES);
    work->edits = RF_NEW_ARRAY(struct rf_edit, work->cap + n);
    work->infos = RF_NEW_ARRAY(struct rf_sst_info, work->cap + 1);
    if (work->copy == NULL || work->edits == NULL || work->infos == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    RF_TRY(begin_dir(work));
    for (uint32_t p = 0; p < work->sources[0].manifest.n_partitions; p++) {
        RF_TRY(restore_partition(work, p));
    }
    return end_dir(work);
}

struct rf_result rf_restore_run(const struct rf_restore *restore, struct rf_restored *ret_restored)
{
    struct work *work = RF_NEW(struct work);
    rf_assert(restore->n >= 1);
    *ret_restored = (struct rf_restored){0};
    if (work == NULL ||
        (work->sources = RF_NEW_ARRAY(struct rf_restore_source, restore->n)) == NULL) {
        rf_mem_free(work);
        return rf_result(RF_NO_MEMORY);
    }
    work->restore = restore;
    work->out = ret_restored;
    struct rf_result result = run(work);
    if (!rf_ok(result) && ret_restored->why[0] == 0) {
        snprintf(ret_restored->why, sizeof(ret_restored->why), "%.180s: %s", restore->dir,
                 result.rc == RF_DISK_RESERVE ? "no space is left; delete what was made of it"
                                              : rf_rc_text(result.rc));
    }
    for (uint32_t i = 0; i < restore->n; i++) {
        rf_buf_fini(&work->sources[i].buf);
    }
    rf_mem_free(work->sources);
    rf_mem_free(work->copy);
    rf_mem_free(work->edits);
    rf_mem_free(work->infos);
    rf_mem_free(work);
    return result;
}
