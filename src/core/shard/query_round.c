/* The coordinator of a round of an index query (core/queries.md). It asks the replicas to scan their index, and replies with the union of their
 * results as soon as every token range has a read quorum of them. So the union names every item whose write was acknowledged before.
 *
 * If all ranges in question have the same owners, as for a key group, the round is *narrow*: it asks as many replicas as it needs, and the others
 * after a failure or a while. A *wide* round has a replica for each member, and asks all owners. */
#include "base/mem.h"
#include "core/shard/ask.h"
#include "core/shard/requests.h"
#include "format/index.h"

#define ASKS_MAX (3u * RF_REPLICAS_MAX) /* for one event; a step of the machine has no more room */
#define PATIENCE_US 20000u              /* before a narrow round asks all replicas */

static bool is_wide(const struct rf_slot *slot)
{
    return slot->replicas != slot->few;
}

static struct rf_index_result result_of(const struct rf_replica *replica)
{
    return rf_index_result_open(rf_slice(replica->row.blob->data, replica->row.blob->size));
}

/* ---- Owners --------------------------------------------------------------------------------- */

static bool stays_near(const struct rf_slot *slot)
{
    return slot->op.list.is_eventual && !slot->looks_far;
}

static void find_owners(const struct rf_slot *slot, uint32_t position, struct rf_owners *ret_owners)
{
    (stays_near(slot) ? rf_view_near : rf_view_serving)(slot->table, position, ret_owners);
    if (slot->op.list.is_eventual) { /* an arriving owner may lack the rows */
        ret_owners->n = ret_owners->n_before;
        memset(ret_owners->groups, RF_OWNER_BEFORE, ret_owners->n);
    }
}

/* Gives the slot a replica for each member. Those that own a range are to be asked. Returns false if out of memory. */
static bool widen(const struct rf_shard *shard, struct rf_slot *slot)
{
    const struct rf_ring  *ring = slot->view->ring;
    struct rf_query_round *round = &slot->as.query;
    struct rf_replica     *replicas = RF_NEW_ARRAY(struct rf_replica, ring->n_members);
    struct rf_owners       owners;
    rf_assert(slot->view == shard->view);
    if (replicas == NULL) {
        return false;
    }
    for (uint32_t member = 0; member < ring->n_members; member++) {
        replicas[member].node = ring->members[member].node;
        replicas[member].member = (uint16_t)member;
        replicas[member].state = RF_REPLICA_SPARE; /* it owns nothing, and is never asked */
    }
    round->n_owners = 0;
    for (uint32_t at = 0; at < ring->n_tokens && round->n_owners < ring->n_owners; at++) {
        find_owners(slot, at, &owners);
        for (uint32_t i = 0; i < owners.n; i++) {
            struct rf_replica    *replica = &replicas[owners.members[i]];
            const struct rf_peer *peer = &shard->peers.list[owners.members[i]];
            if (replica->state == RF_REPLICA_SPARE) {
                bool is_down = peer->dead || !rf_circuit_passes(&peer->circuit, shard->now.mono_us);
                replica->state = is_down ? RF_REPLICA_DOWN : RF_REPLICA_UNASKED;
                round->n_owners++;
            }
        }
    }
    slot->replicas = replicas;
    slot->n = (uint16_t)ring->n_members;
    return true;
}

/* ---- Quorums -------------------------------------------------------------------------------- */

/* Has the replica answered for all tokens from `first` to `last`, which may wrap around? */
static bool covers(const struct rf_replica *replica, struct rf_span range)
{
    if (replica->state != RF_REPLICA_OK || !replica->more) {
        return replica->state == RF_REPLICA_OK;
    }
    struct rf_slice gaps = result_of(replica).gaps;
    for (uint32_t i = 0; i < gaps.size / RF_SPAN_SIZE; i++) {
        struct rf_span gap = rf_span_at(gaps, i);
        if (gap.first - range.first <= range.last - range.first ||
            range.first - gap.first <= gap.last - gap.first) {
            return false;
        }
    }
    return true;
}

/* What the owners of a token range have answered. */
struct tally {
    struct rf_counts covering, open;
    struct rf_counts size;
    bool             has_gap, is_lost, is_busy;
};

static void count_owner(struct tally *tally, const struct rf_replica *replica, uint8_t groups,
                        struct rf_span range)
{
    rf_count_groups(&tally->size, groups);
    if (covers(replica, range)) {
        rf_count_groups(&tally->covering, groups);
    } else if (replica->state == RF_REPLICA_ASKED || replica->state == RF_REPLICA_UNASKED) {
        rf_count_groups(&tally->open, groups);
    } else {
        tally->has_gap = tally->has_gap || replica->state == RF_REPLICA_OK;
        tally->is_lost = tally->is_lost || replica->status == RF_STORE_CANNOT_SAY;
        tally->is_busy = tally->is_busy || replica->status == RF_STORE_BUSY;
    }
}

