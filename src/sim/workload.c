/* Clients, their history, and the checks that are made while the simulation runs:
 *  - a strong read returns nothing older than any write acknowledged, or version read strongly,
 *    before it began (S105, D9); a write gets a version above all those (D7);
 *  - one version of a key means one content and one expiry on every replica and for ever (S34);
 *  - a write that was refused as not applied never shows;
 *  - a client-stamped write keeps its stamp, also when it is sent again through another node, and is
 *    answered as superseded when it is older than what was known before it began (D17);
 *  - all requests with one idempotency key are one write: it has one version, in all answers and in all
 *    stores, also before it is acknowledged; another content is refused (D17);
 *  - every request is answered at most once, and a value is one that a client wrote to that key. */
#include <stdio.h>

#include "base/hash.h"
#include "base/mem.h"
#include "format/set.h"
#include "sim/sim_private.h"

#define EXPLAIN_ONE_IN 4u /* requests: with explain=true */
#define LATE_MS 5000u     /* so late may all messages of a peer be for a while */
#define VALUE_MAX 160u
#define VALUE_MIN 16u /* number of the operation, key */

struct rf_slice rf_sim_key(const struct rf_sim *sim, uint32_t key, char space[16])
{
    if (sim->options
            .groups) { /* one to three large ones, and some keys that are groups by themselves */
        snprintf(space, 16, "g%u%c-%02u", key % (uint32_t)(1 + sim->options.seed / 2 % 3),
                 key % 11 == 5 ? '.' : '/', key);
    } else {
        snprintf(space, 16, "key-%02u", key);
    }
    return rf_slice(space, 6);
}

uint32_t rf_sim_key_number(struct rf_slice key)
{
    rf_assert(key.size == 6);
    return (uint32_t)(key.data[4] - '0') * 10 + (uint32_t)(key.data[5] - '0');
}

/* With key groups, writes move down through the keys. A fault of a copy would be hidden if its rows were soon written again, or if
 * the keys that it lacks were the newest of their group. */
static uint32_t choose_key(struct rf_sim *sim, enum rf_client_kind kind)
{
    if (!sim->options.groups || kind == RF_CLIENT_GET) {
        uint32_t first = kind == RF_CLIENT_GET ? 0 : sim->n_resting;
        return first + (uint32_t)rf_sim_random(sim, sim->n_keys - first);
    }
    return sim->n_keys - 1 -
           (uint32_t)((sim->now_us / 300000 + rf_sim_random(sim, 4)) % sim->n_keys);
}

/* ---- History ------------------------------------------------------------------------------ */

static struct rf_sim_op *new_op(struct rf_sim *sim)
{
    if (sim->n_ops == sim->cap_ops) {
        sim->cap_ops = sim->cap_ops == 0 ? 1024 : sim->cap_ops * 2;
        sim->ops = rf_mem_realloc(sim->ops, sizeof(*sim->ops) * sim->cap_ops);
        rf_assert(sim->ops != NULL);
    }
    struct rf_sim_op *op = &sim->ops[sim->n_ops++];
    *op = (struct rf_sim_op){0};
    return op;
}

/* What floors compare: neither value nor expiry, which not every answer has. */
static struct rf_row stamp_of(const struct rf_row *row)
{
    return (struct rf_row){.version = row->version, .flags = row->flags & RF_ROW_TOMBSTONE};
}

static struct rf_row *floor_of(struct rf_sim *sim, const struct rf_sim_op *op)
{
    return &sim->floors[rf_sim_scope(sim, op->node)][op->key];
}

static void raise_floor(struct rf_sim *sim, const struct rf_sim_op *op, const struct rf_row *row)
{
    struct rf_row stamp = stamp_of(row);
    if (rf_row_exists(&stamp) && rf_row_compare(&stamp, floor_of(sim, op)) > 0) {
        *floor_of(sim, op) = stamp;
    }
}

bool rf_sim_is_outlived(const struct rf_sim *sim, const struct rf_row *row)
{
    return sim->table.max_ttl_ms != 0 &&
           rf_hlc_ms(row->version.hlc) + sim->table.max_ttl_ms < sim->latest_ms;
}

bool rf_sim_is_forgotten(const struct rf_sim *sim, const struct rf_row *row, uint64_t expiry_ms)
{
    bool dead = (row->flags & RF_ROW_TOMBSTONE) != 0 || expiry_ms != 0;
    bool old = rf_hlc_ms(row->version.hlc) + sim->table.tombstone_grace_ms < sim->latest_ms;
    return dead && ((old && expiry_ms <= sim->latest_ms) || rf_sim_is_outlived(sim, row));
}

/* The operation that wrote a value; NULL when none did. */
static struct rf_sim_op *writer_of(struct rf_sim *sim, struct rf_slice value, uint32_t key)
{
    uint64_t facts[2];
    if (value.size < VALUE_MIN) {
        return NULL;
    }
    memcpy(facts, value.data, sizeof(facts));
    if (facts[0] >= sim->n_ops || facts[1] != key) {
        return NULL;
    }
    struct rf_sim_op *op = &sim->ops[facts[0]];
    return op->kind == RF_CLIENT_PUT && op->key == key ? op : NULL;
}

