/* How large and small writes share a log (server/host/shard/large_writes.h). */
#include "test_util.h"

#include "server/host/shard/large_writes.h"

/* Large writes wait all the time. One turn of them takes so long, while a small row of this table comes. Returns the time until their next. */
static uint64_t pause_us(uint64_t took_us, uint64_t table)
{
    struct rf_large_writes writes = {0};
    struct rf_store_op     large = {.kind = RF_STORE_APPLY,
                                    .as.apply.row.value.size = RF_LARGE_WRITE_BYTES};
    struct rf_store_op     small = {.kind = RF_STORE_APPLY, .table = table};
    assert_int_equal(RF_TURN_SMALL, rf_large_writes_next_turn(&writes, 0));
    assert_true(rf_large_writes_add(&writes, &large));
    assert_int_equal(RF_TURN_NOBODY, rf_large_writes_next_turn(&writes, 0));
    assert_int_equal(RF_TURN_LARGE, rf_large_writes_next_turn(&writes, 0));
    rf_large_writes_note_other(&writes, &small);
    uint64_t now_us = took_us;
    assert_int_equal(RF_TURN_SMALL, rf_large_writes_next_turn(&writes, now_us));
    for (; rf_large_writes_next_turn(&writes, now_us) == RF_TURN_SMALL && now_us < 2 * took_us;
         now_us += 1000) {
        rf_large_writes_note_other(&writes, &small);
    }
    assert_int_equal(RF_TURN_LARGE, rf_large_writes_next_turn(&writes, now_us));
    return now_us - took_us;
}

/* Small writes get a third of the time, and cannot starve the large ones. */
static void small_writes_get_their_share(void **state)
{
    (void)state;
    assert_int_equal(10000, pause_us(20000, RF_TABLE_FIRST_USER));
    assert_int_equal(50000, pause_us(5000000, RF_TABLE_FIRST_USER));
}

/* The node's own rows get a group in between, but slow no large writes down. */
static void large_writes_alone_do_not_pause(void **state)
{
    (void)state;
    assert_int_equal(0, pause_us(20000, RF_TABLE_META));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(small_writes_get_their_share),
        cmocka_unit_test(large_writes_alone_do_not_pause),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
