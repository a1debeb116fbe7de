/* The coordinator of an eventual read (S65-S79): the best replica is asked, this node first. When that is slow, a
 * second one is asked as well; when it fails, the next one. */
#include "core/shard/ask.h"
#include "core/shard/requests.h"

void rf_read_reply(struct rf_shard *shard, struct rf_slot *slot, const struct rf_row *row)
{
    bool live = row != NULL && rf_row_live(row, rf_shard_expiry_time_ms(shard, shard->now));
    struct rf_row gone = {0}; /* deleted or expired: the version is known all the same */
    if (row != NULL) {
        gone = (struct rf_row){
            .version = row->version, .expiry_ms = row->expiry_ms, .flags = row->flags};
    }
    rf_slot_reply(shard, slot, live ? RF_OK : RF_ITEM_NOT_FOUND, live ? row : &gone);
}

/* Returns the error code of a read that got too few answers. DATA_CORRUPT: all replicas may have lost the key (D10), none
 * is being refilled, and no other region has it, so waiting does not help. OVERLOADED or REPLICAS_REBUILDING: the busy replicas, or those that cannot say, would have
 * completed the quorum. */
enum rf_rc rf_read_failure(const struct rf_slot *slot, struct rf_counts answers,
                           struct rf_counts needed)
{
    struct rf_counts silent = {{0, 0}};
    struct rf_counts busy = {{0, 0}};
    rf_assert(slot->n != 0 && slot->n <= RF_REPLICAS_MAX);
    for (uint32_t r = 0; r < slot->n; r++) {
        const struct rf_replica *replica = &slot->replicas[r];
        if (replica->state == RF_REPLICA_FAILED && replica->status == RF_STORE_CANNOT_SAY) {
            rf_count(&silent, replica);
        } else if (replica->state == RF_REPLICA_FAILED && replica->status == RF_STORE_BUSY) {
            rf_count(&busy, replica);
        }
    }
    if (silent.in[0] == slot->size.in[0] && !slot->has_refilling && !slot->table->has_far_owners) {
        return RF_DATA_CORRUPT;
    }
    if (busy.in[0] + busy.in[1] != 0 && rf_reach(rf_sum(answers, busy), needed)) {
        return RF_OVERLOADED;
    }
    return rf_reach(rf_sum(answers, silent), needed) ? RF_REPLICAS_REBUILDING
                                                     : RF_QUORUM_UNAVAILABLE;
}

/* Asks the best replica that is left. */
static bool ask_best(struct rf_shard *shard, struct rf_slot *slot)
{
    struct rf_replica *choice = rf_peer_choose(shard, slot);
    if (choice == NULL) {
        return false;
    }
    choice->state = RF_REPLICA_ASKED;
    rf_ask_read(shard, slot, choice, false);
    if (choice->node != shard->config.node) { /* without a free timer no second replica is asked */
        (void)rf_slot_wait(shard, slot, rf_peer_patience_us(shard, slot, choice));
    }
    return true;
}

/* Asks a replica, at the start and after each failure. The read fails when no replica is left to ask and no answer is
 * outstanding. If those were the copies in its region, it first starts again with the serving set. */
static void ask_next(struct rf_shard *shard, struct rf_slot *slot)
{
    if (ask_best(shard, slot) || rf_slot_has(slot, RF_REPLICA_ASKED)) {
        return;
    }
    if (!slot->may_start_again && !slot->looks_far && slot->table->is_served_far) {
        slot->looks_far = slot->may_start_again = true;
    }
    if (!rf_slot_start_again(shard, slot)) {
        rf_slot_reply(shard, slot, rf_read_failure(slot, slot->acks, slot->needed), NULL);
        rf_slot_release(shard, slot);
    }
}

static void on_timer(struct rf_shard *shard, struct rf_slot *slot)
{
    shard->stats.hedges += ask_best(shard, slot);
}

static void on_answer(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *replica,
                      const struct rf_answer *answer)
{
    if (answer->to_write || replica->state != RF_REPLICA_ASKED) {
        return;
    }
    rf_peer_answered_read(shard, replica, true);
    rf_explain_answered(shard, slot, replica, answer);
    if (answer->status != RF_STORE_FOUND && answer->status != RF_STORE_ABSENT) {
        replica->state = RF_REPLICA_FAILED;
        replica->status = (uint8_t)answer->status;
        ask_next(shard, slot);
        return;
    }
    rf_assert(slot->needed.in[0] == 1 && slot->needed.in[1] == 0);
    replica->state = RF_REPLICA_OK;
    slot->acks.in[0] = 1;
    rf_read_reply(shard, slot, answer->status == RF_STORE_FOUND ? &answer->row : NULL);
    rf_slot_release(shard, slot);
}

static void on_broken(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *replica)
{
    rf_peer_answered_read(shard, replica, false);
    replica->state = RF_REPLICA_FAILED;
    ask_next(shard, slot);
}

/* There is no `give_up`: an eventual read never waits for late replicas. */
const struct rf_slot_ops rf_read_one_ops = {.start = ask_next,
                                            .answer = on_answer,
                                            .broken = on_broken,
                                            .timer = on_timer,
                                            .deadline = rf_slot_end_late};
