/* The rate of repairs follows the latencies of clients (S132). A model stands for the machine: every two MiB that move in a second
 * delay a fixed number of operations. */
#include "server/host/control/throttle.h"
#include "test_util.h"

#define MIB (UINT64_C(1) << 20)
#define OPERATIONS 2000u /* of clients in a second */

struct model {
    struct rf_throttle  throttle;
    uint64_t            usual_us; /* latency of an operation that nothing delays */
    uint64_t            delays;
    uint64_t            delayed_percent; /* latency of a delayed operation, of the usual one */
    struct rf_histogram all;             /* of the last run */
    uint64_t            bytes;           /* of the last run */
};

static int set_up(void **state)
{
    static struct model model;
    model = (struct model){.usual_us = 2000, .delays = 1, .delayed_percent = 1000};
    rf_throttle_configure(&model.throttle, 50 * MIB, true);
    *state = &model;
    return 0;
}

/* @param copies whether there are rows to move. @param operations in each second. */
static void run(struct model *model, uint32_t seconds, bool copies, uint32_t operations)
{
    model->all = (struct rf_histogram){0};
    model->bytes = 0;
    for (uint32_t s = 0; s < seconds; s++) {
        struct rf_histogram latencies = {0};
        uint64_t            bytes = copies ? model->throttle.rate : 0;
        for (uint32_t i = 0; i < operations; i++) {
            bool delayed = i < bytes * model->delays / MIB / 2;
            rf_histogram_record(&latencies,
                                model->usual_us * (delayed ? model->delayed_percent : 100) / 100);
        }
        rf_throttle_update(&model->throttle, &latencies, bytes);
        rf_histogram_merge(&model->all, &latencies);
        model->bytes += bytes;
    }
}

/* One in a hundred operations is delayed at 40 MiB/s. The rate settles there, and returns when the copy is over. */
static void the_rate_is_the_highest_that_keeps_the_p99(void **state)
{
    struct model *model = *state;
    run(model, 10, false, OPERATIONS);
    run(model, 300, true, OPERATIONS);
    assert_in_range(model->bytes / 300, 36 * MIB, 44 * MIB);
    assert_in_range(rf_histogram_count_above(&model->all, 3000), 0, model->all.count * 11 / 1000);
    run(model, 2, false, OPERATIONS);
    assert_int_equal(50 * MIB, model->throttle.rate);
}

/* A missing replica matters more than delays within 10 ms, or within three times the usual latency. */
static void small_delays_do_not_count(void **state)
{
    struct model *model = *state;
    model->usual_us = 1000;
    model->delays = 50;
    model->delayed_percent = 900;
    run(model, 60, true, OPERATIONS); /* the calm latencies are not known yet */
    assert_int_equal(60 * 50 * MIB, model->bytes);
    model->usual_us = 20000;
    model->delayed_percent = 250;
    run(model, 60, false, OPERATIONS);
    run(model, 60, true, OPERATIONS);
    assert_int_equal(60 * 50 * MIB, model->bytes);
}

static void a_copy_that_delays_nobody_has_all_bandwidth(void **state)
{
    struct model *model = *state;
    run(model, 60, true, 0);
    assert_int_equal(60 * 50 * MIB, model->bytes);
    model->delays = 0;
    run(model, 10, false, OPERATIONS);
    run(model, 60, true, OPERATIONS);
    assert_int_equal(60 * 50 * MIB, model->bytes);
}

/* Replicas must become whole, however much that costs the clients. */
static void the_rate_has_a_floor(void **state)
{
    struct model *model = *state;
    run(model, 10, false, OPERATIONS);
    model->delays = 1000;
    run(model, 1, true, OPERATIONS); /* this may be a stall of the disk */
    assert_in_range(model->throttle.rate, 26 * MIB, 30 * MIB);
    run(model, 4, true, OPERATIONS);
    assert_int_equal(50 * MIB / 2, model->throttle.rate);
    rf_throttle_configure(&model->throttle, 50 * MIB, true); /* a reload of other settings */
    assert_int_equal(50 * MIB / 2, model->throttle.rate);
    rf_throttle_configure(&model->throttle, MIB, true); /* less than the floor of 4 MiB/s */
    run(model, 10, true, OPERATIONS);
    assert_int_equal(10 * MIB, model->bytes);
}

/* Clients come when the copy runs already. Their latencies beside it are no measure, so 10 ms are the limit until a calm time. */
static void latencies_beside_a_copy_are_not_calm(void **state)
{
    struct model *model = *state;
    model->usual_us = 12000;
    run(model, 90, true, OPERATIONS);
    assert_int_equal(50 * MIB / 2, model->throttle.rate);
    run(model, 10, false, OPERATIONS);
    run(model, 90, true, OPERATIONS);
    assert_in_range(model->throttle.rate, 36 * MIB, 44 * MIB);
    model->usual_us *= 4; /* even the least rate delays them */
    run(model, 10, true, OPERATIONS);
    run(model, 90, true, OPERATIONS);
    assert_int_equal(90 * 50 * MIB / 2, model->bytes);
}

/* Neither slow clients of former times nor a stall just before the copy are a measure for it. */
static void old_latencies_are_forgotten(void **state)
{
    struct model *model = *state;
    model->usual_us = 100000;
    run(model, 100, false, OPERATIONS);
    model->usual_us = 2000;
    run(model, 60, false, OPERATIONS);
    model->usual_us = 100000;
    run(model, 3, false, OPERATIONS);
    model->usual_us = 2000;
    run(model, 60, true, OPERATIONS);
    assert_in_range(model->throttle.rate, 36 * MIB, 44 * MIB);
}

/* The machine was slow for a whole minute before the copy, and is well again when the copy runs. */
static void a_bad_minute_is_forgotten_during_a_copy(void **state)
{
    struct model *model = *state;
    model->usual_us = 100000;
    run(model, 60, false, OPERATIONS);
    model->usual_us = 2000;
    model->delays = 0;
    run(model, 40, true, OPERATIONS);
    model->delays = 1;
    run(model, 60, true, OPERATIONS);
    assert_in_range(model->throttle.rate, 36 * MIB, 44 * MIB);
}

static void operators_can_fix_the_rate(void **state)
{
    struct model *model = *state;
    rf_throttle_configure(&model->throttle, 50 * MIB, false);
    run(model, 10, false, OPERATIONS);
    run(model, 60, true, OPERATIONS);
    assert_int_equal(60 * 50 * MIB, model->bytes);
    rf_throttle_configure(&model->throttle, 0, true);
    rf_throttle_update(&model->throttle, &model->all, 500 * MIB);
    assert_int_equal(0, model->throttle.rate); /* no limit */
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(the_rate_is_the_highest_that_keeps_the_p99, set_up),
        cmocka_unit_test_setup(small_delays_do_not_count, set_up),
        cmocka_unit_test_setup(a_copy_that_delays_nobody_has_all_bandwidth, set_up),
        cmocka_unit_test_setup(the_rate_has_a_floor, set_up),
        cmocka_unit_test_setup(latencies_beside_a_copy_are_not_calm, set_up),
        cmocka_unit_test_setup(old_latencies_are_forgotten, set_up),
        cmocka_unit_test_setup(a_bad_minute_is_forgotten_during_a_copy, set_up),
        cmocka_unit_test_setup(operators_can_fix_the_rate, set_up),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
