/* The queue of events in front of a machine keeps their order, and a step costs the same however many of them wait. */
#include "test_util.h"

#include "core/event.h"

static void push(struct rf_event_queue *queue, uint64_t number)
{
    struct rf_event event = {.kind = RF_EV_TICK, .now.mono_us = number};
    rf_queue_push(queue, &event);
}

/* Events come out in their order, whatever is taken and added in between. Method: more are added than taken until 1,000 wait, then
 * the other way round, with portions of 1 to 13. */
static void order(void **state)
{
    (void)state;
    struct rf_event_queue queue = {0};
    uint64_t              pushed = 0;
    uint64_t              taken = 0;
    bool                  grows = true;
    for (uint32_t round = 0; round < 20000; round++) {
        uint32_t few = round % 5 + 1;
        uint32_t many = round % 7 + 7;
        for (uint32_t i = 0; i < (grows ? many : few); i++) {
            push(&queue, pushed++);
        }
        uint32_t n = grows ? few : many;
        n = n < queue.n ? n : queue.n;
        for (uint32_t i = 0; i < n; i++) {
            assert_int_equal(taken, queue.list[i].now.mono_us);
            taken++;
        }
        rf_queue_consume(&queue, n);
        grows = queue.n == 0 || (grows && queue.n < 1000);
    }
    assert_int_equal(pushed - taken, queue.n);
    assert_true(queue.cap <= 4096);
    rf_queue_fini(&queue);
}

/* What a step leaves is not moved: with many waiting events that would cost more than the steps. */
static void stays(void **state)
{
    (void)state;
    struct rf_event_queue queue = {0};
    for (uint64_t i = 0; i < 100; i++) {
        push(&queue, i);
    }
    const struct rf_event *last = &queue.list[99];
    for (uint32_t i = 0; i < 9; i++) {
        rf_queue_consume(&queue, 11);
        assert_ptr_equal(last, &queue.list[queue.n - 1]);
    }
    assert_int_equal(99, queue.list[0].now.mono_us);
    rf_queue_fini(&queue);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(order), cmocka_unit_test(stays)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
