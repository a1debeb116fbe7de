/* Concurrent writes to one key (D7, D9, S35, S133). Two coordinators must not refuse each other for ever. */
#include "shard_util.h"

#include "core/shard/machine.h"

#define NODES 3u
#define TABLE 99u
#define QUEUE 256u

/* Three machines and the messages between them. Their stores keep the newest version of one key. */
struct bench {
    struct rf_shard *shards[NODES];
    struct rf_view  *view;
    struct rf_time   now;
    bool             frozen[NODES]; /* receives no messages */
    bool             full[NODES];   /* stores nothing */
    uint64_t         stored[NODES]; /* newest clock value */
    /* Answers overtake requests, because requests use a connection of their own. */
    struct queue {
        uint32_t head, tail;
        struct {
            uint32_t        to;
            struct rf_event event;
        } list[QUEUE];
    } requests, answers;
    uint32_t        n_replies;
    struct rf_reply replies[16];
};

/* ---- The host of the three machines ------------------------------------------------------- */

static void put(struct queue *queue, uint32_t to, const struct rf_event *event)
{
    assert_true(queue->tail - queue->head < QUEUE);
    queue->list[queue->tail % QUEUE].to = to;
    queue->list[queue->tail++ % QUEUE].event = *event;
}

/* A store's answer also passes through the queue, in the order of events. */
static void store(struct bench *bench, uint32_t node, struct rf_store_op *op)
{
    struct rf_event event = {
        .kind = RF_EV_STORED,
        .as.stored = {.kind = op->kind, .status = RF_STORE_STORED, .tag = op->tag}};
    struct rf_store_done *done = &event.as.stored;
    if (op->table == TABLE && bench->full[node]) {
        done->status = RF_STORE_FULL;
    } else if (op->table == TABLE) {
        bool newer = bench->stored[node] > op->as.apply.row.version.hlc;
        done->as.apply.version.hlc = newer ? bench->stored[node] : op->as.apply.row.version.hlc;
        bool refuses =
            op->as.apply.mode == RF_APPLY_REFUSE_IF_NEWER || op->as.apply.mode == RF_APPLY_COMPARE;
        done->status = newer && refuses                        ? RF_STORE_NEWER
                       : op->as.apply.mode == RF_APPLY_COMPARE ? RF_STORE_ABSENT
                                                               : RF_STORE_STORED;
        bench->stored[node] = op->as.apply.mode == RF_APPLY_COMPARE ? bench->stored[node]
                                                                    : done->as.apply.version.hlc;
    }
    rf_blob_drop(rf_store_op_blob(op));
    put(&bench->answers, node, &event);
}

static void take_effect(struct bench *bench, uint32_t node, struct rf_effect *effect)
{
    struct rf_event event = {.kind = RF_EV_MESSAGE, .as.message = effect->as.message};
    event.as.message.from = test_node_id(node);
    if (effect->kind == RF_FX_STORE) {
        store(bench, node, &effect->as.store);
    } else if (effect->kind == RF_FX_REPLY) {
        bench->replies[bench->n_replies++] = effect->as.reply;
        rf_blob_drop(effect->as.reply.row.blob);
    } else if (effect->kind == RF_FX_SEND) {
        event.as.message.link = node + 1; /* the link for the answers */
        put(&bench->requests, (uint32_t)(effect->node >> 12) - 1, &event);
    } else {
        assert_int_equal(RF_FX_ANSWER, effect->kind);
        put(&bench->answers, (uint32_t)effect->as.message.link - 1, &event);
    }
}

static void drop_event(const struct rf_event *event)
{
    if (event->kind == RF_EV_MESSAGE) {
        rf_blob_drop(event->as.message.row.blob);
    } else if (event->kind == RF_EV_CLIENT) {
        rf_blob_drop(event->as.client.row.blob);
    }
}

static void step(struct bench *bench, uint32_t node, struct rf_event *event)
{
    struct rf_effect  list[RF_EFFECTS_MIN];
    struct rf_effects effects = {.list = list, .max = RF_EFFECTS_MIN};
    event->now = bench->now;
    event->now.wall_ms += node; /* no two clocks are equal */
    assert_rc_ok(rf_shard_step(bench->shards[node], event, 1, &effects));
    for (uint32_t i = 0; i < effects.n; i++) {
        take_effect(bench, node, &list[i]);
    }
    rf_shard_check(bench->shards[node]);
}

