/* Conditional writes: of several that replace the same version, one succeeds (D24). Method: as
 * test_keyed.c. A client's strong read is left out: the tests say what it has found. */
#include "trio_util.h"

static int set_up(void **state)
{
    const struct rf_table table = test_table(TABLE);
    return set_up_table(state, &table);
}

static const struct rf_version nothing = {0, 0};

/* A PUT of "key" that follows the version `expects`. With a value that begins with t, the item has a time to live.
 * An empty value stands for a refusal with a key. */
static void start(struct bench *bench, uint32_t node, const char *value, struct rf_version expects)
{
    struct rf_buf bytes = {0};
    rf_buf_append_str(&bytes, "key");
    rf_buf_append_str(&bytes, value);
    struct rf_blob *blob = rf_blob_copy(rf_buf_slice(&bytes));
    rf_buf_fini(&bytes);
    struct rf_event event = {
        .kind = RF_EV_CLIENT,
        .as.client = {.kind = RF_CLIENT_PUT,
                      .table = TABLE,
                      .client = ++bench->client,
                      .ttl_s = value[0] == 't' ? 1 : 0,
                      .versioning = RF_BY_CONDITION,
                      .expects = expects,
                      .changes_nothing = value[0] == 0,
                      .row = {.key = rf_slice(blob->data, 3),
                              .value = rf_slice(blob->data + 3, blob->size - 3),
                              .blob = blob}}};
    put_event(bench, node, node, &event);
}

/* The reply to a write that ends soon. */
static struct rf_reply write_now(struct bench *bench, uint32_t node, const char *value,
                                 struct rf_version expects)
{
    uint32_t before = bench->n_replies;
    start(bench, node, value, expects);
    run(bench);
    pass(bench, 100);
    assert_int_equal(before + 1, bench->n_replies);
    return bench->replies[before % 16];
}

static void assert_value(struct bench *bench, uint32_t node, const char *value)
{
    const struct rf_row *row = row_on(bench, node);
    assert_non_null(row);
    assert_int_equal(0, rf_slice_cmp(row->value, rf_slice_str(value)));
}

/* How many of the n last replies have this result. */
static uint32_t count_replies(const struct bench *bench, uint32_t n, enum rf_rc rc)
{
    uint32_t found = 0;
    for (uint32_t i = bench->n_replies - n; i < bench->n_replies; i++) {
        found += bench->replies[i % 16].rc == rc;
    }
    return found;
}

/* Each write follows the one before. Whoever has read an older version changes nothing. */
static void a_chain(void **state)
{
    struct bench     *bench = *state;
    struct rf_version last = nothing;
    for (uint32_t i = 0; i < 6; i++) {
        struct rf_reply next = write_now(bench, i % NODES, i % 2 == 0 ? "a" : "b", last);
        assert_int_equal(RF_OK, next.rc);
        assert_true(next.row.version.hlc > last.hlc);
        struct rf_reply late = write_now(bench, (i + 1) % NODES, "old", last);
        assert_int_equal(RF_PRECONDITION_FAILED, late.rc);
        last = next.row.version;
    }
    for (uint32_t node = 0; node < NODES; node++) {
        assert_value(bench, node, "b");
    }
}

/* Many at the same time, again and again: one wins, and all others learn it. */
static void at_the_same_time(void **state)
{
    struct bench     *bench = *state;
    struct rf_version last = nothing;
    for (uint32_t round = 0; round < 20; round++) {
        uint32_t before = bench->n_replies;
        for (uint32_t i = 0; i < 5; i++) {
            start(bench, i % NODES, i % 2 == 0 ? "a" : "b", last);
        }
        run(bench);
        pass(bench, 500);
        assert_int_equal(before + 5, bench->n_replies);
        assert_int_equal(1, count_replies(bench, 5, RF_OK));
        assert_int_equal(4, count_replies(bench, 5, RF_PRECONDITION_FAILED));
        for (uint32_t i = before; i < before + 5; i++) {
            last = bench->replies[i % 16].rc == RF_OK ? bench->replies[i % 16].row.version : last;
        }
        assert_true(rf_ballot_compare(row_on(bench, 0)->version, last) == 0);
    }
}

