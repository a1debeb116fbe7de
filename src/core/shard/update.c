/* The coordinator of a write or delete to a table with siblings, until its new row is made.
 *
 * ASKING: one owner performs the write. It removes from the key's values those that the client's context has seen, adds
 * the new one, and answers with the whole set. From then on that set is a row like any other, which write.c sends to
 * all owners. After a refusal, which stores nothing, another owner is asked; never after an unknown outcome, or the
 * value could be there twice.
 *
 * Before that, so many owners are asked that no value can be missing which was acknowledged, or which a strong read has
 * shown:
 * RECALLING, with an idempotency key: the owner that knows it is the one that performs the write, which then stores
 * nothing new (D17). When none does, the first one on the ring that answered performs it: requests with one key that come
 * through several nodes at the same time meet there. When that owner fails meanwhile, a further request may store the
 * value again, which readers do not see. A counter would count twice. So its owners have agreed before which of them
 * performs the write (keyed.c); while that one is gone, further requests end as unknown.
 * GATHERING, for a delete without a context, which removes every such value, and for plugins that merge values.
 * For the plugin, the owner that performs the write must have them as well: INFORMING. */
#include "base/hash.h"
#include "core/shard/ask.h"
#include "core/shard/requests.h"
#include "format/set.h"

/* An owner may have performed the write for a former request with the same idempotency key. Only the agreed performer can
 * exclude that: it refuses a write for these two reasons only when it has not performed it. */
static void fail(struct rf_shard *shard, struct rf_slot *slot, enum rf_rc rc)
{
    bool excluded = slot->performer != 0 && (rc == RF_DISK_RESERVE || rc == RF_PLUGIN_OFF);
    slot->may_apply = slot->may_apply || (slot->op.versioning == RF_BY_KEY && !excluded);
    rf_slot_reply(shard, slot, rc, NULL);
    rf_slot_release(shard, slot);
}

/* ---- All that was acknowledged -------------------------------------------------------------- */

/* Among so many owners at least one has each write that was acknowledged, or that a strong read has shown. With W = N and R = 2 a
 * read may show a write that only two owners have. */
static uint32_t informed_by(const struct rf_table *table, uint32_t group, uint32_t n)
{
    uint32_t acknowledged = rf_meeting(n, table->side[group].write_quorum);
    uint32_t shown = rf_informed(table, group, n);
    return acknowledged > shown ? acknowledged : shown;
}

/* The number of the replica that performs the write by agreement, from 1 on; 0: it is gone. A step may have taken it out of the serving
 * set, or taken the key from it. It stays the performer, since no other node knows whether it has performed the write. It is added
 * behind the replicas until it has answered, and counts for no quorum. */
static uint8_t performer_of(struct rf_shard *shard, struct rf_slot *slot)
{
    struct rf_replica *replica = rf_slot_replica(slot, slot->performer);
    slot->as.update.asks_former_owner =
        (rf_slot_owner_groups(slot, slot->performer) & RF_OWNER_BEFORE) == 0;
    if (replica == NULL) {
        const struct rf_peer *peer = rf_peer_of(shard, slot->performer);
        uint16_t              member = rf_ring_by_node(slot->view->ring, slot->performer);
        if (peer == NULL || peer->dead || member == RF_NO_MEMBER || slot->n == RF_REPLICAS_MAX) {
            return 0;
        }
        replica = &slot->replicas[slot->n++];
        *replica = (struct rf_replica){
            .node = slot->performer, .member = member, .state = RF_REPLICA_UNASKED};
    }
    return replica->state == RF_REPLICA_DOWN ? 0 : (uint8_t)(replica - slot->replicas + 1);
}

/* Undoes what performer_of has added. */
static void drop_former_owner(struct rf_slot *slot)
{
    if (slot->replicas[slot->n - 1].groups == 0) {
        slot->n--;
    }
}

