/* The rules of backups and restores that a shard keeps (core/shard/README.md). Nodes 1, 2 and 3 own every key, and node 0 coordinates. */
#include "coordinator_util.h"

#include "format/codec.h"

#define NOW_MS 1000000u
#define GRACE_MS 10000u
#define OLD_MS (NOW_MS - 10 * GRACE_MS)

static const struct rf_client_op backup = {
    .kind = RF_CLIENT_LIST,
    .list = {.page = {.n_partitions = 1, .max_bytes = 1000}, .for_backup = true}};

static struct rf_table table_of(bool restoring)
{
    struct rf_table table = test_table(TABLE);
    table.tombstone_grace_ms = GRACE_MS;
    table.restoring = restoring;
    return table;
}

static void take_table(struct bench *bench, struct rf_table table)
{
    struct rf_member members[4] = {0};
    struct rf_ring  *ring = NULL;
    for (uint32_t i = 0; i < 4; i++) {
        members[i] = (struct rf_member){.node = test_node_id(i),
                                        .generation = 1,
                                        .state = i == SELF ? RF_MEMBER_JOINING : RF_MEMBER_NORMAL,
                                        .vnodes = 8};
        snprintf(members[i].name, sizeof(members[i].name), "n%u", i);
    }
    rf_view_drop(bench->view);
    assert_rc_ok(rf_ring_build(members, 4, 7, &ring));
    assert_rc_ok(rf_view_build(ring, 5, &table, 1, NULL, &bench->view));
    rf_ring_drop(ring);
    step(bench, (struct rf_event){.kind = RF_EV_VIEW, .as.view = bench->view});
}

static int set_up(void **state)
{
    static struct bench    bench;
    struct rf_shard_config config = test_shard_config(test_node_id(SELF), 16);
    bench = (struct bench){.now = {.mono_us = 1000000, .wall_ms = NOW_MS}};
    assert_rc_ok(rf_shard_new(&config, &bench.shard));
    take_table(&bench, table_of(false));
    *state = &bench;
    return 0;
}

static void set_clock(struct bench *bench, enum rf_clock_state state)
{
    step(bench, (struct rf_event){.kind = RF_EV_CLOCK, .as.clock.state = (uint8_t)state});
}

static void assert_reply(const struct bench *bench, enum rf_rc rc)
{
    assert_int_equal(1, bench->n_replies);
    assert_int_equal(rc, bench->reply.rc);
}

/* ---- Backups -------------------------------------------------------------------------------- */

/* The i-th replica that was asked answers the listing with these bytes. */
static void lists(struct bench *bench, uint32_t i, struct rf_slice rows)
{
    struct rf_event event = {.kind = RF_EV_MESSAGE,
                             .as.message = {.kind = RF_MSG_LIST_ACK,
                                            .status = RF_STORE_FOUND,
                                            .from = test_node_id(bench->asked[i].node),
                                            .request_id = bench->asked[i].id}};
    assert_rc_ok(rf_row_copy(&(struct rf_row){.key = rf_slice_str("-"), .value = rows},
                             &event.as.message.row));
    step(bench, event);
    rf_blob_drop(event.as.message.row.blob);
}

/* How many empty answers the listing takes. */
static uint32_t count_answers(struct bench *bench, struct rf_client_op op)
{
    uint32_t n = 0;
    request(bench, op, "!", "");
    while (bench->n_replies == 0) {
        assert_in_range(n, 0, bench->n_asked - 1);
        lists(bench, n++, rf_slice_str(""));
    }
    assert_reply(bench, RF_OK);
    return n;
}

