/* The bounds on handshakes under way (server/host/dial_queue.c). */
#include "test_util.h"

#include "server/host/dial_queue.h"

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
        rf_dial_queue_add(queue, &places[i], lane);
    }
}

/* The next one is the dial that was wanted last. */
static void an_end_makes_room(void **state)
{
    struct rf_dial_queue queue = {0};
    struct rf_dial_place places[WANTED] = {0};
    (void)state;
    want_all(&queue, places, RF_DIAL_ROUTINE);
    assert_int_equal(4, count_begun(&queue, 0));
    rf_dial_queue_add(&queue, &places[7], RF_DIAL_ROUTINE);
    assert_null(rf_dial_queue_next(&queue, 0));
    rf_dial_queue_remove(&places[WANTED - 1]);
    assert_ptr_equal(&places[7], rf_dial_queue_next(&queue, 0));
    assert_null(rf_dial_queue_next(&queue, 0));
}

/* Peers that never answer fill their own lane, and no other. */
static void silent_peers_hold_up_no_client(void **state)
{
    struct rf_dial_queue queue = {0};
    struct rf_dial_place places[WANTED] = {0};
    uint64_t             now_us = 0;
    (void)state;
    want_all(&queue, places, RF_DIAL_DEAD);
    for (uint32_t second = 0; second < 6; second++, now_us += SECOND_US) {
        assert_int_equal(second < 4 ? 4 : 0, count_begun(&queue, now_us));
    }
    rf_dial_queue_add(&queue, &places[0], RF_DIAL_ROUTINE);
    assert_int_equal(1, count_begun(&queue, now_us));
    for (uint32_t i = 1; i <= 100; i++) {
        rf_dial_queue_add(&queue, &places[i], RF_DIAL_URGENT);
        rf_dial_queue_add(&queue, &places[i], RF_DIAL_DEAD);
    }
    assert_int_equal(64, count_begun(&queue, now_us));
    assert_int_equal(36, count_begun(&queue, now_us + SECOND_US / 4));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(an_end_makes_room),
                                       cmocka_unit_test(silent_peers_hold_up_no_client)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
