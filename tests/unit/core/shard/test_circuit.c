/* Peers that are alive and do not answer (S155, S177, D22): the coordinator stops asking them, and finds out when they answer
 * again. Five nodes, N = 3, R = W = 2; the tests play all but one. */
#include "coordinator_util.h"

#define GAP_US 200000u /* between two writes */

static int set_up(void **state)
{
    static struct bench bench;
    struct rf_table     table = test_table(TABLE);
    bench = (struct bench){.now = {.mono_us = 100000000, .wall_ms = 1000000}};
    bench.view = test_view(NODES, &table, 1);
    struct rf_shard_config config = test_shard_config(test_node_id(SELF), 64);
    assert_rc_ok(rf_shard_new(&config, &bench.shard));
    step(&bench, (struct rf_event){.kind = RF_EV_VIEW, .as.view = bench.view});
    *state = &bench;
    return 0;
}

static void pass_time(struct bench *bench, uint64_t us)
{
    bench->now.mono_us += us;
    bench->now.wall_ms += us / 1000;
    step(bench, (struct rf_event){.kind = RF_EV_TICK});
}

/* Writes "key". All replicas answer but the silent ones, given as bits. Returns the bits of those that were asked. */
static uint32_t write_key(struct bench *bench, uint32_t silent)
{
    uint32_t asked = 0;
    request(bench, write_op(bench, RF_CLIENT_PUT), "key", "value");
    for (uint32_t i = 0, n = bench->n_asked; i < n; i++) {
        const struct asked one = bench->asked[i];
        if (one.table == TABLE) {
            asked |= 1u << one.node;
            if ((silent >> one.node & 1) == 0) {
                answer(bench, &one, RF_STORE_STORED, &(struct rf_row){0});
            }
        }
    }
    return asked;
}

/* The other replicas of "key". */
static void find_peers(struct bench *bench, uint32_t ret_peers[2])
{
    uint32_t asked = write_key(bench, 0) & ~(1u << SELF);
    uint32_t n = 0;
    for (uint32_t node = 0; node < NODES && n < 2; node++) {
        if ((asked >> node & 1) != 0) {
            ret_peers[n++] = node;
        }
    }
    assert_int_equal(2, n);
}

static uint64_t opened(const struct bench *bench)
{
    return rf_shard_stats(bench->shard).circuits_opened;
}

/* Returns how many writes it took until a circuit opened. */
static uint32_t open_circuit(struct bench *bench, uint32_t silent)
{
    uint64_t before = opened(bench);
    uint32_t n = 0;
    while (opened(bench) == before) {
        assert_in_range(n++, 0, 200);
        write_key(bench, silent);
        pass_time(bench, GAP_US);
    }
    return n;
}

/* A replica that answers no write is asked no more after 20 of them, and the writes go on. Soon one write probes it. Its answer
 * brings it back. */
static void silent_peer_is_left_out(void **state)
{
    struct bench *bench = *state;
    uint32_t      peers[2];
    find_peers(bench, peers);
    uint32_t silent = 1u << peers[0];
    pass_time(bench, 20000000);
    assert_in_range(open_circuit(bench, silent), 20, 32);
    uint32_t probes = 0;
    for (uint32_t i = 0; i < 100 && probes == 0; i++) {
        probes += (write_key(bench, silent) & silent) != 0;
        assert_int_equal(RF_OK, bench->reply.rc);
        assert_int_equal(1, bench->n_replies);
        pass_time(bench, 10000);
    }
    assert_int_equal(1, probes);         /* within a second */
    for (uint32_t i = 0; i < 100; i++) { /* as long as it has no answer, no further one is sent */
        assert_int_equal(0, write_key(bench, silent) & silent);
        pass_time(bench, 10000);
    }
    while ((write_key(bench, 0) & silent) == 0) {
        pass_time(bench, 10000);
    }
    for (uint32_t i = 0; i < 10; i++) {
        assert_int_equal(silent, write_key(bench, 0) & silent);
    }
    assert_int_equal(1, opened(bench));
}

