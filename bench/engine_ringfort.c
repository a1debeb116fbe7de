/* Ringfort's engine, used as in the server: one owner thread submits and polls, a log thread writes a group
 * while the next one gathers, and two threads run background jobs. */
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>
#include <uv.h>

#include "engine.h"
#include "io/clock.h"
#include "io/fs_posix.h"
#include "io/parallel.h"
#include "plugins/load/loader.h"
#include "storage/db.h"

#define TABLE RF_TABLE_FIRST_USER
#define SEED 42u
/* Operations between two checks of log and jobs, as in one turn of a busy event loop. */
#define TURN 256u
#define JOBS 2u
#define RANGES 770u /* ranges of one node among 1,200: 770 ranges with 0.24 % of the ring */
#define FILES_MAX 4096u

/* A thread that runs one job at a time for the owner. */
struct helper {
    uv_thread_t    thread;
    uv_sem_t       work;
    void          *argument; /* NULL: the thread ends */
    _Atomic bool   done;
    bool           busy;
    struct handle *handle;
};

struct handle {
    struct rf_db        *db;
    struct rf_store     *store;
    bool                 clustered;
    uint64_t             hlc;
    uint64_t             submitted, finished; /* asynchronous operations */
    uint32_t             since_turn;
    enum rf_store_status last; /* result of the last asynchronous operation */
    struct helper        log, jobs[JOBS];
    uv_sem_t             progress; /* signalled when a helper has finished */
    /* used by put_many */
    struct rf_histogram *latency_ns;
    uint64_t            *sent_ns;
    uint64_t             sent_first;
};

/* ---- Files: without syncs, syncing a log segment does nothing --------------------------- */

static struct rf_fs     posix;
static struct rf_fs_ops lazy_ops;
static bool             is_log[FILES_MAX]; /* indexed by the descriptor, the low half of a handle */

static struct rf_result lazy_open(void *context, const char *path, unsigned flags,
                                  struct rf_file *ret_file)
{
    RF_TRY(posix.ops->open(context, path, flags, ret_file));
    rf_assert((uint32_t)ret_file->handle < FILES_MAX);
    is_log[(uint32_t)ret_file->handle] = strstr(path, ".wal") != NULL;
    return rf_result(RF_OK);
}

static struct rf_result lazy_sync(void *context, struct rf_file file)
{
    return is_log[(uint32_t)file.handle] ? rf_result(RF_OK) : posix.ops->sync(context, file);
}

static struct rf_fs files(const struct bench_settings *settings)
{
    posix = rf_fs_posix();
    if (settings->synced) {
        return posix;
    }
    lazy_ops = *posix.ops;
    lazy_ops.open = lazy_open;
    lazy_ops.sync = lazy_sync;
    return (struct rf_fs){&lazy_ops, posix.context};
}

/* ---- Helpers ------------------------------------------------------------------------------ */

static void run_log(struct helper *helper)
{
    rf_store_log_run(helper->handle->store);
}

static void run_job(struct helper *helper)
{
    while (!rf_job_step(helper->argument)) {
    }
}

static void help(struct helper *helper, void (*run)(struct helper *))
{
    for (;;) {
        uv_sem_wait(&helper->work);
        if (helper->argument == NULL) {
            return;
        }
        run(helper);
        atomic_store_explicit(&helper->done, true, memory_order_release);
        uv_sem_post(&helper->handle->progress);
    }
}

static void log_main(void *argument)
{
    help(argument, run_log);
}

static void job_main(void *argument)
{
    help(argument, run_job);
}

static void start_helper(struct handle *handle, struct helper *helper, uv_thread_cb main)
{
    helper->handle = handle;
    uv_sem_init(&helper->work, 0);
    rf_assert(uv_thread_create(&helper->thread, main, helper) == 0);
}

static void stop_helper(struct helper *helper)
{
    rf_assert(!helper->busy);
    helper->argument = NULL;
    uv_sem_post(&helper->work);
    uv_thread_join(&helper->thread);
    uv_sem_destroy(&helper->work);
}

