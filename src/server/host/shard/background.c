/* Runs a store's jobs and its reads of the disk in libuv's pool of threads. rf_background_kick starts them. */
#include <stdio.h>
#include <time.h>

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "io/clock.h"
#include "plugins/call/blame.h"
#include "server/host/shard/store.h"
#include "server/host/shard_host.h"
#include "storage/job/snapshot.h"

#define TURN_BYTES UINT64_C(8388608)
#define TURNS_PER_S 8u /* turns of a merge under storage.compaction_bandwidth, at least */

#define BACKLOG_USUAL 250u     /* up to this rf_store_backlog, jobs take the longest rests */
#define BACKLOG_MAJOR 500u     /* a major compaction counts as at least this backlog */
#define BACKLOG_URGENT 750u    /* from here on jobs do not rest */
#define REST_US_PER_MIB 62500u /* the longest rests, which allow each job 16 MiB/s */
#define REST_MIN_US 50u        /* a shorter one is not worth a system call */

static void queue_job(struct rf_work_slot *slot);
static bool is_compacted(struct rf_store_wait *wait, struct rf_shard_host *host,
                         enum rf_rc failure);

/* A pause that follows from the former bandwidth may last for hours. */
static void end_pauses(struct rf_shard_host *host)
{
    host->background.merge_at_us = 0;
    for (uint32_t i = 0; i < RF_WORK_SLOTS; i++) {
        struct rf_work_slot *slot = &host->background.slots[i];
        if (slot->job != NULL && uv_is_active((uv_handle_t *)&slot->pause)) {
            uv_timer_stop(&slot->pause);
            queue_job(slot);
        }
    }
}

/* Whether merges begin, and how fast they are. Both may change while the server runs (S131). */
static void tune_merges(struct rf_shard_host *host, bool on, int64_t bandwidth)
{
    uint64_t rate = rf_store_share(host->store, (uint64_t)bandwidth);
    rate = bandwidth != 0 && rate == 0 ? 1 : rate;
    if (rate != host->background.merge_rate) {
        host->background.merge_rate = rate;
        end_pauses(host);
    }
    host->background.merges_off = !on;
    rf_store_set_compaction(host->store, on);
}

bool rf_background_tune(struct rf_task *task, struct rf_thread *thread)
{
    struct rf_shard_host   *host = rf_shard_host_of(thread);
    const struct rf_tuning *tuning = (struct rf_tuning *)task;
    tune_merges(host, tuning->compaction, tuning->compaction_bandwidth);
    rf_store_set_scrub(host->store, (uint64_t)tuning->scrub_interval_ms);
    for (uint32_t i = 0; i < tuning->n; i++) {
        if (!rf_ok(rf_store_tune(host->store, &tuning->tables[i]))) {
            rf_log(RF_LOG_WARN, "no_row_cache",
                   "table=%016llx text=\"there is no memory for the row cache\"",
                   (unsigned long long)tuning->tables[i].id);
        }
    }
    return true;
}

/* The backlog that an operator's requests stand for. A flush or a snapshot is short, but a major compaction may take hours. */
static uint64_t requested_backlog(const struct rf_background *background)
{
    uint64_t backlog = 0;
    for (const struct rf_store_wait *wait = background->waits; wait != NULL; wait = wait->next) {
        if (wait->kind != RF_WAIT_COMPACTION && wait->is_over != is_compacted) {
            return BACKLOG_URGENT;
        }
        backlog = BACKLOG_MAJOR;
    }
    return backlog;
}

/* While clients use the store, flushes and merges go no faster than they must: a burst of them delays every read and every sync of
 * the log. Their rests shrink with the square of the backlog's distance from BACKLOG_URGENT. */
static void adjust_rests(struct rf_shard_host *host)
{
    struct rf_background *background = &host->background;
    uint64_t              rest_us = 0;
    if (rf_loop_now(&host->base.loop).mono_us < background->used_until_us) {
        uint64_t own = rf_store_backlog(host->store), requested = requested_backlog(background);
        uint64_t backlog = own > requested ? own : requested;
        uint64_t span = BACKLOG_URGENT - BACKLOG_USUAL;
        uint64_t left = backlog >= BACKLOG_URGENT  ? 0
                        : backlog <= BACKLOG_USUAL ? span
                                                   : BACKLOG_URGENT - backlog;
        rest_us = REST_US_PER_MIB * left * left / (span * span);
    }
    atomic_store_explicit(&background->rest_us_per_mib, (uint32_t)rest_us, memory_order_relaxed);
}

