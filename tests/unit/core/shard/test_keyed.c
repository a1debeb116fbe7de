/* The coordinator of a write with an idempotency key (D17, D7, S133, S151, S153). Method: three machines with
 * model stores. The tests drop or delay the messages between them. */
#include "trio_util.h"

static int set_up(void **state)
{
    const struct rf_table table = test_table(TABLE);
    return set_up_table(state, &table);
}

/* ---- Clients and stored data ------------------------------------------------------------------ */

static void start(struct bench *bench, uint32_t node, uint8_t key, const char *value)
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
                      .versioning = key != 0 ? RF_BY_KEY : RF_BY_COORDINATOR,
                      .idem = {.hash = {key}, .body = {(uint8_t)value[0]}},
                      .row = {.key = rf_slice(blob->data, 3),
                              .value = rf_slice(blob->data + 3, blob->size - 3),
                              .blob = blob}}};
    put_event(bench, node, node, &event);
}

/* The reply to a write that ends without further events. */
static struct rf_reply write_now(struct bench *bench, uint32_t node, uint8_t key, const char *value)
{
    uint32_t before = bench->n_replies;
    start(bench, node, key, value);
    run(bench);
    assert_int_equal(before + 1, bench->n_replies);
    return bench->replies[before % 16];
}

static void assert_row(struct bench *bench, uint32_t node, const struct rf_version *version)
{
    const struct rf_row *row = row_on(bench, node);
    assert_non_null(row);
    assert_true(rf_ballot_compare(row->version, *version) == 0);
}

/* ---- Without faults --------------------------------------------------------------------------- */

/* Every repetition returns the first write, and does not undo later ones. */
static void repetitions(void **state)
{
    struct bench   *bench = *state;
    struct rf_reply first = write_now(bench, 0, 1, "a");
    assert_int_equal(RF_OK, first.rc);
    assert_false(first.replayed || first.superseded);
    struct rf_reply other = write_now(bench, 1, 0, "b");
    assert_true(rf_ballot_compare(other.row.version, first.row.version) > 0);
    for (uint32_t node = 0; node < NODES; node++) {
        struct rf_reply again = write_now(bench, node, 1, "a");
        assert_int_equal(RF_OK, again.rc);
        assert_true(again.replayed && again.superseded);
        assert_true(rf_ballot_compare(again.row.version, first.row.version) == 0);
        assert_row(bench, node, &other.row.version);
    }
    assert_int_equal(3, stats_of(bench).idempotency_replays);
    assert_int_equal(0, stats_of(bench).idempotency_retries);
}

/* A request with different content is refused as not applied, and leaves nothing. */
static void conflicts(void **state)
{
    struct bench   *bench = *state;
    struct rf_reply first = write_now(bench, 0, 1, "a");
    struct rf_reply wrong = write_now(bench, 1, 1, "b");
    assert_int_equal(RF_IDEMPOTENCY_CONFLICT, wrong.rc);
    assert_false(wrong.outcome_unknown);
    for (uint32_t node = 0; node < NODES; node++) {
        assert_row(bench, node, &first.row.version);
    }
    assert_int_equal(RF_OK, write_now(bench, 2, 1, "a").rc);
    assert_int_equal(1, stats_of(bench).idempotency_conflicts);
}

/* A second ballot alone leaves no doubt: nobody was asked to accept the other content. Method: the second coordinator has missed the
 * first write, and its clock is behind. */
static void a_conflict_after_a_second_ballot_is_not_applied(void **state)
{
    struct bench *bench = *state;
    bench->down[1] = true;
    bench->now.wall_ms += 200;
    assert_int_equal(RF_OK, write_now(bench, 0, 1, "a").rc);
    bench->down[1] = false;
    bench->now.wall_ms -= 100;
    struct rf_reply wrong = write_now(bench, 1, 1, "b");
    assert_true(stats_of(bench).idempotency_retries > 0);
    assert_int_equal(RF_IDEMPOTENCY_CONFLICT, wrong.rc);
    assert_false(wrong.outcome_unknown);
}

