/* The snapshots of a node: the list, and what may be asked of it. */
#include <stdio.h>

#include "base/log.h"
#include "base/mem.h"
#include "storage/job/job.h"

bool rf_snapshot_valid_name(const char *name)
{
    static const char letters[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-";
    size_t n = strlen(name);
    return n >= 1 && n < RF_SNAPSHOT_NAME_SIZE && name[0] != '.' && name[0] != '-' &&
           strspn(name, letters) == n;
}

/* ---- The list ----------------------------------------------------------------------------- */

static struct rf_snapshot_info *find(struct rf_snapshots *self, const char *name)
{
    for (uint32_t i = 0; i < self->n; i++) {
        if (strcmp(self->list[i].name, name) == 0) {
            return &self->list[i];
        }
    }
    return NULL;
}

uint32_t rf_snapshot_list(const struct rf_snapshots *self, const struct rf_snapshot_info **ret_list)
{
    *ret_list = self->list;
    return self->n;
}

struct rf_snapshot_info *rf_snapshots_refresh(struct rf_snapshots *self, const char *name)
{
    struct rf_snapshot_info *info = find(self, name);
    if (info != NULL && info->state == RF_SNAPSHOT_TAKING) {
        rf_assert(self->run != NULL);
        info->done = atomic_load(&self->run->done);
    }
    return info;
}

const struct rf_snapshot_info *rf_snapshot_find(struct rf_snapshots *self, const char *name)
{
    return rf_snapshots_refresh(self, name);
}

void rf_snapshots_forget(struct rf_snapshots *self, const char *name)
{
    struct rf_snapshot_info *info = find(self, name);
    rf_assert(info != NULL);
    size_t at = (size_t)(info - self->list);
    memmove(info, info + 1, sizeof(*info) * (self->n - at - 1));
    self->n--;
}

static uint32_t count_of_table(const struct rf_snapshots *self, const char *table)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < self->n; i++) {
        n += strcmp(self->list[i].table, table) == 0;
    }
    return n;
}

uint32_t rf_snapshots_most(const struct rf_snapshots *self)
{
    uint32_t most = 0;
    for (uint32_t i = 0; i < self->n; i++) {
        /* Counting takes a pass over the list, so do it only at a table's first snapshot. */
        uint32_t first = 0;
        while (strcmp(self->list[first].table, self->list[i].table) != 0) {
            first++;
        }
        uint32_t n = first == i ? count_of_table(self, self->list[i].table) : 0;
        most = n > most ? n : most;
    }
    return most;
}

/* NULL without memory. */
static struct rf_snapshot_info *add(struct rf_snapshots *self, const char *name)
{
    if (self->n == self->cap) {
        uint32_t                 cap = self->cap == 0 ? 16 : self->cap * 2;
        struct rf_snapshot_info *grown = rf_mem_realloc(self->list, sizeof(*grown) * cap);
        if (grown == NULL) {
            return NULL;
        }
        self->list = grown;
        self->cap = cap;
    }
    struct rf_snapshot_info *info = &self->list[self->n++];
    *info = (struct rf_snapshot_info){.total = self->home->identity.n_partitions};
    snprintf(info->name, sizeof(info->name), "%s", name);
    return info;
}

/* ---- Asking ------------------------------------------------------------------------------- */

void rf_snapshots_end_run(struct rf_snapshots *self)
{
    struct rf_snapshot_run *run = self->run;
    for (uint32_t s = 0; run != NULL && s < self->home->config.n_shards; s++) {
        rf_mem_free(run->shares[s].files);
    }
    if (run != NULL) {
        rf_mem_free(run->shares);
        rf_mem_free(run);
    }
    self->run = NULL;
}

static struct rf_result start_run(struct rf_snapshots *self, const struct rf_snapshot_info *info,
                                  const struct rf_snapshot_request *request)
{
    struct rf_snapshot_run *run = RF_NEW(struct rf_snapshot_run);
    uint32_t                n = self->home->config.n_shards;
    if (run == NULL || (run->shares = RF_NEW_ARRAY(struct rf_snapshot_share, n)) == NULL) {
        rf_mem_free(run);
        return rf_result(RF_NO_MEMORY);
    }
    rf_assert(self->run == NULL);
    run->number = atomic_load(&self->number) + 1;
    memcpy(run->name, info->name, sizeof(run->name));
    memcpy(run->table_name, info->table, sizeof(run->table_name));
    run->table = request->table;
    run->definition = request->definition;
    run->cluster = request->cluster;
    run->wall_ms = info->wall_ms;
    run->started_ms = request->started_ms;
    atomic_store(&run->rc, RF_OK);
    atomic_store(&run->stores_left, n);
    self->run = run;
    atomic_store(&self->number, run->number); /* from here on the other stores read `run` */
    return rf_result(RF_OK);
}

