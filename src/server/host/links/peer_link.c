/* Links to peers. A node sends its requests over the link that it dialed and gets the answers on it; links that others
 * dialed bring their requests. One shared link for each pair would need a rule for simultaneous dials, and would have to move
 * between threads.
 *
 * One thread has the main link to a peer. In a small cluster the others dial side links while that is up (../README.md).
 *
 * Out: rf_link_send for requests, rf_link_answer for answers. In: rf_link_receive, take_frames, route_frame. links.h
 * declares the public functions. */
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/hash.h"
#include "base/log.h"
#include "base/mem.h"
#include "base/name.h"
#include "core/control/control.h"
#include "core/control/gossip/member_pool.h"
#include "io/headroom.h"
#include "io/tls.h"
#include "server/host/links/peer_link_private.h"
#include "server/host/threads/events.h"

#define PENDING_MAX (1024u * 1024) /* bytes that wait for a link to come up */
#define PENDING_MAX_US 10000000u
/* Clients of a `local` table can write faster than the line carries. Gossip and requests must not wait behind all those rows. */
#define OPTIONAL_MAX (512u * 1024)
#define BACKLOG_MAX (16u * 1024 * 1024) /* bytes that wait for a slow peer; more are dropped */
#define HELLO_MAX 1024u                 /* bytes: names are short */
#define STRANGER_MAX 4096u              /* bytes of a frame from a node that is no member */
#define SEED_MAX (2u * 1024 * 1024)     /* bytes of a seed's answer, which lists all members */
#define FOREIGN_CLUSTER "it belongs to a cluster with a different name"
#define SIDE_THREADS 3u /* for each member; a node with fewer has no side links */

_Static_assert(RF_BUNDLE_BYTES <= STRANGER_MAX, "a node that joins may send bundles");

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

struct rf_link *rf_link_new(struct rf_shard_host *host)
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

void rf_link_free(struct rf_link *link)
{
    rf_assert(link->host->peers.links[link->slot] == link);
    link->host->peers.links[link->slot] = NULL;
    rf_buf_fini(&link->pending);
    rf_mem_free(link);
}

static struct rf_link *find_dialed(struct rf_shard_host *host, uint64_t node);
static struct rf_link *dialed_link(struct rf_shard_host *host, uint64_t node, const char *address,
                                   enum rf_dial_lane lane);

/* ---- Link state for the machines ---------------------------------------------------------- */

bool rf_link_is_side(const struct rf_link *link)
{
    return link->dialed && link->address == NULL &&
           rf_link_thread(link->host->base.server, link->node) != link->host->base.number;
}

/* Requests on a side link are lost with it, but the next ones can take the main link. */
void rf_link_report_side_broken(struct rf_link *link)
{
    struct rf_event event = {.kind = RF_EV_LINK, .as.peer = {.node = link->node, .up = false}};
    rf_shard_host_event(link->host, &event);
    event.as.peer.up = true;
    rf_shard_host_event(link->host, &event);
}

/* Reports a main link's state to all shards. The control thread gets only "down", because its open requests to the peer are
 * lost with the link. */
