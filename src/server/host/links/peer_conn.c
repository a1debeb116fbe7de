/* Manages the connections of peer links: dials and accepts them, and closes those that time out or are no longer trusted. */
#include <stdio.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "io/clock.h"
#include "io/tls.h"
#include "server/host/links/peer_link_private.h"

#define HELLO_MAX_US 5000000u       /* timeout from dial or accept until the peer's hello */
#define BUSY_HELLO_MAX_US 30000000u /* the longer timeout for a peer that may just be busy */
/* In a cluster with more nodes than this, a peer may be busy with many handshakes, and gets the longer timeout. */
#define UNCROWDED_MAX 16u
#define STRANGERS_MAX 512u /* accepted links without a hello yet */
/* The limit of accepted links, so that they cannot use up the slots for outgoing links. */
#define ACCEPTED_MAX (RF_LINKS_MAX / 2)
#define SEED_ATTEMPTS                                                                              \
    5u /* failed dials (about a second) before a warning; seeds may still be starting */
/* Maximum backoff after one failure; it doubles with each further one. */
#define RETRY_MIN_US 50000u
#define RETRY_MAX_US 2000000u

/* Returns true if the name in the link's certificate belongs to a member of the cluster. */
static bool is_member(const struct rf_link *link)
{
    const struct rf_view *view = rf_shard_view(link->host->shard);
    for (uint32_t m = 0; view != NULL && m < view->ring->n_members; m++) {
        if (strcmp(view->ring->members[m].name, link->name) == 0) {
            return true;
        }
    }
    return false;
}

static void on_ready(struct rf_conn *conn)
{
    struct rf_link         *link = rf_conn_user(conn);
    const struct rf_server *server = link->host->base.server;
    link->conn = conn;
    rf_conn_give_up_after(conn, (uint32_t)server->config.cluster.dead_after_ms, !link->dialed);
    if (!rf_link_check_certificate(link)) {
        return;
    }
    if (link->dialed || !rf_tls_is_http(rf_conn_ssl(conn))) {
        rf_conn_gather(conn);
        rf_link_put_hello(conn, &server->config, rf_db_node(server->db));
    } else if (is_member(link) && server->client_ops->adopt(link->host, conn)) {
        rf_link_free(link);
    } else {
        rf_link_refuse(link,
                       "it sends client requests, but is not a member, or this node is stopping");
    }
}

static void on_close(struct rf_conn *conn, const char *why)
{
    struct rf_link       *link = rf_conn_user(conn);
    struct rf_shard_host *host = link->host;
    enum link_state       before = link->state;
    link->conn = NULL;
    link->state = LINK_IDLE;
    if (!link->dialed) {
        if (before != LINK_UP && why[0] != 0) {
            rf_log(RF_LOG_WARN, "peer_rejected", "remote=%s text=\"%s\"", rf_conn_remote(conn),
                   why);
        }
        rf_link_free(link);
        return;
    }
    rf_link_end_dial(link);
    rf_buf_fini(&link->pending);
    link->failures++;
    link->retry_at_us = rf_clock_now().mono_us + rf_rng_backoff(&host->peers.rng, RETRY_MIN_US,
                                                                RETRY_MAX_US, link->failures);
    if (!host->drained) {
        rf_log(before == LINK_UP && !rf_link_is_side(link) ? RF_LOG_INFO : RF_LOG_DEBUG,
               "peer_link_down", "peer=%s remote=%s text=\"%s\"",
               link->name[0] != 0 ? link->name : "?", rf_conn_remote(conn), why);
    }
    link->attempt += before != LINK_UP;
    if (rf_link_is_side(link)) {
        if (before == LINK_UP && link->main_is_up && !host->drained) {
            rf_link_report_side_broken(link);
        }
    } else if (link->address == NULL && !host->drained) {
        rf_link_report(link, false);
    } else if (link->attempt == SEED_ATTEMPTS && !link->of_member && !host->drained) {
        rf_log(RF_LOG_WARN, "seed_fails",
               "seed=%s why=\"%s\" text=\"this node keeps trying the seed\"", link->address, why);
    }
}

/* The other side does not speak TLS, for example an HTTP client or a port scanner. It is logged and gets no response. */
static void on_plain(struct rf_conn *conn, struct rf_slice bytes)
{
    (void)bytes;
    rf_log(RF_LOG_WARN, "peer_rejected",
           "remote=%s text=\"it did not send TLS; this port is "
           "for TLS between nodes, clients use listen.client\"",
           rf_conn_remote(conn));
}

static const struct rf_conn_callbacks callbacks = {
    .on_ready = on_ready, .on_data = rf_link_receive, .on_close = on_close, .on_plain = on_plain};

/* Returns true if another incoming link may be accepted. Anybody who reaches the peer port can open connections, so at most
 * STRANGERS_MAX may be without a hello. At that limit the oldest one is closed. A real peer sends its hello before so many newer
 * connections arrive, so a flood does not lock it out. */
