#define _GNU_SOURCE /* O_PATH, pwritev2, tgkill */
#include "cli/plugin_check/storage/intercept.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include "cli/plugin_check/storage/synced.h"

#ifndef SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV
#define SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV (1UL << 5) /* Linux 5.19 */
#endif

#define PASS LONG_MIN /* a handler's result: let the calling thread perform the call itself */
#define STRAYS_MAX 16u

/* An intercepted system call, whose thread is blocked. It is in the same process, so its pointers and descriptors are valid here. */
struct call {
    const struct handler *handler;
    union {
        long  number;
        void *pointer;
    } args[6];
};

struct handler {
    int         number;
    uint32_t    kind;
    const char *name;
    /* Handles the call, and returns its result, -errno or PASS. */
    long (*answer)(const struct call *call);
};

static struct {
    pthread_mutex_t  lock; /* held while a call is handled */
    sem_t            ready;
    int              listener;
    struct rf_trial *trial;
    struct rf_rng    rng;
    enum rf_mishap   mishap;
    uint32_t         kinds;
    uint64_t         steps, due;
    bool             refused;
    char             strays[STRAYS_MAX][PATH_MAX];
    uint32_t         n_strays;
} disk = {.lock = PTHREAD_MUTEX_INITIALIZER};

/* ---- Fault injection ---------------------------------------------------------------------- */

static bool is_fatal(enum rf_mishap mishap)
{
    return mishap == RF_MISHAP_KILL || mishap == RF_MISHAP_POWER_CUT ||
           mishap == RF_MISHAP_TORN_CUT;
}

static _Noreturn void die(const char *when, const char *call)
{
    rf_case_note(&disk.trial->found->one, "%s %s%s.",
                 disk.mishap == RF_MISHAP_KILL ? "The process is killed" : "The power fails", when,
                 call);
    if (disk.mishap != RF_MISHAP_KILL) {
        rf_synced_cut_power(disk.mishap == RF_MISHAP_TORN_CUT ? &disk.rng : NULL);
    }
    rf_trial_end(disk.trial, RF_OUTCOME_PASSED);
}

/* Counts the call, and returns the fault to inject into it. For a fatal fault, the process ends
 * here, unless the call is a write, which may be applied in part first. */
static enum rf_mishap step(const struct call *call)
{
    disk.steps += (call->handler->kind & disk.kinds) != 0;
    enum rf_mishap mishap = disk.steps > disk.due ? disk.mishap : RF_MISHAP_NONE;
    if (is_fatal(mishap) && call->handler->kind != RF_SYS_WRITES) {
        die("before the system call ", call->handler->name);
    }
    return mishap;
}

static void note_refusal(const struct call *call, const char *what)
{
    if (!disk.refused) {
        rf_case_note(&disk.trial->found->one, "The system call %s fails: %s.", call->handler->name,
                     what);
    }
    disk.refused = true;
}

static long refuse(const struct call *call, int error)
{
    note_refusal(call, strerror(error));
    return -error;
}

static long perform(const struct call *call)
{
    long result = syscall(call->handler->number, call->args[0].number, call->args[1].number,
                          call->args[2].number, call->args[3].number, call->args[4].number);
    return result < 0 ? -errno : result;
}

/* ---- Paths -------------------------------------------------------------------------------- */

static int fd_of(const struct call *call)
{
    return (int)call->args[0].number;
}

static void path_of(int fd, char ret_path[PATH_MAX])
{
    char link[32];
    snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
    ssize_t size = readlink(link, ret_path, PATH_MAX - 1);
    ret_path[size < 0 ? 0 : size] = 0;
}

static bool is_inside(const char *path)
{
    size_t size = strlen(disk.trial->dir);
    return strncmp(path, disk.trial->dir, size) == 0 && (path[size] == '/' || path[size] == 0);
}

static bool is_ours(int fd)
{
    char path[PATH_MAX];
    path_of(fd, path);
    return is_inside(path);
}

/* Computes the absolute path of a file that need not exist yet. Returns false if its directory cannot be opened. */
static bool resolve(int at, const char *path, char ret_path[PATH_MAX])
{
    char copy[PATH_MAX];
    snprintf(copy, sizeof(copy), "%s", path);
    int parent = openat(at, dirname(copy), O_PATH | O_CLOEXEC);
    if (parent < 0) {
        return false;
    }
    path_of(parent, ret_path);
    close(parent);
    snprintf(copy, sizeof(copy), "%s", path);
    size_t size = strlen(ret_path);
    snprintf(ret_path + size, PATH_MAX - size, "/%s", basename(copy));
    return true;
}

