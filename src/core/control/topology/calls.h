/* Calls: a cluster finds a member that has lost its disk, and whose seeds do not lead back to it.
 *
 * A node with an empty directory cannot tell whether it is the first of a new cluster. So voters call the addresses of members
 * that are missing or have just left, and a node waits for such a call before it founds a cluster. When the call comes too late,
 * the second cluster stops serving. */
#ifndef RF_CORE_CONTROL_TOPOLOGY_CALLS_H
#define RF_CORE_CONTROL_TOPOLOGY_CALLS_H

#include <stdbool.h>

#include "ring/member.h"

struct rf_control;
struct rf_message;

#define RF_DEPARTED_MAX 4u
#define RF_DEPARTED_US UINT64_C(3600000000) /* for so long a departed member is called */

struct rf_departed {
    struct rf_member member;
    uint64_t         until_us; /* it is called until then */
};

struct rf_calls {
    struct rf_departed departed[RF_DEPARTED_MAX]; /* the latest ones */
    uint32_t           n_departed; /* ever; modulo RF_DEPARTED_MAX, the place of the next one */
    uint32_t           next;       /* the member with which the next round begins */
    uint64_t           began_us;   /* the machine's first step */
    uint64_t           gossip_us;  /* when gossip last came before it had a cluster; 0: none has */
    uint64_t           called_us;  /* when the last call came; 0: none has */
    char               caller[RF_ADDR_MAX + 1]; /* its address */
    char rival[RF_NAME_MAX + 1]; /* it came after this node had got a cluster; else empty */
    bool had_rival;              /* in the run before this one; durable */
};

static inline uint32_t rf_calls_n_departed(const struct rf_calls *calls)
{
    return calls->n_departed < RF_DEPARTED_MAX ? calls->n_departed : RF_DEPARTED_MAX;
}

void rf_calls_run(struct rf_control *control); /* in every step */
/* Makes the body of a call; NULL: the node cannot introduce itself. */
typedef struct rf_buf *rf_introduction(struct rf_control *control);
/* At each round of gossip. */
void rf_calls_round(struct rf_control *control, rf_introduction *introduction);
/* A new map is in use, and the member table still has those that leave with it. */
void rf_calls_note_departed(struct rf_control *control);
void rf_calls_link_broke(struct rf_control *control, uint64_t node);
/* A message has come from a node that is no member. A voter that has just started calls only when it has met another member, or has
 * waited in vain. Until then its gossip tells a node without a cluster to wait for that call. */
void rf_calls_note_stranger(struct rf_control *control, const struct rf_message *message);
/* A member of a cluster that is not this node's calls it by its name. */
void rf_calls_answer(struct rf_control *control, const struct rf_member *caller);
/* The address of a member that has called lately, and is to be asked for admission. NULL: there is none. */
const char *rf_calls_caller(const struct rf_control *control);
/* Must the node wait for a call before it serves, because one came in its last run? */
bool rf_calls_hold_back(const struct rf_control *control);
/* Has this node run for so long without a call that no running cluster misses it? */
bool rf_calls_are_over(const struct rf_control *control);

#endif
