/* The coordinator as its environment sees it: which nodes it asks, when it answers, and with what. Five
 * nodes, N = 3, R = W = 2. The tests do not look into the machine. */
#include "coordinator_util.h"

/* Whether this node holds the key, computed from the ring and not by the machine. */
static bool is_replica(const struct bench *bench, uint32_t node, const char *key)
{
    const struct rf_table *table = rf_view_table_by_id(bench->view, TABLE);
    const uint16_t        *replicas = rf_view_replicas(
        bench->view, table, rf_ring_token(bench->view->ring->seed, rf_slice_str(key)));
    for (uint32_t r = 0; r < table->side[0].copies; r++) {
        if (bench->view->ring->members[replicas[r]].node == test_node_id(node)) {
            return true;
        }
    }
    return false;
}

/* Returns a key that this node holds, or one that it does not hold. */
static const char *key_of(const struct bench *bench, bool own)
{
    static char key[TEXT_MAX];
    for (uint32_t i = 0; i < 1000; i++) {
        snprintf(key, sizeof(key), "key-%u", i);
        if (is_replica(bench, SELF, key) == own) {
            return key;
        }
    }
    fail_msg("no such key");
    return NULL;
}

static int set_up(void **state)
{
    static struct bench bench;
    struct rf_table     table = test_table(TABLE);
    bench = (struct bench){.now = {.mono_us = 1000000, .wall_ms = 1000000}};
    bench.view = test_view(NODES, &table, 1);
    struct rf_shard_config config = test_shard_config(test_node_id(SELF), 16);
    assert_rc_ok(rf_shard_new(&config, &bench.shard));
    step(&bench, (struct rf_event){.kind = RF_EV_VIEW, .as.view = bench.view});
    for (uint32_t i = 0; i < NODES; i++) {
        step(&bench, (struct rf_event){.kind = RF_EV_LINK,
                                       .as.peer = {.node = test_node_id(i), .up = true}});
    }
    *state = &bench;
    return 0;
}

/* ---- Writes ------------------------------------------------------------------------------- */

/* The node that receives a write sends it to all replicas at once, with one shared row. A delete is sent in
 * the same way, as a tombstone (S18, S20, S26, S34, S107, S108). Method: many keys; the requests of one step
 * are compared with the ring. */
static void writes_go_to_all_replicas(void **state)
{
    struct bench *bench = *state;
    for (uint32_t i = 0; i < 50; i++) {
        char                key[TEXT_MAX];
        enum rf_client_kind kind = i % 2 == 0 ? RF_CLIENT_PUT : RF_CLIENT_DELETE;
        snprintf(key, sizeof(key), "many-%u", i);
        request(bench, write_op(bench, kind), key, kind == RF_CLIENT_PUT ? "value" : "");
        assert_int_equal(3, bench->n_asked);
        for (uint32_t node = 0; node < NODES; node++) {
            assert_int_equal(is_replica(bench, node, key), was_asked(bench, node));
        }
        for (uint32_t r = 0; r < 3; r++) {
            const struct asked *asked = &bench->asked[r];
            assert_true(asked->write && asked->table == TABLE);
            assert_true(asked->version.hlc == bench->asked[0].version.hlc);
            assert_int_equal(kind == RF_CLIENT_PUT ? bench->now.wall_ms + 60000 : 0,
                             asked->expiry_ms);
            assert_int_equal(kind == RF_CLIENT_PUT ? 0 : RF_ROW_TOMBSTONE, asked->flags);
            assert_string_equal(kind == RF_CLIENT_PUT ? "value" : "", asked->value);
        }
        assert_int_equal(0, bench->n_replies);
        for (uint32_t r = 0; r < 3; r++) {
            answer(bench, &bench->asked[r], RF_STORE_STORED, &(struct rf_row){0});
            assert_int_equal(r >= 1, bench->n_replies); /* S35: after W acknowledgements */
        }
        assert_int_equal(RF_OK, bench->reply.rc);
    }
    assert_int_equal(25, rf_shard_stats(bench->shard).writes);
    assert_int_equal(25, rf_shard_stats(bench->shard).deletes);
}