/* Every range has as many owners as the one by which the slot was admitted. If no more of all owners are missing than each quorum can
 * spare, the ranges need not be walked. */
static bool has_nearly_all(const struct rf_slot *slot)
{
    uint32_t missing = slot->as.query.n_owners - slot->as.query.n_complete;
    return missing + slot->needed.in[0] <= slot->size.in[0] &&
           (slot->size.in[1] == 0 || missing + slot->needed.in[1] <= slot->size.in[1]);
}

/* Returns true if all ranges have their quorum. Otherwise ret_tally is that of the first range without one. */
static bool is_covered(struct rf_slot *slot, struct tally *ret_tally)
{
    const struct rf_ring  *ring = slot->view->ring;
    struct rf_query_round *round = &slot->as.query;
    struct rf_owners       owners;
    bool                   by_group = round->by_group;
    if (!by_group && has_nearly_all(slot)) {
        return true;
    }
    for (; round->position < (by_group ? 1 : ring->n_tokens); round->position++) {
        /* A position has the tokens from its predecessor's up to but excluding its own. */
        uint32_t       at = round->position;
        struct rf_span range = {ring->tokens[at == 0 ? ring->n_tokens - 1 : at - 1],
                                ring->tokens[at] - 1};
        *ret_tally = (struct tally){0};
        if (is_wide(slot)) {
            find_owners(slot, at, &owners);
            for (uint32_t i = 0; i < owners.n; i++) {
                count_owner(ret_tally, &slot->replicas[owners.members[i]], owners.groups[i], range);
            }
        }
        for (uint32_t r = 0; !is_wide(slot) && r < slot->n; r++) {
            count_owner(ret_tally, &slot->replicas[r], slot->replicas[r].groups,
                        by_group ? (struct rf_span){slot->token, slot->token} : range);
        }
        /* A member that takes another one's place has the same token, and an empty range. */
        bool is_empty = !by_group && at != 0 && ring->tokens[at - 1] == ring->tokens[at];
        if (!is_empty && !rf_reach(ret_tally->covering, slot->needed)) {
            return false;
        }
    }
    return true;
}

/* ---- The end -------------------------------------------------------------------------------- */

static void succeed(struct rf_shard *shard, struct rf_slot *slot)
{
    /* Results are joined in pairs, so that each entry is copied only log2(n) times. */
    struct rf_blob **results = RF_NEW_ARRAY(struct rf_blob *, slot->n);
    uint32_t         n = 0;
    for (uint32_t r = 0; results != NULL && r < slot->n; r++) {
        if (slot->replicas[r].state == RF_REPLICA_OK) {
            results[n++] = rf_blob_take(slot->replicas[r].row.blob);
        }
    }
    for (uint32_t step = 1; step < n; step *= 2) {
        for (uint32_t i = 0; i + step < n; i += 2 * step) {
            struct rf_blob *a = results[i], *b = results[i + step];
            results[i] = NULL;
            if (a != NULL && b != NULL) {
                struct rf_index_result first = rf_index_result_open(rf_slice(a->data, a->size));
                struct rf_index_result second = rf_index_result_open(rf_slice(b->data, b->size));
                results[i] = rf_index_results_join(&first, &second, false);
            }
            rf_blob_drop(a);
            rf_blob_drop(b);
        }
    }
    struct rf_row row = {.blob = n == 0 ? NULL : results[0]};
    row.value = row.blob == NULL ? row.value : rf_slice(row.blob->data, row.blob->size);
    rf_mem_free((void *)results);
    slot->acks = slot->needed;
    rf_slot_reply(shard, slot, row.blob == NULL ? RF_NO_MEMORY : RF_OK, &row);
    rf_blob_drop(row.blob);
    rf_slot_release(shard, slot);
}

static enum rf_rc failure_of(const struct rf_slot *slot, const struct tally *tally)
{
    uint8_t causes = tally->has_gap ? slot->as.query.causes : 0;
    return (causes & (RF_GAP_PLUGIN | RF_GAP_SKIPPED)) != 0 ? RF_INDEX_PLUGIN_FAILED
           : (causes & RF_GAP_BUILDING) != 0                ? RF_INDEX_BUILDING
           : causes != 0 || tally->is_lost                  ? RF_REPLICAS_REBUILDING
           : tally->is_busy                                 ? RF_OVERLOADED
                                                            : RF_QUORUM_UNAVAILABLE;
}

