/* Rollback detection (core/control/gossip/rollback.h) in a cluster with five nodes in one region and two in another. */
#define NODES 7u
#define FIRST_FAR 5u
#define RACK_OF(node) ((node) % NODES < FIRST_FAR ? "eu/r1" : "us/r1")
#define CONTROL_PARTITIONS 1
#define CONTROL_REPAIR_US 0

#include "control_util.h"

#define DONE_MAX 64u

struct bench {
    struct cluster cluster; /* first: the host casts back */
    struct {
        uint32_t             node;
        struct rf_store_done done;
    } done[DONE_MAX];
    uint32_t n_done;
    bool     is_cut[MACHINES][MACHINES];
    bool     is_old_release[MACHINES];
    bool     has_stalled_disk[MACHINES];
};

static void host(struct cluster *cluster, uint32_t node, const struct rf_effect *effect)
{
    struct bench             *bench = (struct bench *)cluster;
    const struct rf_store_op *op = &effect->as.store;
    if (effect->kind != RF_FX_STORE) {
        cluster->published[node]++;
        return;
    }
    if (op->table == RF_TABLE_META && !bench->has_stalled_disk[node]) {
        assert_true(bench->n_done < DONE_MAX);
        bench->done[bench->n_done].node = node;
        bench->done[bench->n_done++].done =
            (struct rf_store_done){.kind = op->kind, .status = RF_STORE_STORED, .tag = op->tag};
    }
    rf_blob_drop(rf_store_op_blob(op));
}

/* Delivers the next message, unless its link is cut or its receiver does not know checkpoints. */
static void pass_on(struct bench *bench)
{
    struct cluster   *cluster = &bench->cluster;
    uint32_t          from = cluster->queue[cluster->first].from;
    uint32_t          to = cluster->queue[cluster->first].to;
    struct rf_blob   *frame = cluster->queue[cluster->first].frame;
    struct rf_message message;
    assert_rc_ok(rf_message_decode(rf_slice(frame->data, frame->size), &message));
    if (bench->is_cut[from][to] || bench->is_cut[to][from]) {
        lose_one(cluster);
    } else if (message.kind == RF_MSG_CHECKPOINT && bench->is_old_release[to]) {
        lose_one(cluster);
        post(cluster, to, from,
             &(struct rf_message){.kind = RF_MSG_UNKNOWN_KIND, .request_id = message.request_id});
    } else {
        deliver_one(cluster);
    }
}

static void settle(struct bench *bench)
{
    struct cluster *cluster = &bench->cluster;
    while (cluster->n != 0 || bench->n_done != 0) {
        if (cluster->n != 0) {
            pass_on(bench);
            continue;
        }
        uint32_t        node = bench->done[--bench->n_done].node;
        struct rf_event event = {.kind = RF_EV_STORED,
                                 .as.stored = bench->done[bench->n_done].done};
        step(cluster, node, &event);
    }
}

static void pass_ms(struct bench *bench, uint32_t ms)
{
    struct cluster *cluster = &bench->cluster;
    for (uint32_t passed = 0; passed < ms; passed += 10) {
        cluster->now.mono_us += 10000;
        cluster->now.wall_ms += 10;
        for (uint32_t i = 0; i < MACHINES; i++) {
            if (cluster->controls[i] != NULL && cluster->wake_at_us[i] <= cluster->now.mono_us) {
                step(cluster, i, &(struct rf_event){.kind = RF_EV_TICK});
                settle(bench);
            }
        }
    }
}

static int start_cluster(void **state)
{
    static struct bench bench;
    bench = (struct bench){.cluster = {.now = {.mono_us = 5000000, .wall_ms = 1750000000000}}};
    bench.cluster.host = host;
    for (uint32_t i = 0; i < NODES; i++) {
        struct rf_control_config config = config_of(i, 1);
        assert_rc_ok(rf_control_new(&config, &bench.cluster.controls[i]));
    }
    pass_ms(&bench, 20000);
    assert_converged(&bench.cluster);
    *state = &bench;
    return 0;
}

static void start_again(struct bench *bench, uint32_t node, uint64_t generation)
{
    restart(&bench->cluster, node, generation);
    bench->cluster.wake_at_us[node] = 0;
    bench->cluster.published[node] = 0;
}

static void take_writes(struct bench *bench, uint32_t node)
{
    rf_control_note_writes(bench->cluster.controls[node]);
    pass_ms(bench, 2000);
}

static void cut_off(struct bench *bench, uint32_t node, uint32_t first, uint32_t end)
{
    for (uint32_t other = 0; other < MACHINES; other++) {
        bench->is_cut[node][other] = other >= first && other < end && other != node;
    }
}

static bool counts(const struct bench *bench, uint32_t node)
{
    return rf_control_counts(bench->cluster.controls[node]);
}

static void a_restart_counts_without_waiting(void **state)
{
    struct bench *bench = *state;
    take_writes(bench, 0);
    cut_off(bench, 0, 1, 4); /* a minority */
    start_again(bench, 0, 2);
    assert_false(counts(bench, 0));
    pass_ms(bench, 50);
    assert_true(counts(bench, 0));
}

static void a_run_counts_only_when_it_is_durable_elsewhere(void **state)
{
    struct bench *bench = *state;
    for (uint32_t i = 1; i < NODES; i++) {
        bench->has_stalled_disk[i] = true;
    }
    start_again(bench, 0, 2);
    pass_ms(bench, 5000);
    assert_false(counts(bench, 0));
    memset(bench->has_stalled_disk, 0, sizeof(bench->has_stalled_disk));
    pass_ms(bench, 12000);
    assert_true(counts(bench, 0));
}

