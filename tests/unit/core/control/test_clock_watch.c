/* Detecting that this node's clock is wrong (D7). */
#include "test_util.h"

#include "core/control/gossip/clock_watch.h"

#define EPOCH_MS 100000000

struct bench {
    struct rf_clock_watch watch;
    int64_t               own_ms; /* error of this node's clock */
};

static struct bench begin(void)
{
    struct bench bench = {0};
    rf_clock_watch_init(&bench.watch, 500);
    return bench;
}

#define FAR 1000u /* nodes from this one on are in another region */

static struct rf_time at(const struct bench *bench, uint64_t ms)
{
    return (struct rf_time){.mono_us = (1000 + ms) * 1000,
                            .wall_ms = (uint64_t)(EPOCH_MS + (int64_t)ms + bench->own_ms)};
}

/* A message from `node`, whose clock has this error, after a delay of delay_ms. */
static void receive(struct bench *bench, uint64_t node, int64_t error_ms, uint64_t delay_ms,
                    uint64_t now_ms)
{
    rf_clock_watch_note(&bench->watch, node, node >= FAR,
                        (uint64_t)(EPOCH_MS + (int64_t)(now_ms - delay_ms) + error_ms),
                        at(bench, now_ms));
}

static enum rf_clock_state judge(struct bench *bench, uint32_t n_others, uint32_t n_alive,
                                 uint64_t ms)
{
    (void)rf_clock_watch_judge(&bench->watch, n_others, n_alive, at(bench, ms));
    return (enum rf_clock_state)bench->watch.verdict.state;
}

#define assert_clock(state, bench, ms) assert_int_equal(state, judge(bench, 15, 2, ms))

/* With fewer than four members, all others must agree that this node's clock is wrong, and they must be at
 * least two. */
static void few_members(void **state)
{
    (void)state;
    struct bench bench = begin();
    assert_clock(RF_CLOCK_UNKNOWN, &bench, 0);
    receive(&bench, 1, -10000, 0, 0);
    receive(&bench, 2, 0, 0, 0);
    assert_clock(RF_CLOCK_RIGHT, &bench, 0); /* the first one is wrong, not this node */
    bench = begin();
    receive(&bench, 1, -10000, 0, 0);
    receive(&bench, 2, -9990, 0, 0);
    assert_clock(RF_CLOCK_OFF, &bench, 0);
    assert_int_equal(10000, bench.watch.verdict.ahead_ms);
    receive(&bench, 1, 10, 0, 10);
    assert_clock(RF_CLOCK_RIGHT, &bench, 10);
    bench = begin();
    receive(&bench, 1, 10000, 0, 0);
    receive(&bench, 2, -10000, 0, 0);
    assert_clock(RF_CLOCK_RIGHT, &bench, 0); /* this node's clock is in the middle */
    assert_false(bench.watch.verdict.compared);
}

/* With more members the majority decides, whatever clocks the minority has. */
static void many_members(void **state)
{
    (void)state;
    struct bench bench = begin();
    for (uint64_t node = 1; node <= 7; node++) {
        receive(&bench, node, node <= 3 ? 60000 : 20, 0, node);
    }
    assert_clock(RF_CLOCK_RIGHT, &bench, 10);
    receive(&bench, 4, 60000, 0, 20);
    assert_clock(RF_CLOCK_OFF, &bench, 20);
    for (uint64_t node = 100; node < 200; node++) {
        receive(&bench, node, 0, 0, node); /* more members than the watch keeps */
    }
    assert_int_equal(RF_CLOCK_PEERS, bench.watch.n);
    assert_clock(RF_CLOCK_RIGHT, &bench, 200);
}

/* A node whose clock jumps detects this without a further message, even with only one other member left. The
 * other one's clock stays right, and so does the first one's when it is set back. */
