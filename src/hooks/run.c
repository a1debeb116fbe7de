/* The process of a hook: hands the changes of its table to the plugin, remembers how far it has got, and ends when the
 * server does. */
#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/log.h"
#include "base/rng.h"
#include "hooks/batch.h"
#include "hooks/hook.h"
#include "hooks/position.h"
#include "io/clock.h"
#include "io/fs_posix.h"
#include "plugins/call/tracer.h"
#include "plugins/load/loader.h"

#define ROUND_MS 100u      /* between two looks at the logs */
#define SAVE_MS 1000u      /* between two writes of the position */
#define RETRY_MIN_MS 1000u /* the longest pause after one call that failed; it doubles */
#define RETRY_MAX_MS 30000u

struct run {
    const struct rf_hook_task *task;
    struct rf_hook_progress   *progress;
    char                       files_dir[RF_HOOK_PATH];
    struct rf_hook_ops         ops;
    void                      *instance;
    struct rf_fs               fs;
    struct rf_log_stream      *stream;
    struct rf_batch            batch;
    struct rf_registry        *registry;
    struct rf_plugin_use       merging;  /* see open_merging */
    struct rf_log_position     position; /* up to it, the plugin has all changes */
    uint64_t                   saved_ms;
    bool                       unsaved; /* the position is newer than the file */
    bool owes_gap; /* the table was made again, and no change says that its former items are gone */
    _Atomic bool stopping;
};

void rf_hook_path(const struct rf_hook_task *task, const char *part, char ret_path[RF_HOOK_PATH])
{
    snprintf(ret_path, RF_HOOK_PATH, "%.1200s/%.32s", task->dir, part);
}

static uint64_t now_ms(void)
{
    return rf_clock_now().mono_us / 1000;
}

/* ---- The watching thread ------------------------------------------------------------------ */

static void end_at(uint64_t at_ms, const struct run *run, const char *why)
{
    if (now_ms() >= at_ms) {
        rf_log(RF_LOG_ERROR, "hook_killed", "table=%s plugin=%s text=\"%s\"", run->task->table,
               run->task->plugin, why);
        _exit(1);
    }
}

/* Ends the process when a call takes too long, or soon after the server has ended: standard input is a pipe from it. */
static void *watch(void *argument)
{
    struct run   *run = argument;
    uint64_t      stopped_ms = 0;
    uint64_t      traced_ms = 0; /* when this process was last seen under a debugger */
    struct pollfd server = {.fd = STDIN_FILENO, .events = POLLIN};
    for (;;) {
        uint64_t call_ms = atomic_load(&run->progress->call_ms);
        if (stopped_ms == 0 && poll(&server, 1, (int)ROUND_MS) > 0) {
            stopped_ms = now_ms();
            atomic_store(&run->stopping, true);
        } else if (stopped_ms != 0) {
            (void)poll(NULL, 0, (int)ROUND_MS);
            end_at(stopped_ms + RF_HOOK_GOODBYE_MS, run,
                   "the server has exited, but the plugin did not stop");
        }
        if (call_ms != 0 && rf_tracer_has_me()) {
            traced_ms = now_ms(); /* time at a breakpoint does not count */
        } else if (call_ms != 0 && call_ms == atomic_load(&run->progress->call_ms)) {
            end_at((call_ms > traced_ms ? call_ms : traced_ms) + run->task->timeout_ms, run,
                   "the plugin did not respond within the hook's timeout; it is restarted");
        }
    }
    return NULL;
}

/* Waits; false when the process is to end. */
static bool wait_ms(const struct run *run, uint64_t ms)
{
    for (uint64_t end = now_ms() + ms; now_ms() < end && !atomic_load(&run->stopping);) {
        (void)poll(NULL, 0, 20);
    }
    return !atomic_load(&run->stopping);
}

/* ---- The plugin --------------------------------------------------------------------------- */

static void begin_call(const struct run *run)
{
    atomic_store(&run->progress->call_ms, now_ms());
}

static void end_call(const struct run *run)
{
    atomic_store(&run->progress->call_ms, 0);
}

static const struct rf_hook_task *crash_task; /* for the signal handler */

static void log_crash(const char *why, const char *where)
{
    rf_log(RF_LOG_ERROR, "hook_crashed", "table=%s plugin=%s why=\"%s\" where=\"%s\"",
           crash_task->table, crash_task->plugin, why, where);
}

static void log_failure(const struct run *run, const char *operation, int32_t rc,
                        struct rf_error *error)
{
    error->text[sizeof(error->text) - 1] = 0;
    rf_log(RF_LOG_ERROR, "hook_failed",
           "table=%s plugin=%s operation=%s code=%d why=\"%s\" text=\"the call is retried\"",
           run->task->table, run->task->plugin, operation, rc, error->text);
}

