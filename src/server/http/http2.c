/* HTTP/2 (RFC 9113) with nghttp2: each stream is one exchange, and answers do not wait for each other. The head of a request
 * becomes the text of an HTTP/1.1 head, so that one strict parser decides for both versions what a request is.
 * README.md has the limits. */
#include <nghttp2/nghttp2.h>
#include <stdio.h>

#include "base/assert.h"
#include "base/mem.h"
#include "io/clock.h"
#include "server/http/admit.h"
#include "server/http/connection.h"
#include "server/http/crowd.h"

#define WINDOW                                                                                     \
    (1024 * 1024) /* bytes that a client may send ahead; bodies count in the budget, not here */
#define OUT_MAX                                                                                    \
    (64u * 1024) /* bytes that wait for the socket before answers stay with their exchanges */
#define FIELDS_MAX                                                                                 \
    (64u *                                                                                         \
     1024) /* bytes of a head, above which the connection ends; above 16 KiB the request is refused */
/* Bytes of a refused body. Some clients do not see the answer before they have sent their request, or fail when it is reset. */
#define SKIP_MAX (32u * 1024 * 1024)
/* What a client may waste: frames that carry no request cost 1, a request that it cancels 100, and each answer gives
 * 100 back. A client may cancel as many streams as it has had open at once, and at least 100. */
#define CANCELS_MIN 100u
#define REQUEST_WORTH 100u

struct rf_http2_session {
    nghttp2_session *session;
    struct rf_buf    method, path, fields; /* of the head that comes in */
    struct rf_buf    head;                 /* the same as text of HTTP/1.1 */
    struct rf_pace   pace;                 /* at which the client takes answers */
    uint32_t         credit, credit_max;
    bool             busy;   /* the library or a loop over exchanges runs: nothing is sent */
    bool             drains; /* further requests are refused */
    bool             over;   /* the client knows that the connection ends */
};

/* ---- Limits ------------------------------------------------------------------------------- */

/* Returns 0, or what ends the session. */
static int spend(struct rf_http2_session *http2, uint32_t cost)
{
    if (http2->credit < cost) {
        return NGHTTP2_ERR_CALLBACK_FAILURE;
    }
    http2->credit -= cost;
    return 0;
}

/* Raises the credit so that the client may cancel this many streams. */
static void allow_cancels(struct rf_http2_session *http2, uint32_t n_streams)
{
    uint32_t needed = (REQUEST_WORTH + 1) * n_streams;
    if (needed > http2->credit_max) {
        http2->credit += needed - http2->credit_max;
        http2->credit_max = needed;
    }
}

static void note_sent(struct rf_pace *pace, uint64_t now_us, uint64_t bytes)
{
    pace->bytes += bytes;
    if (pace->bytes >= RF_HOLD_FREE) {
        *pace = (struct rf_pace){.since_us = now_us};
    }
}

/* Returns whether the client neither takes the answer nor ends its request. An answer that the client does not limit may only wait for
 * those of other streams: then it counts whether the client takes anything. */
static bool is_left(const struct rf_exchange *exchange, uint64_t now_us)
{
    const struct rf_http2_session *http2 = exchange->conn->http2;
    int32_t                        window =
        nghttp2_session_get_stream_remote_window_size(http2->session, exchange->stream.id);
    bool     waits = window > 0 && exchange->stream.n_sent < exchange->response.size;
    uint64_t since_us = waits ? http2->pace.since_us : exchange->stream.pace.since_us;
    bool     gone =
        exchange->conn->ended &&
        exchange->stream.n_sent == exchange->response.size; /* it cannot end its request any more */
    return exchange->done && (gone || now_us - since_us > rf_http_patience_us(exchange->conn));
}

/* ---- Answers ------------------------------------------------------------------------------ */

