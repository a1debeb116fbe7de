#include "core/shard/slots.h"

#include "base/hash.h"
#include "base/mem.h"
#include "base/prefetch.h"
#include "core/shard/machine.h"
#include "format/set.h"

uint64_t rf_slot_id(const struct rf_shard *shard, const struct rf_slot *slot)
{
    rf_assert(slot->state != RF_SLOT_FREE);
    return rf_id_pack((struct rf_id){.machine = shard->config.shard,
                                     .purpose = RF_ID_REQUEST,
                                     .attempt = (uint8_t)(slot->attempt % RF_ID_ATTEMPTS),
                                     .index = (uint16_t)(slot - shard->slots.list),
                                     .generation = slot->generation});
}

struct rf_slot *rf_slot_by_id(struct rf_shard *shard, uint64_t id)
{
    struct rf_id parts = rf_id_unpack(id);
    if (parts.purpose != RF_ID_REQUEST || parts.index >= shard->slots.max) {
        return NULL;
    }
    struct rf_slot *slot = &shard->slots.list[parts.index];
    return slot->state != RF_SLOT_FREE && slot->generation == parts.generation ? slot : NULL;
}

void rf_slot_prefetch(const struct rf_shard *shard, uint64_t id)
{
    struct rf_id parts = rf_id_unpack(id);
    if (parts.purpose != RF_ID_REQUEST || parts.index >= shard->slots.max) {
        return;
    }
    rf_prefetch(&shard->slots.list[parts.index], offsetof(struct rf_slot, few[3]));
}

/* ---- The table ------------------------------------------------------------------------------ */

bool rf_slots_init(struct rf_slots *slots, uint32_t max)
{
    *slots = (struct rf_slots){.max = max,
                               .free = RF_NO_SLOT,
                               .oldest = RF_NO_SLOT,
                               .youngest = RF_NO_SLOT,
                               .late_first = RF_NO_SLOT,
                               .late_last = RF_NO_SLOT};
    slots->list = RF_NEW_ARRAY(struct rf_slot, max);
    return slots->list != NULL;
}

void rf_slot_narrow(struct rf_slot *slot)
{
    if (slot->replicas != slot->few) {
        rf_mem_free(slot->replicas);
        slot->replicas = slot->few;
        slot->n = 0;
    }
}

static void drop_references(struct rf_slot *slot)
{
    rf_blob_drop(slot->op.row.blob);
    slot->op.row.blob = NULL;
    rf_blob_drop(slot->joined.row.blob);
    slot->joined.row.blob = NULL;
    for (uint32_t r = 0; r < slot->n; r++) {
        rf_blob_drop(slot->replicas[r].row.blob);
        slot->replicas[r].row.blob = NULL;
    }
    rf_slot_narrow(slot);
    rf_view_drop(slot->view);
    slot->view = NULL;
}

void rf_slots_fini(struct rf_slots *slots)
{
    for (uint32_t i = 0; i < slots->n_touched; i++) {
        drop_references(&slots->list[i]);
    }
    rf_mem_free(slots->list);
}

/* ---- Lists ---------------------------------------------------------------------------------- */

static void append(struct rf_slots *slots, struct rf_slot *slot)
{
    uint32_t index = (uint32_t)(slot - slots->list);
    slot->next = RF_NO_SLOT;
    slot->previous = slots->youngest;
    if (slots->youngest == RF_NO_SLOT) {
        slots->oldest = index;
    } else {
        rf_assert(slots->list[slots->youngest].deadline_us <= slot->deadline_us);
        slots->list[slots->youngest].next = index;
    }
    slots->youngest = index;
}

static void take_out(struct rf_slots *slots, const struct rf_slot *slot)
{
    rf_assert(slots->oldest != RF_NO_SLOT && slots->youngest != RF_NO_SLOT);
    if (slot->previous == RF_NO_SLOT) {
        slots->oldest = slot->next;
    } else {
        slots->list[slot->previous].next = slot->next;
    }
    if (slot->next == RF_NO_SLOT) {
        slots->youngest = slot->previous;
    } else {
        slots->list[slot->next].previous = slot->previous;
    }
}

static void append_late(struct rf_slots *slots, struct rf_slot *slot)
{
    uint32_t index = (uint32_t)(slot - slots->list);
    slot->late_next = RF_NO_SLOT;
    slot->late_previous = slots->late_last;
    if (slots->late_last == RF_NO_SLOT) {
        slots->late_first = index;
    } else {
        slots->list[slots->late_last].late_next = index;
    }
    slots->late_last = index;
}