/* A node that is known to be dead is not asked (S23, S133). */
static void dead_replica_is_not_asked(void **state)
{
    struct bench *bench = *state;
    const char   *key = key_of(bench, true);
    for (uint32_t dead = 1; dead < NODES; dead++) {
        for (uint32_t up = 0; up < 2; up++) {
            step(bench, (struct rf_event){.kind = RF_EV_ALIVE,
                                          .as.peer = {.node = test_node_id(dead), .up = up != 0}});
            request(bench, write_op(bench, RF_CLIENT_PUT), key, "value");
            bool holds = is_replica(bench, dead, key);
            assert_int_equal(holds && up != 0, was_asked(bench, dead));
            assert_int_equal(holds && up == 0 ? 2 : 3, bench->n_asked);
            for (uint32_t r = 0, n = bench->n_asked; r < n; r++) {
                answer(bench, &bench->asked[r], RF_STORE_STORED, &(struct rf_row){0});
            }
            assert_int_equal(RF_OK, bench->reply.rc);
        }
    }
}

/* In a table with max_ttl every value expires by then, even one without a ttl, because purging depends on it
 * (D2, S34). Method: writes without a ttl, with a longer and with a shorter one, and a delete. */
static void max_ttl_bounds_all(void **state)
{
    struct bench   *bench = *state;
    struct rf_table table = test_table(TABLE);
    table.max_ttl_ms = 50000;
    struct rf_view *view = test_view(NODES, &table, 1);
    step(bench, (struct rf_event){.kind = RF_EV_VIEW, .as.view = view});
    static const uint64_t ttls_s[] = {0, 60, 20};
    for (uint32_t i = 0; i < 3; i++) {
        struct rf_client_op op = write_op(bench, RF_CLIENT_PUT);
        op.ttl_s = ttls_s[i];
        request(bench, op, "key", "value");
        assert_int_equal(bench->now.wall_ms + (i == 2 ? 20000 : 50000), bench->asked[0].expiry_ms);
    }
    request(bench, write_op(bench, RF_CLIENT_DELETE), "key", "");
    assert_int_equal(0, bench->asked[0].expiry_ms);
    rf_view_drop(view);
}

/* The answer to a write that is older than an existing one contains `superseded`, others do not. Method: two
 * writes with timestamps, one after the other. For the first one the replicas answer with a newer version. */
static void only_the_overtaken_is_superseded(void **state)
{
    struct bench *bench = *state;
    for (uint32_t i = 0; i < 2; i++) {
        request(bench, write_op(bench, RF_CLIENT_PUT), "key", "value");
        for (uint32_t r = 0; r < 3; r++) {
            struct rf_row row = version_of("key", bench->asked[r].version.hlc + 1, 0, "");
            row.version = i == 0 ? row.version : bench->asked[r].version;
            answer(bench, &bench->asked[r], RF_STORE_STORED, &row);
        }
        assert_int_equal(RF_OK, bench->reply.rc);
        assert_int_equal(i == 0, bench->reply.superseded);
    }
}

/* A node with a wrong clock stamps no writes. Requests that need no stamp continue (D7). */
static void clock_that_is_off_stamps_nothing(void **state)
{
    struct bench       *bench = *state;
    struct rf_client_op op = write_op(bench, RF_CLIENT_PUT);
    step(bench, (struct rf_event){.kind = RF_EV_CLOCK, .as.clock = {.state = RF_CLOCK_OFF}});
    request(bench, op, "key", "value");
    assert_int_equal(3, bench->n_asked);
    get(bench, "key", true);
    assert_int_equal(3, bench->n_asked);
    op.timestamp_ms = 0;
    request(bench, op, "key", "value");
    assert_int_equal(0, bench->n_asked);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_CLOCK_OFFSET, bench->reply.rc);
    assert_false(bench->reply.outcome_unknown);
}

static struct rf_event verdict(const struct bench *bench, enum rf_clock_state state, bool compared)
{
    return (struct rf_event){.kind = RF_EV_CLOCK,
                             .as.clock = {.state = (uint8_t)state,
                                          .compared = compared,
                                          .base_ms = rf_clock_base_ms(bench->now)}};
}

/* After a jump of the clock no write is stamped, even before the control machine has detected the jump. The
 * write waits. It fails when the clock turns out to be wrong, and continues when it is right (D7). */