/* ---- Syncs -------------------------------------------------------------------------------- */

static long on_fsync(const struct call *call)
{
    struct stat status;
    if (disk.kinds == 0 && is_fatal(disk.mishap)) {
        die("after that", ""); /* triggered by rf_intercept_strike */
    }
    if (!is_ours(fd_of(call)) || fstat(fd_of(call), &status) != 0 ||
        (fcntl(fd_of(call), F_GETFL) & O_PATH) != 0) {
        return PASS;
    }
    if (step(call) == RF_MISHAP_SYNC_ERROR && S_ISREG(status.st_mode)) {
        return refuse(call, EIO);
    }
    rf_synced_keep(fd_of(call), 0, INT64_MAX);
    return 0;
}

static long on_sync(const struct call *call)
{
    (void)step(call);
    rf_synced_keep_all();
    return 0;
}

/* Marks the part of a shared file mapping between `from` and `to` as durable.
 * @param line from /proc/self/maps: "first-end rw-s offset device inode path" */
static void sync_mapping(char *line, uint64_t from, uint64_t to)
{
    char    *at = NULL;
    char    *path = strchr(line, '/');
    uint64_t first = strtoull(line, &at, 16);
    uint64_t end = strtoull(at + 1, &at, 16);
    if (path == NULL || at[4] != 's' || end <= from || first >= to || !is_inside(path)) {
        return;
    }
    uint64_t offset = strtoull(at + 5, NULL, 16);
    *strchrnul(path, '\n') = 0;
    int fd = open(path, O_PATH | O_CLOEXEC);
    if (fd < 0) {
        rf_synced_keep_all(); /* the file was unlinked or renamed, so treat all files as synced */
        return;
    }
    rf_synced_keep(fd, (off_t)(offset + (from > first ? from - first : 0)),
                   (off_t)(offset + (to < end ? to : end) - first));
    close(fd);
}

static long on_msync(const struct call *call)
{
    char     line[PATH_MAX + 128];
    uint64_t page = (uint64_t)sysconf(_SC_PAGESIZE);
    uint64_t from = (uint64_t)call->args[0].number;
    uint64_t size = ((uint64_t)call->args[1].number + page - 1) / page * page;
    if ((call->args[2].number & (MS_SYNC | MS_ASYNC)) != MS_SYNC || from % page != 0) {
        return PASS;
    }
    if (step(call) == RF_MISHAP_SYNC_ERROR) {
        return refuse(call, EIO);
    }
    if ((disk.trial->watched & RF_SYS_POWER) != 0) {
        FILE *maps = fopen("/proc/self/maps", "re");
        rf_trial_need(disk.trial, maps != NULL, "read /proc/self/maps");
        while (fgets(line, sizeof(line), maps) != NULL) {
            sync_mapping(line, from, from + size);
        }
        fclose(maps);
    }
    /* MS_ASYNC only validates the address range, without waiting for the disk. */
    return msync(call->args[0].pointer, size, MS_ASYNC) == 0 ? 0 : -errno;
}

/* Rejects asynchronous I/O queues with ENOSYS, as a kernel without them would, because syncs submitted through them could not be seen. */
static long on_queue(const struct call *call)
{
    static bool noted;
    if (!noted) {
        rf_case_note(&disk.trial->found->one,
                     "The check cannot follow %s, and refuses it: the engine needs a fallback.",
                     call->handler->name);
    }
    noted = true;
    return -ENOSYS;
}

/* ---- Writes and reads --------------------------------------------------------------------- */

/* Any kind of write call, normalised to the arguments of pwritev2. */
struct output {
    struct iovec pieces[IOV_MAX];
    int          n, flags;
    off_t        offset; /* -1: the file's position */
};

static bool take_output(const struct call *call, struct output *output)
{
    int  number = call->handler->number;
    bool single = number == SYS_write || number == SYS_pwrite64;
    output->n = single ? 1 : (int)call->args[2].number;
    output->flags = number == SYS_pwritev2 ? (int)call->args[5].number : 0;
    output->offset = number == SYS_write || number == SYS_writev ? -1 : call->args[3].number;
    if (output->n <= 0 || output->n > IOV_MAX) {
        return false;
    }
    struct iovec one = {call->args[1].pointer, (size_t)call->args[2].number};
    memcpy(output->pieces, single ? &one : call->args[1].pointer, (size_t)output->n * sizeof(one));
    return true;
}

