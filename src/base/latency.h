/* A latency histogram with the fixed buckets that /metrics shows. It takes no lock, and any thread may read it. */
#ifndef RF_BASE_LATENCY_H
#define RF_BASE_LATENCY_H

#include <stdint.h>

#define RF_LATENCY_BOUNDS 13u

/* The upper bounds of the buckets, in microseconds. One more bucket counts everything above the last bound. */
extern const uint32_t rf_latency_bounds_us[RF_LATENCY_BOUNDS];

/* A zero-initialised struct is an empty histogram. */
struct rf_latency {
    _Atomic uint64_t sum_us;
    _Atomic uint64_t buckets[RF_LATENCY_BOUNDS + 1];
};

/* Counts one duration. Only one thread may write the histogram, so this needs no locked instruction. */
void rf_latency_add(struct rf_latency *latency, uint64_t us);
/* The same for a histogram that several threads write. */
void rf_latency_add_shared(struct rf_latency *latency, uint64_t us);
/* Adds the counts of `part` to `sum`, which only the calling thread uses. */
void rf_latency_merge(struct rf_latency *sum, const struct rf_latency *part);

#endif