static void a_jump_stops_the_stamps(void **state)
{
    struct bench *bench = *state;
    for (uint32_t i = 0; i < 2; i++) {
        step(bench, verdict(bench, RF_CLOCK_RIGHT, true));
        bench->now.wall_ms += 86400000;
        request(bench, (struct rf_client_op){.kind = RF_CLIENT_PUT}, "key", "value");
        assert_int_equal(0, bench->n_asked + bench->n_replies);
        step(bench, verdict(bench, i == 0 ? RF_CLOCK_OFF : RF_CLOCK_RIGHT, i == 1));
        assert_int_equal(i == 0, bench->n_replies);
        assert_int_equal(i == 1, bench->n_asked != 0);
    }
    assert_int_equal(RF_CLOCK_OFFSET, bench->reply.rc);
    assert_false(bench->reply.outcome_unknown);
}

/* A replica refuses a first stamp from the future if its own clock is known to be right. Hints and repairs
 * are never refused for their version (D7). */
static void stamps_from_the_future_are_refused(void **state)
{
    struct bench        *bench = *state;
    static const uint8_t modes[] = {RF_APPLY_REFUSE_IF_NEWER, RF_APPLY_REFUSE_IF_NEWER,
                                    RF_APPLY_REPAIR, RF_APPLY_MERGE};
    for (uint32_t i = 0; i < 4; i++) {
        struct rf_row   row = version_of("key", (bench->now.wall_ms + 86400000) << 16, 0, "v");
        struct rf_event event = {
            .kind = RF_EV_MESSAGE,
            .as.message = {
                .kind = RF_MSG_WRITE, .mode = modes[i], .from = test_node_id(1), .table = TABLE}};
        step(bench, verdict(bench, RF_CLOCK_RIGHT, i != 1));
        assert_rc_ok(rf_row_copy(&row, &event.as.message.row));
        bench->n_asked = 0;
        step(bench, event);
        rf_blob_drop(event.as.message.row.blob);
        assert_int_equal(i != 0, bench->n_asked);
        assert_int_equal(RF_STORE_AHEAD, bench->answered);
        assert_int_equal(1, rf_shard_stats(bench->shard).stamps_refused);
    }
}

/* When replicas refused a write as one from the future, the others get no hint for it. */
static void refused_stamps_do_not_spread(void **state)
{
    struct bench *bench = *state;
    request(bench, (struct rf_client_op){.kind = RF_CLIENT_PUT}, "key", "value");
    uint32_t first = bench->asked[0].table == TABLE ? 0 : 1; /* comes after the clock's ceiling */
    if (bench->n_asked == 1) {
        answer(bench, &bench->asked[0], RF_STORE_STORED, &(struct rf_row){0});
        first = 1;
    }
    struct rf_row stored = version_of("key", bench->asked[first].version.hlc, 0, "");
    answer(bench, &bench->asked[first], RF_STORE_STORED, &stored);
    answer(bench, &bench->asked[first + 1], RF_STORE_AHEAD, &(struct rf_row){0});
    answer(bench, &bench->asked[first + 2], RF_STORE_FAILED, &(struct rf_row){0});
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_CLOCK_OFFSET, bench->reply.rc);
    assert_true(bench->reply.outcome_unknown);
    assert_int_equal(0, rf_shard_stats(bench->shard).hints_sent);
}

/* A write that needs a stamp too far ahead waits until time has caught up, and is then sent (D7). Method: a
 * node that restarted with its ceiling 1.5 s ahead, woken at the times that it asks for. */
static void writes_wait_for_the_clock(void **state)
{
    struct bench          *bench = *state;
    struct rf_shard_config config = test_shard_config(test_node_id(SELF), 16);
    config.hlc_ceiling = rf_hlc_make(bench->now.wall_ms + 1500, 0);
    rf_shard_free(bench->shard);
    assert_rc_ok(rf_shard_new(&config, &bench->shard));
    step(bench, (struct rf_event){.kind = RF_EV_VIEW, .as.view = bench->view});
    uint64_t from_us = bench->now.mono_us;
    request(bench, (struct rf_client_op){.kind = RF_CLIENT_PUT}, "key", "value");
    while (bench->n_asked < 4) { /* the ceiling, and three replicas */
        assert_int_equal(0, bench->n_replies);
        if (bench->n_asked == 1) {
            answer(bench, &bench->asked[0], RF_STORE_STORED, &(struct rf_row){0});
            continue;
        }
        assert_in_range(bench->wake_at_us - bench->now.mono_us, 1, 10000);
        bench->now.wall_ms += (bench->wake_at_us - bench->now.mono_us) / 1000;
        bench->now.mono_us = bench->wake_at_us;
        step(bench, (struct rf_event){.kind = RF_EV_TICK});
    }
    assert_in_range(bench->now.mono_us - from_us, 490000, 520000);
}