/* The pool has a thread for each job, so no read waits for one that sleeps. */
void rf_background_rest(struct rf_background *background, uint64_t bytes)
{
    uint64_t rest_us = atomic_load(&background->rest_us_per_mib) * bytes >> 20;
    if (rest_us >= REST_MIN_US) {
        uint64_t        us = rest_us < REST_US_PER_MIB ? rest_us : REST_US_PER_MIB;
        struct timespec rest = {.tv_nsec = (long)us * 1000};
        atomic_fetch_add(&background->rests, 1);
        (void)nanosleep(&rest, NULL); /* a signal only shortens the rest */
    }
}

/* Runs a job in the pool. A merge runs in turns of slot->turn_bytes, so that continue_job can pause
 * it for storage.compaction_bandwidth. Any other job runs to its end. */
static void on_work(uv_work_t *request)
{
    struct rf_work_slot *slot = request->data;
    rf_assert(slot->job != NULL);
    rf_blame_own_thread();
    while (!atomic_load(&slot->host->background.stop)) {
        uint64_t before = rf_job_bytes(slot->job);
        slot->finished = rf_job_step(slot->job);
        uint64_t bytes = rf_job_bytes(slot->job) - before;
        rf_background_rest(&slot->host->background, bytes);
        slot->merged_bytes += rf_job_is_merge(slot->job) ? bytes : 0;
        if (slot->finished || slot->merged_bytes >= slot->turn_bytes) {
            return;
        }
    }
}

/* ---- Tasks that wait for the store -------------------------------------------------------- */

/* @param goals the set of enum rf_job_goal that the failure concerns. */
static void end_waits(struct rf_shard_host *host, enum rf_rc failure, unsigned goals)
{
    struct rf_store_wait **at = &host->background.waits;
    while (*at != NULL) {
        struct rf_store_wait *wait = *at;
        if (wait->is_over(wait, host, (wait->goal & goals) != 0 ? failure : RF_OK)) {
            *at = wait->next;
            rf_assert(host->background.n_waits[wait->kind] != 0);
            host->background.n_waits[wait->kind]--;
            rf_task_end(&host->base, &wait->task);
        } else {
            at = &wait->next;
        }
    }
}

bool rf_background_wait(struct rf_shard_host *host, struct rf_store_wait *wait)
{
    rf_assert(wait->is_over != NULL);
    if (wait->is_over(wait, host, RF_OK)) {
        return true;
    }
    if (host->drained || host->background.n_waits[wait->kind] == RF_STORE_WAITS) {
        wait->rc = host->drained ? RF_DRAINING : RF_OVERLOADED;
        return true;
    }
    wait->next = host->background.waits;
    host->background.waits = wait;
    host->background.n_waits[wait->kind]++;
    return false;
}

void rf_background_drain(struct rf_shard_host *host)
{
    while (host->background.waits != NULL) {
        struct rf_store_wait *wait = host->background.waits;
        host->background.waits = wait->next;
        host->background.n_waits[wait->kind]--;
        wait->rc = RF_DRAINING;
        rf_task_end(&host->base, &wait->task);
    }
}

/* No job begins after the log has failed, so work that is still wanted then has failed, too. */
static enum rf_rc failure_of(const struct rf_shard_host *host, bool wanted, enum rf_rc of_job)
{
    return of_job == RF_OK && wanted && rf_store_read_only(host->store) ? RF_IO_ERROR : of_job;
}

static bool is_flushed(struct rf_store_wait *wait, struct rf_shard_host *host, enum rf_rc failure)
{
    bool wanted = rf_store_flush_wanted(host->store);
    wait->rc = failure_of(host, wanted, failure);
    return wait->rc != RF_OK || !wanted;
}