/* After the window the same key makes a new write. Retries do not prolong the window. */
static void the_window_ends(void **state)
{
    struct bench   *bench = *state;
    struct rf_reply first = write_now(bench, 0, 1, "a");
    bench->now.wall_ms += WINDOW_MS / 2;
    assert_true(write_now(bench, 1, 1, "a").replayed);
    bench->now.wall_ms += WINDOW_MS / 2;
    struct rf_reply later = write_now(bench, 2, 1, "a");
    assert_int_equal(RF_OK, later.rc);
    assert_false(later.replayed);
    assert_true(rf_ballot_compare(later.row.version, first.row.version) > 0);
}

/* A retry does not bring back an item that was deleted meanwhile (S114), because the window ends at half of
 * the table's tombstone_grace, before a tombstone may be purged. */
static void grace_bounds_the_window(void **state)
{
    struct bench   *bench = *state;
    struct rf_table table = test_table(TABLE);
    table.tombstone_grace_ms = WINDOW_MS;
    struct rf_view *view = test_view(NODES, &table, 1);
    for (uint32_t node = 0; node < NODES; node++) {
        struct rf_event event = {.kind = RF_EV_VIEW, .as.view = view};
        step(bench, node, &event);
    }
    rf_view_drop(view);
    assert_int_equal(RF_OK, write_now(bench, 0, 1, "a").rc);
    bench->now.wall_ms += WINDOW_MS / 2 - 1;
    assert_true(write_now(bench, 1, 1, "a").replayed);
    bench->now.wall_ms += 1;
    assert_false(write_now(bench, 2, 1, "a").replayed);
}

/* A peer cannot make a replica follow a ballot that no clock can reach, or keep a record for ever. Method:
 * rows with such ballots and times are not stored, and one with valid values is. */
static void far_ballots_are_refused(void **state)
{
    struct bench        *bench = *state;
    uint64_t             hlc = rf_hlc_make(bench->now.wall_ms, 0);
    const struct rf_idem idems[3] = {{.hash = {1}, .ballot = {UINT64_MAX, 7}},
                                     {.hash = {1}, .ballot = {hlc, 7}, .until_ms = UINT64_MAX},
                                     {.hash = {1}, .ballot = {hlc, 7}, .until_ms = 2000000}};
    for (uint32_t i = 0; i < 3; i++) {
        struct rf_row row = {
            .version = {hlc, 7}, .key = rf_slice_str("key"), .value = rf_slice_str("v")};
        struct rf_event event = {.kind = RF_EV_MESSAGE,
                                 .as.message = {.kind = RF_MSG_WRITE,
                                                .mode = RF_APPLY_MERGE,
                                                .from = test_node_id(1),
                                                .link = 2,
                                                .table = TABLE,
                                                .idem = idems[i]}};
        assert_rc_ok(rf_row_copy(&row, &event.as.message.row));
        put_event(bench, 1, 0, &event);
        run(bench);
        assert_int_equal(i == 2, row_on(bench, 0) != NULL);
    }
}

/* The replica has promised a ballot this far ahead, as after a restart. */
static void promise_ahead(struct bench *bench, uint32_t node, uint16_t key, uint64_t ahead_ms)
{
    uint64_t        hlc = rf_hlc_make(bench->now.wall_ms + ahead_ms, 0);
    struct rf_row   row = {.key = rf_slice_str("key")};
    struct rf_event event = {
        .kind = RF_EV_MESSAGE,
        .as.message = {.kind = RF_MSG_WRITE,
                       .mode = RF_WRITE_PREPARE,
                       .wall_ms = bench->now.wall_ms,
                       .from = test_node_id(1),
                       .link = 2,
                       .table = TABLE,
                       .idem = {.hash = {(uint8_t)key, (uint8_t)(key >> 8)}, .ballot = {hlc, 7}}}};
    assert_rc_ok(rf_row_copy(&row, &event.as.message.row));
    put_event(bench, 1, node, &event);
    run(bench);
}

/* Restarted replicas follow only ballots ahead of the current time. A writer waits until its clock may be
 * raised that far, and succeeds. If the request would time out before that, it raises its ballot, but not its version. */
