/* How a request with `explain=true` came to its answer (D20): a record that the
 * shard machine fills while the request runs, and lends to the host with the reply. Times are those of
 * the machine's steps: what happens within one step has one time.
 *
 * The request waits for nothing more than without the flag, or the record would describe a different request.
 *
 * Records are a fixed number per shard. When all are in use the request runs as any other, and its
 * answer has `unavailable`. */
#ifndef RF_CORE_EXPLAIN_H
#define RF_CORE_EXPLAIN_H

#include "store_api/store_op.h"
#include "ring/view.h"

#define RF_EXPLAINS_MAX 32u /* requests of a shard that are explained at a time */

/* How a replica was asked. */
enum rf_explain_role {
    RF_EXPLAIN_UNASKED,
    RF_EXPLAIN_WRITE,
    RF_EXPLAIN_FULL,   /* for the whole row, first choice (D12) */
    RF_EXPLAIN_DIGEST, /* for the row without its value (D11) */
    RF_EXPLAIN_HEDGE,  /* for the row, while a slow one had not answered (S66) */
    RF_EXPLAIN_NEXT,   /* for the row, after another one failed */
    /* The rounds before a write with an idempotency key (D17), if it did not get beyond them: */
    RF_EXPLAIN_PREPARE, /* to promise, and for its record of the key */
    RF_EXPLAIN_ACCEPT,  /* to note the version */
};

/* How that went, up to the answer to the client. */
enum rf_explain_outcome {
    RF_EXPLAIN_PENDING, /* its answer had not come, and was not needed any more */
    RF_EXPLAIN_ANSWERED,
    RF_EXPLAIN_TIMED_OUT,
    RF_EXPLAIN_LINK_BROKE,
    RF_EXPLAIN_DEAD,     /* not asked: it is believed dead (S23) */
    RF_EXPLAIN_NEEDLESS, /* not asked: an eventual read needs one replica */
    RF_EXPLAIN_REFUSED,  /* not asked: the request was refused before */
    RF_EXPLAIN_SILENT,   /* not asked: it left most requests unanswered (S155) */
};

enum rf_explain_repair {
    RF_EXPLAIN_NOT_REPAIRED,
    RF_EXPLAIN_REPAIRING, /* sent, not yet acknowledged */
    RF_EXPLAIN_REPAIRED,
    RF_EXPLAIN_REPAIR_FAILED,
    RF_EXPLAIN_REPAIR_VOID, /* a newer version came up meanwhile */
};

enum rf_explain_hint {
    RF_EXPLAIN_NOT_HINTED,
    RF_EXPLAIN_HINT_PLANNED, /* it goes out when all that were asked have answered */
    RF_EXPLAIN_HINT_SENT,    /* to `holder`, or into this node's own store */
    RF_EXPLAIN_HINT_REFUSED, /* this node keeps no more hints for the target */
};

struct rf_explain_replica {
    uint64_t node;
    /* As the coordinator saw it when the request came. */
    bool     alive;
    bool     linked;  /* the link to it is up; of this node: true */
    bool     silent;  /* its circuit is open: it is not asked (S155) */
    uint8_t  storage; /* enum rf_storage_state */
    uint32_t mean_us; /* of its answers to reads, 0: unknown */
    uint32_t
        p95_us; /* 95th percentile; an eventual read waits so long before it asks another one */
    uint32_t in_flight; /* reads */
    /* What was asked and answered. */
    uint8_t           role;        /* enum rf_explain_role */
    uint8_t           outcome;     /* enum rf_explain_outcome */
    uint8_t           status;      /* ANSWERED: enum rf_store_status */
    bool              digest;      /* its answer was a digest */
    bool              fetched;     /* after a digest it was asked for the whole row */
    uint64_t          asked_us;    /* monotonic, last attempt */
    uint64_t          answered_us; /* of its first answer to that */
    struct rf_version version;     /* of the row in its answer; hlc 0: none */
    uint64_t          expiry_ms;   /* of that row; 0: never, or unknown */
    uint8_t           row_flags;   /* of that row: enum rf_row_flags */
    struct rf_version newer;       /* write: it refused the first stamp because of this one (D7) */
    struct rf_trace   trace;       /* of its store, when it came along */
    /* What followed from it. */
    uint8_t           repair; /* enum rf_explain_repair */
    struct rf_version repair_version;
    uint8_t           hint; /* enum rf_explain_hint */
    uint64_t          holder;
};

struct rf_slot;

struct rf_explain {
    /* One reference, so that names, tokens and table are those that the request used. */
    struct rf_view           *view;
    const struct rf_table    *table;
    uint64_t                  token;
    uint64_t                  started_us;   /* monotonic */
    uint8_t                   attempts;     /* 2: a write that was stamped again (D7) */
    bool                      explored;     /* a slower replica was asked to learn how fast it is */
    bool                      clock_waited; /* a write: for a durable clock ceiling, or for time */
    uint8_t                   n;
    struct rf_explain_replica replicas[RF_REPLICAS_MAX]; /* in the order of placement */
    /* For the shard machine alone */
    bool               replied; /* the client has its answer: only hints are noted */
    struct rf_slot    *slot;    /* the request that fills it; NULL: it has ended */
    struct rf_explain *next; /* in the list of free records, or of those with this step's replies */
};

#endif
