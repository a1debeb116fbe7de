/* The regions of a map (core/control/topology/regions.md). Pure functions. Thread: any. Blocks: no. */
#ifndef RF_RING_MAP_REGIONS_H
#define RF_RING_MAP_REGIONS_H

#include "base/regions.h"
#include "ring/map.h"

/* The region of the first member, where the tables live that name none. `main` while there is no map. */
uint64_t rf_map_first_region(const struct rf_map *map);
/* "?": the map has no member there. It borrows the map. */
struct rf_slice rf_map_region_name(const struct rf_map *map, uint64_t region);

struct rf_region_owners {
    uint32_t now;
    uint32_t after; /* when all that is planned or under way is done */
};
struct rf_region_owners rf_map_region_owners(const struct rf_map *map, uint64_t region);

/* Would what is planned or under way leave a table with fewer nodes than copies in a region? That counts if the region shrinks, or
 * begins to serve. @param named, n as in struct rf_table */
struct rf_shortage {
    uint64_t region;
    uint32_t copies, owners;
};
bool rf_map_lacks_owners(const struct rf_map *map, const struct rf_regions *named, uint32_t n,
                         struct rf_shortage *ret_shortage);
/* Has a region too few nodes for a table's new definition? One that was given up may stay in it as it is, unless the table is global or
 * would have no copy. A table that names no regions, before or after, only needs an owner in the first one.
 * @param wanted, present the regions that the definitions name, each with its `n`; present is NULL for a new table */
bool rf_map_lacks_room(const struct rf_map *map, const struct rf_regions *wanted, uint32_t wanted_n,
                       const struct rf_regions *present, uint32_t present_n,
                       struct rf_shortage *ret_shortage);
/* Why a table keeps the region from being given up, as the rest of a sentence that begins with the table. NULL: it does not.
 * A global table with most of its copies there does not: no change of it could end, and it refuses all quorums until it is changed. */
const char *rf_map_needs_region(const struct rf_map *map, const struct rf_regions *named,
                                uint64_t region);

/* The next map, as in map.h: all members of the region have left, and no range moves. A step is dropped, unless it moves only nodes
 * of other regions. The caller has checked the tables. */
const char *rf_map_give_up(struct rf_map *map, uint64_t region, rf_map_is_down *is_down,
                           void *context);
/* The largest region becomes the first one; of equal ones `main`, and then the first by name. */
void rf_map_choose_first_region(struct rf_map *map);
/* The same, if the first region has lost its last owner. The epoch stays. */
void rf_map_keep_first_region(struct rf_map *map);

#endif
