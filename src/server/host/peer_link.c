/* Links to peers. A node sends its requests over the link that it dialed and gets the answers on it; links that others
 * dialed bring their requests. One shared link for each pair would need a rule for simultaneous dials, and would have to move
 * between threads.
 *
 * One thread has the main link to a peer. In a small cluster the others dial side links while that is up (README.md).
 *
 * Out: rf_link_send for requests, rf_link_answer for answers. In: on_data, take_frames, route_frame. shard_host.h
 * declares the public functions. */
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/name.h"
#include "base/rng.h"
#include "core/control/control.h"
#include "core/control/gossip/member_pool.h"
#include "core/lag.h"
#include "io/clock.h"
#include "io/headroom.h"
#include "io/tls.h"
#include "server/host/shard_host.h"

#define PENDING_MAX (1024u * 1024) /* bytes that wait for a link to come up */
/* Clients of a `local` table can write faster than the line carries. Gossip and requests must not wait behind all those rows. */
#define OPTIONAL_MAX (512u * 1024)
#define BACKLOG_MAX (16u * 1024 * 1024) /* bytes that wait for a slow peer; more are dropped */
#define HELLO_MAX 1024u                 /* bytes: names are short */
#define STRANGER_MAX 4096u              /* bytes of a frame from a node that is no member */
#define SEED_MAX (2u * 1024 * 1024)     /* bytes of a seed's answer, which lists all members */
#define HELLO_MAX_US 5000000u           /* from dial or accept to the other side's hello */
#define BUSY_HELLO_MAX_US 30000000u     /* the same if that side may only be busy */
#define UNCROWDED_MAX 16u               /* members whose handshakes can all run at once */
#define STRANGERS_MAX 512u              /* accepted links without a hello yet */
#define ACCEPTED_MAX (RF_LINKS_MAX / 2) /* so that others cannot take the places of our dials */
#define FOREIGN_CLUSTER "it belongs to a cluster of another name"
#define FOREIGN_ID "it speaks with the node id of another member"
#define SIDE_THREADS 3u /* for each member; a node with fewer has no side links */
#define SEED_ATTEMPTS                                                                              \
    5u /* failed dials (about a second) before a warning; seeds may still be starting */
#define RETRY_MIN_US 50000u /* the longest pause after one failure; it doubles */
#define RETRY_MAX_US 2000000u

_Static_assert(RF_BUNDLE_BYTES <= STRANGER_MAX, "a node that joins may send bundles");

enum link_state { LINK_IDLE, LINK_QUEUED, LINK_DIALING, LINK_UP };

struct rf_link {
    struct rf_dial_place  place; /* first: the queue's answer is cast back */
    struct rf_shard_host *host;
    struct rf_conn       *conn; /* NULL while idle or queued */
    enum link_state       state;
    bool                  dialed;
    bool                  of_member;   /* `address` is that of a member */
    bool                  refused;     /* being closed: further frames are ignored */
    bool                  was_overdue; /* a dial since the last hello */
    bool                  main_is_up;  /* of a side link */
    uint32_t              slot;
    uint64_t      node;    /* dialed: the node that was asked for; accepted: the one of its hello */
    const char   *address; /* dialed by address (first contact), else NULL */
    char          name[64];  /* of the other side, from its certificate */
    uint64_t      name_hash; /* of that */
    struct rf_buf pending;   /* frames that wait for the link */
    struct rf_lag lag;       /* of the other side's requests */
    uint64_t      begun_us;  /* dialed or accepted, while there is no hello yet */
    const SSL_CTX
            *checked_with;   /* the certificates were good by this context's revocation lists … */
    uint64_t valid_until_ms; /* … and the first of them expires then */
    uint64_t retry_at_us;
    uint32_t failures; /* in a row */
    uint32_t attempt;  /* dials that did not lead to a hello, since the last that did */
    char     dialed_at[RF_ADDR_MAX + 1];
    struct rf_link *next; /* dialed by node id: in its bucket of `dialed` */
};

uint32_t rf_link_thread(const struct rf_server *server, uint64_t node)
{
    return (uint32_t)((node >> 8) % server->n_shards);
}

/* Handle: thread (8) | slot (24) | generation (32). */
uint32_t rf_link_handle_thread(uint64_t link)
{
    return (uint32_t)(link & 0xff);
}

