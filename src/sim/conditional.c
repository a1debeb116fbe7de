/* Clients that write only on a condition (`--conditional`): each reads a key strongly, and replaces what it has
 * found, if nobody else has meanwhile. So the writes of a key are a chain, in which every write follows exactly one
 * other. The checks of workload.c and history.c hold as well. */
#include "sim/sim_private.h"

void rf_sim_note_expected(struct rf_sim *sim, const struct rf_sim_op *op,
                          const struct rf_reply *reply)
{
    struct rf_sim_client *client = &sim->clients[op->client];
    rf_assert(sim->options.conditional && op->strong);
    client->has_context = true;
    client->key = op->key;
    client->expects = reply->row.version;
    client->lasts = reply->rc == RF_OK && reply->row.expiry_ms == 0;
}

void rf_sim_use_expected(struct rf_sim *sim, struct rf_sim_op *op)
{
    struct rf_sim_client *client = &sim->clients[op->client];
    rf_assert(client->has_context && client->key == op->key);
    client->has_context = false;
    op->conditional = true;
    op->expects = client->expects;
    op->lasts = client->lasts;
}

bool rf_sim_has_expected(const struct rf_sim *sim, uint32_t client)
{
    return sim->options.conditional && sim->clients[client].has_context;
}

/* Do both writes take the place of the same version? Replicas forget a decision after half of tombstone_grace. A write whose client got
 * no answer, and that no read has shown, may be lost then. Two that were acknowledged never replace the same lasting item.
 * @param acked b is acknowledged */
static bool is_same_place(const struct rf_sim *sim, const struct rf_sim_op *a,
                          const struct rf_sim_op *b, struct rf_version version, bool acked)
{
    uint64_t a_ms = rf_hlc_ms(a->only.hlc);
    uint64_t b_ms = rf_hlc_ms(version.hlc);
    uint64_t between_ms = a_ms < b_ms ? b_ms - a_ms : a_ms - b_ms;
    uint64_t known_ms = sim->table.tombstone_grace_ms / 2;
    return rf_ballot_compare(a->expects, b->expects) == 0 &&
           (between_ms < known_ms || (a->lasts && acked && a->state == RF_SIM_OP_ACKED));
}

void rf_sim_check_next(struct rf_sim *sim, struct rf_sim_op *op, struct rf_version version,
                       bool acked)
{
    if (op->only.hlc != 0 && rf_ballot_compare(op->only, version) != 0) {
        rf_sim_violation(sim, "key %u: a conditional write has two versions", op->key);
    }
    for (uint64_t i = 0; i < sim->n_ops && (op->only.hlc == 0 || acked); i++) {
        const struct rf_sim_op *other = &sim->ops[i];
        if (other != op && other->conditional && other->key == op->key && other->only.hlc != 0 &&
            is_same_place(sim, other, op, version, acked)) {
            rf_sim_violation(sim,
                             "key %u: the writes %llu and %llu both follow version %llx, as %llx "
                             "and %llx",
                             op->key, (unsigned long long)i + 1,
                             (unsigned long long)(op - sim->ops) + 1,
                             (unsigned long long)op->expects.hlc,
                             (unsigned long long)other->only.hlc, (unsigned long long)version.hlc);
        }
    }
    op->only = version;
}
