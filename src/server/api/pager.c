#include "server/api/pager.h"

#include "server/http/admit.h"
#include "server/http/connection.h"

#define PAGE_US 500000u /* time limit for filling one page */

bool rf_list_key_set(struct rf_list_key *key, struct rf_slice bytes)
{
    if (bytes.size > RF_KEY_MAX) {
        return false;
    }
    key->size = bytes.size;
    if (bytes.size != 0) {
        memcpy(key->bytes, bytes.data, bytes.size);
    }
    return true;
}

bool rf_pager_prepare(struct rf_item_op *op)
{
    const struct rf_pager *pager = op->pager;
    struct rf_client_op step = rf_listing_op(&pager->at, rf_list_key(&pager->key),
                                             rf_list_key(&pager->low), rf_list_key(&pager->high));
    if (step.row.blob == NULL) {
        return false;
    }
    step.table = pager->table;
    step.watched = pager->watched;
    step.list.for_backup = pager->for_backup;
    step.list.may_degrade = pager->may_degrade;
    step.list.is_eventual = pager->is_eventual;
    rf_exchange_replace(op, &step);
    rf_blob_drop(step.row.blob);
    return true;
}

/* Returns true if the page should run another listing step. The time limit does not apply if the last step must be repeated with whole rows
 * (RF_PAGE_CLASH), because the next page would fail at the same place. */
static bool goes_on(const struct rf_item_op *op, const struct rf_reply *reply)
{
    const struct rf_pager *pager = op->pager;
    uint64_t               now_us = rf_loop_now(&op->exchange->host->base.loop).mono_us;
    return !rf_listing_is_over(&pager->at) && !pager->writer->is_complete(op) &&
           (pager->watched || reply->end == RF_PAGE_CLASH || now_us - op->started_us <= PAGE_US);
}

static void on_step(struct rf_item_op *op, const struct rf_reply *reply)
{
    const struct rf_page_writer *writer = op->pager->writer;
    struct rf_exchange          *exchange = op->exchange;
    if (reply->rc != RF_OK) {
        writer->finish(op, reply->rc, reply);
        return;
    }
    enum rf_rc rc = writer->add_rows(op, reply);
    if (rc == RF_OK && !rf_admit_has_room(exchange->host, op->result.size)) {
        rc = RF_OVERLOADED;
    }
    if (rc == RF_OK && goes_on(op, reply)) {
        rf_exchange_hold(exchange, RF_LIST_BYTES + op->result.size);
        rf_exchange_count(exchange->conn);
        if (rf_pager_prepare(op)) {
            rf_exchange_repeat(op);
            return;
        }
        rc = RF_NO_MEMORY;
    }
    writer->finish(op, rc, NULL);
}

bool rf_pager_begin(struct rf_pager *pager, struct rf_exchange *exchange)
{
    exchange->one = (struct rf_item_op){
        .exchange = exchange, .client.kind = RF_CLIENT_LIST, .on_reply = on_step, .pager = pager};
    if (!rf_pager_prepare(&exchange->one)) {
        return false;
    }
    exchange->ops = &exchange->one;
    exchange->n_ops = 1;
    return true;
}

void rf_pager_problem(struct rf_exchange *exchange, enum rf_rc rc)
{
    rf_exchange_problem(exchange, rc, rc == RF_OVERLOADED ? rf_admit_refusal(exchange->host) : NULL,
                        NULL);
}
