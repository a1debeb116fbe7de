/* Entries about this node that others pass on, and other processes with its node id. */
#ifndef RF_CORE_CONTROL_GOSSIP_TWIN_H
#define RF_CORE_CONTROL_GOSSIP_TWIN_H

#include "core/control/gossip/members.h"
#include "ring/map_voters.h"

struct rf_control;

/* rf_twin_address fills at most half of the addresses; the others remain for claims. */
#define RF_TWIN_ADDRESSES 32u

struct rf_twin {
    const char *address;    /* asked for its process; NULL: no claim is open */
    uint64_t    generation; /* of the claim */
    uint64_t    due_us;     /* next question */
    uint64_t    until_us;   /* an answer is waited for until then; 0: not asked yet */
    uint64_t    began_us;   /* start of this process */
    uint64_t    seen;       /* the other process that was reported last */
    bool        silent;     /* at the start: nothing is sent before the claim is closed */
    bool        unproven;   /* the claim counts only if a process answers at its address */
    bool        ended;      /* the host is ending this process */
    bool
        unconfirmed; /* at a start with data: too few members have confirmed that it is not from the past */
    uint64_t serve_at_us; /* `unconfirmed` ends then, unless a claim is open; 0: not set yet */
    char     addresses[RF_TWIN_ADDRESSES][RF_ADDR_MAX + 1];
    uint32_t n_addresses;
    uint64_t met
        [RF_VOTERS_MAX]; /* voters with which an exchange is complete, while `unconfirmed` is set */
    uint32_t n_met, n_asked;
};

/* rf_state_load calls this with the node's own entry from the last run. It sets `unconfirmed`, so the node does not serve yet. If
 * the node had another address then, it also opens a claim. */
void rf_twin_stored(struct rf_control *control, const struct rf_member *stored);
/* Takes in the entry of a member, of another one or of this node itself. False as rf_members_merge. */
bool rf_twin_merge(struct rf_control *control, const struct rf_member *member, uint64_t pulse);
/* A heartbeat that another member holds for this node's. */
void rf_twin_beat(struct rf_control *control, uint64_t heartbeat);
/* Our own entry for a generation, with its proof. */
void rf_twin_set_generation(struct rf_control *control, uint64_t generation);
/* While `unconfirmed` is set, the shards have no view and know no member's address. So this turns the last effect, a SEND to `node`,
 * into a SEND_ADDR. When half of `addresses` is in use, the message goes to one of those addresses, which may be another member's. */
void rf_twin_address(struct rf_control *control, uint64_t node);
/* While `unconfirmed` is set: the voter to gossip with next. 0: any member will do. */
uint64_t rf_twin_next_voter(struct rf_control *control);
/* Called when an exchange of gossip with the node is complete. When enough voters were met, it clears `unconfirmed`, unless a claim is open (see twin.c) or a member has a newer
 * map, which may have revoked a client's rights. After three intervals of gossip (at least 1 s) rf_twin_run clears `unconfirmed`
 * without an exchange and without that map, unless a claim is open. */
void rf_twin_exchanged(struct rf_control *control, uint64_t node);
/* May this node serve requests (rule L7 of core/control/streaming/README.md)? */
bool rf_twin_may_serve(const struct rf_control *control);
void rf_twin_run(struct rf_control *control); /* in every step */
/* The random number and the age of this process: the end of a PROBE_ACK about its own node. */
void rf_twin_put(const struct rf_control *control, struct rf_buf *body);
void rf_twin_answer(struct rf_control *control, const struct rf_message *message);
void rf_twin_asked(struct rf_control *control, const struct rf_message *message);

#endif
