/* What the statistics of a file prove about its dead rows, without reading it. Thread: owner. */
#ifndef RF_STORAGE_JOB_NEEDLESS_H
#define RF_STORAGE_JOB_NEEDLESS_H

#include "storage/part/part.h"

/* Is no row of the file needed any more (D2)? */
bool rf_needless_file(const struct rf_part *part, const struct rf_sst_info *info, uint64_t wall_ms);
/* Estimates how many tombstones and markers of the file may go. */
uint64_t rf_needless_rows(const struct rf_part *part, const struct rf_sst_info *info,
                          uint64_t wall_ms);

#endif
