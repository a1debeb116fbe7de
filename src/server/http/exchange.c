/* The unanswered requests of a connection: runs their operations and gives their answers to the
 * connection's protocol. Only HTTP/1.1 keeps the order of the requests. */
#include "server/http/exchange.h"

#include <stdio.h>
#include <time.h>

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "http/base64.h"
#include "io/clock.h"
#include "server/http/admit.h"
#include "server/http/audit.h"
#include "server/http/connection.h"
#include "server/http/cors.h"
#include "server/http/crowd.h"
#include "server/http/events.h"
#include "server/http/watch.h"
#include "server/http/watch_group.h"

/* So many operations of a batch may always run at once. They share messages to other nodes and syncs of the log: with a limit
 * of 64, a batch of 100 writes cost a third more. */
#define BATCH_RUNNING 256u
/* Ended exchanges that a thread keeps. They are too large for the allocator's lists per thread. A build with ASan keeps none, so
 * that it finds each use of an ended one. */
#ifdef __SANITIZE_ADDRESS__
#define SPARES_MAX 0
#else
#define SPARES_MAX 64
#endif
#define FAILURES_PER_S 10u /* lines in the log */

/* ---- Life --------------------------------------------------------------------------------- */

static struct rf_exchange *take_memory(struct rf_shard_host *host)
{
    struct rf_exchange *exchange = host->clients->spares;
    if (exchange == NULL) {
        return RF_NEW(struct rf_exchange);
    }
    host->clients->spares = exchange->next;
    host->clients->n_spares--;
    *exchange = (struct rf_exchange){0};
    return exchange;
}

static void give_memory(struct rf_shard_host *host, struct rf_exchange *exchange)
{
    if (host->clients->n_spares == SPARES_MAX) {
        rf_mem_free(exchange);
        return;
    }
    exchange->next = host->clients->spares;
    host->clients->spares = exchange;
    host->clients->n_spares++;
}

struct rf_exchange *rf_exchange_new(struct rf_http_conn *http)
{
    struct rf_exchange *exchange = take_memory(http->host);
    if (exchange == NULL) {
        return NULL;
    }
    rf_assert((http->first == NULL) == (http->last == NULL));
    exchange->magic = RF_EXCHANGE_MAGIC;
    exchange->host = http->host;
    exchange->conn = http;
    exchange->number = ++http->host->clients->request_number;
    if (http->last == NULL) {
        http->first = exchange;
    } else {
        http->last->next = exchange;
    }
    http->last = exchange;
    http->n_exchanges++;
    return exchange;
}

bool rf_exchange_init_own(struct rf_exchange *exchange, struct rf_shard_host *host,
                          const struct rf_client_op *item)
{
    if (!rf_queue_keep(&host->queue, 1)) {
        return false;
    }
    exchange->magic = RF_EXCHANGE_MAGIC;
    exchange->host = host;
    exchange->is_own = true;
    exchange->places = 1;
    exchange->ops = &exchange->one;
    exchange->n_ops = 1;
    exchange->one = (struct rf_item_op){
        .magic = RF_ITEM_OP_MAGIC, .exchange = exchange, .client = *item, .state = RF_OP_DONE};
    rf_blob_take(item->row.blob);
    return true;
}

void rf_exchange_hold(struct rf_exchange *exchange, uint64_t bytes)
{
    if (exchange->conn != NULL) {
        rf_assert(exchange->conn->held >= exchange->held);
        exchange->conn->held += bytes - exchange->held;
        exchange->held = bytes;
    }
}

void rf_exchange_drop_ops(struct rf_exchange *exchange)
{
    for (uint32_t i = 0; i < exchange->n_ops; i++) {
        struct rf_item_op *op = &exchange->ops[i];
        rf_blob_drop(op->client.row.blob);
        rf_plugin_use_drop(op->conflict);
        if (op->then != NULL) {
            rf_blob_drop(op->then->row.blob);
        }
        rf_mem_free(op->then);
        if (op->task != NULL) {
            rf_task_free(op->task);
        }
        rf_watch_forget(op);
        rf_mem_free(op->pager);
        rf_buf_fini(&op->result);
        op->magic = 0;
    }
    if (exchange->batch.is) {
        rf_mem_free(exchange->ops);
        rf_buf_fini(&exchange->batch.results);
    }
    exchange->ops = NULL;
    exchange->n_ops = 0;
    exchange->batch.is = false;
    rf_queue_give_back(&exchange->host->queue, exchange->places);
    exchange->places = 0;
}