/* Rivals whose rounds are slow do not use up their tries against each other while they have time. */
static void at_the_same_time_far_apart(void **state)
{
    struct bench     *bench = *state;
    struct rf_version last = nothing;
    bench->lost = is_any;
    for (uint32_t node = 0; node < NODES; node++) {
        bench->shards[node]->config.request_timeout_us = 20000000;
    }
    for (uint32_t round = 0; round < 20; round++) {
        bench->n_replies = 0;
        for (uint32_t crossing = 0; bench->n_replies < 8; crossing++) {
            if (crossing < 8) {
                start(bench, crossing % NODES, round % 2 == 0 ? "a" : "lasting", last);
            }
            cross_slow_links(bench, 60);
        }
        assert_int_equal(1, count_replies(bench, 8, RF_OK));
        assert_int_equal(7, count_replies(bench, 8, RF_PRECONDITION_FAILED));
        last = row_on(bench, 0)->version;
    }
}

/* With the usual timeout, a dozen far rivals have only a few tries each. Their rests must leave one of them time to finish. */
static void a_dozen_far_apart(void **state)
{
    struct bench *bench = *state;
    bench->lost = is_any;
    for (uint32_t round = 0; round < 20; round++) {
        const struct rf_row *row = row_on(bench, 0);
        struct rf_version    last = row == NULL ? nothing : row->version;
        bench->n_replies = 0;
        for (uint32_t crossing = 0; bench->n_replies < 12; crossing++) {
            if (crossing < 12) {
                start(bench, crossing % NODES, "a", last);
            }
            cross_slow_links(bench, 80);
        }
        assert_int_equal(1, count_replies(bench, 12, RF_OK));
        assert_int_equal(11, count_replies(bench, 12, RF_PRECONDITION_FAILED));
    }
}

/* A lock has expired. Two nodes have removed what was left of it, the third has not yet. Two clients take the lock at the same
 * moment, and have read different versions: one gets it. */
static void an_expired_lock(void **state)
{
    struct bench      *bench = *state;
    struct rf_version  expired = {rf_hlc_make(bench->now.wall_ms - 5000, 0), 7};
    struct rf_row      row = {.version = expired,
                              .expiry_ms = bench->now.wall_ms - 1000,
                              .key = rf_slice_str("key"),
                              .value = rf_slice_str("old")};
    struct rf_store_op op = {.kind = RF_STORE_APPLY,
                             .table = TABLE,
                             .token = rf_ring_token(bench->view->ring->seed, row.key)};
    assert_rc_ok(rf_row_copy(&row, &op.as.apply.row));
    store(bench, 2, &op);
    bench->head = bench->tail; /* nobody waits for it */
    start(bench, 0, "a", nothing);
    start(bench, 2, "b", expired);
    run(bench);
    pass(bench, 500);
    assert_int_equal(2, bench->n_replies);
    assert_int_equal(1, count_replies(bench, 2, RF_OK));
    assert_int_equal(1, count_replies(bench, 2, RF_PRECONDITION_FAILED));
}

/* The coordinator dies before it sends the row on which a majority has agreed. The next client who expects the same version
 * completes that write. */
static void dies_before_the_rows(void **state)
{
    struct bench *bench = *state;
    bench->lost = is_commit;
    start(bench, 0, "a", nothing);
    run(bench);
    bench->down[0] = true;
    bench->lost = NULL;
    assert_null(row_on(bench, 1));
    assert_int_equal(RF_PRECONDITION_FAILED, write_now(bench, 1, "b", nothing).rc);
    assert_value(bench, 1, "a");
    assert_value(bench, 2, "a");
}

/* A row that the other replicas would refuse as too old must not reach the coordinator's own store. Method: tombstone_grace is lowered
 * while the record lasts. */
static void an_overdue_row_is_not_completed(void **state)
{
    struct bench   *bench = *state;
    struct rf_table table = test_table(TABLE);
    bench->lost = is_commit;
    start(bench, 0, "a", nothing);
    run(bench);
    bench->down[0] = true;
    bench->lost = NULL;
    table.tombstone_grace_ms = 1000;
    struct rf_view *view = test_view(NODES, &table, 1);
    for (uint32_t node = 1; node < NODES; node++) {
        struct rf_event event = {.kind = RF_EV_VIEW, .as.view = view};
        step(bench, node, &event);
    }
    rf_view_drop(view);
    pass(bench, 1100);
    start(bench, 1, "b", nothing);
    run(bench);
    assert_null(row_on(bench, 1));
    assert_int_equal(1, count_replies(bench, 1, RF_REPLICA_TIMEOUT));
    bench->now.wall_ms += WINDOW_MS;
    assert_int_equal(RF_OK, write_now(bench, 1, "b", nothing).rc);
}

