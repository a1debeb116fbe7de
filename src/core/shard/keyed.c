/* The coordinator of a write with an idempotency key (D17): however often it is
 * tried and through whichever nodes, it is one write with one version.
 *
 * Which version is agreed upon before any replica stores the row, as in Lamport, "Paxos Made Simple",
 * 2001. PREPARING: a majority promises to follow our ballot, a fresh stamp of the hybrid clock; the answers name
 * the version that each has accepted, and how new its row is. ACCEPTING: a majority notes the version, durably,
 * unless it has promised to follow another ballot since. Then it is a write like any other, with that version
 * (write.c). A later try of the same write meets one of the majority, and goes on with its version.
 *
 * In a table whose plugin merges all values, such as counters, the writer of this version is the owner that performs the
 * write (update.c).
 *
 * A conditional write takes the same way. What is agreed upon is the item's next row. All conditional
 * writes of an item take part in one agreement, and rows up to the version that the client expects do not count. Records
 * contain the whole row, so that the others can complete the winner's write before they answer. The next write takes the
 * place of that record, so the row is stored with a receipt, which says which version it has followed. The record also
 * carries the outcomes of requests with idempotency keys (completions.md). */
#include "core/shard/ask.h"
#include "core/shard/completions.h"
#include "core/shard/requests.h"

#include "base/hash.h"
#include "format/codec.h"

#define TRIES_MAX 16u
#define REST_US 1000u /* bounds the random part of a rest; doubles with each try */
#define REST_DOUBLINGS 6u
_Static_assert(3 * TRIES_MAX < RF_ID_ATTEMPTS, "the rounds of a request need different ids");

static uint32_t half(const struct rf_table *table, uint32_t group, uint32_t n)
{
    (void)table;
    (void)group;
    return n / 2 + 1;
}

static struct rf_counts majority(const struct rf_slot *slot)
{
    return rf_quorum(slot, half);
}

static void ask_all(struct rf_shard *shard, struct rf_slot *slot, enum rf_store_kind kind)
{
    for (uint32_t r = 0; r < slot->n; r++) {
        struct rf_replica *replica = &slot->replicas[r];
        replica->promised = replica->promised && kind == RF_STORE_ACCEPT;
        bool spare = replica->state == RF_REPLICA_UNASKED && kind == RF_STORE_ACCEPT;
        if (replica->state != RF_REPLICA_DOWN && !spare) {
            replica->state = RF_REPLICA_ASKED;
            rf_ask_agreement(shard, slot, replica, kind);
        }
    }
}

/* An agreement needs only a majority, so the first try asks no more replicas than that. The others are spares, and stay UNASKED.
 * False: nobody was asked, because this try needs all. A conditional write must expect rivals,
 * and an explanation names every replica. */
static bool ask_majority(struct rf_shard *shard, struct rf_slot *slot)
{
    struct rf_replica *chosen[RF_REPLICAS_MAX];
    uint32_t           n = majority(slot).in[0];
    if (rf_op_is_conditional(&slot->op) || slot->explain != NULL || slot->size.in[1] != 0 ||
        n == slot->n ||
        shard->timers.n >= shard->timers.max / 2) { /* other requests need timers, too */
        return false;
    }
    uint64_t patience_us = rf_peers_choose_writers(shard, slot, n, chosen);
    if (patience_us == 0 || !rf_slot_wait(shard, slot, patience_us)) {
        return false;
    }
    for (uint32_t i = 0; i < n; i++) {
        chosen[i]->state = RF_REPLICA_ASKED;
        rf_ask_agreement(shard, slot, chosen[i], RF_STORE_PREPARE);
    }
    return true;
}

/* One of the majority has failed or is slow: the spares get all that it was asked. */
static void ask_spares(struct rf_shard *shard, struct rf_slot *slot)
{
    for (uint32_t r = 0; r < slot->n; r++) {
        struct rf_replica *replica = &slot->replicas[r];
        if (replica->state != RF_REPLICA_UNASKED) {
            continue;
        }
        replica->state = RF_REPLICA_ASKED;
        rf_ask_agreement(shard, slot, replica, RF_STORE_PREPARE);
        if (slot->as.keyed.round == RF_ROUND_ACCEPTING) {
            rf_ask_agreement(shard, slot, replica, RF_STORE_ACCEPT);
        }
    }
}

/* All conditional writes of an item take part in one agreement, which is named by table and key. In place of a hash of the request,
 * its record names the version that the row follows. */
