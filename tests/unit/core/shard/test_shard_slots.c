/* A full table of requests in the shard machine (S133, S177). A replica that is frozen, but still considered
 * alive, must not fill it. */
#include "shard_util.h"

#define SELF UINT64_C(0x1000)
#define MAX_REQUESTS 4u
#define TABLE 99u

struct bench {
    struct rf_shard  *shard;
    struct rf_view   *view;
    struct rf_effect  list[RF_EFFECTS_MIN];
    struct rf_effects effects;
    struct rf_time    now;
    uint64_t          asked_id[4]; /* the request id that the last step sent to each node */
    uint32_t          n_asked;
    uint32_t          n_replies;
    struct rf_reply   last;
};

/* ---- Driving the machine ------------------------------------------------------------------ */

static void take_effect(struct bench *bench, const struct rf_effect *effect)
{
    switch (effect->kind) {
    case RF_FX_REPLY:
        bench->n_replies++;
        bench->last = effect->as.reply;
        rf_blob_drop(effect->as.reply.row.blob);
        break;
    case RF_FX_SEND:
        if (effect->as.message.kind == RF_MSG_WRITE || effect->as.message.kind == RF_MSG_READ) {
            bench->asked_id[effect->node >> 12] = effect->as.message.request_id;
            bench->n_asked++;
        }
        rf_blob_drop(effect->as.message.row.blob);
        break;
    case RF_FX_STORE:
        if (effect->as.store.table == TABLE) {
            bench->asked_id[1] = effect->as.store.tag;
        }
        rf_blob_drop(rf_store_op_blob(&effect->as.store));
        break;
    case RF_FX_SEND_ADDR:
    case RF_FX_ANSWER:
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
        fail_msg("an effect that a coordinator never has: %d", (int)effect->kind);
    }
}

static void step(struct bench *bench, struct rf_event event)
{
    event.now = bench->now;
    bench->effects = (struct rf_effects){.list = bench->list, .max = RF_EFFECTS_MIN};
    assert_rc_ok(rf_shard_step(bench->shard, &event, 1, &bench->effects));
    for (uint32_t i = 0; i < bench->effects.n; i++) {
        take_effect(bench, &bench->list[i]);
    }
    rf_shard_check(bench->shard);
}

static void client(struct bench *bench, enum rf_client_kind kind)
{
    struct rf_blob *blob = rf_blob_copy(rf_slice_str("key"));
    step(bench, (struct rf_event){
                    .kind = RF_EV_CLIENT,
                    .as.client = {.kind = kind,
                                  .strong = true,
                                  .table = TABLE,
                                  .timestamp_ms = kind == RF_CLIENT_PUT ? bench->now.wall_ms : 0,
                                  .row = {.key = rf_slice(blob->data, blob->size), .blob = blob}}});
    rf_blob_drop(blob);
}

/* This node's own store and node 2 answer. Node 3 is frozen. */
static void two_answer(struct bench *bench, enum rf_client_kind kind)
{
    bool     write = kind == RF_CLIENT_PUT;
    uint64_t own = bench->asked_id[1];
    uint64_t other = bench->asked_id[2];
    step(bench, (struct rf_event){.kind = RF_EV_STORED,
                                  .as.stored = {.kind = write ? RF_STORE_APPLY : RF_STORE_READ,
                                                .status = write ? RF_STORE_STORED : RF_STORE_ABSENT,
                                                .tag = own}});
    step(bench,
         (struct rf_event){.kind = RF_EV_MESSAGE,
                           .as.message = {.kind = write ? RF_MSG_WRITE_ACK : RF_MSG_READ_ACK,
                                          .status = write ? RF_STORE_STORED : RF_STORE_ABSENT,
                                          .from = 2 * SELF,
                                          .request_id = other}});
}

static int set_up(void **state)
{
    static struct bench bench;
    struct rf_table     table = test_table(TABLE);
    bench = (struct bench){.now = {.mono_us = 1000000, .wall_ms = 1000000}};
    bench.view = test_view(3, &table, 1);
    struct rf_shard_config config = test_shard_config(SELF, MAX_REQUESTS);
    assert_rc_ok(rf_shard_new(&config, &bench.shard));
    step(&bench, (struct rf_event){.kind = RF_EV_VIEW, .as.view = bench.view});
    *state = &bench;
    return 0;
}

