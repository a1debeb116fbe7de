/* The headers If-Match and If-None-Match (RFC 9110, section 13). Pure functions. Thread: any. Blocks: no. */
#ifndef RF_SERVER_HTTP_PRECONDITION_H
#define RF_SERVER_HTTP_PRECONDITION_H

#include "http/request.h"

#define RF_TAG_SIZE 34u /* bytes of an entity tag without quotes, with the NUL */

struct rf_precondition;

enum rf_precondition_result {
    RF_PRECONDITION_HOLDS,
    RF_IF_MATCH_FAILS,      /* 412 */
    RF_IF_NONE_MATCH_FAILS, /* 304 for a read, else 412 */
};

/* Reads all lines of both headers. *ret_precondition is NULL when the request has none; else the caller frees it with rf_mem_free.
 * RF_OK, RF_NO_MEMORY, or RF_BAD_REQUEST with the reason, a constant. */
RF_CHECKED struct rf_result rf_precondition_parse(const struct rf_http_request *request,
                                                  struct rf_precondition      **ret_precondition,
                                                  const char                  **ret_why);

/* @param precondition NULL: none @param exists does the resource have a current representation?
 * @param tag its entity tag without quotes; empty: it has none */
enum rf_precondition_result rf_precondition_evaluate(const struct rf_precondition *precondition,
                                                     bool exists, struct rf_slice tag);

/* Equal for equal conditions, in whatever order their headers came. @param precondition may be NULL */
uint64_t rf_precondition_hash(const struct rf_precondition *precondition);

#endif
