#include "cli/backup/crew.h"

#include <signal.h>
#include <time.h>

#include "base/mem.h"
#include "cli/term/progress.h"
#include "io/clock.h"

#define SECOND_US UINT64_C(1000000)
#define NAP_US 100000u /* between drawings */

/* ---- Time ----------------------------------------------------------------------------------- */

bool rf_crew_goes_on(struct rf_worker *worker)
{
    return rf_crew_sleep(worker, 0);
}

bool rf_crew_sleep(struct rf_worker *worker, uint64_t us)
{
    return rf_pause(us, &worker->crew->failed) || RF_FAIL(worker->why, "interrupted");
}

void rf_crew_set_pace(struct rf_crew *crew, size_t n_nodes)
{
    const struct rf_backup_options *options = crew->options;
    uint64_t                        each = (uint64_t)options->bandwidth;
    crew->rate =
        each == 0 || each > UINT64_MAX >> 24 ? 0 : each * n_nodes / (uint64_t)options->shares + 1;
}

bool rf_crew_pace(struct rf_worker *worker, uint64_t bytes)
{
    struct rf_crew *crew = worker->crew;
    uint64_t        now_us = rf_clock_now().mono_us;
    if (crew->rate == 0) {
        return rf_crew_goes_on(worker);
    }
    pthread_mutex_lock(&crew->own_lock);
    /* Time that was not used stays available for a moment, or that of the requests themselves would come on top. */
    uint64_t from_us = crew->paced_us + NAP_US > now_us ? crew->paced_us : now_us - NAP_US;
    uint64_t until_us = crew->paced_us = from_us + bytes * SECOND_US / crew->rate;
    pthread_mutex_unlock(&crew->own_lock);
    return rf_crew_sleep(worker, until_us > now_us ? until_us - now_us : 0);
}

bool rf_crew_time_to_save(struct rf_crew *crew)
{
    pthread_mutex_lock(&crew->own_lock);
    uint64_t now_us = rf_clock_now().mono_us;
    uint64_t since_us = now_us - crew->saved_us;
    bool     due = since_us >= 60 * SECOND_US ||
               (since_us >= SECOND_US && since_us >= (now_us - crew->began_us) / 10);
    crew->saved_us = due ? now_us : crew->saved_us;
    pthread_mutex_unlock(&crew->own_lock);
    return due;
}

/* ---- A run ---------------------------------------------------------------------------------- */

static void *work(void *argument)
{
    struct rf_worker *worker = argument;
    struct rf_crew   *crew = worker->crew;
    bool              good = true;
    for (size_t i = 0; good && (i = atomic_fetch_add(&crew->next_task, 1)) < crew->n_tasks;) {
        good = rf_crew_goes_on(worker) && crew->task(worker, crew->user, i);
    }
    pthread_mutex_lock(&crew->own_lock);
    if (!good && !atomic_exchange(&crew->failed, true)) {
        memcpy(crew->why, worker->why, RF_WHY);
    }
    crew->n_running--;
    pthread_cond_signal(&crew->ended);
    pthread_mutex_unlock(&crew->own_lock);
    return NULL;
}

static void draw(struct rf_crew *crew, const char *label)
{
    char     size[32];
    uint64_t total = atomic_load(&crew->total);
    flockfile(stderr);
    if (total == 0) {
        (void)rf_progress_draw(atomic_load(&crew->next_task), crew->n_tasks, "%s", label);
    } else {
        (void)rf_progress_draw(atomic_load(&crew->done), total, "%s: %llu items, %s", label,
                               (unsigned long long)atomic_load(&crew->items),
                               rf_output_size(size, atomic_load(&crew->bytes)));
    }
    funlockfile(stderr);
}

/* With own_lock. */
static void watch(struct rf_crew *crew, const char *label)
{
    while (crew->n_running != 0) {
        struct timespec until;
        draw(crew, label);
        clock_gettime(CLOCK_REALTIME, &until);
        until.tv_sec += (until.tv_nsec + NAP_US * 1000L) / 1000000000;
        until.tv_nsec = (until.tv_nsec + NAP_US * 1000L) % 1000000000;
        (void)pthread_cond_timedwait(&crew->ended, &crew->own_lock, &until);
    }
}

bool rf_crew_run(struct rf_worker *main_worker, const char *label, size_t n, rf_crew_task_fn *task,
                 void *user)
{
    struct rf_crew *crew = main_worker->crew;
    crew->task = task;
    crew->user = user;
    crew->n_tasks = n;
    atomic_store(&crew->next_task, 0);
    pthread_mutex_lock(&crew->own_lock);
    while (crew->n_running < crew->n_workers &&
           pthread_create(&crew->workers[crew->n_running].thread, NULL, work,
                          &crew->workers[crew->n_running]) == 0) {
        crew->n_running++;
    }
    uint32_t n_threads = crew->n_running;
    watch(crew, label);
    pthread_mutex_unlock(&crew->own_lock);
    for (uint32_t i = 0; i < n_threads; i++) {
        pthread_join(crew->workers[i].thread, NULL);
    }
    atomic_store(&crew->done, 0);
    atomic_store(&crew->total, 0);
    if (n_threads == 0) {
        return RF_FAIL(main_worker->why, "cannot start a thread");
    }
    return !atomic_exchange(&crew->failed, false) || RF_FAIL(main_worker->why, "%s", crew->why);
}

/* ---- A command ------------------------------------------------------------------------------ */

static bool hire(struct rf_crew *crew, enum rf_opening opening)
{
    const struct rf_backup_options *options = crew->options;
    struct rf_worker               *first = &crew->workers[0];
    for (uint32_t i = 0; i < crew->n_workers; i++) {
        struct rf_worker *worker = &crew->workers[i];
        worker->crew = crew;
        worker->rng.state = crew->began_us + i;
        if (!(i == 0 ? rf_repository_open(options, opening, &first->repository, first->why)
                     : rf_repository_clone(&first->repository, options, &worker->repository,
                                           first->why))) {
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

int rf_crew_command(struct rf_cli *cli, const struct rf_backup_options *options,
                    enum rf_opening opening, bool (*command)(struct rf_worker *worker))
{
    if (!options_fit(options, opening)) {
        return RF_EXIT_USAGE;
    }
    struct rf_crew crew = {.cli = cli,
                           .options = options,
                           .workers = RF_NEW_ARRAY(struct rf_worker, (size_t)options->jobs),
                           .n_workers = (uint32_t)options->jobs,
                           .began_us = rf_clock_now().mono_us,
                           .saved_us = rf_clock_now().mono_us,
                           .lock = PTHREAD_MUTEX_INITIALIZER,
                           .own_lock = PTHREAD_MUTEX_INITIALIZER,
                           .ended = PTHREAD_COND_INITIALIZER,
                           .exit_code = RF_EXIT_FAILED};
    if (crew.workers == NULL) {
        rf_notice(RF_WHY_NO_MEMORY);
        return RF_EXIT_FAILED;
    }
    rf_catch_signals(true);
    signal(SIGXFSZ, SIG_IGN); /* the write fails then, with a sentence */
    bool good = hire(&crew, opening) && command(&crew.workers[0]);
    if (!good) {
        rf_notice("%s", crew.workers[0].why);
    }
    for (uint32_t i = 0; i < crew.n_workers; i++) {
        rf_repository_close(&crew.workers[i].repository);
        rf_node_client_fini(&crew.workers[i].client);
    }
    rf_mem_free(crew.workers);
    return good ? RF_EXIT_OK : crew.exit_code;
}
