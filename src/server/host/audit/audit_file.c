#include "server/host/audit/audit_file.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "io/detached.h"
#include "server/host/audit/audit_rotation.h"

#define PIPE_PATIENCE_MS 1000
#define CHOWN_PATIENCE_MS 200u
#define HANG_MS 5000u
#define PROBE_MS 1000u /* far below the default of cluster.dead_after */
#define LOOK_MS 10u

static bool is_open_as(const char *path, int fd)
{
    struct stat named, held;
    return fd >= 0 && fstat(fd, &held) == 0 && stat(path, &named) == 0 &&
           named.st_dev == held.st_dev && named.st_ino == held.st_ino;
}

/* Returns a descriptor, or -1 with errno. It opens with O_NONBLOCK, so that a pipe without a reader cannot block a thread forever.
 * @param file_mode the setting audit.file_mode */
static int open_file(const char *path, int64_t file_mode)
{
    int    flags = O_RDWR | O_APPEND | O_CREAT | O_CLOEXEC | O_NONBLOCK | O_NOCTTY;
    mode_t mode = file_mode == 0 ? 0640 : 0600;
    int    fd = open(path, flags | O_EXCL, mode);
    if (fd >= 0) {
        (void)fchmod(fd, mode); /* the umask of a service usually removes the group's permission */
        return fd;
    }
    fd = open(path, flags, mode);
    int error = errno;
    /* Under journald, /dev/stdout and /dev/stderr are sockets, which cannot be opened by name. */
    for (int own = STDOUT_FILENO; fd < 0 && own <= STDERR_FILENO; own++) {
        struct stat status;
        if (is_open_as(path, own) && fstat(own, &status) == 0 && S_ISSOCK(status.st_mode)) {
            return fcntl(own, F_DUPFD_CLOEXEC, 0);
        }
    }
    errno = error;
    return fd;
}

/* ---- Checking the setting ---- */

/* An attempt to open a file on a separate thread. That thread and the waiting one both own it. */
struct probe {
    struct rf_audit_config config;
    _Atomic int            error; /* errno; ETIMEDOUT until there is a result */
    _Atomic uint32_t       n_owners;
};

/* Returns 0 or an errno. */
static int try_to_open(const char *path, int64_t file_mode)
{
    int fd = open_file(path, file_mode);
    if (fd < 0) {
        return errno;
    }
    close(fd);
    return 0;
}

static void drop_probe(struct probe *probe)
{
    if (atomic_fetch_sub(&probe->n_owners, 1) == 1) {
        rf_mem_free(probe);
    }
}

static void *run_probe(void *argument)
{
    struct probe *probe = argument;
    atomic_store(&probe->error, try_to_open(probe->config.file, probe->config.file_mode));
    drop_probe(probe);
    return NULL;
}

/* Like try_to_open, but returns ETIMEDOUT after PROBE_MS. The thread is not one of libuv's pool, which the process would wait for when it exits. */
static int try_to_open_briefly(const struct rf_audit_config *config)
{
    struct probe *probe = RF_NEW(struct probe);
    if (probe == NULL) {
        return ENOMEM;
    }
    *probe = (struct probe){*config, ETIMEDOUT, 2};
    if (!rf_thread_start_detached(run_probe, probe)) {
        rf_mem_free(probe);
        return EAGAIN;
    }
    for (uint32_t ms = 0; ms < PROBE_MS && atomic_load(&probe->error) == ETIMEDOUT; ms += LOOK_MS) {
        uv_sleep(LOOK_MS);
    }
    int error = atomic_load(&probe->error);
    drop_probe(probe);
    return error;
}

static bool report_check(const struct rf_node_config *config, int error,
                         struct rf_problems *problems)
{
    if (error != 0) {
        rf_problem_of(problems, config->path, "audit.file", "cannot open %s: %s",
                      config->audit.file,
                      error == ETIMEDOUT ? "its disk does not respond" : uv_strerror(-error));
    }
    return error == 0;
}

bool rf_audit_file_check(const struct rf_node_config *config, struct rf_problems *problems)
{
    return config->audit.file[0] == 0 ||
           report_check(config, try_to_open(config->audit.file, config->audit.file_mode), problems);
}

bool rf_audit_file_check_change(const struct rf_audit_config *before,
                                const struct rf_node_config *config, struct rf_problems *problems)
{
    return config->audit.file[0] == 0 || strcmp(config->audit.file, before->file) == 0 ||
           report_check(config, try_to_open_briefly(&config->audit), problems);
}

/* ---- Functions that need the lock ---- */

static int sync_file(struct rf_audit_file *file, bool closes)
{
    if (file->fd < 0) {
        return 0;
    }
    int error = fdatasync(file->fd) == 0 || errno == EINVAL ? 0 : errno; /* EINVAL: a pipe */
    if (closes) {
        close(file->fd);
        file->fd = -1;
    }
    return error;
}

static void switch_to(struct rf_audit_file *file, int fd)
{
    struct stat status = {0};
    char        last = '\n';
    (void)sync_file(file, true);
    file->fd = fd;
    file->is_cut = fstat(fd, &status) == 0 && status.st_size != 0 &&
                   pread(fd, &last, 1, status.st_size - 1) == 1 && last != '\n';
    file->is_socket = S_ISSOCK(status.st_mode);
}

/* Continues in a file next to audit.file, and returns whether that has worked. The rotated file is no alternative: logrotate will compress and delete
 * it, and lines that are appended between these two steps would be lost. */
