#define _GNU_SOURCE /* nftw */
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <limits.h>
#include <mntent.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"

/* Follows symbolic links. This reads the mount table, because statx() tells only from Linux 5.8 on. */
static bool is_mount_point(const char *path)
{
    char          real[PATH_MAX], line[2 * PATH_MAX];
    struct mntent mount;
    bool          found = false;
    FILE *table = realpath(path, real) == NULL ? NULL : setmntent("/proc/self/mounts", "re");
    if (table == NULL) {
        return false;
    }
    while (!found && getmntent_r(table, &mount, line, sizeof(line)) != NULL) {
        found = strcmp(mount.mnt_dir, real) == 0;
    }
    endmntent(table);
    return found;
}

/* Why the file must not be used. NULL: it may. */
static const char *find_fault(const char *path, int fd, enum rf_file_content content)
{
    struct stat status;
    if (fstat(fd, &status) != 0) {
        return strerror(errno);
    }
    if (!S_ISREG(status.st_mode)) {
        return "it is not a regular file";
    }
    if ((status.st_mode & S_IWOTH) != 0) {
        return "every user may write it; run chmod o-w on it";
    }
    if (content == RF_FILE_SECRET && (status.st_mode & S_IROTH) != 0) {
        return "every user may read it, and it holds a secret; run chmod o-r on it";
    }
    if (content == RF_FILE_REVOKING && is_mount_point(path)) {
        return "it is mounted as a single file, which would hide a revocation; mount its directory";
    }
    return NULL;
}

FILE *rf_file_open(const char *path, enum rf_file_content content, char ret_why[RF_FILE_WHY])
{
    /* Without O_NONBLOCK, open() of a FIFO waits until somebody opens it for writing. */
    int         fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK | O_NOCTTY);
    const char *fault = fd < 0 ? strerror(errno) : find_fault(path, fd, content);
    FILE       *file = fault == NULL ? fdopen(fd, "rb") : NULL;
    if (file == NULL) {
        snprintf(ret_why, RF_FILE_WHY, "%s", fault != NULL ? fault : "out of memory");
        if (fd >= 0) {
            close(fd);
        }
    }
    return file;
}

bool rf_file_check(const char *path, enum rf_file_content content, char ret_why[RF_FILE_WHY])
{
    FILE *file = rf_file_open(path, content, ret_why);
    if (file != NULL) {
        fclose(file);
    }
    return file != NULL;
}

static int remove_entry(const char *path, const struct stat *status, int kind, struct FTW *walk)
{
    (void)status;
    (void)kind;
    (void)walk;
    (void)remove(path);
    return 0;
}

void rf_remove_tree(const char *dir)
{
    (void)nftw(dir, remove_entry, 16, FTW_DEPTH | FTW_PHYS);
}