static void free_exchange(struct rf_exchange *exchange)
{
    rf_assert(exchange->magic == RF_EXCHANGE_MAGIC);
    if (exchange->orphan_at != NULL) {
        rf_assert(*exchange->orphan_at == exchange && exchange->conn == NULL);
        *exchange->orphan_at = exchange->next_orphan;
        if (exchange->next_orphan != NULL) {
            exchange->next_orphan->orphan_at = exchange->orphan_at;
        }
    }
    rf_exchange_hold(exchange, 0);
    rf_receive_forget(exchange);
    if (exchange->flows) {
        rf_events_forget(exchange);
    }
    rf_exchange_drop_ops(exchange);
    rf_mem_free(exchange->precondition);
    rf_buf_fini(&exchange->response);
    exchange->magic = 0;
    give_memory(exchange->host, exchange);
}

uint64_t rf_exchange_own_bytes(const struct rf_http_conn *http)
{
    return http->protocol->in_order ? 0 : http->n_exchanges * sizeof(struct rf_exchange);
}

/* Counts the connection's memory in the budget of all clients. */
void rf_exchange_count(struct rf_http_conn *http)
{
    uint64_t own = rf_exchange_own_bytes(http);
    rf_admit_count(http->host, http->held + own + rf_conn_backlog(http->conn), &http->counted);
}

/* Bytes of answers that the client has not taken yet. */
static uint64_t unread(const struct rf_http_conn *http)
{
    return http->unsent + rf_conn_backlog(http->conn);
}

/* ---- Operations on items ------------------------------------------------------------------ */

/* The size of such an answer is not known before it comes, so a connection runs only a few at a time. */
static bool brings_value(const struct rf_item_op *op)
{
    return rf_client_reads(op->client.kind) || op->is_update;
}

static void hand_over(struct rf_item_op *op)
{
    struct rf_shard_host *host = op->exchange->host;
    if (op->is_update) {
        rf_task_send(&host->base, rf_db_shard_of(host->base.server->db, op->token), op->task);
        op->task = NULL;
        return;
    }
    struct rf_event *event =
        rf_queue_add(&host->queue, RF_EV_CLIENT, rf_loop_now(&host->base.loop));
    if (event != NULL) { /* rf_exchange_run has kept a place */
        event->as.client = op->client;
        rf_blob_take(op->client.row.blob);
    }
}

static void start(struct rf_item_op *op)
{
    struct rf_shard_host *host = op->exchange->host;
    if (op->watch != NULL && !rf_watch_may_read(op->watch)) {
        op->state = RF_OP_DONE;
        return;
    }
    hand_over(op);
    op->state = RF_OP_RUNNING;
    op->entered_us = rf_crowd_enter(host);
    if (op->exchange->conn != NULL && brings_value(op)) {
        op->exchange->conn->n_reads++;
    }
}

static void wait(struct rf_item_op *op)
{
    op->state = RF_OP_WAITING;
    op->exchange->conn->n_waiting++;
}

static bool only_reads(const struct rf_item_op *op)
{
    return rf_client_reads(op->client.kind) && op->then == NULL;
}

/* Returns whether the two operations must run one after the other: both concern the same item, and one writes. */
static bool conflict(const struct rf_item_op *before, const struct rf_item_op *op)
{
    return before->token == op->token && before->state != RF_OP_DONE &&
           !(only_reads(before) && only_reads(op)) &&
           rf_slice_eq(before->client.row.key, op->client.row.key);
}

/* Returns whether the connection may hold the answer of one more read. Its size is unknown, so that of the previous
 * answers is assumed. The read whose answer is sent next always fits when the client has read the earlier ones. */