/* The limit turns an endless exchange into a failure. */
static void run(struct bench *bench, uint32_t limit)
{
    for (uint32_t i = 0;; i++) {
        struct queue *queue =
            bench->answers.head != bench->answers.tail ? &bench->answers : &bench->requests;
        if (queue->head == queue->tail) {
            return;
        }
        assert_true(i < limit);
        uint32_t        to = queue->list[queue->head % QUEUE].to;
        struct rf_event event = queue->list[queue->head++ % QUEUE].event;
        if (!bench->frozen[to]) {
            step(bench, to, &event);
        }
        drop_event(&event);
    }
}

static void client_put(struct bench *bench, uint32_t node)
{
    struct rf_blob *blob = rf_blob_copy(rf_slice_str("key"));
    struct rf_event event = {
        .kind = RF_EV_CLIENT,
        .as.client = {.kind = RF_CLIENT_PUT,
                      .table = TABLE,
                      .client = node,
                      .row = {.key = rf_slice(blob->data, blob->size), .blob = blob}}};
    put(&bench->requests, node, &event);
}

static int set_up_table(void **state, bool confirm)
{
    static struct bench bench;
    struct rf_table     table = test_table(TABLE);
    table.read_repair_confirm = confirm;
    bench = (struct bench){.now = {.mono_us = 1000000, .wall_ms = 1000000}};
    bench.view = test_view(NODES, &table, 1);
    for (uint32_t i = 0; i < NODES; i++) {
        struct rf_shard_config config = test_shard_config(test_node_id(i), 16);
        config.rng_seed = i;
        assert_rc_ok(rf_shard_new(&config, &bench.shards[i]));
        struct rf_event event = {.kind = RF_EV_VIEW, .as.view = bench.view};
        step(&bench, i, &event);
    }
    run(&bench, 100); /* clock ceilings */
    *state = &bench;
    return 0;
}

static int set_up(void **state)
{
    return set_up_table(state, false);
}

/* Strong reads are confirmed, so their results never go back (D9). No node has had contact with another one yet. */
static int set_up_without_contact(void **state)
{
    return set_up_table(state, true);
}

/* The same, and all links are up. */
static int set_up_ordered(void **state)
{
    int rc = set_up_without_contact(state);
    for (uint32_t i = 0; i < NODES * NODES; i++) {
        struct rf_event link = {.kind = RF_EV_LINK,
                                .as.peer = {.node = test_node_id(i / NODES), .up = true}};
        step(*state, i % NODES, &link);
    }
    return rc;
}

static int tear_down(void **state)
{
    struct bench *bench = *state;
    for (uint32_t i = 0; i < NODES; i++) {
        rf_shard_free(bench->shards[i]);
    }
    rf_view_drop(bench->view);
    return 0;
}

/* ---- Tests -------------------------------------------------------------------------------- */

/* Two coordinators that write one key at the same pace, with the third replica frozen, both succeed. Method:
 * requests take longer than answers, so each coordinator stores its next stamp before the other's last one
 * arrives. In this order they once overtook each other until both gave up. */
static void two_coordinators_in_step(void **state)
{
    struct bench *bench = *state;
    bench->frozen[2] = true;
    for (uint32_t round = 0; round < 5; round++) {
        bench->n_replies = 0;
        client_put(bench, 0);
        client_put(bench, 1);
        run(bench, 100);
        assert_int_equal(2, bench->n_replies);
        assert_int_equal(RF_OK, bench->replies[0].rc);
        assert_int_equal(RF_OK, bench->replies[1].rc);
        assert_int_equal(bench->stored[0], bench->stored[1]);
    }
}

/* A write after an acknowledged one gets a higher stamp, even through a coordinator whose clock is behind
 * (D7). Method: the first write comes from a node 300 ms ahead, and the second coordinator does not know of
 * it. */
static void slow_clock_writes_above(void **state)
{
    struct bench *bench = *state;
    bench->now.wall_ms += 300;
    client_put(bench, 0);
    run(bench, 100);
    assert_int_equal(1, bench->n_replies);
    bench->now.wall_ms -= 300;
    bench->stored[1] = bench->stored[0];
    client_put(bench, 2);
    run(bench, 100);
    assert_int_equal(2, bench->n_replies);
    assert_int_equal(RF_OK, bench->replies[1].rc);
    assert_true(bench->replies[1].row.version.hlc > bench->replies[0].row.version.hlc);
}

