/* Inside of the simulator: queue.c (virtual time), network.c, node.c (the host of one node's
 * machines), views.c (shared rings), workload.c (clients and online checks), faults.c, sim.c. */
#ifndef RF_SIM_SIM_PRIVATE_H
#define RF_SIM_SIM_PRIVATE_H

#include "base/assert.h"
#include "base/rng.h"
#include "core/listing.h"
#include "core/control/control.h"
#include "core/lag.h"
#include "core/own_rows.h"
#include "core/shard/shard.h"
#include "plugins/load/plugin_file.h"
#include "sim/sim.h"
#include "sim/store.h"

#define RF_SIM_SHARDS_MAX 8u
#define RF_SIM_IDLE_QUEUES 256u
/* With more nodes, the threads of a node give each other work without a delay. */
#define RF_SIM_DELAYS_MAX 256u
#define RF_SIM_STATES 4u
#define RF_SIM_TABLE 4711u             /* id of the table of the run */
#define RF_SIM_EPOCH_MS 1750000000000u /* wall clock at virtual time 0 */
#define RF_SIM_EFFECTS RF_EFFECTS_MIN  /* small, so that steps have to answer RF_MORE */

/* ---- Virtual time ------------------------------------------------------------------------- */

enum rf_sim_kind {
    RF_SIM_FRAME,  /* a frame arrives at a machine */
    RF_SIM_MAIL,   /* an event for a machine, from another machine of the node */
    RF_SIM_STORE,  /* a store operation arrives at the shard that owns the store */
    RF_SIM_RUN,    /* a machine runs over its queue */
    RF_SIM_SYNC,   /* a store's sync is done */
    RF_SIM_READ,   /* one of a store's reads of the disk is done */
    RF_SIM_WORK,   /* a store's background work goes on */
    RF_SIM_CLIENT, /* a client does its next thing */
    RF_SIM_FAULT,  /* the scenario does its next thing */
    RF_SIM_SAMPLE, /* gossip at scale: look at the cluster */
};

struct rf_sim_event {
    enum rf_sim_kind     kind;
    uint32_t             node;
    uint32_t             incarnation; /* of the node; another one drops the event */
    uint32_t             machine;     /* shard, or n_shards for control; CLIENT: number */
    uint32_t             from;        /* FRAME: sending node */
    uint64_t             link;        /* FRAME: where an answer goes */
    struct rf_blob      *frame;
    struct rf_sim_event *next; /* of the same time, or among the free ones */
    union {
        struct rf_event    event; /* MAIL */
        struct rf_store_op store; /* STORE */
    } as;
};

struct rf_sim_place {
    uint64_t             at_us;
    uint64_t             order; /* ties: first in, first out */
    struct rf_sim_event *event;
};

struct rf_sim_list {
    struct rf_sim_event *first, *last;
};

#define RF_SIM_WHEEL_US 1024u

struct rf_sim_queue {
    struct rf_sim_list   wheel[RF_SIM_WHEEL_US]; /* near events, by their time modulo its size */
    uint64_t             used[RF_SIM_WHEEL_US / 64]; /* a bit for each list that has events */
    struct rf_sim_place *heap;                       /* later events */
    uint32_t             n, cap;
    uint64_t             order;
    struct rf_sim_event *free;
};

/* ---- Nodes -------------------------------------------------------------------------------- */

struct rf_sim_machine {
    struct rf_event_queue queue;
    uint64_t run_at_us;    /* it is to run then; UINT64_MAX: only when something happens */
    uint64_t events_us[2]; /* times of its next RUNs in the queue, ascending; UINT64_MAX: none */
    uint64_t mail_at_us[RF_SIM_SHARDS_MAX + 1]; /* when its last mail to each machine arrives */
};

struct rf_sim_node {
    uint32_t                index;
    uint64_t                id;
    bool                    up;
    bool                    idle; /* no part of the cluster now: only the operator starts it */
    bool                    full; /* the model store refuses new values */
    uint32_t                incarnation; /* +1 at each start and crash */
    uint64_t                name_hash;   /* as in its certificate */
    uint64_t                generation;
    uint64_t                epoch;           /* of the last map that it has used */
    bool                    is_first;        /* it has the store with which it made the cluster */
    uint64_t                cluster;         /* durable: the one that its identity names */
    uint64_t                open_at_us;      /* it serves clients since then; UINT64_MAX: not yet */
    int64_t                 skew_ms;         /* of the wall clock */
    uint64_t                mono_us;         /* monotonic clock = this + virtual time */
    uint64_t                slow_us;         /* extra delay of everything this node sends */
    uint64_t                sync_us;         /* extra time of a sync */
    uint64_t                paused_until_us; /* machines do not run before */
    uint64_t                sent_bytes;
    struct rf_clock_verdict clock; /* the last one of its control machine */
    struct rf_control      *control;
    struct rf_shard        *shards[RF_SIM_SHARDS_MAX];
    struct rf_sim_store    *store; /* NULL in gossip at scale */
    bool                    syncing[RF_SIM_SHARDS_MAX];
    struct rf_sim_machine   machines[RF_SIM_SHARDS_MAX + 1];
    uint64_t                takes; /* how often its store has got rows of a partner */
    char                    address[RF_ADDR_MAX + 1];
};

struct rf_sim_view {
    uint64_t        digest;  /* of what the view shows */
    uint64_t        entries; /* hash of the map and the entries from which a node made it last */
    struct rf_view *view;
};

