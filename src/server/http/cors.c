#include "server/http/cors.h"

#include "base/assert.h"

#define REQUEST_HEADERS                                                                              \
    "Accept, Authorization, Cache-Control, Content-Type, Idempotency-Key, If-Match, If-None-Match, " \
    "Last-Event-ID, Pragma, Ringfort-Context, Ringfort-Stamp, Ringfort-TTL, baggage, traceparent, tracestate"
#define ANSWER_HEADERS                                                                             \
    "Allow, Date, ETag, Location, RateLimit, RateLimit-Policy, Retry-After, Ringfort-Context, "    \
    "Ringfort-Coordinator, Ringfort-Replicas, Ringfort-Time, Ringfort-TTL, WWW-Authenticate"
#define AGE_S "600" /* for which a browser remembers the permission */

void rf_cors_note(struct rf_exchange *exchange)
{
    const struct rf_addresses *known = &exchange->host->live.cors_origins;
    struct rf_slice            origin =
        known->n == 0 ? rf_slice(NULL, 0) : rf_http_header(exchange->request, "origin");
    for (uint32_t i = 0; i < known->n && origin.data != NULL && exchange->origin == 0; i++) {
        if (strcmp(known->list[i], "*") == 0 || rf_slice_is(origin, known->list[i])) {
            exchange->origin = (uint8_t)(i + 1);
        }
    }
}

bool rf_cors_is_preflight(const struct rf_exchange *exchange)
{
    return exchange->origin != 0 && exchange->request->method == RF_HTTP_OPTIONS &&
           rf_http_header(exchange->request, "access-control-request-method").data != NULL;
}

static void answer_preflight(struct rf_exchange *exchange)
{
    const struct rf_route *none = NULL;
    char                   methods[200];
    enum rf_rc             rc = rf_router_find(exchange->host->base.server->routes, RF_HTTP_OPTIONS,
                                               exchange->request->path, &none, methods);
    rf_assert(rc == RF_METHOD_NOT_ALLOWED); /* as for rf_receive_head */
    rf_exchange_answer(exchange, 200, NULL, rf_slice(NULL, 0),
                       &(struct rf_http_field){"Access-Control-Allow-Methods", methods});
}

const struct rf_route rf_cors_preflight = {.method = RF_HTTP_OPTIONS, .handler = answer_preflight};

void rf_cors_permit(const struct rf_exchange *exchange, struct rf_http_response *response)
{
    const struct rf_addresses *known = &exchange->host->live.cors_origins;
    /* Also without a permission: a cache must not give this answer to a page that has one. */
    if (known->n != 0) {
        rf_response_add(response, "Vary", "Origin");
    }
    if (exchange->origin == 0 ||
        exchange->origin > known->n) { /* a reload may have changed the list */
        return;
    }
    rf_response_add(response, "Access-Control-Allow-Origin", known->list[exchange->origin - 1]);
    if (exchange->route == &rf_cors_preflight) {
        rf_response_add(response, "Access-Control-Allow-Headers", REQUEST_HEADERS);
        rf_response_add(response, "Access-Control-Max-Age", AGE_S);
    } else {
        rf_response_add(response, "Access-Control-Expose-Headers", ANSWER_HEADERS);
    }
}
