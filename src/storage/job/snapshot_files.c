/* Snapshots on the disk: hard links, the manifest, removal. */
#include <stdio.h>

#include "base/mem.h"
#include "storage/file/whole_file.h"
#include "storage/job/job.h"

#define STEP_FILES 64u /* linked or removed by one step */

void rf_snapshot_path(const struct rf_home *home, const char *snapshot, const char *name,
                      char ret_path[RF_SNAPSHOT_PATH])
{
    int n = snprintf(ret_path, RF_SNAPSHOT_PATH, "%s/snapshots/%.63s%s%.64s", home->config.dir,
                     snapshot, name == NULL ? "" : "/", name == NULL ? "" : name);
    rf_assert(n > 0 && (unsigned)n < RF_SNAPSHOT_PATH);
}

static void snapshots_dir(const struct rf_home *home, char ret_path[RF_SNAPSHOT_PATH])
{
    snprintf(ret_path, RF_SNAPSHOT_PATH, "%s/snapshots", home->config.dir);
}

static struct rf_result make_dirs(const struct rf_home *home, const char *name)
{
    char         path[RF_SNAPSHOT_PATH];
    struct rf_fs fs = home->config.fs;
    snapshots_dir(home, path);
    RF_TRY(fs.ops->mkdir(fs.context, path));
    RF_TRY(fs.ops->sync_dir(fs.context, home->config.dir));
    rf_snapshot_path(home, name, NULL, path);
    RF_TRY(fs.ops->mkdir(fs.context, path));
    snapshots_dir(home, path);
    return fs.ops->sync_dir(fs.context, path);
}

/* ---- Links -------------------------------------------------------------------------------- */

static struct rf_result link_file(const struct rf_job *job, uint64_t number)
{
    char                          from[RF_MANIFEST_PATH];
    char                          to[RF_SNAPSHOT_PATH];
    char                          name[24];
    struct rf_fs                  fs = job->home->config.fs;
    const struct rf_snapshot_job *self = &job->as.snapshot;
    rf_manifest_sst_path(&job->part->partition->manifest, number, from);
    snprintf(name, sizeof(name), "%016llx.sst", (unsigned long long)number);
    rf_snapshot_path(job->home, self->name, name, to);
    struct rf_result linked = fs.ops->link(fs.context, from, to);
    if (linked.rc ==
        RF_CONFLICT) { /* left by an earlier snapshot of the name whose removal failed */
        RF_TRY(fs.ops->unlink(fs.context, to));
        linked = fs.ops->link(fs.context, from, to);
    }
    return linked;
}

/* The files themselves are durable: the partition's manifest names them. */
struct rf_result rf_snapshot_step_link(struct rf_job *job)
{
    char                    path[RF_SNAPSHOT_PATH];
    struct rf_fs            fs = job->home->config.fs;
    struct rf_snapshot_job *self = &job->as.snapshot;
    rf_assert(self->n_linked < self->n_files && job->part->partition->busy);
    if (self->n_linked == 0) {
        RF_TRY(make_dirs(job->home, self->name));
    }
    for (uint32_t i = 0; i < STEP_FILES && self->n_linked < self->n_files; i++) {
        RF_TRY(link_file(job, self->files[self->n_linked]));
        self->n_linked++;
    }
    job->done = self->n_linked == self->n_files;
    if (!job->done) {
        return rf_result(RF_OK);
    }
    rf_snapshot_path(job->home, self->name, NULL, path);
    return fs.ops->sync_dir(fs.context, path);
}

/* ---- Manifest ----------------------------------------------------------------------------- */

/* Reads the settings that decide where the table's rows lie: the lines of the file `fixed` about the node and this table. */
static struct rf_result read_fixed(const struct rf_home *home, const char *table,
                                   struct rf_buf *lines)
{
    char          path[RF_SNAPSHOT_PATH];
    char          subject[RF_SNAPSHOT_NAME_SIZE + 8];
    struct rf_buf all = {0};
    snprintf(path, sizeof(path), "%s/fixed", home->config.dir);
    snprintf(subject, sizeof(subject), "table:%s ", table);
    struct rf_result read = rf_whole_file_read(home->config.fs, path, &all);
    rf_snapshot_take_lines(rf_buf_slice(&all), "node ", lines);
    rf_snapshot_take_lines(rf_buf_slice(&all), subject, lines);
    rf_buf_fini(&all);
    return lines->failed             ? rf_result(RF_NO_MEMORY)
           : read.rc == RF_NOT_FOUND ? rf_result(RF_OK)
                                     : read;
}

void rf_snapshot_take_lines(struct rf_slice text, const char *start, struct rf_buf *lines)
{
    size_t n = strlen(start);
    while (text.size != 0) {
        const uint8_t *end = memchr(text.data, '\n', text.size);
        size_t         size = end == NULL ? text.size : (size_t)(end - text.data) + 1;
        if (size > n && memcmp(text.data, start, n) == 0) {
            rf_buf_append(lines, text.data, size);
        }
        text = rf_slice(text.data + size, text.size - size);
    }
}

