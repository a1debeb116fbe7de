/* The coordinator of a step of a listing: the next rows of one partition within a window of tokens, by token and key.
 *
 * Each node that owns a range in the window is asked once for the whole window, and answers up to some place. The step ends where
 * a range is no longer covered by R of its owners, while owners change of both groups: so no item is missing whose write was
 * acknowledged before. Of each key the newest row of its owners counts. Other nodes may still have rows of ranges that they
 * gave up, and arriving owners may lack some; of those only the answer counts.
 *
 * A window whose ranges all have the same owners is narrow: they are the slot's replicas, as for any request. A wide one has a
 * replica for each member. It never fails for lack of answers: it ends before that range, and a narrow step tries there.
 *
 * An answer with digests counts for a range as far as another owner has sent the same rows. So the merge needs to know nothing of them.
 *
 * An eventual step needs one owner of each range. The others are spares, which it asks after a failure or a while.
 *
 * The window of a range of keys is the one token of their group. In reverse, "before" and "behind" go by the order of the listing. */
#include "base/mem.h"
#include "core/message_check.h"
#include "core/shard/ask.h"
#include "core/shard/list_digest.h"
#include "core/shard/requests.h"
#include "format/set.h"
#include "format/summary.h"

#define ASKS_MAX (3u * RF_REPLICAS_MAX) /* for one event; a step of the machine has no more room */
#define PATIENCE_US 20000u              /* with a replica for which others could stand in */
#define SPARES_US                                                                                  \
    100000u /* the same in an eventual step, which a slow scan should not make dearer */

/* A place between rows: behind this token and key. An empty key is before all rows of the token. */
struct place {
    uint64_t        token;
    struct rf_slice key;
};

static int compare_places(const struct rf_slot *slot, struct place a, struct place b)
{
    if (a.token != b.token) {
        return a.token < b.token ? -1 : 1;
    }
    bool reverse = slot->op.list.page.order.reverse && a.key.size != 0 && b.key.size != 0;
    return reverse ? rf_slice_cmp(b.key, a.key) : rf_slice_cmp(a.key, b.key);
}

/* ---- Ranges --------------------------------------------------------------------------------- */

static bool is_wide(const struct rf_slot *slot)
{
    return slot->replicas != slot->few;
}

static struct rf_replica *replica_of(struct rf_slot *slot, uint16_t member)
{
    return is_wide(slot) ? &slot->replicas[member]
                         : rf_slot_replica(slot, slot->view->ring->members[member].node);
}

/* Finds the owners of the token's range, and returns its last token. The first position also has the tokens from the last vnode on. */
static uint64_t find_range(const struct rf_slot *slot, uint64_t token, struct rf_owners *ret_owners)
{
    const struct rf_ring *ring = slot->view->ring;
    uint32_t              position = rf_ring_find(ring, token);
    if (slot->op.list.is_eventual && !slot->looks_far) {
        rf_view_near(slot->table, position, ret_owners);
    } else {
        rf_view_serving(slot->table, position, ret_owners);
    }
    if (slot->op.list.is_eventual) {
        ret_owners->n = ret_owners->n_before;
        memset(ret_owners->groups, RF_OWNER_BEFORE, ret_owners->n);
    }
    return ring->tokens[position] > token ? ring->tokens[position] - 1 : UINT64_MAX;
}

/* Are these the owners that the slot began with, in the same groups? */
static bool are_same(struct rf_slot *slot, const struct rf_owners *owners)
{
    bool same = owners->n == slot->n;
    for (uint32_t i = 0; i < owners->n && same; i++) {
        const struct rf_replica *replica = replica_of(slot, owners->members[i]);
        same = replica != NULL && replica->groups == owners->groups[i];
    }
    return same;
}

/* The last token of the narrow window. */
static uint64_t narrow_end(struct rf_slot *slot)
{
    struct rf_owners owners;
    if (slot->op.list.page.order.ranged) {
        return slot->token;
    }
    if (slot->table->side[1].serving == NULL && slot->n == slot->view->ring->n_owners) {
        return UINT64_MAX; /* every owner has every range */
    }
    uint64_t last = find_range(slot, slot->token, &owners);
    while (last != UINT64_MAX) {
        uint64_t further = find_range(slot, last + 1, &owners);
        if (!are_same(slot, &owners)) {
            break;
        }
        last = further;
    }
    return last;
}