/* ---- Writes with an idempotency key -------------------------------------------------------- */

static uint64_t source_of(const struct rf_sim *sim, const struct rf_sim_op *op)
{
    return op->source != 0 ? op->source : (uint64_t)(op - sim->ops) + 1;
}

static void fill_idem(const struct rf_sim *sim, const struct rf_sim_op *op, struct rf_idem *idem)
{
    uint64_t facts[4] = {source_of(sim, op), op->kind, op->ttl_s + op->misuse, op->timestamp_ms};
    for (uint64_t i = 0; i < 2; i++) {
        uint64_t hash = rf_hash64(rf_slice(facts, sizeof(facts[0])), i);
        uint64_t body = rf_hash64(rf_slice(facts, sizeof(facts)), i);
        memcpy(idem->hash + 8 * i, &hash, 8);
        memcpy(idem->body + 8 * i, &body, 8);
    }
}

/* A row reaches a store: under the one version that its write has. */
static void check_one_version(struct rf_sim *sim, const struct rf_row *row, uint32_t key)
{
    if (sim->options.siblings) { /* siblings.c */
        return;
    }
    uint64_t number = rf_sim_op_of(sim, row);
    if (number != 0 && sim->ops[number - 1].conditional) {
        rf_sim_check_next(sim, &sim->ops[number - 1], row->version, false);
        return;
    }
    if (number == 0 || !sim->ops[number - 1].keyed ||
        rf_ballot_compare(row->version, sim->ops[number - 1].stamp) == 0) {
        return;
    }
    struct rf_sim_op *op = &sim->ops[number - 1];
    if (op->only.hlc == 0) {
        op->only = row->version;
    }
    if (rf_ballot_compare(row->version, op->only) != 0) {
        rf_sim_violation(sim,
                         "key %u: the write of request %llu has the versions %llx and %llx (D17)",
                         key, (unsigned long long)number, (unsigned long long)op->only.hlc,
                         (unsigned long long)row->version.hlc);
    }
}

/* ---- One version, one content ------------------------------------------------------------- */

static void grow_seen(struct rf_sim *sim)
{
    uint32_t            cap = sim->cap_seen == 0 ? 4096 : sim->cap_seen * 2;
    struct rf_sim_seen *grown = RF_NEW_ARRAY(struct rf_sim_seen, cap);
    rf_assert(grown != NULL);
    for (uint32_t i = 0; i < sim->cap_seen; i++) {
        const struct rf_sim_seen *old = &sim->seen[i];
        if (old->version.hlc != 0) {
            uint64_t facts[3] = {old->version.hlc, old->version.writer, old->key};
            uint64_t at = rf_hash64(rf_slice(facts, sizeof(facts)), 0) & (cap - 1);
            while (grown[at].version.hlc != 0) {
                at = (at + 1) & (cap - 1);
            }
            grown[at] = *old;
        }
    }
    rf_mem_free(sim->seen);
    sim->seen = grown;
    sim->cap_seen = cap;
}

/* Client-stamped writes have no writer: rows of one stamp differ by their content. */
static uint64_t writer_or_content(const struct rf_row *row)
{
    return row->version.writer != 0 ? row->version.writer : rf_hash64(row->value, row->flags);
}

static struct rf_sim_seen *seen_of(struct rf_sim *sim, const struct rf_row *row, uint32_t key)
{
    uint64_t writer = writer_or_content(row);
    uint64_t facts[3] = {row->version.hlc, writer, key};
    if (sim->n_seen * 2 >= sim->cap_seen) {
        grow_seen(sim);
    }
    uint64_t at = rf_hash64(rf_slice(facts, sizeof(facts)), 0) & (sim->cap_seen - 1);
    while (sim->seen[at].version.hlc != 0 &&
           (sim->seen[at].key != key || sim->seen[at].version.hlc != row->version.hlc ||
            sim->seen[at].version.writer != writer)) {
        at = (at + 1) & (sim->cap_seen - 1);
    }
    return &sim->seen[at];
}

uint64_t rf_sim_op_of(struct rf_sim *sim, const struct rf_row *row)
{
    if ((row->flags & RF_ROW_SET) != 0) {
        return 0;
    }
    const struct rf_sim_op *op = writer_of(sim, row->value, rf_sim_key_number(row->key));
    return op == NULL ? 0 : (uint64_t)(op - sim->ops) + 1;
}

void rf_sim_stored(struct rf_sim *sim, uint64_t number)
{
    const struct rf_sim_op *op = number == 0 ? NULL : &sim->ops[number - 1];
    if (op != NULL && op->state == RF_SIM_OP_NOT_APPLIED && !op->repeated) {
        rf_sim_violation(sim,
                         "key %u: a write refused as not applied (%s, node %u, began at "
                         "%llu us) is stored",
                         op->key, rf_rc_code(op->rc), op->node, (unsigned long long)op->start_us);
    }
}

/* Version + ttl (S34). Above a version from the future the time to live counts from the write instead, by a clock that
 * another member has confirmed. Late messages of that member may hide that both are a little behind. */