static bool is_compacted(struct rf_store_wait *wait, struct rf_shard_host *host, enum rf_rc failure)
{
    struct rf_store_work *work = (struct rf_store_work *)wait;
    uint32_t              n_done = rf_store_n_compacted(host->store);
    if (n_done > work->n_done) { /* a later merge of a partition takes no progress back */
        atomic_fetch_add(&work->compaction->n_done, n_done - work->n_done);
        work->n_done = n_done;
    }
    bool wanted = rf_store_compaction_wanted(host->store);
    wait->rc = failure_of(host, wanted, failure);
    if (wait->rc != RF_OK || atomic_load(&work->compaction->cancelled)) {
        rf_store_cancel_compaction(host->store);
        return true;
    }
    return !wanted;
}

/* Deletes free nothing while they are in memtables. If their flush fails, the merges may still make room for it. */
static bool compact_when_flushed(struct rf_store_wait *wait, struct rf_shard_host *host,
                                 enum rf_rc failure)
{
    if (!is_flushed(wait, host, failure)) {
        return atomic_load(&((struct rf_store_work *)wait)->compaction->cancelled);
    }
    rf_store_request_compaction(host->store);
    rf_background_wake(&host->base, host->base.number);
    wait->is_over = is_compacted;
    wait->goal = RF_GOAL_COMPACTION;
    return is_compacted(wait, host, RF_OK);
}

bool rf_background_work(struct rf_task *task, struct rf_thread *thread)
{
    struct rf_shard_host *host = rf_shard_host_of(thread);
    struct rf_store_work *work = (struct rf_store_work *)task;
    if (host->drained || rf_store_read_only(host->store)) {
        work->wait.rc = host->drained ? RF_DRAINING : RF_IO_ERROR;
        return true;
    }
    rf_store_request_flush(host->store);
    host->background.used_until_us = 0; /* the first job does not rest either */
    work->wait.is_over = work->compaction != NULL ? compact_when_flushed : is_flushed;
    work->wait.goal = RF_GOAL_FLUSH;
    rf_background_kick(host);
    bool over = rf_background_wait(host, &work->wait);
    if (over && work->compaction != NULL && work->wait.rc != RF_OK) {
        /* The wait was refused, so the operator's compaction has failed. No later call would take its request back. */
        rf_store_cancel_compaction(host->store);
    }
    return over;
}

/* ---- The end of a job --------------------------------------------------------------------- */

void rf_background_set_time(struct rf_shard_host *host)
{
    struct rf_time now = rf_clock_now();
    rf_store_set_time(host->store, rf_shard_agreed_time(host->shard, now),
                      rf_shard_confirmed_ms(host->shard, now));
}

static void end_job(struct rf_work_slot *slot)
{
    struct rf_shard_host *host = slot->host;
    struct rf_job        *job = slot->job;
    rf_assert(job != NULL);
    slot->job = NULL;
    rf_background_set_time(host);
    unsigned         goals = rf_job_goals(job);
    struct rf_result ended = rf_store_job_end(host->store, job);
    if (!atomic_load(&host->background.stop)) {
        /* RF_CONFLICT: the store has given the job up, which is no failure. */
        end_waits(host, ended.rc == RF_CONFLICT ? RF_OK : ended.rc, goals);
        rf_background_kick(host);
    }
}

/* ---- Reads -------------------------------------------------------------------------------- */

uint32_t rf_background_pool_size(uint32_t n_shards)
{
    return n_shards * RF_WORK_SLOTS + RF_POOL_READERS;
}

void rf_background_init(uint32_t n_shards)
{
    char threads[16];
    snprintf(threads, sizeof(threads), "%u", rf_background_pool_size(n_shards));
    (void)uv_os_setenv("UV_THREADPOOL_SIZE", threads); /* if this fails, reads may wait for jobs */
}

static void do_nothing(uv_work_t *request)
{
    (void)request;
}

void rf_background_start(struct rf_shard_host *host)
{
    int queued = uv_queue_work(&host->base.loop.uv, &host->background.first_work, do_nothing, NULL);
    rf_assert(queued == 0);
}

static void on_read(uv_work_t *request)
{
    struct rf_read_slot *slot = request->data;
    rf_blame_own_thread();
    rf_cold_read_run(slot->read, rf_clock_now().mono_us);
}

static void kick_reads(struct rf_shard_host *host);