/* A decided row is completed also when the requests of its time are over. Method: the coordinator dies before it sends the row. */
static void a_decided_row_outlasts_its_request(void **state)
{
    struct bench     *bench = *state;
    struct rf_version before = write_now(bench, 0, "before", nothing).row.version;
    bench->lost = is_commit;
    start(bench, 0, "lost", before);
    run(bench);
    bench->down[0] = true;
    bench->lost = NULL;
    pass(bench, 4700);
    assert_int_equal(RF_PRECONDITION_FAILED, write_now(bench, 1, "later", before).rc);
    assert_value(bench, 1, "lost");
}

/* Replicas know from its record that there was a lock, and have forgotten the lock itself, which has expired. The next client's
 * first try brings its marker back, and the second one follows that. */
static void a_forgotten_lock(void **state)
{
    struct bench *bench = *state;
    bench->lost = is_commit;
    start(bench, 0, "ttl", nothing);
    run(bench);
    bench->down[0] = true;
    bench->lost = NULL;
    pass(bench, 1100);
    assert_null(row_on(bench, 1));
    assert_int_equal(RF_PRECONDITION_FAILED, write_now(bench, 1, "b", nothing).rc);
    const struct rf_row *expired = row_on(bench, 1);
    assert_non_null(expired);
    assert_false(rf_row_live(expired, bench->now.wall_ms));
    assert_int_equal(RF_OK, write_now(bench, 1, "b", expired->version).rc);
    assert_value(bench, 2, "b");
}

/* A row that lost stays on one replica, with a higher version than the winner's. It never comes back. Method: two
 * coordinators have their rows accepted on their own disks only; then the first one wins with its older row. */
static void a_loser_does_not_return(void **state)
{
    struct bench *bench = *state;
    bench->lost = is_accept;
    start(bench, 0, "a", nothing);
    run(bench);
    pass(bench, 10);
    bench->down[0] = true;
    start(bench, 1, "b", nothing);
    run(bench);
    assert_int_equal(0, bench->n_replies);
    bench->down[0] = false;
    bench->down[1] = true;
    bench->lost = NULL;
    link_breaks(bench, 0, 1);
    link_breaks(bench, 0, 2);
    run(bench);
    pass(bench, 100);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_OK, bench->replies[0].rc);
    struct rf_version first = bench->replies[0].row.version;
    bench->down[1] = false;
    bench->down[0] = true;
    assert_int_equal(RF_OK, write_now(bench, 2, "c", first).rc);
    assert_value(bench, 1, "c");
}

/* A coordinator proposes its row, and is held up. Another one completes that write, and further clients replace it. The
 * first coordinator learns that its write has succeeded, however many have followed it. */
static void a_replaced_winner(struct bench *bench, uint32_t n_replacements)
{
    bench->lost = is_accept;
    start(bench, 0, "a", nothing);
    run(bench);
    assert_int_equal(0, bench->n_replies);
    bench->lost = NULL;
    bench->down[2] = true;
    assert_int_equal(RF_PRECONDITION_FAILED, write_now(bench, 1, "b", nothing).rc);
    assert_value(bench, 1, "a");
    struct rf_version first = row_on(bench, 1)->version;
    bench->down[2] = false;
    for (uint32_t i = 0; i < n_replacements; i++) {
        struct rf_reply next = write_now(bench, 1, "c", row_on(bench, 1)->version);
        assert_int_equal(RF_OK, next.rc);
    }
    deliver_kept(bench); /* OVERTAKEN */
    pass(bench, 100);
    struct rf_reply reply = bench->replies[1 + n_replacements];
    assert_int_equal(2 + n_replacements, bench->n_replies);
    assert_int_equal(RF_OK, reply.rc);
    assert_true(rf_ballot_compare(reply.row.version, first) == 0);
    assert_value(bench, 1, "c");
}

static void replaced_once(void **state)
{
    a_replaced_winner(*state, 1);
}

static void replaced_twice(void **state)
{
    a_replaced_winner(*state, 2);
}

/* The same when the row that was held up has lost: its client learns that nothing was stored. */
static void a_loser_far_behind(void **state)
{
    struct bench *bench = *state;
    bench->lost = is_accept;
    start(bench, 0, "a", nothing);
    run(bench);
    bench->lost = NULL;
    bench->down[0] = true;
    struct rf_version last = nothing;
    for (uint32_t i = 0; i < 4; i++) {
        struct rf_reply next = write_now(bench, 1, "c", last);
        assert_int_equal(RF_OK, next.rc);
        last = next.row.version;
    }
    bench->down[0] = false;
    deliver_kept(bench);
    pass(bench, 100);
    assert_int_equal(5, bench->n_replies);
    assert_int_equal(RF_PRECONDITION_FAILED, bench->replies[4].rc);
    assert_false(bench->replies[4].outcome_unknown);
    assert_value(bench, 1, "c");
}

