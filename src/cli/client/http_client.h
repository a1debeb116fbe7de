/* The CLI's HTTP client, built on libcurl: one request at a time, on a persistent connection. Thread: one. Blocks: yes. */
#ifndef RF_CLI_CLIENT_HTTP_CLIENT_H
#define RF_CLI_CLIENT_HTTP_CLIENT_H

#include "base/buf.h"
#include "base/error.h"

/* The CA that the client trusts, and its credentials. Each may be NULL, and all are borrowed. */
struct rf_http_access {
    const char *ca; /* PEM file; NULL: the system's CAs */
    const char *token;
    const char *cert, *key; /* PEM files; without `key` the key is in `cert` */
    const char *member;     /* the node to which the contacted node forwards each request */
    const char *token_file; /* where a rotated token is found */
    /* The content of `cert` and `key`, which is used instead of the files unless it is empty. */
    struct rf_slice cert_pem, key_pem;
};

#define RF_HTTP_ADDRESSES_MAX 32u

/* A set of socket addresses, as hashes. When it is full, it starts again. */
struct rf_http_addresses {
    uint64_t hashes[RF_HTTP_ADDRESSES_MAX];
    uint32_t n;
};

struct rf_http_client {
    /* libcurl's handles; a request creates them if they are NULL. */
    void                    *curl, *multi;
    struct rf_http_exchange *exchange;     /* the running request, or NULL */
    char                     address[272]; /* "host:port" or "[host]:port" */
    /* A Unix socket, which uses neither TLS nor the token. NULL means TCP. */
    const char           *socket_path;
    struct rf_http_access access;
    uint32_t              timeout_ms;  /* how long a request may make no progress */
    uint64_t              deadline_us; /* on the monotonic clock; 0: no deadline */
    /* Polled about once a second while a request waits. Returning true cancels the request. May be NULL. */
    bool (*is_cancelled)(void);
    /* A new connection skips these addresses of the host, unless it can reach no other. Borrowed; may be NULL. */
    struct rf_http_addresses *avoided;
    struct rf_http_addresses  dialed; /* the addresses that were tried for the current connection */
};

/* The description of one request. All pointers are borrowed. */
struct rf_http_call {
    const char     *method, *target;
    struct rf_slice body;           /* no body if its data is NULL */
    bool            sends_bytes;    /* the body is application/octet-stream, not JSON */
    bool            is_merge_patch; /* the body is application/merge-patch+json */
    bool            gets_bytes;     /* a successful response may be application/octet-stream */
    /* Values of request headers, or NULL. They must contain only visible characters. */
    const char *idempotency_key, *if_match, *if_none_match;
};

struct rf_http_result {
    uint16_t status;        /* 0 if there was no response */
    uint32_t retry_after_s; /* 0 if the response has no Retry-After */
    bool     sent;          /* false: no connection was made, so the server has done nothing */
    bool was_cut; /* the peer ended the TLS handshake, as a load balancer does whose node is down */
    bool names_replicas; /* has the header Ringfort-Replicas, as a node's item responses do */
    bool
        was_forwarded; /* has the header Ringfort-Coordinator: another node has performed the request */
    uint64_t      moved_us;  /* when the request started, or body bytes were last transferred */
    char          etag[128]; /* the ETag without its quotes, or empty */
    struct rf_buf body;
};

/* Initialises a client. Returns RF_OK, or RF_INVALID_VALUE, RF_CONFIG_INVALID or RF_NO_MEMORY with a message.
 * @param url "https://host:port" or "unix:PATH"; it must outlive the client */
RF_CHECKED struct rf_result rf_http_client_init(struct rf_http_client *client, const char *url,
                                                struct rf_http_access access, uint32_t timeout_ms,
                                                struct rf_err *error);
/* Closes the connection and frees the handles. A later request creates new ones. */
void rf_http_client_fini(struct rf_http_client *client);
/* Adds the current connection's address to client->avoided. */
void rf_http_client_avoid(const struct rf_http_client *client);
/* Sends future requests to `url`. Returns RF_OK, or RF_INVALID_VALUE with a message. */
RF_CHECKED struct rf_result rf_http_client_point(struct rf_http_client *client, const char *url,
                                                 struct rf_err *error);

/* Performs a request. Returns RF_OK for any HTTP status, or RF_IO_ERROR with a message if there was
 * no response. The result's body is cleared first, and the caller frees it. */
RF_CHECKED struct rf_result rf_http_client_do(struct rf_http_client     *client,
                                              const struct rf_http_call *call,
                                              struct rf_http_result *result, struct rf_err *error);

/* The non-blocking form of rf_http_client_do, for a caller that drives two clients. Data is sent only inside rf_http_client_step, which keeps
 * `result` up to date. `result` and the call's body are borrowed until rf_http_client_end, and the client struct must not move until then. */
void rf_http_client_begin(struct rf_http_client *client, const struct rf_http_call *call,
                          struct rf_http_result *result);
/* Advances the request without waiting. Returns false once it has ended. */
bool rf_http_client_step(struct rf_http_client *client);
/* Waits until rf_http_client_step has work to do, for at most `most_us`. */
void rf_http_client_wait(struct rf_http_client *client, uint64_t most_us);
/* Finishes the request, aborting it if it is still running. Returns as rf_http_client_do does. */
struct rf_result rf_http_client_end(struct rf_http_client *client, struct rf_err *error);

/* Performs a streaming GET, which lasts until the server closes the connection. With status 200, `take` gets each piece of the body,
 * and returns whether it wants more. Any other response goes to `result`. Returns as rf_http_client_do does. */
RF_CHECKED struct rf_result rf_http_client_follow(struct rf_http_client *client, const char *target,
                                                  bool (*take)(struct rf_slice bytes, void *user),
                                                  void *user, struct rf_http_result *result,
                                                  struct rf_err *error);

#endif