static uint64_t handle_of(const struct rf_link *link)
{
    return (uint64_t)link->host->peers.generations[link->slot] << 32 | (uint64_t)link->slot << 8 |
           link->host->base.number;
}

static struct rf_link *link_by_handle(struct rf_shard_host *host, uint64_t handle)
{
    uint32_t slot = (uint32_t)(handle >> 8) & 0xffffff;
    if (slot >= host->peers.n_links || host->peers.links[slot] == NULL ||
        host->peers.generations[slot] != handle >> 32) {
        return NULL;
    }
    return host->peers.links[slot];
}

static struct rf_link *new_link(struct rf_shard_host *host)
{
    uint32_t slot = 0;
    rf_assert(host->peers.n_links <= RF_LINKS_MAX);
    while (slot < host->peers.n_links && host->peers.links[slot] != NULL) {
        slot++;
    }
    if (slot == RF_LINKS_MAX) {
        return NULL;
    }
    struct rf_link *link = RF_NEW(struct rf_link);
    if (link != NULL) {
        link->host = host;
        link->slot = slot;
        host->peers.links[slot] = link;
        host->peers.generations[slot]++;
        host->peers.n_links = slot == host->peers.n_links ? slot + 1 : host->peers.n_links;
    }
    return link;
}

static void free_link(struct rf_link *link)
{
    rf_assert(link->host->peers.links[link->slot] == link);
    link->host->peers.links[link->slot] = NULL;
    rf_buf_fini(&link->pending);
    rf_mem_free(link);
}

static struct rf_link *find_dialed(struct rf_shard_host *host, uint64_t node);
static struct rf_link *dialed_link(struct rf_shard_host *host, uint64_t node, const char *address,
                                   bool is_routine);

static void begin_dials(struct rf_shard_host *host);

/* ---- Link state for the machines ---------------------------------------------------------- */

static bool is_side(const struct rf_link *link)
{
    return link->dialed && link->address == NULL &&
           rf_link_thread(link->host->base.server, link->node) != link->host->base.number;
}

/* Requests on a side link are lost with it, but the next ones can take the main link. */
static void report_side_broken(struct rf_link *link)
{
    struct rf_event event = {.kind = RF_EV_LINK, .as.peer = {.node = link->node, .up = false}};
    rf_shard_host_event(link->host, &event);
    event.as.peer.up = true;
    rf_shard_host_event(link->host, &event);
}

/* Reports a main link's state to all shards. The control thread gets only "down", because its open requests to the peer are
 * lost with the link. */
static void report_link(struct rf_link *link, bool up)
{
    struct rf_shard_host *host = link->host;
    struct rf_event       event = {.kind = RF_EV_LINK, .as.peer = {.node = link->node, .up = up}};
    for (uint32_t s = 0; s < host->base.server->n_shards + !up; s++) {
        if (s != host->base.number) {
            rf_shard_host_send_event(&host->base, s, &event);
        }
    }
    rf_shard_host_event(host, &event);
}

/* A drill: the link stays open and loses all frames, as a broken line does. */
static bool is_cut(const struct rf_link *link)
{
    const struct rf_view *view = rf_shard_view(link->host->shard);
    if (!atomic_load_explicit(&link->host->base.server->cut_off, memory_order_relaxed) ||
        view == NULL) {
        return false;
    }
    uint16_t member = rf_ring_by_node(view->ring, link->node);
    return member != RF_NO_MEMBER && view->ring->regions[member] != view->ring->own_region;
}

/* ---- Hello -------------------------------------------------------------------------------- */

static void send_hello(struct rf_link *link)
{
    struct rf_server *server = link->host->base.server;
    struct rf_buf     body = {0};
    rf_hello_encode(&body, &(struct rf_hello){
                               .speaks = rf_wire_versions,
                               .node = rf_db_node(server->db),
                               .name = rf_slice_str(server->config.node.name),
                               .cluster = rf_slice_str(server->config.cluster.name),
                           });
    struct rf_message hello = {.kind = RF_MSG_HELLO, .body = rf_buf_slice(&body)};
    rf_message_encode(rf_conn_out(link->conn), &hello);
    rf_buf_fini(&body);
}

static void refuse_link(struct rf_link *link, const char *why)
{
    rf_log(RF_LOG_WARN, "peer_refused", "remote=%s peer=\"%s\" text=\"%s\"",
           rf_conn_remote(link->conn), link->name, why);
    link->refused = true;
    rf_conn_close(link->conn, "refused");
}

