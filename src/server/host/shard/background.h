/* What a store does in libuv's pool of threads: jobs (flush, merge, snapshot, deletion) and reads of
 * blocks that are not in memory. Thread of all functions, unless stated otherwise: the host's. */
#ifndef RF_SERVER_HOST_SHARD_BACKGROUND_H
#define RF_SERVER_HOST_SHARD_BACKGROUND_H

#include "server/host/shard/engine_calls.h"
#include "server/host/threads/thread.h"
#include "storage/db.h"

struct rf_shard_host;

/* Background jobs at a time, per store: flush, deletion, two merges, and two of a snapshot. The short jobs of
 * storage/job/record.c and retry.c share these slots. */
#define RF_WORK_SLOTS 6u
#define RF_READ_SLOTS 16u   /* reads of the disk at a time, per store */
#define RF_USED_US 1000000u /* a store counts as used by clients for so long; see adjust_rests */
#define RF_STORE_WAITS 64u  /* tasks of one kind that wait for a store at a time */

/* One background job of the store on its way through the thread pool. */
struct rf_work_slot {
    uv_work_t             request;
    struct rf_shard_host *host;
    struct rf_job        *job;          /* NULL: free */
    bool                  finished;     /* the job is complete; else it goes on in another turn */
    uint64_t              turn_bytes;   /* merged bytes after which the job gives its thread back */
    uint64_t              merged_bytes; /* in the last turn */
    uv_timer_t            pause;        /* active while a merge waits for its bandwidth */
};

/* Each kind has places of its own. A wait keeps its place until the job ends, also when its client is gone; so the clients of a
 * long job must not take the places of other work. */
enum rf_wait_kind {
    RF_WAIT_WORK,       /* a flush, a store's part of a compaction, or a cancellation */
    RF_WAIT_COMPACTION, /* a client waits for its end */
    RF_WAIT_SNAPSHOT,   /* the same */
    RF_WAIT_KINDS
};

/* A task that is over when the store has done something. Its `run` calls rf_background_wait. */
struct rf_store_wait {
    struct rf_task task;
    /* Called once at first, after each job of the store, and by rf_background_kick. @param failure of that job if `goal` needed it,
     * or RF_OK. */
    bool (*is_over)(struct rf_store_wait *wait, struct rf_shard_host *host, enum rf_rc failure);
    enum rf_rc            rc; /* the outcome; RF_DRAINING when the node stopped first */
    enum rf_wait_kind     kind;
    unsigned              goal; /* enum rf_job_goal; 0: no job's failure concerns it */
    struct rf_store_wait *next;
};

#define RF_COMPACTIONS_KEPT 16u

/* A merge of all files of the node, which an operator has asked for. It belongs to the first shard's thread; the threads that work
 * on it use only the atomic members. */
struct rf_compaction {
    uint64_t         id; /* from 1 on */
    uint64_t         began_ms;
    uint32_t         n_working; /* threads; 0: it is over */
    enum rf_rc       rc;        /* the first failure */
    _Atomic bool     cancelled;
    _Atomic uint32_t n_done; /* partitions */
};

/* A flush or compaction of one store. Send the task with rf_background_work as `run`. */
struct rf_store_work {
    struct rf_store_wait  wait;
    struct rf_compaction *compaction; /* NULL: a flush */
    uint32_t              n_done;     /* partitions of this store that count in the compaction */
};

/* One read of the disk on its way through the thread pool. */
struct rf_read_slot {
    uv_work_t             request;
    struct rf_shard_host *host;
    struct rf_cold_read  *read; /* NULL: free */
};

struct rf_background {
    struct rf_work_slot    slots[RF_WORK_SLOTS];
    struct rf_read_slot    reads[RF_READ_SLOTS];
    struct rf_engine_calls engines;
    uv_work_t              first_work;
    uint32_t               n_reads; /* under way */
    _Atomic bool           stop;    /* the thread ends: jobs give up */
    struct rf_store_wait  *waits;
    uint32_t               n_waits[RF_WAIT_KINDS];
    uint64_t               used_until_us;   /* clients count as users of the store until then */
    _Atomic uint32_t       rest_us_per_mib; /* of rows that a flush or merge has written */
    _Atomic uint64_t       rests;           /* how often a job has rested */
    bool                   merges_off;      /* except those that are asked for */
    uint64_t merge_rate;  /* bytes per second, the store's share of the node's; 0: no limit */
    uint64_t merge_at_us; /* when that rate allows the next turn of a merge */
    /* Of the first shard only: the newest ones, at id % RF_COMPACTIONS_KEPT. At most the last one runs. */
    struct rf_compaction compactions[RF_COMPACTIONS_KEPT];
    uint64_t             last_compaction; /* id; 0: there was none */
};

/* The pool has so many threads for reads, and one more for each work slot of each shard. So no job keeps a read waiting. */
#define RF_POOL_READERS 16u
/* The number of threads in libuv's pool. */
uint32_t rf_background_pool_size(uint32_t n_shards);
/* Sizes libuv's pool of threads; before anything uses it. Thread: the starting one. */
void rf_background_init(uint32_t n_shards);
/* Has libuv start the threads of its pool now. Later they might inherit SCHED_BATCH, and keep it. Thread: the host's. */
void rf_background_start(struct rf_shard_host *host);
/* Opens and closes the handles of a host's jobs. */
void rf_background_open(struct rf_shard_host *host);
void rf_background_close(struct rf_shard_host *host); /* after the thread has ended */

/* What a shard's store takes over from changed files: those rows of the schemas that are LIVE. */
struct rf_tuning {
    struct rf_task         task; /* rf_background_tune */
    bool                   compaction;
    int64_t                compaction_bandwidth; /* of the node */
    int64_t                scrub_interval_ms;
    uint32_t               n;
    struct rf_table_policy tables[]; /* rf_store_tune */
};

/* Takes changed settings over; the task is a struct rf_tuning. */
bool rf_background_tune(struct rf_task *task, struct rf_thread *thread);
/* Starts the store's jobs and reads that are due. Cheap when none is. */
void rf_background_kick(struct rf_shard_host *host);
/* Tells the store the time. */
void rf_background_set_time(struct rf_shard_host *host);
/* A job has handled so many bytes of rows: it rests while clients use the store. Thread: the job's. Blocks: yes. */
void rf_background_rest(struct rf_background *background, uint64_t bytes);
/* Postpones the next turn of merges by the time that these bytes are worth. */
void rf_background_charge(struct rf_shard_host *host, uint64_t merged_bytes);
/* Flushes or compacts the store of the thread that runs it: see struct rf_store_work. */
bool rf_background_work(struct rf_task *task, struct rf_thread *thread);
/* Wakes another shard's thread, so that it begins jobs of its store that are due. */
void rf_background_wake(struct rf_thread *from, uint32_t to);
/* For a `run`: true when the task is over already, or refused with RF_DRAINING or RF_OVERLOADED. Else it waits. */
bool rf_background_wait(struct rf_shard_host *host, struct rf_store_wait *wait);
/* The node stops: ends all that wait, with RF_DRAINING. */
void rf_background_drain(struct rf_shard_host *host);
/* The thread ends: jobs under way give up, what is in memory is flushed, and engines are closed. The calls of an engine that hangs are
 * left out (engines.n_out), and then neither host nor store may be freed. Blocks. */
void rf_background_finish(struct rf_shard_host *host);

#endif
