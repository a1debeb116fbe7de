/* Large writes that wait for their turn at the log. The log is written in order, so a small write waits for every large one that
 * the store has taken before it. Large ones therefore wait here, and enter the store a few at a time.
 * Thread: the shard's. Blocks: no. */
#ifndef RF_SERVER_HOST_SHARD_LARGE_WRITES_H
#define RF_SERVER_HOST_SHARD_LARGE_WRITES_H

#include "store_api/store_op.h"

#define RF_LARGE_WRITE_BYTES (UINT64_C(1) << 20) /* of a value, at least */
#define RF_LARGE_WRITES_MAX 64u
#define RF_LARGE_WRITES_BYTES_MAX (UINT64_C(64) << 20)

/* Who uses the log next. */
enum rf_log_turn {
    RF_TURN_SMALL,
    RF_TURN_NOBODY, /* until the loop has sent its answers, which would else wait while large values are copied */
    RF_TURN_LARGE,
};

/* A ring, oldest first. Begin with all zero. */
struct rf_large_writes {
    struct rf_store_op ops[RF_LARGE_WRITES_MAX];
    uint32_t           first, n;
    uint64_t           bytes; /* of their values */
    enum rf_log_turn   turn;  /* the last one */
    bool     has_rivals;      /* small writes have come since the last turn of large ones began */
    uint64_t began_us;        /* that turn */
    uint64_t due_us;          /* their next one, at the earliest */
};

/* Returns whether the operation must wait: it is large, or its key's operations must stay in order behind one that waits. */
bool rf_large_writes_wants(const struct rf_large_writes *writes, const struct rf_store_op *op);
/* Adds the operation, with its references. False: there is no room until older ones are taken. */
bool rf_large_writes_add(struct rf_large_writes *writes, const struct rf_store_op *op);
/* Removes the oldest operation; its references pass to the caller. There must be one. */
struct rf_store_op rf_large_writes_take(struct rf_large_writes *writes);
/* Notes an operation that goes to the store without waiting here. */
void rf_large_writes_note_other(struct rf_large_writes *writes, const struct rf_store_op *op);
/* Call it whenever the log is free, and at `due_us` if large writes wait. Small writes follow each turn of large ones. If some had
 * to wait for it, they keep the log for half as long as it took. */
enum rf_log_turn rf_large_writes_next_turn(struct rf_large_writes *writes, uint64_t now_us);

#endif