static void name_condition(struct rf_slot *slot)
{
    struct rf_client_op *op = &slot->op;
    uint8_t              facts[3 * 8 + RF_KEY_MAX];
    rf_assert(op->row.key.size <= RF_KEY_MAX && op->timestamp_ms == 0);
    rf_store_le(facts, slot->table->id, 8);
    memset(facts + 8, 0, 16); /* part of the stored name (format/doc/row.md) */
    memcpy(facts + 24, op->row.key.data, op->row.key.size);
    rf_hash128(rf_slice(facts, 24 + op->row.key.size), ~slot->view->ring->seed, op->idem.hash);
    op->idem.whole = true;
    rf_store_le(op->idem.body, op->expects.hlc, 8);
    rf_store_le(op->idem.body + 8, op->expects.writer, 8);
}

/* Must the coordinator find out whether the client's row has won? */
static bool must_know(const struct rf_slot *slot)
{
    return slot->as.keyed.proposed && !slot->op.is_repeatable;
}

static struct rf_version followed_by(const uint8_t body[RF_IDEM_HASH])
{
    return (struct rf_version){rf_load_le(body, 8), rf_load_le(body + 8, 8)};
}

/* Turns the name of the item's agreement into that of the receipt for the row that follows this version. */
static void name_receipt(struct rf_slot *slot, struct rf_version followed)
{
    struct rf_idem *idem = &slot->op.idem;
    uint8_t         facts[RF_IDEM_HASH + 2 * 8];
    rf_assert(rf_op_is_conditional(&slot->op) && idem->whole);
    memcpy(facts, idem->hash, RF_IDEM_HASH);
    rf_store_le(facts + RF_IDEM_HASH, followed.hlc, 8);
    rf_store_le(facts + RF_IDEM_HASH + 8, followed.writer, 8);
    rf_hash128(rf_slice(facts, sizeof(facts)), ~slot->view->ring->seed, idem->hash);
    idem->whole = false;
}

/* Does this PREPARE only look for a receipt? */
static bool inquires(const struct rf_slot *slot)
{
    return rf_op_is_conditional(&slot->op) && !slot->op.idem.whole;
}

/* From when on no request runs any more that had begun by this time on any node's clock. */
static uint64_t requests_over_ms(const struct rf_shard *shard, uint64_t begun_ms)
{
    return begun_ms + 2 * shard->config.request_timeout_us / 1000 + shard->config.max_ahead_ms;
}

/* Until when replicas remember the agreement. A receipt is kept only briefly, because only requests that are under way ask for it.
 * What is written after its end must have a higher version, also when this one is ahead of the clock. */
static uint64_t remembered_until_ms(const struct rf_shard *shard, const struct rf_slot *slot)
{
    uint64_t ballot_ms = rf_hlc_ms(slot->as.keyed.stamp.hlc);
    uint64_t version_ms = rf_hlc_ms(slot->op.row.version.hlc);
    uint64_t longest_ms = ballot_ms + rf_idem_window_ms(shard, slot->table);
    uint64_t over_ms = requests_over_ms(shard, version_ms > ballot_ms ? version_ms : ballot_ms);
    return inquires(slot) && over_ms < longest_ms ? over_ms : longest_ms;
}

static void fail(struct rf_shard *shard, struct rf_slot *slot, enum rf_rc rc)
{
    rf_slot_reply(shard, slot, rc, NULL);
    rf_slot_release(shard, slot);
}

static void start(struct rf_shard *shard, struct rf_slot *slot)
{
    struct rf_idem  *idem = &slot->op.idem;
    struct rf_keyed *keyed = &slot->as.keyed;
    if (!rf_stamp_next(shard, slot, &keyed->stamp)) {
        return;
    }
    idem->ballot = keyed->stamp;
    if (keyed->outbid_hlc >= keyed->stamp.hlc) {
        idem->ballot =
            (struct rf_version){keyed->outbid_hlc + 1, rf_rng_next(&shard->rng) | RF_BALLOT_RAISED};
    }
    bool first = keyed->first.hlc == 0;
    /* A further try first asks whether the expected version has been followed. That overtakes nobody who works on the next one. */
    bool after_try = idem->whole;
    if (rf_op_is_conditional(&slot->op)) {
        name_condition(slot);
    }
    if (after_try) {
        name_receipt(slot, slot->op.expects);
    }
    if (keyed->newest_hlc < slot->op.expects.hlc) {
        keyed->newest_hlc = slot->op.expects.hlc;
    }
    uint64_t above = keyed->newest_hlc > keyed->above_hlc ? keyed->newest_hlc : keyed->above_hlc;
    if (first ||
        !rf_op_is_conditional(&slot->op)) { /* the version of a conditional write is its name */
        rf_write_stamp(shard, slot,
                       slot->op.timestamp_ms != 0
                           ? (struct rf_version){rf_hlc_make(slot->op.timestamp_ms, 0), 0}
                           : rf_stamp_above(shard, keyed->stamp, above));
    }
    idem->until_ms = remembered_until_ms(shard, slot);
    if (idem->whole) { /* an item's record must outlive all those with lower ballots */
        idem->until_ms += rf_hlc_ms(idem->ballot.hlc) - rf_hlc_ms(keyed->stamp.hlc);
    }
    *keyed = (struct rf_keyed){
        .stamp = keyed->stamp,
        .outbid_hlc = keyed->outbid_hlc,
        .round = RF_ROUND_PREPARING,
        .began_us = shard->now.mono_us,
        .took_us = keyed->took_us,
        .is_above = keyed->is_above,
        .above_hlc = above,
        .first = !first                            ? keyed->first
                 : rf_op_is_conditional(&slot->op) ? slot->op.row.version
                                                   : keyed->stamp,
        .proposed = keyed->proposed,
        .settles = idem->whole && keyed->is_passed && must_know(slot),
        .is_passed = keyed->is_passed && inquires(slot),
        .checked_hlc = keyed->checked_hlc,
        .decided_hash = keyed->decided_hash,
    };
    slot->acks = (struct rf_counts){{0, 0}};
    /* By a former request with the key, perhaps. */
    slot->may_apply = !rf_op_is_conditional(&slot->op) || keyed->proposed;
    if (idem->whole && !rf_completions_ask(slot)) {
        fail(shard, slot, RF_NO_MEMORY);
    } else if (!first || !ask_majority(shard, slot)) {
        ask_all(shard, slot, RF_STORE_PREPARE);
    }
}

