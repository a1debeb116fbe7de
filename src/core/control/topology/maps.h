/* The map of the cluster at one node: the present one, how a newer one gets here, and what a command makes of it.
 *
 * Body of RF_MSG_MAP and RF_MSG_MAP_ACK: u8 enum rf_map_message, u64 cluster, varint epoch, and then what the kind
 * needs. */
#ifndef RF_CORE_CONTROL_TOPOLOGY_MAPS_H
#define RF_CORE_CONTROL_TOPOLOGY_MAPS_H

#include "core/control/topology/agree.h"

enum rf_map_message {
    RF_MAP_PREPARE = 1, /* agree.c */
    RF_MAP_ACCEPT = 2,
    RF_MAP_FETCH = 3, /* epoch: the asker's. Who has a newer map sends it */
    RF_MAP_HERE = 4,  /* a map on which the members have agreed */
    RF_MAP_SOON = 6,  /* a member proposes a map: owners may change. u8: 1 = pass this on */
    RF_MAP_USED = 5,  /* confirm.c; the answer's epoch is that of the map in use */
    RF_MAP_GONE =
        7, /* split.c; the epoch is the sender's. u8: 1 = the receiver is gone by the sender's map */
    RF_MAP_FILLED =
        8, /* unfilled.c; the epoch is the sender's. u64 each: tables that it has copied */
    RF_MAP_MOVE = 0x40, /* from here on: about the copies of arriving owners */
};

struct rf_maps {
    struct rf_map map;                   /* in use; epoch 0: none yet */
    uint64_t      digest;                /* of it */
    uint64_t      voters[RF_VOTERS_MAX]; /* of it */
    uint32_t      n_voters;
    uint64_t      used_at_us; /* since then; the monotonic clock */
    bool     is_volatile;  /* it is not durable, because the log has failed: until the next start */
    uint64_t announced_us; /* when this node's group got an announcement last; 0: never */
    struct rf_map taken;   /* agreed on and newer: used when it is durable (M9); epoch 0: none */
    uint64_t      taken_write; /* number of the write of the state that makes it durable */
    bool          unplaced;    /* the table of members has not taken over the map yet: no memory */
    /* In three maps that the store has not seen, a partner may have given up a range and got it back, without a row that the marks cover. */
    uint64_t ranges_epoch; /* the store has got the ranges of this map */
    uint64_t
        skipped_to; /* durable: it must forget its marks before it gets those of this layout; 0: no */
};

/* Reads a map that is not to be changed: rf_map_pool_decode. */
RF_CHECKED struct rf_result rf_maps_decode(struct rf_control *control, struct rf_slice bytes,
                                           struct rf_map *ret_map);
/* The first map that this node gets: from the node that made the cluster, or from the member that admitted this one.
 * Takes over `map`. */
void rf_maps_begin(struct rf_control *control, struct rf_map *map);
/* An operator's command is over: RF_FX_TOPOLOGY. @param why NULL: this node uses the changed map. */
void rf_maps_end(struct rf_control *control, uint64_t ticket, const char *why);
/* Makes the map that a command asks for. Returns why it is refused; NULL: ret_next is to be proposed. */
const char *rf_maps_change(struct rf_control *control, const struct rf_map_command *command,
                           struct rf_map *ret_next);
/* A number for the part of the map that the command changes: its table, its role or token, or the owners and their plans. */
uint64_t rf_maps_subject(const struct rf_map *map, const struct rf_map_command *command);
/* The map in use is another one, or was loaded: derives what follows from it. */
void rf_maps_derive(struct rf_control *control);
/* Have all members a feature that the map lacks? */
bool rf_maps_can_get_features(const struct rf_control *control, const struct rf_map *map);
/* Gives a copy of the map the features that all members have, and the tables of this node's files. Its epoch stays. Returns whether it
 * has changed. @param edits as for rf_map_adopt */
bool rf_maps_extend(struct rf_control *control, struct rf_map *map, bool edits);
/* Is the node dead, or unknown? @param control struct rf_control */
bool rf_maps_is_down(void *control, uint64_t node);
/* Are more than half of the voters up? */
bool rf_maps_has_majority(struct rf_control *control);
/* This node begins to propose a map. All members get to know that: from now on they compare writes before they store
 * them, so that none is stored halfway when the owners change (core/shard/write.c). Those that count as dead are told too,
 * since one that has returned serves clients before all have heard of it. */
void rf_maps_announce(struct rf_control *control);
/* A member proposes a map, or passes that news on. @param reader behind the epoch */
void rf_maps_soon(struct rf_control *control, struct rf_reader *reader);
/* The members have agreed on the map. Takes it over. */
void rf_maps_agreed(struct rf_control *control, struct rf_map *map);
/* Another member has another map: both exchange them. */
void rf_maps_differ(struct rf_control *control, uint64_t node);
/* Another member has the map of this epoch. */
void rf_maps_note(struct rf_control *control, uint64_t node, uint64_t epoch);
/* Sends this node's map. */
void rf_maps_send(struct rf_control *control, uint64_t node);
/* Is the sender, which is no member, one that has left for good, or whose disk was lost? */
bool rf_maps_has_left(const struct rf_control *control, const struct rf_message *message);
/* Another member asks for a map above this epoch. */
void rf_maps_fetch(struct rf_control *control, const struct rf_message *message, uint64_t epoch);
/* Another member has sent this map. */
void rf_maps_here(struct rf_control *control, struct rf_slice bytes);
/* A write of the state is durable. True: a new map is in use. */
bool rf_maps_stored(struct rf_control *control, uint64_t write);
/* A write of the state has failed. A node that can store nothing any more uses a new map all the same: without it, it could
 * serve no request. It does not count as one that has the map (M9). True: a new map is in use. */
bool rf_maps_not_stored(struct rf_control *control);
void rf_maps_check(const struct rf_control *control);
void rf_maps_fini(struct rf_control *control);

/* The newest map on which the members have agreed, in use or not yet. */
const struct rf_map *rf_maps_newest(const struct rf_control *control);
/* Begins the body of a message; NULL: no buffer is left in this step. */
struct rf_buf *rf_maps_body(struct rf_control *control, enum rf_map_message kind, uint64_t epoch);

static inline bool rf_maps_is_voter(const struct rf_maps *maps, uint64_t node)
{
    for (uint32_t i = 0; i < maps->n_voters; i++) {
        if (maps->voters[i] == node) {
            return true;
        }
    }
    return false;
}

#endif
