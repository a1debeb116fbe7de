/* The unanswered requests of a connection: keeps them, and gives their answers to the connection's protocol.
 * Only HTTP/1.1 keeps the order of the requests. */
#include "server/http/exchange.h"

#include <stdio.h>
#include <time.h>

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "io/clock.h"
#include "server/http/admit.h"
#include "server/http/audit.h"
#include "server/http/audit_lines.h"
#include "server/http/connection.h"
#include "server/http/cors.h"
#include "server/http/events.h"
#include "server/http/outcome.h"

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
    exchange->previous = http->last;
    if (http->last == NULL) {
        http->first = exchange;
    } else {
        http->last->next = exchange;
    }
    http->last = exchange;
    http->n_exchanges++;
    return exchange;
}

void rf_exchange_hold(struct rf_exchange *exchange, uint64_t bytes)
{
    if (exchange->conn != NULL) {
        rf_assert(exchange->conn->held >= exchange->held);
        exchange->conn->held += bytes - exchange->held;
        exchange->held = bytes;
    }
}

void rf_exchange_free(struct rf_exchange *exchange)
{
    rf_assert(exchange->magic == RF_EXCHANGE_MAGIC);
    if (exchange->orphan_at != NULL) {
        rf_assert(*exchange->orphan_at == exchange && exchange->conn == NULL);
        *exchange->orphan_at = exchange->next_orphan;
        if (exchange->next_orphan != NULL) {
            exchange->next_orphan->orphan_at = exchange->orphan_at;
        }
    }
    rf_audit_end(exchange, RF_AUDIT_UNANSWERED);
    rf_exchange_hold(exchange, 0);
    rf_receive_forget(exchange);
    if (exchange->flows) {
        rf_events_forget(exchange);
    }
    rf_exchange_drop_ops(exchange);
    if (exchange->work != NULL) {
        exchange->work->free(exchange->work);
    }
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
        rf_exchange_free(exchange);
        return;
    }
    if (exchange->batch.is) {
        rf_operations_cut_batch(exchange);
    }
    if (exchange->work != NULL) {
        exchange->work->hurry(exchange->work);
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
        rf_exchange_free(host->clients->orphans);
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
    *(exchange->previous == NULL ? &http->first : &exchange->previous->next) = exchange->next;
    *(exchange->next == NULL ? &http->last : &exchange->next->previous) = exchange->previous;
    http->n_exchanges--;
    rf_operations_uncount(exchange);
    detach(exchange);
    rf_assert((http->first == NULL) == (http->n_exchanges == 0));
    if (http->first == NULL) {
        rf_assert(http->n_waiting == 0 && http->n_reads == 0);
        http->idle_us = rf_loop_now(&http->host->base.loop).mono_us;
    }
}

void rf_exchange_refuse_all(struct rf_exchange *exchange)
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

/* ---- Answers ------------------------------------------------------------------------------ */

void rf_exchange_go_on(struct rf_http_conn *http)
{
    http->protocol->send(http);
    rf_operations_start_waiting(http);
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
    rf_timing_end(exchange, status);
    rf_outcome_count(exchange, status, body);
    rf_audit_result(exchange, status);
    rf_audit_end(exchange, status);
    exchange->done = !exchange->flows;
    if (http == NULL) {
        rf_exchange_free(exchange);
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
           exchange->route->method != RF_HTTP_GET && !exchange->route->only_reads;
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

void rf_exchange_note_problem(struct rf_exchange *exchange, enum rf_rc rc)
{
    const struct rf_http_conn *http = exchange->conn;
    if ((rc == RF_QUORUM_UNAVAILABLE || rc == RF_CIRCUIT_OPEN || rc == RF_REPLICA_TIMEOUT) &&
        http != NULL && !http->is_member && !http->is_local) {
        exchange->keep_alive = false;
    }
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
    exchange->problem = rc;
    rf_exchange_note_problem(exchange, rc);
    rf_exchange_log_problem(exchange, rc, detail, id);
    rf_problem_json(&body, rc, detail, id, rf_slice_str(extra));
    rf_exchange_answer(exchange, rf_rc_http(rc), "application/problem+json", rf_buf_slice(&body),
                       field.name == NULL ? NULL : &field);
    rf_buf_fini(&body);
}
