/* The table of requests that this shard coordinates. Each has a slot from its start until the last late replica
 * has answered, or is given up. */
#ifndef RF_CORE_SHARD_SLOTS_H
#define RF_CORE_SHARD_SLOTS_H

#include "core/event.h"

#define RF_NO_SLOT UINT32_MAX

struct rf_shard;
struct rf_slot;

enum rf_slot_state {
    RF_SLOT_FREE,
    RF_SLOT_WAIT_CLOCK, /* a write waits for a stamp: the clock is RF_CLOCK_UNKNOWN, or rf_hlc_next returned false */
    RF_SLOT_WAIT_VIEW, /* owners change: it starts again soon, or with the next view */
    RF_SLOT_RUNNING,   /* the client waits */
    RF_SLOT_ANSWERED,  /* the client has its answer; late replicas are still expected */
};

enum rf_replica_state {
    RF_REPLICA_DOWN,    /* not asked: control considers it dead, or its circuit is open */
    RF_REPLICA_UNASKED, /* may be asked: admit.c gives this state to every replica that is not DOWN */
    RF_REPLICA_ASKED,
    RF_REPLICA_OK,        /* write: acknowledged; read: answered, row is set */
    RF_REPLICA_NEWER,     /* write: refused, it knows a newer version */
    RF_REPLICA_FAILED,    /* refused, cannot say, or its link broke */
    RF_REPLICA_FETCHING,  /* read: answered with a digest, now asked for the whole row */
    RF_REPLICA_REPAIRING, /* read: answered stale, repair sent */
    RF_REPLICA_REPAIRED,
    RF_REPLICA_REPAIR_FAILED, /* refused, or its link broke: its answer goes on counting */
    RF_REPLICA_HINTING,       /* write: missed it; a hint is with `holder`, not yet acknowledged */
    RF_REPLICA_SPARE,         /* an eventual listing asks it only if another one fails or is late */
};

/* Replicas of which something is true: in [0] owners before a change, in [1] owners after it. A replica can be both. While
 * owners change, each quorum is needed in both groups (rules M3 and M4 of core/control/topology/README.md). Else all are owners before, and
 * [1] is 0 everywhere. */
struct rf_counts {
    uint8_t in[2];
};

/* One replica of one request. */
struct rf_replica {
    uint64_t node;
    uint64_t asked_us; /* reads: when; 0: no answer is waited for */
    uint64_t
        sent_us; /* when the latest request without a response was sent to another node; 0 if none */
    uint16_t member; /* index in the shard's view; RF_NO_MEMBER: it is no member any more */
    uint8_t  state;  /* enum rf_replica_state */
    uint8_t  status; /* of its answer: enum rf_store_status */
    uint8_t  groups; /* RF_OWNER_… */

    /* Writes */
    bool
        refused; /* it answered FULL, AHEAD, DIFFERS, TOO_OLD or NO_TABLE, or NEWER only because the stamp is too old */
    bool promised;   /* with an idempotency key: it follows our ballot */
    bool distrusted; /* with an idempotency key: it promises, but does not accept */
    bool more;       /* listings: the answer ends behind `end_token` and row.key */
    union {
        uint64_t holder; /* HINTING: the stand-in */
        uint64_t end_token;
    };

    /* Reads: its answer */
    bool digest; /* row is without its value, which has the hash `value_hash` */
    union {
        uint64_t value_hash;
        struct {                   /* listings */
            uint32_t digest_bytes; /* they lie behind row.value */
            uint32_t passed_bytes; /* of row.value: rows of ranges that are covered */
        };
    };
    struct rf_row row; /* holds a blob reference */
};

