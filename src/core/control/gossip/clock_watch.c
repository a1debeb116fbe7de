#include "core/control/gossip/clock_watch.h"

#include "base/assert.h"

#define FORGET_US 30000000u /* the clock of a member that was silent for so long does not count */
/* A message that waited in a queue makes its sender's clock look slow, never fast. So the highest measurement of two
 * periods of this length counts. A busy node may read all messages of some seconds too late, and after a pause it
 * reads late ones first. */
#define PERIOD_US 5000000u
/* A crowded line delays all messages of other regions, which may be the majority. So a far clock that seems so little behind does not count. */
#define FAR_DELAY_MS 10000

void rf_clock_watch_init(struct rf_clock_watch *watch, uint64_t max_ahead_ms)
{
    *watch = (struct rf_clock_watch){.max_ahead_ms = max_ahead_ms};
}

/* The member's place; a new one gets the place of the one that has been silent longest. */
static struct rf_clock_peer *peer_of(struct rf_clock_watch *watch, uint64_t node)
{
    struct rf_clock_peer *oldest = &watch->peers[0];
    rf_assert(node != 0);
    rf_assert(watch->n <= RF_CLOCK_PEERS);
    for (uint32_t i = 0; i < watch->n; i++) {
        if (watch->peers[i].node == node) {
            return &watch->peers[i];
        }
        if (watch->peers[i].last_message_us < oldest->last_message_us) {
            oldest = &watch->peers[i];
        }
    }
    if (watch->n < RF_CLOCK_PEERS) {
        oldest = &watch->peers[watch->n++];
    }
    *oldest = (struct rf_clock_peer){.node = node};
    return oldest;
}

void rf_clock_watch_note(struct rf_clock_watch *watch, uint64_t node, bool is_far, uint64_t wall_ms,
                         struct rf_time now)
{
    watch->first_message_us = watch->n == 0 ? now.mono_us : watch->first_message_us;
    struct rf_clock_peer *peer = peer_of(watch, node);
    int64_t               base_ms =
        rf_clock_base_ms((struct rf_time){.mono_us = now.mono_us, .wall_ms = wall_ms});
    if (peer->period_us == 0 || now.mono_us - peer->period_us > PERIOD_US) {
        peer->base_ms = peer->period_us == 0 ? base_ms : peer->highest_ms;
        peer->highest_ms = base_ms;
        peer->period_us = now.mono_us;
    }
    peer->highest_ms = base_ms > peer->highest_ms ? base_ms : peer->highest_ms;
    peer->base_ms = base_ms > peer->base_ms ? base_ms : peer->base_ms;
    peer->last_message_us = now.mono_us;
    peer->is_far = is_far;
}

struct tally {
    uint32_t n, agree, ahead, behind; /* clocks of the others, against ours */
};

static struct tally count_clocks(const struct rf_clock_watch *watch, struct rf_time now)
{
    struct tally tally = {0};
    int64_t      max_ms = (int64_t)watch->max_ahead_ms;
    for (uint32_t i = 0; i < watch->n; i++) {
        const struct rf_clock_peer *peer = &watch->peers[i];
        int64_t                     ahead_ms = peer->base_ms - rf_clock_base_ms(now);
        bool may_be_late = peer->is_far && ahead_ms < -max_ms && ahead_ms > -max_ms - FAR_DELAY_MS;
        if (now.mono_us - peer->last_message_us <= FORGET_US && !may_be_late) {
            tally.n++;
            tally.ahead += ahead_ms > max_ms;
            tally.behind += ahead_ms < -max_ms;
        }
    }
    rf_assert(tally.ahead + tally.behind <= tally.n);
    tally.agree = tally.n - tally.ahead - tally.behind;
    return tally;
}

/* How far our clock is ahead of the peer clock that was measured last. */
static int64_t ahead_of_latest_ms(const struct rf_clock_watch *watch, struct rf_time now)
{
    const struct rf_clock_peer *latest = &watch->peers[0];
    for (uint32_t i = 1; i < watch->n; i++) {
        latest =
            watch->peers[i].last_message_us > latest->last_message_us ? &watch->peers[i] : latest;
    }
    return rf_clock_base_ms(now) - latest->base_ms;
}

