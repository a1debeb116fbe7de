/* Agreement on the next map of the cluster (core/control/topology/README.md): one decision for each epoch. */
#ifndef RF_CORE_CONTROL_TOPOLOGY_AGREE_H
#define RF_CORE_CONTROL_TOPOLOGY_AGREE_H

#include "core/event.h"
#include "format/codec.h"
#include "ring/map_voters.h"

#define RF_AGREE_WITHIN_US 30000000u /* a proposal is given up then */

struct rf_control;

/* This node's vote on the successor of its map. No answer leaves before it is durable. */
struct rf_vote {
    uint64_t epoch; /* of the map that it is about; not the next one: there is no vote yet */
    struct rf_version promised; /* ballots below it are refused */
    struct rf_version accepted; /* hlc 0: none */
    struct rf_buf     map;      /* that was accepted, encoded */
    uint64_t          write;    /* number of the write of the state that makes it durable */
    bool              abstains; /* a former vote of this node may be lost */
};

/* An answer that waits until the vote is durable. */
struct rf_owed {
    uint64_t          node, link;
    uint64_t          write;
    struct rf_version ballot;
    uint8_t           kind;
};

enum rf_proposal_phase { RF_PROPOSAL_NONE, RF_PROPOSAL_PREPARE, RF_PROPOSAL_ACCEPT };

struct rf_proposal {
    uint8_t  phase;
    uint16_t yes;     /* bit i: voter i has agreed in this phase */
    bool     resting; /* until due_us, because another proposer was ahead */
    uint32_t tries;
    /* The operator's command; ticket 0: there is none. It is carried out on the map that a majority of the voters has,
     * so it does not matter which node gets it. */
    struct rf_map_command command;
    uint64_t              epoch;
    uint64_t              before,
        after; /* rf_maps_subject of the command: in the present map, and in the proposed one */
    struct rf_buf own;   /* the proposed map, encoded; empty: the command is not carried out yet */
    struct rf_buf value; /* what is voted on: that, or a map that a voter had accepted before */
    struct rf_version ballot; /* of this round */
    struct rf_version seen;   /* the highest one with an accepted map */
    uint64_t          due_us; /* next try; the questions go out again */
    uint64_t          until_us;
};

struct rf_agree {
    struct rf_vote     vote;
    struct rf_proposal proposal;
    struct rf_owed     owed[RF_VOTERS_MAX];
    uint32_t           n_owed;
    uint32_t           round; /* the highest one that this node knows, of any proposer */
};

/* Have more than half of n voters agreed? Bit i: voter i has. */
static inline bool rf_is_majority(uint16_t yes, uint32_t n)
{
    uint32_t n_yes = 0;
    for (uint32_t i = 0; i < n; i++) {
        n_yes += (yes >> i & 1) != 0;
    }
    return n_yes > n / 2;
}

/* Does this node propose a map now? It proposes one at a time. */
bool rf_agree_is_busy(const struct rf_control *control);
/* @param next the successor of this node's map; not taken over. */
void rf_agree_propose(struct rf_control *control, const struct rf_map *next);
/* Carries out an operator's command, and reports its end. @param until_us when it is given up */
void rf_agree_command(struct rf_control *control, const struct rf_map_command *command,
                      uint64_t until_us);
/* A question to this node as a voter, and the answer of a voter. The reader is behind the head of the body. */
void rf_agree_question(struct rf_control *control, const struct rf_message *message, uint8_t kind,
                       uint64_t epoch, struct rf_reader *reader);
void rf_agree_answer(struct rf_control *control, const struct rf_message *message, uint8_t kind,
                     uint64_t epoch, struct rf_reader *reader);
/* This node has lost its state, and perhaps a vote about the map of this epoch: it does not vote on it again. */
void rf_agree_abstain(struct rf_control *control, uint64_t epoch);
/* The node has a new map: votes and proposals on it are over. */
void rf_agree_map(struct rf_control *control);
/* The state is durable up to the write of this number. */
void     rf_agree_stored(struct rf_control *control, uint64_t write);
void     rf_agree_run(struct rf_control *control);
uint64_t rf_agree_wake_us(const struct rf_control *control);
void     rf_agree_put_state(const struct rf_vote *vote, struct rf_buf *buf);
/* RF_OK, RF_CORRUPT or RF_NO_MEMORY. */
RF_CHECKED struct rf_result rf_agree_get_state(struct rf_control *control,
                                               struct rf_reader  *reader);
void                        rf_agree_fini(struct rf_control *control);

#endif