static uint64_t token_of(const struct rf_slot *slot, struct rf_slice key)
{
    return slot->op.list.page.order.ranged ? slot->token
                                           : rf_view_token(slot->view, slot->table, key);
}

/* Notes an owner of the window that would probably keep the step waiting for its rows. */
static void shun_if_silent(const struct rf_shard *shard, struct rf_slot *slot, uint32_t member)
{
    const struct rf_peer *peer = &shard->peers.list[member];
    if (!rf_peer_responds(shard, peer) || !rf_circuit_passes(&peer->circuit, shard->now.mono_us)) {
        slot->as.list.shunned |= rf_list_node_bit(slot->view->ring->members[member].node);
    }
}

/* Gives the slot a replica for each member. The live owners of the window are to be asked. False: no memory. */
static bool widen(const struct rf_shard *shard, struct rf_slot *slot, uint64_t last)
{
    const struct rf_ring *ring = slot->view->ring;
    struct rf_replica    *replicas = RF_NEW_ARRAY(struct rf_replica, ring->n_members);
    struct rf_owners      owners;
    uint32_t              n_owners = 0;
    rf_assert(slot->view == shard->view);
    if (replicas == NULL) {
        return false;
    }
    for (uint64_t token = slot->token; n_owners < ring->n_owners;) {
        uint64_t end = find_range(slot, token, &owners);
        for (uint32_t i = 0; i < owners.n; i++) {
            n_owners += replicas[owners.members[i]].state != RF_REPLICA_UNASKED;
            replicas[owners.members[i]].state = RF_REPLICA_UNASKED;
        }
        if (end >= last) {
            break;
        }
        token = end + 1;
    }
    for (uint32_t member = 0; member < ring->n_members; member++) {
        const struct rf_peer *peer = &shard->peers.list[member];
        replicas[member].node = ring->members[member].node;
        replicas[member].member = (uint16_t)member;
        if (replicas[member].state == RF_REPLICA_UNASKED) {
            shun_if_silent(shard, slot, member);
        }
        if (peer->dead || !rf_circuit_passes(&peer->circuit, shard->now.mono_us)) {
            replicas[member].state = RF_REPLICA_DOWN;
        }
    }
    slot->replicas = replicas;
    slot->n = (uint16_t)ring->n_members;
    return true;
}

/* ---- Merging the answers -------------------------------------------------------------------- */

/* The rows of one answer that are still to come. */
struct source {
    const struct rf_replica *replica;
    struct rf_slice          rest;
    struct rf_row            row; /* the next one; no version: there is none */
    struct place             at;
};

struct merge {
    struct rf_slot *slot;
    struct source  *sources;
    uint32_t        n;
    struct rf_buf   rows;
};

static void next_row(const struct rf_slot *slot, struct source *source)
{
    struct rf_row *row = &source->row;
    if (source->rest.size == 0 || !rf_ok(rf_row_decode(&source->rest, row))) {
        *row = (struct rf_row){0};
        return;
    }
    source->at.key = row->key;
    source->at.token = token_of(slot, row->key);
}

static bool is_at(const struct source *source, struct place at)
{
    return rf_row_exists(&source->row) && source->at.token == at.token &&
           rf_slice_eq(source->at.key, at.key);
}

/* False: no source has a row left. */
static bool find_lowest(const struct merge *merge, struct place *ret_at)
{
    bool found = false;
    for (const struct source *one = merge->sources; one < merge->sources + merge->n; one++) {
        if (rf_row_exists(&one->row) &&
            (!found || compare_places(merge->slot, one->at, *ret_at) < 0)) {
            *ret_at = one->at;
            found = true;
        }
    }
    return found;
}

static bool is_owner(struct rf_slot *slot, const struct rf_owners *owners,
                     const struct rf_replica *replica)
{
    if (!is_wide(slot)) {
        return (replica->groups & RF_OWNER_BEFORE) != 0;
    }
    bool found = false;
    for (uint32_t i = 0; i < owners->n_before && !found; i++) {
        found = replica_of(slot, owners->members[i]) == replica;
    }
    return found;
}

