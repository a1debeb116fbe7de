/* Gossip: every interval one exchange with a random member.
 *
 * SYN and ACK carry the epoch of the map, the hash of the member set, the few entries that changed last, while they are news, and the heartbeats of all members
 * in name order, as what each lacks to the highest, with the state of its storage in the two low bits (mostly one
 * byte each, 1.3 KB at 1,200 nodes). These count only when both sides hold the same set: the receiver compares
 * after it has taken in the recent entries. The asker that still differs after the ACK answers with a digest of its
 * set (name hash, generation, version, tie, pulse), and the other side sends what is newer and asks for what is missing
 * (DELTA).
 *
 * ACK: u8 kind (0 heartbeats, 1 digest). */
#include "core/control/machine.h"

#define ACK_HEARTBEATS 0
#define ACK_DIGEST 1
#define DELTA_ENTRIES_MAX 512u
#define LAG_BYTES_MAX 5u
#define MARKED 0x80u /* in a byte of a varint: more follow */
#define NEWS_ROUNDS                                                                                \
    32u /* a change has reached all of 1,200 members after 21 rounds, mostly after 12 */

/* ---- Pieces ------------------------------------------------------------------------------- */

static void put_entry(const struct rf_control *control, struct rf_buf *body,
                      const struct rf_node_entry *entry)
{
    rf_buf_append_slice(body, rf_buf_slice(&entry->shared->bytes));
    rf_put_varint(body, *rf_members_pulse(&control->members, entry));
}

void rf_gossip_put_all(struct rf_control *control, struct rf_buf *body)
{
    rf_assert(control->members.n <= RF_MEMBERS_MAX);
    rf_put_varint(body, control->members.n);
    for (uint32_t i = 0; i < control->members.n; i++) {
        put_entry(control, body, &control->members.entries[i]);
    }
}

/* Nearly all entries that arrive are those that this node has: only their pulses count. False: the next one is another. */
static bool take_known(struct rf_members *members, struct rf_reader *reader)
{
    struct rf_node_entry *entry = rf_members_by_node(members, rf_member_peek_node(reader->rest));
    if (entry == NULL || (uint32_t)(entry - members->entries) == members->self ||
        !rf_member_begins(reader->rest, entry->shared)) {
        return false;
    }
    (void)rf_get_bytes(reader, entry->shared->bytes.size);
    uint64_t pulse = rf_get_varint(reader);
    if (!reader->bad) {
        rf_members_beat(members, entry, pulse);
    }
    return true;
}

/* Gossip spreads members and what they change in their own entries. Who owns tokens is decided by the map. */
bool rf_gossip_take_entries(struct rf_control *control, struct rf_reader *reader, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++) {
        if (take_known(&control->members, reader)) {
            continue;
        }
        struct rf_member member = {0};
        if (!rf_ok(rf_member_decode(reader, &member))) {
            return false;
        }
        uint64_t pulse = rf_get_varint(reader);
        if (reader->bad) {
            return false;
        }
        (void)rf_twin_merge(control, &member, pulse);
    }
    return !reader->bad;
}

/* @param about NULL, or our entry for the receiver. Digests do not have the address, so that they would not show the
 * receiver that another process uses its id. */
static void put_head(struct rf_control *control, struct rf_buf *body,
                     const struct rf_node_entry *about)
{
    rf_assert(control->cluster != 0);
    rf_assert(control->members.n_recent <= RF_RECENT_MAX);
    uint64_t age_us = control->now.mono_us - control->members.recent_us;
    if (age_us > NEWS_ROUNDS * control->config.gossip_interval_us) {
        control->members.n_recent = 0;
    }
    rf_put_u64(body, control->cluster);
    rf_put_varint(body, control->members.map->epoch);
    rf_put_u64(body, control->members.set_hash);
    rf_put_varint(body, control->members.n_recent + (about != NULL));
    if (about != NULL) {
        put_entry(control, body, about);
    }
    for (uint32_t i = 0; i < control->members.n_recent; i++) {
        const struct rf_node_entry *entry =
            rf_members_by_node(&control->members, control->members.recent[i]);
        rf_assert(entry != NULL);
        put_entry(control, body, entry);
    }
}

bool rf_gossip_take_head(struct rf_control *control, const struct rf_message *message,
                         struct rf_gossip_head *ret_head)
{
    struct rf_reader *reader = &ret_head->rest;
    *ret_head = (struct rf_gossip_head){.rest = rf_reader(message->body)};
    if (control->cluster == 0 || message->kind == RF_MSG_GOSSIP_DELTA) {
        return control->cluster != 0;
    }
    uint64_t cluster = rf_get_u64(reader);
    ret_head->epoch = rf_get_varint(reader);
    ret_head->set_hash = rf_get_u64(reader);
    uint64_t n = rf_get_varint(reader);
    return !reader->bad && cluster == control->cluster && n <= RF_RECENT_MAX + 1 &&
           rf_gossip_take_entries(control, reader, (uint32_t)n);
}

