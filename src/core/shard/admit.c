/* A client's request gets a slot and is started, or is refused. */
#include "core/shard/ask.h"
#include "core/shard/requests.h"

#define ABSENT_REPORT_US 100000u

/* Why the table cannot take the request; RF_OK: it can. */
static enum rf_rc table_refusal(const struct rf_table *table, const struct rf_client_op *op)
{
    if (table == NULL) {
        return RF_TABLE_NOT_FOUND;
    }
    if (table->restoring != (op->kind == RF_CLIENT_RESTORE)) {
        return table->restoring ? RF_TABLE_RESTORING : RF_CONFLICT;
    }
    if (rf_op_is_conditional(op) && rf_table_is_local(table)) {
        return RF_QUORUM_IS_LOCAL;
    }
    if (rf_op_is_conditional(op) && table->keeps_siblings) { /* the table has just changed */
        return RF_BAD_REQUEST;
    }
    return table->side[0].serving == NULL ? RF_QUORUM_UNAVAILABLE : RF_OK;
}

/* Why the request gets no slot; RF_OK: it may have one. */
static enum rf_rc refusal(const struct rf_shard *shard, const struct rf_table *table,
                          const struct rf_client_op *op)
{
    bool stamps = !rf_client_reads(op->kind) &&
                  (op->timestamp_ms == 0 || op->versioning == RF_BY_KEY); /* a ballot is a stamp */
    enum rf_rc rc = shard->view == NULL ? RF_STARTING : table_refusal(table, op);
    if (rc != RF_OK) {
        return rc;
    }
    bool refused = op->kind == RF_CLIENT_RESTORE ? rf_shard_clock(shard) != RF_CLOCK_RIGHT
                                                 : stamps && rf_shard_clock(shard) == RF_CLOCK_OFF;
    return refused ? RF_CLOCK_OFFSET : RF_OK;
}

static void refuse(struct rf_shard *shard, const struct rf_client_op *op,
                   const struct rf_table *table, enum rf_rc rc)
{
    struct rf_effect *effect = rf_effect_add(shard->out, RF_FX_REPLY);
    effect->as.reply.client = op->client;
    effect->as.reply.rc = rc;
    if (op->explain && table != NULL) {
        uint64_t token = rf_view_token(shard->view, table, op->row.key);
        effect->as.reply.explain = rf_explain_refusal(shard, table, token);
    }
}

/* A backup meets every write quorum, also where strong reads do not. */
static uint32_t backup_quorum(const struct rf_table *table, uint32_t group, uint32_t n)
{
    uint32_t write = table->side[group].write_quorum;
    uint32_t read = table->side[group].read_quorum;
    uint32_t meeting = rf_meeting(n, write);
    uint32_t quorum = read > meeting ? read : meeting;
    return quorum > n ? n : quorum;
}

/* How many of n replicas must answer. With fewer than a majority, a retry with the same idempotency key could miss what
 * the first try decided. */
static uint8_t quorum_of(const struct rf_slot *slot, uint32_t group)
{
    const struct rf_client_op *op = &slot->op;
    uint32_t                   n = slot->size.in[group];
    uint32_t                   majority = n / 2 + 1;
    if (op->kind == RF_CLIENT_RESTORE) {
        return (uint8_t)n; /* but for those that excuse_unfilled takes out */
    }
    if (rf_op_lists_eventually(op)) {
        return 1;
    }
    if (op->kind == RF_CLIENT_LIST) {
        return (uint8_t)(op->list.for_backup ? backup_quorum(slot->table, group, n)
                                             : slot->table->side[group].read_quorum);
    }
    uint32_t quorum = op->kind != RF_CLIENT_GET ? slot->table->side[group].write_quorum
                      : op->strong              ? slot->table->side[group].read_quorum
                                                : 1;
    if (op->quorum != 0) { /* the client has counted the copies before the change */
        quorum = group != 0 && op->quorum > n ? n : op->quorum;
    }
    return (uint8_t)(rf_op_needs_majority(op) && quorum < majority ? majority : quorum);
}

static bool is_askable(const struct rf_shard *shard, uint16_t member)
{
    const struct rf_peer *peer = &shard->peers.list[member];
    return !peer->dead && rf_circuit_passes(&peer->circuit, shard->now.mono_us);
}

static bool needs_one(const struct rf_slot *slot)
{
    return slot->ops == &rf_read_one_ops || rf_op_lists_eventually(&slot->op);
}

/* An eventual read leaves its region only when no copy there can answer, and other requests leave it anyhow. */
static void find_owners(const struct rf_shard *shard, struct rf_slot *slot,
                        struct rf_owners *ret_owners)
{
    const struct rf_table *table = slot->table;
    uint32_t               position = rf_ring_find(slot->view->ring, slot->token);
    if (slot->op.kind == RF_CLIENT_RESTORE) {
        rf_view_owners(table, position, ret_owners);
        return;
    }
    if (needs_one(slot) && !slot->looks_far && table->is_served_far) {
        rf_view_near(table, position, ret_owners);
        for (uint32_t i = 0; i < ret_owners->n; i++) {
            if (is_askable(shard, ret_owners->members[i])) {
                return;
            }
        }
        slot->looks_far = true;
    }
    rf_view_serving(table, position, ret_owners);
}

