/* Requests of peers that have timed out, or that reach an overloaded node, cost no work (S157). */
#include "core/lag.h"
#include "shard_util.h"

#define TABLE 99u

struct bench {
    struct rf_shard  *shard;
    uint64_t          now_us;
    struct rf_view   *view;
    struct rf_effect  list[RF_EFFECTS_MIN];
    struct rf_effects effects;
};

static void step(struct bench *bench, struct rf_event event)
{
    event.now = (struct rf_time){.mono_us = bench->now_us, .wall_ms = bench->now_us / 1000};
    bench->effects = (struct rf_effects){.list = bench->list, .max = RF_EFFECTS_MIN};
    assert_rc_ok(rf_shard_step(bench->shard, &event, 1, &bench->effects));
    rf_shard_check(bench->shard);
}

/* A read from a peer that had `budget_ms` left when it was sent, `waited_ms` ago. */
static void ask(struct bench *bench, uint32_t budget_ms, uint32_t waited_ms)
{
    step(bench, (struct rf_event){.kind = RF_EV_MESSAGE,
                                  .as.message = {.kind = RF_MSG_READ,
                                                 .from = test_node_id(1),
                                                 .table = TABLE,
                                                 .budget_ms = budget_ms,
                                                 .waited_ms = waited_ms,
                                                 .row.key = rf_slice_str("key")}});
}

static int set_up_timeout(void **state, uint64_t request_timeout_us)
{
    static struct bench    bench;
    struct rf_table        table = test_table(TABLE);
    struct rf_shard_config config = test_shard_config(test_node_id(0), 16);
    config.max_replica_ops = 1;
    config.request_timeout_us = request_timeout_us;
    bench = (struct bench){.now_us = 5000000, .view = test_view(3, &table, 1)};
    assert_rc_ok(rf_shard_new(&config, &bench.shard));
    step(&bench, (struct rf_event){.kind = RF_EV_VIEW, .as.view = bench.view});
    *state = &bench;
    return 0;
}

static int set_up(void **state)
{
    return set_up_timeout(state, 2000000);
}

static int set_up_patient(void **state)
{
    return set_up_timeout(state, 300000000);
}

static int tear_down(void **state)
{
    struct bench *bench = *state;
    rf_shard_free(bench->shard);
    rf_view_drop(bench->view);
    return 0;
}

/* A request that has waited longer than its requester does is counted and dropped, without a store operation
 * or an answer. A request in time is served. */
static void late_requests_are_dropped(void **state)
{
    struct bench *bench = *state;
    ask(bench, 2000, 2000);
    assert_int_equal(0, bench->effects.n);
    assert_int_equal(1, rf_shard_stats(bench->shard).late_requests);
    ask(bench, 2000, 1999);
    assert_int_equal(1, bench->effects.n);
    assert_int_equal(RF_FX_STORE, bench->list[0].kind);
    assert_int_equal(1, rf_shard_stats(bench->shard).late_requests);
}

/* A node at its limit of requests answers with that reason, and does not count as failed. */
static void busy_nodes_are_not_failed(void **state)
{
    struct bench *bench = *state;
    ask(bench, 2000, 0);
    assert_int_equal(RF_FX_STORE, bench->list[0].kind);
    ask(bench, 2000, 0);
    assert_int_equal(1, bench->effects.n);
    assert_int_equal(RF_FX_ANSWER, bench->list[0].kind);
    assert_int_equal(RF_STORE_BUSY, bench->list[0].as.message.status);
}

static void store_answers(struct bench *bench, uint64_t tag)
{
    step(bench, (struct rf_event){
                    .kind = RF_EV_STORED,
                    .as.stored = {.kind = RF_STORE_READ, .status = RF_STORE_ABSENT, .tag = tag}});
}

/* A host without memory loses completions of the store. Their operations do not take up the node's places for ever. A completion
 * that comes after all answers nobody. */
static void lost_operations_give_their_place_back(void **state)
{
    struct bench *bench = *state;
    ask(bench, 2000, 0);
    uint64_t lost = bench->list[0].as.store.tag;
    bench->now_us += 59000000;
    ask(bench, 2000, 0);
    assert_int_equal(RF_STORE_BUSY, bench->list[0].as.message.status);
    bench->now_us += 2000000;
    ask(bench, 2000, 0);
    assert_int_equal(RF_FX_STORE, bench->list[0].kind);
    uint64_t tag = bench->list[0].as.store.tag;
    store_answers(bench, lost);
    assert_int_equal(0, bench->effects.n);
    store_answers(bench, tag);
    assert_int_equal(1, bench->effects.n);
    assert_int_equal(RF_FX_ANSWER, bench->list[0].kind);
}

/* With a long limits.request_timeout, coordinators wait for the answers of slow operations, which keep their places. */
static void slow_operations_keep_their_place(void **state)
{
    struct bench *bench = *state;
    ask(bench, 300000, 0);
    uint64_t tag = bench->list[0].as.store.tag;
    bench->now_us += 299000000;
    ask(bench, 300000, 0);
    assert_int_equal(RF_STORE_BUSY, bench->list[0].as.message.status);
    store_answers(bench, tag);
    assert_int_equal(1, bench->effects.n);
    assert_int_equal(RF_FX_ANSWER, bench->list[0].kind);
}

static uint32_t note(struct rf_lag *lag, uint64_t now_ms, uint32_t sent_ms)
{
    return rf_lag_note(lag, (struct rf_time){.mono_us = now_ms * 1000}, sent_ms);
}

/* The age of a request is right whatever the difference between the two clocks, across their overflow, and
 * after days of drift. */
static void lag_needs_no_common_clock(void **state)
{
    struct rf_lag lag = {0};
    (void)state;
    assert_int_equal(0, note(&lag, 1000, 0xffffff00u));
    /* A faster message: the first one took 2 ms more. */
    assert_int_equal(0, note(&lag, 1300, 0xffffff00u + 302));
    assert_int_equal(2, note(&lag, 1302, 0xffffff00u + 302));
    /* The receiver was stopped for 3 s. Of that, 3 ms may be drift. */
    assert_int_equal(2997, note(&lag, 4400, 0xffffff00u + 402));
    uint64_t day_ms = 86400000;
    assert_int_equal(0, note(&lag, 4400 + day_ms + 8000, (uint32_t)(0xffffff00u + 3402 + day_ms)));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(late_requests_are_dropped, set_up, tear_down),
        cmocka_unit_test_setup_teardown(busy_nodes_are_not_failed, set_up, tear_down),
        cmocka_unit_test_setup_teardown(lost_operations_give_their_place_back, set_up, tear_down),
        cmocka_unit_test_setup_teardown(slow_operations_keep_their_place, set_up_patient,
                                        tear_down),
        cmocka_unit_test(lag_needs_no_common_clock),
    };
    return cmocka_run_group_tests_name("late", tests, NULL, NULL);
}
