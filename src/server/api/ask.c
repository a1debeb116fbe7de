#include "server/api/ask.h"

#include <stdio.h>

#include "base/assert.h"
#include "base/mem.h"
#include "http/json.h"
#include "io/clock.h"
#include "server/api/query.h"

static void reply(struct rf_task *task, struct rf_thread *thread)
{
    struct rf_api_ask   *ask = (struct rf_api_ask *)task;
    struct rf_http_field location = {"Location", ask->location};
    (void)thread;
    rf_assert(ask->exchange->magic == RF_EXCHANGE_MAGIC);
    rf_buf_append(&ask->body, "", ask->wait.rc == RF_OK ? 0 : 1);
    if (ask->body.failed) {
        rf_exchange_problem(ask->exchange, RF_NO_MEMORY, NULL, NULL);
    } else if (ask->wait.rc != RF_OK) {
        rf_exchange_problem(ask->exchange, ask->wait.rc, ask->detail, (const char *)ask->body.data);
    } else {
        rf_exchange_answer(ask->exchange, ask->status == 0 ? 200 : ask->status,
                           ask->type == NULL ? "application/json" : ask->type,
                           rf_buf_slice(&ask->body), ask->location[0] == 0 ? NULL : &location);
    }
}

static void release(struct rf_task *task)
{
    rf_buf_fini(&((struct rf_api_ask *)task)->body);
}

void *rf_api_ask_new(struct rf_exchange *exchange, size_t size)
{
    rf_assert(size >= sizeof(struct rf_api_ask));
    struct rf_api_ask *ask = rf_mem_alloc(size);
    if (ask == NULL) {
        rf_exchange_problem(exchange, RF_NO_MEMORY, NULL, NULL);
        return NULL;
    }
    memset(ask, 0, size);
    ask->exchange = exchange;
    return ask;
}

void rf_api_ask_send(struct rf_api_ask *ask, uint32_t to,
                     bool (*run)(struct rf_task *task, struct rf_thread *thread))
{
    if (ask != NULL) {
        ask->wait.task = (struct rf_task){.run = run, .done = reply, .release = release};
        rf_task_send(&ask->exchange->host->base, to, &ask->wait.task);
    }
}

void rf_api_ask_control(struct rf_exchange *exchange,
                        bool (*run)(struct rf_task *task, struct rf_thread *thread))
{
    uint32_t control = exchange->host->base.server->n_shards;
    if (rf_api_take_nothing(exchange, NULL)) {
        rf_api_ask_send(rf_api_ask_new(exchange, sizeof(struct rf_api_ask)), control, run);
    }
}

bool rf_api_take_wait(struct rf_exchange *exchange, bool *ret_wait)
{
    struct rf_query query;
    *ret_wait = false;
    bool valid = rf_ok(rf_query_parse(&query, "wait", exchange->request->query)) &&
                 rf_query_bool(&query, "wait", ret_wait);
    if (!valid) {
        rf_exchange_problem(exchange, RF_BAD_QUERY, "this route has no parameters but wait=true",
                            NULL);
    }
    return valid;
}

bool rf_api_take_nothing(struct rf_exchange *exchange, bool *ret_wait)
{
    bool wait = false;
    if (!rf_api_take_wait(exchange, ret_wait == NULL ? &wait : ret_wait)) {
        return false;
    }
    if (exchange->body.size != 0 && !rf_slice_is(exchange->body, "{}")) {
        rf_exchange_problem(exchange, RF_BAD_REQUEST, "this route has no body", NULL);
        return false;
    }
    return true;
}

void rf_api_put_progress(struct rf_buf *body, uint32_t done, uint32_t total, uint64_t began_ms,
                         bool running)
{
    uint64_t now_ms = rf_clock_now().wall_ms;
    uint64_t took_ms = now_ms > began_ms ? now_ms - began_ms : 1;
    char     rate[32];
    rf_assert(done <= total);
    rf_json_open(body, "progress", "{");
    rf_json_u64(body, "done", done);
    rf_json_u64(body, "total", total);
    rf_json_text(body, "unit", "partitions");
    rf_json_close(body, "}");
    snprintf(rate, sizeof(rate), "\"rate\":%.1f",
             running ? (double)done * 1000 / (double)took_ms : 0.0);
    rf_json_item(body, rate);
    if (running && done == 0) {
        rf_json_item(body, "\"eta_seconds\":null"); /* there is no rate yet */
    } else {
        rf_json_u64(body, "eta_seconds", running ? (total - done) * took_ms / done / 1000 : 0);
    }
}
