/* All tries of an update with an idempotency key have one outcome (core/shard/completions.md). Each node has a real queue, and the item
 * is a text that each update makes one byte longer. */
#include "trio_util.h"

#include "core/fold.h"

#define FULL 3000u /* an item of this size refuses updates */

static struct rf_fold_queue queues[NODES];
static struct rf_patch      tries[128];
static uint32_t             n_tries, n_handled;

static struct rf_row row_of_size(size_t size)
{
    struct rf_blob *blob = rf_blob_new(3 + size);
    memset(blob->data, 'x', blob->size);
    memcpy(blob->data, (const uint8_t[]){'k', 'e', 'y'}, 3);
    return (struct rf_row){
        .key = rf_slice(blob->data, 3), .value = rf_slice(blob->data + 3, size), .blob = blob};
}

static bool grow(struct rf_patch *patch, struct rf_folded *item)
{
    if (item->value.size == FULL) {
        rf_patch_answer(patch, (struct rf_completion){.rc = RF_UPDATE_REFUSED}, NULL);
        return false;
    }
    struct rf_row row = row_of_size(item->value.size + 1);
    rf_blob_drop(item->blob);
    item->exists = true;
    item->value = row.value;
    item->blob = row.blob;
    rf_patch_answer(patch,
                    (struct rf_completion){.rc = RF_OK, .has_value = true, .value = row.value},
                    row.blob);
    return true;
}

static void on_end(void *user, struct rf_patch *patch)
{
    (void)user;
    patch->apply = NULL;
}

static int set_up(void **state)
{
    const struct rf_table table = test_table(TABLE);
    (void)set_up_table(state, &table);
    struct bench *bench = *state;
    n_tries = n_handled = 0;
    for (uint32_t node = 0; node < NODES; node++) {
        queues[node] = (struct rf_fold_queue){.on_end = on_end, .patience_us = 2000000};
        bench->shards[node]->config.idempotency_window_ms = (uint64_t)2 * WINDOW_MS;
    }
    return 0;
}

static int free_tries(void **state)
{
    for (uint32_t i = 0; i < n_tries; i++) {
        rf_blob_drop(tries[i].request.row.blob);
        rf_blob_drop(tries[i].blob);
    }
    return tear_down(state);
}

static void go_on(struct bench *bench, uint32_t node, const struct rf_reply *reply)
{
    struct rf_event event = {.kind = RF_EV_CLIENT};
    if (rf_fold_next(&queues[node], NULL, bench->now, reply, &event.as.client)) {
        event.as.client.client = node;
        put_event(bench, node, node, &event);
    }
}

static void run_folds(struct bench *bench)
{
    for (uint32_t i = 0; i < 20; i++) {
        for (pass(bench, 10); n_handled < bench->n_replies; n_handled++) {
            const struct rf_reply *reply = &bench->replies[n_handled % 16];
            if (reply->client < NODES) {
                go_on(bench, (uint32_t)reply->client, reply);
            }
        }
    }
}

/* @param key 0: none */
static struct rf_patch *send_try(struct bench *bench, uint32_t node, uint8_t key)
{
    struct rf_patch *patch = &tries[n_tries++];
    *patch = (struct rf_patch){.request = {.table = TABLE,
                                           .versioning = key == 0 ? RF_BY_COORDINATOR : RF_BY_KEY,
                                           .row = row_of_size(0),
                                           .idem.hash = {key}},
                               .apply = grow};
    if (rf_fold_add(&queues[node], patch, bench->now)) {
        go_on(bench, node, NULL);
    }
    return patch;
}

/* The new size, or minus the code of the refusal. */
static long outcome(struct bench *bench, const struct rf_patch *patch)
{
    run_folds(bench);
    assert_true(patch->apply == NULL);
    assert_int_equal(RF_OK, patch->reply.rc);
    return patch->answer.rc == RF_OK ? (long)patch->answer.value.size : -(long)patch->answer.rc;
}

static long update(struct bench *bench, uint32_t node, uint8_t key)
{
    return outcome(bench, send_try(bench, node, key));
}

static void write_plainly(struct bench *bench, uint32_t node, size_t size)
{
    struct rf_event event = {
        .kind = RF_EV_CLIENT,
        .as.client = {
            .kind = RF_CLIENT_PUT, .table = TABLE, .client = NODES, .row = row_of_size(size)}};
    put_event(bench, node, node, &event);
    run_folds(bench);
    assert_int_equal(size, row_on(bench, node)->value.size);
}

