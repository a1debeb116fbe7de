#include "server/host/audit/audit_log.h"

#include <errno.h>
#include <stdio.h>
#include <time.h>

#include "base/assert.h"
#include "base/log.h"
#include "io/clock.h"
#include "server/host/shard_host.h"

/* A line is written within one tick. If that write takes another tick, the line is spooled, so a crash loses at most two ticks of lines. */
#define TICK_MS 50u
#define STALLED_MAX (5000u / TICK_MS)
#define UNSPOOLED_MAX (1000u / TICK_MS)
#define CHECK_MS 1000u /* between two checks of an idle audit file */
#define WRITE_BYTES (64u * 1024)
#define SYNC_US 1000000u
#define BACKLOG_MAX (4u * 1024 * 1024) /* bytes */
#define REFUSALS_PER_S 10u

static void on_timer(uv_timer_t *timer);

static uint64_t now_us(const struct rf_audit_log *log)
{
    return rf_loop_now(&log->thread->loop).mono_us;
}

static void wake_soon(struct rf_audit_log *log)
{
    if (!uv_is_active((uv_handle_t *)&log->timer) || uv_timer_get_due_in(&log->timer) > TICK_MS) {
        uv_timer_start(&log->timer, on_timer, TICK_MS, 0);
    }
}

static bool has_work(const struct rf_audit_log *log)
{
    return log->lines.size + log->unwritten_bytes != 0 || log->unsynced_us != 0;
}

/* One thread checks the file even without lines to write, so that a bad rotation is noticed before the next request. */
static bool checks_file(const struct rf_audit_log *log)
{
    return log->is_on && (log->thread->number == 0 || log->error != 0);
}

static void set_timer(struct rf_audit_log *log)
{
    if (has_work(log) || log->is_writing || log->n_left_out != 0 || log->spooling.last_line != 0) {
        wake_soon(log);
    } else if (checks_file(log)) {
        uv_timer_start(&log->timer, on_timer, CHECK_MS, 0);
    } else {
        uv_timer_stop(&log->timer);
    }
}

/* Updates `is_behind`. Audited requests are rejected as soon as a write fails, and when one takes too long. */
static void judge_backlog(struct rf_audit_log *log)
{
    bool is_behind = log->error != 0 || log->lines.size + log->unwritten_bytes >= BACKLOG_MAX ||
                     log->n_stalled >= STALLED_MAX || log->n_unspooled >= UNSPOOLED_MAX;
    if (is_behind == atomic_load_explicit(&log->is_behind, memory_order_relaxed)) {
        return;
    }
    atomic_store(&log->is_behind, is_behind);
    if (is_behind) {
        rf_log(RF_LOG_ERROR, "audit_behind",
               "path=\"%s\" why=\"%s\" text=\"requests that must be audited are rejected\"",
               log->config.file,
               log->error != 0 ? uv_strerror(-log->error) : "the disk is too slow");
    } else {
        rf_log(RF_LOG_INFO, "audit_caught_up", "path=\"%s\"", log->config.file);
    }
}

/* ---- Spooling ---- */

/* Appends the lines that are not in the audit file yet. Reading those of a running write is safe, because the thread pool does not change them. */
static void copy_unwritten(const struct rf_audit_log *log, struct rf_buf *to)
{
    if (!log->is_writing || !atomic_load(&log->write.is_appended)) {
        rf_buf_append_slice(to, rf_buf_slice(&log->write.lines));
    }
    rf_buf_append_slice(to, rf_buf_slice(&log->lines));
}

static void write_spool(uv_work_t *request)
{
    struct rf_audit_spooling *spooling = &((struct rf_audit_log *)request->data)->spooling;
    spooling->error =
        spooling->lines.failed
            ? ENOMEM
            : rf_audit_spool_write(spooling->path, rf_buf_slice(&spooling->lines), false);
    uv_sem_post(&spooling->ended);
}