static bool read_fits(const struct rf_item_op *op)
{
    const struct rf_http_conn *http = op->exchange->conn;
    if (http->protocol->in_order ? http->first == op->exchange : http->n_reads == 0) {
        return unread(http) <= RF_HOLD_MAX;
    }
    return http->held + rf_conn_backlog(http->conn) + (http->n_reads + 1) * http->answer_size <=
           RF_HOLD_MAX;
}

static bool must_wait(const struct rf_item_op *op)
{
    const struct rf_exchange *before = op->exchange->conn->first;
    bool                      in_order = op->exchange->conn->protocol->in_order;
    if (op->client.kind == RF_CLIENT_LIST) { /* of all items */
        return (in_order && before != op->exchange) || !read_fits(op);
    }
    if ((only_reads(op) || op->is_update) && !read_fits(op)) {
        return true;
    }
    for (; in_order && before != op->exchange; before = before->next) {
        if (before->batch.is) {
            return true;
        }
        for (uint32_t i = 0; i < before->n_ops; i++) {
            if (conflict(&before->ops[i], op)) {
                return true;
            }
        }
    }
    return false;
}

/* Returns whether the next operation of a batch may start. More than BATCH_RUNNING reads would hold too many values. More writes
 * share their syncs, so they start while the thread has room to spare; each gets a place in the queue. */
static bool has_place(struct rf_exchange *exchange)
{
    struct rf_shard_host *host = exchange->host;
    if (exchange->batch.n_running < BATCH_RUNNING) {
        return true;
    }
    if (exchange->ops[exchange->batch.n_begun].client.kind == RF_CLIENT_GET ||
        !rf_crowd_has_spare(host)) {
        return false;
    }
    if (exchange->batch.n_running == exchange->places && rf_queue_keep(&host->queue, 1)) {
        exchange->places++;
    }
    return exchange->batch.n_running < exchange->places;
}

/* Starts operations of a batch in their order, while few are running. One that must wait for an earlier one holds up those
 * behind it. */
static void start_batch(struct rf_exchange *exchange)
{
    while (exchange->batch.n_begun < exchange->n_ops && has_place(exchange)) {
        struct rf_item_op *op = &exchange->ops[exchange->batch.n_begun];
        if (op->after != NULL && op->after->state != RF_OP_DONE) {
            return;
        }
        exchange->batch.n_begun++;
        if (op->state == RF_OP_WAITING) { /* else it was refused */
            exchange->batch.n_running++;
            start(op);
        }
    }
}

void rf_exchange_run_more(struct rf_exchange *exchange)
{
    rf_assert(exchange->batch.is && exchange->batch.n_over < exchange->n_ops);
    start_batch(exchange);
}

/* Returns whether a batch must wait: for all earlier requests, or where the order does not matter, for earlier batches, because
 * each may hold many results. */
static bool batch_must_wait(const struct rf_exchange *exchange)
{
    const struct rf_http_conn *http = exchange->conn;
    for (const struct rf_exchange *at = http->first; at != exchange; at = at->next) {
        if (http->protocol->in_order || (at->batch.is && !at->done)) {
            return true;
        }
    }
    return unread(http) > RF_HOLD_MAX;
}

static void run_batch(struct rf_exchange *exchange)
{
    rf_assert(exchange->batch.n_begun == 0 && exchange->batch.n_running == 0);
    if (!batch_must_wait(exchange)) {
        start_batch(exchange);
    } else {
        exchange->batch.waits = true;
        exchange->conn->n_waiting++;
    }
}

/* Bytes that the operation holds until it is answered. A small blob has more room than its row needs. */
static uint64_t held_by(const struct rf_item_op *op)
{
    if (op->exchange->batch.is) {
        return sizeof(*op) + op->client.row.blob->size;
    }
    if (op->client.kind == RF_CLIENT_LIST) {
        return RF_LIST_BYTES;
    }
    return op->then != NULL ? op->then->row.value.size : op->client.row.value.size;
}