/* ---- Ends ---------------------------------------------------------------------------------- */

/* The client's row has won, and enough replicas have stored it at the request of others. */
static void end_won(struct rf_shard *shard, struct rf_slot *slot)
{
    rf_assert(slot->as.keyed.proposed && slot->as.keyed.first.hlc != 0);
    rf_write_stamp(shard, slot, slot->as.keyed.first);
    struct rf_row stamp_only = {.version = slot->op.row.version,
                                .expiry_ms = slot->op.row.expiry_ms,
                                .flags = slot->op.row.flags};
    rf_slot_reply(shard, slot, RF_OK, &stamp_only);
    rf_slot_release(shard, slot);
}

static enum rf_rc why_few(const struct rf_slot *slot)
{
    struct rf_counts there = slot->as.keyed.promises;
    for (uint32_t r = 0; r < slot->n; r++) {
        const struct rf_replica *replica = &slot->replicas[r];
        if (replica->state == RF_REPLICA_FAILED && replica->status == RF_STORE_AHEAD) {
            return RF_CLOCK_OFFSET;
        }
        if (replica->state == RF_REPLICA_FAILED && replica->status == RF_STORE_CANNOT_SAY) {
            rf_count(&there, replica);
        }
    }
    bool short_of_them =
        rf_reach(there, majority(slot)) && !rf_reach(slot->as.keyed.promises, majority(slot));
    return short_of_them ? RF_REPLICAS_REBUILDING : RF_REPLICA_TIMEOUT;
}

/* Replicas follow no ballot below the highest one, which may be that of a node whose clock is ahead: after a
 * restart it goes on at its ceiling. So the next try waits until this clock may be raised above it, if there is
 * time for that. Otherwise it raises its ballot, as a write does with its version (D7). */
static void next_try(struct rf_shard *shard, struct rf_slot *slot)
{
    struct rf_keyed *keyed = &slot->as.keyed;
    uint64_t         newest = keyed->newest_hlc;
    uint64_t         wait_us = 1000 * rf_hlc_wait_ms(&shard->clock, newest, shard->now.wall_ms);
    if (wait_us != 0 && shard->now.mono_us + wait_us < slot->deadline_us &&
        rf_slot_wait(shard, slot, wait_us)) {
        keyed->round = RF_ROUND_RESTING;
        rf_explain_clock_waited(slot);
        return;
    }
    /* A refusal names a row or a ballot. It is a ballot if it is marked as one, or if our version was above it. The version of a
     * conditional write cannot be changed. */
    if (wait_us != 0 && newest > keyed->outbid_hlc &&
        (keyed->is_outbid || slot->op.row.version.hlc > newest ||
         rf_op_is_conditional(&slot->op))) {
        keyed->outbid_hlc = newest;
        /* The version need not be in the future, so the replicas compare it again. */
        keyed->newest_hlc = keyed->above_hlc = 0;
        keyed->is_above = false;
    }
    rf_hlc_observe(&shard->clock, newest, shard->now.wall_ms);
    slot->attempt++;
    start(shard, slot);
}

/* The rival needs about as long as our tries take, which across regions is more than the random part. Of the last two the shorter one
 * counts, since one may have met a stall. A rest lasts several tries, so that the last of many rivals ends before the first one is back.
 * A write that would end as unknown comes back sooner than the others. Half of the time that is left is kept for further tries. */
