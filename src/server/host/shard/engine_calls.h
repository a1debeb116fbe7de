/* Hands a store's reads and jobs that call storage engines to the threads of their tables, and takes them back.
 * Thread of all functions: the host's. */
#ifndef RF_SERVER_HOST_SHARD_ENGINE_CALLS_H
#define RF_SERVER_HOST_SHARD_ENGINE_CALLS_H

#include "server/host/shard/engine_threads.h"

struct rf_shard_host;
struct rf_work_item;

struct rf_engine_calls {
    bool                   is_refilling; /* the shard counts in n_refilling */
    struct rf_engine_inbox inbox;
    uv_timer_t             tick;                 /* runs from the store's first engine on */
    struct rf_engine_work *unsent, **unsent_end; /* not handed to the threads yet */
    struct rf_work_item   *spare; /* so that nothing is begun that cannot be handed over */
    uint32_t               n_out; /* reads and jobs that have not come back */
};

void rf_engine_calls_open(struct rf_shard_host *host);
void rf_engine_calls_close(
    struct rf_shard_host *host); /* after the thread has ended, with no call out */
/* Starts the reads and jobs that are due. Cheap when none is. */
void rf_engine_calls_kick(struct rf_shard_host *host);

#endif