/* Truncates the write to at most `most` bytes, and returns its size. */
static off_t limit_output(struct output *output, off_t most)
{
    size_t left = (size_t)most;
    for (int i = 0; i < output->n; i++) {
        struct iovec *piece = &output->pieces[i];
        piece->iov_len = piece->iov_len < left ? piece->iov_len : left;
        left -= piece->iov_len;
    }
    return most - (off_t)left;
}

/* Picks how many bytes of an interrupted write are applied. The kernel copies whole pages. */
static off_t draw_part(off_t at, off_t size)
{
    off_t end = (at + (off_t)rf_rng_below(&disk.rng, (uint64_t)size)) / RF_PAGE * RF_PAGE;
    return end > at ? end - at : 0;
}

static long on_write(const struct call *call)
{
    static struct output output;
    struct stat          status;
    int                  fd = fd_of(call);
    if (!is_ours(fd) || fstat(fd, &status) != 0 || !S_ISREG(status.st_mode) ||
        !take_output(call, &output)) {
        return PASS;
    }
    int            mode = fcntl(fd, F_GETFL);
    bool           appends = (mode & O_APPEND) != 0 || (output.flags & RWF_APPEND) != 0;
    off_t          at = appends             ? status.st_size
                        : output.offset < 0 ? lseek(fd, 0, SEEK_CUR)
                                            : output.offset;
    off_t          size = limit_output(&output, INT_MAX);
    enum rf_mishap mishap = step(call);
    if (mishap == RF_MISHAP_KILL) {
        (void)limit_output(&output, draw_part(at, size));
    } else if (mishap == RF_MISHAP_NO_SPACE && size != 0 && at + size > status.st_size) {
        if (disk.refused || limit_output(&output, draw_part(at, size)) == 0) {
            return refuse(call, ENOSPC);
        }
        note_refusal(call, "the disk is full, and takes only a part of the bytes");
    }
    long written = pwritev2(fd, output.pieces, output.n, output.offset, output.flags);
    written = written < 0 ? -errno : written;
    if (is_fatal(mishap)) {
        die("during the system call ", call->handler->name);
    }
    /* O_SYNC includes the bit of O_DSYNC. */
    if (written > 0 && ((mode & O_DSYNC) != 0 || (output.flags & (RWF_DSYNC | RWF_SYNC)) != 0)) {
        rf_synced_keep(fd, at, at + written);
    }
    return written;
}

static long on_read(const struct call *call)
{
    return is_ours(fd_of(call)) && step(call) == RF_MISHAP_READ_ERROR ? refuse(call, EIO) : PASS;
}

/* ---- Names and sizes ---------------------------------------------------------------------- */

static long open_file(const struct call *call, int at, const char *name, long flags)
{
    char path[PATH_MAX];
    if ((flags & (O_CREAT | O_TRUNC)) == 0 || name == NULL || !resolve(at, name, path)) {
        return PASS;
    }
    if (!is_inside(path)) {
        snprintf(disk.strays[disk.n_strays++ % STRAYS_MAX], PATH_MAX, "%s", path);
        return PASS;
    }
    if (step(call) == RF_MISHAP_NO_SPACE && (flags & O_CREAT) != 0 && access(path, F_OK) != 0) {
        return refuse(call, ENOSPC);
    }
    long fd = perform(call);
    if (fd >= 0) {
        rf_synced_note_size((int)fd);
    }
    return fd;
}

static long on_openat(const struct call *call)
{
    return open_file(call, fd_of(call), call->args[1].pointer, call->args[2].number);
}

#ifdef SYS_open
static long on_open(const struct call *call)
{
    return open_file(call, AT_FDCWD, call->args[0].pointer,
                     call->handler->number == SYS_creat ? O_CREAT : call->args[1].number);
}
#endif

static long on_name(const struct call *call)
{
    (void)step(call);
    return perform(call);
}

static long on_truncate(const struct call *call)
{
    long result = on_name(call);
    bool named = call->handler->number == SYS_truncate;
    int  fd = result != 0 ? -1
              : named     ? open(call->args[0].pointer, O_PATH | O_CLOEXEC)
                          : fd_of(call);
    if (is_ours(fd)) {
        rf_synced_note_size(fd);
    }
    if (named && fd >= 0) {
        close(fd);
    }
    return result;
}