/* Another file than the server has seen may have other options: it would take those of the task for something else. */
static const struct rf_plugin *load(struct run *run, enum rf_kind kind, const char *name,
                                    uint64_t content_hash)
{
    const struct rf_plugin *plugin = NULL;
    char                    why[512] = "out of memory";
    if (run->registry == NULL || !rf_ok(rf_registry_get(run->registry, kind, name, &plugin, why))) {
        rf_log(RF_LOG_ERROR, "plugin_refused", "table=%s plugin=%s text=\"%s\"", run->task->table,
               name, why);
        return NULL;
    }
    if (plugin->notes.content_hash != content_hash) {
        rf_log(RF_LOG_ERROR, "plugin_refused",
               "table=%s plugin=%s text=\"its file has changed since the node was started; restart "
               "the node\"",
               run->task->table, name);
        return NULL;
    }
    return plugin;
}

/* The table's conflict plugin, if it merges values: hooks get what clients get. */
static bool open_merging(struct run *run)
{
    const struct rf_hook_task *task = run->task;
    if (task->merging[0] == 0) {
        return true;
    }
    const struct rf_plugin *plugin = load(run, RF_KIND_CONFLICT, task->merging, task->merging_hash);
    if (plugin == NULL) {
        return false;
    }
    run->merging.ops = &plugin->ops.conflict;
    run->merging.table_id = task->table_id;
    run->merging.content_hash = plugin->notes.content_hash;
    snprintf(run->merging.plugin, sizeof(run->merging.plugin), "%s", task->merging);
    snprintf(run->merging.table, sizeof(run->merging.table), "%s", task->table);
    memcpy(run->merging.options, task->merging_options, sizeof(run->merging.options));
    run->batch.merging = &run->merging;
    rf_guard_expect_faults(); /* only this process could be hurt */
    return true;
}

static bool open_plugin(struct run *run)
{
    const struct rf_hook_task *task = run->task;
    struct rf_error            error = {0};
    run->registry = rf_registry_new(task->plugin_dir); /* stays to the end */
    const struct rf_plugin *plugin = load(run, RF_KIND_HOOK, task->plugin, task->content_hash);
    if (plugin == NULL || !open_merging(run)) {
        return false;
    }
    run->ops = plugin->ops.hook;
    rf_hook_path(task, RF_HOOK_FILES, run->files_dir);
    struct rf_hook_in in = {
        .size = sizeof(in),
        .options = task->options,
        .table = task->table,
        .node = task->node,
        .dir = run->files_dir,
    };
    begin_call(run);
    int32_t rc = run->ops.open == NULL ? RF_OK : run->ops.open(&in, &run->instance, &error);
    end_call(run);
    if (rc != RF_OK) {
        log_failure(run, "open", rc, &error);
    }
    return rc == RF_OK;
}

/* Hands the batch over until the plugin has it. False: the process is to end before. */
static bool deliver(struct run *run)
{
    struct rf_changes changes = rf_batch_end(&run->batch);
    struct rf_rng     rng = {now_ms()};
    uint32_t          failures = 0;
    while (changes.n != 0) {
        struct rf_error error = {0};
        begin_call(run);
        int32_t rc = run->ops.changes(run->instance, &changes, &error);
        end_call(run);
        if (rc == RF_OK) {
            atomic_fetch_add(&run->progress->changes, changes.n - run->batch.gaps);
            atomic_fetch_add(&run->progress->gaps, run->batch.gaps);
            return true;
        }
        log_failure(run, "changes", rc, &error);
        if (!wait_ms(run, rf_rng_backoff(&rng, RETRY_MIN_MS, RETRY_MAX_MS, ++failures))) {
            return false;
        }
    }
    return true;
}

/* ---- The logs ----------------------------------------------------------------------------- */

static void save_position(struct run *run, bool at_once)
{
    uint64_t now = now_ms();
    uint64_t sum = 0;
    if (!run->unsaved || (!at_once && now < run->saved_ms + SAVE_MS)) {
        return;
    }
    run->saved_ms = now;
    struct rf_result saved =
        rf_hook_position_write(run->fs, run->task->dir, run->task->table_id, &run->position);
    if (!rf_ok(saved)) {
        rf_log(RF_LOG_ERROR, "hook_position_not_written",
               "dir=%s why=\"%s\" text=\"after a restart, changes are delivered again\"",
               run->task->dir, rf_rc_text(saved.rc));
        return;
    }
    run->unsaved = false;
    rf_log_stream_forget(run->stream);
    for (uint32_t i = 0; i < RF_LOGS_MAX; i++) {
        sum += run->position.next_seq[i];
    }
    atomic_store(&run->progress->positions, sum);
    atomic_store(&run->progress->backlog_bytes, rf_log_stream_backlog(run->stream));
}

