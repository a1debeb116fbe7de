/* In a file of its own, so that a test can link a node that lacks features (tests/cluster/compatibility/featureless.c). */
#include "ring/features.h"

uint32_t rf_features_announced(void)
{
    return RF_FEATURES;
}
