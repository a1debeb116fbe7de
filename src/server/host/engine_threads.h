/* The threads that call storage engines. Each table has its own, so an engine that hangs holds up no other table. They start when
 * there is work and end when there has been none for a while. Nobody waits for their end, since a call may never return. */
#ifndef RF_SERVER_HOST_ENGINE_THREADS_H
#define RF_SERVER_HOST_ENGINE_THREADS_H

#include <stdbool.h>
#include <stdint.h>
#include <uv.h>

#define RF_ENGINE_READERS 8u /* threads for the reads of a table */

struct rf_engine_work;

/* Where work goes when it has run. */
struct rf_engine_inbox {
    uv_async_t             wake;
    struct rf_engine_work *done;
};

struct rf_engine_work {
    struct rf_engine_work  *next;
    struct rf_engine_inbox *inbox;
    void (*run)(struct rf_engine_work *work); /* on a thread of the table */
    bool is_long;                             /* other work should not wait for it */
};

/* Has a list of work run by at most `max_threads` threads, which serve only this table and this number of theirs. If no thread can
 * be started, the work waits for the next call. False without memory. Thread: any. Blocks: no. */
bool rf_engine_threads_run(uint64_t table, uint32_t pool, uint32_t max_threads,
                           struct rf_engine_work *first);
/* Starts the threads that could not be started before. Call it now and then. Thread: any. */
void rf_engine_threads_retry(void);
/* Takes the work that has run, oldest first. Thread: the inbox's. */
struct rf_engine_work *rf_engine_inbox_take(struct rf_engine_inbox *inbox);

#endif
