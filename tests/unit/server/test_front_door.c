/* Requests of clients (server/http, server/api) over real connections, without TLS. The test replies in place of the shard's machine,
 * and decides when memory runs out. */
#include "mem_util.h"
#include "shard_util.h"
#include "store_util.h"

#include <arpa/inet.h>
#include <sys/socket.h>
#include <unistd.h>

#include "format/set.h"
#include "io/fs_posix.h"
#include "server/api/api.h"
#include "server/http/connection.h"

#define TURNS_MAX 100u

struct door {
    struct rf_server      server;
    struct rf_shard_host *host;
    struct store_fixture  store;
    struct rf_view       *view;
    struct rf_auth        auth;
    struct sockaddr_in    address;
    int                   client; /* a client's socket */
    size_t                size;   /* of what it has received */
    char                  received[1u << 20];
};

/* ---- The server --------------------------------------------------------------------------- */

static void on_timer(struct rf_thread *thread)
{
    (void)thread;
}

static const struct rf_conflict_ops merging_ops = {.capabilities = RF_MERGES,
                                                   .show = (void *)on_timer};
static struct rf_plugin_use         merging = {.ops = &merging_ops};

/* Table `default` keeps the latest write, `merged` has a plugin. */
static void use_view(struct door *door)
{
    struct rf_table         tables[] = {test_table(100), test_table(101)};
    static struct rf_effect list[RF_EFFECTS_MIN];
    struct rf_effects       effects = {.list = list, .max = RF_EFFECTS_MIN};
    snprintf(tables[1].name, sizeof(tables[1].name), "merged");
    tables[1].conflict = &merging;
    tables[1].keeps_siblings = true;
    door->view = test_view(3, tables, 2);
    struct rf_event event = {.kind = RF_EV_VIEW, .as.view = door->view};
    assert_rc_ok(rf_shard_step(door->host->shard, &event, 1, &effects));
    for (uint32_t i = 0; i < effects.n; i++) {
        assert_int_equal(RF_FX_STORE, effects.list[i].kind);
        rf_blob_drop(rf_store_op_blob(&effects.list[i].as.store));
    }
}

static void connect_client(struct door *door)
{
    socklen_t size = sizeof(door->address);
    assert_int_equal(0, getsockname(door->host->clients->listener.fds[0],
                                    (struct sockaddr *)&door->address, &size));
    door->client = socket(AF_INET, SOCK_STREAM, 0);
    assert_int_equal(0, connect(door->client, (struct sockaddr *)&door->address, size));
}

static int set_up(void **state)
{
    char                   why[256];
    struct door           *door = test_calloc(1, sizeof(*door));
    struct rf_server      *server = &door->server;
    struct rf_shard_config config = test_shard_config(test_node_id(0), 4);
    make_temp_dir(door->store.dir);
    door->store.config = small_config(rf_fs_posix(), door->store.dir);
    open_db(&door->store);
    server->db = door->store.db;
    server->n_shards = 1;
    server->client_ops = &rf_http_ops;
    server->routes = &rf_routes;
    server->shard_hosts = test_calloc(1, sizeof(*server->shard_hosts));
    server->config.limits.max_requests = 4096;
    server->config.limits.request_timeout_ms = 2000;
    snprintf(server->config.listen.client, sizeof(server->config.listen.client), "127.0.0.1:0");
    struct rf_shard_host *host = door->host = server->shard_hosts;
    assert_rc_ok(rf_thread_init(&host->base, server, 0));
    host->base.on_timer = on_timer;
    host->store = rf_db_store(server->db, 0);
    uv_mutex_init(&host->published_lock);
    assert_rc_ok(rf_shard_new(&config, &host->shard));
    use_view(door);
    door->auth.open = true;
    host->live = (struct rf_live){.max_value_bytes = 8 << 20,
                                  .max_connections = 100,
                                  .client_memory_bytes = 64 << 20,
                                  .header_timeout_ms = 60000,
                                  .body_timeout_ms = 60000,
                                  .idle_timeout_ms = 60000,
                                  .auth = &door->auth};
    assert_rc_ok(rf_http_ops.open(host, why));
    connect_client(door);
    *state = door;
    return 0;
}

/* Ends as server.c does. */
static int tear_down(void **state)
{
    struct door          *door = *state;
    struct rf_shard_host *host = door->host;
    test_mem_max = SIZE_MAX;
    door->server.ended = true;
    rf_http_ops.close(host);
    for (uint32_t i = 0; i < TURNS_MAX && host->base.loop.n_conns != 0; i++) {
        uv_run(&host->base.loop.uv, UV_RUN_NOWAIT);
    }
    assert_int_equal(0, host->base.loop.n_conns);
    rf_http_ops.fini(host);
    rf_thread_fini(&host->base);
    rf_queue_consume(&host->queue, host->queue.n);
    rf_mem_free(host->queue.list);
    rf_http_ops.release(host);
    rf_shard_free(host->shard);
    rf_view_drop(door->view);
    uv_mutex_destroy(&host->published_lock);
    rf_db_close(door->server.db);
    close(door->client);
    test_free(door->server.shard_hosts);
    test_free(door);
    return 0;
}

