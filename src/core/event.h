/* What goes into a step of the core and what comes out of it. The core has no other interface: time,
 * messages, requests and completions come in as events, everything it wants done goes out as
 * effects (in the spirit of raft_step of cowsql/raft).
 *
 * References: an event lends its blobs for the step; an effect owns one reference to each blob that
 * it names, and the host drops it when the effect is done. Bodies of control messages are views
 * into the machine's own memory, valid until its next step. */
#ifndef RF_CORE_EVENT_H
#define RF_CORE_EVENT_H

#include "base/time.h"
#include "core/clock.h"
#include "core/explain.h"
#include "format/message.h"
#include "store_api/store_op.h"
#include "ring/view.h"

enum rf_client_kind {
    RF_CLIENT_GET,
    RF_CLIENT_PUT,
    RF_CLIENT_DELETE,
    RF_CLIENT_LIST,    /* a step of a listing */
    RF_CLIENT_RESTORE, /* writes a row from a backup, which keeps its version */
};

static inline bool rf_client_reads(enum rf_client_kind kind)
{
    return kind == RF_CLIENT_GET || kind == RF_CLIENT_LIST;
}

/* How a write gets its version. */
enum rf_versioning {
    RF_BY_COORDINATOR, /* from its clock, or from the client's `timestamp` */
    RF_BY_STAMP,       /* row.version is fixed, and `idem` is not set */
    RF_BY_KEY,         /* the replicas agree on one version for an idempotency key */
    RF_BY_CONDITION,   /* they agree on the row that follows the version `expects` */
};

#define RF_PAGE_CELL_BITS 32 /* a cell has 2^32 tokens */
#define RF_PAGE_ALL_CELLS UINT32_MAX

/* A step of a listing (core/listing.h): rows of one partition, by token and key. Partitions have the same tokens on all nodes that
 * have equally many. */
struct rf_page {
    uint32_t n_partitions; /* of the store */
    uint32_t partition;
    uint64_t token;     /* from here on; at this token, behind row.key */
    uint32_t max_bytes; /* from each node */
    uint32_t cells; /* width of the window. It goes at least as far as the owners stay the same */
    bool     summaries; /* in place of whole rows: format/summary.h */
    bool     digests;   /* only one owner of each range sends its rows: core/shard/list_digest.h */
    struct rf_list_order order;
};

/* Why a step of a listing has ended. */
enum rf_page_end {
    RF_PAGE_WINDOW,    /* it has covered its window */
    RF_PAGE_PARTITION, /* and that was the rest of the partition, or of the range of keys */
    RF_PAGE_CUT,       /* replicas have sent or read as much as they may */
    RF_PAGE_BLOCKED, /* the next range lacks answers: a step for it alone succeeds, or says why not */
    RF_PAGE_CLASH, /* summaries or digests do not decide the next rows: the next step needs whole rows */
};

struct rf_list_op {
    struct rf_page  page;
    struct rf_slice prefix; /* of the keys, unless the listing is of a range */
    /* A range goes from row.key to this key, which is excluded, or included in reverse. An empty key is no bound. */
    struct rf_slice end_key;
    bool            for_backup; /* it misses nothing that a write quorum has */
    bool
        may_degrade; /* with that: a range without such a quorum is read from the owners that are left */
    bool is_eventual; /* one owner of each range is enough */
    /* If not empty, the operation is a round of an index query (core/query.h) with this encoded scan. Of the other fields it uses only
     * is_eventual, and page.token as the token of the scan. */
    struct rf_slice index_scan;
};

#define RF_NEVER_EXPIRES UINT64_MAX