static uint64_t choose_rest_us(struct rf_shard *shard, const struct rf_slot *slot,
                               uint64_t earlier_us)
{
    uint64_t now_us = shard->now.mono_us, last_us = slot->as.keyed.took_us;
    uint32_t doublings = slot->tries < REST_DOUBLINGS ? slot->tries : REST_DOUBLINGS;
    uint64_t rival_us = (must_know(slot) ? 2 : 4) * (last_us < earlier_us ? last_us : earlier_us);
    uint64_t spare_us = slot->deadline_us > now_us ? (slot->deadline_us - now_us) / 2 : 0;
    return (rival_us < spare_us ? rival_us : spare_us) + 1 +
           rf_rng_below(&shard->rng, REST_US << doublings);
}

/* Another coordinator is in the way, or a replica went, or knows a newer row. The latter is no reason a second time:
 * the next stamp is above all that was acknowledged before this write began (D7), and whatever is newer then may win.
 * Else writes that others make all the time would keep this one from ending. Two that try the same write must not
 * overtake each other for ever: from the third try on each rests before. */
static void try_again(struct rf_shard *shard, struct rf_slot *slot)
{
    struct rf_keyed *keyed = &slot->as.keyed;
    if (rf_slot_start_again(shard, slot)) {
        return;
    }
    shard->stats.idempotency_retries++;
    keyed->is_above = !rf_op_is_conditional(&slot->op) &&
                      (keyed->is_above || rf_reach(keyed->compared, majority(slot)));
    slot->tries++;
    rf_assert(slot->tries <= TRIES_MAX);
    if (slot->tries >= TRIES_MAX) {
        /* A conditional write that has proposed nothing can begin anew with its read. */
        enum rf_rc why = why_few(slot);
        bool       anew =
            rf_op_is_conditional(&slot->op) && !must_know(slot) && why == RF_REPLICA_TIMEOUT;
        fail(shard, slot, anew ? RF_PRECONDITION_FAILED : why);
        return;
    }
    uint64_t earlier_us = keyed->took_us;
    keyed->took_us = shard->now.mono_us - keyed->began_us;
    keyed->round = RF_ROUND_RESTING;
    if (slot->tries == 1 || !rf_slot_wait(shard, slot, choose_rest_us(shard, slot, earlier_us))) {
        next_try(shard, slot);
    }
}

/* ---- From round to round --------------------------------------------------------------------- */

/* An owner that has promised, and can store the write. During a step, one that stays is better, since the step may end before it is
 * asked. Among equals this node is best: that saves a round trip, and the write depends on no second node. */
static uint64_t choose_performer(const struct rf_shard *shard, const struct rf_slot *slot)
{
    uint64_t choice = 0;
    uint32_t best = 0;
    for (uint32_t r = 0; r < slot->n; r++) {
        const struct rf_replica *replica = &slot->replicas[r];
        const struct rf_peer    *peer = rf_peer_of_replica(shard, replica);
        bool                     able = peer != NULL && rf_peer_takes(peer, slot->op.kind);
        uint8_t                  groups = rf_slot_owner_groups(slot, replica->node);
        uint32_t                 rank = 1u + 4u * able + 2u * ((groups & RF_OWNER_AFTER) != 0) +
                                        (replica->node == shard->config.node);
        if (replica->promised && (groups & RF_OWNER_BEFORE) != 0 && rank > best) {
            choice = replica->node;
            best = rank;
        }
    }
    rf_assert(choice != 0); /* a majority has promised */
    return choice;
}

/* A majority has accepted the version. */
static void decided(struct rf_shard *shard, struct rf_slot *slot)
{
    struct rf_client_op *op = &slot->op;
    if (slot->table->performs_once) {
        slot->performer = op->row.version.writer;
        rf_update_agreed(shard, slot);
        return;
    }
    if (op->idem.whole && !rf_completions_decided(slot)) { /* there is no row to store */
        if (slot->as.keyed.settles) {
            fail(shard, slot,
                 RF_PRECONDITION_FAILED); /* nobody can take the client's row up any more */
        } else if (slot->yields) {
            try_again(shard, slot);
        } else {
            end_won(shard, slot);
        }
        return;
    }
    if (!rf_op_is_conditional(op)) {
        /* A majority has the record. Without it, the row costs a replica no further look-up. */
        op->idem = (struct rf_idem){0};
    } else {
        name_receipt(slot, followed_by(op->idem.body));
        op->idem.until_ms = remembered_until_ms(shard, slot);
    }
    rf_write_decided(shard, slot);
}

static void accept_version(struct rf_shard *shard, struct rf_slot *slot)
{
    rf_assert(rf_row_exists(&slot->op.row));
    slot->as.keyed.round = RF_ROUND_ACCEPTING;
    slot->as.keyed.refusals = (struct rf_counts){{0, 0}};
    slot->as.keyed.proposed = slot->as.keyed.proposed || !slot->yields;
    slot->may_apply = slot->may_apply || slot->as.keyed.proposed;
    ask_all(shard, slot, RF_STORE_ACCEPT);
}

