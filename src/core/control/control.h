/* The control machine: first start of a cluster, membership by gossip, failure detection. One per
 * node, on a thread that serves no requests; deterministic, without I/O.
 *
 * Gossip: anti-entropy of member entries with digests and deltas (van Renesse et al., Efficient
 * Reconciliation and Flow Control for Anti-Entropy Protocols, 2008), heartbeat counters as in the
 * gossip-style failure detection of van Renesse et al. 1998. No wall clocks are compared. */
#ifndef RF_CORE_CONTROL_CONTROL_H
#define RF_CORE_CONTROL_CONTROL_H

#include "core/event.h"
#include "core/control/gossip/member_pool.h"
#include "ring/map.h"

#define RF_SEEDS_MAX 32u
#define RF_SMALL_CLUSTER_MAX 64u /* members; beyond so many, a node no longer talks to all others */

struct rf_control;

/* What a node knows of its cluster; durable (RF_TABLE_META, key "cluster"). */
struct rf_cluster_state {
    uint64_t             cluster; /* random id; 0: not part of one yet */
    uint32_t             n_members;
    struct rf_member    *members;
    const struct rf_map *map; /* NULL: the first map, in which all these members own tokens */
};

struct rf_control_config {
    struct rf_member self; /* name, rack, addresses, vnodes, node, generation */
    /* Addresses; borrowed for the machine's life. NULL: a name, whose addresses come with RF_EV_SEED. */
    const char *seeds[RF_SEEDS_MAX];
    uint32_t    n_seeds;
    uint64_t    gossip_interval_us;
    uint64_t    dead_after_us;
    uint64_t    max_ahead_ms; /* clock.max_ahead */
    uint32_t    n_partitions; /* of the store, for hints; 0: no handoff */
    uint32_t
        preferred_partitions; /* for a cluster that this node helps to found; 0: n_partitions cannot change */
    uint64_t hint_interval_us;   /* between two walks over the stored hints */
    uint64_t repair_interval_us; /* between two comparisons with a partner; 0: no comparisons */
    uint64_t
        repair_bandwidth; /* bytes of rows per second that comparisons and copies may move; 0: no limit */
    /* The simulator lowers the bytes of rows and the number of ids in a message of these. 0: the usual ones. */
    uint32_t message_bytes, message_ids;
    uint64_t rng_seed;
    uint64_t
        process; /* random number of this process: one that uses a copied directory has another */
    uint64_t secret;   /* of the data directory, never sent: key of the proofs */
    uint64_t began_us; /* its start, by the monotonic clock; 0: the first step */
    /* Shared with other machines of the thread; NULL: an own one. Bodies of messages live until the next step of any of them. */
    struct rf_member_pool *pool;
    /* The cluster that this node's durable identity names; 0: none. Without a state the node asks its
     * seeds for this one, joins no other, and forms none. */
    uint64_t cluster;
    bool     no_forming; /* no cluster is known, but there may have been one: join, never form */
    const struct rf_table *tables; /* as configured; borrowed for the machine's life */
    uint32_t               n_tables;
    const char
        *unusable; /* a table that this node cannot use, and is not in `tables`; NULL: none */
    const struct rf_map_table
                   *files; /* this node's table files, for the map; borrowed like `tables` */
    uint32_t        n_files;
    uint32_t        release, features; /* of this node: ring/features.h */
    uint64_t        secret_check;      /* equal on nodes with the same hash secret */
    struct rf_slice state;     /* encoded rf_cluster_state of the last run; empty at first start */
    uint64_t        state_hlc; /* no stored row of the state is newer; 0: there is none */
    struct rf_slice checkpoints; /* as `state` and `state_hlc`, for RF_KEY_CHECKPOINTS */
    uint64_t        checkpoints_hlc;
    bool has_lost_all; /* this start has recorded all rows as lost, and with them the checkpoints */
    bool is_copy;      /* the files of the data directory are not those that its last run wrote */
    bool may_lack_writes; /* the end of the log may have lost acknowledged writes */
    bool
        restored; /* the data directory was made from snapshots (core/control/streaming/gather.h) */
    struct rf_slice restored_tables; /* format/restored.h; borrowed for the machine's life */
};

