/* The member table: one entry per node, sorted by name, with its liveness as this node sees it. Gossip, the
 * detector, the first start, twins and hints work on it and do not know each other's state. */
#ifndef RF_CORE_CONTROL_GOSSIP_MEMBERS_H
#define RF_CORE_CONTROL_GOSSIP_MEMBERS_H

#include "core/control/gossip/member_pool.h"
#include "core/event.h"
#include "format/codec.h"
#include "ring/map.h"

#define RF_RECENT_MAX 8u /* changed entries that ride along with every exchange of gossip */

enum rf_probe_state { RF_PROBE_NONE, RF_PROBE_WAITING };

/* How far a member's data directory had got (rollback.h). Only that directory can make the proof. */
struct rf_checkpoint {
    uint64_t number, proof;
};

struct rf_node_entry {
    struct rf_shared_member *shared; /* one reference */
    uint64_t node; /* as in `shared`: look-ups by id need not wait for that memory */
    uint64_t probe_until_us;
    uint64_t hint_retry_us; /* its hints wait until then */
    uint64_t map_used;      /* epoch of the map with which it serves requests, or a lower one */
    struct rf_checkpoint checkpoint;       /* its newest one; number 0: none is known */
    uint64_t             checkpoint_write; /* number of the write that stores it */
    /* What it has said about its release (releases.h), and in which generation; all 0: nothing yet. */
    uint32_t release, features, release_generation;
    uint32_t hint_failures; /* of the delivery of its hints, in a row */
    uint32_t doubted; /* since when its link is in doubt (reach.h): rf_pulse_time; 0: it is not */
    uint8_t  n_unanswered;   /* probes since then */
    bool     is_unreachable; /* it is alive, and does not answer this node */
    uint8_t  probe;          /* enum rf_probe_state */
    bool     alive;
    bool     link_broke; /* and no message has come from it since */
};

/* What each exchange of gossip reads and writes of all members: in small arrays of its own, because with 1,200 members most of the time
 * is spent on waiting for memory. */
struct rf_pulses {
    uint32_t *list;    /* heartbeat x 4 + enum rf_storage_state at that time */
    uint32_t *changed; /* when the heartbeat last moved: rf_pulse_time */
    uint8_t  *watched; /* RF_WATCHED_…; not 0: a newer heartbeat changes the member's state */
    uint8_t  *news;    /* RF_NEWS_*: changes that the shards have not got yet */
};

#define RF_WATCHED_ASKED 1u /* the member is asked about */
#define RF_WATCHED_NEVER 2u /* it is never asked about: it is dead, or is this node */

#define RF_NEWS_ALIVE 1u
#define RF_NEWS_STORAGE 2u
#define RF_NEWS_MOVED 4u

#define RF_PULSE_MAX UINT32_MAX /* after 34 years with a heartbeat per second */

/* The time of the monotonic clock in 65,536 us. Differences of up to 8 years are right. */
static inline uint32_t rf_pulse_time(uint64_t mono_us)
{
    return (uint32_t)(mono_us >> 16);
}

struct rf_members {
    struct rf_node_entry  *entries; /* sorted by name */
    struct rf_pulses       pulses;  /* in the same order */
    uint32_t               n, cap;
    uint64_t               now_us;   /* of this step; the monotonic clock */
    uint64_t               set_hash; /* equal member sets, equal hash; heartbeats not included */
    const struct rf_map   *map;      /* borrowed; decides about state and tokens of the members */
    struct rf_member_pool *pool;
    bool                   own_pool;
    /* Hash tables by node id and by hash of the name: index into entries + 1, 0: free. Made again at the first look-up
     * after a change; index_cap 0: stale. */
    uint16_t *by_node, *by_hash;
    uint32_t  index_cap, index_room;
    uint32_t  self;                  /* index of our own entry; RF_NO_MEMBER before admission */
    uint64_t  recent[RF_RECENT_MAX]; /* node ids of entries that changed last */
    uint32_t  n_recent;
    uint64_t  recent_us;    /* when the last one of them has changed */
    uint32_t  n_news;       /* entries of which the shards do not know everything */
    bool      changed;      /* what views show of them: to be published */
    bool      unsaved;      /* anything: to be stored */
    uint64_t  newest_epoch; /* the highest epoch of a map that another member has */
    uint64_t  gossips_with; /* since the last round, without an answer yet; 0: nobody */
};

