/* The `explain` object of an item's answer (docs/explain.md), from the record that comes with a reply.
 * Thread: any. Blocks: no. */
#ifndef RF_SERVER_API_ITEMS_EXPLAIN_JSON_H
#define RF_SERVER_API_ITEMS_EXPLAIN_JSON_H

#include "base/buf.h"
#include "core/event.h"

/* What the record does not have. */
struct rf_explain_request {
    const char         *id; /* of the request */
    enum rf_client_kind kind;
    bool                strong; /* GET */
    uint64_t            token;
    const char         *coordinator; /* this node's name */
    const char         *placement;   /* the table's plugin; NULL: not known */
    const char         *storage;     /* likewise */
    uint64_t            latency_us;
    uint64_t            now_ms; /* since the epoch: what has expired */
    /* The stored version of the answer's item, and how the answer has it. They differ for a client's timestamp. NULL: there is no item. */
    struct rf_version version;
    const char       *version_text;
};

/* Appends the object. Without a record, because all were in use, it has the member `unavailable`. Without memory,
 * to->failed is set. */
void rf_explain_json(struct rf_buf *to, const struct rf_explain_request *request,
                     const struct rf_reply *reply);

#define RF_VERSION_TEXT 34u /* bytes, with the NUL */

/* A version as clients see it: "hlc-writer", 16 hex digits each. */
void rf_version_text(char text[RF_VERSION_TEXT], const struct rf_version *version);

#endif
