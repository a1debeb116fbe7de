/* After the whole cluster is restored from snapshots, no node knows which roles and tokens were revoked since. A restored node therefore
 * treats those in its map as inactive, until the members have agreed on a map that says so (src/format/doc/restored.md).
 * Thread: control's, unless stated otherwise. */
#ifndef RF_SERVER_HOST_CONTROL_RESTORED_RIGHTS_H
#define RF_SERVER_HOST_CONTROL_RESTORED_RIGHTS_H

#include "config/node_config.h"
#include "ring/map_rights.h"

struct rf_control_host;

/* The id under which a report has the number of the deactivation that is in effect, in the list of lags behind regions. */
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

/* Does the node wait for the deactivation? A higher number than that of its snapshots proves nothing: it may come from another node's
 * newer snapshots, together with tokens that were activated and then revoked. */
static inline bool rf_restored_rights_are_pending(const struct rf_restored_rights *self,
                                                  const struct rf_map             *map)
{
    return self->restores != 0 && (self->confirmed == 0 || self->confirmed != rf_map_restores(map));
}

/* Reads the file that the restore has left, if there is one. Thread: the starting one. Blocks. */
void rf_restored_rights_load(struct rf_restored_rights *self, const struct rf_node_config *config,
                             struct rf_problems *problems);
/* Ends the wait if the map's deactivation is this node's own, or a member confirms it. Returns whether it has ended just now. */
bool rf_restored_rights_confirm(struct rf_control_host *host, const struct rf_map *map);
/* As rf_rights_follow, but it deactivates the roles and tokens of a map that still has them from the snapshots. */
bool rf_restored_rights_follow(struct rf_control_host *host, const struct rf_map *map);
/* If the change of this entry of the map must wait for the deactivation, requests that for the next tick, and returns true. */
bool rf_restored_rights_defer(struct rf_control_host *host, const char *name);

#endif