/* May the other side use this node id? A member's id requires a certificate with that member's name. An id that no
 * member has belongs to a node that is not admitted yet. */
static bool owns_id(const struct rf_link *link, uint64_t node)
{
    const struct rf_view *view = rf_shard_view(link->host->shard);
    uint16_t              member = view == NULL ? RF_NO_MEMBER : rf_ring_by_node(view->ring, node);
    return member == RF_NO_MEMBER || strcmp(view->ring->members[member].name, link->name) == 0;
}

/* Checks that the certificate names a node of this cluster. Otherwise refuses the link, before any frame is read. */
static bool check_certificate(struct rf_link *link)
{
    char cluster[64];
    char name[64];
    if (!rf_tls_identity(rf_conn_ssl(link->conn), "node", cluster, name)) {
        refuse_link(link, "its certificate names no node (SAN URI ringfort://CLUSTER/node/NAME); a "
                          "client certificate cannot act as a peer");
        return false;
    }
    if (name[0] == 0 || !rf_name_check(name)) {
        refuse_link(link, "the name in its certificate is none: letters, digits, '.', '_' and '-'");
        return false;
    }
    snprintf(link->name, sizeof(link->name), "%s", name);
    link->name_hash = rf_member_name_hash(name);
    if (strcmp(cluster, link->host->base.server->config.cluster.name) != 0) {
        refuse_link(link, FOREIGN_CLUSTER);
        return false;
    }
    return true;
}

/* The hello must agree with the certificate. */
static bool check_hello(struct rf_link *link, const struct rf_hello *hello)
{
    if (!rf_slice_is(hello->cluster, link->host->base.server->config.cluster.name)) {
        refuse_link(link, FOREIGN_CLUSTER);
        return false;
    }
    if (!rf_slice_is(hello->name, link->name)) {
        refuse_link(link, "it calls itself by another name than its certificate does");
        return false;
    }
    if (rf_wire_agree(rf_wire_versions, hello->speaks) == 0) {
        refuse_link(link, "its release and this one have no version of the protocol in common; "
                          "upgrade release by release");
        return false;
    }
    if (!owns_id(link, hello->node)) {
        refuse_link(link, FOREIGN_ID);
        return false;
    }
    if (link->dialed && link->address == NULL && hello->node != link->node) {
        if (owns_id(link, link->node)) { /* the node has lost its data and has a new id */
            link->refused = true;
            rf_conn_close(link->conn, "replaced");
        } else {
            refuse_link(link, "another node answers at this address");
        }
        return false;
    }
    return true;
}

void rf_link_seen(struct rf_shard_host *host, uint64_t node)
{
    struct rf_link *link = find_dialed(host, node);
    if (link != NULL && link->conn == NULL && !is_side(link)) {
        link->retry_at_us = 0;
        link->failures = 0;
        (void)dialed_link(host, node, NULL, true);
    }
}

struct seen_task {
    struct rf_task task;
    uint64_t       node;
};

static bool run_seen(struct rf_task *task, struct rf_thread *thread)
{
    rf_link_seen(rf_shard_host_of(thread), ((struct seen_task *)task)->node);
    return true;
}

static void report_seen(struct rf_link *link)
{
    struct rf_shard_host *host = link->host;
    uint32_t              owner = rf_link_thread(host->base.server, link->node);
    if (owner == host->base.number) {
        rf_link_seen(host, link->node);
        return;
    }
    struct seen_task *seen = RF_NEW(struct seen_task);
    if (seen != NULL) { /* else the dial waits for the end of its pause */
        *seen = (struct seen_task){.task.run = run_seen, .node = link->node};
        rf_task_send(&host->base, owner, &seen->task);
    }
}

static void on_hello(struct rf_link *link, const struct rf_message *message)
{
    struct rf_hello hello;
    if (link->state == LINK_UP) {
        refuse_link(link, "it says hello twice");
        return;
    }
    if (!rf_ok(rf_hello_decode(message->body, &hello))) {
        refuse_link(link, "its hello is damaged");
        return;
    }
    if (!check_hello(link, &hello)) {
        return;
    }
    link->node = hello.node;
    link->state = LINK_UP;
    link->failures = 0;
    link->attempt = 0;
    link->was_overdue = false;
    link->checked_with = NULL;
    rf_conn_confirm(link->conn);
    rf_dial_queue_remove(&link->place);
    begin_dials(link->host);
    rf_log(RF_LOG_DEBUG, "peer_link_up", "peer=%s dialed=%d wire=%u", link->name, link->dialed,
           rf_wire_agree(rf_wire_versions, hello.speaks));
    if (link->dialed) {
        if (!is_cut(link)) {
            rf_buf_append_slice(rf_conn_out(link->conn), rf_buf_slice(&link->pending));
        }
        rf_buf_fini(&link->pending);
        if (link->address == NULL && !is_side(link)) {
            report_link(link, true);
        }
    } else {
        report_seen(link);
    }
}

