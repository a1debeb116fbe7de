#include "storage/file/manifest.h"

#include <stdio.h>

#include "base/assert.h"
#include "base/mem.h"
#include "format/codec.h"
#include "storage/file/whole_file.h"

#define RECORDS_MAX 256u /* then a new file begins with a snapshot */
#define FIRST_FILE 1u

void rf_manifest_init(struct rf_manifest *manifest, const char *dir, uint32_t partition)
{
    rf_assert(strlen(dir) < sizeof(manifest->dir));
    *manifest = (struct rf_manifest){.partition = partition,
                                     .next_file = (uint64_t)partition << 48 | FIRST_FILE};
    snprintf(manifest->dir, sizeof(manifest->dir), "%s", dir);
}

void rf_manifest_fini(struct rf_manifest *manifest)
{
    rf_mem_free(manifest->files);
    rf_mem_free(manifest->losses);
    rf_mem_free(manifest->flushed);
    rf_mem_free(manifest->instances);
    rf_mem_free(manifest->resumes);
    rf_buf_fini(&manifest->added_later);
    *manifest = (struct rf_manifest){0};
}

static void make_path(const struct rf_manifest *manifest, const char *name,
                      char ret_path[RF_MANIFEST_PATH])
{
    int n = snprintf(ret_path, RF_MANIFEST_PATH, "%s/%.40s", manifest->dir, name);
    rf_assert(n > 0 && (unsigned)n < RF_MANIFEST_PATH);
}

void rf_manifest_sst_path(const struct rf_manifest *manifest, uint64_t file,
                          char ret_path[RF_MANIFEST_PATH])
{
    char name[40];
    snprintf(name, sizeof(name), "%016llx.sst", (unsigned long long)file);
    make_path(manifest, name, ret_path);
}

/* ---- The state ---------------------------------------------------------------------------- */

static uint32_t find_file(const struct rf_manifest *manifest, uint64_t file)
{
    uint32_t at = 0;
    while (at < manifest->n_files && manifest->files[at].file != file) {
        at++;
    }
    return at;
}

bool rf_manifest_holds(const struct rf_manifest *manifest, uint64_t file)
{
    return find_file(manifest, file) < manifest->n_files;
}

static uint32_t find_table(const struct rf_edit *list, uint32_t n, uint64_t table)
{
    uint32_t at = 0;
    while (at < n && list[at].table != table) {
        at++;
    }
    return at;
}

uint64_t rf_manifest_instance(const struct rf_manifest *manifest, uint64_t table)
{
    uint32_t at = find_table(manifest->instances, manifest->n_instances, table);
    return at < manifest->n_instances ? manifest->instances[at].file : 0;
}

struct rf_log_point rf_manifest_flushed(const struct rf_manifest *manifest, uint64_t table)
{
    uint32_t at = find_table(manifest->flushed, manifest->n_flushed, table);
    return at < manifest->n_flushed ? manifest->flushed[at].flushed : (struct rf_log_point){0};
}

static struct rf_result grow_list(struct rf_edit **list, uint32_t *cap, uint32_t needed)
{
    uint32_t to = *cap == 0 ? 8 : *cap;
    while (to < needed) {
        to *= 2;
    }
    if (to != *cap) {
        struct rf_edit *grown = rf_mem_realloc(*list, sizeof(*grown) * to);
        if (grown == NULL) {
            return rf_result(RF_NO_MEMORY);
        }
        *list = grown;
        *cap = to;
    }
    rf_assert(needed <= *cap);
    return rf_result(RF_OK);
}

static struct rf_result reserve(struct rf_manifest *manifest, uint32_t more)
{
    RF_TRY(grow_list(&manifest->losses, &manifest->cap_losses, manifest->n_losses + more));
    RF_TRY(grow_list(&manifest->flushed, &manifest->cap_flushed, manifest->n_flushed + more));
    RF_TRY(grow_list(&manifest->instances, &manifest->cap_instances, manifest->n_instances + more));
    RF_TRY(grow_list(&manifest->resumes, &manifest->cap_resumes, manifest->n_resumes + more));
    return grow_list(&manifest->files, &manifest->cap_files, manifest->n_files + more);
}