/* The store's answer about the clock's ceiling gets lost for want of memory. The shard asks again, and writes go on. When the
 * answer comes after all, it says nothing of a later ceiling (D7). */
static void answers_about_the_ceiling_get_lost(void **state)
{
    struct bench *bench = *state;
    request(bench, (struct rf_client_op){.kind = RF_CLIENT_PUT}, "key", "value");
    struct asked lost = bench->asked[0];
    assert_int_equal(1, bench->n_asked);
    assert_int_equal(RF_TABLE_META, lost.table);
    bench->now.mono_us += 3000000;
    bench->now.wall_ms += 3000;
    step(bench, (struct rf_event){.kind = RF_EV_TICK});
    assert_int_equal(2, bench->n_asked);
    answer(bench, &bench->asked[1], RF_STORE_STORED, &(struct rf_row){0});
    assert_int_equal(3, bench->n_asked); /* a later one: time has passed the first */
    struct asked later = bench->asked[2];
    request(bench, (struct rf_client_op){.kind = RF_CLIENT_PUT}, "key", "value");
    answer(bench, &lost, RF_STORE_STORED, &(struct rf_row){0});
    assert_int_equal(0, bench->n_asked);
    answer(bench, &later, RF_STORE_STORED, &(struct rf_row){0});
    assert_in_range(bench->n_asked, 3, 4); /* the replicas, and perhaps the store for one more */
    assert_int_equal(TABLE, bench->asked[0].table);
}

/* A dead member stays dead when the members change (S23). Method: the new member's name sorts first, so all
 * others get another position. */
static void new_members_revive_no_dead_member(void **state)
{
    struct bench    *bench = *state;
    struct rf_table  table = test_table(TABLE);
    struct rf_member members[NODES + 1] = {0};
    struct rf_ring  *ring = NULL;
    struct rf_view  *view = NULL;
    memcpy(members, bench->view->ring->members, sizeof(members[0]) * NODES);
    members[NODES] = (struct rf_member){.node = test_node_id(NODES),
                                        .generation = 1,
                                        .state = RF_MEMBER_JOINING,
                                        .vnodes = 8,
                                        .name = "a"};
    assert_rc_ok(rf_ring_build(members, NODES + 1, bench->view->ring->seed, &ring));
    assert_rc_ok(rf_view_build(ring, 0, &table, 1, NULL, &view));
    step(bench, (struct rf_event){.kind = RF_EV_ALIVE, .as.peer = {.node = test_node_id(2)}});
    step(bench, (struct rf_event){.kind = RF_EV_VIEW, .as.view = view});
    for (uint32_t i = 0; i < 20; i++) {
        char key[TEXT_MAX];
        snprintf(key, sizeof(key), "many-%u", i);
        get(bench, key, true);
        for (uint32_t node = 0; node < NODES; node++) {
            assert_int_equal(node != 2 && is_replica(bench, node, key), was_asked(bench, node));
        }
        bench->now.mono_us += 3000000;
        step(bench, (struct rf_event){.kind = RF_EV_TICK});
    }
    rf_view_drop(view);
    rf_ring_drop(ring);
}

/* ---- Eventual reads ----------------------------------------------------------------------- */

/* An eventual read asks exactly one of the key's replicas, compares nothing and repairs nothing (S65, S66,
 * S73, S74, S76). If this node is a replica, it reads its own store and sends no message (S79). */
static void eventual_read_asks_one(void **state)
{
    struct bench *bench = *state;
    for (uint32_t own = 0; own < 2; own++) {
        const char   *key = key_of(bench, own != 0);
        struct rf_row row = version_of(key, 5, 0, "five");
        get(bench, key, false);
        assert_int_equal(1, bench->n_asked);
        assert_int_equal(own, bench->asked[0].own_store);
        assert_true(is_replica(bench, bench->asked[0].node, key));
        answer(bench, &bench->asked[0], RF_STORE_FOUND, &row);
        assert_int_equal(1, bench->n_asked);
        assert_int_equal(1, bench->n_replies);
        assert_int_equal(RF_OK, bench->reply.rc);
        assert_int_equal(5, bench->reply.row.version.hlc);
        assert_string_equal("five", bench->value);
    }
}

static void set_storage(struct bench *bench, uint32_t node, enum rf_storage_state storage)
{
    step(bench, (struct rf_event){.kind = RF_EV_STORAGE,
                                  .as.peer = {.node = test_node_id(node), .storage = storage}});
}

