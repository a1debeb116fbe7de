/* The row of a key in a table that keeps siblings: a set of values, and which writes it has seen. All that a store
 * holds of a key is joined to one set, in any order. Encoding and rules: src/format/doc/set.md.
 *
 * A row without RF_ROW_SET comes from a time when the latest write of the table won. It is joined, too: it replaces
 * all that is older, and is one value among those that are newer, until a write has seen it. */
#ifndef RF_FORMAT_SET_H
#define RF_FORMAT_SET_H

#include "format/row.h"

/* A write may leave a set of at most so many bytes. Owners of a key that were apart have one such set each, and all of
 * them together must fit into a row. */
#define RF_SET_WRITE_MAX (RF_VALUE_MAX / 5)

/* What a set includes of a store's writes. Store 0: the newest write without history. */
struct rf_set_seen {
    uint64_t store;
    uint64_t seen; /* the newest stamp */
    uint64_t
        gone; /* stamp of the write that replaced the store's last value; store 0 with a value: its writer */
};

struct rf_set_value {
    struct rf_version dot; /* names the write for ever: hlc = stamp, writer = store */
    uint64_t          expiry_ms;
    struct rf_slice   bytes;
};

/* A set taken apart. Use rf_set_seen_at and rf_set_value_at. */
struct rf_set {
    uint32_t            n_seen, n_values;
    struct rf_slice     seen, values, bytes;
    bool                is_plain; /* of a row without RF_ROW_SET: */
    struct rf_set_seen  plain_seen;
    struct rf_set_value plain_value;
};

/* Opens and checks the set of a row; borrows the row's bytes. A row that does not exist is the empty set.
 * RF_OK, RF_CORRUPT. */
RF_CHECKED struct rf_result rf_set_open(const struct rf_row *row, struct rf_set *ret_set);
struct rf_set_seen          rf_set_seen_at(const struct rf_set *set,
                                           uint32_t             i); /* in the order of stores */
struct rf_set_value         rf_set_value_at(const struct rf_set *set,
                                            uint32_t             i); /* in the order of dots */

/* Joins two rows of one key: commutative, associative, idempotent. When the result equals a or b, which is the usual
 * case, it has one more reference to that row's blob (without a blob it borrows as that row does), else a blob of its
 * own. RF_OK, RF_NO_MEMORY, RF_CORRUPT; RF_TOO_LARGE: it does not fit into a row. */
RF_CHECKED struct rf_result rf_row_join(const struct rf_row *a, const struct rf_row *b,
                                        struct rf_row *ret_row);

/* A write, as one owner of the key performs it. */
struct rf_set_write {
    struct rf_version dot; /* hlc: of rf_set_stamp */
    bool              is_delete;
    uint64_t          expiry_ms;
    struct rf_slice   value;
    struct rf_slice   context;      /* what the writer has seen: of rf_set_context */
    bool              replaces_all; /* the value contains all that the row holds */
};

/* When a new value expires. Its owner may give it a later version than the coordinator did, and the time to live counts from that
 * one, unless it is known to lie in the future: the coordinator's clock may be far behind.
 * @param row what the coordinator sent, with its stamp and expiry
 * @param stamp the owner's, before it was raised above the row's version
 * @param confirmed_ms the owner's time, as other members confirm it; 0: not known */
uint64_t rf_set_expiry_ms(const struct rf_row *row, uint64_t stamp, struct rf_version dot,
                          uint64_t confirmed_ms);
/* The stamp of a write: `at_least`, or higher when the row or the context has a newer one. */
uint64_t rf_set_stamp(const struct rf_row *row, struct rf_slice context, uint64_t at_least);
/* Removes the values that the writer has seen, and adds the new one.
 * @param row what the owner has; its key must be set, version 0: it has nothing.
 * RF_OK, RF_NO_MEMORY, RF_TOO_LARGE; RF_CORRUPT: also a context that is none. */
RF_CHECKED struct rf_result rf_set_write(const struct rf_row *row, const struct rf_set_write *write,
                                         struct rf_row *ret_row);
/* The value of this write; dot.hlc 0: it is not there, because the write was a delete, or is replaced already. Borrows from the set. */
struct rf_set_value rf_set_value_of(const struct rf_set *set, struct rf_version dot);
/* How many values that have not expired at `wall_ms` differ from the value of this write? Its client has not seen them, so it may
 * get the set's context only when there are none. */
uint32_t rf_set_count_unseen(const struct rf_set *set, struct rf_version dot, uint64_t wall_ms);
/* Appends what a reader of this row has seen: {u64 store, u64 stamp} for each store, in their order. */
void rf_set_context(const struct rf_row *row, struct rf_buf *ret_context);

/* The oldest write above `floor` that `row` includes and `old` does not; 0: there is none. `old` may have version 0: it
 * has nothing. */
uint64_t rf_row_oldest_news(const struct rf_row *old, const struct rf_row *row, uint64_t floor);

/* Would a join with `row` give a value to `present` that it has never seen, or has forgotten, and that is live at this time? */
bool rf_row_brings_value(const struct rf_row *present, const struct rf_row *row, uint64_t wall_ms);

/* Leaves only those values of a set for which keeps[i] is true: the newest write of the row decides so. The result as of
 * rf_row_join. */
RF_CHECKED struct rf_result rf_set_keep(const struct rf_row *row, const bool *keeps,
                                        struct rf_row *ret_row);
/* Leaves out the values that have expired; what was seen stays, so that nothing older returns. The result as of
 * rf_row_join. Rows without RF_ROW_SET stay as they are. */
RF_CHECKED struct rf_result rf_set_drop_expired(const struct rf_row *row, uint64_t wall_ms,
                                                struct rf_row *ret_row);
/* Leaves out the values of writes up to `floor` that `known` does not have; its version 0: it has nothing. A row without RF_ROW_SET
 * becomes a tombstone of the same version. But a value stays when `known` shows that it has never included
 * the write, such as by an older value that the write has replaced: without the value both would be lost. The result as of rf_row_join. */
RF_CHECKED struct rf_result rf_set_drop_unknown(const struct rf_row *row,
                                                const struct rf_row *known, uint64_t floor,
                                                struct rf_row *ret_row);
/* Leaves out what was seen of stores that have no value left, when their writes and what replaced them are not above `floor`: nobody
 * may have an older value then. Writes after the oldest remaining value are not forgotten. ret_row has version 0 when nothing is left. The result else as of rf_row_join. Rows without
 * RF_ROW_SET stay as they are. */
RF_CHECKED struct rf_result rf_set_drop_settled(const struct rf_row *row, uint64_t floor,
                                                struct rf_row *ret_row);

#endif