static bool divert(struct rf_audit_file *file, const struct rf_audit_config *config)
{
    char        path[RF_PATH_MAX + sizeof(RF_AUDIT_FALLBACK)];
    struct stat status;
    snprintf(path, sizeof(path), "%s" RF_AUDIT_FALLBACK, config->file);
    if (is_open_as(path, file->fd)) {
        return true;
    }
    int fd = lstat(config->file, &status) == 0 && S_ISREG(status.st_mode)
                 ? open_file(path, config->file_mode)
                 : -1;
    if (fd < 0) {
        return false;
    }
    switch_to(file, fd);
    if (!atomic_exchange(&file->is_diverted, true)) {
        rf_log(RF_LOG_ERROR, "audit_diverted",
               "path=\"%s\" owner_uid=%u fallback=\"%s\" text=\"permission denied for the new "
               "audit file; delete it, and use nocreate in the logrotate rule\"",
               config->file, status.st_uid, path);
    }
    return true;
}

/* Reopens the file if audit.file now names a different one, as after log rotation. Returns 0, or an errno if there is no file to write to. */
static int follow_path(struct rf_audit_file *file, const struct rf_audit_config *config)
{
    if (is_open_as(config->file, file->fd)) {
        return 0;
    }
    int fd = open_file(config->file, config->file_mode);
    if (fd < 0 && errno == EACCES && !atomic_load(&file->is_diverted)) {
        uv_sleep(CHOWN_PATIENCE_MS); /* logrotate first creates a file, and then sets its owner */
        fd = open_file(config->file, config->file_mode);
    }
    if (fd < 0) {
        int error = errno;
        return error == EACCES && divert(file, config) ? 0 : error;
    }
    switch_to(file, fd);
    if (atomic_exchange(&file->is_diverted, false)) {
        rf_log(RF_LOG_INFO, "audit_resumed",
               "path=\"%s\" text=\"the lines of the meantime stay in the " RF_AUDIT_FALLBACK
               " file\"",
               config->file);
    }
    return 0;
}

/* Writes a part of the bytes. A socket gets one line at a time, because the ordinary log may share it and must not end up inside a line. */
static ssize_t write_some(const struct rf_audit_file *file, const uint8_t *bytes, size_t size)
{
    rf_assert(file->fd >= 0);
    if (!file->is_socket) {
        return write(file->fd, bytes, size);
    }
    const uint8_t *end = memchr(bytes, '\n', size);
    return send(file->fd, bytes, end == NULL ? size : (size_t)(end + 1 - bytes),
                MSG_DONTWAIT | MSG_NOSIGNAL);
}

static int write_all(const struct rf_audit_file *file, struct rf_slice bytes, size_t *size)
{
    while (*size < bytes.size) {
        ssize_t n = write_some(file, bytes.data + *size, bytes.size - *size);
        int     error = n < 0 ? errno : 0;
        if (error != 0 && error != EINTR &&
            (error != EAGAIN ||
             poll(&(struct pollfd){file->fd, POLLOUT, 0}, 1, PIPE_PATIENCE_MS) == 0)) {
            return error;
        }
        *size += n < 0 ? 0 : (size_t)n;
    }
    return 0;
}

/* Appends the lines, and returns 0 or an errno. A full disk can end a write in the middle of a line. That partial line is truncated
 * away, because the next line may come from another thread. */
static int append(struct rf_audit_file *file, const struct rf_audit_config *config,
                  struct rf_slice lines, size_t *ret_size)
{
    size_t written = 0, unused = 0;
    int    error = follow_path(file, config);
    if (error == 0 && file->is_cut) {
        error = write_all(file, rf_slice_str("\n"), &unused);
        file->is_cut = error != 0;
    }
    error = error != 0 ? error : write_all(file, lines, &written);
    size_t whole = written;
    while (whole != 0 && lines.data[whole - 1] != '\n') {
        whole--;
    }
    if (whole != written) {
        off_t end = lseek(file->fd, 0, SEEK_CUR);
        file->is_cut = end < 0 || ftruncate(file->fd, end - (off_t)(written - whole)) != 0;
    }
    *ret_size = whole;
    return error;
}

/* ---- Public functions ---- */

int rf_audit_file_append(struct rf_audit_file *file, const struct rf_audit_config *config,
                         struct rf_slice lines, size_t *ret_size)
{
    uv_mutex_lock(&file->lock);
    /* A mere check creates no file, because logrotate may be about to do that. */
    bool skips =
        lines.size == 0 && !atomic_load(&file->is_diverted) && access(config->file, F_OK) != 0;
    *ret_size = 0;
    int error = skips ? 0 : append(file, config, lines, ret_size);
    if (*ret_size != 0 && !atomic_load(&file->is_diverted)) {
        rf_audit_rotate_if_due(config);
    }
    uv_mutex_unlock(&file->lock);
    return error;
}

int rf_audit_file_sync(struct rf_audit_file *file, bool closes)
{
    uv_mutex_lock(&file->lock);
    int error = sync_file(file, closes);
    uv_mutex_unlock(&file->lock);
    return error;
}

bool rf_audit_file_hangs(struct rf_audit_file *file)
{
    for (uint32_t ms = 0; ms < HANG_MS; ms += LOOK_MS) {
        if (uv_mutex_trylock(&file->lock) == 0) {
            uv_mutex_unlock(&file->lock);
            return false;
        }
        uv_sleep(LOOK_MS);
    }
    return true;
}

void rf_audit_file_init(struct rf_audit_file *file)
{
    *file = (struct rf_audit_file){.fd = -1};
    (void)uv_mutex_init(&file->lock);
}

void rf_audit_file_fini(struct rf_audit_file *file)
{
    (void)sync_file(file, true);
    uv_mutex_destroy(&file->lock);
}