/* Asks all owners for their records of the idempotency key. */
static void recall(struct rf_shard *shard, struct rf_slot *slot)
{
    struct rf_version stamp = {0, 0};
    rf_assert(slot->op.versioning == RF_BY_KEY && !slot->as.update.recalled);
    if (!rf_stamp_next(shard, slot, &stamp)) {
        return;
    }
    slot->op.idem.ballot = stamp;
    slot->op.idem.until_ms = rf_hlc_ms(stamp.hlc) + rf_idem_window_ms(shard, slot->table);
    slot->as.update.round = RF_UPDATE_RECALLING;
    slot->attempt++;
    for (uint32_t r = 0; r < slot->n; r++) {
        if (slot->replicas[r].state != RF_REPLICA_DOWN) {
            slot->replicas[r].state = RF_REPLICA_ASKED;
            rf_ask_agreement(shard, slot, &slot->replicas[r], RF_STORE_RECALL);
        }
    }
    /* Once the performer is agreed, late owners need not be waited for. */
    slot->as.update.hurries =
        slot->performer != 0 || !rf_slot_wait(shard, slot, shard->config.request_timeout_us / 8);
}

static void gather(struct rf_shard *shard, struct rf_slot *slot)
{
    slot->as.update.round = RF_UPDATE_GATHERING;
    rf_ask_all_to_read(shard, slot, false);
    if (rf_slot_is_weak(slot)) {
        slot->as.update.hurries = !rf_slot_wait(shard, slot, shard->config.request_timeout_us / 8);
    }
}

/* What the joined row has seen becomes the context of the delete. False: there is no memory. */
static bool take_context(struct rf_slot *slot)
{
    struct rf_client_op *op = &slot->op;
    struct rf_buf        bytes = {0};
    size_t               key_size = op->row.key.size;
    rf_assert(op->kind == RF_CLIENT_DELETE);
    rf_buf_append_slice(&bytes, op->row.key);
    rf_set_context(&slot->joined.row, &bytes);
    struct rf_blob *blob = bytes.failed ? NULL : rf_blob_copy(rf_buf_slice(&bytes));
    rf_buf_fini(&bytes);
    if (blob == NULL) {
        return false;
    }
    rf_blob_drop(op->row.blob);
    op->row.blob = blob;
    op->row.key = rf_slice(blob->data, key_size);
    op->context = rf_slice(blob->data + key_size, blob->size - key_size);
    return true;
}

/* ---- One owner ------------------------------------------------------------------------------ */

/* Why no owner performs the write, by the answer of the last one. Nothing is stored. */
static enum rf_rc refusal(const struct rf_slot *slot)
{
    bool full = false;
    bool busy = false;
    bool ahead = false;
    bool off = false;
    bool lost = false;
    for (uint32_t r = 0; r < slot->n; r++) {
        uint8_t status = slot->replicas[r].status;
        full = full || status == RF_STORE_FULL;
        busy = busy || status == RF_STORE_BUSY;
        ahead = ahead || status == RF_STORE_AHEAD;
        off = off || status == RF_STORE_PLUGIN_OFF;
        lost = lost || status == RF_STORE_CANNOT_SAY;
    }
    return off     ? RF_PLUGIN_OFF
           : full  ? RF_DISK_RESERVE
           : ahead ? RF_CLOCK_OFFSET
           : busy  ? RF_OVERLOADED
           : lost  ? RF_REPLICAS_REBUILDING
                   : RF_QUORUM_UNAVAILABLE;
}

/* The best owner that has not refused: this node, if it is one. With an idempotency key, the same one at all nodes. */
static struct rf_replica *choose_owner(struct rf_shard *shard, struct rf_slot *slot)
{
    const struct rf_update *update = &slot->as.update;
    uint32_t                wanted = update->only != 0 ? update->only : update->first;
    rf_assert(wanted <= slot->n);
    if (wanted != 0 && slot->replicas[wanted - 1].state == RF_REPLICA_UNASKED) {
        return &slot->replicas[wanted - 1];
    }
    return update->only != 0 ? NULL : rf_peer_choose(shard, slot);
}