static int tear_down(void **state)
{
    struct bench *bench = *state;
    rf_shard_free(bench->shard);
    rf_view_drop(bench->view);
    return 0;
}

/* ---- Tests -------------------------------------------------------------------------------- */

/* Ten times more requests than slots succeed while one replica never answers. Method: two of three replicas
 * answer every request, and none times out. */
static void frozen_replica(void **state, enum rf_client_kind kind)
{
    struct bench *bench = *state;
    for (uint32_t i = 0; i < 10 * MAX_REQUESTS; i++) {
        client(bench, kind);
        assert_int_equal(i, bench->n_replies);
        two_answer(bench, kind);
        assert_int_equal(i + 1, bench->n_replies);
        assert_int_equal(kind == RF_CLIENT_PUT ? RF_OK : RF_ITEM_NOT_FOUND, bench->last.rc);
    }
    struct rf_shard_stats stats = rf_shard_stats(bench->shard);
    assert_int_equal(MAX_REQUESTS, stats.in_flight);
    assert_int_equal(9 * MAX_REQUESTS, stats.given_up);
    assert_int_equal(0, stats.timeouts);
}

/* Writes succeed while one replica is frozen. */
static void frozen_replica_writes(void **state)
{
    frozen_replica(state, RF_CLIENT_PUT);
}

/* Strong reads succeed while one replica is frozen. */
static void frozen_replica_strong_reads(void **state)
{
    frozen_replica(state, RF_CLIENT_GET);
}

/* A request whose client still waits is never dropped for a new one; the new one is refused. Method: fills
 * the table with unanswered writes, sends one more, and lets the requests time out. */
static void full_of_waiting_requests(void **state)
{
    struct bench *bench = *state;
    for (uint32_t i = 0; i < MAX_REQUESTS; i++) {
        client(bench, RF_CLIENT_PUT);
    }
    assert_int_equal(0, bench->n_replies);
    client(bench, RF_CLIENT_PUT);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_OVERLOADED, bench->last.rc);
    assert_false(bench->last.outcome_unknown);
    bench->now.mono_us += 2000000;
    step(bench, (struct rf_event){.kind = RF_EV_TICK});
    assert_int_equal(1 + MAX_REQUESTS, bench->n_replies);
    assert_int_equal(RF_REPLICA_TIMEOUT, bench->last.rc);
    assert_true(bench->last.outcome_unknown);
    assert_int_equal(0, rf_shard_stats(bench->shard).in_flight);
}

/* A late answer to a dropped request finds no slot and does not affect later requests. Method: the frozen
 * replica continues and answers all its requests, oldest first. */
static void answers_after_the_thaw(void **state)
{
    struct bench *bench = *state;
    uint64_t      ids[3 * MAX_REQUESTS];
    for (uint32_t i = 0; i < 3 * MAX_REQUESTS; i++) {
        client(bench, RF_CLIENT_PUT);
        ids[i] = bench->asked_id[3];
        two_answer(bench, RF_CLIENT_PUT);
    }
    for (uint32_t i = 0; i < 3 * MAX_REQUESTS; i++) {
        step(bench, (struct rf_event){.kind = RF_EV_MESSAGE,
                                      .as.message = {.kind = RF_MSG_WRITE_ACK,
                                                     .status = RF_STORE_STORED,
                                                     .from = 3 * SELF,
                                                     .request_id = ids[i]}});
    }
    assert_int_equal(3 * MAX_REQUESTS, bench->n_replies);
    assert_int_equal(0, rf_shard_stats(bench->shard).in_flight);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(frozen_replica_writes, set_up, tear_down),
        cmocka_unit_test_setup_teardown(frozen_replica_strong_reads, set_up, tear_down),
        cmocka_unit_test_setup_teardown(full_of_waiting_requests, set_up, tear_down),
        cmocka_unit_test_setup_teardown(answers_after_the_thaw, set_up, tear_down),
    };
    return cmocka_run_group_tests_name("shard_slots", tests, NULL, NULL);
}