static void on_spooled(uv_work_t *request, int status)
{
    struct rf_audit_log *log = request->data;
    (void)status;
    if (log->spooling.is_running) { /* otherwise spool_at_stop has handled the result */
        uv_sem_wait(&log->spooling.ended);
        rf_buf_fini(&log->spooling.lines);
        log->spooling.is_running = false;
        log->n_unspooled = log->spooling.error == 0 ? 0 : log->n_unspooled;
    }
}

/* Brings the spool file up to date while the audit file is slow or fails, and deletes it once its lines are written. */
static void update_spool(struct rf_audit_log *log)
{
    struct rf_audit_spooling *spooling = &log->spooling;
    bool is_late = (log->n_stalled != 0 || log->error != 0) && log->n_lines > log->last_written;
    log->n_unspooled =
        is_late ? log->n_unspooled + (spooling->is_running || spooling->error != 0) : 0;
    if (spooling->is_running) {
        return;
    }
    if (is_late && (log->n_lines > spooling->last_line || spooling->error != 0)) {
        copy_unwritten(log, &spooling->lines);
        spooling->last_line = log->n_lines;
    } else if (spooling->last_line != 0 && log->last_written >= spooling->last_line) {
        spooling->last_line = 0;
    } else {
        return;
    }
    spooling->is_running = true;
    int queued = uv_queue_work(&log->thread->loop.uv, &spooling->request, write_spool, on_spooled);
    rf_assert(queued == 0);
}

/* Leaves exactly the unwritten lines in the spool file, durably. Blocks. */
static void spool_at_stop(struct rf_audit_log *log)
{
    struct rf_audit_spooling *spooling = &log->spooling;
    if (spooling->is_running && uv_cancel((uv_req_t *)&spooling->request) != 0) {
        uv_sem_wait(&spooling->ended);
    }
    spooling->is_running = false;
    rf_buf_fini(&spooling->lines);
    copy_unwritten(log, &spooling->lines);
    int error = spooling->lines.failed
                    ? ENOMEM
                    : rf_audit_spool_write(spooling->path, rf_buf_slice(&spooling->lines), true);
    if (error == 0 && spooling->lines.size != 0) {
        rf_log(
            RF_LOG_WARN, "audit_lines_kept",
            "path=\"%s\" text=\"audit.file cannot be written; the next start appends these lines to it\"",
            spooling->path);
    } else if (spooling->lines.failed || spooling->lines.size != 0) {
        rf_log(
            RF_LOG_ERROR, "audit_lines_lost",
            "why=\"%s\" text=\"the audit lines can be written neither to audit.file nor to the data directory\"",
            uv_strerror(-error));
    }
    rf_buf_fini(&spooling->lines);
}

/* ---- Writing ---- */

static void write_lines(uv_work_t *request)
{
    struct rf_audit_log   *log = request->data;
    struct rf_audit_write *write = &log->write;
    struct rf_audit_file  *file = &log->thread->server->audit_file;
    write->error =
        rf_audit_file_append(file, &write->config, rf_buf_slice(&write->lines), &write->n_written);
    atomic_store(&write->is_appended, write->error == 0);
    if (write->syncs && write->error == 0) {
        write->error = rf_audit_file_sync(file, write->closes);
    }
    uv_sem_post(&write->ended);
}

/* Hands the buffered lines to the next write. Lines left over from a failed write go first. */
static void prepare_write(struct rf_audit_log *log)
{
    struct rf_audit_write *write = &log->write;
    if (write->lines.size == 0) {
        struct rf_buf empty = write->lines;
        write->lines = log->lines;
        log->lines = empty;
        write->last_line = log->n_lines;
    }
    write->config = log->config;
    atomic_store(&write->is_appended, false);
    write->closes = !log->is_on;
    write->syncs =
        write->closes || (log->unsynced_us != 0 && now_us(log) - log->unsynced_us >= SYNC_US);
    log->unwritten_bytes = write->lines.size;
    log->is_writing = true;
}

