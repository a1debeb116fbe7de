/* HTTP/1.1: requests come one after another, and so do their answers. */
#include <stdio.h>

#include "base/assert.h"
#include "server/http/connection.h"
#include "server/http/admit.h"
#include "server/http/crowd.h"

#define PIPELINE_MAX 64u      /* requests under way on one connection */
#define SKIP_MAX (64u * 1024) /* bytes of a refused request */

/* The request whose body comes: always the last one. NULL: there is none. */
static struct rf_exchange *incoming_of(const struct rf_http_conn *http)
{
    return http->last != NULL && http->last->incoming != NULL ? http->last : NULL;
}

/* ---- Answers ------------------------------------------------------------------------------ */

static void answer(struct rf_exchange *exchange, const struct rf_http_response *response)
{
    /* Straight to the connection when no earlier request still waits for its answer. */
    bool first = exchange->conn->first == exchange;
    rf_http_write(first ? rf_conn_out(exchange->conn->conn) : &exchange->response, response);
}

static void more(struct rf_exchange *exchange, struct rf_slice bytes)
{
    rf_assert(!exchange->keep_alive); /* the end of the connection is that of the answer */
    rf_buf_append_slice(&exchange->response, bytes);
}

/* Hands what the first exchange has of its answer to the connection. */
static void send_response(struct rf_exchange *exchange)
{
    struct rf_buf *out = rf_conn_out(exchange->conn->conn);
    rf_buf_append_slice(out, rf_buf_slice(&exchange->response));
    out->failed = out->failed || exchange->response.failed; /* which ends the connection */
    rf_buf_clear(&exchange->response);
}

/* Sends "100 Continue" when the client waits for it and all earlier requests are answered. */
static void send_continue(struct rf_http_conn *http)
{
    const struct rf_exchange *exchange = incoming_of(http);
    if (exchange != NULL && exchange->incoming->wants_continue && http->first == exchange) {
        exchange->incoming->wants_continue = false;
        rf_buf_append_str(rf_conn_out(http->conn), "HTTP/1.1 100 Continue\r\n\r\n");
    }
}

static void send_ready(struct rf_http_conn *http)
{
    while (http->first != NULL && http->first->done) {
        struct rf_exchange *exchange = http->first;
        send_response(exchange);
        for (uint32_t i = 0; i < exchange->n_refusals; i++) {
            rf_buf_append_slice(rf_conn_out(http->conn), rf_crowd_refusal(http->host));
        }
        rf_assert(http->n_refusals >= exchange->n_refusals);
        http->n_refusals -= exchange->n_refusals;
        http->no_more = http->no_more || !exchange->keep_alive;
        rf_exchange_end(exchange);
    }
    if (http->first != NULL && http->first->flows && http->first->response.size != 0) {
        send_response(http->first);
    }
    send_continue(http);
}

/* ---- Refusal ------------------------------------------------------------------------------ */

void rf_http1_end(struct rf_exchange *exchange)
{
    exchange->keep_alive = false;
    exchange->conn->no_more = true;
    exchange->conn->started_us = 0;
    rf_conn_linger(exchange->conn->conn); /* the client may still be sending what is refused */
}

/* Answers the request that comes in with a problem; the connection is closed after it.
 * @param head of the request, as far as it has come. */
static void refuse(struct rf_http_conn *http, struct rf_slice head, enum rf_rc rc,
                   const char *detail)
{
    struct rf_exchange *exchange = incoming_of(http);
    if (exchange != NULL) {
        rf_receive_forget(exchange);
    } else {
        exchange = rf_exchange_new(http);
        if (exchange == NULL) {
            http->no_more = true;
            rf_conn_abort(http->conn, "no memory");
            return;
        }
        rf_receive_peek(exchange, head);
    }
    rf_http1_end(exchange);
    rf_exchange_problem(exchange, rc, detail, NULL);
}

static void end(struct rf_http_conn *http)
{
    if (incoming_of(http) != NULL) {
        refuse(http, rf_slice(NULL, 0), RF_BAD_REQUEST, "the connection ends within the body");
    }
}

static void drain(struct rf_http_conn *http)
{
    if (http->rests_until_us != 0 && !http->host->base.server->ended) {
        /* Requests may wait in the socket. To close it with unread bytes would reset the connection. */
        rf_conn_linger(http->conn);
        rf_conn_read_ahead(http->conn);
    }
    bool waits =
        http->rests_until_us != 0 && http->first == NULL && rf_conn_kept(http->conn).size != 0;
    /* Another member may have sent a write that has not arrived yet. The 503 ahead of it says that nothing was done. */
    bool warns = http->is_member && http->host->drained && http->first == NULL && !http->no_more &&
                 !http->host->base.server->ended;
    if (incoming_of(http) != NULL || waits || warns) {
        refuse(http, rf_conn_kept(http->conn), RF_DRAINING, NULL);
    }
    http->no_more = true;
}

