/* storage-lmdb that misbehaves while the file `mood` beside the node's data directory names a fault. */
#define _GNU_SOURCE
#include <ringfort/storage_plugin.h>

#include <signal.h>

#undef RF_STORAGE_PLUGIN
#define RF_STORAGE_PLUGIN(name, version, ...)                                                      \
    static const struct rf_storage_ops inner = {__VA_ARGS__}
#include "../../plugins/storage-lmdb/storage_lmdb.c" /* NOLINT(bugprone-suspicious-include) */

struct moody {
    void *inner;
    char  path[PATH_MAX];
};

static bool is(const struct moody *self, const char *mood)
{
    char text[32] = "";
    int  fd = open(self->path, O_RDONLY | O_CLOEXEC);
    bool same = fd >= 0 && read(fd, text, sizeof(text) - 1) > 0 && strcmp(text, mood) == 0;
    if (fd >= 0) {
        close(fd);
    }
    return same;
}

static void *crash(void *unused)
{
    (void)unused;
    __builtin_trap();
}

static bool fails(const struct moody *self, struct rf_error *error)
{
    pthread_t thread;
    while (is(self, "hang")) {
        usleep(20000);
    }
    if (is(self, "crash")) {
        crash(NULL);
    } else if (is(self, "abort")) {
        abort();
    } else if (is(self, "exit")) {
        _exit(1);
    } else if (is(self, "crash in its thread") && pthread_create(&thread, NULL, crash, NULL) == 0) {
        pthread_join(thread, NULL);
    } else if (is(self, "kill")) { /* as the kernel does when memory runs out */
        kill(getpid(), SIGKILL);
    }
    return is(self, "fail") && rf_fail(error, RF_FAILED, "bad \"mood\"\033[2J") != RF_OK;
}

static int32_t moody_open(const struct rf_storage_in *in, void **ret_instance,
                          struct rf_error *error)
{
    struct moody *self = calloc(1, sizeof(*self));
    if (self == NULL) {
        return RF_FAILED;
    }
    snprintf(self->path, sizeof(self->path), "%s/../../../../mood", in->dir);
    int32_t rc = fails(self, error) ? RF_FAILED : inner.open(in, &self->inner, error);
    if (rc != RF_OK) {
        free(self);
        return rc;
    }
    *ret_instance = self;
    return RF_OK;
}

static void moody_close(void *instance)
{
    inner.close(((struct moody *)instance)->inner);
    free(instance);
}

static int32_t moody_write(void *instance, const struct rf_entry *entries, uint32_t n,
                           struct rf_error *error)
{
    const struct moody *self = instance;
    return fails(self, error)     ? RF_FAILED
           : is(self, "no space") ? RF_NO_SPACE
                                  : inner.write(self->inner, entries, n, error);
}

static int32_t moody_scan(void *instance, struct rf_bytes first, struct rf_bytes last,
                          uint32_t flags, struct rf_sink *sink, struct rf_error *error)
{
    const struct moody *self = instance;
    return fails(self, error) ? RF_FAILED
                              : inner.scan(self->inner, first, last, flags, sink, error);
}

RF_PLUGIN_(RF_KIND_STORAGE, rf_storage_ops, "storage-moody", "1", .max_key = KEY_MAX,
           .open = moody_open, .close = moody_close, .write = moody_write, .scan = moody_scan);