/* Keys with a version from the future accept writes at once, just above that version, and each write has its
 * own version (D7). Method: all replicas have such a version. Two coordinators write at the same time, and
 * then one after the other. */
static void versions_from_the_future(void **state)
{
    struct bench *bench = *state;
    uint64_t      far = (bench->now.wall_ms + 86400000) << 16;
    bench->stored[0] = bench->stored[1] = bench->stored[2] = far;
    client_put(bench, 0);
    client_put(bench, 0);
    run(bench, 100);
    assert_int_equal(2, bench->n_replies);
    for (uint32_t i = 0; i < 2; i++) {
        assert_int_equal(RF_OK, bench->replies[i].rc);
        assert_int_equal(far + 1, bench->replies[i].row.version.hlc);
    }
    assert_true(bench->replies[0].row.version.writer != bench->replies[1].row.version.writer);
    client_put(bench, 1);
    run(bench, 100);
    assert_int_equal(RF_OK, bench->replies[2].rc);
    assert_int_equal(far + 2, bench->replies[2].row.version.hlc);
    assert_int_equal(1, rf_shard_stats(bench->shards[1]).versions_ahead);
}

/* A write waits for its clock before the second attempt, and the link of a replica that is still asked
 * breaks. The write ends with an answer, and no assertion fails. Method: replica 1 is 400 ms ahead, above the
 * durable ceiling but not too far. The third one's link breaks while the write waits. */
static void link_breaks_while_the_clock_waits(void **state)
{
    struct bench   *bench = *state;
    struct rf_event link = {.kind = RF_EV_LINK, .as.peer = {.node = test_node_id(2), .up = false}};
    bool            waited = false;
    bench->frozen[2] = true;
    bench->stored[1] = (bench->now.wall_ms + 400) << 16;
    client_put(bench, 0);
    for (uint32_t i = 0; i < 100; i++) {
        struct queue *queue =
            bench->answers.head != bench->answers.tail ? &bench->answers : &bench->requests;
        if (queue->head == queue->tail) {
            break;
        }
        uint32_t        to = queue->list[queue->head % QUEUE].to;
        struct rf_event event = queue->list[queue->head++ % QUEUE].event;
        if (!waited && bench->shards[0]->slots.list[0].state == RF_SLOT_WAIT_CLOCK &&
            bench->shards[0]->slots.list[0].attempt == 1) {
            waited = true;
            step(bench, 0, &link);
        }
        if (!bench->frozen[to]) {
            step(bench, to, &event);
        }
        drop_event(&event);
    }
    assert_true(waited);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_OK, bench->replies[0].rc);
    assert_true(bench->replies[0].row.version.hlc > (bench->now.wall_ms + 400) << 16);
    bench->now.mono_us += 3000000;
    struct rf_event tick = {.kind = RF_EV_TICK};
    /* the coordinator does not wait for the third replica, and stores a hint */
    step(bench, 0, &tick);
    run(bench, 100);
    assert_int_equal(0, rf_shard_stats(bench->shards[0]).in_flight);
    assert_int_equal(1, rf_shard_stats(bench->shards[0]).hints_stored);
}

/* Two refusals prove that no strong read can have returned the first stamp. So the write is stamped again at
 * once, and takes effect once (D7, D9). Method: only the coordinator lacks the newer version. */
static void second_stamp_with_proof(void **state)
{
    struct bench *bench = *state;
    bench->stored[1] = bench->stored[2] = (bench->now.wall_ms + 100) << 16;
    client_put(bench, 0);
    run(bench, 100);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_OK, bench->replies[0].rc);
    assert_int_equal(1, rf_shard_stats(bench->shards[0]).restamps);
    assert_int_equal(0, rf_shard_stats(bench->shards[0]).restamps_unsure);
    assert_true(bench->replies[0].row.version.hlc > (bench->now.wall_ms + 100) << 16);
}

/* Without concurrent writes, a write costs one message to each other replica. */
static void undisturbed_write_asks_once(void **state)
{
    struct bench *bench = *state;
    uint32_t      before = bench->requests.tail;
    client_put(bench, 0);
    run(bench, 100);
    assert_int_equal(RF_OK, bench->replies[0].rc);
    assert_int_equal(1 + (NODES - 1),
                     bench->requests.tail - before); /* the client's, and two messages */
}