/* ---- Heartbeats ---------------------------------------------------------------------------- */

static uint32_t highest_heartbeat(const uint32_t *pulses, uint32_t n)
{
    uint32_t highest = 0;
    for (uint32_t i = 0; i < n; i++) {
        highest = pulses[i] >> 2 > highest ? pulses[i] >> 2 : highest;
    }
    return highest;
}

/* What the heartbeat lacks to the highest, with the state of the storage; and from such a lag the pulse again. */
static uint32_t mirror(uint32_t pulse, uint32_t highest)
{
    return (highest << 2) - (pulse & ~3u) + (pulse & 3);
}

/* The lags are varints. The first bytes of all come first, then the other bytes of those that have more. */
static void put_heartbeats(struct rf_control *control, struct rf_buf *body)
{
    const uint32_t *pulses = control->members.pulses.list;
    uint32_t        n = control->members.n;
    uint32_t        highest = highest_heartbeat(pulses, n);
    rf_assert(n != 0 && highest >= pulses[0] >> 2);
    rf_put_varint(body, highest);
    uint8_t *firsts = rf_buf_reserve(body, (size_t)n * LAG_BYTES_MAX);
    if (firsts == NULL) {
        return;
    }
    uint8_t *at = firsts + n;
    for (uint32_t i = 0; i < n; i++) {
        uint32_t lag = mirror(pulses[i], highest);
        firsts[i] = (uint8_t)lag;
        if (lag >= MARKED) {
            firsts[i] |= MARKED;
            at = rf_store_varint(at, lag >> 7);
        }
    }
    rf_assert((size_t)(at - firsts) <= (size_t)n * LAG_BYTES_MAX);
    body->size += (size_t)(at - firsts);
}

/* Takes in a newer heartbeat that only shows that the member is alive. False: it changes more, and was not taken. */
static bool take_usual(struct rf_control *control, uint32_t index, uint32_t pulse)
{
    const struct rf_pulses *known = &control->members.pulses;
    if (known->watched[index] != 0 || (pulse & 3) != (known->list[index] & 3)) {
        return false;
    }
    known->list[index] = pulse;
    known->changed[index] = rf_pulse_time(control->now.mono_us);
    return true;
}

/* Is the pulse with this lag newer than the known one? A lag above the highest heartbeat is false, and never newer. */
static bool is_newer(const struct rf_members *members, uint32_t index, uint32_t lag,
                     uint32_t highest)
{
    return lag >> 2 <= highest && highest - (lag >> 2) > members->pulses.list[index] >> 2;
}

/* Takes in one heartbeat, from the first byte of its lag and the further ones that the reader has. False: it is damaged. */
static bool take_heartbeat(struct rf_control *control, uint32_t index, uint8_t first,
                           uint32_t highest, struct rf_reader *reader)
{
    struct rf_members *members = &control->members;
    uint64_t           rest = (first & MARKED) != 0 ? rf_get_varint(reader) : 0;
    uint32_t           lag = (uint32_t)rest << 7 | (first & ~MARKED);
    uint32_t           pulse = mirror(lag, highest);
    if (first >= MARKED && (reader->bad || rest > UINT32_MAX >> 7 || lag >> 2 > highest)) {
        return false;
    }
    if (!is_newer(members, index, lag, highest) || take_usual(control, index, pulse)) {
        return true;
    }
    if (index != members->self) {
        rf_members_beat(members, &members->entries[index], pulse);
    } else {
        rf_twin_beat(control, pulse >> 2);
    }
    return true;
}

static void take_heartbeats(struct rf_control *control, struct rf_reader *reader)
{
    uint64_t        highest = rf_get_varint(reader);
    struct rf_slice firsts = rf_get_bytes(reader, control->members.n);
    uint32_t        n = (uint32_t)firsts.size;
    rf_assert(n <= RF_MEMBERS_MAX);
    if (n == 0) {
        return; /* the message is too short */
    }
    /* A heartbeat that is too high to be true is read as the highest possible one. */
    highest = highest > RF_PULSE_MAX >> 2 ? RF_PULSE_MAX >> 2 : highest;
    uint32_t i = 0;
    while (i < n && take_heartbeat(control, i, firsts.data[i], (uint32_t)highest, reader)) {
        i++;
    }
    /* Lags of one byte can be read behind a damaged one, too. They may keep members alive. */
    for (; i < n; i++) {
        uint32_t lag = firsts.data[i];
        if (lag < MARKED && is_newer(&control->members, i, lag, (uint32_t)highest)) {
            (void)take_usual(control, i, mirror(lag, (uint32_t)highest));
        }
    }
}

