/* A library to preload into a server. While the file in RINGFORT_SLOW exists, each fdatasync adds a line with the path of its own
 * file to it. It then takes so many milliseconds longer as the first line says, or until that file is removed. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static void note_path(int list, int fd)
{
    char link[32];
    char path[PATH_MAX] = "";
    snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
    if (readlink(link, path, sizeof(path) - 1) > 0) {
        dprintf(list, "\n%s", path);
    }
}

int fdatasync(int fd)
{
    int (*real)(int) = (int (*)(int))dlsym(RTLD_NEXT, "fdatasync");
    char first[16] = "";
    int  list = open(getenv("RINGFORT_SLOW"), O_RDWR | O_APPEND | O_CLOEXEC);
    if (list >= 0) {
        if (read(list, first, sizeof(first) - 1) > 0) {
            note_path(list, fd);
        }
        close(list);
    }
    for (int ms = atoi(first); ms > 0 && access(getenv("RINGFORT_SLOW"), F_OK) == 0; ms -= 20) {
        usleep((unsigned)(ms < 20 ? ms : 20) * 1000);
    }
    return real(fd);
}
