#include "core/control/gossip/clock_watch.h"

#include "base/assert.h"

#define FORGET_US 30000000u /* the clock of a member that was silent for so long does not count */
/* A message that waited in a queue makes its sender's clock look slow, never fast. So the highest measurement of two
 * periods of this length counts. A busy node may read all messages of some seconds too late, and after a pause it
 * reads late ones first. */
#define PERIOD_US 5000000u
/* A crowded line delays all messages of other regions. Without a recent round trip, a far message may be so late. */
#define FAR_DELAY_MS 10000
#define SELDOM_DELAY_MS 60000
#define POLL_US                                                                                    \
    3000000u /* after a start or a jump, writes wait so long for the clocks of the voters */
/* A new time is confirmed only by messages of at most this age, because their senders' clocks may have been corrected since. */
#define RECENT_US 1000000u
#define RACKS_MIN 3u /* with fewer, no racks could outvote another */

void rf_clock_watch_init(struct rf_clock_watch *watch, uint64_t max_ahead_ms)
{
    *watch = (struct rf_clock_watch){.max_ahead_ms = max_ahead_ms};
}

static bool differ(int64_t a_ms, int64_t b_ms, uint64_t max_ms)
{
    return a_ms - b_ms > (int64_t)max_ms || b_ms - a_ms > (int64_t)max_ms;
}

/* Has a majority confirmed our clock, and was it not set by more than `max_ms` since? */
static bool is_steady(const struct rf_clock_verdict *verdict, struct rf_time now, uint64_t max_ms)
{
    return verdict->is_confirmed &&
           !differ(rf_clock_base_ms(now), verdict->confirmed_base_ms, max_ms);
}

/* ---- Voters and domains --------------------------------------------------------------------- */

static uint64_t domain_of(struct rf_clock_place place, enum rf_clock_domain domain)
{
    return domain == RF_DOMAIN_REGION ? place.region
           : domain == RF_DOMAIN_RACK ? place.rack
                                      : place.node;
}

static uint32_t count_domains(const struct rf_clock_place *places, uint32_t n_places,
                              enum rf_clock_domain domain)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < n_places; i++) {
        uint32_t first = 0;
        while (domain_of(places[first], domain) != domain_of(places[i], domain)) {
            first++;
        }
        n += first == i;
    }
    return n;
}

void rf_clock_watch_set_voters(struct rf_clock_watch *watch, struct rf_clock_place self,
                               const struct rf_clock_place *voters, uint32_t n_voters)
{
    rf_assert(n_voters <= RF_VOTERS_MAX);
    watch->self = self;
    watch->domain = count_domains(voters, n_voters, RF_DOMAIN_REGION) > 1 ? RF_DOMAIN_REGION
                    : count_domains(voters, n_voters, RF_DOMAIN_RACK) >= RACKS_MIN ? RF_DOMAIN_RACK
                                                                                   : RF_DOMAIN_NODE;
    watch->n_voting_domains = count_domains(voters, n_voters, watch->domain);
    watch->n_voters = n_voters;
    for (uint32_t i = 0; i < n_voters; i++) {
        watch->voters[i] = voters[i].node;
    }
}

static bool is_voter(const struct rf_clock_watch *watch, uint64_t node)
{
    uint32_t i = 0;
    while (i < watch->n_voters && watch->voters[i] != node) {
        i++;
    }
    return i < watch->n_voters;
}

/* ---- Measurements --------------------------------------------------------------------------- */

/* Returns watch->n for a member without a measurement. */
static uint32_t find_peer(const struct rf_clock_watch *watch, uint64_t node)
{
    uint32_t i = 0;
    while (i < watch->n && watch->peers[i].place.node != node) {
        i++;
    }
    return i;
}