/* The client has been sent away, or has ended the session. */
static void end_session(struct rf_http_conn *http)
{
    while (http->first != NULL) {
        rf_exchange_end(http->first);
    }
    http->unsent = 0;
    http->no_more = true;
    http->http2->over = true;
    rf_conn_close(http->conn, "");
}

static void send_frames(struct rf_http_conn *http)
{
    struct rf_http2_session *http2 = http->http2;
    if (http2->busy) {
        return;
    }
    http2->busy = true;
    int rc = nghttp2_session_send(http2->session);
    /* Not before the last answer, although the client would move to another node sooner: some clients read nothing behind it. */
    if (rc == 0 && http->no_more && http->first == NULL && !http2->over) {
        http2->over = true;
        rc = nghttp2_submit_goaway(http2->session, NGHTTP2_FLAG_NONE,
                                   nghttp2_session_get_last_proc_stream_id(http2->session),
                                   NGHTTP2_NO_ERROR, NULL, 0);
        rc = rc == 0 ? nghttp2_session_send(http2->session) : rc;
    }
    http2->busy = false;
    if (rc != 0) {
        rf_conn_abort(http->conn, nghttp2_strerror(rc));
    } else if (nghttp2_session_want_read(http2->session) == 0 &&
               nghttp2_session_want_write(http2->session) == 0) {
        end_session(http);
    }
}

static ssize_t offer_body(nghttp2_session *session, int32_t id, uint8_t *to, size_t max,
                          uint32_t *flags, nghttp2_data_source *source, void *user)
{
    const struct rf_exchange *exchange = source->ptr;
    size_t                    left = exchange->response.size - exchange->stream.n_sent;
    (void)session, (void)id, (void)to, (void)user;
    if (left == 0 && exchange->flows) {
        return NGHTTP2_ERR_DEFERRED;
    }
    *flags |=
        NGHTTP2_DATA_FLAG_NO_COPY | (left <= max && !exchange->flows ? NGHTTP2_DATA_FLAG_EOF : 0u);
    return (ssize_t)(left <= max ? left : max);
}

static int send_body(nghttp2_session *session, nghttp2_frame *frame, const uint8_t *head,
                     size_t size, nghttp2_data_source *source, void *user)
{
    struct rf_http_conn *http = user;
    struct rf_exchange  *exchange = source->ptr;
    uint64_t             now_us = rf_loop_now(&http->host->base.loop).mono_us;
    (void)session;
    if (rf_conn_backlog(http->conn) > OUT_MAX) {
        return NGHTTP2_ERR_WOULDBLOCK;
    }
    rf_assert(frame->data.padlen == 0 && size <= exchange->response.size - exchange->stream.n_sent);
    rf_buf_append(rf_conn_out(http->conn), head, 9);
    rf_buf_append(rf_conn_out(http->conn), exchange->response.data + exchange->stream.n_sent, size);
    exchange->stream.n_sent += size;
    http->unsent -= size;
    note_sent(&exchange->stream.pace, now_us, size);
    note_sent(&http->http2->pace, now_us, size);
    return 0;
}

static ssize_t send_bytes(nghttp2_session *session, const uint8_t *data, size_t size, int flags,
                          void *user)
{
    struct rf_http_conn *http = user;
    (void)session, (void)flags;
    rf_buf_append(rf_conn_out(http->conn), data, size);
    return (ssize_t)size;
}

static nghttp2_nv field(const char *name, const char *value)
{
    return (nghttp2_nv){(uint8_t *)(uintptr_t)name, (uint8_t *)(uintptr_t)value, strlen(name),
                        strlen(value), NGHTTP2_NV_FLAG_NONE};
}