/* Joins what the owners have at the place, and appends it if it is a live item. RF_OK, RF_NO_MEMORY; RF_MORE: that takes the values. */
static enum rf_rc take_key(const struct rf_shard *shard, struct merge *merge, struct place at)
{
    struct rf_slot  *slot = merge->slot;
    struct rf_row    joined = {0};
    struct rf_owners owners = {0};
    enum rf_rc       rc = RF_OK;
    if (is_wide(slot)) {
        (void)find_range(slot, at.token, &owners);
    }
    for (uint32_t i = 0; i < merge->n && rc == RF_OK; i++) {
        const struct source *source = &merge->sources[i];
        struct rf_row        best = {0};
        if (!is_at(source, at) || !is_owner(slot, &owners, source->replica)) {
            continue;
        }
        if (slot->op.list.page.summaries && rf_summaries_clash(&joined, &source->row)) {
            rc = RF_MORE;
        } else if (!rf_ok(rf_row_join(&joined, &source->row, &best))) {
            rc = RF_NO_MEMORY;
        }
        rf_blob_drop(joined.blob);
        joined = best;
    }
    if (rf_row_live(&joined, rf_shard_expiry_time_ms(shard, shard->now))) {
        rf_row_encode(&merge->rows, &joined);
    }
    rf_blob_drop(joined.blob);
    return rc;
}

/* Merges the rows up to *end. As take_key; with RF_MORE, *end is the place before that key. */
static enum rf_rc merge_up_to(const struct rf_shard *shard, struct merge *merge, struct place *end,
                              bool whole_token)
{
    struct rf_slot *slot = merge->slot;
    struct place    passed = {slot->token, slot->op.row.key};
    struct place    at = passed;
    for (uint32_t r = 0; r < slot->n; r++) {
        const struct rf_replica *replica = &slot->replicas[r];
        if (replica->state == RF_REPLICA_OK && replica->row.value.size != 0) {
            merge->sources[merge->n] = (struct source){replica, .rest = replica->row.value};
            next_row(slot, &merge->sources[merge->n++]);
        }
    }
    while (find_lowest(merge, &at) &&
           (whole_token ? at.token <= end->token : compare_places(slot, at, *end) <= 0)) {
        enum rf_rc rc = take_key(shard, merge, at);
        if (rc != RF_OK) {
            *end = passed;
            return rc;
        }
        for (uint32_t i = 0; i < merge->n; i++) {
            if (is_at(&merge->sources[i], at)) {
                next_row(slot, &merge->sources[i]);
            }
        }
        passed = at;
    }
    return RF_OK;
}

static size_t largest_answer(const struct rf_slot *slot)
{
    size_t size = 0;
    for (uint32_t r = 0; r < slot->n; r++) {
        size = slot->replicas[r].row.value.size > size ? slot->replicas[r].row.value.size : size;
    }
    return size;
}

/* Replies with the rows up to the place, and in the same blob with its key. With RF_PAGE_WINDOW the place is behind all keys of its
 * token. */
static void answer_client(struct rf_shard *shard, struct rf_slot *slot, struct place end,
                          enum rf_page_end why)
{
    if (slot->op.list.for_backup &&
        rf_shard_clock(shard) != RF_CLOCK_RIGHT) { /* items might look expired */
        rf_slot_reply(shard, slot, RF_CLOCK_OFFSET, NULL);
        rf_slot_release(shard, slot);
        return;
    }
    struct merge merge = {.slot = slot, .sources = RF_NEW_ARRAY(struct source, slot->n)};
    rf_blob_begin(&merge.rows);
    (void)rf_buf_reserve(&merge.rows, largest_answer(slot)); /* growing would copy the rows again */
    enum rf_rc rc = merge.sources == NULL ? RF_NO_MEMORY
                                          : merge_up_to(shard, &merge, &end, why == RF_PAGE_WINDOW);
    why = rc == RF_MORE ? RF_PAGE_CLASH : why;
    if (why == RF_PAGE_CLASH && slot->op.list.page.order.with_key) {
        /* A place cannot say whether the first key is still to come, so the whole step is repeated. */
        rf_buf_clear(&merge.rows);
        rf_blob_begin(&merge.rows);
        end = (struct place){slot->token, slot->op.row.key};
    }
    rf_buf_append_slice(&merge.rows, end.key);
    merge.rows.failed = merge.rows.failed || rc == RF_NO_MEMORY;
    struct rf_row page = {.blob = rf_blob_end(&merge.rows)};
    rf_mem_free(merge.sources);
    if (page.blob != NULL) {
        page.value = rf_slice(page.blob->data, page.blob->size - end.key.size);
        page.key = rf_slice(page.blob->data + page.value.size, end.key.size);
    }
    bool is_last = end.token == UINT64_MAX || slot->op.list.page.order.ranged;
    why = why == RF_PAGE_WINDOW && is_last ? RF_PAGE_PARTITION : why;
    slot->as.list.end = why;
    slot->as.list.next = end.token + (why == RF_PAGE_WINDOW);
    rf_slot_reply(shard, slot, page.blob == NULL ? RF_NO_MEMORY : RF_OK, &page);
    rf_blob_drop(page.blob);
    rf_slot_release(shard, slot);
}

