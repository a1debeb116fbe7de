/* The parts of HTTP that a client needs: URLs, queries, and the head of an answer for the load generator. Thread: any. */
#ifndef RF_HTTP_CLIENT_H
#define RF_HTTP_CLIENT_H

#include "base/buf.h"
#include "base/rc.h"

/* Takes the address out of a URL that begins with `scheme`: "host:port" or "[host]:port". Without a port it is 7443.
 * False: the URL is not valid. */
bool rf_http_url_address(const char *url, const char *scheme, char ret_address[272]);

/* How the end of an answer's body is found (RFC 9112, 6.3). A node names the length, but a proxy may do otherwise. */
enum rf_http_framing { RF_HTTP_LENGTH, RF_HTTP_CHUNKED, RF_HTTP_UNTIL_CLOSE };

struct rf_http_head {
    size_t               size; /* bytes up to the body, with any interim answers (1xx) before it */
    size_t               status_at; /* offset of the three digits */
    uint16_t             status;
    enum rf_http_framing framing;
    uint64_t             length; /* with RF_HTTP_LENGTH */
};

/* Parses the head of the answer at the front of the bytes. RF_OK, RF_MORE, or RF_CORRUPT: they are no answer of HTTP/1. Thread: any. */
RF_CHECKED struct rf_result rf_http_parse_head(struct rf_slice      bytes,
                                               struct rf_http_head *ret_head);

/* Appends the text percent-encoded for a query. */
void rf_http_encode(struct rf_buf *buf, struct rf_slice text);

#endif
