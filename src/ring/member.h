/* A cluster member as gossip spreads it. Heartbeats and liveness are not part of it: they live in
 * tables beside the ring and never change a ring's digest. */
#ifndef RF_RING_MEMBER_H
#define RF_RING_MEMBER_H

#include <stdint.h>

#include "base/name.h"

#define RF_ADDR_MAX 95u /* "host:port" */
#define RF_NO_ADDR "-"  /* of an owner that gossip does not know, such as a replaced node */
#define RF_MEMBERS_MAX 4096u
#define RF_VNODES_MAX 4096u /* of a member */

enum rf_member_state {
    RF_MEMBER_JOINING = 1, /* known, coordinates, owns no tokens */
    RF_MEMBER_NORMAL = 2,  /* owns its tokens */
    RF_MEMBER_LEFT = 3,    /* gone for good; kept so that its id stays known */
    /* While owners change (core/control/topology/README.md): */
    RF_MEMBER_ARRIVING = 4, /* gets its tokens */
    RF_MEMBER_LEAVING = 5,  /* gives up its tokens */
};

struct rf_member {
    uint64_t node;       /* random id, made at the node's first start; its low 8 bits are 0 */
    uint64_t generation; /* +1 at each start */
    uint64_t version;    /* of this entry within the generation; the higher one wins */
    uint64_t proof;      /* of generation and peer_addr: the node itself can make and check it */
    uint8_t  state;      /* enum rf_member_state */
    uint16_t vnodes;
    char     name[RF_NAME_MAX + 1];
    char     rack[RF_NAME_MAX + 1];      /* with its region: base/regions.h */
    char     tokens_of[RF_NAME_MAX + 1]; /* its tokens follow from this name; empty: from its own */
    char     peer_addr[RF_ADDR_MAX + 1];
    char     client_addr[RF_ADDR_MAX + 1];
};

/* Does a member in this state own tokens before the change under way (group 0), or after it (group 1)? */
static inline bool rf_state_owns(uint8_t state, uint32_t group)
{
    return state == RF_MEMBER_NORMAL ||
           state == (group == 0 ? RF_MEMBER_LEAVING : RF_MEMBER_ARRIVING);
}

static inline bool rf_member_has_tokens(const struct rf_member *member)
{
    return member->state == RF_MEMBER_NORMAL || member->state == RF_MEMBER_ARRIVING ||
           member->state == RF_MEMBER_LEAVING;
}

#endif
