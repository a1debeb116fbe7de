/* Rows that a replica has lost come back from the other owners (core/control/streaming/README.md, rules L1 to L5). */
#include "repair_util.h"

#define ITEMS 6000u

/* All rows are there again without a read, and other partitions are not touched. With two and three copies, with and without
 * siblings. */
static void lost_partition(void **state)
{
    (void)state;
    for (uint8_t way = 0; way < 4; way++) {
        struct bench *bench = start_table(2 + way % 2, way >= 2);
        for (uint32_t i = 0; i < ITEMS; i++) {
            write_item(bench, i, 7, 10);
        }
        seconds(bench, 20);
        lose_partition(bench, 1, 2);
        assert_int_not_equal(0, count_differences(bench));
        seconds(bench, 30);
        assert_int_equal(0, bench->stores[1].loss.id);
        assert_int_equal(0, count_differences(bench));
        struct rf_rebuild_status status = rf_control_rebuild(bench->cluster.controls[1]);
        assert_int_equal(1, status.rebuilt);
        assert_int_equal(0, status.replaced);
        assert_null(status.why);
        stop(bench);
    }
}

static void start_again(struct bench *bench, uint32_t node, uint64_t generation)
{
    struct rf_control_config config = config_after(&bench->cluster, node, generation);
    assert_rc_ok(rf_control_new(&config, &bench->cluster.controls[node]));
    seconds(bench, 3);
    struct rf_event event = {.kind = RF_EV_VIEW, .as.view = bench->view};
    step(&bench->cluster, node, &event);
}

static void command_for(struct bench *bench, enum rf_repair_command command, uint64_t table)
{
    for (uint32_t i = 0; i < NODES; i++) {
        struct rf_event event = {.kind = RF_EV_REPAIR,
                                 .as.repair = {.command = command, .table = table}};
        if (bench->cluster.controls[i] != NULL) {
            step(&bench->cluster, i, &event);
        }
    }
}

static void command(struct bench *bench, enum rf_repair_command command)
{
    command_for(bench, command, 0);
}

/* Each item is on node 1, which loses its disk, and on one other node. Comparisons are paused, so that only the rebuild moves
 * rows. */
static void assert_all_come_back(bool writes_all)
{
    struct bench *bench = start(3);
    bench->writes_all = writes_all;
    publish_view(bench);
    command(bench, RF_REPAIR_PAUSE);
    for (uint32_t i = 0; i < 1000; i++) {
        write_item(bench, i, i % 2 == 0 ? 3 : 6, 10);
    }
    uint32_t n = bench->stores[1].n;
    seconds(bench, 10);
    lose_partition(bench, 1, 0);
    assert_in_range(bench->stores[1].n, 1, n - 1);
    seconds(bench, 30);
    assert_int_equal(0, bench->stores[1].loss.id);
    assert_int_equal(n, bench->stores[1].n);
    stop(bench);
}

/* L3: the row that was acknowledged by node 1 and one other node comes back, whichever that is, although the third one
 * has missed it. Where all three must acknowledge, a strong read may have shown a row that only two have. */
static void copies_from_enough_partners(void **state)
{
    (void)state;
    assert_all_come_back(false);
    assert_all_come_back(true);
}

/* L5: a replica has acknowledged writes and lost them, while they are still under way to the others. Its rebuild waits for
 * them. Method: they arrive two seconds after the loss was found. Comparisons are paused. */
static void waits_for_writes_under_way(void **state)
{
    (void)state;
    struct bench  *bench = start(3);
    struct rf_time sent = bench->cluster.now;
    command(bench, RF_REPAIR_PAUSE);
    for (uint32_t i = 0; i < 1000; i++) {
        write_item(bench, i, 2, 10);
    }
    lose_partition(bench, 1, 0);
    for (uint32_t i = 0; i < 10 && rf_control_rebuild(bench->cluster.controls[1]).losses == 0;
         i++) {
        seconds(bench, 1);
    }
    seconds(bench, 2);
    struct rf_time now = bench->cluster.now;
    bench->cluster.now = sent; /* the versions of the lost rows */
    for (uint32_t i = 0; i < 1000; i++) {
        write_item(bench, i, 5, 10);
    }
    bench->cluster.now = now;
    seconds(bench, 30);
    assert_int_equal(0, bench->stores[1].loss.id);
    assert_int_equal(1000, bench->stores[1].n);
    stop(bench);
}