static void remove_losses(struct rf_manifest *manifest, uint64_t loss, uint64_t whole_of_file)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < manifest->n_losses; i++) {
        const struct rf_edit *one = &manifest->losses[i];
        bool gone = one->loss == loss || (one->kind == RF_EDIT_WHOLE && one->file == whole_of_file);
        manifest->losses[n] = *one;
        n += !gone;
    }
    manifest->n_losses = n;
}

static void take_loss(struct rf_manifest *manifest, const struct rf_edit *edit)
{
    remove_losses(manifest, edit->loss, 0); /* a later record replaces an earlier one */
    if (edit->kind == RF_EDIT_LOSS || rf_manifest_holds(manifest, edit->file)) {
        rf_assert(manifest->n_losses < manifest->cap_losses);
        manifest->losses[manifest->n_losses++] = *edit;
    }
}

/* Replaces the table's entry in a list that has at most one for each table. @param stays false: only removes it */
static void take_of_table(struct rf_edit *list, uint32_t *n, const struct rf_edit *edit, bool stays)
{
    uint32_t at = find_table(list, *n, edit->table);
    if (at < *n) {
        list[at] = list[--*n];
    }
    if (stays) {
        list[(*n)++] = *edit;
    }
}

/* An unfinished compaction counts on its output to have the rows that it has passed. A loss or an instance ends that guarantee: a
 * rebuild would find those rows in the inputs and copy none, and the next piece would delete them. */
static void update_resumes(struct rf_manifest *manifest, const struct rf_edit *edit)
{
    bool of_file =
        edit->kind == RF_EDIT_REMOVE || (edit->kind == RF_EDIT_RESUME && edit->file != 0);
    bool     of_table = edit->kind == RF_EDIT_LOSS || edit->kind == RF_EDIT_WHOLE ||
                        edit->kind == RF_EDIT_INSTANCE ||
                        (edit->kind == RF_EDIT_RESUME && edit->file == 0);
    uint32_t n = 0;
    for (uint32_t i = 0; i < manifest->n_resumes; i++) {
        const struct rf_edit *one = &manifest->resumes[i];
        if (!(of_file && one->file == edit->file) && !(of_table && one->table == edit->table)) {
            manifest->resumes[n++] = *one;
        }
    }
    if (edit->kind == RF_EDIT_RESUME && rf_manifest_holds(manifest, edit->file)) {
        manifest->resumes[n++] = *edit;
    }
    manifest->n_resumes = n;
}

/* Applies the edit in memory. The caller has reserved room for one more entry in each list. */
static void take_edit(struct rf_manifest *manifest, const struct rf_edit *edit)
{
    uint32_t at = find_file(manifest, edit->file);
    rf_assert(at <= manifest->n_files);
    update_resumes(manifest, edit);
    if (edit->kind == RF_EDIT_LOSS || edit->kind == RF_EDIT_WHOLE) {
        take_loss(manifest, edit);
    } else if (edit->kind == RF_EDIT_FLUSHED) {
        take_of_table(manifest->flushed, &manifest->n_flushed, edit, edit->flushed.seq != 0);
    } else if (edit->kind == RF_EDIT_INSTANCE) {
        take_of_table(manifest->instances, &manifest->n_instances, edit, edit->file != 0);
    } else if (edit->kind == RF_EDIT_SCRUB) {
        manifest->scrub = edit->scrub;
    } else if (edit->kind == RF_EDIT_ADD && at == manifest->n_files) {
        rf_assert(manifest->n_files < manifest->cap_files);
        manifest->files[manifest->n_files++] = *edit;
    } else if (edit->kind == RF_EDIT_REMOVE && at < manifest->n_files) {
        manifest->files[at] = manifest->files[--manifest->n_files];
        remove_losses(manifest, 0, edit->file);
    }
}

