/* Comparisons of replicas (core/control/repair/README.md). Nothing but comparisons moves rows between the nodes. */
#include "repair_util.h"

#define DAY_MS UINT64_C(86400000)

/* ---- Tests -------------------------------------------------------------------------------- */

/* Rows that one or two of the replicas have missed are on all of them ten seconds later, also when each range has other
 * owners; and further comparisons find nothing. In a table with siblings, replicas that have different values of a key get both. */
static void missed_rows_arrive(void **state)
{
    (void)state;
    for (uint8_t way = 0; way < 4; way++) {
        struct bench *bench = start_table(2 + way % 2, way >= 2);
        seconds(bench, 10);
        for (uint32_t i = 0; i < 2000; i++) {
            write_item(bench, i, i < 1000 ? 7 : 1 + i % 6, 10);
        }
        for (uint32_t i = 0; i < 2000 && bench->siblings; i += 5) {
            struct rf_row older = aged_row(bench, 1, i, 20);
            older.version.writer = 0x200;
            write_row(bench, i, 2, older);
        }
        assert_int_not_equal(0, count_differences(bench));
        seconds(bench, 14);
        assert_int_equal(0, count_differences(bench));
        if (bench->copies == 3) {
            assert_int_equal(bench->siblings ? 2 : 1, count_values(find(bench, 0, "k5")));
        }
        stop(bench);
    }
}

/* Replicas of many tables are compared a few seconds after a start, too. */
static void many_tables(void **state)
{
    (void)state;
    struct bench *bench = start(3);
    bench->n_tables = TABLES_MAX;
    publish_view(bench);
    seconds(bench, 10);
    assert_int_equal(2 * TABLES_MAX, rf_control_n_repairs(bench->cluster.controls[0]));
    assert_int_not_equal(0, oldest_equal_ms(bench, 0));
    stop(bench);
}

/* A table that comes or goes leaves the ranges and pairs of the others as they are. */
static void other_tables_keep_their_ranges(void **state)
{
    (void)state;
    struct bench      *bench = start(3);
    struct rf_control *control = bench->cluster.controls[0];
    seconds(bench, 1);
    struct rf_blob *ranges = rf_blob_take(rf_repair_table(control, TABLE)->ranges);
    uint32_t        shared = rf_control_repair(control, 0).ranges;
    for (uint32_t n = 3; n != 0; n--) {
        bench->n_tables = n;
        publish_view(bench);
        seconds(bench, 6);
        assert_ptr_equal(ranges, rf_repair_table(control, TABLE)->ranges);
        assert_int_equal(2 * n, rf_control_n_repairs(control));
        for (uint32_t p = 0; p < 2 * n; p++) {
            assert_int_equal(shared, rf_control_repair(control, p).ranges);
        }
        assert_int_not_equal(0, oldest_equal_ms(bench, 0));
    }
    rf_blob_drop(ranges);
    stop(bench);
}

/* A host without memory loses completions of the store. The partitions get their new ranges all the same, and comparisons begin. */
static void lost_completions_stop_no_comparison(void **state)
{
    (void)state;
    struct bench *bench = start(2);
    seconds(bench, 1);
    bench->copies = 3;
    bench->loses_ranges = true;
    publish_view(bench);
    seconds(bench, 2);
    bench->loses_ranges = false;
    seconds(bench, 12);
    for (uint32_t node = 0; node < NODES; node++) {
        assert_true(bench->cluster.controls[node]->repair.tables[0].given);
    }
    stop(bench);
}

/* A message with rows is held up while the item is deleted, compared and purged on all nodes. */
static void held_up_rows_bring_nothing_back(void **state)
{
    (void)state;
    struct bench *bench = start(3);
    seconds(bench, 10);
    bench->holds_rows = true;
    for (uint32_t i = 0; i < 30; i++) {
        write_item(bench, i, 1u << i % NODES, 10);
    }
    seconds(bench, 120);
    assert_non_null(bench->held.frame);
    assert_int_equal(0, count_differences(bench));
    for (uint32_t node = 0; node < NODES; node++) {
        while (bench->stores[node].n != 0) {
            rf_blob_drop(bench->stores[node].rows[--bench->stores[node].n].blob);
        }
    }
    release_rows(bench);
    seconds(bench, 20);
    for (uint32_t node = 0; node < NODES; node++) {
        assert_int_equal(0, bench->stores[node].n);
    }
    stop(bench);
}

/* Equal replicas exchange no rows, and their marks follow the clock. */
static void equal_replicas_send_nothing(void **state)
{
    (void)state;
    struct bench *bench = start(3);
    for (uint32_t i = 0; i < 3000; i++) {
        write_item(bench, i, 7, 10);
        if (i % 50 == 0) {
            seconds(bench, 1);
        }
    }
    seconds(bench, 10);
    struct rf_repair_status sum = total(bench);
    assert_true(sum.comparisons >= 3 * 10);
    assert_int_equal(0, sum.differences + sum.rows_sent + sum.rows_received);
    for (uint32_t node = 0; node < NODES; node++) {
        assert_true(oldest_equal_ms(bench, node) + 11000 >= bench->cluster.now.wall_ms);
    }
    stop(bench);
}

