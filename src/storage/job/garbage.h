/* Estimates how much of a part's files is garbage: overwritten, deleted, expired or purgeable rows. File statistics cannot tell an
 * overwrite from an insert, nor how expiry times are spread, so a job samples rows and looks each up in the other files.
 * Thread: owner. */
#ifndef RF_STORAGE_JOB_GARBAGE_H
#define RF_STORAGE_JOB_GARBAGE_H

#include "storage/job/jobs.h"
#include "storage/part/runs.h"

/* The part's frozen memtable is now in files with so many rows. */
void rf_garbage_note_flush(struct rf_jobs *jobs, struct rf_part *part, uint64_t rows);
/* A compaction has freed so many bytes. @param reclaims it has acted on the estimate */
void rf_garbage_note_merge(struct rf_jobs *jobs, struct rf_part *part, uint64_t freed,
                           bool reclaims);

/* Do newer rows hide so much that the runs should be merged? Those with only versions below *ret_hlc can be left out. */
bool rf_garbage_wants_merge(const struct rf_part *part, const struct rf_place *place,
                            uint64_t *ret_hlc);
/* The thousandths of the run that a rewrite of it alone would free; 0 unless that is due. */
uint32_t rf_garbage_of_run(const struct rf_part *part, const struct rf_place *place,
                           const struct rf_file_run *run);
/* As rf_pick_score. It makes compactions hurry, but never slows down writers. */
uint32_t rf_garbage_score(const struct rf_part *part, const struct rf_place *place);

#endif
