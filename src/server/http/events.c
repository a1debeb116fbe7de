#include "server/http/events.h"

#include "base/assert.h"
#include "base/log.h"
#include "server/http/connection.h"

#define LOOK_MS 100u
#define PIECE_BYTES                                                                                \
    32768u                /* that a reader gets at a time; the next piece follows when it is sent */
#define QUIET_US 5000000u /* then a comment keeps proxies from closing the connection */
#define GREETING "retry: 1000\n\n"
#define MISSED "event: missed\ndata: some events are no longer kept; the log has them\n\n"

/* Appends the lines that the reader lacks, up to a piece. */
static void put_events(struct rf_buf *piece, struct rf_event_reader *reader)
{
    char   line[RF_LOG_LINE_MAX];
    size_t size = 0;
    while (piece->size < PIECE_BYTES) {
        enum rf_log_found found = rf_log_read(reader->next, line, &size);
        if (found == RF_LOG_NOT_YET) {
            return;
        }
        if (found == RF_LOG_GONE) {
            uint64_t oldest = rf_log_oldest();
            rf_buf_append_str(piece, MISSED);
            reader->next = oldest > reader->next ? oldest : reader->next + 1;
            continue;
        }
        rf_buf_append_str(piece, "id: ");
        rf_buf_append_u64(piece, reader->next++);
        rf_buf_append_str(piece, "\ndata: ");
        rf_buf_append(piece, line, size);
        rf_buf_append_str(piece, "\n\n");
    }
}

/* Gives the reader its next piece, if it has taken the one before. Other exchanges of its connection may end. */
static void serve(struct rf_event_reader *reader, bool last)
{
    struct rf_exchange  *exchange = reader->exchange;
    struct rf_http_conn *http = exchange->conn;
    struct rf_buf        piece = {0};
    uint64_t             now_us = rf_loop_now(&http->host->base.loop).mono_us;
    rf_assert(exchange->flows && !exchange->done);
    if (exchange->stream.n_sent == exchange->response.size &&
        rf_conn_backlog(http->conn) < PIECE_BYTES) {
        put_events(&piece, reader);
        rf_buf_append_str(&piece,
                          piece.size == 0 && now_us - reader->sent_us > QUIET_US ? ":\n\n" : "");
    }
    if (last) {
        rf_buf_append_str(&piece, ": end\n\n");
        rf_events_forget(exchange);
        exchange->done = true;
    }
    if (piece.failed) {
        rf_conn_abort(http->conn, "no memory");
    } else if (piece.size != 0) {
        reader->sent_us = now_us;
        http->protocol->more(exchange, rf_buf_slice(&piece));
        rf_exchange_hold(exchange, exchange->response.size);
        rf_exchange_go_on(http);
    }
    rf_buf_fini(&piece);
}

static void on_look(uv_timer_t *timer)
{
    struct rf_shard_host *host = timer->data;
    uint64_t              wall_ms = rf_loop_now(&host->base.loop).wall_ms;
    bool                  any = false;
    for (uint32_t i = 0; i < RF_EVENT_READERS; i++) {
        struct rf_event_reader *reader = &host->clients->readers[i];
        if (reader->exchange != NULL) {
            any = true;
            serve(reader,
                  reader->exchange->expires_ms != 0 && reader->exchange->expires_ms <= wall_ms);
        }
    }
    if (!any) {
        uv_timer_stop(timer);
    }
}

/* The number of the first line to send: the one behind Last-Event-ID. False: the header is no number. */
static bool take_start(const struct rf_exchange *exchange, uint64_t *ret_next)
{
    struct rf_slice text = rf_http_header(exchange->request, "last-event-id");
    uint64_t        last = UINT64_MAX;
    uint64_t        next = rf_log_next();
    if (text.data != NULL && !rf_slice_number(text, &last)) {
        return false;
    }
    *ret_next = last >= next ? next : last == 0 ? rf_log_oldest() : last + 1;
    return true;
}

void rf_events_begin(struct rf_exchange *exchange)
{
    struct rf_clients *clients = exchange->host->clients;
    uint64_t           next = 0;
    uint32_t           i = 0;
    while (i < RF_EVENT_READERS && clients->readers[i].exchange != NULL) {
        i++;
    }
    if (!take_start(exchange, &next)) {
        rf_exchange_problem(exchange, RF_BAD_REQUEST,
                            "Last-Event-ID must be the id of an event, or 0", NULL);
        return;
    }
    if (i == RF_EVENT_READERS) {
        rf_exchange_problem(exchange, RF_OVERLOADED, "too many clients read events", NULL);
        return;
    }
    if (exchange->method != RF_HTTP_HEAD &&
        rf_precondition_evaluate(exchange->precondition, true, rf_slice_str("")) ==
            RF_PRECONDITION_HOLDS) {
        exchange->flows = true;
        exchange->waits = true;
        clients->readers[i] = (struct rf_event_reader){
            exchange, next, rf_loop_now(&exchange->host->base.loop).mono_us};
        if (exchange->conn->protocol->in_order) {
            rf_http1_end(exchange);
        }
        if (!uv_is_active((uv_handle_t *)&clients->readers_timer)) {
            uv_timer_start(&clients->readers_timer, on_look, 0, LOOK_MS);
        }
    }
    rf_exchange_answer(exchange, 200, RF_EVENTS_MEDIA, rf_slice_str(GREETING), NULL);
}

void rf_events_hurry(struct rf_http_conn *http)
{
    for (uint32_t i = 0; i < RF_EVENT_READERS && http->first != NULL; i++) {
        struct rf_event_reader *reader = &http->host->clients->readers[i];
        if (reader->exchange != NULL && reader->exchange->conn == http) {
            serve(reader, true);
        }
    }
}

void rf_events_forget(struct rf_exchange *exchange)
{
    struct rf_event_reader *readers = exchange->host->clients->readers;
    uint32_t                i = 0;
    while (readers[i].exchange != exchange) {
        i++;
        rf_assert(i < RF_EVENT_READERS);
    }
    readers[i].exchange = NULL;
    exchange->flows = false;
}

void rf_events_init(struct rf_shard_host *host)
{
    uv_timer_init(&host->base.loop.uv, &host->clients->readers_timer);
    host->clients->readers_timer.data = host;
    uv_unref((uv_handle_t *)&host->clients->readers_timer);
}

void rf_events_fini(struct rf_shard_host *host)
{
    for (uint32_t i = 0; i < RF_EVENT_READERS; i++) {
        rf_assert(host->clients->readers[i].exchange == NULL);
    }
    uv_close((uv_handle_t *)&host->clients->readers_timer, NULL);
}