/* Bytes of all messages of comparisons. */
static uint64_t bytes_sent(const struct bench *bench)
{
    uint64_t sent = 0;
    uint64_t received = 0;
    for (uint32_t node = 0; node < NODES; node++) {
        sent += rf_control_stats(bench->cluster.controls[node]).compare_bytes_sent;
        received += rf_control_stats(bench->cluster.controls[node]).compare_bytes_received;
    }
    assert_int_equal(sent, received);
    return sent;
}

/* Replaces the node's expired values by markers, as a merge does. Returns their number. */
static uint32_t merge_expired(struct bench *bench, uint32_t node)
{
    uint32_t n = 0;
    for (uint32_t i = 0; i < bench->stores[node].n; i++) {
        struct rf_row *row = &bench->stores[node].rows[i];
        if (row->flags == 0 && row->expiry_ms != 0 &&
            row->expiry_ms <= bench->cluster.now.wall_ms) {
            row->flags = RF_ROW_MARKER;
            row->value.size = 0;
            n++;
        }
    }
    return n;
}

/* Overwrites and expiries that all replicas have are no differences, although only one replica merges its files. All three nodes
 * together send less than 1 KB in a round. */
static void overwrites_and_expiries_cost_nothing(void **state)
{
    (void)state;
    struct bench *bench = start(3);
    uint32_t      n_expired = 0;
    seconds(bench, 10);
    for (uint32_t round = 0; round < 12; round++) {
        uint64_t before = bytes_sent(bench);
        for (uint32_t i = 0; i < 2500; i++) {
            struct rf_row row = aged_row(bench, 0, i, 10);
            row.expiry_ms = i % 2 == 0 ? 0 : bench->cluster.now.wall_ms + 1000 + i * 3;
            write_row(bench, (round * 2500 + i) % 6000, 7, row);
            if (i % 500 == 499) {
                seconds(bench, 1);
                n_expired += merge_expired(bench, 0);
            }
        }
        assert_in_range(bytes_sent(bench) - before, 1, 999);
    }
    assert_true(n_expired > 1000);
    assert_int_equal(0, total(bench).differences);
    stop(bench);
}

/* Keys that are overwritten all the time differ whenever two replicas are read one after the other. Nothing is missing, so
 * the marks rise all the same. Method: a write lands on one replica between its sums and those of the other. */
static void overwritten_keys_do_not_stop_marks(void **state)
{
    (void)state;
    struct bench *bench = start(3);
    for (uint32_t second = 0; second < 60; second++) {
        for (uint32_t i = 0; i < 100; i++) {
            write_item(bench, second % 10 * 100 + i, 7, 10);
        }
        seconds(bench, 1);
        bench->overwrite = 1000;
    }
    assert_int_not_equal(0, total(bench).differences);
    for (uint32_t node = 0; node < NODES; node++) {
        assert_true(oldest_equal_ms(bench, node) + 15000 >= bench->cluster.now.wall_ms);
    }
    bench->overwrite = 0;
    stop(bench);
}

/* The recent versions of one key fill a list of ids exactly. Its token cannot be cut, and no other partition has more of it. */
static void a_hot_key_fills_a_list(void **state)
{
    (void)state;
    struct bench *bench = start(3);
    bench->overwritten = RF_COMPARE_IDS_MAX - 1;
    write_item(bench, 1, 1, 10);
    seconds(bench, 14);
    assert_int_equal(0, count_differences(bench));
    stop(bench);
}

/* The node that asks loses rows while it cuts a span, and has them again before it lists ids. The mark of the loss is no number of rows. */
static void a_loss_begins_and_ends_within_a_comparison(void **state)
{
    (void)state;
    struct bench *bench = start(3);
    bench->overwritten = RF_COMPARE_IDS_MAX / 2;
    bench->lost_cuts = 1;
    for (uint32_t i = 0; i < 100; i++) {
        write_item(bench, i, 1, 10);
    }
    seconds(bench, 30);
    assert_int_equal(0, bench->lost_cuts);
    assert_int_equal(0, count_differences(bench));
    stop(bench);
}

/* A2: a row with an old version, which reaches one replica long after its range was compared, reaches the others. */
static void late_rows_are_found(void **state)
{
    (void)state;
    struct bench *bench = start(3);
    seconds(bench, 100);
    bench->cluster.now.wall_ms -= 90000; /* only for the version of the row */
    write_item(bench, 1, 2, 10);
    bench->cluster.now.wall_ms += 90000;
    seconds(bench, 14);
    assert_int_equal(0, count_differences(bench));
    assert_int_equal(3, bench->stores[0].n + bench->stores[1].n + bench->stores[2].n);
    stop(bench);
}

/* Up to when does the node count the key's range as equal with all partners? */
static uint64_t mark_ms(const struct bench *bench, uint32_t node, const char *key)
{
    uint64_t token = token_of(bench, rf_slice_str(key));
    return rf_hlc_ms(rf_marks_lowest(bench->stores[node].marks[token % CONTROL_PARTITIONS], token));
}

/* A2: for a minute clients write 1,000 items a second with timestamps of yesterday, and each misses one replica. Marks fall, and
 * rise again when the stream has ended. Then nothing differs. */
