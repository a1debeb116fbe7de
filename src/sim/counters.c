/* Clients of a table of counters (conflict-crdt), in which the plugin merges all values. Each write adds 1, and nobody deletes.
 * A strong read must count all writes that were acknowledged before it began, and at least as many as earlier strong reads.
 * It must count no write twice, however often that was repeated (D17).
 *
 * Writes bring the context of the client's last read. The server does not pass it on, and owners must ignore it, too. */
#include "format/set.h"
#include "plugins/call/conflict.h"
#include "sim/sim_private.h"

static uint64_t total_of(struct rf_sim *sim, const struct rf_row *row)
{
    struct rf_shown_values values = {0};
    uint64_t               total = 0;
    enum rf_store_status   status = rf_conflict_show(sim->conflict, row, 0, &values);
    rf_assert(status == RF_STORE_FOUND && values.n == 1);
    bool is_number = rf_slice_number(values.list[0].value.bytes, &total);
    rf_assert(is_number);
    rf_shown_values_fini(&values);
    return total;
}

static void check_total(struct rf_sim *sim, const struct rf_sim_op *read, uint64_t total)
{
    uint64_t acked = 0, sent = 0, shown = 0;
    for (uint64_t i = 0; i < sim->n_ops; i++) {
        const struct rf_sim_op *op = &sim->ops[i];
        bool                    before = op->known_us != 0 && op->known_us < read->start_us &&
                                         rf_sim_binds(sim, op->node, op->known_us, read->node);
        if (op->key != read->key) {
            continue;
        }
        if (op->kind == RF_CLIENT_GET) {
            shown = before && op->total > shown ? op->total : shown;
        } else if (op->source == 0) {
            acked += before;
            sent += op->state != RF_SIM_OP_NOT_APPLIED || op->repeated;
        }
    }
    if (total < acked || total < shown || total > sent) {
        rf_sim_violation(
            sim,
            "key %u: a strong read or backup through node %u counts %llu; %llu writes were "
            "acknowledged, %llu shown, %llu sent (S159, D17)",
            read->key, read->node, (unsigned long long)total, (unsigned long long)acked,
            (unsigned long long)shown, (unsigned long long)sent);
    }
}

void rf_sim_check_saved_counter(struct rf_sim *sim, const struct rf_sim_op *read,
                                const struct rf_row *row)
{
    check_total(sim, read, rf_row_exists(row) ? total_of(sim, row) : 0);
}

void rf_sim_check_counter(struct rf_sim *sim, struct rf_sim_op *op, const struct rf_reply *reply)
{
    bool read = op->kind == RF_CLIENT_GET;
    bool found = reply->rc == RF_OK;
    if (!found && reply->rc != RF_ITEM_NOT_FOUND) {
        op->state = read || reply->outcome_unknown ? RF_SIM_OP_UNKNOWN : RF_SIM_OP_NOT_APPLIED;
        return;
    }
    op->state = RF_SIM_OP_ACKED;
    if (!read) {
        struct rf_sim_op *first = op->source == 0 ? op : &sim->ops[op->source - 1];
        first->known_us = first->known_us == 0 ? sim->now_us : first->known_us;
        sim->result.replays += reply->replayed;
        return;
    }
    if (found) {
        rf_sim_keep_context(sim, op, &reply->row);
    }
    if (op->strong) {
        op->total = found ? total_of(sim, &reply->row) : 0;
        check_total(sim, op, op->total);
        op->known_us = sim->now_us;
        sim->result.reads_checked++;
    }
}