/* ---- Clients and history ------------------------------------------------------------------ */

#define RF_SIM_KEYS_MAX 64u
#define RF_SIM_LISTER UINT64_MAX /* the handle of its requests */
#define RF_SIM_BACKUP (RF_SIM_LISTER - 1)
/* Plus the number of the key, and RF_SIM_KEYS_MAX more for the value of its history. */
#define RF_SIM_RESTORER (RF_SIM_BACKUP - 2 * RF_SIM_KEYS_MAX)
#define RF_SIM_FOLDER (RF_SIM_RESTORER - RF_SIM_KEYS_MAX)    /* plus the number of the key */
#define RF_SIM_QUERIER (RF_SIM_FOLDER - RF_SIM_KEYS_MAX - 1) /* queries.c */

/* A key of the neighbouring tables; neighbours.c. */
#define RF_SIM_NEIGHBOURS 128u
#define RF_SIM_NEIGHBOUR (UINT64_C(1) << 63) /* the first handle of their requests */
enum rf_sim_stage {
    RF_SIM_UNUSED,
    RF_SIM_WRITING,
    RF_SIM_WRITTEN,
    RF_SIM_DELETED,
    RF_SIM_SEEN_GONE,
    RF_SIM_STAGES
};
struct rf_sim_neighbour {
    enum rf_sim_stage stage;
    uint64_t          since_us;
};

/* A key whose row vanishes before its Paxos record; vanishing.c. */
#define RF_SIM_VANISHING 48u
#define RF_SIM_VANISHER (RF_SIM_NEIGHBOUR + (uint64_t)RF_SIM_NEIGHBOURS * RF_SIM_STAGES)
enum rf_sim_vanishing_stage { RF_SIM_TO_WRITE, RF_SIM_TO_DELETE, RF_SIM_TO_UPDATE, RF_SIM_UPDATED };
struct rf_sim_vanishing {
    enum rf_sim_vanishing_stage stage;
    bool                        is_deleted;
    uint32_t                    refusals; /* of its updates, after the faults */
    uint64_t                    since_us; /* when its last write began */
    struct rf_version           version;  /* that its next conditional write expects */
};

/* The listing that is under way; listings.c. */
struct rf_sim_listing {
    bool              runs, watched;
    bool              is_eventual, may_degrade, is_degraded;
    uint32_t          node;
    struct rf_slice   prefix;
    struct rf_listing at;
    /* Of an ordered one: its bounds, of which `high` may be empty, and the key that it has listed last. */
    char          low[16], high[16], last[16];
    struct rf_row floors[RF_SIM_KEYS_MAX]; /* when it began */
    bool          listed[RF_SIM_KEYS_MAX];
};

/* The backup that is under way; backups.c. */
struct rf_sim_backup {
    struct rf_sim_listing listing;
    bool                  waits; /* for the reply to a step */
    uint64_t              start_us;
    size_t                n_key;
    uint8_t               key[16]; /* the next step begins behind it */
};

/* restores.c */
struct rf_sim_restore {
    bool runs; /* the other clients wait */
    bool stops_faults;
    struct rf_sim_node
            *absent; /* it stays away until back_us, whatever the other faults are; may be NULL */
    uint64_t back_us;
    enum { RF_SIM_DEAD, RF_SIM_FROZEN, RF_SIM_CUT_OFF, RF_SIM_ABSENCES } absence;
    uint64_t      missing; /* a bit for each row that was not acknowledged yet */
    uint64_t      took_us;
    struct rf_row rows[RF_SIM_KEYS_MAX]; /* no version: the backup lacks the key */
    /* For the keys without a row: a value, and the dead row that hides it. `missing` is about the latter. */
    struct rf_row history[RF_SIM_KEYS_MAX][2];
    uint64_t      missing_values;
};

/* regions.c and region_loss.c */
#define RF_SIM_REGIONS 3u
#define RF_SIM_SHAPE_SIZE 8u /* of a definition: views.c */
struct rf_sim_regions {
    bool     may_be_local;             /* the table's quorum, in this run */
    bool     are_equal;                /* at its end: all have everything */
    char     shape[RF_SIM_SHAPE_SIZE]; /* that the table begins with */
    uint64_t delay_us;                 /* between two regions, one way */
    uint64_t cut_until_us;
    uint32_t cut_region;
    uint32_t cut_spares; /* the region that it still reaches; itself: none */
    uint64_t severed_until_us[RF_SIM_REGIONS]
                             [RF_SIM_REGIONS]; /* the last cut between two; 0: none */
    uint32_t cut_ways;                /* 1: what it sends is lost; 2: what it gets; 3: both */
    uint64_t void_us[RF_SIM_REGIONS]; /* what its clients were promised before then is lost */
    uint64_t switched_off;            /* a bit for each node of the region that is being given up */
    uint32_t lost;                    /* that region */
    uint64_t lost_us;
    bool     has_voided;
};

#define RF_SIM_CLIENTS_MAX 16u
#define RF_SIM_KEYED 8u

enum rf_sim_op_state {
    RF_SIM_OP_WAITING,
    RF_SIM_OP_ACKED,
    RF_SIM_OP_NOT_APPLIED,
    RF_SIM_OP_UNKNOWN
};

/* What a client has seen of a key in a table with siblings. */
struct rf_sim_context {
    uint64_t at, size; /* bytes in sim->contexts */
    uint64_t first, n; /* writes whose values it has seen, in sim->covered */
};