static int submit(struct rf_exchange *exchange, const struct rf_http_response *response)
{
    nghttp2_nv            fields[RF_HTTP_FIELDS_MAX + 5];
    size_t                n = 0;
    char                  status[8];
    char                  length[24];
    nghttp2_data_provider body = {.source.ptr = exchange, .read_callback = offer_body};
    snprintf(status, sizeof(status), "%u", response->status);
    snprintf(length, sizeof(length), "%zu", response->body.size);
    fields[n++] = field(":status", status);
    if (response->date != NULL) {
        fields[n++] = field("date", response->date);
    }
    if (response->cache_control != NULL) {
        fields[n++] = field("cache-control", response->cache_control);
    }
    /* With 304 it would be the length of the item, and 204 has none (RFC 9110, 8.6). */
    if (response->status != 304 && response->status != 204 && !response->flows) {
        fields[n++] = field("content-length", length);
    }
    if (response->content_type != NULL) {
        fields[n++] = field("content-type", response->content_type);
    }
    for (uint32_t i = 0; i < response->n_fields; i++) {
        fields[n++] = field(response->fields[i].name, response->fields[i].value);
    }
    return nghttp2_submit_response(exchange->conn->http2->session, exchange->stream.id, fields, n,
                                   exchange->response.size == 0 ? NULL : &body);
}

/* Returns whether the client leaves so much unread that this answer is cancelled. Operations on items wait for the client before
 * they have an answer (exchange.c). */
static bool is_too_much(const struct rf_exchange *exchange, size_t size)
{
    const struct rf_http_conn *http = exchange->conn;
    bool of_items = exchange->route != NULL && exchange->route->right == RF_RIGHT_ITEMS;
    return !of_items && size > RF_HOLD_FREE &&
           http->unsent + rf_conn_backlog(http->conn) > RF_HOLD_MAX;
}

static void answer(struct rf_exchange *exchange, const struct rf_http_response *response)
{
    struct rf_http_conn     *http = exchange->conn;
    struct rf_http2_session *http2 = http->http2;
    uint64_t                 now_us = rf_loop_now(&http->host->base.loop).mono_us;
    size_t                   size = response->head_only ? 0 : response->body.size;
    bool                     too_much = is_too_much(exchange, size);
    rf_assert(exchange->stream.id > 0 && exchange->response.size == 0);
    if (!too_much) {
        rf_buf_append(&exchange->response, response->body.data, size);
    }
    if (too_much || exchange->response.failed || submit(exchange, response) != 0) {
        rf_buf_fini(&exchange->response);
        (void)nghttp2_submit_rst_stream(http2->session, NGHTTP2_FLAG_NONE, exchange->stream.id,
                                        too_much ? NGHTTP2_ENHANCE_YOUR_CALM
                                                 : NGHTTP2_INTERNAL_ERROR);
    }
    if (http->unsent == 0) {
        http2->pace = (struct rf_pace){.since_us = now_us};
    }
    exchange->stream.pace = (struct rf_pace){.since_us = now_us};
    http->unsent += exchange->response.size;
    http->no_more = http->no_more || !exchange->keep_alive;
}

static void more(struct rf_exchange *exchange, struct rf_slice bytes)
{
    struct rf_http_conn *http = exchange->conn;
    rf_assert(bytes.size != 0);
    rf_buf_consume(&exchange->response, exchange->stream.n_sent);
    exchange->stream.n_sent = 0;
    exchange->stream.pace =
        (struct rf_pace){.since_us = rf_loop_now(&http->host->base.loop).mono_us};
    if (http->unsent == 0) {
        http->http2->pace = exchange->stream.pace;
    }
    rf_buf_append_slice(&exchange->response, bytes);
    if (exchange->response.failed) {
        rf_conn_abort(http->conn, "no memory");
        return;
    }
    http->unsent += bytes.size;
    /* This fails when the stream waits for its window and not for bytes. */
    (void)nghttp2_session_resume_data(http->http2->session, exchange->stream.id);
}

/* ---- Requests ----------------------------------------------------------------------------- */

static void refuse(struct rf_exchange *exchange, enum rf_rc rc, const char *detail)
{
    rf_receive_forget(exchange);
    rf_exchange_problem(exchange, rc, detail, NULL);
}

