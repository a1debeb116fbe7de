/* Runs the steps of a listing (core/listing.h) until they make a page. A writer gives the page its form: items for clients, or
 * encoded rows for backups. Thread: that of the exchange's host. */
#ifndef RF_SERVER_API_PAGER_H
#define RF_SERVER_API_PAGER_H

#include "core/listing.h"
#include "server/http/exchange.h"

struct rf_list_key {
    size_t  size;
    uint8_t bytes[RF_KEY_MAX];
};

struct rf_page_writer {
    /* Appends rows of a step to op->result, and moves the pager behind them. Returns RF_OK, or why the page fails. */
    enum rf_rc (*add_rows)(struct rf_item_op *op, const struct rf_reply *reply);
    /* Does the page end here, although the listing has more? */
    bool (*is_complete)(const struct rf_item_op *op);
    /* Answers with the page if `rc` is RF_OK. @param failed the reply with that code; NULL: the problem is this node's */
    void (*finish)(struct rf_item_op *op, enum rf_rc rc, const struct rf_reply *failed);
};

/* The first member of the writer's state, which has at most RF_LIST_BYTES. */
struct rf_pager {
    const struct rf_page_writer *writer;
    uint64_t                     table;
    bool                         for_backup, may_degrade, is_eventual; /* as in struct rf_list_op */
    bool               watched; /* the client waits for a change, so time does not end its page */
    struct rf_listing  at;
    struct rf_list_key key, low, high; /* as for rf_listing_op */
};

static inline struct rf_slice rf_list_key(const struct rf_list_key *key)
{
    return rf_slice(key->bytes, key->size);
}

/* False: it is too long for a key. */
bool rf_list_key_set(struct rf_list_key *key, struct rf_slice bytes);

/* Makes the first step the exchange's operation, for rf_exchange_run. The operation then owns the pager. False: no memory. */
RF_CHECKED bool rf_pager_begin(struct rf_pager *pager, struct rf_exchange *exchange);
/* Makes the operation ready for a step from where its pager is now. False: no memory. */
RF_CHECKED bool rf_pager_prepare(struct rf_item_op *op);
/* Answers with a failure that is this node's. */
void rf_pager_problem(struct rf_exchange *exchange, enum rf_rc rc);

#endif
