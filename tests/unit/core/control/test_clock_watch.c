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

#define SITE (2 * FAR)
#define RACK 200u /* nodes */
#define SELF 99u

static struct rf_clock_place place_of(uint64_t node)
{
    return (struct rf_clock_place){.node = node, .rack = node / RACK, .region = node / FAR};
}

/* This node and the first n of the others are the voters. */
static struct bench begin_among(const uint64_t *others, uint32_t n)
{
    struct bench          bench = begin();
    struct rf_clock_place voters[RF_VOTERS_MAX] = {place_of(SELF)};
    for (uint32_t i = 0; i < n; i++) {
        voters[i + 1] = place_of(others[i]);
    }
    rf_clock_watch_set_voters(&bench.watch, voters[0], voters, n + 1);
    return bench;
}

/* Two neighbours, three nodes of another domain, and one of a third. */
static const uint64_t regions[] = {1, 2, FAR, FAR + 1, FAR + 2, SITE};
static const uint64_t racks[] = {1, 2, RACK, RACK + 1, RACK + 2, 2 * RACK};

static struct rf_time at(const struct bench *bench, uint64_t ms)
{
    return (struct rf_time){.mono_us = (1000 + ms) * 1000,
                            .wall_ms = (uint64_t)(EPOCH_MS + (int64_t)ms + bench->own_ms)};
}

/* A message from `node`, whose clock has this error, after a delay of delay_ms. */
static void receive(struct bench *bench, uint64_t node, int64_t error_ms, uint64_t delay_ms,
                    uint64_t now_ms)
{
    rf_clock_watch_note(&bench->watch, place_of(node),
                        (uint64_t)(EPOCH_MS + (int64_t)(now_ms - delay_ms) + error_ms),
                        RF_NO_ROUND_TRIP, at(bench, now_ms));
}

static enum rf_clock_state judge(struct bench *bench, uint32_t n_others, uint32_t n_alive,
                                 uint64_t ms)
{
    (void)rf_clock_watch_judge(&bench->watch, n_others, n_alive, at(bench, ms));
    return (enum rf_clock_state)bench->watch.verdict.state;
}

#define assert_clock(state, bench, ms) assert_int_equal(state, judge(bench, 15, 2, ms))

/* In a large cluster the only message of each member may have waited for a handshake. Round trips still show a wrong clock. */
static void seldom_heard_members(void **state)
{
    struct bench bench = begin();
    (void)state;
    for (uint32_t round = 0; round < 2; round++) {
        for (uint64_t node = 1; node <= 5; node++) {
            struct rf_clock_place place = {.node = node, .is_seldom_heard = true};
            rf_clock_watch_note(&bench.watch, place, EPOCH_MS - 20000,
                                round == 0 ? RF_NO_ROUND_TRIP : 10, at(&bench, 0));
        }
        assert_clock(round == 0 ? RF_CLOCK_UNKNOWN : RF_CLOCK_OFF, &bench, 0);
        assert_true(bench.watch.has_doubt);
    }
}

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
    assert_clock(RF_CLOCK_RIGHT, &bench, 20); /* four against four, and this side is behind */
    assert_true(bench.watch.verdict.is_tied);
    receive(&bench, 5, 60000, 0, 20);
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

/* What expires is deleted by the time that a majority has confirmed (D17, S50): a jump does not change it, and
 * nothing is deleted before the first comparison. A single node has only its own clock. */
