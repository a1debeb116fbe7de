#include "storage/file/whole_file.h"

#include <stdio.h>

#include "base/assert.h"
#include "base/mem.h"

#define PATH_SIZE 4200u
#define READ_MAX (UINT64_C(1) << 30)

struct rf_result rf_whole_file_read(struct rf_fs fs, const char *path, struct rf_buf *buf)
{
    struct rf_file file;
    uint64_t       size = 0;
    RF_TRY(fs.ops->open(fs.context, path, RF_OPEN_READ, &file));
    struct rf_result result = fs.ops->size(fs.context, file, &size);
    if (rf_ok(result) && size > READ_MAX) {
        result = rf_result(RF_CORRUPT);
    }
    if (rf_ok(result) && size != 0) {
        uint8_t *to = rf_buf_reserve(buf, (size_t)size);
        result = to == NULL ? rf_result(RF_NO_MEMORY)
                            : fs.ops->pread(fs.context, file, to, (size_t)size, 0);
    }
    fs.ops->close(fs.context, file);
    buf->size = rf_ok(result) ? (size_t)size : 0;
    return result;
}

static struct rf_result write_new(struct rf_fs fs, const char *path, struct rf_slice bytes)
{
    struct rf_file   file;
    struct rf_result gone = fs.ops->unlink(fs.context, path);
    if (!rf_ok(gone) && gone.rc != RF_NOT_FOUND) {
        return gone;
    }
    RF_TRY(fs.ops->open(fs.context, path, RF_OPEN_WRITE | RF_OPEN_CREATE, &file));
    struct rf_result result = fs.ops->pwrite(fs.context, file, bytes, 0);
    if (rf_ok(result)) {
        result = fs.ops->sync(fs.context, file);
    }
    fs.ops->close(fs.context, file);
    return result;
}

struct rf_result rf_whole_file_write(struct rf_fs fs, const char *dir, const char *name,
                                     struct rf_slice bytes)
{
    char path[PATH_SIZE];
    char final_path[PATH_SIZE];
    int  n = snprintf(path, sizeof(path), "%s/%s.new", dir, name);
    rf_assert(n > 0 && (size_t)n < sizeof(path));
    snprintf(final_path, sizeof(final_path), "%s/%s", dir, name);
    RF_TRY(write_new(fs, path, bytes));
    RF_TRY(fs.ops->rename(fs.context, path, final_path));
    return fs.ops->sync_dir(fs.context, dir);
}

struct rf_result rf_whole_file_overwrite(struct rf_fs fs, const char *dir, const char *name,
                                         struct rf_slice bytes)
{
    char           path[PATH_SIZE];
    struct rf_file file;
    uint64_t       size = 0;
    rf_assert(bytes.size != 0 && bytes.size <= RF_SECTOR);
    int length = snprintf(path, sizeof(path), "%s/%s.new", dir, name);
    rf_assert(length > 0 && (size_t)length < sizeof(path));
    (void)fs.ops->unlink(fs.context, path).rc; /* what rf_whole_file_write has left */
    snprintf(path, sizeof(path), "%s/%s", dir, name);
    RF_TRY(fs.ops->open(fs.context, path, RF_OPEN_WRITE, &file));
    struct rf_result result = fs.ops->size(fs.context, file, &size);
    if (rf_ok(result)) {
        result = size == bytes.size ? fs.ops->pwrite(fs.context, file, bytes, 0)
                                    : rf_result(RF_DISK_RESERVE);
    }
    if (rf_ok(result)) {
        result = fs.ops->sync(fs.context, file);
    }
    fs.ops->close(fs.context, file);
    return result;
}

void rf_sync_parent(struct rf_fs fs, const char *dir)
{
    char        parent[PATH_SIZE];
    const char *slash = strrchr(dir, '/');
    if (slash != NULL && strlen(dir) < sizeof(parent)) {
        size_t n = slash == dir ? 1 : (size_t)(slash - dir);
        memcpy(parent, dir, n);
        parent[n] = 0;
        (void)fs.ops->sync_dir(fs.context, parent).rc;
    }
}

#define DEPTH_MAX 32u /* of the directories that an engine makes */

struct removal {
    struct rf_fs fs;
    const char  *dir;
    uint32_t     depth;
};

static struct rf_result remove_tree(struct removal *removal);

/* NOLINTNEXTLINE(misc-no-recursion): DEPTH_MAX bounds it */
static void remove_name(void *argument, const char *name)
{
    const struct removal *parent = argument;
    size_t                size = strlen(parent->dir) + strlen(name) + 2;
    char                 *path = rf_mem_alloc(size);
    if (path == NULL) {
        return; /* the directory is not empty then, and stays */
    }
    snprintf(path, size, "%s/%s", parent->dir, name);
    /* Only a directory is left after this, so a symbolic link is never followed. */
    if (!rf_ok(parent->fs.ops->unlink(parent->fs.context, path)) && parent->depth < DEPTH_MAX) {
        (void)remove_tree(&(struct removal){parent->fs, path, parent->depth + 1}).rc;
    }
    rf_mem_free(path);
}

/* NOLINTNEXTLINE(misc-no-recursion) */
static struct rf_result remove_tree(struct removal *removal)
{
    struct rf_fs fs = removal->fs;
    RF_TRY(fs.ops->list(fs.context, removal->dir, remove_name, removal));
    return fs.ops->rmdir(fs.context, removal->dir);
}

struct rf_result rf_remove_dir_tree(struct rf_fs fs, const char *dir)
{
    struct rf_result removed = remove_tree(&(struct removal){fs, dir, 0});
    return removed.rc == RF_NOT_FOUND ? rf_result(RF_OK) : removed;
}
