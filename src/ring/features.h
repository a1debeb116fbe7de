/* Feature flags for rolling upgrades. A feature is something that nodes of an earlier release would misread. A cluster uses it only when all
 * members support it and the cluster map records that (src/format/doc/frame.md). A bit is never reused. A new feature needs a row in that
 * document and in features.c, and a case in tests/cluster/compatibility/test_features.py. */
#ifndef RF_RING_FEATURES_H
#define RF_RING_FEATURES_H

#include <stdbool.h>
#include <stdint.h>

/* The features of release 0.4.0. Every map and every peer has them, so no code checks for them individually. */
#define RF_BASE_FEATURES 16383u
/* Definitions of tables may have `restored_from`. */
#define RF_FEATURE_RESTORED_FROM 16384u
/* Access tokens in the map may have `created` and a previous secret. Release 0.4.0 would ignore such a token altogether. */
#define RF_FEATURE_TOKEN_ROTATION 32768u
/* Definitions of tables may have `indexes`, and nodes answer RF_MSG_QUERY. */
#define RF_FEATURE_INDEXES 65536u
/* The `restoring` setting of a table may have `until`, and the table then takes tombstones and expired rows from the restore. The map
 * may have format 8, with the tables' creation times. */
#define RF_FEATURE_RESTORE_UNTIL 131072u

/* Encodes a release as one number, which is greater for later releases. */
#define RF_RELEASE(major, minor, patch) ((uint32_t)((major) << 16 | (minor) << 8 | (patch)))

/* All features of this release. */
#define RF_FEATURES                                                                                \
    (RF_BASE_FEATURES | RF_FEATURE_RESTORED_FROM | RF_FEATURE_TOKEN_ROTATION |                     \
     RF_FEATURE_INDEXES | RF_FEATURE_RESTORE_UNTIL)

/* The advice that is included whenever a peer is rejected for lacking the base features. */
#define RF_UPGRADE_PATHS                                                                           \
    "A cluster older than 0.4.0 upgrades either with all nodes stopped, or by rolling through 0.4.0"

static inline bool rf_has_base_features(uint32_t features)
{
    return (features & RF_BASE_FEATURES) == RF_BASE_FEATURES;
}

/* Returns a feature's name for error messages, worded to follow "does not know".
 * @param feature one RF_FEATURE_ bit */
const char *rf_feature_name(uint32_t feature);
/* Returns the features that this node announces to its peers: RF_FEATURES. */
uint32_t rf_features_announced(void);

#endif