static bool is_expiry_right(const struct rf_sim *sim, const struct rf_sim_op *op,
                            const struct rf_row *row)
{
    uint64_t version_ms = rf_hlc_ms(row->version.hlc);
    uint64_t max_ms = sim->table.max_ttl_ms;
    bool     cut = max_ms != 0 && (op->ttl_s == 0 || op->ttl_s * 1000 > max_ms);
    uint64_t ttl_ms = cut ? max_ms : op->ttl_s * 1000;
    uint64_t expiry_ms = ttl_ms == 0 ? 0 : version_ms + ttl_ms;
    bool     is_ahead = version_ms > RF_SIM_EPOCH_MS + op->start_us / 1000;
    uint64_t least_ms = is_ahead || expiry_ms < LATE_MS ? 1 : expiry_ms - LATE_MS;
    return row->expiry_ms == expiry_ms ||
           (expiry_ms != 0 && row->expiry_ms < expiry_ms && row->expiry_ms >= least_ms);
}

bool rf_sim_is_issued(struct rf_sim *sim, const struct rf_version *version, uint32_t key)
{
    struct rf_row row = {.version = *version};
    return seen_of(sim, &row, key)->version.hlc != 0;
}

/* Each value of a set is a row of its own, whose version is its dot. */
static void saw_set(struct rf_sim *sim, const struct rf_row *row)
{
    struct rf_set set;
    rf_assert(rf_ok(rf_set_open(row, &set)));
    for (uint32_t i = 0; i < set.n_values; i++) {
        struct rf_set_value value = rf_set_value_at(&set, i);
        struct rf_row       one = {.version = value.dot,
                                   .expiry_ms = value.expiry_ms,
                                   .key = row->key,
                                   .value = value.bytes};
        rf_sim_saw_row(sim, &one);
        rf_sim_stored(sim, rf_sim_op_of(sim, &one));
    }
}

void rf_sim_saw_row(struct rf_sim *sim, const struct rf_row *row)
{
    if (sim->options.counters) { /* their values do not name a write */
        return;
    }
    if ((row->flags & RF_ROW_SET) != 0) {
        saw_set(sim, row);
        return;
    }
    uint32_t            key = rf_sim_key_number(row->key);
    struct rf_sim_seen *seen = seen_of(sim, row, key);
    bool                marker = (row->flags & RF_ROW_MARKER) != 0;
    uint64_t            content = marker ? 0 : rf_hash64(row->value, row->flags);
    bool                value = (row->flags & (RF_ROW_TOMBSTONE | RF_ROW_MARKER)) == 0;
    if (value && !rf_sim_is_history(row->version)) {
        check_one_version(sim, row, key);
        const struct rf_sim_op *op = writer_of(sim, row->value, key);
        if (op == NULL) {
            rf_sim_violation(sim, "key %u: a store gets a value that nobody wrote", key);
        } else if (!is_expiry_right(sim, op, row)) {
            rf_sim_violation(sim, "key %u: expiry is not version + ttl (S34)", key);
        }
    }
    if (marker && row->version.writer == 0) {
        return; /* whose, it does not say */
    }
    if (seen->version.hlc == 0) {
        *seen = (struct rf_sim_seen){{row->version.hlc, writer_or_content(row)},
                                     key,
                                     row->expiry_ms,
                                     content,
                                     rf_sim_op_of(sim, row)};
        sim->n_seen++;
        return;
    }
    /* A rebuild puts a tombstone in the place of a forgotten row, under its version (rule L2 of core/control/streaming/README.md). */
    bool forgotten = (row->flags & RF_ROW_TOMBSTONE) != 0 && seen->op != 0;
    /* That tombstone has no expiry, and only a row older than tombstone_grace is replaced. */
    uint64_t expiry_ms = forgotten && rf_sim_is_forgotten(sim, row, 0) ? 0 : seen->expiry_ms;
    if (expiry_ms != row->expiry_ms) {
        rf_sim_violation(sim, "key %u: one version, two expiries", key);
    }
    if (!marker && !forgotten && seen->content != 0 && seen->content != content) {
        rf_sim_violation(sim, "key %u: version %llx/%llx was issued twice", key,
                         (unsigned long long)row->version.hlc,
                         (unsigned long long)row->version.writer);
    }
    seen->content = marker ? seen->content : content;
}

/* ---- Requests ----------------------------------------------------------------------------- */

/* What a client writes: number and key, and as many bytes as follow from them, so that a retry writes
 * the same. */
static void fill_value(uint64_t number, uint32_t key, uint8_t *value, size_t size)
{
    struct rf_rng bytes = {number};
    uint64_t      facts[2] = {number, key};
    memcpy(value, facts, sizeof(facts));
    for (size_t i = VALUE_MIN; i < size; i++) {
        value[i] = (uint8_t)rf_rng_next(&bytes);
    }
}

static size_t value_size(uint64_t number)
{
    struct rf_rng rng = {~number};
    return VALUE_MIN + rf_rng_below(&rng, VALUE_MAX);
}

