/* Connections of clients, with HTTPS or on the unix socket: accepting them, enforcing time limits, closing them. */
#include "server/http/connection.h"

#include <stdio.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "io/clock.h"
#include "io/tls.h"
#include "server/host/links/links.h"
#include "server/host/shard/stats.h"
#include "server/http/addresses.h"
#include "server/http/admit.h"
#include "server/http/crowd.h"
#include "server/http/events.h"
#include "server/http/outcome.h"
#include "server/http/relay.h"
#include "server/http/patch_queue.h"
#include "server/http/watch.h"

#define STALL_MIN_US 5000000u  /* a busy machine causes shorter stalls */
#define STALL_MAX_US 60000000u /* no client waits so long for a node that stands still */
#define SWEEP_MAX_MS 1000u
#define TRIM_US 2000000u         /* idle for so long: 34 KiB of TLS buffers go back */
#define LINGER_US 2000000u       /* after the last answer, for the client to close */
#define MEMBER_IDLE_US 60000000u /* for another member, which closes the connection before */
#define IMPATIENT_US 2000000u    /* for a client that does not read, when memory or time is short */
#define RIGHTS_MS 2000u /* after the end of a right, requests that had it may still begin */
#define LOCAL_PATH_SIZE (RF_PATH_MAX + 16)

/* Answers the requests that wait for something: changes of items, and events. */
static void hurry(struct rf_http_conn *http)
{
    for (struct rf_exchange *at = http->first; at != NULL; at = at->next) {
        if (at->work != NULL) {
            at->work->hurry(at->work);
        }
    }
    rf_watch_hurry(http);
    rf_events_hurry(http);
}

/* Rights have ended, and those of any request may be among them. One whose body is still coming is checked again anyhow. */
static void end_rights(struct rf_http_conn *http)
{
    uint64_t wall_ms = rf_loop_now(&http->host->base.loop).wall_ms;
    for (struct rf_exchange *at = http->first; at != NULL; at = at->next) {
        if (at->incoming == NULL && (at->expires_ms == 0 || at->expires_ms > wall_ms)) {
            at->expires_ms = wall_ms;
        }
    }
    hurry(http);
}

/* A revoked certificate counts as one that has expired, which each request checks anyway. Returns whether it was revoked just now. */
static bool note_revoked(struct rf_http_conn *http)
{
    bool revoked =
        http->role_end_ms > 1 && rf_tls_client_revoked(rf_conn_ssl(http->conn), http->host->https);
    http->role_end_ms = revoked ? 1 : http->role_end_ms;
    return revoked;
}

/* Why the connection of another member must end; NULL: it may go on, or is a client's. */
static const char *member_fault(struct rf_http_conn *http)
{
    return http->is_member
               ? rf_tls_peer_fault(rf_conn_ssl(http->conn), http->host->peers.server_tls)
               : NULL;
}

/* ---- Callbacks of a connection ------------------------------------------------------------ */

static void on_ready(struct rf_conn *conn)
{
    struct rf_http_conn *http = rf_conn_user(conn);
    rf_assert(!http->ready && http->first == NULL);
    const SSL *ssl = rf_conn_ssl(conn);
    if (ssl != NULL && !rf_tls_client_role(ssl, http->host->base.server->config.cluster.name,
                                           http->role, &http->role_end_ms)) {
        http->role[0] = 0;
    }
    if (ssl != NULL && SSL_get_SSL_CTX(ssl) != http->host->https) {
        (void)note_revoked(http); /* it was accepted before the last reload */
    }
    http->ready = true;
    http->idle_us = rf_loop_now(&http->host->base.loop).mono_us;
    if (rf_tls_is_http2(rf_conn_ssl(conn)) && !rf_http2_begin(http)) {
        rf_conn_abort(conn, "no memory");
    }
}

