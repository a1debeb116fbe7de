/* Limits of the request rate that hold for a cluster: core/control/rates.h and base/rate.h. */
#include "control_util.h"

#include "base/rate.h"

#define LIMIT 77u /* id */
#define TICK_US 250000u

static void ask(struct cluster *cluster, uint32_t node, uint64_t n)
{
    struct rf_event event = {.kind = RF_EV_RATE, .as.rate = {.id = LIMIT, .n = n}};
    step(cluster, node, &event);
}

/* For two seconds 100, 50 and 0 requests come in each quarter of a second. */
static void ask_all(struct cluster *cluster)
{
    for (uint32_t t = 0; t < 8; t++) {
        cluster->now.mono_us += TICK_US;
        ask(cluster, 0, 100);
        ask(cluster, 1, 50);
        deliver(cluster);
    }
}

/* All nodes learn how many requests the whole cluster gets, whichever of them counts. */
static void all_requests_are_counted(void **state)
{
    struct cluster *cluster = *state;
    uint64_t        own = 0, total = 0;
    assert_false(rf_control_rate(cluster->controls[0], LIMIT, &own, &total));
    ask_all(cluster);
    assert_true(rf_control_rate(cluster->controls[0], LIMIT, &own, &total));
    assert_in_range(own, 400, 500);
    assert_in_range(total, 550, 750);
    assert_true(rf_control_rate(cluster->controls[1], LIMIT, &own, &total));
    assert_in_range(own, 200, 250);
    assert_in_range(total, 550, 750);
    cluster->now.mono_us += 3000000;
    ask(cluster, 2, 1);
    deliver(cluster);
    assert_true(rf_control_rate(cluster->controls[2], LIMIT, &own, &total));
    assert_int_equal(1, total);
    struct rf_event tick = {.kind = RF_EV_TICK};
    step(cluster, 0, &tick);
    assert_false(rf_control_rate(cluster->controls[0], LIMIT, &own, &total)); /* old news */
}

/* Damaged messages, and more limits than a node can know, do no harm. */
static void rates_have_limits(void **state)
{
    struct cluster *cluster = *state;
    uint64_t        own = 0, total = 0;
    for (uint64_t id = 0; id < 2 * RF_RATES_MAX; id++) {
        struct rf_event event = {.kind = RF_EV_RATE, .as.rate = {.id = id, .n = 1}};
        step(cluster, 0, &event);
        lose_all(cluster);
    }
    assert_int_equal(RF_RATES_MAX, cluster->controls[0]->rates.n);
    for (size_t n = 0; n < 12; n++) {
        static const uint8_t body[12] = {LIMIT, 0, 0, 0, 0, 0, 0, 0, 255, 255, 255, 255};
        struct rf_event event = {.kind = RF_EV_MESSAGE,
                                 .as.message = {.kind = n % 2 == 0 ? RF_MSG_RATE : RF_MSG_RATE_ACK,
                                                .body = rf_slice(body, n)}};
        set_sender(&event, 1);
        step(cluster, 2, &event);
        lose_all(cluster);
    }
    assert_false(rf_control_rate(cluster->controls[2], LIMIT, &own, &total));
}

/* In ten seconds the limit is met exactly, after a burst of a quarter of a second. What a batch takes in advance is missing later. */
static void a_rate_is_kept(void **state)
{
    struct rf_rate rate = {.interval_ns = 10000000}; /* 100 in a second */
    uint64_t       wait_ns = 0, n = 0;
    (void)state;
    for (uint64_t now_ns = 1000000000; now_ns < 11000000000; now_ns += 1000000) {
        n += rf_rate_take(&rate, now_ns, &wait_ns);
    }
    assert_in_range(n, 1000, 1026);
    assert_in_range(wait_ns, 1, 10000000);
    assert_int_equal(10000, atomic_load(&rate.asked));
    rf_rate_owe(&rate, 1000, 11000000000);
    assert_false(rf_rate_take(&rate, 20900000000, &wait_ns));
    assert_true(rf_rate_take(&rate, 21100000000, &wait_ns));
    atomic_store(&rate.interval_ns, 0);
    assert_true(rf_rate_take(&rate, 0, &wait_ns));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(all_requests_are_counted, set_up, tear_down),
        cmocka_unit_test_setup_teardown(rates_have_limits, set_up, tear_down),
        cmocka_unit_test(a_rate_is_kept),
    };
    return cmocka_run_group_tests_name("rates", tests, NULL, NULL);
}