/* @param pool shared with others; NULL: an own one. False without memory. */
bool rf_members_init(struct rf_members *members, struct rf_member_pool *pool);
void rf_members_fini(struct rf_members *members);
/* Every invariant. */
void rf_members_check(const struct rf_members *members);

/* NULL: there is none. Valid until the next change. */
struct rf_node_entry *rf_members_by_name(const struct rf_members *members, const char *name);
struct rf_node_entry *rf_members_by_node(struct rf_members *members, uint64_t node);
struct rf_node_entry *rf_members_by_name_hash(struct rf_members *members, uint64_t hash);
/* As rf_members_by_node, without renewing a stale index. */
struct rf_node_entry *rf_members_find(const struct rf_members *members, uint64_t node);
/* The member in a slot of that index; any number names one. Unlike its place in the table, a member's slot seldom changes when others join. */
struct rf_node_entry *rf_members_at_slot(struct rf_members *members, uint64_t slot);

static inline const struct rf_member *rf_entry_member(const struct rf_node_entry *entry)
{
    return &entry->shared->member;
}

static inline bool rf_entry_is_reachable(const struct rf_node_entry *entry)
{
    return entry->alive && !entry->is_unreachable;
}

/* Heartbeat x 4 and the state of the node's storage at that time: who has the newer heartbeat knows the newer
 * state. */
static inline uint32_t *rf_members_pulse(const struct rf_members    *members,
                                         const struct rf_node_entry *entry)
{
    return &members->pulses.list[entry - members->entries];
}

static inline enum rf_storage_state rf_members_storage(const struct rf_members *members,
                                                       uint32_t                 index)
{
    return (enum rf_storage_state)(members->pulses.list[index] & 3);
}

/* There is a new map. Members that have left for good leave the table, and those whose name belongs to another node
 * now. False without memory: to be repeated. */
bool rf_members_use_map(struct rf_members *members, const struct rf_map *map);
/* Takes in an entry of another node if it is new or newer; entries may move. False when the name or the id belongs to
 * another member, when the node has left for good, or without memory. */
bool rf_members_merge(struct rf_members *members, const struct rf_member *member, uint64_t pulse);
/* Our own entry, new or changed. False without memory. */
bool rf_members_put_own(struct rf_members *members, const struct rf_member *member);
/* Makes room for so many entries. False without memory. */
bool rf_members_reserve(struct rf_members *members, uint32_t cap);
/* An entry of the stored state, whose name is not in the table yet. False without memory. */
bool rf_members_load(struct rf_members *members, const struct rf_member *member, bool own);
/* The same without decoding, if the pool has the next entry of the reader, as that of another node than `self`, and its name is
 * above all in the table. False: nothing has changed. */
bool rf_members_load_known(struct rf_members *members, struct rf_reader *reader, uint64_t self);
/* A heartbeat of another node; a newer one shows that it is alive. */
void rf_members_beat(struct rf_members *members, struct rf_node_entry *entry, uint64_t pulse);
/* What the storage of a node takes, this one included: enum rf_storage_state. */
void rf_members_set_storage(struct rf_members *members, struct rf_node_entry *entry,
                            uint8_t storage);
/* This node begins to ask about the member, or ends that. */
void rf_members_set_probe(struct rf_members *members, struct rf_node_entry *entry,
                          enum rf_probe_state probe);
/* The verdict on a member. The shards get it at the end of the step, or of a later one when the effects are full:
 * one message can bring back all members at once. */
void rf_members_set_alive(struct rf_members *members, struct rf_node_entry *entry, bool alive);
/* The same for a member that is alive. */
void rf_members_set_unreachable(struct rf_members *members, struct rf_node_entry *entry,
                                bool is_unreachable);

/* Is the member alive? Node 0 stands for the missing peer of a range with one replica, and always is. */
bool rf_members_can_answer(struct rf_members *members, uint64_t node);
/* … and does it answer this node? */
bool rf_members_is_reachable(struct rf_members *members, uint64_t node);
/* Advances this node's heartbeat. */
void rf_members_beat_self(struct rf_members *members);

#endif