static uint64_t shortest_idem_window_ms(const struct rf_shard_host *host)
{
    const struct rf_view *view = rf_shard_view(host->shard);
    uint64_t window_ms = (uint64_t)host->base.server->config.limits.idempotency_window_ms;
    for (uint32_t i = 0; view != NULL && i < view->n_tables; i++) {
        window_ms = rf_table_idem_window_ms(&view->tables[i], window_ms);
    }
    return window_ms;
}

static bool has_stalled(struct rf_shard_host *host)
{
    uint64_t due_us = host->clients->sweep_due_us, now_us = rf_loop_now(&host->base.loop).mono_us;
    uint64_t late_us = due_us != 0 && now_us > due_us ? now_us - due_us : 0;
    return late_us > STALL_MIN_US &&
           (late_us > STALL_MAX_US || late_us / 1000 > shortest_idem_window_ms(host) / 2);
}

/* A request may have lain in the socket while this node was suspended, and its client has long since sent it to another node. Once
 * the idempotency key is forgotten, it would take effect a second time. Without TLS, that also holds for the connections that have
 * waited to be accepted. Returns whether the connection is closed for that reason. */
static bool abort_after_stall(struct rf_http_conn *http)
{
    bool is_stale = has_stalled(http->host) || (http->ready && http->host->clients->had_stalled &&
                                                rf_conn_ssl(http->conn) == NULL);
    if (is_stale) {
        rf_conn_abort(http->conn, "the node has been stalled for too long");
    }
    return is_stale;
}

static size_t on_data(struct rf_conn *conn, struct rf_slice bytes)
{
    struct rf_http_conn *http = rf_conn_user(conn);
    return abort_after_stall(http) ? bytes.size : http->protocol->receive(http, bytes);
}

static void on_sent(struct rf_conn *conn)
{
    struct rf_http_conn *http = rf_conn_user(conn);
    http->backlog = 0; /* the client reads */
    if (http->paused || http->n_waiting != 0 || http->unsent != 0) {
        rf_exchange_go_on(http);
        /* Operations may have begun after the machine's turn: the loop must not sleep on them. */
        rf_thread_wake_at(&http->host->base, 0);
    } else {
        rf_exchange_count(http);
    }
}

/* The client has closed its sending half. It still gets the answers to its requests. */
static void on_end(struct rf_conn *conn)
{
    struct rf_http_conn *http = rf_conn_user(conn);
    rf_assert(http->ready && !http->ended);
    http->ended = true;
    http->protocol->end(http);
    hurry(http); /* a client that is gone looks the same */
    rf_exchange_go_on(http);
}

static void on_close(struct rf_conn *conn, const char *why)
{
    struct rf_http_conn  *http = rf_conn_user(conn);
    struct rf_shard_host *host = http->host;
    if (why[0] != 0) {
        rf_log(RF_LOG_DEBUG, "client_closed", "remote=%s text=\"%s\"", rf_conn_remote(conn), why);
    }
    rf_crowd_forget(http);
    rf_address_drop(http->address);
    http->protocol->fini(http);
    rf_exchange_leave(http);
    rf_admit_count(host, 0, &http->counted);
    if (http->previous != NULL) {
        http->previous->next = http->next;
    } else {
        rf_assert(host->clients->conns == http);
        host->clients->conns = http->next;
    }
    if (http->next != NULL) {
        http->next->previous = http->previous;
    }
    rf_assert(host->clients->n_conns != 0);
    host->clients->n_conns--;
    atomic_fetch_sub(&host->base.server->n_clients, 1);
    rf_mem_free(http);
}

/* Plain HTTP on the TLS port: the answer is plain HTTP, too, so that the client can read it. */
static void on_plain(struct rf_conn *conn, struct rf_slice bytes)
{
    struct rf_buf body = {0};
    struct rf_buf response = {0};
    (void)bytes;
    rf_problem_json(&body, RF_TLS_REQUIRED, "this port speaks HTTPS; use https://", "-",
                    rf_slice_str("\"reason\":\"tls_required\""));
    rf_http_write(&response, &(struct rf_http_response){
                                 .status = 400,
                                 .content_type = "application/problem+json",
                                 .body = rf_buf_slice(&body),
                             });
    rf_conn_write_plain(conn, rf_buf_slice(&response));
    rf_buf_fini(&body);
    rf_buf_fini(&response);
}

