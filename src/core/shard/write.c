/* The coordinator of a write or delete: stamp, send to all N at once, answer at W acknowledgements, leave hints for replicas
 * that missed it.
 *
 * A write must get a version above all writes that were acknowledged before it began (D7). No read may see it under two
 * versions. If all replicas are reachable, each stores the first stamp or refuses it (REFUSE_IF_NEWER); after
 * enough refusals the coordinator stamps again (MERGE). With a replica missing, refusals could leave open whether a read has
 * shown the first stamp. So the coordinator then asks for newer versions first (COMPARE), and lets the replicas store the
 * row afterwards (MERGE). These modes are enum rf_apply_mode in store_api/store_op.h. */
#include "core/shard/ask.h"
#include "core/shard/hints.h"
#include "core/shard/requests.h"

/* ---- The version ---------------------------------------------------------------------------- */

/* Absolute expiry, fixed once (S34): the version's time + ttl. */
static uint64_t expiry_of(const struct rf_slot *slot, uint64_t version_ms)
{
    const struct rf_client_op *op = &slot->op;
    uint64_t ttl_ms = op->ttl_s != 0 ? op->ttl_s * 1000 : slot->table->default_ttl_ms;
    uint64_t max_ms = slot->table->max_ttl_ms;
    if (op->kind == RF_CLIENT_DELETE) {
        return 0;
    }
    if (op->expiry_ms != 0) {
        uint64_t latest_ms = max_ms != 0 ? version_ms + max_ms : RF_NEVER_EXPIRES;
        uint64_t expiry_ms = op->expiry_ms < latest_ms ? op->expiry_ms : latest_ms;
        return expiry_ms == RF_NEVER_EXPIRES ? 0 : expiry_ms;
    }
    if (max_ms != 0 && (ttl_ms == 0 || ttl_ms > max_ms)) {
        ttl_ms = max_ms;
    }
    return ttl_ms == 0 ? 0 : version_ms + ttl_ms;
}

void rf_write_stamp(const struct rf_shard *shard, struct rf_slot *slot, struct rf_version version)
{
    struct rf_row *row = &slot->op.row;
    uint64_t       time_ms = rf_hlc_ms(version.hlc);
    rf_assert(version.hlc != 0);
    /* If the version is ahead of this node's clock, the time to live counts from the clock. That needs a clock that was
     * compared with other members: one that is behind would make the item expire at once. */
    if (slot->op.timestamp_ms == 0 && !rf_op_is_stamped(&slot->op) &&
        version.hlc > shard->clock.last && shard->clock_verdict.compared) {
        time_ms = rf_hlc_ms(shard->clock.last);
    }
    row->version = version;
    row->flags = slot->op.kind == RF_CLIENT_DELETE ? RF_ROW_TOMBSTONE : 0;
    row->expiry_ms = expiry_of(slot, time_ms);
}

/* Gives the write its version. False: it waits for the clock. */
static bool stamp(struct rf_shard *shard, struct rf_slot *slot)
{
    struct rf_version version = {rf_hlc_make(slot->op.timestamp_ms, 0), 0};
    if (slot->op.timestamp_ms == 0) {
        if (!rf_stamp_next(shard, slot, &version)) {
            return false;
        }
        version = rf_stamp_above(shard, version, slot->as.write.newest_hlc);
    }
    rf_write_stamp(shard, slot, version);
    return true;
}

/* ---- What answers prove --------------------------------------------------------------------- */

/* Do reads of this table promise an order that a second stamp must not break? With quorums below a majority they may
 * go back in time anyhow, while a write is under way. */
static bool is_ordered_among(const struct rf_table *table, uint32_t group, uint32_t n)
{
    return table->read_repair_confirm && 2 * table->side[group].write_quorum > n &&
           2 * table->side[group].read_quorum > n;
}

