#include "cli/backup/pool.h"

#include <signal.h>

#include "base/mem.h"
#include "cli/term/progress.h"
#include "io/clock.h"
#include "io/parallel.h"

#define SECOND_US UINT64_C(1000000)
#define NAP_US 100000u /* interval between redraws of the progress bar */

/* Redraws the progress bar if that is due. The first worker to notice does it. */
static void draw(struct rf_pool *pool)
{
    uint64_t drawn_us = atomic_load(&pool->drawn_us);
    uint64_t now_us = rf_clock_now().mono_us;
    if (now_us - drawn_us < NAP_US ||
        !atomic_compare_exchange_strong(&pool->drawn_us, &drawn_us, now_us)) {
        return;
    }
    char     size[32];
    uint64_t total = atomic_load(&pool->total);
    flockfile(stderr);
    if (total == 0) {
        (void)rf_progress_draw(atomic_load(&pool->n_begun), pool->n_tasks, "%s", pool->label);
    } else {
        (void)rf_progress_draw(atomic_load(&pool->done), total, "%s: %llu items, %s", pool->label,
                               (unsigned long long)atomic_load(&pool->items),
                               rf_output_size(size, atomic_load(&pool->bytes)));
    }
    funlockfile(stderr);
}

/* ---- Pausing and rate limiting -------------------------------------------------------------- */

bool rf_pool_goes_on(struct rf_worker *worker)
{
    return rf_pool_sleep(worker, 0);
}

bool rf_pool_sleep(struct rf_worker *worker, uint64_t us)
{
    if (worker->pool->label != NULL) {
        draw(worker->pool);
    }
    return rf_pause(us, &worker->pool->failed) ||
           RF_FAIL(&worker->error, RF_IO_ERROR, "interrupted");
}

void rf_pool_set_pace(struct rf_pool *pool, size_t n_nodes)
{
    const struct rf_backup_options *options = pool->options;
    uint64_t                        each = (uint64_t)options->bandwidth;
    pool->rate =
        each == 0 || each > UINT64_MAX >> 24 ? 0 : each * n_nodes / (uint64_t)options->shares + 1;
}

bool rf_pool_pace(struct rf_worker *worker, uint64_t bytes)
{
    struct rf_pool *pool = worker->pool;
    uint64_t        now_us = rf_clock_now().mono_us;
    if (pool->rate == 0) {
        return rf_pool_goes_on(worker);
    }
    pthread_mutex_lock(&pool->own_lock);
    /* Unused time is credited for up to NAP_US. Otherwise the duration of the requests would add to the pauses, and lower the rate. */
    uint64_t from_us = pool->paced_us + NAP_US > now_us ? pool->paced_us : now_us - NAP_US;
    uint64_t until_us = pool->paced_us = from_us + bytes * SECOND_US / pool->rate;
    pthread_mutex_unlock(&pool->own_lock);
    return rf_pool_sleep(worker, until_us > now_us ? until_us - now_us : 0);
}

bool rf_pool_time_to_save(struct rf_pool *pool)
{
    pthread_mutex_lock(&pool->own_lock);
    uint64_t now_us = rf_clock_now().mono_us;
    uint64_t since_us = now_us - pool->saved_us;
    bool     due = since_us >= 60 * SECOND_US ||
                   (since_us >= SECOND_US && since_us >= (now_us - pool->began_us) / 10);
    pool->saved_us = due ? now_us : pool->saved_us;
    pthread_mutex_unlock(&pool->own_lock);
    return due;
}

/* ---- Running tasks on the workers ----------------------------------------------------------- */

static void run_task(void *argument, uint32_t thread, size_t i)
{
    struct rf_pool   *pool = argument;
    struct rf_worker *worker = &pool->workers[thread];
    atomic_fetch_add(&pool->n_begun, 1);
    if (!(rf_pool_goes_on(worker) && pool->task(worker, pool->user, i)) &&
        !atomic_exchange(&pool->failed, true)) {
        pool->error = worker->error;
    }
}

bool rf_pool_run(struct rf_worker *main_worker, const char *label, size_t n, rf_pool_task_fn *task,
                 void *user)
{
    struct rf_pool *pool = main_worker->pool;
    pool->task = task;
    pool->user = user;
    pool->n_tasks = n;
    pool->label = rf_output_has_status() ? label : NULL;
    atomic_store(&pool->n_begun, 0);
    atomic_store(&pool->drawn_us, 0);
    rf_parallel_for(pool->n_workers, n, run_task, pool);
    pool->label = NULL;
    atomic_store(&pool->done, 0);
    atomic_store(&pool->total, 0);
    return !atomic_exchange(&pool->failed, false) ||
           RF_FAIL(&main_worker->error, pool->error.rc, "%s", pool->error.text);
}

/* ---- Running a command ---------------------------------------------------------------------- */

static bool open_repositories(struct rf_pool *pool, enum rf_opening opening)
{
    const struct rf_backup_options *options = pool->options;
    struct rf_worker               *first = &pool->workers[0];
    for (uint32_t i = 0; i < pool->n_workers; i++) {
        struct rf_worker *worker = &pool->workers[i];
        worker->pool = pool;
        worker->rng.state = pool->began_us + i;
        if (!(i == 0 ? rf_repository_open(options, opening, &first->repository, &first->error)
                     : rf_repository_clone(&first->repository, options, &worker->repository,
                                           &first->error))) {
            return false;
        }
    }
    return true;
}

static bool options_fit(const struct rf_backup_options *options, enum rf_opening opening)
{
    if (options->repository == NULL) {
        rf_notice("name the repository: --%s DIR or s3://BUCKET/PREFIX",
                  opening == RF_OPEN_OR_CREATE ? "to" : "from");
        return false;
    }
    if (options->name != NULL && options->at_ms != RF_NOT_GIVEN) {
        rf_notice("--name and --at both choose a backup: give one of them");
        return false;
    }
    return true;
}

int rf_pool_command(struct rf_cli *cli, const struct rf_backup_options *options,
                    enum rf_opening opening, bool (*command)(struct rf_worker *worker))
{
    if (!options_fit(options, opening)) {
        return RF_EXIT_USAGE;
    }
    struct rf_pool pool = {.cli = cli,
                           .options = options,
                           .workers = RF_NEW_ARRAY(struct rf_worker, (size_t)options->jobs),
                           .n_workers = (uint32_t)options->jobs,
                           .began_us = rf_clock_now().mono_us,
                           .saved_us = rf_clock_now().mono_us,
                           .lock = PTHREAD_MUTEX_INITIALIZER,
                           .own_lock = PTHREAD_MUTEX_INITIALIZER,
                           .exit_code = RF_EXIT_FAILED};
    if (pool.workers == NULL) {
        rf_notice(RF_NO_MEMORY_TEXT);
        return RF_EXIT_FAILED;
    }
    rf_catch_signals(true);
    /* Ignore SIGXFSZ, so that a write beyond the file size limit fails with an error message instead of killing the process. */
    signal(SIGXFSZ, SIG_IGN);
    bool good = open_repositories(&pool, opening) && command(&pool.workers[0]);
    if (!good) {
        rf_notice("%s", pool.workers[0].error.text);
    }
    for (uint32_t i = 0; i < pool.n_workers; i++) {
        rf_repository_close(&pool.workers[i].repository);
        rf_node_client_fini(&pool.workers[i].client);
    }
    rf_mem_free(pool.workers);
    return good ? RF_EXIT_OK : pool.exit_code;
}
