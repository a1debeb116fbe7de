/* Entries about this node that others pass on, and other processes with its node id. */
#ifndef RF_CORE_CONTROL_GOSSIP_TWIN_H
#define RF_CORE_CONTROL_GOSSIP_TWIN_H

#include "core/control/gossip/members.h"
#include "ring/map_voters.h"

struct rf_control;

/* rf_twin_address fills at most half of the addresses; the others remain for claims. */
#define RF_TWIN_ADDRESSES 32u

struct rf_twin {
    const char *address;     /* asked for its process; NULL: no claim is open */
    uint64_t    generation;  /* of the claim */
    uint64_t    due_us;      /* next question */
    uint64_t    until_us;    /* an answer is waited for until then; 0: not asked yet */
    uint64_t    began_us;    /* start of this process */
    uint64_t    seen;        /* the other process that was reported last */
    bool        silent;      /* at the start: nothing is sent before the claim is closed */
    bool        unproven;    /* the claim counts only if a process answers at its address */
    bool        ended;       /* the host is ending this process */
    bool        is_starting; /* a node with data has no view yet, and serves nothing */
    bool        is_informed; /* it has met enough voters to have the newest map */
    uint64_t    serve_at_us; /* `is_starting` ends then, unless a claim is open; 0: not set yet */
    char        addresses[RF_TWIN_ADDRESSES][RF_ADDR_MAX + 1];
    uint32_t    n_addresses;
    uint64_t    met
        [RF_VOTERS_MAX]; /* voters with which an exchange is complete, while `is_starting` is set */
    uint32_t n_met, n_asked;
    uint32_t n_helped; /* questions to voters about the other process; they take turns */
    uint64_t relay_node, relay_link; /* the last process for which this node has probed its twin */
};

/* rf_state_load calls this with the node's own entry from the last run. It sets `is_starting`, so the node does not serve yet. If
 * the node had another address then, it also opens a claim. */
void rf_twin_stored(struct rf_control *control, const struct rf_member *stored);
/* Takes in the entry of a member, of another one or of this node itself. False as rf_members_merge. */
bool rf_twin_merge(struct rf_control *control, const struct rf_member *member, uint64_t pulse);
/* A heartbeat that another member holds for this node's. */
void rf_twin_beat(struct rf_control *control, uint64_t heartbeat);
/* Our own entry for a generation, with its proof. */
void rf_twin_set_generation(struct rf_control *control, uint64_t generation);
/* While `is_starting` is set, the shards have no view and know no member's address. So this turns the last effect, a SEND to `node`,
 * into a SEND_ADDR. When half of `addresses` is in use, the message goes to one of those addresses, which may be another member's. */
void rf_twin_address(struct rf_control *control, uint64_t node);
/* While `is_starting` is set: the voter to gossip with next. 0: any member will do. */
uint64_t rf_twin_next_voter(struct rf_control *control);
/* Called when an exchange of gossip with the node is complete. */
void rf_twin_exchanged(struct rf_control *control, uint64_t node);
/* In every step. Clears `is_starting` when the directory is confirmed (rollback.h), enough voters were met, and no member has a newer
 * map, which may have revoked a client's rights. When the wait is over, only an open claim or a confirmation under way keeps it set. */
void rf_twin_end_start(struct rf_control *control, bool is_confirmed, bool is_confirming);
/* Has the node waited for the other members for three intervals of gossip, and at least one second? */
bool rf_twin_has_waited(const struct rf_control *control);
/* A witness has a checkpoint of this generation that the directory lacks. Opens a claim that ends the run.
 * @param known the witness's entry for this node, at whose address another process may run */
void rf_twin_from_backup(struct rf_control *control, const struct rf_member *known,
                         uint64_t generation);
/* Is a claim open that will end this run, whether or not another process answers? */
bool rf_twin_is_superseded(const struct rf_control *control);
/* May this node have a view, and serve requests? It may not count towards quorums yet: see rf_control_counts. */
bool rf_twin_may_serve(const struct rf_control *control);
void rf_twin_run(struct rf_control *control); /* in every step */
/* The random number and the age of this process: the end of a PROBE_ACK about its own node. */
void rf_twin_put(const struct rf_control *control, struct rf_buf *body);
void rf_twin_answer(struct rf_control *control, const struct rf_message *message);
/* A member probes its own id here. Passes the probe on to the process that this node knows under that id, because the two may not reach
 * each other. @param target the member's entry, or NULL */
void rf_twin_relay(struct rf_control *control, const struct rf_message *probe,
                   const struct rf_node_entry *target);
/* Passes a PROBE_ACK back, if it answers such a probe. */
void rf_twin_relay_answer(struct rf_control *control, const struct rf_message *answer);
void rf_twin_asked(struct rf_control *control, const struct rf_message *message);

#endif