static void give(struct helper *helper, void *argument)
{
    helper->argument = argument;
    helper->busy = true;
    uv_sem_post(&helper->work);
}

/* True when the helper has done its work. */
static bool take_back(struct helper *helper)
{
    if (!helper->busy || !atomic_exchange_explicit(&helper->done, false, memory_order_acquire)) {
        return false;
    }
    helper->busy = false;
    return true;
}

/* ---- One turn ----------------------------------------------------------------------------- */

static void poll_all(struct handle *handle)
{
    struct rf_store_done done[64];
    uint32_t             n = 0;
    while ((n = rf_lsm_ops.poll(handle->store, done, 64)) != 0) {
        for (uint32_t i = 0; i < n; i++) {
            handle->last = done[i].status;
            rf_assert(handle->last == RF_STORE_STORED || handle->last == RF_STORE_FOUND ||
                      handle->last == RF_STORE_ABSENT);
            rf_blob_drop(rf_store_done_blob(&done[i]));
            if (handle->sent_ns != NULL) {
                uint64_t at = handle->finished - handle->sent_first + i;
                rf_histogram_record(handle->latency_ns,
                                    uv_hrtime() - handle->sent_ns[at % BENCH_WRITERS]);
            }
        }
        handle->finished += n;
    }
}

/* Reads that are not in the page cache. In the server other threads do this. */
static bool run_cold_reads(struct handle *handle)
{
    bool                 any = false;
    struct rf_cold_read *cold = NULL;
    while ((cold = rf_store_cold_begin(handle->store)) != NULL) {
        rf_cold_read_run(cold, uv_hrtime() / 1000);
        rf_store_cold_end(handle->store, cold);
        any = true;
    }
    return any;
}

static void turn(struct handle *handle)
{
    handle->since_turn = 0;
    rf_store_set_log_time(handle->store, uv_hrtime() / 1000);
    (void)run_cold_reads(handle);
    if (take_back(&handle->log)) {
        rf_store_log_end(handle->store);
    }
    if (!handle->log.busy && rf_store_log_begin(handle->store)) {
        give(&handle->log, handle);
    }
    poll_all(handle);
    for (uint32_t i = 0; i < JOBS; i++) {
        if (take_back(&handle->jobs[i])) {
            enum rf_rc rc = rf_store_job_end(handle->store, handle->jobs[i].argument).rc;
            bench_check(rc != RF_OK, "ringfort", "a background job failed");
        }
        if (!handle->jobs[i].busy) {
            struct rf_job *job = rf_store_job_begin(handle->store);
            if (job != NULL) {
                give(&handle->jobs[i], job);
            }
        }
    }
}

static bool jobs_busy(const struct handle *handle)
{
    return handle->jobs[0].busy || handle->jobs[1].busy;
}

/* Runs one turn. If a helper is busy, waits for it first. */
static void wait_turn(struct handle *handle)
{
    if (handle->log.busy || jobs_busy(handle)) {
        uv_sem_wait(&handle->progress);
    }
    turn(handle);
}

static void ringfort_drain(void *self)
{
    struct handle *handle = self;
    turn(handle);
    while (handle->finished < handle->submitted) {
        wait_turn(handle);
    }
}

static void ringfort_settle(void *self)
{
    struct handle *handle = self;
    ringfort_drain(self);
    rf_store_request_flush(handle->store);
    do {
        wait_turn(handle);
    } while (jobs_busy(handle) || handle->log.busy || rf_store_flush_wanted(handle->store));
    /* An idle log deletes its spare files after a second. */
    while (rf_store_log_wake_us(handle->store) != UINT64_MAX || jobs_busy(handle) ||
           handle->log.busy) {
        usleep(1000);
        turn(handle);
    }
}

/* ---- Opening ------------------------------------------------------------------------------ */