/* Appends the encoding of a cluster state; a full buffer shows in buf->failed. */
void rf_cluster_state_encode(struct rf_buf *buf, const struct rf_cluster_state *state);

/* Returns RF_OK, RF_CORRUPT (state, or one of another cluster) or RF_NO_MEMORY. */
RF_CHECKED struct rf_result rf_control_new(const struct rf_control_config *config,
                                           struct rf_control             **ret_control);
void                        rf_control_free(struct rf_control *control);

/* As rf_shard_step. May allocate when membership changes. */
RF_CHECKED struct rf_result rf_control_step(struct rf_control     *control,
                                            const struct rf_event *events, uint32_t n_events,
                                            struct rf_effects *ret_effects);

/* Have enough members confirmed that the data directory is not from a backup (gossip/rollback.h)? */
bool rf_control_is_confirmed(const struct rf_control *control);
/* Does this node's replica count towards quorums? RF_FX_PUBLISH follows each change, and the host puts it into the view. */
bool rf_control_counts(const struct rf_control *control);
/* The store has got an operation for which rf_control_is_write holds. The next step takes notice. */
void rf_control_note_writes(struct rf_control *control);
/* Would it matter if a rollback of the data directory undid this operation? */
static inline bool rf_control_is_write(const struct rf_store_op *op)
{
    return op->table != RF_TABLE_META &&
           (op->kind == RF_STORE_APPLY || op->kind == RF_STORE_UPDATE ||
            op->kind == RF_STORE_INGEST || op->kind == RF_STORE_PREPARE ||
            op->kind == RF_STORE_ACCEPT);
}
/* The node is about to stop, so its next steps make a last checkpoint. Returns whether the witnesses that answer have it. */
bool rf_control_prepare_stop(struct rf_control *control);

/* 0 until the node is part of a cluster. The ring's hash seed derives from it. */
uint64_t rf_control_cluster(const struct rf_control *control);
/* Members by name, as of the last RF_FX_PUBLISH or later. Borrowed until the next step. State and tokens_of are those of
 * the map; rack and vnodes are as the node is configured, and count for the map when it gets tokens. */
uint32_t                rf_control_n_members(const struct rf_control *control);
const struct rf_member *rf_control_member(const struct rf_control *control, uint32_t index);
bool                    rf_control_alive(const struct rf_control *control, uint32_t index);
/* Finds the index of the member with this id. */
bool rf_control_find(const struct rf_control *control, uint64_t node, uint32_t *ret_index);
/* Is there a live member with this id? */
bool rf_control_has_alive(const struct rf_control *control, uint64_t node);
/* What the member's storage takes, as of the last heartbeat that came here. */
enum rf_storage_state rf_control_storage(const struct rf_control *control, uint32_t index);
/* How long the member's heartbeat has stood still, in microseconds at the last step. */
uint64_t rf_control_silence_us(const struct rf_control *control, uint32_t index);

/* The member's release (RF_RELEASE), as it has said last; 0: it has not yet. */
uint32_t rf_control_release(const struct rf_control *control, uint32_t index);
/* A voter that passes on what the members of a large cluster have told it. Each turn has the next one. 0: the cluster is small, or
 * no such voter answers. */
uint64_t rf_control_collector(const struct rf_control *control, uint32_t turn);
/* The feature check. Returns the name of a member that lacks one of the features, or has not said that it has them. NULL: they may be
 * used. Valid until the next step. */
const char *rf_control_lacks(const struct rf_control *control, uint32_t features);
/* The wall time that a majority has confirmed, or 0 (rf_clock_confirmed_ms). What is deleted because it has expired is judged by it. */
uint64_t rf_control_confirmed_time_ms(const struct rf_control *control);
/* A member of another cluster that misses this node, which has then founded its own in error and must not serve. NULL: there is none. */
const char *rf_control_rival(const struct rf_control *control);
/* A node of another side of this cluster that was heard lately, and goes on with a map of its own. NULL: there is none. */
const char *rf_control_split(const struct rf_control *control);

