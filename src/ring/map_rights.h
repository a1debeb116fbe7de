/* Roles and tokens in a map. Here they are texts with names; server/catalog/rights.h knows what is in them. Pure functions. Thread:
 * any. Blocks: no. */
#ifndef RF_RING_MAP_RIGHTS_H
#define RF_RING_MAP_RIGHTS_H

#include "base/blob.h"
#include "format/codec.h"
#include "ring/map.h"

#define RF_RIGHT_NAME_MAX 71u
#define RF_RIGHT_TEXT_MAX 8192u
#define RF_RIGHTS_BYTES_MAX                                                                        \
    131072u /* of all names and texts: every change of the map carries them */

struct rf_map_right {
    char            name[RF_RIGHT_NAME_MAX + 1];
    struct rf_blob *text;
};

/* A number for the text of this name; 0: there is none. */
uint64_t rf_map_right_digest(const struct rf_map *map, const char *name);
/* The next map (as in map.h), in which the name has this text; an empty one removes it. */
const char *rf_map_grant(struct rf_map *map, const char *name, struct rf_slice text);

/* ---- Parts of the functions of map.h that are about rights. */
void rf_map_rights_fini(struct rf_map *map);
/* RF_OK, RF_NO_MEMORY. */
RF_CHECKED struct rf_result rf_map_rights_copy(const struct rf_map *map, struct rf_map *ret_copy);
void                        rf_map_rights_encode(struct rf_buf *buf, const struct rf_map *map);
/* Sets the rights of `ret_map`, which has none yet. RF_OK, RF_CORRUPT, RF_NO_MEMORY. */
RF_CHECKED struct rf_result rf_map_rights_decode(struct rf_reader *reader, struct rf_map *ret_map);
uint64_t                    rf_map_rights_digest(const struct rf_map *map, uint64_t seed);

#endif