/* The member's place; a new one gets the place of the one that has been silent longest, and is no voter. */
static struct rf_clock_peer *peer_of(struct rf_clock_watch *watch, uint64_t node)
{
    _Static_assert(RF_CLOCK_PEERS > RF_VOTERS_MAX, "some peer is no voter");
    uint32_t at = find_peer(watch, node);
    rf_assert(node != 0);
    if (at < watch->n) {
        return &watch->peers[at];
    }
    uint64_t oldest_us = UINT64_MAX;
    for (uint32_t i = 0; i < watch->n && watch->n == RF_CLOCK_PEERS; i++) {
        if (watch->peers[i].last_message_us < oldest_us &&
            !is_voter(watch, watch->peers[i].place.node)) {
            oldest_us = watch->peers[i].last_message_us;
            at = i;
        }
    }
    rf_assert(at < RF_CLOCK_PEERS);
    watch->n += at == watch->n;
    watch->peers[at] = (struct rf_clock_peer){0};
    return &watch->peers[at];
}

/* The member read its clock after the question was sent, and before the answer came (Cristian, 1989). A measurement outside the bounds
 * of earlier ones shows that the member's clock was set. */
void rf_clock_watch_note(struct rf_clock_watch *watch, struct rf_clock_place place,
                         uint64_t wall_ms, uint32_t round_trip_ms, struct rf_time now)
{
    watch->first_message_us = watch->n == 0 ? now.mono_us : watch->first_message_us;
    struct rf_clock_peer *peer = peer_of(watch, place.node);
    int64_t               base_ms =
        rf_clock_base_ms((struct rf_time){.mono_us = now.mono_us, .wall_ms = wall_ms});
    int64_t slack_ms = (int64_t)watch->max_ahead_ms / 4; /* for rounding and drift */
    if (round_trip_ms != RF_NO_ROUND_TRIP) {
        peer->max_base_ms = base_ms + round_trip_ms;
        peer->round_trip_us = now.mono_us;
        peer->period_us = peer->base_ms > peer->max_base_ms + slack_ms ? 0 : peer->period_us;
    } else if (base_ms > peer->max_base_ms + slack_ms ||
               now.mono_us - peer->round_trip_us > FORGET_US) {
        peer->round_trip_us = 0;
    }
    if (peer->period_us == 0 || now.mono_us - peer->period_us > PERIOD_US) {
        peer->base_ms = peer->period_us == 0 ? base_ms : peer->highest_ms;
        peer->highest_ms = base_ms;
        peer->period_us = now.mono_us;
    }
    peer->highest_ms = base_ms > peer->highest_ms ? base_ms : peer->highest_ms;
    peer->base_ms = base_ms > peer->base_ms ? base_ms : peer->base_ms;
    peer->last_message_us = now.mono_us;
    peer->last_base_ms = base_ms;
    if (!differ(base_ms, rf_clock_base_ms(now), watch->max_ahead_ms)) {
        peer->has_agreed = true;
        peer->agreed_base_ms = rf_clock_base_ms(now);
    }
    peer->place = place;
}

bool rf_clock_watch_wants(const struct rf_clock_watch *watch, uint64_t voter, struct rf_time now)
{
    if (!watch->has_doubt || voter == watch->self.node) {
        return false;
    }
    uint32_t at = find_peer(watch, voter);
    return at == watch->n || watch->peers[at].round_trip_us == 0 ||
           watch->verdict.state != RF_CLOCK_RIGHT ||
           !is_steady(&watch->verdict, now, watch->max_ahead_ms) ||
           now.mono_us - watch->peers[at].round_trip_us > PERIOD_US;
}

/* ---- The vote ------------------------------------------------------------------------------- */

/* Another clock against ours. UNSURE: it seems behind, and a delay could explain that, or it may have been set since it was measured. */
enum stance { SILENT, UNSURE, AGREES, AHEAD, BEHIND };

