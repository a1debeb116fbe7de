/* Bodies of COMPARE, COMPARE_ACK, ROWS and ROWS_ACK (src/format/doc/compare.md). */
#ifndef RF_CORE_CONTROL_REPAIR_COMPARE_BODY_H
#define RF_CORE_CONTROL_REPAIR_COMPARE_BODY_H

#include "format/compare.h"

#define RF_COMPARE_IDS_MAX 4096u         /* wanted in one request; there may be twice as many */
#define RF_COPY_IDS_MAX 65536u           /* of COPY: as many as 1 MiB can have rows */
#define RF_COMPARE_LIST_MAX 65536u       /* ranges or spans in one request */
#define RF_COMPARE_BYTES (1024u * 1024u) /* of rows in one message; one row may be larger */

/* In place of the digest of a COPY with `more`: give nothing if your disk has lost rows, too. */
#define RF_COPY_SALVAGES 1u

enum rf_compare_kind {
    RF_COMPARE_RANGES =
        1,                /* are we equal in these ranges? Who answers raises its marks where yes */
    RF_COMPARE_SPANS = 2, /* what are your sums of these spans? */
    RF_COMPARE_IDS =
        3, /* these are all my rows of these spans: which do you want, which have you besides? */
    RF_COMPARE_EQUAL = 4, /* the ranges of the last question are equal now: raise your marks */
    RF_COMPARE_ROWS = 5,  /* rows that you want */
    RF_COMPARE_LOST = 6,  /* I have lost my rows of these spans: set your marks with me to 0 */
    RF_COMPARE_COPY =
        7, /* these are all my rows of these spans: give me the others, and list the keys of which you have nothing */
    RF_COMPARE_RECORDS = 8, /* COPY of the records of idempotency keys; there are no ids */
    /* Were you restored? Answer: `digest` is the layout of the table's snapshot (0: there was none), `window.to` its kept_since_ms,
     * `through` the epoch of the map in use, and `more` says that rows are still being gathered. */
    RF_COMPARE_RESTORED = 9,
};

enum rf_compare_status {
    RF_COMPARE_DONE,
    RF_COMPARE_LOWER,   /* my mark is lower: window.from */
    RF_COMPARE_OTHER,   /* I have other ranges, or not this table */
    RF_COMPARE_AHEAD,   /* the window ends after my clock */
    RF_COMPARE_NO_VOTE, /* I have lost rows there */
    RF_COMPARE_BUSY,    /* too many comparisons, or paused */
    RF_COMPARE_FAILED,  /* my store could not answer */
    RF_COMPARE_DIFFERS, /* I have another map, or place the table in another way */
    RF_COMPARE_EARLY, /* COPY: writes that I admitted with an older map may not be stored yet (M7) */
};

/* Tokens with token % of == number: those of one partition of who asks. Nodes may have other numbers of partitions.
 * of 0: all tokens. */
struct rf_share {
    uint32_t of, number;
};

static inline bool rf_share_has(struct rf_share share, uint64_t token)
{
    return share.of == 0 || token % share.of == share.number;
}

/* Every field has one meaning; a message carries those that its kind needs. Others are 0 or empty. */
struct rf_compare_body {
    uint8_t kind;   /* enum rf_compare_kind; the same in the answer */
    uint8_t status; /* enum rf_compare_status; of an answer */
    /* IDS, COPY, answer: there are more rows than fit: ask again. COPY, question: give what you have, also where you have lost rows */
    bool             more;
    uint64_t         table;
    uint64_t         layout; /* struct rf_table, of who asks */
    uint64_t         digest; /* RANGES, EQUAL: of all ranges that both nodes share */
    struct rf_window window; /* RECORDS, answer: no ballot above window.to was promised before */
    struct rf_share
        share; /* COPY; else 0. Answer with `more`: of != 0: nothing was given; ask for shares as small as this */
    uint64_t
        through; /* COPY, answer with `more`: rows up to this token were given. With key groups also of IDS */
    /* IDS, COPY, RECORDS: they narrow `spans`. Answer with `more`: `last` is the last key of `through` that it covers. */
    struct rf_key_range keys;
    uint32_t
        bytes; /* COPY with a sum: of the rows that other partners have just given of these spans. IDS of a slice: of the ids that the partner may list */
    struct rf_slice
        places; /* RANGES, EQUAL: u32 each, ascending: places in the list of shared ranges; none: all */
    struct rf_slice spans; /* SPANS, IDS, COPY, LOST: rf_span_at, ascending */
    struct rf_slice
        sums; /* RANGES and answer: one for each range, or one in all; SPANS, answer: one for each span; COPY, IDS: one
                 of all own rows, in place of their ids. Its low 32 bits count. Answer: the same, when the partner's differs */
    struct rf_slice ids;    /* IDS, COPY: rf_row_id_at, ascending */
    struct rf_slice wanted; /* IDS, COPY, answer: one bit for each id */
    struct rf_slice rows;   /* IDS, COPY, answer; ROWS: encoded rows */
};

/* Appends the encoding without the rows, which follow it; a full buffer shows in buf->failed. */
void rf_compare_body_encode(struct rf_buf *buf, const struct rf_compare_body *body);
/* Reads a body that a peer has sent. ret_body borrows the bytes. RF_OK, or RF_CORRUPT: no correct node sends this. The
 * rows are not looked at. */
RF_CHECKED struct rf_result rf_compare_body_decode(struct rf_slice         bytes,
                                                   struct rf_compare_body *ret_body);

/* All sums together. */
struct rf_sum rf_sums_total(struct rf_slice sums);
/* False also when one side has lost rows. */
static inline bool rf_sum_equal(struct rf_sum a, struct rf_sum b)
{
    return a.rows != RF_SUM_LOST && a.rows == b.rows && a.checks == b.checks;
}

/* Sorts encoded row ids by item hash, clock and check. */
void rf_row_ids_sort(struct rf_buf *ids);
/* < 0: a comes first; 0: they are equal. */
int rf_row_id_compare(struct rf_row_id a, struct rf_row_id b);
/* Only the low 32 bits of its checks are those of a sum of the rows. */
struct rf_sum rf_row_ids_sum(struct rf_slice ids);

static inline bool rf_bit_at(struct rf_slice bits, uint32_t i)
{
    return i / 8 < bits.size && (bits.data[i / 8] >> (i % 8) & 1) != 0;
}

#endif
