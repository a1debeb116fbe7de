/* Requests while owners change (rules M1 to M5 of core/control/topology/README.md). Three copies, R = W = 2. Nodes 1, 2 and 3 own every
 * key, and node 4 takes the place of node 1. Node 0 coordinates. */
#include "coordinator_util.h"
#include "core/listing.h"
#include "format/summary.h"

#define BEFORE 7u /* epochs: node 1 still owns its tokens … */
#define STEP 8u   /* … it gives them up, and node 4 copies them … */
#define AFTER 9u  /* … node 4 owns them */

/* GONE: as AFTER, and node 1 is no member any more. */
#define GONE 10u

static struct rf_view *view_in(uint64_t epoch, const struct rf_table *table)
{
    struct rf_member members[NODES] = {0};
    uint32_t         n = NODES;
    struct rf_ring  *ring = NULL;
    struct rf_view  *view = NULL;
    for (uint32_t i = 0; i < NODES; i++) {
        members[i] = (struct rf_member){
            .node = test_node_id(i), .generation = 1, .state = RF_MEMBER_NORMAL, .vnodes = 8};
        snprintf(members[i].name, sizeof(members[i].name), "n%u", i);
    }
    members[0].state = RF_MEMBER_JOINING;
    members[1].state = epoch == BEFORE ? RF_MEMBER_NORMAL
                       : epoch == STEP ? RF_MEMBER_LEAVING
                                       : RF_MEMBER_LEFT;
    members[4].state = epoch == BEFORE ? RF_MEMBER_JOINING
                       : epoch == STEP ? RF_MEMBER_ARRIVING
                                       : RF_MEMBER_NORMAL;
    snprintf(members[4].tokens_of, sizeof(members[4].tokens_of), "n1");
    if (epoch == GONE) {
        members[1] = members[--n];
    }
    assert_rc_ok(rf_ring_build(members, n, 7, &ring));
    assert_rc_ok(rf_view_build(ring, epoch, table, 1, NULL, &view));
    rf_ring_drop(ring);
    return view;
}

static void take_map(struct bench *bench, uint64_t epoch, const struct rf_table *table)
{
    rf_view_drop(bench->view);
    bench->view = view_in(epoch, table);
    step(bench, (struct rf_event){.kind = RF_EV_VIEW, .as.view = bench->view});
}

static int set_up(void **state)
{
    static struct bench    bench;
    struct rf_table        table = test_table(TABLE);
    struct rf_shard_config config = test_shard_config(test_node_id(SELF), 16);
    bench = (struct bench){.now = {.mono_us = 1000000, .wall_ms = 1000000}};
    assert_rc_ok(rf_shard_new(&config, &bench.shard));
    take_map(&bench, STEP, &table);
    for (uint32_t i = 0; i < NODES; i++) {
        step(&bench, (struct rf_event){.kind = RF_EV_LINK,
                                       .as.peer = {.node = test_node_id(i), .up = true}});
    }
    *state = &bench;
    return 0;
}

static void pass(struct bench *bench, uint64_t ms)
{
    bench->now.mono_us += ms * 1000;
    bench->now.wall_ms += ms;
    step(bench, (struct rf_event){.kind = RF_EV_TICK});
}

/* The last question to the node. */
static struct asked asked_of(const struct bench *bench, uint32_t node)
{
    uint32_t i = bench->n_asked;
    while (i != 0 && bench->asked[i - 1].node != node) {
        i--;
    }
    assert_true(i != 0);
    return bench->asked[i - 1];
}

/* The node answers the last question that it got: with the version, or without a row when hlc is 0. */
static void says(struct bench *bench, uint32_t node, enum rf_store_status status, uint64_t hlc)
{
    struct asked  asked = asked_of(bench, node);
    struct rf_row row = version_of(bench->key, hlc, 0, "value");
    answer(bench, &asked, status, hlc == 0 ? &(struct rf_row){0} : &row);
}

/* ---- Quorums ------------------------------------------------------------------------------ */