void rf_exchange_run(struct rf_exchange *exchange)
{
    uint64_t now_us = rf_loop_now(&exchange->host->base.loop).mono_us;
    uint64_t held = 0;
    uint32_t places = exchange->n_ops < BATCH_RUNNING ? exchange->n_ops : BATCH_RUNNING;
    rf_assert(exchange->conn != NULL && exchange->n_ops != 0);
    if (!rf_queue_keep(&exchange->host->queue, places)) {
        rf_exchange_problem(exchange, RF_NO_MEMORY, NULL, NULL);
        return;
    }
    exchange->places = places;
    for (uint32_t i = 0; i < exchange->n_ops; i++) {
        struct rf_item_op *op = &exchange->ops[i];
        if (op->state == RF_OP_DONE) {
            continue;
        }
        rf_assert(op->on_reply != NULL && op->client.row.blob != NULL);
        op->magic = RF_ITEM_OP_MAGIC;
        op->exchange = exchange;
        op->client.client = (uint64_t)(uintptr_t)op;
        op->started_us = now_us;
        held += held_by(op);
        if (exchange->batch.is) {
            continue;
        }
        if (must_wait(op)) {
            wait(op);
        } else {
            start(op);
        }
    }
    rf_exchange_hold(exchange, held);
    if (exchange->batch.is) {
        run_batch(exchange);
    }
}

void rf_exchange_replace(struct rf_item_op *op, const struct rf_client_op *client)
{
    rf_assert(op->state != RF_OP_RUNNING);
    rf_assert(op->client.kind == RF_CLIENT_LIST ||
              rf_slice_eq(op->client.row.key, client->row.key));
    rf_blob_take(client->row.blob);
    rf_blob_drop(op->client.row.blob);
    op->client = *client;
    op->client.client = (uint64_t)(uintptr_t)op;
}

void rf_exchange_repeat(struct rf_item_op *op)
{
    rf_assert(op->magic == RF_ITEM_OP_MAGIC && op->state == RF_OP_DONE);
    start(op);
}

/* Starts the operations that no longer have to wait. */
static void start_waiting(struct rf_http_conn *http)
{
    for (struct rf_exchange *at = http->first; http->n_waiting != 0 && at != NULL; at = at->next) {
        if (at->batch.waits && !batch_must_wait(at)) {
            at->batch.waits = false;
            http->n_waiting--;
            start_batch(at);
        }
        if (at->batch.is && http->protocol->in_order) {
            return; /* all others wait for it */
        }
        if (at->batch.is) {
            continue;
        }
        for (uint32_t i = 0; i < at->n_ops; i++) {
            if (at->ops[i].state == RF_OP_WAITING && !must_wait(&at->ops[i])) {
                rf_assert(http->n_waiting != 0);
                http->n_waiting--;
                start(&at->ops[i]);
            }
        }
    }
}

/* Marks the operations of a batch that have not begun as done, so that they never start. */
static void cut_batch(struct rf_exchange *exchange)
{
    for (; exchange->batch.n_begun < exchange->n_ops; exchange->batch.n_begun++) {
        struct rf_item_op *op = &exchange->ops[exchange->batch.n_begun];
        exchange->batch.n_over += op->state != RF_OP_DONE;
        op->state = RF_OP_DONE;
    }
}

/* Detaches the exchange from its client. Running operations are completed without it. */
static void detach(struct rf_exchange *exchange)
{
    /* A request without operations runs on another thread. */
    bool runs = exchange->n_ops == 0 && exchange->incoming == NULL && !exchange->flows;
    for (uint32_t i = 0; i < exchange->n_ops; i++) {
        runs = runs || exchange->ops[i].state == RF_OP_RUNNING;
    }
    rf_exchange_hold(exchange, 0);
    exchange->conn = NULL;
    if (exchange->done || !runs) {
        free_exchange(exchange);
        return;
    }
    if (exchange->batch.is) {
        cut_batch(exchange);
    }
    exchange->orphan_at = &exchange->host->clients->orphans;
    exchange->next_orphan = *exchange->orphan_at;
    *exchange->orphan_at = exchange;
    if (exchange->next_orphan != NULL) {
        exchange->next_orphan->orphan_at = &exchange->next_orphan;
    }
}

