/* What may leave files for good (D2, D13). Pure functions over a table's
 * policy, a file's statistics and the time. */
#ifndef RF_STORAGE_PART_PURGE_H
#define RF_STORAGE_PART_PURGE_H

#include "format/sst.h"
#include "storage/part/policy.h"

/* Has the row no value to show at this time? A tombstone, a marker, an expired item. */
bool rf_row_is_dead(const struct rf_row *row, uint64_t wall_ms);

/* A dead row may go for two reasons. The first: all owners have had it for longer than the table's grace period, and
 * they accept nothing older any more. It may then go from a node on which no other file, and no log, has an older
 * version of its key (core/control/repair/README.md). Returns the highest version to which that applies; 0: none.
 * @param settled of the row's token, or the lowest one of a file's (rf_marks_settled) */
uint64_t rf_purge_floor(const struct rf_table_policy *policy, uint64_t settled);

/* The second reason: all older versions have expired as well, on every node. That holds if the table has a max_ttl, and
 * version + max_ttl + clock.max_ahead has passed. A tombstone also waits for its grace period. */
bool rf_purge_row(const struct rf_table_policy *policy, const struct rf_row *row, uint64_t wall_ms);
/* As rf_purge_row for all rows of a file at once, by its statistics. */
bool rf_purge_file(const struct rf_table_policy *policy, const struct rf_sst_info *info,
                   uint64_t wall_ms);
/* Does the floor let all rows of a file go at once? @param floor rf_purge_floor of the file's tokens */
bool rf_purge_settled_file(const struct rf_sst_info *info, uint64_t floor, uint64_t wall_ms);
/* Values of the file that never expire: they come from a time when the table had no max_ttl, and what
 * shadows them must stay. */
uint64_t rf_purge_immortal_rows(const struct rf_sst_info *info);

/* Estimates from the file's bounds, as if rows were spread evenly between them: values that have
 * expired; tombstones and markers that may go by max_ttl (purgeable); those that may go by the floor (settled).
 * The first two are 0 right after a merge at wall_ms, unless the merge had to keep such rows. */
uint64_t rf_purge_expired_rows(const struct rf_sst_info *info, uint64_t wall_ms);
uint64_t rf_purge_purgeable_rows(const struct rf_table_policy *policy,
                                 const struct rf_sst_info *info, uint64_t wall_ms);
uint64_t rf_purge_settled_rows(const struct rf_sst_info *info, uint64_t floor);

#endif
