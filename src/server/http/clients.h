/* A shard thread's state for its HTTP clients: listeners, connections, limits and counters. Thread: that shard thread; any thread may read `usage`. */
#ifndef RF_SERVER_HTTP_CLIENTS_H
#define RF_SERVER_HTTP_CLIENTS_H

#include "io/listener.h"
#include "server/host/shard/outcomes.h"
#include "server/http/usage.h"

#define RF_LISTED_TABLES 61u

#define RF_EVENT_READERS 32u /* per thread */
#define RF_UPDATE_BUCKETS 1024u

struct rf_exchange;
struct rf_http_conn;
struct rf_relay;
struct rf_http_watches;
struct rf_patch_queue;

/* The state of load shedding, which limits the number of concurrent item operations (crowd.h). */
struct rf_crowd {
    uint32_t inside;
    uint32_t max;       /* the current concurrency limit */
    uint64_t since_us;  /* when `max` was set */
    uint64_t worked_us; /* the loop's total busy time at `since_us` */
    uint64_t sum_us;    /* total latency of the operations that have completed since `since_us` */
    uint64_t n;         /* the number of those operations */
    bool     was_full;  /* the limit has been reached since `since_us` */
    uint64_t full_us;   /* when the limit was last reached */
    uint64_t refused;   /* requests rejected since the node started */

    struct rf_buf refusal; /* the complete, prepared 503 response */
    /* Paused connections, in the order in which their pauses end. */
    struct rf_http_conn *first, *last;
    uv_timer_t           rest;
    struct rf_http_conn *turn; /* the connection that is being read after its pause, or NULL */
    /* The thread was below its concurrency limit when it began to read the connection `turn`. */
    bool had_room;
};

/* The state of the last request that was rejected by a rate limit (quota.h). */
struct rf_quota {
    /* Values of the rate limit and Retry-After headers. */
    char     policy[128], state[128], retry[24];
    uint64_t refused; /* requests rejected since the node started */
};

/* A client of the server-sent event stream (events.h). */
struct rf_event_reader {
    struct rf_exchange *exchange; /* NULL if the entry is free */
    uint64_t            next;     /* number of the next log line to send */
    uint64_t            sent_us;  /* when something was last sent to the client */
};

/* Rate-limits the log lines about failed requests. */
struct rf_failure_log {
    uint64_t second;   /* the current second of the monotonic clock */
    uint32_t n_logged; /* lines logged in that second */
    uint64_t left_out; /* failures not logged since the last line */
};

/* The thread's queue of change log reads (api/items/log.c). */
struct rf_log_reads {
    struct rf_log_read *first, *last; /* the waiting reads */
    uint32_t            n_waiting, n_running;
};

/* The thread's queues of atomic updates, and their counters (patch_queue.h). */
struct rf_updates {
    struct rf_patch_queue *queues[RF_UPDATE_BUCKETS];
    /* Requests whose idempotency key already had a recorded outcome. `replays` counts retries of the same request, and `conflicts` counts
     * reuses of the key for a different request. */
    uint64_t replays, conflicts;
    /* Since the node started: the number of updates, and the number of conditional writes that applied them. One write may apply several
     * updates. */
    uint64_t count, writes;
};

struct rf_clients {
    struct rf_quota        quota;
    struct rf_listener     listener;
    struct rf_listener     local; /* the unix socket; only the first shard has one */
    bool                   has_local;
    struct rf_event_reader readers[RF_EVENT_READERS];
    uv_timer_t             readers_timer;
    /* One limiter for status 500, and one for all other failures, which may be far more frequent. */
    struct rf_failure_log failures[2];
    /* The limiters of credential_report.c, which count by the minute. */
    struct rf_failure_log refused_certificates, expiring_certificates;
    /* Hashes of the expiring certificates that were logged, each with the hour in which that happened. */
    uint64_t             logged_certificates[64];
    struct rf_http_conn *conns;
    uint32_t             n_conns;
    /* Requests that are still running after their clients disconnected. */
    struct rf_exchange *orphans;
    struct rf_exchange *spares; /* finished exchanges whose memory is kept for reuse */
    uint32_t            n_spares;
    uv_timer_t          sweep;
    /* When connections were last checked for timeouts, and when the next check is due. */
    uint64_t                swept_us, sweep_due_us;
    uint64_t                request_number;
    struct rf_usage         usage;
    struct rf_outcomes      outcomes;
    struct rf_crowd         crowd;
    struct rf_http_watches *watches; /* the long polls (watch.c) */
    struct rf_updates       updates;
    struct rf_log_reads     log_reads;
    /* Connections for forwarding requests to other nodes (relay.h). */
    struct rf_relay *relays;
    uint32_t         n_relays;
    uint64_t         helper; /* the node that executed the last forwarded request; 0 if none has */
    struct rf_buf    body;   /* scratch buffer for the response that is being built */
    struct rf_buf    audit_line;  /* scratch buffer for audit_lines.c */
    uint64_t         by_class[6]; /* responses by status class: 2xx, 3xx and so on */
    uint64_t         date_s;      /* the time in `date`, in seconds since the epoch */
    char             date[32];    /* for the Date header */

    /* For api/items/list.c: the mean row size in the last ordered listing, without and with values. */
    uint32_t listed_row_bytes[RF_LISTED_TABLES][2];
    bool     lacked_headroom; /* the last rejection by admit.c was for lack of memory headroom */
    /* The last check for timeouts ran very late, because the thread had stalled. */
    bool had_stalled;
};

#endif