/* Without requests nothing closes a circuit. The peer must not count as silent for ever. */
static void old_silence_is_not_reported(void **state)
{
    struct bench *bench = *state;
    uint32_t      peers[2], n_now = 0, n_later = 0;
    find_peers(bench, peers);
    open_circuit(bench, 1u << peers[0]);
    for (uint16_t m = 0; m < NODES; m++) {
        n_now += rf_shard_circuit_open(bench->shard, m, bench->now.mono_us);
        n_later += rf_shard_circuit_open(bench->shard, m, bench->now.mono_us + 61000000);
    }
    assert_int_equal(1, n_now);
    assert_int_equal(0, n_later);
}

/* The pauses between probes grow up to 30 s, and are random. */
static void probes_become_rare(void **state)
{
    struct bench *bench = *state;
    uint32_t      peers[2];
    uint64_t      longest_us = 0;
    find_peers(bench, peers);
    uint32_t silent = 1u << peers[0];
    open_circuit(bench, silent);
    for (uint32_t probe = 0; probe < 40; probe++) {
        uint64_t since_us = bench->now.mono_us;
        while ((write_key(bench, silent) & silent) == 0) {
            pass_time(bench, 100000);
        }
        uint64_t pause_us = bench->now.mono_us - since_us;
        uint64_t most_us = 1000000u << (probe < 5 ? probe : 5);
        assert_in_range(pause_us, 0, (most_us < 30000000 ? most_us : 30000000) + 100000);
        longest_us = pause_us > longest_us ? pause_us : longest_us;
        pass_time(bench, 2000000); /* the probe's deadline */
    }
    assert_in_range(longest_us, 15000000, 30100000);
}

/* With two silent replicas a write cannot succeed. It is refused at once, and surely not stored. */
static void quorum_needs_answers(void **state)
{
    struct bench *bench = *state;
    uint32_t      peers[2];
    find_peers(bench, peers);
    uint32_t silent = 1u << peers[0] | 1u << peers[1];
    open_circuit(bench, silent);
    uint32_t refused = 0;
    for (uint32_t i = 0; i < 10; i++) {
        if (write_key(bench, silent) == 0) {
            assert_int_equal(RF_CIRCUIT_OPEN, bench->reply.rc);
            assert_false(bench->reply.outcome_unknown);
            refused++;
        }
    }
    assert_in_range(refused, 8, 10);
    /* Control has seen that they are there: they are asked at once. */
    for (uint32_t i = 0; i < 2; i++) {
        step(bench, (struct rf_event){.kind = RF_EV_ALIVE,
                                      .as.peer = {.node = test_node_id(peers[i]), .up = true}});
    }
    assert_int_equal(silent, write_key(bench, 0) & silent);
    assert_int_equal(RF_OK, bench->reply.rc);
}

/* A peer that leaves fewer than half of the writes unanswered is asked on. */
static void half_of_the_answers_suffice(void **state)
{
    struct bench *bench = *state;
    uint32_t      peers[2];
    find_peers(bench, peers);
    for (uint32_t i = 0; i < 300; i++) {
        write_key(bench, i % 5 < 2 ? 1u << peers[0] : 0);
        pass_time(bench, GAP_US);
    }
    assert_int_equal(0, opened(bench));
}

/* After this node has stood still, the answers of others wait in its sockets: that they are missing is not their fault. */
static void own_pause_is_nobodys_fault(void **state)
{
    struct bench *bench = *state;
    uint32_t      peers[2];
    find_peers(bench, peers);
    for (uint32_t i = 0; i < 30; i++) {
        write_key(bench, 1u << peers[0] | 1u << peers[1]);
    }
    pass_time(bench, 5000000);
    for (uint32_t i = 0; i < 30; i++) { /* a step handles some of them */
        pass_time(bench, 0);
    }
    assert_int_equal(0, opened(bench));
    assert_int_equal(30, rf_shard_stats(bench->shard).timeouts);
}

/* Now and then a slow replica is asked, to find out whether it has recovered. The client does not wait for it: another one is
 * asked as soon as that would have answered (S66, S177). */