static void own_jump(void **state)
{
    (void)state;
    struct bench jumps = begin();
    struct bench stays = begin();
    receive(&jumps, 1, 0, 0, 0);
    receive(&stays, 2, 0, 0, 0);
    assert_clock(RF_CLOCK_RIGHT, &jumps, 0);
    assert_clock(RF_CLOCK_RIGHT, &stays, 0);
    for (int64_t by_ms = -86400000; by_ms <= 86400000; by_ms += 2 * 86400000) {
        jumps.own_ms = by_ms;
        struct rf_time now = at(&jumps, 100);
        assert_true(rf_clock_has_jumped(&jumps.watch.verdict, now, 500));
        assert_clock(RF_CLOCK_OFF, &jumps, 100);
        receive(&stays, 2, by_ms, 0, 3000);
        assert_clock(RF_CLOCK_RIGHT, &stays, 3000);
        assert_true(stays.watch.verdict.compared);
        jumps.own_ms = 0;
        assert_clock(RF_CLOCK_RIGHT, &jumps, 3100);
        receive(&stays, 2, 0, 0, 6000);
        assert_clock(RF_CLOCK_RIGHT, &stays, 6000);
    }
}

/* Two nodes have just started and differ. The one that is ahead refuses writes. The other one accepts them,
 * and does not refuse the stamps of the first one. */
static void two_that_have_just_started(void **state)
{
    (void)state;
    struct bench ahead = begin();
    struct bench behind = begin();
    receive(&ahead, 1, -86400000, 0, 0);
    receive(&behind, 2, 86400000, 0, 0);
    assert_clock(RF_CLOCK_UNKNOWN, &ahead, 0);              /* a third one may still agree … */
    assert_int_equal(RF_CLOCK_OFF, judge(&ahead, 2, 1, 0)); /* … but is dead */
    assert_int_equal(RF_CLOCK_RIGHT, judge(&behind, 2, 1, 0));
    assert_false(behind.watch.verdict.compared);
}

/* In a cluster of one node the clock always counts as right. Among dead members, a clock counts as right
 * unless it was set. An operator's confirmation holds until the clock is set again. */
static void clock_without_other_members(void **state)
{
    (void)state;
    struct bench bench = begin();
    assert_int_equal(RF_CLOCK_RIGHT, judge(&bench, 0, 0, 0));
    bench.own_ms = 5000;
    assert_int_equal(RF_CLOCK_RIGHT, judge(&bench, 0, 0, 10));
    bench = begin();
    assert_int_equal(RF_CLOCK_RIGHT, judge(&bench, 2, 0, 0));
    receive(&bench, 1, 0, 0, 10);
    assert_clock(RF_CLOCK_RIGHT, &bench, 10);
    assert_int_equal(RF_CLOCK_RIGHT, judge(&bench, 2, 0, 60000));
    bench.own_ms = 5000;
    assert_int_equal(RF_CLOCK_UNKNOWN, judge(&bench, 2, 0, 60100));
    rf_clock_watch_accept(&bench.watch, at(&bench, 60200));
    assert_int_equal(RF_CLOCK_RIGHT, judge(&bench, 2, 0, 60200));
    receive(&bench, 1, 0, 0, 60300);
    assert_clock(RF_CLOCK_RIGHT, &bench, 60300);
    bench.own_ms = 10000;
    assert_clock(RF_CLOCK_OFF, &bench, 60400);
}

/* Delayed messages (after a pause of this process, or on a slow network) do not make the clock count as
 * wrong. Method: late messages from all members between timely ones. */
static void late_messages(void **state)
{
    (void)state;
    struct bench bench = begin();
    for (uint64_t ms = 0; ms < 10000; ms += 100) {
        uint64_t delay_ms = ms % 1000 == 0 ? 1 : 3000;
        receive(&bench, 1, 0, delay_ms, ms);
        receive(&bench, 2, 0, delay_ms, ms);
        assert_clock(RF_CLOCK_RIGHT, &bench, ms);
    }
}

/* Neither a process that stood still nor some seconds of overload make a clock count as wrong. Method: a pause of
 * 12 s, after which the messages that waited come first; then 4 s in which every message is 800 ms late. */
static void late_messages_only(void **state)
{
    (void)state;
    struct bench bench = begin();
    for (uint64_t ms = 0; ms < 30000; ms += ms == 5000 ? 12000 : 100) {
        uint64_t delay_ms = ms == 17000 ? 11000 : ms > 22000 && ms < 26000 ? 800 : 1;
        receive(&bench, 1, 0, delay_ms, ms);
        receive(&bench, 2, 0, delay_ms, ms);
        assert_clock(RF_CLOCK_RIGHT, &bench, ms);
    }
}