static void ask_next(struct rf_shard *shard, struct rf_slot *slot)
{
    struct rf_version  stamp = {0, 0};
    struct rf_replica *owner = choose_owner(shard, slot);
    slot->as.update.round = RF_UPDATE_ASKING;
    if (owner == NULL) {
        if (!rf_slot_start_again(shard, slot)) {
            fail(shard, slot, refusal(slot));
        }
        return;
    }
    if (!rf_stamp_next(shard, slot, &stamp)) {
        return;
    }
    rf_write_stamp(shard, slot, stamp);
    rf_assert(!slot->may_apply);
    slot->attempt++;
    slot->may_apply = true;
    owner->state = RF_REPLICA_ASKED;
    rf_ask_update(shard, slot, owner);
}

/* After reads, all that are there may be asked; those that have lost rows, too: they refuse if their values may
 * be outdated. One that has left the cluster meanwhile may never answer, and the outcome would be unknown. */
static void reopen(struct rf_shard *shard, struct rf_slot *slot)
{
    for (uint32_t r = 0; r < slot->n; r++) {
        struct rf_replica *replica = &slot->replicas[r];
        rf_peer_answered_read(shard, replica, false);
        replica->state = replica->state == RF_REPLICA_DOWN ? RF_REPLICA_DOWN : RF_REPLICA_UNASKED;
        replica->status = 0;
    }
    rf_slot_pass_over_left(slot);
    slot->acks = (struct rf_counts){{0, 0}};
}

/* Has the owner answered with all that the answers together contain? */
static bool has_all(const struct rf_slot *slot, const struct rf_replica *owner)
{
    const struct rf_row *all = &slot->joined.row;
    rf_assert(rf_row_exists(all));
    return rf_ballot_compare(owner->row.version, all->version) == 0 &&
           owner->value_hash == rf_hash64(all->value, 0);
}

/* The row goes without the idempotency key. The owner would store a record of it, and then take the write for performed. */
static void inform_owner(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *owner)
{
    struct rf_idem idem = slot->op.idem;
    slot->op.idem = (struct rf_idem){0};
    slot->as.update.round = RF_UPDATE_INFORMING;
    slot->attempt++;
    owner->state = RF_REPLICA_ASKED;
    rf_ask_write(shard, slot, owner, &slot->joined.row, RF_APPLY_REPAIR);
    slot->op.idem = idem;
}

/* The plugin must see all values: one owner gets them, and no other one is asked to perform the write. An owner that has
 * them already is not asked to store them again, which it would refuse for an old row (rule A4 of core/control/repair/README.md). */
static void inform(struct rf_shard *shard, struct rf_slot *slot)
{
    struct rf_replica *owner = choose_owner(shard, slot);
    rf_assert(slot->as.update.needs_all);
    if (owner != NULL) {
        slot->as.update.only = (uint8_t)(owner - slot->replicas + 1);
    }
    if (owner == NULL || has_all(slot, owner)) {
        ask_next(shard, slot);
        return;
    }
    inform_owner(shard, slot, owner);
}

#define REST_US 4000u /* doubles with each, up to an eighth of the time that the client waits */

/* False: there is no timer. */
static bool rest(struct rf_shard *shard, struct rf_slot *slot)
{
    struct rf_update *update = &slot->as.update;
    uint64_t          most_us = shard->config.request_timeout_us / 8;
    uint64_t          rest_us = update->rest_us == 0 ? REST_US : 2 * update->rest_us;
    update->rest_us = rest_us < most_us ? rest_us : most_us;
    return rf_slot_wait(shard, slot, update->rest_us);
}

/* No other owner may take the place of this one, which refuses the write because too much waits for its log or disk: it is asked
 * again, until the deadline. False: it cannot be waited for. */