void rf_exchange_free_all(struct rf_shard_host *host)
{
    rf_assert(host->clients->conns == NULL);
    while (host->clients->orphans != NULL) {
        free_exchange(host->clients->orphans);
    }
    while (host->clients->spares != NULL) {
        rf_mem_free(take_memory(host));
    }
}

/* Detaches this exchange and all later ones. */
static void leave(struct rf_exchange *at)
{
    struct rf_exchange *next = NULL;
    for (; at != NULL; at = next) {
        next = at->next;
        detach(at);
    }
}

void rf_exchange_end(struct rf_exchange *exchange)
{
    struct rf_http_conn *http = exchange->conn;
    struct rf_exchange  *before = NULL;
    for (struct rf_exchange *at = http->first; at != exchange; at = at->next) {
        before = at;
    }
    *(before == NULL ? &http->first : &before->next) = exchange->next;
    http->last = http->last == exchange ? before : http->last;
    http->n_exchanges--;
    http->n_waiting -= exchange->batch.waits;
    for (uint32_t i = 0; i < exchange->n_ops; i++) {
        const struct rf_item_op *op = &exchange->ops[i];
        http->n_waiting -= op->state == RF_OP_WAITING && !exchange->batch.is;
        http->n_reads -= op->state == RF_OP_RUNNING && brings_value(op);
    }
    detach(exchange);
    rf_assert((http->first == NULL) == (http->n_exchanges == 0));
    if (http->first == NULL) {
        rf_assert(http->n_waiting == 0 && http->n_reads == 0);
        http->idle_us = rf_loop_now(&http->host->base.loop).mono_us;
    }
}

/* The budget of all clients is used up: answers with a 503 and closes the connection. Drops its further requests,
 * because each would read a value that cannot be sent. */
static void refuse_all(struct rf_exchange *exchange)
{
    struct rf_http_conn *http = exchange->conn;
    rf_assert(http->first == exchange && http->protocol->in_order);
    leave(exchange->next);
    exchange->next = NULL;
    http->last = exchange;
    http->n_exchanges = 1;
    http->n_waiting = 0;
    http->n_reads = 0;
    http->n_refusals = exchange->n_refusals;
    rf_http1_end(exchange);
    rf_exchange_problem(exchange, RF_OVERLOADED, rf_admit_refusal(exchange->host), NULL);
}

/* Updates the expected size of answers. A new connection runs one read at a time, and each small answer doubles
 * this number. */
static void note_size(struct rf_http_conn *http, uint64_t size)
{
    uint64_t usual = http->answer_size / 2 > RF_ANSWER_MIN ? http->answer_size / 2 : RF_ANSWER_MIN;
    http->answer_size = size > usual ? size : usual;
}

/* Returns whether the answer to a read may be written now. If the client has not read earlier answers, the value is
 * dropped and read again later. So a client that reads nothing makes the node hold one answer, not all. */
static bool has_room(struct rf_item_op *op, uint64_t size)
{
    struct rf_exchange  *exchange = op->exchange;
    struct rf_http_conn *http = exchange->conn;
    if (size <= RF_HOLD_FREE || exchange->method == RF_HTTP_HEAD) {
        return true;
    }
    bool in_order = http->protocol->in_order;
    bool next = (!in_order || http->first == exchange) && unread(http) <= RF_HOLD_MAX;
    if (!next && http->held + rf_conn_backlog(http->conn) + size > RF_HOLD_MAX) {
        wait(op);
        start_waiting(http);
        return false;
    }
    if (!rf_admit_has_room(exchange->host, size)) {
        op->state = RF_OP_DONE;
        if (next && in_order) {
            refuse_all(exchange);
        } else {
            rf_exchange_problem(exchange, RF_OVERLOADED, rf_admit_refusal(exchange->host), NULL);
        }
        return false;
    }
    return true;
}

/* Records the duration of an operation on an item. Leaves out listings, restores, watches (the client chooses their duration), and
 * the read that is part of a conditional write. */