static void end_write(struct rf_audit_log *log)
{
    struct rf_audit_write *write = &log->write;
    uv_sem_wait(&write->ended);
    rf_buf_consume(&write->lines, write->n_written);
    log->is_writing = false;
    log->unwritten_bytes = write->lines.size;
    log->error = write->error;
    log->n_stalled = 0;
    if (write->lines.size == 0) {
        log->last_written = write->last_line;
    }
    if (write->syncs && write->error == 0) {
        log->unsynced_us = 0;
    } else if (log->unsynced_us == 0 && write->n_written != 0) {
        log->unsynced_us = now_us(log);
    }
}

static void begin_write(struct rf_audit_log *log);

static void on_written(uv_work_t *request, int status)
{
    struct rf_audit_log *log = request->data;
    (void)status;
    if (!log->is_writing) {
        return; /* rf_audit_log_close has handled the result */
    }
    end_write(log);
    update_spool(log);
    judge_backlog(log);
    if (log->error == 0 && log->lines.size >= WRITE_BYTES) {
        begin_write(log);
    } else {
        set_timer(log);
    }
}

static void begin_write(struct rf_audit_log *log)
{
    prepare_write(log);
    int queued = uv_queue_work(&log->thread->loop.uv, &log->write.request, write_lines, on_written);
    rf_assert(queued == 0);
    uv_timer_start(&log->timer, on_timer, TICK_MS, 0);
}

/* ---- Lines ---- */

static void put_time(struct rf_audit_log *log)
{
    uint64_t ms = rf_clock_wall_us() / 1000;
    if (ms / 1000 != log->time_s) {
        time_t    seconds = (time_t)(log->time_s = ms / 1000);
        struct tm utc;
        strftime(log->time, sizeof(log->time), "time=%Y-%m-%dT%H:%M:%S.", gmtime_r(&seconds, &utc));
    }
    const char rest[] = {(char)('0' + ms / 100 % 10), (char)('0' + ms / 10 % 10),
                         (char)('0' + ms % 10), 'Z'};
    rf_buf_append_str(&log->lines, log->time);
    rf_buf_append(&log->lines, rest, sizeof(rest));
}

/* Appends a line. If out of memory, the line is lost, which shows as a gap in the line numbers. */
static void put_line(struct rf_audit_log *log, struct rf_slice fields)
{
    struct rf_buf *lines = &log->lines;
    size_t         before = lines->size;
    put_time(log);
    rf_buf_append_str(lines, " node=");
    rf_buf_append_str(lines, log->thread->server->config.node.name);
    rf_buf_append_str(lines, " line=");
    rf_buf_append_u64(lines, log->thread->number);
    rf_buf_append_str(lines, "-");
    rf_buf_append_u64(lines, ++log->n_lines);
    rf_buf_append_slice(lines, fields);
    rf_buf_append_str(lines, "\n");
    lines->size = lines->failed ? before : lines->size;
    lines->failed = false;
}

void rf_audit_log_add(struct rf_audit_log *log, struct rf_slice fields)
{
    put_line(log, fields);
    judge_backlog(log);
    if (log->lines.size >= WRITE_BYTES && !log->is_writing && log->error == 0) {
        begin_write(log);
    } else {
        wake_soon(log);
    }
}

bool rf_audit_log_admit_refusal(struct rf_audit_log *log)
{
    if (now_us(log) - log->refusals_us >= 1000000 && log->n_left_out == 0) {
        log->refusals_us = now_us(log);
        log->n_refusals = 0;
    }
    bool is_admitted = log->n_refusals < REFUSALS_PER_S && !atomic_load(&log->is_behind);
    log->n_refusals += is_admitted;
    log->n_left_out += !is_admitted;
    wake_soon(log);
    return is_admitted;
}