/* L4: nothing is copied before all partners have forgotten their marks. While one is down, the rebuild waits for it, and names it.
 * When it is back, or an operator accepts the loss of this table, the rebuild ends. */
static void waits_for_partners(void **state)
{
    (void)state;
    for (unsigned accepts = 0; accepts < 2; accepts++) {
        struct bench *bench = start(3);
        for (uint32_t i = 0; i < 1000; i++) {
            write_item(bench, i, 7, 10);
        }
        uint32_t n = bench->stores[1].n;
        crash(bench, 2);
        seconds(bench, 20);
        lose_partition(bench, 1, 0);
        seconds(bench, 60);
        struct rf_rebuild_status status = rf_control_rebuild(bench->cluster.controls[1]);
        assert_int_equal(1, status.losses);
        assert_int_equal(node_id(2), status.waits_for);
        assert_non_null(status.why);
        assert_in_range(bench->stores[1].n, 1, n - 1);
        if (accepts != 0) {
            command_for(bench, RF_REPAIR_ACCEPT_LOSS, TABLE + 1);
            seconds(bench, 30);
            assert_int_not_equal(0, bench->stores[1].loss.id);
            command_for(bench, RF_REPAIR_ACCEPT_LOSS, TABLE);
        } else {
            start_again(bench, 2, 2);
        }
        seconds(bench, 30);
        assert_int_equal(0, bench->stores[1].loss.id);
        assert_int_equal(n, bench->stores[1].n);
        stop(bench);
    }
}

/* An operator accepts that rows are lost, but the partners only refuse for a while. They are asked again, and nothing is lost. */
static void live_partners_are_asked_again(void **state)
{
    (void)state;
    struct bench *bench = start(3);
    for (uint32_t i = 0; i < 1000; i++) {
        write_item(bench, i, 7, 10);
    }
    uint32_t n = bench->stores[1].n;
    seconds(bench, 20);
    for (uint32_t turn = 0; turn < 2; turn++) {
        bench->stores[0].layout = bench->stores[2].layout =
            turn == 0 ? 77 : 0; /* 77: they refuse */
        if (turn == 0) {
            lose_partition(bench, 1, 0);
        }
        seconds(bench, 30);
        command(bench, RF_REPAIR_ACCEPT_LOSS);
        seconds(bench, 30);
        assert_int_equal(turn == 0, bench->stores[1].loss.id != 0);
    }
    assert_int_equal(n, bench->stores[1].n);
    stop(bench);
}

/* L2: rows that no partner has were deleted when they are older than tombstone_grace: all partners have forgotten the
 * delete. Younger ones stay, and so do those that are newer than all lost rows. */
static void assert_deleted_rows_stay_deleted(bool siblings)
{
    struct bench *bench = start_table(3, siblings);
    command(bench, RF_REPAIR_PAUSE);
    write_item(bench, 1, 2, 100000); /* more than one answer of the store has */
    write_item(bench, 2, 2, 100000);
    write_item(bench, 3, 2, 100000);
    for (uint32_t i = 100; i < 110; i++) {
        write_item(bench, i, 2, 199999);
    }
    write_item(bench, 4, 7, 10);
    write_item(bench, 7, 7, 10); /* of this one the partners have an older version */
    seconds(bench, 1);
    write_item(bench, 7, 2, 10);
    uint64_t limit = rf_hlc_make(bench->cluster.now.wall_ms, UINT16_MAX);
    seconds(bench, 1);
    write_item(bench, 5, 2, 10);
    bench->cluster.now.wall_ms += GRACE_MS;
    write_item(bench, 6, 2, 10);
    for (uint32_t p = 0; p < CONTROL_PARTITIONS; p++) {
        bench->stores[1].loss_partition = p;
        bench->stores[1].loss = (struct rf_loss){
            .table = TABLE, .id = 3 + p, .span = {0, UINT64_MAX}, .max_hlc = limit};
        seconds(bench, 30);
        assert_int_equal(0, bench->stores[1].loss.id);
    }
    assert_int_equal(13, rf_control_rebuild(bench->cluster.controls[1]).replaced);
    assert_int_equal(0, count_values(find(bench, 1, "k1")));
    assert_int_equal(0, count_values(find(bench, 1, "k105")));
    static const char *const kept[] = {"k4", "k5", "k6", "k7"};
    for (uint32_t i = 0; i < 4; i++) {
        assert_int_equal(siblings ? RF_ROW_SET : 0, find(bench, 1, kept[i])->flags);
        assert_int_equal(1, count_values(find(bench, 1, kept[i])));
    }
    assert_null(find(bench, 0, "k1"));
    stop(bench);
}