void rf_sim_add_past_write(struct rf_sim *sim, uint32_t key, uint64_t ttl_s, struct rf_buf *value)
{
    uint8_t  bytes[VALUE_MIN + VALUE_MAX];
    uint64_t number = sim->n_ops;
    *new_op(sim) = (struct rf_sim_op){.kind = RF_CLIENT_PUT,
                                      .state = RF_SIM_OP_ACKED,
                                      .replied = true,
                                      .key = key,
                                      .ttl_s = ttl_s,
                                      .maybe = true,
                                      .done_us = 1,
                                      .end_us = 1,
                                      .known_us = 1};
    fill_value(number, key, bytes, value_size(number));
    rf_buf_clear(value);
    rf_buf_append_slice(value, sim->options.counters ? rf_slice_str("1")
                                                     : rf_slice(bytes, value_size(number)));
    rf_assert(!value->failed);
}

/* Now and then a client stamps its write, on a coarse clock of its own: some stamps are equal, some
 * are late, some ahead. */
static uint64_t client_stamp(struct rf_sim *sim)
{
    uint64_t now_ms = RF_SIM_EPOCH_MS + sim->now_us / 1000;
    uint64_t grace_ms = sim->table.tombstone_grace_ms;
    uint64_t past_ms = grace_ms / 2 < 3000 ? grace_ms / 2 : 3000; /* older ones are refused (D17) */
    return (now_ms - past_ms + 32 + rf_sim_random(sim, past_ms + 400)) / 32 * 32;
}

static void submit_op(struct rf_sim *sim, uint64_t number)
{
    struct rf_sim_op *op = &sim->ops[number];
    uint64_t          source = op->source != 0 ? op->source - 1 : number;
    char              space[16];
    struct rf_slice   name = rf_sim_key(sim, op->key, space);
    size_t size = op->kind != RF_CLIENT_PUT ? 0 : sim->options.counters ? 1 : value_size(source);
    struct rf_blob *blob = rf_blob_new(name.size + size + op->saw.size);
    rf_assert(blob != NULL);
    memcpy(blob->data, name.data, name.size);
    if (size != 0 && sim->options.counters) {
        blob->data[name.size] = '1';
    } else if (size != 0) {
        fill_value(source, op->key, blob->data + name.size, size);
    }
    if (op->saw.size != 0) {
        memcpy(blob->data + name.size + size, sim->contexts.data + op->saw.at, op->saw.size);
    }
    struct rf_event event = {.kind = RF_EV_CLIENT};
    event.as.client = (struct rf_client_op){
        .kind = op->kind,
        .strong = op->strong,
        .explain = number % EXPLAIN_ONE_IN == 0,
        .client = number + 1,
        .table = RF_SIM_TABLE,
        .ttl_s = op->ttl_s,
        .timestamp_ms = op->timestamp_ms,
        .versioning = op->conditional      ? RF_BY_CONDITION
                      : op->stamp.hlc != 0 ? RF_BY_STAMP
                      : op->keyed          ? RF_BY_KEY
                                           : RF_BY_COORDINATOR,
        .expects = op->expects,
        .row = {.version = op->stamp,
                .key = rf_slice(blob->data, name.size),
                .value = rf_slice(blob->data + name.size, size),
                .blob = blob},
        .context = rf_slice(blob->data + name.size + size, op->saw.size),
    };
    if (op->keyed && op->stamp.hlc == 0) {
        fill_idem(sim, op, &event.as.client.idem);
        sim->result.keyed++;
    }
    op->began_far = rf_sim_needs_wan(sim, op->node);
    sim->result.requests++;
    rf_sim_push(sim, &sim->nodes[op->node], (uint32_t)rf_sim_random(sim, sim->options.n_shards),
                &event);
}

uint64_t rf_sim_start_op(struct rf_sim *sim, uint32_t client, uint32_t node,
                         enum rf_client_kind kind, uint32_t key, bool strong)
{
    uint64_t          number = sim->n_ops;
    struct rf_sim_op *op = new_op(sim);
    op->kind = kind;
    op->strong = strong;
    op->key = key;
    op->client = client;
    op->node = node;
    op->start_us = sim->now_us;
    op->floor = *floor_of(sim, op);
    bool may_expire = kind == RF_CLIENT_PUT && !sim->options.counters && !rf_sim_is_scheduled(sim);
    uint32_t expiring = sim->options.conditional ? 600000 : 150000; /* locks and leases */
    op->ttl_s = may_expire && rf_sim_chance(sim, expiring) ? 1 + rf_sim_random(sim, 20) : 0;
    bool write = kind != RF_CLIENT_GET && !sim->options.conditional;
    bool stamps = write && !sim->options.siblings;
    op->timestamp_ms = stamps && rf_sim_chance(sim, 100000) ? client_stamp(sim) : 0;
    op->keyed = write && !rf_sim_is_forgetful(sim) && rf_sim_chance(sim, 200000);
    if (stamps && !op->keyed && rf_sim_chance(sim, 400000)) {
        rf_sim_choose_stamp(sim, op);
    }
    if (sim->options.conditional && kind != RF_CLIENT_GET) {
        rf_sim_use_expected(sim, op);
    }
    if (sim->options.siblings && kind != RF_CLIENT_GET) {
        rf_sim_use_context(sim, op);
    }
    if (op->keyed) {
        sim->keyed[rf_sim_random(sim, RF_SIM_KEYED)] = number + 1;
    }
    submit_op(sim, number);
    return number + 1;
}