/* M3: a write is acknowledged when two owners before and two owners after have stored it, in whatever order. */
static void writes_need_both_groups(void **state)
{
    static const struct {
        uint32_t order[4];
        uint32_t enough; /* so many answers */
    } cases[] = {{{2, 3, 1, 4}, 2}, {{1, 2, 4, 3}, 3}, {{4, 3, 2, 1}, 3}, {{1, 4, 2, 3}, 3}};
    struct bench *bench = *state;
    for (uint32_t c = 0; c < 4; c++) {
        request(bench, write_op(bench, RF_CLIENT_PUT), "key", "value");
        assert_int_equal(4, bench->n_asked);
        for (uint32_t i = 0; i < 4; i++) {
            struct asked asked = asked_of(bench, cases[c].order[i]);
            says(bench, cases[c].order[i], RF_STORE_STORED, asked.version.hlc);
            assert_int_equal(i + 1 >= cases[c].enough, bench->n_replies);
        }
        assert_int_equal(RF_OK, bench->reply.rc);
    }
}

/* A write with an idempotency key is agreed upon by a majority before and a majority after. Method: each round of questions
 * goes on only when node 3 or 4 has answered, too. */
static void keyed_writes_need_both_majorities(void **state)
{
    struct bench       *bench = *state;
    struct rf_client_op op = {
        .kind = RF_CLIENT_PUT, .versioning = RF_BY_KEY, .idem = {.hash = {1}}};
    request(bench, op, "key", "value");
    if (bench->asked[0].table != TABLE) { /* the clock's ceiling */
        answer(bench, &bench->asked[0], RF_STORE_STORED, &(struct rf_row){0});
    }
    for (uint32_t round = 0; round < 2; round++) { /* PREPARE, ACCEPT */
        uint32_t n_asked = bench->n_asked;
        says(bench, 1, round == 0 ? RF_STORE_PROMISED : RF_STORE_STORED, 0);
        says(bench, 2, round == 0 ? RF_STORE_PROMISED : RF_STORE_STORED, 0);
        assert_int_equal(n_asked, bench->n_asked);
        says(bench, 4 - round, round == 0 ? RF_STORE_PROMISED : RF_STORE_STORED, 0);
        assert_int_equal(n_asked + 4, bench->n_asked);
    }
    assert_int_equal(0, bench->n_replies);
}

/* M4: a strong read needs two answers of both groups. */
static void strong_reads_need_both_groups(void **state)
{
    struct bench *bench = *state;
    get(bench, "key", true);
    assert_int_equal(4, bench->n_asked);
    says(bench, 1, RF_STORE_FOUND, 5);
    says(bench, 2, RF_STORE_FOUND, 5);
    assert_int_equal(0, bench->n_replies);
    says(bench, 3, RF_STORE_FOUND, 5);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(5, bench->reply.row.version.hlc);
}

/* M4: what a strong read returns is held by two owners after. Method: one of them is slow, so the arriving one must get the
 * row before the client does. */
static void arriving_owners_get_what_is_read(void **state)
{
    struct bench *bench = *state;
    get(bench, "key", true);
    says(bench, 1, RF_STORE_FOUND, 5);
    says(bench, 4, RF_STORE_ABSENT, 0);
    says(bench, 2, RF_STORE_FOUND, 5);
    assert_int_equal(0, bench->n_replies);
    assert_true(asked_of(bench, 4).write);
    assert_int_equal(5, asked_of(bench, 4).version.hlc);
    says(bench, 4, RF_STORE_STORED, 5);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_OK, bench->reply.rc);
}

/* M5: a value that an arriving owner has left over from earlier is never returned, neither when the owners before have
 * nothing, nor when they have an older one. */
static void rows_of_arriving_owners_do_not_win(void **state)
{
    struct bench *bench = *state;
    for (uint32_t has = 0; has < 2; has++) {
        enum rf_store_status status = has == 0 ? RF_STORE_ABSENT : RF_STORE_FOUND;
        get(bench, "key", true);
        says(bench, 4, RF_STORE_FOUND, 9);
        says(bench, 1, status, 5 * has);
        says(bench, 2, status, 5 * has);
        if (has == 1) {
            assert_int_equal(0, bench->n_replies);
            says(bench, 4, RF_STORE_STORED, 9); /* it keeps its newer row */
        }
        assert_int_equal(1, bench->n_replies);
        assert_int_equal(has == 0 ? RF_ITEM_NOT_FOUND : RF_OK, bench->reply.rc);
        assert_int_equal(5 * has, bench->reply.row.version.hlc);
    }
}