static void deleted_rows_stay_deleted(void **state)
{
    (void)state;
    assert_deleted_rows_stay_deleted(false);
    assert_deleted_rows_stay_deleted(true);
}

/* The node finds a loss of any rows in each partition, and is whole again afterwards. */
static void rebuild_all_partitions(struct bench *bench, uint32_t node, uint64_t first_id)
{
    for (uint32_t p = 0; p < CONTROL_PARTITIONS; p++) {
        bench->stores[node].loss_partition = p;
        bench->stores[node].loss = (struct rf_loss){
            .table = TABLE, .id = first_id + p, .span = {0, UINT64_MAX}, .max_hlc = UINT64_MAX};
        seconds(bench, 30);
        assert_int_equal(0, bench->stores[node].loss.id);
    }
}

/* A replica that has accepted a loss is no witness of a delete. Node 0 accepts one while node 2 is down. Node 1 learns that only from
 * its partners, and keeps an old row that they lack. When all have been equal again, absence is proof of a delete as before. */
static void an_accepted_loss_is_no_witness(void **state)
{
    (void)state;
    struct bench   *bench = start(3);
    struct rf_event accept = {.kind = RF_EV_REPAIR, .as.repair.command = RF_REPAIR_ACCEPT_LOSS};
    command(bench, RF_REPAIR_PAUSE);
    write_item(bench, 1, 2, 10);
    bench->cluster.now.wall_ms += GRACE_MS;
    crash(bench, 2);
    seconds(bench, 20);
    uint32_t partition = (uint32_t)(token_of(bench, rf_slice_str("k1")) % CONTROL_PARTITIONS);
    lose_partition(bench, 0,
                   (partition + 1) % CONTROL_PARTITIONS); /* so it does not copy the row */
    seconds(bench, 20);
    step(&bench->cluster, 0, &accept);
    seconds(bench, 30);
    assert_int_equal(0, bench->stores[0].loss.id);
    start_again(bench, 2, 2);
    command(bench, RF_REPAIR_PAUSE);
    assert_true(find(bench, 0, "k1") == NULL && find(bench, 2, "k1") == NULL);

    rebuild_all_partitions(bench, 1, 10);
    assert_int_equal(1, count_values(find(bench, 1, "k1")));
    assert_int_equal(0, rf_control_stats(bench->cluster.controls[1]).rows_forgotten);
    command(bench, RF_REPAIR_RESUME);
    seconds(bench, 60);
    assert_int_equal(1, count_values(find(bench, 0, "k1")));
    assert_int_equal(1, count_values(find(bench, 2, "k1")));

    command(bench, RF_REPAIR_PAUSE);
    write_item(bench, 2, 2, 10);
    bench->cluster.now.wall_ms += GRACE_MS;
    rebuild_all_partitions(bench, 1, 20);
    assert_int_equal(1, count_values(find(bench, 1, "k1")));
    assert_int_equal(0, count_values(find(bench, 1, "k2")));
    assert_int_equal(1, rf_control_stats(bench->cluster.controls[1]).rows_forgotten);
    stop(bench);
}

