#include "cli/dev/plugin_copy.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/command/save.h"
#include "cli/term/output.h"

static bool copy_file(const char *from, const char *to)
{
    int     in = open(from, O_RDONLY | O_CLOEXEC);
    int     out = open(to, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
    ssize_t n = in < 0 || out < 0 ? -1 : 1;
    while (n > 0) {
        n = sendfile(out, in, NULL, 1 << 20);
    }
    if (out >= 0 && close(out) != 0) {
        n = -1;
    }
    if (n < 0) {
        rf_notice("cannot copy %s: %s", from, strerror(errno));
    }
    if (in >= 0) {
        close(in);
    }
    return n == 0;
}

static bool is_plugin(const char *name)
{
    size_t n = strlen(name);
    return n > 3 && strcmp(name + n - 3, ".so") == 0;
}

bool rf_dev_copy_plugins(const struct rf_devcluster *dev, const char *to)
{
    DIR *shipped = opendir(dev->plugins);
    bool copied = shipped != NULL && mkdir(to, 0755) == 0;
    if (!copied) {
        rf_notice("cannot copy the plugins of %s to %s: %s", dev->plugins, to, strerror(errno));
    }
    for (struct dirent *entry; copied && (entry = readdir(shipped)) != NULL;) {
        copied = !is_plugin(entry->d_name) ||
                 copy_file(rf_path("%s/%s", dev->plugins, entry->d_name).text,
                           rf_path("%s/%s", to, entry->d_name).text);
    }
    if (shipped != NULL) {
        closedir(shipped);
    }
    return copied && copy_file(dev->plugin, rf_path("%s/%s.so", to, dev->plugin_name).text);
}