/* Node 0 stands still when it has sent these messages. */
static struct rf_patch *stall(struct bench *bench, uint8_t key,
                              bool (*at)(const struct delivery *one))
{
    struct rf_patch *patch = send_try(bench, 0, key);
    bench->lost = at;
    run_folds(bench);
    assert_true(patch->apply != NULL);
    bench->lost = NULL;
    bench->down[0] = true;
    return patch;
}

static long resume(struct bench *bench, const struct rf_patch *patch)
{
    bench->down[0] = false;
    deliver_kept(bench);
    return outcome(bench, patch);
}

/* Its completion is pending, then decided, and then a record of its own. Each update misses another replica. */
static void a_retry_after_any_number_of_updates(void **state)
{
    struct bench *bench = *state;
    for (uint8_t key = 1; key < 7; key++) {
        bench->down[(key + 1) % NODES] = true;
        assert_int_equal(key, update(bench, key % NODES, key == 3 ? 0 : key));
        assert_int_equal(1, update(bench, key % NODES, 1));
        bench->down[(key + 1) % NODES] = false;
    }
}

static void tries_in_all_queues_at_once(void **state)
{
    for (uint32_t i = 0; i < 12; i++) {
        (void)send_try(*state, i % NODES, (uint8_t)(1 + i % 2));
    }
    for (uint32_t i = 0; i < 12; i++) {
        assert_int_equal(outcome(*state, &tries[i % 2]), outcome(*state, &tries[i]));
    }
    assert_int_equal(3, update(*state, 0, 0));
}

/* It is completed long after the requests of its time have ended. */
static void accepted_and_not_shown(void **state)
{
    write_plainly(*state, 0, 5);
    (void)stall(*state, 1, is_commit);
    pass(*state, 10000);
    assert_int_equal(7, update(*state, 1, 2));
    assert_int_equal(6, update(*state, 2, 1));
}

static void a_plain_write_after_the_decision(void **state)
{
    struct rf_patch *first = stall(*state, 1, is_commit);
    write_plainly(*state, 1, 10);
    assert_int_equal(1, update(*state, 1, 1));
    assert_int_equal(1, resume(*state, first));
    assert_int_equal(11, update(*state, 2, 2));
}

/* The item would take the update again when the first try goes on. */
static void a_refusal_stops_a_late_try(void **state)
{
    struct rf_patch *first = stall(*state, 1, is_accept);
    write_plainly(*state, 1, FULL);
    assert_int_equal(-RF_UPDATE_REFUSED, update(*state, 1, 1));
    write_plainly(*state, 1, 10);
    assert_int_equal(-RF_UPDATE_REFUSED, resume(*state, first));
    assert_int_equal(11, update(*state, 2, 2));
}

/* The plain write has the lower version, and was under way at the same time. */
static void a_plain_write_is_not_undone_much_later(void **state)
{
    struct bench *bench = *state;
    write_plainly(bench, 0, 5);
    struct rf_event event = {.kind = RF_EV_CLIENT,
                             .as.client = {.kind = RF_CLIENT_DELETE,
                                           .table = TABLE,
                                           .client = NODES,
                                           .timestamp_ms = bench->now.wall_ms - 1,
                                           .row = row_of_size(0)}};
    (void)stall(bench, 1, is_commit);
    put_event(bench, 1, 1, &event);
    pass(bench, 10000);
    assert_int_equal(1, update(bench, 1, 2));
    assert_int_equal(6, update(bench, 1, 1));
}

/* The row that the decided one follows has vanished from all replicas, as after a purge. The decided row must still be stored. */
static void accepted_after_a_purged_row(void **state)
{
    struct bench   *bench = *state;
    struct rf_event event = {
        .kind = RF_EV_CLIENT,
        .as.client = {
            .kind = RF_CLIENT_PUT, .table = TABLE, .client = NODES, .row = row_of_size(5)}};
    rf_op_follow(&event.as.client, &(struct rf_row){.version = {rf_hlc_make(1, 0), 1}});
    bench->lost = is_commit;
    put_event(bench, 0, 0, &event);
    run_folds(bench);
    bench->lost = NULL;
    bench->down[0] = true;
    assert_null(row_on(bench, 1));
    assert_int_equal(6, update(bench, 1, 1));
}

