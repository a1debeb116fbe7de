/* What every thread of the server has: a loop, a timer, and ways to reach the other threads. Shard
 * threads are numbered 0 … n_shards - 1, the control thread is number n_shards. State belongs to one
 * thread. Requests cross threads as mail (bounded rings, no allocation); everything else as tasks. */
#ifndef RF_SERVER_HOST_THREADS_THREAD_H
#define RF_SERVER_HOST_THREADS_THREAD_H

#include <stdatomic.h>

#include "core/event.h"
#include "io/bell.h"
#include "io/conn.h"
#include "io/mailbox.h"
#include "server/host/threads/dial_lane.h"

#define RF_MAILBOX_SIZE 4096u /* messages that all shards together can put into a thread's boxes */
#define RF_OVERFLOW_MAX (UINT64_C(64) << 20) /* bytes of mail that wait beside a thread's boxes */

struct rf_server;
struct rf_thread;

/* ---- Tasks: a function that another thread runs ------------------------------------------- */

/* Embed it as the first member of a struct from RF_NEW, and fill in the functions. The task belongs to
 * the module from rf_task_send on, which frees it in the end. */
struct rf_task {
    /* Called on the thread that the task was sent to. True: the task is over. False: somebody on that
     * thread calls rf_task_end later. */
    bool (*run)(struct rf_task *task, struct rf_thread *thread);
    /* Called on the thread that sent the task, when it is over. NULL: the sender needs no answer. */
    void (*done)(struct rf_task *task, struct rf_thread *thread);
    /* Frees what the task points to, just before the task itself is freed. May be NULL. */
    void (*release)(struct rf_task *task);
    /* Private to thread.c. */
    struct rf_task *next;
    uint32_t        from;
    bool            over;
};

/* Sends a task to thread `to` (also to the sending thread: it runs in a later turn of the loop). It cannot fail:
 * there is no limit, so send only what is bounded by something else. A task never overtakes a task or mail of its
 * sender. When the server stops, tasks that have not run are freed without `done`.
 * Thread: `from`. */
void rf_task_send(struct rf_thread *from, uint32_t to, struct rf_task *task);
/* Frees a task that was never sent. */
void rf_task_free(struct rf_task *task);
/* Ends a task whose `run` returned false. Thread: the one that ran it. */
void rf_task_end(struct rf_thread *thread, struct rf_task *task);

/* ---- Mail: what requests need from other threads ------------------------------------------ */

enum rf_mail_kind {
    RF_MAIL_STORE,     /* run this operation on your store; its tag names who waits */
    RF_MAIL_STORED,    /* the completion of such an operation */
    RF_MAIL_SEND,      /* send a frame to a node, over your dialed link */
    RF_MAIL_SEND_ADDR, /* send a frame to an address */
    RF_MAIL_ANSWER,    /* send a frame back on a link of yours */
    RF_MAIL_FRAME,     /* a frame from a peer, for your machine */
};

struct rf_mail {
    enum rf_mail_kind kind;
    union {
        struct rf_store_op   store;
        struct rf_store_done stored;
        struct {
            uint64_t          node; /* SEND: receiver; FRAME: sender */
            uint64_t          name; /* FRAME: hash of the name in the sender's certificate */
            uint64_t          link; /* ANSWER, FRAME */
            struct rf_blob   *blob; /* the encoded frame; one reference */
            const char       *text; /* SEND_ADDR: the address; lives as long as the process */
            bool              is_optional; /* SEND: as in struct rf_message */
            enum rf_dial_lane lane;        /* SEND: of the dial, if it needs a new link */
        } frame;
    } as;
};

/* ---- Threads ------------------------------------------------------------------------------ */

/* What one thread gets from one other. */
struct rf_inbox {
    struct rf_mailbox *box;
    _Atomic uint32_t   n_letters; /* mail that is on its way as tasks */
};

struct rf_thread {
    struct rf_server *server;
    uint32_t          number;
    struct rf_loop    loop;
    struct rf_bell    wake;
    bool             *to_wake; /* by number of the thread: it has got mail in this turn */
    uv_timer_t        timer;   /* for the machine's wake_at */
    uint64_t          timer_at_us;
    struct rf_inbox  *inbox;          /* by number of the sending thread */
    _Atomic uint64_t  overflow_bytes; /* of mail that is on its way here as tasks */
    uv_thread_t       thread;
    struct rf_task *_Atomic tasks; /* sent to this thread, newest first */
    /* Called on this thread. */
    void (*on_mail)(struct rf_thread *thread, struct rf_mail *mail);
    void (*on_event)(struct rf_thread *thread, struct rf_event *event); /* takes its references */
    void (*on_timer)(struct rf_thread *thread);
};

/* The thread with that number (shards first, control last). */
struct rf_thread *rf_server_thread(struct rf_server *server, uint32_t number);

RF_CHECKED struct rf_result rf_thread_init(struct rf_thread *thread, struct rf_server *server,
                                           uint32_t number);
void                        rf_thread_fini(struct rf_thread *thread);
/* Puts mail into another thread's box; the thread is woken at the end of the loop's turn, once for all that it got.
 * What a full box cannot take goes as tasks, in order: a burst of requests fills a box before its thread gets a processor.
 * False when RF_OVERFLOW_MAX bytes wait that way: the caller drops what the mail holds. That limit does not hold for
 * completions: a lost one would take a place in the machine's table for ever, and the operations under way bound their
 * number. Thread: `from`. */
bool rf_thread_mail(struct rf_thread *from, uint32_t to, const struct rf_mail *mail);
/* Wakes the threads that have got mail. To be called at the end of a turn (rf_loop.on_turn). */
void rf_thread_wake_others(struct rf_thread *thread);
/* Calls on_timer at that time at the latest. */
void rf_thread_wake_at(struct rf_thread *thread, uint64_t at_us);

#endif