/* ---- What the answers say of a range -------------------------------------------------------- */

/* How far an owner's answer counts. */
struct extent {
    bool         doubted; /* not at all: no rows match its digests */
    bool         more;    /* only up to `end` */
    struct place end;
};

/* The first range that is not covered yet. A narrow window counts as one. */
struct range {
    struct place     first, last;
    struct rf_owners owners;
    struct extent    extents[RF_REPLICAS_MAX];
    struct rf_counts needed;
};

/* False: they are of no use, since the replica has other ranges. */
static bool find_digests(const struct rf_slot *slot, const struct range *range,
                         const struct rf_replica *replica, struct rf_slice *ret_digests)
{
    struct rf_slice rows = replica->row.value;
    struct rf_slice all =
        rf_slice(replica->digest_bytes == 0 ? NULL : rows.data + rows.size, replica->digest_bytes);
    struct rf_span span = {range->first.token, range->last.token};
    return rf_list_digests_find(all, is_wide(slot) ? span : (struct rf_span){0, UINT64_MAX},
                                ret_digests);
}

/* The replica's rows from the range on. */
static struct rf_slice find_rows(const struct rf_slot *slot, const struct range *range,
                                 struct rf_replica *replica)
{
    struct rf_slice all = replica->row.value;
    while (replica->passed_bytes < all.size) {
        struct rf_slice rows =
            rf_slice(all.data + replica->passed_bytes, all.size - replica->passed_bytes);
        struct rf_slice rest = rows;
        struct rf_row   row;
        if (!rf_ok(rf_row_decode(&rest, &row)) || token_of(slot, row.key) >= range->first.token) {
            return rows;
        }
        replica->passed_bytes += (uint32_t)(rows.size - rest.size);
    }
    return rf_slice(NULL, 0);
}

static struct extent find_extent(struct rf_shard *shard, struct rf_slot *slot,
                                 const struct range *range, uint32_t owner)
{
    const struct rf_replica *replica = replica_of(slot, range->owners.members[owner]);
    struct extent   whole = {.more = replica->more, .end = {replica->end_token, replica->row.key}};
    struct extent   best = {.doubted = true};
    struct rf_slice digests, others, key;
    if (range->owners.groups[owner] == RF_OWNER_AFTER) {
        return (struct extent){0};
    }
    if (!find_digests(slot, range, replica, &digests)) {
        return best;
    }
    for (uint32_t i = 0; i < range->owners.n_before && digests.size != 0; i++) {
        struct rf_replica *sender = replica_of(slot, range->owners.members[i]);
        if (sender->state != RF_REPLICA_OK || !find_digests(slot, range, sender, &others) ||
            others.size != 0) {
            continue;
        }
        enum rf_list_match match =
            rf_list_digests_match(shard, digests, find_rows(slot, range, sender), &key);
        if (match == RF_LIST_EQUAL) {
            shard->stats.list_digests++;
            return whole;
        }
        /* The step may end where the sender was cut short, unless it would then have got nowhere. */
        if (match == RF_LIST_SHORT && sender->more && key.size != 0) {
            best = (struct extent){.more = true, .end = {token_of(slot, key), key}};
        } else if (match == RF_LIST_SHORT && sender->more && best.doubted &&
                   range->first.token != slot->token) {
            best = (struct extent){.more = true, .end = range->first};
        }
    }
    return digests.size == 0 ? whole : best;
}

