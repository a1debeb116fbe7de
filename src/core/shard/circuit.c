#include "core/shard/circuit.h"

#include "base/assert.h"

#define HALF_US 5000000u       /* of the window */
#define ENDED_MIN 20u          /* requests in the window; fewer prove nothing */
#define OPEN_FIRST_US 1000000u /* the longest time for which it opens at first; it doubles */
#define OPEN_MAX_US 30000000u

static void turn_window(struct rf_circuit *circuit, uint64_t now_us)
{
    uint64_t age_us = now_us - circuit->half_us;
    if (age_us >= HALF_US) {
        bool next = age_us < 2 * (uint64_t)HALF_US;
        circuit->ended[1] = next ? circuit->ended[0] : 0;
        circuit->unanswered[1] = next ? circuit->unanswered[0] : 0;
        circuit->ended[0] = 0;
        circuit->unanswered[0] = 0;
        circuit->half_us = now_us;
    }
}

static void open_for_a_while(struct rf_circuit *circuit, uint64_t now_us, struct rf_rng *rng)
{
    circuit->failures++;
    circuit->probe_us = 0;
    circuit->until_us =
        now_us + 1 + rf_rng_backoff(rng, OPEN_FIRST_US, OPEN_MAX_US, circuit->failures);
}

bool rf_circuit_accuses(const struct rf_circuit *circuit, uint64_t now_us)
{
    return rf_circuit_is_open(circuit) && now_us < circuit->until_us + OPEN_MAX_US;
}

void rf_circuit_asked(struct rf_circuit *circuit, uint64_t now_us, uint64_t timeout_us)
{
    if (rf_circuit_is_open(circuit) && rf_circuit_passes(circuit, now_us)) {
        circuit->probe_us = now_us;
        circuit->until_us =
            now_us + timeout_us; /* whatever becomes of it, the next one goes then */
    }
}

void rf_circuit_answered(struct rf_circuit *circuit, uint64_t now_us)
{
    if (circuit->probe_us != 0) {
        *circuit = (struct rf_circuit){.half_us = now_us};
    } else if (!rf_circuit_is_open(circuit)) {
        turn_window(circuit, now_us);
        circuit->ended[0]++;
    }
}

bool rf_circuit_failed(struct rf_circuit *circuit, uint64_t now_us, uint64_t asked_us,
                       struct rf_rng *rng)
{
    rf_assert(asked_us <= now_us);
    if (rf_circuit_is_open(circuit)) {
        if (circuit->probe_us != 0 && asked_us >= circuit->probe_us) {
            open_for_a_while(circuit, now_us, rng);
        }
        return false; /* else it was sent before the circuit opened */
    }
    turn_window(circuit, now_us);
    circuit->ended[0]++;
    circuit->unanswered[0]++;
    uint32_t ended = circuit->ended[0] + circuit->ended[1];
    uint32_t unanswered = circuit->unanswered[0] + circuit->unanswered[1];
    if (ended < ENDED_MIN || 2 * unanswered < ended) {
        return false;
    }
    open_for_a_while(circuit, now_us, rng);
    return true;
}