/* ---- Frames in ---------------------------------------------------------------------------- */

/* Passes a message to the thread that handles it: an answer to the thread that asked, a control message to the control
 * thread, a peer's request to this thread. The message and `frame` point into `shared`, which is borrowed.
 * Returns RF_OK, or RF_CORRUPT for a damaged bundle. */
static enum rf_rc route_frame(struct rf_link *link, struct rf_message *message,
                              struct rf_slice frame, struct rf_blob *shared)
{
    struct rf_shard_host *host = link->host;
    uint32_t              n_shards = host->base.server->n_shards;
    uint32_t              to = rf_message_receiver(message, n_shards, host->base.number);
    rf_assert(link->state == LINK_UP);
    if (to == host->base.number) {
        message->from = link->node;
        message->link = handle_of(link);
        if (message->budget_ms != 0) {
            message->waited_ms =
                rf_lag_note(&link->lag, rf_loop_now(&host->base.loop), message->sent_ms);
        }
        return rf_shard_host_messages(host, message, shared);
    }
    /* A frame that was read alone, as those with many rows are, need not be copied again. */
    struct rf_blob *blob = to > n_shards                ? NULL
                           : frame.size == shared->size ? rf_blob_take(shared)
                                                        : rf_blob_copy(frame);
    if (blob == NULL) {
        return RF_OK;
    }
    struct rf_mail mail = {
        .kind = RF_MAIL_FRAME,
        .as.frame = {.node = link->node,
                     .name = link->name_hash,
                     .link = handle_of(link),
                     .blob = blob},
    };
    if (!rf_thread_mail(&host->base, to, &mail)) {
        rf_blob_drop(blob);
    }
    return RF_OK;
}

/* Returns the largest frame that the other side may send. A frame is buffered until it is complete, so this bounds the
 * memory of a link. */
static size_t frame_max(const struct rf_link *link)
{
    if (link->state != LINK_UP) {
        return HELLO_MAX;
    }
    const struct rf_view *view = rf_shard_view(link->host->shard);
    if (view != NULL && rf_ring_by_node(view->ring, link->node) != RF_NO_MEMBER) {
        return RF_FRAME_MAX;
    }
    return link->dialed ? SEED_MAX : STRANGER_MAX;
}

/* Returns in *ret_size how many bytes at the front are complete frames. RF_CORRUPT: a frame has an impossible length. */
static enum rf_rc whole_frames(struct rf_slice bytes, size_t *ret_size)
{
    size_t     at = 0;
    size_t     size = 0;
    enum rf_rc rc = RF_OK;
    while (at < bytes.size &&
           (rc = rf_frame_size(rf_slice(bytes.data + at, bytes.size - at), &size).rc) == RF_OK &&
           size <= bytes.size - at) {
        at += size;
    }
    *ret_size = at;
    return rc == RF_MORE ? RF_OK : rc;
}

/* A later release may send a kind of message that this one does not know. */
static void answer_unknown(struct rf_link *link, const struct rf_message *message)
{
    struct rf_message answer = {.kind = RF_MSG_UNKNOWN_KIND, .request_id = message->request_id};
    rf_link_answer(link->host, handle_of(link), &(struct rf_bundle){.n = 1, .messages = {&answer}});
}

