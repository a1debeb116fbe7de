/* Is this node's wall clock right? Compares it with the physical time in messages of other members (D7). README.md has the rules. */
#ifndef RF_CORE_CONTROL_GOSSIP_CLOCK_WATCH_H
#define RF_CORE_CONTROL_GOSSIP_CLOCK_WATCH_H

#include "core/clock.h"
#include "ring/map_voters.h"

#define RF_CLOCK_PEERS 16u /* the voters, and others that sent something last */
#define RF_NO_ROUND_TRIP UINT32_MAX

struct rf_clock_place {
    uint64_t node, rack, region; /* ids */
    bool     is_seldom_heard;    /* its one message may have waited long for a link */
};

/* Neighbours often share a source of time, so each failure domain has one vote. */
enum rf_clock_domain { RF_DOMAIN_NODE, RF_DOMAIN_RACK, RF_DOMAIN_REGION };

struct rf_clock_peer {
    struct rf_clock_place place;
    int64_t  base_ms; /* of its wall clock, against our monotonic clock: highest of two periods */
    int64_t  highest_ms; /* of the current period */
    uint64_t period_us;  /* when that began */
    uint64_t last_message_us;
    int64_t  last_base_ms;   /* by that message alone */
    bool     has_agreed;     /* some message agreed with our clock when it arrived … */
    int64_t  agreed_base_ms; /* … and this was our base at the last such message */
    int64_t  max_base_ms;    /* the upper bound that the last round trip has given */
    uint64_t round_trip_us;  /* when that ended; 0: there is no bound */
};

struct rf_clock_watch {
    uint64_t max_ahead_ms;
    struct rf_clock_verdict
         verdict;  /* the last one; RIGHT until go_on in control.c judges, before the first view */
    bool accepted; /* by an operator, whatever the others say: this base */
    int64_t  accepted_base_ms;
    uint64_t first_message_us;
    int64_t  last_base_ms;   /* of this node's clock, when it was last judged */
    uint64_t set_us;         /* when that clock was last set, or first judged */
    uint32_t outvoted_among; /* so many domains had a vote when it lost; 0: it has not */
    bool     has_doubt;      /* the voters' clocks are needed */
    struct rf_clock_place self;
    enum rf_clock_domain  domain;
    uint64_t              voters[RF_VOTERS_MAX];
    uint32_t              n_voters, n_voting_domains;
    uint32_t              n;
    struct rf_clock_peer  peers[RF_CLOCK_PEERS];
};

/* @param max_ahead_ms clock.max_ahead. */
void rf_clock_watch_init(struct rf_clock_watch *watch, uint64_t max_ahead_ms);

/* @param voters of the map, which may include this node. Until this call, no time is confirmed. */
void rf_clock_watch_set_voters(struct rf_clock_watch *watch, struct rf_clock_place self,
                               const struct rf_clock_place *voters, uint32_t n_voters);

/* Notes a member's clock. @param wall_ms its physical time when it sent a message that came in now.
 * @param round_trip_ms since this node sent the question that the message answers, or RF_NO_ROUND_TRIP */
void rf_clock_watch_note(struct rf_clock_watch *watch, struct rf_clock_place place,
                         uint64_t wall_ms, uint32_t round_trip_ms, struct rf_time now);

/* Would a round trip to this voter help the next verdict? */
bool rf_clock_watch_wants(const struct rf_clock_watch *watch, uint64_t voter, struct rf_time now);

/* Renews the verdict. @param n_others members besides this node; @param n_alive those of them that are alive.
 * Returns true when the shards need the new one. */
bool rf_clock_watch_judge(struct rf_clock_watch *watch, uint32_t n_others, uint32_t n_alive,
                          struct rf_time now);

/* An operator says that the clock is right as it is. Holds until the clock is set again. */
void rf_clock_watch_accept(struct rf_clock_watch *watch, struct rf_time now);

#endif
