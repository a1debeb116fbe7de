/* The parameters of a request's query, decoded. Requests that name a key have item_request.h instead, since their body may give the
 * same fields. Thread: any. Blocks: no. */
#ifndef RF_SERVER_API_QUERY_H
#define RF_SERVER_API_QUERY_H

#include "http/request.h"

#define RF_QUERY_FIELDS_MAX 12u

struct rf_query {
    uint32_t n_fields;
    struct rf_query_field {
        const char     *name;
        uint32_t        count;
        struct rf_slice value;
    } fields[RF_QUERY_FIELDS_MAX];
    uint8_t bytes[RF_HTTP_TARGET_MAX];
};

/* @param fields those that may occur, usually the `query` of the route
 * RF_OK; RF_NOT_FOUND: the text has another one; RF_BAD_QUERY: it is malformed; RF_NO_MEMORY. */
RF_CHECKED struct rf_result rf_query_parse(struct rf_query *query, const char *fields,
                                           struct rf_slice text);

/* How often the parameter is given. Here and below, `name` must be one of the fields. */
uint32_t rf_query_count(const struct rf_query *query, const char *name);
/* Its last value, with a 0 behind it; empty if it is not given. */
struct rf_slice rf_query_text(const struct rf_query *query, const char *name);
/* These leave `*value` as it is if the parameter is not given. False: it is not of that type. */
RF_CHECKED bool rf_query_bool(const struct rf_query *query, const char *name, bool *value);
RF_CHECKED bool rf_query_number(const struct rf_query *query, const char *name, uint64_t *value);
/* Exactly 16 digits. */
RF_CHECKED bool rf_query_hex64(const struct rf_query *query, const char *name, uint64_t *value);
/* Up to `max` bytes in hex; none if the parameter is not given. */
RF_CHECKED bool rf_query_hex(const struct rf_query *query, const char *name, size_t max,
                             uint8_t *bytes, size_t *size);

#endif
