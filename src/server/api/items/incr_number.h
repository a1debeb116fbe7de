/* The result of a PATCH with `return=number`. The table's plugin applies the patch and returns only the new value, so the number is read
 * from that value, at the path of the patch's `incr`. The `incr` must be the last operation, because a later one could move or replace
 * its number. Pure functions, linear in the size of their input. Thread: any. Blocks: no. */
#ifndef RF_SERVER_API_ITEMS_INCR_NUMBER_H
#define RF_SERVER_API_ITEMS_INCR_NUMBER_H

#include "base/rc.h"
#include "base/slice.h"

/* Is this a JSON Patch whose last operation is its only `incr`? The plugin checks everything else. */
bool rf_incr_ends_patch(struct rf_slice patch);

/* Finds the number in the value that such a patch has produced. Returns RF_OK, RF_NO_MEMORY, or RF_NOT_FOUND if the path leads to no
 * number, which happens only with a plugin that has its own `update`. @param ret_number the number as it is written; borrows `value` */
RF_CHECKED struct rf_result rf_incr_find_number(struct rf_slice patch, struct rf_slice value,
                                                struct rf_slice *ret_number);

#endif
