/* Keeps the largest value, and takes nearly all of its processor time for it. */
#include <ringfort/plugin.h>

#ifndef STEPS
#define STEPS 9000000
#endif

uint64_t work(uint64_t x); /* a test times it */

/* Each step waits for the one before, so it takes about four cycles on any processor. */
#ifndef __clang__
__attribute__((optimize("O2")))
#endif
uint64_t work(uint64_t x)
{
    for (uint32_t i = 0; i < STEPS; i++) {
        x = x * x + 1;
    }
    return x;
}

static int32_t merge(const struct rf_conflict_in *in, struct rf_conflict_out *out)
{
    uint32_t best = 0;
    *(uint64_t *)in->scratch = work(in->n_values);
    for (uint32_t i = 1; i < in->n_values; i++) {
        if (rf_compare(rf_value(in, i)->bytes, rf_value(in, best)->bytes) > 0) {
            best = i;
        }
    }
    return rf_keep(out, best);
}

RF_CONFLICT_PLUGIN("bad-costly", "1.0.0", .merge = merge);
