#include "cli/backup/fill.h"

#include "cli/backup/ask.h"
#include "cli/backup/manifest.h"
#include "cli/backup/names.h"
#include "format/row_page.h"

/* Size of one restore request. Larger requests are no cheaper, and would delay client writes queued behind them. */
#define BATCH_BYTES (256u * 1024)

struct filling {
    struct rf_target *targets;
    size_t            n, n_slices;
    atomic_flag       saving;
    _Atomic uint64_t  expired;
};

struct batch {
    struct rf_worker *worker;
    struct filling   *filling;
    struct rf_target *target;
    struct rf_buf     rows;
    uint32_t          n;
};

static bool post(struct batch *batch)
{
    char path[160];
    snprintf(path, sizeof(path), RF_TABLES_PATH "%s/rows?restore=%s", batch->target->name,
             batch->target->restoring.id);
    struct rf_http_call call = {"POST", path, rf_buf_slice(&batch->rows), .sends_bytes = true};
    return rf_ask(batch->worker, (struct rf_node_request){call, .needs_new_table = true});
}

static bool send_batch(struct batch *batch)
{
    struct rf_worker *worker = batch->worker;
    uint64_t          size = batch->rows.size;
    if (batch->rows.failed) {
        return RF_FAIL_NO_MEMORY(&worker->error);
    }
    if (batch->n == 0) {
        return true;
    }
    json_t *answer = post(batch) ? rf_ask_answer(worker) : NULL;
    bool    good = json_is_integer(json_object_get(answer, "stored"));
    if (good) {
        atomic_fetch_add(&batch->filling->expired, batch->n - rf_member_u64(answer, "stored"));
        atomic_fetch_add(&worker->pool->items, batch->n);
        atomic_fetch_add(&worker->pool->bytes, size);
        atomic_fetch_add(&worker->pool->done, size);
    } else if (answer != NULL) {
        rf_err_set(&worker->error, RF_IO_ERROR, "the response from %s is not from a Ringfort node",
                   worker->client.http.address);
    }
    json_decref(answer);
    rf_buf_clear(&batch->rows);
    batch->n = 0;
    return good && rf_pool_pace(worker, size * (uint64_t)batch->target->copies);
}

static bool add_row(void *user, struct rf_slice row, struct rf_err *error)
{
    struct batch *batch = user;
    (void)error; /* `error` is worker->error, which is set directly */
    if ((batch->n == RF_RESTORE_ROWS_MAX || batch->rows.size + row.size > BATCH_BYTES) &&
        !send_batch(batch)) {
        return false;
    }
    rf_buf_append_slice(&batch->rows, row);
    batch->n++;
    return true;
}

/* Saves the restore's progress if it is due, on one worker at a time. A failure is ignored here: it
 * only causes repeated work, and a lasting failure ends the restore later. */
static void save_progress(struct rf_worker *worker, struct filling *filling)
{
    if (!rf_pool_time_to_save(worker->pool) || atomic_flag_test_and_set(&filling->saving)) {
        return;
    }
    for (size_t t = 0; t < filling->n; t++) {
        pthread_mutex_lock(&worker->pool->lock);
        bool unsaved = filling->targets[t].unsaved;
        pthread_mutex_unlock(&worker->pool->lock);
        if (unsaved) {
            (void)rf_target_save(worker, &filling->targets[t]);
        }
    }
    atomic_flag_clear(&filling->saving);
}

/* Returns the number of objects from the log archive that count as the first units of a slice. They are dealt to the slices in turn, so that their
 * progress is saved like that of the backup's rows, and a table cannot open without them. */
static uint32_t count_replayed(const struct rf_target *target, size_t slice)
{
    size_t n = target->replay == NULL ? 0 : rf_refs_count(&target->replay->objects);
    return (uint32_t)((n + target->restoring.n_slices - 1 - slice) / target->restoring.n_slices);
}

static bool fill_units(struct batch *batch, const struct rf_index *index, size_t slice)
{
    struct rf_worker *worker = batch->worker;
    struct rf_target *target = batch->target;
    uint32_t         *done = &target->restoring.done[slice];
    uint32_t          n_replayed = count_replayed(target, slice);
    pthread_mutex_lock(&worker->pool->lock);
    uint32_t first = *done;
    pthread_mutex_unlock(&worker->pool->lock);
    for (uint32_t u = 0; u < n_replayed + index->n; u++) {
        const struct rf_unit *unit = u < n_replayed ? NULL : &index->units[u - n_replayed];
        if (u < first) {
            atomic_fetch_add(&worker->pool->done,
                             unit != NULL
                                 ? unit->tally.bytes
                                 : target->replay->bytes / rf_refs_count(&target->replay->objects));
            continue;
        }
        if (!(unit != NULL ? rf_unit_read(&worker->repository, unit, add_row, batch, &worker->error)
                           : rf_log_replay_read(worker, target->replay,
                                                (size_t)u * target->restoring.n_slices + slice,
                                                add_row, batch)) ||
            !send_batch(batch)) {
            return false;
        }
        pthread_mutex_lock(&worker->pool->lock);
        *done = *done > u ? *done : u + 1;
        target->unsaved = true;
        pthread_mutex_unlock(&worker->pool->lock);
        save_progress(worker, batch->filling);
    }
    return true;
}

static bool fill_slice(struct rf_worker *worker, void *user, size_t i)
{
    const struct rf_backup_options *options = worker->pool->options;
    struct filling                 *filling = user;
    struct batch                    batch = {
        .worker = worker, .filling = filling, .target = &filling->targets[i / filling->n_slices]};
    struct rf_index index = {0};
    struct rf_ref   ref = rf_catalog_index(batch.target->table, i % filling->n_slices);
    if (i % (size_t)options->shares != (size_t)options->share - 1) {
        return true;
    }
    bool good = rf_index_load_whole(&worker->repository, &ref, NULL, &index, &worker->error) &&
                fill_units(&batch, &index, i % filling->n_slices);
    rf_index_fini(&index);
    rf_buf_fini(&batch.rows);
    return good || rf_fail_for_table(worker, batch.target->name);
}

bool rf_fill(struct rf_worker *worker, struct rf_target *targets, size_t n, uint64_t *ret_expired)
{
    struct rf_pool *pool = worker->pool;
    struct filling  filling = {.targets = targets, .n = n, .saving = ATOMIC_FLAG_INIT};
    filling.n_slices = n == 0 ? 0 : targets[0].restoring.n_slices;
    atomic_store(&pool->items, 0);
    atomic_store(&pool->bytes, 0);
    for (size_t t = 0; t < n; t++) {
        atomic_fetch_add(&pool->total, rf_member_u64(targets[t].table, "bytes") /
                                           (uint64_t)pool->options->shares);
        atomic_fetch_add(&pool->total, targets[t].replay == NULL ? 0 : targets[t].replay->bytes);
    }
    bool good = rf_pool_run(worker, "restoring", n * filling.n_slices, fill_slice, &filling);
    *ret_expired = atomic_load(&filling.expired);
    return good;
}