/* A client's request, parsed and authorized. Its slices lie in row.blob. */
struct rf_client_op {
    enum rf_client_kind kind;
    bool                strong;  /* GET */
    bool                explain; /* the reply is to contain an explanation */
    bool                watched; /* GET, LIST: RF_FX_CHANGED is to follow when a key is written */
    uint8_t             versioning; /* enum rf_versioning */
    uint8_t             quorum;     /* overrides R or W of the table; 0: the table's */
    uint64_t            client;     /* the host's handle; comes back in the reply */
    uint64_t            table;      /* id, looked up in the shard's current view */
    struct rf_row       row;        /* key; PUT: and value; RESTORE: the whole row */
    union {
        struct rf_list_op list; /* LIST */
        struct {                /* PUT, DELETE; all 0 for RESTORE */
            uint64_t ttl_s;     /* PUT; 0: the table's default */
            uint64_t expiry_ms; /* PUT, in place of that: exact, or RF_NEVER_EXPIRES; 0: by ttl_s */
            uint64_t timestamp_ms; /* client-stamped writes (D17); 0: the server stamps */
            struct rf_idem idem;   /* with an idempotency key: hash and body; else 0 */
            /* idem.body as commit 6b3692d made it, for records from before an upgrade. */
            uint8_t early_body[RF_IDEM_HASH];
            bool    changes_nothing; /* only `completions` are to be agreed upon */
            /* Each change has a completion. PRECONDITION_FAILED then leaves open whether the write takes effect: the next try finds out. */
            bool              is_repeatable;
            struct rf_version expects;     /* that of a strong read; hlc 0: the key has none */
            struct rf_slice   completions; /* drafts (format/completion.h); they lie in row.blob */
            /* Tables with siblings: what the client has seen, see struct rf_set_write. */
            struct rf_slice context;
        };
    };
};

static inline bool rf_op_is_stamped(const struct rf_client_op *op)
{
    return op->versioning == RF_BY_STAMP;
}

static inline bool rf_op_lists_eventually(const struct rf_client_op *op)
{
    return op->kind == RF_CLIENT_LIST && op->list.is_eventual;
}

static inline bool rf_op_is_query(const struct rf_client_op *op)
{
    return op->kind == RF_CLIENT_LIST && op->list.index_scan.size != 0;
}

static inline bool rf_op_is_conditional(const struct rf_client_op *op)
{
    return op->versioning == RF_BY_CONDITION;
}

/* Whatever W is: a retry or a rival must meet a replica that knows the write. */
static inline bool rf_op_needs_majority(const struct rf_client_op *op)
{
    return op->versioning != RF_BY_COORDINATOR;
}

/* An earlier try or another coordinator may have stored the row, so the write must keep its version. */
static inline bool rf_op_may_have_applied(const struct rf_client_op *op)
{
    return op->versioning != RF_BY_COORDINATOR && op->kind != RF_CLIENT_GET;
}

/* The read on which a conditional write rests. It shows only what a majority holds, whatever the table's quorums are. Borrows the blob. */
static inline struct rf_client_op rf_op_read_for(const struct rf_client_op *write)
{
    return (struct rf_client_op){.kind = RF_CLIENT_GET,
                                 .strong = true,
                                 .versioning = RF_BY_CONDITION,
                                 .table = write->table,
                                 .row = {.key = write->row.key, .blob = write->row.blob}};
}

/* Makes a write succeed only as the next one after what a strong read has found. @param read the row of its reply */
static inline void rf_op_follow(struct rf_client_op *op, const struct rf_row *read)
{
    op->versioning = RF_BY_CONDITION;
    op->expects = read->version;
}

enum rf_event_kind {
    RF_EV_TICK,    /* only the time */
    RF_EV_CLIENT,  /* shard */
    RF_EV_MESSAGE, /* from a peer */
    RF_EV_STORED,  /* a store operation finished */
    RF_EV_VIEW,    /* a new view; lends a reference */
    RF_EV_ALIVE,   /* shard: control's verdict on a node */
    RF_EV_STORAGE, /* shard: what a node's storage takes; control: of this node, from its host */
    RF_EV_LINK, /* the link that this node dialed to a peer came up or broke; control gets only the latter */
    RF_EV_SEED,  /* control: which addresses are behind a seed's name now */
    RF_EV_CLOCK, /* shard: control's verdict on this node's clock; control: an operator accepts it */
    RF_EV_REPAIR, /* control: an operator's command */
    RF_EV_TOPOLOGY, /* control: an operator's command about who owns tokens; shard: owners may change soon */
    RF_EV_RATE,    /* control: requests came that a limit is about */
    RF_EV_DIFFERS, /* control: this node and `peer.node` have different maps, as a shard has noticed */
    RF_EV_ABSENT, /* control: RF_FX_ABSENT of a shard */
};

