/* `ringfortd-featureless` is the server that announces only the features in the variable RINGFORT_TEST_FEATURES. The linker takes this
 * definition instead of the one in src/ring/features_announced.c. */
#include <stdlib.h>

#include "ring/features.h"

uint32_t rf_features_announced(void)
{
    const char *features = getenv("RINGFORT_TEST_FEATURES");
    return features == NULL ? RF_BASE_FEATURES : (uint32_t)strtoul(features, NULL, 10);
}
