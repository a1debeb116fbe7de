/* Three shard machines that exchange messages directly: no allocation in steady state, digest reads (D11),
 * and hedged reads (D12, S66). */
#include "shard_util.h"

#include "base/mem.h"

#define TABLE 99u /* on all three nodes */
#define TABLE_OF_TWO 100u
#define N 3u
#define QUEUE_MAX 64u
#define VALUE_SIZE 200u

/* One node with its machine and a store of one row. */
struct node {
    struct rf_shard *shard;
    struct rf_row    row;     /* borrows bench.value; version 0: absent */
    bool             silent;  /* messages to it are lost */
    bool             damaged; /* it answers "cannot say" (D10) */
};

struct bench {
    struct node     nodes[N];
    struct rf_view *view;
    struct rf_time  now;
    struct rf_blob *key;
    struct rf_blob *value; /* key, then value */
    struct {
        uint32_t        to;
        struct rf_event event;
    } queue[QUEUE_MAX];
    uint32_t         first, n;
    struct rf_effect list[RF_EFFECTS_MIN];
    struct rf_reply  last;
    uint8_t          last_first_byte; /* of the row's value */
    uint32_t         n_replies;
    uint64_t         table; /* index of the nodes that clients use */
    uint64_t         reads_sent[N], digests_answered, full_answered;
};

static void push(struct bench *bench, uint32_t to, const struct rf_event *event)
{
    assert_true(bench->n < QUEUE_MAX);
    uint32_t at = (bench->first + bench->n++) % QUEUE_MAX;
    bench->queue[at].to = to;
    bench->queue[at].event = *event;
}

/* The store takes over the operation's reference. Completions hold one to the stored value. */
static void store(struct bench *bench, uint32_t node, const struct rf_store_op *op)
{
    struct rf_event event = {.kind = RF_EV_STORED};
    event.as.stored =
        (struct rf_store_done){.kind = op->kind, .tag = op->tag, .status = RF_STORE_STORED};
    if (op->kind == RF_STORE_APPLY) {
        event.as.stored.as.apply.version = op->as.apply.row.version;
    }
    if (op->kind == RF_STORE_READ) {
        bool found = rf_row_exists(&bench->nodes[node].row);
        event.as.stored.status = found ? RF_STORE_FOUND : RF_STORE_ABSENT;
        if (bench->nodes[node].damaged) {
            event.as.stored.status = RF_STORE_CANNOT_SAY;
        } else {
            event.as.stored.as.read.row = bench->nodes[node].row;
            rf_blob_take(rf_store_done_blob(&event.as.stored));
        }
    } else if (op->as.apply.mode == RF_APPLY_COMPARE) {
        event.as.stored.status = RF_STORE_ABSENT; /* clients write one after the other */
    } else if (op->table >= TABLE &&
               rf_row_compare(&op->as.apply.row, &bench->nodes[node].row) > 0) {
        bench->nodes[node].row = op->as.apply.row;
        bench->nodes[node].row.key = rf_slice(bench->value->data, 1);
        bench->nodes[node].row.value = rf_slice(bench->value->data + 1, VALUE_SIZE);
        bench->nodes[node].row.blob = bench->value;
    }
    rf_blob_drop(rf_store_op_blob(op));
    push(bench, node, &event);
}

/* A link handle is the index of the asking node. */
static void send(struct bench *bench, uint32_t from, uint32_t to, const struct rf_message *message)
{
    struct rf_event event = {.kind = RF_EV_MESSAGE, .as.message = *message};
    event.as.message.from = test_node_id(from);
    event.as.message.link = from;
    bench->reads_sent[to] += message->kind == RF_MSG_READ;
    if (message->kind == RF_MSG_READ_ACK) {
        bench->digests_answered += message->digest;
        bench->full_answered += !message->digest;
    }
    if (bench->nodes[to].silent) {
        rf_blob_drop(message->row.blob);
        return;
    }
    push(bench, to, &event);
}

