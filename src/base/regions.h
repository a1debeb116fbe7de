/* Regions, and how a table is spread over them. A member's region is a part of its rack: REGION/RACK, or RACK alone in the region
 * `main`, so clusters without regions keep their entries and maps. Pure functions. Thread: any. Blocks: no. */
#ifndef RF_BASE_REGIONS_H
#define RF_BASE_REGIONS_H

#include <stdint.h>

#include "base/name.h"
#include "base/slice.h"

#define RF_MAIN_REGION "main"
#define RF_REGIONS_MAX 9u /* of a table */

/* The same on all nodes; 0 for `main`. */
uint64_t rf_region_id(struct rf_slice name);

/* Is it RACK or REGION/RACK, with names as rf_name_check wants them? */
bool rf_rack_check(const char *rack);
/* The parts of such a text. They borrow it. */
struct rf_slice        rf_rack_region(const char *rack);
const char            *rf_rack_name(const char *rack);
static inline uint64_t rf_rack_region_id(const char *rack)
{
    return rf_region_id(rf_rack_region(rack));
}
/* False: the two are too long together. */
bool rf_rack_make(const char *region, const char *name, char ret_rack[RF_NAME_MAX + 1]);

/* Of which copies a request needs a majority. */
enum rf_quorum_scope {
    RF_QUORUM_HOME,   /* those in one region, the same for all coordinators */
    RF_QUORUM_LOCAL,  /* those in the coordinator's region */
    RF_QUORUM_GLOBAL, /* all */
};

/* Unused places are 0, so two of these can be compared by their bytes. */
struct rf_regions {
    uint64_t ids[RF_REGIONS_MAX]; /* in the order of the definition */
    uint8_t  copies[RF_REGIONS_MAX];
    uint8_t  n;     /* 0: the table names none */
    uint8_t  scope; /* enum rf_quorum_scope */
    uint8_t  home;  /* with RF_QUORUM_HOME: a place in `ids` */
    uint8_t  unused[4];
};
_Static_assert(sizeof(struct rf_regions) == 9 * RF_REGIONS_MAX + 7, "there is no padding");

/* A table that names no regions has all its n copies in the cluster's first one. */
static inline struct rf_regions rf_regions_or(const struct rf_regions *named, uint64_t first,
                                              uint32_t n)
{
    return named->n != 0 ? *named
                         : (struct rf_regions){.ids = {first}, .copies = {(uint8_t)n}, .n = 1};
}

/* The place of the region; regions->n: the table does not name it. */
static inline uint32_t rf_regions_find(const struct rf_regions *regions, uint64_t region)
{
    uint32_t at = 0;
    while (at < regions->n && regions->ids[at] != region) {
        at++;
    }
    return at;
}

/* Has each region a quorum of its own? Else all copies count together. */
static inline bool rf_regions_are_apart(const struct rf_regions *regions)
{
    return regions->n > 1 && regions->scope != RF_QUORUM_GLOBAL;
}

/* The copies of the smallest set that has a quorum of its own. */
static inline uint32_t rf_regions_smallest_set(const struct rf_regions *regions)
{
    uint32_t sum = 0, least = UINT32_MAX;
    for (uint32_t r = 0; r < regions->n; r++) {
        sum += regions->copies[r];
        least = regions->copies[r] < least ? regions->copies[r] : least;
    }
    return rf_regions_are_apart(regions) ? least : sum;
}
/* Does the region have more than half of the copies? */
bool rf_regions_has_most_in(const struct rf_regions *regions, uint64_t region);

#endif