/* B1. Ordinary listings still take R answers. */
static void a_backup_meets_every_write_quorum(void **state)
{
    static const struct {
        uint8_t write, read, needed;
    } cases[] = {{1, 1, 3}, {1, 2, 3}, {2, 1, 2}, {2, 2, 2}, {3, 1, 1}, {3, 2, 2}, {2, 3, 3}};
    struct bench       *bench = *state;
    struct rf_client_op listing = backup;
    listing.list.for_backup = false;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct rf_table table = table_of(false);
        table.side[0].write_quorum = cases[i].write;
        table.side[0].read_quorum = cases[i].read;
        take_table(bench, table);
        assert_int_equal(cases[i].needed, count_answers(bench, backup));
        assert_int_equal(cases[i].read, count_answers(bench, listing));
    }
}

/* B2: an answer that is cut short counts for no quorum, and a backup that fails by it names its node. */
static void a_malformed_answer_does_not_count(void **state)
{
    struct bench *bench = *state;
    struct rf_row row = version_of("key", 5, 0, "value");
    struct rf_buf rows = {0};
    rf_row_encode(&rows, &row);
    struct rf_slice cut = rf_slice(rows.data, rows.size - 1);
    for (uint32_t fails = 0; fails < 2; fails++) {
        request(bench, backup, "!", "");
        lists(bench, 0, cut);
        lists(bench, 1, rf_slice_str(""));
        assert_int_equal(0, bench->n_replies);
        lists(bench, 2, fails ? cut : rf_slice_str(""));
        assert_int_equal(1, bench->n_replies);
        assert_int_equal(fails, bench->reply.rc != RF_OK);
    }
    assert_int_equal(test_node_id(bench->asked[0].node), bench->reply.lacking[0]);
    assert_int_equal(test_node_id(bench->asked[2].node), bench->reply.lacking[1]);
    rf_buf_fini(&rows);
}

/* B8: the clock decides what has expired, so it must be right when the answers are merged. */
static void a_backup_needs_a_right_clock(void **state)
{
    static const enum rf_clock_state wrong[] = {RF_CLOCK_OFF, RF_CLOCK_UNKNOWN};
    struct bench                    *bench = *state;
    for (uint32_t i = 0; i < 2; i++) {
        set_clock(bench, RF_CLOCK_RIGHT);
        request(bench, backup, "!", "");
        lists(bench, 0, rf_slice_str(""));
        set_clock(bench, wrong[i]);
        lists(bench, 1, rf_slice_str(""));
        assert_reply(bench, RF_CLOCK_OFFSET);
    }
}

static void set_alive(struct bench *bench, uint32_t node, bool is_alive)
{
    step(bench, (struct rf_event){.kind = RF_EV_ALIVE,
                                  .as.peer = {.node = test_node_id(node), .up = is_alive}});
}

/* B10, in a table whose backups need all three. */
static void a_degraded_backup_needs_all_that_are_left(void **state)
{
    struct bench       *bench = *state;
    struct rf_client_op op = backup;
    struct rf_table     table = table_of(false);
    op.list.may_degrade = true;
    table.side[0].write_quorum = 1;
    take_table(bench, table);
    for (uint32_t left = 3; left != 0; left--) {
        assert_int_equal(left, count_answers(bench, op));
        assert_int_equal(left != 3, bench->reply.is_degraded);
        set_alive(bench, left, false);
    }
    request(bench, op, "!", "");
    assert_reply(bench, RF_QUORUM_UNAVAILABLE);
}

static void an_eventual_listing_asks_one_replica(void **state)
{
    struct bench       *bench = *state;
    struct rf_client_op op = {.kind = RF_CLIENT_LIST,
                              .list = {.page = backup.list.page, .is_eventual = true}};
    assert_int_equal(1, count_answers(bench, op));
    assert_int_equal(1, bench->n_asked);
    request(bench, op, "!", "");
    lists(bench, 0, rf_slice_str("no row"));
    assert_int_equal(3, bench->n_asked);
    lists(bench, 2, rf_slice_str(""));
    assert_reply(bench, RF_OK);
}

/* ---- Restores ------------------------------------------------------------------------------- */