static void a_stream_of_old_writes(void **state)
{
    (void)state;
    struct bench *bench = start(3);
    seconds(bench, 20);
    assert_true(mark_ms(bench, 0, "k0") + 11000 >= bench->cluster.now.wall_ms);
    for (uint32_t second = 0; second < 60; second++) {
        for (uint32_t i = 0; i < 1000; i++) {
            write_row(bench, i, 7 & ~(4u >> i % 3), aged_row(bench, DAY_MS, i, 10));
        }
        assert_true(mark_ms(bench, 0, "k0") + DAY_MS <= bench->cluster.now.wall_ms);
        seconds(bench, 1);
    }
    seconds(bench, 10);
    assert_int_equal(0, count_differences(bench));
    seconds(bench, 10);
    for (uint32_t node = 0; node < NODES; node++) {
        assert_true(mark_ms(bench, node, "k0") + 11000 >= bench->cluster.now.wall_ms);
        assert_true(oldest_equal_ms(bench, node) + 11000 >= bench->cluster.now.wall_ms);
    }
    stop(bench);
}

/* A3: a node whose clock is a month ahead asks whether its partners are equal to it up to then. No mark rises above the
 * clock of a partner, so that no delete counts as known by all too early. */
static void clock_ahead_raises_no_mark(void **state)
{
    (void)state;
    const uint64_t month_ms = UINT64_C(30) * 86400000;
    struct bench  *bench = start(3);
    seconds(bench, 20);
    for (uint32_t i = 0; i < 100; i++) {
        struct rf_event tick = {.kind = RF_EV_TICK};
        bench->cluster.now.mono_us += 100000;
        bench->cluster.now.wall_ms += month_ms;
        for (uint32_t node = 0; node < NODES; node++) { /* whichever has the smallest id asks */
            step(&bench->cluster, node, &tick);
        }
        bench->cluster.now.wall_ms -= month_ms - 100;
        settle(bench);
    }
    for (uint32_t node = 0; node < NODES; node++) {
        for (uint32_t i = 0; i < rf_control_n_repairs(bench->cluster.controls[node]); i++) {
            struct rf_repair_status pair = rf_control_repair(bench->cluster.controls[node], i);
            assert_true(pair.partner == 0 || pair.oldest_equal_ms <= bench->cluster.now.wall_ms);
        }
    }
    stop(bench);
}

/* More rows than one message takes, by number and by size. */
static void many_and_large_rows(void **state)
{
    (void)state;
    struct bench *bench = start(3);
    seconds(bench, 10);
    for (uint32_t i = 0; i < 9000; i++) {
        write_item(bench, i, 1, 10);
    }
    for (uint32_t i = 9000; i < 9100; i++) {
        write_item(bench, i, 2, 190000);
    }
    seconds(bench, 60);
    assert_int_equal(0, count_differences(bench));
    assert_int_equal(9100, bench->stores[2].n);
    stop(bench);
}

/* S127: a node has missed 16 MB, in ranges that each have less than a message takes. The first batch is too large. After it, the
 * messages are well filled, and the two partners send few rows twice. */
static void a_long_absence_fills_its_messages(void **state)
{
    (void)state;
    struct bench *bench = start(3);
    uint64_t      questions = 0;
    seconds(bench, 10);
    for (uint32_t i = 0; i < 16000; i++) {
        write_item(bench, i, 3, 1000);
    }
    seconds(bench, 60);
    assert_int_equal(0, count_differences(bench));
    for (uint32_t node = 0; node < NODES; node++) {
        struct rf_control_stats stats = rf_control_stats(bench->cluster.controls[node]);
        questions += stats.questions[RF_LEVEL_SPANS] + stats.questions[RF_LEVEL_IDS];
    }
    assert_in_range(questions, 16, 60);
    assert_in_range(bench->stores[2].n_taken, 16000, 24000);
    stop(bench);
}

/* Each message may be lost, and a node may be away: the replicas become equal all the same. */
static void messages_are_lost(void **state)
{
    (void)state;
    struct bench *bench = start(2);
    struct rf_rng rng = {7};
    seconds(bench, 10);
    for (uint32_t i = 0; i < 2000; i++) {
        write_item(bench, i, 1 + i % 7, 10);
    }
    for (uint32_t i = 0; i < 300; i++) {
        if (rf_rng_next(&rng) % 4 == 0) {
            bench->lose = 1 + (uint32_t)(rf_rng_next(&rng) % 12);
        }
        seconds(bench, 1);
    }
    assert_int_equal(0, count_differences(bench));
    stop(bench);
}

/* A node that was away is compared as soon as it answers again, not after the interval. Method: it is away for different times, so
 * that it returns at any point of the interval. */
static void a_returned_node_is_compared_at_once(void **state)
{
    (void)state;
    for (uint32_t i = 0; i < 5; i++) {
        struct bench *bench = start(3);
        seconds(bench, 20 + i);
        struct rf_control *away = bench->cluster.controls[2];
        bench->cluster.controls[2] = NULL;
        for (uint32_t item = 0; item < 100; item++) {
            write_item(bench, item, 3, 10);
        }
        seconds(bench, 20);
        assert_int_not_equal(0, count_differences(bench));
        bench->cluster.controls[2] = away;
        uint32_t took = 0;
        while (count_differences(bench) != 0) {
            seconds(bench, 1);
            took++;
        }
        assert_true(took <= 2);
        stop(bench);
    }
}

static void start_now(struct bench *bench, uint32_t node)
{
    struct rf_control_config config = config_of(node, 2);
    assert_rc_ok(rf_control_new(&config, &bench->cluster.controls[node]));
    struct rf_event event = {.kind = RF_EV_VIEW, .as.view = bench->view};
    step(&bench->cluster, node, &event);
}

