/* The versions of writes, and what this node's clock permits (D7). */
#include "core/shard/requests.h"

enum rf_clock_state rf_shard_clock(const struct rf_shard *shard)
{
    const struct rf_clock_verdict *verdict = &shard->clock_verdict;
    bool jumped = rf_clock_has_jumped(verdict, shard->now, shard->config.max_ahead_ms);
    return verdict->state == RF_CLOCK_RIGHT && jumped ? RF_CLOCK_UNKNOWN
                                                      : (enum rf_clock_state)verdict->state;
}

struct rf_time rf_shard_agreed_time(const struct rf_shard *shard, struct rf_time now)
{
    return (struct rf_time){.mono_us = now.mono_us,
                            .wall_ms = rf_clock_agreed_ms(&shard->clock_verdict, now)};
}

uint64_t rf_shard_confirmed_ms(const struct rf_shard *shard, struct rf_time now)
{
    return rf_clock_confirmed_ms(&shard->clock_verdict, now);
}

uint64_t rf_shard_expiry_time_ms(const struct rf_shard *shard, struct rf_time now)
{
    const struct rf_clock_verdict *verdict = &shard->clock_verdict;
    if (rf_clock_has_jumped(verdict, now, shard->config.max_ahead_ms)) {
        return rf_clock_at_base_ms(verdict->base_ms, now);
    }
    return verdict->is_outvoted && !verdict->compared
               ? rf_clock_at_base_ms(shard->others_base_ms, now)
               : now.wall_ms;
}

bool rf_shard_is_ahead(const struct rf_shard *shard, uint64_t hlc)
{
    return shard->clock_verdict.compared && rf_shard_clock(shard) == RF_CLOCK_RIGHT &&
           rf_hlc_is_ahead(hlc, shard->now.wall_ms, shard->config.max_ahead_ms);
}

bool rf_shard_is_too_old(const struct rf_shard *shard, const struct rf_table *table, uint64_t hlc)
{
    /* After clocks were ahead and have been corrected, the hybrid clock falls back only when this thread assigns its next version. */
    uint64_t clock_ms =
        rf_shard_is_ahead(shard, shard->clock.last) ? 0 : rf_hlc_ms(shard->clock.last);
    uint64_t now_ms = clock_ms > shard->now.wall_ms ? clock_ms : shard->now.wall_ms;
    int64_t  behind_ms = -shard->clock_verdict.ahead_ms;
    rf_assert(hlc != 0 && hlc < RF_HLC_END);
    if (behind_ms > 0 && shard->now.wall_ms + (uint64_t)behind_ms > now_ms) {
        now_ms = shard->now.wall_ms + (uint64_t)behind_ms; /* the time of the others (rule L6) */
    }
    return !table->restoring && table->tombstone_grace_ms != 0 &&
           rf_hlc_ms(hlc) + table->tombstone_grace_ms < now_ms;
}

static uint64_t random_writer(struct rf_shard *shard)
{
    return (rf_rng_next(&shard->rng) & ~(uint64_t)0xff) | shard->config.shard;
}

bool rf_stamp_next(struct rf_shard *shard, struct rf_slot *slot, struct rf_version *ret_stamp)
{
    uint64_t hlc = 0;
    if (rf_shard_clock(shard) != RF_CLOCK_RIGHT ||
        !rf_hlc_next(&shard->clock, shard->now.wall_ms, &hlc)) {
        rf_slot_wait_clock(shard, slot);
        return false;
    }
    if (shard->clock_falls != shard->clock.falls) {
        shard->clock_falls = shard->clock.falls;
        shard->writer = random_writer(shard); /* its former stamps may come again */
    }
    rf_assert(slot->state == RF_SLOT_RUNNING);
    rf_assert(shard->writer != 0); /* that is the writer of clients' stamps */
    *ret_stamp = (struct rf_version){hlc, shard->writer};
    return true;
}

struct rf_version rf_stamp_above(struct rf_shard *shard, struct rf_version stamp,
                                 uint64_t newest_hlc)
{
    rf_assert(newest_hlc < RF_HLC_END);
    if (stamp.hlc > newest_hlc) {
        return stamp;
    }
    /* Several writes may find the same version: a writer id of its own makes each one unique. */
    shard->stats.versions_ahead++;
    return (struct rf_version){newest_hlc + 1, random_writer(shard)};
}

/* How long the write may be tried again. Not beyond half of what tombstones are kept: it would bring back
 * what was deleted meanwhile (S114). */
uint64_t rf_idem_window_ms(const struct rf_shard *shard, const struct rf_table *table)
{
    return rf_table_idem_window_ms(table, shard->config.idempotency_window_ms);
}
