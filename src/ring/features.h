/* Features: what nodes of an earlier release would misread. A cluster uses one when all members have it, and its map records that
 * (src/format/doc/frame.md). A bit is never given to another feature. A new one needs a row there and in features.c, and a case in
 * tests/cluster/compatibility/test_features.py. */
#ifndef RF_RING_FEATURES_H
#define RF_RING_FEATURES_H

#include <stdbool.h>
#include <stdint.h>

/* The features of release 0.4.0. Every map and every peer has them, so no code asks for one. */
#define RF_BASE_FEATURES 16383u
/* Definitions of tables may have `restored_from`. */
#define RF_FEATURE_RESTORED_FROM 16384u

/* A release as one number; later ones have higher ones. */
#define RF_RELEASE(major, minor, patch) ((uint32_t)((major) << 16 | (minor) << 8 | (patch)))

#define RF_FEATURES (RF_BASE_FEATURES | RF_FEATURE_RESTORED_FROM) /* of this release */

/* The advice in every refusal of a peer that lacks base features. */
#define RF_UPGRADE_PATHS                                                                           \
    "A cluster older than 0.4.0 upgrades either with all nodes stopped, or by rolling through 0.4.0"

static inline bool rf_has_base_features(uint32_t features)
{
    return (features & RF_BASE_FEATURES) == RF_BASE_FEATURES;
}

/* What a message calls a feature, behind "does not know". @param feature one RF_FEATURE_ bit */
const char *rf_feature_name(uint32_t feature);
/* What a node tells the others that it has: RF_FEATURES. */
uint32_t rf_features_announced(void);

#endif
