/* The hybrid clock across restarts (D7). */
#include "test_util.h"

#include "base/rng.h"
#include "core/hlc.h"
#include "format/row.h"

#define MAX_AHEAD_MS 500u
#define START_MS 1000000u

/* Makes one stamp. If this needs a new ceiling, the ceiling is on disk at once. */
static uint64_t stamp(struct rf_hlc *clock, uint64_t wall_ms)
{
    uint64_t hlc = 0;
    uint64_t ceiling = 0;
    if (!rf_hlc_next(clock, wall_ms, &hlc)) {
        if (!rf_hlc_wants_ceiling(clock, wall_ms, &ceiling)) {
            return 0;
        }
        rf_hlc_durable(clock, wall_ms, true);
        assert_true(rf_hlc_next(clock, wall_ms, &hlc));
    }
    assert_true(hlc <= clock->ceiling);
    return hlc;
}

/* Any number of restarts after kill -9, even with a wall clock that was set back, never leads to a repeated
 * or lower stamp, and never moves the clock further ahead than allowed. Method: 200 runs of a few
 * milliseconds each, every tenth with the wall clock 200 ms earlier. */
static void restarts(void **state)
{
    (void)state;
    struct rf_hlc clock;
    uint64_t      ceiling = 0;
    uint64_t      last = 0;
    uint32_t      stamps = 0;
    for (uint64_t life = 0; life < 200; life++) {
        uint64_t wall_ms = START_MS + 20 * life - (life % 10 == 9 ? 200 : 0);
        rf_hlc_init(&clock, ceiling, MAX_AHEAD_MS);
        for (uint32_t i = 0; i < 5; i++) {
            uint64_t hlc = stamp(&clock, wall_ms + i);
            if (hlc != 0) {
                assert_true(hlc > last);
                assert_true(rf_hlc_ms(hlc) <= wall_ms + i + 2 * MAX_AHEAD_MS);
                last = hlc;
                stamps++;
            }
        }
        assert_int_equal(0, clock.falls);
        ceiling = clock.ceiling;
    }
    assert_true(stamps > 50);
}

/* After the physical clock was ahead (by 90 s or an hour) and is corrected, no write waits longer than
 * max_ahead, also after restarts. The clock counts that it went back, so that stamps get another writer.
 * Method: three runs, with the ceiling of the wrong time still on disk. */
static void physical_clock_is_set_right(void **state)
{
    (void)state;
    for (uint64_t ahead_ms = 600; ahead_ms <= 3600000; ahead_ms = ahead_ms * 3 / 2) {
        struct rf_hlc clock;
        rf_hlc_init(&clock, 0, MAX_AHEAD_MS);
        uint64_t wrong = stamp(&clock, START_MS + ahead_ms);
        assert_true(wrong != 0);
        for (uint32_t life = 0; life < 3; life++) {
            uint64_t now_ms = START_MS + 1000 * life;
            uint64_t waited_ms = 0;
            uint64_t hlc = 0;
            while ((hlc = stamp(&clock, now_ms + waited_ms)) == 0) {
                waited_ms++;
            }
            assert_true(waited_ms <= MAX_AHEAD_MS);
            assert_true(hlc > wrong || clock.falls == 1);
            assert_true(rf_hlc_ms(hlc) <= now_ms + waited_ms + 2 * MAX_AHEAD_MS);
            rf_hlc_init(&clock, clock.ceiling, MAX_AHEAD_MS);
        }
    }
}

/* After one restart, peers still accept the stamps, with clocks 300 ms apart in each direction (D7). Method:
 * stamp until the ceiling has moved, restart at the worst moment, and check with a slow peer. */
static void stamps_are_accepted_after_a_restart(void **state)
{
    (void)state;
    struct rf_hlc clock;
    struct rf_hlc peer;
    rf_hlc_init(&clock, 0, MAX_AHEAD_MS);
    rf_hlc_init(&peer, 0, MAX_AHEAD_MS);
    for (uint64_t ms = 0; ms < 3000; ms++) {
        (void)stamp(&clock, START_MS + 300 + ms);
    }
    rf_hlc_init(&clock, clock.ceiling, MAX_AHEAD_MS);
    uint64_t hlc = stamp(&clock, START_MS + 3300);
    assert_true(hlc != 0);
    rf_hlc_observe(&peer, hlc, START_MS + 2700);
    assert_true(peer.last == hlc);
}

/* The stamp of a peer never moves the clock further ahead than allowed, or back (D7). */
static void mad_peers_are_not_followed(void **state)
{
    (void)state;
    struct rf_hlc clock;
    rf_hlc_init(&clock, 0, MAX_AHEAD_MS);
    uint64_t farthest = rf_hlc_make(START_MS + 2 * MAX_AHEAD_MS, 0);
    rf_hlc_observe(&clock, rf_hlc_make(START_MS + 2 * MAX_AHEAD_MS + 1, 0), START_MS);
    assert_true(clock.last == 0);
    rf_hlc_observe(&clock, farthest, START_MS);
    assert_true(clock.last == farthest);
    rf_hlc_observe(&clock, rf_hlc_make(START_MS, 0), START_MS);
    assert_true(clock.last == farthest);
}