static enum stance stance_of(const struct rf_clock_watch *watch, const struct rf_clock_peer *peer,
                             struct rf_time now)
{
    int64_t own_ms = rf_clock_base_ms(now);
    if (now.mono_us - peer->last_message_us > FORGET_US) {
        return SILENT;
    }
    if (!differ(peer->base_ms, own_ms, watch->max_ahead_ms)) {
        /* If our clock was set to a time that the other one had earlier, the two may never have agreed. */
        return peer->has_agreed && !differ(peer->agreed_base_ms, own_ms, watch->max_ahead_ms)
                   ? AGREES
                   : UNSURE;
    }
    if (!differ(peer->last_base_ms, own_ms, watch->max_ahead_ms)) {
        return UNSURE; /* it was ahead, and has probably been corrected */
    }
    int64_t max_base_ms = peer->round_trip_us != 0      ? peer->max_base_ms
                          : peer->place.is_seldom_heard ? peer->base_ms + SELDOM_DELAY_MS
                          : peer->place.region != watch->self.region ? peer->base_ms + FAR_DELAY_MS
                                                                     : peer->base_ms;
    return peer->base_ms > own_ms                                ? AHEAD
           : own_ms - max_base_ms > (int64_t)watch->max_ahead_ms ? BEHIND
                                                                 : UNSURE;
}

struct tally {
    uint32_t n, agree, ahead, behind; /* clocks of the others, against ours */
};

static void add_vote(struct tally *tally, enum stance stance)
{
    tally->n++;
    tally->agree += stance == AGREES;
    tally->ahead += stance == AHEAD;
    tally->behind += stance == BEHIND;
}

static enum stance majority_of(struct tally tally)
{
    return 2 * tally.agree > tally.n    ? AGREES
           : 2 * tally.ahead > tally.n  ? AHEAD
           : 2 * tally.behind > tally.n ? BEHIND
                                        : UNSURE;
}

static uint32_t count_against(struct tally tally)
{
    return tally.ahead > tally.behind ? tally.ahead : tally.behind;
}

struct vote {
    struct tally others;
    struct tally voters, domains; /* with this node */
    bool         has_unsure;
};

static bool has_just_agreed(const struct rf_clock_watch *watch, const struct rf_clock_peer *peer,
                            struct rf_time now)
{
    return now.mono_us - peer->last_message_us <= RECENT_US &&
           !differ(peer->last_base_ms, rf_clock_base_ms(now), watch->max_ahead_ms);
}

/* @param is_strict a clock counts in favour of ours only if its last message is recent, and agrees */
static struct vote take_vote(const struct rf_clock_watch *watch, bool is_strict, struct rf_time now)
{
    struct vote  vote = {0};
    uint64_t     domains[1 + RF_CLOCK_PEERS] = {domain_of(watch->self, watch->domain)};
    struct tally in_domain[1 + RF_CLOCK_PEERS] = {{.n = 1, .agree = 1}};
    uint32_t     n_domains = 1;
    if (is_voter(watch, watch->self.node)) {
        add_vote(&vote.voters, AGREES);
    }
    for (const struct rf_clock_peer *peer = watch->peers; peer < watch->peers + watch->n; peer++) {
        enum stance stance = stance_of(watch, peer, now);
        vote.has_unsure = vote.has_unsure || stance == UNSURE;
        if (stance == SILENT || stance == UNSURE ||
            (stance == AGREES && is_strict && !has_just_agreed(watch, peer, now))) {
            continue;
        }
        uint32_t d = 0;
        domains[n_domains] = domain_of(peer->place, watch->domain);
        while (domains[d] != domains[n_domains]) {
            d++;
        }
        n_domains += d == n_domains;
        add_vote(&in_domain[d], stance);
        add_vote(&vote.others, stance);
        if (is_voter(watch, peer->place.node)) {
            add_vote(&vote.voters, stance);
        }
    }
    for (uint32_t d = 0; d < n_domains; d++) {
        add_vote(&vote.domains, majority_of(in_domain[d]));
    }
    return vote;
}

/* A clock with which no other agrees loses against most nodes, wherever those are. */
static bool is_outvoted(const struct vote *vote)
{
    return 2 * count_against(vote->domains) > vote->domains.n ||
           (vote->others.agree == 0 && 2 * count_against(vote->others) > vote->others.n + 1);
}

/* Two groups of clocks have as many domains. A single clock is no group. */
static bool is_tied(const struct vote *vote)
{
    return vote->others.agree != 0 && count_against(vote->others) > 1 &&
           count_against(vote->domains) >= vote->domains.agree;
}

