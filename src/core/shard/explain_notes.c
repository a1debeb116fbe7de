#include "core/shard/explain_notes.h"

#include "base/mem.h"
#include "core/shard/machine.h"

/* ---- Records ------------------------------------------------------------------------------ */

bool rf_explains_init(struct rf_explains *explains, uint32_t max)
{
    explains->max = max;
    explains->list = RF_NEW_ARRAY(struct rf_explain, max);
    for (uint32_t i = 0; explains->list != NULL && i < explains->max; i++) {
        explains->list[i].next = explains->free;
        explains->free = &explains->list[i];
    }
    return explains->list != NULL;
}

void rf_explains_fini(struct rf_explains *explains)
{
    for (uint32_t i = 0; explains->list != NULL && i < explains->max; i++) {
        rf_view_drop(explains->list[i].view);
    }
    rf_mem_free(explains->list);
}

bool rf_explains(const struct rf_slot *slot)
{
    return slot->explain != NULL && !slot->explain->replied;
}

static void note_replica(const struct rf_shard *shard, struct rf_explain_replica *replica,
                         uint16_t member)
{
    const struct rf_peer *peer = &shard->peers.list[member];
    uint64_t              node = shard->view->ring->members[member].node;
    bool                  self = node == shard->config.node;
    *replica = (struct rf_explain_replica){.node = node, .outcome = RF_EXPLAIN_REFUSED};
    replica->alive = !peer->dead;
    replica->linked = self || !peer->broken;
    replica->silent = !rf_circuit_passes(&peer->circuit, shard->now.mono_us);
    replica->storage = peer->storage;
    replica->mean_us = peer->mean_us;
    replica->p95_us = peer->p95_us;
    replica->in_flight = peer->in_flight;
}

struct rf_explain *rf_explain_new(struct rf_shard *shard, const struct rf_table *table,
                                  uint64_t token, struct rf_slot *slot)
{
    struct rf_explain *explain = shard->explains.free;
    if (explain == NULL) {
        return NULL;
    }
    shard->explains.free = explain->next;
    *explain = (struct rf_explain){
        .view = rf_view_take(shard->view),
        .table = table,
        .token = token,
        .started_us = shard->now.mono_us,
        .attempts = 1,
        .n = table->side[0].serving == NULL ? 0 : table->side[0].n_serving,
        .slot = slot,
    };
    for (uint32_t r = 0; r < explain->n; r++) {
        note_replica(shard, &explain->replicas[r], rf_view_replicas(shard->view, table, token)[r]);
    }
    return explain;
}

void rf_explain_placed(struct rf_shard *shard, struct rf_slot *slot)
{
    struct rf_explain *explain = slot->explain;
    if (!rf_explains(slot)) {
        return;
    }
    rf_assert(slot->view == shard->view);
    rf_view_drop(explain->view);
    explain->view = rf_view_take(slot->view);
    explain->table = slot->table;
    explain->n = (uint8_t)slot->n;
    for (uint32_t r = 0; r < slot->n; r++) {
        note_replica(shard, &explain->replicas[r], slot->replicas[r].member);
    }
}

/* From here on the record belongs to the reply, up to the next step. */
static void hand_out(struct rf_shard *shard, struct rf_explain *explain)
{
    explain->replied = true;
    explain->next = shard->explains.replied;
    shard->explains.replied = explain;
}

const struct rf_explain *rf_explain_refusal(struct rf_shard *shard, const struct rf_table *table,
                                            uint64_t token)
{
    struct rf_explain *explain = rf_explain_new(shard, table, token, NULL);
    for (uint32_t r = 0; explain != NULL && r < explain->n; r++) {
        struct rf_explain_replica *replica = &explain->replicas[r];
        replica->outcome = replica->alive ? RF_EXPLAIN_REFUSED : RF_EXPLAIN_DEAD;
    }
    if (explain != NULL) {
        hand_out(shard, explain);
    }
    return explain;
}

void rf_explain_detach(struct rf_slot *slot)
{
    if (slot->explain != NULL) {
        rf_assert(slot->explain->slot == slot);
        slot->explain->slot = NULL;
        slot->explain = NULL;
    }
}

void rf_explains_reclaim(struct rf_explains *explains)
{
    while (explains->replied != NULL) {
        struct rf_explain *explain = explains->replied;
        explains->replied = explain->next;
        if (explain->slot != NULL) {
            rf_explain_detach(explain->slot);
        }
        rf_view_drop(explain->view);
        explain->view = NULL;
        explain->next = explains->free;
        explains->free = explain;
    }
}