static void take_out_late(struct rf_slots *slots, const struct rf_slot *slot)
{
    rf_assert(slots->late_first != RF_NO_SLOT && slots->late_last != RF_NO_SLOT);
    if (slot->late_previous == RF_NO_SLOT) {
        slots->late_first = slot->late_next;
    } else {
        slots->list[slot->late_previous].late_next = slot->late_next;
    }
    if (slot->late_next == RF_NO_SLOT) {
        slots->late_last = slot->late_previous;
    } else {
        slots->list[slot->late_next].late_previous = slot->late_previous;
    }
}

/* ---- The life of a slot --------------------------------------------------------------------- */

static void give_up_oldest(struct rf_shard *shard)
{
    if (shard->slots.late_first != RF_NO_SLOT) {
        struct rf_slot *slot = &shard->slots.list[shard->slots.late_first];
        shard->stats.given_up++;
        rf_peers_failed(shard, slot, true);
        rf_assert(slot->state == RF_SLOT_ANSWERED && slot->ops->give_up != NULL);
        slot->ops->give_up(shard, slot);
        rf_assert(shard->slots.free != RF_NO_SLOT);
    }
}

struct rf_slot *rf_slot_acquire(struct rf_shard *shard)
{
    struct rf_slots *slots = &shard->slots;
    if (slots->free == RF_NO_SLOT && slots->n_touched < slots->max) {
        slots->free = slots->n_touched++;
        slots->list[slots->free].next = RF_NO_SLOT;
    } else if (slots->free == RF_NO_SLOT) {
        give_up_oldest(shard);
    }
    if (slots->free == RF_NO_SLOT) {
        return NULL;
    }
    struct rf_slot *slot = &slots->list[slots->free];
    rf_assert(slot->state == RF_SLOT_FREE);
    slots->free = slot->next;
    if (slots->free != RF_NO_SLOT) { /* for the next operation of a batch */
        rf_prefetch(&slots->list[slots->free], offsetof(struct rf_slot, few[3]));
    }
    /* All but the replicas, which are filled in when it is known how many there are. */
    uint32_t generation = slot->generation;
    memset(slot, 0, offsetof(struct rf_slot, few));
    slot->replicas = slot->few;
    slot->generation = generation;
    slot->state = RF_SLOT_RUNNING;
    slot->deadline_us = shard->now.mono_us + shard->config.request_timeout_us;
    slot->waits.began_us = slot->waits_since_us = shard->now.mono_us;
    append(slots, slot);
    shard->stats.in_flight++;
    return slot;
}

/* The list stays in order: nobody has a later deadline than one that is made now. */
void rf_slot_extend(struct rf_shard *shard, struct rf_slot *slot)
{
    rf_assert(slot->state == RF_SLOT_ANSWERED);
    take_out(&shard->slots, slot);
    slot->deadline_us = shard->now.mono_us + shard->config.request_timeout_us;
    append(&shard->slots, slot);
}

void rf_slot_release(struct rf_shard *shard, struct rf_slot *slot)
{
    rf_assert(slot->state == RF_SLOT_ANSWERED);
    rf_assert(shard->stats.in_flight != 0);
    take_out(&shard->slots, slot);
    take_out_late(&shard->slots, slot);
    for (uint32_t r = 0; r < slot->n; r++) {
        rf_peer_answered_read(shard, &slot->replicas[r], false);
    }
    rf_explain_detach(slot);
    drop_references(slot);
    slot->state = RF_SLOT_FREE;
    slot->generation++;
    slot->next = shard->slots.free;
    shard->slots.free = (uint32_t)(slot - shard->slots.list);
    shard->stats.in_flight--;
}

static void name_lacking(const struct rf_slot *slot, struct rf_reply *reply)
{
    uint32_t n = 0;
    for (uint32_t r = 0; r < slot->n && n < RF_LACKING_MAX; r++) {
        const struct rf_replica *replica = &slot->replicas[r];
        if (replica->state != RF_REPLICA_OK && replica->state != RF_REPLICA_UNASKED &&
            replica->state != RF_REPLICA_SPARE) {
            reply->lacking_status[n] = replica->status;
            reply->lacking[n++] = replica->node;
        }
    }
}

void rf_slot_charge_wait(const struct rf_shard *shard, struct rf_slot *slot, uint64_t node)
{
    rf_waits_charge(&slot->waits, node == shard->config.node, node,
                    shard->now.mono_us - slot->waits_since_us);
    slot->waits_since_us = shard->now.mono_us;
}

/* Charges the end of a request that has timed out to a replica that still owes a response, preferably this node. */
static void charge_timeout(const struct rf_shard *shard, struct rf_slot *slot)
{
    uint64_t node = 0;
    for (uint32_t r = 0; r < slot->n && node != shard->config.node; r++) {
        node = rf_replica_waits(&slot->replicas[r]) ? slot->replicas[r].node : node;
    }
    if (node != 0) {
        rf_slot_charge_wait(shard, slot, node);
    }
}