static void check_time(struct rf_http_conn *http, uint64_t now_us)
{
    const struct rf_exchange *exchange = incoming_of(http);
    uint64_t limit_us = rf_receive_limit_us(http, exchange == NULL ? NULL : exchange->incoming);
    if (http->started_us != 0 && !http->no_more && now_us - http->started_us > limit_us) {
        refuse(http, rf_conn_kept(http->conn), RF_REQUEST_TIMEOUT, NULL);
    }
}

/* ---- Bodies ------------------------------------------------------------------------------- */

/* Copies the head, because the request's slices point into it, and prepares to receive the body. */
static void begin_body(struct rf_exchange *exchange, struct rf_slice head)
{
    enum rf_rc rc = rf_receive_begin(exchange, head);
    if (rc != RF_OK) {
        rf_http1_end(exchange);
        rf_exchange_problem(exchange, rc, NULL, NULL);
    }
}

/* RF_OK: the body is complete. RF_MORE. Else it is refused. */
static enum rf_rc take_content(struct rf_exchange *exchange, struct rf_slice bytes,
                               size_t *ret_used)
{
    struct rf_incoming *incoming = exchange->incoming;
    struct rf_buf      *body = &incoming->body;
    if (!incoming->request.chunked) {
        uint64_t left = incoming->request.content_length - body->size;
        *ret_used = bytes.size < left ? bytes.size : (size_t)left;
        rf_buf_append(body, bytes.data, *ret_used);
        return *ret_used == left ? RF_OK : RF_MORE;
    }
    enum rf_rc rc = rf_chunked_take(&incoming->chunked, bytes, incoming->max, body, ret_used).rc;
    enum rf_rc grown = rf_receive_grow(exchange);
    return grown != RF_OK ? grown : rc;
}

static size_t take_body(struct rf_http_conn *http, struct rf_slice bytes)
{
    struct rf_exchange *exchange = incoming_of(http);
    size_t              used = 0;
    rf_assert(exchange != NULL && !exchange->done); /* nothing comes behind it before its body */
    enum rf_rc rc = take_content(exchange, bytes, &used);
    exchange->incoming->wants_continue = false; /* the client did not wait */
    if (rc == RF_MORE) {
        return used;
    }
    if (rc != RF_OK) {
        refuse(http, rf_slice(NULL, 0), rc,
               rc == RF_BAD_REQUEST
                   ? "the body is not valid chunked encoding, although Transfer-Encoding says so"
               : rc == RF_OVERLOADED ? rf_admit_refusal(http->host)
                                     : NULL);
        return bytes.size;
    }
    http->no_more = !exchange->keep_alive;
    http->started_us = 0;
    rf_receive_handle(exchange);
    return used;
}

/* ---- Heads -------------------------------------------------------------------------------- */

/* Answers a request whose head is not accepted. A small body is skipped: a new connection would cost more than all
 * requests that are refused. Returns the bytes used. */
static size_t refuse_head(struct rf_exchange *exchange, struct rf_slice bytes, enum rf_rc rc,
                          const char *detail)
{
    struct rf_http_conn          *http = exchange->conn;
    const struct rf_http_request *request = exchange->request;
    uint64_t                      size = request->head_size + request->content_length;
    /* A client that waits for "100 Continue" may or may not send its body after a refusal. So that body cannot be skipped. */
    bool body_follows = !request->expect_continue;
    if (http->only_refused || request->chunked ||
        (size > bytes.size && (!body_follows || size > SKIP_MAX))) {
        rf_http1_end(exchange);
        size = bytes.size;
    }
    http->skip = size > bytes.size ? size - bytes.size : 0;
    if (http->skip != 0) {
        rf_conn_linger(
            http->conn); /* if the connection ends, the client gets the answer all the same */
    }
    http->started_us = 0;
    rf_exchange_problem(exchange, rc, detail, NULL);
    return size < bytes.size ? (size_t)size : bytes.size;
}

/* Answers that the node has too much to do, after the answers to all earlier requests. */
static void answer_refusal(struct rf_http_conn *http)
{
    http->host->clients->by_class[5]++;
    rf_outcomes_add(&http->host->clients->outcomes, RF_OVERLOADED);
    if (http->last != NULL) {
        http->last->n_refusals++;
        http->n_refusals++;
    } else {
        http->idle_us = rf_loop_now(&http->host->base.loop).mono_us;
        rf_buf_append_slice(rf_conn_out(http->conn), rf_crowd_refusal(http->host));
    }
}

static bool is_for_items(const struct rf_http_conn *http, const struct rf_http_request *request)
{
    const struct rf_route *route = NULL;
    char                   no_detail[200];
    return rf_router_find(http->host->base.server->routes, request->method, request->path, &route,
                          no_detail) == RF_OK &&
           route->right == RF_RIGHT_ITEMS;
}

/* When the node has too much to do, a request for items waits. If there is still no room after the wait, this refuses it with a
 * prepared 503, which costs little. Returns the bytes used. 0: it is let in, or waits, or needs an answer of its own. */