/* A replica that is behind is asked by an eventual read only when all others are behind, too, also when it is this node
 * itself. */
static void eventual_read_avoids_who_is_behind(void **state)
{
    struct bench *bench = *state;
    const char   *key = key_of(bench, true);
    struct rf_row row = version_of(key, 5, 0, "five");
    for (uint32_t behind = 0; behind < 2; behind++) {
        for (uint32_t node = 0; node < NODES; node++) {
            bool own = node == SELF;
            set_storage(bench, node, own || behind != 0 ? RF_STORAGE_BEHIND : RF_STORAGE_OK);
        }
        for (uint32_t i = 0; i < 100; i++) {
            get(bench, key, false);
            assert_int_equal(behind, bench->asked[0].own_store);
            answer(bench, &bench->asked[0], RF_STORE_FOUND, &row);
        }
    }
}

/* The fastest replica is asked (S67, S78, D12). Method: three nodes that take 1, 4 and 16 ms. After each was
 * asked once, only the first one is. */
static void fastest_replica_is_asked(void **state)
{
    struct bench *bench = *state;
    const char   *key = key_of(bench, false);
    struct rf_row row = version_of(key, 5, 0, "five");
    uint32_t      cost[NODES] = {0};
    uint32_t      last[NODES] = {0};
    uint32_t      fastest = NODES;
    for (uint32_t node = 0, n = 0; node < NODES; node++) {
        if (is_replica(bench, node, key)) {
            fastest = n == 0 ? node : fastest;
            cost[node] = 1000u << (2 * n++);
        }
    }
    for (uint32_t i = 0; i < 60; i++) {
        get(bench, key, false);
        last[bench->asked[0].node] = i;
        bench->now.mono_us += cost[bench->asked[0].node];
        answer(bench, &bench->asked[0], RF_STORE_FOUND, &row);
        assert_int_equal(1, bench->n_replies);
    }
    for (uint32_t node = 0; node < NODES; node++) {
        assert_true(node == fastest ? last[node] == 59 : last[node] < 30);
    }
}

/* Reads once; the asked node takes this long. Returns its number. */
static uint32_t read_in(struct bench *bench, const char *key, const uint32_t *cost_us)
{
    struct rf_row row = version_of(key, 5, 0, "five");
    get(bench, key, false);
    struct asked first = bench->asked[0];
    bench->now.mono_us += cost_us[first.node];
    answer(bench, &first, RF_STORE_FOUND, &row);
    assert_int_equal(1, bench->n_replies);
    return first.node;
}

/* A replica that was slow is used again after it has recovered (S78). Method: three replicas take 1, 1 and 16
 * ms, and the slow one leaves reads unanswered. Then it takes 0.5 ms, and in the end gets nearly all
 * reads. */
static void recovered_replica_is_found(void **state)
{
    struct bench *bench = *state;
    const char   *key = key_of(bench, false);
    uint32_t      cost_us[NODES];
    uint32_t      slow = 0;
    for (uint32_t node = 0; node < NODES; node++) {
        cost_us[node] = 1000;
        slow = is_replica(bench, node, key) ? node : slow;
    }
    for (uint32_t i = 0; i < 100; i++) {
        struct rf_row row = version_of(key, 5, 0, "five");
        get(bench, key, false);
        if (bench->asked[0].node != slow) {
            answer(bench, &bench->asked[0], RF_STORE_FOUND, &row);
            continue;
        }
        bench->now.mono_us += 2000000;
        step(bench, (struct rf_event){.kind = RF_EV_TICK});
    }
    cost_us[slow] = 16000;
    for (uint32_t i = 0; i < 100; i++) {
        (void)read_in(bench, key, cost_us);
    }
    cost_us[slow] = 500;
    uint32_t n = 0;
    for (uint32_t i = 0; i < 30000; i++) {
        n += read_in(bench, key, cost_us) == slow && i >= 29000;
    }
    assert_in_range(n, 900, 1000);
}

/* A replica whose link breaks whenever it is asked does not count as the fastest (S78). Method: of three
 * equal replicas the last one begins to fail. It then gets only the few reads that check for recovered
 * replicas. */