enum rf_topology_command {
    RF_TOPOLOGY_JOIN, /* plans that the member `node` gets tokens */
    RF_TOPOLOGY_LEAVE, /* plans that `node` gives up its tokens, dead or alive, and leaves for good */
    RF_TOPOLOGY_REPLACE, /* plans that `node` takes the place of `instead_of`, which leaves for good */
    RF_TOPOLOGY_COMMIT,  /* begins with all planned changes */
    RF_TOPOLOGY_CANCEL,  /* drops the changes under way, or else the planned ones */
    RF_TOPOLOGY_DEFINE,  /* the table `entry` gets its definition: ring/map_tables.h */
    RF_TOPOLOGY_RESHAPE, /* the same when its copies, quorums or placement change: a step begins */
    RF_TOPOLOGY_DROP,    /* drops the table `entry` */
    RF_TOPOLOGY_GRANT,   /* the role or token `entry` gets its definition: ring/map_rights.h */
    RF_TOPOLOGY_RECOVER, /* goes on without the owners that are dead, when those that live are no majority; after CONFIRM */
    RF_TOPOLOGY_GIVE_UP, /* all members of the region with the id `node` leave for good, at once */
    RF_TOPOLOGY_CONFIRM, /* changes nothing, and is over when all live members serve requests with the present map */
    RF_TOPOLOGY_PLAN, /* several of JOIN, LEAVE and REPLACE in one map, or none of them */
};

/* One of these. `entry` has no name then, and its definition is a list of them, which need not be aligned. */
struct rf_planned_change {
    enum rf_topology_command command;
    uint64_t                 node, instead_of;
};

/* The table, role or token that a command changes. All zero for commands about one node. */
struct rf_map_entry {
    const char     *name;
    struct rf_slice definition; /* empty for DROP, and for a GRANT that removes the role or token */
    /* RESHAPE: the definition that holds until the rows are streamed.
     * GRANT: the expired tokens that the same map removes, as for rf_map_remove_rights. */
    struct rf_slice previous;
    struct rf_blob *blob; /* one reference; owns the three above */
};

/* Copies its arguments into a new blob. Without memory, the entry is all zero. */
struct rf_map_entry rf_map_entry_make(const char *name, struct rf_slice definition,
                                      struct rf_slice previous);
/* The same entry, with one more reference to its blob. */
struct rf_map_entry rf_map_entry_take(const struct rf_map_entry *entry);

struct rf_map_command {
    enum rf_topology_command command;
    bool                     of_restore; /* DEFINE: as for rf_map_define */
    uint64_t                 ticket;     /* comes back in RF_FX_TOPOLOGY; not 0 */
    uint64_t                 node, instead_of;
    struct rf_map_entry      entry; /* DEFINE, RESHAPE, DROP, GRANT */
    /* The digest of the entry against which the definition was checked: rf_map_table_digest for DEFINE and RESHAPE,
     * rf_map_right_digest for GRANT, rf_map_tables_digest with the map's layout for GIVE_UP. The command is refused if another one has changed the entry since. */
    uint64_t before;
    /* COMMIT: the cluster may not shrink below this. The map may have got further leaves since the sender looked at it. */
    uint32_t owners_min;
    uint64_t places, next_places; /* DEFINE, RESHAPE: as in struct rf_map_table */
};

enum rf_repair_command {
    RF_REPAIR_START,  /* compare now, without waiting for the interval */
    RF_REPAIR_FULL,   /* compare all rows, whatever marks exist */
    RF_REPAIR_CANCEL, /* START and FULL are over; what has been found equal stays so */
    RF_REPAIR_PAUSE,
    RF_REPAIR_RESUME,
    RF_REPAIR_CONFIGURE, /* new interval and bandwidth; neither ends a pause */
    RF_REPAIR_ACCEPT_LOSS, /* rebuild lost rows also without partners that are missing, or have lost them as well */
};

struct rf_event {
    enum rf_event_kind kind;
    struct rf_time     now;
    union {
        struct rf_client_op     client;
        struct rf_message       message;
        struct rf_store_done    stored;
        struct rf_view         *view;
        struct rf_clock_verdict clock; /* CLOCK, shard */
        struct {
            enum rf_repair_command command;
            uint64_t               table;    /* START, FULL, CANCEL; 0: all */
            uint64_t interval_us, bandwidth; /* CONFIGURE: as in struct rf_control_config */
        } repair;
        struct rf_map_command topology;
        struct {
            uint64_t id, n; /* the limit, and how many since the last such event */
        } rate;
        struct {
            uint64_t              node;
            bool                  up;             /* ALIVE, LINK */
            enum rf_storage_state storage;        /* STORAGE */
            bool                  is_unreachable; /* ALIVE: as in the effect */
        } peer;
        struct {
            uint32_t           setting;   /* index in rf_control_config.seeds */
            uint32_t           n;         /* 0: the name is not known */
            const char *const *addresses; /* the texts live as long as the machine */
        } seed;
    } as;
};