/* An idle clock writes nothing, and a failing log is not asked again in a loop. */
static void asks_only_when_needed(void **state)
{
    (void)state;
    struct rf_hlc clock;
    uint64_t      ceiling = 0;
    uint64_t      hlc = 0;
    rf_hlc_init(&clock, 0, MAX_AHEAD_MS);
    assert_false(rf_hlc_wants_ceiling(&clock, START_MS, &ceiling));
    assert_int_equal(0, rf_hlc_check_after_ms(&clock, START_MS));
    assert_true(stamp(&clock, START_MS) != 0);
    uint32_t asked = 0;
    for (uint64_t ms = 0; ms < 60000; ms++) {
        if (rf_hlc_wants_ceiling(&clock, START_MS + ms, &ceiling)) {
            rf_hlc_durable(&clock, START_MS + ms, true);
            asked++;
        }
    }
    assert_in_range(asked, 1, 19); /* eight ceilings a second for two seconds, then none */
    assert_false(rf_hlc_next(&clock, START_MS + 60000, &hlc));
    assert_true(rf_hlc_wants_ceiling(&clock, START_MS + 60000, &ceiling));
    rf_hlc_durable(&clock, START_MS + 60000, false);
    assert_false(rf_hlc_wants_ceiling(&clock, START_MS + 60000, &ceiling));
    assert_int_equal(1, clock.falls);
    assert_true(
        rf_hlc_next(&clock, START_MS + 60200, &hlc)); /* without a ceiling, with another writer */
    assert_true(rf_hlc_wants_ceiling(&clock, START_MS + 60200, &ceiling));
}

/* A node whose disk needs long for each sync makes stamps, too: no write waits for more than two syncs. Method: writes come all the
 * time, and each ceiling is durable so many milliseconds after the question. */
static void slow_syncs(void **state)
{
    (void)state;
    for (uint64_t i = 0; i < 20; i++) {
        struct rf_hlc clock;
        uint64_t      sync_ms = 100 * (i / 2 + 1);
        uint64_t      last_ms = START_MS; /* time of the last stamp */
        rf_hlc_init(&clock, 0, i % 2 == 0 ? MAX_AHEAD_MS : MAX_AHEAD_MS / 10);
        for (uint64_t ms = START_MS; ms < START_MS + 20000; ms++) {
            uint64_t hlc = 0;
            uint64_t ceiling = 0;
            if (clock.asked != 0 && ms == clock.asked_ms + sync_ms) {
                rf_hlc_durable(&clock, ms, true);
            }
            last_ms = rf_hlc_next(&clock, ms, &hlc) ? ms : last_ms;
            assert_in_range(ms - last_ms, 0, 2 * sync_ms);
            (void)rf_hlc_wants_ceiling(&clock, ms, &ceiling);
        }
    }
}

/* Whether a stamp can be made is known without making it. Only where the clock falls back the answer may be too good. Method: a
 * clock whose peers are ahead by random times, and whose ceilings become durable at random times. */
static void readiness(void **state)
{
    (void)state;
    struct rf_hlc clock;
    struct rf_rng rng = {.state = 3};
    uint32_t      n[2] = {0};
    rf_hlc_init(&clock, 0, MAX_AHEAD_MS);
    for (uint64_t ms = START_MS; ms < START_MS + 100000; ms += rf_rng_below(&rng, 20)) {
        uint64_t      ceiling = 0;
        uint64_t      hlc = 0;
        struct rf_hlc before = clock;
        bool          ready = rf_hlc_is_ready(&before, ms);
        bool          made = rf_hlc_next(&clock, ms, &hlc);
        assert_true(ready == made || (ready && clock.falls != before.falls));
        n[made]++;
        (void)rf_hlc_wants_ceiling(&clock, ms, &ceiling);
        if (clock.asked != 0 && rf_rng_below(&rng, 30) == 0) {
            rf_hlc_durable(&clock, ms, rf_rng_below(&rng, 10) != 0);
        }
        if (rf_rng_below(&rng, 50) == 0) {
            rf_hlc_observe(&clock, rf_hlc_make(ms + rf_rng_below(&rng, 2 * MAX_AHEAD_MS), 0), ms);
        }
    }
    assert_true(n[0] > 100 && n[1] > 100);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(restarts),
        cmocka_unit_test(physical_clock_is_set_right),
        cmocka_unit_test(stamps_are_accepted_after_a_restart),
        cmocka_unit_test(mad_peers_are_not_followed),
        cmocka_unit_test(asks_only_when_needed),
        cmocka_unit_test(slow_syncs),
        cmocka_unit_test(readiness),
    };
    return cmocka_run_group_tests_name("clock_ceiling", tests, NULL, NULL);
}
