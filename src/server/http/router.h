/* The table of routes. It decides about 404 and 405, the credential that a request needs, and the size of its body.
 * To add a route, add a row to server/api/routes.c, and a handler. Thread: any. Blocks: no. */
#ifndef RF_SERVER_HTTP_ROUTER_H
#define RF_SERVER_HTTP_ROUTER_H

#include "http/request.h"

#define RF_CAPTURES_MAX 2u

struct rf_exchange;

enum rf_right {
    RF_RIGHT_NONE, /* everybody, without a credential */
    RF_RIGHT_ITEMS,
    RF_RIGHT_MONITOR, /* status and metrics */
    RF_RIGHT_BACKUP,
    RF_RIGHT_ADMIN, /* calls that change something are logged */
};

/* Requests of a class share their limits (admit.h). */
enum rf_class {
    RF_CLASS_SMALL, /* bodies of some kilobytes */
    RF_CLASS_ITEM,  /* bodies with a value */
    RF_CLASS_ROWS, /* bodies with rows of a backup, or the cursor of a feed. They are too many for the audit log */
};

struct rf_route {
    enum rf_http_method method; /* a row for GET serves HEAD, too */
    const char
        *path; /* "{…}" stands for one part of a path that is not empty; NULL: not in the table */
    enum rf_right right;
    enum rf_class class;
    const char *media; /* media type of its answers; NULL: the Accept header is ignored */
    void (*handler)(struct rf_exchange *exchange);

    /* What GET /openapi.json and docs/rest.md contain about it. Fields are names out of the table in
     * server/api/fields.c, with a space between them, and with '!' behind those that a request must have.
     * NAME:WORD chooses one of several meanings of a name. */
    const char
        *id; /* operationId. Generated clients name their functions after it, so it never changes */
    const char
        *shape; /* type of a successful JSON answer (server/api/shapes.c); NULL: it is no JSON */
    const char *summary;
    const char *text;    /* more sentences; NULL: none */
    const char *query;   /* fields; NULL: none */
    const char *headers; /* fields; NULL: none */
    const char *body;    /* fields of a JSON object, or a media type; NULL: none */
    const char *example; /* of the body */
    const char *answer;  /* example of the body of a successful answer; NULL: it has none */
    uint16_t    status;  /* of a successful answer; 0: 200 */
    const uint8_t
        *errors; /* enum rf_rc, the last one is 0: without those that every route has; NULL: none */
    bool only_reads; /* a POST whose body is a question */
    bool spreads;    /* it answers 202 while some members lack the change */
    bool audited;    /* a GET that is logged like the calls that change something */
    /* For If-Match: * and If-None-Match: * on a route that can create its resource. NULL: it always exists. */
    bool (*exists)(const struct rf_exchange *exchange);
};

struct rf_routes {
    const struct rf_route *list;
    uint32_t               n;
};

/* A path may have the prefix /admin/v1/nodes/NAME/proxy, so that this member performs the request (relay.h). The other functions here
 * ignore the prefix. Returns NAME, which is empty without a prefix. */
struct rf_slice rf_router_member(struct rf_slice path);
/* The path without that prefix. */
struct rf_slice rf_router_own_path(struct rf_slice path);

/* The route of a method and a path. RF_OK; RF_ROUTE_NOT_FOUND, with a sentence that names the path that may be
 * meant; RF_METHOD_NOT_ALLOWED, with the methods that the path has ("GET, HEAD"). */
enum rf_rc rf_router_find(const struct rf_routes *routes, enum rf_http_method method,
                          struct rf_slice path, const struct rf_route **ret_route,
                          char ret_detail[200]);
/* The parts of the path that stand for the route's {…}, in their order; they borrow the path. */
void rf_router_capture(const struct rf_route *route, struct rf_slice path,
                       struct rf_slice ret_captured[RF_CAPTURES_MAX]);

#endif
