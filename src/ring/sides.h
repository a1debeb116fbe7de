/* The rings that placement plugins see: the owners of one region, before a change or after it. Members have the same indexes as in the
 * whole ring, and racks without their region. Thread: owner. Blocks: no. */
#ifndef RF_RING_SIDES_H
#define RF_RING_SIDES_H

#include "base/buf.h"
#include "ring/ring.h"

/* Starts as {.whole = ring}. Each ring is built when it is first wanted. */
struct rf_sides {
    struct rf_ring *whole; /* borrowed */
    struct rf_buf   built;
};

/* @param group 0: before the change, 1: after it. Returns a ring that lives until rf_sides_fini; NULL: no memory. */
const struct rf_ring *rf_sides_get(struct rf_sides *sides, uint64_t region, uint32_t group);
void                  rf_sides_fini(struct rf_sides *sides);

#endif