/* All replicas lose a volatile engine's rows, and go on by themselves. They still witness the deletes that they have purged. */
static void a_volatile_loss_leaves_witnesses(void **state)
{
    (void)state;
    struct bench *bench = start(3);
    command(bench, RF_REPAIR_PAUSE);
    write_item(bench, 1, 2, 10);
    bench->cluster.now.wall_ms += GRACE_MS;
    uint32_t partition = (uint32_t)(token_of(bench, rf_slice_str("k1")) % CONTROL_PARTITIONS);
    for (uint32_t node = 0; node < 3; node++) {
        lose_partition(bench, node, (partition + 1) % CONTROL_PARTITIONS);
        bench->stores[node].loss.of_volatile = true;
    }
    seconds(bench, 60);
    for (uint32_t node = 0; node < 3; node++) {
        assert_int_equal(0, bench->stores[node].loss.id);
    }
    rebuild_all_partitions(bench, 1, 10);
    assert_int_equal(0, count_values(find(bench, 1, "k1")));
    stop(bench);
}

/* L2: a row that was young when the first partner was asked stays, however long the copy takes. It may have reached that partner after
 * its answer. Method: the bandwidth delays the question to the second partner, and tombstone_grace passes meanwhile. */
static void a_slow_copy_keeps_young_rows(void **state)
{
    (void)state;
    struct bench         *bench = start(3);
    const struct rf_copy *copy = &bench->cluster.controls[1]->rebuild.copy;
    struct rf_event       slow = {.kind = RF_EV_REPAIR,
                                  .as.repair = {.command = RF_REPAIR_CONFIGURE, .bandwidth = 4000}};
    command(bench, RF_REPAIR_PAUSE);
    step(&bench->cluster, 1, &slow);
    for (uint32_t i = 0; i < 400; i++) {
        write_item(bench, i, i % 2 == 0 ? 7 : 2, 400); /* a partition fits into one message */
    }
    lose_partition(bench, 1, 0);
    for (uint32_t i = 0; i < 300 && copy->gave == 0; i++) {
        bench->cluster.now.mono_us += 100000;
        bench->cluster.now.wall_ms += 100;
        settle(bench);
    }
    assert_true(copy->busy && copy->gave == 1 && copy->forgotten.left.size != 0);
    bench->cluster.now.wall_ms += GRACE_MS;
    for (uint32_t i = 0; i < 30 && copy->gave == 1; i++) {
        seconds(bench, 1);
    }
    assert_int_equal(0, bench->stores[1].loss.id);
    assert_int_equal(0, rf_control_rebuild(bench->cluster.controls[1]).replaced);
    stop(bench);
}

/* S132: with a limited bandwidth, rows come in small messages. Rows that clients have written meanwhile are not visited again for each
 * of them. */
static void a_paced_copy_takes_small_steps(void **state)
{
    (void)state;
    struct bench   *bench = start(3);
    struct store   *store = &bench->stores[1];
    struct rf_event slow = {.kind = RF_EV_REPAIR,
                            .as.repair = {.command = RF_REPAIR_CONFIGURE, .bandwidth = 4000000}};
    command(bench, RF_REPAIR_PAUSE);
    for (uint32_t node = 0; node < NODES; node++) {
        step(&bench->cluster, node, &slow);
    }
    for (uint32_t i = 0; i < 8000; i++) {
        write_item(bench, i, 7, 8000);
    }
    lose_partition(bench, 1, 3);
    for (uint32_t i = 8000; i < 16000; i++) {
        write_item(bench, i, 7, 10);
    }
    uint32_t largest = 0;
    store->n_rows_scanned = 0;
    for (uint32_t i = 0; i < 6000 && store->loss.id != 0; i++) {
        uint32_t before = store->n;
        bench->cluster.now.mono_us += 10000;
        bench->cluster.now.wall_ms += 10;
        settle(bench);
        largest = store->n - before > largest ? store->n - before : largest;
    }
    assert_int_equal(16000, store->n);
    assert_in_range(largest, 1, 16);
    assert_in_range(store->n_rows_scanned, 1, 20000);
    stop(bench);
}

/* The replica has taken a few more writes than one question can list, so its first chunk covers most of the partition. Its partners
 * would need longer than any timeout to add up all their rows there, as with 60 GB in a partition. */