static void restore(struct bench *bench, uint64_t version_ms)
{
    struct rf_row       row = version_of("key", rf_hlc_make(version_ms, 0), 0, "value");
    struct rf_client_op op = {.kind = RF_CLIENT_RESTORE, .table = TABLE};
    assert_rc_ok(rf_row_copy(&row, &op.row));
    bench->n_asked = 0;
    bench->n_replies = 0;
    step(bench, (struct rf_event){.kind = RF_EV_CLIENT, .as.client = op});
    rf_blob_drop(op.row.blob);
}

static void stores(struct bench *bench, uint32_t i, enum rf_store_status status)
{
    struct rf_row row = version_of("key", bench->asked[i].version.hlc, 0, "");
    answer(bench, &bench->asked[i], status, &row);
}

/* A coordinator with this layout sends an old row. Returns the answer, or RF_STORE_STORED when the store gets the row. */
static enum rf_store_status send_old_row(struct bench *bench, uint64_t layout)
{
    struct rf_message message = {.kind = RF_MSG_WRITE,
                                 .mode = RF_APPLY_MERGE,
                                 .from = test_node_id(1),
                                 .table = TABLE,
                                 .layout = layout,
                                 .row = version_of("key", rf_hlc_make(OLD_MS, 0), 0, "value")};
    bench->n_asked = 0;
    bench->answered = RF_STORE_FAILED;
    step(bench, (struct rf_event){.kind = RF_EV_MESSAGE, .as.message = message});
    return bench->n_asked == 1 ? RF_STORE_STORED : bench->answered;
}

/* B5. After the end, a row is refused whether its coordinator knows of the end or not. */
static void old_rows_are_taken_only_while_restoring(void **state)
{
    struct bench *bench = *state;
    take_table(bench, table_of(true));
    uint64_t restoring = bench->view->tables[0].layout;
    assert_int_equal(RF_STORE_STORED, send_old_row(bench, restoring));
    take_table(bench, table_of(false));
    assert_int_equal(RF_STORE_TOO_OLD, send_old_row(bench, bench->view->tables[0].layout));
    assert_int_equal(RF_STORE_DIFFERS, send_old_row(bench, restoring));
}

/* B5: the coordinator's own store would take the row unchecked. */
static void an_open_table_takes_no_restored_row(void **state)
{
    struct bench *bench = *state;
    restore(bench, OLD_MS);
    assert_reply(bench, RF_CONFLICT);
    assert_int_equal(0, bench->n_asked);

    take_table(bench, table_of(true));
    restore(bench, OLD_MS);
    for (uint32_t i = 0; i < 3; i++) {
        stores(bench, i, RF_STORE_DIFFERS);
    }
    take_table(bench, table_of(false));
    bench->now.mono_us += 100000;
    bench->now.wall_ms += 100;
    step(bench, (struct rf_event){.kind = RF_EV_TICK});
    assert_reply(bench, RF_CONFLICT);
    assert_int_equal(3, bench->n_asked);
}

static void a_restoring_table_serves_no_client(void **state)
{
    struct bench             *bench = *state;
    const struct rf_client_op ops[] = {write_op(bench, RF_CLIENT_PUT),
                                       write_op(bench, RF_CLIENT_DELETE),
                                       {.kind = RF_CLIENT_GET},
                                       backup};
    take_table(bench, table_of(true));
    for (size_t i = 0; i < sizeof(ops) / sizeof(ops[0]); i++) {
        request(bench, ops[i], "key", "");
        assert_reply(bench, RF_TABLE_RESTORING);
    }
}

/* B7. A replica that fails gets no hint: the restore tries again. */
static void a_restored_row_needs_all_replicas(void **state)
{
    struct bench *bench = *state;
    take_table(bench, table_of(true));
    for (uint32_t fails = 0; fails < 2; fails++) {
        restore(bench, OLD_MS);
        stores(bench, 0, RF_STORE_STORED);
        stores(bench, 1, RF_STORE_STORED);
        assert_int_equal(0, bench->n_replies);
        stores(bench, 2, fails ? RF_STORE_FAILED : RF_STORE_STORED);
        assert_reply(bench, fails ? RF_REPLICA_TIMEOUT : RF_OK);
        assert_int_equal(3, bench->n_asked);
    }
    assert_int_equal(test_node_id(bench->asked[2].node), bench->reply.lacking[0]);
}

