#include "ring/features.h"

#include "base/assert.h"

static const struct {
    uint32_t    bit;
    const char *name;
} features[] = {
    {RF_FEATURE_FULL_MAP, "maps with table files"},
    {RF_FEATURE_ACCEPTED_LOSS, "accepted losses"},
    {RF_FEATURE_BACKUP, "restores from backups or the right `backup`"},
    {RF_FEATURE_KEYED_BUNDLES, "bundles of writes with an idempotency key"},
    {RF_FEATURE_ZSTD, "`compression: zstd`"},
    {RF_FEATURE_ENGINES, "`storage`"},
    {RF_FEATURE_RELOAD, "reloads of plugins"},
    {RF_FEATURE_KEY_GROUPS, "`key_groups`"},
    {RF_FEATURE_CHECKS, "checks of definitions and cursors"},
    {RF_FEATURE_STAMPS, "stamped writes"},
    {RF_FEATURE_UPDATES, "changes of a table's conflict plugin"},
    {RF_FEATURE_REGIONS, "regions"},
    {RF_FEATURE_COMPLETIONS, "idempotency keys of updates and conditional writes"},
    {RF_FEATURE_UNFILLED, "restores beside a node that is down"},
    {RF_FEATURE_RESTORED_FROM, "`restored_from`"},
};

#define N_FEATURES (sizeof(features) / sizeof(features[0]))
_Static_assert(RF_FEATURES == (UINT64_C(1) << N_FEATURES) - 1, "each feature has a row");

const char *rf_feature_name(uint32_t feature)
{
    uint32_t row = 0;
    while (features[row].bit != feature) {
        row++;
        rf_assert(row < N_FEATURES);
    }
    return features[row].name;
}
