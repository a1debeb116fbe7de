/* The state of a client's connection, and what it needs from its version of HTTP. Shared by the files of this folder: connection.c
 * opens and closes it, http1.c and http2.c take requests from its bytes and make bytes of answers, receive.c lets
 * requests in, exchange.c keeps them, operations.c runs them. Thread: that of the host. */
#ifndef RF_SERVER_HTTP_CONNECTION_H
#define RF_SERVER_HTTP_CONNECTION_H

#include "http/chunked.h"
#include "server/http/exchange.h"

/* A request whose head is accepted and whose body has not come whole with it. */
struct rf_incoming {
    struct rf_http_request request; /* its slices point into `head` */
    struct rf_buf          head;
    struct rf_buf          body;
    uint64_t               max; /* bytes of the body, as the limits were at its start */
    uint64_t
        own; /* bytes beside the body that count in the budget: with HTTP/2 a connection has many heads */
    uint64_t          since_us;
    struct rf_chunked chunked;        /* HTTP/1.1 */
    bool              wants_continue; /* the client waits for "100 Continue" */
};

/* A version of HTTP. All functions may end the connection. */
struct rf_protocol {
    /* Requests take effect in their order, as far as a client can see it, and so are they answered. Else an answer leaves as soon
     * as it is ready. */
    bool in_order;
    /* Takes requests from the bytes; returns how many bytes are used (as on_data of io/conn.h). */
    size_t (*receive)(struct rf_http_conn *http, struct rf_slice bytes);
    /* Takes the answer over, as bytes or in the exchange's `response`. */
    void (*answer)(struct rf_exchange *exchange, const struct rf_http_response *response);
    /* Takes over more of an answer that flows; the last bytes when the exchange is `done`. */
    void (*more)(struct rf_exchange *exchange, struct rf_slice bytes);
    /* Sends the answers that are ready, as far as the client takes them, and ends their exchanges. */
    void (*send)(struct rf_http_conn *http);
    /* The client sends no more: refuses requests that have come in part. */
    void (*end)(struct rf_http_conn *http);
    /* Takes no further request, and refuses those that have come in part: the node stops, or the connection idles. */
    void (*drain)(struct rf_http_conn *http);
    /* Refuses requests that take too long to come in. Called about once a second. */
    void (*check_time)(struct rf_http_conn *http, uint64_t now_us);
    /* Frees what it has for the connection. */
    void (*fini)(struct rf_http_conn *http);
};

extern const struct rf_protocol rf_http1;
extern const struct rf_protocol rf_http2;
/* Prepares a connection for HTTP/2. False without memory. */
bool rf_http2_begin(struct rf_http_conn *http);

struct rf_http_conn {
    struct rf_shard_host     *host;
    struct rf_conn           *conn;
    const struct rf_protocol *protocol;
    struct rf_http2_session  *http2;           /* http2.c; NULL: HTTP/1.1 */
    struct rf_http_conn      *next, *previous; /* of the host */
    /* Requests that are not answered yet, in their order (exchange.c). */
    struct rf_exchange *first, *last;
    uint32_t            n_exchanges, n_waiting; /* operations that wait */
    uint32_t            n_reads;                /* running reads and updates of items */
    uint64_t            answer_size;            /* expected size of a read's answer */
    uint64_t unsent; /* bytes of answers that `protocol` keeps until the client takes them */
    /* The request that comes in. */
    uint64_t
        started_us; /* since when its head comes, with HTTP/1.1 also its body; 0: none comes in */
    size_t   head_seen;    /* HTTP/1.1: bytes of an incomplete head that have been looked at */
    bool     skipped_line; /* HTTP/1.1: an empty line has come before that head */
    uint64_t skip;         /* HTTP/1.1: bytes of a refused request's body that are still to come */
    /* While the node has too much to do (crowd.h). */
    uint64_t             rests_until_us; /* 0: it does not rest */
    struct rf_http_conn *next_resting, *previous_resting;
    uint32_t             n_refusals; /* that wait for the answers to earlier requests */
    bool                 for_items;  /* HTTP/1.1: its last request was for items */
    bool                 has_waited; /* HTTP/2: since its last request that was let in */
    /* What it holds (admit.h). */
    uint64_t held;     /* by exchanges and the request that comes in */
    uint64_t counted;  /* in the budget of all */
    char     role[64]; /* as its certificate has it; "": it has shown none */
    /* When that certificate expires, by the wall clock; 1: it is revoked; 0: there is none. */
    uint64_t role_end_ms;
    /* When credential_report.c next looks at that expiry; 0: with the first request. */
    uint64_t expiry_check_ms;
    char last_table[64]; /* whose definition the client has last asked for (api/admin/tables.c) */
    /* Its life (connection.c). */
    struct rf_address *address; /* where it counts (addresses.h); NULL: nowhere */
    uint32_t           uid;     /* of the client, when is_local */
    bool     is_local;     /* it came through the unix socket, from root or the server's user */
    bool     address_full; /* the reason of only_refused: too many from its address */
    bool     ready;        /* the handshake is done */
    bool     is_member;    /* it brings requests of another node's clients: relay.h */
    bool     only_refused; /* too many for this node, or it stops: gets a 503, then is closed */
    bool     paused;       /* no further request is read until it holds less */
    bool     receiving;    /* protocol->receive runs: there may be more requests in its bytes */
    bool     ended;        /* the client will send no more, and waits for its answers */
    bool     no_more;      /* no further request is read at all; closed after the last answer */
    uint64_t idle_us;      /* since when no request is under way */
    uint64_t reading_us;   /* when the client last read a part of its answers */
    size_t   backlog;      /* bytes that waited for the client at that time */
};

