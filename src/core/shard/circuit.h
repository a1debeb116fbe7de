/* The circuit breaker of one peer (D22, S155). A peer that leaves most requests unanswered gets none for a while. Then one
 * request probes it: its answer closes the circuit, its silence opens it for longer.
 *
 * It concerns peers that gossip believes to be alive and whose link is up: dead ones are not asked, and a broken link is
 * dialed again by itself. Answers that refuse are answers. */
#ifndef RF_CORE_SHARD_CIRCUIT_H
#define RF_CORE_SHARD_CIRCUIT_H

#include <stdbool.h>
#include <stdint.h>

#include "base/rng.h"

/* Everything 0: closed. Times are monotonic, in microseconds. */
struct rf_circuit {
    uint64_t until_us; /* open: it lets nothing through before then; 0: closed */
    uint64_t probe_us; /* open: when the probe was sent; 0: none is under way */
    uint32_t failures; /* of this peer since the circuit was closed: openings and probes */
    /* Requests that have ended, in this half of the window and in the one before. */
    uint64_t half_us;
    uint32_t ended[2];
    uint32_t unanswered[2];
};

static inline bool rf_circuit_is_open(const struct rf_circuit *circuit)
{
    return circuit->until_us != 0;
}

/* May a request go to the peer? Also while the circuit is open and it is time for a probe. */
static inline bool rf_circuit_passes(const struct rf_circuit *circuit, uint64_t now_us)
{
    return now_us >= circuit->until_us;
}

/* A request goes to the peer. @param timeout_us how long its answer is waited for */
void rf_circuit_asked(struct rf_circuit *circuit, uint64_t now_us, uint64_t timeout_us);
void rf_circuit_answered(struct rf_circuit *circuit, uint64_t now_us);
/* A request that was sent at this time has got no answer. Returns whether that has opened the circuit. */
bool rf_circuit_failed(struct rf_circuit *circuit, uint64_t now_us, uint64_t asked_us,
                       struct rf_rng *rng);
/* Is it open for a recent reason? Only a request closes it, so on a node without clients it would blame the peer for ever. */
bool rf_circuit_accuses(const struct rf_circuit *circuit, uint64_t now_us);

#endif