/* Handles the frames in `shared` up to the first bad one. Returns RF_OK, or the reason to close the link. */
static enum rf_rc take_frames(struct rf_link *link, struct rf_blob *shared)
{
    size_t at = 0;
    while (at < shared->size && link->conn != NULL && !link->refused) {
        struct rf_message message;
        size_t            size = 0;
        struct rf_slice   rest = rf_slice(shared->data + at, shared->size - at);
        enum rf_rc        rc = rf_frame_size(rest, &size).rc;
        rf_assert(rc == RF_OK && size <= rest.size); /* whole_frames has seen it */
        rest.size = size;
        rc = rf_message_decode(rest, &message).rc;
        if (rc != RF_OK && rc != RF_WRONG_VERSION) {
            return rc;
        }
        at += size;
        if (rc == RF_OK && message.kind == RF_MSG_HELLO) {
            on_hello(link, &message);
        } else if (link->state != LINK_UP) {
            return RF_BAD_REQUEST;
        } else if (is_cut(link)) {
            continue;
        } else if (rc == RF_WRONG_VERSION) {
            answer_unknown(link, &message);
        } else if (route_frame(link, &message, rest, shared) != RF_OK) {
            return RF_CORRUPT;
        } else {
            rf_shard_host_catch_up(link->host);
        }
    }
    return RF_OK;
}

/* All frames of one read share one copy, which their rows keep alive: one allocation per read, not
 * per frame. */
static size_t on_data(struct rf_conn *conn, struct rf_slice bytes)
{
    struct rf_link *link = rf_conn_user(conn);
    size_t          size = 0;
    if (link->refused) {
        return bytes.size;
    }
    enum rf_rc rc = whole_frames(bytes, &size);
    if (size != 0) {
        struct rf_blob *shared = rf_blob_copy(rf_slice(bytes.data, size));
        enum rf_rc      taken = shared == NULL ? RF_NO_MEMORY : take_frames(link, shared);
        rf_blob_drop(shared);
        rc = taken != RF_OK ? taken : rc;
    }
    if (link->refused) {
        return bytes.size;
    }
    size_t next = 0; /* the size of the frame that is not whole yet */
    if (rc == RF_OK &&
        rf_ok(rf_frame_size(rf_slice(bytes.data + size, bytes.size - size), &next)) &&
        next > frame_max(link)) {
        rc = RF_TOO_LARGE;
    }
    if (rc == RF_OK) {
        return size;
    }
    refuse_link(link, rc == RF_BAD_REQUEST ? "it did not begin with a hello"
                      : rc == RF_NO_MEMORY ? "there is no memory for its frames"
                      : rc == RF_TOO_LARGE
                          ? "a frame is longer than it may be from a node that is no member"
                          : "a frame is damaged");
    return bytes.size;
}

/* ---- Connections -------------------------------------------------------------------------- */

/* Does the name in its certificate belong to a member? */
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
    struct rf_link *link = rf_conn_user(conn);
    link->conn = conn;
    rf_conn_give_up_after(conn, (uint32_t)link->host->base.server->config.cluster.dead_after_ms);
    if (!check_certificate(link)) {
        return;
    }
    if (link->dialed || !rf_tls_is_http(rf_conn_ssl(conn))) {
        rf_conn_gather(conn);
        send_hello(link);
    } else if (is_member(link) && link->host->base.server->client_ops->adopt(link->host, conn)) {
        free_link(link);
    } else {
        refuse_link(link, "it sends requests of clients, and is no member, or this node stops");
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
        free_link(link);
        return;
    }
    rf_dial_queue_remove(&link->place);
    begin_dials(host);
    rf_buf_fini(&link->pending);
    link->failures++;
    link->retry_at_us = rf_clock_now().mono_us + rf_rng_backoff(&host->peers.rng, RETRY_MIN_US,
                                                                RETRY_MAX_US, link->failures);
    if (!host->drained) {
        rf_log(before == LINK_UP && !is_side(link) ? RF_LOG_INFO : RF_LOG_DEBUG, "peer_link_down",
               "peer=%s remote=%s text=\"%s\"", link->name[0] != 0 ? link->name : "?",
               rf_conn_remote(conn), why);
    }
    link->attempt += before != LINK_UP;
    if (is_side(link)) {
        if (before == LINK_UP && link->main_is_up && !host->drained) {
            report_side_broken(link);
        }
    } else if (link->address == NULL && !host->drained) {
        report_link(link, false);
    } else if (link->attempt == SEED_ATTEMPTS && !link->of_member && !host->drained) {
        rf_log(RF_LOG_WARN, "seed_fails", "seed=%s why=\"%s\" text=\"this node goes on asking it\"",
               link->address, why);
    }
}

/* The other side does not speak TLS, such as an HTTP client or a port scanner. This is logged and gets no answer. */
static void on_plain(struct rf_conn *conn, struct rf_slice bytes)
{
    (void)bytes;
    rf_log(
        RF_LOG_WARN, "peer_rejected",
        "remote=%s text=\"what it sent is no TLS; this port speaks TLS between nodes, clients use "
        "listen.client\"",
        rf_conn_remote(conn));
}