static void broken_links_are_not_fast(void **state)
{
    struct bench *bench = *state;
    const char   *key = key_of(bench, false);
    struct rf_row row = version_of(key, 5, 0, "five");
    uint32_t      n_failed = 0;
    get(bench, key, true);
    uint32_t failing = bench->asked[2].node;
    bench->now.mono_us += 1000;
    for (uint32_t r = 0; r < 3; r++) {
        answer(bench, &bench->asked[r], RF_STORE_FOUND, &row);
    }
    for (uint32_t i = 0; i < 2000; i++) {
        get(bench, key, false);
        if (bench->asked[0].node == failing) {
            struct rf_event link = {.kind = RF_EV_LINK,
                                    .as.peer = {.node = test_node_id(failing), .up = false}};
            n_failed++;
            step(bench, link);
            link.as.peer.up = true;
            step(bench, link);
            assert_int_equal(2, bench->n_asked); /* at once */
        }
        bench->now.mono_us += 1000;
        answer(bench, &bench->asked[bench->n_asked - 1], RF_STORE_FOUND, &row);
        assert_int_equal(RF_OK, bench->reply.rc);
    }
    assert_in_range(n_failed, 1, 100);
}

/* Of equally fast replicas the one with fewer running reads is asked (S67, D12). Method: three reads at the
 * same time go to three nodes, except for those that check for recovered replicas. */
static void busy_replica_is_passed_over(void **state)
{
    struct bench *bench = *state;
    const char   *key = key_of(bench, false);
    uint32_t      cost_us[NODES];
    uint32_t      n_spread = 0;
    for (uint32_t node = 0; node < NODES; node++) {
        cost_us[node] = 1000;
    }
    for (uint32_t i = 0; i < 50; i++) {
        (void)read_in(bench, key, cost_us);
    }
    for (uint32_t i = 0; i < 50; i++) {
        struct asked  asked[3];
        struct rf_row row = version_of(key, 5, 0, "five");
        for (uint32_t r = 0; r < 3; r++) {
            get(bench, key, false);
            asked[r] = bench->asked[0];
        }
        bench->now.mono_us += 1000;
        for (uint32_t r = 0; r < 3; r++) {
            answer(bench, &asked[r], RF_STORE_FOUND, &row);
        }
        n_spread += asked[0].node != asked[1].node && asked[1].node != asked[2].node &&
                    asked[2].node != asked[0].node;
    }
    assert_in_range(n_spread, 40, 50);
}

/* However slow all replicas are, a second one is asked after an eighth of the request's time at the latest
 * (S66, D12). Method: each replica takes a second, and the machine is woken at the times that it asks for. */
static void slowness_is_not_waited_for(void **state)
{
    struct bench *bench = *state;
    const char   *key = key_of(bench, false);
    struct rf_row row = version_of(key, 5, 0, "five");
    for (uint32_t i = 0; i < 50; i++) {
        get(bench, key, false);
        assert_int_equal(1, bench->n_asked);
        assert_in_range(bench->wake_at_us - bench->now.mono_us, 1, 250000);
        bench->now.mono_us = bench->wake_at_us;
        step(bench, (struct rf_event){.kind = RF_EV_TICK});
        assert_int_equal(2, bench->n_asked);
        assert_int_not_equal(bench->asked[0].node, bench->asked[1].node);
        bench->now.mono_us += 1000000;
        answer(bench, &bench->asked[0], RF_STORE_FOUND, &row);
        assert_int_equal(1, bench->n_replies);
    }
}

/* ---- Strong reads ------------------------------------------------------------------------- */

/* A strong read asks all replicas and answers when two agree (S94, S95, S96). The late third answer is
 * compared, and its replica repaired with the version and expiry of the others (S98, S101). */
static void strong_read_of_equals(void **state)
{
    struct bench *bench = *state;
    get(bench, "key", true);
    assert_int_equal(3, bench->n_asked);
    for (uint32_t node = 0; node < NODES; node++) {
        assert_int_equal(is_replica(bench, node, "key"), was_asked(bench, node));
    }
    say(bench, 0, 5, 0, "five");
    assert_int_equal(0, bench->n_replies);
    say(bench, 2, 5, 0, "five");
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_OK, bench->reply.rc);
    assert_int_equal(5, bench->reply.row.version.hlc); /* S100 */
    assert_string_equal("five", bench->value);
    say(bench, 1, 3, 0, "three");
    assert_int_equal(4, bench->n_asked);
    const struct asked *repair = &bench->asked[3];
    assert_true(repair->write && repair->node == bench->asked[1].node);
    assert_true(repair->version.hlc == 5 && repair->version.writer == 7);
    assert_int_equal(5000000, repair->expiry_ms);
    assert_string_equal("five", repair->value);
    assert_int_equal(1, bench->n_replies);
}