static bool is_ordered(const struct rf_slot *slot)
{
    return is_ordered_among(slot->table, 0, slot->size.in[0]) ||
           (slot->size.in[1] != 0 && is_ordered_among(slot->table, 1, slot->size.in[1]));
}

bool rf_table_takes_stamps(const struct rf_table *table)
{
    return !table->keeps_siblings && is_ordered_among(table, 0, table->side[0].n_serving) &&
           (table->side[1].serving == NULL || is_ordered_among(table, 1, table->side[1].n_serving));
}

/* Can a strong read have shown the first stamp? Only if rf_shown_by replicas may hold it, among the owners before a change or
 * among those after it. A replica that was not asked, is full or finds the stamp too old did not get it from this node. But a strong
 * read that found the stamp elsewhere may have written it there. */
static bool may_be_shown(const struct rf_slot *slot)
{
    struct rf_counts may_hold = {{0, 0}};
    struct rf_counts needed = rf_quorum(slot, rf_shown_by);
    bool             from_us = slot->resent;
    for (uint32_t r = 0; r < slot->n; r++) {
        const struct rf_replica *replica = &slot->replicas[r];
        bool                     by_repair = replica->state == RF_REPLICA_DOWN || replica->refused;
        if (by_repair || slot->resent || replica->state != RF_REPLICA_NEWER) {
            rf_count(&may_hold, replica);
            from_us = from_us || !by_repair;
        }
    }
    return from_us && (may_hold.in[0] >= needed.in[0] ||
                       (needed.in[1] != 0 && may_hold.in[1] >= needed.in[1]));
}

/* Are any replicas that suffice for a strong read to show a stamp also enough to acknowledge it? Not if W > R, and not while
 * owners or quorums change: a read may then go by one side of the change, and the write needs both. */
static bool is_acknowledged_if_shown(const struct rf_slot *slot)
{
    struct rf_counts shown = rf_quorum(slot, rf_shown_by);
    bool             alike =
        slot->size.in[1] == 0 || (slot->size.in[1] == slot->n && shown.in[1] == shown.in[0] &&
                                  slot->table->side[1].write_quorum <= shown.in[1]);
    return alike && slot->size.in[0] == slot->n && slot->table->side[0].write_quorum <= shown.in[0];
}

/* May replicas store the first stamp without a round of comparison? They may if their answers will prove whether a read can
 * have seen a refused stamp. The answers cannot prove that while owners change or are about to, or while a replica is down,
 * not yet reached or unable to take the write. */
bool rf_write_may_store_at_once(const struct rf_shard *shard, const struct rf_slot *slot)
{
    bool all_there =
        is_acknowledged_if_shown(slot) && shard->now.mono_us >= shard->changes_until_us;
    for (uint32_t r = 0; r < slot->n && all_there; r++) {
        const struct rf_replica *replica = &slot->replicas[r];
        const struct rf_peer    *peer = rf_peer_of_replica(shard, replica);
        all_there = replica->state != RF_REPLICA_DOWN && peer != NULL &&
                    (peer->reached || replica->node == shard->config.node) &&
                    rf_peer_responds(shard, peer) && rf_peer_takes(peer, slot->op.kind);
    }
    return all_there;
}

/* Returns how many replicas must compare the stamp with their rows. With ordered reads, the next stamp is then above every
 * version that was acknowledged, or shown by a strong read, before this write began. Otherwise it is above every
 * acknowledged version. If 2W <= N, nothing is promised, and one answer is enough. */
static uint32_t compared_by(const struct rf_table *table, uint32_t group, uint32_t n)
{
    uint32_t quorum = table->side[group].write_quorum;
    quorum = quorum < n ? quorum : n;
    uint32_t answers = is_ordered_among(table, group, n) ? rf_informed(table, group, n)
                       : 2 * quorum > n                  ? rf_meeting(n, quorum)
                                                         : 1;
    rf_assert(answers >= 1 && answers <= n);
    return answers;
}

static bool has_refusals(const struct rf_slot *slot)
{
    return slot->as.write.refusals.in[0] + slot->as.write.refusals.in[1] != 0;
}

