/* Reads whose clients wait for a change of the item. Between two reads such a request costs its memory and nothing else: it is no
 * operation of the machine, and does not count as work (crowd.h). The replicas send a notice when the key is written
 * (server/host/shard/watches.h); because such a notice may be lost, the item is also read again now and then. Thread: the host's. */
#ifndef RF_SERVER_HTTP_WATCH_H
#define RF_SERVER_HTTP_WATCH_H

#include "server/http/exchange.h"

/* What a client knows that has found no item. */
#define RF_WATCH_NONE "none"

struct rf_watch {
    struct rf_item_op *op;
    uint64_t           ends_us;             /* then the client gets its answer in any case */
    char               after[RF_TAG_SIZE];  /* what the client knows */
    enum rf_rc         failed;              /* of the last read; RF_OK: it did not fail */
    bool               has_read;            /* at least once */
    void (*on_wake)(struct rf_item_op *op); /* rf_watch_begin_timer */
                                            /* Of watch.c: */
    struct rf_watch *next, **at;            /* in its bucket */
    uint64_t         read_us;               /* while it rests: when the item is read again */
    bool             rests;                 /* no read is under way */
    bool             changed;               /* the item may have, since the present read began */
    /* Of watch_group.c: */
    struct rf_watch_group *group; /* with which it shares reads; NULL: it reads alone */
    struct rf_watch       *next_member, **member_at;
    uint64_t               since;  /* by the group's clock; 0: it has not asked for a read yet */
    bool                   queued; /* it waits for a read of the group */
};

/* Call it before the first read: from then on no change is missed. op->watch is freed with the operation. */
void rf_watch_begin(struct rf_item_op *op);
/* Makes op->watch for a handler that reads by itself: while the watch rests, its time or a notice for op->item calls `on_wake` once.
 * False: no memory. */
bool rf_watch_begin_timer(struct rf_item_op *op, void (*on_wake)(struct rf_item_op *op));
/* Lets such a watch rest until then; with UINT64_MAX it rests no more. */
void rf_watch_wake_at(struct rf_watch *watch, uint64_t due_us);
/* After a read that has brought nothing new: reads again when the item may have changed, and by `read_us` at the latest. */
void rf_watch_rest(struct rf_item_op *op, uint64_t read_us);
/* The request may have its turn to read (watch_group.h): the next pass of the loop starts it. */
void rf_watch_look_soon(const struct rf_watch *watch);
/* Answers the request, whose time is over: 304, or why the item cannot be read. */
void rf_watch_end(struct rf_item_op *op);
void rf_watch_forget(struct rf_item_op *op);
/* Ends what the connection waits for, with answers. */
void rf_watch_hurry(struct rf_http_conn *http);
/* Does the request wait for a change? */
bool rf_watch_rests(const struct rf_exchange *exchange);

/* The part of struct rf_client_ops. */
void rf_watch_changed(struct rf_shard_host *host, uint64_t token, bool any);

/* False: no memory. */
bool rf_http_watches_open(struct rf_shard_host *host);
void rf_http_watches_close(struct rf_shard_host *host);

#endif