static void load_policy(const struct bench_settings *settings, struct rf_table_policy *policy)
{
    static struct rf_registry *registry;
    const struct rf_plugin    *plugin = NULL;
    struct rf_plugin_use      *use = NULL;
    struct rf_problems         problems = {0};
    char                       why[512];
    registry = rf_registry_new(settings->plugins);
    bench_check(
        !rf_ok(rf_registry_get(registry, RF_KIND_COMPACTION, "compaction-stl", &plugin, why)),
        "ringfort", why);
    rf_assert(rf_ok(rf_plugin_use_new(plugin, "bench", TABLE, NULL, NULL, &use, &problems)));
    *policy = (struct rf_table_policy){
        .id = TABLE, .compaction = use, .bloom_bits_per_key = 10, .codec = RF_SST_LZ4};
}

static uint64_t wall_ms(void)
{
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

static void *open_handle(const struct bench_settings *settings, bool clustered)
{
    struct handle                *handle = RF_NEW(struct handle);
    static struct rf_table_policy policy;
    struct rf_err                 error = {0};
    struct rf_db_config config = {.fs = files(settings),
                                  .dir = settings->dir,
                                  .n_partitions = 16,
                                  .n_shards = 1,
                                  .segment_max = settings->memtable / 4, /* as in the server */
                                  .wal_allocate = 1u << 20,
                                  .random = 77,
                                  .memtable_max = settings->memtable,
                                  .memtable_total_max = settings->memtable,
                                  .run_all = rf_parallel_run,
                                  .block_cache = settings->block_cache,
                                  .wal_max = UINT64_C(1) << 30};
    load_policy(settings, &policy);
    bench_check(!rf_ok(rf_db_open(&config, &handle->db, &error)) ||
                    !rf_ok(rf_db_add_table(handle->db, &policy)),
                "ringfort", error.text);
    rf_db_set_token_seed(handle->db, SEED);
    handle->store = rf_db_store(handle->db, 0);
    handle->clustered = clustered;
    handle->hlc = rf_hlc_make(wall_ms(), 0);
    rf_store_set_time(handle->store, rf_clock_now(), rf_clock_now().wall_ms);
    uv_sem_init(&handle->progress, 0);
    start_helper(handle, &handle->log, log_main);
    start_helper(handle, &handle->jobs[0], job_main);
    start_helper(handle, &handle->jobs[1], job_main);
    return handle;
}

static void *ringfort_open(const struct bench_settings *settings)
{
    return open_handle(settings, settings->clustered);
}

static void ringfort_close(void *self)
{
    struct handle *handle = self;
    ringfort_drain(handle);
    while (jobs_busy(handle) || handle->log.busy) {
        wait_turn(handle);
    }
    stop_helper(&handle->log);
    stop_helper(&handle->jobs[0]);
    stop_helper(&handle->jobs[1]);
    uv_sem_destroy(&handle->progress);
    rf_db_close(handle->db);
    rf_mem_free(handle);
}

/* ---- Operations --------------------------------------------------------------------------- */

/* The low bits stay, because they select the partition, and a node's ranges use all partitions alike. */
static uint64_t token_of(const struct handle *handle, const char key[BENCH_KEY])
{
    uint64_t hash = rf_hash64(rf_slice(key, BENCH_KEY), SEED);
    if (!handle->clustered) {
        return hash;
    }
    uint64_t      range = (uint64_t)(((unsigned __int128)hash * RANGES) >> 64);
    struct rf_rng rng = {.state = range};
    uint64_t      start = rf_rng_next(&rng);
    uint64_t      inside = rf_hash64(rf_slice(key, BENCH_KEY), SEED + 1);
    uint64_t      width = UINT64_MAX / 10000 * 24 / RANGES;
    return start + (uint64_t)(((unsigned __int128)inside * width) >> 64);
}

static void after_op(struct handle *handle)
{
    if (++handle->since_turn == TURN) {
        turn(handle);
        while (handle->submitted - handle->finished > 64 * TURN) {
            wait_turn(handle);
        }
    }
}

static void submit_put(struct handle *handle, const char key[BENCH_KEY], struct rf_slice value)
{
    struct rf_store_done done;
    uint64_t             token = token_of(handle, key);
    for (;;) {
        struct rf_store_op op = {
            .kind = RF_STORE_APPLY,
            .as.apply.mode = RF_APPLY_REFUSE_IF_NEWER,
            .table = TABLE,
            .token = token,
            .as.apply.row = {.version = {handle->hlc++, 1},
                             .key = rf_slice(key, BENCH_KEY),
                             .value = value},
        };
        if (rf_lsm_ops.submit(handle->store, &op, &done).rc == RF_PENDING) {
            handle->submitted++;
            return;
        }
        /* Memory is full: writers wait for a flush. */
        bench_check(done.status != RF_STORE_BUSY, "ringfort", "a write was not taken");
        wait_turn(handle);
    }
}

static void ringfort_put(void *self, const char key[BENCH_KEY], struct rf_slice value)
{
    submit_put(self, key, value);
    after_op(self);
}

static bool ringfort_get(void *self, const char key[BENCH_KEY], size_t value_bytes)
{
    struct handle       *handle = self;
    struct rf_store_done done;
    bool                 found = true;
    struct rf_store_op   op = {.kind = RF_STORE_READ,
                               .table = TABLE,
                               .token = token_of(handle, key),
                               .as.read.key = rf_slice(key, BENCH_KEY)};
    if (rf_lsm_ops.submit(handle->store, &op, &done).rc == RF_PENDING) {
        handle->submitted++; /* not in memory, or not logged yet: `poll` has the result */
        if (run_cold_reads(handle)) {
            poll_all(handle);
            found = handle->last != RF_STORE_ABSENT;
        }
    } else {
        bench_check(done.status != RF_STORE_FOUND && done.status != RF_STORE_ABSENT, "ringfort",
                    "a read was not answered");
        found = done.status == RF_STORE_FOUND;
        rf_assert(!found || done.as.read.row.value.size == value_bytes);
        rf_blob_drop(found ? done.as.read.row.blob : NULL);
    }
    after_op(handle);
    return found;
}

/* One write at a time, each waiting for the disk. */
static void synced_put(void *self, const char key[BENCH_KEY], struct rf_slice value)
{
    struct handle *handle = self;
    submit_put(handle, key, value);
    ringfort_drain(handle);
}

/* 16 writers as in the server: requests of one shard thread. While one group is being written, the next one
 * gathers. */
static void ringfort_put_many(void *self, uint64_t n, void (*key_of)(uint64_t number, char *key),
                              struct rf_slice value, struct rf_histogram *latency_ns)
{
    struct handle *handle = self;
    uint64_t       sent_ns[BENCH_WRITERS];
    char           key[BENCH_KEY];
    ringfort_drain(handle);
    handle->latency_ns = latency_ns;
    handle->sent_ns = sent_ns;
    handle->sent_first = handle->submitted;
    uint64_t end = handle->submitted + n;
    while (handle->finished < end) {
        while (handle->submitted < end && handle->submitted - handle->finished < BENCH_WRITERS) {
            uint64_t number = handle->submitted - handle->sent_first;
            sent_ns[number % BENCH_WRITERS] = uv_hrtime();
            key_of(number, key);
            submit_put(handle, key, value);
        }
        turn(handle);
        if (handle->finished < end && handle->log.busy) {
            wait_turn(handle);
        }
    }
    handle->sent_ns = NULL;
}

const struct bench_system bench_ringfort = {
    .name = "ringfort",
    .open = ringfort_open,
    .put = ringfort_put,
    .put_synced = synced_put,
    .get = ringfort_get,
    .settle = ringfort_settle,
    .drain = ringfort_drain,
    .put_many = ringfort_put_many,
    .close = ringfort_close,
};

const struct bench_system bench_ringfort_clustered = {
    .name = "ringfort-clustered",
    .clustered = true,
    .open = ringfort_open,
    .put = ringfort_put,
    .put_synced = synced_put,
    .get = ringfort_get,
    .settle = ringfort_settle,
    .drain = ringfort_drain,
    .put_many = ringfort_put_many,
    .close = ringfort_close,
};