static struct rf_result encode(const struct rf_home *home, const struct rf_snapshot_run *run,
                               struct rf_slice fixed, struct rf_buf *buf)
{
    uint32_t                    n = home->config.n_shards;
    uint32_t                    n_files = 0;
    struct rf_snapshot_manifest manifest = {
        .cluster = run->cluster,
        .node = home->identity.node,
        .generation = home->identity.generation,
        .table = run->table,
        .definition = run->definition,
        .wall_ms = run->wall_ms,
        .kept_since_ms = home->identity.generation == 1 ? 0 : run->started_ms,
        .secret = home->identity.log_secret,
        .fixed = fixed,
        .n_partitions = home->identity.n_partitions,
        .n_shards = n,
        .name = rf_slice_str(run->table_name),
    };
    for (uint32_t s = 0; s < n; s++) {
        n_files += run->shares[s].n_files;
        if (run->shares[s].purged_ms > manifest.kept_since_ms) {
            manifest.kept_since_ms = run->shares[s].purged_ms;
        }
    }
    uint64_t           *lsns = RF_NEW_ARRAY(uint64_t, n);
    struct rf_sst_info *files = RF_NEW_ARRAY(struct rf_sst_info, n_files + 1);
    memcpy(manifest.incomplete, run->incomplete, sizeof(manifest.incomplete));
    for (uint32_t s = 0; s < n && lsns != NULL && files != NULL; s++) {
        const struct rf_snapshot_share *share = &run->shares[s];
        lsns[s] = share->lsn;
        for (uint32_t i = 0; i < share->n_files; i++) {
            files[manifest.n_files++] = share->files[i];
        }
    }
    bool done = lsns != NULL && files != NULL && n_files <= RF_SNAPSHOT_FILES_MAX;
    if (done) {
        rf_snapshot_encode(buf, &manifest, lsns, files);
    }
    rf_mem_free(lsns);
    rf_mem_free(files);
    return rf_result(done && !buf->failed ? RF_OK : RF_NO_MEMORY);
}

/* All links are durable: the manifest makes them a snapshot. */
struct rf_result rf_snapshot_step_seal(struct rf_job *job)
{
    char                          dir[RF_SNAPSHOT_PATH];
    struct rf_buf                 buf = {0};
    const struct rf_snapshot_job *self = &job->as.snapshot;
    job->done = true;
    rf_assert(self->run != NULL && atomic_load(&self->run->stores_left) == 0);
    RF_TRY(make_dirs(job->home, self->name));
    rf_snapshot_path(job->home, self->name, NULL, dir);
    struct rf_buf    fixed = {0};
    struct rf_result result = read_fixed(job->home, self->run->table_name, &fixed);
    if (rf_ok(result)) {
        result = encode(job->home, self->run, rf_buf_slice(&fixed), &buf);
    }
    rf_buf_fini(&fixed);
    if (rf_ok(result)) {
        result = rf_whole_file_write(job->home->config.fs, dir, "snapshot", rf_buf_slice(&buf));
    }
    rf_buf_fini(&buf);
    return result;
}

struct rf_result rf_snapshot_read(struct rf_fs fs, const char *path, struct rf_buf *buf,
                                  struct rf_snapshot_manifest *ret_manifest)
{
    RF_TRY(rf_whole_file_read(fs, path, buf));
    struct rf_result result = rf_snapshot_decode(rf_buf_slice(buf), ret_manifest);
    return result.rc == RF_TRUNCATED ? rf_result(RF_CORRUPT) : result;
}

/* ---- Removal ------------------------------------------------------------------------------ */

struct names {
    char     list[STEP_FILES][72];
    uint32_t n;
};

static void see(void *argument, const char *name)
{
    struct names *names = argument;
    if (names->n < STEP_FILES && strlen(name) < sizeof(names->list[0])) {
        snprintf(names->list[names->n++], sizeof(names->list[0]), "%s", name);
    }
}

/* Without its manifest it is no snapshot any more, also after a crash. */
static struct rf_result unmake_manifest(const struct rf_home *home, const char *name)
{
    char         path[RF_SNAPSHOT_PATH];
    struct rf_fs fs = home->config.fs;
    rf_snapshot_path(home, name, "snapshot", path);
    struct rf_result gone = fs.ops->unlink(fs.context, path);
    if (gone.rc == RF_NOT_FOUND) {
        return rf_result(RF_OK);
    }
    RF_TRY(gone);
    rf_snapshot_path(home, name, NULL, path);
    return fs.ops->sync_dir(fs.context, path);
}

struct rf_result rf_snapshot_unmake(const struct rf_home *home, const char *name, bool *ret_more)
{
    char         path[RF_SNAPSHOT_PATH];
    char         dir[RF_SNAPSHOT_PATH];
    struct names names = {.n = 0};
    struct rf_fs fs = home->config.fs;
    *ret_more = false;
    RF_TRY(unmake_manifest(home, name));
    rf_snapshot_path(home, name, NULL, dir);
    struct rf_result listed = fs.ops->list(fs.context, dir, see, &names);
    if (listed.rc == RF_NOT_FOUND) {
        return rf_result(RF_OK);
    }
    RF_TRY(listed);
    for (uint32_t i = 0; i < names.n; i++) {
        rf_snapshot_path(home, name, names.list[i], path);
        RF_TRY(fs.ops->unlink(fs.context, path));
    }
    *ret_more = names.n != 0;
    if (*ret_more) {
        return rf_result(RF_OK);
    }
    RF_TRY(fs.ops->rmdir(fs.context, dir));
    snapshots_dir(home, path);
    return fs.ops->sync_dir(fs.context, path);
}

struct rf_result rf_snapshot_step_unmake(struct rf_job *job)
{
    bool more = false;
    RF_TRY(rf_snapshot_unmake(job->home, job->as.snapshot.name, &more));
    job->done = !more;
    return rf_result(RF_OK);
}