static int on_begin_frame(nghttp2_session *session, const nghttp2_frame_hd *head, void *user)
{
    struct rf_http_conn *http = user;
    bool                 last = (head->flags & NGHTTP2_FLAG_END_STREAM) != 0;
    (void)session;
    switch (head->type) {
    case NGHTTP2_CONTINUATION:
        return 0;
    case NGHTTP2_HEADERS:
    case NGHTTP2_WINDOW_UPDATE:
        break;
    case NGHTTP2_DATA:
        if (head->length != 0 || last) {
            break;
        }
        return spend(http->http2, 1);
    default:
        return spend(http->http2, 1);
    }
    return 0;
}

static int on_begin_head(nghttp2_session *session, const nghttp2_frame *frame, void *user)
{
    struct rf_http_conn *http = user;
    (void)session, (void)frame;
    http->started_us = rf_loop_now(&http->host->base.loop).mono_us;
    rf_buf_clear(&http->http2->method);
    rf_buf_clear(&http->http2->path);
    rf_buf_clear(&http->http2->fields);
    return 0;
}

/* The authority stands for the Host field, which a client may send as well. */
static bool repeats_host(const struct rf_http2_session *http2, struct rf_slice name,
                         struct rf_slice value)
{
    struct rf_slice known = rf_buf_slice(&http2->fields);
    return rf_slice_is(name, "host") && known.size >= value.size + 8 &&
           memcmp(known.data, "host: ", 6) == 0 &&
           memcmp(known.data + 6, value.data, value.size) == 0 &&
           known.data[6 + value.size] == '\r';
}

static int on_field(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name_bytes,
                    size_t name_size, const uint8_t *value_bytes, size_t value_size, uint8_t flags,
                    void *user)
{
    struct rf_http2_session *http2 = ((struct rf_http_conn *)user)->http2;
    struct rf_slice          name = rf_slice(name_bytes, name_size);
    struct rf_slice          value = rf_slice(value_bytes, value_size);
    (void)session, (void)frame, (void)flags;
    if (rf_slice_is(name, ":method")) {
        rf_buf_append_slice(&http2->method, value);
    } else if (rf_slice_is(name, ":path")) {
        rf_buf_append_slice(&http2->path, value);
    } else if (rf_slice_is(name, ":scheme") || repeats_host(http2, name, value)) {
        return 0;
    } else {
        rf_buf_append_slice(&http2->fields,
                            rf_slice_is(name, ":authority") ? rf_slice_str("host") : name);
        rf_buf_append_str(&http2->fields, ": ");
        rf_buf_append_slice(&http2->fields, value);
        rf_buf_append_str(&http2->fields, "\r\n");
    }
    size_t size = http2->method.size + http2->path.size + http2->fields.size;
    return size <= FIELDS_MAX ? 0 : NGHTTP2_ERR_CALLBACK_FAILURE;
}

/* Parses the head that has come. */
static enum rf_rc parse(struct rf_http2_session *http2, struct rf_http_request *ret_request)
{
    struct rf_buf *head = &http2->head;
    rf_buf_clear(head);
    rf_buf_append_slice(head, rf_buf_slice(&http2->method));
    rf_buf_append_str(head, " ");
    rf_buf_append_slice(head, rf_buf_slice(&http2->path));
    rf_buf_append_str(head, " HTTP/1.1\r\n");
    rf_buf_append_slice(head, rf_buf_slice(&http2->fields));
    rf_buf_append_str(head, "\r\n");
    if (head->failed || http2->method.failed || http2->path.failed || http2->fields.failed) {
        return RF_NO_MEMORY;
    }
    enum rf_rc rc = rf_http_parse(rf_buf_slice(head), ret_request).rc;
    return rc == RF_MORE || (rc == RF_OK && ret_request->head_size != head->size) ? RF_BAD_REQUEST
                                                                                  : rc;
}