static void a_few_own_rows_do_not_stall_a_large_copy(void **state)
{
    (void)state;
    struct bench *bench = start(3);
    command(bench, RF_REPAIR_PAUSE);
    for (uint32_t node = 0; node < NODES; node++) {
        bench->cluster.controls[node]->config.message_ids = 16;
        bench->cluster.controls[node]->config.message_bytes = 1000;
    }
    lose_partition(bench, 1, 3);
    for (uint32_t i = 0; i < 6000; i++) {
        write_item(bench, i, i < 100 ? 7 : 5, 10);
    }
    bench->row_bytes = 1 << 20;
    bench->sum_row_us = 250000;
    for (uint32_t i = 0; bench->stores[1].loss.id != 0; i++) {
        assert_in_range(i, 0, 1800);
        seconds(bench, 1);
    }
    assert_in_range(bench->stores[1].n, 1400, 1700);
    stop(bench);
}

/* A rebuild has waited for a partner. While its rows come, the status has their progress and the time left, not the former reason. */
static void a_running_rebuild_shows_its_progress(void **state)
{
    (void)state;
    struct bench   *bench = start(3);
    struct rf_event slow = {.kind = RF_EV_REPAIR,
                            .as.repair = {.command = RF_REPAIR_CONFIGURE, .bandwidth = 100000}};
    step(&bench->cluster, 1, &slow);
    for (uint32_t i = 0; i < 8000; i++) {
        write_item(bench, i, 7, 4000);
    }
    crash(bench, 2);
    seconds(bench, 20);
    lose_partition(bench, 1, 3);
    seconds(bench, 20);
    assert_non_null(rf_control_rebuild(bench->cluster.controls[1]).why);
    start_again(bench, 2, 2);
    struct rf_rebuild_status status = {0};
    for (uint32_t i = 0; i < 300 && status.percent < 50; i++) {
        seconds(bench, 1);
        status = rf_control_rebuild(bench->cluster.controls[1]);
    }
    assert_true(status.copying && status.percent < 70 && status.bytes != 0);
    assert_true(status.why == NULL && status.waits_for == 0);
    uint64_t half_ms = bench->cluster.now.wall_ms;
    for (uint32_t i = 0; i < 300 && bench->stores[1].loss.id != 0; i++) {
        seconds(bench, 1);
    }
    assert_in_range(bench->cluster.now.wall_ms - half_ms, status.eta_ms / 2, status.eta_ms * 2);
    stop(bench);
}

/* S132: a partner that only adds up its rows reads as much as the one that gives them. So the bandwidth of each limits the copy. */
static void each_partner_sets_the_pace(void **state)
{
    (void)state;
    for (uint32_t limited = 0; limited < NODES; limited += 2) {
        struct bench   *bench = start(3);
        struct rf_event slow = {.kind = RF_EV_REPAIR,
                                .as.repair = {.command = RF_REPAIR_CONFIGURE, .bandwidth = 20000}};
        command(bench, RF_REPAIR_PAUSE);
        step(&bench->cluster, limited, &slow);
        for (uint32_t i = 0; i < 8000; i++) {
            write_item(bench, i, 7, 8000);
        }
        lose_partition(bench, 1, 3);
        uint32_t took_s = 0;
        for (; took_s < 1000 && bench->stores[1].loss.id != 0; took_s++) {
            seconds(bench, 1);
        }
        uint64_t bytes = rf_control_stats(bench->cluster.controls[1]).paced_bytes;
        assert_int_equal(8000, bench->stores[1].n);
        assert_int_equal(bytes, rf_control_stats(bench->cluster.controls[limited]).paced_bytes);
        assert_true(took_s >= 20);
        stop(bench);
    }
}

/* Both partners send about half of the rows of one partition, and no row travels twice. */
static void partners_share_the_sending(void **state)
{
    (void)state;
    struct bench *bench = start(3);
    command(bench, RF_REPAIR_PAUSE);
    for (uint32_t i = 0; i < 8000; i++) {
        write_item(bench, i, 7, 8000);
    }
    lose_partition(bench, 1, 3);
    uint64_t missing = (uint64_t)(8000 - bench->stores[1].n) * 8000;
    seconds(bench, 30);
    assert_int_equal(8000, bench->stores[1].n);
    for (uint32_t partner = 0; partner < NODES; partner += 2) {
        assert_in_range(rf_control_stats(bench->cluster.controls[partner]).compare_bytes_sent,
                        missing * 4 / 10, missing * 6 / 10);
    }
    stop(bench);
}

