/* The command line's HTTP client, on libcurl: one request at a time, on a connection that is kept. Thread: one. Blocks: yes. */
#ifndef RF_CLI_CLIENT_HTTP_CLIENT_H
#define RF_CLI_CLIENT_HTTP_CLIENT_H

#include "base/buf.h"
#include "base/error.h"

/* Whom the client trusts, and how it proves who it is. Each may be NULL; all are borrowed. */
struct rf_http_access {
    const char *ca; /* PEM file; NULL: the system's authorities */
    const char *token;
    const char *cert, *key; /* PEM files; without `key` the key is in `cert` */
    const char *member;     /* the node that is asked passes each request on to this one */
};

struct rf_http_client {
    void                    *curl, *multi; /* of libcurl; a request makes those that are NULL */
    struct rf_http_exchange *exchange;     /* the open request; NULL: none */
    char                     address[272]; /* "host:port" or "[host]:port" */
    const char *socket_path; /* of a unix socket, which gets neither TLS nor the token; NULL: TCP */
    struct rf_http_access access;
    uint32_t              timeout_ms;  /* without any progress */
    uint64_t              deadline_us; /* by the monotonic clock; 0: none */
    /* Asked about once a second while a request waits; true ends it. May be NULL. */
    bool (*is_cancelled)(void);
};

/* One request. All of it is borrowed. */
struct rf_http_call {
    const char     *method, *target;
    struct rf_slice body;        /* data NULL: none */
    bool            sends_bytes; /* the body is application/octet-stream, not JSON */
    bool            gets_bytes;  /* so may that of a successful answer be */
    /* Headers, or NULL. They have only visible characters. */
    const char *idempotency_key, *if_match, *if_none_match;
};

struct rf_http_result {
    uint16_t status;         /* 0: there was no answer */
    uint32_t retry_after_s;  /* 0: the answer has no Retry-After */
    bool     sent;           /* false: no connection was made, so the server has done nothing */
    bool     names_replicas; /* it has Ringfort-Replicas, as a node's answer about an item does */
    uint64_t moved_us;       /* when the request began, or bytes of a body last came or went */
    char     etag[128];      /* without its quotes; "": there is none */
    struct rf_buf body;
};

/* @param url "https://host:port" or "unix:PATH"; it must outlive the client.
 * RF_OK; RF_INVALID_VALUE, RF_CONFIG_INVALID or RF_NO_MEMORY with a sentence. */
RF_CHECKED struct rf_result rf_http_client_init(struct rf_http_client *client, const char *url,
                                                struct rf_http_access access, uint32_t timeout_ms,
                                                struct rf_err *error);
void                        rf_http_client_fini(struct rf_http_client *client);
/* Further requests go to `url`. RF_OK; RF_INVALID_VALUE with a sentence. */
RF_CHECKED struct rf_result rf_http_client_point(struct rf_http_client *client, const char *url,
                                                 struct rf_err *error);

/* RF_OK whatever the status; RF_IO_ERROR with a sentence when there was no answer. The result's body is cleared first; the caller frees it. */
RF_CHECKED struct rf_result rf_http_client_do(struct rf_http_client     *client,
                                              const struct rf_http_call *call,
                                              struct rf_http_result *result, struct rf_err *error);

/* rf_http_client_do in parts, for a caller with two clients. Nothing is sent outside of rf_http_client_step, which keeps `result` current.
 * `result` and the call's body are borrowed until rf_http_client_end, and the client must not move until then. */
void rf_http_client_begin(struct rf_http_client *client, const struct rf_http_call *call,
                          struct rf_http_result *result);
/* Does what needs no waiting. False: the request has ended. */
bool rf_http_client_step(struct rf_http_client *client);
/* Waits until there is a step to make, or this time is over. */
void rf_http_client_wait(struct rf_http_client *client, uint64_t most_us);
/* Also gives up a request that has not ended. Results as of rf_http_client_do. */
struct rf_result rf_http_client_end(struct rf_http_client *client, struct rf_err *error);

/* A GET whose answer lasts until the server closes the connection. With status 200, `take` gets each piece of the body, and returns
 * whether it wants more. Another answer is in `result`. Results as of rf_http_client_do. */
RF_CHECKED struct rf_result rf_http_client_follow(struct rf_http_client *client, const char *target,
                                                  bool (*take)(struct rf_slice bytes, void *user),
                                                  void *user, struct rf_http_result *result,
                                                  struct rf_err *error);

#endif
