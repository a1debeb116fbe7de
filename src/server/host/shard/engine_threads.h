/* The threads that call storage engines. Each table has its own, so an engine that hangs holds up no other table. They start when
 * there is work and end when there has been none for a while. Nobody waits for their end, since a call may never return. */
#ifndef RF_SERVER_HOST_SHARD_ENGINE_THREADS_H
#define RF_SERVER_HOST_SHARD_ENGINE_THREADS_H

#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

/* Where work goes when it has run. */
struct rf_engine_inbox {
    uv_async_t             wake;
    struct rf_engine_work *done;
};

struct rf_engine_work {
    struct rf_engine_work  *next;
    struct rf_engine_inbox *inbox;
    uint64_t                table;
    uint32_t pool; /* of the table. 0 has several threads, each other one a single thread */
    void (*run)(struct rf_engine_work *work); /* on a thread of the table */
    bool is_long;                             /* other work should not wait for it */
};

/* Hands each work item of a list to its pool. Returns the rest of the list if there is no memory for a pool, else NULL.
 * Thread: any. Blocks: no. */
struct rf_engine_work *rf_engine_threads_run(struct rf_engine_work *list);
/* Starts the threads that could not be started before. Call it now and then. Thread: any. */
void rf_engine_threads_retry(void);
/* Takes the work that has run, oldest first. Thread: the inbox's. */
struct rf_engine_work *rf_engine_inbox_take(struct rf_engine_inbox *inbox);

#endif
