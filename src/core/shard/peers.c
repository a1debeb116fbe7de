#include "core/shard/peers.h"

#include "base/mem.h"
#include "core/shard/machine.h"

#define EXPLORE_ONE_IN 64u /* now and then a slower replica is asked: it may have recovered */
#define P95_UNKNOWN_US 20000u
#define HEDGE_MIN_US 1000u
#define SILENT_US 20000u             /* without an answer: a node may be frozen or cut off */
#define HINTS_DELIVERED_US 60000000u /* hints for a live node are with it by then */

/* ---- Members -------------------------------------------------------------------------------- */

bool rf_peers_init(struct rf_peers *peers, uint32_t max)
{
    peers->list = RF_NEW_ARRAY(struct rf_peer, max);
    return peers->list != NULL;
}

void rf_peers_fini(struct rf_peers *peers)
{
    rf_mem_free(peers->list);
}

/* Both rings have their members in one order. So the peers that stay move to the front, and then, from the last one on, to their new
 * places. Most views have the same members as the one before, and nothing moves. */
void rf_peers_move(struct rf_shard *shard, const struct rf_view *view)
{
    const struct rf_ring *old = shard->view == NULL ? NULL : shard->view->ring;
    const struct rf_ring *ring = view->ring;
    struct rf_peer       *list = shard->peers.list;
    uint32_t              same = 0;
    rf_assert(ring->n_members <= shard->config.max_members);
    if (old == NULL) {
        return; /* nothing is known of anybody */
    }
    while (same < old->n_members && same < ring->n_members &&
           old->members[same].node == ring->members[same].node) {
        same++;
    }
    uint16_t places[RF_MEMBERS_MAX]; /* the new one of each peer that stays */
    uint32_t kept = same;
    for (uint32_t o = same, m = same; o < old->n_members && m < ring->n_members;) {
        bool stays = old->members[o].node == ring->members[m].node;
        int  order = stays ? 0 : rf_ring_order(&old->members[o], &ring->members[m]);
        if (order == 0 && kept != o) {
            list[kept] = list[o];
        }
        places[kept] = (uint16_t)m;
        kept += order == 0;
        o += order <= 0;
        m += order >= 0;
    }
    for (uint32_t m = ring->n_members; m-- > same;) {
        if (kept == same || places[kept - 1] != m) {
            list[m] = (struct rf_peer){0};
        } else if (--kept != m) {
            list[m] = list[kept];
        }
    }
}

struct rf_peer *rf_peer_of(const struct rf_shard *shard, uint64_t node)
{
    uint16_t member = shard->view == NULL ? RF_NO_MEMBER : rf_ring_by_node(shard->view->ring, node);
    return member == RF_NO_MEMBER ? NULL : &shard->peers.list[member];
}

struct rf_peer *rf_peer_of_replica(const struct rf_shard *shard, const struct rf_replica *replica)
{
    if (replica->member == RF_NO_MEMBER) {
        return NULL;
    }
    rf_assert(shard->view->ring->members[replica->member].node == replica->node);
    return &shard->peers.list[replica->member];
}

/* ---- Answers -------------------------------------------------------------------------------- */

void rf_peer_asked(struct rf_shard *shard, struct rf_replica *replica)
{
    rf_assert(replica->node != shard->config.node);
    replica->sent_us = shard->now.mono_us;
    struct rf_peer *peer = rf_peer_of_replica(shard, replica);
    if (peer == NULL) { /* it has left since an earlier round of the request */
        shard->asked_left = true;
        return;
    }
    if (peer->waits_since_us == 0) {
        peer->waits_since_us = shard->now.mono_us;
    }
    rf_circuit_asked(&peer->circuit, shard->now.mono_us, shard->config.request_timeout_us);
}

void rf_peer_responded(struct rf_shard *shard, const struct rf_replica *replica)
{
    struct rf_peer *peer = rf_peer_of_replica(shard, replica);
    if (peer != NULL) {
        peer->waits_since_us = 0;
        peer->reached = true;
        if (replica->node != shard->config.node) {
            rf_circuit_answered(&peer->circuit, shard->now.mono_us);
        }
    }
}

/* A deadline that is over for so long shows that this node stood still: the answers may be waiting in its sockets. */
#define LATE_US 100000u

void rf_peers_failed(struct rf_shard *shard, const struct rf_slot *slot, bool given_up)
{
    uint64_t now_us = shard->now.mono_us;
    uint64_t asked_us = slot->deadline_us - shard->config.request_timeout_us;
    bool     paused =
        given_up ? now_us - shard->awake_us < SILENT_US : now_us - slot->deadline_us > LATE_US;
    for (uint32_t r = 0; r < slot->n && !paused; r++) {
        const struct rf_replica *replica = &slot->replicas[r];
        struct rf_peer          *peer = rf_peer_of_replica(shard, replica);
        /* One that answers others may need longer than this request could be kept. */
        bool silent = peer != NULL && !(given_up && rf_peer_responds(shard, peer));
        if (rf_replica_waits(replica) && silent && replica->node != shard->config.node) {
            shard->stats.circuits_opened +=
                rf_circuit_failed(&peer->circuit, now_us, asked_us, &shard->rng);
        }
    }
}