struct rf_sim_op {
    enum rf_client_kind  kind;
    enum rf_sim_op_state state;
    bool                 strong;
    bool                 replied;
    enum rf_rc           rc; /* of its answer */
    uint32_t             key;
    uint32_t             client;
    uint32_t             node; /* coordinator */
    uint64_t             start_us;
    uint64_t             ttl_s;
    uint64_t             timestamp_ms; /* stamped by the client (D17); 0: by the server */
    uint64_t             source;       /* number of the operation that it tries again; 0: none */
    bool                 keyed;        /* has an idempotency key: that of its source (D17) */
    bool                 misuse;       /* … but another content */
    bool                 repeated;     /* it is the source of another one */
    struct rf_version    only;         /* of a source with a key: its version, when that is known */
    uint64_t acked_ms, acked_hlc;      /* of a write that the lag of regions covers; else 0 */
    /* Stamped writes; stamped.c. */
    struct rf_version stamp; /* 0: this try has none */
    bool              passed,
        stamp_shown; /* first try: its client has heard RF_STAMP_PASSED; a strong read has shown it */
    bool falls_back; /* the next try has the key alone */
    bool began_far;  /* its quorum was across the WAN when it was sent */
    /* Conditional writes; conditional.c. `only` is the version of one that is in effect. */
    bool              conditional;
    bool              lasts; /* `expects` is that of an item that does not expire */
    struct rf_version expects;
    struct rf_row     floor; /* newest version acknowledged or read before it began */
    /* For the order in which clients see the writes of a key; history.c. */
    uint64_t done_us; /* read: answered; first try of a write: some try acknowledged; 0: no */
    uint64_t shown;   /* strong read: number of the write whose value it returned; 0: nothing */
    bool     maybe;   /* first try of a write: some try may have taken effect */
    /* Tables with siblings; siblings.c. */
    struct rf_sim_context saw; /* writes: what the client had seen, and replaces */
    uint64_t              end_us;
    uint64_t known_us; /* since then its value is acknowledged, or shown by a strong read; 0: no */
    uint64_t replaced_us; /* since then a writer that had seen its value is acknowledged; 0: no */
    uint32_t known_by, replaced_by; /* the coordinators of those two */
    uint64_t shown_by;              /* the last read that returned its value */
    uint32_t n_replacing;           /* writers that had seen its value, and may have taken effect */
    uint32_t n_performed;           /* how often an owner has made a value of it */
    uint64_t total;                 /* counters.c: what a strong read has shown, at known_us */
};

/* A version that was seen in some store: it must mean the same everywhere and for ever. */
struct rf_sim_seen {
    struct rf_version version;
    uint32_t          key;
    uint64_t          expiry_ms;
    uint64_t          content; /* hash of flags and value */
    uint64_t          op;      /* number of the write, 0: a delete */
};

struct rf_sim_client {
    uint64_t op;    /* index + 1 of the one it waits for; 0: none */
    uint64_t again; /* of the one that it sends again next */
    /* Tables with siblings: its last context. */
    bool                  has_context;
    uint32_t              key;
    struct rf_sim_context saw;
    struct rf_version     expects; /* with --conditional: what it has read of `key` */
    bool                  lasts;
};

/* ---- The simulation ----------------------------------------------------------------------- */