static void slow_replica_is_not_waited_for(void **state)
{
    struct bench *bench = *state;
    char          key[TEXT_MAX] = "";
    uint32_t      slow = NODES;
    uint32_t      n_slow = 0;
    for (uint32_t i = 0; slow == NODES; i++) { /* a key that this node does not hold */
        snprintf(key, sizeof(key), "key-%u", i);
        struct rf_row row = version_of(key, 5, 0, "five");
        get(bench, key, true);
        slow = was_asked(bench, SELF) ? NODES : bench->asked[0].node;
        bench->now.mono_us += 1000;
        for (uint32_t r = 0; r < 3; r++) {
            answer(bench, &bench->asked[r], RF_STORE_FOUND, &row);
        }
    }
    for (uint32_t i = 0; i < 20000; i++) {
        struct rf_row row = version_of(key, 5, 0, "five");
        uint64_t      begun_us = bench->now.mono_us;
        get(bench, key, false);
        if (bench->asked[0].node == slow) {
            bench->now.mono_us =
                bench->wake_at_us < begun_us + 100000 ? bench->wake_at_us : begun_us + 100000;
            step(bench, (struct rf_event){.kind = RF_EV_TICK});
            n_slow++;
        }
        const struct asked last = bench->asked[bench->n_asked - 1];
        bench->now.mono_us += 1000;
        answer(bench, &last, RF_STORE_FOUND, &row);
        assert_int_equal(1, bench->n_replies);
        if (i > 10000) {
            assert_in_range(bench->now.mono_us - begun_us, 1000, 3000);
        }
    }
    assert_in_range(n_slow, 50, 300);
}

/* A view of the nodes with these numbers; the name of each is its last digit, so 11 has the name of 1. */
static struct rf_view *view_of(const uint32_t *numbers, const struct rf_table *table)
{
    struct rf_member members[TEST_NODES_MAX] = {0};
    struct rf_ring  *ring = NULL;
    struct rf_view  *view = NULL;
    uint32_t         n = 0;
    for (; numbers[n] != 0; n++) {
        members[n] = (struct rf_member){.node = test_node_id(numbers[n]),
                                        .generation = 1,
                                        .state = RF_MEMBER_NORMAL,
                                        .vnodes = 8};
        snprintf(members[n].name, sizeof(members[n].name), "n%u", numbers[n] % 10);
    }
    assert_rc_ok(rf_ring_build(members, n, 7, &ring));
    assert_rc_ok(rf_view_build(ring, 0, table, 1, NULL, &view));
    rf_ring_drop(ring);
    return view;
}

/* Members come and go in front of others, between them and behind them, so their indexes change in both directions. */
static void peers_keep_their_state_in_new_views(void **state)
{
    static const uint32_t views[][TEST_NODES_MAX] = {
        {2, 4, 6},        {2, 4, 6}, {1, 2, 3, 4, 6, 7}, {3, 4, 5, 7}, {2, 3, 14, 5, 8},
        {1, 2, 4, 14, 8}, {8, 9}};
    struct rf_table table = test_table(TABLE);
    struct bench   *bench = *state;
    bool            was_member[20] = {false};
    for (size_t v = 0; v < sizeof(views) / sizeof(views[0]); v++) {
        struct rf_view *view = view_of(views[v], &table);
        bool            is_member[20] = {false};
        step(bench, (struct rf_event){.kind = RF_EV_VIEW, .as.view = view});
        for (const uint32_t *number = views[v]; *number != 0; number++) {
            struct rf_event full = {
                .kind = RF_EV_STORAGE,
                .as.peer = {.node = test_node_id(*number),
                            .storage = (enum rf_storage_state)(1 + *number % 3)}};
            uint16_t member = rf_ring_by_node(view->ring, full.as.peer.node);
            assert_int_equal(was_member[*number] ? full.as.peer.storage : RF_STORAGE_OK,
                             rf_shard_storage(bench->shard, member));
            step(bench, full);
            is_member[*number] = true;
        }
        memcpy(was_member, is_member, sizeof(was_member));
        rf_view_drop(view);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(silent_peer_is_left_out, set_up, tear_down),
        cmocka_unit_test_setup_teardown(old_silence_is_not_reported, set_up, tear_down),
        cmocka_unit_test_setup_teardown(probes_become_rare, set_up, tear_down),
        cmocka_unit_test_setup_teardown(quorum_needs_answers, set_up, tear_down),
        cmocka_unit_test_setup_teardown(half_of_the_answers_suffice, set_up, tear_down),
        cmocka_unit_test_setup_teardown(own_pause_is_nobodys_fault, set_up, tear_down),
        cmocka_unit_test_setup_teardown(slow_replica_is_not_waited_for, set_up, tear_down),
        cmocka_unit_test_setup_teardown(peers_keep_their_state_in_new_views, set_up, tear_down),
    };
    return cmocka_run_group_tests_name("circuit", tests, NULL, NULL);
}