static void note_time(const struct rf_item_op *op)
{
    const struct rf_client_op *client = &op->client;
    struct rf_shard_host      *host = op->exchange->host;
    bool                       read = client->kind == RF_CLIENT_GET;
    if (client->kind != RF_CLIENT_LIST && client->kind != RF_CLIENT_RESTORE && op->watch == NULL &&
        !(read && op->then != NULL) && !op->exchange->is_own) {
        uint64_t now_us = rf_loop_now(&host->base.loop).mono_us;
        rf_histogram_record(&host->latencies, now_us - op->entered_us);
        rf_usage_time(&host->clients->usage, client->table, client->kind,
                      read ? client->strong || client->quorum > 1 : !op->weak,
                      now_us - op->started_us);
    }
}

void rf_http_reply(struct rf_shard_host *host, const struct rf_reply *reply)
{
    struct rf_item_op *op = (struct rf_item_op *)(uintptr_t)reply->client;
    rf_assert(op->magic == RF_ITEM_OP_MAGIC && op->state == RF_OP_RUNNING);
    rf_assert(op->exchange->magic == RF_EXCHANGE_MAGIC && op->exchange->host == host);
    bool batch = op->exchange->batch.is;
    rf_crowd_leave(host, op->entered_us);
    op->exchange->batch.n_running -= batch;
    if (op->exchange->conn != NULL && rf_client_reads(op->client.kind)) {
        size_t size = rf_base64_size(reply->row.value.size);
        rf_assert(op->exchange->conn->n_reads != 0);
        op->exchange->conn->n_reads--;
        bool one = only_reads(op) && !batch && op->client.kind != RF_CLIENT_LIST;
        if ((reply->rc == RF_OK || reply->rc == RF_ITEM_NOT_FOUND) && one) {
            note_size(op->exchange->conn, size);
        }
        if (one && !has_room(op, size)) {
            return;
        }
    }
    op->state = RF_OP_DONE;
    note_time(op);
    if (op->exchange->conn == NULL && !batch && only_reads(op) && !op->exchange->is_own) {
        free_exchange(
            op->exchange); /* nobody waits for the answer, or for further reads of a listing */
        return;
    }
    op->on_reply(op, reply);
}

void rf_exchange_take_back(struct rf_item_op *op, uint64_t answer_size)
{
    struct rf_http_conn *http = op->exchange->conn;
    rf_assert(op->magic == RF_ITEM_OP_MAGIC && op->state == RF_OP_RUNNING && op->is_update);
    rf_crowd_leave(op->exchange->host, op->entered_us);
    if (http != NULL) {
        http->n_reads--;
        note_size(http, answer_size);
    }
    op->state = RF_OP_DONE;
    note_time(op);
}

/* ---- Answers ------------------------------------------------------------------------------ */

void rf_exchange_go_on(struct rf_http_conn *http)
{
    http->protocol->send(http);
    start_waiting(http);
    bool full = http->protocol->in_order && rf_http1_is_full(http);
    if (http->paused && http->rests_until_us == 0 && !full) {
        http->paused = false;
        rf_conn_resume(http->conn);
    }
    bool all_read = http->ended && !http->paused && !http->receiving;
    if (http->first == NULL && (http->no_more || all_read)) {
        rf_conn_close(http->conn, "");
    }
    rf_exchange_count(http);
}

void rf_exchange_leave(struct rf_http_conn *http)
{
    leave(http->first);
    http->first = NULL;
    rf_assert(http->held == 0);
}

/* The time for the Date header; made once a second. */
static const char *date_of(struct rf_shard_host *host)
{
    uint64_t now_s = rf_loop_now(&host->base.loop).wall_ms / 1000;
    if (now_s != host->clients->date_s) {
        time_t    seconds = (time_t)now_s;
        struct tm parts;
        gmtime_r(&seconds, &parts);
        strftime(host->clients->date, sizeof(host->clients->date), "%a, %d %b %Y %H:%M:%S GMT",
                 &parts);
        host->clients->date_s = now_s;
    }
    return host->clients->date;
}

