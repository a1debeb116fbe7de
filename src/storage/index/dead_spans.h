/* Dead spans: intervals of an index file in which all entries are known to be stale, so that scans can seek past them. Without them, a million
 * finished orders would leave a million entries "open" that each query for open orders has to check.
 *
 * A file's spans are a blob that is replaced as a whole, so a scan can keep those of the moment at which it began. They are never stored.
 * Thread: any. Blocks: no. */
#ifndef RF_STORAGE_INDEX_DEAD_SPANS_H
#define RF_STORAGE_INDEX_DEAD_SPANS_H

#include "format/index.h"

struct rf_dead_span {
    uint64_t        token;
    uint64_t        n_entries;   /* when a file has too many spans, the smallest ones are dropped */
    struct rf_slice first, last; /* positions, both included */
};

void rf_dead_span_encode(struct rf_buf *buf, const struct rf_dead_span *span);
/* Takes the next span from a list of encoded ones. Returns false at its end. */
bool rf_dead_spans_next(struct rf_slice *list, struct rf_dead_span *ret_span);
/* Finds the first span of the token that a scan from this cut on would meet. Returns false if there is none.
 * @param spans may be NULL */
bool rf_dead_spans_find(const struct rf_blob *spans, uint64_t token, struct rf_slice cut,
                        bool reverse, struct rf_dead_span *ret_span);
/* Replaces *spans, which may be NULL, by a list that includes the new span. If out of memory, nothing changes. */
void rf_dead_spans_add(struct rf_blob **spans, struct rf_dead_span span);

#endif