static bool waits_for_busy(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *owner)
{
    struct rf_update     *update = &slot->as.update;
    const struct rf_peer *peer = rf_peer_of_replica(shard, owner);
    bool                  only = update->only == owner - slot->replicas + 1;
    bool                  busy = owner->status == RF_STORE_BUSY || owner->status == RF_STORE_FAILED;
    if (!only || !busy || peer == NULL || !rf_peer_takes(peer, slot->op.kind) ||
        !rest(shard, slot)) {
        return false;
    }
    owner->state = RF_REPLICA_UNASKED;
    update->rests = true;
    return true;
}

/* The owner that was chosen to get all values has refused them, or the write. Without an idempotency key, any other one may take its
 * place. False: none may, or none is left. */
static bool informs_another(struct rf_shard *shard, struct rf_slot *slot)
{
    struct rf_update *update = &slot->as.update;
    if (!update->needs_all || update->only == 0 || slot->op.versioning == RF_BY_KEY ||
        !rf_slot_has(slot, RF_REPLICA_UNASKED)) {
        return false;
    }
    update->only = 0;
    inform(shard, slot);
    return true;
}

/* A merged value contains the performer's present one, so a performer that has missed a delete would bring that value back. A former
 * owner begins with an empty set, and a retry that was performed before merges nothing. A write with a weak quorum does not wait for the further replicas that this would need. */
static bool must_see_deletes(const struct rf_slot *slot)
{
    return slot->table->performs_once && slot->op.kind == RF_CLIENT_PUT &&
           !slot->as.update.asks_former_owner && !slot->as.update.is_performed &&
           rf_reach(slot->needed, rf_quorum(slot, informed_by));
}

static void start(struct rf_shard *shard, struct rf_slot *slot)
{
    bool blind = slot->op.kind == RF_CLIENT_DELETE && slot->op.context.size == 0;
    slot->as.update.needs_all = slot->as.update.needs_all || must_see_deletes(slot);
    if (slot->op.versioning == RF_BY_KEY && !slot->as.update.recalled) {
        recall(shard, slot);
    } else if ((blind || slot->as.update.needs_all) && !slot->as.update.gathered) {
        gather(shard, slot);
    } else {
        ask_next(shard, slot);
    }
}

/* Owners have changed: nobody performs the write yet, and what the former ones have answered is void. */
static void start_again(struct rf_shard *shard, struct rf_slot *slot)
{
    rf_assert(!slot->may_apply && !slot->storing);
    slot->as.update = (struct rf_update){0};
    start(shard, slot);
}

/* ---- Answers -------------------------------------------------------------------------------- */

/* Enough owners have answered: no acknowledged value is missing. */
static void gathered(struct rf_shard *shard, struct rf_slot *slot)
{
    rf_assert(slot->as.update.round == RF_UPDATE_GATHERING && !slot->may_apply);
    slot->as.update.gathered = true;
    if (slot->op.kind == RF_CLIENT_DELETE && !take_context(slot)) {
        fail(shard, slot, RF_NO_MEMORY);
    } else if (slot->as.update.needs_all && rf_row_exists(&slot->joined.row)) {
        reopen(shard, slot);
        inform(shard, slot);
    } else {
        reopen(shard, slot);
        ask_next(shard, slot);
    }
}

/* Enough owners have answered: if a write with the idempotency key was acknowledged, one of them knows it. Then that one is
 * asked, and no other. */
static void recalled(struct rf_shard *shard, struct rf_slot *slot)
{
    struct rf_update *update = &slot->as.update;
    rf_assert(slot->op.versioning == RF_BY_KEY && !update->recalled && update->only == 0);
    for (uint32_t r = 0; r < slot->n; r++) {
        const struct rf_replica *replica = &slot->replicas[r];
        bool answered = replica->state == RF_REPLICA_OK && !rf_is_arriving(replica);
        if (answered && update->first == 0 && !rf_table_is_unfilled(slot->table, replica->node)) {
            update->first = (uint8_t)(r + 1);
        }
        if (answered && replica->status == RF_STORE_SEEN) {
            update->only = (uint8_t)(r + 1);
        }
    }
    update->recalled = true;
    update->is_performed = update->only != 0;
    if (update->only == 0 && slot->performer != 0) {
        update->only = performer_of(shard, slot);
        if (update->only == 0) {
            slot->may_apply = true; /* by that owner, for a former request */
            fail(shard, slot, RF_REPLICA_TIMEOUT);
            return;
        }
    }
    reopen(shard, slot);
    start(shard, slot);
}