#define RF_LACKING_MAX 3u

/* What a coordinator has waited for. The time before each response is charged to the replica that sent it, and the time before a timeout to
 * a replica that did not respond. */
struct rf_waits {
    uint64_t began_us;   /* when the coordinator started the operation; monotonic */
    uint64_t disk_us;    /* for this node's storage */
    uint64_t replica_us; /* for replicas on other nodes */
    uint64_t replica;    /* id of the other node with the longest single wait; 0 if none */
    uint64_t longest_us; /* that wait */
};

/* Adds the waits of a later step. */
static inline void rf_waits_add(struct rf_waits *sum, const struct rf_waits *later)
{
    sum->disk_us += later->disk_us;
    sum->replica_us += later->replica_us;
    if (later->longest_us > sum->longest_us) {
        sum->longest_us = later->longest_us;
        sum->replica = later->replica;
    }
}

/* Adds a wait for this node's own storage, or for another node. */
static inline void rf_waits_charge(struct rf_waits *sum, bool is_own, uint64_t node, uint64_t us)
{
    rf_waits_add(sum,
                 is_own ? &(struct rf_waits){.disk_us = us}
                        : &(struct rf_waits){.replica_us = us, .replica = node, .longest_us = us});
}

/* How a client request ended. */
struct rf_reply {
    uint64_t   client;
    enum rf_rc rc;              /* RF_OK, RF_ITEM_NOT_FOUND, RF_QUORUM_UNAVAILABLE, … */
    bool       outcome_unknown; /* failed writes: may have been applied */
    bool       superseded;      /* client-stamped or keyed write lost against a newer version */
    bool       replayed;        /* keyed write: completed under the version of a former request */
    uint8_t    acked;           /* answers got … */
    uint8_t    needed;          /* … and needed, for problem details */
    bool       is_degraded;     /* listing: some range had fewer answers than a backup needs */
    uint8_t gap_causes; /* a failed query: the set of enum rf_gap_cause that replicas have given */
    /* When the operation asked for it and a record was free. Valid until the machine's next step. */
    const struct rf_explain *explain;
    struct rf_row            row; /* GET found: the item. GET of a deleted or expired one, and
                                      writes: version, expiry and flags only. Writes to tables with siblings: all
                                      that the key has now, also when there are too many; VALUE_REFUSED: value =
                                      the plugin's reason; PRECONDITION_FAILED: value = the completions that other tries have left */
    struct rf_version dot; /* writes to tables with siblings: the name of the client's write */
    uint64_t
        next; /* listing: the next step begins at this token, behind row.key; row.value: encoded rows, all living */
    enum rf_page_end end; /* listing */
    /* A listing or a restore has failed: some of the nodes whose answers it lacks, or 0, and their enum rf_store_status. */
    uint8_t         lacking_status[RF_LACKING_MAX];
    uint64_t        lacking[RF_LACKING_MAX];
    struct rf_waits waits; /* all 0 if the operation was rejected before it started */
};

enum rf_effect_kind {
    RF_FX_SEND,      /* message to `node` over the link dialed to it */
    RF_FX_SEND_ADDR, /* control: message to an address (first contact) */
    RF_FX_ANSWER,    /* message back on `message.link` */
    RF_FX_STORE,
    RF_FX_REPLY,    /* shard */
    RF_FX_CHANGED,  /* shard: a key that was read with `watched` may have changed */
    RF_FX_PUBLISH,  /* control: the member set changed; build and hand out a view */
    RF_FX_ALIVE,    /* control: a member died or came back, for the shards */
    RF_FX_STORAGE,  /* control: what a member's storage takes has changed, for the shards */
    RF_FX_CLOCK,    /* control: a new verdict on this node's clock, for the shards */
    RF_FX_REFUSED,  /* control: the cluster refuses this node; text: the reason */
    RF_FX_MOVED,    /* control: a member has a new address */
    RF_FX_CHANGES,  /* control: owners may change within the next seconds, for the shards */
    RF_FX_TOPOLOGY, /* control: the command with this ticket is over; text NULL: the members have agreed; else why not */
    RF_FX_DIFFERS, /* shard: `node` has another map, or places a table in another way; for control */
    RF_FX_ABSENT, /* shard: a restore could go on if the map named the owners that are down; for control */
    RF_FX_TWIN, /* control: another process runs with this node's id; text: its address, or empty */
    RF_FX_GENERATION, /* control: peers know a generation of this node that it never had; it goes on in this
                         one. To be made durable before the effects that follow */
    /* The last effect of a machine, which then stops: */
    RF_FX_TWIN_FIRST, /* control: as TWIN, but the other process was started first: this one must end */
    RF_FX_RAISE, /* control: the cluster knows the node in a generation that its directory does not:
                    make that one durable, doubt the data, and begin anew above it */
};

