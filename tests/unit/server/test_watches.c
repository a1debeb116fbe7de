/* Who learns that a key is written (D25). */
#include "test_util.h"

#include <stdio.h>

#include "core/request_id.h"
#include "server/host/shard/watches.h"

static struct rf_watcher watcher(uint64_t link, uint8_t machine, uint16_t index)
{
    return (struct rf_watcher){link,
                               rf_id_pack((struct rf_id){.machine = machine, .index = index})};
}

/* Each machine of each node gets one notice, however often it has read the key, and only of that key. */
static void each_gets_one_notice(void **state)
{
    (void)state;
    struct rf_watches watches = {0};
    struct rf_watcher next;
    assert_false(rf_watches_take(&watches, 5, 0, &next));
    for (uint16_t i = 0; i < 100; i++) {
        rf_watches_add(&watches, 5, watcher(7, 0, i), 0);
        rf_watches_add(&watches, 5, watcher(7, 1, i), 0);
        rf_watches_add(&watches, 5, watcher(0, 1, i), 0);
        rf_watches_add(&watches, 6, watcher(7, 0, i), 0);
    }
    assert_int_equal(4, watches.n);
    uint64_t links = 0;
    for (uint32_t i = 0; i < 3; i++) {
        assert_true(rf_watches_take(&watches, 5, 1, &next));
        links += next.link;
    }
    assert_int_equal(14, links);
    assert_false(rf_watches_take(&watches, 5, 1, &next));
    assert_true(rf_watches_take(&watches, 6, 1, &next));
    assert_int_equal(0, watches.n);
    rf_watches_fini(&watches);
}

/* Whoever does not read again is forgotten. Their number has a limit. */
static void old_ones_are_forgotten(void **state)
{
    (void)state;
    struct rf_watches watches = {0};
    struct rf_watcher next;
    rf_watches_add(&watches, 1, watcher(1, 0, 0), 0);
    rf_watches_add(&watches, 1, watcher(2, 0, 0), RF_WATCH_US / 2);
    assert_true(rf_watches_take(&watches, 1, RF_WATCH_US, &next));
    assert_int_equal(2, next.link);
    assert_int_equal(0, watches.n);
    for (uint64_t token = 0; token <= RF_WATCHES_MAX; token++) {
        rf_watches_add(&watches, token << 32, watcher(1, 0, 0), 0);
    }
    assert_int_equal(RF_WATCHES_MAX, watches.n);
    for (uint64_t token = 0; token < 1000; token++) { /* they make room for new ones */
        rf_watches_add(&watches, token << 32, watcher(2, 0, 0), RF_WATCH_US);
    }
    assert_true(watches.n < RF_WATCHES_MAX);
    rf_watches_fini(&watches);
}

static bool is_noticed(struct rf_watches *watches, uint64_t others, uint64_t token)
{
    uint64_t next = 0;
    bool     found = false;
    while (rf_watches_next_prefix(watches, &others, &next)) {
        found = found || next == token;
    }
    return found;
}

/* Prefixes count for the keys of their table that begin with them, and for rows that were on their way when they came. */
static void prefixes_are_watched(void **state)
{
    (void)state;
    struct rf_watches watches = {0};
    struct rf_watcher next;
    struct rf_slice   prefix = rf_slice_str("lamp/");
    uint64_t          token = rf_watch_prefix_token(20, prefix);
    uint64_t          before = rf_watches_others(&watches, 20, rf_slice_str("other"), 1);
    rf_watches_add_prefix(&watches, 20, prefix, watcher(7, 0, 1), 0);
    rf_watches_add_prefix(&watches, 20, rf_slice(NULL, 0), watcher(8, 0, 1), 0);
    assert_true(is_noticed(&watches, before, token));
    assert_true(
        is_noticed(&watches, rf_watches_others(&watches, 20, rf_slice_str("lamp/1"), 1), token));
    assert_false(
        is_noticed(&watches, rf_watches_others(&watches, 20, rf_slice_str("lamp"), 1), token));
    assert_false(
        is_noticed(&watches, rf_watches_others(&watches, 21, rf_slice_str("lamp/1"), 1), token));
    assert_true(is_noticed(&watches, rf_watches_others(&watches, 20, rf_slice_str("x"), 1),
                           rf_watch_prefix_token(20, rf_slice(NULL, 0))));
    assert_true(rf_watches_take(&watches, token, 1, &next));
    assert_int_equal(7, next.link);
    char name[12];
    for (int i = 0; i < 200; i++) { /* more than there is room for; later there is */
        snprintf(name, sizeof(name), "%d", i);
        rf_watches_add_prefix(&watches, 20, rf_slice_str(name), watcher(1, 0, 1), 0);
    }
    assert_int_equal(RF_WATCH_PREFIXES, watches.n_prefixes);
    before = rf_watches_others(&watches, 20, rf_slice_str("new"), RF_WATCH_US);
    rf_watches_add_prefix(&watches, 20, rf_slice_str("new"), watcher(1, 0, 1), RF_WATCH_US);
    assert_true(is_noticed(&watches, before, rf_watch_prefix_token(20, rf_slice_str("new"))));
    assert_true(is_noticed(&watches, rf_watches_others(&watches, 20, rf_slice_str("new"), 1),
                           rf_watch_prefix_token(20, rf_slice_str("new"))));
    rf_watches_fini(&watches);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_gets_one_notice),
        cmocka_unit_test(old_ones_are_forgotten),
        cmocka_unit_test(prefixes_are_watched),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