static void confirmed_time(void **state)
{
    (void)state;
    struct bench bench = begin_among(regions, 2);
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

/* The answers of n nodes to probes. Each way has taken delay_ms. */
static void answer(struct bench *bench, const uint64_t *nodes, uint32_t n, int64_t error_ms,
                   uint32_t delay_ms, uint64_t now_ms)
{
    for (uint32_t i = 0; i < n; i++) {
        rf_clock_watch_note(&bench->watch, place_of(nodes[i]),
                            (uint64_t)(EPOCH_MS + (int64_t)now_ms - delay_ms + error_ms),
                            2 * delay_ms, at(bench, now_ms));
    }
}

#define confirmed_ms(bench, ms) rf_clock_confirmed_ms(&(bench)->watch.verdict, at(bench, ms))
#define agreed_ms(bench, ms) rf_clock_agreed_ms(&(bench)->watch.verdict, at(bench, ms))

/* A region or rack starts two hours ahead while it is cut off. It serves, but removes nothing. Once it is outvoted, a new cut does not
 * make it right. */
static void neighbours_confirm_nothing(void **state)
{
    (void)state;
    for (const uint64_t *others = regions; others != NULL;
         others = others == regions ? racks : NULL) {
        struct bench bench = begin_among(others, 6);
        bench.own_ms = 7200000;
        answer(&bench, others, 2, bench.own_ms, 0, 0);
        assert_clock(RF_CLOCK_UNKNOWN, &bench, 0);
        assert_true(rf_clock_watch_wants(&bench.watch, others[5], at(&bench, 0)));
        assert_clock(RF_CLOCK_RIGHT, &bench, 4000);
        assert_int_equal(at(&bench, 4000).wall_ms, agreed_ms(&bench, 4000));
        assert_int_equal(0, confirmed_ms(&bench, 4000));
        answer(&bench, others + 2, 4, 0, 40, 5000);
        assert_clock(RF_CLOCK_OFF, &bench, 5000);
        assert_int_equal(0, agreed_ms(&bench, 5000));
        answer(&bench, others, 2, bench.own_ms, 0, 60000);
        assert_clock(RF_CLOCK_OFF, &bench, 60000);
        bench.own_ms = 0;
        answer(&bench, others, 6, 0, 40, 61000);
        assert_clock(RF_CLOCK_RIGHT, &bench, 61000);
        assert_int_equal(EPOCH_MS + 61000, confirmed_ms(&bench, 61000));
        assert_false(rf_clock_watch_wants(&bench.watch, others[5], at(&bench, 90000)));
        /* The confirmed time goes on in a cut, whatever the neighbours' clocks do. */
        bench.own_ms = 7200000;
        answer(&bench, others, 2, bench.own_ms, 0, 100000);
        assert_clock(RF_CLOCK_UNKNOWN, &bench, 100000);
        assert_clock(RF_CLOCK_RIGHT, &bench, 104000);
        assert_int_equal(EPOCH_MS + 104000, confirmed_ms(&bench, 104000));
        bench.own_ms = -7200000; /* unless they go back, and new items would seem expired */
        answer(&bench, others, 2, bench.own_ms, 0, 110000);
        assert_clock(RF_CLOCK_UNKNOWN, &bench, 110000);
        assert_clock(RF_CLOCK_RIGHT, &bench, 114000);
        assert_int_equal(0, confirmed_ms(&bench, 114000));
    }
}

/* With a neighbour down, three wrong nodes face three right ones, and are one domain of three. Without the third domain it is a tie, in
 * which the side refuses that has started ahead, or was set. */
static void domains_vote(void **state)
{
    (void)state;
    for (uint32_t has_site = 0; has_site < 2; has_site++) {
        struct bench right = begin_among(regions, 5 + has_site), started = right;
        answer(&right, regions, 5 + has_site, 0, 40, 0);
        assert_clock(RF_CLOCK_RIGHT, &right, 0);
        struct bench set = right;
        answer(&right, regions + 1, 4 + has_site, 0, 40, 60000);
        answer(&right, regions + 2, 3, 2000, 40, 60000);
        assert_clock(RF_CLOCK_RIGHT, &right, 60000);
        assert_int_equal(!has_site, right.watch.verdict.is_tied);
        started.own_ms = 2000;
        set.own_ms = -2000;
        for (struct bench *wrong = &started; wrong != NULL; wrong = wrong == &set ? NULL : &set) {
            answer(wrong, regions, 2, wrong->own_ms, 0, 60000);
            answer(wrong, regions + 3, 2 + has_site, 0, 40, 60000);
            assert_int_not_equal(RF_CLOCK_RIGHT, judge(wrong, 6, 2, 60000));
            assert_clock(RF_CLOCK_OFF, wrong, 66000);
            assert_int_equal(!has_site, wrong->watch.verdict.is_tied);
        }
    }
}

/* Far clocks seem eight seconds behind. Only the round trip tells whether they are. */
static void delay_is_no_skew(void **state)
{
    (void)state;
    struct bench slow = begin_among(regions, 6);
    answer(&slow, regions, 2, 0, 0, 20000);
    (void)judge(&slow, 6, 2, 20000);
    struct bench ahead = slow;
    answer(&slow, regions + 2, 4, 0, 8000, 30000);
    assert_clock(RF_CLOCK_RIGHT, &slow, 30000);
    answer(&ahead, regions + 2, 4, -7960, 40, 30000);
    assert_clock(RF_CLOCK_OFF, &ahead, 30000);
}

#define MONTH_MS (30 * INT64_C(86400000))

/* A node whose clock all n other voters have confirmed. They are the first n of these. */
static const uint64_t nodes[] = {1, 2, 3, 4};

static struct bench begin_confirmed(uint32_t n)
{
    struct bench bench = begin_among(nodes, n);
    answer(&bench, nodes, n, 0, 0, 0);
    assert_clock(RF_CLOCK_RIGHT, &bench, 0);
    assert_int_equal(EPOCH_MS, confirmed_ms(&bench, 0));
    return bench;
}

/* Node 1 is a month ahead and is corrected, and then this node makes the same error. Node 1 may not have been heard in between. */
static void past_errors_confirm_nothing(void **state)
{
    (void)state;
    for (uint32_t is_heard = 0; is_heard < 2; is_heard++) {
        struct bench bench = begin_confirmed(2);
        receive(&bench, 1, MONTH_MS, 0, 1000);
        assert_clock(RF_CLOCK_RIGHT, &bench, 1000);
        if (is_heard) {
            receive(&bench, 1, 0, 0, 1100);
        }
        bench.own_ms = MONTH_MS;
        (void)judge(&bench, 2, 2, 1200);
        assert_int_equal(EPOCH_MS + 1200, confirmed_ms(&bench, 1200));
        assert_int_equal(EPOCH_MS + 1200, agreed_ms(&bench, 1200));
        assert_clock(RF_CLOCK_OFF, &bench, 1200);
        answer(&bench, nodes, 1, MONTH_MS, 0, 1300); /* now two of three do have that time */
        assert_clock(RF_CLOCK_RIGHT, &bench, 1300);
        assert_int_equal(EPOCH_MS + MONTH_MS + 1300, confirmed_ms(&bench, 1300));
    }
}

/* This node stays a month ahead, while nodes 1 and 2 share its error one after the other. At no time are three of the five wrong. */
static void a_majority_agrees_at_the_same_time(void **state)
{
    (void)state;
    for (uint32_t is_heard = 0; is_heard < 2; is_heard++) {
        struct bench bench = begin_confirmed(4);
        uint64_t     ms = is_heard ? 1200 : 3000;
        bench.own_ms = MONTH_MS;
        receive(&bench, 1, MONTH_MS, 0, 1000);
        assert_clock(RF_CLOCK_OFF, &bench, 1000);
        if (is_heard) {
            receive(&bench, 1, 0, 0, 1100);
        }
        receive(&bench, 2, MONTH_MS, 0, ms);
        (void)judge(&bench, 4, 2, ms);
        assert_int_equal(EPOCH_MS + ms, confirmed_ms(&bench, ms));
        answer(&bench, nodes, 4, MONTH_MS, 0, 4000);
        assert_clock(RF_CLOCK_RIGHT, &bench, 4000);
        assert_int_equal(EPOCH_MS + MONTH_MS + 4000, confirmed_ms(&bench, 4000));
    }
}

/* An outvoted node would refuse writes, and hide items by the others' time. */
static void past_errors_outvote_nobody(void **state)
{
    (void)state;
    struct bench bench = begin_confirmed(2);
    receive(&bench, 1, MONTH_MS, 0, 1000);
    receive(&bench, 1, 0, 0, 1100);
    receive(&bench, 2, MONTH_MS, 0, 1200);
    assert_clock(RF_CLOCK_RIGHT, &bench, 1200);
    assert_int_equal(EPOCH_MS + 1200, confirmed_ms(&bench, 1200));
}

/* Answers that are seconds apart confirm nothing, so the node asks all voters in the same round. */
static void unconfirmed_clocks_ask_all_voters(void **state)
{
    (void)state;
    struct bench bench = begin_among(nodes, 4);
    answer(&bench, nodes, 1, 0, 0, 0);
    (void)judge(&bench, 4, 2, 0);
    answer(&bench, nodes + 1, 1, 0, 0, 4000);
    assert_clock(RF_CLOCK_RIGHT, &bench, 4000);
    assert_true(rf_clock_watch_wants(&bench.watch, 1, at(&bench, 4000)));
    assert_true(rf_clock_watch_wants(&bench.watch, 2, at(&bench, 4000)));
    answer(&bench, nodes, 2, 0, 0, 4100);
    assert_clock(RF_CLOCK_RIGHT, &bench, 4100);
    assert_int_equal(EPOCH_MS + 4100, confirmed_ms(&bench, 4100));
    assert_false(rf_clock_watch_wants(&bench.watch, 1, at(&bench, 4100)));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(few_members),
        cmocka_unit_test(seldom_heard_members),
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
        cmocka_unit_test(neighbours_confirm_nothing),
        cmocka_unit_test(domains_vote),
        cmocka_unit_test(delay_is_no_skew),
        cmocka_unit_test(past_errors_confirm_nothing),
        cmocka_unit_test(a_majority_agrees_at_the_same_time),
        cmocka_unit_test(past_errors_outvote_nobody),
        cmocka_unit_test(unconfirmed_clocks_ask_all_voters),
    };
    return cmocka_run_group_tests_name("clock_watch", tests, NULL, NULL);
}
