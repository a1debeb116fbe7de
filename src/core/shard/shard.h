/* The shard machine: coordinates client requests (write, read, delete) and serves as a replica for
 * peers. One per shard thread; deterministic, without I/O.
 *
 * Dynamo (DeCandia et al. 2007) 4.5-4.6: the node that receives a request coordinates it; a write
 * succeeds with W acknowledgements of N, a strong read compares R answers. */
#ifndef RF_CORE_SHARD_SHARD_H
#define RF_CORE_SHARD_SHARD_H

#include "core/event.h"
#include "core/request_id.h"
#include "core/shard/round_trips.h"

struct rf_shard;

struct rf_shard_config {
    uint64_t node;            /* this node's id; low 8 bits 0 */
    uint8_t  shard;           /* 0 … 253 */
    uint32_t max_requests;    /* coordinated at a time, 1 … 65,536; more get RF_OVERLOADED */
    uint32_t n_partitions;    /* of the node's store */
    uint32_t n_shards;        /* of the node; 0: one */
    uint32_t max_replica_ops; /* served for peers at a time, 1 … 65,536 */
    uint32_t max_members;     /* of any view; 0: RF_MEMBERS_MAX */
    uint32_t max_explains;    /* requests that are explained at a time; 0: RF_EXPLAINS_MAX */
    uint64_t request_timeout_us;
    uint64_t max_ahead_ms;          /* clock.max_ahead */
    uint64_t hint_window_ms;        /* hints older than this expire */
    uint64_t idempotency_window_ms; /* how long an idempotency key is known */
    uint64_t hints_max_bytes;       /* kept by this shard for one target; 0: no limit */
    uint64_t
        hlc_ceiling; /* highest durable ceiling of all shards (rf_highest_ceiling); 0 at the first start */
    uint64_t               rng_seed;
    struct rf_round_trips *round_trips; /* borrowed; the machine only writes it. May be NULL */
};

/* All memory is allocated here. Returns RF_OK or RF_NO_MEMORY. */
RF_CHECKED struct rf_result rf_shard_new(const struct rf_shard_config *config,
                                         struct rf_shard             **ret_shard);
void                        rf_shard_free(struct rf_shard *shard);

/* Handles the events in order. Returns RF_OK when all are done, RF_MORE when effects are full.
 * Never blocks, never re-enters, allocates nothing. Thread: owner. */
RF_CHECKED struct rf_result rf_shard_step(struct rf_shard *shard, const struct rf_event *events,
                                          uint32_t n_events, struct rf_effects *ret_effects);

/* Equal runs give equal digests. */
uint64_t rf_shard_digest(const struct rf_shard *shard);
/* Every invariant; panics when one is broken. */
void rf_shard_check(const struct rf_shard *shard);

/* The view in use (borrowed until the next step; NULL before the first), and whether control
 * believes a member of it to be alive. */
const struct rf_view *rf_shard_view(const struct rf_shard *shard);
bool                  rf_shard_alive(const struct rf_shard *shard, uint16_t member);
/* Is a member with tokens down, or is there no view yet? */
bool rf_shard_misses_owner(const struct rf_shard *shard);
/* Does this shard ask the member nothing for now, because it left most requests unanswered (S155)? */
bool rf_shard_circuit_open(const struct rf_shard *shard, uint16_t member, uint64_t now_us);
/* `now` with the wall time of rf_clock_agreed_ms, for rf_store_set_time. @param now this node's clocks */
struct rf_time rf_shard_agreed_time(const struct rf_shard *shard, struct rf_time now);
/* rf_clock_confirmed_ms, likewise. */
uint64_t rf_shard_confirmed_ms(const struct rf_shard *shard, struct rf_time now);
/* The time by which requests judge what has expired. It is this node's wall clock, unless that has jumped or was outvoted.
 * The time of the other members counts then. @param now this node's clocks */
uint64_t rf_shard_expiry_time_ms(const struct rf_shard *shard, struct rf_time now);
/* Is the member not alive for this node, although others still hear it? */
bool rf_shard_is_unreachable(const struct rf_shard *shard, uint16_t member);
/* The time from which clients may make stamps for the table, in microseconds; 0: they should make none now. */
uint64_t rf_shard_stamp_time_us(const struct rf_shard *shard, const struct rf_table *table,
                                uint64_t wall_us);
/* What the member's storage takes, as gossip says. */
enum rf_storage_state rf_shard_storage(const struct rf_shard *shard, uint16_t member);

/* Counters for metrics; they only grow. */
struct rf_shard_stats {
    uint64_t writes, reads, deletes; /* coordinated, by client kind */
    uint64_t replica_writes, replica_reads;
    uint64_t late_requests; /* of peers, dropped: nobody waited for the answer any more */
    uint64_t quorum_failures, timeouts;
    uint64_t full_refusals; /* writes refused before sending: too few replicas have disk space */
    uint64_t restamps;      /* a replica knew a newer version (D7) */
    uint64_t
        restamps_unsure; /* refused, but not stamped again: a read may have shown the first stamp */
    uint64_t versions_ahead; /* writes of keys that had a version from the future (D7) */
    uint64_t stamps_refused; /* as a replica: requests rejected with RF_STORE_AHEAD */
    uint64_t
        rows_too_old; /* as a replica: writes and read repairs that came after tombstone_grace */
    uint64_t hints_too_old; /* as a replica: hints that came after it, and were dropped */
    uint64_t
        layout_refusals; /* as a replica: from nodes that have another map, or place the table in another way */
    uint64_t started_again;         /* requests: their replicas had another map, or got one */
    uint64_t stamped;               /* tries of stamped writes */
    uint64_t stamped_passed;        /* those whose client may fall back */
    uint64_t stamped_unsure;        /* those that met a newer row, and ended as unknown */
    uint64_t idempotency_replays;   /* writes completed under the version of a former request */
    uint64_t idempotency_conflicts; /* refused: another content under the same key */
    uint64_t idempotency_retries;   /* agreement begun again: another coordinator, a lost replica */
    uint64_t read_repairs;          /* stale replicas written to */
    uint64_t hedges;                /* eventual reads that asked a second replica */
    uint64_t fetches;               /* strong reads whose winner was a digest at first */
    uint64_t list_digests;          /* times that a replica's digests of a range have matched */
    uint64_t list_fetches;          /* steps of listings that have ended for want of whole rows */
    uint64_t hints_sent;            /* rows given to a stand-in, this node included */
    uint64_t hints_stored;  /* hints that this node holds for others, written since the start */
    uint64_t hints_dropped; /* over the limit of their target: its range needs repair */
    uint64_t
        circuits_opened; /* peers that got no more requests, because they left most unanswered */
    uint64_t given_up;   /* answered requests whose late replicas were not waited for */
    uint64_t in_flight;  /* gauge */
};
struct rf_shard_stats rf_shard_stats(const struct rf_shard *shard);

#endif