/* A range can no longer get its quorum. */
static void fail(struct rf_shard *shard, struct rf_slot *slot, const struct tally *tally)
{
    if (stays_near(slot) && slot->table->is_served_far && !slot->may_start_again) {
        slot->looks_far = slot->may_start_again = true; /* no copy in this region could answer */
    }
    for (uint32_t r = 0; slot->may_start_again && r < slot->n; r++) {
        slot->replicas[r].state = RF_REPLICA_FAILED; /* no further answer would help */
    }
    if (!rf_slot_start_again(shard, slot)) {
        slot->acks = tally->covering;
        rf_slot_reply(shard, slot, failure_of(slot, tally), NULL);
        rf_slot_release(shard, slot);
    }
}

/* ---- Events --------------------------------------------------------------------------------- */

static void ask(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *replica)
{
    replica->state = RF_REPLICA_ASKED;
    rf_ask_query(shard, slot, replica);
}

static void advance(struct rf_shard *shard, struct rf_slot *slot)
{
    struct tally tally = {0};
    if (is_covered(slot, &tally)) {
        succeed(shard, slot);
    } else if (!rf_reach(rf_sum(tally.covering, tally.open), slot->needed)) {
        fail(shard, slot, &tally);
    }
}

/* Asks the replicas that are left, and comes back by a timer if they are too many for one step. */
static void ask_all(struct rf_shard *shard, struct rf_slot *slot)
{
    uint32_t n_asked = 0;
    slot->as.query.asks_all = true;
    for (uint32_t r = 0; r < slot->n; r++) {
        struct rf_replica *replica = &slot->replicas[r];
        if (replica->state != RF_REPLICA_UNASKED) {
            continue;
        }
        if (n_asked++ < ASKS_MAX) {
            ask(shard, slot, replica);
        } else if (rf_slot_wait(shard, slot, 0)) {
            break;
        } else {
            replica->state = RF_REPLICA_DOWN;
        }
    }
    advance(shard, slot);
}

/* Asks a quorum of the replicas that respond. Returns false if the others must be asked at once. */
static bool ask_quorum(struct rf_shard *shard, struct rf_slot *slot)
{
    for (uint32_t n = 0; n < slot->needed.in[0]; n++) {
        struct rf_replica *replica = rf_peer_choose(shard, slot);
        if (replica == NULL || !rf_peer_responds(shard, rf_peer_of_replica(shard, replica))) {
            return false;
        }
        ask(shard, slot, replica);
    }
    return rf_slot_wait(shard, slot, PATIENCE_US);
}

static void start(struct rf_shard *shard, struct rf_slot *slot)
{
    struct rf_index_scan scan;
    bool                 is_valid = rf_index_scan_decode(slot->op.list.index_scan, &scan);
    rf_assert(is_valid && scan.token == slot->token && !is_wide(slot));
    bool moves = slot->table->side[1].serving != NULL;
    slot->as.query = (struct rf_query_round){
        .n_owners = slot->n, .by_group = scan.by_group, .reverse = scan.reverse};
    if (!scan.by_group && (moves || slot->n != slot->view->ring->n_owners) && !widen(shard, slot)) {
        rf_slot_reply(shard, slot, RF_NO_MEMORY, NULL);
        rf_slot_release(shard, slot);
    } else if (is_wide(slot) || moves || !ask_quorum(shard, slot)) {
        ask_all(shard, slot);
    }
}

static void on_broken(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *replica)
{
    replica->state = RF_REPLICA_FAILED;
    (slot->as.query.asks_all ? advance : ask_all)(shard, slot);
}

/* The replica's result is kept as row.blob, and `more` says that it has gaps. */
static void on_answer(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *replica,
                      const struct rf_answer *answer)
{
    struct rf_query_round *round = &slot->as.query;
    if (replica->state != RF_REPLICA_ASKED) {
        return;
    }
    replica->status = (uint8_t)answer->status;
    if (answer->status != RF_STORE_FOUND ||
        !rf_index_results_add(&replica->row.blob, answer->row.value, true) ||
        result_of(replica).reverse != round->reverse) {
        on_broken(shard, slot, replica);
        return;
    }
    if (replica->node == shard->config.node && --round->n_own_stores != 0) {
        return;
    }
    uint8_t causes = result_of(replica).causes;
    replica->state = RF_REPLICA_OK;
    replica->more = causes != 0;
    round->causes |= causes;
    round->n_complete += causes == 0;
    (causes == 0 || round->asks_all ? advance : ask_all)(shard, slot);
}

const struct rf_slot_ops rf_query_round_ops = {.start = start,
                                               .answer = on_answer,
                                               .broken = on_broken,
                                               .timer = ask_all,
                                               .deadline = rf_slot_end_late};
