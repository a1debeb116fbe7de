/* A library to preload into a server. Each fdatasync takes so many milliseconds longer as the file in RINGFORT_SLOW says,
 * or until that file is removed. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

int fdatasync(int fd)
{
    int (*real)(int) = (int (*)(int))dlsym(RTLD_NEXT, "fdatasync");
    int   ms = 0;
    FILE *file = fopen(getenv("RINGFORT_SLOW"), "r");
    if (file != NULL) {
        if (fscanf(file, "%d", &ms) == 1) {
            for (; ms > 0 && access(getenv("RINGFORT_SLOW"), F_OK) == 0; ms -= 20) {
                usleep((unsigned)(ms < 20 ? ms : 20) * 1000);
            }
        }
        fclose(file);
    }
    return real(fd);
}
