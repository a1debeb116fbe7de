/* Asks all owners how they are now. Gossip needs cluster.dead_after to notice a stop, and in a large cluster a report may be minutes old.
 * The questions are /health/ready and /admin/v1/health. Thread: that of the host. Blocks: no. */
#ifndef RF_SERVER_API_ADMIN_ROLL_CALL_H
#define RF_SERVER_API_ADMIN_ROLL_CALL_H

#include "ring/ring.h"
#include "server/http/exchange.h"

struct rf_roll_entry {
    bool        stops;       /* set by the caller: whom it cannot reach does not matter */
    uint8_t     lacks;       /* RF_ANSWERS_READS, RF_TAKES_WRITES */
    bool        cannot_save; /* a stop would drop its rows of tables in memory */
    const char *why;         /* with `lacks`; static: "is down" */
    const char *seen_by;     /* NULL, or the only member known to say so; borrows the ring */
};

/* The caller fills and owns all that is not private, and keeps it until on_end. */
struct rf_roll_call {
    struct rf_shard_host *host;
    const struct rf_ring *ring;
    struct rf_buf         credentials; /* from rf_relay_put_credentials */
    struct rf_roll_entry *entries;     /* by member */
    void (*on_end)(struct rf_roll_call *call);
    /* Private to roll_call.c. */
    uint32_t next, n_open;
};

/* Calls on_end once, perhaps before it returns. */
void rf_roll_call_begin(struct rf_roll_call *call);

#endif