static bool is_compared(const struct rf_slot *slot)
{
    return rf_reach(rf_sum(slot->acks, slot->as.write.refusals), rf_quorum(slot, compared_by));
}

static uint32_t write_quorum(const struct rf_table *table, uint32_t group, uint32_t n)
{
    return n == 0 ? 0 : table->side[group].write_quorum;
}

/* Has the write succeeded? Once W replicas have acknowledged it, a replica that refused it because of a newer version
 * counts, too. This matters only when the client has asked for more than W. */
static bool enough(const struct rf_slot *slot)
{
    bool by_quorum = rf_reach(slot->acks, rf_quorum(slot, write_quorum));
    return rf_reach(by_quorum ? rf_sum(slot->acks, slot->as.write.refusals) : slot->acks,
                    slot->needed);
}

/* ---- Sending -------------------------------------------------------------------------------- */

void rf_write_send(struct rf_shard *shard, struct rf_slot *slot, enum rf_apply_mode mode)
{
    slot->acks = (struct rf_counts){{0, 0}};
    slot->as.write = (struct rf_write){.mode = (uint8_t)mode};
    slot->storing = slot->storing || mode != RF_APPLY_COMPARE;
    slot->may_apply = slot->may_apply || slot->storing;
    for (uint32_t r = 0; r < slot->n; r++) {
        struct rf_replica *replica = &slot->replicas[r];
        if (replica->state != RF_REPLICA_DOWN) {
            replica->state = RF_REPLICA_ASKED;
            replica->status = 0;
            replica->refused = false;
            rf_ask_write(shard, slot, replica, &slot->op.row, mode);
        }
    }
}

static void start(struct rf_shard *shard, struct rf_slot *slot)
{
    if (slot->op.kind == RF_CLIENT_RESTORE) {
        rf_write_send(shard, slot, RF_APPLY_MERGE);
        return;
    }
    if (!stamp(shard, slot)) {
        return;
    }
    /* A client-stamped write is the same write wherever it is retried, and a second stamp is above all that
     * was acknowledged before this write began: neither is refused. Were a second stamp refused, two
     * coordinators that each store their own first could overtake each other for ever. */
    bool first = slot->op.timestamp_ms == 0 && slot->attempt == 0;
    rf_write_send(shard, slot,
                  !first ? RF_APPLY_MERGE
                  : is_ordered(slot) && !rf_write_may_store_at_once(shard, slot)
                      ? RF_APPLY_COMPARE
                      : RF_APPLY_REFUSE_IF_NEWER);
}

/* Starts the write again after replicas had another map. If a replica may have stored the row, it keeps its version:
 * with a second stamp the write could take effect twice. If replicas now know a newer version, the outcome may be
 * unknown. */
static void start_again(struct rf_shard *shard, struct rf_slot *slot)
{
    if (slot->resent) {
        rf_write_send(shard, slot, (enum rf_apply_mode)slot->as.write.mode);
    } else {
        slot->storing = false;
        slot->may_apply = false;
        slot->attempt = 0; /* start() then sends a first stamp, which replicas may refuse */
        start(shard, slot);
    }
}

/* Replicas know newer versions: stamps above them and sends again, so that an acknowledged write is never silently
 * older than one acknowledged before it began (D7). What is newer after that is concurrent with this write, and may
 * win. */
static void restamp(struct rf_shard *shard, struct rf_slot *slot)
{
    rf_assert(slot->op.timestamp_ms == 0 && !rf_op_may_have_applied(&slot->op));
    rf_hlc_observe(&shard->clock, slot->as.write.newest_hlc, shard->now.wall_ms);
    shard->stats.restamps++;
    slot->tries = (uint8_t)(slot->tries + slot->storing);
    slot->attempt++;
    start(shard, slot);
}

