/* A roll call queries /health/ready and /admin/v1/health on every node that owns data, to get its current state. Cached state is not enough: gossip
 * needs cluster.dead_after to notice a stopped node, and in a large cluster a report may be minutes old.
 * Thread: the shard thread of `host`. Blocks: no. */
#ifndef RF_SERVER_API_ADMIN_ROLL_CALL_H
#define RF_SERVER_API_ADMIN_ROLL_CALL_H

#include "ring/ring.h"
#include "server/http/exchange.h"

struct rf_roll_entry {
    /* Set by the caller: the node is to be stopped, so its view of other nodes is ignored. */
    bool stops;
    /* The abilities that the node lacks: RF_ANSWERS_READS, RF_TAKES_WRITES. */
    uint8_t     lacks;
    bool        lacks_index; /* the node cannot answer queries on some secondary index */
    bool        cannot_save; /* stopping the node would lose the rows of its in-memory tables */
    const char *why;         /* a static reason for `lacks`, such as "is down" */
    /* The name of the node that reported `why`, if only that node's view of this one shows the problem; otherwise NULL. Borrowed from the
     * ring. */
    const char *seen_by;
};

/* The caller fills in and owns the public fields, and keeps the struct alive until on_end is called. */
struct rf_roll_call {
    struct rf_shard_host *host;
    const struct rf_ring *ring;
    struct rf_buf         credentials; /* from rf_relay_put_credentials */
    struct rf_roll_entry *entries;     /* by node index in the ring */
    void (*on_end)(struct rf_roll_call *call);
    /* Private to roll_call.c. */
    uint32_t next, n_open;
};

/* Starts the roll call. on_end is called exactly once, possibly before this function returns. */
void rf_roll_call_begin(struct rf_roll_call *call);

#endif
