/* A bucket in a local directory. Only its owner may read it, because it holds all data of the cluster. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/backup/bucket.h"
#include "io/durable.h"

#define PATH_SIZE 1400u

static void path_of(const struct rf_bucket *bucket, const char *name, char ret_path[PATH_SIZE])
{
    snprintf(ret_path, PATH_SIZE, "%s/%s", bucket->place, name);
}

static bool put(struct rf_bucket *bucket, const char *name, struct rf_slice bytes,
                struct rf_err *error)
{
    char path[PATH_SIZE];
    path_of(bucket, name, path);
    struct rf_durable_options file = {0600, .owner_of = bucket->place, .is_lenient = true};
    struct rf_durable_options folder = {0700, .owner_of = bucket->place, .is_lenient = true};
    int                       failure = rf_durable_replace(path, bytes, file);
    if (failure == ENOENT && (failure = rf_durable_make_parents(path, folder)) == 0) {
        failure = rf_durable_replace(path, bytes, file);
    }
    return failure == 0 ||
           RF_FAIL(error, RF_IO_ERROR, "cannot write %s: %s", path, strerror(failure));
}

static int read_all(int fd, struct rf_buf *ret_bytes)
{
    struct stat file;
    if (fstat(fd, &file) != 0) {
        return errno;
    }
    if (!S_ISREG(file.st_mode) || file.st_size > RF_OBJECT_MAX) {
        return S_ISDIR(file.st_mode) ? EISDIR : S_ISREG(file.st_mode) ? EFBIG : EINVAL;
    }
    size_t size = (size_t)file.st_size;
    if (rf_buf_reserve(ret_bytes, size + 1) == NULL) {
        return ENOMEM;
    }
    for (ssize_t n = 1; n != 0 && ret_bytes->size < size;) {
        n = read(fd, ret_bytes->data + ret_bytes->size, size - ret_bytes->size);
        if (n < 0 && errno != EINTR) {
            return errno;
        }
        ret_bytes->size += n < 0 ? 0 : (size_t)n;
    }
    return 0;
}

static enum rf_rc get(struct rf_bucket *bucket, const char *name, struct rf_buf *ret_bytes,
                      struct rf_err *error)
{
    char path[PATH_SIZE];
    path_of(bucket, name, path);
    rf_buf_clear(ret_bytes);
    int fd = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    int failure = fd < 0 ? errno : read_all(fd, ret_bytes);
    if (fd >= 0) {
        close(fd);
    }
    if (failure != 0 && failure != ENOENT) {
        rf_err_set(error, RF_IO_ERROR, "cannot read %s: %s", path, strerror(failure));
    }
    return failure == 0 ? RF_OK : failure == ENOENT ? RF_NOT_FOUND : RF_IO_ERROR;
}

static bool remove_object(struct rf_bucket *bucket, const char *name, struct rf_err *error)
{
    char path[PATH_SIZE];
    path_of(bucket, name, path);
    if (unlink(path) != 0 && errno != ENOENT) {
        return RF_FAIL(error, RF_IO_ERROR, "cannot delete %s: %s", path, strerror(errno));
    }
    /* Remove a backup's subdirectory together with its last file. */
    if (strchr(name, '/') != strrchr(name, '/')) {
        (void)rmdir(dirname(path));
    }
    return true;
}

struct listing {
    const struct rf_bucket *bucket;
    rf_listed_fn           *take;
    void                   *user;
};

/* NOLINTNEXTLINE(misc-no-recursion): at most `depth` deep. */
static bool walk(const struct listing *listing, const char *folder, int depth, struct rf_err *error)
{
    char path[PATH_SIZE];
    path_of(listing->bucket, folder, path);
    DIR *dir = opendir(path);
    if (dir == NULL) {
        return errno == ENOENT ||
               RF_FAIL(error, RF_IO_ERROR, "cannot list %s: %s", path, strerror(errno));
    }
    bool good = true;
    errno = 0;
    for (const struct dirent *entry = NULL; good && (entry = readdir(dir)) != NULL; errno = 0) {
        char        name[RF_OBJECT_NAME + 1];
        struct stat file;
        int         size = snprintf(name, RF_OBJECT_NAME, "%s%s", folder, entry->d_name);
        if (entry->d_name[0] == '.' || size >= (int)RF_OBJECT_NAME) {
            continue; /* this entry is not part of a repository */
        }
        /* NOLINTNEXTLINE(clang-analyzer-unix.StdCLibraryFunctions): dirfd cannot fail */
        if (fstatat(dirfd(dir), entry->d_name, &file, 0) != 0) {
            good = errno == ENOENT || RF_FAIL(error, RF_IO_ERROR, "cannot list %s%s: %s", path,
                                              entry->d_name, strerror(errno));
        } else if (S_ISREG(file.st_mode)) {
            good = listing->take(listing->user, name, (uint64_t)file.st_size, error);
        } else if (S_ISDIR(file.st_mode) && depth > 0) {
            memcpy(name + size, "/", 2);
            good = walk(listing, name, depth - 1, error);
        }
    }
    good = good &&
           (errno == 0 || RF_FAIL(error, RF_IO_ERROR, "cannot list %s: %s", path, strerror(errno)));
    closedir(dir);
    return good;
}

static bool list(struct rf_bucket *bucket, const char *folder, int depth, rf_listed_fn *take,
                 void *user, struct rf_err *error)
{
    return walk(&(struct listing){bucket, take, user}, folder, depth, error);
}

static void close_bucket(struct rf_bucket *bucket)
{
    rf_mem_free(bucket);
}

struct rf_bucket *rf_bucket_of_directory(const char *path, struct rf_err *error)
{
    static const struct rf_bucket_ops ops = {get, put, remove_object, list, close_bucket};
    struct rf_bucket                 *bucket = NULL;
    size_t                            size = strlen(path);
    while (size > 1 && path[size - 1] == '/') {
        size--;
    }
    if (size == 0 || size >= sizeof(bucket->place)) {
        rf_err_set(error, RF_CONFIG_INVALID, "the path of the repository is empty or too long");
    } else if ((bucket = RF_NEW(struct rf_bucket)) == NULL) {
        rf_err_set(error, RF_NO_MEMORY, RF_NO_MEMORY_TEXT);
    } else {
        bucket->ops = &ops;
        memcpy(bucket->place, path, size);
    }
    return bucket;
}