/* An owner in another region is arriving only for this coordinator, so it refuses a winner that is older than tombstone_grace. */
static void a_refused_repair_counts_only_beside_a_newer_row(void **state)
{
    struct bench *bench = *state;
    for (uint32_t is_newer = 0; is_newer < 2; is_newer++) {
        get(bench, "key", true);
        says(bench, 4, RF_STORE_FOUND, is_newer ? 9 : 3);
        says(bench, 1, RF_STORE_FOUND, 5);
        says(bench, 2, RF_STORE_FOUND, 5);
        says(bench, 4, RF_STORE_TOO_OLD, 5);
        assert_int_equal(is_newer, bench->n_replies);
    }
    assert_int_equal(RF_OK, bench->reply.rc);
    assert_int_equal(5, bench->reply.row.version.hlc);
}

/* M4: a page of a listing needs two answers of both groups, too: while nodes have different maps, those before may miss what was
 * acknowledged since. */
static void listings_need_both_groups(void **state)
{
    static const uint32_t order[] = {1, 2, 3};
    struct bench         *bench = *state;
    struct rf_client_op   op = {.kind = RF_CLIENT_LIST,
                                .list.page = {.n_partitions = 1, .max_bytes = 1000}};
    request(bench, op, "key", "");
    assert_int_equal(4, bench->n_asked);
    for (uint32_t i = 0; i < 3; i++) {
        struct rf_event event = {.kind = RF_EV_MESSAGE,
                                 .as.message = {.kind = RF_MSG_LIST_ACK,
                                                .status = RF_STORE_ABSENT,
                                                .from = test_node_id(order[i]),
                                                .request_id = asked_of(bench, order[i]).id}};
        assert_int_equal(0, bench->n_replies);
        step(bench, event);
    }
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_OK, bench->reply.rc);
}

/* Answers a listing with one expired row that has a client's timestamp. */
static void lists(struct bench *bench, uint32_t node, const char *value, bool as_summary)
{
    uint8_t       room[RF_SUMMARY_ROOM];
    struct rf_row row = {
        .version = {5, 0}, .expiry_ms = 1, .key = rf_slice_str("k"), .value = rf_slice_str(value)};
    struct rf_buf rows = {0};
    row = as_summary ? rf_row_summary(&row, room) : row;
    rf_row_encode(&rows, &row);
    struct rf_event event = {.kind = RF_EV_MESSAGE,
                             .as.message = {.kind = RF_MSG_LIST_ACK,
                                            .status = RF_STORE_FOUND,
                                            .digest = as_summary,
                                            .from = test_node_id(node),
                                            .request_id = asked_of(bench, node).id}};
    assert_rc_ok(rf_row_copy(&(struct rf_row){.key = row.key, .value = rf_buf_slice(&rows)},
                             &event.as.message.row));
    step(bench, event);
    rf_blob_drop(event.as.message.row.blob);
    rf_buf_fini(&rows);
}

/* Only their values decide between two rows with one timestamp, so the listing ends before that key. The row of
 * an arriving owner does not count. */
static void listings_of_keys_need_values_for_a_tie(void **state)
{
    struct bench       *bench = *state;
    struct rf_client_op op = {
        .kind = RF_CLIENT_LIST,
        .list.page = {.n_partitions = 1, .max_bytes = 1000, .summaries = true}};
    for (uint32_t differ = 0; differ < 2; differ++) {
        request(bench, op, "!", "");
        lists(bench, 4, "arriving", true);
        lists(bench, 2, "one", true);
        lists(bench, 3, differ ? "two" : "one", true);
        assert_int_equal(1, bench->n_replies);
        assert_int_equal(RF_OK, bench->reply.rc);
        assert_int_equal(differ ? RF_PAGE_CLASH : RF_PAGE_PARTITION, bench->reply.end);
    }
}

/* A range whose very first key has such a tie still includes that key in its next step, and not in the one after. */
static void a_tie_does_not_pass_the_start_of_a_range(void **state)
{
    struct bench     *bench = *state;
    struct rf_listing listing;
    rf_listing_begin(&listing, rf_listing_of_group(1, 7, false), false, 10);
    for (uint32_t round = 0; round < 2; round++) {
        assert_true(listing.step.order.with_key && !rf_listing_is_over(&listing));
        request(bench, (struct rf_client_op){.kind = RF_CLIENT_LIST, .list.page = listing.step},
                "k", "");
        lists(bench, 4, "arriving", listing.step.summaries);
        lists(bench, 2, "one", listing.step.summaries);
        lists(bench, 3, "two", listing.step.summaries);
        assert_int_equal(1, bench->n_replies);
        rf_listing_advance(&listing, &bench->reply, 0, 10);
    }
    assert_true(!listing.step.order.with_key && rf_listing_is_over(&listing));
}

