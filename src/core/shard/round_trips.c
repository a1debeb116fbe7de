#include "core/shard/round_trips.h"

#include <stdatomic.h>

#define SHARED (2 * RF_ROUND_TRIP_PEERS)

void rf_round_trips_add(struct rf_round_trips *trips, uint32_t n_members, uint64_t node,
                        enum rf_trip_kind kind, uint64_t us)
{
    uint32_t p = n_members <= RF_ROUND_TRIP_PEERS ? 0 : SHARED;
    for (; p < SHARED; p++) {
        uint64_t id = atomic_load_explicit(&trips->peers[p].node, memory_order_relaxed);
        if (id == 0) {
            atomic_store_explicit(&trips->peers[p].node, node, memory_order_relaxed);
        }
        if (id == 0 || id == node) {
            break;
        }
    }
    rf_latency_add(&trips->peers[p].by_kind[kind], us);
}
