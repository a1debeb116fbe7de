#include "cli/plugin_check/symfs.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/term/output.h"

/* With --symfs, perf looks for all files below that directory, so it gets a link to each entry of the root directory. Returns false with
 * errno. */
static bool link_root(int dir_fd)
{
    DIR *root = opendir("/");
    bool linked = root != NULL;
    for (const struct dirent *entry = NULL; linked && (entry = readdir(root)) != NULL;) {
        char target[NAME_MAX + 2];
        snprintf(target, sizeof(target), "/%s", entry->d_name);
        linked = entry->d_name[0] == '.' || symlinkat(target, dir_fd, entry->d_name) == 0 ||
                 errno == EEXIST;
    }
    if (root != NULL) {
        (void)closedir(root);
    }
    return linked;
}

/* A link would show the wrong symbols once the plugin has been rebuilt. Returns false with errno. */
static bool copy_file(const char *path, int dir_fd, const char *name)
{
    int from = open(path, O_RDONLY | O_CLOEXEC);
    if (from < 0) {
        return false;
    }
    int     to = openat(dir_fd, name, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0644);
    ssize_t moved = to < 0 ? -1 : 1;
    while (moved > 0) {
        moved = sendfile(to, from, NULL, INT_MAX);
    }
    (void)close(from);
    return to >= 0 && close(to) == 0 && moved == 0;
}

bool rf_symfs_add(const char *dir, const char *path, const struct rf_plugin_notes *notes)
{
    char copy_name[RF_COPY_NAME_SIZE], name[RF_COPY_NAME_SIZE + 24];
    rf_plugin_copy_name(notes, copy_name);
    snprintf(name, sizeof(name), "memfd:%s (deleted)", copy_name);
    int  dir_fd = mkdir(dir, 0777) == 0 || errno == EEXIST
                      ? open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
                      : -1;
    bool added = dir_fd >= 0 && link_root(dir_fd) && copy_file(path, dir_fd, name);
    if (!added) {
        rf_notice("cannot write the symbols to %s: %s", dir, strerror(errno));
    }
    if (dir_fd >= 0) {
        (void)close(dir_fd);
    }
    return added;
}
