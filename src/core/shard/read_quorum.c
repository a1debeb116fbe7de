/* The coordinator of a strong read (S94-S106): all N are asked, R answers decide, stale replicas are repaired with the
 * winner's original version (D9).
 *
 * `start` asks the replicas. Every answer leads to `evaluate`: it finds the newest row (the winner), sends it to
 * replicas that have an older one, and replies to the client as soon as the read is `decided`.
 *
 * While owners change, both groups of them must decide. An arriving owner may have nothing yet, or a value that was deleted
 * since: its row never wins, and counts only when it equals the winner. When the decision lacks it, it gets the winner.
 *
 * In a table with siblings the winner is slot->joined, the join of all rows that came. It goes to every replica that
 * has not answered with exactly that. */
#include "base/hash.h"
#include "core/shard/ask.h"
#include "core/shard/requests.h"
#include "format/set.h"

/* ---- The winner ----------------------------------------------------------------------------- */

static bool has_answered(const struct rf_replica *replica)
{
    return replica->state == RF_REPLICA_OK || replica->state == RF_REPLICA_FETCHING ||
           replica->state == RF_REPLICA_REPAIRING || replica->state == RF_REPLICA_REPAIRED ||
           replica->state == RF_REPLICA_REPAIR_FAILED;
}

static uint64_t hash_of(const struct rf_replica *replica)
{
    return replica->value_hash != 0 ? replica->value_hash : rf_hash64(replica->row.value, 0);
}

static struct rf_row without_value(const struct rf_row *row)
{
    struct rf_row bare = *row;
    bare.value = rf_slice(NULL, 0);
    return bare;
}

static bool any_set(const struct rf_replica *a, const struct rf_replica *b)
{
    return ((a->row.flags | b->row.flags) & RF_ROW_SET) != 0;
}

/* The order of two answers. Where one of them is a digest, values of one version count as equal;
 * must_look_closer() finds them. Of two sets none is newer: they are equal, or differ. */
static int compare_answers(const struct rf_replica *a, const struct rf_replica *b)
{
    if (any_set(a, b)) {
        return rf_ballot_compare(a->row.version, b->row.version) != 0 || hash_of(a) != hash_of(b);
    }
    if (!a->digest && !b->digest) {
        return rf_row_compare(&a->row, &b->row);
    }
    struct rf_row bare_a = without_value(&a->row);
    struct rf_row bare_b = without_value(&b->row);
    return rf_row_compare(&bare_a, &bare_b);
}

/* Must whole rows be compared? Writes that clients have stamped can have one version and two values: only the values
 * decide then. And sets that differ must be joined. */
static bool must_look_closer(const struct rf_replica *a, const struct rf_replica *b)
{
    if (any_set(a, b)) {
        return (a->digest || b->digest) && compare_answers(a, b) != 0;
    }
    bool bare = ((a->row.flags | b->row.flags) & (RF_ROW_TOMBSTONE | RF_ROW_MARKER)) != 0;
    return (a->digest || b->digest) && !bare && compare_answers(a, b) == 0 &&
           hash_of(a) != hash_of(b);
}

/* The replica with the newest row of all answers, a whole row before a digest; NULL when every
 * answer was "absent". */
static struct rf_replica *winner_of(struct rf_slot *slot)
{
    struct rf_replica *winner = rf_row_exists(&slot->joined.row) ? &slot->joined : NULL;
    if (winner != NULL) {
        return winner;
    }
    for (uint32_t r = 0; r < slot->n; r++) {
        struct rf_replica *replica = &slot->replicas[r];
        if (!has_answered(replica) || !rf_row_exists(&replica->row) || rf_is_arriving(replica)) {
            continue;
        }
        int order = winner == NULL ? 1 : compare_answers(replica, winner);
        if (order > 0 || (order == 0 && winner->digest && !replica->digest)) {
            winner = replica;
        }
    }
    return winner;
}

static bool holds(const struct rf_replica *replica, const struct rf_replica *winner)
{
    if (replica->state == RF_REPLICA_REPAIRED || replica == winner) {
        return true;
    }
    if (winner == NULL || !rf_row_exists(&replica->row)) {
        return winner == NULL;
    }
    bool certain = !rf_is_arriving(replica) || !must_look_closer(replica, winner);
    return compare_answers(replica, winner) == 0 && certain;
}