/* ---- Requests and replies ----------------------------------------------------------------- */

/* Sends the text, and waits until the machine has so many operations. */
static void ask(struct door *door, const char *text, uint32_t n)
{
    assert_int_equal(strlen(text), send(door->client, text, strlen(text), 0));
    for (uint32_t i = 0; i < TURNS_MAX && door->host->queue.n < n;
         i++) { /* one a second at least */
        uv_run(&door->host->base.loop.uv, UV_RUN_ONCE);
    }
    assert_int_equal(n, door->host->queue.n);
}

/* Replies to the operation in that place of the queue with this row. */
static void reply(struct door *door, uint32_t at, struct rf_reply with)
{
    const struct rf_event *event = &door->host->queue.list[at];
    assert_int_equal(RF_EV_CLIENT, event->kind);
    with.client = event->as.client.client;
    rf_http_reply(door->host, &with);
}

static struct rf_reply found(struct rf_slice value)
{
    return (struct rf_reply){.row = {.version = {1000, 1}, .value = value}};
}

/* Returns what the client receives until `end` has come, or the connection has ended. */
static const char *receive(struct door *door, const char *end)
{
    ssize_t n = 1;
    for (uint32_t i = 0; n != 0 && strstr(door->received, end) == NULL; i++) {
        assert_true(i < 1000 * TURNS_MAX);
        uv_run(&door->host->base.loop.uv, UV_RUN_NOWAIT);
        n = recv(door->client, door->received + door->size, sizeof(door->received) - door->size - 1,
                 MSG_DONTWAIT);
        door->size += n > 0 ? (size_t)n : 0;
        assert_true(n >= 0 || errno == EAGAIN || errno == ECONNRESET);
        n = n < 0 && errno == ECONNRESET ? 0 : n;
    }
    return door->received;
}

static void assert_has(const char *text, const char *part)
{
    if (strstr(text, part) == NULL) {
        fail_msg("'%s' is not in: %.600s", part, text);
    }
}

#define HEAD " HTTP/1.1\r\nHost: a\r\n"
#define GET_ITEM(key) "GET /api/v1/tables/default/items/" key HEAD "\r\n"

static uint8_t large[200000];

/* ---- Without memory ----------------------------------------------------------------------- */

/* A read whose answer finds no memory fails. It must not show an empty value, which the client would write back. */
static void value_without_memory(void **state)
{
    struct door *door = *state;
    ask(door, "GET /api/v1/item?key=k" HEAD "\r\n", 1);
    test_mem_max = 65536;
    reply(door, 0, found(rf_slice(large, sizeof(large))));
    const char *answer = receive(door, "}");
    assert_has(answer, "HTTP/1.1 503");
    assert_has(answer, "RF-NO-MEMORY");
}

/* A request that finds no place in the machine's queue is refused. One that has a place keeps it, whatever else comes. */
static void queue_without_memory(void **state)
{
    struct door           *door = *state;
    struct rf_event_queue *queue = &door->host->queue;
    struct rf_event        other = {.kind = RF_EV_TICK};
    test_mem_max = 16 * sizeof(struct rf_event) - 1;
    assert_int_equal(0, queue->cap);
    ask(door, "PUT /api/v1/tables/default/items/a" HEAD "Content-Length: 0\r\n\r\n", 0);
    const char *answer = receive(door, "}");
    assert_has(answer, "RF-NO-MEMORY");
    assert_has(answer, RF_NOT_APPLIED);
    test_mem_max = 16 * sizeof(struct rf_event);
    assert_true(rf_queue_keep(queue, 1));
    for (uint32_t i = 0; i < 20; i++) {
        rf_queue_push(queue, &other);
    }
    assert_int_equal(15, queue->n);
    other.kind = RF_EV_CLIENT;
    rf_queue_push(queue, &other);
    assert_int_equal(16, queue->n);
}

/* An answer that waits for an earlier one and has lost its body ends the connection. Else the client would take the next
 * answer for that body. */
static void waiting_answer_without_memory(void **state)
{
    struct door *door = *state;
    ask(door, "DELETE /api/v1/item?key=a" HEAD "\r\n" GET_ITEM("b"), 2);
    test_mem_max = 65536;
    reply(door, 1, found(rf_slice(large, sizeof(large))));
    reply(door, 0, found(rf_slice(NULL, 0)));
    assert_null(strstr(receive(door, "no such text"), "Content-Length: 200000"));
}

/* All operations of a batch are done, and there is no memory for the results: the writes may not be called "not applied", and a
 * client would repeat them. */
