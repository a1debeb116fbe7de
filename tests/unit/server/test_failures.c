/* Which errors count as failures, and when they raise an alarm. */
#include "test_util.h"

#include "server/host/control/failures.h"

struct node {
    struct rf_outcomes counters;
    struct rf_failures failures;
};

/* Lets a second pass, in which `n` of 1,000 requests end with this code. */
static struct rf_failures_alarm second(struct node *node, enum rf_rc rc, uint32_t n)
{
    for (uint32_t i = 0; i < 1000; i++) {
        rf_outcomes_add(&node->counters, i < n ? rc : RF_OK);
    }
    return rf_failures_tick(&node->failures, &node->counters);
}

static void codes_are_classified(void **state)
{
    static const enum rf_rc served[] = {RF_OK,           RF_ITEM_NOT_FOUND, RF_PRECONDITION_FAILED,
                                        RF_STAMP_PASSED, RF_FORBIDDEN,      RF_HTTP_VERSION};
    static const enum rf_rc failed[] = {RF_NO_MEMORY, RF_IO_ERROR, RF_INTERNAL, RF_PLUGIN_FAILED};
    (void)state;
    for (size_t i = 0; i < sizeof(served) / sizeof(served[0]); i++) {
        assert_int_equal(RF_OUTCOME_SERVED, rf_outcome_of(served[i]));
    }
    for (size_t i = 0; i < sizeof(failed) / sizeof(failed[0]); i++) {
        assert_int_equal(RF_OUTCOME_FAILED, rf_outcome_of(failed[i]));
    }
    assert_int_equal(RF_OUTCOME_REJECTED, rf_outcome_of(RF_DRAINING));
    assert_int_equal(RF_OUTCOME_REJECTED, rf_outcome_of(RF_LOG_TOO_SHORT));
}

static void a_burst_is_a_warning_that_ends(void **state)
{
    struct node node = {0};
    (void)state;
    assert_int_equal(RF_OK, second(&node, RF_REPLICA_TIMEOUT, 1).code);
    for (uint32_t s = 0; s < RF_FAILURES_WINDOW_S; s++) {
        struct rf_failures_alarm alarm = second(&node, RF_OVERLOADED, s == 0 ? 1000 : 0);
        assert_int_equal(RF_OVERLOADED, alarm.code);
        assert_false(alarm.is_outage);
    }
    assert_int_equal(RF_OK, second(&node, RF_OK, 0).code);
}

static void only_persistent_and_frequent_failures_are_an_outage(void **state)
{
    static const struct {
        enum rf_rc code;
        uint32_t   n;
        bool       is_outage;
    } cases[] = {
        {RF_PLUGIN_OFF, 11, true}, {RF_PLUGIN_OFF, 1, false}, {RF_RATE_LIMITED, 1000, false}};
    (void)state;
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct node node = {0};
        assert_false(second(&node, cases[i].code, cases[i].n).is_outage);
        assert_false(second(&node, cases[i].code, cases[i].n).is_outage);
        struct rf_failures_alarm alarm = second(&node, cases[i].code, cases[i].n);
        assert_int_equal(cases[i].code, alarm.code);
        assert_int_equal(cases[i].is_outage, alarm.is_outage);
    }
}

static void rejections_hide_no_failure(void **state)
{
    struct node node = {0};
    (void)state;
    (void)second(&node, RF_RATE_LIMITED, 1000);
    assert_int_equal(RF_DATA_CORRUPT, second(&node, RF_DATA_CORRUPT, 100).code);
}

/* Neither kind is frequent or persistent by itself. */
static void rejections_do_not_add_to_failures(void **state)
{
    struct node node = {0};
    (void)state;
    (void)second(&node, RF_REPLICA_TIMEOUT, 2);
    (void)second(&node, RF_RATE_LIMITED, 1);
    assert_int_equal(RF_OK, second(&node, RF_RATE_LIMITED, 0).code);
    assert_int_equal(RF_OK, second(&node, RF_REPLICA_TIMEOUT, 2).code);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(codes_are_classified),
        cmocka_unit_test(a_burst_is_a_warning_that_ends),
        cmocka_unit_test(only_persistent_and_frequent_failures_are_an_outage),
        cmocka_unit_test(rejections_hide_no_failure),
        cmocka_unit_test(rejections_do_not_add_to_failures),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
