/* The threads of a command. Each *worker* has its own connections to the repository and to the cluster. The first worker is
 * that of the main thread. */
#ifndef RF_CLI_BACKUP_POOL_H
#define RF_CLI_BACKUP_POOL_H

#include <pthread.h>
#include <stdatomic.h>

#include "base/rng.h"
#include "cli/backup/repository.h"
#include "cli/term/output.h"

struct rf_pool;

struct rf_worker {
    struct rf_pool       *pool;
    struct rf_repository  repository;
    struct rf_node_client client;
    struct rf_rng         rng;
    struct rf_err         error; /* of its last failure */
};

/* Does task i. False: it has failed; see worker->error. */
typedef bool rf_pool_task_fn(struct rf_worker *worker, void *user, size_t i);

struct rf_pool {
    struct rf_cli                  *cli;
    const struct rf_backup_options *options;
    struct rf_worker               *workers;
    uint32_t                        n_workers;
    uint64_t                        began_us;
    pthread_mutex_t                 lock;      /* for what the tasks of a run share */
    int                             exit_code; /* after a failure */
    /* For the progress bar. The tasks count. */
    _Atomic uint64_t done, total, items, bytes;
    atomic_bool      failed;   /* a task of this run has */
    atomic_bool      degrades; /* with --degraded: no node could give some page whole */

    /* Private to pool.c. */
    pthread_mutex_t  own_lock;
    uint64_t         rate, paced_us, saved_us;
    const char      *label; /* of the progress bar; NULL: there is none */
    _Atomic uint64_t drawn_us;
    _Atomic size_t   n_begun;
    size_t           n_tasks;
    rf_pool_task_fn *task;
    void            *user;
    struct rf_err    error; /* of the first failure of a run */
};

/* Opens the repository, runs `command` with the first worker, and prints why it fails. Returns the exit code. */
int rf_pool_command(struct rf_cli *cli, const struct rf_backup_options *options,
                    enum rf_opening opening, bool (*command)(struct rf_worker *worker));
/* Does n tasks side by side. After a failure or a signal no further one begins; the sentence is then in `main_worker`.
 * @param label for the progress bar, which counts tasks unless pool->total is set */
bool rf_pool_run(struct rf_worker *main_worker, const char *label, size_t n, rf_pool_task_fn *task,
                 void *user);
/* False when another task has failed or a signal has come. It also keeps the progress bar up to date. */
bool rf_pool_goes_on(struct rf_worker *worker);
/* False likewise. */
bool rf_pool_sleep(struct rf_worker *worker, uint64_t us);
/* Limits what all workers together make the cluster read or write, to --bandwidth for each node. */
void rf_pool_set_pace(struct rf_pool *pool, size_t n_nodes);
/* Waits as long as so many bytes take. False as rf_pool_goes_on. */
bool rf_pool_pace(struct rf_worker *worker, uint64_t bytes);
/* Should the caller save the progress now? That is after a tenth of the time so far, within a second and a minute. */
bool rf_pool_time_to_save(struct rf_pool *pool);

#endif
