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

/* A role or token whose name begins with this is inactive: it comes from a backup or snapshot, may have been revoked since, and gives no
 * access until an operator activates it. */
#define RF_RIGHT_INACTIVE "~"
/* The text that activates an inactive role or token, when it is granted to its name. */
#define RF_RIGHT_ACTIVATE "activate"
/* The name of an entry whose text is a decimal number. It identifies the last deactivation after a restore from snapshots, and grows
 * with each one. */
#define RF_RIGHTS_RESTORES "restores"
/* The prefix of receipts. A receipt records that a backup has brought a role or token, so that a later restore cannot bring it again
 * after it was removed. Its text has no meaning. */
#define RF_RIGHTS_RECEIPT "had/"

struct rf_map_right {
    char            name[RF_RIGHT_NAME_MAX + 1];
    struct rf_blob *text;
};

/* A number for the text of this name; 0: there is none. */
uint64_t rf_map_right_digest(const struct rf_map *map, const char *name);
/* The text of this name, borrowed; empty: there is none. */
struct rf_slice rf_map_right_text(const struct rf_map *map, const char *name);
/* The bytes that count towards RF_RIGHTS_BYTES_MAX. */
size_t rf_map_rights_bytes(const struct rf_map *map);
/* The number in RF_RIGHTS_RESTORES; 0 without that entry. */
uint64_t rf_map_restores(const struct rf_map *map);
/* Is the entry neither a role nor a token, but RF_RIGHTS_RESTORES or a receipt? */
bool rf_map_right_is_note(const char *name);
/* The name of the receipt for an inactive role or token with this text. */
void rf_map_receipt_name(const char *name, struct rf_slice text,
                         char ret_name[RF_RIGHT_NAME_MAX + 1]);
/* The next map (as in map.h), in which the name has this text; an empty one removes it. An active role or token replaces the inactive one
 * of its name, and an inactive one gets its receipt. Granting RF_RIGHTS_RESTORES makes all roles and tokens inactive. */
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
