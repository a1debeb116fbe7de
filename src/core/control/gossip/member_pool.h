/* Immutable member entries, shared by reference count: equal members are one object. A control
 * machine keeps pointers (1,200 members: 58 KB instead of 480 KB), and the simulator lets all its
 * control machines share one pool, which has their maps, too. Thread: one for a pool. Blocks: no. */
#ifndef RF_CORE_CONTROL_GOSSIP_MEMBER_POOL_H
#define RF_CORE_CONTROL_GOSSIP_MEMBER_POOL_H

#include "base/rc.h"
#include "ring/map_pool.h"

struct rf_member_pool;

#define RF_SUMMARY_MAX 32u /* bytes */

struct rf_shared_member {
    struct rf_shared_member *next;      /* in its bucket */
    uint64_t                 hash;      /* of the whole entry: summed up in a set's hash */
    uint64_t                 name_hash; /* how digests name it */
    uint64_t      fits;  /* digest of a map that places the member as it is here, or 0; members.c */
    struct rf_buf bytes; /* rf_member_encode */
    uint8_t       summary[RF_SUMMARY_MAX]; /* as in digests: name hash, generation, version, tie */
    uint32_t      summary_size;
    uint32_t      tie;
    uint32_t      refs;
    struct rf_member member;
};

#define RF_BODIES_MAX 8u

/* The machines of a pool never run at the same time, so they share working memory, too. */
struct rf_pool_space {
    struct rf_buf bodies[RF_BODIES_MAX]; /* of the messages of the last step */
};

/* Node ids are random, but not in their low bits. */
static inline uint64_t rf_node_hash(uint64_t node)
{
    return (node >> 8) * 0x9e3779b97f4a7c15u >> 32;
}

/* NULL without memory. */
struct rf_member_pool *rf_member_pool_new(void);
/* Every reference must have been dropped. NULL is allowed. */
void                  rf_member_pool_free(struct rf_member_pool *pool);
struct rf_map_pool   *rf_member_pool_maps(struct rf_member_pool *pool);
struct rf_pool_space *rf_member_pool_space(struct rf_member_pool *pool);

/* The object equal to the member, with one more reference; NULL without memory. */
struct rf_shared_member *rf_member_pool_take(struct rf_member_pool  *pool,
                                             const struct rf_member *member);
/* An object that fits the map with this digest and whose bytes the slice begins with, with one more reference; NULL: there is none. */
struct rf_shared_member *rf_member_pool_find(struct rf_member_pool *pool, struct rf_slice bytes,
                                             uint64_t map_digest);
/* Does the slice begin with the bytes of the member? */
bool rf_member_begins(struct rf_slice bytes, const struct rf_shared_member *shared);
void rf_member_pool_drop(struct rf_member_pool *pool, struct rf_shared_member *shared);

uint64_t rf_member_name_hash(const char *name);

/* Decides between entries of one generation and version that differ: the larger tie wins,
 * everywhere. That happens when a node, or another process with its id, has come back without
 * the entries that it made before. Different peer addresses are no tie: they may be two processes, of which
 * one ends (twin.c). */
/* > 0: an entry with this generation, version and tie is newer than ours; 0: it is ours. */
int rf_member_order(uint64_t generation, uint64_t version, uint32_t tie,
                    const struct rf_shared_member *mine);
/* As rf_member_order, for a whole entry. */
int rf_member_compare(const struct rf_member *theirs, const struct rf_shared_member *mine);

#endif