static void ballots_ahead_are_waited_for(void **state)
{
    struct bench *bench = *state;
    uint64_t      ahead_ms = bench->now.wall_ms + 1400;
    for (uint32_t node = 0; node < NODES; node++) {
        promise_ahead(bench, node, 1, 1400);
        promise_ahead(bench, node, 2, 3000);
    }
    start(bench, 1, 2, "a");
    run(bench);
    pass(bench, 20);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_OK, bench->replies[0].rc);
    assert_true(rf_hlc_ms(bench->replies[0].row.version.hlc) <= bench->now.wall_ms);
    start(bench, 0, 1, "a");
    run(bench);
    assert_int_equal(1, bench->n_replies);
    pass(bench, 500);
    assert_int_equal(2, bench->n_replies);
    assert_int_equal(RF_OK, bench->replies[1].rc);
    assert_true(rf_hlc_ms(bench->replies[1].row.version.hlc) >= ahead_ms);
}

static bool second_was_asked;

/* The second replica gets only the first request. The third one gets only the later ones. */
static bool is_out_of_turn(const struct delivery *one)
{
    bool is_lost = one->to == (second_was_asked ? 1 : 2);
    second_was_asked = second_was_asked || one->to == 1;
    return is_lost;
}

/* The second replica rejects the first attempt because of a ballot from the future. The other two would then accept any version. */
static void assert_version_is_current(struct bench *bench)
{
    second_was_asked = false;
    bench->lost = is_out_of_turn;
    start(bench, 0, 1, "a");
    run(bench);
    pass(bench, 100);
    assert_true(second_was_asked);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_OK, bench->replies[0].rc);
    assert_true(rf_hlc_ms(bench->replies[0].row.version.hlc) <= bench->now.wall_ms);
}

/* After a restart, a promise for one key binds all keys. It must not give them versions from the future. */
static void a_restarted_replica_raises_no_version(void **state)
{
    struct bench *bench = *state;
    promise_ahead(bench, 1, 2, 3000);
    rf_model_crash(bench->stores[1], &(struct rf_rng){1});
    assert_version_is_current(bench);
}

/* The same holds for a promise that was evicted from the replica's table. */
static void an_evicted_promise_raises_no_version(void **state)
{
    struct bench *bench = *state;
    for (uint16_t i = 0; i <= RF_PROMISE_WAYS; i++) {
        promise_ahead(bench, 1, (uint16_t)(2 + i * RF_PROMISE_SETS), 3000);
    }
    assert_version_is_current(bench);
}

static bool is_to_second(const struct delivery *one)
{
    return one->to == 1;
}

/* A replica that refuses a ballot accepts a higher one, so the write continues with it. Method: the first
 * replica refuses, the link of the third one breaks, and then the second one answers. */
static void who_refuses_is_there(void **state)
{
    struct bench *bench = *state;
    promise_ahead(bench, 0, 1, 100);
    bench->down[2] = true;
    bench->lost = is_to_second;
    start(bench, 0, 1, "a");
    run(bench);
    link_breaks(bench, 0, 2);
    run(bench);
    assert_int_equal(0, bench->n_replies);
    deliver_kept(bench);
    pass(bench, 100);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_OK, bench->replies[0].rc);
}

/* A new write gets a version above every acknowledged one, even when its coordinator's clock is behind
 * (D7). */
static void slow_clock(void **state)
{
    struct bench *bench = *state;
    bench->now.wall_ms += 300;
    struct rf_reply first = write_now(bench, 0, 0, "a");
    bench->now.wall_ms -= 300;
    struct rf_reply keyed = write_now(bench, 2, 1, "b");
    assert_int_equal(RF_OK, keyed.rc);
    assert_false(keyed.superseded);
    assert_true(rf_ballot_compare(keyed.row.version, first.row.version) > 0);
}

/* A write with an idempotency key and a client's timestamp has that timestamp as its version, even when the
 * item has a newer one. It is then superseded, not refused (D17). */