static bool is_outvoted(struct tally tally)
{
    uint32_t needed = tally.n >= 4 ? tally.n / 2 + 1 : tally.n;
    return tally.n >= 2 && (tally.ahead >= needed || tally.behind >= needed);
}

/* No other member agrees with our clock, but they do not outvote it. */
static enum rf_clock_state state_without_agreement(const struct rf_clock_watch *watch,
                                                   struct tally tally, bool has_jumped,
                                                   uint32_t n_others, uint32_t n_alive)
{
    if (n_others == 0 || (watch->verdict.compared && !has_jumped)) {
        return RF_CLOCK_RIGHT;
    }
    if (has_jumped) {
        return tally.n == 0 ? RF_CLOCK_UNKNOWN : RF_CLOCK_OFF;
    }
    if (tally.n < n_alive && tally.n < 2) {
        return RF_CLOCK_UNKNOWN; /* the next one may agree */
    }
    return tally.behind > tally.ahead ? RF_CLOCK_OFF : RF_CLOCK_RIGHT;
}

static struct rf_clock_verdict judge(const struct rf_clock_watch *watch, uint32_t n_others,
                                     uint32_t n_alive, struct rf_time now)
{
    struct rf_clock_verdict verdict = watch->verdict;
    struct tally            tally = count_clocks(watch, now);
    int64_t                 own_ms = rf_clock_base_ms(now);
    bool                    has_jumped = rf_clock_has_jumped(&verdict, now, watch->max_ahead_ms);
    if (watch->accepted) {
        return (struct rf_clock_verdict){
            .state = RF_CLOCK_RIGHT, .compared = true, .base_ms = watch->accepted_base_ms};
    }
    if (is_outvoted(tally)) {
        verdict.state = RF_CLOCK_OFF;
        return verdict;
    }
    if (tally.agree != 0) {
        return (struct rf_clock_verdict){
            .state = RF_CLOCK_RIGHT, .compared = true, .base_ms = own_ms};
    }
    verdict.state = (uint8_t)state_without_agreement(watch, tally, has_jumped, n_others, n_alive);
    if (has_jumped && verdict.state == RF_CLOCK_RIGHT) {
        verdict.compared = false;
    }
    return verdict;
}

/* A node that starts on a busy machine may read the first messages of all members late, and has no earlier ones to go by. */
static bool may_only_be_late(const struct rf_clock_watch *watch, struct rf_time now)
{
    int64_t ahead_ms = ahead_of_latest_ms(watch, now);
    return !watch->verdict.compared && now.mono_us - watch->first_message_us < PERIOD_US &&
           ahead_ms > 0 && ahead_ms < PERIOD_US / 1000;
}

bool rf_clock_watch_judge(struct rf_clock_watch *watch, uint32_t n_others, uint32_t n_alive,
                          struct rf_time now)
{
    struct rf_clock_verdict before = watch->verdict;
    struct rf_clock_verdict accepted = {.compared = true, .base_ms = watch->accepted_base_ms};
    watch->accepted = watch->accepted && !rf_clock_has_jumped(&accepted, now, watch->max_ahead_ms);
    struct rf_clock_verdict verdict = judge(watch, n_others, n_alive, now);
    if (verdict.state == RF_CLOCK_OFF && may_only_be_late(watch, now)) {
        verdict.state = RF_CLOCK_UNKNOWN;
    }
    verdict.alone = n_others == 0;
    rf_assert(verdict.state != RF_CLOCK_RIGHT ||
              !rf_clock_has_jumped(&verdict, now, watch->max_ahead_ms));
    /* Small corrections add up: the shards get the new base before they take them for a jump. */
    int64_t moved_ms = verdict.base_ms - before.base_ms;
    int64_t small_ms = (int64_t)watch->max_ahead_ms / 4;
    bool    is_same = verdict.state == before.state && verdict.compared == before.compared &&
                   verdict.alone == before.alone && moved_ms <= small_ms && moved_ms >= -small_ms;
    if (!is_same) {
        verdict.ahead_ms = verdict.state == RF_CLOCK_OFF ? ahead_of_latest_ms(watch, now) : 0;
        watch->verdict = verdict;
    }
    return !is_same;
}

void rf_clock_watch_accept(struct rf_clock_watch *watch, struct rf_time now)
{
    watch->accepted = true;
    watch->accepted_base_ms = rf_clock_base_ms(now);
}
