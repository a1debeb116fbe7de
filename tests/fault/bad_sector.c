/* A library to preload into a server. While the file in RINGFORT_BAD exists, reads of the first block fail
 * with EIO for the table files whose paths it lists. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/uio.h>
#include <unistd.h>

static int is_bad(int fd, off_t offset)
{
    char        link[64], path[4096], list[65536];
    const char *name = getenv("RINGFORT_BAD");
    FILE       *file = offset != 0 || name == NULL ? NULL : fopen(name, "r");
    if (file == NULL) {
        return 0;
    }
    list[fread(list, 1, sizeof(list) - 1, file)] = 0;
    fclose(file);
    snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
    ssize_t n = readlink(link, path, sizeof(path) - 1);
    path[n < 0 ? 0 : n] = 0;
    return n > 0 && strstr(list, path) != NULL;
}

ssize_t pread(int fd, void *to, size_t size, off_t offset)
{
    ssize_t (*real)(int, void *, size_t, off_t) =
        (ssize_t (*)(int, void *, size_t, off_t))dlsym(RTLD_NEXT, "pread");
    if (is_bad(fd, offset)) {
        errno = EIO;
        return -1;
    }
    return real(fd, to, size, offset);
}

/* The block is never in the page cache. */
ssize_t preadv2(int fd, const struct iovec *parts, int n, off_t offset, int flags)
{
    ssize_t (*real)(int, const struct iovec *, int, off_t, int) =
        (ssize_t (*)(int, const struct iovec *, int, off_t, int))dlsym(RTLD_NEXT, "preadv2");
    if (is_bad(fd, offset)) {
        errno = EAGAIN;
        return -1;
    }
    return real(fd, parts, n, offset, flags);
}