static void carry_out(struct bench *bench, uint32_t node, const struct rf_effect *effect)
{
    switch (effect->kind) {
    case RF_FX_SEND:
        send(bench, node, (uint32_t)(effect->node >> 12) - 1, &effect->as.message);
        break;
    case RF_FX_ANSWER:
        send(bench, node, (uint32_t)effect->as.message.link, &effect->as.message);
        break;
    case RF_FX_STORE:
        store(bench, node, &effect->as.store);
        break;
    case RF_FX_REPLY:
        bench->n_replies++;
        bench->last = effect->as.reply;
        bench->last_first_byte =
            effect->as.reply.row.value.size == 0 ? 0 : effect->as.reply.row.value.data[0];
        rf_blob_drop(effect->as.reply.row.blob);
        break;
    case RF_FX_SEND_ADDR:
    case RF_FX_PUBLISH:
    case RF_FX_ALIVE:
    case RF_FX_STORAGE:
    case RF_FX_CLOCK:
    case RF_FX_REFUSED:
    case RF_FX_MOVED:
    case RF_FX_CHANGES:
    case RF_FX_TOPOLOGY:
    case RF_FX_CHANGED:
    case RF_FX_DIFFERS:
    case RF_FX_ABSENT:
    case RF_FX_TWIN:
    case RF_FX_TWIN_FIRST:
    case RF_FX_RAISE:
    case RF_FX_GENERATION:
    default:
        fail_msg("an effect that a shard never has: %d", (int)effect->kind);
    }
}

static void step(struct bench *bench, uint32_t node, struct rf_event *event)
{
    struct rf_effects effects = {.list = bench->list, .max = RF_EFFECTS_MIN};
    event->now = bench->now;
    assert_rc_ok(rf_shard_step(bench->nodes[node].shard, event, 1, &effects));
    for (uint32_t i = 0; i < effects.n; i++) {
        carry_out(bench, node, &bench->list[i]);
    }
}

static void run(struct bench *bench)
{
    while (bench->n != 0) {
        uint32_t        to = bench->queue[bench->first].to;
        struct rf_event event = bench->queue[bench->first].event;
        bench->first = (bench->first + 1) % QUEUE_MAX;
        bench->n--;
        step(bench, to, &event);
        if (event.kind == RF_EV_MESSAGE) {
            rf_blob_drop(event.as.message.row.blob);
        } else if (event.kind == RF_EV_STORED) {
            rf_blob_drop(rf_store_done_blob(&event.as.stored));
        }
    }
}

static void client(struct bench *bench, uint32_t node, enum rf_client_kind kind, bool strong)
{
    struct rf_event event = {.kind = RF_EV_CLIENT};
    bool            put = kind == RF_CLIENT_PUT;
    event.as.client = (struct rf_client_op){.kind = kind, .strong = strong, .table = bench->table};
    event.as.client.row.key = rf_slice(bench->value->data, 1);
    event.as.client.row.value = rf_slice(bench->value->data + 1, put ? VALUE_SIZE : 0);
    event.as.client.row.blob = bench->value;
    step(bench, node, &event);
    run(bench);
}

static void advance(struct bench *bench, uint64_t us)
{
    bench->now.mono_us += us;
    bench->now.wall_ms += us / 1000;
    for (uint32_t i = 0; i < N; i++) {
        struct rf_event tick = {.kind = RF_EV_TICK};
        step(bench, i, &tick);
    }
    run(bench);
}

static int set_up(void **state)
{
    static struct bench bench;
    struct rf_table     tables[2] = {test_table(TABLE), test_table(TABLE_OF_TWO)};
    tables[1].name[0] = 'e';
    tables[1].side[0].copies = 2;
    memset(&bench, 0, sizeof(bench));
    bench.table = TABLE;
    bench.now = (struct rf_time){.mono_us = 1000000, .wall_ms = 1750000000000};
    bench.value = rf_blob_new(1 + VALUE_SIZE);
    bench.view = test_view(N, tables, 2);
    for (uint32_t i = 0; i < N; i++) {
        struct rf_shard_config config = test_shard_config(test_node_id(i), 16);
        config.rng_seed = i;
        struct rf_event view = {.kind = RF_EV_VIEW, .as.view = bench.view};
        assert_rc_ok(rf_shard_new(&config, &bench.nodes[i].shard));
        step(&bench, i, &view);
    }
    *state = &bench;
    return 0;
}

static int tear_down(void **state)
{
    struct bench *bench = *state;
    run(bench);
    for (uint32_t i = 0; i < N; i++) {
        rf_shard_check(bench->nodes[i].shard);
        rf_shard_free(bench->nodes[i].shard);
    }
    rf_view_drop(bench->view);
    assert_int_equal(1, bench->value->refs);
    rf_blob_drop(bench->value);
    return 0;
}

