/* The log of one shard and the operations that wait for it: each is answered when its rows are as durable as its
 * table asks for (D5). Thread: owner, unless stated otherwise. */
#ifndef RF_STORAGE_WAL_LOG_QUEUE_H
#define RF_STORAGE_WAL_LOG_QUEUE_H

#include "store_api/store_op.h"
#include "storage/file/space.h"
#include "storage/wal/wal.h"

/* Completions in order. Grows to the number of operations under way, which the callers bound. */
struct rf_done_list {
    struct rf_store_done *list;
    uint32_t              n, cap;
};

struct rf_log_queue {
    const struct rf_place *place;
    struct rf_space_user  *disk;
    struct rf_wal         *wal;
    struct rf_done_list    open;    /* wait for the group that takes in records */
    struct rf_done_list    writing; /* wait for the group that is being written */
    struct rf_done_list    ready;
    uint32_t               ready_at;  /* `poll` has taken the completions before it */
    bool                   sync_open; /* an operation in `open` waits for a sync */
    uint64_t sync_open_us;            /* when the open group is due for a sync; UINT64_MAX: never */
    uint64_t sync_written_us;         /* the same for groups that are written */
    uint64_t now_us;                  /* a clock that never jumps; 0: not known */
    uint64_t group_us;                /* when the last group began; 0: a mark followed it */
    bool     resting;                 /* the log is idle: no group has begun for IDLE_US */
    bool     measures; /* the disk is measured after the group that is being written */
    bool
        frees_spare; /* the group found no space: the spare file (file/space.h) is deleted before the next try */
    bool     no_descriptor; /* the next segment cannot be opened: the log waits */
    bool     failed;        /* nothing is acknowledged any more */
    uint64_t retry_at_ms;   /* a group that found no space is written again then */
};

void rf_log_queue_init(struct rf_log_queue *queue, const struct rf_place *place,
                       struct rf_space_user *disk);
void rf_log_queue_fini(struct rf_log_queue *queue);
void rf_log_queue_check(const struct rf_log_queue *queue);

/* Appends a record, whose table wants this durability. As rf_wal_append. */
RF_CHECKED struct rf_result rf_log_queue_append(struct rf_log_queue        *queue,
                                                const struct rf_wal_record *record,
                                                enum rf_sync_mode mode, uint32_t interval_ms,
                                                uint64_t *ret_seq);
/* Asks for a sync of all records appended so far. Does not wait for it. */
void rf_log_queue_sync(struct rf_log_queue *queue);
/* Reserves memory for the next rf_log_queue_wait. False: there is none. */
bool rf_log_queue_reserve(struct rf_log_queue *queue);
/* Answers when the sequence is as durable as the mode asks for. RF_OK: it is, `done` is the answer (a failure when
 * there is no memory, or the log has failed). RF_PENDING: the answer comes out of `poll`. */
RF_CHECKED struct rf_result rf_log_queue_wait(struct rf_log_queue *queue, enum rf_sync_mode mode,
                                              uint64_t seq, struct rf_store_done *done);
/* Hands a completion to `poll`. Without memory it is lost, and its request runs into its time limit. */
void     rf_log_queue_complete(struct rf_log_queue *queue, struct rf_store_done *done);
uint32_t rf_log_queue_poll(struct rf_log_queue *queue, struct rf_store_done *ret_done,
                           uint32_t max);

/* These implement rf_store_set_log_time and rf_store_log_begin, _run, _end, _wake_us and _close; db.h describes
 * them. */
void     rf_log_queue_set_time(struct rf_log_queue *queue, uint64_t mono_us);
bool     rf_log_queue_begin(struct rf_log_queue *queue);
void     rf_log_queue_run(struct rf_log_queue *queue);
void     rf_log_queue_end(struct rf_log_queue *queue);
uint64_t rf_log_queue_wake_us(const struct rf_log_queue *queue);
void     rf_log_queue_close(struct rf_log_queue *queue);

#endif