/* A node has the 1,000 writes that it missed ten seconds after its start: after seconds, three hours and a day, whether it asks or
 * is asked, and also when a partner starts again at that moment. */
static void any_absence_ends_in_ten_seconds(void **state)
{
    (void)state;
    static const uint64_t absences_ms[] = {0, DAY_MS / 8, DAY_MS};
    for (uint32_t way = 0; way < 12; way++) {
        struct bench *bench = start(3);
        uint32_t      away = way % 2 * 2;
        seconds(bench, 10);
        crash(bench, away);
        for (uint32_t i = 0; i < 1000; i++) {
            if (i == 500) {
                bench->cluster.now.mono_us += absences_ms[way / 4] * 1000;
                bench->cluster.now.wall_ms += absences_ms[way / 4];
                seconds(bench, 15);
            }
            write_item(bench, i, 7 & ~(1u << away), 10);
        }
        if (way / 2 % 2 == 1) {
            crash(bench, 1);
            start_now(bench, 1);
        }
        start_now(bench, away);
        assert_int_equal(0, bench->stores[away].n);
        seconds(bench, 10);
        assert_int_equal(1000, bench->stores[away].n);
        assert_int_equal(0, count_differences(bench));
        stop(bench);
    }
}

/* A node that has just started refuses questions until it has its first view. Without an answer its partners would wait for ten
 * seconds, and then for longer. */
static void a_started_node_refuses_until_it_can_answer(void **state)
{
    (void)state;
    struct bench            *bench = start(3);
    struct rf_control_config config = config_of(2, 2);
    seconds(bench, 20);
    rf_control_free(bench->cluster.controls[2]);
    assert_rc_ok(rf_control_new(&config, &bench->cluster.controls[2]));
    for (uint32_t item = 0; item < 100; item++) {
        write_item(bench, item, 3, 10);
    }
    seconds(bench, 8); /* rows of the last 4 seconds are not compared */
    assert_int_not_equal(0, count_differences(bench));
    struct rf_event event = {.kind = RF_EV_VIEW, .as.view = bench->view};
    step(&bench->cluster, 2, &event);
    seconds(bench, 5);
    assert_int_equal(0, count_differences(bench));
    stop(bench);
}

/* The store may have lost rows. Nothing rebuilds the loss, because its table is not known. */
static void lose_unknown(struct store *store)
{
    store->loss = (struct rf_loss){
        .table = TABLE + 1, .id = 1, .span = {0, UINT64_MAX}, .max_hlc = UINT64_MAX};
}

/* A replica that may have lost rows is equal to nobody, and gives nothing and gets nothing by comparisons. */
static void lost_rows_do_not_count(void **state)
{
    (void)state;
    struct bench *bench = start(3);
    lose_unknown(&bench->stores[1]);
    for (uint32_t i = 0; i < 100; i++) {
        write_item(bench, i, 5, 10);
    }
    seconds(bench, 20);
    assert_int_equal(0, bench->stores[1].n);
    assert_int_equal(0, oldest_equal_ms(bench, 1));
    bench->stores[1].loss.id = 0;
    seconds(bench, 20);
    assert_int_equal(0, count_differences(bench));
    assert_int_not_equal(0, oldest_equal_ms(bench, 1));
    stop(bench);
}

/* D14: a partition that cannot be read does not count as empty. Else its deletes could be purged, although the partners lack them. */
static void unreadable_rows_do_not_count(void **state)
{
    (void)state;
    struct bench *bench = start(3);
    bench->stores[1].unreadable = true;
    seconds(bench, 20);
    assert_int_equal(0, oldest_equal_ms(bench, 1));
    bench->stores[1].unreadable = false;
    seconds(bench, 20);
    assert_int_not_equal(0, oldest_equal_ms(bench, 1));
    stop(bench);
}

/* A node that was equal with nobody for three minutes has the state `behind`, until it has caught up. Method: its store may
 * have lost rows, so that no comparison succeeds. */
static void a_node_is_behind(void **state)
{
    (void)state;
    struct bench            *bench = start(3);
    const struct rf_control *other = bench->cluster.controls[0];
    seconds(bench, 20);
    lose_unknown(&bench->stores[1]);
    seconds(bench, 170);
    assert_int_equal(RF_STORAGE_OK, rf_control_storage(other, 1));
    seconds(bench, 30);
    assert_int_equal(RF_STORAGE_BEHIND, rf_control_storage(other, 1));
    assert_int_equal(RF_STORAGE_BEHIND, rf_control_storage(bench->cluster.controls[2], 1));
    assert_int_equal(RF_STORAGE_OK, rf_control_storage(other, 0));
    assert_int_equal(RF_STORAGE_OK, rf_control_storage(other, 2));
    bench->stores[1].loss.id = 0;
    seconds(bench, 10);
    assert_int_equal(RF_STORAGE_OK, rf_control_storage(other, 1));
    stop(bench);
}

/* A node that has just started for the first time is not behind, although it was never equal with anybody. */
static void a_new_node_is_not_behind(void **state)
{
    (void)state;
    struct bench            *bench = start(3);
    const struct rf_control *other = bench->cluster.controls[0];
    lose_unknown(&bench->stores[1]);
    seconds(bench, 100);
    assert_int_equal(0, oldest_equal_ms(bench, 1));
    assert_int_equal(RF_STORAGE_OK, rf_control_storage(other, 1));
    seconds(bench, 100);
    assert_int_equal(RF_STORAGE_BEHIND, rf_control_storage(other, 1));
    stop(bench);
}