void rf_link_report(struct rf_link *link, bool up)
{
    struct rf_shard_host *host = link->host;
    struct rf_event       event = {.kind = RF_EV_LINK, .as.peer = {.node = link->node, .up = up}};
    for (uint32_t s = 0; s < host->base.server->n_shards + !up; s++) {
        if (s != host->base.number) {
            rf_thread_send_event(&host->base, s, &event);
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

void rf_link_put_hello(struct rf_conn *conn, const struct rf_node_config *config, uint64_t node)
{
    struct rf_buf body = {0};
    rf_hello_encode(&body, &(struct rf_hello){
                               .speaks = rf_wire_versions,
                               .node = node,
                               .name = rf_slice_str(config->node.name),
                               .cluster = rf_slice_str(config->cluster.name),
                               .features = rf_features_announced(),
                           });
    struct rf_message hello = {.kind = RF_MSG_HELLO, .body = rf_buf_slice(&body)};
    rf_message_encode(rf_conn_out(conn), &hello);
    rf_buf_fini(&body);
}

void rf_link_refuse(struct rf_link *link, const char *why)
{
    rf_log(RF_LOG_WARN, "peer_refused", "remote=%s peer=\"%s\" text=\"%s\"",
           rf_conn_remote(link->conn), link->name, why);
    link->refused = true;
    rf_conn_close(link->conn, "refused");
}

/* May the other side use this node id? A member's id requires a certificate with that member's name. An id that no
 * member has belongs to a node that is not admitted yet. */
bool rf_link_owns_id(const struct rf_link *link, uint64_t node)
{
    const struct rf_view *view = rf_shard_view(link->host->shard);
    uint16_t              member = view == NULL ? RF_NO_MEMBER : rf_ring_by_node(view->ring, node);
    return member == RF_NO_MEMBER || strcmp(view->ring->members[member].name, link->name) == 0;
}

/* Does the other side lack a feature that the map records? A node that is no member may still connect, to be told why it is not
 * admitted. A hello without features counts as one of 0.4.0: a cluster with older members has a converted map (ring/map_convert.h). */
bool rf_link_is_outdated(const struct rf_link *link)
{
    const struct rf_view *view = rf_shard_view(link->host->shard);
    uint32_t              needed = atomic_load(&link->host->base.server->features);
    return (needed & ~(link->features | RF_BASE_FEATURES)) != 0 &&
           (link->dialed || view == NULL ||
            rf_ring_by_node(view->ring, link->node) != RF_NO_MEMBER);
}

/* Checks that the certificate names a node of this cluster, and is still trusted. Otherwise refuses the link, before any frame is read. */
bool rf_link_check_certificate(struct rf_link *link)
{
    char cluster[64];
    char name[64];
    if (!rf_tls_identity(rf_conn_ssl(link->conn), "node", cluster, name)) {
        rf_link_refuse(link,
                       "its certificate names no node (SAN URI ringfort://CLUSTER/node/NAME); a "
                       "client certificate cannot act as a peer");
        return false;
    }
    if (name[0] == 0 || !rf_name_check(name)) {
        rf_link_refuse(
            link, "the name in its certificate is invalid: use letters, digits, '.', '_' and '-'");
        return false;
    }
    snprintf(link->name, sizeof(link->name), "%s", name);
    link->name_hash = rf_member_name_hash(name);
    if (strcmp(cluster, link->host->base.server->config.cluster.name) != 0) {
        rf_link_refuse(link, FOREIGN_CLUSTER);
        return false;
    }
    /* The handshake may have begun before the last reload. */
    const char *fault = rf_tls_peer_fault(rf_conn_ssl(link->conn), link->host->peers.server_tls);
    if (fault != NULL) {
        rf_link_refuse(link, fault);
    }
    return fault == NULL;
}

/* The hello must agree with the certificate. */
static bool check_hello(struct rf_link *link, const struct rf_hello *hello)
{
    if (!rf_slice_is(hello->cluster, link->host->base.server->config.cluster.name)) {
        rf_link_refuse(link, FOREIGN_CLUSTER);
        return false;
    }
    if (!rf_slice_is(hello->name, link->name)) {
        rf_link_refuse(link, "its node name differs from the name in its certificate");
        return false;
    }
    if (rf_wire_agree(rf_wire_versions, hello->speaks) == 0) {
        rf_link_refuse(link, "its release and this one have no version of the protocol in common; "
                             "upgrade release by release");
        return false;
    }
    if (!rf_link_owns_id(link, hello->node)) {
        rf_link_refuse(link, RF_FOREIGN_ID);
        return false;
    }
    if (link->dialed && link->address == NULL && hello->node != link->node) {
        if (rf_link_owns_id(link, link->node)) { /* the node has lost its data and has a new id */
            link->refused = true;
            rf_conn_close(link->conn, "replaced");
        } else {
            rf_link_refuse(link, "another node responds at this address");
        }
        return false;
    }
    return true;
}

void rf_link_seen(struct rf_shard_host *host, uint64_t node)
{
    struct rf_link *link = find_dialed(host, node);
    bool            is_unasked =
        link != NULL && link->state == LINK_QUEUED && link->failures == 0; /* nothing has broken */
    if (link != NULL && link->conn == NULL && !is_unasked && !rf_link_is_side(link)) {
        link->retry_at_us = 0;
        link->failures = 0;
        link->was_seen = true;
        (void)dialed_link(host, node, NULL, RF_DIAL_ROUTINE);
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

/* A dial may wait for minutes. Nobody wants frames of that age, and their times would make this node's clock look slow. */
static void drop_stale_frames(struct rf_link *link)
{
    uint64_t now_us = rf_loop_now(&link->host->base.loop).mono_us;
    uint64_t age_us = now_us - link->pending_us;
    if (link->pending.size == 0 || age_us > PENDING_MAX_US) {
        rf_buf_clear(&link->pending);
    } else if (age_us > PENDING_MAX_US / 2) {
        rf_buf_consume(&link->pending, link->older_size);
    } else {
        return;
    }
    link->older_size = link->pending.size;
    link->pending_us = now_us;
}

static void on_hello(struct rf_link *link, const struct rf_message *message)
{
    struct rf_hello hello;
    if (link->state == LINK_UP) {
        rf_link_refuse(link, "it says hello twice");
        return;
    }
    if (!rf_ok(rf_hello_decode(message->body, &hello))) {
        rf_link_refuse(link, "its hello is corrupt");
        return;
    }
    if (!check_hello(link, &hello)) {
        return;
    }
    link->node = hello.node;
    link->features = hello.features;
    if (rf_link_is_outdated(link)) {
        rf_link_refuse(link, RF_OUTDATED);
        return;
    }
    link->state = LINK_UP;
    link->failures = 0;
    link->attempt = 0;
    link->was_overdue = false;
    link->checked_with = NULL;
    rf_conn_confirm(link->conn);
    rf_link_end_dial(link);
    rf_log(RF_LOG_DEBUG, "peer_link_up", "peer=%s dialed=%d wire=%u", link->name, link->dialed,
           rf_wire_agree(rf_wire_versions, hello.speaks));
    if (link->dialed) {
        drop_stale_frames(link);
        if (!is_cut(link)) {
            rf_buf_append_slice(rf_conn_out(link->conn), rf_buf_slice(&link->pending));
        }
        rf_buf_fini(&link->pending);
        if (link->address == NULL && !rf_link_is_side(link)) {
            rf_link_report(link, true);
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
            link->host->peers.catch_up(link->host);
        }
    }
    return RF_OK;
}

/* All frames of one read share one copy, which their rows keep alive: one allocation per read, not
 * per frame. */
size_t rf_link_receive(struct rf_conn *conn, struct rf_slice bytes)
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
    rf_link_refuse(
        link, rc == RF_BAD_REQUEST ? "it did not begin with a hello"
              : rc == RF_NO_MEMORY ? "there is no memory for its frames"
              : rc == RF_TOO_LARGE
                  ? "a frame exceeds the size limit for a node that is not a member"
              : link->state == LINK_UP
                  ? "a frame is corrupt"
                  : "a frame is corrupt, or it runs a release older than 0.4.0. " RF_UPGRADE_PATHS);
    return bytes.size;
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
                                   enum rf_dial_lane lane)
{
    struct rf_link *link =
        address == NULL ? find_dialed(host, node) : find_by_address(host, address);
    if (link == NULL) {
        link = rf_link_new(host);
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
            rf_link_dial(link, address, lane);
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
            (void)dialed_link(host, node, NULL, RF_DIAL_ROUTINE);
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
    struct rf_link *link =
        wanted ? dialed_link(host, node, NULL, RF_DIAL_URGENT) : find_dialed(host, node);
    if (link == NULL) {
        return;
    }
    rf_assert(rf_link_is_side(link));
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
            (void)dialed_link(host, node, NULL, RF_DIAL_URGENT);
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
    drop_stale_frames(link);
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
    struct rf_link *link = dialed_link(host, node, NULL, RF_DIAL_URGENT);
    struct rf_buf  *room = room_on(link, bundle->messages[0]->is_optional);
    if (room != NULL) {
        rf_bundle_encode(room, bundle);
    } else {
        report_if_down(link);
    }
}

void rf_link_send_frame(struct rf_shard_host *host, uint64_t node, struct rf_slice frame,
                        bool is_optional, enum rf_dial_lane lane)
{
    struct rf_link *link = dialed_link(host, node, NULL, lane);
    struct rf_buf  *room = room_on(link, is_optional);
    if (room != NULL) {
        rf_buf_append_slice(room, frame);
    } else if (link != NULL && is_down(link)) {
        rf_link_report(link, false);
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
    struct rf_buf *room = room_on(dialed_link(host, 0, address, RF_DIAL_URGENT), false);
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

void rf_link_mail(struct rf_shard_host *host, uint32_t to, enum rf_mail_kind kind, uint64_t node,
                  const struct rf_bundle *bundle)
{
    struct rf_buf frame = {0};
    rf_blob_begin(&frame);
    rf_bundle_encode(&frame, bundle);
    struct rf_blob *blob = rf_blob_end(&frame);
    struct rf_mail  mail = {
        .kind = kind,
        .as.frame = {.node = node,
                     .link = bundle->messages[0]->link,
                     .blob = blob,
                     .is_optional = bundle->messages[0]->is_optional},
    };
    if (blob == NULL || !rf_thread_mail(&host->base, to, &mail)) {
        rf_blob_drop(blob);
    }
}