/* Adds the fields that the exchange has collected. */
static void add_fields(const struct rf_exchange *exchange, struct rf_http_response *response)
{
    if (exchange->replicas[0] != 0) {
        rf_response_add(response, "Ringfort-Replicas", exchange->replicas);
    }
    if (response->status == 429 && exchange->limited) {
        const struct rf_quota *quota = &exchange->host->clients->quota;
        rf_response_add(response, "Retry-After", quota->retry);
        rf_response_add(response, "RateLimit-Policy", quota->policy);
        rf_response_add(response, "RateLimit", quota->state);
    } else if (response->status == 503 || response->status == 429) {
        rf_response_add(response, "Retry-After", "1");
    }
    rf_response_add(response, "Ringfort-Context", exchange->context);
    rf_response_add(response, "Ringfort-TTL", exchange->ttl);
    for (uint32_t i = 0; exchange->page_fields != NULL && i < RF_PAGE_FIELDS; i++) {
        rf_response_add(response, exchange->page_fields[i].name, exchange->page_fields[i].value);
    }
    rf_response_add(response, "Ringfort-Coordinator", exchange->coordinator);
    rf_cors_permit(exchange, response);
}

/* Answers a read with 304 or 412 when its precondition does not hold. False: it holds. */
static bool answer_unmet(struct rf_exchange *exchange, const struct rf_http_field *field)
{
    bool tagged = field != NULL && strcmp(field->name, "ETag") == 0 && strlen(field->value) >= 2;
    struct rf_slice tag =
        tagged ? rf_slice(field->value + 1, strlen(field->value) - 2) : rf_slice_str("");
    enum rf_precondition_result result =
        rf_precondition_evaluate(exchange->precondition, true, tag);
    if (result == RF_IF_NONE_MATCH_FAILS) {
        rf_exchange_answer(exchange, 304, NULL, rf_slice(NULL, 0), field);
    } else if (result == RF_IF_MATCH_FAILS) {
        char version[64] = "";
        if (tagged) {
            snprintf(version, sizeof(version), "\"version\":%s", field->value);
        }
        exchange->context = NULL; /* it would let the client replace values that it has not got */
        exchange->ttl = NULL;
        rf_exchange_problem(exchange, RF_PRECONDITION_FAILED,
                            tagged ? NULL : "this resource has no ETag, so If-Match takes * only",
                            version);
    }
    return result != RF_PRECONDITION_HOLDS;
}

void rf_exchange_answer(struct rf_exchange *exchange, uint16_t status, const char *content_type,
                        struct rf_slice body, const struct rf_http_field *field)
{
    struct rf_shard_host *host = exchange->host;
    struct rf_http_conn  *http = exchange->conn;
    rf_assert(exchange->magic == RF_EXCHANGE_MAGIC && !exchange->done);
    /* Other answers than 2xx ignore preconditions (RFC 9110, 13.2.1). */
    if (exchange->precondition != NULL && exchange->method <= RF_HTTP_HEAD && status / 100 == 2 &&
        answer_unmet(exchange, field)) {
        return;
    }
    if (atomic_load_explicit(&host->base.server->draining, memory_order_relaxed)) {
        exchange->keep_alive = false;
    }
    struct rf_http_response response = {
        .status = status,
        .content_type = content_type,
        .date = date_of(host),
        /* Any stored answer would be a stale read. Browsers may keep the console's files, but ask each time. */
        .cache_control = exchange->page_fields != NULL ? "no-cache" : "no-store",
        .body = body,
        .keep_alive = exchange->keep_alive,
        .keep_alive_asked = exchange->keep_alive_asked,
        .flows = exchange->flows,
        .head_only = exchange->method == RF_HTTP_HEAD,
    };
    if (field != NULL) {
        rf_response_add(&response, field->name, field->value);
    }
    char time[RF_DECIMAL_SIZE];
    if (exchange->time_us != 0) {
        rf_response_add(&response, "Ringfort-Time", rf_decimal(time, exchange->time_us));
    }
    add_fields(exchange, &response);
    host->clients->by_class[status / 100 % 6]++;
    if (status >= 400) {
        rf_usage_refusal(&host->clients->usage, exchange->principal, status);
    }
    rf_audit_result(exchange, status);
    exchange->done = !exchange->flows;
    if (http == NULL) {
        free_exchange(exchange);
        return;
    }
    http->protocol->answer(exchange, &response);
    rf_exchange_drop_ops(exchange);
    rf_exchange_hold(exchange, exchange->response.size);
    rf_exchange_go_on(http);
}

