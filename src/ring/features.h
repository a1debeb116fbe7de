/* Features: what nodes of an earlier release would misread. A cluster uses one when all members have it, and its map records that
 * (src/format/doc/frame.md). A bit is never given to another feature. A new one needs a row there and in features.c, and a case in
 * tests/cluster/compatibility/test_features.py. */
#ifndef RF_RING_FEATURES_H
#define RF_RING_FEATURES_H

#include <stdint.h>

/* Maps of format 6: they have the tables of files and the check of the hash secret, and their voters are spread over the racks.
 * Their definitions of tables may have all spellings of config/spelling.h, anchors, and empty values. */
#define RF_FEATURE_FULL_MAP 1u
/* A node does not take the empty replicas of a member that has accepted a loss for proof of a delete. */
#define RF_FEATURE_ACCEPTED_LOSS 2u
/* Definitions of tables may have `restoring`, and roles the right `backup`. */
#define RF_FEATURE_BACKUP 4u
/* Bundles may contain writes with an idempotency key, such as PREPARE and ACCEPT. */
#define RF_FEATURE_KEYED_BUNDLES 8u
/* Definitions of tables may have `compression: zstd`. */
#define RF_FEATURE_ZSTD 16u
/* Definitions of tables may have `storage`, and traces may name an engine. */
#define RF_FEATURE_ENGINES 32u
/* Nodes reload plugins, and the map may name the file of a placement plugin (server/catalog/placements.h). */
#define RF_FEATURE_RELOAD 64u
/* Definitions of tables may have `key_groups`, and comparisons and copies may go on behind a key. */
#define RF_FEATURE_KEY_GROUPS 128u
/* Members check a definition before the vote on it, and cursors have a check of the order in which their table is listed. */
#define RF_FEATURE_CHECKS 256u
/* Replicas vote on writes whose client has fixed the version, and coordinators know the header Ringfort-Stamp. */
#define RF_FEATURE_STAMPS 512u
/* A table in which the latest write wins may change to another such conflict plugin. */
#define RF_FEATURE_UPDATES 1024u
/* Members may be outside the region `main`, and definitions of tables may have `regions`. */
#define RF_FEATURE_REGIONS 2048u
/* Conditional writes carry completions (core/shard/completions.md). The state of the cluster may have format 5. */
#define RF_FEATURE_COMPLETIONS 4096u
/* Maps of format 7, which name the owners that a restore went on without (ring/map_unfilled.h). */
#define RF_FEATURE_UNFILLED 8192u
/* Definitions of tables may have `restored_from`. */
#define RF_FEATURE_RESTORED_FROM 16384u

/* A release as one number; later ones have higher ones. */
#define RF_RELEASE(major, minor, patch) ((uint32_t)((major) << 16 | (minor) << 8 | (patch)))

#define RF_FEATURES                                                                                \
    (RF_FEATURE_FULL_MAP | RF_FEATURE_ACCEPTED_LOSS | RF_FEATURE_BACKUP |                          \
     RF_FEATURE_KEYED_BUNDLES | RF_FEATURE_ZSTD | RF_FEATURE_ENGINES | RF_FEATURE_RELOAD |         \
     RF_FEATURE_KEY_GROUPS | RF_FEATURE_CHECKS | RF_FEATURE_STAMPS | RF_FEATURE_UPDATES |          \
     RF_FEATURE_REGIONS | RF_FEATURE_COMPLETIONS | RF_FEATURE_UNFILLED |                           \
     RF_FEATURE_RESTORED_FROM) /* of this release */

/* What a message calls a feature, behind "does not know". @param feature one bit of RF_FEATURES */
const char *rf_feature_name(uint32_t feature);
/* What a node tells the others that it has: RF_FEATURES. */
uint32_t rf_features_announced(void);

#endif