static void batch_without_memory(void **state)
{
    struct door *door = *state;
    char text[1024], body[512] = "{\"operations\":[{\"op\":\"put\",\"key\":\"p\",\"value\":\"\"}";
    for (uint32_t i = 0; i < 3; i++) {
        size_t at = strlen(body);
        snprintf(body + at, sizeof(body) - at, ",{\"op\":\"get\",\"key\":\"g%u\"}", i);
    }
    snprintf(text, sizeof(text), "POST /api/v1/batch" HEAD "Content-Length: %zu\r\n\r\n%s]}",
             strlen(body) + 2, body);
    ask(door, text, 4);
    test_mem_max = 512u * 1024; /* one result has room */
    for (uint32_t i = 0; i < 4; i++) {
        reply(door, i, found(i == 0 ? rf_slice(NULL, 0) : rf_slice(large, sizeof(large))));
    }
    const char *answer = receive(door, "}");
    assert_has(answer, "HTTP/1.1 503");
    assert_has(answer, "\"write_outcome\":\"unknown\"");
}

/* ---- Listings ----------------------------------------------------------------------------- */

/* One row of a listing, and there are more. */
static struct rf_reply page_of(struct rf_buf *rows, const struct rf_row *row)
{
    rf_row_encode(rows, row);
    assert_false(rows->failed);
    return (struct rf_reply){.row = {.value = rf_buf_slice(rows)}, .next = 1};
}

/* What a listing has gathered counts for the budget of all clients, and a listing that does not fit is refused. */
static void listings_count(void **state)
{
    struct door  *door = *state;
    struct rf_buf rows = {0};
    struct rf_row row = {
        .version = {1000, 1}, .key = rf_slice_str("k"), .value = rf_slice(large, sizeof(large))};
    struct rf_reply page = page_of(&rows, &row);
    ask(door, "GET /api/v1/tables/default/items?values=true" HEAD "\r\n", 1);
    reply(door, 0, page);
    assert_int_equal(2, door->host->queue.n); /* the next question */
    assert_true(atomic_load(&door->server.client_bytes) > sizeof(large));
    door->host->live.client_memory_bytes = 400000;
    reply(door, 1, page);
    assert_has(receive(door, "}"), "limits.client_memory is reached");
    assert_int_equal(0, atomic_load(&door->server.client_bytes));
    rf_buf_fini(&rows);
}

/* An item that the table's plugin cannot show is not left out of a listing, which would look complete: the listing fails as a read
 * of the item does. */
static void items_that_cannot_be_shown(void **state)
{
    struct door        *door = *state;
    struct rf_buf       rows = {0};
    struct rf_row       row = {0};
    struct rf_set_write write = {.dot = {1000, 1}, .value = rf_slice_str("1")};
    assert_rc_ok(rf_set_write(&(struct rf_row){.key = rf_slice_str("k")}, &write, &row));
    ask(door, "GET /api/v1/tables/merged/items" HEAD "\r\n", 1);
    merging.off = 1; /* it has failed meanwhile */
    reply(door, 0, page_of(&rows, &row));
    const char *answer = receive(door, "}");
    assert_has(answer, "HTTP/1.1 503");
    assert_has(answer, "RF-PLUGIN-OFF");
    rf_buf_fini(&rows);
    rf_blob_drop(row.blob);
}

/* ---- Others ------------------------------------------------------------------------------- */

/* A condition that a batch would ignore is refused. */
static void batch_with_a_condition(void **state)
{
    struct door *door = *state;
    const char  *headers[] = {"If-Match: \"1\"", "If-None-Match: *"};
    for (size_t i = 0; i < 2; i++) {
        char text[512];
        snprintf(text, sizeof(text),
                 "POST /api/v1/batch" HEAD "%s\r\nContent-Length: 54\r\n\r\n"
                 "{\"operations\":[{\"op\":\"put\",\"key\":\"k\",\"value\":\"eA==\"}]}",
                 headers[i]);
        ask(door, text, 0);
        assert_has(receive(door, "}"), "HTTP/1.1 400");
        door->size = 0;
        memset(door->received, 0, sizeof(door->received));
    }
    assert_int_equal(0, door->host->queue.n);
}

/* A browser's question before a request needs no credential, so it may bring no more than other small requests. */
static void preflight_with_a_body(void **state)
{
    struct door *door = *state;
    door->host->live.cors_origins = (struct rf_addresses){.n = 1, .list = {"*"}};
    ask(door,
        "OPTIONS /api/v1/item" HEAD "Origin: https://a.example\r\n"
        "Access-Control-Request-Method: PUT\r\nContent-Length: 60000000\r\n\r\n",
        0);
    assert_has(receive(door, "}"), "HTTP/1.1 413");
    assert_int_equal(0, atomic_load(&door->server.client_bytes));
    shutdown(door->client, SHUT_WR); /* the server waits for that */
}

/* A node that stops does not wait for an answer that never comes: its machine has ended before a request did. tear_down proves
 * it; the client keeps its connection open. */
static void end_within_a_request(void **state)
{
    ask(*state, GET_ITEM("a") GET_ITEM("b"), 1);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(value_without_memory),   TEST(waiting_answer_without_memory),
        TEST(queue_without_memory),   TEST(batch_without_memory),
        TEST(listings_count),         TEST(items_that_cannot_be_shown),
        TEST(batch_with_a_condition), TEST(preflight_with_a_body),
        TEST(end_within_a_request),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