static void a_region_confirms_its_nodes_after_the_wait(void **state)
{
    struct bench *bench = *state;
    cut_off(bench, FIRST_FAR, 0, FIRST_FAR);
    start_again(bench, FIRST_FAR, 2);
    pass_ms(bench, 2500);
    assert_false(counts(bench, FIRST_FAR));
    pass_ms(bench, 2000);
    assert_true(counts(bench, FIRST_FAR));

    cut_off(bench, FIRST_FAR, 0, NODES);
    start_again(bench, FIRST_FAR, 3);
    pass_ms(bench, 30000);
    assert_false(counts(bench, FIRST_FAR));
    assert_int_not_equal(0, bench->cluster.published[FIRST_FAR]); /* for eventual reads */
}

/* As after the restore of a virtual machine with its memory: the process goes on, and its links are broken. */
static void a_running_node_notices_its_rollback(void **state)
{
    struct bench      *bench = *state;
    struct rf_control *control = bench->cluster.controls[0];
    take_writes(bench, 0);
    struct rf_rollback before = control->rollback;
    take_writes(bench, 0);
    control->rollback = before;
    step(&bench->cluster, 0,
         &(struct rf_event){.kind = RF_EV_LINK, .as.peer = {.node = node_id(1), .up = false}});
    settle(bench);
    assert_false(counts(bench, 0));
    assert_int_equal(1, bench->cluster.raised[0]);
}

static void a_forged_checkpoint_costs_no_data(void **state)
{
    struct bench *bench = *state;
    for (uint32_t i = 1; i < NODES; i++) {
        rf_members_by_node(&bench->cluster.controls[i]->members, node_id(0))->checkpoint =
            (struct rf_checkpoint){UINT64_C(9) << 32, 12345};
    }
    start_again(bench, 0, 2);
    pass_ms(bench, 5000);
    assert_true(counts(bench, 0));
    assert_int_equal(0, bench->cluster.raised[0]);
}

static void earlier_releases_confirm_by_gossip(void **state)
{
    struct bench *bench = *state;
    for (uint32_t i = 1; i < NODES; i++) {
        bench->is_old_release[i] = true;
    }
    start_again(bench, 0, 3);
    pass_ms(bench, 1000);
    assert_true(counts(bench, 0));
    assert_int_not_equal(0, bench->cluster.published[0]);

    start_again(bench, 0, 2); /* from a backup */
    for (uint32_t i = 0; i < 500 && bench->cluster.raised[0] == 0; i++) {
        assert_false(counts(bench, 0));
        pass_ms(bench, 10);
    }
    assert_int_equal(3, bench->cluster.raised[0]);
}

/* The answer of an earlier release to an unknown message has no time in it. */
static void earlier_releases_do_not_upset_the_clock(void **state)
{
    struct bench *bench = *state;
    start_again(bench, 0, 2);
    struct rf_control *control = bench->cluster.controls[0];
    rf_clock_watch_init(&control->clock_watch, 500);
    rf_maps_derive(control);
    cut_off(bench, 0, 0, NODES);
    for (uint32_t i = 0; i < 400; i++) {
        struct rf_event event = {.kind = RF_EV_MESSAGE, .as.message.kind = RF_MSG_UNKNOWN_KIND};
        set_sender(&event, 1 + i % (NODES - 1));
        step(&bench->cluster, 0, &event);
        settle(bench);
        pass_ms(bench, 10);
        assert_int_not_equal(RF_CLOCK_OFF, control->clock_watch.verdict.state);
    }
}

static void a_twin_ends_although_it_cannot_reach_the_original(void **state)
{
    struct bench *bench = *state;
    bench->is_cut[TWIN][2] = true;
    start_from(&bench->cluster, TWIN, 2, 2, 0);
    pass_ms(bench, 10000);
    assert_true(bench->cluster.ended[TWIN]);
    assert_int_equal(0, bench->cluster.published[TWIN]);
    assert_true(counts(bench, 2));
    assert_int_equal(0, bench->cluster.raised[2]);
    assert_true(bench->cluster.seen[2]);
}

/* The bytes are as release 0.5.0 stores them (src/format/doc/row.md), and must not be changed. */
static void a_stored_row_of_format_1_opens(void **state)
{
    static const uint8_t row[] = {1, 1, 7, 0, 0, 0, 1, 0, 0, 0, 0, 0x20, 0, 0, 0, 0, 0,
                                  0, 3, 0, 0, 0, 1, 0, 0, 0, 9, 0, 0,    0, 0, 0, 0, 0};
    struct bench        *bench = *state;
    memcpy(bench->cluster.checkpoints[0].bytes, row, sizeof(row));
    bench->cluster.checkpoints[0].size = sizeof(row);
    start_again(bench, 0, 2);
    struct rf_control *control = bench->cluster.controls[0];
    assert_true(control->rollback.must_catch_up);
    assert_int_equal(UINT64_C(0x100000007), control->rollback.base);
    struct rf_checkpoint other = rf_members_by_node(&control->members, node_id(1))->checkpoint;
    assert_int_equal(UINT64_C(0x100000003), other.number);
    assert_int_equal(9, other.proof);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, start_cluster, tear_down)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_restart_counts_without_waiting),
        TEST(a_run_counts_only_when_it_is_durable_elsewhere),
        TEST(a_region_confirms_its_nodes_after_the_wait),
        TEST(a_running_node_notices_its_rollback),
        TEST(a_forged_checkpoint_costs_no_data),
        TEST(earlier_releases_confirm_by_gossip),
        TEST(earlier_releases_do_not_upset_the_clock),
        TEST(a_twin_ends_although_it_cannot_reach_the_original),
        TEST(a_stored_row_of_format_1_opens),
    };
    return cmocka_run_group_tests_name("rollback", tests, NULL, NULL);
}
