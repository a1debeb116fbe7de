/* Lets requests in, whatever the version of HTTP. The head is checked first: route, credential, media type and size.
 * The server keeps the body only after that, and only within the budget. */
#include <stdio.h>

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "server/http/access.h"
#include "server/http/admit.h"
#include "server/http/audit.h"
#include "server/http/audit_lines.h"
#include "server/http/connection.h"
#include "server/http/cors.h"
#include "server/http/crowd.h"
#include "server/http/quota.h"
#include "server/http/relay.h"

/* Bytes that a body without a length reserves ahead in the budget. More than RF_HOLD_FREE, which is never refused. */
#define GROW_STEP (2 * RF_HOLD_FREE)

/* ---- Heads -------------------------------------------------------------------------------- */

bool rf_receive_has_room(const struct rf_exchange *exchange, uint64_t size)
{
    uint64_t own = rf_exchange_own_bytes(exchange->conn);
    bool     counts =
        own > RF_HOLD_FREE || (size != 0 && exchange->conn->held + own + size > RF_HOLD_FREE);
    return rf_admit_has_room(exchange->host,
                             counts && size <= RF_HOLD_FREE ? RF_HOLD_FREE + 1 : size);
}

static enum rf_rc check_access(struct rf_exchange *exchange, char ret_detail[200])
{
    enum rf_rc rc = rf_access_check(exchange, ret_detail);
    if (rc == RF_UNAUTHENTICATED || rc == RF_FORBIDDEN) {
        rf_audit_refusal(exchange);
    }
    return rc;
}

/* Clients from OpenAPI Generator accept only the first JSON type among a route's responses, which may be that of its errors or of siblings. */
static bool is_acceptable(const struct rf_http_request *request, const struct rf_route *route)
{
    if (route->media == NULL || rf_http_accepts(request, route->media)) {
        return true;
    }
    return strcmp(route->media, "application/json") != 0 &&
           (rf_http_accepts(request, "application/problem+json") ||
            (route->right == RF_RIGHT_ITEMS && rf_http_accepts(request, "application/json")));
}

static enum rf_rc accept_head(struct rf_exchange *exchange, char ret_detail[200])
{
    const struct rf_http_request *request = exchange->request;
    struct rf_shard_host         *host = exchange->host;
    enum rf_rc rc = rf_router_find(host->base.server->routes, request->method, request->path,
                                   &exchange->route, ret_detail);
    if (rc == RF_METHOD_NOT_ALLOWED && rf_cors_is_preflight(exchange)) {
        exchange->route = &rf_cors_preflight;
        ret_detail[0] = 0;
        rc = RF_OK;
    }
    if (rc != RF_OK) {
        return rc;
    }
    const struct rf_route *route = exchange->route;
    if (route->right == RF_RIGHT_ITEMS && rf_crowd_refuses(exchange->conn)) {
        host->clients->crowd.refused++;
        return RF_OVERLOADED;
    }
    rc = check_access(exchange, ret_detail);
    if (rc == RF_FORBIDDEN && route->right >= RF_RIGHT_BACKUP) {
        rf_audit_call(exchange);
    }
    if (rc == RF_OK && route->right == RF_RIGHT_ITEMS) {
        rc = rf_quota_role(exchange, ret_detail);
    }
    if (rc != RF_OK) {
        return rc;
    }
    if (!is_acceptable(request, route)) {
        snprintf(ret_detail, 200,
                 "the Accept header excludes %s, the only media type of this route", route->media);
        return RF_NOT_ACCEPTABLE;
    }
    /* The part would be stored as the whole (RFC 9110, 14.5). */
    if ((request->method == RF_HTTP_PUT || request->method == RF_HTTP_POST ||
         request->method == RF_HTTP_PATCH) &&
        rf_http_header(request, "content-range").data != NULL) {
        snprintf(ret_detail, 200, "a write cannot have a Content-Range: send the whole content");
        return RF_BAD_REQUEST;
    }
    if (request->content_length > rf_admit_body_max(host, route)) {
        size_t at = (size_t)snprintf(ret_detail, 200, "the body may have at most %llu bytes",
                                     (unsigned long long)rf_admit_body_max(host, route));
        if (route->class == RF_CLASS_ITEM) {
            snprintf(ret_detail + at, 200 - at, "; limits.max_value is %lld",
                     (long long)host->live.max_value_bytes);
        }
        return RF_TOO_LARGE;
    }
    if (!rf_receive_has_room(exchange, request->content_length)) {
        snprintf(ret_detail, 200, "%s", rf_admit_refusal(host));
        return RF_OVERLOADED;
    }
    return RF_OK;
}