/* Two acknowledgements of the first stamp suffice, even when a refusal arrives first, because the newer
 * version is concurrent. Method: only the third replica has it. */
static void acknowledged_despite_refusal(void **state)
{
    struct bench *bench = *state;
    bench->stored[1] = (bench->now.wall_ms + 100) << 16;
    client_put(bench, 0);
    run(bench, 100);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_OK, bench->replies[0].rc);
    assert_int_equal(0, rf_shard_stats(bench->shards[0]).restamps);
}

/* A write that one replica stored and another one refused is not stamped again while the third is silent,
 * because a strong read may have returned the first stamp (S102, D9). The answer reports the outcome as
 * unknown. Later writes find the third one silent, ask for newer versions first, and succeed (S133). */
static void silence_hinders_one_write(void **state)
{
    struct bench   *bench = *state;
    struct rf_event tick = {.kind = RF_EV_TICK};
    bench->frozen[2] = true;
    bench->stored[1] = (bench->now.wall_ms + 100) << 16;
    client_put(bench, 0);
    run(bench, 100);
    assert_int_equal(0, bench->n_replies);
    bench->now.mono_us += 50000;
    bench->stored[1] += 100 << 16;
    client_put(bench, 0);
    run(bench, 100);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_OK, bench->replies[0].rc);
    assert_int_equal(bench->stored[0], bench->replies[0].row.version.hlc);
    assert_int_equal(bench->stored[1], bench->replies[0].row.version.hlc);
    bench->now.mono_us += 2000000;
    step(bench, 0, &tick);
    assert_int_equal(2, bench->n_replies);
    assert_int_equal(RF_REPLICA_TIMEOUT, bench->replies[1].rc);
    assert_true(bench->replies[1].outcome_unknown);
    assert_int_equal(1, rf_shard_stats(bench->shards[0]).restamps_unsure);
}

/* With a replica known to be dead, concurrent writes succeed, each with one stamp (S133, D9): the other
 * replicas compare it with their rows before they store it. Method: both others are ahead of the
 * coordinator. */
static void dead_replica_hinders_none(void **state)
{
    struct bench   *bench = *state;
    struct rf_event dead = {.kind = RF_EV_ALIVE, .as.peer = {.node = test_node_id(2), .up = false}};
    bench->frozen[2] = true;
    for (uint32_t i = 0; i < 2; i++) {
        step(bench, i, &dead);
    }
    for (uint32_t round = 0; round < 5; round++) {
        bench->n_replies = 0;
        bench->stored[round % 2] += 100 << 16;
        client_put(bench, 0);
        client_put(bench, 1);
        run(bench, 100);
        assert_int_equal(2, bench->n_replies);
        assert_int_equal(RF_OK, bench->replies[0].rc);
        assert_int_equal(RF_OK, bench->replies[1].rc);
    }
    assert_int_equal(0, rf_shard_stats(bench->shards[0]).restamps_unsure);
}

/* A replica is dead, and the coordinator, which has not had contact with it yet, learns that only from this write. The
 * write succeeds, although another replica knows a newer version (S174, D9). */
static void first_contact_with_a_dead_replica(void **state)
{
    struct bench   *bench = *state;
    struct rf_event refused = {.kind = RF_EV_LINK, .as.peer = {.node = test_node_id(2)}};
    bench->frozen[2] = true;
    bench->stored[1] = (bench->now.wall_ms + 100) << 16;
    client_put(bench, 0);
    run(bench, 100);
    step(bench, 0, &refused);
    run(bench, 100);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_OK, bench->replies[0].rc);
    assert_int_equal(bench->stored[0], bench->replies[0].row.version.hlc);
    assert_int_equal(bench->stored[1], bench->replies[0].row.version.hlc);
}

static void put_weakly(struct bench *bench)
{
    client_put(bench, 0);
    bench->requests.list[(bench->requests.tail - 1) % QUEUE].event.as.client.quorum = 1;
    run(bench, 100);
}

static void declare_dead(struct bench *bench, uint32_t node)
{
    struct rf_event dead = {.kind = RF_EV_ALIVE,
                            .as.peer = {.node = test_node_id(node), .up = false}};
    bench->frozen[node] = true;
    step(bench, 0, &dead);
}

/* A write that wants one acknowledgement succeeds with one live replica, and is stamped above what that one has. While a second
 * replica answers, it is stamped above that one's version, too. */
