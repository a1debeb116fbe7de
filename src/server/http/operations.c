/* Submits the item operations of HTTP requests to the shard's state machine, in the order and at the pace that their connection allows, and handles
 * the replies. */
#include "base/assert.h"
#include "base/mem.h"
#include "http/base64.h"
#include "server/http/admit.h"
#include "server/http/connection.h"
#include "server/http/crowd.h"
#include "server/http/watch.h"
#include "server/http/watch_group.h"

/* This many operations of a batch may always run concurrently. They share messages to other nodes and syncs of the write-ahead log: with a limit of
 * 64, a batch of 100 writes cost a third more. */
#define BATCH_RUNNING 256u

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

/* ---- Starting ---- */

/* Returns the bytes of responses that the client has not read yet. */
static uint64_t unread(const struct rf_http_conn *http)
{
    return http->unsent + rf_conn_backlog(http->conn);
}

/* Returns true if the operation returns a value. The size of its response is unknown in advance, so a connection runs only a few
 * such operations at a time. */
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
    if (event != NULL) { /* rf_exchange_run has reserved the queue entry */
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

/* Returns whether the connection may buffer the response to one more read. Its size is estimated from the previous responses. The read whose
 * response is sent next always fits once the client has read the earlier ones. */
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
    if (op->client.kind == RF_CLIENT_LIST) { /* a listing conflicts with a write to any item */
        /* The round of a query brings no values, so any number of them may run. */
        return (in_order && before != op->exchange) ||
               (rf_op_is_query(&op->client) ? unread(op->exchange->conn) > RF_HOLD_MAX
                                            : !read_fits(op));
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

/* Returns whether the next operation of a batch may start. More than BATCH_RUNNING reads would hold too many values. Additional writes share their
 * syncs, so they may start while the thread has spare capacity, and each reserves an entry in the event queue. */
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

/* Starts the operations of a batch in order, as long as has_place allows. An operation that must wait for an earlier one also blocks
 * those after it. */
static void start_batch(struct rf_exchange *exchange)
{
    while (exchange->batch.n_begun < exchange->n_ops && has_place(exchange)) {
        struct rf_item_op *op = &exchange->ops[exchange->batch.n_begun];
        if (op->after != NULL && op->after->state != RF_OP_DONE) {
            return;
        }
        exchange->batch.n_begun++;
        /* An operation in another state was rejected during validation, and already has its result. */
        if (op->state == RF_OP_WAITING) {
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

/* Returns whether a batch must wait. If the protocol keeps requests in order, it waits for all earlier requests. Otherwise it waits
 * only for earlier batches, because each may hold many results. */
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

/* Returns the bytes that the operation holds until it completes. In a batch the whole blob counts, because a small blob is larger than its row. */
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

bool rf_exchange_run_own(struct rf_exchange *exchange, struct rf_item_op *ops, uint32_t n)
{
    bool has_blobs = true;
    exchange->magic = RF_EXCHANGE_MAGIC;
    exchange->is_own = true;
    exchange->ops = ops;
    exchange->n_ops = n;
    for (uint32_t i = 0; i < n; i++) {
        ops[i].magic = RF_ITEM_OP_MAGIC;
        ops[i].exchange = exchange;
        ops[i].client.client = (uint64_t)(uintptr_t)&ops[i];
        has_blobs = has_blobs && ops[i].client.row.blob != NULL;
    }
    if (!has_blobs || !rf_queue_keep(&exchange->host->queue, n)) {
        return false;
    }
    exchange->places = n;
    for (uint32_t i = 0; i < n; i++) {
        start(&ops[i]);
    }
    return true;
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

void rf_operations_start_waiting(struct rf_http_conn *http)
{
    for (struct rf_exchange *at = http->first; http->n_waiting != 0 && at != NULL; at = at->next) {
        if (at->batch.waits && !batch_must_wait(at)) {
            at->batch.waits = false;
            http->n_waiting--;
            start_batch(at);
        }
        if (at->batch.is && http->protocol->in_order) {
            return; /* all later requests wait for this batch */
        }
        if (at->batch.is) {
            continue;
        }
        for (uint32_t i = 0; i < at->n_ops; i++) {
            if (at->ops[i].state != RF_OP_WAITING) {
                continue;
            }
            if (!must_wait(&at->ops[i])) {
                rf_assert(http->n_waiting != 0);
                http->n_waiting--;
                start(&at->ops[i]);
            } else if (!http->protocol->in_order) {
                return; /* it lacks room for its response, and so do the thousands that may follow */
            }
        }
    }
}

void rf_operations_cut_batch(struct rf_exchange *exchange)
{
    for (; exchange->batch.n_begun < exchange->n_ops; exchange->batch.n_begun++) {
        struct rf_item_op *op = &exchange->ops[exchange->batch.n_begun];
        exchange->batch.n_over += op->state != RF_OP_DONE;
        op->state = RF_OP_DONE;
    }
}

void rf_operations_uncount(const struct rf_exchange *exchange)
{
    struct rf_http_conn *http = exchange->conn;
    http->n_waiting -= exchange->batch.waits;
    for (uint32_t i = 0; i < exchange->n_ops; i++) {
        const struct rf_item_op *op = &exchange->ops[i];
        http->n_waiting -= op->state == RF_OP_WAITING && !exchange->batch.is;
        http->n_reads -= op->state == RF_OP_RUNNING && brings_value(op);
    }
}

/* ---- Replies ---- */

/* Updates the expected response size. A new connection runs one read at a time, and each small response doubles that number. */
static void note_size(struct rf_http_conn *http, uint64_t size)
{
    uint64_t usual = http->answer_size / 2 > RF_ANSWER_MIN ? http->answer_size / 2 : RF_ANSWER_MIN;
    http->answer_size = size > usual ? size : usual;
}

/* Returns whether the response to a read may be written now. If the client has not read its earlier responses, the value is dropped and read again
 * later. A client that reads nothing therefore makes the node buffer only one response. */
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
        rf_operations_start_waiting(http);
        return false;
    }
    if (!rf_admit_has_room(exchange->host, size)) {
        op->state = RF_OP_DONE;
        if (next && in_order) {
            rf_exchange_refuse_all(exchange);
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
    /* NOLINTNEXTLINE(performance-no-int-to-ptr): the core knows the operation only as a number. */
    struct rf_item_op *op = (struct rf_item_op *)(uintptr_t)reply->client;
    rf_assert(op->magic == RF_ITEM_OP_MAGIC && op->state == RF_OP_RUNNING);
    rf_assert(op->exchange->magic == RF_EXCHANGE_MAGIC && op->exchange->host == host);
    bool batch = op->exchange->batch.is;
    rf_crowd_leave(host, op->entered_us);
    rf_timing_add(op->exchange, op->client.table, &reply->waits);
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
        rf_exchange_free(op->exchange); /* the client is gone, so the result is not needed */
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