struct rf_sim {
    struct rf_sim_options options;
    struct rf_sim_result  result;
    struct rf_rng         rng;
    uint64_t              now_us;
    struct rf_sim_queue   queue;
    struct rf_sim_node   *nodes;
    uint32_t              n_nodes;
    uint32_t       n_first; /* nodes that make the cluster; the others join later, if at all */
    uint8_t       *links;   /* [from * n + to]: enum rf_sim_link; NULL: not simulated */
    uint8_t       *blocked; /* [from * n + to]: frames vanish; NULL: none */
    struct rf_lag *lags;    /* [from * n + to], of requests */
    uint32_t       loss_ppm, double_ppm;
    uint64_t       delay_us; /* up to this much, plus a base */
    bool           checking; /* rf_*_check after each step */
    bool           gossip_only;
    struct rf_buf  state; /* cluster state that the first nodes start with; empty: they form one */
    struct rf_registry    *registry;
    struct rf_registry    *own_registry; /* of the user's plugin; NULL: none */
    struct rf_plugin_file  own;
    struct rf_member_pool *pool; /* of all control machines */
    struct rf_table        table;
    struct rf_plugin_use  *compaction; /* of the real database */
    struct rf_plugin_use  *conflict;   /* with --siblings */
    struct rf_plugin_use  *shown; /* the user's conflict plugin: has an answer for every reader */
    struct rf_sim_view    *views;
    uint32_t               n_views;
    struct rf_effect       effects[RF_SIM_EFFECTS];
    struct rf_buf          frame;                           /* the one that was encoded last */
    struct rf_event_queue  idle_queues[RF_SIM_IDLE_QUEUES]; /* empty, with their memory; node.c */
    uint32_t               n_idle_queues;
    struct rf_row
             states[RF_SIM_STATES]; /* the last different ones that nodes have stored; node.c */
    uint32_t n_states;
    /* In large clusters: the node whose event is handled, else NULL; and a bit for each of its machines that has got work. */
    struct rf_sim_node *at_once;
    uint32_t            ready;
    uint64_t            trace; /* hash of all that happened */
    /* Workload. */
    struct rf_sim_client      clients[RF_SIM_CLIENTS_MAX];
    uint32_t                  n_clients, n_keys;
    uint32_t                  n_resting;        /* the first keys, which are only read */
    bool                      load;             /* clients go on */
    uint32_t                  spared;           /* node that no client uses; n_nodes: none */
    const struct rf_sim_node *only_coordinator; /* that all clients use; NULL: any */
    uint64_t          keyed[RF_SIM_KEYED]; /* numbers of the last ones, which any client repeats */
    struct rf_sim_op *ops;
    uint64_t          n_ops, cap_ops;
    struct rf_row floors[RF_SIM_REGIONS][RF_SIM_KEYS_MAX]; /* version and flags, by rf_sim_scope */
    struct rf_sim_regions   regions;
    struct rf_sim_listing   listing;
    struct rf_sim_backup    backup;
    struct rf_sim_restore   restore;
    struct rf_sim_neighbour neighbours[RF_SIM_NEIGHBOURS];
    struct rf_sim_vanishing vanishing[RF_SIM_VANISHING];
    struct rf_sim_folds    *folds;     /* folds.c; NULL before the first update */
    struct rf_sim_queries  *queries;   /* queries.c; NULL without --indexes */
    uint64_t                latest_ms; /* the highest time that any node's clock has shown */
    struct rf_sim_seen     *seen;      /* hash table, open addressing */
    uint32_t                n_seen, cap_seen;
    struct rf_buf           contexts; /* bytes of all contexts */
    struct rf_buf           covered;  /* writes that they have seen: uint64_t, indexes in ops */
    struct rf_buf           blind;    /* deletes without a context, as well */
    struct rf_buf           updates;  /* that owners have not answered; siblings.c */
    /* The operator. */
    bool renews; /* the first owners lose their disks, one after another, until none is left */
    bool is_rack_lost, is_rack_back; /* in the scenario `rack`: what has been done */
    struct rf_map map;               /* the newest that any node has used */
    struct rf_buf maps;              /* digest of the map of each epoch */
    struct rf_buf answers;           /* to commands */
    uint64_t      member_left_us; /* when a map last had a further member that has left; 0: never */
    uint64_t      map_taken_us;   /* when a node last began to use a newer map */
    uint64_t      known_epoch;    /* of the newest map, when all nodes used it; else 0 */
    /* Gossip at scale. */
    uint64_t deaths; /* RF_FX_ALIVE false about nodes that are up */
};

enum rf_sim_link { RF_SIM_LINK_NONE, RF_SIM_LINK_UP, RF_SIM_LINK_DOWN };