static void client_stamps_stay(void **state)
{
    struct bench   *bench = *state;
    struct rf_reply newer = write_now(bench, 0, 0, "a");
    uint64_t        stamp_ms = bench->now.wall_ms - 10000;
    start(bench, 1, 1, "b");
    bench->queue[(bench->tail - 1) % QUEUE].event.as.client.timestamp_ms = stamp_ms;
    run(bench);
    assert_int_equal(2, bench->n_replies);
    assert_int_equal(RF_OK, bench->replies[1].rc);
    assert_true(bench->replies[1].superseded);
    assert_true(bench->replies[1].row.version.hlc == rf_hlc_make(stamp_ms, 0));
    assert_row(bench, 2, &newer.row.version);
}

/* When two of three replicas may have lost the record, the write fails with the reason. When only one may
 * have, the write succeeds (D10). */
static void doubtful_replicas_are_reported(void **state)
{
    struct bench *bench = *state;
    bench->doubts[1] = true;
    assert_int_equal(RF_OK, write_now(bench, 0, 1, "a").rc);
    bench->doubts[2] = true;
    assert_int_equal(RF_REPLICAS_REBUILDING, write_now(bench, 0, 2, "a").rc);
}

/* ---- The coordinator dies or freezes ---------------------------------------------------------- */

/* The version was accepted, and the coordinator died before it sent the row. The next try completes the write
 * under that version, and late rows change nothing. */
static void dies_before_the_rows(void **state)
{
    struct bench *bench = *state;
    bench->lost = is_commit;
    start(bench, 0, 1, "a");
    run(bench);
    bench->down[0] = true;
    bench->lost = NULL;
    const struct rf_row *left = row_on(bench, 0);
    assert_non_null(left); /* on the coordinator's own disk */
    struct rf_version version = left->version;
    pass(bench, 10);
    struct rf_reply again = write_now(bench, 1, 1, "a");
    assert_int_equal(RF_OK, again.rc);
    assert_true(again.replayed && rf_ballot_compare(again.row.version, version) == 0);
    deliver_kept(bench);
    assert_row(bench, 1, &version);
    assert_row(bench, 2, &version);
}

static bool is_accept_to_others(const struct delivery *one)
{
    const struct rf_message *message = &one->event.as.message;
    return message->kind == RF_MSG_WRITE && message->mode == RF_WRITE_ACCEPT;
}

/* When a coordinator freezes, it is the only node that accepted its version. The write gets another version
 * through the other nodes, and late messages of the first coordinator have no effect. When the first
 * coordinator continues, it completes the write under the decided version. */
static void is_overtaken(void **state)
{
    struct bench *bench = *state;
    bench->lost = is_accept_to_others;
    start(bench, 0, 1, "a");
    run(bench);
    bench->down[0] = true;
    bench->lost = NULL;
    assert_null(row_on(bench, 0)); /* nothing is visible before the decision */
    assert_int_equal(0, bench->n_replies);
    struct rf_reply second = write_now(bench, 1, 1, "a");
    assert_int_equal(RF_OK, second.rc);
    assert_false(second.replayed);
    bench->down[0] = false;
    deliver_kept(bench); /* OVERTAKEN: the coordinator starts again */
    pass(bench, 100);
    assert_int_equal(2, bench->n_replies);
    struct rf_reply first = bench->replies[1];
    assert_int_equal(RF_OK, first.rc);
    assert_true(first.replayed && rf_ballot_compare(first.row.version, second.row.version) == 0);
    for (uint32_t node = 0; node < NODES; node++) {
        assert_row(bench, node, &second.row.version);
    }
}

/* A coordinator that finds the version of its own earlier try does not report a repetition. Method: the other
 * replicas promise, then their links break and return. The coordinator's own replica has accepted. */
static void an_own_try_is_no_replay(void **state)
{
    struct bench *bench = *state;
    bench->lost = is_accept_to_others;
    start(bench, 0, 1, "a");
    run(bench);
    bench->lost = NULL;
    link_breaks(bench, 0, 1);
    link_breaks(bench, 0, 2);
    run(bench);
    pass(bench, 100);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_OK, bench->replies[0].rc);
    assert_false(bench->replies[0].replayed);
    assert_int_equal(1, stats_of(bench).idempotency_retries);
    assert_int_equal(0, stats_of(bench).idempotency_replays);
}

static bool is_lost_to_first(const struct delivery *one)
{
    return one->to == 0 || is_accept_to_others(one);
}