/* M5: an eventual read asks no arriving owner, not even when all others fail. */
static void eventual_reads_ask_owners_before(void **state)
{
    struct bench *bench = *state;
    get(bench, "key", false);
    for (uint32_t i = 0; i < 3; i++) {
        assert_int_equal(i + 1, bench->n_asked);
        says(bench, bench->asked[i].node, RF_STORE_FAILED, 0);
    }
    assert_int_equal(3, bench->n_asked);
    assert_false(was_asked(bench, 4));
    assert_int_equal(RF_QUORUM_UNAVAILABLE, bench->reply.rc);
}

/* A write to a table with siblings is performed by an owner before: the others may not have the key's values. */
static void owners_before_perform_updates(void **state)
{
    struct bench   *bench = *state;
    struct rf_table table = test_table(TABLE);
    table.keeps_siblings = true;
    take_map(bench, STEP, &table);
    request(bench, (struct rf_client_op){.kind = RF_CLIENT_PUT}, "key", "value");
    if (bench->asked[0].table != TABLE) { /* the clock's ceiling */
        answer(bench, &bench->asked[0], RF_STORE_STORED, &(struct rf_row){0});
    }
    while (bench->n_replies == 0) {
        assert_int_not_equal(4, bench->asked[bench->n_asked - 1].node);
        says(bench, bench->asked[bench->n_asked - 1].node, RF_STORE_FULL, 0);
    }
    assert_int_equal(RF_DISK_RESERVE, bench->reply.rc);
    assert_true(was_asked(bench, 1) && was_asked(bench, 2) && was_asked(bench, 3));
}

/* ---- Different maps ----------------------------------------------------------------------- */

/* M1: a replica serves only requests with its own layout, and reports a node with another one, once in 100 ms. */
static void replicas_serve_their_own_map(void **state)
{
    struct bench   *bench = *state;
    struct rf_event event = {.kind = RF_EV_MESSAGE,
                             .as.message = {.kind = RF_MSG_READ,
                                            .from = test_node_id(2),
                                            .table = TABLE,
                                            .layout = bench->view->tables[0].layout ^ 1,
                                            .row = {.key = rf_slice_str("key")}}};
    for (uint32_t i = 0; i < 3; i++) {
        bench->answered = RF_STORE_STORED;
        step(bench, event);
        assert_int_equal(RF_STORE_DIFFERS, bench->answered);
        assert_int_equal(i < 2 ? 1 : 2, bench->n_differs);
        assert_int_equal(0, bench->n_asked);
        pass(bench, i == 1 ? 100 : 1);
    }
    event.as.message.layout ^= 1;
    step(bench, event);
    assert_int_equal(1, bench->n_asked);
}

/* A hint that arrives when its node does not own the key any more is dropped, and counts as delivered. */
static void hints_for_former_owners_are_dropped(void **state)
{
    struct bench   *bench = *state;
    struct rf_row   row = version_of("key", 5, 0, "value");
    struct rf_event event = {.kind = RF_EV_MESSAGE,
                             .as.message = {.kind = RF_MSG_WRITE,
                                            .mode = RF_WRITE_HINTED,
                                            .from = test_node_id(2),
                                            .table = TABLE}};
    assert_rc_ok(rf_row_copy(&row, &event.as.message.row));
    bench->answered = RF_STORE_FAILED;
    step(bench, event);
    assert_int_equal(0, bench->n_asked);
    assert_int_equal(RF_STORE_STORED, bench->answered);
    rf_blob_drop(event.as.message.row.blob);
}