static const struct rf_conn_callbacks callbacks = {
    .on_ready = on_ready, .on_data = on_data, .on_close = on_close, .on_plain = on_plain};

/* Anybody who reaches the peer port can open connections, so at most STRANGERS_MAX may be without a hello. At that limit
 * the oldest one is closed. A real peer sends its hello before so many newer connections arrive, so a flood does not
 * lock it out. */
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

static bool is_crowded(const struct rf_shard_host *host)
{
    const struct rf_view *view = rf_shard_view(host->shard);
    return view != NULL && view->ring->n_members > UNCROWDED_MAX;
}

static bool is_dead(const struct rf_link *link)
{
    const struct rf_view *view = rf_shard_view(link->host->shard);
    uint16_t member = view == NULL ? RF_NO_MEMBER : rf_ring_by_node(view->ring, link->node);
    return member != RF_NO_MEMBER && !rf_shard_alive(link->host->shard, member);
}

/* A handshake that is given up and begun again doubles the work of a peer that is merely busy. A node that is just starting does not
 * know the size of its cluster. A member that has died meanwhile makes room in its lane. */
static bool is_overdue(const struct rf_link *link, uint64_t now_us)
{
    bool may_be_busy =
        rf_shard_view(link->host->shard) == NULL
            ? link->was_overdue
            : is_crowded(link->host) && (link->place.lane != RF_DIAL_ROUTINE || !is_dead(link));
    bool has_begun = !SSL_in_before(rf_conn_ssl(link->conn));
    return now_us - link->begun_us > (may_be_busy && has_begun ? BUSY_HELLO_MAX_US : HELLO_MAX_US);
}

/* Reading the certificates of thousands of links is too dear for every sweep. */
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
    begin_dials(host);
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
            refuse_link(link, fault);
        } else if (up && !owns_id(link, link->node)) {
            refuse_link(link, FOREIGN_ID); /* the link came up before the member was known here */
        } else if (link != NULL && link->conn != NULL) {
            rf_conn_trim(link->conn); /* a busy link allocates its buffers again */
        }
    }
}

static void accept_link(struct rf_shard_host *host, int fd)
{
    struct rf_link *link = may_accept(host) ? new_link(host) : NULL;
    if (link == NULL) {
        close(fd);
        return;
    }
    link->begun_us = rf_clock_now().mono_us;
    link->conn = rf_conn_accept(&host->base.loop, fd, host->peers.server_tls, &callbacks, link);
    if (link->conn == NULL) {
        free_link(link);
    }
}