/* Is it the small hex digits of a field of traceparent? An id must not be all zeroes. */
static bool is_trace_field(const uint8_t *digits, size_t n, bool is_id)
{
    bool zero = true;
    for (size_t i = 0; i < n; i++) {
        if (!((digits[i] >= '0' && digits[i] <= '9') || (digits[i] >= 'a' && digits[i] <= 'f'))) {
            return false;
        }
        zero = zero && digits[i] == '0';
    }
    return !(is_id && zero);
}

/* "00-TRACE-PARENT-FLAGS" (W3C Trace Context). Later versions may have more fields behind it. An invalid header is ignored as a whole. */
static void take_trace(struct rf_exchange *exchange)
{
    struct rf_slice parent = rf_http_header(exchange->request, "traceparent");
    const uint8_t  *at = parent.data;
    if (parent.size < 55 || at[2] != '-' || at[35] != '-' || at[52] != '-') {
        return;
    }
    bool ends = parent.size == 55 || (at[55] == '-' && memcmp(at, "00", 2) != 0);
    if (ends && is_trace_field(at, 2, false) && memcmp(at, "ff", 2) != 0 &&
        is_trace_field(at + 3, 32, true) && is_trace_field(at + 36, 16, true) &&
        is_trace_field(at + 53, 2, false) && !rf_http_repeats(exchange->request, "traceparent")) {
        memcpy(exchange->trace, at + 3, 32);
    }
}

enum rf_rc rf_receive_head(struct rf_exchange *exchange, const struct rf_http_request *request,
                           char ret_detail[200])
{
    exchange->request = request;
    exchange->method = request->method;
    exchange->keep_alive = request->keep_alive;
    exchange->keep_alive_asked = request->keep_alive_asked;
    rf_assert(exchange->conn != NULL && exchange->route == NULL);
    rf_cors_note(exchange);
    take_trace(exchange);
    enum rf_rc rc = accept_head(exchange, ret_detail);
    if (exchange->conn->only_refused && exchange->host->drained) {
        ret_detail[0] = 0;
        return RF_DRAINING;
    }
    if (exchange->conn->only_refused) {
        rf_http_explain_refusal(exchange->conn, ret_detail);
        return RF_OVERLOADED;
    }
    return rc;
}

void rf_receive_peek(struct rf_exchange *exchange, struct rf_slice head)
{
    struct rf_http_request request;
    char                   no_detail[200];
    rf_http_peek(head, &request);
    exchange->method = request.method == RF_HTTP_HEAD ? RF_HTTP_HEAD : RF_HTTP_OTHER;
    (void)rf_router_find(exchange->host->base.server->routes, request.method, request.path,
                         &exchange->route, no_detail);
}

/* ---- Bodies ------------------------------------------------------------------------------- */

static void free_incoming(struct rf_incoming *incoming)
{
    if (incoming != NULL) {
        rf_buf_fini(&incoming->head);
        rf_buf_fini(&incoming->body);
        rf_mem_free(incoming);
    }
}

void rf_receive_forget(struct rf_exchange *exchange)
{
    free_incoming(exchange->incoming);
    exchange->incoming = NULL;
}

enum rf_rc rf_receive_begin(struct rf_exchange *exchange, struct rf_slice head)
{
    rf_assert(exchange->incoming == NULL && exchange->route != NULL);
    uint64_t own = exchange->conn->protocol->in_order ? 0 : sizeof(struct rf_incoming) + head.size;
    if (own != 0 && !rf_receive_has_room(exchange, own + exchange->request->content_length)) {
        return RF_OVERLOADED;
    }
    struct rf_incoming *incoming = exchange->incoming = RF_NEW(struct rf_incoming);
    if (incoming == NULL) {
        return RF_NO_MEMORY;
    }
    incoming->max = rf_admit_body_max(exchange->host, exchange->route);
    incoming->own = own;
    incoming->since_us = rf_loop_now(&exchange->host->base.loop).mono_us;
    rf_buf_append_slice(&incoming->head, head); /* the request's slices point into it */
    rf_buf_reserve(&incoming->body, exchange->request->content_length);
    if (incoming->head.failed || incoming->body.failed) {
        rf_receive_forget(exchange);
        return RF_NO_MEMORY;
    }
    enum rf_rc rc = rf_http_parse(rf_buf_slice(&incoming->head), &incoming->request).rc;
    rf_assert(rc == RF_OK && incoming->request.head_size == head.size);
    exchange->request = &incoming->request;
    incoming->wants_continue = incoming->request.expect_continue;
    rf_exchange_hold(exchange, own + incoming->request.content_length);
    return RF_OK;
}

