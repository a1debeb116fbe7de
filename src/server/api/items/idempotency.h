/* The header Idempotency-Key (draft-ietf-httpapi-idempotency-key-header), Ringfort-Stamp, and the hashes by which
 * replicas recognize a write. Pure functions. Thread: any. Blocks: no. */
#ifndef RF_SERVER_API_ITEMS_IDEMPOTENCY_H
#define RF_SERVER_API_ITEMS_IDEMPOTENCY_H

#include "core/event.h"
#include "http/request.h"

#define RF_IDEM_KEY_MAX 255u /* bytes */

/* The key of a request, without the quotes that the draft puts around it: `"a"` and `a` are the same.
 * Returns RF_OK (data NULL: there is none) or RF_BAD_REQUEST with a sentence: twice, empty, too long, or
 * other bytes than visible ASCII. ret_key borrows the request. */
RF_CHECKED struct rf_result rf_idem_header(const struct rf_http_request *request,
                                           struct rf_slice *ret_key, const char **ret_why);

/* The stamp of a request, in microseconds; 0: there is none. As rf_idem_header otherwise. @param key what that has returned */
RF_CHECKED struct rf_result rf_idem_stamp_header(const struct rf_http_request *request,
                                                 struct rf_slice key, uint64_t *ret_stamp_us,
                                                 const char **ret_why);
/* Makes a stamped write of one that has its hashes. Another key or another content gives another version. */
void rf_idem_stamp(struct rf_client_op *op, uint64_t stamp_us);

/* Fills in the hashes of a write whose other fields are all set: which write it is (principal, table, key,
 * idempotency key), and what it asks for (all that decides what is stored, not how many replicas confirm
 * it). @param principal whose key it is; empty with `auth: none`. @param seed the cluster's, the
 * same on all nodes, and secret. */
void rf_idem_fill(struct rf_client_op *op, struct rf_slice principal, struct rf_slice key,
                  uint64_t seed);

/* After rf_idem_fill, for an update or a conditional write. Its record is a completion, so it gets another name than that of a plain
 * write. @param options a hash of what else decides about its outcome */
void rf_idem_complete(struct rf_client_op *op, uint64_t options);

#endif