/* Was the record left by an earlier try of this request? Then it is not that of a former request; but the version
 * that this try took up may have been. */
static bool is_own(const struct rf_slot *slot)
{
    const struct rf_keyed *keyed = &slot->as.keyed;
    return keyed->seen.ballot.writer == slot->op.idem.ballot.writer &&
           keyed->seen.ballot.hlc >= keyed->first.hlc;
}

/* Has a majority promised, in an earlier try too, although the record follows a newer row than the client's read? One round proves
 * nothing, since some promises may be older than that row. After two, the row has been purged or lost. */
static bool is_rechecked(const struct rf_keyed *keyed)
{
    return followed_by(keyed->seen.body).hlc == keyed->checked_hlc;
}

static void recheck(struct rf_shard *shard, struct rf_slot *slot)
{
    slot->as.keyed.checked_hlc = followed_by(slot->as.keyed.seen.body).hlc;
    try_again(shard, slot);
}

/* A conditional write finds a row above the version that it expects. Mostly it is another client's, whose write has come first.
 * It may be decided, so this coordinator completes it. When the client's row has been proposed, and that one follows a newer row,
 * the client's may have won before: its receipt will tell. */
static void yield(struct rf_shard *shard, struct rf_slot *slot)
{
    const struct rf_keyed *keyed = &slot->as.keyed;
    struct rf_version      before = followed_by(keyed->seen.body);
    bool                   other = rf_ballot_compare(keyed->seen.version, keyed->first) != 0;
    rf_assert(rf_op_is_conditional(&slot->op));
    rf_assert(keyed->seen.version.hlc > slot->op.expects.hlc);
    if (other && keyed->proposed && rf_ballot_compare(before, keyed->first) == 0) {
        end_won(shard, slot);
    } else if (other && must_know(slot) && before.hlc >= keyed->first.hlc) {
        try_again(shard, slot);
    } else if (!must_know(slot) && before.hlc > slot->op.expects.hlc && !is_rechecked(keyed)) {
        recheck(shard, slot);
    } else if (rf_shard_is_too_old(shard, slot->table, keyed->seen.version.hlc)) {
        /* Rivals have renewed its record during a long outage. Only this node's store would take the row now, and repair would not spread it. */
        fail(shard, slot, RF_REPLICA_TIMEOUT);
    } else if (!rf_completions_adopt(slot)) {
        fail(shard, slot, keyed->proposed ? RF_REPLICA_TIMEOUT : RF_PRECONDITION_FAILED);
    } else {
        accept_version(shard, slot);
    }
}

/* May all replicas that have promised have lost this version of the key with a volatile storage engine? A tombstone stays on disk until
 * every replica has it, so one replica without such a loss proves that no delete has vanished. */
static bool is_lost(const struct rf_slot *slot, uint64_t hlc)
{
    bool lost = true;
    for (uint32_t r = 0; r < slot->n; r++) {
        const struct rf_replica *replica = &slot->replicas[r];
        lost =
            lost && (!replica->promised || rf_completions_lost_ms(&replica->row) >= rf_hlc_ms(hlc));
    }
    return lost;
}

/* Has the record a row that may be decided, that the client has not read, and that must be stored before the next one? A row that
 * a volatile table may have lost stays lost. Once the requests of its time are over, an expired row need not be stored either, and a
 * plain write that has replaced its predecessor hides it, even if that write was lost. */
static bool has_unread_row(const struct rf_shard *shard, const struct rf_slot *slot)
{
    const struct rf_idem_record *seen = &slot->as.keyed.seen;
    uint64_t followed = followed_by(seen->body).hlc, expected = slot->op.expects.hlc;
    if (seen->version.hlc <= expected || seen->version.hlc == RF_NO_ROW.hlc ||
        is_lost(slot, rf_idem_record_began_hlc(seen))) {
        return false;
    }
    bool is_replaced = followed != 0 && (followed < expected || is_lost(slot, followed));
    /* The client's row must also get a higher version than the expired one, which a replica may still have. */
    bool     has_expired = expected == 0 && seen->expiry_ms != 0 &&
                           seen->expiry_ms <= shard->now.wall_ms &&
                           seen->version.hlc < slot->as.keyed.first.hlc;
    uint64_t asked_hlc =
        rf_ballot_is_raised(seen->ballot) ? rf_idem_record_began_hlc(seen) : seen->ballot.hlc;
    return !(is_replaced || has_expired) ||
           requests_over_ms(shard, rf_hlc_ms(asked_hlc)) >= shard->now.wall_ms;
}

/* A proposal without a row may have replaced the record of one that the client has not read, after some of the promises were given.
 * New promises show whether that row is still there. A coordinator that settles must wait for the receipt. */