/* Asks a replica that gave a digest for the whole row; its digest goes on counting as its answer. */
static void fetch(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *replica)
{
    if (replica->digest && replica->state == RF_REPLICA_OK) {
        replica->state = RF_REPLICA_FETCHING;
        shard->stats.fetches++;
        rf_ask_read(shard, slot, replica, false);
    }
}

/* Returns whether the winner is certain and its whole row is here. If not, fetches the rows of which only digests have
 * come. */
static bool have_whole(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *winner)
{
    bool whole = !winner->digest;
    for (uint32_t r = 0; r < slot->n; r++) {
        struct rf_replica *replica = &slot->replicas[r];
        if (has_answered(replica) && rf_row_exists(&replica->row) && !rf_is_arriving(replica) &&
            must_look_closer(replica, winner)) {
            fetch(shard, slot, replica);
            fetch(shard, slot, winner);
            whole = false;
        }
    }
    if (winner->digest) {
        fetch(shard, slot, winner);
    }
    return whole;
}

static bool is_stale(const struct rf_replica *replica, const struct rf_replica *winner)
{
    return replica->state == RF_REPLICA_OK && !holds(replica, winner);
}

/* Writes the winner to the replicas whose answer differs from it: with `arriving` to the arriving owners, else to the
 * others. False: there was none. */
static bool repair_stale(struct rf_shard *shard, struct rf_slot *slot,
                         const struct rf_replica *winner, bool arriving)
{
    bool any = false;
    for (uint32_t r = 0; winner != NULL && r < slot->n; r++) {
        struct rf_replica *replica = &slot->replicas[r];
        rf_assert(!winner->digest && rf_row_exists(&winner->row));
        if (is_stale(replica, winner) && rf_is_arriving(replica) == arriving) {
            replica->state = RF_REPLICA_REPAIRING;
            shard->stats.read_repairs++;
            rf_ask_write(shard, slot, replica, &winner->row, RF_APPLY_REPAIR);
            any = true;
        }
    }
    return any;
}

/* If a late answer has changed the winner, replicas that were repaired with the former winner are stale again. `before`
 * is a copy of the former winner, `after` is the present one. */
static void reopen_repairs(struct rf_slot *slot, const struct rf_replica *before,
                           const struct rf_replica *after)
{
    if (after == NULL || (rf_row_exists(&before->row) && compare_answers(before, after) == 0 &&
                          !must_look_closer(before, after))) {
        return;
    }
    slot->attempt++;
    for (uint32_t r = 0; r < slot->n; r++) {
        struct rf_replica *replica = &slot->replicas[r];
        if (replica->state == RF_REPLICA_REPAIRING || replica->state == RF_REPLICA_REPAIRED) {
            replica->state = RF_REPLICA_OK;
        }
    }
}

struct tally {
    struct rf_counts answers;
    struct rf_counts holders; /* answers that agree with the winner, and finished repairs */
};

static struct tally count_answers(const struct rf_slot *slot, const struct rf_replica *winner)
{
    struct tally tally = {{{0, 0}}, {{0, 0}}};
    for (uint32_t r = 0; r < slot->n; r++) {
        const struct rf_replica *replica = &slot->replicas[r];
        if (has_answered(replica)) {
            rf_count(&tally.answers, replica);
            if (replica->state != RF_REPLICA_REPAIRING && holds(replica, winner)) {
                rf_count(&tally.holders, replica);
            }
        }
    }
    rf_assert(rf_reach(tally.answers, tally.holders) && rf_reach(slot->size, tally.answers));
    return tally;
}

/* May the client have its answer? D9: R answers that agree suffice when R >= N - W + 1; else so many replicas must
 * hold the winner that no later strong read can miss it, and no later write can get a lower version. */
static bool has_decided(const struct rf_slot *slot, const struct tally *tally, uint32_t group)
{
    const struct rf_table *table = slot->table;
    uint32_t               n = slot->size.in[group];
    uint32_t               needed = slot->needed.in[group];
    if (tally->answers.in[group] < needed ||
        (rf_op_is_conditional(&slot->op) && tally->holders.in[group] <= n / 2)) {
        return false;
    }
    bool agree = tally->holders.in[group] == tally->answers.in[group];
    if (agree && needed + table->side[group].write_quorum > n) {
        return true;
    }
    if (!table->read_repair_confirm || needed < table->side[group].read_quorum) {
        return true;
    }
    return tally->holders.in[group] >= rf_shown_by(table, group, n);
}

static bool decided(const struct rf_slot *slot, const struct tally *tally)
{
    return has_decided(slot, tally, 0) && (slot->size.in[1] == 0 || has_decided(slot, tally, 1));
}

