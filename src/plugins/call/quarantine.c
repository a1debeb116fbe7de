#include "plugins/call/quarantine.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <time.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/hash.h"
#include "base/log.h"
#include "plugins/call/crash_site.h"

#define FAULTS_MAX 64u
#define FAILURES_MAX 3u
#define STARTS_MAX 3u
#define WINDOW_MS (10u * 60 * 1000) /* for failures and for starts */
#define MAGIC 0x3145544154534752ull /* changes with the layout of struct state */

/* A plugin that has failed in a table. */
struct fault {
    char     plugin[64], table[128]; /* plugin "": free */
    uint64_t table_id, content_hash;
    uint64_t failed_ms[FAILURES_MAX]; /* latest first */
    uint64_t off_ms;                  /* since when it is off; 0: it is not */
    uint32_t operation, reserved;
    char     why[160];
};

/* The content of the file. */
struct state {
    uint64_t     hash; /* of what follows */
    uint64_t     magic;
    uint64_t     started_ms[STARTS_MAX]; /* starts that did not get ready, latest first; 0: none */
    struct fault faults[FAULTS_MAX];
};

static struct state    state;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER; /* of `state` and `changed` */
static bool            changed;
static bool            starts_failed;
static char            path[4200];   /* "": nothing is remembered */
static _Atomic int     kept_fd = -1; /* of the file, open until the process ends */
static _Atomic bool    was_ready;    /* an engine's thread sets it, too */
static struct state    found; /* the bytes of the file before this start, whatever they are */
static ssize_t         found_size = -1; /* -1: there was no file */

