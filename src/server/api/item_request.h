/* An item request taken apart: from query and JSON body to checked fields. No exchange, no ring, no
 * clock: a pure function of its input, so that it can be tested and fuzzed alone.
 * Thread: any. Blocks: no. */
#ifndef RF_SERVER_API_ITEM_REQUEST_H
#define RF_SERVER_API_ITEM_REQUEST_H

#include "base/blob.h"
#include "base/buf.h"
#include "core/event.h"

#define RF_JSON_DEPTH_MAX 16u
#define RF_JSON_COMMAS_MAX 100u
#define RF_ITEM_ERRORS_MAX 16u /* further ones are left out */

enum rf_item_field {
    RF_FIELD_KEY,
    RF_FIELD_KEY_B64,
    RF_FIELD_TABLE,
    RF_FIELD_VALUE,
    RF_FIELD_TTL,
    RF_FIELD_W,
    RF_FIELD_R,
    RF_FIELD_CONSISTENCY,
    RF_FIELD_TIMESTAMP,
    RF_FIELD_CONTEXT,
    RF_FIELD_EXPLAIN,
    RF_FIELD_WAIT,
    RF_FIELD_AFTER,
    RF_FIELD_OP,
    RF_FIELD_NEW_TTL,
    RF_FIELD_RETURN,
};

/* The value that the response to an update has. The numbers are part of the hash in completion records, so they must not change. */
enum rf_item_return { RF_RETURN_NEW, RF_RETURN_OLD, RF_RETURN_NONE, RF_RETURN_NUMBER };

/* Collects the problems of a request, so that one answer can name them together. */
struct rf_item_request {
    enum rf_client_kind kind;
    uint64_t            max_value_bytes;
    struct rf_buf       key;
    struct rf_blob *blob; /* room for the key, then the value, which is taken last; one reference */
    size_t          value_size;
    char            table[64]; /* "" : default */
    bool            strong, explain;
    uint8_t         quorum;       /* 0: the table's */
    uint64_t        ttl_s;        /* 0: the table's */
    uint64_t        timestamp_ms; /* 0: the server stamps */
    struct rf_buf   context;      /* text; empty: none was given */
    uint64_t        wait_ms;      /* for a change; 0: the client does not wait */
    char            after[34];    /* the version that it knows; "": none */
    bool            batch;        /* one operation of a batch: all fields are in the body */
    bool            raw;          /* the value came as it is: there is no JSON body */
    bool            update;       /* a PATCH: a PUT whose raw value goes to the table's plugin */
    uint64_t        new_ttl_s;    /* of an item that the update makes; 0: the table's */
    enum rf_item_return returns;
    bool                library_only; /* for tests: no short cut around the JSON library */
    uint32_t            given;        /* a bit for each enum rf_item_field */
    uint32_t            from_query;   /* those of them that the query gave */
    uint32_t            n_errors;
    struct rf_buf       errors;      /* JSON array items: {"pointer", "detail"} */
    enum rf_rc          rc;          /* RF_OK while nothing else than `errors` is wrong */
    char                detail[256]; /* "" : the code's text */
    bool elsewhere; /* this node cannot use the table; others may (server/http/relay.h) */
};

/* Query and, for PUT and DELETE, body (a DELETE needs none). What both give must be the same, else
 * RF_BAD_REQUEST. The problems are in rc, detail and errors. The caller calls fini. */
void rf_item_parse(struct rf_item_request *item, struct rf_slice query, struct rf_slice body);
/* Takes a field from the path or a header. To be called before rf_item_parse: query and body may repeat it. */
void rf_item_take(struct rf_item_request *item, enum rf_item_field field, struct rf_slice text);
/* Takes the bytes of the value, in place of a JSON body. */
void rf_item_take_raw(struct rf_item_request *item, struct rf_slice value);
bool rf_item_given(const struct rf_item_request *item, enum rf_item_field field);
/* The name of the request's table. */
static inline const char *rf_item_table(const struct rf_item_request *item)
{
    return item->table[0] == 0 ? "default" : item->table;
}
/* One more {"pointer", "detail"}; `field` is the member's or parameter's name. */
void rf_item_error(struct rf_item_request *item, const char *field, const char *text);
void rf_item_fini(struct rf_item_request *item);

#endif
