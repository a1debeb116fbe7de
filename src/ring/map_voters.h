/* The voters of a map: the owners that decide about the next one. Pure functions. Thread: any. Blocks: no. */
#ifndef RF_RING_MAP_VOTERS_H
#define RF_RING_MAP_VOTERS_H

#include "ring/map.h"

/* Nine voters in three racks outlive the loss of a rack and of one more node. */
#define RF_VOTERS_MAX 9u

/* Returns the number of voters: all owners but the silent ones, up to RF_VOTERS_MAX. The regions take turns, and within each the racks, each with the owner that
 * has been there longest. Of a member that lost its disk the new id votes.
 * @param ret_nodes RF_VOTERS_MAX */
uint32_t rf_map_voters(const struct rf_map *map, uint64_t *ret_nodes);
/* Is the member an owner that can be a voter, unless it is silent? */
bool rf_map_may_vote(const struct rf_map *map, const struct rf_map_member *member);

/* Makes voters that are down silent, as long as live owners can take their places, and gives silent members that are up their votes
 * back. The epoch stays. Returns whether anything has changed. */
bool rf_map_replace_voters(struct rf_map *map, rf_map_is_down *is_down, void *context);

/* ---- The next map, as in map.h. */

/* So many voters are gone for ever that the others are no majority: from now on they decide alone. Nobody votes on this map, so its
 * epoch is RF_MAP_JUMP higher, above all on which the missing ones may have agreed. Refused while a majority is up.
 * @param is_down as for rf_map_cancel */
#define RF_MAP_JUMP (1u << 20)
static inline bool rf_map_was_recovered(const struct rf_map *map)
{
    return map->epoch > RF_MAP_JUMP;
}
const char *rf_map_recover(struct rf_map *map, rf_map_is_down *is_down, void *context);

#endif