/* Repairs what is stale and answers the client, as far as the answers allow. */
static void advance(struct rf_shard *shard, struct rf_slot *slot)
{
    struct rf_replica *winner = winner_of(slot);
    struct tally       tally = count_answers(slot, winner);
    slot->acks = tally.answers;
    if (!rf_reach(tally.answers, slot->needed) ||
        (winner != NULL && !have_whole(shard, slot, winner))) {
        return;
    }
    if (repair_stale(shard, slot, winner, false)) {
        tally = count_answers(slot, winner);
    }
    if (slot->state != RF_SLOT_RUNNING) {
        return;
    }
    if (!decided(slot, &tally)) {
        (void)repair_stale(shard, slot, winner, true);
    } else {
        rf_read_reply(shard, slot, winner == NULL ? NULL : &winner->row);
    }
}

/* May a replica still answer, to a question or to a repair? */
static bool any_waits(const struct rf_slot *slot)
{
    for (uint32_t r = 0; r < slot->n; r++) {
        if (rf_replica_waits(&slot->replicas[r])) {
            return true;
        }
    }
    return false;
}

/* Have both answered with the same row, or both with none? Keeps the hashes that it needs. */
static bool is_same(struct rf_replica *a, struct rf_replica *b)
{
    if (a->row.version.hlc != b->row.version.hlc ||
        a->row.version.writer != b->row.version.writer || a->row.expiry_ms != b->row.expiry_ms ||
        a->row.flags != b->row.flags) {
        return false;
    }
    if (!a->digest && !b->digest) {
        return rf_slice_eq(a->row.value, b->row.value);
    }
    a->value_hash = hash_of(a);
    b->value_hash = hash_of(b);
    return a->value_hash == b->value_hash;
}

/* Does what `advance` would do, in one pass, for nearly all reads: those whose answers are all the same, with a whole row among them.
 * False: this is no such read, and nothing was done. */
static bool advance_equal(struct rf_shard *shard, struct rf_slot *slot)
{
    struct rf_replica *winner = NULL;
    struct rf_counts   answers = {{0, 0}};
    for (struct rf_replica *replica = slot->replicas; replica < slot->replicas + slot->n;
         replica++) {
        if (replica->state == RF_REPLICA_ASKED || replica->state == RF_REPLICA_DOWN) {
            continue;
        }
        if (replica->state != RF_REPLICA_OK || rf_is_arriving(replica) ||
            (winner != NULL && !is_same(winner, replica))) {
            return false;
        }
        winner = winner == NULL || winner->digest ? replica : winner;
        rf_count(&answers, replica);
    }
    if (winner == NULL || winner->digest || rf_row_exists(&slot->joined.row)) {
        return false;
    }
    slot->acks = answers;
    if (slot->state == RF_SLOT_RUNNING && rf_reach(answers, slot->needed) &&
        decided(slot, &(struct tally){answers, answers})) {
        rf_read_reply(shard, slot, rf_row_exists(&winner->row) ? &winner->row : NULL);
    }
    return true;
}

static void evaluate(struct rf_shard *shard, struct rf_slot *slot)
{
    if (!advance_equal(shard, slot)) {
        advance(shard, slot);
    }
    if (rf_slot_start_again(shard, slot) || any_waits(slot)) {
        return;
    }
    if (slot->state == RF_SLOT_RUNNING) {
        struct tally tally = count_answers(slot, winner_of(slot));
        bool         few = !rf_reach(tally.answers, slot->needed);
        shard->stats.quorum_failures += few;
        rf_slot_reply(shard, slot,
                      few ? rf_read_failure(slot, tally.answers, slot->needed) : RF_REPLICA_TIMEOUT,
                      NULL);
    }
    rf_slot_release(shard, slot);
}

/* ---- Events ------------------------------------------------------------------------------- */

/* D11: one whole row from the best replica, digests from the others. */
static void start(struct rf_shard *shard, struct rf_slot *slot)
{
    const struct rf_replica *best = rf_peer_choose(shard, slot);
    for (uint32_t r = 0; r < slot->n; r++) {
        struct rf_replica *replica = &slot->replicas[r];
        if (replica->state == RF_REPLICA_UNASKED) {
            replica->state = RF_REPLICA_ASKED;
            rf_ask_read(shard, slot, replica, replica != best);
        }
    }
}