/* Would it be in vain to ask the owner again? In a wide window, "cannot say" may be about another range. */
static bool is_out(const struct rf_slot *slot, const struct rf_replica *replica)
{
    return replica->state == RF_REPLICA_DOWN || replica->status == RF_STORE_NO_TABLE ||
           (replica->status == RF_STORE_CANNOT_SAY && !is_wide(slot));
}

/* Where a backup may do with less than its quorum, it needs all owners that are left. */
static struct rf_counts count_needed(struct rf_slot *slot, const struct rf_owners *owners)
{
    struct rf_counts left = {{0, 0}}, needed = slot->needed;
    for (uint32_t i = 0; slot->op.list.may_degrade && i < owners->n; i++) {
        if (!is_out(slot, replica_of(slot, owners->members[i]))) {
            rf_count_groups(&left, owners->groups[i]);
        }
    }
    for (uint32_t group = 0; left.in[0] != 0 && group < 2; group++) {
        if (left.in[group] < needed.in[group]) {
            needed.in[group] = left.in[group];
            slot->as.list.is_degraded = true;
        }
    }
    return needed;
}

static void find_next_range(struct rf_shard *shard, struct rf_slot *slot, struct range *ret_range)
{
    const struct rf_list *list = &slot->as.list;
    uint64_t              last = find_range(slot, list->covered, &ret_range->owners);
    ret_range->first = (struct place){
        list->covered, list->covered == slot->token ? slot->op.row.key : rf_slice(NULL, 0)};
    ret_range->last =
        (struct place){.token = is_wide(slot) && last < list->last ? last : list->last};
    ret_range->needed = count_needed(slot, &ret_range->owners);
    for (uint32_t i = 0; i < ret_range->owners.n; i++) {
        ret_range->extents[i] = find_extent(shard, slot, ret_range, i);
    }
}

/* ---- Quorums -------------------------------------------------------------------------------- */

/* Do the answers of a quorum reach the place, or behind all keys of its token? */
static bool is_covered(struct rf_slot *slot, const struct range *range, struct place place,
                       bool whole_token)
{
    struct rf_counts counts = {{0, 0}};
    for (uint32_t i = 0; i < range->owners.n; i++) {
        const struct extent *extent = &range->extents[i];
        bool                 reaches =
            !extent->more || (whole_token ? extent->end.token > place.token
                                          : compare_places(slot, extent->end, place) >= 0);
        if (replica_of(slot, range->owners.members[i])->state == RF_REPLICA_OK &&
            !extent->doubted && reaches) {
            rf_count_groups(&counts, range->owners.groups[i]);
        }
    }
    return rf_reach(counts, range->needed);
}

static struct rf_counts count_owners(struct rf_slot *slot, const struct range *range,
                                     enum rf_replica_state state)
{
    struct rf_counts counts = {{0, 0}};
    for (uint32_t i = 0; i < range->owners.n; i++) {
        if (replica_of(slot, range->owners.members[i])->state == state) {
            rf_count_groups(&counts, range->owners.groups[i]);
        }
    }
    return counts;
}

/* The owners whose answers are expected. Those that a narrow step has not asked are spares. */
static struct rf_counts count_open(struct rf_slot *slot, const struct range *range)
{
    struct rf_counts asked = count_owners(slot, range, RF_REPLICA_ASKED);
    return is_wide(slot) ? rf_sum(asked, count_owners(slot, range, RF_REPLICA_UNASKED)) : asked;
}

/* The furthest place of the range that a quorum of the owners has reached. */
static struct place find_cut(struct rf_slot *slot, const struct range *range)
{
    struct place cut = range->first;
    for (uint32_t i = 0; i < range->owners.n; i++) {
        const struct extent *extent = &range->extents[i];
        if (extent->more && compare_places(slot, extent->end, cut) > 0 &&
            is_covered(slot, range, extent->end, false)) {
            cut = extent->end;
        }
    }
    return cut;
}