/* Eventual reads ask the owners before a change only: those that are arriving may not have the key yet (M5). */
static void place(const struct rf_shard *shard, struct rf_slot *slot)
{
    struct rf_owners owners;
    bool             one = needs_one(slot);
    find_owners(shard, slot, &owners);
    slot->n = one ? owners.n_before : owners.n;
    slot->size = (struct rf_counts){{0, 0}};
    slot->acks = (struct rf_counts){{0, 0}};
    rf_assert(slot->n != 0 && slot->n <= RF_REPLICAS_MAX);
    for (uint32_t r = 0; r < slot->n; r++) {
        slot->replicas[r] = (struct rf_replica){
            .node = slot->view->ring->members[owners.members[r]].node,
            .member = owners.members[r],
            .groups = one ? RF_OWNER_BEFORE : owners.groups[r],
        };
        rf_count(&slot->size, &slot->replicas[r]);
    }
    slot->needed.in[0] = quorum_of(slot, 0);
    slot->needed.in[1] = slot->size.in[1] == 0 ? 0 : quorum_of(slot, 1);
    rf_assert(slot->needed.in[0] >= 1);
}

/* A restored row needs a majority, and every owner but those that are down and that the map names as unfilled. Once the table is open,
 * any other one would deny the row, and refuse it as too old. */
static void excuse_unfilled(struct rf_shard *shard, struct rf_slot *slot, struct rf_counts live)
{
    struct rf_counts needed = live;
    if (2 * live.in[0] <= slot->size.in[0] ||
        (slot->size.in[1] != 0 && 2 * live.in[1] <= slot->size.in[1])) {
        return;
    }
    for (uint32_t r = 0; r < slot->n; r++) {
        const struct rf_replica *replica = &slot->replicas[r];
        if (replica->state == RF_REPLICA_DOWN &&
            !rf_table_is_unfilled(slot->table, replica->node)) {
            rf_count(&needed, replica);
        }
    }
    slot->needed = needed;
    if (!rf_reach(live, needed) && shard->now.mono_us >= shard->absent_until_us) {
        shard->absent_until_us = shard->now.mono_us + ABSENT_REPORT_US;
        rf_effect_add(shard->out, RF_FX_ABSENT);
    }
}

/* Finds the replicas of the request. Returns RF_OK, or an error if too few of them are alive, respond, or can store the
 * row; slot->acks is then their number. With RF_OK, replicas with a full disk are asked, too: they may have space
 * again. */
static enum rf_rc fill_replicas(struct rf_shard *shard, struct rf_slot *slot)
{
    struct rf_counts live = {{0, 0}};
    struct rf_counts taking = {{0, 0}};
    struct rf_counts full = {{0, 0}};
    struct rf_counts silent = {{0, 0}};
    place(shard, slot);
    for (uint32_t r = 0; r < slot->n; r++) {
        struct rf_replica    *replica = &slot->replicas[r];
        const struct rf_peer *peer = &shard->peers.list[replica->member];
        bool                  passes = rf_circuit_passes(&peer->circuit, shard->now.mono_us);
        replica->state = peer->dead || !passes ? RF_REPLICA_DOWN : RF_REPLICA_UNASKED;
        /* Without any other replica the request fails at once, instead of waiting for this one to be confirmed. */
        if (replica->node == shard->config.node && rf_ask_abstains(shard, slot) &&
            rf_ask_is_alone(shard, slot)) {
            replica->state = RF_REPLICA_DOWN;
        }
        if (!peer->dead && !passes) {
            rf_count(&silent, replica);
        }
        if (replica->state == RF_REPLICA_DOWN) {
            continue;
        }
        rf_count(&live, replica);
        if (rf_peer_takes(peer, slot->op.kind)) {
            rf_count(&taking, replica);
        } else if (peer->storage == RF_STORAGE_FULL) {
            rf_count(&full, replica);
        }
    }
    if (slot->op.kind == RF_CLIENT_RESTORE) {
        excuse_unfilled(shard, slot, live);
    }
    rf_explain_placed(shard, slot);
    bool may_degrade = slot->op.kind == RF_CLIENT_LIST && slot->op.list.may_degrade;
    if (rf_reach(taking, slot->needed) || (may_degrade && taking.in[0] != 0)) {
        return RF_OK;
    }
    bool for_space = rf_reach(rf_sum(taking, full), slot->needed);
    slot->acks = rf_reach(live, slot->needed) ? taking : live;
    shard->stats.full_refusals += for_space;
    shard->stats.quorum_failures += !for_space;
    return for_space                                        ? RF_DISK_RESERVE
           : rf_reach(rf_sum(taking, silent), slot->needed) ? RF_CIRCUIT_OPEN
                                                            : RF_QUORUM_UNAVAILABLE;
}

/* Is the client's stamp so old that replicas may have purged a later delete of the key (rule A4)? The coordinator must
 * check this: other replicas refuse such a row, but its own store would take it. */
