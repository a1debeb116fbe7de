/* The body of a batch, cut into its operations: {"table": T, "consistency": C, "operations": [{"op": …}, …]}. Each operation
 * is an object for rf_item_parse, which finds the faults inside of it. A pure function. Thread: any. Blocks: no. */
#ifndef RF_SERVER_API_ITEMS_BATCH_REQUEST_H
#define RF_SERVER_API_ITEMS_BATCH_REQUEST_H

#include "base/rc.h"
#include "base/slice.h"

#define RF_BATCH_MAX 1000u /* operations */

/* All slices borrow the body. */
struct rf_batch_request {
    struct rf_slice table, consistency; /* without quotes; data NULL: not given */
    struct rf_slice operations[RF_BATCH_MAX];
    uint32_t        n;
};

/* RF_OK; RF_BAD_JSON or RF_INVALID_VALUE, with a sentence. */
RF_CHECKED struct rf_result rf_batch_parse(struct rf_slice body, struct rf_batch_request *ret_batch,
                                           char ret_why[128]);
/* The word in the member "op" of an operation; empty: there is none that is a plain text. */
struct rf_slice rf_batch_verb(struct rf_slice operation);

#endif
