/* An operation is slow when it takes over 10 ms and three times the p99 of calm times. The rate rises while less than one in a hundred is
 * slow, and falls while more are. So that limit becomes the p99 of a whole rebuild, unless the least rate is still too high. */
#include "server/host/control/throttle.h"

#include "base/assert.h"

#define SLOW_SHARE 10u /* thousandths */
#define SHARE_MAX 40u  /* no second counts as worse: disks also stall for other reasons */
#define STEP 1.02 /* factor of the rate for each thousandth by which a second misses SLOW_SHARE */
#define SLOW_TIMES 3u                 /* a slow operation takes so many times the calm p99, … */
#define SLOW_MIN_US 10000u            /* … and so long at least */
#define LEAST_PART 2u                 /* the least rate is this part of the bandwidth, … */
#define LEAST_MIN (UINT64_C(4) << 20) /* … and so much at least */
#define CLIENTS_MIN 50u               /* operations in a second: fewer give no usable share */
#define WINDOW_MIN 1000u              /* operations that give a p99 */
#define WINDOW_SECONDS 10u            /* of each window but the first */
#define SETTLE_SECONDS 3u             /* flushes and merges of the last rows may still run */

static uint64_t larger(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

/* The median of the last windows. The failure that comes before a rebuild often spoils one of them. */
static uint64_t calm_p99_us(const struct rf_throttle *throttle)
{
    uint64_t n =
        throttle->n_windows < RF_THROTTLE_WINDOWS ? throttle->n_windows : RF_THROTTLE_WINDOWS;
    uint64_t sorted[RF_THROTTLE_WINDOWS] = {0};
    rf_assert(n != 0);
    for (uint64_t i = 0; i < n; i++) {
        uint64_t at = i;
        for (; at != 0 && sorted[at - 1] > throttle->p99_us[i]; at--) {
            sorted[at] = sorted[at - 1];
        }
        sorted[at] = throttle->p99_us[i];
    }
    return sorted[(n - 1) / 2];
}

/* Adds a second to the window. Returns its p99 and empties it when it is complete; else 0. */
static uint64_t fill(struct rf_throttle_window *window, const struct rf_histogram *latencies,
                     uint32_t seconds)
{
    rf_histogram_merge(&window->latencies, latencies);
    if (++window->seconds < seconds || window->latencies.count < WINDOW_MIN) {
        return 0;
    }
    uint64_t p99_us = rf_histogram_value_at(&window->latencies, 99000);
    *window = (struct rf_throttle_window){0};
    return larger(p99_us, 1);
}

/* A window that was not calm counts only if it is faster than the calm ones: then those had other delays, which are over. */
static void learn(struct rf_throttle *throttle, const struct rf_histogram *latencies, bool calm)
{
    throttle->settling = calm ? throttle->settling - (throttle->settling != 0) : SETTLE_SECONDS;
    calm = throttle->settling == 0;
    if (latencies->count < CLIENTS_MIN || (!calm && throttle->n_windows == 0)) {
        return;
    }
    uint64_t p99_us = fill(calm ? &throttle->calm : &throttle->busy, latencies,
                           throttle->n_windows == 0 ? 1 : WINDOW_SECONDS);
    if (p99_us != 0 && (calm || p99_us < calm_p99_us(throttle))) {
        throttle->p99_us[throttle->n_windows++ % RF_THROTTLE_WINDOWS] = p99_us;
    }
}

/* The factor by which the rate changes. Each slow operation costs the same factor. */
static double change(const struct rf_throttle *throttle, const struct rf_histogram *latencies)
{
    if (latencies->count < CLIENTS_MIN) {
        return 2;
    }
    uint64_t p99_us = throttle->n_windows == 0 ? 0 : calm_p99_us(throttle);
    uint64_t slow = rf_histogram_count_above(latencies, larger(p99_us * SLOW_TIMES, SLOW_MIN_US));
    uint64_t share = (slow * 1000 + latencies->count / 2) / latencies->count;
    share = share < SHARE_MAX ? share : SHARE_MAX;
    double factor = 1;
    for (uint64_t i = share; i < SLOW_SHARE; i++) {
        factor *= STEP;
    }
    for (uint64_t i = SLOW_SHARE; i < share; i++) {
        factor /= STEP;
    }
    return factor;
}

void rf_throttle_configure(struct rf_throttle *throttle, uint64_t bandwidth, bool yields)
{
    uint64_t least = larger(bandwidth / LEAST_PART, LEAST_MIN);
    least = yields && least < bandwidth ? least : bandwidth;
    if (bandwidth != throttle->bandwidth || least != throttle->least) {
        throttle->bandwidth = bandwidth;
        throttle->least = least;
        throttle->rate = bandwidth;
    }
}

void rf_throttle_update(struct rf_throttle *throttle, const struct rf_histogram *latencies,
                        uint64_t bytes)
{
    rf_assert(throttle->least <= throttle->rate && throttle->rate <= throttle->bandwidth);
    bool idle = bytes < LEAST_MIN / 4; /* then slow operations have other causes */
    learn(throttle, latencies, idle);
    uint64_t rate = (uint64_t)((double)throttle->rate * (idle ? 2 : change(throttle, latencies)));
    throttle->rate =
        rate > throttle->bandwidth ? throttle->bandwidth : larger(rate, throttle->least);
}