void rf_update_agreed(struct rf_shard *shard, struct rf_slot *slot)
{
    rf_assert(slot->performer != 0 && slot->op.versioning == RF_BY_KEY);
    slot->ops = &rf_update_ops;
    slot->as.update = (struct rf_update){0};
    slot->may_apply = false;
    reopen(shard, slot);
    if (slot->replayed) {
        start(shard, slot);
    } else { /* no earlier try had got as far, so the owners have nothing to recall */
        recalled(shard, slot);
    }
}

/* A write with fewer acknowledgements than the table's quorum goes on with as many owners, when the others are down or slow. Values
 * that only those have count as concurrent with it. */
static bool has_weak_quorum(const struct rf_slot *slot)
{
    return rf_slot_is_weak(slot) && rf_reach(slot->acks, slot->needed) &&
           (slot->as.update.hurries || !rf_slot_has(slot, RF_REPLICA_ASKED));
}

static void advance(struct rf_shard *shard, struct rf_slot *slot)
{
    struct rf_counts needed = rf_quorum(slot, informed_by);
    bool             recalling = slot->as.update.round == RF_UPDATE_RECALLING;
    if (rf_reach(slot->acks, needed) && recalling) {
        if (slot->as.update.hurries || !rf_slot_has(slot, RF_REPLICA_ASKED)) {
            recalled(shard, slot);
        }
    } else if (rf_reach(slot->acks, needed) || has_weak_quorum(slot)) {
        gathered(shard, slot);
    } else if (!rf_slot_start_again(shard, slot) && !rf_slot_has(slot, RF_REPLICA_ASKED)) {
        shard->stats.quorum_failures++;
        fail(shard, slot, rf_read_failure(slot, slot->acks, needed));
    }
}

static void on_row(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *replica,
                   const struct rf_answer *answer)
{
    bool found = answer->status == RF_STORE_FOUND;
    bool joined = found && (rf_is_arriving(replica) || rf_slot_join(slot, &answer->row));
    bool ok = answer->status == RF_STORE_ABSENT || joined;
    rf_peer_answered_read(shard, replica, true);
    replica->row = (struct rf_row){.version = answer->row.version};
    replica->value_hash = found ? rf_hash64(answer->row.value, 0) : 0;
    replica->state = ok ? RF_REPLICA_OK : RF_REPLICA_FAILED;
    replica->status = (uint8_t)answer->status;
    if (ok) {
        rf_count(&slot->acks, replica);
    }
    advance(shard, slot);
}

static void on_recalled(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *replica,
                        enum rf_store_status status)
{
    bool ok = status == RF_STORE_SEEN || status == RF_STORE_ABSENT;
    replica->state = ok ? RF_REPLICA_OK : RF_REPLICA_FAILED;
    replica->status = (uint8_t)status;
    if (ok) {
        rf_count(&slot->acks, replica);
    }
    advance(shard, slot);
}

/* The owner has made the new row, or had done so for an earlier request with this idempotency key. */
static void take_row(struct rf_shard *shard, struct rf_slot *slot, const struct rf_answer *answer)
{
    struct rf_client_op *op = &slot->op;
    rf_assert(slot->may_apply && !slot->storing);
    slot->replayed = answer->status == RF_STORE_SEEN;
    slot->dot = answer->dot;
    if (op->versioning == RF_BY_KEY) { /* the others keep the record, too */
        op->idem.ballot = answer->dot;
        op->idem.until_ms = rf_hlc_ms(answer->dot.hlc) + rf_idem_window_ms(shard, slot->table);
    }
    rf_blob_take(answer->row.blob);
    rf_blob_drop(op->row.blob);
    op->row = answer->row;
    op->context = rf_slice(NULL, 0);
    drop_former_owner(slot);
    rf_write_decided(shard, slot);
}