static long on_fallocate(const struct call *call)
{
    struct stat status;
    if (!is_ours(fd_of(call)) || fstat(fd_of(call), &status) != 0) {
        return PASS;
    }
    bool grows = (call->args[1].number & FALLOC_FL_PUNCH_HOLE) == 0 &&
                 call->args[2].number + call->args[3].number > status.st_size;
    return step(call) == RF_MISHAP_NO_SPACE && grows ? refuse(call, ENOSPC) : perform(call);
}

/* ---- The filter --------------------------------------------------------------------------- */

static const struct handler handlers[] = {
    {SYS_fsync, RF_SYS_SYNCS, "fsync", on_fsync},
    {SYS_fdatasync, RF_SYS_SYNCS, "fdatasync", on_fsync},
    {SYS_msync, RF_SYS_SYNCS, "msync", on_msync},
    {SYS_sync, RF_SYS_SYNCS, "sync", on_sync},
    {SYS_syncfs, RF_SYS_SYNCS, "syncfs", on_sync},
    {SYS_io_setup, RF_SYS_POWER, "io_setup", on_queue},
    {SYS_io_uring_setup, RF_SYS_POWER, "io_uring", on_queue},
    {SYS_write, RF_SYS_WRITES, "write", on_write},
    {SYS_writev, RF_SYS_WRITES, "writev", on_write},
    {SYS_pwrite64, RF_SYS_WRITES, "pwrite", on_write},
    {SYS_pwritev, RF_SYS_WRITES, "pwritev", on_write},
    {SYS_pwritev2, RF_SYS_WRITES, "pwritev2", on_write},
    {SYS_read, RF_SYS_READS, "read", on_read},
    {SYS_readv, RF_SYS_READS, "readv", on_read},
    {SYS_pread64, RF_SYS_READS, "pread", on_read},
    {SYS_preadv, RF_SYS_READS, "preadv", on_read},
    {SYS_preadv2, RF_SYS_READS, "preadv2", on_read},
    {SYS_openat, RF_SYS_NAMES, "open", on_openat},
    {SYS_truncate, RF_SYS_NAMES, "truncate", on_truncate},
    {SYS_ftruncate, RF_SYS_NAMES, "ftruncate", on_truncate},
    {SYS_fallocate, RF_SYS_NAMES, "fallocate", on_fallocate},
    {SYS_mkdirat, RF_SYS_NAMES, "mkdir", on_name},
    {SYS_linkat, RF_SYS_NAMES, "link", on_name},
    {SYS_symlinkat, RF_SYS_NAMES, "symlink", on_name},
    {SYS_unlinkat, RF_SYS_NAMES, "unlink", on_name},
    {SYS_renameat2, RF_SYS_NAMES, "rename", on_name},
#ifdef SYS_renameat
    {SYS_renameat, RF_SYS_NAMES, "rename", on_name},
#endif
#ifdef SYS_open /* newer architectures have only the calls above */
    {SYS_open, RF_SYS_NAMES, "open", on_open},
    {SYS_creat, RF_SYS_NAMES, "creat", on_open},
    {SYS_mkdir, RF_SYS_NAMES, "mkdir", on_name},
    {SYS_rmdir, RF_SYS_NAMES, "rmdir", on_name},
    {SYS_link, RF_SYS_NAMES, "link", on_name},
    {SYS_symlink, RF_SYS_NAMES, "symlink", on_name},
    {SYS_unlink, RF_SYS_NAMES, "unlink", on_name},
    {SYS_rename, RF_SYS_NAMES, "rename", on_name},
#endif
};
#define N_HANDLERS (sizeof(handlers) / sizeof(handlers[0]))

static long answer(const struct seccomp_notif *request)
{
    struct call call = {.handler = handlers};
    if (tgkill(getpid(), (pid_t)request->pid, 0) != 0) {
        return PASS; /* the call is from another process, whose memory and descriptors differ */
    }
    while (call.handler->number != request->data.nr) {
        call.handler++;
    }
    for (size_t i = 0; i < 6; i++) {
        call.args[i].number = (long)request->data.args[i];
    }
    pthread_mutex_lock(&disk.lock);
    long result = call.handler->answer(&call);
    pthread_mutex_unlock(&disk.lock);
    return result;
}

