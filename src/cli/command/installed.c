#include "cli/command/installed.h"

#include <libgen.h>
#include <stdio.h>
#include <unistd.h>

#include "cli/term/output.h"

void rf_cli_beside(const char *name, char ret_path[1024])
{
    char    self[1024] = "";
    ssize_t n = readlink("/proc/self/exe", self, sizeof(self) - 1);
    self[n < 0 ? 0 : n] = 0;
    snprintf(ret_path, 1024, "%.900s/%.100s", dirname(self), name);
}

bool rf_cli_plugin_file(const char *path, struct rf_plugin_file *ret_file)
{
    char why[512];
    if (!rf_ok(rf_plugin_file_read(path, ret_file, why))) {
        rf_notice("%s is refused: %s", path, why);
        return false;
    }
    return true;
}