static void on_read_done(uv_work_t *request, int status)
{
    struct rf_read_slot  *slot = request->data;
    struct rf_shard_host *host = slot->host;
    struct rf_cold_read  *read = slot->read;
    (void)status;
    rf_assert(read != NULL && host->background.n_reads != 0);
    slot->read = NULL;
    host->background.n_reads--;
    rf_store_cold_end(host->store, read);
    if (!atomic_load(&host->background.stop)) {
        rf_shard_host_take_done(host);
        kick_reads(host);
    }
}

static void kick_reads(struct rf_shard_host *host)
{
    struct rf_cold_read *read = NULL;
    while (host->background.n_reads < RF_READ_SLOTS &&
           (read = rf_store_cold_begin(host->store)) != NULL) {
        struct rf_read_slot *slot = host->background.reads;
        while (slot->read != NULL) {
            slot++;
        }
        *slot = (struct rf_read_slot){.host = host, .read = read, .request.data = slot};
        host->background.n_reads++;
        int queued = uv_queue_work(&host->base.loop.uv, &slot->request, on_read, on_read_done);
        rf_assert(queued == 0);
    }
}

/* ---- Jobs --------------------------------------------------------------------------------- */

static void on_worked(uv_work_t *request, int status);

static void queue_job(struct rf_work_slot *slot)
{
    rf_assert(slot->job != NULL);
    uint64_t rate = slot->host->background.merge_rate;
    slot->turn_bytes =
        rate != 0 && rate / TURNS_PER_S < TURN_BYTES ? rate / TURNS_PER_S : TURN_BYTES;
    slot->finished = false;
    slot->merged_bytes = 0;
    slot->request.data = slot;
    int queued = uv_queue_work(&slot->host->base.loop.uv, &slot->request, on_work, on_worked);
    rf_assert(queued == 0);
}

static void on_paused(uv_timer_t *timer)
{
    queue_job(timer->data);
}

/* Begins the next turn of a job: now, or when the bandwidth for merges allows it. */
static void continue_job(struct rf_work_slot *slot)
{
    uint64_t now_us = uv_hrtime() / 1000;
    uint64_t at_us = rf_job_is_merge(slot->job) ? slot->host->background.merge_at_us : 0;
    if (at_us < now_us + 1000) {
        queue_job(slot);
    } else {
        uv_timer_start(&slot->pause, on_paused, (at_us - now_us) / 1000, 0);
    }
}

void rf_background_charge(struct rf_shard_host *host, uint64_t merged_bytes)
{
    uint64_t now_us = uv_hrtime() / 1000;
    uint64_t rate = host->background.merge_rate;
    if (rate != 0) {
        host->background.merge_at_us =
            host->background.merge_at_us > now_us ? host->background.merge_at_us : now_us;
        host->background.merge_at_us += merged_bytes * 1000000 / rate;
    }
}

static void on_worked(uv_work_t *request, int status)
{
    struct rf_work_slot *slot = request->data;
    (void)status;
    rf_background_charge(slot->host, slot->merged_bytes);
    if (slot->finished || atomic_load(&slot->host->background.stop)) {
        end_job(slot);
    } else {
        continue_job(slot);
    }
}

static void begin_jobs(struct rf_shard_host *host)
{
    rf_background_set_time(host); /* votes on stamps need it, also while no slot is free */
    for (uint32_t i = 0; i < RF_WORK_SLOTS; i++) {
        struct rf_work_slot *slot = &host->background.slots[i];
        if (slot->job != NULL) {
            continue;
        }
        slot->job = rf_store_job_begin(host->store);
        if (slot->job == NULL) {
            return;
        }
        continue_job(slot);
    }
}

static bool run_wake(struct rf_task *task, struct rf_thread *thread)
{
    (void)task;
    rf_background_kick(rf_shard_host_of(thread));
    return true;
}

void rf_background_wake(struct rf_thread *from, uint32_t to)
{
    struct rf_task *wake = RF_NEW(struct rf_task);
    if (wake != NULL) { /* else the thread notices in its next turn */
        wake->run = run_wake;
        rf_task_send(from, to, wake);
    }
}