static int take_request(struct rf_http_conn *http, int32_t id, bool whole)
{
    struct rf_http2_session *http2 = http->http2;
    struct rf_http_request   request;
    char                     detail[200] = "";
    struct rf_exchange      *exchange = rf_exchange_new(http);
    if (exchange == NULL) {
        return NGHTTP2_ERR_CALLBACK_FAILURE;
    }
    exchange->stream.id = id;
    allow_cancels(http2, http->n_exchanges);
    nghttp2_session_set_stream_user_data(http2->session, id, exchange);
    enum rf_rc rc = parse(http2, &request);
    if (rc == RF_OK) {
        rc = rf_receive_head(exchange, &request, detail);
        rc = http2->drains ? RF_DRAINING : rc;
    } else {
        rf_receive_peek(exchange, rf_buf_slice(&http2->head));
    }
    exchange->keep_alive = !http->only_refused;
    if (rc == RF_OK && !whole) {
        rc = rf_receive_begin(exchange, rf_buf_slice(&http2->head));
        if (rc == RF_OVERLOADED) {
            snprintf(detail, 200, "%s", rf_admit_refusal(exchange->host));
        }
        rf_exchange_count(http); /* the next request of these bytes may have a body, too */
    }
    if (rc != RF_OK) {
        if (rc == RF_OVERLOADED && rf_crowd_is_full(http->host)) {
            rf_crowd_rest(http);
        }
        rf_exchange_problem(exchange, rc, detail[0] == 0 ? NULL : detail, NULL);
        return 0;
    }
    http->has_waited = false;
    if (whole) {
        rf_receive_handle(exchange);
    } else if (exchange->incoming->wants_continue) {
        nghttp2_nv status = field(":status", "100");
        return nghttp2_submit_headers(http2->session, NGHTTP2_FLAG_NONE, id, NULL, &status, 1,
                                      NULL);
    }
    return 0;
}

