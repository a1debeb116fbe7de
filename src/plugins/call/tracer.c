#include "plugins/call/tracer.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

static bool names_tracer(const char *path)
{
    static const char field[] = "\nTracerPid:\t";
    char              status[512] = ""; /* the field is in the first ten lines */
    int               fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0) {
        return false;
    }
    const char *found = read(fd, status, sizeof(status) - 1) > 0 ? strstr(status, field) : NULL;
    (void)close(fd);
    return found != NULL && found[sizeof(field) - 1] > '0';
}

bool rf_tracer_has_process(pid_t pid)
{
    char path[40];
    snprintf(path, sizeof(path), "/proc/%d/status", (int)pid);
    return names_tracer(path);
}

bool rf_tracer_has_me(void)
{
    return names_tracer("/proc/thread-self/status");
}
