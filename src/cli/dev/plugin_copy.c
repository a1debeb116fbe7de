#include "cli/dev/plugin_copy.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

static struct rf_result copy_file(const char *from, const char *to, char why[256])
{
    int     in = open(from, O_RDONLY | O_CLOEXEC);
    int     out = open(to, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
    ssize_t n = in < 0 || out < 0 ? -1 : 1;
    while (n > 0) {
        n = sendfile(out, in, NULL, 1 << 20);
    }
    if (n < 0) {
        snprintf(why, 256, "cannot copy %.150s: %s", from, strerror(errno));
    }
    if (in >= 0) {
        close(in);
    }
    if (out >= 0 && close(out) != 0) {
        n = -1;
    }
    return rf_result(n < 0 ? RF_IO_ERROR : RF_OK);
}

static bool is_plugin(const char *name)
{
    size_t n = strlen(name);
    return n > 3 && strcmp(name + n - 3, ".so") == 0;
}

struct rf_result rf_dev_copy_plugins(const struct rf_devcluster *dev, const char *to,
                                     char ret_why[256])
{
    char             from_path[1400];
    char             to_path[1400];
    struct rf_result result = rf_result(RF_OK);
    DIR             *shipped = opendir(dev->plugins);
    if (shipped == NULL || mkdir(to, 0755) != 0) {
        snprintf(ret_why, 256, "cannot copy the plugins of %.100s to %.80s: %s", dev->plugins, to,
                 strerror(errno));
        result = rf_result(RF_IO_ERROR);
    }
    for (struct dirent *entry; rf_ok(result) && (entry = readdir(shipped)) != NULL;) {
        if (is_plugin(entry->d_name)) {
            snprintf(from_path, sizeof(from_path), "%s/%s", dev->plugins, entry->d_name);
            snprintf(to_path, sizeof(to_path), "%s/%s", to, entry->d_name);
            result = copy_file(from_path, to_path, ret_why);
        }
    }
    if (shipped != NULL) {
        closedir(shipped);
    }
    RF_TRY(result);
    snprintf(to_path, sizeof(to_path), "%s/%s.so", to, dev->plugin_name);
    return copy_file(dev->plugin, to_path, ret_why);
}
