/* Rows of a comparison that the network holds up (rule A5 of core/control/repair/README.md). Their session is still open when they
 * arrive, but a second session of the same two nodes has raised the marks meanwhile. So a delete of these rows may have been compared
 * and purged, and they must not be stored.
 *
 * Method: commands make node 0 ask node 1, and then node 1 ask node 0. Nothing else is compared, and node 2 is down. */
#include "repair_util.h"

#define N_ITEMS 30u

static void command(struct bench *bench, uint32_t node, enum rf_repair_command what)
{
    struct rf_event event = {
        .kind = RF_EV_REPAIR,
        .as.repair = {.command = what, .interval_us = UINT64_C(3600) * RF_SECOND_US}};
    step(&bench->cluster, node, &event);
}

static bool has_rows(const struct rf_blob *frame)
{
    struct rf_message      message;
    struct rf_compare_body body;
    assert_rc_ok(rf_message_decode(rf_slice(frame->data, frame->size), &message));
    return (message.kind == RF_MSG_ROWS || message.kind == RF_MSG_COMPARE_ACK) &&
           rf_ok(rf_compare_body_decode(message.body, &body)) && body.rows.size != 0;
}

/* Delivers a message, or else completes a store operation, or else lets time pass. */
static void take_one_step(struct bench *bench)
{
    struct cluster *cluster = &bench->cluster;
    if (cluster->n != 0) {
        deliver_one(cluster);
    } else if (bench->n_done != 0) {
        struct rf_event event = {.kind = RF_EV_STORED, .as.stored = bench->done[0].done};
        uint32_t        node = bench->done[0].node;
        move_bytes(&bench->done[0], &bench->done[1], sizeof(bench->done[0]) * --bench->n_done);
        step(cluster, node, &event);
        rf_blob_drop(rf_store_done_blob(&event.as.stored));
    } else {
        cluster->now.mono_us += 100000;
        cluster->now.wall_ms += 100;
        step(cluster, 0, &(struct rf_event){.kind = RF_EV_TICK});
        step(cluster, 1, &(struct rf_event){.kind = RF_EV_TICK});
    }
}

/* Runs up to the next message with rows, and keeps it for release_rows. */
static void hold_next_rows(struct bench *bench)
{
    struct cluster *cluster = &bench->cluster;
    for (uint32_t i = 0; cluster->n == 0 || !has_rows(cluster->queue[cluster->first].frame); i++) {
        assert_true(i < 1000);
        take_one_step(bench);
    }
    bench->held.from = cluster->queue[cluster->first].from;
    bench->held.to = cluster->queue[cluster->first].to;
    bench->held.frame = rf_blob_take(cluster->queue[cluster->first].frame);
    lose_one(cluster);
}

static void purge_all(struct store *store)
{
    while (store->n != 0) {
        rf_blob_drop(store->rows[--store->n].blob);
    }
}

/* Only `holder` has the items. Returns how many of them the other node takes from a message that is some seconds late.
 * @param overtaken meanwhile both nodes become equal, and purge the items */
static uint32_t late_rows_taken(uint32_t holder, bool overtaken)
{
    struct bench *bench = start(3);
    struct store *other = &bench->stores[1 - holder];
    seconds(bench, 10);
    crash(bench, 2);
    command(bench, 0, RF_REPAIR_CONFIGURE);
    command(bench, 1, RF_REPAIR_CONFIGURE);
    seconds(bench, 30);
    for (uint32_t i = 0; i < N_ITEMS; i++) {
        write_item(bench, i, 1U << holder, 10);
    }
    seconds(bench, 5);
    command(bench, 0, RF_REPAIR_START);
    hold_next_rows(bench);
    assert_int_equal(holder, bench->held.from);
    assert_int_equal(0, other->n);
    if (overtaken) {
        command(bench, 1, RF_REPAIR_START);
    }
    seconds(bench, 8);
    assert_int_equal(overtaken ? N_ITEMS : 0, other->n);
    purge_all(&bench->stores[0]);
    purge_all(&bench->stores[1]);
    release_rows(bench);
    seconds(bench, 1);
    uint32_t taken = other->n;
    stop(bench);
    return taken;
}

/* The node that asks has sent the rows. Their delay alone is no reason to refuse them. */
static void overtaken_questions_bring_nothing_back(void **state)
{
    (void)state;
    assert_int_not_equal(0, late_rows_taken(0, false));
    assert_int_equal(0, late_rows_taken(0, true));
}

/* The same for rows in an answer. */
static void overtaken_answers_bring_nothing_back(void **state)
{
    (void)state;
    assert_int_not_equal(0, late_rows_taken(1, false));
    assert_int_equal(0, late_rows_taken(1, true));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(overtaken_questions_bring_nothing_back),
        cmocka_unit_test(overtaken_answers_bring_nothing_back),
    };
    return cmocka_run_group_tests_name("held_rows", tests, NULL, NULL);
}