void rf_slot_reply(struct rf_shard *shard, struct rf_slot *slot, enum rf_rc rc,
                   const struct rf_row *row)
{
    /* While owners change, the reply has the counts of group 1 if group 0 has its quorum, else those of group 0. */
    uint32_t group = slot->acks.in[0] >= slot->needed.in[0] && slot->size.in[1] != 0;
    rf_assert(slot->state != RF_SLOT_FREE && slot->state != RF_SLOT_ANSWERED);
    rf_assert(rc != RF_OK || row != NULL);
    bool lists = slot->op.kind == RF_CLIENT_LIST && !rf_op_is_query(&slot->op);
    if (slot->waits_since_us != shard->now.mono_us) {
        charge_timeout(shard, slot);
    }
    slot->state = RF_SLOT_ANSWERED;
    append_late(&shard->slots, slot);
    struct rf_effect *effect = rf_effect_add(shard->out, RF_FX_REPLY);
    effect->as.reply = (struct rf_reply){
        .client = slot->op.client,
        .rc = rc,
        .outcome_unknown = slot->may_apply && rc != RF_OK && rc != RF_PRECONDITION_FAILED,
        .superseded = slot->superseded,
        .replayed = slot->replayed,
        .acked = slot->acks.in[group],
        .needed = slot->needed.in[group],
        .dot = slot->dot,
        .waits = slot->waits,
        .is_degraded = lists && slot->as.list.is_degraded,
        .next = lists ? slot->as.list.next : 0,
        .end = lists ? slot->as.list.end : RF_PAGE_WINDOW,
        .gap_causes = rf_op_is_query(&slot->op) ? slot->as.query.causes : 0,
        .explain = slot->explain == NULL ? NULL : rf_explain_reply(shard, slot, rc),
    };
    if (rc != RF_OK && (slot->op.kind == RF_CLIENT_LIST || slot->op.kind == RF_CLIENT_RESTORE)) {
        name_lacking(slot, &effect->as.reply);
    }
    shard->stats.idempotency_replays += slot->replayed && rc == RF_OK;
    if (row != NULL) {
        effect->as.reply.row = *row;
        rf_blob_take(row->blob);
    }
}

void rf_slot_end_late(struct rf_shard *shard, struct rf_slot *slot)
{
    if (slot->state != RF_SLOT_ANSWERED) {
        shard->stats.timeouts++;
        rf_slot_reply(shard, slot, RF_REPLICA_TIMEOUT, NULL);
    }
    rf_slot_release(shard, slot);
}

bool rf_slot_wait(struct rf_shard *shard, const struct rf_slot *slot, uint64_t wait_us)
{
    rf_assert(slot->state == RF_SLOT_RUNNING && slot->ops->timer != NULL);
    return rf_timers_add(&shard->timers, shard->now.mono_us + wait_us, rf_slot_id(shard, slot));
}

void rf_slot_wait_clock(struct rf_shard *shard, struct rf_slot *slot)
{
    rf_assert(slot->state == RF_SLOT_RUNNING && !rf_client_reads(slot->op.kind));
    slot->state = RF_SLOT_WAIT_CLOCK;
    shard->clock_waits = true;
    rf_explain_clock_waited(slot);
}

/* How long a request rests when replicas have another map: about as long as two nodes need to exchange theirs. */
#define DIFFERS_REST_US 20000u

void rf_slot_note_rest(struct rf_shard *shard, uint64_t until_us)
{
    if (until_us < shard->view_wait_until_us) {
        shard->view_wait_until_us = until_us;
    }
}

bool rf_slot_must_start_again(const struct rf_slot *slot)
{
    struct rf_counts left = {{0, 0}};
    bool             waits = false;
    if (!slot->may_start_again || slot->state != RF_SLOT_RUNNING) {
        return false;
    }
    for (uint32_t r = 0; r < slot->n; r++) {
        uint8_t state = slot->replicas[r].state;
        waits = waits || rf_replica_waits(&slot->replicas[r]);
        if (state != RF_REPLICA_FAILED && state != RF_REPLICA_DOWN) {
            rf_count(&left, &slot->replicas[r]);
        }
    }
    return !waits || !rf_reach(left, slot->needed);
}

bool rf_slot_start_again(struct rf_shard *shard, struct rf_slot *slot)
{
    if (!rf_slot_must_start_again(slot)) {
        return false;
    }
    for (uint32_t r = 0; r < slot->n; r++) {
        rf_peer_answered_read(shard, &slot->replicas[r], false);
        rf_blob_drop(slot->replicas[r].row.blob);
        slot->replicas[r].row = (struct rf_row){0};
    }
    rf_blob_drop(slot->joined.row.blob);
    slot->joined = (struct rf_replica){0};
    slot->may_start_again = false;
    slot->generation++; /* answers to the former try are void (M2) */
    slot->state = RF_SLOT_WAIT_VIEW;
    slot->rests_until_us = shard->now.mono_us + DIFFERS_REST_US;
    bool has_new_map = slot->view != shard->view;
    rf_slot_note_rest(shard, has_new_map ? shard->now.mono_us : slot->rests_until_us);
    return true;
}