/* Those that are not heard count against it, so a side of a cut cannot confirm its own error. */
static bool is_confirmed(const struct rf_clock_watch *watch, const struct vote *vote)
{
    return 2 * vote->voters.agree > watch->n_voters &&
           2 * vote->domains.agree > watch->n_voting_domains;
}

/* Data is deleted by the confirmed time. So it only moves to a clock with which a majority agrees at the same moment, and not one after
 * the other. */
static bool may_confirm(const struct rf_clock_watch *watch, const struct vote *vote,
                        struct rf_time now)
{
    if (is_steady(&watch->verdict, now, watch->max_ahead_ms)) {
        return is_confirmed(watch, vote);
    }
    struct vote strict = take_vote(watch, true, now);
    return is_confirmed(watch, &strict);
}

/* ---- The verdict ---------------------------------------------------------------------------- */

/* How far our clock is ahead of the time on which most differing clocks agree (the majority vote of Boyer and Moore, 1981); without
 * any, as in the last verdict. */
static int64_t ahead_of_others_ms(const struct rf_clock_watch *watch, struct rf_time now)
{
    int64_t  ahead_ms = watch->verdict.ahead_ms;
    uint32_t lead = 0;
    for (const struct rf_clock_peer *peer = watch->peers; peer < watch->peers + watch->n; peer++) {
        enum stance stance = stance_of(watch, peer, now);
        int64_t     of_peer_ms = rf_clock_base_ms(now) - peer->base_ms;
        if (stance == AHEAD || stance == BEHIND) {
            ahead_ms = lead == 0 ? of_peer_ms : ahead_ms;
            lead = differ(of_peer_ms, ahead_ms, watch->max_ahead_ms) ? lead - 1 : lead + 1;
        }
    }
    return ahead_ms;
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

/* Some members agree with our clock, and most domains do not contradict it. */
static enum rf_clock_state state_with_agreement(const struct rf_clock_watch *watch,
                                                const struct vote *vote, struct rf_time now)
{
    uint64_t began_us =
        watch->set_us > watch->first_message_us ? watch->set_us : watch->first_message_us;
    if (is_confirmed(watch, vote) || is_steady(&watch->verdict, now, watch->max_ahead_ms)) {
        return RF_CLOCK_RIGHT;
    }
    if (vote->voters.n < watch->n_voters && now.mono_us - began_us < POLL_US) {
        return RF_CLOCK_UNKNOWN; /* neighbours answer first, and may share the error */
    }
    bool was_set = watch->verdict.is_confirmed;
    return is_tied(vote) && (was_set || vote->others.behind > vote->others.ahead) ? RF_CLOCK_OFF
                                                                                  : RF_CLOCK_RIGHT;
}

static struct rf_clock_verdict judge(const struct rf_clock_watch *watch, const struct vote *vote,
                                     uint32_t n_others, uint32_t n_alive, struct rf_time now)
{
    struct rf_clock_verdict verdict = watch->verdict;
    bool                    has_jumped = rf_clock_has_jumped(&verdict, now, watch->max_ahead_ms);
    verdict.is_outvoted = watch->outvoted_among != 0;
    verdict.is_tied = !verdict.is_outvoted && is_tied(vote);
    if (watch->accepted) {
        return (struct rf_clock_verdict){.state = RF_CLOCK_RIGHT,
                                         .compared = true,
                                         .base_ms = watch->accepted_base_ms,
                                         .is_confirmed = true,
                                         .confirmed_base_ms = watch->accepted_base_ms,
                                         .is_tied = verdict.is_tied};
    }
    verdict.state = (uint8_t)(watch->outvoted_among != 0 ? RF_CLOCK_OFF
                              : vote->others.agree != 0
                                  ? state_with_agreement(watch, vote, now)
                                  : state_without_agreement(watch, vote->others, has_jumped,
                                                            n_others, n_alive));
    if (verdict.state == RF_CLOCK_OFF) { /* only a time from before a jump still holds */
        verdict.compared = has_jumped;
        verdict.is_confirmed =
            verdict.is_confirmed && !is_steady(&verdict, now, watch->max_ahead_ms);
    } else if (verdict.state == RF_CLOCK_RIGHT && vote->others.agree == 0) {
        verdict.compared = verdict.compared && !has_jumped;
    } else if (verdict.state == RF_CLOCK_RIGHT) {
        verdict.compared = true;
        verdict.base_ms = rf_clock_base_ms(now);
        if (may_confirm(watch, vote, now)) {
            verdict.is_confirmed = true;
            verdict.confirmed_base_ms = verdict.base_ms;
        } else if (verdict.confirmed_base_ms > verdict.base_ms + (int64_t)watch->max_ahead_ms) {
            verdict.is_confirmed = false; /* by that time, new items would seem expired */
        }
    }
    return verdict;
}

/* A lost vote stands until the clock is set, or as many domains vote again. Otherwise a cut would make the wrong side right. */
static void note_vote(struct rf_clock_watch *watch, const struct vote *vote, uint32_t n_others,
                      struct rf_time now)
{
    bool was_set = differ(rf_clock_base_ms(now), watch->last_base_ms, watch->max_ahead_ms / 4);
    watch->last_base_ms = rf_clock_base_ms(now);
    watch->set_us = was_set ? now.mono_us : watch->set_us;
    if (is_outvoted(vote)) {
        watch->outvoted_among = vote->domains.n;
    } else if (was_set || n_others == 0 || vote->domains.n >= watch->outvoted_among ||
               is_confirmed(watch, vote)) {
        watch->outvoted_among = 0;
    }
}

/* A node that starts on a busy machine may read the first messages of all members late, and has no earlier ones to go by. */
static bool may_only_be_late(const struct rf_clock_watch *watch, struct rf_time now)
{
    int64_t ahead_ms = ahead_of_others_ms(watch, now);
    return !watch->verdict.compared && now.mono_us - watch->first_message_us < PERIOD_US &&
           ahead_ms > 0 && ahead_ms < PERIOD_US / 1000;
}

bool rf_clock_watch_judge(struct rf_clock_watch *watch, uint32_t n_others, uint32_t n_alive,
                          struct rf_time now)
{
    struct rf_clock_verdict before = watch->verdict;
    struct rf_clock_verdict accepted = {.compared = true, .base_ms = watch->accepted_base_ms};
    watch->accepted = watch->accepted && !rf_clock_has_jumped(&accepted, now, watch->max_ahead_ms);
    struct vote vote = take_vote(watch, false, now);
    note_vote(watch, &vote, n_others, now);
    struct rf_clock_verdict verdict = judge(watch, &vote, n_others, n_alive, now);
    if (verdict.state == RF_CLOCK_OFF && may_only_be_late(watch, now)) {
        verdict.state = RF_CLOCK_UNKNOWN;
    }
    verdict.alone = n_others == 0;
    rf_assert(verdict.state != RF_CLOCK_RIGHT ||
              !rf_clock_has_jumped(&verdict, now, watch->max_ahead_ms));
    /* Small corrections add up: the shards get the new base before they take them for a jump. */
    uint64_t small_ms = watch->max_ahead_ms / 4;
    bool is_same = verdict.state == before.state && verdict.compared == before.compared &&
                   verdict.alone == before.alone && verdict.is_confirmed == before.is_confirmed &&
                   verdict.is_tied == before.is_tied && verdict.is_outvoted == before.is_outvoted &&
                   !differ(verdict.base_ms, before.base_ms, small_ms) &&
                   !differ(verdict.confirmed_base_ms, before.confirmed_base_ms, small_ms);
    watch->has_doubt = vote.has_unsure || vote.others.agree != vote.others.n ||
                       !is_steady(&verdict, now, small_ms);
    if (!is_same) {
        verdict.ahead_ms = verdict.state == RF_CLOCK_OFF ? ahead_of_others_ms(watch, now) : 0;
        watch->verdict = verdict;
    }
    return !is_same;
}

void rf_clock_watch_accept(struct rf_clock_watch *watch, struct rf_time now)
{
    watch->accepted = true;
    watch->accepted_base_ms = rf_clock_base_ms(now);
}