void rf_write_decided(struct rf_shard *shard, struct rf_slot *slot)
{
    rf_assert((rf_op_may_have_applied(&slot->op) || slot->table->keeps_siblings) &&
              rf_row_exists(&slot->op.row));
    slot->ops = &rf_write_ops;
    slot->attempt++;
    rf_write_send(shard, slot, RF_APPLY_MERGE);
}

/* ---- From answer to answer ------------------------------------------------------------------ */

/* May a replica have stored the row? One that refused has not; one whose link broke may have. The answers to this stamp
 * prove nothing about an earlier stamp. In a table with siblings, the owner that made the row has it already. */
static bool may_be_stored(const struct rf_slot *slot)
{
    bool may = slot->tries != 0 || slot->resent || slot->dot.hlc != 0;
    for (uint32_t r = 0; r < slot->n && !may; r++) {
        const struct rf_replica *replica = &slot->replicas[r];
        may = replica->state != RF_REPLICA_NEWER && replica->state != RF_REPLICA_DOWN &&
              !replica->refused && replica->status != RF_STORE_BUSY;
    }
    return may;
}

/* Answers the client with an error: the write got too few acknowledgements, or no stamp. */
static void fail(struct rf_shard *shard, struct rf_slot *slot)
{
    bool no_clock = slot->state == RF_SLOT_WAIT_CLOCK && rf_shard_clock(shard) != RF_CLOCK_RIGHT;
    bool busy = false;
    for (uint32_t r = 0; r < slot->n; r++) {
        busy = busy || slot->replicas[r].status == RF_STORE_BUSY;
    }
    bool comparing = slot->as.write.mode == RF_APPLY_COMPARE;
    bool unsure = rf_op_is_stamped(&slot->op) && has_refusals(slot);
    bool few = comparing && !unsure && !rf_slot_has(slot, RF_REPLICA_ASKED);
    bool too_old = slot->op.timestamp_ms != 0 && rf_slot_is_refused(slot, RF_STORE_TOO_OLD);
    struct rf_counts compared = rf_sum(slot->acks, slot->as.write.refusals);
    rf_assert(rf_reach(slot->size, compared));
    if (few) { /* too few replicas have compared: the error reports the counts of the comparison */
        slot->needed = rf_slot_is_weak(slot) ? slot->needed : rf_quorum(slot, compared_by);
        slot->acks = compared;
    } else if (comparing) {
        slot->acks = (struct rf_counts){{0, 0}}; /* the answers so far acknowledge nothing */
    }
    shard->stats.quorum_failures += few;
    shard->stats.stamped_unsure += unsure;
    shard->stats.restamps_unsure += !unsure && slot->storing && has_refusals(slot);
    slot->may_apply = rf_op_may_have_applied(&slot->op) || (slot->may_apply && may_be_stored(slot));
    bool no_room =
        rf_slot_found_no_room(slot) && !may_be_stored(slot) && !rf_op_is_conditional(&slot->op);
    rf_slot_reply(shard, slot,
                  no_clock || rf_slot_is_refused(slot, RF_STORE_AHEAD) ? RF_CLOCK_OFFSET
                  : too_old                                            ? RF_TIMESTAMP_TOO_OLD
                  : no_room                                            ? RF_DISK_RESERVE
                  : busy                                               ? RF_OVERLOADED
                  : few                                                ? RF_QUORUM_UNAVAILABLE
                                                                       : RF_REPLICA_TIMEOUT,
                  NULL);
}

#define OTHERS_WAIT_US 10000u

bool rf_write_waits(struct rf_shard *shard, struct rf_slot *slot)
{
    if (!rf_slot_has(slot, RF_REPLICA_ASKED)) {
        return false;
    }
    if (slot->rests_until_us == 0) {
        slot->rests_until_us = shard->now.mono_us + OTHERS_WAIT_US;
        return rf_slot_wait(shard, slot, OTHERS_WAIT_US);
    }
    return shard->now.mono_us < slot->rests_until_us;
}