struct accept_task {
    struct rf_task task;
    int            fd; /* -1: a link has it */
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

/* The threads take links in turn. The kernel chooses by a hash, which gives some of them three times their share. */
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

static void begin_dials(struct rf_shard_host *host)
{
    uint64_t        now_us = rf_clock_now().mono_us;
    struct rf_link *link = NULL;
    while ((link = (struct rf_link *)rf_dial_queue_next(&host->peers.dials, now_us)) != NULL) {
        link->state = LINK_DIALING;
        link->refused = false;
        link->begun_us = now_us;
        link->conn =
            rf_conn_dial(&host->base.loop, link->address != NULL ? link->address : link->dialed_at,
                         host->peers.client_tls, &callbacks, link);
        if (link->conn == NULL) {
            link->state = LINK_IDLE;
            rf_dial_queue_remove(&link->place);
        }
    }
}

static void dial(struct rf_link *link, const char *address, bool is_routine)
{
    if (rf_clock_now().mono_us < link->retry_at_us) {
        return;
    }
    link->state = LINK_QUEUED;
    snprintf(link->dialed_at, sizeof(link->dialed_at), "%s", address);
    rf_dial_queue_add(&link->host->peers.dials, &link->place,
                      !is_routine || !is_crowded(link->host) ? RF_DIAL_URGENT
                      : is_dead(link)                        ? RF_DIAL_DEAD
                                                             : RF_DIAL_ROUTINE);
    begin_dials(link->host);
}

/* ---- Sending ------------------------------------------------------------------------------ */

/* Links that are dialed by node id are never freed before the host is. */
static struct rf_link **bucket_of(struct rf_shard_host *host, uint64_t node)
{
    return &host->peers.dialed[(node >> 8) * 0x9e3779b97f4a7c15u >> 56];
}

static struct rf_link *find_dialed(struct rf_shard_host *host, uint64_t node)
{
    struct rf_link *link = *bucket_of(host, node);
    while (link != NULL && link->node != node) {
        link = link->next;
    }
    return link;
}

static struct rf_link *find_by_address(struct rf_shard_host *host, const char *address)
{
    for (uint32_t i = 0; i < host->peers.n_links; i++) {
        struct rf_link *link = host->peers.links[i];
        if (link != NULL && link->address != NULL && strcmp(link->address, address) == 0) {
            return link;
        }
    }
    return NULL;
}

static struct rf_link *dialed_link(struct rf_shard_host *host, uint64_t node, const char *address,
                                   bool is_routine)
{
    struct rf_link *link =
        address == NULL ? find_dialed(host, node) : find_by_address(host, address);
    if (link == NULL) {
        link = new_link(host);
        if (link == NULL) {
            return NULL;
        }
        link->dialed = true;
        link->node = node;
        link->address = address;
        if (address == NULL) {
            link->next = *bucket_of(host, node);
            *bucket_of(host, node) = link;
        }
    }
    if (link->conn == NULL) {
        const struct rf_view *view = rf_shard_view(host->shard);
        uint16_t member = view == NULL ? RF_NO_MEMBER : rf_ring_by_node(view->ring, node);
        if (address == NULL && member != RF_NO_MEMBER) {
            address = view->ring->members[member].peer_addr;
        }
        if (address != NULL) {
            dial(link, address, is_routine);
        }
    }
    return link;
}

/* If the node has a new address, aborts a running dial of the old one and ends the pause before the next dial. */
static void forget_address(struct rf_shard_host *host, uint64_t node, const char *address)
{
    struct rf_link *link = find_dialed(host, node);
    if (link == NULL || link->dialed_at[0] == 0 || strcmp(link->dialed_at, address) == 0) {
        return;
    }
    if (link->state == LINK_DIALING && link->conn != NULL) {
        rf_conn_abort(link->conn, "the node has moved");
    }
    link->retry_at_us = 0;
    link->failures = 0;
}

void rf_links_greet(struct rf_shard_host *host)
{
    const struct rf_ring *ring = rf_shard_view(host->shard)->ring;
    for (uint32_t m = 0; m < ring->n_members && ring->n_members <= RF_SMALL_CLUSTER_MAX; m++) {
        uint64_t node = ring->members[m].node;
        if (node != rf_db_node(host->base.server->db) && ring->members[m].state != RF_MEMBER_LEFT &&
            rf_link_thread(host->base.server, node) == host->base.number) {
            forget_address(host, node, ring->members[m].peer_addr);
            (void)dialed_link(host, node, NULL, true);
        }
    }
}

/* With fewer threads the main links spread well enough, and cost less: they gather more messages in a TLS record. */
static bool wants_side_links(const struct rf_shard_host *host)
{
    const struct rf_view *view = rf_shard_view(host->shard);
    return view != NULL && !host->drained &&
           host->base.server->n_shards >= SIDE_THREADS * view->ring->n_members;
}

void rf_link_follow_main(struct rf_shard_host *host, uint64_t node, bool up)
{
    /* The main link may be up before this thread has its first view. rf_link_choose_thread then dials later. */
    bool            wanted = up && (rf_shard_view(host->shard) == NULL || wants_side_links(host));
    struct rf_link *link = wanted ? dialed_link(host, node, NULL, false) : find_dialed(host, node);
    if (link == NULL) {
        return;
    }
    rf_assert(is_side(link));
    link->main_is_up = up;
    if (!up &&
        link->conn != NULL) { /* without gossip on it, it would not notice that its peer is gone */
        rf_conn_abort(link->conn, "the main link broke");
    }
}

uint32_t rf_link_choose_thread(struct rf_shard_host *host, uint64_t node)
{
    struct rf_link *link = find_dialed(host, node);
    if (link != NULL && link->main_is_up) {
        if (link->state == LINK_UP) {
            return host->base.number;
        }
        if (wants_side_links(host)) {
            (void)dialed_link(host, node, NULL, false);
        }
    }
    return rf_link_thread(host->base.server, node);
}

/* Returns whether the link has broken, or could not be dialed, and it is not yet time for the next dial. A link that was
 * never dialed is not down: the control thread sends its first gossip before this thread has the view with the
 * addresses. */
static bool is_down(const struct rf_link *link)
{
    return link->state == LINK_IDLE && link->dialed_at[0] != 0;
}

/* Returns the buffer to which a frame for the link is appended. NULL: the link is down or its backlog is full, and the
 * frame is dropped. */
static struct rf_buf *room_on(struct rf_link *link, bool is_optional)
{
    if (link == NULL || is_down(link) || is_cut(link)) {
        return NULL;
    }
    if (link->state == LINK_UP) {
        size_t backlog = rf_conn_backlog(link->conn);
        bool   full = backlog > (is_optional ? OPTIONAL_MAX : BACKLOG_MAX) ||
                    (backlog > PENDING_MAX && rf_headroom_for_requests() == 0);
        return full ? NULL : rf_conn_out(link->conn);
    }
    return link->pending.size > PENDING_MAX ? NULL : &link->pending;
}

/* Reports a link that is down to this thread's machine, so that requests to that node fail at once. */
static void report_if_down(struct rf_link *link)
{
    if (link != NULL && is_down(link) && link->address == NULL) {
        struct rf_event event = {.kind = RF_EV_LINK,
                                 .now = rf_loop_now(&link->host->base.loop),
                                 .as.peer = {.node = link->node, .up = false}};
        rf_queue_push(&link->host->queue, &event);
    }
}

void rf_link_send(struct rf_shard_host *host, uint64_t node, const struct rf_bundle *bundle)
{
    struct rf_link *link = dialed_link(host, node, NULL, false);
    struct rf_buf  *room = room_on(link, bundle->messages[0]->is_optional);
    if (room != NULL) {
        rf_bundle_encode(room, bundle);
    } else {
        report_if_down(link);
    }
}

void rf_link_send_frame(struct rf_shard_host *host, uint64_t node, struct rf_slice frame,
                        bool is_optional, bool is_routine)
{
    struct rf_link *link = dialed_link(host, node, NULL, is_routine);
    struct rf_buf  *room = room_on(link, is_optional);
    if (room != NULL) {
        rf_buf_append_slice(room, frame);
    } else if (link != NULL && is_down(link)) {
        report_link(link, false);
    }
}

void rf_link_send_addr(struct rf_shard_host *host, uint64_t node, const char *address,
                       struct rf_slice frame)
{
    struct rf_link *link = node == 0 ? NULL : find_by_address(host, address);
    if (link != NULL) { /* gossip sets the pace of these dials, and it is no seed that fails */
        link->retry_at_us = 0;
        link->of_member = true;
    }
    struct rf_buf *room = room_on(dialed_link(host, 0, address, false), false);
    if (room != NULL) {
        rf_buf_append_slice(room, frame);
    }
}

void rf_link_answer(struct rf_shard_host *host, uint64_t handle, const struct rf_bundle *bundle)
{
    struct rf_link *link = link_by_handle(host, handle);
    struct rf_buf  *room = link == NULL || link->state != LINK_UP ? NULL : room_on(link, false);
    if (room != NULL) {
        rf_bundle_encode(room, bundle);
    }
}

void rf_link_answer_frame(struct rf_shard_host *host, uint64_t handle, struct rf_slice frame)
{
    struct rf_link *link = link_by_handle(host, handle);
    struct rf_buf  *room = link == NULL || link->state != LINK_UP ? NULL : room_on(link, false);
    if (room != NULL) {
        rf_buf_append_slice(room, frame);
    }
}

/* ---- Life --------------------------------------------------------------------------------- */

struct rf_result rf_links_init(struct rf_shard_host *host, char ret_why[256])
{
    host->peers.rng.state = host->base.server->run + host->base.number;
    host->peers.links = RF_NEW_ARRAY(struct rf_link *, RF_LINKS_MAX);
    host->peers.generations = RF_NEW_ARRAY(uint32_t, RF_LINKS_MAX);
    if (host->peers.links == NULL || host->peers.generations == NULL) {
        return rf_result(RF_NO_MEMORY);
    }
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
}

void rf_links_fini(struct rf_shard_host *host)
{
    for (uint32_t i = 0; i < host->peers.n_links; i++) {
        if (host->peers.links[i] != NULL) {
            rf_assert(host->peers.links[i]->conn == NULL);
            free_link(host->peers.links[i]);
        }
    }
    rf_mem_free(host->peers.links);
    rf_mem_free(host->peers.generations);
}