static bool may_hide_row(const struct rf_slot *slot)
{
    const struct rf_keyed *keyed = &slot->as.keyed;
    uint64_t               read = followed_by(keyed->seen.body).hlc;
    return keyed->seen.version.hlc == RF_NO_ROW.hlc &&
           (keyed->settles || (read > slot->op.expects.hlc && !is_rechecked(keyed)));
}

/* Some requests of the write are completed. Unless this write has done that, it can never be decided. */
static void end_completed(struct rf_shard *shard, struct rf_slot *slot, const struct rf_row *found)
{
    struct rf_slice       list = found->value;
    struct rf_row         record;
    struct rf_idem_record first;
    if (slot->as.keyed.proposed && rf_completions_next(&list, &record) &&
        rf_ok(rf_idem_record_open(&record, &first)) &&
        rf_ballot_compare(first.version, slot->as.keyed.first) == 0) {
        end_won(shard, slot);
        return;
    }
    rf_slot_reply(shard, slot, RF_PRECONDITION_FAILED, found);
    rf_slot_release(shard, slot);
}

/* A majority has promised for a conditional write. */
static void choose_proposal(struct rf_shard *shard, struct rf_slot *slot)
{
    const struct rf_keyed *keyed = &slot->as.keyed;
    struct rf_row          found = {0};
    bool                   has_memory = rf_completions_gather(slot, &found);
    if (found.blob != NULL) {
        end_completed(shard, slot, &found);
        rf_blob_drop(found.blob);
    } else if (has_unread_row(shard, slot)) {
        yield(shard, slot);
    } else if (may_hide_row(slot)) {
        recheck(shard, slot);
    } else if (has_memory &&
               rf_completions_propose(slot, !keyed->settles && !rf_completions_must_decide(slot))) {
        accept_version(shard, slot);
    } else {
        fail(shard, slot, RF_NO_MEMORY);
    }
}

/* Is it the record of this content, made by commit 6b3692d? */
static bool is_early_body(const struct rf_slot *slot, const struct rf_idem_record *seen)
{
    static const uint8_t none[RF_IDEM_HASH] = {0};
    return memcmp(slot->op.early_body, none, RF_IDEM_HASH) != 0 &&
           memcmp(slot->op.early_body, seen->body, RF_IDEM_HASH) == 0;
}

/* A majority has promised: the version is that of the highest ballot that one of them has accepted, for it may be decided
 * already; else our stamp. Equal records of a majority do not end the agreement: an arriving owner has copied its record, and
 * accepted nothing. */
static void choose(struct rf_shard *shard, struct rf_slot *slot)
{
    const struct rf_keyed *keyed = &slot->as.keyed;
    struct rf_row         *row = &slot->op.row;
    rf_assert(rf_reach(keyed->promises, majority(slot)) && !rf_op_is_conditional(&slot->op));
    if (keyed->seen.ballot.hlc == 0) {
        slot->replayed = false;
        if (slot->table->performs_once) {
            row->version.writer = choose_performer(shard, slot);
        }
        accept_version(shard, slot);
        return;
    }
    if (memcmp(keyed->seen.body, slot->op.idem.body, RF_IDEM_HASH) != 0 &&
        !is_early_body(slot, &keyed->seen)) {
        shard->stats.idempotency_conflicts++;
        /* Nothing is stored of this content, unless an earlier ballot of ours asked replicas to accept it. */
        slot->may_apply = keyed->proposed;
        fail(shard, slot, RF_IDEMPOTENCY_CONFLICT);
        return;
    }
    row->version = keyed->seen.version;
    row->expiry_ms = keyed->seen.expiry_ms;
    slot->op.idem.until_ms = keyed->seen.until_ms; /* retries do not prolong it */
    slot->replayed = slot->replayed || !is_own(slot);
    accept_version(shard, slot);
}

struct tally {
    struct rf_counts open; /* replicas that may still answer */
    struct rf_counts
        open_promised; /* those of them that have answered before, so that they are there */
};

static struct tally count_open(const struct rf_slot *slot)
{
    struct tally tally = {{{0, 0}}, {{0, 0}}};
    for (uint32_t r = 0; r < slot->n; r++) {
        const struct rf_replica *replica = &slot->replicas[r];
        if (replica->state == RF_REPLICA_ASKED) {
            rf_count(&tally.open, replica);
            if (replica->promised) {
                rf_count(&tally.open_promised, replica);
            }
        }
    }
    return tally;
}

/* Only a decided row has a receipt, so one is enough to know the winner. The winner's client also needs as many as a write needs
 * acknowledgements. Answers that settle nothing lead back to the agreement. */
