#include "ring/map_convert.h"

#include "ring/map_voters.h"

/* The features of release 0.5.0. A peer may connect only if it supports all features in the cluster map, so a converted cluster has no member of an
 * earlier release. */
#define CONVERTED_FEATURES                                                                         \
    (RF_BASE_FEATURES | RF_FEATURE_RESTORED_FROM | RF_FEATURE_TOKEN_ROTATION |                     \
     RF_FEATURE_INDEXES | RF_FEATURE_RESTORE_UNTIL)
#define OLDEST_VOTERS 7u

/* Marks all but the seven oldest owners as non-voting (`silent`). In a map without features those seven vote, and they may already have accepted its
 * successor, so they must remain its voters. The other owners get their votes with a later map, like any silent member that is up. */
static void keep_voters(struct rf_map *map)
{
    uint32_t n_voters = 0;
    for (uint32_t i = 0; i < map->n; i++) {
        struct rf_map_member *member = &map->members[i];
        if (!member->silent && rf_map_may_vote(map, member)) {
            member->silent = ++n_voters > OLDEST_VOTERS;
        }
    }
}

struct rf_result rf_map_convert(struct rf_buf *bytes, uint64_t secret)
{
    struct rf_map map = {0};
    RF_TRY(rf_map_decode_any(rf_buf_slice(bytes), &map));
    if (map.features == 0) {
        map.secret = secret;
        keep_voters(&map);
    }
    if (!rf_has_base_features(map.features)) {
        map.features = CONVERTED_FEATURES;
        rf_buf_clear(bytes);
        rf_map_encode(bytes, &map);
    }
    rf_map_fini(&map);
    return rf_result(bytes->failed ? RF_NO_MEMORY : RF_OK);
}
