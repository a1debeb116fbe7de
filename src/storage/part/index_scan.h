/* RF_STORE_QUERY: scans a secondary index in all parts of a table that the store has (../index/README.md). Thread: owner, unless stated
 * otherwise. */
#ifndef RF_STORAGE_PART_INDEX_SCAN_H
#define RF_STORAGE_PART_INDEX_SCAN_H

#include "storage/index/status.h"
#include "storage/part/part.h"

struct rf_part_query;

/* Begins the scan. RF_OK: it is over. RF_PENDING: it must continue with `run`, because blocks are not in memory or it takes long. In both cases
 * the caller calls `answer` and `free`. RF_NO_MEMORY, RF_CORRUPT (the operation is malformed): there is no scan. */
RF_CHECKED struct rf_result rf_part_query_begin(struct rf_tables         *tables,
                                                const struct rf_store_op *op,
                                                struct rf_part_query    **ret_query);
/* Thread: any one. Blocks: reads files. */
void rf_part_query_run(struct rf_part_query *query);
/* Fills in the completion. Returns true if it has marked an index file as corrupt. */
bool rf_part_query_answer(struct rf_tables *tables, struct rf_part_query *query,
                          struct rf_store_done *done);
/* NULL is allowed. */
void rf_part_query_free(struct rf_part_query *query);

/* Adds the state of the index in one part to `sum`. */
void rf_part_add_index_status(const struct rf_part *part, uint64_t signature,
                              struct rf_index_status *sum);

#endif