/* ---- Exchange ----------------------------------------------------------------------------- */

static void put_digest(struct rf_control *control, struct rf_buf *body)
{
    const struct rf_members *members = &control->members;
    rf_put_varint(body, members->n);
    uint8_t *at = rf_buf_reserve(body, (size_t)members->n * (RF_SUMMARY_MAX + LAG_BYTES_MAX));
    if (at == NULL) {
        return;
    }
    for (uint32_t i = 0; i < members->n; i++) {
        const struct rf_shared_member *shared = members->entries[i].shared;
        memcpy(at, shared->summary, RF_SUMMARY_MAX);
        at = rf_store_varint(at + shared->summary_size, members->pulses.list[i]);
    }
    body->size = (size_t)(at - body->data);
    rf_assert(body->size <= body->cap);
}

/* A random neighbour, and now and then a dead member, so that a healed partition or a
 * returned node is found again. */
static struct rf_node_entry *choose_partner(struct rf_control *control)
{
    bool any = rf_rng_below(&control->rng, 8) == 0;
    for (uint32_t attempt = 0; control->members.n > 1 && attempt < 16; attempt++) {
        struct rf_node_entry *entry =
            &control->members.entries[rf_rng_below(&control->rng, control->members.n)];
        if (control->members.n > RF_SMALL_CLUSTER_MAX && rf_entry_is_reachable(entry)) {
            entry = rf_neighbours_draw(control);
        }
        const struct rf_member *member = rf_entry_member(entry);
        bool                    other = member->node != control->config.self.node;
        if (other && member->state != RF_MEMBER_LEFT && (any || rf_entry_is_reachable(entry))) {
            return entry;
        }
        any = any || attempt == 8;
    }
    return NULL;
}

void rf_gossip_round(struct rf_control *control)
{
    rf_assert(control->cluster != 0);
    uint64_t voter = rf_rollback_next_partner(control);
    voter = voter != 0 ? voter : rf_twin_next_voter(control);
    struct rf_node_entry *partner =
        voter != 0 ? rf_members_by_node(&control->members, voter) : choose_partner(control);
    struct rf_buf *body = partner == NULL ? NULL : rf_control_body(control);
    control->members.gossips_with = body == NULL ? 0 : rf_entry_member(partner)->node;
    if (body == NULL) {
        return;
    }
    put_head(control, body, NULL);
    put_heartbeats(control, body);
    rf_control_send(control, rf_entry_member(partner)->node, RF_MSG_GOSSIP_SYN, body);
    rf_twin_address(control, rf_entry_member(partner)->node);
}

static void on_syn(struct rf_control *control, const struct rf_message *message,
                   struct rf_reader reader, uint64_t hash)
{
    struct rf_buf *body = rf_control_body(control);
    if (body == NULL) {
        return;
    }
    if (hash == control->members.set_hash) {
        take_heartbeats(control, &reader);
    }
    put_head(control, body,
             hash == control->members.set_hash
                 ? NULL
                 : rf_members_by_node(&control->members, message->from));
    rf_put_u8(body, ACK_HEARTBEATS);
    put_heartbeats(control, body);
    rf_control_answer(control, message, RF_MSG_GOSSIP_ACK, body);
}

/* A digest compared with our own entries. */
struct comparison {
    uint8_t  known[RF_MEMBERS_MAX / 8]; /* by entry: the other side needs nothing */
    uint32_t n_wants;
};

/* Reads a digest; appends the name hashes of what we lack, and takes in the pulses of entries that both sides have. False when it is damaged. */
static bool compare_digest(struct rf_control *control, struct rf_reader *reader,
                           struct comparison *comparison, struct rf_buf *wants)
{
    struct rf_members *members = &control->members;
    uint32_t           next = 0;
    uint64_t           n = rf_get_varint(reader);
    if (n > RF_MEMBERS_MAX) {
        return false;
    }
    for (uint64_t i = 0; i < n; i++) {
        uint64_t hash = rf_get_u64(reader);
        uint64_t generation = rf_get_varint(reader);
        uint64_t version = rf_get_varint(reader);
        uint32_t tie = rf_get_u32(reader);
        uint64_t pulse = rf_get_varint(reader);
        if (reader->bad) {
            return false;
        }
        /* Both sides have their members in one order, and most of them are the same. */
        struct rf_node_entry *entry =
            next < members->n && members->entries[next].shared->name_hash == hash
                ? &members->entries[next]
                : rf_members_by_name_hash(members, hash);
        next = entry == NULL ? next : (uint32_t)(entry - members->entries) + 1;
        int order = entry == NULL ? 1 : rf_member_order(generation, version, tie, entry->shared);
        if (order > 0 && comparison->n_wants < DELTA_ENTRIES_MAX) {
            rf_put_u64(wants, hash);
            comparison->n_wants++;
        }
        if (entry != NULL && order >= 0) {
            uint32_t at = (uint32_t)(entry - members->entries);
            comparison->known[at / 8] |= (uint8_t)(1u << (at % 8));
            if (order == 0 && at != members->self) {
                rf_members_beat(members, entry, pulse);
            }
        }
    }
    return true;
}

