#include "io/durable.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

/* Syncs the parent directory, so that the path's directory entry is durable. Some network file systems reject this, which is ignored. */
static int sync_parent(const char *path)
{
    char copy[PATH_MAX];
    snprintf(copy, sizeof(copy), "%s", path);
    int fd = open(dirname(copy), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int error = fd < 0 || fsync(fd) != 0 ? errno : 0;
    if (fd >= 0) {
        close(fd);
    }
    return error == EINVAL || error == EACCES ? 0 : error;
}

static bool give_to_owner(int fd, struct rf_durable_options options)
{
    struct stat model;
    return options.owner_of == NULL || geteuid() != 0 || stat(options.owner_of, &model) != 0 ||
           (fd >= 0 && fchown(fd, model.st_uid, model.st_gid) == 0) || options.is_lenient;
}

static int fill(int fd, struct rf_slice bytes, struct rf_durable_options options)
{
    if ((fchmod(fd, options.mode) != 0 && !options.is_lenient) || !give_to_owner(fd, options)) {
        return errno;
    }
    for (size_t done = 0; done < bytes.size;) {
        ssize_t n = write(fd, bytes.data + done, bytes.size - done);
        if (n < 0 && errno != EINTR) {
            return errno;
        }
        done += n < 0 ? 0 : (size_t)n;
    }
    return options.skips_syncs || fsync(fd) == 0 ? 0 : errno;
}

int rf_durable_replace(const char *path, struct rf_slice bytes, struct rf_durable_options options)
{
    char draft[PATH_MAX];
    if (snprintf(draft, sizeof(draft), "%s.XXXXXX", path) >= (int)sizeof(draft)) {
        return ENAMETOOLONG;
    }
    int fd = mkstemp(draft);
    if (fd < 0) {
        return errno;
    }
    int error = fill(fd, bytes, options);
    error = close(fd) != 0 && error == 0 ? errno : error;
    error = error == 0 && rename(draft, path) != 0 ? errno : error;
    if (error != 0) {
        (void)unlink(draft);
    }
    return error != 0 || options.skips_syncs ? error : sync_parent(path);
}

int rf_durable_rename(const char *from, const char *to)
{
    return rename(from, to) != 0 ? errno : sync_parent(to);
}

int rf_durable_mkdir(const char *path, struct rf_durable_options options)
{
    struct stat found;
    if (mkdir(path, options.mode) != 0) {
        return errno == EEXIST && stat(path, &found) == 0 && S_ISDIR(found.st_mode) ? 0 : errno;
    }
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    int error = give_to_owner(fd, options) ? 0 : errno;
    if (fd >= 0) {
        close(fd);
    }
    return error != 0 || options.skips_syncs ? error : sync_parent(path);
}

int rf_durable_make_parents(const char *path, struct rf_durable_options options)
{
    char dir[PATH_MAX];
    int  error = 0;
    for (const char *at = path; *at != 0 && error == 0; at++) {
        if (at != path && *at == '/' && at[strspn(at, "/")] != 0) {
            snprintf(dir, sizeof(dir), "%.*s", (int)(at - path), path);
            error = rf_durable_mkdir(dir, options);
        }
    }
    return error == EEXIST ? ENOTDIR : error;
}