static const struct rf_conn_callbacks callbacks = {
    .on_ready = on_ready,
    .on_data = on_data,
    .on_close = on_close,
    .on_plain = on_plain,
    .on_end = on_end,
    .on_sent = on_sent,
};

/* ---- Accepting clients -------------------------------------------------------------------- */

/* Connections may take three quarters of the process's descriptors, whatever is configured: the rest
 * is for files and peers. A log that cannot open its next segment for want of a descriptor would stop
 * acknowledging for good. */
static uint32_t connection_limit(const struct rf_shard_host *host)
{
    struct rlimit limit;
    uint32_t      max = (uint32_t)host->live.max_connections;
    if (getrlimit(RLIMIT_NOFILE, &limit) == 0 && limit.rlim_cur / 4 * 3 < max) {
        max = (uint32_t)(limit.rlim_cur / 4 * 3);
    }
    return max;
}

void rf_http_explain_refusal(const struct rf_http_conn *http, char ret_detail[200])
{
    uint32_t max = connection_limit(http->host);
    if (http->address_full) {
        snprintf(ret_detail, 200, "limits.max_connections_per_address is reached");
    } else if (max < http->host->live.max_connections) {
        snprintf(
            ret_detail, 200,
            "the node's limit of open files allows only %u connections; raise it (ulimit -n, LimitNOFILE or --ulimit nofile)",
            max);
    } else {
        snprintf(ret_detail, 200, "limits.max_connections is reached");
    }
}

static void enlist(struct rf_http_conn *http)
{
    struct rf_clients *clients = http->host->clients;
    http->next = clients->conns;
    if (http->next != NULL) {
        http->next->previous = http;
    }
    clients->conns = http;
    clients->n_conns++;
}

/* Also takes a member's connection that comes while the node stops: the member has sent a request, and the 503 says that nothing
 * was done. */
static bool adopt_conn(struct rf_shard_host *host, struct rf_conn *conn)
{
    struct rf_http_conn *http = host->base.server->ended ? NULL : RF_NEW(struct rf_http_conn);
    if (http == NULL) {
        return false;
    }
    http->host = host;
    http->conn = conn;
    http->protocol = &rf_http1;
    http->answer_size = RF_HOLD_MAX; /* not known yet */
    http->is_member = true;
    http->only_refused = host->drained;
    rf_conn_hand_over(conn, &callbacks, http);
    on_ready(conn);
    enlist(http);
    atomic_fetch_add(&host->base.server->n_clients, 1);
    return true;
}

/* Takes the socket over. @param tls NULL: none. Returns NULL without memory. */
static struct rf_http_conn *accept_conn(struct rf_shard_host *host, int fd, SSL_CTX *tls)
{
    struct rf_http_conn *http = RF_NEW(struct rf_http_conn);
    if (http == NULL) {
        close(fd);
        return NULL;
    }
    http->host = host;
    http->protocol = &rf_http1;
    http->answer_size = RF_HOLD_MAX; /* not known yet */
    http->idle_us = rf_loop_now(&http->host->base.loop).mono_us;
    http->conn = rf_conn_accept(&host->base.loop, fd, tls, &callbacks, http);
    if (http->conn == NULL) {
        rf_mem_free(http);
        return NULL;
    }
    enlist(http);
    return http;
}

/* The first connections above a limit get a 503; a flood of them is not worth a handshake.
 * @param before the number of other connections that count towards the limit */
static bool is_flood(uint32_t before, uint32_t max)
{
    return before >= max + max / 8 + 16;
}