/* A client that asks for fewer acknowledgements than the comparison needs gives up the order of writes. Its write goes on with as
 * many answers as it has asked for, unless the others come soon. */
static bool is_compared_enough(struct rf_shard *shard, struct rf_slot *slot)
{
    return is_compared(slot) ||
           (rf_slot_is_weak(slot) &&
            rf_reach(rf_sum(slot->acks, slot->as.write.refusals), slot->needed) &&
            !rf_write_waits(shard, slot));
}

/* No replica has stored anything. Goes on when enough of them have compared. */
static void advance_comparing(struct rf_shard *shard, struct rf_slot *slot)
{
    bool compared = is_compared_enough(shard, slot);
    slot->rests_until_us = compared ? 0 : slot->rests_until_us;
    if (compared && has_refusals(slot)) {
        restamp(shard, slot);
    } else if (compared) {
        slot->attempt++;
        rf_write_send(shard, slot, RF_APPLY_MERGE);
    } else if (!rf_slot_start_again(shard, slot) && !rf_slot_has(slot, RF_REPLICA_ASKED)) {
        fail(shard, slot);
        rf_slot_release(shard, slot);
    }
}

/* May a refused write be stamped again? Not while a strong read may have shown the first stamp: another write may have
 * taken its place since, and under the second stamp this one would be in effect again. Then it waits for further
 * answers; without them its outcome is unknown. */
static bool must_restamp(const struct rf_slot *slot)
{
    return slot->state == RF_SLOT_RUNNING && has_refusals(slot) && !enough(slot) &&
           is_compared(slot) && (!is_ordered(slot) || !may_be_shown(slot));
}

/* Decides after each answer, broken link and timer what follows: a new stamp, the client's answer, a new start with another map, or
 * waiting. The slot stays after the client's answer until all replicas have answered; then those that failed get hints. */
static void advance(struct rf_shard *shard, struct rf_slot *slot)
{
    if (slot->as.write.mode == RF_APPLY_COMPARE) {
        advance_comparing(shard, slot);
        return;
    }
    if (must_restamp(slot)) {
        restamp(shard, slot);
        return;
    }
    if (slot->state == RF_SLOT_RUNNING && enough(slot)) {
        struct rf_row stamp_only = {.version = slot->op.row.version,
                                    .expiry_ms = slot->op.row.expiry_ms,
                                    .flags = slot->op.row.flags};
        rf_slot_reply(shard, slot, slot->yields ? RF_PRECONDITION_FAILED : RF_OK,
                      slot->table->keeps_siblings ? &slot->op.row : &stamp_only);
        rf_forward_write(shard, slot);
    }
    /* When the open answers show that no replica has stored the write, it can get a new stamp. */
    if (rf_slot_must_start_again(slot) && rf_write_waits(shard, slot)) {
        return;
    }
    if (rf_slot_must_start_again(slot)) {
        slot->resent = rf_op_may_have_applied(&slot->op) || may_be_stored(slot);
        (void)rf_slot_start_again(shard, slot);
        return;
    }
    if (rf_slot_has(slot, RF_REPLICA_ASKED)) {
        return;
    }
    if (slot->state == RF_SLOT_RUNNING) {
        fail(shard, slot);
    }
    rf_hints_leave(shard, slot, false);
}

void rf_write_succeed(struct rf_shard *shard, struct rf_slot *slot)
{
    rf_assert(slot->storing && enough(slot));
    slot->ops = &rf_write_ops;
    advance(shard, slot);
}

void rf_write_fail(struct rf_shard *shard, struct rf_slot *slot)
{
    slot->ops = &rf_write_ops;
    slot->attempt++;
    fail(shard, slot);
    rf_hints_leave(shard, slot, false);
}

