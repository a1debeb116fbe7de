/* When and where the write-ahead log of a shard is written. Groups that must be synced go to its log
 * thread; groups that need only reach the page cache are written at once by the shard's own thread. */
#ifndef RF_SERVER_HOST_SHARD_SHARD_LOG_H
#define RF_SERVER_HOST_SHARD_SHARD_LOG_H

#include "io/bell.h"
#include "storage/db.h"

struct rf_shard_log {
    struct rf_store *store;
    uv_thread_t      thread;
    uv_sem_t         work; /* posted for each group, and for `stop` */
    _Atomic bool     stop;
    struct rf_bell   done;      /* rung by the log thread */
    bool             busy;      /* a group is with the log thread */
    bool             closed;    /* nothing is written any more */
    _Atomic bool     ended;     /* the log thread has written */
    _Atomic uint64_t took_us;   /* how long that took; on_written may clear it */
    uv_timer_t       rest;      /* active while the next group is held back */
    uint64_t         ended_us;  /* when the last group was written */
    uint64_t         rests;     /* groups that were held back */
    uint64_t         inline_us; /* before then all groups go to the log thread */
    /* Called on the shard's thread when the store may have completions, and when the log may begin again. */
    void (*on_written)(void *user);
    void *user;
};

/* Starts the log thread, after rf_shard_log_init. */
RF_CHECKED struct rf_result rf_shard_log_start(struct rf_shard_log *log);
void rf_shard_log_stop(struct rf_shard_log *log); /* the shard's thread has ended. Blocks. */

/* The shard's thread calls the functions below. */
RF_CHECKED struct rf_result rf_shard_log_init(struct rf_shard_log *log, uv_loop_t *loop,
                                              struct rf_store *store,
                                              void (*on_written)(void *user), void *user);
/* Begins the next group if there is one and none is on its way. Returns when to call it again although
 * nothing new was written: UINT64_MAX: never. @param now_us by the clock of rf_loop_now. */
uint64_t rf_shard_log_kick(struct rf_shard_log *log, uint64_t now_us);
/* Writes everything that waits for the log. Runs the loop meanwhile. Blocks. */
void rf_shard_log_drain(struct rf_shard_log *log, uv_loop_t *loop);
/* Writes and syncs everything, and closes the store's log. Runs the loop meanwhile. Blocks. */
void rf_shard_log_finish(struct rf_shard_log *log, uv_loop_t *loop);
void rf_shard_log_close(struct rf_shard_log *log); /* its handles; the loop must run once more */

#endif