static bool may_accept(const struct rf_shard_host *host)
{
    uint32_t        accepted = 0;
    uint32_t        strangers = 0;
    struct rf_link *oldest = NULL;
    for (uint32_t i = 0; i < host->peers.n_links; i++) {
        struct rf_link *link = host->peers.links[i];
        accepted += link != NULL && !link->dialed;
        if (link != NULL && !link->dialed && link->state != LINK_UP && !link->refused) {
            strangers++;
            oldest = oldest == NULL || link->begun_us < oldest->begun_us ? link : oldest;
        }
    }
    if (accepted < ACCEPTED_MAX && strangers >= STRANGERS_MAX) {
        oldest->refused = true;
        rf_conn_abort(oldest->conn, "");
    }
    return accepted < ACCEPTED_MAX;
}

static uint32_t count_members(const struct rf_shard_host *host)
{
    const struct rf_view *view = rf_shard_view(host->shard);
    return view == NULL ? 0 : view->ring->n_members;
}

/* Returns true if the handshake has timed out. Aborting and restarting it doubles the work of a peer that is merely busy, so large
 * clusters get a longer timeout. A starting node does not know the size of its cluster, so it uses the longer timeout after the
 * first one has expired. */
static bool is_overdue(const struct rf_link *link, uint64_t now_us)
{
    bool may_be_busy = rf_shard_view(link->host->shard) == NULL
                           ? link->was_overdue
                           : count_members(link->host) > UNCROWDED_MAX;
    bool has_begun = !SSL_in_before(rf_conn_ssl(link->conn));
    return now_us - link->begun_us > (may_be_busy && has_begun ? BUSY_HELLO_MAX_US : HELLO_MAX_US);
}

/* Checks the peer's certificate for expiry and revocation. The result is cached, because checking thousands of links in every sweep is too expensive. */
static const char *certificate_fault(struct rf_link *link, uint64_t now_ms)
{
    if (link->checked_with == link->host->peers.server_tls && now_ms < link->valid_until_ms) {
        return NULL;
    }
    link->checked_with = link->host->peers.server_tls;
    link->valid_until_ms = rf_tls_peer_end_ms(rf_conn_ssl(link->conn));
    return rf_tls_peer_fault(rf_conn_ssl(link->conn), link->checked_with);
}

void rf_links_sweep(struct rf_shard_host *host)
{
    struct rf_time now = rf_clock_now();
    for (uint32_t i = 0; i < host->peers.n_links; i++) {
        struct rf_link *link = host->peers.links[i];
        bool            up = link != NULL && link->state == LINK_UP && !link->refused;
        const char     *fault = up ? certificate_fault(link, now.wall_ms) : NULL;
        if (link != NULL && link->conn != NULL && link->state != LINK_UP &&
            is_overdue(link, now.mono_us)) {
            link->was_overdue = true;
            rf_conn_abort(link->conn, "no hello in time");
        } else if (fault != NULL) {
            rf_link_refuse(link, fault);
        } else if (up && !rf_link_owns_id(link, link->node)) {
            /* The link came up before this node knew which member has that id. */
            rf_link_refuse(link, RF_FOREIGN_ID);
        } else if (up && rf_link_is_outdated(link)) {
            rf_link_refuse(link, RF_OUTDATED);
        } else if (link != NULL && link->conn != NULL) {
            /* Free idle buffers. A busy link allocates them again. */
            rf_conn_trim(link->conn);
        }
    }
}

void rf_links_visit(const struct rf_shard_host *host, void (*visit)(void *user, const SSL *ssl),
                    void                       *user)
{
    for (uint32_t i = 0; i < host->peers.n_links; i++) {
        const struct rf_link *link = host->peers.links[i];
        if (link != NULL && link->state == LINK_UP && !link->refused) {
            visit(user, rf_conn_ssl(link->conn));
        }
    }
}

static void accept_link(struct rf_shard_host *host, int fd)
{
    struct rf_link *link = may_accept(host) ? rf_link_new(host) : NULL;
    if (link == NULL) {
        close(fd);
        return;
    }
    link->begun_us = rf_clock_now().mono_us;
    link->conn = rf_conn_accept(&host->base.loop, fd, host->peers.server_tls, &callbacks, link);
    if (link->conn == NULL) {
        rf_link_free(link);
    }
}

struct accept_task {
    struct rf_task task;
    int            fd; /* -1 once a link owns the socket */
};

static bool run_accept(struct rf_task *task, struct rf_thread *thread)
{
    struct accept_task *accepted = (struct accept_task *)task;
    if (!thread->server->ended) {
        accept_link(rf_shard_host_of(thread), accepted->fd);
        accepted->fd = -1;
    }
    return true;
}

static void release_accept(struct rf_task *task)
{
    struct accept_task *accepted = (struct accept_task *)task;
    if (accepted->fd >= 0) {
        close(accepted->fd);
    }
}