/* A strong read may give a row that is older than tombstone_grace to an arriving owner, and only while that is arriving. */
static void arriving_owners_take_old_rows_of_reads(void **state)
{
    static const struct {
        uint32_t node, epoch, mode;
        bool     has_layout, taken;
    } cases[] = {{4, STEP, RF_APPLY_REPAIR, true, true},
                 {4, STEP, RF_APPLY_REPAIR, false, false},
                 {4, STEP, RF_APPLY_MERGE, true, false},
                 {4, AFTER, RF_APPLY_REPAIR, true, false},
                 {3, STEP, RF_APPLY_REPAIR, true, false}};
    struct bench   *bench = *state;
    struct rf_table table = test_table(TABLE);
    struct rf_row   row = version_of("key", 5, 0, "value");
    table.tombstone_grace_ms = 1000;
    for (size_t c = 0; c < sizeof(cases) / sizeof(cases[0]); c++) {
        struct rf_shard_config config = test_shard_config(test_node_id(cases[c].node), 16);
        rf_shard_free(bench->shard);
        assert_rc_ok(rf_shard_new(&config, &bench->shard));
        take_map(bench, cases[c].epoch, &table);
        struct rf_event event = {
            .kind = RF_EV_MESSAGE,
            .as.message = {.kind = RF_MSG_WRITE,
                           .mode = (uint8_t)cases[c].mode,
                           .from = test_node_id(2),
                           .table = TABLE,
                           .layout = cases[c].has_layout ? bench->view->tables[0].layout : 0}};
        uint32_t before = bench->n_asked;
        assert_rc_ok(rf_row_copy(&row, &event.as.message.row));
        bench->answered = RF_STORE_FAILED;
        step(bench, event);
        rf_blob_drop(event.as.message.row.blob);
        assert_int_equal(cases[c].taken, bench->n_asked - before);
        assert_int_equal(!cases[c].taken, bench->answered == RF_STORE_TOO_OLD);
    }
}

/* M1, M2: a read whose replicas have another map starts again after a short rest, until its deadline, and counts only new
 * answers. Method: node 1 has answered the first try. */
static void reads_start_again(void **state)
{
    struct bench *bench = *state;
    get(bench, "key", true);
    struct asked late = asked_of(bench, 3);
    says(bench, 1, RF_STORE_FOUND, 5);
    says(bench, 2, RF_STORE_DIFFERS, 0);
    says(bench, 4, RF_STORE_DIFFERS, 0);
    assert_int_equal(2, bench->n_differs); /* the third answer could not help any more */
    assert_int_equal(4, bench->n_asked);
    pass(bench, 30);
    assert_int_equal(8, bench->n_asked);
    struct rf_row row = version_of("key", 5, 0, "value");
    answer(bench, &late, RF_STORE_FOUND, &row);
    says(bench, 2, RF_STORE_FOUND, 6);
    assert_int_equal(0, bench->n_replies);
    says(bench, 3, RF_STORE_FOUND, 6);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(6, bench->reply.row.version.hlc);

    get(bench, "key", true);
    for (uint32_t i = 0; bench->n_replies == 0; i++) { /* the others never get this map */
        assert_true(i < 200);
        bench->n_asked = bench->n_asked > 32 ? 0 : bench->n_asked;
        pass(bench, 30);
        for (uint32_t node = 1; node <= 4 && bench->n_asked != 0 && bench->n_replies == 0; node++) {
            says(bench, node, RF_STORE_DIFFERS, 0);
        }
    }
    assert_int_equal(RF_REPLICA_TIMEOUT, bench->reply.rc);
}

/* M1, M2: when this node has got a new map meanwhile, a read starts again at once, with the new owners. */
static void reads_take_the_new_map(void **state)
{
    struct bench   *bench = *state;
    struct rf_table table = test_table(TABLE);
    get(bench, "key", true);
    says(bench, 1, RF_STORE_FOUND, 5);
    struct asked late = asked_of(bench, 2);
    take_map(bench, AFTER, &table);
    struct asked last = asked_of(bench, 4);
    says(bench, 3, RF_STORE_DIFFERS, 0);
    bench->n_asked = 0;
    answer(bench, &last, RF_STORE_DIFFERS, &(struct rf_row){0});
    assert_int_equal(3, bench->n_asked);
    assert_false(was_asked(bench, 1));
    struct rf_row row = version_of("key", 5, 0, "value");
    answer(bench, &late, RF_STORE_FOUND, &row);
    says(bench, 3, RF_STORE_FOUND, 6);
    assert_int_equal(0, bench->n_replies);
    says(bench, 4, RF_STORE_FOUND, 6);
    assert_int_equal(6, bench->reply.row.version.hlc);
}

/* A write keeps its stamp when it starts again. When its replicas know newer versions by then, its outcome is unknown: a
 * second stamp could bring it into effect twice. */