/* A write whose idempotency key has different content elsewhere is answered as not applied only after that
 * content was decided. Before, its own earlier try might still be completed. Method: two coordinators accept
 * different content, each only on its own disk. Then the first one tries again. */
static void a_conflict_may_be_undecided(void **state)
{
    struct bench *bench = *state;
    bench->lost = is_accept_to_others;
    start(bench, 0, 1, "a");
    run(bench);
    bench->lost = is_lost_to_first;
    pass(bench, 10);
    start(bench, 1, 1, "b");
    run(bench);
    assert_int_equal(0, bench->n_replies);
    bench->lost = NULL;
    pass(bench, 10);
    link_breaks(bench, 0, 1);
    link_breaks(bench, 0, 2);
    run(bench);
    pass(bench, 100);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_IDEMPOTENCY_CONFLICT, bench->replies[0].rc);
    assert_true(bench->replies[0].outcome_unknown);
}

static bool is_lost_to_second(const struct delivery *one)
{
    return one->to == 1 || is_accept_to_others(one);
}

/* A restarted replica does not follow a ballot below those that it had promised to follow. Otherwise two
 * versions could be decided. Method: the first coordinator has the third node's promise, has accepted its own
 * version, and freezes. The third node restarts without its promises. The second coordinator's clock is
 * behind. When the first node is asked again, its answer must be the version that was acknowledged
 * meanwhile. */
static void a_promise_outlives_a_restart(void **state)
{
    struct bench *bench = *state;
    struct rf_rng rng = {1};
    bench->lost = is_lost_to_second;
    start(bench, 0, 1, "a");
    run(bench);
    assert_int_equal(0, bench->n_replies);
    bench->lost = NULL;
    bench->down[0] = true;
    rf_model_crash(bench->stores[2], &rng);
    bench->now.wall_ms -= 200;
    start(bench, 1, 1, "a");
    run(bench);
    pass(bench, 100);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_OK, bench->replies[0].rc);
    bench->down[0] = false;
    bench->down[2] = true;
    start(bench, 1, 1, "a");
    run(bench);
    pass(bench, 100);
    assert_int_equal(2, bench->n_replies);
    assert_int_equal(RF_OK, bench->replies[1].rc);
    assert_true(rf_ballot_compare(bench->replies[1].row.version, bench->replies[0].row.version) ==
                0);
}

/* A request that times out before the decision is answered as unknown, and leaves no hints for an undecided
 * version. */
static void ends_undecided(void **state)
{
    struct bench *bench = *state;
    bench->lost = is_accept_to_others;
    start(bench, 0, 1, "a");
    run(bench);
    pass(bench, 2100);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_REPLICA_TIMEOUT, bench->replies[0].rc);
    assert_true(bench->replies[0].outcome_unknown);
    assert_int_equal(0, stats_of(bench).hints_sent);
    pass(bench, 3000);
    assert_null(row_on(bench, 0));
}

/* ---- Competing requests and faults ------------------------------------------------------------ */

/* Several simultaneous coordinators agree on one version, and all answer. */
static void at_the_same_time(void **state)
{
    struct bench *bench = *state;
    for (uint32_t round = 1; round < 20; round++) {
        bench->n_replies = 0;
        for (uint32_t node = 0; node < NODES; node++) {
            start(bench, node, (uint8_t)round, "a");
        }
        run(bench);
        pass(bench, 500);
        assert_int_equal(3, bench->n_replies);
        for (uint32_t i = 0; i < 3; i++) {
            assert_int_equal(RF_OK, bench->replies[i].rc);
            assert_true(rf_ballot_compare(bench->replies[i].row.version,
                                          bench->replies[0].row.version) == 0);
            assert_row(bench, i, &bench->replies[0].row.version);
        }
    }
    assert_true(stats_of(bench).idempotency_retries != 0);
}