/* The range has too few answers so far. */
static void lack_answers(struct rf_shard *shard, struct rf_slot *slot, const struct range *range)
{
    if (is_wide(slot)) {
        if (!rf_reach(rf_sum(slot->acks, count_open(slot, range)), range->needed)) {
            answer_client(shard, slot, range->first, RF_PAGE_BLOCKED);
        }
        return;
    }
    if (slot->op.list.is_eventual && slot->table->is_served_far && !slot->looks_far &&
        !slot->may_start_again && !rf_slot_has(slot, RF_REPLICA_ASKED)) {
        slot->looks_far = slot->may_start_again = true; /* no copy in this region could answer */
    }
    if (!rf_slot_start_again(shard, slot) && !rf_slot_has(slot, RF_REPLICA_ASKED)) {
        rf_slot_reply(shard, slot, rf_read_failure(slot, slot->acks, slot->needed), NULL);
        rf_slot_release(shard, slot);
    }
}

/* The range has enough answers, but not the rows that their digests stand for. */
static void lack_rows(struct rf_shard *shard, struct rf_slot *slot, const struct range *range)
{
    struct rf_list *list = &slot->as.list;
    bool            may_come = count_open(slot, range).in[0] != 0;
    if (may_come && list->waits_until_us == 0 && rf_slot_wait(shard, slot, PATIENCE_US)) {
        list->waits_until_us = shard->now.mono_us + PATIENCE_US;
    }
    if (!may_come || shard->now.mono_us >= list->waits_until_us) {
        shard->stats.list_fetches++;
        answer_client(shard, slot, range->first, RF_PAGE_CLASH);
    }
}

/* Passes the ranges that a quorum has covered, and replies when further answers are not worth the wait. */
static void advance(struct rf_shard *shard, struct rf_slot *slot)
{
    const struct place anywhere = {0};
    struct range       range;
    find_next_range(shard, slot, &range);
    while (is_covered(slot, &range, range.last, true)) {
        if (range.last.token == slot->as.list.last) {
            answer_client(shard, slot, range.last, RF_PAGE_WINDOW);
            return;
        }
        slot->as.list.covered = range.last.token + 1;
        find_next_range(shard, slot, &range);
    }
    slot->acks = count_owners(slot, &range, RF_REPLICA_OK);
    if (is_covered(slot, &range, anywhere, false)) {
        answer_client(shard, slot, find_cut(slot, &range), RF_PAGE_CUT);
    } else if (rf_reach(slot->acks, range.needed)) {
        lack_rows(shard, slot, &range);
    } else {
        lack_answers(shard, slot, &range);
    }
}

/* ---- One owner of each range ---------------------------------------------------------------- */

#define FIT 8u

/* How well the owner suits an eventual step; below FIT, it is silent or lacks rows. A node answers with all its ranges of the window, so
 * those of one rack are best: with a replica in each rack, they have each row once. */
static uint32_t rate_owner(const struct rf_shard *shard, const struct rf_slot *slot,
                           const struct rf_replica *replica, const char *rack)
{
    const struct rf_peer *peer = &shard->peers.list[replica->member];
    bool                  is_self = replica->node == shard->config.node;
    if (rf_table_is_unfilled(slot->table, replica->node)) {
        return 1;
    }
    if (!is_self && (peer->broken || !rf_peer_responds(shard, peer))) {
        return 2;
    }
    if (peer->storage == RF_STORAGE_BEHIND) {
        return 3;
    }
    bool is_close = strcmp(slot->view->ring->members[replica->member].rack, rack) == 0;
    return FIT + 4u * (replica->state == RF_REPLICA_UNASKED) + 2u * is_self + is_close;
}

static void call_spares(struct rf_slot *slot)
{
    slot->as.list.spares_at_us = 0;
    for (uint32_t r = 0; r < slot->n; r++) {
        if (slot->replicas[r].state == RF_REPLICA_SPARE) {
            slot->replicas[r].state = RF_REPLICA_UNASKED;
        }
    }
}

/* Takes the best owner of each range from the spares. Returns whether all owners are fit. */
static bool cover_window(const struct rf_shard *shard, struct rf_slot *slot)
{
    const struct rf_ring *ring = slot->view->ring;
    uint16_t              self = rf_ring_by_node(ring, shard->config.node);
    const char           *rack = self == RF_NO_MEMBER ? "" : ring->members[self].rack;
    bool                  are_fit = true;
    for (uint64_t token = slot->token;; token++) {
        struct rf_owners   owners;
        struct rf_replica *best = NULL;
        uint32_t           best_rate = 0;
        token = find_range(slot, token, &owners);
        for (uint32_t i = 0; i < owners.n; i++) {
            struct rf_replica *replica = replica_of(slot, owners.members[i]);
            uint32_t           rate =
                replica->state == RF_REPLICA_DOWN ? 0 : rate_owner(shard, slot, replica, rack);
            are_fit = are_fit && (rate == 0 || rate >= FIT);
            if (rate > best_rate) {
                best = replica;
                best_rate = rate;
            }
        }
        if (best != NULL) {
            best->state = RF_REPLICA_UNASKED;
        }
        if (!is_wide(slot) || token >= slot->as.list.last) {
            return are_fit;
        }
    }
}