/* The first comparison of a terabyte takes hours. Method: a few ranges cannot be compared, while the others are proven equal. */
static void a_long_first_comparison_leaves_no_node_behind(void **state)
{
    (void)state;
    struct bench *bench = start(3);
    lose_unknown(&bench->stores[1]);
    bench->stores[1].loss.span.last = UINT64_MAX / 4;
    seconds(bench, 400);
    assert_int_equal(0, oldest_equal_ms(bench, 1));
    assert_int_equal(RF_STORAGE_OK, rf_control_storage(bench->cluster.controls[0], 1));
    stop(bench);
}

/* A node that has restarted and caught up gets ranges that it has never compared, as when another node leaves. */
static void new_ranges_leave_no_node_behind(void **state)
{
    (void)state;
    struct bench *bench = start(2);
    seconds(bench, 20);
    start_from(&bench->cluster, 1, 1, 2, bench->cluster.now.mono_us);
    publish_view(bench);
    seconds(bench, 200);
    bench->stores[1].unreadable = true;
    bench->copies = 3;
    publish_view(bench);
    seconds(bench, 30);
    assert_int_equal(RF_STORAGE_OK, rf_control_storage(bench->cluster.controls[0], 1));
    stop(bench);
}

static void command(struct bench *bench, uint32_t node, enum rf_repair_command what,
                    uint64_t interval_us)
{
    struct rf_event event = {.kind = RF_EV_REPAIR,
                             .as.repair = {.command = what, .interval_us = interval_us}};
    step(&bench->cluster, node, &event);
}

/* S131: a node whose comparisons are paused or off neither asks nor gives rows, and refuses at once, so that the others go on
 * with each other. */
static void switched_off(void **state)
{
    (void)state;
    for (uint32_t way = 0; way < 2; way++) {
        struct bench *bench = start(3);
        seconds(bench, 10);
        command(bench, 1, way == 0 ? RF_REPAIR_PAUSE : RF_REPAIR_CONFIGURE, 0);
        for (uint32_t i = 0; i < 100; i++) {
            write_item(bench, i, 1, 10);
        }
        seconds(bench, 14);
        assert_int_equal(100, bench->stores[2].n);
        assert_int_equal(0, bench->stores[1].n);
        command(bench, 1, way == 0 ? RF_REPAIR_RESUME : RF_REPAIR_CONFIGURE, CONTROL_REPAIR_US);
        seconds(bench, 20);
        assert_int_equal(0, count_differences(bench));
        stop(bench);
    }
}

/* An operator's repair proves that replicas are equal up to the command, without a wait for the interval, on whichever node. */
static void a_command_does_not_wait_for_the_interval(void **state)
{
    (void)state;
    struct bench *bench = start(3);
    for (uint32_t node = 0; node < NODES; node++) {
        command(bench, node, RF_REPAIR_CONFIGURE, UINT64_C(3600) * RF_SECOND_US);
    }
    for (uint32_t node = 0; node < NODES; node++) {
        seconds(bench, 100);
        uint64_t began_ms = bench->cluster.now.wall_ms;
        command(bench, node, RF_REPAIR_START, 0);
        seconds(bench, 5);
        assert_true(oldest_equal_ms(bench, node) >= began_ms);
    }
    stop(bench);
}

/* A table with the few partners of placement-copysets is compared while the stores still list its versions, also beside a table with
 * hundreds. Many partners, or many tables, still make rounds longer. */
static void few_partners_are_compared_often(void **state)
{
    (void)state;
    assert_int_equal(15 * RF_SECOND_US, rf_repair_round_us(46, 46, 1));
    assert_int_equal(15 * RF_SECOND_US, rf_repair_round_us(35, 35 + 750, 2));
    assert_int_equal(730 * RF_SECOND_US, rf_repair_round_us(750, 35 + 750, 2));
    assert_int_equal(20 * RF_SECOND_US, rf_repair_round_us(2, 100, 50));
}

/* The error of one partner stays in the status while comparisons with the other one succeed, and ends with its cause. */
static void errors_stay_visible(void **state)
{
    (void)state;
    struct bench            *bench = start(3);
    const struct rf_control *control = bench->cluster.controls[0];
    command(bench, 2, RF_REPAIR_PAUSE, 0);
    seconds(bench, 10);
    for (uint32_t i = 0; i < 30; i++) {
        seconds(bench, 1);
        assert_null(rf_control_repair(control, 0).error);
        assert_non_null(rf_control_repair(control, 1).error);
        assert_non_null(strstr(rf_control_repair_progress(control).error, "paused"));
    }
    command(bench, 2, RF_REPAIR_RESUME, 0);
    seconds(bench, 10);
    assert_string_equal("", rf_control_repair_progress(control).error);
    stop(bench);
}

/* A full comparison finds a row that vanished below the marks. */
static void full_comparison_finds_what_vanished(void **state)
{
    (void)state;
    struct bench *bench = start(3);
    for (uint32_t i = 0; i < 100; i++) {
        write_item(bench, i, 7, 10);
    }
    seconds(bench, 20);
    rf_blob_drop(bench->stores[2].rows[--bench->stores[2].n].blob);
    seconds(bench, 20);
    assert_int_not_equal(0, count_differences(bench));
    for (uint32_t node = 0; node < NODES; node++) {
        struct rf_event event = {.kind = RF_EV_REPAIR,
                                 .as.repair = {.command = RF_REPAIR_FULL, .table = TABLE}};
        step(&bench->cluster, node, &event);
    }
    seconds(bench, 5);
    assert_int_equal(0, count_differences(bench));
    stop(bench);
}

