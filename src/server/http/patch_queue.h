/* The server's queues of patches (core/fold.h): one for each item, on the thread that stores the item. Thread: that one. Blocks: no. */
#ifndef RF_SERVER_HTTP_PATCH_QUEUE_H
#define RF_SERVER_HTTP_PATCH_QUEUE_H

#include "core/fold.h"
#include "server/http/exchange.h"

/* The first member of a task whose `run` is rf_patch_enqueue. It is over when the patch has its result. */
struct rf_patch_task {
    struct rf_task  task;
    struct rf_patch patch;
};

static inline struct rf_patch_task *rf_patch_task_of(struct rf_patch *patch)
{
    return (struct rf_patch_task *)(void *)((char *)patch - offsetof(struct rf_patch_task, patch));
}

bool rf_patch_enqueue(struct rf_task *task, struct rf_thread *thread);
/* Frees the queues and their patches. To be called when the threads have ended. */
void rf_patch_queues_free(struct rf_shard_host *host);

#endif
