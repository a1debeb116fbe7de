/* The control machine's state. Its parts call only downwards: control.c (events) and state.c (what is durable); streaming; repair;
 * topology; gossip; messages.c. */
#ifndef RF_CORE_CONTROL_MACHINE_H
#define RF_CORE_CONTROL_MACHINE_H

#include "base/assert.h"
#include "base/rng.h"
#include "core/control/topology/admission.h"
#include "core/control/topology/calls.h"
#include "core/control/repair/catch_up.h"
#include "core/control/gossip/clock_poll.h"
#include "core/control/gossip/clock_watch.h"
#include "core/control/topology/confirm.h"
#include "core/control/control.h"
#include "core/control/gossip/detector.h"
#include "core/control/topology/forming.h"
#include "core/control/gossip/gossip.h"
#include "core/control/handoff.h"
#include "core/control/topology/maps.h"
#include "core/control/gossip/member_codec.h"
#include "core/control/gossip/members.h"
#include "core/control/streaming/move.h"
#include "core/control/gossip/neighbours.h"
#include "core/control/topology/proposals.h"
#include "core/control/rates.h"
#include "core/control/gossip/reach.h"
#include "core/control/streaming/rebuild.h"
#include "core/control/topology/releases.h"
#include "core/control/repair/repair.h"
#include "core/control/gossip/rollback.h"
#include "core/control/topology/split.h"
#include "core/control/gossip/twin.h"
#include "core/control/topology/upkeep.h"
#include "core/control/repair/witness.h"
#include "core/own_rows.h"
#include "core/request_id.h"
#include "ring/ranges.h"

#define RF_CONTROL_MAGIC 0x4354524cu

/* A row of the node's own state is written as a whole, one write at a time. Writes have numbers: what changes now is durable when the write
 * that begins next is. */
struct rf_state {
    uint64_t hlc;     /* of the row written last */
    uint64_t begun;   /* number of the last write */
    uint64_t done;    /* of the last one that is durable */
    bool     writing; /* that write has not ended */
    bool     changed;
    uint64_t retry_us; /* after a failed write */
    uint64_t began_us; /* when the last write began */
};

struct rf_control {
    uint32_t                 magic;
    struct rf_control_config config;
    struct rf_time           now;
    struct rf_rng            rng;
    uint64_t                 cluster; /* 0: not part of one yet */
    uint64_t                 next_round_us;
    uint32_t                 detector_at; /* entry where its round goes on; RF_NO_MEMBER: done */
    uint8_t                  storage;     /* enum rf_storage_state of this node */
    struct rf_state          state;       /* RF_KEY_CLUSTER */
    struct rf_state          checkpoints; /* RF_KEY_CHECKPOINTS */
    struct rf_control_stats  stats;
    struct rf_commands       commands;
    struct rf_releases       releases;
    struct rf_upkeep         upkeep;
    struct rf_witness        witness;
    struct rf_catch_up       catch_up;
    struct rf_reach          reach;
    struct rf_calls          calls;
    struct rf_split          split;
    struct rf_view
        *view; /* the one that repair and streaming use; one reference, NULL before the first */
    struct rf_buf     *bodies;   /* RF_BODIES_MAX buffers for the messages of a step; borrowed */
    uint32_t           n_bodies; /* that this step has used */
    struct rf_effects *out;
    /* Large parts come last, so that a step touches few pages. */
    struct rf_members     members;
    struct rf_maps        maps;
    struct rf_agree       agree;
    struct rf_confirms    confirms;
    struct rf_clock_watch clock_watch;
    struct rf_rates       rates;
    struct rf_handoff     handoff;
    struct rf_rebuild     rebuild;
    struct rf_move        move;
    struct rf_twin        twin;
    struct rf_rollback    rollback;
    struct rf_repair      repair;
    struct rf_forming     forming;
};

/* The time by which hints and rows are given up because they are old (core/clock.h). */
static inline uint64_t rf_control_confirmed_ms(const struct rf_control *control)
{
    return rf_clock_confirmed_ms(&control->clock_watch.verdict, control->now);
}

/* The durable state has changed. Returns the number of the write that makes the change durable. */
static inline uint64_t rf_state_touch(struct rf_control *control)
{
    rf_assert(control->state.done <= control->state.begun);
    control->state.changed = true;
    return control->state.begun + 1;
}

/* --- messages.c */
/* An empty body buffer for a message of this step; NULL when this step has used them all up. */
struct rf_buf     *rf_control_body(struct rf_control *control);
struct rf_message *rf_control_send(struct rf_control *control, uint64_t node,
                                   enum rf_message_kind kind, const struct rf_buf *body);
/* To whoever is at an address. @param node the member that had it; 0: it is a seed's. @param address valid in this step */
struct rf_message *rf_control_send_to(struct rf_control *control, uint64_t node,
                                      const char *address, enum rf_message_kind kind,
                                      const struct rf_buf *body);
struct rf_message *rf_control_answer(struct rf_control *control, const struct rf_message *request,
                                     enum rf_message_kind kind, const struct rf_buf *body);

/* --- state.c */
/* The members that the last run stored. RF_OK, RF_CORRUPT or RF_NO_MEMORY. */
RF_CHECKED struct rf_result rf_state_load(struct rf_control *control, struct rf_slice state);
/* Begins to write the state if it has changed. */
void rf_state_run(struct rf_control *control);
/* The same for the checkpoints. */
void rf_state_run_checkpoints(struct rf_control *control);
/* An entry of a member has changed. That is written with the next change of the map or of a vote, or after a while: when a rack returns,
 * every node of a large cluster would write all members again for each node of the rack. */
void rf_state_save_members(struct rf_control *control);
/* A write of the state has ended. */
void     rf_state_stored(struct rf_control *control, const struct rf_store_done *done);
uint64_t rf_state_wake_us(const struct rf_control *control);

#endif