/* Hands over all that the logs have by now. False: the process is to end. */
static bool follow(struct run *run)
{
    uint64_t begin_ms = now_ms();
    for (;;) {
        rf_batch_begin(&run->batch);
        struct rf_result read = rf_result(RF_OK);
        if (run->owes_gap) {
            rf_batch_add_gap(&run->batch, 0, 0);
            run->owes_gap = false;
        } else {
            read = rf_log_stream_read(run->stream, rf_batch_add, &run->batch);
        }
        if (read.rc == RF_NOT_FOUND) {
            break;
        }
        if (!rf_ok(read) || run->batch.failed) { /* the next process reads it again */
            rf_log(RF_LOG_ERROR, "hook_failed",
                   "table=%s plugin=%s why=\"%s\" text=\"the node's change log cannot be read\"",
                   run->task->table, run->task->plugin,
                   rf_rc_text(run->batch.failed ? RF_NO_MEMORY : read.rc));
            return false;
        }
        if (!deliver(run)) {
            return false;
        }
        rf_log_stream_position(run->stream, &run->position);
        run->unsaved = true;
        save_position(run, false);
    }
    atomic_store(&run->progress->done_ms, begin_ms);
    save_position(run, false);
    return true;
}

static bool open_stream(struct run *run)
{
    const struct rf_hook_task *task = run->task;
    char                       log_dir[RF_HOOK_PATH];
    rf_hook_path(task, RF_HOOK_LOG, log_dir);
    struct rf_log_stream_config config = {
        .fs = run->fs,
        .wal_dir = task->wal_dir,
        .own_dir = log_dir,
        .run = task->run,
    };
    struct rf_result read =
        rf_hook_position_read(run->fs, task->dir, task->table_id, &run->position);
    run->owes_gap = read.rc == RF_CONFLICT;
    if (rf_ok(read) || run->owes_gap) {
        run->stream = rf_log_stream_new(&config, &run->position);
    }
    return run->stream != NULL;
}

/* A hook of an earlier run of the server may still be ending. */
static bool lock(const struct run *run)
{
    char           path[RF_HOOK_PATH];
    struct rf_file file;
    struct rf_fs   fs = run->fs;
    rf_hook_path(run->task, "LOCK", path);
    struct rf_result opened = fs.ops->open(fs.context, path, RF_OPEN_WRITE | RF_OPEN_CREATE, &file);
    if (!rf_ok(opened)) {
        opened = fs.ops->open(fs.context, path, RF_OPEN_WRITE, &file);
    }
    while (rf_ok(opened) && !rf_ok(fs.ops->lock(fs.context, file))) {
        if (!wait_ms(run, ROUND_MS)) {
            return false;
        }
    }
    return rf_ok(opened); /* the file stays open to the end */
}

/* The process ends with the server, and only then: a supervisor may send SIGTERM to both at once. A connection that breaks
 * is an error for the plugin to handle. */
static void ignore_signals(void)
{
    static const int signals[] = {SIGTERM, SIGINT, SIGHUP, SIGPIPE};
    for (size_t i = 0; i < sizeof(signals) / sizeof(signals[0]); i++) {
        (void)signal(signals[i], SIG_IGN);
    }
}

int rf_hook_run(void)
{
    static struct run      run;
    pthread_t              thread;
    struct rf_hook_shared *shared =
        mmap(NULL, sizeof(*shared), PROT_READ | PROT_WRITE, MAP_SHARED, RF_HOOK_FD, 0);
    if (shared == MAP_FAILED) {
        fprintf(stderr,
                "ringfort-plugin-host is started by ringfortd, for the hooks of its tables\n");
        return 64;
    }
    (void)close(RF_HOOK_FD);
    run.task = &shared->task;
    run.progress = &shared->progress;
    run.fs = rf_fs_posix();
    run.batch.table = run.task->table_id;
    rf_log_setup(RF_LOG_INFO, run.task->node);
    end_call(&run);
    ignore_signals();
    crash_task = run.task;
    rf_guard_report_crashes(log_crash);
    if (pthread_create(&thread, NULL, watch, &run) != 0 || !lock(&run) || !open_stream(&run)) {
        rf_log(atomic_load(&run.stopping) ? RF_LOG_DEBUG : RF_LOG_ERROR, "hook_failed",
               "table=%s plugin=%s dir=%s text=\"the directory of the hook cannot be used\"",
               run.task->table, run.task->plugin, run.task->dir);
        return 1;
    }
    if (!open_plugin(&run)) {
        return 1;
    }
    rf_log(RF_LOG_INFO, "hook_started", "table=%s plugin=%s pid=%d", run.task->table,
           run.task->plugin, (int)getpid());
    bool good = true;
    while (good && !atomic_load(&run.stopping)) {
        good = follow(&run) && wait_ms(&run, ROUND_MS);
    }
    save_position(&run, true);
    if (run.ops.close != NULL) {
        begin_call(&run);
        run.ops.close(run.instance);
        end_call(&run);
    }
    return atomic_load(&run.stopping) ? 0 : 1;
}