/* A write is sent again through any node, and is the same write: one that its client stamped, or one with
 * an idempotency key, whose outcome may be known or not. */
static uint64_t try_again(struct rf_sim *sim, uint32_t client, uint32_t node, uint64_t former)
{
    uint64_t          number = sim->n_ops;
    struct rf_sim_op *op = new_op(sim);
    *op = sim->ops[former - 1];
    op->source = op->source != 0 ? op->source : former;
    op->state = RF_SIM_OP_WAITING;
    op->replied = false;
    op->client = client;
    op->node = node;
    op->start_us = sim->now_us;
    op->floor = *floor_of(sim, op);
    op->only = (struct rf_version){0, 0};
    op->done_us = 0;
    op->maybe = false;
    struct rf_sim_op *source = &sim->ops[op->source - 1];
    source->repeated = true;
    if (op->falls_back) {
        op->stamp = (struct rf_version){0, 0};
        op->falls_back = sim->ops[former - 1].falls_back = false;
    }
    op->misuse =
        op->keyed && op->stamp.hlc == 0 && source->only.hlc != 0 && rf_sim_chance(sim, 100000);
    if (sim->options.siblings) {
        rf_sim_use_context(sim, op);
    }
    submit_op(sim, number);
    return number + 1;
}

/* What the client repeats now: a write of its own whose outcome is unknown, or any one with an
 * idempotency key; 0: nothing. */
static uint64_t to_repeat(struct rf_sim *sim, uint32_t client)
{
    uint64_t number = sim->clients[client].again;
    sim->clients[client].again = 0;
    return number == 0 && rf_sim_chance(sim, 40000) ? sim->keyed[rf_sim_random(sim, RF_SIM_KEYED)]
                                                    : number;
}

/* An idempotency key holds in one region, and not beyond the loss of the owners that know it. */
static bool may_repeat(const struct rf_sim *sim, uint64_t number, uint32_t node)
{
    const struct rf_sim_op *first = &sim->ops[source_of(sim, &sim->ops[number - 1]) - 1];
    return rf_sim_binds(sim, first->node, first->start_us, node) &&
           !(sim->regions.may_be_local && sim->regions.switched_off != 0);
}

static void client_later(struct rf_sim *sim, uint32_t client, uint64_t delay_us)
{
    rf_sim_schedule(sim, RF_SIM_CLIENT, delay_us)->machine = client;
}

/* Where no request may fail, clients use a node from when it serves until it has left the cluster. */
static bool is_open(const struct rf_sim *sim, uint32_t node)
{
    return !rf_sim_is_calm(sim) ||
           (sim->nodes[node].open_at_us <= sim->now_us && !rf_sim_has_left(sim, &sim->nodes[node]));
}

/* A proxy doubles the request: a client that is idle sends a copy through any node at once. */
static void double_try(struct rf_sim *sim, uint64_t number)
{
    uint32_t client = (uint32_t)rf_sim_random(sim, sim->n_clients);
    if (sim->clients[client].op == 0 && sim->clients[client].again == 0) {
        sim->clients[client].again = number;
        client_later(sim, client, rf_sim_random(sim, 2000));
    }
}

void rf_sim_client_run(struct rf_sim *sim, uint32_t client)
{
    if (!sim->load || sim->clients[client].op != 0) {
        return;
    }
    if (sim->restore.runs) {
        client_later(sim, client, rf_sim_random(sim, 200000));
        return;
    }
    uint32_t node = sim->only_coordinator != NULL ? sim->only_coordinator->index
                                                  : (uint32_t)rf_sim_random(sim, sim->n_nodes);
    uint64_t again = sim->clients[client].again;
    bool     is_far = again != 0 &&
                      rf_sim_scope(sim, sim->ops[again - 1].node) != rf_sim_scope(sim, node) &&
                      rf_sim_chance(sim, 950000);
    if (!sim->nodes[node].up || node == sim->spared || !is_open(sim, node) || is_far) {
        client_later(sim, client, 1000 + rf_sim_random(sim, 5000));
        return;
    }
    rf_sim_maybe_list(sim, node);
    rf_sim_maybe_query(sim, node);
    rf_sim_maybe_back_up(sim, node);
    rf_sim_maybe_restore_late(sim, node);
    rf_sim_maybe_visit_neighbours(sim, node);
    rf_sim_maybe_visit_vanishing(sim, node);
    rf_sim_maybe_fold(sim, node);
    uint64_t former = to_repeat(sim, client);
    if (former != 0 && may_repeat(sim, former, node)) {
        sim->clients[client].op = try_again(sim, client, node, former);
        return;
    }
    uint32_t dice = (uint32_t)rf_sim_random(sim, 100);
    if (rf_sim_has_expected(sim, client)) {
        sim->clients[client].op =
            rf_sim_start_op(sim, client, node, dice < 85 ? RF_CLIENT_PUT : RF_CLIENT_DELETE,
                            sim->clients[client].key, false);
        return;
    }
    uint32_t            puts = sim->options.scenario == RF_SIM_PURGE ? 25 : 40;
    enum rf_client_kind kind = sim->options.conditional ? RF_CLIENT_GET
                               : dice < puts            ? RF_CLIENT_PUT
                               : dice < 50              ? RF_CLIENT_DELETE
                                                        : RF_CLIENT_GET;
    if (sim->options.siblings) {
        kind = rf_sim_sibling_kind(sim, client, kind);
    }
    bool     strong = dice < 85 && sim->options.scenario != RF_SIM_HINTS &&
                      sim->options.scenario != RF_SIM_REPAIR;
    uint64_t number = rf_sim_start_op(sim, client, node, kind, choose_key(sim, kind), strong);
    sim->clients[client].op = number;
    if (sim->ops[number - 1].stamp.hlc != 0 && rf_sim_chance(sim, 150000)) {
        double_try(sim, number);
    }
}

