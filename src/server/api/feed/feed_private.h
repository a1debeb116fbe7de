/* One request for changes. It ends only while none of its operations is under way. Thread: that of its exchange's host. */
#ifndef RF_SERVER_API_FEED_FEED_PRIVATE_H
#define RF_SERVER_API_FEED_FEED_PRIVATE_H

#include "server/api/feed/rules.h"
#include "server/api/items/items.h"
#include "server/api/items/list_place.h"
#include "server/http/watch.h"

struct rf_feed;
typedef void rf_feed_step(struct rf_feed *feed);

struct rf_feed_round {
    struct rf_view        *view; /* one reference */
    const struct rf_table *table;
    uint64_t               began_us;
    bool                   seeks_end; /* of the logs, before a listing */
    /* logs.c */
    bool                has_gap;
    bool                is_overrun; /* a log has dropped records while its node ran */
    uint32_t            n_looked_at, n_asked;
    uint64_t            horizon_ms, weight;
    uint64_t            time_ms; /* the earliest one at which a log was at its end */
    struct rf_log_read *own_log;
    struct rf_buf       keys; /* each behind its size of two bytes */
    uint32_t            n_keys;
    /* reads.c */
    uint32_t         n_begun; /* of the sorted keys */
    uint32_t         n_done;  /* those before this one get their lines */
    struct rf_slice *sorted;
};

struct rf_feed {
    struct rf_work        work;
    struct rf_exchange   *exchange;
    struct rf_shard_host *host;
    /* The request. */
    uint64_t              table;
    uint64_t              ends_us; /* of the wait */
    struct rf_role        role;
    struct rf_buf         credentials; /* rf_relay_put_credentials */
    struct rf_list_key    prefix;
    struct rf_feed_cursor cursor;
    bool                  as_ndjson;
    /* The answer. */
    bool has_caught_up;
    bool is_stalled;  /* too few logs can be read for the time to move; `detail` names the others */
    enum rf_rc    rc; /* not RF_OK: a problem, with this detail */
    char          detail[256];
    struct rf_buf lines;
    uint32_t      n_items; /* among the lines of a round */
    uint64_t      counted; /* admit.h */
    /* What is under way. */
    struct rf_feed_round round;
    rf_feed_step        *then;
    struct rf_exchange   own; /* of the operations that run side by side */
    uint32_t             n_running;
    struct rf_item_op    timer; /* its watch rests until `due_us`, and notes writes to the table */
    uint64_t             due_us;
    uint64_t             watched_us; /* when the replicas were last asked for notices; 0: never */
};

static inline struct rf_feed *rf_feed_of(const struct rf_item_op *op)
{
    return (struct rf_feed *)op->exchange->work;
}

static inline struct rf_time rf_feed_now(const struct rf_feed *feed)
{
    return rf_loop_now(&feed->host->base.loop);
}

static inline void rf_feed_wake_at(struct rf_feed *feed, uint64_t due_us)
{
    feed->due_us = due_us;
    rf_watch_wake_at(feed->timer.watch, due_us);
}

/* --- request.c */
/* Fills in the request. NULL: `item` has the problem. */
const struct rf_table *rf_feed_take_request(struct rf_feed *feed, struct rf_item_request *item);

/* --- answer.c */
/* Returns where the next line goes. */
struct rf_buf *rf_feed_new_line(struct rf_feed *feed);
/* Counts what the request holds in the budget of all clients. False: it should take no more. */
bool rf_feed_has_room(struct rf_feed *feed);
/* Answers with the lines and the cursor, or with the problem. The feed may be gone afterwards. */
void rf_feed_answer(struct rf_feed *feed);
/* Answers with the next page of the listing. False: its place does not fit the table any more. */
bool rf_feed_answer_page(struct rf_feed *feed, const struct rf_table *table);

/* --- logs.c */
/* Asks the members for a page of their logs, and notes its keys and its end. */
void rf_feed_read_logs(struct rf_feed *feed, rf_feed_step *then);
/* Goes on without the members that have not answered yet, if the others cover them. */
void rf_feed_leave_late_logs(struct rf_feed *feed);
void rf_feed_forget_logs(struct rf_feed *feed);

/* --- reads.c */
/* Makes lines for the round's keys, as far as they fit into the answer. */
void rf_feed_read_items(struct rf_feed *feed, rf_feed_step *then);
/* Asks all replicas for a notice of the table's next write. */
void rf_feed_watch_table(struct rf_feed *feed, rf_feed_step *then);
void rf_feed_drop_reads(struct rf_feed *feed);

#endif