/* Of two versions the higher one wins. The client gets it as soon as enough replicas hold it, by a further
 * answer and without waiting for the running repair (S97, S99). */
static void strong_read_of_different(void **state)
{
    struct bench *bench = *state;
    get(bench, "key", true);
    say(bench, 0, 3, 0, "three");
    say(bench, 1, 5, 0, "five");
    assert_int_equal(0, bench->n_replies); /* a single replica holds it, which is not enough (D9) */
    assert_int_equal(4, bench->n_asked);
    assert_int_equal(bench->asked[0].node, bench->asked[3].node);
    assert_int_equal(5, bench->asked[3].version.hlc);
    say(bench, 2, 5, 0, "five");
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(5, bench->reply.row.version.hlc);
    assert_string_equal("five", bench->value);
}

/* Of a delete and a value the higher version wins; if both are equal, the delete wins (S102, S116). */
static void tombstones_have_versions(void **state)
{
    struct bench *bench = *state;
    for (uint64_t dead = 4; dead <= 6; dead++) {
        get(bench, "key", true);
        say(bench, 0, dead, RF_ROW_TOMBSTONE, "");
        say(bench, 1, 5, 0, "five");
        say(bench, 2, dead < 5 ? 5 : dead, dead < 5 ? 0 : RF_ROW_TOMBSTONE, dead < 5 ? "five" : "");
        assert_int_equal(1, bench->n_replies);
        assert_int_equal(dead < 5 ? RF_OK : RF_ITEM_NOT_FOUND, bench->reply.rc);
    }
}

/* An item exists until its expiry and not afterwards, by the coordinator's clock (S72). */
static void expired_is_not_found(void **state)
{
    struct bench *bench = *state;
    for (uint32_t i = 0; i < 4; i++) {
        bench->now.wall_ms = i < 2 ? 4999999 : 5000000;
        get(bench, "key", i % 2 == 0);
        for (uint32_t r = 0, n = bench->n_asked; r < n; r++) {
            say(bench, r, 5, 0, "five");
        }
        assert_int_equal(1, bench->n_replies);
        assert_int_equal(i < 2 ? RF_OK : RF_ITEM_NOT_FOUND, bench->reply.rc);
        assert_string_equal(i < 2 ? "five" : "", bench->value);
    }
}

/* A read without answers ends at its timeout, and one whose replicas are lost ends at once. Both are counted
 * (S106). Method: the machine is woken at the times that it asks for. */
static void silence_ends_a_read(void **state)
{
    struct bench *bench = *state;
    get(bench, "key", true);
    say(bench, 0, 5, 0, "five");
    assert_int_equal(bench->now.mono_us + 2000000, bench->wake_at_us);
    bench->now.mono_us = bench->wake_at_us;
    step(bench, (struct rf_event){.kind = RF_EV_TICK});
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_REPLICA_TIMEOUT, bench->reply.rc);
    assert_int_equal(1, rf_shard_stats(bench->shard).timeouts);

    get(bench, "key", true);
    say(bench, 0, 5, 0, "five");
    for (uint32_t r = 1; r < 3; r++) {
        assert_int_equal(0, bench->n_replies);
        if (bench->asked[r].own_store) {
            answer(bench, &bench->asked[r], RF_STORE_FAILED, &(struct rf_row){0});
        } else {
            step(bench, (struct rf_event){
                            .kind = RF_EV_LINK,
                            .as.peer = {.node = test_node_id(bench->asked[r].node), .up = false}});
        }
    }
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_QUORUM_UNAVAILABLE, bench->reply.rc);
    assert_int_equal(1, rf_shard_stats(bench->shard).quorum_failures);
}

/* The answer of a replica with a damaged copy does not count, neither for a value nor against it (S103, S106,
 * D10). Method: one of three cannot say, and the others decide. Then two cannot say, and the read fails. */