static int on_frame(nghttp2_session *session, const nghttp2_frame *frame, void *user)
{
    struct rf_http_conn *http = user;
    bool                 last = (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0;
    bool                 head = frame->hd.type == NGHTTP2_HEADERS;
    if (head) {
        http->started_us = 0;
    }
    if (head && frame->headers.cat == NGHTTP2_HCAT_REQUEST) {
        return take_request(http, frame->hd.stream_id, last);
    }
    if (last && (head || frame->hd.type == NGHTTP2_DATA)) { /* after the body, or trailers */
        struct rf_exchange *exchange =
            nghttp2_session_get_stream_user_data(session, frame->hd.stream_id);
        if (exchange != NULL && exchange->incoming != NULL) {
            rf_receive_handle(exchange);
        }
    }
    return 0;
}

static int on_body(nghttp2_session *session, uint8_t flags, int32_t id, const uint8_t *data,
                   size_t size, void *user)
{
    struct rf_exchange *exchange = nghttp2_session_get_stream_user_data(session, id);
    (void)flags, (void)user;
    if (exchange == NULL) {
        return 0;
    }
    if (exchange->incoming == NULL) { /* it was refused */
        exchange->stream.n_skipped += size;
        return exchange->stream.n_skipped <= SKIP_MAX
                   ? 0
                   : nghttp2_submit_rst_stream(session, NGHTTP2_FLAG_NONE, id, NGHTTP2_NO_ERROR);
    }
    struct rf_incoming *incoming = exchange->incoming;
    if (size > incoming->max - incoming->body.size) {
        refuse(exchange, RF_TOO_LARGE, NULL);
        return 0;
    }
    rf_buf_append(&incoming->body, data, size);
    if (incoming->body.failed) {
        refuse(exchange, RF_NO_MEMORY, NULL);
    } else if (rf_receive_grow(exchange) != RF_OK) {
        refuse(exchange, RF_OVERLOADED, rf_admit_refusal(exchange->host));
    }
    return 0;
}

static int on_stream_close(nghttp2_session *session, int32_t id, uint32_t error, void *user)
{
    struct rf_http_conn     *http = user;
    struct rf_http2_session *http2 = http->http2;
    struct rf_exchange      *exchange = nghttp2_session_get_stream_user_data(session, id);
    http->started_us = 0; /* a head with an error ends so */
    if (exchange == NULL) {
        return spend(http2, REQUEST_WORTH);
    }
    rf_assert(exchange->conn == http && exchange->stream.id == id);
    size_t left = exchange->response.size - exchange->stream.n_sent;
    rf_assert(left <= http->unsent);
    bool answered = exchange->done && left == 0 && error == NGHTTP2_NO_ERROR;
    bool waits = exchange->waits; /* to cancel it is the usual way to end such a request */
    http->unsent -= left;
    rf_exchange_end(exchange);
    if (!answered && !waits) {
        return spend(http2, REQUEST_WORTH);
    }
    http2->credit += REQUEST_WORTH;
    http2->credit = http2->credit < http2->credit_max ? http2->credit : http2->credit_max;
    return 0;
}

static size_t receive(struct rf_http_conn *http, struct rf_slice bytes)
{
    struct rf_http2_session *http2 = http->http2;
    rf_assert(!http2->busy);
    if (http2->over) {
        return bytes.size;
    }
    if (rf_crowd_is_full(http->host) && !http->has_waited) {
        rf_crowd_rest(http);
        http->has_waited = true;
        http->paused = true;
        rf_conn_pause(http->conn);
        return 0;
    }
    http->receiving = true;
    http2->busy = true;
    ssize_t used = nghttp2_session_mem_recv(http2->session, bytes.data, bytes.size);
    http2->busy = false;
    http->receiving = false;
    if (used < 0) {
        bool floods = used == NGHTTP2_ERR_CALLBACK_FAILURE || used == NGHTTP2_ERR_FLOODED;
        (void)nghttp2_session_terminate_session(http2->session, floods ? NGHTTP2_ENHANCE_YOUR_CALM
                                                                       : NGHTTP2_PROTOCOL_ERROR);
        send_frames(http);
        rf_conn_close(http->conn, nghttp2_strerror((int)used));
        return bytes.size;
    }
    if (http->rests_until_us != 0 && !http->paused) {
        http->paused = true;
        rf_conn_pause(http->conn);
    }
    rf_exchange_go_on(http);
    return bytes.size;
}

/* ---- Time --------------------------------------------------------------------------------- */

/* Refuses the requests whose bodies have not come, or only those that are late. */
static void refuse_incoming(struct rf_http_conn *http, enum rf_rc rc, const char *detail,
                            uint64_t late_at_us)
{
    rf_assert(!http->http2->busy);
    http->http2->busy = true; /* so that no exchange ends meanwhile */
    for (struct rf_exchange *at = http->first; at != NULL; at = at->next) {
        const struct rf_incoming *incoming = at->incoming;
        if (incoming != NULL && (late_at_us == 0 || late_at_us - incoming->since_us >
                                                        rf_receive_limit_us(http, incoming))) {
            refuse(at, rc, detail);
        }
    }
    http->http2->busy = false;
}

static void end(struct rf_http_conn *http)
{
    refuse_incoming(http, RF_BAD_REQUEST, "the connection ends within the body", 0);
}

static void drain(struct rf_http_conn *http)
{
    refuse_incoming(http, RF_DRAINING, NULL, 0);
    http->http2->drains = true;
    http->no_more = true;
    rf_exchange_go_on(http);
}

static void free_head(struct rf_http2_session *http2)
{
    rf_buf_fini(&http2->method);
    rf_buf_fini(&http2->path);
    rf_buf_fini(&http2->fields);
    rf_buf_fini(&http2->head);
}

static void check_time(struct rf_http_conn *http, uint64_t now_us)
{
    if (http->started_us == 0) {
        free_head(http->http2); /* it may have been large, and does not count in the budget */
    }
    if (http->first == NULL && http->started_us == 0) {
        return;
    }
    if (http->started_us != 0 && now_us - http->started_us > rf_receive_limit_us(http, NULL)) {
        rf_conn_close(http->conn, "the head of a request took too long");
        return;
    }
    refuse_incoming(http, RF_REQUEST_TIMEOUT, NULL, now_us);
    for (struct rf_exchange *at = http->first; at != NULL; at = at->next) {
        if (is_left(at, now_us)) {
            (void)nghttp2_submit_rst_stream(http->http2->session, NGHTTP2_FLAG_NONE, at->stream.id,
                                            NGHTTP2_CANCEL);
        }
    }
    rf_exchange_go_on(http);
}

/* ---- Life --------------------------------------------------------------------------------- */

static void fini(struct rf_http_conn *http)
{
    struct rf_http2_session *http2 = http->http2;
    nghttp2_session_del(http2->session);
    free_head(http2);
    rf_mem_free(http2);
    http->http2 = NULL;
}

const struct rf_protocol rf_http2 = {
    .in_order = false,
    .receive = receive,
    .answer = answer,
    .more = more,
    .send = send_frames,
    .end = end,
    .drain = drain,
    .check_time = check_time,
    .fini = fini,
};

static bool make_session(struct rf_http_conn *http)
{
    nghttp2_session_callbacks *callbacks = NULL;
    nghttp2_option            *option = NULL;
    bool made = nghttp2_session_callbacks_new(&callbacks) == 0 && nghttp2_option_new(&option) == 0;
    if (made) {
        nghttp2_session_callbacks_set_send_callback(callbacks, send_bytes);
        nghttp2_session_callbacks_set_send_data_callback(callbacks, send_body);
        nghttp2_session_callbacks_set_on_begin_frame_callback(callbacks, on_begin_frame);
        nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks, on_begin_head);
        nghttp2_session_callbacks_set_on_header_callback(callbacks, on_field);
        nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, on_frame);
        nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_body);
        nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_stream_close);
        nghttp2_option_set_no_closed_streams(option, 1); /* they would only take memory */
