/* A bucket in a directory. Only its owner may read it, since it has all data of the cluster. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/backup/bucket.h"

#define PATH_SIZE 1400u
#define DEPTH_MAX 2 /* folders within each other */

static void path_of(const struct rf_bucket *bucket, const char *name, char ret_path[PATH_SIZE])
{
    snprintf(ret_path, PATH_SIZE, "%s/%s", bucket->place, name);
}

static void parent_of(const char *path, char ret_parent[PATH_SIZE])
{
    const char *slash = strrchr(path, '/');
    int         size = slash == NULL || slash == path ? 1 : (int)(slash - path);
    snprintf(ret_parent, PATH_SIZE, "%.*s", size, slash == NULL ? "." : path);
}

/* Makes the name of a file durable. Some network file systems refuse that, and need not be asked. */
static int sync_parent(const char *path)
{
    char parent[PATH_SIZE];
    parent_of(path, parent);
    int fd = open(parent, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int failure = fd < 0 || fsync(fd) != 0 ? errno : 0;
    if (fd >= 0) {
        close(fd);
    }
    return failure == EINVAL || failure == EACCES ? 0 : failure;
}

/* What root adds to a user's repository becomes that user's, who could not read it otherwise. Some file systems have no owners. */
static void give_to_owner(int fd, const struct rf_bucket *bucket)
{
    struct stat dir;
    if (bucket != NULL && geteuid() == 0 && stat(bucket->place, &dir) == 0 && dir.st_uid != 0) {
        int ignored = fchown(fd, dir.st_uid, dir.st_gid);
        (void)ignored;
    }
}

static int make_folder(const struct rf_bucket *bucket, const char *path)
{
    if (mkdir(path, 0700) != 0) {
        return errno == EEXIST ? 0 : errno;
    }
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    if (fd >= 0) {
        give_to_owner(fd, bucket);
        close(fd);
    }
    return sync_parent(path);
}

static int make_parents(const struct rf_bucket *bucket, const char *path)
{
    char dir[PATH_SIZE];
    int  failure = 0;
    for (const char *at = strchr(path + 1, '/'); at != NULL && failure == 0;
         at = strchr(at + 1, '/')) {
        snprintf(dir, sizeof(dir), "%.*s", (int)(at - path), path);
        failure = make_folder(bucket, dir);
    }
    return failure;
}

static int write_all(int fd, struct rf_slice bytes)
{
    for (size_t done = 0; done < bytes.size;) {
        ssize_t n = write(fd, bytes.data + done, bytes.size - done);
        if (n < 0 && errno != EINTR) {
            return errno;
        }
        done += n < 0 ? 0 : (size_t)n;
    }
    return fsync(fd) == 0 ? 0 : errno;
}

/* @param bucket that has the file, or NULL */
static int replace(const struct rf_bucket *bucket, const char *path, struct rf_slice bytes,
                   mode_t mode)
{
    char draft[PATH_SIZE + 16];
    if (snprintf(draft, sizeof(draft), "%s.XXXXXX", path) >= (int)PATH_SIZE) {
        return ENAMETOOLONG;
    }
    int fd = mkstemp(draft);
    if (fd < 0) {
        return errno;
    }
    (void)fchmod(fd, mode); /* some file systems have no modes */
    give_to_owner(fd, bucket);
    int failure = write_all(fd, bytes);
    failure = close(fd) != 0 && failure == 0 ? errno : failure;
    failure = failure == 0 && rename(draft, path) != 0 ? errno : failure;
    if (failure != 0) {
        (void)unlink(draft);
    }
    return failure != 0 ? failure : sync_parent(path);
}

int rf_file_replace(const char *path, struct rf_slice bytes, mode_t mode)
{
    return replace(NULL, path, bytes, mode);
}

static bool put(struct rf_bucket *bucket, const char *name, struct rf_slice bytes,
                struct rf_err *error)
{
    char path[PATH_SIZE];
    path_of(bucket, name, path);
    int failure = replace(bucket, path, bytes, 0600);
    if (failure == ENOENT && (failure = make_parents(bucket, path)) == 0) {
        failure = replace(bucket, path, bytes, 0600);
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
    char path[PATH_SIZE], parent[PATH_SIZE];
    path_of(bucket, name, path);
    if (unlink(path) != 0 && errno != ENOENT) {
        return RF_FAIL(error, RF_IO_ERROR, "cannot delete %s: %s", path, strerror(errno));
    }
    if (strchr(name, '/') !=
        strrchr(name, '/')) { /* the folder of one backup goes with its last file */
        parent_of(path, parent);
        (void)rmdir(parent);
    }
    return true;
}

struct listing {
    const struct rf_bucket *bucket;
    rf_listed_fn           *take;
    void                   *user;
};

/* NOLINTNEXTLINE(misc-no-recursion): at most DEPTH_MAX deep. */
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
            continue; /* not of a repository */
        }
        if (fstatat(dirfd(dir), entry->d_name, &file, 0) != 0) {
            good = errno == ENOENT || RF_FAIL(error, RF_IO_ERROR, "cannot list %s%s: %s", path,
                                              entry->d_name, strerror(errno));
        } else if (S_ISREG(file.st_mode)) {
            good = listing->take(listing->user, name, (uint64_t)file.st_size, error);
        } else if (S_ISDIR(file.st_mode) && depth < DEPTH_MAX) {
            memcpy(name + size, "/", 2);
            good = walk(listing, name, depth + 1, error);
        }
    }
    good = good &&
           (errno == 0 || RF_FAIL(error, RF_IO_ERROR, "cannot list %s: %s", path, strerror(errno)));
    closedir(dir);
    return good;
}

static bool list(struct rf_bucket *bucket, const char *folder, rf_listed_fn *take, void *user,
                 struct rf_err *error)
{
    return walk(&(struct listing){bucket, take, user}, folder, 1, error);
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
