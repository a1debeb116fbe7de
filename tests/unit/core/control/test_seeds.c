/* Which answers complete a seed name. tests/cluster/server/test_names.py has such names with real nodes. */
#include "test_util.h"

#include "core/control/topology/seeds.h"

/* Two characters for each address: its family, and the node that has answered there or '-'. */
static bool have_answered(const char *addresses, uint8_t rounds)
{
    static struct rf_forming forming;
    forming = (struct rf_forming){0};
    for (const char *at = addresses; at[0] != 0; at += at[2] == ' ' ? 3 : 2) {
        forming.seeds[forming.n_seeds++] =
            (struct rf_seed){.address = at[0] == '6' ? "[::1]:1" : "127.0.0.1:1",
                             .answered = at[1] != '-',
                             .rounds = rounds,
                             .member.node = at[1] == '-' ? 0 : (uint64_t)at[1]};
    }
    return rf_seeds_have_answered(&forming, 0);
}

static void test_one_address_of_each_node_is_enough(void **state)
{
    (void)state;
    assert_true(have_answered("4a 4b 4c", 0));
    assert_true(have_answered("4a 4b 4c 6- 6- 6-", RF_SEED_ROUNDS));
    assert_true(have_answered("4- 4- 4- 6a 6b 6c", RF_SEED_ROUNDS));
    assert_true(have_answered("4a 4- 4c 6- 6b 6-", RF_SEED_ROUNDS));
    assert_true(have_answered("4a 4a 6-", RF_SEED_ROUNDS));
}

static void test_a_silent_node_is_waited_for(void **state)
{
    (void)state;
    assert_false(have_answered("", RF_SEED_ROUNDS));
    assert_false(have_answered("4a 4b 4-", RF_SEED_ROUNDS));
    assert_false(have_answered("4a 4b 4- 6- 6- 6-", RF_SEED_ROUNDS));
    assert_false(have_answered("4a 4b 4- 6a 6b 6-", RF_SEED_ROUNDS));
    assert_false(have_answered("4- 4- 6a", RF_SEED_ROUNDS));
    /* Other nodes may be behind the addresses of the other family, and about to answer. */
    assert_false(have_answered("4a 4b 6- 6-", RF_SEED_ROUNDS - 1));
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_one_address_of_each_node_is_enough),
                                       cmocka_unit_test(test_a_silent_node_is_waited_for)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
