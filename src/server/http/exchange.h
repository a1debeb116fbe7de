/* One HTTP request and its answer. A handler (server/api) finishes its exchange, at once or when an event brings the answer.
 * HTTP/1.1 sends the answers in the order of the requests; HTTP/2 sends each when it is ready. Thread: that of the host. */
#ifndef RF_SERVER_HTTP_EXCHANGE_H
#define RF_SERVER_HTTP_EXCHANGE_H

#include "http/request.h"
#include "http/response.h"
#include "server/host/shard_host.h"
#include "server/http/clients.h"
#include "server/http/precondition.h"
#include "server/http/router.h"
#include "server/http/timing.h"

#define RF_EXCHANGE_MAGIC 0x45584348u
#define RF_ITEM_OP_MAGIC 0x49544f50u
#define RF_PAGE_FIELDS 3u
#define RF_LIST_BYTES (8u * 1024) /* that the state of a listing holds, at most */

enum rf_op_state {
    RF_OP_WAITING, /* for earlier requests of the connection, or for room: see rf_exchange_run */
    RF_OP_RUNNING, /* the shard's machine has it */
    RF_OP_DONE,
};

/* One operation on one item. */
struct rf_item_op {
    uint32_t              magic;
    struct rf_exchange   *exchange;
    struct rf_client_op   client; /* for the machine; the row holds a reference to its blob */
    enum rf_op_state      state;
    uint64_t              token;
    uint64_t              item; /* rf_item_hash; of a listing, the token that it is watched by */
    uint64_t              started_us;
    uint64_t              entered_us; /* crowd.h */
    struct rf_plugin_use *conflict;   /* the table's plugin; one reference */
    bool                  siblings;   /* the table keeps them; else the latest write wins */
    bool                  weak; /* r= or w= below the table's quorum: "guarantee":"eventual" */
    bool                  raw;  /* a read is answered with the bytes of the value */
    bool             is_update; /* a task performs it, in place of the machine: patch_queue.h */
    struct rf_task  *task;      /* that task, until it is sent */
    struct rf_watch *watch;     /* the client waits for a change: watch.h. NULL: it does not */
    /* A conditional write reads the item first (api/items/conditional.c). `then` keeps the write, while `client` holds the read and
     * the write in turn. NULL: the operation is no conditional write. */
    struct rf_client_op *then;
    void (*on_reply)(struct rf_item_op *op, const struct rf_reply *reply);
    struct rf_pager *pager;              /* of a listing: api/pager.h; one block of memory */
    struct rf_buf    result;             /* of a listing: the page so far */
                                         /* In a batch: */
    const struct rf_item_op *after;      /* an earlier one on the same item; NULL: there is none */
    uint32_t                 audit_note; /* audit_lines.h */
    enum rf_rc               problem;    /* the error in its result; RF_OK: none */
    size_t                   result_at, result_size; /* in batch.results of the exchange */
};

/* How fast a client takes answers. */
struct rf_pace {
    uint64_t since_us; /* when it had taken 32 KiB more, or the first of them were ready */
    uint64_t bytes;    /* taken since */
};

/* The state of a handler that takes several steps by itself. Its exchange outlives the client until the handler answers. */
struct rf_work {
    void (*hurry)(
        struct rf_work *work); /* nothing is to be waited for any more; it does not answer */
    void (*free)(struct rf_work *work);
};

struct rf_exchange {
    uint32_t              magic;
    struct rf_shard_host *host;
    struct rf_http_conn  *conn;                     /* NULL when the client is gone */
    struct rf_exchange   *previous, *next;          /* on its connection, in order */
    struct rf_exchange   *next_orphan, **orphan_at; /* in clients.orphans of the host; else NULL */
    /* Operations on items: an array of n_ops. A handler with a single operation uses `one`. Later requests of the connection look
     * at them: they share a cache line with `next`. */
    struct rf_item_op *ops;
    uint32_t           n_ops;
    bool               done;
    bool is_own;  /* of the node, which neither counts nor frees it: rf_exchange_init_own */
    bool audited; /* the log gets its outcome */
    bool flows;   /* its answer has begun and is not done: events.h */
    bool waits;   /* for changes or events, as long as the client likes */
    struct {
        bool is; /* the operations are a batch: `ops` is on the heap */
        bool waits;
        bool elsewhere; /* it has a table that this node cannot use */
        bool
            lacks_line; /* the audit log has refused an operation, so no other member may perform it */
        uint32_t      n_begun; /* operations, from the first one on, that do not wait any more */
        uint32_t      n_running;
        uint32_t      n_over;  /* with a result */
        enum rf_rc    failure; /* of a restore's first row that has failed */
        struct rf_buf results; /* JSON, in the order in which the operations have ended */
    } batch;
    const struct rf_route        *route;           /* NULL: none was found */
    const struct rf_http_request *request;         /* valid until the handler returns */
    struct rf_slice               body;            /* valid until the handler returns */
    struct rf_slice     captured[RF_CAPTURES_MAX]; /* parts of the path for {…} of the route */
    enum rf_http_method method;
    enum rf_rc          problem; /* the error that this node has responded with; RF_OK: none */
    bool                keep_alive, keep_alive_asked;
    bool                limited; /* refused for a rate: clients.quota of the host says which */
    bool
        relayed; /* to another member; nothing behind it on its connection begins before its answer */
    uint64_t number;        /* of the thread's requests: for rf_exchange_id */
    char     principal[64]; /* id of the token; "" : none was asked for */
    uint64_t
        expires_ms; /* of its rights, by the wall clock: those of token or certificate, or when rights were revoked; 0: never */
    char    trace[33]; /* id of the trace that the request belongs to (traceparent); "": none */
    uint8_t origin;    /* of http.cors_origins: its index + 1; 0: none (cors.h) */
    struct rf_audit_notes  *audit;        /* audit_lines.h; NULL: it has none */
    struct rf_work         *work;         /* freed with the exchange; may be NULL */
    struct rf_precondition *precondition; /* If-Match and If-None-Match; NULL: neither */
    struct rf_incoming     *incoming;     /* connection.h; NULL: its body has come */
    struct rf_buf           response;     /* what could not be sent at once */
    struct {
        int32_t        id;
        size_t         n_sent;    /* bytes of `response` */
        size_t         n_skipped; /* of the body, after a refusal */
        struct rf_pace pace;
    } stream;            /* of HTTP/2 */
    uint32_t n_refusals; /* requests directly behind it that were turned away: see crowd.h */
    uint32_t places;     /* kept for its operations in the machine's queue */
    uint64_t held;       /* bytes that count for the connection until it is answered */
    struct rf_timing  timing;
    struct rf_item_op one;
    char              replicas[256]; /* names, for Ringfort-Replicas; "": not known */
    uint64_t          time_us;       /* for Ringfort-Time; 0: none */
    const char *context; /* for Ringfort-Context, until rf_exchange_answer returns; NULL: none */
    const char *ttl;     /* for Ringfort-TTL, likewise */
    const char
        *coordinator; /* for Ringfort-Coordinator, likewise: the member to which it was relayed */
    const struct rf_http_field
        *page_fields;           /* RF_PAGE_FIELDS more, for a file of the console; NULL: none */
    const struct rf_role *role; /* of the client; valid until the handler returns; NULL: none */
};