/* Does the machine ask its seeds, so that the addresses behind their names are wanted? */
bool rf_control_wants_seeds(const struct rf_control *control);
/* Not 0: the node must start again with so many partitions. This machine then enters no cluster. */
uint32_t rf_control_needed_partitions(const struct rf_control *control);

/* Levels of the hash tree by which replicas are compared (core/control/repair/README.md). */
enum rf_repair_level {
    RF_LEVEL_SUM,    /* one sum of all ranges */
    RF_LEVEL_RANGES, /* a sum of each range */
    RF_LEVEL_SPANS,  /* sums of smaller spans */
    RF_LEVEL_IDS,
    RF_LEVEL_ROWS,
    RF_LEVELS,
};

/* Counters for metrics; they only grow. */
struct rf_control_stats {
    uint64_t hints_replayed;       /* delivered and removed */
    uint64_t hints_expired;        /* older than the hint window */
    uint64_t hints_failed;         /* attempts that the target did not acknowledge */
    uint64_t hints_damaged;        /* stored hints that cannot be read: passed over */
    uint64_t questions[RF_LEVELS]; /* to partners, in comparisons that this node began */
    /* Bodies of all questions and answers of comparisons and copies: sums, ids and rows. */
    uint64_t compare_bytes_sent, compare_bytes_received;
    uint64_t rows_forgotten; /* removed by copies, because no partner had them or their deletes */
    /* Times that no replica had kept rows of a volatile table, and the last such table. */
    uint64_t given_up, given_up_table;
    uint64_t releases_learned; /* times that a member has named another release than before */
    uint64_t paced_bytes;      /* of rows that counted against repair_bandwidth */
};
struct rf_control_stats rf_control_stats(const struct rf_control *control);

/* ---- Repair: comparisons with partners (core/control/repair/README.md) ------------------------------------- */

/* One table, as compared with one partner. */
struct rf_repair_status {
    uint64_t table;
    uint64_t partner;         /* node id; 0: the table's ranges without partners */
    uint32_t ranges;          /* that both own */
    uint32_t ranges_behind;   /* not equal for three minutes or longer */
    bool     full;            /* a comparison of all rows is wanted, and has not ended */
    bool     restoring;       /* the table is being restored from a backup, and is not compared */
    uint64_t oldest_equal_ms; /* all ranges are equal up to this time; 0: never compared */
    /* Since when oldest_equal_ms is 0, by the monotonic clock: the pair is new, or one side has lost rows. */
    uint64_t unproven_us;
    const char
            *error; /* static: why the last comparison failed, or why none can begin; else NULL */
    uint64_t comparisons;                /* since the start, like all that follows */
    uint64_t differences;                /* comparisons that found any */
    uint64_t rows_sent, rows_received;   /* whoever has asked */
    uint64_t bytes_sent, bytes_received; /* of these rows */
};
uint32_t                rf_control_n_repairs(const struct rf_control *control);
struct rf_repair_status rf_control_repair(const struct rf_control *control, uint32_t index);
/* The counters and `ranges_behind` of the whole node. The counters include former partners and the copies of steps, so they never
 * fall. The other fields are 0. */
struct rf_repair_status rf_control_repair_sum(const struct rf_control *control);
/* This node has each item of the table whose last write another region has acknowledged before *ret_equal_ms. 0: that is not known, as on
 * a new or damaged owner. False: the node is in that region, one of the two has no copies, or that one acknowledges no write by itself.
 * @param place of the region among those of the table */
bool rf_control_region_equal(const struct rf_control *control, uint64_t table, uint32_t place,
                             uint64_t *ret_equal_ms);
/* What goes on now. */
struct rf_repair_progress {
    bool     full; /* a comparison of everything is under way, as an operator has asked for */
    uint64_t done, total; /* ranges of the pass under way */
    uint64_t rate;        /* bytes of rows per second, sent and received */
    uint64_t
        eta_ms; /* estimate of the time that the other ranges take; 0: not known, or none are left */
    char error[160]; /* the first error of the pairs; empty: none has one */
};
struct rf_repair_progress rf_control_repair_progress(const struct rf_control *control);