static void pass_ms(struct bench *bench, uint32_t ms)
{
    bench->cluster.now.mono_us += (uint64_t)ms * 1000;
    bench->cluster.now.wall_ms += ms;
    settle(bench);
}

/* Rows travel at 100 KB/s, and nothing is compared without a command. */
static void slow_down(struct bench *bench)
{
    struct rf_event slow = {.kind = RF_EV_REPAIR,
                            .as.repair = {.command = RF_REPAIR_CONFIGURE,
                                          .interval_us = UINT64_C(3600000000),
                                          .bandwidth = 100000}};
    for (uint32_t node = 0; node < NODES; node++) {
        step(&bench->cluster, node, &slow);
    }
    seconds(bench, 10);
}

/* An ordinary comparison that is under way when the command comes does not count as a part of the full one. */
static void full_comparison_amid_an_ordinary_one(void **state)
{
    struct bench      *bench = start(3);
    struct rf_control *control = bench->cluster.controls[0];
    struct rf_event    event = {.kind = RF_EV_REPAIR, .as.repair.command = RF_REPAIR_START};
    (void)state;
    write_item(bench, 0, 7, 10);
    seconds(bench, 20);
    slow_down(bench);
    rf_blob_drop(bench->stores[2].rows[--bench->stores[2].n].blob);
    for (uint32_t i = 1; i < 1000; i++) {
        write_item(bench, i, 3, 2000);
    }
    seconds(bench, 5);
    step(&bench->cluster, 0, &event);
    pass_ms(bench, 200);
    assert_true(control->repair.own.used && bench->stores[2].n != 0);
    event.as.repair.command = RF_REPAIR_FULL;
    step(&bench->cluster, 0, &event);
    for (uint32_t i = 0; i < 1000 && rf_control_repair_progress(control).full; i++) {
        pass_ms(bench, 100);
    }
    assert_false(rf_control_repair_progress(control).full);
    assert_int_equal(0, count_differences(bench));
    stop(bench);
}

/* S132: sums of old rows keep to the bandwidth, where reading counts a quarter. All ranges together take longer than a question may, so
 * they are compared in smaller groups, and no comparison fails. */
static void sums_keep_to_the_bandwidth(void **state)
{
    struct bench      *bench = start(3);
    struct rf_control *control = bench->cluster.controls[0];
    struct rf_event    event = {.kind = RF_EV_REPAIR,
                                .as.repair = {.command = RF_REPAIR_CONFIGURE,
                                              .interval_us = 5000000,
                                              .bandwidth = 1000000}};
    (void)state;
    for (uint32_t i = 0; i < 1000; i++) {
        write_item(bench, i, 7, 10);
    }
    seconds(bench, 20);
    rf_blob_drop(bench->stores[2].rows[--bench->stores[2].n].blob);
    for (uint32_t node = 0; node < NODES; node++) {
        step(&bench->cluster, node, &event);
    }
    bench->row_bytes = 100000; /* so a node reads 40 rows a second */
    event.as.repair.command = RF_REPAIR_FULL;
    step(&bench->cluster, 0, &event);
    uint32_t before = bench->stores[0].n_rows_scanned;
    for (uint32_t tenths = 1; rf_control_repair_progress(control).full; tenths++) {
        pass_ms(bench, 100);
        assert_in_range(tenths, 1, 4000);
        assert_true(tenths > 30 || bench->stores[0].n_rows_scanned - before <= 4 * tenths + 22);
        assert_string_equal("", rf_control_repair_progress(control).error);
    }
    assert_int_equal(0, count_differences(bench));
    assert_true(control->repair.pairs[0].group < control->repair.pairs[0].status.ranges);
    stop(bench);
}

/* One range of a very large table takes longer to read than any fixed timeout. */
static void slow_ranges_are_compared_in_the_end(void **state)
{
    struct bench   *bench = start(3);
    struct rf_event event = {.kind = RF_EV_REPAIR, .as.repair.command = RF_REPAIR_FULL};
    (void)state;
    write_item(bench, 0, 7, 10);
    seconds(bench, 20);
    bench->slow_us = 50000000;
    step(&bench->cluster, 0, &event);
    for (uint32_t i = 0; rf_control_repair_progress(bench->cluster.controls[0]).full; i++) {
        assert_in_range(i, 0, 3600);
        pass_ms(bench, 1000);
    }
    pass_ms(bench, 60000);
    stop(bench);
}

/* S127: some ranges have lost rows, so their marks stay the lowest. The others get old during an absence, and are repaired all the same. */
static void lost_ranges_hold_up_no_others(void **state)
{
    struct bench *bench = start(3);
    struct store *store = &bench->stores[1];
    (void)state;
    seconds(bench, 10);
    lose_unknown(store);
    store->loss.span.last = UINT64_MAX / 2;
    seconds(bench, 300);
    crash(bench, 1);
    for (uint32_t i = 0; i < 1000; i++) {
        write_item(bench, i, 5, 10);
    }
    seconds(bench, 120);
    start_now(bench, 1);
    seconds(bench, 60);
    assert_in_range(store->n, 400, 600);
    stop(bench);
}