void rf_explains_check(const struct rf_explains *explains, const struct rf_slots *slots)
{
    uint32_t n = 0;
    for (const struct rf_explain *at = explains->free; at != NULL; at = at->next) {
        n++;
        rf_assert(at->view == NULL);
    }
    for (const struct rf_explain *at = explains->replied; at != NULL; at = at->next) {
        n++;
        rf_assert(at->replied);
    }
    for (uint32_t i = slots->oldest; i != RF_NO_SLOT; i = slots->list[i].next) {
        const struct rf_explain *explain = slots->list[i].explain;
        rf_assert(explain == NULL || explain->slot == &slots->list[i]);
        n += explain != NULL && !explain->replied;
    }
    rf_assert(n == explains->max);
}

/* ---- What happens ------------------------------------------------------------------------- */

/* The replica's place in the record; NULL when nothing more is noted of it. */
static struct rf_explain_replica *record_of(struct rf_slot *slot, const struct rf_replica *replica)
{
    if (!rf_explains(slot) || replica->groups == 0) { /* a performer outside the serving set */
        return NULL;
    }
    struct rf_explain_replica *record = &slot->explain->replicas[replica - slot->replicas];
    rf_assert(record->node == replica->node);
    return record;
}

void rf_explain_clock_waited(struct rf_slot *slot)
{
    if (slot->explain != NULL) {
        slot->explain->clock_waited = true;
    }
}

static enum rf_explain_role role_of_read(const struct rf_slot            *slot,
                                         const struct rf_explain_replica *asked)
{
    bool any = false;
    for (uint32_t r = 0; r < slot->n; r++) {
        const struct rf_explain_replica *other = &slot->explain->replicas[r];
        any = any || (other != asked && other->role != RF_EXPLAIN_UNASKED);
        if (other != asked && slot->replicas[r].state == RF_REPLICA_ASKED) {
            return RF_EXPLAIN_HEDGE;
        }
    }
    return any ? RF_EXPLAIN_NEXT : RF_EXPLAIN_FULL;
}

void rf_explain_asked_read(struct rf_shard *shard, struct rf_slot *slot,
                           const struct rf_replica *replica, bool digest)
{
    struct rf_explain_replica *record = record_of(slot, replica);
    if (record == NULL) {
        return;
    }
    if (record->role != RF_EXPLAIN_UNASKED) {
        record->fetched = true;
        return;
    }
    bool strong = slot->op.strong || slot->op.quorum > 1;
    record->role = (uint8_t)(digest   ? RF_EXPLAIN_DIGEST
                             : strong ? RF_EXPLAIN_FULL
                                      : role_of_read(slot, record));
    record->outcome = RF_EXPLAIN_PENDING;
    record->asked_us = shard->now.mono_us;
}

static void ask_anew(const struct rf_shard *shard, struct rf_explain_replica *record,
                     enum rf_explain_role role)
{
    record->role = (uint8_t)role;
    record->outcome = RF_EXPLAIN_PENDING;
    record->asked_us = shard->now.mono_us;
    record->version = (struct rf_version){0};
    record->trace = (struct rf_trace){0};
}

void rf_explain_asked_write(struct rf_shard *shard, struct rf_slot *slot,
                            const struct rf_replica *replica, const struct rf_version *version)
{
    struct rf_explain_replica *record = record_of(slot, replica);
    if (record == NULL) {
        return;
    }
    if (slot->op.kind == RF_CLIENT_GET) {
        record->repair = RF_EXPLAIN_REPAIRING;
        record->repair_version = *version;
        return;
    }
    ask_anew(shard, record, RF_EXPLAIN_WRITE);
}

void rf_explain_asked_agreement(struct rf_shard *shard, struct rf_slot *slot,
                                const struct rf_replica *replica, enum rf_store_kind kind)
{
    struct rf_explain_replica *record = record_of(slot, replica);
    if (record != NULL) {
        ask_anew(shard, record, kind == RF_STORE_ACCEPT ? RF_EXPLAIN_ACCEPT : RF_EXPLAIN_PREPARE);
    }
}

