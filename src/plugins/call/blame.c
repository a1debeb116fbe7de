#include "plugins/call/blame.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#include "base/log.h"
#include "plugins/call/quarantine.h"

#define DEATHS_MAX 3u
#define YOUNG_S 600
#define OPEN_MAX 256u /* 64 tables may have engines, and one that changes its engine has several */

/* The layout of RF_BLAME_FILE. */
struct record {
    char             deaths[2]; /* the number of consecutive crashes: a digit and a newline */
    char             boot[38];  /* the kernel's boot id */
    _Atomic uint32_t calls;     /* the number of engine calls in progress */
};

/* The mapped file, or NULL if calls are not counted. */
static struct record *_Atomic mapped;
static _Thread_local struct record              *counted_in;
static _Thread_local const struct rf_plugin_use *called;
static _Thread_local bool                        is_own;

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
/* The signal handler reads this array without the lock. */
static const struct rf_plugin_use *_Atomic open_uses[OPEN_MAX];
static uint32_t n_instances[OPEN_MAX];

static char     path[4200]; /* the path of RF_BLAME_FILE; empty if crashes are not counted */
static uint32_t deaths;     /* crashes of earlier server processes */
static bool     has_opened; /* this process has opened an engine */
/* When this process was recorded in the crash count file, or 0 if it is not recorded. */
static _Atomic time_t opened_s;

static time_t now_s(void)
{
    struct timespec now = {0, 0};
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec + 1;
}

/* ---- Crashes that cannot be attributed to one engine -------------------------------------- */

/* Reads the first `size` bytes of a file. Returns false if it is shorter or unreadable. */
static bool read_file(const char *name, void *to, size_t size)
{
    int fd = open(name, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    /* NOLINTNEXTLINE(clang-analyzer-unix.BlockInCriticalSection): a few bytes of a local file */
    bool is_whole = fd >= 0 && read(fd, to, size) == (ssize_t)size;
    if (fd >= 0) {
        close(fd);
    }
    return is_whole;
}

static void name_boot(struct record *record)
{
    (void)read_file("/proc/sys/kernel/random/boot_id", record->boot, sizeof(record->boot));
}

/* Reads the number of consecutive crashes from the data directory. Neither a power failure nor a kill outside an engine call is an engine's fault. Such a
 * kill still counts as a first crash, so that the next process tracks its engine calls. */
void rf_blame_open(const char *data_dir)
{
    struct record last = {0}, own = {0};
    if (path[0] != 0) {
        return; /* already open: the server is restarting within the same process */
    }
    snprintf(path, sizeof(path), "%.4096s/" RF_BLAME_FILE, data_dir);
    name_boot(&own);
    if (read_file(path, &last, sizeof(last)) &&
        memcmp(last.boot, own.boot, sizeof(own.boot)) == 0 && last.deaths[0] >= '1' &&
        last.deaths[0] <= '9') {
        deaths = last.calls == 0 ? 1 : (uint32_t)(last.deaths[0] - '0');
    }
}

bool rf_blame_suspects_all(void)
{
    /* A process that has already opened an engine may go on doing so if the server restarts within it. */
    return deaths >= DEATHS_MAX && !has_opened;
}

/* Records this process as crashed in advance; a clean shutdown resets the count. Only a memory-mapped file preserves the count of running engine calls
 * through a SIGKILL. A write to it may wait for the disk, so it is mapped only after a previous crash. */
static void count_this_run(void)
{
    struct record own = {.deaths = {(char)('1' + deaths % DEATHS_MAX), '\n'}};
    int           fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    name_boot(&own);
    if (fd < 0 || write(fd, &own, sizeof(own)) != (ssize_t)sizeof(own)) {
        rf_log(RF_LOG_WARN, "plugins_state_not_written",
               "text=\"%s cannot be written; a restart forgets that engines were open\"", path);
    } else if (deaths != 0) {
        void *map = mmap(NULL, sizeof(own), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
        mapped = map == MAP_FAILED ? NULL : map;
    }
    if (fd >= 0) {
        close(fd);
    }
    /* Mark the start as successful. A crash from here on must not also count as a failed start, which would disable the plugins of all tables. */
    rf_quarantine_ready();
    rf_quarantine_save();
    has_opened = true;
    atomic_store(&opened_s, now_s());
}

void rf_blame_tick(void)
{
    time_t since_s = atomic_load(&opened_s);
    if (since_s != 0 && now_s() - since_s >= YOUNG_S) {
        rf_blame_close();
    }
}

void rf_blame_close(void)
{
    atomic_store(&opened_s, 0);
    mapped = NULL; /* the page stays mapped, because calls in progress still use it */
    if (path[0] != 0) {
        (void)unlink(path);
    }
}

/* ---- Crashes ------------------------------------------------------------------------------ */

void rf_blame_enter(const struct rf_plugin_use *use)
{
    called = use;
    counted_in = mapped;
    if (counted_in != NULL) {
        counted_in->calls++;
    }
}

void rf_blame_leave(void)
{
    called = NULL;
    if (counted_in != NULL) {
        counted_in->calls--;
        counted_in = NULL;
    }
}

void rf_blame_own_thread(void)
{
    is_own = true;
}

static uint32_t find_open(const struct rf_plugin_use *use)
{
    uint32_t at = 0;
    while (at < OPEN_MAX && atomic_load(&open_uses[at]) != use) {
        at++;
    }
    return at;
}

void rf_blame_note_open(const struct rf_plugin_use *use)
{
    pthread_mutex_lock(&lock);
    uint32_t at = find_open(use);
    at = at < OPEN_MAX ? at : find_open(NULL);
    if (at < OPEN_MAX) {
        atomic_store(&open_uses[at], use);
        n_instances[at]++;
    }
    if (!has_opened && path[0] != 0) {
        count_this_run();
    }
    pthread_mutex_unlock(&lock);
}

void rf_blame_note_closed(const struct rf_plugin_use *use)
{
    pthread_mutex_lock(&lock);
    uint32_t at = find_open(use);
    if (at < OPEN_MAX && --n_instances[at] == 0) {
        atomic_store(&open_uses[at], NULL);
    }
    pthread_mutex_unlock(&lock);
}

void rf_blame_crash(const char *why, const void *context)
{
    const struct rf_plugin_use *blamed[OPEN_MAX] = {called};
    uint32_t                    n = called != NULL;
    for (uint32_t i = 0; i < OPEN_MAX && called == NULL && !is_own; i++) {
        blamed[n] = atomic_load(&open_uses[i]);
        n += blamed[n] != NULL;
    }
    if (n != 0) {
        rf_quarantine_blame_deaths(blamed, n, RF_OP_STORAGE, why, context);
    }
}