static void client_done(struct rf_sim *sim, const struct rf_sim_op *op)
{
    bool again = op->state == RF_SIM_OP_UNKNOWN && (op->timestamp_ms != 0 || op->keyed);
    if (op->stamp.hlc != 0) { /* its outcome may stay unknown for good */
        again = op->falls_back || (again && rf_sim_chance(sim, 700000));
    }
    sim->clients[op->client].op = 0;
    sim->clients[op->client].again = again ? (uint64_t)(op - sim->ops) + 1 : 0;
}

/* ---- Replies ------------------------------------------------------------------------------ */

/* It keeps its stamp; when a newer version was known, the answer says that it is superseded (D17). */
static void check_client_stamped(struct rf_sim *sim, struct rf_sim_op *op,
                                 const struct rf_reply *reply)
{
    uint64_t      hlc = rf_hlc_make(op->timestamp_ms, 0);
    struct rf_row stamp = stamp_of(&reply->row);
    if (reply->row.version.hlc != hlc || reply->row.version.writer != 0) {
        rf_sim_violation(sim, "key %u: a client-stamped write got another version (D17)", op->key);
    }
    if (rf_row_compare(&stamp, &op->floor) < 0 && !reply->superseded) {
        rf_sim_violation(sim,
                         "key %u: a client-stamped write lost, but is not called superseded (D17)",
                         op->key);
    }
    raise_floor(sim, op, &reply->row);
}

/* One version for all requests with the key; one that lost is called superseded (D17). */
static void check_keyed(struct rf_sim *sim, struct rf_sim_op *op, const struct rf_reply *reply)
{
    uint64_t          number = source_of(sim, op);
    struct rf_sim_op *source = &sim->ops[number - 1];
    sim->result.replays += reply->replayed;
    if (op->misuse) {
        rf_sim_violation(sim, "key %u: another content under the same idempotency key", op->key);
    }
    if (source->only.hlc == 0) {
        source->only = reply->row.version;
    }
    if (rf_ballot_compare(source->only, reply->row.version) != 0) {
        rf_sim_violation(sim,
                         "key %u: request %llu was acknowledged as %llx, and now as %llx (D17)",
                         op->key, (unsigned long long)number, (unsigned long long)source->only.hlc,
                         (unsigned long long)reply->row.version.hlc);
    }
    struct rf_row stamp = stamp_of(&reply->row);
    bool          older = rf_row_compare(&stamp, &op->floor) < 0;
    if (older && (!reply->superseded || (op->source == 0 && op->timestamp_ms == 0))) {
        rf_sim_violation(
            sim,
            "key %u: request %llu is acknowledged with version %llx%s, older than %llx "
            "that was known before it began (D7, D17)",
            op->key, (unsigned long long)number, (unsigned long long)reply->row.version.hlc,
            reply->superseded ? ", superseded" : "", (unsigned long long)op->floor.version.hlc);
    }
    raise_floor(sim, op, &reply->row);
}

static void check_written(struct rf_sim *sim, struct rf_sim_op *op, const struct rf_reply *reply)
{
    if (op->stamp.hlc != 0) {
        if (rf_sim_check_stamped(sim, op, reply)) {
            raise_floor(sim, op, &reply->row);
        }
        return;
    }
    rf_sim_note_written(sim, op, reply);
    bool conflict = reply->rc == RF_IDEMPOTENCY_CONFLICT;
    sim->result.conflicts += conflict;
    if (conflict && !op->misuse) {
        rf_sim_violation(sim, "key %u: a repeated write is taken for another one (D17)", op->key);
    }
    if (reply->rc != RF_OK) {
        op->state = reply->outcome_unknown ? RF_SIM_OP_UNKNOWN : RF_SIM_OP_NOT_APPLIED;
        sim->result.conflicts += reply->rc == RF_PRECONDITION_FAILED;
        return;
    }
    if (op->conditional) {
        rf_sim_check_next(sim, op, reply->row.version, true);
    }
    op->state = RF_SIM_OP_ACKED;
    if (op->keyed) {
        check_keyed(sim, op, reply);
        return;
    }
    if (op->timestamp_ms != 0) {
        check_client_stamped(sim, op, reply);
        return;
    }
    struct rf_row stamp = stamp_of(&reply->row);
    if (rf_row_compare(&stamp, &op->floor) <= 0) {
        rf_sim_violation(sim,
                         "key %u: a write was acknowledged with version %llx, not above %llx "
                         "that was known before it began (D7)",
                         op->key, (unsigned long long)reply->row.version.hlc,
                         (unsigned long long)op->floor.version.hlc);
    }
    raise_floor(sim, op, &reply->row);
}