/* Leaves one owner of each range to be asked. If those are most nodes of a wide window, each value would travel several times: then all
 * are asked, with digests. */
static void choose_few(struct rf_shard *shard, struct rf_slot *slot)
{
    uint32_t n_live = 0, n_chosen = 0;
    for (uint32_t r = 0; r < slot->n; r++) {
        if (slot->replicas[r].state == RF_REPLICA_UNASKED) {
            slot->replicas[r].state = RF_REPLICA_SPARE;
            n_live++;
        }
    }
    bool are_fit = cover_window(shard, slot);
    for (uint32_t r = 0; r < slot->n; r++) {
        n_chosen += slot->replicas[r].state == RF_REPLICA_UNASKED;
    }
    slot->as.list.asks_few = !is_wide(slot) || !slot->op.list.page.digests || !are_fit ||
                             slot->table->is_served_far || 2 * n_chosen <= n_live;
    const struct rf_replica *own = is_wide(slot) ? NULL : rf_slot_replica(slot, shard->config.node);
    if (own != NULL && own->state == RF_REPLICA_UNASKED) {
        return; /* as in a read, the own store is waited for */
    }
    if (slot->as.list.asks_few && rf_slot_wait(shard, slot, SPARES_US)) {
        slot->as.list.spares_at_us = shard->now.mono_us + SPARES_US;
    } else {
        call_spares(slot);
    }
}

/* ---- Events --------------------------------------------------------------------------------- */

/* A watched listing is read just when a write is on its way to the replicas, so their digests would differ. */
static bool takes_digests(const struct rf_slot *slot)
{
    return slot->op.list.page.digests && !slot->op.watched && !slot->as.list.asks_few;
}

static void ask(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *replica)
{
    bool sends = replica == replica_of(slot, slot->as.list.sender);
    replica->state = RF_REPLICA_ASKED;
    rf_ask_list(shard, slot, replica,
                !takes_digests(slot) ? RF_DIGESTS_NONE
                : is_wide(slot)      ? RF_DIGESTS_BY_RANGE
                : sends              ? RF_DIGESTS_NONE
                                     : RF_DIGESTS_ALL);
}

/* Asks the next replicas, and comes back by a timer for the others. */
static void ask_replicas(struct rf_shard *shard, struct rf_slot *slot)
{
    uint32_t n_asked = 0;
    if (slot->as.list.spares_at_us != 0 && shard->now.mono_us >= slot->as.list.spares_at_us) {
        call_spares(slot);
    }
    for (uint32_t r = 0; r < slot->n; r++) {
        struct rf_replica *replica = &slot->replicas[r];
        if (replica->state != RF_REPLICA_UNASKED) {
            continue;
        }
        if (n_asked < ASKS_MAX) {
            n_asked++;
            ask(shard, slot, replica);
        } else if (rf_slot_wait(shard, slot, 0)) {
            break;
        } else {
            replica->state = RF_REPLICA_DOWN;
        }
    }
    advance(shard, slot);
}

/* Asks the sender of a narrow window, and as many others that respond as the quorum needs. The timer asks the spares. False: that
 * must not wait. */
static bool ask_quorum(struct rf_shard *shard, struct rf_slot *slot)
{
    struct rf_replica *sender = replica_of(slot, slot->as.list.sender);
    struct rf_counts   asked = {{0, 0}};
    if (sender->state != RF_REPLICA_UNASKED) {
        return false;
    }
    ask(shard, slot, sender);
    rf_count(&asked, sender);
    for (uint32_t r = 0; r < slot->n && !rf_reach(asked, slot->needed); r++) {
        struct rf_replica *replica = &slot->replicas[r];
        if (replica->state == RF_REPLICA_UNASKED &&
            (slot->as.list.shunned & rf_list_node_bit(replica->node)) == 0) {
            ask(shard, slot, replica);
            rf_count(&asked, replica);
        }
    }
    return rf_reach(asked, slot->needed) && rf_slot_wait(shard, slot, PATIENCE_US);
}

