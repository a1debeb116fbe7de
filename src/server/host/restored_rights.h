/* After the whole cluster is restored from snapshots, no node knows which roles and tokens were revoked since. A restored node therefore
 * treats those in its map as inactive, until the members have agreed on a map that says so (src/format/doc/restored.md).
 * Thread: control's, unless stated otherwise. */
#ifndef RF_SERVER_HOST_RESTORED_RIGHTS_H
#define RF_SERVER_HOST_RESTORED_RIGHTS_H

#include "config/node_config.h"
#include "format/message.h"
#include "ring/map.h"

struct rf_control_host;

/* The id under which a report has the number of rf_restored_rights_encode, in the list of lags behind regions. */
#define RF_RESTORED_RIGHTS_REPORT_ID UINT64_MAX

/* The numbers are those of RF_RIGHTS_RESTORES (ring/map_rights.h). */
struct rf_restored_rights {
    uint64_t restores;    /* one above the number in the node's snapshots; 0: it was not restored */
    uint64_t confirmed;   /* of a deactivation that is known to cover this restore; 0: none */
    uint64_t proposed;    /* of this node's last proposal */
    uint64_t doubted;     /* a higher number than that of the snapshots, which is not confirmed */
    uint32_t n_doubts;    /* ticks for which the map has had that number */
    bool     is_asking;   /* a command is under way */
    bool     has_met_all; /* the last command has found that all live members use this node's map */
    bool     is_requested; /* a change of a role or token, or an admission, waits */
};

/* Reads the file that the restore has left, if there is one. Thread: the starting one. Blocks. */
void rf_restored_rights_load(struct rf_restored_rights *self, const struct rf_node_config *config,
                             struct rf_problems *problems);
/* As rf_rights_follow, but it deactivates the roles and tokens of a map that still has them from the snapshots. */
bool rf_restored_rights_follow(struct rf_control_host *host, const struct rf_map *map);
/* If the change of this entry of the map must wait for the deactivation, requests that for the next tick, and returns true. */
bool rf_restored_rights_defer(struct rf_control_host *host, const char *name);
/* The same for a message, which the caller then drops. An empty node that asks to be admitted must wait, because it would accept the
 * tokens in the map that it gets. It asks again by itself. */
bool rf_restored_rights_defer_admission(struct rf_control_host  *host,
                                        const struct rf_message *message);
/* Appends to the node's report which deactivation it knows to be in effect, if any. */
void rf_restored_rights_encode(const struct rf_control_host *host, struct rf_buf *body);
/* Looks for a confirmation of the map's deactivation. To be called when a report has come. */
void rf_restored_rights_hear(struct rf_control_host *host);
/* Proposes the deactivation when it is due. To be called about every second, once the node has a view. */
void rf_restored_rights_tick(struct rf_control_host *host);

#endif
