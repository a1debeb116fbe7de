/* Contexts of clients: which values of a key they have seen, for tables that keep siblings.
 * Text: base64url without padding of a format number (1), a count n (1), n x {store id (8), newest stamp seen (8)} and a
 * tag (8), numbers little-endian. The tag is a SipHash with the cluster's secret over table, key and entries: a client
 * that mixes up two keys must not replace values that it has never seen. Pure functions. Thread: any. Blocks: no. */
#ifndef RF_SERVER_API_ITEMS_CONTEXT_H
#define RF_SERVER_API_ITEMS_CONTEXT_H

#include "format/row.h"

/* Enough for the stores of all values below the limit of a shipped plugin. A context fits into a header or query. */
#define RF_CONTEXT_ENTRIES 128u

/* What a context belongs to. */
struct rf_context_scope {
    uint64_t        secret; /* of the cluster */
    uint64_t        table;
    struct rf_slice key;
};

/* Appends the context of a row as text. When the row knows more stores than fit, those of its present values go first,
 * then the ones with the newest stamps. What is left out may come up once more as a sibling. */
void rf_context_put(struct rf_buf *to, const struct rf_row *row,
                    const struct rf_context_scope *scope);

/* Appends the entries of a text in the form of struct rf_set_write.context. RF_OK, RF_CONTEXT_INVALID, RF_NO_MEMORY. */
RF_CHECKED struct rf_result rf_context_take(struct rf_slice                text,
                                            const struct rf_context_scope *scope,
                                            struct rf_buf                 *ret_entries);

#endif
