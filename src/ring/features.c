#include "ring/features.h"

#include "base/assert.h"

static const struct {
    uint32_t    bit;
    const char *name;
} features[] = {
    {RF_FEATURE_RESTORED_FROM, "`restored_from`"},
    {RF_FEATURE_TOKEN_ROTATION, "token rotation"},
    {RF_FEATURE_INDEXES, "`indexes`"},
    {RF_FEATURE_RESTORE_UNTIL, "point-in-time recovery"},
};

#define N_FEATURES (sizeof(features) / sizeof(features[0]))
_Static_assert(RF_FEATURES == ((RF_BASE_FEATURES + UINT64_C(1)) << N_FEATURES) - 1,
               "each feature has a row");

const char *rf_feature_name(uint32_t feature)
{
    uint32_t row = 0;
    while (features[row].bit != feature) {
        row++;
        rf_assert(row < N_FEATURES);
    }
    return features[row].name;
}