static void count_refusals(struct rf_audit_log *log)
{
    char fields[64];
    if (log->n_left_out != 0) {
        snprintf(fields, sizeof(fields), " op=refusals count=%llu",
                 (unsigned long long)log->n_left_out);
        put_line(log, rf_slice_str(fields));
        log->n_left_out = 0;
    }
}

static void on_timer(uv_timer_t *timer)
{
    struct rf_audit_log *log = timer->data;
    if (now_us(log) - log->refusals_us >= 1000000 && !atomic_load(&log->is_behind)) {
        count_refusals(log);
    }
    log->n_stalled += log->is_writing;
    update_spool(log);
    judge_backlog(log);
    if (!log->is_writing && (has_work(log) || checks_file(log))) {
        begin_write(log);
    } else {
        set_timer(log);
    }
}

/* ---- Lifecycle ---- */

static void put_tables(struct rf_buf *fields, const char *name, const struct rf_addresses *tables)
{
    rf_buf_printf(fields, " %s=\"", name);
    for (uint32_t i = 0; i < tables->n; i++) {
        rf_buf_printf(fields, "%s%s", i == 0 ? "" : ",", tables->list[i]);
    }
    rf_buf_append_str(fields, "\"");
}

static void stop(struct rf_audit_log *log)
{
    count_refusals(log);
    put_line(log, rf_slice_str(" op=stop"));
    log->is_on = false;
}

void rf_audit_log_configure(struct rf_audit_log *log, const struct rf_audit_config *config)
{
    struct rf_buf fields = {0};
    if (config->file[0] == 0 && log->is_on) {
        stop(log);
        wake_soon(log);
    } else if (config->file[0] != 0 &&
               (!log->is_on || memcmp(config, &log->config, sizeof(*config)) != 0)) {
        rf_buf_append_str(&fields, log->is_on ? " op=reload" : " op=start");
        put_tables(&fields, "read", &config->read);
        put_tables(&fields, "write", &config->write);
        log->config = *config;
        log->is_on = true;
        put_line(log, rf_buf_slice(&fields));
        wake_soon(log);
    }
    rf_buf_fini(&fields);
}

void rf_audit_log_open(struct rf_audit_log *log, struct rf_thread *thread)
{
    log->thread = thread;
    log->timer.data = log->write.request.data = log->spooling.request.data = log;
    rf_audit_spool_name(thread->server->config.node.data_dir, thread->number, log->spooling.path);
    (void)uv_sem_init(&log->spooling.ended, 0);
    (void)uv_sem_init(&log->write.ended, 0);
    uv_timer_init(&thread->loop.uv, &log->timer);
    uv_unref((uv_handle_t *)&log->timer);
    rf_audit_log_configure(log, &thread->server->config.audit);
}

void rf_audit_log_close(struct rf_audit_log *log)
{
    struct rf_buf *rest = &log->write.lines;
    if (log->is_writing) {
        end_write(log);
    }
    if (log->is_on) {
        stop(log);
    }
    rf_buf_append(rest, log->lines.data, log->lines.size);
    rf_buf_clear(&log->lines);
    if (rest->size != 0) {
        prepare_write(log);
        write_lines(&log->write.request);
        end_write(log);
    }
    spool_at_stop(log);
    uv_close((uv_handle_t *)&log->timer, NULL);
    uv_sem_destroy(&log->write.ended);
    uv_sem_destroy(&log->spooling.ended);
    rf_buf_fini(rest);
    rf_buf_fini(&log->lines);
}

void rf_audit_log_abandon(struct rf_audit_log *log)
{
    if (log->is_on) {
        stop(log);
    }
    spool_at_stop(log);
}

bool rf_audit_logs_are_behind(const struct rf_server *server)
{
    bool is_behind = false;
    for (uint32_t s = 0; s < server->n_shards; s++) {
        is_behind = is_behind || atomic_load(&server->shard_hosts[s].audit.is_behind);
    }
    return is_behind;
}