/* What a replica answered. */
struct rf_answer {
    enum rf_store_status status;
    bool                 to_write;     /* it answers a write; else a read */
    bool                 current;      /* it answers the slot's present attempt */
    bool                 digest;       /* row is without its value */
    bool                 is_refilling; /* see struct rf_store_done */
    uint64_t             value_hash;
    struct rf_slice      trace; /* encoded; empty: none came along */
    struct rf_version    dot;   /* UPDATED, SEEN */
    uint64_t      token; /* of a listing, with `more`: up to there; row.key: and up to that key */
    bool          more;
    uint32_t      digest_bytes; /* of a listing: at the end of row.value */
    struct rf_row row;
};

/* What a kind of request does when something happens that concerns it. */
struct rf_slot_ops {
    /* Also called again, for a write that has waited until its clock may stamp. */
    void (*start)(struct rf_shard *shard, struct rf_slot *slot);
    /* In place of `start`, after rf_slot_start_again; NULL: `start` is right. */
    void (*start_again)(struct rf_shard *shard, struct rf_slot *slot);
    void (*answer)(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *replica,
                   const struct rf_answer *answer);
    /* The replica will not answer: its link broke, or its release does not know such a request. */
    void (*broken)(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *replica);
    /* For kinds that call rf_slot_wait: its time is over, and the client still waits. */
    void (*timer)(struct rf_shard *shard, struct rf_slot *slot);
    void (*deadline)(struct rf_shard *shard, struct rf_slot *slot);
    /* For kinds that wait for late replicas: the slot is needed, and must be free afterwards. */
    void (*give_up)(struct rf_shard *shard, struct rf_slot *slot);
    /* For writes: a stand-in has stored its hint, or (not stored) refused it or is gone. */
    void (*hinted)(struct rf_shard *shard, struct rf_slot *slot, uint64_t holder, bool stored);
};

/* A write while it is stored; write.c. */
struct rf_write {
    uint8_t          mode;       /* enum rf_apply_mode; COMPARE: replicas store nothing yet */
    struct rf_counts refusals;   /* replicas that know a newer version */
    uint64_t         newest_hlc; /* of those versions */
};

enum rf_update_round {
    RF_UPDATE_RECALLING,
    RF_UPDATE_GATHERING,
    RF_UPDATE_INFORMING,
    RF_UPDATE_ASKING
};

/* A write to a table with siblings, until an owner has performed it; update.c. */
struct rf_update {
    uint8_t round; /* enum rf_update_round */
    uint8_t only;  /* number of the replica that must perform it, from 1 on; 0: any */
    uint8_t first; /* number of the one that is asked first; 0: the best one */
    bool
        hurries; /* RECALLING, GATHERING: no longer waits for more than the answers that it needs */
    bool     recalled;     /* all that answered were asked for the idempotency key */
    bool     is_performed; /* and one of them has a record of it */
    bool     gathered;     /* slot->joined has every acknowledged value */
    bool     needs_all;    /* the plugin must see them; when an owner is asked again, it has them */
    bool     rests;   /* the only owner that may perform the write was busy, and is asked again */
    uint64_t rest_us; /* how long the request rested last; 0: not yet */
    bool     asks_former_owner; /* the agreed performer owns the key no longer */
    bool
        awaits_row; /* that one has performed the write: after a rest, the owners are asked again */
};

/* A step of a listing; list.c. */
struct rf_list {
    uint64_t last;           /* token of the window */
    uint64_t covered;        /* the tokens below it have their quorum of answers */
    uint64_t next;           /* for struct rf_reply */
    uint64_t shunned;        /* see struct rf_message */
    uint64_t waits_until_us; /* for rows that match the digests; 0: it has not had to */
    uint64_t spares_at_us;   /* an eventual step asks all owners from then on; 0: it has done so */
    enum rf_page_end end;
    uint16_t         sender;      /* member, of a narrow window */
    bool             asks_few;    /* it began with one owner of each range */
    bool             is_degraded; /* for struct rf_reply */
};

