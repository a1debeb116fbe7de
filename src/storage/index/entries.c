#include "storage/index/entries.h"

#include "base/assert.h"
#include "plugins/call/index.h"

_Static_assert(RF_TERM_SORTED == RF_POSITION_TERM_MAX, "a position has the sorted part of a term");

/* The rows that are passed to the plugin. */
struct batch {
    struct rf_derivation      *derivation;
    const struct rf_index_row *rows[RF_ENTRY_ROWS_MAX];
    struct rf_index_item       items[RF_ENTRY_ROWS_MAX];
};

static void give(const struct rf_derivation *derivation, const struct rf_index_row *row,
                 struct rf_slice position)
{
    const struct rf_index_entry entry = {.token = derivation->index->by_group ? row->token : 0,
                                         .position = position,
                                         .hlc = row->row.version.hlc,
                                         .expiry_ms = row->row.expiry_ms};
    derivation->take(derivation->user, &entry);
}

static void give_skipped(const struct rf_derivation *derivation, const struct rf_index_row *row)
{
    uint8_t bytes[RF_POSITION_MAX];
    give(derivation, row, rf_slice(bytes, rf_position_skipped(row->row.key, bytes)));
}

static void take_terms(void *user, uint32_t item, struct rf_terms terms)
{
    const struct batch        *batch = user;
    const struct rf_index_row *row = batch->rows[item];
    uint8_t                    bytes[RF_POSITION_MAX];
    struct rf_slice            term;
    if (terms.status != RF_TERMS_OK) {
        batch->derivation->n_failed += terms.status == RF_TERMS_FAILED;
        give_skipped(batch->derivation, row);
    }
    while (rf_terms_next(&terms, &term)) {
        give(batch->derivation, row,
             rf_slice(bytes, rf_position_encode(term, row->row.key, bytes)));
    }
}

bool rf_index_derive(struct rf_derivation *derivation, const struct rf_index_row *rows,
                     uint32_t n_rows)
{
    struct batch         batch;
    struct rf_terms_call call = {.plugin = derivation->index->plugin,
                                 .items = batch.items,
                                 .in_background = derivation->in_background,
                                 .take = take_terms,
                                 .user = &batch};
    rf_assert(n_rows <= RF_ENTRY_ROWS_MAX);
    batch.derivation = derivation;
    for (uint32_t i = 0; i < n_rows; i++) {
        const struct rf_row *row = &rows[i].row;
        if (!rf_row_may_have_entries(row) ||
            (derivation->index->by_group && !rf_prefix_has_group(derivation->groups, row->key))) {
            continue;
        }
        if ((row->flags & RF_ROW_SET) != 0) {
            give_skipped(derivation, &rows[i]);
            continue;
        }
        batch.rows[call.n_items] = &rows[i];
        batch.items[call.n_items++] = (struct rf_index_item){row->key, row->value};
    }
    return call.n_items == 0 || rf_index_call_terms(&call);
}