/* S132: sums of ranges with lost rows prove nothing. They use a small part of the bandwidth, which the rebuild needs. */
static void lost_ranges_are_seldom_read(void **state)
{
    struct bench   *bench = start(3);
    struct rf_event event = {.kind = RF_EV_REPAIR,
                             .as.repair = {.command = RF_REPAIR_CONFIGURE,
                                           .interval_us = 5000000,
                                           .bandwidth = 1000000}};
    (void)state;
    lose_unknown(&bench->stores[1]);
    for (uint32_t i = 0; i < 1000; i++) {
        write_item(bench, i, 7, 10);
    }
    seconds(bench, 20);
    for (uint32_t node = 0; node < NODES; node++) {
        step(&bench->cluster, node, &event);
    }
    bench->row_bytes = 100000; /* so a node may read 4 rows in 100 ms */
    bench->stores[1].n_rows_scanned = 0;
    for (uint32_t i = 0; i < 6000; i++) {
        pass_ms(bench, 100);
    }
    assert_in_range(bench->stores[1].n_rows_scanned, 1, 6000 * 4 / 4);
    stop(bench);
}

/* S131: a pause also ends the comparison that is under way, and is no error. */
static void a_pause_acts_at_once(void **state)
{
    struct bench *bench = start(3);
    (void)state;
    seconds(bench, 10);
    slow_down(bench);
    for (uint32_t i = 0; i < 3000; i++) {
        write_item(bench, i, 3, 2000);
    }
    seconds(bench, 5);
    command(bench, 0, RF_REPAIR_START, 0);
    pass_ms(bench, 200);
    assert_true(bench->cluster.controls[0]->repair.own.used);
    command(bench, 0, RF_REPAIR_PAUSE, 0);
    uint32_t n = bench->stores[2].n;
    seconds(bench, 100);
    assert_int_equal(n, bench->stores[2].n);
    assert_string_equal("", rf_control_repair_progress(bench->cluster.controls[0]).error);
    command(bench, 0, RF_REPAIR_RESUME, 0);
    seconds(bench, 200);
    assert_int_equal(0, count_differences(bench));
    stop(bench);
}

/* Only one partner has a backlog. The node that got the command counts as equal with the other one only when that has the
 * backlog, too. @param holder the partner's bit */
static void assert_backlog_reaches_all(uint32_t holder)
{
    struct bench   *bench = start(3);
    struct rf_event event = {.kind = RF_EV_REPAIR, .as.repair.command = RF_REPAIR_START};
    seconds(bench, 10);
    slow_down(bench);
    uint64_t began_ms = bench->cluster.now.wall_ms + 1000;
    seconds(bench, 1);
    step(&bench->cluster, 0, &event);
    pass_ms(bench, 100);
    for (uint32_t i = 0; i < 1000; i++) {
        write_row(bench, i, holder, aged_row(bench, 1000, i, 2000));
    }
    for (uint32_t i = 0; i < 2000 && oldest_equal_ms(bench, 0) < began_ms; i++) {
        pass_ms(bench, 100);
    }
    assert_true(oldest_equal_ms(bench, 0) >= began_ms);
    assert_int_equal(0, count_differences(bench));
    stop(bench);
}

/* Whichever partner is compared first. */
static void a_command_ends_when_all_have_the_rows(void **state)
{
    (void)state;
    assert_backlog_reaches_all(2);
    assert_backlog_reaches_all(4);
}

/* A full comparison that takes long has an estimate of the time that is left. Method: both partners have lost their
 * rows, which travel slowly, first to one and then to the other. */
static void time_left(void **state)
{
    (void)state;
    struct bench      *bench = start(3);
    struct rf_control *control = bench->cluster.controls[0];
    struct rf_event    slow = {.kind = RF_EV_REPAIR,
                               .as.repair = {.command = RF_REPAIR_CONFIGURE,
                                             .interval_us = CONTROL_REPAIR_US,
                                             .bandwidth = 100000}};
    struct rf_event    full = {.kind = RF_EV_REPAIR, .as.repair.command = RF_REPAIR_FULL};
    for (uint32_t i = 0; i < 1000; i++) {
        write_item(bench, i, 7, 2000);
    }
    seconds(bench, 20);
    for (uint32_t node = 1; node < 3; node++) {
        while (bench->stores[node].n != 0) {
            rf_blob_drop(bench->stores[node].rows[--bench->stores[node].n].blob);
        }
    }
    assert_int_equal(0, rf_control_repair_progress(control).eta_ms);
    for (uint32_t node = 0; node < 3; node++) {
        step(&bench->cluster, node, &slow);
    }
    step(&bench->cluster, 0, &full);
    assert_int_equal(0, rf_control_repair_progress(control).done);
    assert_int_equal(0, rf_control_repair_progress(control).eta_ms); /* not known yet */
    for (uint32_t i = 0; i < 10000 && rf_control_repair_progress(control).done == 0; i++) {
        pass_ms(bench, 10);
    }
    assert_true(rf_control_repair_progress(control).full);
    assert_in_range(rf_control_repair_progress(control).eta_ms, 1000, 100000);
    seconds(bench, 60);
    assert_int_equal(0, count_differences(bench));
    assert_int_equal(0, rf_control_repair_progress(control).eta_ms);
    stop(bench);
}