void rf_background_kick(struct rf_shard_host *host)
{
    if (atomic_load(&host->background.stop)) {
        return; /* the thread ends */
    }
    kick_reads(host);
    adjust_rests(host);
    begin_jobs(host);
    rf_engine_calls_kick(host);
    end_waits(host, RF_OK, 0); /* a snapshot may be over without a job of this store */
    if (rf_snapshot_wakes_first(host->store) && host->base.number != 0) {
        rf_background_wake(&host->base, 0); /* the first store completes the snapshot */
    }
}

static bool is_busy(const struct rf_shard_host *host)
{
    bool busy = host->background.n_reads != 0;
    for (uint32_t i = 0; i < RF_WORK_SLOTS; i++) {
        busy = busy || host->background.slots[i].job != NULL;
    }
    return busy;
}

static void flush_all(struct rf_shard_host *host)
{
    rf_store_request_flush(host->store);
    while (rf_store_flush_wanted(host->store)) {
        struct rf_job *job = rf_store_job_begin(host->store);
        if (job == NULL) { /* a memtable goes to disk after its rows are in the log */
            rf_shard_log_drain(&host->log, &host->base.loop.uv);
            job = rf_store_job_begin(host->store);
        }
        if (job == NULL) {
            return; /* the last flush has just failed; the rows are in the write-ahead log */
        }
        while (!rf_job_step(job)) {
        }
        if (!rf_ok(rf_store_job_end(host->store, job))) {
            return; /* the failure is logged; the rows are in the write-ahead log */
        }
    }
}

/* A volatile engine's rows go into files first, which takes ordinary jobs, too. The tick of the engines ends each wait. */
static void close_engines(struct rf_shard_host *host)
{
    rf_store_set_compaction(host->store, false);
    rf_store_cancel_compaction(host->store);
    rf_store_set_scrub(host->store, 0);
    while (rf_store_has_engines(host->store)) {
        rf_background_set_time(host);
        for (struct rf_job *job; (job = rf_store_job_begin(host->store)) != NULL;) {
            while (!rf_job_step(job)) {
            }
            (void)rf_store_job_end(host->store, job).rc; /* a failure is logged */
        }
        rf_engine_calls_kick(host);
        if (rf_store_engines_stopped(host->store)) {
            return;
        }
        uv_run(&host->base.loop.uv, UV_RUN_ONCE);
    }
}

void rf_background_finish(struct rf_shard_host *host)
{
    atomic_store(&host->background.stop, true);
    for (uint32_t i = 0; i < RF_WORK_SLOTS; i++) {
        if (uv_is_active((uv_handle_t *)&host->background.slots[i].pause)) {
            uv_timer_stop(&host->background.slots[i].pause);
            end_job(&host->background.slots[i]);
        }
    }
    while (is_busy(host)) {
        uv_run(&host->base.loop.uv, UV_RUN_ONCE);
    }
    rf_background_set_time(host);
    (void)rf_store_save_all_marks(host->store); /* else repair compares the last minute again */
    rf_store_stop_engines(host->store);
    flush_all(host);
    close_engines(host);
    if (!atomic_load(&host->base.server->left) && rf_store_report_unsaved(host->store)) {
        atomic_store(&host->base.server->dropped_rows, true);
    }
}

void rf_background_open(struct rf_shard_host *host)
{
    const struct rf_node_config *config = &host->base.server->config;
    bool on = config->storage.compaction == 0; /* the index of its choice in "on|off" */
    tune_merges(host, on, config->storage.compaction_bandwidth);
    rf_store_set_scrub(host->store, (uint64_t)config->storage.scrub_interval_ms);
    rf_engine_calls_open(host);
    for (uint32_t i = 0; i < RF_WORK_SLOTS; i++) {
        host->background.slots[i].host = host;
        uv_timer_init(&host->base.loop.uv, &host->background.slots[i].pause);
        host->background.slots[i].pause.data = &host->background.slots[i];
    }
}

void rf_background_close(struct rf_shard_host *host)
{
    rf_engine_calls_close(host);
    for (uint32_t i = 0; i < RF_WORK_SLOTS; i++) {
        rf_assert(host->background.slots[i].job == NULL);
        uv_close((uv_handle_t *)&host->background.slots[i].pause, NULL);
    }
}