/* A node that has just started reads its first messages late. Its writes wait for the next ones. If those are no better, its clock is
 * ahead after all. */
static void late_first_messages(void **state)
{
    (void)state;
    struct bench late = begin();
    receive(&late, 1, 0, 1700, 2000);
    receive(&late, 2, 0, 1100, 2000);
    assert_clock(RF_CLOCK_UNKNOWN, &late, 2000);
    struct bench ahead = late;
    receive(&late, 1, 0, 1, 2150);
    assert_clock(RF_CLOCK_RIGHT, &late, 2150);
    receive(&ahead, 1, -1100, 1, 7000);
    assert_clock(RF_CLOCK_OFF, &ahead, 7000);
}

/* Many small corrections never count as a jump. */
static void slow_drift(void **state)
{
    (void)state;
    struct bench bench = begin();
    for (uint64_t ms = 0; ms < 100000; ms += 100) {
        struct rf_clock_verdict verdict = bench.watch.verdict;
        bench.own_ms = (int64_t)ms / 10;
        assert_false(rf_clock_has_jumped(&verdict, at(&bench, ms), 500));
        receive(&bench, 1, bench.own_ms, 0, ms);
        assert_clock(RF_CLOCK_RIGHT, &bench, ms);
    }
}

/* What expires is deleted by the time that another member has confirmed (D17, S50): a jump does not change it, and
 * nothing is deleted before the first comparison. A single node has only its own clock. */
static void confirmed_time(void **state)
{
    (void)state;
    struct bench bench = begin();
    assert_int_equal(RF_CLOCK_RIGHT, judge(&bench, 2, 0, 0)); /* both others are dead */
    assert_int_equal(0, rf_clock_confirmed_ms(&bench.watch.verdict, at(&bench, 0)));
    receive(&bench, 1, 0, 0, 0);
    assert_clock(RF_CLOCK_RIGHT, &bench, 0);
    assert_int_equal(EPOCH_MS, rf_clock_confirmed_ms(&bench.watch.verdict, at(&bench, 0)));
    bench.own_ms = 86400000;
    assert_int_equal(EPOCH_MS + 50, rf_clock_confirmed_ms(&bench.watch.verdict, at(&bench, 50)));
    assert_clock(RF_CLOCK_OFF, &bench, 100);
    assert_int_equal(EPOCH_MS + 100, rf_clock_confirmed_ms(&bench.watch.verdict, at(&bench, 100)));
    bench = begin();
    (void)judge(&bench, 0, 0, 0);
    assert_int_equal(EPOCH_MS, rf_clock_confirmed_ms(&bench.watch.verdict, at(&bench, 0)));
}

/* Two members are in this region, and four behind a crowded line. They still outvote a clock that no delay explains. */
static void slow_line(void **state)
{
    (void)state;
    for (uint64_t delay_ms = 3000; delay_ms <= 60000; delay_ms *= 20) {
        struct bench bench = begin();
        for (uint64_t ms = 100000; ms <= 120000; ms += 1000) {
            for (uint64_t node = FAR - 2; node < FAR + 4; node++) {
                receive(&bench, node, 0, node >= FAR ? delay_ms : 0, ms);
            }
        }
        assert_clock(delay_ms == 3000 ? RF_CLOCK_RIGHT : RF_CLOCK_OFF, &bench, 120000);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(few_members),
        cmocka_unit_test(many_members),
        cmocka_unit_test(own_jump),
        cmocka_unit_test(two_that_have_just_started),
        cmocka_unit_test(clock_without_other_members),
        cmocka_unit_test(late_messages),
        cmocka_unit_test(late_messages_only),
        cmocka_unit_test(late_first_messages),
        cmocka_unit_test(slow_line),
        cmocka_unit_test(slow_drift),
        cmocka_unit_test(confirmed_time),
    };
    return cmocka_run_group_tests_name("clock_watch", tests, NULL, NULL);
}
