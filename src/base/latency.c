#include "base/latency.h"

#include <stdatomic.h>

const uint32_t rf_latency_bounds_us[RF_LATENCY_BOUNDS] = {
    250, 500, 1000, 2500, 5000, 10000, 25000, 50000, 100000, 250000, 500000, 1000000, 2500000};

static void add(_Atomic uint64_t *to, uint64_t n)
{
    atomic_store_explicit(to, atomic_load_explicit(to, memory_order_relaxed) + n,
                          memory_order_relaxed);
}

static uint32_t bucket_of(uint64_t us)
{
    uint32_t b = 0;
    while (b < RF_LATENCY_BOUNDS && us > rf_latency_bounds_us[b]) {
        b++;
    }
    return b;
}

void rf_latency_add(struct rf_latency *latency, uint64_t us)
{
    add(&latency->sum_us, us);
    add(&latency->buckets[bucket_of(us)], 1);
}

void rf_latency_add_shared(struct rf_latency *latency, uint64_t us)
{
    atomic_fetch_add_explicit(&latency->sum_us, us, memory_order_relaxed);
    atomic_fetch_add_explicit(&latency->buckets[bucket_of(us)], 1, memory_order_relaxed);
}

void rf_latency_merge(struct rf_latency *sum, const struct rf_latency *part)
{
    add(&sum->sum_us, atomic_load(&part->sum_us));
    for (uint32_t b = 0; b <= RF_LATENCY_BOUNDS; b++) {
        add(&sum->buckets[b], atomic_load(&part->buckets[b]));
    }
}
