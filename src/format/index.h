/* Encodings for secondary indexes (src/format/doc/index.md): the positions of entries, a scan of an index, and its result.
 *
 * A *position* is a term and an item's key, encoded so that memcmp sorts by term and then by key. A *cut* is any byte string. It divides the
 * positions into those below it and those at or above it, and serves as a bound, as a cursor, and as the place where a scan has stopped.
 * Thread: any. Blocks: no. */
#ifndef RF_FORMAT_INDEX_H
#define RF_FORMAT_INDEX_H

#include "format/compare.h"

#define RF_POSITION_TERM_MAX 512u /* bytes of a term that a position contains */
#define RF_POSITION_MAX (2 * RF_POSITION_TERM_MAX + 3 + RF_KEY_MAX)
#define RF_CUT_MAX (RF_POSITION_MAX + 1)

#define RF_INDEX_SCAN_MAX 4096u          /* entries that one scan may ask for */
#define RF_INDEX_SCAN_BYTES (256u << 10) /* a node's result ends after so many bytes of entries */
#define RF_SKIPPED_MAX 64u               /* skipped items that a node's result may name */

/* The first byte of a position. */
enum rf_position_class {
    /* An item without usable terms, which is a candidate of every query. Its key follows. */
    RF_POSITION_SKIPPED,
    RF_POSITION_TERM,
    RF_POSITION_END, /* above all positions */
};

/* The cut below all positions of a class. */
struct rf_slice rf_class_cut(enum rf_position_class class);
/* Write a position, and return its size. With an empty key, the result is the prefix that all positions of the term have.
 * @param term at most RF_POSITION_TERM_MAX bytes, or one more with an empty key */
size_t rf_position_encode(struct rf_slice term, struct rf_slice key, uint8_t to[RF_POSITION_MAX]);
size_t rf_position_skipped(struct rf_slice key, uint8_t to[RF_POSITION_MAX]);
/* Returns the item's key, which is the end of the position. It is empty if the position is malformed. */
struct rf_slice rf_position_key(struct rf_slice position);

/* Does a scan in this direction pass the position before it reaches the cut? */
static inline bool rf_position_is_before(struct rf_slice position, struct rf_slice cut,
                                         bool reverse)
{
    return (rf_slice_cmp(position, cut) < 0) != reverse;
}

/* Compares two positions, or two cuts, in the order of a scan. */
static inline int rf_scan_order(struct rf_slice a, struct rf_slice b, bool reverse)
{
    return reverse ? rf_slice_cmp(b, a) : rf_slice_cmp(a, b);
}

struct rf_cut {
    uint16_t size;
    uint8_t  bytes[RF_CUT_MAX];
};

static inline struct rf_slice rf_cut_slice(const struct rf_cut *cut)
{
    return rf_slice(cut->bytes, cut->size);
}

/* Copies a cut, or makes the one directly below or above a position. */
void rf_cut_set(struct rf_cut *cut, struct rf_slice bytes, bool above);

/* What a coordinator asks of each replica: the first `limit` entries from `low` up to but excluding `high`, or the last ones with `reverse`. */
struct rf_index_scan {
    uint64_t        signature; /* of the index */
    uint64_t        token;     /* of the key group; 0 unless by_group */
    uint32_t        limit;
    bool            by_group, reverse;
    struct rf_slice low, high; /* cuts */
    /* If all positions in the range have the same term, their common prefix; otherwise empty. Bloom filters contain these prefixes. */
    struct rf_slice term;
};

void rf_index_scan_encode(struct rf_buf *buf, const struct rf_index_scan *scan);
/* ret_scan borrows the bytes. Returns false if they are malformed. */
RF_CHECKED bool rf_index_scan_decode(struct rf_slice bytes, struct rf_index_scan *ret_scan);

/* Why a replica is unavailable for some tokens. These are bits, and travel between nodes. */
enum rf_gap_cause {
    RF_GAP_LOSS = 1,     /* it may have lost rows */
    RF_GAP_BUILDING = 2, /* it has rows that are not indexed yet, or does not know the index yet */
    RF_GAP_PLUGIN = 4,   /* it cannot index them, because the plugin is disabled or missing */
    RF_GAP_SKIPPED = 8,  /* it has more than RF_SKIPPED_MAX skipped items */
};

/* The result of a scan. Its lists are sorted and have no duplicates, and each element is a u16 size and a position. */
struct rf_index_result {
    uint32_t limit; /* as in the scan */
    bool     reverse;
    uint8_t  causes; /* of the gaps */
    /* The token ranges (rf_span_at) of which entries may be missing. */
    struct rf_slice gaps;
    /* The cut up to which `entries` is complete. It is the scan's far bound if there are no further entries. */
    struct rf_slice reach;
    struct rf_slice skipped; /* ascending */
    struct rf_slice entries; /* in the order of the scan */
};

/* Takes the next position from a list. Returns false at its end. */
bool rf_positions_next(struct rf_slice *list, struct rf_slice *ret_position);
/* Checks an encoded result. */
RF_CHECKED bool rf_index_result_is_valid(struct rf_slice bytes);
/* Splits a result that is known to be valid. It borrows the bytes. */
struct rf_index_result rf_index_result_open(struct rf_slice bytes);
/* Returns the encoded union of two results of one scan, with one reference, or NULL if out of memory. It ends at the nearer reach.
 * @param of_one_node the union keeps the limits of a node's result */
struct rf_blob *rf_index_results_join(const struct rf_index_result *a,
                                      const struct rf_index_result *b, bool of_one_node);
/* Replaces *sum, which may be NULL, by its union with the encoded result in `more`. Returns false if that is malformed, or out of memory. */
RF_CHECKED bool rf_index_results_add(struct rf_blob **sum, struct rf_slice more, bool of_one_node);

#endif
