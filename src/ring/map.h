/* The map of a cluster: who owns tokens, who gets and who gives up some, numbered by *epochs* (core/control/topology/README.md). The
 * members agree on each next map, so all maps of one epoch are equal. Pure functions. Thread: any. Blocks: no. */
#ifndef RF_RING_MAP_H
#define RF_RING_MAP_H

#include "base/buf.h"
#include "ring/features.h"
#include "ring/member.h"

#define RF_MAP_MAX 16384u /* members of a map, with those that have LEFT */

/* A change that an operator has planned for a member, and not committed yet. */
enum rf_map_plan {
    RF_PLAN_NONE,
    RF_PLAN_JOIN,    /* a JOINING member gets tokens */
    RF_PLAN_LEAVE,   /* an owner, dead or alive, gives up its tokens and leaves for good */
    RF_PLAN_REPLACE, /* a JOINING member gets the tokens of `instead_of`, which leaves for good */
};

struct rf_map_member {
    uint64_t node;
    uint64_t instead_of; /* planned REPLACE, or ARRIVING in the place of a node: its id; else 0 */
    uint8_t  state;      /* enum rf_member_state */
    uint8_t  plan;       /* enum rf_map_plan */
    bool     silent;     /* has no vote: the cluster went on without it (ring/map_voters.h) */
    uint16_t vnodes;
    char     name[RF_NAME_MAX + 1];
    char     rack[RF_NAME_MAX + 1];
    char     tokens_of
        [RF_NAME_MAX +
         1]; /* the name from which its tokens follow; who replaces a node keeps its tokens */
};

/* Members without tokens are in the map only while something is planned for them. Those that have LEFT stay, so that
 * their ids never return. Two members may have one name only if one of them is LEAVING or has LEFT. */
struct rf_map {
    uint64_t epoch;    /* 1: the first map; 0: there is none yet */
    uint64_t layout;   /* epoch of the last map that has changed owners: requests carry it */
    uint32_t features; /* ring/features.h: all members have them */
    uint64_t secret;   /* a hash of cluster.hash_secret_file's hash */
    uint32_t n;
    struct rf_map_member *members; /* in the order in which they came */
    uint32_t              n_tables;
    struct rf_map_table  *tables; /* ring/map_tables.h: in the order in which they came */
    uint32_t              n_rights;
    struct rf_map_right  *rights; /* ring/map_rights.h: roles and tokens */
    struct rf_map_share
        *share; /* ring/map_pool.h: owns all that, and nobody may change it; NULL: not shared */
};

void                        rf_map_fini(struct rf_map *map);
RF_CHECKED struct rf_result rf_map_copy(const struct rf_map *map, struct rf_map *ret_map);
void                        rf_map_encode(struct rf_buf *buf, const struct rf_map *map);
/* RF_OK, RF_CORRUPT (structure, or a map that breaks a rule above), RF_WRONG_VERSION (of a cluster older than 0.4.0) or RF_NO_MEMORY. */
RF_CHECKED struct rf_result rf_map_decode(struct rf_slice bytes, struct rf_map *ret_map);
/* Also reads the map of a cluster older than 0.4.0, which a node must convert before it uses it (ring/map_convert.h). */
RF_CHECKED struct rf_result rf_map_decode_any(struct rf_slice bytes, struct rf_map *ret_map);
uint64_t                    rf_map_digest(const struct rf_map *map);

const struct rf_map_member *rf_map_find(const struct rf_map *map,
                                        uint64_t             node); /* NULL: not there */
/* "?": the map has no such member. */
const char *rf_map_name(const struct rf_map *map, uint64_t node);
/* An owner as the map has it, with the member's id, name, rack and vnodes. */
struct rf_map_member rf_map_owner(const struct rf_member *member);
/* Can the node never return? It has left for good, or another one has its name now, because its disk was lost. */
bool rf_map_is_gone(const struct rf_map *map, uint64_t node);
/* The member whose name this is: no other node can have it, unless that one is lost. Those that can never return have no
 * name any more. NULL: the name is free, or belongs to a node without tokens, which is in no map. */
const struct rf_map_member *rf_map_by_name(const struct rf_map *map, const char *name);
/* Is a step under way: are there members ARRIVING or LEAVING, or tables that get other owners or quorums? */
bool rf_map_is_moving(const struct rf_map *map);
/* Does the member get back the tokens of a disk that is lost? */
bool rf_map_has_returned(const struct rf_map *map, const struct rf_map_member *member);
/* A number for who owns data, and for what is planned or under way. Votes, rights and definitions of tables do not count. */
uint64_t rf_map_plan_digest(const struct rf_map *map);
/* Fills in what the map decides about a member: state, vnodes, rack and tokens_of. A member that is not in the map is
 * JOINING. */
void rf_map_fill(const struct rf_map *map, struct rf_member *member);

/* ---- The next map. Each function makes `map` its own successor (epoch + 1), or leaves it as it is and returns the
 * reason, a sentence for operators. NULL: done. */

/* Plans a change. @param member the one that changes: node, name, rack and vnodes count
 * @param instead_of REPLACE: the owner whose tokens it gets; else 0 */
const char *rf_map_plan(struct rf_map *map, enum rf_map_plan plan,
                        const struct rf_map_member *member, uint64_t instead_of);
/* A member that is not in the map, and so owns nothing, leaves for good, at once. @param member as for rf_map_plan */
const char *rf_map_forget(struct rf_map *map, const struct rf_map_member *member);
/* All planned changes become one step: members are ARRIVING and LEAVING. */
const char *rf_map_commit(struct rf_map *map);
/* The step is done: who was ARRIVING is NORMAL, who was LEAVING has LEFT. */
const char  *rf_map_finish(struct rf_map *map);
typedef bool rf_map_is_down(void *context, uint64_t node);
/* Drops the step under way, or else all planned changes. Members that get back the data of a lost disk go on, if they are
 * up. Of those that are down, the former id is an owner again that is down, as before their return: it can be removed or
 * replaced.
 * @param is_down called with `context` and the id of a member */
const char *rf_map_cancel(struct rf_map *map, rf_map_is_down *is_down, void *context);
/* A member has returned under its name with an empty disk, and so with a new id. It gets its tokens back at once, if
 * it had any, also while other changes are planned or under way. The former id never returns.
 * @param member the new id, with name, rack and vnodes  @param lost the former id */
const char *rf_map_return(struct rf_map *map, const struct rf_map_member *member, uint64_t lost);

#endif