/* Notes an answer; a whole row takes the place of its digest. */
static void note_answer(struct rf_slot *slot, struct rf_replica *replica,
                        const struct rf_answer *answer)
{
    bool usable = answer->status == RF_STORE_FOUND || answer->status == RF_STORE_ABSENT;
    rf_blob_drop(replica->row.blob);
    replica->row = (struct rf_row){0};
    replica->digest = false;
    replica->value_hash = 0;
    replica->state = usable ? RF_REPLICA_OK : RF_REPLICA_FAILED;
    replica->status = (uint8_t)answer->status;
    bool joins = answer->status == RF_STORE_FOUND && slot->table->keeps_siblings &&
                 !answer->digest && !rf_is_arriving(replica);
    if (joins && !rf_slot_join(slot, &answer->row)) {
        replica->state = RF_REPLICA_FAILED;
    } else if (answer->status == RF_STORE_FOUND) {
        replica->row = answer->row;
        replica->digest = answer->digest;
        replica->value_hash = joins ? rf_hash64(answer->row.value, 0) : answer->value_hash;
        rf_blob_take(answer->row.blob);
    }
}

/* Notes an answer that may change the winner with which replicas were repaired. */
static void note_answer_after_repairs(struct rf_slot *slot, struct rf_replica *replica,
                                      const struct rf_answer *answer)
{
    const struct rf_replica *winner = winner_of(slot);
    struct rf_replica        before = {0};
    if (winner != NULL) {
        before = *winner;
        rf_blob_take(before.row.blob);
    }
    note_answer(slot, replica, answer);
    reopen_repairs(slot, &before, winner_of(slot));
    rf_blob_drop(before.row.blob);
}

static void on_row(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *replica,
                   const struct rf_answer *answer)
{
    rf_peer_answered_read(shard, replica, true);
    rf_explain_answered(shard, slot, replica, answer);
    if (rf_slot_has(slot, RF_REPLICA_REPAIRING) || rf_slot_has(slot, RF_REPLICA_REPAIRED)) {
        note_answer_after_repairs(slot, replica, answer);
    } else {
        note_answer(slot, replica, answer);
    }
    evaluate(shard, slot);
}

/* Handles the answer to a repair. A replica that has got a newer row meanwhile may never have held the winner, so it
 * does not count as a holder, and its new row is fetched. Two cases need no fetch: a joined set contains the winner, and
 * the row of an arriving owner never wins. */
static void on_repaired(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *replica,
                        const struct rf_answer *answer)
{
    rf_assert(winner_of(slot) != NULL);
    const struct rf_version *winner = &winner_of(slot)->row.version;
    const struct rf_version *held = &answer->row.version;
    bool                     other = held->hlc != winner->hlc || held->writer != winner->writer;
    if (answer->status == RF_STORE_STORED && other && !slot->table->keeps_siblings &&
        !rf_is_arriving(replica)) {
        replica->state = RF_REPLICA_FETCHING;
        shard->stats.fetches++;
        rf_ask_read(shard, slot, replica, false);
        return;
    }
    /* An owner in another region can be arriving only for this coordinator, and then refuses old rows. With a newer one it needs none. */
    bool needs_none = answer->status == RF_STORE_TOO_OLD && rf_is_arriving(replica) &&
                      !slot->table->keeps_siblings && replica->row.version.hlc > winner->hlc;
    replica->state = answer->status == RF_STORE_STORED || needs_none ? RF_REPLICA_REPAIRED
                                                                     : RF_REPLICA_REPAIR_FAILED;
    evaluate(shard, slot);
}

/* An acknowledgement of the repair with a former winner is void. */
static void on_answer(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *replica,
                      const struct rf_answer *answer)
{
    bool asked = replica->state == RF_REPLICA_ASKED || replica->state == RF_REPLICA_FETCHING;
    if (!answer->to_write && asked) {
        on_row(shard, slot, replica, answer);
    } else if (answer->to_write && answer->current && replica->state == RF_REPLICA_REPAIRING) {
        on_repaired(shard, slot, replica, answer);
    }
}

static void on_broken(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *replica)
{
    rf_peer_answered_read(shard, replica, false);
    replica->state =
        replica->state == RF_REPLICA_REPAIRING ? RF_REPLICA_REPAIR_FAILED : RF_REPLICA_FAILED;
    evaluate(shard, slot);
}

const struct rf_slot_ops rf_read_quorum_ops = {.start = start,
                                               .answer = on_answer,
                                               .broken = on_broken,
                                               .deadline = rf_slot_end_late,
                                               .give_up = rf_slot_end_late};