static void on_client(void *user, int fd)
{
    struct rf_shard_host *host = user;
    struct rf_server     *server = host->base.server;
    struct rf_http_conn  *http = accept_conn(host, fd, host->https);
    uint32_t              per_address = (uint32_t)host->live.max_connections_per_address;
    if (http == NULL) {
        return;
    }
    uint32_t before = atomic_fetch_add(&server->n_clients, 1), max = connection_limit(host);
    uint32_t of_address = 0;
    if (per_address != 0) {
        http->address = rf_address_take(rf_conn_remote(http->conn), server->run, &of_address);
        http->address_full = of_address >= per_address;
    }
    http->only_refused = http->only_refused || http->address_full || before >= max;
    if (is_flood(before, max) || is_flood(of_address, per_address)) {
        rf_outcomes_add(&host->clients->outcomes, rf_outcome_of_overload(http));
        rf_conn_close(http->conn, "too many connections");
    }
}

/* No limit of connections holds here: an operator must get in while clients use them up. */
static void on_local_client(void *user, int fd)
{
    struct rf_shard_host *host = user;
    uint32_t              uid = UINT32_MAX;
    if (!rf_local_user(fd, &uid) || (uid != 0 && uid != geteuid())) {
        rf_log(
            RF_LOG_WARN, "admin_socket_refused",
            "uid=%u text=\"only root and the server's user may use the socket; set its mode back to 0600\"",
            uid);
        close(fd);
        return;
    }
    struct rf_http_conn *http = accept_conn(host, fd, NULL);
    if (http != NULL) {
        http->is_local = true;
        http->uid = uid;
        snprintf(http->role, sizeof(http->role), "admin"); /* for relay.h */
        atomic_fetch_add(&host->base.server->n_clients, 1);
    }
}

static void local_path(const struct rf_shard_host *host, char ret_path[LOCAL_PATH_SIZE])
{
    snprintf(ret_path, LOCAL_PATH_SIZE, "%s/admin.sock", host->base.server->config.node.data_dir);
}

/* The database has locked the data directory, so a socket in it is left from an earlier process, or copied. */
static void open_local(struct rf_shard_host *host)
{
    char path[LOCAL_PATH_SIZE];
    char why[256];
    rf_assert(host->base.number == 0 && !host->clients->has_local);
    local_path(host, path);
    host->clients->has_local = rf_ok(rf_listen_local(&host->clients->local, &host->base.loop.uv,
                                                     path, on_local_client, host, why));
    if (!host->clients->has_local) {
        rf_log(RF_LOG_WARN, "no_admin_socket",
               "why=\"%s\" text=\"administration works only through listen.client\"", why);
    }
}

static void close_local(struct rf_shard_host *host)
{
    char path[LOCAL_PATH_SIZE];
    if (host->clients->has_local) {
        host->clients->has_local = false;
        rf_listener_close(&host->clients->local);
        local_path(host, path);
        (void)unlink(path); /* else the next start replaces it */
    }
}

/* ---- Time limits -------------------------------------------------------------------------- */

uint64_t rf_http_patience_us(const struct rf_http_conn *http)
{
    uint64_t limit_us = (uint64_t)http->host->live.idle_timeout_ms * 1000;
    bool     draining = atomic_load(&http->host->base.server->draining);
    bool     urgent = draining || rf_admit_is_tight(http->host);
    return urgent && limit_us > IMPATIENT_US ? IMPATIENT_US : limit_us;
}

/* Returns whether the client reads its answers: 32 KiB per idle_timeout are enough, or per 2 s when memory is short or
 * the node stops. */
static bool is_reading(struct rf_http_conn *http, uint64_t now_us)
{
    size_t backlog = rf_conn_backlog(http->conn);
    if (backlog == 0 || http->backlog == 0 || backlog + RF_HOLD_FREE <= http->backlog) {
        http->reading_us = now_us;
        http->backlog = backlog;
    }
    return now_us - http->reading_us <= rf_http_patience_us(http);
}

/* Rights are checked when a request comes. A client that reads slowly could make it begin hours after they have ended. */
static bool has_outdated_request(const struct rf_http_conn *http)
{
    uint64_t wall_ms = rf_loop_now(&http->host->base.loop).wall_ms;
    for (const struct rf_exchange *at = http->first; http->n_waiting != 0 && at != NULL;
         at = at->next) {
        bool waits =
            at->batch.is ? at->batch.waits : at->n_ops != 0 && at->ops->state == RF_OP_WAITING;
        if (waits && at->expires_ms != 0 && at->expires_ms < wall_ms - RIGHTS_MS) {
            return true;
        }
    }
    return false;
}