static void writes_keep_their_stamp(void **state)
{
    struct bench   *bench = *state;
    struct rf_table table = test_table(TABLE);
    take_map(bench, BEFORE, &table);
    for (uint32_t newer = 0; newer < 2; newer++) {
        request(bench, (struct rf_client_op){.kind = RF_CLIENT_PUT}, "key", "value");
        if (bench->asked[0].table != TABLE) { /* the clock's ceiling */
            answer(bench, &bench->asked[0], RF_STORE_STORED, &(struct rf_row){0});
        }
        uint64_t stamp = asked_of(bench, 1).version.hlc;
        says(bench, 1, RF_STORE_STORED, stamp);
        for (uint32_t node = 2; node <= 3; node++) {
            says(bench, node, RF_STORE_DIFFERS, 0);
        }
        assert_int_equal(0, bench->n_replies);
        bench->n_asked = 0;
        pass(bench, 30);
        for (uint32_t node = 1; node <= 3; node++) {
            assert_true(asked_of(bench, node).version.hlc == stamp);
            says(bench, node, newer == 1 ? RF_STORE_NEWER : RF_STORE_STORED, stamp + newer);
        }
        assert_int_equal(1, bench->n_replies);
        assert_int_equal(newer == 0 ? RF_OK : RF_REPLICA_TIMEOUT, bench->reply.rc);
        assert_int_equal(newer, bench->reply.outcome_unknown);
        assert_int_equal(0, rf_shard_stats(bench->shard).restamps);
    }
}

/* A write that no replica has stored is stamped again when it starts again, and succeeds above newer versions. */
static void refused_writes_are_stamped_again(void **state)
{
    struct bench   *bench = *state;
    struct rf_table table = test_table(TABLE);
    take_map(bench, BEFORE, &table);
    request(bench, (struct rf_client_op){.kind = RF_CLIENT_PUT}, "key", "value");
    if (bench->asked[0].table != TABLE) { /* the clock's ceiling */
        answer(bench, &bench->asked[0], RF_STORE_STORED, &(struct rf_row){0});
    }
    uint64_t stamp = asked_of(bench, 1).version.hlc;
    for (uint32_t node = 1; node <= 3; node++) {
        says(bench, node, RF_STORE_DIFFERS, 0);
    }
    pass(bench, 30);
    assert_true(asked_of(bench, 1).version.hlc > stamp);
    stamp = asked_of(bench, 1).version.hlc + 1;
    says(bench, 1, RF_STORE_NEWER, stamp);
    says(bench, 2, RF_STORE_NEWER, stamp);
    assert_true(asked_of(bench, 1).version.hlc > stamp);
    says(bench, 1, RF_STORE_STORED, asked_of(bench, 1).version.hlc);
    says(bench, 2, RF_STORE_STORED, asked_of(bench, 2).version.hlc);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_OK, bench->reply.rc);
}

/* While a key has arriving owners, its replicas are asked for newer versions before they store a write: two of four could
 * refuse it, and two have it, and nobody could tell whether it counts. */
static void moving_keys_are_compared_first(void **state)
{
    struct bench *bench = *state;
    request(bench, (struct rf_client_op){.kind = RF_CLIENT_PUT}, "key", "value");
    if (bench->asked[0].table != TABLE) { /* the clock's ceiling */
        answer(bench, &bench->asked[0], RF_STORE_STORED, &(struct rf_row){0});
    }
    uint64_t stamp = asked_of(bench, 1).version.hlc;
    says(bench, 1, RF_STORE_ABSENT, 0);
    says(bench, 4, RF_STORE_ABSENT, 0);
    says(bench, 2, RF_STORE_NEWER, stamp + 1);
    assert_true(asked_of(bench, 1).version.hlc > stamp + 1);
    says(bench, 2, RF_STORE_STORED, asked_of(bench, 2).version.hlc);
    says(bench, 3, RF_STORE_STORED, asked_of(bench, 3).version.hlc);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_OK, bench->reply.rc);
}

/* A replica that never answers does not keep a write from starting again. */
static void silent_replicas_are_not_waited_for(void **state)
{
    struct bench *bench = *state;
    request(bench, write_op(bench, RF_CLIENT_PUT), "key", "value");
    says(bench, 2, RF_STORE_DIFFERS, 0);
    says(bench, 3, RF_STORE_DIFFERS, 0);
    pass(bench, 15);
    pass(bench, 30);
    assert_int_equal(8, bench->n_asked);
}

