/* What sets the node's own tables apart from those of users: one row for each of them. */
#ifndef RF_STORE_API_TABLE_TRAITS_H
#define RF_STORE_API_TABLE_TRAITS_H

#include "base/key_groups.h"
#include "format/row.h"

/* How much of the disk's reserve the rows of a table may take. Tombstones may always take all of it. */
enum rf_reserve_use {
    RF_RESERVE_REPAIRS, /* only repairs: rows that the cluster acknowledged before */
    RF_RESERVE_MOST,    /* all but the last quarter */
    RF_RESERVE_ALL,
};

struct rf_table_traits {
    bool own; /* it belongs to the node: it has no strategy, and few files */
    bool
        replicated; /* other nodes have its rows. After damage a key gets "cannot say"; in other tables the
                          rows that can be read count */
    bool
        forgets; /* rows older than the table's max_ttl do not matter, so their loss does not either */
    bool
        drops_dead; /* a merge may leave out dead rows at once: no other node can bring older ones back */
    bool                in_snapshots; /* each snapshot of another table contains it, too */
    enum rf_reserve_use reserve;
};

/* The traits of the table with this id (RF_TABLE_META … in store_api/store_op.h, or one of a user). */
const struct rf_table_traits *rf_table_traits(uint64_t table);

/* The token of a row of a user's table, or of a record of an idempotency key, which has that of its item.
 * @param seed of the cluster's hash of keys */
uint64_t rf_table_token(uint64_t table, const struct rf_key_groups *groups,
                        const struct rf_row *row, uint64_t seed);

#endif
