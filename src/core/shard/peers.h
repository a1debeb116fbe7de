/* What a shard knows of the other members: who is alive, what their storage takes, how fast they answer. */
#ifndef RF_CORE_SHARD_PEERS_H
#define RF_CORE_SHARD_PEERS_H

#include "core/event.h"
#include "core/shard/circuit.h"

struct rf_shard;
struct rf_slot;
struct rf_replica;

struct rf_peer {
    bool              dead;           /* control's verdict */
    bool              is_unreachable; /* it is `dead` only as seen from this node */
    bool              broken;         /* our link to it is down right now */
    bool              reached; /* since the last break, the link came up or the peer answered */
    uint8_t           storage; /* enum rf_storage_state, by gossip; of this node, too */
    uint32_t          mean_us; /* of its answers to reads; 0: unknown */
    uint32_t          p95_us;
    uint32_t          stores_us;      /* mean time until it has stored a keyed write; 0: unknown */
    uint32_t          in_flight;      /* reads */
    uint64_t          waits_since_us; /* the first request since its last answer; 0: none is open */
    uint64_t          hint_bytes;     /* taken for it by this shard since hints_since_us */
    uint64_t          hints_since_us;
    uint64_t          differs_until_us; /* until then no further report that it has another map */
    struct rf_circuit circuit;
};

struct rf_peers {
    struct rf_peer *list; /* by member index of the shard's view */
};

bool rf_peers_init(struct rf_peers *peers, uint32_t max);
void rf_peers_fini(struct rf_peers *peers);
/* The shard's view is about to be replaced by this one: peers keep what is known of them. */
void rf_peers_move(struct rf_shard *shard, const struct rf_view *view);

/* NULL when it is no member. */
struct rf_peer *rf_peer_of(const struct rf_shard *shard, uint64_t node);
struct rf_peer *rf_peer_of_replica(const struct rf_shard *shard, const struct rf_replica *replica);

/* A request goes to the replica, which is another node. */
void rf_peer_asked(struct rf_shard *shard, struct rf_replica *replica);
void rf_peer_asked_read(struct rf_shard *shard, struct rf_replica *replica);
/* It has answered something. */
void rf_peer_responded(struct rf_shard *shard, const struct rf_replica *replica);
/* The request ends, and these replicas have not answered it. @param given_up before its deadline */
void rf_peers_failed(struct rf_shard *shard, const struct rf_slot *slot, bool given_up);
/* It has answered a read, or (not good) is no longer waited for. */
void rf_peer_answered_read(struct rf_shard *shard, struct rf_replica *replica, bool good);

/* The node has another map than this one: control exchanges them. Reports each node once in 100 ms. */
void rf_peer_differs(struct rf_shard *shard, uint64_t node);

/* Can the peer, as far as is known, acknowledge such a request? The reserve of a full disk is there for deletes; where
 * the log has failed nothing is written. */
bool rf_peer_takes(const struct rf_peer *peer, enum rf_client_kind kind);
/* False: its link is broken, or it has been silent for longer than a healthy node is. */
bool rf_peer_responds(const struct rf_shard *shard, const struct rf_peer *peer);
/* The best replica that was not asked yet, and is not arriving: this node when it is one, else by latency and load (D12);
 * NULL when none is left. */
struct rf_replica *rf_peer_choose(struct rf_shard *shard, struct rf_slot *slot);
/* After which time a second replica is asked as well. */
uint64_t rf_peer_patience_us(const struct rf_shard *shard, const struct rf_slot *slot,
                             const struct rf_replica *replica);
/* The replica has stored the row of a keyed write. */
void rf_peer_stored(struct rf_shard *shard, const struct rf_slot *slot,
                    const struct rf_replica *replica);
/* Chooses the n unasked replicas that have stored keyed writes soonest, among those that respond and can store this one. Returns
 * after which time the others are to be asked as well; 0: there are fewer than n. */
uint64_t rf_peers_choose_writers(const struct rf_shard *shard, struct rf_slot *slot, uint32_t n,
                                 struct rf_replica *ret_chosen[RF_REPLICAS_MAX]);
/* May this shard keep a hint of so many bytes for the target? Counts it. */
bool rf_peer_take_hint(struct rf_shard *shard, uint64_t target, uint64_t bytes);

#endif