struct rf_result rf_snapshot_create(struct rf_snapshots              *self,
                                    const struct rf_snapshot_request *request)
{
    struct rf_snapshot_info *old = find(self, request->name);
    if (!rf_snapshot_valid_name(request->name)) {
        return rf_result(RF_INVALID_VALUE);
    }
    rf_assert(strlen(request->table_name) <= RF_SNAPSHOT_TABLE_MAX);
    bool again = old != NULL && old->state == RF_SNAPSHOT_FAILED && !old->leftover;
    if (self->run != NULL || (old != NULL && !again)) {
        return rf_result(RF_CONFLICT);
    }
    if (atomic_load(&self->space->n_read_only) != 0) {
        return rf_result(RF_IO_ERROR);
    }
    if (rf_space_is_full(self->space)) { /* its files could not give their space back */
        return rf_result(RF_DISK_RESERVE);
    }
    if (again) {
        rf_snapshots_forget(self, request->name);
    }
    if (count_of_table(self, request->table_name) >= RF_SNAPSHOTS_MAX) {
        return rf_result(RF_LIMIT);
    }
    struct rf_snapshot_info *info = add(self, request->name);
    if (info == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    snprintf(info->table, sizeof(info->table), "%s", request->table_name);
    info->state = RF_SNAPSHOT_TAKING;
    info->wall_ms = request->wall_ms;
    struct rf_result started = start_run(self, info, request);
    if (!rf_ok(started)) {
        rf_snapshots_forget(self, request->name);
    }
    return started;
}

struct rf_result rf_snapshot_remove(struct rf_snapshots *self, const char *name)
{
    struct rf_snapshot_info *info = find(self, name);
    if (info == NULL) {
        return rf_result(RF_NOT_FOUND);
    }
    if (info->state == RF_SNAPSHOT_TAKING || info->state == RF_SNAPSHOT_REMOVING) {
        return rf_result(RF_CONFLICT);
    }
    if (info->state == RF_SNAPSHOT_FAILED && !info->leftover) {
        rf_snapshots_forget(self, name);
        return rf_result(RF_OK);
    }
    if (self->first->log->failed) { /* it does no more jobs */
        return rf_result(RF_IO_ERROR);
    }
    info->state = RF_SNAPSHOT_REMOVING;
    return rf_result(RF_OK);
}

/* ---- The start ---------------------------------------------------------------------------- */

/* Collects the names, each with the 0 at its end. */
static void see(void *argument, const char *name)
{
    if (!rf_snapshot_valid_name(name)) {
        rf_log(
            RF_LOG_WARN, "snapshot_ignored",
            "name=\"%.100s\" text=\"this entry of the directory of snapshots has no valid name\"",
            name);
        return;
    }
    rf_buf_append(argument, name, strlen(name) + 1);
}

static struct rf_result describe(const struct rf_snapshot_manifest *manifest,
                                 struct rf_snapshot_info           *info)
{
    snprintf(info->table, sizeof(info->table), "%.*s", (int)manifest->name.size,
             (const char *)manifest->name.data);
    info->wall_ms = manifest->wall_ms;
    info->total = manifest->n_partitions;
    info->done = info->total;
    for (uint32_t p = 0; p < manifest->n_partitions; p++) {
        info->incomplete += manifest->incomplete[p];
    }
    for (uint32_t i = 0; i < manifest->n_files; i++) {
        struct rf_sst_info file;
        RF_TRY(rf_snapshot_file(manifest, i, &file));
        info->files++;
        info->bytes += file.file_size;
        info->rows += file.table == manifest->table ? file.rows : 0;
    }
    return rf_result(RF_OK);
}

/* A snapshot without a manifest was not finished when the node crashed. One that cannot be read stays: an operator
 * may want it. */
static struct rf_result open_one(struct rf_snapshots *self, const char *name)
{
    char                        path[RF_SNAPSHOT_PATH];
    struct rf_snapshot_manifest manifest;
    struct rf_buf               buf = {0};
    bool                        more = true;
    struct rf_fs                fs = self->home->config.fs;
    rf_snapshot_path(self->home, name, "snapshot", path);
    struct rf_result read = rf_snapshot_read(fs, path, &buf, &manifest);
    if (read.rc == RF_NOT_FOUND) {
        while (rf_ok(read = rf_snapshot_unmake(self->home, name, &more)) && more) {
        }
        rf_log(RF_LOG_INFO, "snapshot_rubbish",
               "snapshot=%s result=\"%s\" text=\"a snapshot that was not finished is removed\"",
               name, rf_rc_text(read.rc));
        rf_buf_fini(&buf);
        return rf_result(RF_OK);
    }
    struct rf_snapshot_info *info = add(self, name);
    if (info == NULL) {
        rf_buf_fini(&buf);
        return rf_result(RF_NO_MEMORY);
    }
    info->state = RF_SNAPSHOT_DONE;
    read = rf_ok(read) ? describe(&manifest, info) : read;
    if (!rf_ok(read)) {
        info->state = RF_SNAPSHOT_FAILED;
        info->rc = read.rc;
        info->leftover = true;
        rf_log(RF_LOG_ERROR, "snapshot_damaged", "snapshot=%s text=\"%s\"", name,
               rf_rc_text(read.rc));
    }
    rf_buf_fini(&buf);
    if (info->state != RF_SNAPSHOT_DONE) {
        return rf_result(RF_OK);
    }
    rf_snapshot_path(self->home, name, NULL, path);
    return fs.ops->sync_dir(fs.context,
                            path); /* a killed process may not have made its names durable */
}

struct rf_result rf_snapshots_open(struct rf_snapshots *self)
{
    char          path[RF_PATH_SIZE + 16];
    struct rf_buf names = {0};
    struct rf_fs  fs = self->home->config.fs;
    snprintf(path, sizeof(path), "%s/snapshots", self->home->config.dir);
    struct rf_result result = fs.ops->list(fs.context, path, see, &names);
    result = names.failed ? rf_result(RF_NO_MEMORY) : result;
    for (size_t at = 0; rf_ok(result) && at < names.size;) {
        const char *name = (const char *)names.data + at;
        result = open_one(self, name);
        at += strlen(name) + 1;
    }
    rf_buf_fini(&names);
    return result.rc == RF_NOT_FOUND ? rf_result(RF_OK) : result;
}

void rf_snapshots_close(struct rf_snapshots *self)
{
    rf_snapshots_end_run(self);
    rf_mem_free(self->list);
}
