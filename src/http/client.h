/* A small blocking HTTPS client for the CLI: one request at a time, the connection is kept.
 * Thread: one. Blocks: yes. */
#ifndef RF_HTTP_CLIENT_H
#define RF_HTTP_CLIENT_H

#include <openssl/ssl.h>

#include "base/buf.h"

struct rf_http_client {
    char address[272]; /* "host:port" or "[host]:port" */
    char host[256];    /* without brackets */
    char port[8];
    const char
        *socket_path; /* of a unix socket, which has no TLS; NULL: TCP. Borrowed from the URL */
    char token[256];  /* "" : no Authorization header; a unix socket never gets it */
    const char *idempotency_key; /* NULL: no such header; borrowed, visible characters only */
    const char *if_match, *if_none_match; /* the same */
    SSL_CTX    *context;
    bool        loads_system_roots; /* before its first connection with TLS */
    SSL        *ssl;
    int         fd; /* -1: not connected */
    uint32_t    timeout_ms;
};

struct rf_http_result {
    uint16_t      status;        /* 0: there was no answer */
    uint32_t      retry_after_s; /* 0: the answer has no Retry-After */
    bool          sent;          /* false: no connection was made, so the server has done nothing */
    bool          closes;        /* the answer has Connection: close */
    struct rf_buf body;
};

/* Takes the address out of a URL that begins with `scheme`: "host:port" or "[host]:port". Without a port it is 7443.
 * False: the URL is not valid. */
bool rf_http_url_address(const char *url, const char *scheme, char ret_address[272]);

/* @param url "https://host:port", or "unix:PATH", which must outlive the client. @param ca PEM file, NULL for the system's.
 * RF_OK; RF_INVALID_VALUE or RF_CONFIG_INVALID with a sentence. */
RF_CHECKED struct rf_result rf_http_client_init(struct rf_http_client *client, const char *url,
                                                const char *ca, const char *token,
                                                uint32_t timeout_ms, char ret_why[256]);
void                        rf_http_client_fini(struct rf_http_client *client);
/* Closes the connection; further requests go to `url`. RF_OK; RF_INVALID_VALUE with a sentence. */
RF_CHECKED struct rf_result rf_http_client_point(struct rf_http_client *client, const char *url,
                                                 char ret_why[256]);

/* One request. @param body data NULL: none. The result's body is cleared first; the caller frees
 * it. RF_OK whatever the status; RF_IO_ERROR with a sentence when there was no answer. */
RF_CHECKED struct rf_result rf_http_client_do(struct rf_http_client *client, const char *method,
                                              const char *target, struct rf_slice body,
                                              struct rf_http_result *result, char ret_why[256]);

/* A GET whose answer lasts until the server closes the connection. With status 200, `take` gets each piece of the body, and returns
 * whether it wants more. Another answer is in `result`. Results as of rf_http_client_do. */
RF_CHECKED struct rf_result rf_http_client_follow(struct rf_http_client *client, const char *target,
                                                  bool (*take)(struct rf_slice bytes, void *user),
                                                  void *user, struct rf_http_result *result,
                                                  char ret_why[256]);

/* How the end of an answer's body is found (RFC 9112, 6.3). A node names the length, but a proxy may do otherwise. */
enum rf_http_framing { RF_HTTP_LENGTH, RF_HTTP_CHUNKED, RF_HTTP_UNTIL_CLOSE };

struct rf_http_head {
    size_t               size; /* bytes up to the body, with any interim answers (1xx) before it */
    size_t               status_at; /* offset of the three digits */
    uint16_t             status;
    enum rf_http_framing framing;
    uint64_t             length; /* with RF_HTTP_LENGTH */
    uint32_t             retry_after_s;
    bool                 closes; /* the connection ends behind this answer */
};

/* Parses the head of the answer at the front of the bytes. RF_OK, RF_MORE, or RF_CORRUPT: they are no answer of HTTP/1. Thread: any. */
RF_CHECKED struct rf_result rf_http_parse_head(struct rf_slice      bytes,
                                               struct rf_http_head *ret_head);

/* Appends the text percent-encoded for a query. */
void rf_http_encode(struct rf_buf *buf, struct rf_slice text);

#endif
