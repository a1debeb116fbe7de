/* The bounds on handshakes under way (server/host/links/dial_queue.c). */
#include "test_util.h"

#include "server/host/links/dial_queue.h"

#define WANTED 200u
#define SECOND_US 1000000u

static uint32_t count_begun(struct rf_dial_queue *queue, uint64_t now_us)
{
    uint32_t n = 0;
    while (rf_dial_queue_next(queue, now_us) != NULL) {
        n++;
    }
    return n;
}

static void want_all(struct rf_dial_queue *queue, struct rf_dial_place places[WANTED],
                     enum rf_dial_lane lane)
{
    for (uint32_t i = 0; i < WANTED; i++) {
        rf_dial_queue_add(queue, &places[i], lane, 0);
    }
}

/* The next one is the dial that was wanted last. */
static void the_pause_follows_the_last_handshake(void **state)
{
    struct rf_dial_queue queue = {0};
    struct rf_dial_place places[WANTED] = {0};
    (void)state;
    assert_int_equal(UINT64_MAX, rf_dial_queue_wait_us(&queue, 0));
    want_all(&queue, places, RF_DIAL_ROUTINE);
    assert_int_equal(1, count_begun(&queue, 0));
    rf_dial_queue_add(&queue, &places[7], RF_DIAL_ROUTINE, 0);
    rf_dial_queue_finish(&queue, &places[WANTED - 1], 100000, 310000); /* far away, and quick */
    assert_null(rf_dial_queue_next(&queue, 310000));
    assert_int_equal(330000, rf_dial_queue_wait_us(&queue, 310000));
    assert_ptr_equal(&places[7], rf_dial_queue_next(&queue, 640000));
    rf_dial_queue_finish(&queue, &places[7], 0, 640000 + SECOND_US); /* near, and busy */
    assert_int_equal(7 * SECOND_US, rf_dial_queue_wait_us(&queue, 640000 + SECOND_US));
}

/* Peers that never answer hold up their own lane for a bounded time, and no other. */
static void silent_peers_hold_up_no_client(void **state)
{
    struct rf_dial_queue queue = {0};
    struct rf_dial_place places[WANTED] = {0};
    uint64_t             now_us = 0;
    (void)state;
    want_all(&queue, places, RF_DIAL_ROUTINE);
    for (; now_us < 6 * (uint64_t)SECOND_US; now_us += SECOND_US) {
        assert_int_equal(1, count_begun(&queue, now_us));
    }
    now_us -= SECOND_US;
    for (uint32_t i = 0; i < 100; i++) {
        rf_dial_queue_add(&queue, &places[i], RF_DIAL_URGENT, now_us);
        rf_dial_queue_add(&queue, &places[i], RF_DIAL_DOUBTFUL, now_us);
    }
    assert_int_equal(64, count_begun(&queue, now_us));
    assert_int_equal(SECOND_US / 4, rf_dial_queue_wait_us(&queue, now_us));
    assert_int_equal(36, count_begun(&queue, now_us + SECOND_US / 4));
}

static void a_doubt_that_is_over_needs_no_link(void **state)
{
    struct rf_dial_queue queue = {0};
    struct rf_dial_place places[WANTED] = {0};
    uint64_t             now_us = 8 * (uint64_t)SECOND_US;
    (void)state;
    want_all(&queue, places, RF_DIAL_DOUBTFUL);
    assert_int_equal(1, count_begun(&queue, 0));
    assert_int_equal(0, count_begun(&queue, now_us));
    assert_int_equal(UINT64_MAX, rf_dial_queue_wait_us(&queue, now_us));
    rf_dial_queue_add(&queue, &places[3], RF_DIAL_DOUBTFUL, now_us);
    assert_ptr_equal(&places[3], rf_dial_queue_next(&queue, now_us));
}

static void a_live_member_gets_its_link_back_first(void **state)
{
    const struct {
        struct rf_dial_target target;
        enum rf_dial_lane     wanted, chosen;
    } cases[] = {
        {{.is_dead = true, .was_overdue = true}, RF_DIAL_URGENT, RF_DIAL_URGENT},
        {{.is_unreachable = true}, RF_DIAL_ROUTINE, RF_DIAL_URGENT},
        {{.has_failed = true}, RF_DIAL_DOUBTFUL, RF_DIAL_URGENT},
        {{.is_unreachable = true, .was_overdue = true}, RF_DIAL_ROUTINE, RF_DIAL_OVERDUE},
        {{.has_failed = true, .was_overdue = true}, RF_DIAL_DOUBTFUL, RF_DIAL_OVERDUE},
        {{.has_failed = true}, RF_DIAL_ROUTINE, RF_DIAL_ROUTINE},
        {{.is_dead = true, .was_seen = true}, RF_DIAL_ROUTINE, RF_DIAL_ROUTINE},
        {{.is_dead = false}, RF_DIAL_DOUBTFUL, RF_DIAL_DOUBTFUL},
        {{.is_dead = true, .has_failed = true}, RF_DIAL_ROUTINE, RF_DIAL_DOUBTFUL},
        {{.has_failed = true, .was_overdue = true}, RF_DIAL_ROUTINE, RF_DIAL_DOUBTFUL},
    };
    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        assert_int_equal(cases[i].chosen, rf_dial_choose_lane(cases[i].target, cases[i].wanted));
    }
}

/* Handshakes take a quarter of a second, repair wants hundreds of links, and the probes of all members go on, in changing order. */
static void unreachable_members_take_turns(void **state)
{
    struct rf_dial_queue queue = {.work_us = SECOND_US / 4};
    struct rf_dial_place repair[WANTED] = {0}, members[11] = {0};
    enum rf_dial_lane    lane = rf_dial_choose_lane(
        (struct rf_dial_target){.is_unreachable = true, .was_overdue = true}, RF_DIAL_DOUBTFUL);
    (void)state;
    for (uint32_t second = 1; second <= 11; second++) {
        uint64_t now_us = (uint64_t)second * SECOND_US;
        for (uint32_t i = 0; i < 11; i++) {
            rf_dial_queue_add(&queue, &members[second == 1 ? i : 10 - i], lane, now_us);
        }
        rf_dial_queue_add(&queue, &repair[second], RF_DIAL_ROUTINE, now_us);
        assert_ptr_equal(&members[second - 1], rf_dial_queue_next(&queue, now_us));
        assert_int_equal(second == 8, count_begun(&queue, now_us)); /* the turn of repair */
        rf_dial_queue_remove(&members[second - 1]);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(the_pause_follows_the_last_handshake),
                                       cmocka_unit_test(silent_peers_hold_up_no_client),
                                       cmocka_unit_test(a_doubt_that_is_over_needs_no_link),
                                       cmocka_unit_test(a_live_member_gets_its_link_back_first),
                                       cmocka_unit_test(unreachable_members_take_turns)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