static void advance_inquiry(struct rf_shard *shard, struct rf_slot *slot)
{
    const struct rf_keyed *keyed = &slot->as.keyed;
    struct rf_counts       receipts = {{0, 0}};
    bool                   followed = keyed->seen.ballot.hlc != 0;
    bool                   won = rf_ballot_compare(keyed->seen.version, keyed->first) == 0;
    for (uint32_t r = 0; r < slot->n; r++) {
        const struct rf_replica *replica = &slot->replicas[r];
        if (replica->promised && replica->status == RF_STORE_SEEN) {
            rf_count(&receipts, replica);
        }
    }
    if ((followed && !won) || (keyed->is_passed && !must_know(slot))) {
        fail(shard, slot, RF_PRECONDITION_FAILED);
    } else if (won && rf_reach(receipts, slot->needed)) {
        end_won(shard, slot);
    } else if (((rf_reach(rf_sum(keyed->promises, keyed->refusals), majority(slot)) &&
                 !rf_reach(receipts, majority(slot))) ||
                !rf_slot_has(slot, RF_REPLICA_ASKED)) &&
               !rf_slot_start_again(shard, slot)) {
        next_try(shard, slot);
    }
}

/* Goes on as far as the answers allow. */
static void advance(struct rf_shard *shard, struct rf_slot *slot)
{
    const struct rf_keyed *keyed = &slot->as.keyed;
    if (inquires(slot)) {
        advance_inquiry(shard, slot);
        return;
    }
    if (keyed->round == RF_ROUND_PREPARING && rf_slot_has(slot, RF_REPLICA_FAILED)) {
        ask_spares(shard, slot);
    }
    struct tally     tally = count_open(slot);
    struct rf_counts quorum = majority(slot);
    bool             refused = keyed->refusals.in[0] + keyed->refusals.in[1] != 0;
    if (keyed->round == RF_ROUND_PREPARING) {
        struct rf_counts answers = rf_sum(keyed->promises, keyed->refusals);
        if (rf_reach(keyed->promises, quorum)) {
            (slot->op.idem.whole ? choose_proposal : choose)(shard, slot);
        } else if (keyed->is_passed && !must_know(slot) && rf_reach(answers, quorum)) {
            fail(shard, slot, RF_PRECONDITION_FAILED);
        } else if (refused && rf_reach(answers, quorum)) {
            try_again(shard, slot); /* above what they know, a majority will promise */
        } else if (!rf_reach(rf_sum(answers, tally.open), quorum) &&
                   !rf_slot_start_again(shard, slot)) {
            fail(shard, slot, why_few(slot));
        }
        return;
    }
    /* One lost acknowledgement is not waited for from replicas that have never answered. */
    bool lost = refused && !rf_reach(rf_sum(slot->acks, tally.open_promised), quorum);
    bool few = !rf_reach(rf_sum(slot->acks, tally.open), quorum);
    if (rf_reach(slot->acks, quorum)) {
        decided(shard, slot);
    } else if (lost || few) {
        try_again(shard, slot);
    }
}

/* ---- Answers --------------------------------------------------------------------------------- */

static void keep_record(struct rf_slot *slot, const struct rf_row *row)
{
    rf_assert(rf_op_is_conditional(&slot->op) && !slot->table->keeps_siblings);
    rf_blob_take(row->blob);
    rf_blob_drop(slot->joined.row.blob);
    slot->joined.row = *row;
}

/* The promise for a conditional write brings a list of records. Keeps the list, and returns the record of the agreement in it. */
static struct rf_row keep_recalled(const struct rf_slot *slot, struct rf_replica *replica,
                                   const struct rf_row *answer)
{
    struct rf_slice list = answer->value;
    rf_blob_take(answer->blob);
    rf_blob_drop(replica->row.blob);
    replica->row = *answer;
    replica->distrusted = replica->distrusted || !rf_completions_check(list);
    for (struct rf_row record; rf_completions_next(&list, &record);) {
        if (memcmp(record.key.data, slot->op.idem.hash, RF_IDEM_HASH) == 0) {
            record.blob = answer->blob;
            return record;
        }
    }
    return (struct rf_row){0};
}

static void note_promise(struct rf_slot *slot, struct rf_replica *replica, const struct rf_row *row)
{
    struct rf_keyed      *keyed = &slot->as.keyed;
    struct rf_idem_record record = {0};
    bool                  seen = row->key.size != 0;
    if (replica->distrusted || (seen && !rf_ok(rf_idem_record_open(row, &record)))) {
        return; /* a record that cannot be read is no promise */
    }
    replica->promised = true;
    rf_count(&keyed->promises, replica);
    rf_assert(rf_reach(slot->size, keyed->promises));
    int order = seen ? rf_ballot_compare(record.ballot, keyed->seen.ballot) : -1;
    if (order > 0) {
        keyed->seen = record;
    }
    if (order > 0 && rf_op_is_conditional(&slot->op)) {
        keep_record(slot, row);
    }
}