static void damaged_copy_is_no_answer(void **state)
{
    struct bench *bench = *state;
    get(bench, "key", true);
    answer(bench, &bench->asked[0], RF_STORE_CANNOT_SAY, &(struct rf_row){0});
    say(bench, 1, 5, 0, "five");
    assert_int_equal(0, bench->n_replies);
    say(bench, 2, 5, 0, "five");
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_OK, bench->reply.rc);

    get(bench, "key", true);
    answer(bench, &bench->asked[0], RF_STORE_CANNOT_SAY, &(struct rf_row){0});
    answer(bench, &bench->asked[1], RF_STORE_CANNOT_SAY, &(struct rf_row){0});
    say(bench, 2, 0, 0, "");
    assert_int_equal(1, bench->n_replies);
    assert_int_not_equal(RF_OK, bench->reply.rc);
    assert_int_not_equal(RF_ITEM_NOT_FOUND, bench->reply.rc);
}

/* D25: a watched read asks every replica for a notice, and no other read does. Notices wake those who wait, and so does everything
 * after which one may be lost. */
static void watched_reads_get_notices(void **state)
{
    struct bench   *bench = *state;
    struct rf_event broken = {.kind = RF_EV_LINK, .as.peer = {.node = test_node_id(1)}};
    struct rf_event notice = {
        .kind = RF_EV_MESSAGE,
        .as.message = {.kind = RF_MSG_CHANGED, .from = test_node_id(1), .token = 5}};
    get(bench, "key", true);
    assert_false(bench->asked[0].watched || bench->asked[1].watched || bench->asked[2].watched);
    step(bench, notice);
    step(bench, broken);
    assert_int_equal(0, bench->n_changed);

    request(bench, (struct rf_client_op){.kind = RF_CLIENT_GET, .strong = true, .watched = true},
            "key", "");
    assert_true(bench->asked[0].watched && bench->asked[1].watched);
    step(bench, notice);
    assert_int_equal(1, bench->n_changed);
    assert_int_equal(5, bench->changed);
    notice.as.message.from = test_node_id(NODES + 1); /* no member */
    step(bench, notice);
    assert_int_equal(1, bench->n_changed);
    step(bench, broken);
    assert_int_equal(2, bench->n_changed);
    assert_true(bench->changed == UINT64_MAX);
    step(bench, (struct rf_event){.kind = RF_EV_VIEW, .as.view = bench->view});
    assert_int_equal(3, bench->n_changed);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(writes_go_to_all_replicas, set_up, tear_down),
        cmocka_unit_test_setup_teardown(dead_replica_is_not_asked, set_up, tear_down),
        cmocka_unit_test_setup_teardown(max_ttl_bounds_all, set_up, tear_down),
        cmocka_unit_test_setup_teardown(only_the_overtaken_is_superseded, set_up, tear_down),
        cmocka_unit_test_setup_teardown(clock_that_is_off_stamps_nothing, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_jump_stops_the_stamps, set_up, tear_down),
        cmocka_unit_test_setup_teardown(stamps_from_the_future_are_refused, set_up, tear_down),
        cmocka_unit_test_setup_teardown(refused_stamps_do_not_spread, set_up, tear_down),
        cmocka_unit_test_setup_teardown(writes_wait_for_the_clock, set_up, tear_down),
        cmocka_unit_test_setup_teardown(answers_about_the_ceiling_get_lost, set_up, tear_down),
        cmocka_unit_test_setup_teardown(new_members_revive_no_dead_member, set_up, tear_down),
        cmocka_unit_test_setup_teardown(recovered_replica_is_found, set_up, tear_down),
        cmocka_unit_test_setup_teardown(broken_links_are_not_fast, set_up, tear_down),
        cmocka_unit_test_setup_teardown(busy_replica_is_passed_over, set_up, tear_down),
        cmocka_unit_test_setup_teardown(slowness_is_not_waited_for, set_up, tear_down),
        cmocka_unit_test_setup_teardown(eventual_read_asks_one, set_up, tear_down),
        cmocka_unit_test_setup_teardown(eventual_read_avoids_who_is_behind, set_up, tear_down),
        cmocka_unit_test_setup_teardown(fastest_replica_is_asked, set_up, tear_down),
        cmocka_unit_test_setup_teardown(strong_read_of_equals, set_up, tear_down),
        cmocka_unit_test_setup_teardown(strong_read_of_different, set_up, tear_down),
        cmocka_unit_test_setup_teardown(tombstones_have_versions, set_up, tear_down),
        cmocka_unit_test_setup_teardown(expired_is_not_found, set_up, tear_down),
        cmocka_unit_test_setup_teardown(silence_ends_a_read, set_up, tear_down),
        cmocka_unit_test_setup_teardown(damaged_copy_is_no_answer, set_up, tear_down),
        cmocka_unit_test_setup_teardown(watched_reads_get_notices, set_up, tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