static size_t turn_away(struct rf_http_conn *http, const struct rf_http_request *request,
                        struct rf_slice bytes)
{
    enum rf_verdict verdict = rf_crowd_judge(http);
    uint64_t        size = request->head_size + request->content_length;
    /* The prepared 503 has a body, keeps the connection open, and has no CORS fields. The request must have a known length. */
    bool fits_prepared = request->keep_alive && !request->keep_alive_asked && !request->chunked &&
                         !request->expect_continue && request->method != RF_HTTP_HEAD &&
                         http->host->live.cors_origins.n == 0;
    if (verdict == RF_VERDICT_SERVE || http->only_refused || !is_for_items(http, request)) {
        return 0;
    }
    if (verdict == RF_VERDICT_WAIT) {
        rf_crowd_rest(http);
        return 0;
    }
    if (!fits_prepared || size > SKIP_MAX) {
        return 0; /* rf_receive_head refuses it */
    }
    http->for_items = true;
    http->started_us = 0;
    http->skip = size > bytes.size ? size - bytes.size : 0;
    answer_refusal(http);
    return size < bytes.size ? (size_t)size : bytes.size;
}

/* Takes one request, or its head, off the front. Returns the bytes used, 0 when more must come. */
static size_t take_head(struct rf_http_conn *http, struct rf_slice bytes)
{
    struct rf_http_request request;
    char                   detail[200] = "";
    /* Some clients send an empty line behind a body (RFC 9112, 2.2). The connection stays idle. */
    if (bytes.size >= 2 && memcmp(bytes.data, "\r\n", 2) == 0 && !http->skipped_line) {
        http->skipped_line = true;
        http->head_seen = 0;
        http->started_us = 0;
        return 2;
    }
    if (http->started_us == 0) {
        http->started_us = rf_loop_now(&http->host->base.loop).mono_us;
    }
    if (http->head_seen != 0 && !rf_http_decidable(bytes, &http->head_seen)) {
        return 0;
    }
    enum rf_rc rc = rf_http_parse(bytes, &request).rc;
    http->head_seen = rc == RF_MORE ? bytes.size : 0;
    if (rc == RF_MORE) {
        return 0;
    }
    http->skipped_line = false;
    size_t used = rc == RF_OK ? turn_away(http, &request, bytes) : 0;
    if (used != 0 || http->rests_until_us != 0) {
        return used;
    }
    struct rf_exchange *exchange = rc == RF_OK ? rf_exchange_new(http) : NULL;
    if (exchange == NULL) {
        refuse(http, bytes, rc == RF_OK ? RF_NO_MEMORY : rc, NULL);
        return bytes.size;
    }
    uint64_t size = request.head_size + request.content_length;
    bool     whole = !request.chunked && size <= bytes.size;
    rc = rf_receive_head(exchange, &request, detail);
    http->for_items = exchange->route != NULL && exchange->route->right == RF_RIGHT_ITEMS;
    if (rc != RF_OK) {
        http->no_more = !request.keep_alive;
        return refuse_head(exchange, bytes, rc, detail[0] == 0 ? NULL : detail);
    }
    if (!whole) {
        begin_body(exchange, rf_slice(bytes.data, request.head_size));
        return request.head_size;
    }
    http->no_more = !request.keep_alive;
    http->started_us = 0;
    exchange->body = rf_slice(bytes.data + request.head_size, (size_t)request.content_length);
    rf_receive_handle(exchange);
    return (size_t)size;
}

bool rf_http1_is_full(const struct rf_http_conn *http)
{
    bool relays = http->last != NULL && http->last->relayed && !http->last->done;
    return relays || http->n_exchanges + http->n_refusals >= PIPELINE_MAX ||
           http->held + rf_conn_backlog(http->conn) > RF_HOLD_MAX;
}

static size_t receive(struct rf_http_conn *http, struct rf_slice bytes)
{
    size_t used = 0;
    http->receiving = true;
    if (http->skip != 0) {
        used = http->skip < bytes.size ? (size_t)http->skip : bytes.size;
        http->skip -= used;
    }
    while (used < bytes.size && !http->no_more) {
        struct rf_slice rest = rf_slice(bytes.data + used, bytes.size - used);
        bool            body = incoming_of(http) != NULL;
        if (!body && rf_http1_is_full(http)) {
            http->paused = true;
            rf_conn_pause(http->conn);
            break;
        }
        size_t taken = body ? take_body(http, rest) : take_head(http, rest);
        if (taken == 0) {
            break;
        }
        used += taken;
    }
    http->receiving = false;
    if (used != 0 && incoming_of(http) == NULL && !http->no_more && rf_crowd_lasts(http)) {
        rf_crowd_rest(http); /* its next requests gather in the socket */
    }
    if (http->rests_until_us != 0 && !http->paused) {
        http->paused = true;
        rf_conn_pause(http->conn);
    }
    send_continue(http);
    rf_exchange_count(http);
    return http->no_more ? bytes.size : used;
}

static void fini(struct rf_http_conn *http)
{
    (void)http;
}

const struct rf_protocol rf_http1 = {
    .in_order = true,
    .receive = receive,
    .answer = answer,
    .more = more,
    .send = send_ready,
    .end = end,
    .drain = drain,
    .check_time = check_time,
    .fini = fini,
};