/* The core allocates nothing per request. Method: 10,000 writes and as many strong and eventual reads through
 * all coordinators, with the host's counter before and after. */
static void steady_state_allocates_nothing(void **state)
{
    struct bench *bench = *state;
    client(bench, 0, RF_CLIENT_PUT, true);
    assert_int_equal(RF_OK, bench->last.rc);
    uint64_t before = rf_mem_allocations();
    uint32_t replies = bench->n_replies;
    for (uint32_t i = 0; i < 10000; i++) {
        client(bench, i % N, RF_CLIENT_PUT, true);
        assert_int_equal(RF_OK, bench->last.rc);
        client(bench, (i + 1) % N, RF_CLIENT_GET, true);
        assert_int_equal(RF_OK, bench->last.rc);
        client(bench, (i + 2) % N, RF_CLIENT_GET, false);
        assert_int_equal(RF_OK, bench->last.rc);
        advance(bench, 100);
    }
    assert_int_equal(before, rf_mem_allocations());
    assert_int_equal(replies + 30000, bench->n_replies);
}

/* D11: when all replicas agree, a strong read transfers at most one value. Method: counts the answers of
 * peers. The coordinator's own row is always complete. */
static void strong_reads_move_digests(void **state)
{
    struct bench *bench = *state;
    client(bench, 0, RF_CLIENT_PUT, true);
    client(bench, 1, RF_CLIENT_GET, true);
    assert_int_equal(RF_OK, bench->last.rc);
    assert_int_equal(VALUE_SIZE, bench->last.row.value.size);
    assert_int_equal(2, bench->digests_answered);
    assert_int_equal(0, bench->full_answered);
    assert_int_equal(0, rf_shard_stats(bench->nodes[1].shard).fetches);
}

/* D9, D11: a coordinator with an old row gets the complete newest row, answers with it, and is repaired.
 * Method: node 0 misses a write. */
static void a_digest_that_wins_is_fetched(void **state)
{
    struct bench *bench = *state;
    client(bench, 1, RF_CLIENT_PUT, true);
    bench->now.mono_us += 1000;
    bench->nodes[0].silent = true;
    client(bench, 1, RF_CLIENT_PUT, true);
    bench->nodes[0].silent = false;
    uint64_t newest = bench->nodes[1].row.version.hlc;
    assert_true(bench->nodes[0].row.version.hlc < newest);
    client(bench, 0, RF_CLIENT_GET, true);
    assert_int_equal(RF_OK, bench->last.rc);
    assert_int_equal(newest, bench->last.row.version.hlc);
    assert_int_equal(VALUE_SIZE, bench->last.row.value.size);
    assert_true(rf_shard_stats(bench->nodes[0].shard).fetches >= 1);
    assert_int_equal(newest, bench->nodes[0].row.version.hlc);
    advance(bench, 3000000);
}

/* S79: a coordinator that is a replica reads its own store, without a message or a hedged read. */
static void a_local_replica_answers_alone(void **state)
{
    struct bench *bench = *state;
    client(bench, 0, RF_CLIENT_PUT, true);
    memset(bench->reads_sent, 0, sizeof(bench->reads_sent));
    client(bench, 2, RF_CLIENT_GET, false);
    assert_int_equal(RF_OK, bench->last.rc);
    assert_int_equal(0, bench->reads_sent[0] + bench->reads_sent[1] + bench->reads_sent[2]);
    assert_int_equal(0, rf_shard_stats(bench->nodes[2].shard).hedges);
}

/* D10: the answer distinguishes replicas that cannot say from dead ones, and reports when no replica is left
 * that could answer. Method: first one damaged replica, which has no effect, then two, then all. */
static void damaged_replicas_are_reported(void **state)
{
    struct bench *bench = *state;
    client(bench, 0, RF_CLIENT_PUT, true);
    bench->nodes[1].damaged = true;
    client(bench, 0, RF_CLIENT_GET, true);
    assert_int_equal(RF_OK, bench->last.rc);
    bench->nodes[2].damaged = true;
    client(bench, 0, RF_CLIENT_GET, true);
    assert_int_equal(RF_REPLICAS_REBUILDING, bench->last.rc);
    client(bench, 1, RF_CLIENT_GET, false);
    assert_int_equal(RF_OK, bench->last.rc);
    bench->nodes[0].damaged = true;
    for (uint32_t node = 0; node < 3; node++) {
        client(bench, node, RF_CLIENT_GET, false);
        assert_int_equal(RF_DATA_CORRUPT, bench->last.rc);
        client(bench, node, RF_CLIENT_GET, true);
        assert_int_equal(RF_DATA_CORRUPT, bench->last.rc);
    }
}