/* Notes the first violation; the run ends. */
void rf_sim_violation(struct rf_sim *sim, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
uint64_t rf_sim_random(struct rf_sim *sim, uint64_t n); /* 0 … n-1 */
bool     rf_sim_chance(struct rf_sim *sim, uint32_t ppm);

/* A cheap hash: every fact changes the result, and so does their order. */
static inline uint64_t rf_sim_mix(uint64_t hash, uint64_t fact)
{
    uint64_t mixed = (hash ^ fact) * UINT64_C(0x9e3779b97f4a7c15);
    return mixed ^ mixed >> 32;
}

/* --- queue.c */
struct rf_sim_event *rf_sim_schedule(struct rf_sim *sim, enum rf_sim_kind kind, uint64_t delay_us);
/* Takes the next event, and sets the time to it. NULL: there is none up to `until_us`, which is the time then. */
struct rf_sim_event *rf_sim_pop(struct rf_sim *sim, uint64_t until_us);
void                 rf_sim_recycle(struct rf_sim *sim, struct rf_sim_event *event);
void                 rf_sim_queue_fini(struct rf_sim *sim);

/* --- network.c */
void rf_sim_send(struct rf_sim *sim, struct rf_sim_node *from, uint32_t shard, uint32_t to,
                 const struct rf_message *message);
void rf_sim_answer(struct rf_sim *sim, struct rf_sim_node *from, const struct rf_message *message);
void rf_sim_deliver(struct rf_sim *sim, struct rf_sim_event *event);
/* After a delay, the shards of `node` learn that its link to `peer` is up or broken; of the latter control learns, too. */
void rf_sim_link_event(struct rf_sim *sim, struct rf_sim_node *node, uint32_t peer, bool up,
                       uint64_t delay_us);

/* The secret of the node's data directory; see rf_member_proof. */
static inline uint64_t rf_sim_secret(const struct rf_sim_node *node)
{
    return ~node->id;
}

/* Ids name the index of their node, also after it has got a new one. */
static inline uint32_t rf_sim_index_of(uint64_t id)
{
    return (uint32_t)(id >> 8) & 0xffff;
}
uint32_t rf_sim_node_by_id(const struct rf_sim *sim, uint64_t id); /* n_nodes: unknown */

/* --- node.c */
struct rf_time rf_sim_clock_of(const struct rf_sim *sim, const struct rf_sim_node *node);
void           rf_sim_node_init(struct rf_sim *sim, uint32_t index);
void           rf_sim_node_fini(struct rf_sim *sim, struct rf_sim_node *node);
/* Fills or frees its disk, and informs its control machine. */
void rf_sim_node_set_full(struct rf_sim *sim, struct rf_sim_node *node, bool full);
void rf_sim_node_start(struct rf_sim *sim, struct rf_sim_node *node);
void rf_sim_node_crash(struct rf_sim *sim, struct rf_sim_node *node);
/* Throws away the store of a node that is down. It starts as a new one: same name and address, another id. */
void rf_sim_node_erase(struct rf_sim *sim, struct rf_sim_node *node);
/* Queues an event for a machine (its references pass over) and lets it run soon. */
void rf_sim_push(struct rf_sim *sim, struct rf_sim_node *node, uint32_t machine,
                 const struct rf_event *event);
/* The same for an event from another machine of the node. */
void rf_sim_take_mail(struct rf_sim *sim, struct rf_sim_node *node, uint32_t machine,
                      const struct rf_event *event);
/* Runs the machines of sim->at_once that have got work, until none has any. */
void rf_sim_run_ready(struct rf_sim *sim, struct rf_sim_node *node);
/* A RUN of the machine has come. True: it is to run now. */
bool rf_sim_is_due(struct rf_sim *sim, struct rf_sim_node *node, uint32_t machine);
void rf_sim_run_machine(struct rf_sim *sim, struct rf_sim_node *node, uint32_t machine);
void rf_sim_submit(struct rf_sim *sim, struct rf_sim_node *node, uint32_t shard,
                   struct rf_store_op *op);
void rf_sim_work(struct rf_sim *sim, struct rf_sim_node *node, uint32_t shard);
void rf_sim_sync_done(struct rf_sim *sim, struct rf_sim_node *node, uint32_t shard);
void rf_sim_read_done(struct rf_sim *sim, struct rf_sim_node *node, uint32_t shard);

/* --- views.c */
/* The table as the map has it. */
struct rf_table rf_sim_table_in(const struct rf_sim *sim, const struct rf_map *map);
struct rf_view *rf_sim_view_of(struct rf_sim *sim, const struct rf_control *control);
void            rf_sim_views_fini(struct rf_sim *sim);

/* --- excuses.c */
/* May the request end with this error? In a run with faults, any request may fail. */
bool rf_sim_may_fail(const struct rf_sim *sim, const struct rf_sim_node *node,
                     const struct rf_sim_op *op, const struct rf_reply *reply);

/* --- workload.c */
void rf_sim_client_run(struct rf_sim *sim, uint32_t client);
void rf_sim_reply(struct rf_sim *sim, struct rf_sim_node *node, const struct rf_reply *reply);
/* A node died: its clients see their connections break. */
void rf_sim_clients_lost(struct rf_sim *sim, uint32_t node);
/* The operation that a row's value comes from (0: none), and that it was not refused by a store. */
uint64_t rf_sim_op_of(struct rf_sim *sim, const struct rf_row *row);
void     rf_sim_stored(struct rf_sim *sim, uint64_t number);
/* May all replicas have forgotten this row: dead, for longer than tombstone_grace? */
bool rf_sim_is_forgotten(const struct rf_sim *sim, const struct rf_row *row, uint64_t expiry_ms);
/* Is the row older than max_ttl? Then stores may have dropped it, each by itself, and still have older ones. */
bool rf_sim_is_outlived(const struct rf_sim *sim, const struct rf_row *row);
/* Adds a write to the history that was acknowledged before the run, and replaces `value` with its value. */
void rf_sim_add_past_write(struct rf_sim *sim, uint32_t key, uint64_t ttl_s, struct rf_buf *value);
/* Every apply to a user table passes here: one version means one content. */
void            rf_sim_saw_row(struct rf_sim *sim, const struct rf_row *row);
uint64_t        rf_sim_start_op(struct rf_sim *sim, uint32_t client, uint32_t node,
                                enum rf_client_kind kind, uint32_t key, bool strong);
struct rf_slice rf_sim_key(const struct rf_sim *sim, uint32_t key, char space[16]);
uint32_t        rf_sim_key_number(struct rf_slice key);
void            rf_sim_workload_fini(struct rf_sim *sim);

/* --- listings.c */
/* Now and then begins a listing through the node. */
void rf_sim_maybe_list(struct rf_sim *sim, uint32_t node);
/* Checks the reply to a step of it, and goes on. */
void rf_sim_listed(struct rf_sim *sim, const struct rf_reply *reply, bool may_fail);
/* Asks for the next step, which begins behind the key. @param client RF_SIM_LISTER or RF_SIM_BACKUP */
void rf_sim_ask_page(struct rf_sim *sim, struct rf_sim_listing *listing, uint64_t client,
                     struct rf_slice after);
/* Has any store got a delete at or above the floor, or such a write that expires by this time? */
bool rf_sim_may_be_gone(const struct rf_sim *sim, uint32_t key, const struct rf_row *floor,
                        uint64_t by_ms);

/* --- queries.c */
/* Returns the indexes of the table, which belong to the simulation. */
struct rf_index_set *rf_sim_queries_init(struct rf_sim *sim);
/* Now and then begins a query through the node. */
void rf_sim_maybe_query(struct rf_sim *sim, uint32_t node);
void rf_sim_queries_reply(struct rf_sim *sim, const struct rf_reply *reply, bool may_fail);
/* The node has crashed. */
void rf_sim_queries_lost(struct rf_sim *sim, uint32_t node);
/* In a healed and quiet cluster, strong and eventual queries must succeed. */
void rf_sim_make_last_queries(struct rf_sim *sim);
void rf_sim_queries_fini(struct rf_sim *sim);

/* --- backups.c */
/* Now and then begins a backup; one that has paused goes on through the node. */
void rf_sim_maybe_back_up(struct rf_sim *sim, uint32_t node);
/* Checks the reply to a step of it, and goes on. */
void rf_sim_backed_up(struct rf_sim *sim, const struct rf_reply *reply, bool may_fail);
/* Begins one now, in a cluster of any size. The next request of a client sends its first step. */
void rf_sim_begin_backup(struct rf_sim *sim, uint32_t node);
/* Takes a backup of a cluster that is healed and quiet. */
void rf_sim_take_last_backup(struct rf_sim *sim);

/* --- restores.c */
/* Fills the table and opens it. Load and faults have begun. */
void rf_sim_play_restore(struct rf_sim *sim);
/* After a fault or a healing: undoes what that has done for the node that is to miss the restore. */
void rf_sim_keep_absent(struct rf_sim *sim);
/* Some replica has answered that there is no such item. That must not be for want of a restored row. */
void rf_sim_check_denial(struct rf_sim *sim, uint32_t key);
/* After healing, no owner stays unfilled. */
void rf_sim_check_filled(struct rf_sim *sim);
/* True for the versions of restored rows that no client has written, and none may see alive. */
bool rf_sim_is_history(struct rf_version version);
/* The reply to a row of the restore. */
void rf_sim_restored(struct rf_sim *sim, const struct rf_reply *reply);
/* Now and then sends a row again after the table was opened. */
void rf_sim_maybe_restore_late(struct rf_sim *sim, uint32_t node);
void rf_sim_restore_fini(struct rf_sim *sim);

/* Was the version issued by a write to this key? */
bool rf_sim_is_issued(struct rf_sim *sim, const struct rf_version *version, uint32_t key);

/* --- siblings.c */
enum rf_client_kind rf_sim_sibling_kind(struct rf_sim *sim, uint32_t client,
                                        enum rf_client_kind kind);
/* A write begins: with or without what the client has seen. */
void rf_sim_use_context(struct rf_sim *sim, struct rf_sim_op *op);
/* The client keeps the context of this row. It has seen no value so far. */
void rf_sim_keep_context(struct rf_sim *sim, const struct rf_sim_op *op, const struct rf_row *row);
/* An owner gets a write to perform, and answers it. */
void rf_sim_begin_update(struct rf_sim *sim, const struct rf_sim_node *node,
                         const struct rf_store_op *op);
void rf_sim_end_update(struct rf_sim *sim, const struct rf_sim_node *node, uint64_t tag);
/* An owner has performed a write. */
void rf_sim_performed(struct rf_sim *sim, const struct rf_store_done *done);
/* Is the write refused because its key has as many values as the plugin allows? Writers without a context may get it there. */
bool rf_sim_has_most_siblings(const struct rf_reply *reply);
/* An answer from a table with siblings. */
void rf_sim_check_siblings(struct rf_sim *sim, struct rf_sim_op *op, const struct rf_reply *reply);
/* A backup's row of the key must pass as the answer to `read`, a strong read that is not in the history. No version: it has none. */
void rf_sim_check_saved_siblings(struct rf_sim *sim, const struct rf_sim_op *read,
                                 const struct rf_row *row);
/* At the end of a run: no entry of the row's history without a write that it stands for. */
void rf_sim_check_entries(struct rf_sim *sim, const struct rf_row *row, uint32_t key);
/* Asks the conflict plugin of `--plugin` what a reader gets of the row. A failure is a violation. */
void rf_sim_ask_plugin(struct rf_sim *sim, const struct rf_row *row, uint32_t key);

/* --- counters.c */
/* An answer from a table of counters. */
void rf_sim_check_counter(struct rf_sim *sim, struct rf_sim_op *op, const struct rf_reply *reply);
/* As rf_sim_check_saved_siblings. */
void rf_sim_check_saved_counter(struct rf_sim *sim, const struct rf_sim_op *read,
                                const struct rf_row *row);

/* --- schedules.c */
/* Plays options.schedule in a cluster that has formed, in place of random clients and faults. */
void rf_sim_play(struct rf_sim *sim);

/* --- stamped.c */
/* Makes a new write a stamped one. */
void rf_sim_choose_stamp(struct rf_sim *sim, struct rf_sim_op *op);
/* A strong read through the node has shown this version, of any kind of write. */
void rf_sim_stamp_shown(struct rf_sim *sim, uint32_t node, struct rf_version version);
/* Checks the answer to a try with a stamp. True: it is a success. */
bool rf_sim_check_stamped(struct rf_sim *sim, struct rf_sim_op *op, const struct rf_reply *reply);
/* May the request fail in this way without any fault, because of its stamp? */
bool rf_sim_may_refuse_stamp(const struct rf_sim *sim, const struct rf_sim_op *op,
                             const struct rf_reply *reply);

/* --- conditional.c */
/* A strong read was answered: the client's next request replaces what it has found. */
void rf_sim_note_expected(struct rf_sim *sim, const struct rf_sim_op *op,
                          const struct rf_reply *reply);
bool rf_sim_has_expected(const struct rf_sim *sim, uint32_t client);
/* A write begins. */
void rf_sim_use_expected(struct rf_sim *sim, struct rf_sim_op *op);
/* A conditional write is in effect with this version: it is the only one that follows the version it expects. */
void rf_sim_check_next(struct rf_sim *sim, struct rf_sim_op *op, struct rf_version version,
                       bool acked);

/* --- history.c */
/* A write was answered, or its coordinator died before it could. */
void rf_sim_note_written(struct rf_sim *sim, struct rf_sim_op *op, const struct rf_reply *reply);
void rf_sim_note_lost(struct rf_sim *sim, struct rf_sim_op *op);
/* At the end of a run: is the history of every key linearizable? */
void rf_sim_check_order(struct rf_sim *sim);

/* --- fleet.c */
/* Everything between the start of the load and the end of the run. */
void rf_sim_play_fleet(struct rf_sim *sim);

/* --- rack.c */
/* The next thing that happens to the cluster. */
void rf_sim_rack(struct rf_sim *sim);
/* Has everything happened? */
bool rf_sim_is_rack_over(const struct rf_sim *sim);

/* --- regions.c */
uint32_t    rf_sim_region(const struct rf_sim *sim, uint32_t node); /* 0 in runs without regions */
const char *rf_sim_region_name(const struct rf_sim *sim, uint32_t region);
uint64_t    rf_sim_region_id(const struct rf_sim *sim, uint32_t region);
/* Gives the table its first regions. */
void rf_sim_regions_init(struct rf_sim *sim);
void rf_sim_choose_shape(struct rf_sim *sim, char ret_shape[RF_SIM_SHAPE_SIZE]);
void rf_sim_take_regions(const struct rf_sim *sim, const char *shape,
                         struct rf_regions *ret_regions);
/* Now and then cuts a region off. */
void rf_sim_maybe_cut(struct rf_sim *sim);
/* On top of the usual delay; UINT64_MAX: the link is cut. */
uint64_t rf_sim_wan_delay_us(const struct rf_sim *sim, uint32_t from, uint32_t to);
/* Do requests to this node wait for another region? */
bool rf_sim_needs_wan(const struct rf_sim *sim, uint32_t node);
/* May a cut alone make requests to this node fail? */
bool rf_sim_may_be_cut_off(const struct rf_sim *sim, uint32_t node);
/* Is a link between regions cut, or was it so lately that comparisons may not have caught up? */
bool rf_sim_was_cut_lately(const struct rf_sim *sim);
/* Nodes with the same number keep each other's promises. */
uint32_t rf_sim_scope(const struct rf_sim *sim, uint32_t node);
/* Must `node` keep what `giver` has promised at that time? */
bool rf_sim_binds(const struct rf_sim *sim, uint32_t giver, uint64_t at_us, uint32_t node);
/* The same before the end of the run, when the regions became equal. */
bool rf_sim_bound(const struct rf_sim *sim, uint32_t giver, uint64_t at_us, uint32_t node);
/* The owners are lost that have kept the promises of a region's nodes. */
void rf_sim_void_promises(struct rf_sim *sim, uint32_t region);
/* All replicas are equal: from now on each promise binds all nodes. */
void rf_sim_join_promises(struct rf_sim *sim);

/* --- region_loss.c */
/* Switches a random region off, unless it has no owners, or the run cannot do without it. */
bool rf_sim_may_lose_region(struct rf_sim *sim);
/* The operator's next command while that lasts. */
void rf_sim_follow_region_loss(struct rf_sim *sim, bool has_open_command);
void rf_sim_end_region_loss(struct rf_sim *sim);
/* Plans that all nodes of a random region join, if it has no owners. */
void rf_sim_rebuild_region(struct rf_sim *sim);

/* --- partial.c */
/* Plays the scenario `partial`, whose load has begun. */
void rf_sim_play_partial(struct rf_sim *sim);

/* --- lulls.c */
/* Plays the scenario `purge`, whose load has begun. */
void rf_sim_play_lulls(struct rf_sim *sim);
/* By how many microseconds this message is late. */
uint64_t rf_sim_hold_up(struct rf_sim *sim, const struct rf_message *message);

/* --- neighbours.c */
/* Now and then sends a request for one of them through the node. */
void rf_sim_maybe_visit_neighbours(struct rf_sim *sim, uint32_t node);
void rf_sim_neighbour_reply(struct rf_sim *sim, const struct rf_reply *reply);
/* Some nodes flush, or crash together. */
void rf_sim_disturb_neighbours(struct rf_sim *sim);
/* An operator has accepted a loss, so the deletes so far may be undone. */
void rf_sim_forget_neighbours(struct rf_sim *sim);
/* In a quiet cluster, all nodes but the first purge deletes. Then all crash, and the first one loses its files with those deletes. */
void rf_sim_play_blackout(struct rf_sim *sim);

/* --- vanishing.c */
/* Now and then sends a request for one of its keys through the node. */
void rf_sim_maybe_visit_vanishing(struct rf_sim *sim, uint32_t node);
void rf_sim_vanishing_reply(struct rf_sim *sim, uint32_t node, const struct rf_reply *reply);
/* An operator has accepted a loss, so the deletes so far may be undone. */
void rf_sim_excuse_vanishing(struct rf_sim *sim);
/* In a quiet cluster, takes all keys to this stage. */
void rf_sim_advance_vanishing(struct rf_sim *sim, enum rf_sim_vanishing_stage goal);

/* --- mishap.c */
/* Breaks many disks of a quiet cluster whose replicas are equal, and reads what is left. */
void rf_sim_play_mishap(struct rf_sim *sim);

/* --- scale.c */
/* The first nodes start as members of a formed cluster. */
void rf_sim_make_state(struct rf_sim *sim);

/* --- faults.c */
void rf_sim_fault(struct rf_sim *sim);
void rf_sim_heal(struct rf_sim *sim); /* ends every fault and starts every node */

/* --- operator.c: who owns tokens, and how that changes (docs/topology.md) */
/* Does an operator change the cluster in this run? */
bool rf_sim_is_operated(const struct rf_sim *sim);
/* Has the node left the cluster for good, though it may still run? */
bool                 rf_sim_has_left(const struct rf_sim *sim, const struct rf_sim_node *node);
enum rf_member_state rf_sim_state_of(const struct rf_sim *sim, const struct rf_sim_node *node);
/* Gives a command to a random node, if that is up. */
void rf_sim_command(struct rf_sim *sim, enum rf_topology_command what, uint64_t id,
                    uint64_t instead_of);
/* The same for any command, and a node that is up. */
void rf_sim_give(struct rf_sim *sim, struct rf_sim_node *node, struct rf_event *event);
/* Has the node take a region out of the table, or cancel a step that keeps it from that. */
void rf_sim_take_region_out(struct rf_sim *sim, struct rf_sim_node *node, uint32_t region);
/* Has a random node define the table anew, as restoring or as open, if it is restoring in that node's map. */
void rf_sim_define_restoring(struct rf_sim *sim, bool restoring);
/* The operator does something, or nothing. */
void rf_sim_operate(struct rf_sim *sim);
/* A node may have a new map: checks it, and keeps the newest one. */
void rf_sim_note_map(struct rf_sim *sim, struct rf_sim_node *node);
/* A command is over. @param why it has failed; NULL: it has not */
void rf_sim_commanded(struct rf_sim *sim, const struct rf_sim_node *node, uint64_t ticket,
                      const char *why);
/* Have all first owners been replaced, if they are to be? */
bool rf_sim_is_renewed(const struct rf_sim *sim);
/* What only lost disks had is given up: new owners do not wait for it. */
void rf_sim_accept_loss(struct rf_sim *sim);
/* After healing: runs until all changes are over, which is a violation when they never end. */
void rf_sim_settle(struct rf_sim *sim);
void rf_sim_operator_fini(struct rf_sim *sim);

/* --- sim.c */
/* Makes nodes, registry and table; false (violated is set) when a part is missing. */
bool rf_sim_init(struct rf_sim *sim);
void rf_sim_fini(struct rf_sim *sim);
/* Clients and faults begin. */
void rf_sim_begin_load(struct rf_sim *sim);
/* Reads a key strongly until that works. The answer is checked as any other. */
void rf_sim_read_key(struct rf_sim *sim, uint32_t k);
/* Runs until the virtual time, or a violation. */
void rf_sim_until(struct rf_sim *sim, uint64_t at_us);

static inline bool rf_sim_is_scheduled(const struct rf_sim *sim)
{
    return sim->options.scenario == RF_SIM_SCHEDULE;
}

/* May no request fail? */
static inline bool rf_sim_is_calm(const struct rf_sim *sim)
{
    return sim->options.scenario == RF_SIM_CALM || sim->options.scenario == RF_SIM_OPERATED ||
           sim->options.scenario == RF_SIM_RACK;
}

/* With a short tombstone_grace, idempotency keys are known for too short a time to try a write again. */
static inline bool rf_sim_is_forgetful(const struct rf_sim *sim)
{
    return sim->table.tombstone_grace_ms < 3600000;
}

/* In every fifth run the whole cluster is off for a month, longer than any tombstone_grace and hint window. */
static inline bool rf_sim_goes_off(const struct rf_sim *sim)
{
    return sim->options.seed % 5 == 2 && sim->options.scenario != RF_SIM_RACK &&
           !rf_sim_is_scheduled(sim);
}

/* Comparisons are off in the scenario `hints`, except in runs in which hints become too old to be delivered, and with
 * siblings: an owner may crash after it has performed a write, of which no hint exists then. Other regions get no hints either. */
static inline bool rf_sim_compares(const struct rf_sim *sim)
{
    return sim->options.scenario != RF_SIM_HINTS || rf_sim_is_forgetful(sim) ||
           rf_sim_goes_off(sim) || sim->options.siblings || sim->options.regions;
}

/* Do dead rows leave the stores within a run? Only the real database purges sets of siblings. */
static inline bool rf_sim_purges(const struct rf_sim *sim)
{
    return rf_sim_is_forgetful(sim) && (!sim->options.siblings || sim->options.engine);
}

static inline uint32_t rf_sim_racks(const struct rf_sim *sim)
{
    return sim->options.scenario == RF_SIM_RACK && !sim->options.fleet ? 12 : 3;
}

/* Of each store. Each comparison of replicas asks all of them. */
static inline uint32_t rf_sim_partitions(const struct rf_sim *sim)
{
    return sim->n_nodes > 64 ? 1 : 8;
}

/* Tokens of each node: few in small clusters, whose rings are rebuilt often. */
static inline uint16_t rf_sim_vnodes(const struct rf_sim *sim)
{
    uint16_t usual = sim->n_nodes > 64 ? 256 : 16;
    return sim->options.vnodes != 0 ? (uint16_t)sim->options.vnodes : usual;
}

/* ---- folds.c */
void rf_sim_maybe_fold(struct rf_sim *sim, uint32_t node);
void rf_sim_folds_reply(struct rf_sim *sim, uint32_t node, const struct rf_reply *reply);
/* The node has crashed. */
void rf_sim_folds_lost(struct rf_sim *sim, uint32_t node);
/* An operator has accepted that items may be lost. */
void rf_sim_folds_excuse(struct rf_sim *sim);
void rf_sim_folds_fini(struct rf_sim *sim);

#endif