/* --- connection.c */
/* For how long a client may leave its answers unread: less when memory or time is short. */
uint64_t rf_http_patience_us(const struct rf_http_conn *http);

/* --- operations.c */
/* The reply to an operation of an exchange. */
void rf_http_reply(struct rf_shard_host *host, const struct rf_reply *reply);
/* Starts the operations that no longer have to wait. */
void rf_operations_start_waiting(struct rf_http_conn *http);
/* Marks the operations of a batch that have not begun as done, so that they never start. */
void rf_operations_cut_batch(struct rf_exchange *exchange);
/* The exchange leaves its connection, for which its operations count no longer. */
void rf_operations_uncount(const struct rf_exchange *exchange);

/* --- exchange.c */
/* Frees an exchange that has neither a connection nor a running operation. */
void rf_exchange_free(struct rf_exchange *exchange);
/* The budget of all clients is used up: answers with a 503 and closes the connection. Drops its further requests,
 * because each would read a value that cannot be sent. */
void rf_exchange_refuse_all(struct rf_exchange *exchange);
/* A new exchange, last in order. NULL without memory. */
struct rf_exchange *rf_exchange_new(struct rf_http_conn *http);
/* The exchange is over: its answer is sent, or the client does not want it any more. What the machine still works on is
 * completed without it. */
void rf_exchange_end(struct rf_exchange *exchange);
/* Frees the exchanges that still ran when their clients went, and the spare ones. To be called when the threads have ended and all connections are closed. */
void rf_exchange_free_all(struct rf_shard_host *host);
/* Bytes that the exchange holds for its client from now on. */
void rf_exchange_hold(struct rf_exchange *exchange, uint64_t bytes);
/* Call it after an answer is ready or bytes were sent. Sends ready answers, starts waiting operations, and resumes
 * reading or closes the connection. */
void rf_exchange_go_on(struct rf_http_conn *http);
/* The connection ends: frees its exchanges, but for those that the machine still works on. */
void rf_exchange_leave(struct rf_http_conn *http);
/* Updates the connection's bytes in the memory budget of all clients (admit.h). */
void rf_exchange_count(struct rf_http_conn *http);

/* --- receive.c */
/* Checks everything that the head decides: route, credential, media type, size and room for the body. Returns RF_OK, or the
 * problem for the answer. ret_detail "": use the code's text. */
enum rf_rc rf_receive_head(struct rf_exchange *exchange, const struct rf_http_request *request,
                           char ret_detail[200]);
/* Finds the route of a head that is not complete or is refused, as far as it has one: problems of writes name their outcome. */
void rf_receive_peek(struct rf_exchange *exchange, struct rf_slice head);
/* Returns whether limits.client_memory has room for a new request that will hold `size` bytes. The first 32 KiB of a connection do not count. */
bool rf_receive_has_room(const struct rf_exchange *exchange, uint64_t size);
/* Bytes of the connection's exchanges themselves, as far as they count: with HTTP/2 a client can have many small ones for a long time. */
uint64_t rf_exchange_own_bytes(const struct rf_http_conn *http);
/* Makes exchange->incoming for the body that comes. Copies the head. RF_OK, RF_NO_MEMORY; with HTTP/2 also RF_OVERLOADED,
 * when the budget has no room for the head. */
enum rf_rc rf_receive_begin(struct rf_exchange *exchange, struct rf_slice head);
/* A body without a length has grown: RF_OK, or RF_OVERLOADED when there is no room for more. */
enum rf_rc rf_receive_grow(struct rf_exchange *exchange);
/* Hands the request to its handler; its body has come, if it has one. The exchange may be gone afterwards. */
void rf_receive_handle(struct rf_exchange *exchange);
/* Drops exchange->incoming, if there is one. */
void rf_receive_forget(struct rf_exchange *exchange);
/* How long a request may take to come in. @param incoming NULL: only its head. */
uint64_t rf_receive_limit_us(const struct rf_http_conn *http, const struct rf_incoming *incoming);

/* --- http1.c */
/* Must the next request wait, because the connection has too many under way, or holds too much? */
bool rf_http1_is_full(const struct rf_http_conn *http);
/* Nothing behind this request is read: where it ends is not known, or no more is wanted. */
void rf_http1_end(struct rf_exchange *exchange);

/* Names the limit that a connection with `only_refused` has exceeded. */
void rf_http_explain_refusal(const struct rf_http_conn *http, char ret_detail[200]);

#endif
