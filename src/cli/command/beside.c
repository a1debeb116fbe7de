#include <libgen.h>
#include <stdio.h>
#include <unistd.h>

#include "cli/command/cli.h"

void rf_cli_beside(const char *name, char ret_path[1024])
{
    char    self[1024] = "";
    ssize_t n = readlink("/proc/self/exe", self, sizeof(self) - 1);
    self[n < 0 ? 0 : n] = 0;
    snprintf(ret_path, 1024, "%.900s/%.100s", dirname(self), name);
}
