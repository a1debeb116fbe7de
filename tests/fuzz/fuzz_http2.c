/* What a client of HTTP/2 sends after its preface, through the real connection and session. The first byte selects what the
 * client and the storage do, the rest are frames. Routes and storage are replaced by short functions, and there is no TLS. */
#include "fuzz.h"

#include <signal.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/log.h"
#include "server/http/admit.h"
#include "server/http/connection.h"
#include "server/http/crowd.h"
#include "server/http/events.h"
#include "server/http/watch.h"

/* The sanitizers of gcc and clang both have it, but gcc has no header for it. */
size_t __sanitizer_get_current_allocated_bytes(void);

#define VALUE_MAX (64u * 1024)
#define CLIENT_MEMORY (1024u * 1024)
#define REQUESTS_MAX 100u
#define CANCELLED_MAX 100u /* more than answered ones */
/* What a connection may hold: the budget of all clients, then one body and one answer above it, and for each request a head, its
 * state and a short answer. */
#define HEAP_MAX (CLIENT_MEMORY + RF_HOLD_MAX + REQUESTS_MAX * 2 * RF_HTTP_HEAD_MAX)

enum choice {
    READS_NOTHING = 1, /* the client leaves its answers unread */
    STORE_RESTS = 2,   /* operations are answered after the connection has ended */
    HALF_CLOSE = 4,    /* the client ends its own half first */
    PIECES_SHIFT = 3,  /* the other bits: in how many pieces the frames come */
};

static struct rf_server     server;
static struct rf_shard_host host;
static struct rf_auth       auth = {.open = true};
static uint8_t              value[VALUE_MAX];
static bool                 store_rests;

/* ---- Routes and storage ------------------------------------------------------------------- */

static void answer_now(struct rf_exchange *exchange)
{
    rf_exchange_answer(exchange, 200, "text/plain", rf_slice_str("good"), NULL);
}

static void answer_much(struct rf_exchange *exchange)
{
    rf_exchange_answer(exchange, 200, "text/plain", rf_slice(value, sizeof(value)), NULL);
}

static void answer_item(struct rf_item_op *op, const struct rf_reply *reply)
{
    rf_exchange_answer(op->exchange, 200, "application/octet-stream", reply->row.value, NULL);
}

static void run_item(struct rf_exchange *exchange)
{
    struct rf_item_op *op = &exchange->one;
    bool               write = exchange->method == RF_HTTP_POST;
    struct rf_blob    *blob = rf_blob_copy(write ? exchange->body : exchange->request->path);
    require(blob != NULL);
    op->client.kind = write ? RF_CLIENT_PUT : RF_CLIENT_GET;
    op->client.row.blob = blob;
    op->client.row.value = rf_slice(blob->data, write ? blob->size : 0);
    op->on_reply = answer_item;
    exchange->ops = op;
    exchange->n_ops = 1;
    rf_exchange_run(exchange);
}

static const struct rf_route routes[] = {
    {.method = RF_HTTP_GET, .path = "/", .handler = answer_now},
    {.method = RF_HTTP_GET, .path = "/much", .handler = answer_much},
    {.method = RF_HTTP_GET, .path = "/events", .handler = rf_events_begin},
    {.method = RF_HTTP_GET, .path = "/item", .right = RF_RIGHT_ITEMS, .handler = run_item},
    {.method = RF_HTTP_POST,
     .path = "/item",
     .right = RF_RIGHT_ITEMS,
     .class = RF_CLASS_ITEM,
     .handler = run_item},
};
static const struct rf_routes all_routes = {routes, sizeof(routes) / sizeof(routes[0])};

/* Answers the operations that wait, in place of the shard's machine. */
static void answer_operations(void *user)
{
    (void)user;
    while (!store_rests && host.queue.n != 0) {
        struct rf_client_op op = host.queue.list[0].as.client;
        struct rf_reply     reply = {.client = op.client};
        if (op.kind == RF_CLIENT_GET) {
            reply.row.value = rf_slice(value, sizeof(value));
        }
        rf_queue_consume(&host.queue, 1);
        rf_http_reply(&host, &reply);
    }
}

/* ---- The server ---------------------------------------------------------------------------- */

static void ignore_timer(struct rf_thread *thread)
{
    (void)thread;
}