/* The write was performed before. What it left was deleted since, and all owners have forgotten the delete. */
static void reply_forgotten(struct rf_shard *shard, struct rf_slot *slot,
                            const struct rf_answer *answer)
{
    struct rf_row nothing = {.key = slot->op.row.key, .blob = slot->op.row.blob};
    slot->replayed = true;
    slot->dot = answer->dot;
    rf_slot_reply(shard, slot, RF_OK, &nothing);
    rf_slot_release(shard, slot);
}

/* Does the refusal concern the write, so that every owner would refuse it? */
static bool is_final(enum rf_store_status status)
{
    return status == RF_STORE_TOO_MANY || status == RF_STORE_BAD_VALUE ||
           status == RF_STORE_OTHER_BODY || status == RF_STORE_NEEDS_ALL ||
           status == RF_STORE_PLUGIN_FAILED;
}

static void refuse(struct rf_shard *shard, struct rf_slot *slot, const struct rf_answer *answer)
{
    enum rf_rc rc = answer->status == RF_STORE_TOO_MANY     ? RF_TOO_MANY_SIBLINGS
                    : answer->status == RF_STORE_BAD_VALUE  ? RF_VALUE_REFUSED
                    : answer->status == RF_STORE_OTHER_BODY ? RF_IDEMPOTENCY_CONFLICT
                                                            : RF_PLUGIN_FAILED;
    shard->stats.idempotency_conflicts += rc == RF_IDEMPOTENCY_CONFLICT;
    rf_slot_reply(shard, slot, rc, &answer->row);
    rf_slot_release(shard, slot);
}

static void on_performed(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *owner,
                         const struct rf_answer *answer)
{
    struct rf_update *update = &slot->as.update;
    if (answer->status == RF_STORE_SEEN && answer->row.key.size == 0) {
        reply_forgotten(shard, slot, answer);
        return;
    }
    if (answer->status == RF_STORE_UPDATED || answer->status == RF_STORE_SEEN) {
        if (rf_slice_eq(answer->row.key, slot->op.row.key)) {
            take_row(shard, slot, answer);
        } else { /* it makes no sense, and what became of the write is unknown */
            fail(shard, slot, RF_REPLICA_TIMEOUT);
        }
        return;
    }
    slot->may_apply = false;
    owner->state = RF_REPLICA_FAILED;
    owner->status = (uint8_t)answer->status;
    if (update->asks_former_owner &&
        (answer->status == RF_STORE_CANNOT_SAY || answer->status == RF_STORE_NEEDS_ALL)) {
        /* The try for which it has performed the write may still be sending the row to the owners. */
        drop_former_owner(slot);
        update->awaits_row = answer->status == RF_STORE_CANNOT_SAY && rest(shard, slot);
        if (!update->awaits_row) {
            fail(shard, slot, RF_REPLICA_TIMEOUT);
        }
    } else if (answer->status == RF_STORE_NEEDS_ALL && !update->needs_all) {
        update->needs_all = true;
        gather(shard, slot);
    } else if (is_final(answer->status)) {
        refuse(shard, slot, answer);
    } else if (!waits_for_busy(shard, slot, owner) && !informs_another(shard, slot)) {
        ask_next(shard, slot);
    }
}

