/* conflict-siblings keeps every concurrent value, up to its limit (C5, S159). */
#include "test_util.h"

#include "conflict_util.h"

#include "../../plugins/conflict-siblings/conflict_siblings.c"

static struct answer merge_values(uint32_t n, uint32_t flags)
{
    static const struct options options = {.max_siblings = 3};
    struct rf_value             values[8] = {0};
    for (uint32_t i = 0; i < n; i++) {
        values[i].dot = (struct rf_dot){i + 1, 1};
    }
    return call_conflict(merge,
                         (struct rf_conflict_in){
                             .options = &options, .values = values, .n_values = n, .flags = flags});
}

/* All values survive, for readers and for writers. */
static void all_survive(void **state)
{
    (void)state;
    for (uint32_t n = 1; n <= 3; n++) {
        struct answer answer = merge_values(n, n % 2 == 0 ? RF_WRITING : 0);
        assert_int_equal(RF_OK, answer.rc);
        assert_int_equal(n, answer.n_kept);
        for (uint32_t i = 0; i < n; i++) {
            assert_int_equal(i, answer.kept[i]);
        }
        free_answer(&answer);
    }
}

/* The limit refuses writes. Readers still get all values: after a partition there may be more of them. */
static void the_limit_is_for_writers(void **state)
{
    (void)state;
    struct answer written = merge_values(4, RF_WRITING);
    struct answer read = merge_values(4, 0);
    assert_int_equal(RF_TOO_MANY, written.rc);
    assert_non_null(strstr(written.error, "context"));
    assert_int_equal(RF_OK, read.rc);
    assert_int_equal(4, read.n_kept);
    free_answer(&written);
    free_answer(&read);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(all_survive),
        cmocka_unit_test(the_limit_is_for_writers),
    };
    return cmocka_run_group_tests_name("conflict_siblings", tests, NULL, NULL);
}