#ifdef RF_HAS_RESET_LIMIT
        /* The library would end a connection after 500 cancelled requests, however many are answered. */
        nghttp2_option_set_stream_reset_rate_limit(option, UINT32_MAX, UINT32_MAX);
#endif
        made = nghttp2_session_server_new2(&http->http2->session, callbacks, http, option) == 0;
    }
    nghttp2_session_callbacks_del(callbacks);
    nghttp2_option_del(option);
    return made;
}

bool rf_http2_begin(struct rf_http_conn *http)
{
    uint32_t                     streams = (uint32_t)http->host->live.max_streams;
    const nghttp2_settings_entry settings[] = {
        {NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, streams},
        {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, WINDOW},
        {NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, RF_HTTP_HEAD_MAX},
#if NGHTTP2_VERSION_NUM >= 0x013100
        {NGHTTP2_SETTINGS_NO_RFC7540_PRIORITIES, 1},
#endif
    };
    http->http2 = RF_NEW(struct rf_http2_session);
    if (http->http2 == NULL) {
        return false;
    }
    allow_cancels(http->http2, CANCELS_MIN);
    if (!make_session(http)) {
        rf_mem_free(http->http2);
        http->http2 = NULL;
        return false;
    }
    http->protocol = &rf_http2;
    rf_conn_linger(http->conn);
    (void)nghttp2_submit_settings(http->http2->session, NGHTTP2_FLAG_NONE, settings,
                                  sizeof(settings) / sizeof(settings[0]));
    (void)nghttp2_session_set_local_window_size(http->http2->session, NGHTTP2_FLAG_NONE, 0, WINDOW);
    send_frames(http);
    return true;
}
