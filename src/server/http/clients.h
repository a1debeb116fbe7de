/* What a shard's thread holds for its clients: listeners, connections, limits and counters. Thread: that of the host; any thread may
 * read `usage`. */
#ifndef RF_SERVER_HTTP_CLIENTS_H
#define RF_SERVER_HTTP_CLIENTS_H

#include "io/listener.h"
#include "server/http/usage.h"

#define RF_LISTED_TABLES 61u

#define RF_EVENT_READERS 32u /* per thread */
#define RF_UPDATE_BUCKETS 1024u

struct rf_exchange;
struct rf_http_conn;
struct rf_relay;
struct rf_http_watches;
struct rf_patch_queue;

/* Operations on items that the machine works on; crowd.h. */
struct rf_crowd {
    uint32_t inside;
    uint32_t max;       /* at a time */
    uint64_t since_us;  /* when `max` was set */
    uint64_t worked_us; /* by the thread's loop until then */
    uint64_t sum_us;    /* time that the operations took that were answered since */
    uint64_t n;         /* their number */
    bool     was_full;  /* since then */
    uint64_t full_us;   /* when it was full last */
    uint64_t refused;   /* requests, since the start of the node */

    struct rf_buf        refusal;      /* the whole answer */
    struct rf_http_conn *first, *last; /* connections that rest, in the order in which that ends */
    uv_timer_t           rest;
    struct rf_http_conn *turn;     /* the connection that is read now, after its rest; NULL: none */
    bool                 had_room; /* when that turn began */
};

/* The last refusal for a rate: quota.h. */
struct rf_quota {
    char     policy[128], state[128], retry[24]; /* header fields */
    uint64_t refused;                            /* requests, since the start of the node */
};

/* A client of events.h. */
struct rf_event_reader {
    struct rf_exchange *exchange; /* NULL: the entry is free */
    uint64_t            next;     /* number of the line that it gets next */
    uint64_t            sent_us;  /* when it last got something */
};

/* Limits the lines that the log gets about failed requests. */
struct rf_failure_log {
    uint64_t second;   /* of the monotonic clock */
    uint32_t n_logged; /* in that second */
    uint64_t left_out; /* since the last line */
};

/* api/items/log.c */
struct rf_log_reads {
    struct rf_log_read *first, *last; /* that wait */
    uint32_t            n_waiting, n_running;
};

/* patch_queue.h */
struct rf_updates {
    struct rf_patch_queue *queues[RF_UPDATE_BUCKETS];
    uint64_t               replays, conflicts; /* requests whose idempotency key had a completion */
    uint64_t               count, writes;      /* since the start of the node */
};

struct rf_clients {
    struct rf_quota        quota;
    struct rf_listener     listener;
    struct rf_listener     local; /* the unix socket; of the first shard only */
    bool                   has_local;
    struct rf_event_reader readers[RF_EVENT_READERS];
    uv_timer_t             readers_timer;
    /* Of status 500, and of the others, which may be many more. */
    struct rf_failure_log   failures[2];
    struct rf_http_conn    *conns;
    uint32_t                n_conns;
    struct rf_exchange     *orphans; /* their clients are gone, and they still run */
    struct rf_exchange     *spares;  /* memory of ended exchanges, for the next ones */
    uint32_t                n_spares;
    uv_timer_t              sweep;
    uint64_t                swept_us, sweep_due_us; /* the last sweep, and the next one */
    uint64_t                request_number;
    struct rf_usage         usage;
    struct rf_crowd         crowd;
    struct rf_http_watches *watches; /* watch.c */
    struct rf_updates       updates;
    struct rf_log_reads     log_reads;
    struct rf_relay        *relays; /* relay.h */
    uint32_t                n_relays;
    uint64_t helper;    /* the node that has performed the last request for this one; 0: none has */
    struct rf_buf body; /* scratch: of the response that is being made */
    struct rf_buf audit_line;  /* scratch: audit_lines.c */
    uint64_t      by_class[6]; /* answers: 2xx, 3xx, … */
    uint64_t      date_s;      /* since the epoch: the time in `date` */
    char          date[32];    /* for the Date header */

    /* Of api/items/list.c: the mean size of a row in the last ordered listing, without and with its value. */
    uint32_t listed_row_bytes[RF_LISTED_TABLES][2];
    bool     lacked_headroom; /* the cause of the last refusal of admit.c */
    bool     had_stalled;     /* before the last sweep */
};

#endif
