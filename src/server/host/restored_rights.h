/* After the whole cluster is restored from snapshots, no node knows which roles and tokens were revoked since. A restored node therefore
 * treats those in its map as inactive, until the members have agreed on a map that says so (src/format/doc/restored.md).
 * Thread: control's, unless stated otherwise. */
#ifndef RF_SERVER_HOST_RESTORED_RIGHTS_H
#define RF_SERVER_HOST_RESTORED_RIGHTS_H

#include "config/node_config.h"
#include "format/message.h"
#include "ring/map.h"

struct rf_control_host;

struct rf_restored_rights {
    uint64_t restores;    /* the count that the map must reach (ring/map_rights.h); 0: any */
    bool     is_asking;   /* a command is under way */
    bool     has_met_all; /* the last command has found that all live members use this node's map */
    bool     is_requested; /* a change of a role or token, or an admission, waits */
};

/* Reads the file that the restore has left, if there is one. Thread: the starting one. Blocks. */
void rf_restored_rights_load(struct rf_restored_rights *self, const struct rf_node_config *config,
                             struct rf_problems *problems);
/* As rf_rights_follow, but it deactivates the roles and tokens of a map that still has them from the snapshots. */
bool rf_restored_rights_follow(struct rf_control_host *host, const struct rf_map *map);
/* Must the change of this entry of the map wait for the deactivation? If so, the next tick proposes that. */
bool rf_restored_rights_hold(struct rf_control_host *host, const char *name);
/* The same for a message, which the caller then drops. An empty node that asks to be admitted must wait, because it would accept the
 * tokens in the map that it gets. It asks again by itself. */
bool rf_restored_rights_hold_admission(struct rf_control_host  *host,
                                       const struct rf_message *message);
/* Proposes the deactivation when it is due. To be called about every second, once the node has a view. */
void rf_restored_rights_tick(struct rf_control_host *host);

#endif
