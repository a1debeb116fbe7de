/* The event loop of a thread: its turns, their time, and the buffers that its connections (conn.h) share. */
#ifndef RF_IO_LOOP_H
#define RF_IO_LOOP_H

#include <uv.h>

#include "base/buf.h"
#include "base/time.h"
#include "io/spares.h"

struct rf_conn;

/* Private to loop.c and conn.c: see rf_loop_gathers. */
struct rf_gathering {
    struct rf_conn *dirty;            /* connections that gather, and have plaintext to send */
    uv_idle_t       poll_again;       /* active: the last turn has left work for this one */
    uint64_t        since_us;         /* the start of the first turn that has left work */
    uint32_t        n_reads;          /* in this turn */
    bool            decided, goes_on; /* in this turn */
};

#define RF_READS_MAX 32u

/* Private to loop.c and conn.c: bytes that were read in this turn, and are not decrypted yet. */
struct rf_reads {
    uv_check_t after_poll;
    uint8_t   *space;
    size_t     size; /* bytes of `space` in use */
    uint32_t   n;
    struct {
        struct rf_conn *conn;
        struct rf_slice bytes;
    } list[RF_READS_MAX];
};

/* Per thread: the loop, and what all of its connections share. */
struct rf_loop {
    uv_loop_t           uv;
    uv_prepare_t        flush;  /* runs before the loop sleeps */
    struct rf_conn     *dirty;  /* connections with plaintext to send */
    struct rf_buf       cipher; /* scratch of the turn */
    struct rf_spares    spares; /* for plaintext */
    struct rf_gathering gathering;
    struct rf_reads     reads;
    uint8_t            *plain_space;
    uint32_t            n_conns;
    struct rf_time      now; /* of this turn, when now_known */
    bool                now_known;
    uint64_t            busy_us;   /* how long the last turn took */
    uint64_t            worked_us; /* all turns together */
    /* Called at the end of every turn, before what was written in it is sent. May be NULL. */
    void (*on_turn)(void *user);
    void *turn_user;
};

RF_CHECKED struct rf_result rf_loop_init(struct rf_loop *loop);
/* The time of this turn of the loop. The clock is read by the first call in a turn. */
struct rf_time rf_loop_now(struct rf_loop *loop);
/* Returns whether work that costs less in larger portions should wait for the next turn. That is so while input keeps coming, for
 * less than a millisecond and one more turn. After `true` the loop does not sleep, so the work never waits while the thread is idle.
 * Only to be called from on_turn. */
bool rf_loop_gathers(struct rf_loop *loop);
/* All connections and handles must be closed and the loop have run out. */
void rf_loop_fini(struct rf_loop *loop);

#endif