/* The owner that is to perform the write has stored all values, or refuses them. */
static void on_informed(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *owner,
                        enum rf_store_status status)
{
    rf_assert(slot->as.update.round == RF_UPDATE_INFORMING && !slot->may_apply);
    owner->state = status == RF_STORE_STORED ? RF_REPLICA_UNASKED : RF_REPLICA_FAILED;
    owner->status = (uint8_t)status;
    if (status == RF_STORE_STORED) {
        ask_next(shard, slot);
    } else if (status == RF_STORE_TOO_OLD && slot->performer != 0) {
        /* It lacks a value that only anti-entropy may bring (rule A4). Like a former owner, it then leaves its own values alone. */
        owner->state = RF_REPLICA_UNASKED;
        slot->as.update.asks_former_owner = true;
        slot->as.update.needs_all = false;
        ask_next(shard, slot);
    } else if (!waits_for_busy(shard, slot, owner) && !informs_another(shard, slot) &&
               !rf_slot_start_again(shard, slot)) {
        fail(shard, slot, refusal(slot));
    }
}

static void on_answer(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *replica,
                      const struct rf_answer *answer)
{
    if (!answer->current || replica->state != RF_REPLICA_ASKED) {
        return;
    }
    rf_explain_answered(shard, slot, replica, answer);
    if (!answer->to_write) {
        on_row(shard, slot, replica, answer);
    } else if (slot->as.update.round == RF_UPDATE_RECALLING) {
        on_recalled(shard, slot, replica, answer->status);
    } else if (slot->as.update.round == RF_UPDATE_ASKING) {
        on_performed(shard, slot, replica, answer);
    } else {
        on_informed(shard, slot, replica, answer->status);
    }
}

static void on_broken(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *replica)
{
    rf_peer_answered_read(shard, replica, false);
    replica->state = RF_REPLICA_FAILED;
    if (slot->as.update.round <= RF_UPDATE_GATHERING) {
        advance(shard, slot);
    } else if (slot->may_apply || !rf_slot_start_again(shard, slot)) {
        fail(shard, slot, RF_REPLICA_TIMEOUT);
    }
}

/* The owner was busy. When it has failed or left since, nothing is sent to it: the outcome would become unknown. */
static void ask_again(struct rf_shard *shard, struct rf_slot *slot)
{
    struct rf_update *update = &slot->as.update;
    rf_assert(update->rests && update->only != 0);
    struct rf_replica    *owner = &slot->replicas[update->only - 1];
    const struct rf_peer *peer = rf_peer_of_replica(shard, owner);
    update->rests = false;
    if (peer == NULL || peer->dead || peer->broken) {
        if (!rf_slot_start_again(shard, slot)) {
            fail(shard, slot, refusal(slot));
        }
    } else if (update->round == RF_UPDATE_INFORMING) {
        inform_owner(shard, slot, owner);
    } else {
        ask_next(shard, slot);
    }
}

/* An owner is slow, or frozen: its answer about the idempotency key, or for a weak write, is not waited for any longer. Or one was busy. */
static void on_timer(struct rf_shard *shard, struct rf_slot *slot)
{
    struct rf_update *update = &slot->as.update;
    if ((update->round == RF_UPDATE_RECALLING && !update->recalled) ||
        (update->round == RF_UPDATE_GATHERING && rf_slot_is_weak(slot))) {
        update->hurries = true;
        advance(shard, slot);
    } else if (update->rests) {
        ask_again(shard, slot);
    } else if (update->awaits_row) {
        *update = (struct rf_update){.rest_us = update->rest_us};
        reopen(shard, slot);
        recall(shard, slot);
    }
}

static void on_deadline(struct rf_shard *shard, struct rf_slot *slot)
{
    bool busy = slot->as.update.rests; /* the owner has answered each time */
    shard->stats.timeouts += !busy;
    fail(shard, slot, busy ? refusal(slot) : RF_REPLICA_TIMEOUT);
}

/* Nothing to give up: it never waits for late replicas. */
const struct rf_slot_ops rf_update_ops = {.start = start,
                                          .start_again = start_again,
                                          .answer = on_answer,
                                          .broken = on_broken,
                                          .timer = on_timer,
                                          .deadline = on_deadline};