/* A write that has been sent when this node gets a new map ends with the answers of the former owners. */
static void new_maps_leave_writes_alone(void **state)
{
    struct bench   *bench = *state;
    struct rf_table table = test_table(TABLE);
    request(bench, write_op(bench, RF_CLIENT_PUT), "key", "value");
    uint64_t stamp = asked_of(bench, 2).version.hlc;
    says(bench, 2, RF_STORE_STORED, stamp);
    take_map(bench, AFTER, &table);
    assert_int_equal(4, bench->n_asked);
    says(bench, 3, RF_STORE_STORED, stamp);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_OK, bench->reply.rc);
}

/* A read that began before the change waits for a node that has left since, and may never answer. With the new map it
 * starts again (S178). */
static void nodes_that_left_are_not_waited_for(void **state)
{
    struct bench   *bench = *state;
    struct rf_table table = test_table(TABLE);
    get(bench, "key", true);
    says(bench, 2, RF_STORE_DIFFERS, 0);
    says(bench, 3, RF_STORE_FOUND, 5);
    says(bench, 4, RF_STORE_FOUND, 5);
    bench->n_asked = 0;
    take_map(bench, GONE, &table);
    pass(bench, 25);
    assert_int_equal(3, bench->n_asked);
    says(bench, 2, RF_STORE_FOUND, 5);
    says(bench, 3, RF_STORE_FOUND, 5);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_OK, bench->reply.rc);
}

/* The same for an eventual read: it does not turn to a node that has left when the others have another map. */
static void nodes_that_left_are_not_asked(void **state)
{
    struct bench   *bench = *state;
    struct rf_table table = test_table(TABLE);
    get(bench, "key", false);
    assert_int_equal(1, bench->n_asked);
    take_map(bench, GONE, &table);
    for (uint32_t i = 0; i < bench->n_asked; i++) {
        struct asked asked = bench->asked[i];
        assert_true(i == 0 || asked.node != 1);
        answer(bench, &asked, RF_STORE_DIFFERS, &(struct rf_row){0});
    }
    uint32_t n_asked = bench->n_asked;
    pass(bench, 25);
    assert_int_equal(n_asked + 1, bench->n_asked);
    answer(bench, &bench->asked[n_asked], RF_STORE_FOUND,
           &(struct rf_row){.version = {5, 7}, .key = rf_slice_str("key")});
    assert_int_equal(1, bench->n_replies);
}

/* A node answers the first round of a request, and leaves. The second round does not wait for it. Method: a strong read finds
 * node 1 stale after the new map has come, and the other answers do not decide without its repair. */
static void further_rounds_do_not_wait_for_nodes_that_left(void **state)
{
    struct bench   *bench = *state;
    struct rf_table table = test_table(TABLE);
    get(bench, "key", true);
    says(bench, 1, RF_STORE_FOUND, 4);
    take_map(bench, GONE, &table);
    says(bench, 2, RF_STORE_FOUND, 5);
    says(bench, 4, RF_STORE_FOUND, 5);
    says(bench, 3, RF_STORE_DIFFERS, 0);
    pass(bench, 25);
    says(bench, 2, RF_STORE_FOUND, 5);
    says(bench, 3, RF_STORE_FOUND, 5);
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(RF_OK, bench->reply.rc);
}

/* A node that has left is not asked to perform a write with siblings, although it has answered the read before it. Method: a delete
 * without a context, which all other owners refuse. */
static void nodes_that_left_perform_no_updates(void **state)
{
    struct bench   *bench = *state;
    struct rf_table table = test_table(TABLE);
    table.keeps_siblings = true;
    take_map(bench, STEP, &table);
    request(bench, (struct rf_client_op){.kind = RF_CLIENT_DELETE}, "key", "");
    says(bench, 1, RF_STORE_ABSENT, 0);
    take_map(bench, GONE, &table);
    says(bench, 2, RF_STORE_ABSENT, 0);
    says(bench, 4, RF_STORE_ABSENT, 0);
    for (uint32_t i = 0, refusals = 0; refusals < 2; i++) {
        assert_true(i < bench->n_asked);
        struct asked asked = bench->asked[i];
        if (asked.table != TABLE) { /* the clock's ceiling */
            answer(bench, &asked, RF_STORE_STORED, &(struct rf_row){0});
        } else if (asked.write) {
            answer(bench, &asked, RF_STORE_DIFFERS, &(struct rf_row){0});
            refusals++;
        }
    }
    assert_false(asked_of(bench, 1).write);
    assert_false(bench->asked[bench->n_asked - 1].write); /* it reads again, with the new map */
    assert_int_equal(0, bench->n_replies);
}