void rf_peer_asked_read(struct rf_shard *shard, struct rf_replica *replica)
{
    struct rf_peer *peer = rf_peer_of_replica(shard, replica);
    rf_peer_asked(shard, replica);
    rf_assert(shard->now.mono_us != 0);
    replica->asked_us = shard->now.mono_us;
    if (peer != NULL) {
        peer->in_flight++;
    }
}

/* The mean moves by an eighth of the difference. The 95th percentile moves up by 19 parts and down
 * by 1, so that it rests where one of twenty samples is above it. Integers only. */
static void take_sample(struct rf_peer *peer, uint32_t took_us)
{
    if (peer->mean_us == 0) {
        peer->mean_us = took_us + 1;
        peer->p95_us = 2 * took_us + 1;
        return;
    }
    int64_t difference = (int64_t)took_us - (int64_t)peer->mean_us;
    peer->mean_us = (uint32_t)((int64_t)peer->mean_us + difference / 8);
    uint32_t part = peer->p95_us / 256 + 1;
    if (took_us > peer->p95_us) {
        peer->p95_us += 19 * part;
    } else if (peer->p95_us > part) {
        peer->p95_us -= part;
    }
}

void rf_peer_answered_read(struct rf_shard *shard, struct rf_replica *replica, bool good)
{
    if (replica->asked_us == 0) {
        return;
    }
    struct rf_peer *peer = rf_peer_of_replica(shard, replica);
    uint64_t        took_us = shard->now.mono_us - replica->asked_us;
    replica->asked_us = 0;
    if (peer == NULL) {
        return;
    }
    peer->in_flight -= peer->in_flight != 0;
    if (good || took_us > peer->mean_us) {
        take_sample(peer, took_us < UINT32_MAX / 64 ? (uint32_t)took_us : UINT32_MAX / 64);
    }
}

void rf_peer_stored(struct rf_shard *shard, const struct rf_slot *slot,
                    const struct rf_replica *replica)
{
    struct rf_peer *peer = rf_peer_of_replica(shard, replica);
    uint64_t took_us = shard->now.mono_us + shard->config.request_timeout_us - slot->deadline_us;
    if (peer != NULL) {
        took_us = took_us < UINT32_MAX ? took_us : UINT32_MAX;
        peer->stores_us = (uint32_t)((7 * (uint64_t)peer->stores_us + took_us) / 8);
    }
}

#define DIFFERS_REPORT_US 100000u

void rf_peer_differs(struct rf_shard *shard, uint64_t node)
{
    struct rf_peer *peer = rf_peer_of(shard, node);
    if (peer == NULL || node == shard->config.node || shard->now.mono_us < peer->differs_until_us) {
        return;
    }
    peer->differs_until_us = shard->now.mono_us + DIFFERS_REPORT_US;
    rf_effect_add(shard->out, RF_FX_DIFFERS)->node = node;
}

/* ---- Choices -------------------------------------------------------------------------------- */

bool rf_peer_takes(const struct rf_peer *peer, enum rf_client_kind kind)
{
    return rf_client_reads(kind) || rf_storage_takes_values((enum rf_storage_state)peer->storage) ||
           (kind == RF_CLIENT_DELETE && peer->storage == RF_STORAGE_FULL);
}

bool rf_peer_responds(const struct rf_shard *shard, const struct rf_peer *peer)
{
    return !peer->dead && !peer->broken &&
           (peer->waits_since_us == 0 || shard->now.mono_us - peer->waits_since_us < SILENT_US);
}

uint64_t rf_peers_choose_writers(const struct rf_shard *shard, struct rf_slot *slot, uint32_t n,
                                 struct rf_replica *ret_chosen[RF_REPLICAS_MAX])
{
    uint64_t times_us[RF_REPLICAS_MAX] = {0};
    uint32_t n_able = 0;
    rf_assert(n >= 1 && n <= slot->n);
    for (uint32_t r = 0; r < slot->n; r++) {
        struct rf_replica    *replica = &slot->replicas[r];
        const struct rf_peer *peer = rf_peer_of_replica(shard, replica);
        bool                  local = replica->node == shard->config.node;
        if (replica->state != RF_REPLICA_UNASKED || peer == NULL || !(local || peer->reached) ||
            !rf_peer_responds(shard, peer) || !rf_peer_takes(peer, slot->op.kind)) {
            continue;
        }
        /* This node needs no messages, so it may be a little slower. */
        uint64_t time_us =
            local ? (uint64_t)peer->stores_us * 3 / 4 : (uint64_t)peer->stores_us + 1;
        uint32_t at = n_able++;
        for (; at != 0 && times_us[at - 1] > time_us; at--) {
            times_us[at] = times_us[at - 1];
            ret_chosen[at] = ret_chosen[at - 1];
        }
        times_us[at] = time_us;
        ret_chosen[at] = replica;
    }
    if (n_able < n) {
        return 0;
    }
    uint64_t patience_us = SILENT_US + times_us[n - 1];
    uint64_t most_us = shard->config.request_timeout_us / 8;
    return patience_us < most_us ? patience_us : most_us;
}