static void postpone(uint64_t *since_us, uint64_t delay_us, uint64_t now_us)
{
    if (*since_us != 0) {
        *since_us = *since_us + delay_us < now_us ? *since_us + delay_us : now_us;
    }
}

/* The client's clocks stand still while the node does not read what it sends: while the thread stalls, which makes the sweep late, and
 * while the connection is paused. A pause does not keep the client from reading. */
static void excuse_delay(struct rf_http_conn *http, uint64_t now_us)
{
    const struct rf_clients *clients = http->host->clients;
    uint64_t late_us = now_us > clients->sweep_due_us ? now_us - clients->sweep_due_us : 0;
    uint64_t deaf_us = http->paused ? now_us - clients->swept_us : late_us;
    postpone(&http->reading_us, late_us, now_us);
    postpone(&http->idle_us, deaf_us, now_us);
    postpone(&http->started_us, deaf_us, now_us);
    for (struct rf_exchange *at = http->first; at != NULL; at = at->next) {
        if (at->incoming != NULL) {
            postpone(&at->incoming->since_us, deaf_us, now_us);
        }
    }
}

/* The limits of handshakes and requests are on the total time, so a client cannot extend them by sending a byte now and
 * then (slowloris). */
static void sweep_one(struct rf_http_conn *http, uint64_t now_us)
{
    uint64_t idle_us = http->first == NULL ? now_us - http->idle_us : 0;
    uint64_t limit_us =
        http->is_member ? MEMBER_IDLE_US : (uint64_t)http->host->live.idle_timeout_ms * 1000;
    bool        sent = rf_conn_backlog(http->conn) == 0;
    const char *fault = member_fault(http);
    if (fault != NULL) {
        rf_conn_abort(http->conn, fault);
    } else if (!is_reading(http, now_us)) {
        rf_conn_abort(http->conn, "the client does not read its responses");
    } else if (has_outdated_request(http)) {
        rf_conn_abort(
            http->conn,
            "queued requests have waited so long that their permissions may have changed");
    } else if (!http->ready && idle_us > rf_receive_limit_us(http, NULL)) {
        rf_conn_close(http->conn, "the TLS handshake took too long");
    } else if (http->ready && http->no_more && sent && idle_us > LINGER_US) {
        rf_conn_abort(http->conn, "the client does not close");
    } else if (http->started_us == 0 && !http->no_more && sent && idle_us > limit_us) {
        http->protocol->drain(http);
        http->idle_us = now_us;
        rf_conn_close(http->conn, "idle");
    } else if (http->ready) {
        http->protocol->check_time(http, now_us);
    }
    if (idle_us > TRIM_US || (http->first != NULL && rf_watch_rests(http->first))) {
        rf_conn_trim(http->conn);
    }
}

/* Every second, or a quarter of the header timeout. */
static void on_sweep(uv_timer_t *timer)
{
    struct rf_shard_host *host = timer->data;
    uint64_t              now_us = rf_loop_now(&host->base.loop).mono_us;
    struct rf_http_conn  *next = NULL;
    rf_shard_host_publish_stats(host);
    rf_links_sweep(host);
    rf_store_release_idle(host->store);
    rf_relay_sweep(host);
    host->clients->had_stalled = has_stalled(host);
    for (struct rf_http_conn *http = host->clients->conns; http != NULL; http = next) {
        next = http->next;
        if (!abort_after_stall(http)) {
            excuse_delay(http, now_us);
            sweep_one(http, now_us);
        }
    }
    uint64_t every_ms = (uint64_t)host->live.header_timeout_ms / 4;
    every_ms = every_ms < SWEEP_MAX_MS ? every_ms : SWEEP_MAX_MS;
    host->clients->swept_us = now_us;
    host->clients->sweep_due_us = now_us + every_ms * 1000;
    uv_timer_start(timer, on_sweep, every_ms, 0);
}

