/* The checker of histories (sim/checker/linear.c), on whose results S94-S106 depend, agrees with a search through all
 * possible orders. */
#include "base/rng.h"
#include "sim/checker/linear.h"
#include "test_util.h"

#define OPS_MAX 8u

/* ---- All orders ------------------------------------------------------------------------------- */

static bool try_orders(const struct rf_linear_op *ops, uint32_t n, uint32_t left, uint64_t value)
{
    bool over = true;
    for (uint32_t i = 0; i < n; i++) {
        over = over && ((left >> i & 1) == 0 || ops[i].returned == RF_LINEAR_NEVER);
    }
    for (uint32_t i = 0; i < n && !over; i++) {
        bool first = (left >> i & 1) != 0;
        for (uint32_t other = 0; other < n && first; other++) {
            first = (left >> other & 1) == 0 || ops[other].returned >= ops[i].called;
        }
        bool fits = first && (ops[i].write || ops[i].value == value);
        over = fits && try_orders(ops, n, left & ~(1u << i), ops[i].value);
    }
    return over;
}

/* ---- Random histories ----------------------------------------------------------------------- */

/* Few distinct times, so that operations overlap. Puts write 1, 2, …, and reads return any of these or
 * nothing. */
static uint32_t draw(struct rf_rng *rng, struct rf_linear_op *ops)
{
    uint32_t n = 2 + (uint32_t)rf_rng_below(rng, OPS_MAX - 1);
    uint64_t puts = 0;
    for (uint32_t i = 0; i < n; i++) {
        uint64_t kind = rf_rng_below(rng, 5);
        ops[i].called = rf_rng_below(rng, 12);
        ops[i].returned = ops[i].called + rf_rng_below(rng, 5);
        ops[i].write = kind < 3;
        ops[i].value = kind < 2 ? ++puts : 0;
        if (ops[i].write && rf_rng_below(rng, 4) == 0) {
            ops[i].returned = RF_LINEAR_NEVER;
        }
    }
    for (uint32_t i = 0; i < n; i++) {
        ops[i].value = ops[i].write ? ops[i].value : rf_rng_below(rng, puts + 1);
    }
    return n;
}

/* The checker gives the same result as trying every order. Method: 200,000 small random histories. */
static void agrees_with_all_orders(void **state)
{
    struct rf_rng rng = {42};
    uint32_t      verdicts[2] = {0, 0};
    (void)state;
    for (uint32_t round = 0; round < 200000; round++) {
        struct rf_linear_op    ops[OPS_MAX];
        uint32_t               culprit = 0;
        uint32_t               n = draw(&rng, ops);
        bool                   possible = try_orders(ops, n, (1u << n) - 1, 0);
        enum rf_linear_verdict verdict = rf_linear_check(ops, n, &culprit);
        if (verdict != (possible ? RF_LINEAR_YES : RF_LINEAR_NO)) {
            for (uint32_t i = 0; i < n; i++) {
                print_message("%s %d [%d, %d]\n", ops[i].write ? "write" : "read",
                              (int)ops[i].value, (int)ops[i].called, (int)ops[i].returned);
            }
            fail_msg("round %u: the verdict is %d, all orders say %d", round, verdict, possible);
        }
        verdicts[possible]++;
    }
    assert_true(verdicts[0] > 20000 && verdicts[1] > 20000); /* both results occurred */
}

/* A write that takes effect twice is found. Method: a read returns the write, its delete is acknowledged, and
 * a later read returns the write again. */
static void sees_a_write_twice(void **state)
{
    struct rf_linear_op ops[] = {
        {0, 9, 1, true}, {1, 2, 1, false}, {3, 4, 0, true}, {5, 6, 0, false}, {7, 8, 1, false}};
    uint32_t culprit = 0;
    (void)state;
    assert_int_equal(RF_LINEAR_NO, rf_linear_check(ops, 5, &culprit));
    assert_int_equal(2, culprit); /* the delete cannot lie between two reads of one write */
    assert_int_equal(RF_LINEAR_YES, rf_linear_check(ops, 4, &culprit));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(agrees_with_all_orders),
        cmocka_unit_test(sees_a_write_twice),
    };
    return cmocka_run_group_tests_name("linear", tests, NULL, NULL);
}