static bool is_accept_or_from_node_1(const struct delivery *one)
{
    return one->from == 1 || (one->from == 0 && is_accept(one));
}

/* A coordinator that has given way to a rival's row may find its own one again, because a third coordinator has completed it. Its
 * client learns that the write has succeeded. Method: nodes 0 and 1 have their rows accepted on their own disks only. Node 0 tries again,
 * and the promise that names the rival's row reaches it after node 2 has completed node 0's write. */
static void a_winner_that_gave_way(void **state)
{
    struct bench     *bench = *state;
    struct rf_version before = write_now(bench, 0, "before", nothing).row.version;
    bench->lost = is_accept;
    start(bench, 0, "lucky", before);
    run(bench);
    pass(bench, 10);
    bench->down[0] = true;
    start(bench, 1, "loser", before);
    run(bench);
    pass(bench, 10);

    bench->down[0] = false;
    bench->down[2] = true;
    bench->lost = is_accept_or_from_node_1;
    link_breaks(bench, 0, 1);
    link_breaks(bench, 0, 2);
    run(bench);
    pass(bench, 10);

    bench->down[1] = true;
    bench->down[2] = false;
    assert_int_equal(RF_PRECONDITION_FAILED, write_now(bench, 2, "late", before).rc);
    assert_value(bench, 2, "lucky");
    deliver_kept(bench);
    pass(bench, 100);
    assert_int_equal(3, bench->n_replies);
    assert_int_equal(RF_OK, bench->replies[2].rc);
    assert_true(rf_ballot_compare(bench->replies[2].row.version, row_on(bench, 2)->version) == 0);
    assert_value(bench, 2, "lucky");
}

/* A rival completes the row on its own replica only, and the third one is down. */
static void a_winner_with_one_receipt(void **state)
{
    struct bench *bench = *state;
    bench->down[2] = true;
    bench->lost = is_accept;
    start(bench, 0, "a", nothing);
    run(bench);
    bench->lost = is_commit;
    uint32_t n_accepts = bench->n_kept;
    start(bench, 1, "b", nothing);
    pass(bench, 10);
    while (bench->n_kept > n_accepts) {
        rf_event_drop(&bench->kept[--bench->n_kept].event);
    }
    deliver_kept(bench);
    pass(bench, 1000);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_OK, bench->replies[0].rc);
}

static bool is_of_node_0(const struct delivery *one)
{
    return one->from == 0 || one->to == 0;
}

/* Node 0 promises a high ballot, and then gets a newer row. On the others, a refusal with a lower ballot replaces that row's record. */
static void a_promise_from_before_the_row(void **state)
{
    struct bench *bench = *state;
    bench->lost = is_commit;
    start(bench, 2, "a", nothing);
    run(bench);
    bench->lost = is_of_node_0;
    bench->shards[0]->clock.last += rf_hlc_make(50, 0);
    start(bench, 0, "b", nothing);
    run(bench);
    for (uint32_t i = 0; i < 2; i++) { /* only node 0 gets the row */
        if (bench->kept[i].to == 0) {
            step(bench, 0, &bench->kept[i].event);
        }
        bench->kept[i].to = 0;
    }
    start(bench, 1, "", row_on(bench, 2)->version);
    run(bench);
    assert_int_equal(1, count_replies(bench, 1, RF_OK));
    bench->down[2] = true;
    deliver_kept(bench);
    pass(bench, 100);
    assert_int_equal(1, count_replies(bench, 1, RF_PRECONDITION_FAILED));
    assert_value(bench, 0, "a");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_chain, set_up, tear_down),
        cmocka_unit_test_setup_teardown(at_the_same_time, set_up, tear_down),
        cmocka_unit_test_setup_teardown(at_the_same_time_far_apart, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_dozen_far_apart, set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_expired_lock, set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_overdue_row_is_not_completed, set_up, tear_down),
        cmocka_unit_test_setup_teardown(dies_before_the_rows, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_decided_row_outlasts_its_request, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_forgotten_lock, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_loser_does_not_return, set_up, tear_down),
        cmocka_unit_test_setup_teardown(replaced_once, set_up, tear_down),
        cmocka_unit_test_setup_teardown(replaced_twice, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_loser_far_behind, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_winner_that_gave_way, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_promise_from_before_the_row, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_winner_with_one_receipt, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