/* Notes which write a strong read shows: by its version, when it is expired and comes without value;
 * that of a client-stamped one does not say whose it is. */
static void note_shown(struct rf_sim *sim, struct rf_sim_op *op, const struct rf_reply *reply)
{
    const struct rf_row *row = &reply->row;
    bool                 nothing = !rf_row_exists(row) || (row->flags & RF_ROW_TOMBSTONE) != 0;
    uint64_t             number = 0;
    if (reply->rc == RF_OK) {
        number = rf_sim_op_of(sim, row);
    } else if (!nothing && row->version.writer == 0) {
        return;
    } else if (!nothing) {
        number = seen_of(sim, row, op->key)->op;
    }
    op->shown = number;
    op->done_us = sim->now_us;
}

/* May all replicas have forgotten the key? They may when a delete or an expiring write at or above the floor is old enough,
 * whether it was acknowledged or not. */
static bool may_be_forgotten(const struct rf_sim *sim, const struct rf_sim_op *op,
                             bool *ret_expired)
{
    bool forgotten = false;
    for (uint32_t i = 0; i < sim->cap_seen; i++) {
        const struct rf_sim_seen *seen = &sim->seen[i];
        struct rf_row             row = {.version = seen->version,
                                         .flags = seen->op == 0 ? RF_ROW_TOMBSTONE : 0};
        if (seen->version.hlc != 0 && seen->key == op->key &&
            seen->version.hlc >= op->floor.version.hlc &&
            rf_sim_is_forgotten(sim, &row, seen->expiry_ms)) {
            forgotten = true;
            *ret_expired = *ret_expired || seen->op != 0;
        }
    }
    return forgotten;
}

static void check_read(struct rf_sim *sim, struct rf_sim_op *op, const struct rf_reply *reply)
{
    bool found = reply->rc == RF_OK;
    if (!found && reply->rc != RF_ITEM_NOT_FOUND) {
        op->state = RF_SIM_OP_UNKNOWN;
        return;
    }
    op->state = RF_SIM_OP_ACKED;
    if (found && writer_of(sim, reply->row.value, op->key) == NULL) {
        rf_sim_violation(sim, "key %u: a read returns a value that nobody wrote", op->key);
    }
    if (!found) {
        rf_sim_check_denial(sim, op->key);
    }
    if (!op->strong || rf_sim_is_outlived(sim, &op->floor)) {
        return;
    }
    struct rf_row stamp = stamp_of(&reply->row);
    bool          expired = false;
    bool          forgotten = !rf_row_exists(&stamp) && may_be_forgotten(sim, op, &expired);
    sim->result.reads_checked++;
    if (rf_row_compare(&stamp, &op->floor) < 0 && !forgotten) {
        rf_sim_violation(sim,
                         "key %u: a strong read through node %u returned version %llx, older "
                         "than %llx that was known before it began (S105)",
                         op->key, op->node, (unsigned long long)stamp.version.hlc,
                         (unsigned long long)op->floor.version.hlc);
    }
    raise_floor(sim, op, &stamp);
    rf_sim_stamp_shown(sim, op->node, stamp.version);
    if (sim->options.conditional && op->client < sim->n_clients) {
        rf_sim_note_expected(sim, op, reply);
    }
    if (!expired) { /* an expired write showed its version before */
        note_shown(sim, op, reply);
    }
}

/* The explanation of an answer agrees with it (D20). */
static void check_explain(struct rf_sim *sim, const struct rf_sim_op *op,
                          const struct rf_reply *reply)
{
    const struct rf_explain *explain = reply->explain;
    bool                     read = op->kind == RF_CLIENT_GET;
    bool                     has_row = !read; /* a write may have been stored below a newer one */
    uint32_t                 n = 0;
    for (uint32_t r = 0; explain != NULL && r < explain->n; r++) {
        const struct rf_explain_replica *replica = &explain->replicas[r];
        bool                             answered = replica->outcome == RF_EXPLAIN_ANSWERED;
        n += answered && (read || replica->status == RF_STORE_STORED ||
                          replica->status == RF_STORE_HELD || replica->status == RF_STORE_UNREAD);
        has_row = has_row || (answered && replica->version.hlc == reply->row.version.hlc);
        bool asked = replica->role != RF_EXPLAIN_UNASKED;
        bool unasked = replica->outcome >= RF_EXPLAIN_DEAD;
        if (asked == unasked || replica->asked_us < (asked ? explain->started_us : 0) ||
            (answered && replica->answered_us < replica->asked_us)) {
            rf_sim_violation(sim, "an explanation contradicts itself");
        }
    }
    /* While owners change, the fewer count of those before and those after. */
    bool counts = read || rf_sim_is_operated(sim) ? n >= reply->acked : n == reply->acked;
    if (explain != NULL && reply->rc == RF_OK && !(counts && has_row)) {
        rf_sim_violation(sim, "an explanation names %u answers, the reply %u", n, reply->acked);
    }
    sim->result.explained += explain != NULL;
}