enum rf_rc rf_receive_grow(struct rf_exchange *exchange)
{
    uint64_t size = exchange->incoming->own + exchange->incoming->body.size;
    if (size > exchange->held) {
        uint64_t held = size + GROW_STEP;
        if (!rf_admit_has_room(exchange->host, held - exchange->held)) {
            return RF_OVERLOADED;
        }
        rf_exchange_hold(exchange, held);
    }
    return RF_OK;
}

/* Reads If-Match and If-None-Match. Reads evaluate them with their answer, and writes of items in an agreement of the replicas. The other
 * routes change resources that have no entity tag, so that is done here. */
static enum rf_rc take_precondition(struct rf_exchange *exchange, char ret_detail[200])
{
    const struct rf_route *route = exchange->route;
    const char            *why = "";
    if (route == &rf_cors_preflight) {
        return RF_OK;
    }
    enum rf_rc rc = rf_precondition_parse(exchange->request, &exchange->precondition, &why).rc;
    if (exchange->precondition != NULL && route->method != RF_HTTP_GET &&
        route->right != RF_RIGHT_ITEMS &&
        rf_precondition_evaluate(exchange->precondition,
                                 route->exists == NULL || route->exists(exchange),
                                 rf_slice_str("")) != RF_PRECONDITION_HOLDS) {
        rc = RF_PRECONDITION_FAILED;
        why = "the condition does not hold; this resource has no ETag, so only * can match";
    }
    if (rc != RF_OK) {
        snprintf(ret_detail, 200, "%s", why);
    }
    return rc;
}

void rf_receive_handle(struct rf_exchange *exchange)
{
    const struct rf_route *route = exchange->route;
    struct rf_incoming    *incoming = exchange->incoming;
    enum rf_rc             rc = RF_OK;
    char                   detail[200] = "";
    rf_assert(exchange->request != NULL);
    rf_timing_start(exchange);
    if (incoming != NULL) {
        rc = check_access(exchange, detail); /* it may have been revoked meanwhile */
        exchange->body = rf_buf_slice(&incoming->body);
        exchange->incoming = NULL;
    }
    rf_exchange_hold(exchange, 0);
    if (route->path != NULL) {
        rf_router_capture(route, exchange->request->path, exchange->captured);
    }
    if (route->right >= RF_RIGHT_BACKUP && route->class != RF_CLASS_ROWS &&
        (route->method != RF_HTTP_GET || route->audited)) {
        rf_audit_call(exchange);
        rc = rc == RF_OK ? rf_audit_admin(exchange, detail) : rc;
    }
    if (rc == RF_OK) {
        rc = take_precondition(exchange, detail);
    }
    struct rf_slice member = rf_router_member(exchange->request->path);
    if (rc != RF_OK) {
        rf_exchange_problem(exchange, rc, detail[0] == 0 ? NULL : detail, NULL);
    } else if (member.size != 0 &&
               !rf_slice_is(member, exchange->host->base.server->config.node.name)) {
        rf_relay_proxy(exchange, member);
    } else {
        route->handler(exchange);
    }
    free_incoming(incoming);
}

uint64_t rf_receive_limit_us(const struct rf_http_conn *http, const struct rf_incoming *incoming)
{
    const struct rf_live *live = &http->host->live;
    uint64_t              limit_ms = (uint64_t)live->header_timeout_ms;
    if (incoming != NULL) {
        limit_ms += (uint64_t)live->body_timeout_ms + incoming->body.size * 1000 / RF_SLOWEST_RATE;
    }
    return limit_ms * 1000;
}