/* ---- Replicas ------------------------------------------------------------------------------- */

uint8_t rf_slot_owner_groups(const struct rf_slot *slot, uint64_t node)
{
    const struct rf_ring *ring = slot->view->ring;
    struct rf_owners      owners;
    rf_view_owners(slot->table, rf_ring_find(ring, slot->token), &owners);
    for (uint32_t i = 0; i < owners.n; i++) {
        if (ring->members[owners.members[i]].node == node) {
            return owners.groups[i];
        }
    }
    return 0;
}

struct rf_replica *rf_slot_replica(struct rf_slot *slot, uint64_t node)
{
    for (uint32_t r = 0; r < slot->n; r++) {
        if (slot->replicas[r].node == node) {
            return &slot->replicas[r];
        }
    }
    return NULL;
}

void rf_slot_pass_over_left(struct rf_slot *slot)
{
    for (uint32_t r = 0; r < slot->n; r++) {
        struct rf_replica *replica = &slot->replicas[r];
        if (replica->member == RF_NO_MEMBER && replica->state == RF_REPLICA_UNASKED) {
            replica->state = RF_REPLICA_DOWN;
            slot->may_start_again = true;
        }
    }
}

bool rf_slot_join(struct rf_slot *slot, const struct rf_row *row)
{
    struct rf_row joined = {0};
    rf_assert(slot->table->keeps_siblings);
    if (!rf_ok(rf_row_join(&slot->joined.row, row, &joined))) {
        return false;
    }
    rf_blob_drop(slot->joined.row.blob);
    slot->joined.row = joined;
    slot->joined.value_hash = rf_hash64(joined.value, 0);
    return true;
}

bool rf_slot_found_no_room(const struct rf_slot *slot)
{
    uint32_t n_full = 0, n_down = 0;
    for (uint32_t r = 0; r < slot->n; r++) {
        const struct rf_replica *replica = &slot->replicas[r];
        n_full += replica->state == RF_REPLICA_FAILED && replica->status == RF_STORE_FULL;
        n_down += replica->state == RF_REPLICA_DOWN;
    }
    return n_full != 0 && n_full + n_down == slot->n;
}

bool rf_slot_has(const struct rf_slot *slot, enum rf_replica_state state)
{
    for (uint32_t r = 0; r < slot->n; r++) {
        if (slot->replicas[r].state == state) {
            return true;
        }
    }
    return false;
}

/* ---- Checking ------------------------------------------------------------------------------- */

static void check_slot(const struct rf_slot *slot)
{
    rf_assert(slot->state != RF_SLOT_FREE);
    rf_assert(slot->ops != NULL);
    rf_assert(slot->view != NULL);
    rf_assert(slot->table != NULL);
    rf_assert(slot->n <= RF_REPLICAS_MAX || slot->replicas != slot->few);
    rf_assert(slot->acks.in[0] <= slot->size.in[0] && slot->acks.in[1] <= slot->size.in[1]);
    rf_assert(slot->size.in[0] <= slot->n && slot->size.in[1] <= slot->n);
    rf_assert(slot->op.kind == RF_CLIENT_LIST ||
              slot->token == rf_view_token(slot->view, slot->table, slot->op.row.key));
    rf_assert(!slot->storing || slot->may_apply);
    rf_assert(!rf_client_reads(slot->op.kind) || !slot->may_apply);
}

uint32_t rf_slots_check(const struct rf_slots *slots)
{
    uint32_t n_used = 0;
    uint32_t n_answered = 0;
    uint64_t deadline_us = 0;
    for (uint32_t i = slots->late_first; i != RF_NO_SLOT; i = slots->list[i].late_next) {
        rf_assert(slots->list[i].state == RF_SLOT_ANSWERED);
        n_answered++;
        rf_assert(n_answered <= slots->max);
    }
    for (uint32_t i = slots->oldest; i != RF_NO_SLOT; i = slots->list[i].next) {
        const struct rf_slot *slot = &slots->list[i];
        check_slot(slot);
        rf_assert(slot->deadline_us >= deadline_us);
        deadline_us = slot->deadline_us;
        n_answered -= slot->state == RF_SLOT_ANSWERED;
        n_used++;
        rf_assert(n_used <= slots->max);
    }
    rf_assert(n_answered == 0);
    uint32_t n = n_used;
    for (uint32_t i = slots->free; i != RF_NO_SLOT; i = slots->list[i].next) {
        rf_assert(slots->list[i].state == RF_SLOT_FREE);
        n++;
        rf_assert(n <= slots->max);
    }
    rf_assert(n == slots->n_touched);
    return n_used;
}