static void choose_sender(const struct rf_shard *shard, struct rf_slot *slot)
{
    const struct rf_ring *ring = slot->view->ring;
    struct rf_owners      owners;
    (void)find_range(slot, slot->token, &owners);
    for (uint32_t i = 0; i < owners.n; i++) {
        shun_if_silent(shard, slot, owners.members[i]);
    }
    slot->as.list.sender = rf_list_sender(ring, &owners, rf_ring_by_node(ring, shard->config.node),
                                          slot->as.list.shunned);
}

static void start(struct rf_shard *shard, struct rf_slot *slot)
{
    uint64_t width = (((uint64_t)slot->op.list.page.cells + 1) << RF_PAGE_CELL_BITS) - 1;
    uint64_t wide_last = width > UINT64_MAX - slot->token ? UINT64_MAX : slot->token + width;
    rf_assert(slot->op.kind == RF_CLIENT_LIST && !slot->may_apply && !is_wide(slot));
    slot->as.list = (struct rf_list){.last = narrow_end(slot), .covered = slot->token};
    choose_sender(shard, slot);
    /* A wide step may end at its first place without a quorum, which would pass the key of that place. */
    bool may_widen = !slot->op.list.page.order.ranged && !slot->op.list.page.order.with_key;
    if (may_widen && slot->op.list.page.cells != 0 && wide_last > slot->as.list.last &&
        widen(shard, slot, wide_last)) {
        slot->as.list.last = wide_last;
    }
    if (slot->op.list.is_eventual) {
        choose_few(shard, slot);
    }
    /* A client gets the fastest quorum. To a backup, a scan saved is worth more. */
    bool spares = slot->op.list.for_backup && takes_digests(slot) && !is_wide(slot);
    if (!spares || !ask_quorum(shard, slot)) {
        ask_replicas(shard, slot);
    }
}

/* An answer with a wrong row counts for no quorum: the rows behind that one would be missing from it. */
static bool are_items(struct rf_slice rows)
{
    struct rf_row row;
    while (rows.size != 0) {
        if (!rf_ok(rf_row_decode(&rows, &row)) || !rf_item_check(&row)) {
            return false;
        }
    }
    return true;
}

static void on_broken(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *replica)
{
    replica->state = RF_REPLICA_FAILED;
    if (is_wide(slot) && slot->as.list.spares_at_us == 0) {
        advance(shard, slot);
    } else {
        call_spares(slot);
        ask_replicas(shard, slot); /* the spares, if there are any */
    }
}

static void on_answer(struct rf_shard *shard, struct rf_slot *slot, struct rf_replica *replica,
                      const struct rf_answer *answer)
{
    struct rf_slice rows =
        rf_slice(answer->row.value.data, answer->row.value.size - answer->digest_bytes);
    bool inside =
        !answer->more || (answer->token >= slot->token && answer->token <= slot->as.list.last);
    bool digests_ok =
        answer->digest_bytes == 0 ||
        (takes_digests(slot) &&
         rf_list_digests_check(rf_slice(rows.data + rows.size, answer->digest_bytes)));
    bool ok = inside && (answer->status == RF_STORE_FOUND || answer->status == RF_STORE_ABSENT) &&
              digests_ok && are_items(rows);
    if (replica->state != RF_REPLICA_ASKED) {
        return;
    }
    replica->status = (uint8_t)answer->status;
    if (!ok) {
        on_broken(shard, slot, replica);
        return;
    }
    rf_blob_take(answer->row.blob);
    replica->state = RF_REPLICA_OK;
    replica->row = answer->row;
    replica->row.value = rows;
    replica->digest_bytes = answer->digest_bytes;
    replica->more = answer->more;
    replica->end_token = answer->token;
    advance(shard, slot);
}

const struct rf_slot_ops rf_list_ops = {.start = start,
                                        .answer = on_answer,
                                        .broken = on_broken,
                                        .timer = ask_replicas,
                                        .deadline = rf_slot_end_late};