/* Wrong, damaged and hostile questions change nothing and stop nobody. */
static void hostile_questions(void **state)
{
    (void)state;
    struct bench *bench = start(3);
    struct rf_rng rng = {3};
    for (uint32_t i = 0; i < 300; i++) {
        write_item(bench, i, 7, 10);
    }
    seconds(bench, 10);
    for (uint32_t i = 0; i < 3000; i++) {
        uint8_t                bytes[64];
        struct rf_buf          buf = {0};
        struct rf_compare_body body = {
            .kind = (uint8_t)(1 + rf_rng_next(&rng) % 6),
            .table = TABLE,
            .digest = rf_control_n_repairs(bench->cluster.controls[0]),
            .window = {rf_rng_next(&rng) >> (rf_rng_next(&rng) % 64), UINT64_MAX >> (i % 3)},
        };
        for (size_t b = 0; b < sizeof(bytes); b++) {
            bytes[b] = (uint8_t)(rf_rng_next(&rng) >> (i % 4 * 20));
        }
        body.spans = rf_slice(bytes, rf_rng_next(&rng) % 4 * 16);
        body.sums = rf_slice(bytes, rf_rng_next(&rng) % 4 * 16);
        body.ids = rf_slice(bytes, rf_rng_next(&rng) % 3 * 20);
        body.places = rf_slice(bytes, rf_rng_next(&rng) % 4 * 4);
        body.rows = rf_slice(bytes, rf_rng_next(&rng) % 60);
        rf_compare_body_encode(&buf, &body);
        rf_buf_append_slice(&buf, body.rows);
        if (i % 5 == 0) {
            buf.data[rf_rng_next(&rng) % buf.size] ^= (uint8_t)(1u << (i % 8));
        }
        static const enum rf_message_kind kinds[] = {RF_MSG_COMPARE, RF_MSG_ROWS,
                                                     RF_MSG_COMPARE_ACK, RF_MSG_ROWS_ACK};
        struct rf_event                   event = {.kind = RF_EV_MESSAGE};
        event.as.message.kind = kinds[i % 4];
        event.as.message.row.blob = rf_blob_copy(rf_buf_slice(&buf));
        event.as.message.body = rf_slice(event.as.message.row.blob->data, buf.size);
        event.as.message.request_id =
            i % 2 == 0 ? 0x1ff : bench->cluster.controls[0]->repair.own.request_id;
        set_sender(&event, 1 + i % 2);
        step(&bench->cluster, 0, &event);
        settle(bench);
        rf_event_drop(&event);
        rf_buf_fini(&buf);
    }
    seconds(bench, 30);
    assert_int_equal(0, count_differences(bench));
    assert_int_equal(300, bench->stores[0].n);
    stop(bench);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(missed_rows_arrive),
        cmocka_unit_test(many_tables),
        cmocka_unit_test(other_tables_keep_their_ranges),
        cmocka_unit_test(lost_completions_stop_no_comparison),
        cmocka_unit_test(held_up_rows_bring_nothing_back),
        cmocka_unit_test(equal_replicas_send_nothing),
        cmocka_unit_test(overwritten_keys_do_not_stop_marks),
        cmocka_unit_test(a_hot_key_fills_a_list),
        cmocka_unit_test(a_loss_begins_and_ends_within_a_comparison),
        cmocka_unit_test(late_rows_are_found),
        cmocka_unit_test(clock_ahead_raises_no_mark),
        cmocka_unit_test(many_and_large_rows),
        cmocka_unit_test(a_long_absence_fills_its_messages),
        cmocka_unit_test(messages_are_lost),
        cmocka_unit_test(a_returned_node_is_compared_at_once),
        cmocka_unit_test(a_started_node_refuses_until_it_can_answer),
        cmocka_unit_test(lost_rows_do_not_count),
        cmocka_unit_test(unreadable_rows_do_not_count),
        cmocka_unit_test(a_node_is_behind),
        cmocka_unit_test(a_new_node_is_not_behind),
        cmocka_unit_test(a_long_first_comparison_leaves_no_node_behind),
        cmocka_unit_test(new_ranges_leave_no_node_behind),
        cmocka_unit_test(switched_off),
        cmocka_unit_test(full_comparison_finds_what_vanished),
        cmocka_unit_test(full_comparison_amid_an_ordinary_one),
        cmocka_unit_test(sums_keep_to_the_bandwidth),
        cmocka_unit_test(lost_ranges_hold_up_no_others),
        cmocka_unit_test(lost_ranges_are_seldom_read),
        cmocka_unit_test(a_pause_acts_at_once),
        cmocka_unit_test(a_command_ends_when_all_have_the_rows),
        cmocka_unit_test(time_left),
        cmocka_unit_test(overwrites_and_expiries_cost_nothing),
        cmocka_unit_test(a_stream_of_old_writes),
        cmocka_unit_test(any_absence_ends_in_ten_seconds),
        cmocka_unit_test(a_command_does_not_wait_for_the_interval),
        cmocka_unit_test(few_partners_are_compared_often),
        cmocka_unit_test(slow_ranges_are_compared_in_the_end),
        cmocka_unit_test(errors_stay_visible),
        cmocka_unit_test(hostile_questions),
    };
    return cmocka_run_group_tests_name("repair", tests, NULL, NULL);
}
