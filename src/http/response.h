/* Writing HTTP/1.1 responses and problem+json. Thread: any. Blocks: no. */
#ifndef RF_HTTP_RESPONSE_H
#define RF_HTTP_RESPONSE_H

#include "base/buf.h"

#define RF_HTTP_FIELDS_MAX 16u

struct rf_http_field {
    const char *name;
    const char *value;
};

struct rf_http_response {
    uint16_t             status;
    const char          *content_type;  /* NULL without a body */
    const char          *date;          /* as in RFC 9110, 5.6.7; NULL: no such field */
    const char          *cache_control; /* NULL: no such field */
    struct rf_slice      body;
    struct rf_http_field fields[RF_HTTP_FIELDS_MAX]; /* further ones: rf_response_add */
    uint32_t             n_fields;
    bool                 keep_alive;
    bool                 keep_alive_asked; /* by an HTTP/1.0 client */
    bool
        flows; /* more of the body follows: it has no length, and ends with the connection or stream */
    bool head_only; /* answer to HEAD: the length of the body, but no body */
};

/* Appends a header field, unless its value is NULL or has a control character. Both texts are borrowed until the response is written. */
void        rf_response_add(struct rf_http_response *response, const char *name, const char *value);
void        rf_http_write(struct rf_buf *buf, const struct rf_http_response *response);
const char *rf_http_status_text(uint16_t status);

/* Appends problem+json (RFC 9457) of a result code. @param detail NULL: the code's text. @param extra further
 * members as JSON text, may be empty. */
void rf_problem_json(struct rf_buf *buf, enum rf_rc rc, const char *detail, const char *request_id,
                     struct rf_slice extra);

#endif