void rf_explain_answered(struct rf_shard *shard, struct rf_slot *slot,
                         const struct rf_replica *replica, const struct rf_answer *answer)
{
    struct rf_explain_replica *record = record_of(slot, replica);
    if (record == NULL) {
        return;
    }
    if (record->outcome != RF_EXPLAIN_ANSWERED) {
        record->answered_us = shard->now.mono_us;
        record->digest = answer->digest;
    }
    record->outcome = RF_EXPLAIN_ANSWERED;
    record->status = (uint8_t)(answer->status > RF_STORE_UNSURE ? RF_STORE_FAILED : answer->status);
    record->version = answer->row.version;
    record->expiry_ms = answer->row.expiry_ms;
    record->row_flags = answer->row.flags;
    if (answer->status == RF_STORE_NEWER) {
        record->newer = answer->row.version;
    }
    if (answer->trace.size == 0 || !rf_ok(rf_trace_decode(answer->trace, &record->trace))) {
        record->trace = (struct rf_trace){0}; /* of another attempt, if any */
    }
}

void rf_explain_hinted(struct rf_slot *slot, uint64_t target, uint64_t holder, bool refused)
{
    for (uint32_t r = 0; slot->explain != NULL && r < slot->n; r++) {
        struct rf_explain_replica *record = &slot->explain->replicas[r];
        if (record->node == target) {
            record->hint = refused ? RF_EXPLAIN_HINT_REFUSED : RF_EXPLAIN_HINT_SENT;
            record->holder = holder;
        }
    }
}

/* ---- The answer --------------------------------------------------------------------------- */

static enum rf_explain_outcome not_asked(const struct rf_explain_replica *record)
{
    return record->alive && record->silent ? RF_EXPLAIN_SILENT : RF_EXPLAIN_DEAD;
}

static enum rf_explain_outcome outcome_of(const struct rf_replica         *replica,
                                          const struct rf_explain_replica *record, bool any_asked,
                                          enum rf_rc rc)
{
    if (record->role == RF_EXPLAIN_UNASKED) {
        return replica->state == RF_REPLICA_DOWN ? not_asked(record)
               : any_asked                       ? RF_EXPLAIN_NEEDLESS
                                                 : RF_EXPLAIN_REFUSED;
    }
    if (record->outcome == RF_EXPLAIN_ANSWERED) {
        return RF_EXPLAIN_ANSWERED;
    }
    if (replica->state == RF_REPLICA_FAILED) {
        return RF_EXPLAIN_LINK_BROKE;
    }
    return rc == RF_REPLICA_TIMEOUT ? RF_EXPLAIN_TIMED_OUT : RF_EXPLAIN_PENDING;
}

static enum rf_explain_repair repair_of(const struct rf_replica *replica)
{
    return replica->state == RF_REPLICA_REPAIRING       ? RF_EXPLAIN_REPAIRING
           : replica->state == RF_REPLICA_REPAIRED      ? RF_EXPLAIN_REPAIRED
           : replica->state == RF_REPLICA_REPAIR_FAILED ? RF_EXPLAIN_REPAIR_FAILED
                                                        : RF_EXPLAIN_REPAIR_VOID;
}

/* Has the replica missed the write for sure, so that it gets a hint? */
static bool wants_hint(const struct rf_slot *slot, const struct rf_replica *replica)
{
    bool any = slot->acks.in[0] + slot->acks.in[1] != 0;
    return slot->op.kind != RF_CLIENT_GET && any && slot->storing &&
           (!replica->refused || replica->status == RF_STORE_DIFFERS) &&
           (replica->state == RF_REPLICA_DOWN || replica->state == RF_REPLICA_FAILED);
}

const struct rf_explain *rf_explain_reply(struct rf_shard *shard, struct rf_slot *slot,
                                          enum rf_rc rc)
{
    struct rf_explain *explain = slot->explain;
    bool               any_asked = false;
    rf_assert(!explain->replied);
    for (uint32_t r = 0; r < slot->n; r++) {
        any_asked = any_asked || explain->replicas[r].role != RF_EXPLAIN_UNASKED;
    }
    for (uint32_t r = 0; r < slot->n; r++) {
        struct rf_explain_replica *record = &explain->replicas[r];
        const struct rf_replica   *replica = &slot->replicas[r];
        record->outcome = (uint8_t)outcome_of(replica, record, any_asked, rc);
        if (record->repair != RF_EXPLAIN_NOT_REPAIRED) {
            record->repair = (uint8_t)repair_of(replica);
        }
        if (wants_hint(slot, replica)) {
            record->hint = RF_EXPLAIN_HINT_PLANNED;
        }
    }
    if (slot->op.kind != RF_CLIENT_GET) {
        explain->attempts = (uint8_t)(1 + slot->tries);
    }
    hand_out(shard, explain);
    return explain;
}