/* A reply to a client that is not in the history. */
static void pass_on(struct rf_sim *sim, const struct rf_sim_node *node,
                    const struct rf_reply *reply)
{
    bool disturbed = !rf_sim_is_calm(sim) || rf_sim_has_left(sim, node) ||
                     rf_sim_may_be_cut_off(sim, node->index);
    if (reply->client == RF_SIM_LISTER) {
        rf_sim_listed(sim, reply, disturbed);
    } else if (reply->client == RF_SIM_BACKUP) {
        rf_sim_backed_up(sim, reply, disturbed || !sim->load);
    } else if (reply->client < RF_SIM_VANISHER) {
        rf_sim_neighbour_reply(sim, reply);
    } else if (reply->client < RF_SIM_QUERIER) {
        rf_sim_vanishing_reply(sim, node->index, reply);
    } else if (reply->client < RF_SIM_FOLDER) {
        rf_sim_queries_reply(sim, reply, disturbed || !sim->load);
    } else if (reply->client < RF_SIM_RESTORER) {
        rf_sim_folds_reply(sim, node->index, reply);
    } else {
        rf_sim_restored(sim, reply);
    }
}

void rf_sim_reply(struct rf_sim *sim, struct rf_sim_node *node, const struct rf_reply *reply)
{
    if (reply->client >= RF_SIM_NEIGHBOUR) {
        pass_on(sim, node, reply);
        return;
    }
    rf_assert(reply->client != 0 && reply->client <= sim->n_ops);
    struct rf_sim_op *op = &sim->ops[reply->client - 1];
    if (op->replied || op->node != node->index) {
        rf_sim_violation(sim, "request %llu was answered twice", (unsigned long long)reply->client);
        return;
    }
    op->replied = true;
    op->rc = reply->rc;
    check_explain(sim, op, reply);
    if (sim->options.counters) {
        rf_sim_check_counter(sim, op, reply);
    } else if (sim->options.siblings) {
        rf_sim_check_siblings(sim, op, reply);
    } else if (op->kind == RF_CLIENT_GET) {
        check_read(sim, op, reply);
    } else {
        check_written(sim, op, reply);
    }
    bool acked = op->state == RF_SIM_OP_ACKED;
    if (acked && op->kind != RF_CLIENT_GET && op->timestamp_ms == 0) {
        op->acked_ms = RF_SIM_EPOCH_MS + sim->now_us / 1000;
        op->acked_hlc = reply->row.version.hlc;
    }
    sim->result.acked += acked;
    sim->result.failed += op->state == RF_SIM_OP_NOT_APPLIED;
    sim->result.unknown += op->state == RF_SIM_OP_UNKNOWN;
    if (!acked && !rf_sim_may_fail(sim, node, op, reply)) {
        rf_sim_violation(sim, "node %u: a request failed without any fault: %s (began at %llu us)",
                         node->index, rf_rc_code(reply->rc), (unsigned long long)op->start_us);
    }
    uint64_t facts[4] = {reply->client, reply->rc, reply->row.version.hlc, sim->now_us};
    sim->trace = rf_hash64(rf_slice(facts, sizeof(facts)), sim->trace);
    client_done(sim, op);
    /* One who tries again waits, or a cluster without a quorum would see nothing else. */
    bool waits = sim->clients[op->client].again != 0 && op->keyed && !op->falls_back;
    /* At that pace each item still changes about every second, and long faults stay cheap. */
    uint64_t rest_us =
        waits || sim->options.scenario == RF_SIM_PARTIAL || sim->options.fleet ? 300000 : 40000;
    client_later(sim, op->client, rf_sim_random(sim, rest_us));
}

void rf_sim_clients_lost(struct rf_sim *sim, uint32_t node)
{
    rf_sim_folds_lost(sim, node);
    rf_sim_queries_lost(sim, node);
    sim->listing.runs = sim->listing.runs && sim->listing.node != node;
    sim->backup.waits = sim->backup.waits && sim->backup.listing.node != node;
    for (uint32_t c = 0; c < sim->n_clients; c++) {
        struct rf_sim_op *op = sim->clients[c].op == 0 ? NULL : &sim->ops[sim->clients[c].op - 1];
        if (op != NULL && op->node == node) {
            op->replied = true;
            op->state = RF_SIM_OP_UNKNOWN;
            rf_sim_note_lost(sim, op);
            sim->result.unknown++;
            client_done(sim, op);
            client_later(sim, c, 1000 + rf_sim_random(sim, 40000));
        }
    }
}

void rf_sim_workload_fini(struct rf_sim *sim)
{
    rf_sim_folds_fini(sim);
    rf_sim_queries_fini(sim);
    rf_buf_fini(&sim->contexts);
    rf_buf_fini(&sim->covered);
    rf_buf_fini(&sim->blind);
    rf_buf_fini(&sim->updates);
    rf_mem_free(sim->ops);
    rf_mem_free(sim->seen);
}