/* A round of an index query; query_round.c. */
struct rf_query_round {
    uint32_t position;     /* the positions of the ring before it have their quorum of answers */
    uint32_t n_own_stores; /* whose completions are still to come */
    uint32_t n_complete;   /* replicas that have answered without a gap */
    uint32_t n_owners;     /* replicas that could be asked at all */
    uint8_t  causes;       /* of gaps */
    bool     asks_all;
    bool     by_group, reverse; /* as in the scan */
};

enum rf_round { RF_ROUND_PREPARING, RF_ROUND_ACCEPTING, RF_ROUND_RESTING };

/* A write with an idempotency key, until its version is agreed upon; keyed.c. */
struct rf_keyed {
    uint8_t          round;    /* enum rf_round */
    struct rf_counts promises; /* replicas that follow our ballot */
    struct rf_counts refusals;
    struct rf_counts compared; /* replicas that have compared their row with the stamp */
    bool     is_above;       /* a majority has: the next stamp is above all that was acknowledged */
    uint64_t began_us;       /* this try */
    uint64_t took_us;        /* the last one that has failed */
    uint64_t newest_hlc;     /* of newer versions and ballots */
    bool     is_outbid;      /* newest_hlc is known to be a ballot's, and not a row's */
    uint64_t above_hlc;      /* the highest newest_hlc of all tries */
    uint64_t outbid_hlc;     /* a ballot from the future that ours must exceed; 0: none */
    struct rf_version stamp; /* of this try. It is the ballot, unless that is raised */
    struct rf_version first; /* the first ballot. Conditional: the version of the client's row */
    struct rf_idem_record seen; /* the record with the highest ballot; hlc 0: none */
    bool is_passed;             /* conditional: a replica has a newer row than the expected one */
    bool proposed;              /* replicas were asked to accept the client's row */
    bool
        settles; /* the item has gone on, and this try only finds out whether the client's row has won */
    uint64_t checked_hlc;  /* a version that a majority has held before this try began */
    uint64_t decided_hash; /* of completions that a majority has accepted from us; 0: none */
};

/* One coordinated request. */
struct rf_slot {
    uint32_t generation; /* part of the id: answers to a former user of the slot are void */
    uint8_t  state;      /* enum rf_slot_state */
    uint8_t
        attempt; /* part of the id. Write: +1 for each round of messages; read: +1 for each new winner */

    const struct rf_slot_ops *ops;
    struct rf_client_op       op;   /* row holds a blob reference */
    struct rf_view           *view; /* one reference: keeps table and members alive */
    const struct rf_table    *table;
    uint64_t                  token;
    uint64_t                  deadline_us;
    struct rf_waits           waits;
    uint64_t waits_since_us; /* the last request to a replica, or the last response */

    struct rf_counts size;          /* replicas */
    struct rf_counts needed;        /* answers */
    struct rf_counts acks;          /* answers that count */
    bool             looks_far;     /* an eventual read: no copy in its region could answer */
    bool             has_refilling; /* a replica cannot say yet, and needs no help for that */
    bool may_start_again; /* a replica has another map, has left, or is busy during a change */
    uint64_t
        rests_until_us; /* end of the wait in RF_SLOT_WAIT_VIEW, or of the wait in rf_write_waits */

    /* Writes */
    bool may_apply; /* some replica may have stored it, or will */
    bool storing;   /* replicas were asked to store the row: who misses it gets a hint */
    bool
        resent; /* an earlier try may have stored the row: a refusal does not prove that a replica never had it */
    bool superseded; /* a newer version wins */
    bool replayed;   /* completed under the version of a former request */
    bool yields;     /* conditional: it completes another client's write, which came first */
    uint8_t
        tries; /* earlier stamps that replicas were asked to store; in keyed.c: failed tries to agree; in stamped.c: fences */
    union {
        struct rf_write       write;
        struct rf_keyed       keyed;
        struct rf_update      update;
        struct rf_list        list;
        struct rf_query_round query;
    } as;