/* Digests and deltas go back on the link on which the question came: the other side may just have
 * moved, and we would dial the address that it had before. */
static void send_delta(struct rf_control *control, const struct rf_message *request,
                       uint32_t n_entries, const struct rf_buf *list, uint32_t n_wants,
                       const struct rf_buf *wants)
{
    struct rf_buf *body = rf_control_body(control);
    if (body == NULL || (n_entries == 0 && n_wants == 0)) {
        return;
    }
    rf_put_u64(body, control->cluster);
    rf_put_varint(body, n_entries);
    rf_buf_append_slice(body, rf_buf_slice(list));
    rf_put_varint(body, n_wants);
    if (wants != NULL) {
        rf_buf_append_slice(body, rf_buf_slice(wants));
    }
    rf_control_answer(control, request, RF_MSG_GOSSIP_DELTA, body);
}

/* Delta: entries that we have newer, then the name hashes of those that we want. */
static void answer_digest(struct rf_control *control, const struct rf_message *message,
                          struct rf_reader *reader)
{
    struct comparison comparison = {0};
    struct rf_buf    *list = rf_control_body(control);
    struct rf_buf    *wants = rf_control_body(control);
    if (list == NULL || wants == NULL || !compare_digest(control, reader, &comparison, wants)) {
        return;
    }
    uint32_t n_entries = 0;
    for (uint32_t i = 0; i < control->members.n && n_entries < DELTA_ENTRIES_MAX; i++) {
        if ((comparison.known[i / 8] >> (i % 8) & 1) == 0) {
            put_entry(control, list, &control->members.entries[i]);
            n_entries++;
        }
    }
    send_delta(control, message, n_entries, list, comparison.n_wants, wants);
}

static void send_digest(struct rf_control *control, const struct rf_message *request)
{
    struct rf_buf *body = rf_control_body(control);
    if (body == NULL) {
        return;
    }
    put_head(control, body, NULL);
    rf_put_u8(body, ACK_DIGEST);
    put_digest(control, body);
    rf_control_answer(control, request, RF_MSG_GOSSIP_ACK, body);
}

static void note_exchange(struct rf_control *control, uint64_t node)
{
    rf_twin_exchanged(control, node);
    rf_rollback_gossiped(control, node);
}

static void on_ack(struct rf_control *control, const struct rf_message *message,
                   struct rf_reader reader, uint64_t hash)
{
    uint8_t kind = rf_get_u8(&reader);
    if (reader.bad || kind > ACK_DIGEST) {
        return;
    }
    if (message->from == control->members.gossips_with) {
        control->members.gossips_with = 0;
    }
    if (kind == ACK_DIGEST) {
        answer_digest(control, message, &reader);
    } else if (hash == control->members.set_hash) {
        take_heartbeats(control, &reader);
        note_exchange(control, message->from);
    } else {
        send_digest(control, message);
    }
}

static void on_delta(struct rf_control *control, const struct rf_message *message)
{
    struct rf_reader reader = rf_reader(message->body);
    uint64_t         cluster = rf_get_u64(&reader);
    uint64_t         n = rf_get_varint(&reader);
    if (reader.bad || cluster != control->cluster || n > RF_MEMBERS_MAX ||
        !rf_gossip_take_entries(control, &reader, (uint32_t)n)) {
        return;
    }
    note_exchange(control, message->from);
    uint64_t       n_wants = rf_get_varint(&reader);
    struct rf_buf *list = rf_control_body(control);
    if (n_wants == 0 || n_wants > DELTA_ENTRIES_MAX || list == NULL) {
        return;
    }
    uint32_t n_entries = 0;
    for (uint64_t w = 0; w < n_wants; w++) {
        const struct rf_node_entry *entry =
            rf_members_by_name_hash(&control->members, rf_get_u64(&reader));
        if (entry != NULL && !reader.bad) {
            put_entry(control, list, entry);
            n_entries++;
        }
    }
    send_delta(control, message, n_entries, list, 0, NULL);
}

void rf_gossip_message(struct rf_control *control, const struct rf_message *message,
                       const struct rf_gossip_head *head)
{
    if (message->kind == RF_MSG_GOSSIP_SYN) {
        rf_rollback_note_link(control, message);
        on_syn(control, message, head->rest, head->set_hash);
    } else if (message->kind == RF_MSG_GOSSIP_ACK) {
        on_ack(control, message, head->rest, head->set_hash);
    } else {
        on_delta(control, message);
    }
}
