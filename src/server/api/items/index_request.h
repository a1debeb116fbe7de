/* Parses the body of an index query. Thread: any. Blocks: no. */
#ifndef RF_SERVER_API_ITEMS_INDEX_REQUEST_H
#define RF_SERVER_API_ITEMS_INDEX_REQUEST_H

#include "base/buf.h"

#define RF_QUERY_LIMIT_DEFAULT 100u
#define RF_QUERY_LIMIT_MAX 1000u

struct rf_index_request {
    struct rf_slice where;         /* JSON text; it borrows the body */
    struct rf_buf   group, cursor; /* decoded; empty if not given */
    uint32_t        limit;
    bool            values, reverse, is_eventual;
};

/* Returns RF_OK; RF_BAD_JSON or RF_BAD_INDEX_QUERY with a message; or RF_NO_MEMORY. Call `fini` in any case. */
RF_CHECKED enum rf_rc rf_index_request_parse(struct rf_slice body, struct rf_index_request *request,
                                             char ret_why[256]);
void                  rf_index_request_fini(struct rf_index_request *request);

#endif