/* Coordinators of one write that are 120 ms apart all succeed, in whichever rounds they meet. */
static void at_the_same_time_far_apart(void **state)
{
    struct bench *bench = *state;
    bench->lost = is_any;
    for (uint32_t round = 0; round < 64; round++) {
        const uint32_t begins[NODES] = {round % 4, round / 4 % 4, round / 16};
        bench->n_replies = 0;
        for (uint32_t crossing = 0; crossing < 40; crossing++) {
            for (uint32_t node = 0; node < NODES; node++) {
                if (begins[node] == crossing) {
                    start(bench, node, (uint8_t)(round + 1), "a");
                }
            }
            cross_slow_links(bench, 60);
        }
        assert_int_equal(NODES, bench->n_replies);
        for (uint32_t i = 0; i < NODES; i++) {
            assert_int_equal(RF_OK, bench->replies[i].rc);
            assert_row(bench, 0, &bench->replies[i].row.version);
        }
    }
}

/* A replica that freezes or loses its link in any round delays no write (S133). */
static void a_replica_goes(void **state)
{
    struct bench *bench = *state;
    bench->down[2] = true;
    assert_int_equal(RF_OK, write_now(bench, 0, 1, "a").rc);
    bench->lost = is_accept_to_others; /* the second one has promised, and then fails */
    start(bench, 0, 2, "a");
    run(bench);
    assert_int_equal(1, bench->n_replies);
    bench->lost = NULL;
    bench->down[1] = true;
    bench->down[2] = false; /* the third one returns */
    link_breaks(bench, 0, 1);
    run(bench);
    pass(bench, 100);
    assert_int_equal(2, bench->n_replies);
    assert_int_equal(RF_OK, bench->replies[1].rc);
    assert_row(bench, 2, &bench->replies[1].row.version);
    assert_int_equal(1, stats_of(bench).idempotency_retries);
}

/* The coordinator has reached both other replicas, and finds them equally fast. */
static void links_come_up(struct bench *bench)
{
    for (uint32_t peer = 1; peer < NODES; peer++) {
        struct rf_event link = {.kind = RF_EV_LINK,
                                .as.peer = {.node = test_node_id(peer), .up = true}};
        step(bench, 0, &link);
    }
}

static uint32_t n_sent, n_with_record, spare;

static bool counts_writes(const struct delivery *one)
{
    const struct rf_message *message = &one->event.as.message;
    n_sent += message->kind == RF_MSG_WRITE;
    n_with_record += rf_idem_is_set(&message->idem);
    spare = rf_idem_is_set(&message->idem) ? NODES - one->to : spare;
    return false;
}

/* One other replica takes part in the agreement, and the row goes to both as a plain one. The spare alone cannot know the write,
 * but a retry through it does while the first coordinator is down. */
static void a_majority_agrees(void **state)
{
    struct bench *bench = *state;
    links_come_up(bench);
    n_sent = n_with_record = 0;
    bench->lost = counts_writes;
    struct rf_reply first = write_now(bench, 0, 1, "a");
    bench->lost = NULL;
    assert_int_equal(RF_OK, first.rc);
    assert_int_equal(4, n_sent);
    assert_int_equal(2, n_with_record);
    bench->down[0] = true;
    struct rf_reply again = write_now(bench, spare, 1, "a");
    assert_true(again.replayed && rf_ballot_compare(again.row.version, first.row.version) == 0);
}

/* The chosen replica freezes before one of the two rounds. The spare takes its place within 30 ms, and the next write does not wait. */
static void a_spare_helps(struct bench *bench, bool promised)
{
    links_come_up(bench);
    bench->lost = counts_writes;
    assert_int_equal(RF_OK, write_now(bench, 0, 1, "a").rc);
    bench->down[NODES - spare] = !promised;
    bench->lost = is_accept_to_others;
    start(bench, 0, 2, "b");
    run(bench);
    bench->down[NODES - spare] = true;
    bench->lost = NULL;
    assert_int_equal(1, bench->n_replies);
    pass(bench, 30);
    assert_int_equal(2, bench->n_replies);
    assert_int_equal(RF_OK, bench->replies[1].rc);
    assert_int_equal(RF_OK, write_now(bench, 0, 3, "c").rc);
    assert_int_equal(0, stats_of(bench).idempotency_retries);
}

static void a_spare_promises(void **state)
{
    a_spare_helps(*state, false);
}

static void a_spare_accepts(void **state)
{
    a_spare_helps(*state, true);
}