    /* Tables with siblings */
    struct rf_replica
        joined;            /* as if one replica had answered with all that was in the answers; for a
                                 conditional write: row is the record `as.keyed.seen` */
    struct rf_version dot; /* writes: the name of the client's value */
    uint64_t performer; /* node of the only owner that may perform the write; 0: not agreed upon */

    struct rf_explain *explain;                  /* what is noted for the client; NULL: nothing */
    uint32_t           next, previous;           /* free slots, or all others by deadline */
    uint32_t           late_next, late_previous; /* answered slots, the oldest answer first */
    uint16_t           n;                        /* replicas */
    struct rf_replica *replicas; /* `few`; on the heap for a listing that asks more nodes */
    struct rf_replica  few[RF_REPLICAS_MAX];
};

/* ---- Quorums ---------------------------------------------------------------------------------- */

static inline void rf_count_groups(struct rf_counts *counts, uint8_t groups)
{
    counts->in[0] = (uint8_t)(counts->in[0] + (groups & RF_OWNER_BEFORE));
    counts->in[1] = (uint8_t)(counts->in[1] + groups / RF_OWNER_AFTER);
}

static inline void rf_count(struct rf_counts *counts, const struct rf_replica *replica)
{
    rf_count_groups(counts, replica->groups);
}

static inline struct rf_counts rf_sum(struct rf_counts a, struct rf_counts b)
{
    return (struct rf_counts){{(uint8_t)(a.in[0] + b.in[0]), (uint8_t)(a.in[1] + b.in[1])}};
}

/* Are there enough, in both groups? */
static inline bool rf_reach(struct rf_counts counts, struct rf_counts quorum)
{
    return counts.in[0] >= quorum.in[0] && counts.in[1] >= quorum.in[1];
}

/* How many of the n replicas in a group (0: before, 1: after) a quorum of some kind needs. */
typedef uint32_t rf_quorum_of(const struct rf_table *table, uint32_t group, uint32_t n);

static inline struct rf_counts rf_quorum(const struct rf_slot *slot, rf_quorum_of *of)
{
    struct rf_counts size = slot->size;
    return (struct rf_counts){{(uint8_t)of(slot->table, 0, size.in[0]),
                               size.in[1] == 0 ? 0 : (uint8_t)of(slot->table, 1, size.in[1])}};
}

/* Has the client of a write asked for fewer acknowledgements than the table's quorum? */
static inline bool rf_slot_is_weak(const struct rf_slot *slot)
{
    return !rf_op_needs_majority(&slot->op) &&
           (slot->needed.in[0] < slot->table->side[0].write_quorum ||
            (slot->size.in[1] != 0 && slot->needed.in[1] < slot->table->side[1].write_quorum));
}

/* A replica that is arriving may lack rows, and have some that were deleted since. It is asked as a member of its group,
 * and nothing is taken from its rows (M5). */
static inline bool rf_is_arriving(const struct rf_replica *replica)
{
    return replica->groups == RF_OWNER_AFTER;
}

/* Does the replica still owe an answer, to a question or to a repair? */
static inline bool rf_replica_waits(const struct rf_replica *replica)
{
    return replica->state == RF_REPLICA_ASKED || replica->state == RF_REPLICA_FETCHING ||
           replica->state == RF_REPLICA_REPAIRING;
}

struct rf_slots {
    struct rf_slot *list;
    uint32_t        max;
    uint32_t n_touched; /* later ones are in no list yet, so that their pages take no memory */
    uint32_t free;
    uint32_t oldest, youngest;      /* by deadline: all that are in use */
    uint32_t late_first, late_last; /* by the time of their answer */
};

bool rf_slots_init(struct rf_slots *slots, uint32_t max);
void rf_slots_fini(struct rf_slots *slots);
/* Every invariant. Returns how many are in use. */
uint32_t rf_slots_check(const struct rf_slots *slots);

/* Charges the time since the slot's last request or response to this node's storage or to another node, in slot->waits. */
void rf_slot_charge_wait(const struct rf_shard *shard, struct rf_slot *slot, uint64_t node);

