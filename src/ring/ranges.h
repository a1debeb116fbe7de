/* Ranges of a table: the token intervals that a node owns, each with its *partners*, the other owners. Comparisons of
 * replicas work with them (core/control/repair/README.md). Thread: any. Blocks: no. */
#ifndef RF_RING_RANGES_H
#define RF_RING_RANGES_H

#include "base/buf.h"
#include "ring/view.h"

/* Set in the id of a partner that has not got the range's data yet, while owners change: its mark stays 0, and the range is
 * not compared with it. Ids of nodes have 8 low bits of 0. */
#define RF_PARTNER_ARRIVING 1u

struct rf_range {
    uint64_t first, last; /* tokens, both included */
    uint32_t n_partners;
    uint64_t partners[RF_REPLICAS_MAX - 1]; /* node ids, ascending */
};

/* Appends the ranges of the node in the encoding of store_api/marks.h: ascending, one for each ring position that the node
 * owns, and two for the position that wraps around the end of the tokens. Nothing when the table has no replicas, or
 * the node is unknown. While owners change: the ranges that the node owns already; the partners are the other owners
 * before and after. Out of memory shows in ret_buf->failed. */
void rf_ranges_of(const struct rf_view *view, const struct rf_table *table, uint64_t node,
                  struct rf_buf *ret_buf);

/* Appends the ranges that the node gets while owners change, in the same encoding: the partners are all owners before,
 * from whom it copies. */
void rf_ranges_arriving(const struct rf_view *view, const struct rf_table *table, uint64_t node,
                        struct rf_buf *ret_buf);

/* Appends the ranges that the node keeps while the table's copies or quorums change, in the same encoding: the partners are the
 * other owners before. It copies from them, too (M10). */
void rf_ranges_kept(const struct rf_view *view, const struct rf_table *table, uint64_t node,
                    struct rf_buf *ret_buf);

/* Takes the first range from the front of an encoded list. False: the list is empty (or not a list). */
bool rf_ranges_next(struct rf_slice *ranges, struct rf_range *ret_range);

#endif