/* Distributes accepted links over the threads round-robin. The kernel's choice by hash gives some threads three times their share. */
static void on_peer(void *user, int fd)
{
    struct rf_shard_host *host = user;
    struct rf_server     *server = host->base.server;
    uint32_t              to = atomic_fetch_add(&server->n_accepted, 1) % server->n_shards;
    struct accept_task   *accepted = to == host->base.number ? NULL : RF_NEW(struct accept_task);
    if (accepted == NULL) {
        accept_link(host, fd);
        return;
    }
    *accepted =
        (struct accept_task){.task = {.run = run_accept, .release = release_accept}, .fd = fd};
    rf_task_send(&host->base, to, &accepted->task);
}

static void on_dial_timer(uv_timer_t *timer);

static void begin_dials(struct rf_shard_host *host)
{
    uint64_t        now_us = rf_clock_now().mono_us;
    struct rf_link *link = NULL;
    while ((link = (struct rf_link *)rf_dial_queue_next(&host->peers.dials, now_us)) != NULL) {
        link->state = LINK_DIALING;
        link->refused = link->was_seen = false;
        link->begun_us = now_us;
        link->conn =
            rf_conn_dial(&host->base.loop, link->address != NULL ? link->address : link->dialed_at,
                         host->peers.client_tls, &callbacks, link);
        if (link->conn == NULL) {
            link->state = LINK_IDLE;
            rf_dial_queue_remove(&link->place);
        }
    }
    uint64_t wait_us = rf_dial_queue_wait_us(&host->peers.dials, now_us);
    if (wait_us != UINT64_MAX) {
        uv_timer_start(&host->peers.dial_timer, on_dial_timer, wait_us / 1000 + 1, 0);
    }
}

static void on_dial_timer(uv_timer_t *timer)
{
    begin_dials(timer->data);
}

void rf_link_end_dial(struct rf_link *link)
{
    if (link->state == LINK_UP) {
        rf_dial_queue_finish(&link->host->peers.dials, &link->place,
                             rf_conn_round_trip_us(link->conn), rf_clock_now().mono_us);
    } else {
        rf_dial_queue_remove(&link->place);
    }
    begin_dials(link->host);
}

/* Chooses the priority lane of a dial. @param wanted the lane of the message that needs the link */
static enum rf_dial_lane choose_lane(const struct rf_link *link, enum rf_dial_lane wanted)
{
    const struct rf_shard *shard = link->host->shard;
    if (count_members(link->host) <= RF_SMALL_CLUSTER_MAX) {
        return RF_DIAL_URGENT;
    }
    uint16_t member = rf_ring_by_node(rf_shard_view(shard)->ring, link->node);
    bool     is_unreachable = member != RF_NO_MEMBER && rf_shard_is_unreachable(shard, member);
    bool     is_dead = member != RF_NO_MEMBER && !rf_shard_alive(shard, member) && !is_unreachable;
    return rf_dial_choose_lane((struct rf_dial_target){.is_dead = is_dead,
                                                       .is_unreachable = is_unreachable,
                                                       .has_failed = link->failures != 0,
                                                       .was_overdue = link->was_overdue,
                                                       .was_seen = link->was_seen},
                               wanted);
}

void rf_link_dial(struct rf_link *link, const char *address, enum rf_dial_lane lane)
{
    uint64_t now_us = rf_clock_now().mono_us;
    if (now_us < link->retry_at_us) {
        return;
    }
    link->state = LINK_QUEUED;
    snprintf(link->dialed_at, sizeof(link->dialed_at), "%s", address);
    rf_dial_queue_add(&link->host->peers.dials, &link->place, choose_lane(link, lane), now_us);
    begin_dials(link->host);
}

/* ---- Lifecycle ---------------------------------------------------------------------------- */

struct rf_result rf_links_init(struct rf_shard_host *host, char ret_why[256])
{
    host->peers.rng.state = host->base.server->run + host->base.number;
    host->peers.links = RF_NEW_ARRAY(struct rf_link *, RF_LINKS_MAX);
    host->peers.generations = RF_NEW_ARRAY(uint32_t, RF_LINKS_MAX);
    if (host->peers.links == NULL || host->peers.generations == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
    uv_timer_init(&host->base.loop.uv, &host->peers.dial_timer);
    host->peers.dial_timer.data = host;
    return rf_listen(&host->peers.listener, &host->base.loop.uv,
                     host->base.server->config.listen.peer, on_peer, host, ret_why);
}

void rf_links_close(struct rf_shard_host *host)
{
    rf_listener_close(&host->peers.listener);
    for (uint32_t i = 0; i < host->peers.n_links; i++) {
        if (host->peers.links[i] != NULL && host->peers.links[i]->conn != NULL) {
            rf_conn_close(host->peers.links[i]->conn, "");
        } else if (host->peers.links[i] != NULL) {
            rf_dial_queue_remove(&host->peers.links[i]->place);
        }
    }
    uv_close((uv_handle_t *)&host->peers.dial_timer, NULL);
}

void rf_links_fini(struct rf_shard_host *host)
{
    for (uint32_t i = 0; i < host->peers.n_links; i++) {
        if (host->peers.links[i] != NULL) {
            rf_assert(host->peers.links[i]->conn == NULL);
            rf_link_free(host->peers.links[i]);
        }
    }
    rf_mem_free(host->peers.links);
    rf_mem_free(host->peers.generations);
}