/* B7. Nodes 1 and 2 are unfilled. */
static void a_restore_skips_only_unfilled_owners(void **state)
{
    static const struct {
        uint8_t down, asked, reports; /* a bit for each node that is down */
    } cases[] = {{0, 3, 0}, {2, 2, 0}, {6, 0, 0}, {8, 0, 1}};
    struct bench   *bench = *state;
    struct rf_table table = table_of(true);
    table.unfilled = rf_blob_new(16);
    rf_store_le(table.unfilled->data, test_node_id(1), 8);
    rf_store_le(table.unfilled->data + 8, test_node_id(2), 8);
    take_table(bench, table);
    rf_blob_drop(table.unfilled);
    for (size_t c = 0; c < sizeof(cases) / sizeof(cases[0]); c++) {
        for (uint32_t node = 1; node <= 3; node++) {
            set_alive(bench, node, (cases[c].down >> node & 1) == 0);
        }
        restore(bench, OLD_MS);
        assert_int_equal(cases[c].asked, bench->n_asked);
        for (uint32_t i = 0; i < cases[c].asked; i++) {
            assert_int_equal(0, bench->n_replies);
            stores(bench, i, RF_STORE_STORED);
        }
        assert_reply(bench, cases[c].asked != 0 ? RF_OK : RF_QUORUM_UNAVAILABLE);
        assert_int_equal(cases[c].reports, bench->n_absent);
    }
}

/* Also one from the future, as the former cluster had it. Writes get versions just above it. */
static void a_restored_row_keeps_its_version(void **state)
{
    static const uint64_t versions_ms[] = {OLD_MS, 2 * NOW_MS};
    struct bench         *bench = *state;
    take_table(bench, table_of(true));
    for (uint32_t v = 0; v < 2; v++) {
        struct rf_row row = version_of("key", rf_hlc_make(versions_ms[v], 0), 0, "value");
        restore(bench, versions_ms[v]);
        assert_int_equal(3, bench->n_asked);
        for (uint32_t i = 0; i < 3; i++) {
            assert_int_equal(row.version.hlc, bench->asked[i].version.hlc);
            assert_int_equal(row.version.writer, bench->asked[i].version.writer);
            assert_int_equal(row.expiry_ms, bench->asked[i].expiry_ms);
            stores(bench, i, RF_STORE_STORED);
        }
        assert_reply(bench, RF_OK);
    }
}

/* B8 */
static void a_restore_needs_a_right_clock(void **state)
{
    static const enum rf_clock_state wrong[] = {RF_CLOCK_OFF, RF_CLOCK_UNKNOWN};
    struct bench                    *bench = *state;
    take_table(bench, table_of(true));
    for (uint32_t i = 0; i < 2; i++) {
        set_clock(bench, wrong[i]);
        restore(bench, OLD_MS);
        assert_reply(bench, RF_CLOCK_OFFSET);
        assert_int_equal(0, bench->n_asked);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_backup_meets_every_write_quorum, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_malformed_answer_does_not_count, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_backup_needs_a_right_clock, set_up, tear_down),
        cmocka_unit_test_setup_teardown(old_rows_are_taken_only_while_restoring, set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_open_table_takes_no_restored_row, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_restoring_table_serves_no_client, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_restored_row_needs_all_replicas, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_restore_skips_only_unfilled_owners, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_degraded_backup_needs_all_that_are_left, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(an_eventual_listing_asks_one_replica, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_restored_row_keeps_its_version, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_restore_needs_a_right_clock, set_up, tear_down),
    };
    return cmocka_run_group_tests_name("backup_rows", tests, NULL, NULL);
}