static void one_live_replica_is_enough(void **state)
{
    struct bench *bench = *state;
    for (uint32_t live = 2; live >= 1; live--) {
        uint64_t newest = (bench->now.wall_ms + 300 - 100 * live) << 16;
        declare_dead(bench, live);
        bench->stored[live - 1] = newest;
        put_weakly(bench);
        assert_int_equal(3 - live, bench->n_replies);
        assert_int_equal(RF_OK, bench->replies[2 - live].rc);
        assert_true(bench->replies[2 - live].row.version.hlc > newest);
        assert_int_equal(bench->stored[0], bench->replies[2 - live].row.version.hlc);
    }
}

/* How often does a write through node 0 ask each other replica? */
static uint32_t count_round_trips(struct bench *bench)
{
    uint32_t before = bench->requests.tail;
    bench->n_replies = 0;
    client_put(bench, 0);
    run(bench, 100);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_OK, bench->replies[0].rc);
    return (bench->requests.tail - before - 1) / (NODES - 1); /* one request is the client's */
}

/* For two seconds after a new map was announced, replicas compare a stamp before they store it. Else one of them could store a
 * write that the others refuse because of their map, and its outcome would be unknown although nothing has failed. */
static void writes_compare_before_owners_change(void **state)
{
    struct bench   *bench = *state;
    struct rf_event announced = {.kind = RF_EV_TOPOLOGY};
    assert_int_equal(1, count_round_trips(bench));
    step(bench, 0, &announced);
    assert_int_equal(2, count_round_trips(bench));
    bench->now.mono_us += 1999999;
    assert_int_equal(2, count_round_trips(bench));
    bench->now.mono_us += 1;
    assert_int_equal(1, count_round_trips(bench));
}

/* While a table changes to a larger quorum or to fewer copies on the same nodes, a write succeeds whichever replica has a newer
 * version. Two replicas that stored its first stamp would be enough for a read to show it, and too few to acknowledge it. */
static void writes_compare_while_quorums_change(void **state)
{
    struct bench *bench = *state;
    for (uint8_t copies = 2; copies <= 3; copies++) {
        struct rf_table table = test_table(TABLE);
        table.is_reshaped = true;
        table.side[1].placement = table.side[0].placement;
        table.side[1].copies = table.side[1].write_quorum = table.side[1].read_quorum = copies;
        rf_view_drop(bench->view);
        bench->view = test_view(NODES, &table, 1);
        for (uint32_t i = 0; i < NODES; i++) {
            step(bench, i, &(struct rf_event){.kind = RF_EV_VIEW, .as.view = bench->view});
        }
        for (uint32_t ahead = 0; ahead < NODES; ahead++) {
            bench->now.mono_us += 3000000;
            bench->now.wall_ms += 3000;
            bench->stored[ahead] = (bench->now.wall_ms + 100) << 16;
            assert_int_equal(2, count_round_trips(bench));
        }
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(two_coordinators_in_step, set_up, tear_down),
        cmocka_unit_test_setup_teardown(slow_clock_writes_above, set_up, tear_down),
        cmocka_unit_test_setup_teardown(link_breaks_while_the_clock_waits, set_up, tear_down),
        cmocka_unit_test_setup_teardown(versions_from_the_future, set_up, tear_down),
        cmocka_unit_test_setup_teardown(second_stamp_with_proof, set_up_ordered, tear_down),
        cmocka_unit_test_setup_teardown(undisturbed_write_asks_once, set_up_ordered, tear_down),
        cmocka_unit_test_setup_teardown(acknowledged_despite_refusal, set_up_ordered, tear_down),
        cmocka_unit_test_setup_teardown(silence_hinders_one_write, set_up_ordered, tear_down),
        cmocka_unit_test_setup_teardown(dead_replica_hinders_none, set_up_ordered, tear_down),
        cmocka_unit_test_setup_teardown(first_contact_with_a_dead_replica, set_up_without_contact,
                                        tear_down),
        cmocka_unit_test_setup_teardown(one_live_replica_is_enough, set_up_ordered, tear_down),
        cmocka_unit_test_setup_teardown(writes_compare_before_owners_change, set_up_ordered,
                                        tear_down),
        cmocka_unit_test_setup_teardown(writes_compare_while_quorums_change, set_up_ordered,
                                        tear_down),
    };
    return cmocka_run_group_tests_name("write_race", tests, NULL, NULL);
}