/* ---- Life --------------------------------------------------------------------------------- */

static struct rf_result open_clients(struct rf_shard_host *host, char ret_why[256])
{
    host->clients = RF_NEW(struct rf_clients);
    if (host->clients == NULL || !rf_http_watches_open(host)) {
        return rf_result(RF_NO_MEMORY);
    }
    rf_crowd_init(host);
    rf_events_init(host);
    if (host->base.number == 0) {
        open_local(host);
    }
    uv_timer_init(&host->base.loop.uv, &host->clients->sweep);
    host->clients->sweep.data = host;
    uv_timer_start(&host->clients->sweep, on_sweep, 0, 0);
    uv_unref((uv_handle_t *)&host->clients->sweep);
    return rf_listen(&host->clients->listener, &host->base.loop.uv,
                     host->base.server->config.listen.client, on_client, host, ret_why);
}

static void hurry_clients(struct rf_shard_host *host)
{
    struct rf_http_conn *next = NULL;
    for (struct rf_http_conn *http = host->clients->conns; http != NULL; http = next) {
        next = http->next;
        end_rights(http);
    }
    rf_thread_wake_at(&host->base, 0); /* requests behind the answered ones may have begun */
}

static void check_certificates(struct rf_shard_host *host)
{
    struct rf_http_conn *next = NULL;
    for (struct rf_http_conn *http = host->clients->conns; http != NULL; http = next) {
        const char *fault = member_fault(http);
        next = http->next;
        if (fault != NULL) {
            rf_conn_abort(http->conn, fault);
        } else if (note_revoked(http)) {
            end_rights(http);
        }
    }
    rf_thread_wake_at(&host->base, 0); /* as above */
}

/* Called when the node begins to stop, and again when its threads have ended: then what is not answered yet never will be. */
static void close_clients(struct rf_shard_host *host)
{
    struct rf_http_conn *next = NULL;
    rf_listener_close(&host->clients->listener);
    close_local(host);
    rf_relay_close(host);
    for (struct rf_http_conn *http = host->clients->conns; http != NULL; http = next) {
        next = http->next;
        http->protocol->drain(http);
        hurry(http);
        if (http->first == NULL) {
            rf_conn_close(http->conn, "");
        } else if (host->base.server->ended) {
            rf_conn_abort(http->conn, "the node has stopped");
        }
    }
}

static void fini_clients(struct rf_shard_host *host)
{
    uv_close((uv_handle_t *)&host->clients->sweep, NULL);
    rf_patch_queues_free(host);
    rf_exchange_free_all(host);
    rf_crowd_fini(host);
    rf_events_fini(host);
    rf_http_watches_close(host);
}

static void release_clients(struct rf_shard_host *host)
{
    rf_buf_fini(&host->clients->body);
    rf_buf_fini(&host->clients->audit_line);
    rf_mem_free(host->clients);
    host->clients = NULL;
}

static void count_answers(const struct rf_shard_host *host, struct rf_shard_host_stats *stats)
{
    stats->refused = host->clients->crowd.refused;
    stats->outcomes = host->clients->outcomes;
    stats->limited = host->clients->quota.refused;
    stats->updates = host->clients->updates.count;
    stats->update_writes = host->clients->updates.writes;
    stats->shard.idempotency_replays += host->clients->updates.replays;
    stats->shard.idempotency_conflicts += host->clients->updates.conflicts;
    memcpy(stats->http_by_class, host->clients->by_class, sizeof(stats->http_by_class));
}

const struct rf_client_ops rf_http_ops = {
    .open = open_clients,
    .reply = rf_http_reply,
    .adopt = adopt_conn,
    .changed = rf_watch_changed,
    .hurry = hurry_clients,
    .check_certificates = check_certificates,
    .count = count_answers,
    .close = close_clients,
    .fini = fini_clients,
    .release = release_clients,
};