/* With a very short max_ttl, a row can be purged before its receipt. That receipt is about an earlier life of the item. */
static bool is_outdated_receipt(const struct rf_slot *slot, const struct rf_row *row)
{
    struct rf_idem_record receipt;
    return inquires(slot) && slot->table->max_ttl_ms != 0 &&
           rf_ok(rf_idem_record_open(row, &receipt)) &&
           rf_hlc_ms(receipt.version.hlc) + slot->table->max_ttl_ms <
               rf_hlc_ms(slot->as.keyed.first.hlc);
}

static void note_prepared(struct rf_slot *slot, struct rf_replica *replica,
                          const struct rf_answer *answer)
{
    struct rf_keyed *keyed = &slot->as.keyed;
    bool             newer = answer->status == RF_STORE_NEWER;
    if (newer || answer->status == RF_STORE_PROMISED) {
        rf_count(&keyed->compared, replica);
    }
    if (answer->status == RF_STORE_PROMISED || answer->status == RF_STORE_SEEN) {
        replica->state = RF_REPLICA_OK;
        replica->status = (uint8_t)answer->status;
        struct rf_row record =
            slot->op.idem.whole ? keep_recalled(slot, replica, &answer->row) : answer->row;
        if (is_outdated_receipt(slot, &record)) {
            replica->status = RF_STORE_PROMISED;
            record = (struct rf_row){0};
        }
        note_promise(slot, replica, &record);
        return;
    }
    replica->state = newer ? RF_REPLICA_NEWER : RF_REPLICA_FAILED;
    replica->status = (uint8_t)answer->status;
    if (newer) {
        rf_count(&keyed->refusals, replica);
        /* A higher one is that of a ballot. */
        keyed->is_passed =
            keyed->is_passed || (rf_op_is_conditional(&slot->op) &&
                                 rf_ballot_compare(answer->row.version, slot->op.idem.ballot) <= 0);
    }
    if (newer && answer->row.version.hlc > keyed->newest_hlc) {
        keyed->newest_hlc = answer->row.version.hlc;
        /* A bound on all keys has the largest writer id, which includes the mark of a raised ballot. */
        keyed->is_outbid = rf_ballot_is_raised(answer->row.version) &&
                           rf_ballot_compare(answer->row.version, slot->op.idem.ballot) > 0;
    }
}

static void note_accepted(struct rf_slot *slot, struct rf_replica *replica,
                          enum rf_store_status status)
{
    if (status == RF_STORE_PROMISED || status == RF_STORE_SEEN) {
        replica->promised = true; /* a late answer to PREPARE; the one to ACCEPT follows */
        return;
    }
    if (status == RF_STORE_NEWER) {
        return; /* late as well */
    }
    bool stored = status == RF_STORE_STORED;
    replica->state = stored ? RF_REPLICA_OK : RF_REPLICA_FAILED;
    replica->status = (uint8_t)status;
    replica->distrusted = !stored && status != RF_STORE_OVERTAKEN;
    rf_count(stored ? &slot->acks : &slot->as.keyed.refusals, replica);
}

static void on_answer(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *replica,
                      const struct rf_answer *answer)
{
    if (!answer->to_write || !answer->current || replica->state != RF_REPLICA_ASKED) {
        return;
    }
    rf_explain_answered(shard, slot, replica, answer);
    if (slot->as.keyed.round == RF_ROUND_RESTING) {
        return;
    }
    if (slot->as.keyed.round == RF_ROUND_PREPARING) {
        note_prepared(slot, replica, answer);
    } else {
        note_accepted(slot, replica, answer->status);
    }
    advance(shard, slot);
}

static void on_broken(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *replica)
{
    struct rf_keyed *keyed = &slot->as.keyed;
    replica->state = RF_REPLICA_FAILED;
    replica->status = RF_STORE_FAILED;
    if (keyed->round != RF_ROUND_RESTING) {
        if (keyed->round == RF_ROUND_ACCEPTING) {
            rf_count(&keyed->refusals, replica);
        }
        advance(shard, slot);
    }
}

static void on_timer(struct rf_shard *shard, struct rf_slot *slot)
{
    if (slot->as.keyed.round == RF_ROUND_RESTING) {
        next_try(shard, slot);
    } else {
        ask_spares(shard, slot);
    }
}

/* No version is decided, so that there is nothing to leave hints for. */
static void on_deadline(struct rf_shard *shard, struct rf_slot *slot)
{
    shard->stats.timeouts++;
    fail(shard, slot, RF_REPLICA_TIMEOUT);
}

/* Nothing to give up: it never waits for late replicas. */
const struct rf_slot_ops rf_keyed_ops = {.start = start,
                                         .answer = on_answer,
                                         .broken = on_broken,
                                         .timer = on_timer,
                                         .deadline = on_deadline};