static uint64_t wall_ms(void)
{
    struct timespec now = {0, 0};
    clock_gettime(CLOCK_REALTIME, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

/* Has all of this happened within ten minutes? */
static bool all_recent(const uint64_t *times_ms, uint32_t n, uint64_t now_ms)
{
    uint64_t first = times_ms[n - 1];
    return first != 0 && first <= now_ms && now_ms - first < WINDOW_MS;
}

static void remember(uint64_t *times_ms, uint32_t n, uint64_t now_ms)
{
    memmove(times_ms + 1, times_ms, (n - 1) * sizeof(*times_ms));
    times_ms[0] = now_ms;
}

/* ---- The file ----------------------------------------------------------------------------- */

static uint64_t hash_of(const struct state *of)
{
    return rf_hash64(
        rf_slice((const uint8_t *)of + sizeof(of->hash), sizeof(*of) - sizeof(of->hash)), 0);
}

/* Only functions that a signal handler may call. A file that is only half written counts as none. The first process that writes
 * keeps a lock on the file: a second one gets here before the storage engine refuses it the directory. */
static bool write_file(struct state *copy)
{
    copy->magic = MAGIC;
    copy->hash = hash_of(copy);
    if (kept_fd < 0 && path[0] != 0) {
        kept_fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
    }
    return kept_fd >= 0 && flock(kept_fd, LOCK_EX | LOCK_NB) == 0 &&
           pwrite(kept_fd, copy, sizeof(*copy), 0) == (ssize_t)sizeof(*copy);
}

void rf_quarantine_open(const char *data_dir)
{
    if (path[0] != 0) {
        return; /* the server starts again in its process */
    }
    snprintf(path, sizeof(path), "%.4096s/" RF_QUARANTINE_FILE, data_dir);
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    if (fd >= 0) {
        found_size = read(fd, &found, sizeof(found));
        if (found_size == (ssize_t)sizeof(found) && found.magic == MAGIC &&
            found.hash == hash_of(&found)) {
            state = found;
        }
        close(fd);
    }
    starts_failed = all_recent(state.started_ms, STARTS_MAX - 1, wall_ms());
    remember(state.started_ms, STARTS_MAX, wall_ms());
    changed = true;
}

void rf_quarantine_note_start(void)
{
    if (!was_ready && kept_fd < 0) {
        struct state copy = state;
        (void)write_file(&copy); /* a new directory is made later */
    }
}

void rf_quarantine_undo_start(void)
{
    if (was_ready) {
        return; /* the server has run in this process */
    }
    if (kept_fd >= 0 && flock(kept_fd, LOCK_EX | LOCK_NB) == 0) {
        bool undone =
            found_size < 0
                ? unlink(path) == 0
                : pwrite(kept_fd, &found, (size_t)found_size, 0) == found_size &&
                      (found_size == (ssize_t)sizeof(found) || ftruncate(kept_fd, found_size) == 0);
        (void)undone; /* else it counts as a start that ended early */
        close(kept_fd);
    }
    path[0] = 0;
    kept_fd = -1;
}

bool rf_quarantine_is_open(void)
{
    return path[0] != 0;
}

void rf_quarantine_save(void)
{
    static pthread_mutex_t saving =
        PTHREAD_MUTEX_INITIALIZER; /* so that the newest copy is written last */
    struct state copy;
    pthread_mutex_lock(&saving);
    pthread_mutex_lock(&lock);
    bool wanted = changed && path[0] != 0;
    if (wanted) {
        copy = state;
        changed = false;
    }
    pthread_mutex_unlock(&lock);
    if (wanted && !write_file(&copy)) {
        rf_log(RF_LOG_WARN, "plugins_state_not_written",
               "text=\"%s cannot be written; a restart forgets which plugins have failed\"", path);
    }
    pthread_mutex_unlock(&saving);
}

bool rf_quarantine_starts_failed(void)
{
    return starts_failed;
}

void rf_quarantine_ready(void)
{
    pthread_mutex_lock(&lock);
    was_ready = true;
    changed = changed || state.started_ms[0] != 0;
    memset(state.started_ms, 0, sizeof(state.started_ms));
    pthread_mutex_unlock(&lock);
}

void rf_quarantine_close(void)
{
    struct state copy = state; /* a signal handler may not wait for the lock */
    memset(copy.started_ms, 0, sizeof(copy.started_ms));
    (void)write_file(&copy);
}

/* ---- Failures ----------------------------------------------------------------------------- */

static struct fault *find_fault(struct state *in, const struct rf_plugin_use *use)
{
    for (uint32_t i = 0; i < FAULTS_MAX; i++) {
        struct fault *fault = &in->faults[i];
        if (fault->table_id == use->table_id && strcmp(fault->plugin, use->plugin) == 0 &&
            fault->plugin[0] != 0) {
            return fault;
        }
    }
    return NULL;
}

/* Returns the entry of the use. Takes a free one, else the one that failed longest ago, and rather one that is not off. */
static struct fault *take_fault(struct state *in, const struct rf_plugin_use *use)
{
    struct fault *fault = find_fault(in, use);
    for (uint32_t i = 0; fault == NULL && i < FAULTS_MAX; i++) {
        fault = in->faults[i].plugin[0] == 0 ? &in->faults[i] : NULL;
    }
    if (fault == NULL) {
        fault = &in->faults[0];
        for (uint32_t i = 1; i < FAULTS_MAX; i++) {
            struct fault *other = &in->faults[i];
            bool          better = (other->off_ms == 0) != (fault->off_ms == 0)
                                       ? other->off_ms == 0
                                       : other->failed_ms[0] < fault->failed_ms[0];
            fault = better ? other : fault;
        }
    }
    if (fault->table_id != use->table_id || fault->content_hash != use->content_hash ||
        strcmp(fault->plugin, use->plugin) != 0) {
        *fault = (struct fault){.table_id = use->table_id, .content_hash = use->content_hash};
        memcpy(fault->plugin, use->plugin, sizeof(fault->plugin));
        memcpy(fault->table, use->table, sizeof(fault->table));
    }
    return fault;
}

static void switch_off(struct state *in, const struct rf_plugin_use *use,
                       enum rf_operation operation, const char *why)
{
    struct fault *fault = take_fault(in, use);
    fault->off_ms = wall_ms();
    fault->operation = operation;
    memset(fault->why, 0, sizeof(fault->why));
    memcpy(fault->why, why, strnlen(why, sizeof(fault->why) - 1));
}

static void log_off(const struct rf_plugin_use *use, const struct fault *fault)
{
    rf_log(RF_LOG_ERROR, "plugin_off",
           "plugin=%s table=%s operation=%s why=\"%s\" text=\"the plugin is not called any more; "
           "replace its file and reload it, or run: ringfort plugin enable %s --table %s\"",
           use->plugin, use->table, rf_operation_name((enum rf_operation)fault->operation),
           fault->why, use->plugin, use->table);
}

void rf_quarantine_count(struct rf_plugin_use *use, enum rf_operation operation, const char *why)
{
    uint64_t now_ms = wall_ms();
    rf_log(RF_LOG_WARN, "plugin_failed", "plugin=%s table=%s operation=%s why=\"%s\"", use->plugin,
           use->table, rf_operation_name(operation), why);
    pthread_mutex_lock(&lock);
    struct fault *fault = take_fault(&state, use);
    remember(fault->failed_ms, FAILURES_MAX, now_ms);
    changed = true;
    if (fault->off_ms == 0 && all_recent(fault->failed_ms, FAILURES_MAX, now_ms)) {
        switch_off(&state, use, operation, why);
        log_off(use, fault);
    }
    if (fault->off_ms != 0) { /* the indexes of a table share the count, but each has its own use */
        atomic_store(&use->off, 1);
    }
    pthread_mutex_unlock(&lock);
}

void rf_quarantine_blame_deaths(const struct rf_plugin_use *const *uses, uint32_t n,
                                enum rf_operation operation, const char *why, const void *context)
{
    /* Not on the stack, which may be a small one for signals. Of two threads that crash, the second one waits for the end. */
    static struct state       copy;
    static atomic_flag        taken = ATOMIC_FLAG_INIT;
    static _Thread_local bool is_mine;
    while (!is_mine && atomic_flag_test_and_set(&taken)) {
        pause();
    }
    if (!is_mine) { /* else a sanitizer reports the signal that is blamed already */
        is_mine = true;
        copy = state; /* a signal handler may not wait for the lock */
        for (uint32_t i = 0; i < n; i++) {
            switch_off(&copy, uses[i], operation, why);
        }
        (void)write_file(&copy);
        /* After the file, since the log's functions are not made for signal handlers. */
        char site[RF_CRASH_SITE_SIZE] = "unknown";
        if (context != NULL) {
            rf_crash_site_describe(context, site);
        }
        for (uint32_t i = 0; i < n; i++) {
            rf_log(
                RF_LOG_ERROR, "plugin_crashed",
                "plugin=%s table=%s operation=%s why=\"%s\" where=\"%s\" text=\"the plugin runs "
                "inside this process, which ends now; the next start leaves the plugin disabled\"",
                uses[i]->plugin, uses[i]->table, rf_operation_name(operation), why, site);
        }
    }
}

void rf_quarantine_blame_death(const struct rf_plugin_use *use, enum rf_operation operation,
                               const char *why)
{
    rf_quarantine_blame_deaths(&use, 1, operation, why, NULL);
}

void rf_quarantine_switch_off(struct rf_plugin_use *use, enum rf_operation operation,
                              const char *why)
{
    pthread_mutex_lock(&lock);
    if (atomic_exchange(&use->off, 1) == 0) {
        switch_off(&state, use, operation, why);
        changed = true;
        log_off(use, find_fault(&state, use));
    }
    pthread_mutex_unlock(&lock);
}

/* ---- Quarantine --------------------------------------------------------------------------- */

void rf_quarantine_admit(struct rf_plugin_use *use)
{
    pthread_mutex_lock(&lock);
    struct fault *fault = find_fault(&state, use);
    if (fault != NULL && fault->content_hash != use->content_hash) {
        *fault = (struct fault){0}; /* a new file */
        fault = NULL;
        changed = true;
    }
    bool off = fault != NULL && fault->off_ms != 0;
    atomic_store(&use->off, off);
    if (off) {
        log_off(use, fault);
    }
    pthread_mutex_unlock(&lock);
}

bool rf_quarantine_end(struct rf_plugin_use *use)
{
    pthread_mutex_lock(&lock);
    struct fault *fault = find_fault(&state, use);
    bool          was_off = fault != NULL && fault->off_ms != 0;
    if (fault != NULL) {
        *fault = (struct fault){0};
        changed = true;
    }
    atomic_store(&use->off, 0);
    atomic_store(&use->rests_until_ms, 0);
    pthread_mutex_unlock(&lock);
    return was_off;
}

bool rf_quarantine_find(const struct rf_plugin_use *use, struct rf_quarantined *ret_found)
{
    pthread_mutex_lock(&lock);
    const struct fault *fault = find_fault(&state, use);
    bool                off = fault != NULL && fault->off_ms != 0;
    if (off) {
        *ret_found = (struct rf_quarantined){.since_ms = fault->off_ms,
                                             .operation = (enum rf_operation)fault->operation};
        memcpy(ret_found->why, fault->why, sizeof(ret_found->why));
    }
    pthread_mutex_unlock(&lock);
    return off;
}
