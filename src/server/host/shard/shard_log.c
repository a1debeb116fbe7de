#include "server/host/shard/shard_log.h"

#include "plugins/call/blame.h"
#include "base/assert.h"
#include "io/fs_posix.h"

#define SLOW_US 2000u /* a write into the page cache that takes longer has waited for the disk */
#define AVOID_US 1000000u /* after a slow write, the log thread writes all groups for so long */

/* ---- The log thread ----------------------------------------------------------------------- */

static void log_main(void *argument)
{
    struct rf_shard_log *log = argument;
    rf_blame_own_thread();
    rf_fs_posix_mark_log_thread();
    for (;;) {
        uv_sem_wait(&log->work);
        if (atomic_load(&log->stop)) {
            return;
        }
        rf_assert(!atomic_load(&log->ended));
        uint64_t began_ns = uv_hrtime();
        rf_store_log_run(log->store);
        atomic_store(&log->took_us, (uv_hrtime() - began_ns) / 1000);
        atomic_store(&log->ended, true);
        rf_bell_ring(&log->done);
    }
}

struct rf_result rf_shard_log_start(struct rf_shard_log *log)
{
    uv_sem_init(&log->work, 0);
    return rf_result(uv_thread_create(&log->thread, log_main, log) == 0 ? RF_OK : RF_NO_MEMORY);
}

void rf_shard_log_stop(struct rf_shard_log *log)
{
    atomic_store(&log->stop, true);
    uv_sem_post(&log->work);
    uv_thread_join(&log->thread);
    uv_sem_destroy(&log->work);
}

/* ---- The shard's side --------------------------------------------------------------------- */

static void end_group(struct rf_shard_log *log)
{
    rf_assert(!log->busy && !log->closed);
    log->ended_us = uv_hrtime() / 1000;
    rf_store_log_end(log->store);
    log->on_written(log->user);
}

static void on_done(void *user)
{
    struct rf_shard_log *log = user;
    if (atomic_exchange(&log->ended, false)) {
        rf_assert(log->busy);
        log->busy = false;
        end_group(log);
    }
}

static void on_rested(uv_timer_t *timer)
{
    struct rf_shard_log *log = timer->data;
    log->on_written(log->user);
}

/* Writers are slowed down while background work is behind: their group waits. */
static bool is_resting(struct rf_shard_log *log)
{
    uint64_t delay_us = rf_store_delay_us(log->store);
    if (delay_us == 0) {
        return false;
    }
    uint64_t now_us = uv_hrtime() / 1000;
    if (now_us >= log->ended_us + delay_us) {
        return false;
    }
    if (!uv_is_active((uv_handle_t *)&log->rest)) {
        log->rests++;
        uv_timer_start(&log->rest, on_rested, (log->ended_us + delay_us - now_us) / 1000 + 1, 0);
    }
    return true;
}

/* The group is only a copy into memory: waking another thread for it would cost more than the copy. On a busy
 * disk even that may wait; then the log thread does it for a while. */
static void write_inline(struct rf_shard_log *log)
{
    uint64_t before_us = uv_hrtime() / 1000;
    rf_store_log_run(log->store);
    end_group(log);
    if (log->ended_us - before_us > SLOW_US) {
        log->inline_us = log->ended_us + AVOID_US;
    }
}

uint64_t rf_shard_log_kick(struct rf_shard_log *log, uint64_t now_us)
{
    if (log->busy || log->closed || is_resting(log)) {
        return UINT64_MAX;
    }
    rf_store_set_log_time(log->store, now_us);
    if (!rf_store_log_begin(log->store)) {
        return rf_store_log_wake_us(log->store);
    }
    if (rf_store_log_only_copies(log->store) && now_us >= log->inline_us) {
        write_inline(log);
        return rf_store_log_wake_us(log->store);
    }
    rf_assert(!atomic_load(&log->ended));
    log->busy = true;
    uv_sem_post(&log->work);
    return UINT64_MAX;
}

void rf_shard_log_drain(struct rf_shard_log *log, uv_loop_t *loop)
{
    while (log->busy || rf_store_log_begin(log->store)) {
        if (log->busy) {
            uv_run(loop, UV_RUN_ONCE);
        } else {
            rf_store_log_run(log->store);
            rf_store_log_end(log->store);
        }
    }
}

void rf_shard_log_finish(struct rf_shard_log *log, uv_loop_t *loop)
{
    rf_shard_log_drain(log, loop);
    rf_assert(!log->busy && !log->closed);
    rf_store_log_close(log->store);
    log->closed = true;
}

/* ---- Life --------------------------------------------------------------------------------- */

struct rf_result rf_shard_log_init(struct rf_shard_log *log, uv_loop_t *loop,
                                   struct rf_store *store, void (*on_written)(void *user),
                                   void            *user)
{
    log->store = store;
    log->on_written = on_written;
    log->user = user;
    uv_timer_init(loop, &log->rest);
    log->rest.data = log;
    return rf_bell_init(&log->done, loop, on_done, log);
}

void rf_shard_log_close(struct rf_shard_log *log)
{
    rf_assert(!log->busy);
    uv_close((uv_handle_t *)&log->rest, NULL);
    rf_bell_close(&log->done);
}
