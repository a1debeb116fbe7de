/* The shard machine's state. Its parts know each other in this order: shard.c (events) and admit.c, then the kinds
 * of requests (write.c, keyed.c, read_one.c, read_quorum.c, replica.c), then stamp.c and ask.c, then slots, timers,
 * peers and explanations. */
#ifndef RF_CORE_SHARD_MACHINE_H
#define RF_CORE_SHARD_MACHINE_H

#include "base/assert.h"
#include "base/rng.h"
#include "core/hlc.h"
#include "core/request_id.h"
#include "core/shard/explain_notes.h"
#include "core/shard/peers.h"
#include "core/shard/shard.h"
#include "core/shard/slots.h"
#include "core/shard/timers.h"

#define RF_SHARD_MAGIC 0x53485244u

/* One operation served for a peer: where its answer goes. */
struct rf_service {
    uint32_t generation;
    bool     used;
    bool     traced; /* the requester wants to know what the store touched */
    bool     digest; /* a read for which a digest is enough */
    uint8_t  kind;   /* enum rf_message_kind of the request */
    uint64_t link;
    uint64_t request_id;
    uint64_t began_us;
    union {
        /* Of a write that came too late, and must be stamped again; hlc 0: it is none. */
        struct rf_version old_stamp;
        struct {
            uint64_t table, shunned;
        } list;
    };
    struct rf_blob *joined;   /* of a query: the results of the stores that have completed it */
    uint32_t        n_stores; /* of a query: those that have not */
    uint32_t        next;
    uint16_t        coordinator; /* of a listing: its member */
    uint8_t         digests;     /* of a listing: enum rf_list_digests */
};

struct rf_shard {
    uint32_t               magic;
    struct rf_shard_config config;
    struct rf_time         now;
    uint64_t               awake_us; /* the first step after a time without any */
    struct rf_view        *view;
    struct rf_hlc          clock;
    struct rf_clock_verdict
        clock_verdict; /* RIGHT at the start; control judges the clock before it publishes the first view */
    int64_t
        others_base_ms;   /* while this clock is outvoted: the base of the other members' clocks */
    uint32_t clock_falls; /* of `clock`, when `writer` was made */
    uint64_t writer;      /* id in the versions of this shard */
    bool     clock_waits; /* some slot may be in WAIT_CLOCK */
    bool     asked_left;  /* some request may wait for a node that has left the cluster */
    uint64_t view_wait_until_us; /* until then none of the slots in WAIT_VIEW can go on */
    bool     has_watched;      /* a client has watched a key; until then no RF_FX_CHANGED is made */
    uint64_t changes_until_us; /* owners may change before then */
    uint64_t absent_until_us;  /* no further RF_FX_ABSENT before then */
    struct rf_blob       *ceiling_key;
    struct rf_rng         rng;
    struct rf_slots       slots;
    struct rf_timers      timers;
    struct rf_peers       peers;
    struct rf_explains    explains;
    struct rf_service    *services; /* config.max_replica_ops */
    uint32_t              free_service;
    uint64_t              services_judged_us; /* when lost ones were looked for */
    struct rf_shard_stats stats;
    struct rf_effects    *out; /* of the step that runs */
};

#endif