static void start_host(void)
{
    rf_log_set_level(RF_LOG_ERROR);
    signal(SIGPIPE, SIG_IGN); /* as the server does */
    server.n_shards = 1;
    server.shard_hosts = &host;
    server.routes = &all_routes;
    server.config.limits.max_requests = 1000;
    server.config.limits.request_timeout_ms = 2000;
    host.live = (struct rf_live){.auth = &auth,
                                 .max_streams = 100,
                                 .max_value_bytes = VALUE_MAX,
                                 .client_memory_bytes = CLIENT_MEMORY,
                                 .header_timeout_ms = 10000,
                                 .body_timeout_ms = 10000,
                                 .idle_timeout_ms = 60000};
    require(rf_ok(rf_thread_init(&host.base, &server, 0)));
    struct rf_shard_config shard = {.node = 256,
                                    .max_requests = 1,
                                    .n_partitions = 1,
                                    .max_replica_ops = 1,
                                    .max_ahead_ms = 500};
    require(rf_ok(rf_shard_new(&shard, &host.shard))); /* only its clock is used */
    host.base.on_timer = ignore_timer;
    host.base.loop.on_turn = answer_operations;
    static struct rf_clients clients;
    host.clients = &clients;
    require(rf_http_watches_open(&host));
    rf_crowd_init(&host);
    host.clients->crowd.max = 1000;
    rf_events_init(&host);
    for (int i = 0; i < 3; i++) {
        rf_log(RF_LOG_ERROR, "example", "text=\"clients read this line as an event\"");
    }
}

/* In place of the TLS handshake, which would choose HTTP/2. */
static void on_ready(struct rf_conn *conn)
{
    require(rf_http_ops.adopt(&host, conn));
    host.clients->conns->is_member = false;
    require(rf_http2_begin(host.clients->conns));
}

static size_t on_data(struct rf_conn *conn, struct rf_slice bytes)
{
    (void)conn;
    return bytes.size;
}

static void on_close(struct rf_conn *conn, const char *why)
{
    (void)conn;
    (void)why;
}

static const struct rf_conn_callbacks until_ready = {
    .on_ready = on_ready, .on_data = on_data, .on_close = on_close};

/* ---- The client ---------------------------------------------------------------------------- */

static void check_limits(size_t heap_before)
{
    const struct rf_http_conn *http = host.clients->conns;
    uint64_t                   n_answers = 0;
    for (uint32_t i = 0; i < 6; i++) {
        n_answers += host.clients->by_class[i];
    }
    require(http == NULL || http->n_exchanges <= REQUESTS_MAX);
    require(host.queue.n <= REQUESTS_MAX + CANCELLED_MAX + 1 + n_answers);
    require(__sanitizer_get_current_allocated_bytes() <= heap_before + HEAP_MAX);
}

static void run_turn(int client, uint8_t choices, size_t heap_before)
{
    static uint8_t answers[256 * 1024];
    for (int i = 0; i < 2; i++) { /* reads, then sends what that has brought */
        uv_run(&host.base.loop.uv, UV_RUN_NOWAIT);
        check_limits(heap_before);
    }
    while ((choices & READS_NOTHING) == 0 &&
           recv(client, answers, sizeof(answers), MSG_DONTWAIT) > 0) {
    }
}

static void send_bytes(int client, const void *bytes, size_t size)
{
    (void)send(client, bytes, size, MSG_DONTWAIT | MSG_NOSIGNAL); /* the server may have closed */
}

/* The connection ends in one of the ways in which it can; then nothing may be left of it. */
static void end_client(int client, uint8_t choices, size_t heap_before)
{
    const uint64_t hour_us = UINT64_C(3600) * 1000 * 1000;
    if ((choices & HALF_CLOSE) != 0) {
        shutdown(client, SHUT_WR);
        run_turn(client, choices, heap_before);
    }
    if (host.clients->conns != NULL) {
        rf_events_hurry(host.clients->conns); /* as when a token is revoked */
        uint64_t now_us = rf_loop_now(&host.base.loop).mono_us;
        rf_http2.check_time(host.clients->conns, now_us + hour_us);
        run_turn(client, choices, heap_before);
    }
    close(client);
    run_turn(-1, READS_NOTHING, heap_before);
    if (host.clients->conns != NULL) {
        rf_conn_abort(host.clients->conns->conn, "");
    }
    store_rests = false;
    run_turn(-1, READS_NOTHING, heap_before);
    require(host.clients->conns == NULL && host.base.loop.n_conns == 0);
    require(host.queue.n == 0 && host.queue.kept == 0 && host.clients->crowd.inside == 0);
    require(server.client_bytes == 0 && server.n_clients == 0);
    for (uint32_t i = 0; i < RF_EVENT_READERS; i++) {
        require(host.clients->readers[i].exchange == NULL);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const char preface[] = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0";
    int               ends[2];
    if (size == 0) {
        return 0;
    }
    if (server.routes == NULL) {
        start_host();
    }
    uint8_t choices = data[0];
    size_t  piece = size / ((size_t)(choices >> PIECES_SHIFT) + 1) + 1;
    size_t  heap_before = __sanitizer_get_current_allocated_bytes();
    store_rests = (choices & STORE_RESTS) != 0;
    memset(host.clients->by_class, 0, sizeof(host.clients->by_class));
    require(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, ends) == 0);
    require(rf_conn_accept(&host.base.loop, ends[0], NULL, &until_ready, NULL) != NULL);
    send_bytes(ends[1], preface, sizeof(preface));
    for (size_t at = 1; at < size; at += piece) {
        send_bytes(ends[1], data + at, size - at < piece ? size - at : piece);
        run_turn(ends[1], choices, heap_before);
    }
    end_client(ends[1], choices, heap_before);
    return 0;
}