/* A crash of either side amid a rebuild costs only time. */
static void crashes_amid_a_rebuild(void **state)
{
    (void)state;
    for (uint32_t who = 0; who < 2; who++) {
        struct bench *bench = start(3);
        for (uint32_t i = 0; i < ITEMS; i++) {
            write_item(bench, i, 7, 2000);
        }
        uint32_t        n = bench->stores[1].n;
        struct rf_event slow = {.kind = RF_EV_REPAIR,
                                .as.repair = {.command = RF_REPAIR_CONFIGURE,
                                              .interval_us = CONTROL_REPAIR_US,
                                              .bandwidth = 1000000}};
        step(&bench->cluster, 1, &slow);
        seconds(bench, 10);
        lose_partition(bench, 1, 3);
        uint32_t before = bench->stores[1].n;
        for (uint32_t i = 0; i < 3000 && bench->stores[1].n == before; i++) {
            bench->cluster.now.mono_us += 10000;
            bench->cluster.now.wall_ms += 10;
            settle(bench);
        }
        assert_in_range(bench->stores[1].n, before + 1, n - 1);
        crash(bench, who);
        seconds(bench, 2);
        assert_int_not_equal(0, bench->stores[1].loss.id);
        start_again(bench, who, 2);
        seconds(bench, 60);
        assert_int_equal(0, bench->stores[1].loss.id);
        assert_int_equal(n, bench->stores[1].n);
        stop(bench);
    }
}

/* Returns how many copies end two losses; each begins by forgetting marks. If both are due, `second` has its turn first.
 * @param late `second` is found after the other one */
static uint32_t copies_for(struct rf_span span, uint64_t max_hlc, bool late)
{
    struct bench *bench = start(3);
    struct store *store = &bench->stores[1];
    seconds(bench, 10);
    store->n_forgets = 0;
    store->loss = (struct rf_loss){.table = TABLE, .id = 7, .span = {100, 200}, .max_hlc = 50};
    while (late && rf_control_rebuild(bench->cluster.controls[1]).losses == 0) {
        seconds(bench, 1);
    }
    store->second = (struct rf_loss){.table = TABLE, .id = 8, .span = span, .max_hlc = max_hlc};
    seconds(bench, 30);
    assert_int_equal(0, store->loss.id + store->second.id);
    assert_int_equal(2, rf_control_rebuild(bench->cluster.controls[1]).rebuilt);
    uint32_t n = store->n_forgets;
    stop(bench);
    return n;
}

static void one_copy_ends_the_losses_that_it_covers(void **state)
{
    (void)state;
    assert_int_equal(1, copies_for((struct rf_span){100, 200}, 50, false));
    assert_int_equal(2, copies_for((struct rf_span){101, 200}, 50, false));
    assert_int_equal(2, copies_for((struct rf_span){100, 199}, 50, false));
    assert_int_equal(2, copies_for((struct rf_span){100, 200}, 49, false));
    assert_int_equal(2, copies_for((struct rf_span){100, 200}, 50, true)); /* L5 */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(lost_partition),
        cmocka_unit_test(copies_from_enough_partners),
        cmocka_unit_test(waits_for_writes_under_way),
        cmocka_unit_test(waits_for_partners),
        cmocka_unit_test(a_running_rebuild_shows_its_progress),
        cmocka_unit_test(live_partners_are_asked_again),
        cmocka_unit_test(deleted_rows_stay_deleted),
        cmocka_unit_test(an_accepted_loss_is_no_witness),
        cmocka_unit_test(a_volatile_loss_leaves_witnesses),
        cmocka_unit_test(a_slow_copy_keeps_young_rows),
        cmocka_unit_test(a_paced_copy_takes_small_steps),
        cmocka_unit_test(a_few_own_rows_do_not_stall_a_large_copy),
        cmocka_unit_test(each_partner_sets_the_pace),
        cmocka_unit_test(partners_share_the_sending),
        cmocka_unit_test(one_copy_ends_the_losses_that_it_covers),
        cmocka_unit_test(crashes_amid_a_rebuild),
    };
    return cmocka_run_group_tests_name("rebuild", tests, NULL, NULL);
}