static bool is_stamped_too_old(const struct rf_shard *shard, const struct rf_slot *slot)
{
    uint64_t stamp_ms = rf_client_reads(slot->op.kind) ? 0 : slot->op.timestamp_ms;
    return stamp_ms != 0 && rf_shard_is_too_old(shard, slot->table, rf_hlc_make(stamp_ms, 0));
}

static const struct rf_slot_ops *write_ops_of(const struct rf_client_op *op,
                                              const struct rf_table     *table)
{
    switch ((enum rf_versioning)op->versioning) {
    case RF_BY_COORDINATOR:
        return table->keeps_siblings ? &rf_update_ops : &rf_write_ops;
    case RF_BY_STAMP:
        return &rf_stamped_ops;
    case RF_BY_CONDITION:
        return &rf_keyed_ops;
    case RF_BY_KEY:
        return table->keeps_siblings && !table->performs_once ? &rf_update_ops : &rf_keyed_ops;
    }
    rf_unreachable();
}

static const struct rf_slot_ops *ops_of(const struct rf_client_op *op, const struct rf_table *table)
{
    switch (op->kind) {
    case RF_CLIENT_GET:
        return op->strong || op->quorum > 1 ? &rf_read_quorum_ops : &rf_read_one_ops;
    case RF_CLIENT_PUT:
    case RF_CLIENT_DELETE:
        return write_ops_of(op, table);
    case RF_CLIENT_LIST:
        return rf_op_is_query(op) ? &rf_query_round_ops : &rf_list_ops;
    case RF_CLIENT_RESTORE:
        return &rf_write_ops;
    }
    rf_unreachable();
}

void rf_admit(struct rf_shard *shard, const struct rf_client_op *op)
{
    const struct rf_table *table =
        shard->view == NULL ? NULL : rf_view_table_by_id(shard->view, op->table);
    enum rf_rc      refused = refusal(shard, table, op);
    struct rf_slot *slot = refused == RF_OK ? rf_slot_acquire(shard) : NULL;
    shard->stats.reads += rf_client_reads(op->kind);
    shard->stats.writes += op->kind == RF_CLIENT_PUT || op->kind == RF_CLIENT_RESTORE;
    shard->stats.deletes += op->kind == RF_CLIENT_DELETE && !op->changes_nothing;
    shard->stats.stamped += rf_op_is_stamped(op);
    if (slot == NULL) {
        refuse(shard, op, table, refused == RF_OK ? RF_OVERLOADED : refused);
        return;
    }
    rf_assert(table != NULL && table->side[0].serving != NULL);
    slot->ops = ops_of(op, table);
    slot->op = *op;
    rf_blob_take(op->row.blob);
    slot->view = rf_view_take(shard->view);
    slot->table = table;
    slot->token = op->kind == RF_CLIENT_LIST ? op->list.page.token
                                             : rf_view_token(shard->view, table, op->row.key);
    slot->explain = op->explain ? rf_explain_new(shard, table, slot->token, slot) : NULL;
    enum rf_rc filled = fill_replicas(shard, slot);
    if (filled == RF_OK && is_stamped_too_old(shard, slot)) {
        filled = RF_TIMESTAMP_TOO_OLD;
        slot->may_apply = rf_op_may_have_applied(op);
    }
    if (filled != RF_OK) {
        rf_slot_reply(shard, slot, filled, NULL);
        rf_slot_release(shard, slot);
        return;
    }
    slot->ops->start(shard, slot);
}

/* ---- When owners change ----------------------------------------------------------------------- */

/* Moves the request to the newest view and finds its replicas there. */
static enum rf_rc renew(struct rf_shard *shard, struct rf_slot *slot)
{
    const struct rf_table *table = rf_view_table_by_id(shard->view, slot->op.table);
    uint16_t               self = rf_ring_by_node(shard->view->ring, shard->config.node);
    if (self != RF_NO_MEMBER && shard->view->ring->members[self].state == RF_MEMBER_LEFT) {
        return RF_NODE_LEFT;
    }
    rf_assert(slot->view != NULL && slot->table != NULL);
    rf_assert(table == NULL || table->id == slot->op.table);
    enum rf_rc refused = table_refusal(table, &slot->op);
    if (refused != RF_OK) {
        return refused;
    }
    rf_slot_narrow(slot);
    rf_view_drop(slot->view);
    slot->view = rf_view_take(shard->view);
    slot->table = table;
    return fill_replicas(shard, slot);
}

void rf_start_again(struct rf_shard *shard, struct rf_slot *slot)
{
    rf_assert(slot->state == RF_SLOT_WAIT_VIEW);
    enum rf_rc renewed = renew(shard, slot);
    shard->stats.started_again++;
    slot->rests_until_us = 0;
    slot->state = RF_SLOT_RUNNING;
    if (renewed != RF_OK) {
        slot->may_apply = slot->may_apply || rf_op_may_have_applied(&slot->op);
        rf_slot_reply(shard, slot, renewed, NULL);
        rf_slot_release(shard, slot);
    } else if (slot->ops->start_again != NULL) {
        slot->ops->start_again(shard, slot);
    } else {
        slot->ops->start(shard, slot);
    }
}