static struct bench *hot; /* nodes that get a newer row before each question of the first one */

static bool writes_before(const struct delivery *one)
{
    const struct rf_message *message = &one->event.as.message;
    bool asks = message->kind == RF_MSG_WRITE && message->mode == RF_WRITE_PREPARE;
    for (uint32_t node = 0; asks && node < NODES; node++) {
        struct rf_store_done done;
        struct rf_slice      key = rf_slice_str("key");
        struct rf_row        row = {.version = {.hlc = message->idem.ballot.hlc + 1, .writer = 7},
                                    .key = key};
        struct rf_store_op   op = {.kind = RF_STORE_APPLY,
                                   .table = TABLE,
                                   .token = rf_ring_token(hot->view->ring->seed, key)};
        assert_rc_ok(rf_row_copy(&row, &op.as.apply.row));
        (void)rf_model_ops.submit(hot->stores[node], &op, &done).rc;
        while (rf_model_sync_begin(hot->stores[node])) {
            rf_model_sync_end(hot->stores[node]);
        }
        while (rf_model_ops.poll(hot->stores[node], &done, 1) != 0) {
        }
    }
    return false;
}

/* Constant writes to the item do not prevent the decision. The version only has to be above the rows that
 * existed when the write began (D7). */
static void a_hot_item(void **state)
{
    struct bench *bench = hot = *state;
    bench->lost = writes_before;
    start(bench, 0, 1, "a");
    run(bench);
    pass(bench, 1000);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_OK, bench->replies[0].rc);
    assert_true(bench->replies[0].superseded);
    assert_int_equal(1, stats_of(bench).idempotency_retries);
}

/* Without a majority nothing is written, however few acknowledgements the client asks for. */
static void no_majority(void **state)
{
    struct bench *bench = *state;
    for (uint32_t peer = 1; peer < NODES; peer++) {
        struct rf_event dead = {.kind = RF_EV_ALIVE,
                                .as.peer = {.node = test_node_id(peer), .up = false}};
        step(bench, 0, &dead);
    }
    bench->down[1] = bench->down[2] = true;
    start(bench, 0, 1, "a");
    bench->queue[(bench->tail - 1) % QUEUE].event.as.client.quorum = 1;
    run(bench);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_QUORUM_UNAVAILABLE, bench->replies[0].rc);
    assert_false(bench->replies[0].outcome_unknown);
    assert_null(row_on(bench, 0));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(repetitions, set_up, tear_down),
        cmocka_unit_test_setup_teardown(conflicts, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_conflict_after_a_second_ballot_is_not_applied, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(the_window_ends, set_up, tear_down),
        cmocka_unit_test_setup_teardown(grace_bounds_the_window, set_up, tear_down),
        cmocka_unit_test_setup_teardown(far_ballots_are_refused, set_up, tear_down),
        cmocka_unit_test_setup_teardown(ballots_ahead_are_waited_for, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_restarted_replica_raises_no_version, set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_evicted_promise_raises_no_version, set_up, tear_down),
        cmocka_unit_test_setup_teardown(who_refuses_is_there, set_up, tear_down),
        cmocka_unit_test_setup_teardown(slow_clock, set_up, tear_down),
        cmocka_unit_test_setup_teardown(client_stamps_stay, set_up, tear_down),
        cmocka_unit_test_setup_teardown(doubtful_replicas_are_reported, set_up, tear_down),
        cmocka_unit_test_setup_teardown(dies_before_the_rows, set_up, tear_down),
        cmocka_unit_test_setup_teardown(is_overtaken, set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_own_try_is_no_replay, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_conflict_may_be_undecided, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_promise_outlives_a_restart, set_up, tear_down),
        cmocka_unit_test_setup_teardown(ends_undecided, set_up, tear_down),
        cmocka_unit_test_setup_teardown(at_the_same_time, set_up, tear_down),
        cmocka_unit_test_setup_teardown(at_the_same_time_far_apart, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_replica_goes, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_majority_agrees, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_spare_promises, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_spare_accepts, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_hot_item, set_up, tear_down),
        cmocka_unit_test_setup_teardown(no_majority, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