static void *serve(void *unused)
{
    while (sem_wait(&disk.ready) != 0) {
    }
    while (disk.listener >= 0) {
        struct seccomp_notif request = {0};
        if (ioctl(disk.listener, SECCOMP_IOCTL_NOTIF_RECV, &request) != 0) {
            rf_trial_need(disk.trial, errno == EINTR || errno == ENOENT, "receive a system call");
            continue;
        }
        long                      result = answer(&request);
        struct seccomp_notif_resp response = {.id = request.id};
        if (result == PASS) {
            response.flags = SECCOMP_USER_NOTIF_FLAG_CONTINUE;
        } else if (result < 0) {
            response.error = (int32_t)result;
        } else {
            response.val = result;
        }
        bool sent = ioctl(disk.listener, SECCOMP_IOCTL_NOTIF_SEND, &response) == 0;
        rf_trial_need(disk.trial, sent || errno == ENOENT,
                      "respond to a system call, which needs Linux 5.5");
    }
    return unused;
}

/* Installs the seccomp filter. Returns the descriptor that receives the calls, or -1. The
 * filter is not a sandbox, so it ignores the architecture of a call. */
static int install_filter(uint32_t watched)
{
    struct sock_filter code[2 * N_HANDLERS + 2] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr))};
    struct sock_fprog program = {.len = 1, .filter = code};
    for (size_t i = 0; i < N_HANDLERS; i++) {
        if ((handlers[i].kind & watched) != 0) {
            code[program.len++] = (struct sock_filter)BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K,
                                                               (uint32_t)handlers[i].number, 0, 1);
            code[program.len++] =
                (struct sock_filter)BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_USER_NOTIF);
        }
    }
    code[program.len++] = (struct sock_filter)BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW);
    (void)prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
    /* Without WAIT_KILLABLE_RECV, a signal can restart a call that was performed already. */
    long fd = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER,
                      SECCOMP_FILTER_FLAG_NEW_LISTENER | SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV,
                      &program);
    if (fd < 0 && errno == EINVAL) {
        fd = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, SECCOMP_FILTER_FLAG_NEW_LISTENER,
                     &program);
    }
    return (int)fd;
}

int rf_intercept_start(struct rf_trial *trial)
{
    pthread_t thread;
    disk.trial = trial;
    disk.rng.state = rf_rng_next(&trial->rng);
    if ((trial->watched & RF_SYS_POWER) != 0) {
        rf_synced_start(trial);
    }
    (void)sem_init(&disk.ready, 0, 0);
    /* Start the thread first, so that the filter does not apply to it. */
    errno = pthread_create(&thread, NULL, serve, NULL);
    rf_trial_need(trial, errno == 0, "start a thread");
    (void)pthread_detach(thread);
    disk.listener = install_filter(trial->watched);
    int error = disk.listener < 0 ? errno : 0;
    (void)sem_post(&disk.ready);
    return error;
}

/* ---- Scheduling faults -------------------------------------------------------------------- */

void rf_intercept_plan(enum rf_mishap mishap, uint32_t kinds, uint64_t n)
{
    pthread_mutex_lock(&disk.lock);
    disk.mishap = mishap;
    disk.kinds = kinds;
    disk.steps = 0;
    disk.due = n;
    pthread_mutex_unlock(&disk.lock);
}

uint64_t rf_intercept_steps(void)
{
    pthread_mutex_lock(&disk.lock);
    uint64_t steps = disk.steps;
    pthread_mutex_unlock(&disk.lock);
    return steps;
}

bool rf_intercept_has_refused(void)
{
    pthread_mutex_lock(&disk.lock);
    bool refused = disk.refused;
    pthread_mutex_unlock(&disk.lock);
    return refused;
}

void rf_intercept_strike(enum rf_mishap mishap)
{
    rf_intercept_plan(mishap, 0, 0);
    /* The handler of this call ends the process, on the thread that is not filtered. The call returns only if no filter is installed. */
    /* NOLINTNEXTLINE(clang-analyzer-unix.StdCLibraryFunctions): the descriptor is never used */
    (void)fsync(-1);
    die("after that", "");
}

const char *rf_intercept_stray(void)
{
    const char *stray = NULL;
    pthread_mutex_lock(&disk.lock);
    for (uint32_t i = 0; i < STRAYS_MAX; i++) {
        struct stat status;
        /* Only non-empty regular files count, which excludes the files in /proc and links such as /dev/stderr. */
        if (lstat(disk.strays[i], &status) == 0 && S_ISREG(status.st_mode) && status.st_size != 0) {
            stray = disk.strays[i];
        }
    }
    pthread_mutex_unlock(&disk.lock);
    return stray;
}