/* The node without a copy in the table with N = 2. */
static uint32_t outsider(const struct bench *bench)
{
    const struct rf_table *table = rf_view_table_by_id(bench->view, TABLE_OF_TWO);
    struct rf_slice        key = rf_slice(bench->value->data, 1);
    const uint16_t        *replicas =
        rf_view_replicas(bench->view, table, rf_ring_token(bench->view->ring->seed, key));
    return 3u - replicas[0] - replicas[1]; /* members a, b, c are nodes 0, 1, 2 */
}

/* S66, D12: an eventual read asks one replica, and a second one when the first is slow. Method: a coordinator
 * without a copy. The replica that it asks first is silent. */
static void a_slow_replica_is_hedged(void **state)
{
    struct bench *bench = *state;
    uint32_t      node = outsider(bench);
    bench->table = TABLE_OF_TWO;
    client(bench, node, RF_CLIENT_PUT, true);
    assert_int_equal(RF_OK, bench->last.rc);
    uint32_t replies = bench->n_replies;
    uint32_t one = (node + 1) % N;
    uint32_t other = (node + 2) % N;
    for (uint32_t i = 0; i < 50; i++) { /* both are asked at some time */
        memset(bench->reads_sent, 0, sizeof(bench->reads_sent));
        bench->nodes[one].silent = true;
        client(bench, node, RF_CLIENT_GET, false);
        assert_int_equal(1, bench->reads_sent[one] + bench->reads_sent[other]);
        bool slow = bench->reads_sent[one] == 1;
        assert_int_equal(replies + (slow ? 0 : 1), bench->n_replies);
        advance(bench, 250000);
        assert_int_equal(++replies, bench->n_replies);
        assert_int_equal(RF_OK, bench->last.rc);
        assert_int_equal(1, bench->reads_sent[other]);
    }
    assert_true(rf_shard_stats(bench->nodes[node].shard).hedges >= 1);
    /* the coordinator learns which replica is slow */
    assert_true(rf_shard_stats(bench->nodes[node].shard).hedges < 10);
    assert_int_equal(0, rf_shard_stats(bench->nodes[node].shard).timeouts);
}

/* D7, D11: of one version with two values (writes with a client's timestamp) the larger bytes win, which
 * digests cannot decide. Method: two replicas have such rows, the coordinator has none. */
static void equal_versions_are_compared_whole(void **state)
{
    struct bench   *bench = *state;
    struct rf_blob *blobs[2];
    for (uint32_t i = 0; i < 2; i++) {
        blobs[i] = rf_blob_new(VALUE_SIZE);
        memset(blobs[i]->data, (int)('a' + i), VALUE_SIZE);
        bench->nodes[i + 1].row = (struct rf_row){.version = {rf_hlc_make(1749999999999, 0), 0},
                                                  .key = rf_slice(bench->value->data, 1),
                                                  .value = rf_slice(blobs[i]->data, VALUE_SIZE),
                                                  .blob = blobs[i]};
    }
    client(bench, 0, RF_CLIENT_GET, true);
    assert_int_equal(RF_OK, bench->last.rc);
    assert_int_equal(2, rf_shard_stats(bench->nodes[0].shard).fetches);
    assert_int_equal('b', bench->last_first_byte);
    advance(bench, 3000000);
    for (uint32_t i = 0; i < 2; i++) {
        assert_int_equal(1, blobs[i]->refs);
        rf_blob_drop(blobs[i]);
        bench->nodes[i + 1].row = (struct rf_row){0};
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(steady_state_allocates_nothing, set_up, tear_down),
        cmocka_unit_test_setup_teardown(strong_reads_move_digests, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_digest_that_wins_is_fetched, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_slow_replica_is_hedged, set_up, tear_down),
        cmocka_unit_test_setup_teardown(equal_versions_are_compared_whole, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_local_replica_answers_alone, set_up, tear_down),
        cmocka_unit_test_setup_teardown(damaged_replicas_are_reported, set_up, tear_down),
    };
    return cmocka_run_group_tests_name("shard_steady", tests, NULL, NULL);
}
