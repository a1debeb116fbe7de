/* Rows that must not be in a volatile engine alone. If their replicas crashed together, one that has missed them would bring back what
 * they have deleted or replaced. They pass through a table file, which stays until the marks show that all replicas have them.
 *
 * That holds for every delete, and for all rows from a time in which an owner was down. Hints cover the values that a live one has
 * missed. Thread: the store's owner. Blocks: no. */
#ifndef RF_STORAGE_PART_VOLATILE_H
#define RF_STORAGE_PART_VOLATILE_H

#include "storage/part/part.h"

/* Must the frozen memtable be flushed to a file? False if there is none. */
bool rf_volatile_needs_file(const struct rf_part *part, const struct rf_place *place);
/* Must the file stay, although the instance has its rows? */
bool rf_volatile_keeps_file(const struct rf_part *part, const struct rf_place *place,
                            const struct rf_data_file *file);
/* Has the part's engine begun empty, and are the rows not back yet? */
bool rf_volatile_awaits_refill(const struct rf_part *part);

#endif
