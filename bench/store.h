/* Drives one store from a single thread, for benches that measure something else. */
#ifndef RF_BENCH_STORE_H
#define RF_BENCH_STORE_H

#include "base/assert.h"
#include "storage/db.h"

/* Makes all submitted operations durable and drops their completions. */
static inline void bench_sync_log(struct rf_store *store)
{
    struct rf_store_done done;
    if (rf_store_log_begin(store)) {
        rf_store_log_run(store);
        rf_store_log_end(store);
    }
    while (rf_lsm_ops.poll(store, &done, 1) == 1) {
        rf_blob_drop(rf_store_done_blob(&done));
    }
}

/* Flushes and merges until no work is left. */
static inline void bench_run_jobs(struct rf_store *store)
{
    struct rf_job *job = NULL;
    while ((job = rf_store_job_begin(store)) != NULL) {
        while (!rf_job_step(job)) {
        }
        rf_assert(rf_ok(rf_store_job_end(store, job)));
    }
}

#endif