void rf_write_note_answer(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *replica,
                          const struct rf_answer *answer)
{
    struct rf_write         *write = &slot->as.write;
    struct rf_version        version = answer->row.version;
    const struct rf_version *ours = &slot->op.row.version;
    bool                     comparing = write->mode == RF_APPLY_COMPARE;
    bool                     refusable = comparing || write->mode == RF_APPLY_REFUSE_IF_NEWER;
    bool                     other = version.hlc != ours->hlc || version.writer != ours->writer;
    /* After the client's answer, a replica with something newer has what it needs. Nobody refuses a row that is to be merged:
     * a replica that does has failed. */
    bool refuses = answer->status == RF_STORE_NEWER || answer->status == RF_STORE_UNSURE;
    bool newer = refuses && slot->state == RF_SLOT_RUNNING && refusable;
    bool ok = answer->status == (comparing ? RF_STORE_ABSENT : RF_STORE_STORED) ||
              (refuses ? slot->state != RF_SLOT_RUNNING
                       : rf_op_is_stamped(&slot->op) && rf_store_has_newer(answer->status));
    rf_explain_answered(shard, slot, replica, answer);
    replica->state = (uint8_t)(ok ? RF_REPLICA_OK : newer ? RF_REPLICA_NEWER : RF_REPLICA_FAILED);
    /* A replica with one of these answers gets the row by a later repair (core/control/repair/README.md), or by a hint after DIFFERS.
     * A replica that is starting also answers DIFFERS. An overloaded one (BUSY) has not refused, and gets a hint.
     * NEWER with our own stamp means that the stamp is too old (rule A4): no newer row keeps a repair out of that replica. */
    replica->refused = answer->status == RF_STORE_FULL || answer->status == RF_STORE_AHEAD ||
                       answer->status == RF_STORE_DIFFERS || answer->status == RF_STORE_TOO_OLD ||
                       answer->status == RF_STORE_NO_TABLE || (newer && !other);
    replica->status = (uint8_t)answer->status;
    if (ok || newer) {
        rf_count(ok ? &slot->acks : &write->refusals, replica);
    }
    if (newer && version.hlc > write->newest_hlc) {
        write->newest_hlc = version.hlc;
    }
    /* Asked to merge, a replica names another version only when that one wins. */
    bool names_winner = !slot->table->keeps_siblings &&
                        (slot->op.timestamp_ms != 0 || rf_op_may_have_applied(&slot->op));
    slot->superseded = slot->superseded || ((ok || newer) && other && names_winner);
}

static void on_answer(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *replica,
                      const struct rf_answer *answer)
{
    if (answer->to_write && answer->current && replica->state == RF_REPLICA_ASKED) {
        if (rf_op_needs_majority(&slot->op) && !rf_op_is_stamped(&slot->op) &&
            answer->status == RF_STORE_STORED) {
            rf_peer_stored(shard, slot, replica);
        }
        rf_write_note_answer(shard, slot, replica, answer);
        advance(shard, slot);
    }
}

static void on_broken(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *replica)
{
    replica->state = RF_REPLICA_FAILED;
    advance(shard, slot);
}

static void on_deadline(struct rf_shard *shard, struct rf_slot *slot)
{
    if (slot->state != RF_SLOT_ANSWERED) {
        shard->stats.timeouts++;
        fail(shard, slot);
    }
    if (rf_hints_keep_unacknowledged(shard, slot)) {
        rf_slot_release(shard, slot);
    } else {
        rf_hints_leave(shard, slot, false);
    }
}

static void give_up(struct rf_shard *shard, struct rf_slot *slot)
{
    rf_assert(slot->state == RF_SLOT_ANSWERED);
    if (rf_hints_keep_unacknowledged(shard, slot)) {
        rf_slot_release(shard, slot);
    } else {
        rf_hints_leave(shard, slot, true);
    }
}

const struct rf_slot_ops rf_write_ops = {.start = start,
                                         .start_again = start_again,
                                         .answer = on_answer,
                                         .broken = on_broken,
                                         .timer = advance,
                                         .deadline = on_deadline,
                                         .give_up = give_up,
                                         .hinted = rf_hints_on_answer};