static void note_added(struct rf_manifest *manifest, const struct rf_manifest_record *record,
                       enum rf_edit_kind kind)
{
    struct rf_edit edit;
    for (uint32_t i = 0; i < record->n_edits; i++) {
        if (rf_ok(rf_manifest_edit(record, i, &edit)) && edit.kind == kind) {
            rf_put_u64(&manifest->added_later, edit.file);
        }
    }
}

static struct rf_result take_record(struct rf_manifest              *manifest,
                                    const struct rf_manifest_record *record)
{
    RF_TRY(reserve(manifest, record->n_edits));
    rf_buf_clear(&manifest->added_later);
    note_added(manifest, record, RF_EDIT_RESERVE);
    for (uint32_t i = 0; i < record->n_edits; i++) {
        struct rf_edit edit;
        RF_TRY(rf_manifest_edit(record, i, &edit));
        take_edit(manifest, &edit);
    }
    if (record->next_file > manifest->next_file) {
        manifest->next_file = record->next_file;
    }
    manifest->generation = record->generation;
    manifest->recorded_file = manifest->next_file;
    manifest->n_records++;
    return rf_result(RF_OK);
}

/* ---- Loading ------------------------------------------------------------------------------ */

static bool fits(const struct rf_manifest *manifest, const struct rf_manifest_record *record)
{
    return record->partition == manifest->partition &&
           record->snapshot == (manifest->n_records == 0) &&
           (manifest->n_records == 0 || record->generation == manifest->generation);
}

/* Is there a record of a later commit anywhere in these bytes? Then the bad bytes before it had been durable. Notes the files that
 * such records add. */
static bool is_followed(struct rf_manifest *manifest, struct rf_slice bytes)
{
    bool found = false;
    for (size_t at = 0; at < bytes.size; at++) {
        struct rf_slice           rest = rf_slice(bytes.data + at, bytes.size - at);
        struct rf_manifest_record record;
        if (rf_ok(rf_manifest_record_decode(&rest, &record)) && fits(manifest, &record) &&
            record.number > manifest->n_records) {
            note_added(manifest, &record, RF_EDIT_ADD);
            found = true;
        }
    }
    return found;
}

bool rf_manifest_may_have_added(const struct rf_manifest *manifest, uint64_t file)
{
    bool found = file >= manifest->recorded_file;
    for (size_t at = 0; at < manifest->added_later.size; at += 8) {
        found = found || rf_load_le(manifest->added_later.data + at, 8) == file;
    }
    return found;
}

static struct rf_result take_records(struct rf_manifest *manifest, struct rf_slice bytes,
                                     struct rf_manifest_state *state)
{
    struct rf_slice rest = bytes;
    while (rest.size != 0) {
        struct rf_manifest_record record;
        struct rf_slice           here = rest;
        struct rf_result          decoded = rf_manifest_record_decode(&rest, &record);
        if (decoded.rc == RF_WRONG_VERSION) {
            return decoded;
        }
        if (!rf_ok(decoded) || !fits(manifest, &record) || record.number != manifest->n_records) {
            state->bad_tail = true;
            state->gap = manifest->n_records != 0 && is_followed(manifest, here);
            manifest->must_switch = true;
            break;
        }
        RF_TRY(take_record(manifest, &record));
        manifest->size = bytes.size - rest.size;
    }
    return rf_result(manifest->added_later.failed ? RF_NO_MEMORY
                     : manifest->n_records == 0   ? RF_CORRUPT
                                                  : RF_OK);
}

