/* The *unfilled* owners of a table: a restore went on without them, and they have not copied its rows yet
 * (core/control/streaming/README.md). A list of them is a blob of ascending node ids, or NULL. Pure functions. Thread: any. Blocks: no. */
#ifndef RF_RING_MAP_UNFILLED_H
#define RF_RING_MAP_UNFILLED_H

#include "ring/map_tables.h"

#define RF_UNFILLED_MAX 65536u /* in all tables together: every change of the map carries them */

bool rf_unfilled_has(const struct rf_blob *list, uint64_t node);
/* Of all tables. */
size_t rf_map_n_unfilled(const struct rf_map *map);

/* These two leave the epoch to the caller. They return whether the map has changed; without memory or room it has not. */
bool rf_map_set_unfilled(struct rf_map *map, const char *name, uint64_t node, bool is_unfilled);
/* Takes out the nodes that own nothing any more. */
bool rf_map_prune_unfilled(struct rf_map *map);

/* ---- Parts of the functions of map.h */
void rf_map_unfilled_encode(struct rf_buf *buf, const struct rf_map *map);
/* RF_OK, RF_CORRUPT or RF_NO_MEMORY. */
RF_CHECKED struct rf_result rf_map_unfilled_decode(struct rf_reader *reader, struct rf_map *map);
uint64_t                    rf_map_unfilled_digest(const struct rf_map *map, uint64_t seed);

#endif