/* Finishes the exchange, unless it `flows`. @param field one more header field, or NULL; Retry-After and Ringfort-Replicas are
 * added where they belong. A successful answer to a read becomes 304 or 412 when the request's precondition does not hold for the
 * ETag in `field`. */
void rf_exchange_answer(struct rf_exchange *exchange, uint16_t status, const char *content_type,
                        struct rf_slice body, const struct rf_http_field *field);
/* Finishes it with application/json, and frees the body. */
void rf_exchange_json(struct rf_exchange *exchange, uint16_t status, struct rf_buf *body);
/* Ends the connection after the response if the error means that this node cannot reach a quorum. A client behind a TCP load balancer then gets
 * another node. rf_exchange_problem calls it. */
void rf_exchange_note_problem(struct rf_exchange *exchange, enum rf_rc rc);
/* What failed writes say of their outcome. */
#define RF_NOT_APPLIED "\"write_outcome\":\"not_applied\""
#define RF_OUTCOME_UNKNOWN "\"write_outcome\":\"unknown\""
/* Finishes it with problem+json. @param detail NULL: the code's text; with RF_METHOD_NOT_ALLOWED the methods
 * that are allowed. @param extra further members as JSON text; NULL: RF_NOT_APPLIED for a write of items, else
 * none. */
void rf_exchange_problem(struct rf_exchange *exchange, enum rf_rc rc, const char *detail,
                         const char *extra);
/* Logs a problem of the request, or of an operation of its batch. rf_exchange_problem calls it. Status 500 is an error, another 5xx
 * of an item a warning, each in at most ten lines per second and thread. All others have the level debug. */
void rf_exchange_log_problem(const struct rf_exchange *exchange, enum rf_rc rc, const char *detail,
                             const char *id);
/* The request id, for answers and log lines: that of the client's trace, or else the run of the server, thread, number.
 * Made only where it is used: most requests need none. */
void rf_exchange_id(const struct rf_exchange *exchange, char ret_id[40]);

/* Hands the exchange's operations to the machine; each reply comes through its on_reply. Pipelined requests take
 * effect in their order (RFC 9112, 9.3.2), as far as a client can see it: one for an item waits for earlier ones
 * on its connection for the same item, unless both only read. A batch waits until all earlier requests are answered, and later
 * ones wait for the batch; its own operations on one item run one after another. */
void rf_exchange_run(struct rf_exchange *exchange);
/* An operation of the batch has its result: begins with the next ones. */
void rf_exchange_run_more(struct rf_exchange *exchange);
/* Frees the operations: none is under way. */
void rf_exchange_drop_ops(struct rf_exchange *exchange);
/* The operation becomes another one on the same item. Takes its own reference to the blob. */
void rf_exchange_replace(struct rf_item_op *op, const struct rf_client_op *client);
/* In its on_reply, in place of an answer: hands the operation to the machine again. */
void rf_exchange_repeat(struct rf_item_op *op);
/* The task of an update has come back, and an answer of about this size follows. */
void rf_exchange_take_back(struct rf_item_op *op, uint64_t answer_size);
/* Prepares zeroed memory for operations on one item that no client waits for. They run one at a time in `one`, by rf_exchange_replace and
 * rf_exchange_repeat, until rf_exchange_drop_ops. @param item its table and key. False: no memory. */
bool rf_exchange_init_own(struct rf_exchange *exchange, struct rf_shard_host *host,
                          const struct rf_client_op *item);

/* Starts operations of such an exchange side by side; it needs only its `host`. The caller keeps the array, and calls
 * rf_exchange_drop_ops in any case. False: no memory, also for the blob of one of them. */
bool rf_exchange_run_own(struct rf_exchange *exchange, struct rf_item_op *ops, uint32_t n);

/* HTTPS for the clients of a shard's host. */
extern const struct rf_client_ops rf_http_ops;

#endif