static struct rf_result read_whole(struct rf_fs fs, const char *path, struct rf_buf *buf)
{
    struct rf_file file;
    uint64_t       size = 0;
    RF_TRY(fs.ops->open(fs.context, path, RF_OPEN_READ | RF_OPEN_WRITE, &file));
    struct rf_result result = fs.ops->size(fs.context, file, &size);
    if (rf_ok(result)) { /* what a killed process left in the page cache must not vanish later */
        result = fs.ops->sync(fs.context, file);
    }
    uint8_t *to = rf_ok(result) ? rf_buf_reserve(buf, size) : NULL;
    if (rf_ok(result)) {
        result =
            to == NULL ? rf_result(RF_NO_MEMORY) : fs.ops->pread(fs.context, file, to, size, 0);
    }
    fs.ops->close(fs.context, file);
    buf->size = rf_ok(result) ? size : 0;
    return result;
}

struct rf_result rf_manifest_load(struct rf_fs fs, struct rf_manifest *manifest,
                                  struct rf_manifest_state *ret_state)
{
    char          path[RF_MANIFEST_PATH];
    struct rf_buf bytes = {0};
    *ret_state = (struct rf_manifest_state){0};
    make_path(manifest, "manifest", path);
    struct rf_result result = read_whole(fs, path, &bytes);
    if (rf_ok(result)) {
        manifest->exists = true;
        result = take_records(manifest, rf_buf_slice(&bytes), ret_state);
    }
    rf_buf_fini(&bytes);
    manifest->must_switch = manifest->must_switch || !rf_ok(result);
    return result;
}

/* ---- Committing --------------------------------------------------------------------------- */

static struct rf_result write_at(struct rf_fs fs, const char *path, struct rf_slice bytes,
                                 uint64_t offset)
{
    struct rf_file file;
    RF_TRY(fs.ops->open(fs.context, path, RF_OPEN_WRITE, &file));
    struct rf_result result = fs.ops->pwrite(fs.context, file, bytes, offset);
    if (rf_ok(result)) {
        result = fs.ops->sync(fs.context, file);
    }
    fs.ops->close(fs.context, file);
    return result;
}

