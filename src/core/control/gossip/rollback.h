/* Rollback detection: is this node's data directory the one with which it last acknowledged writes?
 *
 * A node numbers the progress of its directory with checkpoints, and a few other members, its witnesses, remember the newest one. A witness
 * that remembers a checkpoint which the directory lacks proves that the directory is from a backup. A node counts towards no quorum until
 * enough witnesses have found no such proof, and have stored a checkpoint of its present run. README.md has the rules. */
#ifndef RF_CORE_CONTROL_GOSSIP_ROLLBACK_H
#define RF_CORE_CONTROL_GOSSIP_ROLLBACK_H

#include "core/control/gossip/members.h"
#include "ring/map_voters.h"

struct rf_control;

#define RF_REGION_WITNESSES 3u /* in a node's own region, if that has so many owners */

/* A witness of this node, and what it has answered. The list includes the node itself if it is a voter or one of its region's witnesses. */
struct rf_rollback_witness {
    uint64_t node;
    uint64_t known;      /* the newest checkpoint of this node that it has */
    bool     is_durable; /* it has stored `known` */
    bool     is_voter;
    bool     is_near;      /* it is in this node's region */
    bool     has_answered; /* since this node last lost contact with it */
    bool     is_confirmed; /* its own directory is confirmed */
    /* Releases before 0.5.0 keep no checkpoints. A complete exchange of gossip takes the place of their answer. */
    bool is_old_release, has_gossiped;
    /* The link on which it has last begun an exchange of gossip, for a node that cannot dial it. */
    bool     has_link;
    uint64_t link;
};

struct rf_rollback {
    struct rf_rollback_witness witnesses[RF_VOTERS_MAX + RF_REGION_WITNESSES];
    uint32_t                   n_witnesses;
    uint64_t                   epoch; /* of the map from which the witnesses were chosen */
    /* Checkpoints of this node: generation x 2^32 + a counter. */
    uint64_t base;        /* the newest one of earlier runs that the directory has */
    uint64_t first;       /* the first one of this run; 0: there is none yet */
    uint64_t newest;      /* it is being stored, unless it equals `announced` */
    uint64_t announced;   /* the newest durable one; only this may be sent */
    uint64_t write;       /* number of the write that stores `newest` */
    uint64_t advanced_us; /* when `newest` was made */
    uint64_t ask_us;      /* when witnesses that lag behind are asked next */
    uint64_t backoff_us;  /* the pause after that */
    bool     has_writes;  /* the store has taken writes since `newest` was made */
    bool     is_stopping; /* the next checkpoint may be the last one of this run */
    bool     is_unsaved;  /* checkpoints of other members have changed since the last write */
    bool     is_confirmed;
    bool     is_from_backup; /* a witness has proven it; twin.c ends the run */
    /* Acknowledged writes may be missing at the end of the log, so the replica must catch up first (repair/catch_up.h). Durable. */
    bool must_catch_up;
    bool counts; /* rf_control_counts as of the last view */
};

/* Call it after the members are loaded. RF_OK or RF_WRONG_VERSION. @param row RF_KEY_CHECKPOINTS as the last run left it, or empty */
RF_CHECKED struct rf_result rf_rollback_load(struct rf_control *control, struct rf_slice row);
/* Appends the value of RF_KEY_CHECKPOINTS. */
void rf_rollback_encode(const struct rf_control *control, struct rf_buf *buf);
void rf_rollback_run(struct rf_control *control); /* in every step */
/* When rf_rollback_run has something to do without an event; UINT64_MAX: never. */
uint64_t rf_rollback_wake_us(const struct rf_control *control);
/* RF_MSG_CHECKPOINT, RF_MSG_CHECKPOINT_ACK, or an RF_MSG_UNKNOWN_KIND for which rf_rollback_is_answer holds.
 * Returns the epoch of the sender's map, or 0 if the message does not have it. */
uint64_t rf_rollback_message(struct rf_control *control, const struct rf_message *message);
/* Does this RF_MSG_UNKNOWN_KIND answer an RF_MSG_CHECKPOINT? */
bool rf_rollback_is_answer(const struct rf_message *message);
/* The link to the member broke, or it has been dead. It is asked again: either side may have been rolled back meanwhile. */
void rf_rollback_lost_contact(struct rf_control *control, uint64_t node);
/* A member begins an exchange of gossip. */
void rf_rollback_note_link(struct rf_control *control, const struct rf_message *message);
/* An exchange of gossip with the member is complete. */
void rf_rollback_gossiped(struct rf_control *control, uint64_t node);
/* A witness of an earlier release with which this node must still gossip; 0: there is none. */
uint64_t rf_rollback_next_partner(struct rf_control *control);
/* An operator accepts the loss of whatever the directory may lack, so the node stops waiting for witnesses. */
void rf_rollback_accept(struct rf_control *control);
/* Have the witnesses just found the directory in order, so that it will be confirmed as soon as they have stored a checkpoint? */
bool rf_rollback_is_confirming(const struct rf_control *control);
/* May the node vote on maps, and give its rows to other members? */
bool rf_rollback_is_confirmed(const struct rf_control *control);

#endif