/* A slot in state RUNNING with everything else 0, and a deadline; NULL: all are taken by clients who wait. When
 * all are taken, the oldest one that only waits for late replicas is given up: one frozen replica keeps every
 * slot until its deadline, and must not make the node refuse work that the others would do (S133, S177). */
struct rf_slot *rf_slot_acquire(struct rf_shard *shard);
/* Ends a request: drops what it holds. The client has its answer. */
void rf_slot_release(struct rf_shard *shard, struct rf_slot *slot);
/* An answered request gets a new deadline. */
void rf_slot_extend(struct rf_shard *shard, struct rf_slot *slot);
/* Sends the client its answer; the slot goes to ANSWERED. Takes its own reference to the row. */
void rf_slot_reply(struct rf_shard *shard, struct rf_slot *slot, enum rf_rc rc,
                   const struct rf_row *row);
/* The deadline of a request that changes nothing: ends it, with a timeout if the client has no answer yet. */
void rf_slot_end_late(struct rf_shard *shard, struct rf_slot *slot);
/* The running request gets its `timer` after this time; false: there are too many timers. */
bool rf_slot_wait(struct rf_shard *shard, const struct rf_slot *slot, uint64_t wait_us);
/* The write waits until the clock may stamp; then it is started again. */
void rf_slot_wait_clock(struct rf_shard *shard, struct rf_slot *slot);
/* Will the request get too few answers, because owners change (slot->may_start_again)? Those that are still open may never come. */
bool rf_slot_must_start_again(const struct rf_slot *slot);
/* If rf_slot_must_start_again, the request forgets its answers, and starts again with the newest view, soon, until its
 * deadline (M1, M2). The caller does nothing more. False: nothing has changed. */
bool rf_slot_start_again(struct rf_shard *shard, struct rf_slot *slot);
/* A request rests until this time before it starts again. Earlier steps look for none. */
void rf_slot_note_rest(struct rf_shard *shard, uint64_t until_us);

uint64_t rf_slot_id(const struct rf_shard *shard, const struct rf_slot *slot);
/* The slot of an id, whatever attempt it names; NULL: that request has ended. */
struct rf_slot *rf_slot_by_id(struct rf_shard *shard, uint64_t id);
/* Lets the processor fetch the slot of an id, with its first three replicas. The id may be that of anything else. */
void rf_slot_prefetch(const struct rf_shard *shard, uint64_t id);
/* Returns the slot's replica on the node with the id `node`; NULL: that node is no replica. */
struct rf_replica *rf_slot_replica(struct rf_slot *slot, uint64_t node);
/* The groups (RF_OWNER_…) in which the node owns the key, also outside the serving set; 0: none. */
uint8_t rf_slot_owner_groups(const struct rf_slot *slot, uint64_t node);
/* Replicas that are UNASKED and have left the cluster become DOWN, and the request may start again. */
void rf_slot_pass_over_left(struct rf_slot *slot);
/* Joins a row with slot->joined. False: it is damaged, or there is no memory. */
bool rf_slot_join(struct rf_slot *slot, const struct rf_row *row);
/* Forgets the replicas of a slot that has one for each member. */
void rf_slot_narrow(struct rf_slot *slot);
/* Is any replica in this state? */
bool rf_slot_has(const struct rf_slot *slot, enum rf_replica_state state);
/* Has every replica that is not down refused for lack of room? Gossip tells of full disks in advance, but not of full storage engines. */
bool rf_slot_found_no_room(const struct rf_slot *slot);

/* Has a replica refused the version for this reason? */
static inline bool rf_slot_is_refused(const struct rf_slot *slot, enum rf_store_status why)
{
    for (uint32_t r = 0; r < slot->n; r++) {
        if (slot->replicas[r].refused && slot->replicas[r].status == why) {
            return true;
        }
    }
    return false;
}

#endif