/* Writes the whole state and the new edits into a new file, which replaces the old one. */
static struct rf_result write_snapshot(struct rf_fs fs, struct rf_manifest *manifest,
                                       const struct rf_edit *edits, uint32_t n_edits,
                                       struct rf_buf *buf)
{
    uint32_t n = manifest->n_files + manifest->n_losses + manifest->n_flushed +
                 manifest->n_instances + manifest->n_resumes + 1 + n_edits;
    rf_assert(n <= RF_MANIFEST_EDITS_MAX);
    rf_assert(manifest->next_file >> 48 == manifest->partition);
    struct rf_edit *all = RF_NEW_ARRAY(struct rf_edit, n + 1);
    if (all == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    n = 0;
    for (uint32_t i = 0; i < manifest->n_files; i++) {
        all[n++] = manifest->files[i];
    }
    for (uint32_t i = 0; i < manifest->n_losses; i++) {
        all[n++] = manifest->losses[i];
    }
    for (uint32_t i = 0; i < manifest->n_flushed; i++) {
        all[n++] = manifest->flushed[i];
    }
    for (uint32_t i = 0; i < manifest->n_instances; i++) {
        all[n++] = manifest->instances[i];
    }
    for (uint32_t i = 0; i < manifest->n_resumes; i++) {
        all[n++] = manifest->resumes[i];
    }
    if (manifest->scrub.began_ms != 0) {
        all[n++] = (struct rf_edit){.kind = RF_EDIT_SCRUB, .scrub = manifest->scrub};
    }
    for (uint32_t i = 0; i < n_edits; i++) {
        all[n++] = edits[i];
    }
    struct rf_manifest_record record = {.snapshot = true,
                                        .partition = manifest->partition,
                                        .generation = manifest->generation + 1,
                                        .next_file = manifest->next_file};
    rf_manifest_record_encode(buf, &record, all, n);
    rf_mem_free(all);
    if (buf->failed) {
        return rf_result(RF_NO_MEMORY);
    }
    RF_TRY(rf_whole_file_write(fs, manifest->dir, "manifest", rf_buf_slice(buf)));
    manifest->exists = true;
    manifest->must_switch = false;
    manifest->generation++;
    manifest->n_records = 1;
    manifest->recorded_file = record.next_file;
    manifest->size = buf->size;
    return rf_result(RF_OK);
}

static struct rf_result append_record(struct rf_fs fs, struct rf_manifest *manifest,
                                      const struct rf_edit *edits, uint32_t n_edits,
                                      struct rf_buf *buf)
{
    char                      path[RF_MANIFEST_PATH];
    struct rf_manifest_record record = {.partition = manifest->partition,
                                        .generation = manifest->generation,
                                        .number = manifest->n_records,
                                        .next_file = manifest->next_file};
    rf_manifest_record_encode(buf, &record, edits, n_edits);
    if (buf->failed) {
        return rf_result(RF_NO_MEMORY);
    }
    make_path(manifest, "manifest", path);
    RF_TRY(write_at(fs, path, rf_buf_slice(buf), manifest->size));
    rf_assert(manifest->exists);
    rf_assert(!manifest->must_switch);
    manifest->n_records++;
    manifest->recorded_file = record.next_file;
    manifest->size += buf->size;
    return rf_result(RF_OK);
}

/* If the last record is corrupt, recovery adds the files with numbers that no earlier record has covered. A file that was written while
 * other jobs committed has a lower number, so a record of its own names it first. */
static struct rf_result reserve_files(struct rf_fs fs, struct rf_manifest *manifest,
                                      const struct rf_edit *edits, uint32_t n_edits,
                                      struct rf_buf *buf)
{
    struct rf_edit *reserved = RF_NEW_ARRAY(struct rf_edit, n_edits);
    uint32_t        n = 0;
    bool            is_needed = false;
    if (reserved == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    for (uint32_t i = 0; i < n_edits; i++) {
        if (edits[i].kind == RF_EDIT_ADD) {
            reserved[n++] = (struct rf_edit){.kind = RF_EDIT_RESERVE, .file = edits[i].file};
            is_needed = is_needed || edits[i].file < manifest->recorded_file;
        }
    }
    struct rf_result result =
        is_needed ? append_record(fs, manifest, reserved, n, buf) : rf_result(RF_OK);
    rf_mem_free(reserved);
    rf_buf_clear(buf);
    return result;
}

struct rf_result rf_manifest_commit(struct rf_fs fs, struct rf_manifest *manifest,
                                    const struct rf_edit *edits, uint32_t n_edits)
{
    struct rf_buf buf = {0};
    rf_assert(n_edits >= 1 || !manifest->exists);
    for (uint32_t i = 0; i < n_edits; i++) {
        rf_assert(edits[i].kind != RF_EDIT_ADD || edits[i].file < manifest->next_file);
        rf_assert(edits[i].kind != RF_EDIT_REMOVE || rf_manifest_holds(manifest, edits[i].file));
    }
    RF_TRY(reserve(manifest, n_edits));
    bool grow = manifest->exists && !manifest->must_switch && manifest->n_records < RECORDS_MAX;
    struct rf_result result = grow ? reserve_files(fs, manifest, edits, n_edits, &buf)
                                   : write_snapshot(fs, manifest, edits, n_edits, &buf);
    if (grow && rf_ok(result)) {
        result = append_record(fs, manifest, edits, n_edits, &buf);
    }
    rf_buf_fini(&buf);
    if (!rf_ok(result)) {
        manifest->must_switch = true;
        return result;
    }
    for (uint32_t i = 0; i < n_edits; i++) {
        take_edit(manifest, &edits[i]);
    }
    return rf_result(RF_OK);
}

struct rf_edit rf_edit_of(const struct rf_sst_info *info)
{
    return (struct rf_edit){.kind = RF_EDIT_ADD,
                            .level = info->level,
                            .file = info->file,
                            .table = info->table,
                            .size = info->file_size,
                            .first_token = info->first_token,
                            .last_token = info->last_token,
                            .max_hlc = info->max_hlc};
}
