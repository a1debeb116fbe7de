/* Histograms of the time from a coordinator's request to a replica until its response. One shard writes them, and any thread may read them. */
#ifndef RF_CORE_SHARD_ROUND_TRIPS_H
#define RF_CORE_SHARD_ROUND_TRIPS_H

#include "base/latency.h"

/* Up to this many nodes in the cluster, each peer has its own histograms. In a larger cluster all peers share one set. */
#define RF_ROUND_TRIP_PEERS 16u

enum rf_trip_kind { RF_TRIP_READ, RF_TRIP_WRITE, RF_TRIP_LIST, RF_TRIP_KINDS };

struct rf_peer_trips {
    _Atomic uint64_t  node; /* the peer's id; 0 in an unused entry, and in the shared one */
    struct rf_latency by_kind[RF_TRIP_KINDS];
};

/* Entries are never reused, so there is room for replaced nodes. The last entry is the shared one. */
struct rf_round_trips {
    struct rf_peer_trips peers[2 * RF_ROUND_TRIP_PEERS + 1];
};

/* @param n_members the current size of the cluster */
void rf_round_trips_add(struct rf_round_trips *trips, uint32_t n_members, uint64_t node,
                        enum rf_trip_kind kind, uint64_t us);

#endif