/* A decided row is missing on the two live replicas. It counts as lost only if both may have lost it with their volatile engines. */
static long update_after_losses(struct bench *bench, uint64_t first_ms, uint64_t second_ms)
{
    (void)stall(bench, 1, is_commit);
    bench->lost_ms[1] = bench->now.wall_ms - first_ms;
    bench->lost_ms[2] = bench->now.wall_ms - second_ms;
    return update(bench, 1, 2);
}

static void a_lost_row_stays_lost(void **state)
{
    assert_int_equal(1, update_after_losses(*state, 0, 0));
}

static void one_replica_without_the_loss_proves_that_the_row_was_never_stored(void **state)
{
    assert_int_equal(2, update_after_losses(*state, 0, 10000));
}

/* Rivals can keep a coordinator from learning that its fold has won. Only the update without a key cannot run anew. */
static void a_key_outlasts_an_overtaken_fold(void **state)
{
    struct bench    *bench = *state;
    struct rf_patch *lone = send_try(bench, 0, 1);
    struct rf_patch *before = send_try(bench, 0, 2);
    struct rf_patch *keyless = send_try(bench, 0, 0);
    struct rf_patch *behind = send_try(bench, 0, 3);
    for (; !queues[0].is_writing || lone->apply != NULL; n_handled++) {
        pass(bench, 10);
        assert_true(n_handled < bench->n_replies);
        go_on(bench, 0, &bench->replies[n_handled % 16]);
    }
    pass(bench, 10);
    assert_int_equal(++n_handled, bench->n_replies); /* the write has won, unknown to its queue */
    go_on(bench, 0, &(struct rf_reply){.rc = RF_REPLICA_TIMEOUT, .outcome_unknown = true});
    assert_true(keyless->apply == NULL && keyless->reply.outcome_unknown);
    assert_int_equal(2, outcome(bench, before));
    assert_int_equal(4, outcome(bench, behind));
    assert_int_equal(5, update(bench, 1, 4));
}

static bool is_large(const struct delivery *one)
{
    return one->event.as.message.row.value.size > 6000;
}

/* No read shows that they are decided. They must not pile up in the proposals. */
static void refusals_in_a_row(void **state)
{
    struct bench *bench = *state;
    write_plainly(bench, 0, FULL);
    bench->lost = is_large;
    for (uint8_t key = 1; key < 100; key++) {
        assert_int_equal(-RF_UPDATE_REFUSED, update(bench, key % NODES, key));
    }
    write_plainly(bench, 0, 0);
    for (uint8_t key = 1; key < 100; key += 7) {
        assert_int_equal(-RF_UPDATE_REFUSED, update(bench, 1, key));
    }
}

static void what_is_forgotten_when(void **state)
{
    write_plainly(*state, 0, 1023);
    for (uint8_t i = 0; i < 8; i++) {
        assert_int_equal(1024 + i % 4, update(*state, 0, (uint8_t)(1 + i % 4)));
    }
    pass(*state, WINDOW_MS);
    assert_int_equal(1024, update(*state, 1, 1));
    assert_int_equal(-RF_ANSWER_FORGOTTEN, update(*state, 1, 2));
    pass(*state, WINDOW_MS);
    assert_int_equal(1028, update(*state, 1, 1));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_retry_after_any_number_of_updates, set_up, free_tries),
        cmocka_unit_test_setup_teardown(tries_in_all_queues_at_once, set_up, free_tries),
        cmocka_unit_test_setup_teardown(accepted_and_not_shown, set_up, free_tries),
        cmocka_unit_test_setup_teardown(a_plain_write_after_the_decision, set_up, free_tries),
        cmocka_unit_test_setup_teardown(a_refusal_stops_a_late_try, set_up, free_tries),
        cmocka_unit_test_setup_teardown(a_plain_write_is_not_undone_much_later, set_up, free_tries),
        cmocka_unit_test_setup_teardown(accepted_after_a_purged_row, set_up, free_tries),
        cmocka_unit_test_setup_teardown(a_lost_row_stays_lost, set_up, free_tries),
        cmocka_unit_test_setup_teardown(
            one_replica_without_the_loss_proves_that_the_row_was_never_stored, set_up, free_tries),
        cmocka_unit_test_setup_teardown(a_key_outlasts_an_overtaken_fold, set_up, free_tries),
        cmocka_unit_test_setup_teardown(refusals_in_a_row, set_up, free_tries),
        cmocka_unit_test_setup_teardown(what_is_forgotten_when, set_up, free_tries),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
