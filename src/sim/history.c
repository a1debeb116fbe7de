/* What clients saw of each key must be the history of one register: every write takes effect once, at one
 * moment between its beginning and its end, and a strong read shows the last one (S94-S106, D7, D9;
 * linear.c). The checks by version in workload.c find most faults at once; this one, at the end of a run,
 * finds what versions cannot show, such as a write that is in effect twice under two versions. */
#include "sim/checker/linear.h"

#include "base/mem.h"
#include "sim/sim_private.h"

static struct rf_sim_op *first_try(struct rf_sim *sim, struct rf_sim_op *op)
{
    return op->source == 0 ? op : &sim->ops[op->source - 1];
}

void rf_sim_note_written(struct rf_sim *sim, struct rf_sim_op *op, const struct rf_reply *reply)
{
    struct rf_sim_op *first = first_try(sim, op);
    bool              surely = reply->rc == RF_OK && !reply->superseded;
    first->maybe = first->maybe || reply->rc == RF_OK || reply->outcome_unknown;
    if (surely && first->done_us == 0) {
        first->done_us = sim->now_us;
    }
}

void rf_sim_note_lost(struct rf_sim *sim, struct rf_sim_op *op)
{
    first_try(sim, op)->maybe = true;
}

/* The value of a put is its number; all deletes leave the same, nothing. */
static struct rf_linear_op linear_op(const struct rf_sim_op *op, uint64_t number)
{
    bool read = op->kind == RF_CLIENT_GET;
    return (struct rf_linear_op){
        .called = op->start_us,
        .returned = op->done_us == 0 ? RF_LINEAR_NEVER : op->done_us,
        .value = read                        ? op->shown
                 : op->kind == RF_CLIENT_PUT ? number
                                             : 0,
        .write = !read,
    };
}

static bool is_part(const struct rf_sim_op *op)
{
    return op->kind == RF_CLIENT_GET ? op->done_us != 0 : op->source == 0 && op->maybe;
}

static void judge(struct rf_sim *sim, uint32_t key, struct rf_linear_op *ops, uint32_t n)
{
    uint32_t               culprit = 0;
    enum rf_linear_verdict verdict = rf_linear_check(ops, n, &culprit);
    sim->result.too_hard += verdict == RF_LINEAR_TOO_HARD;
    if (verdict != RF_LINEAR_NO) {
        return;
    }
    rf_linear_print(ops, n, culprit);
    rf_sim_violation(sim,
                     "key %u: no order of its writes explains what strong reads returned up to "
                     "%llu us (D7, D9)",
                     key, (unsigned long long)ops[culprit].returned);
}

void rf_sim_check_order(struct rf_sim *sim)
{
    struct rf_linear_op *ops = RF_NEW_ARRAY(struct rf_linear_op, sim->n_ops + 1);
    rf_assert(ops != NULL);
    for (uint32_t key = 0; key < sim->n_keys && !sim->result.violated; key++) {
        uint32_t n = 0;
        for (uint64_t i = 0; i < sim->n_ops; i++) {
            if (sim->ops[i].key == key && is_part(&sim->ops[i])) {
                ops[n++] = linear_op(&sim->ops[i], i + 1);
            }
        }
        judge(sim, key, ops, n);
    }
    rf_mem_free(ops);
}
