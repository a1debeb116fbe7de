/* What two replicas compare of their rows (core/control/repair/README.md): sums over token spans, ids of rows, and the rows
 * themselves. Pure functions; stores count with them, and the core reads the results. Thread: any. Blocks: no. */
#ifndef RF_FORMAT_COMPARE_H
#define RF_FORMAT_COMPARE_H

#include "base/key_groups.h"
#include "format/row.h"

/* Tokens from first to last, both included. Encoded: u64 first, u64 last. */
struct rf_span {
    uint64_t first, last;
};
#define RF_SPAN_SIZE 16u

/* Narrows a list of spans where many rows share a token: of its first token only the keys behind `after` count, and of its last token
 * those up to `last`. An empty key sets no bound. */
struct rf_key_range {
    struct rf_slice after, last;
};

/* For a key whose token is the first and the last one. */
static inline bool rf_key_range_has(struct rf_key_range range, struct rf_slice key)
{
    return rf_slice_cmp(key, range.after) > 0 &&
           (range.last.size == 0 || rf_slice_cmp(key, range.last) <= 0);
}

/* Clocks of the versions that count: above `from`, up to `to`. */
struct rf_window {
    uint64_t from, to;
};
#define RF_WINDOW_ALL                                                                              \
    ((struct rf_window){0, UINT64_MAX}) /* every row; also what a zeroed operation means */

/* The rows of a span: equal replicas have equal sums, and different ones differ except with probability 2^-64.
 * Encoded: u64 rows, u64 checks. */
struct rf_sum {
    uint64_t rows;
    uint64_t checks; /* added up, so that the order of rows does not matter */
};
#define RF_SUM_SIZE 16u
/* `rows` of a span in which the replica may have lost rows: it equals nothing until it is rebuilt. */
#define RF_SUM_LOST UINT64_MAX

static inline void rf_sum_add(struct rf_sum *sum, struct rf_sum other)
{
    bool lost = sum->rows == RF_SUM_LOST || other.rows == RF_SUM_LOST;
    sum->rows = lost ? RF_SUM_LOST : sum->rows + other.rows;
    sum->checks += other.checks;
}

/* Names one version of one key, except with probability 2^-32 for versions of one key. Encoded: u64 item, u64 hlc,
 * u32 check. */
struct rf_row_id {
    uint64_t item; /* rf_item_hash; only without key groups does it tell where the row lies */
    uint64_t hlc;
    uint32_t check;
};
#define RF_ROW_ID_SIZE 20u

/* A number for the content of a row as far as it lies in the window; 0: nothing of it does. An expired value and the
 * marker that stands for it have the same check, and a value that still lives has another. Of a set, each value and each entry of its history counts alone, so
 * that what lies below the window may be missing, as when files with older versions are not read. */
uint64_t rf_row_check(uint64_t item_hash, const struct rf_row *row, struct rf_window window);
/* The id of a whole row. */
struct rf_row_id rf_row_id_of(const struct rf_key_groups *groups, uint64_t token,
                              const struct rf_row *row);

void             rf_span_encode(struct rf_buf *buf, struct rf_span span);
struct rf_span   rf_span_at(struct rf_slice spans, uint32_t i); /* i < size / RF_SPAN_SIZE */
void             rf_sum_encode(struct rf_buf *buf, struct rf_sum sum);
struct rf_sum    rf_sum_at(struct rf_slice sums, uint32_t i);
void             rf_row_id_encode(struct rf_buf *buf, struct rf_row_id id);
struct rf_row_id rf_row_id_at(struct rf_slice ids, uint32_t i);
/* An id followed by its key, with a size of 2 bytes. `next` takes one from the front of a list; false: that is empty. */
void rf_keyed_id_encode(struct rf_buf *buf, struct rf_row_id id, struct rf_slice key);
bool rf_keyed_id_next(struct rf_slice *list, struct rf_row_id *ret_id, struct rf_slice *ret_key);

/* How many of the sorted ids have item hashes up to `last`? */
uint32_t rf_row_ids_through(struct rf_slice ids, uint64_t last);
/* Has one of the sorted ids this item hash? */
bool rf_row_ids_have(struct rf_slice ids, uint64_t item);

#endif