void rf_exchange_json(struct rf_exchange *exchange, uint16_t status, struct rf_buf *body)
{
    if (body->failed) {
        rf_exchange_problem(exchange, RF_NO_MEMORY, NULL, NULL);
    } else {
        rf_exchange_answer(exchange, status, "application/json", rf_buf_slice(body), NULL);
    }
    rf_buf_fini(body);
}

void rf_exchange_id(const struct rf_exchange *exchange, char ret_id[40])
{
    const struct rf_thread *thread = &exchange->host->base;
    if (exchange->trace[0] != 0) {
        memcpy(ret_id, exchange->trace, sizeof(exchange->trace));
        return;
    }
    snprintf(ret_id, 40, "%016llx-%02x-%llx", (unsigned long long)thread->server->run,
             thread->number, (unsigned long long)exchange->number);
}

static bool may_write(const struct rf_exchange *exchange)
{
    return exchange->route != NULL && exchange->route->right == RF_RIGHT_ITEMS &&
           exchange->route->method != RF_HTTP_GET;
}

void rf_exchange_log_problem(const struct rf_exchange *exchange, enum rf_rc rc, const char *detail,
                             const char *id)
{
    static struct rf_log_series series[RF_RC_COUNT]; /* of all threads, which share the events */
    uint16_t                    status = rf_rc_http(rc);
    const char                 *text = detail != NULL ? detail : rf_rc_text(rc);
    bool of_items = exchange->route != NULL && exchange->route->right == RF_RIGHT_ITEMS;
    if (status == 500 || (status > 500 && of_items)) {
        struct rf_failure_log *log = &exchange->host->clients->failures[status != 500];
        uint64_t               second = rf_loop_now(&exchange->host->base.loop).mono_us / 1000000;
        log->n_logged = second == log->second ? log->n_logged : 0;
        log->second = second;
        if (log->n_logged < FAILURES_PER_S) {
            rf_log_repeated(&series[rc], status == 500 ? RF_LOG_ERROR : RF_LOG_WARN,
                            "request_failed",
                            "request=%s status=%u code=%s left_out=%llu text=\"%s\"", id, status,
                            rf_rc_code(rc), (unsigned long long)log->left_out, text);
            log->n_logged++;
            log->left_out = 0;
            return;
        }
        log->left_out++;
    }
    rf_log(RF_LOG_DEBUG, "request_failed", "request=%s status=%u code=%s text=\"%s\"", id, status,
           rf_rc_code(rc), text);
}

void rf_exchange_problem(struct rf_exchange *exchange, enum rf_rc rc, const char *detail,
                         const char *extra)
{
    struct rf_buf        body = {0};
    struct rf_http_field field = {0};
    char                 id[40];
    rf_exchange_id(exchange, id);
    if (rc == RF_METHOD_NOT_ALLOWED) {
        field = (struct rf_http_field){"Allow", detail};
        detail = NULL;
    } else if (rc == RF_UNAUTHENTICATED) {
        field = (struct rf_http_field){"WWW-Authenticate", "Bearer"};
        /* Its certificate has expired. Only a new connection can show another one. */
        exchange->keep_alive = exchange->keep_alive && exchange->expires_ms == 0;
    }
    if (extra == NULL) {
        extra = may_write(exchange) ? RF_NOT_APPLIED : "";
    }
    rf_exchange_log_problem(exchange, rc, detail, id);
    rf_problem_json(&body, rc, detail, id, rf_slice_str(extra));
    rf_exchange_answer(exchange, rf_rc_http(rc), "application/problem+json", rf_buf_slice(&body),
                       field.name == NULL ? NULL : &field);
    rf_buf_fini(&body);
}