/* Owners that are busy during a change are asked again. When the key gets no new owner, the client gets the refusal at once. */
static void busy_owners_are_asked_again(void **state)
{
    static const enum rf_store_status refusals[] = {RF_STORE_FAILED, RF_STORE_BUSY};
    struct bench                     *bench = *state;
    struct rf_table                   table = test_table(TABLE);
    for (uint32_t i = 0; i < 2; i++) {
        request(bench, write_op(bench, RF_CLIENT_PUT), "key", "value");
        uint64_t stamp = asked_of(bench, 1).version.hlc;
        says(bench, 1, RF_STORE_STORED, stamp);
        says(bench, 2, RF_STORE_STORED, stamp);
        says(bench, 3, refusals[i], 0);
        says(bench, 4, refusals[i], 0);
        assert_int_equal(0, bench->n_replies);
        pass(bench, 25);
        for (uint32_t node = 1; node <= 4; node++) {
            says(bench, node, RF_STORE_STORED, stamp);
        }
        assert_int_equal(1, bench->n_replies);
        assert_int_equal(RF_OK, bench->reply.rc);
    }
    for (uint32_t i = 0; i < 2; i++) { /* no change, then one in which the key stays where it is */
        table.is_reshaped = i != 0;
        table.side[1].placement = table.side[0].placement;
        table.side[1].copies = table.side[0].copies;
        take_map(bench, AFTER + 2 * i, &table);
        request(bench, write_op(bench, RF_CLIENT_PUT), "key", "value");
        for (uint32_t node = 2; node <= 4; node++) {
            says(bench, node, RF_STORE_BUSY, 0);
        }
        assert_int_equal(1, bench->n_replies);
        assert_int_equal(RF_OVERLOADED, bench->reply.rc);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(writes_need_both_groups, set_up, tear_down),
        cmocka_unit_test_setup_teardown(keyed_writes_need_both_majorities, set_up, tear_down),
        cmocka_unit_test_setup_teardown(strong_reads_need_both_groups, set_up, tear_down),
        cmocka_unit_test_setup_teardown(arriving_owners_get_what_is_read, set_up, tear_down),
        cmocka_unit_test_setup_teardown(rows_of_arriving_owners_do_not_win, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_refused_repair_counts_only_beside_a_newer_row, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(eventual_reads_ask_owners_before, set_up, tear_down),
        cmocka_unit_test_setup_teardown(listings_need_both_groups, set_up, tear_down),
        cmocka_unit_test_setup_teardown(listings_of_keys_need_values_for_a_tie, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_tie_does_not_pass_the_start_of_a_range, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(owners_before_perform_updates, set_up, tear_down),
        cmocka_unit_test_setup_teardown(replicas_serve_their_own_map, set_up, tear_down),
        cmocka_unit_test_setup_teardown(hints_for_former_owners_are_dropped, set_up, tear_down),
        cmocka_unit_test_setup_teardown(arriving_owners_take_old_rows_of_reads, set_up, tear_down),
        cmocka_unit_test_setup_teardown(reads_start_again, set_up, tear_down),
        cmocka_unit_test_setup_teardown(reads_take_the_new_map, set_up, tear_down),
        cmocka_unit_test_setup_teardown(writes_keep_their_stamp, set_up, tear_down),
        cmocka_unit_test_setup_teardown(refused_writes_are_stamped_again, set_up, tear_down),
        cmocka_unit_test_setup_teardown(silent_replicas_are_not_waited_for, set_up, tear_down),
        cmocka_unit_test_setup_teardown(moving_keys_are_compared_first, set_up, tear_down),
        cmocka_unit_test_setup_teardown(new_maps_leave_writes_alone, set_up, tear_down),
        cmocka_unit_test_setup_teardown(nodes_that_left_are_not_waited_for, set_up, tear_down),
        cmocka_unit_test_setup_teardown(nodes_that_left_are_not_asked, set_up, tear_down),
        cmocka_unit_test_setup_teardown(further_rounds_do_not_wait_for_nodes_that_left, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(nodes_that_left_perform_no_updates, set_up, tear_down),
        cmocka_unit_test_setup_teardown(busy_owners_are_asked_again, set_up, tear_down),
    };
    return cmocka_run_group_tests_name("owners", tests, NULL, NULL);
}