/* Rows that this node has lost, and gets back from its partners. */
struct rf_rebuild_status {
    uint32_t losses;    /* damaged blocks, files and logs that are left */
    uint64_t rebuilt;   /* losses that are over, since the start */
    uint64_t replaced;  /* rows whose deletes the partners have forgotten already */
    uint64_t waits_for; /* node id of a partner without which the last try could not end; 0: none */
    const char *why;    /* it could not; NULL: nothing waits */
    uint64_t    stalled_ms; /* since then all tries have failed */
    /* Too many replicas in this region have lost rows, and another region is whole. */
    bool     needs_other_region;
    bool     copying; /* the rows of one loss are coming; then: */
    uint32_t percent; /* of its tokens that are done */
    uint64_t bytes;   /* of rows that have come for it */
    uint64_t eta_ms;  /* until it is over; 0: not known */
};
struct rf_rebuild_status rf_control_rebuild(const struct rf_control *control);
/* After an accepted loss or the restore of a whole cluster, old rows may reach this node that no read has shown for a long time. Returns
 * a time by which that has ended. 0: it has never begun. UINT64_MAX: it goes on. */
uint64_t rf_control_old_rows_until_ms(const struct rf_control *control);
/* The last acceptance of a loss in the cluster of which this node knows; 0: none. */
uint64_t rf_control_loss_accepted_ms(const struct rf_control *control);

/* ---- Topology: who owns tokens, and how that changes (core/control/topology/README.md) ------------------------ */

/* The tables have changed. @param tables, unusable as in the configuration; borrowed as long as the machine */
void rf_control_set_tables(struct rf_control *control, const struct rf_table *tables,
                           uint32_t n_tables, const char *unusable);
/* @param files as in the configuration */
void rf_control_set_files(struct rf_control *control, const struct rf_map_table *files, uint32_t n);
/* The present map; epoch 0: none. Valid until the next step. */
const struct rf_map *rf_control_map(const struct rf_control *control);
/* What a view is built from: all members, with what the map decides about them (rf_map_fill). Also owners whose entries
 * are not here (yet, or any more): their address is RF_NO_ADDR. Two of them have one name when a node has returned with an
 * empty disk: the former id is LEAVING, the new one ARRIVING.
 * @param ret_members the caller frees it with rf_mem_free. Returns RF_OK or RF_NO_MEMORY. */
RF_CHECKED struct rf_result rf_control_placed(const struct rf_control *control,
                                              struct rf_member **ret_members, uint32_t *ret_n);
/* Builds the view that RF_FX_PUBLISH asks for.
 * @param seed   places keys on the ring; all nodes of the cluster have the same
 * @param before the view in use, or NULL
 * The other parameters and results are those of rf_view_build. */
RF_CHECKED struct rf_result rf_control_view(const struct rf_control *control, uint64_t seed,
                                            const struct rf_table *tables, uint32_t n_tables,
                                            const struct rf_view *before,
                                            struct rf_view      **ret_view);

/* How far a member is that gets data in the step under way. */
struct rf_move_status {
    uint64_t    node;
    uint64_t    done, total; /* bytes; total is an estimate */
    uint64_t    rate;        /* bytes per second */
    bool        ended;
    bool        blocked; /* it waits for a node that is down */
    const char *why;     /* it waits, or the last try failed; NULL: neither */
};
/* @param index below the number of members that get data in this step. False: there are no more. */
bool rf_control_move(const struct rf_control *control, uint32_t index,
                     struct rf_move_status *ret_status);

/* ---- Limits of the request rate (core/control/rates.h) ------------------------------------------ */

/* Requests per second that a limit is about: to this node, and to the whole cluster. False: the latter is not known. */
bool rf_control_rate(const struct rf_control *control, uint64_t id, uint64_t *ret_own,
                     uint64_t *ret_total);

/* Bytes that the machine holds (shared members not counted). */
size_t rf_control_memory(const struct rf_control *control);
/* Equal member sets, equal hash; a set that has converged does not change any more. */
uint64_t rf_control_set_hash(const struct rf_control *control);
uint64_t rf_control_digest(const struct rf_control *control);
void     rf_control_check(const struct rf_control *control);

#endif
