/* Updates of one item wait in one queue on each node, on the thread that stores the item. A fold runs the waiting ones in their
 * order, between one strong read and one conditional write. Queues of different nodes compete, and only that condition makes
 * them right. Thread: the item's. Blocks: no. */
#ifndef RF_SERVER_HTTP_PATCH_QUEUE_H
#define RF_SERVER_HTTP_PATCH_QUEUE_H

#include "server/http/exchange.h"

/* The item as the updates of a fold have left it so far. */
struct rf_folded {
    const struct rf_row *read; /* what the fold has begun with */
    uint64_t             now_ms, default_ttl_ms, max_ttl_ms;
    bool                 exists, has_changed;
    struct rf_slice      value;     /* lies in `blob` */
    struct rf_blob      *blob;      /* one reference; may be NULL */
    uint64_t             expiry_ms; /* 0: never */
};

/* The first member of a task whose `run` is rf_patch_enqueue. It is over when `outcome` is final. */
struct rf_patch {
    struct rf_task        task;
    uint64_t              table;
    struct rf_row         sent;     /* the key, and the request's body as the value */
    struct rf_plugin_use *conflict; /* the table's plugin */
    /* Runs the update, again after each conflict. It sets outcome.rc, and returns whether it has changed the item. */
    bool (*apply)(struct rf_patch *update, struct rf_folded *item);
    struct rf_reply outcome;
    bool            has_run; /* `outcome` is that of `apply`, and not a failure of the fold */
    /* Private to patch_queue.c. */
    struct rf_patch *next;
    uint64_t         since_us;
    bool             has_changed;
};

bool rf_patch_enqueue(struct rf_task *task, struct rf_thread *thread);
/* Frees the queues and their updates. To be called when the threads have ended. */
void rf_patch_queues_free(struct rf_shard_host *host);

#endif