#define SCORE_BEHIND (UINT64_MAX / 2) /* the response would lack what the peer has missed */

/* D12: mean latency x (1 + in flight). A peer without a link comes last, an unknown one early. For a write, which only
 * one owner may perform, also those come last that cannot store it, or are silent. An owner that has missed a restore comes
 * just before them, because its response would count the wrong siblings. */
static uint64_t score_of(const struct rf_shard *shard, const struct rf_slot *slot, uint64_t node,
                         const struct rf_peer *peer)
{
    bool write = !rf_client_reads(slot->op.kind);
    if (peer == NULL || peer->broken ||
        (write && !(rf_peer_takes(peer, slot->op.kind) && rf_peer_responds(shard, peer)))) {
        return UINT64_MAX;
    }
    if (write ? rf_table_is_unfilled(slot->table, node) : peer->storage == RF_STORAGE_BEHIND) {
        return SCORE_BEHIND;
    }
    return ((uint64_t)peer->mean_us + 1) * (1 + (uint64_t)peer->in_flight);
}

struct rf_replica *rf_peer_choose(struct rf_shard *shard, struct rf_slot *slot)
{
    struct rf_replica *choice = NULL;
    uint64_t           best = 0;
    bool               explore = rf_rng_below(&shard->rng, EXPLORE_ONE_IN) == 0;
    for (uint32_t r = 0; r < slot->n; r++) {
        struct rf_replica *replica = &slot->replicas[r];
        if (replica->state != RF_REPLICA_UNASKED || rf_is_arriving(replica)) {
            continue;
        }
        const struct rf_peer *peer = rf_peer_of_replica(shard, replica);
        uint64_t              score = score_of(shard, slot, replica->node, peer);
        if (replica->node == shard->config.node && rf_peer_takes(peer, slot->op.kind)) {
            if (score != SCORE_BEHIND) {
                return replica;
            }
            score--; /* when all are behind, this node is as good as they are */
        }
        if (explore && score < SCORE_BEHIND - 1) {
            score = rf_rng_below(&shard->rng, 1000);
        }
        if (choice == NULL || score < best) {
            choice = replica;
            best = score;
        }
    }
    if (slot->explain != NULL) {
        slot->explain->explored = explore && choice != NULL;
    }
    return choice;
}

/* The 95th percentile of the peer, or of a faster one that could be asked: a slow peer, which is asked to find out whether it has
 * recovered, must not have its slowness waited for. When all are slow, an eighth of the time that the client waits
 * leaves room for every other replica. */
uint64_t rf_peer_patience_us(const struct rf_shard *shard, const struct rf_slot *slot,
                             const struct rf_replica *replica)
{
    const struct rf_peer *peer = rf_peer_of_replica(shard, replica);
    uint64_t wait_us = peer == NULL || peer->p95_us == 0 ? P95_UNKNOWN_US : peer->p95_us;
    uint64_t most_us = shard->config.request_timeout_us / 8;
    for (uint32_t r = 0; r < slot->n; r++) {
        const struct rf_peer *other = rf_peer_of_replica(shard, &slot->replicas[r]);
        bool                  free =
            slot->replicas[r].state == RF_REPLICA_UNASKED && other != NULL && !other->broken;
        if (free && other->p95_us != 0 && other->p95_us < wait_us) {
            wait_us = other->p95_us;
        }
    }
    wait_us = wait_us > most_us ? most_us : wait_us;
    return wait_us < HEDGE_MIN_US ? HEDGE_MIN_US : wait_us;
}

/* ---- Hints ---------------------------------------------------------------------------------- */

/* Hints are delivered soon after their target is back, and gone after the window. */
static bool is_count_over(const struct rf_shard *shard, const struct rf_peer *peer)
{
    uint64_t age_us = shard->now.mono_us - peer->hints_since_us;
    return age_us > shard->config.hint_window_ms * 1000 ||
           (!peer->dead && age_us > HINTS_DELIVERED_US);
}

bool rf_peer_take_hint(struct rf_shard *shard, uint64_t target, uint64_t bytes)
{
    struct rf_peer *peer = rf_peer_of(shard, target);
    if (peer == NULL || shard->config.hints_max_bytes == 0) {
        return true;
    }
    if (peer->hint_bytes == 0 || is_count_over(shard, peer)) {
        peer->hints_since_us = shard->now.mono_us;
        peer->hint_bytes = 0;
    }
    if (peer->hint_bytes + bytes > shard->config.hints_max_bytes) {
        shard->stats.hints_dropped++;
        return false;
    }
    rf_assert(peer->hint_bytes <= shard->config.hints_max_bytes - bytes);
    peer->hint_bytes += bytes;
    return true;
}