struct rf_effect {
    enum rf_effect_kind kind;
    uint64_t            node; /* SEND: receiver; ALIVE, STORAGE, MOVED: whom it is about */
    union {
        struct rf_message  message;
        struct rf_store_op store;
        struct rf_reply    reply;
        struct {
            bool up;             /* ALIVE: requests may go to the member */
            bool is_unreachable; /* they may not, although others still hear it */
        };
        enum rf_storage_state   storage;    /* STORAGE */
        uint64_t                generation; /* GENERATION, RAISE */
        uint64_t                ticket;     /* TOPOLOGY */
        struct rf_clock_verdict clock;      /* CLOCK */
        struct {
            uint64_t token;
            bool     any; /* all keys may have: notices may be lost */
        } changed;        /* CHANGED */
    } as;
    const char
        *text; /* SEND_ADDR, TWIN: address; REFUSED: reason. Valid until the machine's next step */
};

/* Space of the caller. A step that would not fit answers RF_MORE with `consumed` events done: carry
 * out the effects and step again with the rest. */
struct rf_effects {
    struct rf_effect *list;
    uint32_t          n;
    uint32_t          max; /* at least RF_EFFECTS_MIN */
    uint32_t          consumed;
    uint64_t          wake_at_us; /* step again by then even without an event; UINT64_MAX: never */
};

#define RF_EFFECTS_MIN 128u

/* Appends an effect whose other bytes are 0; the caller of a step made room. */
struct rf_effect *rf_effect_add(struct rf_effects *effects, enum rf_effect_kind kind);

/* ---- For hosts ---------------------------------------------------------------------------- */

/* Drops the references that the event's maker holds: for hosts, when the step is done. */
void rf_event_drop(const struct rf_event *event);

/* The event that other machines of the node get because of the effect: all shards for ALIVE, STORAGE, CLOCK and CHANGES,
 * control for DIFFERS. Other effects have none. */
struct rf_event rf_event_for_others(const struct rf_effect *effect);

/* Makes the event of a peer's message, which has arrived as one frame.
 * @param frame  the event takes over the reference, also when it fails
 * @param from   id of the sender
 * @param name   hash of the name in the sender's certificate; 0 for messages to a shard
 * @param link   the host's handle, for answers
 * Returns false when the frame cannot be decoded. */
bool rf_event_from_frame(struct rf_blob *frame, uint64_t from, uint64_t name, uint64_t link,
                         struct rf_event *ret_event);

/* The events that wait for a machine's next step. The queue owns their references, and grows. A step takes only a part of many events,
 * so the rest stays where it is: moving it after each step would cost more than the steps. */
struct rf_event_queue {
    struct rf_event *list; /* the oldest one; in `memory` */
    struct rf_event *memory;
    uint32_t         n, cap;
    uint32_t         kept;      /* places for clients' requests, of which … */
    uint32_t         n_clients; /* … so many are taken */
};

/* Keeps places for so many more requests of clients: a client whose request is dropped gets no answer. False without memory. */
bool rf_queue_keep(struct rf_event_queue *queue, uint32_t places);
void rf_queue_give_back(struct rf_event_queue *queue, uint32_t places);
/* Takes over the event's references. A client's request has a place that was kept for it. Without memory another event is
 * dropped, and then counts as a lost message. */
void rf_queue_push(struct rf_event_queue *queue, const struct rf_event *event);
/* As rf_queue_push, without a copy of the whole event: the caller fills in the member of `as` that belongs to the kind. NULL: there is
 * no memory. */
struct rf_event *rf_queue_add(struct rf_event_queue *queue, enum rf_event_kind kind,
                              struct rf_time now);
/* Removes the first n events and drops what they own. */
void rf_queue_consume(struct rf_event_queue *queue, uint32_t n);
void rf_queue_fini(struct rf_event_queue *queue);

#endif
