/* Scans: the rows of one partition's token range in (token, key) order, from memtables, files and instance. */
#ifndef RF_STORAGE_PART_SCAN_H
#define RF_STORAGE_PART_SCAN_H

#include "storage/part/part.h"

struct rf_part_scan;

/* Begins the scan op (RF_STORE_SCAN). RF_OK: it is over, `answer` returns what it found. RF_PENDING: blocks are not in
 * memory, `run` must read them first. RF_NO_MEMORY: there is no scan. Thread: owner. Blocks: no. */
RF_CHECKED struct rf_result rf_part_scan_begin(struct rf_tables         *tables,
                                               const struct rf_store_op *op,
                                               struct rf_part_scan     **ret_scan);
/* Thread: any one. Blocks: reads blocks. */
void rf_part_scan_run(struct rf_part_scan *scan);
/* Does `run` call the part's instance? The caller then keeps that alive, and instead of `run` calls `miss` if it cannot be read. */
bool rf_part_scan_needs_instance(const struct rf_part_scan *scan);
void rf_part_scan_miss_instance(struct rf_part_scan *scan);
/* What went wrong with the instance in `run`. */
const struct rf_engine_error *rf_part_scan_error(const struct rf_part_scan *scan);
/* Does it only read one group, or look up the keys that an index of its prefix names? */
bool rf_part_scan_is_lookup(const struct rf_part_scan *scan);
/* The table's policy when the scan began. */
const struct rf_table_policy *rf_part_scan_policy(const struct rf_part_scan *scan);
/* Fills status and rows. Returns the sequence of the log that makes the answer durable; 0: it is. Thread: owner. */
uint64_t rf_part_scan_answer(struct rf_tables *tables, struct rf_part_scan *scan,
                             struct rf_store_done *done);
void     rf_part_scan_free(struct rf_part_scan *scan); /* NULL is allowed. Thread: owner */

#endif
